//! Cluster formation and joining. A fresh node (one that belongs to no cluster yet) first contacts every seed address.
//!
//! If some seeds belong to a cluster, the `seeds` module chooses the cluster to join. Only if every seed reports that
//! it is fresh does the node with the lowest address form a cluster of all seeds, while the other nodes wait. So the
//! first formation needs all nodes, and no subset of the nodes can ever form a second cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use link::{Cause, ClusterId, NodeNumber, Reason, Request, Target};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

use super::seeds::{MemberSeed, WantedCluster};
use crate::protocol::codec::CodecError;
use crate::protocol::messages::{
    ADOPT, Answer, DESCRIBE, DISCOVER, Description, JOIN, NewCluster, NodeAddress, NodeStanding, PURPOSE,
};
use crate::raft::node::View;
use crate::state::cluster::Cluster;

/// Timeout for one request to a seed.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum time that the leader waits for a joining node to catch up. The node then repeats its request.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time that a joining node waits for the leader's response.
const JOIN_TIMEOUT: Duration = Duration::from_secs(90);
/// Delay between two rounds of contacting the seeds.
const PAUSE: Duration = Duration::from_millis(200);
/// Number of rounds between two log lines that explain why there is no cluster yet. The seed list is rotated at the
/// same interval.
const ROUNDS_PER_LINE: u32 = 25;

/// Contacts the seeds until this node belongs to a cluster.
pub(crate) async fn run(cluster: Cluster) {
    let mut rounds = 0;
    loop {
        match round(&cluster, (rounds / ROUNDS_PER_LINE) as usize).await {
            Ok(()) => {
                check_address(&cluster);
                return;
            }
            Err(reason) if rounds % ROUNDS_PER_LINE == 0 => info!(reason, "no cluster yet"),
            Err(_) => {}
        }

        rounds += 1;
        sleep_until(Instant::now() + PAUSE).await;
    }
}

/// Warns if the membership has a different address for this node than the advertised address.
fn check_address(cluster: &Cluster) {
    let view = cluster.node().view();
    let announced = &cluster.settings().advertise;
    if let Some((known, _)) = view.members.get(&view.id).filter(|(known, _)| known != announced) {
        warn!(
            known,
            announced,
            "the others reach this node at another address than cluster.advertise says, and go on doing so: set it to the \
             known address, or keep its data directory and see \"The addresses have changed\" in `holdfast docs disaster-recovery`"
        );
    }
}

/// Progress of a node's joining, according to the node's own view of the membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// The node is a voter, or a learner with no voter to replace.
    Settled,
    /// The node is a learner at a voter's address, and replaces that voter once caught up. The leader that began the
    /// replacement may be gone.
    Replaces,
    /// The node was removed, or has not yet received the entry that adds it.
    Unknown,
}

fn standing(view: &View) -> Standing {
    match view.members.get(&view.id) {
        None => Standing::Unknown,
        Some((_, true)) => Standing::Settled,
        Some((own, false)) => {
            let mut others = view.members.values();
            if others.any(|(address, has_vote)| *has_vote && address == own) {
                Standing::Replaces
            } else {
                Standing::Settled
            }
        }
    }
}

/// Makes one attempt to join or form a cluster, starting `skipped` seeds into the list. An error describes what the
/// node is waiting for.
async fn round(cluster: &Cluster, skipped: usize) -> Result<(), String> {
    let node = cluster.node();
    if node.is_member().await.map_err(|error| error.to_string())? {
        // Set the links' cluster id again: it may have been cleared just as this node received its first entries.
        if let Some(id) = node.cluster().and_then(ClusterId::new) {
            cluster.links().set_cluster(id);
        }

        let view = node.view();
        return match standing(&view) {
            Standing::Settled => Ok(()),
            Standing::Unknown => Err("this node is not one of the nodes that it knows of".to_owned()),
            Standing::Replaces => {
                let leader = view.leader.and_then(|leader| view.members.get(&leader));
                let (Some(id), Some((leader, _))) = (node.cluster(), leader) else {
                    return Err("no leader is known that could give this node its vote".to_owned());
                };
                join(cluster, id, leader).await
            }
        };
    }

    if cluster.settings().seeds.is_empty() {
        // Require seeds, so that a single-node cluster is never formed by accident.
        return Err(
            "no seeds are set (cluster.seeds): this version forms a cluster of its seeds alone".to_owned(),
        );
    }

    ask_seeds(cluster, skipped).await
}

