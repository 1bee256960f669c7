//! The wire format of receipt handles. Each handle is sealed with a MAC, so that only issued handles are accepted.
//!
//! ```text
//! version u8 | key u8 | queue u64 | slot u32 | sequence u64 | token u64 | MAC of 128 bits
//! ```
//!
//! The version determines the MAC and the text encoding: see `docs/internals/formats/receipt_handle.md`. The MAC covers
//! the tenant, which is not in the text, so a handle is useless to another tenant. The keys are in the partition's
//! state, so every node can verify every handle.
//!
//! Handles are sealed with the first key. Each further key marks a new history of the partition, which begins after a
//! data loss or a restore: see `docs/internals/decisions/0023-a-history-is-a-key.md`.

mod legacy;

use std::sync::Arc;

use hmac::{Hmac, KeyInit, Mac};
use parking_lot::RwLock;
use queue_core::{Handle, Partition};
use sha2::Sha256;
use siphasher::sip128::SipHasher24;
use subtle::ConstantTimeEq;
use types::{LeaseToken, QueueId, Sequence, Slot, TenantId};

use crate::partition::base32;

/// The version of new handles, with SipHash-2-4 and base32. Base64url would not do: AWS's handles never contain `-`, and
/// AWS's Python client for large payloads splits a handle at that character. The `+` and `/` of AWS's own handles would
/// not fit into the paths of the REST API.
const VERSION: u8 = 3;
const PLAIN: usize = 1 + 1 + 8 + 4 + 8 + 8;
const SEALED: usize = PLAIN + 16;

/// The signer and verifier of receipt handles.
#[derive(Clone)]
pub struct Sealer {
    keys: Vec<Key>,
}

/// A seal key (a key that signs receipt handles), prepared for the MAC of every handle version.
#[derive(Clone)]
struct Key {
    hmac: Hmac<Sha256>,
    siphash: SipHasher24,
    /// The last 16 bytes of the key, which stay the same when a single account or queue is restored.
    lasting_half: [u8; 16],
}

impl Key {
    fn new(key: &[u8; 32]) -> Self {
        let hmac = Hmac::new_from_slice(key).expect("HMAC takes a key of any length");
        let derived = derive(&hmac, b"receipt handle 2");
        let siphash = SipHasher24::new_with_key(derived.first_chunk().expect("16 of 32 bytes"));
        let lasting_half = *key.last_chunk().expect("16 of 32 bytes");
        Self {
            hmac,
            siphash,
            lasting_half,
        }
    }
}

fn derive(keyed: &Hmac<Sha256>, purpose: &[u8]) -> [u8; 32] {
    // The leading 0 separates this input from that of a receipt handle, which starts with a non-zero version.
    let mac = keyed.clone().chain_update([0]).chain_update(purpose);
    mac.finalize().into_bytes().into()
}

impl std::fmt::Debug for Sealer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sealer").field("keys", &self.keys.len()).finish()
    }
}

impl Sealer {
    /// Creates a sealer from a partition's seal keys.
    pub fn new(keys: &[[u8; 32]]) -> Self {
        Self {
            keys: keys.iter().map(Key::new).collect(),
        }
    }

    /// Encodes and signs a receipt handle.
    pub fn seal(&self, tenant: TenantId, handle: &Handle) -> String {
        // Always use key 0, because a node that has not yet applied a later key would reject the handle permanently.
        let mut bytes = [0; SEALED];
        bytes[0] = VERSION;
        bytes[2..10].copy_from_slice(&handle.queue.0.to_le_bytes());
        bytes[10..14].copy_from_slice(&handle.slot.0.to_le_bytes());
        bytes[14..22].copy_from_slice(&handle.sequence.0.to_le_bytes());
        bytes[22..30].copy_from_slice(&handle.token.0.to_le_bytes());

        if let Some(seal) = self.seal_of(tenant, &bytes[..PLAIN]) {
            bytes[PLAIN..].copy_from_slice(&seal);
        }
        base32::encode(&bytes)
    }

    /// Verifies and decodes a receipt handle. Returns `None` if the handle was not issued to this tenant.
    pub fn open(&self, tenant: TenantId, text: &str) -> Option<Handle> {
        let bytes = decode(text)?;
        let (plain, seal) = bytes.split_first_chunk::<PLAIN>()?;
        let expected = self.seal_of(tenant, plain)?;
        if !bool::from(expected.ct_eq(seal)) {
            return None;
        }

        Some(Handle {
            queue: QueueId(u64::from_le_bytes(*plain[2..].first_chunk()?)),
            slot: Slot(u32::from_le_bytes(*plain[10..].first_chunk()?)),
            sequence: Sequence(u64::from_le_bytes(*plain[14..].first_chunk()?)),
            token: LeaseToken(u64::from_le_bytes(*plain[22..].first_chunk()?)),
        })
    }

