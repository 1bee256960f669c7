//! What each account takes of the disk, which decides who is refused first when it runs short.
//!
//! That differs from what a quota counts. A published content is stored once however many queues have it, and jobs grow as they run.

use std::time::Duration;

use queue_core::Held;
use tracing::warn;
use types::{Slot, TenantId};

use crate::owner::Owner;

/// The storage that a job takes with the longest timeline, error, checkpoint and result: 6 KiB in the last snapshot, and in the next.
const JOB_STORAGE_BYTES: u64 = 12 << 10;
/// Jobs stop growing at twice their account's limit of bytes, and two snapshots hold them.
const JOB_STORAGE_IN_QUOTAS: u64 = 4;
/// How many slots one measurement visits: about a millisecond of work.
const SLOTS_PER_LOOK: usize = 16_384;
/// How often the log says that an account is refused.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Returns about how many bytes of a snapshot so many messages take, with the rest of what is held.
fn state_bytes(messages: u64, held: Held) -> u64 {
    // For a message a header, its place in the column of contents, and a little for what stands beside them.
    const MESSAGE_BYTES: u64 = 136;
    // What a message counts as in memory. The rest of the memory is ids, groups, jobs, queues and their tags.
    const MESSAGE_MEMORY: u64 = 256;
    let rest = held.memory.saturating_sub(messages * MESSAGE_MEMORY);
    messages * MESSAGE_BYTES + rest.max(held.ids * 64)
}

impl<R> Owner<R> {
    /// Returns about how many bytes a snapshot takes.
    pub(crate) fn state_bytes(&self) -> u64 {
        state_bytes(self.partition.slots() as u64, self.partition.held_by_all())
    }

    /// Whether an account holds more than the disk still takes, while others have queues too: the rest is for them.
    pub(crate) fn has_its_disk(&self, tenant: TenantId) -> bool {
        let (held, all) = (self.partition.held(tenant), self.partition.held_by_all());
        let stored = self.contents.live_bytes();
        let shared = self.footprints.shared.get(&tenant).copied().unwrap_or(0);
        // The pass may be out of date, but the sum for all accounts is exact.
        let shared = shared.min((all.bytes - all.memory).saturating_sub(stored));
        // Jobs grow as they run, and cannot be refused then.
        let growth = self.job_growth_of(tenant);
        let their_growth = self.job_growth().saturating_sub(growth);
        // State counts twice: in the last snapshot, and in the next.
        let state = 2 * state_bytes(self.partition.usage(tenant).messages, held);
        let own = (held.bytes - held.memory).saturating_sub(shared) + state + growth;
        let others = (stored + 2 * self.state_bytes() + growth + their_growth).saturating_sub(own);
        // An account leaves room for the jobs of the others, but a small one need not for a large one.
        let headroom = self.headroom.after(growth + own.min(their_growth));
        let has_its_disk = headroom.is_short_for(own, others) && self.has_neighbours(tenant);
        if has_its_disk {
            self.footprints.refused.set(Some(tenant));
        }
        has_its_disk
    }

    /// Returns the storage that the jobs of all accounts can come to take.
    pub(crate) fn job_growth(&self) -> u64 {
        (self.partition.open_jobs_of_all() * JOB_STORAGE_BYTES).saturating_sub(self.footprints.beyond_quotas)
    }

    fn job_growth_of(&self, tenant: TenantId) -> u64 {
        let quota = self.partition.bytes_max(tenant).unwrap_or(u64::MAX);
        (self.partition.open_jobs(tenant) * JOB_STORAGE_BYTES)
            .min(quota.saturating_mul(JOB_STORAGE_IN_QUOTAS))
    }

    /// Measures a little further, if the disk is so full that it could matter. To be called with each look at the disk.
    pub(crate) fn measure_footprints(&mut self, now: Duration) {
        if let Some(account) = self.footprints.refused.take()
            && now >= self.footprints.warn_from
        {
            self.footprints.warn_from = now + WARN_EVERY;
            warn!(%account, "storage is running short: the sends of an account that holds more than is left are refused");
        }
        let (all, jobs) = (self.partition.held_by_all(), self.partition.open_jobs_of_all());
        let most = all.bytes + all.memory + 2 * jobs * JOB_STORAGE_BYTES;
        // Twice that, so that the figures are there before they are needed.
        if self.headroom.left().is_none_or(|left| left / 2 > most) {
            return;
        }
        let beyond = |tenant: &TenantId| {
            self.partition.open_jobs(*tenant) * JOB_STORAGE_BYTES - self.job_growth_of(*tenant)
        };
        self.footprints.beyond_quotas = match jobs {
            0 => 0,
            _ => self.partition.operations().tenants.keys().map(beyond).sum(),
        };
        if self.contents.has_shared() {
            self.count_shared();
        }
    }

    fn count_shared(&mut self) {
        let (found, slots) = (&mut self.footprints, self.partition.slots());
        let end = slots.min(found.next_slot + SLOTS_PER_LOOK);
        for slot in (found.next_slot..end).filter_map(|slot| u32::try_from(slot).ok().map(Slot)) {
            if let others @ 1.. = u64::from(self.contents.other_sharers(slot))
                && let Some(payload) = self.partition.payload(slot)
                && let Some(queue) = self.partition.queue(payload.queue)
            {
                let of_others = u64::from(payload.content_bytes) * others / (others + 1);
                *found.counted.entry(queue.key().tenant).or_default() += of_others;
            }
        }
        found.next_slot = end;
        if end == slots {
            (found.shared, found.next_slot) = (std::mem::take(&mut found.counted), 0);
        }
    }
}
