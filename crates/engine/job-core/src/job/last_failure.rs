//! A job's last failure: the quarantine, and the failure hook that a worker runs before it.
//!
//! Between its last failure and the end of the hook, a job is *failing*. It waits or runs, but its error stays as it
//! is, and no delivery counts as an attempt.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{EXPIRED, EventRefusal, Job, LEASE_EXPIRED, LeaseLoss, Moment, State, Verdict};
use crate::limits::{CRASHES_MAX, HOOK_KINDS_MAX, HOOK_PASS_SECONDS_MAX, UNSUPPORTED_GRACE_SECONDS};
use crate::timeline::EventKind;
use crate::{Failing, Failure, FailureClass, SAFE_DEFAULTS_LEVEL, Word};

/// The kinds of jobs for which a worker has a failure hook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hooks {
    /// Every kind, because the worker has a default hook.
    All,
    /// Up to [`HOOK_KINDS_MAX`] kinds.
    Kinds(BTreeSet<Word>),
}

impl Hooks {
    /// Returns whether there is a hook for jobs of this kind.
    pub fn covers(&self, kind: Option<&Word>) -> bool {
        match self {
            Self::All => true,
            Self::Kinds(kinds) => kind.is_some_and(|kind| kinds.contains(kind)),
        }
    }

    /// Returns whether these hooks cover every kind that `other` covers.
    pub fn includes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::All, _) => true,
            (Self::Kinds(_), Self::All) => false,
            (Self::Kinds(own), Self::Kinds(other)) => own.is_superset(other),
        }
    }

    /// Returns the hooks of both. Too many kinds become [`Self::All`].
    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        let (Self::Kinds(own), Self::Kinds(other)) = (self, other) else {
            return Self::All;
        };

        let kinds = own | other;
        if kinds.len() > HOOK_KINDS_MAX {
            Self::All
        } else {
            Self::Kinds(kinds)
        }
    }

    /// Returns the number of listed kinds.
    pub fn listed_kinds(&self) -> usize {
        match self {
            Self::All => 0,
            Self::Kinds(kinds) => kinds.len(),
        }
    }
}

impl Job {
    /// Returns whether the job has failed for good, and only its failure hook is left to run.
    pub const fn is_failing(&self) -> bool {
        self.extras().failing.is_some()
    }

    /// Returns the state that a failing job will have after its hook.
    pub fn state_after_hook(&self) -> Option<State> {
        self.extras().failing.map(|failing| match failing.is_expired {
            true if self.needs_worker_to_cancel() => State::Cancelled,
            true => State::Discarded,
            false => State::Quarantined,
        })
    }

    /// Returns whether the job's last delivery ran its failure hook to the end.
    pub fn has_run_hook(&self) -> bool {
        let kinds = self.events.iter().map(|event| event.kind);
        let last = kinds.filter(|kind| matches!(kind, EventKind::Delivered | EventKind::HookRan));
        last.last() == Some(EventKind::HookRan)
    }

    /// Quarantines a job that has been in its queue for longer than the retention period.
    pub fn expire(&mut self, now: Moment) -> Result<Verdict, EventRefusal> {
        if self.has_ended() {
            return Err(EventRefusal::Ended);
        }
        if self.is_failing() {
            return Ok(self.skip_hook(now));
        }

        // The delay restarts the age of the message, which gives the hook a retention period of its own.
        Ok(match self.quarantine(Some(EXPIRED), now) {
            Verdict::Delay(_) => Verdict::Delay(1),
            verdict @ (Verdict::Keep | Verdict::Show | Verdict::Quarantine | Verdict::Remove) => verdict,
        })
    }

    /// Gives the job up, with `code` as the reason or else with its last error. If the job has a failure hook, the hook
    /// runs first.
    pub(super) fn quarantine(&mut self, code: Option<&'static str>, now: Moment) -> Verdict {
        // A cancel takes a job with marks out of quarantine, and so it does if it arrives during the last attempt.
        if self.state == State::Running && self.has_undelivered_cancel() {
            return self.requeue();
        }

        if let Some(code) = code {
            self.set_reason(code);
        }
        // Release a key that is held only until the job starts: a job that expires in its queue never starts, and must
        // not block later submissions.
        self.release_key_if_until_started();

        if self.extras().has_hook {
            self.begin_failing(false, now)
        } else {
            self.enter_quarantine(now)
        }
    }

