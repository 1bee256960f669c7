//! Counts an account's deleted data against the account until the disk space is really free.
//!
//! Otherwise a purge of the largest account would make the next account the largest, on a disk that is as full as
//! before.

use std::collections::BTreeMap;
use std::time::Duration;

use types::TenantId;

/// Maximum time that deleted data still counts against its account. Freeing the space takes a while, because sparse
/// segments must be cleaned and a snapshot written.
pub(crate) const RETURNS_WITHIN: Duration = Duration::from_secs(30);

/// The disk usage attributed to each account at the last sample, including deleted data that is not yet freed.
#[derive(Debug, Default)]
pub(crate) struct Peaks {
    by_account: BTreeMap<TenantId, Peak>,
    sum: u64,
    largest: u64,
    unfreed: u64,
}

#[derive(Debug, Default)]
struct Peak {
    bytes: u64,
    /// Free space plus the usage of all accounts, measured before this account shrank. The drop in that sum since then
    /// is the data that is deleted but not yet freed.
    capacity: u64,
    /// The account's usage after its last large deletion, and the time of that deletion.
    shrunk: Option<(u64, Duration)>,
}

impl Peaks {
    /// Returns the disk usage including deleted but unfreed data: of this account, and of all other accounts together.
    pub(crate) fn of(&self, tenant: TenantId) -> (u64, u64) {
        let own = self.by_account.get(&tenant).map_or(0, |peak| peak.bytes);
        (own, self.sum - own)
    }

    /// Returns the deleted bytes of all accounts that are not yet freed.
    pub(crate) const fn unfreed(&self) -> u64 {
        self.unfreed
    }

    /// Returns whether some account is clearly larger than `bytes`.
    pub(crate) const fn has_larger(&self, bytes: u64) -> bool {
        is_clearly_larger(self.largest, bytes)
    }

    /// Restarts the [`RETURNS_WITHIN`] period for all accounts. Called while segment cleaning is delayed, because no
    /// space can be freed then.
    pub(crate) fn postpone(&mut self, now: Duration) {
        for peak in self.by_account.values_mut() {
            peak.shrunk = peak.shrunk.map(|(held, _)| (held, now));
        }
    }

    /// Updates the peaks from the accounts' current usage (`held`) and the free space above the reserve (`left`).
    pub(crate) fn update(&mut self, held: &BTreeMap<TenantId, u64>, left: u64, now: Duration) {
        let capacity = left + held.values().sum::<u64>();
        for tenant in held.keys() {
            self.by_account.entry(*tenant).or_default();
        }

        self.by_account.retain(|tenant, peak| {
            let bytes = held.get(tenant).copied().unwrap_or(0);
            let counted = peak.bytes.min(bytes + peak.capacity.saturating_sub(capacity));

            // Restart the `RETURNS_WITHIN` period at a large deletion, so that a small deletion just before a purge
            // does not shorten the time for which the purged data is counted.
            peak.shrunk.take_if(|(held, _)| bytes < *held - *held / 8);
            let (_, since) = *peak.shrunk.get_or_insert((bytes, now));
            if counted > bytes && now < since + RETURNS_WITHIN {
                peak.bytes = counted;
            } else {
                *peak = Peak {
                    bytes,
                    capacity,
                    shrunk: None,
                };
            }
            peak.bytes > 0
        });

        self.sum = self.by_account.values().map(|peak| peak.bytes).sum();
        self.largest = self.by_account.values().map(|peak| peak.bytes).max().unwrap_or(0);
        self.unfreed = self.sum.saturating_sub(held.values().sum::<u64>());
    }
}

/// Returns whether an account of `one` bytes is clearly larger than an account of `other` bytes. Without the margin,
/// two accounts that fill the disk would keep overtaking each other.
pub(super) const fn is_clearly_larger(one: u64, other: u64) -> bool {
    one > other + other / 16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_bytes_are_not_overdue_while_cleaning_waits() {
        let mut peaks = Peaks::default();
        let at = Duration::from_secs;
        let holding = |bytes| BTreeMap::from([(TenantId::DEV, bytes)]);
        peaks.update(&holding(300), 70, at(0));
        peaks.update(&holding(100), 70, at(1));
        peaks.postpone(at(100));
        for (seconds, counted) in [(129, 300), (130, 100)] {
            peaks.update(&holding(100), 70, at(seconds));
            assert_eq!(peaks.of(TenantId::DEV).0, counted);
        }
    }

    #[test]
    fn deleted_bytes_count_until_their_space_is_back_or_overdue() {
        let mut peaks = Peaks::default();
        let other = "000000000001".parse().unwrap();
        for (seconds, held, left, counted, why) in [
            (0, [300, 60], 70, 300, "it holds that"),
            (100, [0, 60], 70, 300, "nothing is free yet"),
            (101, [0, 60], 270, 100, "two thirds are"),
            (102, [0, 260], 70, 100, "what another one adds is not counted"),
            (103, [0, 260], 170, 0, "all is free"),
            (104, [0, 260], 100, 0, "other files are not counted"),
            (105, [50, 260], 50, 50, "it holds that"),
            (106, [49, 260], 50, 50, "nothing is free yet"),
            (136, [10, 260], 50, 50, "the time begins anew"),
            (166, [10, 260], 50, 10, "it is overdue"),
        ] {
            let accounts = BTreeMap::from([(TenantId::DEV, held[0]), (other, held[1])]);
            peaks.update(&accounts, left, Duration::from_secs(seconds));
            assert_eq!(peaks.of(TenantId::DEV), (counted, held[1]), "{why}");
        }
    }
}
