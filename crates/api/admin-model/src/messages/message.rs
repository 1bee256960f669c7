//! A message as the admin API shows it.

#![allow(
    missing_docs,
    reason = "a doc comment becomes a description in the OpenAPI document"
)]

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;

/// A message; body, deduplication id and attributes are only included with `reveal`
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Message {
    pub sequence: u64,
    pub message_id: Option<String>,
    pub state: OpenEnum<DeliveryState>,
    /// Remaining seconds of the message's delay or visibility timeout
    pub visible_in_seconds: Option<f64>,
    pub sent: String,
    /// The age of the message, as used for retention and for the age of a queue's oldest message
    pub age_seconds: f64,
    pub receive_count: u32,
    pub first_received: Option<String>,
    pub message_group_id: Option<Box<str>>,
    /// The queue that the message was dead-lettered or dropped from
    pub dead_letter_source: Option<String>,
    /// Why the message was dropped, or why a publish made it a dead letter; such as expired
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The topic that the message was published to
    pub topic: Option<String>,
    /// Whether the message was replayed from the topic's archive
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replayed: bool,
    /// Default destination of a resend: its source queue, or the queue of the subscription that failed
    pub resend_to: Option<String>,
    pub body_bytes: Option<usize>,
    /// Whether the message carries a job
    pub is_job: bool,
    #[serde(flatten)]
    pub revealed: Option<MessageContent>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryState {
    Visible,
    Delayed,
    InFlight,
}

// The fields of a message that are only included with `reveal`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MessageContent {
    pub body: String,
    /// Whether `body` is truncated
    pub body_cut: bool,
    pub message_deduplication_id: Option<String>,
    pub attributes: BTreeMap<String, MessageAttribute>,
    /// The message inside, if `body` is an SNS envelope
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published: Option<PublishedMessage>,
    /// For a single message: the text of a base64 body or published message, with the arguments of a Celery task decoded too
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decoded: Option<String>,
}

/// The contents of an SNS envelope
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PublishedMessage {
    pub topic_arn: String,
    pub subject: Option<String>,
    pub body: String,
    /// Whether `body` is truncated
    pub body_cut: bool,
    /// Binary values are in base64; empty in a list with `cut`
    pub attributes: BTreeMap<String, MessageAttribute>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MessageAttribute {
    #[serde(rename = "type")]
    pub kind: String,
    /// The text, or the number of bytes of a binary value
    pub value: String,
    /// True if `value` is truncated
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut: bool,
    /// A binary value in base64; only included when a single message is shown
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MessagePath {
    /// Account number (12 digits) or name
    pub tenant: String,
    /// Name of the queue
    pub queue: String,
    /// `sequence` of the message, or its message ID, which requires a search of the queue
    pub sequence: String,
}
