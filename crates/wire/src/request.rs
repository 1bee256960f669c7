//! The head of a request, borrowed from the bytes that came.

use std::net::IpAddr;

use auth::Headers;

/// Longest address: a name of 253 characters, a colon and a port.
const HOST_BYTES_MAX: usize = 259;

/// The head of a request.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The method, such as `POST`.
    pub method: &'a str,
    /// The path, neither decoded nor normalised.
    pub path: &'a str,
    /// What follows the question mark, not decoded.
    pub query: Option<&'a str>,
    /// The address that the request line names, if it is a whole URL.
    pub authority: Option<&'a str>,
    /// All headers.
    pub headers: Headers<'a>,
    /// Where it came from, if that is known.
    pub client: Option<IpAddr>,
    /// The line in which its body waits to be verified, if its connection has earned one; otherwise 0.
    pub line: u64,
}

impl<'a> Request<'a> {
    /// Returns the address that the client used. It stands in every URL of an answer, so what can be no name and port is none.
    pub fn host(&self) -> &'a str {
        let named = self.headers.text("host").or(self.authority);
        let is_plain = |byte: u8| {
            byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b':' | b'[' | b']' | b'%')
        };
        named
            .filter(|host| host.len() <= HOST_BYTES_MAX && host.bytes().all(is_plain))
            .unwrap_or("localhost")
    }
}
