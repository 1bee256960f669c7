//! How much memory an account may hold: its share of what the state counts, and of what the process really has left.
//!
//! The second is needed because freed memory is not always reusable. The allocator keeps a page while one item in it is left, so an
//! account can make the process take many times what it counts as.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::warn;
use types::TenantId;

use crate::forward::{MEMORY_LEVEL, encode_request};
use crate::owner::{HeldLimits, Owner};
use crate::request::Request;
use crate::share::{self, Shortage};
use crate::shared::Shared;

/// An account is small up to one part in so many of the memory.
const SMALL_PARTS: u64 = 64;
/// One part in so many is kept for small accounts, and for growth that cannot be refused.
const KEPT_PARTS: u64 = 8;
/// What is reserved for each job that retention can still quarantine, as nobody can refuse that.
const QUARANTINE_BYTES: u64 = 128;
/// How often an idle follower reports that its memory is short, and how long its leader believes that.
const REPORT_EVERY: Duration = Duration::from_secs(1);
const REPORT_COUNTS_FOR: Duration = Duration::from_secs(5);
/// How often the log says that an account is refused.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// What the processes of all nodes have left, and who may have taken the rest.
#[derive(Debug)]
pub(crate) struct ProcessMemory {
    /// How much more the fullest process can take before only small accounts may grow.
    left: u64,
    /// The least that a follower has reported lately, and until when that counts.
    follower: Option<(u64, Duration)>,
    /// The most that each account has held since memory was last plentiful. Small accounts are left out.
    peaks: RefCell<BTreeMap<TenantId, u64>>,
    refused: Cell<Option<TenantId>>,
    warn_from: Duration,
}

impl Default for ProcessMemory {
    fn default() -> Self {
        Self {
            left: u64::MAX,
            follower: None,
            peaks: RefCell::default(),
            refused: Cell::default(),
            warn_from: Duration::ZERO,
        }
    }
}

impl ProcessMemory {
    /// `reported` is `u64::MAX` if no follower has said anything.
    fn hear(&mut self, own: u64, reported: u64, now: Duration) {
        self.follower.take_if(|(_, until)| now >= *until);
        if reported < u64::MAX && self.follower.is_none_or(|(left, _)| reported <= left) {
            self.follower = Some((reported, now + REPORT_COUNTS_FOR));
        }
        self.left = self.follower.map_or(own, |(left, _)| left.min(own));
    }
}

impl HeldLimits {
    /// Returns how much an account may hold: no more than the process has left, and less if it has held more than that before.
    fn allowed_of(self, left: u64, peak: u64) -> u64 {
        let allowed = left.saturating_sub(peak.saturating_sub(left));
        allowed.max(self.process_memory_max / SMALL_PARTS)
    }

    /// Checks an account's share of the memory that the state counts.
    fn check_state(self, all: u64, own: u64, more: u64) -> Result<(), Shortage> {
        let max = self.memory_max;
        share::check(max, all, own, more)?;
        match own > max / SMALL_PARTS && all + more > max - max / KEPT_PARTS {
            true => Err(Shortage::Own),
            false => Ok(()),
        }
    }
}

impl<R> Owner<R> {
    /// Says whether an account may hold so much more memory.
    pub(crate) fn check_memory(&self, tenant: TenantId, more: u64) -> Result<(), Shortage> {
        let (all, own) = (self.partition.held_by_all(), self.partition.held(tenant));
        let (all_jobs, own_jobs) = self.partition.live_jobs(tenant);
        let (all_growth, own_growth) = (all_jobs * QUARANTINE_BYTES, own_jobs * QUARANTINE_BYTES);
        let checked = self
            .held
            .check_state(all.memory + all_growth, own.memory + own_growth, more);
        let checked = checked.and_then(|()| self.check_process(tenant, own.memory + more));
        checked.inspect_err(|_| self.memory.refused.set(Some(tenant)))
    }

    /// Says whether an account may replace something that it holds. What it frees may stay unusable.
    pub(crate) fn check_rewrite(&self, tenant: TenantId) -> Result<(), Shortage> {
        self.check_process(tenant, self.partition.held(tenant).memory)
            .inspect_err(|_| self.memory.refused.set(Some(tenant)))
    }

    fn check_process(&self, tenant: TenantId, wanted: u64) -> Result<(), Shortage> {
        if wanted <= self.held.process_memory_max / SMALL_PARTS {
            return Ok(());
        }
        let mut peaks = self.memory.peaks.borrow_mut();
        let peak = peaks.entry(tenant).or_default();
        // An account that is alone takes nothing from others.
        let blamed = if self.has_neighbours(tenant) { *peak } else { 0 };
        // Twice, because the rows that quarantined jobs leave behind are not reusable at once.
        let growth = 2 * QUARANTINE_BYTES * self.partition.live_jobs(tenant).0;
        let left = self.memory.left.saturating_sub(growth);
        if wanted > self.held.allowed_of(left, blamed) {
            return Err(Shortage::Own);
        }
        *peak = wanted.max(*peak);
        Ok(())
    }

