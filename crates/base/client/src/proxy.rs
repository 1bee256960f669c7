//! The forward proxy through which S3 and identity providers are reached.
//!
//! `HTTPS_PROXY` is ignored, because it is often set for other programs on machines that can reach these services
//! directly.

use std::io::{self, ErrorKind};
use std::net::IpAddr;

use http::header::PROXY_AUTHORIZATION;
use http::{HeaderValue, Request, StatusCode, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower_service::Service;

use crate::endpoint::Endpoint;
use crate::error::full_text;
use crate::tls::variable;

/// The error of a [`Tunnel`], which `hyper-util` does not export.
type TunnelError = <Tunnel<HttpConnector> as Service<Uri>>::Error;

/// The proxy settings. By default, every connection is direct.
#[derive(Debug, Clone, Default)]
pub struct Proxy {
    server: Option<ProxyServer>,
    /// The entries of `NO_PROXY`.
    exceptions: Vec<String>,
    has_https_proxy: bool,
}

impl Proxy {
    /// Reads `HOLDFAST_PROXY` and `NO_PROXY`. Errors never show the URL, which may contain a password.
    pub fn from_environment() -> Result<Self, String> {
        Self::from_variables(variable)
    }

    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let invalid = || {
            "HOLDFAST_PROXY must be http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with the password percent-encoded"
                .to_owned()
        };

        let server = variable("HOLDFAST_PROXY").map(|url| ProxyServer::parse(&url).ok_or_else(invalid));
        let lists = ["NO_PROXY", "no_proxy"].map(|name| variable(name).unwrap_or_default());
        let entries = lists.iter().flat_map(|list| list.split([',', ' ']));
        Ok(Self {
            server: server.transpose()?,
            exceptions: entries.map(str::to_owned).collect(),
            has_https_proxy: variable("HTTPS_PROXY")
                .or_else(|| variable("https_proxy"))
                .is_some(),
        })
    }

    /// Returns a note about the proxy settings, to append to the error for an unreachable endpoint.
    pub fn note(&self, endpoint: &Endpoint) -> &'static str {
        if self.server_for(endpoint).is_some() {
            " (through HOLDFAST_PROXY)"
        } else if self.server.is_none() && self.has_https_proxy {
            "; HTTPS_PROXY is not followed: to use a proxy, set HOLDFAST_PROXY"
        } else if self.server.is_some() {
            " (HOLDFAST_PROXY is not used for loopback, or for hosts in NO_PROXY)"
        } else {
            ""
        }
    }

    pub(crate) fn server_for(&self, endpoint: &Endpoint) -> Option<&ProxyServer> {
        let server = self.server.as_ref()?;
        let (host, port) = &endpoint.address;

        // Bypass a remote proxy for loopback hosts: the proxy would connect to its own machine, and plaintext traffic
        // meant for loopback must not cross the network.
        let is_out_of_reach = is_loopback(host) && !server.is_loopback;

        let hosts: Vec<_> = self
            .exceptions
            .iter()
            .map(|entry| excepted_host(entry, *port))
            .collect();
        let matcher = Matcher::builder()
            .all(server.intercept.uri().to_string())
            .no(hosts.join(","))
            .build_lossy();
        let is_excepted = destination(endpoint).is_ok_and(|uri| matcher.intercept(&uri).is_none());

        (!is_out_of_reach && !is_excepted).then_some(server)
    }
}

/// Removes the parts of a `NO_PROXY` entry that [`Matcher`] does not understand: this port, brackets, and `*` before a
/// domain. An entry with another port then matches no host.
fn excepted_host(entry: &str, port: u16) -> &str {
    let host = match entry.strip_suffix(&format!(":{port}")) {
        Some(host) if entry.parse::<IpAddr>().is_err() => host,
        _ => entry,
    };
    match host.trim_matches(['[', ']']) {
        "*" => "*",
        host => host.trim_start_matches('*'),
    }
}

