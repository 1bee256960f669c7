//! Response types of the jobs API, with only the fields that the commands read.
//!
//! A field has its default value if the server omits it or the caller may not read it. Payloads and outputs are
//! user-defined JSON, so they stay in the raw document.

use std::fmt;

use admin_model::jobs::JobCounts;
use admin_model::schedules::{LastRun, OverdueRun};
use holdfast_worker::{CronWarning, JobProgress, Parent, WaitingFor};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Number, Value};

use crate::connection::operator::part;
use crate::connection::request::Answer;
use crate::display::output::or_dash;
use crate::display::terminal::blank;
use crate::invocation::failure::Failure;

/// A job. The worker's `JobInfo` is not reused, because it lacks most of these fields and rejects an error without a
/// message.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Job {
    pub(super) id: String,
    pub(super) queue: String,
    pub(super) state: String,
    pub(super) kind: Option<String>,
    pub(super) payload_version: u32,
    pub(super) attempt: u32,
    pub(super) max_attempts: u16,
    /// Number of times that the job was replayed.
    pub(super) epoch: u32,
    pub(super) created: Option<String>,
    pub(super) run_at: Option<String>,
    pub(super) schedule: Option<String>,
    pub(super) scheduled_at: Option<String>,
    pub(super) unique_key: Option<String>,
    pub(super) unique_until: Option<String>,
    pub(super) blocked_submissions: Option<u32>,
    pub(super) timeout_seconds: Option<u32>,
    pub(super) backoff: Option<Backoff>,
    pub(super) progress: Option<JobProgress>,
    pub(super) result: Option<JobResult>,
    pub(super) error: Option<LastError>,
    pub(super) error_code: Option<String>,
    pub(super) earlier_errors: Vec<EarlierError>,
    pub(super) body: Option<String>,
    pub(super) output_bytes: Option<u32>,
    pub(super) parent: Option<Parent>,
    pub(super) parts: u64,
    pub(super) parts_forgotten: Option<bool>,
    pub(super) children: Option<JobCounts>,
    pub(super) continuations: Option<u32>,
    /// Whether a cancel lets the job's handler clean up.
    pub(super) cleanup: bool,
    /// Number of messages in the job's inbox.
    pub(super) unread: Option<u32>,
    pub(super) unfinished_steps: Vec<UnfinishedStep>,
    /// Numbers of workflow steps, signals and children that a replay has dropped.
    pub(super) dropped: Option<PartCounts>,
    pub(super) timeline: Vec<Event>,
    pub(super) events_left_out: u32,
    pub(super) repetitions: u32,
    pub(super) last_repetition: Option<String>,
    pub(super) late_calls: u32,
    #[serde(flatten)]
    pub(super) status: JobStatus,
}

/// Details of where a job runs, or why it is waiting or has failed. A job row of the admin API has the same fields.
#[derive(Debug, Default, Deserialize)]
pub(super) struct JobStatus {
    pub(super) running: Option<RunningAttempt>,
    pub(super) wait: Option<CurrentWait>,
    #[serde(default)]
    pub(super) waits: Vec<WaitingFor>,
    /// Total number of conditions that the job is waiting for. Set if `waits` lists only some of them.
    pub(super) waits_total: Option<usize>,
    pub(super) failed_step: Option<String>,
    /// Whether the job was cancelled, and has not finished its cleanup.
    #[serde(default)]
    pub(super) cancelling: bool,
}

/// The attempt that a worker is running now.
#[derive(Debug, Deserialize)]
pub(super) struct RunningAttempt {
    pub(super) worker: Option<String>,
    pub(super) since: String,
}

/// A step that is running, or waits for its next attempt.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct UnfinishedStep {
    pub(super) name: String,
    /// Number of failed attempts.
    pub(super) attempts: u32,
    pub(super) retry_at: Option<String>,
    pub(super) running: bool,
}

#[derive(Debug, Deserialize)]
pub(super) struct CurrentWait {
    pub(super) reason: String,
    pub(super) until: Option<String>,
    pub(super) name: Option<String>,
    pub(super) children: Option<u32>,
    /// Number of further conditions that the job is waiting for, besides this one.
    pub(super) others: Option<usize>,
    /// Whether a worker's circuit breaker appears to have snoozed the job.
    #[serde(default)]
    pub(super) held_back: bool,
}

/// The delays between attempts. [`Number`] preserves the server's formatting of each value.
#[derive(Debug, Deserialize)]
pub(super) struct Backoff {
    pub(super) first_seconds: Option<Number>,
    pub(super) factor: Option<Number>,
    pub(super) max_seconds: Option<Number>,
    pub(super) jitter: Option<Number>,
}

#[derive(Debug, Deserialize)]
pub(super) struct JobResult {
    pub(super) key: Option<String>,
    pub(super) state: Option<String>,
}

