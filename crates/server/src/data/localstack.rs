//! LocalStack's own pages, and its answers to web pages that call the APIs.

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use api_core::{LOCALSTACK_DOMAIN, Request};
use http::StatusCode;
use serde::Serialize;
use serde_json::json;
use serde_json::ser::{Formatter, Serializer};

use super::own_page::OwnPage;
use crate::node::{Health, PROCESS_ID};

/// The release whose behaviour is followed. Clients choose features by it.
const VERSION: &str = "4.14.0";
const EDITION: &str = "community";
/// Headers of answers that SDKs read.
const EXPOSED: &str =
    "x-amzn-requestid, x-amzn-query-error, x-amzn-errortype, x-holdfast-reason, retry-after, date";

/// What LocalStack's pages know.
#[derive(Debug)]
pub(crate) struct LocalStack {
    /// Origins that may call beside those of this machine; `*` is any.
    origins: Vec<String>,
    started: Instant,
    is_sqs_running: AtomicBool,
    is_sns_running: AtomicBool,
}

#[derive(Serialize)]
struct HealthPage {
    services: Services,
    edition: &'static str,
    version: &'static str,
}

#[derive(Serialize)]
struct Services {
    sqs: &'static str,
    sns: &'static str,
}

impl LocalStack {
    pub(crate) fn new(origins: Vec<String>) -> Self {
        Self {
            origins,
            started: Instant::now(),
            is_sqs_running: AtomicBool::new(false),
            is_sns_running: AtomicBool::new(false),
        }
    }

    /// Takes note of a call, by the label of its action.
    pub(crate) fn note(&self, action: &str) {
        if sqs_api::ACTIONS.contains(&action) {
            self.is_sqs_running.store(true, Relaxed);
        } else if action.starts_with("sns:") {
            self.is_sns_running.store(true, Relaxed);
        }
    }

    /// Answers a request for one of the pages, or a browser's preflight request.
    pub(crate) fn page(&self, request: &Request<'_>, health: &Health) -> Option<OwnPage> {
        if request.method == "OPTIONS" && request.headers.contains("access-control-request-method") {
            return self.allowed_origin(request).map(|_| preflight(request));
        }
        let page = request.path.strip_prefix("/_localstack/");
        let page = page.filter(|_| matches!(request.method, "GET" | "HEAD"))?;
        let document = match page.trim_end_matches('/') {
            "health" => match health.ready() {
                (StatusCode::OK, _) => Some(self.health()),
                not_ready => return Some(OwnPage::json(not_ready)),
            },
            "info" => Some(self.info(health)),
            "init" => health.scripts.document(None).map(spaced),
            other => (other.strip_prefix("init/"))
                .and_then(|stage| health.scripts.document(Some(stage)).map(spaced)),
        };
        Some(OwnPage::json(match document {
            Some(document) => (StatusCode::OK, document),
            None => {
                let error = "Holdfast has only health, info, init and init/STAGE below /_localstack";
                (StatusCode::NOT_FOUND, spaced(json!({ "error": error })))
            }
        }))
    }

    /// Returns the origin of the web page that asks, if it may.
    pub(crate) fn allowed_origin<'a>(&self, request: &Request<'a>) -> Option<&'a str> {
        let origin = request.headers.text("origin")?;
        let is_listed = |listed: &String| listed == "*" || listed.trim_end_matches('/') == origin;
        let is_local = origin
            .split_once("://")
            .is_some_and(|(_, host)| is_this_machine(host));
        (is_local || self.origins.iter().any(is_listed)).then_some(origin)
    }

    /// Returns the headers that let such a page read the answer.
    pub(crate) fn cors_headers(&self, request: &Request<'_>) -> Vec<(&'static str, String)> {
        let headers = self.allowed_origin(request).map(|origin| {
            [
                ("access-control-allow-origin", origin),
                ("access-control-allow-credentials", "true"),
                ("access-control-expose-headers", EXPOSED),
                ("vary", "origin"),
            ]
        });
        let headers = headers.into_iter().flatten();
        headers.map(|(name, value)| (name, value.to_owned())).collect()
    }

    fn health(&self) -> String {
        let state = |is_running: &AtomicBool| {
            if is_running.load(Relaxed) {
                "running"
            } else {
                "available"
            }
        };
        spaced(HealthPage {
            services: Services {
                sqs: state(&self.is_sqs_running),
                sns: state(&self.is_sns_running),
            },
            edition: EDITION,
            version: VERSION,
        })
    }

    fn info(&self, health: &Health) -> String {
        let now = health.broker.wall_now().to_rfc3339();
        spaced(json!({
            "version": VERSION,
            "holdfast_version": env!("CARGO_PKG_VERSION"),
            "edition": EDITION,
            "is_license_activated": false,
            "session_id": *PROCESS_ID,
            "system": std::env::consts::OS,
            "server_time_utc": now.get(.."2000-01-01T00:00:00".len()),
            "uptime": self.started.elapsed().as_secs(),
        }))
    }
}

/// Whether a host, perhaps with a port, always leads to the machine that asks.
pub(crate) fn is_this_machine(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let name = name.unwrap_or_default().to_ascii_lowercase();
    let is_below =
        |domain| (name.strip_suffix(domain)).is_some_and(|rest: &str| rest.is_empty() || rest.ends_with('.'));
    name.parse().is_ok_and(|address: IpAddr| address.is_loopback())
        || is_below("localhost")
        || is_below(LOCALSTACK_DOMAIN)
}

fn preflight(request: &Request<'_>) -> OwnPage {
    let asked = request.headers.text("access-control-request-headers");
    let headers = [
        ("access-control-allow-methods", "GET, HEAD, POST, PUT, DELETE"),
        ("access-control-allow-headers", asked.unwrap_or_default()),
        ("access-control-allow-private-network", "true"),
    ];
    OwnPage {
        headers: headers.map(|(name, value)| (name, value.to_owned())).into(),
        ..OwnPage::json((StatusCode::NO_CONTENT, String::new()))
    }
}

/// Writes JSON with a blank after each colon and comma: scripts search for `"sqs": "running"`.
fn spaced(document: impl Serialize) -> String {
    let mut text = Vec::new();
    let written = document.serialize(&mut Serializer::with_formatter(&mut text, Spaced));
    written.expect("the documents have only texts as keys");
    String::from_utf8(text).expect("JSON is UTF-8")
}

struct Spaced;

impl Formatter for Spaced {
    fn begin_array_value<W: ?Sized + io::Write>(&mut self, writer: &mut W, is_first: bool) -> io::Result<()> {
        writer.write_all(if is_first { b"" } else { b", " })
    }

    fn begin_object_key<W: ?Sized + io::Write>(&mut self, writer: &mut W, is_first: bool) -> io::Result<()> {
        self.begin_array_value(writer, is_first)
    }

    fn begin_object_value<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        writer.write_all(b": ")
    }
}