/// Returns the URL of an endpoint's host and port.
fn destination(endpoint: &Endpoint) -> io::Result<Uri> {
    let scheme = if endpoint.is_https { "https" } else { "http" };
    let url = match &endpoint.address {
        (host, port) if host.contains(':') => format!("{scheme}://[{host}]:{port}"),
        (host, port) => format!("{scheme}://{host}:{port}"),
    };
    url.parse().map_err(io::Error::other)
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// A proxy that speaks HTTP.
#[derive(Debug, Clone)]
pub(crate) struct ProxyServer {
    intercept: Intercept,
    is_loopback: bool,
}

impl ProxyServer {
    fn parse(url: &str) -> Option<Self> {
        let matcher = Matcher::builder().all(url).build_strict().ok()?;
        let intercept = matcher.intercept(&Uri::from_static(Endpoint::DEFAULT))?;

        // The matcher also accepts SOCKS and HTTPS, and ignores what follows the port: the path of a PAC file, or the
        // real host after an unencoded character in the password.
        let endpoint: Endpoint = intercept.uri().to_string().parse().ok()?;
        let has_suffix = url.parse::<Uri>().ok()?.path().len() > 1 || url.contains(['?', '#']);
        let is_valid = !endpoint.is_https && !has_suffix && !endpoint.address.0.is_empty();
        is_valid.then(|| Self {
            intercept,
            is_loopback: is_loopback(&endpoint.address.0),
        })
    }

    /// Connects to the proxy. For HTTPS, the connection is a tunnel to the endpoint.
    pub(crate) async fn connect(&self, endpoint: &Endpoint) -> io::Result<TcpStream> {
        let proxy = self.intercept.uri().clone();
        let mut connector = HttpConnector::new();
        if !endpoint.is_https {
            let connected = connector.call(proxy).await;
            return connected
                .map(TokioIo::into_inner)
                .map_err(|error| not_reachable(&error));
        }

        let mut tunnel = Tunnel::new(proxy, connector);
        if let Some(authorization) = self.intercept.basic_auth() {
            tunnel = tunnel.with_auth(authorization.clone());
        }

        let destination = destination(endpoint)?;
        let connected = tunnel.call(destination).await;
        connected.map(TokioIo::into_inner).map_err(tunnel_failure)
    }

    /// Returns the settings for forwarding requests through the proxy, or `None` if requests to the endpoint use a
    /// tunnel. Plain HTTP uses no tunnel, because most proxies allow tunnels only to port 443.
    pub(crate) fn forwarding(&self, endpoint: &Endpoint) -> Option<ForwardTarget> {
        (!endpoint.is_https).then(|| ForwardTarget {
            origin: format!("http://{}", String::from_utf8_lossy(endpoint.host.as_bytes())),
            authorization: self.intercept.basic_auth().cloned(),
        })
    }
}

/// The origin and the credentials that a proxy needs to forward a plain HTTP request.
#[derive(Debug)]
pub(crate) struct ForwardTarget {
    origin: String,
    authorization: Option<HeaderValue>,
}

impl ForwardTarget {
    /// Rewrites a request's target to an absolute URL, and adds the proxy credentials.
    pub(crate) fn address<B>(&self, request: &mut Request<B>) -> io::Result<()> {
        let url = format!("{}{}", self.origin, request.uri());
        *request.uri_mut() = url.parse().map_err(io::Error::other)?;
        if let Some(authorization) = &self.authorization {
            request
                .headers_mut()
                .insert(PROXY_AUTHORIZATION, authorization.clone());
        }
        Ok(())
    }
}

/// Returns the error for the status 407. Another attempt would fail too, so the kind is `InvalidData`.
pub(crate) fn authentication_required() -> io::Error {
    let status = StatusCode::PROXY_AUTHENTICATION_REQUIRED;
    io::Error::new(ErrorKind::InvalidData, format!("the proxy answers {status}"))
}

fn not_reachable(error: &dyn std::error::Error) -> io::Error {
    io::Error::other(format!("the proxy is not reachable: {}", full_text(error)))
}

/// Converts a tunnel's error. [`Tunnel`] reports no status except 407, so every other failure can be retried.
fn tunnel_failure(error: TunnelError) -> io::Error {
    if let TunnelError::ConnectFailed(cause) = &error {
        not_reachable(&**cause)
    } else if matches!(error, TunnelError::ProxyAuthRequired) {
        authentication_required()
    } else {
        io::Error::other(format!("the proxy did not open a tunnel: {}", full_text(&error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(variables: &[(&str, &str)]) -> Result<Proxy, String> {
        Proxy::from_variables(|name| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn no_proxy_takes_domains_addresses_networks_and_ports() {
        for (list, url, is_direct) in [
            ("", "https://s3.example.com", false),
            ("*", "https://192.0.2.1", true),
            ("a.test, Example.COM", "https://S3.example.com", true),
            (".example.com", "https://example.com", true),
            ("*.example.com", "https://s3.example.com", true),
            ("*example.com", "https://s3.example.com", true),
            ("ample.com", "https://example.com", false),
            ("example.com:443", "https://example.com", true),
            ("example.com:443", "https://example.com:9000", false),
            ("192.0.2.0/24", "http://192.0.2.7:9000", true),
            ("192.0.2.7:9000", "http://192.0.2.7:9000", true),
            ("2.7", "http://192.0.2.7", false),
            ("[2001:db8::1]:443", "https://[2001:db8::1]", true),
            ("2001:db8::1:443", "https://[2001:db8::1]", false),
            ("2001:db8::/32", "https://[2001:db8::1]", true),
            ("", "http://localhost:8080", true),
            ("", "http://[::1]:8080", true),
        ] {
            for name in ["NO_PROXY", "no_proxy"] {
                let proxy = proxy(&[("HOLDFAST_PROXY", "proxy.example:3128"), (name, list)]).unwrap();
                let server = proxy.server_for(&url.parse().unwrap());
                assert_eq!(server.is_none(), is_direct, "{url} with {list:?}");
            }
        }
    }

    #[test]
    fn a_url_that_cannot_be_followed_is_refused_without_its_password() {
        for url in [
            "socks5://u:hunter2@p:1080",
            "https://u:hunter2@p",
            "http://u:hunter2@",
            "http://u:hunter2",
            "http://u:hunter2@x@p:3128",
            "http://u:@hunter2@p:3128",
            "u:hunter2@x@p:3128",
            "http://u:12#hunter2@p:3128",
            "http://u:12?hunter2@p:3128",
            "http://u:12/hunter2@p:3128",
            "http://p/proxy.pac",
        ] {
            let error = proxy(&[("HOLDFAST_PROXY", url)]).unwrap_err();
            assert!(error.contains("percent-encoded"), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
