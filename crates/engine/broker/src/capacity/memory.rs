//! Estimates each account's part of the memory that the process really uses.
//!
//! Freed memory is not always reusable. The allocator keeps a page as long as one item remains in the page, so an
//! account can make the process use many times the account's counted size. In a cluster, admission uses the figure of
//! the node with the least free memory.

use std::collections::BTreeMap;
use std::time::Duration;

use admission::{Meters, RateLimit, Resource, Rule};
use queue_core::Partition;
use tracing::warn;
use types::TenantId;

use crate::capacity::disk_space::WARN_EVERY;
use crate::capacity::shares::QUARANTINE_BYTES;

/// Interval at which an idle follower reports that its memory is short.
pub(crate) const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Time for which the leader relies on a follower's report.
const REPORT_VALID_FOR: Duration = Duration::from_secs(5);
/// Upper bound on `ProcessMemory::floor` (the bytes that any account may hold unchecked): the memory limit divided by
/// this number.
const SMALL_PARTS: u64 = 64;
/// Any account may hold the free memory divided by this number unchecked, within the bounds set in
/// `ProcessMemory::floor`.
const FLOOR_PARTS: u64 = 16;

/// Admission control for process memory: tracks the lowest free memory across the nodes, and each large account's peak
/// usage.
#[derive(Debug)]
pub(super) struct ProcessMemory {
    max: u64,
    rule: Rule,
    /// Lowest free memory in bytes, among this node and the followers that have reported.
    free: u64,
    /// The lowest free memory that a follower has reported recently, and the time at which the report expires.
    follower: Option<(u64, Duration)>,
    /// Each account's peak usage since memory was last plentiful. Small accounts are omitted.
    peaks: BTreeMap<TenantId, u64>,
    /// The account that was most recently denied memory. Cleared by the next sample.
    refused: Option<TenantId>,
    warnings: RateLimit,
}

impl ProcessMemory {
    pub(super) fn new(max: u64) -> Self {
        Self {
            max,
            rule: Resource::ProcessMemory.rule(max),
            free: max,
            follower: None,
            peaks: BTreeMap::new(),
            refused: None,
            warnings: RateLimit::per(WARN_EVERY),
        }
    }

    /// Returns whether the account may hold `wanted` bytes. `is_alone` and `live_jobs` are only called if `wanted`
    /// exceeds `Self::floor`.
    pub(super) fn admit(
        &mut self,
        tenant: TenantId,
        wanted: u64,
        is_alone: impl FnOnce() -> bool,
        live_jobs: impl FnOnce() -> u64,
    ) -> bool {
        if wanted <= self.floor() {
            return true;
        }

        let peak = self.peaks.get(&tenant).copied().unwrap_or(0);
        // Ignore the earlier peak if this is the only account, because no other account can be harmed.
        let (own, all) = self.estimate(wanted, if is_alone() { 0 } else { peak }, live_jobs());
        let is_admitted = self.rule.admit(all, own, 0).is_ok();
        if is_admitted {
            self.peaks.insert(tenant, wanted.max(peak));
        }
        is_admitted
    }

    /// Returns whether an account that holds `wanted` bytes would exceed its share, ignoring the account's earlier
    /// peak.
    pub(super) fn is_exceeded_by(&self, wanted: u64) -> bool {
        let (own, all) = self.estimate(wanted, 0, 0);
        wanted > self.floor() && self.rule.admit(all, own, 0).is_err()
    }

    /// Returns whether an account may hold `wanted` bytes, of which `allowed` bytes are exempt from its share. Always
    /// false once process memory is nearly exhausted.
    pub(super) fn admits_beyond_share(&self, wanted: u64, allowed: u64) -> bool {
        self.max - self.free < self.rule.capacity() && !self.is_exceeded_by(wanted.saturating_sub(allowed))
    }

    /// Returns the estimated memory usage of an account that holds `wanted` bytes, and of all accounts together.
    fn estimate(&self, wanted: u64, peak: u64, live_jobs: u64) -> (u64, u64) {
        // Memory freed since the peak may be unusable, so it counts one and a half times.
        let own = wanted + (3 * peak.saturating_sub(wanted)).div_ceil(2);
        // Reserve twice the cost of quarantining each live job, because a quarantined job's old row in the job table is
        // not immediately reusable.
        let growth = 2 * QUARANTINE_BYTES * live_jobs;
        (own, self.max - self.free + growth)
    }

    /// Returns the bytes that any account may hold without further checks. This floor shrinks as memory runs out,
    /// because small accounts can fragment memory too.
    fn floor(&self) -> u64 {
        let most = self.max / SMALL_PARTS;
        (self.free / FLOOR_PARTS).clamp(most / FLOOR_PARTS, most)
    }

