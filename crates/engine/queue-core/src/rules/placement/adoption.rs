//! Adoption: adds moved or restored accounts to a partition in one command, from their image (serialized state) and
//! their staged (previously uploaded) contents.
//!
//! Queue ids, sequence numbers, lease tokens and content ids are kept, so clients notice nothing. Slots, group indexes,
//! job rows and task numbers are reassigned. Times are shifted by the difference between the two state clocks, so no
//! time passes for an account during its move. Lists and timers are rebuilt by the same code as on load.

use std::collections::BTreeMap;
use std::sync::Arc;

use job_core::{FamilyRenumbering, Row, RowId, SAFE_DEFAULTS_LEVEL, Word, Workflow};
use types::{LogIndex, QueueId, Sequence, Slot, TenantId, Timestamp};

use crate::messages::header::{Header, NO_GROUP};
use crate::messages::history::{History, NO_HISTORY};
use crate::messages::serials::Serials;
use crate::placement::host_state::QUEUE_NUMBER_BITS;
use crate::queues::attempts::{Attempt, Attempts};
use crate::queues::deduplication::{AcceptedSend, Memory};
use crate::queues::retention_pause::PausedTime;
use crate::stored::account_image::AccountImage;
use crate::{
    Effect, Footprint, Partition, PlacementError, Queue, Selection, SelectiveTask, TaskStatus, legacy,
};

/// The offset that converts times from the source's state clock to the target's.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shift {
    source: Timestamp,
    target: Timestamp,
}

impl Shift {
    /// Converts a time. A result before the start of the target's clock is clamped to that start, so nothing ends
    /// earlier than it would have.
    pub(super) fn apply(self, at: Timestamp) -> Timestamp {
        self.target
            .plus(at.since(self.source))
            .minus(self.source.since(at))
    }

    pub(super) fn history(self, history: &History) -> History {
        History {
            visible_at: self.apply(history.visible_at),
            leased_at: self.apply(history.leased_at),
            ..*history
        }
    }

    pub(super) fn ids(self, ids: &Memory) -> Memory {
        Memory::restore(ids.ring.iter().map(|accepted| AcceptedSend {
            at: self.apply(accepted.at),
            ..*accepted
        }))
    }
}

impl Partition {
    /// Adopts an account from the first `bytes` bytes of its staged (previously uploaded) state. Changes nothing on
    /// error. `index` is the current entry's log index plus the content id offset.
    pub(crate) fn adopt_staged(
        &mut self,
        account: TenantId,
        bytes: u64,
        index: LogIndex,
    ) -> Result<(), PlacementError> {
        // An empty state adopts an empty account. This lets a home partition serve an account again after its log has
        // permanently lost the data.
        if bytes == 0 {
            self.discard_staged(account);
            return Ok(());
        }

        let image = self.staged_image(account, bytes)?;
        let slots = self
            .find_contents(&image, account)
            .ok_or(PlacementError::Damaged)?;

        let mark = self.hosting.root.marks.get(&account);
        if mark.is_some_and(|mark| mark.has_stayed) {
            self.reclaim_queues(|id| image.queues.contains_key(&id));
        }
        self.hosting.root.departed.retain(|_, owner| *owner != account);

        // Advance the content id offset past the source's last index, because topic sequence numbers are derived from
        // content ids and must keep increasing.
        let behind = image.root.last_index.0.saturating_add(1).saturating_sub(index.0);
        self.hosting.root.base = self.hosting.root.base.saturating_add(behind);
        self.adopt(image, slots, account);
        Ok(())
    }

