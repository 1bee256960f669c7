//! The operations with which a handler does its work safely. `effect` is in `effect.rs`, and `transaction` is next to
//! each database ledger.

use std::fmt;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::replay::job::Claimed;
use crate::replay::lease::Halt;
use crate::replay::step_state::current_step;
use crate::values::error::JobError;
use crate::values::result::ResultRef;
use crate::worker::event::{Boundary, Event, Observer};
use crate::worker::ledger::HttpLedger;

const CHECKPOINT_BYTES_MAX: usize = 1_024;

/// The operations available to a handler during one attempt, such as checkpoints, effects and transactions. The durable
/// steps of a workflow come from [`Claimed::steps`].
pub struct Steps<L = HttpLedger> {
    pub(crate) job: Arc<Claimed>,
    pub(crate) ledger: Arc<L>,
    pub(crate) observer: Observer,
    pub(crate) progress: Arc<Mutex<Progress>>,
}

/// One attempt's progress on the job's side effect, and on recording the job as done in the ledger.
#[derive(Default)]
pub(crate) struct Progress {
    /// The key that an earlier attempt reserved.
    pub(crate) reserved: Option<String>,
    pub(crate) has_effect: bool,
    pub(crate) result: Option<ResultRef>,
    /// Whether the ledger already knows that the job is done.
    pub(crate) is_recorded: bool,
}

impl<L> Steps<L> {
    /// Returns the idempotency key for other services, which is the same in every attempt and replay.
    ///
    /// The key is `queue/id`, unless a workflow has added or continued the job and derived a key from the workflow's
    /// own key.
    pub fn key(&self) -> String {
        self.job.key()
    }

    /// Stores up to 1 KiB of progress, which the next attempt can read with [`Claimed::checkpoint`]. Inside a step of
    /// a workflow, the checkpoint belongs to that step.
    pub async fn checkpoint(&self, text: &str) -> Result<(), JobError> {
        if text.len() > CHECKPOINT_BYTES_MAX {
            let message =
                "a checkpoint is limited to 1,024 bytes; store the state elsewhere and pass its name";
            return Err(JobError::permanent("checkpoint_too_large", message));
        }
        if !self.job.run().is_open && self.job.run().stop.is_some() {
            return Err(self.job.run().closed());
        }
        self.confirm_lease(Some(text)).await
    }

    /// Returns the result of the effect once it is published.
    pub fn result(&self) -> Option<ResultRef> {
        self.progress().result.clone()
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().expect("no handler runs under this lock")
    }

    /// Returns whether the attempt was cancelled, timed out, lost its lease or is being stopped, so that the handler
    /// should return. Only blocking code and the code of a step need to check this, because other code is dropped at an
    /// await point. A cancel does not stop a workflow's step: once begun, the step finishes.
    pub fn is_cancelled(&self) -> bool {
        self.job.lease.has_ended() || self.job.lease.is_cancelling() && current_step().is_none()
    }

    /// Runs a ledger's transaction. Any output and follow-ups set inside the transaction are committed or discarded
    /// with it.
    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    pub(crate) async fn commit(
        &self,
        transaction: impl Future<Output = Result<(), JobError>>,
    ) -> Result<(), JobError> {
        self.job.reject_inside_step(&"a transaction")?;

        // Once the transaction commits, a redelivery skips the handler. So no wait may begin from now on.
        self.job.admit_effect().await;
        self.job.run().has_transaction = true;
        self.job.check_path()?;

        let before = self.job.draft().clone();
        transaction.await.inspect_err(|_| {
            *self.job.draft() = before;
            self.job.run().has_transaction = false;
        })?;

        self.job.draft().is_recorded = true;
        self.progress().is_recorded = true;
        self.pass(Boundary::Published).await;
        Ok(())
    }

    /// Checks with a heartbeat that this worker still holds the job. If the attempt is halted, waits until the handler
    /// is dropped.
    pub(crate) async fn confirm_lease(&self, checkpoint: Option<&str>) -> Result<(), JobError> {
        let lease = &self.job.lease;
        let step = checkpoint.and_then(|_| current_step()).map(|step| step.name);

        // `Claimed::checkpoint` borrows from the claim, so only a new claim shows a step's retry its new checkpoint.
        for slot in self
            .job
            .run()
            .slots
            .values_mut()
            .filter(|slot| Some(&slot.name) == step.as_ref())
        {
            if let Some(step) = slot.step_mut() {
                step.needs_new_run = true;
            }
        }

        let renewed = lease.call(&lease.heartbeat(checkpoint, step.as_deref())).await;
        if lease.has_ended() {
            return pending().await;
        }
        Ok(renewed?)
    }

    /// Reports that `boundary` was reached. If the attempt must not continue, waits until the handler is dropped, so
    /// that the handler cannot ignore the halt.
    pub(crate) async fn pass(&self, boundary: Boundary) {
        (self.observer)(Event::Reached(&self.job, boundary));
        match self.job.lease.halt_reason() {
            None => {}
            // Once the effect is visible, it is better to finish the job.
            Some(Halt::Stopping | Halt::Cancelled) if boundary >= Boundary::Published => {}
            Some(_) => pending().await,
        }
    }
}

impl<L> fmt::Debug for Steps<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Steps({}/{})", self.job.queue(), self.job.id())
    }
}
