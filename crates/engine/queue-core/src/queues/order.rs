//! The order in which a queue serves its messages. Its rules are in `rules/queues`.

use std::collections::{BTreeMap, BTreeSet};

use types::{QueueId, Sequence, Slot};

use crate::base::chunked::ChunkedDeque;
use crate::messages::header::Delivery;
use crate::messages::line::{Entry, Line};
use crate::messages::slab::Slab;

/// The structures that determine the order in which a queue serves messages.
#[derive(Debug, Clone)]
pub(crate) enum Order {
    /// Oldest message first. If messages have groups, the groups take turns.
    Standard(StandardOrder),
    /// Group by group, and within a group in the order of sending.
    Fifo(Fifo),
}

impl Order {
    /// Returns the order of a queue without messages.
    pub(crate) fn new(is_fifo: bool) -> Self {
        if is_fifo {
            Self::Fifo(Fifo::default())
        } else {
            Self::Standard(StandardOrder::default())
        }
    }

    /// Returns the order of a standard queue.
    pub(crate) fn standard(&mut self) -> Option<&mut StandardOrder> {
        match self {
            Self::Standard(standard) => Some(standard),
            Self::Fifo(_) => None,
        }
    }

    /// Returns the order of a FIFO queue.
    pub(crate) fn fifo(&mut self) -> Option<&mut Fifo> {
        match self {
            Self::Standard(_) => None,
            Self::Fifo(fifo) => Some(fifo),
        }
    }

    /// Returns the bytes allocated by the lists of messages.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Standard(standard) => standard.line.memory_bytes(),
            Self::Fifo(fifo) => fifo.delays.memory_bytes(),
        }
    }
}

/// The sort key of a message group in a standard queue's serving order: the group with the fewest messages in flight
/// comes first, then the least recently served group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupPriority {
    pub(crate) in_flight: u32,
    pub(crate) ticket: i64,
    pub(crate) group: u32,
}

/// The order of a standard queue.
#[derive(Debug, Default, Clone)]
pub(crate) struct StandardOrder {
    /// The available messages.
    pub(crate) line: Line,
    /// Groups that have available messages, in the order in which they are to be served.
    pub(crate) groups: BTreeSet<GroupPriority>,
    /// Number of available messages whose sender named a group. The per-group limit applies only to these messages.
    pub(crate) in_named_groups: u64,
    /// The part of `in_named_groups` that is in blocked groups. Those groups are not in `groups`.
    pub(crate) in_blocked_groups: u64,
}

/// The order of a FIFO queue.
#[derive(Debug, Default, Clone)]
pub(crate) struct Fifo {
    /// Indexes of the groups that can be served, keyed by ticket (position in the serving order).
    pub(crate) ready: BTreeMap<i64, u32>,
    /// The messages that may still be delayed, in the order of sending.
    pub(crate) delays: ChunkedDeque<Entry>,
}

impl Fifo {
    /// Adds the newest message, which is delayed.
    pub(crate) fn push_delay(&mut self, sequence: Sequence, slot: Slot) {
        self.delays.push_back(Entry { sequence, slot });
    }

    /// Returns the delayed messages of the queue `id`, in the order of sending.
    pub(crate) fn delayed(&self, slab: &Slab, id: QueueId) -> impl Iterator<Item = Slot> {
        let delayed = self
            .delays
            .iter()
            .filter(move |entry| is_delayed(slab, id, **entry));
        delayed.map(|entry| entry.slot)
    }

    /// Returns the oldest delayed message, and drops the stale entries before it.
    pub(crate) fn first_delayed(&mut self, slab: &Slab, id: QueueId) -> Option<Slot> {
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
