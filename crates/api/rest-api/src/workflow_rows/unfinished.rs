//! The rows of a workflow's pending waits, and of its steps that have no record.

use std::collections::BTreeSet;

use job_core::{EventKind, Job, PartName, PartType, PendingWait, State, StepState, WaitType};
use queue_core::Part;
use rest_model::rows::WorkflowRow;
use rest_model::time::Time;
use types::WallTime;

use super::records::step_type;
use super::row::with_times;

/// Returns the row of a pending wait.
pub(super) fn wait_row(job: &Job, pending: &PendingWait, now: WallTime) -> WorkflowRow {
    let row = WorkflowRow {
        kind: WaitType::from(&pending.wait.target).name().into(),
        name: Some(pending.wait.name.to_string()),
        state: State::Waiting.name().into(),
        until: pending.wait.leaves_record().then(|| Time(pending.until())),
        ..WorkflowRow::default()
    };
    with_times(row, pending.since.max(job.created()), None, now)
}

/// Returns the rows of the steps that have begun and have no outcome yet, and of the step in which the job failed. A
/// failure that can be retried is not recorded.
pub(super) fn step_rows(job: &Job, parts: &[Part], now: WallTime) -> Vec<WorkflowRow> {
    let recorded = || parts.iter().filter(|part| part.key.kind == PartType::Step);
    let names: BTreeSet<_> = recorded().map(|step| &step.key.name).collect();

    let deliveries = job
        .events
        .iter()
        .filter(|event| event.kind == EventKind::Delivered);
    let ends = recorded().filter_map(|step| step.ended);
    let starts: BTreeSet<_> = deliveries.map(|event| event.at).chain(ends).collect();

    let unfinished = job.steps().iter().map(|step| (&step.name, Some(step)));
    let failed = job.failed_step().filter(|name| job.step(name).is_none());
    unfinished
        .chain(failed.map(|name| (name, None)))
        .filter(|(name, _)| !names.contains(name))
        .map(|(name, step)| step_row(job, (name, step), &starts, now))
        .collect()
}

/// Returns the row of a step without a record. The step's start is not stored, so it is taken to be the latest of
/// `starts`, which are the times of the job's deliveries and of the ends of its other steps.
fn step_row(
    job: &Job,
    (name, step): (&PartName, Option<&StepState>),
    starts: &BTreeSet<WallTime>,
    now: WallTime,
) -> WorkflowRow {
    let attempts = step.map_or(0, |step| step.attempts);
    let is_running = job.state == State::Running && step.is_some_and(|step| step.is_running);
    let has_last_error = job.failed_step() == Some(name);

    let state = if is_running {
        "running"
    } else if attempts > 0 && job.state != State::Quarantined {
        "retrying"
    } else if has_last_error {
        "failed"
    } else {
        "unfinished"
    };

    let failures = job.events.iter().filter(|event| event.kind == EventKind::Failed);
    let failed_at = if has_last_error && !is_running {
        failures.last().map(|event| event.at)
    } else {
        None
    };
    let start = match failed_at {
        Some(failed_at) => starts.range(..=failed_at).next_back(),
        None => starts.last(),
    };

    let row = WorkflowRow {
        kind: step_type(name).into(),
        name: Some(name.to_string()),
        state: state.into(),
        estimated: true,
        until: step.and_then(StepState::retry_at).map(Time),
        attempts: (attempts > 0).then_some(attempts),
        error_code: if has_last_error {
            job.error_code().map(str::to_owned)
        } else {
            None
        },
        ..WorkflowRow::default()
    };
    let mut row = with_times(row, start.copied().or(failed_at).unwrap_or(now), failed_at, now);
    if !is_running && failed_at.is_none() {
        row.millis = None;
    }
    row
}
