//! The TCP connection to a host with several addresses, of which some may be unreachable.

use std::convert::Infallible;
use std::error::Error;
use std::future::{Ready, ready};
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{io, vec};

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use tokio::net::TcpStream;
use tower_service::Service;

/// Time after which the next address is tried beside the earlier ones, as RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the first of the addresses that accepts. The attempts overlap, and alternate between IPv6 and IPv4.
///
/// The function looks up no name and has no timeout. All addresses must have the same port.
pub async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let Some(port) = addresses.first().map(SocketAddr::port) else {
        return Err(io::Error::other("the host has no address"));
    };
    // The connector would bypass its resolver for a host that is an IP address, so the real host is not passed on.
    let destination = format!("http://resolved.invalid:{port}");
    let destination: Uri = destination.parse().map_err(io::Error::other)?;

    // With one address in each family, as for `localhost`, the connector's default mode makes the same attempts, and
    // does not wait 10 ms after a refused one.
    let ipv6_count = addresses.iter().filter(|address| address.is_ipv6()).count();
    let has_large_family = ipv6_count > 1 || addresses.len() - ipv6_count > 1;

    let mut connector = HttpConnector::new_with_resolver(Resolved(addresses));
    connector.set_nodelay(true);
    connector.set_happy_eyeballs_timeout(Some(ATTEMPT_DELAY));
    connector.set_connection_attempt_delay(has_large_family.then_some(ATTEMPT_DELAY));

    match connector.call(destination).await {
        Ok(stream) => Ok(stream.into_inner()),
        Err(error) => Err(system_error(&error)),
    }
}

/// Returns the operating system's error, because the connector's own error has no kind and no detail.
fn system_error(error: &dyn Error) -> io::Error {
    match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None => io::Error::other(error.to_string()),
    }
}

/// A resolver that returns the same addresses for every name.
#[derive(Clone)]
struct Resolved(Vec<SocketAddr>);

impl Service<Name> for Resolved {
    type Response = vec::IntoIter<SocketAddr>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Name) -> Self::Future {
        ready(Ok(self.0.clone().into_iter()))
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn a_refused_connection_keeps_its_kind() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();

        let result = connect_to_any(vec![socket.local_addr().unwrap()]).await;

        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    }
}
