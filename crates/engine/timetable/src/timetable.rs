//! Computation of the instants at which a schedule ticks.
//!
//! [`Cadence`] determines how local times that daylight saving skips or repeats are handled. A search iterates over
//! local times and maps each to its first instant, so a later local time never yields an earlier tick. The second pass
//! through a repeated hour is searched separately.

use std::cell::Cell;
use std::iter::successors;
use std::ops::Range;

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use job_core::limits::{CATCH_UP_TICKS_MAX, CRON_BYTES_MAX, EVERY_SECONDS};
use job_core::{Rule, Timing};
use types::WallTime;

use crate::expression::Expression;
use crate::zone;

const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// A parsed [`Timing`], which computes the times at which a schedule ticks.
#[derive(Debug)]
pub struct Timetable {
    ticks: Ticks,
    cadence: Cadence,
    searches: Cell<u32>,
}

#[derive(Debug)]
enum Ticks {
    /// The period in milliseconds.
    Every(u64),
    Cron(Box<Expression>, TimeZone),
}

/// The behaviour of a cron expression at a daylight saving transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cadence {
    /// A repeated local time ticks only on its first occurrence. Skipped times produce one tick at the end of the gap.
    Fixed,
    /// The minute or hour field starts with `*`. A repeated local time ticks twice, and skipped times still produce one
    /// tick.
    Periodic,
    /// Every hour matches. A repeated local time ticks twice, and a skipped time does not tick, because the next hour
    /// replaces it.
    Hourly,
}

impl Cadence {
    fn from_rule(rule: &Rule) -> Self {
        let Rule::Cron(text) = rule else {
            return Self::Fixed;
        };
        let mut fields = text.split_whitespace();
        match (fields.next(), fields.next()) {
            (Some(name), None) if name.eq_ignore_ascii_case("@hourly") => Self::Hourly,
            (_, Some("*" | "*/1")) => Self::Hourly,
            (Some(minute), Some(hour)) if minute.starts_with('*') || hour.starts_with('*') => Self::Periodic,
            _ => Self::Fixed,
        }
    }
}

/// The error for a [`Timing`] that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The expression is not valid, for this reason.
    #[error("the cron expression is not valid: {0}")]
    Cron(String),
    /// The interval is out of range.
    #[error("the interval is out of range")]
    Interval,
    /// The time zone is in neither the system's database nor the bundled database.
    #[error("this node does not know the time zone")]
    Zone,
}

impl Timetable {
    /// Parses and validates a timing.
    pub fn new(timing: &Timing) -> Result<Self, TimingError> {
        let ticks = match &timing.rule {
            Rule::Every(seconds) if EVERY_SECONDS.contains(seconds) => {
                Ticks::Every(u64::from(*seconds) * 1_000)
            }
            Rule::Every(_) => return Err(TimingError::Interval),
            Rule::Cron(text) if text.len() > CRON_BYTES_MAX => {
                return Err(TimingError::Cron(format!(
                    "it has more than {CRON_BYTES_MAX} bytes"
                )));
            }
            Rule::Cron(text) => Ticks::Cron(
                Box::new(Expression::parse(text).map_err(TimingError::Cron)?),
                zone::find(&timing.timezone).ok_or(TimingError::Zone)?,
            ),
        };

        Ok(Self {
            ticks,
            cadence: Cadence::from_rule(&timing.rule),
            searches: Cell::new(0),
        })
    }

    /// Validates a timing, including its time zone even if the rule is an interval.
    pub fn check(timing: &Timing) -> Result<(), TimingError> {
        Self::new(timing)?;
        zone::find(&timing.timezone).map(drop).ok_or(TimingError::Zone)
    }

    /// Returns the number of calendar searches so far, as a measure of the work done.
    pub fn searches(&self) -> u32 {
        self.searches.get()
    }

    /// Returns the first tick after `time`, or `None` near the end of the supported calendar, in the year 5000.
    pub fn after(&self, time: WallTime) -> Option<WallTime> {
        let (expression, zone) = match &self.ticks {
            Ticks::Every(period) => {
                let next = (time.as_millis() / period + 1).checked_mul(*period);
                return next
                    .map(WallTime::from_millis)
                    .filter(|next| instant(*next).is_some());
            }
            Ticks::Cron(expression, zone) => (expression, zone),
        };

        let time = instant(time)?;
        let mut local = zone.to_datetime(time);
        let repeated = self.second_pass(zone, local).and_then(|(pass, offset)| {
            let from = time.max(pass.start.checked_sub(SECOND).ok()?);
            let tick = offset
                .to_timestamp(expression.after(offset.to_datetime(from))?)
                .ok()?;
            pass.contains(&tick).then_some(tick)
        });

        loop {
            self.searches.update(|searches| searches.saturating_add(1));
            local = expression.after(local)?;
            let tick = resolve(zone, local)?;
            if tick > time && !self.is_skipped(zone, local) {
                return wall(repeated.map_or(tick, |repeated| repeated.min(tick)));
            }
        }
    }

