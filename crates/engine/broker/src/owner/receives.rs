//! Turns receives into commands, or parks them. A receive is only journaled if it is likely to find a message.

use std::collections::BTreeSet;
use std::time::Duration;

use queue_core::{Command, EntryEncoder, Queue};
use types::{QueueId, TenantId, Timestamp};

use crate::deliveries::{PEEK_TIMEOUT, Waiter};
use crate::owner::batch::{BATCH_BYTES, Origin, PendingCommand, WITH_RECEIVES_BYTES};
use crate::owner::state::{ClockSample, Owner, Turn, missing};
use crate::protocol::{Receive, Reply};
use crate::scheduler::{COMMAND_WORK, Work};

impl<R> Owner<R> {
    /// Handles a receive request: adds a command to the batch if the receive may find a message. Otherwise parks the
    /// receive, or replies immediately.
    pub(super) fn receive(
        &mut self,
        receive: Receive,
        reply: Option<R>,
        now: ClockSample,
        at: Timestamp,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        let Some(reply) = reply else { return };
        let found = self
            .partition
            .queue_id(&receive.key)
            .and_then(|id| self.partition.queue(id));
        let Some(queue) = found else {
            return turn.replies.push((reply, missing()));
        };

        let own_wait = Duration::from_secs(u64::from(queue.attributes().receive_wait_seconds));
        let wait = if self.deliveries.polls_ended() {
            Duration::ZERO
        } else {
            receive.wait.unwrap_or(own_wait)
        };
        let mut waiter = Waiter {
            id: receive.waiter,
            sent_as: receive.sent_as,
            arrival: self.deliveries.next_arrival(),
            queue: queue.id(),
            choice: None,
            tenant: queue.key().tenant,
            max: receive.max,
            visibility_timeout_seconds: receive.visibility_timeout_seconds,
            attempt: receive.attempt,
            worker: receive.worker,
            deadline: now.monotonic.saturating_add(wait),
            reply,
        };

        let has_limits = queue.has_limits();
        let has_choice = !receive.others.is_empty();
        let is_full = !has_choice && queue.counters().in_flight >= self.partition.in_flight_max();
        let is_known = self.is_repeated_attempt(&waiter, at);

        if let Err(refused) = self.admit_receive(&mut waiter, is_known) {
            return turn.replies.push((waiter.reply, refused));
        }
        if has_choice && let Err(refused) = self.admit_choice(&mut waiter, receive.others) {
            return turn.replies.push((waiter.reply, refused));
        }

        self.declare_hooks(&waiter, encoder);

        let is_peeked = !has_choice && self.deliveries.is_peeked(waiter.queue);
        let may_find = if has_limits || has_choice {
            self.choose(&mut waiter, wait.is_zero(), at)
        } else {
            self.may_find(waiter.queue, at)
        };

        if !is_peeked && (may_find || is_known || (is_full && wait.is_zero())) {
            let goes_on = !wait.is_zero() || has_choice;
            let command = self.receive_command(&waiter, goes_on);
            self.count_claim(&waiter, encoder);
            let origin = if goes_on {
                Origin::Waiter(waiter)
            } else {
                Origin::Client(waiter.reply)
            };
            self.push(command, origin, encoder);
        } else if wait.is_zero() && !is_peeked {
            turn.replies.push((waiter.reply, Reply::Received(Vec::new())));
        } else {
            self.admit_and_park(waiter, is_peeked, now, turn);
        }
    }

    /// Returns whether an earlier receive with the same attempt id has messages that this receive must return again.
    fn is_repeated_attempt(&self, waiter: &Waiter<R>, at: Timestamp) -> bool {
        let attempt = waiter.attempt.as_ref();
        attempt.is_some_and(|attempt| !self.partition.attempted(waiter.queue, attempt, at).is_empty())
    }

    fn admit_and_park(
        &mut self,
        mut waiter: Waiter<R>,
        is_peeked: bool,
        now: ClockSample,
        turn: &mut Turn<R>,
    ) {
        if let Err(refused) = self.admit_poll(waiter.tenant) {
            return turn.replies.push((waiter.reply, refused));
        }
        if is_peeked {
            waiter.deadline = waiter.deadline.max(now.monotonic + PEEK_TIMEOUT);
        }
        self.deliveries.park(waiter);
    }

    fn admit_receive(&mut self, waiter: &mut Waiter<R>, is_repeated: bool) -> Result<(), Reply> {
        let remembered = waiter.attempt.map(|_| self.receive_command(waiter, false));
        let (capacity, state) = self.capacity_mut();
        capacity.admit_job_growth(state, waiter.queue)?;
        if let Some(command) = remembered {
            match capacity.admit(state, &command) {
                // Receives are needed to free disk space, so serve this one, but do not store a new attempt id.
                Err(Reply::NoRoom) => waiter.attempt = if is_repeated { waiter.attempt } else { None },
                admitted => return admitted,
            }
        }
        Ok(())
    }

    pub(super) fn admit_poll(&self, tenant: TenantId) -> Result<(), Reply> {
        let own = self.deliveries.parked().of_account(tenant) + self.job_waits.of_account(tenant);
        self.capacity.admit_poll(self.parked() as u64, own)
    }

