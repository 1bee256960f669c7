//! Decides which settings of a queue, topic or subscription carry over to Holdfast, and warns about the others.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::connection::sns::{SubscriptionEntry, dead_letter_target};
use crate::display::output::or_dash;

/// Queue attributes that have the same meaning in Holdfast.
const OF_QUEUE: &[&str] = &[
    "ContentBasedDeduplication",
    "DeduplicationScope",
    "DelaySeconds",
    "FifoThroughputLimit",
    "MaximumMessageSize",
    "MessageRetentionPeriod",
    "Policy",
    "ReceiveMessageWaitTimeSeconds",
    "RedriveAllowPolicy",
    "RedrivePolicy",
    "VisibilityTimeout",
];
const OF_TOPIC: &[&str] = &[
    "ArchivePolicy",
    "ContentBasedDeduplication",
    "DeliveryPolicy",
    "DisplayName",
    "FifoThroughputScope",
    "MaximumMessageSize",
    "Policy",
    "SignatureVersion",
];
const OF_SUBSCRIPTION: &[&str] = &[
    "DeliveryPolicy",
    "FilterPolicy",
    "FilterPolicyScope",
    "RawMessageDelivery",
    "RedrivePolicy",
];
/// FIFO-only attributes. A server may also report them for a standard queue or topic, where they would be rejected.
const OF_FIFO: [&str; 5] = [
    "ArchivePolicy",
    "ContentBasedDeduplication",
    "DeduplicationScope",
    "FifoThroughputLimit",
    "FifoThroughputScope",
];
/// Prefixes of the attributes that are dropped without a warning: counters, timestamps, identities, and values derived
/// from the name or other attributes.
const DERIVED: [&str; 16] = [
    "Approximate",
    "BeginningArchiveTime",
    "ConfirmationWasAuthenticated",
    "CreatedTimestamp",
    "EffectiveDeliveryPolicy",
    "Endpoint",
    "FifoQueue",
    "FifoTopic",
    "KmsDataKeyReusePeriodSeconds",
    "LastModifiedTimestamp",
    "Owner",
    "PendingConfirmation",
    "Protocol",
    "ReplayStatus",
    "Subscription",
    "TopicArn",
];

/// The attributes of a queue, topic or subscription, as the source server reports them.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Attributes {
    pub(super) queue_arn: Option<String>,
    sqs_managed_sse_enabled: Value,
    #[serde(flatten)]
    others: Map<String, Value>,
}

/// The definition of a queue or a topic.
#[derive(Serialize)]
pub(super) struct Resource {
    account: String,
    name: String,
    attributes: Map<String, Value>,
    tags: Map<String, Value>,
    /// Set only for a topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subscriptions: Option<Vec<Value>>,
}

/// The fields of an access policy that `review_policy` inspects. Most policy fields may be a single value or a list.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Policy {
    statement: Value,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Statement {
    principal: Value,
    effect: Value,
}

/// Converter for one account's definitions. It keeps the settings that Holdfast supports, and collects warnings about
/// the rest.
#[derive(Default)]
pub(super) struct Carryover {
    pub(super) account: String,
    /// The ARNs of the exported queues. References to any other queue are dropped.
    pub(super) queue_arns: BTreeSet<String>,
    pub(super) warnings: Vec<String>,
    /// Whether anything was left out. The other warnings are advice.
    pub(super) is_incomplete: bool,
}

impl Carryover {
    /// Records a warning about something that the export lacks.
    pub(super) fn leave_out(&mut self, warning: String) {
        self.warnings.push(warning);
        self.is_incomplete = true;
    }

    pub(super) fn queue(
        &mut self,
        name: &str,
        attributes: &Attributes,
        tags: Map<String, Value>,
    ) -> Resource {
        // This is only advice: AWS sets the attribute by default, and a production server encrypts by default too.
        let is_encrypted = attributes.sqs_managed_sse_enabled == "true";
        let warning = "left out SqsManagedSseEnabled of every queue: Holdfast encrypts all queues or none, with store.encryption".to_owned();
        if is_encrypted && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
        self.resource(&format!("queue {name}"), name, attributes, OF_QUEUE, tags)
    }

    pub(super) fn topic(
        &mut self,
        name: &str,
        attributes: &Attributes,
        tags: Map<String, Value>,
    ) -> Resource {
        let topic = self.resource(&format!("topic {name}"), name, attributes, OF_TOPIC, tags);
        if topic.attributes.contains_key("ArchivePolicy") {
            self.warnings.push(format!(
                "topic {name}: its archive starts empty, because archived messages are not copied"
            ));
        }
        topic
    }

    fn resource(
        &mut self,
        subject: &str,
        name: &str,
        attributes: &Attributes,
        kept: &[&str],
        mut tags: Map<String, Value>,
    ) -> Resource {
        let mut attributes = self.attributes(subject, attributes, kept);
        attributes.retain(|attribute, _| name.ends_with(".fifo") || !OF_FIFO.contains(&attribute.as_str()));

        let count = tags.len();
        tags.retain(|key, _| !key.to_lowercase().starts_with("aws:"));
        if tags.len() < count {
            self.leave_out(format!(
                "{subject}: left out the tags that begin with aws:, which only AWS may set"
            ));
        }

        Resource {
            account: self.account.clone(),
            name: name.to_owned(),
            attributes,
            tags,
            subscriptions: None,
        }
    }

