//! The gate, which decides whether a partition serves an account. In a deployment with several partitions, every
//! command passes the gate before it is applied.

use std::collections::BTreeMap;

use types::{LogIndex, PartitionId, QueueId, TenantId};

use crate::placement::host_state::{HostingRoot, Mark};
use crate::{
    Command, Context, OperatorChange, Partition, PartitionSnapshot, PayloadId, Placement, QueueError,
    TopicStep,
};

impl Partition {
    /// Returns whether this partition currently applies the commands of an account.
    #[inline]
    pub fn serves(&self, account: TenantId) -> bool {
        !self.hosting.is_used || serves(&self.hosting.root, &self.operations.placement, account)
    }

    /// Returns whether the partition was initialised with its own id space (id prefix). Always false for the first
    /// partition.
    pub const fn is_founded(&self) -> bool {
        self.hosting.root.id_space != 0
    }

    /// Returns the [`Mark`] (move or restore state) of each account that a move or restore has touched.
    pub const fn marks(&self) -> &BTreeMap<TenantId, Mark> {
        &self.hosting.root.marks
    }

    /// Returns the account of a queue, even if the queue has moved away with its account.
    pub fn account_of_queue(&self, id: QueueId) -> Option<TenantId> {
        let here = self.queue(id).map(|queue| queue.key().tenant);
        here.or_else(|| self.hosting.root.departed.get(&id).copied())
    }

    /// Rejects a command whose account is not served here. Otherwise returns the context, adjusted so that content ids
    /// are unique across partitions.
    #[inline(never)] // A deployment with one partition never calls this.
    pub(crate) fn pass_gate(&self, context: Context, command: &Command) -> Result<Context, QueueError> {
        if self
            .account_of(command)
            .is_some_and(|account| !self.serves(account))
        {
            return Err(QueueError::Elsewhere);
        }

        let root = &self.hosting.root;
        Ok(Context {
            index: LogIndex(context.index.0.saturating_add(root.base)),
            ordinal: context.ordinal | (root.id_space << PayloadId::POSITION_BITS),
            ..context
        })
    }

    /// Returns the account that must be served here for the command to be applied.
    pub fn account_of(&self, command: &Command) -> Option<TenantId> {
        match command {
            Command::CreateQueue { key, .. } => Some(key.tenant),
            Command::DeleteQueue { queue }
            | Command::SetQueueAttributes { queue, .. }
            | Command::PurgeQueue { queue, .. }
            | Command::Enqueue { queue, .. }
            | Command::Receive { queue, .. }
            | Command::Delete { queue, .. }
            | Command::ChangeVisibility { queue, .. }
            | Command::ChangeLeases { queue, .. }
            | Command::GiveBack { queue, .. }
            | Command::Withhold { queue, .. }
            | Command::TagQueue { queue, .. }
            | Command::UntagQueue { queue, .. }
            | Command::StartMoveTask { source: queue, .. }
            | Command::CancelMoveTask { source: queue, .. }
            | Command::Job { queue, .. }
            | Command::ReplayJobs { queue, .. }
            | Command::Dispose { queue, .. }
            | Command::Succeed { queue, .. }
            | Command::Workflow { queue, .. }
            | Command::LimitJobs { queue, .. }
            | Command::Schedule { queue, .. } => self.account_of_queue(*queue),
            // Signing keys serve all accounts, and stay in the first partition.
            Command::Topic(change) if matches!(change.step, TopicStep::AddSigningKey { .. }) => None,
            Command::Topic(change) => Some(change.key.tenant),
            Command::Publish(publish) => Some(publish.key.tenant),
            Command::TrimDropped { tenant, .. } => Some(*tenant),
            Command::Operate(change) => {
                let OperatorChange::PauseQueue { key, .. } = &**change else {
                    return None;
                };
                Some(key.tenant)
            }
            // `Discard` always passes, because a repair must remove lost contents from every copy of an account.
            Command::Discard { .. }
            | Command::Tick
            | Command::SetLimits { .. }
            | Command::AddSealKey { .. }
            | Command::RaiseLevel { .. }
            | Command::Compare
            | Command::ForgetJobs { .. }
            | Command::Place(_)
            | Command::Host(_) => None,
        }
    }
}

impl PartitionSnapshot {
    /// Returns whether the partition served this account at the time of the snapshot.
    pub fn serves(&self, account: TenantId) -> bool {
        let hosting = self.hosting.as_ref();
        hosting.is_none_or(|hosting| serves(&hosting.root, &self.operations.placement, account))
    }

    /// Returns the [`Mark`] (move or restore state) of each account that a move or restore had touched.
    pub fn marks(&self) -> &BTreeMap<TenantId, Mark> {
        static NONE: BTreeMap<TenantId, Mark> = BTreeMap::new();
        self.hosting.as_ref().map_or(&NONE, |hosting| &hosting.root.marks)
    }

    /// Returns the offset that is added to an entry's index to form the ids of its contents. The offset never
    /// decreases.
    pub fn id_base(&self) -> u64 {
        self.hosting.as_ref().map_or(0, |hosting| hosting.root.base)
    }
}

fn serves(root: &HostingRoot, placement: &Placement, account: TenantId) -> bool {
    let mark = root.marks.get(&account);
    // Only the first partition has a placement table. In other partitions the table is empty, so the second condition
    // always holds.
    mark.is_none_or(|mark| mark.state.is_served()) && placement.home(account) == PartitionId::FIRST
}
