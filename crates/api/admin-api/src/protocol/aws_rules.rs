//! The rules behind the errors of SQS and SNS. AWS often names only a parameter, and the data port must keep that
//! wording, so the control port adds the rule.

use std::ops::RangeInclusive;

use api_core::{ApiError, OperatorRefusal};
use client::{bare_code, detail_of, parameter_of, without_aws_prefix};
use queue_core::{QueueError, Quota};
use types::{Reason, limits};

use crate::protocol::call_rules;
use crate::protocol::rule::Rule;

/// A rule and the English sentence that states the rule.
pub(super) type StatedRule = (Rule, String);

/// Returns the rule that an SQS or SNS action broke, if the rule is known.
pub(super) fn broken_by(refusal: &OperatorRefusal) -> Option<StatedRule> {
    let rule = refusal.reason.and_then(of_reason).or_else(|| of_quota(refusal));
    if rule.is_some() {
        return rule;
    }

    let sentence = without_aws_prefix(&refusal.message);
    if let Some(rule) = call_rules::of_sentence(sentence) {
        return Some((rule, sentence.to_owned()));
    }

    let code = bare_code(refusal.code);
    let detail = detail_of(&refusal.message);
    match parameter_of(code, &refusal.message) {
        // A message's delay has the same name as the queue's attribute.
        Some("DelaySeconds") if code == "InvalidParameterValue" => Some(message_delay()),
        // SNS also uses this parameter for the errors about a message's structure.
        Some("Message") if !matches!(detail, "Empty message" | "Message too long") => None,
        Some(attribute) if code == "InvalidAttributeValue" => of_range(attribute),
        Some(parameter) => of_policy(parameter, detail)
            .or_else(|| of_name(parameter))
            .or_else(|| of_message(parameter)),
        None => of_code(code),
    }
}

pub(super) fn stated(name: &'static str, sentence: impl Into<String>) -> StatedRule {
    (Rule::new(name), sentence.into())
}

fn of_reason(reason: Reason) -> Option<StatedRule> {
    let rules = [
        (
            Reason::Suspended,
            stated("suspended", "A suspended account cannot be used."),
        ),
        (
            Reason::TaskRunning,
            stated("move_running", "A queue runs one move at a time."),
        ),
        (
            Reason::AlreadyExists,
            stated(
                "exists",
                "A topic, subscription or statement that exists cannot be created with other settings.",
            ),
        ),
    ];
    rules
        .into_iter()
        .find_map(|(own, rule)| (own == reason).then_some(rule))
}

fn of_quota(refusal: &OperatorRefusal) -> Option<StatedRule> {
    let rules = [
        (
            Quota::Queues,
            "queue_quota",
            "A new queue must fit the account's limit of queues.",
        ),
        (
            Quota::Messages,
            "message_quota",
            "A new message must fit the account's limit of messages.",
        ),
        (
            Quota::Bytes,
            "byte_quota",
            "A new message must fit the account's limit of bytes.",
        ),
    ];
    rules.into_iter().find_map(|(quota, name, sentence)| {
        let error = ApiError::from(QueueError::QuotaExceeded(quota));
        (error.to_string() == refusal.message).then(|| stated(name, sentence))
    })
}

pub(super) fn of_code(code: &str) -> Option<StatedRule> {
    Some(match code {
        "NonExistentQueue" => stated("no_queue", "The account has no queue of this name."),
        "NotFound" => stated("no_topic", "The account has no such topic or subscription."),
        "QueueAlreadyExists" => (
            Rule::new("exists").at("/QueueName"),
            "A queue that exists cannot be created with other settings.".to_owned(),
        ),
        "QueueDeletedRecently" => {
            let seconds = limits::DELETED_NAME_WAIT_SECONDS;
            (
                Rule::new("name_reserved")
                    .with_range(&(0..=seconds))
                    .at("/QueueName"),
                format!("The name of a deleted queue stays reserved for {seconds} seconds."),
            )
        }
        "PurgeQueueInProgress" => {
            let seconds = limits::PURGE_WAIT_SECONDS;
            (
                Rule::new("purged_recently").with_range(&(0..=seconds)),
                format!("A queue can be purged once in {seconds} seconds."),
            )
        }
        "InvalidMessageContents" => (
            Rule::new("message_characters").at("/MessageBody"),
            "A message cannot contain control characters, except tabs and line endings.".to_owned(),
        ),
        "TopicLimitExceeded" => stated(
            "queue_quota",
            "A new topic must fit the account's limit of queues.",
        ),
        "ServiceUnavailable" => stated("unavailable", "The server cannot serve requests at the moment."),
        _ => return None,
    })
}

fn of_range(attribute: &str) -> Option<StatedRule> {
    let ranged = |noun: &str, range: RangeInclusive<u32>, unit: &str| {
        let sentence = format!("{noun} must be {} to {} {unit}.", range.start(), range.end());
        (Rule::new("range").with_range(&range), sentence)
    };

    let (rule, sentence) = match attribute {
        "VisibilityTimeout" => ranged("The visibility timeout", limits::VISIBILITY_SECONDS, "seconds"),
        "DelaySeconds" => ranged("The delay", limits::DELAY_SECONDS, "seconds"),
        "ReceiveMessageWaitTimeSeconds" => ranged("The wait time", limits::WAIT_SECONDS, "seconds"),
        "MessageRetentionPeriod" => ranged("The retention", limits::RETENTION_SECONDS, "seconds"),
        "MaximumMessageSize" => ranged("The maximum message size", limits::MESSAGE_BYTES, "bytes"),
        _ => return None,
    };
    Some((rule.at(format!("/Attributes/{attribute}")), sentence))
}

