//! Long-running operations: bulk actions on messages and jobs, replays of topics, and the moves of accounts.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;
use crate::route::{Method, Nothing, Route};

/// Lists operations.
#[derive(Debug)]
pub struct ListOperations;

impl Route for ListOperations {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/operations";
    type Path = Nothing;
    type Query = OperationsQuery;
    type Body = Nothing;
    type Reply = OperationList;
}

/// Shows an operation.
#[derive(Debug)]
pub struct ShowOperation;

impl Route for ShowOperation {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/operations/{id}";
    type Path = OperationPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Operation;
}

/// Cancels an operation.
#[derive(Debug)]
pub struct CancelOperation;

impl Route for CancelOperation {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/operations/{id}/cancel";
    type Path = OperationPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Operation;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct OperationsQuery {
    /// Only operations of this account
    pub tenant: Option<String>,
    /// Maximum number of operations to list, 1 to 1,000
    pub max: Option<usize>,
    /// `next` of the previous page
    pub after: Option<usize>,
    /// Maximum age of a cached list, in seconds
    pub max_age: Option<u32>,
}

/// Path parameters that identify an operation.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct OperationPath {
    /// The id of the operation
    pub id: String,
}

/// Operations, newest first
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct OperationList {
    /// At most 1,000 operations: the running operations first, then the newest finished operations
    pub operations: Vec<Operation>,
    /// Total number of operations
    pub total: usize,
    /// `after` for the next page; absent on the last page
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<usize>,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// A long-running operation
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Operation {
    #[serde(flatten)]
    pub progress: Progress,
    /// Seconds since the operation started
    pub age_seconds: f64,
}

// The fields of an operation that do not depend on the current time, so that an event stream can detect changes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Progress {
    pub id: String,
    pub kind: OpenEnum<OperationKind>,
    pub state: OpenEnum<OperationState>,
    /// Messages or jobs handled so far; bytes for the move of an account
    pub done: u64,
    /// Running jobs that were told to stop, but whose workers had yet to obey; not included in `done`
    #[serde(default)]
    pub requested: u64,
    /// Messages or jobs that a bulk action skipped
    pub skipped: u64,
    /// The skipped messages or jobs by reason, such as in_flight, gone or no_destination
    #[serde(default)]
    pub skipped_by_reason: BTreeMap<String, u64>,
    /// The operator who cancelled the operation, as long as the audit log has the entry
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<String>,
    /// Messages or jobs selected at the start
    pub total: u64,
    /// Maximum number of messages or jobs per second
    pub rate: Option<u32>,
    /// Estimated seconds until completion at `rate`; null without a rate, or once the operation has ended
    pub seconds_left: Option<u64>,
    /// The reason that the operation failed
    pub error: Option<String>,
    pub error_code: Option<OpenEnum<OperationError>>,
    pub started: String,
    /// ACCOUNT/QUEUE; ACCOUNT/TOPIC for the replay of a topic; ACCOUNT if the operation is not about one queue
    pub source: String,
    /// ACCOUNT/QUEUE; null if each message returns to its source queue, or is deleted
    pub destination: Option<String>,
    /// The account of `source`
    pub account: String,
    /// The queue name in `source`
    pub queue: String,
    /// Names of the queues that messages move to, where the names are known
    pub destinations: Vec<String>,
    /// The topic that is replayed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The partition that an account moves from
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_partition: Option<u32>,
    /// The partition that an account moves to
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to_partition: Option<u32>,
    /// The reason that a running replay of a topic makes no progress
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<OpenEnum<OperationWait>>,
}

/// `consumer`: the subscriber must consume messages first; `capacity`: a quota, the memory or the disk is short
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationWait {
    Consumer,
    Capacity,
}

impl Progress {
    /// Describes the result so far, such as `31 of 220 done, 2 skipped (2 in flight), stopped by ann`.
    pub fn outcome(&self) -> String {
        let mut parts = vec![format!("{} of {} done", self.done, self.total)];
        if self.requested > 0 {
            parts.push(format!("{} requested", self.requested));
        }

        parts.extend(describe_skips(self.skipped, &self.skipped_by_reason));
        parts.extend(self.stopped_by.iter().map(|actor| format!("stopped by {actor}")));
        parts.join(", ")
    }
}

/// Describes skipped items, such as `3 skipped (1 gone, 2 in flight)`. Returns `None` if there are none.
pub fn describe_skips(skipped: u64, by_reason: &BTreeMap<String, u64>) -> Option<String> {
    if skipped == 0 {
        return None;
    }
    if by_reason.is_empty() {
        return Some(format!("{skipped} skipped"));
    }

    let reasons: Vec<_> = by_reason
        .iter()
        .map(|(reason, count)| format!("{count} {}", reason.replace('_', " ")))
        .collect();
    Some(format!("{skipped} skipped ({})", reasons.join(", ")))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationKind {
    Redrive,
    Delete,
    AccountMove,
    RunJobs,
    ReplayJobs,
    CancelJobs,
    DiscardJobs,
    ReplayTopic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationState {
    Running,
    Completed,
    Cancelled,
    Failed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationError {
    NoDestination,
    NoSource,
    Interrupted,
    Refused,
    Overtaken,
}
