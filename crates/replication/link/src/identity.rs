//! Identities of nodes and clusters, and the targets of requests.

use std::collections::BTreeSet;
use std::fmt;

/// A node's random id, kept in its data directory. Never 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u64);

impl NodeId {
    /// The lowest id.
    pub const MIN: Self = Self(1);

    /// Creates an id. Returns `None` for 0.
    pub const fn new(id: u64) -> Option<Self> {
        if id == 0 { None } else { Some(Self(id)) }
    }

    /// Returns the number.
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        NodeNumber(self.0).fmt(f)
    }
}

/// A node id, formatted for display in the log and in `holdfast cluster status`.
#[derive(Clone, Copy)]
pub struct NodeNumber(pub u64);

impl fmt::Display for NodeNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for NodeNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl NodeNumber {
    /// Wraps each id of a set for display.
    pub fn all(ids: &BTreeSet<u64>) -> Vec<Self> {
        ids.iter().copied().map(Self).collect()
    }
}

/// A cluster's random id. Never all zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId([u8; 16]);

impl ClusterId {
    /// Creates an id. Returns `None` if all bytes are zero.
    pub fn new(id: [u8; 16]) -> Option<Self> {
        (id != [0; 16]).then_some(Self(id))
    }

    /// Returns the bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The identity of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The node's id.
    pub node: NodeId,
    /// The node's cluster, or `None` if the node has not joined a cluster.
    pub cluster: Option<ClusterId>,
    /// The address at which other nodes reach this node, as `host:port`. At most 255 bytes.
    pub advertise: String,
    /// The highest feature level that the node supports.
    pub level: u32,
}

/// The other end of an authenticated link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The peer's id.
    pub node: NodeId,
    /// The peer's cluster, or `None` if the peer has not joined a cluster.
    pub cluster: Option<ClusterId>,
    /// The address that the peer advertises, as `host:port`.
    pub address: String,
    /// The highest feature level that the peer supports.
    pub level: u32,
    /// A number that distinguishes processes with the same node id. Processes without a [process
    /// number](super::Options::process) are distinguished only by their addresses.
    pub process: u64,
    /// Whether both ends belong to the same cluster. If not, only [discovery](super::DISCOVERY_KINDS_END) requests are
    /// allowed.
    pub is_member: bool,
}

/// The destination of a request. Each target has its own connection, even if two targets lead to the same node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    /// The expected node, or `None` to accept any node at the address.
    pub node: Option<NodeId>,
    /// The address, as `host:port`. The host name is resolved again for each dial.
    pub address: String,
    /// Whether this node omits its cluster id from the handshake, so that a node of another cluster answers discovery
    /// requests.
    pub is_guest: bool,
}

impl Target {
    /// Creates a target for a specific node at an address.
    pub fn node(node: NodeId, address: impl Into<String>) -> Self {
        Self {
            node: Some(node),
            ..Self::anyone(address)
        }
    }

    /// Creates a target for any node at an address, even a node of another cluster.
    pub fn guest(address: impl Into<String>) -> Self {
        Self {
            is_guest: true,
            ..Self::anyone(address)
        }
    }

    /// Creates a target for any node at an address.
    pub fn anyone(address: impl Into<String>) -> Self {
        Self {
            node: None,
            address: address.into(),
            is_guest: false,
        }
    }
}
