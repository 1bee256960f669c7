//! Calls on the parts of a workflow job (steps, children, waits and signals), and their responses. Responses are sent
//! between nodes, so new variants must be added at the end.

use std::fmt;
use std::sync::Arc;

use job_core::{
    EventSource, Failure, JobId, PartKey, PartName, PartState, PartType, PathChange, SendId, State,
    StepRetry, UndoReport, Wait, Word,
};
use serde::{Deserialize, Serialize};
use types::{QueueName, Slot, WallTime};

use crate::{FollowUp, FollowUpError, Handle, JobPosition};

/// Largest `WaitAny` call, in waits, that is still accepted when memory or disk is short. Small calls are exempt
/// because a job that cannot wait would keep occupying its worker.
pub(crate) const SMALL_SET_WAITS: usize = 16;

/// A call that reads or changes the workflow parts (steps, children, waits and signals) of one job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkflowCall {
    /// The job.
    pub id: JobId,
    /// The operation to perform.
    pub step: WorkflowStep,
    /// Sequence number of the newest workflow part (step, signal or timer) known to the handler when it began the work
    /// that this call reports.
    pub seen: u32,
    /// Whether adding the call's steps or children restarts the timeout of the job's current attempt.
    pub restarts_timeout: bool,
    /// The worker's report about its run.
    pub report: RunReport,
    /// The position at which an operator saw the job. The call fails with `JobConflict` if the job has moved on since.
    /// Only for a signal or a message, and from feature level 27 on.
    pub position: Option<Box<JobPosition>>,
}

/// A worker's report about its run, beside the parts or waits of a [`WorkflowCall`]. All fields but `has_seen_cancel` apply
/// only to [`WorkflowStep::Add`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunReport {
    /// The failed attempts of steps that will be retried.
    pub retries: Vec<StepRetry>,
    /// The gathers whose open children are to be cancelled.
    pub cancel_children: Vec<PartName>,
    /// The point at which the run has left the recorded path.
    pub path_changed: Option<PathChange>,
    /// Whether the worker knows that the job is cancelling, and has no call to interrupt. A wait then suspends the job
    /// as usual.
    pub has_seen_cancel: bool,
    /// The changes to the marks of steps. Stored beside the other fields, from feature level 27 on.
    #[serde(skip)]
    pub undos: UndoReport,
}

/// An operation on a job's workflow parts (steps, children, waits and signals).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkflowStep {
    /// Atomically adds steps and children, for the worker that holds the lease. A part whose name already exists is not
    /// added again.
    Add(Handle, Vec<NewPart>),
    /// Suspends the job until a wait ends, for the worker that holds the lease.
    Wait(Handle, Wait),
    /// Sends a signal to the job.
    Signal {
        /// The name of the signal.
        name: PartName,
        /// The value of the signal.
        value: PartValue,
        /// A digest that distinguishes a repeated signal from one with a different value.
        digest: [u8; 8],
    },
    /// Sets all of the job's waits and suspends the job until any wait ends, for the worker that holds the lease.
    WaitAny {
        /// The lease.
        handle: Handle,
        /// The waits. A wait that is already pending keeps its deadline. Pending waits that are not listed are dropped.
        waits: Vec<Wait>,
        /// Whether the worker keeps the lease even if no wait has ended.
        stays: bool,
    },
    /// Sends a message to the job's inbox.
    Send {
        /// The channel.
        channel: PartName,
        /// The value of the message.
        value: PartValue,
        /// A digest that distinguishes a repeated message from one with a different value.
        digest: [u8; 8],
        /// The id by which a repeated message is recognised.
        id: Option<SendId>,
    },
}

/// A workflow part that a worker adds to its job: a step result or a child job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NewPart {
    /// The result of a step.
    Step {
        /// The name of the step.
        name: PartName,
        /// The result of the step.
        value: PartValue,
        /// The running time of the step, in milliseconds.
        millis: u32,
        /// The error code, if the step failed. `value` then describes the error.
        failed: Option<Word>,
        /// Whether the step stores the outcome of the gather (batch of child jobs) with the same name.
        is_gather: bool,
    },
    /// A child job.
    Child(PartName, FollowUp),
}

/// The stored form of a step's result or a signal's value. The bytes are opaque to the state machine, and `Debug` never
/// shows them.
#[derive(Clone, PartialEq, Eq)]
pub struct PartValue(pub Arc<[u8]>);

impl fmt::Debug for PartValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PartValue({} bytes)", self.0.len())
    }
}

impl NewPart {
    /// Returns the key that identifies the part within its job.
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
    /// Creates a call with `seen` set to 0 that does not restart the timeout.
    pub fn new(id: JobId, step: WorkflowStep) -> Self {
        Self {
            id,
            step,
            seen: 0,
            restarts_timeout: false,
            report: RunReport::default(),
            position: None,
        }
    }

