//! Calls on a single job, and their responses. Both are stored or sent between nodes, so new variants must be added at
//! the end.

use std::time::Duration;

use job_core::{Action, Counts, EventRefusal, Home, Job, JobId, PartName, Replay, Word};
use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::{Handle, JobPosition, WorkerReport};

/// A call about one job of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobCall {
    /// The id of the job. A worker's call may also refer to a plain message that is not a job.
    pub id: JobId,
    /// The operation to perform.
    pub step: JobChange,
}

impl JobCall {
    /// Returns whether the call stores a checkpoint, progress or a result for a job that keeps running.
    pub const fn stores_more(&self) -> bool {
        matches!(
            self.step,
            JobChange::Work(
                _,
                WorkerReport::SetResult(_)
                    | WorkerReport::Heartbeat {
                        checkpoint: Some(_),
                        ..
                    }
                    | WorkerReport::Heartbeat {
                        progress: Some(_),
                        ..
                    }
            )
        )
    }

    /// Returns whether the call reports that the job has succeeded.
    pub const fn is_success(&self) -> bool {
        matches!(self.step, JobChange::Work(_, WorkerReport::Succeed(_)))
    }
}

/// An operation on a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobChange {
    /// Applies a report from the worker that holds the job's lease.
    Work(Handle, WorkerReport),
    /// Cancels the job, either immediately or after its worker has been notified.
    Cancel {
        /// Whether the job ends immediately, even if a worker holds the lease.
        is_forced: bool,
    },
    /// Runs a quarantined (permanently failed) job again, unchanged.
    Replay,
    /// Discards the job.
    Discard {
        /// The reason for discarding the job.
        code: Word,
    },
    /// Ends the job's delay or wait now.
    Run,
    /// A step of a bulk action. Fails with `JobConflict` if the job has changed since being selected.
    IfUnchanged {
        /// The job's [`Job::stamp`] (a hash that changes with every event) when the job was selected.
        stamp: u64,
        /// The action to apply to the job.
        action: Action,
    },
    /// Like `Replay`, but first drops the job's workflow parts (steps, children and signals).
    ReplayAfresh,
    /// Like `Replay`, but rejected for a child job that its parent no longer needs.
    ReplayIfWanted {
        /// The job's [`Job::stamp`] (a hash that changes with every event) when a bulk action selected the job; `None`
        /// outside a bulk action.
        stamp: Option<u64>,
    },
    /// Wakes a workflow job that is suspended until its account has free capacity. Only the partition's owner proposes
    /// this step.
    Wake,
    /// Removes some workflow parts (steps, children and signals) of a succeeded job to free capacity. Only the
    /// partition's owner proposes this step.
    ForgetParts,
    /// Like `Replay`, but the job's next run may depart from its recorded path. Requires feature level 27.
    ReplayAcceptingPath {
        /// The job's [`Job::stamp`] when a bulk action selected the job; `None` outside a bulk action.
        stamp: Option<u64>,
        /// Whether the replay is rejected for a child job that its parent no longer needs.
        is_if_wanted: bool,
    },
    /// A change that an operator has confirmed. Fails with `JobConflict` if the job has moved on since. Requires feature
    /// level 27.
    IfAt {
        /// The position at which the operator saw the job.
        position: Box<JobPosition>,
        /// The change to apply.
        change: ConfirmedChange,
    },
    /// Drops a quarantined workflow's records from a failed step on, so that the next run repeats that step. Requires
    /// feature level 27.
    Rewind {
        /// The failed step.
        step: PartName,
        /// Whether the job is replayed too. A replay with a new payload is a command of its own.
        replays: bool,
    },
}

impl JobChange {
    /// Returns the reason that the caller chose, if the change discards one job.
    pub const fn discard_code(&self) -> Option<&Word> {
        if let Self::Discard { code }
        | Self::IfAt {
            change: ConfirmedChange::Discard { code },
            ..
        } = self
        {
            Some(code)
        } else {
            None
        }
    }
}

impl From<Action> for JobChange {
    fn from(action: Action) -> Self {
        match action {
            Action::Run => Self::Run,
            Action::Replay => Self::Replay,
            Action::Cancel => Self::Cancel { is_forced: false },
            Action::Discard => Self::Discard {
                code: Word::known("discarded"),
            },
        }
    }
}

