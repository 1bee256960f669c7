//! Server checks that need no operator token. The checks run in order, because later checks depend on earlier results.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, SystemTime};

use admin_model::findings::{FindingCode as Code, LinkFault};
use client::Action;
use http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use types::Reason;

use super::check::{Check, Level, Scope};
use super::machine::sdk;
use super::version;
use crate::connection::access::Access;
use crate::connection::probe::{self, Page, Readiness};
use crate::connection::session::{Session, SessionOptions};
use crate::connection::{outage, ports};
use crate::invocation::failure::{Failure, Kind};

/// Clock skew above which `doctor` prints a warning.
const SKEW_WARNING: Duration = Duration::from_secs(5);
/// Clock skew above which signatures are rejected.
const SKEW_MAX: Duration = Duration::from_secs(900);
/// Timeout of the test request. Longer than the time that a node waits for a leader before rejecting a request.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// Results of probing a reachable server.
pub(super) struct ProbedServer {
    pub(super) serves: bool,
    pub(super) metrics: Option<Page>,
}

/// The other nodes, as reported by `/api/cluster/status`. A single server sends none of the fields.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Peers {
    peers: Vec<Peer>,
    has_lost_majority: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Peer {
    address: Option<String>,
    reachable: Option<bool>,
    link_fault: Option<LinkFault>,
}

/// Probes the server and appends the results to `checks`. Returns early with the failed check if the server or its data
/// port cannot be reached, because all further checks would fail too.
pub(super) fn server(
    access: &Access,
    common: &SessionOptions,
    feature_level: u32,
    checks: &mut Vec<Check>,
) -> Result<ProbedServer, Box<Check>> {
    let health = match probe::get(&access.endpoint, "health") {
        Ok(page) if page.status == StatusCode::OK => page,
        Ok(page) => {
            let cause = format!("GET /health returned {}", page.status);
            let hint = "set --endpoint to either port of a server";
            let what = format!("{} is not a Holdfast server", access.endpoint);
            let failure = Failure::new(Kind::Failed, what, cause, hint);
            return Err(Check::failure("server", &failure).into());
        }
        Err(failure) => return Err(Check::failure("server", &failure).into()),
    };

    let endpoint = &access.endpoint;
    let origin = &access.origin;
    checks.push(Check::ok(
        "server",
        format!("{endpoint} is reachable (from {origin})"),
    ));
    checks.extend(health.date.map(|date| clock(date, SystemTime::now())));

    let sqs = match ports::sqs(access, probe::PROBE_TIMEOUT) {
        Ok(sqs) => sqs,
        Err(failure) => {
            // A hung disk can also make the data port unresponsive. Only `/ready` distinguishes that from a wrong port
            // mapping.
            checks.extend(probe::get(endpoint, "ready").map(|page| ready(&page, &Peers::default(), &Ok(()))));
            return Err(Check::failure("ports", &failure).into());
        }
    };

    checks.extend(control_port(access));
    checks.extend(sdk(endpoint, sqs));

    let called = call(common);
    let serves = !called.as_ref().is_err_and(is_outage);

    if let Ok(page) = probe::get(endpoint, "ready") {
        let cluster = probe::get(endpoint, "api/cluster/status").map(|page| page.document());
        let cluster: Peers = cluster.unwrap_or_default();
        checks.push(
            ready(&page, &cluster, &called).covering(explained_by_ready(&page, serves), &Scope::Probed),
        );
        checks.extend(nodes(&cluster));
        checks.extend(partitions(&page));
        checks.push(durability(&page).covering(&[Code::WeakDurability], &Scope::Probed));
    }

    let metrics = crate::diagnosis::check::metrics(access).ok();
    if let Some(number) = metrics
        .as_ref()
        .and_then(|page| page.label("holdfast_build_info"))
    {
        let level = serves.then(|| version::supported_level(common)).flatten();
        checks.push(version::compare(number, level, feature_level));
    }

    checks.extend(credentials(access, &called));
    Ok(ProbedServer { serves, metrics })
}

