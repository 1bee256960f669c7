//! The attributes of a topic: which can be set, to what, and how they are shown.

use auth::Policy;
use queue_core::{Texts, Topic, TopicStep};
use serde_json::{Map, Value, json};
use sqs_api::topic_policy::POLICY;
use types::TopicName;

use crate::delivery_policy;
use crate::error::{SnsError, invalid};

pub(crate) const DELIVERY_POLICY: &str = "DeliveryPolicy";
pub(crate) const FIFO_TOPIC: &str = "FifoTopic";
/// Stored among the attributes, but set and read by actions of its own.
pub(crate) const DATA_PROTECTION_POLICY: &str = "DataProtectionPolicy";
const CONTENT_BASED: &str = "ContentBasedDeduplication";

/// Longest JSON document in an attribute, other than a filter policy.
const DOCUMENT_BYTES_MAX: usize = 30_720;
/// Longest value of any other attribute, and longest endpoint.
pub(crate) const TEXT_BYTES_MAX: usize = 2_048;

/// The actions that the default policy names.
pub(crate) const POLICY_ACTIONS: [&str; 8] = [
    "GetTopicAttributes",
    "SetTopicAttributes",
    "AddPermission",
    "RemovePermission",
    "DeleteTopic",
    "Subscribe",
    "ListSubscriptionsByTopic",
    "Publish",
];

/// Checks an attribute and returns what is stored of it. An empty value removes it.
pub(crate) fn parse(topic: &TopicName, name: &str, value: &str) -> Result<Option<Box<str>>, SnsError> {
    let feedback = ["Application", "Firehose", "HTTP", "Lambda", "SQS"]
        .iter()
        .find_map(|kind| name.strip_prefix(kind));
    let is_valid = match (name, feedback) {
        (POLICY, _) => document(name, value)?.is_some() && Policy::read(value, "", &[]).is_ok(),
        (DELIVERY_POLICY, _) => document(name, value)
            .and_then(|_| delivery_policy::OF_TOPIC.check(value))
            .map(|()| true)?,
        ("ArchivePolicy", _) => return document(name, value),
        (CONTENT_BASED, _) => {
            return match (topic.is_fifo(), boolean(name, value)?) {
                (true, is_on) => Ok(Some(is_on.to_string().into())),
                (false, false) => Ok(None),
                (false, true) => Err(invalid(
                    "Content based deduplication can only be set for FIFO topics",
                )),
            };
        }
        ("FifoThroughputScope", _) => topic.is_fifo() && ["Topic", "MessageGroup"].contains(&value),
        ("SignatureVersion", _) => ["1", "2"].contains(&value),
        ("TracingConfig", _) => ["PassThrough", "Active"].contains(&value),
        ("DisplayName" | "KmsMasterKeyId", _)
        | (_, Some("SuccessFeedbackRoleArn" | "FailureFeedbackRoleArn")) => return text(name, value),
        (_, Some("SuccessFeedbackSampleRate")) => value.len() <= 3 && matches!(value.parse(), Ok(0..=100_u8)),
        _ => return Err(invalid("AttributeName")),
    };
    match value {
        "" => Ok(None),
        _ if is_valid => Ok(Some(value.into())),
        _ => Err(invalid(name)),
    }
}

/// Checks a value that is a JSON object; `None` if it is empty.
pub(crate) fn document(name: &str, value: &str) -> Result<Option<Box<str>>, SnsError> {
    let stored = bounded(name, value, DOCUMENT_BYTES_MAX)?;
    if stored.is_some() && serde_json::from_str::<Map<_, _>>(value).is_err() {
        return Err(invalid(format!("{name}: failed to parse JSON.")));
    }
    Ok(stored)
}

/// Checks a value that is free text; `None` if it is empty.
pub(crate) fn text(name: &str, value: &str) -> Result<Option<Box<str>>, SnsError> {
    bounded(name, value, TEXT_BYTES_MAX)
}

