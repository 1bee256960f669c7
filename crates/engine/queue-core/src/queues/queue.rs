//! One queue: its attributes, its counters, and the orders in which its messages are received and expire.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use types::{QueueId, QueueKey, Sequence, Slot, Timestamp, WallTime, limits};

use super::attempts::Attempts;
use super::attributes::QueueAttributes;
use super::deduplication::Memory;
use super::footprint::Footprint;
use super::limiter::Limiter;
use super::order::Order;
use super::page::Page;
use super::tags::Tags;
use super::task::MoveProgress;
use super::totals::Totals;
use super::worker_state::WorkerState;
use crate::base::chunked::{ChunkedDeque, RELOCATED_BYTES_MAX};
use crate::base::level::ends_after;
use crate::messages::adopted_messages::AdoptedMessages;
use crate::messages::aging::{Age, UnsteadyMessages};
use crate::messages::enqueue_entry::EnqueueEntry;
use crate::messages::header::{Delivery, Header, RetentionState};
use crate::messages::history::History;
use crate::messages::line::Entry;
use crate::messages::slab::{LineOwner, Slab};
use crate::{LossCause, legacy};

/// The prefix of a webhook's queue name. The rest of the name is the subscription's id, which must stay secret.
pub const WEBHOOK_QUEUE_PREFIX: &str = "sns-hook-";

/// The number of messages in a queue, by state. Each message is in exactly one counter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages that can be received, or would be if their group were not blocked.
    pub visible: u64,
    /// Messages whose delay has not ended.
    pub delayed: u64,
    /// Messages that were received and not deleted, and whose lease has not ended.
    pub in_flight: u64,
}

impl Counters {
    /// Returns the number of all messages.
    pub const fn total(&self) -> u64 {
        self.visible + self.delayed + self.in_flight
    }

    pub(crate) fn counter_mut(&mut self, delivery: Delivery) -> &mut u64 {
        match delivery {
            Delivery::Delayed => &mut self.delayed,
            Delivery::Available => &mut self.visible,
            Delivery::InFlight => &mut self.in_flight,
        }
    }
}

/// The name, attributes, tags and timestamps of a queue. Shared with snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) key: QueueKey,
    pub(crate) attributes: QueueAttributes,
    pub(crate) tags: Tags,
    pub(crate) created: WallTime,
    pub(crate) modified: WallTime,
}

/// The purpose of a queue. Clients can reach only ordinary queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Ordinary,
    /// The internal queue that holds the archive of a topic.
    Archive,
    /// The internal queue in which a subscription's live messages wait behind a replay.
    Withheld,
    /// The internal queue that holds the dropped messages of an account. Operators reach it by its reserved name.
    Dropped,
}

/// The fields of a queue that a snapshot stores.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    pub(crate) id: QueueId,
    pub(crate) settings: Arc<Settings>,
    pub(crate) next_sequence: Sequence,
    /// Purge boundary: messages with a lower sequence number were purged.
    pub(crate) floor: Sequence,
    /// The number of purges. Groups of an older generation no longer exist.
    pub(crate) generation: u32,
    pub(crate) purged_at: Option<Timestamp>,
    /// Standard queues: whether any message has ever had a group. If so, groups are served in turn (fair queuing).
    pub(crate) is_fair: bool,
    /// Standard queues: the number of messages delivered, modulo four. Every fourth delivery is the oldest message,
    /// regardless of its group.
    pub(crate) takes: u8,
    /// The progress of the move task that is emptying the queue.
    pub(crate) moving: Option<MoveProgress>,
    /// The queue's limits, if any. Stored in a separate snapshot section.
    pub(crate) limiter: Option<Arc<Limiter>>,
    /// The most recent time until which a limit or a pause held back the queue's jobs. Stored in a separate snapshot
    /// section.
    pub(crate) held_until: Option<Timestamp>,
    /// The throttles of groups and the declared failure hooks, if any. Stored in a separate snapshot section.
    pub(crate) worker_state: Option<Arc<WorkerState>>,
    /// The queue's purpose. Derived on load from the name, and from the archives, which name their queues.
    pub(crate) role: Role,
}

