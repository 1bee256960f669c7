//! Workflow: adds parts (step results and child jobs) to a job, makes the job wait, or sends the job a signal or a
//! message.
//!
//! A call is fully validated before its first part is added. A repeated call adds nothing, and is never rejected by a
//! limit.

mod inbox;
mod report;
mod signal;
mod subject;
mod undos;
mod wait;

use std::collections::BTreeSet;

use job_core::limits::{CHILDREN_MAX, DEPTH_MAX, OTHER_PARTS_MAX, PARTS_PER_CALL_MAX};
use job_core::{Job, Lease, Order, Parent, PartKey, PartName, PartType, Record, RowId, State};
use types::{QueueId, TenantId, WallTime};

use super::{job, succeed};
use crate::commands::messages::enqueue;
use crate::messages::header::Delivery;
use crate::{
    Context, Effect, FollowUp, FollowUpError, Handle, JobCall, JobChange, NewPart, Outcome, Part, Partition,
    PayloadId, QueueError, SourceSubscription, WorkerReport, WorkflowAnswer, WorkflowCall, WorkflowError,
    WorkflowStep, legacy,
};
use subject::{Refusal, Subject};

/// Length of the JSON `null`, which is the value of the records of undos and rollbacks.
const NULL_BYTES: u64 = 4;

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    call: &WorkflowCall,
) -> Result<Outcome, QueueError> {
    let answer = |state, parts| Ok(Outcome::Workflow(Box::new(WorkflowAnswer::new(state, parts))));
    let found = partition.queue(queue).ok_or(QueueError::NoSuchQueue)?;
    let tenant = found.key().tenant;
    let is_fifo = found.is_fifo();

    let Some(row) = partition.known_job(queue, &call.id) else {
        return match &call.step {
            WorkflowStep::Add(handle, _)
            | WorkflowStep::Wait(handle, _)
            | WorkflowStep::WaitAny { handle, .. }
                if partition
                    .resolve(handle)
                    .is_some_and(|slot| partition.job_at_home(slot).is_none()) =>
            {
                answer(State::Running, Err(WorkflowError::NotAJob))
            }
            WorkflowStep::Add(..)
            | WorkflowStep::Wait(..)
            | WorkflowStep::WaitAny { .. }
            | WorkflowStep::Signal { .. }
            | WorkflowStep::Send { .. } => Err(QueueError::NoSuchJob),
        };
    };

    if let Some(position) = &call.position {
        partition.require_position(row, position)?;
    }

    let job = partition.job_with_dates(row);
    let subject = Subject {
        queue,
        tenant,
        row,
        job,
        seen: call.seen,
        has_seen_cancel: call.report.has_seen_cancel,
    };

    let done = if is_fifo {
        Err(WorkflowError::FifoParent.into())
    } else {
        carry_out(partition, context, &subject, call)
    };
    match done {
        Ok(answer) => Ok(Outcome::Workflow(Box::new(answer))),
        Err(Refusal::Workflow(error)) => answer(partition.jobs.state(row), Err(error)),
        Err(Refusal::Queue(error)) => Err(error),
    }
}

