//! What operators ask: changes of accounts and queues, and looks at the state of this node that change nothing.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use admission::Permit;
use queue_core::{MessageView, OperatorChange, PartitionSnapshot, PeekOptions, QueueError, QueueView};
use tokio::time::timeout;
use turns::aside;
use types::{QueueId, QueueKey, QueueName, Sequence, TenantId};

use crate::handle::broker::Broker;
use crate::handle::fetch::{Fetched, fetch};
use crate::handle::route::Route;
use crate::owner::PAGE_QUEUES;
use crate::protocol::{BrokerError, Look, Named, QueuePage, Request, Shown};

/// An operator's peek ends with the message at which the contents reach this length.
pub const PEEK_BYTES_MAX: u64 = 10 << 20;

/// How long a look in pages waits for the leader to apply due timers. There may be no leader.
const SETTLE_WAIT: Duration = Duration::from_millis(500);

/// A message that was looked at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peeked {
    /// What the state says of it.
    pub message: MessageView,
    /// What its sender sent, in its stored form; `None` if the message has gone meanwhile, or its content is damaged.
    pub content: Option<Arc<[u8]>>,
}

impl Broker {
    /// Makes a change of an operator.
    pub async fn operate(&self, change: OperatorChange) -> Result<(), BrokerError> {
        self.ask(Request::operate(change)).await
    }

    /// Fails on a node that has never caught up since it started: it has only its last snapshot, or nothing.
    pub async fn has_state(&self) -> Result<(), BrokerError> {
        if self.knows_keys().is_err() {
            self.current_topics().await?;
        }
        Ok(())
    }

    /// Returns all queues as this node knows them, in the order of tenant and name.
    pub async fn queues(&self) -> Result<Arc<Vec<QueueView>>, BrokerError> {
        self.route(None).settle().await;
        let Shown(queues) = self.route(None).look(Look::Queues).await?;
        Ok(queues)
    }

    /// Returns what [`Broker::queues`] does, but not of one instant: each page is of its own commit turn, so that none takes
    /// long. Due timers are applied first if `settles`.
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

    /// Returns the whole state as this node knows it.
    pub async fn state(&self) -> Result<Arc<PartitionSnapshot>, BrokerError> {
        self.route(None).state().await
    }

    /// Returns messages of a queue in the order in which they were sent, without counting, hiding or moving them. The page ends with the
    /// message at which the contents reach `bytes_max`, and they count as in flight until the guard is dropped.
    pub async fn peek_within(
        &self,
        key: QueueKey,
        options: PeekOptions,
        bytes_max: u64,
    ) -> Result<(Vec<Peeked>, impl Send + use<>), BrokerError> {
        let tenant = key.tenant;
        let (queue, mut messages) = match self.list_messages(key.clone(), options).await? {
            Some(found) => found,
            None => self.scan(&Named::Key(key), options).await?,
        };
        let bytes = shorten(&mut messages, options.page, bytes_max);
        let mut permit = self.resources().contents.reserve(tenant, bytes)?;
        let route = self.route(Some(tenant));
        let peeked = route.with_contents(queue, messages, Some(&mut permit)).await?;
        Ok((peeked, permit))
    }

    /// Returns the name of one of an account's queues, if this node knows it.
    pub async fn queue_name(&self, tenant: TenantId, id: QueueId) -> Result<Option<QueueName>, BrokerError> {
        let QueuePage { mut names, .. } = self.route(Some(tenant)).look(Look::QueueName(tenant, id)).await?;
        Ok(names.pop())
    }

    /// Goes through all messages of the server beside other requests. That may take a while, so one scan runs at a time, accounts
    /// in turn.
    pub(crate) async fn scan(
        &self,
        queue: &Named,
        options: PeekOptions,
    ) -> Result<(QueueId, Vec<MessageView>), BrokerError> {
        let _turn = self.resources().scans.next(queue.tenant().as_u64()).await;
        let Shown(state): Shown<PartitionSnapshot> =
            self.route(Some(queue.tenant())).look(Look::State).await?;
        let id = queue
            .id(|key| state.queue_id(key))
            .ok_or(QueueError::NoSuchQueue)?;
        Ok((id, aside(move || state.messages(id, options))))
    }
}

impl Route<'_> {
    pub(super) async fn state(self) -> Result<Arc<PartitionSnapshot>, BrokerError> {
        self.settle().await;
        let Shown(state) = self.look(Look::State).await?;
        Ok(state)
    }

    pub(super) async fn with_contents(
        self,
        queue: QueueId,
        messages: Vec<MessageView>,
        permit: Option<&mut Permit>,
    ) -> Result<Vec<Peeked>, BrokerError> {
        let asked = messages.iter().map(|message| (queue, message.clone())).collect();
        let taken = self.look(Look::Contents(asked)).await?;
        let Fetched { messages: found, .. } =
            fetch(&self.partition.resources().contents, taken, permit).await?;
        let mut contents: HashMap<Sequence, Arc<[u8]>> = found
            .into_iter()
            .map(|message| (message.delivery.handle.sequence, message.content))
            .collect();
        let with_content = |message: MessageView| Peeked {
            content: contents.remove(&message.sequence),
            message,
        };
        Ok(messages.into_iter().map(with_content).collect())
    }
}

/// Ends a page with the message at which its contents reach `bytes_max`, and returns their length. A page of the newest keeps its end.
pub(crate) fn shorten(messages: &mut Vec<MessageView>, page: queue_core::Page, bytes_max: u64) -> u64 {
    let mut bytes = 0;
    let has_room = |message: &&MessageView| {
        let has_room = bytes < bytes_max;
        bytes += u64::from(has_room) * u64::from(message.content_bytes);
        has_room
    };
    if page == queue_core::Page::Newest {
        let kept = messages.iter().rev().take_while(has_room).count();
        messages.drain(..messages.len() - kept);
    } else {
        messages.truncate(messages.iter().take_while(has_room).count());
    }
    bytes
}
