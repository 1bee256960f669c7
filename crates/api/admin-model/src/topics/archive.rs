//! The archive of a topic, and its replays.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;
use crate::operations::{OperationState, OperationWait};

/// The messages that a topic keeps for replays
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TopicArchive {
    /// Seconds for which a message can be replayed
    pub retention_seconds: u32,
    /// The earliest time from which a replay can start
    pub begins: String,
    /// The publish time of the newest message
    pub newest: Option<String>,
    pub messages: u64,
    pub bytes: u64,
    /// Number of messages that were removed before the end of their retention, for lack of capacity
    pub evicted: u64,
    /// The time of the latest eviction
    pub last_evicted: Option<String>,
    /// The latest replay of each subscription
    pub replays: Vec<SubscriptionReplay>,
}

/// The replay of a topic's archive to one subscription
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionReplay {
    /// The id of the operation
    pub id: String,
    /// The number of the subscription
    pub number: u32,
    pub state: OpenEnum<OperationState>,
    /// Archived messages handled so far, including those that the filter rejects
    pub done: u64,
    /// Archived messages that the replay covers
    pub total: u64,
    /// Whether the replay waits for its consumer, or for capacity
    pub waiting: bool,
    /// The reason for `waiting`
    pub waiting_for: Option<OpenEnum<OperationWait>>,
    /// The time since which the subscription receives no new messages, because an `EndingPoint` has paused it
    pub paused_since: Option<String>,
    /// The reason that the replay failed, in English
    pub error: Option<String>,
}
