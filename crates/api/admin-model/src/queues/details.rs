//! `GET /api/v1/queues/{tenant}/{queue}`: one queue, with the queues and topics that deliver to it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::deletion::Deletion;
use super::queue::{Queue, SampleTime};
use crate::findings::Finding;
use crate::paths::QueuePath;
use crate::route::{Method, Nothing, Route, is_default};

/// Shows a queue with its outlook, attributes and tags.
#[derive(Debug)]
pub struct ShowQueue;

impl Route for ShowQueue {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}";
    type Path = QueuePath;
    type Query = QueueQuery;
    type Body = Nothing;
    type Reply = QueueDetails;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct QueueQuery {
    /// Maximum age of the statistics, in seconds; cached statistics cost the server less
    pub max_age: Option<u32>,
    /// The host name that the client used to reach the control port; a server that listens on all addresses uses this
    /// host in `url`
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub host: String,
    /// `blocked_groups_next` of the previous page
    pub groups_after: Option<u64>,
    /// Adds `deletion` and `newest_sequence`, and ignores `max_age`
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(!skip_serializing_if)]
    pub deletion: bool,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueDetails {
    #[serde(flatten)]
    pub queue: Queue,
    /// The queue URL, for SDKs
    pub url: String,
    pub arn: String,
    pub created: String,
    /// An id that changes if the queue is deleted and created again, as in the list of messages; never cached
    pub incarnation: u64,
    /// Number of messages that a purge would delete, in any state; never cached
    pub messages: u64,
    /// Sequence number of the newest message, or 0 if there is none. A later arrival has a higher number; never cached.
    /// Only with `deletion`, because finding it can take a scan
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_sequence: Option<u64>,
    /// The attributes that GetQueueAttributes returns
    #[schemars(with = "BTreeMap<String, String>")]
    pub attributes: Value,
    pub tags: BTreeMap<String, String>,
    /// Seconds until the oldest message reaches the end of the retention period; null if the queue is empty
    pub first_expires_in_seconds: Option<u64>,
    /// The first 100 queues that use this queue as their dead-letter queue
    pub dead_letter_sources: Vec<DeadLetterSource>,
    /// Number of queues that use this queue as their dead-letter queue
    pub dead_letter_sources_total: usize,
    /// The first 100 topics that deliver to this queue
    pub topics: Vec<QueueTopic>,
    /// Number of entries that `topics` would have without its limit
    pub topics_total: usize,
    /// The consequences of deleting the queue; only included if `deletion` was requested
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Deletion>,
    pub limits: JobLimits,
    /// The first 100 workers that hold jobs of this queue; the worker with the longest running job comes first
    pub workers: Vec<QueueWorker>,
    /// Number of workers that hold jobs of this queue
    pub workers_total: usize,
    /// Up to 100 FIFO groups that are blocked by their first message, oldest first
    pub blocked_groups: Vec<BlockedGroup>,
    /// Number of blocked groups
    pub blocked_groups_total: usize,
    /// `groups_after` for the next page of blocked groups; null on the last page
    pub blocked_groups_next: Option<u64>,
    /// The findings about this queue, most severe first
    pub findings: Vec<Finding>,
    #[serde(flatten)]
    pub sampled: SampleTime,
}

/// A FIFO group whose first message has failed, or has been in flight for 15 minutes without a renewal
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct BlockedGroup {
    pub group: String,
    /// The sequence number of the first message
    pub sequence: u64,
    /// The state of the first message: in_flight or visible; for a job also retrying, unsupported, sleeping or quarantined
    pub state: String,
    /// Failed attempts and expired leases of the first message
    pub failures: u32,
    /// Messages that wait behind the first message
    pub waiting: u64,
    /// Seconds for which the next message has waited
    pub blocked_seconds: u64,
}

/// A worker that holds running jobs of a queue
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueWorker {
    /// Null for all workers that sent no name
    pub name: Option<String>,
    /// Number of jobs that the worker holds
    pub jobs: u64,
    /// The id of the job that the worker has held longest
    pub longest_job: String,
    /// Seconds for which `longest_job` has been running
    pub longest_seconds: f64,
}

/// The job limits of a queue, as set by `PUT /api/v1/tenants/{tenant}/limits/{queue}`
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct JobLimits {
    pub concurrency: Option<u32>,
    pub concurrency_per_group: Option<u32>,
    pub rate: Option<JobRate>,
    /// The rate of each group
    pub rate_per_group: Option<JobRate>,
    /// Time after which a quarantined job is discarded
    pub quarantine_seconds: Option<u32>,
    /// Jobs and messages that count against `concurrency`
    pub running: u64,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct JobRate {
    pub jobs: u32,
    pub per_seconds: u32,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct DeadLetterSource {
    pub account: String,
    pub name: String,
    pub max_receive_count: u32,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueueTopic {
    pub name: String,
    /// Whether the queue receives a subscription's undeliverable messages, instead of the topic's messages
    pub dead_letters: bool,
}