fn bounded(name: &str, value: &str, bytes_max: usize) -> Result<Option<Box<str>>, SnsError> {
    if value.len() > bytes_max {
        return Err(invalid(format!(
            "{name}: must not be longer than {bytes_max} bytes"
        )));
    }
    Ok((!value.is_empty()).then(|| value.into()))
}

pub(crate) fn boolean(name: &str, value: &str) -> Result<bool, SnsError> {
    let parsed = value.to_ascii_lowercase().parse();
    parsed.map_err(|_| invalid(format!("{name}: Invalid value [{value}]. Must be true or false.")))
}

/// Returns the stored attributes with the defaults and the derived ones.
pub(crate) fn shown(topic: &Topic, arn: &str) -> Texts {
    let pending = topic.subscriptions.values().filter(|one| one.is_pending).count();
    let mut all = vec![
        ("TopicArn", arn.to_owned()),
        ("Owner", topic.key.tenant.to_string()),
        (POLICY, policy(topic, arn)),
        ("DisplayName", String::new()),
        ("EffectiveDeliveryPolicy", effective_delivery_policy(topic)),
        (
            "SubscriptionsConfirmed",
            (topic.subscriptions.len() - pending).to_string(),
        ),
        ("SubscriptionsPending", pending.to_string()),
        ("SubscriptionsDeleted", "0".to_owned()),
    ];
    if topic.key.name.is_fifo() {
        all.extend([
            (FIFO_TOPIC, "true".to_owned()),
            (CONTENT_BASED, "false".to_owned()),
        ]);
    }
    let mut all: Texts = all
        .into_iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect();
    all.extend(topic.attributes.clone());
    all
}

/// Returns the access policy of a topic, or the default one.
pub(crate) fn policy(topic: &Topic, arn: &str) -> String {
    if let Some(policy) = topic.attributes.get(POLICY) {
        return policy.to_string();
    }
    let statement = json!({
        "Sid": "__default_statement_ID",
        "Effect": "Allow",
        "Principal": {"AWS": "*"},
        "Action": POLICY_ACTIONS.map(|action| format!("SNS:{action}")),
        "Resource": arn,
        "Condition": {"StringEquals": {"AWS:SourceOwner": topic.key.tenant.to_string()}},
    });
    json!({"Version": "2008-10-17", "Id": "__default_policy_ID", "Statement": [statement]}).to_string()
}

/// Returns the step that replaces the policy, unless the topic has changed since it was read.
pub(crate) fn replace_policy(topic: &Topic, policy: &str) -> Result<TopicStep, SnsError> {
    Ok(TopicStep::SetAttribute {
        name: POLICY.into(),
        value: document(POLICY, policy)?,
        revision: Some(topic.revision),
    })
}

fn effective_delivery_policy(topic: &Topic) -> String {
    let mut policy = json!({"http": {
        "defaultHealthyRetryPolicy": {
            "minDelayTarget": 20,
            "maxDelayTarget": 20,
            "numRetries": 3,
            "numMaxDelayRetries": 0,
            "numNoDelayRetries": 0,
            "numMinDelayRetries": 0,
            "backoffFunction": "linear",
        },
        "disableSubscriptionOverrides": false,
        "defaultRequestPolicy": {"headerContentType": "text/plain; charset=UTF-8"},
    }});
    if let Some(Ok(given)) = topic
        .attributes
        .get(DELIVERY_POLICY)
        .map(|text| serde_json::from_str(text))
    {
        merge(&mut policy, given);
    }
    policy.to_string()
}

fn merge(defaults: &mut Value, given: Value) {
    match (defaults, given) {
        (Value::Object(defaults), Value::Object(given)) => {
            for (name, value) in given.into_iter().filter(|(_, value)| !value.is_null()) {
                merge(defaults.entry(name).or_insert(Value::Null), value);
            }
        }
        (default, given) => *default = given,
    }
}
