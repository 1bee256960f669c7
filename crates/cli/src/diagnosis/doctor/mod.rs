//! `holdfast doctor`: what is wrong between this shell and its server, in the order in which one thing needs the other.

mod measured;
mod reported;
mod version;

use std::env;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{self, ExitCode, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, SystemTime};

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use client::{Action, Endpoint};
use http::StatusCode;
use rustix::process::{Resource, getrlimit};
use serde::Serialize;
use serde_json::{Value, json};

use crate::connection::access::Access;
use crate::connection::context;
use crate::connection::operator::{Operator, items, text};
use crate::connection::outage;
use crate::connection::ports;
use crate::connection::probe::{self, Page};
use crate::connection::session::{Common, Session};
use crate::display::output::print;
use crate::display::shell::quote;
use crate::invocation::failure::{Failure, Kind};

const AFTER_HELP: &str = "\
Each line is one check, with a fix if it failed. With an operator token, the findings of the server follow as warnings. Changes nothing.

Examples:
  holdfast doctor
  holdfast doctor --data-dir /var/lib/holdfast    # on the machine of the server, as its user

Exit codes: 0 no check failed (there may be warnings), 1 a check failed.";

/// A clock that differs by more is said, and one that differs by more than the second makes signatures invalid.
const SKEW_NOTED: Duration = Duration::from_secs(5);
const SKEW_MAX: Duration = Duration::from_secs(900);
/// Longer than a node waits for a leader before it refuses a call.
const CALL_PATIENCE: Duration = Duration::from_secs(8);
/// Files that a server may have open: its connections, and some of its own.
const FILES: u64 = 10_200;
/// Below this much free room a server soon refuses to take messages.
const FREE_BYTES: u64 = 2 << 30;
/// An account whose limit has less than one of so many parts left is warned of.
const FULL: u64 = 20;

#[derive(Debug, Parser)]
struct Arguments {
    /// Also checks this data directory of a server on this machine.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    common: Common,
}

/// How it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Level {
    Ok,
    Note,
    Warning,
    Failure,
}

/// Something that was looked at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Finding {
    check: &'static str,
    level: Level,
    found: String,
    /// What to do about it.
    next: Option<String>,
}

/// Returns the command.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("doctor"))
        .about("Finds problems between this shell and the server, and says how to fix them")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Looks, and returns the exit code. `feature_level` is the highest that this binary supports.
pub fn run(matches: &ArgMatches, feature_level: u32) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let mut findings = Vec::new();
    match Access::find(&arguments.common.target) {
        Ok(access) => server(&access, &arguments.common, feature_level, &mut findings),
        Err(failure) => findings.push(Finding::failure("settings", &failure)),
    }
    findings.extend(contexts());
    findings.extend(aws());
    if let Some(path) = &arguments.data_dir {
        findings.push(directory(path));
        findings.extend(room(path));
        findings.push(open_files());
    }
    let written = written(&findings, arguments.common.json);
    let is_broken = findings.iter().any(|finding| finding.level == Level::Failure);
    let printed = print(written);
    if is_broken { ExitCode::FAILURE } else { printed }
}

impl Finding {
    fn ok(check: &'static str, found: impl Into<String>) -> Self {
        Self {
            check,
            level: Level::Ok,
            found: found.into(),
            next: None,
        }
    }

    fn warning(check: &'static str, found: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            level: Level::Warning,
            next: Some(next.into()),
            ..Self::ok(check, found)
        }
    }

    fn failure(check: &'static str, failure: &Failure) -> Self {
        Self {
            level: Level::Failure,
            next: Some(failure.hint.clone()),
            ..Self::ok(check, format!("{}: {}", failure.what, failure.cause))
        }
    }
}

