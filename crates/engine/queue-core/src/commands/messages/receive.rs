//! Receive: leases the available messages of a queue, and dead-letters messages that were received too often.
//!
//! `apply` works out how many messages the limits allow, and `Take` selects and leases them.

use job_core::Verdict;
use job_core::limits::CLAIM_BYTES;
use types::{QueueId, Slot, Timestamp, limits};

use crate::messages::header::Delivery as State;
use crate::messages::slab::LineOwner;
use crate::queues::attempts::{Attempt, Key};
use crate::queues::order::Order;
use crate::rules::jobs::hooks::Offer;
use crate::{
    Claim, Claimant, Context, Delivery, Handle, Outcome, Partition, Queue, QueueError, Quota, Totals, legacy,
};

/// The parameters of one receive.
pub(in crate::commands) struct Request<'a> {
    max: usize,
    visibility_timeout_seconds: Option<u32>,
    is_long_poll: bool,
    attempt: Option<Key>,
    worker: Option<&'a Claimant>,
}

impl<'a> Request<'a> {
    pub(in crate::commands) const fn new(
        max: u32,
        visibility_timeout_seconds: Option<u32>,
        is_long_poll: bool,
        attempt: Option<Key>,
        worker: Option<&'a Claimant>,
    ) -> Self {
        Self {
            max: max as usize,
            visibility_timeout_seconds,
            is_long_poll,
            attempt,
            worker,
        }
    }
}

/// Maximum number of messages that one receive moves to the dead-letter queue, ends or leaves to other workers.
const MOVES_MAX: u32 = 100;
/// Maximum number of due timers that a receive fires in one batch when it finds no message.
const SETTLE_STEP: u32 = 1_000;
/// Maximum number of `SETTLE_STEP` batches per receive, from feature level 11 on. Other queues may have many due
/// timers, so the remaining timers are left to ticks.
const SETTLE_STEPS_MAX: u32 = 4;
/// Maximum number of FIFO groups that one receive skips because they are at their concurrency limit.
const HELD_GROUPS_MAX: u32 = 100;

/// The result of examining the next available message.
enum Step {
    /// The message can be delivered.
    Taken(Slot),
    /// The message was removed or moved, so the receive continues with the next message.
    Gone,
    /// The receive must stop here: its dead-letter budget is used up, or the job must be delivered alone.
    Enough,
}

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    id: QueueId,
    request: &Request<'_>,
) -> Result<Outcome, QueueError> {
    prepare(partition, id, request);

    let clock = partition.clock;
    let queue = partition.queues.get_mut(&id).ok_or(QueueError::NoSuchQueue)?;
    let timeout = queue.lease_seconds(request.visibility_timeout_seconds);
    let attempt = if queue.is_fifo() { request.attempt } else { None };

    // A retry with a known attempt id gets the same messages again.
    if let Some(key) = attempt {
        queue.attempts.forget(clock, u32::MAX);
        partition.accounts.recount_ids(queue);
        let earlier = queue.attempts.find(&key, clock).cloned();
        if let Some(earlier) = earlier
            && !was_given_back(partition, &earlier)
        {
            return repeat(partition, id, &earlier, timeout).map(Outcome::Received);
        }
    }

    // Work out how many messages the queue's limits and the account's quota allow.
    let queue = &partition.queues[&id];
    let allowed = queue.starts_allowed(clock);
    if queue.is_paused || (allowed == 0 && partition.next_exempt_hook(id).is_none()) {
        return Ok(Outcome::Received(Vec::new()));
    }
    if queue.is_at_limit() {
        let is_error = !queue.is_fifo() && !request.is_long_poll;
        return if is_error {
            Err(QueueError::OverLimit)
        } else {
            Ok(Outcome::Received(Vec::new()))
        };
    }

    let room = queue
        .free_slots()
        .min(queue.in_flight_max - queue.counters.in_flight);
    let per_group = queue.group_limit();
    let account_room = partition.accounts.room(queue.key().tenant, Quota::InFlight);
    if account_room == Some(0) {
        return Err(QueueError::QuotaExceeded(Quota::InFlight));
    }
    let room = room.min(account_room.unwrap_or(u64::MAX));
    let max = request.max.min(usize::try_from(room).unwrap_or(usize::MAX));

    // From level 11 on, all receives of an entry share one limit on dead-lettered messages.
    let shares_moves = partition.level >= legacy::LEVEL_11;
    let moves_max = if shares_moves {
        MOVES_MAX.min(partition.work_left.on_request())
    } else {
        MOVES_MAX
    };
    let mut take = Take {
        partition,
        context,
        id,
        max,
        timeout,
        moves_left: moves_max,
        taken: Vec::with_capacity(max.min(limits::RECEIVE_MESSAGES_MAX as usize)),
        worker: request.worker,
        per_group,
        claimed_bytes: 0,
        starts: 0,
    };
    take.run_within_rate(allowed);

    let taken = take.taken;
    let partition = take.partition;
    if shares_moves {
        partition.work_left.spend_on_request(moves_max - take.moves_left);
    }
    record(partition, id, (&taken, take.starts), timeout, attempt);
    Ok(Outcome::Received(taken))
}