    /// Decodes and validates an account image from the first `bytes` bytes of the state uploaded for the account.
    pub(crate) fn staged_image(&self, account: TenantId, bytes: u64) -> Result<AccountImage, PlacementError> {
        let state = self.hosting.staged_state(account, bytes);
        let contents = self
            .hosting
            .staged
            .get(&account.as_u64())
            .map_or(0, BTreeMap::len);
        let image = state.and_then(|state| AccountImage::read(state, contents, self.in_flight_max()).ok());
        let image = image.filter(|image| image.accounts().all(|owner| owner == account));
        // An image is rejected if it has retention pauses, archives, dropped messages or workflow fields that not every
        // node of the feature level could read, so that all nodes get the same result.
        let image = image.filter(|image| self.level >= legacy::LEVEL_23 || image.pauses.is_empty());
        let image = image.filter(|image| self.level >= legacy::LEVEL_26 || image.topics.archives.is_empty());
        let image = image.filter(|image| self.level >= SAFE_DEFAULTS_LEVEL || !image.needs_safe_defaults());

        let is_too_new = |extras: &job_core::Extras| {
            (self.level < legacy::LEVEL_23 && extras.needs_workflows_2())
                || (self.level < legacy::LEVEL_26 && extras.needs_workflows_3())
                || (self.level < SAFE_DEFAULTS_LEVEL
                    && extras
                        .workflow
                        .as_deref()
                        .is_some_and(Workflow::needs_safe_defaults))
        };
        let image = image.filter(|image| !image.jobs.iter().any(|(_, row)| is_too_new(row.job.extras())));
        image.ok_or(PlacementError::Damaged)
    }

    /// Returns, for each header of the image, the slot that holds its uploaded content. Returns `None` if a content is
    /// missing or has the wrong length, or if a queue id of the image is already in use here.
    pub(crate) fn find_contents(&self, image: &AccountImage, staged_for: TenantId) -> Option<Vec<Slot>> {
        if image.queues.keys().any(|id| self.queues.contains_key(id)) {
            return None;
        }
        let staged = self.hosting.staged.get(&staged_for.as_u64());
        let find = |(_, header): &(Slot, Header)| {
            let slot = *staged?.get(&header.payload())?;
            (self.slab.header(slot).content_bytes == header.content_bytes).then_some(slot)
        };
        image.headers.iter().map(find).collect()
    }

    /// Immediately frees the slots and job rows left by earlier copies of these queues. Otherwise the leftovers would
    /// become live again with the queues.
    fn reclaim_queues(&mut self, is_back: impl Fn(QueueId) -> bool) {
        self.sweep_queues(&is_back);
        for slot in (0..).map(Slot).take(self.slab.len()) {
            if self.garbage.is_empty() {
                return;
            }
            if is_back(self.slab.header(slot).queue) {
                self.garbage.remove_one();
                self.free(slot);
            }
        }
    }

    /// Immediately frees the job rows that these queues left when they were purged or deleted.
    pub(super) fn sweep_queues(&mut self, is_wanted: impl Fn(QueueId) -> bool) {
        for slot in self.jobs.sweep_queues(is_wanted) {
            self.part_from_job(slot);
        }
        self.free_forgotten_outputs();
    }

    /// Advances the lease token and group ticket counters past the values that the source partition has issued, and
    /// returns the [`Shift`] between the two clocks.
    pub(super) fn align_with_source(&mut self, image: &AccountImage) -> Shift {
        let root = &image.root;
        let theirs = Serials::restore(root.last_token, root.last_ticket, root.first_ticket);
        self.serials.skip(&theirs);
        Shift {
            source: root.clock,
            target: self.clock,
        }
    }

