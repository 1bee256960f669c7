//! The state of one workflow call (a step, a wait, or a `gather` of child jobs), from its first poll until the call
//! returns or is dropped.

use std::sync::Arc;
use std::task::Waker;

use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::client::part::{ABANDONED, Part, PartType, Wait, WaitKind};
use crate::replay::child::CheckedGather;
use crate::replay::handler_task::Poller;
use crate::replay::history::{History, Order};
use crate::replay::path::lost_race;
use crate::replay::step_state::StepState;
use crate::replay::thresholds::CATCH_UP_TIMEOUT;
use crate::values::error::JobError;

/// Maximum length of a call name to which `.abandoned` can be appended within the limit on names. Longer names are
/// hashed first.
const MARKED_NAME_BYTES_MAX: usize = 118;

/// The result of a call: the recorded step, the received signal or message, or the child jobs of a `gather`. The list is
/// empty if a sleep ended, or a `signal_of`, `receive` or `select` timed out.
pub(crate) type Outcome = Result<Vec<Part>, JobError>;

pub(crate) enum Request {
    Step(StepState),
    Wait(Wait),
    Gather(Arc<CheckedGather>),
    /// The outcome of a step with an undo, whose code runs in a call with the role [`Role::MarkedStep`].
    Marked,
    /// The end of a rollback.
    RolledBack,
    /// Nothing, because the call has stopped the run.
    Rejected,
}

/// The purpose of a call. All but the handler's calls are made in the background, so that no handler can drop them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Handler,
    /// The step that records a rollback.
    Rollback,
    MarkedStep,
    /// An undo, or the wait before or a record around the undos.
    Undo,
}

pub(crate) enum Stage {
    /// The call has not started: a step's code has not begun, or a `gather` has not added its child jobs.
    New,
    /// The step's code may begin at the next poll.
    Admitted,
    Running,
    /// The call waits for the engine or for a background call, or will never get an outcome.
    Deferred,
    /// The call's wait is pending. For a step, that is the backoff before its next attempt.
    Waiting,
    /// The server has reported that the step's backoff is over, or that all child jobs of a `gather` have ended.
    Due,
    /// The outcome is known, and is handed over when the call is next in order.
    Known(Order, KnownPart),
}

pub(crate) enum KnownPart {
    Ready(Outcome),
    /// A finished `gather` whose child jobs must still be read to build the result. Holds the step that recorded how
    /// the children ended, or `None` if there are no children.
    Gathered(Option<Box<Part>>),
    /// An earlier run dropped this call. The handler must drop the call again before this deadline.
    Abandoned(Instant),
}

/// The polling state of a call. A handler can stop polling a call without dropping it, as with `select!` on `&mut call`
/// or a buffered stream whose consumer is busy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attention {
    Polled,
    /// The call was woken to test whether the handler still polls it.
    Probed,
    Ignored,
}

pub(crate) struct Slot {
    pub(crate) name: String,
    pub(crate) request: Request,
    pub(crate) role: Role,
    pub(crate) stage: Stage,
    /// Sequence number of the latest part (step, signal or timer) that the handler had received when it made this call.
    pub(crate) seen: u32,
    pub(crate) since: Instant,
    /// Whether the outcome was already in the history when the call was made.
    pub(crate) is_replayed: bool,
    /// Whether the call is new, and the engine has yet to compare it with the recorded path.
    pub(crate) needs_path_check: bool,
    /// Whether a rollback has replaced the call's outcome with the error `rolled_back`.
    pub(crate) is_overtaken: bool,
    pub(crate) waker: Waker,
    pub(crate) poller: Poller,
    pub(crate) attention: Attention,
    /// The child jobs of a `gather`, cached when the engine records how they ended, and reused to build the call's
    /// result.
    pub(crate) children: Option<Vec<Part>>,
}

impl Slot {
    /// Creates the slot of a new call, and looks up whether earlier runs completed or dropped the call.
    pub(crate) fn new(name: &str, request: Request, role: Role, seen: u32, history: &History) -> Self {
        let mut slot = Self {
            name: name.to_owned(),
            stage: match &request {
                Request::Step(step) if step.earlier.attempts == 0 || step.earlier.interrupted => Stage::New,
                Request::Step(step) if step.earlier.due => Stage::Due,
                Request::Wait(_) if role == Role::Undo => Stage::New,
                Request::Step(_) | Request::Wait(_) => Stage::Waiting,
                Request::Gather(_) | Request::Marked => Stage::New,
                Request::RolledBack | Request::Rejected => Stage::Deferred,
            },
            request,
            role,
            seen,
            since: Instant::now(),
            is_replayed: false,
            needs_path_check: false,
            is_overtaken: false,
            waker: Waker::noop().clone(),
            poller: Poller::Handler,
            attention: Attention::Polled,
            children: None,
        };

        slot.resolve(history);
        if let Some((order, marker)) = history.step(&marker_name(name))
            && marker.is_abandoned()
            && lost_race(marker).is_none()
            && role == Role::Handler
        {
            slot.stage = Stage::Known(*order, step_outcome(marker));
        }
        slot.is_replayed = matches!(slot.stage, Stage::Known(..));
        slot
    }

    pub(crate) fn wake(&self) {
        self.waker.wake_by_ref();
    }

