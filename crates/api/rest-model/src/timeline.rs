//! A job with its history.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Deref;

use job_core::{EventKind, Job, WaitOutcome, WaitType};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::job::JobView;
use crate::payload::Payload;
use crate::time::Time;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JobQuery {
    /// Adds the payload and the metadata, the type and stack trace of the last error, and earlier errors. They are kept until the job ends
    pub payload: bool,
    /// Adds the output, if the job has one
    pub output: bool,
    /// Returns the output as plain JSON, without the types that a library has recorded in a `$holdfast` wrapper
    pub plain: bool,
    /// Seconds to wait until the job has ended or is quarantined, up to 20
    pub wait: u32,
}

/// A job with its history.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "JobWithTimeline")]
pub struct TimelineView<'a> {
    #[serde(flatten)]
    pub job: JobView<'a>,
    #[serde(flatten)]
    #[serde(skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub payload: Option<Payload<'a>>,
    /// Only with `payload=true`, and until the job ends
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<BTreeMap<Cow<'a, str>, Cow<'a, str>>>,
    /// The job's return value, if requested
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    #[serde(skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub output: Option<&'a RawValue>,
    /// Whether the submission or schedule set `max_attempts`, so that a handler's limit does not apply
    #[serde(default)]
    pub own_max_attempts: bool,
    pub timeline: Vec<EventView<'a>>,
    /// Up to 9 failures before the last one, oldest first; only with `payload=true`, and until the job ends
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_errors: Vec<EarlierErrorJson>,
    pub events_left_out: u32,
    pub last_repetition: Option<Time>,
}

impl<'a> Deref for TimelineView<'a> {
    type Target = JobView<'a>;

    fn deref(&self) -> &JobView<'a> {
        &self.job
    }
}

/// A failed attempt before the last one
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "EarlierError")]
pub struct EarlierErrorJson {
    /// Starts again at 1 after a replay
    pub attempt: u64,
    pub at: Time,
    pub code: Box<str>,
    pub message: Box<str>,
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

/// A timeline event. The kind of event determines which of the optional fields are present.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EventView<'a> {
    pub event: Cow<'static, str>,
    pub at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub added: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<Cow<'a, str>>,
    /// The type of the workflow's wait that the event has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<Cow<'static, str>>,
    /// The outcome of that wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Cow<'static, str>>,
}

impl JsonSchema for EventView<'_> {
    fn schema_name() -> Cow<'static, str> {
        "TimelineEvent".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let kinds: Vec<_> = EventKind::ALL.iter().map(|kind| kind.name()).collect();
        let waits = WaitType::ALL.map(WaitType::name);
        let outcomes = WaitOutcome::ALL.map(WaitOutcome::name);
        let number = u64::json_schema(generator);
        let text = String::json_schema(generator);
        json_schema!({
            "type": "object",
            "properties": {
                "event": { "type": "string", "enum": kinds },
                "at": Time::json_schema(generator),
                "attempt": number, "seconds": number, "epoch": number, "number": number,
                "source": text, "worker": text, "code": text, "skipped": text, "added": text,
                "wait": { "type": "string", "enum": waits },
                "outcome": { "type": "string", "enum": outcomes },
            },
            "required": ["event", "at"],
        })
    }
}
