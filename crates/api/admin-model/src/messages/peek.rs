//! Listing and showing messages without receiving them.

#![allow(
    missing_docs,
    reason = "a doc comment becomes a description in the OpenAPI document"
)]

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::messages::{Message, MessagePath};
use crate::paths::QueuePath;
use crate::route::{Method, Nothing, Route};

/// Lists and searches the messages of a queue.
#[derive(Debug)]
pub struct PeekMessages;

impl Route for PeekMessages {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages";
    type Path = QueuePath;
    type Query = MessagesQuery;
    type Body = Nothing;
    type Reply = MessageList;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct MessagesQuery {
    /// any, visible, delayed or in_flight
    pub state: Option<String>,
    /// Only messages that were dead-lettered or dropped from this queue; empty for those without a source queue
    pub source: Option<String>,
    /// Only messages whose id contains this text, ignoring case. For callers who may read bodies, the search also
    /// covers the body and the attributes, and the audit log records the search. One call searches at most 10,000
    /// messages, for at most 200 ms
    pub text: Option<String>,
    /// Only messages with this exact attribute, as NAME=VALUE; needs the right to read bodies
    pub attribute: Option<String>,
    /// Only messages that were dropped for this cause, such as expired
    pub cause: Option<String>,
    /// `next` of the previous page
    #[serde(default)]
    pub after: u64,
    /// Shows the newest messages, oldest first, and ignores `after`
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(!skip_serializing_if)]
    pub newest: bool,
    /// Messages per page, 1 to 100; a page also ends after 10 MiB
    pub max: Option<usize>,
    /// Shows bodies and attributes; the audit log records it
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(!skip_serializing_if)]
    pub reveal: bool,
    /// Truncates bodies and attribute values to 4 KiB
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(!skip_serializing_if)]
    pub cut: bool,
    /// Maximum age of a cached page, in seconds; applies only if a fresh page needs a scan or a search
    pub max_age: Option<u32>,
}

/// A page of messages
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct MessageList {
    pub messages: Vec<Message>,
    /// `after` for the next page; null on the last page. A search may have a next page although it found nothing
    pub next: Option<u64>,
    /// Distinguishes this queue from earlier and later queues of the same name; required for moves and deletes
    pub incarnation: u64,
    /// Number of messages searched; null without `text`, `attribute` or `cause`
    pub searched: Option<usize>,
    /// Whether the search went through bodies and attributes, or only through ids
    pub searched_bodies: bool,
}

/// Shows one message.
#[derive(Debug)]
pub struct ShowMessage;

impl Route for ShowMessage {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/{sequence}";
    type Path = MessagePath;
    type Query = MessageQuery;
    type Body = Nothing;
    type Reply = Message;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct MessageQuery {
    /// Shows the whole body and all attributes, binary ones in base64; the audit log records it
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(!skip_serializing_if)]
    pub reveal: bool,
    /// Rejects the call if the queue no longer has this incarnation
    pub incarnation: Option<u64>,
}
