//! Fair queues: the message groups of a standard queue are served in turn, so that a flood in one group does not starve
//! the others.
//!
//! The group with the fewest messages in flight comes first, and ties go to the least recently served group. Every
//! fourth message taken is the oldest message in the queue, so that no message starves. Queues whose messages have no
//! groups are not affected.

use types::{QueueId, Slot};

use crate::Partition;
use crate::messages::group::{Groups, Share};
use crate::messages::header::{Delivery, Header, NO_GROUP};
use crate::messages::slab::LineOwner;
use crate::queues::order::{GroupPriority, StandardOrder};

/// Every `OLDEST_EVERY`-th message taken is the oldest message in the queue, regardless of its group.
const OLDEST_EVERY: u8 = 4;

impl Partition {
    /// Returns the index of the group for a new message with the group `name`, creating the group if necessary. Returns
    /// [`NO_GROUP`] if the message needs no group.
    pub(crate) fn group_for(&mut self, id: QueueId, name: Option<&str>) -> u32 {
        let Some(queue) = self.queues.get_mut(&id) else {
            return NO_GROUP;
        };
        let named = name.filter(|name| !name.is_empty());
        let name = if queue.is_fifo() {
            name
        } else {
            queue.record.is_fair |= named.is_some();
            // Once a standard queue has groups, all messages without a group share one unnamed group.
            named.or(queue.record.is_fair.then_some(""))
        };
        let Some(name) = name else {
            return NO_GROUP;
        };

        let group = self.groups.find_or_insert(id, queue.record.generation, name);
        if self.groups.get(group).messages == 0 {
            self.groups.set_blocked(group, queue.blocks_group(name));
            if !queue.is_fifo() {
                // Rank a new group ahead of all groups that have been served, but behind earlier new groups.
                self.groups.get_mut(group).ticket = i64::MIN + self.serials.take_last_ticket();
            }
        }
        group
    }

    /// Adds a message to its group's [`Share`] (the group's counters and list of available messages).
    pub(crate) fn fair_enter(&mut self, slot: Slot, header: &Header) {
        let Self { slab, groups, .. } = self;
        let share = groups.share(header.group);
        share
            .line
            .clean(LineOwner::Group, slab, header.queue, u64::from(share.available));
        if header.delivery == Delivery::Available {
            share.line.push_fresh(header.sequence, slot);
        }
        self.change_share(header.queue, header.group, |share| {
            count(share, header.delivery, 1)
        });
    }

    /// Removes a message from the counters in its group's [`Share`].
    pub(crate) fn fair_leave(&mut self, header: &Header) {
        self.change_share(header.queue, header.group, |share| {
            count(share, header.delivery, -1)
        });
    }

    /// Updates a group's [`Share`] when a message changes its delivery state to `to`.
    pub(crate) fn fair_change(&mut self, slot: Slot, header: &Header, to: Delivery) {
        if to == Delivery::Available {
            let Self { slab, groups, .. } = self;
            groups
                .share(header.group)
                .line
                .push_returned(LineOwner::Group, slab, header.sequence, slot);
        }
        self.change_share(header.queue, header.group, |share| {
            count(share, header.delivery, -1);
            count(share, to, 1);
        });
    }

    /// Changes a group's [`Share`], and updates the group's position in the service order.
    fn change_share(&mut self, id: QueueId, group: u32, change: impl FnOnce(&mut Share)) {
        let Some(standard) = self.queues.get_mut(&id).and_then(|queue| queue.order.standard()) else {
            return;
        };

        unlist(standard, &self.groups, group);
        change(self.groups.share(group));
        list(standard, &self.groups, group);
    }

    /// Takes a group of a standard queue out of the service order, or puts it back.
    pub(crate) fn fair_block(&mut self, id: QueueId, group: u32, is_blocked: bool) {
        let Some(standard) = self.queues.get_mut(&id).and_then(|queue| queue.order.standard()) else {
            return;
        };

        unlist(standard, &self.groups, group);
        self.groups.set_blocked(group, is_blocked);
        list(standard, &self.groups, group);
    }

    /// Pops the next message in fair order, or the oldest message if the queue has no groups.
    pub(crate) fn pop_next(&mut self, id: QueueId) -> Option<Slot> {
        let queue = self.queues.get_mut(&id)?;
        let standard = queue.order.standard()?;
        if standard.groups.is_empty() {
            return standard.line.pop(LineOwner::Queue, &mut self.slab, id);
        }

        queue.record.takes = (queue.record.takes + 1) % OLDEST_EVERY;
        let first = standard.groups.first().copied();
        if queue.record.takes == 0 {
            let oldest = standard.line.pop(LineOwner::Queue, &mut self.slab, id)?;
            let group = self.slab.header(oldest).group;
            self.mark_served(id, group);
            return Some(oldest);
        }

        let group = first?.group;
        let slot = self
            .groups
            .share(group)
            .line
            .pop(LineOwner::Group, &mut self.slab, id)?;
        self.mark_served(id, group);
        Some(slot)
    }

