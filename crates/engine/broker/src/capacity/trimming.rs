//! Tracks the disk space that evictions free.
//!
//! Evicted messages leave the disk only after a snapshot, so they count as free until then. Otherwise every sample
//! would evict again, and a short burst would empty the archives.

use std::time::Duration;

use crate::capacity::peaks::RETURNS_WITHIN;

/// Time after a snapshot within which its old segments are removed.
const REMOVED_WITHIN: Duration = Duration::from_secs(2);

/// The bytes that were evicted, but that the disk has not got back yet.
#[derive(Debug, Default)]
pub(super) struct Trimming {
    /// Bytes evicted since the last snapshot began, and the time at which the first sample saw them.
    trimmed: u64,
    trimmed_at: Option<Duration>,
    /// Bytes that the running snapshot frees.
    freeing: u64,
    /// Bytes that a completed snapshot has freed, and the time at which the first sample saw that.
    freed: u64,
    freed_at: Option<Duration>,
}

impl Trimming {
    /// Stops counting the bytes that the disk should have got back by `now`. `is_delayed` means that no space can be
    /// freed at the moment.
    pub(super) fn sample(&mut self, is_delayed: bool, now: Duration) {
        if self.freed > 0 && now >= *self.freed_at.get_or_insert(now) + REMOVED_WITHIN {
            self.freed = 0;
            self.freed_at = None;
        }

        // No snapshot becomes due if the evicted messages were spread thinly over many segments.
        if is_delayed || self.trimmed == 0 {
            self.trimmed_at = None;
        } else if now >= *self.trimmed_at.get_or_insert(now) + RETURNS_WITHIN {
            self.trimmed = 0;
            self.trimmed_at = None;
        }
    }

    /// Returns the evicted bytes that count as free.
    pub(super) const fn pending(&self) -> u64 {
        self.trimmed + self.freeing + self.freed
    }

    /// Records that an eviction was proposed.
    pub(super) const fn count(&mut self, bytes: u64) {
        self.trimmed += bytes;
    }

    pub(super) fn begin_snapshot(&mut self) {
        self.freeing += std::mem::take(&mut self.trimmed);
        self.trimmed_at = None;
    }

    pub(super) fn complete_snapshot(&mut self) {
        self.freed += std::mem::take(&mut self.freeing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicted_bytes_count_as_free_until_a_snapshot_has_had_time_to_free_them() {
        let mut trimming = Trimming::default();
        let at = Duration::from_secs;

        trimming.count(100);
        trimming.sample(false, at(0));
        trimming.begin_snapshot();
        trimming.sample(false, at(60));
        assert_eq!(trimming.pending(), 100);

        trimming.complete_snapshot();
        trimming.sample(false, at(61));
        assert_eq!(trimming.pending(), 100);

        trimming.sample(false, at(63));
        assert_eq!(trimming.pending(), 0);
    }

    #[test]
    fn evicted_bytes_stop_counting_if_no_snapshot_begins_although_one_could() {
        let mut trimming = Trimming::default();
        trimming.count(100);

        for (seconds, is_delayed, pending) in
            [(0, false, 100), (60, true, 100), (61, false, 100), (91, false, 0)]
        {
            trimming.sample(is_delayed, Duration::from_secs(seconds));
            assert_eq!(trimming.pending(), pending, "after {seconds} s");
        }
    }
}
