//! The state hashes that nodes computed from the same entries, and the decision whether this node has diverged.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use types::LogIndex;

/// Number of checkpoints to remember, which covers the last million entries.
const KEPT: usize = 1_000;

/// The position of a checkpoint: its entry, and the entry at which the running hash starts (`None` for a hash of the
/// whole state).
pub(crate) type Point = (LogIndex, Option<LogIndex>);

/// The hashes known to this node, by checkpoint and by node id.
#[derive(Debug, Default)]
pub(crate) struct Agreement {
    points: BTreeMap<Point, BTreeMap<u64, u64>>,
}

/// Result of comparing this node's hash with the voters' hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// This node agrees with the majority, or too few hashes are known yet.
    GoOn,
    /// A majority has a different hash.
    Differs,
    /// All voters have reported a hash, and no hash has a majority.
    NoMajority,
}

impl Agreement {
    /// Records a node's hash for a checkpoint.
    fn note(&mut self, point: Point, node: u64, hash: u64) {
        self.points.entry(point).or_default().insert(node, hash);
        while self.points.len() > KEPT {
            self.points.pop_first();
        }
    }

    /// Returns the known hashes for a checkpoint, by node id.
    fn known(&self, point: Point) -> BTreeMap<u64, u64> {
        self.points.get(&point).cloned().unwrap_or_default()
    }

    /// Compares the hash of the node `own` with the voters' hashes.
    fn verdict(&self, point: Point, own: u64, voters: &BTreeSet<u64>) -> Verdict {
        let Some(known) = self.points.get(&point) else {
            return Verdict::GoOn;
        };

        let mut votes: BTreeMap<u64, usize> = BTreeMap::new();
        for (_, hash) in known.iter().filter(|(node, _)| voters.contains(node)) {
            *votes.entry(*hash).or_default() += 1;
        }

        let quorum = voters.len() / 2 + 1;
        let right = votes.iter().find(|(_, count)| **count >= quorum);
        match (right, known.get(&own)) {
            (Some((right, _)), Some(found)) if found != right => Verdict::Differs,
            (None, Some(_)) if votes.values().sum::<usize>() == voters.len() => Verdict::NoMajority,
            _ => Verdict::GoOn,
        }
    }
}

/// A thread-safe wrapper around [`Agreement`].
#[derive(Debug, Default)]
pub(crate) struct StateComparer(Mutex<Agreement>);

impl StateComparer {
    pub(crate) fn note(&self, point: Point, node: u64, hash: u64) {
        let mut agreement = self.0.lock();
        agreement.note(point, node, hash);
    }

    pub(crate) fn known(&self, point: Point) -> BTreeMap<u64, u64> {
        self.0.lock().known(point)
    }

    pub(crate) fn verdict(&self, point: Point, own: u64, voters: &BTreeSet<u64>) -> Verdict {
        let agreement = self.0.lock();
        agreement.verdict(point, own, voters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POINT: Point = (LogIndex(1_000), Some(LogIndex(7)));

    fn verdict(own: u64, voters: &[u64], known: &[(u64, u64)]) -> Verdict {
        let mut agreement = Agreement::default();
        known
            .iter()
            .for_each(|(node, hash)| agreement.note(POINT, *node, *hash));
        agreement.verdict(POINT, own, &voters.iter().copied().collect())
    }

    #[test]
    fn the_node_that_differs_from_two_others_is_identified() {
        let known = [(1, 10), (2, 10), (3, 11)];
        assert_eq!(verdict(1, &[1, 2, 3], &known), Verdict::GoOn);
        assert_eq!(verdict(2, &[1, 2, 3], &known), Verdict::GoOn);
        assert_eq!(verdict(3, &[1, 2, 3], &known), Verdict::Differs);
        // Also while the one that agrees with it may still be to come.
        assert_eq!(
            verdict(3, &[1, 2, 3], &known[..2]),
            Verdict::GoOn,
            "it said nothing yet"
        );
    }

    #[test]
    fn nodes_halt_without_a_majority_but_only_after_all_have_reported() {
        let known = [(1, 10), (2, 11), (3, 12)];
        for own in 1..=3 {
            assert_eq!(verdict(own, &[1, 2, 3], &known), Verdict::NoMajority);
            assert_eq!(verdict(own, &[1, 2, 3], &known[..2]), Verdict::GoOn);
        }
        // Of two voters neither can be told from the other.
        assert_eq!(verdict(1, &[1, 2], &known[..2]), Verdict::NoMajority);
    }

    #[test]
    fn a_learner_does_not_count_towards_the_majority_but_halts_if_it_differs() {
        let known = [(1, 10), (2, 10), (3, 10), (4, 11), (5, 11), (6, 11)];
        assert_eq!(verdict(4, &[1, 2, 3], &known), Verdict::Differs);
        assert_eq!(verdict(1, &[1, 2, 3], &known), Verdict::GoOn);
        assert_eq!(verdict(1, &[1], &known), Verdict::GoOn, "alone");
    }

    #[test]
    fn hashes_at_other_indexes_are_ignored_and_old_ones_are_dropped() {
        let mut agreement = Agreement::default();
        for index in 0..2 * KEPT as u64 {
            agreement.note((LogIndex(index), None), 1, index);
        }
        assert_eq!(agreement.points.len(), KEPT);
        assert!(agreement.known((LogIndex(0), None)).is_empty());
        agreement.note((LogIndex(2_000), None), 2, 1);
        let voters = BTreeSet::from([1, 2, 3]);
        assert_eq!(
            agreement.verdict((LogIndex(1_999), None), 1, &voters),
            Verdict::GoOn
        );
    }
}
