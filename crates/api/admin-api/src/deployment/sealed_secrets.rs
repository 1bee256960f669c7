//! Finds the stored secrets that the seal key protects, counts them by key, and re-encrypts them.
//!
//! Each write applies only if the secret is unchanged since it was read, so a key that is revoked in the meantime stays
//! revoked.

use std::sync::Arc;
use std::time::Duration;

use admin_model::deployment::seal::SecretCounts;
use broker::{Broker, BrokerError};
use futures_util::future::join_all;
use queue_core::{
    DataKey, OperatorChange, QueueError, ResealedSecret, SealChange, SealedSecret, Subscription, TopicStep,
};
use serde::{Deserialize, Serialize};
use turns::aside;
use types::TopicKey;

use crate::access::directory::Directory;
use crate::access::needed_keys::WEBHOOK;
use crate::access::secret_box::{Protection, SecretBox};
use crate::fanout::Question;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::state::usage::is_home_of;

/// Maximum number of access and signing keys re-encrypted in one command, and of concurrent webhook updates.
const BATCH_SIZE: usize = 200;

/// A request to count a partition's webhook secrets. If `reseals` is set, the secrets are re-encrypted first.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WebhookSecretsQuestion {
    pub(crate) reseals: bool,
}

fn count_secrets<'a>(
    keys: &SecretBox,
    secrets: impl Iterator<Item = (impl AsRef<str>, &'a [u8])>,
) -> SecretCounts {
    let mut counts = SecretCounts::default();
    for (name, stored) in secrets {
        *match keys.unseal(name.as_ref(), stored) {
            Some((Protection::Key(id), _)) if Some(id) == keys.current => &mut counts.current,
            Some((Protection::Key(_), _)) => &mut counts.previous,
            Some((Protection::Plain, _)) => &mut counts.plain,
            None => &mut counts.unreadable,
        } += 1;
    }
    counts
}

impl Question for WebhookSecretsQuestion {
    const NAME: &'static str = "webhook_secrets";
    const WITHIN: Duration = Duration::from_secs(30);
    type Part = SecretCounts;
    type Services = (Broker, Arc<Directory>);

    async fn answer(
        &self,
        (broker, directory): &Self::Services,
        _: &RequestContext,
    ) -> Result<SecretCounts, AdminAnswer> {
        if self.reseals {
            reseal_webhooks(broker, directory)
                .await
                .map_err(|error| refused(&error))?;
        }

        let webhooks = signed_webhooks(broker).await.map_err(|error| refused(&error))?;
        let secrets = webhooks
            .iter()
            .map(|(_, _, webhook)| (&*webhook.protocol, &*webhook.secret));
        Ok(count_secrets(&directory.secrets, secrets))
    }
}

/// Counts access keys, signing keys and data keys, in this order.
pub(crate) fn count_sealed_keys(broker: &Broker, directory: &Directory) -> [SecretCounts; 3] {
    let keys = &directory.secrets;
    let records = directory.records();
    let access = records.tenants.values().flat_map(|managed| &managed.keys);
    let signing = broker.topics().signing_keys();
    let data = records.sealing.data_keys.iter();

    [
        count_secrets(keys, access.map(|(id, key)| (id, &*key.secret))),
        count_secrets(
            keys,
            signing.iter().filter_map(|key| topics::sealed_private_key(key)),
        ),
        count_secrets(keys, data.map(|(id, key)| (DataKey::name(*id), &*key.sealed))),
    ]
}

/// Re-encrypts the access keys and signing keys with the current seal key.
pub(crate) async fn reseal_keys(broker: &Broker, directory: &Directory) -> Result<(), BrokerError> {
    broker.current_topics().await?;
    let resealed = aside(|| resealed_keys(broker, directory));
    for some in resealed.chunks(BATCH_SIZE) {
        let change = SealChange::Reseal(some.to_vec());
        broker.operate(OperatorChange::Seal(change)).await?;
    }
    Ok(())
}

fn resealed_keys(broker: &Broker, directory: &Directory) -> Vec<ResealedSecret> {
    let keys = &directory.secrets;
    let mut resealed = Vec::new();

    for (tenant, managed) in directory.records().tenants.iter() {
        resealed.extend(managed.keys.iter().filter_map(|(id, key)| {
            Some(ResealedSecret {
                new: keys.reseal(id, &key.secret)?,
                old: key.secret.clone(),
                secret: SealedSecret::AccessKey {
                    tenant: *tenant,
                    id: id.clone(),
                },
            })
        }));
    }

    resealed.extend(broker.topics().signing_keys().iter().filter_map(|old| {
        let (name, sealed) = topics::sealed_private_key(old)?;
        Some(ResealedSecret {
            new: [old.strip_suffix(sealed)?, &keys.reseal(&name, sealed)?]
                .concat()
                .into(),
            old: old.clone(),
            secret: SealedSecret::SigningKey,
        })
    }));

    resealed
}

async fn reseal_webhooks(broker: &Broker, directory: &Directory) -> Result<(), BrokerError> {
    let webhooks = signed_webhooks(broker).await?;
    for some in webhooks.chunks(BATCH_SIZE) {
        let mut changes = Vec::new();
        for (topic, number, old) in some {
            if let Some(secret) = directory.secrets.reseal(&old.protocol, &old.secret) {
                let number = *number;
                let subscription = Subscription {
                    secret,
                    ..old.clone()
                };
                changes.push(broker.change_topic(topic, TopicStep::Update { number, subscription }));
            }
        }

        for changed in join_all(changes).await {
            // A topic error means that the subscription was changed or removed in the meantime. The count that follows
            // shows whether another round is needed.
            if !matches!(changed, Err(BrokerError::Queue(QueueError::Topic(_)))) {
                changed?;
            }
        }
    }
    Ok(())
}

/// Returns the webhook subscriptions that have a secret, in the partition of `broker`. Each secret is sealed with the
/// subscription's protocol as the secret's name.
async fn signed_webhooks(broker: &Broker) -> Result<Vec<(TopicKey, u32, Subscription)>, BrokerError> {
    let topics = broker.current_topics().await?.all();
    let mut webhooks = Vec::new();
    for topic in topics.iter().filter(|topic| is_home_of(broker, topic.key.tenant)) {
        let signed = topic
            .subscriptions
            .iter()
            .filter(|(_, one)| &*one.protocol == WEBHOOK && !one.secret.is_empty());
        webhooks.extend(signed.map(|(number, one)| (topic.key.clone(), *number, Subscription::clone(one))));
    }
    Ok(webhooks)
}
