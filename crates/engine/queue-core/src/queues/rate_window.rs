//! The recent deliveries of a queue with a rate limit: a sliding window of bounded size.
//!
//! The window is divided into time slices. Deliveries within one slice share an entry, which has the time of the latest
//! delivery. A delivery may therefore count against the limit for up to one slice longer than the window, but never for
//! less than the window.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use types::Timestamp;

/// A rate limit: the maximum number of deliveries in any sliding window of the state clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// Maximum number of deliveries per window.
    pub jobs: u32,
    /// The length of the window, in seconds.
    pub per_seconds: u32,
}

/// Number of slices that a window is divided into.
const SLICES: u64 = 64;
/// Maximum number of entries in a `RateWindow`: one per slice, plus one for a partly overlapped slice and one for
/// rounding. Only a change of the rate could produce more entries.
pub(crate) const ENTRIES_MAX: usize = SLICES as usize + 2;

/// The times and counts of recent deliveries, oldest first.
///
/// A delivery counts for `MARGIN_MILLIS` longer than the window. The clock has whole milliseconds, so the delivery may
/// have happened almost 1 ms after its recorded time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RateWindow<const MARGIN_MILLIS: u64 = 1>(VecDeque<(Timestamp, u32)>);

impl<const MARGIN_MILLIS: u64> RateWindow<MARGIN_MILLIS> {
    /// Returns how many deliveries the rate allows at this time.
    pub(crate) fn room(&self, rate: Rate, at: Timestamp) -> u64 {
        let counted = self
            .0
            .iter()
            .filter(|(time, _)| Self::leaves_window_at(rate, *time) > at);
        u64::from(rate.jobs).saturating_sub(counted.map(|(_, count)| u64::from(*count)).sum())
    }

    /// Returns the time at which the rate allows the next delivery; `None` if a delivery is allowed at `at`.
    pub(crate) fn next_allowed_at(&self, rate: Rate, at: Timestamp) -> Option<Timestamp> {
        let mut newer = 0;
        let (time, _) = self.0.iter().rev().find(|(_, count)| {
            newer += u64::from(*count);
            newer >= u64::from(rate.jobs)
        })?;
        Some(Self::leaves_window_at(rate, *time)).filter(|until| *until > at)
    }

    /// Returns the time at which the last delivery leaves the window.
    pub(crate) fn empty_at(&self, rate: Rate) -> Option<Timestamp> {
        self.0.back().map(|(time, _)| Self::leaves_window_at(rate, *time))
    }

    /// Records deliveries, and removes the entries that have left the window.
    pub(crate) fn record(&mut self, rate: Rate, at: Timestamp, deliveries: u32) {
        while self
            .0
            .pop_front_if(|(time, _)| Self::leaves_window_at(rate, *time) <= at)
            .is_some()
        {}

        let is_full = self.0.len() >= ENTRIES_MAX;
        match self.0.back_mut() {
            Some((time, count)) if is_full || slice(rate, *time) == slice(rate, at) => {
                *time = at;
                *count = count.saturating_add(deliveries);
            }
            Some(_) | None => self.0.push_back((at, deliveries)),
        }
    }

    /// Removes one delivery that was recorded at `at`, unless its slice has already left the window.
    pub(crate) fn refund(&mut self, rate: Rate, at: Timestamp) {
        let has_it = |(time, _): &&mut (Timestamp, u32)| *time >= at && slice(rate, *time) == slice(rate, at);
        if let Some((_, count)) = self.0.iter_mut().find(has_it) {
            *count = count.saturating_sub(1);
        }
        self.0.retain(|(_, count)| *count > 0);
    }

    /// Converts the recorded times to another partition's state clock.
    pub(crate) fn shift(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        self.0.iter_mut().for_each(|(time, _)| *time = shift(*time));
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    fn leaves_window_at(rate: Rate, time: Timestamp) -> Timestamp {
        time.plus_seconds(rate.per_seconds)
            .plus(Duration::from_millis(MARGIN_MILLIS))
    }
}

fn slice(rate: Rate, time: Timestamp) -> u64 {
    time.as_millis() / (u64::from(rate.per_seconds) * 1_000).div_ceil(SLICES).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greedy_worker_gets_nearly_the_rate_and_never_more() {
        for (jobs, per_seconds, step) in [(1, 1, 1), (7, 2, 3), (100, 1, 1), (1_000, 10, 7)] {
            let rate = Rate { jobs, per_seconds };
            let mut window: RateWindow = RateWindow::default();
            let mut starts = Vec::new();
            let window_millis = u64::from(per_seconds) * 1_000;
            for millis in (0..20 * window_millis).step_by(step) {
                let at = Timestamp::from_millis(millis);
                let has_room = window.room(rate, at) > 0;
                assert_eq!(window.next_allowed_at(rate, at).is_none(), has_room);
                if has_room {
                    window.record(rate, at, 1);
                    starts.push(millis);
                }
                assert!(window.len() <= ENTRIES_MAX);
            }
            let jobs = jobs as usize;
            assert!(
                starts
                    .windows(jobs + 1)
                    .all(|run| run[jobs] - run[0] > window_millis)
            );
            assert!(starts.len() >= 19 * jobs, "{} at {rate:?}", starts.len());
        }
    }

    #[test]
    fn a_window_that_keeps_growing_stays_small_and_forgets_nothing() {
        let mut window: RateWindow = RateWindow::default();
        let mut millis = 0;
        let mut recorded = 0;
        for per_seconds in [1, 10, 100, 1_000] {
            let rate = Rate {
                jobs: 1_000,
                per_seconds,
            };
            for _ in 0..50 {
                millis += u64::from(per_seconds) * 16;
                window.record(rate, Timestamp::from_millis(millis), 1);
                recorded += 1;
            }
            assert!(window.len() <= ENTRIES_MAX);
            assert_eq!(
                window.room(rate, Timestamp::from_millis(millis)),
                1_000 - recorded
            );
        }
    }
}