    /// Adds the accounts of an image. `slots` is the result of [`Partition::find_contents`].
    pub(crate) fn adopt(&mut self, mut image: AccountImage, mut slots: Vec<Slot>, staged_for: TenantId) {
        let shift = self.align_with_source(&image);
        let staged = self.release_staging(staged_for);

        let dropped = image.queues.values().filter(|queue| queue.is_dropped());
        let superseded: Vec<_> = dropped.filter_map(|queue| self.queue_id(queue.key())).collect();

        let ids = self.adopt_queues(&mut image, shift);
        let groups = self.adopt_headers(&image, &mut slots, shift);
        let orphans = self.adopt_jobs(&mut image, &slots, shift);

        let mut live: Vec<(Sequence, Slot)> = Vec::with_capacity(slots.len());
        for ((_, old), slot) in image.headers.iter().zip(slots) {
            let header = self.slab.header_mut(slot);
            // A job's age can be paused. This message has lost its job, and the source had not yet resumed the age, so
            // restart the age now.
            if old.is_job && !header.is_job {
                header.age_from = shift.target;
            }
            live.extend((!old.is_output()).then_some((old.sequence, slot)));
        }

        // Free the headers now, so that the lists that are built next can reuse the memory.
        image.headers = Vec::new();
        live.sort_unstable();
        ids.iter().for_each(|id| self.recount_jobs(*id));
        self.relist_messages(&live);
        groups.values().for_each(|index| self.relist_group(*index));

        for (_, slot) in &live {
            if self.slab.header(*slot).is_job {
                self.relist_job(*slot);
            }
        }

        for id in ids {
            self.complete_queue(id, &groups, shift);
        }
        for row in orphans {
            let ended = self.update_job(row, |job, now| job.discard(Word::known("purged"), now));
            debug_assert!(ended.is_ok(), "a job that has ended has no message");
        }

        self.adopt_tasks(&mut image, &live, shift);
        self.adopt_tables(image, shift);
        self.free_staged(staged);

        for id in superseded {
            self.join_dropped(id);
        }
    }

    /// Moves the dropped messages that an account had before its restore to the restored queue of dropped messages, and
    /// removes the queue `superseded`, which held them.
    fn join_dropped(&mut self, superseded: QueueId) {
        let key = self.queues[&superseded].key().clone();
        let restored = self.queue_id(&key).expect("the queue was adopted");

        loop {
            let queue = self
                .queues
                .get_mut(&superseded)
                .expect("the queue was found above");
            let Some((_, slot)) = queue.oldest(&self.slab) else {
                break;
            };
            let cause = self.slab.history(slot).drop_cause;
            self.transfer(slot, restored, |_, history| history.drop_cause = cause);
        }

        // The removal also frees the name, which both queues have.
        self.remove_queue(superseded);
        self.catalog.insert(key, restored);
    }

    /// Adds the queues without their messages, and returns their ids.
    fn adopt_queues(&mut self, image: &mut AccountImage, shift: Shift) -> Vec<QueueId> {
        let ids: Vec<_> = image.queues.keys().copied().collect();
        for queue in std::mem::take(&mut image.queues).into_values() {
            if let Some(mut paused) = image.pauses.remove(&queue.id()) {
                paused.until = shift.apply(paused.until);
                let pauses = Arc::make_mut(&mut self.operations.retention_pauses);
                pauses.ended.insert(queue.id(), paused);
            }
            self.adopt_queue(queue, shift);
        }
        ids
    }

    pub(super) fn adopt_queue(&mut self, mut queue: Queue, shift: Shift) -> &mut Queue {
        let id = queue.id();
        // Reserve the id if it has this partition's id prefix. After a restore or a truncated log, the partition may
        // have no record of issuing the id.
        if id.0 >> QUEUE_NUMBER_BITS == u64::from(self.hosting.root.id_space) {
            self.catalog.skip_ids_to(id);
        }

        // Only receipt handles need the index of adopted messages, and an internal queue has none.
        if !queue.is_internal() {
            queue.adopted.until = queue.record.next_sequence;
        }
        queue.record.purged_at = queue.record.purged_at.map(|at| shift.apply(at));
        queue.record.held_until = queue.record.held_until.map(|at| shift.apply(at));
        queue.deduplication = shift.ids(&queue.deduplication);

        if queue.is_dropped() {
            queue.set_retention(self.dropped_seconds());
        }

        self.accounts.add_queue(&mut queue);
        if !queue.is_internal() || queue.is_dropped() {
            self.catalog.insert(queue.key().clone(), id);
        }
        self.queues.entry(id).or_insert(queue)
    }

    /// Carries over the time for which a queue's retention was paused in the source.
    pub(super) fn adopt_pauses(&mut self, id: QueueId, theirs: Option<&PausedTime>, shift: Shift) {
        if let Some(theirs) = theirs {
            let pauses = Arc::make_mut(&mut self.operations.retention_pauses);
            let own = pauses.ended.entry(id).or_default();
            own.millis = own.millis.max(theirs.millis);
            own.until = own.until.max(shift.apply(theirs.until));
        }
    }

