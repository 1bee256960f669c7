//! Topics and their subscriptions. Each subscription delivers to a queue, and a topic keeps messages only if it has an
//! archive.
//!
//! Attributes are stored verbatim. The `topics` crate interprets attributes, including filters, before a publish is
//! proposed, so that a later version cannot change the meaning of an old log entry. All types here are stored, so new
//! variants must be added at the end.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::{FreeText, MessageId, QueueId, QueueName, Sequence, Slot, TopicKey, WallTime};

use super::archive_step::{ArchiveSettings, ArchiveStep, ReplayRequest};
use crate::messages::source_subscription::derived_id;

/// Attributes or tags by name.
pub type Texts = BTreeMap<Box<str>, Box<str>>;

/// The tag of a topic's default queue that nobody has used. The first receive or direct send removes the tag.
pub const UNREAD_TAG: &str = "holdfast:unread";

/// The tag of a consumer group's queue whose subscription had a filter and is gone. Subscribing the queue removes the tag.
pub const FILTERED_GROUP_TAG: &str = "holdfast:was-filtered";

/// The attribute that holds a subscription's filter policy.
pub const FILTER_POLICY: &str = "FilterPolicy";

/// The attribute in which a topic counts its deleted subscriptions.
pub const SUBSCRIPTIONS_DELETED: &str = "SubscriptionsDeleted";

/// Bytes charged for a topic, in addition to its texts. `SUBSCRIPTION_BYTES` is the same for a subscription.
pub(crate) const TOPIC_BYTES: u64 = 8_192;
pub(crate) const SUBSCRIPTION_BYTES: u64 = 2_048;
/// Memory charged per byte of a topic's texts (attributes, tags and endpoints), which are kept both verbatim and as
/// compiled filters and policies.
pub(crate) const TEXT_COPIES: u64 = 16;

/// A topic at one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// The tenant and name of the topic.
    pub key: TopicKey,
    /// Time at which the topic was created.
    pub created: WallTime,
    /// Random bytes from which subscription ids are derived. Knowing such an id proves the right to unsubscribe.
    pub seed: [u8; 16],
    /// A number that changes whenever the topic or a subscription changes, and is never reused.
    pub revision: u64,
    /// The attributes that were set.
    pub attributes: Texts,
    /// The topic's tags.
    pub tags: Texts,
    /// The subscriptions, by number. Encoded separately from the topic.
    #[serde(skip)]
    pub subscriptions: BTreeMap<u32, Arc<Subscription>>,
    /// The settings of the topic's archive, if it has one. Encoded with the archive.
    #[serde(skip)]
    pub archive: Option<ArchiveSettings>,
}

/// A subscription. A topic has at most one subscription per protocol and endpoint, and at most one per queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The protocol of SNS, such as `sqs` or `https`.
    pub protocol: Box<str>,
    /// The endpoint, exactly as the client passed it.
    pub endpoint: FreeText,
    /// The queue in the topic's account that receives the messages. Looked up by name on each publish.
    pub queue: Option<QueueName>,
    /// Whether the queue is created and deleted with the subscription. Such a queue is named after the subscription.
    pub owns_queue: bool,
    /// Whether messages are delivered raw, without the SNS envelope.
    pub is_raw: bool,
    /// Whether the subscription is awaiting confirmation. A pending subscription receives nothing.
    pub is_pending: bool,
    /// The queue for messages that the subscription's own queue cannot accept.
    pub dead_letter_queue: Option<QueueName>,
    /// The subscription's attributes, including the filter policy.
    pub attributes: Texts,
    /// The secret that confirms the subscription, or that signs its webhook requests.
    pub secret: Box<[u8]>,
    /// The principal that created the subscription.
    pub principal: Box<str>,
    /// The base URL through which the subscription's creator reached this server.
    pub address: Box<str>,
    /// Progress of copying a queue's existing messages to this subscription, if such a backfill is running. Set by the
    /// state machine.
    pub backfill: Option<Backfill>,
    /// The topic's revision at the subscription's last change. Set by the state machine.
    pub revision: u64,
}

