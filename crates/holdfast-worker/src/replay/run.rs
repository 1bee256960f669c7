//! The state that one run of a handler shares with the engine: pending calls, step results, and the reason for a stop.
//! This module does no I/O.

pub(crate) mod undo;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use job_core::limits::{CHILDREN_MAX, OTHER_PARTS_MAX};
use serde_json::json;
use serde_json::value::to_raw_value;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::client::part::{ABANDONED, NewStep, Part, PartType, ROLLBACK, Wait, WaitKind, Waits};
use crate::client::transport::Transport;
use crate::replay::child::check_name;
use crate::replay::handler_task::{Poller, uncounted};
use crate::replay::history::{History, Order};
use crate::replay::path::Path;
use crate::replay::run::undo::{StepCode, UndoCode, Undos, is_due};
use crate::replay::slot::{Attention, KnownPart, Outcome, Request, Role, Slot, Stage, marker_name};
use crate::replay::step_state::StepState;
use crate::values::error::JobError;

pub(crate) type CallId = u64;

/// The reason that a run is stopping, so that no more steps may begin. Once the running steps are recorded, the engine
/// leaves the handler.
pub(crate) enum Stop {
    /// An error that the worker reports, whatever the handler does.
    Error(JobError),
    /// A permanent error of one of the handler's calls. It is reported too, unless the job is cancelled.
    Mistake(JobError),
    /// The waits on which the worker suspends the job.
    Suspension(Waits),
}

/// Work that the engine does beside the handler.
pub(crate) enum Branch {
    /// The attempts of a marked step.
    Step(CallId, StepCode),
    /// A rollback, with the step that records it and the handler's call.
    Rollback { record: CallId, call: CallId },
    /// The undos of a cancel.
    Cancel,
}

/// The rollback that has had its turn, and has not returned.
pub(crate) struct ActiveRollback {
    pub(crate) name: String,
    pub(crate) call: CallId,
    pub(crate) has_run_undos: bool,
    /// Number of calls that have failed as `rolled_back`.
    pub(crate) overtaken: usize,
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

#[derive(Default)]
pub(crate) struct Run {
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
    pub(crate) names: BTreeSet<String>,
    children: usize,
    last_id: CallId,
    /// The id and name of the call whose outcome the engine is passing on, which lasts until the handler blocks again.
    /// A call dropped meanwhile lost a race (such as a `select!`) against a recorded outcome.
    pub(crate) turn: Option<(CallId, String)>,
    /// The highest sequence number among the outcomes that the handler has received.
    pub(crate) seen: u32,
    pub(crate) read_signals: BTreeSet<String>,
    pub(crate) undos: Undos,
    /// The branches that the engine has yet to start.
    pub(crate) new_branches: Vec<Branch>,
    /// Number of rollbacks that the handler has called.
    rollbacks: u32,
    /// Number of those that have not ended.
    pub(crate) open_rollbacks: u32,
    /// Whether a rollback has had its turn, or the cancel has reached the undos. The handler then gets no outcome.
    pub(crate) is_undoing: bool,
    pub(crate) rollback: Option<ActiveRollback>,
    /// Whether the handler's calls fail although the run goes on, so that their branches free what they hold. They fail
    /// as `rolled_back` in a rollback, and as at a wait in a cancel.
    pub(crate) is_releasing: bool,
    pub(crate) is_cancelled: bool,
    pub(crate) stop: Option<Stop>,
    /// Whether the handler or the failure hook has been called.
    pub(crate) has_begun: bool,
    /// Whether the engine is serving the handler's calls.
    pub(crate) is_open: bool,
    /// The handler's result, once the handler has returned or continued the job.
    pub(crate) ended: Option<Result<(), JobError>>,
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
    /// Registers a call of the handler. An invalid call stops the run, and stays pending.
    pub(crate) fn register(&mut self, name: &str, request: Result<Request, JobError>, role: Role) -> CallId {
        let slot = request.map(|request| Slot::new(name, request, role, self.seen, &self.history));
        match slot.and_then(|slot| self.check(slot)) {
            Ok(slot) => self.insert(slot),
            Err(error) => {
                self.mistake(error.in_step(name));
                self.add(name, Request::Rejected, Role::Handler)
            }
        }
    }