fn carry_out(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    call: &WorkflowCall,
) -> Result<WorkflowAnswer, Refusal> {
    let (parts, over) = match &call.step {
        WorkflowStep::Wait(handle, _)
        | WorkflowStep::WaitAny {
            handle, stays: false, ..
        } if has_left(&subject.job, handle) => {
            return Ok(WorkflowAnswer::new(State::Waiting, Ok(Vec::new())));
        }
        WorkflowStep::Add(handle, parts) => {
            require_lease(partition, context, subject, handle)?;
            add_with_report(partition, context, subject, parts, call)?
        }
        WorkflowStep::Wait(handle, single) => {
            require_lease(partition, context, subject, handle)?;
            (wait::single(partition, subject, handle, single)?, Vec::new())
        }
        WorkflowStep::WaitAny { handle, waits, stays } => {
            require_lease(partition, context, subject, handle)?;
            (
                Vec::new(),
                wait::any(partition, subject, handle, (waits, *stays))?,
            )
        }
        WorkflowStep::Signal { name, value, digest } => {
            let kind = PartType::Signal;
            let name = name.clone();
            let key = PartKey { kind, name };
            (
                signal::store(partition, context, subject, key, (value, *digest))?,
                Vec::new(),
            )
        }
        WorkflowStep::Send {
            channel,
            value,
            digest,
            id,
        } => {
            let part = inbox::store(partition, context, subject, channel, (value, *digest, *id))?;
            (vec![part], Vec::new())
        }
    };

    let state = partition.jobs.state(subject.row);
    // Below level 23, the response does not report a cancel.
    let is_told = state == State::Running && partition.level >= legacy::LEVEL_23;
    Ok(WorkflowAnswer {
        state,
        parts: Ok(parts),
        over,
        is_cancel_requested: is_told && subject.job.is_cancel_requested,
        is_cancelling: subject.job.is_cancelling(),
    })
}

/// Adds parts together with the worker's report. Returns the stored parts, and the indexes of the reported marks that
/// the job has.
fn add_with_report(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    parts: &[NewPart],
    call: &WorkflowCall,
) -> Result<(Vec<Part>, Vec<u32>), Refusal> {
    let plans = plan(partition, subject, parts)?;
    report::check(partition, subject, &call.report)?;
    let marks = undos::new_marks(partition, &subject.job, &call.report.undos)?;

    report::begin_cleanup(partition, subject, parts);
    undos::mark(partition, subject, marks);
    let has_retried = report::store(partition, subject, &call.report);
    let parts = add(partition, context, subject, parts, plans)?;
    report::cancel_gathers(partition, subject, &call.report.cancel_children);
    let marked = undos::settle(partition, subject, &call.report.undos, &parts);

    if (call.restarts_timeout || has_retried)
        && let Some(slot) = partition.jobs.read(subject.row).slot
    {
        partition.restart_timeout(slot, &subject.job);
    }
    Ok((parts, marked))
}

/// Returns whether this worker has already ended its attempt without succeeding, and the job has not been delivered
/// again since. A wait from this worker is then a retry of an earlier call.
fn has_left(job: &Job, handle: &Handle) -> bool {
    job.state != State::Succeeded && job.is_settled_by(Lease::from(handle.token))
}

/// Rejects a worker that does not hold the job's lease. If the lease has expired, tries to regain it with a heartbeat.
fn require_lease(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    handle: &Handle,
) -> Result<(), Refusal> {
    // A failure hook has no steps.
    if subject.job.is_failing() {
        return Err(WorkflowError::LeaseLost.into());
    }

    let has_it = partition.resolve(handle).is_some_and(|slot| {
        subject.job.state == State::Running
            && partition.job_at_home(slot) == Some(subject.row)
            && partition.slab.header(slot).delivery == Delivery::InFlight
            && partition.has_job(slot, &subject.job, handle)
    });
    if has_it {
        return Ok(());
    }

    let heartbeat = WorkerReport::Heartbeat {
        seconds: None,
        checkpoint: None,
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
        steps: None,
    };
    let call = JobCall {
        id: subject.job.spec.id.clone(),
        step: JobChange::Work(*handle, heartbeat),
    };

    let outcome = job::apply(partition, context, subject.queue, &call)?;
    if matches!(outcome, Outcome::Job(answer) if answer.refused.is_none()) {
        Ok(())
    } else {
        Err(WorkflowError::LeaseLost.into())
    }
}

/// The planned action for one part (step or child job) of a workflow call.
enum Plan {
    /// The part already exists in this row.
    Known(RowId),
    /// The part is new, and is added to this queue.
    New(QueueId),
}

