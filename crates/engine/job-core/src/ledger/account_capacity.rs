//! The rules that let workflows finish when their account is full: which job may exceed the limits, and which parts are
//! evicted to free capacity.
//!
//! A family is a workflow's tree of jobs. Families would deadlock if each held only some of the capacity that it needs.
//! So within a leading family, one job at each nesting depth may exceed the limits. The deepest of these jobs can
//! finish, then its parent, and the parts of a succeeded job can be evicted.

use super::Ledger;
use super::wait_list::{ListedJobs, WaitListKey, is_orphan};
use crate::limits::{DEPTH_MAX, FORGOTTEN_PARTS_MAX};
use crate::{ForgetPhase, Home, Job, PartSearch, PartTotals, RowId, Seniority, State};

/// Maximum number of jobs to inspect per queue, when searching the capacity wait list for a workflow that can make
/// progress.
const SEARCHED_JOBS_MAX: usize = 256;

/// The degree to which a job may exceed the limits of its account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precedence {
    /// The job may not exceed the limits.
    Ordinary,
    /// The job may exceed the limits slightly, because its workflow is the first on the capacity wait list that can
    /// make progress.
    Next,
    /// The job may exceed the limits by as much as it needs to finish, because its workflow is first on the capacity
    /// wait list.
    Oldest,
}

/// The workflows (at most two) that may exceed an account's limits when the account is full, so that they can finish.
#[derive(Debug)]
pub struct Leaders<'a> {
    queues: Vec<&'a ListedJobs>,
    oldest: Option<u64>,
    /// Wait list rank of the first workflow that can make progress, which may be the same as `oldest`.
    next: Option<u64>,
}

impl Leaders<'_> {
    /// Returns the degree to which a job of this account may exceed the account's limits.
    pub fn precedence(&self, row: RowId, job: &Job) -> Precedence {
        let Some(&seniority) = job.extras().seniority.as_deref() else {
            return Precedence::Ordinary;
        };

        let start = (Seniority { job: 0, ..seniority }, RowId(0));
        let queues = self.queues.iter();
        let first_at_depth = queues.filter_map(|queue| queue.awake.range(start..).next()).min();

        if first_at_depth != Some(&(seniority, row)) {
            Precedence::Ordinary
        } else if self.oldest == Some(seniority.family) {
            Precedence::Oldest
        } else if self.next == Some(seniority.family) {
            Precedence::Next
        } else {
            Precedence::Ordinary
        }
    }

    /// Returns the first `max` jobs that wait for capacity.
    pub fn waiters(&self, max: usize) -> Vec<RowId> {
        let queues = self.queues.iter();
        let mut places: Vec<_> = queues.flat_map(|queue| queue.waiting.iter().take(max)).collect();
        places.sort_unstable();
        places.into_iter().take(max).map(|(_, row)| *row).collect()
    }
}

impl PartTotals {
    /// Returns how many children are queued, running or waiting.
    pub fn open_children(&self) -> u32 {
        let counts = State::ALL.into_iter().zip(self.children);
        counts
            .filter(|(state, _)| state.is_open())
            .map(|(_, count)| count)
            .sum()
    }
}

impl Ledger {
    /// Returns whether any job waits for capacity.
    #[inline]
    pub const fn has_room_waiters(&self) -> bool {
        self.wait_list.waiting > 0
    }

    /// Returns the queues that have jobs on the capacity wait list. A job stays listed after its wait ends, as long as
    /// the job still has workflow parts.
    pub fn listed_queues(&self) -> impl Iterator<Item = Home> {
        let homes = self.wait_list.listed.keys().copied();
        homes.filter(|home| self.tallies.contains_key(home))
    }

    /// Returns the queues that have succeeded jobs with parts that can be evicted.
    pub fn queues_with_finished_workflows(&self) -> impl Iterator<Item = Home> {
        let homes = self.wait_list.finished.keys().copied();
        homes.filter(|home| self.tallies.contains_key(home))
    }

    /// Returns the workflows that may exceed the limits of a full account. `homes` are the account's queues from
    /// [`Ledger::listed_queues`].
    pub fn leaders(&self, homes: &[Home]) -> Leaders<'_> {
        let queues: Vec<_> = homes
            .iter()
            .filter_map(|home| self.wait_list.listed.get(home))
            .collect();

        let first_at_work = |queue: &ListedJobs| {
            let mut places = queue.awake.iter().take(SEARCHED_JOBS_MAX).copied();
            places.find(|(_, row)| self.can_progress(*row))
        };
        let family = |(seniority, _): WaitListKey| seniority.family;

