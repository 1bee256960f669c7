//! One attempt at a job, from the claim to the report. The worker and the test kit both run this code.

use std::rc::Rc;
use std::sync::Arc;

use job_core::FailureClass;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::error::{JobError, Reason};
use crate::event::{Boundary, Event, Observer, Outcome};
use crate::job::{Claimed, Job};
use crate::lease::Halt;
use crate::ledger::{Begun, Ledger};
use crate::result::ResultRef;
use crate::steps::{Progress, Steps};

pub(crate) struct Attempt<L> {
    pub(crate) job: Arc<Claimed>,
    pub(crate) ledger: Arc<L>,
    pub(crate) observer: Observer,
}

/// What there is to report.
#[derive(Debug)]
pub(crate) enum Ending {
    Done(Option<ResultRef>),
    Failed(JobError),
    Halted(Halt),
}

impl<L: Ledger> Attempt<L> {
    /// Runs all steps but the last. A halt drops the handler.
    pub(crate) async fn run(&self, handler: impl AsyncFnOnce(Steps<L>) -> Result<(), JobError>) -> Ending {
        let progress = Rc::default();
        let handled = tokio::select! {
            biased;
            halt = self.job.lease.halted() => return Ending::Halted(halt),
            handled = self.handle(&progress, handler) => handled,
        };
        if let Err(error) = handled {
            return self.failed(error);
        }
        let result = progress.result.take();
        if !progress.is_recorded.get()
            && let Err(error) = self.ledger.finish(&self.job, result.as_ref()).await
        {
            return self.failed(error.into());
        }
        (self.observer)(Event::Reached(&self.job, Boundary::Saved));
        Ending::Done(result)
    }

    async fn handle(
        &self,
        progress: &Rc<Progress>,
        handler: impl AsyncFnOnce(Steps<L>) -> Result<(), JobError>,
    ) -> Result<(), JobError> {
        let steps = Steps {
            job: Arc::clone(&self.job),
            ledger: Arc::clone(&self.ledger),
            observer: Arc::clone(&self.observer),
            progress: Rc::clone(progress),
        };
        // The claim's answer may have been delayed until another worker took the job. This also proves to the server that it arrived.
        steps.confirm_lease(None).await?;
        steps.pass(Boundary::Claimed).await;
        let begun = self.ledger.begin(&self.job).await?;
        steps.pass(Boundary::Checked).await;
        match begun {
            Begun::Ended(result) => {
                progress.result.replace(result);
                progress.is_recorded.set(true);
                Ok(())
            }
            Begun::Run { reserved } => {
                progress.reserved.set(reserved);
                handler(steps).await
            }
        }
    }

    /// An error after a halt is most likely caused by it, and must not cost an attempt.
    fn failed(&self, error: JobError) -> Ending {
        self.job
            .lease
            .halt_reason()
            .map_or(Ending::Failed(error), Ending::Halted)
    }

    /// Tells the server and the observer how the attempt ended.
    pub(crate) async fn report(&self, ending: &Ending) {
        let job = &*self.job;
        let (call, mut outcome) = match ending {
            Ending::Done(result) => (Some(Call::Succeed(result.as_ref())), Outcome::Succeeded),
            Ending::Failed(JobError(Reason::Failed(failure, delay))) => {
                let outcome = match failure.class {
                    FailureClass::Permanent => Outcome::Quarantined(&failure.code),
                    FailureClass::Transient | FailureClass::Unsupported => Outcome::Failed(&failure.code),
                };
                (Some(Call::Fail(failure, *delay)), outcome)
            }
            Ending::Failed(JobError(Reason::Snoozed(seconds))) => {
                (Some(Call::Snooze(*seconds)), Outcome::Snoozed)
            }
            Ending::Halted(Halt::Stopping) => (Some(Call::Snooze(0)), Outcome::Snoozed),
            // After a cancel request, the server ends a job that is returned to it.
            Ending::Halted(Halt::Cancelled) => (Some(Call::Snooze(0)), Outcome::Cancelled),
            Ending::Halted(Halt::Lost) => (None, Outcome::LeaseLost),
        };
        if let Some(call) = call
            && let Err(error) = job.lease.call(&call).await
        {
            tracing::warn!(?job, %error, "cannot report the outcome");
            outcome = Outcome::LeaseLost;
        }
        if outcome == Outcome::Succeeded {
            (self.observer)(Event::Reached(job, Boundary::Succeeded));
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
    }
}

/// Decodes a JSON payload. One that does not fit now never will.
pub(crate) fn decode<T: DeserializeOwned>(text: &str) -> Result<T, JobError> {
    serde_json::from_str(text).map_err(|error| JobError::permanent("invalid_payload", error))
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
