//! The rule for data that makes way when memory or disk space is short. The state machine evicts only for quotas,
//! because it knows nothing about the machine.
//!
//! When an account that writes is close to being rejected, the dropped messages of all accounts are evicted first. Then
//! the account that uses the most gives up its unread default queues and its archives, if that frees space. No account
//! gives way to a larger one, which is rejected instead.

#[cfg(test)]
mod model;
#[cfg(test)]
mod test_server;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use admission::Resource;
use queue_core::{Command, Partition};
use types::TenantId;

use super::Capacity;
use crate::capacity::disk_space::SMALL_ACCOUNT_BYTES;
use crate::capacity::eviction_plan::{EvictionPlan, is_similar, message_bytes, queue_bytes};
use crate::capacity::footprint::Shortfall;
use crate::capacity::peaks::is_clearly_larger;
use crate::capacity::shares::{MESSAGE_MEMORY, State};
use crate::capacity::writers::{EVICTED_FOR, has_evictable_data};

/// Divisor `N`: evictions begin once an account's memory could not grow by `1/N`.
const HEADROOM_PARTS: u64 = 8;
/// Divisor `N`: an eviction for memory frees at least `1/N` of the writer's usage, so that most batches need none.
const EVICTED_PARTS_MAX: u64 = 64;

impl Capacity {
    /// Returns whether [`Self::take_evictions`] has an account to check.
    #[inline]
    pub(crate) fn has_unchecked_writers(&self) -> bool {
        !self.writers.unchecked.is_empty()
    }

    /// Returns the evictions for the next batch. The previous evictions must have been applied.
    pub(crate) fn take_evictions(&mut self, state: State<'_>) -> Vec<Command> {
        while let Some((writer, memory)) = self.writers.unchecked.pop_first() {
            for resource in EVICTED_FOR {
                let evictions = self.evict_for(state, resource, writer, memory);
                if !evictions.is_empty() {
                    // One batch may not free enough.
                    self.writers.unchecked.insert(writer, 0);
                    return evictions;
                }
            }

            if self.disk.awaits_evicted_bytes() {
                self.writers.deferred.insert(writer);
            }
        }
        Vec::new()
    }

    /// Returns whether `more` bytes fit into an account's share of memory once the dropped messages and archives that
    /// must make way for the account are evicted. The memory itself must be free already.
    #[cold]
    pub(super) fn fits_after_evictions(
        &self,
        resource: Resource,
        state: State<'_>,
        writer: TenantId,
        more: u64,
    ) -> bool {
        let partition = state.partition;
        let share = self.shares.of(resource, state, writer);
        if !has_evictable_data(partition)
            || !share.has_free(more)
            || self.writers.is_exhausted(resource, share.own)
        {
            return false;
        }

        let each = message_bytes(resource, MESSAGE_MEMORY, 0);
        let dropped = |tenant: TenantId| {
            let amount = partition.most_dropped(Some(tenant));
            amount.map_or(0, |amount| each * amount.messages)
        };
        let archived = |tenant: TenantId| each * partition.archived_messages(tenant);

        let mut of_others = 0;
        for tenant in partition.holders() {
            if tenant != writer && partition.serves(tenant) {
                let usage = self.usage(resource, state, tenant);
                let excess = usage.saturating_sub(dropped(tenant) + share.own);
                of_others += dropped(tenant) + archived(tenant).min(excess);
            }
        }

        let own = dropped(writer) + archived(writer);
        share.without(own, of_others).admit(more).is_ok()
    }

    /// Returns the evictions that free a resource for a writer, or none if the writer is not short of the resource.
    fn evict_for(
        &mut self,
        state: State<'_>,
        resource: Resource,
        writer: TenantId,
        memory: u64,
    ) -> Vec<Command> {
        let lacking = self.lacking(resource, state, writer, memory);
        if lacking == 0 {
            return Vec::new();
        }
        let usage = self.usage(resource, state, writer);
        if self.writers.is_exhausted(resource, usage) {
            return Vec::new();
        }

        let accounts = self.accounts_that_give_way(resource, state, writer);
        let largest = accounts.first().map_or(usage, |(bytes, _)| *bytes);
        let shortfall = if resource == Resource::Disk {
            self.disk.shortfall(state, &self.shares, writer, largest)
        } else {
            Shortfall::from_memory(lacking.max(usage / EVICTED_PARTS_MAX))
        };

        let mut plan = EvictionPlan::new(state, resource);
        let is_own_first = resource == Resource::ProcessMemory;
        let own_dropped = is_own_first.then(|| state.partition.most_dropped(Some(writer)));
        match own_dropped
            .flatten()
            .or_else(|| state.partition.most_dropped(None))
        {
            Some(dropped) if shortfall.of_dropped > 0 => plan.add_dropped(dropped, shortfall.of_dropped),
            Some(_) => {}
            None => self.add_largest_accounts(&mut plan, state, resource, &accounts, shortfall),
        }

        if plan.is_empty() && resource != Resource::ProcessMemory {
            self.writers.exhausted[resource as usize] = Some(usage);
        }
        if resource == Resource::Disk {
            self.disk.count_evicted(plan.freed());
            return plan.into_commands();
        }

        let commands = plan.into_commands();
        for command in &commands {
            if let Some(tenant) = state.partition.account_of(command) {
                self.memory.forget_peak(tenant);
            }
        }
        commands
    }

