//! Determines which seal keys the stored secrets need, and which of those keys are missing.
//!
//! The keys that sign SNS messages are ignored, because a node that cannot decrypt any signing key generates a new one.

use std::collections::BTreeSet;

use queue_core::{DataKey, Operations, Subscription, Topic};

use crate::access::secret_box::{KeyId, Need, SecretBox};

/// Protocol name of webhook subscriptions, whose secrets are encrypted with the seal key. Also used as the associated
/// data of that encryption. Subscriptions of SNS protocols store a confirmation token in the secret field instead.
pub(crate) const WEBHOOK: &str = "webhook";

/// The seal keys needed to decrypt a set of secrets, and which of those keys a [`SecretBox`] lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NeededKeys {
    /// Ids of all seal keys that are known to be needed.
    pub ids: BTreeSet<String>,
    /// Ids of the needed seal keys that the [`SecretBox`] lacks.
    pub missing: BTreeSet<String>,
    /// Whether a needed seal key is missing and cannot be named, because a secret stores no key id.
    pub lacks_unknown: bool,
    /// Id of the deployment's seal key, as recorded in the state. A secret that stores no key id was most likely sealed
    /// with this key.
    recorded: Option<KeyId>,
}

impl NeededKeys {
    /// Creates an empty set. `first` holds the operator records of the first partition.
    pub fn new(first: &Operations) -> Self {
        Self {
            recorded: first.sealing.seal_key.map(KeyId),
            ..Self::default()
        }
    }

    /// Adds the seal keys that a partition's access keys and data keys need.
    pub fn add_keys(&mut self, keys: &SecretBox, operations: &Operations) {
        self.recorded = operations.sealing.seal_key.map(KeyId).or(self.recorded);
        for (id, key) in operations.tenants.values().flat_map(|tenant| &tenant.keys) {
            self.add(keys, id, &key.secret);
        }
        self.add_data_keys(keys, operations.sealing.data_keys.values());
    }

    /// Returns the secrets of a topic's webhooks that need a seal key.
    pub fn sealed_webhook_secrets(topic: &Topic) -> impl Iterator<Item = &[u8]> {
        let webhooks = topic
            .subscriptions
            .values()
            .filter(|one| &*one.protocol == WEBHOOK);
        webhooks
            .map(|webhook| &*webhook.secret)
            .filter(|secret| !secret.is_empty() && !SecretBox::is_plain(secret))
    }

    /// Adds the seal keys that `data_keys` need.
    pub fn add_data_keys<'a>(&mut self, keys: &SecretBox, data_keys: impl IntoIterator<Item = &'a DataKey>) {
        for key in data_keys {
            self.add(keys, &DataKey::name(key.id), &key.sealed);
        }
    }

    /// Adds the seal keys that the secrets of a topic's webhooks need.
    pub fn add_topic(&mut self, keys: &SecretBox, topic: &Topic) {
        for webhook in topic.subscriptions.values() {
            self.add_webhook(keys, webhook);
        }
    }

    /// Adds the seal key that a webhook's secret needs, if any. Returns whether that key is missing.
    pub(crate) fn add_webhook(&mut self, keys: &SecretBox, webhook: &Subscription) -> bool {
        &*webhook.protocol == WEBHOOK && self.add(keys, WEBHOOK, &webhook.secret)
    }

    /// Adds the seal key that one secret needs. Returns whether that key is missing.
    pub(crate) fn add(&mut self, keys: &SecretBox, name: &str, stored: &[u8]) -> bool {
        match keys.need(name, stored) {
            Need::Nothing => false,
            Need::Held(id) => {
                self.ids.insert(id.to_string());
                false
            }
            Need::Missing(id) => {
                let likely = || self.recorded.filter(|id| !keys.has(*id));
                match id.or_else(likely) {
                    Some(id) => self.add_id(keys, &id.to_string()),
                    None => self.lacks_unknown = true,
                }
                true
            }
        }
    }

    /// Adds a key that is known to be needed, such as one that a backup names.
    pub fn add_id(&mut self, keys: &SecretBox, id: &str) {
        self.ids.insert(id.to_owned());
        if !keys.ids().any(|held| held.to_string() == id) {
            self.missing.insert(id.to_owned());
        }
    }

    /// Returns whether all added secrets can be decrypted.
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty() && !self.lacks_unknown
    }

    /// Formats the missing keys as a noun phrase for use in a message.
    pub fn missing_text(&self) -> String {
        admin_model::findings::seal_keys_text(&self.missing)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use config::SealKey;
    use queue_core::DeploymentKeys;

    use super::*;
    use crate::access::legacy::without_key_id;

    fn keys(text: &str) -> SecretBox {
        SecretBox::new(Some(&SealKey::new(text.to_owned().into())), None)
    }

    #[test]
    fn a_missing_key_is_named_by_its_secret_or_else_by_the_state() {
        let sealer = keys("old");
        let old = sealer.current;
        let new = keys("new");
        let named = sealer.seal("a", "hunter2");
        let unnamed = without_key_id(&named);

        for (stored, recorded, expected) in [
            (&named, None, old),
            (&named, new.current, old),
            (&unnamed, old, old),
            (&unnamed, new.current, None),
            (&unnamed, None, None),
        ] {
            let mut first = Operations::default();
            first.sealing = Arc::new(DeploymentKeys {
                seal_key: recorded.map(|id| id.0),
                ..DeploymentKeys::default()
            });
            let mut lacking = NeededKeys::new(&first);
            let mut having = lacking.clone();
            assert!(lacking.add(&new, "a", stored) && !lacking.is_complete());
            assert_eq!(lacking.missing, expected.iter().map(KeyId::to_string).collect());
            assert!(!having.add(&sealer, "a", stored) && having.is_complete());
            assert_eq!(having.ids, old.iter().map(KeyId::to_string).collect());
        }
    }
}