    /// Forgets an account's earlier peak, because the memory that it has freed since is reused.
    pub(super) fn forget_peak(&mut self, tenant: TenantId) {
        self.peaks.remove(&tenant);
    }

    pub(super) fn record_refusal(&mut self, tenant: TenantId) {
        self.refused = Some(tenant);
    }

    /// Records the resident memory of this process, and the lowest free memory that a follower has `reported`
    /// (`u64::MAX` if there is no report). Returns the local free memory if it is low enough to report to the leader.
    pub(super) fn sample(
        &mut self,
        resident_bytes: u64,
        reported: u64,
        now: Duration,
        meters: &Meters,
    ) -> Option<u64> {
        let free = self.max.saturating_sub(resident_bytes);

        self.follower.take_if(|(_, until)| now >= *until);
        if reported < u64::MAX && self.follower.is_none_or(|(left, _)| reported <= left) {
            self.follower = Some((reported, now + REPORT_VALID_FOR));
        }
        self.free = self.follower.map_or(free, |(left, _)| left.min(free));

        let capacity = self.rule.capacity();
        if self.free > capacity {
            self.peaks.clear();
        }

        meters.record(Resource::ProcessMemory, self.max - self.free, capacity);
        (free < self.max / 2 + (self.max - capacity)).then_some(free)
    }

    pub(super) fn warn_of_refusal(&mut self, partition: &Partition, resident_bytes: u64, now: Duration) {
        if let Some(account) = self.refused.take()
            && self.warnings.is_due(now)
        {
            warn!(
                %account,
                account_bytes = partition.held(account).memory,
                all_accounts_bytes = partition.held_by_all().memory,
                process_bytes = resident_bytes,
                follower_left_bytes = self.follower.map(|(left, _)| left),
                "an account has reached its share of the memory and is throttled: let it delete messages, or give the server more memory"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MAX: u64 = 1 << 20;

    fn admit(memory: &mut ProcessMemory, wanted: u64) -> bool {
        memory.admit(TenantId::DEV, wanted, || false, || 0)
    }

    proptest! {
        /// In each round, an account takes up to what it may in items of a new size, and frees them without any memory coming back.
        #[test]
        fn an_account_that_wastes_all_it_frees_does_not_exhaust_the_process(wishes in prop::collection::vec(0..MAX, 0..40)) {
            let mut memory = ProcessMemory::new(MAX);
            for wish in wishes {
                let mut own = 0;
                while own < wish && admit(&mut memory, own + 256) {
                    own += 256;
                    prop_assert!(memory.free > 256);
                    memory.free -= 256;
                }
            }
        }
    }

    #[test]
    fn an_account_that_has_held_much_is_throttled_first() {
        let with = |free, peak| ProcessMemory {
            free,
            peaks: BTreeMap::from([(TenantId::DEV, peak)]),
            ..ProcessMemory::new(MAX)
        };
        let allows = |peak, wanted| admit(&mut with(MAX / 8 * 3, peak), wanted);
        for peak in [0, MAX / 4] {
            assert!(allows(peak, MAX / 4) && !allows(peak, MAX / 4 + 1));
        }
        assert!(
            allows(MAX / 8, MAX / 32) && !allows(MAX / 4, MAX / 32),
            "it has freed much"
        );
        assert!(!allows(MAX / 8 * 3, MAX / 4));
        let floors = [MAX, MAX / 8, 0].map(|free| with(free, 0).floor());
        assert_eq!(floors, [MAX / 64, MAX / 128, MAX / 1_024]);
    }

    #[test]
    fn the_fullest_node_counts_until_it_stops_reporting() {
        let mut memory = ProcessMemory::new(100);
        let mut left = |reported, seconds| {
            memory.sample(0, reported, Duration::from_secs(seconds), &Meters::default());
            memory.free
        };
        assert_eq!([left(u64::MAX, 0), left(10, 1), left(50, 2)], [100, 10, 10]);
        assert_eq!(
            [left(50, 6), left(u64::MAX, 7), left(u64::MAX, 11)],
            [50, 50, 100]
        );
    }

    #[test]
    fn large_accounts_leave_room_for_small_ones() {
        let rule = Resource::StateMemory.rule(MAX);
        let mut all = 0;
        for _ in 0..5 {
            let mut own = 0;
            while rule.admit(all, own, 64).is_ok() {
                all += 64;
                own += 64;
            }
        }
        assert_eq!(rule.admit(all + MAX / 16, MAX / 128, 64), Ok(()));
    }
}
