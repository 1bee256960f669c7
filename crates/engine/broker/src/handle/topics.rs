//! Requests about topics. Filters and envelopes are handled in the `topics` crate.

pub(crate) mod archives;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use queue_core::{
    Command, MessageView, PartitionSnapshot, PeekOptions, Publish, PublishOutcome, TopicChange, TopicError,
    TopicStep, TopicTotals,
};
use tokio::time::timeout;
use types::{QueueId, QueueKey, QueueName, Sequence, TenantId, TopicKey, limits};

use crate::handle::broker::Broker;
use crate::handle::route::Route;
use crate::partition::{Driver, KnownTopic, Tap, TopicTable};
use crate::protocol::{Answer, BrokerError, LocalRead, QueueRef, ReadRequest, Request, Write};

/// Timeout for a follower to catch up with the leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of messages that one scan returns during a backfill, which copies older messages to a subscription's
/// queue.
const BACKFILL_SCAN: usize = 100_000;

/// The queues to which the messages in a dead-letter queue belong.
#[derive(Debug, Default)]
pub struct DeadLetterOwners {
    /// The existing queues from which messages were dead-lettered, including those of webhooks.
    pub queues: BTreeSet<QueueName>,
    /// The queues of the subscriptions that could not deliver messages.
    pub subscribers: BTreeSet<QueueName>,
}

impl Broker {
    /// Returns the topics of this handle's partition as this node has applied them.
    pub fn topics(&self) -> &TopicTable {
        self.own().topics()
    }

    /// Returns the topics of this handle's partition, including every change that any node acknowledged before this
    /// call.
    pub async fn current_topics(&self) -> Result<&TopicTable, BrokerError> {
        catch_up(self.route()).await?;
        Ok(self.topics())
    }

    /// Returns the table with an account's topics. Fails if [`Broker::require_held`] fails.
    pub fn topics_of(&self, account: TenantId) -> Result<Arc<TopicTable>, BrokerError> {
        if self.is_partitioned() {
            Ok(self.current_home(account)?.topics().clone())
        } else {
            Ok(self.first().topics().clone())
        }
    }

    /// Returns the table with an account's topics, including every change that any node acknowledged before this call.
    /// Follows the account if it has moved.
    pub async fn current_topics_of(&self, account: TenantId) -> Result<Arc<TopicTable>, BrokerError> {
        self.catch_up_with_home(account).await
    }

    /// Returns the queue of each subscription that has the dead-letter queue `key`, by subscription number.
    pub async fn dead_letter_subscribers(
        &self,
        key: &QueueKey,
    ) -> Result<BTreeMap<u32, QueueName>, BrokerError> {
        let topics = self.current_topics_of(key.tenant).await?;

        let mut subscribers = BTreeMap::new();
        for topic in topics.page(key.tenant, None, usize::MAX) {
            for (number, subscription) in &topic.subscriptions {
                if subscription.dead_letter_queue.as_ref() == Some(&key.name)
                    && let Some(queue) = &subscription.queue
                {
                    subscribers.insert(*number, queue.clone());
                }
            }
        }
        Ok(subscribers)
    }

    /// Returns the queues whose dead letters are in the queue `key`, whether or not they still use it. Scans the
    /// messages of the partition.
    pub async fn dead_letter_owners(&self, key: &QueueKey) -> Result<DeadLetterOwners, BrokerError> {
        let scan = |state: &PartitionSnapshot, queue| state.sources(queue, Sequence(u64::MAX));
        let (_, counted) = self.scan_queue(key, scan).await?;

        let mut owners = DeadLetterOwners::default();
        for (source, count) in counted.counts {
            // The dead letters of a deleted queue belong to nobody.
            if let Some(source) = source
                && count.can_return
                && source != *key
            {
                owners.queues.insert(source.name);
            }
        }
        owners
            .subscribers
            .extend(counted.subscribers.into_keys().map(|key| key.name));
        Ok(owners)
    }

    /// Returns whether several queues use the dead-letter queue `key` through their redrive policies or their
    /// subscriptions, or are among the `owners` of its messages.
    pub async fn is_shared_dead_letter_queue(
        &self,
        key: &QueueKey,
        owners: &DeadLetterOwners,
    ) -> Result<bool, BrokerError> {
        let sources = self.dead_letter_sources(key.clone(), None, 2).await?;
        let subscribers = self.dead_letter_subscribers(key).await?;

        let mut users: BTreeSet<_> = sources.names.iter().chain(subscribers.values()).collect();
        users.extend(owners.queues.union(&owners.subscribers));
        Ok(users.len() > 1)
    }

