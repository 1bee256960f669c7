//! The state that one run of a handler shares with the engine: pending calls, step results, and the reason for a stop.
//! This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use job_core::limits::{CHILDREN_MAX, OTHER_PARTS_MAX};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::client::own_calls::is_own_call;
use crate::client::part::{ABANDONED, NewStep, Part, PartType, Wait, WaitKind};
use crate::client::transport::Transport;
use crate::replay::child::check_name;
use crate::replay::handler_task::is_inside_handler;
use crate::replay::history::{History, Order};
use crate::replay::path::Path;
use crate::replay::rules::Rules;
use crate::replay::slot::{Attention, KnownPart, Outcome, PINGS_MAX, Request, Slot, Stage, marker_name};
use crate::replay::step_state::{StepOptions, StepState};
use crate::values::error::{CANCELLED, JobError};

pub(crate) type CallId = u64;

/// The reason that a run is stopping, so that no more steps may begin. Once the running steps are recorded, the engine
/// makes every pending call return an error.
pub(crate) enum Stop {
    /// A retryable error, which the worker reports. The handler only sees a suspension.
    Retry(JobError),
    /// A permanent error that is not recorded. Every call returns the error, and the worker reports it.
    Mistake(JobError),
    /// The server has no free space for a result or a child.
    Room(Wait),
    /// The handler has nothing to do but wait.
    Rest,
    /// A wait has released the lease while the handler was still running. Occurs only for a handler that is not a
    /// workflow.
    Released,
}

/// The next action of a call: run the step's code, or return an outcome.
pub(crate) enum Turn {
    Begin,
    End(Outcome),
}

/// A failed attempt of a step that will be retried.
pub(crate) struct FailedAttempt {
    pub(crate) call: CallId,
    pub(crate) name: String,
    pub(crate) number: u16,
    /// Delay until the next attempt.
    pub(crate) seconds: u32,
    pub(crate) error: JobError,
}

pub(crate) struct Run {
    rules: Rules,
    pub(crate) history: History,
    pub(crate) path: Path,
    pub(crate) slots: BTreeMap<CallId, Slot>,
    /// Step results that are waiting to be recorded, in order.
    pub(crate) results: Vec<(CallId, NewStep)>,
    /// Failed attempts that are waiting to be reported.
    pub(crate) failed_attempts: Vec<FailedAttempt>,
    /// The error of the latest attempt that this run has reported as failed, unless the step has succeeded since.
    pub(crate) retried: Option<(CallId, JobError)>,
    /// Names of the gathers with the cancel option whose open children are waiting to be cancelled.
    pub(crate) unwanted_gathers: Vec<String>,
    /// Whether the job has open children from earlier runs, or this run has added children.
    pub(crate) has_added_children: bool,
    /// Number of the handler's pending `until_stopping` calls. Each holds a waker, but is no work in progress.
    pub(crate) stop_watchers: usize,
    pub(crate) names: BTreeSet<String>,
    /// Names of the shielded steps that the handler has called, and whose outcome the handler has not received.
    pub(crate) shielded_steps: BTreeSet<String>,
    children: usize,
    last_id: CallId,
    /// The call that is next in order, and so is allowed to return its outcome to the handler.
    pub(crate) turn: Option<CallId>,
    /// Whether the engine is passing an outcome to the handler, which lasts until the handler blocks again. A call
    /// dropped meanwhile lost a race (such as a `select!`) against a recorded outcome.
    pub(crate) is_handing_over: bool,
    /// The highest sequence number among the outcomes that the handler has received.
    pub(crate) seen: u32,
    pub(crate) read_signals: BTreeSet<String>,
    pub(crate) stop: Option<Stop>,
    pub(crate) raised_at: Option<Instant>,
    /// Time from signalling the stop to the handler until the handler first did something other than propagate the
    /// suspension error.
    pub(crate) reaction: Option<Duration>,
    /// Whether the engine is running.
    pub(crate) is_open: bool,
    pub(crate) has_handler_ended: bool,
    pub(crate) is_recording: bool,
    /// Whether this run has recorded a step, added a child or seen a wait time out. Such progress resets the job's
    /// attempt count.
    pub(crate) has_advanced: bool,
    /// Whether the handler has begun the database transaction that records the job as done, and the transaction has not
    /// failed.
    pub(crate) has_transaction: bool,
    /// The transport for creating the queues of children, if the worker creates missing queues.
    pub(crate) queue_creator: Option<Transport>,
    /// Number of changes so far that the engine must react to.
    pub(crate) changes: u64,
    pub(crate) changed: Arc<Notify>,
}

