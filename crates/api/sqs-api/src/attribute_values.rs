//! Queue attributes in text form: parsing of the values that clients send, and formatting of a queue's stored values.

use std::ops::RangeInclusive;

use api_core::{ApiError, ApiOptions};
use queue_core::attributes::{
    AttributeChange, AttributeName, DeduplicationScope, FifoAttributes, FifoThroughputLimit, QueueAttributes,
};
use topics::Arns;
use types::{QueueKey, limits};
use wire::{Pairs, Text};

use crate::{policy_text, redrive};

/// The attribute that sets a queue's type at creation, and can never be changed.
pub(crate) const FIFO_QUEUE: &str = "FifoQueue";

const SETTABLE: [AttributeName; 14] = [
    AttributeName::VisibilityTimeout,
    AttributeName::DelaySeconds,
    AttributeName::MessageRetentionPeriod,
    AttributeName::MaximumMessageSize,
    AttributeName::ReceiveMessageWaitTimeSeconds,
    AttributeName::Policy,
    AttributeName::RedrivePolicy,
    AttributeName::RedriveAllowPolicy,
    AttributeName::KmsMasterKeyId,
    AttributeName::KmsDataKeyReusePeriodSeconds,
    AttributeName::SqsManagedSseEnabled,
    AttributeName::ContentBasedDeduplication,
    AttributeName::DeduplicationScope,
    AttributeName::FifoThroughputLimit,
];

/// The attributes in a request: the changes, and the value of `FifoQueue` if present.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PassedAttributes {
    pub(crate) changes: Vec<AttributeChange>,
    pub(crate) fifo_queue: Option<bool>,
}

/// Parses the queue attributes in a request. If a name occurs twice, the last value wins.
pub(crate) fn parse(
    attributes: &Pairs<'_, Text<'_>>,
    key: &QueueKey,
    options: &ApiOptions,
) -> Result<PassedAttributes, ApiError> {
    let mut passed = PassedAttributes {
        changes: Vec::with_capacity(attributes.0.len()),
        fifo_queue: None,
    };

    for (name, value) in &attributes.0 {
        if name.as_str() == FIFO_QUEUE {
            passed.fifo_queue = Some(boolean(FIFO_QUEUE, value)?);
            continue;
        }
        let change = parse_one(find(name)?, value, key, options)?;
        passed.changes.retain(|earlier| earlier.name() != change.name());
        passed.changes.push(change);
    }

    refuse_two_encryptions(&passed.changes)?;
    Ok(passed)
}

/// Returns the error for an attribute name that is unknown, or not valid for this type of queue.
pub(crate) fn unknown(name: &str) -> ApiError {
    ApiError::InvalidAttributeName(format!("Unknown Attribute {name}."))
}

fn find(name: &str) -> Result<AttributeName, ApiError> {
    let found = SETTABLE.into_iter().find(|settable| settable.as_str() == name);
    found.ok_or_else(|| unknown(name))
}

fn parse_one(
    name: AttributeName,
    value: &str,
    key: &QueueKey,
    options: &ApiOptions,
) -> Result<AttributeChange, ApiError> {
    let number = |allowed| number(name, value, allowed);
    let optional = |text: &str| (!text.is_empty()).then(|| Box::from(text));
    Ok(match name {
        AttributeName::VisibilityTimeout => {
            AttributeChange::VisibilityTimeout(number(limits::VISIBILITY_SECONDS)?)
        }
        AttributeName::DelaySeconds => AttributeChange::DelaySeconds(number(limits::DELAY_SECONDS)?),
        AttributeName::MessageRetentionPeriod => {
            AttributeChange::MessageRetentionPeriod(number(limits::RETENTION_SECONDS)?)
        }
        AttributeName::MaximumMessageSize => {
            AttributeChange::MaximumMessageSize(number(limits::MESSAGE_BYTES)?)
        }
        AttributeName::ReceiveMessageWaitTimeSeconds => {
            AttributeChange::ReceiveMessageWaitTimeSeconds(number(limits::WAIT_SECONDS)?)
        }
        AttributeName::Policy if value.is_empty() => AttributeChange::Policy(None),
        AttributeName::Policy => AttributeChange::Policy(Some(policy_text::parse(value)?)),
        AttributeName::RedrivePolicy if value.is_empty() => AttributeChange::RedrivePolicy(None),
        AttributeName::RedrivePolicy => {
            AttributeChange::RedrivePolicy(Some(redrive::parse_policy(value, key, options)?))
        }
        AttributeName::RedriveAllowPolicy if value.is_empty() => AttributeChange::RedriveAllowPolicy(None),
        AttributeName::RedriveAllowPolicy => {
            AttributeChange::RedriveAllowPolicy(Some(redrive::parse_allow_policy(value, options)?.into()))
        }
        AttributeName::KmsMasterKeyId if value.len() > limits::KMS_KEY_ID_BYTES_MAX => {
            return Err(ApiError::invalid_attribute(name.as_str()));
        }
        AttributeName::KmsMasterKeyId => AttributeChange::KmsMasterKeyId(optional(value)),
        AttributeName::KmsDataKeyReusePeriodSeconds => {
            AttributeChange::KmsDataKeyReusePeriodSeconds(number(limits::KMS_REUSE_SECONDS)?)
        }
        AttributeName::SqsManagedSseEnabled => {
            AttributeChange::SqsManagedSseEnabled(boolean(name.as_str(), value)?)
        }
        AttributeName::ContentBasedDeduplication if !key.name.is_fifo() => {
            return Err(unknown(name.as_str()));
        }
        AttributeName::ContentBasedDeduplication => {
            AttributeChange::ContentBasedDeduplication(boolean(name.as_str(), value)?)
        }
        AttributeName::DeduplicationScope | AttributeName::FifoThroughputLimit if !key.name.is_fifo() => {
            return Err(ApiError::InvalidAttributeName(format!(
                "You can specify the {name} only when FifoQueue is set to true."
            )));
        }
        AttributeName::DeduplicationScope => AttributeChange::DeduplicationScope(
            scope_of(value).ok_or_else(|| ApiError::invalid_attribute(name.as_str()))?,
        ),
        AttributeName::FifoThroughputLimit => AttributeChange::FifoThroughputLimit(
            throughput_limit_of(value).ok_or_else(|| ApiError::invalid_attribute(name.as_str()))?,
        ),
    })
}

