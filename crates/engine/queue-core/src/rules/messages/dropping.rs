//! Dropped messages: those that the server gives up on without being asked. From feature level 27 on, they wait in an
//! internal queue of their account.
//!
//! That queue works like a dead-letter queue that only operators can reach. Each message has its source as its origin, so
//! the ordinary move sends it back there and nowhere else. `eviction.rs` lets these messages make way for all others.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::{QueueId, QueueKey, QueueName, Slot, TenantId, limits};

use crate::messages::header::Header;
use crate::queues::queue::{Queue, Role};
use crate::rules::queues::subscribers::SubscriberCache;
use crate::{LossCause, LossSite, Outcome, Partition, PartitionSnapshot, SAFE_DEFAULTS_LEVEL};

/// Retention period below which the owner of a queue has chosen to let its messages expire. This is SQS's default.
const DELIBERATE_BELOW_SECONDS: u32 = 4 * 24 * 3_600;
/// Maximum number of messages that one [`Command::TrimDropped`](crate::Command::TrimDropped) removes.
const TRIM_MAX: u32 = 10_000;
/// Maximum number of messages that the removal of a webhook drops at once. The expiry timer drops the rest.
const DROPPED_AT_ONCE_MAX: u32 = 1_000;

/// The dropped messages of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DroppedAmount {
    /// The account.
    pub tenant: TenantId,
    /// Number of messages.
    pub messages: u64,
    /// Total size of the messages' contents, in bytes.
    pub bytes: u64,
}

impl PartitionSnapshot {
    /// Returns the time for which a message that is dropped now is kept, in seconds, or `None` if it is lost.
    pub fn dropped_kept_seconds(&self) -> Option<u32> {
        let seconds = self
            .operations
            .dropped_seconds
            .unwrap_or(limits::DROPPED_RETENTION_SECONDS);
        (self.level >= SAFE_DEFAULTS_LEVEL && seconds > 0).then_some(seconds)
    }
}

impl Partition {
    /// Returns the time for which dropped messages are kept, in seconds.
    pub fn dropped_seconds(&self) -> u32 {
        let seconds = self.operations.dropped_seconds;
        seconds.unwrap_or(limits::DROPPED_RETENTION_SECONDS)
    }

    /// Returns whether any account has a queue of dropped messages, which may be empty.
    #[inline]
    pub fn has_dropped_queues(&self) -> bool {
        !self.catalog.dropped().is_empty()
    }

    /// Returns the number of an account's dropped messages. They are not part of its [`Usage`](crate::Usage).
    pub fn dropped_messages(&self, tenant: TenantId) -> u64 {
        self.accounts.dropped(tenant)
    }

    /// Returns the dropped messages of one account, or of the account that has the most. Returns `None` if there are none.
    pub fn most_dropped(&self, account: Option<TenantId>) -> Option<DroppedAmount> {
        let queues = self.spare_queues(account).filter(|queue| queue.is_dropped());
        queues
            .max_by_key(|queue| queue.held.bytes)
            .map(|queue| DroppedAmount {
                tenant: queue.key().tenant,
                messages: queue.counters.total(),
                bytes: queue.bytes,
            })
    }

    pub(crate) fn keeps_dropped(&self) -> bool {
        self.level >= SAFE_DEFAULTS_LEVEL && self.dropped_seconds() > 0
    }

    pub(crate) fn keep_dropped_for(&mut self, seconds: u32) {
        self.operations.dropped_seconds = Some(seconds);
        for id in self.catalog.dropped().clone().into_values() {
            self.set_retention(id, seconds);
        }
    }

    /// Takes a live message that the server gives up on out of its queue. A job is discarded instead.
    pub(crate) fn drop_message(&mut self, slot: Slot, cause: LossCause) {
        let header = *self.slab.header(slot);
        if header.is_job || !self.keeps_dropped() {
            return self.lose(slot, cause);
        }

        let own = self.queues[&header.queue].key().clone();
        let target = self.dropped_queue(own.tenant);
        let origin = self.retain_source(slot, target, own);

        self.report_loss(header.queue, cause, 1);
        Arc::make_mut(&mut self.operations.losses).add_kept(cause);
        let clock = self.clock;
        self.transfer(slot, target, |header, history| {
            header.age_from = clock;
            history.origin = origin;
            history.drop_cause = Some(cause);
        });
    }

    /// Adds a copy that its subscriber's queue did not get. `like` is a header with the content, the send time and the
    /// subscription.
    pub(crate) fn add_dropped(
        &mut self,
        (tenant, source): (TenantId, Option<&QueueName>),
        like: Header,
        group: Option<&str>,
        cause: LossCause,
    ) -> Slot {
        let id = self.dropped_queue(tenant);
        let source = source.cloned().map(|name| QueueKey { tenant, name });
        let origin = source.map_or(QueueId(0), |key| self.retain_by_name(id, &key));

        let slot = self.add_internally(id, like, group);
        let history = self.slab.history_mut(slot);
        history.origin = origin;
        history.drop_cause = Some(cause);

        let queue = self.queues.get_mut(&id).expect("the queue was just found");
        queue.count_dropped(history, 1);
        Arc::make_mut(&mut self.operations.losses).add_kept(cause);
        slot
    }

    /// Counts a copy that went straight into the dead-letter queue `id` of its subscription, and marks it as a dead letter.
    pub(crate) fn note_dead_letter(&mut self, id: QueueId, slot: Option<Slot>, cause: LossCause) {
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        queue.totals.count_dead_letter(self.clock);
        if let Some(slot) = slot
            && self.level >= SAFE_DEFAULTS_LEVEL
        {
            self.slab.history_mut(slot).drop_cause = Some(cause);
        }
    }

