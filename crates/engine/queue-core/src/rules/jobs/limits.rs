//! Delivery limits of a queue: concurrency (in total and per group) and the start rate.
//!
//! A message is running while it is in flight under a lease, whether or not it is a job. A message starts running only
//! through a receive, or when a client regains an expired lease, and both paths check the limits here first.
//! `rules/queues/fair.rs` skips the groups of a standard queue that are at their limit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use types::{LeaseToken, QueueId, Slot, Timestamp, limits};

use crate::base::codec::DecodeError;
use crate::messages::header::{Delivery, Header};
use crate::messages::slab::NO_SLOT;
use crate::queues::limiter::{JobLimits, Limiter, Limiters, LimitsStatus};
use crate::queues::limits::{WAITS_IN_FLIGHT, waits_in_flight};
use crate::queues::order::Order;
use crate::queues::rate_window::ENTRIES_MAX;
use crate::{Effect, Partition, PartitionSnapshot, legacy};

/// Maximum number of groups that [`Partition::can_start_more_than`] inspects.
const ESTIMATED_GROUPS_MAX: usize = 1_024;

impl Partition {
    /// Returns the limits of a queue and its number of running messages.
    pub fn limits_status(&self, id: QueueId) -> Option<LimitsStatus> {
        self.queue(id).map(|queue| LimitsStatus {
            limits: queue.limits(),
            running: queue.running(),
        })
    }

    /// Returns whether a receive at time `at` would find a message after other receives have taken `taken` messages,
    /// ignoring due timers. The result is an estimate, and can be wrongly `false` if `taken` is above 0.
    pub fn can_start_more_than(&self, id: QueueId, taken: u64, at: Timestamp) -> bool {
        let Some(queue) = self.queue(id).filter(|queue| queue.has_available()) else {
            return false;
        };

        let room = (queue.in_flight_max - queue.counters.in_flight).min(queue.starts_allowed(at));
        let has_more = match (&queue.order, queue.group_limit()) {
            (Order::Fifo(fifo), _) => fifo.ready.len() as u64 > taken,
            (Order::Standard(_), None) => queue.counters.visible > taken,
            (Order::Standard(standard), Some(most)) => {
                let mut found = queue.startable_ungrouped(standard);
                let free = standard.groups.iter().take_while(|place| place.in_flight < most);
                let mut named = free
                    .filter(|place| self.groups.is_named(place.group))
                    .take(ESTIMATED_GROUPS_MAX);
                found > taken
                    || named.any(|place| {
                        let (available, running) = self.groups.share_counts(place.group);
                        let by_rate = self.group_room(id, place.group, at);
                        found += u64::from(available.min(most - running)).min(by_rate);
                        found > taken
                    })
            }
        };

        has_more && room > taken
    }

    /// Returns whether the concurrency limits let a client regain an expired lease. This is not a new delivery, so the
    /// rate limit does not apply.
    pub(crate) fn may_regain(&self, slot: Slot) -> bool {
        let header = self.slab.header(slot);
        if header.delivery != Delivery::Available {
            return true;
        }
        let queue = &self.queues[&header.queue];
        let most = queue.limits().concurrency_per_group;
        queue.free_slots() > 0 && most.is_none_or(|most| self.is_below_limit(header.group, most))
    }

    /// Stops counting the last delivery of a message against the rate limits of its queue and its group.
    pub(crate) fn refund_start(&mut self, slot: Slot) {
        self.refund_group_start(slot);

        let id = self.slab.header(slot).queue;
        let started = self.slab.history(slot).leased_at;
        // Below level 23, every delivery counts.
        if self.level >= legacy::LEVEL_23
            && let Some(queue) = self.queues.get_mut(&id)
            && let Some(limiter) = &mut queue.record.limiter
            && let Some(rate) = limiter.limits.rate
        {
            Arc::make_mut(limiter).window.refund(rate, started);
            // `held_until` was set in advance to the time at which the rate limit stops blocking. The refund may
            // unblock the queue now, so recompute that time.
            queue.record.held_until = queue.record.held_until.map(|until| until.min(self.clock));
            self.note_hold(id);
            self.effects.push(Effect::Available(id));
        }
    }

    /// Returns how many more messages of a FIFO group may start.
    pub(crate) fn room_in_fifo_group(&self, group: u32, most: u32) -> usize {
        (most as usize).saturating_sub(self.running_in_fifo_group(group))
    }

    /// Returns the number of running messages of a FIFO group.
    pub(crate) fn running_in_fifo_group(&self, group: u32) -> usize {
        let next = |slot: &Slot| {
            Some(self.slab.links(*slot).next)
                .filter(|next| *next != NO_SLOT)
                .map(Slot)
        };
        // A receive takes from the head of the group, so no message further back can be in flight.
        let first =
            std::iter::successors(self.groups.head(group), next).take(limits::RECEIVE_MESSAGES_MAX as usize);
        let runs = |header: &&Header| header.delivery == Delivery::InFlight && !waits_in_flight(header);
        first.map(|slot| self.slab.header(slot)).filter(runs).count()
    }

