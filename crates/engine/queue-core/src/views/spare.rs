//! Views of the archives and the unread default queues, whose oldest messages can be evicted to free space.

use types::{LogIndex, Sequence, Slot, TenantId, TopicKey};

use crate::{Partition, Queue};

/// A topic's archive or unread default queue that holds at least one message.
#[derive(Debug, Clone, Copy)]
pub struct SpareQueue<'a> {
    partition: &'a Partition,
    queue: &'a Queue,
    topic: &'a TopicKey,
}

/// A message of a [`SpareQueue`].
#[derive(Debug, Clone, Copy)]
pub struct SpareMessage {
    /// The message's slot.
    pub slot: Slot,
    /// Length of the content in bytes.
    pub content_bytes: u32,
    /// Whether the message is in a default queue, and the topic's archive reaches back to the same publish.
    pub is_also_archived: bool,
}

impl Partition {
    /// Returns the archives and unread default queues that hold messages, of one account or of all served accounts.
    pub fn evictable_queues(&self, account: Option<TenantId>) -> impl Iterator<Item = SpareQueue<'_>> {
        self.spare_queues(account).filter_map(move |queue| {
            let topic = if queue.is_internal() {
                &self.topics.archives.get(&queue.id())?.topic
            } else {
                &self.default_subscription(queue.id())?.0.key
            };

            Some(SpareQueue {
                partition: self,
                queue,
                topic,
            })
        })
    }
}

impl<'a> SpareQueue<'a> {
    /// Returns the topic.
    pub fn topic(self) -> &'a TopicKey {
        self.topic
    }

    /// Returns whether the queue is an archive, and not a default queue.
    pub fn is_archive(self) -> bool {
        self.queue.is_archive()
    }

    /// Returns the number of messages.
    pub fn messages(self) -> u64 {
        self.queue.counters.total()
    }

    /// Returns the total length of the contents in bytes.
    pub fn content_bytes(self) -> u64 {
        self.queue.bytes
    }

    /// Returns the bytes of memory that the messages count as.
    pub fn memory(self) -> u64 {
        self.queue.held.memory.saturating_sub(self.queue.own_bytes)
    }

    /// Returns the messages in the order of their eviction, without about the first `skipped`. The list ends before
    /// the first job, because a job is never evicted.
    pub fn oldest(self, skipped: u64) -> impl Iterator<Item = SpareMessage> {
        let slab = &self.partition.slab;
        let first = self.queue.in_order(slab, Sequence(0)).next();
        let from = Sequence(first.map_or(0, |(_, header)| header.sequence.0) + skipped);

        let is_archive = self.is_archive();
        let archived_from = if is_archive { None } else { self.archived_from() };

        self.queue
            .in_order(slab, from)
            .take_while(move |(_, header)| is_archive || !header.is_job)
            .map(move |(slot, header)| SpareMessage {
                slot,
                content_bytes: header.content_bytes,
                is_also_archived: archived_from.is_some_and(|index| index <= header.index),
            })
    }

    /// Returns the journal entry that published the oldest message in the topic's archive.
    fn archived_from(self) -> Option<LogIndex> {
        let partition = self.partition;
        let archive = partition.queue(partition.topic(self.topic)?.archive?.queue)?;
        let (_, oldest) = archive.in_order(&partition.slab, Sequence(0)).next()?;
        Some(oldest.index)
    }
}
