//! The replay engine, which reruns a handler against its recorded steps and waits. The engine runs in the same task as
//! the handler, and makes one decision at a time whenever the handler is blocked.
//!
//! In order of priority, the engine records results, hands the earliest outcome to the handler, compares new calls
//! with the recorded path, interrupts calls after a cancel, adds children, announces waits to the server, begins steps,
//! and suspends the job. A first run takes the same path as a replay, so that both see outcomes in the same order.

mod cancellation;
mod paths;
mod shields;
mod steps;

use std::cell::Cell;
use std::future::pending;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep_until};

use crate::client::part::{Wait, Waits};
use crate::replay::gather::PendingGather;
use crate::replay::handler_task::HandlerTask;
use crate::replay::history::Order;
use crate::replay::job::Claimed;
use crate::replay::lease::refused;
use crate::replay::recording;
use crate::replay::run::{CallId, Stop, attempt_ended};
use crate::replay::slot::{Attention, KnownPart, PINGS_MAX, Request, Slot, Stage};
use crate::values::error::JobError;

/// Total time per run for which the engine may withhold outcomes, so that the handler can first call the steps that
/// were recorded earlier.
const HOLD_BUDGET: Duration = Duration::from_secs(1);
/// Interval at which a running job checks with the server whether a wait is over.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which running steps are woken, to detect steps that the handler no longer polls.
const PING_INTERVAL: Duration = Duration::from_millis(200);
/// Pause that lets a spawned task pass its outcome on to the handler before the engine delivers the next outcome.
const SPAWNED_PAUSE: Duration = Duration::from_millis(5);
/// Time for which a handler with pending waits may be busy outside its steps before the job is suspended.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time without progress before the job is suspended, if the engine cannot tell whether the handler is busy.
const UNKNOWN_ACTIVITY_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest time that an idle handler takes to react to a suspension. A slower reaction means that the handler was still
/// busy.
const PROMPT_REACTION: Duration = Duration::from_millis(100);
/// Limit for the busy timeout of a job whose handler keeps awaiting something besides its steps and waits.
const BUSY_TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
/// Maximum time that a stopped handler and its middleware may take to return.
const UNWIND_LIMIT: Duration = Duration::from_secs(30);

/// The engine's next action after a decision.
enum NextStep {
    Decide,
    /// Wait for a change in the run, or until the deadline if there is one.
    Idle(Option<Instant>),
    End,
}

/// The handler's activity while blocked, judged by the sources that can wake the handler.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// Only the handler's pending steps and waits can wake it.
    AtRest,
    /// Something else can wake the handler too, such as a timer or a socket.
    Busy,
    /// The engine cannot tell, because some calls are in spawned tasks or in a `FuturesUnordered`, which have their own
    /// wakers.
    Unknown,
}

struct Engine<'a> {
    job: &'a Claimed,
    task: &'a HandlerTask,
    hold_budget: Duration,
    held_since: Option<Instant>,
    pinged_at: Instant,
    /// The pending waits that were last sent ("announced") to the server, at `announced_at`.
    announced: Vec<Wait>,
    announced_at: Instant,
    /// Whether the handler has made progress since the pending waits were last sent to the server.
    is_announcement_stale: bool,
    /// Waits left pending by earlier runs. These are sent to the server again, so that a wait keeps its deadline while
    /// the handler is still doing ordinary I/O on the way to that wait.
    earlier_waits: Option<Vec<Wait>>,
    quiet_since: Instant,
    /// The waits that were pending when the engine began to suspend the handler, and the sequence number of the newest
    /// workflow part (such as a step or signal) that the handler had received before those waits.
    last_waits: (Vec<Wait>, u32),
    /// Whether a cancel was pending at that time, with no call for it to interrupt.
    was_shielded: bool,
    /// The handler's activity when the engine decided to suspend the job.
    last_activity: Activity,
}

/// A guard that closes the run when the engine finishes or is dropped, so that steps and waits still pending in spawned
/// tasks fail.
struct OpenRun<'a>(&'a Claimed);

