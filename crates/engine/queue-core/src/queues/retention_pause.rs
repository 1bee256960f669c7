//! The periods in which retention is paused, because the leader lacks a seal key that deliveries need. The rules are in
//! `rules/messages/retention_pause.rs`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use types::{QueueId, QueueKey, Timestamp};

use super::queue::Queue;

/// The queues that cannot deliver because a seal key (the key that decrypts secrets and data keys) is missing. Variants
/// are stored by index, so their order must not change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockedQueues {
    /// No seal key is missing.
    #[default]
    None,
    /// The queues of the webhooks whose secrets cannot be decrypted.
    Only(BTreeSet<QueueKey>),
    /// All queues, because the data keys cannot be decrypted.
    All,
}

impl LockedQueues {
    /// Returns whether a queue is locked.
    pub fn contains(&self, key: &QueueKey) -> bool {
        match self {
            Self::None => false,
            Self::Only(keys) => keys.contains(key),
            Self::All => true,
        }
    }
}

/// The current retention pause of a partition, and the pauses that have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionPauses {
    /// The queues whose retention is currently paused, so that no message expires.
    pub locked: LockedQueues,
    /// Time at which `locked` was last set.
    pub(crate) since: Timestamp,
    pub(crate) ended: EndedPauses,
}

/// The ended pauses of each queue that has had one.
pub(crate) type EndedPauses = BTreeMap<QueueId, PausedTime>;

/// The total of one queue's past retention pauses, treated as a single pause. Messages need no individual update, so
/// the cost of a pause is independent of their number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PausedTime {
    pub(crate) millis: u64,
    /// The end of the last pause.
    pub(crate) until: Timestamp,
}

impl PausedTime {
    /// Returns `age_from` shifted forward by the paused time, but not beyond the end of the last pause.
    #[inline]
    pub(crate) fn age_from(self, age_from: Timestamp) -> Timestamp {
        let later = Timestamp::from_millis(age_from.as_millis().saturating_add(self.millis));
        later.min(self.until).max(age_from)
    }
}

impl RetentionPauses {
    /// Returns the time at which a message of this queue expires, if its age is measured from `age_from`.
    #[inline]
    pub(crate) fn expires_at(&self, queue: &Queue, age_from: Timestamp) -> Timestamp {
        self.age_from(queue.id(), queue.key(), age_from)
            .plus_seconds(queue.attributes().message_retention_seconds)
    }

    /// Returns `age_from` adjusted for the queue's pauses, or [`Timestamp::NEVER`] during a pause. The adjustment
    /// preserves the order of messages.
    #[inline]
    pub(crate) fn age_from(&self, id: QueueId, key: &QueueKey, age_from: Timestamp) -> Timestamp {
        if self.locked.contains(key) {
            return Timestamp::NEVER;
        }
        self.ended
            .get(&id)
            .map_or(age_from, |paused| paused.age_from(age_from))
    }

    /// Returns the paused time of a queue as if the running pause ended now.
    pub(crate) fn ended_at(&self, id: QueueId, key: &QueueKey, now: Timestamp) -> Option<PausedTime> {
        let ended = self.ended.get(&id).copied();
        if !self.locked.contains(key) {
            return ended;
        }
        let running = now.as_millis().saturating_sub(self.since.as_millis());
        Some(PausedTime {
            millis: ended.unwrap_or_default().millis.saturating_add(running),
            until: now,
        })
    }
}
