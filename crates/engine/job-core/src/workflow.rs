//! The stored state of a job as a workflow's parent or as one of its parts (step, child, signal or timer). Add new
//! variants at the end.

mod account_capacity;
mod cleanup;
mod inbox;
mod select;
mod steps;
mod undos;
mod waits;

use serde::{Deserialize, Serialize};
use types::{QueueName, Timestamp};

use crate::name::{JobId, PartName};
pub use account_capacity::{ForgetPhase, Seniority};
pub use cleanup::{ABANDONED, CANCELLED};
pub(crate) use cleanup::{CancelledGroup, Cleanup};
pub(crate) use inbox::Inbox;
pub use inbox::SendId;
pub(crate) use select::Arrival;
pub use select::EventSource;
pub(crate) use steps::RetryDate;
pub use steps::{PathChange, StepReport, StepRetry, StepState};
pub(crate) use undos::{CancelPhase, Undos};
pub use undos::{ROLLBACK_OF_CANCEL, ROLLBACK_PREFIX, UNDO_PREFIX, UndoReport};
pub(crate) use waits::WaitSet;
pub use waits::{PendingWait, Wait, WaitFor};

/// The id that links a parent job to its parts. Unlike row numbers, family numbers are never reused in a ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Family(pub(crate) u64);

/// The type of a workflow part. Each type has its own namespace, so the sender of a signal cannot forge a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PartType {
    /// The recorded result of one step in a handler's code.
    Step,
    /// A child job.
    Child,
    /// A value sent to the job from outside, or the timeout of the wait for that value.
    Signal,
    /// The end of a sleep, or the timeout of any wait except `WaitFor::Signal`, whose timeout is stored as the signal.
    Timer,
    /// A message of the inbox, under the name of the wait that received the message, or the outcome of a select.
    Message,
    /// A message of the inbox that no wait has received yet. Listed only on request.
    Unread,
    /// An open child that the job added before a continuation. Clients never see this type.
    EarlierChild,
}

impl PartType {
    /// The types that a list of all parts has, in its order.
    pub const ALL: [Self; 5] = [Self::Step, Self::Child, Self::Signal, Self::Timer, Self::Message];

    /// Returns whether a list of all parts has this type.
    pub const fn is_listed(self) -> bool {
        !matches!(self, Self::Unread | Self::EarlierChild)
    }

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Step => "step",
            Self::Child | Self::EarlierChild => "child",
            Self::Signal => "signal",
            Self::Timer => "timer",
            Self::Message => "message",
            Self::Unread => "unread",
        }
    }
}

/// The type and name that identify a part within its parent job.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartKey {
    /// The part's type.
    pub kind: PartType,
    /// The part's name.
    pub name: PartName,
}

/// A child's reference to the job that added it. The child keeps the reference even after the parent is forgotten.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    /// The parent's queue.
    pub queue: QueueName,
    /// The parent's job id.
    pub id: JobId,
    /// Number of ancestors of the child.
    pub depth: u8,
    /// The child's payload digest at the time when the parent added the child. The parent recognises the child by this
    /// digest even after the child is replayed with a corrected payload.
    pub child_digest: [u8; 8],
}

/// The counts of a job's workflow parts (steps, children, signals and timers).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartTotals {
    /// Number of children in each state, in the order of [`State`](crate::State). A lost child counts as discarded.
    pub children: [u32; 7],
    /// Number of steps, signals, timers and received messages.
    pub others: u32,
    /// Number of received signals, which are also included in `others`.
    pub signals: u32,
}

impl PartTotals {
    /// Returns the number of children.
    pub fn child_count(&self) -> u32 {
        self.children.iter().sum()
    }

    /// Returns the number of all parts.
    pub fn count(&self) -> u32 {
        self.child_count() + self.others
    }
}

