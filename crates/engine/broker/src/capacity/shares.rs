//! Measures the usage of each stored resource, by one account and by all accounts, across all partitions of the
//! process.
//!
//! An account lives in one partition, so the account's usage is counted there. Each owner publishes its totals after a
//! turn, and adds the other owners' published totals to the current counters of its own state.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use admission::{LONG_POLLS_MAX, Meters, Resource, Rule, Shortage};
use queue_core::{Footprint, Partition};
use types::{TenantId, Timestamp};

use crate::capacity::limits::HeldLimits;
use crate::store::Contents;

/// Memory reserved for each job that may still be quarantined when its retention ends, because a quarantine cannot be
/// rejected.
pub(super) const QUARANTINE_BYTES: u64 = 128;
/// Snapshot bytes per message: a header, the location of the message's content, and a little overhead.
pub(super) const MESSAGE_SNAPSHOT_BYTES: u64 = 136;
/// Memory counted per message. An account's remaining memory belongs to ids, groups, jobs, queues and queue tags.
pub(super) const MESSAGE_MEMORY: u64 = 256;
/// Bytes that a free slot uses in a snapshot.
const FREE_SLOT_BYTES: u64 = 24;

/// The resources whose usage is read from the partition's counters. A new resource needs an arm in `Shares::count`, and
/// a check where the resource is used.
const COUNTED: [Resource; 7] = [
    Resource::Queues,
    Resource::QueueNames,
    Resource::Webhooks,
    Resource::DeduplicationIds,
    Resource::StateMemory,
    Resource::SnapshotMemory,
    Resource::JobMemory,
];

/// The sums of the usage that all owners of a process have published, by resource.
#[derive(Debug, Default)]
pub(crate) struct Totals([AtomicU64; Resource::COUNT]);

/// A view of a partition's state and contents.
#[derive(Debug, Clone, Copy)]
pub(crate) struct State<'a> {
    pub(crate) partition: &'a Partition,
    pub(crate) contents: &'a Contents,
    /// The state clock.
    pub(crate) now: Timestamp,
}

/// The usage of a resource by one account and by all accounts, with the resource's sharing rule.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    rule: Rule,
    pub(super) own: u64,
    pub(super) all: u64,
}

impl Share {
    pub(super) fn admit(self, more: u64) -> Result<(), Shortage> {
        self.rule.admit(self.all, self.own, more)
    }

    /// Returns the bytes that other accounts must free before the account may add `more`.
    pub(super) fn lacking(self, more: u64) -> u64 {
        self.rule.lacking(self.all, self.own, more)
    }

    /// Returns whether `more` bytes are free, regardless of the account's share.
    pub(super) fn has_free(self, more: u64) -> bool {
        self.all + more <= self.rule.capacity()
    }

    /// Returns the share as if the account held `own` bytes less, and the other accounts `others` less.
    pub(super) fn without(self, own: u64, others: u64) -> Self {
        let own = own.min(self.own);
        Self {
            own: self.own - own,
            all: self.all.saturating_sub(own + others),
            ..self
        }
    }

    /// Returns whether the account may add `more` when `allowed` bytes of its usage are exempt from its share. Always
    /// false if total usage would exceed seven eighths of the capacity, because the rest is kept for other accounts.
    pub(super) fn admits_beyond(self, more: u64, allowed: u64) -> bool {
        self.all + more <= self.rule.capacity() / 8 * 7 && self.without(allowed, 0).admit(more).is_ok()
    }

    /// Returns whether the account would exceed its share with a usage of `own`.
    pub(super) fn is_exceeded_by(self, own: u64) -> bool {
        self.rule.admit(self.all, own, 0).is_err()
    }
}

/// Measures the shares of one partition's accounts.
#[derive(Debug)]
pub(super) struct Shares {
    limits: HeldLimits,
    totals: Arc<Totals>,
    /// This partition's part of `totals`.
    published: [u64; Resource::COUNT],
}

impl Shares {
    pub(super) fn new(limits: HeldLimits, totals: Arc<Totals>) -> Self {
        let published = [0; Resource::COUNT];
        Self {
            limits,
            totals,
            published,
        }
    }

    pub(super) fn limits(&self) -> &HeldLimits {
        &self.limits
    }

    /// Returns the usage of a resource by the other partitions.
    pub(super) fn elsewhere(&self, resource: Resource) -> u64 {
        self.totals.0[resource as usize].load(Ordering::Relaxed) - self.published[resource as usize]
    }

    fn share(&self, resource: Resource, (limit, local, own): (u64, u64, u64)) -> Share {
        let rule = resource.rule(limit);
        let all = local + self.elsewhere(resource);
        Share { rule, own, all }
    }

    /// Returns an account's share of one of the `COUNTED` resources.
    pub(super) fn of(&self, resource: Resource, state: State<'_>, tenant: TenantId) -> Share {
        self.share(resource, self.count(resource, state, tenant))
    }

    /// Returns an account's share of long polls. `local` polls wait in this partition, and `own` of those belong to the
    /// account.
    pub(super) fn of_polls(&self, local: u64, own: u64) -> Share {
        self.share(Resource::LongPolls, (LONG_POLLS_MAX, local, own))
    }

