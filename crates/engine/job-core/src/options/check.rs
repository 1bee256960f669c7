//! Validation of a submission's options. Validation needs no server state, so a library can run it before the caller's
//! transaction commits.

use std::collections::BTreeMap;
use std::str::FromStr;

use types::{QueueName, WallTime, message_text};

use super::table::{
    BACKOFF_MEMBERS, DELAY, EXPIRES, MAX_ATTEMPTS, METADATA, REPLACE, RUN_AT, TIMEOUT, UNIQUE_KEY,
    UNIQUE_UNTIL,
};
use crate::{Backoff, JobId, NewJob, NotAName, Replacement, UniqueKey, UniqueUntil, Word, limits};

/// Key-value pairs that the sender passes to the handler, as attributes of the job's message.
pub type Metadata = BTreeMap<String, String>;

/// Maximum number of metadata entries. A message can have ten attributes, and the job itself uses three.
pub const METADATA_ENTRIES_MAX: usize = 7;
/// Prefix of the attribute names that are reserved for the job itself.
pub const RESERVED_PREFIX: &str = "Holdfast.";

/// The error for an invalid job option, with the message that the server returns.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{sentence}")]
pub struct InvalidOption {
    /// The field that is at fault.
    pub field: &'static str,
    /// The message of the error.
    pub sentence: String,
}

impl InvalidOption {
    /// Creates the error for a value that breaks a field's rule. `example` is a valid value in JSON.
    pub fn from_rule(field: &'static str, rule: &str, example: &str) -> Self {
        let key = field.rsplit('.').next().unwrap_or(field);
        Self::new(
            field,
            format!("{field} must be {rule}. Example: \"{key}\": {example}"),
        )
    }

    pub(super) fn new(field: &'static str, sentence: impl Into<String>) -> Self {
        let sentence = sentence.into();
        Self { field, sentence }
    }

    fn from_value(field: &'static str, value: &str, parameter: &str, reason: &str) -> Self {
        Self::new(
            field,
            format!("Value {value} for parameter {parameter} is invalid. Reason: {reason}"),
        )
    }
}

/// The unvalidated options of a submission, without the payload.
#[derive(Debug, Clone, Copy, Default)]
#[expect(missing_docs, reason = "the table describes each option")]
pub struct Options<'a> {
    pub id: &'a str,
    pub kind: Option<&'a str>,
    pub max_attempts: Option<u16>,
    pub run_at: Option<WallTime>,
    pub delay_seconds: Option<u32>,
    pub timeout_seconds: Option<u32>,
    pub backoff: Option<BackoffOptions>,
    pub unique_key: Option<&'a str>,
    pub unique_until: Option<&'a str>,
    pub replace: Option<bool>,
    pub expires_seconds: Option<u32>,
    pub metadata: Option<&'a Metadata>,
    pub group: Option<&'a str>,
}

/// The values derived from valid [`Options`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckedOptions {
    /// Delay before the job can start, or `None` if the queue's delay applies.
    pub delay_seconds: Option<u32>,
    /// The job's backoff, with defaults filled in.
    pub backoff: Option<Backoff>,
    /// The point at which the job releases its unique key.
    pub unique_until: UniqueUntil,
}

impl Options<'_> {
    /// Validates the options, rejecting a job that no queue with this name would accept at the time `now`.
    pub fn check(&self, queue: &QueueName, now: WallTime) -> Result<CheckedOptions, InvalidOption> {
        check_name::<JobId>("id", self.id)?;
        self.kind
            .map(|kind| check_name::<Word>("kind", kind))
            .transpose()?;

        check_max_attempts(self.max_attempts)?;
        let unique_until = self.unique_until()?;
        let fits = |key: &str| (1..=limits::UNIQUE_KEY_BYTES_MAX).contains(&key.len());
        UNIQUE_KEY.require(self.unique_key.is_none_or(fits))?;
        REPLACE.require(self.replace != Some(true) || unique_until == UniqueUntil::Started)?;

        check_timeout(self.timeout_seconds)?;
        let is_lifetime = |seconds| limits::LIFETIME_SECONDS.contains(&seconds);
        EXPIRES.require(self.expires_seconds.is_none_or(is_lifetime))?;
        self.metadata.map(check_metadata).transpose()?;
        self.check_group(queue)?;

        Ok(CheckedOptions {
            delay_seconds: self.delay(queue, now)?,
            backoff: self.backoff.map(BackoffOptions::check).transpose()?,
            unique_until,
        })
    }

    /// Sets the options of `job` that its message does not carry. `checked` is the result of [`Options::check`].
    #[inline]
    pub fn store(&self, checked: CheckedOptions, job: &mut NewJob) {
        job.spec.run_at = self.run_at;
        job.max_attempts = self.max_attempts;
        job.extras.timeout_seconds = self.timeout_seconds;
        job.extras.backoff = checked.backoff;
        job.extras.unique_key = self.unique_key.map(|key| UniqueKey(key.into()));
        job.extras.unique_until = checked.unique_until;
        job.extras.replacement = (self.replace == Some(true)).then_some(Replacement::OwnId);
        job.extras.expires_seconds = self.expires_seconds;
    }

    fn unique_until(&self) -> Result<UniqueUntil, InvalidOption> {
        let Some(name) = self.unique_until else {
            return Ok(self
                .unique_key
                .map_or(UniqueUntil::Ended, |_| UniqueUntil::Failed));
        };
        let until = UniqueUntil::ALL.into_iter().find(|until| until.name() == name);
        until
            .filter(|until| *until == UniqueUntil::Ended || self.unique_key.is_some())
            .ok_or_else(|| UNIQUE_UNTIL.refusal())
    }

    fn check_group(&self, queue: &QueueName) -> Result<(), InvalidOption> {
        const PARAMETER: &str = "MessageGroupId";
        match self.group {
            Some(group) => message_text::check_group_id(group, PARAMETER)
                .map_err(|reason| InvalidOption::from_value("group", group, PARAMETER, &reason)),
            None if queue.is_fifo() => Err(InvalidOption::new(
                "group",
                "A job of a FIFO queue needs a group.",
            )),
            None => Ok(()),
        }
    }

    fn delay(&self, queue: &QueueName, now: WallTime) -> Result<Option<u32>, InvalidOption> {
        let (field, seconds) = match (self.run_at, self.delay_seconds) {
            (Some(_), Some(_)) => {
                return Err(InvalidOption::new(
                    RUN_AT.name,
                    "A job has either run_at or delay_seconds.",
                ));
            }
            (Some(run_at), None) => {
                let millis = run_at.as_millis().saturating_sub(now.as_millis());
                (RUN_AT, u32::try_from(millis.div_ceil(1_000)).unwrap_or(u32::MAX))
            }
            (None, Some(seconds)) => (DELAY, seconds),
            (None, None) => return Ok(None),
        };

        field.require(seconds <= limits::DELAY_SECONDS_MAX)?;
        if queue.is_fifo() && seconds > 0 {
            let sentence = "Jobs of a FIFO queue start in their order, and cannot wait for a time.";
            return Err(InvalidOption::new(field.name, sentence));
        }

        Ok((!queue.is_fifo()).then_some(seconds))
    }
}

