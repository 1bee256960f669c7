//! The state of one workflow call (a step, a wait, or a `gather` of child jobs), from its first poll until the call
//! returns or is dropped.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::client::part::{ABANDONED, Part, PartType, Wait, WaitKind};
use crate::replay::child::CheckedGather;
use crate::replay::history::{History, Order};
use crate::replay::step_state::StepState;
use crate::values::error::JobError;

/// Number of unanswered pings (wake-ups that no poll follows) after which a step no longer counts as running. One
/// missed ping proves nothing, because another branch of the same `join!` may have blocked the thread.
pub(crate) const PINGS_MAX: u8 = 3;
/// Extra time that a rerun handler gets to drop a call that an earlier run dropped, beyond the time that the earlier
/// run took to drop the call.
const ABANDON_MARGIN: Duration = Duration::from_secs(30);

/// Maximum length of a call name to which `.abandoned` can be appended within the limit on names. Longer names are
/// hashed first.
const MARKED_NAME_BYTES_MAX: usize = 118;

/// The result of a call: the recorded step, the received signal or message, or the child jobs of a `gather`. The list is
/// empty if a sleep ended, or a `signal_of` or `receive` timed out.
pub(crate) type Outcome = Result<Vec<Part>, JobError>;

pub(crate) enum Request {
    Step(StepState),
    Wait(Wait),
    Gather(Arc<CheckedGather>),
}

pub(crate) enum Stage {
    /// The call has not started: a step's code has not begun, or a `gather` has not added its child jobs.
    New,
    /// The step's code may begin at the next poll.
    Admitted,
    Running,
    /// The engine still has to read or write something for the call, or the run has stopped.
    Deferred,
    /// The call's wait is pending. For a step, that is the backoff before its next attempt.
    Waiting,
    /// The step's backoff is over. The engine has yet to check that no recorded outcome comes first.
    Due,
    /// The server has reported that all child jobs of a `gather` have ended. The engine has yet to record the outcome.
    ChildrenEnded,
    /// The outcome is known, and is handed over when the call is next in order.
    Known(Order, KnownPart),
}

pub(crate) enum KnownPart {
    Ready(Outcome),
    /// A step error that is not recorded. The error is withheld from the handler until the running steps finish,
    /// because a `try_join!` would drop those steps.
    Held(JobError),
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
    pub(crate) stage: Stage,
    /// Sequence number of the latest part (step, signal or timer) that the handler had received when it made this call.
    pub(crate) seen: u32,
    pub(crate) since: Instant,
    /// Whether the outcome was already in the history when the call was made.
    pub(crate) is_replayed: bool,
    /// The waker from the last poll. `None` while the step's code is being polled, which takes long if the code blocks.
    pub(crate) waker: Option<Waker>,
    pub(crate) attention: Attention,
    /// Whether the call is polled by a spawned task instead of the handler's task.
    pub(crate) is_spawned: bool,
    /// Number of times that a running step has been woken since its last poll.
    pub(crate) pings: u8,
    /// The child jobs of a `gather`, cached when the engine records how they ended, and reused to build the call's
    /// result.
    pub(crate) children: Option<Vec<Part>>,
    /// Whether the call is new, and the engine has yet to compare it with the recorded path.
    pub(crate) needs_path_check: bool,
    /// The last calls of the branches whose I/O outside steps was racing when the handler made this call.
    pub(crate) racing_branches: Option<String>,
}

impl Slot {
    pub(crate) fn new(name: &str, request: Request, seen: u32) -> Self {
        Self {
            name: name.to_owned(),
            stage: match &request {
                Request::Step(step) if step.failures == 0 || step.was_interrupted => Stage::New,
                Request::Step(step) if step.was_due => Stage::Due,
                Request::Step(_) | Request::Wait(_) => Stage::Waiting,
                Request::Gather(_) => Stage::New,
            },
            request,
            seen,
            since: Instant::now(),
            is_replayed: false,
            waker: None,
            attention: Attention::Polled,
            is_spawned: false,
            pings: 0,
            children: None,
            needs_path_check: false,
            racing_branches: None,
        }
    }

