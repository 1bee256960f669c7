//! Maps the errors of SQS and SNS to exit codes and hints.

use client::{bare_code, parameter_of, role_code, role_hint};
use serde_json::Value;
use types::Reason;

use crate::connection::access::Access;
use crate::connection::call_input::{CallInput, last_name};
use crate::connection::control::UNKNOWN_PATH_HINT;
use crate::connection::{json_attribute, valid_values};
use crate::display::shell::quote;
use crate::invocation::failure::{Failure, Kind};

/// Prefix of the access key ids of role sessions.
const SESSION_KEY_PREFIX: &str = "HFSA";

/// Returns the failure for an error of SQS, SNS or STS. `input` is the input of the failed call.
pub(crate) fn failure_of(
    what: &str,
    code: &str,
    reason: Option<Reason>,
    message: &str,
    input: &Value,
) -> Failure {
    if let Some(of_sts) = role_code(code) {
        let cause = format!("{of_sts}: {message}");
        return Failure::new(Kind::Auth, what, cause, role_hint(of_sts)).with_code(code, None);
    }

    let kind = match reason {
        Some(Reason::AlreadyExists | Reason::TaskRunning) => Kind::Precondition,
        Some(_) | None => kind_of(code),
    };

    if kind == Kind::Usage
        && let Some((name, fault)) = json_attribute::malformed(input, message)
    {
        let cause = format!("{code}: {message}\n{name} is malformed: {fault}");
        let hint = format!("give {name} as a JSON object, in UTF-8 without a byte order mark");
        return Failure::new(kind, what, cause, hint).with_code(code, reason);
    }

    let hint = match reason {
        Some(reason) => hint_of_reason(reason, &CallInput::read(input)),
        None => hint_of_code(bare_code(code), parameter_of(code, message), input),
    };
    let cause = if reason == Some(Reason::Protected) {
        message.to_owned()
    } else {
        format!("{code}: {message}")
    };
    Failure::new(kind, what, cause, hint).with_code(code, reason)
}

/// Returns a hint that is specific to role sessions, if one applies to the failure.
pub(crate) fn session_hint(failure: &Failure, access: &Access) -> Option<&'static str> {
    let has_role = access.role().is_some();
    let is_session = has_role || access.credentials.access_key_id.starts_with(SESSION_KEY_PREFIX);
    Some(match failure.code() {
        _ if failure.reason().is_some() => return None,
        "AccessDenied" | "AuthorizationError" if is_session => {
            "use a role that has this permission; operators can see the scopes with `holdfast role list --tenant ACCOUNT`"
        }
        "ExpiredToken" | "InvalidClientTokenId" | "UnrecognizedClient" if has_role => {
            "the server refuses a session that it has just given: check that all nodes have the same time and auth.seal_key"
        }
        "SignatureDoesNotMatch" | "InvalidSignature" if has_role => {
            "set HOLDFAST_REGION to the server's region, and check the clock: holdfast doctor"
        }
        "InvalidClientTokenId" | "UnrecognizedClient" if is_session => {
            "give this temporary key as AWS_ACCESS_KEY_ID, with its own AWS_SESSION_TOKEN; if its role was deleted, get a new session"
        }
        "InvalidClientTokenId" | "UnrecognizedClient" if access.ignores_role => {
            "AWS_ROLE_ARN counts only with AWS_WEB_IDENTITY_TOKEN_FILE, and if AWS_ENDPOINT_URL_STS names this server; or set \
             HOLDFAST_ROLE_ARN and HOLDFAST_WEB_IDENTITY_TOKEN_FILE, or an access key of this server"
        }
        _ => return None,
    })
}

