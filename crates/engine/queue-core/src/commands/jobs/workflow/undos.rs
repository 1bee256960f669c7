//! Marks the steps that have an undo, and cancels a job's children before its undos run.

use std::collections::BTreeSet;

use job_core::limits::OTHER_PARTS_MAX;
use job_core::{Job, PartName, PartState, PartType, ROLLBACK_PREFIX, UndoReport};

use super::subject::Subject;
use crate::{Part, Partition, WorkflowError};

/// Returns the steps of a report that get a mark now. A cancelled job accepts marks only for steps that have begun.
pub(super) fn new_marks(
    partition: &Partition,
    job: &Job,
    report: &UndoReport,
) -> Result<Vec<PartName>, WorkflowError> {
    // The cleanup of a 0.4.0 library may have compensated for any of the steps.
    let has_begun_cleanup = job.is_cancelling() && !job.is_stopping_work();
    if report.marks.is_empty() || has_begun_cleanup {
        return Ok(Vec::new());
    }

    let is_recorded = |step: &PartName| partition.jobs.has_step(job, step);
    let is_cancelled = job.is_cancel_requested || job.is_cancelling();
    let mut known: BTreeSet<_> = job.marks().iter().collect();
    let new: Vec<_> = report
        .marks
        .iter()
        .filter(|step| {
            !is_cancelled || is_recorded(step) || job.step(step).is_some_and(|step| step.attempts > 0)
        })
        .filter(|step| step.of_undo().is_some_and(|undo| !is_recorded(&undo)) && known.insert(step))
        .cloned()
        .collect();

    // The record of a marked step must never be rejected, so its part is reserved now.
    let unrecorded = known.iter().filter(|step| !is_recorded(step)).count();
    let parts = partition.jobs.counted_parts(job) as usize + unrecorded;
    if parts > OTHER_PARTS_MAX as usize && !new.iter().all(is_recorded) {
        return Err(WorkflowError::TooManyParts);
    }
    Ok(new)
}

/// Stores new marks, and notes that the response tells the worker of the job's cancel.
pub(super) fn mark(partition: &mut Partition, subject: &Subject, steps: Vec<PartName>) {
    if !steps.is_empty() {
        partition.jobs.ensure_family(subject.row);
        partition.update_job(subject.row, |job, now| job.mark(steps, now));
    }
    if subject.job.has_undelivered_cancel() {
        partition.update_job(subject.row, |job, _| job.deliver_cancel());
    }
}

/// Removes the marks of the steps that the call has recorded with a permanent error. Returns the indexes of the reported
/// marks that the job still has.
pub(super) fn settle(
    partition: &mut Partition,
    subject: &Subject,
    report: &UndoReport,
    parts: &[Part],
) -> Vec<u32> {
    let is_new_failure =
        |part: &&Part| part.is_new && part.key.kind == PartType::Step && part.state == PartState::Failed;
    for part in parts.iter().filter(is_new_failure) {
        if report.permanent_failures.contains(&part.key.name) {
            partition.update_job(subject.row, |job, _| job.unmark(&part.key.name));
        }
    }
    if report.marks.is_empty() {
        return Vec::new();
    }

    let job = partition.jobs.read(subject.row).job;
    let marks: BTreeSet<_> = job.marks().iter().collect();
    let marked = (0..).zip(&report.marks).filter(|(_, step)| marks.contains(step));
    marked.map(|(position, _)| position).collect()
}

/// Returns whether a job must be able to record the step `name` in order to finish its undos, whatever its limit on parts.
pub(super) fn has_reserved_part(partition: &Partition, job: &Job, name: &PartName) -> bool {
    let rollback = name
        .strip_suffix(":done")
        .filter(|begun| begun.starts_with(ROLLBACK_PREFIX));
    let ends_rollback = job.has_run_undo()
        && rollback.is_some_and(|begun| {
            !begun.ends_with(":done")
                && begun
                    .parse()
                    .is_ok_and(|begun| partition.jobs.has_step(job, &begun))
        });
    ends_rollback || job.is_undo_record(name) || job.marks().contains(name)
}

/// Cancels the open and quarantined children of the job's current round.
pub(super) fn cancel_children(partition: &mut Partition, subject: &Subject) {
    let children = partition.jobs.uncancelled_children(&subject.job);

    let times = || children.iter().map(|(_, created)| *created);
    if let Some((first, last)) = times().min().zip(times().max()) {
        partition.update_job(subject.row, |job, _| {
            job.note_cancelled_children(None, [first, last])
        });
    }
    for (child, _) in children {
        partition.cancel_child(child);
    }
}