/// Progress of a backfill, which copies the messages that a queue already held to a new subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backfill {
    /// The queue whose messages are copied.
    pub source: QueueId,
    /// The sequence number of the last message copied.
    pub after: Sequence,
    /// Exclusive upper bound on the sequence numbers to copy: the first one assigned after the subscription was
    /// created.
    pub before: Sequence,
}

/// A change of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicChange {
    /// The topic.
    pub key: TopicKey,
    /// The operation to perform.
    pub step: TopicStep,
}

/// An operation on a topic. Every step is safe to repeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum TopicStep {
    /// Creates the topic, unless it exists.
    Create {
        seed: [u8; 16],
        attributes: Texts,
        tags: Texts,
    },
    /// Deletes the topic, its subscriptions, its archive, and the queues that the subscriptions own. Rejected while live
    /// messages wait behind a replay.
    Delete,
    /// Sets or removes an attribute. If `revision` is set, the topic must still have that revision.
    SetAttribute {
        name: Box<str>,
        value: Option<Box<str>>,
        revision: Option<u64>,
    },
    /// Sets and removes tags.
    Tag { set: Texts, remove: Vec<Box<str>> },
    /// Adds a subscription, unless the endpoint already has one. The subscription also receives the messages that are
    /// currently in `backfill_from`.
    Subscribe {
        subscription: Subscription,
        backfill_from: Option<QueueName>,
    },
    /// Replaces a subscription if its revision is unchanged. The subscription's destination does not change.
    Update { number: u32, subscription: Subscription },
    /// Removes a subscription, if it exists.
    Unsubscribe { number: u32 },
    /// Copies the next messages of a backfill (a queue's existing messages) to the subscription, in order. An empty
    /// list ends the backfill.
    Backfill {
        number: u32,
        messages: Vec<(Sequence, Slot)>,
    },
    /// Adds a sealed signing key for all topics if the current number of keys equals `known`, so that a repeated
    /// command adds nothing.
    AddSigningKey { known: u32, key: Box<[u8]> },
    /// Evicts the oldest spare copies from the default queue, because memory or disk space is short. Only the owner
    /// proposes this step.
    Evict,
    /// Changes the topic's archive or one of its replays.
    Archive(ArchiveStep),
    /// Adds a subscription and starts a replay to it, so that no live message comes first. Does nothing if the endpoint
    /// already has a subscription.
    SubscribeAndReplay {
        subscription: Subscription,
        request: Box<ReplayRequest>,
    },
}

/// The reason that a topic command was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[allow(missing_docs)]
pub enum TopicError {
    #[error("the topic does not exist")]
    NoSuchTopic,
    #[error("the subscription does not exist")]
    NoSuchSubscription,
    #[error("the topic has changed meanwhile")]
    Changed,
    #[error("the topic has too many subscriptions")]
    TooManySubscriptions,
    #[error("the topic has too many tags")]
    TooManyTags,
    #[error("the attributes and subscriptions of the topic are too large")]
    TooLarge,
    #[error("the topic has no archive")]
    NoArchive,
    #[error("a replay must lie within the archive, which begins at {}", .0.to_rfc3339_millis())]
    BeforeArchive(WallTime),
    #[error("a replay cannot begin in the future")]
    StartsInFuture,
    #[error("the end of a replay must not be earlier than its start")]
    EndsBeforeStart,
    #[error("the subscription receives no messages: it is not confirmed, or its protocol is not delivered")]
    NotReceiving,
    #[error("the archive cannot be deleted while a replay is running; cancel the replay first")]
    ReplayRunning,
    #[error(
        "the subscription's earlier replay still has live messages to deliver; try again when it has ended"
    )]
    ReplayEnding,
    #[error(
        "an EndingPoint pauses the subscription from {}; resume it first, with a replay from that time that has no end",
        .0.to_rfc3339_millis()
    )]
    Paused(WallTime),
}

impl TopicError {
    /// Returns the number that stands for the error in the running hash.
    pub(crate) const fn code(self) -> u32 {
        match self {
            Self::NoSuchTopic => 0,
            Self::NoSuchSubscription => 1,
            Self::Changed => 2,
            Self::TooManySubscriptions => 3,
            Self::TooManyTags => 4,
            Self::TooLarge => 5,
            Self::NoArchive => 6,
            Self::BeforeArchive(_) => 7,
            Self::StartsInFuture => 8,
            Self::EndsBeforeStart => 9,
            Self::NotReceiving => 10,
            Self::ReplayRunning => 11,
            Self::ReplayEnding => 12,
            Self::Paused(_) => 13,
        }
    }
}

