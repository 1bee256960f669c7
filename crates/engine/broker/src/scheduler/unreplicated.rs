//! Attributes a replica's lag to the accounts that wrote the unreplicated data.
//!
//! While the replica is far behind, the accounts that wrote the most are throttled, and the other accounts continue.

use std::collections::BTreeMap;
use std::time::Duration;

use admission::RateLimits;
use journal::Lag;
use tracing::warn;
use types::TenantId;

/// Combined write rate of all throttled accounts. While a replica copies the whole data set (a full resync), each
/// throttled account gets this rate instead.
const BYTES_PER_SECOND: f64 = 256.0 * 1024.0;
/// Write rate that each account may sustain without being charged for lag, while a replica copies the whole data set.
/// The lag does not shrink during such a full copy, so every account would otherwise be throttled eventually.
const STEADY_BYTES_PER_SECOND: f64 = 1024.0 * 1024.0;
/// Maximum time that snapshots and cleaning wait for a replica. The log grows meanwhile, and a copy may never end.
const MAINTENANCE_WAIT_MAX: Duration = Duration::from_secs(600);
/// Interval at which the commit thread polls whether the replica has caught up.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Each account's part of a replica's lag. The parts are estimates: they all shrink proportionally as the replica
/// catches up.
#[derive(Debug, Default)]
pub(crate) struct ReplicaLag {
    /// Unreplicated bytes by account. `None` while the journal reports no lag, so that journals without replicas pay
    /// nothing.
    by_account: Option<BTreeMap<TenantId, u64>>,
    /// Unreplicated bytes above which an account is throttled. `None` while the replica is not far behind.
    share: Option<u64>,
    /// Rate limits for the accounts that exceed their share: one limit per account during a copy, and otherwise one
    /// shared limit under `None`.
    limits: RateLimits<Option<TenantId>>,
    is_copying: bool,
    /// Monotonic time at which the lag was last reported.
    sampled_at: Duration,
    /// Monotonic time since which the replica has been far behind or copying.
    behind_since: Option<Duration>,
}

impl ReplicaLag {
    /// Records how far the replica is behind.
    pub(crate) fn sample(&mut self, lag: Option<Lag>, now: Duration) {
        let Some(lag) = lag else {
            *self = Self::default();
            return;
        };

        self.is_copying = lag.is_copying;
        let is_behind = lag.is_copying || lag.exceeds.is_some();
        self.behind_since = is_behind.then(|| self.behind_since.unwrap_or(now));

        let passed = now.saturating_sub(std::mem::replace(&mut self.sampled_at, now));
        let parts = self.by_account.get_or_insert_default();
        if lag.is_copying {
            let steady = (passed.as_secs_f64() * STEADY_BYTES_PER_SECOND) as u64;
            let is_within_share = |part: &&mut u64| self.share.is_none_or(|share| **part <= share);
            for part in parts.values_mut().filter(is_within_share) {
                *part = part.saturating_sub(steady);
            }
        }

        let written: u64 = parts.values().sum();
        if written > lag.bytes {
            parts.retain(|_, part| {
                *part = (u128::from(*part) * u128::from(lag.bytes) / u128::from(written)) as u64;
                *part > 0
            });
        }

        self.share = lag
            .exceeds
            .map(|max| share_of(max, parts.values().copied().collect()));
        if self.share.is_none() {
            self.limits.expire(Duration::MAX);
        }
    }

    /// Returns whether snapshots and cleaning should wait. Both add to the lag, and one purge can make them write
    /// gigabytes.
    pub(crate) fn delays_maintenance(&self, now: Duration) -> bool {
        self.behind_since
            .is_some_and(|since| now < since + MAINTENANCE_WAIT_MAX)
    }

    /// Records that an account has added `bytes` to a batch, and throttles the account if it exceeds its share.
    pub(crate) fn wrote(&mut self, account: Option<TenantId>, bytes: u64, now: Duration) {
        let (Some(parts), Some(account)) = (&mut self.by_account, account) else {
            return;
        };

        let part = parts.entry(account).or_default();
        *part += bytes;
        if self.share.is_some_and(|share| *part > share) {
            if self.is_copying && self.limits.paused_until(Some(account)).is_zero() {
                warn!(%account, "an account is slowed down until the replica has copied the data set");
            }
            let cost = Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND);
            self.limits
                .charge(self.is_copying.then_some(account), now, now, cost);
        }
    }

    /// Returns the accounts that are paused now, each with the time of the next poll.
    pub(crate) fn pauses(&self, now: Duration) -> impl Iterator<Item = (TenantId, Duration)> {
        let parts = self.by_account.iter().filter(|_| self.share.is_some());
        parts.flatten().filter_map(move |(account, part)| {
            let end = self.limits.paused_until(self.is_copying.then_some(*account));
            (*part > self.share? && end > now).then(|| (*account, end.min(now + POLL_EVERY)))
        })
    }
}

