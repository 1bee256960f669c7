//! Views of topic archives and their replays.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use types::{Sequence, TopicKey, WallTime};

use crate::topics::archive::Archive;
use crate::{Partition, ReplayBatch, TopicReplay};

/// Time without progress after which a replay counts as waiting.
const WAITING_AFTER: Duration = Duration::from_secs(5);

/// An archive at one instant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveView {
    /// The topic.
    pub topic: TopicKey,
    /// Seconds for which a message can be replayed.
    pub retention_seconds: u32,
    /// The earliest time from which a replay can start.
    pub begins: WallTime,
    /// The publish time of the oldest message.
    pub oldest: Option<WallTime>,
    /// The publish time of the newest message.
    pub newest: Option<WallTime>,
    /// Number of messages. A message with protocol-specific bodies counts once for each body.
    pub messages: u64,
    /// Bytes that the messages count towards the account's byte quota.
    pub bytes: u64,
    /// Whether any message was archived with protocol-specific bodies.
    pub has_variants: bool,
    /// Whether the wall clock was set back between two of the messages.
    pub has_clock_steps: bool,
    /// Number of messages that were removed before the end of their retention, for lack of capacity.
    pub evicted: u64,
    /// Time of the latest such removal.
    pub last_evicted: Option<WallTime>,
    /// The latest replay of each subscription, by subscription number. The replay of a deleted subscription is listed
    /// until it has released its live messages.
    pub replays: BTreeMap<u32, ReplayView>,
}

/// A replay at one instant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayView {
    /// The number of the subscription.
    pub number: u32,
    /// The replay as it is stored.
    pub replay: TopicReplay,
    /// Number of live messages that wait behind the replayed ones.
    pub withheld: u64,
    /// Whether the account's quotas leave no room for the next message.
    pub is_target_full: bool,
    /// The backlog of the target, if the next batch should wait for the target's consumers.
    pub backlog: Option<TargetBacklog>,
    /// Whether the replay is not progressing: its target is full or not consumed, or memory or disk space is short.
    pub is_waiting: bool,
    /// Whether the subscription receives no new messages, because the replay has an end that pauses it.
    pub is_paused: bool,
}

/// The messages in the target of a replay that follows its consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TargetBacklog {
    /// Number of messages that are visible or delayed.
    pub waiting: u64,
    /// Number of messages that were ever sent to the target.
    pub sent: u64,
}

impl ReplayView {
    /// Returns the next batch of the replay, for a subscription without a filter whose queues accept the topic.
    pub fn next_batch(&self) -> ReplayBatch {
        let range = self.replay.next_batch();
        ReplayBatch {
            number: self.number,
            id: self.replay.request.id,
            from: range.start,
            until: range.end,
            filtered: Vec::new(),
            is_denied: false,
            is_dead_letter_denied: false,
        }
    }
}

impl Partition {
    /// Returns a view of the archive of a topic, if it has one.
    pub fn archive_view(&self, key: &TopicKey, now: WallTime) -> Option<ArchiveView> {
        Some(self.view_archive(self.archive_of(key).ok()?, 0..=u32::MAX, now))
    }

    /// Returns a view of the archive of a topic that lists only the replay of one subscription.
    pub fn archive_view_for(&self, key: &TopicKey, number: u32, now: WallTime) -> Option<ArchiveView> {
        Some(self.view_archive(self.archive_of(key).ok()?, number..=number, now))
    }

    /// Returns views of the archives of all accounts that this partition serves.
    pub fn archive_views(&self, now: WallTime) -> Vec<ArchiveView> {
        let archives = self.topics.archives.values();
        let served = archives.filter(|archive| self.serves(archive.topic.tenant));
        served
            .map(|archive| self.view_archive(archive, 0..=u32::MAX, now))
            .collect()
    }

    /// Returns the number of messages in all archives.
    pub fn archived_total(&self) -> u64 {
        let ids = self.topics.archives.keys();
        ids.map(|id| self.queues[id].counters.total()).sum()
    }

    /// Returns the backlog that the next batch of a replay should wait for. There is none if the batch ends the replay
    /// with a failure, or if waiting would let the next message expire.
    fn target_backlog(
        &self,
        archive: &Archive,
        replay: &TopicReplay,
        now: WallTime,
    ) -> Option<TargetBacklog> {
        let id = archive.settings.queue;
        if !replay.follows_consumer() || replay.next_batch().is_empty() || self.is_overtaken(id, replay) {
            return None;
        }

        // The state clock stands still between two entries.
        let (_, next) = self.queues[&id].in_order(&self.slab, replay.next).next()?;
        let last_entry = self.wall.max(replay.updated);
        let idle = Duration::from_millis(now.as_millis().saturating_sub(last_entry.as_millis()));
        let age = self.clock.since(next.age_from).saturating_add(idle);
        if age.as_secs() >= u64::from(archive.settings.retention_seconds) {
            return None;
        }

        let target = self.queue(self.queue_id(&archive.topic.queue(&replay.target))?)?;
        Some(TargetBacklog {
            waiting: target.counters.visible + target.counters.delayed,
            sent: target.totals.sent,
        })
    }

    /// Returns a view of an archive, with the replays of the subscriptions in `numbers`.
    fn view_archive(&self, archive: &Archive, numbers: RangeInclusive<u32>, now: WallTime) -> ArchiveView {
        let queue = &self.queues[&archive.settings.queue];
        let oldest = queue.in_order(&self.slab, Sequence(0)).next();
        let periods = self.clock_periods(archive.settings.queue);

        let replays = archive.replays.range(numbers).map(|(number, replay)| {
            let is_target_full = self.is_target_full(queue, replay);
            let idle = Duration::from_millis(now.as_millis().saturating_sub(replay.updated.as_millis()));
            let view = ReplayView {
                number: *number,
                replay: replay.clone(),
                withheld: replay.withheld.map_or(0, |id| self.queues[&id].counters.total()),
                is_target_full,
                backlog: self.target_backlog(archive, replay, now),
                is_waiting: is_target_full || (replay.is_active() && idle >= WAITING_AFTER),
                is_paused: replay.pauses_at(now),
            };
            (*number, view)
        });

        ArchiveView {
            topic: archive.topic.clone(),
            retention_seconds: archive.settings.retention_seconds,
            begins: self.beginning(archive, &periods, now).shown,
            oldest: oldest.map(|(_, header)| header.sent),
            newest: queue.newest(&self.slab).map(|header| header.sent),
            messages: queue.counters.total(),
            bytes: queue.held.bytes - queue.own_bytes,
            has_variants: archive.has_variants,
            has_clock_steps: periods.len() > 1,
            evicted: archive.evicted,
            last_evicted: archive.last_evicted,
            replays: replays.collect(),
        }
    }
}
