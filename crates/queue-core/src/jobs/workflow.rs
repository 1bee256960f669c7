//! What can be asked about the parts of one job, and what the answer says. Answers are sent between nodes: variants come at the end.

use std::fmt;
use std::sync::Arc;

use job_core::{Failure, JobId, PartKey, PartName, PartState, PartType, State, Wait};
use serde::{Deserialize, Serialize};
use types::{QueueName, Slot, WallTime};

use crate::{FollowUp, FollowUpError, Handle};

/// A call about the parts of one job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkflowCall {
    /// The job.
    pub id: JobId,
    /// What is to happen.
    pub step: WorkflowStep,
}

/// What is to happen to the parts of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkflowStep {
    /// The worker that has it adds steps and children, all or none. A name that is known adds nothing.
    Add(Handle, Vec<NewPart>),
    /// The worker that has it leaves it until a wait is over.
    Wait(Handle, Wait),
    /// Somebody sends it a signal.
    Signal {
        /// The name of the signal.
        name: PartName,
        /// Its value.
        value: PartValue,
        /// What tells a repeated signal from another one.
        digest: [u8; 8],
    },
}

/// A step or a child as a worker adds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NewPart {
    /// The result of a step.
    Step {
        /// The name of the step.
        name: PartName,
        /// Its result.
        value: PartValue,
        /// How long its code ran.
        millis: u32,
    },
    /// A job.
    Child(PartName, FollowUp),
}

/// The stored form of a step's result or a signal's value. The state machine does not look inside, and `Debug` never shows it.
#[derive(Clone, PartialEq, Eq)]
pub struct PartValue(pub Arc<[u8]>);

impl fmt::Debug for PartValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PartValue({} bytes)", self.0.len())
    }
}

impl NewPart {
    /// Returns what identifies it within its job.
    pub fn key(&self) -> PartKey {
        let (kind, name) = match self {
            Self::Step { name, .. } => (PartType::Step, name.clone()),
            Self::Child(name, _) => (PartType::Child, name.clone()),
        };
        PartKey { kind, name }
    }

    pub(crate) const fn content_mut(&mut self) -> &mut Arc<[u8]> {
        match self {
            Self::Step { value, .. } => &mut value.0,
            Self::Child(_, child) => &mut child.entry.content,
        }
    }
}

impl WorkflowCall {
    /// Returns the steps and children that it brings.
    pub fn new_parts(&self) -> &[NewPart] {
        match &self.step {
            WorkflowStep::Add(_, parts) => parts,
            WorkflowStep::Wait(..) | WorkflowStep::Signal { .. } => &[],
        }
    }

    /// Returns the contents that it brings, in the order of their ordinals.
    pub fn contents(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        let signal = match &self.step {
            WorkflowStep::Signal { value, .. } => Some(&value.0),
            WorkflowStep::Add(..) | WorkflowStep::Wait(..) => None,
        };
        let parts = self.new_parts().iter().map(|part| match part {
            NewPart::Step { value, .. } => &value.0,
            NewPart::Child(_, child) => &child.entry.content,
        });
        parts.chain(signal)
    }

    /// Does the same, to encrypt them.
    pub(crate) fn contents_mut(&mut self) -> Vec<&mut Arc<[u8]>> {
        match &mut self.step {
            WorkflowStep::Add(_, parts) => parts.iter_mut().map(NewPart::content_mut).collect(),
            WorkflowStep::Wait(..) => Vec::new(),
            WorkflowStep::Signal { value, .. } => vec![&mut value.0],
        }
    }
}

/// What a call about parts came to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkflowAnswer {
    /// Where the job stands. A worker whose wait has begun is told `Waiting`, also if it has ended since.
    pub state: State,
    /// The parts that the call named, as far as they exist; or why it changed nothing.
    pub parts: Result<Vec<Part>, WorkflowError>,
}

/// A part of a job as it stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Its type and name.
    pub key: PartKey,
    /// Where it stands.
    pub state: PartState,
    /// When a step's code or a wait began, a child was added, or a signal arrived.
    pub started: WallTime,
    /// None for an open child.
    pub ended: Option<WallTime>,
    /// Where its output is, and the length of the JSON text.
    pub output: Option<(Slot, u32)>,
    /// The queue and id of a child that is not lost.
    pub child: Option<(QueueName, JobId)>,
    /// The last error of such a child.
    pub error: Option<Failure>,
    /// Whether the call that is answered has added it.
    pub is_new: bool,
}

/// Why a call about parts changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkflowError {
    /// Another worker has the job, or had it since.
    LeaseLost,
    /// The lease is that of a message that is no job.
    NotAJob,
    /// A job that waits in a FIFO queue would block its message group.
    FifoParent,
    /// The job has ended, so it takes no signal.
    Ended,
    /// The wait for this signal has timed out.
    TooLate,
    /// This signal was sent before, with another value.
    OtherValue,
    /// The job would have more than [`CHILDREN_MAX`](job_core::limits::CHILDREN_MAX) children.
    TooManyChildren,
    /// It would have more than [`OTHER_PARTS_MAX`](job_core::limits::OTHER_PARTS_MAX) other parts.
    TooManyParts,
    /// It would have more than [`SIGNALS_MAX`](job_core::limits::SIGNALS_MAX) signals.
    TooManySignals,
    /// A child would have more than [`DEPTH_MAX`](job_core::limits::DEPTH_MAX) ancestors.
    TooDeep,
    /// The name at this position is that of a child with another kind, version or payload.
    OtherChild(u32),
    /// The part at this position cannot be added. `Conflict` means that its id is taken.
    Part(u32, FollowUpError),
}