    /// Returns the size of the call's client-supplied data in bytes. For a `WaitAny` with more than [`SMALL_SET_WAITS`]
    /// waits, this is the total length of the wait and signal names. Otherwise it is the total length of the contents.
    pub(crate) fn free_bytes(&self) -> usize {
        if let WorkflowStep::WaitAny { waits, .. } = &self.step
            && waits.len() > SMALL_SET_WAITS
        {
            let length = |wait: &Wait| {
                let signal = wait.signal_key().map_or(0, |key| key.name.len());
                let sources = wait.channels().chain(wait.selected_signals());
                wait.name.len() + signal + sources.map(|name| name.len()).sum::<usize>()
            };
            return waits.iter().map(length).sum();
        }
        self.contents().map(|content| content.len()).sum()
    }

    /// Returns whether the call requires feature level 27.
    pub fn needs_safe_defaults(&self) -> bool {
        let waits = match &self.step {
            WorkflowStep::Wait(_, wait) => std::slice::from_ref(wait),
            WorkflowStep::WaitAny { waits, .. } => waits,
            WorkflowStep::Add(..) | WorkflowStep::Signal { .. } | WorkflowStep::Send { .. } => &[],
        };
        self.report.undos != UndoReport::default() || waits.iter().any(Wait::needs_safe_defaults)
    }

    /// Returns the steps and children that the call adds.
    pub fn new_parts(&self) -> &[NewPart] {
        match &self.step {
            WorkflowStep::Add(_, parts) => parts,
            WorkflowStep::Wait(..)
            | WorkflowStep::WaitAny { .. }
            | WorkflowStep::Signal { .. }
            | WorkflowStep::Send { .. } => &[],
        }
    }

    /// Returns the contents to store (step results, child messages, or the value of a signal or message), in their
    /// order in the log entry.
    pub fn contents(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        let signal = match &self.step {
            WorkflowStep::Signal { value, .. } | WorkflowStep::Send { value, .. } => Some(&value.0),
            WorkflowStep::Add(..) | WorkflowStep::Wait(..) | WorkflowStep::WaitAny { .. } => None,
        };
        let parts = self.new_parts().iter().map(|part| match part {
            NewPart::Step { value, .. } => &value.0,
            NewPart::Child(_, child) => &child.entry.content,
        });
        parts.chain(signal)
    }

    /// Returns the same contents as [`Self::contents`], mutably, for encryption.
    pub(crate) fn contents_mut(&mut self) -> Vec<&mut Arc<[u8]>> {
        match &mut self.step {
            WorkflowStep::Add(_, parts) => parts.iter_mut().map(NewPart::content_mut).collect(),
            WorkflowStep::Wait(..) | WorkflowStep::WaitAny { .. } => Vec::new(),
            WorkflowStep::Signal { value, .. } | WorkflowStep::Send { value, .. } => vec![&mut value.0],
        }
    }
}

/// The result of a [`WorkflowCall`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SentAnswer", into = "SentAnswer")]
pub struct WorkflowAnswer {
    /// The state of the job. A worker whose wait has begun gets `Waiting`, even if the wait has since ended.
    pub state: State,
    /// The requested workflow parts that exist, or the error if the call was rejected.
    pub parts: Result<Vec<Part>, WorkflowError>,
    /// Indexes of the waits that have ended, into the `waits` list of a `WaitAny` call. For an `Add`, indexes of the
    /// reported marks that the job now has.
    pub over: Vec<u32>,
    /// Whether the job's cancellation was requested, so that the worker must stop. Never set below feature level 23.
    pub is_cancel_requested: bool,
    /// Whether the job was cancelled, and its handler has to compensate. Never set below feature level 26.
    pub is_cancelling: bool,
}

impl WorkflowAnswer {
    /// Creates a response with no ended waits and no cancellation request.
    pub const fn new(state: State, parts: Result<Vec<Part>, WorkflowError>) -> Self {
        Self {
            state,
            parts,
            over: Vec::new(),
            is_cancel_requested: false,
            is_cancelling: false,
        }
    }
}

/// The form in which a [`WorkflowAnswer`] is sent between nodes.
#[derive(Serialize, Deserialize)]
struct SentAnswer(State, SentParts);

/// The wire form of a [`SentAnswer`]'s workflow parts or error. The first two variants are encoded like a `Result`,
/// which is the format below feature level 23.
#[derive(Serialize, Deserialize)]
enum SentParts {
    Plain(Vec<Part>),
    Refused(WorkflowError),
    Ordered(Vec<(Part, Option<u32>)>, Vec<u32>, bool),
    Cancelling(Vec<(Part, Option<u32>)>, Vec<u32>),
}

