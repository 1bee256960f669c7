//! Keeps jobs and their messages in step: events of a message update its job, and the job's [`Verdict`] is applied to
//! the message.
//!
//! A job is identified by its home queue, the queue to which it was submitted. A job that has failed permanently is
//! quarantined in the dead-letter queue of its home queue, where its message can be received and moved like any other.
//! Moving the message back to the home queue replays the job, and moving it elsewhere discards the job.
//!
//! A message and its job refer to each other ([`Header::is_job`](crate::messages::header::Header),
//! [`Ledger::at`](job_core::Ledger::at)). Both references are cleared when the two are separated.

use job_core::{EventKind, EventRefusal, Home, Job, Ledger, Moment, RowId, State, Verdict, Word};
use types::{LeaseToken, QueueId, Slot, WallTime};

use super::counting::ending_event;
use crate::base::codec::DecodeError;
use crate::messages::header::{Delivery, RetentionState};
use crate::{Effect, Handle, LossCause, Partition, legacy};

/// Delay before quarantine is tried again for a job that has no usable dead-letter queue.
pub(crate) const HELD_SECONDS: u32 = 15 * 60;

impl Partition {
    /// Returns the [`Ledger`] that holds all jobs.
    pub fn ledger(&self) -> &Ledger {
        &self.jobs
    }

    /// Changes a job, reports its new events as effects, and updates its account's usage. The job's message is not
    /// changed.
    pub(crate) fn update_job<T>(&mut self, row: RowId, change: impl FnOnce(&mut Job, Moment) -> T) -> T {
        let reported = self.effects.len();
        let result = self.update_job_unrecorded(row, change);
        let has = |event| self.effects[reported..].contains(&Effect::Job { row, event });
        if has(EventKind::Cancelled) {
            self.record_loss_in(self.jobs.home(row).queue, LossCause::JobCancelled, 1);
        } else if has(EventKind::Discarded) {
            self.record_loss_in(self.jobs.home(row).queue, LossCause::JobDiscarded, 1);
        }
        result
    }

    /// Works like [`Self::update_job`], but does not record a cancelled or discarded job as lost data. Used, for
    /// example, for a job that is removed together with its message.
    pub(super) fn update_job_unrecorded<T>(
        &mut self,
        row: RowId,
        change: impl FnOnce(&mut Job, Moment) -> T,
    ) -> T {
        let now = self.moment();
        let mut ending = None;
        let report = |event| {
            ending = ending_event(ending, event);
            self.effects.push(Effect::Job { row, event });
        };
        let (result, unread) = self.jobs.change(row, now.at, |job| {
            let had_ended = job.has_ended();
            let result = job.observed(|job| change(job, now), report);
            let unread = if job.has_ended() && !had_ended {
                job.unread_messages()
            } else {
                0
            };
            (result, unread)
        });

        let home = self.jobs.home(row);
        self.record_loss_in(home.queue, LossCause::InboxUnread, unread.into());
        self.recount_jobs(home.queue);
        if let Some(event) = ending {
            self.count_attempt(row, home, event);
        }
        result
    }

    pub(crate) fn moment(&self) -> Moment {
        Moment {
            at: self.clock,
            wall: self.wall,
            level: self.level,
        }
    }

    /// Returns the [`Home`] (queue id and generation) under which the ledger stores the jobs of a queue.
    pub(crate) fn home(&self, queue: QueueId) -> Home {
        let generation = self.queues[&queue].record.generation;
        Home { queue, generation }
    }

    /// Returns the job row of a message, if the message is in the job's home queue (the queue that the job was
    /// submitted to).
    pub(crate) fn job_at_home(&self, slot: Slot) -> Option<RowId> {
        let header = self.slab.header(slot);
        if !header.is_job {
            return None;
        }
        let (row, home) = self.jobs.at(slot)?;
        (home.queue == header.queue).then_some(row)
    }