    /// Derives a key for `purpose` from the first seal key.
    pub(crate) fn derive(&self, purpose: &[u8]) -> Option<[u8; 32]> {
        Some(derive(&self.keys.first()?.hmac, purpose))
    }

    /// Derives a key like [`Self::derive`], except that the key changes when the partition loses data or is fully
    /// restored.
    pub(crate) fn derive_for_history(&self, purpose: &[u8]) -> Option<[u8; 32]> {
        let first = self.keys.first()?;
        let last = self.keys.last()?;

        let key = derive(&first.hmac, purpose);
        if last.lasting_half == first.lasting_half {
            return Some(key);
        }
        Some(derive(&Key::new(&key).hmac, &last.lasting_half))
    }

    /// Returns non-secret ids for the partition's first history (a span of the log without data loss or restore), and
    /// for the current history if the two differ.
    pub(crate) fn histories(&self) -> Option<(u64, Option<u64>)> {
        let number = |key: &Key| {
            let derived = derive(&key.hmac, b"backup history");
            u64::from_be_bytes(*derived.first_chunk().expect("8 of 32 bytes"))
        };
        let (first, later) = self.keys.split_first()?;
        Some((number(first), later.last().map(number)))
    }

    /// Computes a handle's MAC, using the version and key that the handle names.
    fn seal_of(&self, tenant: TenantId, plain: &[u8]) -> Option<[u8; 16]> {
        let mut text = [0; PLAIN + 8];
        text[..PLAIN].copy_from_slice(plain);
        text[PLAIN..].copy_from_slice(&tenant.as_u64().to_le_bytes());

        let key = self.keys.get(usize::from(text[1]))?;
        match text[0] {
            VERSION => Some(key.siphash.hash(&text).as_bytes()),
            _ => legacy::seal_of(&key.hmac, &key.siphash, &text),
        }
    }
}

/// Decodes the text of a sealed handle. The length identifies the encoding. A version in the wrong encoding is
/// rejected, so that each handle has exactly one text.
fn decode(text: &str) -> Option<[u8; SEALED]> {
    if text.len() == base32::length(SEALED) {
        base32::decode::<SEALED>(text).filter(|bytes| bytes[0] == VERSION)
    } else {
        legacy::decode(text)
    }
}

/// The partition's current [`Sealer`], published for the reactors. The commit thread replaces the sealer when a key is
/// added.
#[derive(Debug, Default)]
pub(crate) struct Seals {
    sealer: RwLock<Option<Arc<Sealer>>>,
}

impl Seals {
    /// Replaces the sealer, using the partition's current keys.
    pub(crate) fn set(&self, partition: &Partition) {
        let keys = partition.seal_keys();
        let sealer = (!keys.is_empty()).then(|| Arc::new(Sealer::new(keys)));
        *self.sealer.write() = sealer;
    }

