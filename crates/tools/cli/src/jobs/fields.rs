//! The options that describe a job, which `jobs submit` and `schedule set` share.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use holdfast_worker::Backoff;
use rest_model::backoff::BackoffJson;
use rest_model::submission::Submission;
use serde_json::Value;

use crate::display::time::seconds;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::text_source::{STANDARD_INPUT, file_hint, read_body};

#[derive(Debug, Args)]
pub(super) struct JobFields {
    /// Kind of job, such as export; workers choose their handler by it.
    #[arg(long)]
    kind: Option<String>,
    #[command(flatten)]
    content: Content,
    /// Group of the job, such as a customer; required on a FIFO queue.
    #[arg(long)]
    group: Option<String>,
    /// Version of the payload's format [default: 1].
    #[arg(long, value_name = "N")]
    payload_version: Option<u32>,
    /// Failed attempts before the job is quarantined [default: the queue's max receives, or 10].
    #[arg(long, value_name = "N")]
    max_attempts: Option<u16>,
    #[command(flatten)]
    attempts: Attempts,
    /// Time after the job is first due at which it is discarded instead of attempted, up to 400d [default: never].
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    expires: Option<u64>,
    /// Skips the submission while another job in the queue holds this key.
    #[arg(long, value_name = "KEY")]
    unique_key: Option<String>,
    /// When the job releases its key: when it ends or is quarantined (failed), when it starts, or only when it ends [default: failed].
    #[arg(long, value_name = "WHEN", value_parser = ["ended", "started", "failed"], requires = "unique_key")]
    unique_until: Option<String>,
    /// Metadata for the handler; up to 7 entries.
    #[arg(long, value_name = "NAME=VALUE", value_parser = entry)]
    metadata: Vec<(String, String)>,
}

#[derive(Debug, Args)]
pub(super) struct Content {
    /// Payload as JSON; - reads it from standard input.
    #[arg(long, value_name = "JSON", conflicts_with = "body")]
    payload: Option<String>,
    /// Payload as plain text; - reads it from standard input.
    #[arg(long, value_name = "TEXT")]
    body: Option<String>,
}

/// Options for the timeout of an attempt and the delay between attempts.
#[derive(Debug, Args)]
pub(super) struct Attempts {
    /// Timeout of each attempt, up to 30d [default: none].
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    pub(super) timeout: Option<u64>,
    /// Delay before the first retry [default: 5s].
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    backoff: Option<u64>,
    /// Multiplier for each further retry delay, 1 to 100 [default: 2].
    #[arg(long, value_name = "FACTOR", value_parser = number)]
    backoff_factor: Option<f64>,
    /// Maximum retry delay, up to 7d [default: 15m].
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    backoff_max: Option<u64>,
    /// Maximum fraction by which a retry delay is randomly shortened, 0 to 1 [default: 0.5].
    #[arg(long, value_name = "SHARE", value_parser = number)]
    backoff_jitter: Option<f64>,
}

impl JobFields {
    /// Returns the job that the options describe.
    pub(super) fn submission(&self) -> Result<Submission<'static, u64>, Failure> {
        Ok(Submission {
            kind: self.kind.clone().map(Into::into),
            body: self.content.read()?.map(Into::into),
            group: self.group.clone().map(Into::into),
            payload_version: self.payload_version,
            max_attempts: self.max_attempts,
            timeout_seconds: self.attempts.timeout,
            backoff: self.attempts.requested_backoff(),
            unique_key: self.unique_key.clone().map(Into::into),
            unique_until: self.unique_until.clone().map(Into::into),
            expires_seconds: self.expires,
            metadata: (!self.metadata.is_empty()).then(|| self.metadata.iter().cloned().collect()),
            ..Submission::default()
        })
    }
}

impl Content {
    pub(super) const fn is_given(&self) -> bool {
        self.payload.is_some() || self.body.is_some()
    }

    /// Reads the payload and returns the original text, so that JSON numbers keep their precision.
    pub(super) fn read(&self) -> Result<Option<String>, Failure> {
        let text = match self.payload.as_deref().or(self.body.as_deref()) {
            None => return Ok(None),
            Some(STANDARD_INPUT) => read_body(Path::new(STANDARD_INPUT))?,
            Some(text) => text.to_owned(),
        };
        if self.payload.is_none() {
            return Ok(Some(text));
        }

        serde_json::from_str::<serde::de::IgnoredAny>(&text).map_err(|error| {
            Failure::new(
                Kind::Usage,
                "the payload is not JSON",
                error.to_string(),
                file_hint("payload", &text).unwrap_or_else(|| "use --body for plain text".to_owned()),
            )
        })?;

        Ok(Some(text.trim().to_owned()))
    }
}

impl Attempts {
    /// Returns the backoff of a submission if any backoff option was set.
    fn requested_backoff(&self) -> Option<BackoffJson> {
        let backoff = BackoffJson {
            first_seconds: self.backoff.map(saturated),
            factor: self.backoff_factor,
            max_seconds: self.backoff_max.map(saturated),
            jitter: self.backoff_jitter,
        };
        (backoff != BackoffJson::default()).then_some(backoff)
    }

    /// Returns the backoff of a worker's handler if any backoff option was set.
    pub(super) fn backoff(&self) -> Option<Backoff> {
        let mut backoff = Backoff::default();
        if let Some(seconds) = self.backoff {
            backoff = backoff.first(Duration::from_secs(seconds));
        }
        if let Some(factor) = self.backoff_factor {
            backoff = backoff.factor(factor);
        }
        if let Some(seconds) = self.backoff_max {
            backoff = backoff.max(Duration::from_secs(seconds));
        }
        if let Some(share) = self.backoff_jitter {
            backoff = backoff.jitter(share);
        }

        (backoff != Backoff::default()).then_some(backoff)
    }
}

/// Converts a number of seconds, rounding down to the largest `u32`.
pub(super) fn saturated(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Parses a `NAME=VALUE` argument.
pub(super) fn entry(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("must be a name, = and a value")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn number(text: &str) -> Result<f64, &'static str> {
    let number = text.trim().parse().ok().filter(|number: &f64| number.is_finite());
    number.ok_or("must be a number, such as 1.5")
}

/// Merges `fields` into `document`. Objects are merged recursively, and any other value is replaced.
pub(super) fn merge(document: &mut Value, fields: Value) {
    match (document, fields) {
        (Value::Object(document), Value::Object(fields)) => {
            for (name, value) in fields {
                merge(document.entry(name).or_insert(Value::Null), value);
            }
        }
        (document, value) => *document = value,
    }
}

/// Returns a new id of a job or a message, with 32 hexadecimal digits.
pub(super) fn random_id() -> Result<String, Failure> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| {
        Failure::new(
            Kind::Failed,
            "cannot make a random id",
            error.to_string(),
            "try again",
        )
    })?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}
