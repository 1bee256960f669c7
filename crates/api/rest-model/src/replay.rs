//! Quarantined jobs, and the replay of one job or of many.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Deref;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wire::Text;

use crate::job::JobView;
use crate::time::Time;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReplayInput<'a> {
    /// A new payload: any JSON
    #[serde(borrow)]
    #[schemars(with = "Option<serde_json::Value>")]
    pub payload: Option<&'a RawValue>,
    /// Any text, instead of `payload`
    #[serde(borrow)]
    pub body: Option<Text<'a>>,
    /// Only with `payload` or `body`
    pub payload_version: Option<u32>,
    /// Only with `payload` or `body`
    #[serde(borrow)]
    pub group: Option<Text<'a>>,
    /// Drops its steps, signals and children, and cancels the open children
    pub fresh: Option<bool>,
    /// Rejects the replay as `too_late` if the job is a child that its parent no longer wants; bulk replays skip such
    /// children
    pub if_wanted: Option<bool>,
    /// Keeps its parts and their idempotency keys although the payload differs
    pub keep_steps: Option<bool>,
    /// Lets the workflow's next run depart from its recorded path, instead of stopping as `diverged`
    pub accept_path: Option<bool>,
    /// Runs a quarantined workflow again from this step, whose failure is recorded. Drops that step and the later steps
    /// and timeouts; with a payload, it needs `keep_steps`
    pub from_step: Option<String>,
}

/// A job that runs again
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ReplayedJob<'a> {
    #[serde(flatten)]
    pub job: JobView<'a>,
    /// Present if the replay has dropped parts
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped: Option<PartCounts>,
}

impl<'a> Deref for ReplayedJob<'a> {
    type Target = JobView<'a>;

    fn deref(&self) -> &JobView<'a> {
        &self.job
    }
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(inline)]
pub struct PartCounts {
    pub steps: usize,
    pub signals: u32,
    pub children: u32,
    /// Messages that the job had received, which must be sent again; present if there are any
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QuarantineQuery {
    pub code: Option<String>,
    pub kind: Option<String>,
    pub group: Option<String>,
    pub payload_version: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "QueueQuarantine")]
pub struct Groups<'a> {
    pub groups: Vec<Group<'a>>,
    pub count: u64,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(inline)]
pub struct Group<'a> {
    /// The code of their last error
    pub error_code: Option<Cow<'a, str>>,
    /// `max_attempts` if all jobs of the group have used up their attempts; otherwise `error_code`
    pub code: Option<Cow<'a, str>>,
    pub kind: Option<Cow<'a, str>>,
    pub payload_version: u32,
    pub count: u64,
    pub first: Time,
    pub last: Time,
    /// The id of one job of the group
    pub id: Cow<'a, str>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkReplayInput {
    /// The code of the last error, or `max_attempts` for all jobs that have used up their attempts
    pub code: Option<String>,
    pub kind: Option<String>,
    pub group: Option<String>,
    pub payload_version: Option<u32>,
    /// Jobs per second
    pub rate: Option<u32>,
    /// Number of jobs that must end before the others start
    pub canary: Option<u64>,
    pub max: Option<u64>,
    /// Jobs that were quarantined after this time stay
    pub until: Option<String>,
    /// Lets the next run of each workflow depart from its recorded path
    pub accept_path: Option<bool>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct BulkReplay<'a> {
    #[schemars(extend("enum" = ["running", "completed", "cancelled", "stopped"]))]
    pub status: Cow<'static, str>,
    pub to_replay: u64,
    pub replayed: u64,
    pub succeeded: u64,
    pub quarantined: u64,
    /// Jobs that stay in quarantine, because their parents no longer want them, their lifetime is over, or another job
    /// holds their unique key
    pub skipped: u64,
    /// Once the replay has ended: `skipped` by reason, which is `not_wanted`, `expired`, `key_taken`, or `changed` for
    /// jobs that have left the quarantine since
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped_by_reason: BTreeMap<String, u64>,
    pub started: Time,
    pub code: Option<Cow<'a, str>>,
    pub kind: Option<Cow<'a, str>>,
    pub group: Option<Cow<'a, str>>,
    pub payload_version: Option<u32>,
    pub rate: Option<u32>,
    pub canary: u64,
    pub max: Option<u64>,
}
