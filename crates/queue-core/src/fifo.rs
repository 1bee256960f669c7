//! FIFO queues: message groups are served one after another, each in the order in which its messages were sent.
//!
//! A group can be served while its first message is available. It has a ticket then, and the lowest ticket is served first.

use std::collections::BTreeMap;

use types::{QueueId, Sequence, Slot};

use crate::agreement::BOUNDED_LEVEL;
use crate::chunked::ChunkedDeque;
use crate::group::Groups;
use crate::header::Delivery;
use crate::line::Entry;
use crate::slab::Slab;
use crate::{Effect, Partition};

/// The order of a FIFO queue.
#[derive(Debug, Default, Clone)]
pub(crate) struct Fifo {
    /// Groups that can be served, by ticket.
    pub(crate) ready: BTreeMap<i64, u32>,
    /// The messages whose delay may still run, in the order in which they were sent.
    pub(crate) delays: ChunkedDeque<Entry>,
}

impl Fifo {
    /// Enters a message whose delay runs; it is the newest.
    pub(crate) fn push_delay(&mut self, sequence: Sequence, slot: Slot) {
        self.delays.push_back(Entry { sequence, slot });
    }

    /// Returns the messages whose delay still runs, in the order in which they were sent; `id` is the queue.
    pub(crate) fn delayed(&self, slab: &Slab, id: QueueId) -> impl Iterator<Item = Slot> {
        let delayed = self
            .delays
            .iter()
            .filter(move |entry| is_delayed(slab, id, **entry));
        delayed.map(|entry| entry.slot)
    }

    /// Returns the first of them.
    fn first_delayed(&mut self, slab: &Slab, id: QueueId) -> Option<Slot> {
        while let Some(entry) = self.delays.front().copied() {
            if is_delayed(slab, id, entry) {
                return Some(entry.slot);
            }
            self.delays.pop_front();
        }
        None
    }
}

fn is_delayed(slab: &Slab, id: QueueId, entry: Entry) -> bool {
    let header = slab.find(id, entry.sequence, entry.slot);
    header.is_some_and(|header| header.delivery == Delivery::Delayed)
}

impl Partition {
    /// Sets the timer of the first message of a FIFO queue whose delay runs. The others follow it, one after another.
    pub(crate) fn time_first_delay(&mut self, id: QueueId) {
        let fifo = self.queues.get_mut(&id).and_then(|queue| queue.order.fifo());
        let first = fifo.and_then(|fifo| fifo.first_delayed(&self.slab, id));
        if let Some(slot) = first.filter(|_| self.level >= BOUNDED_LEVEL) {
            self.set_timer(slot, self.hidden_until(slot));
        }
    }

    /// Gives a group a place in the order of service if it can be served and has none, or takes it away.
    pub(crate) fn refresh_group(&mut self, index: u32) {
        let is_servable = self.is_servable(index);
        let has_ticket = self.groups.get(index).ticket != 0;
        match (is_servable, has_ticket) {
            (true, false) => {
                self.last_ticket += 1;
                self.set_ticket(index, self.last_ticket);
                self.effects.push(Effect::Available(self.groups.get(index).queue));
            }
            (false, true) => self.set_ticket(index, 0),
            (true, true) | (false, false) => {}
        }
    }

    fn is_servable(&self, index: u32) -> bool {
        let head = self.groups.head(index);
        head.is_some_and(|slot| self.slab.header(slot).delivery == Delivery::Available)
    }

    /// Returns the group that is next in turn, with its ticket.
    pub(crate) fn next_group(&mut self, id: QueueId) -> Option<(i64, u32)> {
        let fifo = self.queues.get_mut(&id)?.order.fifo()?;
        fifo.ready
            .first_key_value()
            .map(|(ticket, group)| (*ticket, *group))
    }

    /// Moves a servable group to the head of the order of service.
    pub(crate) fn put_group_first(&mut self, index: u32) {
        if self.groups.get(index).ticket != 0 {
            self.first_ticket -= 1;
            self.set_ticket(index, self.first_ticket);
        }
    }

    /// Changes a group's place in the order of service; 0 takes it out.
    pub(crate) fn set_ticket(&mut self, index: u32, ticket: i64) {
        let Self { groups, queues, .. } = self;
        let group = Groups::get_mut(groups, index);
        let queue = queues.get_mut(&group.queue).expect("a live group has a queue");
        let Some(fifo) = queue.order.fifo() else {
            return;
        };
        if group.ticket != 0 {
            fifo.ready.remove(&group.ticket);
        }
        group.ticket = ticket;
        if ticket != 0 {
            fifo.ready.insert(ticket, index);
            queue
                .record
                .moving
                .iter_mut()
                .for_each(|moving| moving.enters(ticket));
        }
    }
}
