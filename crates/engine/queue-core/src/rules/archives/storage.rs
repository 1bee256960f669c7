//! Adds messages to the internal queues of an archive, and removes them. The messages of such a queue leave only from
//! its front, so its expiry list is the only order that it needs.

use std::sync::Arc;

use types::{QueueId, Slot, TenantId, TopicKey, WallTime};

use super::ranges::is_in_future;
use crate::messages::header::Header;
use crate::topics::archive::{Archive, ClockPeriod};
use crate::{Audience, Partition, Queue, SAFE_DEFAULTS_LEVEL};

/// The largest archive of an account or a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LargestArchive<'a> {
    /// The topic.
    pub topic: &'a TopicKey,
    /// Number of messages.
    pub messages: u64,
    /// Total size of the messages' contents, in bytes.
    pub bytes: u64,
}

impl Partition {
    /// Returns whether any topic has an archive.
    #[inline]
    pub fn has_archives(&self) -> bool {
        !self.topics.archives.is_empty()
    }

    /// Returns the number of messages in the archives of an account. They are not part of the account's [`Usage`](crate::Usage).
    pub fn archived_messages(&self, tenant: TenantId) -> u64 {
        self.accounts.archived(tenant)
    }

    /// Returns the archive with the largest footprint, in one account or in all accounts. Empty archives are ignored.
    pub fn largest_archive(&self, account: Option<TenantId>) -> Option<LargestArchive<'_>> {
        let archives = self.spare_queues(account).filter(|queue| queue.is_archive());
        let queue = archives.max_by_key(|queue| queue.held.bytes)?;

        Some(LargestArchive {
            topic: &self.topics.archives[&queue.id()].topic,
            messages: queue.counters.total(),
            bytes: queue.bytes,
        })
    }

    pub(crate) fn archive_mut(&mut self, id: QueueId) -> &mut Archive {
        Arc::make_mut(
            self.topics
                .archives
                .get_mut(&id)
                .expect("the caller found the archive"),
        )
    }

    /// Adds a published message to an archive. `content` is a header with the fields of the content.
    pub(crate) fn add_to_archive(
        &mut self,
        id: QueueId,
        content: Header,
        group: Option<&str>,
        audience: Audience,
    ) -> Slot {
        if !audience.is_everyone() {
            self.archive_mut(id).has_variants = true;
        }

        let (period, sent) = self.archived_time(id, content.sent);
        let via = period.with_audience(audience);

        self.add_internally(id, Header { sent, via, ..content }, group)
    }

    /// Adds a message to an internal queue. `like` is a header with the content, the send time and the subscription.
    pub(crate) fn add_internally(&mut self, id: QueueId, like: Header, group: Option<&str>) -> Slot {
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        let sequence = queue.take_sequence();

        let group = self.internal_group(id, group);
        let header = Header {
            queue: id,
            sequence,
            group,
            age_from: self.clock,
            ..like
        };
        self.insert(header, self.clock)
    }

    /// Removes the oldest message of an archive. No loss is recorded, because the subscribers have their own copies.
    pub(crate) fn remove_archived(&mut self, slot: Slot) {
        let Header { queue, sent, .. } = *self.slab.header(slot);
        self.remove(slot);

        // A time from a wrong clock must not move the beginning of the archive into the future.
        let is_usable = |time: &WallTime| self.level < SAFE_DEFAULTS_LEVEL || !is_in_future(*time, self.wall);
        let after_removed = WallTime::from_millis(sent.as_millis() + 1);
        let times = [self.topics.archives[&queue].complete_from, after_removed];
        let complete_from = times.into_iter().filter(is_usable).max();

        self.archive_mut(queue).complete_from = complete_from.unwrap_or_default();
    }

    /// Removes the oldest message of an archive before the end of its retention.
    pub(crate) fn evict_archived(&mut self, slot: Slot) {
        let now = self.wall;
        let archive = self.archive_mut(self.slab.header(slot).queue);
        archive.evicted += 1;
        archive.last_evicted = Some(now);

        self.remove_archived(slot);
    }

    /// Panics unless the internal queues are exactly those that the archives of the topics name.
    pub(crate) fn check_archives(&self) {
        let of_topics = self
            .topics()
            .filter_map(|topic| Some((topic.key.clone(), topic.archive?)));
        let mut known: Vec<_> = self.topics.archives.values().collect();
        known.sort_by_key(|archive| &archive.topic);
        let known = known
            .iter()
            .map(|archive| (archive.topic.clone(), archive.settings));
        assert!(of_topics.eq(known), "archives of topics");

        let mut named: Vec<_> = self
            .topics
            .archives
            .values()
            .flat_map(|one| one.queues())
            .collect();
        named.sort_unstable();
        let internal = self
            .queues
            .values()
            .filter(|queue| queue.is_internal() && !queue.is_dropped());
        assert_eq!(
            named,
            internal.map(Queue::id).collect::<Vec<_>>(),
            "internal queues"
        );

        for (id, archive) in &self.topics.archives {
            assert_eq!(*id, archive.settings.queue, "key of an archive");
            let queue = &self.queues[id];
            let times: Vec<_> = queue
                .in_order(&self.slab, queue.record.floor)
                .map(|(_, header)| (ClockPeriod::from_archived(header.via), header.sent))
                .collect();
            assert_eq!(times.len() as u64, queue.counters.total(), "list of an archive");
            assert!(
                times.is_sorted_by(|earlier, later| earlier.0 != later.0 || earlier.1 <= later.1),
                "times of an archive"
            );
        }
    }
}
