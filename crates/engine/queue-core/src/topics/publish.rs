//! A publish whose target subscriptions are already chosen, and its outcome.

use std::collections::BTreeSet;
use std::sync::Arc;

use job_core::NewJob;
use serde::{Deserialize, Serialize};
use types::{MessageId, TopicKey};

/// Messages for the subscriptions of a topic. One command adds the messages to all queues atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    /// The topic.
    pub key: TopicKey,
    /// The topic revision from which the subscriptions were chosen. The publish is rejected if the topic has a
    /// different revision. `None` skips this check, and is used if the topic was read from the leader after the
    /// client's request arrived.
    pub revision: Option<u64>,
    /// The messages in order.
    pub messages: Vec<PublishEntry>,
    /// The queues whose policies deny the topic. If not empty, this field is encoded before all other fields in a log
    /// entry.
    #[serde(skip)]
    pub denied: DeniedQueues,
}

/// The queues that must not receive a publish, each identified by its subscription's number. The proposer evaluates the
/// queue policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeniedQueues {
    /// Subscriptions whose own queue denies the topic.
    pub queues: BTreeSet<u32>,
    /// Subscriptions whose dead-letter queue denies the topic.
    pub dead_letter_queues: BTreeSet<u32>,
}

impl DeniedQueues {
    /// Returns whether no queue denies the topic.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.dead_letter_queues.is_empty()
    }
}

/// One message to publish.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishEntry {
    /// The id that is returned to the publisher.
    pub message_id: MessageId,
    /// The message group.
    pub group: Option<Box<str>>,
    /// The key by which the topic detects duplicates for five minutes: the first 16 bytes of a SHA-256.
    pub deduplication: Option<[u8; 16]>,
    /// Seconds before the message can be received; `None` for each queue's default delay.
    pub delay_seconds: Option<u32>,
    /// Whether the message has an empty body or more attributes than a receive can return, so that it needs the SNS
    /// envelope and a raw subscription cannot accept it.
    pub needs_envelope: bool,
    /// The job that each queue gets with the message.
    pub job: Option<Box<NewJob>>,
    /// The stored contents: a single one, or one per protocol if the publisher supplied protocol-specific texts. The
    /// content is empty if no subscription receives the message.
    pub contents: Vec<SharedContent>,
    /// Whether the publisher gets an error if no queue takes the message, so that no copy must be kept then. A log entry
    /// stores this once for all messages, as the command's kind. Requires feature level 27.
    #[serde(skip)]
    pub needs_queue: bool,
}

/// A content that is stored once, and the subscriptions that receive it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedContent {
    /// The stored form, which is encoded after all other fields in a log entry.
    #[serde(skip)]
    pub bytes: Arc<[u8]>,
    /// Size of the body and attributes in bytes, by the SQS rules. Only below feature level 15 does a queue reject a
    /// published message for its size.
    pub size_bytes: u32,
    /// The numbers of the subscriptions that receive this content. The topic's archive is addressed with
    /// [`Audience::as_number`](crate::Audience::as_number).
    pub subscriptions: Vec<u32>,
}

/// The outcome of publishing one message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishOutcome {
    /// The message id. A duplicate gets the id of the original message.
    pub message_id: MessageId,
    /// The sequence number, or that of the original message for a duplicate. See
    /// [`PayloadId::sequence`](crate::PayloadId::sequence).
    pub sequence: u64,
    /// Whether the message is a duplicate, and was therefore not delivered.
    pub is_repeated: bool,
    /// Number of subscriptions whose queue received the message.
    pub delivered: u32,
    /// Number of subscriptions whose dead-letter queue received the message instead.
    pub dead_lettered: u32,
    /// Number of subscriptions for which no queue could accept the message.
    pub dropped: u32,
}

impl Publish {
    /// Returns all contents, in their order in the log entry.
    pub fn contents(&self) -> impl Iterator<Item = &SharedContent> {
        self.messages.iter().flat_map(|message| &message.contents)
    }

    /// Returns whether the publisher gets an error for a message that no queue takes.
    pub(crate) fn needs_queue(&self) -> bool {
        self.messages.iter().any(|message| message.needs_queue)
    }

    /// Returns the maximum number of messages that the publish adds to queues.
    pub fn copies(&self) -> usize {
        self.messages.iter().map(PublishEntry::copies).sum()
    }
}

impl PublishEntry {
    /// Returns the number of subscriptions that receive the message.
    pub fn copies(&self) -> usize {
        self.contents
            .iter()
            .map(|content| content.subscriptions.len())
            .sum()
    }
}