fn add(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    parts: &[NewPart],
    plans: Vec<Plan>,
) -> Result<Vec<Part>, Refusal> {
    let is_new_step =
        |(part, plan): &(&NewPart, &Plan)| matches!((part, plan), (NewPart::Step { .. }, Plan::New(_)));
    let steps = parts.iter().zip(&plans).filter(is_new_step).count();
    let mut sequences = partition.take_sequences(subject.row, steps);

    let mut stored = Vec::with_capacity(parts.len());
    for ((part, plan), ordinal) in parts.iter().zip(plans).zip(context.ordinal..) {
        let context = Context { ordinal, ..context };
        let row = match (&plan, part) {
            (Plan::Known(row), _) => *row,
            (
                Plan::New(_),
                NewPart::Step {
                    value,
                    millis,
                    failed,
                    is_gather,
                    ..
                },
            ) => {
                let started =
                    WallTime::from_millis(context.wall.as_millis().saturating_sub((*millis).into()));
                let order = sequences.next().map(|sequence| Order {
                    sequence,
                    is_gather: *is_gather,
                });
                let record = failed.clone().map_or(Record::Value([0; 8]), Record::Failed);
                let row = partition.record_part(subject.row, (part.key(), order), record, started);
                partition.store_output(row, context, &value.0);
                row
            }
            (Plan::New(target), NewPart::Child(_, child)) => {
                add_child(partition, context, subject, (*target, part.key()), child)?
            }
        };
        let is_new = matches!(plan, Plan::New(_));
        stored.extend(partition.part(row).map(|part| Part { is_new, ..part }));
    }

    if stored.iter().any(|part| part.is_new) {
        partition.update_job(subject.row, |job, now| {
            job.advance();
            job.act(subject.seen);
            report::follow_parts(job, &stored, now);
        });
    }
    Ok(stored)
}

/// Validates all parts of a call against the limits, and returns the [`Plan`] for each part.
fn plan(partition: &Partition, subject: &Subject, parts: &[NewPart]) -> Result<Vec<Plan>, Refusal> {
    let mut plans = Vec::with_capacity(parts.len());
    let mut keys = BTreeSet::new();
    let mut ids = BTreeSet::new();
    let mut steps = 0_u32;
    let mut value_bytes = 0_u64;
    let mut children = 0_u32;
    let mut bytes = 0_u64;

    for (position, part) in (0_u32..).zip(parts) {
        let refuse = |reason| WorkflowError::Part(position, reason);
        let key = part.key();
        let known = partition.jobs.part(&subject.job, &key);
        if !keys.insert(key) || keys.len() > PARTS_PER_CALL_MAX {
            return Err(refuse(FollowUpError::Malformed).into());
        }
        plans.push(match (part, known) {
            (NewPart::Child(_, child), Some(row)) if is_other_child(partition, row, child) => {
                return Err(WorkflowError::OtherChild(position).into());
            }
            (_, Some(row)) => Plan::Known(row),
            (
                NewPart::Step {
                    name,
                    value,
                    is_gather,
                    ..
                },
                None,
            ) => {
                if *is_gather && !has_gather(partition, &subject.job, name) {
                    return Err(WorkflowError::NoGather(position).into());
                }
                let is_reserved = undos::has_reserved_part(partition, &subject.job, name);
                let bytes = partition.text_bytes(&value.0);
                steps += u32::from(!is_gather && !is_reserved);
                value_bytes += if is_reserved && bytes <= NULL_BYTES {
                    0
                } else {
                    bytes
                };
                Plan::New(subject.queue)
            }
            (NewPart::Child(_, child), None) => {
                let target = check_child(partition, subject.tenant, child).map_err(refuse)?;
                if !ids.insert((target, child.entry.job.as_ref().map(|job| &job.spec.id))) {
                    return Err(refuse(FollowUpError::Conflict).into());
                }
                children += 1;
                bytes += child.entry.content.len() as u64;
                Plan::New(target)
            }
        });
    }

    let reserved = report::interrupted_waits(partition, &subject.job, parts);
    if steps > 0 && partition.jobs.counted_parts(&subject.job) + steps > OTHER_PARTS_MAX + reserved {
        return Err(WorkflowError::TooManyParts.into());
    }
    if !partition.may_record(&subject.job, value_bytes) {
        return Err(WorkflowError::TooManyBytes.into());
    }

    if children > 0 {
        check_new_children(partition, subject, children, bytes)?;
    }
    Ok(plans)
}