/// Returns the max-min fair share of `max`: parts below the share are granted in full, and the larger parts split the
/// rest equally.
fn share_of(max: u64, mut parts: Vec<u64>) -> u64 {
    parts.sort_unstable();
    let mut left = max;
    let mut share = max;
    for (accounts, part) in (1..=parts.len() as u64).rev().zip(parts) {
        share = left / accounts;
        if part > share {
            break;
        }
        left -= part;
    }
    share
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MIB: u64 = 1 << 20;

    proptest! {
        #[test]
        fn shares_stay_within_the_maximum_and_are_at_least_an_equal_split(parts in prop::collection::vec(0..100_u64, 1..9), max in 0..400_u64) {
            let share = share_of(max, parts.clone());
            prop_assert!(parts.iter().map(|part| share.min(*part)).sum::<u64>() <= max);
            prop_assert!(share >= max / parts.len() as u64);
            prop_assert_eq!(parts.iter().all(|part| *part <= share), parts.iter().sum::<u64>() <= max);
        }
    }

    #[test]
    fn during_a_long_copy_a_flood_stays_slow_and_a_steady_writer_never_pauses() {
        let flood = "000000000001".parse().unwrap();
        let steady = "000000000002".parse().unwrap();
        let mut unreplicated = ReplicaLag::default();
        let mut bytes = 0;
        let mut flooded = 0;
        for now in (0..3_000).map(|tenths| POLL_EVERY * tenths) {
            let exceeds = Some(32 * MIB).filter(|max| bytes > *max);
            unreplicated.sample(
                Some(Lag {
                    bytes,
                    exceeds,
                    is_copying: true,
                }),
                now,
            );
            let paused: Vec<_> = unreplicated.pauses(now).map(|(account, _)| account).collect();
            assert!(!paused.contains(&steady), "{now:?}");
            if paused.is_empty() {
                unreplicated.wrote(Some(flood), 2 * MIB, now);
                bytes += 2 * MIB;
                flooded += 2 * MIB;
            }
            if now.subsec_millis() == 0 {
                unreplicated.wrote(Some(steady), 1_000_000, now);
                bytes += 1_000_000;
            }
        }
        assert!(flooded < (40 + 300 / 4) * MIB, "{flooded}");
    }

    #[test]
    fn during_a_copy_an_account_pauses_only_for_its_own_writes() {
        let flood = "000000000001".parse().unwrap();
        let busy = "000000000002".parse().unwrap();
        let mut unreplicated = ReplicaLag::default();
        let at = Duration::from_secs;
        unreplicated.sample(
            Some(Lag {
                bytes: 2 * MIB,
                exceeds: Some(MIB),
                is_copying: true,
            }),
            at(0),
        );
        unreplicated.wrote(Some(flood), 20 * MIB, at(0));
        unreplicated.wrote(Some(busy), 2 * MIB, at(0));
        let paused = |now| {
            unreplicated
                .pauses(now)
                .map(|(account, _)| account)
                .collect::<Vec<_>>()
        };
        assert_eq!(paused(at(7)), [flood, busy]);
        assert_eq!(paused(at(8)), [flood]);
    }

    #[test]
    fn only_the_account_that_caused_the_lag_pauses_and_only_while_the_replica_is_far() {
        let heavy = "000000000001".parse().unwrap();
        let light = "000000000002".parse().unwrap();
        let mut unreplicated = ReplicaLag::default();
        let at = Duration::from_secs;
        let mut paused = |bytes, exceeds, written: &[(TenantId, u64)], now| {
            unreplicated.sample(
                Some(Lag {
                    bytes,
                    exceeds,
                    is_copying: false,
                }),
                now,
            );
            for (account, bytes) in written {
                unreplicated.wrote(Some(*account), *bytes, now);
            }
            unreplicated
                .pauses(now)
                .map(|(account, _)| account)
                .collect::<Vec<_>>()
        };
        let far = Some(16 * MIB);
        assert_eq!(paused(0, None, &[(light, 500 * MIB)], at(0)), []);
        assert_eq!(paused(MIB, None, &[(heavy, 20 * MIB)], at(1)), []);
        assert_eq!(
            paused(21 * MIB, far, &[(heavy, MIB), (light, MIB)], at(2)),
            [heavy]
        );
        assert_eq!(paused(23 * MIB, far, &[], at(5)), [heavy]);
        assert_eq!(paused(23 * MIB, far, &[], at(6)), [], "it is slow, not stopped");
        assert_eq!(paused(23 * MIB, far, &[(heavy, MIB)], at(6)), [heavy]);
        assert_eq!(paused(15 * MIB, None, &[(heavy, MIB)], at(7)), []);
        assert_eq!(paused(15 * MIB, None, &[(light, 15 * MIB)], at(8)), []);
        assert_eq!(
            paused(31 * MIB, far, &[(heavy, MIB)], at(9)),
            [heavy, light],
            "heavy writers share one rate"
        );
    }
}
