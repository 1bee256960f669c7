//! What an account and all accounts hold of each stored resource, over all partitions of the process.
//!
//! An account lives in one partition, so what it holds is counted there. Each owner publishes its totals after a turn, and adds what
//! the others have published to what its own state counts now.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use admission::{LONG_POLLS_MAX, Meters, Resource, Rule};
use queue_core::{Held, Partition};
use types::{TenantId, Timestamp};

use crate::capacity::limits::HeldLimits;
use crate::store::Contents;

/// What is reserved for each job that retention can still quarantine, as nobody can refuse that.
pub(super) const QUARANTINE_BYTES: u64 = 128;
/// What a slot takes of a snapshot after its message has gone.
const FREE_SLOT_BYTES: u64 = 24;

/// The sums of what the owners of a process have published, by resource.
#[derive(Debug, Default)]
pub(crate) struct Totals([AtomicU64; Resource::COUNT]);

/// What a partition stores.
#[derive(Debug, Clone, Copy)]
pub(crate) struct State<'a> {
    pub(crate) partition: &'a Partition,
    pub(crate) contents: &'a Contents,
}

/// What one account and all accounts hold of a resource, and its rule.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    pub(super) resource: Resource,
    pub(super) rule: Rule,
    pub(super) own: u64,
    pub(super) all: u64,
    /// The part of `all` that is in this partition.
    local: u64,
}

impl Share {
    /// Whether the account has more than its share if it counts as holding so much.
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

    /// Returns what the other partitions hold.
    pub(super) fn elsewhere(&self, resource: Resource) -> u64 {
        self.totals.0[resource as usize].load(Ordering::Relaxed) - self.published[resource as usize]
    }

    fn share(&self, resource: Resource, limit: u64, (local, own): (u64, u64)) -> Share {
        let (rule, all) = (resource.rule(limit), local + self.elsewhere(resource));
        Share {
            resource,
            rule,
            own,
            all,
            local,
        }
    }

    pub(super) fn queues(&self, partition: &Partition, tenant: TenantId) -> Share {
        self.share(
            Resource::Queues,
            self.limits.queues_max,
            partition.queues_and_topics(tenant),
        )
    }

    /// The state keeps the name of a deleted queue for a minute. No delete can be refused, so the names of existing queues count too.
    pub(super) fn names(&self, partition: &Partition, tenant: TenantId, now: Timestamp) -> Share {
        let (all, own) = partition.queues_and_topics(tenant);
        let (all_deleted, own_deleted) = partition.deleted_queues(tenant, now);
        self.share(
            Resource::QueueNames,
            self.limits.queues_max,
            (all + all_deleted, own + own_deleted),
        )
    }

    /// A webhook outlives its queue, so an account could otherwise add any number by deleting their queues.
    pub(super) fn webhooks(&self, partition: &Partition, tenant: TenantId) -> Share {
        let held = (partition.held_by_all().webhooks, partition.held(tenant).webhooks);
        self.share(Resource::Webhooks, self.limits.queues_max, held)
    }

    pub(super) fn ids(&self, partition: &Partition, tenant: TenantId) -> Share {
        let held = (partition.held_by_all().ids, partition.held(tenant).ids);
        self.share(Resource::DeduplicationIds, self.limits.ids_max, held)
    }

    pub(super) fn memory(&self, partition: &Partition, tenant: TenantId) -> Share {
        let (all_jobs, own_jobs) = partition.live_jobs(tenant);
        let all = partition.held_by_all().memory + all_jobs * QUARANTINE_BYTES;
        let own = partition.held(tenant).memory + own_jobs * QUARANTINE_BYTES;
        self.share(Resource::StateMemory, self.limits.memory_max, (all, own))
    }

    /// The process needs memory for its state twice: while a snapshot is written, whatever changes is copied, and so is all of it when
    /// a node sends or receives one.
    pub(super) fn snapshot(&self, partition: &Partition, tenant: TenantId) -> Share {
        let held = (snapshot_bytes(partition), snapshot_bytes_of(partition, tenant));
        self.share(Resource::SnapshotMemory, self.limits.process_memory_max, held)
    }

