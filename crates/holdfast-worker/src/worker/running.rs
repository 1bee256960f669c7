//! Supervision of one attempt from the heartbeat thread. The attempt waits until its circuit breaker admits the job,
//! runs on its own thread, and is stopped or abandoned when it must end.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::client::trace::Span;
use crate::replay::engine::until;
use crate::replay::lease::Halt;
use crate::replay::phase::{CurrentPhase, Phase};
use crate::values::error::{JobError, TIMEOUT_SECONDS_MAX, whole_seconds};
use crate::values::stack;
use crate::worker::attempt::{Attempt, AttemptOutcome};
use crate::worker::breaker::{Breakers, Circuit, Turn};
use crate::worker::cancel_checks::CancelChecks;
use crate::worker::event::Observer;
use crate::worker::handler::{Handler, Middleware};
use crate::worker::ledger::Ledger;
use crate::worker::notice::Notice;

/// Maximum time that a dropped handler may take to clean up.
const CLEANUP_LIMIT: Duration = Duration::from_secs(2);
/// Maximum time that a stopping worker may take to drop its handlers and return their jobs to the server.
pub(crate) const RETURN_LIMIT: Duration = CLEANUP_LIMIT.saturating_add(Duration::from_secs(2));
/// Maximum expected delay between the server delivering a job and the worker receiving the job. The server counts a
/// timeout from the delivery, so the lease may end this much before the worker's own timer fires.
const DELIVERY_DELAY_MAX: Duration = Duration::from_millis(500);
/// Snooze duration for a job that has spent a tenth of its timeout waiting to start, for example behind a circuit
/// breaker.
const POSTPONEMENT: Duration = Duration::from_secs(30);

/// The permit to run a job, or the outcome of a job that does not start.
pub(crate) type Admission = Result<Turn, AttemptOutcome>;

/// State shared by all attempts of a worker.
pub(crate) struct WorkerState {
    /// The runtime that drives the handlers' sockets and timers.
    pub(crate) application: Handle,
    pub(crate) middleware: Vec<Middleware>,
    pub(crate) observer: Observer,
    pub(crate) phase: CurrentPhase,
    pub(crate) breakers: Breakers,
    pub(crate) cancel_checks: CancelChecks,
    /// A channel that is notified whenever an attempt times out.
    pub(crate) timeouts: watch::Sender<()>,
    /// Whether the application's runtime has run no task for a long time.
    pub(crate) is_stuck: AtomicBool,
    pub(crate) abandoned: watch::Sender<usize>,
}

pub(crate) struct RunningAttempt<L> {
    pub(crate) attempt: Arc<Attempt<L>>,
    pub(crate) handler: Arc<Handler<L>>,
    /// The job's circuit breakers. A failure hook has none.
    pub(crate) circuit: Option<Circuit>,
    pub(crate) shared: Arc<WorkerState>,
    pub(crate) claimed_at: Instant,
}

impl<L: Ledger> RunningAttempt<L> {
    /// Runs the attempt and reports the outcome.
    pub(crate) async fn work(&self, admitted: impl Future<Output = Admission>) {
        let span = Span::for_attempt(&self.attempt.job.delivery());
        let ending = tokio::select! {
            biased;
            ending = self.run(admitted, &span) => ending,
            never = Box::pin(self.shared.cancel_checks.watch(&self.attempt.job)) => match never {},
        };

        let code = self.attempt.report(ending, self.handler.backoff).await;
        span.end(code.as_deref());
    }

    async fn run(&self, admitted: impl Future<Output = Admission>, span: &Span) -> AttemptOutcome {
        let lease = &self.attempt.job.lease;
        let own_timeout = self.attempt.job.claim.timeout_seconds.map(duration);

        let turn = tokio::select! {
            biased;
            halt = lease.halted() => return AttemptOutcome::Halted(halt),
            () = self.shared.phase.reached(Phase::Stopping) => Err(AttemptOutcome::Halted(Halt::Stopping)),
            turn = admitted => turn,
            () = until(own_timeout.map(|timeout| self.claimed_at + timeout / 10)) => {
                Err(AttemptOutcome::Failed(JobError::snooze(POSTPONEMENT)))
            }
        };
        let _turn = match turn {
            Ok(turn) => turn,
            Err(ending) => return ending,
        };

        let deadline = own_timeout.map(|timeout| self.claimed_at + timeout);
        let deadline = deadline.or_else(|| self.start_handler_timeout());
        let ending = self.supervise(deadline, span).await;
        self.record(&ending);
        ending
    }

    /// Starts the handler's timeout, if there is one, and returns the deadline. Time spent waiting for the circuit
    /// breaker's permit does not count.
    fn start_handler_timeout(&self) -> Option<Instant> {
        let seconds = self.handler.timeout_seconds?;
        let since_delivery = seconds.saturating_add(whole_seconds(self.claimed_at.elapsed()).max(1));
        let lease = &self.attempt.job.lease;
        lease.set_timeout(since_delivery.min(TIMEOUT_SECONDS_MAX));
        Some(Instant::now() + duration(seconds))
    }

