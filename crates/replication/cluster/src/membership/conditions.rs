//! Measures whether each member can commit, as the input of a [`Quorum`].
//!
//! A node that responds may still be unable to write, and on an idle cluster nothing would reveal that. So each node
//! tests its disk with a real write, and has to apply what the most advanced node had applied when the check began.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use futures_util::future::{BoxFuture, join_all};
use link::{NodeId, Request, Target};
use tokio::time::{Instant, sleep_until, timeout};

use super::quorum::{Absence, Member, Quorum};
use super::survey::SurveyedNode;
use crate::protocol::codec::CodecError;
use crate::protocol::messages::{CONDITION, begin, check_end, check_version};
use crate::state::cluster::Cluster;
use crate::state::handovers::WRITE_MAX;

/// Time within which a node must apply the entries that another node had applied.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for another node's condition, which includes its test write.
const CONDITION_TIMEOUT: Duration = WRITE_MAX.saturating_add(Duration::from_secs(2));

/// The conditions that a node can report about itself, in the order of their wire codes.
const REPORTED: [Option<Absence>; 6] = [
    None,
    Some(Absence::Halted),
    Some(Absence::Hung),
    Some(Absence::Full),
    Some(Absence::Drained),
    Some(Absence::LowOnSpace),
];

impl Cluster {
    /// Tests every member. Takes up to a few seconds if a member is not healthy.
    pub fn quorum(&self) -> BoxFuture<'_, Quorum> {
        Box::pin(async move { self.quorum_of(&self.survey().await).await })
    }

    /// Works like [`Cluster::quorum`] for the members of a survey that has just been made.
    pub async fn quorum_of(&self, surveyed: &[SurveyedNode]) -> Quorum {
        let reports = surveyed.iter().filter_map(|node| node.report.as_ref());
        let applied = reports.map(|report| report.applied).max().unwrap_or(0);

        let members = surveyed.iter().map(|node| async move {
            let cluster = self.clone();
            let tested = node.clone();
            let absence = self
                .runtime()
                .spawn(async move { cluster.absence_of(&tested, applied).await });

            Member {
                id: node.id,
                address: node.address.clone(),
                has_vote: node.has_vote,
                absence: absence.await.unwrap_or(Some(Absence::Unreachable)),
            }
        });
        Quorum {
            members: join_all(members).await,
        }
    }

    /// Announces that this node is about to stop, so that it counts as missing from now on. Returns a warning if the
    /// cluster cannot commit without this node.
    ///
    /// With `keeps_majority`, such a node announces nothing and returns the warning as an error, unless waiting cannot
    /// help. Two nodes that call this at the same time never both rely on the other.
    pub async fn announce_stop(&self, keeps_majority: bool) -> Result<Option<String>, String> {
        let Some(id) = self.started().map(|node| node.id()) else {
            return Ok(None);
        };
        let judge = |quorum: Quorum| match quorum.stop_warning(id) {
            Some(warning) if keeps_majority && quorum.is_worth_waiting_for(id) => Err(warning),
            warning => Ok(warning),
        };

        // Check before the announcement too, so that a node that has to wait does not keep appearing as drained.
        if keeps_majority {
            judge(self.quorum().await)?;
        }

        self.0.announced_stops.fetch_add(1, Ordering::SeqCst);
        judge(self.quorum().await).inspect_err(|_| {
            self.0.announced_stops.fetch_sub(1, Ordering::SeqCst);
        })
    }

    /// Tests one member, which must catch up with the entry at Raft index `applied`.
    async fn absence_of(&self, node: &SurveyedNode, applied: u64) -> Option<Absence> {
        let until = Instant::now() + CATCH_UP_TIMEOUT;
        let Some(mut report) = node.report.clone() else {
            return Some(Absence::Unreachable);
        };

        let reported = self.ask_condition(node).await;
        if reported.is_some_and(|absence| !absence.still_commits()) {
            return reported;
        }

        let mut is_late = false;
        while report.leader.is_none() || report.applied < applied {
            if is_late {
                return Some(report.leader.map_or(Absence::NoLeader, |_| Absence::Behind));
            }
            is_late = Instant::now() >= until;

            sleep_until(Instant::now() + CATCH_UP_POLL_INTERVAL).await;
            report = match self.report_of(node.id, node.address.clone()).await {
                Some(report) => report,
                None => return Some(Absence::Unreachable),
            };
        }
        reported
    }

    async fn ask_condition(&self, node: &SurveyedNode) -> Option<Absence> {
        let id = match NodeId::new(node.id) {
            Some(id) if node.id != self.node().id() => id,
            Some(_) | None => return self.own_condition().await,
        };

        let target = Target::node(id, node.address.clone());
        let request = Request::new(CONDITION, Bytes::new());
        let deadline = Instant::now() + CONDITION_TIMEOUT;
        match self.links().call(&target, request, deadline).await {
            Ok(answer) => decode(answer).unwrap_or(Some(Absence::Unreachable)),
            Err(_) => Some(Absence::Unreachable),
        }
    }

    /// Returns this node's encoded condition, in response to another node's request.
    pub(crate) async fn answer_condition(&self) -> Bytes {
        encode(self.own_condition().await)
    }

    async fn own_condition(&self) -> Option<Absence> {
        let disk = self.disk();
        if self.halted().is_some() {
            return Some(Absence::Halted);
        }
        if disk.is_waiting_for_space {
            return Some(Absence::Full);
        }
        if disk.write_under_way >= Some(WRITE_MAX) {
            return Some(Absence::Hung);
        }

        match timeout(WRITE_MAX, self.node().probe_disk()).await {
            Ok(true) => {}
            Ok(false) => return Some(Absence::Full),
            Err(_) => return Some(Absence::Hung),
        }

        if self.is_stopping() {
            return Some(Absence::Drained);
        }
        self.free_space().is_short().then_some(Absence::LowOnSpace)
    }

    /// Returns whether this node is drained, is shutting down, or has announced that it will stop.
    pub fn is_stopping(&self) -> bool {
        self.0.avoids_leading.load(Ordering::Acquire) || self.0.announced_stops.load(Ordering::SeqCst) > 0
    }
}

fn encode(condition: Option<Absence>) -> Bytes {
    let code = (0..).zip(REPORTED).find(|(_, reported)| *reported == condition);
    let mut to = begin();
    to.put_u8(code.map_or(u8::MAX, |(code, _)| code));
    to.freeze()
}

fn decode(mut from: Bytes) -> Result<Option<Absence>, CodecError> {
    check_version(&mut from)?;
    let condition = REPORTED.get(usize::from(from.try_get_u8()?));
    check_end(&from)?;
    condition
        .copied()
        .ok_or(CodecError::Invalid("the condition of a node"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_keep_their_bytes() {
        assert_eq!(encode(None), [1_u8, 0][..]);
        assert_eq!(encode(Some(Absence::Full)), [1_u8, 3][..]);
        assert_eq!(encode(Some(Absence::LowOnSpace)), [1_u8, 5][..]);
        for condition in REPORTED {
            assert_eq!(decode(encode(condition)), Ok(condition));
        }
        assert!(decode(Bytes::from_static(&[1, 6])).is_err());
    }
}
