//! Counting the messages of a dead-letter queue by source queue.

#![allow(
    missing_docs,
    reason = "a doc comment becomes a description in the OpenAPI document"
)]

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::operations::Operation;
use crate::paths::QueuePath;
use crate::route::{Method, Nothing, Route};

/// Counts the messages of a queue by source queue.
#[derive(Debug)]
pub struct ListSources;

impl Route for ListSources {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/sources";
    type Path = QueuePath;
    type Query = SourcesQuery;
    type Body = Nothing;
    type Reply = SourceList;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct SourcesQuery {
    /// Accepts a cached count that is up to 10 s old, or up to this many seconds old while an operation runs on the
    /// queue
    pub max_age: Option<u32>,
    /// `next` of the previous page
    pub after: Option<usize>,
}

/// The messages of a queue, grouped by source queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SourceList {
    /// Distinguishes this queue from earlier and later queues of the same name; required for moves and deletes
    pub incarnation: u64,
    /// The last sequence number counted; pass this value to a move or delete to exclude later arrivals
    pub until: u64,
    pub messages: u64,
    /// Number of messages that can be moved back to their source queue or subscriber
    pub returnable: u64,
    /// At most 100 sources, sorted by number of messages, largest first
    pub sources: Vec<Source>,
    /// Total number of sources
    pub total: usize,
    /// `after` for the next page of sources; absent on the last page
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<usize>,
    pub counted_seconds_ago: f64,
    /// The operation that is running on the queue
    pub operation: Option<Operation>,
}

/// The messages that came from one queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// Name of the queue; null for messages that came from a topic or were sent directly
    pub source: Option<String>,
    /// Whether the source queue still exists, so that the messages can be moved back
    pub exists: bool,
    pub messages: u64,
    /// Time at which the oldest message was sent
    pub first: String,
    /// Time at which the newest message was sent
    pub last: String,
    pub first_age_seconds: f64,
    pub last_age_seconds: f64,
    /// The highest receive count that one of the messages had before being dead-lettered
    pub receives: u32,
    /// The number of messages for each `cause`; messages without a cause are left out
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub causes: BTreeMap<String, u64>,
    #[serde(flatten)]
    pub publishers: Publishers,
    /// If `source` is null: the messages that never reached a subscriber, counted by subscriber, largest first
    pub subscribers: Vec<SubscriberBacklog>,
}

/// The dead letters that were published to one subscriber, but never reached its queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SubscriberBacklog {
    /// Name of the subscriber's queue
    pub queue: String,
    /// Whether the queue exists, so that the messages can be moved to it
    pub exists: bool,
    pub messages: u64,
}

// The topics through which the dead letters of one source were published.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Publishers {
    /// For dead letters of subscriptions: the topics found in a sample of the messages
    pub topics: BTreeSet<String>,
    /// Whether the sample has messages that were not published through a topic
    pub sent_directly: bool,
}