/// Runs a handler together with the engine. Returns the result to report, or a suspension error if the job now waits.
pub(crate) async fn drive(
    job: &Claimed,
    handler: impl Future<Output = Result<(), JobError>>,
) -> Result<(), JobError> {
    check_can_clean_up(job)?;
    Box::pin(recording::load(job)).await?;

    let task = HandlerTask::new();
    let ended = Cell::new(None);
    let mut engine = Engine::new(job, &task);
    let _open = OpenRun::new(job);

    let handled = async {
        let result = task.run(handler).await;
        let is_final = result.as_ref().err().is_none_or(|error| job.is_final(error));
        {
            let mut run = job.run();
            if !result.as_ref().is_err_and(JobError::is_suspended) {
                run.note_reaction();
            }
            run.end_handler(is_final);
        }
        ended.set(Some(result));
        pending::<()>().await;
    };

    tokio::select! {
        biased;
        () = handled => {}
        // A handler that uses up Tokio's cooperative budget in each poll must not starve the engine.
        () = Box::pin(unconstrained(engine.serve())) => {}
    }

    Box::pin(engine.conclude(ended.take())).await
}

impl<'a> Engine<'a> {
    fn new(job: &'a Claimed, task: &'a HandlerTask) -> Self {
        let now = Instant::now();
        Self {
            job,
            task,
            hold_budget: HOLD_BUDGET,
            held_since: None,
            pinged_at: now,
            announced: Vec::new(),
            announced_at: now,
            is_announcement_stale: false,
            earlier_waits: None,
            quiet_since: now,
            last_waits: (Vec::new(), 0),
            was_shielded: false,
            last_activity: Activity::Unknown,
        }
    }

    async fn serve(&mut self) {
        let lease = &self.job.lease;
        let changed = Arc::clone(&self.job.run().changed);
        loop {
            let has_calls = !self.job.run().slots.is_empty();
            if has_calls {
                self.task.blocked().await;
            }

            let was_halted = lease.halt_reason().is_some();
            let was_cancelling = lease.is_cancelling();
            match self.decide().await {
                NextStep::Decide => {}
                NextStep::Idle(deadline) => tokio::select! {
                    biased;
                    () = changed.notified() => {}
                    _ = lease.halted(), if !was_halted => {}
                    () = lease.until_cancelling(), if !was_cancelling => {}
                    () = until(deadline) => {}
                },
                NextStep::End => return,
            }
        }
    }

    async fn decide(&mut self) -> NextStep {
        let job = self.job;
        if job.run().has_unrecorded() {
            recording::record(job).await;
            self.restore_step_deadlines().await;
            return self.progressed();
        }

        self.publish_running_steps();
        if job.lease.halt_reason().is_some() || job.run().stop.is_some() {
            return self.wind_down();
        }
        if let Some(next) = self.serve_shielded_steps().await {
            return next;
        }
        if let Some(next) = self.hand_over().await {
            return next;
        }

        if job.run().has_handler_ended {
            // The handler has returned. Still run any step that a spawned task has requested, but ignore pending waits.
            return match self.begin_steps().await {
                Some(next) => next,
                None => self.await_steps().unwrap_or(NextStep::End),
            };
        }

        if let Some(next) = self.check_new_calls().await {
            return next;
        }
        if job.awaits_cancellation() {
            if let Some(next) = self.serve_cancellation().await {
                return next;
            }
        } else if self.serve_gather().await {
            return self.progressed();
        }
        if job.rules.waits_for_sets && self.is_announcement_due() {
            return self.announce().await;
        }

        if let Some(next) = self.serve_retries().await {
            return next;
        }
        if let Some(next) = self.begin_steps().await {
            return next;
        }

        let is_waiting = |slot: &Slot| slot.wait().is_some() || matches!(slot.stage, Stage::Due);
        if !job.run().slots.values().any(is_waiting) {
            return NextStep::Idle(None);
        }
        match self.await_steps() {
            Some(next) => next,
            None if job.rules.waits_for_sets => self.suspend_if_idle().await,
            None => self.wait_for_one().await,
        }
    }

