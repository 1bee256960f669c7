//! Handles the journal's outcomes for entries.
//!
//! The owner applies every durable entry, regardless of which node proposed it, and replies to the clients of its own
//! entries.

use std::time::Duration;

use job_core::EventKind;
use journal::{LogLocation, ReplayError, Ticket};
use queue_core::{
    Applied, Command, Effect, EnqueueEntry, EnqueuedMessage, Entry, Outcome, QueueError, entry_hash,
};
use types::{LogIndex, QueueId, QueueKey, Timestamp, WallTime};

use crate::deliveries::Waiter;
use crate::owner::agreement::Checkpoint;
use crate::owner::batch::{Batch, Origin, PendingCommand};
use crate::owner::observer::JobCount;
use crate::owner::state::{ClockSample, Owner, Turn, missing};
use crate::protocol::{Reply, SubmitOutcome, TakenMessage, WaiterId};
use crate::store::WrittenEntry;

/// Time for which the owner holds back its own commands after the journal has rejected a batch.
const REJECTION_BACKOFF: Duration = Duration::from_millis(100);

impl<R> Owner<R> {
    /// Returns whether the newest batch has only message and job traffic, and so qualifies for
    /// [`journal::Journal::propose_routine`].
    pub(crate) fn has_made_routine(&self) -> bool {
        self.batches.is_newest_routine()
    }

    /// Records that the journal has accepted the newest batch under this ticket.
    pub fn proposed(&mut self, ticket: Ticket) {
        self.batches.set_newest_ticket(ticket);
    }

    /// Applies the oldest batch, which is now durable at `index`, and replies to its clients. `place` is the position
    /// of the entry's bytes on this node.
    pub fn commit(
        &mut self,
        index: LogIndex,
        place: Option<LogLocation>,
        now: ClockSample,
        turn: &mut Turn<R>,
    ) {
        if let Some(batch) = self.batches.pop_oldest() {
            self.apply_batch(batch, index, place, now, turn);
        }
    }

    /// Applies the batch with this ticket, like [`Self::commit`]. Returns whether there was such a batch.
    pub fn commit_proposal(
        &mut self,
        ticket: Ticket,
        (index, place): (LogIndex, Option<LogLocation>),
        now: ClockSample,
        turn: &mut Turn<R>,
    ) -> bool {
        let batch = self.batches.take(ticket);
        batch
            .map(|batch| self.apply_batch(batch, index, place, now, turn))
            .is_some()
    }

    fn apply_batch(
        &mut self,
        batch: Batch<R>,
        index: LogIndex,
        place: Option<LogLocation>,
        now: ClockSample,
        turn: &mut Turn<R>,
    ) {
        self.monotonic = now.monotonic;
        self.quiet_until = Duration::ZERO;
        turn.commit.commands += batch.commands.len() as u64;
        turn.commit.entry_bytes += batch.entry_bytes;
        self.scheduler.applied(batch.work);

        let before = self.advance_to(index, batch.wall);
        let times = (batch.at, batch.wall);
        let written = (index, place);
        let mut written = WrittenEntry::begin(&mut self.partition, batch.entry_hash, written, batch.contents);
        let mut received_from = Vec::new();
        let mut commands = batch.commands;

        for PendingCommand { command, origin } in commands.drain(..) {
            let newest = self.partition.last_lease();
            let applied = written.apply(&mut self.partition, &mut self.contents, times, &command);

            self.follow(&command, &applied, turn);
            self.follow_own_schedule(&command, &applied.outcome, turn);
            turn.commit.count(&command, &applied.outcome);
            for effect in &applied.effects {
                if let Effect::Job { row, event } = *effect {
                    self.job_log.report(
                        &self.partition,
                        &self.keyring,
                        &command,
                        (row, event),
                        now.monotonic,
                        &mut turn.jobs,
                    );
                }
            }

            if let Ok(Outcome::Received(taken)) = &applied.outcome {
                self.deliveries.taken(&command, taken, newest, &self.partition);
            }
            if let Command::Receive { queue, .. } = command {
                received_from.push(queue);
            }

            self.answer(&command, origin, applied.outcome, now, turn);
        }

        self.batches.reuse(commands);
        self.deliveries.park_idle(&self.partition);
        self.deliveries.wake_for_remaining(received_from, &self.partition);
        self.settle(before, batch.at, batch.has_tick, turn);
    }

