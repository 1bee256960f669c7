//! The rate and the hold of each group.
//!
//! A group that is at its rate or held is *blocked*: it is taken out of its queue's service order until its timer fires.
//! A claim therefore costs the same however many groups are blocked.

use std::sync::Arc;

use types::{QueueId, Slot, Timestamp};

use crate::queues::order::Order;
use crate::queues::worker_state::throttles::Throttle;
use crate::{Effect, Partition};

impl Partition {
    /// Returns how many messages of a group its rate lets start at `at`.
    pub(crate) fn group_room(&self, id: QueueId, group: u32, at: Timestamp) -> u64 {
        let queue = &self.queues[&id];
        let Some(rate) = queue.limits().rate_per_group else {
            return u64::MAX;
        };

        let name = &self.groups.get(group).name;
        let throttle = queue.throttles().and_then(|throttles| throttles.get(name));
        throttle.map_or(rate.jobs.into(), |throttle| throttle.window.room(rate, at))
    }

    /// Counts the delivery of a message against the rate of its group.
    #[inline]
    pub(crate) fn count_group_start(&mut self, slot: Slot) {
        let header = self.slab.header(slot);
        if self.groups.is_named(header.group)
            && let Some(rate) = self.queues[&header.queue].limits().rate_per_group
        {
            let clock = self.clock;
            let name = self.groups.name(header.group);
            self.change_throttle(header.queue, &name, |throttle| {
                throttle.window.record(rate, clock, 1)
            });
        }
    }

    /// Reverses [`Self::count_group_start`] for the last delivery of a message.
    pub(super) fn refund_group_start(&mut self, slot: Slot) {
        let header = self.slab.header(slot);
        if self.groups.is_named(header.group)
            && let Some(rate) = self.queues[&header.queue].limits().rate_per_group
        {
            let started = self.slab.history(slot).leased_at;
            let name = self.groups.name(header.group);
            self.change_throttle(header.queue, &name, |throttle| {
                throttle.window.refund(rate, started)
            });
        }
    }

    /// Keeps the messages of the group `name` from starting for `seconds`, unless a hold already lasts longer.
    pub(crate) fn hold_group_for(&mut self, id: QueueId, name: &Arc<str>, seconds: u32) {
        if seconds > 0 {
            let until = self.ends_after(seconds);
            self.change_throttle(id, name, |throttle| {
                throttle.held_until = throttle.held_until.max(until)
            });
        }
    }

    /// Ends the hold of a message's group. The group's rate still applies.
    pub(crate) fn lift_hold(&mut self, slot: Slot) {
        let header = self.slab.header(slot);
        let name = self.groups.name(header.group);
        if self.queues[&header.queue].blocks_group(&name) {
            self.change_throttle(header.queue, &name, |throttle| {
                throttle.held_until = Timestamp::ZERO
            });
        }
    }

    /// Updates all throttles of a queue after its `rate_per_group` has changed.
    pub(crate) fn settle_throttles(&mut self, id: QueueId) {
        let throttles = self.queues[&id]
            .throttles()
            .into_iter()
            .flat_map(|all| all.iter());
        for name in throttles.map(|(name, _)| Arc::clone(name)).collect::<Vec<_>>() {
            self.change_throttle(id, &name, |_| {});
        }
    }

    /// Returns the time at which the next block ends, or the next idle throttle is removed.
    pub fn next_throttle_timer(&self) -> Option<Timestamp> {
        self.throttle_timers.first().map(|(at, ..)| *at)
    }

    /// Fires at most `most` due timers of throttles, and returns their number.
    pub(crate) fn release_groups(&mut self, most: u32) -> u32 {
        let mut fired = 0;
        while fired < most
            && self.next_throttle_timer().is_some_and(|at| at <= self.clock)
            && let Some((at, id, name)) = self.throttle_timers.pop_first()
        {
            // A restored partition has no timers of deleted queues, so those must not use up the budget.
            let throttle = self.queue(id).and_then(|queue| queue.throttles()?.get(&name));
            if throttle.is_some_and(|throttle| throttle.timer == at) {
                self.change_throttle(id, &name, |_| {});
                fired += 1;
            }
        }
        fired
    }

    /// Changes the throttle of a group, which is created or removed as needed, and updates its timer and the service
    /// order.
    fn change_throttle(&mut self, id: QueueId, name: &Arc<str>, change: impl FnOnce(&mut Throttle)) {
        self.note_hold(id);
        let clock = self.clock;
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        let rate = queue.limits().rate_per_group;

        let timers = &mut self.throttle_timers;
        let (was_blocked, is_blocked) = queue.change_worker_state(|state| {
            let mut throttle = state.throttles.remove(name).unwrap_or_default();
            timers.remove(&(throttle.timer, id, Arc::clone(name)));
            let was_blocked = throttle.is_blocked;
            change(&mut throttle);

            let Some(throttle) = throttle.settled(rate, clock) else {
                return (was_blocked, false);
            };
            let is_blocked = throttle.is_blocked;
            timers.insert((throttle.timer, id, Arc::clone(name)));
            state.throttles.insert(Arc::clone(name), throttle);
            (was_blocked, is_blocked)
        });
        self.accounts.recount_own(queue);

        if is_blocked != was_blocked {
            self.set_group_blocked(id, name, is_blocked);
        }
        if was_blocked && !is_blocked && self.has_available(id) {
            self.effects.push(Effect::Available(id));
        }
    }

    fn set_group_blocked(&mut self, id: QueueId, name: &str, is_blocked: bool) {
        let queue = &self.queues[&id];
        let Some(group) = self.groups.find(id, queue.record.generation, name) else {
            return;
        };

        if !queue.is_fifo() {
            return self.fair_block(id, group, is_blocked);
        }
        self.groups.set_blocked(group, is_blocked);
        self.refresh_group(group);
    }

    /// Sets the timers and blocks of a queue that was just loaded or adopted.
    pub(crate) fn relist_throttles(&mut self, id: QueueId) {
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        let Some(state) = queue.record.worker_state.clone() else {
            return;
        };
        self.accounts.recount_own(queue);

        for (name, throttle) in state.throttles.iter() {
            self.throttle_timers
                .insert((throttle.timer, id, Arc::clone(name)));
            if throttle.is_blocked {
                self.set_group_blocked(id, name, true);
            }
        }
    }

    /// Panics if a throttle has no timer, or a queue miscounts the messages of its blocked groups.
    pub(crate) fn check_throttles(&self) {
        for (id, queue) in &self.queues {
            let mut blocked = 0;
            for (name, throttle) in queue.throttles().into_iter().flat_map(|all| all.iter()) {
                let timer = (throttle.timer, *id, Arc::clone(name));
                assert!(
                    self.throttle_timers.contains(&timer),
                    "the timer of the group {name}"
                );

                let group = self.groups.find(*id, queue.record.generation, name);
                let group = group.filter(|_| throttle.is_blocked && !name.is_empty());
                blocked += group.map_or(0, |group| u64::from(self.groups.share_counts(group).0));
            }

            if let Order::Standard(standard) = &queue.order {
                assert_eq!(
                    standard.in_blocked_groups,
                    blocked,
                    "blocked messages of {}",
                    queue.key()
                );
            }
        }
    }
}
