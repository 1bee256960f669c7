//! The deployment's encryption keys: data keys encrypt contents, and the seal key encrypts ("seals") data keys and
//! secrets. The state holds only sealed bytes, which `apply` never unseals.
//!
//! All these types are stored, so new variants must be added at the end. The rules are in `commands/accounts/seal.rs`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{TenantId, WallTime};

use crate::SAFE_DEFAULTS_LEVEL;
use crate::queues::retention_pause::LockedQueues;

/// Maximum number of data keys in a deployment, low enough that all keys fit into one command.
pub const DATA_KEYS_MAX: usize = 4_096;

/// Generation of the first data key in a deployment that begins to encrypt at
/// [`SAFE_DEFAULTS_LEVEL`] or later. Other deployments began at 1, and cannot have this many keys,
/// so every copy of a current key shows which kind of deployment it belongs to.
const FIRST_GENERATION: u32 = DATA_KEYS_MAX as u32 + 1;

/// The keys of a deployment. Partitions other than the first have only copies of the data keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeploymentKeys {
    /// The id of the seal key (the key that encrypts secrets and data keys) in use; `None` until a key rotation or a
    /// majority of the nodes has established the id.
    pub seal_key: Option<[u8; 8]>,
    /// The data keys by id. Keys are never removed.
    pub data_keys: BTreeMap<u32, DataKey>,
    /// Time since which new contents are encrypted; `None` while encryption is off.
    pub encrypted_since: Option<WallTime>,
}

impl DeploymentKeys {
    /// Returns the key that encrypts new contents.
    pub fn current(&self) -> Option<&DataKey> {
        let own = self.data_keys.values().filter(|key| key.generation > 0);
        own.max_by_key(|key| key.generation)
    }

    /// Returns the generation of the next data key, for a deployment at this feature level.
    pub fn next_generation(&self, level: u32) -> u32 {
        match self.current() {
            Some(key) => key.generation.saturating_add(1),
            None if level >= SAFE_DEFAULTS_LEVEL => FIRST_GENERATION,
            None => 1,
        }
    }

    /// Returns whether the deployment encrypted before [`SAFE_DEFAULTS_LEVEL`], when the bodies in every backup needed
    /// the seal key.
    pub fn predate_safe_defaults(&self) -> bool {
        self.current()
            .is_some_and(|key| key.generation < FIRST_GENERATION)
    }

    /// Returns whether `key` is missing here, or is a newer version of the stored key.
    pub fn lacks(&self, key: &DataKey) -> bool {
        let known = self.data_keys.get(&key.id);
        known.is_none_or(|known| (known.revision, known.generation) < (key.revision, key.generation))
    }

    /// Stores each of `keys` that is missing or outdated here.
    pub(crate) fn merge<'a>(&mut self, keys: impl IntoIterator<Item = &'a DataKey>) {
        for key in keys {
            if self.lacks(key) {
                self.data_keys.insert(key.id, key.clone());
            }
        }
    }
}

/// A key that encrypts contents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataKey {
    /// The id by which encrypted contents refer to the key. Ids are random, so that the keys of several deployments can
    /// be stored together.
    pub id: u32,
    /// The key's position in the deployment's sequence of data keys: see [`DeploymentKeys::next_generation`]. A key
    /// imported with a restored account has generation 0, and is used only for decryption.
    pub generation: u32,
    /// Number of times that this key was resealed (encrypted again with another seal key).
    pub revision: u32,
    /// Time at which the key was created.
    pub created: WallTime,
    /// The key material, encrypted with a seal key. The material is plain in a backup that needs no seal key, and after
    /// the restore of such a backup until the key is sealed again.
    pub sealed: Box<[u8]>,
}

impl DataKey {
    /// The first byte of [`DataKey::sealed`] if the key material follows unencrypted.
    const PLAIN: u8 = 0;

    /// Returns a copy of this key whose material needs no seal key.
    #[must_use]
    pub fn with_plain_material(&self, material: &[u8]) -> Self {
        Self {
            sealed: [&[Self::PLAIN], material].concat().into(),
            ..*self
        }
    }

    /// Returns the key material, unless a seal key protects the material.
    pub fn plain_material(&self) -> Option<&[u8]> {
        self.sealed.strip_prefix(&[Self::PLAIN])
    }

    /// Returns the label that must be passed when sealing or unsealing the data key with this id.
    pub fn name(id: u32) -> String {
        format!("data key {id:08x}")
    }
}

/// A change to the deployment's keys. Every change is safe to repeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealChange {
    /// Switches the seal key with which nodes encrypt secrets and data keys.
    UseSealKey {
        /// The id of the new seal key.
        id: [u8; 8],
    },
    /// Replaces stored secrets with their re-encrypted forms. A secret that has changed or been removed in the meantime
    /// is skipped.
    Reseal(Vec<ResealedSecret>),
    /// Adds a data key for new contents, unless another node has added one of this generation first.
    AddDataKey {
        /// The id of the data key.
        id: u32,
        /// The generation of the data key.
        generation: u32,
        /// The sealed key.
        sealed: Box<[u8]>,
    },
    /// Stores the data keys that the partition [lacks](DeploymentKeys::lacks). Fails with `KeyExists` if a different
    /// key has one of the ids.
    MergeDataKeys(Vec<DataKey>),
    /// Turns the encryption of new contents on or off.
    Encrypt {
        /// Whether new contents are encrypted.
        is_on: bool,
    },
    /// Records the seal key that most nodes use, unless the recorded key differs from `replaces`.
    RecordSealKey {
        /// The id of the seal key to record.
        id: [u8; 8],
        /// The seal key id that the proposer expects the state to hold, as in a compare-and-swap.
        replaces: Option<[u8; 8]>,
    },
    /// Pauses retention in these queues of a partition, and resumes retention in all other queues.
    PauseRetention(LockedQueues),
}

/// A secret that was re-encrypted with another seal key, in its old and new stored form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResealedSecret {
    /// The identity of the secret.
    pub secret: SealedSecret,
    /// The sealed bytes that are currently stored.
    pub old: Box<[u8]>,
    /// The sealed bytes to store instead.
    pub new: Box<[u8]>,
}

/// The identity of a sealed secret in the first partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealedSecret {
    /// The secret of an access key.
    AccessKey {
        /// The account.
        tenant: TenantId,
        /// The id of the key.
        id: Box<str>,
    },
    /// A key that signs the messages of topics. The key is identified by its stored bytes.
    SigningKey,
}