    /// Returns the last tick at or before a time.
    pub fn at_or_before(&self, time: WallTime) -> Option<WallTime> {
        let (expression, zone) = match &self.ticks {
            Ticks::Every(period) => return Some(WallTime::from_millis(time.as_millis() / period * period)),
            Ticks::Cron(expression, zone) => (expression, zone),
        };

        let time = instant(time)?;
        let mut local = zone.to_datetime(time);
        // During the second pass through a repeated hour, later local times have already ticked in the first pass.
        if let AmbiguousOffset::Fold { before, .. } = zone.to_ambiguous_timestamp(local).offset() {
            local = before.to_datetime(time);
        }
        local = local.checked_add(SECOND).ok()?;

        loop {
            self.searches.update(|searches| searches.saturating_add(1));
            local = expression.before(local)?;
            let tick = resolve(zone, local)?;
            if tick <= time && !self.is_skipped(zone, local) {
                let repeated = self.second_pass(zone, local).and_then(|(pass, offset)| {
                    let end = pass.end.min(time.checked_add(SECOND).ok()?);
                    let tick = offset
                        .to_timestamp(expression.before(offset.to_datetime(end))?)
                        .ok()?;
                    pass.contains(&tick).then_some(tick)
                });
                return wall(repeated.unwrap_or(tick));
            }
        }
    }

    /// Returns the time range and the UTC offset of the second pass through the repeated hour that contains `local`.
    /// Returns `None` if `local` is not repeated or the cadence has no ticks in a second pass.
    fn second_pass(&self, zone: &TimeZone, local: DateTime) -> Option<(Range<Timestamp>, Offset)> {
        let AmbiguousOffset::Fold { before, after } = zone.to_ambiguous_timestamp(local).offset() else {
            return None;
        };

        let start = zone
            .following(before.to_timestamp(local).ok()?)
            .next()?
            .timestamp();
        let end = after.to_timestamp(before.to_datetime(start)).ok()?;
        (self.cadence != Cadence::Fixed).then_some((start..end, after))
    }

    /// Returns whether daylight saving skips `local` and no tick replaces the skipped tick.
    fn is_skipped(&self, zone: &TimeZone, local: DateTime) -> bool {
        self.cadence == Cadence::Hourly
            && matches!(
                zone.to_ambiguous_timestamp(local).offset(),
                AmbiguousOffset::Gap { .. }
            )
    }

    /// Returns the ticks after a time, in order.
    pub(crate) fn ticks_after(&self, time: WallTime) -> impl Iterator<Item = WallTime> {
        let mut last = time;
        std::iter::from_fn(move || self.after(last).inspect(|tick| last = *tick))
    }

    /// Counts the ticks from the tick `first` (inclusive) to the tick `end` (exclusive). The ticks of a cron expression
    /// are counted individually, and only up to [`CATCH_UP_TICKS_MAX`].
    pub(crate) fn count(&self, first: WallTime, end: WallTime) -> u64 {
        if first >= end {
            return 0;
        }
        if let Ticks::Every(period) = self.ticks {
            return (end.as_millis() - first.as_millis()) / period;
        }
        let between = self.ticks_after(first).take_while(|tick| *tick < end);
        1 + between.take(CATCH_UP_TICKS_MAX - 1).count() as u64
    }

    /// Returns the oldest tick to catch up on: the first of the last [`CATCH_UP_TICKS_MAX`] ticks between the ticks
    /// `first` and `newest`.
    pub(crate) fn oldest_to_catch_up(&self, first: WallTime, newest: WallTime) -> WallTime {
        const MINUTE: u64 = 60_000;
        let oldest = |period: u64| {
            let millis = newest
                .as_millis()
                .saturating_sub((CATCH_UP_TICKS_MAX as u64 - 1) * period);
            first.max(WallTime::from_millis(millis))
        };

        match self.ticks {
            Ticks::Every(period) => oldest(period),
            // A cron expression ticks at most once a minute, so the range cannot contain too many ticks.
            Ticks::Cron(..) if oldest(MINUTE) == first => first,
            Ticks::Cron(..) => {
                let before = |tick: &WallTime| {
                    self.at_or_before(WallTime::from_millis(tick.as_millis().checked_sub(1)?))
                };
                let ticks = successors(Some(newest), before).take_while(|tick| *tick >= first);
                ticks.take(CATCH_UP_TICKS_MAX).last().unwrap_or(newest)
            }
        }
    }
}

/// Returns the instant at which a local time first ticks.
fn resolve(zone: &TimeZone, local: DateTime) -> Option<Timestamp> {
    match zone.to_ambiguous_timestamp(local).offset() {
        AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
            offset.to_timestamp(local).ok()
        }
        // A skipped local time ticks at the daylight saving transition. Interpreting the time with the later offset
        // gives an instant just before that transition.
        AmbiguousOffset::Gap { after, .. } => {
            let transition = zone.following(after.to_timestamp(local).ok()?).next()?;
            Some(transition.timestamp())
        }
    }
}

/// Converts a wall clock time to a timestamp in whole seconds, which is the resolution of ticks.
pub(crate) fn instant(time: WallTime) -> Option<Timestamp> {
    Timestamp::from_second(i64::try_from(time.as_seconds()).ok()?).ok()
}

pub(crate) fn wall(time: Timestamp) -> Option<WallTime> {
    u64::try_from(time.as_millisecond())
        .ok()
        .map(WallTime::from_millis)
}
