//! Topics in the definitions document, and the SNS calls that make a stored topic match its definition.

use std::collections::BTreeMap;

use queue_core::{ARCHIVE_POLICY, Subscription, Topic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sns_api::SnsApi;
use topics::FILTER_POLICY_SCOPE;
use types::TopicKey;

use crate::definitions::defined_archives::{ArchiveChange, DefinedArchive};
use crate::topics::subscriptions::{settings, strings};

/// Name of the one topic attribute that SNS sets through a separate parameter or action. It is stored like any other
/// attribute.
const DATA_PROTECTION: &str = "DataProtectionPolicy";

/// The protocol of a plain webhook's subscription.
pub(crate) const WEBHOOK: &str = "webhook";

type Strings = BTreeMap<String, String>;

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DefinedTopic {
    pub(crate) account: String,
    pub(crate) name: String,
    /// Attributes as for SetTopicAttributes
    #[serde(default)]
    attributes: Strings,
    #[serde(default)]
    tags: Strings,
    /// Retention of the archive in seconds; 0 deletes the archive. Without this field and an ArchivePolicy, an import leaves the archive as it is
    #[serde(default, skip_serializing_if = "Option::is_none")]
    archive: Option<u32>,
    /// An export leaves out webhooks that have a secret, or credentials in their URL
    #[serde(default)]
    subscriptions: Vec<DefinedSubscription>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DefinedSubscription {
    /// A protocol of SNS, or `webhook` as for POST /webhook/{topic}
    protocol: String,
    pub(crate) endpoint: String,
    /// Attributes as for SetSubscriptionAttributes
    #[serde(default)]
    attributes: Strings,
}

/// One difference from a topic's definition, and the SNS call that resolves the difference.
pub(crate) struct Step {
    pub(crate) difference: &'static str,
    /// The changed values to include in the report.
    pub(crate) changes: Strings,
    pub(crate) action: &'static str,
    pub(crate) input: Strings,
}

fn is_exported(subscription: &Subscription) -> bool {
    let endpoint = &subscription.endpoint;
    let is_signed = &*subscription.protocol == WEBHOOK && !subscription.secret.is_empty();
    !is_signed && !endpoint.is_encrypted() && types::masked_url(endpoint).is_none()
}

fn stored_archive(topic: &Topic) -> DefinedArchive<'_> {
    DefinedArchive {
        is_fifo: topic.key.name.is_fifo(),
        seconds: topic.archive.map(|archive| archive.retention_seconds),
        policy: topic.attributes.get(ARCHIVE_POLICY).map(|policy| &**policy),
    }
}

/// Returns a warning if an export omits any of the topic's subscriptions.
pub(crate) fn export_warning(topic: &Topic) -> Option<String> {
    let count = topic
        .subscriptions
        .values()
        .filter(|one| !is_exported(one))
        .count();

    let key = &topic.key;
    if topic
        .subscriptions
        .values()
        .any(|one| one.endpoint.is_encrypted())
    {
        return Some(format!(
            "left out {count} of the subscriptions of topic {key} (this server cannot decrypt endpoints)"
        ));
    }

    let why = "with a secret, or with credentials in the URL";
    (count > 0).then(|| format!("left out {count} of the webhooks of topic {key} ({why})"))
}

impl DefinedTopic {
    pub(crate) fn new(topic: &Topic) -> Self {
        let exported = topic.subscriptions.values().filter(|one| is_exported(one));
        let subscriptions = exported.map(|one| DefinedSubscription {
            protocol: one.protocol.to_string(),
            endpoint: one.endpoint.to_string(),
            attributes: settings(one),
        });

        let mut attributes = strings(&topics::public_attributes(&topic.attributes));
        attributes.remove(queue_core::SUBSCRIPTIONS_DELETED);
        // The `.fifo` suffix of the name already implies this attribute.
        attributes.remove("FifoTopic");

        // A topic may have a stored policy that has no effect, and an import would reject it beside the archive.
        let archive = stored_archive(topic);
        if archive.check().is_err() {
            attributes.remove(ARCHIVE_POLICY);
        }

        Self {
            account: topic.key.tenant.to_string(),
            name: topic.key.name.to_string(),
            attributes,
            tags: strings(&topic.tags),
            archive: archive.seconds,
            subscriptions: subscriptions.collect(),
        }
    }

    /// Returns the archive settings of this definition.
    pub(crate) fn archive(&self) -> DefinedArchive<'_> {
        DefinedArchive {
            is_fifo: self.name.ends_with(".fifo"),
            seconds: self.archive,
            policy: self.attributes.get(ARCHIVE_POLICY).map(String::as_str),
        }
    }

    /// Returns this definition reduced to its archive settings, or `None` if it leaves the archive as it is.
    pub(crate) fn only_archive(&self) -> Option<Self> {
        let mut attributes = self.attributes.clone();
        attributes.retain(|name, _| name == ARCHIVE_POLICY);

        (self.archive.is_some() || !attributes.is_empty()).then(|| Self {
            account: self.account.clone(),
            name: self.name.clone(),
            attributes,
            tags: Strings::new(),
            archive: self.archive,
            subscriptions: Vec::new(),
        })
    }

    /// Returns the plain webhooks that the stored topic lacks. SNS cannot create them, so they are not among the
    /// [`steps`](Self::steps).
    pub(crate) fn missing_webhooks(&self, old: Option<&Topic>) -> Vec<&DefinedSubscription> {
        let is_missing = |one: &&DefinedSubscription| {
            one.protocol == WEBHOOK && old.is_none_or(|old| old.find(&one.probe()).is_none())
        };
        self.subscriptions.iter().filter(is_missing).collect()
    }

    /// Returns whether the definition or the stored topic has an archive. Otherwise no message is at stake, and an
    /// `ArchivePolicy` is set through SNS like any other attribute.
    fn involves_archive(&self, old: Option<&Topic>) -> bool {
        self.archive.is_some() || old.is_some_and(|old| old.archive.is_some())
    }

    /// Returns the change of the archive that follows the [`steps`](Self::steps), if one is needed.
    pub(crate) fn archive_change(&self, old: Option<&Topic>) -> Result<Option<ArchiveChange<'_>>, String> {
        if !self.involves_archive(old) {
            return Ok(None);
        }

        let wanted = self.archive();
        let missing = DefinedArchive {
            seconds: None,
            policy: None,
            ..wanted
        };
        match old {
            Some(old) => wanted.change_from(stored_archive(old)),
            None => wanted.change_from(missing),
        }
    }

    /// Returns the attributes that are set through SNS.
    fn sns_attributes(&self, old: Option<&Topic>) -> Strings {
        let mut attributes = self.attributes.clone();
        if self.involves_archive(old) {
            attributes.remove(ARCHIVE_POLICY);
        }
        attributes
    }

    /// Runs the validations of CreateTopic and Subscribe that work without the topic. Returns the reasons for which new
    /// settings would have no effect.
    pub(crate) async fn check(&self, sns: &SnsApi, key: &TopicKey, arn: &str) -> Result<Vec<String>, String> {
        sns_api::check_topic(&self.name, &self.attributes, &self.tags)?;
        let mut without_effect = Vec::from_iter(sns.check_effects(key, &self.attributes).err());

        for one in self.subscriptions.iter().filter(|one| one.protocol != WEBHOOK) {
            let check = |is_confirmed| {
                sns.check_subscription(
                    key.tenant,
                    arn,
                    &one.protocol,
                    &one.endpoint,
                    &one.attributes,
                    is_confirmed,
                )
            };
            if let Err(reason) = check(false).await {
                check(true).await?;
                without_effect.push(reason);
            }
        }
        Ok(without_effect)
    }

    /// Returns the steps that create or change the topic with this ARN.
    pub(crate) fn steps(&self, arn: &str, old: Option<&Topic>) -> Vec<Step> {
        let mut steps = old.map_or_else(|| vec![self.creation()], |old| self.changes(arn, old));

        for wanted in &self.subscriptions {
            match old.and_then(|old| Some((old, old.find(&wanted.probe())?))) {
                Some((old, number)) => steps.extend(wanted.changes(arn, old, number)),
                None if wanted.protocol == WEBHOOK => {}
                None => steps.push(wanted.creation(arn)),
            }
        }
        steps
    }

    fn creation(&self) -> Step {
        let mut attributes = self.sns_attributes(None);
        if self.name.ends_with(".fifo") {
            attributes.insert("FifoTopic".to_owned(), "true".to_owned());
        }
        let mut step = Step::new("create_topic", "CreateTopic", &[("Name", &self.name)]);
        step.input.extend(attributes.remove_entry(DATA_PROTECTION));
        step.with(ATTRIBUTES, &attributes).with(TAGS, &self.tags)
    }

    fn changes(&self, arn: &str, old: &Topic) -> Vec<Step> {
        let mut steps = Vec::new();
        for (name, value) in &differing(&self.sns_attributes(Some(old)), &strings(&old.attributes)) {
            let input = [
                ("TopicArn", arn),
                ("AttributeName", name),
                ("AttributeValue", value),
            ];
            let step = match name.as_str() {
                DATA_PROTECTION => Step::new(
                    "set_topic",
                    "PutDataProtectionPolicy",
                    &[("ResourceArn", arn), (name, value)],
                ),
                _ => Step::new("set_topic", "SetTopicAttributes", &input),
            };
            steps.push(step.reporting(name, value));
        }

        let changes = differing(&self.tags, &strings(&old.tags));
        if !changes.is_empty() {
            let step = Step::new("tag_topic", "TagResource", &[("ResourceArn", arn)]).with(TAGS, &changes);
            steps.push(Step { changes, ..step });
        }
        steps
    }
}

