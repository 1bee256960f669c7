//! Replacement of a job's payload, either by a continuation (the job restarts itself in a new round) or by a replay
//! with a corrected payload. Both affect the job's idempotency keys.

use sha2::{Digest, Sha256};

use super::{EventRefusal, Job, Moment, State, Verdict};
use crate::lease::Lease;
use crate::timeline::EventKind;
use crate::{Lineage, NewJob};

impl Job {
    /// Returns the state that the job has inherited from its parent and from its earlier rounds (runs before a
    /// continuation).
    pub fn lineage(&self) -> Lineage {
        self.extras().lineage.as_deref().copied().unwrap_or_default()
    }

    /// Stores a lineage. A default lineage is stored as `None`, so that the job keeps the encoding used before feature
    /// level 23.
    pub(super) fn set_lineage(&mut self, lineage: Lineage) {
        self.tail.extras.lineage = (lineage != Lineage::default()).then(|| Box::new(lineage));
    }

    /// Returns the digest from which the idempotency keys of the job's steps are derived. Each continuation changes the
    /// digest, even with the same payload, and so does each restart after an undo.
    pub fn key_digest(&self) -> [u8; 8] {
        let lineage = self.lineage();
        let restarts = self.undos().map_or(0, |undos| undos.restarts);
        match (lineage.pinned_digest, lineage.continuations, restarts) {
            (Some(pinned), ..) => pinned,
            (None, 0, 0) => self.spec.digest,
            (None, round, _) => {
                let mut hash = Sha256::new_with_prefix(self.spec.digest).chain_update(round.to_le_bytes());
                if restarts > 0 {
                    hash.update(restarts.to_le_bytes());
                }
                hash.finalize().first_chunk().copied().unwrap_or_default()
            }
        }
    }

    /// Returns whether `new`, a submission with the same id, duplicates this job's current payload or its original
    /// payload (before the job first restarted itself).
    pub fn is_repeated_by(&self, new: &NewJob) -> bool {
        let is_it = |digest| digest == new.digest() || digest == new.spec.digest;
        new.is_same_as(&self.spec) || self.lineage().first_digest.is_some_and(is_it)
    }

    /// Returns whether the last continuation request (to restart the job with a new payload) came from the worker with
    /// this lease.
    pub fn was_continued_by(&self, lease: Lease) -> bool {
        self.lineage().continued_by == Some(lease)
    }

    /// Prepares a [replay](Job::replay) with a new payload. If `keeps_parts` is set, the job keeps its workflow parts
    /// and their idempotency keys.
    pub fn prepare_payload(&mut self, (payload_version, digest): (u32, [u8; 8]), keeps_parts: bool) {
        if digest == self.spec.digest {
            return;
        }

        self.set_lineage(Lineage {
            pinned_digest: keeps_parts.then(|| self.key_digest()),
            ..self.lineage()
        });

        if keeps_parts {
            self.spec.payload_version = payload_version;
            self.spec.digest = digest;
            self.checkpoint = None;
            self.result = None;
            self.tail.extras.error_detail = None;
        }
    }

    /// Continues the job: ends the current round and starts the next round from the submission `new`.
    ///
    /// The job keeps its timeline, its parent and its inbox, and starts the round without workflow parts. If
    /// cancellation was requested, the job is cancelled instead, unless the next round can still clean up.
    pub fn continue_as(
        &mut self,
        new: NewJob,
        max_attempts: u16,
        lease: Lease,
        now: Moment,
    ) -> Result<Verdict, EventRefusal> {
        self.regain(now)?;

        let lineage = Lineage {
            continued_by: Some(lease),
            ..self.lineage()
        };
        let passes_cleanup = self.passes_cleanup_to(&new);
        if self.is_cancel_requested || (self.is_cancelling() && !passes_cleanup) {
            self.set_lineage(lineage);
            return Ok(self.end(State::Cancelled, EventKind::Cancelled, now));
        }

        let old = std::mem::replace(self, Self::new(new, max_attempts, now));
        let continuations = lineage.continuations.saturating_add(1);
        self.set_lineage(Lineage {
            key: self.lineage().key.or(lineage.key),
            continuations,
            pinned_digest: None,
            first_digest: lineage.first_digest.or(Some(old.spec.digest)),
            ..lineage
        });

        self.events = old.events;
        self.epoch = old.epoch;
        self.repetitions = old.repetitions;
        self.late_calls = old.late_calls;
        self.events
            .push(EventKind::Continued, now.wall, continuations.into(), None);

        self.tail.extras.schedule = old.tail.extras.schedule;
        self.tail.extras.has_random_id = old.tail.extras.has_random_id;
        if let Some(before) = old.tail.extras.workflow {
            self.change_workflow(|workflow| {
                workflow.part = before.part;
                workflow.parent = before.parent;
                workflow.inbox = before.inbox;
                workflow.cleanup = before.cleanup.filter(|_| passes_cleanup);
                workflow.path_changes = before.path_changes;
                workflow.cancelled_groups = before.cancelled_groups;
            });
            self.change_inbox(|inbox| {
                inbox.read = 0;
                inbox.receivers.clear();
            });
        }

        Ok(Verdict::Keep)
    }
}

impl NewJob {
    /// Copies the options of `job` that this submission, a continuation of that job, does not set.
    pub fn keep_options_of(&mut self, job: &Job) {
        if job.has_own_max_attempts() {
            self.max_attempts.get_or_insert(job.max_attempts);
        }

        let old = job.extras();
        let new = &mut self.extras;
        new.timeout_seconds = new.timeout_seconds.or(old.timeout_seconds);
        new.backoff = new.backoff.or(old.backoff);
        new.expires_seconds = new.expires_seconds.or(old.expires_seconds);

        // A key that the job has released may belong to another job by now.
        if new.unique_key.is_none()
            && let Some(key) = job.needed_key()
        {
            new.unique_key = Some(key.clone());
            new.unique_until = old.unique_until;
        }
    }
}
