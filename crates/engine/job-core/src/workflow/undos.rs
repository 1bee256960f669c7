//! The state that a job stores about the undos of its steps, and the names under which workers record undos.

use serde::{Deserialize, Serialize};
use types::Timestamp;

use super::PartName;

/// The start of the name of the step that records an undo. The name of the undone step follows.
pub const UNDO_PREFIX: &str = "undo:";
/// The start of the names of the steps that record the beginning and the end of a rollback.
pub const ROLLBACK_PREFIX: &str = "rollback:";
/// The name of the step that is recorded before the first undo of a cancel. The job can then no longer succeed.
pub const ROLLBACK_OF_CANCEL: &str = "rollback:cancel";

/// The undos of a job's current round.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Undos {
    /// The marked steps: those whose undo is due, in the order of their marks.
    pub(crate) marks: Vec<PartName>,
    /// The progress of the job's cancel. An ended job keeps the phase in which it ended.
    pub(crate) cancel: Option<CancelPhase>,
    /// State clock time of the cancel, if there is one.
    pub(crate) cancelled_at: Timestamp,
    /// Whether an undo of the job's current parts may have had its effect.
    pub(crate) has_run: bool,
    /// Number of times that the job has started over after an undo. Each time changes its idempotency keys.
    pub(crate) restarts: u32,
}

/// The progress of the cancel of a job with marks. Add new variants at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CancelPhase {
    /// No worker has been told of the cancel, so the outcome of the running attempt must not delay the undos.
    Requested,
    /// A worker has been told. The job still succeeds if its handler returns without new work.
    Delivered,
    /// The undos have begun, so the job can only end as cancelled.
    Undoing,
}

/// A worker's report about the undos of its job's steps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoReport {
    /// The steps that have an undo, and are to be marked.
    pub marks: Vec<PartName>,
    /// The steps of the same call that have failed permanently, and so are not undone.
    pub permanent_failures: Vec<PartName>,
}

impl PartName {
    /// Returns the name of the step that records the undo of this step, or `None` if that name would be too long.
    pub fn of_undo(&self) -> Option<Self> {
        format!("{UNDO_PREFIX}{self}").parse().ok()
    }
}
