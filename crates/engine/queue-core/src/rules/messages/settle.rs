//! Fires due timers, which end delays, leases and retention periods. Accounts take turns, so that millions of timers in
//! one account do not delay the timers of another.

use std::collections::BTreeSet;

use types::{QueueId, TenantId, Timestamp};

use crate::messages::header::Delivery;
use crate::messages::timers::{Lane, Lapse};
use crate::{Partition, legacy};

/// Number of timers that fire for one account before the next account's turn.
const TIMERS_PER_TURN: u32 = 4;

impl Partition {
    /// Returns the time at which the next delay or lease ends. The result may be too early, but is never too late.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.timers.lapses.next()
    }

    /// Works like [`Self::next_due`], but only for this account's timers. Below feature level 11, all accounts share
    /// their timers.
    pub fn next_due_of(&self, tenant: TenantId) -> Option<Timestamp> {
        self.timers.lapses.next_in(self.lane(tenant))
    }

    /// Returns the time at which the next message expires. The result may be too early, but is never too late.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        self.timers.expiries.next()
    }

    /// Works like [`Self::next_expiry`], but only for this account's timers. Below feature level 11, all accounts share
    /// their timers.
    pub fn next_expiry_of(&self, tenant: TenantId) -> Option<Timestamp> {
        self.timers.expiries.next_in(self.lane(tenant))
    }

    pub(crate) fn lane(&self, tenant: TenantId) -> Lane {
        (self.level >= legacy::LEVEL_11).then_some(tenant)
    }

    /// Splits the shared timer heaps into separate heaps per account. Called when the level is raised to 11.
    pub(crate) fn separate_timers(&mut self) {
        let lane_of = |id: QueueId| self.queues.get(&id).map(|queue| Some(queue.key().tenant));
        self.timers.lapses.regroup(|lapse| lane_of(lapse.queue));
        self.timers.expiries.regroup(lane_of);
    }

    /// Fires at most `budget` due timers, taking the accounts in turn. Returns the number of timers fired.
    pub(crate) fn settle(&mut self, budget: u32) -> u32 {
        // Below level 11, all accounts share one lane, so there are no turns.
        let turn = if self.level >= legacy::LEVEL_11 {
            TIMERS_PER_TURN
        } else {
            budget
        };
        let mut lanes = self.timers.due_lanes(self.clock);
        let mut left = budget;

        // Serve the lanes (accounts) round-robin. A lane with only stale entries uses none of the budget. A turn never
        // makes a timer of another lane due, so the due lanes are listed only once.
        while left > 0
            && let Some(lane) = lanes.pop_front()
        {
            let ended = self.settle_lane(lane, turn.min(left));
            left -= ended;
            if ended == turn {
                lanes.push_back(lane);
            }
        }

        self.clean_timers();
        budget - left
    }

    /// Fires at most `most` due timers of the account that owns queue `id` (of any account below feature level 11).
    /// Returns the number of timers fired.
    pub(crate) fn settle_for(&mut self, id: QueueId, most: u32) -> u32 {
        if self.level < legacy::LEVEL_11 {
            return self.settle(most);
        }
        let lane = self.lane(self.queues[&id].key().tenant);
        let ended = self.settle_lane(lane, most.min(self.work_left.on_request()));
        self.work_left.spend_on_request(ended);
        ended
    }

    /// Ends the due delays and leases of a lane (account), and then removes its expired messages, at most `budget` in
    /// total. Returns the number processed.
    pub(crate) fn settle_lane(&mut self, lane: Lane, budget: u32) -> u32 {
        let mut left = budget;
        while left > 0 && self.end_next_lapse(lane) {
            left -= 1;
        }
        while left > 0 && self.expire_next(lane) {
            left -= 1;
        }
        budget - left
    }

    /// Ends the next due delay or lease. Returns `false` if none is due.
    fn end_next_lapse(&mut self, lane: Lane) -> bool {
        while let Some((at, lapse)) = self.timers.lapses.pop_due(lane, self.clock) {
            let Lapse {
                queue,
                sequence,
                slot,
            } = lapse;
            let is_current = self.slab.find(queue, sequence, slot).is_some()
                && self.is_live(slot)
                && self.slab.history(slot).timer_at == at;
            if !is_current {
                continue;
            }

            self.slab.history_mut(slot).timer_at = Timestamp::NEVER;
            let visible_at = self.hidden_until(slot);
            match self.slab.header(slot).delivery {
                Delivery::Available => {}
                // The timer fired early because the message's end time has moved. Set the timer again for the new time.
                Delivery::Delayed | Delivery::InFlight if visible_at > at => self.set_timer(slot, visible_at),
                Delivery::Delayed | Delivery::InFlight => {
                    self.end_wait(slot);
                    return true;
                }
            }
        }
        false
    }

    /// Expires the next message that is due. Returns `false` if none is due.
    fn expire_next(&mut self, lane: Lane) -> bool {
        while let Some((at, id)) = self.timers.expiries.pop_due(lane, self.clock) {
            let Some(queue) = self.queues.get_mut(&id).filter(|queue| queue.expiry_at == at) else {
                continue;
            };
            queue.expiry_at = Timestamp::NEVER;
            let Some((age_from, slot)) = queue.oldest(&self.slab) else {
                // A delivery or a purge has taken the last message of a removed webhook.
                if queue.is_closing() {
                    self.remove_queue(id);
                }
                continue;
            };

            let is_due = self.operations.retention_pauses.expires_at(queue, age_from) == at;
            if is_due && self.expire(slot) {
                let queue = self.queues.get_mut(&id);
                queue.into_iter().for_each(|queue| queue.totals.expired += 1);
            }
            self.schedule_expiry(id);
            if is_due {
                return true;
            }
        }
        false
    }

    /// Sets a queue's expiry timer for its oldest message, unless an earlier timer is already set.
    pub(crate) fn schedule_expiry(&mut self, id: QueueId) {
        let Some(queue) = self.queues.get_mut(&id) else {
            return;
        };
        let Some((age_from, _)) = queue.oldest(&self.slab) else {
            return;
        };
        let at = self.operations.retention_pauses.expires_at(queue, age_from);
        if at < queue.expiry_at {
            queue.expiry_at = at;
            let tenant = queue.key().tenant;
            self.timers.expiries.push(self.lane(tenant), at, id);
        }
    }

    fn clean_timers(&mut self) {
        let Self {
            slab, queues, timers, ..
        } = self;
        if timers.expiries.needs_clean(queues.len()) {
            // A queue can have two entries with the same time if its retention was raised and lowered again.
            let mut kept = BTreeSet::new();
            let is_live =
                |at, id| queues.get(&id).is_some_and(|queue| queue.expiry_at == at) && kept.insert(id);
            timers.expiries.clean(is_live);
        }

        if !timers.lapses.needs_clean(self.hidden) {
            return;
        }
        timers.lapses.clean(|at, lapse| {
            let header = slab.find(lapse.queue, lapse.sequence, lapse.slot);
            let queue = queues.get(&lapse.queue);
            let is_live = queue.is_some_and(|queue| lapse.sequence >= queue.record.floor)
                && slab.history(lapse.slot).timer_at == at;
            match header.map(|header| header.delivery) {
                Some(Delivery::Delayed | Delivery::InFlight) => is_live,
                // The message became available before its timer fired. Drop the timer entry too, or many such entries
                // would trigger a clean-up on every command.
                Some(Delivery::Available) => {
                    if is_live {
                        slab.history_mut(lapse.slot).timer_at = Timestamp::NEVER;
                    }
                    false
                }
                None => false,
            }
        });
    }
}
