//! Holds a subject against the actions of other nodes, with the records that also keep the ids of actions.
//!
//! Time is divided into periods, and the holder records an id for the current period and for the next. The lease of a
//! node that dies therefore ends by itself.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use broker::BrokerError;
use queue_core::{ActionAttempt, ActionStep, Operations};
use tokio::time::{interval, timeout};
use tracing::debug;

use super::recorder::{Recorder, lacks_leader, repeat_in};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;

/// Length of a period. A dead node holds a subject for at most two periods. Clocks must differ by less than one.
const PERIOD_SECONDS: u64 = 5;
/// Maximum time for which an action waits for its subject. The time outlasts the lease of a dead node.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(4 * PERIOD_SECONDS);
/// Interval at which a running action checks whether its lease needs another period.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum delay between two attempts to record a period that another node holds.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// One action's lease on a subject. Dropping the lease frees the subject.
pub(super) struct SubjectLease {
    /// The writer of the records, which are kept under a name of the subject instead of an operator's name.
    recorder: Recorder,
    /// The periods that are, or may be, recorded.
    periods: Vec<u64>,
}

impl SubjectLease {
    /// Creates a lease that holds nothing yet, on the subject with the digest `subject`.
    pub(super) fn new(recorder: Recorder, subject: [u8; 16]) -> Self {
        let operator = Arc::from(format!("subject {}", hex::encode(subject)));
        Self {
            recorder: Recorder { operator, ..recorder },
            periods: Vec::new(),
        }
    }

    /// Runs `action` while no other node holds the subject. If the lease cannot be recorded, the action runs without
    /// the lease in the same cases in which an action runs without the record of its id.
    pub(super) async fn hold_during<T>(
        mut self,
        action: impl Future<Output = Result<T, AdminAnswer>>,
    ) -> Result<T, AdminAnswer> {
        match timeout(ACQUIRE_TIMEOUT, self.extend()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) if lacks_leader(&error) && !self.recorder.is_independent => {
                return Err(refused(&error));
            }
            Ok(Err(error)) => debug!(%error, "the subject of an action is held only on this node"),
            Err(_) => return Err(refused(&BrokerError::Overloaded)),
        }

        tokio::select! {
            result = action => result,
            never = self.keep_renewed() => match never {},
        }
    }

    async fn keep_renewed(&mut self) -> Infallible {
        let mut renewals = interval(RENEWAL_INTERVAL);
        loop {
            renewals.tick().await;
            if let Err(error) = self.extend().await {
                debug!(%error, "the lease on the subject of an action was not renewed");
            }
        }
    }

    /// Records the current period and then the next. All nodes use this order, so no two wait for each other.
    async fn extend(&mut self) -> Result<(), BrokerError> {
        let mut retries = interval(RETRY_DELAY);
        while let Some(period) = self.missing_period() {
            let recorder = self.recorder_of(period);
            // The period is listed first, so that it is freed even if the write's outcome stays unknown.
            self.periods.push(period);

            let result = Box::pin(recorder.write_begin()).await;
            if repeat_in(&result).is_none() {
                result?;
                continue;
            }

            self.periods.pop();
            retries.reset();
            retries.tick().await;
            let is_free = |records: &Operations| recorder.repeat_among(records).is_none();
            recorder.directory.wait_briefly_for(is_free).await;
        }
        Ok(())
    }

    fn missing_period(&self) -> Option<u64> {
        let current = self.recorder.broker.wall_now().as_seconds() / PERIOD_SECONDS;
        (current..=current + 1).find(|period| !self.periods.contains(period))
    }

    fn recorder_of(&self, period: u64) -> Recorder {
        let attempt = ActionAttempt {
            id: u128::from(period).to_le_bytes(),
            ..self.recorder.attempt
        };
        Recorder {
            attempt,
            ..self.recorder.clone()
        }
    }
}

impl Drop for SubjectLease {
    fn drop(&mut self) {
        for period in &self.periods {
            let recorder = self.recorder_of(*period);
            tokio::spawn(async move { recorder.end(ActionStep::Free, false).await });
        }
    }
}