/// Records that the queue has a reader, and releases the groups whose block has ended since the last tick.
fn prepare(partition: &mut Partition, id: QueueId, request: &Request<'_>) {
    partition.mark_as_used(id);
    if let Some(worker) = request.worker {
        partition.declare_hooks(id, worker);
    }
    if partition.queue(id).is_some_and(Queue::has_blocked_groups) {
        let fired = partition.release_groups(SETTLE_STEP.min(partition.work_left.on_request()));
        partition.work_left.spend_on_request(fired);
    }
}

/// Updates the queue's counters after a receive, and remembers the attempt id so that the receive can be retried.
fn record(
    partition: &mut Partition,
    id: QueueId,
    (taken, starts): (&[Delivery], usize),
    timeout: u32,
    attempt: Option<Key>,
) {
    let clock = partition.clock;
    let until = partition.ends_after(timeout);
    if let Some(queue) = partition.queues.get_mut(&id) {
        queue.totals.count_received(taken.len() as u64, clock);
        queue.count_starts(clock, starts);
        if let Some(key) = attempt
            && !taken.is_empty()
        {
            queue.attempts.remember_taken(key, clock, until, taken);
            partition.accounts.recount_ids(queue);
        }
        if queue.live_jobs > 0 && !taken.is_empty() {
            partition.note_hold(id);
        }
    }
}

/// Returns whether an earlier receive was undone because its response did not reach the client. The retry is then
/// treated as a new receive.
fn was_given_back(partition: &Partition, earlier: &Attempt) -> bool {
    earlier.handles.iter().any(|handle| {
        let slot = partition.resolve(handle);
        slot.is_some_and(|slot| !partition.slab.history(slot).has_lease())
    })
}

/// Repeats the response of an earlier receive, with the same messages and handles, and restarts the leases.
fn repeat(
    partition: &mut Partition,
    id: QueueId,
    earlier: &Attempt,
    timeout: u32,
) -> Result<Vec<Delivery>, QueueError> {
    let deadline = |partition: &Partition, slot| partition.deadline_of(slot).unwrap_or(Timestamp::NEVER);
    let is_unchanged = |handle: &Handle| {
        partition.resolve(handle).is_some_and(|slot| {
            let history = partition.slab.history(slot);
            history.token == handle.token
                && partition.slab.header(slot).delivery == State::InFlight
                && history.visible_at == earlier.visible_at.min(deadline(partition, slot))
        })
    };
    if !earlier.handles.iter().all(is_unchanged) {
        return Err(QueueError::AttemptChanged);
    }

    let clock = partition.clock;
    let visible_at = partition.ends_after(timeout);
    let mut taken = Vec::with_capacity(earlier.handles.len());

    for handle in &earlier.handles {
        // A job's timeout runs from the first delivery, so a retry does not extend it.
        let deadline = deadline(partition, handle.slot);
        if deadline == Timestamp::NEVER {
            partition.slab.history_mut(handle.slot).leased_at = clock;
        }
        if timeout > 0 {
            partition.hide(handle.slot, visible_at.min(deadline));
        } else {
            partition.show(handle.slot);
        }
        taken.push(partition.delivery(id, handle.slot));
    }

    if let Some(queue) = partition.queues.get_mut(&id) {
        queue.attempts.remember(Attempt {
            visible_at,
            ..earlier.clone()
        });
        partition.accounts.recount_ids(queue);
    }
    Ok(taken)
}

/// The state of one receive while it selects and leases messages.
struct Take<'a> {
    partition: &'a mut Partition,
    context: Context,
    id: QueueId,
    max: usize,
    timeout: u32,
    moves_left: u32,
    taken: Vec<Delivery>,
    worker: Option<&'a Claimant>,
    /// Maximum number of in-flight messages per group, if any group may have to be skipped.
    per_group: Option<u32>,
    /// Total content bytes of the messages taken for a worker so far.
    claimed_bytes: u64,
    /// Number of deliveries that count against the rate, which are all but those for failure hooks.
    starts: usize,
}

