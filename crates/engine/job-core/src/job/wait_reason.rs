//! The reason that a job is not running now. The reason is derived from the job for display, and does not affect
//! behaviour.

use types::WallTime;

use super::{Job, State};
use crate::{EventKind, FailureClass, PartName, PendingWait, WaitFor};

/// Maximum time for which the circuit breaker of any worker library snoozes a job.
const BREAKER_SNOOZE_SECONDS_MAX: u64 = 900;

/// The reason that a job is not running. If a workflow has several waits, the reason that sorts first is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    /// The backoff after a failed attempt.
    Retry,
    /// The last worker had no handler for the job's kind and payload version.
    Unsupported,
    /// The worker postponed the job.
    Snoozed,
    /// The job's delay has not ended, or its `run_at` is in the future.
    Scheduled,
    /// The account has no capacity for the job's next workflow part (a step result or a child).
    Room,
    /// The job waits for its children.
    Children,
    /// The job waits for a signal.
    Signal,
    /// The job waits for a message in its inbox, or for the first of several messages and signals.
    Message,
    /// The workflow is sleeping.
    Sleep,
    /// The job is due, but its queue or its group has reached a limit.
    Limit,
    /// The job is due, but a worker has held its group back.
    GroupHeld,
    /// The job is due, but its queue is paused.
    Paused,
    /// The job has failed for good, and waits for a worker that has its failure hook.
    OnFailure,
}

impl WaitReason {
    /// All reasons.
    pub const ALL: [Self; 13] = [
        Self::Retry,
        Self::Unsupported,
        Self::Snoozed,
        Self::Scheduled,
        Self::Room,
        Self::Children,
        Self::Signal,
        Self::Message,
        Self::Sleep,
        Self::Limit,
        Self::GroupHeld,
        Self::Paused,
        Self::OnFailure,
    ];

    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Unsupported => "unsupported",
            Self::Snoozed => "snoozed",
            Self::Scheduled => "scheduled",
            Self::Room => "room",
            Self::Children => "children",
            Self::Signal => "signal",
            Self::Message => "message",
            Self::Sleep => "sleep",
            Self::Limit => "limit",
            Self::GroupHeld => "group_held",
            Self::Paused => "paused",
            Self::OnFailure => "on_failure",
        }
    }

    /// Returns the state of the jobs that wait for this reason.
    pub const fn state(self) -> State {
        match self {
            Self::Scheduled | Self::Limit | Self::GroupHeld | Self::Paused => State::Queued,
            Self::Retry
            | Self::Unsupported
            | Self::Snoozed
            | Self::Room
            | Self::Children
            | Self::Signal
            | Self::Message
            | Self::Sleep
            | Self::OnFailure => State::Waiting,
        }
    }

    const fn from_target(target: &WaitFor) -> Self {
        match target {
            WaitFor::Time => Self::Sleep,
            WaitFor::Signal | WaitFor::SignalOf(_) => Self::Signal,
            WaitFor::Children | WaitFor::Gather | WaitFor::CancelledChildren => Self::Children,
            WaitFor::Room(_) => Self::Room,
            WaitFor::Retry => Self::Retry,
            WaitFor::Message(_) | WaitFor::Select(_) => Self::Message,
        }
    }
}

/// A description of a job's current wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CurrentWait<'a> {
    /// The reason for the wait.
    pub reason: WaitReason,
    /// Time at which the job is due or the wait times out.
    pub until: Option<WallTime>,
    /// The name of the awaited signal, channel, step, sleep or gather (group of children).
    pub name: Option<&'a PartName>,
    /// Number of other pending waits of the job.
    pub others: usize,
}

impl CurrentWait<'_> {
    const fn new(reason: WaitReason, until: Option<WallTime>) -> Self {
        Self {
            reason,
            until,
            name: None,
            others: 0,
        }
    }
}

