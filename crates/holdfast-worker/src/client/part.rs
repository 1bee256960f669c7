//! The wire types for a job's parts (steps, children, signals and timers) and for its waits.

use std::fmt;
use std::time::Duration;

use ::client::jobs::encode;
use http::Method;
use jiff::Timestamp;
use job_core::FailureClass;
use job_core::limits::{DELAY_SECONDS_MAX, PARTS_PER_PAGE_MAX};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::client::transport::Transport;
use crate::values::error::{CANCELLED, Error, JobError};
use crate::values::recorded::decode;

/// The error code recorded for a step that the handler dropped while the step was running.
pub(crate) const ABANDONED: &str = "abandoned";
/// The prefix that turns the name of a step into the name of its undo.
pub(crate) const UNDO: &str = "undo:";
/// The name of the wait for cancelled children, and the start of the names of a rollback's records.
pub(crate) const ROLLBACK: &str = "rollback";

/// A step, child, signal, received message or timer of a job. Times are in RFC 3339.
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct Part {
    /// `step`, `child`, `signal`, `message` or `timer`.
    #[serde(rename = "type")]
    pub part_type: String,
    pub name: String,
    /// For a child, a job state or `lost`. For a step, `succeeded` or `failed`. A received signal has `succeeded`, and
    /// an expired wait has `timed_out`.
    pub state: String,
    pub started: Option<String>,
    pub ended: Option<String>,
    /// The queue of a child, unless the child is lost.
    pub queue: Option<String>,
    /// The id of a child, unless the child is lost.
    pub id: Option<String>,
    /// The last failure of a child, or the failure of a step.
    pub error: Option<PartError>,
    pub(crate) output: Option<Box<RawValue>>,
    pub(crate) sequence: Option<u32>,
    /// The channel of the message that has ended a `select`.
    pub(crate) channel: Option<String>,
    /// The signal that has ended a `select`.
    pub(crate) signal: Option<String>,
}

/// The error of a failed step, or of a child's last failed attempt.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PartError {
    pub code: String,
    /// The error message, or `None` if the key may not read it.
    pub message: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PartType {
    Step,
    Child,
    Signal,
    Message,
    Timer,
}

/// The contents of one request that adds to a job's history.
#[derive(Default, Clone, Copy, Serialize)]
pub(crate) struct Additions<'a> {
    pub(crate) parts: &'a [NewPart<'a>],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) retries: &'a [NewRetry<'a>],
    /// Names of the gathers whose open children are to be cancelled.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) cancel_children: &'a [String],
    /// Names of the steps that have an undo.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) mark: &'a [String],
}

/// A failed attempt of a step that will be retried.
#[derive(Serialize)]
pub(crate) struct NewRetry<'a> {
    pub(crate) name: &'a str,
    pub(crate) attempt: u16,
    /// Delay until the next attempt is due.
    pub(crate) seconds: u32,
    pub(crate) code: &'a str,
    pub(crate) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error_type: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stack: Option<&'a str>,
}

/// A step result or child job that a worker sends to the server to be recorded.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum NewPart<'a> {
    Step(&'a NewStep),
    Child {
        #[serde(flatten)]
        child: &'a NewChild,
        seen: u32,
    },
}

#[derive(Serialize)]
pub(crate) struct NewStep {
    pub(crate) name: String,
    pub(crate) output: Box<RawValue>,
    pub(crate) duration_ms: u32,
    /// Sequence number of the latest part (step, signal or timer) that the handler had received when it called this
    /// step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seen: Option<u32>,
    /// The error code, if the step failed. The output then describes the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failed: Option<String>,
    /// Whether this step records the outcome of a `gather` (a call that adds child jobs and waits for all of them).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) gather: bool,
    /// Whether a marked step has failed permanently, and so needs no undo.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) permanent: bool,
}

#[derive(Serialize)]
pub(crate) struct NewChild {
    pub(crate) name: String,
    pub(crate) job: Value,
    /// Whether the library generated the child's id, in which case the server need not remember the id.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) random_id: bool,
}

/// A filter for reading a job's parts (steps, children, signals and timers). The default selects all parts.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Selection<'a> {
    pub(crate) part_type: Option<PartType>,
    /// Required prefix of the part names. A prefix can only be used together with `part_type`.
    pub(crate) prefix: &'a str,
    /// Selects only the parts whose sequence number is higher than this.
    since: Option<u32>,
}

/// A condition that a job waits for on the server: a time, a signal, a message, the end of child jobs, the retry
/// of a step, or free space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Wait {
    pub(crate) name: String,
    #[serde(rename = "for")]
    pub(crate) awaited: WaitKind,
    /// The timeout. A wait for a retry or for cancelled children has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seconds: Option<u32>,
    /// The channel of the awaited message; or the name of the awaited signal, if the timeout should end only this wait
    /// and leave the signal open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) of: Option<String>,
    /// Size of the step result to be stored, if this is a wait for free space.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bytes: Option<u32>,
    /// The channels of a `select`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) channels: Vec<String>,
    /// The signals of a `select`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) signals: Vec<String>,
}

