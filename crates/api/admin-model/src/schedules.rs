//! Schedules across queues and accounts.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::route::{Method, Nothing, Route};

/// Lists the schedules of all queues.
#[derive(Debug)]
pub struct ListAllSchedules;

impl Route for ListAllSchedules {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/schedules";
    type Path = Nothing;
    type Query = SchedulesQuery;
    type Body = Nothing;
    type Reply = ScheduleList;
}

/// Changes some fields of a schedule.
#[derive(Debug)]
pub struct EditSchedule;

impl Route for EditSchedule {
    const METHOD: Method = Method::PATCH;
    const PATH: &'static str = "/api/v1/schedules/{tenant}/{queue}/{name}";
    type Path = SchedulePath;
    type Query = Nothing;
    type Body = ScheduleEdit;
    type Reply = ScheduleDetail;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SchedulePath {
    /// Account number (12 digits) or name
    pub tenant: String,
    /// Name of the queue
    pub queue: String,
    /// Name of the schedule
    pub name: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SchedulesQuery {
    /// Only schedules of this account
    pub tenant: Option<String>,
    /// Only schedules of queues with this name
    pub queue: Option<String>,
    /// Only schedules whose names contain this text, ignoring case
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub text: String,
    /// `next` of the previous page
    pub after: Option<String>,
    /// Schedules per page, 1 to 100
    pub max: Option<usize>,
    /// Maximum age of a cached list, in seconds
    pub max_age: Option<u32>,
}

/// One page of schedules, ordered by account, queue and name
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleList {
    /// The schedules on this page
    pub schedules: Vec<ScheduleRow>,
    /// `after` for the next page; null on the last page
    pub next: Option<String>,
    /// Schedules that match, on all pages
    pub total: usize,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// A schedule without its payload, metadata and unique key
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleRow {
    /// The account number
    pub account: String,
    /// The name of the account, if it is managed
    pub tenant: Option<String>,
    /// The queue that receives the schedule's jobs
    pub queue: String,
    /// Unique within the queue
    pub name: String,
    /// The cron expression; null if the schedule runs at a fixed interval
    pub cron: Option<String>,
    /// The interval between runs; null if the schedule has a cron expression
    pub every_seconds: Option<u32>,
    /// The time zone of `cron`
    pub timezone: String,
    /// The policy for catching up on missed runs: latest, all or none
    pub missed: String,
    /// Whether a run starts while any job of the schedule is unfinished: allow or skip
    pub overlap: String,
    /// A paused schedule submits no jobs
    pub paused: bool,
    /// The kind of the schedule's jobs
    pub kind: Option<String>,
    /// The payload version of the schedule's jobs
    pub payload_version: u32,
    /// Maximum number of attempts per job; null for the default
    pub max_attempts: Option<u16>,
    /// Maximum duration of one attempt
    pub timeout_seconds: Option<u32>,
    /// Time after a job is first due at which it is discarded instead of attempted
    pub expires_seconds: Option<u32>,
    /// The message group of the schedule's jobs
    pub group: Option<String>,
    /// The times of the next five runs, in UTC; empty while the schedule is paused
    pub next: Vec<String>,
    /// Present while a run stays due because it was rejected
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue: Option<OverdueRun>,
    /// The last run; null until the schedule has submitted a job
    pub last: Option<LastRun>,
    /// Number of runs that submitted no job, because the run was missed or was blocked by another job
    pub skipped: u64,
    /// Present if a stored schedule probably does not run as its author expects; a new schedule with such times is rejected
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<ScheduleWarning>,
}

/// A run that was rejected, and that the server retries
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct OverdueRun {
    /// Time of the oldest run that is due, in UTC; null if the server cannot compute the schedule's runs
    pub at: Option<String>,
    /// The reason for the last rejection, in English
    pub cause: String,
}

/// The last job of a schedule
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LastRun {
    /// Time at which the job was due, or was started with `run`
    pub at: String,
    /// The id of the job
    pub job_id: String,
    /// The state of the job; null if it is forgotten or cannot be read now
    pub state: Option<String>,
}

/// A warning about the times at which a schedule runs
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleWarning {
    /// The warning in English
    pub message: String,
    /// An expression with the schedule's actual meaning: run when the day or the weekday matches. It is `cron` itself
    /// if the days are not ambiguous, and empty for an interval
    pub either: String,
    /// An expression that requires both the day and the weekday to match, or `cron` itself if the days are not
    /// ambiguous; null if no date matches both, and for an interval
    pub both: Option<String>,
    /// The parts of `message` that are not about ambiguous days
    #[serde(default)]
    pub advice: Vec<String>,
}

/// One schedule
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleDetail {
    /// The fields that the schedule list also shows
    #[serde(flatten)]
    pub row: ScheduleRow,
    /// A counter that increases with each change and each run
    pub revision: u64,
    /// Null without `reveal`
    pub revealed: Option<ScheduleContents>,
}

/// The parts of a schedule that need the right to read bodies
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleContents {
    /// The payload as text, exactly as it was given
    pub input: String,
    /// Key-value pairs that are passed to the job's handler
    pub metadata: BTreeMap<String, String>,
    /// Runs are skipped while another job holds this key
    pub unique_key: Option<String>,
}

/// Any fields of `PUT /schedules/{queue}/{name}` except `paused`. Null resets a field, and fields that are left out keep their values
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleEdit(#[schemars(with = "BTreeMap<String, Value>")] pub BTreeMap<String, Box<RawValue>>);
