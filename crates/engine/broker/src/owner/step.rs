//! One step of the owner: turns the waiting requests into a batch, and replies to the requests that need no log entry.
//!
//! A step applies no command to the state. The caller writes the entry to the journal, and `applied.rs` applies the
//! batch once the entry is durable.

use std::collections::BTreeSet;
use std::time::Duration;

use queue_core::{
    COMMAND_BYTES_MAX, Command, EntryEncoder, Publish, PublishEntry, PublishOutcome, QueueError, entry_hash,
};
use types::{TenantId, Timestamp};

use crate::owner::batch::{BATCH_BYTES, Batch, ENTRY_BYTES, Origin};
use crate::owner::state::{ClockSample, Owner, Turn, elsewhere, missing};
use crate::protocol::{Input, ReadRequest, Reply, Request, WaiterId, Write};
use crate::scheduler::{COMMAND_WORK, Work};

impl<R> Owner<R> {
    /// Turns the requests in `inputs` into one batch, and encodes the batch into `entry`.
    ///
    /// Replies that need no entry, such as reads and rejections, are added to `turn`. Requests that do not fit stay in
    /// the scheduler for a later step.
    ///
    /// Returns whether a batch was built. The caller must then commit or abandon the batch. Call this only if
    /// [`Owner::may_step`] returns true.
    pub fn step(
        &mut self,
        now: ClockSample,
        inputs: &mut Vec<Input<R>>,
        entry: &mut Vec<u8>,
        turn: &mut Turn<R>,
    ) -> bool {
        debug_assert!(self.may_step(), "no more batches than are allowed");
        self.monotonic = now.monotonic;
        self.stepped = now;
        self.cancel(inputs);

        // Usually all requests fit, and are taken in arrival order. Otherwise they go through the scheduler, where
        // accounts take turns.
        let mut inputs = inputs.drain(..);
        let paused = self.paused();
        if !self.leads || !self.scheduler.is_empty() || !paused.is_empty() {
            self.scheduler.add(inputs.by_ref(), &self.partition);
        }

        self.clock.step(self.leads, now.monotonic);

        // A follower builds no batch, and redirects requests to the leader.
        if !self.leads {
            self.refuse(turn);
            self.end_waits(now, turn);
            return false;
        }

        // Give back the messages of receives whose responses were not confirmed in time.
        let at = self.at(now.monotonic);
        let is_proposed = |queue| self.batches.has_receive_from(queue);
        self.deliveries.poll_answers(&self.partition, at, is_proposed);

        self.throttle_overdue(turn);

        // Start the entry with the owner's own pending work.
        entry.clear();
        let mut encoder = EntryEncoder::begin(entry, at, now.wall);
        let mut work = self.begin_batch(now, at, &paused, &mut encoder, turn);

        // Fill the batch with requests. New requests have their own allowance of work, so that woken receives cannot
        // starve them.
        let work_max = self.work(&encoder) + self.scheduler.allowance().work();
        let mut unwritten = 0;
        while has_room(&encoder, unwritten)
            && self.work(&encoder) < work_max
            && let Some(input) = self.scheduler.pop(&paused).or_else(|| inputs.next())
        {
            let account = input.request.payer(&self.partition);
            let lookups = input.request.lookups();

            let before = self.work(&encoder);
            let len = encoder.len();
            self.accept(input, now, at, &mut encoder, turn);

            // Charge the work to the account. A request that wrote nothing still uses batch capacity for its lookups.
            work.add(account, self.work(&encoder) - before);
            let written = (encoder.len() - len) as u64;
            unwritten += if written == 0 { lookups } else { 0 };
            self.scheduler.wrote(account, written, now.monotonic);
        }

        // Keep the requests that did not fit for the next step.
        self.scheduler.add(inputs, &self.partition);
        self.end_waits(now, turn);

        // End the entry with the receives that wait for this batch's messages, and with an eviction and a tick if due.
        self.push_waiting_receives(&mut encoder);
        self.push_evictions(&mut work, &mut encoder);
        let has_tick = self.push_due_commands(at, &mut work, &mut encoder);

        let contents = encoder.finish();
        self.close_batch(entry, contents, at, work, has_tick)
    }

    /// Builds a batch of only these commands, without requests or the owner's own pending work. Returns whether a batch
    /// was built, like [`Self::step`].
    pub(crate) fn step_alone(
        &mut self,
        now: ClockSample,
        commands: Vec<Command>,
        entry: &mut Vec<u8>,
    ) -> bool {
        self.monotonic = now.monotonic;
        self.stepped = now;
        self.clock.step(true, now.monotonic);
        let at = self.at(now.monotonic);

        entry.clear();
        let mut encoder = EntryEncoder::begin(entry, at, now.wall);
        for command in commands {
            self.push(command, Origin::Nobody, &mut encoder);
        }

        let contents = encoder.finish();
        self.close_batch(entry, contents, at, Work::default(), false)
    }