    fn progressed(&mut self) -> NextStep {
        self.quiet_since = Instant::now();
        self.is_announcement_stale = true;
        NextStep::Decide
    }

    /// Takes the next step toward passing the earliest outcome to the handler. Returns `None` if no call that the
    /// handler polls has an outcome.
    async fn hand_over(&mut self) -> Option<NextStep> {
        let (id, order, is_ready) = {
            let run = self.job.run();
            let (id, order, known) = run.next_outcome()?;
            (id, order, matches!(known, KnownPart::Ready(_)))
        };

        if let Some(next) = self.hold_back(order).await {
            return Some(next);
        }
        if !is_ready {
            return Some(self.prepare(id, order).await);
        }

        self.give_turn_and_watch_branch(id).await;
        Some(self.progressed())
    }

    /// Delays the outcome at `order` while the handler, busy with ordinary I/O, may still call a step or a wait that
    /// comes earlier in the recorded order.
    async fn hold_back(&mut self, order: Order) -> Option<NextStep> {
        let has_uncalled = {
            let run = &mut *self.job.run();
            run.history
                .has_uncalled_before(order, |name| run.names.contains(name))
        };

        if has_uncalled {
            let since = self.held_since.unwrap_or_else(Instant::now);
            let deadline = since + self.hold_budget;
            if Instant::now() < deadline {
                match self.probe().await {
                    None => return Some(NextStep::Decide),
                    Some(Activity::Busy | Activity::Unknown) => {
                        self.held_since = Some(since);
                        return Some(NextStep::Idle(Some(deadline)));
                    }
                    // A deploy may have put this call in front of the earlier steps, so those stay expected.
                    Some(Activity::AtRest) if self.held_since.is_none() => return None,
                    Some(Activity::AtRest) => {}
                }
            }
            self.job.run().history.skip_before(order);
        }

        let held = self
            .held_since
            .take()
            .map_or(Duration::ZERO, |since| since.elapsed());
        self.hold_budget = self.hold_budget.saturating_sub(held);
        None
    }

    /// Prepares the next outcome in order, if that outcome is a withheld error, a call that an earlier run dropped, or
    /// a `gather` whose children must be read. Later outcomes wait until this outcome is ready.
    async fn prepare(&mut self, id: CallId, order: Order) -> NextStep {
        let job = self.job;
        let error = {
            let run = job.run();
            let Some(Slot {
                name,
                stage: Stage::Known(_, known),
                ..
            }) = run.slots.get(&id)
            else {
                return NextStep::Decide;
            };
            match known {
                KnownPart::Ready(_) | KnownPart::Gathered(_) => None,
                KnownPart::Held(error) => Some((error.duplicate(), None)),
                KnownPart::Abandoned(deadline) if Instant::now() < *deadline => {
                    return NextStep::Idle(Some(*deadline));
                }
                KnownPart::Abandoned(_) => Some((not_dropped(job, name), Some(name.clone()))),
            }
        };

        match error {
            Some((error, Some(name))) if !job.claim.accepts_divergence => job.run().fail(id, &name, error),
            Some((error, _)) => match self.await_steps() {
                Some(next) => return next,
                None => job
                    .run()
                    .set_stage(id, Stage::Known(order, KnownPart::Ready(Err(error)))),
            },
            None => {
                if let Some(gathering) = PendingGather::new(job, id) {
                    gathering.recall().await;
                }
            }
        }
        NextStep::Decide
    }

    /// Lets one call take its outcome. If the handler does not poll the call now, the call is skipped until its next
    /// poll.
    async fn give_turn(&self, id: CallId) {
        let is_spawned = {
            let mut run = self.job.run();
            run.turn = Some(id);
            run.is_handing_over = true;
            run.slots
                .get(&id)
                .inspect(|slot| slot.wake())
                .is_some_and(|slot| slot.is_spawned)
        };

        self.task.blocked().await;
        let deadline = Instant::now() + PING_INTERVAL * u32::from(PINGS_MAX);
        while is_spawned && Instant::now() < deadline {
            let is_taken = !self.job.run().slots.contains_key(&id);
            sleep_until(Instant::now() + SPAWNED_PAUSE).await;
            if is_taken {
                break;
            }
        }

        let mut run = self.job.run();
        run.turn = None;
        run.is_handing_over = false;
        if let Some(slot) = run.slots.get_mut(&id) {
            slot.attention = Attention::Ignored;
            slot.wake();
        }
    }