    /// Adds the pending commands that undo receives (give-backs and withholds) to the batch, and then the woken
    /// receives, up to the work allowance for each account. Returns the work of the receives.
    pub(super) fn push_releases_and_woken(
        &mut self,
        at: Timestamp,
        paused: &BTreeSet<TenantId>,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) -> Work {
        let mut work = Work::default();
        if self.monotonic < self.quiet_until {
            return work;
        }

        for command in self.deliveries.take_releases() {
            if encoder.len() < BATCH_BYTES {
                self.push(command, Origin::Nobody, encoder);
            } else {
                self.deliveries.release(command);
            }
        }

        self.deliveries.wake_due(at);
        for waiter in self.deliveries.take_woken() {
            if encoder.len() < BATCH_BYTES
                && !paused.contains(&waiter.tenant)
                && work.of(waiter.tenant) < self.scheduler.allowance().work()
            {
                let tenant = waiter.tenant;
                let before = encoder.extra_work();
                self.take_for(waiter, at, encoder, turn);
                work.add(Some(tenant), COMMAND_WORK + encoder.extra_work() - before);
            } else {
                self.deliveries.defer(waiter);
            }
        }
        work
    }

    /// Turns a woken receive into a command, or parks the receive again if another receive took the message.
    fn take_for(
        &mut self,
        mut waiter: Waiter<R>,
        at: Timestamp,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        let woken_for = waiter.queue;
        let has_limits = |so_far, id: &QueueId| Some(self.partition.queue(*id)?.has_limits() || so_far);
        let Some(has_limits) = waiter.queues().iter().try_fold(false, has_limits) else {
            self.deliveries
                .wake_for_remaining(vec![woken_for], &self.partition);
            return turn.replies.push((waiter.reply, missing()));
        };

        let may_find = if has_limits || waiter.choice.is_some() {
            self.choose(&mut waiter, false, at)
        } else {
            !self.deliveries.is_peeked(woken_for) && self.may_find(woken_for, at)
        };
        if !may_find {
            return self.deliveries.park(waiter);
        }

        if waiter.queue != woken_for {
            self.deliveries
                .wake_for_remaining(vec![woken_for], &self.partition);
        }

        let command = self.receive_command(&waiter, true);
        self.count_claim(&waiter, encoder);
        self.push(command, Origin::Waiter(waiter), encoder);
    }

    /// Adds the receives that wait for this batch's new messages to the same entry, so that they need no second sync.
    ///
    /// Queues with job limits are skipped, because a limit may prevent the new job from starting.
    pub(super) fn push_waiting_receives(&mut self, encoder: &mut EntryEncoder<'_>) {
        if self.parked() == 0 {
            return;
        }

        let mut sent = Vec::new();
        for PendingCommand { command, .. } in self.batches.open() {
            if let Command::Enqueue { queue: id, entries } = command
                && let Some(queue) = self.partition.queue(*id).filter(|queue| !queue.has_limits())
            {
                sent.push((
                    *id,
                    entries.iter().filter(|entry| queue.delay_of(entry) == 0).count(),
                ));
            } else if let Command::Publish(publish) = command {
                let mut queues = self.partition.queues_served_by(publish);
                queues.sort_unstable();
                let counted = queues.chunk_by(PartialEq::eq).map(|same| (same[0], same.len()));
                sent.extend(
                    counted.filter(|(id, _)| !self.partition.queue(*id).is_some_and(Queue::has_limits)),
                );
            } else if let Command::Succeed { queue, success } = command {
                let follow_ups = self.partition.follow_ups_of(*queue, success);
                let due =
                    follow_ups.filter(|(queue, entry)| !queue.has_limits() && queue.delay_of(entry) == 0);
                let mut queues: Vec<_> = due.map(|(queue, _)| queue.id()).collect();
                queues.sort_unstable();
                sent.extend(queues.chunk_by(PartialEq::eq).map(|same| (same[0], same.len())));
            }
        }

        // Receives beyond this limit are woken when the batch is applied.
        let commands_max = self.batches.open().len() + self.scheduler.allowance().commands();
        for (queue, mut messages) in sent {
            while messages > 0
                && self.batches.open().len() < commands_max
                && encoder.len() < WITH_RECEIVES_BYTES
                && !self.deliveries.is_peeked(queue)
                && let Some(waiter) = self.deliveries.unpark(queue)
            {
                messages = messages.saturating_sub(waiter.max as usize);
                let command = self.receive_command(&waiter, true);
                self.push(command, Origin::Waiter(waiter), encoder);
            }
        }
    }

    /// Returns whether a receive may find a message: either a message is available, or a due timer may make a message
    /// available.
    fn may_find(&self, queue: QueueId, at: Timestamp) -> bool {
        let is_due = |queue: &Queue| self.has_due_timer(queue, at);
        self.partition.has_available(queue) || self.partition.queue(queue).is_some_and(is_due)
    }

    /// Returns whether a due timer may end a delay, a lease or the block of a group in this queue.
    pub(super) fn has_due_timer(&self, queue: &Queue, at: Timestamp) -> bool {
        let due = self.partition.next_due_of(queue.key().tenant);
        let is_due = |due: Option<Timestamp>| due.is_some_and(|due| due <= at);
        (queue.has_hidden_messages() && is_due(due))
            || (queue.has_blocked_groups() && is_due(self.partition.next_throttle_timer()))
    }

    fn receive_command(&self, waiter: &Waiter<R>, is_long_poll: bool) -> Command {
        Command::Receive {
            queue: waiter.queue,
            max: waiter.max,
            visibility_timeout_seconds: waiter.visibility_timeout_seconds,
            is_long_poll,
            attempt: waiter.attempt,
            name: waiter.sent_as.0,
            worker: waiter.worker.clone(),
        }
    }
}