    /// Returns whether the call is a running step that can still finish.
    pub(crate) fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Admitted | Stage::Running) && self.is_polled()
    }

    pub(crate) fn is_polled(&self) -> bool {
        self.attention != Attention::Ignored
    }

    /// Returns whether the call has no outcome, and is neither running nor being recorded.
    pub(crate) const fn is_pending(&self) -> bool {
        matches!(self.stage, Stage::New | Stage::Waiting | Stage::Due)
    }

    /// Returns whether the call takes its outcome in the recorded order, instead of at once.
    pub(crate) const fn is_ordered(&self) -> bool {
        matches!(self.role, Role::Handler | Role::Rollback)
    }

    pub(crate) const fn is_gather(&self) -> bool {
        matches!(self.request, Request::Gather(_))
    }

    /// Returns whether the call is one of the handler's sleeps, signals, gathers, receives or selects.
    pub(crate) fn is_handlers_wait(&self) -> bool {
        self.role == Role::Handler && matches!(self.request, Request::Wait(_) | Request::Gather(_))
    }

    /// Returns whether the call is a `receive` or a `select`.
    pub(crate) const fn takes_message(&self) -> bool {
        matches!(&self.request, Request::Wait(wait) if wait.takes_message())
    }

    pub(crate) const fn step(&self) -> Option<&StepState> {
        if let Request::Step(step) = &self.request {
            Some(step)
        } else {
            None
        }
    }

    pub(crate) const fn step_mut(&mut self) -> Option<&mut StepState> {
        if let Request::Step(step) = &mut self.request {
            Some(step)
        } else {
            None
        }
    }

    /// Returns the call's wait, if the wait is still pending.
    pub(crate) fn wait(&self) -> Option<Wait> {
        match (&self.stage, &self.request) {
            (Stage::Waiting, Request::Step(_)) => Some(Wait::untimed(&self.name, WaitKind::Retry)),
            (Stage::Waiting, Request::Wait(wait)) => Some(wait.clone()),
            (Stage::Waiting, Request::Gather(gather)) => Some(gather.wait.clone()),
            _ => None,
        }
    }

    /// Takes the call's outcome from the history, if the history has one.
    pub(crate) fn resolve(&mut self, history: &History) {
        if !self.is_pending() && !matches!(self.stage, Stage::Deferred) {
            return;
        }

        let known = match (&self.request, history.step(&self.name)) {
            (Request::RolledBack | Request::Rejected, _) => None,
            (Request::Wait(_), _) if self.role == Role::Undo => None,
            // The record of a drop wins over a timer, signal or message that has arrived meanwhile.
            (_, Some((order, step))) if step.is_abandoned() => Some((*order, step_outcome(step))),
            (Request::Step(_) | Request::Marked, step) => {
                step.map(|(order, step)| (*order, step_outcome(step)))
            }
            (Request::Wait(wait), _) => wait_outcome(wait, history),
            (Request::Gather(gather), _) => gather_outcome(gather, history),
        };
        if let Some((order, known)) = known {
            self.stage = Stage::Known(order, known);
        }
    }
}

/// Returns the name of the extra step (`<name>.abandoned`) that records that the handler dropped a call. The call's own
/// name cannot be used, because the call may also have a recorded outcome.
pub(crate) fn marker_name(name: &str) -> String {
    if name.len() <= MARKED_NAME_BYTES_MAX {
        return format!("{name}.{ABANDONED}");
    }
    let hash = hex::encode(Sha256::digest(name));
    format!("{hash}.{ABANDONED}")
}

pub(crate) fn timed_out(message: &str) -> JobError {
    JobError::permanent("wait_timed_out", message)
}

fn step_outcome(step: &Part) -> KnownPart {
    if step.is_abandoned() {
        return KnownPart::Abandoned(Instant::now() + step.duration() + CATCH_UP_TIMEOUT);
    }
    KnownPart::Ready(Ok(vec![step.clone()]))
}

fn wait_outcome(wait: &Wait, history: &History) -> Option<(Order, KnownPart)> {
    let has_timer = wait.awaited != WaitKind::Signal || wait.of.is_some();
    if has_timer && let Some((order, _)) = history.get(PartType::Timer, &wait.name) {
        return Some((*order, KnownPart::Ready(Ok(Vec::new()))));
    }

    let (order, part) = if wait.awaited == WaitKind::Signal {
        history.get(PartType::Signal, wait.of.as_ref().unwrap_or(&wait.name))?
    } else {
        history
            .get(PartType::Message, &wait.name)
            .filter(|_| wait.takes_message())?
    };
    Some((*order, KnownPart::Ready(Ok(vec![part.clone()]))))
}

fn gather_outcome(gather: &CheckedGather, history: &History) -> Option<(Order, KnownPart)> {
    let name = &gather.wait.name;
    if let Some((order, _)) = history.get(PartType::Timer, name) {
        let fate = if gather.cancels_children {
            "are cancelled"
        } else {
            "go on"
        };
        let error = timed_out(&format!(
            "the children of {name} did not end in time; they {fate}"
        ));
        return Some((*order, KnownPart::Ready(Err(error))));
    }
    match history.step(name) {
        Some((order, record)) => Some((*order, KnownPart::Gathered(Some(record.clone().into())))),
        None => gather
            .children
            .is_empty()
            .then_some(((0, 0), KnownPart::Gathered(None))),
    }
}
