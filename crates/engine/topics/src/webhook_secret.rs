//! The secrets of plain webhooks in the form of Standard Webhooks.

use base64::engine::general_purpose::{GeneralPurpose, PAD_INDIFFERENT};
use base64::{Engine, alphabet};

/// The start of a secret in the form of Standard Webhooks. The rest is the key, in base64.
const STANDARD_PREFIX: &str = "whsec_";
/// Minimum length of a new key, which Standard Webhooks requires. Stored webhooks sign with a key of any length.
pub const STANDARD_KEY_BYTES_MIN: usize = 24;
/// A decoder for keys that is as lenient as the libraries of receivers.
const KEY_DECODER: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    PAD_INDIFFERENT.with_decode_allow_trailing_bits(true),
);

/// Returns the key of a secret in the form of Standard Webhooks.
pub fn standard_key(secret: &str) -> Option<Vec<u8>> {
    let key = KEY_DECODER.decode(secret.strip_prefix(STANDARD_PREFIX)?).ok()?;
    (!key.is_empty()).then_some(key)
}

/// Returns whether a secret is meant for Standard Webhooks, but has no key.
pub fn is_malformed_secret(secret: &str) -> bool {
    secret.contains(STANDARD_PREFIX) && standard_key(secret).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_with_the_prefix_must_be_the_prefix_and_base64() {
        for secret in ["whsec_", "whsec_!!!!", "whsec_a2V5cw==\n", "v1,whsec_a2V5cw=="] {
            assert!(is_malformed_secret(secret), "{secret}");
        }
        for secret in ["", "any text", "whsec_a2V5cw=="] {
            assert!(!is_malformed_secret(secret), "{secret}");
        }
    }
}