    /// Closes the open batch, which is encoded in `entry`. Returns whether the batch has any commands.
    fn close_batch(
        &mut self,
        entry: &[u8],
        contents: Vec<u32>,
        at: Timestamp,
        work: Work,
        has_tick: bool,
    ) -> bool {
        debug_assert!(
            entry.len() <= journal::ENTRY_BYTES_MAX,
            "a batch fits into an entry"
        );
        let ClockSample { monotonic, wall } = self.stepped;
        self.batches.close(|commands| Batch {
            ticket: None,
            commands,
            contents,
            entry_bytes: entry.len() as u64,
            work,
            entry_hash: entry_hash(entry),
            at,
            wall,
            monotonic,
            has_tick,
        })
    }

    /// Rejects the writes that have waited too long in the scheduler, with a throttling error.
    fn throttle_overdue(&mut self, turn: &mut Turn<R>) {
        let overdue = self.scheduler.take_overdue().into_iter();
        let throttled = |input: Input<R>| Some((input.reply?, self.capacity.throttle_request()));
        turn.replies.extend(overdue.filter_map(throttled));
    }

    /// Starts a batch with the commands that do not come from new requests: give-backs and withholds, woken receives,
    /// schedule steps, and commands for accounts that are short of capacity. Returns their work.
    fn begin_batch(
        &mut self,
        now: ClockSample,
        at: Timestamp,
        paused: &BTreeSet<TenantId>,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) -> Work {
        let mut work = self.push_releases_and_woken(at, paused, encoder, turn);
        if self.partition.has_schedules() {
            self.push_schedule_steps(now, (paused, &mut work), encoder, turn);
        }
        self.push_capacity_commands(&mut work, encoder);
        work
    }

    /// Returns the estimated cost of applying the open batch. One unit of work is the cost of applying one byte of a
    /// send.
    fn work(&self, encoder: &EntryEncoder<'_>) -> usize {
        self.batches.open().len() * COMMAND_WORK + encoder.extra_work()
    }

    /// Processes the cancellations in `inputs`: removes the receives and job waits of disconnected clients from every
    /// stage, before any message is taken for them.
    fn cancel(&mut self, inputs: &mut Vec<Input<R>>) {
        let cancelled = |input: &Input<R>| {
            if let Request::Cancel { waiter } = input.request {
                Some(waiter)
            } else {
                None
            }
        };
        let gone: BTreeSet<WaiterId> = inputs.iter().filter_map(cancelled).collect();
        if gone.is_empty() {
            return;
        }

        let stays = |input: &Input<R>| {
            if let Request::Receive(receive) = &input.request {
                !gone.contains(&receive.waiter)
            } else if let Request::Read(ReadRequest::JobEnd(wait)) = &input.request {
                !gone.contains(&wait.waiter)
            } else {
                !matches!(input.request, Request::Cancel { .. })
            }
        };

        inputs.retain(stays);
        self.scheduler.take_if(|_, input| !stays(input));
        self.batches.cancel(|waiter| gone.contains(&waiter));
        self.deliveries.cancel(&gone, &self.partition);
        for waiter in gone {
            self.job_waits.take(waiter);
        }
    }

    /// Handles one request: replies from the applied state, parks the request, or adds a command to the batch.
    fn accept(
        &mut self,
        input: Input<R>,
        now: ClockSample,
        at: Timestamp,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        let Input { request, reply } = input;

        let response = match request {
            // Check the account before looking up any queue, so that a queue in another partition is not reported as
            // missing.
            _ if self.is_elsewhere(request.account()) => elsewhere(),
            // The partition has lost its log and has no id range of its own yet. Creating a queue now would reuse the
            // ids of the first partition.
            _ if self.lacks_id_space && request.creates() => elsewhere(),
            Request::Write(write) if self.is_premature(&write.command) => elsewhere(),
            Request::Write(write) => {
                let dropped_ticks = self.step_for_dropped_ticks(&write);
                match self.command(write) {
                    Ok(command) => {
                        if let Some(step) = dropped_ticks {
                            self.push(step, Origin::Nobody, encoder);
                        }
                        return self.push_bounded(command, reply, encoder, turn);
                    }
                    Err(refused) => refused,
                }
            }
            Request::Internal(command) => return self.push_bounded(command, reply, encoder, turn),
            Request::Release(command) => return self.push(command, Origin::Nobody, encoder),
            Request::Receive(receive) => return self.receive(receive, reply, now, at, encoder, turn),
            Request::Read(read) => {
                let Some(reply) = reply else { return };
                return self.read(read, reply, at, turn);
            }
            Request::LocalRead(read) => self.read_local(read),
            Request::AdvanceClock { by } => {
                self.clock.advance(by);
                self.schedule_clock.advance(by);
                Reply::Done
            }
            Request::EndPolls => {
                self.deliveries.end_polls(&mut turn.replies);
                self.end_job_waits(Duration::MAX, turn);
                Reply::Done
            }
            // `Self::cancel` handles cancellations, and the partition's handle processes delivery reports before they
            // reach the owner.
            Request::Cancel { .. } | Request::Undelivered { .. } | Request::Delivered { .. } => return,
            // The partition's handle processes these reports from followers before they reach the owner.
            Request::Behind | Request::MemoryLeft { .. } => return,
            // This owner is the leader, so it follows no other clock.
            Request::FollowClock { .. } => return,
        };

        turn.replies.extend(reply.map(|reply| (reply, response)));
    }

