//! Removes messages and job outputs from a backup's state if their contents are lost. This runs before a log continues
//! from that state.

use std::collections::BTreeMap;

use queue_core::{Command, Handle, Partition, QueueError};
use types::{LeaseToken, QueueId, QueueKey, Slot};

use crate::offline::salvage::cancel_restore;

/// The losses of one queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueLoss {
    /// Messages, with or without a job.
    pub messages: u64,
    /// Outputs of jobs and of workflow steps.
    pub outputs: u64,
}

/// Discards the messages and outputs in `slots`, as a repair does: the state records the loss, and the affected jobs
/// end.
pub fn discard_slots(
    partition: &mut Partition,
    slots: impl IntoIterator<Item = Slot>,
) -> Result<BTreeMap<QueueKey, QueueLoss>, QueueError> {
    let mut by_queue: BTreeMap<QueueId, Vec<Handle>> = BTreeMap::new();
    for slot in slots {
        if let Some(cancel) = cancel_restore(partition, slot) {
            partition.amend(&cancel)?;
        }
        if let Some(payload) = partition.payload(slot) {
            by_queue.entry(payload.queue).or_default().push(Handle {
                queue: payload.queue,
                slot,
                sequence: payload.sequence,
                token: LeaseToken(0),
            });
        }
    }

    let mut discarded: BTreeMap<QueueKey, QueueLoss> = BTreeMap::new();
    for (queue, handles) in by_queue {
        let Some(key) = partition.owning_queue(queue) else {
            continue;
        };

        let total =
            |partition: &Partition| partition.queue(queue).map_or(0, |queue| queue.counters().total());
        let before = total(partition);
        let all = handles.len() as u64;
        partition.amend(&Command::Discard { queue, handles })?;

        let messages = before.saturating_sub(total(partition));
        let loss = discarded.entry(key).or_default();
        loss.messages += messages;
        loss.outputs += all.saturating_sub(messages);
    }
    Ok(discarded)
}