impl From<WorkflowAnswer> for SentAnswer {
    fn from(answer: WorkflowAnswer) -> Self {
        let is_plain = answer.over.is_empty() && !answer.is_cancel_requested && !answer.is_cancelling;
        let parts = match answer.parts {
            Err(error) => SentParts::Refused(error),
            Ok(parts) if is_plain && parts.iter().all(|part| part.sequence.is_none()) => {
                SentParts::Plain(parts)
            }
            Ok(parts) => {
                let sequences: Vec<_> = parts.iter().map(|part| part.sequence).collect();
                let parts = parts.into_iter().zip(sequences).collect();
                if answer.is_cancelling {
                    SentParts::Cancelling(parts, answer.over)
                } else {
                    SentParts::Ordered(parts, answer.over, answer.is_cancel_requested)
                }
            }
        };
        Self(answer.state, parts)
    }
}

impl From<SentAnswer> for WorkflowAnswer {
    fn from(SentAnswer(state, parts): SentAnswer) -> Self {
        let ordered = |parts: Vec<(Part, Option<u32>)>| {
            let parts = parts
                .into_iter()
                .map(|(part, sequence)| Part { sequence, ..part });
            Self::new(state, Ok(parts.collect()))
        };

        match parts {
            SentParts::Plain(parts) => Self::new(state, Ok(parts)),
            SentParts::Refused(error) => Self::new(state, Err(error)),
            SentParts::Ordered(parts, over, is_cancel_requested) => Self {
                over,
                is_cancel_requested,
                ..ordered(parts)
            },
            SentParts::Cancelling(parts, over) => Self {
                over,
                is_cancelling: true,
                ..ordered(parts)
            },
        }
    }
}

/// The current view of one workflow part (step, child, signal or timer) of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The type and name of the part.
    pub key: PartKey,
    /// The state of the part.
    pub state: PartState,
    /// Time at which the step or wait began, the child was added, or the signal arrived.
    pub started: WallTime,
    /// Time at which the part ended; `None` for an open child.
    pub ended: Option<WallTime>,
    /// The slot that holds the part's output, and the length of the JSON text.
    pub output: Option<(Slot, u32)>,
    /// The queue and id of the child job; `None` if the part is not a child, or the child was lost.
    pub child: Option<(QueueName, JobId)>,
    /// The last error of the child, or the error of a failed step.
    pub error: Option<Failure>,
    /// Whether the current call added the part.
    pub is_new: bool,
    /// The part's sequence number among the job's steps, signals and timers, if the part was stored at feature level 23
    /// or later.
    #[serde(skip)]
    pub sequence: Option<u32>,
    /// The original code of a child's last error, even if the code `max_attempts` has since replaced it. Not sent
    /// between nodes, because only listings show this code, and each node serves listings from its own state.
    #[serde(skip)]
    pub error_code: Option<Box<str>>,
    /// The step that caused the child's last error. Like `error_code`, not sent between nodes.
    #[serde(skip)]
    pub failed_step: Option<PartName>,
    /// The source of the event, if the part is the outcome of a select. Like `error_code`, not sent between nodes.
    #[serde(skip)]
    pub selected: Option<EventSource>,
}

/// The reason that a [`WorkflowCall`] changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkflowError {
    /// The caller's lease is no longer valid: another worker has claimed the job since.
    LeaseLost,
    /// The lease belongs to a plain message, not a job.
    NotAJob,
    /// The job is in a FIFO queue, where waiting would block its message group.
    FifoParent,
    /// The job has ended or is undoing its steps after a cancel, so signals and messages are no longer accepted.
    Ended,
    /// The wait for this signal has timed out.
    TooLate,
    /// This signal was sent before, with another value.
    OtherValue,
    /// The job would have more than [`CHILDREN_MAX`](job_core::limits::CHILDREN_MAX) children.
    TooManyChildren,
    /// The job would have more than [`OTHER_PARTS_MAX`](job_core::limits::OTHER_PARTS_MAX) parts other than children.
    TooManyParts,
    /// The job would have more than [`SIGNALS_MAX`](job_core::limits::SIGNALS_MAX) signals.
    TooManySignals,
    /// A child would have more than [`DEPTH_MAX`](job_core::limits::DEPTH_MAX) ancestors.
    TooDeep,
    /// The child at this index of the call reuses the name of an existing child with a different kind, version or
    /// payload.
    OtherChild(u32),
    /// The step or child at this index of the call cannot be added. `Conflict` means that the job id is already in use.
    Part(u32, FollowUpError),
    /// The step at this index of the call stores the outcome of a gather (batch of child jobs), but the gather's first
    /// child does not exist. Returned since feature level 23.
    NoGather(u32),
    /// The job's steps and signals would exceed [`VALUE_BYTES_MAX`](job_core::limits::VALUE_BYTES_MAX). Returned since
    /// feature level 23.
    TooManyBytes,
    /// A message with this id was sent before, with another value or to another channel. This variant and the next are
    /// returned since feature level 26.
    OtherMessage,
    /// The inbox has [`UNREAD_MESSAGES_MAX`](job_core::limits::UNREAD_MESSAGES_MAX) unread messages, or the job's values
    /// would exceed [`VALUE_BYTES_MAX`](job_core::limits::VALUE_BYTES_MAX).
    InboxFull,
}
