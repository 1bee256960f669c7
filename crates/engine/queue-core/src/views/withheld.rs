//! Views of the live messages that wait behind replays into FIFO queues.
//!
//! Such messages are stored in an internal queue, but belong to the replay's target: commands that count, copy or
//! delete the target include them. SQS's counters do not.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use types::{QueueId, QueueKey, Sequence};

use crate::{Partition, Queue};

/// The live messages that wait behind one replay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WithheldMessages {
    /// The internal queue that holds the messages.
    pub queue: QueueId,
    /// Number of messages.
    pub messages: u64,
    /// The sequence numbers of the messages in the internal queue.
    pub sequences: RangeInclusive<Sequence>,
}

impl Partition {
    /// Returns the messages that wait behind each replay into the queue `target`. Replays without any are left out.
    pub fn withheld_messages(&self, target: &QueueKey) -> Vec<WithheldMessages> {
        let describe = |queue: &Queue| {
            let (_, first) = queue.in_order(&self.slab, Sequence(0)).next()?;
            Some(WithheldMessages {
                queue: queue.id(),
                messages: queue.counters.total(),
                sequences: first.sequence..=queue.newest(&self.slab)?.sequence,
            })
        };

        let own = self.withheld_queues().filter(|(key, _)| key == target);
        own.filter_map(|(_, queue)| describe(queue)).collect()
    }

    /// Returns the number of messages that wait behind replays, for each target queue.
    pub fn withheld_counts(&self) -> BTreeMap<QueueKey, u64> {
        let mut counts = BTreeMap::new();
        for (target, queue) in self.withheld_queues() {
            *counts.entry(target).or_default() += queue.counters.total();
        }
        counts
    }

    /// Returns the key of the queue to which the messages of the queue `id` belong. For withheld messages, that is the
    /// replay's target.
    pub fn owning_queue(&self, id: QueueId) -> Option<QueueKey> {
        let queue = self.queue(id)?;
        if queue.is_internal()
            && let Some((target, _)) = self.withheld_queues().find(|(_, queue)| queue.id() == id)
        {
            return Some(target);
        }
        Some(queue.key().clone())
    }

    /// Returns each internal queue of withheld messages, with the key of its replay's target.
    fn withheld_queues(&self) -> impl Iterator<Item = (QueueKey, &Queue)> {
        self.topics.archives.values().flat_map(move |archive| {
            archive.replays.values().filter_map(move |replay| {
                let queue = &self.queues[&replay.withheld?];
                Some((archive.topic.queue(&replay.target), queue))
            })
        })
    }
}
