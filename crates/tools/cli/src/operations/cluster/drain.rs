//! `holdfast cluster drain`: takes a node out of service, unless its cluster needs it.

use std::thread;
use std::time::{Duration, Instant};

use admin_model::deployment::cluster::{DrainQuery, DrainServer, DrainStatus};
use admin_model::route::Nothing;
use client::Endpoint;

use super::majority::Verdict;
use super::routes::send;
use crate::connection::access::{Access, Target};
use crate::connection::request::Answer;
use crate::connection::{ports, probe};
use crate::display::output::complain;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Minimum delay between two attempts. Up to as much again is added, so that two nodes that wait for each other do not
/// keep trying at the same moment.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Drains the server at `url`, which may be either of its ports. With `wait`, first waits that long at most until the
/// cluster can commit without the node. A node that the cluster still needs is drained only with `force`.
pub(super) fn drain(
    url: &Endpoint,
    token: Option<&str>,
    wait: Duration,
    force: bool,
) -> Result<Answer<DrainStatus>, Failure> {
    let began = Instant::now();
    let mut has_complained = false;

    loop {
        let is_last_attempt = is_dry_run() || began.elapsed() >= wait;
        let query = DrainQuery {
            keep_majority: !(force && is_last_attempt),
        };

        // The server's own check passes the only voter and a broken node, because waiting cannot help them, and a dry
        // run never reaches that check.
        let verdict = if force && !is_dry_run() {
            None
        } else {
            verdict(url, token)
        };
        let is_only_voter = verdict.as_ref().is_some_and(|verdict| verdict.voter_count == 1);

        let cause = match verdict.and_then(|verdict| verdict.warning) {
            Some(warning) if !force => warning,
            warning => {
                warn(warning.as_deref());
                match send::<DrainServer>(url, token, &query, &Nothing {}) {
                    Err(failure) if failure.kind == Kind::Precondition => failure.cause,
                    drained => return drained.inspect(|drained| warn(drained.warning.as_deref())),
                }
            }
        };

        if is_last_attempt || is_only_voter {
            return Err(not_drained(cause));
        }
        if !std::mem::replace(&mut has_complained, true) {
            complain(format!("waiting, because {cause}"));
        }
        thread::sleep(RETRY_DELAY + RETRY_DELAY * (began.elapsed().subsec_nanos() % 100) / 100);
    }
}

/// Returns the verdict for the node, or `None` if it is not a cluster node or cannot be asked. The drain itself reports
/// a server that does not respond.
fn verdict(url: &Endpoint, token: Option<&str>) -> Option<Verdict> {
    let target = Target {
        endpoint: Some(url.clone()),
        ..Target::default()
    };
    let access = Access {
        control: None,
        is_control_inherited: false,
        ..Access::find(&target).ok()?
    };

    let control = ports::control(&access, probe::PROBE_TIMEOUT).ok()?;
    Verdict::fetch(&control, token).ok()?
}

fn warn(warning: Option<&str>) {
    if let Some(warning) = warning {
        complain(format!("warning: {warning}"));
    }
}

fn not_drained(cause: String) -> Failure {
    let hint =
        "add --force to stop the cluster, or bring back the missing nodes first: holdfast cluster status URL";
    Failure::new(Kind::Precondition, "the node was not drained", cause, hint)
}