    /// Returns how much the jobs of an account may take before they stop growing. An account with few of them is not to blame.
    pub(crate) fn memory_for_jobs(&self) -> u64 {
        let max = self.held.memory_max;
        let of_state = max.saturating_sub(self.partition.held_by_all().memory);
        let of_state = of_state.saturating_mul(2).max(max / 256);
        let of_process = self.held.allowed_of(self.memory.left, 0);
        of_state.min(of_process.saturating_mul(2))
    }

    fn warn_of_refusals(&mut self, resident_bytes: u64, now: Duration) {
        if let Some(account) = self.memory.refused.take()
            && now >= self.memory.warn_from
        {
            self.memory.warn_from = now + WARN_EVERY;
            warn!(
                %account,
                account_bytes = self.partition.held(account).memory,
                all_accounts_bytes = self.partition.held_by_all().memory,
                process_bytes = resident_bytes,
                follower_left_bytes = self.memory.follower.map(|(left, _)| left),
                "an account has reached its share of the memory and is throttled: let it delete messages, or give the server more memory"
            );
        }
    }
}

/// Measures the process. A follower whose memory runs short tells its leader, and returns when it has to do that again.
pub(crate) fn look<R>(shared: &Shared, owner: &mut Owner<R>, now: Duration) -> Option<Duration> {
    let (max, resident_bytes) = (
        owner.held.process_memory_max,
        shared.options.process.resident_bytes(),
    );
    let left = (max - max / KEPT_PARTS).saturating_sub(resident_bytes);
    let reported = shared.follower_memory_left.swap(u64::MAX, Ordering::Relaxed);
    owner.memory.hear(left, reported, now);
    if owner.memory.left > max / 4 * 3 {
        owner.memory.peaks.get_mut().clear();
    }
    owner.warn_of_refusals(resident_bytes, now);
    let is_news = left < max / 2 && !owner.leads && owner.partition.level() >= MEMORY_LEVEL;
    let leader = shared.options.leader.as_ref().filter(|_| is_news)?;
    leader.tell(encode_request(&Request::MemoryLeft { bytes: left }).into());
    Some(now + REPORT_EVERY)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MAX: u64 = 1 << 20;
    const LIMITS: HeldLimits = HeldLimits {
        memory_max: MAX,
        process_memory_max: MAX,
        ..HeldLimits::NONE
    };

    proptest! {
        /// In each round, an account takes up to what it may in items of a new size, and frees them without any memory coming back.
        #[test]
        fn an_account_that_wastes_all_it_frees_does_not_exhaust_the_process(wishes in prop::collection::vec(0..MAX, 0..10)) {
            let (mut resident, mut peak) = (0, 0);
            for wish in wishes {
                let mut own = 0;
                while own < wish && own + 256 <= LIMITS.allowed_of((MAX / 8 * 7).saturating_sub(resident), peak) {
                    (own, resident) = (own + 256, resident + 256);
                    peak = own.max(peak);
                }
            }
            prop_assert!(resident < MAX, "{resident}");
        }
    }

    #[test]
    fn an_account_that_has_held_much_is_throttled_first() {
        let allowed = |peak| LIMITS.allowed_of(MAX / 4, peak);
        assert_eq!([0, MAX / 4].map(allowed), [MAX / 4; 2]);
        assert_eq!([MAX / 8 * 3, MAX / 2].map(allowed), [MAX / 8, MAX / 64]);
        assert_eq!(LIMITS.allowed_of(0, 0), MAX / 64);
    }

    #[test]
    fn the_fullest_node_counts_until_it_stops_reporting() {
        let mut memory = ProcessMemory::default();
        let mut left = |reported, seconds| {
            memory.hear(100, reported, Duration::from_secs(seconds));
            memory.left
        };
        assert_eq!([left(u64::MAX, 0), left(10, 1), left(50, 2)], [100, 10, 10]);
        assert_eq!(
            [left(50, 6), left(u64::MAX, 7), left(u64::MAX, 11)],
            [50, 50, 100]
        );
    }

    #[test]
    fn large_accounts_leave_room_for_small_ones() {
        let mut all = 0;
        for _ in 0..5 {
            let mut own = 0;
            while LIMITS.check_state(all, own, 64).is_ok() {
                (all, own) = (all + 64, own + 64);
            }
        }
        assert_eq!(LIMITS.check_state(all + MAX / 16, MAX / 128, 64), Ok(()));
    }
}
