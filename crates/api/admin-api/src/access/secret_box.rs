//! The stored form of secrets: encrypted with a seal key that is configured on every node, or in plain text.
//!
//! ```text
//! u8 0 | secret                                                             without a key
//! u8 2 | id of the seal key (8) | nonce (12) | AES-256-GCM of the secret    bound to its name, such as the id of its access key
//! ```

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

pub(crate) use admin_model::deployment::seal::KeyId;
use broker::{KeyWrap, OsRandom, Random};
use config::SealKey;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::hmac;

use super::legacy;

const PLAIN: u8 = 0;
const SEALED_WITH_ID: u8 = 2;

/// The seal keys of this node.
///
/// Decryption tries every key. During a rotation, new secrets are sealed with the previous key, which all nodes have,
/// until the journal selects the current key.
pub struct SecretBox {
    keys: Vec<(KeyId, LessSafeKey)>,
    /// For each seal key (current and previous), a derived secret that goes into the signing keys of role sessions and
    /// session cookies.
    session_parts: Vec<(KeyId, hmac::Tag)>,
    pub(crate) current: Option<KeyId>,
    pub(crate) previous: Option<KeyId>,
    is_rotated: AtomicBool,
    is_shared: Mutex<Option<bool>>,
    has_keyless_peer: AtomicBool,
}

/// The protection of a stored secret: none, or a seal key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protection {
    Plain,
    Key(KeyId),
}

/// The seal key, if any, that is required to decrypt a stored secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    Nothing,
    Held(KeyId),
    /// A key that this node lacks. The id is `None` if the secret does not name its key.
    Missing(Option<KeyId>),
}

impl fmt::Debug for SecretBox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretBox(redacted)")
    }
}

impl SecretBox {
    /// Creates a box from this server's seal key and, during a rotation, the previous seal key.
    #[must_use]
    pub fn new(current: Option<&SealKey>, previous: Option<&SealKey>) -> Self {
        let given = current.into_iter().chain(previous);
        let session_part = |key: &SealKey| (derive(key.expose()).0, tag(key.expose(), b"role sessions"));
        let session_parts = given.clone().map(session_part).collect();
        let texts = given.flat_map(|key| [Some(key.expose()), key.expose_untrimmed()]);
        let id = |key: &SealKey| derive(key.expose()).0;

        Self {
            keys: texts.flatten().map(derive).collect(),
            session_parts,
            current: current.map(id),
            previous: previous.map(id),
            is_rotated: AtomicBool::new(false),
            is_shared: Mutex::new(None),
            has_keyless_peer: AtomicBool::new(false),
        }
    }

    /// Records which seal key the journal has selected. A rotation takes effect once the selected key is this node's
    /// current key.
    pub(crate) fn follow(&self, chosen: Option<KeyId>) {
        self.is_rotated.store(chosen == self.current, Ordering::SeqCst);
    }

    /// Records whether most nodes can decrypt the secrets that this node seals (`None` if unknown), for
    /// [`KeyWrap::is_shared`] to return.
    pub(crate) fn set_shared(&self, is_shared: Option<bool>) {
        *self.is_shared.lock() = is_shared;
    }

    /// Records whether another node has no seal key, for [`KeyWrap::has_keyless_peer`] to return.
    pub(crate) fn set_keyless_peer(&self, exists: bool) {
        self.has_keyless_peer.store(exists, Ordering::SeqCst);
    }

    /// Returns the key that seals new secrets.
    pub(crate) fn sealing(&self) -> Option<KeyId> {
        let is_rotated = self.is_rotated.load(Ordering::SeqCst);
        if is_rotated {
            self.current
        } else {
            self.previous.or(self.current)
        }
    }

