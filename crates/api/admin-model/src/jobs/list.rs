//! The list of the jobs of all queues.

use rest_model::summary::SummaryJson;
use rest_model::workflow::WorkflowJson;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoded_json::EncodedJson;
use crate::open_enum::OpenEnum;
use crate::route::{Method, Nothing, Route};

/// Lists the jobs of all queues, newest first.
#[derive(Debug)]
pub struct ListJobs;

impl Route for ListJobs {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/jobs";
    type Path = Nothing;
    type Query = JobsQuery;
    type Body = Nothing;
    type Reply = JobList;
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct JobsQuery {
    /// Only jobs of this account
    pub tenant: Option<String>,
    /// Only jobs of queues with this name
    pub queue: Option<String>,
    /// queued, running, waiting, quarantined, succeeded, cancelled or discarded
    pub state: Option<String>,
    /// Only jobs of this kind
    pub kind: Option<String>,
    /// Only jobs of this group
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Only jobs that the schedule with this name has submitted
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Only jobs that have unread messages in their inbox
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unread: bool,
    /// Only jobs with this error code; `max_attempts` selects all jobs that have used up their attempts
    pub reason: Option<String>,
    /// Only jobs with this payload version
    pub payload_version: Option<String>,
    /// Only jobs whose id contains this text, ignoring case
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub text: String,
    /// Only unfinished jobs whose input contains this text, ignoring case; needs the right to read bodies, and the audit log records it
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// Adds the start of each job's input and error message; needs the right to read bodies, and the audit log records it
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reveal: bool,
    /// Only jobs with this wait reason: retry, unsupported, on_failure, snoozed, scheduled, limit, paused, room, children, signal,
    /// message, sleep, or suspended for any of the last five
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
    /// The order of the jobs; newest first by default
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sort: Option<JobSort>,
    /// `next` of the previous page
    pub after: Option<String>,
    /// Jobs per page, 1 to 200
    pub max: Option<usize>,
    /// Maximum age of a cached response, in seconds; up to 10 seconds apply if very many jobs must be read
    pub max_age: Option<u32>,
}

/// An order of the job list. `longest_running` needs `state=running`
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobSort {
    LongestRunning,
}

impl JobSort {
    /// The start of every `next` of a list in the order [`Self::LongestRunning`]. No other cursor, job id or queue name
    /// contains a colon.
    pub const CURSOR_PREFIX: &'static str = "running:";
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JobList {
    pub jobs: Vec<EncodedJson<ListedJob>>,
    /// `after` for the next page; null on the last page
    pub next: Option<String>,
    /// With `input`: how many inputs were read. A page reads up to 2,000 in each partition, so even an empty page can have a `next`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub searched: Option<usize>,
    pub counts: JobCounts,
    /// The names of up to 100 queues that have jobs
    pub queues: Vec<String>,
    /// Whether more queues have jobs than `queues` names
    #[serde(default)]
    pub has_more_queues: bool,
    /// Duration for which a job is remembered after the job has finished
    pub remembers_seconds: u64,
    pub sample_age_seconds: f64,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// Jobs by state; of the filters, only `tenant` and `queue` apply
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JobCounts {
    pub queued: u64,
    pub running: u64,
    pub waiting: u64,
    pub quarantined: u64,
    pub succeeded: u64,
    pub cancelled: u64,
    pub discarded: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "JobRow")]
pub struct ListedJob {
    #[serde(flatten)]
    pub row: JobRow,
    /// Only with `reveal`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revealed: Option<JobExcerpt>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JobRow {
    pub account: String,
    /// The name of the account, if it is managed
    pub tenant: Option<String>,
    pub queue: String,
    pub id: String,
    pub kind: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    pub payload_version: u32,
    pub state: OpenEnum<JobState>,
    /// Present while only the job's failure hook is left to run: the state that follows the hook
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_state: Option<OpenEnum<JobState>>,
    /// Number of times the job was replayed
    #[serde(default)]
    pub epoch: u32,
    pub attempt: u32,
    pub max_attempts: u16,
    /// The code of the job's last failure, or the reason that the job was quarantined or discarded
    pub reason: Option<String>,
    /// The code of the job's last error, even if `reason` is `max_attempts`
    pub error_code: Option<String>,
    pub created: String,
    pub age_seconds: f64,
    /// Seconds since the job's last event
    pub changed_seconds_ago: f64,
    #[serde(flatten)]
    pub workflow: Option<WorkflowJson>,
    #[serde(flatten)]
    pub summary: SummaryJson,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    Queued,
    Running,
    Waiting,
    Quarantined,
    Succeeded,
    Cancelled,
    Discarded,
}

/// The beginning of a job's input and of its last error message
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JobExcerpt {
    /// The first 256 bytes of the payload; null once the job has ended, if the payload is gone, or if the page has taken 5 s
    pub input: Option<String>,
    pub input_is_cut: bool,
    /// The message of the job's last error, up to 256 bytes
    pub error_message: Option<String>,
}