    /// Handles a plain message at the end of its queue's retention period.
    pub(crate) fn drop_expired(&mut self, slot: Slot) {
        let header = self.slab.header(slot);
        let history = self.slab.history(slot);
        let queue = &self.queues[&header.queue];

        let is_dead_letter = history.origin != QueueId(0) || history.drop_cause.is_some();
        let was_paused = queue.is_paused || queue.record.held_until >= Some(header.age_from);
        let is_deliberate = queue.attributes().message_retention_seconds < DELIBERATE_BELOW_SECONDS;
        if is_deliberate && !is_dead_letter && !was_paused {
            self.lose(slot, LossCause::Expired);
        } else {
            self.drop_message(slot, LossCause::Expired);
        }
    }

    /// Drops the messages of a removed webhook, and returns whether its queue is empty now. Otherwise the queue stays until
    /// its expiry timer has dropped the rest.
    pub(crate) fn close_webhook_queue(&mut self, id: QueueId) -> bool {
        for _ in 0..DROPPED_AT_ONCE_MAX {
            let queue = self.queues.get_mut(&id).expect("the caller found the queue");
            let Some((_, slot)) = queue.oldest(&self.slab) else {
                return true;
            };
            self.drop_message(slot, LossCause::Unsubscribed);
        }

        self.set_retention(id, 0);
        self.queues[&id].counters.total() == 0
    }

    /// Drops a message of a removed webhook, and removes the queue with its last message.
    pub(crate) fn drop_unsubscribed(&mut self, slot: Slot) {
        let id = self.slab.header(slot).queue;
        self.drop_message(slot, LossCause::Unsubscribed);
        if self.queues[&id].counters.total() == 0 {
            self.remove_queue(id);
        }
    }

    /// Removes a dropped message for good, and records the loss for its source.
    pub(crate) fn lose_dropped(&mut self, slot: Slot, cause: LossCause) {
        let header = self.slab.header(slot);
        let site = self.site_of_source(&self.queues[&header.queue], self.slab.history(slot).origin);
        self.record_loss(cause, site, 1);
        self.remove(slot);
    }

    /// Removes the oldest dropped messages of an account.
    pub(crate) fn trim_dropped(&mut self, tenant: TenantId, messages: u32) -> Outcome {
        if let Some(&id) = self.catalog.dropped().get(&tenant) {
            for _ in 0..messages.min(TRIM_MAX) {
                if !self.evict_oldest(id) {
                    break;
                }
            }
        }
        Outcome::Done
    }

    /// Deletes the dropped messages of one account, or of all accounts.
    pub(crate) fn delete_dropped(&mut self, account: Option<TenantId>) {
        for (tenant, id) in self.catalog.dropped().clone() {
            if account.is_none_or(|account| account == tenant) {
                self.remove_queue(id);
            }
        }
    }

    /// Returns the number of dropped messages by source and cause.
    pub(super) fn kept_by_source(&self) -> BTreeMap<(LossSite, LossCause), u64> {
        let mut kept: BTreeMap<_, u64> = BTreeMap::new();
        for queue in self.spare_queues(None).filter(|queue| queue.is_dropped()) {
            for ((origin, cause), count) in &queue.dropped {
                *kept
                    .entry((self.site_of_source(queue, *origin), *cause))
                    .or_default() += count;
            }
        }
        kept
    }

    /// Panics if a queue miscounts its dropped messages.
    pub(crate) fn check_dropped(&self) {
        for id in self.catalog.dropped().values() {
            let mut counted = BTreeMap::new();
            for (slot, header) in (0..).map(Slot).zip(self.slab.headers.iter()) {
                if header.queue == *id {
                    let history = self.slab.history(slot);
                    let cause = history.drop_cause.expect("a dropped message has a cause");
                    *counted.entry((history.origin, cause)).or_default() += 1;
                }
            }
            assert_eq!(self.queues[id].dropped, counted, "counts of dropped messages");
        }
    }

    fn site_of_source(&self, dropped: &Queue, origin: QueueId) -> LossSite {
        LossSite {
            account: Some(dropped.key().tenant),
            queue: self.catalog.origin(origin).map(|key| key.name.clone()),
            topic: None,
        }
    }

    /// Returns the origin of a message that is about to be dropped from the queue `own`. A dead letter belongs to the
    /// queue that it was meant for.
    fn retain_source(&mut self, slot: Slot, dropped: QueueId, own: QueueKey) -> QueueId {
        let history = self.slab.history(slot);
        if history.origin != QueueId(0) {
            return history.origin;
        }

        let of_subscriber = |_| self.subscriber_queue(slot, &mut SubscriberCache::default());
        let source = history.drop_cause.and_then(of_subscriber).unwrap_or(own);
        self.retain_by_name(dropped, &source)
    }

    /// Counts one more message whose origin is the queue `source`, and returns the id of that origin. A queue that does not
    /// exist gets an id that no queue will have.
    fn retain_by_name(&mut self, dropped: QueueId, source: &QueueKey) -> QueueId {
        let known = self.queue_id(source).or_else(|| {
            let mut origins = self.queues[&dropped].dropped.keys().map(|(origin, _)| *origin);
            origins.find(|origin| self.catalog.origin(*origin) == Some(source))
        });

        let id = known.unwrap_or_else(|| self.catalog.take_id());
        self.catalog.retain_origin(id, source);
        id
    }

    /// Returns the queue of an account's dropped messages, and creates it if necessary.
    fn dropped_queue(&mut self, tenant: TenantId) -> QueueId {
        if let Some(id) = self.catalog.dropped().get(&tenant) {
            return *id;
        }

        let name = QueueName::dropped();
        let key = QueueKey { tenant, name };
        let id = self.create_internal_queue(&key, Role::Dropped, self.dropped_seconds());
        self.catalog.insert(key, id);
        id
    }
}
