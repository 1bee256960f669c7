//! Restores selected queues from a backup into an account that is being served, in one command. `merged_jobs.rs`
//! selects their jobs.
//!
//! A missing queue is adopted with its settings and sequence numbers. An existing queue keeps its id and settings, so
//! that waiting clients notice nothing. Its restored messages get new sequence numbers, so that old receipt handles
//! cannot match them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

use types::{QueueId, QueueName, Sequence, Slot, TenantId};

use super::adoption::Shift;
use super::merged_jobs::{Choice, JobPlan, Targets};
use crate::messages::adopted_messages::AdoptedMessages;
use crate::messages::header::{Delivery, Header, NO_GROUP};
use crate::messages::history::NO_HISTORY;
use crate::queues::attempts::Attempts;
use crate::queues::deduplication::Memory;
use crate::rules::queues::subscribers::topics_in_account;
use crate::stored::account_image::AccountImage;
use crate::{
    Effect, FILTERED_GROUP_TAG, Partition, PlacementError, Queue, QueueError, Quota, RestorePause,
    RestoredQueues, WEBHOOK_QUEUE_PREFIX, legacy,
};

/// Adjustments for the messages of one restored queue.
#[derive(Debug, Clone, Copy)]
struct Source {
    /// Whether the queue was missing. If so, its messages keep their sequence numbers.
    is_new: bool,
    /// Number of seconds by which the queue's current retention is shorter than its retention in the backup. Message
    /// ages are reduced by this amount, so that messages do not expire on arrival.
    shortened_seconds: u32,
}

impl Partition {
    /// Checks that the named queues can be restored, and returns their ids in the image.
    pub(crate) fn check_merge(
        &self,
        image: &AccountImage,
        names: &[QueueName],
        account: TenantId,
    ) -> Result<BTreeSet<QueueId>, QueueError> {
        let names = names.iter().collect::<BTreeSet<_>>();
        let mut ids = BTreeSet::new();
        let mut missing = 0;
        let keys: BTreeSet<_> = image.queues.values().map(Queue::key).collect();

        for saved in image
            .queues
            .values()
            .filter(|queue| names.contains(&queue.key().name))
        {
            match self.queue_id(saved.key()) {
                Some(id) if self.queues[&id].counters().total() > 0 => {
                    return Err(PlacementError::QueueNotEmpty.into());
                }
                Some(_) => {}
                None if saved.key().name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX) => {
                    return Err(PlacementError::WebhookDeleted.into());
                }
                None => missing += 1,
            }
            ids.insert(saved.id());
        }

        if ids.len() != names.len() || keys.len() != image.queues.len() {
            return Err(PlacementError::Damaged.into());
        }

        let own = image
            .headers
            .iter()
            .filter(|(_, header)| ids.contains(&header.queue));
        let bytes = own
            .clone()
            .map(|(_, header)| u64::from(header.content_bytes))
            .sum();