impl Record {
    /// Returns the record of a new, ordinary queue.
    pub(crate) fn new(id: QueueId, settings: Settings) -> Self {
        Self {
            id,
            settings: Arc::new(settings),
            next_sequence: Sequence(1),
            floor: Sequence(1),
            generation: 0,
            purged_at: None,
            is_fair: false,
            takes: 0,
            moving: None,
            limiter: None,
            held_until: None,
            worker_state: None,
            role: Role::Ordinary,
        }
    }

    #[inline]
    pub(crate) fn is_internal(&self) -> bool {
        self.role != Role::Ordinary
    }

    /// Returns the time at which a hidden message's delay or lease ends. A FIFO queue applies its current delay to all
    /// messages, measured from each message's send time.
    pub(crate) fn hidden_until(&self, level: u32, header: &Header, history: &History) -> Timestamp {
        let attributes = &self.settings.attributes;
        // Below level 11, a change of the delay rewrites `visible_at` in every message instead.
        if level >= legacy::LEVEL_11 && attributes.fifo.is_some() && header.delivery == Delivery::Delayed {
            return ends_after(level, header.age_from, attributes.delay_seconds);
        }
        history.visible_at
    }
}

/// One queue.
#[derive(Debug)]
pub struct Queue {
    pub(crate) record: Record,
    pub(crate) counters: Counters,
    /// Total size of the messages' contents, in bytes.
    pub(crate) bytes: u64,
    /// The total footprint (memory, disk and id usage) of the queue and its messages.
    pub(crate) held: Footprint,
    /// Memory used apart from messages and ids: attributes, tags, jobs, schedules and limits.
    pub(crate) own_bytes: u64,
    /// The part of `own_bytes` that jobs use, including ended jobs.
    pub(crate) job_bytes: u64,
    /// Total length of the jobs' outputs, which are on disk.
    pub(crate) output_bytes: u64,
    /// Number of jobs that have not ended.
    pub(crate) open_jobs: u64,
    /// Number of open jobs that are not quarantined.
    pub(crate) live_jobs: u64,
    /// Number of jobs that are still in their initial delay.
    pub(crate) scheduled_jobs: u64,
    /// FIFO queues: the number of messages that are in flight but not running, because their job is waiting.
    pub(crate) waiting_in_flight: u64,
    /// The available messages whose job has only its failure hook left to run.
    pub(crate) due_hooks: BTreeSet<(Sequence, Slot)>,
    /// In the queue of dropped messages: the number of messages for each origin and cause.
    pub(crate) dropped: BTreeMap<(QueueId, LossCause), u64>,
    /// In other queues: the number of dead letters from each origin.
    pub(crate) dead_letters: BTreeMap<QueueId, u64>,
    /// Number of schedules. Their memory, `schedule_bytes`, is included in `own_bytes`.
    pub(crate) schedules: u32,
    pub(crate) schedule_bytes: u64,
    pub(crate) totals: Totals,
    /// Whether an operator has paused delivery.
    pub(crate) is_paused: bool,
    /// Whether the queue has the tag `holdfast:unread`.
    pub(crate) is_unread: bool,
    /// Maximum number of in-flight messages, copied from the partition.
    pub(crate) in_flight_max: u64,
    pub(crate) deduplication: Memory,
    /// FIFO queues: recent receives that a client can repeat with the same attempt id.
    pub(crate) attempts: Attempts,
    /// The order in which messages are served.
    pub(crate) order: Order,
    /// The messages that a running task has matched against an operator's selection, but not yet moved or deleted.
    pub(crate) selected: BTreeMap<Sequence, Slot>,
    /// The messages that moved here with the queue from another partition.
    pub(crate) adopted: AdoptedMessages,
    /// The main expiry list, ordered by age, which is also sequence order. Excludes the messages in `late_ages`, and
    /// those moved to `unsteady`.
    ages: ChunkedDeque<Entry>,
    /// Min-heap of "late" messages: those that were already older on arrival than the last message of `ages`, and would
    /// break its order. Dead-letter moves produce such messages.
    late_ages: BinaryHeap<Reverse<(Timestamp, Sequence, Slot)>>,
    /// Jobs whose age was paused or restarted; `None` until there is such a job.
    unsteady: Option<Box<UnsteadyMessages>>,
    /// The `age_from` of the last message added to `ages`.
    last_age: Timestamp,
    /// The time of the queue's entry in the expiry heap; `NEVER` if there is no entry.
    pub(crate) expiry_at: Timestamp,
    /// The earliest time at which a tick can free a deduplication id or receive attempt id of the queue; `NEVER` if
    /// there is none.
    pub(crate) ids_over_at: Timestamp,
}

