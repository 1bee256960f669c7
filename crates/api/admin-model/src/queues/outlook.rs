//! The outlook of a queue: a one-word summary of its health. `docs/reference/queue-samples.md` lists the states.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Number;

use crate::open_enum::OpenEnum;

/// A summary of a queue's health
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "Outlook")]
pub struct QueueOutlook {
    pub state: OpenEnum<OutlookState>,
    pub level: Option<OpenEnum<OutlookLevel>>,
    /// Time at which the state began; never before this node started
    pub since: String,
    /// Seconds elapsed since the state began
    pub age_seconds: u64,
    /// With new_dead_letters: dead letters that arrived within 10 minutes. With retrying, unsupported, snoozing and
    /// quarantine: affected jobs. With crash_loop: expired leases
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// With growing: growth of the backlog, in messages per minute; absent while the backlog falls
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u64>")]
    pub per_minute: Option<Number>,
    /// With draining: estimated seconds until the queue is empty. With behind: seconds for which due work has waited
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
}

/// The health state of a queue; the first state that applies is reported. Later versions add states
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OutlookState {
    Unknown,
    Locked,
    Suspended,
    Paused,
    NewDeadLetters,
    DeadLetters,
    Quiet,
    Unread,
    Blocked,
    CrashLoop,
    Undeleted,
    Stalled,
    Growing,
    Expiring,
    Retrying,
    Unsupported,
    Snoozing,
    Behind,
    Quarantine,
    RestorePaused,
    Attention,
    Draining,
    Limited,
    Idle,
    KeepsUp,
}

/// The severity of a queue's outlook
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OutlookLevel {
    Good,
    Held,
    Warning,
    Critical,
}