    /// Adds the evictions of the largest of `accounts` whose spare data frees space, and of those of a similar size.
    fn add_largest_accounts(
        &mut self,
        plan: &mut EvictionPlan<'_>,
        state: State<'_>,
        resource: Resource,
        accounts: &[(u64, TenantId)],
        shortfall: Shortfall,
    ) {
        let is_disk = resource == Resource::Disk;
        if shortfall.of_largest == 0 || (is_disk && has_little_on_disk(state.partition)) {
            return;
        }

        // The accounts of the other partitions are unknown here, so they count as one account.
        let largest = accounts.first().map_or(0, |(usage, _)| *usage);
        let largest = largest.max(self.shares.elsewhere(resource));

        let mut first: Option<u64> = None;
        for &(usage, tenant) in accounts {
            let leading = first.unwrap_or(usage);
            let is_smaller = is_clearly_larger(largest, leading);
            let wanted = if is_smaller {
                shortfall.of_smaller
            } else {
                shortfall.of_largest
            };
            if plan.is_complete(wanted) || !is_similar(usage, leading) {
                break;
            }

            plan.add_spare(tenant, wanted);
            if first.is_none() && !plan.is_empty() {
                first = Some(usage);
                if is_disk && is_smaller {
                    self.disk
                        .keep_from_larger(tenant, usage, shortfall.smaller_target);
                }
            }
        }
    }

    /// Returns the writer and the accounts that use at least as much, each with its usage, largest first.
    fn accounts_that_give_way(
        &self,
        resource: Resource,
        state: State<'_>,
        writer: TenantId,
    ) -> Vec<(u64, TenantId)> {
        let own = self.usage(resource, state, writer);
        // The process does not shrink when messages are evicted, so only the writer's own archives raise its limit.
        if resource == Resource::ProcessMemory {
            return vec![(own, writer)];
        }

        let holders = state.partition.holders();
        let mut accounts: Vec<_> = holders
            .map(|tenant| (self.usage(resource, state, tenant), tenant))
            .filter(|(usage, _)| *usage >= own)
            .collect();
        accounts.sort_unstable_by_key(|account| Reverse(*account));
        accounts
    }

    /// Returns the bytes of a resource that an account uses, including the data that can be evicted.
    fn usage(&self, resource: Resource, state: State<'_>, tenant: TenantId) -> u64 {
        if resource == Resource::Disk {
            self.disk.usage(state, tenant)
        } else if resource == Resource::ProcessMemory {
            state.partition.held(tenant).memory
        } else {
            self.shares.of(resource, state, tenant).own
        }
    }

    /// Returns the bytes of a resource that a writer lacks to grow with some headroom. For the disk, the result is an
    /// upper bound that takes no search.
    fn lacking(&self, resource: Resource, state: State<'_>, writer: TenantId, memory: u64) -> u64 {
        if resource == Resource::Disk {
            return self
                .disk
                .headroom_beside_jobs(state.partition)
                .lacking_beside_archives();
        }

        let usage = self.usage(resource, state, writer);
        let more = memory.max(usage / HEADROOM_PARTS);
        if resource != Resource::ProcessMemory {
            self.shares.of(resource, state, writer).lacking(more)
        } else if self.memory.is_exceeded_by(usage + more) {
            memory.max(1)
        } else {
            0
        }
    }
}

/// Returns whether all archives and unread default queues together are too small to free a file of the log.
fn has_little_on_disk(partition: &Partition) -> bool {
    let mut bytes = 0;
    partition.evictable_queues(None).all(|queue| {
        bytes += queue_bytes(Resource::Disk, queue);
        bytes <= SMALL_ACCOUNT_BYTES
    })
}
