//! The SNS and STS response types that several commands use.

use serde::Deserialize;

/// An item of ListTopics.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct TopicEntry {
    pub(crate) topic_arn: Option<String>,
}

/// An item of ListSubscriptionsByTopic.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct SubscriptionEntry {
    /// The ARN, or a placeholder such as `PendingConfirmation`.
    pub(crate) subscription_arn: String,
    pub(crate) topic_arn: String,
    pub(crate) protocol: String,
    pub(crate) endpoint: String,
}

impl SubscriptionEntry {
    pub(crate) fn confirmed_arn(&self) -> Option<&str> {
        Some(self.subscription_arn.as_str()).filter(|arn| arn.starts_with("arn:"))
    }

    pub(crate) fn is_of_queue(&self) -> bool {
        self.protocol == "sqs"
    }
}

/// The output of ListTagsForResource.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct TagsOutput {
    pub(crate) tags: Vec<Tag>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Tag {
    pub(crate) key: String,
    pub(crate) value: String,
}

/// The output of GetCallerIdentity.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct CallerIdentity {
    pub(crate) account: Option<String>,
}

/// Returns the ARN of the dead-letter queue in the redrive policy of a queue or a subscription.
pub(crate) fn dead_letter_target(policy: &str) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct RedrivePolicy {
        dead_letter_target_arn: String,
    }
    let policy: RedrivePolicy = serde_json::from_str(policy).ok()?;
    Some(policy.dead_letter_target_arn)
}
