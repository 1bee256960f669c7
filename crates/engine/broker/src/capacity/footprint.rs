//! Estimates each account's disk usage, which decides the accounts that are rejected first when the disk runs short.
//!
//! Disk usage differs from the bytes that a quota counts. A published content is stored once for all queues that
//! received it, jobs grow as they run, and deleted data is not freed immediately.

use std::collections::BTreeMap;
use std::time::Duration;

use admission::{Meters, RateLimits, Resource};
use journal::Journal;
use queue_core::{Command, Footprint, Partition};
use tracing::warn;
use types::{Slot, TenantId};

use crate::capacity::backup_space::{BackupSpace, Hold};
use crate::capacity::disk_space::{Headroom, WARN_EVERY};
use crate::capacity::peaks::{Peaks, is_clearly_larger};
use crate::capacity::shares::{Shares, State, snapshot_bytes, snapshot_bytes_of};
use crate::capacity::trimming::Trimming;
use crate::store::Contents;

/// Disk space reserved for the growth of each unfinished job. This covers a few attempts, an error and a short result,
/// in both the last and the next snapshot. The worst case is six times as much.
const JOB_GROWTH_BYTES: u64 = 2 << 10;
/// Minimum number of bytes by which an account may grow after exceeding its disk share, before its workers are
/// rejected.
const GROWTH_BYTES_MIN: u64 = 256 << 10;
/// Number of slots scanned in each disk sample for contents that several messages share: about a millisecond of work.
const SLOTS_PER_SAMPLE: usize = 16_384;
/// Divisor of the reserve that gives the margin at which evictions begin for an account that is not the largest. The
/// margin is small enough that the largest account is rejected first.
const SMALLER_MARGIN_PARTS: u64 = 4;

/// The bytes that evictions must free for a writer, depending on the data that makes way.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shortfall {
    /// Bytes to take from dropped messages.
    pub(super) of_dropped: u64,
    /// Bytes to take from the largest account.
    pub(super) of_largest: u64,
    /// Bytes to take from a smaller account, if the largest account has nothing to evict.
    pub(super) of_smaller: u64,
    /// Free space above the reserve once `of_smaller` bytes are freed.
    pub(super) smaller_target: u64,
}

impl Shortfall {
    /// Returns a shortfall of memory, which is the same for all data.
    pub(super) const fn from_memory(bytes: u64) -> Self {
        Self {
            of_dropped: bytes,
            of_largest: bytes,
            of_smaller: bytes,
            smaller_target: 0,
        }
    }
}

/// Free disk space that an account's evictions have made, and that larger accounts may not use.
#[derive(Debug, Clone, Copy)]
struct KeptSpace {
    /// The account that gave way, and its disk usage at that time.
    tenant: TenantId,
    usage: u64,
    /// Free space above the reserve.
    bytes: u64,
}

/// The free disk space, and recent measurements of each account's disk usage.
#[derive(Debug, Default)]
pub(crate) struct DiskUsage {
    headroom: Headroom,
    /// Whether all sends are rejected, because this node or a quorum has less free space than the reserve.
    is_full: bool,
    /// Bytes by which each account's usage is overcounted because messages share a content, as of the last complete
    /// scan of all slots.
    shared: BTreeMap<TenantId, u64>,
    /// Partial result of the running scan, which will replace `shared`. The scan continues at `next_slot`.
    counted: BTreeMap<TenantId, u64>,
    next_slot: usize,
    /// Baseline for `outgrows_share`: each account's disk usage at the moment when the account first exceeded its
    /// share.
    marks: BTreeMap<TenantId, u64>,
    /// Bytes that each account has written to the log while the disk was nearly full. Only a snapshot frees these
    /// bytes, even after the messages are deleted.
    written: BTreeMap<TenantId, u64>,
    /// The part of `written` that the snapshot in progress will free.
    freeing: BTreeMap<TenantId, u64>,
    peaks: Peaks,
    backup: BackupSpace,
    trimming: Trimming,
    kept: Option<KeptSpace>,
    /// The most recently rejected account. Cleared once the account would be admitted again.
    refused: Option<TenantId>,
    warnings: RateLimits<TenantId>,
}

impl DiskUsage {
    pub(super) fn new(headroom: Headroom, is_full: bool) -> Self {
        Self {
            headroom,
            is_full,
            warnings: RateLimits::per(WARN_EVERY),
            ..Self::default()
        }
    }

