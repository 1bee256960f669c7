//! Changes that operators request: a new leader, and other members. Any node accepts a change, and forwards it to the
//! leader.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use futures_util::future::BoxFuture;
use link::{NodeId, NodeNumber, Request, Target};
use tokio::sync::MutexGuard;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

use super::quorum::{Absence, Quorum};
use super::removal;
use crate::protocol::codec::CodecError;
use crate::protocol::messages::{
    Answer, CHANGE, NodeAddress, begin, check_end, check_version, put_text, text,
};
use crate::raft::node::{Role, View};
use crate::state::cluster::Cluster;

/// Timeout for a change, which may have to wait for a node to catch up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of attempts to send a change to the leader, which may be changing.
const TRIES: u32 = 20;
/// Delay between two attempts.
const PAUSE: Duration = Duration::from_millis(200);

/// A change that an operator requests. Nodes are named by id (16 hexadecimal digits) or by address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Transfers leadership.
    Transfer {
        /// The successor. `None` lets the leader choose.
        to: Option<String>,
    },
    /// Promotes a learner to a voter.
    Add {
        /// The learner to promote.
        node: String,
    },
    /// Removes a node from the cluster.
    Remove {
        /// The node to remove.
        node: String,
        /// Whether to remove the node even if the remaining voters cannot commit.
        is_forced: bool,
    },
}

/// Error from a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The change is not possible in the cluster's current state.
    #[error("{0}")]
    Refused(String),
    /// There is no leader, or the leader did not respond. The change may still take effect later.
    #[error("{0}")]
    Unavailable(String),
}

/// Interval at which a node that is configured to prefer leading requests leadership. The interval is long, so that a
/// node which keeps losing leadership causes few elections.
const SEEK_EVERY: Duration = Duration::from_secs(5);
/// Maximum number of entries by which a preferred leader may lag when it requests leadership.
const SEEK_LAG_MAX: u64 = 1_000;

/// Periodically requests leadership while this node is a healthy, caught-up voter that follows another leader. Never
/// returns.
pub(crate) async fn seek_leadership(cluster: Cluster) {
    loop {
        sleep_until(Instant::now() + SEEK_EVERY).await;

        let view = cluster.node().view();
        let has_vote = view.members.get(&view.id).is_some_and(|(_, has_vote)| *has_vote);
        if view.role != Role::Follower || view.leader.is_none() || !has_vote || !cluster.is_fit_to_lead() {
            continue;
        }

        let surveyed = cluster.survey().await;
        let most = surveyed
            .iter()
            .filter_map(|node| node.report.as_ref())
            .map(|report| report.applied)
            .max();
        if most.is_none_or(|most| most > view.applied + SEEK_LAG_MAX) {
            continue;
        }

        let to = Some(format!("{:016x}", view.id));
        match cluster.change(&Change::Transfer { to }).await {
            Ok(()) => info!("this node prefers to lead, and was given the leadership"),
            Err(error) => warn!(%error, "this node prefers to lead, and was not given the leadership"),
        }
    }
}

impl Cluster {
    /// Makes a change, forwarding it to the leader if necessary.
    pub fn change<'a>(&'a self, change: &'a Change) -> BoxFuture<'a, Result<(), ChangeError>> {
        // Boxed, or every crate that awaits this future would compile the Raft calls again.
        Box::pin(self.change_at_leader(change))
    }

    async fn change_at_leader(&self, change: &Change) -> Result<(), ChangeError> {
        let unavailable = |text: &str| Err(ChangeError::Unavailable(text.to_owned()));
        if self.started().is_none() {
            return unavailable("the node has not read its log yet");
        }
        if self.is_removed() {
            return Err(ChangeError::Refused(removal::ADVICE.to_owned()));
        }

        let mut last = "no node leads".to_owned();
        for _ in 0..TRIES {
            let view = self.node().view();
            let answer = match view.leader {
                Some(leader) if leader == view.id => Ok(self.apply_change(change).await),
                Some(leader) => self.send_on(leader, &view, change).await,
                None => Err("no node leads".to_owned()),
            };

            match answer {
                Ok(Answer::Done) => return Ok(()),
                Ok(Answer::Refused(reason)) => return Err(ChangeError::Refused(reason)),
                Ok(Answer::Elsewhere(_)) => last = "the leader has changed".to_owned(),
                Err(reason) => last = reason,
            }
            sleep_until(Instant::now() + PAUSE).await;
        }

        if !self.has_lost_majority().await {
            return unavailable(&last);
        }
        unavailable(&format!(
            "{last}; if a majority of the nodes is lost for good, see `holdfast cluster recover --help`"
        ))
    }

