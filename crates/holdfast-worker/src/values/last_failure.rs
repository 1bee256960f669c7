//! The error that a failure hook receives.

use std::fmt;

/// The failure for which a job is about to be quarantined, or discarded as expired. See
/// [`Handler::on_failure`](crate::Handler::on_failure).
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
#[non_exhaustive]
pub struct LastFailure {
    /// The code of the last attempt, such as `timeout`; or else `expired` or `worker_crashed`.
    pub code: String,
    /// The reason that the job has ended: `max_attempts`, `worker_crashed`, `expired`, `unsupported`, or the code of a
    /// permanent error.
    pub reason: String,
    /// The message of the last attempt, which may quote the payload.
    pub message: String,
    pub error_type: Option<String>,
    pub stack: Option<String>,
    /// The step of a workflow that has failed.
    pub step: Option<String>,
}

impl fmt::Debug for LastFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LastFailure({}, {})", self.reason, self.code)
    }
}
