//! Exports one account from the state in a backup, in the form that the steps of a restore need.

use types::{LogIndex, TenantId};

use crate::stored::account_image::SnapshotSubset;
use crate::{Partition, PartitionSnapshot, PayloadId, legacy};

/// An account, or some of its queues, without the bytes of its contents.
#[derive(Debug)]
pub struct ExportedAccount {
    /// The encoded state, to be sent with [`TransferStep::State`](crate::TransferStep::State).
    pub state: Vec<u8>,
    /// The id and length of each content, in order.
    pub contents: Vec<(PayloadId, u32)>,
    /// Upper bound on every log index ever used in the account's content ids.
    pub after: LogIndex,
    /// Number of queues.
    pub queues: u64,
    /// Number of topics.
    pub topics: u64,
    /// Number of messages.
    pub messages: u64,
}

impl Partition {
    /// Exports an account from a state whose last entry is `last`. The state may be of any earlier version.
    pub fn export_account(mut self, account: TenantId, last: LogIndex) -> ExportedAccount {
        // An account image always follows the rules of level 15 or later, at which partitions began.
        self.raise_level(legacy::LEVEL_15, last);
        let state = self.snapshot();
        let is_wanted = |owner| owner == account;
        let usage = self.usage(account);
        let topics = self.accounts.topics(account);
        // Free the partition's lists and indexes first, so that the image can reuse the memory.
        drop(self);
        ExportedAccount {
            queues: usage.queues,
            topics,
            messages: usage.messages,
            ..ExportedAccount::from_subset(&SnapshotSubset::new(&state, &is_wanted), &state, last)
        }
    }
}

impl ExportedAccount {
    /// Encodes a subset of a snapshot. The counts of queues, topics and messages are left at 0.
    pub(super) fn from_subset(cut: &SnapshotSubset<'_>, state: &PartitionSnapshot, last: LogIndex) -> Self {
        let contents = cut.contents().into_iter();
        Self {
            contents: contents.map(|(_, id, bytes)| (id, bytes)).collect(),
            state: cut.to_bytes(),
            after: LogIndex(last.0.saturating_add(state.id_base())),
            queues: 0,
            topics: 0,
            messages: 0,
        }
    }
}
