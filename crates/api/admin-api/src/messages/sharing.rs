//! Keeps a bulk move from giving one user of a shared dead-letter queue the dead letters of the other users.

use std::collections::BTreeSet;

use broker::{Broker, BrokerError};
use queue_core::{MessageView, SourceSubscription, Sources};
use types::QueueKey;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::conflict;
use crate::protocol::rule::Rule;

/// The queues and subscriptions whose dead letters must not move to a destination, because the destination uses the
/// same dead-letter queue.
#[derive(Debug, Default)]
pub(crate) struct OtherOwners {
    /// The other source queues. The dead letters of a deleted queue belong to nobody, and may move anywhere.
    queues: BTreeSet<QueueKey>,
    /// Numbers of the subscriptions that deliver to other queues.
    subscriptions: BTreeSet<u32>,
}

impl OtherOwners {
    /// Finds the other owners of the messages that `counted` describes. There are none if `destination` neither uses
    /// the dead-letter queue `dead` nor has messages in it.
    pub(crate) async fn find(
        broker: &Broker,
        dead: &QueueKey,
        destination: &QueueKey,
        counted: &Sources,
    ) -> Result<Self, BrokerError> {
        let subscribers = broker.dead_letter_subscribers(dead).await?;
        let described = broker.describe_queue(destination.clone()).await?;

        let policy = described.attributes.redrive_policy;
        let is_source = policy.is_some_and(|policy| policy.dead_letter_queue == *dead);
        let is_subscriber = subscribers.values().any(|name| *name == destination.name);
        if !is_source && !is_subscriber {
            let all = broker.dead_letter_owners(dead).await?;
            if !all.queues.contains(&destination.name) && !all.subscribers.contains(&destination.name) {
                return Ok(Self::default());
            }
        }

        let mut owners = Self::default();
        for (source, count) in &counted.counts {
            if let Some(source) = source
                && count.can_return
                && source != destination
            {
                owners.queues.insert(source.clone());
            }
        }

        // A subscription keeps its dead letters when it gets another dead-letter queue.
        let topics = broker.current_topics_of(dead.tenant).await?;
        for topic in topics.page(dead.tenant, None, usize::MAX) {
            for (number, subscription) in &topic.subscriptions {
                if let Some(name) = &subscription.queue
                    && *name != destination.name
                    && counted.subscribers.contains_key(&topic.key.queue(name))
                {
                    owners.subscriptions.insert(*number);
                }
            }
        }
        Ok(owners)
    }

    /// Finds the sources whose dropped messages must not move to the webhook `destination`. A webhook can take over from
    /// one source, but not get the copies of several, even of removed webhooks.
    pub(crate) fn of_dropped(destination: &QueueKey, counted: &Sources, cause: Option<&str>) -> Self {
        let chosen = counted
            .causes
            .keys()
            .filter(|(_, own)| cause.is_none_or(|cause| own.name() == cause));
        let mut queues: BTreeSet<_> = chosen.filter_map(|(source, _)| source.clone()).collect();
        if queues.len() == 1 {
            return Self::default();
        }

        queues.remove(destination);
        Self {
            queues,
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.subscriptions.is_empty()
    }

    /// Returns whether a message belongs to one of the other owners.
    pub(crate) fn own(&self, message: &MessageView) -> bool {
        match &message.dead_letter_source {
            Some(source) => self.queues.contains(source),
            None => {
                message.via != SourceSubscription::DIRECT
                    && self.subscriptions.contains(&message.via.number())
            }
        }
    }
}

/// Returns the error for a selection that has messages of [`OtherOwners`].
pub(crate) fn misrouted() -> AdminAnswer {
    conflict(
        "shared_dead_letter_queue",
        "no messages were moved".to_owned(),
        "the destination shares this dead-letter queue, and would get the dead letters of other queues or subscribers"
            .to_owned(),
        "leave out the destination, so that each message returns to its own queue; or choose one source queue, or list the messages",
    ).with_rule(&Rule::new("shared_dead_letter_queue").at("/destination"))
}
