//! Routes that count jobs and apply an action to many jobs at once.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::JobState;
use crate::operations::Operation;
use crate::paths::AccountPath;
use crate::route::{Method, Nothing, Route};

/// Maximum number of jobs that one request can list by id.
pub const NAMED_JOBS_MAX: usize = 1_000;
/// Maximum number of jobs that one operation handles. If more jobs match, the operation takes the oldest.
pub const OPERATION_JOBS_MAX: usize = 1_000_000;

/// Starts an operation on many jobs.
#[derive(Debug)]
pub struct ActOnJobs;

impl Route for ActOnJobs {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/job-actions";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = JobActionRequest;
    type Reply = Operation;
}

/// Counts the jobs that match a filter.
#[derive(Debug)]
pub struct CountJobs;

impl Route for CountJobs {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/job-matches";
    type Path = Nothing;
    type Query = JobMatchesQuery;
    type Body = Nothing;
    type Reply = JobMatches;
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct JobMatchesQuery {
    /// Only jobs whose state allows this action
    pub action: Option<BulkJobAction>,
    /// Only jobs of this account
    pub tenant: Option<String>,
    /// Only jobs of queues with this name
    pub queue: Option<String>,
    /// queued, running, waiting or quarantined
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
    pub text: Option<String>,
    /// Only jobs whose input contains this text; needs the right to read bodies, and other filters that leave at most 10,000 jobs
    pub input: Option<String>,
    /// Only jobs with this wait reason: retry, unsupported, on_failure, snoozed, scheduled, room, children, signal, message, sleep, or
    /// suspended for any of the last five; without `action` also limit or paused
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
    /// Only jobs with one of these ids, separated by commas
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ids: Option<String>,
}

/// The action to apply. `run` applies to queued and waiting jobs, `cancel` also to running jobs, and `replay` and
/// `discard` to quarantined jobs
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[allow(
    missing_docs,
    reason = "comments would turn the schema's list of words into `oneOf`"
)]
pub enum BulkJobAction {
    Run,
    Replay,
    Cancel,
    Discard,
}

/// A filter for unfinished jobs. An absent field matches every job; an empty field is rejected
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobCriteria {
    /// Only jobs of this queue
    pub queue: Option<String>,
    /// queued, running, waiting or quarantined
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
    pub payload_version: Option<u32>,
    /// Only jobs whose id contains this text, ignoring case
    pub text: Option<String>,
    /// Only jobs whose input contains this text, ignoring case; needs the right to read bodies
    pub input: Option<String>,
    /// Only jobs with this wait reason: retry, unsupported, on_failure, snoozed, scheduled, room, children, signal, message, sleep, or
    /// suspended for any of the last five
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
}

/// The number of matching jobs, in total and by account
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct JobMatches {
    /// Number of matching jobs in all accounts
    pub count: u64,
    /// The accounts that have matches
    pub accounts: Vec<AccountMatches>,
}

/// The matching jobs of one account
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountMatches {
    /// Account number
    pub account: String,
    /// Number of matching jobs
    pub count: u64,
    /// Pass this value as `until` with the action, to exclude jobs that have arrived or changed since the count
    pub until: u64,
    /// The name of the account, if it is managed
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Every queue that has matches, largest count first
    pub queues: Vec<QueueMatches>,
    /// For cancel and discard: every queue with unfinished children, at any depth, that would be cancelled too
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub child_queues: Option<Vec<String>>,
}

/// The matching jobs of one queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueueMatches {
    /// The name of the queue
    pub queue: String,
    /// Number of matching jobs
    pub count: u64,
}

/// An action on `jobs`, or on all jobs that match `filter`
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobActionRequest {
    /// The action to apply to the jobs
    pub action: BulkJobAction,
    /// 1 to 1,000 jobs
    pub jobs: Option<Vec<NamedJob>>,
    /// The filter that was counted
    pub filter: Option<JobCriteria>,
    /// `until` of the count; required with `filter`
    pub until: Option<u64>,
    /// Maximum number of jobs per second
    pub rate: Option<u32>,
    /// Makes a replay of `jobs` skip children that their parent no longer needs; a replay by `filter` always skips them
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_wanted: Option<bool>,
    /// Makes a replay let the next run of each workflow depart from its recorded path
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_path: Option<bool>,
}

/// One job of the account
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedJob {
    /// The queue that the job was submitted to
    pub queue: String,
    /// The id of the job
    pub id: String,
    /// Skips the job as `changed` unless it still has this state
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<JobState>,
    /// Skips the job as `changed` unless it still has this `epoch`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u32>,
    /// Skips the job as `changed` unless it is still in the wait with this `wait_id`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_id: Option<String>,
}
