//! Looks at all queues in pages, so that no commit turn takes long for them.

use std::sync::Arc;
use std::time::Duration;

use queue_core::QueueView;
use tokio::time::timeout;

use crate::handle::broker::Broker;
use crate::owner::PAGE_QUEUES;
use crate::protocol::{BrokerError, Look, Shown};

/// How long the look waits for the leader to apply due timers. There may be no leader.
const SETTLE_WAIT: Duration = Duration::from_millis(500);

impl Broker {
    /// Returns what [`Broker::queues`] does, but not of one instant: each page is of its own commit turn. Due timers are applied first
    /// if `settles`.
    pub async fn queues_in_pages(&self, settles: bool) -> Result<Vec<QueueView>, BrokerError> {
        if settles && timeout(SETTLE_WAIT, self.route(None).settle()).await.is_err() {
            tracing::debug!("timers were not applied in time before a look");
        }
        let mut queues: Vec<QueueView> = Vec::new();
        loop {
            let after = queues.last().map(|queue| queue.key().clone());
            let Shown(page): Shown<Vec<QueueView>> = self.route(None).look(Look::QueuesAfter(after)).await?;
            let is_last = page.len() < PAGE_QUEUES;
            queues.extend(Arc::unwrap_or_clone(page));
            if is_last {
                return Ok(queues);
            }
        }
    }
}
