//! Comparison of state hashes between nodes, to detect replicas that have diverged.
//!
//! Each node periodically sends a checkpoint (a hash of its state after a given entry) to all other nodes. The hash of
//! a majority of the voters is taken as correct, and a node with a different hash halts. If no hash has a majority,
//! every node halts.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::Checkpoint;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use link::{NodeId, NodeNumber, Request, Target};
use tokio::time::Instant;
use tracing::{debug, error, warn};
use types::LogIndex;

use crate::protocol::codec::{CodecError, NODES_MAX};
use crate::protocol::messages::{COMPARE, REVERTED};
use crate::state::agreement::{Point, Verdict};
use crate::state::cluster::Cluster;
use crate::state::halt::HaltCause;

/// Timeout for the requests that this module sends to other nodes.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends this node's checkpoint (state hash) to all other members, and compares the hashes in their responses.
pub(crate) fn send_checkpoint(cluster: &Cluster, checkpoint: Checkpoint) {
    let own = cluster.node().id();
    let point = (checkpoint.index, checkpoint.since);
    cluster.comparing().note(point, own, checkpoint.hash);
    halt_if_diverged(cluster, point);

    let view = cluster.node().view();
    let others = view.members.into_iter().filter(|(id, _)| *id != own);
    let body = encode(checkpoint);
    for (id, (address, _)) in others {
        let cluster = cluster.clone();
        let body = body.clone();
        let Some(node) = NodeId::new(id) else { continue };

        cluster.runtime().clone().spawn(async move {
            let target = Target::node(node, address);
            let request = Request::new(COMPARE, body);
            let answer = cluster
                .links()
                .call(&target, request, Instant::now() + TIMEOUT)
                .await;

            let known = answer.map(decode_known);
            match known {
                Ok(Ok(known)) => {
                    for (node, hash) in known.into_iter().filter(|(node, _)| *node != own) {
                        cluster.comparing().note(point, node, hash);
                    }
                    halt_if_diverged(&cluster, point);
                }
                // The failure is harmless: a later checkpoint will be compared instead.
                Err(error) => debug!(%error, node = %NodeNumber(id), "a checkpoint was not compared"),
                Ok(Err(error)) => debug!(%error, node = %NodeNumber(id), "a checkpoint was not compared"),
            }
        });
    }
}

/// Records another node's state hash. Returns the encoded list of all hashes known for the same [`Point`] in the log.
pub(crate) fn handle_checkpoint(cluster: &Cluster, node: u64, body: Bytes) -> Result<Bytes, CodecError> {
    let checkpoint = decode(body)?;
    let point = (checkpoint.index, checkpoint.since);
    cluster.comparing().note(point, node, checkpoint.hash);
    halt_if_diverged(cluster, point);
    Ok(encode_known(&cluster.comparing().known(point)))
}

fn halt_if_diverged(cluster: &Cluster, (index, since): Point) {
    let view = cluster.node().view();
    let voters = view.members.iter().filter(|(_, (_, has_vote))| *has_vote);
    let voters = voters.map(|(id, _)| *id).collect();

    let what = if since.is_some() {
        "what it did"
    } else {
        "its state"
    };

    let reason = match cluster.comparing().verdict((index, since), view.id, &voters) {
        Verdict::GoOn => return,
        Verdict::Differs => format!(
            "{what} up to entry {index} differs from that of a majority of nodes. It serves no more. If the others have a \
             leader, move its directory aside and start it with an empty one: it gets their state"
        ),
        Verdict::NoMajority => format!(
            "{what} up to entry {index} differs between the nodes, and no majority has the same. None of them serves any \
             more: keep all their directories, and see `holdfast docs cluster when-nodes-differ`"
        ),
    };

    cluster.halt(HaltCause::Diverged, reason);
}

impl Cluster {
    /// Notifies a node that it has lost acknowledged entries, so that the node halts.
    pub(crate) fn notify_reverted(&self, node: u64, address: &str) {
        error!(
            node = %NodeNumber(node),
            address,
            "a node has lost what it had acknowledged: it runs on an older copy of its data, and is told to halt"
        );

        let Some(id) = NodeId::new(node) else { return };
        let cluster = self.clone();
        let target = Target::node(id, address.to_owned());

        self.runtime().spawn(async move {
            let request = Request::new(REVERTED, Bytes::new());
            let told = cluster.links().call(&target, request, Instant::now() + TIMEOUT);
            if let Err(error) = told.await {
                // The notification is repeated when the node rejects the next heartbeat.
                warn!(%error, "cannot tell a node that it has lost acknowledged entries");
            }
        });
    }