    pub(super) fn jobs(&self, partition: &Partition, tenant: TenantId) -> Share {
        let held = (
            partition.ledger().memory_bytes() as u64,
            partition.held_by_jobs(tenant),
        );
        self.share(Resource::JobMemory, self.limits.jobs_memory_max, held)
    }

    pub(super) fn polls(&self, all: u64, own: u64) -> Share {
        self.share(Resource::LongPolls, LONG_POLLS_MAX, (all, own))
    }

    /// Whether another account has a queue, or could create one.
    pub(super) fn has_neighbours(&self, partition: &Partition, tenant: TenantId) -> bool {
        partition.queue_count() as u64 > partition.usage(tenant).queues
            || self.limits.configured.has_other_than(tenant)
            || partition.manages_other_than(tenant)
            || self.elsewhere(Resource::Queues) > 0
    }

    /// Publishes what the state counts to the other partitions and to the meters.
    pub(super) fn publish_counted(
        &mut self,
        partition: &Partition,
        polls: u64,
        now: Timestamp,
        meters: &Meters,
    ) {
        // Only the totals are published, so any account will do.
        let tenant = TenantId::DEV;
        for share in [
            self.queues(partition, tenant),
            self.names(partition, tenant, now),
            self.webhooks(partition, tenant),
            self.ids(partition, tenant),
            self.memory(partition, tenant),
            self.snapshot(partition, tenant),
            self.jobs(partition, tenant),
            self.polls(polls, 0),
        ] {
            self.publish(share.resource, share.local);
            meters.record(share.resource, share.all, share.rule.capacity());
        }
    }

    pub(super) fn publish(&mut self, resource: Resource, local: u64) {
        let change = local.wrapping_sub(std::mem::replace(&mut self.published[resource as usize], local));
        if change != 0 {
            self.totals.0[resource as usize].fetch_add(change, Ordering::Relaxed);
        }
    }
}

impl Drop for Shares {
    fn drop(&mut self) {
        Resource::all().for_each(|resource| self.publish(resource, 0));
    }
}

/// Returns about how many bytes a snapshot takes.
pub(crate) fn snapshot_bytes(partition: &Partition) -> u64 {
    let (slots, free) = (partition.slots() as u64, partition.free_slots() as u64);
    stored_bytes(slots - free, partition.held_by_all()) + free * FREE_SLOT_BYTES
}

/// Returns about how many bytes of a snapshot are an account's.
pub(super) fn snapshot_bytes_of(partition: &Partition, tenant: TenantId) -> u64 {
    stored_bytes(partition.usage(tenant).messages, partition.held(tenant))
}

fn stored_bytes(messages: u64, held: Held) -> u64 {
    // For a message a header, its place in the column of contents, and a little for what stands beside them.
    const MESSAGE_BYTES: u64 = 136;
    // What a message counts as in memory. The rest of the memory is ids, groups, jobs, queues and their tags.
    const MESSAGE_MEMORY: u64 = 256;
    let rest = held.memory.saturating_sub(messages * MESSAGE_MEMORY);
    messages * MESSAGE_BYTES + rest.max(held.ids * 64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_includes_what_other_partitions_have_published_until_they_end() {
        let (totals, meters, partition) = (Arc::default(), Meters::default(), Partition::default());
        let [mut one, mut other] = [(); 2].map(|()| Shares::new(HeldLimits::NONE, Arc::clone(&totals)));
        one.publish_counted(&partition, 5, Timestamp::ZERO, &meters);
        for polls in [70, 30] {
            other.publish_counted(&partition, polls, Timestamp::ZERO, &meters);
            assert_eq!(one.polls(6, 1).all, polls + 6);
            assert_eq!(meters.read(Resource::LongPolls).used, polls + 5);
        }
        drop(other);
        assert_eq!(one.polls(6, 1).all, 6);
    }
}
