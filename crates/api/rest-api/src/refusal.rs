//! Error responses, in the same format as the errors of the control port.

use api_core::{ApiError, Code, JobRefusal};
use bytes::Bytes;
use http::StatusCode;
use rest_model::time::Time;
use schemars::JsonSchema;
use serde::Serialize;
use wire::Family;

/// The details of an error.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "CallError")]
pub(super) struct ErrorView {
    code: &'static str,
    message: String,
    cause: &'static str,
    hint: &'static str,
    retryable: bool,
    /// True if a quota, the memory or the disk is full. A workflow can then wait for `room`
    #[serde(skip_serializing_if = "Option::is_none")]
    no_room: Option<bool>,
    /// The state of the job, if there is one
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'static str>,
    /// The earliest time from which a replay can start, if the requested time is earlier
    #[serde(skip_serializing_if = "Option::is_none")]
    archive_begins: Option<Time>,
}

impl ErrorView {
    pub(super) fn new(family: Family, error: &ApiError) -> Self {
        let ErrorText(code, cause, hint) = match family {
            Family::Jobs => job_error_text(error),
            Family::Topics => topic_error_text(error),
        };
        let state = if let ApiError::Job(_, state) = error.innermost() {
            *state
        } else {
            None
        };
        let archive_begins = if let ApiError::BeforeArchive(begins) = error.innermost() {
            Some(Time(*begins))
        } else {
            None
        };

        Self {
            code,
            message: wire::shortened(&error.to_string()).to_owned(),
            cause,
            hint,
            retryable: matches!(code, "unavailable" | "quota_exceeded" | "unknown_outcome")
                && !matches!(error.innermost(), ApiError::PolicyOverLimit(_)),
            no_room: (family == Family::Jobs && error.is_storage_full()).then_some(true),
            state: state.map(job_core::State::name),
            archive_begins,
        }
    }
}

/// Returns the JSON body of an error response.
pub(crate) fn error_body(family: Family, error: &ApiError) -> Bytes {
    let error = serde_json::to_vec(&ErrorView::new(family, error)).expect("texts always encode");
    let end = if family == Family::Topics { "}\n" } else { "}" };
    [b"{\"error\":", &error[..], end.as_bytes()].concat().into()
}

/// Returns the HTTP status for an error code. Where SQS uses a generic status, this API uses a more specific status.
pub(crate) fn status_of(code: Code) -> StatusCode {
    match error_text(code).0 {
        "not_found" => StatusCode::NOT_FOUND,
        "quota_exceeded" => StatusCode::TOO_MANY_REQUESTS,
        "too_large" => StatusCode::PAYLOAD_TOO_LARGE,
        _ if code == Code::QueueDeletedRecently => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::from_u16(code.wire().status).expect("the table holds valid statuses"),
    }
}