    /// Halts this node because the leader reports that it has lost acknowledged entries.
    pub(crate) fn halt_as_rolled_back(&self) {
        self.halt(
 HaltCause::RolledBack,
            "this node has lost entries that it had acknowledged to the leader: its data directory is an older copy. Keep it aside \
             and start the node with an empty one"
                .to_owned(),
        );
    }

    /// Halts this node because the leader lacks a committed entry.
    pub(crate) fn halt_as_last_good_copy(&self, index: LogIndex) {
        let reason = format!(
            "the leader lacks entry {index}, which this node knows to be committed: other nodes run on older copies of their data, \
             and this node may have the only copy of acknowledged messages. Keep its data directory and do not start it empty: see \
             `holdfast docs runbooks last-good-copy`"
        );
        self.halt(HaltCause::LastGoodCopy, reason);
    }

    /// Halts this node: shuts Raft down for the rest of the process's life.
    pub(crate) fn halt(&self, cause: HaltCause, reason: String) {
        if self.halted().is_some() {
            return;
        }

        error!(reason, "this node has halted");
        self.set_halted(cause, reason);

        let node = self.node().clone();
        self.runtime().spawn(async move {
            node.step_down();
            if let Err(error) = node.shutdown().await {
                error!(%error, "Raft did not shut down cleanly");
            }
        });
    }
}

fn encode(checkpoint: Checkpoint) -> Bytes {
    let mut to = BytesMut::new();
    to.put_u64_le(checkpoint.index.0);
    to.put_u8(u8::from(checkpoint.since.is_some()));
    to.put_u64_le(checkpoint.since.unwrap_or_default().0);
    to.put_u64_le(checkpoint.hash);
    to.freeze()
}

fn decode(mut from: Bytes) -> Result<Checkpoint, CodecError> {
    let index = LogIndex(from.try_get_u64_le()?);
    let has_since = match from.try_get_u8()? {
        0 => false,
        1 => true,
        _ => return Err(CodecError::Invalid("the kind of a checkpoint")),
    };
    let since = LogIndex(from.try_get_u64_le()?);
    let hash = from.try_get_u64_le()?;

    // Trailing bytes from later versions are ignored: comparison must keep working when nodes run different versions.
    Ok(Checkpoint {
        index,
        since: has_since.then_some(since),
        hash,
    })
}

fn encode_known(known: &BTreeMap<u64, u64>) -> Bytes {
    let mut to = BytesMut::new();
    to.put_u8(u8::try_from(known.len()).unwrap_or(u8::MAX));
    for (node, hash) in known.iter().take(usize::from(u8::MAX)) {
        to.put_u64_le(*node);
        to.put_u64_le(*hash);
    }
    to.freeze()
}

fn decode_known(mut from: Bytes) -> Result<Vec<(u64, u64)>, CodecError> {
    let count = usize::from(from.try_get_u8()?);
    if count > NODES_MAX {
        return Err(CodecError::Invalid("the number of nodes"));
    }
    (0..count)
        .map(|_| Ok((from.try_get_u64_le()?, from.try_get_u64_le()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoints_round_trip_and_truncation_is_rejected() {
        for since in [None, Some(LogIndex(3))] {
            let checkpoint = Checkpoint {
                index: LogIndex(9),
                since,
                hash: u64::MAX,
            };
            let bytes = encode(checkpoint);
            assert_eq!(decode(bytes.clone()), Ok(checkpoint));
            assert!((0..bytes.len()).all(|end| decode(bytes.slice(..end)).is_err()));
        }
        let known = BTreeMap::from([(1, 2), (3, 4)]);
        let bytes = encode_known(&known);
        assert_eq!(decode_known(bytes.clone()), Ok(known.into_iter().collect()));
        assert!((0..bytes.len()).all(|end| decode_known(bytes.slice(..end)).is_err()));
    }
}
