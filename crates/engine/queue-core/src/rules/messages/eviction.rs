//! Eviction of spare copies, from feature level 26 on.
//!
//! A topic that is created over plain HTTP gets a default queue, which many users never read. While the topic has other
//! subscribers, the copies in a default queue that was never read are *spare*: they do not count against quotas, and are
//! evicted when their account needs the space. The messages of an archive are spare copies too. They make way after the
//! others, and only for bytes, because the message quota does not count them. The same holds for dropped messages, which
//! go first.

use std::sync::Arc;

use types::{QueueId, TenantId, TopicKey};

use crate::queues::footprint::MESSAGE_BYTES;
use crate::{LossCause, Partition, Queue, QueueError, Quota, Topic, UNREAD_TAG, legacy};

/// Maximum number of copies that one [`TopicStep::Evict`](crate::TopicStep::Evict) removes.
const EVICTION_BATCH: u32 = 1_000;

impl Partition {
    /// Returns whether any queue could hold spare copies.
    #[inline]
    pub fn may_have_spare_copies(&self) -> bool {
        self.accounts.has_unread_queues() && self.level >= legacy::LEVEL_26
    }

    /// Returns the topic that has the name of a queue, and the number of the queue's subscription to that topic.
    pub fn default_subscription(&self, id: QueueId) -> Option<(&Topic, u32)> {
        let key = self.queue(id)?.key();
        let topic = self.topic(&TopicKey {
            tenant: key.tenant,
            name: key.name.as_str().parse().ok()?,
        })?;

        let mut subscriptions = topic.subscriptions.iter();
        let (number, _) = subscriptions.find(|(_, one)| one.queue.as_ref() == Some(&key.name))?;
        Some((topic, *number))
    }

    /// Returns whether the messages of a queue are spare copies.
    #[inline]
    pub(crate) fn is_spare(&self, queue: &Queue) -> bool {
        queue.is_expendable() || (queue.is_unread && self.topic_with_spare_queue(queue).is_some())
    }

    /// Returns the topic of which `queue` is the unread default queue, if the topic has another subscriber.
    fn topic_with_spare_queue(&self, queue: &Queue) -> Option<&Topic> {
        if !queue.is_unread || self.level < legacy::LEVEL_26 {
            return None;
        }

        let (topic, own) = self.default_subscription(queue.id())?;

        // A running backfill still needs the copies.
        let is_copied = topic.subscriptions.values().any(|one| one.backfill.is_some());
        let has_others = topic.subscriptions.iter().any(|(number, one)| {
            let has_queue = |name| self.queue_id(&topic.key.queue(name)).is_some();
            *number != own && one.receives() && one.queue.as_ref().is_some_and(has_queue)
        });

        (has_others && !is_copied).then_some(topic)
    }

    pub(crate) fn spare_queues(&self, account: Option<TenantId>) -> impl Iterator<Item = &Queue> {
        let unread = self.accounts.unread_queues(account).map(|id| &self.queues[&id]);
        unread.filter(|queue| {
            queue.counters.total() > 0 && self.serves(queue.key().tenant) && self.is_spare(queue)
        })
    }

    /// Returns the default queue with the most spare copies.
    fn fullest_spare_queue(&self, account: Option<TenantId>) -> Option<&Queue> {
        let queues = self.spare_queues(account).filter(|queue| !queue.is_expendable());
        queues.max_by_key(|queue| queue.counters.total())
    }

    /// Returns the queue whose oldest message is evicted next, or `None` if no eviction brings the account closer to its
    /// quotas.
    fn next_to_evict_from(&self, tenant: TenantId) -> Option<QueueId> {
        if !self.accounts.is_over_quota(tenant) {
            return None;
        }
        if self.accounts.dropped(tenant) > 0 && self.accounts.is_over_byte_quota(tenant) {
            return self.catalog.dropped().get(&tenant).copied();
        }
        if let Some(queue) = self.fullest_spare_queue(Some(tenant)) {
            return Some(queue.id());
        }
        if !self.accounts.is_over_byte_quota(tenant) {
            return None;
        }

        let topic = self.largest_archive(Some(tenant))?.topic;
        Some(self.topic(topic)?.archive?.queue)
    }

