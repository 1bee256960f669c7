//! Checks of a queue's concurrency and rate limits. `rules/jobs/limits.rs` applies the results to messages and groups.

use std::sync::Arc;

use job_core::Hooks;
use types::Timestamp;

use super::limiter::JobLimits;
use super::order::{Order, StandardOrder};
use super::worker_state::WorkerState;
use super::worker_state::throttles::Throttles;
use crate::Queue;
use crate::messages::header::{Delivery, Header};

/// In [`Header::marks`]: the message is in flight only to block its FIFO group, and no worker is running its job.
pub(crate) const WAITS_IN_FLIGHT: u8 = 4;

impl Queue {
    /// Returns whether a limit or the hold of a group can keep a message from starting.
    #[inline]
    pub fn has_limits(&self) -> bool {
        let limiter = self.record.limiter.as_ref();
        limiter.is_some_and(|limiter| limiter.limits.restricts_starts()) || self.has_blocked_groups()
    }

    /// Returns the rate windows and holds of the queue's groups.
    #[inline]
    pub(crate) fn throttles(&self) -> Option<&Throttles> {
        Some(&self.record.worker_state.as_ref()?.throttles)
    }

    /// Returns whether a rate or a hold blocks any group.
    #[inline]
    pub fn has_blocked_groups(&self) -> bool {
        self.throttles().is_some_and(Throttles::has_blocks)
    }

    /// Returns whether a rate or a hold blocks the group with this name. The empty name stands for the messages without
    /// a group.
    #[inline]
    pub(crate) fn blocks_group(&self, name: &str) -> bool {
        self.throttles()
            .is_some_and(|throttles| throttles.is_blocked(name))
    }

    /// Returns the failure hooks that the queue's workers have declared.
    pub fn hooks(&self) -> Option<&Hooks> {
        self.record.worker_state.as_ref()?.hooks.as_ref()
    }

    /// Changes the state that workers create. The caller must recount the queue's bytes.
    pub(crate) fn change_worker_state<T>(&mut self, change: impl FnOnce(&mut WorkerState) -> T) -> T {
        let state = Arc::make_mut(self.record.worker_state.get_or_insert_default());
        let result = change(state);
        self.record.worker_state.take_if(|state| state.is_empty());
        result
    }

    /// Returns the maximum number of running messages of one group, if a receive has to skip groups at all.
    pub(crate) fn group_limit(&self) -> Option<u32> {
        let limits = self.limits();
        let skips_groups = limits.rate_per_group.is_some() || self.has_blocked_groups();
        limits.concurrency_per_group.or(skips_groups.then_some(u32::MAX))
    }

    /// Returns the number of available messages without a group that may start in a standard queue.
    pub(crate) fn startable_ungrouped(&self, standard: &StandardOrder) -> u64 {
        if self.blocks_group("") {
            0
        } else {
            self.counters.visible - standard.in_named_groups
        }
    }

    /// Returns the number of available messages that no rate or hold of a group blocks. For a FIFO queue, returns all
    /// available messages.
    pub(crate) fn unblocked(&self) -> u64 {
        match &self.order {
            Order::Standard(standard) => {
                self.startable_ungrouped(standard) + standard.in_named_groups - standard.in_blocked_groups
            }
            Order::Fifo(_) => self.counters.visible,
        }
    }

    /// Returns the limits.
    pub fn limits(&self) -> JobLimits {
        let limiter = self.record.limiter.as_ref();
        limiter.map(|limiter| limiter.limits).unwrap_or_default()
    }

    /// Returns how many messages are under a lease.
    pub const fn running(&self) -> u64 {
        self.counters.in_flight - self.waiting_in_flight
    }

    /// Returns the lease duration for a receive. With limits the duration is at least 1 second, because a lease of 0
    /// would not occupy a concurrency slot.
    pub fn lease_seconds(&self, asked: Option<u32>) -> u32 {
        let seconds = asked.unwrap_or(self.attributes().visibility_timeout_seconds);
        seconds.max(u32::from(self.has_limits()))
    }

    /// Returns the time at which the rate limit allows the next delivery; `None` if a delivery is allowed at `at`.
    pub fn rate_limited_until(&self, at: Timestamp) -> Option<Timestamp> {
        let limiter = self.record.limiter.as_ref()?;
        limiter.window.next_allowed_at(limiter.limits.rate?, at)
    }

    /// Returns the number of deliveries that the concurrency and rate limits allow at `at`, ignoring the per-group
    /// limit.
    #[inline(always)] // Most queues have no limits, and return at once.
    pub(crate) fn starts_allowed(&self, at: Timestamp) -> u64 {
        let Some(limiter) = &self.record.limiter else {
            return u64::MAX;
        };
        let by_rate = limiter.limits.rate.map(|rate| limiter.window.room(rate, at));
        self.free_slots().min(by_rate.unwrap_or(u64::MAX))
    }

    pub(crate) fn free_slots(&self) -> u64 {
        let most = self.limits().concurrency;
        most.map_or(u64::MAX, |most| u64::from(most).saturating_sub(self.running()))
    }

    /// Returns whether the concurrency limits allow an available message to start.
    pub(crate) fn has_free_slot(&self) -> bool {
        let has_free_group = match (&self.order, self.group_limit()) {
            (Order::Standard(standard), Some(most)) => {
                self.startable_ungrouped(standard) > 0
                    || standard
                        .groups
                        .first()
                        .is_some_and(|first| first.in_flight < most)
            }
            (Order::Standard(_), None) | (Order::Fifo(_), _) => true,
        };
        has_free_group && self.free_slots() > 0
    }

    /// Counts deliveries against the rate limit.
    pub(crate) fn count_starts(&mut self, at: Timestamp, deliveries: usize) {
        if let Some(limiter) = &mut self.record.limiter
            && let Some(rate) = limiter.limits.rate
            && deliveries > 0
        {
            let deliveries = u32::try_from(deliveries).unwrap_or(u32::MAX);
            Arc::make_mut(limiter).window.record(rate, at, deliveries);
        }
    }

    /// Returns whether `Partition::end_flight` must run when the message with this header changes state or leaves the
    /// queue.
    pub(crate) fn needs_end_flight(&self, header: &Header) -> bool {
        header.delivery == Delivery::InFlight && (self.has_limits() || waits_in_flight(header))
    }

    /// Returns whether this FIFO group was taken out of the serving order because it is at its concurrency limit.
    pub(crate) fn holds_group(&self, group: u32) -> bool {
        let limiter = self.record.limiter.as_ref();
        limiter.is_some_and(|limiter| limiter.held_groups.contains(&group))
    }
}

pub(crate) const fn waits_in_flight(header: &Header) -> bool {
    header.marks & WAITS_IN_FLIGHT != 0
}
