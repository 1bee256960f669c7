//! The caller's side of a step, wait or `gather` call: registering the call, running a step's code once the engine
//! allows it, and receiving the outcome.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use job_core::limits::{MAX_ATTEMPTS_DEFAULT, OUTPUT_BYTES_MAX};
use serde_json::value::RawValue;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use crate::client::own_calls::SUBMIT;
use crate::client::part::{NewStep, UNDO};
use crate::replay::handler_task::idly;
use crate::replay::job::Claimed;
use crate::replay::run::{CallId, FailedAttempt, Stop, Turn};
use crate::replay::slot::{Outcome, Request, Role, Stage};
use crate::replay::step_state::{INSIDE_STEP, StepAttempt, StepOptions};
use crate::replay::thresholds::CATCH_UP_TIMEOUT;
use crate::values::backoff::random;
use crate::values::error::JobError;
use crate::values::recorded::{Recordable, mark_handles};

pub(crate) struct PendingCall<'a> {
    pub(crate) job: &'a Claimed,
    pub(crate) id: CallId,
}

impl<'a> PendingCall<'a> {
    /// Registers a call of the handler.
    pub(crate) async fn register(
        job: &'a Claimed,
        name: &str,
        request: Result<Request, JobError>,
    ) -> Result<Self, JobError> {
        admit(job, name).await?;
        let request = job.check_steps().and(request);
        let id = job.run().register(name, request, Role::Handler);
        Ok(Self { job, id })
    }

