//! Validates schedules and builds their responses, for all calls about schedules.

use api_core::message::PAYLOAD_VERSION;
use broker::{Broker, BrokerError};
use job_core::limits::SCHEDULE_JOB_BYTES_MAX;
use job_core::{MissedTicks, Overlap, Rule, SubmissionSource, Timing, Word};
use queue_core::{
    JobTemplate, OverdueTick, QueueError, Schedule, ScheduleDefinition, ScheduleError, ScheduleStep,
};
use rest_model::schedule::{CronWarning, LastJob, Overdue, ScheduleView, Settings};
use rest_model::submission::{ScheduleInput, Submission};
use serde_json::Value;
use serde_json::value::RawValue;
use timetable::{Timetable, TimingError, Warning};
use types::QueueKey;

use super::submit_job::{job_entry, read_options};
use super::{ApiError, CallParams, Context, Reply, Time, invalid, parse_field, queue};
use crate::field::{self, bad_field};
use crate::job_fields::RESERVED_PREFIX;

/// Number of upcoming run times shown with a schedule.
const NEXT_TICKS: usize = 5;
const MISSED: [(&str, MissedTicks); 3] = [
    ("latest", MissedTicks::Latest),
    ("all", MissedTicks::All),
    ("none", MissedTicks::None),
];
const OVERLAP: [(&str, Overlap); 2] = [("allow", Overlap::Allow), ("skip", Overlap::Skip)];

/// A schedule that has passed all checks that do not need a running server.
pub(crate) struct CheckedSchedule<'a> {
    timing: Timing,
    missed: MissedTicks,
    overlap: Overlap,
    paused: Option<bool>,
    job: Submission<'a>,
}

/// Validates a schedule, as far as is possible without a running server.
pub(crate) fn check_input<'a>(
    mut input: ScheduleInput<'a>,
    key: &QueueKey,
    name: &Word,
) -> Result<CheckedSchedule<'a>, ApiError> {
    let job = input.take_job();
    let rule = match (input.cron, input.every_seconds) {
        (Some(expression), None) => Rule::Cron(expression),
        (None, Some(seconds)) => Rule::Every(seconds),
        (None, None) | (Some(_), Some(_)) => {
            return Err(invalid(
                r#"A schedule has either cron or every_seconds. Example: "cron": "0 6 * * *""#,
            ));
        }
    };
    let timezone = input.timezone.unwrap_or_else(|| "UTC".into());
    let timing = Timing { rule, timezone };
    Timetable::check(&timing).map_err(bad_timing)?;

    // The job of a schedule has no `run_at`, so the current time is irrelevant to the check.
    read_options(&job, name)?.check(&key.name, types::WallTime::default())?;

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
        missed: choice("missed", input.missed.as_deref(), &MISSED)?,
        overlap: choice("overlap", input.overlap.as_deref(), &OVERLAP)?,
        paused: input.paused,
        job,
    })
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
        let entry = job_entry(self.job, context, key, "-", SubmissionSource::Call)?;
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

fn settings(definition: &ScheduleDefinition, paused: bool) -> Settings<'_> {
    let (cron, every_seconds) = match &definition.timing.rule {
        Rule::Cron(expression) => (Some((&**expression).into()), None),
        Rule::Every(seconds) => (None, Some(*seconds)),
    };
    let template = &definition.job;
    let job = &definition.job.job;
    let attributes = template.attributes.iter().map(|(name, text)| (&**name, &**text));

    Settings {
        cron,
        every_seconds,
        timezone: (&*definition.timing.timezone).into(),
        missed: choice_name(definition.missed, &MISSED).into(),
        overlap: choice_name(definition.overlap, &OVERLAP).into(),
        paused,
        kind: job.spec.kind.as_deref().map(Into::into),
        payload_version: job.spec.payload_version,
        max_attempts: job.max_attempts,
        group: template.group.as_deref().map(Into::into),
        options: (&job.extras).into(),
        metadata: attributes
            .filter(|(name, _)| !name.starts_with(RESERVED_PREFIX))
            .map(|(name, text)| (name.into(), text.into()))
            .collect(),
    }
}

/// Returns the body of a `PUT` request that recreates this definition byte for byte.
pub fn schedule_body(definition: &ScheduleDefinition, paused: bool) -> serde_json::Map<String, Value> {
    let Ok(Value::Object(mut body)) = serde_json::to_value(settings(definition, paused)) else {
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

fn cron_warning(warning: Warning, cron: Option<&str>) -> CronWarning {
    let message = warning.to_string();

    // Released clients require `either` in every warning.
    let (either, both) = match warning.ambiguity {
        Some(ambiguity) => (ambiguity.either, ambiguity.both),
        None => (cron.unwrap_or_default().to_owned(), cron.map(str::to_owned)),
    };

    CronWarning {
        message,
        either,
        both,
        advice: warning.advice,
    }
}

/// Creates the view of a schedule, without the payload.
pub(crate) fn schedule_view<'a>(
    queue: &'a str,
    schedule: &'a Schedule,
    context: &Context<'_>,
) -> ScheduleView<'a> {
    let now = context.broker.schedule_now();
    let definition = &*schedule.definition;
    let timetable = Timetable::new(&definition.timing)
        .ok()
        .filter(|_| !schedule.is_paused);
    let next = timetable
        .iter()
        .flat_map(|timetable| timetable.upcoming(&schedule.coverage, now));

    let settings = settings(definition, schedule.is_paused);
    ScheduleView {
        queue: queue.into(),
        name: (&*schedule.name).into(),
        warning: Warning::detect(&definition.timing)
            .map(|found| cron_warning(found, settings.cron.as_deref())),
        settings,
        payload: None,
        next: next.take(NEXT_TICKS).map(Time).collect(),
        overdue: None,
        last: schedule.last.as_ref().map(|(at, id)| LastJob {
            at: Time(*at),
            job_id: (&**id).into(),
        }),
        skipped: schedule.skipped,
    }
}

/// Adds the schedule's overdue tick, if it has one.
pub(crate) fn with_overdue<'a>(view: ScheduleView<'a>, tick: Option<&OverdueTick>) -> ScheduleView<'a> {
    let overdue = tick.map(|tick| Overdue {
        at: tick.at.map(Time),
        cause: tick.cause.clone(),
    });
    ScheduleView { overdue, ..view }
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
    let mut view = schedule_view(params.queue, &answer.schedule, context);
    if is_deletion {
        view.next.clear();
    }
    Ok(context.reply(&view))
}
