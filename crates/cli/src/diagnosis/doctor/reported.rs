//! The server's own findings, as far as no check of `doctor` has said the same.
//!
//! They are warnings whatever their level: `doctor` fails only if this shell cannot use the server, and a backlog does not prevent that.

use serde_json::Value;

use super::{Finding, Level};
use crate::connection::operator::{Operator, items, text};
use crate::connection::session::Common;
use crate::diagnosis::findings;

/// Returns what the server reports beyond `said`; nothing without an operator's token, or from an older server.
pub(super) fn reported(common: &Common, said: &[Finding]) -> Vec<Finding> {
    let Ok(operator) = Operator::find(&common.target, None) else {
        return Vec::new();
    };
    let Ok(list) = findings::ask(&operator) else {
        return Vec::new();
    };
    let new = items(&list, "findings").filter(|finding| !is_said(finding, &list["node"], said));
    let warning = |finding: &Value| {
        let check = match text(finding, "code").as_str() {
            "webhook_failing" => "webhooks",
            "quarantine" => "jobs",
            "partition_unavailable" | "second_copy" | "orphan_log" => "partitions",
            "entries_dropped" => "durability",
            "backup_overdue" => "backups",
            "seal_key" => "keys",
            "clock_skew" => "clock",
            "certificate" => "certificate",
            _ if finding["subject"]["shard"].is_string() => "shards",
            _ if finding["resource"].is_string() => "resources",
            _ if finding["subject"]["queue"].is_string() => "queues",
            _ if finding["subject"]["account"].is_string() => "accounts",
            _ => "nodes",
        };
        let next = format!("see `holdfast docs runbooks {}`", text(finding, "runbook"));
        Finding::warning(check, findings::sentence(finding), next)
    };
    new.map(warning).chain(redis_settings(&operator)).collect()
}

/// Returns the recommended settings that a shard lacks; nothing without Redis, or without an admin's token.
fn redis_settings(operator: &Operator) -> Vec<Finding> {
    let status = operator.get("/redis").unwrap_or_default();
    let advice = items(&status, "advice").filter_map(|advice| advice.as_str()?.split_once(": "));
    advice
        .map(|(found, next)| Finding::warning("shards", found, next))
        .collect()
}

/// `own_node` is the node that `doctor` has checked.
fn is_said(finding: &Value, own_node: &Value, said: &[Finding]) -> bool {
    let says = |check: &str, words: &str| {
        let mut troubles = said
            .iter()
            .filter(|one| one.check == check && one.level != Level::Ok);
        troubles.any(|one| format!("{} ", one.found).contains(words))
    };
    let subject = &finding["subject"];
    let is_own = subject["node"].is_null() || subject["node"] == *own_node;
    let account = subject["tenant"].as_str().or(subject["account"].as_str());
    let account = account.unwrap_or_default();
    match text(finding, "code").as_str() {
        "paused" => says("queues", &format!("queue {} of account", text(subject, "queue"))),
        "account_limit" => says("accounts", &format!("account {account} has ")),
        "throttled" => says("accounts", &format!("a second of account {account} ")),
        "webhook_failing" => finding["cause"] == "blocked" && says("webhooks", "blocked"),
        "disk_full" | "disk_low" if let Some(shard) = subject["shard"].as_str() => {
            says("ready", &format!("shard {shard} ")) || says("ready", "raise maxmemory")
        }
        "disk_full" | "disk_low" => is_own && (says("ready", "refused") || says("ready", "disk is full")),
        "partition_unavailable" => says("partitions", "unavailable"),
        "no_vote" => says("nodes", "without a vote"),
        "seal_key" => is_own && says("keys", "rejects"),
        "slow_disk" => is_own && says("ready", "stalled"),
        "no_leader" | "redis_down" | "node_behind" | "node_down" if is_own => said
            .iter()
            .any(|one| one.check == "ready" && one.level == Level::Failure),
        "node_down" => says("nodes", &format!(" {} ", text(subject, "node"))),
        _ => false,
    }
}
