//! Submissions: decides whether a submission adds a job, repeats one, replays one or replaces one, and attaches the job to
//! its new message.

use job_core::limits::MAX_ATTEMPTS_DEFAULT;
use job_core::{
    Carryover, EventKind, EventRefusal, Job, NewJob, Replacement, RowId, SAFE_DEFAULTS_LEVEL, Spec, State,
    SubmissionSource,
};
use types::{MessageId, QueueId, Slot, WallTime};

use crate::messages::header::Delivery;
use crate::{Effect, EnqueueEntry, EnqueuedMessage, Partition, QueueError, legacy};

impl Partition {
    /// Returns whether an entry's job already exists, by id or by unique key, so that nothing would be added.
    pub(crate) fn is_known_job(&self, queue: QueueId, entry: &EnqueueEntry) -> bool {
        let new = entry
            .job
            .as_ref()
            .filter(|new| new.via != SubmissionSource::Replay && !self.replaces_holder(queue, new));
        new.is_some_and(|new| {
            self.submitted_job(queue, new).is_some_and(|job| {
                let key = job.needed_key();
                !is_moved_back(&job, new) || key.is_some_and(|key| self.key_holder(queue, key).is_some())
            })
        })
    }

    /// Returns whether an entry's job id already belongs to a different job.
    pub(crate) fn is_other_job(&self, queue: QueueId, entry: &EnqueueEntry) -> bool {
        entry.job.as_ref().is_some_and(|new| {
            let known = self.job(queue, &new.spec.id);
            known.is_some_and(|(job, _)| !job.is_repeated_by(new))
        })
    }

    /// Returns the result for a submission whose id or unique key is already in use, or `None` if the message should be
    /// added.
    ///
    /// A repeated submission changes nothing, with one exception. SQS tools redrive a message by receiving it from the
    /// dead-letter queue, sending it to its home queue and deleting it. Dropping that send as a duplicate would lose
    /// the job, so the send replays the job.
    pub(crate) fn submitted_before(
        &mut self,
        queue: QueueId,
        entry: &EnqueueEntry,
        new: &NewJob,
    ) -> Option<Result<EnqueuedMessage, QueueError>> {
        if new.via == SubmissionSource::Replay {
            return self.replay_error(queue, new).map(Err);
        }

        if self.replaces_holder(queue, new) {
            return None;
        }
        if new.extras.replacement == Some(Replacement::HolderId) {
            return Some(Err(QueueError::JobConflict));
        }

        let Some(row) = self.known_job(queue, &new.spec.id) else {
            let holder = self.settled_key_holder(queue, new.extras.unique_key.as_ref())?;
            if self.conflicts_with_holder(&self.jobs.read(holder).job.spec, new) {
                return Some(Err(QueueError::JobConflict));
            }

            self.update_job(holder, Job::count_key_conflict);
            let holder = self.jobs.read(holder);
            let message_id = holder.job.spec.message_id(self.queues[&queue].key());
            return Some(Ok(self.repeated(message_id, holder.slot)));
        };

        let known = self.jobs.read(row);
        if !known.job.is_repeated_by(new) {
            return Some(Err(QueueError::JobConflict));
        }
        if is_moved_back(&known.job, new) && !self.has_lost_key(queue, row) {
            return None;
        }

        let is_being_moved = |slot: &Slot| {
            let header = self.slab.header(*slot);
            header.queue != queue && header.delivery == Delivery::InFlight
        };
        match known.slot.filter(is_being_moved) {
            Some(slot) if new.via == SubmissionSource::Message => {
                // Return an error, because after a successful send the tool would delete the job from quarantine.
                if self.has_lost_key(queue, row) {
                    return Some(Err(QueueError::JobConflict));
                }
                self.replay(slot, queue);
            }
            Some(_) | None => self.update_job(row, Job::repeat),
        }

        Some(Ok(self.repeated(entry.message_id, known.slot)))
    }

    /// Builds the result for a submission that adds nothing. `slot` is the message of the existing job.
    fn repeated(&self, message_id: MessageId, slot: Option<Slot>) -> EnqueuedMessage {
        EnqueuedMessage {
            message_id,
            sequence: slot.map_or_else(Default::default, |slot| self.slab.header(slot).sequence),
            slot: None,
        }
    }

