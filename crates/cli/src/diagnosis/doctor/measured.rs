//! The checks that read the server's metrics, and so need no token.

use super::{Finding, Level};
use crate::connection::probe::Page;
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};

pub(super) fn measured(metrics: &Page) -> impl Iterator<Item = Finding> {
    let findings = [
        without_vote(metrics.metric("holdfast_cluster_nodes_without_vote")),
        unsealed(metrics.metric("holdfast_access_keys_unsealed")),
        rejected(metrics.metric("holdfast_access_keys_rejected")),
        unencrypted(metrics.label("holdfast_encryption_info")),
        blocked(metrics.metric(r#"holdfast_webhook_requests_total{result="blocked"}"#)),
        remembered(metrics.metric("holdfast_jobs_remembered_seconds")),
    ];
    findings.into_iter().flatten()
}

/// Members of a cluster that do not count towards its majority.
fn without_vote(nodes: Option<f64>) -> Option<Finding> {
    let nodes = nodes.filter(|nodes| *nodes > 0.0)?;
    Some(Finding::warning(
        "nodes",
        format!(
            "the cluster has at least {} without a vote, and survives fewer failures than its size suggests",
            counted(nodes, "node")
        ),
        "see `holdfast cluster status URL` and `holdfast docs runbooks a-node-has-no-vote`",
    ))
}

/// Bodies that are stored in plain text. It is only a note: the disks may be encrypted.
fn unencrypted(mode: Option<&str>) -> Option<Finding> {
    let found = "store.encryption is off: message bodies are stored unencrypted, whatever SqsManagedSseEnabled and KmsMasterKeyId say";
    let next = "set it to seal, or to external if the disks are encrypted: holdfast docs encryption";
    (mode? == "off").then(|| Finding {
        level: Level::Note,
        ..Finding::warning("encryption", found, next)
    })
}

/// Secrets of access keys that whoever reads the data directory can read.
fn unsealed(keys: Option<f64>) -> Option<Finding> {
    let keys = keys.filter(|keys| *keys > 0.0)?;
    Some(Finding::warning(
        "secrets",
        format!(
            "{} stored unencrypted, in files that only the server's user can read",
            counted(keys, "access key")
        ),
        "start every node with the same HOLDFAST_SEAL_KEY, then run `holdfast seal rotate`",
    ))
}

/// Access keys that the server cannot read, so that their clients are locked out.
fn rejected(keys: Option<f64>) -> Option<Finding> {
    let keys = keys.filter(|keys| *keys > 0.0)?;
    let failure = Failure::new(
        Kind::Failed,
        format!("the server rejects {}", counted(keys, "access key")),
        "it cannot read them, and its log says why",
        "start the server with the HOLDFAST_SEAL_KEY that the keys were created with",
    );
    Some(Finding::failure("keys", &failure))
}

/// Webhook requests to addresses that are not allowed.
fn blocked(requests: Option<f64>) -> Option<Finding> {
    let requests = requests.filter(|requests| *requests > 0.0)?;
    Some(Finding::warning(
        "webhooks",
        format!(
            "{} blocked since this node started: the address is not public",
            counted(requests, "webhook request")
        ),
        "find the webhook in the log; delete it, or add its network to topics.webhook_allow",
    ))
}

/// Jobs that are forgotten within a day of their end.
fn remembered(seconds: Option<f64>) -> Option<Finding> {
    let hours = seconds
        .map(|seconds| seconds / 3_600.0)
        .filter(|hours| *hours < 24.0)?;
    Some(Finding::warning(
        "jobs",
        format!(
            "ended jobs are forgotten after {hours:.1} hours: a job that is submitted again later runs again"
        ),
        "raise jobs.memory_bytes",
    ))
}
