//! Response types for a job's workflow parts (steps, children, signals and timers), and for the job's position in a
//! workflow.

use job_core::{Job, PartState, PartTotals, PartType, PendingWait, State, StepState, WaitFor};
use queue_core::Part;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::time::Time;

/// Maximum number of pending wait conditions shown for each job in a list.
const LISTED_WAITS_MAX: usize = 3;

/// A step, a child, a signal, a timer or a read message of a job.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Part")]
pub(crate) struct PartView<'a> {
    #[serde(rename = "type")]
    #[schemars(extend("enum" = PartType::ALL.map(PartType::name)))]
    kind: &'static str,
    name: &'a str,
    /// The order in which steps, signals and timers were recorded, from 1; none if the stored part has no position
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence: Option<u32>,
    /// The state of a child; `succeeded` or `failed` for a step, and `succeeded` for a signal that was received
    #[schemars(schema_with = "part_states")]
    state: &'static str,
    /// The time at which a step's code or a wait began, a child was added, or a signal arrived
    started: Time,
    /// Null for a child that is queued, running or waiting
    ended: Option<Time>,
    /// The length of its output, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    output_bytes: Option<u32>,
    /// The result of a step or a child, or the value of a signal or a message, if requested
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub(crate) output: Option<&'a RawValue>,
    /// The queue of a child, unless that was purged or deleted before the child had succeeded
    #[serde(skip_serializing_if = "Option::is_none")]
    queue: Option<&'a str>,
    /// The id of a child; present whenever `queue` is
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    /// The last error of a child, or the error of a failed step
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<PartErrorView<'a>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct PartErrorView<'a> {
    #[schemars(extend("enum" = ["transient", "permanent", "unsupported"]))]
    class: &'static str,
    code: &'a str,
    /// The code of a child's last error, also if `code` is `max_attempts`; only in a list of parts
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<&'a str>,
    /// The child's step in which the error occurred; only in a list of parts
    #[serde(skip_serializing_if = "Option::is_none")]
    step: Option<&'a str>,
    /// Null if the caller may not read the child. Also null for a step, whose output contains the message
    message: Option<&'a str>,
}

fn part_states(_: &mut SchemaGenerator) -> Schema {
    let states = State::ALL.map(PartState::Job).into_iter();
    let names = states
        .chain([PartState::TimedOut, PartState::Lost, PartState::Failed])
        .map(PartState::name);
    json_schema!({ "type": "string", "enum": names.collect::<Vec<_>>() })
}

impl<'a> PartView<'a> {
    /// Creates the view of a workflow part, without the output and without the error message.
    pub(crate) fn new(part: &'a Part) -> Self {
        Self {
            kind: part.key.kind.name(),
            name: &part.key.name,
            sequence: part.sequence,
            state: part.state.name(),
            started: Time(part.started),
            ended: part.ended.map(Time),
            output_bytes: part.output.map(|(_, bytes)| bytes),
            output: None,
            queue: part.child.as_ref().map(|(queue, _)| queue.as_str()),
            id: part.child.as_ref().map(|(_, id)| &**id),
            error: part.error.as_ref().map(|error| PartErrorView {
                class: error.class.name(),
                code: &error.code,
                error_code: None,
                step: None,
                message: None,
            }),
        }
    }

    /// Adds a failed child's error code and failed step to the view. Both are absent if the part was returned by
    /// another node.
    pub(crate) fn explain_error(&mut self, part: &'a Part) {
        if let Some(shown) = &mut self.error {
            shown.error_code = part.error_code.as_deref();
            shown.step = part.failed_step.as_deref();
        }
    }

    /// Adds the message of a child's error. The message may quote the child's payload.
    pub(crate) fn reveal_error(&mut self, part: &'a Part) {
        if let (Some(shown), Some(error)) = (&mut self.error, &part.error) {
            shown.message = Some(error.message());
        }
    }
}

/// The fields of a job that only a parent or a child has.
#[derive(Debug, Serialize, JsonSchema)]
pub struct WorkflowJson {
    /// Number of the job's steps, children, signals and timers; not in lists
    #[serde(skip_serializing_if = "Option::is_none")]
    parts: Option<u32>,
    /// True if the job has succeeded and its parts were removed early, because the account was short of capacity
    #[serde(skip_serializing_if = "Option::is_none")]
    parts_forgotten: Option<bool>,
    /// Its children by state; not in lists
    #[serde(skip_serializing_if = "Option::is_none")]
    children: Option<ChildCounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_for: Option<WaitView>,
    /// All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a
    /// list
    #[serde(skip_serializing_if = "Option::is_none")]
    waits: Option<Vec<WaitView>>,
    /// Total number of waits, if `waits` is truncated
    #[serde(skip_serializing_if = "Option::is_none")]
    waits_total: Option<usize>,
    /// The name of the wait that last woke the job, until the job is suspended again
    #[serde(skip_serializing_if = "Option::is_none")]
    woken_by: Option<String>,
    /// True from a replay after the error `diverged` until it next records or waits
    #[serde(skip_serializing_if = "Option::is_none")]
    accepts_divergence: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent: Option<ParentView>,
    /// Number of messages in the job's inbox; for a job that has ended, those that it never read
    #[serde(skip_serializing_if = "Option::is_none")]
    unread: Option<u32>,
    /// True if a cancel without `force` lets the job's handler clean up
    #[serde(skip_serializing_if = "Option::is_none")]
    cleanup: Option<bool>,
    /// True from the cancel of a job with `cleanup` until the job ends
    #[serde(skip_serializing_if = "Option::is_none")]
    cancelling: Option<bool>,
    /// The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims
    #[serde(skip_serializing_if = "Option::is_none")]
    unfinished_steps: Option<Vec<UnfinishedStep>>,
}

