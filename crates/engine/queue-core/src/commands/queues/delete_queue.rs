//! DeleteQueue: removes a queue and its name immediately. The slots of its messages are reclaimed incrementally.

use std::sync::Arc;

use types::{QueueId, QueueKey};

use crate::{LossCause, LossSite, Outcome, Partition, QueueError, legacy};

pub(in crate::commands) fn apply(partition: &mut Partition, id: QueueId) -> Result<Outcome, QueueError> {
    let messages = partition.queue(id).map_or(0, |queue| queue.counters.total());
    let withheld = partition.delete_withheld(id);
    partition.record_loss_in(id, LossCause::QueueDeleted, messages + withheld);
    delete(partition, id)
}

/// Deletes a queue, and records its schedules as lost. The caller must already have recorded the queue's messages.
pub(in crate::commands) fn delete(partition: &mut Partition, id: QueueId) -> Result<Outcome, QueueError> {
    let key = partition.queue(id).ok_or(QueueError::NoSuchQueue)?.key().clone();
    // Below level 26, the record of losses has no place for schedules.
    if partition.level >= legacy::LEVEL_26 {
        record_deleted_schedules(partition, id, &key);
    }

    partition.remove_queue(id);
    partition.catalog.add_deleted(key, partition.clock);
    Ok(Outcome::Done)
}

fn record_deleted_schedules(partition: &mut Partition, id: QueueId, key: &QueueKey) {
    let schedules = partition.schedules.of_queue(id, None);
    let names: Vec<_> = schedules.map(|schedule| schedule.name.clone()).collect();
    if names.is_empty() {
        return;
    }

    let site = LossSite {
        account: Some(key.tenant),
        queue: Some(key.name.clone()),
        topic: None,
    };
    Arc::make_mut(&mut partition.operations.losses).add_deleted_schedules(site, names, partition.clock);
}
