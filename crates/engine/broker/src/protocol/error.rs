//! The errors that a request to the broker can return.

use admission::{Resource, Shortage};
use queue_core::{QueueError, TopicError};
use types::PartitionId;

use crate::protocol::request::Reply;

/// The reason that a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BrokerError {
    /// The state machine rejected the request.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// Too many requests are waiting, or the disk is full. The request had no effect, and a retry may succeed.
    #[error("too much waits already")]
    Overloaded,
    /// The disk has no space for more messages. The request had no effect, and a retry may succeed.
    #[error("the disk is almost full")]
    NoRoom,
    /// The account has used its share of a shared resource. The request had no effect, and a retry may succeed.
    #[error("the account has its share of the {} that there is room for", .0.noun())]
    Throttled(Resource),
    /// The request may or may not have taken effect.
    #[error("the outcome is not known")]
    Unknown,
    /// The state is still being recovered from the journal. The request had no effect.
    #[error("the state is still being read")]
    Recovering,
    /// No leader exists or is reachable. The request had no effect, and a retry may succeed.
    #[error("no node leads")]
    NoLeader,
    /// The server is stopping. The request had no effect.
    #[error("the server is stopping")]
    Stopping,
    /// The account's partition is not available in this process. The request had no effect, and another node can serve
    /// the request.
    #[error("partition {0} is served by another instance")]
    NotHeld(PartitionId),
    /// One of several partitions is unavailable. The request had no effect, and a retry may succeed.
    #[error("partition {0} is unavailable")]
    Unavailable(PartitionId),
    /// The account is paused for a move to another partition. The request had no effect, and a retry may succeed.
    #[error("the account is moving to another partition, or its partition is being attached")]
    Moving,
    /// This node cannot decrypt a data key. The request had no effect, and a node with the correct seal key can serve
    /// it.
    #[error("the data keys cannot be decrypted with this server's auth.seal_key")]
    Locked,
}

impl From<TopicError> for BrokerError {
    fn from(error: TopicError) -> Self {
        Self::Queue(error.into())
    }
}

pub(crate) fn refusal_of_contents(shortage: Shortage) -> BrokerError {
    Reply::from_shortage(shortage, Resource::Contents).into()
}

/// Converts a reply that is not the expected response into an error.
impl From<Reply> for BrokerError {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Refused(QueueError::Elsewhere) => Self::Moving,
            Reply::Refused(error) => Self::Queue(error),
            Reply::NotTaken => Self::Overloaded,
            Reply::NoRoom => Self::NoRoom,
            Reply::Throttled(resource) => Self::Throttled(resource),
            Reply::NotLeader { .. } => Self::NoLeader,
            Reply::Unknown
            | Reply::Done
            | Reply::Enqueued(_)
            | Reply::Published(_)
            | Reply::Received(_)
            | Reply::ReceivedAfter { .. }
            | Reply::Entries(_)
            | Reply::Moved(_)
            | Reply::Job(_)
            | Reply::Workflow(_)
            | Reply::Parts(_)
            | Reply::Submitted(_)
            | Reply::Jobs(_)
            | Reply::Limits(_)
            | Reply::JobsSnapshot(_)
            | Reply::JobHolds(_)
            | Reply::GroupBacklogs(_)
            | Reply::Restored(_)
            | Reply::Schedule(_)
            | Reply::Schedules(_)
            | Reply::OverdueTicks(_)
            | Reply::Tasks(_)
            | Reply::Page(_)
            | Reply::Description(_)
            | Reply::Queues(_)
            | Reply::Losses(_)
            | Reply::State(_)
            | Reply::Messages(_)
            | Reply::Clock(_)
            | Reply::Archives(_)
            | Reply::Range(_)
            | Reply::Withheld(_)
            | Reply::BlockedGroups(_)
            | Reply::LastEntry(_)
            | Reply::TopicTotals(_)
            | Reply::Mark(_) => Self::Unknown,
        }
    }
}
