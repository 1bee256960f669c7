//! `GET /api/v1/findings` and its response.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::code::FindingCode;
use super::numbers::Numbers;
use super::page::ConsolePage;
use crate::route::{Method, Nothing, Route};

/// Lists the problems that need attention, most severe first.
#[derive(Debug)]
pub struct ListFindings;

impl Route for ListFindings {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/findings";
    type Path = Nothing;
    type Query = FindingsQuery;
    type Body = Nothing;
    type Reply = FindingList;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct FindingsQuery {
    /// Only findings about this account, given by number or name, and findings that affect all accounts
    pub tenant: Option<String>,
    /// Maximum age of a cached response, in seconds
    pub max_age: Option<u32>,
    /// Only findings with this code, none of them merged, in pages of 100
    pub code: Option<FindingCode>,
    /// With code: `next` of the previous page
    pub after: Option<usize>,
}

/// Everything that needs attention
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct FindingList {
    /// The findings, most severe first, then oldest first
    pub findings: Vec<Finding>,
    /// With code: the value of `after` for the next page; absent on the last page
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<usize>,
    /// Whether every node and partition was checked
    pub complete: bool,
    /// False while this node cannot read its queues; findings about queues are then missing
    pub knows_queues: bool,
    /// The responding node, under the name that findings use
    pub node: Option<String>,
    pub nodes: usize,
    pub nodes_serving: usize,
    /// Seconds until the first disk is full, at the rate of the last hour; null if no disk is filling
    pub disk_seconds_left: Option<u64>,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// Something that needs attention
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    // Kept as text, so that a client can name a code that it does not know.
    #[schemars(with = "FindingCode")]
    pub code: String,
    pub level: FindingLevel,
    pub subject: FindingSubject,
    /// The problem in English, worded to follow the name of the subject. Absent in a response from version 0.4.0
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The case that `message` describes, if the code has several. Translations select their wording by this name
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
    /// The age in English, such as "for 3 min"; absent if `message` states the age
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_text: Option<String>,
    /// Time at which this node first saw the problem; for lost messages, the time of the last loss
    pub since: String,
    pub age_seconds: u64,
    /// Number of findings that this entry represents. More than three findings with the same code are merged into the
    /// most severe and oldest of them
    pub total: u64,
    /// The code's own Prometheus alert; the catch-all alerts cover the others
    pub alert: Option<String>,
    /// Anchor in docs/operations/runbooks.md
    pub runbook: String,
    /// A POSIX shell command that fixes the problem or shows its cause; the command never deletes anything
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// The console page with the details
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<ConsolePage>,
    #[serde(flatten)]
    pub numbers: Numbers,
}

/// The severity of a finding. critical: requests are rejected, or messages are about to be lost; held: a state that an
/// operator chose
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FindingLevel {
    Critical = 0,
    Held = 2,
    // Serde requires the fallback to come last, so the discriminants give the order.
    #[default]
    #[serde(other)]
    Warning = 1,
}

/// The object that a finding is about; empty for a single server, and for a whole deployment
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct FindingSubject {
    /// Account number, 12 digits
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The name of the account, if it is managed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The address of a node, or the name of an instance over Redis
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<u32>,
    /// The address of a primary of Redis
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<String>,
}

impl Finding {
    /// Returns the code, which is `Unknown` if a later version added it.
    pub fn known_code(&self) -> FindingCode {
        let known = FindingCode::ALL.iter().find(|code| code.name() == self.code);
        known.copied().unwrap_or(FindingCode::Unknown)
    }
}

impl FindingLevel {
    /// Returns the name of the level in JSON documents and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Held => "held",
        }
    }
}

impl FindingSubject {
    /// Returns the name of the account or, without one, its number.
    pub fn account_name(&self) -> Option<&str> {
        self.tenant.as_deref().or(self.account.as_deref())
    }
}
