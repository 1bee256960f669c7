//! Reads the record of data losses, and reports failures that the state machine cannot detect by itself.

use std::sync::Arc;

use job_core::{Failure, FailureClass, JobId, Word};
use queue_core::{Handle, JobCall, JobChange, LossCause, Losses, OperatorChange, QueueError, WorkerReport};
use types::{QueueKey, TenantId};

use crate::handle::broker::Broker;
use crate::protocol::{BrokerError, LocalRead, Request, SharedView};

/// Whether a failed delivery counts towards the receives after which a message is dead-lettered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttemptCount {
    /// The attempt counts.
    Counted,
    /// The attempt does not count, because the message is not at fault.
    Uncounted,
}

impl Broker {
    /// Returns the recorded losses of this handle's partition, as far as this node has applied the log.
    pub async fn losses(&self) -> Result<Arc<Losses>, BrokerError> {
        let SharedView(losses) = self.route().read_local(LocalRead::Losses).await?;
        Ok(losses)
    }

    /// Records that the log of this handle's partition has lost entries.
    pub async fn record_loss(&self, cause: LossCause) -> Result<(), BrokerError> {
        self.change_losses(OperatorChange::RecordLoss(cause)).await
    }

    /// Makes this handle's partition begin a new history (a marker of lost or restored data) as soon as this process is
    /// the leader. Backups from the new history do not supersede earlier backups.
    pub fn begin_history(&self) {
        self.own().request_new_history();
    }

    /// Clears the records of recent data losses in this handle's partition: for one account, or for all accounts if
    /// `account` is `None`.
    pub async fn forget_losses(&self, account: Option<TenantId>) -> Result<(), BrokerError> {
        self.change_losses(OperatorChange::ForgetLosses(account)).await
    }

    /// Drops a message after its last webhook delivery attempt has failed.
    pub async fn drop_undelivered(&self, key: QueueKey, handle: Handle) -> Result<(), BrokerError> {
        self.report_webhook_attempt(key, handle, failed(FailureClass::Permanent, None))
            .await
    }

    /// Delays a webhook's message until its next delivery attempt.
    pub async fn retry_undelivered(
        &self,
        key: QueueKey,
        handle: Handle,
        seconds: u32,
        retry: AttemptCount,
    ) -> Result<(), BrokerError> {
        let step = match retry {
            AttemptCount::Counted => failed(FailureClass::Transient, Some(seconds)),
            AttemptCount::Uncounted => WorkerReport::snooze(seconds),
        };
        self.report_webhook_attempt(key, handle, step).await
    }

    async fn report_webhook_attempt(
        &self,
        key: QueueKey,
        handle: Handle,
        step: WorkerReport,
    ) -> Result<(), BrokerError> {
        // `JobCall` requires a job id, but this message is not a job, so any id will do.
        let id = JobId::known(LossCause::WebhookFailed.name());
        let step = JobChange::Work(handle, step);

        match self.update_job(key, JobCall { id, step }).await?.refused {
            Some(_) => Err(QueueError::ReceiptExpired.into()),
            None => Ok(()),
        }
    }

    /// Journals a change to the record of losses.
    async fn change_losses(&self, change: OperatorChange) -> Result<(), BrokerError> {
        self.route().send_request(Request::operate(change)).await
    }
}

fn failed(class: FailureClass, retry_after_seconds: Option<u32>) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(class, Word::known(LossCause::WebhookFailed.name()), ""),
        retry_after_seconds,
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}
