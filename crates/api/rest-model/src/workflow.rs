//! A job's position in a workflow: its parent, children, waits and unfinished steps.

use std::borrow::Cow;

use job_core::{Job, PartTotals, PendingWait, State, StepState, WaitFor};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Time;

/// Maximum number of pending wait conditions shown for each job in a list.
const LISTED_WAITS_MAX: usize = 3;

/// The fields of a job that only a parent or a child has.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct WorkflowJson {
    /// Number of the job's steps, children, signals and timers; not in lists
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parts: Option<u32>,
    /// True if the job has succeeded and its parts were removed early, because the account was short of capacity
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parts_forgotten: Option<bool>,
    /// Its children by state; not in lists
    #[serde(skip_serializing_if = "Option::is_none")]
    pub children: Option<ChildCounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<WaitView>,
    /// All pending waits, earliest deadline first, also while the job runs; not in a claim, and only the first 3 in a
    /// list
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits: Option<Vec<WaitView>>,
    /// Total number of waits, if `waits` is truncated
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_total: Option<usize>,
    /// The name of the wait that last woke the job, until the job is suspended again
    #[serde(skip_serializing_if = "Option::is_none")]
    pub woken_by: Option<String>,
    /// True from a replay with `accept_path` until the job next records or waits
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepts_divergence: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<ParentView>,
    /// Number of messages in the job's inbox; for a job that has ended, those that it never read
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread: Option<u32>,
    /// The steps whose undos a cancel would run, or has yet to run. Empty if a cancelled job has nothing left to undo; not in
    /// lists
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undos: Option<Vec<String>>,
    /// The steps whose undos have not run, because the job was discarded or was cancelled with `force`; not in lists
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped_undos: Option<Vec<String>>,
    /// True if a 0.4.0 library has run the job with the option `cleanup`, so that a cancel needs a worker
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<bool>,
    /// True from the cancel of a job with `undos` or `cleanup` until the job ends
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelling: Option<bool>,
    /// The steps that have begun and have no outcome yet, as far as a worker has reported them; not in lists or claims
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfinished_steps: Option<Vec<UnfinishedStep>>,
}

impl WorkflowJson {
    /// Returns the workflow fields of a job, or `None` if the job is neither a parent nor a child.
    pub fn from_job(job: &Job) -> Option<Self> {
        let workflow = job.workflow()?;
        let totals = workflow.totals.filter(|totals| totals.count() > 0);
        let marks = || job.marks().iter().map(ToString::to_string).collect();
        let has_skipped = job.has_ended() && !job.marks().is_empty();
        let is_cancelled =
            job.state == State::Cancelled || job.is_cancel_requested || job.is_undoing_cancel();
        let shows_undos = job.has_due_undos() || (is_cancelled && job.family().is_some() && !has_skipped);

        Some(Self {
            undos: shows_undos.then(marks),
            skipped_undos: has_skipped.then(marks),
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
    #[must_use]
    pub fn claimed(mut self) -> Self {
        self.waits = None;
        self.unfinished_steps = None;
        self
    }

    /// Reduces the view to the fields that a row of a list shows.
    #[must_use]
    pub fn listed(mut self) -> Self {
        self.parts = None;
        self.children = None;
        self.undos = None;
        self.skipped_undos = None;
        self.unfinished_steps = None;
        if let Some(waits) = self.waits.as_mut().filter(|waits| waits.len() > LISTED_WAITS_MAX) {
            self.waits_total = Some(waits.len());
            waits.truncate(LISTED_WAITS_MAX);
        }
        self
    }
}

/// A step that has no outcome yet
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct UnfinishedStep {
    pub name: String,
    /// Number of failed attempts
    pub attempts: u32,
    /// The time at which the next attempt is due
    pub retry_at: Option<Time>,
    /// Whether the job's worker has reported the step as running
    pub running: bool,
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

/// A child whose queue was purged or deleted counts as discarded, unless it had succeeded
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ChildCounts {
    pub queued: u32,
    pub running: u32,
    pub waiting: u32,
    pub quarantined: u32,
    pub succeeded: u32,
    pub cancelled: u32,
    pub discarded: u32,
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
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "WaitingFor")]
pub struct WaitView {
    #[serde(rename = "for")]
    #[schemars(extend("enum" = WaitFor::NAMES))]
    pub target: Cow<'static, str>,
    pub name: String,
    /// The awaited signal, if its name differs from the wait's name, or the channel of a message
    #[serde(skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// The channels of a select
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channels: Option<Vec<String>>,
    /// The signals of a select
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signals: Option<Vec<String>>,
    pub since: Time,
    /// The time at which the wait times out. For a wait that is not in a set, server downtime extends this time
    pub until: Time,
}

impl From<&PendingWait> for WaitView {
    fn from(pending: &PendingWait) -> Self {
        let wait = &pending.wait;
        let is_select = matches!(wait.target, WaitFor::Select(_));
        Self {
            channels: is_select.then(|| wait.channels().map(ToString::to_string).collect()),
            signals: is_select.then(|| wait.selected_signals().map(ToString::to_string).collect()),
            target: wait.target.name().into(),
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
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "ParentJob")]
pub struct ParentView {
    pub queue: String,
    pub id: String,
}