/// An operator's change of one job, as a part of [`JobChange::IfAt`]. This type is separate from [`JobChange`], so that
/// stored changes cannot nest. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfirmedChange {
    /// See [`JobChange::Cancel`].
    Cancel {
        /// Whether the job ends immediately, even if a worker holds the lease.
        is_forced: bool,
    },
    /// See [`JobChange::Discard`].
    Discard {
        /// The reason for discarding the job.
        code: Word,
    },
    /// See [`JobChange::Run`].
    Run,
    /// See [`JobChange::Replay`].
    Replay,
    /// See [`JobChange::ReplayAfresh`].
    ReplayAfresh,
    /// See [`JobChange::ReplayIfWanted`].
    ReplayIfWanted,
    /// See [`JobChange::ReplayAcceptingPath`].
    ReplayAcceptingPath {
        /// Whether the replay is rejected for a child job that its parent no longer needs.
        is_if_wanted: bool,
    },
    /// See [`JobChange::Rewind`].
    Rewind {
        /// The failed step.
        step: PartName,
        /// Whether the job is replayed too.
        replays: bool,
    },
}

impl ConfirmedChange {
    /// Returns `None` for the changes of workers and owners, and for changes that already have a condition.
    pub(crate) fn from_change(change: &JobChange) -> Option<Self> {
        Some(match change {
            &JobChange::Cancel { is_forced } => Self::Cancel { is_forced },
            JobChange::Discard { code } => Self::Discard { code: code.clone() },
            JobChange::Run => Self::Run,
            JobChange::Replay => Self::Replay,
            JobChange::ReplayAfresh => Self::ReplayAfresh,
            JobChange::ReplayIfWanted { stamp: None } => Self::ReplayIfWanted,
            &JobChange::ReplayAcceptingPath {
                stamp: None,
                is_if_wanted,
            } => Self::ReplayAcceptingPath { is_if_wanted },
            JobChange::Rewind { step, replays } => Self::Rewind {
                step: step.clone(),
                replays: *replays,
            },
            JobChange::ReplayIfWanted { stamp: Some(_) }
            | JobChange::ReplayAcceptingPath { stamp: Some(_), .. }
            | JobChange::IfUnchanged { .. }
            | JobChange::IfAt { .. }
            | JobChange::Work(..)
            | JobChange::Wake
            | JobChange::ForgetParts => return None,
        })
    }
}

impl From<&ConfirmedChange> for JobChange {
    fn from(change: &ConfirmedChange) -> Self {
        match change {
            &ConfirmedChange::Cancel { is_forced } => Self::Cancel { is_forced },
            ConfirmedChange::Discard { code } => Self::Discard { code: code.clone() },
            ConfirmedChange::Run => Self::Run,
            ConfirmedChange::Replay => Self::Replay,
            ConfirmedChange::ReplayAfresh => Self::ReplayAfresh,
            ConfirmedChange::ReplayIfWanted => Self::ReplayIfWanted { stamp: None },
            &ConfirmedChange::ReplayAcceptingPath { is_if_wanted } => Self::ReplayAcceptingPath {
                stamp: None,
                is_if_wanted,
            },
            ConfirmedChange::Rewind { step, replays } => Self::Rewind {
                step: step.clone(),
                replays: *replays,
            },
        }
    }
}

/// The result of a [`JobCall`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobAnswer {
    /// The job after the call; `None` for a plain message.
    pub job: Option<Box<Job>>,
    /// The reason that the call had no effect, if it was rejected.
    pub refused: Option<EventRefusal>,
    /// The end of the worker's lease, after a heartbeat.
    pub lease_until: Option<WallTime>,
}

/// Statistics about the jobs of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSummary {
    /// The key (queue id and purge generation) under which the job ledger stores the queue's jobs.
    pub home: Home,
    /// Number of jobs in each state.
    pub counts: Counts,
    /// The period within which a repeated submission is recognised as a duplicate.
    pub remembered: Duration,
    /// The queue's latest bulk replay.
    pub replay: Option<Replay>,
}
