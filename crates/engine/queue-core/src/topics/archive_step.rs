//! The settings of a topic's archive, and the steps that change the archive. All types here are stored, so new variants
//! must be added at the end.

use serde::{Deserialize, Serialize};
use types::{MessageId, QueueId, Sequence, WallTime};

/// The topic attribute in which SNS clients set the retention of an archive.
pub const ARCHIVE_POLICY: &str = "ArchivePolicy";

/// The part of an archive that publishers need, and that changes only with the topic's revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveSettings {
    /// The internal queue that holds the archived messages.
    pub queue: QueueId,
    /// Seconds for which a message can be replayed.
    pub retention_seconds: u32,
}

/// An operation on the archive of a topic. Every step is safe to repeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum ArchiveStep {
    /// Creates the archive or changes its retention. Without a retention, deletes the archive and its messages. The
    /// attribute [`ARCHIVE_POLICY`] is replaced with `policy`. If `revision` is set, the topic must still have that
    /// revision.
    Configure {
        retention_seconds: Option<u32>,
        policy: Option<Box<str>>,
        revision: Option<u64>,
    },
    /// Starts a replay to a subscription, in place of the subscription's earlier replay.
    Replay { number: u32, request: ReplayRequest },
    /// Copies the next batch of a replay.
    Advance(ReplayBatch),
    /// Stops a replay, and resumes a subscription that the replay has paused. Does nothing if the subscription's latest
    /// replay has another id.
    Cancel { number: u32, id: MessageId },
    /// Removes the oldest messages, because memory or disk space is short. Only the owner proposes this step.
    Trim { messages: u32 },
}

/// The parameters of a replay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayRequest {
    /// A random id. A request whose id the subscription's latest replay already has changes nothing.
    pub id: MessageId,
    /// The earliest publish time to replay; `None` for the oldest archived message.
    pub from: Option<WallTime>,
    /// Exclusive upper bound on the publish times; `None` to replay up to the live messages.
    pub to: Option<WallTime>,
    /// The effect on the subscription's live messages.
    pub mode: ReplayMode,
    /// The `ReplayPolicy` as an SNS client has passed it. The state machine does not interpret the text.
    pub policy: Option<Box<str>>,
}

/// The effect of a replay on the live messages of its subscription.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplayMode {
    /// Live messages continue.
    #[default]
    Continue,
    /// The subscription receives no message that is published at or after the replay's end, as at AWS.
    Pause,
    /// Live messages continue, but the whole range is copied in front of them without waiting for a consumer. Needs
    /// [`SAFE_DEFAULTS_LEVEL`](crate::SAFE_DEFAULTS_LEVEL).
    CopyAll,
}

impl ReplayRequest {
    /// Returns whether a publish time lies between the replay's start and end.
    pub fn covers(&self, sent: WallTime) -> bool {
        self.from.is_none_or(|from| sent >= from) && self.to.is_none_or(|to| sent < to)
    }

    /// Returns whether the replay's end pauses the subscription.
    pub fn pauses(&self) -> bool {
        self.mode == ReplayMode::Pause
    }
}

/// The next part of a replay. The proposer evaluates the subscription's filter and the queue policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayBatch {
    /// The number of the subscription.
    pub number: u32,
    /// The id of the replay.
    pub id: MessageId,
    /// The sequence number of the first message. The batch is ignored unless the replay has reached exactly that message.
    pub from: Sequence,
    /// Exclusive upper bound on the sequence numbers of the messages.
    pub until: Sequence,
    /// The sorted sequence numbers of the messages that do not match the filter.
    pub filtered: Vec<Sequence>,
    /// Whether the policy of the subscription's queue denies the topic.
    pub is_denied: bool,
    /// Whether the policy of the subscription's dead-letter queue denies the topic.
    pub is_dead_letter_denied: bool,
}
