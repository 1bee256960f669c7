//! Keeps a node from starting an election while the previous election can still succeed.
//!
//! openraft's election timeout is fixed, but an election takes three syncs in a row: the candidate's vote, a voter's, and the winner's.
//! On slow disks each round would be cut short by the next. So a node that has stored a vote sends no pre-votes for a while.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Number of syncs in an election. Each is assumed to take as long as this node's own sync.
const SYNCS: u32 = 3;
/// Delay after one failed round. The delay doubles with each further round, to allow for slow links and for slower
/// disks on other nodes.
const BACKOFF: Duration = Duration::from_millis(300);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Returns the delay before the next election, from the time taken to store the vote and the number of terms without a
/// leader.
pub(crate) fn backoff(stored_in: Duration, failed_rounds: u64) -> Duration {
    let doubled = |doublings: u64| BACKOFF.saturating_mul(1 << doublings.min(16)).min(BACKOFF_MAX);
    stored_in * SYNCS + failed_rounds.checked_sub(1).map(doubled).unwrap_or_default()
}

/// The deadline before which this node does not start an election.
#[derive(Debug, Default)]
pub(crate) struct ElectionBackoff(Mutex<Option<Instant>>);

impl ElectionBackoff {
    /// Starts a backoff, replacing any earlier backoff.
    pub(crate) fn begin(&self, wait: Duration) {
        *self.0.lock() = Some(Instant::now() + wait);
    }

    pub(crate) fn is_waiting(&self) -> bool {
        let until = *self.0.lock();
        until.is_some_and(|until| Instant::now() < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_follows_the_disk_and_grows_with_failed_rounds_up_to_a_limit() {
        let waits = [(1, 0), (350, 0), (1, 1), (1, 2), (1, 3), (1, u64::MAX)]
            .map(|(sync, rounds)| backoff(Duration::from_millis(sync), rounds).as_millis());
        assert_eq!(waits, [3, 1_050, 303, 603, 1_203, 5_003]);
    }
}
