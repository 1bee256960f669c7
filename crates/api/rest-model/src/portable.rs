//! Checks that JSON can be embedded in a response. Deep nesting or a huge number would make the whole response
//! unreadable for many parsers.

use serde_json::value::RawValue;

/// Maximum nesting depth of arrays and objects.
const DEPTH_MAX: usize = 127;

/// Returns whether the nesting is at most 127 levels deep and each number is within the range of a double.
///
/// Any string passes, because JavaScript and Python write and read lone surrogates. serde's parser rejects lone
/// surrogates, so this check does not use serde.
pub fn is_portable(json: &RawValue) -> bool {
    let text = json.get();
    let bytes = json.get().as_bytes();
    let mut at = 0;
    let mut depth = 0;

    while let Some(byte) = bytes.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => {
                while let Some(byte) = bytes.get(at).filter(|byte| **byte != b'"') {
                    at += if *byte == b'\\' { 2 } else { 1 };
                }
                at += 1;
            }
            b'[' | b'{' if depth == DEPTH_MAX => return false,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b'0'..=b'9' => {
                while matches!(
                    bytes.get(at),
                    Some(b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-')
                ) {
                    at += 1;
                }
                if !text[start..at].parse().is_ok_and(f64::is_finite) {
                    return false;
                }
            }
            _ => {}
        }
    }

    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_common_parsers_read_is_portable() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        for (text, expected) in [
            (r#"{"a":[null,true,1,-1,0.5E-3,"\n",{}]}"#, true),
            (r#"{"\udc00":"\ud800"}"#, true),
            (r#"["\\","]]\"1e999"]"#, true),
            (r#"["\\",-1e+999]"#, false),
            ("1e999", false),
            (&nested(127), true),
            (&nested(128), false),
        ] {
            assert_eq!(
                is_portable(serde_json::from_str(text).unwrap()),
                expected,
                "{text}"
            );
        }
    }
}
