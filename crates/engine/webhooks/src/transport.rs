//! The HTTP client that sends a POST to an untrusted endpoint. Redirects and proxies are never used.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::response::Parts;
use http::{Request, Uri, header};
use http_body_util::Full;
use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use topics::AddressCheck;

use crate::account::Slot;
use crate::authorities::{Authorities, TLS_SETTINGS};
use crate::connection::Connection;
use crate::failure::{Failure, REQUEST_TIMEOUT};
use crate::guard::Guard;
use crate::pool::{Checkout, Origin, Pool};

/// Maximum number of addresses that are tried for one host name.
const ADDRESSES_MAX: usize = 8;
/// Number of addresses that a connection may try without [`Transport::spare_sockets`]: one of each family.
const ADDRESSES_MIN: usize = 2;
/// Timeout for the name lookup of an [`AddressCheck`], for which a client waits.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of concurrent name lookups for [`AddressCheck`]s.
const CHECKS_MAX: usize = 4;

/// A function that resolves a host name to addresses. The function may block.
pub type Resolver = Arc<dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync>;

/// Returns the resolver of the operating system.
pub fn system_resolver() -> Resolver {
    Arc::new(|host| Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect()))
}

/// The headers and body of a request to an endpoint.
#[derive(Debug, Clone, Default)]
pub struct Post {
    /// The headers, except those that follow from the URL and the body.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Bytes,
}

/// An HTTP client that connects only to the addresses that a [`Guard`] allows.
pub struct Transport {
    addresses: Addresses,
    authorities: Authorities,
    pool: Pool,
    /// The file descriptors for further addresses. Attempts overlap, so each address that drops packets holds one.
    spare_sockets: Semaphore,
}

/// The source of the addresses that may be reached.
#[derive(Clone)]
pub struct Addresses {
    guard: Guard,
    resolver: Resolver,
    checks: Arc<Semaphore>,
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Transport")
            .field(&self.addresses)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Addresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.guard.fmt(f)
    }
}

impl Transport {
    /// Creates a transport that keeps at most `connections_max` connections open, if no more requests than that are in
    /// flight. Certificate authorities are loaded on first use.
    pub fn new(addresses: Addresses, connections_max: u16) -> Self {
        Self {
            addresses,
            authorities: Authorities::default(),
            pool: Pool::new(connections_max.into()),
            spare_sockets: Semaphore::new(connections_max.into()),
        }
    }

    /// Returns the certificate authorities that the transport trusts.
    pub fn authorities(&self) -> Authorities {
        self.authorities.clone()
    }

    /// Sends a request, and succeeds if the endpoint responds with a 2xx status.
    pub async fn post(&self, url: &str, post: Post, slot: &Arc<Slot>) -> Result<(), Failure> {
        let mut is_connecting = false;
        let sending = Box::pin(self.send(url, post, slot, &mut is_connecting));
        let result = timeout(REQUEST_TIMEOUT, sending).await;

        match result {
            Ok(result) => result,
            Err(_) if is_connecting => Err(Failure::ConnectTimeout),
            Err(_) => Err(Failure::Timeout),
        }
    }

    /// Sends a request, and sets `is_connecting` for as long as the request waits for a new connection.
    async fn send(
        &self,
        url: &str,
        post: Post,
        slot: &Arc<Slot>,
        is_connecting: &mut bool,
    ) -> Result<(), Failure> {
        let url: Uri = url.parse().map_err(io::Error::other)?;
        let (host, port, request) =
            prepare(&url, post).ok_or_else(|| io::Error::other("the URL or a header is not valid"))?;
        let origin = Origin {
            account: slot.account(),
            is_tls: url.scheme_str() == Some("https"),
            host: host.into(),
            port,
        };

        let (mut checkout, idle) = self.pool.check_out(origin.clone());

        // An error on an idle connection is no failed attempt, because the endpoint may have closed it just now.
        let mut was_misread = false;
        if let Some(mut connection) = idle {
            if connection.is_reusable()
                && let Ok(response) = connection.exchange(request.clone()).await
            {
                was_misread = may_be_misread(&response);
                if !was_misread {
                    return finish(&response, connection, checkout).await;
                }
            }
            if connection.is_out_of_step() {
                checkout.distrust();
            }
        }

        checkout.record_connecting();
        *is_connecting = true;
        let mut connection = self.open(&origin, slot).await?;
        *is_connecting = false;

        let response = connection.exchange(request).await?;
        if was_misread && !may_be_misread(&response) {
            checkout.distrust();
        }
        finish(&response, connection, checkout).await
    }

    /// Opens a connection to an allowed address of the origin's host.
    async fn open(&self, origin: &Origin, slot: &Arc<Slot>) -> Result<Connection, Failure> {
        let addresses = self.addresses.resolve(&origin.host, slot.clone()).await?;
        let tcp = self.connect(&addresses, origin.port).await?;

        let tls = if origin.is_tls {
            let name = certificates::name_of(&origin.host).map_err(io::Error::other)?;
            Some((self.authorities.connector()?, name))
        } else {
            None
        };
        let explained = |error| certificates::explain(&error, &TLS_SETTINGS).map_or(error, io::Error::other);
        Ok(Connection::open(tcp, tls).await.map_err(explained)?)
    }

