//! This node's leadership, and the lease during which the leader may respond from its own state.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::time::Instant;

/// Maximum time that a leader with an expired lease pauses requests while waiting for a renewal. After that the leader
/// rejects requests, like any node without a quorum.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// This node's knowledge of its own leadership.
#[derive(Debug, Default)]
pub(crate) struct Leadership {
    state: Mutex<LeadershipState>,
}

#[derive(Debug, Default, Clone, Copy)]
struct LeadershipState {
    /// The term in which openraft reports this node as the leader.
    leads: Option<u64>,
    /// End of the leader lease. Until then, the quorum that last responded cannot elect another leader.
    lease_until: Option<Instant>,
    /// The term in which this node has stepped down.
    stepped_down: Option<u64>,
    /// The current leader, which may be this node.
    leader: Option<u64>,
    leader_since_millis: u64,
    /// Replication progress, for detecting a stall: the last entry stored by a quorum of responsive voters, and the
    /// time since which later entries have been waiting.
    waiting: Option<(u64, Instant)>,
}

impl Leadership {
    /// Records the term in which openraft reports this node as the leader, and the end of its current lease, if any.
    pub(crate) fn set(&self, leads: Option<u64>, lease_until: Option<Instant>) {
        let mut state = self.state.lock();
        let before = if state.leads == leads {
            state.lease_until
        } else {
            None
        };
        state.leads = leads;
        state.lease_until = lease_until.or(before);
    }

    /// Records the current leader.
    pub(crate) fn set_leader(&self, leader: Option<u64>) {
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.leader, leader) != leader {
            let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let millis = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
            state.leader_since_millis = if leader.is_some() { millis } else { 0 };
        }
    }

    /// Records the last entry stored by a quorum of responsive voters. `None` means that the quorum has all entries.
    pub(crate) fn set_replicated(&self, last: Option<u64>, now: Instant) {
        let mut state = self.state.lock();
        let unchanged = state.waiting.filter(|(before, _)| Some(*before) >= last);
        state.waiting = last.map(|last| (last, unchanged.map_or(now, |(_, since)| since)));
    }

    /// Returns whether a quorum responds to this leader but stores no entries, as when a required voter has a full
    /// disk. `usual` returns the typical time to store an entry.
    pub(crate) fn is_stalled(&self, now: Instant, usual: impl FnOnce() -> Duration) -> bool {
        const STALLED_AFTER: Duration = Duration::from_secs(1);
        let state = *self.state.lock();
        state
            .waiting
            .is_some_and(|(_, since)| now - since >= STALLED_AFTER + 2 * usual())
    }

    pub(crate) fn leader_since_millis(&self) -> u64 {
        self.state.lock().leader_since_millis
    }

    /// Gives up the current term. A successor may then be elected at any time, regardless of the lease.
    pub(crate) fn step_down(&self) {
        let mut state = self.state.lock();
        state.stepped_down = state.leads;
    }

    /// Returns this node's leadership term while the lease is valid, and for [`PAUSE_MAX`] after the lease expires.
    pub(crate) fn term(&self, now: Instant) -> Option<u64> {
        self.term_with_slack(now, PAUSE_MAX)
    }

    /// Returns this node's leadership term while the lease guarantees that no other node is the leader.
    pub(crate) fn leased_term(&self, now: Instant) -> Option<u64> {
        self.term_with_slack(now, Duration::ZERO)
    }

    fn term_with_slack(&self, now: Instant, slack: Duration) -> Option<u64> {
        let state = *self.state.lock();
        let has_lease = state.lease_until.is_some_and(|until| now < until + slack);
        if has_lease && state.leads != state.stepped_down {
            state.leads
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_that_runs_out_pauses_a_term_and_a_new_term_inherits_nothing() {
        let leadership = Leadership::default();
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let terms = |millis| (leadership.leased_term(at(millis)), leadership.term(at(millis)));
        leadership.set(Some(3), Some(at(500)));
        assert_eq!(terms(499), (Some(3), Some(3)));
        leadership.set(Some(3), None);
        assert_eq!(terms(500), (None, Some(3)));
        assert_eq!(terms(1_500), (None, None));
        leadership.set(Some(4), None);
        assert_eq!(terms(400), (None, None));
    }
}
