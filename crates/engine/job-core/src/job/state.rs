//! The lifecycle state of a job.

use serde::{Deserialize, Serialize};

/// The lifecycle state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum State {
    /// The job is in its queue, and goes to a worker once it is due.
    Queued,
    /// A worker is running the job.
    Running,
    /// The job is paused, and is queued again when the wait ends.
    Waiting,
    /// The job was set aside, for example after a permanent failure or too many attempts, and does not run again unless
    /// it is replayed.
    Quarantined,
    /// The job completed successfully.
    Succeeded,
    /// The job was cancelled.
    Cancelled,
    /// The job was discarded, and will not be retried.
    Discarded,
}

impl State {
    /// All states, in the order of their numbers.
    pub const ALL: [Self; 7] = [
        Self::Queued,
        Self::Running,
        Self::Waiting,
        Self::Quarantined,
        Self::Succeeded,
        Self::Cancelled,
        Self::Discarded,
    ];

    /// Returns whether a job in this state has ended, and so no longer has a payload.
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Cancelled | Self::Discarded)
    }

    /// Returns whether a job in this state is running or will run without manual intervention.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Queued | Self::Running | Self::Waiting)
    }

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Quarantined => "quarantined",
            Self::Succeeded => "succeeded",
            Self::Cancelled => "cancelled",
            Self::Discarded => "discarded",
        }
    }
}
