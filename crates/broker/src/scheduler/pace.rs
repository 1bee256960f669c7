//! Shares the time that applying takes between accounts, and keeps it within what followers can do.
//!
//! One request can take a tenth of a second to apply, such as ten jobs published to a thousand queues. Taking turns is not enough then:
//! each commit of the others would wait for one. So an account rests in proportion to the time that it took, and the others go on.
//!
//! Raft waits for a follower's disk, never for its state machine. A leader that is busy applying leaves its followers ever further
//! behind, and with them every request that needs their state. So a follower says when it is behind, and rests get longer.

use std::collections::BTreeMap;
use std::time::Duration;

use types::TenantId;

use crate::scheduler::allowance::Work;

/// A follower is behind if it takes so long to apply what has come since its last turn.
pub(crate) const BEHIND: Duration = Duration::from_millis(50);
/// How long the leader remembers that, or that several accounts are active.
const REMEMBERED: Duration = Duration::from_secs(5);
/// While several accounts are active, each gets at most one part in so many of the time.
const PARTS_SHARED: u32 = 2;
/// While a follower is behind, the accounts that rest get one part in so many together.
const PARTS_CAREFUL: u32 = 4;
/// How far an account may be ahead of that without a rest.
const AHEAD: Duration = Duration::from_millis(20);
/// The longest rest.
const REST_MAX: Duration = Duration::from_secs(1);

/// Who has to wait before the next batch. Times are monotonic; `None` stands for ticks.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    careful_until: Duration,
    shared_until: Duration,
    /// The account that had work last, and when.
    last: Option<(TenantId, Duration)>,
    /// When all that was applied for each has had its rest.
    rested_at: BTreeMap<Option<TenantId>, Duration>,
}

impl Pace {
    /// Hears that a follower is behind.
    pub(crate) fn take_care(&mut self, now: Duration) {
        self.careful_until = now + REMEMBERED;
    }

    /// Hears that this work was applied between these times.
    pub(crate) fn applied(&mut self, work: &Work, began: Duration, now: Duration) {
        for account in work.parts().filter_map(|(account, _)| account) {
            let last = self.last.replace((account, now));
            if last.is_some_and(|(other, at)| other != account && now < at + REMEMBERED) {
                self.shared_until = now + REMEMBERED;
            }
        }
        self.rested_at.retain(|_, at| *at > began);
        let is_careful = now < self.careful_until;
        if !is_careful && now >= self.shared_until {
            return;
        }
        let (total, resting) = (work.total() as f64, self.rests(now).fold(0, |count, _| count + 1));
        for (account, part) in work.parts() {
            let parts = match (is_careful, account) {
                (true, _) => PARTS_CAREFUL * (resting + u32::from(self.rest_end(account) <= now)).max(1),
                (false, Some(_)) => PARTS_SHARED,
                (false, None) => continue,
            };
            let took = now.saturating_sub(began).mul_f64(part as f64 / total);
            let rested_at = self.rested_at.entry(account).or_insert(began);
            *rested_at = (*rested_at + parts * took).min(now + AHEAD + REST_MAX);
        }
    }

    /// Returns when the rest of an account, or of ticks, ends. It may be over.
    pub(crate) fn rest_end(&self, account: Option<TenantId>) -> Duration {
        let rested_at = self.rested_at.get(&account);
        rested_at.map_or(Duration::ZERO, |at| at.saturating_sub(AHEAD))
    }

    /// Returns who rests now, and until when.
    pub(crate) fn rests(&self, now: Duration) -> impl Iterator<Item = (Option<TenantId>, Duration)> {
        let ends = self.rested_at.iter();
        ends.map(|(account, at)| (*account, at.saturating_sub(AHEAD)))
            .filter(move |(_, end)| *end > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns for how many of 4,000 ms the batches of each account are applied. An account has a batch of so many milliseconds
    /// whenever it does not rest; 0 is a short one.
    fn shares<const N: usize>(is_careful: bool, millis: [u32; N]) -> [u32; N] {
        let (mut pace, mut now, mut shares) = (Pace::default(), Duration::ZERO, [0; N]);
        if is_careful {
            pace.take_care(now);
        }
        while now < Duration::from_secs(4) {
            now += Duration::from_millis(1);
            for (number, millis) in millis.into_iter().enumerate() {
                let account = Some(format!("{number:012}").parse().unwrap());
                if pace.rest_end(account) > now {
                    assert!(millis > 0, "short batches never rest");
                    continue;
                }
                let (mut work, began) = (Work::default(), now);
                work.add(account, 1);
                now += Duration::from_micros(10 + 1_000 * u64::from(millis));
                pace.applied(&work, began, now);
                shares[number] += millis;
            }
        }
        shares
    }

    #[test]
    fn an_expensive_account_leaves_time_for_the_others_and_for_followers() {
        assert_eq!(shares(false, [100]), [4_000]);
        assert!((2_000..=2_200).contains(&shares(false, [100, 0])[0]));
        assert!((1_000..=1_100).contains(&shares(true, [100, 0])[0]));
        let together: u32 = shares(true, [20, 20, 20, 20, 0]).iter().sum();
        assert!((900..=1_400).contains(&together), "{together}");
    }

    #[test]
    fn a_rest_is_short_and_the_care_ends() {
        let (mut pace, mut tick) = (Pace::default(), Work::default());
        tick.add(None, 1);
        pace.take_care(Duration::ZERO);
        pace.applied(&tick, Duration::ZERO, REST_MAX);
        assert_eq!(pace.rest_end(None), 2 * REST_MAX);
        pace.applied(&tick, REMEMBERED, REMEMBERED + REST_MAX);
        assert_eq!(pace.rests(REMEMBERED).count(), 0);
    }
}