    /// Returns one derived secret per seal key, as input for the signing keys of role sessions and session cookies. The
    /// secret of the key that seals new secrets comes first, because all nodes have that key.
    pub(crate) fn session_parts(&self) -> Vec<&[u8]> {
        let mut parts = self.session_parts.iter().collect::<Vec<_>>();
        let sealing = self.sealing();
        parts.sort_by_key(|(id, _)| Some(*id) != sealing);
        parts.into_iter().map(|(_, part)| part.as_ref()).collect()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = KeyId> {
        self.keys.iter().map(|(id, _)| *id)
    }

    pub(crate) fn has(&self, id: KeyId) -> bool {
        self.ids().any(|held| held == id)
    }

    /// Returns whether no seal key is configured.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the id of the seal key that a stored secret names.
    pub fn named_key(stored: &[u8]) -> Option<String> {
        key_in(stored).map(|id| id.to_string())
    }

    /// Returns the seal key that a stored secret needs. An empty value, as stored for a webhook without a secret, needs
    /// no key.
    pub(crate) fn need(&self, name: &str, stored: &[u8]) -> Need {
        match key_in(stored) {
            Some(id) if self.has(id) => Need::Held(id),
            Some(id) => Need::Missing(Some(id)),
            None if stored.is_empty() => Need::Nothing,
            None => match self.unseal(name, stored) {
                Some((Protection::Plain, _)) => Need::Nothing,
                Some((Protection::Key(id), _)) => Need::Held(id),
                None => Need::Missing(None),
            },
        }
    }

    /// Returns the stored form of a secret: encrypted if a seal key is configured, otherwise plain.
    pub(crate) fn seal(&self, name: &str, secret: &str) -> Box<[u8]> {
        let plain = || [&[PLAIN], secret.as_bytes()].concat().into();
        self.wrap(name, secret.as_bytes()).unwrap_or_else(plain)
    }

    /// Returns whether a stored secret is unencrypted.
    pub fn is_plain(stored: &[u8]) -> bool {
        stored.first() == Some(&PLAIN)
    }

    /// Decrypts a stored secret. Returns `None` if the secret was sealed with an unknown key.
    pub(crate) fn open(&self, name: &str, stored: &[u8]) -> Option<String> {
        String::from_utf8(self.unseal(name, stored)?.1).ok()
    }

    /// Re-encrypts a stored secret with the current key. Returns `None` if the secret already uses that key or cannot
    /// be decrypted.
    pub(crate) fn reseal(&self, name: &str, stored: &[u8]) -> Option<Box<[u8]>> {
        let current = self.current?;
        let (protection, secret) = self.unseal(name, stored)?;
        (protection != Protection::Key(current)).then(|| self.seal_with(current, name, &secret))?
    }

    /// Returns the protection and the plain bytes of a stored secret, or `None` if the secret was sealed with an
    /// unknown key.
    pub(crate) fn unseal(&self, name: &str, stored: &[u8]) -> Option<(Protection, Vec<u8>)> {
        let (kind, rest) = stored.split_first()?;
        match *kind {
            PLAIN => Some((Protection::Plain, rest.to_vec())),
            SEALED_WITH_ID => self.decrypt(name, rest.get(size_of::<KeyId>()..)?),
            _ => self.decrypt(name, legacy::encrypted_part(stored)?),
        }
    }

    fn decrypt(&self, name: &str, encrypted: &[u8]) -> Option<(Protection, Vec<u8>)> {
        let (nonce, sealed) = encrypted.split_first_chunk::<NONCE_LEN>()?;
        self.keys.iter().find_map(|(id, key)| {
            let mut sealed = sealed.to_vec();
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let secret = key.open_in_place(nonce, Aad::from(name), &mut sealed).ok()?;
            Some((Protection::Key(*id), secret.to_vec()))
        })
    }

    fn seal_with(&self, id: KeyId, name: &str, secret: &[u8]) -> Option<Box<[u8]>> {
        let (_, key) = self.keys.iter().find(|(known, _)| *known == id)?;

        let mut nonce = [0; NONCE_LEN];
        OsRandom.fill(&mut nonce);
        let mut sealed = secret.to_vec();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name), &mut sealed)
            .expect("a secret is far shorter than the cipher allows");

        Some([&[SEALED_WITH_ID][..], &id.0, &nonce, &sealed].concat().into())
    }
}

fn key_in(stored: &[u8]) -> Option<KeyId> {
    stored
        .strip_prefix(&[SEALED_WITH_ID])?
        .first_chunk()
        .copied()
        .map(KeyId)
}

fn tag(text: &[u8], purpose: &[u8]) -> hmac::Tag {
    hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, digest(&SHA256, text).as_ref()),
        purpose,
    )
}

fn derive(text: &[u8]) -> (KeyId, LessSafeKey) {
    let hash = digest(&SHA256, text);
    let tag = tag(text, b"seal key id");
    let id = tag.as_ref().first_chunk().expect("a tag is longer than an id");
    let key = UnboundKey::new(&AES_256_GCM, hash.as_ref()).expect("a hash has the length of a key");
    (KeyId(*id), LessSafeKey::new(key))
}