impl Job {
    /// Returns the job's current wait, if any. `hold` is the reason that the queue is not delivering due jobs (a pause
    /// or a limit), which the job itself does not know.
    pub fn current_wait(&self, hold: Option<WaitReason>, now: WallTime) -> Option<CurrentWait<'_>> {
        match self.state {
            State::Queued => match self.scheduled_for().filter(|at| *at > now) {
                Some(at) => Some(CurrentWait::new(WaitReason::Scheduled, Some(at))),
                None => Some(CurrentWait::new(hold?, None)),
            },
            State::Waiting if self.is_failing() => Some(CurrentWait::new(WaitReason::OnFailure, None)),
            State::Waiting if self.awaited().is_some() => self.wait_of_workflow(),
            State::Waiting => self.wait_after_attempt(),
            State::Running | State::Quarantined | State::Succeeded | State::Cancelled | State::Discarded => {
                None
            }
        }
    }

    /// Returns whether the job waits for the end of a snooze that is short enough to come from a circuit breaker.
    pub(crate) fn has_short_snooze(&self) -> bool {
        self.state == State::Waiting
            && self.events.iter().last().is_some_and(|event| {
                event.kind == EventKind::Snoozed && event.number <= BREAKER_SNOOZE_SECONDS_MAX
            })
    }

    /// Returns the time at which the first attempt is due, or `None` if the job has had any event since its submission.
    fn scheduled_for(&self) -> Option<WallTime> {
        let at = self.extras().delayed_until.or(self.spec.run_at)?;
        let is_untouched = matches!(
            self.events.iter().last()?.kind,
            EventKind::Created | EventKind::OutboxPublished | EventKind::Continued | EventKind::Replaced
        );
        is_untouched.then_some(at)
    }

    fn wait_of_workflow(&self) -> Option<CurrentWait<'_>> {
        let reason_of = |pending: &PendingWait| WaitReason::from_target(&pending.wait.target);
        let pending = self.waits().iter().min_by_key(|pending| reason_of(pending))?;
        let name = if let WaitFor::SignalOf(source) | WaitFor::Message(source) = &pending.wait.target {
            source
        } else {
            &pending.wait.name
        };

        Some(CurrentWait {
            reason: reason_of(pending),
            // A wait for capacity or for cancelled children restarts when it times out, so no deadline is shown.
            until: (pending.wait.leaves_record() || pending.wait.is_for_retry()).then(|| pending.until()),
            name: Some(name),
            others: self.waits().len() - 1,
        })
    }

    fn wait_after_attempt(&self) -> Option<CurrentWait<'_>> {
        let is_wait = |kind| matches!(kind, EventKind::RetryScheduled | EventKind::Snoozed);
        let event = self.events.iter().filter(|event| is_wait(event.kind)).last()?;

        let reason = if event.kind == EventKind::Snoozed {
            WaitReason::Snoozed
        } else if self.error.as_ref()?.class == FailureClass::Unsupported {
            WaitReason::Unsupported
        } else {
            WaitReason::Retry
        };

        let seconds = u32::try_from(event.number).unwrap_or(u32::MAX);
        Some(CurrentWait::new(reason, Some(event.at.plus_seconds(seconds))))
    }

    /// Returns the workflow step that raised the last error, if the worker named a step. Returns `None` if a lease has
    /// expired or a wait has begun since that error, unless the step still waits for its retry.
    pub fn failed_step(&self) -> Option<&PartName> {
        let step = self.extras().error_detail.as_ref()?.step()?;
        let is_retrying = self.step(step).is_some_and(|step| step.attempts > 0);
        let ends_attempt = |kind| {
            matches!(kind, EventKind::Failed | EventKind::LeaseExpired)
                || (kind == EventKind::WaitStarted && !is_retrying)
        };

        let last = self
            .events
            .iter()
            .filter(|event| ends_attempt(event.kind))
            .last()?;
        (last.kind == EventKind::Failed).then_some(step)
    }
}
