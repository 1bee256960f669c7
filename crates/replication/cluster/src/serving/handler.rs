//! Dispatch of requests from other nodes.

use broker::ForwardingNode;
use bytes::Bytes;
use link::{DISCOVERY_KINDS_END, Handler, HandlerError, Links, Peer};

use crate::health::{agreement, clocks, disk_space, full_follower};
use crate::membership::{copies, forming, removal, unexpected_nodes};
use crate::protocol::codec::CodecError;
use crate::protocol::messages::{
    self, ADOPT, CHANGE, CLOCK, COMPARE, CONDITION, DESCRIBE, DISCOVER, FORWARD, FULL, JOIN, Kind,
    MEMBERSHIP, NewCluster, NodeAddress, PURPOSE, REVERTED, ROOM, STATUS, TELL, VERIFY, VITALS,
};
use crate::state::cluster::Cluster;

impl Cluster {
    async fn answer_forwarded(&self, peer: &Peer, body: &[u8]) -> Result<Bytes, HandlerError> {
        let asker = ForwardingNode {
            node: Some(types::NodeId(peer.node.as_u64())),
            answer_bytes_max: link::BODY_BYTES_MAX,
            may_move_clock: self.settings().is_dev,
        };
        let broker = self.0.broker.get().ok_or(HandlerError::Busy)?;
        Ok(broker.serve_forwarded(body, asker).await)
    }

    async fn answer_join(&self, peer: &Peer, body: Bytes) -> Result<Bytes, HandlerError> {
        let place = NodeAddress::decode(body).map_err(malformed)?;
        if place.node != peer.node.as_u64() {
            return Err(HandlerError::Failed(
                "a node can ask to join for itself alone".to_owned(),
            ));
        }

        // Spawned, so that the join continues if the caller disconnects. The caller later finds that it is a member.
        let cluster = self.clone();
        let admitted = self
            .runtime()
            .spawn(async move { forming::admit(&cluster, place).await });
        let answer = admitted
            .await
            .map_err(|error| HandlerError::Failed(error.to_string()))?;
        Ok(answer.encode())
    }

    /// Handles the requests that are open to nodes without a cluster, and to nodes of another cluster.
    async fn answer_discovery(
        &self,
        links: &Links,
        peer: &Peer,
        kind: u16,
        body: Bytes,
    ) -> Result<Bytes, HandlerError> {
        match kind {
            DISCOVER => {
                NodeAddress::decode(body).map_err(malformed)?;
                let found = forming::own_standing(self).await;
                Ok(found.map_err(HandlerError::Failed)?.encode())
            }
            ADOPT => {
                let founding = NewCluster::decode(body).map_err(malformed)?;
                Ok(forming::adopt(self, founding).await.encode())
            }
            DESCRIBE => unexpected_nodes::answer(self, &peer.address, body)
                .await
                .map_err(malformed),
            PURPOSE => Ok(Bytes::copy_from_slice(&[u8::from(self.settings().is_dev)])),
            VERIFY => Ok(copies::verdict(self, links, peer).await.encode()),
            _ => Err(HandlerError::UnknownKind),
        }
    }
}

/// The link handler that serves requests from other nodes.
pub(super) struct ClusterHandler(pub(super) Cluster);

fn malformed(error: CodecError) -> HandlerError {
    HandlerError::Failed(error.to_string())
}

impl Handler for ClusterHandler {
    async fn call(&self, peer: Peer, kind: u16, body: Bytes) -> Result<Bytes, HandlerError> {
        let cluster = &self.0;
        let (Some(node), Some(links)) = (cluster.started(), cluster.0.links.get()) else {
            return Err(HandlerError::Busy);
        };

        if kind < DISCOVERY_KINDS_END {
            // Boxed to keep the future of each forwarded request small.
            return Box::pin(cluster.answer_discovery(links, &peer, kind, body)).await;
        }

        // Any peer with the secret may read the status: a cloned node and `cluster recover` both need to know whether
        // the cluster is serving.
        if !matches!(kind, STATUS | VITALS) && !copies::admits(cluster, links, &peer).await {
            return Err(HandlerError::NotMember);
        }

        if let Some(kind) = messages::kind(kind) {
            if cluster.halted().is_some() {
                return Err(HandlerError::Failed("this node has halted".to_owned()));
            }
            if matches!(kind, Kind::Vote | Kind::PreVote) && cluster.conflicts_met().is_superseded() {
                return Err(HandlerError::NotMember);
            }
            let answer = node.answer(kind, body).await;
            return answer.map_err(|error| HandlerError::Failed(error.to_string()));
        }

        match kind {
            // Reject a removed node, so that it stops serving clients.
            FORWARD | TELL | CHANGE | FULL if !node.has_member(peer.node.as_u64()) => Err(HandlerError::Busy),
            FORWARD | TELL => cluster.answer_forwarded(&peer, &body).await,
            STATUS => Ok(cluster.answer_report()),
            VITALS => Ok(cluster.0.vitals.borrow().clone()),
            CHANGE => {
                // Spawned, so that the change continues if the caller disconnects.
                let runtime = cluster.runtime().clone();
                let cluster = cluster.clone();
                let made = runtime
                    .spawn(async move { cluster.answer_change(body).await })
                    .await;
                made.map_err(|error| HandlerError::Failed(error.to_string()))?
                    .map_err(malformed)
            }
            // Boxed to keep the future of each forwarded request small.
            CONDITION => Ok(Box::pin(cluster.answer_condition()).await),
            FULL => Box::pin(full_follower::handle_report(cluster, body))
                .await
                .map_err(malformed),
            MEMBERSHIP => {
                let asker = NodeAddress {
                    node: peer.node.as_u64(),
                    address: peer.address,
                };
                Ok(removal::answer(cluster, asker).encode())
            }
            ROOM => disk_space::handle_report(cluster, peer.node.as_u64(), &body).map_err(malformed),
            CLOCK => clocks::handle_reading(cluster, body).map_err(malformed),
            REVERTED => {
                cluster.halt_as_rolled_back();
                Ok(Bytes::new())
            }
            COMPARE => agreement::handle_checkpoint(cluster, peer.node.as_u64(), body).map_err(malformed),
            JOIN => cluster.answer_join(&peer, body).await,
            _ => Err(HandlerError::UnknownKind),
        }
    }
}
