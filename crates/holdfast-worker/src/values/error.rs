//! Errors of the client, and errors that a handler returns.

use std::any::{Any, type_name};
use std::fmt::Display;
use std::time::Duration;

use ::client::full_text;
use ::client::jobs::Refusal;
use job_core::{ErrorDetail, Failure, FailureClass, PartName, Word};
use types::limits::VISIBILITY_SECONDS_MAX;

use crate::values::delay::Delay;
use crate::values::stack;

pub(crate) const TIMEOUT_SECONDS_MAX: u32 = 30 * 86_400;

/// The error code with which a worker ends a cancelled workflow.
pub(crate) const CANCELLED: &str = "cancelled";
/// The error code with which a client call in a workflow's handler reports a suspension.
const SUSPENDED: &str = "suspended";
/// The cause that marks an [`Error`] as the outcome of a client call that a workflow has recorded.
const RECORDED_CAUSE: &str = "the workflow records this call as a step";

/// An error that keeps a client or a worker from continuing.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A setting is wrong.
    #[error("{0}")]
    Setup(String),
    /// The server rejected the call.
    #[error("{0} ({hint})", hint = .0.hint)]
    Refused(Box<Refusal>),
    /// No response arrived. The call is safe to retry.
    #[error("{0}; check that the server is running and reachable")]
    Unavailable(String),
}

impl Error {
    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Setup(_) => false,
            Self::Refused(refusal) => refusal.retryable,
            Self::Unavailable(_) => true,
        }
    }

    /// Returns the server's error code for a rejected call, and otherwise `setup` or `unavailable`.
    pub fn code(&self) -> &str {
        match self {
            Self::Setup(_) => "setup",
            Self::Refused(refusal) => &refusal.code,
            Self::Unavailable(_) => "unavailable",
        }
    }

    /// Wraps the error of a client call that a workflow has recorded, so that `?` can restore the [`JobError`].
    pub(crate) fn from_recorded(error: &JobError) -> Self {
        Self::Refused(Box::new(Refusal {
            code: error.code().unwrap_or(SUSPENDED).to_owned(),
            message: error.message().unwrap_or("the workflow is suspended").to_owned(),
            cause: RECORDED_CAUSE.to_owned(),
            hint: "pass the error on with `?`".to_owned(),
            ..Refusal::default()
        }))
    }
}

/// The reason that a handler did not finish its job. `?` converts any other error into a transient `JobError`.
///
/// The code groups failures and appears in logs. A code has up to 64 letters, digits, `.`, `_` and `-`; other
/// characters become `_`. The message (cut to 256 bytes), the error's type and 4 KiB of the [stack](Self::stack) are
/// stored with the job and never logged.
#[derive(Debug)]
pub struct JobError(pub(crate) Reason);

#[derive(Debug, Clone)]
pub(crate) enum Reason {
    Failed {
        failure: Failure,
        retry_after_seconds: Option<u32>,
        detail: Option<Box<ErrorDetail>>,
        /// The step that caused the failure, which is named in the report.
        step: Option<Box<str>>,
    },
    Snoozed(Snooze),
    /// The run has stopped, for a wait or for the retry of a step.
    Suspended,
}

/// A request to postpone the job. A snooze of the group is greater than any snooze of the job alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Snooze {
    pub(crate) holds_group: bool,
    pub(crate) delay: Delay,
}

impl JobError {
    /// Creates an error that another attempt may fix. The job is retried with backoff.
    #[track_caller]
    pub fn transient(code: &str, message: impl Display) -> Self {
        Self::failed(FailureClass::Transient, code, message, None)
    }

    /// Creates a [transient](JobError::transient) error with a custom retry delay: a `Duration`, or a [`Delay`] from a
    /// response's header.
    #[track_caller]
    pub fn retry_after(delay: impl Into<Delay>, code: &str, message: impl Display) -> Self {
        Self::failed(FailureClass::Transient, code, message, delay.into().seconds)
    }

    /// Creates an error that no retry can fix. The job is quarantined.
    #[track_caller]
    pub fn permanent(code: &str, message: impl Display) -> Self {
        Self::failed(FailureClass::Permanent, code, message, None)
    }