    /// Returns the current state of a job, and the slot of its message if the message is live.
    pub fn job(&self, queue: QueueId, id: &str) -> Option<(Job, Option<Slot>)> {
        self.queue(queue)?;
        let row = self.jobs.read(self.jobs.find(self.home(queue), id)?);
        let mut job = row.job;
        let slot = row.slot.filter(|slot| self.is_live(*slot));
        if slot.is_none() && !job.has_ended() {
            // The job's dead-letter queue was purged or deleted, and the slot is not yet reclaimed.
            let discarded = job.discard(Word::known("purged"), self.moment());
            debug_assert!(discarded.is_ok(), "it has not ended");
        }
        Some((self.jobs.with_totals(job), slot))
    }

    /// Replays a quarantined job in its home queue.
    pub(crate) fn replay(&mut self, slot: Slot, home: QueueId) {
        if self.slab.header(slot).queue == home {
            self.apply_job_event(slot, |job, now| job.replay(None, now));
            // In a FIFO queue the message keeps its position, because its group has been waiting for it.
            if self.queues[&home].is_fifo() {
                return;
            }
        }

        let origin = self.slab.history(slot).origin;
        let clock = self.clock;
        let wall = self.wall;
        self.transfer(slot, home, |header, history| {
            header.sent = wall;
            header.age_from = clock;
            history.receive_count = 0;
            history.origin = QueueId(0);
            history.first_received = WallTime::from_millis(0);
        });
        self.catalog.release_origin(origin);
    }

    /// Applies an event to the job of a message, and then applies the resulting [`Verdict`] to the message. Returns
    /// `None` if the message is not a job in its home queue.
    pub(crate) fn apply_job_event(
        &mut self,
        slot: Slot,
        event: impl FnOnce(&mut Job, Moment) -> Result<Verdict, EventRefusal>,
    ) -> Option<Result<(), EventRefusal>> {
        let row = self.job_at_home(slot)?;
        let verdict = self.update_job(row, event);
        Some(verdict.map(|verdict| self.apply_verdict(slot, verdict)))
    }

    /// Applies an event to a job, and then applies the resulting [`Verdict`] to the job's message, in whichever queue
    /// the message is.
    pub(crate) fn change_job(
        &mut self,
        row: RowId,
        event: impl FnOnce(&mut Job, Moment) -> Result<Verdict, EventRefusal>,
    ) -> Result<(), EventRefusal> {
        let slot = self.jobs.read(row).slot;
        let verdict = self.update_job(row, event)?;
        slot.into_iter()
            .for_each(|slot| self.apply_verdict(slot, verdict));
        Ok(())
    }

    /// Applies a job's [`Verdict`] to the job's message.
    pub(crate) fn apply_verdict(&mut self, slot: Slot, verdict: Verdict) {
        match verdict {
            Verdict::Keep => {}
            Verdict::Show | Verdict::Delay(0) => {
                if self.slab.header(slot).delivery == Delivery::Available {
                    self.list_hook(slot);
                } else {
                    self.show(slot);
                }
            }
            Verdict::Delay(seconds) => self.postpone(slot, seconds),
            Verdict::Quarantine => self.quarantine(slot),
            Verdict::Remove => {
                self.slab.header_mut(slot).is_job = false;
                self.remove(slot);
            }
        }
    }

    /// Moves a job's message to the dead-letter queue. If there is no usable dead-letter queue, hides the message for
    /// [`HELD_SECONDS`].
    fn quarantine(&mut self, slot: Slot) {
        let from = self.slab.header(slot).queue;
        match self.quarantine_of(from) {
            Some(target) => self.dead_letter(slot, target),
            None => self.postpone(slot, HELD_SECONDS),
        }
    }

    pub(crate) fn quarantine_of(&self, from: QueueId) -> Option<QueueId> {
        let policy = self.queues[&from].attributes().redrive_policy.as_ref()?;
        let target = self.dead_letter_target(from, policy)?;
        // Reject a queue that is its own dead-letter queue, because that queue would deliver its quarantined jobs.
        (target != from).then_some(target)
    }

