//! The groups of a queue that may start no job now, because a worker has held them back or they are at their rate.

use std::collections::BinaryHeap;
use std::sync::Arc;
use std::time::Duration;

use types::{QueueId, Timestamp};

use crate::Partition;
use crate::queues::worker_state::throttles::Throttles;

/// A group that may start no job now.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeldGroup {
    /// The name of the group. The empty name stands for the messages without a group.
    pub name: Arc<str>,
    /// Whether a worker has held the group back. Otherwise the group is at its rate.
    pub is_held_by_worker: bool,
    /// Time until the group may start a job.
    pub remaining: Duration,
}

/// One page of a queue's held groups.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct HeldGroups {
    /// The groups of the page, by name.
    pub groups: Vec<HeldGroup>,
    /// Whether more groups follow the page.
    pub has_more: bool,
    /// Number of held groups on all pages.
    pub total: u64,
}

impl HeldGroups {
    /// Creates the page of the first `max` held groups whose names sort after `after`.
    pub(super) fn new(throttles: &Throttles, now: Timestamp, after: Option<&str>, max: usize) -> Self {
        let mut page = Self::default();
        let mut first = BinaryHeap::new();

        for (name, throttle) in throttles.iter().filter(|(_, throttle)| throttle.is_blocked) {
            page.total += 1;
            if Some(&**name) <= after {
                continue;
            }

            first.push(HeldGroup {
                name: Arc::clone(name),
                is_held_by_worker: throttle.held_until > now,
                remaining: throttle.timer.since(now),
            });
            if first.len() > max {
                first.pop();
                page.has_more = true;
            }
        }

        page.groups = first.into_sorted_vec();
        page
    }
}

impl Partition {
    /// Returns the number of a group's messages that are not running, or `None` if the queue does not count them,
    /// which can be the case for the messages without a group.
    pub fn waiting_in_group(&self, id: QueueId, name: &str) -> Option<u64> {
        let queue = self.queue(id)?;
        let Some(group) = self.groups.find(id, queue.record.generation, name) else {
            return (!name.is_empty()).then_some(0);
        };

        let running = if queue.is_fifo() {
            self.running_in_fifo_group(group) as u64
        } else {
            u64::from(self.groups.share_counts(group).1)
        };
        Some(u64::from(self.groups.get(group).messages).saturating_sub(running))
    }
}
