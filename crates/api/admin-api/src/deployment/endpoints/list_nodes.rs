//! `GET /api/cluster/nodes`: the state that each node reports about itself, and whether the cluster can spare the node.

pub(crate) use admin_model::deployment::cluster::ListNodes;
use admin_model::deployment::cluster::{Node, NodeList};
use cluster::{Absence, Cluster, Quorum, Role, SurveyedNode};
use diagnosis::findings::{Vitals, id_text};
use futures_util::future::join_all;

use crate::checkup::measure_cluster::measure_cluster;
use crate::deployment::absences::document;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::deployment::Deployment;

impl Endpoint for ListNodes {
    const SUMMARY: &'static str = "Lists the nodes of the cluster with their state";
    const ACCESS: Access = Access::Viewer;
    const SHOWS_STATE: bool = false;
    type Services = Deployment;

    async fn run(deployment: &Self::Services, _: Call<Self>) -> Result<NodeList, AdminAnswer> {
        let cluster = deployment.require_cluster()?;
        let surveyed = cluster.survey().await;
        let vitals = join_all(surveyed.iter().map(|node| ask_vitals(cluster, node)));
        let (quorum, vitals) = tokio::join!(cluster.quorum_of(&surveyed), vitals);

        let reports = || surveyed.iter().filter_map(|node| node.report.as_ref());
        let most = reports().map(|report| report.applied).max().unwrap_or(0);
        let nodes = surveyed.iter().zip(vitals);
        let nodes = nodes.map(|(node, vitals)| node_row(cluster, node, vitals, &quorum, most));

        let id = cluster
            .started()
            .and_then(cluster::Node::cluster)
            .unwrap_or_default();
        Ok(NodeList {
            schema: "holdfast.cluster.status/v1".to_owned(),
            cluster: match cluster.name() {
                "" => hex::encode(id),
                name => name.to_owned(),
            },
            term: reports().map(|report| report.term).max().unwrap_or(0),
            feature_level: Some(cluster.feature_level()).filter(|level| *level > 0),
            nodes: nodes.collect(),
        })
    }
}

fn is_self(cluster: &Cluster, node: &SurveyedNode) -> bool {
    cluster.started().is_some_and(|own| own.id() == node.id)
}

/// Returns the vitals (health report) of another node, if it responds.
async fn ask_vitals(cluster: &Cluster, node: &SurveyedNode) -> Option<Vitals> {
    if node.report.is_none() || is_self(cluster, node) {
        return None;
    }
    serde_json::from_slice(&cluster.ask_vitals(node).await?).ok()
}

/// Describes a node. `most` is the last entry that any node has applied.
fn node_row(
    cluster: &Cluster,
    node: &SurveyedNode,
    vitals: Option<Vitals>,
    quorum: &Quorum,
    most: u64,
) -> Node {
    let report = node.report.as_ref();
    let absence = quorum.absence(node.id);
    let is_self = is_self(cluster, node);

    let role = match report {
        None => "unreachable",
        Some(_) if is_self && cluster.is_removed() => "removed",
        Some(_) if absence == Some(Absence::Halted) => "halted",
        Some(report) => role_text(report.role),
    };
    let version = if is_self {
        Some(env!("CARGO_PKG_VERSION").to_owned())
    } else {
        vitals.and_then(|vitals| vitals.version)
    };

    Node {
        id: id_text(node.id),
        address: node.address.clone(),
        role: role.to_owned(),
        leader: report.and_then(|report| report.leader).map(id_text),
        term: report.map(|report| report.term),
        applied_index: report.map(|report| report.applied),
        lag: report.map(|report| most - report.applied),
        disk_used_percent: report.and_then(|report| report.disk_used_percent),
        link_fault: match report {
            None => measure_cluster(cluster).fault_at(&node.address),
            Some(_) => None,
        },
        version,
        feature_level: cluster.level_of(node.id),
        missing: absence.map(|absence| document(absence).into()),
        can_stop: Some(quorum.can_stop(node.id)),
        stop_warning: quorum.stop_warning(node.id),
    }
}

fn role_text(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Candidate => "candidate",
        Role::Follower => "follower",
        Role::Learner => "learner",
    }
}
