//! Builds the responses about jobs, and declares the responses that only workers get.

use std::collections::BTreeMap;

use job_core::{Event, EventKind, Job, PathChange, WaitOutcome, WaitType};
use queue_core::Content;
use queue_core::content::AttributeValue;
use rest_model::job::{JobView, ResultView};
use rest_model::payload::Payload;
use rest_model::summary::SummaryJson;
use rest_model::time::Time;
use rest_model::timeline::{EarlierErrorJson, EventView, TimelineView};
use rest_model::workflow::WorkflowJson;
use schemars::JsonSchema;
use serde::{Serialize, Serializer};
use timetable::tick_of;

use crate::job_fields::RESERVED_PREFIX;
use crate::part_view::ClaimedStep;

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
    /// Present if the job has failed for good. The worker must run only its failure hook, and then report `succeed`, or
    /// `fail` if the hook has failed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) on_failure: Option<bool>,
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

/// Returns the names that an event `path_changed` stands for, or `None` for any other event.
pub fn path_change_of<'a>(job: &'a Job, event: &Event<'_>) -> Option<&'a PathChange> {
    if event.kind != EventKind::PathChanged {
        return None;
    }
    job.path_changes()
        .get(usize::try_from(event.number).ok()?.checked_sub(1)?)
}

/// Returns the type and the outcome of the workflow's wait that an event has ended, if the timeline still shows them.
pub fn wait_ended_by(job: &Job, event: &Event<'_>) -> Option<(WaitType, WaitOutcome)> {
    // Only a workflow can wait, and most jobs are not workflows.
    job.workflow()?;

    let suspensions = job.suspensions();
    let ended = suspensions
        .iter()
        .find(|suspension| suspension.end.as_ref() == Some(event))?;
    ended.ending()
}

/// Creates the view of a job.
pub(super) fn job_view<'a>(queue: &'a str, job: &'a Job) -> JobView<'a> {
    let extras = job.extras();
    let lineage = job.lineage();
    let created = job.events.iter().next().map(|event| event.at);

    JobView {
        key: lineage
            .key
            .map(|key| format!("{:032x}", u128::from_be_bytes(key))),
        returns: lineage.returns.then_some(true),
        continuations: Some(lineage.continuations).filter(|count| *count > 0),
        id: (&*job.spec.id).into(),
        queue: queue.into(),
        kind: job.spec.kind.as_deref().map(Into::into),
        payload_version: job.spec.payload_version,
        state: job.state.name().into(),
        next_state: job.state_after_hook().map(|state| state.name().into()),
        attempt: job.attempt,
        max_attempts: job.max_attempts,
        epoch: job.epoch,
        created: created.map(Time),
        run_at: job.spec.run_at.map(Time),
        expires_at: extras.expiry.map(|expiry| Time(expiry.wall)),
        group: extras.group.as_deref().map(Into::into),
        result: job
            .result
            .as_ref()
            .map(|result| ResultView::new(result, job.state)),
        error: job.error.as_ref().map(Into::into),
        error_code: job.error_code().map(Into::into),
        crashes: job.crashes,
        repetitions: job.repetitions.map_or(0, |(count, _)| count),
        schedule: job.extras().schedule.as_deref().map(Into::into),
        scheduled_at: extras
            .schedule
            .as_ref()
            .and_then(|name| tick_of(name, &job.spec.id).or(created))
            .map(Time),
        late_calls: job.late_calls,
        options: extras.into(),
        blocked_submissions: Some(extras.blocked_submissions).filter(|count| *count > 0),
        progress: extras.progress.clone().map(Into::into),
        output_bytes: extras.output.map(|output| output.text_bytes()),
        workflow: WorkflowJson::from_job(job),
        summary: None,
    }
}