    /// Works like [`Self::pop_next`], but skips groups that are blocked or have `most` messages in flight.
    ///
    /// The cost does not depend on the backlog of the skipped groups: at most three messages are inspected, because the
    /// first group in the service order has the fewest messages in flight, and a blocked group is not in that order.
    pub(crate) fn pop_next_below(&mut self, id: QueueId, most: u32) -> Option<Slot> {
        let queue = self.queues.get_mut(&id)?;
        let generation = queue.record.generation;
        let blocks_ungrouped = queue.blocks_group("");
        let takes = (queue.record.takes + 1) % OLDEST_EVERY;
        let standard = queue.order.standard()?;
        let first = standard.groups.first().map(|place| place.group);
        let oldest = standard.line.peek(LineOwner::Queue, &mut self.slab, id)?;
        let of_oldest = self.slab.header(oldest).group;

        let is_free = |group: &u32| {
            if self.groups.is_named(*group) {
                !self.groups.is_blocked(*group) && self.is_below_limit(*group, most)
            } else {
                !blocks_ungrouped
            }
        };
        let oldest_if_free = Some(of_oldest).filter(is_free);
        // Choose the group to serve. Messages sent before the queue had groups are in no group's list, but are older
        // than all other messages, so `oldest` finds them.
        let group = oldest_if_free
            .filter(|_| takes == 0)
            .or(first.filter(is_free))
            .or(oldest_if_free)
            .or_else(|| self.groups.find(id, generation, "").filter(is_free))?;

        let queue = self.queues.get_mut(&id)?;
        let slot = if group == of_oldest {
            queue
                .order
                .standard()?
                .line
                .pop(LineOwner::Queue, &mut self.slab, id)
        } else {
            self.groups
                .share(group)
                .line
                .pop(LineOwner::Group, &mut self.slab, id)
        }?;

        queue.record.takes = takes;
        self.mark_served(id, group);
        Some(slot)
    }

    /// Returns whether a group of a standard queue has fewer than `most` running messages. Messages without a group
    /// have no limit.
    pub(crate) fn is_below_limit(&self, group: u32, most: u32) -> bool {
        !self.groups.is_named(group) || self.groups.share_counts(group).1 < most
    }

    /// Puts a popped but still available message back into the lists of available messages of its standard queue and
    /// its group.
    pub(crate) fn put_back(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        debug_assert_eq!(
            header.delivery,
            Delivery::Available,
            "only an available message stands in a line"
        );

        let Self {
            queues, slab, groups, ..
        } = self;
        let queue = queues.get_mut(&header.queue);
        let Some(standard) = queue.and_then(|queue| queue.order.standard()) else {
            return;
        };
        standard
            .line
            .push_returned(LineOwner::Queue, slab, header.sequence, slot);
        if header.group != NO_GROUP {
            groups
                .share(header.group)
                .line
                .push_returned(LineOwner::Group, slab, header.sequence, slot);
        }
    }

    /// Marks a group as served, which moves it behind the other groups with the same number of messages in flight.
    fn mark_served(&mut self, id: QueueId, group: u32) {
        if group == NO_GROUP {
            return;
        }
        let ticket = self.serials.take_last_ticket();
        let queue = self.queues.get_mut(&id);
        let Some(standard) = queue.and_then(|queue| queue.order.standard()) else {
            return;
        };

        let old = self.groups.get(group).ticket;
        let in_flight = self.groups.share(group).in_flight;
        if standard.groups.remove(&GroupPriority {
            in_flight,
            ticket: old,
            group,
        }) {
            standard.groups.insert(GroupPriority {
                in_flight,
                ticket,
                group,
            });
        }
        self.groups.get_mut(group).ticket = ticket;
    }
}

/// Returns the position of a group in the service order, and the number of its available messages.
fn priority(groups: &Groups, group: u32) -> (GroupPriority, u64) {
    let (available, in_flight) = groups.share_counts(group);
    let ticket = groups.get(group).ticket;
    (
        GroupPriority {
            in_flight,
            ticket,
            group,
        },
        available.into(),
    )
}

/// Adds a group to the service order and the counters of its queue.
fn list(standard: &mut StandardOrder, groups: &Groups, group: u32) {
    let (priority, available) = priority(groups, group);
    let named = if groups.is_named(group) { available } else { 0 };
    standard.in_named_groups += named;
    if groups.is_blocked(group) {
        standard.in_blocked_groups += named;
    } else if available > 0 {
        standard.groups.insert(priority);
    }
}

/// Reverses [`list`].
fn unlist(standard: &mut StandardOrder, groups: &Groups, group: u32) {
    let (priority, available) = priority(groups, group);
    let named = if groups.is_named(group) { available } else { 0 };
    standard.in_named_groups -= named;
    if groups.is_blocked(group) {
        standard.in_blocked_groups -= named;
    } else if available > 0 {
        standard.groups.remove(&priority);
    }
}

fn count(share: &mut Share, delivery: Delivery, by: i32) {
    match delivery {
        Delivery::Delayed => {}
        Delivery::Available => share.available = share.available.wrapping_add_signed(by),
        Delivery::InFlight => share.in_flight = share.in_flight.wrapping_add_signed(by),
    }
}
