//! `GET /api/v1/queues`: the queues of the caller's accounts, page by page.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::queue::{Queue, SampleTime};
use crate::encoded_json::EncodedJson;
use crate::route::{Method, Nothing, Route, is_default};

/// Lists queues with their rates and outlooks.
#[derive(Debug)]
pub struct ListQueues;

impl Route for ListQueues {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues";
    type Path = Nothing;
    type Query = QueuesQuery;
    type Body = Nothing;
    type Reply = QueueList;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct QueuesQuery {
    /// Only queues of this account
    pub tenant: Option<String>,
    /// Only queues whose names start with this prefix
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub prefix: String,
    /// Only queues whose names contain this text, ignoring case
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub text: String,
    /// Only queues that hold messages, dead-letter queues, or paused queues
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub show: Show,
    /// `next` of the previous page
    pub after: Option<String>,
    /// Number of queues to skip at the start
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub skip: usize,
    /// Queues per page, 1 to 10000
    pub max: Option<usize>,
    /// Sort order; except by name, the largest or worst come first
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub sort: Sort,
    /// Overrides the default sort direction
    pub order: Option<Order>,
    /// Adds each queue's history of visible messages for this many minutes, 1 to 240
    pub history: Option<u64>,
    /// Maximum age of the statistics, in seconds; cached statistics cost the server less
    pub max_age: Option<u32>,
}

/// The subset of queues to list
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "QueueShow")]
pub enum Show {
    #[default]
    All,
    WithMessages,
    DeadLetters,
    Paused,
}

/// The sort key of a queue list; ties are sorted by account and name
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Sort {
    #[default]
    Name,
    Visible,
    InFlight,
    Delayed,
    Oldest,
    OldestDue,
    Bytes,
    Sent,
    Deleted,
    DeadLetters,
    Outlook,
}

/// The direction of a sort
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SortOrder")]
pub enum Order {
    Asc,
    Desc,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueList {
    pub queues: Vec<EncodedJson<Queue>>,
    /// `after` for the next page; null on the last page
    pub next: Option<String>,
    /// Number of queues on all pages
    pub total: usize,
    pub counts: QueueCounts,
    pub sums: QueueSums,
    pub quarantined: QuarantineSums,
    #[serde(flatten)]
    pub sampled: SampleTime,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// The number of queues that each value of `show` would list
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueCounts {
    pub all: usize,
    pub with_messages: usize,
    pub dead_letters: usize,
    pub paused: usize,
}

/// Sums over all queues of the selected accounts, regardless of the other filters
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueSums {
    pub queues: usize,
    pub visible: u64,
    pub in_flight: u64,
    pub delayed: u64,
    pub sent_per_second: Option<f64>,
    pub received_per_second: Option<f64>,
    pub deleted_per_second: Option<f64>,
}

/// The quarantined jobs of the queues that `sums` covers
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QuarantineSums {
    pub jobs: u64,
    /// Quarantined jobs that `sums.delayed` includes, because their queue has no dead-letter queue
    pub delayed: u64,
}

impl QueueCounts {
    /// Adds the counts of another partition.
    pub const fn plus(self, other: Self) -> Self {
        Self {
            all: self.all + other.all,
            with_messages: self.with_messages + other.with_messages,
            dead_letters: self.dead_letters + other.dead_letters,
            paused: self.paused + other.paused,
        }
    }
}
