//! PurgeQueue: removes all messages of a queue immediately. Their slots are reclaimed incrementally.

use types::QueueId;

use crate::{LossCause, Outcome, Partition, QueueError};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    id: QueueId,
    purge_wait_seconds: u32,
) -> Result<Outcome, QueueError> {
    let clock = partition.clock;
    let queue = partition.queue(id).ok_or(QueueError::NoSuchQueue)?;
    if queue
        .record
        .purged_at
        .is_some_and(|at| at.plus_seconds(purge_wait_seconds) > clock)
    {
        return Err(QueueError::PurgeInProgress);
    }

    partition.forget_jobs_of(id);
    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;
    let counters = partition.accounts.clear(queue);
    queue.record.purged_at = Some(clock);
    queue.clear();
    partition.accounts.recount_ids(queue);
    partition.recount_jobs(id);

    partition.garbage.add(counters.total());
    partition.hidden -= usize::try_from(counters.delayed + counters.in_flight).unwrap_or(usize::MAX);

    let withheld = partition.delete_withheld(id);
    partition.record_loss_in(id, LossCause::Purged, counters.total() + withheld);
    Ok(Outcome::Done)
}
