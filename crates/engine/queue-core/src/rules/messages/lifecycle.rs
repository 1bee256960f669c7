//! The state transitions of one message (insert, show, hide, move and remove), with the matching updates to its queue's
//! counters and lists.

use types::{LeaseToken, QueueId, Slot, Timestamp};

use crate::messages::header::{ANSWERED, Delivery, Header, NO_GROUP, RENEWED, RetentionState};
use crate::messages::history::History;
use crate::messages::timers::Lapse;
use crate::{Effect, Partition, Queue, legacy};

/// The group name assigned to messages that move into a FIFO queue without a group. The name contains a space, so no
/// sender can use it.
pub const STAND_IN_GROUP: &str = "no group";

impl Partition {
    /// Adds a message to its queue's lists and timers, according to its header. `visible_at` is used only if the
    /// message is hidden.
    pub(crate) fn insert(&mut self, header: Header, visible_at: Timestamp) -> Slot {
        let slot = self.slab.insert(header);
        self.enter(slot);
        if header.delivery != Delivery::Available {
            self.hidden += 1;
            self.slab.history_mut(slot).visible_at = visible_at;
            self.time_new(slot, visible_at);
        }
        slot
    }

    /// Sets the timer of a hidden message that has just entered its queue.
    ///
    /// In a FIFO queue only the first delayed message has a timer. Otherwise a change of the queue's delay would have
    /// to move every timer.
    pub(crate) fn time_new(&mut self, slot: Slot, at: Timestamp) {
        let header = self.slab.header(slot);
        let follows = header.delivery == Delivery::Delayed && self.queues[&header.queue].is_fifo();
        // Below level 11, every delayed message has a timer.
        if follows && self.level >= legacy::LEVEL_11 {
            self.time_first_delay(header.queue);
        } else {
            self.set_timer(slot, at);
        }
    }

    /// Adds a message to the counters and lists of its queue, without setting its delay or lease timer. The slot must
    /// not be in any list.
    fn enter(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        let queue = self
            .queues
            .get_mut(&header.queue)
            .expect("the caller found the queue");
        self.accounts
            .add(queue, &header, self.groups.is_named(header.group));
        queue.push_age(&self.slab, header.age_from, header.sequence, slot);
        queue.count_origin(self.slab.history(slot), 1);
        if header.group != NO_GROUP {
            self.groups.get_mut(header.group).messages += 1;
        }

        self.enter_order(slot, &header);
        self.offer(&header, header.delivery);
        self.schedule_expiry(header.queue);
    }

    /// Sets the time at which a message's delay or lease ends, and sets a timer for that time.
    pub(crate) fn schedule(&mut self, slot: Slot, visible_at: Timestamp) {
        self.slab.history_mut(slot).visible_at = visible_at;
        self.set_timer(slot, visible_at);
    }

    /// Sets a message's timer to `at`, unless the message already has an earlier timer.
    pub(crate) fn set_timer(&mut self, slot: Slot, at: Timestamp) {
        let header = self.slab.header(slot);
        let lapse = Lapse {
            queue: header.queue,
            sequence: header.sequence,
            slot,
        };
        let history = self.slab.history_mut(slot);
        if at < history.timer_at {
            history.timer_at = at;
            let lane = self.lane(self.queues[&lapse.queue].key().tenant);
            self.timers.lapses.push(lane, at, lapse);
        }
    }

    /// Returns when the delay or lease of a hidden message ends.
    pub(crate) fn hidden_until(&self, slot: Slot) -> Timestamp {
        let header = self.slab.header(slot);
        let history = self.slab.history(slot);
        let queue = self.queues.get(&header.queue);
        queue.map_or(history.visible_at, |queue| {
            queue.record.hidden_until(self.level, header, history)
        })
    }

    /// Makes a delayed or in-flight message available.
    pub(crate) fn show(&mut self, slot: Slot) {
        debug_assert_ne!(
            self.slab.header(slot).delivery,
            Delivery::Available,
            "only a hidden message is shown"
        );
        self.change_delivery(slot, Delivery::Available);
    }