impl Run {
    pub(crate) fn new(rules: Rules) -> Self {
        Self {
            rules,
            history: History::default(),
            path: Path::default(),
            slots: BTreeMap::new(),
            results: Vec::new(),
            failed_attempts: Vec::new(),
            retried: None,
            unwanted_gathers: Vec::new(),
            has_added_children: false,
            stop_watchers: 0,
            names: BTreeSet::new(),
            shielded_steps: BTreeSet::new(),
            children: 0,
            last_id: 0,
            turn: None,
            is_handing_over: false,
            seen: 0,
            read_signals: BTreeSet::new(),
            stop: None,
            raised_at: None,
            reaction: None,
            is_open: false,
            has_handler_ended: false,
            is_recording: false,
            has_advanced: false,
            has_transaction: false,
            queue_creator: None,
            changes: 0,
            changed: Arc::default(),
        }
    }

    /// Registers a call and returns its id, or returns the error with which the call fails immediately.
    pub(crate) fn register(
        &mut self,
        name: &str,
        request: Result<Request, JobError>,
    ) -> Result<CallId, JobError> {
        if let Some(error) = self.interruption() {
            self.note_reaction();
            return Err(error);
        }
        if self.has_handler_ended {
            return Err(attempt_ended());
        }

        self.last_id += 1;
        let id = self.last_id;
        match request.and_then(|request| self.check(name, request)) {
            Ok(slot) => drop(self.slots.insert(id, slot)),
            Err(error) if self.rules.records_failures => {
                let placeholder = Request::Step(StepState::new(name, StepOptions::default(), None));
                self.slots.insert(id, Slot::new(name, placeholder, self.seen));
                self.fail(id, name, error);
            }
            Err(error) => return Err(error),
        }

        self.change();
        Ok(id)
    }

    fn check(&mut self, name: &str, request: Request) -> Result<Slot, JobError> {
        self.reject_after_transaction()?;
        check_name(name)?;
        if !self.names.insert(name.to_owned()) {
            let message = format!("the name {name} is used twice in one run; in a loop, add the index to it");
            return Err(JobError::permanent("duplicate_step", message));
        }

        let mut slot = Slot::new(name, request, self.seen);
        slot.replay(&mut self.history);
        match (&slot.request, &slot.stage) {
            (Request::Gather(gather), _) => self.count_children(name, gather.children.len())?,
            (_, Stage::Known(..)) => {}
            _ => self.count_part(name)?,
        }

        if slot.step().is_some_and(|step| step.options.is_shielded) {
            self.shielded_steps.insert(name.to_owned());
        }

        self.place_on_path(&mut slot);
        Ok(slot)
    }

    fn place_on_path(&mut self, slot: &mut Slot) {
        self.path.visit(&slot.name);

        // A call that no outcome has led to follows I/O outside steps.
        if !self.is_handing_over {
            slot.racing_branches = self.path.take_racing_branches();
        }

        let was_awaited = slot.step().is_none() && self.path.was_awaited(&slot.name);
        slot.needs_path_check = !slot.is_replayed && !was_awaited && !is_own_call(&slot.name);
    }

