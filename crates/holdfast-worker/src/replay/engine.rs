//! The replay engine, which reruns a handler against its recorded steps and waits. The engine runs in the same task as
//! the handler, and makes one decision at a time whenever the handler is blocked.
//!
//! [`Engine::decide`] lists the decisions in order of priority. A first run takes the same path as a replay, so that
//! both see outcomes in the same order.

mod branches;
mod paths;
mod steps;
mod undos;

use std::future::pending;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep_until};

use crate::client::part::{ROLLBACK, Wait, WaitKind, Waits};
use crate::replay::gather::PendingGather;
use crate::replay::handler_task::{Awaits, HandlerTask, Poller};
use crate::replay::job::Claimed;
use crate::replay::lease::refused;
use crate::replay::path::diverged;
use crate::replay::recording;
use crate::replay::run::{CallId, Stop, attempt_ended};
use crate::replay::slot::{Attention, KnownPart, Request, Role, Slot, Stage};
use crate::replay::thresholds::{BUSY_TIMEOUT, SPAWNED_PAUSE};
use crate::values::error::JobError;

/// Interval at which a running job checks with the server whether a wait is over.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The engine's next action after a decision.
enum Next {
    Decide,
    /// Wait for a change in the run, or until the deadline if there is one.
    Idle(Option<Instant>),
    End,
}

/// The result of one kind of decision: the next action, or `Continue` if there was nothing of that kind to do.
type Flow<T = ()> = ControlFlow<Next, T>;

struct Engine<'a> {
    job: &'a Claimed,
    task: &'a HandlerTask,
    /// The notification on which the handler is dropped while the undos of a cancel go on.
    left: &'a Notify,
    /// The run's count of changes when the current decision began. A spawned task can change the run at any time.
    changes: u64,
    /// The time of the handler's last progress.
    quiet_since: Instant,
    /// The sequence number below which no outcome waits for a busy handler any more.
    held_until: u32,
    /// Whether a busy handler has used up its time to reach the landmarks.
    is_overdue: bool,
    /// The pending waits that were last sent ("announced") to the server, at `announced_at`.
    announced: Vec<Wait>,
    announced_at: Instant,
}

/// A guard that closes the run when the engine finishes or is dropped, so that calls in spawned tasks fail.
struct OpenRun<'a>(&'a Claimed);

/// Runs a handler together with the engine. Returns the handler's result, or else the reason that the run has stopped.
pub(crate) async fn drive(
    job: &Claimed,
    handler: impl Future<Output = Result<(), JobError>>,
) -> Result<(), JobError> {
    job.run().is_open = true;
    let _open = OpenRun(job);
    if let Err(error) = Box::pin(recording::load(job)).await {
        job.run().stop(Stop::Error(error.duplicate()));
        return Err(error);
    }

    let task = HandlerTask::default();
    let left = Notify::new();
    let mut engine = Engine {
        job,
        task: &task,
        left: &left,
        changes: 0,
        quiet_since: Instant::now(),
        held_until: 0,
        is_overdue: false,
        announced: Vec::new(),
        announced_at: Instant::now(),
    };

    let observe = |awaits: Awaits| {
        let run = &mut *job.run();
        let handed = run.turn.as_ref().map(|(_, name)| name.as_str());
        run.path.follow(&awaits, handed, &run.history);

        // A rollback may be waiting for the end of this I/O.
        if run.is_releasing && awaits.after < awaits.before {
            run.change();
        }
    };
    let handled = async {
        tokio::select! {
            biased;
            () = left.notified() => {}
            result = task.run(handler, observe) => {
                let is_final = result.as_ref().err().is_none_or(|error| job.is_final(error));
                job.run().end_handler(result, is_final);
            }
        }
        pending().await
    };

    tokio::select! {
        biased;
        () = handled => {}
        // A handler that uses up Tokio's cooperative budget in each poll must not starve the branches or the engine.
        never = unconstrained(branches::serve(job)) => match never {},
        () = Box::pin(unconstrained(engine.serve())) => {}
    }

    let mut run = job.run();
    match (run.verdict(), &run.retried) {
        // Middleware gets the error of a step that will be retried, instead of the suspension.
        (Some(error), Some((_, retried))) if error.code().is_none() => Err(retried.duplicate()),
        (Some(error), _) => Err(error),
        (None, _) => run.ended.take().unwrap_or_else(|| Err(attempt_ended())),
    }
}

