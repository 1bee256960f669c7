//! Views of queues and messages for operators. Viewing does not count as a receive, and changes no order or lease.

use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use cow::CowVec;
use job_core::{Causes, Counts, Home, State};
use types::{LeaseToken, MessageId, QueueId, QueueKey, Sequence, Slot, Timestamp, WallTime, max_wait};

use super::blocked_group::BlockedGroup;
use super::job_backlog::{Hold, JobBacklog};
use super::oldest_job_worker::OldestJobWorker;
use crate::messages::group::Group;
use crate::messages::header::{Delivery, Header, NO_GROUP};
use crate::messages::history::{self, History};
use crate::placement::restore_pause::RestorePause;
use crate::queues::attributes::QueueAttributes;
use crate::queues::page::Page;
use crate::queues::queue::{Counters, Record, Settings};
use crate::queues::totals::Totals;
use crate::{
    JobLimits, LossCause, MoveTask, Origins, Partition, PartitionSnapshot, PayloadId, SourceSubscription,
};

/// A queue at one instant.
#[derive(Debug, Clone)]
pub struct QueueView {
    settings: Arc<Settings>,
    /// The id of the queue.
    pub id: QueueId,
    /// Number of messages in each state.
    pub counters: Counters,
    /// Number of live messages that wait behind replays into the queue. They are in none of the `counters`.
    pub withheld: u64,
    /// Number of dead letters in this queue from each source queue. Queues that had the same name are counted together.
    pub dead_letters_by_source: BTreeMap<QueueKey, u64>,
    /// Total size of the messages' contents, in bytes.
    pub bytes: u64,
    /// Total bytes that the queue uses, in memory and on disk.
    pub held_bytes: u64,
    /// The queue's activity since the state was loaded.
    pub totals: Totals,
    /// Whether delivery is paused.
    pub is_paused: bool,
    /// Whether the queue is a default queue that was never read, while its topic has other subscribers.
    pub is_spare: bool,
    /// The queue's concurrency and rate limits.
    pub limits: JobLimits,
    /// Number of messages under a lease.
    pub running: u64,
    /// The age of the oldest message.
    pub oldest: Option<Duration>,
    /// The time from which `oldest` is measured.
    pub oldest_from: Option<Timestamp>,
    /// Time that the oldest due message has been waiting for a consumer. Excludes delayed or in-flight messages,
    /// waiting or quarantined jobs, and messages behind such a job in a FIFO group.
    pub oldest_due: Option<Duration>,
    /// The age of the message that expires first. A job is considered only while it is due, unclaimed and not blocked
    /// by a pause or a limit.
    pub oldest_expiring: Option<Duration>,
    /// The receive count of the message that expires first; 0 if that message is a job.
    pub oldest_receive_count: u32,
    /// Whether the message that expires first is a job that cannot expire yet, because it waits behind another job of
    /// its FIFO group.
    pub is_expiry_deferred: bool,
    /// Number of submissions that were blocked because one of the queue's quarantined jobs holds the same unique key.
    pub blocked_submissions: u64,
    /// The job that has been cancelling for the longest time.
    pub oldest_cancel: Option<Box<job_core::OldestCancel>>,
    /// The message group that is most severely blocked by its first message.
    pub blocked_group: Option<Box<BlockedGroup>>,
    /// The worker whose long jobs keep due messages waiting, in one group or in the whole queue.
    pub oldest_job_worker: Option<Box<OldestJobWorker>>,
    /// The unfinished jobs, by the reason that they wait.
    pub job_backlog: JobBacklog,
    /// The reason that none of the visible messages can be received, if there is one.
    pub hold: Option<Hold>,
    /// The kinds and errors of the jobs that are quarantined or awaiting a retry; `None` if there are no such jobs.
    pub causes: Option<Arc<Causes>>,
    /// Number of long polls that are waiting on the queue. Only known on the leader.
    pub listeners: Option<u32>,
    jobs: Counts,
}

/// The options that select which messages of a queue are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeekOptions {
    /// The state to filter by, if any.
    pub state: Option<MessageState>,
    /// The page to return.
    pub page: Page,
    /// Maximum number of messages.
    pub max: usize,
}

impl PeekOptions {
    /// Creates options for the first `max` messages after a sequence number, in any state.
    pub const fn after(sequence: Sequence, max: usize) -> Self {
        Self {
            state: None,
            page: Page::After(sequence),
            max,
        }
    }

