//! Identification of unexpected nodes at a member's address or at a seed: a node with an empty data directory, or a node
//! of another cluster.
//!
//! A rejected handshake proves nothing, so this node connects again as a guest (an authenticated link that may cross
//! clusters). Two clusters that meet this way, and both have a leader, report a conflict. If a successor (a cluster that
//! `cluster recover` created from this cluster) has taken a member's address, this node also stops voting, and halts once
//! it has no leader. The probes of seeds never halt a node, because the other cluster may be a drill on a copy.
//!
//! `cluster init` creates a new secret, and clusters with different secrets cannot describe themselves to each other. A
//! cluster with a leader then reports the conflict on the evidence of rejected handshakes, and does nothing else.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use link::{Cause, Reason, Request, Target};
use tokio::time::{Instant, sleep_until};

use crate::health::peer_links::LinkFailure;
use crate::protocol::codec::CodecError;
use crate::protocol::messages::{DESCRIBE, DISCOVER, Description, NodeStanding};
use crate::state::cluster::Cluster;
use crate::state::conflicts::Conflict;
use crate::state::halt::HaltCause;

/// Interval at which this node checks for addresses to probe. Shorter than any election timeout, so that old members
/// which restart together detect a recovered cluster before they elect a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Interval between two probes of the same addresses.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum time that a node waits for a leader before halting, once its cluster has been superseded by a recovered
/// cluster. A restarted node needs a moment to find its leader.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);

/// Time for which a rejected call from another cluster counts as evidence. A node redials within this time.
const FOREIGN_CALL_MAX_AGE: Duration = Duration::from_secs(5);

/// The question that a probe of an address is meant to answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Question {
    /// Whether the node at a member's address is empty, that is, belongs to no cluster.
    EmptyNode,
    /// Whether the cluster at a member's address was recovered from this cluster.
    Successor,
    /// Whether another cluster serves at a seed that is not a member's address.
    OtherCluster,
}

/// Probes the addresses where unexpected nodes respond, until this node halts.
pub(crate) async fn run(cluster: Cluster) {
    let mut asked = BTreeSet::new();
    let mut asked_at = Instant::now();
    let mut own_names = BTreeSet::new();
    let mut led_at = Instant::now();

    while cluster.halted().is_none() {
        let mut due = questions(&cluster);
        due.retain(|(address, _)| !own_names.contains(address));

        for (address, _) in asked.difference(&due) {
            cluster.links().forget(&Target::guest(address));
            cluster.empty_nodes().remove(address);
        }

        if due != asked || asked_at.elapsed() >= PROBE_INTERVAL {
            let answers = join_all(
                due.iter()
                    .map(|(address, question)| ask(&cluster, address, *question)),
            )
            .await;
            let at_own = due.iter().zip(answers);
            let at_own = at_own.filter(|(_, answer)| *answer == Err(Cause::Refused(Reason::Myself)));
            own_names.extend(at_own.map(|((address, _), _)| address.clone()));
            asked = due;
            asked_at = Instant::now();
            report_foreign_caller(&cluster).await;
        }

        let is_superseded = cluster.conflicts_met().is_superseded();
        if !is_superseded || cluster.has_leader().await {
            led_at = Instant::now();
        } else if led_at.elapsed() >= LEADERLESS_MAX {
            halt(&cluster, &asked);
        }

        sleep_until(Instant::now() + POLL_INTERVAL).await;
    }

    for (address, _) in asked {
        cluster.links().forget(&Target::guest(address));
    }
}

fn questions(cluster: &Cluster) -> BTreeSet<(String, Question)> {
    let links = cluster.peer_links();
    let mut questions = BTreeSet::new();
    for link in &links {
        match link.failure {
            Some(LinkFailure::EmptyNode | LinkFailure::OtherNode) => {
                questions.insert((link.address.clone(), Question::EmptyNode));
            }
            Some(LinkFailure::OtherCluster) => {
                questions.insert((link.address.clone(), Question::Successor));
            }
            Some(LinkFailure::Unresolved | LinkFailure::Refused(_) | LinkFailure::NoAnswer) | None => {}
        }
    }

    if !cluster.node().view().members.is_empty() {
        let is_member =
            |seed: &str| seed == cluster.address() || links.iter().any(|link| link.address == seed);
        let seeds = cluster.settings().seeds.iter().filter(|seed| !is_member(seed));
        questions.extend(seeds.map(|seed| (seed.clone(), Question::OtherCluster)));
    }
    questions
}