/// Looks at the server: what follows the first failure would only repeat it.
fn server(access: &Access, common: &Common, feature_level: u32, findings: &mut Vec<Finding>) {
    let health = match probe::get(&access.endpoint, "health") {
        Ok(page) if page.status == StatusCode::OK => page,
        Ok(page) => {
            let cause = format!("GET /health returned {}", page.status);
            let hint = "set --endpoint to either port of a server";
            let what = format!("{} is not a Holdfast server", access.endpoint);
            let failure = Failure::new(Kind::Failed, what, cause, hint);
            return findings.push(Finding::failure("server", &failure));
        }
        Err(failure) => return findings.push(Finding::failure("server", &failure)),
    };
    let (endpoint, origin) = (&access.endpoint, &access.origin);
    findings.push(Finding::ok(
        "server",
        format!("{endpoint} answers (from {origin})"),
    ));
    findings.extend(health.date.map(|date| clock(date, SystemTime::now())));
    let sqs = match ports::sqs(access, probe::PATIENCE) {
        Ok(sqs) => sqs,
        Err(failure) => {
            // A disk that hangs can silence the SQS port too, and only /ready tells that from a mapping.
            findings.extend(probe::get(endpoint, "ready").map(|page| ready(&page, &Ok(()))));
            return findings.push(Finding::failure("ports", &failure));
        }
    };
    findings.extend(control_port(access));
    findings.extend(sdk(endpoint, sqs));
    let called = call(common);
    let serves = !called.as_ref().is_err_and(is_outage);
    if let Ok(page) = probe::get(endpoint, "ready") {
        findings.push(ready(&page, &called));
        findings.extend(nodes(endpoint));
        findings.extend(partitions(&page));
        findings.push(durability(&page));
    }
    if let Ok(metrics) = crate::diagnosis::check::metrics(access) {
        if let Some(number) = metrics.label("holdfast_build_info") {
            let level = serves.then(|| version::supported_level(common)).flatten();
            findings.push(version::compare(number, level, feature_level));
        }
        findings.extend(measured::measured(&metrics));
    }
    findings.extend(credentials(access, &called));
    // The calls for queues and topics would wait for a leader too.
    if serves {
        findings.extend(closed(common));
        findings.extend(missing_queues(common));
    }
    findings.extend(reported::reported(common, findings));
}

/// Makes a call as clients do: what comes of it goes before all that the server says of itself.
fn call(common: &Common) -> Result<(), Failure> {
    let (common, what) = (common.clone(), "the server refuses this client");
    let (answer, answered) = mpsc::channel();
    // If the call hangs, its thread ends with the process.
    thread::spawn(move || {
        let list = |mut session: Session| session.call(what, Action::ListQueues, &json!({ "MaxResults": 1 }));
        answer.send(Session::open(&common).and_then(list).map(drop))
    });
    answered.recv_timeout(CALL_PATIENCE).unwrap_or_else(|_| {
        let cause = format!("no answer within {} s", CALL_PATIENCE.as_secs());
        Err(Failure::new(Kind::Unavailable, what, cause, probe::NO_ANSWER))
    })
}

/// Whether the call failed because of the server, and not because of its account's limits.
fn is_outage(failure: &Failure) -> bool {
    failure.kind == Kind::Unavailable && !failure.cause.starts_with("RequestThrottled")
}

/// Whether the verbs of operators reach this server. Clients can do without them, so it is only a warning.
fn control_port(access: &Access) -> Option<Finding> {
    match ports::control(access, probe::PATIENCE) {
        Err(failure) => Some(Finding {
            level: Level::Warning,
            ..Finding::failure("ports", &failure)
        }),
        Ok(control)
            if access.control.is_some()
                && ports::is_one_process(&access.endpoint, &control) == Some(false) =>
        {
            let found = format!(
                "{} and {control} are ports of different processes",
                access.endpoint
            );
            let next = "check --control-endpoint, unless both belong to one cluster or one Redis";
            Some(Finding::warning("ports", found, next))
        }
        Ok(_) => None,
    }
}

/// Whether the SDKs of this shell ask another server.
fn sdk(endpoint: &Endpoint, sqs: Option<Endpoint>) -> Option<Finding> {
    let set = |name: &'static str| Some((name, env::var(name).ok().filter(|url| !url.is_empty())?));
    let (name, url) = set("AWS_ENDPOINT_URL_SQS").or_else(|| set("AWS_ENDPOINT_URL"))?;
    let other: Endpoint = url.parse().ok()?;
    let is_known = is_same(endpoint, &other) || sqs.is_some_and(|own| is_same(&own, &other));
    let found = format!("AWS SDKs in this shell use another server: {name} is {url}");
    let next = "eval \"$(holdfast env)\", or unset the variable";
    (!is_known).then(|| Finding::warning("sdk", found, next))
}

