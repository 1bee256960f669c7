//! Translates between the vitals (health reports) of nodes, the cluster's rule for a majority, and the API.

use admin_model::deployment::cluster as model;
use cluster::{Absence, Member, Quorum};
use diagnosis::findings::{Node, NodeStatus, Vitals};

/// Builds a quorum from vitals alone, without the test writes of [`cluster::Cluster::quorum`], for screens that poll.
/// A member's id is its position in `nodes`.
pub(crate) fn quorum_from_vitals(nodes: &[Node]) -> Quorum {
    let members = (0..).zip(nodes).map(|(id, node)| Member {
        id,
        address: node.address.clone(),
        has_vote: node.has_vote,
        absence: absence_from_vitals(&node.vitals),
    });
    Quorum {
        members: members.collect(),
    }
}

/// Returns the reason that a node with these vitals counts as missing.
fn absence_from_vitals(vitals: &Vitals) -> Option<Absence> {
    Some(match vitals.status {
        NodeStatus::Unreachable => Absence::Unreachable,
        NodeStatus::Halted => Absence::Halted,
        _ if vitals.cluster.waits_for_space => Absence::Full,
        _ if vitals.cluster.is_write_hung => Absence::Hung,
        NodeStatus::Stalled => Absence::Hung,
        NodeStatus::NoLeader | NodeStatus::NoRedis => Absence::NoLeader,
        NodeStatus::Starting | NodeStatus::Behind => Absence::Behind,
        NodeStatus::Drained => Absence::Drained,
        NodeStatus::Serving if vitals.cluster.is_stopping => Absence::Drained,
        NodeStatus::Serving if vitals.is_disk_short => Absence::LowOnSpace,
        NodeStatus::Serving => return None,
    })
}

pub(crate) const fn document(absence: Absence) -> model::Absence {
    match absence {
        Absence::Unreachable => model::Absence::Unreachable,
        Absence::Halted => model::Absence::Halted,
        Absence::Hung => model::Absence::Hung,
        Absence::Full => model::Absence::Full,
        Absence::NoLeader => model::Absence::NoLeader,
        Absence::Behind => model::Absence::Behind,
        Absence::Drained => model::Absence::Drained,
        Absence::LowOnSpace => model::Absence::LowOnSpace,
    }
}