    /// Connects to one of the addresses. While spare sockets are short, only the first addresses are tried.
    async fn connect(&self, addresses: &[IpAddr], port: u16) -> io::Result<TcpStream> {
        let permits: Vec<_> = (ADDRESSES_MIN..addresses.len())
            .map_while(|_| self.spare_sockets.try_acquire().ok())
            .collect();

        let tried = addresses
            .iter()
            .take(ADDRESSES_MIN + permits.len())
            .map(|address| SocketAddr::new(*address, port))
            .collect();
        client::connect_to_any(tried).await
    }
}

/// Returns whether a response is what a server sends for a malformed request. On a reused connection, the cause may be
/// that the handler has not read the body of the previous request.
fn may_be_misread(response: &Parts) -> bool {
    let connection = response.headers.get(header::CONNECTION);
    let closes = connection.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"close"));
    closes && matches!(response.status.as_u16(), 400 | 414 | 501 | 505)
}

/// Returns the result of a request, and its connection to the pool.
///
/// The connection is closed after a failure. A handler that forgets to return after sending an error goes on to send a
/// success, which would acknowledge the next message.
async fn finish(response: &Parts, mut connection: Connection, checkout: Checkout<'_>) -> Result<(), Failure> {
    if !response.status.is_success() {
        return Err(Failure::from_response(response));
    }

    // An endpoint may respond before reading the request, so wait until the request is delivered.
    connection.delivered().await;
    if checkout.is_trusted() {
        connection.serve_probation().await;
    }

    checkout.check_in(connection);
    Ok(())
}

impl Addresses {
    /// Combines a guard with the resolver whose results it checks.
    pub fn new(guard: Guard, resolver: Resolver) -> Self {
        Self {
            guard,
            resolver,
            checks: Arc::new(Semaphore::new(CHECKS_MAX)),
        }
    }

    /// Returns the allowed addresses of a host. This is the connection's only lookup, so the name cannot resolve
    /// differently after the check.
    async fn resolve(&self, host: &str, permit: impl Send + 'static) -> Result<Vec<IpAddr>, Failure> {
        let resolver = self.resolver.clone();
        let name = host.to_owned();
        let look_up = move || {
            // A lookup cannot be cancelled. Holding the permit until the lookup ends, even after a timeout, bounds the
            // number of threads.
            let _permit = permit;
            resolver(&name)
        };

        let found = match host.parse() {
            Ok(address) => vec![address],
            Err(_) => spawn_blocking(look_up).await.map_err(io::Error::other)??,
        };

        let allowed: Vec<_> = found
            .iter()
            .filter(|address| self.guard.allows(**address))
            .map(IpAddr::to_canonical)
            .collect();
        match found.first() {
            Some(first) if allowed.is_empty() => Err(Failure::Blocked(*first)),
            _ => Ok(alternate_families(&allowed)),
        }
    }
}

impl AddressCheck for Addresses {
    fn is_blocked<'a>(&'a self, url: &'a str) -> Pin<Box<dyn Future<Output = bool> + Send + 'a>> {
        let check = async move {
            let url: Uri = url.parse().ok()?;
            let host = url.host()?.trim_matches(['[', ']']);
            let permit = self.checks.clone().acquire_owned().await.ok()?;
            self.resolve(host, permit).await.err()
        };

        Box::pin(async { matches!(timeout(CHECK_TIMEOUT, check).await, Ok(Some(Failure::Blocked(_)))) })
    }
}

/// Returns up to [`ADDRESSES_MAX`] addresses, from IPv6 and IPv4 in turn, so that the limit keeps both families. The
/// resolver's first address stays first.
fn alternate_families(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let prefers_ipv6 = addresses.first().is_some_and(IpAddr::is_ipv6);
    let (preferred, others): (Vec<IpAddr>, Vec<IpAddr>) = addresses
        .iter()
        .copied()
        .partition(|address| address.is_ipv6() == prefers_ipv6);

    (0..ADDRESSES_MAX)
        .flat_map(|index| [preferred.get(index), others.get(index)])
        .flatten()
        .copied()
        .take(ADDRESSES_MAX)
        .collect()
}

/// Returns the host, the port and the request for a URL.
fn prepare(url: &Uri, post: Post) -> Option<(&str, u16, Request<Full<Bytes>>)> {
    let default_port = match url.scheme_str()? {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };

    let host = url.host()?;
    let authority = url.authority()?.as_str();
    let (credentials, address) = authority.rsplit_once('@').unwrap_or(("", authority));
    let address = address.strip_suffix(':').unwrap_or(address);
    let port = if address == host {
        default_port
    } else {
        url.port_u16()?
    };

    let mut request = Request::post(client::request_target(url))
        .header("host", address)
        .header("content-length", post.body.len());
    if !credentials.is_empty() {
        let mut pair: Vec<_> = percent_decode_str(credentials).collect();
        pair.extend((!credentials.contains(':')).then_some(b':'));
        request = request.header("authorization", format!("Basic {}", BASE64_STANDARD.encode(pair)));
    }
    for (name, value) in post.headers {
        request = request.header(name, value);
    }

    Some((
        host.trim_matches(['[', ']']),
        port,
        request.body(Full::new(post.body)).ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_on_addresses_keeps_both_families() {
        let ipv6 = |last: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, last]);
        let ipv4 = IpAddr::from([192, 0, 2, 1]);
        let mut found: Vec<_> = (1..=8).map(ipv6).collect();
        found.push(ipv4);

        let tried = alternate_families(&found);

        assert_eq!(tried.len(), ADDRESSES_MAX);
        assert_eq!(tried[..3], [ipv6(1), ipv4, ipv6(2)]);
    }
}
