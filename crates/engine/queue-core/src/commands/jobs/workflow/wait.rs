//! Makes a job wait, either for a single condition or for the first of a set.

use std::collections::BTreeSet;

use job_core::limits::OTHER_PARTS_MAX;
use job_core::{EventRefusal, Job, Lease, Moment, PartName, PendingWait, Verdict, Wait};

use super::subject::{Refusal, Subject};
use super::undos;
use crate::{FollowUpError, Handle, Part, Partition, WorkflowError};

/// Suspends a job unless the wait is already over. Returns the workflow part (such as a signal or a timeout) that ended
/// the wait, if any.
pub(super) fn single(
    partition: &mut Partition,
    subject: &Subject,
    handle: &Handle,
    wait: &Wait,
) -> Result<Vec<Part>, Refusal> {
    let row = subject.row;
    let job = &subject.job;
    if wait.is_for_retry() || wait.takes_event() || wait.is_for_cancelled_children() || job.is_stopping_work()
    {
        // The rules for retries, events and cancels exist only for sets.
        any(partition, subject, handle, (std::slice::from_ref(wait), false))?;
    } else if !partition.jobs.is_wait_over(job, wait) {
        // A timeout is stored as a workflow part, and storing it must never fail. Check the limit on parts now instead.
        if !wait.is_for_room() && partition.jobs.counted_records(job) >= OTHER_PARTS_MAX {
            return Err(WorkflowError::TooManyParts.into());
        }
        if wait.seconds > 0 || wait.is_for_room() {
            suspend(partition, subject, handle, |job, now| {
                job.begin_wait(wait.clone(), now)
            })?;
            return Ok(Vec::new());
        }

        let wait = wait.clone();
        let since = partition.wall;
        partition.record_timeouts(row, job, &[PendingWait { wait, since }]);
        partition.update_job(row, |job, _| {
            job.advance();
            job.act(subject.seen);
        });
    }

    let ended = partition.jobs.ending_part(&partition.jobs.read(row).job, wait);
    Ok(ended
        .and_then(|ended| partition.part(ended))
        .into_iter()
        .collect())
}

/// Sets the pending waits of a job, and suspends the job unless `stays` is set, `waits` is empty, a wait is already
/// over, or a cancel has to interrupt the handler. Returns the indexes in `waits` of the waits that are over.
pub(super) fn any(
    partition: &mut Partition,
    subject: &Subject,
    handle: &Handle,
    (waits, stays): (&[Wait], bool),
) -> Result<Vec<u32>, Refusal> {
    let row = subject.row;
    let wall = partition.wall;

    let open = open_waits(partition, &subject.job, waits)?;
    if waits.iter().any(Wait::is_for_cancelled_children) {
        undos::cancel_children(partition, subject);
    }
    let has_new = subject.job.count_new_waits(&open) > 0;
    let mut pending = subject.job.dated_waits(&open, wall);
    if !pending.is_empty() {
        partition.jobs.ensure_family(row);
    }

    let due = pending.partition_point(|pending| pending.until() <= wall);
    let has_timed_out = partition
        .record_timeouts(row, &subject.job, &pending[..due])
        .is_some();
    if subject.job.has_due_backoffs(partition.moment()) {
        partition.update_job(row, Job::end_due_backoffs);
    }

    let may_receive = may_receive(partition, subject, (waits, stays));
    let has_received = may_receive && receive(partition, subject, waits);

    let job = partition.jobs.read(row).job;
    let is_over = |wait: &Wait| partition.jobs.is_wait_over(&job, wait);
    pending.retain(|pending| !is_over(&pending.wait));
    let positions = (0..).zip(waits).filter(|(_, wait)| is_over(wait));
    let over: Vec<u32> = positions.map(|(position, _)| position).collect();

    let receivers = if may_receive && !has_received {
        receivers_among(waits)
    } else {
        Vec::new()
    };
    if !stays && over.is_empty() && !waits.is_empty() && !must_interrupt(subject, waits) {
        add_unrecorded_waits(&mut pending, &job, waits, partition.moment());
        suspend(partition, subject, handle, |job, now| {
            job.set_receivers(receivers);
            job.begin_waits(pending, now)
        })?;
    } else if has_new || pending != job.waits() || receivers != job.receivers() {
        partition.update_job(row, |job, now| {
            job.set_waits(pending, now);
            job.set_receivers(receivers);
            if has_timed_out || has_received {
                job.advance();
            }
            // Record handler activity only if a wait is new, because a worker also resends unchanged waits just to poll
            // for finished ones.
            if has_new {
                job.act(subject.seen);
            }
        });
    }
    Ok(over)
}

/// Returns whether the worker must keep a cancelling job in order to interrupt the handler. The job may still wait for
/// the capacity to record the interruption.
fn must_interrupt(subject: &Subject, waits: &[Wait]) -> bool {
    let job = &subject.job;
    // No timer or event could wake a job whose cancel runs undos.
    let would_hang = job.is_undoing_cancel() && waits.iter().all(Wait::leaves_record);
    would_hang || (job.is_stopping_work() && !subject.has_seen_cancel && !waits.iter().any(Wait::is_for_room))
}