    /// Puts each header into a slot. Returns the new index of each group.
    fn adopt_headers(
        &mut self,
        image: &AccountImage,
        slots: &mut [Slot],
        shift: Shift,
    ) -> BTreeMap<u32, u32> {
        let mut groups = BTreeMap::new();
        for ((_, old), slot) in image.headers.iter().zip(slots) {
            let mut header = Header {
                is_job: false,
                ..*old
            };
            if !old.is_output() {
                header.age_from = shift.apply(old.age_from);
            }

            if old.group != NO_GROUP {
                let group = &image.groups[&old.group];
                let insert = || {
                    self.groups
                        .find_or_insert(group.queue, group.generation, &group.name)
                };
                header.group = *groups.entry(old.group).or_insert_with(insert);
                let new = self.groups.get_mut(header.group);
                new.ticket = group.ticket;
                new.messages += 1;
            }

            if old.history != NO_HISTORY {
                let history = shift.history(image.histories.get(old.history));
                if let Some(key) = image.root.origins.get(&history.origin) {
                    self.catalog.retain_origin(history.origin, key);
                }
                header.history = self.slab.histories.insert(history);
            }

            self.fill_staged(slot, header);
        }
        groups
    }

    /// Stores a header in the slot that holds its uploaded content. If another message with the same content has
    /// already taken that slot, uses a new slot and updates `slot`.
    pub(super) fn fill_staged(&mut self, slot: &mut Slot, header: Header) {
        if self.slab.header(*slot).is_staged() {
            *self.slab.header_mut(*slot) = header;
        } else {
            let from = std::mem::replace(slot, self.slab.insert(header));
            self.effects.push(Effect::Shared { slot: *slot, from });
        }
    }

    /// Adds the jobs. Returns the jobs whose message was purged from a dead-letter queue but not yet reclaimed by the
    /// source.
    fn adopt_jobs(&mut self, image: &mut AccountImage, slots: &[Slot], shift: Shift) -> Vec<RowId> {
        let counters = std::mem::take(&mut image.root.jobs);
        self.jobs.adopt_counters(counters, |at| shift.apply(at));
        let mut families = FamilyRenumbering::default();
        let mut orphans = Vec::new();
        for (ended, row) in std::mem::take(&mut image.jobs) {
            let is_orphan = !row.job.has_ended() && image.message_of(&row).is_none();
            let id = self.adopt_job((ended, row), image, slots, shift, &mut families);
            orphans.extend(is_orphan.then_some(id));
        }
        orphans
    }

    /// Adds one job row of an image, with its end time. The job's message and output must already be in `slots`.
    pub(super) fn adopt_job(
        &mut self,
        (ended, mut row): (Timestamp, Row),
        image: &AccountImage,
        slots: &[Slot],
        shift: Shift,
        families: &mut FamilyRenumbering,
    ) -> RowId {
        let new_slot = |old: Slot| image.position(old).map(|at| slots[at]);
        row.slot = row.slot.and_then(new_slot);
        let since = &mut row.job.extras_mut().unsupported_since;
        *since = since.map(|at| shift.apply(at));
        row.job.shift_waits(|at| shift.apply(at));
        row.job.shift_steps(|at| shift.apply(at));
        row.job.shift_lifetimes(|at| shift.apply(at));
        if let Some(slot) = row.slot {
            self.complete_old_job(&mut row.job, slot);
        }
        if let Some(output) = &mut row.job.extras_mut().output {
            output.slot = new_slot(output.slot).expect("an image has the outputs of its jobs");
        }

        let message = row.slot;
        let output = row.job.extras().output;
        let id = self.jobs.adopt(row, shift.apply(ended), families);
        if let Some(output) = output {
            self.slab.header_mut(output.slot).sequence = Sequence(id.number().into());
        }
        if let Some(slot) = message {
            self.slab.header_mut(slot).is_job = true;
        }
        id
    }

