//! Reads the client's address, scheme and host from the forwarding headers of trusted proxies, for both ports.
//!
//! A client can forge any of these headers, and proxies append their entry at the end. So lists are read from the
//! right, and only as far as trusted proxies have written them.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, Ordering};

use auth::{Headers, UNKNOWN_ADDRESS};
use http::uri::Authority;
use ipnet::IpNet;
use tracing::warn;

const FOR: &str = "x-forwarded-for";
const PROTO: &str = "x-forwarded-proto";
const HOST: &str = "x-forwarded-host";
const PORT: &str = "x-forwarded-port";
/// The header of RFC 7239.
const STANDARD: &str = "forwarded";
/// Headers that mark a request as forwarded by a proxy.
const FORWARDING: [&str; 6] = [FOR, PROTO, HOST, PORT, STANDARD, "x-real-ip"];

/// The peers in `server.trusted_proxies`.
#[derive(Debug, Default)]
pub(crate) struct Proxies {
    networks: Vec<IpNet>,
    has_warned_untrusted: AtomicBool,
    has_warned_unnamed: AtomicBool,
}

/// The origin of a forwarded request, as reported by a trusted proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The client's address, or `None` if the proxy reports none. The proxy's own address is not a safe fallback,
    /// because a policy may allow that address.
    pub(crate) client: Option<IpAddr>,
    pub(crate) is_https: Option<bool>,
    /// The host that the client used, including the port if the client had to specify one.
    pub(crate) host: Option<String>,
}

impl Origin {
    /// Returns the address to which limits apply. Clients without an address share [`UNKNOWN_ADDRESS`].
    pub(crate) fn limited_as(&self) -> IpAddr {
        self.client.unwrap_or(UNKNOWN_ADDRESS)
    }
}

/// One proxy's report about its immediate client.
#[derive(Debug, Default)]
struct Hop<'a> {
    client: Option<IpAddr>,
    proto: Option<&'a str>,
    host: Option<&'a str>,
}

impl Proxies {
    pub(crate) fn new(networks: Vec<IpNet>) -> Self {
        Self {
            networks,
            ..Self::default()
        }
    }

    pub(crate) fn are_configured(&self) -> bool {
        !self.networks.is_empty()
    }

    pub(crate) fn trusts(&self, peer: IpAddr) -> bool {
        let peer = peer.to_canonical();
        self.networks.iter().any(|network| network.contains(&peer))
    }

    /// Warns, once, if a peer that is not trusted forwards a request.
    pub(crate) fn note_untrusted(&self, peer: IpAddr, headers: Headers<'_>) {
        let warned = &self.has_warned_untrusted;
        if !warned.load(Ordering::Relaxed) && is_forwarded(headers) && !warned.swap(true, Ordering::Relaxed) {
            warn!(
                peer = %peer.to_canonical(),
                "ignoring forwarded headers from a peer that is not in server.trusted_proxies: limits see the peer's address, \
                 and policies see an unknown aws:SourceIp. If it is your proxy, add it there; to change only queue URLs, set server.public_url"
            );
        }
    }

    /// Reads the headers of a trusted proxy. `None` if the request is the proxy's own, such as a health check.
    pub(crate) fn origin(&self, headers: Headers<'_>) -> Option<Origin> {
        if !is_forwarded(headers) {
            return None;
        }

        // Most proxies write X-Forwarded-For and pass on a client's `Forwarded` unchanged, so `Forwarded` is ignored if
        // both are present.
        let (depth, hop) = if headers.contains(FOR) {
            self.outermost(entries(headers, FOR).map(|entry| Hop {
                client: address(entry),
                ..Hop::default()
            }))
        } else {
            self.outermost(entries(headers, STANDARD).map(|entry| element(entry).unwrap_or_default()))
        };

        if hop.client.is_none() && !self.has_warned_unnamed.swap(true, Ordering::Relaxed) {
            warn!(
                "a proxy in server.trusted_proxies forwarded a request without a valid client address, so its aws:SourceIp is unknown; \
                 make the proxy set X-Forwarded-For"
            );
        }

        // If proxies replace a header instead of appending to it, there is no entry at `depth`, so use the last entry.
        let of_hop = |name| (entries(headers, name).nth(depth)).or_else(|| entries(headers, name).next());
        let proto = of_hop(PROTO).or(hop.proto);
        let is_https = proto.map(|proto| proto.eq_ignore_ascii_case("https"));
        let port = of_hop(PORT).and_then(|port| port.parse().ok());
        Some(Origin {
            client: hop.client,
            is_https,
            host: host(of_hop(HOST).or(hop.host), headers.text("host"), port, is_https),
        })
    }