    /// Handles the timer of a hidden message, which ends a lease, a delay or the wait for the next attempt.
    pub(crate) fn end_wait(&mut self, slot: Slot) {
        let ended = self.job_at_home(slot).map(|row| (row, self.jobs.state(row)));
        match ended {
            Some((row, State::Running)) => self.end_lease(slot, row),
            Some((_, State::Quarantined)) => self.quarantine(slot),
            Some((row, _)) => {
                self.time_out_wait(row);
                self.show(slot);
            }
            None => {
                self.count_lapse(slot);
                self.show(slot);
            }
        }
    }

    /// Returns whether the job of an available message may be delivered, or `None` if the message is not a job in its
    /// home queue.
    ///
    /// A job that is still `Running` had a zero-length lease, which is ended here. If that lease was the job's last
    /// attempt, the job may not be delivered.
    pub(crate) fn may_run(&mut self, slot: Slot) -> Option<bool> {
        let row = self.job_at_home(slot)?;
        if self.jobs.state(row) != State::Running {
            return Some(true);
        }
        self.apply_job_event(slot, Job::lapse);
        let row = self.job_at_home(slot);
        Some(row.is_some_and(|row| self.jobs.state(row).is_open()))
    }

    /// Checks whether the client with this handle still holds the message's job. Returns `Some(Some(row))` if so,
    /// `Some(None)` if the client has lost the job, and `None` if the message is not a job in its home queue.
    fn job_of(&mut self, slot: Slot, handle: &Handle) -> Option<Option<RowId>> {
        let row = self.job_at_home(slot)?;
        let has_it = self.has_job(slot, &self.jobs.read(row).job, handle);
        if !has_it {
            self.update_job(row, |job, _| job.reject());
        }
        Some(has_it.then_some(row))
    }

    /// Returns whether the client with this handle is the current or latest holder of the job, and the job's timeout
    /// has not passed.
    pub(crate) fn has_job(&self, slot: Slot, job: &Job, handle: &Handle) -> bool {
        let history = self.slab.history(slot);
        // Accept the handle of an undone delivery too, because the response may have reached the client after all.
        let is_back = history.was_taken_back(handle.token) && job.state == State::Queued;
        (history.token == handle.token || is_back) && !self.is_overdue(slot, job)
    }

    /// Returns a copy of the job of a message, if the message is in the job's home queue.
    pub(crate) fn job_in_hand(&self, slot: Slot) -> Option<Job> {
        let row = self.job_at_home(slot)?;
        Some(self.jobs.read(row).job)
    }

    /// Treats a client's delete as the success of the message's job. Returns whether the job succeeded, or `None` if
    /// the message is not a job in its home queue.
    pub(crate) fn succeed_by_delete(&mut self, slot: Slot, handle: &Handle) -> Option<bool> {
        if self.job_of(slot, handle)?.is_none() {
            return Some(false);
        }
        let succeeded = self.apply_job_event(slot, |job, now| job.succeed(None, now))?;
        Some(succeeded.is_ok())
    }

    /// Treats a visibility change as a heartbeat of the message's job, or as a release if `seconds` is 0. Returns
    /// whether the client keeps the job, or `None` if the message is not a job in its home queue.
    pub(crate) fn renew_or_release_job(&mut self, slot: Slot, handle: &Handle, seconds: u32) -> Option<bool> {
        if self.job_of(slot, handle)?.is_none() {
            return Some(false);
        }

        let result = self.apply_job_event(slot, |job, now| match seconds {
            0 => job.lapse(now).inspect(|_| job.is_confirmed = true),
            _ => job.heartbeat(None, now).map(|_| Verdict::Keep),
        })?;

        let goes_on = result.is_ok() && seconds > 0;
        if goes_on {
            self.confirm_delivery(slot, handle);
        }
        Some(goes_on)
    }

    /// Records that the client with this handle has the message. If that delivery was undone, restores its token and
    /// counts.
    pub(crate) fn confirm_delivery(&mut self, slot: Slot, handle: &Handle) {
        let wall = self.wall;
        let history = self.slab.history_mut(slot);
        if history.token != handle.token {
            history.token = handle.token;
            history.receive_count += 1;
            history.receives_here += 1;
            if history.receive_count == 1 {
                history.first_received = wall;
            }
        }
    }