    fn catch_up_with_home(&self, tenant: TenantId) -> BoxFuture<'_, Result<Arc<TopicTable>, BrokerError>> {
        Box::pin(async move {
            if !self.is_partitioned() {
                catch_up(self.route_in(self.table().first.handle())).await?;
            }

            // Check again, because catching up may have revealed more partitions.
            if !self.is_partitioned() {
                return Ok(self.first().topics().clone());
            }

            let (entry, home) = self
                .send_routed(Request::Read(ReadRequest::LastEntryFor { tenant }))
                .await?;
            let applied = timeout(CATCH_UP_TIMEOUT, home.applied(entry)).await;
            applied.map_err(|_| home.explain(BrokerError::NoLeader))?;
            Ok(home.topics().clone())
        })
    }

    /// Returns a topic, including every change that any node acknowledged before this call.
    pub async fn current_topic(&self, key: &TopicKey) -> Result<Arc<KnownTopic>, BrokerError> {
        let topics = self.current_topics_of(key.tenant).await?;
        Ok(topics.get(key).ok_or(TopicError::NoSuchTopic)?)
    }

    /// Returns whether any queue in this process's partitions has an access policy.
    pub fn has_policies(&self) -> bool {
        let has_any = |driver: &Arc<Driver>| driver.handle().policies().has_any();
        has_any(&self.table().first) || (self.is_partitioned() && self.table().drivers().iter().any(has_any))
    }

    /// Changes a topic.
    pub async fn change_topic(&self, key: &TopicKey, step: TopicStep) -> Result<(), BrokerError> {
        self.send_topic_command(change_of(key, step)).await
    }

    /// Adds published messages to the queues of the matching subscriptions.
    pub async fn publish(&self, publish: Publish) -> Result<Vec<PublishOutcome>, BrokerError> {
        self.send_topic_command(Command::Publish(Box::new(publish))).await
    }

    /// Returns the leader's delivery totals for a topic.
    pub async fn topic_totals(&self, key: TopicKey) -> Result<Box<TopicTotals>, BrokerError> {
        self.send_request(Request::Read(ReadRequest::TopicTotals { key }))
            .await
    }

    /// Copies the older messages that a subscription still lacks into its queue. A repeated call resumes where the last
    /// call stopped.
    pub async fn backfill(&self, key: &TopicKey, number: u32) -> Result<(), BrokerError> {
        loop {
            let topic = self.current_topic(key).await?;
            let subscription = topic
                .subscriptions
                .get(&number)
                .ok_or(TopicError::NoSuchSubscription)?;
            let Some(backfill) = subscription.backfill else {
                return Ok(());
            };

            let source = QueueRef::Id(key.tenant, backfill.source);
            let mut options = PeekOptions::after(backfill.after, limits::SUBSCRIPTIONS_MAX);
            let read = Request::LocalRead(LocalRead::Messages(source.clone(), options));
            let (found, home): (Option<(QueueId, Vec<MessageView>)>, _) = self.send_routed(read).await?;
            let (found, home) = match found {
                Some((_, found)) => (found, home),
                None => {
                    options.max = BACKFILL_SCAN;
                    let (_, found, home) = self.scan(&source, options).await?;
                    (found, home)
                }
            };

            let older = found
                .into_iter()
                .filter(|message| message.sequence < backfill.before);
            let older: Vec<_> = older.map(|message| (message.sequence, message.slot)).collect();
            let _in_flight = self
                .resources()
                .contents
                .reserve(key.tenant, size_of_val(&*older) as u64)?;

            let end = (older.len() < options.max).then_some(&[][..]);
            for messages in older.chunks(limits::SUBSCRIPTIONS_MAX).chain(end) {
                let messages = messages.to_vec();
                let command = change_of(key, TopicStep::Backfill { number, messages });
                let request = Request::Write(Write { key: None, command });
                // Slots are local to a partition, so search for the messages again after an account move.
                match self.route_in(&home).send_request::<()>(request).await {
                    Err(BrokerError::Moving) => break,
                    done => done?,
                }
            }
        }
    }

    /// Opens a [`Tap`], which observes the messages that are published to a topic. The caller must limit the number of
    /// taps.
    pub fn tap(&self, key: TopicKey) -> Arc<Tap> {
        self.resources().taps.open(key)
    }

    async fn send_topic_command<A: Answer>(&self, command: Command) -> Result<A, BrokerError> {
        self.send_request(Request::Write(Write { key: None, command }))
            .await
    }
}

fn change_of(key: &TopicKey, step: TopicStep) -> Command {
    let key = key.clone();
    Command::Topic(Box::new(TopicChange { key, step }))
}

async fn catch_up(route: Route<'_>) -> Result<(), BrokerError> {
    let caught_up = timeout(CATCH_UP_TIMEOUT, route.catch_up()).await;
    caught_up.map_err(|_| route.partition.explain(BrokerError::NoLeader))?
}