/// Returns whether one of `waits` takes an event, and an event would be the next outcome that the handler sees. A
/// receive that has lost a race must not take a message.
fn may_receive(partition: &Partition, subject: &Subject, (waits, stays): (&[Wait], bool)) -> bool {
    if subject.job.is_stopping_work() || !waits.iter().any(Wait::takes_event) {
        return false;
    }

    let job = partition.jobs.read(subject.row).job;
    let has_unseen_step = stays && partition.jobs.has_step_after(&job, subject.seen);
    !has_unseen_step && !waits.iter().any(|wait| partition.jobs.is_wait_over(&job, wait))
}

/// Binds one event to the first of `waits` for which an event has arrived. Returns whether there was such a wait.
fn receive(partition: &mut Partition, subject: &Subject, waits: &[Wait]) -> bool {
    let with_event = |wait| Some((wait, partition.jobs.next_event(&subject.job, wait)?));
    let Some((wait, event)) = waits.iter().find_map(with_event) else {
        return false;
    };

    partition
        .jobs
        .bind_event(subject.row, event, wait, partition.wall);
    true
}

/// Returns the name of the first wait for each channel, and of a select, in the order of `waits`.
fn receivers_among(waits: &[Wait]) -> Vec<PartName> {
    let mut channels = BTreeSet::new();
    let first = waits
        .iter()
        .filter(|wait| wait.takes_event() && channels.insert(wait.channel()));
    first.map(|wait| wait.name.clone()).collect()
}

/// Adds the waits that leave no record to `pending`, because a job stores them only while it is suspended.
fn add_unrecorded_waits(pending: &mut Vec<PendingWait>, job: &Job, waits: &[Wait], now: Moment) {
    let mut steps = BTreeSet::new();
    let retries = waits
        .iter()
        .filter(|wait| wait.is_for_retry() && steps.insert(&wait.name));
    pending.extend(retries.filter_map(|wait| job.dated_retry(wait, now)));

    // If several waits are for free capacity in the account, keep only the wait that needs the most bytes, because the
    // job retries all its calls when it wakes.
    let rooms = waits.iter().filter_map(|wait| Some((wait.room_bytes()?, wait)));
    let room = rooms.max_by_key(|(bytes, _)| *bytes).map(|(_, wait)| wait);
    let children = waits.iter().find(|wait| wait.is_for_cancelled_children());
    for wait in room.into_iter().chain(children) {
        let wait = wait.clone();
        let since = now.wall;
        pending.push(PendingWait { wait, since });
    }

    pending.sort_by_key(PendingWait::until);
}

/// Returns the waits that have a timeout and are not yet over. Rejects duplicate waits, and waits whose timeouts would
/// exceed the job's limit on workflow parts.
fn open_waits(partition: &Partition, job: &Job, waits: &[Wait]) -> Result<Vec<Wait>, WorkflowError> {
    let mut open = Vec::new();
    let mut keys = BTreeSet::new();

    for (position, wait) in (0..).zip(waits) {
        let Some(key) = wait.timeout_key() else {
            continue;
        };
        if !keys.insert(key) {
            return Err(WorkflowError::Part(position, FollowUpError::Malformed));
        }
        // A cancel leaves the handler at its waits, so none of them may end afterwards.
        if !partition.jobs.is_wait_over(job, wait) && !job.is_undoing_cancel() {
            open.push(wait.clone());
        }
    }

    // A timeout is stored as a workflow part, and storing it must never fail. Check the limit on parts now instead.
    let room = OTHER_PARTS_MAX.saturating_sub(partition.jobs.counted_records(job));
    if open.len() > room as usize {
        return Err(WorkflowError::TooManyParts);
    }
    Ok(open)
}

/// Puts a job into a wait by calling `begin`, and ends the worker's lease.
fn suspend(
    partition: &mut Partition,
    subject: &Subject,
    handle: &Handle,
    begin: impl FnOnce(&mut Job, Moment) -> Result<Verdict, EventRefusal>,
) -> Result<(), WorkflowError> {
    partition.jobs.ensure_family(subject.row);
    let begun = partition.change_job(subject.row, |job, now| {
        let verdict = begin(job, now)?;
        job.settle(Lease::from(handle.token));
        job.act(subject.seen);
        Ok(verdict)
    });
    partition.jobs.join_wait_list(subject.row);

    // Suspending a job counts as progress for the queue, although no message is deleted. A failed step does not.
    let is_retrying = !subject.job.steps().is_empty() && partition.jobs.read(subject.row).job.awaits_retry();
    if let Some(queue) = partition.queues.get_mut(&subject.queue)
        && !is_retrying
    {
        queue.totals.suspensions += 1;
        queue.totals.note_progress();
    }
    begun.map_err(|_| WorkflowError::LeaseLost)
}