    /// Returns the error that prevents replaying a job with a new payload, or `None` if the replay is allowed.
    fn replay_error(&mut self, queue: QueueId, new: &NewJob) -> Option<QueueError> {
        let Some(row) = self.jobs.find(self.home(queue), &new.spec.id) else {
            return Some(QueueError::NoSuchJob);
        };
        match self.jobs.state(row) {
            State::Quarantined | State::Cancelled | State::Discarded => {
                let job = self.jobs.read(row).job;
                match self.jobs.check_replay(&job, drops_parts(&job.spec, new)) {
                    Ok(()) => self.has_lost_key(queue, row).then_some(QueueError::JobConflict),
                    Err(refusal) => Some(QueueError::NotReplayed(refusal)),
                }
            }
            State::Succeeded => Some(QueueError::NotReplayed(EventRefusal::Ended)),
            State::Queued | State::Running | State::Waiting => {
                Some(QueueError::NotReplayed(EventRefusal::NotQuarantined))
            }
        }
    }

    /// Creates the job for a message that was just added, or replaces or replays the job if its id already exists.
    pub(crate) fn submit(&mut self, slot: Slot, new: &NewJob) {
        let home = self.home(self.slab.header(slot).queue);
        if let Some(row) = self.jobs.find(home, &new.spec.id) {
            return if new.extras.replacement.is_some() {
                self.replace_with(row, slot, new);
            } else {
                self.replay_with(row, slot, new);
            };
        }

        self.slab.header_mut(slot).is_job = true;
        let mut job = Job::new(new.clone(), self.default_max_attempts(home.queue), self.moment());
        job.extras_mut().group = self.group_of(slot);
        if new.extras.expires_seconds.is_some() {
            job.begin_lifetime(self.first_due(slot, new), self.moment());
        }
        let row = self.jobs.add(home, job, slot);
        let event = EventKind::Enqueued;
        self.effects.push(Effect::Job { row, event });

        self.recount_jobs(home.queue);
        self.update_aging(slot);
        self.count_if_scheduled(slot);
        if self.slab.header(slot).delivery == Delivery::Delayed {
            self.note_delay(row, slot);
        }
    }

    /// Stores in the job the time at which its new message's delay ends, so that job listings can show the time.
    #[cold]
    pub(crate) fn note_delay(&mut self, row: RowId, slot: Slot) {
        // Below level 23, a job has no field for this time.
        if self.level >= legacy::LEVEL_23 && self.slab.header(slot).delivery == Delivery::Delayed {
            let left = self.hidden_until(slot).since(self.clock).as_secs();
            let until = self.wall.plus_seconds(u32::try_from(left).unwrap_or(u32::MAX));
            self.update_job_unrecorded(row, |job, _| {
                job.extras_mut().delayed_until = job.spec.run_at.is_none().then_some(until);
            });
        }
    }

    /// Returns the attempt limit for jobs of a queue that do not set their own limit.
    pub(crate) fn default_max_attempts(&self, queue: QueueId) -> u16 {
        let policy = self.queues[&queue].attributes().redrive_policy.as_ref();
        let max_attempts = policy.and_then(|policy| u16::try_from(policy.max_receive_count).ok());
        max_attempts.unwrap_or(MAX_ATTEMPTS_DEFAULT)
    }

    /// Replays a job with a new message.
    fn replay_with(&mut self, row: RowId, slot: Slot, new: &NewJob) {
        let known = self.jobs.read(row);
        let before = known.slot;
        let stored = known.job.spec;
        let digest = if new.is_same_as(&stored) {
            stored.digest
        } else {
            new.digest()
        };
        let payload = (new.spec.payload_version, digest);

        if drops_parts(&stored, new) {
            self.renew_keys_after_undo(row);
        }
        self.jobs.carry(row, slot);
        let replayed = self.update_job(row, |job, now| {
            if new.extras.is_fresh {
                job.drop_parts();
            }
            job.prepare_payload(
                payload,
                new.extras.carryover.as_deref() == Some(&Carryover::Parts),
            );
            job.replay(Some(payload), now)
        });
        debug_assert!(replayed.is_ok(), "it was asked before");

        self.swap_messages(row, before, slot);
    }

    /// Marks the message in `slot` as the job's message, and removes the previous message. The job takes the new
    /// message's group, and its lifetime starts again.
    pub(crate) fn swap_messages(&mut self, row: RowId, before: Option<Slot>, slot: Slot) {
        let group = self.group_of(slot);
        let due = self.due_date(slot);
        self.update_job_unrecorded(row, |job, now| {
            job.extras_mut().group = group;
            job.begin_lifetime(due, now);
        });

        self.slab.header_mut(slot).is_job = true;
        self.update_aging(slot);
        self.count_if_scheduled(slot);
        if let Some(before) = before {
            self.slab.header_mut(before).is_job = false;
            if self.is_live(before) {
                self.remove(before);
            }
        }
    }

    /// Returns whether a submission with `replace` has the id of the job that it can replace.
    fn replaces_holder(&self, queue: QueueId, new: &NewJob) -> bool {
        new.extras.replacement.is_some()
            && self
                .job(queue, &new.spec.id)
                .is_some_and(|(job, _)| job.is_replaceable_by(new))
    }