    /// Fails if one more step, signal or timer would exceed the job's limit. The limit is checked here, because the
    /// server would reject a step only after the step's code has run.
    fn count_part(&self, name: &str) -> Result<(), JobError> {
        let is_new = |slot: &&Slot| {
            !matches!(
                (&slot.request, &slot.stage),
                (Request::Gather(_), _) | (_, Stage::Known(..))
            )
        };
        if self.history.count() + self.slots.values().filter(is_new).count() < OTHER_PARTS_MAX as usize {
            return Ok(());
        }

        let message = format!(
            "{name} is beyond the limit of {OTHER_PARTS_MAX} steps, signals and timers of a job; continue in a follow-up"
        );
        Err(JobError::permanent("too_many_parts", message))
    }

    fn count_children(&mut self, name: &str, count: usize) -> Result<(), JobError> {
        let total = self.children + count;
        if total <= CHILDREN_MAX as usize {
            self.children = total;
            return Ok(());
        }

        let message = format!(
            "with {name} the job would have {total} children, and the limit is {CHILDREN_MAX}; give each child more work"
        );
        Err(JobError::permanent("too_many_parts", message))
    }

    pub(crate) fn reject_after_transaction(&self) -> Result<(), JobError> {
        if !self.has_transaction {
            return Ok(());
        }
        let message = "a transaction records that the job is done, so steps and waits must come before it";
        Err(JobError::permanent("step_after_transaction", message))
    }

    /// Polls a call. Only the engine makes a call ready, so all branches of a `select!` have registered before any
    /// branch wins.
    pub(crate) fn poll(&mut self, id: CallId, waker: &Waker) -> Poll<Turn> {
        if let Some(error) = self.interruption() {
            return Poll::Ready(Turn::End(Err(error)));
        }

        self.attend(id, Some(waker));
        let slot = self.slots.get_mut(&id).expect("a slot lasts as long as its call");
        match mem::replace(&mut slot.stage, Stage::Running) {
            Stage::Admitted => Poll::Ready(Turn::Begin),
            Stage::Known(order, KnownPart::Ready(outcome)) if self.turn == Some(id) => {
                self.shielded_steps.remove(&slot.name);
                if let Some(slot) = self.slots.remove(&id)
                    && outcome.is_err()
                {
                    self.give_up_children(&slot);
                }
                self.seen = self.seen.max(order.0);

                let signals = outcome.iter().flatten().filter(|part| part.is(PartType::Signal));
                self.read_signals
                    .extend(signals.map(|signal| signal.name.clone()));

                self.turn = None;
                self.change();
                Poll::Ready(Turn::End(outcome))
            }
            stage @ (Stage::New
            | Stage::Running
            | Stage::Deferred
            | Stage::Waiting
            | Stage::Due
            | Stage::ChildrenEnded
            | Stage::Known(..)) => {
                slot.stage = stage;
                Poll::Pending
            }
        }
    }

    /// Records that the handler has polled a call, which shows that the handler still awaits the call.
    pub(crate) fn attend(&mut self, id: CallId, waker: Option<&Waker>) {
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };

        let was_left_behind = !slot.is_polled() || slot.pings >= PINGS_MAX;
        slot.waker = waker.cloned();
        slot.attention = Attention::Polled;
        slot.pings = 0;
        slot.is_spawned = !is_inside_handler();

