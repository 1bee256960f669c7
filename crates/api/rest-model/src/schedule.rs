//! A schedule, and the requests that read and run schedules.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::payload::Payload;
use crate::submission::StoredOptions;
use crate::time::Time;

/// The current state of a schedule.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "Schedule")]
pub struct ScheduleView<'a> {
    pub queue: Cow<'a, str>,
    pub name: Cow<'a, str>,
    #[serde(flatten)]
    pub settings: Settings<'a>,
    #[serde(flatten)]
    #[serde(skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub payload: Option<Payload<'a>>,
    /// Its next five ticks; none while it is paused
    pub next: Vec<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overdue: Option<Overdue>,
    pub last: Option<LastJob<'a>>,
    /// Ticks that submitted no job, because they were missed or another job blocked them
    pub skipped: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<CronWarning>,
}

/// A schedule's definition, with the field names of a request.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Settings<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cron: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every_seconds: Option<u32>,
    pub timezone: Cow<'a, str>,
    pub missed: Cow<'static, str>,
    pub overlap: Cow<'static, str>,
    pub paused: bool,
    pub kind: Option<Cow<'a, str>>,
    pub payload_version: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_attempts: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Cow<'a, str>>,
    #[serde(flatten)]
    pub options: StoredOptions<'a>,
    pub metadata: BTreeMap<Cow<'a, str>, Cow<'a, str>>,
}

/// Present if a stored schedule probably does not tick as its author expects. A new schedule with such times is rejected.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CronWarning {
    pub message: String,
    /// A spelling of what the schedule does: it ticks when the day or the weekday matches. It is `cron` itself if the
    /// days are not ambiguous, and empty for an interval
    pub either: String,
    /// A spelling that requires both, or `cron` itself if the days are not ambiguous; null if no date matches both, and
    /// for an interval
    pub both: Option<String>,
    /// The parts of `message` that are not about ambiguous days
    pub advice: Vec<String>,
}

/// Present while a tick stays due because it was rejected. The server retries the tick.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "OverdueTick")]
pub struct Overdue {
    /// The time of the oldest tick that is due; null if the server cannot compute the schedule's ticks
    pub at: Option<Time>,
    /// The reason for the last rejection, in English
    pub cause: String,
}

/// The last job of a schedule.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct LastJob<'a> {
    /// The time of the job's tick, or of the call that ran the schedule
    pub at: Time,
    pub job_id: Cow<'a, str>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduleQuery {
    /// Adds the payload, for a key that may receive from the queue
    #[serde(default)]
    pub payload: bool,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SchedulesQuery {
    /// The `next` of the page before
    pub after: Option<String>,
    /// From 1 to 100
    pub max: Option<usize>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct SchedulePage<'a> {
    pub schedules: Vec<ScheduleView<'a>>,
    /// The `after` of the next page, if there is one
    pub next: Option<Cow<'a, str>>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RunInput {
    /// The id of the job; with one, the call can be repeated
    pub id: Option<String>,
}