    /// Declares the undo of the call `id`. If an earlier run has begun the step, the step goes on whatever this run does.
    pub(crate) fn declare(&mut self, id: CallId, step: StepState, code: StepCode, undo: UndoCode) {
        let Some(Slot {
            name,
            request: Request::Marked,
            ..
        }) = self.slots.get(&id)
        else {
            return;
        };
        let name = name.clone();
        self.undos.declared.insert(name.clone(), (step.options, undo));

        let mut needs_mark = is_due(&name, &self.history);
        if self.history.step(&name).is_none() {
            needs_mark = step.earlier.attempts > 0;
            self.undos.unmarked.insert(name.clone(), (step, code, self.seen));
        }

        if self.undos.marks.contains(&name) {
            self.note_mark(name);
        } else if needs_mark {
            self.undos.late_marks.push(name);
        }
    }

    /// Notes that the server has marked a step, and starts the step unless it has an outcome.
    pub(crate) fn note_mark(&mut self, name: String) {
        if let Some((step, code, seen)) = self.undos.unmarked.remove(&name) {
            for slot in self
                .slots
                .values_mut()
                .filter(|slot| slot.name == name && slot.is_pending())
            {
                slot.stage = Stage::Deferred;
            }
            let id = self.insert(Slot::new(
                &name,
                Request::Step(step),
                Role::MarkedStep,
                seen,
                &self.history,
            ));
            self.new_branches.push(Branch::Step(id, code));
        }
        self.undos.marks.insert(name);
    }

    /// Starts the next rollback, and returns the call that ends with it.
    pub(crate) fn roll_back(&mut self, checked: Result<(), JobError>) -> CallId {
        let name = format!("{ROLLBACK}:{}", self.rollbacks);
        let record = self.register(
            &name,
            checked.map(|()| Request::Step(StepState::default())),
            Role::Rollback,
        );
        if self.slots[&record].role != Role::Rollback {
            return record;
        }

        let call = self.add(&name, Request::RolledBack, Role::Handler);
        self.rollbacks += 1;
        self.open_rollbacks += 1;
        self.new_branches.push(Branch::Rollback { record, call });
        call
    }

    /// Registers a call of the engine. It follows all known parts, so that no replay clears a failure that was undone.
    pub(crate) fn add(&mut self, name: &str, request: Request, role: Role) -> CallId {
        let slot = Slot::new(name, request, role, self.history.latest(), &self.history);
        self.insert(slot)
    }

    fn insert(&mut self, slot: Slot) -> CallId {
        self.last_id += 1;
        self.slots.insert(self.last_id, slot);
        self.change();
        self.last_id
    }

    fn check(&mut self, mut slot: Slot) -> Result<Slot, JobError> {
        self.reject_after_transaction()?;
        self.reserve(&slot.name)?;

        self.path.visit(&marker_name(&slot.name));
        let is_known =
            self.path.visit(&slot.name) || slot.is_replayed || self.undos.marks.contains(&slot.name);
        slot.needs_path_check = !is_known;

        // The limits are checked here, because the server would reject a step only after the step's code has run.
        let is_counted = |slot: &&Slot| {
            slot.role == Role::Handler && !slot.is_gather() && !matches!(slot.stage, Stage::Known(..))
        };
        let parts = self.history.counted + self.slots.values().filter(is_counted).count();
        let excess = if let Request::Gather(gather) = &slot.request {
            self.children += gather.children.len();
            (self.children > CHILDREN_MAX as usize)
                .then(|| format!("{CHILDREN_MAX} children of a job; give each child more work"))
        } else {
            (!is_known && parts >= OTHER_PARTS_MAX as usize).then(|| {
                format!("{OTHER_PARTS_MAX} steps, signals and timers of a job; continue in a follow-up")
            })
        };

        match excess {
            Some(limit) => Err(JobError::permanent(
                "too_many_parts",
                format!("{} is beyond the limit of {limit}", slot.name),
            )),
            None => Ok(slot),
        }
    }