/// Validates the number and the total size of a call's new children against the limits.
fn check_new_children(
    partition: &Partition,
    subject: &Subject,
    count: u32,
    bytes: u64,
) -> Result<(), Refusal> {
    if partition.jobs.part_totals(&subject.job).child_count() + count > CHILDREN_MAX {
        return Err(WorkflowError::TooManyChildren.into());
    }
    if depth_of(&subject.job) >= DEPTH_MAX {
        return Err(WorkflowError::TooDeep.into());
    }
    Ok(partition.check_children(subject.tenant, subject.row, count.into(), bytes)?)
}

/// Returns whether the job has started the gather (batch of child jobs) called `name`, by looking for the first child,
/// `name.0`. Each stored gather result needs such a child, so the limit on children also bounds these results.
fn has_gather(partition: &Partition, job: &Job, name: &PartName) -> bool {
    let kind = PartType::Child;
    let first = format!("{name}.0").parse();
    first.is_ok_and(|name| partition.jobs.part(job, &PartKey { kind, name }).is_some())
}

/// Returns whether the existing child with this name was added with a different kind, version or payload. Returns
/// `false` if the child was lost, because its digest is then unknown.
fn is_other_child(partition: &Partition, known: RowId, child: &FollowUp) -> bool {
    let job = partition.jobs.read(known).job;
    let parent = job.workflow().and_then(|workflow| workflow.parent.as_ref());
    let kept = job.extras().kept_child.as_ref().map(|kept| kept.digest);
    let added_with = parent.map(|parent| parent.child_digest).or(kept);
    let both = added_with.zip(child.entry.job.as_ref());
    both.is_some_and(|(digest, new)| digest != new.digest())
}

/// Validates a new child and returns its target queue.
fn check_child(partition: &Partition, tenant: TenantId, child: &FollowUp) -> Result<QueueId, FollowUpError> {
    let target = partition.follow_up_queue(tenant, child);
    let target = target.ok_or(FollowUpError::NoSuchQueue)?;
    // A child must not have a unique key, because an existing job with that key could be returned in its place.
    let new = child.entry.job.as_ref();
    let new =
        new.filter(|new| new.via == job_core::SubmissionSource::Call && new.extras.unique_key.is_none());
    let new = new.ok_or(FollowUpError::Malformed)?;
    succeed::check_entry(partition, target, &child.entry)?;
    match partition.job_row(target, &new.spec.id) {
        Some(_) => Err(FollowUpError::Conflict),
        None => Ok(target),
    }
}

fn depth_of(job: &Job) -> u8 {
    let parent = job.workflow().and_then(|workflow| workflow.parent.as_ref());
    parent.map_or(0, |parent| parent.depth)
}

/// Submits a validated child, and links the child to its parent.
fn add_child(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    (target, key): (QueueId, PartKey),
    child: &FollowUp,
) -> Result<RowId, QueueError> {
    let added = enqueue::add(
        partition,
        context,
        target,
        &child.entry,
        None,
        SourceSubscription::DIRECT,
    )?;

    let found = added
        .slot
        .and_then(|slot| Some((slot, partition.job_at_home(slot)?)));
    let ((slot, row), new) = found
        .zip(child.entry.job.as_ref())
        .ok_or(QueueError::JobConflict)?;

    let ordinal = PayloadId::place(context.ordinal);
    partition.effects.push(Effect::Stored { slot, ordinal });

    let parent = Parent {
        queue: partition.queues[&subject.queue].key().name.clone(),
        id: subject.job.spec.id.clone(),
        depth: depth_of(&subject.job) + 1,
        child_digest: new.digest(),
    };

    let family = partition.jobs.ensure_family(subject.row);
    partition.jobs.add_child(row, (family, key.name), parent);
    partition.recount_jobs(target);
    Ok(row)
}
