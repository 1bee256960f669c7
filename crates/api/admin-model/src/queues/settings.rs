//! The routes that create a queue and change its settings, together with its dead-letter queue.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::paths::{AccountPath, QueuePath};
use crate::route::{Method, Nothing, Route};

/// Creates a queue, and its dead-letter queue if that is missing.
#[derive(Debug)]
pub struct CreateQueue;

impl Route for CreateQueue {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/queues/{tenant}";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = NewQueue;
    type Reply = SetupOutcome;
}

/// Changes the settings of a queue, and creates its new dead-letter queue if that is missing.
#[derive(Debug)]
pub struct ChangeQueue;

impl Route for ChangeQueue {
    const METHOD: Method = Method::PATCH;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}";
    type Path = QueuePath;
    type Query = Nothing;
    type Body = QueueChange;
    type Reply = SetupOutcome;
}

/// A queue to create
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewQueue {
    /// The queue's name, URL or ARN
    pub name: String,
    /// Creates a FIFO queue, and adds .fifo to the name if it is missing
    #[serde(default)]
    pub fifo: bool,
    /// Attributes of CreateQueue
    #[serde(default)]
    pub attributes: BTreeMap<String, String>,
    /// The name, URL or ARN of the dead-letter queue, which is created if it is missing
    pub dead_letter_queue: Option<String>,
    /// Receives after which a message moves to the dead-letter queue, 1 to 1000; required with dead_letter_queue
    pub max_receives: Option<u32>,
}

/// Changes to a queue; an omitted setting keeps its value
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueChange {
    /// Attributes of SetQueueAttributes
    #[serde(default)]
    pub attributes: BTreeMap<String, String>,
    /// The name, URL or ARN of the dead-letter queue, which is created if it is missing; an empty text removes the
    /// redrive policy
    pub dead_letter_queue: Option<String>,
    /// Receives after which a message moves to the dead-letter queue, 1 to 1000
    pub max_receives: Option<u32>,
}

/// The result of creating or changing a queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SetupOutcome {
    pub account: String,
    #[serde(flatten)]
    pub queue: QueueOutcome,
    /// Null if the request set no dead-letter queue
    pub dead_letter_queue: Option<QueueOutcome>,
}

/// A queue that a request created or found
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct QueueOutcome {
    pub name: String,
    /// False if the queue already existed
    pub created: bool,
}
