//! Percent-encoding, for paths, queries and forms.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The bytes that SigV4 encodes: all except the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Percent-encodes a path segment or a query value the way SigV4 expects.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).collect()
}
