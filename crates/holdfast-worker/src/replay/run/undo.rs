//! The undos that a run has declared, and the marks with which the server knows of them. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;

use tokio::time::Instant;

use crate::client::part::{Part, UNDO};
use crate::replay::history::History;
use crate::replay::step_state::{StepOptions, StepState};
use crate::values::error::JobError;
use crate::values::recorded::Recordable;

pub(crate) type CodeFuture<T> = Pin<Box<dyn Future<Output = Result<T, JobError>>>>;
/// The code of a step with an undo, which takes the idempotency key.
pub(crate) type StepCode = Box<dyn Fn(String) -> CodeFuture<Box<dyn Recordable>> + Send>;
/// The code of an undo, which takes its own idempotency key and the record of its step.
pub(crate) type UndoCode = Arc<dyn Fn(String, Part) -> CodeFuture<()> + Send + Sync>;

#[derive(Default)]
pub(crate) struct Undos {
    pub(crate) declared: BTreeMap<String, (StepOptions, UndoCode)>,
    /// The steps without an outcome that begin once they are marked, each with the `seen` of its call.
    pub(crate) unmarked: BTreeMap<String, (StepState, StepCode, u32)>,
    /// Names of the steps that are marked on the server, or were when this run began.
    pub(crate) marks: BTreeSet<String>,
    /// Names of the steps that an earlier run has begun without a mark, for example before a deploy added their undos.
    pub(crate) late_marks: Vec<String>,
    /// The time from which the latest attempt of an undo is taken to wait for something that the handler holds.
    pub(crate) blocked_at: Option<Instant>,
}

impl Undos {
    /// Returns a marked step whose undo the handler has not declared.
    pub(crate) fn missing(&self) -> Option<&String> {
        self.marks.iter().find(|name| !self.declared.contains_key(*name))
    }

    /// Returns the record of the step to undo next, which is the newest one whose undo is due.
    pub(crate) fn next_due(&self, history: &History) -> Option<Part> {
        let due = self.declared.keys().filter(|name| is_due(name, history));
        let (_, step) = due
            .filter_map(|name| history.step(name))
            .max_by_key(|(order, _)| *order)?;
        Some(step.clone())
    }
}

/// Returns whether a step has an outcome that may need its undo, and that undo is not recorded.
pub(crate) fn is_due(name: &str, history: &History) -> bool {
    history
        .step(name)
        .is_some_and(|(_, step)| !step.has_failed_permanently())
        && history.step(&format!("{UNDO}{name}")).is_none()
}
