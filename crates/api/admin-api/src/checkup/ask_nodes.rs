//! Polls the other cluster nodes or Redis instances for their vitals (health data).

use std::sync::Arc;

use cluster::{Cluster, Role};
use diagnosis::findings::{Node, NodeRole, NodeStatus, Vitals, Watch, id_text};
use futures_util::future::join_all;
use instances::Instance;

use super::measure::VitalsMeter;
use crate::state::deployment::Deployment;
use crate::state::node_config::NodeConfig;
use crate::state::server_state::{FromState, ServerState};

/// Service that collects the vitals (health data) of all nodes.
#[derive(Debug, Clone)]
pub(crate) struct NodePoll {
    meter: VitalsMeter,
    watch: Arc<Watch>,
    deployment: Deployment,
    node_config: Arc<NodeConfig>,
}

impl FromState for NodePoll {
    fn from_state(state: &ServerState) -> Self {
        Self {
            meter: state.service(),
            watch: state.service(),
            deployment: state.service(),
            node_config: state.service(),
        }
    }
}

impl NodePoll {
    /// Returns all nodes with their vitals, sorted by address. This node is always included.
    pub(crate) async fn ask_nodes(&self) -> Vec<Node> {
        let mut nodes = match (self.deployment.cluster(), self.deployment.instance()) {
            (Some(cluster), _) => poll_cluster(cluster).await,
            (None, Some(instance)) => poll_instances(instance).await,
            (None, None) => Vec::new(),
        };

        if !nodes.iter().any(|node| node.is_self) {
            // A node that is starting or still looking for its cluster is not a member yet.
            let address = self
                .deployment
                .cluster()
                .map(|cluster| cluster.address().to_owned());
            nodes.push(Node {
                id: self.watch.host.name(),
                address: address
                    .clone()
                    .unwrap_or_else(|| self.node_config.host().to_owned()),
                role: Some(address.as_ref().map_or(NodeRole::Leader, |_| NodeRole::Learner)),
                name: address,
                is_self: true,
                ..Node::default()
            });
        }

        for own in nodes.iter_mut().filter(|node| node.is_self) {
            own.vitals = self.meter.vitals();
        }

        nodes.sort_by_cached_key(|node| node.address.clone());
        nodes
    }
}

async fn poll_cluster(cluster: &Cluster) -> Vec<Node> {
    let own = cluster.started().map(cluster::Node::id);
    let nodes = cluster.survey_heard().await.into_iter().map(|node| async move {
        let is_self = own == Some(node.id);
        let vitals = match &node.report {
            None => unreachable(),
            Some(_) if is_self => Vitals::default(),
            Some(report) => decode(cluster.ask_vitals(&node).await.as_deref()).unwrap_or_else(|| Vitals {
                status: report
                    .leader
                    .map_or(NodeStatus::NoLeader, |_| NodeStatus::Serving),
                disk_used_percent: report.disk_used_percent,
                is_unreported: true,
                ..Vitals::default()
            }),
        };

        Node {
            id: id_text(node.id),
            name: Some(node.address.clone()),
            address: node.address,
            is_self,
            role: node.report.as_ref().map(|report| match report.role {
                Role::Leader => NodeRole::Leader,
                Role::Follower | Role::Candidate => NodeRole::Follower,
                Role::Learner => NodeRole::Learner,
            }),
            has_vote: node.has_vote,
            entry: node.report.map(|report| report.applied),
            vitals,
        }
    });
    join_all(nodes).await
}

async fn poll_instances(instance: &Instance) -> Vec<Node> {
    let nodes = instance.members().await.into_iter().map(|member| async move {
        let registration = member.registration;
        let is_self = registration.instance == instance.log().instance();
        let mut vitals = match member.index {
            None => unreachable(),
            Some(_) if is_self => Vitals::default(),
            Some(_) => {
                decode(instance.ask_vitals(&registration).await.as_deref()).unwrap_or_else(|| Vitals {
                    status: if member.is_candidate {
                        NodeStatus::Serving
                    } else {
                        NodeStatus::Starting
                    },
                    is_unreported: true,
                    ..Vitals::default()
                })
            }
        };
        vitals.version = Some(registration.version).filter(|version| !version.is_empty());

        Node {
            id: registration.name.clone(),
            name: Some(registration.name),
            address: registration.address,
            is_self,
            role: member.index.map(|_| {
                if member.is_owner {
                    NodeRole::Leader
                } else {
                    NodeRole::Follower
                }
            }),
            has_vote: false,
            entry: member.index.map(|index| index.0),
            vitals,
        }
    });
    join_all(nodes).await
}

/// Parses a peer's vitals. Returns `None` if the bytes are invalid or missing.
fn decode(bytes: Option<&[u8]>) -> Option<Vitals> {
    serde_json::from_slice(bytes?).ok()
}

fn unreachable() -> Vitals {
    Vitals {
        status: NodeStatus::Unreachable,
        is_unreported: true,
        ..Vitals::default()
    }
}
