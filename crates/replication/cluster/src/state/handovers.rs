//! Timers and thresholds that decide when a leader hands leadership over.

use std::time::Duration;

use admission::RateLimits;
use tokio::time::Instant;

use crate::raft::log::timings::DiskHealth;

/// Time for which a leader may lack timely responses from a quorum before it hands over.
const UNHEARD_MAX: Duration = Duration::from_secs(2);
/// Cooldown after a handover caused by late quorum responses. During the cooldown the node does not request leadership,
/// even as the preferred leader.
const UNHEARD_COOLDOWN: Duration = Duration::from_secs(600);
/// Duration of a single log write at which a leader hands over. Also the minimum interval between handover attempts
/// caused by the disk.
pub(crate) const WRITE_MAX: Duration = Duration::from_secs(3);
/// Typical sync duration from which a disk counts as slow. Below this duration, faster disks on other nodes cause no
/// handover.
const SLOW_SYNC: Duration = Duration::from_millis(250);
/// Factor by which a successor's disk must be faster than the leader's. A smaller gain is not worth an election, and
/// leadership would flap.
const FASTER: u32 = 4;
/// Interval at which the reason for a handover is logged again, and at which a leader with damaged contents retries.
const REPEAT_EVERY: Duration = Duration::from_secs(60);

/// The state that a leader keeps between checks of its own health.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    pub(crate) is_handing_over: bool,
    /// Rate limits for repeated actions, and the start time that the limits count from.
    repeats: Option<(Instant, RateLimits<&'static str>)>,
    /// Start of the current period without timely responses from a quorum. Reset after each handover attempt.
    unheard_since: Option<Instant>,
    left_unheard_at: Option<Instant>,
    left_for_disk_at: Option<Instant>,
}

impl Handovers {
    /// Returns whether this node recently gave up leadership because the other nodes responded too late.
    pub(crate) fn was_unheard(&self) -> bool {
        self.left_unheard_at
            .is_some_and(|left| left.elapsed() < UNHEARD_COOLDOWN)
    }

    /// Returns whether a leader with damaged contents should hand over now. Rate-limited, as this node may be the only
    /// possible leader.
    pub(crate) fn may_leave_damaged(&mut self, now: Instant) -> bool {
        self.is_due("leave for damage", now)
    }

    /// Returns whether a leader should hand over now because a quorum responds too late. `slowest` is the typical time
    /// that the slowest voter takes to store a vote.
    pub(crate) fn must_leave_unheard(&mut self, is_unheard: bool, slowest: Duration, now: Instant) -> bool {
        if !is_unheard {
            self.unheard_since = None;
            return false;
        }

        let since = *self.unheard_since.get_or_insert(now);
        let must_leave = now - since >= UNHEARD_MAX + 2 * slowest;
        if must_leave {
            // Restart the timer, so that the next attempt follows after the same delay.
            self.unheard_since = Some(now);
            self.left_unheard_at = Some(now);
        }
        must_leave
    }

    /// Returns whether the rate limit allows the action named `what`, such as a log line or a handover attempt, to be
    /// repeated now.
    pub(crate) fn is_due(&mut self, what: &'static str, now: Instant) -> bool {
        let (since, limits) = self.repeats.get_or_insert((now, RateLimits::per(REPEAT_EVERY)));
        limits.is_due(what, now - *since)
    }

    /// Returns the nodes to which a leader should hand over because of its own disk, or an empty list to keep leading.
    ///
    /// `others` lists the reachable voters, each with its time to store an entry. `voters` is the total number of
    /// voters.
    pub(crate) fn successors_for_disk(
        &mut self,
        disk: DiskHealth,
        others: &[(u64, Duration)],
        voters: usize,
        now: Instant,
    ) -> Vec<u64> {
        let faster_than = |own: Duration| -> Vec<u64> {
            let faster = others.iter().filter(|(_, latency)| *latency * FASTER <= own);
            faster.map(|(id, _)| *id).collect()
        };

        let successors = match disk.write_under_way.filter(|took| *took >= WRITE_MAX) {
            Some(took) => faster_than(took),
            // Unless the faster nodes form a majority, every entry waits for a slow disk whichever node leads.
            None if is_slow(disk) => Some(faster_than(disk.typical_sync))
                .filter(|faster| faster.len() > voters / 2)
                .unwrap_or_default(),
            None => Vec::new(),
        };

        if successors.is_empty() || self.left_for_disk_at.is_some_and(|left| now - left < WRITE_MAX) {
            return Vec::new();
        }

        self.left_for_disk_at = Some(now);
        successors
    }
}

