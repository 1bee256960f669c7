//! Ends the waits of workflow jobs, such as waits for a signal, a child or a time. Timeouts are recorded in deadline
//! order, and the first wait that ends wakes the job.

use std::collections::BTreeSet;

use job_core::{EventSource, Job, Order, PendingWait, Record, RowId, State, Verdict, Wait};
use types::Slot;

use crate::Partition;

/// Maximum number of jobs that one tick wakes.
const SLEEPERS_MAX: u32 = 1_000;

impl Partition {
    /// Returns a copy of a job with the deadlines of its waits adjusted to the current clock.
    pub(crate) fn job_with_dates(&self, row: RowId) -> Job {
        let mut job = self.jobs.read(row).job;
        job.follow_clock(self.moment());
        job
    }

    /// Ends the waits of a job that are satisfied or due, and resumes the job if it is suspended.
    pub(crate) fn end_waits(&mut self, row: RowId) {
        let job = self.job_with_dates(row);
        let verdict = self.settle_waits(row, &job, job.due_waits(self.wall));
        if let Some(slot) = self.jobs.read(row).slot.filter(|slot| self.is_live(*slot)) {
            self.apply_verdict(slot, verdict);
        }
    }

    /// Ends the wait that takes the events from `source`, if an event is the next outcome that the handler sees.
    pub(crate) fn offer_event(&mut self, row: RowId, source: &EventSource) {
        let job = self.jobs.read(row).job;
        if let Some(wait) = job.receiver(source)
            && self.first_over(&job).is_none()
            && let Some(event) = self.jobs.next_event(&job, wait)
        {
            self.jobs.bind_event(row, event, wait, self.wall);
            self.end_waits(row);
        }
    }

    /// Times out the first wait of a suspended job, even if the wait's deadline has not passed. The caller must make
    /// the job's message available.
    pub(crate) fn time_out_wait(&mut self, row: RowId) {
        if !self.jobs.has_families() || self.jobs.state(row) != State::Waiting {
            return;
        }
        let job = self.job_with_dates(row);
        let Some(first) = job.awaited() else {
            return;
        };

        // The wait may already be satisfied, because the job's last child may have ended earlier in this command.
        let due = if self.first_over(&job).is_some() {
            job.due_waits(self.wall)
        } else {
            let until = first.until().max(self.wall);
            &job.waits()[..job.waits().partition_point(|pending| pending.until() <= until)]
        };

        self.settle_waits(row, &job, due);
    }

    /// Calls [`Self::time_out_wait`] for the job in `slot`, if any. Needed before a delivery, because an operator can
    /// make a waiting job's message available.
    #[inline]
    pub(crate) fn time_out_wait_at(&mut self, slot: Slot) {
        if self.jobs.has_families()
            && let Some(row) = self.job_at_home(slot)
        {
            self.time_out_wait(row);
        }
    }

    /// Wakes the jobs that have a wait whose wall-clock deadline has passed. The timers of their messages are not
    /// enough, because the state clock stops during an outage and goes back in a restore.
    pub(super) fn wake_sleepers(&mut self) {
        for _ in 0..SLEEPERS_MAX {
            let Some(row) = self.jobs.next_timed_out_job(self.wall) else {
                return;
            };
            if self.jobs.live_home(row).is_some() {
                self.end_waits(row);
            } else {
                self.jobs.drop_waits(row);
            }
        }
    }

    /// Records the timeouts of the `due` waits, drops all finished waits, and wakes the job if it is suspended.
    fn settle_waits(&mut self, row: RowId, job: &Job, due: &[PendingWait]) -> Verdict {
        let happened = self.first_over(job).filter(|wait| wait.leaves_record());
        let timed_out = self.record_timeouts(row, job, due);

        // A wait that records nothing is the cause of the wake-up only if no other wait has ended.
        let retries: Vec<_> = due
            .iter()
            .map(|pending| &pending.wait)
            .filter(|wait| wait.is_for_retry())
            .collect();
        let unrecorded = job
            .waits()
            .iter()
            .map(|pending| &pending.wait)
            .find(|wait| wait.is_for_room() || wait.is_for_cancelled_children());
        let cause = happened
            .or(timed_out)
            .or(retries.first().copied())
            .or(unrecorded)
            .filter(|_| job.awaited().is_some());
        let has_timed_out = happened.is_none() && timed_out.is_some();

        let is_open = |pending: &&PendingWait| !self.jobs.is_wait_over(job, &pending.wait);
        let open: Vec<_> = job.waits().iter().filter(is_open).cloned().collect();
        self.update_job(row, |job, now| {
            if cause.is_some() || open.len() < job.waits().len() {
                job.clear_receivers();
            }
            job.end_backoffs(|step| retries.iter().any(|wait| wait.name == *step));
            job.keep_waits(open, now);
            cause.map_or(Verdict::Keep, |cause| job.wake(cause, has_timed_out, now))
        })
    }

    /// Returns the first pending wait of a job that is over.
    pub(crate) fn first_over<'a>(&self, job: &'a Job) -> Option<&'a Wait> {
        let mut waits = job.waits().iter().map(|pending| &pending.wait);
        waits.find(|wait| self.jobs.is_wait_over(job, wait))
    }

    /// Returns whether an event arrived for a wait before its deadline. Such a wait does not time out, although it may
    /// take the event only later.
    fn has_event_in_time(&self, job: &Job, pending: &PendingWait) -> bool {
        let event = self.jobs.next_event(job, &pending.wait);
        !job.is_stopping_work() && event.is_some_and(|event| event.accepted <= pending.until())
    }

    /// Records a timeout for each `due` wait that is not over, in order. Returns the first wait that timed out.
    pub(crate) fn record_timeouts<'a>(
        &mut self,
        row: RowId,
        job: &Job,
        due: &'a [PendingWait],
    ) -> Option<&'a Wait> {
        let mut timeouts = Vec::new();
        let mut keys = BTreeSet::new();

        for pending in due {
            // Skip this wait if an earlier wait for the same signal has just timed out.
            let is_closed = pending.wait.signal_key().is_some_and(|key| keys.contains(&key));
            if let Some(key) = pending.wait.timeout_key()
                && !is_closed
                && !self.jobs.is_wait_over(job, &pending.wait)
                && !self.has_event_in_time(job, pending)
                && keys.insert(key.clone())
            {
                timeouts.push((key, pending));
            }
        }

        let first = timeouts.first().map(|(_, pending)| &pending.wait);
        let mut sequences = self.take_sequences(row, timeouts.len());
        for (key, pending) in timeouts {
            let order = sequences.next().map(Order::new);
            self.record_part(row, (key, order), Record::TimedOut, pending.since);
        }
        first
    }
}