    /// Records that somebody uses a queue, so that its messages are never evicted.
    #[inline]
    pub(crate) fn mark_as_used(&mut self, id: QueueId) {
        if self.may_have_spare_copies()
            && let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.is_unread)
        {
            let settings = Arc::make_mut(&mut queue.record.settings);
            settings.tags.remove(&[UNREAD_TAG.into()]);
            self.accounts.recount_own(queue);
        }
    }

    /// Returns an error if `added` more messages or content bytes exceed a quota, even without the spare copies.
    pub(crate) fn check_quota(&self, tenant: TenantId, quota: Quota, added: u64) -> Result<(), QueueError> {
        self.accounts.check(tenant, quota, added).or_else(|_| {
            let spare = self.spare_amount(tenant, quota);
            self.accounts.check_without(tenant, quota, added, spare)
        })
    }

    /// Returns the part of an account's usage of a quota that consists of spare copies.
    pub(crate) fn spare_amount(&self, tenant: TenantId, quota: Quota) -> u64 {
        let amounts = self.spare_queues(Some(tenant)).map(|queue| match quota {
            Quota::Messages if !queue.is_expendable() => queue.counters.total(),
            Quota::Bytes => queue.bytes,
            Quota::Messages | Quota::Queues | Quota::InFlight => 0,
        });
        amounts.sum()
    }

    /// Returns the bytes of an account's footprint that evicting its spare copies would free.
    pub(crate) fn spare_bytes(&self, tenant: TenantId) -> u64 {
        let bytes = self.spare_queues(Some(tenant)).map(|queue| {
            if queue.is_expendable() {
                queue.held.bytes - queue.own_bytes
            } else {
                queue.bytes + MESSAGE_BYTES * queue.counters.total()
            }
        });
        bytes.sum()
    }

    /// Evicts spare copies until the account is within its quotas, after a command has added `added_bytes` to it.
    ///
    /// The work is proportional to the command. After a quota was lowered, it takes several commands to get within it.
    pub(crate) fn evict_over_quota(&mut self, tenant: TenantId, added_bytes: u64) {
        let mut budget = 2 * added_bytes.div_ceil(MESSAGE_BYTES);
        let bytes_before = self.held(tenant).bytes - added_bytes;
        let must_evict = |partition: &Self, id: QueueId| {
            if partition.queues[&id].is_dropped() {
                return partition.accounts.is_over_byte_quota(tenant);
            }
            let Some(archive) = partition.topics.archives.get(&id) else {
                return partition.accounts.is_over_quota(tenant);
            };
            // The copies of a running replay may exceed the quota. Evicting for those too would overtake the replay.
            let has_made_room = partition.held(tenant).bytes <= bytes_before;
            partition.accounts.is_over_byte_quota(tenant) && !(has_made_room && archive.is_being_read())
        };

        while budget > 0
            && let Some(id) = self.next_to_evict_from(tenant)
            && must_evict(self, id)
        {
            budget -= 1;
            while self.evict_oldest(id) && budget > 0 && must_evict(self, id) {
                budget -= 1;
            }
        }
    }

    /// Evicts a batch of the oldest copies in a topic's default queue, if they are spare.
    pub(crate) fn evict_batch(&mut self, topic: &TopicKey) {
        let name = topic.name.as_str().parse().ok();
        let queue = name.and_then(|name| self.queue(self.queue_id(&topic.queue(&name))?));
        let Some(id) = queue.filter(|queue| self.is_spare(queue)).map(Queue::id) else {
            return;
        };

        for _ in 0..EVICTION_BATCH {
            if !self.evict_oldest(id) {
                break;
            }
        }
    }

    /// Evicts the oldest message of a queue. Returns `false` if the queue has none, or if that message is a job.
    pub(crate) fn evict_oldest(&mut self, id: QueueId) -> bool {
        let oldest = self
            .queues
            .get_mut(&id)
            .and_then(|queue| queue.oldest(&self.slab));
        match oldest {
            Some((_, slot)) if self.queues[&id].is_archive() => {
                self.evict_archived(slot);
                true
            }
            Some((_, slot)) if self.queues[&id].is_dropped() => {
                self.lose_dropped(slot, LossCause::DroppedEvicted);
                true
            }
            Some((_, slot)) if !self.slab.header(slot).is_job => {
                self.lose(slot, LossCause::Evicted);
                true
            }
            Some(_) | None => false,
        }
    }
}
