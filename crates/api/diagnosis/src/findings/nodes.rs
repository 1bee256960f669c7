//! A common representation of a cluster node, an instance that uses Redis, and a single server.

pub use admin_model::deployment::server::NodeRole;

use super::vitals::Vitals;

#[derive(Debug, Clone, Default)]
pub struct Node {
    pub id: String,
    pub address: String,
    /// The name of the node in findings; `None` for a single server.
    pub name: Option<String>,
    pub is_self: bool,
    pub role: Option<NodeRole>,
    /// Whether the node is a voter of a cluster.
    pub has_vote: bool,
    /// Index of the last log entry that the node has.
    pub entry: Option<u64>,
    pub vitals: Vitals,
}

/// Formats a node id as 16 hexadecimal digits.
#[must_use]
pub fn id_text(id: u64) -> String {
    format!("{id:016x}")
}