/// A step that has no outcome yet
#[derive(Debug, Serialize, JsonSchema)]
struct UnfinishedStep {
    name: String,
    /// Number of failed attempts
    attempts: u32,
    /// The time at which the next attempt is due
    retry_at: Option<Time>,
    /// Whether the job's worker has reported the step as running
    running: bool,
}

impl From<&StepState> for UnfinishedStep {
    fn from(step: &StepState) -> Self {
        Self {
            name: step.name.to_string(),
            attempts: step.attempts,
            retry_at: step.retry_at().map(Time),
            running: step.is_running,
        }
    }
}

/// A step that has no outcome yet, for the worker that continues it
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ClaimedStep<'a> {
    name: &'a str,
    /// Number of failed attempts
    attempts: u32,
    /// False while the step's backoff runs
    due: bool,
    checkpoint: Option<&'a str>,
    /// Whether crashes or a timeout have ended the step for good; the worker records it as failed without running it
    interrupted: bool,
}

impl<'a> From<&'a StepState> for ClaimedStep<'a> {
    fn from(step: &'a StepState) -> Self {
        Self {
            name: &step.name,
            attempts: step.attempts,
            due: step.is_due(),
            checkpoint: step.checkpoint.as_ref().map(|checkpoint| &*checkpoint.0),
            interrupted: step.is_interrupted,
        }
    }
}

/// A child whose queue was purged or deleted counts as discarded, unless it had succeeded
#[derive(Debug, Serialize, JsonSchema)]
struct ChildCounts {
    queued: u32,
    running: u32,
    waiting: u32,
    quarantined: u32,
    succeeded: u32,
    cancelled: u32,
    discarded: u32,
}

impl From<PartTotals> for ChildCounts {
    fn from(totals: PartTotals) -> Self {
        let count = |state: State| totals.children[state as usize];
        Self {
            queued: count(State::Queued),
            running: count(State::Running),
            waiting: count(State::Waiting),
            quarantined: count(State::Quarantined),
            succeeded: count(State::Succeeded),
            cancelled: count(State::Cancelled),
            discarded: count(State::Discarded),
        }
    }
}

/// A wait of a suspended job
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "WaitingFor")]
struct WaitView {
    #[serde(rename = "for")]
    #[schemars(extend("enum" = WaitFor::NAMES))]
    target: &'static str,
    name: String,
    /// The awaited signal, if its name differs from the wait's name, or the channel of a message
    #[serde(skip_serializing_if = "Option::is_none")]
    of: Option<String>,
    since: Time,
    /// The time at which the wait times out. For a wait that is not in a set, server downtime extends this time
    until: Time,
}

impl From<&PendingWait> for WaitView {
    fn from(pending: &PendingWait) -> Self {
        let wait = &pending.wait;
        Self {
            target: wait.target.name(),
            name: wait.name.to_string(),
            of: if let WaitFor::SignalOf(name) | WaitFor::Message(name) = &wait.target {
                Some(name.to_string())
            } else {
                None
            },
            since: Time(pending.since),
            until: Time(pending.until()),
        }
    }
}

/// The job that added a child
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ParentJob")]
struct ParentView {
    queue: String,
    id: String,
}

impl WorkflowJson {
    /// Returns the workflow fields of a job, or `None` if the job is neither a parent nor a child.
    pub fn from_job(job: &Job) -> Option<Self> {
        let workflow = job.workflow()?;
        let totals = workflow.totals.filter(|totals| totals.count() > 0);
        Some(Self {
            parts: totals.map(|totals| totals.count()),
            parts_forgotten: job.extras().forgetting.map(|_| true),
            children: totals.filter(|totals| totals.child_count() > 0).map(Into::into),
            waiting_for: job.awaited().map(WaitView::from),
            waits: (!job.waits().is_empty()).then(|| job.waits().iter().map(WaitView::from).collect()),
            waits_total: None,
            woken_by: workflow.run.woken_by.as_ref().map(ToString::to_string),
            accepts_divergence: workflow.run.accepts_divergence.then_some(true),
            parent: workflow.parent.as_ref().map(|parent| ParentView {
                queue: parent.queue.to_string(),
                id: parent.id.to_string(),
            }),
            unread: Some(job.unread_messages()).filter(|count| *count > 0),
            cleanup: job.has_cleanup().then_some(true),
            cancelling: job.is_cancelling().then_some(true),
            unfinished_steps: (!job.steps().is_empty()).then(|| job.steps().iter().map(Into::into).collect()),
        })
    }

    /// Removes the fields that a claim has in another form.
    pub(crate) fn claimed(mut self) -> Self {
        self.waits = None;
        self.unfinished_steps = None;
        self
    }

    /// Reduces the view to the fields that a row of a list shows.
    #[must_use]
    pub fn listed(mut self) -> Self {
        self.parts = None;
        self.children = None;
        self.unfinished_steps = None;
        if let Some(waits) = self.waits.as_mut().filter(|waits| waits.len() > LISTED_WAITS_MAX) {
            self.waits_total = Some(waits.len());
            waits.truncate(LISTED_WAITS_MAX);
        }
        self
    }
}