    /// Marks a message as in flight, and hides it until `visible_at`.
    pub(crate) fn hide(&mut self, slot: Slot, visible_at: Timestamp) {
        self.hide_as(slot, Delivery::InFlight, visible_at);
    }

    pub(crate) fn hide_as(&mut self, slot: Slot, to: Delivery, visible_at: Timestamp) {
        if self.slab.header(slot).delivery != to {
            self.change_delivery(slot, to);
        }
        self.schedule(slot, visible_at);
    }

    fn change_delivery(&mut self, slot: Slot, to: Delivery) {
        let header = *self.slab.header(slot);
        self.note_hold_by(&header);
        let changed = self.slab.header_mut(slot);
        changed.delivery = to;
        changed.marks &= !(ANSWERED | RENEWED);

        let queue = self
            .queues
            .get_mut(&header.queue)
            .expect("a live message has a queue");
        let was_at_limit = queue.is_at_limit();
        self.accounts.change(queue, header.delivery, to);
        self.hidden += usize::from(to != Delivery::Available);
        self.hidden -= usize::from(header.delivery != Delivery::Available);
        if was_at_limit && !queue.is_at_limit() {
            self.effects.push(Effect::Available(header.queue));
        }
        if queue.needs_end_flight(&header) {
            self.end_flight(slot);
        }

        self.change_order(slot, &header, to);
        if header.is_job {
            self.list_hook(slot);
            self.update_aging(slot);
        }
        if header.delivery == Delivery::Delayed {
            self.uncount_scheduled(slot);
            self.time_first_delay(header.queue);
        }
    }

    /// Removes a live message, for example because it was deleted or has expired.
    pub(crate) fn remove(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        self.leave(slot);
        self.free(slot);
        if header.delivery == Delivery::Delayed {
            self.time_first_delay(header.queue);
        }
    }

    /// Takes a live message out of the counters and lists of its queue.
    fn leave(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        self.note_hold_by(&header);
        self.shrink_lists(&header);
        if header.delivery == Delivery::Delayed {
            self.uncount_scheduled(slot);
        }

        let queue = self
            .queues
            .get_mut(&header.queue)
            .expect("a live message has a queue");
        let was_at_limit = queue.is_at_limit();
        self.accounts
            .remove(queue, &header, self.groups.is_named(header.group));
        if was_at_limit && !queue.is_at_limit() {
            self.effects.push(Effect::Available(header.queue));
        }

        queue.count_origin(self.slab.history(slot), -1);
        queue.due_hooks.remove(&(header.sequence, slot));
        if let Some(moving) = &mut queue.record.moving {
            moving.left(header.sequence);
            queue.selected.remove(&header.sequence);
        }

        // An ungrouped message of a standard queue needs no removal from the serving order, because stale entries are
        // skipped later.
        let is_listed = queue.is_fifo() || header.group != NO_GROUP;
        if queue.needs_end_flight(&header) {
            self.end_flight(slot);
        }
        self.hidden -= usize::from(header.delivery != Delivery::Available);
        if is_listed {
            self.leave_order(slot, &header);
        }
    }

    /// Frees the slot of a message that was already removed from all lists.
    pub(crate) fn free(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        if header.is_job {
            self.discard_job(slot, "purged");
        }
        if header.group != NO_GROUP {
            self.groups.release(header.group);
        }
        self.catalog.release_origin(self.slab.history(slot).origin);
        self.slab.release(slot);

        self.effects.push(Effect::Freed {
            slot,
            content_bytes: header.content_bytes,
        });
    }

