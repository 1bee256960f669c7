//! Detection of cloned nodes. A member is the process that responds at the member's address. A copy of the member's
//! machine has the same id and secret, and is rejected.
//!
//! A process that cannot be found at that address may still be the member: the link may work in one direction only, or
//! a DNS name may not resolve to the new host yet. Such a process is trusted if it announces the member's address and
//! has not been rejected before. The source address of a connection is ignored, because of NAT.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use link::{Cause, Links, NodeId, Peer, Reason, Request, Target};
use tokio::time::{Instant, sleep_until};

use crate::health::reachability::others;
use crate::protocol::messages::{VERIFY, Verdict};
use crate::raft::node::View;
use crate::state::cluster::Cluster;
use crate::state::conflicts::Conflict;

/// Timeout for the dial that finds out which process responds at a member's address. A new process's first request
/// waits for this dial.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for asking another node whether this process is the member or a copy. The other node may have to dial first.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which this node admits the processes that respond at the members' addresses. Each such process replaces
/// any process that was trusted without verification.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval at which a node asks the other nodes whether they consider it a copy. These requests also expose a copy
/// that sends nothing else.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Returns whether the peer process may act as the node whose id it presents.
pub(crate) async fn admits(cluster: &Cluster, links: &Links, peer: &Peer) -> bool {
    if cluster.processes().is_admitted(peer) {
        return true;
    }
    // Boxed to keep the future of each forwarded request small.
    Box::pin(verify_process(cluster, links, peer)).await
}

async fn verify_process(cluster: &Cluster, links: &Links, peer: &Peer) -> bool {
    let Some(target) = member_target(cluster, peer.node).await else {
        // Admit a peer that is not in the membership: it is a joining node, or a leader that this node's log does not
        // list yet. Neither is allowed to forward calls or make changes.
        count_as_node(cluster, links, peer);
        return true;
    };

    let was_refused = cluster.processes().is_refused(peer);
    let found = if was_refused {
        links.answering(&target)
    } else {
        links.meet(&target, Instant::now() + DIAL_TIMEOUT).await.ok()
    };
    let is_member = match found {
        Some(found) => found.process == peer.process,
        None => peer.address == target.address && !was_refused,
    };

    if is_member {
        admit(cluster, links, peer);
        return true;
    }

    cluster.processes().refuse(peer);
    if cluster.processes().is_refused_for_long(peer) {
        cluster.conflicts_met().meet(refusal(peer, &target.address));
    }
    false
}

/// Returns the link target for a node's address in the membership. Returns `None` if the node is not a member.
async fn member_target(cluster: &Cluster, node: NodeId) -> Option<Target> {
    let mut view = cluster.node().view();
    // Just after a start, Raft may not have published the stored membership yet.
    if view.members.is_empty() && cluster.node().is_member().await.unwrap_or(false) {
        view = cluster.node().view();
    }
    let (address, _) = view.members.remove(&node.as_u64())?;
    Some(Target::node(node, address))
}

fn admit(cluster: &Cluster, links: &Links, peer: &Peer) {
    count_as_node(cluster, links, peer);
    let was_refused = cluster.processes().admit(peer);
    if was_refused {
        cluster.conflicts_met().withdraw(|conflict| {
            matches!(conflict, Conflict::CopyRefused { node, announced, .. }
                if *node == peer.node.as_u64() && *announced == peer.address)
        });
    }
}

/// Records the peer's liveness and feature level under the peer's node id. Call only for admitted processes: a cloned
/// node must not make a dead member look alive, nor raise the feature level beyond the member's own.
fn count_as_node(cluster: &Cluster, links: &Links, peer: &Peer) {
    links.vouch(peer);
    cluster.0.levels.announced(peer.node.as_u64(), peer.level);
}

fn refusal(peer: &Peer, address: &str) -> Conflict {
    Conflict::CopyRefused {
        node: peer.node.as_u64(),
        address: address.to_owned(),
        announced: peer.address.clone(),
    }
}

/// Returns this node's verdict on whether the peer process is the member or a copy.
pub(crate) async fn verdict(cluster: &Cluster, links: &Links, peer: &Peer) -> Verdict {
    if !peer.is_member {
        return Verdict::Undecided;
    }
    if !admits(cluster, links, peer).await {
        let is_copy = cluster.processes().is_refused_for_long(peer);
        return if is_copy {
            Verdict::Copy
        } else {
            Verdict::Undecided
        };
    }
    let place = member_target(cluster, peer.node).await;
    match place.and_then(|target| links.answering(&target)) {
        Some(found) if found.process == peer.process => Verdict::Found,
        Some(_) | None => Verdict::Undecided,
    }
}

/// Admits the processes that respond at the members' addresses, for the life of this process, so that no vote request
/// has to wait for a dial.
pub(crate) async fn admit_answering(cluster: Cluster) {
    let links = cluster.links();
    loop {
        for found in others(&cluster.node().view()).filter_map(|target| links.answering(&target)) {
            admit(&cluster, links, &found);
        }
        sleep_until(Instant::now() + POLL_INTERVAL).await;
    }
}

/// Checks repeatedly whether this process is a clone of a member, and records a conflict if so.
pub(crate) async fn check_own(cluster: Cluster) {
    let mut own = AddressHolder::Unknown;
    loop {
        if cluster.node().is_member().await.is_err() {
            return;
        }

        let view = cluster.node().view();
        if view.members.len() > 1
            && let Some((address, _)) = view.members.get(&view.id)
        {
            own = check_at(&cluster, &view, address, own).await;
        }
        sleep_until(Instant::now() + PROBE_INTERVAL).await;
    }
}

/// The identity of the process found at this node's address in the membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AddressHolder {
    Unknown,
    ThisProcess,
    /// Another process with this node's id, which means that this process is a copy. The other process remains the
    /// member even while it is down.
    Original,
}

async fn check_at(cluster: &Cluster, view: &View, address: &str, mut own: AddressHolder) -> AddressHolder {
    let links = cluster.links();
    let target = Target::anyone(address);
    let has_other_name = address != cluster.address();

    if has_other_name && own != AddressHolder::ThisProcess {
        match links.meet(&target, Instant::now() + DIAL_TIMEOUT).await {
            Err(Cause::Refused(Reason::DuplicateNode)) => own = AddressHolder::Original,
            Err(Cause::Refused(Reason::Myself)) => own = AddressHolder::ThisProcess,
            Ok(_) | Err(_) => {}
        }
    }

    let connected = others(view).filter(|target| links.answering(target).is_some());
    let verdicts = join_all(connected.map(|target| ask_verdict(links, target))).await;
    if verdicts.contains(&Some(Verdict::Found)) {
        own = AddressHolder::ThisProcess;
        cluster.conflicts_met().withdraw(Conflict::is_own);
    } else if own == AddressHolder::Original || verdicts.contains(&Some(Verdict::Copy)) {
        let address = address.to_owned();
        cluster.conflicts_met().meet(Conflict::RefusedAsCopy { address });
    }

    if has_other_name && own == AddressHolder::ThisProcess {
        links.forget(&target);
    }
    own
}

/// Asks another node whether this process is the member or a copy. Returns `None` on failure.
async fn ask_verdict(links: &Links, target: Target) -> Option<Verdict> {
    let request = Request::new(VERIFY, Bytes::new());
    let deadline = Instant::now() + VERDICT_TIMEOUT;
    Verdict::decode(links.call(&target, request, deadline).await.ok()?).ok()
}