    /// Records that a FIFO group was removed from the service order because the group is at its limit.
    pub(crate) fn hold_group(&mut self, id: QueueId, group: u32) {
        if let Some(limiter) = self
            .queues
            .get_mut(&id)
            .and_then(|queue| queue.record.limiter.as_mut())
        {
            Arc::make_mut(limiter).held_groups.insert(group);
        }
    }

    /// Stops counting an in-flight message as running. Used for a waiting job in a FIFO queue, whose message stays in
    /// flight to block its group.
    pub(crate) fn wait_in_flight(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        if header.delivery == Delivery::InFlight
            && !waits_in_flight(&header)
            && let Some(queue) = self.queues.get_mut(&header.queue)
        {
            self.slab.header_mut(slot).marks |= WAITS_IN_FLIGHT;
            queue.waiting_in_flight += 1;
            if queue.has_limits() {
                self.effects.push(Effect::Available(header.queue));
            }
        }
    }

    /// Handles a message that is no longer in flight. If the message was running, signals the free capacity to waiting
    /// receives.
    pub(crate) fn end_flight(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        if !waits_in_flight(&header) {
            self.effects.push(Effect::Available(header.queue));
        } else if let Some(queue) = self.queues.get_mut(&header.queue) {
            self.slab.header_mut(slot).marks &= !WAITS_IN_FLIGHT;
            queue.waiting_in_flight -= 1;
        }
    }

    /// Returns the in-flight messages whose job no worker holds.
    fn jobs_waiting_in_flight(&self) -> Vec<Slot> {
        self.jobs
            .slots()
            .filter(|slot| self.is_waiting_in_flight(*slot))
            .collect()
    }

    fn is_waiting_in_flight(&self, slot: Slot) -> bool {
        self.slab.header(slot).delivery == Delivery::InFlight
            && self.slab.history(slot).token == LeaseToken(0)
            && self.is_live(slot)
            && self.job_at_home(slot).is_some()
    }

    /// Rebuilds what the limits know about the message of a job that was just loaded or adopted.
    pub(crate) fn relist_job(&mut self, slot: Slot) {
        if self.is_waiting_in_flight(slot) {
            self.wait_in_flight(slot);
        } else if self.is_live(slot) {
            self.list_hook(slot);
        }
    }

    /// Installs the limiters of the queues. Called on load, after the job messages are marked.
    pub(crate) fn restore_limits(&mut self, limiters: Limiters) -> Result<(), DecodeError> {
        for slot in self.jobs.slots().collect::<Vec<_>>() {
            self.relist_job(slot);
        }
        for (id, limiter) in limiters {
            let queue = self.queues.get_mut(&id);
            let queue = queue.ok_or(DecodeError::Invalid("limits of a queue"))?;
            queue.record.limiter = Some(Arc::new(limiter));
            self.accounts.recount_own(queue);
        }

        for id in self.queues.keys().copied().collect::<Vec<_>>() {
            self.relist_throttles(id);
            self.time_quarantine(id);
        }

        // Nobody waits on a partition that is being loaded, and the effects would appear among those of its next command.
        self.effects.clear();
        Ok(())
    }

    /// Panics if a queue's counts of waiting and grouped messages are wrong, or its limiter or a timer of its limits is
    /// invalid.
    pub(crate) fn check_limits(&self) {
        self.check_lifetimes();
        self.check_throttles();
        self.check_hooks();

        let mut counted: BTreeMap<QueueId, (u64, u64)> = BTreeMap::new();
        let waiting: BTreeSet<_> = self
            .jobs_waiting_in_flight()
            .into_iter()
            .map(|slot| slot.0)
            .collect();

        for (slot, header) in (0..).map(Slot).zip(self.slab.headers.iter()) {
            if self.is_live(slot) {
                assert_eq!(
                    waits_in_flight(header),
                    waiting.contains(&slot.0),
                    "whether slot {slot} runs"
                );
                let (waits, named) = counted.entry(header.queue).or_default();
                *waits += u64::from(waits_in_flight(header));
                *named +=
                    u64::from(header.delivery == Delivery::Available && self.groups.is_named(header.group));
            }
        }

        for (id, queue) in self.queues.iter().filter(|(_, queue)| !queue.is_internal()) {
            let (waits, named) = counted.remove(id).unwrap_or_default();
            assert_eq!(
                queue.waiting_in_flight,
                waits,
                "jobs of {} that wait in flight",
                queue.key()
            );
            if let Order::Standard(standard) = &queue.order {
                assert_eq!(
                    standard.in_named_groups,
                    named,
                    "messages of {} in groups",
                    queue.key()
                );
            }
            if let Some(limiter) = &queue.record.limiter {
                assert_ne!(limiter.limits, JobLimits::default(), "a limiter without limits");
                assert!(
                    limiter.window.len() <= ENTRIES_MAX,
                    "the window of {}",
                    queue.key()
                );
            }
        }
    }
}

impl PartitionSnapshot {
    /// Returns the limiter of each queue that has one, in the stored layout of [`Limiters`].
    pub(crate) fn limiters(&self) -> BTreeMap<QueueId, &Limiter> {
        let records = self.queues.iter().map(|(record, ..)| record);
        let limited = records.filter_map(|record| Some((record.id, record.limiter.as_deref()?)));
        limited.collect()
    }
}
