//! The search for queues, topics and schedules by name, and for jobs and messages by id.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::jobs::JobState;
use crate::open_enum::OpenEnum;
use crate::route::{Method, Nothing, Route};

/// Searches all accounts that the caller sees.
#[derive(Debug)]
pub struct Find;

impl Route for Find {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/find";
    type Path = Nothing;
    type Query = FindQuery;
    type Body = Nothing;
    type Reply = FindResults;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FindQuery {
    /// Part of the name of a queue, topic or schedule, or part of a job id, ignoring case; or a whole message id;
    /// or the URL or ARN of a queue or topic
    pub text: String,
    /// Only in this account
    pub tenant: Option<String>,
    /// `next` of a search that stopped early
    pub after: Option<String>,
    /// Maximum age of the cached list of queues, in seconds
    pub max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FindResults {
    /// At most 20, exact matches first
    pub results: Vec<SearchResult>,
    /// Whether there are more matches than `results` lists
    pub has_more: bool,
    /// The value of `after` that continues the search, if the search timed out before covering all jobs and messages
    pub next: Option<String>,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Found")]
pub struct SearchResult {
    #[serde(rename = "type")]
    pub kind: OpenEnum<ResultType>,
    pub account: String,
    /// The name of the account, if it is managed
    pub tenant: Option<String>,
    /// The name of a queue, topic or schedule, or the id of a job or message
    pub name: String,
    /// The queue of a schedule, job or message
    pub queue: Option<String>,
    /// The sequence number of a message
    pub sequence: Option<u64>,
    /// The state of a job
    pub state: Option<OpenEnum<JobState>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "FoundType")]
pub enum ResultType {
    Queue,
    Topic,
    Schedule,
    Job,
    Message,
}
