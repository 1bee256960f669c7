//! How much memory an account may hold: its share of what the state counts, and of what the process really has left.
//!
//! The second is needed because freed memory is not always reusable. The allocator keeps a page while one item in it is left, so an
//! account can make the process take many times what it counts as.

use std::time::Duration;

use tracing::warn;
use types::TenantId;

use crate::capacity::footprint::state_bytes;
use crate::owner::state::{HeldLimits, Owner};
use crate::protocol::share::{self, Shortage};

/// An account is small up to one part in so many of the memory.
const SMALL_PARTS: u64 = 64;
/// One part in so many is kept for small accounts, and for growth that cannot be refused.
const KEPT_PARTS: u64 = 8;
/// Any account may hold one part in so many of what the process can still take.
const FLOOR_PARTS: u64 = 16;
/// About what a node takes besides its state while it receives another.
const BASE_BYTES: u64 = 128 << 20;
/// What is reserved for each job that retention can still quarantine, as nobody can refuse that.
const QUARANTINE_BYTES: u64 = 128;
/// How often the log says that an account is refused.
const WARN_EVERY: Duration = Duration::from_secs(60);

impl HeldLimits {
    /// Returns how much an account may hold if the process can take `free` more: no more than is left before the part that is kept, and
    /// less if it has held more than that before.
    fn share_of(self, free: u64, peak: u64) -> u64 {
        let left = free.saturating_sub(self.process_memory_max / KEPT_PARTS);
        left.saturating_sub(peak.saturating_sub(left))
    }

    /// Returns how much any account may hold. It shrinks with the last of the memory, which small accounts can fragment too.
    fn floor_of(self, free: u64) -> u64 {
        let most = self.process_memory_max / SMALL_PARTS;
        (free / FLOOR_PARTS).clamp(most / FLOOR_PARTS, most)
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

    /// Checks an account's share of what a snapshot takes. The process needs room for its state twice: while a snapshot is written,
    /// whatever changes is copied, and so is all of it when a node sends or receives one.
    fn check_copy(self, all: u64, own: u64, more: u64) -> Result<(), Shortage> {
        let memory = self.process_memory_max;
        let max = (memory.saturating_sub(BASE_BYTES) / 8 * 3).max(memory / 8);
        match own + more <= memory / SMALL_PARTS {
            true => Ok(()),
            false => share::check(max, all, own, more).map_err(|_| Shortage::Own),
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
        let own_state = state_bytes(self.partition.usage(tenant).messages, own);
        let checked = checked.and_then(|()| self.held.check_copy(self.state_bytes(), own_state, more));
        checked.inspect_err(|_| self.memory.refused.set(Some(tenant)))
    }

    /// Says whether an account may replace something that it holds. What it frees may stay unusable.
    pub(crate) fn check_rewrite(&self, tenant: TenantId) -> Result<(), Shortage> {
        self.check_process(tenant, self.partition.held(tenant).memory)
            .inspect_err(|_| self.memory.refused.set(Some(tenant)))
    }

    fn check_process(&self, tenant: TenantId, wanted: u64) -> Result<(), Shortage> {
        if wanted <= self.held.floor_of(self.memory.free) {
            return Ok(());
        }
        let mut peaks = self.memory.peaks.borrow_mut();
        let peak = peaks.entry(tenant).or_default();
        // An account that is alone takes nothing from others.
        let blamed = if self.has_neighbours(tenant) {
            // What it has freed counts three times: that is what may be unusable.
            *peak + 2 * peak.saturating_sub(wanted)
        } else {
            0
        };
        // Twice, because the rows that quarantined jobs leave behind are not reusable at once.
        let growth = 2 * QUARANTINE_BYTES * self.partition.live_jobs(tenant).0;
        let free = self.memory.free.saturating_sub(growth);
        if wanted > self.held.share_of(free, blamed) {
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
        let of_process = self
            .held
            .share_of(self.memory.free, 0)
            .max(self.held.floor_of(self.memory.free));
        of_state.min(of_process.saturating_mul(2))
    }

    /// Hears how much memory this process takes, and the least that a follower has reported. Returns what is free here, if a leader
    /// needs to know.
    pub(crate) fn look_at_memory(
        &mut self,
        resident_bytes: u64,
        reported: u64,
        now: Duration,
    ) -> Option<u64> {
        let max = self.held.process_memory_max;
        let free = max.saturating_sub(resident_bytes);
        self.memory.hear(free, reported, now);
        if self.memory.free > max - max / KEPT_PARTS {
            self.memory.peaks.get_mut().clear();
        }
        self.warn_of_refusals(resident_bytes, now);
        (free < max / 2 + max / KEPT_PARTS && !self.leads).then_some(free)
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
        fn an_account_that_wastes_all_it_frees_does_not_exhaust_the_process(wishes in prop::collection::vec(0..MAX, 0..40)) {
            let (mut resident, mut peak) = (0, 0);
            for wish in wishes {
                let mut own = 0;
                while own < wish && own + 256 <= LIMITS.share_of(MAX - resident, peak).max(LIMITS.floor_of(MAX - resident)) {
                    (own, resident) = (own + 256, resident + 256);
                    peak = own.max(peak);
                }
            }
            prop_assert!(resident < MAX, "{resident}");
        }
    }

    #[test]
    fn an_account_that_has_held_much_is_throttled_first() {
        let allowed = |peak| LIMITS.share_of(MAX / 8 * 3, peak);
        assert_eq!([0, MAX / 4].map(allowed), [MAX / 4; 2]);
        assert_eq!([MAX / 8 * 3, MAX / 2].map(allowed), [MAX / 8, 0]);
        assert_eq!(
            [MAX, MAX / 8, 0].map(|free| LIMITS.floor_of(free)),
            [MAX / 64, MAX / 128, MAX / 1_024]
        );
    }

    #[test]
    fn the_state_of_large_accounts_fits_twice() {
        let limits = HeldLimits {
            process_memory_max: 512 << 20,
            ..LIMITS
        };
        let mut all = 0;
        let shares = [(); 5].map(|()| {
            let mut own = 0;
            while limits.check_copy(all, own, 1 << 20).is_ok() {
                (all, own) = (all + (1 << 20), own + (1 << 20));
            }
            own >> 20
        });
        assert_eq!(shares, [72, 36, 18, 9, 8]);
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
