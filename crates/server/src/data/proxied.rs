//! Requests that reach the data port through a trusted proxy.
//!
//! A proxy sends the requests of many clients over one connection. So for each request the connection takes on the client's address,
//! and forgets the key that the last one showed.

use api_core::Request;

use super::plane::DataPlane;
use crate::net::http1::Head;
use crate::net::{Connection, ForwardedPlace, Origin};

/// A request that a trusted proxy has forwarded.
#[derive(Debug)]
pub(crate) struct Proxied {
    pub(crate) origin: Origin,
    /// Counts it as a connection of its client, if that has an address.
    place: Option<ForwardedPlace>,
}

impl Proxied {
    /// Whether its client has as many connections as one address may have.
    pub(crate) const fn is_over_limit(&self) -> bool {
        self.origin.client.is_some() && self.place.is_none()
    }
}

impl DataPlane {
    /// Finds out whom a request is from. Boxed, so that other connections need no memory for it.
    pub(crate) fn proxied(&self, connection: &Connection, head: &Head<'_>) -> Option<Box<Proxied>> {
        let proxies = &self.addresses.proxies;
        if !connection.is_proxy() {
            // A proxy shows itself with its first request, so a client that has shown a key pays nothing for this.
            if let Some(peer) = connection.peer().filter(|_| !connection.has_known_key()) {
                proxies.note_untrusted(peer, head.request().headers);
            }
            return None;
        }
        let origin = proxies.origin(head.request().headers);
        connection.forward_for(origin.as_ref().map(Origin::limited_as));
        let origin = origin?;
        let place = origin.client.and_then(|client| self.admission.forward(client));
        Some(Box::new(Proxied { origin, place }))
    }

    /// Returns the request of a head, with what is known of its sender.
    pub(crate) fn request_of<'a>(
        &self,
        head: &'a Head<'_>,
        connection: &Connection,
        proxied: Option<&'a Proxied>,
    ) -> Request<'a> {
        let (client, is_https, forwarded_host) = match proxied {
            Some(Proxied { origin, .. }) => (origin.client, origin.is_https, origin.host.as_deref()),
            None => {
                // Once the proxies are known, an `https` public URL says nothing about a client that bypasses them.
                let is_direct = self.addresses.proxies.are_configured() && !connection.is_proxy();
                (connection.peer(), is_direct.then_some(self.tls.is_some()), None)
            }
        };
        Request {
            client,
            is_https,
            forwarded_host,
            trust: connection.meter().trust(),
            ..head.request()
        }
    }
}
