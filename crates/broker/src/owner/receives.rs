//! How receives become commands, when they wait, and what is known of their answers.
//!
//! A receive is journaled only when it will find something. One that hides nothing (a visibility timeout of 0), from a queue
//! with a dead-letter queue, has the queue to itself until its answer has arrived: otherwise the next receive could move a
//! message away that nobody has seen.

use std::collections::BTreeSet;
use std::time::Duration;

use queue_core::{Command, EntryEncoder, Handle, JOBS_LEVEL, NAMED_LEVEL, Outcome, Queue, QueueError};
use types::{LeaseToken, QueueId, TenantId, Timestamp};

use crate::deliveries::waiters::{PARKED_MAX, Waiter};
use crate::owner::batch::{Origin, Pending};
use crate::owner::state::{BATCH_BYTES, Now, Owner, Turn, WITH_RECEIVES_BYTES, missing};
use crate::protocol::request::{Receive, Reply};
use crate::protocol::share::Pool;
use crate::scheduler::allowance::{COMMAND_WORK, Work};

/// How long the answer of a receive that hides nothing is waited for.
const PEEK_PATIENCE: Duration = Duration::from_secs(1);
/// How often the owner looks whether such an answer has arrived while others wait for it.
const PEEK_LOOK: Duration = Duration::from_millis(1);

/// A receive that hides nothing.
#[derive(Debug)]
pub(crate) enum Peek {
    /// Its command is on its way.
    Proposed,
    /// Its answer is, with these leases.
    Answered(Vec<LeaseToken>),
}

