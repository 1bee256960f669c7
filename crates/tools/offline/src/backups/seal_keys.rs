//! Compares the seal keys (the keys that encrypt stored secrets) that a backup or a data directory needs with the
//! locally configured keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use backup::{Manifest, Part};
use broker::{Encryption, Keyring};
use clap::ArgMatches;
use config::ConfigError;
use queue_core::{Command, Operations, OperatorChange, Partition, SealChange, Topic};
use serde_json::{Value, json};
use server::{NeededKeys, SecretBox};
use types::TenantId;

use crate::directory::locked_directory::count;

/// The seal keys that stored data needs, and the keys that this process has from its environment or configuration file.
pub(crate) struct SealKeys {
    given: Arc<SecretBox>,
    needed: NeededKeys,
}

impl Default for SealKeys {
    /// Treats unreadable settings as having no keys, because a restore must work on a machine that is not configured
    /// yet.
    fn default() -> Self {
        let given = configured_keys().unwrap_or_else(|_| SecretBox::new(None, None));
        Self {
            given: Arc::new(given),
            needed: NeededKeys::default(),
        }
    }
}

impl SealKeys {
    /// Adds the keys that a manifest lists. Manifests of earlier versions list none.
    pub(crate) fn add_manifest(&mut self, manifest: &Manifest) {
        for id in manifest.seal_keys() {
            self.needed.add_id(&self.given, &id);
        }
    }

    /// Seals the data keys that a backup carries, if a seal key is configured here. Otherwise the restored server does
    /// that when it starts.
    pub(crate) fn seal_data_keys(&self, state: &mut Partition) {
        let keyring = Keyring::new(Encryption {
            wrap: Some(self.given.clone()),
            ..Encryption::default()
        });

        let stored = state.operations().sealing.data_keys.values();
        let plain = stored.filter(|key| key.plain_material().is_some());
        let sealed: Vec<_> = plain.filter_map(|key| keyring.reseal(key).ok()).collect();
        if !sealed.is_empty() {
            let change = OperatorChange::Seal(SealChange::MergeDataKeys(sealed));
            let merged = state.amend(&Command::Operate(Box::new(change)));
            merged.expect("a state takes newer copies of its own data keys");
        }
    }

    /// Adds the keys that the secrets in a state need.
    pub(crate) fn add_state<'a>(
        &mut self,
        operations: &Operations,
        topics: impl IntoIterator<Item = &'a Arc<Topic>>,
    ) {
        self.needed.add_keys(&self.given, operations);
        for topic in topics {
            self.needed.add_topic(&self.given, topic);
        }
    }

    /// Describes the seal keys that are needed to decrypt the data keys of `partitions` but are not configured. Returns
    /// `None` if no missing key id is known.
    pub(crate) fn missing_for_data_keys(&self, partitions: &[Operations]) -> Option<String> {
        let mut needed = NeededKeys::new(partitions.first()?);
        let data_keys = partitions.iter().flat_map(|one| one.sealing.data_keys.values());
        needed.add_data_keys(&self.given, data_keys);
        (!needed.missing.is_empty()).then(|| needed.missing_text())
    }

    /// Returns a warning about the missing keys, if any. `what` is the subject of the sentence.
    pub(crate) fn warning(&self, what: &str) -> Option<String> {
        (!self.needed.is_complete()).then(|| {
            format!(
                "{what} needs {}, which is not set here. Without it as auth.seal_key or auth.seal_key_previous, a server cannot \
                 decrypt the access keys, webhook secrets or data keys that depend on it",
                self.needed.missing_text()
            )
        })
    }

    /// Prints the keys that the verified data needs. Verification itself needs no key, so there is no warning if no key
    /// is configured at all.
    pub(crate) fn print(&self, what: &str) {
        if !self.needed.ids.is_empty() {
            cli::say!("  it needs {}", cli::backup::seal_keys_text(&self.needed.ids));
        }
        if let Some(warning) = self.warning(what)
            && !self.given.is_empty()
        {
            cli::complain(format_args!("warning: {warning}"));
        }
    }

    /// Adds the same information as [`SealKeys::print`] to the JSON output.
    pub(crate) fn describe(&self, what: &str, document: &mut Value) {
        if !self.needed.ids.is_empty() {
            document["seal_keys"] = json!(self.needed.ids);
        }
        if let Some(warning) = self.warning(what)
            && !self.given.is_empty()
        {
            document["missing_seal_keys"] = json!(self.needed.missing);
            document["warnings"] = json!([warning]);
        }
    }
}

/// Returns the seal keys from this process's environment or configuration file.
pub(crate) fn configured_keys() -> Result<SecretBox, ConfigError> {
    let [current, previous] = config::load_seal_keys()?;
    Ok(SecretBox::new(current.as_ref(), previous.as_ref()))
}

/// Returns a warning if the running server cannot decrypt the secrets of an account's webhooks. Contacts the server
/// only if there are such secrets.
pub(crate) fn locked_webhooks(
    state: &Partition,
    part: &Part,
    account: TenantId,
    matches: &ArgMatches,
) -> Option<String> {
    let topics = state.topics().filter(|topic| topic.key.tenant == account);
    let secrets: Vec<_> = topics
        .flat_map(|topic| NeededKeys::sealed_webhook_secrets(topic))
        .collect();
    if secrets.is_empty() {
        return None;
    }

    let held = cli::backup::seal_keys_of_server(matches)?;
    let mut missing = BTreeSet::new();
    let mut locked = 0;
    let mut unknown = 0;
    for secret in secrets {
        // A secret from before feature level 23 has no key id, and may be sealed with any key that the backup lists.
        let ids = SecretBox::named_key(secret).map_or_else(|| part.seal_keys.clone(), |id| [id].into());
        unknown += u64::from(ids.is_empty());
        locked += u64::from(!ids.is_subset(&held));
        missing.extend(ids.difference(&held).cloned());
    }

    let remedy = "Give every server that key as auth.seal_key_previous and run `holdfast seal rotate`, or register the webhooks \
                  again. Their messages are kept until then";
    if locked > 0 {
        let webhooks = count(locked, "webhook");
        let keys = cli::backup::seal_keys_text(&missing);
        return Some(format!(
            "{webhooks} cannot be called, because the server lacks {keys}. {remedy}"
        ));
    }

    (unknown > 0).then(|| {
        format!(
            "the backup does not name the seal key of {}. If the server lacks it, `holdfast doctor` says so. {remedy}",
            count(unknown, "webhook secret")
        )
    })
}
