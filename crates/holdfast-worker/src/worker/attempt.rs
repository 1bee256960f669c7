//! One attempt at a job, from the claim to the report. The worker and the test kit both run this code.

use std::collections::BTreeSet;
use std::mem;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use job_core::{Failure, FailureClass, Word};

use crate::client::part::Waits;
use crate::client::transport::{RETRY_LIMIT, Transport};
use crate::replay::call::{Call, Postponement};
use crate::replay::job::{Claimed, Job};
use crate::replay::lease::{Halt, is_loss, refused};
use crate::replay::recording::keep_history;
use crate::replay::run::Stop;
use crate::values::backoff::random;
use crate::values::completion::Completion;
use crate::values::error::{CANCELLED, Error, JobError, Reason, Snooze};
use crate::values::result::ResultRef;
use crate::values::retry::Backoff;
use crate::worker::event::{Boundary, Event, Observer, Outcome};
use crate::worker::ledger::{Begun, Ledger};
use crate::worker::steps::{Progress, Steps};

/// The error code of an attempt that has taken too long.
const TIMEOUT: &str = "timeout";

pub(crate) struct Attempt<L> {
    pub(crate) job: Arc<Claimed>,
    pub(crate) ledger: Arc<L>,
    pub(crate) observer: Observer,
    /// The transport for creating the queues of follow-ups and children, if the worker creates missing queues.
    pub(crate) queue_creator: Option<Transport>,
}

/// The outcome of an attempt, before it is reported to the server.
#[derive(Debug)]
pub(crate) enum AttemptOutcome {
    Done(Option<ResultRef>),
    Failed(JobError),
    Halted(Halt),
    /// A circuit breaker kept the job from starting. The job is snoozed for this many seconds.
    TurnedAway(u32),
}

impl<L: Ledger> Attempt<L> {
    /// Runs the attempt up to, but not including, the report. A halt drops the handler.
    pub(crate) async fn run(
        &self,
        handler: impl AsyncFnOnce(Steps<L>) -> Result<(), JobError>,
    ) -> AttemptOutcome {
        let progress = Arc::default();
        let handled = tokio::select! {
            biased;
            halt = self.job.lease.halted() => return AttemptOutcome::Halted(halt),
            handled = self.handle(&progress, handler) => handled,
        };
        if let Err(error) = handled {
            return self.failed(error);
        }
        if self.job.is_failure_delivery() {
            return AttemptOutcome::Done(None);
        }

        let Progress {
            result, is_recorded, ..
        } = mem::take(&mut *progress.lock().expect("no handler runs under this lock"));
        let can_record = {
            let completion = &self.job.draft().completion;
            // Do not record a job as done if it restarts itself through a follow-up: a ledger keyed by job id would
            // then skip the handler in the job's next run.
            completion.continues_after.is_none() && (L::STORES_RECORDS || completion.is_empty())
        };
        if can_record
            && !is_recorded
            && let Err(error) = self.ledger.finish(&self.job, result.as_ref()).await
        {
            return self.failed(error.into());
        }

        (self.observer)(Event::Reached(&self.job, Boundary::Saved));
        AttemptOutcome::Done(result)
    }

    async fn handle(
        &self,
        progress: &Arc<Mutex<Progress>>,
        handler: impl AsyncFnOnce(Steps<L>) -> Result<(), JobError>,
    ) -> Result<(), JobError> {
        let steps = Steps {
            job: Arc::clone(&self.job),
            ledger: Arc::clone(&self.ledger),
            observer: Arc::clone(&self.observer),
            progress: Arc::clone(progress),
        };

        // Confirm the lease first: the claim's response may have been so late that another worker has the job by now.
        // The heartbeat also proves to the server that the claim arrived.
        steps.confirm_lease(None).await?;
        if self.job.is_failure_delivery() {
            self.job.run().has_begun = true;
            return Box::pin(handler(steps)).await;
        }

        steps.pass(Boundary::Claimed).await;
        let begun = self.ledger.begin(&self.job).await?;
        steps.pass(Boundary::Checked).await;

        match begun {
            Begun::Ended(result) => {
                steps.progress().result = result;
                steps.progress().is_recorded = true;
                Ok(())
            }
            Begun::Run { reserved } => {
                steps.progress().reserved = reserved;
                self.job.run().queue_creator.clone_from(&self.queue_creator);
                self.job.run().has_begun = true;
                let handled = Box::pin(handler(steps)).await;

                // Middleware cannot override the reason for which the engine has stopped the run.
                self.job.run().verdict().map_or(handled, Err)
            }
        }
    }