/// Contacts all seeds, and joins or forms a cluster if the responses allow it.
async fn ask_seeds(cluster: &Cluster, skipped: usize) -> Result<(), String> {
    let own = cluster.settings().advertise.clone();
    let mut seeds: Vec<_> = cluster
        .settings()
        .seeds
        .iter()
        .filter(|seed| **seed != own)
        .collect();

    // Rotate the seeds, because the first seed that is a member may be cut off from its leader.
    let first = skipped % seeds.len().max(1);
    seeds.rotate_left(first);

    let answers = join_all(seeds.iter().map(|seed| discover(cluster, seed))).await;
    let mut fresh = BTreeMap::from([(own.clone(), cluster.node().id())]);
    let mut members = Vec::new();
    let mut missing = Vec::new();
    let mut are_all = true;

    for (seed, answer) in seeds.into_iter().zip(answers) {
        are_all &= matches!(answer, Ok(Seed::Member(_)) | Err(Cause::Refused(Reason::Myself)));
        match answer {
            Ok(Seed::Member(member)) => members.push(member),
            Ok(Seed::Fresh { node }) => drop(fresh.insert(seed.clone(), node)),
            Err(Cause::Refused(Reason::OtherCluster)) => {
                // This node has no entry and no vote, so it can safely forget a cluster that it only tried to join.
                cluster.links().clear_cluster();
                return Err(format!(
                    "{seed} belongs to another cluster than this node tried to join"
                ));
            }
            Err(reason) => missing.push(format!("{seed}: {reason}")),
        }
    }

    if !members.is_empty() {
        let chosen = WantedCluster::from_settings(cluster.settings()).choose(&members, are_all)?;
        if cluster.settings().is_dev {
            require_development(cluster, chosen.seed).await?;
        }
        return join(cluster, chosen.cluster, chosen.seed).await;
    }

    if !missing.is_empty() {
        return Err(format!(
            "waiting for every seed to answer ({})",
            missing.join("; ")
        ));
    }

    if !cluster.settings().may_form {
        cluster.0.declined_forming.notify_one();
        return Err("all seeds are new, and this node may not form a cluster".to_owned());
    }

    match fresh.first_key_value() {
        Some((lowest, _)) if *lowest != own => Err(format!("waiting for {lowest} to form the cluster")),
        _ => form_cluster(cluster, fresh).await,
    }
}

/// Fails unless a seed confirms that it runs with `--dev`. A development node lets any caller delete all queues, so it
/// must not join production's cluster because it has inherited the cluster's variables.
async fn require_development(cluster: &Cluster, seed: &str) -> Result<(), String> {
    let request = Request::new(PURPOSE, bytes::Bytes::new());
    let cause = match ask(cluster, seed, request, ANSWER_TIMEOUT).await {
        Ok(answer) if answer[..] == [1] => return Ok(()),
        Ok(_) => "runs without --dev".to_owned(),
        Err(error) => format!("does not confirm that it runs with --dev ({error})"),
    };

    Err(format!(
        "{seed} {cause}, so its cluster may belong to production, and this node with --dev does not join it: unset \
         HOLDFAST_CLUSTER_LISTEN and HOLDFAST_CLUSTER_SEEDS, or leave out --dev"
    ))
}

async fn ask(
    cluster: &Cluster,
    address: &str,
    request: Request,
    within: Duration,
) -> Result<bytes::Bytes, String> {
    let target = Target::anyone(address);
    let answer = cluster
        .links()
        .call(&target, request, Instant::now() + within)
        .await;
    answer.map_err(|error| error.to_string())
}

/// The state that a seed reports.
enum Seed<'a> {
    Fresh { node: u64 },
    Member(MemberSeed<'a>),
}

async fn discover<'a>(cluster: &Cluster, seed: &'a str) -> Result<Seed<'a>, Cause> {
    let links = cluster.links();
    let target = Target::anyone(seed);
    let call = async |kind, body| {
        let answer = links.call(&target, Request::new(kind, body), Instant::now() + ANSWER_TIMEOUT);
        answer.await.map_err(|error| error.cause().clone())
    };
    let malformed = |error: CodecError| Cause::Failed(error.to_string());

    let id = match NodeStanding::decode(call(DISCOVER, cluster.node_address().encode()).await?)
        .map_err(malformed)?
    {
        NodeStanding::Fresh { node } => return Ok(Seed::Fresh { node }),
        NodeStanding::Member { cluster } => cluster,
    };

    let answer = call(DESCRIBE, Description::default().encode()).await?;
    let description = Description::decode(answer).map_err(malformed)?;

    Ok(Seed::Member(MemberSeed {
        seed,
        cluster: id,
        description,
    }))
}