/// Number of stale entries that the expiry lists may hold before a clean-up is considered.
const CLEAN_FLOOR: usize = 1_024;
/// Maximum number of `late_ages` entries that are sorted to build one page of a message listing.
const LATE_SORTED_MAX: usize = 100_000;

impl Queue {
    pub(crate) fn new(record: Record) -> Self {
        Self {
            order: Order::new(record.settings.attributes.fifo.is_some()),
            record,
            counters: Counters::default(),
            bytes: 0,
            held: Footprint::default(),
            own_bytes: 0,
            job_bytes: 0,
            output_bytes: 0,
            open_jobs: 0,
            live_jobs: 0,
            scheduled_jobs: 0,
            waiting_in_flight: 0,
            due_hooks: BTreeSet::new(),
            dropped: BTreeMap::new(),
            dead_letters: BTreeMap::new(),
            schedules: 0,
            schedule_bytes: 0,
            totals: Totals::default(),
            is_paused: false,
            is_unread: false,
            in_flight_max: limits::IN_FLIGHT_MAX,
            deduplication: Memory::default(),
            attempts: Attempts::default(),
            selected: BTreeMap::new(),
            adopted: AdoptedMessages::default(),
            ages: ChunkedDeque::default(),
            late_ages: BinaryHeap::new(),
            unsteady: None,
            last_age: Timestamp::ZERO,
            expiry_at: Timestamp::NEVER,
            ids_over_at: Timestamp::NEVER,
        }
    }

    /// Returns the queue's id, which differs from that of any earlier queue with the same name.
    pub fn id(&self) -> QueueId {
        self.record.id
    }

    /// Returns the queue's tenant and name.
    pub fn key(&self) -> &QueueKey {
        &self.record.settings.key
    }

    /// Returns the attributes that a client can set.
    pub fn attributes(&self) -> &QueueAttributes {
        &self.record.settings.attributes
    }

    /// Returns the tags in the order of their keys.
    pub fn tags(&self) -> impl Iterator<Item = (&str, &str)> {
        self.record.settings.tags.public()
    }

    /// Returns when the queue was created.
    pub fn created(&self) -> WallTime {
        self.record.settings.created
    }

    /// Returns when an attribute was last changed.
    pub fn modified(&self) -> WallTime {
        self.record.settings.modified
    }

    /// Returns the exact number of messages in each state, ignoring timers that are due but not yet processed.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Returns whether the queue is a FIFO queue.
    pub fn is_fifo(&self) -> bool {
        matches!(self.order, Order::Fifo(_))
    }

    /// Returns whether the queue belongs to the archive of a topic, and is hidden from clients.
    #[inline]
    pub fn is_internal(&self) -> bool {
        self.record.is_internal()
    }

    #[inline]
    pub(crate) fn is_archive(&self) -> bool {
        self.record.role == Role::Archive
    }