    fn wants(&self, header: &Header) -> bool {
        self.state.is_none_or(|state| state == header.delivery.into())
    }
}

impl QueueView {
    /// Returns the queue's tenant and name.
    pub fn key(&self) -> &QueueKey {
        &self.settings.key
    }

    /// Returns the attributes that a client can set.
    pub fn attributes(&self) -> &QueueAttributes {
        &self.settings.attributes
    }

    /// Returns the tags in the order of their keys.
    pub fn tags(&self) -> impl Iterator<Item = (&str, &str)> {
        self.settings.tags.public()
    }

    /// Returns the acceptable wait that the queue's owner has set, if any.
    pub fn max_wait(&self) -> Option<Duration> {
        max_wait::from_tags(self.tags()).map(|seconds| Duration::from_secs(seconds.into()))
    }

    /// Returns the pauses that a restore has placed on the queue and its schedules.
    pub fn restore_pauses(&self) -> impl Iterator<Item = RestorePause> {
        RestorePause::all_in(&self.settings.tags)
    }

    /// Returns the name of each job state with its number of jobs. Yields nothing if the queue has no jobs.
    pub fn jobs(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let has_jobs = self.jobs != Counts::default();
        State::ALL
            .map(State::name)
            .into_iter()
            .zip(self.jobs)
            .filter(move |_| has_jobs)
    }

    /// Returns when the queue was created.
    pub fn created(&self) -> WallTime {
        self.settings.created
    }

    /// Returns when an attribute was last changed.
    pub fn modified(&self) -> WallTime {
        self.settings.modified
    }
}

/// The delivery state of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageState {
    /// The message can be received.
    Visible,
    /// The message's delay has not ended.
    Delayed,
    /// The message was received and not deleted, and its lease has not ended.
    InFlight,
}

/// A message at one instant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageView {
    /// The slot of the message.
    pub slot: Slot,
    /// The sequence number of the message in its queue.
    pub sequence: Sequence,
    /// The delivery state of the message.
    pub state: MessageState,
    /// The remaining time of the delay or lease.
    pub visible_in: Option<Duration>,
    /// Time at which the delay or lease ends, by the state clock.
    pub visible_at: Option<Timestamp>,
    /// Number of times that the message was received.
    pub receive_count: u32,
    /// The token of the latest receive, with which an operator can end that lease.
    pub token: LeaseToken,
    /// Time at which the message was sent.
    pub sent: WallTime,
    /// The age of the message, as used for retention.
    pub age: Duration,
    /// The time from which `age` is measured, by the state clock.
    pub age_from: Timestamp,
    /// Time at which the message was first received.
    pub first_received: Option<WallTime>,
    /// The message group.
    pub group: Option<Arc<str>>,
    /// The queue that the message was dead-lettered or dropped from.
    pub dead_letter_source: Option<QueueKey>,
    /// The reason that the message was dropped, or that a publish made it a dead letter.
    pub drop_cause: Option<LossCause>,
    /// The id of the message's content.
    pub payload: PayloadId,
    /// The length of the content in bytes.
    pub content_bytes: u32,
    /// The id that a move task assigned to the message; `None` if the id in the content still applies.
    pub message_id: Option<MessageId>,
    /// The subscription that delivered the message.
    pub via: SourceSubscription,
    /// Whether the message carries a job.
    pub is_job: bool,
}

impl From<Delivery> for MessageState {
    fn from(delivery: Delivery) -> Self {
        match delivery {
            Delivery::Available => Self::Visible,
            Delivery::Delayed => Self::Delayed,
            Delivery::InFlight => Self::InFlight,
        }
    }
}

impl Partition {
    /// Returns all queues as they are now, in the order of tenant and name.
    pub fn queue_views(&mut self) -> Vec<QueueView> {
        self.queue_views_after(None, usize::MAX, self.clock)
    }

    /// Returns views of the first `max` queues whose keys follow `after`. Rate limits are evaluated at `now`, because
    /// the state clock advances only with commands and may lag behind the end of a rate window.
    pub fn queue_views_after(
        &mut self,
        after: Option<&QueueKey>,
        max: usize,
        now: Timestamp,
    ) -> Vec<QueueView> {
        let ids: Vec<_> = self.catalog.ids_after(after).take(max).collect();
        let withheld = self.withheld_counts();

        ids.into_iter()
            .filter_map(|id| self.view_of(id, now.max(self.clock), &withheld))
            .collect()
    }

