//! Matches the records of a workflow with the periods in which its timeline shows it as suspended.
//!
//! A record of a signal or a message stores only the arrival, and a record of a timeout or a cancelled call does not
//! store the type of its wait. The timeline has both, for as long as it keeps the events.

use job_core::{EventKind, Job, WaitOutcome, WaitType};
use types::WallTime;

/// Maximum difference between two deadlines of the same wait. The timeline rounds a wait up to whole seconds.
const DEADLINE_MILLIS_MAX: u64 = 1_000;

/// A wait as the timeline shows it.
#[derive(Debug, Clone, Copy)]
pub(super) struct PastWait {
    pub(super) kind: WaitType,
    pub(super) since: WallTime,
    /// Whether the wait may have begun before `since`.
    pub(super) is_estimated: bool,
}

/// A period in which the job was suspended.
#[derive(Debug)]
struct Period {
    /// The wait with the earliest deadline, which may have begun in an earlier period.
    first: PastWait,
    start: WallTime,
    deadline: WallTime,
    end: Option<WallTime>,
    /// The type and the outcome of the wait that ended the period.
    ending: Option<(WaitType, WaitOutcome)>,
    /// Whether the wait `first` went on after the period.
    is_continued: bool,
    /// Whether a record was matched with the event that ended the period.
    is_matched: bool,
    /// Number of cancelled calls that the job recorded between this period and the next.
    cancelled_calls: usize,
}

impl Period {
    /// Returns whether another wait ended the period before the wait `first` was over.
    fn is_overtaken(&self) -> bool {
        self.ending.is_some_and(|(cause, _)| cause != self.first.kind)
    }

    fn is_cancelled(&self) -> bool {
        matches!(self.ending, Some((_, WaitOutcome::Cancelled)))
    }

    /// Returns whether the wait `first` was given up before it was over.
    fn is_given_up(&self) -> bool {
        let has_row = !matches!(self.first.kind, WaitType::Retry | WaitType::Room);
        has_row && !self.is_continued && (self.is_overtaken() || self.is_cancelled())
    }
}

/// The periods in which a job was suspended since its last continuation, oldest first.
#[derive(Debug)]
pub(super) struct PastWaits {
    periods: Vec<Period>,
}

impl PastWaits {
    /// Reads the periods of a job. `cancelled` are the times at which the job recorded cancelled calls.
    pub(super) fn new(job: &Job, cancelled: impl Iterator<Item = WallTime>) -> Self {
        let continuations = job
            .events
            .iter()
            .filter(|event| event.kind == EventKind::Continued);
        let round = continuations.last().map(|event| event.at).unwrap_or_default();

        let mut periods: Vec<Period> = Vec::new();
        for suspension in job.suspensions().iter().filter(|found| found.start.at >= round) {
            let start = suspension.start.at;
            let deadline = start.plus_seconds(u32::try_from(suspension.start.number).unwrap_or(u32::MAX));
            let mut first = PastWait {
                kind: suspension.first_wait,
                since: start,
                is_estimated: false,
            };

            if let Some(before) = periods.last_mut()
                && before.is_overtaken()
                && before.first.kind == first.kind
                && before.deadline.as_millis().abs_diff(deadline.as_millis()) <= DEADLINE_MILLIS_MAX
            {
                before.is_continued = true;
                first = before.first;
            }

            periods.push(Period {
                first,
                start,
                deadline,
                end: suspension.end.map(|event| event.at),
                ending: suspension.ending(),
                is_continued: false,
                is_matched: false,
                cancelled_calls: 0,
            });
        }

        for period in &mut periods {
            period.is_continued |= job.waits().iter().any(|pending| {
                WaitType::from(&pending.wait.target) == period.first.kind && pending.since <= period.start
            });
        }

        let mut waits = Self { periods };
        for time in cancelled {
            if let Some(position) = waits.last_ended_by(time) {
                waits.periods[position].cancelled_calls += 1;
            }
        }
        waits
    }

    /// Returns the wait of the type `kind` that an event ended at `time`. Each wait is returned once.
    pub(super) fn received(&mut self, kind: WaitType, time: WallTime) -> Option<PastWait> {
        self.take(time, |cause, outcome| {
            cause == kind && outcome == WaitOutcome::Received
        })
    }

    /// Returns the wait whose time was over at `time`, and that has left a record. Each wait is returned once.
    pub(super) fn timed_out(&mut self, time: WallTime) -> Option<PastWait> {
        self.take(time, |cause, outcome| {
            outcome == WaitOutcome::TimedOut || (cause == WaitType::Sleep && outcome == WaitOutcome::Elapsed)
        })
    }

    /// Returns the wait that the cancelled call recorded at `time` stands for, if no other call can be that wait.
    pub(super) fn cancelled(&self, time: WallTime) -> Option<PastWait> {
        let period = &self.periods[self.last_ended_by(time)?];
        (period.is_given_up() && period.cancelled_calls == 1).then_some(period.first)
    }

    /// Returns the waits that a cancel of the job has ended without a record, each with the time of the cancel.
    pub(super) fn unrecorded(&self) -> Vec<(PastWait, WallTime)> {
        self.periods
            .iter()
            .filter(|period| period.is_cancelled() && period.is_given_up() && period.cancelled_calls == 0)
            .filter_map(|period| Some((period.first, period.end?)))
            .collect()
    }

    fn take(&mut self, time: WallTime, fits: impl Fn(WaitType, WaitOutcome) -> bool) -> Option<PastWait> {
        let period = self.periods.iter_mut().find(|period| {
            !period.is_matched
                && period.end == Some(time)
                && period.ending.is_some_and(|(cause, outcome)| fits(cause, outcome))
        })?;
        period.is_matched = true;

        if !period.is_overtaken() {
            return Some(period.first);
        }
        Some(PastWait {
            kind: period.ending?.0,
            since: period.start,
            is_estimated: true,
        })
    }

    /// Returns the position of the last period that had ended by `time`.
    fn last_ended_by(&self, time: WallTime) -> Option<usize> {
        self.periods
            .iter()
            .rposition(|period| period.end.is_some_and(|end| end <= time))
    }
}