/// Sends a `ListQueues` request as a normal client would. If this request finds the server unavailable, the `ready`
/// check fails even if `/ready` reports success.
fn call(common: &SessionOptions) -> Result<(), Failure> {
    let common = common.clone();
    let what = "the server refuses this client";
    let (answer, answered) = mpsc::channel();

    // If the call hangs, its thread ends with the process.
    thread::spawn(move || {
        let list = |mut session: Session| session.call(what, Action::ListQueues, &json!({ "MaxResults": 1 }));
        answer.send(Session::open(&common).and_then(list).map(drop))
    });

    answered.recv_timeout(CALL_TIMEOUT).unwrap_or_else(|_| {
        let cause = format!("no answer within {} s", CALL_TIMEOUT.as_secs());
        Err(Failure::new(Kind::Unavailable, what, cause, probe::NO_ANSWER))
    })
}

/// Returns whether the request failed because the server is unavailable, and not because the account is throttled.
fn is_outage(failure: &Failure) -> bool {
    failure.kind == Kind::Unavailable && failure.code() != "RequestThrottled"
}

/// Checks that operator commands can reach this server. A problem is only a warning, because clients do not need the
/// control port.
fn control_port(access: &Access) -> Option<Check> {
    match ports::control(access, probe::PROBE_TIMEOUT) {
        Err(failure) => Some(Check::failure("ports", &failure).at(Level::Warning)),
        Ok(control)
            if access.control.is_some()
                && ports::is_one_process(&access.endpoint, &control) == Some(false) =>
        {
            let found = format!(
                "{} and {control} are ports of different processes",
                access.endpoint
            );
            let next = "check --control-endpoint, unless both belong to one cluster or one Redis";
            Some(Check::warning("ports", found, next))
        }
        Ok(_) => None,
    }
}

fn clock(server: SystemTime, here: SystemTime) -> Check {
    let apart = server
        .duration_since(here)
        .unwrap_or_else(|error| error.duration());
    let found = format!("client and server clocks differ by {} s", apart.as_secs());
    let next = "synchronize both with NTP: a signature is valid for 15 minutes";
    match apart {
        apart if apart <= SKEW_WARNING => Check::ok("clock", found),
        apart if apart <= SKEW_MAX => Check::warning("clock", found, next),
        _ => Check::failed("clock", found, next),
    }
}

fn ready(page: &Page, cluster: &Peers, called: &Result<(), Failure>) -> Check {
    let ready: Readiness = page.document();
    let status = ready.status.as_deref().unwrap_or_default();
    let reason = ready.reason.as_deref().unwrap_or_default();
    let says = [status, reason].join(": ");
    let says = says.trim_end_matches(": ");

    let is_redis = ready.is_over_redis();
    let is_partial = serves_in_part(page);
    let of_cluster = cluster_advice(&ready, cluster);
    let next = match status {
        _ if is_partial => outage::HINT,
        "draining" => "it was drained: restart it when maintenance is over",
        "stalled" => "look for a disk that hangs or is overloaded: dmesg, iostat -x 1",
        "recovering" if !is_redis => "wait for recovery to finish",
        _ if is_redis => "do not restart it; see `holdfast redis status` and `holdfast docs runbooks redis`",
        _ => &of_cluster,
    };

    match called {
        Err(failure) if is_outage(failure) && is_partial => Check::failed(
            "ready",
            format!(
                "the server serves other accounts, but not this client: {}",
                failure.cause
            ),
            next,
        ),
        Err(failure) if is_outage(failure) => Check::failed(
            "ready",
            format!("the server does not serve requests ({says}): {}", failure.cause),
            next,
        ),
        Ok(()) | Err(_) if ready.is_standby() => Check::ok("ready", "the instance is serving as a standby"),
        Ok(()) | Err(_) if page.status != StatusCode::OK => {
            Check::failed("ready", format!("the server is not ready: {says}"), next)
        }
        Ok(()) | Err(_) => match reason {
            "" => Check::ok("ready", "the server is ready"),
            reason => Check::warning(
                "ready",
                format!("the server is ready, but {reason}"),
                if is_partial || ready.runbook.is_some() {
                    next
                } else if is_redis {
                    "find the longest queues: holdfast status"
                } else {
                    "free some disk space: holdfast check disk"
                },
            ),
        },
    }
}

