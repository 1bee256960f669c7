//! Makes an operator's call about one job depend on the position at which the operator saw the job.

use queue_core::JobPosition;

use crate::protocol::Request;

tokio::task_local! {
    /// The position that the running call requires. This is a task-local, so that the calls about jobs, which clients
    /// make too, need no code for it.
    static POSITION: Option<JobPosition>;
}

/// Runs a call about one job. With a `position`, the state machine rejects the call's cancel, discard, run, replay,
/// signal or message unless the job is still there. A position requires feature level 27.
pub fn with_job_position<F: Future>(
    position: Option<JobPosition>,
    call: F,
) -> impl Future<Output = F::Output> {
    POSITION.scope(position, call)
}

/// Returns the position that the running call requires, so that the position can be relayed with the call.
pub fn job_position() -> Option<JobPosition> {
    POSITION.try_with(Clone::clone).ok()?
}

/// Adds the running call's position, if any, to a write about one job.
#[inline]
pub(crate) fn attach_position(request: &mut Request) {
    if let Request::Write(write) = request {
        write.command.require_position(job_position);
    }
}
