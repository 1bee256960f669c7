//! One account, cut out of the state in a backup, as the steps of a restore need it.

use types::{LogIndex, TenantId};

use crate::stored::account_image::Cut;
use crate::{PARTITIONS_LEVEL, Partition, PayloadId};

/// An account without the bytes of its contents.
#[derive(Debug)]
pub struct ExportedAccount {
    /// What [`TransferStep::State`](crate::TransferStep::State) brings.
    pub state: Vec<u8>,
    /// Its contents in order, each with its length.
    pub contents: Vec<(PayloadId, u32)>,
    /// No content of it has had a higher index.
    pub after: LogIndex,
    /// How many queues it has.
    pub queues: u64,
    /// How many topics.
    pub topics: u64,
    /// How many messages.
    pub messages: u64,
}

impl Partition {
    /// Cuts an account out of a state whose last entry is `last`. The state may be of any earlier version.
    pub fn export_account(mut self, account: TenantId, last: LogIndex) -> ExportedAccount {
        self.raise_level(PARTITIONS_LEVEL, last);
        let (state, is_wanted) = (self.snapshot(), |owner| owner == account);
        let (cut, usage) = (Cut::new(&state, &is_wanted), self.usage(account));
        ExportedAccount {
            state: cut.to_bytes(),
            contents: cut
                .contents()
                .into_iter()
                .map(|(_, id, bytes)| (id, bytes))
                .collect(),
            after: LogIndex(last.0.saturating_add(state.id_base())),
            queues: usage.queues,
            topics: self.accounts.topics(account),
            messages: usage.messages,
        }
    }
}