    pub(crate) fn reserve(&mut self, name: &str) -> Result<(), JobError> {
        check_name(name)?;
        if self.names.insert(name.to_owned()) {
            return Ok(());
        }
        let message = format!("the name {name} is used twice in one run; in a loop, add the index to it");
        Err(JobError::permanent("duplicate_step", message))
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
        let is_handlers = self.slots.get(&id).is_some_and(|slot| slot.role == Role::Handler);
        if !self.is_open || is_handlers && self.has_left_handler() {
            return Poll::Ready(Turn::End(Err(self.closed())));
        }

        let has_turn = self.turn.as_ref().is_some_and(|(call, _)| *call == id);
        let slot = self.attend(id, waker);
        if matches!(slot.stage, Stage::Admitted) {
            slot.stage = Stage::Running;
            return Poll::Ready(Turn::Begin);
        }

        let may_end = has_turn || !slot.is_ordered();
        let (true, Stage::Known((sequence, _), KnownPart::Ready(outcome))) = (may_end, &mut slot.stage)
        else {
            return Poll::Pending;
        };
        let sequence = *sequence;
        let outcome = mem::replace(outcome, Ok(Vec::new()));

        let slot = self.slots.remove(&id).expect("the call has its slot");
        if outcome.is_err() {
            self.give_up_children(&slot);
        }
        if slot.is_ordered() {
            self.seen = self.seen.max(sequence);
        }

        let signals = outcome.iter().flatten().filter(|part| part.is(PartType::Signal));
        self.read_signals
            .extend(signals.map(|signal| signal.name.clone()));
        self.change();
        Poll::Ready(Turn::End(outcome))
    }

    /// Records that a call was polled, which shows that the call is still awaited.
    pub(crate) fn attend(&mut self, id: CallId, waker: &Waker) -> &mut Slot {
        if self.slots.get(&id).is_some_and(|slot| !slot.is_polled()) {
            self.change();
        }

        let slot = self.slots.get_mut(&id).expect("a slot lasts as long as its call");
        slot.attention = Attention::Polled;
        (slot.poller, slot.waker) = uncounted(waker);
        slot
    }