/// Forms a cluster of all seeds. Every seed adopts the cluster id first, so that it accepts the first Raft message as
/// coming from its own cluster.
async fn form_cluster(cluster: &Cluster, fresh: BTreeMap<String, u64>) -> Result<(), String> {
    let distinct: BTreeSet<_> = fresh.values().collect();
    if distinct.len() < fresh.len() {
        return Err("two seeds answer with the same node id: one data directory was copied".to_owned());
    }

    let nodes = fresh.iter().map(|(address, node)| NodeAddress {
        node: *node,
        address: address.clone(),
    });
    let founding = NewCluster {
        // Reuse the id from an earlier, unfinished attempt.
        cluster: cluster.node().cluster().unwrap_or_else(|| cluster.random_id()),
        nodes: nodes.collect(),
    };
    set_cluster_id(cluster, founding.cluster).await?;

    for address in fresh
        .keys()
        .filter(|address| **address != cluster.settings().advertise)
    {
        let request = Request::new(ADOPT, founding.encode());
        let answer = ask(cluster, address, request, ANSWER_TIMEOUT).await?;
        match Answer::decode(answer).map_err(|error| error.to_string())? {
            Answer::Done => {}
            Answer::Refused(reason) => {
                return Err(format!("{address} refuses to be one of the cluster: {reason}"));
            }
            Answer::Elsewhere(_) => return Err(format!("{address} is being formed into another cluster")),
        }
    }

    let members = fresh.into_iter().map(|(address, node)| (node, address)).collect();
    cluster
        .node()
        .form(members)
        .await
        .map_err(|error| error.to_string())?;
    info!(cluster = %hex::encode(founding.cluster), "formed the cluster");
    Ok(())
}

/// Stores the cluster id durably, and sets it on the links.
async fn set_cluster_id(cluster: &Cluster, id: [u8; 16]) -> Result<(), String> {
    let link_id = ClusterId::new(id).ok_or("a cluster whose id is zero")?;
    let before = cluster.node().cluster();
    if before != Some(id) {
        if before.is_some()
            && cluster
                .node()
                .is_member()
                .await
                .map_err(|error| error.to_string())?
        {
            return Err("this node has become a member of another cluster meanwhile".to_owned());
        }
        cluster
            .node()
            .adopt(id)
            .await
            .map_err(|error| error.to_string())?;
    }

    cluster.links().set_cluster(link_id);
    Ok(())
}

/// Handles a `DISCOVER` request: returns whether this node already belongs to a cluster.
pub(crate) async fn own_standing(cluster: &Cluster) -> Result<NodeStanding, String> {
    if cluster.conflicts_met().is_copy() {
        // Reject the request: a cloned node would direct the caller to the cluster that it was cloned from.
        return Err("this node is a copy of a member".to_owned());
    }

    let node = cluster.node();
    let is_member = node.is_member().await.map_err(|error| error.to_string())?;
    Ok(match node.cluster() {
        Some(cluster) if is_member => NodeStanding::Member { cluster },
        Some(_) | None => NodeStanding::Fresh { node: node.id() },
    })
}

/// Handles an `ADOPT` request from the node that is forming a cluster.
pub(crate) async fn adopt(cluster: &Cluster, founding: NewCluster) -> Answer {
    match cluster.node().is_member().await {
        Ok(false) => {}
        Ok(true) => return Answer::Refused("this node belongs to a cluster already".to_owned()),
        Err(error) => return Answer::Refused(error.to_string()),
    }

    if !founding.nodes.contains(&cluster.node_address()) {
        let address = &cluster.settings().advertise;
        return Answer::Refused(format!("this node, {address}, is not one of its nodes"));
    }

    let theirs: BTreeSet<_> = founding
        .nodes
        .iter()
        .map(|place| place.address.as_str())
        .collect();
    let mut ours: BTreeSet<_> = cluster.settings().seeds.iter().map(String::as_str).collect();
    ours.insert(&cluster.settings().advertise);
    if theirs != ours {
        return Answer::Refused(format!("its seeds are {theirs:?}, and here they are {ours:?}"));
    }

    match set_cluster_id(cluster, founding.cluster).await {
        Ok(()) => Answer::Done,
        Err(reason) => Answer::Refused(reason),
    }
}

