//! Browsing a queue's messages for operators: listing, scanning and reading, then moving or deleting the selected
//! messages.

use queue_core::{
    BlockedGroup, BlockedGroups, Command, Disposal, MessageView, Page, PartitionSnapshot, PeekOptions,
    QueueError, WithheldMessages,
};
use turns::aside;
use types::{QueueId, QueueKey, Timestamp};

use crate::handle::broker::Broker;
use crate::handle::operators::{PEEK_BYTES_MAX, PeekedMessage, shorten};
use crate::protocol::{BrokerError, LocalRead, QueueRef, Request, SharedView};

impl Broker {
    /// Returns a queue's id and a page of its messages without their contents. Returns `None` if finding the page needs
    /// a [scan](Self::scan_queue).
    pub async fn list_messages(
        &self,
        key: QueueKey,
        options: PeekOptions,
    ) -> Result<Option<(QueueId, Vec<MessageView>)>, BrokerError> {
        self.settle_home(key.tenant).await?;
        let read = LocalRead::Messages(QueueRef::Key(key), options);

        Ok(self.send_routed(Request::LocalRead(read)).await?.0)
    }

    /// Returns the live messages that wait behind each replay into a queue.
    pub async fn withheld_messages(&self, key: &QueueKey) -> Result<Vec<WithheldMessages>, BrokerError> {
        if !key.name.is_fifo() {
            return Ok(Vec::new());
        }

        self.settle_home(key.tenant).await?;
        let read = LocalRead::Withheld(key.clone());
        Ok(self.send_routed(Request::LocalRead(read)).await?.0)
    }

    /// Returns the number of live messages that wait behind replays into a queue.
    pub async fn withheld_count(&self, key: &QueueKey) -> Result<u64, BrokerError> {
        let withheld = self.withheld_messages(key).await?;
        Ok(withheld.iter().map(|one| one.messages).sum())
    }

    /// Returns all blocked message groups of a FIFO queue, ordered by the sequence number of their first message. The
    /// groups are read in steps, so that no step delays a commit for long.
    pub async fn blocked_groups(&self, key: &QueueKey) -> Result<Vec<BlockedGroup>, BrokerError> {
        self.settle_home(key.tenant).await?;

        let mut groups: Vec<BlockedGroup> = Vec::new();
        let mut next = Some(0);
        while let Some(from) = next {
            let read = Request::LocalRead(LocalRead::BlockedGroups(key.clone(), from));
            let (step, _): (BlockedGroups, _) = self.send_routed(read).await?;
            groups.extend(step.groups);
            next = step.next;
        }

        groups.sort_unstable_by_key(|group| group.sequence);
        Ok(groups)
    }

    /// Calls `scan`, which may walk all messages, with a snapshot of the state and the queue's id. Only one scan runs
    /// at a time, and accounts take turns.
    pub async fn scan_queue<T>(
        &self,
        key: &QueueKey,
        scan: impl FnOnce(&PartitionSnapshot, QueueId) -> T,
    ) -> Result<(QueueId, T), BrokerError> {
        let _turn = self.resources().scans.next(key.tenant.as_u64()).await;
        self.settle_home(key.tenant).await?;
        let read = Request::LocalRead(LocalRead::StateFor(key.tenant));
        let (SharedView(state), _): (SharedView<PartitionSnapshot>, _) = self.send_routed(read).await?;

        let id = state.queue_id(key).ok_or(QueueError::NoSuchQueue)?;
        Ok((id, aside(|| scan(&state, id))))
    }

    /// Reads the contents for a page of messages. The page is cut off once its contents reach [`PEEK_BYTES_MAX`]. The
    /// queue must be in this handle's partition.
    pub async fn read_messages(
        &self,
        queue: QueueId,
        mut messages: Vec<MessageView>,
        page: Page,
    ) -> Result<Vec<PeekedMessage>, BrokerError> {
        shorten(&mut messages, page, PEEK_BYTES_MAX);
        let mut peeked = self.route().with_contents(queue, messages, None).await?;

        // Read the running state clock, because the time stored in the state advances only when an entry is applied.
        let now: Timestamp = self.route().read_local(LocalRead::Clock).await?;
        for PeekedMessage { message, .. } in &mut peeked {
            message.visible_in = message.visible_at.map(|at| at.since(now));
            message.age = now.since(message.age_from);
        }
        Ok(peeked)
    }

    /// Moves or deletes the selected messages. If `disposal` lists individual messages, returns one result for each.
    /// Otherwise starts a background task, and returns an empty list.
    pub async fn dispose(
        &self,
        key: QueueKey,
        disposal: Disposal,
    ) -> Result<Vec<Result<(), QueueError>>, BrokerError> {
        let is_listed = !matches!(disposal.chosen, queue_core::ChosenMessages::Matching { .. });
        let disposal = Box::new(disposal);
        let command = |queue| Command::Dispose { queue, disposal };

        if is_listed {
            self.write(key, command).await
        } else {
            self.write(key, command).await.map(|()| Vec::new())
        }
    }
}