fn number(name: AttributeName, value: &str, allowed: RangeInclusive<u32>) -> Result<u32, ApiError> {
    let number = value.parse().ok().filter(|number| allowed.contains(number));
    number.ok_or_else(|| ApiError::invalid_attribute(name.as_str()))
}

fn boolean(name: &str, value: &str) -> Result<bool, ApiError> {
    if value.eq_ignore_ascii_case("true") {
        Ok(true)
    } else if value.eq_ignore_ascii_case("false") {
        Ok(false)
    } else {
        Err(ApiError::invalid_attribute(name))
    }
}

fn scope_of(value: &str) -> Option<DeduplicationScope> {
    match value {
        "queue" => Some(DeduplicationScope::Queue),
        "messageGroup" => Some(DeduplicationScope::MessageGroup),
        _ => None,
    }
}

fn throughput_limit_of(value: &str) -> Option<FifoThroughputLimit> {
    match value {
        "perQueue" => Some(FifoThroughputLimit::PerQueue),
        "perMessageGroupId" => Some(FifoThroughputLimit::PerMessageGroupId),
        _ => None,
    }
}

/// Rejects a throughput limit that the deduplication scope does not allow.
pub(crate) fn check_throughput(attributes: &QueueAttributes) -> Result<(), ApiError> {
    let is_allowed = |fifo: &FifoAttributes| {
        fifo.throughput_limit == FifoThroughputLimit::PerQueue
            || fifo.deduplication_scope == DeduplicationScope::MessageGroup
    };
    if attributes.fifo.as_ref().is_none_or(is_allowed) {
        return Ok(());
    }
    Err(ApiError::InvalidAttributeValue(
        "Invalid value for the parameter FifoThroughputLimit. Reason: To set FifoThroughputLimit to perMessageGroupId, the \
         DeduplicationScope must be messageGroup."
            .to_owned(),
    ))
}

pub(crate) fn refuse_two_encryptions(changes: &[AttributeChange]) -> Result<(), ApiError> {
    let has_key = changes
        .iter()
        .any(|change| matches!(change, AttributeChange::KmsMasterKeyId(Some(_))));
    if has_key && changes.contains(&AttributeChange::SqsManagedSseEnabled(true)) {
        return Err(ApiError::InvalidAttributeName(
            "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or \
             SQS SSE."
                .to_owned(),
        ));
    }
    Ok(())
}

/// Rejects a change that turns encryption on, for a server that does not encrypt. `present` holds the attributes of the
/// queue, if the queue exists; a change that repeats one of them is accepted.
pub(crate) fn reject_new_encryption(
    changes: &[AttributeChange],
    present: Option<&QueueAttributes>,
) -> Result<(), ApiError> {
    let is_new = |change: &&AttributeChange| {
        if let AttributeChange::KmsMasterKeyId(id @ Some(_)) = change {
            return present.is_none_or(|present| present.kms_master_key_id != *id);
        }
        let is_stored = present.is_some_and(|present| present.sqs_managed_sse);
        **change == AttributeChange::SqsManagedSseEnabled(true) && !is_stored
    };

    match changes.iter().find(is_new) {
        Some(change) => Err(ApiError::InvalidAttributeValue(format!(
            "Invalid value for the parameter {}. Reason: {}",
            change.name().as_str(),
            api_core::NOT_ENCRYPTED
        ))),
        None => Ok(()),
    }
}

