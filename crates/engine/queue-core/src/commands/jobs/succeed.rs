//! Succeed: atomically completes a job, stores its output, and submits its follow-ups (new jobs sent with the success).
//!
//! All follow-ups are validated before the job ends. A late or repeated success is handled like a success without
//! output or follow-ups, and adds nothing.

use std::collections::BTreeMap;

use job_core::{CANCELLED, EventRefusal, Failure, FailureClass, Job, Lease, State, Word};
use types::{QueueId, QueueKey, TenantId};

use super::continuation::Continuation;
use super::job;
use crate::commands::messages::enqueue;
use crate::{
    Context, Effect, EnqueueEntry, FollowUp, FollowUpError, Footprint, JobCall, JobChange, Outcome,
    Partition, PayloadId, QueueError, Quota, SourceSubscription, Success, WorkerReport,
};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    success: &Success,
) -> Result<Outcome, QueueError> {
    let call = success.to_call();
    let message = partition.resolve(&success.handle);
    let Some(message) = message.filter(|_| success.handle.queue == queue) else {
        return job::apply(partition, context, queue, &call);
    };

    let held = partition.job_in_hand(message);
    if let Some(row) = partition.job_at_home(message)
        && held
            .as_ref()
            .is_some_and(|job| job.is_failing() && job::holds_lease(partition, message, job, &success.handle))
    {
        return Ok(Outcome::Job(Box::new(job::answer(
            partition,
            row,
            Err(EventRefusal::InHook),
        ))));
    }

    // Follow-ups and continuations are new work, which a cancelled workflow does not begin.
    let rejects_new_work = |job: &Job| job.rejects_new_work(partition.level);
    if !success.follow_ups.is_empty() && held.as_ref().is_some_and(rejects_new_work) {
        return job::apply(partition, context, queue, &as_cancelled(success));
    }

    // A job that cleans up after a cancel ends without follow-ups, so a follow-up cannot make the call fail either. If
    // the cancel came after the last call of a round, the next round is interrupted instead.
    let continuation = Continuation::find(partition, queue, message, success);
    let cleans_up_later = |job: &Job| {
        continuation
            .as_ref()
            .is_some_and(|next| job.passes_cleanup_to(next.new))
    };
    if held.is_some_and(|job| job.is_cancelling() && !job.is_undoing_cancel() && !cleans_up_later(&job)) {
        return job::apply(partition, context, queue, &call);
    }

    let row = partition.job_at_home(message);
    let freed_bytes = partition.slab.header(message).content_bytes;
    let tenant = partition.queues[&queue].key().tenant;

    let targets = check(
        partition,
        tenant,
        (&success.follow_ups, continuation.as_ref()),
        freed_bytes,
    )?;
    check_keys(partition, (queue, success), &targets)?;

    if let Some(continuation) = continuation {
        let answer = continuation.apply(partition, context)?;
        if answer.refused.is_none() {
            submit(partition, context, success, targets, Some(continuation.position));
        }
        return Ok(Outcome::Job(Box::new(answer)));
    }

    let mut outcome = job::apply(partition, context, queue, &call)?;
    let Outcome::Job(answer) = &mut outcome else {
        return Ok(outcome);
    };
    if answer.refused.is_some()
        || answer
            .job
            .as_ref()
            .is_some_and(|job| job.state != State::Succeeded)
    {
        return Ok(outcome);
    }

    let context = submit(partition, context, success, targets, None);
    // A plain message has no job row in which to store an output.
    if let (Some(row), Some(output)) = (row, &success.output) {
        partition.store_output(row, context, output);
        answer.job = Some(Box::new(partition.jobs.with_totals(partition.jobs.read(row).job)));
    }
    Ok(outcome)
}

/// Returns the report with which the worker would have left the job, had it known of the cancel.
fn as_cancelled(success: &Success) -> JobCall {
    let report = WorkerReport::Fail {
        failure: Failure::new(FailureClass::Permanent, Word::known(CANCELLED), ""),
        retry_after_seconds: None,
        backoff: None,
        detail: None,
        max_attempts: None,
    };
    JobCall {
        id: success.id.clone(),
        step: JobChange::Work(success.handle, report),
    }
}

