//! The status that cluster nodes exchange: state hashes, feature levels and free disk space.

use std::fmt::Debug;

use journal::Space;

use crate::capacity::{Fullness, Margin};
use crate::owner::Checkpoint;

/// The other nodes of the cluster. No method may block.
pub trait Peers: Debug + Send + Sync {
    /// Compares this node's state hash with the hashes of the other nodes, and halts any node that differs from a
    /// majority.
    fn compare(&self, checkpoint: Checkpoint);

    /// Returns the highest feature level that every node supports. A node that has not reported is assumed to have
    /// level `unheard`.
    fn level(&self, unheard: u32) -> u32;

    /// Records the cluster's new feature level. Nodes that do not support this level cannot be members.
    fn raised(&self, level: u32);

    /// Records the free space on this node's disk. Returns whether a quorum of the nodes has enough space.
    fn disk_space(&self, _space: Space, fullness: Fullness) -> bool {
        fullness != Fullness::Short
    }

    /// Returns the remaining space of the fullest node that a quorum needs, or `None` if that disk is not nearly full.
    fn quorum_margin(&self) -> Option<Margin> {
        None
    }

    /// Records that a content is damaged on this node's disk. If each node has its own copy, another node should become
    /// the leader.
    fn damaged(&self) {}
}