    pub(crate) fn headroom(&self) -> Headroom {
        self.headroom
    }

    /// Returns the headroom minus the space that is reserved for the growth of open jobs.
    pub(crate) fn headroom_beside_jobs(&self, partition: &Partition) -> Headroom {
        self.headroom
            .after(partition.open_jobs_of_all() * JOB_GROWTH_BYTES)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(crate) fn refuses_an_account(&self) -> bool {
        self.refused.is_some()
    }

    pub(crate) fn backup(&self) -> &BackupSpace {
        &self.backup
    }

    /// Returns the estimated disk usage of an account in bytes.
    pub(super) fn usage(&self, state: State<'_>, tenant: TenantId) -> u64 {
        self.estimate(state, tenant).0
    }

    /// Records that proposed evictions will free `bytes`.
    pub(super) const fn count_evicted(&mut self, bytes: u64) {
        self.trimming.count(bytes);
    }

    /// Returns whether the disk has yet to get back the space of evicted or deleted messages.
    pub(super) fn awaits_evicted_bytes(&self) -> bool {
        self.returning_bytes() > 0
    }

    /// Returns the bytes that become free without further evictions. The figures overlap, so the largest counts.
    fn returning_bytes(&self) -> u64 {
        let deleted = self.peaks.unfreed().max(self.backup.held_bytes());
        self.trimming.pending().max(deleted)
    }

    /// Rejects the accounts that are clearly larger than `usage` while less than `bytes` are left. Otherwise they would
    /// take the space that a smaller account's evictions free.
    pub(super) fn keep_from_larger(&mut self, tenant: TenantId, usage: u64, bytes: u64) {
        self.kept = Some(KeptSpace { tenant, usage, bytes });
    }

    /// Returns the free bytes that an account of `own` bytes must leave to a smaller account that gave way.
    fn kept_from(&self, tenant: TenantId, own: u64) -> u64 {
        let kept = self
            .kept
            .filter(|kept| kept.tenant != tenant && is_clearly_larger(own, kept.usage));
        kept.map_or(0, |kept| kept.bytes)
    }

    /// Returns the bytes that evictions must free for a writer, when the largest account uses `largest` bytes.
    pub(super) fn shortfall(
        &self,
        state: State<'_>,
        shares: &Shares,
        writer: TenantId,
        largest: u64,
    ) -> Shortfall {
        let headroom = self.headroom;
        let (own, all) = self.estimate(state, writer);
        let all = (all + shares.elsewhere(Resource::Disk)).max(largest);

        // A server that stores little needs little margin, or other files on its disk would empty its archives.
        let margin = headroom.eviction_margin().min(all);
        let smaller_margin = headroom.reserve_bytes() / SMALLER_MARGIN_PARTS;
        let target_min = if self.is_full { smaller_margin } else { 0 };

        // These are the limits of `exceeds_share`.
        let others = all.saturating_sub(own);
        let others = if is_clearly_larger(largest, own) {
            others.max(2 * own)
        } else {
            others
        };
        let growth = state.partition.open_jobs(writer) * JOB_GROWTH_BYTES * (100 * own / all.max(1)) / 100;
        let smaller_target = headroom.short_below(own + growth, others) + margin.min(smaller_margin);
        let smaller_target = smaller_target.max(target_min).max(self.kept_from(writer, own));
        let largest_target = (headroom.short_below(largest, all - largest) + margin).max(smaller_target);

        let left = headroom.left().unwrap_or(0);
        let expected = left + self.returning_bytes();
        // Once senders are rejected, dropped messages do not wait for space that may return.
        let is_rejecting = self.is_full || self.refused.is_some();
        let expected_by_dropped = if is_rejecting { left } else { expected };

        Shortfall {
            of_dropped: (largest_target + growth).saturating_sub(expected_by_dropped),
            of_largest: (largest_target + growth).saturating_sub(expected),
            of_smaller: (smaller_target + growth).saturating_sub(expected),
            smaller_target,
        }
    }

    /// Returns the estimated disk usage in bytes: of this account, and of all accounts in this partition.
    fn estimate(&self, state: State<'_>, tenant: TenantId) -> (u64, u64) {
        let held = state.partition.held(tenant);
        let all = state.partition.held_by_all();
        let shared = self.shared.get(&tenant).copied().unwrap_or(0);
        // The per-account figure may be out of date, so cap it at the exact total for all accounts.
        let shared = shared.min((all.bytes - all.memory).saturating_sub(state.contents.live_bytes()));
        let own = (held.bytes - held.memory).saturating_sub(shared);
        (
            own + 2 * snapshot_bytes_of(state.partition, tenant),
            stored_bytes(state),
        )
    }

    /// Returns whether the account exceeds its share of the remaining disk space. Always false if no other account
    /// could need the space.
    pub(super) fn exceeds_share(&mut self, state: State<'_>, shares: &Shares, tenant: TenantId) -> bool {
        let (own, all) = self.estimate(state, tenant);
        let is_kept_from = self
            .headroom
            .left()
            .is_some_and(|left| left < self.kept_from(tenant, own));

        // Also count the bytes written to the log: an account that deletes its messages stores little, but its log
        // entries can still use up the last free space.
        let written = self.written.get(&tenant).copied().unwrap_or(0);
        let written = written.saturating_sub(self.headroom.log_bytes_min());

        let (own_peak, others_peak) = self.peaks.of(tenant);
        // A peak is the account's usage including deleted data that is not yet freed. Ignore a peak that is too small
        // to trigger a snapshot. Otherwise an account that once held two large messages would wait in vain for that
        // space to be freed.
        let is_large = own_peak > self.headroom.log_bytes_min();
        let own_peak = if is_large { own_peak } else { 0 };
        let others = all.saturating_sub(own).max(others_peak) + shares.elsewhere(Resource::Disk);
        let own = own.max(written).max(own_peak);

        // Reserve space for the growth of this account's own jobs only. Counting other accounts' jobs would reject this
        // account for bytes that were never written. The reservation is scaled by the account's fraction of the disk
        // usage, so that the account is not rejected before a much larger account.
        let percent = 100 * own / (own + others).max(1);
        let growth = state.partition.open_jobs(tenant) * JOB_GROWTH_BYTES * percent / 100;
        let held = self.backup.held_bytes();
        let headroom = self.headroom.with_freed(held).after(growth);

        // If a larger account exists, treat the other accounts together as at least twice this account's size.
        // Otherwise a little unreclaimed data would get the second largest account rejected together with the largest.
        let is_smaller = self.peaks.has_larger(own + growth);
        let others = if is_smaller { others.max(2 * own) } else { others };
        let is_short = is_kept_from
            || headroom.is_short_for(own + growth, others)
            || (held > 0 && self.outgrows_backup(tenant, written));

        let exceeds = is_short && shares.has_neighbours(state.partition, tenant);
        if exceeds {
            self.refused = Some(tenant);
        } else {
            self.marks.remove(&tenant);
        }
        exceeds
    }

    /// Returns whether the data that the account has added during a backup exceeds its share of the space that is
    /// actually free.
    fn outgrows_backup(&self, tenant: TenantId, written: u64) -> bool {
        let (own, others) = self.backup.added(tenant);
        self.headroom.last_bytes().is_some() && self.headroom.is_short_for(own.max(written), others)
    }

    /// Returns whether the account exceeds its disk share and has grown significantly since first exceeding the share.
    /// Finished jobs shrink an account, and failed jobs grow it.
    pub(super) fn outgrows_share(&mut self, state: State<'_>, shares: &Shares, tenant: TenantId) -> bool {
        let (own, all) = self.estimate(state, tenant);
        let others = all.saturating_sub(own) + shares.elsewhere(Resource::Disk);
        if !(self.headroom.is_short_for(own, others) && shares.has_neighbours(state.partition, tenant)) {
            self.marks.remove(&tenant);
            return false;
        }

        let allowed = (self.headroom.left_for(own) / 4).max(GROWTH_BYTES_MIN);
        own > *self.marks.entry(tenant).or_insert(own) + allowed
    }

    /// Records the bytes that an account is about to write to the log.
    pub(super) fn count_written(&mut self, tenant: TenantId, command: &Command, added: Footprint) {
        self.backup.count(tenant, added.bytes + added.memory);
        if self.headroom.last_bytes().is_some() {
            *self.written.entry(tenant).or_default() += command.free_bytes() as u64;
        }
    }

    pub(crate) fn begin_backup(&mut self, contents: &Contents) -> Hold {
        self.backup.begin(contents)
    }

    pub(crate) fn begin_snapshot(&mut self) {
        self.freeing.clone_from(&self.written);
        self.trimming.begin_snapshot();
    }

    pub(crate) fn complete_snapshot(&mut self) {
        self.trimming.complete_snapshot();

        let freed = std::mem::take(&mut self.freeing);
        self.written.retain(|tenant, bytes| {
            *bytes = bytes.saturating_sub(freed.get(tenant).copied().unwrap_or(0));
            *bytes > 0
        });
    }

    pub(super) fn publish(&self, state: State<'_>, shares: &mut Shares, meters: &Meters) {
        let all = shares.publish(Resource::Disk, stored_bytes(state));
        let capacity = self
            .headroom
            .left()
            .map_or(u64::MAX, |left| all.saturating_add(left));
        meters.record(Resource::Disk, all, capacity);
    }

    /// Records the free disk space. If the disk is full enough for per-account usage to matter, also continues the scan
    /// for shared contents.
    pub(super) fn sample(
        &mut self,
        state: State<'_>,
        shares: &Shares,
        sample: DiskSample<'_>,
        now: Duration,
    ) {
        self.headroom = sample.headroom;
        self.is_full = sample.is_full;
        self.trimming
            .sample(sample.cleaning_waits || self.backup.is_running(), now);

        let mut backup = std::mem::take(&mut self.backup);
        backup.update(
            state.contents,
            sample.journal,
            self.headroom.left().unwrap_or(0),
            now,
        );
        backup.limit_added(|tenant| self.estimate(state, tenant).0);
        self.backup = backup;
        self.sample_peaks(state, sample.cleaning_waits, now);

        let refused = self.refused.take();
        if let Some(account) = refused
            && self.warnings.is_due(account, now)
        {
            warn!(%account, "storage is running short: the sends of an account that holds more than is left are refused");
        }

        if self.headroom.last_bytes().is_none() {
            self.written.clear();
            self.kept = None;
        }
        self.refused = refused.filter(|account| sample.leads && self.exceeds_share(state, shares, *account));

        let all = state.partition.held_by_all();
        let most = all.bytes + all.memory + 2 * state.partition.open_jobs_of_all() * JOB_GROWTH_BYTES;
        // Start scanning while the free space is still twice the worst-case usage, so that the figures are ready when
        // needed.
        if self.headroom.left().is_none_or(|left| left / 2 > most) {
            self.marks.clear();
        } else if state.contents.has_shared() {
            self.count_shared(state);
        }
    }

    fn sample_peaks(&mut self, state: State<'_>, cleaning_waits: bool, now: Duration) {
        let Some(left) = self.headroom.few_bytes() else {
            self.peaks = Peaks::default();
            return;
        };

        let holders = state.partition.holders();
        let held = holders
            .map(|tenant| (tenant, self.estimate(state, tenant).0))
            .collect();

        if cleaning_waits {
            self.peaks.postpone(now);
        }
        self.peaks.update(&held, left, now);
    }

    fn count_shared(
        &mut self,
        State {
            partition, contents, ..
        }: State<'_>,
    ) {
        let end = partition.slots().min(self.next_slot + SLOTS_PER_SAMPLE);
        for slot in (self.next_slot..end).filter_map(|slot| u32::try_from(slot).ok().map(Slot)) {
            if let others @ 1.. = u64::from(contents.other_sharers(slot))
                && let Some(payload) = partition.payload(slot)
                && let Some(queue) = partition.queue(payload.queue)
            {
                let of_others = u64::from(payload.content_bytes) * others / (others + 1);
                *self.counted.entry(queue.key().tenant).or_default() += of_others;
            }
        }

        self.next_slot = end;
        if end == partition.slots() {
            self.shared = std::mem::take(&mut self.counted);
            self.next_slot = 0;
        }
    }
}

/// The state of the disk, as measured by maintenance.
#[derive(Clone, Copy)]
pub(crate) struct DiskSample<'a> {
    pub(crate) journal: &'a dyn Journal,
    pub(crate) headroom: Headroom,
    /// Whether all sends are rejected.
    pub(crate) is_full: bool,
    /// Whether this node is the leader. Only the leader rejects accounts.
    pub(crate) leads: bool,
    /// Whether segment cleaning is waiting for a replica to catch up, so that the space of deleted messages cannot be
    /// freed.
    pub(crate) cleaning_waits: bool,
}

/// Returns the estimated disk usage of a partition in bytes. The state counts twice: in the last snapshot and in the
/// next.
fn stored_bytes(state: State<'_>) -> u64 {
    state.contents.live_bytes() + 2 * snapshot_bytes(state.partition)
}
