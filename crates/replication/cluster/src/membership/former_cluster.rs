//! Detection of whether the cluster that a stopped node belonged to is still running.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use broker::{OsClock, OsRandom, Random, Survivor};
use bytes::Bytes;
use futures_util::future::join_all;
use link::{
    Cause, ClusterId, Environment, Handler, HandlerError, Identity, Links, NoObserver, NodeId, Options, Peer,
    Reason, Request, Secret, Security, Target, Tcp,
};
use tokio::time::Instant;

use crate::membership::survey::Report;
use crate::protocol::codec::{Mark, decode_raft_payload, decode_stored_membership};
use crate::protocol::messages::STATUS;
use crate::protocol::types::Payload;

/// Time after which a member that has not responded is considered off.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Listen address for the probe's links. A listener is mandatory, although no node needs to connect to the probe.
const LISTEN: &str = "127.0.0.1:0";

/// The cluster that a stopped node belonged to, as last recorded in that node's log.
#[derive(Debug)]
pub struct FormerCluster {
    /// The cluster's id.
    pub id: ClusterId,
    /// Id of the node that the log belongs to.
    pub node: u64,
    /// All nodes with their addresses, and whether each has a vote.
    pub members: BTreeMap<u64, (String, bool)>,
}

/// Result of probing a member's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Presence {
    /// The member is not running: nothing responds at the address, or only a different node that reports no leader.
    Off,
    /// A node of another cluster runs at the address.
    OtherCluster,
    /// The member runs, and has no leader.
    Leaderless,
    /// The node at the address is the leader, or is in contact with a leader.
    HasLeader,
    /// A node that may be the member runs at the address, but did not report its status, for the given reason.
    Unknown(String),
}

impl FormerCluster {
    /// Reads the cluster from a stopped node's data. Returns `None` if the node never became a member.
    pub fn from_survivor(survivor: &Survivor) -> io::Result<Option<Self>> {
        let mut membership = match &survivor.snapshot {
            Some(snapshot) => Some(
                decode_stored_membership(&snapshot.membership)?
                    .membership()
                    .clone(),
            ),
            None => None,
        };

        for entry in &survivor.raft_entries {
            if let Payload::Membership(changed) = decode_raft_payload(entry)? {
                membership = Some(changed);
            }
        }

        let (Some(mark), Some(membership)) = (Mark::decode(&survivor.mark)?, membership) else {
            return Ok(None);
        };

        let has_vote = |id: u64| membership.voter_ids().any(|voter| voter == id);
        let members = membership
            .nodes()
            .map(|(id, member)| (*id, (member.address.clone(), has_vote(*id))));
        Ok(mark.cluster.and_then(ClusterId::new).map(|id| Self {
            id,
            node: mark.node,
            members: members.collect(),
        }))
    }

    /// Probes every member's address, and returns the results in member order. Blocks.
    ///
    /// The node's own address is probed too, since the data directory may be a copy.
    pub fn probe(&self, security: Option<Security>) -> io::Result<Vec<Presence>> {
        let mut node = [0; 8];
        let mut secret = [0; 32];
        OsRandom.fill(&mut node);
        OsRandom.fill(&mut secret);

        // Without configured security, use a random secret. The handshake then fails, but gets far enough to
        // distinguish a member from another node.
        let security = security.unwrap_or_else(|| Security::Secret {
            current: Secret::new(secret).expect("it is not empty"),
            previous: None,
        });

        let identity = Identity {
            node: NodeId::new(u64::from_le_bytes(node)).unwrap_or(NodeId::MIN),
            cluster: Some(self.id),
            advertise: LISTEN.to_owned(),
            level: broker::level_max(),
        };
        let outside = Environment {
            network: Arc::new(Tcp),
            random: Arc::new(OsRandom),
            clock: Arc::new(OsClock),
            observer: Arc::new(NoObserver),
        };

        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let found = runtime.block_on(async {
            let links =
                Links::start(identity, Options::new(LISTEN, security), outside, RefusingHandler).await?;
            let asked = self
                .members
                .iter()
                .map(|(id, (address, _))| presence(&links, *id, address));
            Ok(join_all(asked).await)
        });

        // Do not wait for the runtime: a DNS lookup may still hang.
        runtime.shutdown_background();
        found
    }
}

async fn presence(links: &Links, id: u64, address: &str) -> Presence {
    match ask(links, NodeId::new(id), address).await {
        Ok(report) if report.leader.is_some() => Presence::HasLeader,
        Ok(_) => Presence::Leaderless,
        Err(Cause::Unreachable(_) | Cause::Unresolved(_) | Cause::Deadline) => Presence::Off,
        Err(Cause::Refused(Reason::OtherCluster)) => Presence::OtherCluster,
        // A different node responds. The cluster may have replaced the member since this log was last written, so ask
        // that node too.
        Err(Cause::Refused(Reason::OtherNode)) => match ask(links, None, address).await {
            Ok(report) if report.leader.is_some() => Presence::HasLeader,
            Ok(_) | Err(_) => Presence::Off,
        },
        Err(cause) => Presence::Unknown(cause.to_string()),
    }
}

async fn ask(links: &Links, node: Option<NodeId>, address: &str) -> Result<Report, Cause> {
    let target = Target {
        node,
        ..Target::anyone(address)
    };
    let request = Request::new(STATUS, Bytes::new());
    let answer = links
        .call(&target, request, Instant::now() + ANSWER_TIMEOUT)
        .await;
    let answer = answer.map_err(|error| error.cause().clone())?;
    Report::decode(answer).map_err(|error| Cause::Failed(error.to_string()))
}

struct RefusingHandler;

impl Handler for RefusingHandler {
    async fn call(&self, _peer: Peer, _kind: u16, _body: Bytes) -> Result<Bytes, HandlerError> {
        Err(HandlerError::UnknownKind)
    }
}