fn of_policy(attribute: &str, detail: &str) -> Option<StatedRule> {
    let (rule, sentence) = match attribute {
        "RedrivePolicy" => stated(
            "dead_letter_queue",
            "A redrive policy must name an existing queue of the same type and account, and for a queue 1 to 1000 receives.",
        ),
        "FilterPolicy" => (
            Rule::new("filter_policy").with_detail(detail),
            "A filter policy must be a JSON object whose keys have lists of conditions.".to_owned(),
        ),
        "FilterPolicyScope" => stated(
            "filter_scope",
            "A filter applies to MessageAttributes or MessageBody, and a nested filter policy only to the body.",
        ),
        _ => return None,
    };
    Some((rule.at(format!("/Attributes/{attribute}")), sentence))
}

fn of_name(parameter: &str) -> Option<StatedRule> {
    let named = |noun: &str, max: usize| {
        let sentence = format!(
            "A {noun}'s name has 1 to {max} letters, digits, hyphens and underscores, and ends with .fifo if the {noun} is FIFO."
        );
        (Rule::new("name").with_max(max), sentence)
    };

    let (rule, sentence) = match parameter {
        "QueueName" => named("queue", limits::QUEUE_NAME_BYTES_MAX),
        "Name" => named("topic", limits::TOPIC_NAME_BYTES_MAX),
        "Endpoint" => stated(
            "subscriber",
            "A subscriber is a queue or an http or https URL; FIFO queues need a FIFO topic, and URLs a standard topic.",
        ),
        _ => return None,
    };
    Some((rule.at(format!("/{parameter}")), sentence))
}

fn of_message(parameter: &str) -> Option<StatedRule> {
    const ID_MAX: usize = limits::GROUP_ID_BYTES_MAX;
    const ATTRIBUTES_MAX: usize = limits::MESSAGE_ATTRIBUTES_MAX;

    let (rule, sentence) = match parameter {
        "MessageBody" | "Message" => message_size(),
        "MessageGroupId" => (
            Rule::new("group").with_max(ID_MAX),
            format!(
                "A group has 1 to {ID_MAX} letters, digits and punctuation marks, and FIFO messages need one."
            ),
        ),
        "MessageDeduplicationId" => (
            Rule::new("deduplication_id").with_max(ID_MAX),
            format!(
                "Only FIFO messages have a deduplication id, of 1 to {ID_MAX} letters, digits and punctuation marks, and \
                 they need one without content-based deduplication."
            ),
        ),
        "MessageAttributeName" => stated(
            "attribute_name",
            "An attribute needs a unique name of letters, digits, hyphens, underscores and single inner periods, which does \
             not begin with AWS. or Amazon.",
        ),
        "MessageAttributeValue" => stated(
            "attribute_value",
            "An attribute needs a value of its type: String, Number or Binary.",
        ),
        "MessageAttributes" => (
            Rule::new("attribute_count").with_max(ATTRIBUTES_MAX),
            format!("A message has at most {ATTRIBUTES_MAX} attributes."),
        ),
        _ => return None,
    };

    let is_of_attribute = parameter.starts_with("MessageAttribute");
    let field = if is_of_attribute {
        "MessageAttributes"
    } else {
        parameter
    };
    Some((rule.at(format!("/{field}")), sentence))
}

pub(super) fn message_size() -> StatedRule {
    stated(
        "message_size",
        "A message needs a body, and must fit the maximum message size together with its attributes.",
    )
}

fn message_delay() -> StatedRule {
    let range = limits::DELAY_SECONDS;
    let sentence = format!(
        "A message of a standard queue can be delayed by {} to {} seconds.",
        range.start(),
        range.end()
    );
    (
        Rule::new("range").with_range(&range).at("/DelaySeconds"),
        sentence,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Errors as `RULE FIELD CODE SENTENCE`. Long sentences are cut.
    const ERRORS: &str = "\
name /Name InvalidParameter Invalid parameter: Topic Name
name /QueueName InvalidParameterValue Can only include alphanumeric characters, hyphens, or underscores.
range /Attributes/DelaySeconds InvalidAttributeValue Invalid value for the parameter DelaySeconds.
range /DelaySeconds InvalidParameterValue Value 901 for parameter DelaySeconds is invalid. Reason: Must be
dead_letter_queue /Attributes/RedrivePolicy InvalidParameterValue Value {} for parameter RedrivePolicy is invalid.
filter_policy /Attributes/FilterPolicy InvalidParameter Invalid parameter: Attributes Reason: FilterPolicy: failed
subscriber /Endpoint InvalidParameter Invalid parameter: SQS endpoint ARN
group /MessageGroupId MissingParameter The request must contain the parameter MessageGroupId.
attribute_value /MessageAttributes ParameterValueInvalid Could not cast message attribute 'n' value to number.
exists /QueueName QueueAlreadyExists A queue already exists with the same name";

    #[test]
    fn an_error_of_aws_gets_its_rule_and_field() {
        for line in ERRORS.lines() {
            let parts: Vec<_> = line.splitn(4, ' ').collect();
            let refusal = OperatorRefusal {
                status: 400,
                code: parts[2],
                message: parts[3].to_owned(),
                reason: None,
            };

            let (rule, _) = broken_by(&refusal).unwrap();
            assert_eq!(rule.name, parts[0], "{line}");
            assert_eq!(rule.field.as_deref(), Some(parts[1]), "{line}");
        }
    }
}
