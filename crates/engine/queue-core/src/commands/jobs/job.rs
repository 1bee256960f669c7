//! Job: applies a worker's or an operator's call to one job.
//!
//! A worker identifies its job by the receipt handle of the delivery. Workers can also process plain messages that are
//! not jobs. The same calls then change the message's visibility or delete the message.

use job_core::{
    Action, EventRefusal, FailureClass, Job, JobId, Lease, Moment, PartName, RowId, State, Verdict,
};
use types::{QueueId, Slot, Timestamp};

use super::rewind::rewind;
use crate::jobs::call::{JobAnswer, JobCall, JobChange};
use crate::jobs::worker_report::WorkerReport;
use crate::messages::header::{ANSWERED, Delivery};
use crate::rules::jobs::lifecycle::HELD_SECONDS;
use crate::{
    Context, Handle, JobPosition, LossCause, Outcome, Partition, QueueError, SAFE_DEFAULTS_LEVEL, Totals,
    WEBHOOK_QUEUE_PREFIX, legacy,
};

/// Retry delay for a failed plain message (not a job) if the worker specifies no delay.
const RETRY_SECONDS: u32 = 5;

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    call: &JobCall,
) -> Result<Outcome, QueueError> {
    partition.queue(queue).ok_or(QueueError::NoSuchQueue)?;
    let answer = match &call.step {
        JobChange::Work(handle, report) => work(partition, context, queue, &call.id, handle, report)?,
        JobChange::Cancel { .. }
        | JobChange::Replay
        | JobChange::ReplayAfresh
        | JobChange::ReplayIfWanted { .. }
        | JobChange::ReplayAcceptingPath { .. }
        | JobChange::Rewind { .. }
        | JobChange::Discard { .. }
        | JobChange::Run
        | JobChange::Wake
        | JobChange::ForgetParts
        | JobChange::IfAt { .. }
        | JobChange::IfUnchanged { .. } => apply_unleased_change(partition, queue, &call.id, &call.step)?,
    };
    Ok(Outcome::Job(Box::new(answer)))
}

/// Removes a bounded number of the jobs that ended before `before`.
pub(in crate::commands) fn forget(partition: &mut Partition, before: Timestamp) -> Outcome {
    partition.forget_jobs_before(before);
    Outcome::Done
}

/// Applies a change that needs no lease, such as an operator's cancel or replay.
fn apply_unleased_change(
    partition: &mut Partition,
    queue: QueueId,
    id: &JobId,
    change: &JobChange,
) -> Result<JobAnswer, QueueError> {
    let row = partition.known_job(queue, id).ok_or(QueueError::NoSuchJob)?;
    if matches!(
        change,
        JobChange::Replay | JobChange::ReplayAfresh | JobChange::Rewind { .. }
    ) && partition.jobs.state(row) == State::Quarantined
        && partition.has_lost_key(queue, row)
    {
        return Err(QueueError::JobConflict);
    }

    let refused = match change {
        JobChange::Replay => partition.replay_job(row, queue),
        JobChange::ReplayAfresh => partition.replay_job_afresh(row, queue),
        JobChange::Rewind { step, replays } => partition.rewind_job(row, queue, step, *replays),
        JobChange::Cancel { is_forced } => partition.cancel_job(row, *is_forced),
        JobChange::Discard { code } => partition.change_job(row, |job, now| job.discard(code.clone(), now)),
        JobChange::Run => partition.run_job_now(row),
        JobChange::IfUnchanged { stamp, action } => {
            let job = partition.jobs.read(row).job;
            // A bulk "run now" is meant for jobs that wait for a retry. Running a job that is in a workflow wait would
            // time that wait out permanently, unless a step waits for its retry.
            let times_out = action.skip_reason(&job).is_some();
            return if job.stamp() == *stamp && !times_out {
                apply_unleased_change(partition, queue, id, &JobChange::from(*action))
            } else {
                Err(QueueError::JobConflict)
            };
        }
        JobChange::IfAt { position, change } => {
            partition.require_position(row, position)?;
            return apply_unleased_change(partition, queue, id, &JobChange::from(change));
        }
        JobChange::ReplayIfWanted { stamp } => {
            if stamp.is_some_and(|stamp| stamp != partition.jobs.read(row).job.stamp()) {
                return Err(QueueError::JobConflict);
            }
            if !partition.is_unwanted(row) {
                return apply_unleased_change(partition, queue, id, &JobChange::Replay);
            }
            Err(EventRefusal::NotWanted)
        }
        &JobChange::ReplayAcceptingPath { stamp, is_if_wanted } => {
            let replay = match stamp {
                _ if is_if_wanted => JobChange::ReplayIfWanted { stamp },
                Some(stamp) => JobChange::IfUnchanged {
                    stamp,
                    action: Action::Replay,
                },
                None => JobChange::Replay,
            };
            let refused = apply_unleased_change(partition, queue, id, &replay)?.refused;
            if refused.is_none() {
                partition.update_job(row, |job, _| job.accept_path());
            }
            refused.map_or(Ok(()), Err)
        }
        JobChange::Wake => {
            partition.wake_for_room(row);
            Ok(())
        }
        JobChange::ForgetParts => {
            // Build the response first, because removing the job's workflow parts may also remove the job.
            let before = answer(partition, row, Ok(()));
            partition.forget_parts(row);
            return Ok(before);
        }
        JobChange::Work(..) => Ok(()),
    };

    Ok(answer(partition, row, refused))
}

