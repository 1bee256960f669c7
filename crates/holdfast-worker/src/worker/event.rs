//! The events that a worker reports to its observer, for metrics, progress output and fault injection.

use std::sync::Arc;

use crate::replay::job::Claimed;
use crate::values::error::Error;
use crate::worker::notice::Notice;

pub(crate) type Observer = Arc<dyn Fn(Event<'_>) + Send + Sync>;

/// Something that happened in a worker.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Event<'a> {
    /// An attempt has completed one of the stages in `Boundary`.
    Reached(&'a Claimed, Boundary),
    /// An attempt is over.
    Finished(&'a Claimed, Outcome<'a>),
    /// A claim failed, and the worker will try again.
    Unavailable(&'a Error),
    /// The worker has logged a change in how it runs its jobs, such as an open circuit breaker.
    Notice(Notice<'a>),
}

/// The end of each of the nine stages of an attempt, in order. A worker may crash at any of these points.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Boundary {
    /// The server has delivered the job.
    Claimed,
    /// The ledger (the record of finished jobs) has been checked for this job.
    Checked,
    /// The payload is decoded.
    Decoded,
    /// The result key is reserved.
    Reserved,
    /// The check for a result that an earlier attempt published is complete, or was not needed.
    Probed,
    /// The work is done, but not visible yet.
    Ran,
    /// The result is visible.
    Published,
    /// The handler has finished, and the ledger has recorded the result if there is one to record.
    Saved,
    /// The server has ended the job and deleted its message.
    Succeeded,
}

impl Notice<'_> {
    /// Logs the notice, and passes it to the observer.
    pub(crate) fn report(self, observer: &Observer) {
        self.log();
        observer(Event::Notice(self));
    }
}

impl Boundary {
    /// All boundaries, in order.
    pub const ALL: [Self; 9] = [
        Self::Claimed,
        Self::Checked,
        Self::Decoded,
        Self::Reserved,
        Self::Probed,
        Self::Ran,
        Self::Published,
        Self::Saved,
        Self::Succeeded,
    ];
}

/// The outcome of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome<'a> {
    Succeeded,
    /// The attempt failed with this code. The job is retried if it has attempts left.
    Failed(&'a str),
    /// The attempt failed permanently with this code.
    Quarantined(&'a str),
    /// The handler postponed the job, or the worker returned the job while stopping.
    Snoozed,
    /// The job's workflow is suspended until a sleep, signal, message or gather is over, or the server has free space.
    Waiting,
    Cancelled,
    /// The lease ended, or the server did not confirm the outcome.
    LeaseLost,
    /// The job's failure hook has returned. The job is quarantined, or discarded if it has expired.
    HookRan,
    /// The job's failure hook has failed with this code. The job ends as after `HookRan`, with its original error.
    HookFailed(&'a str),
}

impl<'a> Outcome<'a> {
    /// Returns a name for logs and metric labels.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed(_) => "failed",
            Self::Quarantined(_) => "quarantined",
            Self::Snoozed => "snoozed",
            Self::Waiting => "waiting",
            Self::Cancelled => "cancelled",
            Self::LeaseLost => "lease_lost",
            Self::HookRan => "on_failure_ran",
            Self::HookFailed(_) => "on_failure_failed",
        }
    }

    /// Returns the code of a failure.
    pub const fn code(self) -> Option<&'a str> {
        match self {
            Self::Failed(code) | Self::Quarantined(code) | Self::HookFailed(code) => Some(code),
            Self::Succeeded
            | Self::Snoozed
            | Self::Waiting
            | Self::Cancelled
            | Self::LeaseLost
            | Self::HookRan => None,
        }
    }
}