/// The unvalidated backoff options of a submission.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
#[expect(missing_docs, reason = "the table describes each member")]
pub struct BackoffOptions {
    pub first_seconds: Option<u32>,
    pub factor: Option<f64>,
    pub max_seconds: Option<u32>,
    pub jitter: Option<f64>,
}

impl BackoffOptions {
    /// Validates the backoff options, and fills in defaults for missing values.
    pub fn check(self) -> Result<Backoff, InvalidOption> {
        let default = Backoff::DEFAULT;
        let [first, factor, max, jitter] = BACKOFF_MEMBERS;

        // A `max_seconds` below the default first delay also lowers the first delay.
        let first_by_default = default.first_seconds.min(self.max_seconds.unwrap_or(u32::MAX));
        let first_seconds = self.first_seconds.unwrap_or(first_by_default);
        let max_seconds = self.max_seconds.unwrap_or(default.max_seconds.max(first_seconds));

        let factors = 1.0..=f64::from(limits::BACKOFF_FACTOR_MAX);
        first.require(first_seconds <= limits::WAIT_SECONDS_MAX)?;
        max.require((first_seconds..=limits::WAIT_SECONDS_MAX).contains(&max_seconds))?;
        factor.require(self.factor.is_none_or(|factor| factors.contains(&factor)))?;
        jitter.require(self.jitter.is_none_or(|jitter| (0.0..=1.0).contains(&jitter)))?;

        let thousandths = |number: f64| (number * 1_000.0).round();
        Ok(Backoff {
            first_seconds,
            factor_thousandths: self
                .factor
                .map_or(default.factor_thousandths, |factor| thousandths(factor) as u32),
            max_seconds,
            jitter_thousandths: self
                .jitter
                .map_or(default.jitter_thousandths, |jitter| thousandths(jitter) as u16),
        })
    }
}

/// Checks the timeout of a job or of its handler.
pub fn check_timeout(seconds: Option<u32>) -> Result<(), InvalidOption> {
    TIMEOUT.require(seconds.is_none_or(|seconds| limits::TIMEOUT_SECONDS.contains(&seconds)))
}

/// Checks the `max_attempts` of a job or of its handler.
pub fn check_max_attempts(attempts: Option<u16>) -> Result<(), InvalidOption> {
    MAX_ATTEMPTS.require(attempts.is_none_or(|attempts| limits::MAX_ATTEMPTS.contains(&attempts)))
}

fn check_name<T: FromStr<Err = NotAName>>(field: &'static str, text: &str) -> Result<T, InvalidOption> {
    text.parse()
        .map_err(|error: NotAName| InvalidOption::from_value(field, text, field, &error.to_string()))
}

fn check_metadata(metadata: &Metadata) -> Result<(), InvalidOption> {
    METADATA.require(metadata.len() <= METADATA_ENTRIES_MAX && !metadata.values().any(String::is_empty))?;

    let refusal = |reason: String| InvalidOption::new(METADATA.name, format!("metadata: {reason}"));
    for (name, text) in metadata {
        message_text::check_attribute_name(name).map_err(refusal)?;
        if name.starts_with(RESERVED_PREFIX) {
            return Err(refusal(format!(
                "Names that begin with '{RESERVED_PREFIX}' are reserved."
            )));
        }
        if !message_text::are_allowed(text) {
            return Err(refusal(format!(
                "The text of {name} has a control character. Only tabs and line ends are allowed."
            )));
        }
    }

    Ok(())
}