pub(super) fn answer(partition: &Partition, row: RowId, result: Result<(), EventRefusal>) -> JobAnswer {
    JobAnswer {
        job: Some(Box::new(partition.jobs.with_totals(partition.jobs.read(row).job))),
        refused: result.err(),
        lease_until: None,
    }
}

/// Applies a worker's report about its job, such as a heartbeat, a success or a failure.
fn work(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    id: &JobId,
    handle: &Handle,
    report: &WorkerReport,
) -> Result<JobAnswer, QueueError> {
    if handle.queue != queue {
        return Err(partition.foreign_handle_error(handle));
    }

    let slot = partition.resolve(handle);
    let here = slot.and_then(|slot| Some((slot, partition.job_at_home(slot)?)));
    let Some((slot, row)) = here else {
        return match (slot, partition.known_job(queue, id)) {
            (Some(slot), None) => work_on_message(partition, context, queue, slot, handle, report),
            (Some(_), Some(_)) => Err(QueueError::ForeignReceipt),
            (None, Some(row)) => Ok(answer_after_lease(partition, row, handle, report)),
            (None, None) => Err(QueueError::NoSuchJob),
        };
    };

    let job = partition.jobs.read(row).job;
    if job.spec.id != *id {
        return Err(QueueError::ForeignReceipt);
    }

    // Only a heartbeat needs free capacity under the concurrency limits. A success is accepted even if the lease has
    // expired and another job has taken that capacity.
    let lacks_slot = matches!(report, WorkerReport::Heartbeat { .. }) && !partition.may_regain(slot);
    if lacks_slot || !holds_lease(partition, slot, &job, handle) {
        return Ok(answer_after_lease(partition, row, handle, report));
    }

    if job.state == State::Running {
        if !job.is_failing() {
            refund_if_unstarted(partition, slot, report);
        }
        hold_group_if_requested(partition, slot, report);
    }
    let current = without_recorded_steps(partition, &job, report);
    let result = partition.change_job(row, |job, now| {
        apply_report(
            job,
            Lease::from(handle.token),
            current.as_ref().unwrap_or(report),
            now,
        )
    });
    let mut answer = answer(partition, row, result);
    if result.is_err() {
        return Ok(answer);
    }

    if let WorkerReport::Heartbeat { seconds, .. } = report {
        partition.confirm_delivery(slot, handle);
        let job = answer.job.as_deref();
        // The heartbeat may carry the handler's timeout, which may already have passed.
        if job.is_some_and(|job| partition.is_overdue(slot, job)) {
            partition.apply_job_event(slot, Job::time_out);
            return Ok(answer_after_lease(partition, row, handle, report));
        }
        let seconds = seconds.unwrap_or(default_lease_seconds(partition, queue));
        answer.lease_until = Some(partition.hide_for_worker(slot, job, seconds));
        partition.count_renewal(slot);
    } else if matches!(report, WorkerReport::Succeed(_)) && !job.is_failing() {
        count_deleted(partition, queue);
        if job.was_snoozed() {
            partition.count(queue, |totals, _| totals.snoozed_successes += 1);
        }
    } else if let WorkerReport::Snooze { .. } = report {
        partition.count(queue, |totals, _| totals.snoozes += 1);
    }
    Ok(answer)
}