    /// Undoes a job's attempt because the response did not reach the client. Returns whether the message still exists.
    pub(crate) fn take_attempt_back(&mut self, slot: Slot, handle: &Handle) -> bool {
        let Some(row) = self.job_at_home(slot) else {
            return true;
        };
        self.slab.history_mut(slot).take_back(handle.token);
        let verdict = self.update_job(row, Job::undeliver);
        let is_over = verdict == Ok(Verdict::Remove);
        if is_over {
            self.apply_verdict(slot, Verdict::Remove);
        }
        !is_over
    }

    /// Handles a message that is older than its queue's retention, and returns whether the message was removed.
    ///
    /// A job is quarantined instead of removed. Below feature level 21, that requires a dead-letter queue.
    pub(crate) fn expire(&mut self, slot: Slot) -> bool {
        let own = &self.queues[&self.slab.header(slot).queue];
        if own.is_archive() {
            self.remove_archived(slot);
            return false;
        } else if own.is_dropped() {
            self.lose_dropped(slot, LossCause::DroppedExpired);
            return false;
        } else if own.is_closing() {
            self.drop_unsubscribed(slot);
            return false;
        }

        if !self.may_expire(slot) {
            self.put_off_expiry(slot);
            return false;
        }

        let row = self.job_at_home(slot);
        let is_held = row.is_some_and(|row| self.jobs.state(row) == State::Quarantined);
        // Quarantine the job again: its message only became available because an operator moved it within its home
        // queue. Below level 15, a quarantined job expires.
        if is_held && self.level >= legacy::LEVEL_15 {
            self.quarantine(slot);
            return false;
        }

        if row.is_some() {
            self.slab.header_mut(slot).aging = RetentionState::Expired;
        }
        let queue = self.slab.header(slot).queue;
        if row.is_some()
            && !is_held
            && (self.level >= legacy::LEVEL_21 || self.quarantine_of(queue).is_some())
        {
            row.into_iter().for_each(|row| self.inherit_hook(row));
            self.apply_job_event(slot, Job::expire);
            return false;
        }

        if row.is_none()
            && let Some(target) = self.expiry_target(queue)
        {
            self.dead_letter(slot, target);
            return false;
        }
        if row.is_none() && self.is_spare(&self.queues[&queue]) {
            self.lose(slot, LossCause::Evicted);
            return false;
        }

        self.drop_expired(slot);
        true
    }

    /// Removes a message that its consumer has finished. If the message belongs to a quarantined job, discards the job
    /// with `reason`.
    pub(crate) fn remove_finished(&mut self, slot: Slot, reason: &'static str) {
        if self.slab.header(slot).is_job {
            self.lose_job(slot, reason);
        }
        self.remove(slot);
    }

    /// Discards the job of a message, in whichever queue the message is. The message becomes a plain message.
    pub(crate) fn discard_job(&mut self, slot: Slot, reason: &'static str) {
        self.slab.header_mut(slot).is_job = false;
        match self.jobs.at(slot) {
            Some((row, _)) => {
                let ended = self.update_job_unrecorded(row, |job, now| job.discard(Word::known(reason), now));
                debug_assert!(ended.is_ok(), "a job that has ended has no message");
            }
            None => self.jobs.free_forgotten(slot),
        }
    }

    /// Updates the job of a message that is about to move to `target`. The job survives a move into or out of its
    /// quarantine, and is discarded by a move to any other queue.
    pub(crate) fn move_job(&mut self, slot: Slot, target: QueueId) {
        let from = self.slab.header(slot).queue;
        let job = self
            .jobs
            .at(slot)
            .map(|(row, home)| (row, home.queue, self.jobs.state(row)));
        match job {
            Some((_, home, State::Quarantined)) if home == from => {}
            // The source and the destination of a move task can be the same queue.
            Some((_, home, _)) if home == from && home == target => {}
            Some((row, home, _)) if home == target && self.has_lost_key(home, row) => {}
            Some((row, home, _)) if home == target => {
                let replayed = self.update_job(row, |job, now| job.replay(None, now));
                debug_assert!(replayed.is_ok(), "a job elsewhere is in quarantine");
            }
            Some((_, home, State::Quarantined)) if self.stays_quarantined(home, from, target) => {}
            Some(_) | None => self.lose_job(slot, "moved"),
        }
    }