    /// Converts an error into an outcome. An error after a halt was most likely caused by the halt, and must not use up
    /// an attempt.
    fn failed(&self, error: JobError) -> AttemptOutcome {
        self.job
            .lease
            .halt_reason()
            .map_or(AttemptOutcome::Failed(error), AttemptOutcome::Halted)
    }

    /// Reports the outcome to the server and the observer, and returns the attempt's error code, if any.
    pub(crate) async fn report(&self, ending: AttemptOutcome, backoff: Option<Backoff>) -> Option<String> {
        let lease = &self.job.lease;
        if lease.halt_reason().is_none() {
            lease.flush_progress().await;
        }

        let error = match ending {
            AttemptOutcome::Done(result) => match self.succeed(result.as_ref()).await {
                Ok(outcome) => return self.announce(outcome),
                Err(error) => error,
            },
            // A cancel has arrived after the run ended, so another run must look for due undos.
            AttemptOutcome::Failed(_)
                if lease.is_workflow && lease.is_cancelling() && !self.job.run().is_cancelled =>
            {
                JobError::snooze(Duration::ZERO)
            }
            AttemptOutcome::Failed(error) => match self.suspension() {
                Some(waits) => match self.suspend(&waits).await {
                    Ok(code) => return code,
                    Err(error) => error,
                },
                None => error,
            },
            // An open circuit breaker snoozes the same backlog repeatedly. To avoid flooding the log and the observer,
            // report a snooze only if the call fails.
            AttemptOutcome::TurnedAway(seconds) => {
                let error = lease.call(&self.snooze(seconds, false)).await.err()?;
                return self.announce(self.unconfirmed(&error));
            }
            AttemptOutcome::Halted(Halt::Stopping) => JobError::snooze(Duration::ZERO),
            // Snooze the job: because a cancel was requested, the server then ends the job as cancelled.
            AttemptOutcome::Halted(Halt::Cancelled) => {
                return self
                    .send_and_announce(&self.snooze(0, false), Outcome::Cancelled)
                    .await;
            }
            AttemptOutcome::Halted(Halt::TimedOut) => return self.time_out(backoff).await,
            AttemptOutcome::Halted(Halt::Lost) => return self.announce(Outcome::LeaseLost),
        };

        self.report_error(&error, backoff).await
    }

    fn suspension(&self) -> Option<Waits> {
        match &self.job.run().stop {
            Some(Stop::Suspension(waits)) => Some(waits.clone()),
            Some(Stop::Error(_) | Stop::Mistake(_)) | None => None,
        }
    }

    /// Suspends a workflow, whose handler is gone by now and so cannot overlap with a run on another worker. Fails if the
    /// job is still running.
    async fn suspend(&self, waits: &Waits) -> Result<Option<String>, JobError> {
        // Keep the history first, because this worker may claim the job again before the response arrives.
        keep_history(&self.job, waits.seen);

        let code = self.retried_code();
        let outcome = match self.job.lease.wait(waits).await {
            // A wait has ended meanwhile, so the job runs again at once.
            Ok(response) if response.state == "running" => return Err(JobError::snooze(Duration::ZERO)),
            Ok(response) if response.state == "cancelled" => Outcome::Cancelled,
            Ok(_) => code.as_deref().map_or(Outcome::Waiting, Outcome::Failed),
            Err(error) if self.job.lease.has_ended() => self.unconfirmed(&error),
            Err(error) => return Err(refused(error)),
        };
        Ok(self.announce(outcome))
    }

