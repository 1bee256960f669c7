//! The signatures of a plain webhook's requests.

use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use types::WallTime;

/// Returns the headers that sign one attempt to deliver a message.
///
/// TinyMQ's signature covers only the body. A secret in the form of Standard Webhooks also gets that standard's
/// signature, which covers the message's id and the attempt's time too.
pub(crate) fn headers(secret: &str, id: &str, now: WallTime, body: &[u8]) -> Vec<(&'static str, String)> {
    let tag = hex::encode(sign(secret.as_bytes(), "", body));
    let mut headers = vec![("x-tinymq-signature", format!("sha256={tag}"))];

    if let Some(key) = topics::standard_key(secret) {
        let timestamp = now.as_seconds();
        let tag = BASE64_STANDARD.encode(sign(&key, &format!("{id}.{timestamp}."), body));
        headers.extend([
            ("webhook-id", id.to_owned()),
            ("webhook-timestamp", timestamp.to_string()),
            ("webhook-signature", format!("v1,{tag}")),
        ]);
    }

    headers
}

fn sign(key: &[u8], prefix: &str, body: &[u8]) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    let tag = mac.chain_update(prefix).chain_update(body).finalize();
    tag.into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standard_signature(secret: &str) -> Option<String> {
        let now = WallTime::from_millis(1_614_265_330_999);
        let mut headers = headers(secret, "id-1", now, b"{}").into_iter();
        headers.find_map(|(name, value)| (name == "webhook-signature").then_some(value))
    }

    #[test]
    fn a_standard_secret_needs_no_padding() {
        // Computed with the Python package `standardwebhooks`.
        let expected = "v1,RefkbvCUJkVKFwRD0viLDcVBJMdkzSGxrrMxJoqeF0w=";

        for secret in ["whsec_a2V5cw==", "whsec_a2V5cw", "whsec_a2V5cx"] {
            assert_eq!(standard_signature(secret).as_deref(), Some(expected), "{secret}");
        }
    }

    #[test]
    fn other_secrets_get_no_standard_signature() {
        for secret in ["a2V5cw==", "whsec_", "whsec_not base64"] {
            assert_eq!(standard_signature(secret), None, "{secret}");
        }
    }
}
