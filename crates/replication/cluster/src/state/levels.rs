//! The feature levels of the cluster and of the other nodes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;

/// The feature levels that this node knows of.
#[derive(Debug, Default)]
pub(crate) struct Levels {
    /// The level that this node has applied, or 0.
    of_cluster: AtomicU32,
    /// The levels that other nodes have announced, by node.
    announced: Mutex<BTreeMap<u64, u32>>,
}

impl Levels {
    /// Records the level that this node has applied.
    pub(crate) fn raised(&self, level: u32) {
        self.of_cluster.store(level, Ordering::Relaxed);
    }

    /// Returns the level that this node has applied, or 0.
    pub(crate) fn of_cluster(&self) -> u32 {
        self.of_cluster.load(Ordering::Relaxed)
    }

    /// Records the level that a node has announced.
    pub(crate) fn announced(&self, node: u64, level: u32) {
        let mut levels = self.announced.lock();
        levels.insert(node, level);
    }

    /// Returns the level that a node has announced.
    pub(crate) fn of(&self, node: u64) -> Option<u32> {
        let levels = self.announced.lock();
        levels.get(&node).copied()
    }

    /// Returns the lowest level among `nodes`. A node that has announced no level is assumed to be at level `unheard`.
    pub(crate) fn lowest(&self, nodes: impl Iterator<Item = u64>, unheard: u32) -> Option<u32> {
        let levels = self.announced.lock();
        nodes
            .map(|node| levels.get(&node).copied().unwrap_or(unheard))
            .min()
    }
}
