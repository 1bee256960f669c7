//! Rate limits based on the generic cell rate algorithm (GCRA). The cost of work is measured in time, and a limit
//! stores the time at which all charged work is paid off.
//!
//! Times are durations since any fixed moment that the caller chooses.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Parameters of a limit, in nanoseconds. The limit's only state, `paid_at`, is stored separately: the time at which
/// all charged work is paid off.
#[derive(Debug, Clone, Copy)]
struct Gcra {
    /// Amount of work that may run ahead of the rate before callers must pause.
    burst: u64,
    pause_max: u64,
}

impl Gcra {
    const fn new(burst: Duration, pause_max: Duration) -> Self {
        Self {
            burst: nanos(burst),
            pause_max: nanos(pause_max),
        }
    }

    fn charge(self, paid_at: u64, began: Duration, now: Duration, cost: Duration) -> u64 {
        let latest = (nanos(now) + self.burst).saturating_add(self.pause_max);
        (paid_at.max(nanos(began)) + nanos(cost)).min(latest)
    }

    #[inline]
    fn take(self, paid_at: u64, now: u64, cost: u64) -> Option<u64> {
        // Reset the limit if the clock was set back, so that callers are not locked out. Only a clock change can put
        // `paid_at` this far ahead.
        let from = if paid_at > now + 2 * self.burst {
            now
        } else {
            paid_at.max(now)
        };
        (from + cost <= now + self.burst).then_some(from + cost)
    }

    const fn paused_until(self, paid_at: u64) -> Duration {
        Duration::from_nanos(paid_at.saturating_sub(self.burst))
    }
}

#[inline]
const fn nanos(time: Duration) -> u64 {
    time.as_secs()
        .saturating_mul(1_000_000_000)
        .saturating_add(time.subsec_nanos() as u64)
}

/// A single rate limit, which threads can share without a lock.
#[derive(Debug)]
pub struct RateLimit {
    gcra: Gcra,
    paid_at: AtomicU64,
}

impl RateLimit {
    /// Creates a limit that lets work run `burst` ahead of its rate, and pauses work for at most `pause_max`.
    pub const fn new(burst: Duration, pause_max: Duration) -> Self {
        Self {
            gcra: Gcra::new(burst, pause_max),
            paid_at: AtomicU64::new(0),
        }
    }

    /// Creates a limit that rejects any work beyond the budget of one interval.
    pub const fn per(interval: Duration) -> Self {
        Self::new(interval, Duration::ZERO)
    }

    /// Charges `cost` and returns true if the cost fits in the remaining burst. Otherwise charges nothing and returns
    /// false.
    #[inline]
    pub fn try_take(&self, now: Duration, cost: Duration) -> bool {
        let take = |paid_at| self.gcra.take(paid_at, nanos(now), nanos(cost));
        self.paid_at
            .try_update(Ordering::Relaxed, Ordering::Relaxed, take)
            .is_ok()
    }

    /// Returns true at most once per interval, for example to throttle a log line.
    pub fn is_due(&self, now: Duration) -> bool {
        self.try_take(now, Duration::from_nanos(self.gcra.burst))
    }

    /// Charges work, and returns the time until which the caller must pause. That time may be in the past.
    pub fn charge(&self, now: Duration, cost: Duration) -> Duration {
        let charge = |paid_at| self.gcra.charge(paid_at, now, now, cost);
        let before = self.paid_at.update(Ordering::Relaxed, Ordering::Relaxed, charge);
        self.gcra.paused_until(charge(before))
    }

    /// Returns the time at which the pause ends, which may be in the past.
    pub fn paused_until(&self) -> Duration {
        self.gcra.paused_until(self.paid_at.load(Ordering::Relaxed))
    }
}

/// One limit per key, for keys that clients cannot invent, such as accounts.
#[derive(Debug)]
pub struct RateLimits<K> {
    gcra: Gcra,
    paid_at: BTreeMap<K, u64>,
}

/// Creates limits with no burst and no maximum pause.
impl<K: Ord + Copy> Default for RateLimits<K> {
    fn default() -> Self {
        Self::new(Duration::ZERO, Duration::MAX)
    }
}

impl<K: Ord + Copy> RateLimits<K> {
    /// Creates a limit per key, with the parameters of [`RateLimit::new`].
    pub const fn new(burst: Duration, pause_max: Duration) -> Self {
        Self {
            gcra: Gcra::new(burst, pause_max),
            paid_at: BTreeMap::new(),
        }
    }

    /// Creates a limit per key, with the parameters of [`RateLimit::per`].
    pub const fn per(interval: Duration) -> Self {
        Self::new(interval, Duration::ZERO)
    }

    /// Returns true at most once per interval for each key.
    pub fn is_due(&mut self, key: K, now: Duration) -> bool {
        self.expire(now);
        let paid_at = self.paid_at.entry(key).or_default();
        let taken = self.gcra.take(*paid_at, nanos(now), self.gcra.burst);
        taken.map(|taken| *paid_at = taken).is_some()
    }