    /// Removes a call whose future was dropped. The drop is recorded in the job's history, unless every later run is
    /// certain to drop the call too.
    pub(crate) fn remove(&mut self, id: CallId) {
        let Some(slot) = self.slots.remove(&id) else {
            return;
        };
        self.change();
        if !self.accepts_calls() || matches!(slot.request, Request::RolledBack | Request::Rejected) {
            return;
        }

        self.give_up_children(&slot);
        let cancels_children =
            slot.is_gather() && slot.is_pending() && self.has_added_children && self.stop.is_none();
        let is_marked_loser =
            self.undos.marks.contains(&slot.name) && self.turn.is_some() && self.seen > slot.seen;

        let name = if matches!(slot.stage, Stage::Running) || cancels_children {
            slot.name
        } else if self.turn.is_some() && !is_marked_loser || slot.is_replayed || self.stop.is_some() {
            return;
        } else {
            // The call lost a race against something unrecorded, such as a `timeout`, or has an undo that later runs must
            // reach. The drop gets a separate name, because the call's own outcome may be recorded too.
            marker_name(&slot.name)
        };

        let error = JobError::permanent(ABANDONED, "the handler dropped the call before it had returned");
        let mut step = NewStep::from_failure(&name, &error, slot.since.elapsed());
        step.seen = Some(slot.seen);
        if is_marked_loser {
            let record = json!({ "code": ABANDONED, "message": error.message(), "lost_to": self.seen });
            step.output = to_raw_value(&record).expect("it is JSON already");
        }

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

    /// Notes that the handler has ended, and whether the job ends or is quarantined with it. Calls in spawned tasks may
    /// still be pending.
    pub(crate) fn end_handler(&mut self, result: Result<(), JobError>, is_final: bool) {
        if result.is_err() {
            // The handler failed instead of going on without the calls that it dropped, so the next attempt may make
            // them again. An example is `timeout(limit, step).await?`.
            self.results.retain(|(_, step)| !step.is_abandoned());
        }

        if !is_final {
            self.unwanted_gathers.clear();
        } else if self.stop.is_none() {
            let slots = mem::take(&mut self.slots);
            slots.values().for_each(|slot| self.give_up_children(slot));
            self.slots = slots;
        }

        self.ended.get_or_insert(result);
        self.change();
    }

    /// Returns whether anything is waiting to be sent to the server.
    pub(crate) fn has_unrecorded(&self) -> bool {
        !(self.results.is_empty() && self.failed_attempts.is_empty() && self.unwanted_gathers.is_empty())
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

    /// Stops the run for an error of a call that is not recorded. A later run could not reproduce such an error.
    pub(crate) fn fail(&mut self, id: CallId, name: &str, error: JobError) {
        self.set_stage(id, Stage::Deferred);
        if error.is_permanent() && self.slots.get(&id).is_none_or(Slot::is_ordered) {
            self.mistake(error.in_step(name));
        } else {
            self.stop(Stop::Error(error.in_step(name)));
        }
    }

    /// Stops the run for a mistake of the handler, and returns the error.
    pub(crate) fn mistake(&mut self, error: JobError) -> JobError {
        self.stop(Stop::Mistake(error.duplicate()));
        error
    }

    /// Stops the run, unless it is over. The first reason stays, except that no snooze hides a longer hold on the group.
    pub(crate) fn stop(&mut self, stop: Stop) {
        if !self.is_open {
            return;
        }

        if let (Stop::Error(later), Some(Stop::Error(earlier))) = (&stop, &self.stop)
            && later.holds_group_beyond(earlier)
        {
            self.stop = None;
        }
        self.stop.get_or_insert(stop);
        self.change();
    }

    /// Stops the run, so that the job is suspended on the pending waits and on the wait for free space, if any.
    pub(crate) fn suspend(&mut self, room: Option<Wait>) {
        let mut waits = self.waits();
        waits.any.extend(room);
        self.stop(Stop::Suspension(Waits { stay: false, ..waits }));
    }

    /// Stops the run, so that the job is delivered again at once.
    pub(crate) fn run_again(&mut self) {
        self.stop(Stop::Error(JobError::snooze(Duration::ZERO)));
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
            slot.resolve(&self.history);
        }
    }

    /// Returns whether the handler still gets the outcomes of its calls.
    pub(crate) const fn serves_handler(&self) -> bool {
        self.ended.is_none() && !self.is_undoing
    }

    /// Returns whether a cancel has left the handler before the end of the undos.
    pub(crate) const fn has_left_handler(&self) -> bool {
        self.is_releasing && self.rollback.is_none()
    }

    pub(crate) const fn accepts_calls(&self) -> bool {
        self.is_open && !self.has_left_handler()
    }

    /// Returns the time at which the running undo counts as blocked by the handler's branches.
    pub(crate) fn release_deadline(&self) -> Option<Instant> {
        let is_undo_running = self.any(|slot| slot.role == Role::Undo && slot.is_running());
        if self.is_releasing || !is_undo_running {
            return None;
        }
        self.undos.blocked_at
    }

    /// Returns whether the call may begin, wait or be retried. This is the rule that keeps new work from beginning after
    /// a cancel, during a rollback and after the handler's end.
    pub(crate) fn may_proceed(&self, slot: &Slot) -> bool {
        match slot.role {
            Role::Handler => self.serves_handler() && !self.is_cancelled && self.open_rollbacks == 0,
            Role::Rollback => !self.is_cancelled,
            Role::MarkedStep | Role::Undo => true,
        }
    }

    /// Returns whether the call is a `gather` of a cancelled job, whose children may still all succeed.
    pub(crate) fn outlasts_cancel(&self, slot: &Slot) -> bool {
        slot.is_gather() && self.is_cancelled && self.serves_handler()
    }

    /// Returns whether no further attempt may begin. A rollback goes on although the handler has failed. So does a
    /// cancel, unless the handler failed before it had declared all undos.
    pub(crate) fn is_stopping(&self) -> bool {
        let has_failed = matches!(self.ended, Some(Err(_))) && self.open_rollbacks == 0;
        self.stop.is_some() || has_failed && (!self.is_cancelled || self.undos.missing().is_some())
    }

    /// Returns whether the handler is blocked on a call, or has nothing more to do.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.serves_handler()
            || self
                .slots
                .values()
                .any(|slot| slot.role == Role::Handler && slot.is_polled())
    }

