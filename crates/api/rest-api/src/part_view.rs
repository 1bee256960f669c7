//! Builds the responses for a job's workflow parts, and for the unfinished steps in a claim.

use job_core::{EventSource, StepState};
use queue_core::Part;
use rest_model::parts::{PartErrorView, PartView};
use rest_model::time::Time;
use schemars::JsonSchema;
use serde::Serialize;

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

/// Creates the view of a workflow part, without the output and without the error message.
pub(crate) fn part_view(part: &Part) -> PartView<'_> {
    PartView {
        kind: part.key.kind.name().into(),
        name: (&*part.key.name).into(),
        sequence: part.sequence,
        state: part.state.name().into(),
        started: Time(part.started),
        ended: part.ended.map(Time),
        output_bytes: part.output.map(|(_, bytes)| bytes),
        output: None,
        channel: match &part.selected {
            Some(EventSource::Channel(name)) => Some((&**name).into()),
            Some(EventSource::Signal(_)) | None => None,
        },
        signal: match &part.selected {
            Some(EventSource::Signal(name)) => Some((&**name).into()),
            Some(EventSource::Channel(_)) | None => None,
        },
        queue: part.child.as_ref().map(|(queue, _)| queue.as_str().into()),
        id: part.child.as_ref().map(|(_, id)| (&**id).into()),
        error: part.error.as_ref().map(|error| PartErrorView {
            class: error.class.name().into(),
            code: (&*error.code).into(),
            error_code: None,
            step: None,
            message: None,
        }),
    }
}

/// Adds a failed child's error code and failed step to the view. Both are absent if the part was returned by
/// another node.
pub(crate) fn explain_error<'a>(view: &mut PartView<'a>, part: &'a Part) {
    if let Some(shown) = &mut view.error {
        shown.error_code = part.error_code.as_deref().map(Into::into);
        shown.step = part.failed_step.as_deref().map(Into::into);
    }
}

/// Adds the message of a child's error. The message may quote the child's payload.
pub(crate) fn reveal_error<'a>(view: &mut PartView<'a>, part: &'a Part) {
    if let (Some(shown), Some(error)) = (&mut view.error, &part.error) {
        shown.message = Some(error.message().into());
    }
}
