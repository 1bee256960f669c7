//! Response types for jobs.

use std::borrow::Cow;
use std::collections::BTreeMap;

use job_core::{Event, EventKind, Failure, Job, PathChange, ResultRef, State};
use queue_core::Content;
use queue_core::content::AttributeValue;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use timetable::tick_of;
use types::WallTime;

use super::portable::is_portable;
use crate::job_fields::{BackoffJson, ProgressJson, RESERVED_PREFIX, shown_unique_until};
use crate::part_view::{ClaimedStep, WorkflowJson};
use crate::summary::SummaryJson;
use crate::time::Time;

/// A job and its current state.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Job")]
pub(super) struct JobView<'a> {
    id: &'a str,
    queue: &'a str,
    kind: Option<&'a str>,
    payload_version: u32,
    #[schemars(schema_with = "states")]
    state: &'static str,
    attempt: u32,
    max_attempts: u16,
    /// Number of times the job was replayed
    epoch: u32,
    created: Option<Time>,
    run_at: Option<Time>,
    result: Option<ResultView<'a>>,
    error: Option<ErrorView<'a>>,
    /// The code of the last error, also if `error.code` is `max_attempts`
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<&'a str>,
    /// Leases that expired in a row
    crashes: u8,
    /// Number of repeated submissions
    repetitions: u32,
    /// Number of calls from workers that no longer held the lease
    late_calls: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout_seconds: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    backoff: Option<BackoffJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unique_key: Option<&'a str>,
    /// `started` or `failed`; absent for `ended`
    #[serde(skip_serializing_if = "Option::is_none")]
    unique_until: Option<&'static str>,
    /// Submissions that ran nothing, because this job holds their unique key in quarantine
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked_submissions: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<ProgressJson>,
    /// The length of its output, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    output_bytes: Option<u32>,
    /// The name of the schedule that submitted it
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule: Option<&'a str>,
    /// The time of the tick that submitted it, or of the call that ran the schedule
    #[serde(skip_serializing_if = "Option::is_none")]
    scheduled_at: Option<Time>,
    /// Replaces the job's queue and id in idempotency keys; present if the submitting job set a key
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// Present if the parent needs the job's output
    #[serde(skip_serializing_if = "Option::is_none")]
    returns: Option<bool>,
    /// Number of times the job has continued with a follow-up of its own id
    #[serde(skip_serializing_if = "Option::is_none")]
    continuations: Option<u32>,
    #[serde(flatten)]
    workflow: Option<WorkflowJson>,
    #[serde(flatten)]
    summary: Option<SummaryJson>,
}

/// Returns the schema of a job's state.
pub(super) fn states(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": State::ALL.map(State::name) })
}

/// A job with its history.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "JobWithTimeline")]
pub(super) struct TimelineView<'a> {
    #[serde(flatten)]
    job: JobView<'a>,
    #[serde(flatten)]
    payload: Option<Payload<'a>>,
    /// The job's return value, if requested
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub(super) output: Option<&'a RawValue>,
    timeline: Vec<EventView<'a>>,
    /// Up to 9 failures before the last one, oldest first; only with `payload=true`, and until the job ends
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier_errors: Vec<EarlierErrorJson>,
    events_left_out: u32,
    last_repetition: Option<Time>,
}

impl<'a> TimelineView<'a> {
    pub(super) fn new(queue: &'a str, job: &'a Job, payload: Option<Payload<'a>>, now: WallTime) -> Self {
        Self {
            job: JobView {
                summary: Some(SummaryJson::new(job, None, now)),
                ..JobView::new(queue, job)
            },
            payload,
            output: None,
            earlier_errors: Vec::new(),
            timeline: job
                .timeline()
                .into_iter()
                .map(|event| EventView::new(job, event))
                .collect(),
            events_left_out: job.events.left_out(),
            last_repetition: job.repetitions.map(|(_, at)| Time(at)),
        }
    }

