//! Delivers a signal to a job.

use job_core::limits::{OTHER_PARTS_MAX, SIGNALS_MAX};
use job_core::{EventSource, Order, PartKey, PartState, Record, SAFE_DEFAULTS_LEVEL};

use super::subject::{Refusal, Subject};
use crate::{Context, Part, PartValue, Partition, Quota, WorkflowError, legacy};

/// Stores a signal and ends the waits for it. Waits whose deadlines have already passed are timed out first.
pub(super) fn store(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    key: PartKey,
    (value, digest): (&PartValue, [u8; 8]),
) -> Result<Vec<Part>, Refusal> {
    if !subject.job.due_waits(partition.wall).is_empty() {
        partition.end_waits(subject.row);
    }

    let job = partition.jobs.read(subject.row).job;
    if let Some(known) = partition.jobs.part(&job, &key) {
        let first = partition.jobs.read(known).job;
        if first.part_state() == PartState::TimedOut {
            return Err(WorkflowError::TooLate.into());
        }
        if first.spec.digest != digest {
            return Err(WorkflowError::OtherValue.into());
        }
        return Ok(partition.part(known).into_iter().collect());
    }

    if job.has_ended() || job.is_undoing_cancel() {
        return Err(WorkflowError::Ended.into());
    }

    let mut waits = job.waits().iter();
    let is_awaited = waits.any(|pending| pending.wait.signal_key().as_ref() == Some(&key));
    let source = EventSource::Signal(key.name.clone());
    let is_selected = job
        .waits()
        .iter()
        .any(|pending| pending.wait.takes_event_from(&source));
    // From level 23 on, an awaited signal is accepted beyond the limit.
    let is_exempt = (is_awaited || is_selected) && partition.level >= legacy::LEVEL_23;
    if !is_exempt && partition.jobs.part_totals(&job).signals >= SIGNALS_MAX {
        return Err(WorkflowError::TooManySignals.into());
    }
    // An awaited signal does not count again towards the job's limit on workflow parts, because the wait has already
    // reserved one part for its timeout.
    if partition.jobs.counted_parts(&job) + u32::from(!is_awaited) > OTHER_PARTS_MAX {
        return Err(WorkflowError::TooManyParts.into());
    }
    if !partition.may_record(&job, partition.text_bytes(&value.0)) {
        return Err(WorkflowError::TooManyBytes.into());
    }

    partition.check_quota(subject.tenant, Quota::Bytes, value.0.len() as u64)?;

    let order = partition.take_sequences(subject.row, 1).next().map(Order::new);
    let row = partition.record_part(subject.row, (key, order), Record::Value(digest), context.wall);
    partition.store_output(row, context, &value.0);
    // Below level 27, signals and messages have no common order.
    if partition.level >= SAFE_DEFAULTS_LEVEL {
        partition.jobs.note_arrival(&job, row);
    }
    if is_awaited {
        partition.end_waits(subject.row);
    } else if is_selected {
        partition.offer_event(subject.row, &source);
    }

    Ok(partition
        .part(row)
        .map(|part| Part { is_new: true, ..part })
        .into_iter()
        .collect())
}