/// Returns a copy of a heartbeat without the steps that are already recorded, or `None` for a call that names no steps.
/// A heartbeat can arrive after the record of a step that it announces.
fn without_recorded_steps(partition: &Partition, job: &Job, report: &WorkerReport) -> Option<WorkerReport> {
    if !matches!(report, WorkerReport::Heartbeat { steps: Some(_), .. }) {
        return None;
    }

    let mut report = report.clone();
    if let WorkerReport::Heartbeat {
        checkpoint,
        steps: Some(steps),
        ..
    } = &mut report
    {
        let is_recorded = |name: &PartName| partition.jobs.has_step(job, name);
        if let Some(running) = &mut steps.running {
            running.retain(|name| !is_recorded(name));
        }
        if steps.checkpoint_of.as_ref().is_some_and(is_recorded) {
            *checkpoint = None;
        }
    }
    Some(report)
}

/// Stops counting this delivery against the rate limits if the worker has called no handler, because no work was done.
fn refund_if_unstarted(partition: &mut Partition, slot: Slot, report: &WorkerReport) {
    let is_unsupported =
        matches!(report, WorkerReport::Fail { failure, .. } if failure.class == FailureClass::Unsupported);
    if is_unsupported
        || matches!(
            report,
            WorkerReport::Snooze {
                is_unstarted: true,
                ..
            }
        )
    {
        partition.refund_start(slot);
    }
}

fn hold_group_if_requested(partition: &mut Partition, slot: Slot, report: &WorkerReport) {
    if let WorkerReport::Snooze {
        seconds,
        holds_group: true,
        ..
    } = report
    {
        let header = partition.slab.header(slot);
        let name = partition.groups.name(header.group);
        partition.hold_group_for(header.queue, &name, *seconds);
    }
}

/// Returns whether the worker with this handle may still report on the job in `slot`.
pub(super) fn holds_lease(partition: &Partition, slot: Slot, job: &Job, handle: &Handle) -> bool {
    let header = partition.slab.header(slot);
    let is_over = partition.queues[&header.queue].is_fifo() && header.delivery != Delivery::InFlight;
    // A job that is due to run again immediately keeps the token of its last lease, so the token alone is not enough.
    let is_settled = job.state == State::Waiting
        || (job.is_undoing_cancel() && job.is_settled_by(Lease::from(handle.token)));
    !is_over && !is_settled && partition.has_job(slot, job, handle)
}

/// Updates the job with a report (such as a heartbeat or a failure) from the worker that holds `lease`.
fn apply_report(
    job: &mut Job,
    lease: Lease,
    report: &WorkerReport,
    now: Moment,
) -> Result<Verdict, EventRefusal> {
    match report {
        WorkerReport::Heartbeat {
            checkpoint,
            progress,
            timeout_seconds,
            max_attempts,
            steps,
            ..
        } => {
            if let Some(steps) = steps {
                job.heartbeat_with_steps(checkpoint.clone(), steps, now)?;
            } else {
                job.heartbeat(checkpoint.clone(), now)?;
            }

            job.limit_attempts(*max_attempts);
            let extras = job.extras_mut();
            if progress.is_some() {
                extras.progress.clone_from(progress);
            }
            if timeout_seconds.is_some() && extras.timeout_seconds.is_none() {
                extras.handler_timeout_seconds = *timeout_seconds;
            }
            Ok(Verdict::Keep)
        }
        WorkerReport::SetResult(result) => job.set_result(result.clone(), now).map(|()| Verdict::Keep),
        WorkerReport::Succeed(result) => end_attempt(job, lease, |job| job.succeed(result.clone(), now)),
        WorkerReport::Fail {
            failure,
            retry_after_seconds,
            backoff,
            detail,
            max_attempts,
        } => end_attempt(job, lease, |job| {
            // A worker that does not support the job has no handler, so its attempt limit is ignored.
            job.limit_attempts(max_attempts.filter(|_| failure.class != FailureClass::Unsupported));
            let is_of_hook = job.is_failing();
            let verdict = job.fail_with_backoff(failure.clone(), *retry_after_seconds, *backoff, now)?;
            if !is_of_hook {
                job.extras_mut().error_detail = detail.clone().filter(|_| !job.has_ended());
            }
            Ok(verdict)
        }),
        WorkerReport::Snooze { seconds, .. } => end_attempt(job, lease, |job| job.snooze(*seconds, now)),
    }
}

