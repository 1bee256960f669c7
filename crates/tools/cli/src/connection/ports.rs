//! Discovers a server's control port from its data port, and the reverse.
//!
//! `/health` reports both ports as the server has bound them. Behind mapped ports, a tunnel or a proxy, a different
//! server may listen at a reported address. A reported address therefore receives only `GET /health` until it is
//! confirmed to be the same process.

use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use client::{Endpoint, Method};
use serde::Deserialize;
use serde_json::Value;

use crate::connection::access::{Access, CONTROL_VARIABLE};
use crate::connection::control::call_within;
use crate::connection::request::Answer;
use crate::invocation::failure::{Failure, Kind};

/// Timeout for an address that the server reported and the user did not choose, because a firewall may silently drop
/// the packets.
const REPORTED_ADDRESS_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of times that two addresses are polled for a common process id. Several polls are needed behind a
/// load balancer, where instances respond in turn.
const POLLS_MAX: usize = 16;

/// The code of the failure for a server that has no control port at all.
pub(crate) const NO_ADMIN_API: &str = "no_admin_api";
/// Failure code for a configured or reported address that does not lead to the expected port.
const WRONG_PORT: &str = "wrong_port";

impl Failure {
    /// Returns whether the user can fix this failure by naming the ports explicitly.
    pub(crate) fn is_about_ports(&self) -> bool {
        [NO_ADMIN_API, WRONG_PORT].contains(&self.code())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Port {
    Sqs,
    Control,
}

impl Port {
    /// Returns the port's field name in `/health`.
    const fn field(self) -> &'static str {
        match self {
            Self::Sqs => "sqs",
            Self::Control => "control",
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Sqs => "data port",
            Self::Control => "control port",
        }
    }
}

/// The `/health` response from one address.
struct Health<'a> {
    url: &'a Endpoint,
    document: HealthDocument,
    timeout: Duration,
}

/// The fields of `/health`. Other SQS servers lack all fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct HealthDocument {
    sqs: Option<String>,
    control: Option<String>,
    /// The port that served this response.
    port: Option<String>,
    process_id: Option<String>,
}

/// Returns the URL of the control port. If none was configured, discovers the port through `/health` and verifies the
/// result.
pub(crate) fn control(access: &Access, timeout: Duration) -> Result<Endpoint, Failure> {
    let named = access.control.as_ref().unwrap_or(&access.endpoint);
    let health = Health::fetch(named, timeout)?;

    if access.control.is_some() && health.reports_port(Port::Sqs) {
        let what = format!("{named} is not a control port");
        let hint = "give the data port as --endpoint, and the control port as --control-endpoint";
        return Err(
            Failure::new(Kind::Usage, what, "it is the data port of a server", hint)
                .with_code(WRONG_PORT, None),
        );
    }

    if access.is_control_inherited
        && named.address != access.endpoint.address
        && is_one_process(&access.endpoint, named) == Some(false)
    {
        return Err(Failure::new(
            Kind::Precondition,
            format!("{named} is not the control port of {}", access.endpoint),
            format!(
                "different processes answer there; {CONTROL_VARIABLE} may be left over from another server"
            ),
            "unset it; for two nodes of one cluster, use --control-endpoint or a context",
        )
        .with_code(WRONG_PORT, None));
    }

    if access.control.is_some() || health.is_control_port() {
        return Ok(named.clone());
    }

    let found = health.find(Port::Control, access)?;
    found.ok_or_else(|| {
        let cause = "its /health does not report a control port";
        let hint = "name the control port of a Holdfast server with --control-endpoint";
        Failure::new(Kind::Failed, format!("{named} has no admin API"), cause, hint)
            .with_code(NO_ADMIN_API, None)
    })
}

/// Returns the URL of the data port if the configured endpoint is a control port, and `None` otherwise. An unresponsive
/// server is not an error, because it may not have been started yet.
pub(crate) fn sqs(access: &Access, timeout: Duration) -> Result<Option<Endpoint>, Failure> {
    match Health::fetch(&access.endpoint, timeout) {
        Ok(health) if health.is_control_port() => health.find(Port::Sqs, access),
        Ok(_) | Err(_) => Ok(None),
    }
}

/// Returns whether the same process serves both addresses, or `None` if either address does not report a process id.
pub(crate) fn is_one_process(one: &Endpoint, other: &Endpoint) -> Option<bool> {
    let [one, other] = [one, other].map(|url| Health::fetch(url, REPORTED_ADDRESS_TIMEOUT).ok());
    let one = one?;
    let other = other?;
    one.process_id().and(other.process_id())?;
    Some(one.shares_process_with(&other))
}

