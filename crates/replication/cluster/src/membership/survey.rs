//! The status that the nodes of a cluster report to each other.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use link::{NodeId, Request, Target};
use tokio::time::Instant;

use crate::protocol::codec::CodecError;
use crate::protocol::messages::{STATUS, VITALS, begin, check_end, check_version};
use crate::raft::node::{Role, View};
use crate::state::cluster::Cluster;

/// Timeout for a status request to another node.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// The status that a node reports about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The node's Raft role.
    pub role: Role,
    /// The leader that the node is in contact with.
    pub leader: Option<u64>,
    /// The node's current term.
    pub term: u64,
    /// Index of the last entry that the node has applied.
    pub applied: u64,
    /// Usage of the node's disk, in percent. `None` before the first measurement.
    pub disk_used_percent: Option<u8>,
}

/// A member of the cluster, with its reported status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurveyedNode {
    /// The node's id.
    pub id: u64,
    /// Address at which other nodes reach this node.
    pub address: String,
    /// Whether the node is a voter.
    pub has_vote: bool,
    /// The node's status. `None` if the node did not respond.
    pub report: Option<Report>,
}

impl Cluster {
    /// Requests the status of every member.
    pub async fn survey(&self) -> Vec<SurveyedNode> {
        self.survey_among(true).await
    }

    /// Lists every member, but requests the status of only the recently reachable members, so as not to wait for a node
    /// that hangs.
    pub async fn survey_heard(&self) -> Vec<SurveyedNode> {
        self.survey_among(false).await
    }

    /// Requests another node's vitals (health data for operators). Returns `None` if the node does not respond, or runs
    /// a version without vitals.
    pub async fn ask_vitals(&self, node: &SurveyedNode) -> Option<Bytes> {
        let cluster = self.clone();
        let id = node.id;
        let address = node.address.clone();
        let asked = async move { cluster.ask_about_itself(VITALS, id, address).await };
        self.runtime().spawn(asked).await.ok()?
    }

    async fn survey_among(&self, asks_silent: bool) -> Vec<SurveyedNode> {
        let Some(node) = self.started() else {
            return Vec::new();
        };

        let mut view = node.view();
        if self.is_removed() {
            view.members.insert(view.id, (self.address().to_owned(), false));
        }

        let mut asked = Vec::new();
        for (id, (address, has_vote)) in view.members.clone() {
            let cluster = self.clone();
            let address_asked = address.clone();
            let report = if id == view.id {
                let own = cluster.report(&view);
                self.runtime().spawn(async move { Some(own) })
            } else if !asks_silent && !self.reaches(id) {
                self.runtime().spawn(async { None })
            } else {
                self.runtime()
                    .spawn(async move { cluster.ask_report(id, address_asked).await })
            };
            asked.push((id, address, has_vote, report));
        }

        let mut surveyed = Vec::new();
        for (id, address, has_vote, report) in asked {
            surveyed.push(SurveyedNode {
                id,
                address,
                has_vote,
                // A panic in the task has already been reported.
                report: report.await.ok().flatten(),
            });
        }
        surveyed
    }

    fn report(&self, view: &View) -> Report {
        Report {
            // A leader that has lost its quorum is reported as a candidate, although Raft still calls it the leader.
            role: if view.role == Role::Leader && !view.has_quorum {
                Role::Candidate
            } else {
                view.role
            },
            leader: view
                .leader
                .filter(|leader| *leader == view.id || self.reaches(*leader)),
            term: view.term,
            applied: view.applied,
            disk_used_percent: self.free_space().used_percent(),
        }
    }

    /// Returns whether the cluster has a leader: either this node, or another node that confirms its role when asked.
    /// After a restart, the remembered leader may be out of date.
    pub(crate) async fn has_leader(&self) -> bool {
        let mut view = self.node().view();
        match view.leader.and_then(|leader| view.members.remove_entry(&leader)) {
            Some((leader, _)) if leader == view.id => true,
            Some((leader, (address, _))) if self.reaches(leader) => {
                let report = self.ask_report(leader, address).await;
                report.is_some_and(|report| report.role == Role::Leader)
            }
            Some(_) | None => false,
        }
    }

    /// Returns the status of any member, including this node.
    pub(super) async fn report_of(&self, id: u64, address: String) -> Option<Report> {
        let view = self.node().view();
        if id == view.id {
            return Some(self.report(&view));
        }
        self.ask_report(id, address).await
    }

    async fn ask_report(&self, id: u64, address: String) -> Option<Report> {
        Report::decode(self.ask_about_itself(STATUS, id, address).await?).ok()
    }

    async fn ask_about_itself(&self, kind: u16, id: u64, address: String) -> Option<Bytes> {
        let target = Target::node(NodeId::new(id)?, address);
        let request = Request::new(kind, Bytes::new());
        let answer = self
            .links()
            .call(&target, request, Instant::now() + STATUS_TIMEOUT)
            .await;
        answer.ok()
    }

    /// Returns this node's encoded [`Report`], in response to a status request.
    pub(crate) fn answer_report(&self) -> Bytes {
        self.report(&self.node().view()).encode()
    }
}

impl Report {
    fn encode(&self) -> Bytes {
        let mut to = begin();
        to.put_u8(match self.role {
            Role::Leader => 0,
            Role::Follower => 1,
            Role::Candidate => 2,
            Role::Learner => 3,
        });

        to.put_u64_le(self.leader.unwrap_or(0));
        to.put_u64_le(self.term);
        to.put_u64_le(self.applied);
        to.put_u8(self.disk_used_percent.unwrap_or(u8::MAX));
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self, CodecError> {
        check_version(&mut from)?;

        let role = match from.try_get_u8()? {
            0 => Role::Leader,
            1 => Role::Follower,
            2 => Role::Candidate,
            3 => Role::Learner,
            _ => return Err(CodecError::Invalid("the role of a node")),
        };

        let report = Self {
            role,
            leader: Some(from.try_get_u64_le()?).filter(|leader| *leader > 0),
            term: from.try_get_u64_le()?,
            applied: from.try_get_u64_le()?,
            disk_used_percent: Some(from.try_get_u8()?).filter(|percent| *percent <= 100),
        };
        check_end(&from)?;
        Ok(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_round_trip_and_truncation_is_rejected() {
        for (leader, disk_used_percent) in [(None, None), (Some(7), Some(100))] {
            let report = Report {
                role: Role::Learner,
                leader,
                term: 3,
                applied: u64::MAX,
                disk_used_percent,
            };
            let bytes = report.encode();
            assert_eq!(Report::decode(bytes.clone()), Ok(report));
            assert!((0..bytes.len()).all(|end| Report::decode(bytes.slice(..end)).is_err()));
        }
    }
}
