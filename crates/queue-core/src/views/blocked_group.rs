//! Finds the FIFO message group that has waited longest behind a message in flight. It is for operators, and changes nothing.

use std::sync::Arc;
use std::time::Duration;

use types::{QueueId, Sequence, Slot, Timestamp};

use crate::messages::header::Delivery;
use crate::messages::slab::NO_SLOT;
use crate::{Page, Partition};

/// How many of a queue's oldest messages are looked at. One that has blocked its group for long is among the oldest.
const OLDEST_MAX: usize = 128;

/// A message group whose visible messages cannot be received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockedGroup {
    /// Its name.
    pub group: Arc<str>,
    /// The message that blocks it.
    pub sequence: Sequence,
    /// How many messages wait behind those in flight.
    pub waiting: u64,
    /// Since when one has waited for that message.
    pub since: Timestamp,
}

impl Partition {
    pub(crate) fn blocked_group(&self, id: QueueId) -> Option<BlockedGroup> {
        let queue = self.queue(id).filter(|queue| queue.is_fifo())?;
        if queue.counters.in_flight == 0 || queue.counters.visible == 0 {
            return None;
        }
        let oldest = queue.entries(Page::After(Sequence(0)), OLDEST_MAX)?;
        let blocked = oldest
            .into_iter()
            .filter_map(|(sequence, slot)| self.blocked_by(id, sequence, slot));
        blocked.min_by_key(|blocked| blocked.since)
    }

    fn blocked_by(&self, id: QueueId, sequence: Sequence, slot: Slot) -> Option<BlockedGroup> {
        let head = self.slab.find(id, sequence, slot)?;
        if head.delivery != Delivery::InFlight || self.groups.head(head.group) != Some(slot) {
            return None;
        }
        let next = |slot: &Slot| Some(Slot(self.slab.links(*slot).next)).filter(|next| next.0 != NO_SLOT);
        let members = std::iter::successors(Some(slot), next).map(|slot| self.slab.header(slot));
        let mut members = (0_u64..).zip(members).take(OLDEST_MAX);
        let (in_flight, first) = members.find(|(_, header)| header.delivery != Delivery::InFlight)?;
        let group = self.groups.get(head.group);
        (first.delivery == Delivery::Available).then(|| BlockedGroup {
            group: Arc::clone(&group.name),
            sequence,
            waiting: u64::from(group.messages).saturating_sub(in_flight),
            since: self.first_leased(slot).max(first.age_from),
        })
    }

    /// Returns when a message was first received. One that fails again and again always has a young lease.
    fn first_leased(&self, slot: Slot) -> Timestamp {
        let history = self.slab.history(slot);
        if history.receives_here <= 1 {
            return history.leased_at;
        }
        let millis = self
            .wall
            .as_millis()
            .saturating_sub(history.first_received.as_millis());
        history
            .leased_at
            .min(self.clock.minus(Duration::from_millis(millis)))
    }
}
