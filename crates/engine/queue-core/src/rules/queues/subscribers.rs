//! Finds the subscriber that a dead letter belongs to.
//!
//! A message that a publish puts straight into a subscription's dead-letter queue has no origin, because the
//! subscriber's queue may not exist. Its header has the number of the subscription instead.

use std::collections::BTreeMap;

use types::{QueueId, QueueKey, Slot, TenantId, TopicKey};

use crate::{Partition, SourceSubscription, Subscription, Topic, WEBHOOK_QUEUE_PREFIX, legacy};

/// Results of searches through an account's topics, so that a search is not repeated for each message. The cache must
/// be dropped before a topic changes or another task starts.
#[derive(Debug, Default)]
pub(crate) struct SubscriberCache {
    /// The queue of each subscription, by account and subscription number.
    queues: BTreeMap<(TenantId, u32), Option<QueueKey>>,
    /// Whether a task's destination is a subscriber that has the task's source as its dead-letter queue, by source.
    has_subscribed_destination: BTreeMap<QueueId, bool>,
}

impl Partition {
    /// Returns whether a subscription has `queue` as its dead-letter queue. Returns `false` below feature level 26.
    pub(crate) fn takes_dead_letters_of_subscriptions(&self, queue: &QueueKey) -> bool {
        self.level >= legacy::LEVEL_26 && self.subscriptions_with_dead_letter_queue(queue).next().is_some()
    }

    /// Returns the queue of the subscription that a message was published to, unless the message is in that queue.
    /// Returns `None` below feature level 26.
    pub(crate) fn subscriber_queue(&self, slot: Slot, cache: &mut SubscriberCache) -> Option<QueueKey> {
        let header = self.slab.header(slot);
        if self.level < legacy::LEVEL_26 || header.via == SourceSubscription::DIRECT {
            return None;
        }

        let own = self.queues[&header.queue].key();
        let number = header.via.number();
        let queue = cache.queues.entry((own.tenant, number)).or_insert_with(|| {
            topics_in_account(self, own.tenant).find_map(|topic| {
                let name = topic.subscriptions.get(&number)?.queue.as_ref()?;
                Some(topic.key.queue(name))
            })
        });

        queue.clone().filter(|queue| queue != own)
    }

    /// Returns whether a task must leave a message in place, because `destination` is one of the subscribers that use
    /// the dead-letter queue, and the message belongs to another subscriber.
    ///
    /// The dead letters of ordinary queues and of deleted subscriptions belong to no subscriber. A subscriber that was
    /// created again can therefore take over its earlier dead letters.
    pub(crate) fn is_for_another_subscriber(
        &self,
        slot: Slot,
        destination: &QueueKey,
        cache: &mut SubscriberCache,
    ) -> bool {
        // Below level 26, a move to one subscriber takes the messages of all.
        if self.level < legacy::LEVEL_26 {
            return false;
        }

        let is_webhook = |key: &QueueKey| {
            key.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX) && self.queue_id(key).is_some()
        };
        let is_foreign = match self.catalog.origin(self.slab.history(slot).origin) {
            Some(origin) => origin != destination && is_webhook(origin),
            None => self
                .subscriber_queue(slot, cache)
                .is_some_and(|queue| queue != *destination),
        };
        if !is_foreign {
            return false;
        }

        let source = self.slab.header(slot).queue;
        *cache.has_subscribed_destination.entry(source).or_insert_with(|| {
            self.subscriptions_with_dead_letter_queue(self.queues[&source].key())
                .any(|subscription| subscription.queue.as_ref() == Some(&destination.name))
        })
    }

    fn subscriptions_with_dead_letter_queue<'a>(
        &'a self,
        queue: &'a QueueKey,
    ) -> impl Iterator<Item = &'a Subscription> {
        topics_in_account(self, queue.tenant)
            .flat_map(|topic| topic.subscriptions.values())
            .map(|subscription| &**subscription)
            .filter(move |subscription| subscription.dead_letter_queue.as_ref() == Some(&queue.name))
    }
}

/// Returns the topics of one account. No other topics are scanned.
pub(crate) fn topics_in_account(partition: &Partition, tenant: TenantId) -> impl Iterator<Item = &Topic> {
    // "-" sorts before every other character of a topic name.
    let name = "-".parse().expect("a hyphen is a topic name");

    partition
        .topics
        .by_key
        .range(TopicKey { tenant, name }..)
        .take_while(move |(key, _)| key.tenant == tenant)
        .map(|(_, (topic, _))| &**topic)
}
