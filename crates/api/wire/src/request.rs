//! The head of an HTTP request, borrowed from the received bytes.

use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::Duration;

use admission::Client;
use auth::{Headers, Principal, UNKNOWN_ADDRESS};
use types::{QueueKey, TenantId};

/// Maximum length of a host: a name of 253 characters, a colon and a port.
const HOST_BYTES_MAX: usize = 259;

/// The head of a request.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The method, such as `POST`.
    pub method: &'a str,
    /// The path, neither decoded nor normalised.
    pub path: &'a str,
    /// The query string after the question mark, not decoded.
    pub query: Option<&'a str>,
    /// The host and port in the request line, if the request target is an absolute URL.
    pub authority: Option<&'a str>,
    /// All headers.
    pub headers: Headers<'a>,
    /// The client's IP address, or [`UNKNOWN_ADDRESS`] if a proxy hides the address. Policies are evaluated against this
    /// address.
    pub client: Option<IpAddr>,
    /// Whether the client used TLS, to this server or to a trusted proxy. If `None`, the scheme must be derived from
    /// the server's options.
    pub is_https: Option<bool>,
    /// The host and port that the client used, if a trusted proxy names them.
    pub forwarded_host: Option<&'a str>,
    /// The client as identified before its signature is verified, used for admission control.
    pub requester: Client,
    /// A cell that receives the sender's account as soon as the account is verified, so that the server can learn it
    /// before the response.
    pub sender: Option<&'a OnceLock<TenantId>>,
    /// A cell that is set when the call starts a receive that can wait, so that the server can cancel the call if its
    /// client disconnects.
    pub poll: Option<&'a OnceLock<LongPoll>>,
    /// Context from the instance that first received the request, if that instance did not own the partition and
    /// relayed the request.
    pub relayed: Option<&'a RelayContext>,
}

/// State that accompanies a request when the instance that received it relays it to the partition's owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayContext {
    /// The request's signer, if the relaying instance verified the signature. Only the account and the key id are used.
    pub caller: Option<Principal>,
    /// The part of the request's wait time that has already passed.
    pub waited: Duration,
}

/// A receive that can wait for messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LongPoll {
    /// The request specifies a wait time.
    Requested,
    /// The request waits only if this queue has a default wait time.
    QueueDefault(QueueKey),
}

impl<'a> Request<'a> {
    /// Returns the address for logs and limits: the client's, or else the address of the untrusted proxy that hides the
    /// client.
    pub fn address(&self) -> Option<IpAddr> {
        let addresses = [self.client?, self.requester.address];
        addresses.into_iter().find(|address| *address != UNKNOWN_ADDRESS)
    }

    /// Returns the host and port that the client used. The value appears in the URLs of responses, so a missing or
    /// implausible value is replaced by `localhost`.
    pub fn host(&self) -> &'a str {
        // A target that is a whole URL overrides the header (RFC 9112, section 3.2.2).
        let named = self.forwarded_host.or(self.authority);
        let named = named.or_else(|| self.headers.text("host").filter(|host| !host.is_empty()));
        let is_plain = |byte: u8| {
            byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b':' | b'[' | b']' | b'%')
        };
        named
            .filter(|host| host.len() <= HOST_BYTES_MAX && host.bytes().all(is_plain))
            .unwrap_or("localhost")
    }
}
