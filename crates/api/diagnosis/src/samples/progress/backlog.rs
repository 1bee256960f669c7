//! Decides whether consumers catch up with a backlog, keep falling behind, or stay behind.
//!
//! A change of the backlog counts only if it exceeds the noise of uneven traffic. A problem ends only after a clear
//! recovery.

use std::time::Duration;

use types::Timestamp;

use crate::samples::track::{MINUTE, Mark, TREND_WINDOW, noise};

/// Wait of the oldest due message from which a backlog is followed.
pub(super) const LAG_MIN: Duration = MINUTE;
/// Wait from which fast growth is reported.
const GROWING_LAG: Duration = Duration::from_secs(120);
/// Wait from which work is late.
const LATE_LAG: Duration = Duration::from_secs(300);
/// Time for which work may be late without the backlog falling.
const LATE_FOR: Duration = Duration::from_secs(480);
/// Time for which the wait must stay below [`LAG_MIN`] to end a problem, unless the backlog is nearly gone.
const CALM_FOR: Duration = Duration::from_secs(120);
/// Time for which a backlog must fall to end its first problem. It doubles with each relapse.
const FALLING_FOR: Duration = Duration::from_secs(600);
const DOUBLINGS_MAX: u32 = 4;
/// Number of finished messages without which a backlog is not judged, until [`UNJUDGED_MAX`] has passed.
const FINISHED_MIN: u64 = 5;
const UNJUDGED_MAX: Duration = Duration::from_secs(3_600);
/// Number of finished messages after which a falling backlog is compared with its new size.
const FINISHED_TO_ADVANCE: u64 = 30;

/// The measurements of one sample.
#[derive(Debug, Clone, Copy)]
pub(super) struct Observation {
    pub(super) now: Mark,
    /// The wait of the oldest due message.
    pub(super) lag: Duration,
    /// The backlog of [`TREND_WINDOW`] ago, if it has risen in most minutes since, including the last.
    pub(super) risen_from: Option<Mark>,
    /// Time for which the queue's rhythm or limits excuse any backlog.
    pub(super) excused_for: Duration,
}

/// A problem with a backlog.
#[derive(Debug, Clone, Copy)]
pub(in crate::samples) struct Problem {
    pub(in crate::samples) since: Timestamp,
    /// The growth in messages per minute, or `None` if the backlog only fails to fall.
    pub(in crate::samples) per_minute: Option<u64>,
    /// The backlog when the growth began.
    origin: Mark,
    /// The backlog when the growth was last confirmed.
    confirmed: Mark,
}

/// One period in which due work keeps waiting.
#[derive(Debug, Clone, Copy)]
pub(super) struct Backlog {
    start: Mark,
    peak: Mark,
    /// The smallest backlog since the peak.
    low: u64,
    /// The backlog that a late queue has to fall below.
    reference: Mark,
    late_from: Option<Timestamp>,
    calm_from: Option<Timestamp>,
    recoveries: u32,
    pub(super) problem: Option<Problem>,
}

impl Backlog {
    /// Advances the period by one sample. Returns `None` while due work hardly waits.
    pub(super) fn next(before: Option<Self>, seen: &Observation) -> Option<Self> {
        let now = seen.now;
        let mut backlog = before.unwrap_or_else(|| Self::new(seen));

        backlog.calm_from = (seen.lag < LAG_MIN).then(|| backlog.calm_from.unwrap_or(now.at));
        if let Some(from) = backlog.calm_from {
            let is_gone = now.visible <= backlog.peak.visible / 10 || now.at.since(from) >= CALM_FOR;
            return (backlog.problem.is_some() && !is_gone).then_some(backlog);
        }

        backlog.low = backlog.low.min(now.visible);
        if now.visible > backlog.peak.visible {
            backlog.set_peak(now);
        }
        if seen.lag < LATE_LAG {
            backlog.late_from = None;
        } else if backlog.late_from.is_none() {
            backlog.late_from = Some(now.at);
            backlog.reference = Mark {
                at: now.at,
                ..backlog.peak
            };
        }

        backlog.problem = match backlog.problem {
            Some(problem) => backlog.follow(problem, seen),
            None if now.at.since(backlog.start.at) < seen.excused_for => None,
            None => fast_growth(seen).or_else(|| backlog.lasting_lag(seen)),
        };

        // Only a fall from now on is a recovery from a new problem.
        if backlog.problem.is_some() && before.is_none_or(|before| before.problem.is_none()) {
            backlog.set_peak(now);
        }
        Some(backlog)
    }

