//! SetQueueAttributes: changes the named attributes of a queue, and leaves the others unchanged.

use std::sync::Arc;

use types::QueueId;

use crate::queues::attributes::AttributeChange;
use crate::{Context, Outcome, Partition, QueueError, legacy};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    id: QueueId,
    changes: &[AttributeChange],
) -> Result<Outcome, QueueError> {
    let queue = partition.queue(id).ok_or(QueueError::NoSuchQueue)?;
    if changes
        .iter()
        .any(|change| queue.attributes().is_stale_change(change))
    {
        return Err(QueueError::PolicyChanged);
    }

    let old_delay_seconds = queue.attributes().delay_seconds;
    partition.unlist_source(id);
    // Below level 11, a changed deduplication scope has no effect.
    let counts_at_once = partition.level >= legacy::LEVEL_11;
    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;
    let settings = Arc::make_mut(&mut queue.record.settings);
    changes
        .iter()
        .for_each(|change| settings.attributes.change(change));
    if counts_at_once {
        settings.attributes.enforce_scope();
    }

    settings.modified = context.wall;
    let delay_seconds = settings.attributes.delay_seconds;
    partition.accounts.recount_own(queue);
    if queue.is_fifo() && delay_seconds != old_delay_seconds {
        reapply_delay(partition, id, delay_seconds);
    }

    partition.list_source(id);
    // With a shorter retention, the oldest message may expire before the queue's current expiry timer.
    partition.schedule_expiry(id);
    Ok(Outcome::Done)
}

/// Maximum number of messages that a change of the delay makes available immediately. Background work in later log
/// entries releases the rest.
const SHOWN_AT_ONCE: u32 = 1_000;

/// Applies a new delay to the delayed messages of a FIFO queue, measured from when each message was sent. Delays in a
/// standard queue do not change.
///
/// Messages are processed in send order, because groups are served in the order in which they become available.
fn reapply_delay(partition: &mut Partition, id: QueueId, delay_seconds: u32) {
    // From level 11 on, only the first delayed message has a timer, so a change takes no work per message.
    if partition.level >= legacy::LEVEL_11 {
        partition.time_first_delay(id);
        partition.settle_for(id, SHOWN_AT_ONCE);
        return;
    }

    let Some(fifo) = partition.queues.get_mut(&id).and_then(|queue| queue.order.fifo()) else {
        return;
    };
    let delayed: Vec<_> = fifo.delayed(&partition.slab, id).collect();
    for slot in delayed {
        let visible_at = partition.slab.header(slot).age_from.plus_seconds(delay_seconds);
        if visible_at <= partition.clock {
            partition.show(slot);
        } else {
            partition.schedule(slot, visible_at);
        }
    }
}
