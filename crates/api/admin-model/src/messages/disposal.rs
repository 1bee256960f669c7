//! Moving and deleting chosen messages.

#![allow(
    missing_docs,
    reason = "a doc comment becomes a description in the OpenAPI document"
)]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::OpenEnum;
use crate::operations::Operation;
use crate::paths::QueuePath;
use crate::route::{Method, Nothing, Route, is_default};

/// Moves chosen messages.
#[derive(Debug)]
pub struct MoveMessages;

impl Route for MoveMessages {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/move";
    type Path = QueuePath;
    type Query = Nothing;
    type Body = MessageSelection;
    type Reply = DisposalResult;
}

/// Deletes chosen messages.
#[derive(Debug)]
pub struct DeleteMessages;

impl Route for DeleteMessages {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/delete";
    type Path = QueuePath;
    type Query = Nothing;
    type Body = MessageSelection;
    type Reply = DisposalResult;
}

/// The messages to move or delete, selected by either `sequences` or `until`
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageSelection {
    /// `incarnation` of the list that showed the messages
    pub incarnation: u64,
    /// The sequence numbers of 1 to 100 messages, which are handled immediately
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequences: Option<Vec<u64>>,
    /// With `sequences`: also takes messages that are in flight, unless they carry a job. Their consumers may still be
    /// processing them
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub in_flight: bool,
    /// Selects all messages up to this sequence number, which a background operation then handles
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// With `until`: only messages that were dead-lettered or dropped from this queue; empty for those without a
    /// source queue
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// With `until`: only messages that contain this text, as in the list of messages
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// With `until`: only messages with this exact attribute, as NAME=VALUE
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attribute: Option<String>,
    /// With `until`: only messages that were dropped for this cause, such as expired
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// With `until`: only messages in this state: any, visible or delayed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// With `text`, `attribute`, `cause` or `state`: the confirmed number of matches. The call fails if more messages
    /// match now, and never handles more than this number
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected: Option<u64>,
    /// With `until`: rate limit in messages per second, 1 to 500
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// For a move: a queue of the same account and type. By default, each message returns to its source queue. If
    /// the destination is one of several users of the dead-letter queue, the call fails rather than give it the
    /// messages of the others, unless `sequences` or the name of a `source` selects them
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
}

/// The result of moving or deleting messages
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Handled")]
pub struct DisposalResult {
    /// Number of messages in `sequences` that were moved or deleted
    pub done: usize,
    /// The messages in `sequences` that were skipped
    pub skipped: Vec<SkippedMessage>,
    /// The next step for the messages that were skipped because they are in flight
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// With `until`: the operation that was started
    pub operation: Option<Operation>,
    /// With `until`: number of messages that stay because they have no queue to return to
    pub left: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SkippedMessage {
    pub sequence: u64,
    pub reason: OpenEnum<SkipReason>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SkipReason {
    Gone,
    InFlight,
    NoSource,
    NoDestination,
}

impl SkipReason {
    /// Returns the reason's code, as in JSON.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::InFlight => "in_flight",
            Self::NoSource => "no_source",
            Self::NoDestination => "no_destination",
        }
    }
}