impl DefinedSubscription {
    /// Returns a subscription with which [`Topic::find`] finds the stored one.
    fn probe(&self) -> Subscription {
        Subscription {
            protocol: self.protocol.as_str().into(),
            endpoint: self.endpoint.as_str().into(),
            ..Subscription::default()
        }
    }

    fn creation(&self, topic: &str) -> Step {
        let input = [
            ("TopicArn", topic),
            ("Protocol", &self.protocol),
            ("Endpoint", &self.endpoint),
        ];
        self.reported(Step::new("subscribe", "Subscribe", &input).with(ATTRIBUTES, &self.attributes))
    }

    /// Returns the steps that give the topic's subscription `number` the defined attributes.
    pub(crate) fn changes(&self, topic_arn: &str, topic: &Topic, number: u32) -> Vec<Step> {
        let arn = format!("{topic_arn}:{}", topic.subscription_id(number));
        let old = &topic.subscriptions[&number];

        let mut changes: Vec<_> = differing(&self.attributes, &settings(old)).into_iter().collect();
        // A nested filter policy is valid only in the scope `MessageBody`, so set that scope first. Any other scope is
        // set after the policy.
        changes.sort_by_key(|(name, value)| name != FILTER_POLICY_SCOPE || value != "MessageBody");

        let step = |(name, value): &(String, String)| {
            let input = [
                ("SubscriptionArn", arn.as_str()),
                ("AttributeName", name),
                ("AttributeValue", value),
            ];
            self.reported(
                Step::new("set_subscription", "SetSubscriptionAttributes", &input).reporting(name, value),
            )
        };
        changes.iter().map(step).collect()
    }