    /// Charges work to a key. The time that has elapsed since the work `began` is credited against the cost.
    pub fn charge(&mut self, key: K, began: Duration, now: Duration, cost: Duration) {
        let paid_at = self.paid_at.entry(key).or_default();
        *paid_at = self.gcra.charge(*paid_at, began, now, cost);
    }

    /// Returns the time at which a key's pause ends, or zero if nothing was charged to the key.
    pub fn paused_until(&self, key: K) -> Duration {
        self.gcra
            .paused_until(self.paid_at.get(&key).copied().unwrap_or(0))
    }

    /// Returns the keys that are paused at `now`, each with the end of its pause.
    pub fn paused(&self, now: Duration) -> impl Iterator<Item = (K, Duration)> {
        let ends = self
            .paid_at
            .iter()
            .map(|(key, paid_at)| (*key, self.gcra.paused_until(*paid_at)));
        ends.filter(move |(_, end)| *end > now)
    }

    /// Removes the keys whose charged work is fully paid off by `now`.
    pub fn expire(&mut self, now: Duration) {
        self.paid_at.retain(|_, paid_at| *paid_at > nanos(now));
    }
}

/// One limit per key in fixed memory, for keys that clients can invent, such as addresses. Threads can share the limits
/// without a lock.
///
/// The table is a count-min sketch: a secret hash maps each key to four cells, and the lowest value applies, so a key
/// is rarely paused because of other keys.
#[derive(Debug)]
pub struct HashedRateLimits {
    gcra: Gcra,
    hasher: RandomState,
    paid_at: Box<[AtomicU64]>,
}

impl HashedRateLimits {
    /// Creates a limit per key, with the parameters of [`RateLimit::new`], in up to 65,536 cells of 8 bytes.
    pub fn new(burst: Duration, pause_max: Duration, cells: usize) -> Self {
        Self {
            gcra: Gcra::new(burst, pause_max),
            hasher: RandomState::new(),
            paid_at: (0..cells).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    /// Charges work to a key, and returns the time until which the key must pause. Two concurrent charges may count as
    /// one.
    pub fn charge(&self, key: impl Hash, now: Duration, cost: Duration) -> Duration {
        let cells = self.cells(key);
        let paid_at = self.gcra.charge(lowest(cells), now, now, cost);
        for cell in cells {
            cell.fetch_max(paid_at, Ordering::Relaxed);
        }
        self.gcra.paused_until(paid_at)
    }

    /// Returns the time at which a key's pause ends, which may be in the past.
    pub fn paused_until(&self, key: impl Hash) -> Duration {
        self.gcra.paused_until(lowest(self.cells(key)))
    }

    fn cells(&self, key: impl Hash) -> [&AtomicU64; 4] {
        let hash = self.hasher.hash_one(key);
        [0, 16, 32, 48].map(|shift| &self.paid_at[usize::from((hash >> shift) as u16) % self.paid_at.len()])
    }
}

fn lowest(cells: [&AtomicU64; 4]) -> u64 {
    cells
        .iter()
        .fold(u64::MAX, |lowest, cell| lowest.min(cell.load(Ordering::Relaxed)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn work_beyond_the_burst_is_paused_but_not_for_ever() {
        let limit = RateLimit::new(seconds(2), seconds(3));
        let pauses = [(); 7].map(|()| limit.charge(seconds(100), seconds(1)).as_secs());
        assert_eq!(pauses, [99, 100, 101, 102, 103, 103, 103]);
        assert_eq!(limit.paused_until(), seconds(103));
    }

    #[test]
    fn something_is_due_once_in_each_interval() {
        let limit = RateLimit::per(seconds(60));
        let due = [0, 59, 60, 600, 601].map(|now| limit.is_due(seconds(now)));
        assert_eq!(due, [true, false, true, true, false]);
        let mut limits = RateLimits::per(seconds(60));
        let due =
            [('a', 0), ('b', 1), ('a', 59), ('a', 61)].map(|(key, now)| limits.is_due(key, seconds(now)));
        assert_eq!((due, limits.paid_at.len()), ([true, true, false, true], 1));
    }

    #[test]
    fn the_time_of_the_work_pays_for_a_part_of_it() {
        let mut limits = RateLimits::new(Duration::ZERO, Duration::MAX);
        limits.charge('a', seconds(10), seconds(13), seconds(6));
        limits.charge('b', seconds(10), seconds(13), seconds(3));
        assert_eq!(
            limits.paused(seconds(13)).collect::<Vec<_>>(),
            [('a', seconds(16))]
        );
    }

    #[test]
    fn a_hashed_key_is_not_paused_for_another() {
        let limits = HashedRateLimits::new(seconds(1), seconds(60), 1 << 16);
        assert_eq!(limits.charge('a', seconds(0), seconds(5)), seconds(4));
        assert_eq!(
            ['a', 'b'].map(|key| limits.paused_until(key)),
            [seconds(4), Duration::ZERO]
        );
    }
}
