//! Workflow jobs that wait for capacity in their account. To avoid deadlock, jobs with precedence (those first
//! on the wait list) may exceed the message and byte quotas by a limited overdraft.
//!
//! The partition's owner decides when waiting jobs wake and when workflow parts are removed, because only the owner
//! knows the free memory and disk space.

use std::collections::BTreeMap;

use job_core::limits::PARTS_PER_CALL_MAX;
use job_core::{Home, Job, JobId, Precedence, RowId};
use types::{QueueId, TenantId};

use crate::{Partition, QueueError, Quota};

/// Divisor for the overdraft: a job with precedence may add a batch of up to `quota / OVERDRAFT_PARTS` children beyond
/// the message quota. One such batch at each workflow nesting depth adds up to one whole quota.
const OVERDRAFT_PARTS: u64 = 8;
/// Memory used by a child job with a short payload, including its message.
pub const CHILD_BYTES: u64 = 1_024;
/// Upper bound of [`Partition::children_worth_waking`]: a fifth of the largest gather (batch of child jobs).
const WAKING_CHILDREN_MAX: u64 = 2_000;

/// A job that waits for capacity in its account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomWaiter {
    /// The job's row in the ledger.
    pub row: RowId,
    /// The job's queue.
    pub queue: QueueId,
    /// The job's id.
    pub id: JobId,
    /// Size in bytes of the result that the job is waiting to store, or `None` if the job is waiting to add children.
    pub bytes: Option<u32>,
    /// The job's precedence, which determines how far it may exceed the limits.
    pub precedence: Precedence,
    /// Number of the job's workflow parts (steps, children, signals and timers).
    pub parts: u32,
    /// Number of the job's children that are queued, running or waiting.
    pub open_children: u32,
}

impl Partition {
    /// Groups queues by account.
    pub fn by_account(&self, homes: impl Iterator<Item = Home>) -> BTreeMap<TenantId, Vec<Home>> {
        let mut accounts: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (home, queue) in homes.filter_map(|home| Some((home, self.queue(home.queue)?))) {
            accounts.entry(queue.key().tenant).or_default().push(home);
        }
        accounts
    }

    /// Returns the first `max` jobs that wait for capacity. `homes` are one account's queues, from
    /// `Ledger::listed_queues`.
    pub fn room_waiters(&self, homes: &[Home], max: usize) -> Vec<RoomWaiter> {
        let leaders = self.jobs.leaders(homes);
        let waiter = |row| {
            let found = self.jobs.read(row);
            let totals = self.jobs.part_totals(&found.job);
            RoomWaiter {
                row,
                queue: found.home.queue,
                bytes: found.job.awaited_room().filter(|bytes| *bytes > 0),
                precedence: leaders.precedence(row, &found.job),
                parts: totals.count(),
                open_children: totals.open_children(),
                id: found.job.spec.id,
            }
        };
        leaders.waiters(max).into_iter().map(waiter).collect()
    }

    /// Returns the [`Precedence`] of a job, which determines how far the job may exceed its account's limits.
    pub fn precedence(&self, tenant: TenantId, row: RowId, job: &Job) -> Precedence {
        if job.extras().seniority.is_none() {
            return Precedence::Ordinary;
        }
        let is_own = |home: &Home| {
            self.queue(home.queue)
                .is_some_and(|queue| queue.key().tenant == tenant)
        };
        let homes: Vec<_> = self.jobs.listed_queues().filter(is_own).collect();
        self.jobs.leaders(&homes).precedence(row, job)
    }

    /// Returns the number of children for which an account needs free capacity before a waiting parent is woken. A
    /// parent rebuilds all its children on each delivery, so each delivery should be able to add many.
    pub fn children_worth_waking(&self, tenant: TenantId) -> u64 {
        let by_messages = self.accounts.messages_max(tenant).unwrap_or(u64::MAX);
        let by_bytes = self.bytes_max(tenant).unwrap_or(u64::MAX) / CHILD_BYTES;
        (by_messages.min(by_bytes) / 2).clamp(1, WAKING_CHILDREN_MAX)
    }

    /// Returns the maximum size of one batch of children that a job with precedence may add beyond the quotas.
    pub fn children_batch(&self, tenant: TenantId) -> u64 {
        let max = self.accounts.messages_max(tenant).unwrap_or(u64::MAX);
        (max / OVERDRAFT_PARTS).clamp(1, PARTS_PER_CALL_MAX as u64)
    }

    /// Rejects `children` new children with `bytes` of payload if they would exceed the account's quotas.
    ///
    /// Parent jobs may fill the quotas themselves, and cannot finish without their children. A job with precedence may
    /// therefore add one batch beyond the quotas, and another batch once all its children have ended.
    pub fn check_children(
        &self,
        tenant: TenantId,
        parent: RowId,
        children: u64,
        bytes: u64,
    ) -> Result<(), QueueError> {
        let verdict = self.check_quota(tenant, Quota::Messages, children);
        let verdict = verdict.and_then(|()| self.check_quota(tenant, Quota::Bytes, bytes));
        if verdict.is_ok() || children > self.children_batch(tenant) {
            return verdict;
        }

        let job = self.jobs.read(parent).job;
        let may_overdraw = match self.precedence(tenant, parent, &job) {
            Precedence::Ordinary => false,
            // Cap the total at twice the quota. Otherwise one workflow after another could add a batch of children that
            // then sleep.
            Precedence::Next => {
                let wanted = self.usage(tenant).messages + children;
                self.accounts
                    .messages_max(tenant)
                    .is_none_or(|max| wanted <= max.saturating_mul(2))
            }
            Precedence::Oldest => true,
        };

        if may_overdraw && self.jobs.part_totals(&job).open_children() == 0 {
            return Ok(());
        }
        verdict
    }

    /// Wakes a job if it is still waiting for capacity.
    pub(crate) fn wake_for_room(&mut self, row: RowId) {
        if self.jobs.read(row).job.awaited_room().is_some() {
            self.end_waits(row);
        }
    }

    /// Frees capacity by removing some workflow parts of a job that has succeeded.
    pub(crate) fn forget_parts(&mut self, row: RowId) {
        self.jobs.forget_parts(row);
        self.free_forgotten_outputs();
    }
}