    /// Postpones the job without using an attempt, by a `Duration` or a [`Delay`].
    pub fn snooze(delay: impl Into<Delay>) -> Self {
        Self(Reason::Snoozed(Snooze {
            holds_group: false,
            delay: delay.into(),
        }))
    }

    /// Postpones the job like [`Self::snooze`], and starts no other job of its group before then. Use it for a
    /// provider's rate limit. A job without a group holds back the other jobs without a group.
    pub fn snooze_group(delay: impl Into<Delay>) -> Self {
        Self(Reason::Snoozed(Snooze {
            holds_group: true,
            delay: delay.into(),
        }))
    }

    /// Creates an error for a job that another release of the application may understand. The job waits a day for such
    /// a worker, without using an attempt.
    pub fn unsupported(message: impl Display) -> Self {
        Self::without_stack(
            FailureClass::Unsupported,
            "unsupported",
            &message.to_string(),
            None,
        )
    }

    /// Replaces the error's type and stack, for example with those from another process. The type is cut to 128 bytes
    /// and the stack to 4,096 bytes.
    #[must_use]
    pub fn with_stack(mut self, error_type: &str, stack: &str) -> Self {
        if let Reason::Failed { detail, .. } = &mut self.0 {
            *detail = ErrorDetail::new(Some(error_type), Some(stack));
        }
        self
    }

    /// Returns the name of the type that `?` converted, or else `JobError` or `panic`.
    pub fn error_type(&self) -> Option<&str> {
        self.detail()?.error_type()
    }

    /// Returns the message, the line at which the error arose, its causes and, with `RUST_BACKTRACE=1`, a backtrace.
    pub fn stack(&self) -> Option<&str> {
        self.detail()?.stack()
    }

    /// Returns the code of the failure; none for a snooze or a suspension.
    pub fn code(&self) -> Option<&str> {
        self.failure().map(|failure| &*failure.code)
    }

    /// Returns the message of the failure, which may quote the payload; none for a snooze or a suspension.
    pub fn message(&self) -> Option<&str> {
        self.failure().map(Failure::message)
    }

    /// Returns whether the error quarantines the job, regardless of the attempts left.
    pub fn is_permanent(&self) -> bool {
        self.failure()
            .is_some_and(|failure| failure.class == FailureClass::Permanent)
    }

    /// Returns whether the error only unwinds the handler of a [workflow](crate::Workflow) that waits, retries a
    /// step or is cancelled. A suspension is not a failure, and must be propagated.
    pub const fn is_suspended(&self) -> bool {
        matches!(self.0, Reason::Suspended)
    }

    /// Creates the error that ends a cancelled workflow. Only middleware sees it.
    pub(crate) fn cancelled() -> Self {
        Self::without_stack(FailureClass::Permanent, CANCELLED, "the job was cancelled", None)
    }

    /// Returns the delay that [`Self::retry_after`] has set.
    pub(crate) const fn retry_after_seconds(&self) -> Option<u32> {
        match &self.0 {
            Reason::Failed {
                retry_after_seconds, ..
            } => *retry_after_seconds,
            Reason::Snoozed(_) | Reason::Suspended => None,
        }
    }

    pub(crate) const fn suspended() -> Self {
        Self(Reason::Suspended)
    }

    /// Clones the error. `JobError` does not implement `Clone`, because that would become a permanent part of the
    /// public API.
    pub(crate) fn duplicate(&self) -> Self {
        Self(self.0.clone())
    }

    pub(crate) fn in_step(mut self, name: &str) -> Self {
        if let Reason::Failed {
            step: step @ None, ..
        } = &mut self.0
        {
            *step = Some(name.into());
        }
        self
    }

    /// Returns the name of the step that caused the error, unless the server would reject the name.
    pub(crate) fn failed_step(&self) -> Option<PartName> {
        match &self.0 {
            Reason::Failed { step: Some(step), .. } => step.parse().ok(),
            Reason::Failed { .. } | Reason::Snoozed(_) | Reason::Suspended => None,
        }
    }