    /// Returns the least visible of the futures that poll the handler's calls.
    pub(crate) fn poller(&self) -> Poller {
        let calls = self
            .slots
            .values()
            .filter(|slot| slot.role == Role::Handler && slot.is_polled());
        calls.map(|slot| slot.poller).max().unwrap_or(Poller::Handler)
    }

    pub(crate) fn any(&self, condition: impl Fn(&Slot) -> bool) -> bool {
        self.slots.values().any(condition)
    }

    /// Returns the polled calls that may proceed, and that `is_chosen` accepts.
    pub(crate) fn select(&self, is_chosen: impl Fn(&Slot) -> bool) -> Vec<CallId> {
        let slots = self
            .slots
            .iter()
            .filter(|(_, slot)| slot.is_polled() && self.may_proceed(slot));
        slots
            .filter(|(_, slot)| is_chosen(slot))
            .map(|(id, _)| *id)
            .collect()
    }

    /// Returns the lowest `seen` among the handler's pending calls that may proceed.
    pub(crate) fn oldest_seen(&self) -> Option<u32> {
        let pending = self.select(|slot| slot.is_ordered() && slot.is_pending());
        pending.iter().map(|id| self.slots[id].seen).min()
    }

    /// Returns the earliest outcome among the calls that are polled.
    pub(crate) fn next_outcome(&self) -> Option<(CallId, Order)> {
        let takes_outcome = |slot: &Slot| match slot.role {
            Role::Handler if self.is_releasing => {
                self.ended.is_none() && slot.is_overtaken && slot.is_polled()
            }
            Role::Handler => self.serves_handler() && slot.is_polled(),
            Role::Rollback => !self.is_undoing,
            Role::MarkedStep | Role::Undo => false,
        };
        let known = self
            .slots
            .iter()
            .filter_map(|(id, slot)| match (takes_outcome(slot), &slot.stage) {
                (true, Stage::Known(order, _)) => Some((*id, *order)),
                _ => None,
            });
        known.min_by_key(|(id, order)| (*order, *id))
    }

    /// Returns the request that sends the pending waits, and keeps the lease.
    pub(crate) fn waits(&self) -> Waits {
        let waiting = || {
            self.slots
                .values()
                .filter(|slot| matches!(slot.stage, Stage::Waiting))
        };
        let active = || waiting().filter(|slot| self.may_proceed(slot));

        let mut any: Vec<_> = active().filter_map(Slot::wait).collect();
        if waiting().any(|slot| self.outlasts_cancel(slot)) {
            any.push(Wait::untimed(ROLLBACK, WaitKind::CancelledChildren));
        }

        // The server passes a message only to a handler that has seen the newest step. Waits are sent only when no
        // outcome is left that the handler will receive.
        let seen = if active().any(Slot::takes_message) {
            self.history.latest()
        } else {
            active().map(|slot| slot.seen).max().unwrap_or(0)
        };
        Waits {
            any,
            seen,
            stay: true,
            cancelling: self.is_cancelled,
        }
    }

    /// Returns the error of every call while the engine is not serving the handler.
    pub(crate) fn closed(&self) -> JobError {
        match &self.stop {
            Some(Stop::Mistake(error)) => error.duplicate(),
            Some(Stop::Error(_) | Stop::Suspension(_)) => JobError::suspended(),
            None if self.has_left_handler() => JobError::suspended(),
            None => attempt_ended(),
        }
    }

    /// Returns the error with which a stopped run ends.
    pub(crate) fn verdict(&self) -> Option<JobError> {
        Some(match self.stop.as_ref()? {
            Stop::Error(error) | Stop::Mistake(error) => error.duplicate(),
            Stop::Suspension(_) => JobError::suspended(),
        })
    }

    /// Makes every pending and later call return an error.
    pub(crate) fn close(&mut self) {
        self.is_open = false;
        self.slots.values().for_each(Slot::wake);
    }

    pub(crate) fn change(&mut self) {
        self.changes += 1;
        self.changed.notify_one();
    }
}

pub(crate) fn attempt_ended() -> JobError {
    JobError::transient("attempt_ended", "the handler is not running")
}
