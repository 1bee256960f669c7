//! The only place that interprets error messages. This is needed when a response has no structured reason: responses of
//! AWS, and batch entries and dry runs, which have no headers of their own.
//!
//! Messages quote user-supplied names and values, so searching a message for a word is unreliable. Each rule instead
//! matches the error code, and the fixed start or end of the message.

use http::HeaderMap;
use types::Reason;

/// Returns the reason of an error: the reason in the response header, or else the reason that the code and the message
/// imply.
pub fn reason_of(headers: Option<&HeaderMap>, code: &str, message: &str) -> Option<Reason> {
    if let Some(named) = headers.and_then(|headers| headers.get(Reason::HEADER)) {
        return Reason::from_name(named.to_str().ok()?);
    }

    let message = without_part(message);
    let starts = |start: &str| message.starts_with(start);
    match bare_code(code) {
        "AccessDenied" if starts("This queue is protected") => Some(Reason::Protected),
        "AccessDenied" | "AuthorizationError" => message
            .ends_with(" with an explicit deny in a resource-based policy")
            .then_some(Reason::PolicyDenied),
        "unavailable" => starts("The feature level of the cluster ").then_some(Reason::FeatureLevel),
        "InvalidParameter" => {
            let (subject, _) = sns_detail(message)?.split_once(" already exists")?;
            ["Topic", "Tags Reason: Topic", "Subscription", "Statement"]
                .contains(&subject)
                .then_some(Reason::AlreadyExists)
        }
        "InvalidParameterValue" => starts("There is already a task running").then_some(Reason::TaskRunning),
        "not_found" => ["there is no such path", "There is no such path."]
            .contains(&message)
            .then_some(Reason::NoSuchPath),
        _ => None,
    }
}

/// Returns whether an error means that a temporary key has expired or is no longer known.
pub(crate) fn refuses_session(code: &str, message: &str) -> bool {
    match bare_code(code) {
        "ExpiredToken" | "InvalidClientTokenId" | "UnrecognizedClient" => true,
        // The plain HTTP API uses one code for all errors about credentials and permissions.
        "access_denied" => message.starts_with("The security token included in the request is "),
        _ => false,
    }
}

/// Returns an error code without the Query protocol's prefix (`AWS.SimpleQueueService.`) and the JSON protocol's suffix
/// (`Exception`).
pub fn bare_code(code: &str) -> &str {
    let code = code.strip_prefix("AWS.SimpleQueueService.").unwrap_or(code);
    code.strip_suffix("Exception").unwrap_or(code)
}

/// Table from message prefix to parameter name, for AWS errors that do not name their parameter in the usual position.
const PARAMETERS: [(&str, &str); 25] = [
    ("Can only include alphanumeric", "QueueName"),
    ("The name of a FIFO queue", "QueueName"),
    ("Topic Name", "Name"),
    ("Source queue must be configured", "SourceArn"),
    ("The queue should either have", "MessageDeduplicationId"),
    ("The topic should either have", "MessageDeduplicationId"),
    ("The MessageGroupId parameter", "MessageGroupId"),
    ("Filter policy scope MessageAttributes", "FilterPolicyScope"),
    ("Message (user) attribute name ", "MessageAttributeName"),
    ("Message attribute name", "MessageAttributeName"),
    ("Invalid message attribute name", "MessageAttributeName"),
    ("Invalid non-alphanumeric character", "MessageAttributeName"),
    ("You can't use message attribute names", "MessageAttributeName"),
    ("Can't cast the value of message", "MessageAttributeValue"),
    ("Could not cast message attribute", "MessageAttributeValue"),
    ("The type of message (user) attribute", "MessageAttributeValue"),
    ("Number of message attributes", "MessageAttributes"),
    ("Too many tags", "Tags"),
    (
        "One or more parameters are invalid. Reason: Message must",
        "MessageBody",
    ),
    ("Empty message", "Message"),
    ("SQS endpoint ARN", "Endpoint"),
    ("Invalid parameter: Endpoint ", "Endpoint"),
    ("Invalid protocol type", "Protocol"),
    ("The MessageDeduplicationId parameter", "MessageDeduplicationId"),
    ("Invalid attribute value was passed in", "MessageAttributeValue"),
];

/// Returns the parameter that a validation error is about, so that the caller can choose a hint. AWS errors have no
/// field for the parameter.
///
/// Returns `Service` if the error is about the service name in the signature's credential scope.
pub fn parameter_of<'a>(code: &str, message: &'a str) -> Option<&'a str> {
    let first_word = |text: &'a str| text.split([' ', '.', ':']).next();
    let after = |start: &str| message.strip_prefix(start).and_then(first_word);
    let listed = |text: &str| {
        let found = PARAMETERS.iter().find(|(start, _)| text.starts_with(start));
        found.map(|(_, parameter)| *parameter)
    };
    // The value precedes the parameter name and may itself contain " for parameter ", so search from the end.
    let of_value = |text: &'a str| first_word(text.strip_prefix("Value")?.rsplit_once(" for parameter ")?.1);

    match bare_code(code) {
        "MissingParameter" | "MissingRequiredParameter" => after("The request must contain the parameter "),
        "InvalidAttributeValue" => after("Invalid value for the parameter "),
        "InvalidParameterValue" | "ParameterValueInvalid" => listed(message).or_else(|| of_value(message)),
        "InvalidParameter" => {
            let detail = sns_detail(message)?;
            listed(detail)
                .or_else(|| of_value(detail))
                .or_else(|| first_word(detail))
        }
        "SignatureDoesNotMatch" | "InvalidSignature" => {
            after("Credential should be scoped to correct service: 'sqs'").and(Some("Service"))
        }
        _ => None,
    }
}

