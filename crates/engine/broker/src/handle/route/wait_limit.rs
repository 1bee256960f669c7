//! Limits the wait for this node's owner when the owner cannot respond. The limit does not depend on the commit thread,
//! which may hang on the disk.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use crate::partition::PartitionHandle;
use crate::protocol::{BrokerError, Leader, Reply, Request};

/// Interval at which a waiting local read checks for a stalled commit turn.
const STALL_CHECK_EVERY: Duration = Duration::from_millis(250);

/// The condition under which a request stops waiting for this node's owner.
#[derive(Debug, Clone, Copy)]
pub(super) enum WaitLimit {
    Endless,
    /// Wait until the commit turn stalls. This is for local reads, which need no leader.
    UntilStalled,
    /// Wait until this node is no longer the leader. A read can then go to the next leader, and a write's outcome is
    /// unknown.
    UntilDeposed {
        is_read: bool,
    },
}

impl WaitLimit {
    pub(super) fn for_request(partition: &PartitionHandle, request: &Request) -> Self {
        // A single node has no other node to fail over to.
        if partition.forwarder().is_none() || matches!(request, Request::EndPolls) {
            Self::Endless
        } else if matches!(request, Request::LocalRead(_)) {
            Self::UntilStalled
        } else {
            let is_read = matches!(request, Request::Read(_));
            Self::UntilDeposed { is_read }
        }
    }

    /// Waits for the owner's reply. The reply is lost if the owner stops while holding the request.
    pub(super) async fn wait(
        self,
        partition: &PartitionHandle,
        answer: oneshot::Receiver<Reply>,
    ) -> Result<Reply, BrokerError> {
        tokio::select! {
            biased;
            reply = answer => reply.map_err(|_| BrokerError::Unknown),
            ended = self.end(partition) => ended,
        }
    }

    async fn end(self, partition: &PartitionHandle) -> Result<Reply, BrokerError> {
        match self {
            Self::Endless => std::future::pending().await,
            Self::UntilStalled => {
                stall(partition).await;
                Err(BrokerError::NoLeader)
            }
            Self::UntilDeposed { is_read } => {
                partition.departure(Leader::Own).await;
                let again = Reply::NotLeader { wait_left: None };
                is_read.then_some(again).ok_or(BrokerError::Unknown)
            }
        }
    }
}

/// Waits until two consecutive checks find a stall. One check is not enough, because a pause of the whole process also
/// looks like a stall.
async fn stall(partition: &PartitionHandle) {
    let mut found = 0;
    while found < 2 {
        sleep_until(Instant::now() + STALL_CHECK_EVERY).await;
        found = if partition.is_stalled() { found + 1 } else { 0 };
    }
}
