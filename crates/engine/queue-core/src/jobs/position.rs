//! The point in a job's life at which an operator confirmed an action.

use job_core::{Job, State};
use serde::{Deserialize, Serialize};

/// The point that a job has reached. Unlike [`Job::stamp`], a position is not changed by events that leave the job
/// where it is, such as a repeated submission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPosition {
    /// The job's state.
    pub state: State,
    /// Number of replays.
    pub epoch: u32,
    /// Number of the latest attempt.
    pub attempt: u32,
    /// Number of times that the job has continued with a new payload.
    pub continuations: u32,
    /// The type and the name of the wait on which the job is suspended.
    pub wait: Option<(Box<str>, Box<str>)>,
}

impl JobPosition {
    /// Returns the present position of a job.
    pub fn from_job(job: &Job) -> Self {
        let wait = job.awaited().map(|pending| &pending.wait);
        Self {
            state: job.state,
            epoch: job.epoch,
            attempt: job.attempt,
            continuations: job.lineage().continuations,
            wait: wait.map(|wait| (wait.target.name().into(), Box::from(&*wait.name))),
        }
    }
}