/// Joins the cluster that a seed belongs to.
async fn join(cluster: &Cluster, id: [u8; 16], seed: &str) -> Result<(), String> {
    set_cluster_id(cluster, id).await?;

    let mut address = seed.to_owned();
    // Try the seed first, then the leader that the seed names.
    for _ in 0..2 {
        let request = Request::new(JOIN, cluster.node_address().encode());
        let answer = ask(cluster, &address, request, JOIN_TIMEOUT).await?;
        match Answer::decode(answer).map_err(|error| error.to_string())? {
            Answer::Done => {
                info!(cluster = %hex::encode(id), "joined the cluster");
                return Ok(());
            }
            Answer::Elsewhere(Some(leader)) => address = leader,
            Answer::Elsewhere(None) => return Err(format!("{address} knows no leader of the cluster")),
            Answer::Refused(reason) => return Err(format!("{address} refuses: {reason}")),
        }
    }

    Err("the leader of the cluster has changed".to_owned())
}

/// Handles a `JOIN` request. Adds the node as a learner and, once it has caught up, lets it replace any voter with the
/// same address.
pub(crate) async fn admit(cluster: &Cluster, place: NodeAddress) -> Answer {
    let turn = cluster.changes().lock().await;
    let node = cluster.node();
    let view = node.view();
    if view.leader != Some(node.id()) {
        let leader = view.leader.and_then(|leader| view.members.get(&leader));
        return Answer::Elsewhere(leader.map(|(address, _)| address.clone()));
    }

    let refused = |error: crate::raft::node::NodeError| Answer::Refused(error.to_string());
    let has_vote = view
        .members
        .get(&place.node)
        .is_some_and(|(_, has_vote)| *has_vote);
    if has_vote {
        return Answer::Done;
    }

    let added = match timeout(
        CATCH_UP_TIMEOUT,
        node.begin_learner(place.node, place.address.clone()),
    )
    .await
    {
        Ok(Ok(added)) => added,
        Ok(Err(error)) => return refused(error),
        Err(_) => return Answer::Refused("a quorum has not agreed in time".to_owned()),
    };

    // Catching up can take long, or never end, so other changes may run meanwhile.
    drop(turn);
    match timeout(CATCH_UP_TIMEOUT, node.wait_for_learner(place.node, added)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return refused(error),
        // The joining node repeats its request.
        Err(_) => return Answer::Refused("it is not up to date yet".to_owned()),
    }

    replace_voter(cluster, place).await
}

/// Lets a learner that has caught up replace any voter with the same address.
async fn replace_voter(cluster: &Cluster, place: NodeAddress) -> Answer {
    let _turn = cluster.changes().lock().await;
    let node = cluster.node();
    let view = node.view();
    if !view.members.contains_key(&place.node) {
        return Answer::Refused("it was removed meanwhile".to_owned());
    }

    let is_replaced =
        |(id, (address, _)): &(&u64, &(String, bool))| **id != place.node && *address == place.address;
    let replaced: BTreeSet<u64> = view
        .members
        .iter()
        .filter(is_replaced)
        .map(|(id, _)| *id)
        .collect();
    let voters: BTreeSet<u64> = view
        .members
        .iter()
        .filter(|(_, (_, has_vote))| *has_vote)
        .map(|(id, _)| *id)
        .collect();

    if voters.is_disjoint(&replaced) {
        info!(
            node = %NodeNumber(place.node),
            address = place.address,
            "a node has joined without a vote"
        );
        return Answer::Done;
    }

    let mut changed: BTreeSet<u64> = voters.difference(&replaced).copied().collect();
    changed.insert(place.node);
    if let Err(error) = node.set_voters(changed).await {
        return Answer::Refused(error.to_string());
    }

    warn!(
        node = %NodeNumber(place.node),
        address = place.address,
        replaced = ?NodeNumber::all(&replaced),
        "a node has taken the place of another at its address"
    );
    Answer::Done
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::node::Role;

    fn view(members: &[(u64, &str, bool)]) -> View {
        View {
            id: 9,
            role: Role::Learner,
            term: 1,
            leader: Some(1),
            leader_since_millis: 0,
            has_quorum: true,
            applied: 0,
            purged: 0,
            members: members
                .iter()
                .map(|(id, address, has_vote)| (*id, ((*address).to_owned(), *has_vote)))
                .collect(),
        }
    }

    #[test]
    fn a_node_is_settled_only_when_no_other_member_has_its_address() {
        let others = [(1, "a:1", true), (2, "b:1", true)];
        let with = |own: &[(u64, &str, bool)]| standing(&view(&[&others[..], own].concat()));
        assert_eq!(with(&[(3, "c:1", true), (9, "c:1", false)]), Standing::Replaces);
        assert_eq!(with(&[(9, "c:1", true)]), Standing::Settled);
        assert_eq!(with(&[(3, "c:1", true), (9, "d:1", false)]), Standing::Settled);
        assert_eq!(with(&[(3, "c:1", true)]), Standing::Unknown);
        assert_eq!(standing(&view(&[])), Standing::Unknown);
    }
}
