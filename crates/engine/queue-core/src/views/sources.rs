//! Counts a queue's messages by their dead-letter source. The queries of a snapshot scan all messages of the partition,
//! so do not run them on the owner's thread.

use std::collections::{BTreeMap, BTreeSet};

use types::{QueueId, QueueKey, Sequence, Slot, WallTime};

use crate::messages::header::Header;
use crate::messages::history;
use crate::queues::queue::Record;
use crate::{LossCause, MoveTask, Partition, PartitionSnapshot, Queue, SourceSubscription, TaskStatus};

/// The messages of a queue, grouped by the queue that they were dead-lettered from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sources {
    /// The highest sequence number that the count covers. The message with this number may have left the queue.
    pub until: Sequence,
    /// The counts by source queue name; `None` for messages that were not dead-lettered. Queues that had the same name
    /// are counted together.
    pub counts: BTreeMap<Option<QueueKey>, SourceCount>,
    /// The messages without a source queue that belong to a subscription, by the subscription's queue. These messages
    /// are also in `counts`.
    pub subscribers: BTreeMap<QueueKey, SubscriberCount>,
    /// The number of messages that have a [cause](crate::MessageView::drop_cause), by source and cause.
    pub causes: BTreeMap<(Option<QueueKey>, LossCause), u64>,
    /// The task that is running on the queue.
    pub task: Option<MoveTask>,
}

/// The messages that were published to one subscriber, but never reached its queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SubscriberCount {
    /// Number of messages.
    pub messages: u64,
    /// Whether the messages can move to the subscriber's queue, because that queue exists.
    pub can_return: bool,
}

/// The messages that came from one queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SourceCount {
    /// Number of messages.
    pub messages: u64,
    /// Time at which the oldest message was sent.
    pub first: WallTime,
    /// Time at which the newest message was sent.
    pub last: WallTime,
    /// The highest receive count that any of the messages had when it arrived in this queue.
    pub receives: u32,
    /// Whether the messages can move back, because the account has a queue with the source's name.
    pub can_return: bool,
}

impl Sources {
    /// Returns the number of messages without a source queue that can move to the queue of their subscriber.
    pub fn returnable_to_subscribers(&self) -> u64 {
        let returnable = self.subscribers.values().filter(|count| count.can_return);
        returnable.map(|count| count.messages).sum()
    }
}

impl SourceCount {
    fn add(&mut self, other: Self) {
        self.messages += other.messages;
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
        self.receives = self.receives.max(other.receives);
    }
}

impl Partition {
    /// Returns the number of dead letters in `queue` from each source queue, without a scan.
    pub(super) fn dead_letters_by_source(&self, queue: &Queue) -> BTreeMap<QueueKey, u64> {
        let mut counts: BTreeMap<QueueKey, u64> = BTreeMap::new();
        for (origin, count) in &queue.dead_letters {
            if let Some(key) = self.catalog.origin(*origin) {
                *counts.entry(key.clone()).or_default() += count;
            }
        }
        counts
    }
}

