//! The state machine of a single job.
//!
//! `attempt` counts deliveries, and `failures` counts the attempts that use up `max_attempts`. If a lease expires after
//! a claim, that is a crash, because workers that claim jobs report their failures. If a lease expires after a plain
//! receive, that is a failure, because a plain consumer has no other way to report one.

mod cleanup;
mod continuation;
mod inbox;
mod last_failure;
mod lifetime;
mod parts;
mod setback;
mod state;
mod steps;
mod suspensions;
mod undos;
mod wait_reason;
mod waits;

use serde::{Deserialize, Serialize};
use types::{FreeText, Timestamp, WallTime};
use xxhash_rust::xxh3::Xxh3;

use crate::error_history::{EarlierError, OUT_OF_ATTEMPTS, error_code};
use crate::flags::Flags;
use crate::lease::Lease;
use crate::limits::{
    CRASHES_ALONE, CRASHES_MAX, DELIVERIES_MAX, HOOK_TIMEOUT_SECONDS, SHARED_CLAIM_STEP_BYTES_MAX,
    UNSUPPORTED_GRACE_SECONDS, UNSUPPORTED_MAX, UNSUPPORTED_SECONDS,
};
use crate::tail::Tail;
use crate::timeline::{Event, EventKind, Timeline};
use crate::workflow::CancelPhase;
use crate::{
    Backoff, CANCELLED, Checkpoint, ErrorDetail, Extras, Failure, FailureClass, NewJob, SAFE_DEFAULTS_LEVEL,
    Spec, UniqueKey, UniqueUntil, Word, legacy,
};
pub use last_failure::Hooks;
pub use lifetime::EXPIRED;
pub use parts::{PartState, Record};
pub use setback::LEASE_EXPIRED;
pub(crate) use setback::Setback;
pub use state::State;
pub use suspensions::{RunEffect, Suspension, WaitOutcome, WaitType};
pub use wait_reason::{CurrentWait, WaitReason};

/// The error code of an attempt that has exceeded its timeout.
const TIMEOUT: &str = "timeout";
/// The error code with which a worker reports that the child process of a handler has crashed.
const PROCESS_DIED: &str = "process_died";

/// The time of an event on both clocks, and the feature level in force at that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    /// Time on the state clock, by which leases expire.
    pub at: Timestamp,
    /// Wall clock time, for job timelines and for the deadlines of a workflow's concurrent waits. Leases do not depend
    /// on this clock.
    pub wall: WallTime,
    /// The feature level, which determines the rules that apply.
    pub level: u32,
}

/// The action that the queue must take on a job's message after an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Leave the message unchanged.
    Keep,
    /// Make the message visible immediately, at its original position in the queue.
    Show,
    /// Make the message visible after this many seconds.
    Delay(u32),
    /// Move the message to the quarantine.
    Quarantine,
    /// Delete the message, because the job has ended.
    Remove,
}

/// A reference to a job's result in the worker's own storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultRef {
    /// The result's key in the worker's storage.
    pub key: FreeText,
    /// Hash and size of the saved result, or `None` while the key is only reserved.
    pub saved: Option<([u8; 32], u64)>,
}

/// The reason that an event was rejected and left the job unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum EventRefusal {
    /// The job has ended.
    #[error("the job has ended")]
    Ended,
    /// No worker is running the job.
    #[error("no worker has the job")]
    NotRunning,
    /// The job cannot be delivered now, because it is running or quarantined.
    #[error("the job is not in the queue")]
    NotQueued,
    /// The job is not quarantined.
    #[error("the job is not in quarantine")]
    NotQuarantined,
    /// The caller's lease has ended, and the job has since been delivered to another worker.
    #[error("the lease is over")]
    LeaseLost,
    /// The job is a child whose parent has ended or has moved on without the child's outcome.
    #[error("the parent no longer wants the job")]
    NotWanted,
    /// The job's unfinished steps have no capacity for another checkpoint.
    #[error("the unfinished steps have too many checkpoints")]
    StepsFull,
    /// A replay would drop the job's parts while undos are due. This variant and those below are returned since feature
    /// level 27.
    #[error("undos are due")]
    UndosDue,
    /// A replay would keep the parts of a job that has ended after an undo.
    #[error("the steps were undone")]
    Undone,
    /// A replay would start an attempt after the job's lifetime.
    #[error("the job's lifetime is over")]
    Expired,
    /// The worker holds the job only to run its failure hook, which has no output and no follow-ups.
    #[error("only the failure hook is running")]
    InHook,
}

