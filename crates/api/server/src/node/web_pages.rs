//! Rejects requests from foreign web pages on a server that requires no credentials.
//!
//! Any page that a developer opens can make the browser send requests to this machine, also under the page's own domain
//! name (DNS rebinding). Browsers reveal the page in the `Origin` header, and the name in the `Host` header.

use std::net::IpAddr;

use admin_api::{AdminAnswer, AdminError, answer};
use axum::extract::Request;
use axum::http::header::{HOST, ORIGIN, USER_AGENT};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::middleware::Next;
use axum::response::Response;

use crate::net::Origin;

/// Domain suffixes that cannot be registered on the Internet.
const PRIVATE: [&str; 5] = [".localhost", ".local", ".internal", ".test", ".home.arpa"];

/// Returns whether an `Origin` header names a host that [`is_private`] accepts.
pub(crate) fn is_private_origin(origin: &str) -> bool {
    origin.split_once("://").is_some_and(|(_, host)| is_private(host))
}

/// Returns whether a request comes from a foreign web page: by its `Origin`, by `Sec-Fetch-Site` for requests without
/// an origin such as images, or by a public name in `Host`. Clients other than browsers may use any host name.
pub(crate) fn is_foreign<'a>(header: impl Fn(&str) -> Option<&'a str>) -> bool {
    header("origin").is_some_and(|page| !is_private_origin(page))
        || header("sec-fetch-site").is_some_and(|site| site == "cross-site")
        || is_browser(header("user-agent")) && header("host").is_some_and(|host| !is_private(host))
}

/// Returns whether a host, with an optional port, is a private address or a name that cannot be registered publicly.
fn is_private(host: &str) -> bool {
    let name = name_of(host);
    match name.parse::<IpAddr>() {
        Ok(address) => is_private_address(address),
        Err(_) => !name.contains('.') || PRIVATE.iter().any(|end| name.ends_with(end)),
    }
}

fn is_private_address(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let is_in_private_range = match address {
        IpAddr::V4(address) => address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_unique_local() || address.is_unicast_link_local(),
    };
    // The unspecified address leads to this machine.
    is_in_private_range || address.is_loopback() || address.is_unspecified()
}

/// Returns a host in lower case, without its port, brackets or final dot.
fn name_of(host: &str) -> String {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    name.trim_end_matches('.').to_ascii_lowercase()
}

fn is_browser(user_agent: Option<&str>) -> bool {
    user_agent.is_some_and(|agent| agent.starts_with("Mozilla/"))
}

fn comes_from_near(headers: &HeaderMap) -> bool {
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?."));
    // Clients other than browsers may reach the server at any address, because DNS rebinding needs a name.
    let is_allowed_host = |host: &str| {
        is_private(host) || !is_browser(text(USER_AGENT)) && name_of(host).parse::<IpAddr>().is_ok()
    };
    text(ORIGIN).is_none_or(is_private_origin) && text(HOST).is_none_or(is_allowed_host)
}

/// Middleware that rejects requests from foreign web pages on the control port.
pub(crate) async fn reject_foreign(request: Request, next: Next) -> Response {
    // Check both the `Host` header and the forwarded host, because a web page can send forwarded headers too.
    let forwarded = request.extensions().get::<Origin>();
    let forwarded = forwarded.and_then(|origin| origin.host.as_deref());
    let is_allowed = comes_from_near(request.headers()) && forwarded.is_none_or(is_private);
    if is_allowed {
        return next.run(request).await;
    }

    let error = AdminError {
        code: "forbidden",
        message: "web pages of other sites cannot use this server".to_owned(),
        cause:
            "with --dev, the server checks no credentials, so it only serves pages of this machine or network"
                .to_owned(),
        hint: "use http://127.0.0.1, or start the server with admin.token instead of --dev".to_owned(),
        retryable: false,
    };
    answer(AdminAnswer::refused(StatusCode::FORBIDDEN, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_a_stranger_can_own_are_told_from_private_ones() {
        for host in [
            "localhost:4101",
            "127.0.0.1:4101",
            "[::1]:4101",
            "holdfast",
            "host.docker.internal:4101",
            "a.LOCALHOST.",
            "10.0.0.7",
            "172.16.0.7",
            "192.168.1.7:3000",
            "0.0.0.0:4101",
            "[fd00::7]",
        ] {
            assert!(is_private(host), "{host}");
        }
        for host in [
            "evil.example:4101",
            "127.0.0.1.evil.example",
            "localhost.evil.example",
            "[x.example]",
            "evil.example.",
            "203.0.113.9",
            "172.32.0.7",
            "[2001:db8::9]:80",
            "[::ffff:cb00:7109]",
        ] {
            assert!(!is_private(host), "{host}");
        }
        let asks = |headers: &[(&str, &'static str)]| {
            is_foreign(|name| {
                headers
                    .iter()
                    .find(|(known, _)| *known == name)
                    .map(|(_, text)| *text)
            })
        };
        let browser = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64)");
        assert!(asks(&[
            browser,
            ("host", "127.0.0.1:4100"),
            ("sec-fetch-site", "cross-site")
        ]));
        assert!(asks(&[browser, ("host", "evil.example:4100")]));
        assert!(!asks(&[
            browser,
            ("host", "127.0.0.1:4100"),
            ("sec-fetch-site", "none")
        ]));
        assert!(!asks(&[
            ("user-agent", "aws-sdk-rust/1"),
            ("host", "sqs.corp.example")
        ]));
        assert!(
            is_private_origin("http://localhost:3000")
                && !is_private_origin("https://evil.example")
                && !is_private_origin("null")
        );
    }
}