fn end_attempt(
    job: &mut Job,
    lease: Lease,
    event: impl FnOnce(&mut Job) -> Result<Verdict, EventRefusal>,
) -> Result<Verdict, EventRefusal> {
    let verdict = event(job)?;
    job.settle(lease);
    Ok(verdict)
}

/// Responds to a worker whose lease has ended. A retry of the call that ended the attempt succeeds and returns the
/// current job. Any other call fails with `LeaseLost`.
pub(super) fn answer_after_lease(
    partition: &mut Partition,
    row: RowId,
    handle: &Handle,
    report: &WorkerReport,
) -> JobAnswer {
    let job = partition.jobs.read(row).job;
    let fits = match report {
        WorkerReport::Succeed(_) => {
            job.state == State::Succeeded
                || job.has_cancel_overtaken_success(partition.level)
                || job.has_run_hook()
        }
        WorkerReport::Fail { .. } | WorkerReport::Snooze { .. } => job.state != State::Succeeded,
        WorkerReport::Heartbeat { .. } | WorkerReport::SetResult(_) => false,
    };

    let lease = Lease::from(handle.token);
    let has_continued = matches!(report, WorkerReport::Succeed(_)) && job.was_continued_by(lease);
    let is_repeated = has_continued || (fits && job.is_settled_by(lease));

    if !is_repeated {
        partition.update_job(row, |job, _| job.reject());
    }
    let result = if is_repeated {
        Ok(())
    } else {
        Err(EventRefusal::LeaseLost)
    };
    answer(partition, row, result)
}

/// Applies a worker's report to a plain message, which is not a job of this queue.
fn work_on_message(
    partition: &mut Partition,
    context: Context,
    queue: QueueId,
    slot: Slot,
    handle: &Handle,
    report: &WorkerReport,
) -> Result<JobAnswer, QueueError> {
    let is_in_flight = partition.slab.header(slot).delivery == Delivery::InFlight;
    let mut answer = JobAnswer {
        job: None,
        refused: None,
        lease_until: None,
    };

    if partition.slab.history(slot).token != handle.token || !is_in_flight {
        answer.refused = Some(EventRefusal::LeaseLost);
        return Ok(answer);
    }

    refund_if_unstarted(partition, slot, report);
    hold_group_if_requested(partition, slot, report);
    count_report(partition, queue, slot, report);

    let receives = partition.slab.history(slot).receives_here;
    let hide = |partition: &mut Partition, seconds| partition.hide(slot, partition.ends_after(seconds));
    match report {
        WorkerReport::Heartbeat { seconds, .. } => {
            let seconds = seconds.unwrap_or(default_lease_seconds(partition, queue));
            hide(partition, seconds);
            answer.lease_until = Some(context.wall.plus_seconds(seconds));
        }
        // A plain message has no record in which to store a result.
        WorkerReport::SetResult(_) => {}
        WorkerReport::Succeed(_) => {
            partition.remove_finished(slot, "deleted");
            count_deleted(partition, queue);
        }
        WorkerReport::Snooze { seconds, .. } => {
            partition.slab.history_mut(slot).receives_here = receives.saturating_sub(1);
            partition.hide_until_retry(slot, *seconds);
        }
        WorkerReport::Fail {
            failure,
            retry_after_seconds,
            ..
        } => match (failure.class, partition.quarantine_of(queue)) {
            (FailureClass::Permanent, Some(target)) => partition.dead_letter(slot, target),
            (FailureClass::Permanent, None) if is_last_webhook_failure(partition, queue, &failure.code) => {
                partition.drop_message(slot, LossCause::WebhookFailed);
                count_deleted(partition, queue);
            }
            (FailureClass::Permanent, None) => hide(partition, HELD_SECONDS),
            (FailureClass::Transient | FailureClass::Unsupported, _) => {
                partition.hide_until_retry(slot, retry_after_seconds.unwrap_or(RETRY_SECONDS));
            }
        },
    }
    Ok(answer)
}

