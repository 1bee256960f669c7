//! Who wrote what a replica still lacks. While it is far behind, the accounts that wrote the most are slowed down and the others go on.

use std::collections::BTreeMap;
use std::time::Duration;

use journal::Lag;
use types::TenantId;

/// How fast the accounts that are slowed down may write together.
const BYTES_PER_SECOND: f64 = 256.0 * 1024.0;
/// How soon the commit thread looks again whether the replica has caught up.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Each account's part of a replica's lag. It is an estimate: all parts shrink alike as the replica catches up.
#[derive(Debug, Default)]
pub(crate) struct Unreplicated {
    /// None while there is no lag to share, so that other journals pay nothing for it.
    by_account: Option<BTreeMap<TenantId, u64>>,
    /// How much of the lag one account may have; none while the replica is near.
    share: Option<u64>,
    /// Until when all accounts wait that are beyond their share, in monotonic time.
    rest_end: Duration,
}

impl Unreplicated {
    /// Hears how far the replica is behind.
    pub(crate) fn look(&mut self, lag: Option<Lag>) {
        let Some(lag) = lag else {
            *self = Self::default();
            return;
        };
        let parts = self.by_account.get_or_insert_default();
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
            self.rest_end = Duration::ZERO;
        }
    }

    /// Hears that an account has added so many bytes to a batch.
    pub(crate) fn wrote(&mut self, account: Option<TenantId>, bytes: u64, now: Duration) {
        let (Some(parts), Some(account)) = (&mut self.by_account, account) else {
            return;
        };
        let part = parts.entry(account).or_default();
        *part += bytes;
        if self.share.is_some_and(|share| *part > share) {
            let rest = Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND);
            self.rest_end = self.rest_end.max(now) + rest;
        }
    }

    /// Returns who rests now, and when to look again.
    pub(crate) fn rests(&self, now: Duration) -> impl Iterator<Item = (TenantId, Duration)> {
        let parts = self
            .by_account
            .iter()
            .filter(move |_| self.rest_end > now)
            .flatten();
        let resting = parts.filter(|(_, part)| self.share.is_some_and(|share| **part > share));
        resting.map(move |(account, _)| (*account, self.rest_end.min(now + LOOK_EVERY)))
    }
}

/// Divides `max` so that small parts stay whole and large ones get equal shares. Returns that share.
fn share_of(max: u64, mut parts: Vec<u64>) -> u64 {
    parts.sort_unstable();
    let (mut left, mut share) = (max, max);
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
        fn shares_fit_and_a_small_part_stays_whole(parts in prop::collection::vec(0..100_u64, 1..9), max in 0..400_u64) {
            let share = share_of(max, parts.clone());
            prop_assert!(parts.iter().map(|part| share.min(*part)).sum::<u64>() <= max);
            prop_assert!(share >= max / parts.len() as u64);
            prop_assert_eq!(parts.iter().all(|part| *part <= share), parts.iter().sum::<u64>() <= max);
        }
    }

    #[test]
    fn only_the_account_that_caused_the_lag_rests_and_only_while_the_replica_is_far() {
        let (heavy, light) = ("000000000001".parse().unwrap(), "000000000002".parse().unwrap());
        let (mut unreplicated, at) = (Unreplicated::default(), Duration::from_secs);
        let mut resting = |bytes, exceeds, written: &[(TenantId, u64)], now| {
            unreplicated.look(Some(Lag { bytes, exceeds }));
            for (account, bytes) in written {
                unreplicated.wrote(Some(*account), *bytes, now);
            }
            Vec::from_iter(unreplicated.rests(now).map(|(account, _)| account))
        };
        let far = Some(16 * MIB);
        assert_eq!(resting(0, None, &[(light, 500 * MIB)], at(0)), []);
        assert_eq!(resting(MIB, None, &[(heavy, 20 * MIB)], at(1)), []);
        assert_eq!(
            resting(21 * MIB, far, &[(heavy, MIB), (light, MIB)], at(2)),
            [heavy]
        );
        assert_eq!(resting(23 * MIB, far, &[], at(5)), [heavy]);
        assert_eq!(resting(23 * MIB, far, &[], at(6)), [], "it is slow, not stopped");
        assert_eq!(resting(23 * MIB, far, &[(heavy, MIB)], at(6)), [heavy]);
        assert_eq!(resting(15 * MIB, None, &[(heavy, MIB)], at(7)), []);
        assert_eq!(resting(15 * MIB, None, &[(light, 15 * MIB)], at(8)), []);
        assert_eq!(
            resting(31 * MIB, far, &[(heavy, MIB)], at(9)),
            [heavy, light],
            "heavy writers share one rate"
        );
    }
}
