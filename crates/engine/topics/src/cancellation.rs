//! Undo records for webhooks that were deleted through their `UnsubscribeURL`. Anybody who has seen a webhook's message
//! can use that URL, so the endpoint is notified and can restore the subscription for a limited time.
//!
//! The subscription itself is deleted. The data to restore it is stored in an internal attribute of the topic. The
//! attribute's name contains hashes of the endpoint and of the token, so a lookup needs no parsing.

use std::time::Duration;

use broker::{Broker, BrokerError};
use queue_core::{Subscription, Topic, TopicStep};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::{Timestamp, TopicKey};

const PREFIX: &str = "holdfast:cancelled:";
/// Time during which the endpoint can restore its subscription. This matches the lifetime of a token at AWS.
const LIFETIME: Duration = Duration::from_secs(2 * 24 * 3_600);

/// The undo record of a deleted webhook.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Cancellation {
    /// Name of the topic attribute that stores this record.
    #[serde(skip)]
    pub name: Box<str>,
    /// The number of the deleted subscription.
    pub number: u32,
    /// The deleted subscription. Its `secret` field holds the restore token, and its endpoint may be encrypted.
    pub subscription: Subscription,
    /// Time of the deletion on the state clock, so that a wrong wall clock cannot expire the record.
    pub at: Timestamp,
    /// Whether the endpoint has been notified, or all attempts to notify it have failed.
    pub is_announced: bool,
}

impl Cancellation {
    /// Creates the record for a subscription that was just deleted. The subscription's secret must be the restore
    /// token.
    pub async fn new(
        broker: &Broker,
        topic: &TopicKey,
        number: u32,
        mut subscription: Subscription,
    ) -> Result<Self, BrokerError> {
        let Subscription { endpoint, secret, .. } = &subscription;
        if endpoint.is_encrypted() {
            return Err(BrokerError::Locked);
        }

        let name = format!("{PREFIX}{}:{}", digest(endpoint.as_bytes()), digest(secret));
        broker
            .encrypt_texts(topic.tenant, &name, &mut subscription)
            .await?;

        let now = broker.for_account(topic.tenant).ok().and_then(|home| home.time());
        Ok(Self {
            name: name.into(),
            number,
            subscription,
            at: now.unwrap_or_default(),
            is_announced: false,
        })
    }

    /// Returns the names of all cancellations of a topic.
    pub fn names(topic: &Topic) -> impl Iterator<Item = &str> {
        let names = topic.attributes.keys().map(|name| &**name);
        names.filter(|name| name.starts_with(PREFIX))
    }

    /// Returns the names of a topic's cancellations for this endpoint.
    pub fn names_for(topic: &Topic, endpoint: &str) -> Vec<Box<str>> {
        let start = format!("{PREFIX}{}:", digest(endpoint.as_bytes()));
        let names = Self::names(topic).filter(|name| name.starts_with(&start));
        names.map(Box::from).collect()
    }

    /// Returns the cancellation with this name.
    pub fn named(topic: &Topic, name: &str) -> Option<Self> {
        let stored: Self = serde_json::from_str(topic.attributes.get(name)?).ok()?;
        let name = name.into();
        Some(Self { name, ..stored })
    }

    /// Returns the cancellation that a token undoes, unless it has expired.
    pub fn with_token(topic: &Topic, token: &str, now: Timestamp) -> Option<Self> {
        let end = digest(token.as_bytes());
        let found = Self::named(topic, Self::names(topic).find(|name| name.ends_with(&end))?)?;
        (!found.time_left(now).is_zero()).then_some(found)
    }

    /// Returns the time left to undo the cancellation.
    pub fn time_left(&self, now: Timestamp) -> Duration {
        LIFETIME.saturating_sub(Duration::from_millis(
            now.as_millis().saturating_sub(self.at.as_millis()),
        ))
    }

    /// Returns the topic update that stores this record. If `revision` is set, the update applies only if the topic
    /// still has that revision.
    pub fn store(&self, revision: Option<u64>) -> TopicStep {
        TopicStep::SetAttribute {
            name: self.name.clone(),
            value: Some(
                serde_json::to_string(self)
                    .expect("plain values always encode")
                    .into(),
            ),
            revision,
        }
    }

    /// Returns the topic update that removes the cancellation with this name.
    pub fn forget(name: Box<str>) -> TopicStep {
        TopicStep::SetAttribute {
            name,
            value: None,
            revision: None,
        }
    }
}

fn digest(bytes: &[u8]) -> String {
    hex::encode(&Sha256::digest(bytes)[..16])
}
