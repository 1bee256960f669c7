//! The lifetime of a job with `expires_seconds`, after which no attempt starts, and the replacement of a queued job.

use std::time::Duration;

use types::{Timestamp, WallTime};

use super::{Job, Moment, State, Verdict};
use crate::timeline::EventKind;
use crate::{Expiry, Lineage, NewJob, Spec, UniqueUntil, Word};

/// The error code of a job that has outlived its lifetime, or the retention of its queue.
pub const EXPIRED: &str = "expired";

impl Expiry {
    fn has_passed(self, now: Moment) -> bool {
        self.wall <= now.wall || self.at <= now.at
    }
}

impl Job {
    /// Starts the job's lifetime, if it has one. `due` is the time at which the job is first due, and may have passed.
    pub fn begin_lifetime(&mut self, due: WallTime, now: Moment) {
        self.tail.extras.expiry = self.extras().expires_seconds.map(|seconds| {
            let wall = due.plus_seconds(seconds);
            let left = wall.as_millis().saturating_sub(now.wall.as_millis());
            Expiry {
                wall,
                at: now.at.plus(Duration::from_millis(left)),
                is_resuming: false,
            }
        });
    }

    /// Returns the end of the lifetime if the job waits for a new attempt.
    pub(crate) fn pending_expiry(&self) -> Option<Expiry> {
        let expiry = self.extras().expiry?;
        let awaits_attempt = matches!(self.state, State::Queued | State::Waiting)
            && !expiry.is_resuming
            && !self.is_failing()
            && !self.is_cancelling();
        awaits_attempt.then_some(expiry)
    }

    /// Returns whether the job waits for an attempt that may no longer start.
    pub fn is_stale(&self, now: Moment) -> bool {
        self.pending_expiry().is_some_and(|expiry| expiry.has_passed(now))
    }

    /// Returns whether a replay would start no attempt, because the lifetime is over. Undos run regardless.
    pub fn is_too_old_to_replay(&self, now: Moment) -> bool {
        self.extras().expiry.is_some_and(|expiry| expiry.has_passed(now)) && !self.is_cancelling()
    }

    pub(super) const fn set_resuming(&mut self, is_resuming: bool) {
        if let Some(expiry) = &mut self.tail.extras.expiry {
            expiry.is_resuming = is_resuming;
        }
    }

    /// Returns whether the job is a workflow that has recorded a part, or has begun a step that has an undo.
    pub(super) fn has_begun_steps(&self) -> bool {
        self.family().is_some() || self.has_due_undos()
    }

    /// Ends a [stale](Self::is_stale) job, after its failure hook if it has one.
    pub fn end_lifetime(&mut self, now: Moment) -> Verdict {
        self.set_reason(EXPIRED);
        if !self.extras().has_hook {
            return self.end_expired(now);
        }

        // A submission with this key must not be taken for a repeat of a job that will never run.
        self.flags.has_released_key = true;
        self.begin_failing(true, now)
    }

    /// Discards a job whose lifetime is over, or cancels it if it has undos to run.
    pub(super) fn end_expired(&mut self, now: Moment) -> Verdict {
        if !self.needs_worker_to_cancel() {
            return self.end_as_discarded(Word::known(EXPIRED), now);
        }

        self.state = State::Waiting;
        self.cancel(false, now).expect("the job has not ended")
    }

    /// Converts the times of the lifetime, the quarantine and the last failure to another partition's state clock.
    pub fn shift_lifetimes(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        let extras = &mut self.tail.extras;
        extras.quarantined_at = extras.quarantined_at.map(&shift);
        if let Some(expiry) = &mut extras.expiry {
            expiry.at = shift(expiry.at);
        }
        if let Some(failing) = &mut extras.failing {
            failing.since = shift(failing.since);
        }
    }

    /// Returns whether a submission with `replace` can give this job a new payload.
    pub fn is_replaceable_by(&self, new: &NewJob) -> bool {
        self.extras().unique_until == UniqueUntil::Started
            && self.spec.kind == new.spec.kind
            && self
                .held_key()
                .is_some_and(|key| Some(key) == new.extras.unique_key.as_ref())
    }

    /// Gives a job that has not started the payload and the options of `new`. `max_attempts` is the queue's limit.
    pub fn replace(&mut self, new: &NewJob, max_attempts: u16, now: Moment) {
        // A late retry of the first submission is still a repeat.
        let lineage = self.lineage();
        self.set_lineage(Lineage {
            first_digest: lineage.first_digest.or(Some(self.spec.digest)),
            ..lineage
        });

        self.spec = Spec {
            digest: new.digest(),
            ..new.spec.clone()
        };
        self.max_attempts = new.max_attempts.unwrap_or(max_attempts);
        self.flags.takes_handler_limit = new.max_attempts.is_none();

        let extras = &mut self.tail.extras;
        extras.timeout_seconds = new.extras.timeout_seconds;
        extras.backoff = new.extras.backoff;
        extras.expires_seconds = new.extras.expires_seconds;
        extras.has_hook = new.extras.has_hook;
        extras.delayed_until = None;
        self.events.push(EventKind::Replaced, now.wall, 0, None);
    }

    /// Returns whether the job's last event is a replacement.
    pub fn was_just_replaced(&self) -> bool {
        self.events
            .iter()
            .last()
            .is_some_and(|event| event.kind == EventKind::Replaced)
    }

    /// Returns whether any worker has received the job.
    pub fn has_started(&self) -> bool {
        // An undone delivery is not in the timeline, but may have arrived.
        self.lost == super::LeaseLoss::Undelivered
            || self.deliveries > 0
            || self.events.iter().any(|event| event.kind == EventKind::Delivered)
    }
}
