//! GiveBack: undoes receives whose response did not reach the client. Withhold: undoes receives but leaves the messages
//! hidden, for messages that cannot be delivered now.

use job_core::State;
use types::{LeaseToken, QueueId, Slot, WallTime};

use crate::messages::header::Delivery;
use crate::{Handle, Outcome, Partition, QueueError, legacy};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    id: QueueId,
    handles: &[Handle],
) -> Result<Outcome, QueueError> {
    let is_fifo = partition.queue(id).ok_or(QueueError::NoSuchQueue)?.is_fifo();
    // Iterate in reverse, so that FIFO groups that return to the front of the queue keep their original order.
    handles
        .iter()
        .rev()
        .filter(|handle| handle.queue == id)
        .for_each(|handle| give_back(partition, is_fifo, handle));
    Ok(Outcome::Done)
}

/// Undoes the receive counts and invalidates the handles, but leaves the messages hidden. Used for messages that cannot
/// be delivered now, but may be deliverable later.
pub(in crate::commands) fn withhold(
    partition: &mut Partition,
    id: QueueId,
    handles: &[Handle],
) -> Result<Outcome, QueueError> {
    partition.queue(id).ok_or(QueueError::NoSuchQueue)?;
    for handle in handles.iter().filter(|handle| handle.queue == id) {
        uncount(partition, handle);
    }
    Ok(Outcome::Done)
}

pub(super) fn give_back(partition: &mut Partition, is_fifo: bool, handle: &Handle) {
    let Some(slot) = uncount(partition, handle) else {
        return;
    };

    let header = partition.slab.header(slot);
    if header.delivery != Delivery::InFlight {
        return;
    }

    let group = header.group;
    partition.show(slot);
    if is_fifo {
        partition.put_group_first(group);
    }
}

/// Undoes the counts of one receive, invalidates its handle, and returns the message's slot.
///
/// Returns `None` if the handle is no longer current, if the job has reached its worker, or if the message was removed
/// because its job was being cancelled.
fn uncount(partition: &mut Partition, handle: &Handle) -> Option<Slot> {
    let slot = partition.resolve(handle)?;

    let has_arrived = partition
        .job_in_hand(slot)
        .is_some_and(|job| job.is_confirmed || job.state == State::Waiting);
    if has_arrived || partition.slab.history(slot).token != handle.token {
        return None;
    }

    let history = partition.slab.history_mut(slot);
    // No client holds the handle. Clearing the token also makes a second `GiveBack` a no-op.
    history.token = LeaseToken(0);
    history.receive_count -= 1;
    history.receives_here = history.receives_here.saturating_sub(1);
    if history.receive_count == 0 {
        history.first_received = WallTime::from_millis(0);
    }

    // From level 11 on, the receive attempt id of a returned message is forgotten.
    if partition.level >= legacy::LEVEL_11
        && let Some(queue) = partition.queues.get_mut(&handle.queue)
    {
        queue.attempts.undo(handle.token);
        partition.accounts.recount_ids(queue);
    }

    partition.take_attempt_back(slot, handle).then_some(slot)
}
