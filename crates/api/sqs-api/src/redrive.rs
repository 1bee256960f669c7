//! The two JSON documents about dead-letter queues: RedrivePolicy and RedriveAllowPolicy.
//!
//! Both are accepted in the various forms that clients send, and shown in one canonical form. The existence of a
//! dead-letter queue is checked when a policy is set, to give the caller an early error, and again by the state machine
//! when the policy is used.

use std::borrow::Cow;

use api_core::{ApiError, ApiOptions};
use queue_core::{RedrivePolicy, attributes::AttributeName};
use serde::{Deserialize, Serialize};
use topics::{Arns, Leniency};
use types::{QueueArn, QueueKey, limits};

/// Maximum number of queues that a RedriveAllowPolicy can name.
const SOURCE_QUEUES_MAX: usize = 10;

/// Reads a RedrivePolicy for the queue `source`.
pub(crate) fn parse_policy(
    text: &str,
    source: &QueueKey,
    options: &ApiOptions,
) -> Result<RedrivePolicy, ApiError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Document {
        dead_letter_target_arn: Option<String>,
        max_receive_count: Option<serde_json::Value>,
    }

    check_length(text, AttributeName::RedrivePolicy)?;
    let invalid = |reason: &str| ApiError::invalid_value(text, AttributeName::RedrivePolicy.as_str(), reason);
    let document: Document =
        serde_json::from_str(text).map_err(|_| invalid("Redrive policy is not a valid JSON map."))?;

    let missing = |name: &str| {
        invalid(&format!(
            "Redrive policy does not contain mandatory attribute: {name}."
        ))
    };
    let arn = document
        .dead_letter_target_arn
        .ok_or_else(|| missing("deadLetterTargetArn"))?;
    let count = document
        .max_receive_count
        .ok_or_else(|| missing("maxReceiveCount"))?;

    // The count may be a JSON number or a numeric string.
    let count = count.as_str().map_or_else(|| count.to_string(), str::to_owned);
    let max_receive_count = count
        .parse()
        .ok()
        .filter(|count| limits::MAX_RECEIVE_COUNT.contains(count));
    let max_receive_count = max_receive_count.ok_or_else(|| {
        invalid(&format!(
            "Invalid value for maxReceiveCount: {count}, valid values are from 1 to 1000 both inclusive."
        ))
    })?;

    let arn = arn
        .parse::<QueueArn>()
        .ok()
        .filter(|arn| arn.key.tenant == source.tenant);
    let arn = arn.ok_or_else(|| invalid("Invalid value for deadLetterTargetArn."))?;
    if !options.is_here(&arn.region) {
        return Err(invalid(
            "Dead-letter target must be in same region as the source.",
        ));
    }

    let dead_letter_queue = arn.key;
    if dead_letter_queue.name.is_fifo() != source.name.is_fifo()
        && !options
            .leniencies()
            .allow(Leniency::DeadLettersOfOtherType, source)
    {
        // The doubled full stop is deliberate: AWS's message has it too.
        return Err(invalid(
            "Dead-letter queue must be same type of queue as the source..",
        ));
    }

    Ok(RedrivePolicy {
        dead_letter_queue,
        max_receive_count,
    })
}

/// Rejects an oversized policy. Call this before parsing, which can use a hundred times as much memory as the text.
fn check_length(text: &str, name: AttributeName) -> Result<(), ApiError> {
    if text.len() <= limits::POLICY_BYTES_MAX {
        return Ok(());
    }
    Err(ApiError::InvalidAttributeValue(format!(
        "Invalid value for the parameter {}. Reason: It is longer than {} bytes.",
        name.as_str(),
        limits::POLICY_BYTES_MAX
    )))
}

/// Returns the canonical text of a RedrivePolicy, so that tools that compare policies see no spurious difference.
pub(crate) fn policy_text<'a>(policy: &RedrivePolicy, arns: impl Into<Arns<'a>>) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Document {
        dead_letter_target_arn: String,
        max_receive_count: u32,
    }
    let document = Document {
        dead_letter_target_arn: arns.into().queue(&policy.dead_letter_queue),
        max_receive_count: policy.max_receive_count,
    };
    serde_json::to_string(&document).expect("a text and a number")
}

/// A RedriveAllowPolicy: the rule for which queues may use a queue as their dead-letter queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct AllowPolicy<'a> {
    redrive_permission: Permission,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    source_queue_arns: Vec<Cow<'a, str>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Permission {
    AllowAll,
    DenyAll,
    ByQueue,
}

