//! Runs move tasks, one message at a time, as background work of the commands that are being applied.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use types::{MessageId, QueueId, QueueKey, Slot, Timestamp, WallTime};

use super::subscribers::SubscriberCache;
use crate::messages::header::Delivery;
use crate::messages::slab::LineOwner;
use crate::queues::order::Order;
use crate::queues::task::{MoveProgress, MoveTask, TaskFailure, TaskStatus, new_id};
use crate::{Partition, legacy};

/// Retry interval of a task that waits for in-flight messages. Also the maximum lag that a rate-limited task catches up
/// on.
const WAIT_MILLIS: u64 = 1_000;

/// Maximum number of groups of a FIFO queue that one step inspects.
const GROUPS_SEEN_MAX: usize = 16;

/// The result of one search for a movable message.
enum StepOutcome {
    Message(Slot),
    /// No message was found yet, but more groups remain to be inspected.
    NotYet,
    /// None of the remaining messages is available now.
    Nothing,
}

/// The way in which a task has processed one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handling {
    /// The message is done, and counts towards the task's rate.
    Taken,
    /// The message stays in the source queue, and the task does not see it again.
    PassedOver,
    /// The message is unchanged, and the task tries it again later.
    Deferred,
}

impl Partition {
    /// Returns the tasks of a source queue, newest first.
    pub fn move_tasks(&self, source: QueueId) -> impl Iterator<Item = &MoveTask> {
        self.tasks.of_source(source).rev().map(|(_, task)| task)
    }

    /// Returns the next time at which a move task or a job timer is due.
    pub fn next_task(&self) -> Option<Timestamp> {
        let task = self.tasks.running().first().map(|(at, _)| *at);
        task.into_iter().chain(self.next_job_timer()).min()
    }

    /// Runs the due tasks round-robin, for at most `budget` steps in total. Returns the number of steps taken.
    /// `has_backlog` means that timers may still be due.
    pub(crate) fn run_tasks(&mut self, budget: u32, has_backlog: bool) -> u32 {
        if self
            .tasks
            .running()
            .first()
            .is_none_or(|(at, _)| *at > self.clock)
        {
            return 0;
        }

        let due = self
            .tasks
            .running()
            .iter()
            .take_while(|(at, _)| *at <= self.clock);
        let mut due: VecDeque<QueueId> = due.take(budget as usize).map(|(_, source)| *source).collect();

        let mut subscribers = SubscriberCache::default();
        let mut left = budget;
        while left > 0
            && let Some(source) = due.pop_front()
        {
            left -= 1;
            if self.step_task(source, has_backlog, &mut subscribers) {
                due.push_back(source);
            }
        }
        budget - left
    }

    /// Runs one step of a queue's move task, which processes at most one message. Returns whether the task can continue
    /// immediately.
    fn step_task(&mut self, source: QueueId, has_backlog: bool, subscribers: &mut SubscriberCache) -> bool {
        let Some(moving) = self.queues.get(&source).and_then(|queue| queue.record.moving) else {
            return false;
        };
        let is_selective = self.selective((source, moving.task)).is_some();
        if moving.remaining == 0 && !is_selective {
            self.end_task(source, TaskStatus::Completed);
            return false;
        }

        // Fire the account's due timers first, or the task could move a message that has already expired.
        if has_backlog && self.settle_lane(self.lane(self.queues[&source].key().tenant), 1) > 0 {
            self.tasks.schedule((source, moving.task), self.clock);
            return false;
        }
        if is_selective {
            return self.step_selective((source, moving.task), subscribers);
        }

        let slot = match self.find_movable(source, moving) {
            StepOutcome::Message(slot) => slot,
            StepOutcome::NotYet => return true,
            StepOutcome::Nothing => {
                self.wait_for_leases((source, moving.task));
                return false;
            }
        };

        match self.move_by_task((source, moving.task), slot, subscribers) {
            Ok(handling) => self.after_move((source, moving.task), handling),
            Err(failure) => {
                self.end_task(source, TaskStatus::Failed(failure));
                false
            }
        }
    }