    /// Walks the hops outwards from the nearest proxy, and returns the first hop whose client is not a trusted proxy,
    /// with its index. Falls back to the last hop.
    fn outermost<'a>(&self, hops: impl Iterator<Item = Hop<'a>>) -> (usize, Hop<'a>) {
        let mut found = (0, Hop::default());
        for hop in hops.enumerate() {
            found = hop;
            if !found.1.client.is_some_and(|client| self.trusts(client)) {
                break;
            }
        }
        found
    }
}

/// Returns whether a request claims to come through a proxy.
pub(crate) fn is_forwarded(headers: Headers<'_>) -> bool {
    let is_forwarding = |name: &str| FORWARDING.iter().any(|known| name.eq_ignore_ascii_case(known));
    headers.0.iter().any(|header| is_forwarding(header.name))
}

/// Returns whether any hop of a forwarded request reports a scheme other than HTTPS. Even an untrusted peer is believed
/// in this, because the claim only takes rights away.
pub(crate) fn reports_plain_hop(headers: Headers<'_>) -> bool {
    let standard = entries(headers, STANDARD).filter_map(|entry| element(entry)?.proto);
    let mut schemes = entries(headers, PROTO).chain(standard);
    schemes.any(|scheme| !scheme.eq_ignore_ascii_case("https"))
}

/// Returns the entries of all lines of a header, in reverse order. An entry that is not UTF-8 is returned as `?`.
///
/// Commas split entries even inside quotes. Otherwise a client could use an unclosed quote to hide the entry that the
/// proxy adds.
fn entries<'a>(headers: Headers<'a>, name: &'static str) -> impl Iterator<Item = &'a str> {
    let lines = headers.0.iter().rev();
    lines
        .filter(move |header| header.name.eq_ignore_ascii_case(name))
        .flat_map(|header| header.value.rsplit(|byte| *byte == b','))
        .map(|entry| str::from_utf8(entry.trim_ascii()).unwrap_or("?"))
        .filter(|entry| !entry.is_empty())
}

/// Reads an IP address, with or without brackets and a port.
fn address(text: &str) -> Option<IpAddr> {
    let bracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let with_port = || text.parse::<SocketAddr>().ok().map(|address| address.ip());
    let address = bracketed.unwrap_or(text).parse::<IpAddr>().ok();
    address.or_else(with_port).map(|address| address.to_canonical())
}

/// Reads an element of `Forwarded`; `None` if it has stray quotes or repeats a parameter.
fn element(text: &str) -> Option<Hop<'_>> {
    let mut values = [("for", None), ("proto", None), ("host", None)];
    for pair in text.split(';').map(str::trim).filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=')?;
        let quoted = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let value = quoted.unwrap_or(value);
        let known = values
            .iter_mut()
            .find(|(known, _)| name.eq_ignore_ascii_case(known));
        if value.contains('"') || known.is_some_and(|(_, slot)| slot.replace(value).is_some()) {
            return None;
        }
    }

    let [client, proto, host] = values.map(|(_, value)| value);
    Some(Hop {
        client: client.and_then(address),
        proto,
        host,
    })
}

