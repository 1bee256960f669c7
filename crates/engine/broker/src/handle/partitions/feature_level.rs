//! The feature level as request handlers see it, and the gate at which requests wait for the baseline.
//!
//! A node that has just started has the level of its last snapshot, or 0. No leader takes a request below the baseline,
//! and no follower sends one, so handlers check only the levels above the baseline.

use queue_core::QueueError;
use types::BASELINE;

use crate::handle::broker::Broker;
use crate::handle::route::{Retries, Route};
use crate::partition::Status;
use crate::protocol::BrokerError;

impl Broker {
    /// Returns the feature level that this node has applied. Until this node has caught up, the cluster's level may be
    /// higher.
    pub fn feature_level(&self) -> u32 {
        self.own().level()
    }

    /// Rejects a request that needs a feature level that the cluster has not reached.
    pub fn require_level(&self, level: u32) -> Result<(), BrokerError> {
        if self.feature_level() >= level {
            Ok(())
        } else {
            Err(QueueError::LevelTooLow.into())
        }
    }
}

impl Route<'_> {
    /// Waits until this node's copy of the partition has reached the baseline. Fails like a request that finds no
    /// leader.
    pub(in crate::handle) async fn await_baseline(self) -> Result<(), BrokerError> {
        if self.partition.level() >= BASELINE {
            return Ok(());
        }
        // Boxed, so that the futures of all other requests stay small.
        Box::pin(self.poll_for_baseline()).await
    }

    async fn poll_for_baseline(self) -> Result<(), BrokerError> {
        let mut tries = Retries::begin();
        while self.partition.level() < BASELINE {
            match self.partition.status() {
                Status::Recovering => return Err(BrokerError::Recovering),
                Status::Stopping | Status::Stopped => return Err(BrokerError::Stopping),
                Status::Serving => tries.pause(self.partition).await?,
            }
        }
        Ok(())
    }
}
