//! The commands that the owner proposes on its own, and the times at which the owner must wake up to propose them.

mod account_capacity;
mod eviction;

use std::time::Duration;

use queue_core::{Command, EntryEncoder};
use types::Timestamp;

use crate::owner::batch::Origin;
use crate::owner::state::Owner;
use crate::scheduler::{TICK_WORK, Work};

/// Minimum time since a job ended before the job may be forgotten to free memory.
const JOBS_KEPT: Duration = Duration::from_secs(3_600);
/// Minimum interval between two wake-ups of an idle partition to remove expired messages.
const CLEANUP_SECONDS: u32 = 10;

impl<R> Owner<R> {
    /// Returns the monotonic time at which the owner must run a step even if no new request arrives.
    pub fn next_wake(&self) -> Option<Duration> {
        if self.is_behind() {
            return Some(Duration::ZERO);
        }

        let mut deadline = self.deliveries.parked().next_deadline();
        if !self.job_waits.is_empty() {
            deadline = deadline.into_iter().chain(self.job_waits.next_deadline()).min();
        }
        if !self.leads || !self.may_step() {
            return deadline;
        }

        let must_forget = self.jobs_to_forget(self.partition.clock()).is_some();
        let has_work = must_forget || self.deliveries.has_work(&self.paused());
        let own = has_work.then_some(self.quiet_until).into_iter();
        let ticks_from = self.quiet_until.max(self.scheduler.ticks_paused_until());
        let alarm = self.deliveries.next_alarm().map(|at| self.clock.monotonic_at(at));

        own.chain(self.next_tick().map(|at| at.max(ticks_from)))
            .chain(alarm.map(|at| at.max(self.quiet_until)))
            .chain(self.deliveries.next_poll(self.monotonic))
            .chain(self.scheduler.pauses(self.monotonic).map(|(_, end)| end))
            .chain(self.next_schedule_wake())
            .chain(self.next_capacity_check())
            .chain(deadline)
            .min()
    }

    /// Ends the batch with the owner's own commands that are due. Returns whether a tick was added.
    pub(super) fn push_due_commands(
        &mut self,
        at: Timestamp,
        work: &mut Work,
        encoder: &mut EntryEncoder<'_>,
    ) -> bool {
        let has_tick = self.needs_tick(at, self.monotonic);
        if has_tick {
            self.cleanup_from = at.plus_seconds(CLEANUP_SECONDS);
            self.push(Command::Tick, Origin::Nobody, encoder);
            work.add(None, TICK_WORK);
        }

        if let Some(before) = self.jobs_to_forget(at) {
            self.push(Command::ForgetJobs { before }, Origin::Nobody, encoder);
        }
        has_tick
    }

    /// Returns the monotonic time of the next `Command::Tick`, which runs due timers. Returns `None` if no tick is
    /// needed, or while a tick is in flight.
    fn next_tick(&self) -> Option<Duration> {
        if self.batches.has_tick() {
            return None;
        }

        let has_work = !self.reads.is_empty() || self.partition.has_garbage();
        let work = has_work.then_some(Duration::ZERO);
        let due = if self.parked() > 0 {
            self.partition.next_due()
        } else {
            None
        };
        let cleanup = self.partition.next_expiry().map(|at| at.max(self.cleanup_from));

        let timers = due
            .into_iter()
            .chain(cleanup)
            .chain(self.next_ids_over())
            .chain(self.partition.next_task())
            .map(|at| self.clock.monotonic_at(at));
        work.into_iter().chain(timers).chain(self.next_start()).min()
    }

    /// Returns the time at which expired deduplication ids should be freed. If many ids are held, this does not wait
    /// for the next cleanup.
    fn next_ids_over(&self) -> Option<Timestamp> {
        let over = self.partition.next_ids_over()?;
        Some(if self.capacity.ids_are_many(&self.partition) {
            over
        } else {
            over.max(self.cleanup_from)
        })
    }

    /// Returns the cutoff time for forgetting finished jobs. Returns `None` if there is enough memory, or if no job
    /// ended before the cutoff.
    fn jobs_to_forget(&self, at: Timestamp) -> Option<Timestamp> {
        let before = at.minus(JOBS_KEPT);
        let is_due = self.partition.ledger().first_end()? <= before && self.monotonic >= self.quiet_until;
        (is_due && self.capacity.must_forget_jobs(&self.partition)).then_some(before)
    }

    /// Returns the monotonic time at which the next `run_at` of a job is reached.
    fn next_start(&self) -> Option<Duration> {
        let run_at = self.partition.ledger().next_start()?;
        let wait = Duration::from_millis(run_at.as_millis().saturating_sub(self.stepped.wall.as_millis()));
        Some(self.stepped.monotonic.saturating_add(wait))
    }

    fn needs_tick(&self, at: Timestamp, monotonic: Duration) -> bool {
        if self.batches.has_tick() || monotonic < self.scheduler.ticks_paused_until() {
            return false;
        }
        if !self.reads.is_empty() {
            return true;
        }

        let is_due = |time: Option<Timestamp>| time.is_some_and(|time| time <= at);
        let may_clean_up = at >= self.cleanup_from || !self.batches.open().is_empty();
        let is_needed = self.partition.has_garbage()
            || is_due(self.partition.next_task())
            || self.next_start().is_some_and(|start| start <= monotonic)
            || is_due(self.next_ids_over())
            || (self.parked() > 0 && is_due(self.partition.next_due()))
            || (is_due(self.partition.next_expiry()) && may_clean_up);
        is_needed && monotonic >= self.quiet_until
    }
}