    /// Applies an entry that another node proposed. Side effects, such as updating the content table, still happen, but
    /// no client gets a reply.
    pub fn commit_foreign(
        &mut self,
        index: LogIndex,
        bytes: &[u8],
        place: Option<LogLocation>,
        now: ClockSample,
        turn: &mut Turn<R>,
    ) -> Result<(), ReplayError> {
        let (entry, contents) = Entry::decode_with_places(bytes)?;
        self.monotonic = now.monotonic;
        let before = self.advance_to(index, entry.wall);

        // Only the proposer counts an entry in its metrics, so the counters are restored below.
        let counted = turn.commit;
        let hash = entry_hash(bytes);
        let is_unanswered = self.batches.take_unanswered(hash);
        let mut written = WrittenEntry::begin(&mut self.partition, hash, (index, place), contents);

        for command in &entry.commands {
            let times = (entry.at, entry.wall);
            let newest = self.partition.last_lease();
            let applied = written.apply(&mut self.partition, &mut self.contents, times, command);
            self.follow(command, &applied, turn);
            self.follow_foreign_schedule(command);
            if let (Command::Receive { name, .. }, Ok(Outcome::Received(taken))) = (command, &applied.outcome)
            {
                self.deliveries
                    .taken_elsewhere(WaiterId(*name), taken, newest, now.monotonic);
                // Give the messages back: the client was told that the outcome is unknown, so it never got them.
                if is_unanswered {
                    let handles = taken.iter().map(|delivery| delivery.handle);
                    self.deliveries.give_back(handles.collect());
                }
            }
        }

        turn.commit = counted;
        self.clock.reach(self.partition.clock(), now.monotonic);

        let has_tick = entry
            .commands
            .iter()
            .any(|command| matches!(command, Command::Tick));
        self.settle(before, entry.at, has_tick, turn);
        Ok(())
    }

    /// Advances to the entry at `index`, and returns the previous index.
    fn advance_to(&mut self, index: LogIndex, wall: WallTime) -> LogIndex {
        assert!(index > self.index, "entry {index} after {}", self.index);
        self.last_wall = wall;
        std::mem::replace(&mut self.index, index)
    }

    /// Runs the steps that follow every entry: records a state hash if one is due, schedules another tick if expired
    /// messages remain, and retries the reads that waited for timers.
    fn settle(&mut self, before: LogIndex, at: Timestamp, has_ticked: bool, turn: &mut Turn<R>) {
        self.replays_old_rules |= !self.has_baseline();
        turn.checkpoints
            .extend(Checkpoint::between(before, self.index, &self.partition));

        let is_backlog = self.partition.next_expiry().is_some_and(|expiry| expiry <= at);
        if has_ticked && is_backlog {
            // One tick did not remove all expired messages, so tick again immediately.
            self.cleanup_from = Timestamp::ZERO;
        }

        for (read, reply, asked_at) in std::mem::take(&mut self.reads) {
            self.answer_settled(read, reply, asked_at, turn);
        }
    }

    /// Abandons the newest batch, which the journal has not accepted, and sends `reply` to its clients.
    pub fn abandon(&mut self, reply: &Reply, turn: &mut Turn<R>) {
        if let Some(batch) = self.batches.pop_newest() {
            self.give_up(batch, reply, turn);
        }
    }

    /// Abandons the uncommitted batch with this ticket, like [`Self::abandon`]. Returns whether there was such a batch.
    pub fn abandon_proposal(&mut self, ticket: Ticket, reply: &Reply, turn: &mut Turn<R>) -> bool {
        let batch = self.batches.take(ticket);
        batch.map(|batch| self.give_up(batch, reply, turn)).is_some()
    }

    /// Abandons all batches that have no outcome yet, like [`Self::abandon`].
    pub fn abandon_all(&mut self, reply: &Reply, turn: &mut Turn<R>) {
        while let Some(batch) = self.batches.pop_oldest() {
            self.give_up(batch, reply, turn);
        }
    }

    fn give_up(&mut self, batch: Batch<R>, reply: &Reply, turn: &mut Turn<R>) {
        self.quiet_until = batch.monotonic + REJECTION_BACKOFF;
        if *reply == Reply::Unknown {
            self.batches.add_unanswered(batch.entry_hash);
        }

        let mut woken_for = Vec::new();
        for PendingCommand { command, origin } in batch.commands {
            self.give_up_schedule(&command, turn);
            match (origin, command) {
                // Retry. This is safe, because the retry has no effect if the first attempt commits after all.
                (Origin::Nobody, command @ (Command::GiveBack { .. } | Command::Withhold { .. })) => {
                    self.deliveries.release(command);
                }
                (Origin::Nobody, _) => {}

                (Origin::Client(client), command) => {
                    // Other receives may be waiting for the messages that this receive would have taken.
                    if let Command::Receive { queue, .. } = command {
                        woken_for.push(queue);
                    }
                    turn.replies.push((client, self.refusal(reply, None)));
                }

                // The receive was batched with a send, and neither was committed. The queue is still empty, so keep
                // waiting.
                (Origin::Waiter(waiter), _)
                    if *reply == Reply::NotTaken
                        && self.leads
                        && self.partition.queue(waiter.queue).is_some()
                        && !self.partition.has_available(waiter.queue) =>
                {
                    self.deliveries.wait_again(waiter);
                }

                (Origin::Waiter(waiter), _) => {
                    woken_for.push(waiter.queue);
                    let reply = self.refusal(reply, Some(&waiter));
                    turn.replies.push((waiter.reply, reply));
                }
            }
        }

        self.deliveries.wake_for_remaining(woken_for, &self.partition);
        if batch.has_tick {
            for (_, client, _) in std::mem::take(&mut self.reads) {
                turn.replies.push((client, self.refusal(reply, None)));
            }
        }
    }