/// The last error of a job or of a workflow part (step, child, signal or timer).
#[derive(Debug, Deserialize)]
pub(super) struct LastError {
    pub(super) code: String,
    /// Code of the child job's last error. This keeps the real cause if `code` is a general reason such as
    /// `max_attempts`.
    pub(super) error_code: Option<String>,
    /// The step of the child job in which the error occurred.
    pub(super) step: Option<String>,
    pub(super) message: Option<String>,
    pub(super) error_type: Option<String>,
    pub(super) stack: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct EarlierError {
    pub(super) attempt: u64,
    pub(super) at: String,
    pub(super) code: String,
    pub(super) message: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct PartCounts {
    pub(super) steps: u64,
    pub(super) signals: u64,
    pub(super) children: u64,
    pub(super) messages: Option<u64>,
}

/// An event in a job's timeline. The event's name determines which of the optional fields are set.
#[derive(Debug, Deserialize)]
pub(super) struct Event {
    #[serde(rename = "event")]
    pub(super) name: String,
    pub(super) at: String,
    pub(super) attempt: Option<u64>,
    pub(super) seconds: Option<u64>,
    pub(super) epoch: Option<u64>,
    pub(super) number: Option<u64>,
    pub(super) source: Option<String>,
    pub(super) worker: Option<String>,
    pub(super) code: Option<String>,
    pub(super) skipped: Option<String>,
    pub(super) added: Option<String>,
}

/// A step, child, signal or timer. The worker's `Part` is not reused, because it lacks the step in which a child
/// failed.
#[derive(Debug, Deserialize)]
pub(super) struct Part {
    #[serde(rename = "type")]
    pub(super) part_type: String,
    pub(super) name: String,
    pub(super) state: String,
    pub(super) started: Option<String>,
    pub(super) ended: Option<String>,
    pub(super) queue: Option<String>,
    pub(super) id: Option<String>,
    pub(super) error: Option<LastError>,
}

/// The quarantined jobs of one queue.
#[derive(Debug, Deserialize)]
pub(super) struct Quarantine {
    pub(super) groups: Vec<Value>,
    pub(super) count: u64,
}

/// The quarantined jobs of one queue that have the same error code, kind and payload version.
#[derive(Debug, Deserialize)]
pub(super) struct Group {
    /// Code of the last error.
    pub(super) error_code: Option<String>,
    pub(super) code: Option<String>,
    pub(super) kind: Option<String>,
    pub(super) payload_version: u32,
    pub(super) count: u64,
    pub(super) first: String,
    pub(super) last: String,
    /// Id of one job in the group.
    pub(super) id: String,
}

/// Progress of the latest bulk replay of a queue.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct BulkReplay {
    pub(super) status: String,
    pub(super) to_replay: u64,
    pub(super) replayed: u64,
    pub(super) succeeded: u64,
    pub(super) quarantined: u64,
    pub(super) skipped: u64,
}

/// A schedule. The worker's `ScheduleInfo` is not reused, because it lacks the settings of the scheduled jobs.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Schedule {
    pub(super) queue: String,
    pub(super) name: String,
    pub(super) cron: Option<String>,
    pub(super) every_seconds: Option<u32>,
    pub(super) timezone: String,
    pub(super) missed: String,
    pub(super) overlap: String,
    pub(super) paused: bool,
    pub(super) kind: Option<String>,
    pub(super) max_attempts: Option<u16>,
    pub(super) group: Option<String>,
    pub(super) timeout_seconds: Option<u32>,
    pub(super) backoff: Option<Backoff>,
    pub(super) unique_key: Option<String>,
    pub(super) unique_until: Option<String>,
    pub(super) metadata: Option<Value>,
    pub(super) body: Option<String>,
    pub(super) next: Vec<String>,
    pub(super) overdue: Option<OverdueRun>,
    pub(super) last: Option<LastRun>,
    pub(super) skipped: u64,
    pub(super) warning: Option<CronWarning>,
}

/// The queue and id of a job, written as `QUEUE/ID`.
#[derive(Debug, Clone)]
pub(super) struct JobName {
    pub(super) queue: String,
    pub(super) id: String,
}

impl Job {
    pub(super) fn name(&self) -> JobName {
        JobName::new(&self.queue, &self.id)
    }
}

impl Part {
    /// Returns the name of the child job that this part refers to.
    pub(super) fn job(&self) -> JobName {
        JobName::new(&or_dash(self.queue.as_ref()), &or_dash(self.id.as_ref()))
    }
}

impl JobName {
    pub(super) fn new(queue: &str, id: &str) -> Self {
        Self {
            queue: queue.to_owned(),
            id: id.to_owned(),
        }
    }

    /// Returns the path of the job in the jobs API.
    pub(super) fn path(&self) -> String {
        format!("/jobs/{}/{}", part(&self.queue), part(&self.id))
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", blank(&self.queue), blank(&self.id))
    }
}

/// Decodes the rows of a list. Each row keeps its raw JSON, so that several pages can be joined for output.
pub(super) fn read_rows<T: DeserializeOwned>(rows: Vec<Value>) -> Result<Vec<Answer<T>>, Failure> {
    rows.into_iter().map(Answer::read).collect()
}

pub(super) fn documents<T>(rows: &[Answer<T>]) -> Vec<&Value> {
    rows.iter().map(|row| &row.document).collect()
}