/// Returns advice for a node that is not ready. Cluster recovery can lose messages, so it is suggested only if the
/// majority is lost.
fn cluster_advice(ready: &Readiness, cluster: &Peers) -> String {
    if cluster.has_lost_majority && ready.has_status("no leader") {
        return "start the missing nodes; if a majority is lost for good, keep this node's directory and see \
                `holdfast cluster recover --help` and `holdfast docs disaster-recovery`"
            .to_owned();
    }

    // A newer server may name a runbook section that this binary does not have.
    let mut sections = Code::ALL.iter().map(|code| code.alert_and_runbook().1);
    match sections.find(|section| ready.runbook.as_deref() == Some(section)) {
        Some(section) => format!("holdfast docs runbooks {section}"),
        None => "wait, or check its log and `holdfast cluster status URL`".to_owned(),
    }
}

/// Returns the codes of the findings that the `ready` check already reports.
fn explained_by_ready(page: &Page, serves: bool) -> &'static [Code] {
    let ready: Readiness = page.document();
    match ready.status.as_deref() {
        _ if serves_in_part(page) => &[],
        Some("stalled") => &[Code::SlowDisk],
        Some("disk full") => &[Code::DiskFull],
        _ if !serves || page.status != StatusCode::OK => &[
            Code::NoLeader,
            Code::RedisDown,
            Code::NodeBehind,
            Code::NodeDown,
            Code::NodeRemoved,
        ],
        // A ready server reports low disk space as its reason, unless the server uses Redis or names a runbook. In
        // those two cases, the `ready` check does not cover the disk findings.
        _ if ready.is_over_redis() || ready.runbook.is_some() => &[],
        _ => &[Code::DiskFull, Code::DiskLow],
    }
}

/// Returns whether some partitions are unavailable while the others still serve requests.
fn serves_in_part(page: &Page) -> bool {
    let ready: Readiness = page.document();
    let serves = page.status == StatusCode::OK || ready.is_standby();
    serves && !ready.unavailable_partitions.is_empty()
}

/// Returns a warning if the probed node cannot reach some of the other cluster nodes.
fn nodes(cluster: &Peers) -> Option<Check> {
    let away = cluster.peers.iter().filter(|peer| peer.reachable == Some(false));
    let away: Vec<(&str, LinkFault)> = away
        .filter_map(|peer| {
            let fault = peer.link_fault.unwrap_or(LinkFault::NoAnswer);
            Some((peer.address.as_deref()?, fault))
        })
        .collect();

    let named = away.iter().map(|(address, fault)| match fault {
        LinkFault::NoAnswer => (*address).to_owned(),
        LinkFault::NameUnresolved
        | LinkFault::EmptyNode
        | LinkFault::OtherNode
        | LinkFault::OtherCluster
        | LinkFault::Refused => format!("{address} ({})", fault.words()),
    });
    let found = format!(
        "this node cannot reach {}",
        named.collect::<Vec<_>>().join(" and ")
    );

    let (_, telling) = away
        .iter()
        .min_by_key(|(_, fault)| *fault == LinkFault::NoAnswer)?;
    let next = match telling {
        LinkFault::NoAnswer => "restart the missing node, or check the network: holdfast cluster status URL",
        LinkFault::NameUnresolved => "check DNS on this node's machine",
        LinkFault::EmptyNode => {
            "start that node with its own data directory; an empty one joins only while there is a leader"
        }
        LinkFault::OtherNode => "check which node that address leads to: holdfast cluster status URL",
        LinkFault::OtherCluster => {
            "find out which cluster clients should use: holdfast docs runbooks two-clusters"
        }
        LinkFault::Refused => {
            "the logs of both nodes say why; compare their secrets, certificates and versions"
        }
    };

    let cover = |check: Check, (node, _): &(&str, LinkFault)| {
        check.covering(&[Code::NodeDown], &Scope::Node((*node).to_owned()))
    };
    Some(away.iter().fold(Check::warning("nodes", found, next), cover))
}

fn partitions(page: &Page) -> Option<Check> {
    let mut found = outage::unavailable(&page.document::<Readiness>().unavailable_partitions)?;
    if serves_in_part(page) {
        found.push_str("; the other partitions serve");
    }
    Some(
        Check::warning("partitions", found, outage::HINT)
            .covering(&[Code::PartitionUnavailable], &Scope::Probed),
    )
}

