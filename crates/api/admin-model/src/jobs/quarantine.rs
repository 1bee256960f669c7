//! The quarantined jobs of all queues, in groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoded_json::EncodedJson;
use crate::route::{Method, Nothing, Route};

/// Groups the quarantined jobs of all queues.
#[derive(Debug)]
pub struct ListQuarantine;

impl Route for ListQuarantine {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/quarantine";
    type Path = Nothing;
    type Query = QuarantineQuery;
    type Body = Nothing;
    type Reply = QuarantineGroups;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct QuarantineQuery {
    /// Only jobs of this account
    pub tenant: Option<String>,
    /// Only jobs of queues with this name
    pub queue: Option<String>,
    /// `next` of the previous page
    pub after: Option<String>,
    /// Groups per page, 1 to 1000; 20 if it is not given
    pub max: Option<usize>,
    /// Maximum age of a cached response, in seconds; up to 10 seconds apply if very many jobs must be read
    pub max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QuarantineGroups {
    /// The groups, largest first
    pub groups: Vec<EncodedJson<QuarantineGroup>>,
    /// `after` for the next page; null on the last page, and after the largest 10,000 groups
    #[serde(default)]
    pub next: Option<String>,
    /// Total number of groups; at most 1,000 groups of each queue are counted
    pub total_groups: usize,
    /// Total number of quarantined jobs
    pub count: u64,
    pub sample_age_seconds: f64,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QuarantineGroup {
    pub account: String,
    /// The name of the account, if it is managed
    pub tenant: Option<String>,
    pub queue: String,
    /// The code of the jobs' last error
    pub error_code: Option<String>,
    /// `max_attempts` if all jobs of the group have used up their attempts; otherwise the same as `error_code`
    pub reason: Option<String>,
    pub kind: Option<String>,
    pub payload_version: u32,
    pub count: u64,
    /// Time at which the first job of the group was quarantined
    pub since: String,
    pub since_seconds: f64,
    /// The request that replays this group; null if the jobs have no kind and the request would also match other groups
    pub replay: Option<GroupReplay>,
    /// The progress of the queue's bulk replay, while a replay that takes jobs of this group is running
    pub replaying: Option<ReplayProgress>,
    /// Whether a replay of other groups is running in the queue, which can have only one at a time
    #[serde(default)]
    pub is_behind_replay: bool,
}

/// The body of `POST /api/v1/tenants/{tenant}/quarantine/{queue}/replay` that replays these jobs, and none that come later
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GroupReplay {
    pub code: String,
    pub kind: Option<String>,
    pub payload_version: u32,
    pub until: String,
    pub max: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReplayProgress {
    pub replayed: u64,
    pub to_replay: u64,
    /// The start of the replay, as its own document shows it
    #[serde(default)]
    pub started: String,
}