/// Returns the kind of failure, and thus the exit code, for an error code.
pub(crate) fn kind_of(code: &str) -> Kind {
    match bare_code(code) {
        "QueueDoesNotExist" | "NonExistentQueue" | "ResourceNotFound" | "NotFound" => Kind::NotFound,
        "PurgeQueueInProgress"
        | "QueueDeletedRecently"
        | "QueueNameExists"
        | "QueueAlreadyExists"
        | "MessageNotInflight"
        | "TopicLimitExceeded"
        | "SubscriptionLimitExceeded"
        | "OverLimit" => Kind::Precondition,
        "InvalidClientTokenId"
        | "SignatureDoesNotMatch"
        | "AccessDenied"
        | "AuthorizationError"
        | "MissingAuthenticationToken"
        | "InvalidSecurity"
        | "ExpiredToken"
        | "RequestExpired"
        | "UnrecognizedClient"
        | "InvalidSignature"
        | "IncompleteSignature" => Kind::Auth,
        "ServiceUnavailable" | "Throttling" | "RequestThrottled" | "InternalFailure" | "Throttled"
        | "InternalError" => Kind::Unavailable,
        // The server has not fetched the issuer's keys yet.
        "IDPCommunicationError" => Kind::Unavailable,
        // Error codes of AWS and other servers, and HTTP statuses from a proxy that is throttling or whose backend is
        // down.
        "KmsThrottled"
        | "KMS.Throttling"
        | "RequestLimitExceeded"
        | "InternalServerError"
        | "HTTP 429"
        | "HTTP 502"
        | "HTTP 503"
        | "HTTP 504" => Kind::Unavailable,
        "InvalidParameterValue"
        | "InvalidParameter"
        | "ParameterValueInvalid"
        | "ValidationError"
        | "InvalidAttributeName"
        | "InvalidAttributeValue"
        | "InvalidBatchEntryId"
        | "InvalidMessageContents"
        | "InvalidAddress"
        | "MissingParameter"
        | "MissingRequiredParameter"
        | "ReceiptHandleIsInvalid"
        | "BatchRequestTooLong"
        | "RequestEntityTooLarge"
        | "Serialization"
        | "MalformedInput"
        | "UnsupportedOperation" => Kind::Usage,
        _ => Kind::Failed,
    }
}

fn hint_of_reason(reason: Reason, call: &CallInput) -> String {
    let queue = word(call.queue(), "QUEUE");
    let topic = word(call.topic(), "TOPIC");
    match reason {
        Reason::Suspended => "ask an operator to resume the account: holdfast tenant resume ACCOUNT".to_owned(),
        Reason::Protected => format!("end the protection first: holdfast queue set {queue} --unprotect"),
        Reason::PolicyDenied => "remove the Deny statement from the access policy of the queue or topic".to_owned(),
        Reason::FeatureLevel => "upgrade the remaining nodes, then try again".to_owned(),
        Reason::Starting => "wait until the server is ready: holdfast health --ready".to_owned(),
        Reason::Share => "slow down or consume messages; `holdfast doctor` shows an operator the option that raises this limit".to_owned(),
        Reason::AlreadyExists if call.endpoint.is_some() => {
"change the existing subscription: holdfast sub set --help".to_owned()
        }
        Reason::AlreadyExists => format!("compare its settings: holdfast topic show {topic}"),
        Reason::TaskRunning => format!("wait for the running redrive, or cancel it: holdfast redrive cancel {queue}"),
        Reason::NoSuchPath => UNKNOWN_PATH_HINT.to_owned(),
    }
}

fn hint_of_code(code: &str, parameter: Option<&str>, input: &Value) -> String {
    let call = CallInput::read(input);
    let queue = word(call.queue(), "QUEUE");

    let hint = match code {
        "ExpiredToken" => {
            "renew the temporary key and its session token, then try again; at a Holdfast server, HOLDFAST_ROLE_ARN with \
             HOLDFAST_WEB_IDENTITY_TOKEN_FILE does that by itself"
        }
        "IDPCommunicationError" => {
            "try again in a moment; operators can see why the issuer's keys are missing: holdfast role issuers"
        }
        "RequestExpired" => "synchronize the clocks of this machine and the server with NTP: holdfast doctor",
        "QueueNameExists" | "QueueAlreadyExists" => {
            return format!(
                "compare its settings with `holdfast queue show {queue}`; to change them, see holdfast queue set --help"
            );
        }
        "QueueDeletedRecently" | "PurgeQueueInProgress" => "wait up to 60 seconds, then try again",
        "InvalidAction" => {
            "use a server that has this action, such as Holdfast in the version of this command"
        }
        "InvalidAttributeName" => return valid_values::attribute_name_hint(&call),
        "InvalidMessageContents" => "remove the character, or encode the body as base64",
        "ReceiptHandleIsInvalid" => return format!("use a handle printed by `holdfast receive {queue}`"),
        "NotFound" => "list the topics: holdfast topic list",
        "OverLimit" if call.max_number_of_messages.is_some() => {
            "delete messages that are in flight, or wait for their visibility timeout"
        }
        "OverLimit" if call.queue_url.is_some() => "stay within the limit named in the cause",
        "OverLimit" | "TopicLimitExceeded" => {
            "delete queues, or ask an operator to raise the limit: `holdfast tenant set-quota ACCOUNT --max-queues N`, or the server's broker.queues_max"
        }
        "SubscriptionLimitExceeded" => "delete subscriptions that are no longer needed",
        "AccessDenied" | "AuthorizationError" => {
            "use a key that has this permission; operators can see the scopes with `holdfast key list --tenant ACCOUNT`"
        }
        "RequestThrottled" | "Throttled" => {
            "slow down or consume messages, or ask an operator to raise the limit: holdfast tenant set-quota --help"
        }
        _ => hint_of_kind(kind_of(code), parameter.unwrap_or_default(), input),
    };

    hint.to_owned()
}

