//! What a refusal of SQS or SNS means to the one who asked: how the verb ends, and what to try.

use serde_json::Value;

use crate::display::suggestion::suggestion;
use crate::invocation::failure::Kind;

/// What to try when a server does not know a REST call.
pub(crate) const NO_JOBS_OR_TOPICS: &str =
    "upgrade the server if its version has no jobs and topics; behind a proxy, check that all paths reach it";

/// What a parameter may be, by a word of the message that refuses it.
const ALLOWED: [(&str, &str); 17] = [
    ("nested filter policy", "look at the body instead: --scope body"),
    (
        "FilterPolicy",
        r#"write an SNS filter policy, such as --filter '{"kind": ["paid"]}'"#,
    ),
    (
        "Topic Name",
        "a name has 1 to 256 letters, digits, hyphens and underscores; a FIFO topic's name ends with .fifo",
    ),
    ("VisibilityTimeout", "use a visibility timeout of 0s to 12h"),
    ("DelaySeconds", "use a delay of 0s to 15m"),
    ("WaitTimeSeconds", "use a wait time of 0s to 20s"),
    ("MessageRetentionPeriod", "use a retention of 60s to 14d"),
    (
        "MaximumMessageSize",
        "use a maximum message size of 1024 to 1048576 bytes",
    ),
    ("MaxNumberOfMessagesPerSecond", "use a rate of 1/s to 500/s"),
    ("maxReceiveCount", "use a maximum of 1 to 1000 receives"),
    (
        "Dead Letter Queue",
        "use a queue that others have as their DLQ; for the DLQ of a subscription: holdfast move DLQ QUEUE",
    ),
    (
        "ReceiptHandle",
        "receive the message again, and use the new handle",
    ),
    ("receipt handle", "use a handle printed by `holdfast receive`"),
    ("MessageBody", "add a message body: --body"),
    ("MessageGroupId", "add a message group: --group"),
    ("MessageDeduplicationId", "add a deduplication id: --dedup"),
    (
        "alphanumeric",
        "a name has 1 to 80 letters, digits, hyphens and underscores; a FIFO queue's name ends with .fifo",
    ),
];
/// The settings of a queue.
const ATTRIBUTES: [&str; 15] = [
    "ContentBasedDeduplication",
    "DeduplicationScope",
    "DelaySeconds",
    "FifoQueue",
    "FifoThroughputLimit",
    "KmsDataKeyReusePeriodSeconds",
    "KmsMasterKeyId",
    "MaximumMessageSize",
    "MessageRetentionPeriod",
    "Policy",
    "ReceiveMessageWaitTimeSeconds",
    "RedriveAllowPolicy",
    "RedrivePolicy",
    "SqsManagedSseEnabled",
    "VisibilityTimeout",
];

