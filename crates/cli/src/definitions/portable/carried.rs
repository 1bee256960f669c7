//! Decides what of a queue, a topic or a subscription carries over to Holdfast, and says what does not.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use crate::connection::operator::text;

/// Settings of a queue that mean the same here.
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
/// What a server shows on any other than a FIFO queue or topic, and would not accept there.
const OF_FIFO: [&str; 4] = [
    "ContentBasedDeduplication",
    "DeduplicationScope",
    "FifoThroughputLimit",
    "FifoThroughputScope",
];
/// Beginnings of the attributes that nobody has to miss: counters, times, identities, and what follows from the name or from others.
const DERIVED: [&str; 18] = [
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
    "QueueArn",
    "ReplayStatus",
    "SqsManagedSseEnabled",
    "Subscription",
    "TopicArn",
];

/// The definitions of one account while they are made.
#[derive(Default)]
pub(super) struct Carried {
    pub(super) account: String,
    /// The queues of the export. Nothing may refer to any other.
    pub(super) queue_arns: BTreeSet<String>,
    pub(super) warnings: Vec<String>,
}

impl Carried {
    pub(super) fn queue(&mut self, name: &str, attributes: &Value, tags: Map<String, Value>) -> Value {
        let is_encrypted = attributes["SqsManagedSseEnabled"] == "true";
        let warning = "left out SqsManagedSseEnabled of every queue: Holdfast does not encrypt messages, so encrypt its disks".to_owned();
        if is_encrypted && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
        self.resource(&format!("queue {name}"), name, attributes, OF_QUEUE, tags)
    }

    pub(super) fn topic(&mut self, name: &str, attributes: &Value, tags: Map<String, Value>) -> Value {
        self.resource(&format!("topic {name}"), name, attributes, OF_TOPIC, tags)
    }

    fn resource(
        &mut self,
        subject: &str,
        name: &str,
        attributes: &Value,
        kept: &[&str],
        mut tags: Map<String, Value>,
    ) -> Value {
        let mut attributes = self.attributes(subject, attributes, kept);
        attributes.retain(|attribute, _| name.ends_with(".fifo") || !OF_FIFO.contains(&attribute.as_str()));
        let count = tags.len();
        tags.retain(|key, _| !key.to_lowercase().starts_with("aws:"));
        if tags.len() < count {
            self.warnings.push(format!(
                "{subject}: left out the tags that begin with aws:, which only AWS may set"
            ));
        }
        json!({ "account": self.account, "name": name, "attributes": attributes, "tags": tags })
    }

    /// Returns what a listed subscription is called in warnings, unless it is left out.
    pub(super) fn admit_subscription(&mut self, topic: &str, listed: &Value) -> Option<String> {
        let (protocol, endpoint) = (text(listed, "Protocol"), text(listed, "Endpoint"));
        let masked = types::masked_url(&endpoint);
        let subject = format!(
            "the subscription of {} to topic {topic}",
            masked.as_ref().unwrap_or(&endpoint)
        );
        let reason = match protocol.as_str() {
            _ if !text(listed, "SubscriptionArn").starts_with("arn:") => "it is not confirmed".to_owned(),
            "sqs" if !self.queue_arns.contains(&endpoint) => "that queue is not in this export".to_owned(),
            "http" | "https" if masked.is_some() => "its URL has credentials".to_owned(),
            "sqs" | "http" | "https" => return Some(subject),
            _ => format!("Holdfast does not deliver by {protocol}"),
        };
        self.warnings.push(format!("left out {subject}: {reason}"));
        None
    }

    pub(super) fn subscription(&mut self, subject: &str, listed: &Value, attributes: &Value) -> Value {
        if listed["Protocol"] != "sqs" {
            self.warnings.push(format!(
                "{subject} must be confirmed again: the import sends it a request, which AWS has not signed"
            ));
        }
        let attributes = self.attributes(subject, attributes, OF_SUBSCRIPTION);
        json!({ "protocol": listed["Protocol"], "endpoint": listed["Endpoint"], "attributes": attributes })
    }

    fn attributes(&mut self, subject: &str, shown: &Value, kept: &[&str]) -> Map<String, Value> {
        let mut attributes = Map::new();
        for (name, value) in shown.as_object().into_iter().flatten() {
            let value = value.as_str().unwrap_or_default();
            let is_default = ["", "{}"].contains(&value) || name == "TracingConfig" && value == "PassThrough";
            if is_default || DERIVED.iter().any(|derived| name.starts_with(derived)) {
                continue;
            }
            let carried = match name.as_str() {
                "KmsMasterKeyId" => Err("Holdfast does not encrypt messages, so encrypt its disks"),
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
                Err(reason) => self
                    .warnings
                    .push(format!("{subject}: left out {name}: {reason}")),
            }
        }
        attributes
    }

    /// Writes the policy as Holdfast shows it, so that a comparison after the import finds no difference.
    fn redrive_policy(&self, policy: &str) -> Result<String, &'static str> {
        let mut policy: Value = serde_json::from_str(policy).map_err(|_| "it is not JSON")?;
        if !self.queue_arns.contains(&text(&policy, "deadLetterTargetArn")) {
            return Err("its dead-letter queue is not in this export");
        }
        if let Ok(count) = text(&policy, "maxReceiveCount").parse::<u32>() {
            policy["maxReceiveCount"] = count.into();
        }
        Ok(policy.to_string())
    }

    /// Warns of the parts of an access policy that mean something else without IAM.
    fn review_policy(&mut self, subject: &str, policy: &str) {
        let policy: Value = serde_json::from_str(policy).unwrap_or_default();
        let statements = one_or_many(&policy["Statement"]);
        let root = format!(":iam::{}:root", self.account);
        let is_known =
            |name: &&str| ["*", "sns.amazonaws.com", &self.account].contains(name) || name.ends_with(&root);
        let principals = statements
            .iter()
            .filter_map(|statement| statement["Principal"].as_object());
        let names = principals
            .flat_map(Map::values)
            .flat_map(one_or_many)
            .filter_map(Value::as_str);
        let unknown = Vec::from_iter(BTreeSet::from_iter(names.filter(|name| !is_known(name))));
        if !unknown.is_empty() {
            let names = unknown.join(", ");
            self.warnings.push(format!("{subject}: check its Policy: it names {names}, but Holdfast has only its own accounts and keys"));
        }
        if statements.iter().any(|statement| statement["Effect"] == "Deny") {
            self.warnings.push(format!("{subject}: check its Policy: a Deny that tests roles, networks or TLS may refuse every caller in Holdfast"));
        }
    }
}

fn one_or_many(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}