impl KeyWrap for SecretBox {
    fn wrap(&self, name: &str, key: &[u8]) -> Option<Box<[u8]>> {
        self.seal_with(self.sealing()?, name, key)
    }

    fn unwrap(&self, name: &str, stored: &[u8]) -> Option<Vec<u8>> {
        let (protection, key) = self.unseal(name, stored)?;
        (protection != Protection::Plain).then_some(key)
    }

    fn is_shared(&self) -> Option<bool> {
        *self.is_shared.lock()
    }

    fn has_keyless_peer(&self) -> bool {
        self.has_keyless_peer.load(Ordering::SeqCst)
    }
}

impl topics::Vault for SecretBox {
    fn seal(&self, name: &str, secret: &str) -> Box<[u8]> {
        Self::seal(self, name, secret)
    }

    fn open(&self, name: &str, stored: &[u8]) -> Option<String> {
        Self::open(self, name, stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> SealKey {
        SealKey::new(text.to_owned().into())
    }

    #[test]
    fn the_previous_key_seals_until_the_journal_names_the_current_one() {
        let [old, new] = ["old", "new"].map(|text| SecretBox::new(Some(&key(text)), None));
        let both = SecretBox::new(Some(&key("new")), Some(&key("old")));
        // The id is journaled, so it must never change.
        assert_eq!(both.current.unwrap().to_string(), "305ce3542d275f84");
        for (chosen, opener) in [(None, &old), (old.current, &old), (new.current, &new)] {
            both.follow(chosen);
            assert!(opener.open("a", &both.seal("a", "hunter2")).is_some());
            assert_eq!(both.session_parts()[..1], opener.session_parts());
        }
        let resealed = both.reseal("a", &old.seal("a", "hunter2")).unwrap();
        assert_eq!(new.open("a", &resealed).as_deref(), Some("hunter2"));
        assert_eq!(
            (both.reseal("a", &resealed), old.reseal("a", &resealed)),
            (None, None)
        );
    }

    #[test]
    fn a_secret_names_its_key_but_opens_without_the_name_too() {
        let keys = SecretBox::new(Some(&key("new")), None);
        // Computed from the format's description by another implementation.
        let golden = b"\x02\x30\x5c\xe3\x54\x2d\x27\x5f\x84\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\x07\
                       \x14\xb9\x56\x51\xaf\x87\xbf\x74\xa9\x86\xc0\xa3\xb7\x7a\x02\xac\x83\xaf\x3d\x5e\x5e\xa8\xac";
        assert_eq!(keys.open("a", golden).as_deref(), Some("hunter2"));
        assert_eq!(
            keys.open("a", &legacy::without_key_id(golden)).as_deref(),
            Some("hunter2")
        );

        let stored = keys.seal("a", "hunter2");
        assert_eq!((&stored[..9], stored.len()), (&golden[..9], golden.len()));
        for cut in 0..stored.len() {
            assert_eq!(keys.open("a", &stored[..cut]), None);
        }
    }

    #[test]
    fn a_secret_opens_with_its_key_and_for_its_access_key_alone() {
        let sealed_by = |text: &str| SecretBox::new(Some(&key(text)), None);
        let ours = sealed_by("one");
        let theirs = sealed_by("two");
        let none = SecretBox::new(None, None);
        let stored = ours.seal("HFAK1", "hunter2");
        assert!(!stored.windows(7).any(|bytes| bytes == b"hunter2"));
        assert_eq!(ours.open("HFAK1", &stored).as_deref(), Some("hunter2"));
        assert_eq!(ours.open("HFAK2", &stored), None);
        assert_eq!(theirs.open("HFAK1", &stored), None);
        assert_eq!(none.open("HFAK1", &stored), None);
        let plain = none.seal("HFAK1", "hunter2");
        assert!(SecretBox::is_plain(&plain) && !SecretBox::is_plain(&stored));
        // A key that is set later does not lock out what was made before.
        assert_eq!(ours.open("HFAK1", &plain).as_deref(), Some("hunter2"));
        for cut in 0..stored.len() {
            assert_eq!(ours.open("HFAK1", &stored[..cut]), None);
        }
    }
}
