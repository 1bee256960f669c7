//! Per-second event counters, from which a recent rate can be computed at any time.

use parking_lot::Mutex;
use types::WallTime;

/// Number of seconds over which a rate is averaged.
const SECONDS: usize = 10;

/// Event counts for each of the last few seconds.
#[derive(Debug, Default)]
pub struct Rate(Mutex<[(u64, u64); SECONDS + 1]>);

impl Rate {
    /// Counts events.
    pub fn add(&self, events: u64, now: WallTime) {
        let second = now.as_seconds();
        let mut counts = self.0.lock();
        let (of, count) = &mut counts[(second % (SECONDS as u64 + 1)) as usize];
        if std::mem::replace(of, second) != second {
            *count = 0;
        }
        *count += events;
    }

    /// Returns the average number of events per second over the last ten complete seconds.
    pub fn per_second(&self, now: WallTime) -> f64 {
        let whole = now.as_seconds().saturating_sub(SECONDS as u64)..now.as_seconds();
        let counts = self.0.lock();
        let recent = counts.iter().filter(|(second, _)| whole.contains(second));
        recent.map(|(_, count)| count).sum::<u64>() as f64 / SECONDS as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_covers_the_last_ten_whole_seconds() {
        let rate = Rate::default();
        let at = |second: u64| WallTime::from_millis(second * 1_000 + 500);
        (100..130).for_each(|second| rate.add(30, at(second)));
        let rates = [129, 130, 135, 140].map(|second| rate.per_second(at(second)));
        assert_eq!(rates, [30.0, 30.0, 15.0, 0.0]);
    }
}
