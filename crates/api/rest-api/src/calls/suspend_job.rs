//! Suspends a job until a given time, a signal, a message, the end of its children, the retry of a step, or free
//! capacity. A call names either a single condition, or a set of conditions; the job then wakes as soon as any condition
//! is met.

use std::collections::BTreeSet;

use job_core::limits::{DELAY_SECONDS_MAX, OTHER_PARTS_MAX, SELECTED_SOURCES_MAX};
use job_core::{EventSource, PartState, Wait, WaitFor};
use queue_core::{RunReport, WorkflowCall, WorkflowStep};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wire::Text;

use super::{
    Access, ApiError, Call, CallParams, Context, Reply, Shape, WORKER, bad_field, invalid, open_lease,
    parse_field, queue, workflows,
};

/// Allowed values of the `for` field.
const TARGETS: [&str; 9] = [
    "time",
    "signal",
    "message",
    "select",
    "children",
    "gather",
    "cancelled_children",
    "retry",
    "room",
];
/// Maximum free capacity, in bytes, that a job can wait for (`for: "room"`). This is more than a single call can
/// record.
const ROOM_BYTES_MAX: u32 = 2 << 20;

pub(crate) struct SuspendJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    lease: Text<'a>,
    /// The name of a single wait
    #[serde(borrow)]
    name: Option<Text<'a>>,
    #[serde(borrow, rename = "for")]
    #[schemars(extend("enum" = ["time", "signal", "message", "children", "gather", "retry", "room", null]))]
    target: Option<Text<'a>>,
    /// Up to 400 days, which is the default
    // Accepts any JSON, so that the error for a wrong type quotes this call's rule for `seconds`, and not the rule of a
    // snooze.
    #[serde(borrow)]
    #[schemars(with = "Option<u32>")]
    seconds: Option<&'a RawValue>,
    /// The signal to wait for, which the time-out then leaves open, or the channel of a message
    #[serde(borrow)]
    of: Option<Text<'a>>,
    /// For a wait for `room`: the length of the result to store; omitted for a child
    bytes: Option<u32>,
    /// Instead of a single wait: all waits of the job, up to 1000. Each wait keeps the deadline from when it was first
    /// sent
    #[serde(borrow)]
    any: Option<Vec<WaitInput<'a>>>,
    /// The highest `sequence` that the handler has been given
    seen: Option<u32>,
    /// With `any`: the lease stays although no wait is over
    #[serde(default)]
    stay: bool,
    /// With `any`: the handler has seen the cancel, so a cancelling job may be suspended
    #[serde(default)]
    cancelling: bool,
}

/// A wait of a set. A `select` must be the only wait beside those for `retry` and `room`. A wait for
/// `cancelled_children` cancels the open and quarantined children, and is over when they have ended
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct WaitInput<'a> {
    #[serde(borrow)]
    name: Text<'a>,
    #[serde(borrow, rename = "for")]
    #[schemars(extend("enum" = TARGETS))]
    target: Text<'a>,
    #[serde(borrow)]
    #[schemars(with = "Option<u32>")]
    seconds: Option<&'a RawValue>,
    #[serde(borrow)]
    of: Option<Text<'a>>,
    bytes: Option<u32>,
    /// For a `select`: the channels and signals, up to 100 in all. The event that the server accepted first ends the wait
    channels: Option<Vec<String>>,
    signals: Option<Vec<String>>,
}

#[derive(Serialize, JsonSchema)]
struct WaitState<'a> {
    /// `running` if the lease stays; otherwise it has ended
    #[schemars(extend("enum" = ["running", "waiting", "cancelled"]))]
    state: &'static str,
    /// Whether a single wait is over because its time has run out
    timed_out: bool,
    /// The names of the waits of a set that are over
    #[serde(skip_serializing_if = "Option::is_none")]
    over: Option<Vec<&'a str>>,
    /// True if the lease stays although the job was cancelled
    #[serde(skip_serializing_if = "Option::is_none")]
    cancel: Option<bool>,
    /// True if the job was cancelled, and its undos must run
    #[serde(skip_serializing_if = "Option::is_none")]
    cancelling: Option<bool>,
}

