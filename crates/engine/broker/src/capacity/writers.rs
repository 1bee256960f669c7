//! The accounts that have written since the last check for evictions. `admit/eviction.rs` decides what makes way for them.

use std::collections::{BTreeMap, BTreeSet};

use admission::Resource;
use queue_core::Partition;
use types::TenantId;

/// The resources that an eviction frees.
pub(super) const EVICTED_FOR: [Resource; 4] = [
    Resource::StateMemory,
    Resource::SnapshotMemory,
    Resource::ProcessMemory,
    Resource::Disk,
];

/// The accounts for which data may have to be evicted.
#[derive(Debug, Default)]
pub(super) struct Writers {
    /// The accounts that wrote or were rejected since the last check, each with the memory of its largest request.
    pub(super) unchecked: BTreeMap<TenantId, u64>,
    /// The accounts that are checked again after the next sample, because evicted data is still on the disk.
    pub(super) deferred: BTreeSet<TenantId>,
    /// For each resource, the usage of the smallest writer for which nothing could be evicted since the last sample. A
    /// search for a larger writer would find nothing either.
    pub(super) exhausted: [Option<u64>; Resource::COUNT],
}

impl Writers {
    /// Records that an account wants to store more, including `memory` bytes of memory.
    #[inline]
    pub(super) fn record(&mut self, partition: &Partition, tenant: TenantId, memory: u64) {
        if has_evictable_data(partition) {
            let largest = self.unchecked.entry(tenant).or_default();
            *largest = memory.max(*largest);
        }
    }

    /// Allows new searches, because the memory and the disk are being measured again.
    pub(super) fn sample(&mut self) {
        self.exhausted.fill(None);
        for tenant in std::mem::take(&mut self.deferred) {
            self.unchecked.entry(tenant).or_default();
        }
    }

    pub(super) fn is_exhausted(&self, resource: Resource, usage: u64) -> bool {
        self.exhausted[resource as usize].is_some_and(|smallest| usage >= smallest)
    }
}

#[inline]
pub(super) fn has_evictable_data(partition: &Partition) -> bool {
    partition.may_have_spare_copies() || partition.has_archives() || partition.has_dropped_queues()
}
