//! The subscriptions of a topic, and suggestions of queues to subscribe.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::archive::TopicArchive;
use super::deliveries::{DeliveryTotals, PublishTotals};
use crate::open_enum::OpenEnum;
use crate::paths::TopicPath;
use crate::queues::SubscriptionState;
use crate::route::{Method, Nothing, Route};

/// Lists the subscriptions of a topic.
#[derive(Debug)]
pub struct ListSubscriptions;

impl Route for ListSubscriptions {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/subscriptions";
    type Path = TopicPath;
    type Query = SubscriptionsQuery;
    type Body = Nothing;
    type Reply = SubscriptionList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionsQuery {
    /// Maximum age of cached states and rates, in seconds
    pub max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionList {
    pub subscriptions: Vec<SubscriptionRow>,
    /// Null without a leader
    pub totals: Option<PublishTotals>,
    /// Missing if the topic has no archive
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<TopicArchive>,
    /// The consequences of deleting the topic
    #[serde(default)]
    pub removal: Removal,
}

/// The consequences of deleting a topic or a subscription. Subscribed queues keep their messages
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Removal {
    /// Number of messages that wait for webhooks, and would be dropped
    pub dropped_messages: u64,
    /// Seconds for which the account's dropped messages would keep them; null if they would be lost, or there are none
    pub kept_seconds: Option<u32>,
    /// Number of running replays that would end
    pub ended_replays: usize,
    /// Number of messages in the topic's archive, which must be deleted before the topic; null without an archive, and
    /// for a subscription
    pub archived_messages: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Subscription")]
pub struct SubscriptionRow {
    /// The subscription ARN; null for a viewer, because knowing the ARN is enough to unsubscribe
    pub arn: Option<String>,
    #[serde(flatten)]
    pub subscriber: Subscriber,
    pub state: OpenEnum<SubscriptionState>,
    /// The reason that a `blocked` subscription's queue rejects every message
    pub blocked_by: Option<OpenEnum<BlockedBy>>,
    /// Whether messages are delivered without an SNS envelope
    pub raw: bool,
    /// The subscription's filter policy, as JSON text
    pub filter: Option<String>,
    pub filter_scope: Option<OpenEnum<FilterScope>>,
    /// The queue that receives undeliverable messages
    pub dead_letter_queue: Option<String>,
    /// Delivery counts; null if the topic's `totals` is null
    pub totals: Option<DeliveryTotals>,
    /// Messages per second that arrive in the subscription's queue, including messages from other senders
    pub per_second: Option<f64>,
    /// Number of messages that wait for the webhook; null for other subscribers
    pub waiting: Option<u64>,
    /// The status or error of the last failed request, in English, while the webhook fails or has messages to retry
    pub last_error: Option<String>,
    /// Number of webhook messages that will be retried after a failed request
    pub refused: Option<u64>,
    /// Seconds until the next webhook message is retried
    pub next_try_seconds: Option<u64>,
    /// Attributes as for SetSubscriptionAttributes
    pub attributes: BTreeMap<String, String>,
    /// The consequences of unsubscribing
    #[serde(default)]
    pub removal: Removal,
}

/// `denied`: the queue's policy refuses the topic; `queue_type`: the queue is FIFO and the topic is not
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BlockedBy {
    Denied,
    QueueType,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FilterScope {
    Attributes,
    Body,
}

/// The destination of a subscription
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Subscriber {
    /// A number that identifies the subscription within its topic
    pub number: u32,
    #[serde(rename = "type")]
    pub kind: OpenEnum<SubscriberType>,
    /// The name of the subscription's queue or consumer group, or else the endpoint
    pub target: String,
    pub protocol: String,
    /// The endpoint. Credentials in a URL are masked; for a viewer, so are the path and query
    pub endpoint: String,
    /// The queue that receives the messages; for a webhook, the webhook's own queue, which is hidden from viewers
    pub queue: Option<String>,
}

/// The type of a subscriber; `other` has a protocol that receives no messages, such as email
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubscriberType {
    Queue,
    Group,
    Webhook,
    Other,
}

/// Suggests queues that can subscribe to a topic.
#[derive(Debug)]
pub struct SuggestQueues;

impl Route for SuggestQueues {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/queues";
    type Path = TopicPath;
    type Query = QueueSuggestionsQuery;
    type Body = Nothing;
    type Reply = QueueSuggestions;
}

/// The query for queue name suggestions.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct QueueSuggestionsQuery {
    /// Part of a queue name, a misspelt queue name, or a URL or ARN
    #[serde(default)]
    pub like: String,
}

/// Queues that can subscribe to a topic
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct QueueSuggestions {
    /// The name of the queue that `like` stands for; null if `like` is a URL that is not a queue's, and so a webhook
    pub queue: Option<String>,
    /// Whether a queue of the account has exactly this name
    pub exists: bool,
    /// Up to 20 similar names, closest first
    pub names: Vec<String>,
    /// Number of similar names, including those beyond `names`; a longer `like` narrows them down
    #[serde(default)]
    pub total: usize,
}
