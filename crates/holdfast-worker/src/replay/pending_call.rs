//! The handler's side of a step, wait or `gather` call: registering the call, running a step's code once the engine
//! allows it, and receiving the outcome in recorded order.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use job_core::limits::{MAX_ATTEMPTS_DEFAULT, OUTPUT_BYTES_MAX};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::time::{Instant, timeout};
use types::QueueName;

use crate::client::own_calls::SUBMIT;
use crate::client::part::NewStep;
use crate::replay::handler_task::yield_to_engine;
use crate::replay::job::Claimed;
use crate::replay::run::{CallId, FailedAttempt, Stop, Turn};
use crate::replay::slot::{Outcome, Request, Stage};
use crate::replay::step_state::{INSIDE_STEP, StepAttempt, StepOptions, StepScope, StepState};
use crate::values::backoff::random;
use crate::values::error::{JobError, STEP_INTERRUPTED};
use crate::values::recorded::{encode, encode_faithfully, mark_handles};

pub(crate) struct PendingCall<'a> {
    job: &'a Claimed,
    name: &'a str,
    id: CallId,
    began: Option<Instant>,
}

impl<'a> PendingCall<'a> {
    pub(crate) async fn register(
        job: &'a Claimed,
        name: &'a str,
        request: Result<Request, JobError>,
    ) -> Result<Self, JobError> {
        job.reject_inside_step(&format_args!("the step or wait {name}"))?;
        if !job.tracks_steps() {
            job.carryover.advise_workflow(job.kind().unwrap_or_default());
        }

        let request = check_job(job).and(request);
        let registered = job.run().register(name, request);
        if registered.is_err() {
            // Yield, so that the engine can still drop a handler that ignores errors in a loop.
            yield_to_engine().await;
        }

        Ok(Self {
            job,
            name,
            id: registered?,
            began: None,
        })
    }

    pub(crate) async fn register_step(
        job: &'a Claimed,
        name: &'a str,
        options: StepOptions,
    ) -> Result<Self, JobError> {
        let request = check_options(job, options).map(|()| {
            let earlier = job.claim.unfinished_step(name).filter(|_| job.tracks_steps());
            let mut step = StepState::new(name, options, earlier);

            let is_in_backoff = step.failures > 0 && !step.was_due;
            step.may_have_begun = job.claim.attempt > 1 && !job.run().has_advanced && !is_in_backoff;
            Request::Step(step)
        });
        Self::register(job, name, request).await
    }

    /// Runs the step's code at most once, and returns the step's outcome. A retry needs a new run of the handler.
    pub(crate) async fn run_once<T: Serialize + DeserializeOwned>(
        mut self,
        code: impl Future<Output = Result<T, JobError>>,
    ) -> Outcome {
        if let Turn::End(outcome) = self.turn().await {
            return outcome;
        }

        if let Some(step) = self.job.run().step_mut(self.id) {
            step.needs_new_run = true;
        }
        self.execute(code).await;
        self.outcome().await
    }

    pub(crate) async fn turn(&self) -> Turn {
        poll_fn(|context| self.job.run().poll(self.id, context.waker())).await
    }

    pub(crate) async fn outcome(self) -> Outcome {
        loop {
            if let Turn::End(outcome) = self.turn().await {
                return outcome;
            }
        }
    }

    /// Runs one attempt of a step, and passes the result or error to the engine.
    pub(crate) async fn execute<T: Serialize + DeserializeOwned>(
        &mut self,
        code: impl Future<Output = Result<T, JobError>>,
    ) {
        let job = self.job;
        if let Some(step) = job.carryover.take_result(&job.derive_key(self.name)) {
            return job.run().submit(self.id, step);
        }
        if job.lease.halt_reason().is_some() {
            return job.run().set_stage(self.id, Stage::Deferred);
        }

        let (options, attempt) = self.begin_attempt();
        let scope = StepScope {
            name: self.name.to_owned(),
            attempt,
        };
        let limited = async {
            let Some(limit) = options.timeout else {
                return code.await;
            };
            let ended = timeout(limit, code).await;
            ended.unwrap_or_else(|_| Err(self.timed_out(limit, attempt)))
        };

        let ended = self.watch(INSIDE_STEP.scope(scope, limited)).await;
        job.lease.steps.note_return(self.name);

        let step = match (ended, attempt) {
            (None, _) => return job.run().set_stage(self.id, Stage::Deferred),
            (Some(Ok(result)), _) => self.step_from_result(&result),
            (Some(Err(error)), Some(attempt))
                if error.is_transient() && !attempt.is_last() && self.is_own_failure() =>
            {
                return self.schedule_retry(error, attempt, options);
            }
            (Some(Err(error)), _) => self.step_from_error(error, attempt),
        };

        match step {
            Ok(step) => job.run().submit(self.id, step),
            Err(error) => job.run().fail(self.id, self.name, error),
        }
    }

    /// Returns the step's options, and its own attempt if the step owns its retries.
    fn begin_attempt(&mut self) -> (StepOptions, Option<StepAttempt>) {
        self.began = Some(Instant::now());
        let mut run = self.job.run();
        let step = run.step_mut(self.id).expect("only a step has code");
        step.may_have_begun = false;
        step.is_announced = false;

        let max_attempts = step.options.max_attempts.or(self.job.max_attempts());
        let attempt = StepAttempt {
            number: step.failures.saturating_add(1),
            max_attempts: max_attempts.unwrap_or(MAX_ATTEMPTS_DEFAULT),
        };
        (step.options, self.job.tracks_steps().then_some(attempt))
    }

