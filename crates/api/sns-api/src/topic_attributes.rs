//! The attributes of a topic: the names that can be set, their valid values, and their form in responses.

use api_core::topic_policy::POLICY;
use auth::Policy;
use queue_core::{ARCHIVE_POLICY, ArchiveStep, Texts, Topic, TopicStep};
use serde_json::{Map, Value, json};
use topics::{
    LARGE_MESSAGE_PROTOCOLS, LARGE_MESSAGE_SUBSCRIPTIONS_MAX, Leniencies, Leniency, MAXIMUM_MESSAGE_SIZE,
};
use types::{TopicName, limits};

use crate::context::Context;
use crate::delivery_policy;
use crate::error::{SnsError, invalid, unknown_attribute};

pub(crate) const DELIVERY_POLICY: &str = "DeliveryPolicy";
pub(crate) const FIFO_TOPIC: &str = "FifoTopic";
/// Name under which the data protection policy is stored among the attributes. Separate actions set and read this
/// policy.
pub(crate) const DATA_PROTECTION_POLICY: &str = "DataProtectionPolicy";
const CONTENT_BASED: &str = "ContentBasedDeduplication";
const THROUGHPUT_SCOPE: &str = "FifoThroughputScope";
const PER_GROUP: &str = "MessageGroup";

const DISPLAY_NAME_CHARACTERS_MAX: usize = 100;

/// Maximum size of a JSON document in an attribute, other than a filter policy.
const DOCUMENT_BYTES_MAX: usize = 30_720;
/// Maximum size of any other attribute value, and of an endpoint.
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

/// Origin of an attribute that is being set.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    /// Whether the attribute is in the attribute map of CreateTopic.
    pub(crate) is_in_map: bool,
    /// Whether an operator sets the attribute. Operators import definitions, so [`parse`] accepts from operators any
    /// value that an earlier version stored.
    pub(crate) is_operator: bool,
}

/// Validates an attribute and returns the value to store. `None` removes the attribute, and is the usual result for an
/// empty value.
pub(crate) fn parse(
    topic: &TopicName,
    name: &str,
    value: &str,
    source: Source,
) -> Result<Option<Box<str>>, SnsError> {
    let feedback = ["Application", "Firehose", "HTTP", "Lambda", "SQS"]
        .iter()
        .find_map(|kind| name.strip_prefix(kind));
    let unknown = || Err(unknown_attribute(name, source.is_in_map));
    let valid_if = |is_valid: bool, reason: String| {
        if is_valid || value.is_empty() {
            text(name, value)
        } else {
            Err(invalid(reason))
        }
    };

    match (name, feedback) {
        (POLICY, _) => access_policy(value),
        (DELIVERY_POLICY, _) => {
            let stored = document(name, value)?;
            delivery_policy::TOPIC_SCHEMA.check(value).map(|()| stored)
        }
        (MAXIMUM_MESSAGE_SIZE, _) => message_size(value),
        (ARCHIVE_POLICY, _) if source.is_operator => document(name, value),
        (ARCHIVE_POLICY | THROUGHPUT_SCOPE, _) if !topic.is_fifo() && !value.is_empty() => unknown(),
        // As at AWS, `{}` is not stored.
        (ARCHIVE_POLICY, _) => Ok(archive_seconds(value)?.map(|_| value.into())),
        (CONTENT_BASED, _) => match (topic.is_fifo(), boolean(name, value)?) {
            (true, is_on) => Ok(Some(is_on.to_string().into())),
            (false, false) => Ok(None),
            (false, true) => unknown(),
        },
        (THROUGHPUT_SCOPE, _) => valid_if(
            ["Topic", PER_GROUP].contains(&value),
            format!("Invalid {name}: {value}"),
        ),
        ("SignatureVersion", _) => valid_if(
            ["1", "2"].contains(&value),
            format!("{name}: Invalid value '[{value}]'. Must be 1 or 2."),
        ),
        ("TracingConfig", _) => valid_if(
            ["PassThrough", "Active"].contains(&value),
            format!("Invalid tracing config value: {value}"),
        ),
        ("DisplayName", _) => valid_if(
            source.is_operator || value.chars().count() <= DISPLAY_NAME_CHARACTERS_MAX,
            name.to_owned(),
        ),
        ("KmsMasterKeyId", _) | (_, Some("SuccessFeedbackRoleArn" | "FailureFeedbackRoleArn")) => {
            text(name, value)
        }
        (_, Some("SuccessFeedbackSampleRate")) => valid_if(
            matches!(value.parse(), Ok(0..=100_u8)),
            format!("{name}: {value} value provided is not an integer between 0-100"),
        ),
        _ => unknown(),
    }
}