    /// Returns whether the queue holds the dropped messages of its account.
    pub fn is_dropped(&self) -> bool {
        self.record.role == Role::Dropped
    }

    /// Returns whether the queue's messages always make way for others, and count against no quota of messages.
    pub(crate) fn is_expendable(&self) -> bool {
        self.is_archive() || self.is_dropped()
    }

    /// Returns whether the queue has the name of a webhook's queue.
    pub fn is_webhook(&self) -> bool {
        self.key().name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX)
    }

    /// Returns the delay in seconds that `entry` gets in this queue. A FIFO queue ignores per-message delays.
    pub fn delay_of(&self, entry: &EnqueueEntry) -> u32 {
        self.delay_for(entry.delay_seconds)
    }

    pub(crate) fn delay_for(&self, asked: Option<u32>) -> u32 {
        let own = if self.is_fifo() { None } else { asked };
        own.unwrap_or(self.attributes().delay_seconds)
    }

    /// Returns whether a receive would find a message now, ignoring the rate limit.
    pub(crate) fn has_available(&self) -> bool {
        let available = match &self.order {
            Order::Standard(_) => self.counters.visible > 0,
            Order::Fifo(fifo) => !fifo.ready.is_empty(),
        };
        available && !self.is_at_limit() && !self.is_paused && (!self.has_limits() || self.has_free_slot())
    }

    /// Returns whether the queue has any jobs, including ended jobs.
    pub const fn has_jobs(&self) -> bool {
        self.job_bytes > 0
    }

    /// Returns whether a message stops being delivered after too many receives, which is the case if the queue has a
    /// dead-letter queue or jobs.
    pub fn limits_receives(&self) -> bool {
        self.has_jobs() || self.attributes().redrive_policy.is_some()
    }

    /// Returns whether any message is delayed or in flight, and may therefore become available later.
    pub fn has_hidden_messages(&self) -> bool {
        self.counters.delayed + self.counters.in_flight > 0
    }

    /// Returns whether the queue has reached its limit of in-flight messages.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.counters.in_flight >= self.in_flight_max
    }

    pub(crate) fn take_sequence(&mut self) -> Sequence {
        let sequence = self.record.next_sequence;
        self.record.next_sequence = sequence.next();
        sequence
    }

    /// Adds a message to the expiry order.
    pub(crate) fn push_age(&mut self, slab: &Slab, age_from: Timestamp, sequence: Sequence, slot: Slot) {
        let id = self.record.id;
        let entries_max = self.entries_max();

        if age_from < self.last_age {
            if self.late_ages.len() > entries_max {
                self.late_ages
                    .retain(|Reverse((_, sequence, slot))| slab.find(id, *sequence, *slot).is_some());
            }
            self.late_ages.push(Reverse((age_from, sequence, slot)));
            return;
        }

        self.last_age = age_from;
        if self.ages.len() > entries_max {
            self.ages
                .retain(|entry| slab.find(id, entry.sequence, entry.slot).is_some());
        }
        self.ages.push_back(Entry { sequence, slot });
    }

    /// Resets `last_age`, so that an empty queue accepts messages of any age into `ages`, as it would after a reload.
    pub(crate) fn forget_last_age(&mut self) {
        self.last_age = Timestamp::ZERO;
    }

    /// Adds a message whose age has restarted to the expiry order.
    pub(crate) fn push_restarted(&mut self, slab: &Slab, age: Age) {
        let id = self.id();
        let entries_max = self.entries_max();
        self.unsteady
            .get_or_insert_default()
            .restart(slab, id, age, entries_max);
    }

    /// Adds a message to the expiry order after a reload. Messages must be passed in sequence order.
    pub(crate) fn restore_age(&mut self, slab: &mut Slab, slot: Slot) {
        let Header {
            age_from,
            sequence,
            is_job,
            aging,
            ..
        } = *slab.header(slot);

        // A job never goes into `late_ages`, because listings would lose the job there once its age is paused.
        if aging == RetentionState::Steady && !(is_job && age_from < self.last_age) {
            return self.push_age(slab, age_from, sequence, slot);
        }

        self.ages.push_back(Entry { sequence, slot });
        if aging != RetentionState::Paused {
            slab.header_mut(slot).aging = RetentionState::Restarted;
            self.push_restarted(slab, (age_from, sequence, slot));
        }
    }

    /// Returns the length above which an expiry list consists mostly of stale entries, and should be cleaned.
    fn entries_max(&self) -> usize {
        2 * usize::try_from(self.counters.total()).unwrap_or(usize::MAX / 4) + CLEAN_FLOOR
    }

    /// Returns the `age_from` and the slot of the oldest message whose age is not paused.
    pub(crate) fn oldest(&mut self, slab: &Slab) -> Option<(Timestamp, Slot)> {
        let id = self.id();
        let mut oldest = None;

        while let Some(Entry { sequence, slot }) = self.ages.front().copied() {
            if let Some(header) = slab.find(id, sequence, slot) {
                if header.aging == RetentionState::Steady {
                    oldest = Some((header.age_from, sequence, slot));
                    break;
                }
                let entries_max = self.entries_max();
                let unsteady = self.unsteady.get_or_insert_default();
                unsteady.pass(slab, id, Entry { sequence, slot }, entries_max);
            }
            self.ages.pop_front();
        }

        while let Some(Reverse((age_from, sequence, slot))) = self.late_ages.peek().copied() {
            if slab.find(id, sequence, slot).is_some() {
                let late = (age_from, sequence, slot);
                oldest = Some(oldest.map_or(late, |first| first.min(late)));
                break;
            }
            self.late_ages.pop();
        }

        if let Some(restarted) = self
            .unsteady
            .as_mut()
            .and_then(|unsteady| unsteady.oldest(slab, id))
        {
            oldest = Some(oldest.map_or(restarted, |first| first.min(restarted)));
        }

        oldest.map(|(age_from, _, slot)| (age_from, slot))
    }

    /// Returns the `age_from` of the oldest message, including jobs that cannot expire.
    pub(crate) fn oldest_of_all(&mut self, slab: &Slab) -> Option<Timestamp> {
        let aging = self.oldest(slab).map(|(age_from, _)| age_from);
        let unsteady = self.unsteady.as_ref();
        let passed = unsteady.and_then(|unsteady| unsteady.earliest_passed(slab, self.id()));
        aging.into_iter().chain(passed).min()
    }

    /// Returns the messages of an internal queue in order, starting at the sequence number `from`. All of them are in
    /// `ages`, because their ages are steady and begin on arrival.
    pub(crate) fn in_order<'a>(
        &'a self,
        slab: &'a Slab,
        from: Sequence,
    ) -> impl Iterator<Item = (Slot, &'a Header)> {
        let entries = self
            .ages
            .iter_from(move |&Entry { sequence, .. }| sequence < from);
        entries
            .filter_map(move |&Entry { sequence, slot }| Some((slot, slab.find(self.id(), sequence, slot)?)))
    }

    /// Returns the newest message of an internal queue.
    pub(crate) fn newest<'a>(&self, slab: &'a Slab) -> Option<&'a Header> {
        let mut entries = self.ages.iter().rev();
        entries.find_map(|&Entry { sequence, slot }| slab.find(self.id(), sequence, slot))
    }

    /// Returns the first `max` candidate entries for a page of a message listing, in the page's order. Some entries may
    /// be stale. Returns `None` if `late_ages` is too large to sort now.
    pub(crate) fn entries(&self, page: Page, max: usize) -> Option<Vec<(Sequence, Slot)>> {
        if self.late_ages.len() > LATE_SORTED_MAX {
            return None;
        }

        let pair = |entry: &Entry| (entry.sequence, entry.slot);
        let passed = self.unsteady.as_ref().map(|unsteady| &unsteady.passed);
        let mut entries = Vec::new();
        for list in passed.into_iter().chain([&self.ages]) {
            match page {
                Page::After(after) => {
                    let later = list.iter_from(|entry| pair(entry).0 <= after);
                    entries.extend(later.take(max).map(pair));
                }
                Page::Newest => entries.extend(list.iter().rev().take(max).map(pair)),
            }
        }

        let late = self.late_ages.iter();
        let late = late.map(|Reverse((_, sequence, slot))| (*sequence, *slot));
        entries.extend(late.filter(|(sequence, _)| page.rank(*sequence).is_some()));

        if entries.len() > max {
            entries.select_nth_unstable_by_key(max, |(sequence, _)| page.rank(*sequence));
            entries.truncate(max);
        }
        entries.sort_unstable_by_key(|(sequence, _)| page.rank(*sequence));
        Some(entries)
    }

    /// Returns the bytes allocated by the lists of messages.
    pub(crate) fn list_bytes(&self) -> usize {
        let late = self.late_ages.capacity() * size_of::<Reverse<(Timestamp, Sequence, Slot)>>();
        let unsteady = self.unsteady.as_deref().map_or(0, UnsteadyMessages::memory_bytes);
        self.order.memory_bytes() + self.ages.memory_bytes() + late + unsteady + self.adopted.memory_bytes()
    }

    /// Reallocates the lists of messages to defragment the heap, unless the lists are too large. Returns the number of
    /// bytes moved.
    pub(crate) fn relocate_lists(&mut self) -> usize {
        let bytes = self.list_bytes();
        if bytes > RELOCATED_BYTES_MAX {
            return 0;
        }
        self.order = self.order.clone();
        self.ages = self.ages.clone();
        self.late_ages = self.late_ages.clone();
        self.unsteady = self.unsteady.as_deref().cloned().map(Box::new);
        bytes
    }

    /// Removes the stale entries from the lists of messages, and frees their memory.
    pub(crate) fn compact(&mut self, slab: &mut Slab) {
        let id = self.id();
        let is_there = |entry: &Entry| slab.find(id, entry.sequence, entry.slot).is_some();
        self.ages.retain(is_there);
        self.late_ages
            .retain(|&Reverse((_, sequence, slot))| is_there(&Entry { sequence, slot }));
        self.late_ages.shrink_to_fit();
        self.adopted.compact(is_there);

        if let Some(unsteady) = &mut self.unsteady {
            unsteady.compact(slab, id);
        }
        match &mut self.order {
            Order::Standard(standard) => standard.line.compact(LineOwner::Queue, slab, id),
            Order::Fifo(fifo) => fifo.delays.retain(is_there),
        }
    }

    #[cfg(test)]
    pub(crate) fn late_ages_len(&self) -> usize {
        self.late_ages.len()
    }

    /// Purges the queue: marks all its messages as purged, and resets its lists and deduplication ids. The messages
    /// must already have been removed from the counters.
    pub(crate) fn clear(&mut self) {
        self.record.floor = self.record.next_sequence;
        self.record.generation += 1;
        self.deduplication = Memory::default();
        self.attempts = Attempts::default();
        self.record.is_fair = false;
        self.waiting_in_flight = 0;
        self.due_hooks.clear();
        self.dead_letters.clear();
        self.scheduled_jobs = 0;
        self.totals.streak = None;

        if let Some(limiter) = &mut self.record.limiter {
            Arc::make_mut(limiter).held_groups.clear();
        }
        if let Some(moving) = &mut self.record.moving {
            moving.remaining = 0;
        }

        self.selected = BTreeMap::new();
        self.order = Order::new(self.is_fifo());
        self.ages = ChunkedDeque::default();
        self.late_ages = BinaryHeap::new();
        self.unsteady = None;
        self.adopted = AdoptedMessages::default();
    }
}
