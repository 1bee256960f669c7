//! Message groups: the messages of each group, and the order in which groups are served.
//!
//! In a FIFO queue, a group keeps its messages in a linked list, ordered by sequence number. The group can be served
//! when its first message is available, and a receive then takes messages up to the first unavailable one. Groups are
//! served in the order of their tickets (position numbers), and a group that becomes servable gets a ticket at the
//! tail.
//!
//! In a standard queue, a group is an unordered subset of the queue's messages. Groups are served in turn, so that a
//! flood in one group does not delay the others. See `rules/queues/fair.rs`.

use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use cow::{CowVec, Index};
use foldhash::fast::FixedState;
use types::{QueueId, Slot};

use super::header::NO_GROUP;
use super::line::Line;
use super::slab::{NO_SLOT, Slab};
use crate::base::chunked::RELOCATED_BYTES_MAX;

/// One message group. A `queue` of 0 marks an unused entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) queue: QueueId,
    /// The queue's purge count when the group was created. After a purge, the same name refers to a new group.
    pub(crate) generation: u32,
    pub(crate) name: Arc<str>,
    /// In a FIFO queue, the group's position in the serving order; 0 if the group cannot be served. In a standard
    /// queue, a number that increases each time the group is served, and is negative before the first time.
    pub(crate) ticket: i64,
    /// Number of messages that refer to the group, including purged messages that are not yet reclaimed.
    pub(crate) messages: u32,
}

/// The message lists of a group. Not stored, but rebuilt on load.
#[derive(Debug)]
struct Members {
    /// FIFO queues: slots of the group's first (`head`) and last (`tail`) message.
    head: u32,
    tail: u32,
    /// Standard queues: the group's available messages and counts.
    share: Option<Box<Share>>,
}

impl Members {
    const NONE: Self = Self {
        head: NO_SLOT,
        tail: NO_SLOT,
        share: None,
    };
}

/// One message group's part of a standard queue: the list of its available messages, and its message counts.
#[derive(Debug, Default, Clone)]
pub(crate) struct Share {
    pub(crate) line: Line,
    pub(crate) available: u32,
    pub(crate) in_flight: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Groups {
    pub(crate) groups: CowVec<Group>,
    pub(crate) free: CowVec<u32>,
    members: Vec<Members>,
    index: Index,
    /// The groups that a rate or a hold keeps out of the serving order. Rebuilt on load from the queues' throttles.
    blocked: BTreeSet<u32>,
}

impl Groups {
    pub(crate) fn restore(groups: CowVec<Group>, free: CowVec<u32>) -> Self {
        let mut restored = Self {
            members: std::iter::repeat_with(|| Members::NONE)
                .take(groups.len())
                .collect(),
            groups,
            free,
            index: Index::default(),
            blocked: BTreeSet::new(),
        };

        for at in 0..restored.groups.len() {
            let index = u32::try_from(at).expect("group indexes are 32 bits");
            if restored.get(index).queue != QueueId(0) {
                restored.enter(index);
            }
        }
        restored
    }

    pub(crate) fn get(&self, index: u32) -> &Group {
        self.groups
            .get(index as usize)
            .expect("group indexes come from this table")
    }

    /// Returns whether the group was named by a sender, as opposed to the queue's implicit unnamed group. Only messages
    /// in named groups are charged the higher per-message memory cost. Otherwise, moving messages to a queue with
    /// groups could take an account far beyond its share of memory.
    pub(crate) fn is_named(&self, index: u32) -> bool {
        index != NO_GROUP && !self.get(index).name.is_empty()
    }

    /// Returns whether a rate or a hold keeps the group out of the serving order.
    #[inline]
    pub(crate) fn is_blocked(&self, index: u32) -> bool {
        !self.blocked.is_empty() && self.blocked.contains(&index)
    }

    /// Sets whether the group is blocked. The caller must update the serving order.
    pub(crate) fn set_blocked(&mut self, index: u32, is_blocked: bool) {
        if is_blocked {
            self.blocked.insert(index);
        } else {
            self.blocked.remove(&index);
        }
    }

    /// Returns the name of a message's group, which is empty for a message without a group.
    pub(crate) fn name(&self, index: u32) -> Arc<str> {
        if index == NO_GROUP {
            Arc::default()
        } else {
            Arc::clone(&self.get(index).name)
        }
    }

    pub(crate) fn get_mut(&mut self, index: u32) -> &mut Group {
        self.groups
            .get_mut(index as usize)
            .expect("group indexes come from this table")
    }

    /// Returns the first message of the group.
    pub(crate) fn head(&self, index: u32) -> Option<Slot> {
        Some(self.members[index as usize].head)
            .filter(|slot| *slot != NO_SLOT)
            .map(Slot)
    }

