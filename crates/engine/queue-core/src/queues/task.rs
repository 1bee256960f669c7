//! Message move tasks. A task moves the messages that a dead-letter queue held when the task started, one at a time, as
//! background work during other commands.
//!
//! A task is part of the state, so it resumes after a restart and moves each message exactly once. A moved message is
//! treated as new, with a new id, a new send time and receive counts of zero.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::{MessageId, QueueId, QueueKey, Sequence, Timestamp, WallTime};

use crate::SelectiveTask;

/// The id of a task: the bytes of a UUID.
pub type TaskId = MessageId;

/// The status of a move task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskStatus {
    /// The task is moving messages, or waiting for messages that are in flight.
    Running,
    /// All messages were moved, have otherwise left the queue, or belong to another subscriber than the destination.
    Completed,
    /// A client cancelled the task.
    Cancelled,
    /// A message could not be moved.
    Failed(TaskFailure),
}

/// The reason that a move task failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskFailure {
    /// The destination does not exist or, below feature level 21, has a different queue type than the source.
    NoDestination,
    /// No destination was named, and a message was not dead-lettered from anywhere.
    NoOrigin,
}

/// One move task, running or ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredTask", into = "StoredTask")]
pub struct MoveTask {
    /// The id of the task.
    pub id: TaskId,
    /// The dead-letter queue.
    pub source: QueueId,
    /// The destination queue. If `None`, each message returns to the queue that it was dead-lettered from.
    pub destination: Option<QueueKey>,
    /// Maximum number of messages to move per second.
    pub rate: Option<u32>,
    /// Time at which the task started.
    pub started: WallTime,
    /// The status of the task.
    pub status: TaskStatus,
    /// Number of messages that the source held when the task started.
    pub to_move: u64,
    /// Messages moved so far.
    pub moved: u64,
    /// The earliest time at which the next message may move.
    pub(crate) next_at: Timestamp,
    /// The selection, if the task does not move all messages. Stored in a separate snapshot section, and not sent to
    /// other nodes.
    pub selective: Option<Box<SelectiveTask>>,
    /// The failure with which a running task will end, because it has passed over a message that cannot return.
    pub(crate) deferred_failure: Option<TaskFailure>,
}

/// A [`MoveTask`] as it is stored and sent to other nodes.
#[derive(Serialize, Deserialize)]
struct StoredTask {
    id: TaskId,
    source: QueueId,
    destination: Option<QueueKey>,
    rate: Option<u32>,
    started: WallTime,
    status: StoredStatus,
    to_move: u64,
    moved: u64,
    next_at: Timestamp,
}

/// A [`TaskStatus`] combined with the task's deferred failure.
#[derive(Serialize, Deserialize)]
enum StoredStatus {
    Running,
    Completed,
    Cancelled,
    Failed(TaskFailure),
    /// Running, after passing over a message that cannot return. The task ends with this failure.
    RunningWithFailure(TaskFailure),
}

impl From<MoveTask> for StoredTask {
    fn from(task: MoveTask) -> Self {
        let status = match (task.status, task.deferred_failure) {
            (TaskStatus::Running, None) => StoredStatus::Running,
            (TaskStatus::Running, Some(failure)) => StoredStatus::RunningWithFailure(failure),
            (TaskStatus::Completed, _) => StoredStatus::Completed,
            (TaskStatus::Cancelled, _) => StoredStatus::Cancelled,
            (TaskStatus::Failed(failure), _) => StoredStatus::Failed(failure),
        };

        Self {
            id: task.id,
            source: task.source,
            destination: task.destination,
            rate: task.rate,
            started: task.started,
            status,
            to_move: task.to_move,
            moved: task.moved,
            next_at: task.next_at,
        }
    }
}

impl From<StoredTask> for MoveTask {
    fn from(stored: StoredTask) -> Self {
        let (status, deferred_failure) = match stored.status {
            StoredStatus::Running => (TaskStatus::Running, None),
            StoredStatus::RunningWithFailure(failure) => (TaskStatus::Running, Some(failure)),
            StoredStatus::Completed => (TaskStatus::Completed, None),
            StoredStatus::Cancelled => (TaskStatus::Cancelled, None),
            StoredStatus::Failed(failure) => (TaskStatus::Failed(failure), None),
        };

        Self {
            id: stored.id,
            source: stored.source,
            destination: stored.destination,
            rate: stored.rate,
            started: stored.started,
            status,
            to_move: stored.to_move,
            moved: stored.moved,
            next_at: stored.next_at,
            selective: None,
            deferred_failure,
        }
    }
}

/// The progress of a move task, as stored in the source queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MoveProgress {
    /// The number of the task.
    pub(crate) task: u64,
    /// Sequence number of the first message to arrive after the task started. Messages from this number on stay in the
    /// source.
    pub(crate) boundary: Sequence,
    /// Messages before the boundary that are still in the source.
    pub(crate) remaining: u64,
    /// FIFO queues: search cursor in the groups' serving order. Groups up to this ticket (position) are skipped,
    /// because their first message arrived after the task started.
    pub(crate) passed: i64,
}

impl MoveProgress {
    pub(crate) const fn new(task: u64, boundary: Sequence, remaining: u64) -> Self {
        Self {
            task,
            boundary,
            remaining,
            passed: i64::MIN,
        }
    }

    pub(crate) fn left(&mut self, sequence: Sequence) {
        self.remaining -= u64::from(sequence < self.boundary);
    }

    /// Moves the search cursor back before a group that has entered the serving order at position `ticket`, so that the
    /// task does not skip the group.
    pub(crate) fn enters(&mut self, ticket: i64) {
        self.passed = self.passed.min(ticket - 1);
    }
}

/// Returns the new id of the nth message that a task moves. Every node computes the same id, which cannot be guessed
/// without the task's id.
pub(crate) fn new_id(task: &TaskId, number: u64) -> MessageId {
    let hash = Sha256::new()
        .chain_update(task.as_bytes())
        .chain_update(number.to_le_bytes())
        .finalize();
    MessageId::from_random(hash.first_chunk().copied().unwrap_or_default())
}
