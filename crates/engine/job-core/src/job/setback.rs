//! A job's setback: the failure, missing handler or quarantine that last affected an unfinished job. A setback is
//! derived from the stored job, so the setback counters can be rebuilt on load.

use super::{Job, State};
use crate::timeline::EventKind;
use crate::{FailureClass, Word};

/// The error code for an attempt whose lease expired without a report from the worker.
pub const LEASE_EXPIRED: &str = EventKind::LeaseExpired.name();

/// The problem that ended the last finished attempt of an unfinished job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setback<'a> {
    /// The attempt failed with this code, which may be [`LEASE_EXPIRED`].
    Failed(&'a str),
    /// The worker had no handler for the job.
    Unsupported,
    /// The job went to the quarantine after an error with this code.
    Quarantined(&'a str),
}

impl Job {
    /// Returns whether the last error came from a worker that had no handler for the job.
    pub fn was_refused(&self) -> bool {
        self.error.as_ref().is_some_and(|error| {
            // Quarantining a job overwrites the error's class, so a quarantined job is recognised by its reason code.
            error.class == FailureClass::Unsupported
                || ((self.state == State::Quarantined || self.is_failing()) && &*error.code == "unsupported")
        })
    }

    /// Returns whether the job may have a [`Setback`]. This cheap check is the only work done for most jobs, which have
    /// no setback.
    #[inline]
    pub(crate) fn may_have_setback(&self) -> bool {
        let has_marks = self.has_setback_counts() || self.step_failures() > 0;
        (has_marks && self.state.is_open()) || matches!(self.state, State::Quarantined)
    }

    const fn has_setback_counts(&self) -> bool {
        self.failures > 0 || self.crashes > 0 || self.unsupported > 0
    }

    /// Returns the total number of failed attempts of the unfinished steps.
    #[inline]
    fn step_failures(&self) -> u64 {
        self.steps().iter().map(|step| u64::from(step.attempts)).sum()
    }

    /// Returns the job's latest setback (failure, missing handler or quarantine). A failure still counts while the
    /// retry runs, so that the reported counts do not flicker.
    pub(crate) fn setback(&self) -> Option<Setback<'_>> {
        if !self.may_have_setback() {
            return None;
        }

        if self.state == State::Quarantined {
            // Validate the code: it may come from the timeline, whose strings are not checked on load.
            let code = self.error_code().filter(|code| code.parse::<Word>().is_ok());
            return code.map(Setback::Quarantined);
        }

        self.attempt_setback().or_else(|| self.step_setback())
    }

    fn step_setback(&self) -> Option<Setback<'_>> {
        let error = self.error.as_ref()?;
        let is_retrying = self.step_failures() > 0 && error.class != FailureClass::Unsupported;
        is_retrying.then_some(Setback::Failed(&error.code))
    }

    fn attempt_setback(&self) -> Option<Setback<'_>> {
        let end = self.last_attempt_end()?;
        if end == EventKind::LeaseExpired {
            return Some(Setback::Failed(LEASE_EXPIRED));
        }

        if end != EventKind::Failed {
            return None;
        }

        let error = self.error.as_ref()?;
        if error.class != FailureClass::Unsupported {
            return Some(Setback::Failed(&error.code));
        }

        let has_found_worker = self.state == State::Running && self.is_confirmed;
        (!has_found_worker).then_some(Setback::Unsupported)
    }

    /// Returns whether the job has more than one failure or crash in total.
    pub(crate) fn has_failed_repeatedly(&self) -> bool {
        u64::from(self.failures) + u64::from(self.crashes) + self.step_failures() > 1
    }

    fn last_attempt_end(&self) -> Option<EventKind> {
        use EventKind::{Failed, LeaseExpired, LeaseRegained, Snoozed, WaitStarted};
        let kinds = self.events.iter().map(|event| event.kind);
        kinds
            .filter(|kind| [Failed, LeaseExpired, LeaseRegained, Snoozed, WaitStarted].contains(kind))
            .last()
    }
}
