//! Derivation and caching of SigV4 signing keys, which depend on the secret, the day, the region and the service.

use std::fmt;

use parking_lot::RwLock;
use ring::hmac::{self, HMAC_SHA256};
use zeroize::Zeroizing;

use crate::Secret;

/// An HMAC that is already initialised with a key. Reusing the initialised state saves two of the four SHA-256
/// compressions for a short message.
pub(crate) type KeyedHmac = hmac::Key;

/// Maximum number of days for which signing keys are cached, per access key and service. The allowed clock skew spans
/// at most two calendar days. The remaining entries serve presigned URLs, which are valid for up to a week.
const CACHED_DAYS_MAX: usize = 4;

/// The day and the service for which a signing key is valid.
type Validity = ([u8; 8], &'static str);

/// Cache of the signing keys of one access key, for one region.
pub(crate) struct SigningKeys {
    days: RwLock<Vec<(Validity, KeyedHmac)>>,
}

impl SigningKeys {
    pub(crate) const fn new() -> Self {
        Self {
            days: RwLock::new(Vec::new()),
        }
    }

    /// Returns the signing key for a day, and derives the key if it is not cached.
    pub(crate) fn for_day(
        &self,
        secret: &Secret,
        day: [u8; 8],
        region: &str,
        service: &'static str,
    ) -> KeyedHmac {
        let cached = self.days.read();
        if let Some((_, key)) = cached.iter().find(|(valid, _)| *valid == (day, service)) {
            return key.clone();
        }
        drop(cached);

        let key = derive(secret, day, region, service);
        let mut days = self.days.write();
        keep(&mut days, (day, service), &key);
        key
    }
}

impl fmt::Debug for SigningKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKeys(redacted)")
    }
}

/// Inserts a key into the cache. Keeps the most recent days, so that presigned URLs from many earlier days cannot evict
/// today's key.
fn keep(days: &mut Vec<(Validity, KeyedHmac)>, new: Validity, key: &KeyedHmac) {
    if days.iter().any(|(valid, _)| *valid == new) {
        return;
    }

    // Grow by only one entry: most keys sign for one service and one day, and there can be many sessions.
    days.reserve_exact(1);
    days.push((new, key.clone()));
    // Sort the newest day first, so that a lookup finds today's key immediately.
    days.sort_unstable_by_key(|(day, _)| std::cmp::Reverse(*day));

    let mut of_service = (0..days.len()).filter(|at| days[*at].0.1 == new.1);
    if let Some(oldest) = of_service.nth(CACHED_DAYS_MAX) {
        days.remove(oldest);
    }
}

fn derive(secret: &Secret, day: [u8; 8], region: &str, service: &str) -> KeyedHmac {
    let mut first = Zeroizing::new(Vec::with_capacity(4 + secret.expose().len()));
    first.extend_from_slice(b"AWS4");
    first.extend_from_slice(secret.expose().as_bytes());

    let of_day = mac(&keyed(&first), &day);
    let of_region = mac(&keyed(&*of_day), region.as_bytes());
    let of_service = mac(&keyed(&*of_region), service.as_bytes());
    let of_request = mac(&keyed(&*of_service), b"aws4_request");
    keyed(&*of_request)
}

pub(crate) fn keyed(key: &[u8]) -> KeyedHmac {
    KeyedHmac::new(HMAC_SHA256, key)
}

pub(crate) fn mac(keyed: &KeyedHmac, message: &[u8]) -> Zeroizing<[u8; 32]> {
    let tag = hmac::sign(keyed, message);
    Zeroizing::new(*tag.as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_published_example_of_a_derived_key() {
        let secret = Secret::new("wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY");
        let keys = SigningKeys::new();
        // The documentation prints the key itself; a MAC of a known text under it proves the same.
        let expected = keyed(&[
            0xc4, 0xaf, 0xb1, 0xcc, 0x57, 0x71, 0xd8, 0x71, 0x76, 0x3a, 0x39, 0x3e, 0x44, 0xb7, 0x03, 0x57,
            0x1b, 0x55, 0xcc, 0x28, 0x42, 0x4d, 0x1a, 0x5e, 0x86, 0xda, 0x6e, 0xd3, 0xc1, 0x54, 0xa4, 0xb9,
        ]);
        for _ in 0..2 {
            let key = keys.for_day(&secret, *b"20150830", "us-east-1", "iam");
            assert_eq!(*mac(&key, b"text"), *mac(&expected, b"text"));
        }
    }

    #[test]
    fn the_most_recent_days_stay() {
        let secret = Secret::new("secret");
        let keys = SigningKeys::new();
        for day in [
            b"20150830",
            b"20150801",
            b"20150802",
            b"20150803",
            b"20150804",
            b"20150829",
            b"20150701",
        ] {
            let key = keys.for_day(&secret, *day, "us-east-1", "sqs");
            assert_eq!(
                *mac(&key, b""),
                *mac(&derive(&secret, *day, "us-east-1", "sqs"), b"")
            );
        }
        let days: Vec<_> = keys.days.read().iter().map(|((day, _), _)| *day).collect();
        assert_eq!(days, [*b"20150830", *b"20150829", *b"20150804", *b"20150803"]);
    }
}