impl<R> Owner<R> {
    /// Takes a receive: makes it a command if it may find something, and otherwise lets it wait or answers it.
    pub(crate) fn receive(
        &mut self,
        receive: Receive,
        reply: Option<R>,
        now: Now,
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
            turn.replies.push((reply, missing()));
            return;
        };
        let own_wait = Duration::from_secs(u64::from(queue.attributes().receive_wait_seconds));
        let wait = match self.polls_ended {
            true => Duration::ZERO,
            false => receive.wait.unwrap_or(own_wait),
        };
        self.last_arrival += 1;
        let mut waiter = Waiter {
            id: receive.waiter,
            sent_as: receive.sent_as,
            arrival: self.last_arrival,
            queue: queue.id(),
            tenant: queue.key().tenant,
            max: receive.max,
            visibility_timeout_seconds: receive.visibility_timeout_seconds,
            attempt: receive.attempt,
            worker: receive.worker,
            deadline: now.monotonic.saturating_add(wait),
            reply,
        };
        let is_full = queue.counters().in_flight >= self.partition.in_flight_max();
        let attempt = waiter.attempt.as_ref();
        let is_known =
            attempt.is_some_and(|attempt| !self.partition.attempted(queue.id(), attempt, at).is_empty());
        if let Err(refused) = self.admit_receive(&mut waiter, is_known) {
            return turn.replies.push((waiter.reply, refused));
        }
        let is_peeked = self.peeks.contains_key(&waiter.queue);
        if !is_peeked && (self.may_find(waiter.queue, at) || is_known || (is_full && wait.is_zero())) {
            let command = self.receive_command(&waiter, !wait.is_zero());
            let origin = if !wait.is_zero() {
                Origin::Waiter(waiter)
            } else {
                Origin::Client(waiter.reply)
            };
            self.push_receive(command, origin, encoder);
        } else if wait.is_zero() && !is_peeked {
            turn.replies.push((waiter.reply, Reply::Received(Vec::new())));
        } else if let Err(shortage) = self.waiters.check(PARKED_MAX, waiter.tenant) {
            turn.replies
                .push((waiter.reply, Reply::of_shortage(shortage, Pool::Polls)));
        } else {
            if is_peeked {
                waiter.deadline = waiter.deadline.max(now.monotonic + PEEK_PATIENCE);
            }
            self.waiters.park(waiter);
        }
    }

    fn admit_receive(&self, waiter: &mut Waiter<R>, is_repeated: bool) -> Result<(), Reply> {
        if waiter.worker.is_some() && self.partition.level() < JOBS_LEVEL {
            return Err(Reply::Refused(QueueError::LevelTooLow));
        }
        self.admit_growth(waiter.queue)?;
        if waiter.attempt.is_some() {
            match self.admit(&self.receive_command(waiter, false)) {
                // Only receives bring the room back: it is served, and not remembered.
                Err(Reply::NoRoom) => waiter.attempt = waiter.attempt.filter(|_| is_repeated),
                admitted => return admitted,
            }
        }
        Ok(())
    }

    /// Undoes takes that did not arrive, and takes for receives that were woken: up to the allowance for each account. Returns their work.
    pub(crate) fn go_on_with_takes(
        &mut self,
        at: Timestamp,
        held_back: &BTreeSet<TenantId>,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) -> Work {
        let mut work = Work::default();
        if self.monotonic < self.quiet_until {
            return work;
        }
        let mut releases = std::mem::take(&mut self.releases).into_iter();
        while encoder.len() < BATCH_BYTES
            && let Some(command) = releases.next()
        {
            self.push(command, Origin::Nobody, encoder);
        }
        self.releases.extend(releases);
        let mut woken = std::mem::take(&mut self.woken).into_iter();
        while encoder.len() < BATCH_BYTES
            && let Some(waiter) = woken.next()
        {
            if !held_back.contains(&waiter.tenant) && work.of(waiter.tenant) < self.allowance.work() {
                work.add(Some(waiter.tenant), COMMAND_WORK);
                self.take_for(waiter, at, encoder, turn);
            } else {
                self.woken.push(waiter);
            }
        }
        self.woken.extend(woken);
        work
    }

    /// Makes a woken receive a command, unless somebody else took what it was woken for.
    fn take_for(
        &mut self,
        waiter: Waiter<R>,
        at: Timestamp,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        if self.partition.queue(waiter.queue).is_none() {
            turn.replies.push((waiter.reply, missing()));
        } else if !self.peeks.contains_key(&waiter.queue) && self.may_find(waiter.queue, at) {
            let command = self.receive_command(&waiter, true);
            self.push_receive(command, Origin::Waiter(waiter), encoder);
        } else {
            self.waiters.park(waiter);
        }
    }

    /// Lets receives that wait for what this batch brings take it in the same entry: nobody waits for a second sync.
    pub(crate) fn take_what_comes(&mut self, encoder: &mut EntryEncoder<'_>) {
        if self.waiters.is_empty() {
            return;
        }
        let mut sent = Vec::new();
        for Pending { command, .. } in &self.batch {
            if let Command::Enqueue { queue: id, entries } = command
                && let Some(queue) = self.partition.queue(*id)
            {
                sent.push((
                    *id,
                    entries.iter().filter(|entry| queue.delay_of(entry) == 0).count(),
                ));
            } else if let Command::Publish(publish) = command {
                let mut queues = self.partition.queues_served_by(publish);
                queues.sort_unstable();
                sent.extend(queues.chunk_by(PartialEq::eq).map(|same| (same[0], same.len())));
            }
        }
        // The others are woken when the batch is applied.
        let commands_max = self.batch.len() + self.allowance.commands();
        for (queue, mut messages) in sent {
            while messages > 0
                && self.batch.len() < commands_max
                && encoder.len() < WITH_RECEIVES_BYTES
                && !self.peeks.contains_key(&queue)
                && let Some(waiter) = self.waiters.wake(queue)
            {
                messages = messages.saturating_sub(waiter.max as usize);
                self.push_receive(
                    self.receive_command(&waiter, true),
                    Origin::Waiter(waiter),
                    encoder,
                );
            }
        }
    }

    /// Whether a receive may find a message: one is available, or a timer is due that may make one so.
    fn may_find(&self, queue: QueueId, at: Timestamp) -> bool {
        let is_due = |queue: &Queue| {
            let due = self.partition.next_due_of(queue.key().tenant);
            queue.hides_some() && due.is_some_and(|due| due <= at)
        };
        self.partition.has_available(queue) || self.partition.queue(queue).is_some_and(is_due)
    }

    fn push_receive(&mut self, command: Command, origin: Origin<R>, encoder: &mut EntryEncoder<'_>) {
        if let Some((queue, true)) = self.confirmed_receive(&command) {
            self.peeks.insert(queue, Peek::Proposed);
        }
        self.push(command, origin, encoder);
    }

    /// Returns the queue of a receive whose answer must be confirmed to count, and whether it hides nothing.
    fn confirmed_receive(&self, command: &Command) -> Option<(QueueId, bool)> {
        let Command::Receive {
            queue,
            visibility_timeout_seconds,
            ..
        } = command
        else {
            return None;
        };
        self.unconfirmed.as_ref()?;
        let attributes = self
            .partition
            .queue(*queue)
            .filter(|queue| queue.limits_receives())?
            .attributes();
        let timeout = visibility_timeout_seconds.unwrap_or(attributes.visibility_timeout_seconds);
        Some((*queue, timeout == 0))
    }

    /// Remembers what a receive took, until its answer has arrived.
    pub(crate) fn await_confirmation(&mut self, command: &Command, outcome: &Result<Outcome, QueueError>) {
        let (Some((queue, is_peek)), Some(unconfirmed), Ok(Outcome::Received(taken))) =
            (self.confirmed_receive(command), &self.unconfirmed, outcome)
        else {
            return;
        };
        // A client that has one answer of its attempt has what the others say.
        let is_known = |handle: &Handle| self.repeated.has(handle) && !unconfirmed.has_any(&[handle.token]);
        for delivery in taken.iter().filter(|delivery| !is_known(&delivery.handle)) {
            let until = match is_peek {
                true => self.partition.clock().plus(PEEK_PATIENCE),
                false => self.partition.lease_end(&delivery.handle).unwrap_or_default(),
            };
            unconfirmed.add(delivery.handle, until);
        }
        if is_peek {
            let tokens = taken.iter().map(|delivery| delivery.handle.token);
            self.peeks.insert(queue, Peek::Answered(tokens.collect()));
        }
    }

    /// Takes back what was not confirmed in time, and lets the next one receive where an answer has arrived.
    pub(crate) fn look_at_answers(&mut self, at: Timestamp) {
        let Some(unconfirmed) = &self.unconfirmed else {
            return;
        };
        if !std::mem::replace(&mut self.knows_earlier_takes, true) {
            // Nobody can say which of their answers arrived before the process ended, or another one led.
            let since = self.partition.clock().minus(PEEK_PATIENCE);
            unconfirmed.inherit(self.partition.buriable_leases(since), self.partition.last_lease());
        }
        for handle in unconfirmed.overdue(at) {
            // Who changed the lease has the handle, and so the answer.
            if self.partition.lease_end(&handle).is_some_and(|end| end <= at) {
                let (queue, handles) = (handle.queue, vec![handle]);
                self.releases.push(Command::GiveBack { queue, handles });
            }
        }
        let is_receive_of = |of: QueueId, command: &Command| matches!(command, Command::Receive { queue, .. } if *queue == of);
        let is_over = |queue: &QueueId, peek: &mut Peek| match peek {
            Peek::Proposed => !self.batches.has(|command| is_receive_of(*queue, command)),
            Peek::Answered(tokens) => !unconfirmed.has_any(tokens),
        };
        for (queue, _) in self.peeks.extract_if(.., is_over) {
            self.woken.extend(self.waiters.wake(queue));
        }
    }

    /// Returns when somebody who waits for the answer of another receive may go on.
    pub(crate) fn next_look(&self) -> Option<Duration> {
        let is_waited_for = !self.peeks.is_empty() && !self.waiters.is_empty();
        is_waited_for.then(|| self.monotonic + PEEK_LOOK)
    }

    fn receive_command(&self, waiter: &Waiter<R>, is_long_poll: bool) -> Command {
        let has_names = self.partition.level() >= NAMED_LEVEL;
        Command::Receive {
            queue: waiter.queue,
            max: waiter.max,
            visibility_timeout_seconds: waiter.visibility_timeout_seconds,
            is_long_poll,
            attempt: waiter.attempt,
            name: if has_names { waiter.sent_as.0 } else { 0 },
            worker: waiter.worker.clone(),
        }
    }

    /// Forgets whose answers are on their way: nobody knows any more what becomes of them here.
    pub(crate) fn forget_answers(&mut self) {
        self.peeks.clear();
        self.knows_earlier_takes = false;
        if let Some(unconfirmed) = &self.unconfirmed {
            unconfirmed.clear();
        }
    }
}
