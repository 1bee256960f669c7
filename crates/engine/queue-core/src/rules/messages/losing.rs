//! Records losses: accepted messages and jobs that are removed before a consumer has finished them. Every such removal
//! must be recorded through this module.

use std::sync::Arc;

use job_core::Advance;
use types::{QueueId, Slot, TenantId, TopicKey};

use crate::messages::header::Header;
use crate::{DeniedQueues, Effect, LossCause, LossSite, Losses, Partition, Topic, legacy};

impl Partition {
    /// Returns the losses that the partition has recorded.
    pub fn losses(&self) -> Arc<Losses> {
        let mut all = Arc::clone(&self.operations.losses);
        // Include the losses recorded below feature level 21, so that they stay listed after the level rises.
        if !self.unstored_losses.is_empty() {
            Arc::make_mut(&mut all).absorb(&self.unstored_losses);
        }
        if self.has_dropped_queues() {
            Arc::make_mut(&mut all).kept = self.kept_by_source();
        }
        all
    }

    /// Removes the names from the losses of a deleted account, because the account id may be reused.
    pub(crate) fn anonymize_losses(&mut self, account: TenantId) {
        for losses in [&mut self.operations.losses, &mut self.unstored_losses] {
            Arc::make_mut(losses).anonymize(account);
        }
    }

    /// Removes an unprocessed live message and records the loss. The message's job, if any, is discarded with the
    /// cause's name as its error code.
    pub(crate) fn lose(&mut self, slot: Slot, cause: LossCause) {
        self.record_loss_in(self.slab.header(slot).queue, cause, 1);
        if self.slab.header(slot).is_job {
            self.discard_job(slot, cause.name());
        }
        self.remove(slot);
    }

    /// Discards the job of a message that a client deletes or moves out of its quarantine.
    #[cold]
    pub(crate) fn lose_job(&mut self, slot: Slot, reason: &'static str) {
        if let Some((_, home)) = self.jobs.at(slot) {
            self.record_loss_in(home.queue, LossCause::JobDiscarded, 1);
        }
        self.discard_job(slot, reason);
    }

    /// Returns the reason that a subscription's queue does not accept a copy of a message.
    pub(crate) fn cause_of_failed_delivery(
        &self,
        topic: &Topic,
        denied: &DeniedQueues,
        number: u32,
    ) -> LossCause {
        let name = topic.subscriptions[&number].queue.as_ref();
        match name.and_then(|name| self.queue_id(&topic.key.queue(name))) {
            None => LossCause::DeliveryNoQueue,
            Some(_) if denied.queues.contains(&number) => LossCause::DeliveryDenied,
            Some(_) => LossCause::DeliveryInvalid,
        }
    }

    /// Drops a copy that neither a subscription's queue nor its dead-letter queue has accepted. `like` is a header with
    /// the content, the send time and the subscription. Returns the slot of the copy if it is kept.
    #[cold]
    pub(crate) fn drop_delivery(
        &mut self,
        (topic, denied): (&Topic, &DeniedQueues),
        like: Header,
        group: Option<&str>,
    ) -> Option<Slot> {
        let number = like.via.number();
        if !self.keeps_dropped() {
            self.lose_delivery((topic, denied), number);
            return None;
        }

        // As in a publish, a standard queue does not get the groups of a FIFO topic.
        let name = topic.subscriptions[&number].queue.as_ref();
        let has_group = name.is_some_and(|name| name.is_fifo() || !topic.key.name.is_fifo());
        let group = if has_group { group } else { None };

        let cause = self.cause_of_failed_delivery(topic, denied, number);
        Some(self.add_dropped((topic.key.tenant, name), like, group, cause))
    }

    /// Records that a subscription's copy of a message is neither delivered nor kept.
    #[cold]
    pub(crate) fn lose_delivery(&mut self, (topic, denied): (&Topic, &DeniedQueues), number: u32) {
        let subscription = &topic.subscriptions[&number];
        let site = LossSite {
            // Omit the name of a webhook's queue, because that name is a secret.
            queue: subscription.queue.clone().filter(|_| !subscription.owns_queue),
            ..LossSite::of_topic(&topic.key)
        };
        self.record_loss(self.cause_of_failed_delivery(topic, denied, number), site, 1);
    }

    /// Records as losses the scheduled runs that a schedule missed, or skipped because its previous job had not ended.
    pub(crate) fn lose_ticks(&mut self, queue: QueueId, advance: Advance) {
        self.record_loss_in(queue, LossCause::TickMissed, advance.missed);
        self.record_loss_in(queue, LossCause::TickOverlap, advance.is_overlap.into());
    }

    pub(crate) fn record_loss_in(&mut self, id: QueueId, cause: LossCause, count: u64) {
        if count > 0
            && let Some(queue) = self.queue(id)
        {
            let site = LossSite {
                account: Some(queue.key().tenant),
                queue: Some(queue.key().name.clone()),
                topic: None,
            };
            self.report_loss(id, cause, count);
            self.record_loss(cause, site, count);
        }
    }

    /// Reports evictions, and the losses in a webhook's queue, for the counts of `holdfast sub stats`.
    pub(super) fn report_loss(&mut self, id: QueueId, cause: LossCause, count: u64) {
        if cause == LossCause::Evicted || self.queues[&id].is_webhook() {
            self.effects.push(Effect::Lost {
                queue: id,
                cause,
                messages: u32::try_from(count).unwrap_or(u32::MAX),
            });
        }
    }

    pub(crate) fn record_loss(&mut self, cause: LossCause, site: LossSite, count: u64) {
        // Below level 21, the record of losses is not part of the state.
        let losses = if self.level >= legacy::LEVEL_21 {
            &mut self.operations.losses
        } else {
            &mut self.unstored_losses
        };
        if count > 0 {
            Arc::make_mut(losses).add(cause, site, count, self.clock);
        }
    }
}

impl LossSite {
    pub(crate) fn of_topic(key: &TopicKey) -> Self {
        Self {
            account: Some(key.tenant),
            queue: None,
            topic: Some(key.name.clone()),
        }
    }
}