    fn timed_out(&self, limit: Duration, attempt: Option<StepAttempt>) -> JobError {
        let message = format!("the attempt took longer than the step's timeout of {limit:?}");
        if self.job.rules.cleans_up && attempt.is_some_and(StepAttempt::is_last) {
            JobError::permanent(STEP_INTERRUPTED, message)
        } else {
            JobError::transient("timeout", message)
        }
    }

    fn schedule_retry(&self, error: JobError, attempt: StepAttempt, options: StepOptions) {
        let job = self.job;
        let backoff = options.backoff.or(job.claim.backoff).unwrap_or_default();
        // The test kit's runs are repeatable, so they have no jitter.
        let chance = if job.lease.is_in_memory() { 0 } else { random() };
        let seconds = error
            .retry_after_seconds()
            .unwrap_or_else(|| backoff.seconds(attempt.number, chance));

        let mut run = job.run();
        if let Some(step) = run.step_mut(self.id) {
            step.failures = attempt.number;
            // `Claimed::checkpoint` borrows from the claim, so only a new claim shows the step its new checkpoint.
            step.needs_new_run |= step.has_saved_checkpoint;
        }

        run.set_stage(self.id, Stage::Deferred);
        run.failed_attempts.push(FailedAttempt {
            call: self.id,
            name: self.name.to_owned(),
            number: attempt.number,
            seconds,
            error,
        });
    }

    /// Polls the step's code, and records each poll so that the engine knows that the step is still awaited. Returns
    /// `None` if the run ends first, or if a panic stops the run.
    async fn watch<T>(&self, code: impl Future<Output = Result<T, JobError>>) -> Option<Result<T, JobError>> {
        let mut code = pin!(code);
        poll_fn(|context| {
            if self.job.run().interruption().is_some() {
                return Poll::Ready(None);
            }
            self.job.run().attend(self.id, None);
            let polled = catch_unwind(AssertUnwindSafe(|| code.as_mut().poll(context)));
            self.job.run().attend(self.id, Some(context.waker()));
            match polled {
                Ok(polled) => polled.map(Some),
                Err(panic) if self.job.tracks_steps() => Poll::Ready(Some(Err(JobError::panicked(&*panic)))),
                // Stop the run instead of unwinding the handler, which would cut off the other running steps.
                Err(panic) => {
                    let error = JobError::panicked(&*panic).in_step(self.name);
                    self.job.run().stop(Stop::Retry(error));
                    Poll::Ready(None)
                }
            }
        })
        .await
    }

    fn step_from_result<T: Serialize + DeserializeOwned>(&self, result: &T) -> Result<NewStep, JobError> {
        let name = self.name;
        let output = self.encode_result(result).map_err(|error| {
            JobError::permanent(
                "invalid_output",
                format!("cannot record the result of {name}: {error}"),
            )
        })?;

        let bytes = output.get().len();
        if bytes > OUTPUT_BYTES_MAX {
            let message = format!(
                "the result of {name} has {bytes} bytes, and the limit is 1 MiB; store it elsewhere and return its name"
            );
            return Err(JobError::permanent("too_large", message));
        }

        Ok(NewStep::new(name, output, self.took()))
    }

    fn encode_result<T: Serialize + DeserializeOwned>(
        &self,
        result: &T,
    ) -> serde_json::Result<Box<RawValue>> {
        let (output, handles) = self.job.carryover.handles.enter(|| {
            if self.job.rules.checks_results {
                encode_faithfully(result)
            } else {
                encode(result)
            }
        });

        let is_submission = self.name.starts_with(SUBMIT);
        if !is_submission && handles.is_empty() {
            return output;
        }
        mark_handles(output?, &|queue, id| {
            is_submission || handles.contains(&(queue.to_owned(), id.to_owned()))
        })
    }

    /// Converts a workflow step's final error (permanent, or from the last attempt) into a step to record. Any other
    /// error is returned unchanged.
    fn step_from_error(&self, error: JobError, attempt: Option<StepAttempt>) -> Result<NewStep, JobError> {
        let is_final = match attempt {
            Some(attempt) => error.is_permanent() || error.is_transient() && attempt.is_last(),
            None => self.job.is_final(&error),
        };
        if self.job.rules.records_failures && is_final && self.is_own_failure() {
            return Ok(NewStep::from_failure(self.name, &error, self.took()));
        }
        Err(error)
    }

    /// Returns false if the step's error may have been caused by a cancel, or by API misuse such as a nested step.
    fn is_own_failure(&self) -> bool {
        self.job.lease.halt_reason().is_none() && !matches!(self.job.run().stop, Some(Stop::Mistake(_)))
    }

    fn took(&self) -> Duration {
        self.began.map_or(Duration::ZERO, |began| began.elapsed())
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.job.run().remove(self.id);
    }
}

fn check_options(job: &Claimed, options: StepOptions) -> Result<(), JobError> {
    if options == StepOptions::default() {
        return Ok(());
    }
    job.require_workflow("a step with options")?;
    options
        .check()
        .map_err(|rule| JobError::permanent("invalid", rule))
}

pub(crate) fn check_job(job: &Claimed) -> Result<(), JobError> {
    if job.claim.max_attempts.is_none() {
        let message = "a plain message cannot have steps; submit it as a job";
        return Err(JobError::permanent("invalid", message));
    }

    if job.queue().ends_with(QueueName::FIFO_SUFFIX) {
        let message =
            "a job in a FIFO queue cannot have steps, because it would block its group; use a standard queue";
        return Err(JobError::permanent("invalid", message));
    }
    Ok(())
}
