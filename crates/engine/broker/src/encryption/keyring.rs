//! The data keys that this process has decrypted, from all partitions that it has held.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use queue_core::{Command, DataKey, DeploymentKeys, EncryptedHead, SAFE_DEFAULTS_LEVEL, SealChange};

use crate::encryption::cipher::{Cipher, KEY_BYTES};
use crate::protocol::{BrokerError, OsRandom, Random};

/// The interface for encrypting and decrypting data keys with the seal key (the configured master key), which the
/// broker itself never sees.
pub trait KeyWrap: Debug + Send + Sync {
    /// Returns the sealed form of the data key called `name`, or `None` if no seal key is configured.
    fn wrap(&self, name: &str, key: &[u8]) -> Option<Box<[u8]>>;
    /// Returns the plain data key, or `None` if `stored` was sealed with a different seal key.
    fn unwrap(&self, name: &str, stored: &[u8]) -> Option<Vec<u8>>;
    /// Returns whether enough nodes share this node's seal key that this node may create and seal the first data key.
    /// Returns `None` while that is unknown.
    fn is_shared(&self) -> Option<bool> {
        Some(true)
    }
    /// Returns whether another node has reported that it has no seal key at all.
    fn has_keyless_peer(&self) -> bool {
        false
    }
}

/// The encryption settings of a process. With the default, the process has no seal key and does not encrypt.
#[derive(Debug, Clone, Default)]
pub struct Encryption {
    /// Whether the configuration enables encryption.
    pub is_on: bool,
    /// Whether encryption is on only because the process has a seal key. An existing deployment then keeps serving
    /// without encryption until all of its nodes are upgraded and have a seal key.
    pub is_default: bool,
    /// The wrapper that seals and opens data keys.
    pub wrap: Option<Arc<dyn KeyWrap>>,
}

/// The reason that a content cannot be decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// The data key is unknown, or is sealed with a different seal key. The content itself may be intact.
    #[error("its data key cannot be decrypted with this seal key")]
    NoKey,
    /// The stored bytes were altered after encryption.
    #[error("it is not what was encrypted")]
    Damaged,
}

/// The decrypted data keys of a process, by id.
#[derive(Debug, Default)]
pub struct Keyring {
    encryption: Encryption,
    ciphers: RwLock<BTreeMap<u32, Cipher>>,
    encrypts: AtomicBool,
    is_locked: AtomicBool,
}

impl Keyring {
    /// Creates an empty keyring.
    pub fn new(encryption: Encryption) -> Self {
        Self {
            encrypts: AtomicBool::new(encryption.is_on),
            encryption,
            ciphers: RwLock::default(),
            is_locked: AtomicBool::new(false),
        }
    }

    /// Decrypts the data keys in `sealing` and adds them to the keyring. Returns whether the keyring now has every key
    /// in `sealing`.
    pub fn learn(&self, sealing: &DeploymentKeys) -> bool {
        let mut has_all = true;
        for key in sealing
            .data_keys
            .values()
            .filter(|key| self.cipher(key.id).is_none())
        {
            let opened = self.unwrap(key).ok();

            has_all &= opened.is_some();
            let mut ciphers = self.ciphers.write();
            ciphers.extend(opened.map(|bytes| (key.id, Cipher::new(key.id, &bytes))));
        }
        has_all
    }

    /// Returns the plain form of a stored content, encrypted or not.
    pub fn open(&self, stored: &Arc<[u8]>) -> Result<Arc<[u8]>, DecryptError> {
        let Some(head) = EncryptedHead::from_stored(stored) else {
            return Ok(stored.clone());
        };
        let cipher = self.cipher(head.key).ok_or(DecryptError::NoKey)?;
        cipher.decrypt(stored).ok_or(DecryptError::Damaged)
    }

    /// Updates the keyring from the first partition: loads that partition's data keys, and adopts its encryption
    /// setting.
    pub(crate) fn follow(&self, first: &DeploymentKeys) {
        self.is_locked.store(!self.learn(first), Ordering::Relaxed);
        let encrypts = self.is_on() || first.encrypted_since.is_some();
        self.encrypts.store(encrypts, Ordering::Relaxed);
    }