/// Returns the JSON pointer of the field that an error of the job API or the plain HTTP API is about.
pub fn field_of(code: &str, message: &str) -> Option<String> {
    if code != "invalid" {
        return None;
    }

    let inner = without_part(message);
    let named = if let Some(rest) = inner.strip_prefix("The body is not valid: ") {
        rest.split_once(": ")?.0
    } else if let Some(parameter) = parameter_of("InvalidParameterValue", inner) {
        match parameter {
            "MessageGroupId" => "group",
            other => other,
        }
    } else {
        let (first, rest) = inner.split_once(' ')?;
        (rest.starts_with("must be ") || rest.starts_with("is not valid: ")).then_some(first)?
    };

    let is_in_path = |byte: u8| byte.is_ascii_lowercase() || matches!(byte, b'_' | b'.');
    if !named.bytes().all(is_in_path) {
        return None;
    }

    let path = named.replace('.', "/");
    let job = message
        .strip_prefix("jobs[")
        .and_then(|rest| rest.split_once("]: "));
    Some(match job {
        Some((index, _)) => format!("/jobs/{index}/{path}"),
        None => format!("/{path}"),
    })
}

/// Returns an error message of SQS or SNS without the prefixes that say only that a parameter is invalid.
pub fn without_aws_prefix(message: &str) -> &str {
    let of_sqs = message.strip_prefix("One or more parameters are invalid. Reason: ");
    sns_detail(message).or(of_sqs).unwrap_or(message)
}

/// Returns the part of an error message that describes the fault within a filter policy or a cron expression.
pub fn detail_of(message: &str) -> &str {
    let message = without_aws_prefix(message);
    let of_cron = || Some(message.split_once("@daily (")?.1.rsplit_once("). Example: ")?.0);
    message
        .strip_prefix("FilterPolicy: ")
        .or_else(of_cron)
        .unwrap_or(message)
}

/// Strips the `jobs[3]: ` style prefix that the job API adds to an error about one job of a batch.
fn without_part(message: &str) -> &str {
    let inner = message
        .strip_prefix("jobs[")
        .and_then(|rest| rest.split_once("]: "));
    inner.map_or(message, |(_, inner)| inner)
}

fn sns_detail(message: &str) -> Option<&str> {
    let detail = message.strip_prefix("Invalid parameter: ")?;
    Some(detail.strip_prefix("Attributes Reason: ").unwrap_or(detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Errors without a reason header, as `REASON CODE SENTENCE`. Long sentences are cut.
    const ERRORS: &str = "\
policy_denied AccessDenied User: u is not authorized to perform: sqs:purgequeue on resource: suspended with an explicit deny in a resource-based policy
protected AccessDenied This queue is protected: q cannot be purged or deleted
feature_level unavailable jobs[2]: The feature level of the cluster is too low
already_exists InvalidParameter Invalid parameter: Tags Reason: Topic already exists with different tags
already_exists InvalidParameter Invalid parameter: Attributes Reason: Subscription already exists with different attributes
task_running InvalidParameterValueException There is already a task running. Only one active task is allowed
no_such_path not_found there is no such path";

    #[test]
    fn an_error_without_a_header_needs_both_its_code_and_its_sentence() {
        for line in ERRORS.lines() {
            let (name, rest) = line.split_once(' ').unwrap();
            let (code, message) = rest.split_once(' ').unwrap();
            assert_eq!(
                reason_of(None, code, message),
                Some(Reason::from_name(name).unwrap()),
                "{line}"
            );
            assert_eq!(reason_of(None, "InvalidAttributeName", message), None, "{line}");
            let quoted = format!("Invalid parameter: Value {message} is invalid.");
            assert_eq!(reason_of(None, code, &quoted), None, "{line}");
        }
    }

    #[test]
    fn the_header_overrides_the_sentence() {
        for (name, expected) in [("share", Some(Reason::Share)), ("of_a_later_version", None)] {
            let mut headers = HeaderMap::new();
            headers.insert(Reason::HEADER, name.parse().unwrap());
            assert_eq!(
                reason_of(Some(&headers), "not_found", "there is no such path"),
                expected
            );
        }
    }

    #[test]
    fn an_error_of_the_job_api_points_to_its_field() {
        for (message, expected) in [
            ("rate.jobs must be from 1 to 1000000.", Some("/rate/jobs")),
            ("from is not valid: it has no unit.", Some("/from")),
            ("The body is not valid: kind: invalid type", Some("/kind")),
            (
                "jobs[1]: Value a b for parameter MessageGroupId is invalid.",
                Some("/jobs/1/group"),
            ),
            ("The payload must be base64.", None),
        ] {
            assert_eq!(field_of("invalid", message).as_deref(), expected, "{message}");
        }
    }

    #[test]
    fn the_detail_of_a_cron_error_leaves_out_the_rule() {
        let message = "cron must be five fields (minute) or a name such as @daily (no hour 25). Example: x";
        assert_eq!(detail_of(message), "no hour 25");
    }

    #[test]
    fn a_quoted_value_does_not_pass_for_the_parameter() {
        let message = "Value x for parameter DelaySeconds for parameter MessageGroupId is invalid.";
        assert_eq!(
            parameter_of("InvalidParameterValue", message),
            Some("MessageGroupId")
        );
        assert_eq!(
            parameter_of("InvalidParameterValue", "No queue DelaySeconds."),
            None
        );
    }
}
