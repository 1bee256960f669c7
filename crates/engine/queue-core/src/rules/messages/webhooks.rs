//! The rules in which a webhook's queue differs from other queues, from feature level 26 on.

use types::{QueueId, Slot};

use crate::messages::header::Delivery;
use crate::{Partition, legacy};

impl Partition {
    /// Returns whether the rules of this module apply to a queue.
    pub(crate) fn follows_webhook_rules(&self, id: QueueId) -> bool {
        let queue = &self.queues[&id];
        self.level >= legacy::LEVEL_26 && !queue.is_fifo() && queue.is_webhook()
    }

    /// Hides a plain message until its next attempt. A webhook's message is delayed and not in flight meanwhile, so that
    /// a failing endpoint does not use up the account's quota of messages in flight.
    pub(crate) fn hide_until_retry(&mut self, slot: Slot, seconds: u32) {
        let state = if self.follows_webhook_rules(self.slab.header(slot).queue) {
            Delivery::Delayed
        } else {
            Delivery::InFlight
        };
        self.hide_as(slot, state, self.ends_after(seconds));
    }

    /// Returns the dead-letter queue that takes the expired messages of a queue. Only a webhook's queue has one.
    pub(crate) fn expiry_target(&self, id: QueueId) -> Option<QueueId> {
        if self.follows_webhook_rules(id) {
            self.quarantine_of(id)
        } else {
            None
        }
    }
}