/// A background job. Listings decode only the first four fields, see [`JobsSnapshot`](crate::JobsSnapshot).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// The lifecycle state.
    pub state: State,
    /// The id, kind and payload digest from the submission.
    #[serde(deserialize_with = "parts::stored_spec")]
    pub spec: Spec,
    /// The error of the last attempt, or the reason for the quarantine.
    pub error: Option<Failure>,
    /// The stored events of the job's timeline.
    pub events: Timeline,
    /// Number of failed attempts after which the job is quarantined.
    pub max_attempts: u16,
    /// Number of times that the job was replayed.
    pub epoch: u32,
    /// Number of the current or last attempt. A replay or workflow progress resets the number. Deliveries that end in a
    /// snooze, a wait or an "unsupported" report are not counted.
    pub attempt: u32,
    /// The job's result, either reserved or saved.
    pub result: Option<ResultRef>,
    /// The last checkpoint that a worker saved.
    pub checkpoint: Option<Checkpoint>,
    /// Whether the worker has been requested to stop the job.
    pub is_cancel_requested: bool,
    /// Whether the last worker has made a call with its lease, which proves that the delivery arrived.
    pub is_confirmed: bool,
    /// Number of duplicate submissions, and the time of the latest.
    pub repetitions: Option<(u32, WallTime)>,
    /// Number of calls from workers that no longer held the lease.
    pub late_calls: u32,
    /// Number of consecutive attempts in which the worker crashed, meaning that the lease of a claim expired.
    pub crashes: u8,
    /// Number of deliveries since the last replay or workflow progress, including the deliveries that `attempt` does
    /// not count.
    deliveries: u32,
    failures: u16,
    unsupported: u8,
    flags: Flags,
    /// Reason that the last worker lost its lease, kept while that worker can still regain the job.
    lost: LeaseLoss,
    tail: Tail,
}

/// Cause of a lost lease that the worker may still regain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum LeaseLoss {
    /// There is nothing to regain: the worker still has the job, or a later event has superseded the loss.
    No,
    /// The worker's lease expired.
    Lapsed,
    /// The delivery appeared not to have reached the worker, for example after a server restart.
    Undelivered,
}

impl std::fmt::Debug for Job {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Job({}, {:?}, attempt {})",
            self.spec.id, self.state, self.attempt
        )
    }
}

impl Job {
    /// Creates a queued job from a submission. `max_attempts` is the queue's limit, which applies unless the submission
    /// sets its own.
    pub fn new(new: NewJob, max_attempts: u16, now: Moment) -> Self {
        let mut events = Timeline::default();
        let created = new.created.unwrap_or(now.wall);
        events.push(EventKind::Created, created, 0, new.source.as_ref());
        if new.created.is_some() {
            events.push(EventKind::OutboxPublished, now.wall, 0, None);
        }

        let digest = new.digest();
        let extras = Extras {
            value_digest: None,
            workflow: None,
            is_fresh: false,
            carryover: None,
            kept_child: None,
            seniority: None,
            forgetting: None,
            replacement: None,
            ..new.extras
        };

        Self {
            spec: Spec { digest, ..new.spec },
            max_attempts: new.max_attempts.unwrap_or(max_attempts),
            state: State::Queued,
            epoch: 0,
            attempt: 0,
            error: None,
            result: None,
            checkpoint: None,
            is_cancel_requested: false,
            is_confirmed: false,
            events,
            repetitions: None,
            late_calls: 0,
            crashes: 0,
            deliveries: 0,
            failures: 0,
            unsupported: 0,
            flags: Flags {
                // Below level 21, a handler has no limit on attempts.
                takes_handler_limit: new.max_attempts.is_none() && now.level >= legacy::LEVEL_21,
                ..Flags::default()
            },
            lost: LeaseLoss::No,
            tail: Tail {
                settled_by: None,
                extras,
            },
        }
    }

    /// Returns the code of the last error, even if [`OUT_OF_ATTEMPTS`] has replaced that code in `error`.
    pub fn error_code(&self) -> Option<&str> {
        Some(error_code(&self.error.as_ref()?.code, self.events.iter()))
    }

