//! The documents in which messages are shown. `messages/message.rs` fills them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;

/// A page of messages
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct MessageList {
    pub(crate) messages: Vec<Message>,
    /// `after` for the next page; null on the last page. A search may have a next page although it found nothing
    pub(crate) next: Option<u64>,
    /// Tells this queue from others that had or will have its name; moves and deletes need it
    pub(crate) incarnation: u64,
    /// How many messages were searched; null without `text`
    pub(crate) searched: Option<usize>,
    /// Whether the search went through bodies and attributes, or only through ids
    pub(crate) searched_bodies: bool,
}

/// A message; body, deduplication id and attributes are only included with `reveal`
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct Message {
    pub(crate) sequence: u64,
    pub(crate) message_id: Option<String>,
    pub(crate) state: DeliveryState,
    /// What is left of its delay or visibility timeout
    pub(crate) visible_in_seconds: Option<f64>,
    pub(crate) sent: String,
    /// As retention and the age of a queue's oldest message count it
    pub(crate) age_seconds: f64,
    pub(crate) receive_count: u32,
    pub(crate) first_received: Option<String>,
    pub(crate) message_group_id: Option<Box<str>>,
    /// The queue that it was dead-lettered from
    pub(crate) dead_letter_source: Option<String>,
    /// The topic that it was published to
    pub(crate) topic: Option<String>,
    /// Default destination of a resend: its source queue, or the queue of the subscription that failed
    pub(crate) resend_to: Option<String>,
    pub(crate) body_bytes: Option<usize>,
    /// Whether it carries a job
    pub(crate) is_job: bool,
    #[serde(flatten)]
    pub(crate) revealed: Option<Revealed>,
}

#[derive(Debug, Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DeliveryState {
    Visible,
    Delayed,
    InFlight,
}

// What only `reveal` shows.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct Revealed {
    pub(crate) body: String,
    /// Whether `body` is only the beginning
    pub(crate) body_cut: bool,
    pub(crate) message_deduplication_id: Option<String>,
    pub(crate) attributes: BTreeMap<String, MessageAttribute>,
    /// The message inside, if `body` is an SNS envelope
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) published: Option<PublishedMessage>,
    /// For a single message: the text of a base64 body or published message, with the arguments of a Celery task decoded too
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) decoded: Option<String>,
}

/// The contents of an SNS envelope
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct PublishedMessage {
    pub(crate) topic_arn: String,
    pub(crate) subject: Option<String>,
    pub(crate) body: String,
    /// Whether `body` is only the beginning
    pub(crate) body_cut: bool,
    /// Binary values are in base64; empty in a list with `cut`
    pub(crate) attributes: BTreeMap<String, MessageAttribute>,
}

// Who published the dead letters of one source.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub(crate) struct Publishers {
    /// For dead letters of subscriptions: the topics found in a sample of them
    pub(crate) topics: BTreeSet<String>,
    /// Whether that sample has messages that came through no topic
    pub(crate) sent_directly: bool,
}

#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct MessageAttribute {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    /// The text, or the number of bytes of a binary value
    pub(crate) value: String,
    /// True if `value` is only the beginning
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) cut: bool,
    /// A binary value, where a single message is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) base64: Option<String>,
}