/// Returns a stored RedriveAllowPolicy, with stored queue names replaced by the names that the client uses.
pub(crate) fn allow_policy_text(stored: &str, arns: Arns<'_>) -> String {
    let shown = |part: &str| {
        let arn = arns.regions.and_then(|_| part.parse::<QueueArn>().ok())?;
        let region = &arn.region;
        Some(Arns { region, ..arns }.queue(&arn.key))
    };
    let parts = stored
        .split('"')
        .map(|part| shown(part).unwrap_or_else(|| part.to_owned()));
    parts.collect::<Vec<_>>().join("\"")
}

/// Parses a RedriveAllowPolicy and returns its canonical text, which is the form that `QueueAttributes::admits`
/// expects.
pub(crate) fn parse_allow_policy(text: &str, options: &ApiOptions) -> Result<String, ApiError> {
    check_length(text, AttributeName::RedriveAllowPolicy)?;

    let name = AttributeName::RedriveAllowPolicy.as_str();
    let unsupported = || {
        ApiError::InvalidAttributeValue(format!(
            "Invalid value for the parameter {name}. Reason: Amazon SQS can't create the redrive allow policy, as it\u{2019}s in an \
             unsupported format."
        ))
    };
    let invalid = |reason: &str| {
        let reason = format!("Amazon SQS can't create the redrive allow policy. {reason}");
        ApiError::invalid_value(text, name, &reason)
    };

    let policy: AllowPolicy<'_> = serde_json::from_str(text).map_err(|_| unsupported())?;
    let count = policy.source_queue_arns.len();
    match policy.redrive_permission {
        Permission::ByQueue if count == 0 => {
            return Err(invalid(
                "When you specify the byQueue permission type, you must also specify one or more sourceQueueArns values.",
            ));
        }
        Permission::ByQueue if count > SOURCE_QUEUES_MAX => {
            return Err(invalid(&format!(
                "The maximum number of source queue ARNs you can specify is {SOURCE_QUEUES_MAX}."
            )));
        }
        Permission::AllowAll | Permission::DenyAll if count > 0 => {
            return Err(invalid(
                "To specify one or more source queue ARNs, you must set redrivePermission to byQueue.",
            ));
        }
        Permission::AllowAll | Permission::DenyAll | Permission::ByQueue => {}
    }

    for arn in &policy.source_queue_arns {
        let arn: QueueArn = arn.parse().map_err(|_| unsupported())?;
        if !options.is_here(&arn.region) {
            return Err(invalid(
                "All source queue ARNs must be in the same region as the current SQS queue.",
            ));
        }
    }

    Ok(serde_json::to_string(&policy).expect("texts and a word"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use queue_core::QueueAttributes;
    use types::TenantId;

    use super::*;

    fn key(name: &str) -> QueueKey {
        QueueKey {
            tenant: TenantId::DEV,
            name: name.parse().unwrap(),
        }
    }

    fn options(is_dev: bool) -> ApiOptions {
        ApiOptions {
            region: "us-east-1".parse().unwrap(),
            assumes_encryption: true,
            public_url: None,
            is_https: false,
            requests_per_tenant_max: None,
            requests_max: None,
            emulation: Default::default(),
            topics: Default::default(),
            is_dev,
        }
    }

    /// Checks a policy of queue `q` against its canonical text, or against a part of the refusal.
    fn check(text: &str, expected: Result<&str, &str>) {
        let parsed = parse_policy(text, &key("q"), &options(false));
        match (parsed, expected) {
            (Ok(policy), Ok(canonical)) => {
                assert_eq!(policy_text(&policy, &options(false).region), canonical)
            }
            (Err(ApiError::InvalidParameterValue(message)), Err(part)) => {
                assert!(message.contains(part), "{text}: {message}");
            }
            (parsed, expected) => panic!("{text}: {parsed:?} instead of {expected:?}"),
        }
    }

    #[test]
    fn a_long_policy_is_refused_before_it_is_parsed() {
        let text = "[".repeat(limits::POLICY_BYTES_MAX + 1);
        for error in [
            parse_policy(&text, &key("q"), &options(false)).err(),
            parse_allow_policy(&text, &options(false)).err(),
        ] {
            assert!(
                matches!(error, Some(ApiError::InvalidAttributeValue(message)) if message.contains("longer than"))
            );
        }
    }

    #[test]
    fn a_redrive_policy_has_one_canonical_form() {
        let canonical =
            r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:d","maxReceiveCount":5}"#;
        check(canonical, Ok(canonical));
        check(
            r#" {"maxReceiveCount":"5", "deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:d"}"#,
            Ok(canonical),
        );
        let of = |arn: &str, count: &str| {
            format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":{count}}}"#)
        };
        let own = "arn:aws:sqs:us-east-1:000000000000:d";
        for count in ["0", "1001", "\"x\"", "-1", "1.5", "true", "[]"] {
            check(&of(own, count), Err("maxReceiveCount"));
        }
        check(
            r#"{"maxReceiveCount":5}"#,
            Err("mandatory attribute: deadLetterTargetArn"),
        );
        check(
            &format!(r#"{{"deadLetterTargetArn":"{own}"}}"#),
            Err("mandatory attribute: maxReceiveCount"),
        );
        check("not json", Err("not a valid JSON map"));
        check("5", Err("not a valid JSON map"));
        check(
            &of("arn:aws:sqs:us-east-1:000000000000:d.fifo", "5"),
            Err("same type"),
        );
        check(
            &of("arn:aws:sqs:us-east-1:111111111111:d", "5"),
            Err("deadLetterTargetArn"),
        );
        check(
            &of("arn:aws:sqs:eu-west-1:000000000000:d", "5"),
            Err("deadLetterTargetArn"),
        );
        check(&of("d", "5"), Err("deadLetterTargetArn"));
        // The recordings set a queue as its own target.
        check(
            &of("arn:aws:sqs:us-east-1:000000000000:q", "5"),
            Ok(&of("arn:aws:sqs:us-east-1:000000000000:q", "5")),
        );
    }

    proptest! {
        #[test]
        fn no_text_makes_a_reader_panic_and_what_is_read_is_shown_as_what_is_read(
            text in prop_oneof![
                any::<String>(),
                r#"(\{|\}|\[|\]|"deadLetterTargetArn"|"maxReceiveCount"|"redrivePermission"|"sourceQueueArns"|"byQueue"|"arn:aws:sqs:us-east-1:000000000000:[a-z]"|:|,|[0-9]{1,4}|null| ){0,16}"#,
            ],
            count in "(\"[0-9]{1,5}\"|[0-9]{1,5}|-1|1e2|null|\\[\\])",
        ) {
            let options = options(false);
            let good = format!(r#"{{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:d","maxReceiveCount":{count}}}"#);
            for text in [&text, &good] {
                if let Ok(policy) = parse_policy(text, &key("q"), &options) {
                    let shown = policy_text(&policy, &options.region);
                    prop_assert_eq!(parse_policy(&shown, &key("q"), &options), Ok(policy));
                }
            }
            if let Ok(shown) = parse_allow_policy(&text, &options) {
                prop_assert_eq!(parse_allow_policy(&shown, &options), Ok(shown.clone()));
            }
        }
    }

    #[test]
    fn a_development_server_takes_any_region() {
        let text = r#"{"deadLetterTargetArn":"arn:aws:sqs:eu-west-1:000000000000:d","maxReceiveCount":5}"#;
        assert!(parse_policy(text, &key("q"), &options(true)).is_ok());
        assert!(parse_policy(text, &key("q"), &options(false)).is_err());
    }

    #[test]
    fn an_allow_policy_names_who_may_use_the_queue() {
        let by_queue =
            r#"{"redrivePermission":"byQueue","sourceQueueArns":["arn:aws:sqs:us-east-1:000000000000:q"]}"#;
        for (text, canonical, q_may) in [
            (
                r#"{"redrivePermission":"allowAll"}"#,
                Some(r#"{"redrivePermission":"allowAll"}"#),
                true,
            ),
            (
                r#"{ "redrivePermission" : "denyAll" }"#,
                Some(r#"{"redrivePermission":"denyAll"}"#),
                false,
            ),
            (by_queue, Some(by_queue), true),
            (r#"{"redrivePermission":"byQueue"}"#, None, false),
            (
                r#"{"redrivePermission":"byQueue","sourceQueueArns":["q"]}"#,
                None,
                false,
            ),
            (
                r#"{"redrivePermission":"denyAll","sourceQueueArns":["q"]}"#,
                None,
                false,
            ),
            (r#"{"redrivePermission":"other"}"#, None, false),
            ("{}", None, false),
            ("", None, false),
        ] {
            let parsed = parse_allow_policy(text, &options(false)).ok();
            assert_eq!(parsed.as_deref(), canonical, "{text}");
            if let Some(parsed) = parsed {
                let mut dead = QueueAttributes::defaults(false);
                dead.redrive_allow_policy = Some(parsed.into());
                assert_eq!(dead.admits(&key("q")), q_may, "{text}");
            }
        }
    }
}