    /// Returns the job's optional fields.
    pub const fn extras(&self) -> &Extras {
        &self.tail.extras
    }

    /// Returns a mutable reference to the job's optional fields.
    pub const fn extras_mut(&mut self) -> &mut Extras {
        &mut self.tail.extras
    }

    /// Returns the timeout of the current or last attempt: the job's own timeout if set, and otherwise the handler's.
    /// A failure hook has a fixed timeout.
    pub fn timeout_seconds(&self) -> Option<u32> {
        if self.is_failing() {
            return Some(HOOK_TIMEOUT_SECONDS);
        }

        let extras = self.extras();
        extras.timeout_seconds.or(extras.handler_timeout_seconds)
    }

    /// Returns whether the submission set `max_attempts`. That fact is not stored below feature level 21, so this
    /// returns true for older jobs.
    pub const fn has_own_max_attempts(&self) -> bool {
        !self.flags.takes_handler_limit
    }

    /// Applies the `max_attempts` of the handler that runs the job, unless the submission set its own limit.
    pub fn limit_attempts(&mut self, of_handler: Option<u16>) {
        if self.state == State::Running && self.flags.takes_handler_limit && !self.is_failing() {
            self.max_attempts = of_handler.unwrap_or(self.max_attempts);
        }
    }

    /// Returns the unique key that the job holds now.
    pub fn held_key(&self) -> Option<&UniqueKey> {
        let has_failed = self.state == State::Quarantined || self.is_failing();
        if self.has_ended() || (has_failed && self.extras().unique_until == UniqueUntil::Failed) {
            return None;
        }

        self.needed_key()
    }

    /// Returns the unique key that the job would hold after a replay.
    pub fn needed_key(&self) -> Option<&UniqueKey> {
        if self.flags.has_released_key {
            return None;
        }

        self.extras().unique_key.as_ref()
    }

    /// Counts a submission that was not accepted because this job holds the same unique key.
    pub fn count_key_conflict(&mut self, now: Moment) {
        self.repeat(now);
        // Below level 21, a job has no field for this count.
        if self.state == State::Quarantined && now.level >= legacy::LEVEL_21 {
            let blocked = &mut self.tail.extras.blocked_submissions;
            *blocked = blocked.saturating_add(1);
        }
    }

    /// Counts a duplicate submission of this job. The job's state does not change.
    pub fn repeat(&mut self, now: Moment) {
        let before = self.repetitions.map_or(0, |(count, _)| count);
        self.repetitions = Some((before.saturating_add(1), now.wall));
    }

    /// Counts a call from a worker that no longer holds the lease. The job's state does not change.
    pub fn reject(&mut self) {
        self.late_calls = self.late_calls.saturating_add(1);
    }

    /// Returns the job's events, including the events that are implied but not stored.
    pub fn timeline(&self) -> Vec<Event<'_>> {
        let has = |kind| self.events.iter().any(|event| event.kind == kind);
        let mut timeline = Vec::new();

        for event in self.events.iter() {
            let implied = |kind| Event {
                kind,
                word: None,
                ..event
            };

            let is_success = event.kind == EventKind::Succeeded;
            if is_success && self.result.is_some() && !has(EventKind::ResultSaved) {
                timeline.push(implied(EventKind::ResultSaved));
            }
            timeline.push(event);
            if is_success {
                timeline.push(implied(EventKind::AckSent));
            } else if event.kind == EventKind::Created && !has(EventKind::OutboxPublished) {
                timeline.push(implied(EventKind::Enqueued));
            }
        }