    /// Advances one `Workflow::gather` call: adds its child jobs if the call is new, or records its outcome if the
    /// children have ended. Returns false if no call needs either.
    async fn serve_gather(&self) -> bool {
        let due = self
            .job
            .run()
            .slots
            .iter()
            .find_map(|(id, slot)| match (&slot.request, &slot.stage) {
                (Request::Gather(_), Stage::New) => Some((*id, true)),
                (Request::Gather(_), Stage::ChildrenEnded) => Some((*id, false)),
                _ => None,
            });
        let Some((id, is_new)) = due else { return false };

        match PendingGather::new(self.job, id) {
            Some(_) if is_new && self.return_job_if_stopping() => {}
            Some(gathering) if is_new => gathering.begin().await,
            Some(gathering) => gathering.end().await,
            None => {}
        }
        true
    }

    /// Stops the run if this is a workflow and the worker is stopping, so that another worker can continue at once.
    /// Returns whether the run was stopped.
    fn return_job_if_stopping(&self) -> bool {
        let hands_back = self.job.rules.ends_between_steps && self.job.stopping();
        if hands_back {
            self.job.run().stop(Stop::Retry(JobError::snooze(Duration::ZERO)));
        }
        hands_back
    }

    /// Pings (wakes) the running steps, and idles until the next ping. Returns `None` if no step is running. A step
    /// that the handler does not poll after [`PINGS_MAX`] pings no longer counts as running.
    fn await_steps(&mut self) -> Option<NextStep> {
        let mut run = self.job.run();
        if self.pinged_at.elapsed() >= PING_INTERVAL {
            self.pinged_at = Instant::now();
            for slot in run
                .slots
                .values_mut()
                .filter(|slot| slot.is_running() && slot.waker.is_some())
            {
                slot.pings += 1;
                slot.wake();
            }
        }

        run.has_running_step()
            .then_some(NextStep::Idle(Some(self.pinged_at + PING_INTERVAL)))
    }

    /// Detects which calls the handler still polls, and whether the handler awaits anything else. Returns `None` if the
    /// run changed during the probe.
    async fn probe(&self) -> Option<Activity> {
        let changes = {
            let mut run = self.job.run();
            for slot in run
                .slots
                .values_mut()
                .filter(|slot| slot.is_polled() && !slot.is_spawned)
            {
                slot.attention = Attention::Probed;
                slot.wake();
            }
            run.changes
        };

        self.task.renew_waker();
        self.task.blocked().await;

        let mut run = self.job.run();
        let mut own_wakers = run.stop_watchers;
        let mut has_other_wakers = false;
        for slot in run.slots.values_mut() {
            if slot.attention == Attention::Probed {
                slot.attention = Attention::Ignored;
            } else if slot.waker.as_ref().is_some_and(|waker| self.task.owns(waker)) {
                own_wakers += 1;
            } else {
                has_other_wakers |= slot.is_polled();
            }
        }

        let activity = match (has_other_wakers, self.task.waker_clones() > own_wakers) {
            (true, _) => Activity::Unknown,
            (false, true) => Activity::Busy,
            (false, false) => Activity::AtRest,
        };
        (run.changes == changes).then_some(activity)
    }

    /// Waits until the handler is at rest, but only until `limit` after its last progress. Returns `None` when the
    /// engine can go on.
    async fn await_rest(&self, limit: Duration) -> Option<NextStep> {
        let deadline = self.quiet_since + limit;
        match self.probe().await {
            None => Some(NextStep::Decide),
            Some(Activity::AtRest) => None,
            Some(Activity::Busy | Activity::Unknown) => {
                (Instant::now() < deadline).then_some(NextStep::Idle(Some(deadline)))
            }
        }
    }