    /// Finishes adopting a queue after its messages are listed: sets the expiry timer, and converts the limits and the
    /// receive attempts.
    pub(super) fn complete_queue(&mut self, id: QueueId, groups: &BTreeMap<u32, u32>, shift: Shift) {
        self.schedule_expiry(id);
        self.list_source(id);

        let queue = self.queues.get_mut(&id).expect("it was adopted");
        if let Some(limiter) = &mut queue.record.limiter {
            let limiter = Arc::make_mut(limiter);
            limiter.window.shift(|at| shift.apply(at));
            let held = limiter
                .held_groups
                .iter()
                .filter_map(|old| groups.get(old).copied());
            limiter.held_groups = held.filter(|index| self.groups.get(*index).queue == id).collect();
        }

        let attempts = queue.attempts.ring.iter().map(|attempt| {
            let mut attempt = Attempt {
                at: shift.apply(attempt.at),
                visible_at: shift.apply(attempt.visible_at),
                ..attempt.clone()
            };
            for handle in &mut attempt.handles {
                handle.slot = queue.adopted.find(handle.sequence).unwrap_or(handle.slot);
            }
            attempt
        });
        let attempts = Attempts::restore(attempts);
        queue.attempts = attempts;
        self.accounts.recount_ids(queue);

        queue.change_worker_state(|state| state.throttles.shift(|at| shift.apply(at)));
        self.relist_throttles(id);
        self.time_quarantine(id);
    }

    /// Adds the move tasks under new numbers. `live` lists the adopted messages.
    fn adopt_tasks(&mut self, image: &mut AccountImage, live: &[(Sequence, Slot)], shift: Shift) {
        let mut collecting: BTreeMap<QueueId, Selection> = BTreeMap::new();
        for (mut task, selective) in std::mem::take(&mut image.root.tasks) {
            task.next_at = shift.apply(task.next_at);
            // Restart an unfinished scan, because its position was a slot number of the source.
            task.selective = selective.map(|selective| {
                let scanned = selective.scanned.map(|_| 0);
                Box::new(SelectiveTask { scanned, ..selective })
            });

            let source = task.source;
            let is_running = task.status == TaskStatus::Running;
            let has_scanned = task
                .selective
                .as_ref()
                .filter(|selective| is_running && selective.scanned.is_none());
            collecting.extend(has_scanned.map(|selective| (source, selective.selection.clone())));

            let number = self.tasks.add(task);
            let queue = self.queues.get_mut(&source).filter(|_| is_running);
            if let Some(moving) = queue.and_then(|queue| queue.record.moving.as_mut()) {
                moving.task = number;
            }
        }

        for &(sequence, slot) in live {
            let id = self.slab.header(slot).queue;
            if collecting
                .get(&id)
                .is_some_and(|selection| self.is_selected(id, selection, slot))
                && let Some(queue) = self.queues.get_mut(&id)
            {
                queue.selected.insert(sequence, slot);
            }
        }
    }

    /// Adds the deleted names, the topics with their archives, and the schedules.
    fn adopt_tables(&mut self, image: AccountImage, shift: Shift) {
        let names = image.root.deleted_names.into_iter();
        let names: Vec<_> = names.map(|(at, key)| (shift.apply(at), key)).collect();
        self.catalog.adopt_deleted(names);

        let root = &mut self.topics.root;
        let theirs = image.topics.root;
        root.last_revision = root.last_revision.max(theirs.last_revision);
        root.last_subscription = root.last_subscription.max(theirs.last_subscription);
        self.topics.archives.extend(image.topics.archives);
        for (key, (topic, ids)) in image.topics.by_key {
            self.accounts
                .recount_topic(key.tenant, None, Some(Footprint::from_topic(&topic)));
            self.topics.by_key.insert(key.clone(), (topic, Memory::default()));
            self.change_topic_ids(&key, |empty| *empty = shift.ids(&ids));
        }

        self.schedules.adopt(image.schedules.stored());
        for schedule in image.schedules.stored().iter() {
            self.recount_schedule(schedule.queue, None, Some(schedule.definition.held_bytes()));
        }
    }
}