/// The fields of a job that workflows use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workflow {
    /// The id that links this job, as a parent, to its workflow parts. Set when the job first adds a part or waits.
    pub(crate) family: Option<Family>,
    /// The parent's family id and this part's key, if this row is a workflow part (step, child, signal or timer).
    pub(crate) part: Option<(Family, PartKey)>,
    /// The job that added this job as a child.
    pub parent: Option<Parent>,
    /// The single wait on which the job is suspended.
    pub(crate) wait: Option<PendingWait>,
    /// Whether the job was cancelled or discarded, or has begun to clean up after a cancel, and its open children still
    /// have to be cancelled.
    pub(crate) is_cancelling: bool,
    /// Whether this workflow part is lost: its output is gone, or the child job itself is gone.
    pub(crate) is_lost: bool,
    /// The counts of the job's parts, set only in a response. The stored row omits the counts, so that the row is not
    /// rewritten for each part.
    pub totals: Option<PartTotals>,
    /// The state that persists between runs of the handler. Serde skips this field and the fields below, because
    /// `Extras` stores them under separate tags.
    #[serde(skip)]
    pub run: RunState,
    /// The record's position among the records of its parent. Set only for records stored at feature level 23 or later.
    #[serde(skip)]
    pub(crate) order: Option<Order>,
    /// The unfinished steps that have failed, have a checkpoint or are running.
    #[serde(skip)]
    pub(crate) steps: Vec<StepState>,
    /// State clock time before which the current attempt does not time out, because a step has a longer timeout.
    #[serde(skip)]
    pub(crate) step_deadline: Option<Timestamp>,
    /// The progress of the cleanup after a cancel, if the job's handler has declared one.
    #[serde(skip)]
    pub(crate) cleanup: Option<Cleanup>,
    /// The counters and message ids of the job's inbox.
    #[serde(skip)]
    pub(crate) inbox: Option<Box<Inbox>>,
    /// The path changes that workers have reported, oldest first.
    #[serde(skip)]
    pub(crate) path_changes: Vec<PathChange>,
    /// The groups of children that the job has cancelled, oldest first.
    #[serde(skip)]
    pub(crate) cancelled_groups: Vec<CancelledGroup>,
    /// The undos of the job's steps, once a step was marked. This field and the fields below require feature level 27.
    #[serde(skip)]
    pub(crate) undos: Option<Box<Undos>>,
    /// The signal's position among the messages of its job. Set only in the record of a signal.
    #[serde(skip)]
    pub(crate) arrival: Option<Arrival>,
    /// The source of the event that has ended a select, in the select's record. An unread message has its channel here.
    #[serde(skip)]
    pub selected: Option<EventSource>,
}

/// The state that a job keeps from one run of its handler to the next.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunState {
    /// The sequence number of the job's newest step, signal or timer.
    pub(crate) last_sequence: u32,
    /// The sequence number of the newest record (step, signal or timer) that the handler had seen when it last began a
    /// step, added children or waited.
    pub acted_on: u32,
    /// The job's set of pending waits.
    pub(crate) set: Option<WaitSet>,
    /// Whether the job is withheld from workers until a wait in `set` ends.
    pub(crate) is_suspended: bool,
    /// Name of the wait that ended the last suspension.
    pub woken_by: Option<PartName>,
    /// Whether the next run may depart from the recorded steps. Set by a replay that accepts a changed path, and
    /// cleared when the job records a part or waits.
    pub accepts_divergence: bool,
}

/// The position of a step, signal or timer in the order in which its job recorded such parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The sequence number, counted from 1.
    pub sequence: u32,
    /// Whether the record is the outcome of a gather (a wait for a group of children). Such a record does not count
    /// against the job's part limit.
    pub is_gather: bool,
}

impl Order {
    /// Creates the position of a record that is not the outcome of a gather.
    pub const fn new(sequence: u32) -> Self {
        Self {
            sequence,
            is_gather: false,
        }
    }
}

impl Workflow {
    /// Returns the key that identifies this part within its parent.
    pub fn key(&self) -> Option<&PartKey> {
        self.part.as_ref().map(|(_, key)| key)
    }

    /// Returns whether any field requires feature level 27.
    pub fn needs_safe_defaults(&self) -> bool {
        let mut waits = self.run.set.iter().flat_map(|set| &set.waits);
        self.undos.is_some()
            || self.arrival.is_some()
            || self.selected.is_some()
            || waits.any(|pending| pending.wait.needs_safe_defaults())
    }

    /// Returns whether any field requires feature level 26.
    pub(crate) fn needs_workflows_3(&self) -> bool {
        let set = self.run.set.iter().flat_map(|set| &set.waits);
        let mut waits = set.chain(&self.wait);
        let is_new_part = |key: &PartKey| key.kind >= PartType::Message || key.name.is_wide();

        !self.steps.is_empty()
            || self.step_deadline.is_some()
            || self.cleanup.is_some()
            || self.inbox.is_some()
            || !self.path_changes.is_empty()
            || !self.cancelled_groups.is_empty()
            || self.key().is_some_and(is_new_part)
            || self.run.woken_by.as_ref().is_some_and(PartName::is_wide)
            || waits.any(|pending| pending.wait.needs_workflows_3())
    }
}
