//! The list of topics, with their publish statistics.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::deliveries::PublishTotals;
use super::subscription::{Removal, SubscriptionRow};
use crate::encoded_json::EncodedJson;
use crate::open_enum::OpenEnum;
use crate::queues::{QueueType, SubscriptionState};
use crate::route::{Method, Nothing, Route, is_default};

/// Lists the topics of all accounts, page by page.
#[derive(Debug)]
pub struct ListTopics;

impl Route for ListTopics {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics";
    type Path = Nothing;
    type Query = TopicsQuery;
    type Body = Nothing;
    type Reply = TopicList;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TopicsQuery {
    /// Only topics of this account
    pub tenant: Option<String>,
    /// Only topics whose names start with this prefix
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub prefix: String,
    /// Only topics whose names contain this text, ignoring case
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub text: String,
    /// `next` of the previous page
    pub after: Option<String>,
    /// Topics per page, 1 to 10000
    pub max: Option<usize>,
    /// Shows the first 100 subscriptions of each topic
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub subscribers: bool,
    /// Maximum age of cached statistics, in seconds
    pub max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TopicList {
    pub topics: Vec<EncodedJson<Topic>>,
    /// `after` for the next page; null on the last page
    pub next: Option<String>,
    /// Topics that match, on all pages
    pub total: usize,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Topic {
    pub account: String,
    /// The name of the account, if it is managed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    pub name: String,
    pub arn: String,
    #[serde(rename = "type")]
    pub kind: OpenEnum<QueueType>,
    pub created: String,
    pub subscriptions: usize,
    /// Subscribed queues that do not exist; at most 10 are named
    pub missing_queues: Vec<String>,
    /// Number of subscribed queues that do not exist; the topic's list of subscriptions has them all
    #[serde(default)]
    pub missing_queues_total: usize,
    /// The most severe state among the subscriptions; `ok` without subscriptions
    #[serde(default)]
    pub state: OpenEnum<SubscriptionState>,
    /// Number of subscriptions in `state`
    #[serde(default)]
    pub subscriptions_in_state: usize,
    /// Number of messages that wait for the topic's webhooks
    #[serde(default)]
    pub waiting: u64,
    /// The consequences of deleting the topic
    #[serde(default)]
    pub removal: Removal,
    /// Messages published through this node since it started
    pub published_total: u64,
    /// Deliveries of those messages that could not be added to any queue
    pub dropped_total: u64,
    /// Publish rate over the last 10 s, through all nodes; a message that no subscription receives is only counted on
    /// the node that accepted it
    pub published_per_second: f64,
    /// Only with `subscribers`. If `subscriptions` is greater, the topic's list of subscriptions has the rest
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscribers: Option<Vec<SubscriptionRow>>,
    /// Only with `subscribers`; missing without a leader
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub totals: Option<PublishTotals>,
}
