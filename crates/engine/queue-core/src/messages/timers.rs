//! Timers for the end of delays and leases, and for the expiry of each queue's oldest message.
//!
//! Each account has one heap for each kind of timer. Deletion is lazy: a stale entry, which no longer matches its
//! message, is skipped. The heaps are rebuilt on load, so behaviour must not depend on stale entries. A timer therefore
//! only fires at its message's true time, and the timers of one account fire in the order (time, queue, sequence).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use types::{QueueId, Sequence, Slot, TenantId, Timestamp};

/// The key that groups timers by account. Below feature level 11, all timers share the key `None`.
pub(crate) type Lane = Option<TenantId>;

/// A timer entry that identifies the message whose delay or lease ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lapse {
    pub(crate) queue: QueueId,
    pub(crate) sequence: Sequence,
    pub(crate) slot: Slot,
}

/// Number of entries below which the heaps are never cleaned.
const CLEAN_FLOOR: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Timers {
    pub(crate) lapses: Heaps<Lapse>,
    pub(crate) expiries: Heaps<QueueId>,
}

/// Timers of one kind, in one min-heap per lane (account).
#[derive(Debug)]
pub(crate) struct Heaps<T> {
    /// The min-heap of each lane (account). Empty heaps are removed.
    by_lane: BTreeMap<Lane, BinaryHeap<Reverse<(Timestamp, T)>>>,
    /// The time of the first entry of each heap.
    firsts: BTreeSet<(Timestamp, Lane)>,
    len: usize,
}

impl Timers {
    /// Returns the lanes (accounts) that have a due timer, in account order. Ordering by time would make the result
    /// depend on stale entries.
    pub(crate) fn due_lanes(&self, now: Timestamp) -> VecDeque<Lane> {
        let mut lanes: Vec<_> = self
            .lapses
            .due_lanes(now)
            .chain(self.expiries.due_lanes(now))
            .collect();
        lanes.sort_unstable();
        lanes.dedup();
        lanes.into()
    }

    /// Returns the bytes that are allocated.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.lapses.memory_bytes() + self.expiries.memory_bytes()
    }
}

impl<T> Default for Heaps<T> {
    fn default() -> Self {
        Self {
            by_lane: BTreeMap::new(),
            firsts: BTreeSet::new(),
            len: 0,
        }
    }
}

impl<T: Ord + Copy> Heaps<T> {
    pub(crate) fn push(&mut self, lane: Lane, at: Timestamp, timer: T) {
        let heap = self.by_lane.entry(lane).or_default();
        let first = first_time(heap);
        heap.push(Reverse((at, timer)));
        self.len += 1;
        if first.is_none_or(|first| at < first) {
            self.move_first(lane, first, Some(at));
        }
    }

    /// Removes and returns the first entry of a lane, if that entry is due.
    pub(crate) fn pop_due(&mut self, lane: Lane, now: Timestamp) -> Option<(Timestamp, T)> {
        let heap = self.by_lane.get_mut(&lane)?;
        first_time(heap).filter(|at| *at <= now)?;

        let Reverse((at, timer)) = heap.pop()?;
        self.len -= 1;
        let next = first_time(heap);
        if next.is_none() {
            self.by_lane.remove(&lane);
        }

        if next != Some(at) {
            self.move_first(lane, Some(at), next);
        }
        Some((at, timer))
    }

    fn move_first(&mut self, lane: Lane, from: Option<Timestamp>, to: Option<Timestamp>) {
        self.firsts.extend(to.map(|to| (to, lane)));
        if let Some(from) = from {
            self.firsts.remove(&(from, lane));
        }
    }

    /// Returns the time of the earliest entry in any lane.
    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.firsts.first().map(|(at, _)| *at)
    }

    /// Returns the time of the first entry of a lane.
    pub(crate) fn next_in(&self, lane: Lane) -> Option<Timestamp> {
        self.by_lane.get(&lane).and_then(first_time)
    }

    fn due_lanes(&self, now: Timestamp) -> impl Iterator<Item = Lane> {
        let due = self.firsts.iter().take_while(move |(at, _)| *at <= now);
        due.map(|(_, lane)| *lane)
    }

    /// Returns whether stale entries outnumber live entries by enough to make cleaning worthwhile.
    pub(crate) fn needs_clean(&self, live: usize) -> bool {
        self.len > 2 * live + CLEAN_FLOOR
    }

    pub(crate) fn clean(&mut self, mut is_live: impl FnMut(Timestamp, T) -> bool) {
        self.by_lane.retain(|_, heap| {
            heap.retain(|Reverse((at, timer))| is_live(*at, *timer));
            !heap.is_empty()
        });
        self.len = self.by_lane.values().map(BinaryHeap::len).sum();
        let first = |(lane, heap): (&Lane, _)| Some((first_time(heap)?, *lane));
        self.firsts = self.by_lane.iter().filter_map(first).collect();
    }

    /// Moves each entry to the lane that `lane_of` returns, and drops the entry if `lane_of` returns `None`.
    pub(crate) fn regroup(&mut self, lane_of: impl Fn(T) -> Option<Lane>) {
        for Reverse((at, timer)) in std::mem::take(self).by_lane.into_values().flatten() {
            if let Some(lane) = lane_of(timer) {
                self.push(lane, at, timer);
            }
        }
    }

    fn memory_bytes(&self) -> usize {
        let entries: usize = self.by_lane.values().map(BinaryHeap::capacity).sum();
        entries * size_of::<(Timestamp, T)>()
    }
}

fn first_time<T: Ord>(heap: &BinaryHeap<Reverse<(Timestamp, T)>>) -> Option<Timestamp> {
    heap.peek().map(|Reverse((at, _))| *at)
}
