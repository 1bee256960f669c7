//! Builds the history of a workflow from its parts, its pending waits, its unfinished steps and its timeline.

mod gathers;
mod past_waits;
mod records;
mod row;
mod unfinished;

use job_core::{Job, PartType, WaitFor, WaitType};
use queue_core::Part;
use rest_model::rows::WorkflowRow;
use types::WallTime;

use self::gathers::{by_name, gather_of};
use self::records::RecordRows;

/// Returns the rows of a job in the order of time. `parts` are all parts of the job. With `folds`, the children of a
/// gather have no rows of their own.
pub(crate) fn workflow_rows(job: &Job, parts: &[Part], folds: bool, now: WallTime) -> Vec<WorkflowRow> {
    let (mut children, mut records): (Vec<&Part>, Vec<&Part>) =
        parts.iter().partition(|part| part.key.kind == PartType::Child);
    records.sort_by_key(|record| (record.sequence, record.ended));
    // Children added by one call have the same start time. Sorting them by name length puts `a.9` before `a.10`.
    children.sort_by_key(|child| (child.started, child.key.name.len()));

    let mut gathers = by_name(&children);
    let mut record_rows = RecordRows::new(job, parts);
    let mut rows = Vec::new();
    for record in records {
        let row = record_rows.row(record);
        match gathers.get_mut(&*record.key.name) {
            Some(gather) if gather.is_ended_by(record) => gather.set_outcome(record, row),
            Some(_) | None => rows.push(row),
        }
    }

    // A gather and a step have rows of their own, which stand for the waits for them.
    let unrecorded = record_rows.unrecorded_waits().into_iter();
    rows.extend(unrecorded.filter(|row| gathers.is_empty() || row.kind != WaitType::Children.name()));
    let pending = job.waits().iter().filter(|pending| {
        let is_for_children = matches!(pending.wait.target, WaitFor::Children | WaitFor::Gather);
        let is_for_gather = is_for_children && gathers.contains_key(&*pending.wait.name);
        !is_for_gather && !pending.wait.is_for_retry()
    });
    rows.extend(pending.map(|pending| unfinished::wait_row(job, pending, now)));

    rows.extend(
        gathers
            .into_iter()
            .map(|(name, gather)| gather.into_row(name, now)),
    );
    children.retain(|child| !folds || gather_of(child).is_none());
    rows.extend(children.into_iter().map(|child| row::from_part(child, now)));
    rows.extend(unfinished::step_rows(job, parts, now));

    rows.sort_by_key(|row| row.at);
    rows
}
