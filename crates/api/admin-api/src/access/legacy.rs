//! Reads the secrets that releases before 0.3.0 sealed, which do not name their seal key.
//!
//! ```text
//! u8 1 | nonce (12) | AES-256-GCM of the secret
//! ```

const SEALED_WITHOUT_ID: u8 = 1;

/// Returns the nonce and the ciphertext of a sealed secret that does not name its seal key.
pub(super) fn encrypted_part(stored: &[u8]) -> Option<&[u8]> {
    stored.strip_prefix(&[SEALED_WITHOUT_ID])
}

/// Converts a sealed secret to the form that does not name its seal key.
#[cfg(test)]
pub(super) fn without_key_id(stored: &[u8]) -> Box<[u8]> {
    // The kind and the key id come before the nonce.
    let encrypted = &stored[1 + 8..];
    [&[SEALED_WITHOUT_ID], encrypted].concat().into()
}
