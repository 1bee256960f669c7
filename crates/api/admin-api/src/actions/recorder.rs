//! Records the id of an action in the replicated state, so that other nodes and later processes recognise a repeat.

use std::sync::Arc;
use std::time::Duration;

use broker::{Broker, BrokerError};
use queue_core::{ActionAttempt, ActionRepeat, ActionStep, Operations, OperatorChange, SAFE_DEFAULTS_LEVEL};
use tokio::time::timeout;
use tracing::debug;

use super::errors::repeated;
use crate::access::directory::Directory;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;

/// Maximum time for which a response or an action waits for a record that it can do without.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// The writer of one attempt's record.
#[derive(Debug, Clone)]
pub(super) struct Recorder {
    pub(super) broker: Broker,
    pub(super) directory: Arc<Directory>,
    pub(super) operator: Arc<str>,
    pub(super) attempt: ActionAttempt,
    /// Whether the action can succeed while the first partition, which holds the ids, has no leader.
    pub(super) is_independent: bool,
}

impl Recorder {
    /// Records the id, and fails if the action must not start. Returns false if the action starts without a record.
    pub(super) async fn begin(&self) -> Result<bool, AdminAnswer> {
        let mut result = self.write_begin().await;
        if repeat_in(&result) == Some(ActionRepeat::Unfinished) {
            // The first attempt may be running on another node.
            let is_done = |records: &Operations| self.repeat_among(records) == Some(ActionRepeat::Done);
            self.directory.wait_briefly_for(is_done).await;
            result = self.write_begin().await;
        }

        let repeat = repeat_in(&result);
        let Err(error) = result else { return Ok(true) };
        if let Some(repeat) = repeat.or_else(|| self.repeat_among(&self.directory.records())) {
            return Err(repeated(repeat));
        }

        // A new leader may appear at any moment, and know the id. Capacity and the feature level, in contrast, must
        // not keep an operator from purging or deleting.
        if lacks_leader(&error) && !self.is_independent {
            self.end(ActionStep::Free, false).await;
            return Err(refused(&error));
        }
        debug!(%error, "the id of an action is kept only in memory");
        Ok(false)
    }

    /// Records the end of the attempt. Waits for the record only if the beginning `was_recorded`.
    pub(super) async fn end(&self, step: ActionStep, was_recorded: bool) {
        let recorder = self.clone();
        let written = tokio::spawn(async move {
            if let Err(error) = recorder.write(step).await {
                debug!(%error, "the end of an action was not recorded");
            }
        });

        if was_recorded {
            drop(timeout(RECORD_TIMEOUT, written).await);
        }
    }

    pub(super) async fn write_begin(&self) -> Result<(), BrokerError> {
        let written = self.write(ActionStep::Begin);
        if self.is_independent {
            timeout(RECORD_TIMEOUT, written)
                .await
                .unwrap_or(Err(BrokerError::Unknown))
        } else {
            written.await
        }
    }

    async fn write(&self, step: ActionStep) -> Result<(), BrokerError> {
        if self.broker.feature_level() < SAFE_DEFAULTS_LEVEL {
            // A node that has just started may not know the cluster's level yet.
            Box::pin(self.broker.has_state()).await?;
            self.broker.require_level(SAFE_DEFAULTS_LEVEL)?;
        }

        let change = OperatorChange::RecordAction {
            operator: Box::from(&*self.operator),
            attempt: self.attempt,
            step,
        };
        Box::pin(self.broker.operate(change)).await
    }

    pub(super) fn repeat_among(&self, records: &Operations) -> Option<ActionRepeat> {
        let now = self.broker.wall_now();
        records.action_ids.repeat_of(&self.operator, &self.attempt, now)
    }
}

pub(super) fn repeat_in(result: &Result<(), BrokerError>) -> Option<ActionRepeat> {
    if let Err(BrokerError::Queue(error)) = result {
        ActionRepeat::from_error(error)
    } else {
        None
    }
}

pub(super) const fn lacks_leader(error: &BrokerError) -> bool {
    match error {
        BrokerError::Unknown
        | BrokerError::Recovering
        | BrokerError::NoLeader
        | BrokerError::NotHeld(_)
        | BrokerError::Unavailable(_)
        | BrokerError::Moving
        | BrokerError::Stopping => true,
        BrokerError::Queue(_)
        | BrokerError::Overloaded
        | BrokerError::NoRoom
        | BrokerError::Throttled(_)
        | BrokerError::Locked => false,
    }
}
