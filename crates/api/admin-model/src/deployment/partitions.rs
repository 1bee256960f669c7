//! Partitions, and the accounts that live in them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::route::{Method, Nothing, Route};

/// Lists the partitions.
#[derive(Debug)]
pub struct ListPartitions;

impl Route for ListPartitions {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/partitions";
    type Path = Nothing;
    type Query = PartitionsQuery;
    type Body = Nothing;
    type Reply = PartitionList;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PartitionsQuery {
    /// Maximum age of the counts, in seconds; cached counts cost the server less
    pub max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PartitionList {
    pub partitions: Vec<PartitionRow>,
    /// Partitions whose counts are unknown
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

/// A partition; its counts cover the accounts that the caller may see
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PartitionRow {
    pub partition: u32,
    pub available: bool,
    /// The reason that the partition is unavailable
    pub reason: Option<String>,
    /// The instance that writes the partition's log; null without Redis
    pub owner: Option<String>,
    /// The instances that follow the partition's log, ready to take over
    pub standbys: Vec<String>,
    /// The address of the Redis primary that stores the partition
    pub shard: Option<String>,
    pub accounts: usize,
    /// Number of queues; null if the partition is unavailable, as are `messages` and `bytes`
    pub queues: Option<usize>,
    pub messages: Option<u64>,
    /// Bytes stored in the partition's queues and topics
    pub bytes: Option<u64>,
    /// Bytes that the partition occupies in Redis; null without Redis
    pub redis_bytes: Option<u64>,
}

/// Adds partitions.
#[derive(Debug)]
pub struct AddPartitions;

impl Route for AddPartitions {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/partitions";
    type Path = Nothing;
    type Query = Nothing;
    type Body = NewPartitions;
    type Reply = PartitionList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPartitions {
    /// Number of partitions to add
    #[serde(default = "one")]
    pub count: usize,
}

const fn one() -> usize {
    1
}

/// Lists the accounts with their partitions.
#[derive(Debug)]
pub struct ListPlacements;

impl Route for ListPlacements {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/partitions/accounts";
    type Path = Nothing;
    type Query = PartitionsQuery;
    type Body = Nothing;
    type Reply = PlacementList;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlacementList {
    pub accounts: Vec<PlacedAccount>,
    /// Unavailable partitions, whose data is missing from this response
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_partitions: Vec<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PlacedAccount {
    /// Account number, 12 digits
    pub account: String,
    /// The name of the account, if the account is managed
    pub name: Option<String>,
    pub partition: u32,
    /// Number of messages; null if the account's partition is unavailable, as is `bytes`
    pub messages: Option<u64>,
    pub bytes: Option<u64>,
}
