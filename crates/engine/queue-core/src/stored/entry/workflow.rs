//! The stored form of a [`WorkflowCall`].
//!
//! ```text
//! call  block: queue, id, the step without contents | each content in order: the message of a child, or a value as a block
//! ```
//!
//! If a call sets `seen` or `restarts_timeout`, the first block holds a `Preface` with those fields instead of the
//! step, and the step follows in a second block. A call with a report has a `ReportPreface` instead, or an
//! `UndoPreface` if the report concerns undos. An operator's call that depends on the job's position has a
//! `PositionPreface`.

use job_core::{NewJob, PartName, SendId, UndoReport, Wait, Word};
use serde::{Deserialize, Serialize};
use types::{QueueId, QueueKey, QueueName};

use super::fields::{Contents, QueueNaming, enqueue_entry, put_enqueue_entry, put_queue_with};
use crate::base::codec::{DecodeError, Decoder, postcard, put_block, put_postcard};
use crate::{
    Command, FollowUp, Handle, JobPosition, NewPart, PartValue, RunReport, WorkflowCall, WorkflowStep,
};

/// The stored form of a [`WorkflowStep`]. Add new variants only at the end, because postcard stores the variant index.
#[derive(Serialize, Deserialize)]
enum StoredStep {
    Add(Handle, Vec<StoredPart>),
    Wait(Handle, Wait),
    Signal(PartName, [u8; 8]),
    WaitAny(Handle, Vec<Wait>, bool),
    Preface { seen: u32, restarts_timeout: bool },
    ReportPreface(u32, bool, RunReport),
    Send(PartName, [u8; 8], Option<SendId>),
    UndoPreface(u32, bool, RunReport, UndoReport),
    PositionPreface(Box<JobPosition>),
}

#[derive(Serialize, Deserialize)]
enum StoredPart {
    Step(PartName, u32),
    Child(PartName, QueueName, Option<Box<NewJob>>),
    Outcome(PartName, u32, Option<Word>, bool),
}

pub(super) fn put(
    out: &mut Vec<u8>,
    (queue, key): (QueueId, Option<&QueueKey>),
    call: &WorkflowCall,
    contents: &mut Contents,
) {
    let stored_part = |part: &NewPart| match part {
        NewPart::Step {
            name,
            millis,
            failed: None,
            is_gather: false,
            ..
        } => StoredPart::Step(name.clone(), *millis),
        NewPart::Step {
            name,
            millis,
            failed,
            is_gather,
            ..
        } => StoredPart::Outcome(name.clone(), *millis, failed.clone(), *is_gather),
        NewPart::Child(name, child) => {
            StoredPart::Child(name.clone(), child.queue.clone(), child.entry.job.clone())
        }
    };

    let step = match &call.step {
        WorkflowStep::Add(handle, parts) => StoredStep::Add(*handle, parts.iter().map(stored_part).collect()),
        WorkflowStep::Wait(handle, wait) => StoredStep::Wait(*handle, wait.clone()),
        WorkflowStep::Signal { name, digest, .. } => StoredStep::Signal(name.clone(), *digest),
        WorkflowStep::WaitAny { handle, waits, stays } => StoredStep::WaitAny(*handle, waits.clone(), *stays),
        WorkflowStep::Send {
            channel, digest, id, ..
        } => StoredStep::Send(channel.clone(), *digest, *id),
    };

    if let Some(preface) = preface_of(call) {
        put_queue_with(out, queue, key, &(&call.id, preface));
        put_postcard(out, &step);
    } else {
        put_queue_with(out, queue, key, &(&call.id, step));
    }

    for (position, content) in call.contents().enumerate() {
        match call.new_parts().get(position) {
            Some(NewPart::Child(_, child)) => put_enqueue_entry(out, &child.entry),
            Some(NewPart::Step { .. }) | None => put_block(out, content),
        }
        contents.note(out.len() - content.len());
    }
}