    async fn report_error(&self, error: &JobError, backoff: Option<Backoff>) -> Option<String> {
        let lease = &self.job.lease;
        match &error.0 {
            Reason::Failed {
                failure,
                retry_after_seconds,
                detail,
                step,
            } => {
                let named = step.as_ref().map(|step| {
                    let message = format!("step {step}: {}", failure.message());
                    Failure::new(failure.class, failure.code.clone(), &message)
                });
                let failure = named.as_ref().unwrap_or(failure);
                let outcome = match failure.class {
                    FailureClass::Permanent if self.job.is_failure_delivery() => {
                        Outcome::HookFailed(&failure.code)
                    }
                    FailureClass::Permanent if error.code() == Some(CANCELLED) && lease.is_cancelling() => {
                        Outcome::Cancelled
                    }
                    FailureClass::Permanent => Outcome::Quarantined(&failure.code),
                    FailureClass::Transient | FailureClass::Unsupported => Outcome::Failed(&failure.code),
                };

                let failed_step = error.failed_step();
                let call = Call::Fail {
                    failure,
                    retry_after_seconds: *retry_after_seconds,
                    backoff: if error.is_transient() { backoff } else { None },
                    detail: detail.as_deref(),
                    failed_step: failed_step.as_deref(),
                    max_attempts: lease.max_attempts,
                };
                self.send_and_announce(&call, outcome).await
            }
            Reason::Snoozed(Snooze { holds_group, delay }) => {
                let first_retry = || self.job.claim.backoff.unwrap_or_default().seconds(1, random());
                let call = self.snooze(delay.seconds.unwrap_or_else(first_retry), *holds_group);

                let code = self.retried_code();
                let outcome = code.as_deref().map_or(Outcome::Snoozed, Outcome::Failed);
                self.send_and_announce(&call, outcome).await
            }
            // The handler returned a suspension although this job still has its lease, so the error came from another
            // delivery. Snooze the job briefly.
            Reason::Suspended => {
                self.send_and_announce(&self.snooze(1, false), Outcome::Snoozed)
                    .await
            }
        }
    }