/// Returns whether two URLs name the same port on the same machine.
pub(crate) fn is_same_address(one: &Endpoint, other: &Endpoint) -> bool {
    let resolve = |url: &Endpoint| -> Vec<SocketAddr> {
        let addresses = url.address.to_socket_addrs();
        addresses.map(Iterator::collect).unwrap_or_default()
    };
    let overlap = || {
        let others = resolve(other);
        resolve(one).iter().any(|address| others.contains(address))
    };
    one.address == other.address || one.address.1 == other.address.1 && overlap()
}

impl<'a> Health<'a> {
    /// Fetches `/health`, which the server does not queue behind other unauthenticated requests. An HTTP error status
    /// yields an empty document, because other SQS servers have no such page.
    fn fetch(url: &'a Endpoint, timeout: Duration) -> Result<Self, Failure> {
        let get = |path| call_within(timeout, url, Method::Get, path, None);
        let document = match get("/health") {
            // A server that replaces ElasticMQ responds with plain `OK` at `/health`.
            Ok(Value::Null) => get("/healthz").unwrap_or_default(),
            Ok(document) => document,
            Err(failure) if failure.document.is_none() => return Err(failure),
            Err(_) => Value::Null,
        };
        Ok(Self {
            url,
            document: Answer::or_default(document).reply,
            timeout,
        })
    }

    fn process_id(&self) -> Option<String> {
        self.document.process_id.clone()
    }

    fn address_of(&self, port: Port) -> Option<Endpoint> {
        let address = match port {
            Port::Sqs => &self.document.sqs,
            Port::Control => &self.document.control,
        };
        address.as_ref()?.parse().ok()
    }

    fn reports_port(&self, port: Port) -> bool {
        self.document.port.as_deref() == Some(port.field())
    }

    fn is_control_port(&self) -> bool {
        self.reports_port(Port::Control)
    }

    /// Returns the verified URL of this server's data or control port, as selected by `port`. Returns `None` if the
    /// server reports no address for that port.
    fn find(&self, port: Port, access: &Access) -> Result<Option<Endpoint>, Failure> {
        let Some(reported) = self.address_of(port) else {
            return Ok(None);
        };
        if self.process_id().is_none() {
            return Err(Failure::new(
                Kind::Precondition,
                format!("cannot use the server at {}", self.url),
                "its /health does not identify its process",
                "upgrade the server to the version of this command",
            ));
        }

        let Err((kind, problem)) = self.check(port, &reported) else {
            return Ok(Some(reported));
        };

        if let Some(candidate) = access
            .candidate
            .as_ref()
            .filter(|url| self.check(port, url).is_ok())
        {
            return Ok(Some(candidate.clone()));
        }

        let named = self.url;
        let name = port.name();
        let both = match port {
            Port::Sqs => format!("--endpoint URL --control-endpoint {named}"),
            Port::Control => format!("--endpoint {named} --control-endpoint URL"),
        };
        Err(Failure::new(
            kind,
            format!("cannot find the {name} of {named}: its ports seem to be mapped"),
            format!("it reports its {name} as {reported}, but {problem}"),
            format!(
                "name both ports as you reach them: {both}; or set HOLDFAST_ENDPOINT and HOLDFAST_CONTROL_ENDPOINT, or save \
                 both in a context"
            ),
        ).with_code(WRONG_PORT, None))
    }

    /// Verifies that `url` leads to the same server as `self`, and to the kind of port (data or control) that `port`
    /// selects.
    fn check(&self, port: Port, url: &Endpoint) -> Result<(), (Kind, String)> {
        let there = Health::fetch(url, self.timeout.min(REPORTED_ADDRESS_TIMEOUT));
        let there = there.map_err(|failure| {
            (
                Kind::Unavailable,
                format!("nothing answers there: {}", failure.cause),
            )
        })?;

        let problem = if there.process_id().is_none() || !self.shares_process_with(&there) {
            "another server answers there"
        } else if there.is_control_port() != (port == Port::Control) {
            "its other port answers there"
        } else {
            return Ok(());
        };
        Err((Kind::Precondition, problem.to_owned()))
    }

    fn shares_process_with(&self, other: &Health<'_>) -> bool {
        let again = |health: &Health<'_>| Health::fetch(health.url, health.timeout).ok()?.process_id();
        let mut ours = self.process_id().into_iter().collect::<Vec<_>>();
        let mut theirs = other.process_id().into_iter().collect::<Vec<_>>();

        for _ in 0..POLLS_MAX {
            if ours.iter().any(|id| theirs.contains(id)) {
                return true;
            }
            let (Some(our), Some(their)) = (again(self), again(other)) else {
                return false;
            };
            ours.push(our);
            theirs.push(their);
        }
        false
    }
}