fn preface_of(call: &WorkflowCall) -> Option<StoredStep> {
    if let Some(position) = &call.position {
        return Some(StoredStep::PositionPreface(position.clone()));
    }

    let seen = call.seen;
    let restarts_timeout = call.restarts_timeout;
    if call.report.undos != UndoReport::default() {
        let undos = call.report.undos.clone();
        return Some(StoredStep::UndoPreface(
            seen,
            restarts_timeout,
            call.report.clone(),
            undos,
        ));
    }
    if call.report != RunReport::default() {
        return Some(StoredStep::ReportPreface(
            seen,
            restarts_timeout,
            call.report.clone(),
        ));
    }

    (seen > 0 || restarts_timeout).then_some(StoredStep::Preface {
        seen,
        restarts_timeout,
    })
}

pub(super) fn read(
    decoder: &mut Decoder<'_>,
    named: &mut QueueNaming,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<Command, DecodeError> {
    let (queue, (id, step)) = named.queue_with(decoder)?;
    let mut position = None;
    let (step, seen, restarts_timeout, report) = match step {
        StoredStep::PositionPreface(required) => {
            position = Some(required);
            (postcard(decoder)?, 0, false, RunReport::default())
        }
        StoredStep::Preface {
            seen,
            restarts_timeout,
        } => (postcard(decoder)?, seen, restarts_timeout, RunReport::default()),
        StoredStep::ReportPreface(seen, restarts_timeout, report) => {
            (postcard(decoder)?, seen, restarts_timeout, report)
        }
        StoredStep::UndoPreface(seen, restarts_timeout, report, undos) => (
            postcard(decoder)?,
            seen,
            restarts_timeout,
            RunReport { undos, ..report },
        ),
        StoredStep::Add(..)
        | StoredStep::Wait(..)
        | StoredStep::Signal(..)
        | StoredStep::WaitAny(..)
        | StoredStep::Send(..) => (step, 0, false, RunReport::default()),
    };

    let step = match step {
        StoredStep::Preface { .. }
        | StoredStep::ReportPreface(..)
        | StoredStep::UndoPreface(..)
        | StoredStep::PositionPreface(_) => {
            return Err(DecodeError::Invalid("step of a workflow"));
        }
        StoredStep::Send(channel, digest, id) => WorkflowStep::Send {
            channel,
            value: read_value(decoder, entry_bytes, contents)?,
            digest,
            id,
        },
        StoredStep::WaitAny(handle, waits, stays) => WorkflowStep::WaitAny { handle, waits, stays },
        StoredStep::Add(handle, stored) => {
            let read = |part| read_part(decoder, part, entry_bytes, contents);
            WorkflowStep::Add(handle, stored.into_iter().map(read).collect::<Result<_, _>>()?)
        }
        StoredStep::Wait(handle, wait) => WorkflowStep::Wait(handle, wait),
        StoredStep::Signal(name, digest) => WorkflowStep::Signal {
            name,
            value: read_value(decoder, entry_bytes, contents)?,
            digest,
        },
    };

    let call = Box::new(WorkflowCall {
        id,
        step,
        seen,
        restarts_timeout,
        report,
        position,
    });
    Ok(Command::Workflow { queue, call })
}

fn read_part(
    decoder: &mut Decoder<'_>,
    stored: StoredPart,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<NewPart, DecodeError> {
    match stored {
        StoredPart::Step(name, millis) => {
            let value = read_value(decoder, entry_bytes, contents)?;
            Ok(NewPart::Step {
                name,
                value,
                millis,
                failed: None,
                is_gather: false,
            })
        }
        StoredPart::Outcome(name, millis, failed, is_gather) => {
            let value = read_value(decoder, entry_bytes, contents)?;
            Ok(NewPart::Step {
                name,
                value,
                millis,
                failed,
                is_gather,
            })
        }
        StoredPart::Child(name, queue, job) => {
            let entry = enqueue_entry(decoder, job)?;
            contents.note(entry_bytes - decoder.rest().len() - entry.content.len());
            Ok(NewPart::Child(name, FollowUp { queue, entry }))
        }
    }
}

fn read_value(
    decoder: &mut Decoder<'_>,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<PartValue, DecodeError> {
    let value = decoder.block()?;
    contents.note(entry_bytes - decoder.rest().len() - value.len());
    Ok(PartValue(value.into()))
}
