//! Job timers, which run on ticks: they start jobs whose `run_at` has passed, wake sleeping jobs, release blocked
//! groups, end lifetimes, advance bulk replays, and remove jobs that ended long ago.

use std::time::Duration;

use job_core::limits::{REMEMBERED_SECONDS, REPLAY_STEPS_MAX};
use job_core::{RowId, State};
use types::{QueueId, Timestamp};

use crate::messages::header::Delivery;
use crate::{JobSummary, Partition, legacy};

const REMEMBERED: Duration = Duration::from_secs(REMEMBERED_SECONDS as u64);
/// Maximum number of scheduled jobs that one command starts, of groups that it releases, and of ended jobs that it
/// removes.
const JOBS_MAX: u32 = 1_000;
/// Extra delay before old jobs are removed, so that one tick removes many together.
const FORGET_AFTER_SECONDS: u32 = 10;

impl Partition {
    /// Returns the next state clock time at which a tick has work to do for jobs.
    pub(crate) fn next_job_timer(&self) -> Option<Timestamp> {
        let forget = self
            .jobs
            .first_end()
            .map(|end| end.plus_seconds(REMEMBERED_SECONDS + FORGET_AFTER_SECONDS));
        forget
            .into_iter()
            .chain(self.jobs.next_replay().map(|(at, _)| at))
            .chain(self.next_throttle_timer())
            .chain(self.next_lifetime_end())
            .min()
    }

    pub(crate) fn run_job_timers(&mut self) {
        self.start_scheduled();
        self.wake_sleepers();
        self.release_groups(JOBS_MAX);
        self.end_lifetimes();
        self.run_replays();
        self.forget_jobs_before(self.clock.minus(REMEMBERED));
    }

    /// Ends the delay of jobs whose `run_at` has passed. This check uses the wall clock, because the delay timer uses
    /// the state clock, which stops during an outage.
    fn start_scheduled(&mut self) {
        for _ in 0..JOBS_MAX {
            let Some(row) = self.jobs.pop_start(self.wall) else {
                return;
            };
            let Some(slot) = row.slot.filter(|slot| self.is_live(*slot)) else {
                continue;
            };
            let header = self.slab.header(slot);
            // In a FIFO queue, the delay comes from the queue and not from `run_at`.
            if header.delivery == Delivery::Delayed && !self.queues[&header.queue].is_fifo() {
                self.show(slot);
            }
        }
    }

    fn run_replays(&mut self) {
        for _ in 0..REPLAY_STEPS_MAX {
            let Some((_, home)) = self.jobs.next_replay().filter(|(at, _)| *at <= self.clock) else {
                return;
            };
            let mut row = self.jobs.replay_candidate(home, self.level);
            if row
                .take_if(|row| {
                    self.is_unwanted(*row) || self.jobs.read(*row).job.is_too_old_to_replay(self.moment())
                })
                .is_some()
            {
                self.jobs.count_unwanted(home);
            }
            let row = row.filter(|row| !self.has_lost_key(home.queue, *row));
            let slot = row
                .and_then(|row| self.jobs.read(row).slot)
                .filter(|slot| self.is_live(*slot));
            slot.into_iter().for_each(|slot| self.replay(slot, home.queue));
            let accepts_path = self
                .jobs
                .replay(home)
                .is_some_and(|replay| replay.plan.accepts_path);
            if let Some(row) = slot.and(row).filter(|_| accepts_path) {
                self.update_job(row, |job, _| job.accept_path());
            }
            self.jobs.advance_replay(home, slot.and(row), self.clock);
            self.recount_jobs(home.queue);
        }
    }

    /// Returns whether a job is a quarantined child whose outcome its parent no longer needs. Bulk replays skip such
    /// jobs.
    pub(crate) fn is_unwanted(&self, row: RowId) -> bool {
        // Below level 23, a bulk replay skips no job.
        self.level >= legacy::LEVEL_23
            && self.jobs.state(row) == State::Quarantined
            && !self.jobs.is_wanted(row)
    }

    /// Removes up to [`JOBS_MAX`] jobs that ended before `before`, oldest first.
    pub(crate) fn forget_jobs_before(&mut self, before: Timestamp) {
        for home in self.jobs.forget_ended(before, JOBS_MAX) {
            self.recount_jobs(home.queue);
        }
        self.free_forgotten_outputs();
    }

    /// Returns the period before `now` within which ended jobs are still stored, so that a repeated submission is
    /// recognised.
    pub fn jobs_remembered(&self, now: Timestamp) -> Duration {
        self.jobs
            .remembers_since()
            .map_or(REMEMBERED, |since| now.since(since).min(REMEMBERED))
    }

    /// Returns a [`JobSummary`] of the jobs of a queue.
    pub fn job_summary(&self, queue: QueueId, now: Timestamp) -> Option<JobSummary> {
        let home = self.queue(queue).map(|_| self.home(queue))?;
        Some(JobSummary {
            home,
            counts: self.jobs.counts(home),
            remembered: self.jobs_remembered(now),
            replay: self.jobs.replay(home).cloned(),
        })
    }
}
