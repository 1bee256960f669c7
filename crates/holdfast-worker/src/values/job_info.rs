//! The state of a job, as the server returns it.

use std::fmt;

use serde::Deserialize;
use serde_json::value::RawValue;

/// A job at one moment. Times are in RFC 3339.
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct JobInfo {
    pub id: String,
    pub queue: String,
    pub kind: Option<String>,
    pub group: Option<String>,
    /// `queued`, `running`, `waiting`, `quarantined`, `succeeded`, `cancelled` or `discarded`.
    pub state: String,
    pub attempt: u32,
    pub max_attempts: u16,
    pub created: Option<String>,
    pub run_at: Option<String>,
    /// The time after which no attempt starts.
    pub expires_at: Option<String>,
    /// The last failure.
    pub error: Option<LastError>,
    pub progress: Option<JobProgress>,
    /// The schedule that submitted the job.
    pub schedule: Option<String>,
    /// Number of steps, children, signals and timers that the job has.
    #[serde(default)]
    pub parts: u32,
    pub children: Option<ChildCounts>,
    /// The wait that is due first.
    pub waiting_for: Option<WaitingFor>,
    /// All waits that are pending.
    #[serde(default)]
    pub waits: Vec<WaitingFor>,
    pub parent: Option<Parent>,
    /// Number of messages in the job's inbox that the handler has not received.
    #[serde(default)]
    pub unread: u32,
    /// Whether the job was cancelled, and its undos have yet to run.
    #[serde(default)]
    pub cancelling: bool,
    pub(crate) output: Option<Box<RawValue>>,
}

/// The error of the last failed attempt.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct LastError {
    pub code: String,
    pub message: String,
}

/// The progress that a handler last reported with [`Claimed::progress`](crate::Claimed::progress).
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct JobProgress {
    pub done: Option<u64>,
    pub total: Option<u64>,
    pub text: Option<String>,
}

/// The number of a job's children in each state. Lost children count as discarded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ChildCounts {
    pub queued: u32,
    pub running: u32,
    pub waiting: u32,
    pub quarantined: u32,
    pub succeeded: u32,
    pub cancelled: u32,
    pub discarded: u32,
}

/// A pending wait of a workflow.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct WaitingFor {
    /// `time`, `signal`, `message`, `select`, `children`, `cancelled_children`, `retry` or `room`.
    #[serde(rename = "for")]
    pub what: String,
    pub name: String,
    /// The name of the awaited signal or channel, if the wait has a different name.
    pub of: Option<String>,
    pub since: Option<String>,
    pub until: Option<String>,
}

/// The job whose `gather` added a child.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Parent {
    pub queue: String,
    pub id: String,
}

impl ChildCounts {
    /// Returns the number of all children.
    pub const fn total(&self) -> u32 {
        let open = self.queued + self.running + self.waiting;
        open + self.quarantined + self.succeeded + self.cancelled + self.discarded
    }
}

impl JobInfo {
    /// Returns whether the job has ended or is quarantined, so that only an outside action such as a replay can change
    /// it.
    pub fn is_settled(&self) -> bool {
        ["succeeded", "quarantined", "cancelled", "discarded"].contains(&self.state.as_str())
    }
}

impl fmt::Debug for JobInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JobInfo({}/{}, {})", self.queue, self.id, self.state)
    }
}

impl fmt::Debug for LastError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LastError({})", self.code)
    }
}

impl fmt::Debug for JobProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JobProgress({:?} of {:?})", self.done, self.total)
    }
}
