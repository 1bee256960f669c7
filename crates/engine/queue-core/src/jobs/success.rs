//! The success of a job, together with the job's output and follow-up jobs.

use std::sync::Arc;

use job_core::{JobId, ResultRef};
use serde::{Deserialize, Serialize};
use types::QueueName;

use crate::{EnqueueEntry, Handle, JobCall, JobChange, WorkerReport};

/// A worker's report that its job has succeeded. The success, the output and all follow-ups take effect atomically.
#[derive(Clone, PartialEq, Eq)]
pub struct Success {
    /// The job.
    pub id: JobId,
    /// The worker's lease.
    pub handle: Handle,
    /// A reference to a result that the worker stored elsewhere.
    pub result: Option<ResultRef>,
    /// The job's output, which is opaque to the state machine.
    pub output: Option<Arc<[u8]>>,
    /// The jobs to submit.
    pub follow_ups: Vec<FollowUp>,
}

/// A job to submit atomically when another job succeeds.
#[derive(Clone, PartialEq, Eq)]
pub struct FollowUp {
    /// The follow-up's queue, in the same account as the job that succeeded.
    pub queue: QueueName,
    /// The follow-up's message.
    pub entry: EnqueueEntry,
}

/// The reason that a follow-up cannot be submitted. Sent between nodes, so new variants must be added at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum FollowUpError {
    /// The follow-up's queue does not exist.
    #[error("its queue does not exist")]
    NoSuchQueue,
    /// A different job in the queue, or an earlier follow-up, has the same id.
    #[error("a different job has its id")]
    Conflict,
    /// The follow-up is larger than its queue allows.
    #[error("it is longer than its queue allows")]
    TooLong,
    /// The follow-up is not a new job, or does not match the type of its queue. The API normally rejects such a
    /// follow-up earlier.
    #[error("it is not a job that its queue can accept")]
    Malformed,
    /// A job of another kind holds the unique key. Returned since feature level 27.
    #[error("a job of another kind holds its unique key")]
    OtherHolder,
}

impl Success {
    /// Returns the contents to store, in their order in the log entry: the follow-ups, then the output.
    pub fn contents(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        let follow_ups = self.follow_ups.iter().map(|follow_up| &follow_up.entry.content);
        follow_ups.chain(&self.output)
    }

    /// Returns the same success without output and follow-ups.
    pub fn to_call(&self) -> JobCall {
        JobCall {
            id: self.id.clone(),
            step: JobChange::Work(self.handle, WorkerReport::Succeed(self.result.clone())),
        }
    }
}

// `Debug` is implemented by hand so that outputs and payloads are never printed.
impl std::fmt::Debug for Success {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Success")
            .field("id", &self.id)
            .field("output_bytes", &self.output.as_ref().map(|output| output.len()))
            .field("follow_ups", &self.follow_ups)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for FollowUp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FollowUp({}, {} bytes)", self.queue, self.entry.content.len())
    }
}
