//! Disk space in a cluster. Nodes report their free space to each other. A leader whose free space falls below its
//! reserve (the space that must stay free) hands over to a voter with free space, provided that a quorum has free
//! space.

use broker::Fullness;
use bytes::Bytes;
use journal::Space;
use link::Request;
use tokio::time::Instant;

use super::handover::hand_over;
use crate::protocol::codec::CodecError;
use crate::protocol::messages::ROOM;
use crate::state::cluster::Cluster;
use crate::state::disks::Disk;

/// Divisor for the log's trim target: entries behind a snapshot are trimmed to `1 / KEPT_PARTS` of the free disk space,
/// unless a follower still needs them.
const KEPT_PARTS: u64 = 16;

/// Acts on a new measurement of this node's disk: trims the log, notifies the other members, and hands leadership over
/// if necessary. Returns whether a quorum has free space.
pub(crate) fn on_measurement(cluster: &Cluster, space: Space, fullness: Fullness) -> bool {
    let is_short = fullness == Fullness::Short;
    let view = cluster.node().view();
    let voters = view.members.iter().filter(|(_, (_, has_vote))| *has_vote);
    let voters: Vec<u64> = voters.map(|(id, _)| *id).collect();
    if voters.is_empty() {
        return !is_short;
    }

    cluster
        .node()
        .trim(space.available / KEPT_PARTS, fullness, cluster.runtime());

    let reached: Vec<_> = voters
        .iter()
        .copied()
        .filter(|id| *id == view.id || cluster.reaches(*id))
        .collect();

    let disk = Disk::from_fullness(fullness);
    let now = Instant::now();
    let mut state = cluster.free_space();
    let tells = state.disks.measured(disk, now);
    let with_space = state.disks.update_quorum(view.id, &reached, voters.len(), now);
    let has_quorum = state.disks.of_quorum != Disk::Short;
    drop(state);

    if tells {
        for (id, (address, _)) in view.members.iter().filter(|(id, _)| **id != view.id) {
            let request = Request::new(ROOM, disk.encode());
            cluster.notify(*id, address.clone(), request);
        }
    }

    if is_short && has_quorum {
        let reason = "the disk is almost full: leadership goes to a node that has room";
        hand_over(cluster, reason, move |id| with_space.contains(&id));
    }

    has_quorum
}

/// Records another node's report of its free space.
pub(crate) fn handle_report(cluster: &Cluster, node: u64, body: &Bytes) -> Result<Bytes, CodecError> {
    let disk = Disk::decode(body)?;
    cluster
        .free_space()
        .disks
        .record_report(node, disk, Instant::now());
    Ok(Bytes::new())
}
