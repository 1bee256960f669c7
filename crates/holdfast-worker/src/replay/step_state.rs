//! The state of a step that is not recorded yet: its options, its earlier attempts, and its current attempt.

use std::time::Duration;

use job_core::limits::MAX_ATTEMPTS;
use serde::Deserialize;
use tokio::time::Instant;

use crate::values::error::{JobError, TIMEOUT_SECONDS_MAX, whole_seconds};
use crate::values::retry::Backoff;

/// Time beyond a step's own timeout after which the whole attempt ends, because the step's code blocks its thread.
const BLOCKED_MARGIN: Duration = Duration::from_secs(2);

tokio::task_local! {
    /// The step whose code is being polled. Other branches of the same `join!` do not see the step.
    pub(crate) static INSIDE_STEP: StepAttempt;
}

#[derive(Clone)]
pub(crate) struct StepAttempt {
    pub(crate) name: String,
    /// The number of the attempt, starting at 1.
    pub(crate) number: u16,
    pub(crate) max_attempts: u16,
}

/// The options of a step. Each defaults to the job's.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct StepOptions {
    pub(crate) max_attempts: Option<u16>,
    pub(crate) backoff: Option<Backoff>,
    pub(crate) timeout: Option<Duration>,
}

/// The server's record of a step that earlier deliveries have begun but not finished.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct UnfinishedStep {
    pub(crate) name: String,
    /// Number of failed attempts.
    pub(crate) attempts: u16,
    /// Whether the backoff after the last failed attempt is over.
    pub(crate) due: bool,
    pub(crate) checkpoint: Option<String>,
    /// Whether the step has an undo, its last attempt ended in a crash or a timeout, and the job is cancelled.
    pub(crate) interrupted: bool,
}

/// The state of a step call in one run.
#[derive(Default)]
pub(crate) struct StepState {
    pub(crate) options: StepOptions,
    /// The server's record of the step at the claim, with the failed attempts of this run added.
    pub(crate) earlier: UnfinishedStep,
    /// Whether the next attempt needs a new run of the handler, for example because the code was a closure that can be
    /// called only once.
    pub(crate) needs_new_run: bool,
    /// Whether the server knows that the next attempt is about to begin.
    pub(crate) is_announced: bool,
    /// The time by which the current attempt must have returned, if the step has its own timeout.
    pub(crate) deadline: Option<Instant>,
}

impl StepAttempt {
    pub(crate) const fn is_last(&self) -> bool {
        self.number >= self.max_attempts
    }
}

impl StepOptions {
    pub(crate) fn check(&self) -> Result<(), JobError> {
        let rule = if self
            .max_attempts
            .is_some_and(|attempts| !MAX_ATTEMPTS.contains(&attempts))
        {
            Err("a step's max_attempts must be from 1 to 1,000")
        } else if !matches!(
            self.timeout.map(whole_seconds),
            Some(1..=TIMEOUT_SECONDS_MAX) | None
        ) {
            Err("a step's timeout must be above zero, and at most 30 days")
        } else {
            self.backoff.as_ref().map_or(Ok(()), Backoff::check)
        };
        rule.map_err(|rule| JobError::permanent("invalid", rule))
    }
}

impl StepState {
    /// Starts the step's own timeout, if it has one.
    pub(crate) fn start_timeout(&mut self) {
        self.deadline = self
            .options
            .timeout
            .map(|timeout| Instant::now() + timeout + BLOCKED_MARGIN);
    }
}

pub(crate) fn is_inside_step() -> bool {
    INSIDE_STEP.try_with(|_| ()).is_ok()
}

/// Returns the attempt of the step whose code is being polled.
pub(crate) fn current_step() -> Option<StepAttempt> {
    INSIDE_STEP.try_with(Clone::clone).ok()
}
