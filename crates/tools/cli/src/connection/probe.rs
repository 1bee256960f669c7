//! Fetches a server's pages: health, readiness and metrics.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use client::Endpoint;
use http::{HeaderMap, Request, StatusCode, header};
use http_body_util::Full;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::invocation::failure::{Failure, Kind, advised};

/// The hint for a server that does not respond.
pub(crate) const NO_ANSWER: &str =
    "start a server with `holdfast serve --dev`, or set --endpoint to a running one";
/// Timeout for fetching a page.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The response to a request for a page.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) status: StatusCode,
    /// The server's time, from the `Date` header.
    pub(crate) date: Option<SystemTime>,
    body: Bytes,
}

/// Fetches the page `name` relative to `url`. Any HTTP status counts as success.
pub(crate) fn get(url: &Endpoint, name: &str) -> Result<Page, Failure> {
    get_as(url, name, None)
}

/// Works like [`get`], with an operator token.
pub(crate) fn get_as(url: &Endpoint, name: &str, token: Option<&str>) -> Result<Page, Failure> {
    let unavailable = |cause: String| {
        let (cause, hint) = advised(&cause, NO_ANSWER);
        Failure::new(Kind::Unavailable, format!("{url} does not answer"), cause, hint)
    };

    let mut request = Request::get(url.below(name)).header(header::HOST, &url.host);
    if let Some(token) = token {
        request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
    }
    let request = request.body(Full::default()).map_err(|error| {
        let hint = "set HOLDFAST_ADMIN_TOKEN to an operator token";
        Failure::new(
            Kind::Usage,
            "the token cannot be sent in a header",
            error.to_string(),
            hint,
        )
    })?;
    let response = client::ask(url, request, PROBE_TIMEOUT).map_err(unavailable)?;

    let date =
        |headers: &HeaderMap| httpdate::parse_http_date(headers.get(header::DATE)?.to_str().ok()?).ok();
    Ok(Page {
        status: response.status(),
        date: date(response.headers()),
        body: response.into_body(),
    })
}

impl Page {
    /// Parses the page as JSON, or returns the default value if parsing fails.
    pub(crate) fn document<T: DeserializeOwned + Default>(&self) -> T {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    /// Returns the value of a metric without labels.
    pub(crate) fn metric(&self, name: &str) -> Option<f64> {
        let text = std::str::from_utf8(&self.body).ok()?;
        let mut values = text
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        values.next()?.trim().parse().ok()
    }

    /// Returns the value of the only label of an info-style metric.
    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        let text = std::str::from_utf8(&self.body).ok()?;
        let mut labels = text
            .lines()
            .filter_map(|line| line.strip_prefix(name)?.strip_prefix('{'));
        labels.next()?.split('"').nth(1)
    }
}

/// The `/ready` document: whether a server can serve requests, and if not, why. Other programs that respond at that
/// path have none of these fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Readiness {
    pub(crate) status: Option<String>,
    pub(crate) durability: Option<String>,
    pub(crate) reason: Option<String>,
    /// The runbook section that covers this cluster node's problem.
    pub(crate) runbook: Option<String>,
    /// A description of the data that a Redis failure can lose.
    pub(crate) promise: Option<String>,
    pub(crate) redis: Option<RedisWarnings>,
    pub(crate) unavailable_partitions: Vec<u32>,
}

/// The warnings of all Redis shards.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RedisWarnings {
    pub(crate) warnings: Vec<String>,
}

impl Readiness {
    pub(crate) fn has_status(&self, status: &str) -> bool {
        self.status.as_deref() == Some(status)
    }

    /// Returns whether the server is a standby, which serves requests but reports itself as not ready to load
    /// balancers.
    pub(crate) fn is_standby(&self) -> bool {
        self.has_status("standby")
    }

    pub(crate) fn is_over_redis(&self) -> bool {
        self.durability.as_deref() == Some("redis")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_found_by_their_whole_name() {
        let page = Page {
            status: StatusCode::OK,
            date: None,
            body: "# HELP a b\nfree_total 1\nfree 2.5e9\ninfo{version=\"1.2\"} 1\n".into(),
        };
        assert_eq!(page.metric("free"), Some(2.5e9));
        assert_eq!(page.metric("fre"), None);
        assert_eq!(page.label("info"), Some("1.2"));
    }
}
