//! Warnings about valid timings that probably do not tick as their author expects.
//!
//! A new timing of this kind is rejected. A stored timing keeps ticking, and shows the warning. The text shows how to
//! write the likely intent, and how to write the present meaning.

use std::fmt;

use jiff::civil::date;
use job_core::{Rule, Timing};

use crate::ambiguity::Ambiguity;
use crate::fields::{DAY_SECONDS, Field, Fields, HOUR_SECONDS, MINUTE_SECONDS};
use crate::{steps, zone};

/// Year in which a time zone's offsets are sampled. A distant year follows the zone's latest rules, so a warning does
/// not depend on the current time.
const SAMPLED_YEAR: i16 = 2100;

/// The ways in which a timing may surprise its author. At least one of the two fields is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The two interpretations of the day and the weekday, if Debian's cron differs from Holdfast.
    pub ambiguity: Option<Ambiguity>,
    /// An explanation in English of each other surprise, with the spellings that avoid it.
    pub advice: Vec<String>,
}

impl Warning {
    /// Returns the warning for a valid timing, or `None` if the timing holds no surprise.
    pub fn detect(timing: &Timing) -> Option<Self> {
        let warning = match &timing.rule {
            Rule::Cron(text) => Self::from_cron(text)?,
            Rule::Every(seconds) => Self {
                ambiguity: None,
                advice: vec![ignored_zone(*seconds, &timing.timezone)?],
            },
        };

        (warning.ambiguity.is_some() || !warning.advice.is_empty()).then_some(warning)
    }

    /// Returns whether a schedule with the `stored` timing already has the rule of `timing` and this warning, so that
    /// storing `timing` adds no surprise.
    pub fn is_repeated(&self, timing: &Timing, stored: &Timing) -> bool {
        timing.rule == stored.rule && Self::detect(stored).as_ref() == Some(self)
    }

    fn from_cron(text: &str) -> Option<Self> {
        let fields = Fields::split(text)?;
        let ambiguity = Ambiguity::detect(text);

        let mut advice = Vec::new();
        for field in Field::ALL {
            // The spellings of an ambiguity already replace the steps of these two fields.
            if ambiguity.is_none() || !matches!(field, Field::Day | Field::Weekday) {
                advice.extend(steps::advice(fields, field));
            }
        }
        advice.extend(every_minute(fields));
        advice.extend(missing_day(fields));

        Some(Self { ambiguity, advice })
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = self.advice.clone();
        parts.extend(self.ambiguity.as_ref().map(Ambiguity::to_string));
        f.write_str(&parts.join(" "))
    }
}

/// Explains `* 3 * * *` and `* */2 * * *`, which tick 60 times where once is usually meant.
fn every_minute(fields: Fields<'_>) -> Option<String> {
    let hour = fields.get(Field::Hour);
    let has_step = hour.starts_with("*/") && hour != "*/1";
    if fields.get(Field::Minute) != "*" || !(has_step || fields.is_number(Field::Hour)) {
        return None;
    }

    Some(format!(
        "The minute is `*`, so this schedule ticks 60 times in each hour that matches. To tick once, write `{}`. \
         To keep this meaning, write `{}`.",
        fields.with(Field::Minute, "0"),
        fields.with(Field::Minute, "0-59"),
    ))
}

/// Explains a monthly schedule on a day that some months lack.
fn missing_day(fields: Fields<'_>) -> Option<String> {
    let day = fields.get(Field::Day);
    let is_monthly = fields.is_wildcard(Field::Month) && fields.is_wildcard(Field::Weekday);
    if !is_monthly || !matches!(day, "29" | "30" | "31") {
        return None;
    }

    Some(format!(
        "This schedule skips the months that have no day {day}. To tick on the last day of each month, write `{}`. \
         To keep this meaning, write `{}`.",
        fields.with(Field::Day, "L"),
        fields.with(Field::Month, "1-12"),
    ))
}

/// Explains that an interval ignores its time zone. Returns `None` if counting in local time would yield the same
/// ticks, as for five minutes in Tokyo.
fn ignored_zone(seconds: u32, name: &str) -> Option<String> {
    let zone = zone::find(name)?;
    let shifts_ticks = |month: i8| {
        let time = date(SAMPLED_YEAR, month, 1).to_zoned_datetime(zone.clone());
        time.is_ok_and(|time| !time.offset().seconds().unsigned_abs().is_multiple_of(seconds))
    };
    if !shifts_ticks(1) && !shifts_ticks(7) {
        return None;
    }

    let local = match cron_for_interval(seconds) {
        Some(cron) => format!("write the cron expression `{cron}` instead"),
        None => "use a cron expression that lists the times".to_owned(),
    };
    Some(format!(
        "An interval counts from midnight UTC on 1 January 1970, and ignores the time zone {name}. To tick by local \
         time, {local}. To keep this meaning, set the time zone to UTC."
    ))
}

/// Returns a cron expression that ticks at this interval, if there is one.
fn cron_for_interval(seconds: u32) -> Option<String> {
    let fits = |unit: u32, cycle: u32| seconds.is_multiple_of(unit) && cycle.is_multiple_of(seconds);

    if seconds == 7 * DAY_SECONDS {
        // 1 January 1970 was a Thursday.
        Some("0 0 * * thu".to_owned())
    } else if seconds == DAY_SECONDS {
        Some("0 0 * * *".to_owned())
    } else if seconds == HOUR_SECONDS {
        Some("0 * * * *".to_owned())
    } else if fits(HOUR_SECONDS, DAY_SECONDS) {
        Some(format!("0 */{} * * *", seconds / HOUR_SECONDS))
    } else if fits(MINUTE_SECONDS, HOUR_SECONDS) {
        Some(format!("*/{} * * * *", seconds / MINUTE_SECONDS))
    } else {
        None
    }
}
