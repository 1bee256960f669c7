//! The delivery results of published messages.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;
use crate::paths::TopicPath;
use crate::route::{Method, Nothing, Route};

/// Messages published to a topic through all nodes, as counted by the leader
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PublishTotals {
    /// Time at which counting began: the topic's creation, or else the last start, leader change or account move
    pub since: String,
    /// Number of published messages, excluding duplicates
    pub published: u64,
}

/// Numbers of published messages at one subscription, by delivery result
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryTotals {
    /// Messages added to the subscription's queue; for a webhook, messages that its endpoint has accepted
    pub delivered: u64,
    /// Messages that did not match the subscription's filter policy
    pub filtered: u64,
    /// Messages added to the subscription's dead-letter queue instead
    pub dead_lettered: u64,
    /// Messages that were not added to any queue, or left a webhook's queue undelivered
    pub dropped: u64,
    /// Copies that were evicted after their delivery to a default queue that nobody reads
    pub evicted: u64,
    /// The dead-lettered and dropped messages, by cause
    pub failures: Vec<DeliveryFailure>,
}

/// Messages that could not be added to a subscription's queue, all for the same cause
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryFailure {
    /// Number of messages
    pub messages: u64,
    /// The delivery result of the messages, with the cause
    #[serde(flatten)]
    pub verdict: DeliveryVerdict,
}

/// The delivery result of a message at one subscription, with the cause
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryVerdict {
    /// The delivery result
    pub result: OpenEnum<MatchResult>,
    /// The reason that the message is not delivered, in English
    pub reason: Option<String>,
    /// The same reason in machine-readable form
    #[serde(default)]
    pub causes: Vec<DeliveryCause>,
}

/// The delivery result of a published message at one subscription
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum MatchResult {
    Delivered,
    Filtered,
    DeadLettered,
    Dropped,
    Skipped,
}

/// A reason that a message is not delivered
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct DeliveryCause {
    /// A code such as `wrong_type` or `queue_missing`; the guide to topics lists all codes
    pub code: String,
    /// The key of the filter policy
    pub key: Option<String>,
    /// The value, type or spelling that the message has
    pub found: Option<String>,
    /// The filter operator that needs a value of another type
    pub operator: Option<String>,
    /// The type that `operator` needs
    pub needs: Option<String>,
}

/// Lists the latest publishes to a topic.
#[derive(Debug)]
pub struct ListPublishes;

impl Route for ListPublishes {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/publishes";
    type Path = TopicPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = PublishList;
}

/// The latest publishes to a topic through this node
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PublishList {
    /// Whether the server records publishes, which requires --dev
    pub recorded: bool,
    /// Up to 50, newest first
    pub publishes: Vec<PublishRecord>,
}

/// One published message
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PublishRecord {
    /// The message ID that was returned to the publisher
    pub message_id: String,
    /// Time at which the message was published
    pub at: String,
    /// The first 200 characters of the message body
    pub body: String,
    /// Whether the message was deduplicated, and so was not delivered to any subscription
    pub duplicate: bool,
    /// Number of subscriptions whose queue received the message
    pub delivered: u32,
    /// The part of `delivered` that was added to the queues of webhooks, to be sent later
    #[serde(default)]
    pub queued: u32,
    /// Number of subscriptions that were receiving messages
    pub subscriptions: usize,
    /// The results for the first 100 of those subscriptions
    pub results: Vec<PublishResult>,
}

/// The delivery result of a published message at one subscription
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PublishResult {
    /// A number that identifies the subscription within its topic
    pub number: u32,
    /// The name of the subscription's queue or consumer group, or else the endpoint
    pub target: String,
    /// Whether the result `delivered` only means that the message was added to a webhook's queue
    #[serde(default)]
    pub queued: bool,
    /// The delivery result, with the cause
    #[serde(flatten)]
    pub verdict: DeliveryVerdict,
}
