//! Workflow: adds steps and children to a job, lets it wait, or gives it a signal.
//!
//! Everything that could refuse a call is checked before the first part is added. A call that is repeated adds nothing, and no limit
//! refuses it.

use std::collections::BTreeSet;

use job_core::limits::{CHILDREN_MAX, DEPTH_MAX, OTHER_PARTS_MAX, PARTS_PER_CALL_MAX, SIGNALS_MAX};
use job_core::{Job, Lease, Parent, PartKey, PartState, PartType, Record, RowId, State, Wait};
use types::{QueueId, TenantId, WallTime};

use super::{job, succeed};
use crate::commands::messages::enqueue;
use crate::messages::header::Delivery;
use crate::{
    Context, Effect, FollowUp, FollowUpError, Handle, JobCall, JobStep, NewPart, Outcome, Part, PartValue,
    Partition, PayloadId, QueueError, Quota, Via, WorkStep, WorkflowAnswer, WorkflowCall, WorkflowError,
    WorkflowStep,
};

/// Why a call changes nothing.
enum Refusal {
    Queue(QueueError),
    Workflow(WorkflowError),
}

impl From<QueueError> for Refusal {
    fn from(error: QueueError) -> Self {
        Self::Queue(error)
    }
}

impl From<WorkflowError> for Refusal {
    fn from(error: WorkflowError) -> Self {
        Self::Workflow(error)
    }
}

/// The job that a call is about.
struct Subject {
    queue: QueueId,
    tenant: TenantId,
    row: RowId,
    /// As it was before the call.
    job: Job,
}

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    call: &WorkflowCall,
) -> Result<Outcome, QueueError> {
    let answer = |state, parts| Ok(Outcome::Workflow(Box::new(WorkflowAnswer { state, parts })));
    let found = partition.queue(queue).ok_or(QueueError::NoSuchQueue)?;
    let (tenant, is_fifo) = (found.key().tenant, found.is_fifo());
    let Some(row) = partition.known_job(queue, &call.id) else {
        return match &call.step {
            WorkflowStep::Add(handle, _) | WorkflowStep::Wait(handle, _)
                if partition
                    .resolve(handle)
                    .is_some_and(|slot| partition.job_at_home(slot).is_none()) =>
            {
                answer(State::Running, Err(WorkflowError::NotAJob))
            }
            WorkflowStep::Add(..) | WorkflowStep::Wait(..) | WorkflowStep::Signal { .. } => {
                Err(QueueError::NoSuchJob)
            }
        };
    };
    let job = partition.jobs.read(row).job;
    let subject = Subject {
        queue,
        tenant,
        row,
        job,
    };
    let parts = match &call.step {
        _ if is_fifo => Err(WorkflowError::FifoParent.into()),
        WorkflowStep::Wait(handle, _) if has_left(&subject.job, handle) => {
            return answer(State::Waiting, Ok(Vec::new()));
        }
        WorkflowStep::Add(handle, parts) => require_lease(partition, context, &subject, handle)
            .and_then(|()| add(partition, context, &subject, parts)),
        WorkflowStep::Wait(handle, wait) => require_lease(partition, context, &subject, handle)
            .and_then(|()| begin_wait(partition, &subject, handle, wait)),
        WorkflowStep::Signal { name, value, digest } => {
            let (kind, name) = (PartType::Signal, name.clone());
            signal(
                partition,
                context,
                &subject,
                PartKey { kind, name },
                (value, *digest),
            )
        }
    };
    match parts {
        Ok(parts) => answer(partition.jobs.state(row), Ok(parts)),
        Err(Refusal::Workflow(error)) => answer(partition.jobs.state(row), Err(error)),
        Err(Refusal::Queue(error)) => Err(error),
    }
}

/// Whether this worker has ended its attempt, and nobody has got the job since: then its wait is a repeated call.
fn has_left(job: &Job, handle: &Handle) -> bool {
    job.state != State::Succeeded && job.is_settled_by(Lease::from(handle.token))
}

