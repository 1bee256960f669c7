//! Changes to one partition among several: initialisation, the quotas of its accounts, and the steps by which an
//! account arrives or leaves. The rules are in `commands/placement/host.rs`.

use std::fmt;
use std::sync::Arc;

use types::{LogIndex, QueueName, TenantId, Timestamp};

use crate::{PayloadId, Quotas};

/// A change to one partition in a deployment with several: initialisation, quotas, or a step of an account move or
/// restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HostChange {
    /// Initialises a new partition for its first account. Repeating the change has no effect.
    Found {
        /// The partition's id space (the prefix of its queue and content ids), from the placement table.
        id_space: u32,
        /// The time to which the state clock jumps forward, so that the messages of an arriving account keep their
        /// ages.
        clock: Timestamp,
    },
    /// Copies the quotas of an account from the first partition to another.
    Quotas {
        /// The account.
        account: TenantId,
        /// The complete set of quotas.
        quotas: Quotas,
    },
    /// A step of a move. Every step is safe to repeat.
    Transfer {
        /// The account.
        account: TenantId,
        /// The epoch (fencing token) of the move. The step is rejected once the partition has applied a step of a later
        /// epoch.
        epoch: u64,
        /// The step to perform.
        step: TransferStep,
    },
    /// Begins to restore an account that has no queues or topics, replacing any earlier restore. The outcome is
    /// [`Outcome::Moved`](crate::Outcome::Moved) with the id of the restore.
    BeginRestore {
        /// The account.
        account: TenantId,
        /// Number of contents that the restore will upload.
        contents: u32,
        /// Upper bound on the log indexes that the account's contents had before the backup. The sequence numbers of
        /// the account's topics continue above this index.
        after: LogIndex,
    },
    /// Begins to restore some queues of an account that may have other queues.
    BeginQueueRestore {
        /// The account.
        account: TenantId,
        /// Number of contents that the restore will upload.
        contents: u32,
        /// Upper bound on the log indexes that the contents had before the backup.
        after: LogIndex,
    },
    /// A step of a restore: `Contents`, `State`, `Adopt`, `Merge` or `Drop`. The steps differ from those of a move: a
    /// content's index is its zero-based position in the restore, `Adopt` serves the account immediately, and `Drop`
    /// removes only the uploaded data.
    Restore {
        /// The account.
        account: TenantId,
        /// The id of the restore.
        id: u64,
        /// The step to perform.
        step: TransferStep,
    },
}

/// A step of a move, on its source or its target.
#[derive(Clone, PartialEq, Eq)]
pub enum TransferStep {
    /// The target prepares to receive the account, and discards any earlier copy that it has never served.
    Begin,
    /// The target stages (stores for a later `Adopt`) contents under the ids that they have on the source.
    Contents(Vec<(PayloadId, Arc<[u8]>)>),
    /// The target stages (stores for a later `Adopt`) a piece of the account's state, as encoded by
    /// [`write_account`](crate::PartitionSnapshot::write_account).
    State {
        /// The offset of the piece in that output.
        offset: u64,
        /// The piece.
        bytes: Arc<[u8]>,
    },
    /// The target builds the account from the uploaded contents and state, but does not serve the account yet.
    Adopt {
        /// The total length of all `State` pieces; 0 for an account without data.
        bytes: u64,
    },
    /// The source stops serving the account.
    Freeze,
    /// The partition starts or resumes serving an account that is in the `Adopted` or `Frozen` state.
    Open,
    /// The partition removes all data of the account.
    Drop,
    /// The target starts serving the account. Rejected if the target has no copy from epoch `since` or later, which
    /// happens if its log was rolled back.
    OpenCopy {
        /// The epoch at which the copy was made.
        since: u64,
    },
    /// Completes a restore of some queues, each of which must be empty or missing. The outcome is
    /// [`Outcome::Restored`](crate::Outcome::Restored).
    Merge {
        /// The total length of all `State` pieces.
        bytes: u64,
        /// The queues to restore. The uploaded state may include other queues, which hold messages or children of the
        /// restored jobs.
        queues: Vec<QueueName>,
    },
}

impl HostChange {
    /// Returns the contents that the change carries, in their order in the log entry.
    pub fn contents(&self) -> &[(PayloadId, Arc<[u8]>)] {
        if let Some(TransferStep::Contents(contents)) = self.step() {
            contents
        } else {
            &[]
        }
    }

    /// Returns the length of the piece of state that the change carries.
    pub(crate) fn state_bytes(&self) -> usize {
        if let Some(TransferStep::State { bytes, .. }) = self.step() {
            bytes.len()
        } else {
            0
        }
    }

    /// Returns the total length of the contents that the change carries.
    pub(crate) fn content_bytes(&self) -> usize {
        self.contents().iter().map(|(_, content)| content.len()).sum()
    }

    pub(crate) const fn is_recovery(&self) -> bool {
        matches!(self, Self::BeginRestore { .. } | Self::Restore { .. })
    }

    /// Returns whether the change is part of a queue restore.
    pub(crate) const fn restores_queues(&self) -> bool {
        matches!(self, Self::BeginQueueRestore { .. })
            || matches!(self.step(), Some(TransferStep::Merge { .. }))
    }

    /// Returns the step of a move or a restore.
    pub const fn step(&self) -> Option<&TransferStep> {
        match self {
            Self::Transfer { step, .. } | Self::Restore { step, .. } => Some(step),
            Self::Found { .. }
            | Self::Quotas { .. }
            | Self::BeginRestore { .. }
            | Self::BeginQueueRestore { .. } => None,
        }
    }
}

// Contents and state hold client data, which must never be printed.
impl fmt::Debug for TransferStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Begin => f.write_str("Begin"),
            Self::Contents(contents) => write!(f, "Contents({})", contents.len()),
            Self::State { offset, bytes } => write!(f, "State({} bytes at {offset})", bytes.len()),
            Self::Adopt { bytes } => write!(f, "Adopt({bytes} bytes)"),
            Self::Merge { bytes, queues } => write!(f, "Merge({bytes} bytes, {queues:?})"),
            Self::Freeze => f.write_str("Freeze"),
            Self::Open => f.write_str("Open"),
            Self::Drop => f.write_str("Drop"),
            Self::OpenCopy { since } => write!(f, "OpenCopy(since {since})"),
        }
    }
}