impl Call for SuspendJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/wait";
    const SUMMARY: &'static str = "Ends the lease until a wait is over, or the first of a set: its time has passed, its signal or a message has arrived, \
         the retry of its step is due, or none of its children is open. Those of a `gather` have its name, a dot and digits; those of `children` begin with its name and a dot \
         (without such children: all). If that is so already, the `state` is `running` and the lease stays. A wait counts no attempt.";
    const ACCESS: Access = WORKER;
    const BODY_BYTES_MAX: usize = 512 << 10;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, WaitState<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let Body {
            lease,
            name,
            target,
            seconds,
            of,
            bytes,
            any,
            seen,
            stay,
            cancelling,
        } = body;

        let has_details = seconds.is_some() || of.is_some() || bytes.is_some();
        let step = match (name, target, &any) {
            (Some(name), Some(target), None) if !stay && !cancelling => {
                let wait = WaitInput {
                    name,
                    target,
                    seconds,
                    of,
                    bytes,
                    channels: None,
                    signals: None,
                }
                .check()?;
                WorkflowStep::Wait(open_lease(context, &key, &lease)?, wait)
            }
            (None, None, Some(inputs)) if !has_details => WorkflowStep::WaitAny {
                waits: check_set(inputs, stay)?,
                handle: open_lease(context, &key, &lease)?,
                stays: stay,
            },
            _ => {
                return Err(invalid(
                    "A call has either one wait with its `name` and `for`, or a list of them in `any`, perhaps with `stay`.",
                ));
            }
        };

        let call = WorkflowCall {
            seen: seen.unwrap_or_default(),
            report: RunReport {
                has_seen_cancel: cancelling,
                ..RunReport::default()
            },
            ..WorkflowCall::new(parse_field("id", path.id)?, step)
        };
        let outcome = workflows::send_call(context, &key, call).await?;

        let over = any.as_ref().map(|inputs| {
            let over = outcome
                .over
                .iter()
                .filter_map(|position| inputs.get(*position as usize));
            over.map(|input| input.name.as_str()).collect()
        });
        Ok(context.reply(&WaitState {
            state: outcome.state.name(),
            timed_out: outcome.parts.iter().any(|part| part.state == PartState::TimedOut),
            over,
            cancel: outcome.cancel,
            cancelling: outcome.cancelling,
        }))
    }
}

fn check_set(inputs: &[WaitInput<'_>], stays: bool) -> Result<Vec<Wait>, ApiError> {
    let counted = inputs.iter().filter(|input| input.target.as_str() != "room");
    if counted.count() > OTHER_PARTS_MAX as usize || (inputs.is_empty() && !stays) {
        let example = r#"[{"name": "approved", "for": "signal"}]"#;
        return Err(bad_field("any", "a list of 1 to 1000 waits", example));
    }

    let mut waits = Vec::with_capacity(inputs.len());
    let mut keys = BTreeSet::new();
    for (position, input) in inputs.iter().enumerate() {
        let within = |error: ApiError| error.within(&format!("any[{position}]"));
        let wait = input.check().map_err(within)?;
        if wait.timeout_key().is_some_and(|key| !keys.insert(key)) {
            return Err(within(invalid("An earlier wait of this call has the same name.")));
        }
        waits.push(wait);
    }

    let has_select = waits.iter().any(|wait| !wait.selected_sources().is_empty());
    if has_select && keys.len() > 1 {
        return Err(invalid(
            "A select cannot be combined with other waits, except for a retry or for room.",
        ));
    }
    Ok(waits)
}

impl WaitInput<'_> {
    fn sources(&self) -> Result<Vec<EventSource>, ApiError> {
        let channels = self.channels.iter().flatten();
        let channels = channels.map(|name| parse_field("channels", name).map(EventSource::Channel));
        let signals = self.signals.iter().flatten();
        let signals = signals.map(|name| parse_field("signals", name).map(EventSource::Signal));
        let sources: Vec<_> = channels.chain(signals).collect::<Result<_, _>>()?;

        let names: BTreeSet<_> = sources.iter().map(EventSource::name).collect();
        if names.len() < sources.len() || !(1..=SELECTED_SOURCES_MAX).contains(&names.len()) {
            return Err(invalid(
                "A select names 1 to 100 channels and signals, and no name twice.",
            ));
        }
        Ok(sources)
    }

    fn check(&self) -> Result<Wait, ApiError> {
        if self.target.as_str() != "select" && (self.channels.is_some() || self.signals.is_some()) {
            return Err(invalid("Only a select has `channels` and `signals`."));
        }

        let target = match (self.target.as_str(), &self.of, self.bytes) {
            ("time", None, None) => WaitFor::Time,
            ("signal", None, None) => WaitFor::Signal,
            ("signal", Some(of), None) => WaitFor::SignalOf(parse_field("of", of)?),
            ("message", of, None) => WaitFor::Message(match of {
                Some(of) => parse_field("of", of)?,
                None => parse_field("name", &self.name)?,
            }),
            ("select", None, None) => WaitFor::Select(self.sources()?),
            ("cancelled_children", None, None) => WaitFor::CancelledChildren,
            ("retry", None, None) => WaitFor::Retry,
            ("children", None, None) => WaitFor::Children,
            ("gather", None, None) => WaitFor::Gather,
            ("room", None, Some(bytes)) if bytes > ROOM_BYTES_MAX => {
                return Err(bad_field("bytes", "at most 2097152 (2 MiB)", "100000"));
            }
            ("room", None, bytes) => WaitFor::Room(bytes.unwrap_or_default()),
            (target, ..) if TARGETS.contains(&target) => {
                return Err(invalid(
                    "Only a wait for a signal or a message has `of`, and only a wait for room has `bytes`.",
                ));
            }
            _ => {
                return Err(bad_field(
                    "for",
                    "time, signal, message, select, children, gather, cancelled_children, retry or room",
                    "\"signal\"",
                ));
            }
        };

        let name = parse_field("name", &self.name)?;
        let seconds = self
            .seconds
            .map_or(Ok(DELAY_SECONDS_MAX), |json| json.get().parse());
        let seconds = seconds.ok().filter(|seconds| *seconds <= DELAY_SECONDS_MAX);
        let seconds = seconds
            .ok_or_else(|| bad_field("seconds", "whole seconds from 0 to 34560000 (400 days)", "3600"))?;
        Ok(Wait {
            target,
            name,
            seconds,
        })
    }
}