/// The texts that a client receives for an error: the code, the cause and a hint.
#[derive(Debug, Clone, Copy)]
struct ErrorText(&'static str, &'static str, &'static str);

/// Error codes that have specific texts. For all other codes, [`error_text_by_status`] chooses the texts.
static ERROR_TEXTS: &[(&[Code], ErrorText)] = &[
    (
        &[Code::JobConflict],
        ErrorText(
            "job_conflict",
            "its kind, version or payload differs; JSON is compared by value, other text byte for byte",
            "send the same job as before; for different work, use another id",
        ),
    ),
    (
        &[Code::JobEnded],
        ErrorText(
            "job_ended",
            "the job has succeeded, or was cancelled or discarded",
            "submit a new job with another id; a cancelled or discarded job can also be replayed with a payload",
        ),
    ),
    (
        &[Code::JobQuarantined],
        ErrorText(
            "job_quarantined",
            "a quarantined job stays until somebody replays or discards it",
            "replay it: POST /jobs/{queue}/{id}/replay",
        ),
    ),
    (
        &[Code::TooLate],
        ErrorText(
            "too_late",
            "the job has gone on without this signal",
            "see what it did instead: GET /jobs/{queue}/{id}/parts",
        ),
    ),
    (
        &[Code::TooManyParts],
        ErrorText(
            "too_many_parts",
            "the parts of a job stay in memory, so their number is limited",
            "continue a long loop in a follow-up, or give each child more of the work",
        ),
    ),
    (
        &[Code::InboxFull],
        ErrorText(
            "inbox_full",
            "the job has not read its earlier messages; this message was not stored",
            "send it again when the job has caught up; check that a worker runs the job, and that it receives from this channel",
        ),
    ),
    (
        &[Code::UndosDue],
        ErrorText(
            "undos_due",
            "steps of the job have had their effect, and only its parts say how to undo them",
            "cancel the job, so that its undos run, and then replay it with its payload and fresh; or replay it with its steps",
        ),
    ),
    (
        &[Code::LeaseLost],
        ErrorText(
            "lease_lost",
            "the lease has expired, or the job has ended or gone to another worker",
            "stop working on it, and claim the next job",
        ),
    ),
    (
        &[Code::NotQuarantined],
        ErrorText(
            "not_quarantined",
            "a job cannot be replayed while it is queued, running or waiting",
            "check the state of the job",
        ),
    ),
    (
        &[Code::ReplayRunning],
        ErrorText(
            "replay_running",
            "a queue runs one replay at a time",
            "wait until it has ended, or stop it",
        ),
    ),
    (
        &[Code::QueueDoesNotExist, Code::ResourceNotFound, Code::NoSuchPath],
        ErrorText(
            "not_found",
            "it does not exist, or belongs to another account",
            "check the names in the path",
        ),
    ),
    (
        &[Code::MethodNotAllowed],
        ErrorText(
            "method_not_allowed",
            "this path accepts other methods",
            "see `holdfast docs reference/jobs`",
        ),
    ),
    (
        &[Code::RequestTooLarge],
        ErrorText(
            "too_large",
            "the jobs of one call can have 1 MiB in all, and the queue may allow less",
            "store the payload elsewhere, and send its name",
        ),
    ),
    (
        &[Code::OverLimit],
        ErrorText(
            "quota_exceeded",
            "the account is at one of its limits",
            "delete what is no longer needed, or ask an operator for more",
        ),
    ),
    (
        &[Code::ExpiredToken],
        ErrorText(
            "access_denied",
            "the session of the role has ended",
            "assume the role again, and repeat the call",
        ),
    ),
    (
        &[Code::RequestThrottled, Code::PurgeQueueInProgress],
        ErrorText(
            "quota_exceeded",
            "the account is at one of its limits",
            "try again in a moment, or ask an operator for more",
        ),
    ),
];

fn job_error_text(error: &ApiError) -> ErrorText {
    let general = error_text(error.code());
    if matches!(error, ApiError::Within(..)) && *error.innermost() == ApiError::QueueDoesNotExist {
        return ErrorText(general.0, general.1, "create the queue, or correct its name");
    }

    let own = CONFLICTS
        .iter()
        .find(|(refusal, ..)| matches!(error.innermost(), ApiError::Job(own, _) if own == refusal));
    own.map_or(general, |(_, cause, hint)| ErrorText(general.0, cause, hint))
}

/// Job conflicts that have a specific cause and hint.
static CONFLICTS: [(JobRefusal, &str, &str); 10] = [
    (
        JobRefusal::OtherHolder,
        "a unique key belongs to the whole queue, and this job would never run",
        "put the kind into the key, such as email-42, and give all its submissions the same unique_until",
    ),
    (
        JobRefusal::Expired,
        "no attempt starts later than expires_seconds after the job was first due",
        "discard the job, or replay it with a payload, which starts its lifetime again",
    ),
    (
        JobRefusal::Undone,
        "the job would go on as if the undone steps still had their effect",
        "add fresh: the job then starts over with new idempotency keys",
    ),
    (
        JobRefusal::Cancelling,
        "a cancelled workflow reads no further signal or message",
        "read its state and its undos, and start another job if the work is still wanted",
    ),
    (
        JobRefusal::NotWanted,
        "the parent has ended, or has gone on without this child",
        "discard the child, or replay it without if_wanted if it has to run anyway",
    ),
    (
        JobRefusal::KeyTaken,
        "the job had freed its key, and a later submission took it",
        "replay it when the other job has ended, or leave the work to that job",
    ),
    (
        JobRefusal::IdTaken,
        "a child must be a new job, and an id is remembered for up to 14 days after its job has ended",
        "give the child a random id: its name keeps it from being added twice",
    ),
    (
        JobRefusal::OtherChild,
        "its kind, version or payload differs from that of an earlier delivery",
        "compute the children's payloads in a step, so that each delivery makes the same ones",
    ),
    (
        JobRefusal::OtherSignal,
        "a job keeps the first value of each signal; JSON is compared by value",
        "send the same value as before; for another signal, use another name",
    ),
    (
        JobRefusal::OtherMessage,
        "an id stands for one message; JSON is compared by value",
        "send the same value as before; for another message, use another id",
    ),
];

/// Returns the error texts for a topic call. Falls back to the texts for jobs where those texts fit.
fn topic_error_text(error: &ApiError) -> ErrorText {
    let general @ ErrorText(code, cause, _) = error_text(error.code());
    let repeat = "repeat the call; give a publish the same Idempotency-Key each time";

    match (code, error.code()) {
        _ if *error.innermost() == ApiError::OutcomeUnknown => {
            ErrorText("unknown_outcome", "the change was not confirmed in time", repeat)
        }
        (_, Code::Conflict) => ErrorText(
            "conflict",
            "the request conflicts with the current state of a topic, group or queue",
            "see `holdfast docs rest`",
        ),
        (_, Code::QueueDeletedRecently) => ErrorText(
            "unavailable",
            "the default queue or the group's queue was deleted a moment ago",
            "wait a minute; to do without a default queue, POST /api/topics with \"default_queue\":false",
        ),
        (_, Code::NoSuchPath) => ErrorText(
            code,
            "no call has this path",
            "see `holdfast docs rest`; to delete a topic, use DELETE /api/queues/delete?queue=NAME",
        ),
        (_, Code::MissingAuthenticationToken) => ErrorText(
            code,
            "the request has no credentials",
            "send an access key (curl -u KEY:SECRET), or the API key (Authorization: Bearer TOKEN)",
        ),
        (_, Code::ExpiredToken) => general,
        ("unavailable", _) => ErrorText(code, cause, repeat),
        ("lease_lost", _) => ErrorText(
            code,
            "the lease has expired, or the message was already acknowledged or returned",
            "consume with a longer visibility, or extend the lease in time",
        ),
        ("not_found", _) => ErrorText(
            code,
            cause,
            "check the name; GET /api/topics and GET /api/queues list the existing ones",
        ),
        ("too_large", _) => ErrorText(
            code,
            "a message with its headers can have the MaximumMessageSize of its topic: 256 KiB by default, or 192 KiB if it is binary",
            general.2,
        ),
        (_, Code::AccessDenied) => ErrorText(
            code,
            "the key is valid, but may not do this",
            "ask an operator, who can check it with holdfast key list --tenant ACCOUNT and holdfast tenant show ACCOUNT",
        ),
        ("access_denied", _) => ErrorText(
            code,
            "the credentials were not accepted",
            "check the key id and the secret",
        ),
        ("invalid" | "method_not_allowed", _) => ErrorText(code, cause, "see `holdfast docs rest`"),
        _ => general,
    }
}

fn error_text(code: Code) -> ErrorText {
    let own = ERROR_TEXTS.iter().find(|(codes, _)| codes.contains(&code));
    own.map_or_else(|| error_text_by_status(code.wire().status), |(_, text)| *text)
}

const fn error_text_by_status(status: u16) -> ErrorText {
    match status {
        403 => ErrorText(
            "access_denied",
            "the credentials are wrong, or the key's scopes or the queue's policy deny the call",
            "check the credentials and the key's scopes; run, replay, discard, the cancel of a started job, and changes of schedules and limits need a key without scopes",
        ),
        408 | 500..=599 => ErrorText(
            "unavailable",
            "the server cannot do this at the moment",
            "repeat the same call; it is idempotent",
        ),
        _ => ErrorText(
            "invalid",
            "the request is not valid",
            "see `holdfast docs reference/jobs`",
        ),
    }
}