    const fn failure(&self) -> Option<&Failure> {
        match &self.0 {
            Reason::Failed { failure, .. } => Some(failure),
            Reason::Snoozed(_) | Reason::Suspended => None,
        }
    }

    fn detail(&self) -> Option<&ErrorDetail> {
        match &self.0 {
            Reason::Failed { detail, .. } => detail.as_deref(),
            Reason::Snoozed(_) | Reason::Suspended => None,
        }
    }

    /// Returns whether both errors are snoozes, and reporting only `other` would lose this error's hold on the group.
    pub(crate) fn holds_group_beyond(&self, other: &Self) -> bool {
        matches!((&self.0, &other.0), (Reason::Snoozed(own), Reason::Snoozed(other)) if own.holds_group && own > other)
    }

    /// Makes a failure permanent, and leaves a snooze as it is.
    pub(crate) fn into_permanent(mut self) -> Self {
        if let Reason::Failed {
            failure,
            retry_after_seconds,
            ..
        } = &mut self.0
        {
            failure.class = FailureClass::Permanent;
            *retry_after_seconds = None;
        }
        self
    }

    pub(crate) fn panicked(payload: &(dyn Any + Send)) -> Self {
        let message = "the handler panicked; see the stack or the worker's error output";
        Self::without_stack(FailureClass::Transient, "panic", message, None)
            .with_stack("panic", &stack::describe_panic(payload))
    }

    pub(crate) fn is_transient(&self) -> bool {
        matches!(&self.0, Reason::Failed { failure, .. } if failure.class == FailureClass::Transient)
    }

    #[track_caller]
    fn failed(class: FailureClass, code: &str, message: impl Display, delay_seconds: Option<u32>) -> Self {
        let message = message.to_string();
        Self::without_stack(class, code, &message, delay_seconds)
            .with_stack("JobError", &stack::describe_error(&message, None))
    }

    pub(crate) fn without_stack(
        class: FailureClass,
        code: &str,
        message: &str,
        retry_after_seconds: Option<u32>,
    ) -> Self {
        Self(Reason::Failed {
            failure: Failure::new(class, word(code), message),
            retry_after_seconds,
            detail: None,
            step: None,
        })
    }
}

impl<E: Into<Box<dyn std::error::Error + Send + Sync>>> From<E> for JobError {
    #[track_caller]
    fn from(error: E) -> Self {
        let error = error.into();
        if let Some(Error::Refused(refusal)) = error.downcast_ref()
            && refusal.cause == RECORDED_CAUSE
        {
            return match refusal.code.as_str() {
                SUSPENDED => Self::suspended(),
                code => Self::permanent(code, &refusal.message),
            };
        }

        let stack = stack::describe_error(&error.to_string(), error.source());
        Self::without_stack(FailureClass::Transient, "error", &full_text(&*error), None)
            .with_stack(type_name::<E>(), &stack)
    }
}

/// Turns any text into a name that the server accepts.
pub(crate) fn word(text: &str) -> Word {
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || ".-".contains(c) {
            c
        } else {
            '_'
        }
    };
    let text: String = text.chars().take(64).map(plain).collect();
    text.parse().unwrap_or_else(|_| Word::known("unnamed"))
}

/// Rounds up to whole seconds, within the server's limit for a lease.
pub(crate) fn seconds(duration: Duration) -> u32 {
    whole_seconds(duration).min(VISIBILITY_SECONDS_MAX)
}

/// Rounds up to whole seconds, saturating at `u32::MAX`, which exceeds every limit.
pub(crate) fn whole_seconds(duration: Duration) -> u32 {
    u32::try_from(duration.as_nanos().div_ceil(1_000_000_000)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_can_be_reported() {
        assert_eq!(&*word("no such user: ä"), "no_such_user___");
        assert_eq!(&*word(""), "unnamed");
        assert_eq!(word(&"a".repeat(99)).len(), 64);
        assert_eq!(seconds(Duration::from_millis(1)), 1);
        assert_eq!(seconds(Duration::MAX), VISIBILITY_SECONDS_MAX);
    }

    #[test]
    fn debug_output_hides_the_message() {
        assert!(!format!("{:?}", JobError::from("hunter2")).contains("hunter2"));
    }
}