/// Refuses a worker that does not have the job. One whose lease has ended takes the job back as with a heartbeat, if it still can.
fn require_lease(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    handle: &Handle,
) -> Result<(), Refusal> {
    let has_it = partition.resolve(handle).is_some_and(|slot| {
        subject.job.state == State::Running
            && partition.job_at_home(slot) == Some(subject.row)
            && partition.slab.header(slot).delivery == Delivery::InFlight
            && partition.has_job(slot, &subject.job, handle)
    });
    if has_it {
        return Ok(());
    }
    let heartbeat = WorkStep::Heartbeat {
        seconds: None,
        checkpoint: None,
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
    };
    let call = JobCall {
        id: subject.job.spec.id.clone(),
        step: JobStep::Work(*handle, heartbeat),
    };
    let outcome = job::apply(partition, context, subject.queue, &call)?;
    match matches!(outcome, Outcome::Job(answer) if answer.refused.is_none()) {
        true => Ok(()),
        false => Err(WorkflowError::LeaseLost.into()),
    }
}

/// What becomes of one part of a call.
enum Plan {
    Known(RowId),
    /// It is added to this queue.
    New(QueueId),
}

fn add(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    parts: &[NewPart],
) -> Result<Vec<Part>, Refusal> {
    let plans = plan(partition, subject, parts)?;
    let mut stored = Vec::with_capacity(parts.len());
    for ((part, plan), ordinal) in parts.iter().zip(plans).zip(context.ordinal..) {
        let context = Context { ordinal, ..context };
        let row = match (&plan, part) {
            (Plan::Known(row), _) => *row,
            (Plan::New(_), NewPart::Step { value, millis, .. }) => {
                let started =
                    WallTime::from_millis(context.wall.as_millis().saturating_sub((*millis).into()));
                let row = partition.record_part(subject.row, part.key(), Record::Value([0; 8]), started);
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
        partition.update_job(subject.row, |job, _| job.advance());
    }
    Ok(stored)
}

/// Returns what becomes of each part, or why they cannot all be added.
fn plan(partition: &Partition, subject: &Subject, parts: &[NewPart]) -> Result<Vec<Plan>, Refusal> {
    let (mut plans, mut keys, mut ids) = (Vec::with_capacity(parts.len()), BTreeSet::new(), BTreeSet::new());
    let (mut steps, mut children, mut bytes) = (0_u32, 0_u32, 0_u64);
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
            (NewPart::Step { .. }, None) => {
                steps += 1;
                Plan::New(subject.queue)
            }
            (NewPart::Child(_, child), None) => {
                let target = check_child(partition, subject.tenant, child).map_err(refuse)?;
                if !ids.insert((target, child.entry.job.as_ref().map(|job| &job.spec.id))) {
                    return Err(refuse(FollowUpError::Conflict).into());
                }
                (children, bytes) = (children + 1, bytes + child.entry.content.len() as u64);
                Plan::New(target)
            }
        });
    }
    let totals = partition.jobs.part_totals(&subject.job);
    if steps > 0 && totals.others + steps > OTHER_PARTS_MAX {
        return Err(WorkflowError::TooManyParts.into());
    }
    if children > 0 {
        if totals.child_count() + children > CHILDREN_MAX {
            return Err(WorkflowError::TooManyChildren.into());
        }
        if depth_of(&subject.job) >= DEPTH_MAX {
            return Err(WorkflowError::TooDeep.into());
        }
        let accounts = &partition.accounts;
        accounts.check(subject.tenant, Quota::Messages, children.into())?;
        accounts.check(subject.tenant, Quota::Bytes, bytes)?;
    }
    Ok(plans)
}

/// Whether a known name was added with another kind, version or payload. Nothing is known of that once the child is lost.
fn is_other_child(partition: &Partition, known: RowId, child: &FollowUp) -> bool {
    let job = partition.jobs.read(known).job;
    let parent = job.workflow().and_then(|workflow| workflow.parent.as_ref());
    let both = parent.zip(child.entry.job.as_ref());
    both.is_some_and(|(parent, new)| parent.child_digest != new.digest())
}

