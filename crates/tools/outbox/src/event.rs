//! The events that a dispatcher reports for the log. An event never contains a payload.

use std::fmt;

use serde::Serialize;

/// A problem, or the recovery from a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// A row was rejected, and stays in the table until an operator retries or drops it.
    Refused {
        queue: String,
        job_id: String,
        code: String,
    },
    /// A row counts as published but added no job, because a quarantined job with `unique_until=ended` holds its unique
    /// key.
    KeyHeld {
        queue: String,
        job_id: String,
        holder: String,
    },
    /// The server or one queue does not accept jobs at the moment. The rows stay pending.
    QueueFailed {
        queue: String,
        reason: String,
    },
    QueueRecovered {
        queue: String,
    },
    /// The server does not accept a signal, message or cancel at the moment. Its row stays pending.
    CallDelayed {
        queue: String,
        job_id: String,
        reason: String,
    },
    /// The sequence of the column `id` is behind the table, so inserts can fail.
    SequenceBehind {
        reason: String,
    },
    /// The dispatcher's role may not read the sequence of the column `id`.
    SequenceUnreadable {
        reason: String,
    },
    DatabaseFailed {
        reason: String,
    },
    DatabaseRecovered,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused { queue, job_id, code } => {
                let job = format!("{queue}/{job_id}");
                write!(f, "{job:?} was refused ({code}); see `holdfast outbox status`")
            }
            Self::KeyHeld {
                queue,
                job_id,
                holder,
            } => write!(
                f,
                "warning: {queue}/{job_id} was not added, because the quarantined job {holder} holds its unique key \
                 with unique_until=ended; replay that job, or discard it and publish the row again with `holdfast outbox replay --since TIME`"
            ),
            Self::QueueFailed { queue, reason } => {
                write!(f, "cannot publish to {queue:?}, will retry: {reason}")
            }
            Self::QueueRecovered { queue } => write!(f, "publishing to {queue:?} again"),
            Self::CallDelayed {
                queue,
                job_id,
                reason,
            } => {
                let row = format!("{queue}/{job_id}");
                write!(f, "cannot publish {row:?}, will retry: {reason}")
            }
            Self::SequenceBehind { reason } | Self::SequenceUnreadable { reason } => {
                write!(f, "warning: {reason}")
            }
            Self::DatabaseFailed { reason } => write!(f, "cannot use the database, will retry: {reason}"),
            Self::DatabaseRecovered => write!(f, "the database works again"),
        }
    }
}