impl Engine<'_> {
    async fn serve(&mut self) {
        let lease = &self.job.lease;
        let changed = Arc::clone(&self.job.run().changed);
        loop {
            let has_calls = !self.job.run().slots.is_empty() || self.job.run().is_undoing;
            if has_calls {
                self.task.blocked().await;
            }

            let was_cancelling = lease.is_cancelling();
            match self.decide().await.break_value().unwrap_or(Next::Idle(None)) {
                Next::Decide => {}
                Next::Idle(deadline) => tokio::select! {
                    biased;
                    () = changed.notified() => {}
                    () = lease.until_cancelling(), if !was_cancelling => {}
                    () = until(deadline) => {}
                },
                Next::End => return,
            }
        }
    }

    async fn decide(&mut self) -> Flow {
        let job = self.job;
        self.changes = job.run().changes;
        if job.run().has_unrecorded() {
            recording::record(job).await;

            // A record resets the server's deadline to the job's timeout, so the steps' own timeouts are sent again.
            self.publish_running_steps();
            if job.lease.steps.last_deadline().is_some() && !job.lease.has_ended() {
                self.send_running_steps().await;
            }
            return self.progressed();
        }

        self.note_cancel();
        self.publish_running_steps();
        self.unblock_undo()?;
        if job.run().is_stopping() {
            self.await_steps().await?;
            self.mark_late().await?;
            self.leave().await;
            return Break(Next::End);
        }

        self.reject_concurrent_receive()?;
        self.overtake_calls()?;
        self.hand_over().await?;
        self.mark_late().await?;
        self.check_path().await?;
        self.release_undos().await?;
        self.serve_gather().await?;
        self.announce().await?;
        self.mark_new_steps().await?;
        self.begin_steps().await?;
        self.finish_rollback().await?;
        self.rest().await
    }

    fn progressed(&mut self) -> Flow {
        self.quiet_since = Instant::now();
        Break(Next::Decide)
    }

    /// Stops a run in which a `receive` or `select` is pending beside another wait, because either could overtake or
    /// swallow the other's event.
    fn reject_concurrent_receive(&self) -> Flow {
        let mut run = self.job.run();
        let waits: Vec<_> = run
            .slots
            .values()
            .filter(|slot| slot.is_handlers_wait())
            .collect();
        let Some(index) = waits.iter().position(|slot| slot.takes_message()) else {
            return Continue(());
        };
        if waits.len() == 1 || run.ended.is_some() || run.open_rollbacks > 0 {
            return Continue(());
        }

        let receive = waits[index].name.clone();
        let other = &waits[usize::from(index == 0)].name;
        let message = format!("{receive} is pending beside {other}; wait for both with one `select`");
        run.mistake(JobError::permanent("concurrent_receive", message).in_step(&receive));
        Break(Next::Decide)
    }

    /// Takes the next step toward passing on the earliest outcome. Later outcomes wait until that outcome is ready.
    async fn hand_over(&mut self) -> Flow {
        let job = self.job;
        let Some((id, order)) = job.run().next_outcome() else {
            return Continue(());
        };
        self.hold_back(order).await?;
        self.await_drop(id)?;

        match PendingGather::new(job, id).filter(PendingGather::needs_recall) {
            Some(gather) => gather.recall().await,
            None => self.give_turn(id).await,
        }
        self.progressed()
    }

    /// Continues unless an earlier run has dropped the call. This run must then drop the call too.
    fn await_drop(&self, id: CallId) -> Flow {
        let mut run = self.job.run();
        let Some(slot) = run.slots.get(&id) else {
            return Break(Next::Decide);
        };
        let Stage::Known(order, KnownPart::Abandoned(deadline)) = slot.stage else {
            return Continue(());
        };
        if Instant::now() < deadline {
            return Break(Next::Idle(Some(deadline)));
        }

        let name = slot.name.clone();
        let cause = format!("an earlier run dropped {name} before it had ended, but this run awaits it");
        if self.job.claim.accepts_divergence {
            let error = JobError::permanent("abandoned", cause);
            run.set_stage(id, Stage::Known(order, KnownPart::Ready(Err(error))));
        } else {
            run.fail(id, &name, diverged(&cause));
        }
        Break(Next::Decide)
    }

    /// Lets one call take its outcome. If the handler does not poll the call now, the call is skipped until its next
    /// poll.
    async fn give_turn(&self, id: CallId) {
        let is_spawned = {
            let run = &mut *self.job.run();
            let Some(slot) = run.slots.get(&id) else { return };
            run.turn = Some((id, slot.name.clone()));
            run.path.race = None;
            slot.wake();
            slot.poller == Poller::Spawned && slot.role == Role::Handler
        };

        self.task.blocked().await;
        if is_spawned {
            self.await_spawned(|call, _| call == id).await;
        }

        let mut run = self.job.run();
        run.turn = None;
        if let Some(slot) = run.slots.get_mut(&id) {
            slot.attention = Attention::Ignored;
            slot.wake();
        }
    }

    /// Waits until the chosen calls in spawned tasks have returned, and their tasks have had time to react.
    async fn await_spawned(&self, is_chosen: impl Fn(CallId, &Slot) -> bool) {
        let deadline = Instant::now() + BUSY_TIMEOUT;
        let mut is_pending = true;
        while is_pending && Instant::now() < deadline {
            is_pending = self.job.run().slots.iter().any(|(id, slot)| is_chosen(*id, slot));
            sleep_until(Instant::now() + SPAWNED_PAUSE).await;
        }
    }

    /// Advances one `Workflow::gather` call: adds its child jobs if the call is new, or records its outcome if the
    /// children have ended.
    async fn serve_gather(&mut self) -> Flow {
        let Some(gather) = PendingGather::next(self.job) else {
            return Continue(());
        };

        if gather.is_new {
            self.return_job_if_stopping()?;
            gather.begin().await;
        } else {
            gather.end().await;
        }
        self.progressed()
    }

    /// Stops the run if the worker is stopping, so that another worker can continue at once.
    fn return_job_if_stopping(&self) -> Flow {
        if !self.job.stopping() {
            return Continue(());
        }
        self.job.run().run_again();
        Break(Next::Decide)
    }

    /// Sends the pending waits to the server if they have changed or are due for a poll. The server starts their timers
    /// and returns the waits that are over. The worker keeps the lease.
    async fn announce(&mut self) -> Flow {
        let job = self.job;
        let waits = job.run().waits();

        // The server passes on the next message only when it learns that the handler has seen all outcomes.
        let is_stale = self.announced_at < self.quiet_since && waits.any.iter().any(Wait::takes_message);
        let is_due = waits.any != self.announced || is_stale || self.announced_at.elapsed() >= POLL_INTERVAL;
        if !is_due || waits.any.is_empty() && (self.announced.is_empty() || job.run().ended.is_some()) {
            return Continue(());
        }

        match job.lease.wait(&waits).await {
            Ok(response) => {
                if waits.any != self.announced {
                    self.quiet_since = Instant::now();
                }
                self.announced = waits.any;
                self.announced.retain(|wait| !response.over.contains(&wait.name));
                self.announced_at = Instant::now();
                self.end_waits(&response.over).await;
            }
            Err(error) => job.run().stop(Stop::Error(refused(error))),
        }
        Break(Next::Decide)
    }

    /// Reads the signals, messages and timers of the waits that are over, and advances the calls that have no such part.
    async fn end_waits(&self, names: &[String]) {
        if names.is_empty() {
            return;
        }

        let refreshed = recording::refresh(self.job).await;
        let run = &mut *self.job.run();
        if let Err(error) = refreshed {
            return run.stop(Stop::Error(error));
        }

        let have_children_ended = run.is_cancelled && names.iter().any(|name| name == ROLLBACK);
        for slot in run.slots.values_mut() {
            let is_over = names.contains(&slot.name) || slot.is_gather() && have_children_ended;
            if is_over && matches!(slot.stage, Stage::Waiting) {
                slot.stage = match (&slot.request, slot.role) {
                    (Request::Wait(_), Role::Undo) => Stage::Known((0, 0), KnownPart::Ready(Ok(Vec::new()))),
                    (Request::Wait(_), _) => Stage::Waiting,
                    _ => Stage::Due,
                };
            }
        }
    }

    /// Suspends or ends a run in which nothing can begin.
    async fn rest(&mut self) -> Flow {
        let job = self.job;
        let has_waits = !job.run().waits().any.is_empty();
        let is_stalled = job.run().any(|slot| matches!(slot.stage, Stage::Due));
        if !has_waits && !is_stalled && !job.run().is_cancelled && job.run().serves_handler() {
            return Continue(());
        }

        self.await_steps().await?;
        if has_waits {
            return self.suspend_if_idle().await;
        }
        if job.run().is_cancelled && !job.run().is_undoing {
            return self.finish_cancel().await;
        }
        if job.run().ended.is_none() || job.run().is_undoing {
            return Continue(());
        }

        if let Err(error) = job.check_path() {
            job.run().stop(Stop::Error(error));
        }
        Break(Next::End)
    }

    async fn suspend_if_idle(&mut self) -> Flow {
        let job = self.job;
        let next_poll = self.announced_at + POLL_INTERVAL;

        // A wait that lost a `select!` may still be pending. If the handler polls no call, the handler is not waiting.
        if !job.run().is_waiting() {
            self.quiet_since = Instant::now();
            return Break(Next::Idle(Some(next_poll)));
        }
        if !job.run().is_undoing
            && let Break(next) = self.await_rest(self.extended(BUSY_TIMEOUT)).await
        {
            let Next::Idle(deadline) = next else {
                return Break(next);
            };
            self.return_job_if_stopping()?;
            return Break(Next::Idle(deadline.min(Some(next_poll))));
        }

        let mut run = job.run();
        let mut allowed = run.reject_after_transaction();
        if run.serves_handler() && !run.is_cancelled {
            allowed = allowed.and(run.path.check_rollbacks());
        }
        match allowed {
            Ok(()) => run.suspend(None),
            Err(error) => run.stop(Stop::Error(error)),
        }
        Break(Next::Decide)
    }

    /// Returns a timeout, or the longer one that earlier runs of this job have needed, within the job's own timeout.
    fn extended(&self, usual: Duration) -> Duration {
        let extended = usual.max(self.job.carryover.busy_timeout(&self.job.key()));
        self.job
            .timeout()
            .map_or(extended, |timeout| extended.min(timeout / 2))
    }

    /// Continues if no step is running. The handler may stop polling a step at any time, so that is checked regularly.
    async fn await_steps(&self) -> Flow {
        if self.job.run().any(Slot::is_running) {
            self.probe().await?;
            let next_poll = Instant::now() + POLL_INTERVAL;
            let release = self.job.run().release_deadline().unwrap_or(next_poll);
            return Break(Next::Idle(Some(next_poll.min(release))));
        }
        self.check_unchanged()
    }

    fn check_unchanged(&self) -> Flow {
        if self.job.run().changes != self.changes {
            return Break(Next::Decide);
        }
        Continue(())
    }

    /// Continues with true if the handler is at rest, and with false once `limit` has passed since its last progress.
    async fn await_rest(&self, limit: Duration) -> Flow<bool> {
        let is_at_rest = self.job.run().ended.is_some()
            || self.probe().await? == Poller::Handler && self.task.awaits() == 0;
        let deadline = self.quiet_since + limit;
        if is_at_rest || deadline <= Instant::now() {
            return Continue(is_at_rest);
        }
        Break(Next::Idle(Some(deadline)))
    }

    /// Detects which calls the handler still polls. Continues with the least visible of their pollers, unless the run has
    /// changed meanwhile.
    async fn probe(&self) -> Flow<Poller> {
        for slot in self.job.run().slots.values_mut() {
            if slot.is_polled() && slot.poller != Poller::Spawned {
                slot.attention = Attention::Probed;
                slot.wake();
            }
        }
        self.task.renew_waker().await;

        let mut has_ignored_call = false;
        for slot in self.job.run().slots.values_mut() {
            if slot.attention == Attention::Probed {
                slot.attention = Attention::Ignored;
                has_ignored_call = true;
            }
        }
        if has_ignored_call {
            return Break(Next::Decide);
        }

        self.check_unchanged()?;
        Continue(self.job.run().poller())
    }

    /// Makes the handler's calls return an error, and lets the handler run until it returns or blocks. It is then dropped.
    ///
    /// A suspension must not cut off a timer, a socket, or a semaphore that other jobs share. If the handler awaits such
    /// a thing, which the end of its own calls does not complete, the job runs again and stays for twice as long.
    async fn leave(&self) {
        let job = self.job;
        let poller = job.run().poller();
        let is_voluntary = |waits: &Waits| waits.any.iter().all(|wait| wait.awaited != WaitKind::Room);
        let is_suspension = matches!(&job.run().stop, Some(Stop::Suspension(waits)) if is_voluntary(waits))
            && job.run().serves_handler();
        let may_be_busy = is_suspension
            && (poller != Poller::Handler || self.task.awaits() > 0 && self.task.awaits_resource().await);

        let awaits = self.task.awaits();
        self.task.take_self_wakeup();
        job.run().close();
        if poller == Poller::Spawned {
            self.await_spawned(|_, slot| slot.poller == Poller::Spawned && slot.role == Role::Handler)
                .await;
        }
        self.task.blocked().await;

        let has_returned = job.run().ended.is_some();
        let has_dropped_rival =
            (has_returned || self.task.awaits() < awaits) && !self.task.take_self_wakeup();
        let is_busy = may_be_busy
            && match poller {
                // The calls were in a race with something else, which their end has dropped instead of completing it.
                Poller::Handler if has_dropped_rival => true,
                Poller::Handler | Poller::Spawned => !has_returned && self.task.awaits_resource().await,
                Poller::Nested => !has_returned,
            };

        if is_busy {
            tracing::warn!(
                ?job,
                "the handler awaits something besides its steps and waits, so the job cannot be suspended and runs again; \
                 move long work into a step"
            );
            job.carryover
                .set_busy_timeout(job.key(), Some(2 * self.extended(BUSY_TIMEOUT)));
            job.run().stop = Some(Stop::Error(JobError::snooze(Duration::ZERO)));
        } else if is_suspension {
            job.carryover.set_busy_timeout(job.key(), None);
        }
    }
}

impl Drop for OpenRun<'_> {
    fn drop(&mut self) {
        self.0.run().close();
    }
}

pub(crate) async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}