/// Updates the queue's totals for a worker's report on a plain message. After a failure or snooze, sets the `ANSWERED`
/// flag so that the redelivery does not count as an expired lease.
fn count_report(partition: &mut Partition, queue: QueueId, slot: Slot, report: &WorkerReport) {
    match report {
        WorkerReport::Heartbeat { .. } => partition.count_renewal(slot),
        WorkerReport::Fail { failure, .. } if failure.class == FailureClass::Unsupported => {
            partition.count(queue, |totals, _| totals.unsupported_attempts += 1);
        }
        WorkerReport::Fail { .. } => partition.count(queue, Totals::count_failure),
        WorkerReport::Snooze { .. } | WorkerReport::SetResult(_) | WorkerReport::Succeed(_) => {}
    }
    if matches!(report, WorkerReport::Fail { .. } | WorkerReport::Snooze { .. }) {
        partition.slab.header_mut(slot).marks |= ANSWERED;
    }
}

/// Returns whether a failure means that webhook delivery has given up on the message. Delivery reports a failure
/// instead of deleting the message, so that the loss is recorded.
fn is_last_webhook_failure(partition: &Partition, queue: QueueId, code: &str) -> bool {
    let name = partition.queues[&queue].key().name.as_str();
    // Below level 21, the state has no record of losses.
    partition.level >= legacy::LEVEL_21
        && name.starts_with(WEBHOOK_QUEUE_PREFIX)
        && code == LossCause::WebhookFailed.name()
}

fn default_lease_seconds(partition: &Partition, queue: QueueId) -> u32 {
    partition.queues[&queue].attributes().visibility_timeout_seconds
}

pub(super) fn count_deleted(partition: &mut Partition, queue: QueueId) {
    if let Some(queue) = partition.queues.get_mut(&queue) {
        queue.totals.count_deleted();
    }
}

impl Partition {
    /// Returns the row of a job in a queue. If the job's message was purged but is not yet reclaimed, discards the job
    /// first.
    pub(crate) fn known_job(&mut self, queue: QueueId, id: &str) -> Option<RowId> {
        let row = self.jobs.find(self.home(queue), id)?;
        if let Some(slot) = self.jobs.read(row).slot
            && !self.is_live(slot)
        {
            self.discard_job(slot, "purged");
        }
        Some(row)
    }

    /// Fails with `JobConflict` unless a job is at the position at which an operator saw it.
    pub(super) fn require_position(&self, row: RowId, position: &JobPosition) -> Result<(), QueueError> {
        if self.level < SAFE_DEFAULTS_LEVEL {
            Err(QueueError::LevelTooLow)
        } else if JobPosition::from_job(&self.jobs.read(row).job) == *position {
            Ok(())
        } else {
            Err(QueueError::JobConflict)
        }
    }

    fn run_job_now(&mut self, row: RowId) -> Result<(), EventRefusal> {
        let found = self.jobs.read(row);
        // If a step waits for its retry, only that backoff ends, and the other waits go on.
        if found.job.awaits_retry() {
            self.update_job(row, |job, _| job.clear_receivers());
        } else {
            self.time_out_wait(row);
        }

        let slot = found.slot;
        let is_hidden = slot.is_some_and(|slot| self.slab.header(slot).delivery != Delivery::Available);
        self.change_job(row, |job, now| job.run_now(is_hidden, now))?;

        if let Some(slot) = slot.filter(|_| found.job.state != State::Running) {
            self.lift_hold(slot);
        }
        Ok(())
    }

    fn rewind_job(
        &mut self,
        row: RowId,
        queue: QueueId,
        step: &PartName,
        replays: bool,
    ) -> Result<(), EventRefusal> {
        rewind(self, row, step, replays)?;
        if replays {
            self.replay_job(row, queue)
        } else {
            Ok(())
        }
    }

    fn replay_job_afresh(&mut self, row: RowId, queue: QueueId) -> Result<(), EventRefusal> {
        let job = self.jobs.read(row).job;
        if job.state == State::Quarantined {
            self.jobs.check_replay(&job, true)?;
        }

        self.replay_job(row, queue)?;
        self.renew_keys_after_undo(row);
        self.update_job(row, |job, _| job.drop_parts());
        Ok(())
    }

    fn replay_job(&mut self, row: RowId, queue: QueueId) -> Result<(), EventRefusal> {
        let found = self.jobs.read(row);
        match (found.job.state, found.slot) {
            (State::Quarantined, _) if found.job.is_too_old_to_replay(self.moment()) => {
                Err(EventRefusal::Expired)
            }
            (State::Quarantined, Some(slot)) => {
                self.replay(slot, queue);
                Ok(())
            }
            (State::Succeeded | State::Cancelled | State::Discarded, _) => Err(EventRefusal::Ended),
            _ => Err(EventRefusal::NotQuarantined),
        }
    }
}
