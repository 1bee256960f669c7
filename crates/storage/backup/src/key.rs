//! The key of encrypted backups, and the keys derived from it: see "Encryption" in `docs/internals/formats/backup.md`.

use std::io;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce};
use ring::rand::{SecureRandom, SystemRandom};
use ring::{hkdf, hmac};

pub(crate) const SALT_BYTES: usize = 32;
/// Length of the authentication tag that encryption adds to a frame.
pub(crate) const TAG_BYTES: usize = 16;
const ID_BYTES: usize = 8;
const SHORT_ENOUGH: &str = "HKDF yields far more than one key";

/// The encryption key of a directory of backups. The `Debug` output contains no secret.
#[derive(Debug, Clone)]
pub struct Key(hkdf::Prk);

impl Key {
    /// Minimum length of a secret, in bytes.
    pub const BYTES_MIN: usize = 32;

    /// Derives the key from a secret. Returns `None` if the secret is too short.
    pub fn new(secret: &[u8]) -> Option<Self> {
        let salt = hkdf::Salt::new(hkdf::HKDF_SHA256, b"holdfast backup");
        (secret.len() >= Self::BYTES_MIN).then(|| Self(salt.extract(secret)))
    }

    /// Returns the key's non-secret id. Manifests record the id, so that a wrong key is not mistaken for damage.
    pub fn id(&self) -> String {
        hex::encode(&hmac::sign(&self.mac_key(b"id"), b"").as_ref()[..ID_BYTES])
    }

    /// Returns the HMAC of a manifest.
    pub(crate) fn sign(&self, manifest: &str) -> String {
        hex::encode(hmac::sign(&self.mac_key(b"manifest"), manifest.as_bytes()))
    }

    pub(crate) fn has_signed(&self, manifest: &str, mac: &str) -> bool {
        hex::decode(mac)
            .is_ok_and(|mac| hmac::verify(&self.mac_key(b"manifest"), manifest.as_bytes(), &mac).is_ok())
    }

    /// Derives the key of a file from the payload of its first frame. The salt in the payload makes the key unique, and
    /// changing any field changes the key.
    pub(crate) fn file_key(&self, begin: &[u8]) -> FileKey {
        let info = [b"file".as_slice(), begin];
        let key = self.0.expand(&info, &AES_256_GCM).expect(SHORT_ENOUGH);
        FileKey(Box::new(LessSafeKey::new(key.into())))
    }

    fn mac_key(&self, purpose: &[u8]) -> hmac::Key {
        self.0
            .expand(&[purpose], hmac::HMAC_SHA256)
            .expect(SHORT_ENOUGH)
            .into()
    }
}

/// The key for the frames of one file. A frame can be decrypted only with the offset and the kind that it was written
/// with.
#[derive(Debug)]
pub(crate) struct FileKey(Box<LessSafeKey>);

impl FileKey {
    pub(crate) fn seal(&self, offset: u64, kind: u32, payload: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(payload.len() + TAG_BYTES);
        sealed.extend_from_slice(payload);
        self.0
            .seal_in_place_append_tag(nonce(offset), Aad::from(kind.to_le_bytes()), &mut sealed)
            .expect("a frame is far shorter than the limit of AES-GCM");
        sealed
    }

    /// Decrypts a payload in place. Returns `None` if authentication fails.
    pub(crate) fn open(&self, offset: u64, kind: u32, payload: &mut Vec<u8>) -> Option<()> {
        let opened = self
            .0
            .open_in_place(nonce(offset), Aad::from(kind.to_le_bytes()), payload);
        let length = opened.ok()?.len();
        payload.truncate(length);
        Some(())
    }
}

pub(crate) fn salt() -> io::Result<[u8; SALT_BYTES]> {
    let mut salt = [0; SALT_BYTES];
    let filled = SystemRandom::new().fill(&mut salt);
    filled.map_err(|_| io::Error::other("the system has no random source"))?;
    Ok(salt)
}

fn nonce(offset: u64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..8].copy_from_slice(&offset.to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}
