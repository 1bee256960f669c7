//! Request and response types for schedules, and the functions that the schedule calls share.

use std::collections::BTreeMap;

use api_core::message::PAYLOAD_VERSION;
use broker::{Broker, BrokerError};
use job_core::limits::SCHEDULE_JOB_BYTES_MAX;
use job_core::{MissedTicks, Overlap, Rule, SubmissionSource, Timing, Word};
use queue_core::{
    JobTemplate, OverdueTick, QueueError, Schedule, ScheduleDefinition, ScheduleError, ScheduleStep,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use timetable::{Timetable, TimingError, Warning};
use types::QueueKey;
use wire::Text;

use super::submit_job::Submission;
use super::{ApiError, CallParams, Context, Reply, Time, invalid, parse_field, queue};
use crate::field::{self, bad_field};
use crate::job_fields::{BackoffJson, Metadata, RESERVED_PREFIX, shown_unique_until};
use crate::view::Payload;

/// Number of upcoming run times shown with a schedule.
const NEXT_TICKS: usize = 5;
const MISSED: [(&str, MissedTicks); 3] = [
    ("latest", MissedTicks::Latest),
    ("all", MissedTicks::All),
    ("none", MissedTicks::None),
];
const OVERLAP: [(&str, Overlap); 2] = [("allow", Overlap::Allow), ("skip", Overlap::Skip)];

/// A schedule as its user describes it.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduleInput<'a> {
    /// Five fields (minute, hour, day, month, weekday), or a name such as `@daily`; instead of `every_seconds`
    cron: Option<Box<str>>,
    /// From 1 second to 400 days; it ticks at the multiples of this time since 1970
    every_seconds: Option<u32>,
    /// The IANA name of the zone in which `cron` is read; UTC by default
    timezone: Option<Box<str>>,
    /// The missed ticks to run: the latest by default, all (up to 1000), or none
    #[schemars(extend("enum" = ["latest", "all", "none", null]))]
    missed: Option<Box<str>>,
    /// Whether a tick runs while any job of the schedule is queued, running or waiting; allow by default
    #[schemars(extend("enum" = ["allow", "skip", null]))]
    overlap: Option<Box<str>>,
    /// Takes effect for a new schedule, and when the value differs from the previous definition
    paused: Option<bool>,
    #[serde(borrow)]
    #[schemars(with = "Option<String>")]
    kind: Option<Text<'a>>,
    /// With the metadata, up to 16 KiB
    #[serde(borrow)]
    #[schemars(with = "Option<Value>")]
    payload: Option<&'a RawValue>,
    /// Any text, instead of `payload`
    #[serde(borrow)]
    #[schemars(with = "Option<String>")]
    body: Option<Text<'a>>,
    payload_version: Option<u32>,
    /// From 1 to 1000
    max_attempts: Option<u16>,
    #[serde(borrow)]
    #[schemars(with = "Option<String>")]
    group: Option<Text<'a>>,
    /// The longest time for one attempt, from 1 second to 30 days
    timeout_seconds: Option<u32>,
    backoff: Option<BackoffJson>,
    /// Up to 256 bytes. While another job of the queue holds this key, ticks are skipped
    #[serde(borrow)]
    #[schemars(with = "Option<String>")]
    unique_key: Option<Text<'a>>,
    /// The moment at which the job frees its `unique_key`: at its end (the default), at its first delivery, or also
    /// when it is quarantined
    #[serde(borrow)]
    #[schemars(with = "Option<String>", extend("enum" = ["ended", "started", "failed", null]))]
    unique_until: Option<Text<'a>>,
    /// Up to 7 texts for the handler
    metadata: Option<Metadata>,
}

/// A schedule that has passed all checks that do not need a running server.
pub(crate) struct CheckedSchedule<'a> {
    timing: Timing,
    missed: MissedTicks,
    overlap: Overlap,
    paused: Option<bool>,
    job: Submission<'a>,
}

