//! Moving and deleting the messages that an operator chose: listed ones at once, a selection by a task.

use queue_core::{
    ChosenMessages, Context, Disposal, DisposalAction, DisposalRefusal, LossCause, Origins, Outcome,
    QueueError, SAFE_DEFAULTS_LEVEL, Selection, TaskFailure, TaskStatus, legacy,
};
use types::{QueueId, QueueKey, Sequence, Slot};

use super::{Message, Model};

/// Slots that a task scans in one step, and messages that it looks at.
const SEEN: usize = 64;

/// What a task with a selection has beyond other tasks.
#[derive(Debug, Clone)]
pub(super) struct TaskSelection {
    deletes: bool,
    /// Slots that it has scanned, until that is all of them.
    scanned: Option<usize>,
    /// Its messages in order, also those that have left.
    all: Vec<u64>,
    /// How many of them the present pass has behind it.
    passed: usize,
}

impl Model {
    pub(super) fn dispose(
        &mut self,
        context: &Context,
        id: QueueId,
        disposal: &Disposal,
    ) -> Result<Outcome, QueueError> {
        let takes_in_flight = matches!(disposal.chosen, ChosenMessages::ListedInAnyState(_));
        if self.level < legacy::LEVEL_15 || (takes_in_flight && self.level < SAFE_DEFAULTS_LEVEL) {
            return Err(QueueError::LevelTooLow);
        }
        let is_it = |queue: &super::Queue| queue.id == id && id == disposal.incarnation;
        let source = self
            .queues
            .iter()
            .position(is_it)
            .ok_or(QueueError::NoSuchQueue)?;
        let own = &self.queues[source].key;
        let destination = match &disposal.action {
            DisposalAction::MoveTo(key)
                if key == own || key.tenant != own.tenant || self.find(key).is_none() =>
            {
                return Err(QueueError::NoSuchDestination);
            }
            DisposalAction::MoveTo(key) if key.name.is_fifo() != own.name.is_fifo() => {
                return Err(QueueError::WrongDestinationType);
            }
            DisposalAction::MoveTo(key) => Some(key),
            DisposalAction::MoveBack | DisposalAction::Delete => None,
        };
        let deletes = disposal.action == DisposalAction::Delete;
        match &disposal.chosen {
            ChosenMessages::Listed(messages) | ChosenMessages::ListedInAnyState(messages) => {
                let take = |message: &(Sequence, Slot)| {
                    let taken =
                        self.take_listed(context, source, *message, destination, deletes, takes_in_flight);
                    self.seen.disposed.listed += u64::from(taken.is_ok());
                    self.seen.disposed.in_flight += u64::from(taken == Err(DisposalRefusal::InFlight));
                    taken.map_err(QueueError::Skipped)
                };
                Ok(Outcome::Entries(messages.iter().map(take).collect()))
            }
            ChosenMessages::Matching { .. } if self.tasks_of(id).iter().any(|task| task.is_running()) => {
                Err(QueueError::TaskRunning)
            }
            ChosenMessages::Matching {
                selection,
                expected,
                rate,
            } => {
                let all = selected(&self.queues[source].messages, selection);
                let task = self.add_task(context, id, disposal.id, destination, *rate, all.clone());
                task.to_move = *expected;
                task.selective = Some(TaskSelection {
                    deletes,
                    scanned: Some(0),
                    all,
                    passed: 0,
                });
                Ok(Outcome::Done)
            }
        }
    }

    fn take_listed(
        &mut self,
        context: &Context,
        source: usize,
        (sequence, slot): (Sequence, Slot),
        destination: Option<&QueueKey>,
        deletes: bool,
        takes_in_flight: bool,
    ) -> Result<(), DisposalRefusal> {
        let messages = &self.queues[source].messages;
        let is_it = |message: &Message| (message.sequence, message.slot) == (Some(sequence.0), slot.0);
        let place = messages.iter().position(is_it).ok_or(DisposalRefusal::Gone)?;
        if is_in_flight(&messages[place]) && !takes_in_flight {
            return Err(DisposalRefusal::InFlight);
        }
        let taken = self.take(context, source, place, destination, deletes);
        taken.map_err(|failure| match failure {
            TaskFailure::NoOrigin => DisposalRefusal::NoOrigin,
            TaskFailure::NoDestination => DisposalRefusal::NoDestination,
        })
    }

