//! Applies the changes that accompany new parts: retries of steps, path changes, the start of a cleanup, and cancelled
//! children.

use std::collections::BTreeSet;

use job_core::limits::STEP_STATES_MAX;
use job_core::{ABANDONED, CANCELLED, Job, Moment, PartName, PartType};

use super::subject::Subject;
use crate::{NewPart, Part, Partition, RunReport, WorkflowError, legacy};

/// Rejects a report whose retries would give the job too many unfinished steps.
pub(super) fn check(
    partition: &Partition,
    subject: &Subject,
    report: &RunReport,
) -> Result<(), WorkflowError> {
    let job = &subject.job;
    let names = report.retries.iter().map(|retry| &retry.name);
    let new: BTreeSet<_> = names
        .filter(|name| job.step(name).is_none() && !partition.jobs.has_step(job, name))
        .collect();

    if job.steps().len() + new.len() > STEP_STATES_MAX {
        return Err(WorkflowError::TooManyParts);
    }
    Ok(())
}

/// Stores the new retries and the path change of a report. Returns whether any retry was new.
pub(super) fn store(partition: &mut Partition, subject: &Subject, report: &RunReport) -> bool {
    if let Some(change) = &report.path_changed
        && subject.job.is_new_path_change(change)
    {
        partition.update_job(subject.row, |job, now| job.add_path_change(change, now));
    }

    let mut has_retried = false;
    for retry in &report.retries {
        if !partition.jobs.has_step(&subject.job, &retry.name) {
            // Each retry is a change of its own, so that each counts as a failed attempt.
            has_retried |= partition.update_job(subject.row, |job, now| {
                let is_new = job.is_new_retry(retry);
                if is_new {
                    job.retry_step(retry, now);
                }
                is_new
            });
        }
    }
    has_retried
}

/// Begins the cleanup of a cancelling job if one of `parts` records the interruption. The children that are still open
/// are cancelled now, because later children belong to the cleanup.
pub(super) fn begin_cleanup(partition: &mut Partition, subject: &Subject, parts: &[NewPart]) {
    let is_interruption =
        |part: &NewPart| matches!(part, NewPart::Step { failed: Some(code), .. } if &**code == CANCELLED);

    if subject.job.is_stopping_work() && !subject.job.is_undoing_cancel() && parts.iter().any(is_interruption)
    {
        partition.cancel_children(partition.jobs.cancellable_children(&subject.job));
        partition.update_job(subject.row, Job::begin_cleanup);
    }
}

/// Returns the number of pending waits that `parts` record as interrupted. Each record takes the part that its wait has
/// reserved, so a job at its limit on parts can still be cancelled.
pub(super) fn interrupted_waits(partition: &Partition, job: &Job, parts: &[NewPart]) -> u32 {
    // Below level 26, a cancel interrupts no waits.
    if partition.level < legacy::LEVEL_26 {
        return 0;
    }

    let ends_wait = |part: &&NewPart| {
        let NewPart::Step {
            name,
            failed: Some(code),
            ..
        } = part
        else {
            return false;
        };
        let is_pending = job.waits().iter().any(|pending| pending.wait.name == *name);
        ends_call(code) && is_pending && !partition.jobs.has_step(job, name)
    };
    parts.iter().filter(ends_wait).map(|_| 1).sum()
}

/// Updates a job for the parts that a call has just added.
pub(super) fn follow_parts(job: &mut Job, parts: &[Part], now: Moment) {
    // Below level 26, a job stores nothing about its unfinished steps.
    if now.level < legacy::LEVEL_26 {
        return;
    }

    for part in parts.iter().filter(|part| part.is_new) {
        if part.key.kind == PartType::Step {
            job.finish_step(&part.key.name);
            job.follow_undo_record(&part.key.name);
            if part.error.as_ref().is_some_and(|error| ends_call(&error.code)) {
                job.drop_wait(&part.key.name, now);
            }
        } else if job.is_stopping_work() {
            // The worker added this child before it learned of the cancel.
            job.cancel_open_children();
        }
    }
}

/// Cancels the open children of gathers.
pub(super) fn cancel_gathers(partition: &mut Partition, subject: &Subject, gathers: &[PartName]) {
    for gather in gathers.iter().collect::<BTreeSet<_>>() {
        let job = partition.jobs.read(subject.row).job;
        let children = partition.jobs.children_of_gather(&job, gather);

        let times = || children.iter().map(|(_, created)| *created);
        if let Some((first, last)) = times().min().zip(times().max()) {
            partition.update_job(subject.row, |job, _| {
                job.note_cancelled_children(Some(gather), [first, last])
            });
        }
        partition.cancel_children(children.into_iter().map(|(row, _)| row));
    }
}

/// Returns whether a failed step with this code records that the handler no longer waits for the call of that name.
fn ends_call(code: &str) -> bool {
    code == CANCELLED || code == ABANDONED
}