    async fn supervise(&self, deadline: Option<Instant>, span: &Span) -> AttemptOutcome {
        let lease = &self.attempt.job.lease;
        let mut thread = match self.start_thread(span.clone()) {
            Ok(thread) => thread,
            Err(error) => return AttemptOutcome::Failed(JobError::transient("no_thread", error)),
        };

        let stop = async {
            tokio::select! {
                () = self.timed_out(deadline) => Halt::TimedOut,
                () = lease.lost() => Halt::Lost,
                () = self.shared.phase.reached(Phase::Returning) => Halt::Stopping,
            }
        };
        let ended = tokio::select! {
            biased;
            ended = &mut thread => Some(ended),
            halt = stop => {
                lease.halt(halt);
                None
            }
        };

        let is_late = self
            .current_deadline(deadline)
            .is_some_and(|deadline| Instant::now() + DELIVERY_DELAY_MAX >= deadline);
        let ended = match ended {
            Some(ended) => Ok(ended),
            None => timeout(CLEANUP_LIMIT, &mut thread).await,
        };
        let ending = match ended {
            Ok(ended) => ended.unwrap_or_else(|_| AttemptOutcome::Failed(JobError::panicked(&()))),
            Err(_) => {
                self.abandon(thread);
                AttemptOutcome::Halted(lease.halted().await)
            }
        };

        if is_late && matches!(ending, AttemptOutcome::Halted(Halt::Lost)) {
            AttemptOutcome::Halted(Halt::TimedOut)
        } else {
            ending
        }
    }

    async fn timed_out(&self, deadline: Option<Instant>) {
        let mut steps = self.attempt.job.lease.steps.subscribe();
        while self
            .current_deadline(deadline)
            .is_none_or(|deadline| Instant::now() < deadline)
        {
            tokio::select! {
                () = until(self.current_deadline(deadline)) => {}
                _ = steps.changed() => {}
            }
        }
    }

    /// Returns the current deadline. In a workflow, each recorded step extends the deadline, and a running step's own
    /// timeout replaces it.
    fn current_deadline(&self, deadline: Option<Instant>) -> Option<Instant> {
        let job = &self.attempt.job;
        let timeout = job
            .claim
            .timeout_seconds
            .or(self.handler.timeout_seconds)
            .map(duration);
        let restarted = job
            .lease
            .restarted_at()
            .zip(timeout)
            .map(|(at, timeout)| at + timeout);

        let steps = &job.lease.steps;
        let of_job = deadline.max(restarted).max(timeout.and(steps.last_deadline()));
        of_job.into_iter().chain(steps.first_deadline()).min()
    }

    // Not `spawn_blocking`: a handler that never returns would keep the application's runtime from shutting down.
    fn start_thread(&self, span: Span) -> std::io::Result<oneshot::Receiver<AttemptOutcome>> {
        let attempt = Arc::clone(&self.attempt);
        let handler = Arc::clone(&self.handler);
        let shared = Arc::clone(&self.shared);
        let (sender, ending) = oneshot::channel();

        let run = move || {
            let run = attempt.run(|steps| handler.start(steps, &shared.middleware));
            stack::record_panics();
            let ended = catch_unwind(AssertUnwindSafe(|| {
                span.enter(|| shared.application.block_on(run))
            }));
            drop(
                sender
                    .send(ended.unwrap_or_else(|panic| AttemptOutcome::Failed(JobError::panicked(&*panic)))),
            );
        };

        thread::Builder::new().name("job".to_owned()).spawn(run)?;
        Ok(ending)
    }

    /// Gives up on a handler's thread, which cannot be killed, and counts the thread as abandoned until it returns.
    fn abandon(&self, thread: oneshot::Receiver<AttemptOutcome>) {
        let job = Arc::clone(&self.attempt.job);
        let shared = Arc::clone(&self.shared);

        shared.abandoned.send_modify(|threads| *threads += 1);
        let threads = *shared.abandoned.borrow();
        Notice::Abandoned { job: &job, threads }.report(&shared.observer);

        tokio::spawn(async move {
            drop(thread.await);
            shared.abandoned.send_modify(|threads| *threads -= 1);
            let threads = *shared.abandoned.borrow();
            Notice::AbandonedReturned { job: &job, threads }.report(&shared.observer);
        });
    }

    fn record(&self, ending: &AttemptOutcome) {
        let has_failed_step = self.attempt.job.run().retried.is_some();
        let has_failed = match ending {
            AttemptOutcome::Failed(error) if has_failed_step && error.code().is_none() => true,
            // For the circuit breaker, a workflow that reaches a wait counts as a success, because its end may be days
            // away.
            AttemptOutcome::Failed(error) if error.is_suspended() => false,
            AttemptOutcome::Done(_) => false,
            AttemptOutcome::Failed(error) if error.is_transient() => true,
            AttemptOutcome::Halted(Halt::TimedOut) => {
                self.shared.timeouts.send_replace(());
                true
            }
            AttemptOutcome::Failed(_) | AttemptOutcome::Halted(_) | AttemptOutcome::TurnedAway(_) => return,
        };

        if let Some(circuit) = &self.circuit {
            for notice in self.shared.breakers.record(circuit, has_failed, Instant::now()) {
                notice.report(&self.shared.observer);
            }
        }
    }
}

impl<L> Drop for RunningAttempt<L> {
    /// Halts the handler, which must not keep running after the heartbeats have stopped.
    fn drop(&mut self) {
        self.attempt.job.lease.halt(Halt::Lost);
    }
}

fn duration(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}
