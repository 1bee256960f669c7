//! Constructors of error responses, which all have the same form.

use api_core::{ApiError, OperatorRefusal};
use axum::body::Bytes;
use broker::BrokerError;
use client::without_aws_prefix;
use cluster::TokenError;
use http::StatusCode;
use queue_core::{PlacementError, QueueError};
use serde::de::DeserializeOwned;
use types::Reason;

use crate::protocol::answer::{AdminAnswer, AdminError};
use crate::protocol::aws_rules::{self, StatedRule, stated};
use crate::protocol::json_pointer;
use crate::protocol::rule::Rule;

const UNREADABLE: &str = "the request cannot be read";

/// Parses a JSON request body. The error for an unknown field names the field and suggests the closest known field.
pub(crate) fn read<T: DeserializeOwned>(body: &Bytes) -> Result<T, AdminAnswer> {
    let body = if body.is_empty() { b"{}" } else { &body[..] };
    serde_json::from_slice(body).map_err(|error| unreadable_body(body, &error))
}

/// Builds the error for an unparsable body. The error names the field instead of the position, which is useless to a
/// user whose client generated the request.
fn unreadable_body(body: &[u8], error: &serde_json::Error) -> AdminAnswer {
    let text = error.to_string();
    let Some(field) = json_pointer::from_error(body, error) else {
        return unreadable(text);
    };

    let cause = text
        .rsplit_once(" at line ")
        .map_or(text.as_str(), |(cause, _)| cause);
    let message = match field.as_str() {
        "" => UNREADABLE.to_owned(),
        field => format!("{UNREADABLE} at {field}"),
    };
    invalid_field(&field, message, cause, unreadable_hint(cause))
}

/// Builds the error for an unparsable request from serde's error text.
pub(crate) fn unreadable(text: String) -> AdminAnswer {
    let hint = unreadable_hint(&text);
    invalid(UNREADABLE, text, hint)
}

fn unreadable_hint(text: &str) -> String {
    let mut quoted = text.split('`').skip(1).step_by(2);
    quoted
        .next()
        .filter(|_| text.contains("unknown field `") || text.contains("unknown variant `"))
        .and_then(|given| nearest(given, quoted))
        .unwrap_or_else(|| "see /api/v1/openapi.json".to_owned())
}

/// Returns a "did you mean" hint with the name in `there` that is most similar to `given`, if any name is similar
/// enough.
pub(crate) fn nearest<'a>(given: &str, there: impl Iterator<Item = &'a str>) -> Option<String> {
    const NEAR: f64 = 0.7;
    let likeness = |name: &str| strsim::jaro_winkler(name, given);
    let nearest = there.max_by(|one, other| likeness(one).total_cmp(&likeness(other)))?;
    (likeness(nearest) >= NEAR).then(|| format!("did you mean {nearest}?"))
}

pub(crate) fn invalid(
    message: impl Into<String>,
    cause: impl Into<String>,
    hint: impl Into<String>,
) -> AdminAnswer {
    AdminAnswer::refused(
        StatusCode::BAD_REQUEST,
        &invalid_error(message.into(), cause.into(), hint.into()),
    )
}

/// Builds a 400 error for the body field at the JSON pointer `field`.
pub(crate) fn invalid_field(
    field: &str,
    message: impl Into<String>,
    cause: impl Into<String>,
    hint: impl Into<String>,
) -> AdminAnswer {
    AdminAnswer::wrong_field(&invalid_error(message.into(), cause.into(), hint.into()), field)
}

/// Builds a 400 error for a value that breaks a rule.
pub(crate) fn broken(
    rule: &Rule,
    message: impl Into<String>,
    cause: impl Into<String>,
    hint: impl Into<String>,
) -> AdminAnswer {
    let error = invalid_error(message.into(), cause.into(), hint.into());
    AdminAnswer::breaking(StatusCode::BAD_REQUEST, &error, rule)
}

const fn invalid_error(message: String, cause: String, hint: String) -> AdminError {
    AdminError {
        code: "invalid",
        message,
        cause,
        hint,
        retryable: false,
    }
}

pub(crate) fn not_found(what: &str, named: &str, hint: Option<String>) -> AdminAnswer {
    let error = AdminError {
        code: "not_found",
        message: format!("there is no {what} {named:?}"),
        cause: format!("no {what} has this name or id"),
        hint: hint
            .unwrap_or_else(|| format!("list them: GET /api/v1/{what}s").replace("accounts", "tenants")),
        retryable: false,
    };
    let rule = Rule::new("missing").with_value(named);
    AdminAnswer::breaking(StatusCode::NOT_FOUND, &error, &rule)
}