    /// Adds a command to the batch, or rejects the command if it is too long for any entry. The APIs limit the size of
    /// all input, so no API client should get that error.
    fn push_bounded(
        &mut self,
        command: Command,
        reply: Option<R>,
        encoder: &mut EntryEncoder<'_>,
        turn: &mut Turn<R>,
    ) {
        if encoder.push_bounded(&command) {
            self.batches
                .add(command, reply.map_or(Origin::Nobody, Origin::Client));
        } else if let Some(reply) = reply {
            let max_bytes = u32::try_from(COMMAND_BYTES_MAX).unwrap_or(u32::MAX);
            let too_long = Reply::Refused(QueueError::MessageTooLong { max_bytes });
            turn.replies.push((reply, too_long));
        }
    }

    /// Prepares the command of a write request and checks its admission. Fills in the queue id and the configured waits
    /// for purges and for reusing a queue name.
    ///
    /// Returns `Err` with the reply if the request needs no entry: either a rejection, or the result of a publish that
    /// changes nothing.
    fn command(&mut self, write: Write) -> Result<Command, Reply> {
        let Write { key, mut command } = write;
        self.capacity
            .admit_on_full_disk(&self.partition, key.as_ref(), &command)?;

        // The command must be valid at the feature level at which it will be applied.
        if self.partition.level() < command.level() && !self.batches.raises_level_to(command.level()) {
            return Err(Reply::Refused(QueueError::LevelTooLow));
        }

        // Fill in the fields that depend on the state or on this owner's limits.
        if let (Some(queue), Some(key)) = (command.queue_mut(), &key) {
            *queue = self.partition.queue_id(key).ok_or_else(missing)?;
        }

        if let Command::CreateQueue {
            deleted_name_wait_seconds: wait,
            ..
        } = &mut command
        {
            *wait = self.limits.deleted_name_wait_seconds;
        } else if let Command::PurgeQueue {
            purge_wait_seconds: wait,
            ..
        } = &mut command
        {
            *wait = self.limits.purge_wait_seconds;
        } else if let Command::Succeed { queue, success } = &command
            && self.partition.is_success_settled(*queue, success)
        {
            // Turn a repeated success report into a plain job call. The report adds nothing, so no limit may reject it,
            // and its contents need not be written.
            let queue = *queue;
            let call = Box::new(success.to_call());
            command = Command::Job { queue, call };
        } else if let Command::Workflow { queue, call } = &mut command {
            self.partition.drop_known_contents(*queue, call);
        }

        if let Command::Publish(publish) = &command
            && self.changes_nothing(publish)
        {
            let result = |message: &PublishEntry| PublishOutcome {
                message_id: message.message_id,
                ..PublishOutcome::default()
            };
            let results: Vec<_> = publish.messages.iter().map(result).collect();
            self.topic_tally.count(&self.partition, publish, &results);
            return Err(Reply::Published(results));
        }

        // Check quotas and shares. A stack trace is dropped first if capacity is short.
        let (capacity, state) = self.capacity_mut();
        if command.has_stack() && !capacity.has_room_for_stack(state, &command) {
            command.drop_stack();
        }
        capacity.admit(state, &command)?;

        self.topic_tally.prepare(&self.partition, &command);
        self.schedule_clock
            .follow(&self.partition, &command, self.stepped.wall);
        Ok(command)
    }

    /// Returns whether a publish needs no entry: no subscription gets a copy, there is no deduplication id to remember,
    /// and the topic has not changed since the publish was prepared.
    fn changes_nothing(&self, publish: &Publish) -> bool {
        publish
            .messages
            .iter()
            .all(|message| message.copies() == 0 && message.deduplication.is_none())
            && self
                .partition
                .topic(&publish.key)
                .is_some_and(|topic| publish.revision == Some(topic.revision))
    }
}

/// Returns whether the batch can take another request. `unwritten` is the work of the requests that added nothing to
/// the entry.
fn has_room(encoder: &EntryEncoder<'_>, unwritten: usize) -> bool {
    encoder.len() < ENTRY_BYTES && encoder.extra_work() + unwritten < BATCH_BYTES
}