    /// Adds the type and the stack trace of the job's last error, and the earlier errors. These fields may quote the
    /// payload, so the caller must be allowed to read payloads.
    pub(super) fn reveal_error(&mut self, job: &'a Job) {
        self.earlier_errors = EarlierErrorJson::all_of(job);
        if let (Some(error), Some(detail)) = (&mut self.job.error, &job.extras().error_detail) {
            error.error_type = detail.error_type();
            error.stack = detail.stack();
        }
    }
}

/// A failed attempt before the last one
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "EarlierError")]
pub struct EarlierErrorJson {
    /// Starts again at 1 after a replay
    attempt: u64,
    at: Time,
    code: Box<str>,
    message: Box<str>,
}

impl EarlierErrorJson {
    /// Returns the earlier errors of a job, oldest first.
    pub fn all_of(job: &Job) -> Vec<Self> {
        let errors = job.extras().earlier_errors.iter().cloned();
        errors
            .map(|error| Self {
                attempt: error.attempt,
                at: Time(error.at),
                code: error.code,
                message: (*error.message).into(),
            })
            .collect()
    }
}

/// A job that is leased to a worker. A plain message has only the required fields and the payload.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ClaimedJob", extend("required" = [
    "id", "queue", "kind", "state", "attempt", "lease", "lease_until", "checkpoint", "cancel", "metadata", "group",
]))]
pub(super) struct ClaimView<'a> {
    /// `None` for a plain message, which is described by the remaining fields alone.
    #[serde(flatten)]
    pub(super) job: Option<JobView<'a>>,
    #[serde(flatten)]
    #[schemars(skip)]
    pub(super) message: Option<MessageView<'a>>,
    #[serde(flatten)]
    pub(super) payload: Payload<'a>,
    pub(super) lease: String,
    pub(super) lease_until: Time,
    pub(super) checkpoint: Option<&'a str>,
    /// Whether the worker should stop
    pub(super) cancel: bool,
    pub(super) metadata: BTreeMap<&'a str, &'a str>,
    pub(super) group: Option<&'a str>,
    /// The server's feature level, by which a worker recognises a server that is too old for it
    pub(super) feature_level: u32,
    /// Whether the submission or schedule set `max_attempts`, so that a handler's limit does not apply
    pub(super) own_max_attempts: bool,
    /// The failed attempts that count against `max_attempts`; unlike `attempt`, it leaves out crashes
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) failures: Option<u16>,
    /// For the idempotency keys of steps. It changes with the payload, unless a replay keeps the steps, and whenever the job continues
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "in_hexadecimal")]
    #[schemars(with = "Option<String>")]
    pub(super) digest: Option<[u8; 8]>,
    /// The steps that have begun and have no outcome yet
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) steps: Vec<ClaimedStep<'a>>,
    /// The names of the job's pending waits, and of the wait that woke it
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) wait_names: Vec<&'a str>,
}

fn in_hexadecimal<S: Serializer>(digest: &Option<[u8; 8]>, serializer: S) -> Result<S::Ok, S::Error> {
    let number = u64::from_be_bytes(digest.unwrap_or_default());
    serializer.collect_str(&format_args!("{number:016x}"))
}

/// Returns a job's metadata: the text attributes of the message, except those with the reserved prefix.
pub fn metadata_of<'a>(content: &Content<'a>) -> BTreeMap<&'a str, &'a str> {
    let mut metadata = BTreeMap::new();
    for attribute in &content.attributes {
        if let AttributeValue::Text(text) = attribute.value
            && !attribute.name.starts_with(RESERVED_PREFIX)
        {
            metadata.insert(attribute.name, text);
        }
    }
    metadata
}

/// The response to a worker's call: the job, or the plain message.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "JobOrMessage")]
pub(super) enum WorkedView<'a> {
    Job(Box<JobView<'a>>),
    Message(MessageView<'a>),
}

/// A plain message, which is not a job.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "PlainMessage")]
pub(super) struct MessageView<'a> {
    pub(super) id: String,
    pub(super) queue: &'a str,
    pub(super) kind: Option<&'a str>,
    pub(super) state: &'static str,
    pub(super) attempt: u32,
}