/// Rejects an attribute that promises something that this server does not do, unless the `stored` topic already has the
/// value.
pub(crate) fn check_effect(
    topic: &TopicName,
    name: &str,
    value: &str,
    stored: Option<&Topic>,
    is_dev: bool,
) -> Result<(), SnsError> {
    if !matches!(name, DATA_PROTECTION_POLICY | ARCHIVE_POLICY) {
        return Ok(());
    }

    // Compare as JSON, because tools reformat the documents that they send again.
    let members = |text: &str| serde_json::from_str::<Map<String, Value>>(text).unwrap_or_default();
    let wanted = members(value);
    let old = stored.and_then(|topic| topic.attributes.get(name));
    if wanted.is_empty() || old.is_some_and(|old| members(old) == wanted) {
        return Ok(());
    }

    match name {
        ARCHIVE_POLICY if topic.is_fifo() => archive_seconds(value).map(drop),
        ARCHIVE_POLICY => Err(invalid(format!(
            "{name}: only a FIFO topic accepts this attribute. To archive a standard topic, run \
             `holdfast topic set TOPIC --archive 7d`"
        ))),
        _ if is_dev => Ok(()),
        _ => Err(invalid(format!(
            "{name}: this server does not inspect messages, so the policy would not block, mask or audit anything. \
             Remove the policy, and check the messages in the publisher"
        ))),
    }
}

/// Rejects a new KMS key on a server that does not encrypt, because the topic would then claim encryption.
fn reject_new_encryption(name: &str, value: &str, stored: Option<&Topic>) -> Result<(), SnsError> {
    let old = stored.and_then(|topic| topic.attributes.get(name));
    if name != "KmsMasterKeyId" || value.is_empty() || old.is_some_and(|old| **old == *value) {
        return Ok(());
    }
    Err(invalid(format!("{name}: {}", api_core::NOT_ENCRYPTED)))
}

/// Runs [`check_effect`] and [`reject_new_encryption`] for an attribute in a request, unless the caller is exempt.
pub(crate) fn check_new(
    context: &Context<'_>,
    topic: &TopicName,
    name: &str,
    value: &str,
    stored: Option<&Topic>,
) -> Result<(), SnsError> {
    if !context.is_confirmed() {
        check_effect(topic, name, value, stored, context.api.options().is_dev)?;
    }
    if !context.may_request_encryption() {
        reject_new_encryption(name, value, stored)?;
    }
    Ok(())
}

/// Returns whether a client's attribute should be ignored instead of rejected: [`parse`] rejects the attribute, but the
/// server emulates a program that tolerates it.
pub(crate) fn is_ignored(leniencies: &Leniencies, topic: &str, name: &str, value: &str) -> bool {
    let source = Source {
        is_in_map: true,
        is_operator: false,
    };
    leniencies.has(Leniency::TopicAttribute)
        && name != FIFO_TOPIC
        && topic
            .parse()
            .is_ok_and(|topic: TopicName| parse(&topic, name, value, source).is_err())
        && leniencies.allow(Leniency::TopicAttribute, format_args!("{name} of {topic}"))
}

/// Returns the step that stores a value returned by [`parse`], if the topic's current state allows the value.
pub(crate) fn change_step(topic: &Topic, name: &str, value: Option<&str>) -> Result<TopicStep, SnsError> {
    let has_archive = topic.archive.is_some();
    let is_archive_policy = name == ARCHIVE_POLICY && topic.key.name.is_fifo();

    if is_archive_policy {
        match archive_seconds(value.unwrap_or_default()) {
            Ok(retention_seconds) => {
                return Ok(TopicStep::Archive(ArchiveStep::Configure {
                    retention_seconds,
                    policy: value.map(Box::from),
                    revision: None,
                }));
            }
            // Only a stored policy that an operator repeats can be invalid here. Such a policy is kept unless it would
            // misdescribe an archive.
            Err(error) if has_archive => return Err(error),
            Err(_) => {}
        }
    }

    let depends_on_topic = check_change(topic, name, value)? || is_archive_policy;
    Ok(TopicStep::SetAttribute {
        name: name.into(),
        value: value.map(Box::from),
        revision: depends_on_topic.then_some(topic.revision),
    })
}