    /// Replaces the code of the job's error, and keeps the message.
    pub(super) fn set_reason(&mut self, code: &'static str) {
        self.error = Some(Failure {
            class: FailureClass::Permanent,
            code: Word::known(code),
            message: self.error.take().map(|last| last.message).unwrap_or_default(),
        });
    }

    fn enter_quarantine(&mut self, now: Moment) -> Verdict {
        self.state = State::Quarantined;
        self.lost = LeaseLoss::No;
        // Below level 27, a job has no field for this time.
        self.tail.extras.quarantined_at = (now.level >= SAFE_DEFAULTS_LEVEL).then_some(now.at);

        let code = self.error.as_ref().map(|error| &error.code);
        self.events.push(EventKind::Quarantined, now.wall, 0, code);
        Verdict::Quarantine
    }

    pub(super) fn begin_failing(&mut self, is_expired: bool, now: Moment) -> Verdict {
        self.state = State::Waiting;
        self.lost = LeaseLoss::No;
        self.tail.extras.failing = Some(Failing {
            since: now.at,
            is_expired,
            crashes: 0,
        });

        let code = self.error.as_ref().map(|error| &error.code);
        self.events.push(EventKind::HookDue, now.wall, 0, code);
        Verdict::Delay(0)
    }

    /// Takes a failing job from its worker, and offers it again after `seconds`.
    pub(super) fn wait_for_hook(&mut self, seconds: u32, now: Moment) -> Verdict {
        if self.is_cancel_requested {
            return self.end(State::Cancelled, EventKind::Cancelled, now);
        }

        self.state = State::Waiting;
        Verdict::Delay(seconds)
    }

    /// Passes over a failing job, because the receiver has no hook for it. The delay grows, so that receivers without
    /// the hook do little work. After the grace period, the job is given up without its hook.
    pub fn pass_hook(&mut self, now: Moment) -> Verdict {
        let since = self.extras().failing.map_or(now.at, |failing| failing.since);
        let waited = u32::try_from(now.at.since(since).as_secs()).unwrap_or(u32::MAX);
        if waited >= UNSUPPORTED_GRACE_SECONDS {
            return self.skip_hook(now);
        }

        self.wait_for_hook((waited / 8).clamp(1, HOOK_PASS_SECONDS_MAX), now)
    }

    /// Gives a failing job up without waiting for its hook.
    pub fn skip_hook(&mut self, now: Moment) -> Verdict {
        self.end_hook(Some(&Word::known("skipped")), now)
    }

    /// Handles a failure that the worker reports for the hook.
    pub(super) fn fail_hook(&mut self, failure: &Failure, now: Moment) -> Verdict {
        match failure.class {
            FailureClass::Unsupported => self.pass_hook(now),
            FailureClass::Transient | FailureClass::Permanent => self.end_hook(Some(&failure.code), now),
        }
    }

    /// Handles a lease that has expired during the hook. The hook runs again, unless it keeps crashing its workers.
    pub(super) fn lapse_hook(&mut self, now: Moment) -> Verdict {
        let crashes = self.tail.extras.failing.as_mut().map_or(0, |failing| {
            failing.crashes += 1;
            failing.crashes
        });

        let code = Word::known(LEASE_EXPIRED);
        if crashes >= CRASHES_MAX {
            return self.end_hook(Some(&code), now);
        }
        self.events.push(EventKind::HookFailed, now.wall, 0, Some(&code));
        self.wait_for_hook(0, now)
    }

    /// Ends the hook, which has failed if there is an `error` code, and gives the job up with its own error.
    pub(super) fn end_hook(&mut self, error: Option<&Word>, now: Moment) -> Verdict {
        let event = error.map_or(EventKind::HookRan, |_| EventKind::HookFailed);
        self.events.push(event, now.wall, 0, error);

        let failing = self.tail.extras.failing.take();
        if self.is_cancel_requested {
            self.end(State::Cancelled, EventKind::Cancelled, now)
        } else if failing.is_some_and(|failing| failing.is_expired) {
            self.end_expired(now)
        } else {
            self.enter_quarantine(now)
        }
    }
}