impl Take<'_> {
    /// Takes the failure hooks that no rate or hold applies to, or else at most `allowed` other messages.
    fn run_within_rate(&mut self, allowed: u64) {
        self.take_exempt_hooks();
        if self.taken.is_empty() && allowed > 0 {
            self.max = self.max.min(usize::try_from(allowed).unwrap_or(usize::MAX));
            self.run_with_timers();
        }
    }

    fn take_exempt_hooks(&mut self) {
        while self.taken.len() < self.max
            && let Some(slot) = self.partition.next_exempt_hook(self.id)
        {
            match self.step(slot, !self.taken.is_empty()) {
                Step::Taken(slot) if self.partition.has_due_hook(slot) => {
                    self.count_claimed_bytes(slot);
                    self.lease(slot);
                }
                // Undos that take the place of a hook wait like any attempt.
                Step::Taken(_) | Step::Gone => {}
                Step::Enough => break,
            }
        }
    }

    /// Takes messages. If none is available, fires due timers and tries again.
    fn run_with_timers(&mut self) {
        self.run();
        let mut steps_left = if self.partition.level >= legacy::LEVEL_11 {
            SETTLE_STEPS_MAX
        } else {
            u32::MAX
        };
        while steps_left > 0 && self.may_find_more() && self.partition.settle_for(self.id, SETTLE_STEP) > 0 {
            self.run();
            steps_left -= 1;
        }
    }

    fn run(&mut self) {
        match &self.partition.queues[&self.id].order {
            Order::Standard(_) => self.take_oldest(),
            Order::Fifo(_) => self.take_groups(),
        }
    }

    /// Returns whether nothing was taken so far and firing timers could make a message available.
    fn may_find_more(&self) -> bool {
        // Below level 11, a receive fires timers even if its own queue has none.
        let may_come =
            self.partition.level < legacy::LEVEL_11 || self.partition.queues[&self.id].has_hidden_messages();
        self.taken.is_empty() && self.moves_left > 0 && may_come
    }

    /// Takes messages from a standard queue: the oldest available messages, or the messages of each group in turn.
    fn take_oldest(&mut self) {
        // With a visibility timeout of 0, received messages stay available. Collect them here, and requeue them after
        // the loop.
        let mut passed: Vec<Slot> = Vec::new();
        while self.taken.len() < self.max {
            let next = match self.per_group {
                Some(most) => self.partition.pop_next_below(self.id, most),
                None if self.timeout > 0 => self.partition.pop_next(self.id),
                None => self.pop_oldest(),
            };
            let Some(slot) = next else { break };
            // The queue's list of available messages can contain a message twice, so skip duplicates.
            if passed.contains(&slot) {
                continue;
            }
            match self.step(slot, !self.taken.is_empty()) {
                Step::Taken(slot) => {
                    if self.worker.is_some() {
                        self.count_claimed_bytes(slot);
                    }
                    self.lease(slot);
                    passed.extend((self.timeout == 0).then_some(slot));
                }
                Step::Gone => {}
                Step::Enough => {
                    self.partition.put_back(slot);
                    break;
                }
            }
        }

        // Groups are served in turn, so sort the result back into send order.
        self.taken.sort_by_key(|delivery| delivery.handle.sequence);

        for slot in passed {
            self.partition.put_back(slot);
            self.partition.effects.push(crate::Effect::Available(self.id));
        }
    }

    /// Adds a message's size to the bytes taken for the worker. Once the total reaches `CLAIM_BYTES`, lowers the
    /// message limit to the SQS limit of ten, which bounds the size of the response.
    fn count_claimed_bytes(&mut self, slot: Slot) {
        self.claimed_bytes += u64::from(self.partition.slab.header(slot).content_bytes);
        if self.claimed_bytes >= CLAIM_BYTES {
            self.max = self.max.min(limits::RECEIVE_MESSAGES_MAX as usize);
        }
    }

    fn pop_oldest(&mut self) -> Option<Slot> {
        let Partition { queues, slab, .. } = &mut *self.partition;
        let standard = queues.get_mut(&self.id)?.order.standard()?;
        standard.line.pop(LineOwner::Queue, slab, self.id)
    }

    /// Takes messages from a FIFO queue. Visits the ready groups in order, and takes each group's messages up to the
    /// first hidden message.
    fn take_groups(&mut self) {
        let mut touched = Vec::new();
        let mut slots = Vec::new();
        let mut interrupted = None;
        let mut held = 0;
        while slots.len() < self.max && interrupted.is_none() && held < HELD_GROUPS_MAX {
            let Some((ticket, group)) = self.partition.next_group(self.id) else {
                break;
            };

            // Remove the group from the serving order (ticket 0) while its messages are taken. If the group is still
            // ready afterwards, it rejoins at the tail.
            self.partition.set_ticket(group, 0);
            let room = self
                .per_group
                .map(|most| self.partition.room_in_fifo_group(group, most));
            if room == Some(0) {
                self.partition.hold_group(self.id, group);
                held += 1;
                continue;
            }

            touched.push(group);
            let by_rate = self.partition.group_room(self.id, group, self.partition.clock);
            let room = room
                .unwrap_or(self.max)
                .min(usize::try_from(by_rate).unwrap_or(usize::MAX));
            if self.take_group(group, room, &mut slots) {
                interrupted = Some((group, ticket));
            }
            // Clear the ticket again, because removing messages may have put the group back into the serving order.
            if self.partition.groups.get(group).queue == self.id {
                self.partition.set_ticket(group, 0);
            }
        }

        let taken_from = |slots: &[Slot], partition: &Partition, group: u32| {
            slots
                .iter()
                .any(|slot| partition.slab.header(*slot).group == group)
        };
        if let Some((group, ticket)) = interrupted
            && !taken_from(&slots, self.partition, group)
        {
            self.partition.set_ticket(group, ticket);
        }

        for group in &touched {
            // With a timeout of 0 the messages stay available, and the group goes to the tail.
            let is_whole = self.timeout > 0 && taken_from(&slots, self.partition, *group);
            if !is_whole && self.partition.groups.get(*group).queue == self.id {
                self.partition.refresh_group(*group);
            }
        }

        slots.into_iter().for_each(|slot| self.lease(slot));
    }

    /// Takes at most `room` messages from the head of one group. Returns whether the receive must stop
    /// ([`Step::Enough`]).
    fn take_group(&mut self, group: u32, room: usize, slots: &mut Vec<Slot>) -> bool {
        let end = slots.len().saturating_add(room);
        let mut next = self.partition.groups.head(group);
        while let Some(slot) = next
            && slots.len() < self.max.min(end)
            && self.partition.slab.header(slot).delivery == State::Available
        {
            next = self.partition.next_in_group(slot);
            match self.step(slot, !slots.is_empty()) {
                // A worker may run the jobs from one receive concurrently, so take at most one job from each group.
                Step::Taken(slot) if self.worker.is_some() => {
                    self.count_claimed_bytes(slot);
                    slots.push(slot);
                    break;
                }
                Step::Taken(slot) => slots.push(slot),
                // A job that is quarantined in its own queue, or waits for its failure hook, blocks its group.
                Step::Gone if self.partition.job_at_home(slot).is_some() => break,
                Step::Gone => {}
                Step::Enough => return true,
            }
        }
        false
    }

    /// Decides whether one available message expires, moves to the dead-letter queue, or is delivered.
    fn step(&mut self, slot: Slot, has_others: bool) -> Step {
        let header = *self.partition.slab.header(slot);
        let queue = &self.partition.queues[&self.id];
        if self
            .partition
            .operations
            .retention_pauses
            .expires_at(queue, header.age_from)
            <= self.partition.clock
            && self.partition.may_expire(slot)
        {
            self.partition.expire(slot);
            return Step::Gone;
        }

        // A job has its own attempt limit, so the redrive policy below does not apply.
        match header.is_job.then(|| self.partition.may_run(slot)).flatten() {
            Some(true) => return self.step_job(slot, has_others),
            Some(false) => return Step::Gone,
            None => {}
        }

        let queue = &self.partition.queues[&self.id];
        let attributes = queue.attributes();
        let policy = attributes
            .redrive_policy
            .as_ref()
            .filter(|policy| self.partition.slab.history(slot).receives_here >= policy.max_receive_count);
        let Some(target) = policy.and_then(|policy| self.partition.dead_letter_target(self.id, policy))
        else {
            return Step::Taken(slot);
        };

        if self.moves_left == 0 {
            return Step::Enough;
        }
        self.moves_left -= 1;
        self.partition.dead_letter(slot, target);
        Step::Gone
    }

    /// Decides whether one available job ends, is left to another worker, or is delivered.
    fn step_job(&mut self, slot: Slot, has_others: bool) -> Step {
        let Some(row) = self.partition.job_at_home(slot) else {
            return Step::Gone;
        };

        match self.partition.offer_of(row, self.worker) {
            Offer::Deliverable { is_alone: false } => Step::Taken(slot),
            // A job that may crash its worker is delivered alone, so that it cannot take other jobs down.
            Offer::Deliverable { is_alone: true } => {
                self.max = self.max.min(1);
                if has_others {
                    Step::Enough
                } else {
                    Step::Taken(slot)
                }
            }
            Offer::Stale(_) | Offer::ForOthers(_) if self.moves_left == 0 => Step::Enough,
            Offer::Stale(row) => {
                self.moves_left -= 1;
                self.partition.end_lifetime(row);
                // The job may have a failure hook or undos to run.
                if self.partition.jobs.state(row).has_ended() {
                    Step::Gone
                } else {
                    self.step_job(slot, has_others)
                }
            }
            Offer::ForOthers(row) => {
                self.moves_left -= 1;
                self.partition.leave_to_hook(slot, row);
                // Undos can take the place of a hook that was given up.
                let is_queued = self.partition.jobs.state(row) == job_core::State::Queued;
                if is_queued {
                    self.step_job(slot, has_others)
                } else {
                    Step::Gone
                }
            }
        }
    }

    /// Leases one message and appends its [`Delivery`] to the result.
    fn lease(&mut self, slot: Slot) {
        let partition = &mut *self.partition;
        let clock = partition.clock;
        let token = partition.serials.take_token();
        let history = partition.slab.history_mut(slot);
        history.token = token;
        history.leased_at = clock;
        history.receive_count = history.receive_count.saturating_add(1);
        history.receives_here = history.receives_here.saturating_add(1);
        if history.first_received.as_millis() == 0 {
            history.first_received = self.context.wall;
        }

        partition.time_out_wait_at(slot);
        if self.timeout > 0 {
            partition.hide(slot, partition.ends_after(self.timeout));
        } else if partition.slab.history(slot).receives_here > 1 && partition.job_at_home(slot).is_none() {
            // A zero-length lease has no timer, so its expiry is counted when the message is received again.
            partition.count(self.id, Totals::count_expired_lease);
        }

        let worker = self.worker;
        let mut seconds = self.timeout;
        let mut is_start = true;
        partition.apply_job_event(slot, |job, now| {
            job.deliver(worker.is_some(), worker.map(|worker| &worker.name), now)?;
            job.extras_mut().has_hook =
                worker.is_some_and(|worker| worker.has_hook_for(job.spec.kind.as_ref()));
            is_start = !job.is_failing();
            seconds = seconds.min(job.timeout_seconds().unwrap_or(seconds));
            Ok(Verdict::Keep)
        });
        if seconds < self.timeout {
            partition.hide(slot, partition.ends_after(seconds));
        }

        if is_start {
            self.starts += 1;
            partition.count_group_start(slot);
        }

        let mut delivery = partition.delivery(self.id, slot);
        delivery.claim = worker.map(|_| {
            let mut job = partition
                .job_in_hand(slot)
                .map(|job| partition.jobs.with_totals(job));
            if let Some(job) = &mut job {
                job.trim_for_claim(partition.level);
            }
            Box::new(Claim {
                job,
                lease_until: self.context.wall.plus_seconds(seconds),
                rank: 0,
            })
        });

        self.taken.push(delivery);
    }
}

