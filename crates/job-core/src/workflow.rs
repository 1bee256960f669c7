//! What a job has as the parent or as a part of a workflow, and its stored form. Variants come at the end.

use serde::{Deserialize, Serialize};
use types::{QueueName, WallTime};

use crate::name::{JobId, Name};

/// The feature level from which on a job can have parts, and wait for them.
pub const WORKFLOWS_LEVEL: u32 = 20;

/// The name of a step, a child, a signal or a wait.
pub type PartName = Name<128>;

/// Ties a job to its parts. A ledger gives each number once, whereas it reuses rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Family(pub(crate) u64);

/// The types of parts. Each has names of its own, so the sender of a signal cannot forge a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PartType {
    /// The recorded result of a piece of a handler.
    Step,
    /// A job.
    Child,
    /// A value from outside, or the time-out of the wait for it.
    Signal,
    /// The end of a sleep, or the time-out of a wait for children.
    Timer,
}

impl PartType {
    /// All types, in the order in which parts are listed.
    pub const ALL: [Self; 4] = [Self::Step, Self::Child, Self::Signal, Self::Timer];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Step => "step",
            Self::Child => "child",
            Self::Signal => "signal",
            Self::Timer => "timer",
        }
    }
}

/// Identifies a part within its job.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartKey {
    /// Its type.
    pub kind: PartType,
    /// Its name.
    pub name: PartName,
}

/// What a job can wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitFor {
    /// The end of the wait's time.
    Time,
    /// The signal with the wait's name.
    Signal,
    /// The children whose names begin with the wait's name and a dot; all children if there are none of those.
    Children,
}

impl WaitFor {
    /// All values.
    pub const ALL: [Self; 3] = [Self::Time, Self::Signal, Self::Children];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Time => "time",
            Self::Signal => "signal",
            Self::Children => "children",
        }
    }
}

/// A wait of a job, during which no worker has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// What ends it.
    pub target: WaitFor,
    /// Its name.
    pub name: PartName,
    /// After how long it times out.
    pub seconds: u32,
}

impl Wait {
    /// Returns the part that ends the wait for good. A signal and its time-out compete for the same one.
    pub fn key(&self) -> PartKey {
        let kind = match self.target {
            WaitFor::Signal => PartType::Signal,
            WaitFor::Time | WaitFor::Children => PartType::Timer,
        };
        let name = self.name.clone();
        PartKey { kind, name }
    }
}

/// The job that added a child. The child keeps it when that job is forgotten.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parent {
    /// Its queue.
    pub queue: QueueName,
    /// Its id.
    pub id: JobId,
    /// How many ancestors the child has.
    pub depth: u8,
    /// The digest that the child was added with. Its parent still knows it after a replay with a corrected payload.
    pub child_digest: [u8; 8],
}

/// The parts of a job in numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartTotals {
    /// Children in each state, in the order of [`State`](crate::State). A lost one counts as discarded.
    pub children: [u32; 7],
    /// Steps, signals and timers.
    pub others: u32,
    /// The signals among those that were received.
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
    /// The family of its own parts, from its first part or wait on.
    pub(crate) family: Option<Family>,
    /// The family that it is a part of, and which part.
    pub(crate) part: Option<(Family, PartKey)>,
    /// The job that added it.
    pub parent: Option<Parent>,
    /// What it waits for, and since when.
    pub wait: Option<(Wait, WallTime)>,
    /// Whether it was cancelled or discarded, and its open children are still to be cancelled.
    pub(crate) is_cancelling: bool,
    /// Whether it is a part whose output or whose job is gone.
    pub(crate) is_lost: bool,
    /// Only in an answer: its parts in numbers. The row has none, so it is not rewritten for each of them.
    pub totals: Option<PartTotals>,
}

impl Workflow {
    /// Returns which part of its parent it is.
    pub fn key(&self) -> Option<&PartKey> {
        self.part.as_ref().map(|(_, key)| key)
    }
}
