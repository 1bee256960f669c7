//! A row that is a call for an existing job: a signal, an inbox message or a cancel.
//!
//! Such a row has the kind [`KIND`], and its `job_id` is a path that starts with the job's id. Neither is valid for a
//! job, so the table needs no further column.

use client::jobs::{Refusal, encode};
use client::{CallError, Client};
use http::Method;
use job_core::JobId;
use job_core::options::outbox_row::PAYLOAD_BYTES_MAX;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::row::Row;

/// The value of the column `kind` that marks a call.
pub(crate) const KIND: &str = "@call";
/// The refusal code of an invalid call. It differs from `invalid`, which marks a call that was taken for a job.
pub(crate) const INVALID: &str = "invalid_call";
/// The server's error code for a job that has too many unread messages.
pub(crate) const INBOX_FULL: &str = "inbox_full";

const PATH_RULE: &str = "job_id must be JOB/signals/NAME, JOB/inbox/CHANNEL/ID or JOB/cancel.";

/// A valid call. The type has no `Debug`, because it holds the payload.
pub(crate) struct Call<'a> {
    pub(crate) queue: &'a str,
    pub(crate) job_id: &'a str,
    pub(crate) action: Action<'a>,
    /// The value of a signal or message, or the body of a cancel, as JSON.
    payload: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action<'a> {
    Signal { name: &'a str },
    Message { channel: &'a str, id: &'a str },
    Cancel,
}

/// The meaning of the server's response for the row.
pub(crate) enum Outcome {
    Accepted,
    /// A repeat would fail too, so the row needs an operator.
    Rejected {
        code: String,
        message: String,
    },
    /// The same call may succeed later.
    Delayed(Refusal),
}

impl<'a> Call<'a> {
    /// Returns the call that a row describes, or the error code and message if the row is invalid.
    pub(crate) fn parse(row: &'a Row) -> Result<Self, (&'static str, &'a str)> {
        if let Some(defect) = &row.defect {
            return Err((INVALID, defect));
        }
        if row.order_key.is_some() || row.run_at.is_some() || row.options.is_some() {
            return Err((INVALID, "A call cannot have order_key, run_at or options."));
        }

        let (job_id, action) = parse_path(row.submitted_id()).ok_or((INVALID, PATH_RULE))?;

        let payload = row.payload.as_deref();
        let Some(payload) = payload.filter(|text| text.len() <= PAYLOAD_BYTES_MAX) else {
            return Err(("too_large", "The payload is larger than 1 MiB."));
        };
        if serde_json::from_str::<IgnoredAny>(payload).is_err() {
            return Err((INVALID, "The payload of a call must be JSON."));
        }

        Ok(Self {
            queue: &row.queue,
            job_id,
            action,
            payload,
        })
    }

    /// Sends the call. An error means that the server was not reached, or that it rejected the dispatcher's role.
    pub(crate) async fn send(&self, client: &mut Client) -> Result<Outcome, CallError> {
        let (method, path, body) = self.request();
        let response = client.rest_response(method, &path, body.into()).await?;

        let status = response.status();
        if status.is_success() {
            return Ok(Outcome::Accepted);
        }

        // A proxy's own 400 or 404 says nothing about the row, but its body limit does.
        let is_from_server = Refusal::parse(response.body()).is_some();
        let refusal = Refusal::of(status, response.body());
        let code = match status.as_u16() {
            400 if is_from_server => INVALID.to_owned(),
            404 | 409 if is_from_server && refusal.code != INBOX_FULL => refusal.code,
            413 => "too_large".to_owned(),
            _ => return Ok(Outcome::Delayed(refusal)),
        };
        let message = refusal.message;
        Ok(Outcome::Rejected { code, message })
    }

    /// Returns the method, path and body. The payload is copied as text, so that its numbers keep their precision.
    fn request(&self) -> (Method, String, String) {
        let job = format!("/jobs/{}/{}", encode(self.queue), self.job_id);
        let payload = self.payload;

        match self.action {
            Action::Signal { name } => (
                Method::PUT,
                format!("{job}/signals/{}", encode(name)),
                format!(r#"{{"output":{payload}}}"#),
            ),
            Action::Message { channel, id } => (
                Method::POST,
                format!("{job}/inbox/{}", encode(channel)),
                format!(r#"{{"id":{},"output":{payload}}}"#, Value::from(id)),
            ),
            Action::Cancel => (Method::POST, format!("{job}/cancel"), payload.to_owned()),
        }
    }
}

/// Splits the column `job_id`. Further segments after a signal or a cancel only make the row unique.
fn parse_path(path: &str) -> Option<(&str, Action<'_>)> {
    let is_name = |name: &str| !matches!(name, "" | "." | "..");
    let segments: Vec<_> = path.splitn(4, '/').collect();

    let action = match segments[1..] {
        ["signals", name, ..] if is_name(name) => Action::Signal { name },
        ["inbox", channel, id] if is_name(channel) => Action::Message { channel, id },
        ["cancel", ..] => Action::Cancel,
        _ => return None,
    };
    segments[0].parse::<JobId>().ok()?;
    Some((segments[0], action))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_names_the_job_and_the_action() {
        let signal = Action::Signal { name: "paid" };
        let message = Action::Message {
            channel: "notes",
            id: "a/b",
        };

        for (path, action) in [
            ("order-1/signals/paid", signal),
            ("order-1/signals/paid/2", signal),
            ("order-1/inbox/notes/a/b", message),
            ("order-1/cancel", Action::Cancel),
            ("order-1/cancel/2", Action::Cancel),
        ] {
            assert_eq!(parse_path(path), Some(("order-1", action)), "{path}");
        }
    }

    #[test]
    fn other_paths_are_invalid() {
        for path in [
            "",
            "a",
            "a/discard",
            "a/inbox/notes",
            "a/signals/..",
            "../cancel",
            "a?b/cancel",
        ] {
            assert_eq!(parse_path(path), None, "{path}");
        }
    }
}