/// The body of a `wait` request, which waits for the first of several conditions.
#[derive(Clone, Serialize)]
pub(crate) struct Waits {
    pub(crate) any: Vec<Wait>,
    pub(crate) seen: u32,
    /// Whether the worker keeps the lease even if no condition is met yet.
    pub(crate) stay: bool,
    /// Whether the worker has seen the job's cancel.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) cancelling: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WaitKind {
    Time,
    Signal,
    Gather,
    Message,
    Select,
    CancelledChildren,
    Retry,
    Room,
}

#[derive(Debug, Deserialize)]
pub(crate) struct WaitResponse {
    /// The state of the job. `running` means that the worker keeps the lease.
    pub(crate) state: String,
    /// Names of the waits that are over.
    #[serde(default)]
    pub(crate) over: Vec<String>,
    #[serde(default)]
    pub(crate) cancel: bool,
    #[serde(default)]
    pub(crate) cancelling: bool,
}

#[derive(Default, Deserialize)]
pub(crate) struct Page {
    pub(crate) parts: Vec<Part>,
    pub(crate) next: Option<String>,
    /// The steps of the request's `mark` that are marked now.
    #[serde(default)]
    pub(crate) marked: Vec<String>,
    #[serde(default)]
    pub(crate) cancel: bool,
    #[serde(default)]
    pub(crate) cancelling: bool,
}

impl Part {
    pub(crate) fn new(part_type: PartType, name: &str, state: &str) -> Self {
        Self {
            part_type: part_type.name().to_owned(),
            name: name.to_owned(),
            state: state.to_owned(),
            started: None,
            ended: None,
            queue: None,
            id: None,
            error: None,
            output: None,
            sequence: None,
            channel: None,
            signal: None,
        }
    }

    /// Decodes the output. If the part has no output or was listed without outputs, JSON `null` is decoded.
    pub fn output<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        decode(self.output.as_deref().map_or("null", RawValue::get))
    }

    /// Returns whether the part is a child that is queued, running or waiting.
    pub fn is_open(&self) -> bool {
        ["queued", "running", "waiting"].contains(&self.state.as_str())
    }

    /// Returns whether the part is a child that is quarantined, cancelled or discarded.
    pub fn has_failed(&self) -> bool {
        ["quarantined", "cancelled", "discarded"].contains(&self.state.as_str())
    }

    pub(crate) fn is(&self, part_type: PartType) -> bool {
        self.part_type == part_type.name()
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.state == "timed_out"
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.has_failed_with(ABANDONED)
    }

    /// Returns whether the part is the record of a call that a cancel has interrupted, under the library of 0.4.0.
    pub(crate) fn is_cancellation(&self) -> bool {
        self.has_failed_with(CANCELLED)
    }

    /// Returns whether the part is a step whose error was permanent, and not just that of its last attempt.
    pub(crate) fn has_failed_permanently(&self) -> bool {
        // The library of 0.4.0 recorded a crash in the last attempt as permanent.
        self.state == "failed"
            && !self.has_failed_with("step_interrupted")
            && self
                .output::<Value>()
                .is_ok_and(|record| record["permanent"] == true)
    }

    fn has_failed_with(&self, code: &str) -> bool {
        self.state == "failed" && self.error.as_ref().is_some_and(|error| error.code == code)
    }

    pub(crate) fn duration(&self) -> Duration {
        let [started, ended] =
            [&self.started, &self.ended].map(|time| time.as_ref()?.parse::<Timestamp>().ok());
        let duration = ended
            .zip(started)
            .map(|(ended, started)| ended.duration_since(started));
        duration.map_or(Duration::ZERO, |duration| duration.unsigned_abs())
    }

    /// Rebuilds the error of a failed step from its record. The error is permanent, because a retry would only read the
    /// same record again.
    pub(crate) fn recorded_failure(&self) -> Option<JobError> {
        if self.state != "failed" {
            return None;
        }

        let code = &self.error.as_ref()?.code;
        let record: Value = self.output().unwrap_or_default();
        let [message, class, stack] =
            [&record["message"], &record["classes"][0], &record["stack"]].map(Value::as_str);

        let error = JobError::without_stack(FailureClass::Permanent, code, message.unwrap_or_default(), None);
        let error = error.with_stack(class.unwrap_or("JobError"), stack.or(message).unwrap_or_default());
        Some(error.in_step(&self.name))
    }
}