/// Creates the view of a job as a part of its claim.
pub(super) fn claimed_job<'a>(queue: &'a str, job: &'a Job) -> JobView<'a> {
    let mut view = job_view(queue, job);
    reveal_detail(&mut view, job);
    JobView {
        // The claim has its own field for the group, which a plain message has too.
        group: None,
        summary: job.is_failing().then(|| SummaryJson {
            failed_step: job.failed_step().map(ToString::to_string),
            ..SummaryJson::default()
        }),
        workflow: view.workflow.map(WorkflowJson::claimed),
        ..view
    }
}

/// Creates the view of a job as a row of a list.
pub(super) fn listed_job<'a>(queue: &'a str, job: &'a Job, summary: SummaryJson) -> JobView<'a> {
    let view = job_view(queue, job);
    JobView {
        workflow: view.workflow.map(WorkflowJson::listed),
        summary: Some(summary),
        ..view
    }
}

/// Creates the view of a job with its history.
pub(super) fn timeline_view<'a>(
    queue: &'a str,
    job: &'a Job,
    content: Option<&Content<'a>>,
    summary: SummaryJson,
) -> TimelineView<'a> {
    TimelineView {
        job: JobView {
            summary: Some(summary),
            ..job_view(queue, job)
        },
        payload: content.map(|content| content.body.into()),
        metadata: content.map(|content| {
            let entries = metadata_of(content).into_iter();
            entries.map(|(name, text)| (name.into(), text.into())).collect()
        }),
        output: None,
        own_max_attempts: job.has_own_max_attempts(),
        earlier_errors: Vec::new(),
        timeline: job
            .timeline()
            .into_iter()
            .map(|event| event_view(job, event))
            .collect(),
        events_left_out: job.events.left_out(),
        last_repetition: job.repetitions.map(|(_, at)| Time(at)),
    }
}

/// Adds the type and the stack trace of the job's last error, and the earlier errors. These fields may quote the
/// payload, so the caller must be allowed to read payloads.
pub(super) fn reveal_error<'a>(view: &mut TimelineView<'a>, job: &'a Job) {
    view.earlier_errors = EarlierErrorJson::all_of(job);
    reveal_detail(&mut view.job, job);
}

fn reveal_detail<'a>(view: &mut JobView<'a>, job: &'a Job) {
    if let (Some(error), Some(detail)) = (&mut view.error, &job.extras().error_detail) {
        error.error_type = detail.error_type().map(Into::into);
        error.stack = detail.stack().map(Into::into);
    }
}

/// Creates the view of an event. The kind of event determines the fields that hold its number and its word.
fn event_view<'a>(job: &'a Job, event: Event<'a>) -> EventView<'a> {
    let (wait, outcome) = wait_ended_by(job, &event).unzip();
    let mut view = EventView {
        event: event.kind.name().into(),
        at: Time(event.at),
        wait: wait.map(|wait| wait.name().into()),
        outcome: outcome.map(|outcome| outcome.name().into()),
        ..EventView::default()
    };
    let (number, word) = match event.kind {
        EventKind::Created => (&mut view.number, &mut view.source),
        EventKind::Delivered => (&mut view.attempt, &mut view.worker),
        EventKind::Failed | EventKind::LeaseExpired | EventKind::LeaseRegained => {
            (&mut view.attempt, &mut view.code)
        }
        EventKind::RetryScheduled | EventKind::Snoozed | EventKind::WaitStarted => {
            (&mut view.seconds, &mut view.code)
        }
        EventKind::Replayed => (&mut view.epoch, &mut view.code),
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
        | EventKind::Replaced
        | EventKind::HookDue
        | EventKind::HookRan
        | EventKind::HookFailed
        | EventKind::DuplicateSuppressed
        | EventKind::LateCallRejected
        | EventKind::CancelRequested
        | EventKind::Cancelled
        | EventKind::Quarantined
        | EventKind::Discarded => (&mut view.number, &mut view.code),
    };

    *word = event.word.map(Into::into);
    if let Some(change) = path_change_of(job, &event) {
        view.skipped = Some((&*change.skipped).into());
        view.added = Some((&*change.added).into());
    } else if event.number > 0 {
        *number = Some(event.number);
    }
    view
}
