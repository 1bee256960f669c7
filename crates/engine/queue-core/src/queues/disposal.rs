//! An operator's request to move or delete selected messages.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use types::{MessageId, QueueId, QueueKey, Sequence, Slot};

/// A request to move or delete messages of one queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disposal {
    /// The id of the queue that the operator viewed. A recreated queue with the same name reuses sequence numbers, and
    /// must not be affected.
    pub incarnation: QueueId,
    /// Random bytes: the id of the task, and the seed for the new ids of moved messages.
    pub id: MessageId,
    /// The action to apply to the messages.
    pub action: DisposalAction,
    /// The messages.
    pub chosen: ChosenMessages,
}

/// The action to apply to selected messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DisposalAction {
    /// Moves each message back to the queue that it was dead-lettered from, or to the queue of its subscription.
    MoveBack,
    /// Moves all messages to another queue of the same account and type.
    MoveTo(QueueKey),
    /// Deletes the messages, and discards their jobs.
    Delete,
}

/// The messages that an operator selected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChosenMessages {
    /// An explicit list, processed immediately and in order. Each message has its own outcome.
    Listed(Vec<(Sequence, Slot)>),
    /// All messages that match a selection, processed by a background task.
    Matching {
        /// The messages.
        selection: Selection,
        /// The number of matches that the proposer counted. The task reports this number until its own count is
        /// complete.
        expected: u64,
        /// Maximum number of messages to process per second.
        rate: Option<u32>,
    },
    /// Like [`Self::Listed`], but also takes messages that are in flight, unless they carry a job. Their receipt handles
    /// then refer to no message. Requires feature level 27.
    ListedInAnyState(Vec<(Sequence, Slot)>),
}

impl Disposal {
    /// Returns whether the disposal takes messages away from their consumers.
    pub(crate) const fn takes_in_flight(&self) -> bool {
        matches!(self.chosen, ChosenMessages::ListedInAnyState(_))
    }
}

/// A filter that selects a queue's messages up to a sequence number, by dead-letter source. No message can join a
/// selection later, because a message that enters a queue gets a new sequence number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The highest sequence number in the selection.
    pub until: Sequence,
    /// The filter on the queue that the messages were dead-lettered from.
    pub origins: Origins,
}

/// A filter by the queue that a message was dead-lettered from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origins {
    /// Every message.
    Any,
    /// Messages that were not dead-lettered.
    Direct,
    /// Messages from queues of these names.
    Among(BTreeSet<QueueKey>),
}

impl Origins {
    /// Returns whether a message with this origin passes the filter.
    pub fn admit(&self, origin: Option<&QueueKey>) -> bool {
        match self {
            Self::Any => true,
            Self::Direct => origin.is_none(),
            Self::Among(keys) => origin.is_some_and(|key| keys.contains(key)),
        }
    }
}

/// The extra state of a move task that processes only selected messages instead of the whole queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelectiveTask {
    /// The messages that the task processes.
    pub selection: Selection,
    /// Whether the task deletes the messages instead of moving them.
    pub deletes: bool,
    /// The first slot that the task has not scanned yet; `None` after the last slot.
    pub(crate) scanned: Option<u32>,
    /// Cursor of the current pass over the messages found so far. Those up to this sequence number were skipped because
    /// they were in flight, and are retried in the next pass.
    pub(crate) passed: Sequence,
}

impl SelectiveTask {
    pub(crate) const fn new(selection: Selection, deletes: bool) -> Self {
        Self {
            selection,
            deletes,
            scanned: Some(0),
            passed: Sequence(0),
        }
    }
}

/// The reason that a listed message was neither moved nor deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DisposalRefusal {
    /// The message has left the queue.
    #[error("the message is gone")]
    Gone,
    /// A consumer holds the message's lease.
    #[error("the message is in flight")]
    InFlight,
    /// The action is `MoveBack`, but the message was not dead-lettered.
    #[error("the message has no queue to return to")]
    NoOrigin,
    /// The queue that the message came from no longer exists.
    #[error("the queue that the message came from does not exist")]
    NoDestination,
}
