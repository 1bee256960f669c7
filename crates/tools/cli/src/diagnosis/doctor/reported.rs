//! Adds the server's findings to the report. A finding that an earlier check already reports is merged into that check.

use admin_model::deployment::config::{Config, ShowConfig};
use admin_model::deployment::redis::ShowRedis;
use admin_model::route::Nothing;

use super::check::{Check, Level};
use super::probes::ProbedServer;
use super::{cluster_settings, measured, retention};
use crate::connection::access::Access;
use crate::connection::operator::Operator;
use crate::connection::session::SessionOptions;
use crate::diagnosis::findings::Diagnosis;
use crate::invocation::failure::Kind;
use crate::operations::cluster::majority::Verdict;

/// Adds the server's findings to `checks`. Without a token, derives checks from the metrics instead.
pub(super) fn add(access: &Access, common: &SessionOptions, reached: &ProbedServer, checks: &mut Vec<Check>) {
    let operator = Operator::find(&common.target, None);
    let diagnosis = match &operator {
        Ok(operator) => Diagnosis::fetch(operator, None),
        Err(failure) => Diagnosis::new(Err(failure.clone())),
    };

    if let Some(metrics) = &reached.metrics {
        checks.extend(measured::checks(metrics, &diagnosis));
    }

    let probed_node = diagnosis.list.as_ref().ok().and_then(|list| list.node.as_deref());
    for finding in diagnosis.findings() {
        if !checks.iter_mut().any(|check| check.absorb(finding, probed_node)) {
            checks.push(Check::from_finding(finding));
        }
    }
    checks.extend(gap(&diagnosis, access));
    diagnosis.mark_gap();

    let Ok(operator) = operator else { return };

    if diagnosis.list.is_ok() {
        checks.extend(redis_settings(&operator));
        if let Ok(config) = operator.fetch::<ShowConfig>(&Nothing {}, &Nothing {}) {
            checks.extend(weak_secrets(&config.reply));
            checks.extend(cluster_settings::check(&config.reply));
        }
    }

    if diagnosis.list.is_ok() && reached.serves {
        checks.extend(majority(&operator));
        checks.extend(retention::checks(&operator));
    }
}

/// Returns a warning that explains why findings may be missing. The warning is downgraded to a note if the client has
/// no operator token.
fn gap(diagnosis: &Diagnosis, access: &Access) -> Option<Check> {
    let gap = diagnosis.gap()?;
    Some(match &diagnosis.list {
        Err(failure) if failure.kind == Kind::Auth && access.admin_token.is_none() => {
            let found = "queues, topics and accounts were not checked: that needs an operator token";
            Check::warning("findings", found, "set HOLDFAST_ADMIN_TOKEN").at(Level::Note)
        }
        Err(failure) => Check::warning("findings", gap, &failure.hint),
        Ok(_) => Check::warning("findings", gap, "holdfast docs runbooks incomplete-diagnosis"),
    })
}

/// Returns a warning if the cluster cannot commit without the probed node, because other nodes are missing. A cluster
/// that has too few voters has a finding instead.
fn majority(operator: &Operator) -> Option<Check> {
    let verdict = Verdict::fetch(&operator.control, operator.token.as_deref()).ok()??;
    let warning = verdict.warning.filter(|_| verdict.voter_count > 2)?;
    Some(Check::warning(
        "majority",
        warning,
        "bring back the missing nodes before you stop another",
    ))
}

/// Returns a warning for each of the node's secrets that is easy to guess. The server does not report weak secrets as
/// findings, because only admins may know about them.
fn weak_secrets(config: &Config) -> Vec<Check> {
    let next = "create one with `openssl rand -hex 32`, and replace it: holdfast docs runbooks weak-secrets";
    config
        .weak_secrets
        .iter()
        .map(|option| {
            let name = option.trim_start_matches("auth.").replace(['.', '_'], " ");
            let found =
                format!("the {name} ({option}) is weak: it is too short or too simple, so it can be guessed");
            Check::warning("secrets", found, next)
        })
        .collect()
}

/// Returns a warning for each recommended Redis setting that a shard lacks. Returns nothing without Redis or without an
/// admin token.
fn redis_settings(operator: &Operator) -> Vec<Check> {
    let status = operator.fetch::<ShowRedis>(&Nothing {}, &Nothing {});
    let advice = status.iter().flat_map(|status| &status.advice);
    advice
        .filter_map(|advice| advice.split_once(": "))
        .map(|(found, next)| Check::warning("shards", found, next))
        .collect()
}