        Leaders {
            oldest: queues
                .iter()
                .filter_map(|queue| queue.open.first().copied())
                .min()
                .map(family),
            next: queues.iter().copied().filter_map(first_at_work).min().map(family),
            queues,
        }
    }

    /// Returns whether a job can make progress. Returns false for a waiting job whose open children (at least one) are
    /// all waiting too, because such a job may stay blocked for days.
    fn can_progress(&self, row: RowId) -> bool {
        let job = self.read(row).job;
        let totals = self.part_totals(&job);
        let waiting = totals.children[State::Waiting as usize];
        job.state != State::Waiting || waiting == 0 || waiting < totals.open_children()
    }

    /// Adds a job that has begun to wait for capacity to the wait list, unless the job is already listed. The job's
    /// ancestors are added too, so that the workflow keeps its position after the job ends.
    pub fn join_wait_list(&mut self, id: RowId) {
        let job = self.read(id).job;
        if job.awaited_room().is_none() || job.extras().seniority.is_some() {
            return;
        }

        let lineage = std::iter::successors(Some((id, job)), |(_, child)| self.open_parent(child));
        let lineage: Vec<_> = lineage.take(usize::from(DEPTH_MAX) + 1).collect();
        let places = lineage
            .iter()
            .filter_map(|(_, job)| job.extras().seniority.as_deref());
        let known = places.map(|seniority| seniority.family).min();

        let number = self.next_number();
        for (row, job) in lineage.iter().filter(|(_, job)| job.extras().seniority.is_none()) {
            let parent = job.workflow().and_then(|workflow| workflow.parent.as_ref());
            let seniority = Seniority {
                family: known.unwrap_or(number),
                height: DEPTH_MAX.saturating_sub(parent.map_or(0, |parent| parent.depth)),
                job: number,
            };
            self.rewrite(*row, |job| job.extras_mut().seniority = Some(Box::new(seniority)));
            self.changed_queues.push(self.home(*row));
        }
    }

    fn open_parent(&self, child: &Job) -> Option<(RowId, Job)> {
        let row = self.families.parent(child.part()?.0)?;
        self.live_home(row)?;
        self.state(row).is_open().then(|| (row, self.read(row).job))
    }

    /// Returns the first `max` jobs in these queues whose parts can be evicted: partly evicted jobs first, then the
    /// others in the order in which they ended.
    pub fn finished_workflows(&self, homes: &[Home], max: usize) -> Vec<RowId> {
        let queues = homes.iter().filter_map(|home| self.wait_list.finished.get(home));
        let mut finished: Vec<_> = queues.flat_map(|queue| queue.iter().take(max)).collect();
        finished.sort_unstable();
        finished.into_iter().take(max).map(|(_, _, row)| *row).collect()
    }

    /// Evicts up to [`FORGOTTEN_PARTS_MAX`] parts of a succeeded job. Such a job cannot be replayed, so no handler
    /// reads the parts again.
    ///
    /// If `id` is an ended child whose parent has dropped its parts, the child itself is evicted.
    pub fn forget_parts(&mut self, id: RowId) {
        let parent = self.read(id);
        self.changed_queues.push(parent.home);

        if is_orphan(&parent.job) {
            self.free(id);
            return;
        }
        if parent.job.state != State::Succeeded || parent.job.family().is_none() {
            return;
        }

        let search = PartSearch::default();
        let spent = self
            .parts(&parent.job, &search)
            .filter(|part| self.is_spent(*part));
        let spent: Vec<_> = spent.take(FORGOTTEN_PARTS_MAX + 1).collect();
        for part in spent.iter().take(FORGOTTEN_PARTS_MAX) {
            let home = self.free(*part).home;
            if self.changed_queues.last() != Some(&home) {
                self.changed_queues.push(home);
            }
        }

        let is_done = spent.len() <= FORGOTTEN_PARTS_MAX;
        let keeps_parts = self.part_totals(&parent.job).count() > 0;
        self.rewrite(id, |job| {
            let extras = job.extras_mut();
            extras.forgetting = Some(if is_done {
                ForgetPhase::Done
            } else {
                ForgetPhase::Begun
            });
            extras.seniority.take_if(|_| !keeps_parts);
        });
    }

    /// Returns whether a part can be evicted, because only its parent could still need the part. A child with a
    /// client-chosen id must be kept, so that a duplicate submission does not run.
    fn is_spent(&self, part: RowId) -> bool {
        let job = self.read(part).job;
        let is_spent_child =
            job.has_ended() && job.extras().has_random_id && self.part_totals(&job).count() == 0;
        self.live_home(part).is_some() && (job.is_record() || is_spent_child)
    }
}
