//! Recognizes the S3 error responses that call for a different client configuration.

use std::fmt;

use client::Element;
use http::response::Parts;

/// Maximum length of a region name: far longer than any real region, but still a valid host name label.
const REGION_BYTES_MAX: usize = 63;

/// A configuration change that would make a rejected request succeed. It is passed through `object_store` as an error.
#[derive(Debug, Clone)]
pub(crate) enum Correction {
    /// The bucket is in another region. A `Location` header is never followed, so requests stay with the configured
    /// provider.
    Region { named: String, status: u16 },
    /// The store does not support the `x-amz-checksum-*` headers. The signature still covers a hash of the payload.
    NoChecksums,
}

impl Correction {
    /// Returns the correction, if any, in the response to a request that was signed for `region`.
    pub(crate) fn from_response(head: &Parts, body: &[u8], region: &str) -> Option<Self> {
        let status = head.status.as_u16();
        let is_redirect = matches!(status, 301 | 302 | 307 | 308);
        if !is_redirect && !matches!(status, 400 | 403 | 501) {
            return None;
        }

        let document = Element::parse(body).unwrap_or_default();
        let field = |name| document.child(name).map(|field| field.text.trim());
        let in_header = head.headers.get("x-amz-bucket-region");
        let in_message = || field("Message")?.split_once("expecting '")?.1.split('\'').next();
        let named = [
            in_header.and_then(|name| name.to_str().ok()),
            field("Region"),
            in_message(),
        ]
        .into_iter()
        .flatten()
        .find(|named| is_region(named) && (is_redirect || *named != region));

        let is_about_checksums = || {
            String::from_utf8_lossy(body)
                .to_lowercase()
                .contains("x-amz-checksum-")
        };
        if is_unsupported(head, body) && is_about_checksums() && !is_header_required(field("Message")) {
            return Some(Self::NoChecksums);
        }

        named.map(|named| Self::Region {
            named: named.to_owned(),
            status,
        })
    }
}

impl fmt::Display for Correction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Region { named, status } => write!(f, "{status} with the region {named}"),
            Self::NoChecksums => f.write_str("that it does not support x-amz-checksum headers"),
        }
    }
}

impl std::error::Error for Correction {}

/// Returns whether the response has a status or error code that S3 stores typically use for an unsupported header.
pub(crate) fn is_unsupported(head: &Parts, body: &[u8]) -> bool {
    let has_such_code = || {
        let document = Element::parse(body).unwrap_or_default();
        let code = document.child("Code").map(|code| code.text.as_str());
        matches!(
            code,
            Some("NotImplemented" | "InvalidArgument" | "InvalidRequest")
        )
    };
    head.status == 501 || (head.status == 400 && has_such_code())
}

/// Returns whether an error message says that a header is required, as it does for a bucket with Object Lock.
fn is_header_required(message: Option<&str>) -> bool {
    message.is_some_and(|message| message.contains("required"))
}

pub(crate) fn is_region(text: &str) -> bool {
    (1..=REGION_BYTES_MAX).contains(&text.len())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}
