//! Hashes of this node's state, for comparison with the other nodes. If the hashes differ, the majority decides which
//! is right.

use queue_core::Partition;
use types::{BASELINE, LogIndex};

/// Number of entries between two comparisons of the running hash (the hash over all applied entries).
const COMPARED_EVERY: u64 = 1_000;

/// A hash of a node's state after an entry. Every node of a cluster must compute the same hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checkpoint {
    /// The index of the entry after which the hash was taken.
    pub index: LogIndex,
    /// For a running hash (a hash over the applied entries), the entry at which hashing started. `None` for a hash of
    /// the whole state.
    pub since: Option<LogIndex>,
    /// The hash.
    pub hash: u64,
}

impl Checkpoint {
    /// Returns the running hash, if a comparison became due between the entries `before` and `index`. No comparison is
    /// due below the baseline, where the nodes may have started hashing at different entries.
    pub(crate) fn between(before: LogIndex, index: LogIndex, partition: &Partition) -> Option<Self> {
        let is_due = index.0 / COMPARED_EVERY != before.0 / COMPARED_EVERY;
        let running = partition.running_hash();
        (is_due && partition.level() >= BASELINE).then_some(Self {
            index,
            since: Some(running.since),
            hash: running.hash,
        })
    }
}