    fn take(
        &mut self,
        context: &Context,
        source: usize,
        place: usize,
        destination: Option<&QueueKey>,
        deletes: bool,
    ) -> Result<(), TaskFailure> {
        if !deletes {
            return self.move_message(context, source, place, destination);
        }
        self.lose(LossCause::Deleted, 1);
        self.queues[source].messages.remove(place);
        self.queues[source].order_groups();
        Ok(())
    }

    /// Scans, or takes one message. Returns whether the task goes on at once.
    pub(super) fn step_selective(&mut self, context: &Context, at: usize, source: usize) -> bool {
        let queue = &self.queues[source];
        let task = &mut self.tasks[at];
        let selective = task.selective.as_mut().expect("the caller looked");
        let place = |uid: &u64| queue.messages.iter().position(|message| message.uid == *uid);
        let is_left = |(_, uid): &(usize, &u64)| task.left.contains(uid);
        let there = selective.all.iter().enumerate().filter(is_left);
        let there: Vec<(usize, usize)> = there.filter_map(|(n, uid)| Some((n, place(uid)?))).collect();
        if let Some(scanned) = selective.scanned {
            selective.scanned = Some(scanned + SEEN).filter(|scanned| *scanned < self.top_slots);
            if selective.scanned.is_none() {
                task.to_move = there.len() as u64;
            }
            return true;
        }
        if there.is_empty() {
            self.end_task(at, TaskStatus::Completed);
            return false;
        }
        let ahead = there
            .iter()
            .filter(|(n, _)| queue.is_fifo() || *n >= selective.passed);
        let ahead: Vec<_> = ahead.take(if queue.is_fifo() { 1 } else { SEEN }).collect();
        let Some(&&(n, place)) = ahead
            .iter()
            .find(|(_, place)| !is_in_flight(&queue.messages[*place]))
        else {
            let last = ahead.last().filter(|_| !queue.is_fifo());
            selective.passed = last.map_or(0, |(n, _)| n + 1);
            if last.is_none() {
                task.next_at = (self.now / 1_000 + 1) * 1_000;
                self.seen.disposed.waits += 1;
            }
            return last.is_some();
        };
        selective.passed = n + 1;
        let destination = task.destination.clone();
        let deletes = selective.deletes;
        if let Err(failure) = self.take(context, source, place, destination.as_ref(), deletes) {
            return self.pass_over_or_fail(at, source, place, failure);
        }
        self.seen.disposed.by_tasks += 1;
        self.schedule_task(at, source)
    }
}

/// How often something worth testing happened to chosen messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DisposalCoverage {
    pub listed: u64,
    pub in_flight: u64,
    pub by_tasks: u64,
    pub waits: u64,
}

/// The sequence of a moved message is unknown until it is received. Steps name a last sequence only if all before it are known.
fn selected(messages: &[Message], selection: &Selection) -> Vec<u64> {
    let is_selected = |message: &&Message| {
        let is_from_there = match &selection.origins {
            Origins::Any => true,
            Origins::Direct => message.source.is_none(),
            Origins::Among(keys) => keys.iter().any(|key| Some(key) == message.source.as_ref()),
        };
        is_from_there && message.sequence.unwrap_or(u64::MAX) <= selection.until.0
    };
    messages
        .iter()
        .filter(is_selected)
        .map(|message| message.uid)
        .collect()
}

fn is_in_flight(message: &Message) -> bool {
    message.hidden && message.leased
}
