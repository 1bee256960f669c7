//! The archive of a topic. The rules are in `rules/archives`.
//!
//! An archive is an internal queue that gets a copy of every published message. The copy shares its content with the
//! subscribers' copies. All types here are stored, so new variants must be added at the end.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use types::{QueueId, TopicKey, WallTime};

use super::archive_step::ArchiveSettings;
use super::replay::TopicReplay;

/// Seconds for which a message is kept beyond the archive's retention. A client that reads the start of an archive can
/// therefore still replay from that time a moment later.
pub const ARCHIVE_GRACE_SECONDS: u32 = 60;

/// The subscription protocols for which an archive keeps a protocol-specific body. All others get the default body.
const PROTOCOLS: [&str; 3] = ["sqs", "http", "https"];

/// The archive of a topic, without its messages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Archive {
    pub(crate) topic: TopicKey,
    pub(crate) settings: ArchiveSettings,
    /// The time from which the archive has every message.
    pub(crate) complete_from: WallTime,
    /// Whether any message was archived with protocol-specific bodies, each of which has its own entry.
    pub(crate) has_variants: bool,
    /// Number of messages that were removed before the end of their retention, for lack of capacity.
    pub(crate) evicted: u64,
    pub(crate) last_evicted: Option<WallTime>,
    /// The latest replay of each subscription, by subscription number.
    pub(crate) replays: BTreeMap<u32, TopicReplay>,
}

/// The subscribers for which an archived content is meant.
///
/// A publish addresses the archive like a subscription, with the number that [`Audience::as_number`] returns. The
/// archived message keeps the value in the header field that otherwise names its subscription.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Audience(pub(crate) u32);

impl Audience {
    /// The bit that distinguishes an audience from the number of a subscription.
    const MARK: u32 = 1 << 31;
    /// The bits that each exclude one of [`PROTOCOLS`], followed by the bit that excludes all other protocols.
    const EXCLUDED: u32 = 0b1111;
    const NEEDS_ENVELOPE: u32 = 0b1_0000;

    /// Returns the audience that consists of the protocols for which `gets` returns true, or `None` if there are none.
    /// `gets` is also called with `default`, for all protocols that have no body of their own.
    pub fn from_protocols(gets: impl Fn(&str) -> bool) -> Option<Self> {
        let protocols = PROTOCOLS.into_iter().chain(["default"]);
        let excluded = protocols.enumerate().filter(|(_, protocol)| !gets(protocol));
        let bits: u32 = excluded.map(|(position, _)| 1 << position).sum();

        (bits != Self::EXCLUDED).then_some(Self(bits))
    }

    /// Returns the number that addresses the archive in [`SharedContent::subscriptions`](crate::SharedContent).
    pub const fn as_number(self) -> u32 {
        Self::MARK | self.0
    }

    /// Returns the audience that a number in a publish stands for, or `None` for the number of a subscription.
    pub(crate) const fn from_number(number: u32) -> Option<Self> {
        if number & Self::MARK == 0 {
            None
        } else {
            Some(Self(number & Self::EXCLUDED))
        }
    }

    /// Returns the audience of an archived message.
    pub const fn from_archived(via: crate::SourceSubscription) -> Self {
        Self(via.0 & (Self::EXCLUDED | Self::NEEDS_ENVELOPE))
    }

    /// Returns whether a subscription with this protocol gets the content.
    pub fn includes(self, protocol: &str) -> bool {
        let position = PROTOCOLS.iter().position(|known| *known == protocol);
        self.0 & (1 << position.unwrap_or(PROTOCOLS.len())) == 0
    }

    pub(crate) const fn is_everyone(self) -> bool {
        self.0 & Self::EXCLUDED == 0
    }

    pub(crate) const fn with_envelope(self, is_needed: bool) -> Self {
        if is_needed {
            Self(self.0 | Self::NEEDS_ENVELOPE)
        } else {
            self
        }
    }

    pub(crate) const fn needs_envelope(self) -> bool {
        self.0 & Self::NEEDS_ENVELOPE != 0
    }
}

/// The number of a stretch of archived messages whose publish times never decrease. A new period begins when the wall
/// clock is set back. The number wraps around, and is kept in the same header field as the [`Audience`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ClockPeriod(u16);

impl ClockPeriod {
    const SHIFT: u32 = 8;

    pub(crate) const fn from_archived(via: crate::SourceSubscription) -> Self {
        Self((via.0 >> Self::SHIFT) as u16)
    }

    /// Returns the header field of a message that is archived in this period.
    pub(crate) fn with_audience(self, audience: Audience) -> crate::SourceSubscription {
        crate::SourceSubscription((u32::from(self.0) << Self::SHIFT) | audience.0)
    }

    pub(crate) const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }

    /// Returns the number of periods that have begun after `earlier`.
    pub(crate) const fn since(self, earlier: Self) -> u16 {
        self.0.wrapping_sub(earlier.0)
    }
}

impl Archive {
    /// Returns the internal queues: the archive's own, and those that hold the live messages of replays.
    pub(crate) fn queues(&self) -> impl Iterator<Item = QueueId> {
        let withheld = self.replays.values().filter_map(|replay| replay.withheld);
        std::iter::once(self.settings.queue).chain(withheld)
    }

    /// Returns whether any replay has archived messages left to read.
    pub(crate) fn is_being_read(&self) -> bool {
        self.replays
            .values()
            .any(|replay| !replay.next_batch().is_empty())
    }

    /// Replaces the id of each internal queue.
    pub(crate) fn renumber(&mut self, new_id: impl Fn(QueueId) -> QueueId) {
        self.settings.queue = new_id(self.settings.queue);
        for replay in self.replays.values_mut() {
            replay.withheld = replay.withheld.map(&new_id);
        }
    }

    /// Returns the publish time of a message that expires at `now`, if messages are kept `extra_seconds` longer than
    /// their retention.
    pub(crate) fn cutoff(&self, now: WallTime, extra_seconds: u32) -> WallTime {
        let kept_seconds = u64::from(self.settings.retention_seconds) + u64::from(extra_seconds);
        WallTime::from_millis(now.as_millis().saturating_sub(kept_seconds * 1_000))
    }
}