/// Returns the queue of a new child, or why it cannot be submitted.
fn check_child(partition: &Partition, tenant: TenantId, child: &FollowUp) -> Result<QueueId, FollowUpError> {
    let target = partition.follow_up_queue(tenant, child);
    let target = target.ok_or(FollowUpError::NoSuchQueue)?;
    // With a unique key, another job could stand in for it.
    let new = child.entry.job.as_ref();
    let new = new.filter(|new| new.via == job_core::Via::Call && new.extras.unique_key.is_none());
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

/// Submits a child that was checked.
fn add_child(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    (target, key): (QueueId, PartKey),
    child: &FollowUp,
) -> Result<RowId, QueueError> {
    let added = enqueue::add(partition, context, target, &child.entry, None, Via::DIRECT)?;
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
    let family = partition.jobs.found_family(subject.row);
    partition.jobs.add_child(row, (family, key.name), parent);
    partition.recount_jobs(target);
    Ok(row)
}

/// Lets a job wait, unless the wait is over. Returns the part that has ended the wait, if there is one.
fn begin_wait(
    partition: &mut Partition,
    subject: &Subject,
    handle: &Handle,
    wait: &Wait,
) -> Result<Vec<Part>, Refusal> {
    let row = subject.row;
    if partition.jobs.is_wait_over(&subject.job, wait) {
        let known = partition.jobs.part(&subject.job, &wait.key());
        return Ok(Vec::from_iter(known.and_then(|known| partition.part(known))));
    }
    // The time-out is never refused, so its part needs room now.
    if partition.jobs.part_totals(&subject.job).others >= OTHER_PARTS_MAX {
        return Err(WorkflowError::TooManyParts.into());
    }
    if wait.seconds == 0 {
        let timer = partition.record_part(row, wait.key(), Record::TimedOut, partition.wall);
        partition.update_job(row, |job, _| job.advance());
        return Ok(Vec::from_iter(partition.part(timer)));
    }
    partition.jobs.found_family(row);
    let begun = partition.change_job(row, |job, now| {
        let verdict = job.begin_wait(wait.clone(), now)?;
        job.settle(Lease::from(handle.token));
        Ok(verdict)
    });
    begun.map_err(|_| WorkflowError::LeaseLost)?;
    Ok(Vec::new())
}

fn signal(
    partition: &mut Partition,
    context: Context,
    subject: &Subject,
    key: PartKey,
    (value, digest): (&PartValue, [u8; 8]),
) -> Result<Vec<Part>, Refusal> {
    if let Some(known) = partition.jobs.part(&subject.job, &key) {
        let first = partition.jobs.read(known).job;
        return match (first.part_state(), first.spec.digest == digest) {
            (PartState::TimedOut, _) => Err(WorkflowError::TooLate.into()),
            (PartState::Job(_) | PartState::Lost, false) => Err(WorkflowError::OtherValue.into()),
            (PartState::Job(_) | PartState::Lost, true) => Ok(Vec::from_iter(partition.part(known))),
        };
    }
    if subject.job.has_ended() {
        return Err(WorkflowError::Ended.into());
    }
    let awaited = subject.job.awaited().map(|(wait, _)| wait.key() == key);
    let totals = partition.jobs.part_totals(&subject.job);
    if totals.signals >= SIGNALS_MAX {
        return Err(WorkflowError::TooManySignals.into());
    }
    // A wait for something else keeps the room for its time-out.
    if totals.others + u32::from(awaited == Some(false)) >= OTHER_PARTS_MAX {
        return Err(WorkflowError::TooManyParts.into());
    }
    let accounts = &partition.accounts;
    accounts.check(subject.tenant, Quota::Bytes, value.0.len() as u64)?;
    let row = partition.record_part(subject.row, key, Record::Value(digest), context.wall);
    partition.store_output(row, context, &value.0);
    if awaited == Some(true) {
        partition.wake(subject.row);
    }
    Ok(Vec::from_iter(
        partition.part(row).map(|part| Part { is_new: true, ..part }),
    ))
}
