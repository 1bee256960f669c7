//! The lifetimes that an owner can set: `expires_seconds` of a job, and `quarantine_seconds` of a queue.

use job_core::{EXPIRED, RowId, Word};
use types::{QueueId, Timestamp};

use crate::Partition;

/// Maximum number of jobs that one tick ends for each of the two lifetimes.
const ENDED_MAX: u32 = 1_000;

impl Partition {
    /// Returns the next state clock time at which a lifetime ends.
    pub(super) fn next_lifetime_end(&self) -> Option<Timestamp> {
        let quarantine = self.quarantine_timers.0.first().map(|(at, _)| *at);
        self.jobs.next_expiry().into_iter().chain(quarantine).min()
    }

    /// Ends the jobs whose lifetime is over.
    pub(super) fn end_lifetimes(&mut self) {
        for _ in 0..ENDED_MAX {
            let Some(row) = self.jobs.stale_job(self.moment()) else {
                break;
            };
            if self.jobs.live_home(row).is_some() {
                self.end_lifetime(row);
            } else {
                self.jobs.drop_expiry(row);
            }
        }

        let mut left = ENDED_MAX;
        while left > 0
            && let Some(&(_, id)) = self
                .quarantine_timers
                .0
                .first()
                .filter(|(at, _)| *at <= self.clock)
        {
            // A restored partition has no timer for a purged or deleted queue, so that must not use up the budget.
            if let Some((_, row)) = self.quarantine_end(id).filter(|(at, _)| *at <= self.clock) {
                self.end_quarantine(row, id);
                left -= 1;
            }
            self.time_quarantine(id);
        }
    }

    /// Ends a job that waits for an attempt that may no longer start.
    pub(crate) fn end_lifetime(&mut self, row: RowId) {
        self.inherit_hook(row);
        let ended = self.change_job(row, |job, now| Ok(job.end_lifetime(now)));
        debug_assert!(ended.is_ok(), "the change cannot fail");
    }

    /// Takes a job out of quarantine: discards it, or has its due undos run.
    fn end_quarantine(&mut self, row: RowId, id: QueueId) {
        let found = self.jobs.read(row);
        let slot = found.slot.expect("a quarantined job has a message");
        if !self.is_live(slot) {
            return self.discard_job(slot, "purged");
        }

        let ended = if !found.job.needs_worker_to_cancel() {
            self.change_job(row, |job, now| job.discard(Word::known(EXPIRED), now))
        } else if found.job.is_cancelling() {
            // An undo has failed. It is tried again, because a discard would skip it for good.
            self.update_job(row, |job, _| job.release_key_for_undos());
            self.replay(slot, id);
            Ok(())
        } else {
            self.cancel_job(row, false)
        };
        debug_assert!(ended.is_ok(), "the job has not ended");
    }

    /// Returns the time at which a queue has to discard its oldest quarantined job, and that job.
    fn quarantine_end(&self, id: QueueId) -> Option<(Timestamp, RowId)> {
        let seconds = self.queue(id)?.limits().quarantine_seconds?;
        let (since, row) = self.jobs.oldest_quarantined(self.home(id))?;
        Some((since.plus_seconds(seconds), row))
    }

    /// Sets the timer of a queue's quarantine, after its jobs or its limits have changed.
    pub(crate) fn time_quarantine(&mut self, id: QueueId) {
        let end = self.quarantine_end(id).map(|(at, _)| at);
        let (by_time, by_queue) = &mut self.quarantine_timers;
        if let Some(before) = by_queue.remove(&id) {
            by_time.remove(&(before, id));
        }
        if let Some(end) = end {
            by_time.insert((end, id));
            by_queue.insert(id, end);
        }
    }

    /// Panics if the timer of a queue's quarantine is wrong.
    pub(crate) fn check_lifetimes(&self) {
        for (id, queue) in &self.queues {
            if let Some((end, _)) = self.quarantine_end(*id) {
                let timer = self.quarantine_timers.1.get(id);
                assert_eq!(
                    timer,
                    Some(&end),
                    "the timer of the quarantine of {}",
                    queue.key()
                );
            }
        }
    }
}