    fn is_announcement_due(&self) -> bool {
        let run = self.job.run();
        // The server passes on the next message only when it learns that the handler has seen all outcomes.
        if self.is_announcement_stale && run.awaits_message() {
            return true;
        }

        let waits = run.waits();
        waits != self.announced || !waits.is_empty() && self.announced_at.elapsed() >= ANNOUNCE_INTERVAL
    }

    /// Sends the pending waits to the server, which starts their timers and returns the waits that are over. The worker
    /// keeps the lease.
    async fn announce(&mut self) -> NextStep {
        let job = self.job;
        if self.earlier_waits.is_none() {
            self.earlier_waits = match self.probe().await {
                None => return NextStep::Decide,
                Some(Activity::AtRest) => Some(Vec::new()),
                Some(Activity::Busy | Activity::Unknown) => Some(job.lease.pending_waits().await),
            };
        }

        let (waits, seen) = {
            let run = job.run();
            self.earlier_waits
                .iter_mut()
                .for_each(|waits| waits.retain(|wait| !run.names.contains(&wait.name)));
            (run.waits(), run.seen_by_waits())
        };

        let any = waits
            .iter()
            .chain(self.earlier_waits.iter().flatten())
            .cloned()
            .collect();
        match job
            .lease
            .wait(&Waits::Any {
                any,
                seen,
                stay: true,
                cancelling: false,
            })
            .await
        {
            Ok(answer) => self.end_waits(&answer.over).await,
            Err(error) => job.run().stop(Stop::from_error(refused(error))),
        }

        if waits != self.announced {
            self.quiet_since = Instant::now();
        }
        self.announced = waits;
        self.announced_at = Instant::now();
        self.is_announcement_stale = false;

        // Forget the waits that are over, because the server has dropped them too.
        let run = job.run();
        let is_pending = |name: &str| {
            run.slots
                .values()
                .all(|slot| slot.name != name || slot.wait().is_some())
        };
        self.announced.retain(|wait| is_pending(&wait.name));
        NextStep::Decide
    }

    /// Processes the named waits, which the server reported as over: reads the new signals, messages and timers,
    /// marks each affected `gather` as ready to be recorded, and each affected step as due.
    async fn end_waits(&mut self, names: &[String]) {
        if names.is_empty() {
            return;
        }
        self.earlier_waits
            .iter_mut()
            .for_each(|waits| waits.retain(|wait| !names.contains(&wait.name)));

        let refreshed = recording::refresh(self.job).await;
        let mut run = self.job.run();
        if let Err(error) = refreshed {
            return run.stop(Stop::from_error(error));
        }

        for slot in run.slots.values_mut().filter(|slot| names.contains(&slot.name)) {
            match (&slot.request, &slot.stage) {
                (Request::Gather(_), Stage::Waiting) => slot.stage = Stage::ChildrenEnded,
                (Request::Step(_), Stage::Waiting) => slot.stage = Stage::Due,
                _ => {}
            }
        }
    }

    /// Suspends a workflow that has nothing left to do but wait.
    async fn suspend_if_idle(&mut self) -> NextStep {
        let Some(activity) = self.probe().await else {
            return NextStep::Decide;
        };

        let busy_timeout = match activity {
            Activity::AtRest => Duration::ZERO,
            Activity::Busy => self.busy_timeout(BUSY_TIMEOUT),
            Activity::Unknown => self.busy_timeout(UNKNOWN_ACTIVITY_TIMEOUT),
        };
        let deadline = self.quiet_since + busy_timeout;
        let next_announcement = self.announced_at + ANNOUNCE_INTERVAL;

        // A wait that lost a `select!` may still be pending. If the handler polls no wait, the handler is not waiting,
        // so do not suspend.
        if self.polled_wait().is_none() {
            self.quiet_since = Instant::now();
            return NextStep::Idle(Some(next_announcement));
        }
        if Instant::now() < deadline && !self.return_job_if_stopping() {
            return NextStep::Idle(Some(deadline.min(next_announcement)));
        }

        if self.is_announcement_stale {
            return self.announce().await;
        }

        self.last_activity = activity;
        let mut run = self.job.run();
        let stop = run
            .reject_after_transaction()
            .map_or_else(Stop::Mistake, |()| Stop::Rest);
        run.stop(stop);
        NextStep::Decide
    }