impl<'a> ScheduleInput<'a> {
    pub(crate) fn check(self, key: &QueueKey, name: &Word) -> Result<CheckedSchedule<'a>, ApiError> {
        let rule = match (self.cron, self.every_seconds) {
            (Some(expression), None) => Rule::Cron(expression),
            (None, Some(seconds)) => Rule::Every(seconds),
            (None, None) | (Some(_), Some(_)) => {
                return Err(invalid(
                    r#"A schedule has either cron or every_seconds. Example: "cron": "0 6 * * *""#,
                ));
            }
        };
        let timezone = self.timezone.unwrap_or_else(|| "UTC".into());
        let timing = Timing { rule, timezone };
        Timetable::check(&timing).map_err(bad_timing)?;

        let job = Submission {
            kind: self.kind,
            payload: self.payload,
            body: self.body,
            payload_version: self.payload_version,
            max_attempts: self.max_attempts,
            group: self.group,
            timeout_seconds: self.timeout_seconds,
            backoff: self.backoff,
            unique_key: self.unique_key,
            unique_until: self.unique_until,
            metadata: self.metadata,
            ..Submission::default()
        };
        // The job of a schedule has no `run_at`, so the current time is irrelevant to the check.
        job.check(key, name, types::WallTime::default())?;

        let metadata = job
            .metadata
            .iter()
            .flatten()
            .map(|(name, text)| name.len() + text.len());
        let payload = job.payload.map(RawValue::get).or(job.body.as_deref());
        if payload.map_or(0, str::len) + metadata.sum::<usize>() > SCHEDULE_JOB_BYTES_MAX {
            return Err(ApiError::TooLarge(format!(
                r#"The payload and metadata of a schedule can have {SCHEDULE_JOB_BYTES_MAX} bytes. Example: "payload": {{"key": "where the rest is"}}"#
            )));
        }

        Ok(CheckedSchedule {
            timing,
            missed: choice("missed", self.missed.as_deref(), &MISSED)?,
            overlap: choice("overlap", self.overlap.as_deref(), &OVERLAP)?,
            paused: self.paused,
            job,
        })
    }
}

impl CheckedSchedule<'_> {
    pub(crate) fn timing(&self) -> &Timing {
        &self.timing
    }

    /// Returns the definition to store. The job template is built by the same code as a submitted job.
    pub(crate) fn into_definition(
        self,
        context: &Context<'_>,
        key: &QueueKey,
    ) -> Result<ScheduleDefinition, ApiError> {
        let entry = self.job.into_entry(context, key, "-", SubmissionSource::Call)?;
        Ok(ScheduleDefinition {
            timing: self.timing,
            missed: self.missed,
            overlap: self.overlap,
            paused: self.paused,
            job: JobTemplate::from_entry(&entry).ok_or(ApiError::Internal)?,
        })
    }
}

/// Returns the reason to reject a timing that would not tick as it seems to. A stored schedule may repeat its timing,
/// because applications declare their schedules at every start.
pub async fn timing_rejection(
    broker: &Broker,
    key: &QueueKey,
    name: &Word,
    timing: &Timing,
) -> Result<Option<String>, BrokerError> {
    let Some(warning) = Warning::detect(timing) else {
        return Ok(None);
    };

    let is_repeated = match broker.schedule(key.clone(), name.clone()).await {
        Ok(stored) => warning.is_repeated(timing, &stored.definition.timing),
        Err(BrokerError::Queue(missing))
            if missing == ScheduleError::Missing.into() || missing == QueueError::NoSuchQueue =>
        {
            false
        }
        Err(error) => return Err(error),
    };
    Ok((!is_repeated).then(|| warning.to_string()))
}