/// Returns the settable attributes that a queue shows, with their values.
pub(crate) fn shown<'a>(
    attributes: &QueueAttributes,
    arns: impl Into<Arns<'a>>,
) -> Vec<(&'static str, String)> {
    let arns = arns.into();
    let mut shown = Vec::with_capacity(16);
    let mut show = |name: AttributeName, value: String| shown.push((name.as_str(), value));

    show(
        AttributeName::VisibilityTimeout,
        attributes.visibility_timeout_seconds.to_string(),
    );
    show(AttributeName::DelaySeconds, attributes.delay_seconds.to_string());
    show(
        AttributeName::MessageRetentionPeriod,
        attributes.message_retention_seconds.to_string(),
    );
    show(
        AttributeName::MaximumMessageSize,
        attributes.maximum_message_bytes.to_string(),
    );
    show(
        AttributeName::ReceiveMessageWaitTimeSeconds,
        attributes.receive_wait_seconds.to_string(),
    );
    show(
        AttributeName::SqsManagedSseEnabled,
        attributes.sqs_managed_sse.to_string(),
    );

    if let Some(policy) = &attributes.policy {
        show(AttributeName::Policy, policy.to_string());
    }
    if let Some(policy) = &attributes.redrive_policy {
        show(AttributeName::RedrivePolicy, redrive::policy_text(policy, arns));
    }
    if let Some(policy) = &attributes.redrive_allow_policy {
        show(
            AttributeName::RedriveAllowPolicy,
            redrive::allow_policy_text(policy, arns),
        );
    }
    if let Some(id) = &attributes.kms_master_key_id {
        show(AttributeName::KmsMasterKeyId, id.to_string());
    }

    // As on AWS, the key reuse period is omitted if the queue has no KMS key and the period has its default value.
    let has_key = attributes.kms_master_key_id.is_some();
    if has_key || attributes.kms_reuse_seconds != QueueAttributes::KMS_REUSE_SECONDS_DEFAULT {
        show(
            AttributeName::KmsDataKeyReusePeriodSeconds,
            attributes.kms_reuse_seconds.to_string(),
        );
    }

    if let Some(fifo) = &attributes.fifo {
        show_fifo(fifo, &mut shown);
    }
    shown
}