    /// Returns whether this process's configuration enables encryption.
    pub(crate) const fn is_on(&self) -> bool {
        self.encryption.is_on
    }

    /// Returns whether new contents must be encrypted, because this process or the leader has encryption enabled.
    #[inline]
    pub(crate) fn encrypts(&self) -> bool {
        self.encrypts.load(Ordering::Relaxed)
    }

    /// Returns whether a deployment without a data key, at this feature level, stores contents unencrypted for now.
    pub(crate) fn postpones(&self, level: u32) -> bool {
        let has_keyless_peer = || {
            self.encryption
                .wrap
                .as_ref()
                .is_some_and(|wrap| wrap.has_keyless_peer())
        };
        self.encryption.is_default && (level < SAFE_DEFAULTS_LEVEL || has_keyless_peer())
    }

    /// Returns whether the first partition has a data key that this process cannot decrypt.
    #[inline]
    pub(crate) fn is_locked(&self) -> bool {
        self.is_locked.load(Ordering::Relaxed)
    }

    /// See [`KeyWrap::is_shared`].
    pub(crate) fn is_seal_key_shared(&self) -> Option<bool> {
        self.encryption
            .wrap
            .as_ref()
            .map_or(Some(false), |wrap| wrap.is_shared())
    }

    /// Returns whether a content is encrypted with a data key that the keyring lacks.
    pub(crate) fn lacks_key_of(&self, stored: &[u8]) -> bool {
        EncryptedHead::from_stored(stored).is_some_and(|head| self.cipher(head.key).is_none())
    }

    /// Encrypts the new contents of a command with the data key whose id is `key`.
    pub(crate) fn encrypt(&self, key: u32, command: &mut Command) -> Result<(), BrokerError> {
        let cipher = self.cipher(key).ok_or(BrokerError::Locked)?;
        for content in command.new_contents_mut() {
            *content = cipher.encrypt(content, random());
        }
        Ok(())
    }

    /// Generates the next data key after the current one in `sealing`, and returns the change that stores the new key.
    pub(crate) fn generate(&self, sealing: &DeploymentKeys, level: u32) -> Result<SealChange, BrokerError> {
        let id = u32::from_le_bytes(random());
        Ok(SealChange::AddDataKey {
            id,
            generation: sealing.next_generation(level),
            sealed: self.wrap(id, &random())?,
        })
    }

    /// Returns a copy of a data key, sealed with the current seal key.
    pub fn reseal(&self, key: &DataKey) -> Result<DataKey, BrokerError> {
        Ok(DataKey {
            revision: key.revision.saturating_add(1),
            sealed: self.wrap(key.id, &self.unwrap(key)?)?,
            ..*key
        })
    }

    /// Returns a copy of a data key that needs no seal key.
    pub(crate) fn unseal(&self, key: &DataKey) -> Result<DataKey, BrokerError> {
        Ok(key.with_plain_material(&self.unwrap(key)?))
    }

    pub(super) fn cipher(&self, id: u32) -> Option<Cipher> {
        let ciphers = self.ciphers.read();
        ciphers.get(&id).cloned()
    }

    fn wrap(&self, id: u32, key: &[u8; KEY_BYTES]) -> Result<Box<[u8]>, BrokerError> {
        let wrap = self.encryption.wrap.as_ref();
        wrap.and_then(|wrap| wrap.wrap(&DataKey::name(id), key))
            .ok_or(BrokerError::Locked)
    }

    fn unwrap(&self, key: &DataKey) -> Result<[u8; KEY_BYTES], BrokerError> {
        let wrap = self.encryption.wrap.as_ref();
        let opened = match key.plain_material() {
            Some(material) => Some(material.to_vec()),
            None => wrap.and_then(|wrap| wrap.unwrap(&DataKey::name(key.id), &key.sealed)),
        };
        opened
            .and_then(|bytes| bytes.try_into().ok())
            .ok_or(BrokerError::Locked)
    }
}

/// Returns random bytes from the operating system. The broker's own random source is not used, because tests can seed
/// it.
fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    OsRandom.fill(&mut bytes);
    bytes
}