    async fn send_on(&self, leader: u64, view: &View, change: &Change) -> Result<Answer, String> {
        let address = view.members.get(&leader).map(|(address, _)| address.clone());
        let (Some(id), Some(address)) = (NodeId::new(leader), address) else {
            return Err("the node that leads is not known".to_owned());
        };

        let target = Target::node(id, address);
        let request = Request::new(CHANGE, change.encode());
        let answer = self
            .links()
            .call(&target, request, Instant::now() + CHANGE_TIMEOUT)
            .await;

        let answer = answer.map_err(|error| format!("the node that leads did not answer: {error}"))?;
        Answer::decode(answer).map_err(|error| error.to_string())
    }

    /// Handles a change that another node has forwarded.
    pub(crate) async fn answer_change(&self, body: Bytes) -> Result<Bytes, CodecError> {
        let change = Change::decode(body)?;
        Ok(self.apply_change(&change).await.encode())
    }

    /// Makes a change, if this node is the leader.
    async fn apply_change(&self, change: &Change) -> Answer {
        let made = match change {
            Change::Transfer { to } => self.transfer_leadership(to.as_deref()).await,
            Change::Add { node } => self.add(node).await,
            Change::Remove { node, is_forced } => self.remove(node, *is_forced).await,
        };
        made.err().unwrap_or(Answer::Done)
    }

    /// Waits until no other change is running, and returns the view from then. Fails unless this node is the leader.
    async fn begin_change(&self) -> Result<(MutexGuard<'_, ()>, View), Answer> {
        let turn = self.changes().lock().await;
        let view = self.node().view();
        if view.leader != Some(view.id) || view.role != Role::Leader {
            return Err(Answer::Elsewhere(None));
        }
        Ok((turn, view))
    }

    async fn transfer_leadership(&self, to: Option<&str>) -> Result<(), Answer> {
        let (_turn, view) = self.begin_change().await?;
        let wanted = to.map(|name| find(&view, name).ok_or_else(|| unknown(name)));
        let wanted = wanted.transpose()?;
        if wanted == Some(view.id) {
            return Ok(());
        }

        let is_wanted = |id| wanted.is_none_or(|wanted| wanted == id);
        let mut surveyed = self.survey_heard().await;
        surveyed.retain(|node| node.id == view.id || is_wanted(node.id));
        let quorum = self.quorum_of(&surveyed).await;

        match self.able_successor(&quorum, is_wanted) {
            Some(successor) if self.transfer_to(successor).await => Ok(()),
            Some(_) => Err(refused("the node did not take the leadership in time")),
            None => Err(match wanted.and_then(|id| quorum.absence(id)) {
                Some(absence) => refused(format!("{} {absence}", to.unwrap_or_default())),
                None => refused("no such node with a vote is in reach"),
            }),
        }
    }

    /// Returns the best successor that `is_wanted` accepts: a healthy one, or else one that still commits.
    fn able_successor(&self, quorum: &Quorum, is_wanted: impl Fn(u64) -> bool) -> Option<u64> {
        let commits = |id| quorum.absence(id).is_none_or(Absence::still_commits);
        self.best_successor(|id| is_wanted(id) && quorum.absence(id).is_none())
            .or_else(|| self.best_successor(|id| is_wanted(id) && commits(id)))
    }

    async fn add(&self, name: &str) -> Result<(), Answer> {
        let (turn, view) = self.begin_change().await?;
        let id = find(&view, name).ok_or_else(|| self.not_joined(name))?;
        if voters(&view).contains(&id) {
            return Ok(());
        }

        // Let the node catch up first: a voter that lags far behind could not help form a quorum at the next failure.
        // That can take long, so other changes may run meanwhile.
        drop(turn);
        match self.quorum().await.absence(id) {
            None | Some(Absence::Behind | Absence::NoLeader | Absence::LowOnSpace) => {}
            Some(absence) => return Err(refused(format!("{name} {absence}"))),
        }
        let caught_up = timeout(CHANGE_TIMEOUT, self.node().wait_for_learner(id, view.applied)).await;
        caught_up
            .map_err(|_| refused("it is not up to date yet"))?
            .map_err(refused)?;

        let (_turn, view) = self.begin_change().await?;
        if !view.members.contains_key(&id) {
            return Err(self.not_joined(name));
        }

        let mut voters = voters(&view);
        if voters.insert(id) {
            self.quorum().await.check_voters(&voters).map_err(refused)?;
            self.set_voters(voters).await?;
            info!(node = %NodeNumber(id), "a node was given a vote");
        }
        Ok(())
    }

    fn not_joined(&self, name: &str) -> Answer {
        let advice = "start it with an empty data directory and a member among its seeds, and add it then";
        if self.removals().contains(name) {
            refused(format!("{name} was removed from the cluster: {advice}"))
        } else {
            refused(format!("{name} has not joined, or was removed: {advice}"))
        }
    }

