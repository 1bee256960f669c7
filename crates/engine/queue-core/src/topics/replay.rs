//! The replay of a topic's archive to one subscription. All types here are stored, so new variants must be added at
//! the end.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use types::{QueueId, QueueName, Sequence, WallTime};

use super::archive_step::{ReplayMode, ReplayRequest};
use super::delivery_result::Obstacle;

/// Maximum number of messages that one step of a replay handles. A larger step delays the commits of other accounts.
pub const REPLAY_BATCH: u64 = 256;

/// A replay, running or ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicReplay {
    /// The parameters.
    pub request: ReplayRequest,
    /// The subscription's queue.
    pub target: QueueName,
    /// The status.
    pub status: TopicReplayStatus,
    /// The archive's sequence numbers that the replay covers.
    pub range: Range<Sequence>,
    /// The sequence number of the next message to replay.
    pub next: Sequence,
    /// The internal queue in which live messages wait behind the replayed ones. Only a replay into a FIFO queue has such
    /// a queue, and keeps it until it is emptied, even after a failure.
    pub withheld: Option<QueueId>,
    /// Number of messages that were added to the subscription's queue.
    pub delivered: u64,
    /// Number of messages that did not match the filter.
    pub filtered: u64,
    /// Number of messages that were damaged, or that the queue could not accept.
    pub undeliverable: u64,
    /// Time at which the replay was started.
    pub started: WallTime,
    /// Time of the replay's latest progress, or of its end.
    pub updated: WallTime,
}

/// The status of a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopicReplayStatus {
    /// Archived messages, or the live messages that wait behind them, are still to be delivered.
    Running,
    /// All messages were delivered.
    Completed,
    /// The replay was cancelled, or its subscription was deleted.
    Cancelled,
    /// The replay cannot continue.
    Failed(ReplayFailure),
}

/// The reason that a replay has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplayFailure {
    /// Messages left the archive before the replay had read them.
    Overtaken,
    /// The subscription's queue cannot accept messages.
    Queue(Obstacle),
}

impl TopicReplay {
    /// Returns whether the replay needs further steps.
    pub fn is_active(&self) -> bool {
        self.status == TopicReplayStatus::Running || self.withheld.is_some()
    }

    /// Returns whether the subscription is paused at the time `now`, because the replay's end has passed.
    pub fn pauses_at(&self, now: WallTime) -> bool {
        self.request.pauses() && self.request.to.is_some_and(|to| now >= to)
    }

    /// Returns whether the replay advances only as its target is consumed. A `ReplayPolicy` does not, because AWS's
    /// clients wait for its completion before they receive. In a FIFO queue, live messages follow the whole range anyway.
    pub(crate) fn follows_consumer(&self) -> bool {
        self.request.mode == ReplayMode::Continue && self.request.policy.is_none() && !self.target.is_fifo()
    }

    /// Returns the sequence numbers of the archived messages for the next step. The range is empty if only live
    /// messages are left.
    pub fn next_batch(&self) -> Range<Sequence> {
        let until = match self.status {
            TopicReplayStatus::Running => self.range.end.min(Sequence(self.next.0 + REPLAY_BATCH)),
            TopicReplayStatus::Completed | TopicReplayStatus::Cancelled | TopicReplayStatus::Failed(_) => {
                self.next
            }
        };
        self.next..until
    }

    /// Returns the number of archived messages that the replay covers, before filtering.
    pub const fn total(&self) -> u64 {
        self.range.end.0 - self.range.start.0
    }

    /// Returns the number of archived messages that the replay has handled.
    pub const fn done(&self) -> u64 {
        self.next.0 - self.range.start.0
    }
}