/// Converts a broker error into an error response.
pub(crate) fn refused(error: &BrokerError) -> AdminAnswer {
    let (status, code, hint) = match error {
        BrokerError::Queue(refusal) => classify_queue_error(refusal),
        BrokerError::Locked => (
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            "restart the server with the auth.seal_key that its data keys were sealed with",
        ),
        BrokerError::Overloaded
        | BrokerError::NoRoom
        | BrokerError::Throttled(_)
        | BrokerError::Unknown
        | BrokerError::Recovering
        | BrokerError::NoLeader
        | BrokerError::NotHeld(_)
        | BrokerError::Unavailable(_)
        | BrokerError::Moving
        | BrokerError::Stopping => (
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            "try again in a moment; GET /ready shows the state of the server",
        ),
    };

    let cause = error.to_string();
    let error_document = AdminError {
        code,
        message: sentence(&cause),
        cause,
        hint: hint.to_owned(),
        retryable: status == StatusCode::SERVICE_UNAVAILABLE,
    };
    let reason = ApiError::from(error.clone()).reason();
    let rule = if status == StatusCode::SERVICE_UNAVAILABLE {
        aws_rules::of_code("ServiceUnavailable")
    } else if let BrokerError::Queue(refusal) = error {
        rule_of_queue_error(refusal)
    } else {
        None
    };
    with_reason(with_rule(status, error_document, rule), reason)
}

/// Returns the rule behind an error of the state machine that an operator can cause.
fn rule_of_queue_error(refusal: &QueueError) -> Option<StatedRule> {
    if let QueueError::MessageTooLong { .. } = refusal {
        return Some(aws_rules::message_size());
    }

    let rules = [
        (
            QueueError::TenantExists,
            "account_exists",
            "Each account needs its own name and number.",
        ),
        (
            QueueError::TenantHasQueues,
            "account_in_use",
            "Only an empty account can be deleted.",
        ),
        (
            QueueError::TooManyKeys,
            "key_quota",
            "An account has a limited number of keys.",
        ),
        (
            QueueError::NoSuchDestination,
            "no_queue",
            "Messages can only go to an existing queue.",
        ),
        (
            QueueError::WrongDestinationType,
            "queue_type",
            "Messages move only between queues of one type.",
        ),
        (
            QueueError::LevelTooLow,
            "upgrade",
            "This action needs every node to be upgraded.",
        ),
    ];
    let own = rules.into_iter().find(|(error, ..)| error == refusal);
    own.map(|(_, name, text)| stated(name, text)).or_else(|| {
        let action = OperatorRefusal::from(&ApiError::from(refusal.clone()));
        aws_rules::broken_by(&action).filter(|(rule, _)| rule.name != "unavailable" && rule.field.is_none())
    })
}

/// Builds an error response. If the broken rule is known, the rule's sentence replaces the message.
fn with_rule(status: StatusCode, error: AdminError, rule: Option<StatedRule>) -> AdminAnswer {
    match rule {
        Some((rule, message)) => AdminAnswer::breaking(status, &AdminError { message, ..error }, &rule),
        None => AdminAnswer::refused(status, &error),
    }
}

/// Returns a text with a capital letter and one final period.
fn sentence(text: &str) -> String {
    let mut characters = text.trim_end_matches([' ', '.']).chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}

/// Adds the reason header, if there is a reason. The header distinguishes errors that share a code.
fn with_reason(answer: AdminAnswer, reason: Option<Reason>) -> AdminAnswer {
    match reason {
        Some(reason) => answer.with(Reason::HEADER, reason.name()),
        None => answer,
    }
}

