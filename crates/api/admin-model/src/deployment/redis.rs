//! The status of Redis shards and of the instances that share them, and recovery after Redis has lost data.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::route::{Method, Nothing, Route};

/// Shows the shards and instances.
#[derive(Debug)]
pub struct ShowRedis;

impl Route for ShowRedis {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/redis";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = RedisStatus;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RedisStatus {
    /// Version of Redis or Valkey
    pub version: Option<String>,
    /// The durability guarantee of the weakest shard, as a description of the data that can be lost
    pub promise: Option<String>,
    /// Checks that could not run or that found a problem, each with a remedy
    pub warnings: Vec<String>,
    /// Recommended settings that Redis lacks
    pub advice: Vec<String>,
    /// The current problem with Redis, and a suggested fix
    pub problem: Option<String>,
    pub term: u64,
    /// The instances, starting with the responding instance
    pub instances: Vec<RedisInstance>,
    pub shards: Vec<RedisShard>,
}

/// A Redis primary that stores partitions, as of the last inspection
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RedisShard {
    /// The address of the primary; null if no instance has reached the primary
    pub address: Option<String>,
    pub partitions: Vec<u32>,
    /// Whether the primary responds
    pub up: bool,
    pub version: String,
    /// always, everysec, no, off or unknown
    pub appendfsync: String,
    /// Number of responding replicas; null if the primary does not list its replicas
    pub replicas: Option<u32>,
    /// Number of replicas that a write waits for
    pub waits_for: u32,
    /// Bytes that the shard can still store before all sends are rejected
    pub free_bytes: Option<u64>,
    /// The durability guarantee of the shard, as a description of the data that can be lost
    pub promise: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RedisInstance {
    /// Host name and process id
    pub name: String,
    /// The address at which other instances reach this instance
    pub address: String,
    pub version: String,
    /// owner, follower, unreachable, or inactive: starting, drained, halted or without Redis
    pub role: String,
    /// Index of the last log entry that the instance has
    pub entry: Option<u64>,
}

/// Resumes with the remaining data after Redis has lost a log.
#[derive(Debug)]
pub struct AcceptLoss;

impl Route for AcceptLoss {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/redis/accept-loss";
    type Path = Nothing;
    type Query = LossQuery;
    type Body = Nothing;
    type Reply = AcceptedLoss;
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LossQuery {
    /// The partition whose log is lost; 0 by default
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", extend("default" = 0))]
    pub partition: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedLoss {
    /// Number of messages kept from the in-memory state; null if the log in Redis was used unchanged
    pub kept: Option<u64>,
    /// Messages dropped because their bodies are lost, by queue
    pub dropped: BTreeMap<String, u64>,
    /// Intact partitions whose record partition 0 had lost, and which are now attached again
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(!default)]
    pub attached: Vec<u32>,
    /// Number of partitions that are still to be attached
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attaching: Option<usize>,
}
