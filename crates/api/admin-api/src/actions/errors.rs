//! The errors about an action's id and condition.

use http::StatusCode;
use queue_core::ActionRepeat;
use serde_json::{Map, Value};

use super::subject::Subject;
use super::terms::{CONDITION_HEADER, ID_HEADER, bad_header};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::conflict;

/// Builds the error for a condition on a request that has no subject.
pub(super) fn no_subject(reason: &str) -> AdminAnswer {
    let rule = format!("needs an action with a subject, and this request has none, because {reason}");
    bad_header(CONDITION_HEADER, &rule)
}

/// Builds the error for a condition on a field that the subject never has.
pub(super) fn no_such_field(subject: Subject, field: &str) -> AdminAnswer {
    let rule = format!("may name only fields of the {}, got {field:.100}", subject.name());
    bad_header(CONDITION_HEADER, &rule)
}

/// Builds the error for a condition that does not hold. `current` has the present values of the fields that differ.
pub(super) fn changed(subject: Subject, current: Map<String, Value>) -> AdminAnswer {
    let fields = current.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    let mut rejection = conflict(
        "changed",
        format!(
            "the {} has changed since the action was confirmed",
            subject.name()
        ),
        format!("these fields differ: {fields}"),
        "check the present state, then confirm again",
    );

    let mut document: Value = serde_json::from_str(&rejection.body).unwrap_or_default();
    document["error"]["current"] = Value::Object(current);
    rejection.status = StatusCode::PRECONDITION_FAILED;
    rejection.body = document.to_string();
    rejection
}

/// Builds the error for an id that was used before, and whose first response is not known.
pub(super) fn repeated(repeat: ActionRepeat) -> AdminAnswer {
    match repeat {
        ActionRepeat::Done => conflict(
            "already_done",
            "this action was already performed".to_owned(),
            "this node does not have the first response".to_owned(),
            "check the result; to perform the action again, use a new id",
        ),
        ActionRepeat::Unfinished => conflict(
            "outcome_unknown",
            "this action was started before, and may have been performed".to_owned(),
            "the first attempt has not reported an outcome".to_owned(),
            "check the result; to perform the action anyway, use a new id",
        ),
        ActionRepeat::OtherRequest => conflict(
            "id_reused",
            format!("an {ID_HEADER} belongs to one request, and this one was used for another"),
            "the method, path, body or condition differs from that of the first request".to_owned(),
            "use a new id for each action",
        ),
    }
}
