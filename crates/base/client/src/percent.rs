//! Percent-encoding, for paths, queries and forms.

use http::Uri;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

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

/// Returns the path and the query of a URL for a request line. Characters outside ASCII are percent-encoded, and
/// existing escapes stay as they are.
pub fn request_target(url: &Uri) -> String {
    let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
    let target = format!("{}{query}", url.path());
    utf8_percent_encode(&target, CONTROLS).to_string()
}