async fn ask(cluster: &Cluster, address: &str, question: Question) -> Result<(), Cause> {
    let call = async |kind, body| {
        let target = Target::guest(address);
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let answer = cluster
            .links()
            .call(&target, Request::new(kind, body), deadline)
            .await;
        answer.map_err(|error| error.cause().clone())
    };
    let malformed = |error: CodecError| Cause::Failed(error.to_string());

    if question == Question::EmptyNode {
        let found = NodeStanding::decode(call(DISCOVER, cluster.node_address().encode()).await?)
            .map_err(malformed)?;
        match found {
            NodeStanding::Fresh { .. } => cluster.empty_nodes().insert(address.to_owned()),
            NodeStanding::Member { .. } => cluster.empty_nodes().remove(address),
        };
        return Ok(());
    }

    let own = describe(cluster).await;
    let other = match call(DESCRIBE, own.encode()).await {
        Err(Cause::Refused(Reason::WrongSecret)) if own.has_leader => {
            if question == Question::Successor || is_of_other_cluster(cluster, address).await {
                report_unproven(cluster, address);
            }
            return Ok(());
        }
        answer => Description::decode(answer?).map_err(malformed)?,
    };
    if question == Question::Successor && other.supersedes(&own) {
        cluster.conflicts_met().meet_successor();
    }

    compare(cluster, &own, &other, address);
    Ok(())
}

/// Returns whether the node at `address` rejects an ordinary link because it belongs to another cluster.
async fn is_of_other_cluster(cluster: &Cluster, address: &str) -> bool {
    let target = Target::anyone(address.to_owned());
    let request = Request::new(DISCOVER, cluster.node_address().encode());
    let answer = cluster
        .links()
        .call(&target, request, Instant::now() + ANSWER_TIMEOUT)
        .await;

    cluster.links().forget(&target);
    answer.is_err_and(|error| *error.cause() == Cause::Refused(Reason::OtherCluster))
}

/// Reports a cluster with another secret that keeps dialling this node, if this node is alone. Such a node has usually been restored at the
/// address of a member, and may have no seeds to probe.
async fn report_foreign_caller(cluster: &Cluster) {
    if let Some(host) = cluster.links().foreign_caller(FOREIGN_CALL_MAX_AGE)
        && cluster.node().view().members.len() == 1
        && cluster.has_leader().await
    {
        report_unproven(cluster, &host);
    }
}

fn report_unproven(cluster: &Cluster, address: &str) {
    cluster.conflicts_met().meet(Conflict::TwoClusters {
        address: address.to_owned(),
        is_superseded: false,
    });
}

/// Handles a `DESCRIBE` request from the node at `address`, and returns the description of this node's cluster.
pub(crate) async fn answer(cluster: &Cluster, address: &str, body: Bytes) -> Result<Bytes, CodecError> {
    let other = Description::decode(body)?;
    let own = describe(cluster).await;
    compare(cluster, &own, &other, address);
    Ok(own.encode())
}

/// Describes the cluster of this node.
async fn describe(cluster: &Cluster) -> Description {
    let node = cluster.node();
    Description {
        cluster: node.cluster(),
        former: node.former(),
        has_leader: cluster.has_leader().await,
        name: cluster.name().to_owned(),
        addresses: node
            .view()
            .members
            .into_values()
            .map(|(address, _)| address)
            .collect(),
    }
}

fn compare(cluster: &Cluster, own: &Description, other: &Description, address: &str) {
    if own.has_leader && other.has_leader && own.cluster != other.cluster {
        let address = address.to_owned();
        cluster.conflicts_met().meet(Conflict::TwoClusters {
            address,
            is_superseded: other.supersedes(own),
        });
    }
}

fn halt(cluster: &Cluster, asked: &BTreeSet<(String, Question)>) {
    let taken = asked
        .iter()
        .filter(|(_, question)| *question == Question::Successor);
    let taken: Vec<&str> = taken.map(|(address, _)| address.as_str()).collect();
    let reason = format!(
        "`holdfast cluster recover` has replaced this node's cluster, and another cluster answers at {}. Keep this data directory \
         aside, and start the node with an empty one to join the new cluster",
        taken.join(" and ")
    );
    cluster.halt(HaltCause::Superseded, reason);
}
