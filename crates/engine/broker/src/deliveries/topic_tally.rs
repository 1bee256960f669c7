//! Counts the outcomes of published messages, for each subscription.
//!
//! Only the leader sees every publish, because a publish that matches no subscription has no log entry. So the counts
//! are read from the leader, and restart with each term.

use std::collections::BTreeMap;

use queue_core::{
    Command, DeliveryResult, Effect, LossCause, Obstacle, Partition, Publish, PublishEntry, PublishOutcome,
    Topic, TopicTotals,
};
use types::{QueueId, QueueKey, TenantId, TopicKey, WallTime};

/// The topic counters of one partition. Only existing topics and subscriptions have an entry.
#[derive(Debug)]
pub(crate) struct TopicTally {
    since: WallTime,
    /// The time at which each account was moved to this partition or restored, if that was after `since`.
    arrivals: BTreeMap<TenantId, WallTime>,
    topics: BTreeMap<TopicKey, TopicCounts>,
    /// Number of messages that have left each webhook's queue, by their result.
    webhooks: BTreeMap<QueueKey, BTreeMap<DeliveryResult, u64>>,
    /// The names of the webhook queues whose deletion is proposed. The state has no name by the time of the effects.
    being_deleted: BTreeMap<QueueId, QueueKey>,
}

#[derive(Debug, Default)]
struct TopicCounts {
    published: u64,
    subscriptions: BTreeMap<u32, SubscriptionCounts>,
}

/// The delivery counters of one subscription. The number of filtered-out messages is computed on demand, so that a
/// publish does not touch the subscriptions that do not match.
#[derive(Debug, Default)]
struct SubscriptionCounts {
    /// The topic's `published` count when the subscription began to receive.
    published_before: u64,
    /// Number of messages that were added to the subscription's queue.
    enqueued: u64,
    /// Number of messages that were evicted from the subscription's queue.
    evicted: u64,
    failed: BTreeMap<DeliveryResult, u64>,
}

impl TopicTally {
    pub(crate) const fn new(since: WallTime) -> Self {
        Self {
            since,
            arrivals: BTreeMap::new(),
            topics: BTreeMap::new(),
            webhooks: BTreeMap::new(),
            being_deleted: BTreeMap::new(),
        }
    }

    /// Counts a publish right after it was applied, or completed without a log entry.
    pub(crate) fn count(&mut self, partition: &Partition, publish: &Publish, results: &[PublishOutcome]) {
        let Some(topic) = partition.topic(&publish.key) else {
            return;
        };

        let counts = self.topics.entry(publish.key.clone()).or_default();
        if counts.published == 0 {
            counts.follow(topic);
        }

        let messages = publish.messages.iter().zip(results);
        for (message, result) in messages.filter(|(_, result)| !result.is_repeated) {
            counts.published += 1;
            for number in message.contents.iter().flat_map(|content| &content.subscriptions) {
                let Some(own) = counts.subscriptions.get_mut(number) else {
                    continue;
                };
                if partition.is_paused_by_replay(topic, *number) {
                    continue;
                }

                let has_failures = result.dropped + result.dead_lettered > 0;
                match has_failures
                    .then(|| failure(partition, topic, publish, message, *number))
                    .flatten()
                {
                    Some(delivery) => *own.failed.entry(delivery).or_default() += 1,
                    None => own.enqueued += 1,
                }
            }
        }
    }

    /// Prepares for the effects of a command that is being proposed.
    pub(crate) fn prepare(&mut self, partition: &Partition, command: &Command) {
        if let Command::DeleteQueue { queue: id } = command
            && let Some(key) = webhook_queue(partition, *id)
        {
            self.being_deleted.insert(*id, key.clone());
        }
    }

    /// Counts the messages that leave the queue of a webhook, or are evicted from a default queue. `effects` are the
    /// effects of `command`.
    pub(crate) fn follow_effects(&mut self, partition: &Partition, command: &Command, effects: &[Effect]) {
        for effect in effects {
            match *effect {
                Effect::DeadLettered { from } => {
                    self.count_departures(
                        partition,
                        from,
                        DeliveryResult::GivenUp { is_dead_letter: true },
                        1,
                    );
                }
                Effect::Lost {
                    queue,
                    cause: LossCause::Evicted,
                    messages,
                } => {
                    self.count_evictions(partition, queue, messages.into());
                }
                Effect::Lost {
                    queue,
                    cause: LossCause::WebhookFailed,
                    messages,
                } => {
                    self.count_departures(
                        partition,
                        queue,
                        DeliveryResult::GivenUp {
                            is_dead_letter: false,
                        },
                        messages.into(),
                    );
                }
                Effect::Lost {
                    queue,
                    cause,
                    messages,
                } => {
                    self.count_departures(partition, queue, DeliveryResult::Lost(cause), messages.into());
                }
                Effect::Delivered(queue) => {
                    self.count_departures(partition, queue, DeliveryResult::Delivered, 1)
                }
                // The sender creates a deleted queue again, so its counts last as long as the subscription.
                Effect::QueueDeleted(id) => {
                    self.being_deleted.remove(&id);
                }
                Effect::Available(_)
                | Effect::Freed { .. }
                | Effect::Stored { .. }
                | Effect::Shared { .. }
                | Effect::Job { .. } => {}
            }
        }

        if let Command::Topic(change) = command
            && effects
                .iter()
                .any(|effect| matches!(effect, Effect::QueueDeleted(_)))
        {
            self.webhooks
                .retain(|key, _| key.tenant != change.key.tenant || partition.queue_id(key).is_some());
        }
    }

