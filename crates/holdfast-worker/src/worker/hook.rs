//! Failure hooks. Before the server quarantines a job or discards it as expired, it delivers the job once more to a
//! worker that has declared a hook, and only the hook runs.

use std::sync::Arc;

use serde::de::DeserializeOwned;

use crate::replay::job::{Claimed, Job};
use crate::replay::run::Stop;
use crate::values::error::JobError;
use crate::values::last_failure::LastFailure;
use crate::worker::handler::{Handler, Next};
use crate::worker::ledger::Ledger;

impl<L: Ledger> Handler<L> {
    /// Sets a hook that runs before a job is quarantined for an error, a timeout or crashes, and before it is discarded
    /// as expired. It overrides the [worker's hook](crate::Worker::on_failure).
    ///
    /// The hook's payload is the decoded value, or else the text that could not be decoded. The hook runs at least
    /// once, without middleware, for up to 5 minutes. It cannot have steps, follow-ups or an output. A snooze postpones
    /// the hook, and after any other error the job keeps its original error.
    ///
    /// ```
    /// # use holdfast_worker::{Handler, Job, JobError, LastFailure, Steps};
    /// # async fn export(_: Job<u64>, _: Steps) -> Result<(), JobError> { Ok(()) }
    /// # async fn mark_as_failed(export: u64, code: &str) -> Result<(), JobError> { Ok(()) }
    /// async fn give_up(job: Job<Result<u64, String>>, error: LastFailure) -> Result<(), JobError> {
    ///     mark_as_failed(job.payload?, &error.code).await
    /// }
    ///
    /// let handler = Handler::new(export).on_failure(give_up);
    /// ```
    pub fn on_failure<T, H>(mut self, hook: H) -> Self
    where
        T: DeserializeOwned + 'static,
        H: AsyncFn(Job<Result<T, String>>, LastFailure) -> Result<(), JobError> + Send + Sync + 'static,
    {
        self.hook = Some(Arc::new(Self::from_hook(hook)));
        self
    }

    /// Wraps a hook as the handler of failure deliveries.
    pub(crate) fn from_hook<T, H>(hook: H) -> Self
    where
        T: DeserializeOwned + 'static,
        H: AsyncFn(Job<Result<T, String>>, LastFailure) -> Result<(), JobError> + Send + Sync + 'static,
    {
        let hook = Arc::new(hook);
        Self::from_call(move |steps| {
            let hook = Arc::clone(&hook);
            let claimed = Arc::clone(&steps.job);
            let call = Next(Box::pin(async move {
                let payload = serde_json::from_str(claimed.text()).map_err(|_| claimed.text().to_owned());
                let error = claimed.claim.last_failure();
                hook(Job { payload, claimed }, error).await
            }));
            Box::pin(async move { run(&steps.job, call).await })
        })
    }

    /// Returns the handler of a failure delivery for which this worker has no hook.
    pub(crate) fn empty_hook() -> Self {
        Self::from_call(|_| Box::pin(async { Ok(()) }))
    }
}

async fn run(job: &Claimed, call: Next) -> Result<(), JobError> {
    // No engine serves the hook, so each step or wait returns the run's reason to stop.
    job.run().stop = job.reject_in_hook().err().map(Stop::Mistake);

    let result = tokio::select! {
        result = call.run() => result,
        result = left(job) => result,
    };
    result.map_err(JobError::into_permanent)
}

/// Waits until the hook has called [`Claimed::continue_with`], which cannot return its error.
async fn left(job: &Claimed) -> Result<(), JobError> {
    let changed = Arc::clone(&job.run().changed);
    loop {
        let ended = job.run().ended.take();
        match ended {
            Some(result) => return result,
            None => changed.notified().await,
        }
    }
}