    fn busy_timeout(&self, usual: Duration) -> Duration {
        let busy_timeout = usual.max(self.job.carryover.busy_timeout(&self.job.key()));
        self.job
            .timeout()
            .map_or(busy_timeout, |timeout| busy_timeout.min(timeout / 2))
    }

    fn polled_wait(&self) -> Option<(CallId, Wait)> {
        let run = self.job.run();
        let mut polled = run.slots.iter().filter(|(_, slot)| slot.is_polled());
        polled.find_map(|(id, slot)| Some((*id, slot.wait()?.clone())))
    }

    /// Sends a single wait to the server, for a handler that is not a workflow and so waits for one thing at a time.
    /// The request ends the lease, unless the wait is already over.
    async fn wait_for_one(&mut self) -> NextStep {
        let job = self.job;
        job.lease.flush_progress().await;
        if self.probe().await.is_none() || job.run().is_busy() {
            return NextStep::Decide;
        }

        let Some((id, wait)) = self.polled_wait() else {
            return NextStep::Idle(None);
        };

        let name = wait.name.clone();
        let allowed = job.run().reject_after_transaction();
        let answer = match allowed {
            Ok(()) => job.lease.wait(&Waits::One(wait)).await.map_err(refused),
            Err(error) => Err(error),
        };

        match answer {
            _ if job.lease.is_released() => job.run().stop(Stop::Released),
            Ok(_) => {
                self.end_waits(&[name]).await;
                // If the wait is still pending, the responding node may not have the signal yet, so pause before
                // retrying.
                if job.run().slots.get(&id).is_some_and(|slot| slot.wait().is_some()) {
                    sleep_until(Instant::now() + PING_INTERVAL).await;
                }
            }
            Err(error) => job.run().fail(id, &name, error),
        }
        NextStep::Decide
    }

    /// Lets the running steps finish, and then makes all pending calls return an error so that the handler returns.
    fn wind_down(&mut self) -> NextStep {
        if let Some(next) = self.await_steps() {
            return next;
        }

        let mut run = self.job.run();
        if run.has_handler_ended && run.stop.is_none() || self.job.lease.halt_reason().is_some() {
            return NextStep::End;
        }

        let Some(raised_at) = run.raised_at else {
            self.last_waits = (run.waits(), run.seen_by_waits());
            self.was_shielded = self.job.lease.is_cancelling()
                && !run.history.has_cancellation
                && !run.awaits_interruptible_call();
            self.task.take_self_wakeup();
            run.raised_at = Some(Instant::now());
            run.wake_all();
            return NextStep::Decide;
        };

        if run.has_handler_ended {
            return NextStep::End;
        }
        if raised_at.elapsed() < UNWIND_LIMIT {
            return NextStep::Idle(Some(raised_at + UNWIND_LIMIT));
        }
        run.note_reaction();
        NextStep::End
    }

    async fn conclude(&mut self, ended: Option<Result<(), JobError>>) -> Result<(), JobError> {
        let job = self.job;
        if job.lease.halt_reason().is_some() && (ended.is_none() || job.run().stop.is_some()) {
            return Err(attempt_ended());
        }

        self.report_path_change(ended.as_ref()).await;

        let room = match &job.run().stop {
            Some(Stop::Retry(error) | Stop::Mistake(error)) => return Err(error.duplicate()),
            Some(Stop::Released) => return Err(JobError::suspended()),
            Some(Stop::Room(room)) => Some(room.clone()),
            Some(Stop::Rest) | None => None,
        };
        if job.run().stop.is_some() {
            return Err(self.suspend(room).await);
        }

        let ended = ended.unwrap_or_else(|| Err(attempt_ended()));
        if ended.as_ref().err().is_none_or(JobError::is_cancelled) && job.lease.halt_reason().is_none() {
            Engine::check_shielded_steps(&job.run())?;
        }

        ended?;
        job.check_path()
    }