/// Returns the status, code and hint for an error from the state machine.
fn classify_queue_error(refusal: &QueueError) -> (StatusCode, &'static str, &'static str) {
    let conflict = |hint| (StatusCode::CONFLICT, "conflict", hint);
    match refusal {
        QueueError::NoSuchQueue
        | QueueError::NoSuchKey
        | QueueError::NoSuchJob
        | QueueError::Topic(_)
        | QueueError::Schedule(_)
        | QueueError::NoSuchTask => (StatusCode::NOT_FOUND, "not_found", "list what exists"),
        QueueError::NoSuchTenant => (
            StatusCode::NOT_FOUND,
            "not_found",
            "if the account is not managed yet, manage it first: holdfast tenant create NAME --account ACCOUNT",
        ),
        QueueError::TenantExists => {
            conflict("choose another account and name, or change the existing account")
        }
        QueueError::TenantHasQueues => conflict("delete its queues and topics first"),
        QueueError::Placement(PlacementError::NoSuchPartition | PlacementError::NoSuchMove) => (
            StatusCode::NOT_FOUND,
            "not_found",
            "see holdfast partition list and holdfast ops list",
        ),
        QueueError::Placement(_) => conflict("see holdfast partition list and holdfast ops list"),
        QueueError::Elsewhere => (
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            "try again in a moment",
        ),
        QueueError::TooManyKeys => conflict("revoke unused keys"),
        QueueError::LevelTooLow => {
            conflict("upgrade all nodes; the feature level of the cluster rises a moment later")
        }
        QueueError::QueueDeletedRecently
        | QueueError::AttributeDiffers(_)
        | QueueError::PurgeInProgress
        | QueueError::MessageTooLong { .. }
        | QueueError::MissingDeduplicationId
        | QueueError::WrongQueueType
        | QueueError::ForeignReceipt
        | QueueError::ReceiptExpired
        | QueueError::VisibilityNotChangeable
        | QueueError::VisibilityTooLong { .. }
        | QueueError::AttemptChanged
        | QueueError::NotADeadLetterQueue
        | QueueError::NoSuchDestination
        | QueueError::WrongDestinationType
        | QueueError::TaskRunning
        | QueueError::PolicyChanged
        | QueueError::OverLimit
        | QueueError::QuotaExceeded(_)
        | QueueError::JobConflict
        | QueueError::NotReplayed(_)
        | QueueError::Skipped(_)
        | QueueError::FollowUp { .. }
        | QueueError::KeyExists => conflict("resolve the cause, then try again"),
    }
}

/// Converts the error of an SQS or SNS action into an error response, whose cause keeps the wording of AWS.
pub(crate) fn refused_action(refusal: &OperatorRefusal) -> AdminAnswer {
    let is_missing = refusal.code.ends_with("NonExistentQueue");
    let status = match StatusCode::from_u16(refusal.status) {
        _ if is_missing => StatusCode::NOT_FOUND,
        Ok(status) => status,
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };

    let error = AdminError {
        code: refusal.code,
        message: sentence(without_aws_prefix(&refusal.message)),
        cause: refusal.message.clone(),
        hint: match status {
            StatusCode::NOT_FOUND => "check the name and the account",
            StatusCode::FORBIDDEN => {
                "check the policy, and the account's state and limits: GET /api/v1/tenants"
            }
            _ if status.is_server_error() => "try again shortly",
            _ => "correct what the cause names, then send the request again",
        }
        .to_owned(),
        retryable: status.is_server_error(),
    };
    let rule = aws_rules::broken_by(refusal);
    with_reason(with_rule(status, error, rule), refusal.reason)
}

/// Builds the error for a request body that is too large or incomplete.
pub(crate) fn too_large(status: StatusCode, cause: String) -> AdminAnswer {
    let error = AdminError {
        code: "invalid",
        message: "the body cannot be read".to_owned(),
        cause,
        hint: "send a smaller request".to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(status, &error)
}

/// Builds the error for a cluster join token that could not be created or is invalid.
pub(crate) fn refused_token(what: &str, error: &TokenError) -> AdminAnswer {
    let (status, code, hint) = match error {
        TokenError::Malformed => (StatusCode::BAD_REQUEST, "invalid", "copy the whole token"),
        TokenError::Life => (StatusCode::BAD_REQUEST, "invalid", "choose another lifetime"),
        TokenError::Foreign | TokenError::Expired | TokenError::Forged => (
            StatusCode::FORBIDDEN,
            "forbidden",
            "create a new one: holdfast cluster token URL",
        ),
        TokenError::NoSecret => (
            StatusCode::CONFLICT,
            "precondition",
            "start the new node with its own certificate, if the cluster uses them, and with members in cluster.seeds",
        ),
    };

    let error = AdminError {
        code,
        message: what.to_owned(),
        cause: error.to_string(),
        hint: hint.to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(status, &error)
}

pub(crate) fn conflict(code: &'static str, message: String, cause: String, hint: &str) -> AdminAnswer {
    let error = AdminError {
        code,
        message,
        cause,
        hint: hint.to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(StatusCode::CONFLICT, &error)
}