/// Returns the host that the client used, from the forwarded host and the `Host` header.
///
/// A port inside a host takes precedence over X-Forwarded-Port, which is the proxy's own port and may be mapped to
/// another.
fn host(
    forwarded: Option<&str>,
    sent: Option<&str>,
    port: Option<NonZero<u16>>,
    is_https: Option<bool>,
) -> Option<String> {
    let [forwarded, sent] = [forwarded, sent].map(|text| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte);
        text.filter(|text| text.bytes().all(is_plain))?
            .parse::<Authority>()
            .ok()
    });

    let named = forwarded.as_ref().or(sent.as_ref())?;
    let same = sent
        .as_ref()
        .filter(|sent| sent.host().eq_ignore_ascii_case(named.host()));

    let default = if is_https == Some(true) { 443 } else { 80 };
    let port = (named.port_u16())
        .or_else(|| same?.port_u16())
        .or(port.map(NonZero::get).filter(|port| *port != default));

    Some(match port {
        Some(port) => format!("{}:{port}", named.host()),
        None => named.host().to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use auth::Header;

    use super::*;

    /// Reads header lines that are separated by `|`. `xf-` is short for `X-Forwarded-`.
    fn origin(lines: &str) -> Option<Origin> {
        let lines = lines.replace("xf-", "X-Forwarded-");
        let headers: Vec<_> = lines
            .split('|')
            .map(|line| {
                let (name, value) = line.split_once(':').unwrap();
                let value = value.trim().as_bytes();
                Header { name, value }
            })
            .collect();
        let networks = ["10.0.0.0/8", "fd00::/8"].map(|text| text.parse().unwrap());
        Proxies::new(networks.into()).origin(Headers(&headers))
    }

    #[test]
    fn the_client_is_the_first_address_from_the_right_that_is_no_trusted_proxy() {
        for (lines, client) in [
            ("xf-for: 192.0.2.1", "192.0.2.1"),
            ("xf-for: 10.9.9.9, 192.0.2.1", "192.0.2.1"),
            ("xf-for: 192.0.2.9,192.0.2.1 , ,10.0.0.2, fd00::1", "192.0.2.1"),
            (
                "xf-for: 192.0.2.9|xf-for: 192.0.2.1|xf-for: ::ffff:10.0.0.2",
                "192.0.2.1",
            ),
            ("xf-for: rubbish, 192.0.2.1:4711", "192.0.2.1"),
            ("xf-for: ::ffff:192.0.2.1", "192.0.2.1"),
            ("xf-for: 2001:db8::1", "2001:db8::1"),
            ("xf-for: [2001:db8::1]", "2001:db8::1"),
            ("xf-for: [2001:db8::1]:4711", "2001:db8::1"),
            ("xf-for: 10.0.0.3, 10.0.0.2", "10.0.0.3"),
            ("forwarded: for=192.0.2.9|xf-for: 192.0.2.1", "192.0.2.1"),
            (
                "forwarded: for=192.0.2.9, For=192.0.2.1;by=_a, for=10.0.0.2",
                "192.0.2.1",
            ),
            (
                r#"forwarded: for="192.0.2.9, for="[2001:db8::1]:4711""#,
                "2001:db8::1",
            ),
        ] {
            assert_eq!(origin(lines).unwrap().client, client.parse().ok(), "{lines}");
        }
    }

    #[test]
    fn a_forwarded_request_without_a_valid_address_has_none() {
        for lines in [
            "xf-for:",
            "xf-for: unknown",
            "xf-for: 192.0.2.1, unix:",
            "xf-for: 192.0.2.1, 300.0.0.1, 10.0.0.2",
            "xf-for: 192.0.2.1 192.0.2.2",
            "xf-for: ,|forwarded: for=192.0.2.1",
            "xf-proto: https",
            "x-real-ip: 192.0.2.1",
            "forwarded: for=192.0.2.1, proto=https",
            "forwarded: for=_hidden",
            "forwarded: for=192.0.2.1;for=192.0.2.2",
            r#"forwarded: for=192.0.2.1;host="a,for=192.0.2.9;b=c""#,
        ] {
            assert_eq!(origin(lines).unwrap().client, None, "{lines}");
        }
        assert_eq!(origin("host: a"), None);
    }

    #[test]
    fn scheme_and_host_are_those_of_the_clients_hop() {
        for (lines, is_https, host) in [
            ("xf-proto: HTTPS", Some(true), None),
            ("xf-proto: rubbish|host: a", Some(false), Some("a")),
            ("xf-for: 192.0.2.1|xf-proto: https, http", Some(false), None),
            (
                "xf-for: 192.0.2.1, 10.0.0.2|xf-proto: https, http",
                Some(true),
                None,
            ),
            ("xf-for: 192.0.2.1, 10.0.0.2|xf-proto: https", Some(true), None),
            (
                "xf-for: 192.0.2.1|forwarded: proto=https;host=b|host: a",
                None,
                Some("a"),
            ),
            (
                r#"forwarded: for=192.0.2.1;proto=https;host="b:1"|host: a"#,
                Some(true),
                Some("b:1"),
            ),
            ("xf-host: c, b|host: a:1", None, Some("b")),
            ("xf-host: b/c|host: a:1", None, Some("a:1")),
            ("xf-host: a|host: a:1|xf-port: 2", None, Some("a:1")),
            ("xf-host: [::1]|xf-port: 8443", None, Some("[::1]:8443")),
            ("host: a|xf-port: 443|xf-proto: https", Some(true), Some("a")),
            ("host: a|xf-port: 80|xf-proto: https", Some(true), Some("a:80")),
            ("host: a|xf-port: 65536", None, Some("a")),
        ] {
            let origin = origin(lines).unwrap();
            assert_eq!(
                (origin.is_https, origin.host.as_deref()),
                (is_https, host),
                "{lines}"
            );
        }
    }
}
