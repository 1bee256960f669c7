//! FIFO queues: message groups are served one after another, each in send order.
//!
//! A group can be served while its first message is available, unless a rate or a hold blocks the group. Such a group has a ticket (its position in the service
//! order), and the group with the lowest ticket is served first.

use types::QueueId;

use crate::messages::group::Groups;
use crate::messages::header::Delivery;
use crate::{Effect, Partition, legacy};

impl Partition {
    /// Sets the timer of the first delayed message of a FIFO queue. Each later message gets its timer when it becomes
    /// the first.
    pub(crate) fn time_first_delay(&mut self, id: QueueId) {
        let fifo = self.queues.get_mut(&id).and_then(|queue| queue.order.fifo());
        let first = fifo.and_then(|fifo| fifo.first_delayed(&self.slab, id));
        // Below level 11, every delayed message has a timer already.
        if let Some(slot) = first
            && self.level >= legacy::LEVEL_11
        {
            self.set_timer(slot, self.hidden_until(slot));
        }
    }

    /// Adds a group to the service order if the group can be served, and removes it if not.
    pub(crate) fn refresh_group(&mut self, index: u32) {
        let is_servable = self.is_servable(index);
        let has_ticket = self.groups.get(index).ticket != 0;
        match (is_servable, has_ticket) {
            (true, false) => {
                let ticket = self.serials.take_last_ticket();
                self.set_ticket(index, ticket);
                self.effects.push(Effect::Available(self.groups.get(index).queue));
            }
            (false, true) => self.set_ticket(index, 0),
            (true, true) | (false, false) => {}
        }
    }

    fn is_servable(&self, index: u32) -> bool {
        let head = self.groups.head(index);
        head.is_some_and(|slot| self.slab.header(slot).delivery == Delivery::Available)
            && !self.groups.is_blocked(index)
    }

    /// Returns the group that is next in turn, with its ticket.
    pub(crate) fn next_group(&mut self, id: QueueId) -> Option<(i64, u32)> {
        let fifo = self.queues.get_mut(&id)?.order.fifo()?;
        fifo.ready
            .first_key_value()
            .map(|(ticket, group)| (*ticket, *group))
    }

    /// Moves a servable group to the front of the service order.
    pub(crate) fn put_group_first(&mut self, index: u32) {
        if self.groups.get(index).ticket != 0 {
            let ticket = self.serials.take_first_ticket();
            self.set_ticket(index, ticket);
        }
    }

    /// Sets a group's position in the service order. Ticket 0 removes the group from the order.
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