    /// Returns the reply for a request that was not carried out. [`Reply::NotTaken`] becomes a redirect if this node is
    /// no longer the leader.
    fn refusal(&self, reply: &Reply, waiter: Option<&Waiter<R>>) -> Reply {
        if *reply == Reply::NotTaken && !self.leads {
            let wait_left = waiter.map(|waiter| waiter.deadline.saturating_sub(self.monotonic));
            return Reply::NotLeader { wait_left };
        }
        reply.clone()
    }

    /// Carries out an applied command's side effects on the owner's data outside the replicated state.
    fn follow(&mut self, command: &Command, applied: &Applied, turn: &mut Turn<R>) {
        // Handle an account's move before the effects, so that a receive is not told that its queue is gone when the
        // queue has only moved to another partition.
        if let Command::Host(change) = command
            && applied.outcome.is_ok()
        {
            self.follow_host(change, turn);
        }

        self.follow_effects(command, applied, turn);

        if !self.job_waits.is_empty() {
            self.wake_job_waits(command, applied, turn);
        }
        if matches!(command, Command::Compare) && self.has_baseline() {
            turn.states.push((self.index, self.partition.snapshot()));
        }

        turn.has_new_seal_keys |= matches!(command, Command::AddSealKey { .. });
        turn.has_new_operations |= matches!(
            command,
            Command::Operate(_) | Command::Place(_) | Command::RaiseLevel { .. }
        );

        if let Command::Topic(change) = command {
            turn.topics.push(change.key.clone());
            self.topic_tally.follow(&self.partition, &change.key);
        } else if let (Command::Publish(publish), Ok(Outcome::Published(results))) =
            (command, &applied.outcome)
        {
            self.topic_tally.count(&self.partition, publish, results);
            let new = publish
                .messages
                .iter()
                .zip(results)
                .filter(|(message, result)| !result.is_repeated && message.copies() > 0);
            turn.published
                .extend(new.map(|(message, _)| (publish.key.clone(), message.contents[0].bytes.clone())));
        } else if matches!(command, Command::Succeed { .. } | Command::Workflow { .. }) {
            let is_new = |effect: &&Effect| {
                matches!(
                    effect,
                    Effect::Job {
                        event: EventKind::Enqueued | EventKind::Continued,
                        ..
                    }
                )
            };
            turn.commit.sent += applied.effects.iter().filter(is_new).count() as u64;
            if let Ok(Outcome::Workflow(answer)) = &applied.outcome {
                let new = answer.parts.iter().flatten().filter(|part| part.is_new);
                turn.jobs
                    .extend(new.map(|part| JobCount::Part(part.key.kind.name())));
            }
        }

        self.follow_policy(command, turn);
    }

    fn follow_effects(&mut self, command: &Command, applied: &Applied, turn: &mut Turn<R>) {
        self.topic_tally
            .follow_effects(&self.partition, command, &applied.effects);
        for effect in &applied.effects {
            match effect {
                Effect::Available(queue) => self.deliveries.wake(*queue),
                Effect::Freed { .. }
                | Effect::Stored { .. }
                | Effect::Shared { .. }
                | Effect::Job { .. }
                | Effect::Delivered(_)
                | Effect::Lost { .. } => {}
                Effect::DeadLettered { .. } => turn.commit.dead_lettered += 1,
                Effect::QueueDeleted(queue) => {
                    self.ticker.forget_queue(*queue);
                    self.schedule_clock.forget_queue(*queue);
                    turn.policies
                        .extend(self.with_policy.remove(queue).map(|key| (key, None)));
                    while let Some(waiter) = self.deliveries.unpark(*queue) {
                        turn.replies.push((waiter.reply, missing()));
                    }
                }
            }
        }
    }

    /// Adds the access policy of the queue that a command created or changed to `turn`.
    fn follow_policy(&mut self, command: &Command, turn: &mut Turn<R>) {
        let id = if let Command::CreateQueue { key, .. } = command {
            self.partition.queue_id(key)
        } else if let Command::SetQueueAttributes { queue, .. } = command {
            Some(*queue)
        } else {
            None
        };
        if let Some(id) = id {
            self.publish_policy(id, turn);
        }
    }