fn durability(page: &Page) -> Check {
    let ready: Readiness = page.document();
    match ready.durability.as_deref().unwrap_or_default() {
        "off" => Check::warning(
            "durability",
            "store.fsync is off: a power failure can lose accepted messages",
            "start the server with --fsync always",
        ),
        "redis" => redis_durability(&ready),
        mode => Check::ok("durability", format!("store.fsync is {mode}")),
    }
}

fn redis_durability(ready: &Readiness) -> Check {
    let promise = ready.promise.as_deref().unwrap_or("not reached yet");
    let warnings = ready
        .redis
        .as_ref()
        .map_or_else(String::new, |redis| redis.warnings.join(". "));

    let stored = format!("stored in Redis: {promise}");
    match (promise.ends_with("lose everything"), warnings.is_empty()) {
        (true, true) => Check::warning(
            "durability",
            promise,
            "check that Redis has appendonly yes, and that its user may run CONFIG GET",
        ),
        (true, false) => Check::warning("durability", promise, warnings),
        (false, false) => Check::warning("durability", stored, warnings),
        (false, true) => Check::ok("durability", stored),
    }
}

/// Checks whether the server accepts the credentials. Returns `None` if the server is unavailable.
fn credentials(access: &Access, called: &Result<(), Failure>) -> Option<Check> {
    let kind = access.role().map_or("key", |_| "role");
    let accepted = format!(
        "the server accepts the {kind} {}",
        access.credentials.access_key_id
    );

    Some(match called {
        Ok(()) if access.has_key => Check::ok("credentials", accepted),
        Ok(()) if access.admin_token.is_some() => Check::ok(
            "credentials",
            "no key is set, and the server accepts the operator token",
        ),
        Ok(()) => Check::ok(
            "credentials",
            "no key is set, and the server does not require one",
        ),
        Err(failure) if is_outage(failure) => return None,
        Err(failure) if failure.reason() == Some(Reason::Suspended) => Check::failure("credentials", failure),
        // The server recognizes the key, but the key's scopes do not allow listing queues.
        Err(failure) if failure.is_denied() => Check::ok(
            "credentials",
            format!("{accepted}, which is limited by its scopes"),
        ),
        // An operator with a token does not need an access key.
        Err(failure) if !access.has_key && access.admin_token.is_some() && failure.kind == Kind::Usage => {
            Check::ok(
                "credentials",
                "the server accepts the operator token; no key is set",
            )
        }
        Err(failure) => Check::failure("credentials", failure),
    })
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::Value;

    use super::*;
    use crate::connection::request::Answer;

    fn read<T: DeserializeOwned + Default>(document: &Value) -> T {
        Answer::or_default(document.clone()).reply
    }

    #[test]
    fn a_recovery_is_suggested_only_when_the_majority_is_lost() {
        let says = |is_lost: bool| json!({ "has_lost_majority": is_lost });
        for (status, cluster, suggests) in [
            ("no leader", says(true), true),
            ("no leader", says(false), false),
            ("catching up", says(true), false),
            ("halted", says(true), false),
            ("no leader", Value::Null, false),
        ] {
            let advice = cluster_advice(&read(&json!({ "status": status })), &read(&cluster));
            assert_eq!(advice.contains("recover"), suggests, "{status}: {cluster}");
        }
    }

    #[test]
    fn a_node_that_is_out_of_reach_is_named_with_the_cause() {
        let peers = json!({ "peers": [
            { "address": "b:1", "reachable": false },
            { "address": "c:1", "reachable": false, "link_fault": "name_unresolved" },
        ] });
        let check = json!(nodes(&read(&peers)).unwrap());
        assert_eq!(
            check["found"],
            "this node cannot reach b:1 and c:1 (the name does not resolve)"
        );
        assert_eq!(check["next"], "check DNS on this node's machine");
    }

    #[test]
    fn clocks_may_be_a_little_apart() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        for (apart, level) in [
            (0, Level::Ok),
            (5, Level::Ok),
            (6, Level::Warning),
            (900, Level::Warning),
            (901, Level::Failure),
        ] {
            let apart = Duration::from_secs(apart);
            assert_eq!(clock(now + apart, now).level, level, "{apart:?}");
            assert_eq!(clock(now - apart, now).level, level, "-{apart:?}");
        }
    }
}
