//! Determines the writes that a deployment accepts, from the survey that also yields the findings.

use admin_model::deployment::server::{Writes, WritesCause};
use admin_model::findings::FindingCode;
use broker::WriteScope;
use diagnosis::findings::{Node, NodeRole, NodeStatus, Survey};

/// Returns the writes that are accepted, and the reason if some are not. `own_disk` is the scope that the responding
/// node's storage allows, and `partitions` is the number of partitions.
pub(crate) fn accepted_writes(
    survey: &Survey,
    own_disk: WriteScope,
    partitions: usize,
) -> (Writes, Option<WritesCause>) {
    let findings = survey.findings.iter();
    let unavailable = findings
        .filter(|finding| finding.code == FindingCode::PartitionUnavailable)
        .count();

    // The status of a node describes only the first partition.
    if (1..partitions).contains(&unavailable) {
        return (Writes::SomeAccounts, Some(WritesCause::PartitionUnavailable));
    }

    let accepts_writes = |node: &Node| !node.vitals.is_unreported && outage(node).is_none();
    if !survey.nodes.iter().any(accepts_writes) {
        let own = survey.nodes.iter().find(|node| node.is_self);
        return (Writes::Nothing, own.and_then(outage));
    }
    if unavailable > 0 {
        return (Writes::Nothing, Some(WritesCause::PartitionUnavailable));
    }

    // The leader decides whether a write fits. A follower with a full disk rejects nothing.
    let leader = survey
        .nodes
        .iter()
        .find(|node| node.role == Some(NodeRole::Leader));
    let writes = match leader {
        Some(node) if node.is_self && own_disk == WriteScope::Nothing => Writes::Nothing,
        Some(node) if node.vitals.refuses_sends => Writes::NoSends,
        Some(node) if node.vitals.refuses_account => Writes::SomeAccounts,
        Some(_) | None => return (Writes::All, None),
    };
    (writes, Some(WritesCause::StorageFull))
}

/// Returns the reason that a node accepts no writes.
const fn outage(node: &Node) -> Option<WritesCause> {
    match node.vitals.status {
        NodeStatus::Serving | NodeStatus::Behind => None,
        NodeStatus::NoLeader | NodeStatus::Unreachable => Some(WritesCause::NoLeader),
        NodeStatus::NoRedis => Some(WritesCause::NoRedis),
        NodeStatus::Stalled => Some(WritesCause::Stalled),
        NodeStatus::Starting => Some(WritesCause::Starting),
        NodeStatus::Drained | NodeStatus::Halted => Some(WritesCause::Stopped),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use diagnosis::findings::of_partition;
    use types::{PartitionId, WallTime};

    use super::NodeStatus::{Drained, NoLeader, NoRedis, Serving, Unreachable};
    use super::*;

    /// Returns a survey whose first node is the responding node, and whose last node is the leader.
    fn survey(statuses: &[NodeStatus]) -> Survey {
        let mut nodes = vec![Node::default(); statuses.len()];
        for (node, status) in nodes.iter_mut().zip(statuses) {
            node.vitals.status = *status;
        }
        nodes[0].is_self = true;
        nodes[statuses.len() - 1].role = Some(NodeRole::Leader);

        Survey {
            began: Instant::now(),
            nodes,
            findings: Vec::new(),
        }
    }

    #[test]
    fn nothing_can_be_written_unless_a_node_serves() {
        let writes = |statuses: &[NodeStatus]| accepted_writes(&survey(statuses), WriteScope::All, 1);

        assert_eq!(writes(&[Drained, Unreachable, Serving]), (Writes::All, None));
        assert_eq!(
            writes(&[NoLeader, Unreachable, Unreachable]),
            (Writes::Nothing, Some(WritesCause::NoLeader))
        );
        assert_eq!(writes(&[NoRedis]), (Writes::Nothing, Some(WritesCause::NoRedis)));
    }

    #[test]
    fn only_the_disk_of_the_leader_stops_writes() {
        let mut single = survey(&[Serving]);
        single.nodes[0].vitals.refuses_sends = true;
        let follower = survey(&[Serving, Serving]);

        assert_eq!(
            accepted_writes(&single, WriteScope::NoSends, 1).0,
            Writes::NoSends
        );
        assert_eq!(
            accepted_writes(&single, WriteScope::Nothing, 1).0,
            Writes::Nothing
        );
        assert_eq!(accepted_writes(&follower, WriteScope::Nothing, 1).0, Writes::All);
    }

    #[test]
    fn other_partitions_accept_writes_while_the_first_is_unavailable() {
        let mut found = survey(&[NoRedis]);
        let now = WallTime::from_millis(0);

        found.findings.push(of_partition(PartitionId(0), now));
        assert_eq!(
            accepted_writes(&found, WriteScope::All, 2).0,
            Writes::SomeAccounts
        );

        found.findings.push(of_partition(PartitionId(1), now));
        assert_eq!(accepted_writes(&found, WriteScope::All, 2).0, Writes::Nothing);
    }
}