fn bad_timing(error: TimingError) -> ApiError {
    match error {
        TimingError::Cron(reason) => {
            let rule = format!(
                "five fields (minute, hour, day, month, weekday) or a name such as @daily ({reason:.200})"
            );
            bad_field("cron", &rule, r#""0 6 * * 1-5""#)
        }
        TimingError::Interval => field::EVERY.refusal().into(),
        TimingError::Zone => field::TIMEZONE.refusal().into(),
    }
}

/// Parses a field whose value must be one of `choices`. The first choice is the default.
fn choice<T: Copy>(field: &str, text: Option<&str>, choices: &[(&str, T)]) -> Result<T, ApiError> {
    let found = choices
        .iter()
        .find(|(word, _)| text.is_none_or(|text| text == *word));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
        bad_field(
            field,
            &format!("one of {}", words.join(", ")),
            &format!("\"{}\"", words[1]),
        )
    })
}

fn choice_name<T: PartialEq>(value: T, choices: &[(&'static str, T)]) -> &'static str {
    choices
        .iter()
        .find(|(_, choice)| *choice == value)
        .map_or("", |(word, _)| word)
}

/// A schedule's definition, with the field names of a request.
#[derive(Serialize, JsonSchema)]
struct Settings<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    cron: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    every_seconds: Option<u32>,
    timezone: &'a str,
    missed: &'static str,
    overlap: &'static str,
    paused: bool,
    kind: Option<&'a str>,
    payload_version: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_attempts: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout_seconds: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backoff: Option<BackoffJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unique_key: Option<&'a str>,
    /// `started` or `failed`; absent for `ended`
    #[serde(skip_serializing_if = "Option::is_none")]
    unique_until: Option<&'static str>,
    metadata: BTreeMap<&'a str, &'a str>,
}

impl<'a> Settings<'a> {
    fn new(definition: &'a ScheduleDefinition, paused: bool) -> Self {
        let (cron, every_seconds) = match &definition.timing.rule {
            Rule::Cron(expression) => (Some(&**expression), None),
            Rule::Every(seconds) => (None, Some(*seconds)),
        };
        let template = &definition.job;
        let job = &definition.job.job;
        let attributes = template.attributes.iter().map(|(name, text)| (&**name, &**text));

        Self {
            cron,
            every_seconds,
            timezone: &definition.timing.timezone,
            missed: choice_name(definition.missed, &MISSED),
            overlap: choice_name(definition.overlap, &OVERLAP),
            paused,
            kind: job.spec.kind.as_deref(),
            payload_version: job.spec.payload_version,
            max_attempts: job.max_attempts,
            group: template.group.as_deref(),
            timeout_seconds: job.extras.timeout_seconds,
            backoff: job.extras.backoff.map(BackoffJson::from),
            unique_key: job.extras.unique_key.as_ref().map(|key| &*key.0),
            unique_until: shown_unique_until(job.extras.unique_until),
            metadata: attributes
                .filter(|(name, _)| !name.starts_with(RESERVED_PREFIX))
                .collect(),
        }
    }
}

/// Returns the body of a `PUT` request that recreates this definition byte for byte.
pub fn schedule_body(definition: &ScheduleDefinition, paused: bool) -> serde_json::Map<String, Value> {
    let Ok(Value::Object(mut body)) = serde_json::to_value(Settings::new(definition, paused)) else {
        unreachable!("a struct of plain values is an object");
    };

    let template = &definition.job;
    let has_version = template
        .attributes
        .iter()
        .any(|(name, _)| &**name == PAYLOAD_VERSION);
    body.retain(|name, value| !value.is_null() && (has_version || name != "payload_version"));

    // Parsing JSON into a `Value` loses whitespace and long numbers. Use `payload` only if the text survives the round
    // trip.
    let payload = serde_json::from_str::<Value>(&template.body).ok();
    match payload.filter(|payload| payload.to_string().as_str() == &*template.body) {
        Some(payload) => body.insert("payload".to_owned(), payload),
        None => body.insert("body".to_owned(), (&*template.body).into()),
    };
    body
}

/// The current state of a schedule.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Schedule")]
pub(crate) struct ScheduleView<'a> {
    queue: &'a str,
    name: &'a str,
    #[serde(flatten)]
    settings: Settings<'a>,
    #[serde(flatten)]
    pub(super) payload: Option<Payload<'a>>,
    /// Its next five ticks; none while it is paused
    next: Vec<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    overdue: Option<Overdue>,
    last: Option<LastJob<'a>>,
    /// Ticks that submitted no job, because they were missed or another job blocked them
    skipped: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<CronWarning>,
}

/// Present if a stored schedule probably does not tick as its author expects. A new schedule with such times is rejected.
#[derive(Serialize, JsonSchema)]
struct CronWarning {
    message: String,
    /// A spelling of what the schedule does: it ticks when the day or the weekday matches. It is `cron` itself if the
    /// days are not ambiguous, and empty for an interval
    either: String,
    /// A spelling that requires both, or `cron` itself if the days are not ambiguous; null if no date matches both, and
    /// for an interval
    both: Option<String>,
    /// The parts of `message` that are not about ambiguous days
    advice: Vec<String>,
}

impl CronWarning {
    fn new(warning: Warning, cron: Option<&str>) -> Self {
        let message = warning.to_string();

        // Released clients require `either` in every warning.
        let (either, both) = match warning.ambiguity {
            Some(ambiguity) => (ambiguity.either, ambiguity.both),
            None => (cron.unwrap_or_default().to_owned(), cron.map(str::to_owned)),
        };

        Self {
            message,
            either,
            both,
            advice: warning.advice,
        }
    }
}

/// Present while a tick stays due because it was rejected. The server retries the tick.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "OverdueTick")]
struct Overdue {
    /// The time of the oldest tick that is due; null if the server cannot compute the schedule's ticks
    at: Option<Time>,
    /// The reason for the last rejection, in English
    cause: String,
}

/// The last job of a schedule.
#[derive(Serialize, JsonSchema)]
struct LastJob<'a> {
    /// The time of the job's tick, or of the call that ran the schedule
    at: Time,
    job_id: &'a str,
}

