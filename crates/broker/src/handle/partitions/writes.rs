//! Tells whether a call has changed an account, after which it must not be repeated at another instance.

use std::cell::Cell;

use crate::protocol::{Reply, Request};

tokio::task_local! {
    /// Set while a call is polled. As in a dry run, a handle of its own would not do: a call reaches the broker by several.
    static HAS_WRITTEN: Cell<bool>;
}

/// Runs a call in which [`has_written`] can be asked. Only writes on its own task count.
pub fn track_writes<F: Future>(call: F) -> impl Future<Output = F::Output> {
    HAS_WRITTEN.scope(Cell::new(false), call)
}

/// Whether the partition of an account has carried out a write of the running call. A single node does not keep track: it relays nothing.
pub fn has_written() -> bool {
    HAS_WRITTEN.try_with(Cell::get).unwrap_or(false)
}

/// Records the reply of an account's partition.
pub(super) fn note(request: &Request, reply: &Reply) {
    if matches!(request, Request::Write(_)) && !matches!(reply, Reply::Refused(_)) {
        HAS_WRITTEN.try_with(|has| has.set(true)).unwrap_or_default();
    }
}
