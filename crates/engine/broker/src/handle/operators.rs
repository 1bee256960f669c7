//! Read-only inspection of this node's state, for operators.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use admission::Permit;
use queue_core::{MessageView, PartitionSnapshot, PeekOptions, QueueError, QueueView};
use tokio::time::timeout;
use turns::aside;
use types::{QueueId, QueueKey, QueueName, Sequence, TenantId};

use crate::handle::broker::Broker;
use crate::handle::fetch::{FetchOutcome, Form, fetch};
use crate::handle::route::Route;
use crate::owner::PAGE_QUEUES;
use crate::partition::PartitionHandle;
use crate::protocol::{BrokerError, LocalRead, QueuePage, QueueRef, Request, SharedView};

/// Limit on the content bytes of an operator's peek. The page ends with the message that reaches the limit.
pub const PEEK_BYTES_MAX: u64 = 10 << 20;

/// Timeout for the leader to apply due timers before a paged listing. A timeout is needed because there may be no
/// leader.
const SETTLE_WAIT: Duration = Duration::from_millis(500);

/// A queue's id, a page of its messages, and the partition that holds those messages.
type FoundViews = (QueueId, Vec<MessageView>, Arc<PartitionHandle>);

/// A message returned by a peek.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeekedMessage {
    /// The message's metadata.
    pub message: MessageView,
    /// The message's encoded body and attributes, decrypted. `None` if the message was deleted in the meantime, or if
    /// the content is damaged.
    pub content: Option<Arc<[u8]>>,
}

impl Broker {
    /// Fails if this node has not caught up since it started and cannot do so now. Such a node has only its last
    /// snapshot, or no state at all.
    pub async fn has_state(&self) -> Result<(), BrokerError> {
        if self.own().require_state().is_err() {
            self.current_topics().await?;
        }
        Ok(())
    }

    /// Returns this node's view of the queues in this handle's partition, sorted by tenant and name.
    pub async fn queues(&self) -> Result<Arc<Vec<QueueView>>, BrokerError> {
        self.route().settle().await;
        let SharedView(mut queues): SharedView<Vec<QueueView>> =
            self.route().read_local(LocalRead::Queues).await?;

        let is_at_home = |queue: &QueueView| self.is_home_of(queue.key().tenant);
        if !queues.iter().all(is_at_home) {
            Arc::make_mut(&mut queues).retain(is_at_home);
        }
        Ok(queues)
    }

    /// Returns the same queues as [`Broker::queues`], but not from a single instant: each page is read in its own
    /// commit turn, so that no turn takes long. If `settles` is set, due timers are applied first.
    pub async fn queues_in_pages(&self, settles: bool) -> Result<Vec<QueueView>, BrokerError> {
        if settles && timeout(SETTLE_WAIT, self.route().settle()).await.is_err() {
            tracing::debug!("timers were not applied in time before listing queues");
        }

        let mut queues: Vec<QueueView> = Vec::new();
        loop {
            let after = queues.last().map(|queue| queue.key().clone());
            let SharedView(page): SharedView<Vec<QueueView>> =
                self.route().read_local(LocalRead::QueuesAfter(after)).await?;

            let is_last = page.len() < PAGE_QUEUES;
            queues.extend(Arc::unwrap_or_clone(page));
            if is_last {
                queues.retain(|queue| self.is_home_of(queue.key().tenant));
                return Ok(queues);
            }
        }
    }

    /// Returns a snapshot of this node's whole state.
    pub async fn state(&self) -> Result<Arc<PartitionSnapshot>, BrokerError> {
        self.route().settle().await;
        let SharedView(state) = self.route().read_local(LocalRead::State).await?;
        Ok(state)
    }

    /// Returns messages of a queue in send order, without counting a receive, hiding or moving anything.
    ///
    /// The page ends with the message at which the contents reach `bytes_max`. The contents count as in flight until
    /// the returned guard is dropped.
    pub async fn peek_within(
        &self,
        key: QueueKey,
        options: PeekOptions,
        bytes_max: u64,
    ) -> Result<(Vec<PeekedMessage>, impl Send + use<>), BrokerError> {
        let tenant = key.tenant;
        self.settle_home(tenant).await?;
        let (queue, mut messages, home) = self.find_page(QueueRef::Key(key), options).await?;

        let bytes = shorten(&mut messages, options.page, bytes_max);
        let mut permit = self.resources().contents.reserve(tenant, bytes)?;

        let route = self.route_in(&home);
        let peeked = route.with_contents(queue, messages, Some(&mut permit)).await?;
        Ok((peeked, permit))
    }

    /// Returns the name of an account's queue, or `None` if this node does not know the id.
    pub async fn queue_name(&self, tenant: TenantId, id: QueueId) -> Result<Option<QueueName>, BrokerError> {
        let read = Request::LocalRead(LocalRead::QueueName(tenant, id));
        let (QueuePage { mut names, .. }, _) = self.send_routed(read).await?;
        Ok(names.pop())
    }

    /// Applies the due timers of an account's partition, so that a following read is up to date.
    pub(super) async fn settle_home(&self, account: TenantId) -> Result<(), BrokerError> {
        let home = self.held_home(account)?;
        self.route_in(&home).settle().await;
        Ok(())
    }

    /// Returns a page of a queue's messages, using a scan if necessary.
    async fn find_page(&self, queue: QueueRef, options: PeekOptions) -> Result<FoundViews, BrokerError> {
        let read = Request::LocalRead(LocalRead::Messages(queue.clone(), options));
        let (found, home): (Option<(QueueId, Vec<MessageView>)>, _) = self.send_routed(read).await?;
        match found {
            Some((id, messages)) => Ok((id, messages, home)),
            None => self.scan(&queue, options).await,
        }
    }

    /// Scans all messages of a partition, concurrently with other requests. A scan can be slow, so only one runs at a
    /// time, and accounts take turns.
    pub(super) async fn scan(
        &self,
        queue: &QueueRef,
        options: PeekOptions,
    ) -> Result<FoundViews, BrokerError> {
        let _turn = self.resources().scans.next(queue.tenant().as_u64()).await;
        let read = Request::LocalRead(LocalRead::StateFor(queue.tenant()));
        let (SharedView(state), home): (SharedView<PartitionSnapshot>, _) = self.send_routed(read).await?;

        let id = queue
            .id(|key| state.queue_id(key))
            .ok_or(QueueError::NoSuchQueue)?;
        Ok((id, aside(move || state.messages(id, options)), home))
    }
}

impl Route<'_> {
    pub(super) async fn with_contents(
        self,
        queue: QueueId,
        messages: Vec<MessageView>,
        permit: Option<&mut Permit>,
    ) -> Result<Vec<PeekedMessage>, BrokerError> {
        let asked = messages.iter().map(|message| (queue, message.clone())).collect();
        let taken = self.read_local(LocalRead::Contents(asked)).await?;
        let FetchOutcome { messages: found, .. } =
            fetch(self.partition.resources(), taken, Form::Plain, permit).await?;

        let mut contents: HashMap<Sequence, Arc<[u8]>> = found
            .into_iter()
            .map(|message| (message.delivery.handle.sequence, message.content))
            .collect();

        let with_content = |message: MessageView| PeekedMessage {
            content: contents.remove(&message.sequence),
            message,
        };
        Ok(messages.into_iter().map(with_content).collect())
    }
}

/// Truncates a page after the message at which the contents reach `bytes_max`, and returns the total content length of
/// the kept messages. A page of the newest messages is truncated at the front instead.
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