/// Whether two URLs lead to one port; every name of this machine is the same.
fn is_same(one: &Endpoint, other: &Endpoint) -> bool {
    let is_here = |host: &str| ["localhost", "127.0.0.1", "::1", "[::1]"].contains(&host);
    let ((host, port), (other_host, other_port)) = (&one.address, &other.address);
    port == other_port && (host == other_host || is_here(host) && is_here(other_host))
}

fn clock(server: SystemTime, here: SystemTime) -> Finding {
    let apart = server
        .duration_since(here)
        .unwrap_or_else(|error| error.duration());
    let found = format!("the clocks of server and client are {} s apart", apart.as_secs());
    let next = "synchronize both with NTP: a signature is valid for 15 minutes";
    match apart {
        apart if apart <= SKEW_NOTED => Finding::ok("clock", found),
        apart if apart <= SKEW_MAX => Finding::warning("clock", found, next),
        _ => Finding {
            level: Level::Failure,
            ..Finding::warning("clock", found, next)
        },
    }
}

fn ready(page: &Page, called: &Result<(), Failure>) -> Finding {
    let document = page.document();
    let text = |name: &str| document[name].as_str().unwrap_or_default().to_owned();
    let says = [text("status"), text("reason")].join(": ");
    let (says, is_redis) = (says.trim_end_matches(": "), text("durability") == "redis");
    let is_partial = serves_in_part(page);
    let next = match text("status").as_str() {
        _ if is_partial => outage::HINT,
        "draining" => "it was drained: restart it when maintenance is over",
        "stalled" => "look for a disk that hangs or is overloaded: dmesg, iostat -x 1",
        "recovering" if !is_redis => "wait until it has read its log",
        _ if is_redis => "do not restart it; see `holdfast redis status` and `holdfast docs runbooks redis`",
        _ => {
            "wait, or check its log and `holdfast cluster status URL`; if a majority is lost for good, keep this \
             node's directory and use `holdfast cluster recover`: holdfast docs disaster-recovery"
        }
    };
    match called {
        Err(failure) if is_outage(failure) && is_partial => Finding {
            level: Level::Failure,
            ..Finding::warning(
                "ready",
                format!(
                    "the server serves other accounts, but not this client: {}",
                    failure.cause
                ),
                next,
            )
        },
        Err(failure) if is_outage(failure) => Finding {
            level: Level::Failure,
            ..Finding::warning(
                "ready",
                format!("the server does not serve requests ({says}): {}", failure.cause),
                next,
            )
        },
        Ok(()) | Err(_) if text("status") == "standby" => {
            Finding::ok("ready", "the instance serves, as a standby")
        }
        Ok(()) | Err(_) if page.status != StatusCode::OK => Finding {
            level: Level::Failure,
            ..Finding::warning("ready", format!("the server is not ready: {says}"), next)
        },
        Ok(()) | Err(_) => match text("reason").as_str() {
            "" => Finding::ok("ready", "the server is ready"),
            reason => Finding::warning(
                "ready",
                format!("the server is ready, but {reason}"),
                if is_partial {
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

/// Whether some partitions are unavailable while the others serve.
fn serves_in_part(page: &Page) -> bool {
    let document = page.document();
    let serves = page.status == StatusCode::OK || document["status"] == "standby";
    serves && items(&document, "unavailable_partitions").next().is_some()
}

/// The other nodes of a cluster, if this one does not reach all of them.
fn nodes(endpoint: &Endpoint) -> Option<Finding> {
    let page = probe::get(endpoint, "api/cluster/status").ok()?;
    let document = page.document();
    let away = document["peers"]
        .as_array()?
        .iter()
        .filter(|peer| peer["reachable"] == false);
    let away: Vec<_> = away.filter_map(|peer| peer["address"].as_str()).collect();
    let found = format!("this node cannot reach {}", away.join(" and "));
    let next = "restart the missing node, or check the network: holdfast cluster status URL";
    (!away.is_empty()).then(|| Finding::warning("nodes", found, next))
}

fn partitions(page: &Page) -> Option<Finding> {
    let mut found = outage::sentence(&page.document()["unavailable_partitions"])?;
    if serves_in_part(page) {
        found.push_str("; the other partitions serve");
    }
    Some(Finding::warning("partitions", found, outage::HINT))
}

fn durability(page: &Page) -> Finding {
    match page.document()["durability"].as_str().unwrap_or_default() {
        "off" => Finding::warning(
            "durability",
            "store.fsync is off: a power failure can lose accepted messages",
            "start the server with --fsync always",
        ),
        "redis" => redis_durability(&page.document()),
        mode => Finding::ok("durability", format!("store.fsync is {mode}")),
    }
}

fn redis_durability(ready: &Value) -> Finding {
    let promise = ready["promise"].as_str().unwrap_or("not reached yet");
    let warnings = Vec::from_iter(items(&ready["redis"], "warnings").filter_map(Value::as_str)).join(". ");
    let stored = format!("stored in Redis: {promise}");
    match (promise.ends_with("lose everything"), warnings.is_empty()) {
        (true, true) => Finding::warning(
            "durability",
            promise,
            "check that Redis has appendonly yes, and that its user may run CONFIG GET",
        ),
        (true, false) => Finding::warning("durability", promise, warnings),
        (false, false) => Finding::warning("durability", stored, warnings),
        (false, true) => Finding::ok("durability", stored),
    }
}

/// Whether the server takes the key; none if it takes no call at all.
fn credentials(access: &Access, called: &Result<(), Failure>) -> Option<Finding> {
    Some(match called {
        Ok(()) if access.has_key => {
            let id = &access.credentials.access_key_id;
            Finding::ok("credentials", format!("the server accepts the key {id}"))
        }
        Ok(()) if access.admin_token.is_some() => Finding::ok(
            "credentials",
            "no key is set, and the server accepts the operator token",
        ),
        Ok(()) => Finding::ok("credentials", "no key is set, and the server accepts any"),
        Err(failure) if is_outage(failure) => return None,
        Err(failure) if failure.cause.contains("The account is suspended") => {
            Finding::failure("credentials", failure)
        }
        // It is known, and may do less than list queues.
        Err(failure) if failure.cause.starts_with("AccessDenied") => {
            let id = &access.credentials.access_key_id;
            Finding::ok(
                "credentials",
                format!("the server accepts the key {id}, which is limited by its scopes"),
            )
        }
        // Operators need no key.
        Err(failure) if !access.has_key && access.admin_token.is_some() && failure.kind == Kind::Usage => {
            Finding::ok(
                "credentials",
                "the server accepts the operator token; no key is set",
            )
        }
        Err(failure) => Finding::failure("credentials", failure),
    })
}

/// What operators have closed, or given no more room, so that clients are refused or wait in vain. Without their token nobody here
/// can know.
fn closed(common: &Common) -> Vec<Finding> {
    let asked = Operator::find(&common.target, None)
        .and_then(|operator| Ok((operator.get("/queues?max=10000")?, operator.get("/tenants")?)));
    let Ok((queues, tenants)) = asked else {
        return Vec::new();
    };
    let paused = items(&queues, "queues").filter(|queue| queue["state"] == "paused");
    let paused = paused.map(|queue| {
        let (name, account) = (text(queue, "name"), text(queue, "account"));
        Finding::warning(
            "queues",
            format!("queue {name} of account {account} is paused: it delivers nothing"),
            format!("holdfast queue resume {name} --tenant {account}"),
        )
    });
    paused
        .chain(items(&tenants, "tenants").flat_map(limited))
        .chain(often_refused(&tenants))
        .collect()
}

/// Subscriptions whose queue does not exist. This needs the operator token too.
fn missing_queues(common: &Common) -> Vec<Finding> {
    let Ok(topics) =
        Operator::find(&common.target, None).and_then(|operator| operator.get("/topics?max=10000"))
    else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for topic in items(&topics, "topics") {
        let (name, account) = (text(topic, "name"), text(topic, "account"));
        for queue in items(topic, "missing_queues").filter_map(Value::as_str) {
            findings.push(Finding::warning(
                "topics",
                format!(
                    "topic {name} of account {account} cannot deliver to {queue}: the queue does not exist"
                ),
                format!("create the queue, or: holdfast sub delete {name} {queue} --tenant {account}"),
            ));
        }
    }
    findings
}

/// Accounts, managed or not, that have many requests refused right now.
fn often_refused(tenants: &Value) -> impl Iterator<Item = Finding> {
    const OFTEN_PER_SECOND: f64 = 10.0;
    let all = items(tenants, "tenants").chain(items(tenants, "unmanaged"));
    all.filter_map(|tenant| {
        let refused = tenant["per_second"]["refused"].as_f64()?;
        let name = tenant["name"].as_str().or(tenant["account"].as_str())?;
        (refused >= OFTEN_PER_SECOND).then(|| {
            Finding::warning(
                "accounts",
                format!("the server refuses {refused:.0} requests a second of account {name}"),
                "see `holdfast tenant list` and `holdfast docs runbooks hot-tenant`",
            )
        })
    })
}

/// Why an account is refused, if it is.
fn limited(tenant: &Value) -> Vec<Finding> {
    let name = text(tenant, "name");
    let mut findings = Vec::new();
    if tenant["suspended"] == true {
        findings.push(Finding::warning(
            "accounts",
            format!("account {name} is suspended: all its requests are refused"),
            format!("holdfast tenant resume {name}"),
        ));
    }
    for (limit, of, option) in [
        ("queues", "queues", "--max-queues"),
        ("messages", "messages", "--max-messages"),
        ("bytes", "bytes", "--max-bytes"),
        ("in_flight", "messages in flight", "--max-in-flight"),
    ] {
        let (used, max) = (tenant["usage"][limit].as_u64(), tenant["quotas"][limit].as_u64());
        if let (Some(used), Some(max)) = (used, max)
            && used >= max - max / FULL
        {
            findings.push(Finding::warning(
                "accounts",
                format!("account {name} has {used} of at most {max} {of}"),
                format!("check its queues, or raise the limit: holdfast tenant set-quota {name} {option} N"),
            ));
        }
    }
    findings
}

/// The file of contexts, if others could read its secrets.
fn contexts() -> Option<Finding> {
    let path = context::path(|name| env::var(name).ok())?;
    let mode = fs::metadata(&path).ok()?.permissions().mode();
    let found = format!("other users can read {} and the secrets in it", path.display());
    let next = format!("chmod 600 {}", quote(&path.to_string_lossy()));
    (mode & 0o077 != 0).then(|| Finding::warning("contexts", found, next))
}

/// The AWS CLI, if there is one.
fn aws() -> Option<Finding> {
    let mut command = process::Command::new("aws");
    let output = command.arg("--version").stdin(Stdio::null()).output().ok()?;
    // Old ones write it to the other stream.
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    aws_version(text.split_whitespace().next()?.strip_prefix("aws-cli/")?)
}

fn aws_version(version: &str) -> Option<Finding> {
    let found = format!("the AWS CLI is version {version}");
    Some(if version.starts_with("1.") {
        Finding::warning(
            "aws",
            format!("{found}: it ignores AWS_ENDPOINT_URL for SQS, and calls AWS"),
            "use `holdfast aws -- sqs …`, or always pass --endpoint-url",
        )
    } else {
        Finding::ok("aws", found)
    })
}

/// Whether this user can use a data directory, and no other can.
fn directory(path: &Path) -> Finding {
    let shown = path.to_string_lossy();
    let metadata = match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => metadata,
        Ok(_) | Err(_) => {
            let next = "use the directory that you pass to `holdfast serve --data-dir`";
            return Finding {
                level: Level::Failure,
                ..Finding::warning("data directory", format!("there is no directory {shown}"), next)
            };
        }
    };
    // A file is opened and not a new one made: nothing here changes anything.
    let is_usable = rustix::fs::access(path, rustix::fs::Access::WRITE_OK | rustix::fs::Access::EXEC_OK)
        .is_ok()
        && File::open(path).is_ok();
    if !is_usable {
        let next = format!("run as its user, or: chown -R $USER {}", quote(&shown));
        let found = format!(
            "{shown} belongs to user {}, and this user cannot write to it",
            metadata.uid()
        );
        return Finding {
            level: Level::Failure,
            ..Finding::warning("data directory", found, next)
        };
    }
    if metadata.permissions().mode() & 0o007 != 0 {
        let found = format!("every user of this machine can access {shown}");
        return Finding::warning("data directory", found, format!("chmod 700 {}", quote(&shown)));
    }
    Finding::ok("data directory", format!("{shown} can be used"))
}

fn room(path: &Path) -> Option<Finding> {
    let system = rustix::fs::statvfs(path).ok()?;
    let (free, total) = (
        system.f_bavail * system.f_frsize,
        system.f_blocks * system.f_frsize,
    );
    let found = format!("{} MiB of {} MiB are free", free >> 20, total >> 20);
    // As the server reserves it when nothing else is set.
    let reserve = FREE_BYTES.min(total / 100 * 15);
    Some(if free > reserve * 2 {
        Finding::ok("disk", found)
    } else if free > reserve {
        let found = format!("{found}; below {} MiB, sends are refused", reserve >> 20);
        Finding::warning(
            "disk",
            found,
            "free some disk space, or move the data directory to a larger disk",
        )
    } else {
        let found = format!("{found}: sends are refused");
        Finding {
            level: Level::Failure,
            ..Finding::warning(
                "disk",
                found,
                "free some disk space, or lower store.reserve_bytes",
            )
        }
    })
}

fn open_files() -> Finding {
    // The hard limit: a process may raise its own up to that.
    let limit = getrlimit(Resource::Nofile).maximum;
    match limit.filter(|limit| *limit < FILES) {
        Some(limit) => Finding::warning(
            "open files",
            format!("a server started here can have at most {limit} files and connections open"),
            format!("raise the hard limit to {FILES}: LimitNOFILE of its systemd unit, or limits.conf"),
        ),
        None => Finding::ok(
            "open files",
            "a server started here can open enough files and connections",
        ),
    }
}

fn written(findings: &[Finding], as_json: bool) -> String {
    let count = |level: Level| findings.iter().filter(|finding| finding.level == level).count();
    let (failures, warnings) = (count(Level::Failure), count(Level::Warning));
    if as_json {
        let document = json!({
            "schema": "holdfast.doctor/v1", "findings": findings, "failures": failures, "warnings": warnings,
        });
        return format!("{document}\n");
    }
    let line = |finding: &Finding| {
        let sign = match finding.level {
            Level::Ok => "ok     ",
            Level::Note => "note   ",
            Level::Warning => "warning",
            Level::Failure => "FAILED ",
        };
        let next = finding.next.as_ref();
        let next = next.map_or_else(String::new, |next| format!("         try: {next}\n"));
        format!("{sign}  {}\n{next}", finding.found)
    };
    let lines: String = findings.iter().map(line).collect();
    format!(
        "{lines}{failures} failed, {warnings} warning{}, {} ok\n",
        if warnings == 1 { "" } else { "s" },
        count(Level::Ok)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_with_many_refusals_are_named() {
        let tenants = serde_json::json!({
            "tenants": [
                { "account": "111122223333", "name": "shop", "per_second": { "refused": 0.4 } },
                { "account": "444455556666", "name": "batch", "per_second": { "refused": 119.6 } },
            ],
            "unmanaged": [{ "account": "777788889999", "per_second": { "refused": 10 } }],
        });
        let found: Vec<_> = often_refused(&tenants).map(|finding| finding.found).collect();
        assert_eq!(
            found,
            [
                "the server refuses 120 requests a second of account batch",
                "the server refuses 10 requests a second of account 777788889999",
            ]
        );
    }

    #[test]
    fn every_option_has_a_help_text() {
        crate::invocation::help::check(&command());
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

    #[test]
    fn the_first_version_of_the_aws_cli_is_warned_of() {
        assert_eq!(aws_version("1.45.11").unwrap().level, Level::Warning);
        assert_eq!(aws_version("2.17.1").unwrap().level, Level::Ok);
    }

    #[test]
    fn findings_say_what_to_do() {
        let findings = [
            Finding::ok("server", "it answers"),
            Finding::warning("aws", "old", "use another"),
        ];
        assert_eq!(
            written(&findings, false),
            "ok       it answers\nwarning  old\n         try: use another\n0 failed, 1 warning, 1 ok\n"
        );
        assert_eq!(
            written(&findings, true),
            "{\"failures\":0,\"findings\":[{\"check\":\"server\",\"found\":\"it answers\",\"level\":\"ok\",\"next\":null},\
             {\"check\":\"aws\",\"found\":\"old\",\"level\":\"warning\",\"next\":\"use another\"}],\
             \"schema\":\"holdfast.doctor/v1\",\"warnings\":1}\n"
        );
    }
}
