//! Proposes the evictions that [`Capacity`](crate::capacity::Capacity) chooses when memory or disk space is short.

use queue_core::{ArchiveStep, Command, EntryEncoder, TopicStep};

use crate::owner::batch::Origin;
use crate::owner::state::Owner;
use crate::scheduler::{COMMAND_WORK, Work};

impl<R> Owner<R> {
    /// Adds evictions to the batch, if space is short and no other eviction is under way.
    pub(in crate::owner) fn push_evictions(&mut self, work: &mut Work, encoder: &mut EntryEncoder<'_>) {
        if !self.capacity.has_unchecked_writers() || self.batches.unapplied().any(is_eviction) {
            return;
        }

        let (capacity, state) = self.capacity_mut();
        let evictions = capacity.take_evictions(state);

        for command in evictions {
            work.add(self.partition.account_of(&command), COMMAND_WORK);
            self.push(command, Origin::Nobody, encoder);
        }
    }
}

fn is_eviction(command: &Command) -> bool {
    let Command::Topic(change) = command else {
        return matches!(command, Command::TrimDropped { .. });
    };
    matches!(
        change.step,
        TopicStep::Evict | TopicStep::Archive(ArchiveStep::Trim { .. })
    )
}
