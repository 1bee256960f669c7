//! Leadership handover: on request, or because the leader is less fit to lead than another node.

use std::sync::atomic::Ordering;
use std::time::Duration;

use broker::Broker;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::clocks;
use crate::raft::log::timings::DiskHealth;
use crate::raft::node::{Node, Role};
use crate::state::cluster::Cluster;
use crate::state::handovers::{WRITE_MAX, is_slow};

/// Interval at which the leader checks its own health.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// Maximum time that a leader waits for its successor to take over.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Interval at which a node that should no longer lead checks whether it was elected again.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Cluster {
    /// Hands leadership over, now and whenever this node is elected again. From now on, this node leads only if no
    /// other node can.
    pub async fn stop_leading(&self) {
        self.0.avoids_leading.store(true, Ordering::Release);
        self.step_down().await;

        let cluster = self.clone();
        self.world().runtime.spawn(async move {
            loop {
                sleep_until(Instant::now() + LEADER_POLL_INTERVAL).await;
                // `step_down` has already warned if there is no successor, so the result is ignored.
                cluster.hand_over().await;
            }
        });
    }

    /// Returns the health of this node's disk.
    ///
    /// On the leader, a stalled commit thread is reported as an overdue write in progress. The commit thread also syncs
    /// files, for example during erasure, and while that thread hangs, the log writer gets no work that would reveal
    /// the slow disk.
    pub fn disk(&self) -> DiskHealth {
        let Some(node) = self.started() else {
            return DiskHealth::default();
        };

        let mut disk = node.disk();
        if self.broker().is_some_and(Broker::is_stalled) && node.view().role == Role::Leader {
            disk.write_under_way = disk.write_under_way.max(Some(WRITE_MAX));
        }
        disk
    }

    /// Returns whether this node is fit to lead: it is not halted or drained, has the data keys, free space and a fast
    /// disk, and has not recently given up leadership because a quorum responded too late.
    pub(crate) fn is_fit_to_lead(&self) -> bool {
        let is_locked = self.broker().is_some_and(Broker::lacks_data_keys);
        let has_slow_disk = self.started().is_some_and(|node| is_slow(node.disk()));
        let avoids_leading = is_locked || has_slow_disk || self.0.avoids_leading.load(Ordering::Acquire);
        !avoids_leading
            && self.halted().is_none()
            && !self.free_space().is_short()
            && !self.handovers().was_unheard()
    }

    /// Hands leadership over if this node is the leader, and waits briefly for the successor to take over.
    pub async fn step_down(&self) {
        if !self.hand_over().await {
            warn!("leadership cannot be handed over: no other node with a vote is in reach");
        }
    }

    /// Tries to hand leadership over. Returns `false` if this node is the leader and no successor is reachable.
    async fn hand_over(&self) -> bool {
        let view = self.started().map(Node::view);
        if view.is_none_or(|view| view.role != Role::Leader) {
            return true;
        }

        match self.best_successor(|_| true) {
            Some(successor) => {
                self.transfer_to(successor).await;
                true
            }
            None => false,
        }
    }

    /// Returns the best successor among the other reachable voters that `is_wanted` accepts: the voter with the longest
    /// log. A tie goes to the most recently contacted voter.
    ///
    /// A handover to a node that is down, or has lost its log, would leave the cluster without a leader for a while.
    pub(crate) fn best_successor(&self, is_wanted: impl Fn(u64) -> bool) -> Option<u64> {
        let node = self.started()?;
        let view = node.view();
        let voters = view.members.iter().filter(|(_, (_, has_vote))| *has_vote);
        let others = voters.map(|(id, _)| *id).filter(|id| *id != view.id);
        let successors = others.filter(|id| is_wanted(*id) && self.reaches(*id));
        successors.max_by_key(|id| (node.replicated_to(*id), self.last_heard(*id)))
    }

    /// Hands leadership to `successor`, and waits briefly. Returns whether this node has stopped being the leader.
    ///
    /// This node proposes nothing more in this term and stops its heartbeats, so an election follows even if the
    /// transfer fails.
    pub(crate) async fn transfer_to(&self, successor: u64) -> bool {
        let node = self.node();

        // Send the state clock first, because a successor that has just joined may not have received the clock yet.
        if let Some((address, _)) = node.view().members.get(&successor)
            && let Some(reading) = clocks::reading(self, false)
        {
            self.ask_once(successor, address, reading).await;
        }

        if let Err(error) = node.transfer(successor).await {
            warn!(%error, "leadership could not be handed over");
            return false;
        }

        let until = Instant::now() + HANDOVER_TIMEOUT;
        while node.view().role == Role::Leader && Instant::now() < until {
            sleep_until(Instant::now() + HANDOVER_POLL_INTERVAL).await;
        }
        node.view().role != Role::Leader
    }
}

