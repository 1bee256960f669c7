//! The steps, children, signals, timers and messages of a workflow.

use std::borrow::Cow;

use job_core::{PartState, State};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::time::Time;

/// A step, a child, a signal, a timer or a message of a job.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "Part")]
pub struct PartView<'a> {
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["step", "child", "signal", "timer", "message", "unread"]))]
    pub kind: Cow<'static, str>,
    pub name: Cow<'a, str>,
    /// The order in which steps, signals and timers were recorded, from 1; none if the stored part has no position
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u32>,
    /// The state of a child; `succeeded` or `failed` for a step, and `succeeded` for a signal that was received
    #[schemars(schema_with = "part_states")]
    pub state: Cow<'static, str>,
    /// The time at which a step's code or a wait began, a child was added, or a signal arrived
    pub started: Time,
    /// Null for a child that is queued, running or waiting
    pub ended: Option<Time>,
    /// The length of its output, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<u32>,
    /// The result of a step or a child, or the value of a signal or a message, if requested
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    #[serde(skip_deserializing)]
    #[schemars(!skip_deserializing)]
    pub output: Option<&'a RawValue>,
    /// The channel of an unread message, or of the message that has ended a select
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel: Option<Cow<'a, str>>,
    /// The signal that has ended a select. The value is the output of the signal's own part
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signal: Option<Cow<'a, str>>,
    /// The queue of a child, unless that was purged or deleted before the child had succeeded
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<Cow<'a, str>>,
    /// The id of a child; present whenever `queue` is
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Cow<'a, str>>,
    /// The last error of a child, or the error of a failed step
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<PartErrorView<'a>>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(inline)]
pub struct PartErrorView<'a> {
    #[schemars(extend("enum" = ["transient", "permanent", "unsupported"]))]
    pub class: Cow<'static, str>,
    pub code: Cow<'a, str>,
    /// The code of a child's last error, also if `code` is `max_attempts`; only in a list of parts
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<Cow<'a, str>>,
    /// The child's step in which the error occurred; only in a list of parts
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<Cow<'a, str>>,
    /// Null if the caller may not read the child. Also null for a step, whose output contains the message
    pub message: Option<Cow<'a, str>>,
}

fn part_states(_: &mut SchemaGenerator) -> Schema {
    let states = State::ALL.map(PartState::Job).into_iter();
    let names = states
        .chain([PartState::TimedOut, PartState::Lost, PartState::Failed])
        .map(PartState::name);
    json_schema!({ "type": "string", "enum": names.collect::<Vec<_>>() })
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PartsQuery {
    /// The `next` of the page before
    pub after: Option<String>,
    /// From 1 to 1000; 100 if it is not given
    pub max: Option<usize>,
    /// Adds the outputs
    pub output: bool,
    /// Only parts of this type; `unread` lists the messages in the inbox, which no other list has
    #[serde(rename = "type")]
    #[schemars(extend("enum" = ["step", "child", "signal", "timer", "message", "unread", null]))]
    pub kind: Option<String>,
    /// Only names that begin with this; needs `type`
    pub prefix: Option<String>,
    /// Only steps, signals, timers and messages with a larger `sequence`
    pub since: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "Parts")]
pub struct ListedParts<'a> {
    pub parts: Vec<PartView<'a>>,
    /// The `after` of the next page; null on the last
    pub next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SignalInput<Output> {
    /// The value of the signal: any JSON of up to 1 MiB
    #[schemars(with = "Option<serde_json::Value>")]
    pub output: Option<Output>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InboxInput<Output> {
    /// The value of the message: any JSON of up to 1 MiB
    #[schemars(with = "Option<serde_json::Value>")]
    pub output: Option<Output>,
    /// 1 to 128 printable ASCII characters; with an id, the call can be repeated. The job remembers its last 256
    pub id: Option<String>,
}

/// A message that a job's inbox has accepted
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct InboxReceipt<'a> {
    pub channel: Cow<'a, str>,
    pub id: Option<Cow<'a, str>>,
}
