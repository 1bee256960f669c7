//! Holds: from feature level 21 on, time that jobs spend blocked by a limit or a pause does not count towards their
//! retention.
//!
//! A queue stores the last time at which it held jobs back, and no job expires within one retention period of that
//! time. Starting or ending a hold therefore costs the same for any backlog, because a job's age is only corrected when
//! the job is about to expire.

use types::{QueueId, TenantId, Timestamp};

use crate::messages::header::{Delivery, Header};
use crate::{Partition, Queue, Quota, legacy};

impl Partition {
    /// Returns the last time at which a limit or a pause blocked the queue's jobs, if that time is within the retention
    /// period.
    pub(crate) fn recent_hold(&self, id: QueueId) -> Option<Timestamp> {
        let queue = self.queue(id)?;
        let last = if self.holds_jobs(queue) {
            self.clock
        } else {
            queue.record.held_until?.min(self.clock)
        };
        (last.plus_seconds(queue.attributes().message_retention_seconds) > self.clock).then_some(last)
    }

    /// Updates `held_until` if a limit or a pause is currently blocking the queue's jobs. Any change that can unblock
    /// the jobs must call this method first.
    pub(crate) fn note_hold(&mut self, id: QueueId) {
        if self.queue(id).is_some_and(|queue| self.holds_jobs(queue))
            && let Some(queue) = self.queues.get_mut(&id)
        {
            // A rate limit stops blocking without any command, so record its end time in advance.
            queue.record.held_until = Some(queue.rate_limited_until(self.clock).unwrap_or(self.clock));
        }
    }

    /// Calls [`Self::note_hold`] before an in-flight message changes state or is removed, because that frees capacity
    /// under a limit.
    #[inline]
    pub(crate) fn note_hold_by(&mut self, header: &Header) {
        if header.delivery == Delivery::InFlight && !self.jobs.is_empty() {
            self.note_hold(header.queue);
        }
    }

    /// Calls [`Self::note_hold`] for each queue of an account.
    pub(crate) fn note_holds_of(&mut self, tenant: TenantId) {
        let own = self.queues.values().filter(|queue| queue.key().tenant == tenant);
        for id in own.map(Queue::id).collect::<Vec<_>>() {
            self.note_hold(id);
        }
    }

    fn holds_jobs(&self, queue: &Queue) -> bool {
        if self.level < legacy::LEVEL_21 || queue.live_jobs == 0 {
            return false;
        }

        let tenant = queue.key().tenant;
        // A queue with limits counts as blocked whenever any message is running, because that message may fill its
        // group's concurrency limit.
        let is_limited = queue.has_limits()
            && (queue.running() > 0
                || queue.has_blocked_groups()
                || queue.counters.visible > queue.starts_allowed(self.clock));

        is_limited
            || queue.is_paused
            || queue.is_at_limit()
            || self.accounts.room(tenant, Quota::InFlight) == Some(0)
            || self
                .operations
                .tenants
                .get(&tenant)
                .is_some_and(|account| account.is_suspended)
    }
}