    fn snooze(&self, seconds: u32, holds_group: bool) -> Call<'static> {
        Call::Snooze(Postponement {
            seconds,
            holds_group,
            is_unstarted: !self.job.run().has_begun && self.job.claim.has_current_server(),
        })
    }

    /// Returns the error code of a step that has failed in this attempt, and awaits its retry.
    fn retried_code(&self) -> Option<String> {
        let run = self.job.run();
        run.retried.as_ref()?.1.code().map(str::to_owned)
    }

    /// Reports success. Fails if the server rejects the output or the follow-ups, in which case the job is still
    /// running.
    async fn succeed(&self, result: Option<&ResultRef>) -> Result<Outcome<'static>, JobError> {
        let completion = self.job.completion();
        let call = Call::Succeed(result, &completion);
        let mut reported = self.job.lease.call(&call).await;
        if let (Some(transport), Err(error)) = (&self.queue_creator, &reported)
            && error.code() == "not_found"
        {
            create_follow_up_queues(transport, &completion).await?;
            reported = self.job.lease.call(&call).await;
        }

        match reported {
            Ok(()) if self.job.is_failure_delivery() => Ok(Outcome::HookRan),
            Ok(()) => Ok(Outcome::Succeeded),
            Err(Error::Refused(refusal))
                if !completion.is_empty()
                    && !["lease_lost", "job_ended"].contains(&refusal.code.as_str()) =>
            {
                let (class, code) = match (refusal.retryable, completion.jobs.is_empty()) {
                    (true, _) => (FailureClass::Transient, refusal.code.as_str()),
                    (false, true) => (FailureClass::Permanent, "invalid_output"),
                    (false, false) => (FailureClass::Permanent, "invalid_follow_up"),
                };
                // This runs on the heartbeat thread, which must not spend time capturing a backtrace.
                Err(JobError::without_stack(class, code, &refusal.message, None))
            }
            Err(error) => Ok(self.unconfirmed(&error)),
        }
    }

    /// Reports a timeout. A lost lease is no error here, because the server may already have failed the attempt with
    /// the same code.
    async fn time_out(&self, backoff: Option<Backoff>) -> Option<String> {
        let steps = self.job.lease.steps.names().unwrap_or_default();
        let mut message = "the attempt took longer than its timeout".to_owned();
        if !steps.is_empty() {
            message = format!("step {}: {message}", steps.join(", "));
        }

        let (class, outcome) = if self.job.is_failure_delivery() {
            (FailureClass::Permanent, Outcome::HookFailed(TIMEOUT))
        } else {
            (FailureClass::Transient, Outcome::Failed(TIMEOUT))
        };

        let failure = Failure::new(class, Word::known(TIMEOUT), &message);
        let call = Call::Fail {
            failure: &failure,
            retry_after_seconds: None,
            backoff,
            detail: None,
            failed_step: steps.first().map(String::as_str),
            max_attempts: self.job.lease.max_attempts,
        };
        match self.job.lease.call(&call).await {
            Err(error) if !is_loss(&error) => self.announce(self.unconfirmed(&error)),
            Ok(()) | Err(_) => self.announce(outcome),
        }
    }

    async fn send_and_announce(&self, call: &Call<'_>, outcome: Outcome<'_>) -> Option<String> {
        let reported = self.job.lease.call(call).await;
        self.announce(reported.map_or_else(|error| self.unconfirmed(&error), |()| outcome))
    }

    fn unconfirmed(&self, error: &Error) -> Outcome<'static> {
        tracing::warn!(job = ?self.job, %error, "cannot report the outcome");
        Outcome::LeaseLost
    }

    fn announce(&self, outcome: Outcome<'_>) -> Option<String> {
        let job = &*self.job;
        if outcome == Outcome::Succeeded {
            (self.observer)(Event::Reached(job, Boundary::Succeeded));
        }

        if let Outcome::HookFailed(code) = outcome {
            tracing::warn!(
                ?job,
                code,
                "the on_failure hook failed; the job keeps its original error"
            );
        }

        tracing::info!(
            queue = job.queue(),
            job_id = job.id(),
            attempt = job.attempt(),
            outcome = outcome.name(),
            code = outcome.code(),
            "attempt finished"
        );

        (self.observer)(Event::Finished(job, outcome));
        let lost = (outcome == Outcome::LeaseLost).then(|| outcome.name());
        outcome.code().or(lost).map(str::to_owned)
    }
}

async fn create_follow_up_queues(transport: &Transport, completion: &Completion) -> Result<(), JobError> {
    let queues: BTreeSet<_> = completion
        .jobs
        .iter()
        .filter_map(|job| job["queue"].as_str())
        .collect();
    for queue in queues {
        if let Err(error) = transport.create_queue(queue, RETRY_LIMIT).await {
            let (class, code) = if error.is_retryable() {
                (FailureClass::Transient, error.code())
            } else {
                (FailureClass::Permanent, "invalid_follow_up")
            };
            return Err(JobError::without_stack(class, code, &error.to_string(), None));
        }
    }
    Ok(())
}

/// Calls a handler with its decoded payload.
pub(crate) async fn invoke<T, L>(
    handler: &impl AsyncFn(Job<T>, Steps<L>) -> Result<(), JobError>,
    payload: T,
    steps: Steps<L>,
) -> Result<(), JobError> {
    steps.pass(Boundary::Decoded).await;
    let claimed = Arc::clone(&steps.job);
    handler(Job { payload, claimed }, steps).await
}
