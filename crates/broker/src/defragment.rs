//! Moves tags, policies and topics to new memory while the process is large.
//!
//! The allocator keeps a page while one item in it is left. Accounts choose the sizes of these items and which of them stay, so a few could
//! keep all memory in use. A pass copies each one: the copies fill some pages, and the other pages are freed.

use std::any::Any;
use std::sync::Weak;
use std::time::Duration;

use queue_core::Partition;
use types::{QueueId, TopicKey};

use crate::policies::Policies;
use crate::topic_table::TopicTable;

/// Passes begin only while the process takes more than one part in so many of its memory.
const LARGE_PARTS: u64 = 4;
/// A pass begins when the process has grown by one part in so many, or after this time.
const GROWTH_PARTS: u64 = 32;
const PASS_EVERY: Duration = Duration::from_secs(60);
/// What one step moves, as quotas count it. Commits wait meanwhile.
const STEP_BYTES: u64 = 8 << 20;

/// Where a pass goes on.
#[derive(Debug)]
enum Cursor {
    Queues(Option<QueueId>),
    Topics(Option<TopicKey>),
}

/// The pass that is under way, and what begins the next.
#[derive(Debug, Default)]
pub(crate) struct Defragmenter {
    cursor: Option<Cursor>,
    /// The least that the process has taken since the last pass began.
    least_bytes: u64,
    next_pass: Duration,
    /// Settings that the last step replaced. While a snapshot keeps them, further copies would only take more memory.
    replaced: Option<Weak<dyn Any + Send + Sync>>,
}

impl Defragmenter {
    /// Hears how much memory the process takes, and begins a pass if one is due.
    pub(crate) fn hear(&mut self, resident_bytes: u64, memory_bytes: u64, now: Duration) {
        self.least_bytes = self.least_bytes.min(resident_bytes);
        let has_grown = resident_bytes - self.least_bytes >= memory_bytes / GROWTH_PARTS;
        let is_large = resident_bytes > memory_bytes / LARGE_PARTS;
        if self.cursor.is_none() && is_large && (has_grown || now >= self.next_pass) {
            self.cursor = Some(Cursor::Queues(None));
            (self.least_bytes, self.next_pass) = (resident_bytes, now + PASS_EVERY);
        }
    }

    /// Takes a step of the pass. Returns whether more are left.
    pub(crate) fn step(
        &mut self,
        partition: &mut Partition,
        policies: &Policies,
        topics: &TopicTable,
    ) -> bool {
        self.replaced.take_if(|old| old.strong_count() == 0);
        let mut left = if self.replaced.is_none() { STEP_BYTES } else { 0 };
        while left > 0 {
            let (cursor, bytes) = match &self.cursor {
                None => break,
                Some(Cursor::Queues(after)) => match partition.relocate_queue(*after) {
                    Some(moved) => {
                        policies.relocate(moved.queue.key());
                        self.replaced.get_or_insert(moved.old);
                        (Some(Cursor::Queues(Some(moved.queue.id()))), moved.bytes)
                    }
                    None => (Some(Cursor::Topics(None)), 0),
                },
                Some(Cursor::Topics(after)) => match partition.relocate_topic(after.as_ref()) {
                    Some((topic, bytes)) => {
                        topics.relocate(topic);
                        (Some(Cursor::Topics(Some(topic.key.clone()))), bytes)
                    }
                    None => (None, 0),
                },
            };
            (self.cursor, left) = (cursor, left.saturating_sub(bytes));
        }
        self.cursor.is_some()
    }
}
