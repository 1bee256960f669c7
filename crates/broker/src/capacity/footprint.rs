//! What each account takes of the disk, which decides who is refused first when it runs short.
//!
//! That differs from what a quota counts. A published content is stored once however many queues have it, and jobs grow as they run.

use std::time::Duration;

use journal::Journal;
use queue_core::{Command, Held};
use tracing::warn;
use types::{Slot, TenantId};

use crate::capacity::peaks::Peaks;
use crate::owner::state::Owner;

/// What a job adds to the last snapshot and the next with a few attempts, an error and a short result. It can add six times as much.
const JOB_GROWTH_BYTES: u64 = 2 << 10;
/// However full the disk is, an account can grow by this much before its workers are refused.
const GROWTH_BYTES_MIN: u64 = 256 << 10;
/// What a slot takes of a snapshot after its message has gone.
const FREE_SLOT_BYTES: u64 = 24;
/// How many slots one measurement visits: about a millisecond of work.
const SLOTS_PER_LOOK: usize = 16_384;

/// Returns about how many bytes of a snapshot so many messages take, with the rest of what is held.
pub(crate) fn state_bytes(messages: u64, held: Held) -> u64 {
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
        let (slots, free) = (self.partition.slots() as u64, self.partition.free_slots() as u64);
        state_bytes(slots - free, self.partition.held_by_all()) + free * FREE_SLOT_BYTES
    }

    /// Returns about how many bytes of the disk an account takes, and how many all others do.
    fn footprint(&self, tenant: TenantId) -> (u64, u64) {
        let (held, all) = (self.partition.held(tenant), self.partition.held_by_all());
        let stored = self.contents.live_bytes();
        let shared = self.footprints.shared.get(&tenant).copied().unwrap_or(0);
        // The pass may be out of date, but the sum for all accounts is exact.
        let shared = shared.min((all.bytes - all.memory).saturating_sub(stored));
        // State counts twice: in the last snapshot, and in the next.
        let state = 2 * state_bytes(self.partition.usage(tenant).messages, held);
        let own = (held.bytes - held.memory).saturating_sub(shared) + state;
        (own, (stored + 2 * self.state_bytes()).saturating_sub(own))
    }

    /// Whether an account holds more than the disk still takes, while there are others: the rest is for them.
    pub(crate) fn has_its_disk(&self, tenant: TenantId) -> bool {
        let (own, others) = self.footprint(tenant);
        // An account that deletes what it sends holds little, but its log can take the last room all the same.
        let written = self.footprints.written.borrow().get(&tenant).copied();
        let written = written.unwrap_or(0).saturating_sub(self.headroom.log_bytes_min());
        let (own_peak, others_peak) = self.footprints.peaks.of(tenant);
        // No snapshot is due for less, so an account that once held two large messages would wait for that space in vain.
        let is_large = own_peak > self.headroom.log_bytes_min();
        let own_peak = if is_large { own_peak } else { 0 };
        let (own, others) = (own.max(written).max(own_peak), others.max(others_peak));
        // An account leaves room for its own jobs to run. Others need not: they would be refused for bytes that nobody has written.
        // So it leaves less the more of the disk is theirs, or it would be refused before a much larger one.
        let percent = 100 * own / (own + others).max(1);
        let growth = self.partition.open_jobs(tenant) * JOB_GROWTH_BYTES * percent / 100;
        let held = self.footprints.backup.borrow().held_bytes();
        let headroom = self.headroom.with_freed(held).after(growth);
        // The second largest counts as at most half as large, or a little garbage would get it refused with the largest.
        let is_smaller = self.footprints.peaks.has_larger(own + growth);
        let others = if is_smaller { others.max(2 * own) } else { others };
        let is_short = headroom.is_short_for(own + growth, others)
            || (held > 0 && self.outgrows_backup(tenant, written));
        let has_its_disk = is_short && self.has_neighbours(tenant);
        if has_its_disk {
            self.footprints.refused.set(Some(tenant));
        } else {
            self.footprints.marks.borrow_mut().remove(&tenant);
        }
        has_its_disk
    }

    /// Whether an account has added more during a backup than is left beside it.
    fn outgrows_backup(&self, tenant: TenantId, written: u64) -> bool {
        let added = &self.footprints.backup.borrow().added;
        let own = added.get(&tenant).copied().unwrap_or(0);
        self.headroom.last_bytes().is_some()
            && self
                .headroom
                .is_short_for(own.max(written), added.values().sum::<u64>() - own)
    }

    /// Takes note of what an account is about to write to the log.
    pub(crate) fn count_written(&self, tenant: TenantId, command: &Command, added: Held) {
        self.footprints
            .backup
            .borrow_mut()
            .count(tenant, added.bytes + added.memory);
        if self.headroom.last_bytes().is_some() {
            *self.footprints.written.borrow_mut().entry(tenant).or_default() += command.free_bytes() as u64;
        }
    }

    /// Whether an account has its disk and has grown further all the same. Jobs that end make it smaller, jobs that fail larger.
    pub(crate) fn outgrows_its_disk(&self, tenant: TenantId) -> bool {
        let (own, others) = self.footprint(tenant);
        let mut marks = self.footprints.marks.borrow_mut();
        if !(self.headroom.is_short_for(own, others) && self.has_neighbours(tenant)) {
            marks.remove(&tenant);
            return false;
        }
        let allowed = (self.headroom.left_for(own) / 4).max(GROWTH_BYTES_MIN);
        own > *marks.entry(tenant).or_insert(own) + allowed
    }

    /// Returns the room that accounts leave for their jobs to run.
    pub(crate) fn job_growth(&self) -> u64 {
        self.partition.open_jobs_of_all() * JOB_GROWTH_BYTES
    }

    /// Measures a little further, if the disk is so full that it could matter. To be called with each look at the disk.
    pub(crate) fn measure_footprints(&mut self, journal: &dyn Journal, now: Duration) {
        self.measure_backup(journal, now);
        self.measure_peaks(now);
        let refused = self.footprints.refused.take();
        if let Some(account) = refused
            && self.footprints.is_news(account, now)
        {
            warn!(%account, "storage is running short: the sends of an account that holds more than is left are refused");
        }
        if self.headroom.last_bytes().is_none() {
            self.footprints.written.get_mut().clear();
        }
        self.footprints
            .refused
            .set(refused.filter(|account| self.leads && self.has_its_disk(*account)));
        let all = self.partition.held_by_all();
        let most = all.bytes + all.memory + 2 * self.job_growth();
        // Twice that, so that the figures are there before they are needed.
        if self.headroom.left().is_none_or(|left| left / 2 > most) {
            self.footprints.marks.get_mut().clear();
        } else if self.contents.has_shared() {
            self.count_shared();
        }
    }

    fn measure_peaks(&mut self, now: Duration) {
        let Some(left) = self.headroom.few_bytes() else {
            self.footprints.peaks = Peaks::default();
            return;
        };
        let held = self
            .partition
            .holders()
            .map(|tenant| (tenant, self.footprint(tenant).0))
            .collect();
        if self.unreplicated.delays_maintenance(now) {
            self.footprints.peaks.postpone(now);
        }
        self.footprints.peaks.look(&held, left, now);
    }

    fn measure_backup(&self, journal: &dyn Journal, now: Duration) {
        let mut backup = self.footprints.backup.borrow_mut();
        backup.look(&self.contents, journal, self.headroom.left().unwrap_or(0), now);
        for (tenant, added) in &mut backup.added {
            *added = self.footprint(*tenant).0.min(*added);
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