    async fn remove(&self, name: &str, is_forced: bool) -> Result<(), Answer> {
        let (_turn, view) = self.begin_change().await?;
        let id = find(&view, name).ok_or_else(|| unknown(name))?;

        let mut voters = voters(&view);
        if voters.remove(&id) {
            self.remove_voter(id, voters, is_forced).await?;
        } else {
            let learners = BTreeSet::from([id]);
            self.node().remove_learners(learners).await.map_err(refused)?;
        }

        let address = view.members[&id].0.clone();
        self.removals().record(NodeAddress { node: id, address });
        Ok(())
    }

    async fn remove_voter(&self, id: u64, remaining: BTreeSet<u64>, is_forced: bool) -> Result<(), Answer> {
        if remaining.is_empty() {
            return Err(refused("it is the only node with a vote"));
        }

        let is_leader = id == self.node().id();
        if is_leader || !is_forced {
            let quorum = self.quorum().await;
            if !is_forced && let Err(reason) = quorum.check_voters(&remaining) {
                return Err(refused(format!(
                    "{reason}; repair or remove the missing node first"
                )));
            }

            if is_leader {
                // The leader does not remove itself: it hands over, and the successor makes the change.
                return Err(match self.able_successor(&quorum, |_| true) {
                    Some(successor) if self.transfer_to(successor).await => Answer::Elsewhere(None),
                    Some(_) | None => refused("it leads, and nobody could take over"),
                });
            }
        }

        self.set_voters(remaining).await?;
        info!(node = %NodeNumber(id), "a node was taken out of the cluster");
        Ok(())
    }

    async fn set_voters(&self, voters: BTreeSet<u64>) -> Result<(), Answer> {
        // The test of the members takes seconds, in which the leader may have changed.
        if self.node().view().role != Role::Leader {
            return Err(Answer::Elsewhere(None));
        }

        let changed = timeout(CHANGE_TIMEOUT, self.node().set_voters(voters)).await;
        changed
            .map_err(|_| refused("a quorum has not agreed in time: it may be done later"))?
            .inspect_err(|error| warn!(%error, "the membership could not be changed"))
            .map_err(refused)
    }
}

fn refused(reason: impl std::fmt::Display) -> Answer {
    Answer::Refused(reason.to_string())
}

fn unknown(name: &str) -> Answer {
    Answer::Refused(format!(
        "{name} is no node of the cluster: name one by its id or address"
    ))
}

fn voters(view: &View) -> BTreeSet<u64> {
    let voters = view.members.iter().filter(|(_, (_, has_vote))| *has_vote);
    voters.map(|(id, _)| *id).collect()
}

/// Finds a node by its id or address.
fn find(view: &View, name: &str) -> Option<u64> {
    let is_it =
        |(id, (address, _)): &(&u64, &(String, bool))| address == name || format!("{id:016x}") == name;
    view.members.iter().find(is_it).map(|(id, _)| *id)
}

impl Change {
    fn encode(&self) -> Bytes {
        let mut to = begin();
        let (kind, name) = match self {
            Self::Transfer { to: None } => (0, ""),
            Self::Transfer { to: Some(name) } => (1, name.as_str()),
            Self::Add { node } => (2, node.as_str()),
            Self::Remove {
                node,
                is_forced: false,
            } => (3, node.as_str()),
            Self::Remove {
                node,
                is_forced: true,
            } => (4, node.as_str()),
        };

        to.put_u8(kind);
        put_text(&mut to, name);
        to.freeze()
    }

    fn decode(mut from: Bytes) -> Result<Self, CodecError> {
        check_version(&mut from)?;
        let kind = from.try_get_u8()?;
        let node = text(&mut from)?;
        check_end(&from)?;

        Ok(match kind {
            0 => Self::Transfer { to: None },
            1 => Self::Transfer { to: Some(node) },
            2 => Self::Add { node },
            3 | 4 => Self::Remove {
                node,
                is_forced: kind == 4,
            },
            _ => return Err(CodecError::Invalid("the kind of a change")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn membership_changes_round_trip_and_truncation_is_rejected() {
        let node = "10.0.0.1:7901".to_owned();
        for change in [
            Change::Transfer { to: None },
            Change::Transfer {
                to: Some(node.clone()),
            },
            Change::Add { node: node.clone() },
            Change::Remove {
                node: node.clone(),
                is_forced: false,
            },
            Change::Remove {
                node,
                is_forced: true,
            },
        ] {
            let bytes = change.encode();
            assert_eq!(Change::decode(bytes.clone()), Ok(change));
            assert!((0..bytes.len()).all(|end| Change::decode(bytes.slice(..end)).is_err()));
        }
    }
}