/// The payload of a job.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Payload<'a> {
    /// A payload that is valid JSON, within the nesting and number limits of `is_portable`.
    Payload(&'a RawValue),
    /// Any other text.
    Body(&'a str),
}

impl JsonSchema for Payload<'_> {
    fn schema_name() -> Cow<'static, str> {
        "Payload".into()
    }

    // Described as two optional fields, because few client generators can combine `oneOf` with other fields.
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "properties": {
                "payload": { "description": "The payload, if it is JSON" },
                "body": { "description": "The payload, if it is any other text", "type": "string" },
            },
        })
    }
}

impl<'a> From<&'a str> for Payload<'a> {
    fn from(text: &'a str) -> Self {
        match serde_json::from_str(text) {
            Ok(json) if is_portable(json) => Self::Payload(json),
            Ok(_) | Err(_) => Self::Body(text),
        }
    }
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(inline)]
struct ResultView<'a> {
    key: &'a str,
    #[schemars(extend("enum" = ["reserved", "saved"]))]
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    sha256: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
}

impl<'a> ResultView<'a> {
    fn new(result: &'a ResultRef, state: State) -> Self {
        let hex = |hash: [u8; 32]| hash.iter().map(|byte| format!("{byte:02x}")).collect();
        Self {
            key: &result.key,
            state: if result.saved.is_some() || state == State::Succeeded {
                "saved"
            } else {
                "reserved"
            },
            sha256: result.saved.map(|(hash, _)| hex(hash)),
            size: result.saved.map(|(_, size)| size),
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct ErrorView<'a> {
    #[schemars(extend("enum" = ["transient", "permanent", "unsupported"]))]
    class: &'static str,
    code: &'a str,
    /// Null for an operator who may not read bodies
    #[schemars(with = "Option<String>")]
    message: &'a str,
    /// The name of the error's type; only with `payload=true`
    #[serde(skip_serializing_if = "Option::is_none")]
    error_type: Option<&'a str>,
    /// The stack trace; only with `payload=true`
    #[serde(skip_serializing_if = "Option::is_none")]
    stack: Option<&'a str>,
}

impl<'a> From<&'a Failure> for ErrorView<'a> {
    fn from(failure: &'a Failure) -> Self {
        Self {
            class: failure.class.name(),
            code: &failure.code,
            message: failure.message(),
            error_type: None,
            stack: None,
        }
    }
}

/// A timeline event. The JSON names of the `number` and `word` fields depend on the kind of event.
#[derive(Debug)]
struct EventView<'a> {
    event: Event<'a>,
    path_change: Option<&'a PathChange>,
}

impl<'a> EventView<'a> {
    fn new(job: &'a Job, event: Event<'a>) -> Self {
        Self {
            path_change: path_change_of(job, &event),
            event,
        }
    }
}

/// Returns the names that an event `path_changed` stands for, or `None` for any other event.
pub fn path_change_of<'a>(job: &'a Job, event: &Event<'_>) -> Option<&'a PathChange> {
    if event.kind != EventKind::PathChanged {
        return None;
    }
    job.path_changes()
        .get(usize::try_from(event.number).ok()?.checked_sub(1)?)
}

impl Serialize for EventView<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Event {
            kind,
            at,
            number,
            word,
        } = self.event;

        let (number_name, word_name) = match kind {
            EventKind::Created => ("number", "source"),
            EventKind::Delivered => ("attempt", "worker"),
            EventKind::Failed | EventKind::LeaseExpired | EventKind::LeaseRegained => ("attempt", "code"),
            EventKind::RetryScheduled | EventKind::Snoozed | EventKind::WaitStarted => ("seconds", "code"),
            EventKind::Replayed => ("epoch", "code"),
            EventKind::OutboxPublished
            | EventKind::Enqueued
            | EventKind::ResultReserved
            | EventKind::ResultSaved
            | EventKind::Succeeded
            | EventKind::AckSent
            | EventKind::RunRequested
            | EventKind::WaitEnded
            | EventKind::Continued
            | EventKind::PathChanged
            | EventKind::DuplicateSuppressed
            | EventKind::LateCallRejected
            | EventKind::CancelRequested
            | EventKind::Cancelled
            | EventKind::Quarantined
            | EventKind::Discarded => ("number", "code"),
        };

        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("event", kind.name())?;
        map.serialize_entry("at", &Time(at))?;
        if let Some(change) = self.path_change {
            map.serialize_entry("skipped", &*change.skipped)?;
            map.serialize_entry("added", &*change.added)?;
        } else if number > 0 {
            map.serialize_entry(number_name, &number)?;
        }
        if let Some(word) = word {
            map.serialize_entry(word_name, word)?;
        }
        map.end()
    }
}