/// Checks this node's health periodically, and hands leadership over if the node is unfit to lead. Never returns.
pub(crate) async fn run(cluster: Cluster) {
    loop {
        sleep_until(Instant::now() + CHECK_EVERY).await;
        leave_damaged(&cluster);
        leave_unheard(&cluster);
        leave_slow_disk(&cluster);
        leave_locked(&cluster);
    }
}

/// Hands leadership over if this node found damaged message contents while reading for a client or another node.
fn leave_damaged(cluster: &Cluster) {
    if cluster.node().take_damaged() && cluster.handovers().may_leave_damaged(Instant::now()) {
        let reason =
            "messages on this node's disk are damaged: handing leadership to a node with good copies";
        hand_over(cluster, reason, |_| true);
    }
}

/// Hands leadership over if a quorum has been responding too late for a while. Such a leader serves no clients, but the
/// followers still receive its heartbeats and so never start an election.
fn leave_unheard(cluster: &Cluster) {
    let view = cluster.node().view();
    // Skip a leader whose disk hangs: that leader has already given up its term, and could not store its successor's
    // term.
    let is_hung = cluster.node().disk().write_under_way >= Some(WRITE_MAX);
    let is_unheard = view.role == Role::Leader && view.leader.is_none() && !is_hung;
    let slowest = cluster.node().slowest_voter();

    if cluster
        .handovers()
        .must_leave_unheard(is_unheard, slowest, Instant::now())
    {
        hand_over(
            cluster,
            "most nodes are down or answer too late: handing leadership to another node, if one can take it",
            |_| true,
        );
    }
}

/// Hands leadership over if this node's disk hangs, or is far slower than the disks of a majority. Heartbeats continue
/// in that case, so the followers never start an election.
fn leave_slow_disk(cluster: &Cluster) {
    let node = cluster.node();
    let view = cluster.node().view();
    if view.role != Role::Leader {
        return;
    }

    let voters: Vec<u64> = view
        .members
        .iter()
        .filter(|(_, (_, has_vote))| *has_vote)
        .map(|(id, _)| *id)
        .collect();
    let reached = voters
        .iter()
        .filter(|id| **id != view.id && cluster.reaches(**id));
    let others: Vec<_> = reached.map(|id| (*id, node.latency_of(*id))).collect();

    let successors =
        cluster
            .handovers()
            .successors_for_disk(cluster.disk(), &others, voters.len(), Instant::now());

    if !successors.is_empty() {
        let reason = "a write to the log has not finished for 3 s, or syncs are far slower than on other nodes: handing leadership to another node; check the disk";
        hand_over(cluster, reason, move |id| successors.contains(&id));
    }
}

/// Hands leadership over if this node cannot decrypt the data keys. The node still stands in elections, because the
/// keys may have been resealed in entries that are applied only once there is a leader.
fn leave_locked(cluster: &Cluster) {
    let broker = cluster.broker().filter(|broker| broker.lacks_data_keys());
    if broker.is_some_and(|broker| broker.leads())
        && cluster.handovers().is_due("leave for keys", Instant::now())
    {
        let reason = "this node cannot decrypt the data keys: handing leadership to another node";
        hand_over(cluster, reason, |_| true);
    }
}

/// Starts a background handover to a node that `is_wanted` accepts, if this node is the leader and no handover is
/// running.
pub(super) fn hand_over(
    cluster: &Cluster,
    reason: &'static str,
    is_wanted: impl Fn(u64) -> bool + Send + 'static,
) {
    if cluster.node().view().role != Role::Leader
        || std::mem::replace(&mut cluster.handovers().is_handing_over, true)
    {
        return;
    }

    let cluster = cluster.clone();
    cluster.runtime().clone().spawn(async move {
        if cluster.handovers().is_due(reason, Instant::now()) {
            warn!("{reason}");
        }

        // If the successor does not take over, an election follows, because this node stops its heartbeats.
        if let Some(successor) = cluster.best_successor(is_wanted) {
            cluster.transfer_to(successor).await;
        }
        cluster.handovers().is_handing_over = false;
    });
}
