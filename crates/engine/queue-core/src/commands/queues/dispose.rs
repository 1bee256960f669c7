//! Dispose: moves or deletes messages that an operator chose. Messages listed individually are processed immediately,
//! and messages chosen by a filter are processed by a background task.

use types::{QueueId, QueueKey, Sequence, Slot};

use super::move_task;
use crate::messages::header::Delivery;
use crate::queues::disposal::SelectiveTask;
use crate::queues::task::{MoveTask, TaskFailure, TaskStatus, new_id};
use crate::rules::queues::subscribers::SubscriberCache;
use crate::{
    ChosenMessages, Context, Disposal, DisposalAction, DisposalRefusal, LossCause, Outcome, Partition,
    QueueError, SAFE_DEFAULTS_LEVEL, Selection, legacy,
};

pub(in crate::commands) fn apply(
    partition: &mut Partition,
    context: Context,
    id: QueueId,
    disposal: &Disposal,
) -> Result<Outcome, QueueError> {
    // Operators can choose messages from level 15 on.
    if partition.level < legacy::LEVEL_15
        || (disposal.takes_in_flight() && partition.level < SAFE_DEFAULTS_LEVEL)
    {
        return Err(QueueError::LevelTooLow);
    }
    let queue = partition.queue(id).filter(|_| id == disposal.incarnation);
    let queue = queue.ok_or(QueueError::NoSuchQueue)?;

    if let Some(destination) = disposal.destination() {
        let is_other = destination.tenant == queue.key().tenant && destination != queue.key();
        if !is_other || partition.queue_id(destination).is_none() {
            return Err(QueueError::NoSuchDestination);
        }
        // Dropped messages come from queues of both types.
        if destination.name.is_fifo() != queue.is_fifo() && !queue.is_dropped() {
            return Err(QueueError::WrongDestinationType);
        }
    }

    match &disposal.chosen {
        ChosenMessages::Listed(messages) | ChosenMessages::ListedInAnyState(messages) => {
            let mut subscribers = SubscriberCache::default();
            let take_one = |(number, message): (u64, &(Sequence, Slot))| {
                take(partition, disposal, number, *message, &mut subscribers).map_err(QueueError::Skipped)
            };
            Ok(Outcome::Entries((1..).zip(messages).map(take_one).collect()))
        }
        ChosenMessages::Matching { .. } if queue.record.moving.is_some() => Err(QueueError::TaskRunning),
        ChosenMessages::Matching {
            selection,
            expected,
            rate,
        } => {
            // Exclude messages that are sent later, even if the request names a higher sequence number.
            let last = Sequence(queue.record.next_sequence.0.saturating_sub(1));
            let selection = Selection {
                until: selection.until.min(last),
                origins: selection.origins.clone(),
            };
            let deletes = disposal.action == DisposalAction::Delete;
            let task = MoveTask {
                id: disposal.id,
                source: id,
                destination: disposal.destination().cloned(),
                rate: *rate,
                started: context.wall,
                status: TaskStatus::Running,
                to_move: *expected,
                moved: 0,
                next_at: partition.clock,
                selective: Some(Box::new(SelectiveTask::new(selection, deletes))),
                deferred_failure: None,
            };
            // A task with a filter tracks its own messages, so pass the boundary 0, which covers no messages.
            move_task::begin(partition, task, Sequence(0), 0);
            Ok(Outcome::Done)
        }
    }
}

fn take(
    partition: &mut Partition,
    disposal: &Disposal,
    number: u64,
    (sequence, slot): (Sequence, Slot),
    subscribers: &mut SubscriberCache,
) -> Result<(), DisposalRefusal> {
    let slot = partition.locate(disposal.incarnation, sequence, slot);
    let slot = slot.ok_or(DisposalRefusal::Gone)?;

    // A running job is cancelled instead, so that its worker learns of the change.
    let header = partition.slab.header(slot);
    if header.delivery == Delivery::InFlight && (header.is_job || !disposal.takes_in_flight()) {
        return Err(DisposalRefusal::InFlight);
    }

    if disposal.action == DisposalAction::Delete {
        partition.lose(slot, LossCause::Deleted);
        return Ok(());
    }

    let target = partition.move_target(slot, disposal.destination(), subscribers);
    let target = target.map_err(|failure| match failure {
        TaskFailure::NoOrigin => DisposalRefusal::NoOrigin,
        TaskFailure::NoDestination => DisposalRefusal::NoDestination,
    })?;
    let tenant = |id: QueueId| partition.queue(id).map(|queue| queue.key().tenant);
    if tenant(target) != tenant(disposal.incarnation) {
        return Err(DisposalRefusal::NoDestination);
    }

    partition.move_as_new(slot, target, new_id(&disposal.id, number));
    Ok(())
}

impl Disposal {
    const fn destination(&self) -> Option<&QueueKey> {
        match &self.action {
            DisposalAction::MoveTo(key) => Some(key),
            DisposalAction::MoveBack | DisposalAction::Delete => None,
        }
    }
}