fn show_fifo(fifo: &FifoAttributes, shown: &mut Vec<(&'static str, String)>) {
    let scope = match fifo.deduplication_scope {
        DeduplicationScope::Queue => "queue",
        DeduplicationScope::MessageGroup => "messageGroup",
    };
    let limit = match fifo.throughput_limit {
        FifoThroughputLimit::PerQueue => "perQueue",
        FifoThroughputLimit::PerMessageGroupId => "perMessageGroupId",
    };

    let content_based = fifo.content_based_deduplication.to_string();
    shown.push((FIFO_QUEUE, true.to_string()));
    shown.push((AttributeName::ContentBasedDeduplication.as_str(), content_based));
    shown.push((AttributeName::DeduplicationScope.as_str(), scope.to_owned()));
    shown.push((AttributeName::FifoThroughputLimit.as_str(), limit.to_owned()));
}

/// Returns whether `name` is an attribute that a client can set.
pub(crate) fn is_known(name: &str) -> bool {
    name == FIFO_QUEUE || find(name).is_ok()
}

#[cfg(test)]
mod tests {
    use types::TenantId;

    use super::*;

    fn parsed(queue: &str, attributes: &[(&str, &str)]) -> Result<PassedAttributes, ApiError> {
        let options = ApiOptions {
            region: "us-east-1".parse().unwrap(),
            assumes_encryption: true,
            public_url: None,
            is_https: false,
            requests_per_tenant_max: None,
            requests_max: None,
            emulation: Default::default(),
            topics: Default::default(),
            is_dev: false,
        };
        let key = QueueKey {
            tenant: TenantId::DEV,
            name: queue.parse().unwrap(),
        };
        let pairs = attributes
            .iter()
            .map(|(name, value)| (Text::from(*name), Text::from(*value)))
            .collect();
        parse(&Pairs(pairs), &key, &options)
    }

    fn check(queue: &str, name: &str, value: &str, expected: AttributeChange) {
        let passed = parsed(queue, &[(name, value)]).unwrap();
        assert_eq!(passed.changes, [expected], "{name}={value}");
    }

    fn check_invalid(name: &str, values: &[&str]) {
        for value in values {
            let expected = format!("Invalid value for the parameter {name}.");
            let error = parsed("q.fifo", &[(name, value)]).unwrap_err();
            assert_eq!(error, ApiError::InvalidAttributeValue(expected), "{name}={value}");
        }
    }

    #[test]
    #[allow(clippy::too_many_lines, reason = "a list of cases")]
    fn values_are_read_within_their_bounds() {
        check(
            "q",
            "VisibilityTimeout",
            "0",
            AttributeChange::VisibilityTimeout(0),
        );
        check(
            "q",
            "VisibilityTimeout",
            "43200",
            AttributeChange::VisibilityTimeout(43_200),
        );
        check("q", "DelaySeconds", "900", AttributeChange::DelaySeconds(900));
        check(
            "q",
            "MessageRetentionPeriod",
            "60",
            AttributeChange::MessageRetentionPeriod(60),
        );
        check(
            "q",
            "MaximumMessageSize",
            "1024",
            AttributeChange::MaximumMessageSize(1024),
        );
        check(
            "q",
            "MaximumMessageSize",
            "1048576",
            AttributeChange::MaximumMessageSize(1_048_576),
        );
        check(
            "q",
            "ReceiveMessageWaitTimeSeconds",
            "20",
            AttributeChange::ReceiveMessageWaitTimeSeconds(20),
        );
        check("q", "Policy", "", AttributeChange::Policy(None));
        check(
            "q",
            "Policy",
            "{\"a\": 1}",
            AttributeChange::Policy(Some("{\"a\": 1}".into())),
        );
        check("q", "RedrivePolicy", "", AttributeChange::RedrivePolicy(None));
        check(
            "q",
            "RedriveAllowPolicy",
            "",
            AttributeChange::RedriveAllowPolicy(None),
        );
        check("q", "KmsMasterKeyId", "", AttributeChange::KmsMasterKeyId(None));
        check(
            "q",
            "SqsManagedSseEnabled",
            "True",
            AttributeChange::SqsManagedSseEnabled(true),
        );
        check(
            "q.fifo",
            "ContentBasedDeduplication",
            "FALSE",
            AttributeChange::ContentBasedDeduplication(false),
        );
        check("q.fifo", "DeduplicationScope", "messageGroup", {
            AttributeChange::DeduplicationScope(DeduplicationScope::MessageGroup)
        });
        check_invalid("VisibilityTimeout", &["-1", "43201", "", "x", "1.5"]);
        check_invalid("DelaySeconds", &["901", " 1"]);
        check_invalid("MessageRetentionPeriod", &["59", "1209601"]);
        check_invalid("MaximumMessageSize", &["1023", "1048577"]);
        check_invalid("ReceiveMessageWaitTimeSeconds", &["21"]);
        check_invalid("KmsDataKeyReusePeriodSeconds", &["59", "86401"]);
        check_invalid("SqsManagedSseEnabled", &["yes", ""]);
        check_invalid("DeduplicationScope", &["Queue", ""]);
        check_invalid("FifoThroughputLimit", &["perGroup"]);
        check_invalid("Policy", &["x", "5", "{", "{}x"]);
        check_invalid("FifoQueue", &["x"]);
    }

    #[test]
    fn names_that_do_not_fit_have_their_recorded_texts() {
        for (queue, attributes, text) in [
            ("q", vec![("Foobar", "1")], "Unknown Attribute Foobar."),
            ("q", vec![("QueueArn", "1")], "Unknown Attribute QueueArn."),
            (
                "q",
                vec![("ContentBasedDeduplication", "false")],
                "Unknown Attribute ContentBasedDeduplication.",
            ),
            (
                "q",
                vec![("DeduplicationScope", "queue")],
                "You can specify the DeduplicationScope only when FifoQueue is set to true.",
            ),
            (
                "q",
                vec![("FifoThroughputLimit", "perQueue")],
                "You can specify the FifoThroughputLimit only when FifoQueue is set to true.",
            ),
            (
                "q",
                vec![("KmsMasterKeyId", "k"), ("SqsManagedSseEnabled", "true")],
                "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or \
                 SQS SSE.",
            ),
        ] {
            let expected = ApiError::InvalidAttributeName(text.to_owned());
            assert_eq!(parsed(queue, &attributes).unwrap_err(), expected);
        }
    }

    #[test]
    fn the_last_of_two_values_counts() {
        let passed = parsed(
            "q",
            &[
                ("DelaySeconds", "1"),
                ("FifoQueue", "true"),
                ("DelaySeconds", "2"),
            ],
        )
        .unwrap();
        assert_eq!(passed.changes, [AttributeChange::DelaySeconds(2)]);
        assert_eq!(passed.fifo_queue, Some(true));
    }
}