        timeline
    }

    /// Applies `change` to the job, and calls `report` for each event that the change caused.
    pub fn observed<T>(
        &mut self,
        change: impl FnOnce(&mut Self) -> T,
        mut report: impl FnMut(EventKind),
    ) -> T {
        let count = |job: &Self| job.events.iter().count() + job.events.left_out() as usize;
        let events = count(self);
        let had_ended = self.has_ended();
        let repetitions = self.repetitions;
        let late_calls = self.late_calls;

        let result = change(self);

        // Count the job's end separately: one change can both remove a delivery event and add an end event, which
        // leaves the event count unchanged.
        let ends = usize::from(self.has_ended() && !had_ended);
        let added = count(self).saturating_sub(events).max(ends);
        let old = self.events.iter().count().saturating_sub(added);
        self.events.iter().skip(old).for_each(|event| report(event.kind));

        if self.repetitions != repetitions {
            report(EventKind::DuplicateSuppressed);
        }
        if self.late_calls != late_calls {
            report(EventKind::LateCallRejected);
        }

        result
    }

    /// Returns whether the job has succeeded, was cancelled or was discarded.
    pub const fn has_ended(&self) -> bool {
        self.state.has_ended()
    }

    /// Returns whether a claim must return this job alone, because the job has repeatedly crashed its worker and could
    /// take other jobs down too, or because the job's unfinished steps are large.
    pub fn is_claimed_alone(&self) -> bool {
        self.crashes >= CRASHES_ALONE || self.step_state_bytes() > SHARED_CLAIM_STEP_BYTES_MAX
    }

    /// Returns whether the job's timeline has a snooze.
    pub fn was_snoozed(&self) -> bool {
        self.deliveries > 1 && self.events.iter().any(|event| event.kind == EventKind::Snoozed)
    }

    /// Records the delivery of the job to a worker. `worker` is the worker's name, if the worker sent one.
    pub fn deliver(
        &mut self,
        is_claim: bool,
        worker: Option<&Word>,
        now: Moment,
    ) -> Result<(), EventRefusal> {
        match self.state {
            State::Queued | State::Waiting => {}
            State::Running | State::Quarantined => return Err(EventRefusal::NotQueued),
            State::Succeeded | State::Cancelled | State::Discarded => return Err(EventRefusal::Ended),
        }

        self.state = State::Running;
        self.flags.is_claimed = is_claim;
        self.lost = LeaseLoss::No;
        self.tail.settled_by = None;
        self.is_confirmed = false;
        if self.is_failing() {
            self.events.push(EventKind::Delivered, now.wall, 0, worker);
            return Ok(());
        }

        self.attempt += 1;
        self.deliveries = self.deliveries.saturating_add(1);
        self.tail.extras.handler_timeout_seconds = None;
        self.deliver_steps(now);

        // The key stays released even if this delivery is undone, because another job may hold the key by then.
        self.release_key_if_until_started();
        self.events
            .push(EventKind::Delivered, now.wall, u64::from(self.attempt), worker);
        Ok(())
    }

    /// Records that the worker with this lease has reported the outcome of its attempt.
    pub const fn settle(&mut self, lease: Lease) {
        self.tail.settled_by = Some(lease);
    }

    /// Returns whether the worker with this lease reported the last outcome, and the job has not been delivered since.
    pub fn is_settled_by(&self, lease: Lease) -> bool {
        self.tail.settled_by == Some(lease)
    }

    /// Undoes a delivery whose response did not reach the worker. If the lease has expired in the meantime, the expiry
    /// is undone too.
    pub fn undeliver(&mut self, now: Moment) -> Result<Verdict, EventRefusal> {
        if matches!(self.lost, LeaseLoss::Lapsed) && self.undo_lease_loss() {
            self.events.take_back(EventKind::LeaseExpired);
        }
        self.require_running()?;

        self.events.take_back(EventKind::Delivered);
        if self.is_failing() {
            return Ok(self.wait_for_hook(0, now));
        }
        self.attempt -= 1;
        self.deliveries -= 1;

        if self.is_cancel_requested {
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }
        self.state = State::Queued;
        self.lost = LeaseLoss::Undelivered;
        Ok(Verdict::Show)
    }

    /// Records a heartbeat, which also regains a lost lease if no other worker got the job. Returns whether the worker
    /// must stop.
    pub fn heartbeat(&mut self, checkpoint: Option<Checkpoint>, now: Moment) -> Result<bool, EventRefusal> {
        self.regain(now)?;
        self.is_confirmed = true;
        if checkpoint.is_some() && checkpoint != self.checkpoint {
            self.checkpoint = checkpoint;
            self.crashes = 0;
        }
        Ok(self.is_cancel_requested)
    }

    /// Records the location of the result that the worker has reserved or saved.
    pub fn set_result(&mut self, result: ResultRef, now: Moment) -> Result<(), EventRefusal> {
        self.require_running()?;
        self.is_confirmed = true;

        if self.result.as_ref() == Some(&result)
            && self
                .events
                .iter()
                .last()
                .is_some_and(|last| matches!(last.kind, EventKind::ResultReserved | EventKind::ResultSaved))
        {
            return Ok(());
        }

        let kind = match result.saved {
            Some(_) => EventKind::ResultSaved,
            None => EventKind::ResultReserved,
        };
        self.result = Some(result);
        self.events.push(kind, now.wall, 0, None);
        Ok(())
    }

    /// Ends the job successfully, even if its cancellation was requested. A job that has begun to undo its steps, or
    /// has cleaned up after a cancel, ends as cancelled.
    pub fn succeed(&mut self, result: Option<ResultRef>, now: Moment) -> Result<Verdict, EventRefusal> {
        self.regain(now)?;
        if self.is_failing() {
            return Ok(self.end_hook(None, now));
        }

        self.result = result.or(self.result.take());
        self.error = None;
        self.checkpoint = None;

        Ok(match self.cancel_phase() {
            Some(CancelPhase::Undoing) => self.finish_cancel(now),
            None if self.is_cancelling() => self.finish_cancel(now),
            Some(CancelPhase::Requested | CancelPhase::Delivered) | None => {
                self.end(State::Succeeded, EventKind::Succeeded, now)
            }
        })
    }

    /// Records a failed attempt. `retry_after_seconds`, if set, overrides the backoff.
    pub fn fail(
        &mut self,
        failure: Failure,
        retry_after_seconds: Option<u32>,
        now: Moment,
    ) -> Result<Verdict, EventRefusal> {
        self.fail_with_backoff(failure, retry_after_seconds, None, now)
    }

    /// Records a failed attempt like [`Job::fail`], using the handler's backoff if the job has no backoff of its own.
    pub fn fail_with_backoff(
        &mut self,
        failure: Failure,
        retry_after_seconds: Option<u32>,
        of_handler: Option<Backoff>,
        now: Moment,
    ) -> Result<Verdict, EventRefusal> {
        self.require_running()?;
        if self.is_failing() {
            return Ok(self.fail_hook(&failure, now));
        }

        let class = failure.class;
        let is_cancelled = self.is_cancelling() || self.rejects_new_work(now.level);
        if class == FailureClass::Permanent && &*failure.code == CANCELLED && is_cancelled {
            return Ok(self.finish_cancel(now));
        }

        if !(class == FailureClass::Transient && self.cuts_off_steps(&failure.code)) {
            self.withdraw_steps();
        }

        self.keep_last_error(now);
        self.events.push(
            EventKind::Failed,
            now.wall,
            u64::from(self.attempt),
            Some(&failure.code),
        );
        self.error = Some(failure);
        self.tail.extras.error_detail = None;
        self.crashes = 0;

        if self.is_cancel_requested {
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }

        Ok(match class {
            FailureClass::Permanent => self.quarantine(None, now),
            FailureClass::Unsupported => self.wait_for_other_worker(now),
            FailureClass::Transient => {
                self.forget_unsupported();
                self.set_resuming(false);
                self.failures += 1;
                if !self.may_try_again(now) && self.interrupt_steps() {
                    return Ok(self.wait(0, EventKind::RetryScheduled, now));
                }

                let seconds = retry_after_seconds.unwrap_or_else(|| self.backoff(of_handler));
                self.retry(seconds, EventKind::RetryScheduled, now)
            }
        })
    }

    /// Adds the last error to the earlier errors, before a new error replaces it.
    fn keep_last_error(&mut self, now: Moment) {
        // The error of a crash has no `Failed` event, from which an earlier error takes its code and time.
        // Below level 26 that error is kept all the same, and below level 21 no error is.
        let is_crash = |error: &Failure| now.level >= legacy::LEVEL_26 && &*error.code == LEASE_EXPIRED;
        if now.level >= legacy::LEVEL_21 && !self.error.as_ref().is_some_and(is_crash) {
            let kept = &mut self.tail.extras.earlier_errors;
            EarlierError::keep(kept, self.error.as_ref(), &self.events);
        }
    }

    /// Postpones the job at its worker's request. The delivery does not count as an attempt.
    pub fn snooze(&mut self, seconds: u32, now: Moment) -> Result<Verdict, EventRefusal> {
        self.require_running()?;
        if self.is_cancel_requested {
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }

        if self.is_failing() {
            return Ok(self.wait_for_hook(seconds, now));
        }

        self.attempt -= 1;
        self.crashes = 0;
        self.forget_unsupported();
        self.withdraw_steps();
        // A workflow that is handed over or postponed in the middle of its steps goes on with the same attempt.
        self.set_resuming(self.has_begun_steps());

        // Below level 21, a snooze counts against the limit on deliveries, as a retry does.
        Ok(if now.level >= legacy::LEVEL_21 {
            self.wait(seconds, EventKind::Snoozed, now)
        } else {
            self.retry(seconds, EventKind::Snoozed, now)
        })
    }

    /// Records that the lease expired without a report from the worker, or that a plain SQS client released the
    /// message.
    pub fn lapse(&mut self, now: Moment) -> Result<Verdict, EventRefusal> {
        self.require_running()?;
        if self.is_failing() {
            return Ok(self.lapse_hook(now));
        }

        self.set_resuming(false);
        self.events
            .push(EventKind::LeaseExpired, now.wall, u64::from(self.attempt), None);

        if self.is_cancel_requested {
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }

        if self.flags.is_claimed {
            self.crashes += 1;
        } else {
            self.failures += 1;
        }

        if let Some((steps, _)) = self.describe_running_steps() {
            let message = format!("{steps}: The worker stopped responding.");
            self.keep_last_error(now);
            self.error = Some(Failure::new(
                FailureClass::Transient,
                Word::known(LEASE_EXPIRED),
                &message,
            ));
            self.tail.extras.error_detail = None;
        }

        let has_crashed = self.crashes >= CRASHES_MAX;
        if has_crashed || !self.may_try_again(now) {
            if self.interrupt_steps() {
                // The worker cannot regain the job, because its steps count as interrupted from now on.
                self.state = State::Queued;
                return Ok(Verdict::Show);
            }

            let code = if has_crashed {
                "worker_crashed"
            } else {
                OUT_OF_ATTEMPTS
            };
            return Ok(self.quarantine(Some(code), now));
        }

        self.state = State::Queued;
        self.lost = LeaseLoss::Lapsed;
        Ok(Verdict::Show)
    }

    /// Records that the attempt exceeded its timeout. A timeout is an ordinary transient failure, not a crash.
    pub fn time_out(&mut self, now: Moment) -> Result<Verdict, EventRefusal> {
        let seconds = self.timeout_seconds().unwrap_or_default();
        let running = self.describe_running_steps().filter(|_| !self.is_failing());
        let message = match &running {
            Some((steps, _)) if self.step_deadline().is_some() => format!("{steps}: Not finished in time."),
            Some((steps, _)) => format!("{steps}: Not finished within {seconds} s."),
            None => format!("Not finished within {seconds} s."),
        };

        let failure = Failure::new(FailureClass::Transient, Word::known(TIMEOUT), &message);
        let verdict = self.fail(failure, None, now)?;
        if let Some((_, step)) = running
            && !self.has_ended()
        {
            self.tail.extras.error_detail = Some(ErrorDetail::in_step(None, step));
        }
        Ok(verdict)
    }

    /// Makes a delayed or waiting job available immediately. `is_hidden` is whether a delay or a lease hides the job's
    /// message.
    pub fn run_now(&mut self, is_hidden: bool, now: Moment) -> Result<Verdict, EventRefusal> {
        match self.state {
            State::Queued | State::Waiting if is_hidden => {}
            State::Queued | State::Waiting | State::Running => return Ok(Verdict::Keep),
            State::Quarantined => return Err(EventRefusal::NotQueued),
            State::Succeeded | State::Cancelled | State::Discarded => return Err(EventRefusal::Ended),
        }

        if !self.is_failing() {
            self.state = State::Queued;
            self.end_backoffs(|_| true);
        }
        self.events.push(EventKind::RunRequested, now.wall, 0, None);
        Ok(Verdict::Show)
    }

    /// Cancels the job. Unless `is_forced` is set, a running job is only requested to stop, and a job with marks
    /// or a cleanup stays open until its handler has compensated.
    pub fn cancel(&mut self, is_forced: bool, now: Moment) -> Result<Verdict, EventRefusal> {
        if self.has_ended() {
            return Err(EventRefusal::Ended);
        }

        if is_forced {
            self.abort_cleanup();
        } else if self.is_cancelling() {
            return Ok(Verdict::Keep);
        } else if self.needs_worker_to_cancel() && self.undos().is_some() {
            return Ok(self.request_undos(now));
        } else if self.has_cleanup() {
            return Ok(self.request_cleanup(now));
        } else if self.state == State::Running {
            if !self.is_cancel_requested {
                self.is_cancel_requested = true;
                self.events.push(EventKind::CancelRequested, now.wall, 0, None);
            }
            return Ok(Verdict::Keep);
        }

        Ok(self.end(State::Cancelled, EventKind::Cancelled, now))
    }

    /// Queues a quarantined job again. With a replacement `payload` (version and digest), a cancelled or discarded job
    /// can be replayed too.
    pub fn replay(&mut self, payload: Option<(u32, [u8; 8])>, now: Moment) -> Result<Verdict, EventRefusal> {
        match (self.state, payload) {
            (State::Quarantined, _) | (State::Cancelled | State::Discarded, Some(_)) => {}
            (State::Succeeded | State::Cancelled | State::Discarded, _) => return Err(EventRefusal::Ended),
            (State::Queued | State::Running | State::Waiting, _) => return Err(EventRefusal::NotQuarantined),
        }

        if let Some((payload_version, digest)) = payload
            && digest != self.spec.digest
        {
            self.spec.payload_version = payload_version;
            self.spec.digest = digest;
            // Clear the checkpoint and the result, which describe work on the old payload.
            self.checkpoint = None;
            self.result = None;
            self.tail.extras.error_detail = None;
            self.drop_parts();
        }

        if self.has_ended() {
            self.abort_cleanup();
        }
        // Below level 27, every replay of a job that has diverged accepts the changed path.
        if now.level < SAFE_DEFAULTS_LEVEL && self.state == State::Quarantined && self.has_diverged() {
            self.accept_path();
        }

        self.tail.extras.progress = None;
        self.epoch += 1;
        self.tail.extras.blocked_submissions = 0;
        self.is_cancel_requested = false;
        self.events
            .push(EventKind::Replayed, now.wall, u64::from(self.epoch), None);
        Ok(self.requeue())
    }

    /// Queues the job with all its attempts, and those of its steps.
    fn requeue(&mut self) -> Verdict {
        self.reset_steps();
        self.attempt = 0;
        self.deliveries = 0;
        self.failures = 0;
        self.crashes = 0;
        self.forget_unsupported();
        self.set_resuming(false);
        self.tail.extras.quarantined_at = None;

        self.lost = LeaseLoss::No;
        self.state = State::Queued;
        Verdict::Show
    }

    /// Discards the job, with `code` as the reason.
    pub fn discard(&mut self, code: Word, now: Moment) -> Result<Verdict, EventRefusal> {
        if self.has_ended() {
            return Err(EventRefusal::Ended);
        }

        Ok(self.end_as_discarded(code, now))
    }

    fn end_as_discarded(&mut self, code: Word, now: Moment) -> Verdict {
        self.events.push(EventKind::Discarded, now.wall, 0, Some(&code));
        self.error = Some(Failure::new(FailureClass::Permanent, code, ""));
        self.state = State::Discarded;
        self.lost = LeaseLoss::No;
        self.tail.extras.trim_for_end();
        Verdict::Remove
    }

    const fn require_running(&self) -> Result<(), EventRefusal> {
        match self.state {
            State::Running => Ok(()),
            State::Succeeded | State::Cancelled | State::Discarded => Err(EventRefusal::Ended),
            State::Queued | State::Waiting | State::Quarantined => Err(EventRefusal::NotRunning),
        }
    }

    /// Returns the job to a worker that lost its lease, if the job has not been delivered since. The loss is then no
    /// longer counted as a crash or failure.
    fn regain(&mut self, now: Moment) -> Result<(), EventRefusal> {
        // An undone delivery was removed from the timeline. The delivery arrived after all, so its event is added
        // again.
        let kind = match self.lost {
            LeaseLoss::Undelivered => EventKind::Delivered,
            LeaseLoss::Lapsed | LeaseLoss::No => EventKind::LeaseRegained,
        };
        if !self.undo_lease_loss() {
            return self.require_running();
        }

        if self.flags.is_claimed {
            self.crashes = 0;
        }
        self.events.push(kind, now.wall, u64::from(self.attempt), None);
        Ok(())
    }

    /// Marks the job as running again if its last worker lost the lease and no other worker has received the job since.
    /// Returns whether the loss was undone.
    const fn undo_lease_loss(&mut self) -> bool {
        if !matches!(self.state, State::Queued) {
            return false;
        }

        match (self.lost, self.flags.is_claimed) {
            (LeaseLoss::No, _) => return false,
            (LeaseLoss::Lapsed, true) => self.crashes -= 1,
            (LeaseLoss::Lapsed, false) => self.failures -= 1,
            (LeaseLoss::Undelivered, _) => {
                self.attempt += 1;
                self.deliveries = self.deliveries.saturating_add(1);
            }
        }

        self.state = State::Running;
        self.lost = LeaseLoss::No;
        true
    }

    const fn may_try_again(&self, now: Moment) -> bool {
        // Below level 21, snoozed and unsupported deliveries count too.
        let deliveries = if now.level >= legacy::LEVEL_21 {
            self.attempt
        } else {
            self.deliveries
        };
        self.failures < self.max_attempts && deliveries < DELIVERIES_MAX
    }

    /// Delays a job for which the worker has no handler, so that another worker can try. Quarantines the job instead
    /// after too many such rejections, which from feature level 21 on must also span a grace period.
    fn wait_for_other_worker(&mut self, now: Moment) -> Verdict {
        self.attempt -= 1;
        self.unsupported = self.unsupported.saturating_add(1);
        let has_asked_enough = self.unsupported >= UNSUPPORTED_MAX;

        if now.level < legacy::LEVEL_21 {
            return if has_asked_enough {
                self.quarantine(Some("unsupported"), now)
            } else {
                self.retry(UNSUPPORTED_SECONDS, EventKind::RetryScheduled, now)
            };
        }

        let since = *self.tail.extras.unsupported_since.get_or_insert(now.at);
        // Require enough rejections as well as elapsed time, because the job may have spent the whole grace period in a
        // paused queue or behind a backlog.
        if has_asked_enough && since.plus_seconds(UNSUPPORTED_GRACE_SECONDS) <= now.at {
            return self.quarantine(Some("unsupported"), now);
        }

        let seconds = Backoff::DEFAULT.seconds(self.unsupported.into(), 0);
        self.wait(seconds, EventKind::RetryScheduled, now)
    }

    const fn forget_unsupported(&mut self) {
        self.unsupported = 0;
        self.tail.extras.unsupported_since = None;
    }

    fn release_key_if_until_started(&mut self) {
        self.flags.has_released_key |= self.extras().unique_until == UniqueUntil::Started;
    }

    /// Schedules the next attempt, or quarantines the job if no attempts are left.
    fn retry(&mut self, seconds: u32, event: EventKind, now: Moment) -> Verdict {
        if !self.may_try_again(now) {
            return self.quarantine(Some(OUT_OF_ATTEMPTS), now);
        }
        self.wait(seconds, event, now)
    }

    fn wait(&mut self, seconds: u32, event: EventKind, now: Moment) -> Verdict {
        // A cancel wakes a waiting job, and so it does if it arrives just before the wait.
        let seconds = if self.has_undelivered_cancel() { 0 } else { seconds };
        self.state = State::Waiting;
        self.events.push(event, now.wall, u64::from(seconds), None);
        Verdict::Delay(seconds)
    }

    fn end(&mut self, state: State, event: EventKind, now: Moment) -> Verdict {
        self.state = state;
        self.lost = LeaseLoss::No;
        self.tail.extras.handler_timeout_seconds = None;
        self.tail.extras.trim_for_end();
        self.events.push(event, now.wall, 0, None);
        Verdict::Remove
    }

    /// Returns the delay in seconds after a failed attempt. The jitter comes from a hash, so every node computes the
    /// same delay.
    fn backoff(&self, of_handler: Option<Backoff>) -> u32 {
        let mut hash = Xxh3::new();
        hash.update(self.spec.id.as_bytes());
        hash.update(&self.epoch.to_le_bytes());
        hash.update(&self.attempt.to_le_bytes());
        let backoff = self.extras().backoff.or(of_handler).unwrap_or(Backoff::DEFAULT);
        backoff.seconds(self.failures, hash.digest())
    }
}
