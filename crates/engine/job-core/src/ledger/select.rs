//! The choice of the event that ends a wait for a message, or for the first of several signals and messages.

use types::WallTime;

use super::Ledger;
use crate::workflow::{Arrival, EventSource, Order, PartKey, PartType, Wait, WaitFor};
use crate::{Job, PartName, PartState, Record, RowId};

/// An unread message, or a signal that has not won a select.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextEvent {
    row: RowId,
    source: EventSource,
    /// Time at which the server accepted the event.
    pub accepted: WallTime,
}

impl Ledger {
    /// Returns the event that `wait` would take: of the unread messages and signals that the wait names, the one that the
    /// server accepted first.
    pub fn next_event(&self, parent: &Job, wait: &Wait) -> Option<NextEvent> {
        let message = wait
            .channels()
            .filter_map(|channel| Some((self.oldest_message(parent, channel)?, channel)))
            .min_by_key(|((number, _), _)| *number);
        let signal = wait
            .selected_signals()
            .filter_map(|name| Some((self.selectable_signal(parent, name)?, name)))
            .min_by_key(|((_, record), _)| (record.order().map(|order| order.sequence), record.created()));

        let of_signal = |((row, record), name): ((RowId, Job), &PartName)| NextEvent {
            row,
            source: EventSource::Signal(name.clone()),
            accepted: record.created(),
        };
        let Some(((number, row), channel)) = message else {
            return signal.map(of_signal);
        };

        let accepted = self.read(row).job.created();
        // Below level 27, a signal does not store its position among the messages.
        let is_earlier = |record: &Job| match record.arrival() {
            Some(arrival) => arrival.messages_before < number,
            None => record.created() < accepted,
        };
        let earlier_signal = signal.filter(|((_, record), _)| is_earlier(record));
        Some(earlier_signal.map_or_else(
            || NextEvent {
                row,
                source: EventSource::Channel(channel.clone()),
                accepted,
            },
            of_signal,
        ))
    }

    fn selectable_signal(&self, parent: &Job, name: &PartName) -> Option<(RowId, Job)> {
        let kind = PartType::Signal;
        let name = name.clone();
        let row = self.part(parent, &PartKey { kind, name })?;

        let record = self.read(row).job;
        (record.part_state() != PartState::TimedOut && !record.has_won_select()).then_some((row, record))
    }

    /// Stores the position of a new signal among the messages of its job.
    pub fn note_arrival(&mut self, parent: &Job, signal: RowId) {
        let arrival = Arrival {
            messages_before: parent.accepted_messages(),
            has_won: false,
        };
        self.rewrite(signal, |record| {
            record.change_workflow(|workflow| workflow.arrival = Some(arrival));
        });
        self.changed_queues.push(self.home(signal));
    }

    /// Ends `wait` with an event. A message becomes the wait's record. A signal stays a part of its own, and the wait's
    /// record names it.
    pub fn bind_event(&mut self, parent: RowId, event: NextEvent, wait: &Wait, now: WallTime) {
        let family = self.ensure_family(parent);
        let order = Order::new(self.take_sequences(parent, 1).start);
        let key = PartKey {
            kind: PartType::Message,
            name: wait.name.clone(),
        };

        let outcome = match &event.source {
            EventSource::Channel(_) => {
                self.read_message(parent, event.row, (family, key), order);
                event.row
            }
            EventSource::Signal(_) => {
                self.rewrite(event.row, |record| {
                    record
                        .change_workflow(|workflow| workflow.arrival.get_or_insert_default().has_won = true);
                });
                let record = Record::Value([0; 8]);
                self.add_record(self.home(parent), (family, key), record, [now; 2], Some(order))
            }
        };

        if matches!(wait.target, WaitFor::Select(_)) {
            self.rewrite(outcome, |record| {
                record.change_workflow(|workflow| workflow.selected = Some(event.source));
            });
        }
        self.rewrite(parent, Job::clear_receivers);
        self.changed_queues.push(self.home(parent));
    }
}

impl Job {
    fn arrival(&self) -> Option<Arrival> {
        self.workflow()?.arrival
    }

    /// Returns whether this record is a signal that has won a select.
    pub(super) fn has_won_select(&self) -> bool {
        self.arrival().is_some_and(|arrival| arrival.has_won)
    }
}
