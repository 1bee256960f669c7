//! Counting and exporting the messages that match a search.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::paths::QueuePath;
use crate::route::{Method, Nothing, Route};

/// Maximum number of distinct attribute values that one count lists.
pub const COUNTED_VALUES_MAX: usize = 1_000;

/// Counts one page of the matching messages.
#[derive(Debug)]
pub struct CountMessages;

impl Route for CountMessages {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/count";
    type Path = QueuePath;
    type Query = MessageFilter;
    type Body = Nothing;
    type Reply = MessageCount;
}

/// Exports one page of the matching messages.
#[derive(Debug)]
pub struct ExportMessages;

impl Route for ExportMessages {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/export";
    type Path = QueuePath;
    type Query = MessageFilter;
    type Body = Nothing;
    type Reply = ExportPage;
}

/// A filter that selects the messages to count or export
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageFilter {
    /// any, visible, delayed or in_flight
    pub state: Option<String>,
    /// Only messages that were dead-lettered or dropped from this queue; empty for those without a source queue
    pub source: Option<String>,
    /// Only messages that contain this text, as in the list of messages
    pub text: Option<String>,
    /// Only messages with this exact attribute, as NAME=VALUE; needs the right to read bodies
    pub attribute: Option<String>,
    /// Only messages that were dropped for this cause, such as expired
    pub cause: Option<String>,
    /// Only these sequence numbers: up to 100, separated by commas
    pub sequences: Option<String>,
    /// `next` of the previous page
    pub after: Option<u64>,
    /// `until` of the first page, which leaves out later arrivals
    pub until: Option<u64>,
    /// `incarnation` of the first page; the call fails if the queue was recreated since
    pub incarnation: Option<u64>,
    /// Reads the messages that wait behind a replay instead of the queue's own: an `id` from `withheld` of the first page
    pub withheld: Option<u64>,
    /// For a count: groups by the value of this attribute, or with `*` lists only attribute names; needs the right to read bodies
    pub by: Option<String>,
}

/// One page of a count; add up the pages until `next` is null
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct MessageCount {
    /// Distinguishes this queue from earlier and later queues of the same name
    pub incarnation: u64,
    /// The last sequence number included; pass this value to a move, delete or export to exclude later arrivals
    pub until: u64,
    /// `after` for the next page; null on the last page
    pub next: Option<u64>,
    /// Number of matching messages
    pub matches: u64,
    /// Matches that have a source queue
    pub with_source: u64,
    /// With `by`: matches for each value; at most 1,000 values
    pub values: BTreeMap<String, u64>,
    /// With `by`: matches without the attribute
    pub missing: u64,
    /// With `by`: matches whose value is not listed, such as a binary value or a value above 256 bytes
    pub other: u64,
    /// With `by`: up to 100 attribute names of the matches
    pub attribute_names: BTreeSet<String>,
    /// The messages that wait behind replays; `matches` does not include them, and a move or delete leaves them alone
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<WithheldRange>,
}

/// The live messages that wait behind one replay into a FIFO queue. They have no state, so only a filter for all states lists them
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct WithheldRange {
    /// `withheld` for the pages of these messages
    pub id: u64,
    /// `after` for their first page
    pub after: u64,
    /// `until` for their pages
    pub until: u64,
}

impl MessageCount {
    /// Adds the next page. Values beyond [`COUNTED_VALUES_MAX`] count as `other`, so every listed count is exact.
    pub fn add_page(&mut self, page: Self) {
        self.next = page.next;
        self.matches += page.matches;
        self.with_source += page.with_source;
        self.missing += page.missing;
        self.other += page.other;
        self.attribute_names.extend(page.attribute_names);

        for (value, messages) in page.values {
            if self.values.len() < COUNTED_VALUES_MAX || self.values.contains_key(&value) {
                *self.values.entry(value).or_default() += messages;
            } else {
                self.other += messages;
            }
        }
    }
}

/// One page of an export; the export is complete only when `next` is null
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ExportPage {
    /// Distinguishes this queue from earlier and later queues of the same name
    pub incarnation: u64,
    /// The last sequence number included
    pub until: u64,
    /// `after` for the next page; null on the last page. An empty page may still be followed by another page
    pub next: Option<u64>,
    /// The messages, in the format that ReceiveMessage returns and `holdfast import` reads
    pub messages: Vec<Value>,
    /// Messages that are left out because their stored content cannot be read
    pub unreadable: u64,
    /// The messages that wait behind replays; export those of the first page after the queue's own messages
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<WithheldRange>,
}
