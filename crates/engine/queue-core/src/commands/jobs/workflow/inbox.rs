//! Delivers a message to the inbox of a job.

use job_core::limits::{UNREAD_MESSAGES_MAX, VALUE_BYTES_MAX};
use job_core::{
    EventSource, PartKey, PartName, PartState, PartType, SAFE_DEFAULTS_LEVEL, SendId, Spec, State,
};
use types::WallTime;

use super::subject::{Refusal, Subject};
use crate::{Context, Part, PartValue, Partition, Quota, WorkflowError};

/// Stores a message, and binds it to a wait if the message is the next outcome that the handler sees. Waits whose
/// deadlines have already passed are timed out first.
pub(super) fn store(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    channel: &PartName,
    (value, digest, id): (&PartValue, [u8; 8], Option<SendId>),
) -> Result<Part, Refusal> {
    let row = subject.row;
    let job = &subject.job;

    // The stored digest covers the channel too, so that an id cannot stand for a message of another channel. It also
    // covers the id, so that the id can be found from the message's record.
    let id_bytes = id.as_ref().map_or(&[0; 8][..], SendId::as_bytes);
    let digest = Spec::digest_of(None, 0, &[&digest, id_bytes, channel.as_bytes()].concat());
    match id.and_then(|id| job.sent_digest(id)) {
        Some(known) if known == digest => return Ok(receipt(channel, context.wall, false)),
        Some(_) => return Err(WorkflowError::OtherMessage.into()),
        None => {}
    }

    if job.has_ended() || job.is_undoing_cancel() {
        return Err(WorkflowError::Ended.into());
    }
    let held_bytes = partition.jobs.value_bytes(job) + partition.jobs.unread_bytes(job);
    if job.unread_messages() >= UNREAD_MESSAGES_MAX
        || held_bytes + partition.text_bytes(&value.0) > VALUE_BYTES_MAX
    {
        return Err(WorkflowError::InboxFull.into());
    }
    partition.check_quota(subject.tenant, Quota::Bytes, value.0.len() as u64)?;

    if !job.due_waits(partition.wall).is_empty() {
        partition.end_waits(row);
    }

    let message = partition
        .jobs
        .add_message(row, channel, (id, digest), partition.wall);
    if partition.level >= SAFE_DEFAULTS_LEVEL {
        partition.jobs.record_channel(message, channel);
    }
    partition.store_output(message, context, &value.0);

    partition.offer_event(row, &EventSource::Channel(channel.clone()));

    Ok(receipt(channel, context.wall, true))
}

/// Returns the part that describes an accepted message to its sender.
fn receipt(channel: &PartName, now: WallTime, is_new: bool) -> Part {
    Part {
        key: PartKey {
            kind: PartType::Message,
            name: channel.clone(),
        },
        state: PartState::Job(State::Succeeded),
        started: now,
        ended: Some(now),
        output: None,
        child: None,
        error: None,
        is_new,
        sequence: None,
        error_code: None,
        failed_step: None,
        selected: None,
    }
}