    /// Decides whether a subscription is exported. If so, returns its description for later warnings. Otherwise records
    /// a warning and returns `None`.
    pub(super) fn admit_subscription(&mut self, topic: &str, listed: &SubscriptionEntry) -> Option<String> {
        let protocol = &listed.protocol;
        let endpoint = &listed.endpoint;
        let masked = types::masked_url(endpoint);
        let subject = format!(
            "the subscription of {} to topic {topic}",
            masked.as_ref().unwrap_or(endpoint)
        );

        let reason = match protocol.as_str() {
            _ if listed.confirmed_arn().is_none() => "it is not confirmed".to_owned(),
            "sqs" if !self.queue_arns.contains(endpoint) => "that queue is not in this export".to_owned(),
            "http" | "https" if masked.is_some() => "its URL has credentials".to_owned(),
            "sqs" | "http" | "https" => return Some(subject),
            "webhook" => "SNS does not show whether it has a secret; export with an admin token".to_owned(),
            _ => format!("Holdfast does not deliver by {protocol}"),
        };

        self.leave_out(format!("left out {subject}: {reason}"));
        None
    }

    pub(super) fn subscription(
        &mut self,
        subject: &str,
        listed: &SubscriptionEntry,
        attributes: &Attributes,
    ) -> Value {
        if !listed.is_of_queue() {
            self.warnings.push(format!(
                "{subject} must be confirmed again: the import sends it a request, which AWS has not signed"
            ));
        }
        let attributes = self.attributes(subject, attributes, OF_SUBSCRIPTION);
        json!({ "protocol": listed.protocol, "endpoint": listed.endpoint, "attributes": attributes })
    }

    fn attributes(&mut self, subject: &str, shown: &Attributes, kept: &[&str]) -> Map<String, Value> {
        let mut attributes = Map::new();
        for (name, value) in &shown.others {
            let value = value.as_str().unwrap_or_default();
            let is_default = ["", "{}"].contains(&value) || name == "TracingConfig" && value == "PassThrough";
            if is_default || DERIVED.iter().any(|derived| name.starts_with(derived)) {
                continue;
            }

            let carried = match name.as_str() {
                "KmsMasterKeyId" => Err("Holdfast encrypts all queues or none, with store.encryption"),
                "ReplayPolicy" => Err("a replay belongs to the archive at the source"),
                _ if !kept.contains(&name.as_str()) => Err("it has no effect in Holdfast"),
                "RedrivePolicy" => self.redrive_policy(value),
                "RedriveAllowPolicy" => Ok(serde_json::from_str::<Value>(value)
                    .map_or_else(|_| value.to_owned(), |policy| policy.to_string())),
                "Policy" => {
                    self.review_policy(subject, value);
                    Ok(value.to_owned())
                }
                _ => Ok(value.to_owned()),
            };

            match carried {
                Ok(value) => drop(attributes.insert(name.clone(), value.into())),
                Err(reason) => self.leave_out(format!("{subject}: left out {name}: {reason}")),
            }
        }
        attributes
    }

    /// Normalizes a redrive policy to Holdfast's form, so that a comparison after the import finds no difference.
    fn redrive_policy(&self, policy: &str) -> Result<String, &'static str> {
        let target = or_dash(dead_letter_target(policy));
        let mut policy: Value = serde_json::from_str(policy).map_err(|_| "it is not JSON")?;
        if !self.queue_arns.contains(&target) {
            return Err("its dead-letter queue is not in this export");
        }

        if let Some(count) = policy.get_mut("maxReceiveCount")
            && let Some(number) = count.as_str().and_then(|text| text.parse::<u32>().ok())
        {
            *count = number.into();
        }
        Ok(policy.to_string())
    }

    /// Warns about the parts of an access policy that behave differently without IAM.
    fn review_policy(&mut self, subject: &str, policy: &str) {
        let policy: Policy = serde_json::from_str(policy).unwrap_or_default();
        let statements = one_or_many(&policy.statement).iter();
        let statements: Vec<_> = statements
            .filter_map(|one| Statement::deserialize(one).ok())
            .collect();

        let root = format!(":iam::{}:root", self.account);
        let is_known =
            |name: &&str| ["*", "sns.amazonaws.com", &self.account].contains(name) || name.ends_with(&root);
        let principals = statements
            .iter()
            .filter_map(|statement| statement.principal.as_object());
        let names = principals
            .flat_map(Map::values)
            .flat_map(one_or_many)
            .filter_map(Value::as_str);
        let unknown: Vec<_> = names
            .filter(|name| !is_known(name))
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect();

        if !unknown.is_empty() {
            let names = unknown.join(", ");
            self.warnings.push(format!("{subject}: check its Policy: it names {names}, but Holdfast has only its own accounts and keys"));
        }
        if statements.iter().any(|statement| statement.effect == "Deny") {
            self.warnings.push(format!("{subject}: check its Policy: a Deny that tests roles, networks or TLS may refuse every caller in Holdfast"));
        }
    }
}

fn one_or_many(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}
