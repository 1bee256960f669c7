//! What the APIs ask about topics. Filters and envelopes are not known here, but in the crate `topics`.

use std::sync::Arc;
use std::time::Duration;

use queue_core::{
    Command, PeekOptions, Publish, Published, QueueError, TOPICS_LEVEL, TopicChange, TopicError, TopicStep,
};
use tokio::time::timeout;
use types::{TopicKey, limits};

use crate::handle::broker::Broker;
use crate::handle::route::Route;
use crate::partition::{KnownTopic, Tap, TopicTable};
use crate::protocol::{Answer, BrokerError, Look, Named, Request, Write};

/// How long a follower may take to apply what the leader has.
const CATCH_UP: Duration = Duration::from_secs(5);
/// Messages of a backfill that one scan finds.
const BACKFILL_SCAN: usize = 100_000;

impl Broker {
    /// Returns the topics as this node has applied them.
    pub fn topics(&self) -> &TopicTable {
        self.first().topics()
    }

    /// Returns the topics with every change that any node has answered before this call.
    pub async fn current_topics(&self) -> Result<&TopicTable, BrokerError> {
        current_topics(self.route(None)).await
    }

    /// Returns a topic with every change that any node has answered before this call.
    pub async fn current_topic(&self, key: &TopicKey) -> Result<Arc<KnownTopic>, BrokerError> {
        let topics = current_topics(self.route(Some(key.tenant))).await?;
        Ok(topics.get(key).ok_or(TopicError::NoSuchTopic)?)
    }

    /// Returns the feature level that this node has applied.
    pub fn feature_level(&self) -> u32 {
        self.first().level()
    }

    /// Refuses what needs a feature level that the cluster has not reached.
    pub fn require_level(&self, level: u32) -> Result<(), BrokerError> {
        match self.feature_level() >= level {
            true => Ok(()),
            false => Err(QueueError::LevelTooLow.into()),
        }
    }

    /// Whether any queue has an access policy.
    pub fn has_policies(&self) -> bool {
        self.partitions().any(|partition| partition.policies().has_any())
    }

    /// Changes a topic.
    pub async fn change_topic(&self, key: &TopicKey, step: TopicStep) -> Result<(), BrokerError> {
        self.ask_about_topic(Command::Topic(Box::new(TopicChange {
            key: key.clone(),
            step,
        })))
        .await
    }

    /// Adds messages to the queues of the subscriptions that were chosen for them.
    pub async fn publish(&self, publish: Publish) -> Result<Vec<Published>, BrokerError> {
        self.ask_about_topic(Command::Publish(Box::new(publish))).await
    }

    /// Gives a subscription the older messages that it has still to get. A repeated call goes on where the last one ended.
    pub async fn backfill(&self, key: &TopicKey, number: u32) -> Result<(), BrokerError> {
        let route = self.route(Some(key.tenant));
        loop {
            let topic = self.current_topic(key).await?;
            let subscription = topic
                .subscriptions
                .get(&number)
                .ok_or(TopicError::NoSuchSubscription)?;
            let Some(backfill) = subscription.backfill else {
                return Ok(());
            };
            let source = Named::Id(key.tenant, backfill.source);
            let mut options = PeekOptions::after(backfill.after, limits::SUBSCRIPTIONS_MAX);
            let (_, found) = match route.look(Look::Messages(source.clone(), options)).await? {
                Some(found) => found,
                None => {
                    options.max = BACKFILL_SCAN;
                    self.scan(&source, options).await?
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
                self.change_topic(key, TopicStep::Backfill { number, messages })
                    .await?;
            }
        }
    }

    /// Begins to watch what the subscriptions of a topic get. The caller limits how many taps there are.
    pub fn tap(&self, key: TopicKey) -> Arc<Tap> {
        self.resources().taps.open(key)
    }

    async fn ask_about_topic<A: Answer>(&self, command: Command) -> Result<A, BrokerError> {
        // A leader of an earlier version could not read it.
        let is_too_low = || !self.leads() && self.feature_level() < TOPICS_LEVEL;
        if self.first().forwarder().is_some() && is_too_low() {
            self.current_topics().await?;
            if is_too_low() {
                return Err(QueueError::LevelTooLow.into());
            }
        }
        self.ask(Request::Write(Write { key: None, command })).await
    }
}

async fn current_topics(route: Route<'_>) -> Result<&TopicTable, BrokerError> {
    let caught_up = timeout(CATCH_UP, route.catch_up()).await;
    caught_up.map_err(|_| BrokerError::NoLeader)??;
    Ok(route.partition.topics())
}
