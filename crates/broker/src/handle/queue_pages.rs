//! Looks at all queues in pages, so that no commit turn takes long for them.

use std::sync::Arc;
use std::time::Duration;

use queue_core::QueueView;
use tokio::time::timeout;
use types::QueueKey;

use crate::handle::broker::Broker;
use crate::owner::state::Owner;
use crate::protocol::error::BrokerError;
use crate::protocol::request::{Look, Shown};

/// How many queues one commit turn describes.
const PAGE_QUEUES: usize = 1_000;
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

impl<R> Owner<R> {
    pub(crate) fn queues_after(&mut self, after: Option<&QueueKey>) -> Shown<Vec<QueueView>> {
        let mut queues = self.partition.queue_views_after(after, PAGE_QUEUES);
        self.complete_views(&mut queues);
        Shown(Arc::new(queues))
    }

    /// Adds what the state does not know: who waits, and the time since its last entry.
    pub(crate) fn complete_views(&self, queues: &mut [QueueView]) {
        let since = self.clock.now(self.monotonic).since(self.partition.clock());
        for queue in queues {
            queue.oldest = queue.oldest.map(|age| age + since);
            queue.listeners = self.leads.then(|| self.waiters.of_queue(queue.id));
        }
    }
}
