//! ChangeVisibility: sets how long received messages stay invisible, counted from now.

use types::{QueueId, limits};

use crate::messages::header::Delivery;
use crate::{Handle, Outcome, Partition, QueueError, Totals, legacy};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    id: QueueId,
    entries: &[(Handle, u32)],
) -> Result<Outcome, QueueError> {
    let is_fifo = partition.queue(id).ok_or(QueueError::NoSuchQueue)?.is_fifo();
    let results = entries
        .iter()
        .map(|(handle, seconds)| change(partition, id, is_fifo, handle, *seconds))
        .collect();
    Ok(Outcome::Entries(results))
}

pub(super) fn change(
    partition: &mut Partition,
    id: QueueId,
    is_fifo: bool,
    handle: &Handle,
    seconds: u32,
) -> Result<(), QueueError> {
    if handle.queue != id {
        return Err(partition.foreign_handle_error(handle));
    }

    let slot = partition
        .resolve(handle)
        .ok_or(QueueError::VisibilityNotChangeable)?;
    let history = partition.slab.history(slot);
    let is_current = history.token == handle.token;
    let is_in_flight = partition.slab.header(slot).delivery == Delivery::InFlight;
    if is_fifo && !(is_current && is_in_flight) {
        // From level 11 on, a handle that is no longer the message's current handle is reported as expired.
        let is_expired = !is_current && partition.level >= legacy::LEVEL_11;
        return Err(if is_expired {
            QueueError::ReceiptExpired
        } else {
            QueueError::VisibilityNotChangeable
        });
    }

    // As observed on AWS, an older handle of a standard queue can still change the timeout that a newer receive
    // started. Once the lease has expired, only the current handle can hide the message again.
    if !is_in_flight && !is_current && !partition.slab.header(slot).is_job {
        return Ok(());
    }

    let until = partition.clock.plus_seconds(seconds);
    let max_seconds = limits::VISIBILITY_SECONDS_MAX;
    if until > history.leased_at.plus_seconds(max_seconds) {
        return Err(QueueError::VisibilityTooLong { max_seconds });
    }
    if !is_in_flight && seconds > 0 && !partition.may_regain(slot) {
        return Err(QueueError::VisibilityNotChangeable);
    }

    if let Some(goes_on) = partition.renew_or_release_job(slot, handle, seconds) {
        if goes_on {
            partition.hide_for_worker(slot, partition.job_in_hand(slot).as_ref(), seconds);
            partition.count_renewal(slot);
        }
        return Ok(());
    }

    match (seconds, is_in_flight) {
        (0, true) => {
            partition.show(slot);
            partition.count(id, Totals::count_release);
        }
        (0, false) => {}
        (_, _) => {
            partition.hide(slot, partition.ends_after(seconds));
            partition.count_renewal(slot);
        }
    }
    Ok(())
}