    /// Returns the index of the group with this name.
    pub(crate) fn find(&self, queue: QueueId, generation: u32, name: &str) -> Option<u32> {
        self.index.find(hash(queue, generation, name), |index| {
            let group = self
                .groups
                .get(index as usize)
                .expect("group indexes come from this table");
            group.queue == queue && group.generation == generation && *group.name == *name
        })
    }

    /// Returns the index of the group with this name, creating the group if necessary.
    pub(crate) fn find_or_insert(&mut self, queue: QueueId, generation: u32, name: &str) -> u32 {
        if let Some(index) = self.find(queue, generation, name) {
            return index;
        }

        let group = Group {
            queue,
            generation,
            name: name.into(),
            ticket: 0,
            messages: 0,
        };
        let index = match self.free.pop() {
            Some(index) => {
                *self.get_mut(index) = group;
                index
            }
            None => {
                let index = u32::try_from(self.groups.len()).expect("group indexes are 32 bits");
                self.groups.push(group);
                self.members.push(Members::NONE);
                index
            }
        };

        self.enter(index);
        index
    }

    fn enter(&mut self, index: u32) {
        let Self {
            groups, index: table, ..
        } = self;
        let hash_of = |index: u32| {
            let group = groups
                .get(index as usize)
                .expect("group indexes come from this table");
            hash(group.queue, group.generation, &group.name)
        };
        table.insert(hash_of(index), index, hash_of);
    }

    /// Returns the available messages and counts of a standard queue's group, creating the record if necessary.
    pub(crate) fn share(&mut self, index: u32) -> &mut Share {
        self.members[index as usize].share.get_or_insert_default()
    }

    /// Returns the bytes allocated by the [`Line`]s of all groups.
    pub(crate) fn line_bytes(&self) -> usize {
        let shares = self.members.iter().filter_map(|members| members.share.as_ref());
        shares.map(|share| share.line.memory_bytes()).sum()
    }

    /// Returns how many messages of a standard queue's group are available, and how many in flight.
    pub(crate) fn share_counts(&self, index: u32) -> (u32, u32) {
        let share = self.members[index as usize].share.as_ref();
        share.map_or((0, 0), |share| (share.available, share.in_flight))
    }

    /// Puts a message at the end of its group's list.
    pub(crate) fn append(&mut self, slab: &mut Slab, index: u32, slot: Slot) {
        let ends = &mut self.members[index as usize];
        let links = slab.links_mut(slot);
        links.previous = ends.tail;
        links.next = NO_SLOT;
        if ends.tail == NO_SLOT {
            ends.head = slot.0;
        } else {
            slab.links_mut(Slot(ends.tail)).next = slot.0;
        }
        ends.tail = slot.0;
    }

    /// Removes a message from its group's list.
    pub(crate) fn unlink(&mut self, slab: &mut Slab, index: u32, slot: Slot) {
        let previous = slab.links(slot).previous;
        let next = slab.links(slot).next;

        let ends = &mut self.members[index as usize];
        if previous == NO_SLOT {
            ends.head = next;
        } else {
            slab.links_mut(Slot(previous)).next = next;
        }
        if next == NO_SLOT {
            ends.tail = previous;
        } else {
            slab.links_mut(Slot(next)).previous = previous;
        }

        let links = slab.links_mut(slot);
        links.previous = NO_SLOT;
        links.next = NO_SLOT;
    }

    /// Reallocates a group's name and its list of available messages, to defragment the heap. Returns the list bytes
    /// moved (0 if the list is too large to move), or `None` if `index` is out of range.
    pub(crate) fn relocate(&mut self, index: u32) -> Option<usize> {
        // Skip a name that a snapshot still references, because copying that name would free nothing.
        if let Some(group) = self.groups.get_unshared(index as usize)
            && Arc::strong_count(&group.name) == 1
        {
            group.name = Arc::from(&*group.name);
        }

        let share = &mut self.members.get_mut(index as usize)?.share;
        let bytes = share.as_ref().map_or(0, |share| share.line.memory_bytes());
        if bytes > RELOCATED_BYTES_MAX {
            return Some(0);
        }
        *share = share.clone();
        Some(bytes)
    }

    /// Decrements the group's message count, and frees the group when the count reaches zero.
    pub(crate) fn release(&mut self, index: u32) {
        let group = self.get_mut(index);
        group.messages -= 1;
        if group.messages > 0 {
            return;
        }

        let hash = hash(group.queue, group.generation, &group.name);
        *group = Group {
            queue: QueueId(0),
            generation: 0,
            name: Arc::default(),
            ticket: 0,
            messages: 0,
        };

        self.index.remove(hash, index);
        self.blocked.remove(&index);
        self.members[index as usize] = Members::NONE;
        self.free.push(index);
    }
}

fn hash(queue: QueueId, generation: u32, name: &str) -> u64 {
    FixedState::default().hash_one((queue, generation, name))
}
