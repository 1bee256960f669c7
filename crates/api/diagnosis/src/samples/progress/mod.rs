//! Decides whether a queue's work is getting done, from two measurements: how long due work has waited, and whether
//! work finishes. Both are compared with the queue's own history and its limits.
//!
//! History can excuse a pause that recurs, but never a lag that lasts. The rules in `outlook.rs` name the cause.

mod backlog;
mod rhythm;
#[cfg(test)]
mod situations;

use std::time::Duration;

use queue_core::HeadState;
use types::Timestamp;

use self::backlog::{Backlog, LAG_MIN, Observation, Problem};
use self::rhythm::Rhythm;
use super::track::{Mark, Reading, Step, Track};

/// Time for which consumers may be inactive before the queue is reported.
pub(super) const CONSUMER_TIMEOUT: Duration = Duration::from_secs(300);
/// Time for which consumers may hold work without finishing any, in a queue whose work is usually quick.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);
/// The same in a queue that has finished jobs, but too few since this process started to show how long they take.
const UNSURE_STALL_TIMEOUT: Duration = Duration::from_secs(780);
/// Timeout for work of which nothing is known, and for jobs that snooze.
const LONG_WORK_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Time for which a backlog may grow under a concurrency or rate limit. A limit exists to spread out a burst.
const BURST_MAX: Duration = Duration::from_secs(1_800);
/// Minimum number of snoozes for each snoozed job. Jobs that are postponed once are not stuck.
const SNOOZES_MIN: u64 = 3;

/// The pauses that are usual in one queue. Zero means that there are none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UsualPauses {
    /// The time for which consumers stay away.
    pub absence: Duration,
    /// The time for which consumers work without finishing anything.
    pub stall: Duration,
}

/// The history of a queue's work, which is carried from one sample to the next.
#[derive(Debug, Clone, Default)]
pub(super) struct Progress {
    /// Total length of the sample intervals in which work finished.
    worked: Duration,
    /// Number of messages that finished since the first sample.
    finished: u64,
    running_max: u64,
    /// Whether enough work has finished to show how long it takes.
    knows_durations: bool,

    /// The times for which due work waited without any consumer.
    absences: Rhythm,
    /// The times for which consumers were present and finished nothing.
    stalls: Rhythm,
    stalled_from: Option<Timestamp>,
    /// The times for which jobs snoozed without any of them finishing.
    snoozings: Rhythm,
    /// The start of such a time, and the queue's number of snoozes then.
    snoozing_from: Option<(Timestamp, u64)>,

    backlog: Option<Backlog>,
    /// The time at which the last outage ended.
    resumed_at: Timestamp,
}

impl Progress {
    /// Creates a history in which these pauses are usual.
    pub(super) fn with_usual(pauses: UsualPauses) -> Self {
        Self {
            absences: Rhythm::with_usual(pauses.absence),
            stalls: Rhythm::with_usual(pauses.stall),
            ..Self::default()
        }
    }

    /// Returns the history after the reading `now`. `tracks` has the states at `before` and at `now`.
    pub(super) fn next(&self, before: &Reading, now: &Reading, tracks: [&Track; 2], step: &Step) -> Self {
        let mut next = self.clone();
        let has_returned = next.follow_absence(before, now, tracks[0], step);
        let has_resumed = next.follow_stall(before, now, step);
        next.follow_snoozes(before, now, step);

        // Consumers that are back after an outage are judged afresh, because they may well be catching up.
        if has_returned || has_resumed {
            next.backlog = None;
            next.resumed_at = step.now;
        }
        next.backlog = if now.is_paused {
            None
        } else {
            Backlog::next(next.backlog, &next.observe(now, tracks[1], step.now))
        };
        next
    }

    /// Records an absence that has ended. Returns whether it was unusually long.
    fn follow_absence(&mut self, before: &Reading, now: &Reading, earlier: &Track, step: &Step) -> bool {
        if !before.is_unattended() || now.totals.received <= before.totals.received {
            return false;
        }

        let received = before.totals.last_received.unwrap_or_default();
        let length = step.now.since(earlier.unattended_from.max(received));
        let is_unusual = length >= self.absence_timeout(CONSUMER_TIMEOUT);

        // With few messages, work waits for only a part of the time between two runs.
        let length = step.now.since(received).min(length / 2 * 3);
        self.absences.record(length, false, self.worked);
        is_unusual
    }

