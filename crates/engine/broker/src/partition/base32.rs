//! Base32 of RFC 4648 without padding, for receipt handles: upper-case letters and the digits 2 to 7.
//!
//! Five bytes are eight digits, so both directions work on one `u64` at a time. Lengths are constants, and nothing but the text is
//! allocated.

const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// The digit value of each byte. Bytes that are not digits have a value above 31.
const VALUES: [u8; 256] = {
    let mut values = [u8::MAX; 256];
    let mut value = 0;
    while value < DIGITS.len() {
        values[DIGITS[value] as usize] = value as u8;
        value += 1;
    }
    values
};

/// Returns the number of digits that encode `bytes` bytes.
pub(super) const fn length(bytes: usize) -> usize {
    (bytes * 8).div_ceil(5)
}

/// Encodes bytes as base32.
pub(super) fn encode<const BYTES: usize>(bytes: &[u8; BYTES]) -> String {
    let mut text = Vec::with_capacity(BYTES.div_ceil(5) * 8);
    let (groups, rest) = bytes.as_chunks();
    for group in groups {
        text.extend_from_slice(&encode_group(*group));
    }

    let mut last = [0; 5];
    last[..rest.len()].copy_from_slice(rest);
    text.extend_from_slice(&encode_group(last)[..length(rest.len())]);
    String::from_utf8(text).expect("letters and digits")
}

/// Decodes base32. Accepts only the exact text that [`encode`] produces.
pub(super) fn decode<const BYTES: usize>(text: &str) -> Option<[u8; BYTES]> {
    if text.len() != length(BYTES) {
        return None;
    }

    let mut bytes = [0; BYTES];
    let (groups, rest) = bytes.as_chunks_mut();
    let (digit_groups, rest_digits) = text.as_bytes().as_chunks();
    for (group, digits) in groups.iter_mut().zip(digit_groups) {
        *group = decode_group(*digits)?;
    }

    let mut last = [DIGITS[0]; 8];
    last[..rest_digits.len()].copy_from_slice(rest_digits);
    let last = decode_group(last)?;
    let (used, spare) = last.split_at(rest.len());
    rest.copy_from_slice(used);
    // With spare bits set, the last digit would be a second spelling of the same bytes.
    spare.iter().all(|byte| *byte == 0).then_some(bytes)
}

#[inline]
fn encode_group([a, b, c, d, e]: [u8; 5]) -> [u8; 8] {
    let bits = u64::from_be_bytes([0, 0, 0, a, b, c, d, e]);
    std::array::from_fn(|at| DIGITS[(bits >> (35 - 5 * at)) as usize % DIGITS.len()])
}

#[inline]
fn decode_group(digits: [u8; 8]) -> Option<[u8; 5]> {
    let mut bits = 0_u64;
    let mut seen = 0_u8;
    for digit in digits {
        let value = VALUES[usize::from(digit)];
        bits = (bits << 5) | u64::from(value);
        seen |= value;
    }
    let [_, _, _, bytes @ ..] = bits.to_be_bytes();
    (usize::from(seen) < DIGITS.len()).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<const BYTES: usize>(bytes: &[u8; BYTES], text: &str) {
        assert_eq!(encode(bytes), text);
        assert_eq!(decode::<BYTES>(text), Some(*bytes));
    }

    #[test]
    fn the_examples_of_the_rfc_are_encoded_as_specified() {
        check(b"", "");
        check(b"f", "MY");
        check(b"fo", "MZXQ");
        check(b"foo", "MZXW6");
        check(b"foob", "MZXW6YQ");
        check(b"fooba", "MZXW6YTB");
        check(b"foobar", "MZXW6YTBOI");
    }

    #[test]
    fn every_digit_has_its_value() {
        let bytes = b"\x00\x44\x32\x14\xc7\x42\x54\xb6\x35\xcf\x84\x65\x3a\x56\xd7\xc6\x75\xbe\x77\xdf";
        check(bytes, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567");
    }

    #[test]
    fn only_the_canonical_encoding_is_decoded() {
        for wrong in [
            "MZXW6YTBOJ",
            "mzxw6ytboi",
            "MZXW6YTBO",
            "MZXW6YTBOIA",
            "MZXW1YTBOI",
            "MZXW6YTBO=",
        ] {
            assert_eq!(decode::<6>(wrong), None, "{wrong}");
        }
    }
}