impl JsonSchema for EventView<'_> {
    fn schema_name() -> Cow<'static, str> {
        "TimelineEvent".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let kinds: Vec<_> = EventKind::ALL.iter().map(|kind| kind.name()).collect();
        let number = u64::json_schema(generator);
        let text = String::json_schema(generator);
        json_schema!({
            "type": "object",
            "properties": {
                "event": { "type": "string", "enum": kinds },
                "at": Time::json_schema(generator),
                "attempt": number, "seconds": number, "epoch": number, "number": number,
                "source": text, "worker": text, "code": text, "skipped": text, "added": text,
            },
            "required": ["event", "at"],
        })
    }
}

impl<'a> JobView<'a> {
    pub(super) fn new(queue: &'a str, job: &'a Job) -> Self {
        let extras = job.extras();
        let lineage = job.lineage();
        let created = job.events.iter().next().map(|event| event.at);

        Self {
            key: lineage
                .key
                .map(|key| format!("{:032x}", u128::from_be_bytes(key))),
            returns: lineage.returns.then_some(true),
            continuations: Some(lineage.continuations).filter(|count| *count > 0),
            id: &job.spec.id,
            queue,
            kind: job.spec.kind.as_deref(),
            payload_version: job.spec.payload_version,
            state: job.state.name(),
            attempt: job.attempt,
            max_attempts: job.max_attempts,
            epoch: job.epoch,
            created: created.map(Time),
            run_at: job.spec.run_at.map(Time),
            result: job
                .result
                .as_ref()
                .map(|result| ResultView::new(result, job.state)),
            error: job.error.as_ref().map(Into::into),
            error_code: job.error_code(),
            crashes: job.crashes,
            repetitions: job.repetitions.map_or(0, |(count, _)| count),
            schedule: job.extras().schedule.as_deref(),
            scheduled_at: extras
                .schedule
                .as_ref()
                .and_then(|name| tick_of(name, &job.spec.id).or(created))
                .map(Time),
            late_calls: job.late_calls,
            timeout_seconds: extras.timeout_seconds,
            backoff: extras.backoff.map(Into::into),
            unique_key: extras.unique_key.as_ref().map(|key| &*key.0),
            unique_until: shown_unique_until(extras.unique_until),
            blocked_submissions: Some(extras.blocked_submissions).filter(|count| *count > 0),
            progress: extras.progress.clone().map(Into::into),
            output_bytes: extras.output.map(|output| output.text_bytes()),
            workflow: WorkflowJson::from_job(job),
            summary: None,
        }
    }

    /// Creates the view of a job as a part of its claim.
    pub(super) fn claimed(queue: &'a str, job: &'a Job) -> Self {
        let view = Self::new(queue, job);
        Self {
            workflow: view.workflow.map(WorkflowJson::claimed),
            ..view
        }
    }

    /// Creates the view of a job as a row of a list.
    pub(super) fn listed(queue: &'a str, job: &'a Job, is_held_back: bool, now: WallTime) -> Self {
        let view = Self::new(queue, job);
        Self {
            workflow: view.workflow.map(WorkflowJson::listed),
            summary: Some(SummaryJson::new(job, None, now).with_held_back(is_held_back)),
            ..view
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Payload;

    #[test]
    fn json_that_breaks_parsers_is_shown_as_text() {
        for (count, is_json) in [(30, true), (5_000, false)] {
            for text in ["[".repeat(count) + &"]".repeat(count), "7".repeat(count)] {
                assert_eq!(matches!(Payload::from(&*text), Payload::Payload(_)), is_json);
            }
        }
    }
}