    /// Suspends the job by sending the pending waits, which releases the lease. The handler has returned or been
    /// dropped by now, so it cannot overlap with a run on another worker.
    async fn suspend(&mut self, room: Option<Wait>) -> JobError {
        let job = self.job;
        let again = JobError::snooze(Duration::ZERO);

        if room.is_none() && self.awaits_something_else() {
            return again;
        }

        let reaction = job.run().reaction.filter(|reaction| *reaction > PROMPT_REACTION);
        if let Some(reaction) = reaction
            && room.is_none()
            && self.last_activity != Activity::AtRest
        {
            // The handler reacted slowly, so a branch was still working and may not need these waits at all. Rerun the
            // job with a longer busy timeout.
            let busy_timeout = self.quiet_since.elapsed() + reaction + Duration::from_secs(1);
            if job.carryover.extend_busy_timeout(&job.key(), busy_timeout) {
                return again;
            }
        }

        job.carryover.reset_busy_timeout(&job.key());
        let (mut any, seen) = mem::take(&mut self.last_waits);
        let waits = match room {
            Some(room) if !job.rules.waits_for_sets => Waits::One(room),
            room => {
                any.extend(room);
                Waits::Any {
                    any,
                    seen,
                    stay: false,
                    cancelling: self.was_shielded,
                }
            }
        };

        // Keep the history first, because this worker may claim the job again before the response arrives.
        recording::keep_history(job, seen);
        job.lease.flush_progress().await;

        match job.lease.wait(&waits).await {
            Ok(_) if job.lease.is_released() => JobError::suspended(),
            // A wait ended while the handler was unwinding, so the job runs again at once.
            Ok(_) => again,
            Err(error) => refused(error),
        }
    }

    /// Returns whether a branch of the unwound handler was awaiting something that the job's parts do not control, such
    /// as a semaphore that other jobs share. A suspension would cut that branch off, so the job runs again and stays for
    /// twice as long.
    ///
    /// A branch that only queued behind the handler's own waits was woken when those returned and released their permits.
    fn awaits_something_else(&self) -> bool {
        let job = self.job;
        if !job.tracks_steps() || self.last_activity != Activity::Busy || self.task.take_self_wakeup() {
            return false;
        }

        let busy_timeout = 2 * BUSY_TIMEOUT.max(job.carryover.busy_timeout(&job.key()));
        job.carryover
            .set_busy_timeout(&job.key(), busy_timeout.min(BUSY_TIMEOUT_MAX));
        tracing::warn!(
            ?job,
            "the handler awaits something besides its steps and waits, so the job cannot be suspended and runs again; \
             move long work into a step"
        );
        true
    }
}

impl<'a> OpenRun<'a> {
    fn new(job: &'a Claimed) -> Self {
        job.run().is_open = true;
        Self(job)
    }
}

impl Drop for OpenRun<'_> {
    fn drop(&mut self) {
        let mut run = self.0.run();
        run.is_open = false;
        run.wake_all();
    }
}

/// Fails if the job is being cancelled, and the handler cannot clean up.
fn check_can_clean_up(job: &Claimed) -> Result<(), JobError> {
    if job.lease.is_cancelling() && !job.tracks_steps() {
        return Err(JobError::unsupported(
            "the job is being cancelled, and only a workflow can clean up",
        ));
    }
    Ok(())
}

/// Returns the error for a step or wait that the handler awaits in this run, although an earlier run dropped it
/// unfinished.
fn not_dropped(job: &Claimed, name: &str) -> JobError {
    let code = if job.claim.accepts_divergence {
        "abandoned"
    } else {
        "diverged"
    };
    let message = format!("an earlier run dropped {name} before it had ended, but this run awaits it");
    JobError::permanent(code, message)
}

pub(crate) async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}
