//! `GET /api/v1/server`: the server's status, in the same format for a single server, a cluster, and instances that
//! share a Redis.

use std::sync::Arc;

pub(crate) use admin_model::deployment::server::ShowServer;
use admin_model::deployment::server::{Durability, ServerInfo, ServerMode, ServerNode, ServerRedis};
use broker::Broker;
use cluster::Cluster;
use diagnosis::findings::{Node, NodeRole, NodeStatus, Survey, Watch};
use instances::{Shards, Storage};
use journal_redis::{Problem, Status};
use types::WallTime;

use crate::checkup::{BackupMonitor, Surveyor};
use crate::deployment::absences::quorum_from_vitals;
use crate::deployment::writes::accepted_writes;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::deployment::Deployment;

impl Endpoint for ShowServer {
    const SUMMARY: &'static str =
        "Shows the server with its durability, and the state, disk and memory of each node";
    const ACCESS: Access = Access::Viewer;
    const SHOWS_STATE: bool = false;
    type Services = (Surveyor, BackupMonitor, Broker, Arc<Watch>, Deployment);

    async fn run(
        (surveyor, backups, broker, watch, deployment): &Self::Services,
        call: Call<Self>,
    ) -> Result<ServerInfo, AdminAnswer> {
        let survey = surveyor.survey(call.query.max_age).await;
        let host = &watch.host;
        let redis = deployment
            .instance()
            .map(|instance| (instance.log().status(), instance.shards()));

        let on_disk = if host.syncs() {
            Durability::Synced
        } else {
            Durability::Unsynced
        };
        let (mode, durability, copies) = match (deployment.cluster(), &redis) {
            (Some(cluster), _) => (ServerMode::Cluster, on_disk, majority(cluster)),
            (None, Some((_, shards))) => {
                let waits_for = shards.all().iter().map(|shard| shard.waits_for).min();
                (
                    ServerMode::Redis,
                    redis_durability(shards),
                    1 + waits_for.unwrap_or(0) as usize,
                )
            }
            (None, None) => (ServerMode::Single, on_disk, 1),
        };

        let nodes = || survey.nodes.iter();
        let sent_age = nodes()
            .filter_map(|node| node.vitals.last_backup_age_seconds)
            .min();
        let backup_age = backups.backup_age_seconds().or(sent_age);

        let partitions = deployment
            .instance()
            .map_or(1, |instance| instance.partitions().len());
        let (writes, writes_cause) = accepted_writes(&survey, broker.writable(), partitions);

        let now = broker.wall_now().as_seconds();
        let name = deployment.cluster().map(|cluster| cluster.name().to_owned());

        Ok(ServerInfo {
            name: name
                .filter(|name| !name.is_empty())
                .unwrap_or_else(|| host.name()),
            mode: mode.into(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: broker.feature_level(),
            uptime_seconds: watch.uptime().as_secs(),
            status: host.status().into(),
            writes: writes.into(),
            writes_cause: writes_cause.map(Into::into),
            durability: durability.into(),
            copies,
            last_backup: backup_age
                .map(|age| WallTime::from_millis(1_000 * now.saturating_sub(age)).to_rfc3339()),
            last_backup_age_seconds: backup_age,
            sqs_url: host.sqs_url(&call.query.host),
            redis: redis.map(|(status, shards)| redis_summary(status, &shards)),
            nodes_serving: survey.serving(),
            nodes: node_rows(&survey, mode),
        })
    }
}

/// Returns the number of voters that must hold a write.
fn majority(cluster: &Cluster) -> usize {
    let members = cluster
        .started()
        .map(|node| node.view().members)
        .unwrap_or_default();
    let voters = members.values().filter(|(_, has_vote)| *has_vote).count();

    voters / 2 + 1
}

fn redis_durability(shards: &Shards) -> Durability {
    match shards.all().iter().map(|shard| shard.storage).max() {
        Some(Storage::Synced) => Durability::Synced,
        Some(Storage::Unsynced) => Durability::Unsynced,
        Some(Storage::Memory) => Durability::Memory,
        Some(Storage::Unknown) | None => Durability::Unknown,
    }
}

fn redis_summary(status: Status, shards: &Shards) -> ServerRedis {
    ServerRedis {
        version: status.server.map(|server| server.version),
        replicas: shards.all().iter().map(|shard| shard.replicas).min().flatten(),
        promise: shards.promise(),
        problem: status
            .problem
            .map(|(Problem::Waiting(text) | Problem::Lost(text))| text),
    }
}

fn node_rows(survey: &Survey, mode: ServerMode) -> Vec<ServerNode> {
    let quorum = (mode == ServerMode::Cluster).then(|| quorum_from_vitals(&survey.nodes));
    let rows = (0..).zip(&survey.nodes).map(|(position, node)| {
        let can_stop = quorum.as_ref().map(|quorum| quorum.can_stop(position));
        node_row(node, survey, mode, can_stop)
    });
    rows.collect()
}

fn node_row(node: &Node, survey: &Survey, mode: ServerMode, can_stop: Option<bool>) -> ServerNode {
    let vitals = &node.vitals;
    let newest = survey.nodes.iter().filter_map(|node| node.entry).max();

    let subjects = survey
        .findings
        .iter()
        .map(|finding| (finding.code, &finding.subject));
    let own = subjects.filter(|(_, of)| {
        of.account.is_none() && of.partition.is_none() && (of.node.is_none() || of.node == node.name)
    });

    ServerNode {
        id: node.id.clone(),
        address: node.address.clone(),
        is_self: node.is_self,
        role: node.role.map(Into::into),
        status: vitals.status.into(),
        version: vitals.version.clone(),
        behind: match mode {
            ServerMode::Single => Some(0),
            ServerMode::Cluster | ServerMode::Redis => {
                newest.zip(node.entry).map(|(newest, own)| newest - own)
            }
        },
        disk_used_percent: vitals.disk_used_percent,
        disk_free_bytes: vitals.disk_free_bytes,
        disk_seconds_left: vitals.disk_seconds_left,
        memory_bytes: vitals.memory_bytes,
        memory_max_bytes: vitals.memory_max_bytes,
        sync_millis: vitals.sync_millis,
        findings: own.map(|(code, _)| code).collect(),
        can_lead: mode == ServerMode::Cluster
            && node.role == Some(NodeRole::Follower)
            && vitals.status == NodeStatus::Serving
            && !vitals.is_disk_short,
        can_stop,
    }
}
