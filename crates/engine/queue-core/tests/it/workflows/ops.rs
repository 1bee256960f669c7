//! The operations and observations of workflow tests, in types that the model and the partition share.

use job_core::{PartState, PartTotals, PartType, State, WaitFor};
use queue_core::{QueueError, WorkflowError};

/// The queues. `MAIN` alone has a dead-letter queue, `DEAD`; the others keep their quarantined jobs.
pub(super) const QUEUES: [&str; 5] = ["main", "other", "third", "dead", "line.fifo"];
pub(super) const MAIN: usize = 0;
pub(super) const OTHER: usize = 1;
pub(super) const THIRD: usize = 2;
pub(super) const DEAD: usize = 3;
pub(super) const FIFO: usize = 4;

/// The visibility timeout of every queue.
pub(super) const LEASE_SECONDS: u32 = 30;
pub(super) const MAX_ATTEMPTS: u16 = 2;

/// A job's queue index and id.
pub(super) type Name = (usize, u32);
/// Placeholder for a payload, an output or the value of a signal.
pub(super) type Value = u8;
/// A wait's target, name and duration in seconds.
pub(super) type NewWait = (WaitFor, String, u32);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Op {
    Submit(Name, Value),
    /// Claims one job of a queue.
    Claim(usize),
    /// A worker's call with one of a job's leases: 0 is the latest lease, and 1 the previous lease.
    Work(Name, usize, Work),
    Signal(Name, String, Value),
    Decide(Name, Decision),
    Purge(usize),
    Delete(usize),
    Create(usize),
    /// A repair drops the output of a job or of one of the job's parts.
    Lose(Name, Option<(PartType, String)>),
    /// Background work finishes, this many seconds pass, and background work finishes again.
    Pass(u32),
    /// Forgets the jobs that ended at least this many seconds ago.
    Forget(u32),
    /// The state is written to a snapshot, and read back.
    Restart,
    /// The account moves to the other partition, with any unfinished background work.
    Move,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Work {
    Add(Vec<NewPartKind>),
    /// Adds parts that the handler began after seeing this sequence number.
    AddAfter(u32, Vec<NewPartKind>),
    Wait(WaitFor, String, u32),
    WaitAny {
        waits: Vec<NewWait>,
        stays: bool,
        seen: u32,
    },
    Heartbeat,
    Succeed(Option<Value>),
    /// Fails, with a retry after this many seconds.
    Retry(u32),
    FailForGood,
    /// The claim did not reach its worker.
    GiveBack,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NewPartKind {
    Step(String, Value),
    Failed(String, Value),
    /// The outcome of a gather.
    Outcome(String, Value),
    Child(String, Name, Value),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Cancel { is_forced: bool },
    Discard,
    Run,
    Replay { payload: Option<Value>, is_fresh: bool },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Answer {
    Done,
    /// No command was applied: the queue or the lease does not exist.
    Skipped,
    /// The job's state or lease does not allow the operation.
    Refused,
    State(State),
    Claimed(Option<(Name, SeenClaim)>),
    /// The state of the job, and the parts that the call named, each with a flag for a new part.
    Parts(State, Vec<(SeenPart, bool)>),
    /// The state of the job, and the positions of the waits of a set that are over.
    Over(State, Vec<u32>),
    Workflow(WorkflowError),
    Error(QueueError),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SeenClaim {
    pub(super) payload: Value,
    pub(super) attempt: u32,
    pub(super) totals: PartTotals,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SeenJob {
    pub(super) state: State,
    /// The attempt number, or 0 once the job has ended.
    pub(super) attempt: u32,
    /// Always false once the job has ended.
    pub(super) is_cancel_requested: bool,
    pub(super) payload: Value,
    pub(super) output: Option<Value>,
    /// The earliest due wait, if the job is suspended.
    pub(super) wait: Option<(WaitFor, String)>,
    pub(super) waits: Vec<(WaitFor, String)>,
    pub(super) woken_by: Option<String>,
    pub(super) acted_on: u32,
    /// The parent job, and this job's number of ancestors.
    pub(super) parent: Option<(Name, u8)>,
    pub(super) parts: Vec<SeenPart>,
    pub(super) totals: PartTotals,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SeenPart {
    pub(super) kind: PartType,
    pub(super) name: String,
    pub(super) sequence: Option<u32>,
    pub(super) state: PartState,
    pub(super) output: Option<Value>,
    pub(super) child: Option<Name>,
}

impl NewPartKind {
    pub(super) fn key(&self) -> (PartType, String) {
        match self {
            Self::Step(name, _) | Self::Failed(name, _) | Self::Outcome(name, _) => {
                (PartType::Step, name.clone())
            }
            Self::Child(name, ..) => (PartType::Child, name.clone()),
        }
    }
}