    pub(crate) fn wake(&self) {
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    /// Returns whether the call is a running step that can still finish.
    pub(crate) const fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Admitted | Stage::Running) && self.pings < PINGS_MAX
    }

    pub(crate) fn is_polled(&self) -> bool {
        self.attention != Attention::Ignored
    }

    pub(crate) fn wants_to_begin(&self) -> bool {
        matches!((&self.request, &self.stage), (Request::Step(_), Stage::New)) && self.is_polled()
    }

    pub(crate) const fn step(&self) -> Option<&StepState> {
        match &self.request {
            Request::Step(step) => Some(step),
            Request::Wait(_) | Request::Gather(_) => None,
        }
    }

    pub(crate) const fn step_mut(&mut self) -> Option<&mut StepState> {
        match &mut self.request {
            Request::Step(step) => Some(step),
            Request::Wait(_) | Request::Gather(_) => None,
        }
    }

    /// Returns whether the call has no outcome, and is neither running nor being recorded.
    pub(crate) const fn is_pending(&self) -> bool {
        matches!(
            self.stage,
            Stage::New | Stage::Waiting | Stage::Due | Stage::ChildrenEnded
        )
    }

    /// Returns whether a cancel of the job ends this call, instead of letting it run.
    pub(crate) fn is_interruptible(&self) -> bool {
        let runs_first =
            |step: &StepState| step.options.is_shielded || step.may_have_begun || step.was_interrupted;
        self.is_pending() && !self.step().is_some_and(runs_first)
    }

    /// Returns the call's wait, if the wait is still pending.
    pub(crate) fn wait(&self) -> Option<&Wait> {
        let wait = match &self.request {
            Request::Step(step) => &step.retry,
            Request::Wait(wait) => wait,
            Request::Gather(gather) => &gather.wait,
        };
        matches!(self.stage, Stage::Waiting).then_some(wait)
    }

    /// Looks up whether earlier runs completed or dropped this new call.
    pub(crate) fn replay(&mut self, history: &mut History) {
        self.resolve(history);
        let marker = history.take_step(&marker_name(&self.name));
        if let Some((order, marker)) = marker.filter(|(_, marker)| marker.is_abandoned()) {
            self.stage = Stage::Known(order, step_outcome(marker));
        }
        self.is_replayed = matches!(self.stage, Stage::Known(..));
    }

    /// Takes the call's outcome from the history, if the history has one.
    pub(crate) fn resolve(&mut self, history: &mut History) {
        if !self.is_pending() && !matches!(self.stage, Stage::Deferred) {
            return;
        }

        if let Some((order, known)) = interruption_of_wait(self, history) {
            self.stage = Stage::Known(order, known);
            return;
        }

        let known = match &self.request {
            Request::Step(_) => history
                .take_step(&self.name)
                .map(|(order, step)| (order, step_outcome(step))),
            Request::Wait(wait) => {
                wait_outcome(wait, history).map(|(order, outcome)| (order, KnownPart::Ready(outcome)))
            }
            Request::Gather(gather) => gather_outcome(gather, history),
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

fn step_outcome(step: Part) -> KnownPart {
    if step.is_abandoned() {
        return KnownPart::Abandoned(Instant::now() + step.duration() + ABANDON_MARGIN);
    }
    KnownPart::Ready(Ok(vec![step]))
}

/// Returns the outcome of a wait or `gather` that was cancelled or dropped. That record wins over a timer, signal or
/// message that has arrived meanwhile.
fn interruption_of_wait(slot: &Slot, history: &mut History) -> Option<(Order, KnownPart)> {
    let (_, record) = history.get(PartType::Step, &slot.name)?;
    if slot.step().is_some() || !(record.is_cancellation() || record.is_abandoned()) {
        return None;
    }

    let (order, record) = history.take_step(&slot.name)?;
    if record.is_abandoned() {
        return Some((order, step_outcome(record)));
    }
    Some((order, KnownPart::Ready(Err(record.recorded_failure()?))))
}

fn wait_outcome(wait: &Wait, history: &History) -> Option<(Order, Outcome)> {
    let has_timer = wait.awaited == WaitKind::Time || wait.of.is_some();
    if has_timer && let Some((order, _)) = history.get(PartType::Timer, &wait.name) {
        return Some((order, Ok(Vec::new())));
    }

    if wait.awaited == WaitKind::Time {
        return None;
    }

    let (order, part) = if wait.awaited == WaitKind::Message {
        history.get(PartType::Message, &wait.name)?
    } else {
        history.get(PartType::Signal, wait.of.as_ref().unwrap_or(&wait.name))?
    };
    Some((order, Ok(vec![part.clone()])))
}

fn gather_outcome(gather: &CheckedGather, history: &mut History) -> Option<(Order, KnownPart)> {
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
        return Some((order, KnownPart::Ready(Err(error))));
    }
    match history.take_step(name) {
        Some((order, record)) => Some((order, KnownPart::Gathered(Some(record.into())))),
        None => gather
            .children
            .is_empty()
            .then_some(((0, 0), KnownPart::Gathered(None))),
    }
}