/// Checks that a value returned by [`parse`] is allowed in the topic's current state. Returns whether the check
/// depended on that state.
fn check_change(topic: &Topic, name: &str, value: Option<&str>) -> Result<bool, SnsError> {
    let bytes = || value.and_then(|text| text.parse::<usize>().ok());
    match name {
        THROUGHPUT_SCOPE if value != Some(PER_GROUP) => match topic.attributes.get(name).map(|old| &**old) {
            Some(PER_GROUP) => Err(invalid(
                "Modifying FifoThroughputScope from MessageGroup to Topic is not supported",
            )),
            _ => Ok(true),
        },
        MAXIMUM_MESSAGE_SIZE if bytes() > Some(limits::PUBLISHED_BYTES_MAX) => {
            check_large_messages(topic).map(|()| true)
        }
        _ => Ok(false),
    }
}

fn check_large_messages(topic: &Topic) -> Result<(), SnsError> {
    let large = format!(
        "{MAXIMUM_MESSAGE_SIZE} greater than {} bytes",
        limits::PUBLISHED_BYTES_MAX
    );

    let mut protocols = topic.subscriptions.values().map(|one| &*one.protocol);
    if let Some(protocol) = protocols.find(|protocol| !LARGE_MESSAGE_PROTOCOLS.contains(protocol)) {
        return Err(invalid(format!(
            "{large} is not supported for the following protocol: [{protocol}]"
        )));
    }
    if topic.subscriptions.len() > LARGE_MESSAGE_SUBSCRIPTIONS_MAX {
        return Err(invalid(format!(
            "A topic with {large} supports a maximum of {LARGE_MESSAGE_SUBSCRIPTIONS_MAX} subscriptions"
        )));
    }
    Ok(())
}

fn message_size(value: &str) -> Result<Option<Box<str>>, SnsError> {
    match value.parse::<u32>() {
        Ok(bytes) if limits::MESSAGE_BYTES.contains(&bytes) => Ok(Some(bytes.to_string().into())),
        _ => Err(invalid(format!(
            "{MAXIMUM_MESSAGE_SIZE}: {value} is not an integer between {} and {} bytes",
            limits::MESSAGE_BYTES.start(),
            limits::MESSAGE_BYTES.end()
        ))),
    }
}

fn access_policy(value: &str) -> Result<Option<Box<str>>, SnsError> {
    let Some(stored) = bounded(POLICY, value, DOCUMENT_BYTES_MAX)? else {
        return Ok(None);
    };

    // For text that is not a policy at all, AWS gives only `null` as the reason.
    let reason = match (
        serde_json::from_str::<Map<_, _>>(value),
        Policy::read(value, "", &[]),
    ) {
        (Ok(_), Ok(_)) => return Ok(Some(stored)),
        (Ok(members), Err(error)) if members.contains_key("Statement") => error.to_string(),
        _ => "null".to_owned(),
    };
    Err(invalid(format!("Policy Error: {reason}")))
}

/// Validates an archive policy, and returns its retention in seconds. Returns `None` for an empty value and for `{}`,
/// which turn the archive off.
fn archive_seconds(value: &str) -> Result<Option<u32>, SnsError> {
    if document(ARCHIVE_POLICY, value)?.is_none() {
        return Ok(None);
    }

    let members: Map<String, Value> = serde_json::from_str(value).map_err(invalid)?;
    let reason = match topics::archive_policy_seconds(value) {
        Some(seconds) => return Ok(Some(seconds)),
        None if members.is_empty() => return Ok(None),
        None if members.contains_key("MessageRetentionPeriod") => "MessageRetentionPeriod value is invalid",
        None => "JSON is missing required fields",
    };
    Err(invalid(format!("{ARCHIVE_POLICY}: {reason}")))
}

/// Validates a value that must be a JSON object. Returns `None` for an empty value.
pub(crate) fn document(name: &str, value: &str) -> Result<Option<Box<str>>, SnsError> {
    let stored = bounded(name, value, DOCUMENT_BYTES_MAX)?;
    if stored.is_some() && serde_json::from_str::<Map<_, _>>(value).is_err() {
        return Err(invalid(format!("{name}: failed to parse JSON.")));
    }
    Ok(stored)
}

/// Validates a free-text value. Returns `None` for an empty value.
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

/// Returns the stored attributes together with the default and derived attributes.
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
    all.extend(topics::public_attributes(&topic.attributes));
    all
}

/// Returns the access policy of a topic, or the default policy.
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

/// Returns the topic change that replaces the policy. The change fails if the topic has been modified since it was
/// read.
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