        self.accounts.check(account, Quota::Queues, missing)?;
        self.accounts
            .check(account, Quota::Messages, own.count() as u64)?;
        // From level 26 on, the quota leaves out spare copies, which can be evicted.
        if self.level >= legacy::LEVEL_26 {
            self.check_quota(account, Quota::Bytes, bytes)?;
        } else {
            self.accounts.check(account, Quota::Bytes, bytes)?;
        }
        Ok(ids)
    }

    /// Restores the queues that [`Partition::check_merge`] returned. None of the image's ids may be in use.
    pub(crate) fn merge(
        &mut self,
        mut image: AccountImage,
        mut slots: Vec<Slot>,
        queues: BTreeSet<QueueId>,
        account: TenantId,
    ) -> RestoredQueues {
        let shift = self.align_with_source(&image);
        let staged = self.release_staging(account);
        // Job rows left by a purge still refer to their children and dead letters, so free those rows first.
        self.sweep_queues(|_| true);

        let mut restored = RestoredQueues::default();
        let mut targets = Targets {
            restored: queues,
            ..Targets::default()
        };
        let sources = self.merge_queues(&mut image, &mut targets, shift, &mut restored);

        let plan = self.plan_jobs(&mut image, &targets);
        let cancelled = self.cancelled_children(&image, (&targets, &plan), account);
        restored.forgotten_children = self.remove_superseded_jobs(&image, &targets, &plan, account);
        let families = self.join_parents(&mut image, &plan, account);

        let destinations = destinations(&image, &targets, &plan);
        self.remove_former_dead_letters(&image, &targets, &destinations);
        let mut live = self.merge_headers(&image, &mut slots, (&sources, &destinations), shift);
        self.merge_jobs(
            &mut image,
            (&targets, &plan),
            (&slots, shift),
            families,
            &mut restored,
        );

        for (((_, old), slot), to) in image.headers.iter().zip(&slots).zip(&destinations) {
            // The message is no longer a job, so restart its age, which was paused for the job.
            if to.is_some() && old.is_job && !self.slab.header(*slot).is_job {
                self.slab.header_mut(*slot).age_from = self.clock;
            }
        }

        drop((image, slots, destinations));
        live.sort_unstable();
        self.enter_merged(&live, &targets, &mut restored);
        self.cancel_restored(&cancelled);
        self.free_staged(staged);
        restored
    }

    /// Maps each queue of the image to a local queue, and creates the restored queues that are missing. Returns a
    /// [`Source`] for each restored queue.
    fn merge_queues(
        &mut self,
        image: &mut AccountImage,
        targets: &mut Targets,
        shift: Shift,
        restored: &mut RestoredQueues,
    ) -> BTreeMap<QueueId, Source> {
        let mut sources = BTreeMap::new();
        for (id, saved) in take(&mut image.queues) {
            let found = self.queue_id(saved.key());
            targets.names.insert(id, saved.key().name.clone());
            if !targets.restored.contains(&id) {
                targets.ids.extend(found.map(|here| (id, here)));
                continue;
            }

            let here = found.unwrap_or(id);
            let name = saved.key().name.clone();
            let created = saved.created();
            let retention = saved.attributes().message_retention_seconds;
            let was_filtered = saved.tags().any(|(key, _)| key == FILTERED_GROUP_TAG);
            let saved_tags = saved.record.settings.tags.clone();
            self.adopt_pauses(here, image.pauses.get(&id), shift);
            if found.is_some() {
                self.refill_queue(here, &saved, shift);
                if RestorePause::Webhook.is_in(&saved_tags) {
                    self.pause_refilled_webhook(here);
                }
            } else {
                self.recreate_queue(saved, shift);
                restored.created.push(name.clone());
            }

            // Below level 26, no queue has the tag of a filtered group.
            if was_filtered && self.level >= legacy::LEVEL_26 {
                let is_unsubscribed = !self.is_subscribed_as_group(here);
                self.set_filtered_group_tag(here, is_unsubscribed);
            }

            let queue = &self.queues[&here];
            let source = Source {
                is_new: found.is_none(),
                shortened_seconds: retention.saturating_sub(queue.attributes().message_retention_seconds),
            };

            // Restore schedules only into a new or recreated queue. Schedules survive a purge, so if the original queue
            // lacks a schedule, it was deleted on purpose.
            if source.is_new || queue.created() != created {
                for schedule in image.schedules.of_queue(id, None) {
                    let mut schedule = schedule.clone();
                    schedule.queue = here;
                    if self.schedules.get(&schedule.key()).is_none() {
                        // A queue that was missing has its marks already.
                        let pause = RestorePause::Schedule(schedule.name.clone());
                        if !source.is_new && pause.is_in(&saved_tags) {
                            self.mark_restore_pause(here, &pause);
                        }

                        restored.schedules.push((name.clone(), schedule.name.clone()));
                        self.recount_schedule(here, None, Some(schedule.definition.held_bytes()));
                        self.schedules.put(schedule);
                    }
                }
            }

            targets.ids.insert(id, here);
            sources.insert(id, source);
        }

        // Advance the subscription numbering, so that no new subscription reuses a number that a restored message
        // refers to.
        let root = &mut self.topics.root;
        let theirs = &image.topics.root;
        root.last_revision = root.last_revision.max(theirs.last_revision);
        root.last_subscription = root.last_subscription.max(theirs.last_subscription);
        sources
    }

    /// Returns whether a queue named `TOPIC--GROUP` is subscribed to that topic.
    fn is_subscribed_as_group(&self, id: QueueId) -> bool {
        let key = self.queues[&id].key();

        topics_in_account(self, key.tenant).any(|topic| {
            let stem = topic.key.name.as_str().trim_end_matches(QueueName::FIFO_SUFFIX);
            let suffix = key.name.as_str().strip_prefix(stem);
            let mut subscriptions = topic.subscriptions.values();
            suffix.is_some_and(|suffix| suffix.starts_with("--"))
                && subscriptions.any(|one| one.queue.as_ref() == Some(&key.name))
        })
    }

    /// Adds or removes the tag [`FILTERED_GROUP_TAG`].
    pub(super) fn set_filtered_group_tag(&mut self, id: QueueId, is_set: bool) {
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        let tags = &mut Arc::make_mut(&mut queue.record.settings).tags;
        if is_set {
            tags.set(&[(FILTERED_GROUP_TAG.into(), "true".into())]);
        } else {
            tags.remove(&[FILTERED_GROUP_TAG.into()]);
        }
        self.accounts.recount_own(queue);
    }

    /// Adds a queue without its messages, its move task and its receive attempts.
    fn recreate_queue(&mut self, mut queue: Queue, shift: Shift) {
        let id = queue.id();
        queue.record.moving = None;
        queue.attempts = Attempts::default();
        self.adopt_queue(queue, shift).adopted = AdoptedMessages::default();
        self.complete_queue(id, &BTreeMap::new(), shift);
    }

    /// Prepares an existing empty queue for the messages of a saved queue, and restores the deduplication ids that a
    /// purge dropped.
    fn refill_queue(&mut self, id: QueueId, saved: &Queue, shift: Shift) {
        let clock = self.clock;
        let queue = self.queues.get_mut(&id).expect("the caller found the queue");
        queue.forget_last_age();
        let held_until = saved.record.held_until.map(|at| shift.apply(at));
        queue.record.held_until = queue.record.held_until.max(held_until);

        let theirs = shift.ids(&saved.deduplication);
        let unknown = theirs
            .ring
            .iter()
            .filter(|one| queue.deduplication.find(&one.key, clock).is_none());
        let mut accepted: Vec<_> = unknown.chain(queue.deduplication.ring.iter()).copied().collect();
        accepted.sort_by_key(|one| one.at);
        queue.deduplication = Memory::restore(accepted);
        self.accounts.recount_ids(queue);
    }

    /// Removes the old copies of quarantined jobs that are being restored. A purge of the home queue left those copies
    /// in the dead-letter queue as plain messages.
    fn remove_former_dead_letters(
        &mut self,
        image: &AccountImage,
        targets: &Targets,
        destinations: &[Option<QueueId>],
    ) {
        let identity = |queue, header: &Header| (queue, header.sequence, header.sent, header.content_bytes);
        let returning: BTreeSet<_> = (image.headers.iter().zip(destinations))
            .filter(|((_, old), _)| !old.is_output() && !targets.restored.contains(&old.queue))
            .filter_map(|((_, old), to)| Some(identity((*to)?, old)))
            .collect();
        if returning.is_empty() {
            return;
        }

        for slot in (0..).map(Slot).take(self.slab.len()) {
            let header = self.slab.header(slot);
            if !header.is_job && returning.contains(&identity(header.queue, header)) && self.is_live(slot) {
                self.remove(slot);
            }
        }
    }

    /// Stores the restored headers in the slots of their contents, and returns the restored messages. The messages are
    /// not in any list yet.
    fn merge_headers(
        &mut self,
        image: &AccountImage,
        slots: &mut [Slot],
        (sources, destinations): (&BTreeMap<QueueId, Source>, &[Option<QueueId>]),
        shift: Shift,
    ) -> Vec<(Sequence, Slot)> {
        let mut order: Vec<usize> = (0..slots.len())
            .filter(|at| destinations[*at].is_some())
            .collect();
        order.sort_unstable_by_key(|at| {
            let old = &image.headers[*at].1;
            (!sources.contains_key(&old.queue), old.queue, old.sequence)
        });

        let mut live = Vec::with_capacity(order.len());
        for at in order {
            let old = &image.headers[at].1;
            let Some(queue) = destinations[at].filter(|_| !old.is_output()) else {
                self.fill_staged(&mut slots[at], *old);
                continue;
            };
            let header = self.merged_header(image, old, (queue, sources.get(&old.queue)), shift);
            self.fill_staged(&mut slots[at], header);
            live.push((header.sequence, slots[at]));
        }
        live
    }

    /// Builds the header for a restored message at the end of a queue. `source` is `None` if the message comes from a
    /// queue that is not itself restored.
    fn merged_header(
        &mut self,
        image: &AccountImage,
        old: &Header,
        (id, source): (QueueId, Option<&Source>),
        shift: Shift,
    ) -> Header {
        let mut header = Header {
            queue: id,
            is_job: false,
            age_from: self.clock,
            ..*old
        };

        if let Some(source) = source {
            let paused = image.pauses.get(&old.queue);
            let age_from = paused.map_or(old.age_from, |paused| paused.age_from(old.age_from));
            let age_from = shift.apply(age_from).plus_seconds(source.shortened_seconds);
            header.age_from = age_from.min(self.clock);
        }

        if !source.is_some_and(|source| source.is_new) {
            let queue = self.queues.get_mut(&id).expect("a destination exists");
            header.sequence = queue.take_sequence();
        }

        let group = image.groups.get(&old.group).map(|group| &*group.name);
        header.group = self.group_after_move(id, group);
        if header.group != NO_GROUP {
            self.groups.get_mut(header.group).messages += 1;
        }

        if old.history != NO_HISTORY {
            let mut history = shift.history(image.histories.get(old.history));
            if let Some(key) = image.root.origins.get(&history.origin) {
                history.origin = self.queue_id(key).unwrap_or(history.origin);
                self.catalog.retain_origin(history.origin, key);
            }
            header.history = self.slab.histories.insert(history);
        }
        header
    }

    /// Adds the restored messages to the lists of their queues. Their jobs must already be restored.
    fn enter_merged(&mut self, live: &[(Sequence, Slot)], targets: &Targets, restored: &mut RestoredQueues) {
        targets.ids.values().for_each(|id| self.recount_jobs(*id));
        self.relist_messages(live);

        let own: BTreeSet<QueueId> = targets.restored.iter().map(|id| targets.ids[id]).collect();
        for &(_, slot) in live {
            let header = *self.slab.header(slot);
            if own.contains(&header.queue) {
                restored.messages += 1;
            } else {
                restored.other_messages += 1;
            }
            if self.queues[&header.queue].is_fifo() {
                self.refresh_group(header.group);
            }
            if header.is_job {
                self.relist_job(slot);
            }
        }

        // A quarantined job whose dead-letter queue is missing was restored into its home queue, and must not be
        // delivered there.
        for &(_, slot) in live {
            if self.slab.header(slot).delivery == Delivery::Available {
                self.keep_quarantined(slot);
            }
        }

        for id in targets.ids.values() {
            self.schedule_expiry(*id);
            if self.has_available(*id) {
                self.effects.push(Effect::Available(*id));
            }
        }
    }
}

/// Returns the destination queue of each header of an image, or `None` if the header is not restored. An output keeps
/// its placeholder queue id.
fn destinations(image: &AccountImage, targets: &Targets, plan: &JobPlan) -> Vec<Option<QueueId>> {
    let restored = |header: &Header| targets.restored.get(&header.queue).map(|id| targets.ids[id]);
    let mut destinations: Vec<_> = image.headers.iter().map(|(_, header)| restored(header)).collect();
    for ((_, row), choice) in image.jobs.iter().zip(&plan.choices) {
        // If a job's home queue is missing, its dead letter is restored as a plain message.
        let Some(&home) = targets.ids.get(&row.home.queue) else {
            continue;
        };

        let is_added = *choice == Choice::Add;
        if let Some(at) = image.message_of(row) {
            let lies_in = targets.ids.get(&image.headers[at].1.queue).copied();
            destinations[at] = is_added.then(|| lies_in.unwrap_or(home));
        }
        if let Some(at) = row
            .job
            .extras()
            .output
            .and_then(|output| image.position(output.slot))
        {
            destinations[at] = is_added.then_some(image.headers[at].1.queue);
        }
    }
    destinations
}