impl Partition {
    /// Builds the [`Delivery`] that describes a received message to the client.
    fn delivery(&self, id: QueueId, slot: Slot) -> Delivery {
        let header = self.slab.header(slot);
        let history = self.slab.history(slot);
        Delivery {
            handle: Handle {
                queue: id,
                slot,
                sequence: header.sequence,
                token: history.token,
            },
            receive_count: history.receive_count,
            attempts: history.receives_here,
            sent: header.sent,
            first_received: history.first_received,
            dead_letter_source: self.catalog.origin(history.origin).cloned(),
            payload: header.payload(),
            content_bytes: header.content_bytes,
            message_id: history.message_id,
            via: header.via,
            claim: None,
        }
    }

    fn next_in_group(&self, slot: Slot) -> Option<Slot> {
        Some(self.slab.links(slot).next)
            .filter(|next| *next != crate::messages::slab::NO_SLOT)
            .map(Slot)
    }

    /// Returns the dead-letter queue of `policy` if that queue exists, has a compatible type, and (from feature level
    /// 11 on) allows `from` as a source.
    pub(crate) fn dead_letter_target(&self, from: QueueId, policy: &crate::RedrivePolicy) -> Option<QueueId> {
        let source = self.queue(from)?;
        let target = self.queue(self.queue_id(&policy.dead_letter_queue)?)?;
        let admits = self.level < legacy::LEVEL_11 || target.attributes().admits(source.key());
        (admits && self.may_transfer(source, target)).then_some(target.id())
    }
}
