//! Retention of jobs. From feature level 15 on, a job expires only after it has been continuously due and unclaimed for
//! the queue's whole retention period.
//!
//! A job does not age while it is delayed, running, waiting or quarantined, and its age restarts when it is due again.
//! In a FIFO queue, a job also does not expire behind an earlier message of its group. For limits and pauses, see
//! `holds.rs`.

use std::collections::BTreeMap;

use types::{QueueId, Sequence, Slot, Timestamp};

use crate::messages::header::{Delivery, Header, RetentionState};
use crate::{Partition, legacy};

impl Partition {
    /// Returns whether the age of a message should be paused. The result depends only on the current state.
    fn is_age_paused(&self, slot: Slot) -> bool {
        let header = self.slab.header(slot);
        header.is_job
            && self.level >= legacy::LEVEL_15
            && (header.delivery != Delivery::Available || self.job_at_home(slot).is_none())
    }

    /// Pauses or restarts the age of a live message after it was hidden, shown or moved, or after it gained or lost its
    /// job.
    pub(crate) fn update_aging(&mut self, slot: Slot) {
        if self.is_age_paused(slot) {
            self.slab.header_mut(slot).aging = RetentionState::Paused;
        } else if self.slab.header(slot).aging == RetentionState::Paused {
            self.restart_age(slot);
        }
    }

    /// Resets the age of a job that has exceeded the retention period but must not expire. The age restarts from the
    /// last time at which a limit or a pause blocked the queue, or from now if the job is blocked in its FIFO group or
    /// no such time is recent.
    pub(crate) fn put_off_expiry(&mut self, slot: Slot) {
        let held = self
            .recent_hold(self.slab.header(slot).queue)
            .filter(|_| !self.is_behind_in_group(slot));
        self.count_age_from(slot, held.unwrap_or(self.clock));
    }

    fn restart_age(&mut self, slot: Slot) {
        self.count_age_from(slot, self.clock);
    }

    fn count_age_from(&mut self, slot: Slot, from: Timestamp) {
        let header = self.slab.header_mut(slot);
        header.age_from = from;
        header.aging = RetentionState::Restarted;
        let id = header.queue;
        let sequence = header.sequence;
        let queue = self.queues.get_mut(&id).expect("a live message has a queue");
        queue.push_restarted(&self.slab, (from, sequence, slot));
        self.schedule_expiry(id);
    }

    /// Returns whether a message is allowed to expire once it exceeds its queue's retention period.
    pub(crate) fn may_expire(&self, slot: Slot) -> bool {
        let header = self.slab.header(slot);
        if !header.is_job || self.level < legacy::LEVEL_15 {
            return true;
        }
        header.aging != RetentionState::Paused
            && !self.is_behind_in_group(slot)
            && self.recent_hold(header.queue).is_none()
    }

    fn is_behind_in_group(&self, slot: Slot) -> bool {
        let header = self.slab.header(slot);
        self.queues[&header.queue].is_fifo() && self.groups.head(header.group) != Some(slot)
    }

    /// Restarts the age of the next job in a FIFO group after the group's first message has left, because that job only
    /// becomes due now.
    ///
    /// The age is not restarted if the departing job expired. The group has then been idle for the whole retention
    /// period, and each remaining job would otherwise take that long again.
    pub(crate) fn unblock_next_job(&mut self, left: &Header) {
        let Some(next) = self.groups.head(left.group) else {
            return;
        };
        let header = self.slab.header(next);
        let has_waited =
            header.is_job && header.aging != RetentionState::Paused && header.sequence > left.sequence;
        if self.level >= legacy::LEVEL_15 && has_waited && left.aging != RetentionState::Expired {
            self.restart_age(next);
        }
    }

    /// Applies the aging rules to existing jobs when the level is raised to 15.
    pub(crate) fn pause_ages(&mut self) {
        for slot in self.jobs.slots().collect::<Vec<_>>() {
            if self.is_live(slot) {
                self.update_aging(slot);
            }
        }
    }

    /// Rebuilds the [`RetentionState`] of each job after the state is loaded. `live` lists all live messages by
    /// sequence number.
    pub(crate) fn restore_aging(&mut self, live: &[(Sequence, Slot)]) {
        if self.jobs.is_empty() {
            return;
        }

        let mut oldest_behind: BTreeMap<QueueId, Timestamp> = BTreeMap::new();
        for &(_, slot) in live.iter().rev() {
            let header = *self.slab.header(slot);
            let oldest = oldest_behind.entry(header.queue).or_insert(Timestamp::NEVER);
            if self.is_age_paused(slot) {
                self.slab.header_mut(slot).aging = RetentionState::Paused;
            } else if header.is_job && header.age_from > *oldest {
                self.slab.header_mut(slot).aging = RetentionState::Restarted;
            }
            // Include paused jobs in the minimum. Otherwise a younger job ahead of a paused job would stay `Steady`
            // (not marked as restarted), and would hide the paused job from the search for the oldest message.
            *oldest = header.age_from.min(*oldest);
        }
    }

    /// Panics if a live message's age is paused when it should not be (or the reverse), or if its queue's expiry timer
    /// would fire too late.
    pub(crate) fn check_aging(&self, slot: Slot) {
        let header = self.slab.header(slot);
        let is_paused = header.aging == RetentionState::Paused;
        assert_eq!(is_paused, self.is_age_paused(slot), "slot {slot}: paused age");
        let queue = &self.queues[&header.queue];
        let end = self
            .operations
            .retention_pauses
            .expires_at(queue, header.age_from);
        assert!(is_paused || queue.expiry_at <= end, "slot {slot}: expiry timer");
    }
}
