//! The fields that several types of rows share.

use job_core::{ABANDONED, CANCELLED, PartState};
use queue_core::Part;
use rest_model::rows::WorkflowRow;
use rest_model::time::Time;
use types::WallTime;

/// Returns the row of a part, with the type, the state and the times that the part stores.
pub(super) fn from_part(part: &Part, now: WallTime) -> WorkflowRow {
    let stored_code = part.error.as_ref().map(|error| &*error.code);
    let row = WorkflowRow {
        kind: part.key.kind.name().into(),
        name: Some(part.key.name.to_string()),
        state: part.state.name().into(),
        error_code: part.error_code.as_deref().or(stored_code).map(str::to_owned),
        failed_step: part.failed_step.as_ref().map(ToString::to_string),
        source: part.selected.as_ref().map(|source| source.name().to_string()),
        queue: part.child.as_ref().map(|(queue, _)| queue.to_string()),
        id: part.child.as_ref().map(|(_, id)| id.to_string()),
        output_bytes: part.output.map(|(_, bytes)| bytes),
        part_type: part.output.map(|_| part.key.kind.name().into()),
        ..WorkflowRow::default()
    };
    with_times(row, part.started, part.ended, now)
}

/// Sets the position and the duration of a row. A row without an end lasts until `now`.
pub(super) fn with_times(
    row: WorkflowRow,
    start: WallTime,
    end: Option<WallTime>,
    now: WallTime,
) -> WorkflowRow {
    let millis = end.unwrap_or(now).as_millis().saturating_sub(start.as_millis());
    WorkflowRow {
        at: Time(start),
        ended: end.map(Time),
        millis: (millis > 0).then_some(millis),
        ..row
    }
}

/// Returns whether a part records that a step or a wait was cancelled.
pub(super) fn is_cancelled_call(part: &Part) -> bool {
    let code = part.error.as_ref().map(|error| &*error.code);
    part.state == PartState::Failed && (code == Some(ABANDONED) || code == Some(CANCELLED))
}