/// Returns whether a disk is so slow that its node should lead only if no faster node can.
pub(crate) fn is_slow(disk: DiskHealth) -> bool {
    disk.typical_sync >= SLOW_SYNC
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_serves_nobody_gives_up_after_a_while() {
        let mut state = Handovers::default();
        let now = Instant::now();
        let at = |millis| now + Duration::from_millis(millis);
        for (millis, is_unheard, must_leave) in [
            (0, true, false),
            (1_900, true, false),
            (1_950, false, false),
            (2_000, true, false),
            (3_900, true, false),
            (4_000, true, true),
            (4_050, true, false),
            (6_000, true, true),
        ] {
            assert_eq!(
                state.must_leave_unheard(is_unheard, Duration::ZERO, at(millis)),
                must_leave,
                "{millis}"
            );
        }
    }

    fn disk(typical_millis: u64, under_way_millis: u64) -> DiskHealth {
        DiskHealth {
            typical_sync: Duration::from_millis(typical_millis),
            write_under_way: Some(Duration::from_millis(under_way_millis)),
            ..DiskHealth::default()
        }
    }

    #[test]
    fn a_leader_with_a_slow_disk_hands_over_only_to_a_faster_node() {
        let cases: [(_, &[u64], &[u64]); 8] = [
            (disk(1_200, 0), &[2, 3], &[1, 2]),
            (disk(1_200, 0), &[2, 1_200], &[]),
            (disk(1_200, 0), &[2], &[]),
            (disk(350, 0), &[350, 360], &[]),
            (disk(100, 0), &[1, 1], &[]),
            (disk(1, 2_900), &[2, 3], &[]),
            (disk(1, 3_000), &[2, 3_000], &[1]),
            (disk(4_000, 3_000), &[4_000, 4_000], &[]),
        ];
        for (disk, latencies, expected) in cases {
            let others: Vec<_> = (1..)
                .zip(latencies.iter().copied().map(Duration::from_millis))
                .collect();
            let successors = Handovers::default().successors_for_disk(disk, &others, 3, Instant::now());
            assert_eq!(successors, expected, "{disk:?}, {latencies:?}");
        }
    }

    #[test]
    fn a_leader_whose_disk_hangs_tries_again_after_a_while() {
        let mut state = Handovers::default();
        let start = Instant::now();
        let tries = [0, 2, 3, 4].map(|seconds| {
            let now = start + Duration::from_secs(seconds);
            state
                .successors_for_disk(disk(1, 3_000), &[(1, Duration::ZERO)], 3, now)
                .len()
        });
        assert_eq!(tries, [1, 0, 1, 0]);
    }

    #[test]
    fn a_leader_with_damage_hands_over_periodically() {
        let mut state = Handovers::default();
        let now = Instant::now();
        assert!(state.may_leave_damaged(now));
        assert!(!state.may_leave_damaged(now + REPEAT_EVERY / 2));
        assert!(state.may_leave_damaged(now + REPEAT_EVERY));
    }

    #[test]
    fn a_reason_is_logged_once_a_minute() {
        let mut state = Handovers::default();
        let start = Instant::now();
        let logged = [("a", 0), ("a", 59), ("a", 60), ("b", 61)]
            .map(|(reason, seconds)| state.is_due(reason, start + Duration::from_secs(seconds)));
        assert_eq!(logged, [true, false, true, true]);
    }
}