    fn view_of(
        &mut self,
        id: QueueId,
        now: Timestamp,
        withheld: &BTreeMap<QueueKey, u64>,
    ) -> Option<QueueView> {
        let queue = self.queue(id)?;
        let is_spare = self.is_spare(queue);
        let dead_letters_by_source = self.dead_letters_by_source(queue);
        let hold = self.hold(queue, now);
        let job_backlog = self.job_backlog(queue, hold, now);
        let held = self.recent_hold(id);
        let blocked_group = self.blocked_group(id).map(Box::new);
        let due = self.oldest_due(id);
        let oldest_job_worker = self.oldest_job_worker(id, due, now).map(Box::new);

        let Self {
            queues,
            slab,
            clock,
            jobs,
            groups,
            operations,
            ..
        } = self;
        let queue = queues.get_mut(&id)?;
        let home = Home {
            queue: id,
            generation: queue.record.generation,
        };

        let expiring = queue.oldest(slab).filter(|_| queue.counters.total() > 0);
        // Report expiry as deferred only if the queue holds nothing but jobs. Only jobs are protected from expiry, and
        // a plain message could be right behind the oldest job.
        let has_only_jobs = queue.counters.total() <= queue.open_jobs;
        let is_behind = |slot| queue.is_fifo() && groups.head(slab.header(slot).group) != Some(slot);
        let is_expiry_deferred = has_only_jobs && expiring.is_some_and(|(_, slot)| is_behind(slot));
        let plain = expiring.filter(|(_, slot)| !slab.header(*slot).is_job);
        let oldest_receive_count = plain.map_or(0, |(_, slot)| slab.history(slot).receive_count);

        let expiring = expiring.map(|(age_from, slot)| match held {
            Some(held) if has_only_jobs && slab.header(slot).is_job => age_from.max(held),
            Some(_) | None => age_from,
        });
        let pauses = &operations.retention_pauses;
        let expiring = expiring.map(|age_from| pauses.age_from(id, queue.key(), age_from));
        let expiring = expiring.filter(|age_from| *age_from != Timestamp::NEVER);
        let oldest = queue.oldest_of_all(slab).filter(|_| queue.counters.total() > 0);

        Some(QueueView {
            settings: Arc::clone(&queue.record.settings),
            id,
            counters: queue.counters,
            withheld: withheld.get(queue.key()).copied().unwrap_or(0),
            dead_letters_by_source,
            bytes: queue.bytes,
            held_bytes: queue.held.bytes,
            totals: queue.totals,
            jobs: jobs.counts(home),
            is_paused: queue.is_paused,
            is_spare,
            limits: queue.limits(),
            running: queue.running(),
            oldest: oldest.map(|age_from| clock.since(age_from)),
            oldest_from: oldest,
            oldest_due: due.map(|(wait, _)| wait),
            oldest_expiring: expiring.map(|age_from| clock.since(age_from)),
            oldest_receive_count,
            blocked_submissions: jobs.blocked_submissions(home),
            oldest_cancel: jobs.oldest_cancel(home).map(Box::new),
            is_expiry_deferred,
            blocked_group,
            oldest_job_worker,
            job_backlog,
            hold,
            causes: jobs.causes(home),
            listeners: None,
        })
    }

    /// Returns the same page as [`PartitionSnapshot::messages`], but from the queue's own lists instead of a full scan.
    /// Returns `None` if the page is not within the first `entries_max` entries of those lists, or the lists are too
    /// large to sort.
    pub fn messages(
        &self,
        id: QueueId,
        options: PeekOptions,
        entries_max: usize,
    ) -> Option<Vec<MessageView>> {
        let Some(queue) = self.queue(id) else {
            return Some(Vec::new());
        };

        let entries = queue.entries(options.page, entries_max)?;
        let wanted = entries.iter().filter_map(|&(sequence, slot)| {
            options.wants(self.slab.find(id, sequence, slot)?).then_some(slot)
        });
        let slots: Vec<_> = wanted.take(options.max).collect();

        let tables = Tables {
            level: self.level,
            clock: self.clock,
            headers: &self.slab.headers,
            histories: &self.slab.histories.records,
            groups: &self.groups.groups,
        };
        let origin = |id| self.catalog.origin(id).cloned();
        let is_whole = slots.len() == options.max || entries.len() < entries_max;
        is_whole.then(|| tables.messages(&queue.record, slots.into_iter(), origin))
    }
}

