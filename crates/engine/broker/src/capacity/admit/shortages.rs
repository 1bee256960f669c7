//! Admission for accounts that are short of capacity: the commands still allowed, and whether a job that waits for
//! capacity can continue.

use std::ops::Add;

use queue_core::{CHILD_BYTES, Command, Footprint, Partition, RoomWaiter};
use types::{QueueId, TenantId};

use super::{Capacity, Refusal, check_twice_quota};
use crate::capacity::allowance::Allowance;
use crate::capacity::shares::State;

/// The child jobs and result bytes that a job waiting for capacity is expected to add.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Need {
    children: u64,
    result_bytes: u64,
}

impl Need {
    pub(crate) const fn children(children: u64) -> Self {
        Self {
            children,
            result_bytes: 0,
        }
    }

    pub(crate) fn result(bytes: u32) -> Self {
        Self {
            children: 0,
            result_bytes: bytes.into(),
        }
    }

    fn held(self) -> Footprint {
        let memory = self.children * CHILD_BYTES;
        Footprint {
            bytes: memory + self.result_bytes,
            memory,
            ..Footprint::default()
        }
    }
}

impl Add for Need {
    type Output = Self;

    fn add(self, more: Self) -> Self {
        Self {
            children: self.children + more.children,
            result_bytes: self.result_bytes + more.result_bytes,
        }
    }
}

impl Capacity {
    #[inline]
    pub(crate) fn has_shortages(&self) -> bool {
        !self.shortages.is_empty()
    }

    pub(crate) fn short_accounts(&self) -> Vec<TenantId> {
        self.shortages.keys().copied().collect()
    }

    pub(crate) fn end_shortage(&mut self, tenant: TenantId) {
        self.shortages.remove(&tenant);
    }

    /// Returns whether the account's shortage continues: one new job plus the last rejected addition still do not fit,
    /// and forgetting finished jobs could free capacity, now or later.
    pub(crate) fn is_still_short(&mut self, state: State<'_>, tenant: TenantId, can_free_more: bool) -> bool {
        let mut wanted = Need::children(1).held();
        if let Some(last) = self.shortages.get_mut(&tenant) {
            wanted += *last;
            // Nothing more can be freed, so drop the rejected addition from the target: it may never fit. Otherwise
            // every workflow that finishes from now on would be forgotten early.
            if !can_free_more {
                *last = Footprint::default();
            }
        }

        let may_finish_more = state.partition.open_jobs(tenant) > 0;
        (can_free_more || may_finish_more)
            && !self.has_room_for_jobs(state, tenant, wanted, Allowance::default())
    }

    /// Returns whether a job that waits for capacity could add `need` now. If not, records a shortage for the job's
    /// account.
    pub(crate) fn has_room_for_waiter(
        &mut self,
        state: State<'_>,
        tenant: TenantId,
        waiter: &RoomWaiter,
        need: Need,
    ) -> bool {
        let partition = state.partition;
        let allowance = Allowance::for_job(partition, self.limits(), tenant, waiter.precedence);

        let (has_room, own_need) = match waiter.bytes {
            Some(bytes) => (
                !self.disk.is_full()
                    && !self.disk.outgrows_share(state, &self.shares, tenant)
                    && self.check_job_memory(state, tenant, allowance).is_ok()
                    && check_twice_quota(partition, tenant, need.held().bytes, allowance).is_ok(),
                Need::result(bytes),
            ),
            None => (
                partition
                    .check_children(tenant, waiter.row, need.children, 0)
                    .is_ok()
                    && self.has_room_for_jobs(state, tenant, need.held(), allowance),
                Need::children(partition.children_worth_waking(tenant)),
            ),
        };

        if !has_room {
            self.shortages.insert(tenant, own_need.held());
        }
        has_room
    }

    fn has_room_for_jobs(
        &mut self,
        state: State<'_>,
        tenant: TenantId,
        added: Footprint,
        allowance: Allowance,
    ) -> bool {
        !self.disk.is_full()
            && !self.disk.exceeds_share(state, &self.shares, tenant)
            && !self.exceeds_job_share(state, tenant, allowance)
            && self.check_job_memory(state, tenant, allowance).is_ok()
            && self.check_held(state, tenant, added, allowance).is_ok()
    }

    /// Checks a rejected command again, this time with the command's [`Allowance`], if it has one. Also records that
    /// the account is short of capacity.
    #[cold]
    pub(super) fn check_with_allowance(
        &mut self,
        state: State<'_>,
        command: &Command,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let partition = state.partition;
        if !has_workflows(partition) {
            return Err(refusal);
        }

        if let Some((tenant, added)) = partition.addition(command) {
            self.shortages.insert(tenant, added);
        }

        let Some(tenant) = partition.changes_jobs_of(command) else {
            return Err(refusal);
        };
        self.shortages.entry(tenant).or_default();

        match Allowance::for_command(partition, self.limits(), tenant, command) {
            allowance if allowance == Allowance::default() => Err(refusal),
            allowance => self.check(state, command, allowance),
        }
    }

    /// Checks a rejected receive again, this time with the [`Allowance`] (extra capacity) that workers get. Also
    /// records that the account is short of capacity.
    #[cold]
    pub(super) fn check_claim_with_allowance(
        &mut self,
        state: State<'_>,
        queue: QueueId,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let partition = state.partition;
        if !has_workflows(partition) {
            return Err(refusal);
        }
        let Some(found) = partition.queue(queue) else {
            return Err(refusal);
        };

        let tenant = found.key().tenant;
        self.shortages.entry(tenant).or_default();
        let allowance = Allowance::for_workers(partition, self.limits(), tenant);
        self.check_job_growth(state, queue, allowance)
    }
}

/// Returns whether the partition has workflows that could wait for capacity, or that could be forgotten to free
/// capacity.
fn has_workflows(partition: &Partition) -> bool {
    let ledger = partition.ledger();
    ledger.has_families() || ledger.queues_with_finished_workflows().next().is_some()
}
