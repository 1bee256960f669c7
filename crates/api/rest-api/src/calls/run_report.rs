//! The fields with which a worker reports on a run besides its parts: retries of steps, gathers to cancel, marks, and a
//! changed path.

use job_core::limits::{MAX_ATTEMPTS, OTHER_PARTS_MAX, PARTS_PER_CALL_MAX};
use job_core::{ErrorDetail, Failure, FailureClass, PartName, PathChange, StepRetry, UndoReport};
use queue_core::RunReport;
use rest_model::lossy_text::LossyText;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{ApiError, bad_field, invalid, parse_field};
use crate::field;
use crate::job_fields::check_wait;

/// A failed attempt of a step that will run again
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RetryInput {
    name: String,
    /// The number of the step's attempt, from 1; a repeat changes nothing
    attempt: u16,
    /// The wait before the next attempt, up to 7 days
    seconds: u32,
    code: Option<String>,
    /// Its first 256 bytes are kept
    message: Option<LossyText>,
    /// The name of the error's type; its first 128 bytes are kept
    error_type: Option<LossyText>,
    /// The stack trace; its first 4096 bytes are kept
    stack: Option<LossyText>,
}

/// Sent by the 0.4.0 libraries: a run that has left its recorded path
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PathChangeInput {
    /// The recorded part or pending wait that the run has passed over
    skipped: String,
    /// The part or wait that the run has added
    added: String,
}

/// Validates the fields, and returns the report.
pub(super) fn check(
    retries: &[RetryInput],
    cancel_children: &[String],
    mark: &[String],
    path_changed: Option<&PathChangeInput>,
) -> Result<RunReport, ApiError> {
    if retries.len() > PARTS_PER_CALL_MAX {
        let example = r#"[{"name": "book", "attempt": 1, "seconds": 5}]"#;
        return Err(bad_field("retries", "a list of up to 100 retries", example));
    }
    if cancel_children.len() > PARTS_PER_CALL_MAX {
        return Err(bad_field(
            "cancel_children",
            "a list of up to 100 names",
            r#"["ship"]"#,
        ));
    }

    let retries = retries.iter().enumerate().map(|(position, retry)| {
        let checked = retry.check();
        checked.map_err(|error| error.within(&format!("retries[{position}]")))
    });
    let gathers = cancel_children
        .iter()
        .map(|name| parse_field("cancel_children", name));

    Ok(RunReport {
        retries: retries.collect::<Result<_, _>>()?,
        cancel_children: gathers.collect::<Result<_, _>>()?,
        path_changed: path_changed.map(PathChangeInput::check).transpose()?,
        has_seen_cancel: false,
        undos: UndoReport {
            marks: check_marks(mark)?,
            ..UndoReport::default()
        },
    })
}

impl RetryInput {
    fn check(&self) -> Result<StepRetry, ApiError> {
        if !MAX_ATTEMPTS.contains(&self.attempt) {
            return Err(bad_field("attempt", "from 1 to 1000", "1"));
        }
        check_wait(field::SNOOZE, self.seconds)?;

        let class = FailureClass::Transient;
        let code = parse_field("code", self.code.as_deref().unwrap_or(class.name()))?;
        Ok(StepRetry {
            name: parse_field("name", &self.name)?,
            attempt: self.attempt.into(),
            seconds: self.seconds,
            failure: Failure::new(class, code, self.message.as_deref().unwrap_or_default()),
            detail: ErrorDetail::new(self.error_type.as_deref(), self.stack.as_deref()),
        })
    }
}

fn check_marks(steps: &[String]) -> Result<Vec<PartName>, ApiError> {
    if steps.len() > OTHER_PARTS_MAX as usize {
        return Err(bad_field("mark", "a list of up to 1000 steps", r#"["charge"]"#));
    }

    let check = |step: &String| {
        let step: PartName = parse_field("mark", step)?;
        match step.of_undo() {
            Some(_) => Ok(step),
            None => Err(invalid(
                "The name of a step with an undo can have at most 123 characters.",
            )),
        }
    };
    steps.iter().map(check).collect()
}

impl PathChangeInput {
    fn check(&self) -> Result<PathChange, ApiError> {
        Ok(PathChange {
            skipped: parse_field("path_changed.skipped", &self.skipped)?,
            added: parse_field("path_changed.added", &self.added)?,
        })
    }
}