    fn count_departures(
        &mut self,
        partition: &Partition,
        id: QueueId,
        delivery: DeliveryResult,
        messages: u64,
    ) {
        if let Some(key) = webhook_queue(partition, id).or(self.being_deleted.get(&id)) {
            let by_result = self.webhooks.entry(key.clone()).or_default();
            *by_result.entry(delivery).or_default() += messages;
        }
    }

    fn count_evictions(&mut self, partition: &Partition, id: QueueId, messages: u64) {
        let Some((topic, number)) = partition.default_subscription(id) else {
            return;
        };

        let counts = self.topics.entry(topic.key.clone()).or_default();
        if counts.published == 0 {
            counts.follow(topic);
        }
        if let Some(own) = counts.subscriptions.get_mut(&number) {
            own.evicted += messages;
        }
    }

    /// Updates the counters after a change to a topic or its subscriptions.
    pub(crate) fn follow(&mut self, partition: &Partition, key: &TopicKey) {
        match (partition.topic(key), self.topics.get_mut(key)) {
            (Some(topic), Some(counts)) => counts.follow(topic),
            (None, Some(_)) => drop(self.topics.remove(key)),
            (_, None) => {}
        }
    }

    /// Resets the counters of an account whose topics have arrived from elsewhere or have left.
    pub(crate) fn restart_account(&mut self, account: TenantId, now: WallTime) {
        self.topics.retain(|key, _| key.tenant != account);
        self.webhooks.retain(|key, _| key.tenant != account);
        self.arrivals.insert(account, now);
    }

    pub(crate) fn totals(&self, topic: &Topic) -> TopicTotals {
        let counts = self.topics.get(&topic.key);
        let published = counts.map_or(0, |counts| counts.published);
        let since = self.arrivals.get(&topic.key.tenant).unwrap_or(&self.since);

        let subscriptions = topic.subscriptions.iter().map(|(number, one)| {
            let own = counts.and_then(|counts| counts.subscriptions.get(number));
            let mut by_result = own.map(|own| own.by_result(published)).unwrap_or_default();

            // A webhook's message is delivered once its endpoint has accepted it, and not when it enters the queue.
            if let Some(name) = one.queue.as_ref().filter(|_| one.owns_queue) {
                by_result.retain(|(delivery, _)| *delivery != DeliveryResult::Delivered);
                by_result.extend(
                    self.webhooks
                        .get(&topic.key.queue(name))
                        .cloned()
                        .unwrap_or_default(),
                );
            }

            (*number, by_result)
        });

        TopicTotals {
            since: topic.created.max(*since),
            published,
            subscriptions: subscriptions.collect(),
        }
    }
}

impl TopicCounts {
    fn follow(&mut self, topic: &Topic) {
        self.subscriptions
            .retain(|number, _| topic.subscriptions.get(number).is_some_and(|one| one.receives()));
        for (number, _) in topic.subscriptions.iter().filter(|(_, one)| one.receives()) {
            self.subscriptions
                .entry(*number)
                .or_insert_with(|| SubscriptionCounts {
                    published_before: self.published,
                    ..SubscriptionCounts::default()
                });
        }
    }
}

impl SubscriptionCounts {
    /// Returns the number of messages for each [`DeliveryResult`]. An evicted message also counts as
    /// delivered, because it may have been published before counting began.
    fn by_result(&self, published: u64) -> Vec<(DeliveryResult, u64)> {
        let passed = self.enqueued + self.failed.values().sum::<u64>();
        let filtered = published.saturating_sub(self.published_before + passed);

        let mut by_result = vec![
            (DeliveryResult::Delivered, self.enqueued),
            (DeliveryResult::Filtered, filtered),
        ];
        by_result.extend(self.failed.clone());
        by_result
            .extend((self.evicted > 0).then_some((DeliveryResult::Lost(LossCause::Evicted), self.evicted)));
        by_result
    }
}

/// Returns the key of a queue if the queue belongs to a webhook.
fn webhook_queue(partition: &Partition, id: QueueId) -> Option<&QueueKey> {
    let queue = partition.queue(id)?;
    queue.is_webhook().then_some(queue.key())
}

/// Returns the failure outcome of a subscription's copy of a message, or `None` if the copy was delivered.
fn failure(
    partition: &Partition,
    topic: &Topic,
    publish: &Publish,
    message: &PublishEntry,
    number: u32,
) -> Option<DeliveryResult> {
    let subscription = topic.subscriptions.get(&number)?;
    let delivery = DeliveryResult::for_subscription(subscription, message.needs_envelope, |queue| {
        let denied = if subscription.queue.as_ref() == Some(queue) {
            &publish.denied.queues
        } else {
            &publish.denied.dead_letter_queues
        };
        let exists = partition.queue_id(&topic.key.queue(queue)).is_some();
        Obstacle::for_queue(&topic.key, queue, exists, denied.contains(&number))
    });
    (delivery != DeliveryResult::Delivered).then_some(delivery)
}