    /// Moves a message to the end of a dead-letter queue. The content, the timestamps and the receive count that
    /// clients see are kept. The age is kept too, unless the message is a job, comes from a webhook, or either
    /// queue is FIFO.
    pub(crate) fn dead_letter(&mut self, slot: Slot, target: QueueId) {
        let old = *self.slab.header(slot);
        let old_origin = self.slab.history(slot).origin;
        let is_from_webhook = self.follows_webhook_rules(old.queue);
        let source = self
            .queues
            .get_mut(&old.queue)
            .expect("a live message has a queue");
        source.totals.dead_lettered += 1;
        self.catalog.retain_origin(old.queue, source.key());

        let mut is_fifo = source.is_fifo();
        let clock = self.clock;
        self.effects.push(Effect::DeadLettered { from: old.queue });
        if let Some(target) = self.queues.get_mut(&target) {
            target.totals.count_dead_letter(clock);
            is_fifo |= target.is_fifo();
        }

        self.transfer(slot, target, |header, history| {
            history.origin = old.queue;
            // Restart a job's age. Below feature level 15 quarantined jobs can expire, and the job must get a full
            // retention period in the dead-letter queue.
            if is_fifo || header.is_job || is_from_webhook {
                header.age_from = clock;
            }
        });
        self.catalog.release_origin(old_origin);
    }

    /// Returns whether the types of two queues allow a message to move between them.
    pub(crate) fn may_transfer(&self, source: &Queue, target: &Queue) -> bool {
        // From level 21 on, the types may differ. Only a server that stands in for an SQS emulator accepts such a
        // redrive policy.
        source.is_fifo() == target.is_fifo() || self.level >= legacy::LEVEL_21
    }

    /// Returns the group that a message with the group `name` (if any) joins in `target`, whose queue type may differ.
    pub(crate) fn group_after_move(&mut self, target: QueueId, name: Option<&str>) -> u32 {
        let name = match (name, self.queues[&target].is_fifo()) {
            (None | Some(""), true) => Some(STAND_IN_GROUP),
            (Some(STAND_IN_GROUP), false) => None,
            (name, _) => name,
        };
        if self.queues[&target].is_internal() {
            return self.internal_group(target, name);
        }
        self.group_for(target, name)
    }

    /// Returns the group of a message in an internal queue, where a group is only a name.
    pub(crate) fn internal_group(&mut self, id: QueueId, name: Option<&str>) -> u32 {
        let generation = self.queues[&id].record.generation;
        let named = name.filter(|name| !name.is_empty());
        named.map_or(NO_GROUP, |name| self.groups.find_or_insert(id, generation, name))
    }

    /// Moves a message to the end of another queue, where it is available immediately. `change` makes any further
    /// changes to the header and history.
    pub(crate) fn transfer(
        &mut self,
        slot: Slot,
        target: QueueId,
        change: impl FnOnce(&mut Header, &mut History),
    ) {
        if self.slab.header(slot).is_job {
            self.move_job(slot, target);
        }
        self.mark_as_used(target);

        let old = *self.slab.header(slot);
        self.leave(slot);

        let queue = self.queues.get_mut(&target).expect("the caller found the queue");
        let sequence = queue.take_sequence();
        let name = (old.group != NO_GROUP).then(|| self.groups.get(old.group).name.clone());
        let group = self.group_after_move(target, name.as_deref());

        self.slab.unlist(slot);
        let mut history = *self.slab.history(slot);
        history.receives_here = 0;
        history.token = LeaseToken(0);
        history.drop_cause.take_if(|_| target != old.queue);
        let header = self.slab.header_mut(slot);
        header.queue = target;
        header.sequence = sequence;
        header.group = group;
        header.delivery = Delivery::Available;
        header.aging = RetentionState::Steady;
        change(header, &mut history);
        *self.slab.history_mut(slot) = history;

        self.enter(slot);
        if old.is_job {
            self.update_aging(slot);
        }

        // Release the old group last: a queue can be its own dead-letter queue, and the old and new group are then the
        // same.
        if old.group != NO_GROUP {
            self.groups.release(old.group);
        }
        if old.delivery == Delivery::Delayed {
            self.time_first_delay(old.queue);
        }
        if old.is_job {
            self.keep_quarantined(slot);
        }
    }
}