/// Submits the follow-ups, except the one at index `continuation`. Returns the context for storing the job's output,
/// whose content comes after the follow-ups' contents in the log entry.
fn submit(
    partition: &mut Partition,
    mut context: Context,
    success: &Success,
    targets: Vec<QueueId>,
    continuation: Option<u32>,
) -> Context {
    for ((position, FollowUp { entry, .. }), target) in (0..).zip(&success.follow_ups).zip(targets) {
        if continuation != Some(position) {
            let added = enqueue::add(
                partition,
                context,
                target,
                entry,
                None,
                SourceSubscription::DIRECT,
            );
            debug_assert!(added.is_ok(), "follow-ups are checked before the success");
            if let Some(slot) = added.ok().and_then(|added| added.slot) {
                let ordinal = PayloadId::place(context.ordinal);
                partition.effects.push(Effect::Stored { slot, ordinal });
            }
        }
        context.ordinal += 1;
    }
    context
}

/// Validates all follow-ups and returns the target queue of each. The quota check deducts the ending job's message,
/// which is about to be deleted.
fn check(
    partition: &Partition,
    tenant: TenantId,
    (follow_ups, continuation): (&[FollowUp], Option<&Continuation<'_>>),
    freed_bytes: u32,
) -> Result<Vec<QueueId>, QueueError> {
    let mut targets = Vec::with_capacity(follow_ups.len());
    let mut digests = BTreeMap::new();
    let mut messages = 0_u64;
    let mut bytes = 0_u64;

    for (position, follow_up) in (0..).zip(follow_ups) {
        let refuse = |reason| QueueError::FollowUp { position, reason };
        let entry = &follow_up.entry;
        let target = partition.follow_up_queue(tenant, follow_up);
        let target = target.ok_or(refuse(FollowUpError::NoSuchQueue))?;
        let new = entry
            .job
            .as_ref()
            .filter(|new| new.via == job_core::SubmissionSource::Call);
        let new = new.ok_or(refuse(FollowUpError::Malformed))?;

        let checked = match continuation.filter(|continuation| continuation.position == position) {
            Some(continuation) if continuation.lacks_key(partition) => Err(FollowUpError::Conflict),
            Some(_) => check_message(partition, target, entry),
            None => check_entry(partition, target, entry),
        };
        checked.map_err(refuse)?;

        match digests.insert((target, &new.spec.id), new.digest()) {
            Some(earlier) if earlier != new.digest() => return Err(refuse(FollowUpError::Conflict)),
            None if partition.may_add(target, entry) => {
                messages += 1;
                bytes += entry.content.len() as u64;
            }
            Some(_) | None => {}
        }
        targets.push(target);
    }

    partition.check_quota(tenant, Quota::Messages, messages.saturating_sub(1))?;
    partition.check_quota(tenant, Quota::Bytes, bytes.saturating_sub(freed_bytes.into()))?;
    Ok(targets)
}

/// Rejects a follow-up whose unique key belongs to a job or an earlier follow-up of another kind. The key of the job that
/// succeeds is about to be free.
fn check_keys(
    partition: &Partition,
    (queue, success): (QueueId, &Success),
    targets: &[QueueId],
) -> Result<(), QueueError> {
    let mut holders = BTreeMap::new();
    for ((position, follow_up), &target) in (0..).zip(&success.follow_ups).zip(targets) {
        let Some(new) = follow_up.entry.job.as_deref() else {
            continue;
        };
        let is_repeat = || new.read_signals().is_none() && partition.job_row(target, &new.spec.id).is_some();
        let Some(key) = new.extras.unique_key.as_ref().filter(|_| !is_repeat()) else {
            continue;
        };

        let holder = holders.entry((target, &key.0)).or_insert_with(|| {
            let holder = partition.key_holder(target, key).map(|holder| holder.spec);
            let other = holder.filter(|holder| (target, &holder.id) != (queue, &success.id));
            other.unwrap_or_else(|| new.spec.clone())
        });
        if holder.id != new.spec.id && partition.conflicts_with_holder(holder, new) {
            let reason = FollowUpError::OtherHolder;
            return Err(QueueError::FollowUp { position, reason });
        }
    }
    Ok(())
}

pub(super) fn check_entry(
    partition: &Partition,
    target: QueueId,
    entry: &EnqueueEntry,
) -> Result<(), FollowUpError> {
    check_message(partition, target, entry)?;
    if partition.is_other_job(target, entry) {
        return Err(FollowUpError::Conflict);
    }
    Ok(())
}

fn check_message(partition: &Partition, target: QueueId, entry: &EnqueueEntry) -> Result<(), FollowUpError> {
    let queue = &partition.queues[&target];
    if enqueue::check(queue, entry).is_err() {
        Err(FollowUpError::Malformed)
    } else if entry.size_bytes > queue.attributes().maximum_message_bytes {
        Err(FollowUpError::TooLong)
    } else {
        Ok(())
    }
}

impl Partition {
    /// Returns whether a success can no longer add anything, because the job has already succeeded or was already
    /// continued under the same lease.
    pub fn is_success_settled(&self, queue: QueueId, success: &Success) -> bool {
        let lease = Lease::from(success.handle.token);
        self.job_row(queue, &success.id).is_some_and(|row| {
            self.jobs.state(row) == State::Succeeded
                || (self.resolve(&success.handle).is_none()
                    && self.jobs.read(row).job.was_continued_by(lease))
        })
    }

    /// Returns the target queue and the message of each follow-up of a success in `queue`. Follow-ups whose queue does
    /// not exist are skipped.
    pub fn follow_ups_of<'a>(
        &'a self,
        queue: QueueId,
        success: &'a Success,
    ) -> impl Iterator<Item = (&'a crate::Queue, &'a EnqueueEntry)> {
        let tenant = self.queue(queue).map(|queue| queue.key().tenant);
        success.follow_ups.iter().filter_map(move |follow_up| {
            Some((
                self.queue(self.follow_up_queue(tenant?, follow_up)?)?,
                &follow_up.entry,
            ))
        })
    }

    /// Returns the account and the net footprint (memory and storage use) of a success: the new follow-ups minus the
    /// ending job's message. Returns `None` if usage does not grow, so a chain of jobs can continue while its account
    /// is at a limit.
    pub(crate) fn added_by_follow_ups(
        &self,
        queue: QueueId,
        success: &Success,
    ) -> Option<(TenantId, Footprint)> {
        let tenant = self.queue(queue)?.key().tenant;
        let mut added = Footprint::default();
        for (target, entry) in self.follow_ups_of(queue, success) {
            if self.may_add(target.id(), entry) {
                added += Footprint::from_message(target, entry.group.is_some(), entry.content.len() as u64);
            }
        }

        let freed = self.held_by(self.slab.header(self.resolve(&success.handle)?));
        added.bytes = added.bytes.saturating_sub(freed.bytes);
        added.memory = added.memory.saturating_sub(freed.memory);
        (added != Footprint::default()).then_some((tenant, added))
    }

    /// Returns whether a follow-up counts as a new message. The unique key is ignored, because the ending job may be
    /// the holder of that key.
    fn may_add(&self, queue: QueueId, entry: &EnqueueEntry) -> bool {
        let new = entry.job.as_ref();
        new.is_none_or(|new| new.read_signals().is_some() || self.job_row(queue, &new.spec.id).is_none())
    }

    pub(crate) fn follow_up_queue(&self, tenant: TenantId, follow_up: &FollowUp) -> Option<QueueId> {
        let name = follow_up.queue.clone();
        self.queue_id(&QueueKey { tenant, name })
    }
}