fn hint_of_kind(kind: Kind, parameter: &str, input: &Value) -> &'static str {
    match kind {
        // A server without SNS accepts only signatures for SQS.
        Kind::Auth if parameter == "Service" => "use an endpoint that serves SNS; this one serves only SQS",
        Kind::Auth => {
            "set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION for an access key of this server; operators create \
             keys with `holdfast key create --tenant ACCOUNT`"
        }
        Kind::Unavailable => "try again in a moment",
        Kind::Precondition => "wait and try again, or resolve the cause",
        Kind::Usage => valid_values::parameter_hint(parameter, input),
        Kind::NotFound => "list the queues: holdfast queue list",
        Kind::Failed | Kind::Partial | Kind::Damage | Kind::Interrupted | Kind::DryRun => {
            "check the server's log"
        }
    }
}

/// Returns the name at the end of a URL or ARN, or else the placeholder, quoted for a shell.
fn word(address: Option<&str>, placeholder: &str) -> String {
    quote(address.map_or(placeholder, last_name)).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_code_means_the_same_in_both_protocols() {
        for (codes, kind) in [
            (
                ["QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue"],
                Kind::NotFound,
            ),
            (
                [
                    "PurgeQueueInProgress",
                    "AWS.SimpleQueueService.PurgeQueueInProgress",
                ],
                Kind::Precondition,
            ),
            (
                ["InvalidParameterValueException", "InvalidParameterValue"],
                Kind::Usage,
            ),
            (
                ["MissingRequiredParameterException", "MissingParameter"],
                Kind::Usage,
            ),
            (["AccessDeniedException", "AccessDenied"], Kind::Auth),
            (
                ["ServiceUnavailableException", "ServiceUnavailable"],
                Kind::Unavailable,
            ),
            (["Unheard", "UnheardException"], Kind::Failed),
        ] {
            for code in codes {
                assert_eq!(kind_of(code), kind, "{code}");
            }
        }
    }

    #[test]
    fn a_server_without_topics_is_not_taken_for_a_wrong_key() {
        let message = "Credential should be scoped to correct service: 'sqs'.";
        let failure = failure_of("", "SignatureDoesNotMatch", None, message, &Value::Null);
        assert!(failure.hint.contains("serves only SQS"));
    }

    #[test]
    fn a_hint_names_what_is_taken() {
        let check = |code: &str, message: &str, attributes: Value, expected: &str| {
            let hint = failure_of("", code, None, message, &json!({ "Attributes": attributes })).hint;
            assert!(hint.contains(expected), "{hint}");
        };
        let value = "InvalidAttributeValue";
        let name = "InvalidAttributeName";
        check(
            value,
            "Invalid value for the parameter VisibilityTimeout.",
            json!({ "VisibilityTimeout": "999999" }),
            "0s to 12h",
        );
        check(
            name,
            "",
            json!({ "Visibilitytimeout": "3" }),
            "did you mean VisibilityTimeout?",
        );
        check(name, "", json!({ "Colour": "3" }), "RedrivePolicy");
        check(value, "Something else.", json!({}), "named in the cause");
    }
}
