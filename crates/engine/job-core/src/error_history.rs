//! A job's error history: the code of the last error, and the messages of earlier errors.

use serde::{Deserialize, Serialize};
use types::{FreeText, WallTime};

use crate::limits::{EARLIER_ERRORS_BYTES_MAX, EARLIER_ERRORS_MAX};
use crate::{Event, EventKind, Failure, Timeline};

/// The quarantine reason of a job that has no attempts left.
pub const OUT_OF_ATTEMPTS: &str = "max_attempts";

/// A failed attempt that precedes a job's last failure. The message may quote the payload, so `Debug` omits the
/// message.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierError {
    /// The attempt number, which restarts at 1 after a replay.
    pub attempt: u64,
    /// Time at which the attempt failed.
    pub at: WallTime,
    /// The code that the worker reported.
    pub code: Box<str>,
    /// The text that the worker reported.
    pub message: FreeText,
}

impl std::fmt::Debug for EarlierError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "EarlierError({}, {})", self.attempt, self.code)
    }
}

impl EarlierError {
    /// Appends a job's last failure to `kept`, before a new failure replaces it. Drops the oldest errors to stay within
    /// the limits.
    pub(crate) fn keep(kept: &mut Vec<Self>, last: Option<&Failure>, events: &Timeline) {
        let failed = events
            .iter()
            .filter(|event| event.kind == EventKind::Failed)
            .last();
        let Some((event, error)) = failed.zip(last) else {
            return;
        };

        let last = Self {
            attempt: event.number,
            at: event.at,
            code: event.word.unwrap_or_default().into(),
            message: error.message.clone(),
        };
        kept.push(last);

        let bytes = |error: &Self| error.code.len() + error.message.len();
        while kept.len() > EARLIER_ERRORS_MAX
            || kept.iter().map(bytes).sum::<usize>() > EARLIER_ERRORS_BYTES_MAX
        {
            kept.remove(0);
        }
    }
}

/// Returns the error code that led to a quarantine. The code is `reason` itself, except for [`OUT_OF_ATTEMPTS`]: then
/// the code is read from the timeline, which also works for jobs that earlier releases stored.
pub(crate) fn error_code<'a>(reason: &'a str, events: impl Iterator<Item = Event<'a>>) -> &'a str {
    if reason != OUT_OF_ATTEMPTS {
        return reason;
    }

    let mut last = reason;
    let mut at_quarantine = reason;
    for event in events {
        if matches!(event.kind, EventKind::Failed | EventKind::LeaseExpired) {
            last = event.word.unwrap_or(event.kind.name());
        } else if matches!(event.kind, EventKind::Quarantined | EventKind::HookDue) {
            at_quarantine = last;
        }
    }
    at_quarantine
}