/// Returns how a verb ends that was refused with this code and message.
pub(crate) fn kind_of(code: &str, message: &str) -> Kind {
    // Both protocols have names of their own for some.
    let code = code.strip_prefix("AWS.SimpleQueueService.").unwrap_or(code);
    match code.strip_suffix("Exception").unwrap_or(code) {
        "QueueDoesNotExist" | "NonExistentQueue" | "ResourceNotFound" | "NotFound" => Kind::NotFound,
        "PurgeQueueInProgress"
        | "QueueDeletedRecently"
        | "QueueNameExists"
        | "QueueAlreadyExists"
        | "MessageNotInflight"
        | "TopicLimitExceeded"
        | "SubscriptionLimitExceeded"
        | "OverLimit" => Kind::Precondition,
        "InvalidParameter" if message.contains("already exists") => Kind::Precondition,
        "InvalidParameterValue" if message.contains("already a task running") => Kind::Precondition,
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
        // Codes of AWS and other servers, and the answers of a proxy whose server is away.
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

/// Whether the key is valid, but may not do this.
pub(crate) fn is_denied(code: &str) -> bool {
    code.starts_with("AccessDenied") || code == "AuthorizationError"
}

/// Returns what to try. `input` is that of the call.
pub(crate) fn hint_of(code: &str, message: &str, input: &Value) -> String {
    let hint = match kind_of(code, message) {
        _ if code.starts_with("ExpiredToken") => {
            "renew the temporary key and its session token, then try again"
        }
        _ if code == "RequestExpired" => {
            "synchronize the clocks of this machine and the server with NTP: holdfast doctor"
        }
        _ if ["QueueNameExists", "QueueAlreadyExists"].contains(&code) => {
            "change the existing queue: holdfast queue set"
        }
        // A server without SNS takes only signatures for SQS.
        _ if message.contains("correct service: 'sqs'") => "upgrade the server: its version has no topics",
        _ if code == "InvalidAction" && message.contains("GetCallerIdentity") => {
            "give only the name, or upgrade the server"
        }
        _ if code == "InvalidAction" => "upgrade the server: its version has no topics, or not this action",
        _ if message.contains("feature level") => "upgrade the remaining nodes, then try again",
        _ if message.contains("suspended") => "ask an operator to resume the account: holdfast tenant resume",
        _ if message.contains("Topic already exists") => "compare its settings: holdfast topic show",
        _ if message.contains("Subscription already exists") => "change the existing one: holdfast sub set",
        _ if code == "NotFound" => "list the topics: holdfast topic list",
        _ if code == "OverLimit" || code == "TopicLimitExceeded" => {
            "delete queues, or ask an operator to raise the limit: holdfast tenant set-quota --max-queues, or the server's broker.queues_max"
        }
        _ if message.contains("explicit deny in a resource-based policy") => {
            "change the policy of the queue or topic; for a protected queue: holdfast queue set QUEUE --unprotect"
        }
        _ if is_denied(code) => {
            "use a key that may do this; operators can see the scopes with `holdfast key list --tenant ACCOUNT`"
        }
        _ if message.contains("has its share of") => {
            "slow down or consume messages; `holdfast doctor` shows an operator the option that raises this limit"
        }
        _ if code == "RequestThrottled" || code == "Throttled" => {
            "slow down or consume messages, or ask an operator to raise the limit: holdfast tenant set-quota"
        }
        Kind::Auth => {
            "set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION for an access key of this server; operators create \
             keys with `holdfast key create`"
        }
        Kind::Unavailable => "try again in a moment",
        Kind::Precondition => "wait and try again, or resolve the cause",
        Kind::Usage => return allowed(message, input),
        Kind::NotFound => "list the queues: holdfast queue list",
        Kind::Failed | Kind::Partial | Kind::Damage | Kind::Interrupted | Kind::DryRun => {
            "check the server's log"
        }
    };
    hint.to_owned()
}

/// Says what would be taken instead, as far as that is known.
fn allowed(message: &str, input: &Value) -> String {
    let named = input["Attributes"].as_object().into_iter().flatten();
    let mut unknown = named
        .map(|(name, _)| name.as_str())
        .filter(|name| !ATTRIBUTES.contains(name));
    if let Some(unknown) = unknown.next() {
        return match suggestion(unknown, ATTRIBUTES) {
            Some(near) => format!("did you mean {near}?"),
            None => format!("a queue has these settings: {}", ATTRIBUTES.join(", ")),
        };
    }
    let hint = ALLOWED.iter().find(|(word, _)| message.contains(word));
    let hint = hint.map_or("correct the value named in the cause", |(_, hint)| hint);
    hint.to_owned()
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
                assert_eq!(kind_of(code, ""), kind, "{code}");
            }
        }
    }

    #[test]
    fn a_server_without_topics_is_not_taken_for_a_wrong_key() {
        let message = "Credential should be scoped to correct service: 'sqs'.";
        assert!(hint_of("SignatureDoesNotMatch", message, &Value::Null).contains("upgrade the server"));
    }

    #[test]
    fn a_hint_names_what_is_taken() {
        let check = |message: &str, attributes: Value, expected: &str| {
            let hint = hint_of(
                "InvalidAttributeValue",
                message,
                &json!({ "Attributes": attributes }),
            );
            assert!(hint.contains(expected), "{hint}");
        };
        let long = json!({ "VisibilityTimeout": "999999" });
        check(
            "Invalid value for the parameter VisibilityTimeout.",
            long,
            "0s to 12h",
        );
        check(
            "Unknown Attribute",
            json!({ "Visibilitytimeout": "3" }),
            "did you mean VisibilityTimeout?",
        );
        check("Unknown Attribute", json!({ "Colour": "3" }), "RedrivePolicy");
        check("Something else.", json!({}), "named in the cause");
    }
}