    fn reported(&self, step: Step) -> Step {
        step.reporting(
            "Endpoint",
            types::masked_url(&self.endpoint)
                .as_ref()
                .unwrap_or(&self.endpoint),
        )
    }
}

/// Encoding of a map in the Query protocol: the prefix, and the parameter names for key and value.
const ATTRIBUTES: [&str; 3] = ["Attributes.entry", "key", "value"];
const TAGS: [&str; 3] = ["Tags.member", "Key", "Value"];

impl Step {
    fn new(difference: &'static str, action: &'static str, input: &[(&str, &str)]) -> Self {
        let input = input
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()));
        Self {
            difference,
            changes: Strings::new(),
            action,
            input: input.collect(),
        }
    }

    fn with(mut self, [prefix, key_name, value_name]: [&str; 3], map: &Strings) -> Self {
        for (number, (key, value)) in (1..).zip(map) {
            self.input
                .insert(format!("{prefix}.{number}.{key_name}"), key.clone());
            self.input
                .insert(format!("{prefix}.{number}.{value_name}"), value.clone());
        }
        self
    }

    fn reporting(mut self, name: &str, value: &str) -> Self {
        self.changes.insert(name.to_owned(), value.to_owned());
        self
    }
}

fn differing(wanted: &Strings, old: &Strings) -> Strings {
    let mut differing = wanted.clone();
    differing.retain(|name, value| old.get(name) != Some(value));
    differing
}
