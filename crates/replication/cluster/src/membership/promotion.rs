//! Promotion of learners that are among the leader's seeds, so that a cluster that began with one node grows to its
//! configured size.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tracing::warn;

use crate::membership::changes::Change;
use crate::raft::node::{Node, View};
use crate::state::cluster::Cluster;

/// Interval at which the leader checks its learners.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// Number of checks between two warnings that the cluster has too few voters.
const CHECKS_PER_WARNING: u64 = 120;
/// Maximum number of entries by which a learner may lag and still be considered caught up.
const LAG_MAX: u64 = 256;

impl Cluster {
    /// Returns whether the cluster lacks a voter to survive a failure: it has two voters, or only one although this
    /// node's seeds name other nodes.
    pub fn lacks_voters(&self) -> bool {
        let Some(view) = self.started().map(Node::view) else {
            return false;
        };

        let voters = view.members.iter().filter(|(_, (_, has_vote))| *has_vote);
        match voters.map(|(id, _)| *id).collect::<Vec<_>>()[..] {
            [only] => only == view.id && self.settings().seeds.len() > 1,
            [_, _] => view.members.contains_key(&view.id) && !self.is_removed(),
            _ => false,
        }
    }
}

/// Promotes learners while this node is the leader, for the life of the process.
pub(crate) async fn run(cluster: Cluster) {
    let mut seen = Vec::new();
    for check in 1..=u64::MAX {
        sleep_until(Instant::now() + CHECK_EVERY).await;
        if check.is_multiple_of(CHECKS_PER_WARNING) && cluster.lacks_voters() {
            warn!(
                "the cluster has too few voters to survive the loss of a node: see `holdfast docs runbooks a-node-has-no-vote`"
            );
        }

        let view = cluster.node().view();
        let has_caught_up = |id: &u64| {
            let has = cluster.node().replicated_to(*id);
            cluster.reaches(*id) && has > 0 && has + LAG_MAX >= view.applied
        };
        let mut due = candidates(&view, &cluster.settings().seeds);
        due.retain(has_caught_up);

        // A voter that falls behind at once would hold up every commit, so a learner has to pass two checks in a row.
        if let Some(id) = due.iter().find(|id| seen.contains(*id)) {
            promote(&cluster, &view, *id).await;
        }
        seen = due;
    }
}

/// Returns the learners that a leader with these seeds may promote. A learner at a voter's address is excluded, because
/// it replaces that voter instead.
fn candidates(view: &View, seeds: &[String]) -> Vec<u64> {
    let voters = view.members.values().filter(|(_, has_vote)| *has_vote);
    let voters: Vec<_> = voters.map(|(address, _)| address).collect();
    if view.leader != Some(view.id) || voters.len() >= seeds.len() {
        return Vec::new();
    }

    let members = view.members.iter();
    let wanted = members.filter(|(_, (address, _))| seeds.contains(address) && !voters.contains(&address));
    wanted.map(|(id, _)| *id).collect()
}

/// Promotes a learner, after removing earlier learners at the same address, which remain when a node's data directory
/// is emptied.
async fn promote(cluster: &Cluster, view: &View, id: u64) {
    let name = |id: u64| format!("{id:016x}");
    let members = view.members.iter();
    let earlier = members.filter(|(other, member)| **other != id && view.members.get(&id) == Some(*member));
    let mut changes: Vec<_> = earlier
        .map(|(other, _)| Change::Remove {
            node: name(*other),
            is_forced: false,
        })
        .collect();
    changes.push(Change::Add { node: name(id) });

    for change in changes {
        if let Err(error) = cluster.change(&change).await {
            warn!(%error, node = name(id), "cannot give a vote to a seed yet");
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::node::Role;

    fn check(leader: u64, members: &[(&str, bool)], expected: &[u64]) {
        let members = members
            .iter()
            .map(|(address, has_vote)| ((*address).to_owned(), *has_vote));
        let view = View {
            id: 1,
            role: Role::Leader,
            term: 1,
            leader: Some(leader),
            leader_since_millis: 0,
            has_quorum: true,
            applied: 0,
            purged: 0,
            members: (1..).zip(members).collect(),
        };
        assert_eq!(candidates(&view, &["a", "b", "c"].map(str::to_owned)), expected);
    }

    #[test]
    fn a_leader_promotes_only_its_seeds_and_only_while_votes_are_missing() {
        check(
            1,
            &[("a", true), ("b", false), ("c", false), ("d", false)],
            &[2, 3],
        );
        check(1, &[("a", true), ("b", true), ("b", false)], &[]);
        check(1, &[("a", true), ("b", true), ("d", true), ("c", false)], &[]);
        check(2, &[("a", true), ("b", true), ("c", false)], &[]);
    }
}