    /// Returns whether a submission conflicts with `holder`, which has its unique key and another id. Otherwise the
    /// submission is a repeat.
    pub(crate) fn conflicts_with_holder(&self, holder: &Spec, new: &NewJob) -> bool {
        // A tick is skipped, and so is every submission below level 27.
        let is_checked = new.via == SubmissionSource::Call && self.level >= SAFE_DEFAULTS_LEVEL;
        is_checked && (holder.kind != new.spec.kind || new.extras.replacement.is_some())
    }

    /// Gives the job in `row`, which has not started, the message in `slot`.
    fn replace_with(&mut self, row: RowId, slot: Slot, new: &NewJob) {
        let before = self.jobs.read(row).slot;
        let max_attempts = self.default_max_attempts(self.slab.header(slot).queue);

        self.jobs.carry(row, slot);
        self.update_job(row, |job, now| job.replace(new, max_attempts, now));
        self.jobs.reschedule(row);
        self.swap_messages(row, before, slot);
        self.note_delay(row, slot);
    }

    /// Returns the name of a message's group, as its job stores it.
    pub(crate) fn group_of(&self, slot: Slot) -> Option<Box<str>> {
        let group = self.slab.header(slot).group;
        // Below level 27, a job has no field for its group.
        let is_stored = self.level >= SAFE_DEFAULTS_LEVEL && self.groups.is_named(group);
        is_stored.then(|| (*self.groups.get(group).name).into())
    }

    /// Returns the time at which a new message is due.
    fn due_date(&self, slot: Slot) -> WallTime {
        if self.slab.header(slot).delivery != Delivery::Delayed {
            return self.wall;
        }

        let left = self.hidden_until(slot).since(self.clock).as_millis();
        WallTime::from_millis(
            self.wall
                .as_millis()
                .saturating_add(u64::try_from(left).unwrap_or(u64::MAX)),
        )
    }

    /// Returns the time at which a new job was first due. That time has passed for a late tick, and for a job that has
    /// waited in an outbox.
    fn first_due(&self, slot: Slot, new: &NewJob) -> WallTime {
        let due = self.due_date(slot);
        let earlier = match new.via {
            SubmissionSource::Tick(advance) => Some(advance.to),
            SubmissionSource::Call => new
                .created
                .map(|created| created.max(new.spec.run_at.unwrap_or_default())),
            SubmissionSource::Message | SubmissionSource::Replay => None,
        };
        earlier
            .filter(|_| due == self.wall)
            .map_or(due, |earlier| earlier.min(due))
    }

    /// Fills in the fields of an unfinished job that are stored from feature level 27 on.
    pub(crate) fn complete_old_job(&self, job: &mut Job, slot: Slot) {
        if self.level < SAFE_DEFAULTS_LEVEL {
            return;
        }

        if job.state == State::Quarantined && job.extras().quarantined_at.is_none() {
            let millis = self.wall.as_millis().saturating_sub(job.changed().as_millis());
            job.extras_mut().quarantined_at =
                Some(self.clock.minus(std::time::Duration::from_millis(millis)));
        }
        if job.extras().group.is_none() {
            job.extras_mut().group = self.group_of(slot);
        }
    }

    /// Calls [`Self::complete_old_job`] for every job, when the level is raised to 27.
    pub(crate) fn complete_old_jobs(&mut self) {
        for slot in self.jobs.slots().collect::<Vec<_>>() {
            let Some((row, _)) = self.jobs.at(slot).filter(|_| self.is_live(slot)) else {
                continue;
            };
            if self.jobs.state(row) == State::Quarantined
                || self.groups.is_named(self.slab.header(slot).group)
            {
                let mut completed = self.jobs.read(row).job;
                self.complete_old_job(&mut completed, slot);
                self.update_job_unrecorded(row, |job, _| *job = completed);
            }
        }
    }
}

/// Returns whether the replay `new` drops the workflow parts of a job that was submitted as `stored`.
fn drops_parts(stored: &Spec, new: &NewJob) -> bool {
    let keeps_parts = new.extras.carryover.as_deref() == Some(&Carryover::Parts);
    new.extras.is_fresh || !(keeps_parts || new.is_same_as(stored))
}

/// Returns whether an SQS client is resending a job that was deleted or moved out of its dead-letter queue.
fn is_moved_back(job: &Job, new: &NewJob) -> bool {
    let code = job.error.as_ref().map(|error| &*error.code);
    new.via == SubmissionSource::Message
        && job.state == State::Discarded
        && matches!(code, Some("deleted" | "moved"))
}
