//! The status of a deployment, in one format for a single server, a cluster, and instances that share a Redis.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::findings::FindingCode;
use crate::open_enum::OpenEnum;
use crate::route::{Method, Nothing, Route};

/// Shows the server and its nodes.
#[derive(Debug)]
pub struct ShowServer;

impl Route for ShowServer {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/server";
    type Path = Nothing;
    type Query = ServerQuery;
    type Body = Nothing;
    type Reply = ServerInfo;
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ServerQuery {
    /// Maximum age of a cached response, in seconds
    pub max_age: Option<u32>,
    /// The host name that the client used to reach the control port; a server that listens on all addresses uses this
    /// host in `sqs_url`
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(extend("default" = ""))]
    pub host: String,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServerInfo {
    /// The name of the cluster, or else of the machine
    pub name: String,
    pub mode: OpenEnum<ServerMode>,
    pub version: String,
    pub feature_level: u32,
    pub uptime_seconds: u64,
    /// The status of the responding node
    pub status: OpenEnum<NodeStatus>,
    /// The writes that are accepted now, as far as the responding node can tell
    #[serde(default)]
    pub writes: OpenEnum<Writes>,
    /// The reason that `writes` is not `all`
    pub writes_cause: Option<OpenEnum<WritesCause>>,
    pub durability: OpenEnum<Durability>,
    /// Number of disks, or Redis servers, that hold a write when the write is acknowledged
    pub copies: usize,
    /// Time of the last reported backup. If none was reported, the time of the last backup that a running node sent
    /// completely
    pub last_backup: Option<String>,
    pub last_backup_age_seconds: Option<u64>,
    /// The address for SDKs
    pub sqs_url: String,
    pub redis: Option<ServerRedis>,
    pub nodes_serving: usize,
    /// The nodes, sorted by address
    pub nodes: Vec<ServerNode>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServerMode {
    Single,
    Cluster,
    Redis,
}

/// The writes that a deployment accepts
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Writes {
    /// Every write
    All,
    /// The writes of only some accounts
    SomeAccounts,
    /// Everything but new messages
    NoSends,
    /// No write
    Nothing,
}

/// The reason that writes are rejected
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WritesCause {
    /// No node leads, usually because too few nodes are reachable
    NoLeader,
    /// Redis cannot be used
    NoRedis,
    /// The disk, or the memory of Redis, is full or nearly full
    StorageFull,
    /// A write to the disk hangs
    Stalled,
    /// The server is replaying its log
    Starting,
    /// The node is drained or has halted, and no other node serves
    Stopped,
    /// Some partitions cannot be served
    PartitionUnavailable,
}

/// The durability of a write at the time that the write is acknowledged
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    /// Synced to disk
    Synced,
    /// Written but not synced, so a power cut can lose the write
    Unsynced,
    /// Only in the memory of Redis
    Memory,
    /// Redis does not report its persistence settings
    Unknown,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServerRedis {
    pub version: Option<String>,
    pub replicas: Option<u32>,
    /// The durability guarantee of the weakest shard, as a description of the data that can be lost
    pub promise: Option<String>,
    /// The current problem with Redis, and a suggested fix
    pub problem: Option<String>,
}

/// A node, an instance over Redis, or the single server
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServerNode {
    pub id: String,
    pub address: String,
    /// Whether this node is the responding node
    pub is_self: bool,
    pub role: Option<OpenEnum<NodeRole>>,
    pub status: OpenEnum<NodeStatus>,
    pub version: Option<String>,
    /// Number of log entries by which the node trails the most advanced node
    pub behind: Option<u64>,
    /// Disk usage in percent; with Redis, the disk fields describe the memory of Redis
    pub disk_used_percent: Option<u8>,
    pub disk_free_bytes: Option<u64>,
    /// Seconds until the disk is full, at the rate of the last hour; null if the disk is not filling
    pub disk_seconds_left: Option<u64>,
    pub memory_bytes: Option<u64>,
    pub memory_max_bytes: Option<u64>,
    /// Mean duration of a sync, or of a write to Redis, in the last minute that had any
    pub sync_millis: Option<f64>,
    pub findings: Vec<FindingCode>,
    /// Whether POST /api/cluster/transfer can transfer leadership to this node
    pub can_lead: bool,
    /// Whether the cluster keeps serving if the node stops; null outside a cluster
    #[serde(default)]
    pub can_stop: Option<bool>,
}

/// A single server, and the instance that owns the log in Redis, are leaders; a learner has no vote
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeRole {
    Leader,
    Follower,
    Learner,
}

/// Whether a node serves requests, or why not
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeStatus {
    /// The node serves requests
    #[default]
    Serving,
    /// The node is replaying its log
    Starting,
    /// The node does not keep up with the leader
    Behind,
    /// The node cannot reach a leader
    NoLeader,
    /// The node cannot use Redis
    NoRedis,
    /// A write to the node's disk hangs
    Stalled,
    /// The node accepts no requests until it is restarted
    Drained,
    /// The node has halted because its state differs from the state of the other nodes
    Halted,
    /// The responding node cannot reach the node
    Unreachable,
}

impl NodeStatus {
    /// Returns whether the node still receives new log entries, even if with a delay.
    pub const fn follows_log(self) -> bool {
        match self {
            Self::Serving | Self::Starting | Self::Behind | Self::Drained => true,
            Self::NoLeader | Self::NoRedis | Self::Stalled | Self::Halted | Self::Unreachable => false,
        }
    }
}