impl Topic {
    /// Returns the UUID in the ARN of a subscription.
    pub fn subscription_id(&self, number: u32) -> MessageId {
        derived_id(&self.seed, number)
    }

    /// Returns the number of the subscription that has the same endpoint or queue as `wanted`.
    pub fn find(&self, wanted: &Subscription) -> Option<u32> {
        let is_same = |known: &Subscription| {
            (known.protocol == wanted.protocol && known.endpoint == wanted.endpoint)
                || (known.queue.is_some() && known.queue == wanted.queue)
        };
        self.subscriptions
            .iter()
            .find(|(_, known)| is_same(known))
            .map(|(number, _)| *number)
    }

    /// Returns whether a subscription belongs to a consumer group (a queue named `TOPIC--GROUP`), and has a filter.
    pub fn is_filtered_group(&self, subscription: &Subscription) -> bool {
        let topic = self.key.name.as_str().trim_end_matches(QueueName::FIFO_SUFFIX);
        let suffix = subscription
            .queue
            .as_ref()
            .and_then(|queue| queue.as_str().strip_prefix(topic));

        suffix.is_some_and(|suffix| suffix.starts_with("--"))
            && subscription.attributes.contains_key(FILTER_POLICY)
    }

    /// Returns the total length of the texts of the topic and its subscriptions.
    pub fn text_bytes(&self) -> u64 {
        let subscriptions: u64 = self.subscriptions.values().map(|one| one.text_bytes()).sum();
        text_bytes(&self.attributes) + text_bytes(&self.tags) + subscriptions
    }

    /// Returns the memory accounted to the topic, without deduplication ids.
    pub fn held_bytes(&self) -> u64 {
        TOPIC_BYTES + SUBSCRIPTION_BYTES * self.subscriptions.len() as u64 + TEXT_COPIES * self.text_bytes()
    }
}

impl Subscription {
    /// Returns whether the endpoint is outside the server, and so may contain a password or a personal address. Any
    /// other endpoint is the ARN of a queue.
    pub const fn is_external(&self) -> bool {
        self.owns_queue || self.queue.is_none()
    }

    pub(crate) fn text_bytes(&self) -> u64 {
        text_bytes(&self.attributes) + (self.endpoint.len() + self.secret.len()) as u64
    }
}

impl TopicStep {
    /// Returns whether the step starts or advances a replay.
    pub(crate) const fn is_replay(&self) -> bool {
        matches!(
            self,
            Self::SubscribeAndReplay { .. }
                | Self::Archive(ArchiveStep::Replay { .. } | ArchiveStep::Advance(_))
        )
    }

    /// Returns the total length of the texts that the step carries.
    pub(crate) fn text_bytes(&self) -> u64 {
        match self {
            Self::Create { attributes, tags, .. } => text_bytes(attributes) + text_bytes(tags),
            Self::SetAttribute { name, value, .. } => value
                .as_ref()
                .map_or(0, |value| (name.len() + value.len()) as u64),
            Self::Tag { set, remove } => {
                text_bytes(set) + remove.iter().map(|key| key.len() as u64).sum::<u64>()
            }
            Self::Subscribe { subscription, .. }
            | Self::SubscribeAndReplay { subscription, .. }
            | Self::Update { subscription, .. } => subscription.text_bytes(),
            Self::Archive(ArchiveStep::Configure { policy, .. }) => {
                policy.as_ref().map_or(0, |text| text.len() as u64)
            }
            Self::Delete
            | Self::Archive(_)
            | Self::Unsubscribe { .. }
            | Self::Backfill { .. }
            | Self::AddSigningKey { .. }
            | Self::Evict => 0,
        }
    }
}

pub(crate) fn text_bytes(texts: &Texts) -> u64 {
    texts
        .iter()
        .map(|(name, value)| (name.len() + value.len()) as u64)
        .sum()
}