    /// Returns the limit of a resource, the usage by this partition, and the usage by the account.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most resources are not stored")]
    fn count(&self, resource: Resource, state: State<'_>, tenant: TenantId) -> (u64, u64, u64) {
        let limits = &self.limits;
        let partition = state.partition;
        let all = || partition.held_by_all();
        let own = || partition.held(tenant);

        match resource {
            Resource::Queues => {
                let (all, own) = partition.queues_and_topics(tenant);
                (limits.queues_max, all, own)
            }

            // A deleted queue's name is kept for a minute. Count existing queues too, because their deletion cannot be
            // rejected.
            Resource::QueueNames => {
                let (all, own) = partition.queues_and_topics(tenant);
                let (all_deleted, own_deleted) = partition.deleted_queues(tenant, state.now);
                (limits.queues_max, all + all_deleted, own + own_deleted)
            }

            // Webhooks have their own limit because a webhook outlives its queue. An account could otherwise add any
            // number of webhooks by deleting the queues.
            Resource::Webhooks => (limits.queues_max, all().webhooks, own().webhooks),
            Resource::DeduplicationIds => (limits.ids_max, all().ids, own().ids),

            Resource::StateMemory => {
                let (all_jobs, own_jobs) = partition.live_jobs(tenant);
                let all = all().memory + all_jobs * QUARANTINE_BYTES;
                (limits.memory_max, all, own().memory + own_jobs * QUARANTINE_BYTES)
            }

            // Snapshots need memory too: changed data is copied while a snapshot is written, and the whole state is
            // copied when a node sends or receives a snapshot.
            Resource::SnapshotMemory => {
                let own = snapshot_bytes_of(partition, tenant);
                (limits.process_memory_max, snapshot_bytes(partition), own)
            }

            Resource::JobMemory => {
                let all = partition.ledger().memory_bytes() as u64;
                (limits.jobs_memory_max, all, partition.held_by_jobs(tenant))
            }

            _ => unreachable!("the state does not count {resource:?}"),
        }
    }

    /// Returns whether another account has a queue, or could create a queue.
    pub(super) fn has_neighbours(&self, partition: &Partition, tenant: TenantId) -> bool {
        partition.queue_count() as u64 > partition.usage(tenant).queues
            || self.limits.configured.has_other_than(tenant)
            || partition.manages_other_than(tenant)
            || self.elsewhere(Resource::Queues) > 0
    }

    /// Publishes the state's counters and the number of long polls to the other partitions and to the meters.
    pub(super) fn publish_counted(&mut self, state: State<'_>, polls: u64, meters: &Meters) {
        // Only the totals are published, so any account will do.
        let counts = COUNTED.map(|resource| (resource, self.count(resource, state, TenantId::DEV)));
        let polls = (Resource::LongPolls, (LONG_POLLS_MAX, polls, 0));
        for (resource, (limit, local, _)) in counts.into_iter().chain([polls]) {
            let all = self.publish(resource, local);
            meters.record(resource, all, resource.rule(limit).capacity());
        }
    }

    /// Publishes this partition's usage of a resource, and returns the usage by all partitions.
    pub(super) fn publish(&mut self, resource: Resource, local: u64) -> u64 {
        let change = local.wrapping_sub(std::mem::replace(&mut self.published[resource as usize], local));
        if change != 0 {
            self.totals.0[resource as usize].fetch_add(change, Ordering::Relaxed);
        }
        local + self.elsewhere(resource)
    }
}

impl Drop for Shares {
    fn drop(&mut self) {
        for resource in Resource::all() {
            self.publish(resource, 0);
        }
    }
}

/// Returns the estimated size of a snapshot in bytes.
pub(crate) fn snapshot_bytes(partition: &Partition) -> u64 {
    let slots = partition.slots() as u64;
    let free = partition.free_slots() as u64;
    stored_bytes(slots - free, partition.held_by_all()) + free * FREE_SLOT_BYTES
}

/// Returns the estimated size of an account's part of a snapshot, in bytes.
pub(super) fn snapshot_bytes_of(partition: &Partition, tenant: TenantId) -> u64 {
    let messages = partition.usage(tenant).messages
        + partition.archived_messages(tenant)
        + partition.dropped_messages(tenant);
    stored_bytes(messages, partition.held(tenant))
}

fn stored_bytes(messages: u64, held: Footprint) -> u64 {
    let rest = held.memory.saturating_sub(messages * MESSAGE_MEMORY);
    messages * MESSAGE_SNAPSHOT_BYTES + rest.max(held.ids * 64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_include_the_usage_of_other_partitions_until_they_are_dropped() {
        let totals = Arc::default();
        let meters = Meters::default();
        let partition = Partition::default();
        let contents = &Contents::default();
        let now = Timestamp::ZERO;
        let state = State {
            partition: &partition,
            contents,
            now,
        };
        let [mut one, mut other] = [(); 2].map(|()| Shares::new(HeldLimits::NONE, Arc::clone(&totals)));
        one.publish_counted(state, 5, &meters);
        for polls in [70, 30] {
            other.publish_counted(state, polls, &meters);
            assert_eq!(one.of_polls(6, 1).all, polls + 6);
            assert_eq!(meters.read(Resource::LongPolls).used, polls + 5);
        }
        drop(other);
        assert_eq!(one.of_polls(6, 1).all, 6);
    }
}