impl PartitionSnapshot {
    /// Counts the messages of a queue up to a sequence number.
    pub fn sources(&self, queue: QueueId, until: Sequence) -> Sources {
        let Some(record) = self.record(queue) else {
            return Sources::default();
        };

        let mut by_id: BTreeMap<QueueId, SourceCount> = BTreeMap::new();
        let mut by_subscription: BTreeMap<u32, u64> = BTreeMap::new();
        let mut by_cause: BTreeMap<(QueueId, LossCause), u64> = BTreeMap::new();
        for (_, header) in self
            .headers_of(record)
            .filter(|(_, header)| header.sequence <= until)
        {
            let history = history::read(&self.histories, header.history);
            let one = SourceCount {
                messages: 1,
                first: header.sent,
                last: header.sent,
                receives: history.receive_count.saturating_sub(history.receives_here),
                can_return: false,
            };
            let count = by_id.entry(history.origin);
            count.and_modify(|count| count.add(one)).or_insert(one);

            if let Some(cause) = history.drop_cause {
                *by_cause.entry((history.origin, cause)).or_default() += 1;
            }
            if history.origin == QueueId(0) && header.via != SourceSubscription::DIRECT {
                *by_subscription.entry(header.via.number()).or_default() += 1;
            }
        }

        let named = self.queues.iter().filter(|(record, ..)| !record.is_internal());
        let keys = named.map(|(record, ..)| &record.settings.key);
        let existing: BTreeSet<_> = keys
            .filter(|key| key.tenant == record.settings.key.tenant)
            .collect();
        let mut counts: BTreeMap<_, SourceCount> = BTreeMap::new();
        for (id, mut more) in by_id {
            let key = self.origin(id);
            more.can_return = key.is_some_and(|key| existing.contains(key));
            let count = counts.entry(key.cloned());
            count.and_modify(|count| count.add(more)).or_insert(more);
        }

        let mut causes = BTreeMap::new();
        for ((id, cause), count) in by_cause {
            *causes.entry((self.origin(id).cloned(), cause)).or_default() += count;
        }

        let mut tasks = self.root.tasks.iter().map(|(_, task)| task);
        let task = tasks.find(|task| task.source == queue && task.status == TaskStatus::Running);
        Sources {
            until: until.min(Sequence(record.next_sequence.0.saturating_sub(1))),
            counts,
            causes,
            subscribers: self.count_by_subscriber(&record.settings.key, &by_subscription, &existing),
            task: task.cloned(),
        }
    }

    /// Converts the counts of the queue `own` by subscription number into counts by the subscriptions' queues.
    fn count_by_subscriber(
        &self,
        own: &QueueKey,
        by_subscription: &BTreeMap<u32, u64>,
        existing: &BTreeSet<&QueueKey>,
    ) -> BTreeMap<QueueKey, SubscriberCount> {
        let mut counts: BTreeMap<QueueKey, SubscriberCount> = BTreeMap::new();
        for topic in self.topics.iter().filter(|topic| topic.key.tenant == own.tenant) {
            for (number, subscription) in &topic.subscriptions {
                if let Some(messages) = by_subscription.get(number)
                    && let Some(name) = &subscription.queue
                    && *name != own.name
                {
                    let key = topic.key.queue(name);
                    let can_return = existing.contains(&key);
                    let count = counts.entry(key).or_default();
                    count.messages += messages;
                    count.can_return = can_return;
                }
            }
        }
        counts
    }

    /// Returns the slots of the messages in `sequences` that are still in the queue.
    pub fn slots_of(&self, queue: QueueId, sequences: &BTreeSet<Sequence>) -> BTreeMap<Sequence, Slot> {
        let record = self.record(queue).into_iter();
        let headers = record.flat_map(|record| self.headers_of(record));
        let found = headers.filter(|(_, header)| sequences.contains(&header.sequence));
        found.map(|(slot, header)| (header.sequence, slot)).collect()
    }

    pub(crate) fn record(&self, queue: QueueId) -> Option<&Record> {
        let mut records = self.queues.iter().map(|(record, ..)| record);
        records.find(|record| record.id == queue)
    }

    /// Returns the messages of a queue in the order of their slots.
    pub(crate) fn headers_of<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = (Slot, &'a Header)> {
        let all = (0..).map(Slot).zip(self.headers.iter());
        all.filter(|(_, header)| header.queue == record.id && header.sequence >= record.floor)
    }

    /// Returns the name of a queue that messages were dead-lettered from.
    pub(crate) fn origin(&self, id: QueueId) -> Option<&QueueKey> {
        let origins = &self.root.origins;
        let at = origins.binary_search_by_key(&id, |(origin, ..)| *origin).ok()?;
        Some(&origins[at].1)
    }
}