impl<'a> ScheduleView<'a> {
    /// Creates the view of a schedule, without the payload.
    pub(crate) fn new(queue: &'a str, schedule: &'a Schedule, context: &Context<'_>) -> Self {
        let now = context.broker.schedule_now();
        let definition = &*schedule.definition;
        let timetable = Timetable::new(&definition.timing)
            .ok()
            .filter(|_| !schedule.is_paused);
        let next = timetable
            .iter()
            .flat_map(|timetable| timetable.upcoming(&schedule.coverage, now));

        let settings = Settings::new(definition, schedule.is_paused);
        Self {
            queue,
            name: &schedule.name,
            warning: Warning::detect(&definition.timing).map(|found| CronWarning::new(found, settings.cron)),
            settings,
            payload: None,
            next: next.take(NEXT_TICKS).map(Time).collect(),
            overdue: None,
            last: schedule.last.as_ref().map(|(at, id)| LastJob {
                at: Time(*at),
                job_id: id,
            }),
            skipped: schedule.skipped,
        }
    }

    /// Adds the schedule's overdue tick, if it has one.
    pub(crate) fn with_overdue(self, tick: Option<&OverdueTick>) -> Self {
        let overdue = tick.map(|tick| Overdue {
            at: tick.at.map(Time),
            cause: tick.cause.clone(),
        });
        Self { overdue, ..self }
    }
}

/// Returns the queue key and the schedule name from the path, after checking the caller's permission.
pub(super) fn named(context: &Context<'_>, params: CallParams<'_>) -> Result<(QueueKey, Word), ApiError> {
    let key = queue(context, params)?;
    let name = parse_field("name", params.id)?;
    Ok((key, name))
}

/// Applies a change to the schedule named in the path, and responds with the schedule.
pub(super) async fn change(
    context: &Context<'_>,
    params: CallParams<'_>,
    step: ScheduleStep,
) -> Result<Reply, ApiError> {
    let (key, name) = named(context, params)?;
    let is_deletion = matches!(step, ScheduleStep::Delete);
    let answer = context.broker.change_schedule(key, name, step).await?;
    let mut view = ScheduleView::new(params.queue, &answer.schedule, context);
    if is_deletion {
        view.next.clear();
    }
    Ok(context.reply(&view))
}