impl PartitionSnapshot {
    /// Returns the id of the queue with this key.
    pub fn queue_id(&self, key: &QueueKey) -> Option<QueueId> {
        let mut records = self.queues.iter().map(|(record, ..)| record);
        records
            .find(|record| record.settings.key == *key && (!record.is_internal() || key.name.is_dropped()))
            .map(|record| record.id)
    }

    /// Returns a page of a queue's messages, in order. Scans all messages of the partition, so do not call this on the
    /// owner's thread.
    pub fn messages(&self, queue: QueueId, options: PeekOptions) -> Vec<MessageView> {
        self.messages_from(queue, options, &Origins::Any)
    }

    /// Returns a page like [`Self::messages`], with only the messages that match `origins`.
    pub fn messages_from(&self, queue: QueueId, options: PeekOptions, origins: &Origins) -> Vec<MessageView> {
        let Some(record) = self.record(queue) else {
            return Vec::new();
        };

        // A max-heap, so that the worst-ranked message is the one replaced when the page is full.
        let mut kept: BinaryHeap<(u64, u32)> = BinaryHeap::with_capacity(options.max);
        for (Slot(at), header) in self.headers_of(record) {
            let origin = || self.origin(history::read(&self.histories, header.history).origin);
            let is_wanted = options.wants(header) && (*origins == Origins::Any || origins.admit(origin()));
            if !is_wanted {
                continue;
            }
            let Some(rank) = options.page.rank(header.sequence) else {
                continue;
            };
            if kept.len() < options.max {
                kept.push((rank, at));
            } else if let Some(mut last) = kept.peek_mut().filter(|last| rank < last.0) {
                *last = (rank, at);
            }
        }

        let tables = Tables {
            level: self.level,
            clock: self.root.clock,
            headers: &self.headers,
            histories: &self.histories,
            groups: &self.groups,
        };
        let origin = |id| self.origin(id).cloned();
        tables.messages(record, kept.into_iter().map(|(_, at)| Slot(at)), origin)
    }

    /// Returns the move tasks with the names of their sources.
    pub fn move_tasks(&self) -> impl Iterator<Item = (&QueueKey, &MoveTask)> {
        let records = self.queues.iter().map(|(record, ..)| record);
        let keys: BTreeMap<_, _> = records.map(|record| (record.id, &record.settings.key)).collect();
        let tasks = self.root.tasks.iter();
        tasks.filter_map(move |(_, task)| Some((*keys.get(&task.source)?, task)))
    }
}

/// The tables from which message views are built. Both a partition and a snapshot provide these tables.
struct Tables<'a> {
    level: u32,
    clock: Timestamp,
    headers: &'a CowVec<Header>,
    histories: &'a CowVec<History>,
    groups: &'a CowVec<Group>,
}

impl Tables<'_> {
    /// Builds the views of messages in one queue, in sequence order.
    fn messages(
        &self,
        record: &Record,
        slots: impl Iterator<Item = Slot>,
        origin: impl Fn(QueueId) -> Option<QueueKey>,
    ) -> Vec<MessageView> {
        let describe = |slot: Slot| {
            let header = self.headers.get(slot.0 as usize)?;
            let history = history::read(self.histories, header.history);
            let group = (header.group != NO_GROUP).then(|| self.groups.get(header.group as usize));
            let is_hidden = header.delivery != Delivery::Available;
            let visible_at = is_hidden.then(|| record.hidden_until(self.level, header, history));

            Some(MessageView {
                slot,
                sequence: header.sequence,
                state: header.delivery.into(),
                visible_in: visible_at.map(|at| at.since(self.clock)),
                visible_at,
                receive_count: history.receive_count,
                token: history.token,
                sent: header.sent,
                age: self.clock.since(header.age_from),
                age_from: header.age_from,
                first_received: (history.receive_count > 0).then_some(history.first_received),
                group: group.flatten().map(|group| Arc::clone(&group.name)),
                dead_letter_source: origin(history.origin),
                drop_cause: history.drop_cause,
                payload: header.payload(),
                content_bytes: header.content_bytes,
                message_id: history.message_id,
                via: header.via,
                is_job: header.is_job,
            })
        };

        let mut messages: Vec<_> = slots.filter_map(describe).collect();
        messages.sort_unstable_by_key(|message| message.sequence);
        messages
    }
}