    /// Reschedules a task that cannot take any of its messages now.
    pub(crate) fn wait_for_leases(&mut self, key: (QueueId, u64)) {
        // Round up to a multiple of `WAIT_MILLIS`, so that all waiting tasks share one tick.
        let at = (self.clock.as_millis() / WAIT_MILLIS + 1) * WAIT_MILLIS;
        self.tasks.schedule(key, Timestamp::from_millis(at));
    }

    /// Ends a task that has moved its last message, or schedules its next move. Returns whether the next move is due
    /// now.
    fn after_move(&mut self, key: (QueueId, u64), handling: Handling) -> bool {
        let remaining = self.queues[&key.0].record.moving.map(|moving| moving.remaining);
        if remaining == Some(0) {
            self.end_task(key.0, TaskStatus::Completed);
            return false;
        }
        handling != Handling::Taken || self.pace_task(key)
    }

    /// Schedules a task's next move according to its rate. Returns whether the next move is due now.
    pub(crate) fn pace_task(&mut self, key: (QueueId, u64)) -> bool {
        let Some(task) = self.tasks.get(&key) else {
            return false;
        };
        let clock = self.clock.as_millis();
        let next_at = task.rate.map_or(clock, |rate| {
            let each = 1_000_u64.div_ceil(u64::from(rate.max(1)));
            // Measure from the time at which the last move was due, so that the rate does not depend on how often
            // commands arrive. A late task catches up at most one second.
            let due = task.next_at.as_millis();
            due.max((clock + each).saturating_sub(WAIT_MILLIS)) + each
        });
        self.tasks.schedule(key, Timestamp::from_millis(next_at));
        next_at <= clock
    }

    /// Ends the running task of a source queue with `status`.
    pub(crate) fn end_task(&mut self, source: QueueId, status: TaskStatus) {
        let Some(queue) = self.queues.get_mut(&source) else {
            return;
        };
        queue.selected = BTreeMap::new();
        let Some(moving) = queue.record.moving.take() else {
            return;
        };
        self.tasks.end((source, moving.task), status);
    }

    /// Searches for an available message that was in the source queue when the task started.
    fn find_movable(&mut self, source: QueueId, moving: MoveProgress) -> StepOutcome {
        let Self {
            queues, slab, groups, ..
        } = self;
        let Some(queue) = queues.get_mut(&source) else {
            return StepOutcome::Nothing;
        };

        let fifo = match &mut queue.order {
            Order::Standard(standard) => {
                let oldest = standard.line.peek(LineOwner::Queue, slab, source);
                let oldest = oldest.filter(|slot| slab.header(*slot).sequence < moving.boundary);
                return oldest.map_or(StepOutcome::Nothing, StepOutcome::Message);
            }
            Order::Fifo(fifo) => fifo,
        };

        let mut passed = moving.passed;
        let ahead = (Bound::Excluded(passed), Bound::Unbounded);
        for (ticket, group) in fifo.ready.range(ahead).take(GROUPS_SEEN_MAX) {
            let head = groups.head(*group);
            match head.filter(|slot| slab.header(*slot).sequence < moving.boundary) {
                Some(slot) => return StepOutcome::Message(slot),
                None => passed = *ticket,
            }
        }

        if passed == moving.passed {
            return StepOutcome::Nothing;
        }
        queue.record.moving = Some(MoveProgress { passed, ..moving });
        StepOutcome::NotYet
    }

