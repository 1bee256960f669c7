//! Reads the receipt handles of releases before 0.3.0, which consumers may still hold after an upgrade. Their text is
//! base64url.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, Mac};
use sha2::Sha256;
use siphasher::sip128::SipHasher24;

/// The version whose MAC is HMAC-SHA256.
const WITH_HMAC: u8 = 1;
/// The version whose MAC is SipHash-2-4.
const WITH_SIPHASH: u8 = 2;

/// Decodes the text of an old handle of `BYTES` bytes.
pub(super) fn decode<const BYTES: usize>(text: &str) -> Option<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    let length = URL_SAFE_NO_PAD.decode_slice(text, &mut bytes).ok()?;
    (length == BYTES && matches!(bytes[0], WITH_HMAC | WITH_SIPHASH)).then_some(bytes)
}

/// Computes the MAC of `signed`, whose first byte is the handle's version.
pub(super) fn seal_of(hmac: &Hmac<Sha256>, siphash: &SipHasher24, signed: &[u8]) -> Option<[u8; 16]> {
    match *signed.first()? {
        WITH_HMAC => {
            let mac = hmac.clone().chain_update(signed).finalize();
            mac.into_bytes().first_chunk().copied()
        }
        WITH_SIPHASH => Some(siphash.hash(signed).as_bytes()),
        _ => None,
    }
}