    /// Returns the sealer, or `None` while the partition has no seal key.
    pub(crate) fn get(&self) -> Option<Arc<Sealer>> {
        let sealer = self.sealer.read();
        sealer.clone()
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    // Computed from the format's description by another implementation, in Python.
    const VERSION_1: &str = "AQADAAAAAAAAAAkAAABNAAAAAAAAAAAAAAAAAQAAoWyBVlnZzrXzjHkMon0UoQ";
    const VERSION_2: &str = "AgADAAAAAAAAAAkAAABNAAAAAAAAAAAAAAAAAQAAcFkuIFF2cW_HthyAUQb9Gw";
    const VERSION_3: &str = "AMAAGAAAAAAAAAAABEAAAACNAAAAAAAAAAAAAAAAAAAACAAAHESHFWLNREJ5NJPR7KU5NTPTLI";

    fn handle() -> Handle {
        Handle {
            queue: QueueId(3),
            slot: Slot(9),
            sequence: Sequence(77),
            token: LeaseToken(1 << 40),
        }
    }

    /// Encodes a sealed handle in the text encoding of its version.
    fn encode(bytes: &[u8; SEALED]) -> String {
        if bytes[0] == VERSION {
            base32::encode(bytes)
        } else {
            URL_SAFE_NO_PAD.encode(bytes)
        }
    }

    fn tenant(text: &str) -> TenantId {
        text.parse().unwrap()
    }

    #[test]
    fn a_handle_opens_for_its_tenant_alone() {
        let sealer = Sealer::new(&[[1; 32]]);
        let text = sealer.seal(tenant("000000000001"), &handle());
        assert_eq!(sealer.open(tenant("000000000001"), &text), Some(handle()));
        assert_eq!(sealer.open(tenant("000000000002"), &text), None);
        assert_eq!(Sealer::new(&[[2; 32]]).open(tenant("000000000001"), &text), None);
    }

    #[test]
    fn the_newest_version_is_sealed_and_all_versions_open() {
        let account = tenant("000000000001");
        let sealer = Sealer::new(&[[1; 32]]);

        assert_eq!(sealer.seal(account, &handle()), VERSION_3);
        for text in [VERSION_1, VERSION_2, VERSION_3] {
            assert_eq!(sealer.open(account, text), Some(handle()));
            assert_eq!(sealer.open(tenant("000000000002"), text), None);
        }
    }

    #[test]
    fn a_handle_opens_in_the_spelling_of_its_version_only() {
        let sealer = Sealer::new(&[[1; 32]]);
        for respelled in [
            base32::encode(&decode(VERSION_1).unwrap()),
            base32::encode(&decode(VERSION_2).unwrap()),
            URL_SAFE_NO_PAD.encode(decode(VERSION_3).unwrap()),
            VERSION_3.to_lowercase(),
            // The same bytes, with a spare bit of the last digit set.
            VERSION_3.replace("TLI", "TLJ"),
        ] {
            assert_eq!(
                sealer.open(tenant("000000000001"), &respelled),
                None,
                "{respelled}"
            );
        }
    }

    #[test]
    fn handles_have_only_letters_and_digits() {
        let sealer = Sealer::new(&[[1; 32]]);
        for token in (0..1_000).map(LeaseToken) {
            let handle = Handle { token, ..handle() };
            let text = sealer.seal(TenantId::DEV, &handle);
            assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric()), "{text}");
            assert_eq!(sealer.open(TenantId::DEV, &text), Some(handle));
        }
    }

    #[test]
    fn a_new_history_changes_no_handle() {
        let old = Sealer::new(&[[1; 32]]).seal(TenantId::DEV, &handle());
        let sealer = Sealer::new(&[[1; 32], [2; 32]]);
        assert_eq!(sealer.open(TenantId::DEV, &old), Some(handle()));
        assert_eq!(sealer.seal(TenantId::DEV, &handle()), old);

        // Earlier versions seal with the last key.
        let mut bytes = decode(&old).unwrap();
        bytes[1] = 1;
        let seal = sealer.seal_of(TenantId::DEV, &bytes[..PLAIN]).unwrap();
        bytes[PLAIN..].copy_from_slice(&seal);
        assert_eq!(sealer.open(TenantId::DEV, &encode(&bytes)), Some(handle()));
    }

    #[test]
    fn the_key_of_a_history_outlasts_the_restore_of_a_part() {
        let derived = |keys: &[[u8; 32]]| Sealer::new(keys).derive_for_history(b"sessions");
        let first = [1; 32];
        let mut after_part = [1; 32];
        after_part[0] = 2;
        assert_eq!(derived(&[first]), Sealer::new(&[first]).derive(b"sessions"));
        assert_eq!(derived(&[first, after_part]), derived(&[first]));
        assert_ne!(derived(&[first, [2; 32]]), derived(&[first]));
        assert_ne!(derived(&[first, [2; 32]]), derived(&[first, [3; 32]]));
    }

    #[test]
    fn any_flipped_bit_is_detected_and_no_text_panics() {
        let account = tenant("000000000001");
        let sealer = Sealer::new(&[[1; 32]]);
        for text in [VERSION_1, VERSION_2, VERSION_3] {
            let bytes = decode(text).unwrap();
            for bit in 0..bytes.len() * 8 {
                let mut changed = bytes;
                changed[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(sealer.open(account, &encode(&changed)), None, "bit {bit}");
            }
            let longer = format!("{text}A");
            let not_ascii = "ü".repeat(text.len() / 2);
            for wrong in ["", "x", "not a handle", &text[1..], &longer, "ü", &not_ascii] {
                assert_eq!(sealer.open(account, wrong), None, "{wrong:?}");
            }
        }
    }
}
