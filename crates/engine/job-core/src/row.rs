//! A row of the ledger, which holds a job with its queue and message, and the row's encoding.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::{QueueId, Slot};

use crate::{Job, State};

/// The queue that a job belongs to, identified by queue id and generation. Each purge starts a new generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Home {
    /// The queue.
    pub queue: QueueId,
    /// Number of times that the queue had been purged before this generation.
    pub generation: u32,
}

/// The index of a row in the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowId(pub(crate) u32);

impl RowId {
    /// Creates a row id from its number. The row may be free, or may not exist.
    pub const fn from_number(number: u32) -> Self {
        Self(number)
    }

    /// Returns the row's number, which is the same on every node.
    pub const fn number(self) -> u32 {
        self.0
    }
}

/// A job together with its queue and its message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The job's queue.
    pub home: Home,
    /// The job.
    pub job: Job,
    /// The slot of the message that carries the job, or `None` once the job has ended.
    pub slot: Option<Slot>,
    pub(crate) mark: Mark,
}

/// A row's membership in one of the ledger's lists, such as the quarantine or the list of ended jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mark {
    None,
    /// The job waits for its `run_at`.
    Scheduled,
    /// The job is quarantined, with this quarantine number. Jobs that were quarantined later have higher numbers.
    Quarantined(u64),
    /// The bulk replay with this number is waiting for the job's outcome.
    Replayed(u64),
    /// The job has ended, and has this 1-based position in the list of ended jobs.
    Ended(u64),
    /// The job has ended, and is kept only for its parent or its open children.
    Held,
}

/// The first fields of a row, which are read without allocating.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct Head<'a> {
    pub(crate) home: Home,
    pub(crate) state: State,
    pub(crate) id: &'a [u8],
}

impl<'a> Head<'a> {
    /// Decodes the first fields of a row, and returns them with the remaining bytes.
    pub(crate) fn read(bytes: &'a [u8]) -> (Self, &'a [u8]) {
        postcard::take_from_bytes(bytes).expect("a ledger reads what it wrote")
    }

    /// Returns whether the row is a job, as opposed to a step, a signal or another record of a workflow.
    pub(crate) const fn is_job(&self) -> bool {
        !self.id.is_empty()
    }
}

impl Row {
    /// Decodes a row from outside this ledger. Returns `None` if the bytes are not a valid row.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let row: Self = postcard::from_bytes(bytes).ok()?;
        let is_part = row
            .job
            .workflow()
            .is_some_and(|workflow| workflow.key().is_some());
        let is_record = is_part && row.job.has_ended() && row.mark == Mark::Held;
        (is_record || !row.job.is_record()).then_some(row)
    }

    pub(crate) fn read(bytes: &[u8]) -> Self {
        postcard::from_bytes(bytes).expect("a ledger reads what it wrote")
    }

    pub(crate) fn to_bytes(&self) -> Arc<[u8]> {
        let mut bytes = Vec::with_capacity(256);
        postcard::to_extend(self, &mut bytes).expect("plain values always encode");
        bytes.into()
    }
}
