//! A step with its own attempts, backoff, timeout or undo.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::part::{Part, UNDO};
use crate::replay::job::Claimed;
use crate::replay::pending_call::{PendingCall, admit};
use crate::replay::run::undo::{StepCode, UndoCode};
use crate::replay::slot::{Request, Role};
use crate::replay::step_state::StepOptions;
use crate::replay::workflow::output::decode;
use crate::values::error::JobError;
use crate::values::recorded::Recordable;
use crate::values::retry::Backoff;

/// A step with options, from [`Workflow::step`](crate::Workflow::step). Each option defaults to the job's.
#[derive(Clone, Copy)]
#[must_use = "a step does nothing until `run` is awaited"]
pub struct StepBuilder<'a> {
    pub(super) job: &'a Claimed,
    pub(super) name: &'a str,
    pub(super) options: StepOptions,
}

/// A step with an undo, from [`StepBuilder::undo`].
#[must_use = "a step does nothing until `run` is awaited"]
pub struct UndoableStep<'a, T> {
    step: StepBuilder<'a>,
    undo: UndoCode,
    result: PhantomData<fn() -> T>,
}

impl<'a> StepBuilder<'a> {
    /// Sets the number of failed attempts after which the step's error is recorded and returned, from 1 to 1,000.
    pub const fn max_attempts(mut self, attempts: u16) -> Self {
        self.options.max_attempts = Some(attempts);
        self
    }

    /// Sets the delays between the step's attempts.
    pub const fn backoff(mut self, backoff: Backoff) -> Self {
        self.options.backoff = Some(backoff);
        self
    }

    /// Sets the timeout of each attempt, up to 30 days. When it passes, the code is dropped and the attempt fails as
    /// `timeout`.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.timeout = Some(timeout);
        self
    }

    /// Declares the step's compensation, which runs at a cancel or a [rollback](crate::Workflow::rollback) as the step
    /// `undo:NAME`, with the options that were set before. It does not run if the step has failed permanently.
    ///
    /// `undo` gets its own idempotency key, and the step's result. There is none if the step ran out of attempts.
    ///
    /// The handler's pending calls stay pending during the undos. If an undo runs for 10 seconds or a third of its
    /// timeout, they fail, so that their branches free a semaphore or lock that the undo may need.
    pub fn undo<T: DeserializeOwned + 'static>(
        self,
        undo: impl AsyncFn(&str, Option<T>) -> Result<(), JobError> + Send + Sync + 'static,
    ) -> UndoableStep<'a, T> {
        let shared = Arc::new((undo, self.job.carryover.handles.clone()));
        let undo: UndoCode = Arc::new(move |key, step: Part| {
            let shared = Arc::clone(&shared);
            Box::pin(async move {
                let (undo, handles) = &*shared;
                let result = step.recorded_failure().is_none().then(|| decode(&step, handles));
                undo(&key, result.transpose()?).await
            })
        });
        UndoableStep {
            step: self,
            undo,
            result: PhantomData,
        }
    }

    /// Runs the step like [`Workflow::run`](crate::Workflow::run). Here `code` can be called again, so a retry need not
    /// wait until the handler's other running steps have finished.
    pub async fn run<T: Serialize + DeserializeOwned>(
        self,
        code: impl AsyncFnMut(&str) -> Result<T, JobError>,
    ) -> Result<T, JobError> {
        let request = self
            .options
            .check()
            .map(|()| Request::Step(self.job.step_state(self.name, self.options)));
        let call = PendingCall::register(self.job, self.name, request).await?;
        self.job.steps().result_of_step(call.run(code).await)
    }
}

impl<T: Serialize + DeserializeOwned + 'static> UndoableStep<'_, T> {
    /// Runs the step like [`StepBuilder::run`]. Once the step has begun, it goes on to its outcome, retries included, even
    /// if the job is cancelled or the handler drops this call. So `code` must own what it uses.
    pub async fn run(
        self,
        code: impl AsyncFn(&str) -> Result<T, JobError> + Send + Sync + 'static,
    ) -> Result<T, JobError> {
        let StepBuilder { job, name, options } = self.step;
        admit(job, name).await?;

        let code = Arc::new(code);
        let code: StepCode = Box::new(move |key| {
            let code = Arc::clone(&code);
            Box::pin(async move { Ok(Box::new(code(&key).await?) as Box<dyn Recordable>) })
        });

        let id = {
            let mut run = job.run();
            let checked = job.check_steps().and(options.check());
            let request = checked.and_then(|()| run.reserve(&format!("{UNDO}{name}")));
            let id = run.register(name, request.map(|()| Request::Marked), Role::Handler);
            run.declare(id, job.step_state(name, options), code, self.undo);
            id
        };
        job.steps()
            .result_of_step(PendingCall { job, id }.outcome().await)
    }
}

impl fmt::Debug for StepBuilder<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StepBuilder({}, {:?})", self.name, self.options)
    }
}

impl<T> fmt::Debug for UndoableStep<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UndoableStep({})", self.step.name)
    }
}