    /// Returns a message to quarantine if a move brought it to the job's home queue without replaying the job.
    pub(crate) fn keep_quarantined(&mut self, slot: Slot) {
        let state = self.job_at_home(slot).map(|row| self.jobs.state(row));
        // Below level 21, the message stays available.
        if self.level >= legacy::LEVEL_21 && state == Some(State::Quarantined) {
            self.quarantine(slot);
        }
    }

    /// Returns whether a quarantined job stays quarantined when its message moves from `from` to `target`. A
    /// dead-letter queue's own redrive policy can move messages onward automatically, and a redrive brings them back.
    /// Neither move may discard jobs.
    fn stays_quarantined(&self, home: QueueId, from: QueueId, target: QueueId) -> bool {
        let quarantines = || [Some(from), self.quarantine_of(from), self.quarantine_of(home)];
        // Below level 15, such a move does discard the job.
        self.level >= legacy::LEVEL_15 && quarantines().contains(&Some(target))
    }

    /// Forgets all jobs of a queue that is about to be purged or deleted.
    pub(crate) fn forget_jobs_of(&mut self, queue: QueueId) {
        let home = self.home(queue);
        // From level 23 on, a parent keeps the outcomes of its children in this queue.
        if self.level >= legacy::LEVEL_23 {
            self.jobs.keep_children_of(home, &self.queues[&queue].key().name);
        }
        self.jobs.forget_queue(home);
    }

    /// Removes up to `most` jobs of purged or deleted queues, and returns the amount of work done. If such a job's
    /// message is in another queue, the message becomes a plain message.
    pub(crate) fn sweep_jobs(&mut self, most: u32) -> u32 {
        let mut parted = Vec::new();
        let looked = self.jobs.sweep(most, &mut parted);
        parted.into_iter().for_each(|slot| self.part_from_job(slot));
        self.free_forgotten_outputs();
        looked
    }

    /// Turns a message whose job was removed into a plain message.
    pub(crate) fn part_from_job(&mut self, slot: Slot) {
        self.slab.header_mut(slot).is_job = false;
        if self.is_live(slot) {
            self.update_aging(slot);
        }
    }

    /// Marks the messages that belong to jobs, after the state is loaded.
    pub(crate) fn mark_jobs(&mut self) -> Result<(), DecodeError> {
        for slot in self.jobs.slots() {
            let header = self.slab.headers.get_mut(slot.0 as usize);
            let header = header.filter(|header| !header.is_free());
            header.ok_or(DecodeError::Invalid("message of a job"))?.is_job = true;
        }

        if self.jobs.outputs() > 0 && !self.outputs_match_jobs() {
            return Err(DecodeError::Invalid("output of a job"));
        }
        let queues: Vec<_> = self.queues.keys().copied().collect();
        queues.into_iter().for_each(|queue| self.recount_jobs(queue));
        Ok(())
    }

    /// Hides the message of a job that no worker holds. In a FIFO queue, the message blocks its group meanwhile.
    fn postpone(&mut self, slot: Slot, seconds: u32) {
        self.note_hold(self.slab.header(slot).queue);
        self.uncount_scheduled(slot);
        self.slab.history_mut(slot).token = LeaseToken(0);

        let header = self.slab.header(slot);
        let is_fifo = self.queues[&header.queue].is_fifo();
        let to = if is_fifo {
            Delivery::InFlight
        } else {
            Delivery::Delayed
        };
        self.hide_as(slot, to, self.ends_after(seconds));
        self.wait_in_flight(slot);
    }
}
