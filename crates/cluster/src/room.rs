//! When a leader hands over. One below its reserve hands over to a voter that has room, if a quorum has. So does one that could not send
//! its state because contents of it are damaged, or whose disk hangs.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use admission::RateLimits;
use broker::{Fullness, Margin};
use bytes::Bytes;
use journal::Space;
use link::Request;
use tokio::time::Instant;
use tracing::warn;

use crate::cluster::Cluster;
use crate::disks::{Disk, Disks};
use crate::messages::ROOM;
use crate::node::Role;
use crate::raft::codec::CodecError;

/// The entries that are kept behind a snapshot take at most one part in so many of the free space.
const KEPT_PARTS: u64 = 16;
/// How long a leader serves nobody before it lets another node lead.
const UNHEARD_MAX: Duration = Duration::from_secs(2);
/// How long it does not ask to lead again after that, even if it is preferred.
const UNHEARD_COUNTS_FOR: Duration = Duration::from_secs(600);
/// How long one write to its log may take before a leader lets another node lead.
const WRITE_MAX: Duration = Duration::from_secs(3);
/// How often the log repeats why leadership is handed over, and how often a leader with damaged contents tries it.
const REPEAT_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct State {
    disks: Disks,
    used_percent: Option<u8>,
    is_handing_over: bool,
    /// Limits what is repeated, in the time since its first use.
    repeats: Option<(Instant, RateLimits<&'static str>)>,
    /// Since when it leads and serves nobody, or when it gave up for that.
    unheard_since: Option<Instant>,
    left_unheard_at: Option<Instant>,
    /// The write to the log that is under way, and since when it has been seen.
    write: Option<(u64, Instant)>,
}

/// What this node knows of the disks of all.
#[derive(Debug, Default)]
pub(crate) struct Rooms(Mutex<State>);

impl State {
    /// Whether a leader with damaged contents hands over now: not again soon, as it may be the only one who can lead.
    fn may_leave_damaged(&mut self, now: Instant) -> bool {
        self.is_due("leave for damage", now)
    }

    /// Whether a leader gives up now that a quorum does not answer in time.
    fn must_leave_unheard(&mut self, is_unheard: bool, now: Instant) -> bool {
        if !is_unheard {
            self.unheard_since = None;
            return false;
        }
        let since = *self.unheard_since.get_or_insert(now);
        let must_leave = now - since >= UNHEARD_MAX;
        if must_leave {
            // It tries again after as long.
            (self.unheard_since, self.left_unheard_at) = (Some(now), Some(now));
        }
        must_leave
    }

    /// Whether something may be repeated, such as a line in the log. A node tries to hand over again and again while nobody takes over.
    fn is_due(&mut self, what: &'static str, now: Instant) -> bool {
        let (since, limits) = self.repeats.get_or_insert((now, RateLimits::per(REPEAT_EVERY)));
        limits.is_due(what, now - *since)
    }

    /// Whether the same write has been under way for too long. It says so again after as long.
    fn is_hung(&mut self, write: Option<u64>, now: Instant) -> bool {
        let since = self.write.filter(|(seen, _)| Some(*seen) == write);
        let since = since.map_or(now, |(_, since)| since);
        let is_hung = now - since >= WRITE_MAX;
        self.write = write.map(|write| (write, if is_hung { now } else { since }));
        is_hung
    }
}

impl Rooms {
    /// Takes note of how full this node's disk is.
    pub(crate) fn measured(&self, space: Space) {
        let used = space.total.saturating_sub(space.available);
        let percent = (used.saturating_mul(100)).checked_div(space.total);
        self.state().used_percent = percent.and_then(|percent| u8::try_from(percent).ok());
    }

    /// Whether this node's disk was below its reserve when somebody looked last.
    pub(crate) fn is_short(&self) -> bool {
        self.state().disks.own == Disk::Short
    }

    pub(crate) fn quorum_margin(&self) -> Option<Margin> {
        match self.state().disks.of_quorum {
            Disk::Tight(margin) => Some(margin),
            Disk::Short | Disk::Roomy => None,
        }
    }

    /// Whether this node gave up leading not long ago because the others did not answer it in time.
    pub(crate) fn was_unheard(&self) -> bool {
        let left = self.state().left_unheard_at;
        left.is_some_and(|left| left.elapsed() < UNHEARD_COUNTS_FOR)
    }

    /// Returns how full this node's disk is; none if nobody has looked.
    pub(crate) fn used_percent(&self) -> Option<u8> {
        self.state().used_percent
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Every change of it is whole.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Takes note of whether this node is below its reserve. Returns whether a quorum has room.
pub(crate) fn look(cluster: &Cluster, space: Space, fullness: Fullness) -> bool {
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
    let reached = Vec::from_iter(
        voters
            .iter()
            .copied()
            .filter(|id| *id == view.id || cluster.reaches(*id)),
    );
    let (disk, now, mut state) = (Disk::of(fullness), Instant::now(), cluster.rooms().state());
    let tells = state.disks.measured(disk, now);
    let with_room = state.disks.look(view.id, &reached, voters.len(), now);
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
        hand_over(cluster, reason, move |id| with_room.contains(&id));
    }
    has_quorum
}

/// Lets another node lead if contents are damaged here that a client or another node was to get. To be called every now and then.
pub(crate) fn leave_damaged(cluster: &Cluster) {
    if cluster.node().take_damaged() && cluster.rooms().state().may_leave_damaged(Instant::now()) {
        let reason =
            "messages on this node's disk are damaged: handing leadership to a node with good copies";
        hand_over(cluster, reason, |_| true);
    }
}

/// Lets another node lead if the answers of a quorum have come too late here for a while: then this one serves nobody, and the others
/// have no reason to elect another, because they hear it all the time. To be called every now and then.
pub(crate) fn leave_unheard(cluster: &Cluster) {
    let view = cluster.node().view();
    let is_unheard = view.role == Role::Leader && view.leader.is_none();
    if cluster
        .rooms()
        .state()
        .must_leave_unheard(is_unheard, Instant::now())
    {
        hand_over(
            cluster,
            "most nodes are down or answer too late: handing leadership to another node, if one can take it",
            |_| true,
        );
    }
}

/// Lets another node lead if this one's disk hangs: its heartbeats go on, so the others elect nobody. To be called every now and then.
pub(crate) fn leave_hung(cluster: &Cluster) {
    let write = cluster.node().write_under_way();
    if cluster.rooms().state().is_hung(write, Instant::now()) {
        let reason =
            "a write to the log has not finished for 3 s: handing leadership to another node; check the disk";
        hand_over(cluster, reason, |_| true);
    }
}

/// Lets another node lead if this one cannot open the data keys. It still stands in elections: the keys may have been sealed anew in
/// entries that are applied only once there is a leader. To be called every now and then.
pub(crate) fn leave_locked(cluster: &Cluster) {
    let broker = cluster.broker().filter(|broker| broker.lacks_data_keys());
    if broker.is_some_and(|broker| broker.leads())
        && cluster.rooms().state().is_due("leave for keys", Instant::now())
    {
        let reason = "this node cannot decrypt the data keys: handing leadership to another node";
        hand_over(cluster, reason, |_| true);
    }
}

/// Hands leadership over, if this node has it, to one that is wanted.
fn hand_over(cluster: &Cluster, reason: &'static str, is_wanted: impl Fn(u64) -> bool + Send + 'static) {
    if cluster.node().view().role != Role::Leader
        || std::mem::replace(&mut cluster.rooms().state().is_handing_over, true)
    {
        return;
    }
    let cluster = cluster.clone();
    cluster.runtime().clone().spawn(async move {
        if cluster.rooms().state().is_due(reason, Instant::now()) {
            warn!("{reason}");
        }
        // If nobody takes it, there is an election: this node sends no more heartbeats.
        if let Some(successor) = cluster.nearest(is_wanted) {
            cluster.transfer_to(successor).await;
        }
        cluster.rooms().state().is_handing_over = false;
    });
}

/// Hears whether another node has room.
pub(crate) fn heard(cluster: &Cluster, node: u64, body: &Bytes) -> Result<Bytes, CodecError> {
    let disk = Disk::decode(body)?;
    cluster.rooms().state().disks.hear(node, disk, Instant::now());
    Ok(Bytes::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_serves_nobody_gives_up_after_a_while() {
        let (mut state, now) = (State::default(), Instant::now());
        let at = |millis| now + Duration::from_millis(millis);
        for (millis, is_unheard, must_leave) in [
            (0, true, false),
            (1_900, true, false),
            (1_950, false, false),
            (2_000, true, false),
            (3_900, true, false),
            (4_000, true, true),
            (4_050, true, false),
            (6_000, true, true),
        ] {
            assert_eq!(
                state.must_leave_unheard(is_unheard, at(millis)),
                must_leave,
                "{millis}"
            );
        }
    }

    #[test]
    fn a_disk_hangs_if_one_write_takes_long_and_not_if_many_do_together() {
        let (mut state, now) = (State::default(), Instant::now());
        for (seconds, write, is_hung) in [
            (0, Some(1), false),
            (2, Some(3), false),
            (4, Some(3), false),
            (5, Some(3), true),
            (6, Some(3), false),
            (8, Some(3), true),
            (9, None, false),
            (20, None, false),
        ] {
            assert_eq!(
                state.is_hung(write, now + Duration::from_secs(seconds)),
                is_hung,
                "{seconds}"
            );
        }
    }

    #[test]
    fn a_leader_with_damage_hands_over_now_and_then() {
        let (mut state, now) = (State::default(), Instant::now());
        assert!(state.may_leave_damaged(now));
        assert!(!state.may_leave_damaged(now + REPEAT_EVERY / 2));
        assert!(state.may_leave_damaged(now + REPEAT_EVERY));
    }

    #[test]
    fn a_reason_is_logged_once_a_minute() {
        let (mut state, start) = (State::default(), Instant::now());
        let logged = [("a", 0), ("a", 59), ("a", 60), ("b", 61)]
            .map(|(reason, seconds)| state.is_due(reason, start + Duration::from_secs(seconds)));
        assert_eq!(logged, [true, false, true, true]);
    }
}
