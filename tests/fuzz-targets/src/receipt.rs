//! Receipt handles: only a text that was sealed opens, and no changed bit goes unnoticed.

use broker::Sealer;
use queue_core::Handle;
use types::{LeaseToken, QueueId, Sequence, Slot, TenantId};

const KEYS: [[u8; 32]; 2] = [[1; 32], [2; 32]];
const BASE32: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// The one handle of an old version in the corpus. Such handles open, but are no longer sealed.
const OLD_HANDLE: &str = "AgADAAAAAAAAAAkAAABNAAAAAAAAAAAAAAAAAQAAex1FkRmCXSI37-EWKZKcvw";

/// Checks the bytes as the text of a handle, and as the fields of one that is sealed.
pub fn receipt_handle(input: &[u8]) {
    let sealer = Sealer::new(&KEYS);
    if let Ok(text) = str::from_utf8(input)
        && let Some(handle) = sealer.open(TenantId::DEV, text)
    {
        let sealed = sealer.seal(TenantId::DEV, &handle);
        assert!(
            text == sealed || text == OLD_HANDLE,
            "{text} opens as {handle:?} and was never sealed"
        );
    }
    if let Some((handle, rest)) = handle_of(input) {
        check_sealed(&sealer, BASE32.as_bytes(), &handle, rest);
    }
}

fn handle_of(input: &[u8]) -> Option<(Handle, &[u8])> {
    let (queue, rest) = input.split_first_chunk()?;
    let (slot, rest) = rest.split_first_chunk()?;
    let (sequence, rest) = rest.split_first_chunk()?;
    let (token, rest) = rest.split_first_chunk()?;
    let handle = Handle {
        queue: QueueId(u64::from_le_bytes(*queue)),
        slot: Slot(u32::from_le_bytes(*slot)),
        sequence: Sequence(u64::from_le_bytes(*sequence)),
        token: LeaseToken(u64::from_le_bytes(*token)),
    };
    Some((handle, rest))
}

/// Changes every bit of a handle, or the one that is chosen by what follows its fields.
fn check_sealed(sealer: &Sealer, digits: &[u8], handle: &Handle, chosen: &[u8]) {
    let text = sealer.seal(TenantId::DEV, handle);
    assert_eq!(sealer.open(TenantId::DEV, &text).as_ref(), Some(handle), "{text}");
    let check_changed = |at: usize, byte: u8| {
        let mut changed = text.clone().into_bytes();
        changed[at] = byte;
        if let Ok(changed) = String::from_utf8(changed) {
            assert_eq!(sealer.open(TenantId::DEV, &changed), None, "{changed} for {text}");
        }
    };
    let digit_bits = digits.len().ilog2() as usize;
    for bit in bits(text.len() * digit_bits, chosen) {
        let at = bit / digit_bits;
        let value = digits.iter().position(|digit| *digit == text.as_bytes()[at]);
        let value = value.expect("a handle has the digits of its version");
        check_changed(at, digits[value ^ (1 << (bit % digit_bits))]);
    }
    // Also bits of the text itself, where an encoding may have more than one spelling.
    for bit in bits(text.len() * 8, chosen) {
        check_changed(bit / 8, text.as_bytes()[bit / 8] ^ (1 << (bit % 8)));
    }
}

fn bits(count: usize, chosen: &[u8]) -> std::ops::Range<usize> {
    match chosen {
        [] => 0..count,
        [one] => usize::from(*one) % count..usize::from(*one) % count + 1,
        [high, low, ..] => {
            let bit = (usize::from(*high) << 8 | usize::from(*low)) % count;
            bit..bit + 1
        }
    }
}
