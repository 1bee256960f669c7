//! The result of publishing a message to each subscription, and the totals of these results.
//!
//! Nothing here is part of the state. The totals are sent between nodes, so new variants must be added at the end.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{QueueName, TopicKey, WallTime};

use crate::{LossCause, Subscription};

/// The reason that a queue cannot accept a published message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Obstacle {
    /// The queue does not exist.
    QueueMissing,
    /// The queue's policy denies the topic.
    Denied,
    /// The queue is a FIFO queue, but the topic is a standard topic.
    QueueType,
    /// The subscription uses raw delivery, but the message has too many attributes or an empty body, and so needs the
    /// SNS envelope.
    NeedsEnvelope,
}

/// The result of publishing a message to one subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DeliveryResult {
    /// The message was added to the subscription's queue.
    Delivered,
    /// The message does not match the filter policy.
    Filtered,
    /// The message was added to the subscription's dead-letter queue.
    DeadLettered(Obstacle),
    /// The message was not added to any queue.
    Dropped(Obstacle),
    /// A webhook has failed its last retry, or the message has reached the end of its retention period.
    GivenUp {
        /// Whether the message was added to the subscription's dead-letter queue.
        is_dead_letter: bool,
    },
    /// The message left a webhook's queue undelivered, or was evicted from a default queue.
    Lost(LossCause),
}

/// Message counts of a topic, summed over all nodes that accepted publishes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicTotals {
    /// Time at which counting began.
    pub since: WallTime,
    /// Messages published, without duplicates.
    pub published: u64,
    /// Message counts per subscription number, broken down by `DeliveryResult`.
    pub subscriptions: BTreeMap<u32, Vec<(DeliveryResult, u64)>>,
}

impl Obstacle {
    /// Returns the obstacle that prevents a queue from accepting any message from the topic, if there is one.
    pub fn for_queue(topic: &TopicKey, queue: &QueueName, exists: bool, is_denied: bool) -> Option<Self> {
        if !exists {
            Some(Self::QueueMissing)
        } else if queue.is_fifo() && !topic.name.is_fifo() {
            Some(Self::QueueType)
        } else {
            is_denied.then_some(Self::Denied)
        }
    }
}

impl DeliveryResult {
    /// Returns the delivery result for a message that has passed the subscription's filter, using the same rules as the
    /// `Publish` command.
    pub fn for_subscription(
        subscription: &Subscription,
        needs_envelope: bool,
        obstacle_at: impl Fn(&QueueName) -> Option<Obstacle>,
    ) -> Self {
        // Webhooks never need the envelope, because raw webhook deliveries carry no attributes.
        let lacks_needed_envelope = needs_envelope && subscription.is_raw && !subscription.owns_queue;
        let at_queue = subscription.queue.as_ref().and_then(&obstacle_at);
        let Some(obstacle) = at_queue.or(lacks_needed_envelope.then_some(Obstacle::NeedsEnvelope)) else {
            return Self::Delivered;
        };
        match &subscription.dead_letter_queue {
            Some(queue) if obstacle_at(queue).is_none() => Self::DeadLettered(obstacle),
            Some(_) | None => Self::Dropped(obstacle),
        }
    }
}

impl Subscription {
    /// Returns whether the subscription receives messages: it is confirmed, and its protocol is one that Holdfast
    /// delivers.
    pub const fn receives(&self) -> bool {
        self.queue.is_some() && !self.is_pending
    }
}