impl PartType {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Step => "step",
            Self::Child => "child",
            Self::Signal => "signal",
            Self::Message => "message",
            Self::Timer => "timer",
        }
    }
}

impl NewStep {
    pub(crate) fn new(name: &str, output: Box<RawValue>, took: Duration) -> Self {
        Self {
            name: name.to_owned(),
            output,
            duration_ms: u32::try_from(took.as_millis()).unwrap_or(u32::MAX),
            seen: None,
            failed: None,
            gather: false,
            permanent: false,
        }
    }

    pub(crate) fn from_failure(name: &str, error: &JobError, took: Duration) -> Self {
        let record = json!({
            "code": error.code(),
            "message": error.message(),
            "permanent": error.is_permanent(),
            "classes": error.error_type().as_slice(),
            "stack": error.stack().unwrap_or_default(),
        });
        Self {
            failed: error.code().map(str::to_owned),
            ..Self::new(name, to_raw_value(&record).expect("it is JSON already"), took)
        }
    }

    /// Creates the record of a marked step that may have had its effect, but has no result.
    pub(crate) fn interrupted(name: &str) -> Self {
        let error = JobError::transient(
            "interrupted",
            "the last attempt did not finish, and may have had its effect",
        );
        Self::from_failure(name, &error, Duration::ZERO)
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.failed.as_deref() == Some(ABANDONED)
    }
}

impl Wait {
    pub(crate) fn new(name: &str, awaited: WaitKind, seconds: u32) -> Self {
        Self {
            name: name.to_owned(),
            awaited,
            seconds: Some(seconds),
            of: None,
            bytes: None,
            channels: Vec::new(),
            signals: Vec::new(),
        }
    }

    /// Creates a wait without a timeout: for the next attempt of a step, or for cancelled children.
    pub(crate) fn untimed(name: &str, awaited: WaitKind) -> Self {
        Self {
            seconds: None,
            ..Self::new(name, awaited, 0)
        }
    }

    /// Creates a wait for free space on the server: for a step result of `bytes`, or for a child if `bytes` is `None`.
    pub(crate) fn for_room(name: &str, bytes: Option<u32>) -> Self {
        Self {
            bytes,
            ..Self::new(name, WaitKind::Room, DELAY_SECONDS_MAX)
        }
    }

    /// Returns whether the wait is a `receive` or a `select`, whose outcome is a part of the type `message`.
    pub(crate) const fn takes_message(&self) -> bool {
        matches!(self.awaited, WaitKind::Message | WaitKind::Select)
    }
}

impl<'a> Selection<'a> {
    pub(crate) const fn new(part_type: PartType, prefix: &'a str) -> Self {
        Self {
            part_type: Some(part_type),
            prefix,
            since: None,
        }
    }

    pub(crate) fn since(sequence: u32) -> Self {
        Self {
            since: Some(sequence),
            ..Self::default()
        }
    }

    pub(crate) fn has(&self, part: &Part) -> bool {
        self.part_type.is_none_or(|part_type| part.is(part_type))
            && part.name.starts_with(self.prefix)
            && self.since.is_none_or(|since| part.sequence > Some(since))
    }

    /// Reads the selected parts of the job at `job_path`, following all pages.
    pub(crate) async fn read(
        self,
        transport: &Transport,
        job_path: &str,
        with_outputs: bool,
    ) -> Result<Vec<Part>, Error> {
        let mut first = format!("{job_path}/parts?max={PARTS_PER_PAGE_MAX}");
        if with_outputs {
            first += "&output=true";
        }
        if !self.prefix.is_empty() {
            first += &format!("&prefix={}", encode(self.prefix));
        }
        if let Some(part_type) = self.part_type {
            first += &format!("&type={}", part_type.name());
        }
        if let Some(since) = self.since {
            first += &format!("&since={since}");
        }

        let mut parts = Vec::new();
        let mut path = first.clone();
        loop {
            let page: Page = transport.request(Method::GET, &path, &Value::Null).await?;
            parts.extend(page.parts);
            match page.next {
                Some(next) => path = format!("{first}&after={}", encode(&next)),
                None => return Ok(parts),
            }
        }
    }
}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Part({} {}, {})", self.part_type, self.name, self.state)
    }
}

impl fmt::Debug for PartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PartError({})", self.code)
    }
}

/// Returns whether this is the name of the step `rollback:N`, which records a call of the handler.
pub(crate) fn is_rollback(name: &str) -> bool {
    name.split_once(':')
        .is_some_and(|(start, number)| start == ROLLBACK && number.parse::<u32>().is_ok())
}

/// Returns whether this is the name of a step that the library makes during a rollback or a cancel.
pub(crate) fn is_compensation(name: &str) -> bool {
    name.starts_with(UNDO) || name == "rollback:cancel" || name.strip_suffix(":done").is_some_and(is_rollback)
}
