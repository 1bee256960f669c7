//! Dry runs: a call runs its real code, including all checks and reads, and is dropped just before the first write.

use std::future::pending;
use std::sync::Arc;

use tokio::sync::Notify;

use crate::protocol::Request;

tokio::task_local! {
    /// Signal that the running dry run has reached a write. This is a task-local and not a field of the broker handle,
    /// because one call reaches the broker through several handles.
    static REACHED_WRITE: Arc<Notify>;
}

/// Runs a call up to its first write. Returns the call's output if the call ends before any write, for example because
/// it is rejected.
///
/// Use this only for calls that make all their changes through writes on their own task. A receive is not a write, and
/// would really be executed.
pub async fn dry_run<T>(call: impl Future<Output = T>) -> Option<T> {
    let reached = Arc::new(Notify::new());
    tokio::select! {
        biased;
        output = REACHED_WRITE.scope(reached.clone(), call) => Some(output),
        () = reached.notified() => None,
    }
}

/// Returns whether the running call is a dry run.
pub(crate) fn is_dry_run() -> bool {
    REACHED_WRITE.try_with(|_| ()).is_ok()
}

/// Suspends forever if `request` is a write within a dry run. Otherwise returns immediately.
pub(crate) async fn stop_before(request: &Request) {
    if matches!(request, Request::Write(_)) && REACHED_WRITE.try_with(|reached| reached.notify_one()).is_ok()
    {
        pending::<()>().await;
    }
}
