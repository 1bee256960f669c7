//! The prefix of the log that a node knows to be committed, and the check that another log agrees with that prefix.

use super::types::LogId;

/// Maximum number of recent terms for which a node remembers the id of the first entry.
pub(crate) const TERM_STARTS_MAX: usize = 32;

/// Summary of the entries known to be committed, all of which every later leader must have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CommittedPrefix {
    /// The last committed entry.
    pub(crate) last: Option<LogId>,
    /// The first entry of each recent term, in order. These ids outlive the purged log, so that a snapshot can be
    /// compared too.
    pub(crate) term_starts: Vec<LogId>,
}

impl CommittedPrefix {
    /// Records a committed entry. Ignores entries up to `last`, which are applied again after a restart.
    pub(crate) fn add(&mut self, id: LogId) {
        let Some(last) = self.last else {
            self.last = Some(id);
            return;
        };

        if id.index <= last.index {
            return;
        }

        if id.leader_id != last.leader_id {
            if self.term_starts.len() == TERM_STARTS_MAX {
                self.term_starts.remove(0);
            }
            self.term_starts.push(id);
        }
        self.last = Some(id);
    }
}

/// Returns whether a log that contains the entry `theirs` cannot also contain the committed entry `last`.
///
/// `own` looks up an index in the log that contains `last`, and returns `None` if the entry was purged.
pub(crate) fn contradicts(theirs: LogId, last: LogId, own: impl FnOnce(u64) -> Option<LogId>) -> bool {
    // Terms never decrease along a log.
    match theirs.index.cmp(&last.index) {
        std::cmp::Ordering::Greater => theirs.leader_id < last.leader_id,
        std::cmp::Ordering::Equal => theirs != last,
        std::cmp::Ordering::Less => {
            theirs.leader_id > last.leader_id || own(theirs.index).is_some_and(|own| own != theirs)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::protocol::types::LeaderId;

    /// Returns a log in which each `true` begins a new term.
    fn extended(log: &[LogId], first_term: u64, steps: &[bool]) -> Vec<LogId> {
        let mut log = log.to_vec();
        let mut term = first_term;
        for is_new_term in steps {
            term += u64::from(*is_new_term);
            let leader_id = LeaderId { term, node_id: 1 };
            let index = log.len() as u64;
            log.push(LogId { leader_id, index });
        }
        log
    }

    fn knowing(log: &[LogId]) -> CommittedPrefix {
        let mut committed = CommittedPrefix::default();
        log.iter().chain(log).for_each(|id| committed.add(*id));
        committed
    }

    fn steps() -> impl Strategy<Value = Vec<bool>> {
        prop::collection::vec(prop::bool::weighted(0.2), 1..25)
    }

    proptest! {
        #[test]
        fn a_log_that_extends_the_committed_entries_never_contradicts_them(
            shared in steps(), later in steps(), purged in 0..25_u64,
        ) {
            let own = extended(&[], 1, &shared);
            let last = own[own.len() - 1];
            let read = |index: u64| (index >= purged).then(|| own[index as usize]);
            for theirs in extended(&own, last.leader_id.term, &later) {
                prop_assert!(!contradicts(theirs, last, read));
            }
        }

        #[test]
        fn term_starts_alone_reveal_a_leader_that_lost_committed_entries(
            shared in steps(), forgotten in steps(), later in steps(),
        ) {
            let before = extended(&[], 1, &shared);
            let own = extended(&before, before[before.len() - 1].leader_id.term, &forgotten);
            let last = own[own.len() - 1];
            prop_assert_eq!(knowing(&own).last, Some(last));
            let theirs = knowing(&extended(&before, last.leader_id.term + 1, &later));
            prop_assert!(theirs.term_starts.iter().any(|start| contradicts(*start, last, |_| None)));
        }
    }

    #[test]
    fn only_the_latest_term_starts_are_kept() {
        let log = extended(&[], 1, &[true; 100]);
        assert_eq!(knowing(&log).term_starts, log[100 - TERM_STARTS_MAX..]);
    }
}