    /// Adds a queue's current access policy, or the removal of that policy, to `turn`.
    pub(super) fn publish_policy(&mut self, id: QueueId, turn: &mut Turn<R>) {
        let queue = self.partition.queue(id);
        let policy = queue.and_then(|queue| Some((queue.key(), queue.attributes().policy.as_deref()?)));
        if let Some((key, policy)) = policy {
            turn.policies.push((key.clone(), Some(policy.into())));
            self.with_policy.insert(id, key.clone());
        } else if let Some(key) = self.with_policy.remove(&id) {
            turn.policies.push((key, None));
        }
    }

    /// Returns the policies of all queues that have one.
    pub fn policies(&self) -> impl Iterator<Item = (&QueueKey, &str)> {
        let queues = self.with_policy.keys().filter_map(|id| self.partition.queue(*id));
        queues.filter_map(|queue| Some((queue.key(), queue.attributes().policy.as_deref()?)))
    }

    /// Turns a command's outcome into a reply, and passes the reply to the waiting client, if any.
    fn answer(
        &mut self,
        command: &Command,
        origin: Origin<R>,
        outcome: Result<Outcome, QueueError>,
        now: ClockSample,
        turn: &mut Turn<R>,
    ) {
        let reply = match outcome {
            Err(error) => Reply::Refused(error),
            Ok(Outcome::Done | Outcome::Queue(_)) => Reply::Done,
            Ok(Outcome::Enqueued(results)) => self.enqueued(command, results),
            Ok(Outcome::Entries(results)) => Reply::Entries(results),
            Ok(Outcome::Moved(moved)) => Reply::Moved(moved),
            Ok(Outcome::Restored(restored)) => Reply::Restored(restored),
            Ok(Outcome::Schedule(answer)) => Reply::Schedule(answer),
            Ok(Outcome::Published(results)) => Reply::Published(results),
            Ok(Outcome::Job(answer)) => Reply::Job(answer),
            Ok(Outcome::Workflow(answer)) => Reply::Workflow(answer),
            Ok(Outcome::Received(deliveries)) => {
                let with_content = |delivery: queue_core::Delivery| {
                    let content = self.contents.get(delivery.handle.slot, delivery.content_bytes);
                    TakenMessage {
                        delivery,
                        content,
                        file: None,
                    }
                };
                Reply::Received(deliveries.into_iter().map(with_content).collect())
            }
        };

        match origin {
            Origin::Nobody => {}
            Origin::Client(client) => turn.replies.push((client, reply)),
            Origin::Waiter(waiter) => self.answer_waiter(waiter, reply, now, turn),
        }
    }

    /// Returns the reply to an enqueue. Callers of the jobs API get the current state of each job.
    fn enqueued(&self, command: &Command, results: Vec<Result<EnqueuedMessage, QueueError>>) -> Reply {
        if let Command::Enqueue { queue, entries } = command
            && entries.iter().any(EnqueueEntry::is_job_call)
        {
            let submitted = entries.iter().zip(results).map(|(entry, result)| {
                let new = entry.job.as_ref();
                let job = new.and_then(|new| self.partition.submitted_job(*queue, new));
                SubmitOutcome { result, job }
            });
            return Reply::Submitted(submitted.collect());
        }
        Reply::Enqueued(results)
    }

    fn answer_waiter(
        &mut self,
        mut waiter: Waiter<R>,
        mut reply: Reply,
        now: ClockSample,
        turn: &mut Turn<R>,
    ) {
        let found_nothing = matches!(&reply, Reply::Received(messages) if messages.is_empty());
        let has_others = waiter.choice.as_ref().is_some_and(|choice| !choice.has_tried);
        let is_over = waiter.deadline <= now.monotonic && !has_others;

        if matches!(reply, Reply::Refused(QueueError::Elsewhere)) {
            // The account has moved. The receive is retried with its remaining wait time, like a parked receive.
            let wait_left = Some(waiter.deadline.saturating_sub(now.monotonic));
            reply = Reply::NotLeader { wait_left };
        }

        if !found_nothing || self.deliveries.polls_ended() || is_over {
            waiter.rank(&mut reply);
            turn.replies.push((waiter.reply, reply));
        } else if !self.leads {
            let reply = self.refusal(&Reply::NotTaken, Some(&waiter));
            turn.replies.push((waiter.reply, reply));
        } else {
            // The receive may have passed over a job whose failure hook it lacks, so the others come first next time.
            if self.partition.has_failing_jobs(waiter.queue) {
                waiter.arrival = self.deliveries.next_arrival();
            }
            self.deliveries.wait_again(waiter);
        }
    }
}
