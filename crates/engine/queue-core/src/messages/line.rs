//! A "line": the available messages of a standard queue or of one of its message groups, oldest first.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use types::{QueueId, Sequence, Slot};

use super::header::{Delivery, Header};
use super::slab::{LineOwner, Slab};
use crate::base::chunked::ChunkedDeque;

/// A list element that refers to a message. Packed, because every message is in two lists.
#[derive(Debug, Clone, Copy)]
#[repr(C, packed(4))]
pub(crate) struct Entry {
    pub(crate) sequence: Sequence,
    pub(crate) slot: Slot,
}

/// The available messages, in sequence order. Stale entries, which no longer match an available message, are skipped.
#[derive(Debug, Default, Clone)]
pub(crate) struct Line {
    /// Messages that were available as soon as they were added, in sequence order.
    fresh: ChunkedDeque<Entry>,
    /// Min-heap of messages that became available later, after a delay or lease ended.
    returned: BinaryHeap<Reverse<(Sequence, Slot)>>,
}

impl Line {
    /// Adds the newest message, which is available immediately.
    pub(crate) fn push_fresh(&mut self, sequence: Sequence, slot: Slot) {
        self.fresh.push_back(Entry { sequence, slot });
    }

    /// Adds a message that became available again, or whose delay has ended.
    pub(crate) fn push_returned(
        &mut self,
        owner: LineOwner,
        slab: &mut Slab,
        sequence: Sequence,
        slot: Slot,
    ) {
        if !slab.mark_returned(slot, owner, true) {
            self.returned.push(Reverse((sequence, slot)));
        }
    }

    /// Removes stale entries from the lists if they clearly outnumber the `available` messages.
    pub(crate) fn clean(&mut self, owner: LineOwner, slab: &mut Slab, queue: QueueId, available: u64) {
        let is_long = |len: usize| len as u64 > 2 * available + owner.clean_floor();
        if is_long(self.fresh.len()) || is_long(self.returned.len()) {
            self.compact(owner, slab, queue);
        }
    }

    /// Removes all stale entries, and frees their memory.
    pub(crate) fn compact(&mut self, owner: LineOwner, slab: &mut Slab, queue: QueueId) {
        self.fresh
            .retain(|entry| is_available(slab.find(queue, entry.sequence, entry.slot)));
        self.returned.retain(|Reverse((sequence, slot))| {
            let header = slab.find(queue, *sequence, *slot);
            let is_there = header.is_some();
            let stays = is_available(header);
            if is_there && !stays {
                slab.mark_returned(*slot, owner, false);
            }
            stays
        });
        self.returned.shrink_to_fit();
    }

    /// Returns the bytes that are allocated.
    pub(crate) fn memory_bytes(&self) -> usize {
        let returned = self.returned.capacity() * size_of::<Reverse<(Sequence, Slot)>>();
        self.fresh.memory_bytes() + returned
    }

    /// Takes the oldest available message.
    pub(crate) fn pop(&mut self, owner: LineOwner, slab: &mut Slab, queue: QueueId) -> Option<Slot> {
        match self.first(owner, slab, queue)? {
            OldestList::Fresh(slot) => {
                self.fresh.pop_front();
                Some(slot)
            }
            OldestList::Returned(slot) => {
                self.returned.pop();
                slab.mark_returned(slot, owner, false);
                Some(slot)
            }
        }
    }

    /// Returns the oldest available message without removing it.
    pub(crate) fn peek(&mut self, owner: LineOwner, slab: &mut Slab, queue: QueueId) -> Option<Slot> {
        match self.first(owner, slab, queue)? {
            OldestList::Fresh(slot) | OldestList::Returned(slot) => Some(slot),
        }
    }

    /// Returns the oldest available message that was never delayed or received, without removing it.
    pub(crate) fn peek_fresh(&mut self, slab: &Slab, queue: QueueId) -> Option<Slot> {
        self.drop_stale_fresh(slab, queue);
        self.fresh.front().map(|entry| entry.slot)
    }

    #[inline]
    fn drop_stale_fresh(&mut self, slab: &Slab, queue: QueueId) {
        while let Some(Entry { sequence, slot }) = self.fresh.front().copied() {
            if is_available(slab.find(queue, sequence, slot)) {
                break;
            }
            self.fresh.pop_front();
        }
    }

    fn first(&mut self, owner: LineOwner, slab: &mut Slab, queue: QueueId) -> Option<OldestList> {
        self.drop_stale_fresh(slab, queue);

        while let Some(Reverse((sequence, slot))) = self.returned.peek().copied() {
            let header = slab.find(queue, sequence, slot);
            if is_available(header) {
                break;
            }
            if header.is_some() {
                slab.mark_returned(slot, owner, false);
            }
            self.returned.pop();
        }

        let fresh = self.fresh.front().map(|entry| (entry.sequence, entry.slot));
        let returned = self.returned.peek().map(|entry| entry.0);
        match (fresh, returned) {
            (Some((fresh, slot)), returned) if returned.is_none_or(|(sequence, _)| fresh < sequence) => {
                Some(OldestList::Fresh(slot))
            }
            (_, Some((_, slot))) => Some(OldestList::Returned(slot)),
            (_, None) => None,
        }
    }
}

/// Identifies the list (`fresh` or `returned`) that holds the oldest available message, and that message's slot.
enum OldestList {
    Fresh(Slot),
    Returned(Slot),
}

fn is_available(header: Option<&Header>) -> bool {
    header.is_some_and(|header| header.delivery == Delivery::Available)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(n: u64) -> Header {
        Header {
            sequence: Sequence(n),
            queue: QueueId(1),
            ..Header::FREE
        }
    }

    #[test]
    fn entries_of_removed_messages_do_not_accumulate() {
        for owner in [LineOwner::Queue, LineOwner::Group] {
            let mut slab = Slab::default();
            let mut line = Line::default();
            let stays = slab.insert(message(1));
            line.push_fresh(Sequence(1), stays);
            for n in 2..50_000 {
                line.clean(owner, &mut slab, QueueId(1), 2);
                let slot = slab.insert(message(n));
                line.push_fresh(Sequence(n), slot);
                line.push_returned(owner, &mut slab, Sequence(n), slot);
                // It expires, or a receive takes it off another line.
                slab.release(slot);
            }
            let most = usize::try_from(owner.clean_floor()).unwrap() + 5;
            assert!(line.fresh.len() <= most, "{owner:?}: {}", line.fresh.len());
            assert!(line.returned.len() <= most, "{owner:?}: {}", line.returned.len());
            assert_eq!(line.pop(owner, &mut slab, QueueId(1)), Some(stays));
            assert_eq!(line.pop(owner, &mut slab, QueueId(1)), None);
        }
    }

    #[test]
    fn a_message_whose_entry_was_cleaned_away_can_enter_again() {
        let mut slab = Slab::default();
        let mut line = Line::default();
        let slots: Vec<Slot> = (1..100).map(|n| slab.insert(message(n))).collect();
        for slot in &slots {
            let sequence = slab.header(*slot).sequence;
            line.push_returned(LineOwner::Group, &mut slab, sequence, *slot);
            slab.header_mut(*slot).delivery = Delivery::InFlight;
        }
        line.clean(LineOwner::Group, &mut slab, QueueId(1), 0);
        assert!(line.returned.is_empty());
        let last = *slots.last().unwrap();
        slab.header_mut(last).delivery = Delivery::Available;
        let sequence = slab.header(last).sequence;
        line.push_returned(LineOwner::Group, &mut slab, sequence, last);
        assert_eq!(line.pop(LineOwner::Group, &mut slab, QueueId(1)), Some(last));
    }
}