    /// Runs the step's code at most once, and returns the step's outcome. A retry needs a new run of the handler.
    pub(crate) async fn run_once<T: Recordable>(
        self,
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

    /// Runs each attempt of the step with the idempotency key, and returns the step's outcome.
    pub(crate) async fn run<T: Recordable>(
        self,
        mut code: impl AsyncFnMut(&str) -> Result<T, JobError>,
    ) -> Outcome {
        let key = self.job.derive_key(&self.job.run().slots[&self.id].name);
        loop {
            if let Turn::End(outcome) = self.turn().await {
                return outcome;
            }
            Box::pin(self.execute(async { code(&key).await })).await;
        }
    }

    async fn turn(&self) -> Turn {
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
    async fn execute<T: Recordable>(&self, code: impl Future<Output = Result<T, JobError>>) {
        let job = self.job;
        let (attempt, options, role) = self.begin_attempt();
        let name = &attempt.name;
        if let Some(step) = job.carryover.take_result(&job.derive_key(name)) {
            return job.run().submit(self.id, step);
        }

        let began = Instant::now();
        if role == Role::Undo {
            // An undo that was blocked keeps two thirds of its timeout for its work.
            let limit = options.timeout.or(job.timeout()).unwrap_or(Duration::MAX);
            job.run().undos.blocked_at = Some(began + CATCH_UP_TIMEOUT.min(limit / 3));
        }

        let limited = async {
            let Some(limit) = options.timeout else {
                return code.await;
            };
            let message = format!("the attempt took longer than the step's timeout of {limit:?}");
            timeout(limit, code)
                .await
                .unwrap_or_else(|_| Err(JobError::transient("timeout", message)))
        };
        let ended = self.watch(INSIDE_STEP.scope(attempt.clone(), limited)).await;
        job.lease.steps.note_return(name);

        match ended.map(|ended| ended.map(|result| self.encode(name, &result))) {
            None => job.run().set_stage(self.id, Stage::Deferred),
            Some(Ok(Ok(output))) => job
                .run()
                .submit(self.id, NewStep::new(name, output, began.elapsed())),
            Some(Ok(Err(error))) => self.reject(name, role, error),
            Some(Err(error)) if matches!(job.run().stop, Some(Stop::Mistake(_))) => {
                self.reject(name, role, error)
            }
            Some(Err(error)) if error.is_transient() && !attempt.is_last() => {
                self.schedule_retry(error, &attempt, options)
            }
            Some(Err(error)) if !error.is_transient() && !error.is_permanent() => {
                job.run().fail(self.id, name, error)
            }
            Some(Err(error)) if role == Role::Undo => {
                job.run().fail(self.id, name, undo_failed(name, &error))
            }
            Some(Err(error)) => {
                let mut step = NewStep::from_failure(name, &error, began.elapsed());
                step.permanent = role == Role::MarkedStep && error.is_permanent();
                job.run().submit(self.id, step);
            }
        }
    }

    fn begin_attempt(&self) -> (StepAttempt, StepOptions, Role) {
        let mut run = self.job.run();
        let slot = run
            .slots
            .get_mut(&self.id)
            .expect("a slot lasts as long as its call");
        let name = slot.name.clone();
        let step = slot.step_mut().expect("only a step has code");
        step.is_announced = false;

        let max_attempts = step.options.max_attempts.or(self.job.max_attempts());
        let attempt = StepAttempt {
            name,
            number: step.earlier.attempts.saturating_add(1),
            max_attempts: max_attempts.unwrap_or(MAX_ATTEMPTS_DEFAULT),
        };
        (attempt, step.options, slot.role)
    }

    /// Stops the run for a mistake, which is not the step's own failure. Under a cancel, a step with an undo gets a record
    /// instead, so that the undo can run.
    fn reject(&self, name: &str, role: Role, error: JobError) {
        let mut run = self.job.run();
        if role == Role::MarkedStep && run.is_cancelled {
            return run.submit(self.id, NewStep::interrupted(name));
        }
        run.fail(self.id, name, error);
    }

    fn schedule_retry(&self, error: JobError, attempt: &StepAttempt, options: StepOptions) {
        let job = self.job;
        let backoff = options.backoff.or(job.claim.backoff).unwrap_or_default();
        // The test kit's runs are repeatable, so they have no jitter.
        let chance = if job.lease.is_in_memory() { 0 } else { random() };
        let seconds = error
            .retry_after_seconds()
            .unwrap_or_else(|| backoff.seconds(attempt.number, chance));

        let mut run = job.run();
        if let Some(step) = run.step_mut(self.id) {
            step.earlier.attempts = attempt.number;
        }

        run.set_stage(self.id, Stage::Deferred);
        run.failed_attempts.push(FailedAttempt {
            call: self.id,
            name: attempt.name.clone(),
            number: attempt.number,
            seconds,
            error,
        });
    }

    /// Polls the step's code, and records each poll so that the engine knows that the step is still awaited. Returns
    /// `None` if the run or the attempt ends first.
    async fn watch<T>(&self, code: impl Future<Output = Result<T, JobError>>) -> Option<Result<T, JobError>> {
        let mut code = pin!(code);
        poll_fn(|context| {
            if !self.job.run().is_open || self.job.lease.has_ended() {
                return Poll::Ready(None);
            }

            let waker = self.job.run().attend(self.id, context.waker()).waker.clone();
            let polled = catch_unwind(AssertUnwindSafe(|| {
                code.as_mut().poll(&mut Context::from_waker(&waker))
            }));
            polled
                .unwrap_or_else(|panic| Poll::Ready(Err(JobError::panicked(&*panic))))
                .map(Some)
        })
        .await
    }

    fn encode<T: Recordable>(&self, name: &str, result: &T) -> Result<Box<RawValue>, JobError> {
        let (mut output, handles) = self.job.carryover.handles.enter(|| result.to_record());
        let is_submission = name.starts_with(SUBMIT);
        if is_submission || !handles.is_empty() {
            let is_handle =
                |queue: &str, id: &str| is_submission || handles.contains(&(queue.to_owned(), id.to_owned()));
            output = output.and_then(|output| mark_handles(output, &is_handle));
        }

        let output = output.map_err(|error| {
            let message = format!("cannot record the result of {name}: {error}");
            JobError::permanent("invalid_output", message)
        })?;

        let bytes = output.get().len();
        if bytes > OUTPUT_BYTES_MAX {
            let message = format!(
                "the result of {name} has {bytes} bytes, and the limit is 1 MiB; store it elsewhere and return its name"
            );
            return Err(JobError::permanent("too_large", message));
        }
        Ok(output)
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.job.run().remove(self.id);
    }
}

/// Fails if the handler's call `name` is inside a step, or if the run is over.
pub(crate) async fn admit(job: &Claimed, name: &str) -> Result<(), JobError> {
    job.reject_inside_step(&format_args!("the step or wait {name}"))?;
    if job.run().accepts_calls() {
        return Ok(());
    }

    // Yield, so that the engine can still drop a handler that ignores errors in a loop.
    idly(yield_now()).await;
    Err(job.run().closed())
}

fn undo_failed(name: &str, cause: &JobError) -> JobError {
    let step = name.strip_prefix(UNDO).unwrap_or(name);
    let message = format!(
        "the undo of {step} failed: {}",
        cause.message().unwrap_or_default()
    );
    JobError::permanent("undo_failed", message).with_stack(
        cause.error_type().unwrap_or("JobError"),
        cause.stack().unwrap_or_default(),
    )
}
