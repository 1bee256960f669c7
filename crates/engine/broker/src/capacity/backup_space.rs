//! Tracks the disk space that a running backup keeps from being freed: deleted messages stay in the backup's segments
//! until the backup ends.
//!
//! Admission treats that space as free when judging an account's total size. The space that is actually free is divided
//! according to how much each account has added since the backup began.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use journal::Journal;
use types::TenantId;

use crate::capacity::peaks::RETURNS_WITHIN;
use crate::store::{Contents, is_sparse};

/// Guard that marks a backup as running. The backup's segments count as in use until the last clone is dropped.
pub(crate) type Hold = Arc<()>;

/// The disk space held by the latest backup, tracked until that space is free again.
#[derive(Debug, Default)]
pub(crate) struct BackupSpace {
    hold: Weak<()>,
    /// The backup's segments, each with a lower bound of its size in bytes.
    segments: BTreeMap<u32, u64>,
    held_bytes: u64,
    /// Free space that there would be without the backup, as last measured during the backup. After the backup ends,
    /// this much is expected to be free again by `expected_until`.
    left_without: u64,
    expected_until: Duration,
    /// Bytes that each account has added since the backup began, capped at the bytes that the account holds.
    added: BTreeMap<TenantId, u64>,
}

impl BackupSpace {
    pub(crate) fn begin(&mut self, contents: &Contents) -> Hold {
        let hold = self.hold.upgrade().unwrap_or_default();
        self.hold = Arc::downgrade(&hold);
        let segments = contents.segments().into_iter();
        self.segments = segments.map(|id| (id, contents.live(id).bytes)).collect();
        hold
    }

    pub(super) fn is_running(&self) -> bool {
        self.hold.strong_count() > 0
    }

    /// Returns whether a running backup keeps the segment on disk, even if no content in the segment is needed.
    pub(crate) fn holds(&self, segment: u32) -> bool {
        self.is_running() && self.segments.contains_key(&segment)
    }

    /// Returns how many more bytes would be free without the backup.
    pub(crate) fn held_bytes(&self) -> u64 {
        self.held_bytes
    }

    pub(crate) fn count(&mut self, tenant: TenantId, bytes: u64) {
        if !self.segments.is_empty() {
            *self.added.entry(tenant).or_default() += bytes;
        }
    }

    /// Returns the bytes added since the backup began: by this account, and by all other accounts.
    pub(crate) fn added(&self, tenant: TenantId) -> (u64, u64) {
        let own = self.added.get(&tenant).copied().unwrap_or(0);
        (own, self.added.values().sum::<u64>() - own)
    }

    /// Caps each account's added bytes at the bytes that the account holds.
    pub(crate) fn limit_added(&mut self, held: impl Fn(TenantId) -> u64) {
        for (tenant, added) in &mut self.added {
            *added = held(*tenant).min(*added);
        }
    }

    /// Measures the space that the backup holds. `left` is the free space above the reserve.
    pub(crate) fn update(&mut self, contents: &Contents, journal: &dyn Journal, left: u64, now: Duration) {
        if !self.is_running() {
            self.held_bytes = self.held_bytes.min(self.left_without.saturating_sub(left));
            if self.held_bytes == 0 || now >= self.expected_until {
                *self = Self::default();
            }
            return;
        }

        for kept in journal.kept() {
            self.segments
                .entry(kept.segment)
                .and_modify(|bytes| *bytes = kept.bytes);
        }

        let freeable = self.segments.iter().filter_map(|(id, bytes)| {
            let live = contents.live(*id);
            (live.contents == 0 || is_sparse(live, *bytes, true)).then(|| bytes.saturating_sub(live.bytes))
        });
        self.held_bytes = freeable.sum();
        self.left_without = left + self.held_bytes;
        self.expected_until = now + RETURNS_WITHIN;
    }
}