        if was_left_behind {
            self.change();
        }
    }

    /// Removes a call whose future was dropped. The drop is recorded in the job's history, unless every later run is
    /// certain to drop the call too.
    pub(crate) fn remove(&mut self, id: CallId) {
        let Some(slot) = self.slots.remove(&id) else {
            return;
        };
        self.change();

        if !self.rules.records_failures || self.interruption().is_some() {
            return;
        }

        // The record of a drop would keep a later run from finishing a shielded step.
        if self.shielded_steps.contains(&slot.name) && !matches!(slot.stage, Stage::Known(..)) {
            return;
        }

        self.give_up_children(&slot);
        let is_open_gather = matches!(slot.request, Request::Gather(_)) && slot.is_pending();
        let cancels_children =
            is_open_gather && self.rules.records_failures && self.has_added_children && self.stop.is_none();

        let name = if matches!(slot.stage, Stage::Running) || cancels_children {
            slot.name
        } else if self.is_handing_over || slot.is_replayed || self.stop.is_some() {
            return;
        } else {
            // The call lost a race against something unrecorded, such as a `timeout`. Record the drop under a separate
            // step name, because the call's own outcome may be recorded too and would win in the next run.
            marker_name(&slot.name)
        };

        let error = JobError::permanent(ABANDONED, "the handler dropped the call before it had returned");
        let mut step = NewStep::from_failure(&name, &error, slot.since.elapsed());
        step.seen = Some(slot.seen);

        // The server takes the record of a gather only if it has a child, which is not known of a new one.
        step.gather = cancels_children && !matches!(slot.stage, Stage::New);
        if cancels_children && !step.gather {
            self.unwanted_gathers.push(name);
        }
        self.results.push((id, step));
    }

    /// Queues the cancel of the open children of a `gather` with the cancel option, whose result nothing awaits.
    fn give_up_children(&mut self, slot: &Slot) {
        if matches!(&slot.request, Request::Gather(gather) if gather.cancels_children)
            && self.has_added_children
        {
            self.unwanted_gathers.push(slot.name.clone());
        }
    }

    /// Notes that the handler has ended. Calls in spawned tasks may still be pending.
    pub(crate) fn end_handler(&mut self, is_final: bool) {
        self.has_handler_ended = true;
        self.change();

        if is_final && self.stop.is_none() {
            let slots = mem::take(&mut self.slots);
            slots.values().for_each(|slot| self.give_up_children(slot));
            self.slots = slots;
        }
    }

    /// Queues the record with which a cancel of the job ends this call.
    pub(crate) fn cancel_call(&mut self, id: CallId) {
        if let Some(slot) = self.slots.get(&id) {
            let error = JobError::permanent(CANCELLED, "the job was cancelled");
            self.submit(id, NewStep::from_failure(&slot.name, &error, Duration::ZERO));
        }
    }

    /// Returns whether the handler awaits a call that a cancel of the job ends.
    pub(crate) fn awaits_interruptible_call(&self) -> bool {
        self.slots
            .values()
            .any(|slot| slot.is_interruptible() && slot.is_polled())
    }

    /// Returns whether anything is waiting to be sent to the server.
    pub(crate) fn has_unrecorded(&self) -> bool {
        !(self.results.is_empty() && self.failed_attempts.is_empty() && self.unwanted_gathers.is_empty())
    }

    pub(crate) fn note_checkpoint(&mut self, step: &str) {
        let slot = self.slots.values_mut().find(|slot| slot.name == step);
        if let Some(step) = slot.and_then(Slot::step_mut) {
            step.has_saved_checkpoint = true;
        }
    }

    pub(crate) fn step_mut(&mut self, id: CallId) -> Option<&mut StepState> {
        self.slots.get_mut(&id)?.step_mut()
    }

    /// Queues a call's result to be recorded on the server.
    pub(crate) fn submit(&mut self, id: CallId, step: NewStep) {
        self.retried.take_if(|(call, _)| *call == id);
        self.set_stage(id, Stage::Deferred);
        let seen = self.slots.get(&id).map(|slot| slot.seen);
        self.results.push((id, NewStep { seen, ..step }));
    }

    /// Ends a call with an error that is not recorded in the history. A later run could not reproduce such an error, so
    /// in a workflow the whole run stops instead.
    pub(crate) fn fail(&mut self, id: CallId, name: &str, error: JobError) {
        if !self.rules.records_failures {
            return self.set_stage(
                id,
                Stage::Known(self.history.end(), KnownPart::Held(error.raised_in(name))),
            );
        }
        self.set_stage(id, Stage::Deferred);
        self.stop(Stop::from_error(error.in_step(name)));
    }

    /// Returns `error`, which a call must report immediately. In a workflow this also stops the run, whether or not the
    /// handler propagates the error.
    pub(crate) fn mistake(&mut self, error: JobError) -> JobError {
        if self.rules.records_failures {
            self.stop(Stop::Mistake(error.duplicate()));
        }
        error
    }

    /// Stops the run. If the run is already stopped, the first reason is kept.
    pub(crate) fn stop(&mut self, stop: Stop) {
        self.stop.get_or_insert(stop);
        self.change();
    }

    pub(crate) fn set_stage(&mut self, id: CallId, stage: Stage) {
        if let Some(slot) = self.slots.get_mut(&id) {
            slot.stage = stage;
        }
        self.change();
    }

    pub(crate) fn learn(&mut self, parts: Vec<Part>) {
        self.has_advanced |= self.history.learn(parts);
        for slot in self.slots.values_mut() {
            slot.resolve(&mut self.history);
        }
    }

    /// Returns the earliest outcome among the calls that the handler polls.
    pub(crate) fn next_outcome(&self) -> Option<(CallId, Order, &KnownPart)> {
        let polled = self.slots.iter().filter(|(_, slot)| slot.is_polled());
        let known = polled.filter_map(|(id, slot)| {
            let Stage::Known(order, known) = &slot.stage else {
                return None;
            };
            Some((*id, *order, known))
        });
        known.min_by_key(|(id, order, _)| (*order, *id))
    }

    pub(crate) fn waits(&self) -> Vec<Wait> {
        self.slots.values().filter_map(Slot::wait).cloned().collect()
    }

    /// Returns the highest part sequence number that the handler had received when it started its latest pending wait.
    ///
    /// The server passes a message only to a handler that has seen the newest step. While a `receive` is pending, the
    /// number therefore covers every record that the handler has received or will never receive.
    pub(crate) fn seen_by_waits(&self) -> u32 {
        if self.awaits_message() {
            let is_behind = self.path.unvisited_after(self.seen).is_some();
            return if is_behind {
                self.seen
            } else {
                self.history.latest()
            };
        }

        let waiting = self.slots.values().filter(|slot| slot.wait().is_some());
        waiting.map(|slot| slot.seen).max().unwrap_or(0)
    }

    pub(crate) fn awaits_message(&self) -> bool {
        let mut waits = self.slots.values().filter_map(Slot::wait);
        waits.any(|wait| wait.awaited == WaitKind::Message)
    }

    pub(crate) fn has_running_step(&self) -> bool {
        self.slots.values().any(Slot::is_running)
    }

    /// Returns whether a step has begun and is not recorded yet.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_open && (self.is_recording || self.has_unrecorded() || self.has_running_step())
    }

    /// Returns the error that every call must return from now on, if the run has been stopped or the attempt has ended.
    pub(crate) fn interruption(&self) -> Option<JobError> {
        match &self.stop {
            Some(stop) if self.raised_at.is_some() => Some(stop.for_handler()),
            Some(_) | None => (!self.is_open).then(attempt_ended),
        }
    }

    pub(crate) fn note_reaction(&mut self) {
        self.reaction = self.reaction.or(self.raised_at.map(|at| at.elapsed()));
    }

    pub(crate) fn wake_all(&self) {
        self.slots.values().for_each(Slot::wake);
    }

    pub(crate) fn change(&mut self) {
        self.changes += 1;
        self.changed.notify_one();
    }
}

impl Stop {
    pub(crate) fn from_error(error: JobError) -> Self {
        if error.is_permanent() {
            Self::Mistake(error)
        } else {
            Self::Retry(error)
        }
    }

    pub(crate) fn for_handler(&self) -> JobError {
        match self {
            Self::Mistake(error) => error.duplicate(),
            Self::Retry(_) | Self::Room(_) | Self::Rest | Self::Released => JobError::suspended(),
        }
    }

    /// Returns the error that the worker reports to the server, or `None` if the job is being suspended.
    pub(crate) fn error(&self) -> Option<JobError> {
        match self {
            Self::Retry(error) | Self::Mistake(error) => Some(error.duplicate()),
            Self::Room(_) | Self::Rest | Self::Released => None,
        }
    }
}

pub(crate) fn attempt_ended() -> JobError {
    JobError::transient("attempt_ended", "the attempt has ended")
}
