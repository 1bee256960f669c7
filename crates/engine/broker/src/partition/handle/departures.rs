//! Detects former leaders without involving the commit thread. A leader whose disk hangs keeps its links open but never
//! responds, so a link failure cannot be relied on.

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::protocol::Leader;

/// Number of consecutive checks after which a former leader counts as gone. Until then, that node can still respond to
/// accepted requests, as it does after an orderly handover. Checks are counted instead of time, so that a pause of this
/// process ends no requests.
const GONE_AFTER_CHECKS: u32 = 7;
/// Number of checks after which a former leader is forgotten. No request still waits for that node by then.
const FORGOTTEN_AFTER_CHECKS: u32 = 300;

#[derive(Debug)]
pub(crate) struct Departures {
    /// This node and the recent leaders, each with the number of checks since it was last seen as the leader.
    missed: Mutex<Vec<(Leader, u32)>>,
    departed: Notify,
}

impl Default for Departures {
    fn default() -> Self {
        Self {
            missed: Mutex::new(vec![(Leader::Own, 0)]),
            departed: Notify::new(),
        }
    }
}

impl Departures {
    /// Records the result of one leader check, and wakes the waiting requests if a former leader now counts as gone.
    pub(super) fn record_check(&self, found: Option<Leader>) {
        let mut missed = self.missed.lock();
        missed.retain(|(leader, checks)| {
            Some(*leader) != found && (*leader == Leader::Own || *checks < FORGOTTEN_AFTER_CHECKS)
        });

        let mut has_gone = false;
        for (_, checks) in missed.iter_mut() {
            *checks = checks.saturating_add(1);
            has_gone |= *checks == GONE_AFTER_CHECKS;
        }
        missed.extend(found.map(|leader| (leader, 0)));
        drop(missed);

        if has_gone {
            self.departed.notify_waiters();
        }
    }

    pub(super) fn is_gone(&self, leader: Leader) -> bool {
        let is_gone = |(known, checks): &(Leader, u32)| *known == leader && *checks >= GONE_AFTER_CHECKS;
        self.missed.lock().iter().any(is_gone)
    }

    /// Returns a future that completes when the next former leader counts as gone.
    pub(super) fn next(&self) -> Notified<'_> {
        self.departed.notified()
    }
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use super::*;

    #[test]
    fn a_leader_has_gone_only_after_it_was_missed_many_times_in_a_row() {
        let departures = Departures::default();
        let other = Leader::Other(NodeId(2));
        let look = |found, times| {
            (0..times).for_each(|_| departures.record_check(found));
            [Leader::Own, other].map(|leader| departures.is_gone(leader))
        };
        assert_eq!(look(Some(Leader::Own), 1), [false, false]);
        assert_eq!(look(None, GONE_AFTER_CHECKS - 1), [false, false]);
        assert_eq!(look(Some(Leader::Own), 1), [false, false]);
        assert_eq!(look(Some(other), GONE_AFTER_CHECKS), [true, false]);
        assert_eq!(look(Some(Leader::Own), GONE_AFTER_CHECKS), [false, true]);
        assert_eq!(look(None, 2 * FORGOTTEN_AFTER_CHECKS), [true, false]);
    }
}