    /// Follows the time in which nothing finishes. Returns whether an unusually long stall has ended.
    fn follow_stall(&mut self, before: &Reading, now: &Reading, step: &Step) -> bool {
        let finished = now.finished().saturating_sub(before.finished());
        self.running_max = self.running_max.max(now.running);

        let mut is_unusual = false;
        if finished > 0 {
            if let Some(from) = self.stalled_from.take() {
                let length = step.now.since(from);
                is_unusual = length >= self.stall_timeout(before);
                self.stalls.record(length, !is_unusual, self.worked);
            }

            self.worked += step.now.since(step.before).min(LAG_MIN);
            self.finished += finished;
            // The first messages to finish may have been nearly done before the first sample.
            self.knows_durations |= self.finished >= 2 * self.running_max;
        }

        let is_attended = now.stock.counters.visible > 0 && now.has_listeners && !now.is_limited;
        let is_working = (now.running > 0 || is_attended) && !now.is_paused;
        self.stalled_from = is_working.then(|| self.stalled_from.unwrap_or(step.now));
        is_unusual
    }

    fn follow_snoozes(&mut self, before: &Reading, now: &Reading, step: &Step) {
        if now.totals.snoozed_successes > before.totals.snoozed_successes
            && let Some((from, _)) = self.snoozing_from.take()
        {
            self.snoozings.record(step.now.since(from), false, self.worked);
        }

        // All snoozed jobs may be running at the moment of a sample.
        let is_snoozing = now.snoozed > 0 || (before.snoozed > 0 && now.running > 0);
        self.snoozing_from = (is_snoozing && !now.is_paused)
            .then(|| self.snoozing_from.unwrap_or((step.before, before.totals.snoozes)));
    }

    fn observe(&self, reading: &Reading, track: &Track, now: Timestamp) -> Observation {
        let is_head_working = reading
            .block
            .is_some_and(|block| matches!(block.head, HeadState::Renewed | HeadState::Asleep));

        // Work that waits for a few long jobs in turn is not late.
        let mut excused_for = self
            .absence_timeout(Duration::ZERO)
            .max(2 * self.stalls.usual(self.worked));
        if track.is_limited(reading, now) {
            excused_for = excused_for.max(BURST_MAX);
        }
        if is_head_working {
            excused_for = excused_for.max(LONG_WORK_TIMEOUT);
        }

        Observation {
            now: Mark::new(reading, now),
            lag: reading.oldest_due,
            risen_from: track
                .risen_from(reading, now)
                .filter(|from| from.at >= self.resumed_at),
            excused_for,
        }
    }

    /// Returns the usual pauses in whole minutes, so that they rarely change.
    pub(super) fn usual_pauses(&self) -> UsualPauses {
        let rounded =
            |rhythm: &Rhythm| Duration::from_secs(rhythm.usual(self.worked).as_secs().next_multiple_of(60));
        UsualPauses {
            absence: rounded(&self.absences),
            stall: rounded(&self.stalls),
        }
    }

    /// Returns the time after which absent consumers have missed a run, which is at least `minimum`.
    pub(super) fn absence_timeout(&self, minimum: Duration) -> Duration {
        minimum.max(self.absences.usual(self.worked) / 2 * 3)
    }

    fn stall_timeout(&self, reading: &Reading) -> Duration {
        let minimum = if self.knows_durations {
            STALL_TIMEOUT
        } else if reading.has_succeeded_jobs {
            UNSURE_STALL_TIMEOUT
        } else {
            LONG_WORK_TIMEOUT
        };
        minimum.max(self.stalls.usual(self.worked) * 3)
    }

    /// Returns the time since which nothing has finished, if that is unusually long and due work waits.
    pub(super) fn stalled_since(&self, reading: &Reading, now: Timestamp) -> Option<Timestamp> {
        let from = self.stalled_from?;
        (now.since(from) >= self.stall_timeout(reading) && reading.oldest_due >= LAG_MIN).then_some(from)
    }

    /// Returns the time since which jobs have kept snoozing without any of them finishing, if that is unusually long.
    pub(super) fn snoozing_since(&self, reading: &Reading, now: Timestamp) -> Option<Timestamp> {
        let (from, snoozes_before) = self.snoozing_from?;
        let snoozes = reading.totals.snoozes.saturating_sub(snoozes_before);

        let timeout = LONG_WORK_TIMEOUT
            .max(self.snoozings.usual(self.worked) / 2 * 3)
            .max(reading.max_wait.unwrap_or_default());
        (now.since(from) >= timeout && snoozes >= SNOOZES_MIN * reading.snoozed.max(1)).then_some(from)
    }

    /// Returns the problem of a backlog that grows, or that does not fall.
    pub(super) fn backlog_problem(&self) -> Option<Problem> {
        self.backlog?.problem
    }
}
