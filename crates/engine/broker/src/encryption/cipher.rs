//! AES-256-GCM encryption of one message content or free text (such as a job's error or checkpoint), as specified in
//! `docs/internals/formats/content.md`.
//!
//! Each content has its own key, derived from the data key and a random salt, so the nonce can be fixed. Random nonces
//! under a single key are safe for only 2^32 contents, which a busy server writes in days.

use std::sync::Arc;

use queue_core::{Content, EncryptedHead};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, Tag, UnboundKey};
use ring::hmac;
use types::{FreeText, MessageId};

/// Length of a data key, in bytes.
pub(super) const KEY_BYTES: usize = 32;
/// Length of the header before the ciphertext of a free text: the marker, the id of the data key, and the salt.
const TEXT_HEAD_BYTES: usize = 21;
/// Prefix of the HMAC input from which a text's salt is derived. The prefix is longer than a salt, so that this input
/// never equals the input of a key derivation, and a stored salt never reveals part of a key.
const TEXT_SALT_LABEL: &[u8] = b"salt of a free text\0";

/// A decrypted data key, with its id. The keys of individual contents and texts are derived from the data key.
#[derive(Debug, Clone)]
pub(super) struct Cipher {
    id: u32,
    key: hmac::Key,
}

impl Cipher {
    pub(super) fn new(id: u32, key: &[u8; KEY_BYTES]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        Self { id, key }
    }

    /// Returns the encrypted form of a content. The caller must never reuse a salt, because the nonce is fixed.
    pub(super) fn encrypt(&self, plain: &[u8], salt: [u8; 16]) -> Arc<[u8]> {
        let head = EncryptedHead {
            key: self.id,
            message_id: Content::id_in(plain).unwrap_or(MessageId::from_bytes([0; 16])),
            salt,
        }
        .encode();

        let mut stored: Arc<[u8]> =
            std::iter::repeat_n(0, plain.len() + EncryptedHead::OVERHEAD_BYTES).collect();
        let bytes = Arc::get_mut(&mut stored).expect("nobody else has seen it yet");
        bytes[..head.len()].copy_from_slice(&head);
        let (text, end) = bytes[head.len()..].split_at_mut(plain.len());
        text.copy_from_slice(plain);

        let tag = self
            .derive(&salt)
            .seal_in_place_separate_tag(nonce(), Aad::from(head), text);
        end.copy_from_slice(
            tag.expect("a content is far shorter than the cipher allows")
                .as_ref(),
        );
        stored
    }

    /// Returns the plain content; `None` if a byte was changed.
    pub(super) fn decrypt(&self, stored: &[u8]) -> Option<Arc<[u8]>> {
        let key = self.derive(&EncryptedHead::from_stored(stored)?.salt);
        let (head, rest) = stored.split_at(EncryptedHead::BYTES);
        let (text, tag) = rest.split_last_chunk::<16>()?;

        let mut plain = Arc::<[u8]>::from(text);
        let text = Arc::get_mut(&mut plain)?;
        key.open_in_place_separate_tag(nonce(), Aad::from(head), Tag::from(*tag), text, 0..)
            .ok()?;
        Some(plain)
    }

    /// Returns the encrypted form of a free text.
    ///
    /// The salt is derived from the text, so that the state machine still recognises a repeated checkpoint, schedule or
    /// endpoint. The salt also depends on `subject`, so that equal texts of different jobs or accounts have different
    /// ciphertexts.
    pub(super) fn encrypt_text(&self, subject: &str, plain: &str) -> Box<[u8]> {
        let mut input = hmac::Context::with_key(&self.key);
        for part in [TEXT_SALT_LABEL, subject.as_bytes(), &[0], plain.as_bytes()] {
            input.update(part);
        }
        let salt: [u8; 16] = *input.sign().as_ref().first_chunk().expect("a hash has 32 bytes");

        let mut stored = Vec::with_capacity(plain.len() + FreeText::OVERHEAD_BYTES);
        stored.push(FreeText::MARKER);
        stored.extend(self.id.to_le_bytes());
        stored.extend(salt);
        stored.extend(plain.as_bytes());

        let (head, text) = stored.split_at_mut(TEXT_HEAD_BYTES);
        let tag = self
            .derive(&salt)
            .seal_in_place_separate_tag(nonce(), Aad::from(&*head), text);
        stored.extend(
            tag.expect("a text is far shorter than the cipher allows")
                .as_ref(),
        );
        stored.into()
    }