    /// Returns the queue to which a message moves: `destination` if given, or else the queue from which the message was
    /// dead-lettered, or else the queue of the subscription that the message was published to.
    pub(crate) fn move_target(
        &self,
        slot: Slot,
        destination: Option<&QueueKey>,
        subscribers: &mut SubscriberCache,
    ) -> Result<QueueId, TaskFailure> {
        let origin = self.catalog.origin(self.slab.history(slot).origin);
        let target = match destination.or(origin) {
            Some(name) => self.queue_id(name),
            None => {
                let name = self.subscriber_queue(slot, subscribers);
                self.queue_id(&name.ok_or(TaskFailure::NoOrigin)?)
            }
        };

        let target = target
            .and_then(|id| self.queue(id))
            .ok_or(TaskFailure::NoDestination)?;
        if self.may_transfer(&self.queues[&self.slab.header(slot).queue], target) {
            Ok(target.id())
        } else {
            Err(TaskFailure::NoDestination)
        }
    }

    /// Moves one message for a task, and counts the move. A child job that its parent no longer wants stays in
    /// quarantine. An error ends the task.
    pub(crate) fn move_by_task(
        &mut self,
        key: (QueueId, u64),
        slot: Slot,
        subscribers: &mut SubscriberCache,
    ) -> Result<Handling, TaskFailure> {
        let destination = self.tasks.get(&key).and_then(|task| task.destination.as_ref());
        // Below level 26, a task fails at the first message that cannot return.
        let may_pass_over = destination.is_none() && self.level >= legacy::LEVEL_26;
        // The messages of a selective task were chosen by an operator, who may give them to any subscriber.
        let is_foreign = self.selective(key).is_none()
            && destination.is_some_and(|name| self.is_for_another_subscriber(slot, name, subscribers));

        let target = match self.move_target(slot, destination, subscribers) {
            Ok(_) if is_foreign => return Ok(self.pass_over(key, slot, None)),
            Ok(target) => target,
            Err(failure) if may_pass_over => return Ok(self.pass_over(key, slot, Some(failure))),
            Err(failure) => return Err(failure),
        };

        let job = self.jobs.at(slot).filter(|_| target != key.0);
        if job.is_some_and(|(row, home)| home.queue == target && self.is_unwanted(row)) {
            // Move the message to the end of the same queue, past the task's boundary, so that the task does not see it
            // again.
            let clock = self.clock;
            self.transfer(slot, key.0, |header, _| header.age_from = clock);
            return Ok(Handling::Taken);
        }

        if let Some(task) = self.tasks.get_mut(&key) {
            task.moved += 1;
            let message_id = new_id(&task.id, task.moved);
            self.move_as_new(slot, target, message_id);
        }
        Ok(Handling::Taken)
    }

    /// Moves a message to the end of its own queue, past the task's boundary. The message keeps its id, its origin and
    /// its counts. With a `failure`, the task fails once it has processed all other messages.
    fn pass_over(&mut self, key: (QueueId, u64), slot: Slot, failure: Option<TaskFailure>) -> Handling {
        // A transfer would end the message's delay early.
        if self.slab.header(slot).delivery != Delivery::Available {
            return Handling::Deferred;
        }

        let clock = self.clock;
        let receives_here = self.slab.history(slot).receives_here;
        self.transfer(slot, key.0, |header, history| {
            history.receives_here = receives_here;
            // The expiry lists require that jobs enter a queue in the order of their ages.
            if header.is_job {
                header.age_from = clock;
            }
        });

        if let Some(task) = self.tasks.get_mut(&key) {
            task.deferred_failure = task.deferred_failure.or(failure);
        }
        Handling::PassedOver
    }

    /// Moves a message to `target` as a new message, with a new id and reset timestamps and counts.
    pub(crate) fn move_as_new(&mut self, slot: Slot, target: QueueId, message_id: MessageId) {
        let clock = self.clock;
        let wall = self.wall;
        let origin = self.slab.history(slot).origin;
        self.transfer(slot, target, |header, history| {
            header.sent = wall;
            header.age_from = clock;
            history.first_received = WallTime::from_millis(0);
            history.receive_count = 0;
            history.origin = QueueId(0);
            history.message_id = Some(message_id);
        });
        self.catalog.release_origin(origin);
    }
}
