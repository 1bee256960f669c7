//! The dispatch table, which maps each [`Command`] to the module that implements it.

use types::{LeaseToken, QueueId, Sequence, Slot};

use super::accounts::operate;
use super::jobs::{job, limit_jobs, replay_jobs, schedule, succeed, workflow};
use super::messages::{change_leases, change_visibility, delete, discard, enqueue, give_back, receive};
use super::placement::{host, place};
use super::queues::{
    create_queue, delete_queue, dispose, move_task, purge_queue, set_queue_attributes, tags,
};
use super::topics::{publish, topic};
use crate::{Command, Context, Handle, Outcome, Partition, QueueError, legacy};

/// Runs the handler of one command. The caller has already done the background work, such as firing due timers.
pub(super) fn apply(
    partition: &mut Partition,
    context: Context,
    command: &Command,
) -> Result<Outcome, QueueError> {
    match command {
        Command::CreateQueue {
            key,
            attributes,
            tags,
            deleted_name_wait_seconds: wait,
        } => create_queue::apply(partition, context, key, attributes, tags, *wait),
        Command::DeleteQueue { queue } => delete_queue::apply(partition, *queue),
        Command::SetQueueAttributes { queue, attributes } => {
            set_queue_attributes::apply(partition, context, *queue, attributes)
        }
        Command::PurgeQueue {
            queue,
            purge_wait_seconds,
        } => purge_queue::apply(partition, *queue, *purge_wait_seconds),
        Command::Enqueue { queue, entries } => match schedule::scheduled_job(entries) {
            None => enqueue::apply(partition, context, *queue, entries),
            Some(job) => schedule::submit(partition, context, (*queue, entries), job),
        },
        Command::Receive {
            queue,
            max,
            visibility_timeout_seconds,
            is_long_poll,
            attempt,
            worker,
            ..
        } => {
            let seconds = *visibility_timeout_seconds;
            let worker = worker.as_ref();
            let request = receive::Request::new(*max, seconds, *is_long_poll, *attempt, worker);
            receive::apply(partition, context, *queue, &request)
        }
        Command::Delete { queue, handles } => delete::apply(partition, *queue, handles),
        Command::ChangeVisibility { queue, entries } => change_visibility::apply(partition, *queue, entries),
        Command::ChangeLeases { queue, change } => change_leases::apply(partition, *queue, change),
        Command::GiveBack { queue, handles } => give_back::apply(partition, *queue, handles),
        Command::Withhold { queue, handles } => give_back::withhold(partition, *queue, handles),
        Command::Discard { queue, handles } => discard::apply(partition, *queue, handles),
        Command::TagQueue { queue, tags } => tags::tag(partition, *queue, tags),
        Command::UntagQueue { queue, keys } => tags::untag(partition, *queue, keys),
        Command::StartMoveTask {
            source,
            task,
            destination,
            rate,
        } => move_task::start(partition, context, *source, *task, destination.as_ref(), *rate),
        Command::CancelMoveTask { source, task } => move_task::cancel(partition, *source, task),
        Command::Dispose { queue, disposal } => dispose::apply(partition, context, *queue, disposal),
        Command::SetLimits { in_flight_max } => Ok(partition.set_in_flight_max(*in_flight_max)),
        Command::AddSealKey { key } => Ok(partition.add_seal_key(*key)),
        Command::RaiseLevel { level } => Ok(partition.raise_level(*level, context.index)),
        Command::Operate(change) => operate::apply(partition, context, change),
        Command::Job { queue, call } => job::apply(partition, context, *queue, call),
        Command::Succeed { queue, success } => succeed::apply(partition, context, *queue, success),
        Command::Workflow { queue, call } => workflow::apply(partition, context, *queue, call),
        Command::ReplayJobs { queue, plan } => replay_jobs::apply(partition, *queue, plan.as_deref()),
        Command::Schedule { queue, change } => schedule::apply(partition, context, *queue, change),
        Command::ForgetJobs { before } => Ok(job::forget(partition, *before)),
        Command::TrimDropped { tenant, messages } => Ok(partition.trim_dropped(*tenant, *messages)),
        Command::LimitJobs { queue, limits } => limit_jobs::apply(partition, *queue, *limits),
        Command::Topic(change) => topic::apply(partition, context, change),
        Command::Publish(messages) => publish::apply(partition, context, messages),
        Command::Place(change) => place::apply(partition, context, change),
        Command::Host(change) => host::apply(partition, context, change),
        // Neither command changes the state here: a `Tick` only triggers background work, and a `Compare` marks the
        // entry at which the owner captures the state for comparison.
        Command::Tick | Command::Compare => Ok(Outcome::Done),
    }
}

impl Partition {
    /// Returns the error for a receipt handle that belongs to a different queue than the request names. From feature
    /// level 11 on, the error is `NoSuchQueue` if the handle's queue was deleted.
    pub(crate) fn foreign_handle_error(&self, handle: &Handle) -> QueueError {
        if self.level >= legacy::LEVEL_11 && self.queue(handle.queue).is_none() {
            QueueError::NoSuchQueue
        } else {
            QueueError::ForeignReceipt
        }
    }

    /// Returns the slot of the message that a receipt handle refers to, or `None` if the message is gone.
    pub(crate) fn resolve(&self, handle: &Handle) -> Option<Slot> {
        // Token 0 means "no lease", so no valid handle has it.
        if handle.token == LeaseToken(0) {
            return None;
        }
        self.locate(handle.queue, handle.sequence, handle.slot)
    }

    /// Returns the slot of a message, or `None` if the message is gone. `hint` is the message's last known slot, which
    /// may be a slot of another partition if the account has moved.
    #[inline]
    pub(crate) fn locate(&self, queue: QueueId, sequence: Sequence, hint: Slot) -> Option<Slot> {
        if self.slab.find(queue, sequence, hint).is_none() {
            return self.locate_adopted(queue, sequence);
        }
        self.is_live(hint).then_some(hint)
    }

    #[cold]
    fn locate_adopted(&self, queue: QueueId, sequence: Sequence) -> Option<Slot> {
        let slot = self.queue(queue)?.adopted.find(sequence)?;
        self.slab.find(queue, sequence, slot)?;
        self.is_live(slot).then_some(slot)
    }
}