    /// Returns the plain text; `None` if a byte was changed.
    pub(super) fn decrypt_text(&self, stored: &[u8]) -> Option<String> {
        let (head, rest) = stored.split_at_checked(TEXT_HEAD_BYTES)?;
        let (text, tag) = rest.split_last_chunk::<16>()?;
        let mut plain = text.to_vec();
        self.derive(head.last_chunk()?)
            .open_in_place_separate_tag(nonce(), Aad::from(head), Tag::from(*tag), &mut plain, 0..)
            .ok()?;
        String::from_utf8(plain).ok()
    }

    fn derive(&self, salt: &[u8; 16]) -> LessSafeKey {
        let key = UnboundKey::new(&AES_256_GCM, hmac::sign(&self.key, salt).as_ref());
        LessSafeKey::new(key.expect("a hash has the length of a key"))
    }
}

/// Returns the id of the data key that a free text is encrypted with.
pub(super) fn key_of_text(stored: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(*stored.get(1..)?.first_chunk()?))
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &[u8] = b"\x01\0iiiiiiiiiiiiiiiimmmmmmmmmmmmmmmm\x01\0\0\0s\0\0\0\0hello";
    /// Computed with another library, Python's `cryptography`.
    const STORED: &[u8] = include_bytes!("../../tests/fixtures/content-3.bin");

    const SUBJECT: &str = "000000000000/q/jobs/a";
    const TEXT: &str = "invalid literal: '4111 ä'";
    /// Computed in the same way.
    const STORED_TEXT: &[u8] = include_bytes!("../../tests/fixtures/free-text-1.bin");

    fn cipher(byte: u8) -> Cipher {
        Cipher::new(0x0102_0304, &[byte; KEY_BYTES])
    }

    #[test]
    fn an_encrypted_content_keeps_its_bytes() {
        assert_eq!(&*cipher(7).encrypt(PLAIN, [9; 16]), STORED);
        assert_eq!(cipher(7).decrypt(STORED).as_deref(), Some(PLAIN));
        assert_eq!(
            Content::id_in(STORED),
            Some(Content::decode(PLAIN).unwrap().message_id)
        );
    }

    #[test]
    fn an_encrypted_text_keeps_its_bytes() {
        assert_eq!(&*cipher(7).encrypt_text(SUBJECT, TEXT), STORED_TEXT);
        assert_eq!(cipher(7).decrypt_text(STORED_TEXT).as_deref(), Some(TEXT));
        assert_eq!(key_of_text(STORED_TEXT), Some(0x0102_0304));
        assert_eq!(FreeText::Encrypted(STORED_TEXT.into()).len(), TEXT.len());
    }

    #[test]
    fn a_text_of_another_subject_has_another_salt() {
        let other = cipher(7).encrypt_text("000000000000/q/jobs/b", TEXT);
        assert_ne!(other[..TEXT_HEAD_BYTES], STORED_TEXT[..TEXT_HEAD_BYTES]);
    }

    #[test]
    fn a_changed_or_truncated_text_does_not_decrypt() {
        assert_eq!(cipher(8).decrypt_text(STORED_TEXT), None);
        for at in 0..STORED_TEXT.len() {
            let mut changed = STORED_TEXT.to_vec();
            changed[at] ^= 1;
            assert_eq!(cipher(7).decrypt_text(&changed), None, "byte {at}");
            assert_eq!(cipher(7).decrypt_text(&STORED_TEXT[..at]), None, "cut at {at}");
        }
    }

    #[test]
    fn decryption_rejects_a_wrong_key_a_changed_byte_and_truncation() {
        assert_eq!(cipher(8).decrypt(STORED), None);
        for at in 0..STORED.len() {
            let mut changed = STORED.to_vec();
            changed[at] ^= 1;
            assert_eq!(cipher(7).decrypt(&changed), None, "byte {at}");
            assert_eq!(cipher(7).decrypt(&STORED[..at]), None, "cut at {at}");
        }
    }
}
