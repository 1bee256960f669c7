//! Why a call was refused, in the form of the control port.

use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;

use crate::{ApiError, Code};

/// What a refusal says.
#[derive(Serialize)]
pub(super) struct ErrorView {
    code: &'static str,
    message: String,
    cause: &'static str,
    hint: &'static str,
    retryable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'static str>,
}

impl ErrorView {
    pub(super) fn new(error: &ApiError) -> Self {
        let Words(code, cause, hint) = words(error.code());
        let state = if let ApiError::Job(_, state) = error {
            *state
        } else {
            None
        };
        Self {
            code,
            message: error.to_string(),
            cause,
            hint,
            retryable: matches!(code, "unavailable" | "quota_exceeded"),
            state: state.map(job_core::State::name),
        }
    }
}

/// Returns the body of a refusal.
pub(crate) fn error_body(error: &ApiError) -> Bytes {
    let error = serde_json::to_vec(&ErrorView::new(error)).expect("texts always encode");
    [b"{\"error\":", &error[..], b"}"].concat().into()
}

/// Returns the status of a refusal. Where SQS has one for everything, there is a better one here.
pub(crate) fn status_of(code: Code) -> StatusCode {
    match words(code).0 {
        "not_found" => StatusCode::NOT_FOUND,
        "quota_exceeded" => StatusCode::TOO_MANY_REQUESTS,
        "too_large" => StatusCode::PAYLOAD_TOO_LARGE,
        _ => StatusCode::from_u16(code.wire().status).expect("the table holds valid statuses"),
    }
}

/// What clients are told of an error: its code, the cause and what to try.
#[derive(Debug, Clone, Copy)]
struct Words(&'static str, &'static str, &'static str);

/// The errors that have words of their own. All others go by their status.
static WORDS: &[(&[Code], Words)] = &[
    (
        &[Code::JobConflict],
        Words(
            "job_conflict",
            "its kind, version or payload differs; payloads are compared byte for byte",
            "send the same bytes as before; for different work, use another id",
        ),
    ),
    (
        &[Code::JobEnded],
        Words(
            "job_ended",
            "the job has succeeded, or was cancelled or discarded",
            "submit a new job with another id; a cancelled or discarded job can also be replayed with a payload",
        ),
    ),
    (
        &[Code::LeaseLost],
        Words(
            "lease_lost",
            "the lease has expired, or the job has ended or gone to another worker",
            "stop working on it, and claim the next job",
        ),
    ),
    (
        &[Code::NotQuarantined],
        Words(
            "not_quarantined",
            "a job cannot be replayed while it is queued, running or waiting",
            "check the state of the job",
        ),
    ),
    (
        &[Code::ReplayRunning],
        Words(
            "replay_running",
            "a queue runs one replay at a time",
            "wait until it has ended, or stop it",
        ),
    ),
    (
        &[Code::QueueDoesNotExist, Code::ResourceNotFound, Code::NoSuchPath],
        Words(
            "not_found",
            "it does not exist, or belongs to another account",
            "check the names in the path",
        ),
    ),
    (
        &[Code::MethodNotAllowed],
        Words(
            "method_not_allowed",
            "this path accepts other methods",
            "see docs/reference/jobs.md",
        ),
    ),
    (
        &[Code::RequestTooLarge],
        Words(
            "too_large",
            "the jobs of one call can have 1 MiB in all, and the queue may allow less",
            "store the payload elsewhere, and send its name",
        ),
    ),
    (
        &[Code::RequestThrottled, Code::OverLimit],
        Words(
            "quota_exceeded",
            "the account is at one of its limits",
            "try again in a moment, or ask an operator for more",
        ),
    ),
];

fn words(code: Code) -> Words {
    let own = WORDS.iter().find(|(codes, _)| codes.contains(&code));
    own.map_or_else(|| words_by_status(code.wire().status), |(_, words)| *words)
}

const fn words_by_status(status: u16) -> Words {
    match status {
        403 => Words(
            "access_denied",
            "the credentials are wrong, or the key's scopes or the queue's policy deny the call",
            "check the credentials and the key's scopes; cancel, replay and discard need a key without scopes",
        ),
        408 | 500..=599 => Words(
            "unavailable",
            "the server cannot do this at the moment",
            "repeat the same call; it is idempotent",
        ),
        _ => Words(
            "invalid",
            "the request is not valid",
            "see docs/reference/jobs.md",
        ),
    }
}