    fn new(seen: &Observation) -> Self {
        let start = Mark {
            at: seen.now.at.minus(seen.lag.min(2 * LAG_MIN)),
            ..seen.now
        };
        Self {
            start,
            peak: seen.now,
            low: seen.now.visible,
            reference: seen.now,
            late_from: None,
            calm_from: None,
            recoveries: 0,
            problem: None,
        }
    }

    fn set_peak(&mut self, now: Mark) {
        self.peak = now;
        self.low = now.visible;
    }

    /// Returns a problem if work has been late for a while, and the backlog has not fallen meanwhile.
    fn lasting_lag(&mut self, seen: &Observation) -> Option<Problem> {
        let now = seen.now;
        let late_from = self.late_from?;

        let passed = now.at.since(self.reference.at);
        let finished = now.finished_since(self.reference);
        if passed < LATE_FOR || (finished < FINISHED_MIN && passed < UNJUDGED_MAX.max(seen.excused_for)) {
            return None;
        }

        if has_fallen(self.reference, now, 4) {
            if finished >= FINISHED_TO_ADVANCE {
                self.reference = now;
            }
            return None;
        }

        let growth = now.visible.saturating_sub(self.start.visible);
        let is_growing = growth >= now.visible / 2 && growth >= noise(self.start, now);
        Some(Problem::new(late_from, self.start, now, is_growing))
    }

    /// Returns the problem as it is now, or `None` after a clear recovery.
    fn follow(&mut self, mut problem: Problem, seen: &Observation) -> Option<Problem> {
        let now = seen.now;

        let falling_for = FALLING_FOR * (1 << self.recoveries.min(DOUBLINGS_MAX));
        let fall = self.peak.visible.saturating_sub(now.visible);
        if now.at.since(self.peak.at) >= falling_for.max(seen.excused_for)
            && fall >= 3 * noise(self.peak, now)
            && has_fallen(self.peak, now, 3)
        {
            self.recoveries += 1;
            self.set_peak(now);
            self.reference = now;
            return None;
        }

        let Some(per_minute) = problem.per_minute else {
            let has_doubled = now.visible >= 2 * problem.origin.visible + 3 * noise(problem.origin, now);
            return Some(if has_doubled {
                Problem::new(problem.since, problem.origin, now, true)
            } else {
                problem
            });
        };

        // Growth has stopped only if its continuation would have stood out clearly from the noise. A backlog that stays
        // at its peak shows its own noise.
        let stands_out = |from: Mark, noise: u64| {
            let passed = now.at.since(from.at);
            let expected = per_minute * passed.as_secs() / 60;
            (passed >= FALLING_FOR.max(seen.excused_for) && expected >= 8 * noise).then_some(expected)
        };
        let mut has_stopped = stands_out(self.peak, (self.peak.visible - self.low) / 2 + 1).is_some();
        if let Some(expected) = stands_out(problem.confirmed, noise(problem.confirmed, now)) {
            has_stopped |= now.visible < problem.confirmed.visible + expected / 4;
            problem.confirmed = now;
        }
        if has_stopped {
            return self
                .late_from
                .map(|_| Problem::new(problem.since, now, now, false));
        }

        if now == self.peak {
            problem.per_minute = Some(growth_per_minute(problem.origin, now));
        }
        Some(problem)
    }
}

impl Problem {
    fn new(since: Timestamp, origin: Mark, now: Mark, is_growing: bool) -> Self {
        Self {
            since,
            per_minute: is_growing.then(|| growth_per_minute(origin, now)),
            origin: if is_growing { origin } else { now },
            confirmed: now,
        }
    }
}

/// Returns a problem if the last minutes alone show that the backlog grows.
fn fast_growth(seen: &Observation) -> Option<Problem> {
    let from = seen.risen_from?;
    let growth = seen.now.visible.saturating_sub(from.visible);

    let is_clear = growth >= 3 * noise(from, seen.now) && seen.now.at.since(from.at) >= TREND_WINDOW;
    (is_clear && seen.lag >= GROWING_LAG).then(|| Problem::new(from.at, from, seen.now, true))
}

/// Returns whether the backlog has fallen by `1 / divisor` of the work that finished meanwhile. With heavy traffic, a
/// tenth is enough.
fn has_fallen(from: Mark, now: Mark, divisor: u64) -> bool {
    let fall = from.visible.saturating_sub(now.visible);
    let finished = now.finished_since(from);
    fall > 0 && (fall >= finished / divisor || fall >= (finished / 10).max(4 * noise(from, now)))
}

fn growth_per_minute(from: Mark, now: Mark) -> u64 {
    let growth = now.visible.saturating_sub(from.visible);
    (growth * 60)
        .div_ceil(now.at.since(from.at).as_secs().max(1))
        .max(1)
}
