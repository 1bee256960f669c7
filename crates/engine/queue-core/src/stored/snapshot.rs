//! Snapshots: the full state of a partition as bytes. A snapshot is taken instantly, written in the background, and
//! loaded as a whole.
//!
//! Only data that cannot be rebuilt is stored, such as message headers, queues, jobs, topics and schedules. Derived
//! lists, heaps and indexes are rebuilt on load, so no behaviour may depend on their build order. The format is
//! described in `docs/internals/formats/state.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::sync::Arc;

use cow::{CowDeque, CowVec};
use serde::{Deserialize, Serialize};
use types::{LeaseToken, LogIndex, QueueId, QueueKey, Sequence, Slot, Timestamp, WallTime, limits};

use super::entry::{handle, put_handle};
use super::legacy::MissingParts;
use super::{job_holds, sections, stored_header, worker_states};
use crate::accounts::usage::Accounts;
use crate::base::codec::{
    DecodeError, Decoder, put_block, put_length, put_u32, put_u64, read_block, repeat, write_block,
};
use crate::base::level::check_level;
use crate::base::vectors::{RestoreError, read_vec, write_all, write_vec};
use crate::jobs::schedule::Schedule;
use crate::jobs::schedule_table::StoredSchedules;
use crate::messages::garbage::Garbage;
use crate::messages::group::{Group, Groups};
use crate::messages::header::{Delivery, Header, NO_GROUP};
use crate::messages::history::{self, Histories, History};
use crate::messages::serials::Serials;
use crate::messages::slab::Slab;
use crate::placement::host_state::StoredHosting;
use crate::queues::attempts::{Attempt, Attempts};
use crate::queues::attributes::QueueAttributes;
use crate::queues::catalog::Catalog;
use crate::queues::deduplication::{AcceptedSend, Memory, accepted, put_accepted};
use crate::queues::limiter::Limiters;
use crate::queues::move_tasks::MoveTasks;
use crate::queues::queue::{Queue, Record, Role, Settings};
use crate::queues::task::{MoveProgress, MoveTask};
use crate::topics::table::TopicsSnapshot;
use crate::{Operations, Partition, PayloadId, RunningHash};

/// Magic bytes of the state format that this version writes.
const MAGIC: &[u8; 8] = b"HFSTATE\x05";

/// The state of a partition at one instant. The snapshot shares copy-on-write chunks with the partition.
#[derive(Debug)]
pub struct PartitionSnapshot {
    pub(crate) root: Root,
    pub(crate) level: u32,
    running_hash: RunningHash,
    pub(crate) operations: Operations,
    /// The queues whose delivery is paused.
    pub(crate) paused: Vec<QueueId>,
    pub(crate) headers: CowVec<Header>,
    pub(crate) histories: CowVec<History>,
    free: CowVec<u32>,
    pub(crate) groups: CowVec<Group>,
    free_groups: CowVec<u32>,
    pub(crate) queues: Vec<QueueSnapshot>,
    pub(crate) jobs: job_core::Tables,
    pub(crate) topics: TopicsSnapshot,
    pub(crate) schedules: StoredSchedules,
    pub(crate) hosting: Option<StoredHosting>,
}

/// A queue at one instant, with its deduplication ids and its receive attempts.
pub(crate) type QueueSnapshot = (Record, CowDeque<AcceptedSend>, CowDeque<Attempt>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Root {
    pub(crate) clock: Timestamp,
    in_flight_max: Option<u64>,
    last_queue: QueueId,
    pub(crate) last_token: LeaseToken,
    pub(crate) last_ticket: i64,
    pub(crate) first_ticket: i64,
    garbage: u64,
    reclaim_cursor: u32,
    seal_keys: Vec<[u8; 32]>,
    pub(crate) deleted_names: Vec<(Timestamp, QueueKey)>,
    pub(crate) origins: Vec<(QueueId, QueueKey, u64)>,
    pub(crate) tasks: Vec<(u64, MoveTask)>,
    last_task: u64,
}

#[derive(Serialize, Deserialize)]
struct StoredQueue {
    id: QueueId,
    key: QueueKey,
    attributes: QueueAttributes,
    tags: BTreeMap<Box<str>, Box<str>>,
    created: WallTime,
    modified: WallTime,
    next_sequence: Sequence,
    floor: Sequence,
    generation: u32,
    purged_at: Option<Timestamp>,
    is_fair: bool,
    takes: u8,
    moving: Option<MoveProgress>,
}

impl Partition {
    /// Takes a snapshot. Per-queue records and small tables are copied, and the messages are shared copy-on-write.
    pub fn snapshot(&self) -> PartitionSnapshot {
        let origins = self
            .catalog
            .origins()
            .map(|(id, key, messages)| (id, key.clone(), messages));
        PartitionSnapshot {
            root: Root {
                clock: self.clock,
                in_flight_max: self.in_flight_max,
                last_queue: self.catalog.last_id(),
                last_token: self.serials.last_token(),
                last_ticket: self.serials.last_ticket(),
                first_ticket: self.serials.first_ticket(),
                garbage: self.garbage.slots(),
                reclaim_cursor: self.garbage.cursor(),
                seal_keys: self.seal_keys.clone(),
                deleted_names: self.catalog.deleted_names().stored(),
                origins: origins.collect(),
                tasks: self.tasks.stored(),
                last_task: self.tasks.last_number(),
            },
            level: self.level,
            running_hash: self.running_hash,
            operations: self.operations.clone(),
            paused: self
                .queues
                .values()
                .filter(|queue| queue.is_paused)
                .map(Queue::id)
                .collect(),
            headers: self.slab.headers.clone(),
            histories: self.slab.histories.records.clone(),
            free: self.slab.free.clone(),
            groups: self.groups.groups.clone(),
            free_groups: self.groups.free.clone(),
            queues: self
                .queues
                .values()
                .map(|queue| {
                    (
                        queue.record.clone(),
                        queue.deduplication.ring.clone(),
                        queue.attempts.ring.clone(),
                    )
                })
                .collect(),
            jobs: self.jobs.tables(),
            topics: self.topics.snapshot(),
            schedules: self.schedules.stored().clone(),
            hosting: self.stored_hosting(),
        }
    }

    /// Returns a hash of the whole state, which is equal on all nodes that applied the same commands.
    pub fn state_hash(&self) -> u64 {
        self.snapshot().hash()
    }

    /// Loads a partition from a snapshot, and rebuilds the structures that are not stored.
    pub fn restore(input: &mut dyn Read) -> Result<Self, RestoreError> {
        let mut magic = [0; 8];
        input.read_exact(&mut magic)?;
        let missing = if &magic == MAGIC {
            MissingParts::default()
        } else {
            MissingParts::from_magic(magic)?
        };

        let root: Root = postcard(&read_block(input)?)?;
        let (level, running_hash) = agreement(&read_block(input)?)?;
        let (mut operations, paused) = if missing.operator_block {
            Default::default()
        } else {
            read_operator_block(&read_block(input)?)?
        };

        let mut histories = Histories::default();
        let headers = read_vec(input, |decoder| stored_header::read(decoder, &mut histories))?;
        let free = read_vec(input, |decoder| decoder.u32())?;
        let groups = read_vec(input, group)?;
        let free_groups = read_vec(input, |decoder| decoder.u32())?;

        let in_flight_max = root.in_flight_max.unwrap_or(limits::IN_FLIGHT_MAX);
        let mut queues = read_queues(input, in_flight_max, &paused)?;
        let (jobs, topics, selections, limiters, schedules, hosting) = if missing.sections {
            Default::default()
        } else {
            read_sections(input, &mut operations, &mut queues)?
        };
        let accounts = Accounts::restore(&operations.tenants, level, queues.values_mut());

        let mut partition = Self {
            clock: root.clock,
            in_flight_max: root.in_flight_max,
            slab: Slab::restore(headers, histories, free),
            groups: Groups::restore(groups, free_groups),
            catalog: Catalog::restore(&queues, root.deleted_names, root.origins, root.last_queue),
            queues,
            jobs,
            topics,
            schedules,
            garbage: Garbage::restore(root.garbage, root.reclaim_cursor),
            serials: Serials::restore(root.last_token, root.last_ticket, root.first_ticket),
            seal_keys: root.seal_keys,
            level,
            running_hash,
            operations,
            accounts,
            tasks: MoveTasks::restore(root.tasks, root.last_task),
            ..Self::default()
        };

        partition.restore_selections(selections);
        partition.rebuild(limiters, hosting)
    }

    /// Validates the loaded state, and rebuilds the lists, timers and counters.
    fn rebuild(mut self, limiters: Limiters, hosting: Option<StoredHosting>) -> Result<Self, RestoreError> {
        if let Some(hosting) = hosting {
            self.restore_hosting(hosting)?;
        }

        let mut live: Vec<(Sequence, Slot)> = Vec::new();
        for at in 0..self.slab.len() {
            let slot = Slot(u32::try_from(at).map_err(|_| DecodeError::Invalid("slab"))?);
            let header = self.slab.header(slot);
            if !header.is_free() {
                let group = self.groups.groups.get(header.group as usize);
                let fits = if header.group == NO_GROUP {
                    self.queue(header.queue).is_none_or(|queue| !queue.is_fifo())
                } else {
                    group.is_some_and(|group| group.queue == header.queue)
                };
                if !fits {
                    return Err(DecodeError::Invalid("message group").into());
                }
                if self.is_live(slot) {
                    live.push((header.sequence, slot));
                }
            }
        }

        live.sort_unstable();
        self.mark_jobs()?;
        self.relist_messages(&live);

        let ids: Vec<_> = self.queues.keys().copied().collect();
        for id in ids {
            self.schedule_expiry(id);
            self.list_source(id);
        }

        let emptied = |queue: &&Queue| queue.record.moving.is_some();
        let fits = |(_, source): &(Timestamp, QueueId)| {
            let moving = self.queue(*source).and_then(|queue| queue.record.moving);
            moving.is_some_and(|moving| self.tasks.get(&(*source, moving.task)).is_some())
        };
        if self.queues.values().filter(emptied).count() != self.tasks.running().len()
            || !self.tasks.running().iter().all(fits)
        {
            return Err(DecodeError::Invalid("move task").into());
        }

        (0..)
            .take(self.groups.groups.len())
            .for_each(|index| self.relist_group(index));

        self.restore_limits(limiters)?;
        self.count_schedules()?;
        for (tenant, held) in self.topics.held() {
            self.accounts.recount_topic(tenant, None, Some(held));
        }
        Ok(self)
    }

    /// Adds messages that are in no list to the lists of their queues. Their jobs must already be marked, and `live`
    /// must contain all messages of those queues, sorted by sequence number.
    pub(crate) fn relist_messages(&mut self, live: &[(Sequence, Slot)]) {
        self.restore_aging(live);
        for &(sequence, slot) in live {
            self.relist(slot);
            let id = self.slab.header(slot).queue;
            let queue = self.queues.get_mut(&id).expect("a live message has a queue");
            queue.restore_age(&mut self.slab, slot);
            queue.adopted.note(sequence, slot);
        }
    }

    fn relist(&mut self, slot: Slot) {
        let header = *self.slab.header(slot);
        let queue = self
            .queues
            .get_mut(&header.queue)
            .expect("a live message has a queue");
        self.accounts
            .add(queue, &header, self.groups.is_named(header.group));
        queue.count_origin(self.slab.history(slot), 1);
        self.enter_order(slot, &header);
        if header.delivery != Delivery::Available {
            self.hidden += 1;
            self.time_new(slot, self.hidden_until(slot));
            self.count_if_scheduled(slot);
        }
    }

    /// Adds a FIFO group to the serving order, at its stored position (ticket).
    pub(crate) fn relist_group(&mut self, index: u32) {
        let group = self.groups.get(index);
        let ticket = group.ticket;
        let generation = group.generation;
        if ticket != 0
            && let Some(queue) = self.queues.get_mut(&group.queue)
            && queue.record.generation == generation
            && let Some(fifo) = queue.order.fifo()
        {
            fifo.ready.insert(ticket, index);
        }
    }
}

pub(crate) fn write_queues<'a>(
    out: &mut dyn Write,
    count: usize,
    queues: impl Iterator<Item = &'a QueueSnapshot>,
) -> io::Result<()> {
    let count = u32::try_from(count).map_err(io::Error::other)?;
    write_block(out, &count.to_le_bytes())?;
    for (record, ring, attempts) in queues {
        write_block(out, &to_postcard(&StoredQueue::from(record)))?;
        write_all(out, ring.len(), ring.iter(), put_accepted)?;
        write_all(out, attempts.len(), attempts.iter(), put_attempt)?;
    }
    Ok(())
}

pub(crate) fn read_queues(
    input: &mut dyn Read,
    in_flight_max: u64,
    paused: &BTreeSet<QueueId>,
) -> Result<BTreeMap<QueueId, Queue>, RestoreError> {
    let count = Decoder::new(&read_block(input)?).u32()?;
    let mut queues = BTreeMap::new();
    for _ in 0..count {
        let stored: StoredQueue = postcard(&read_block(input)?)?;
        let mut queue = Queue::new(stored.into());
        queue.in_flight_max = in_flight_max;
        queue.deduplication = Memory::restore(read_vec(input, accepted)?.iter().copied());
        queue.attempts = Attempts::restore(read_vec(input, attempt)?.iter().cloned());
        queue.is_paused = paused.contains(&queue.id());
        queues.insert(queue.id(), queue);
    }
    Ok(queues)
}

fn read_sections(
    input: &mut dyn Read,
    operations: &mut Operations,
    queues: &mut BTreeMap<QueueId, Queue>,
) -> Result<sections::Sections, RestoreError> {
    let (mut sections, (holds, worker_states), archives) = sections::read(input, operations, |home| {
        let queue = queues.get(&home.queue);
        queue.is_some_and(|queue| queue.record.generation == home.generation)
    })?;
    job_holds::restore(queues, holds)?;
    worker_states::restore(queues, worker_states)?;

    let (_, topics, ..) = &mut sections;
    topics.restore_archives(archives, queues)?;
    Ok(sections)
}

/// Reads the block with the feature level and the running hash.
fn agreement(block: &[u8]) -> Result<(u32, RunningHash), DecodeError> {
    let mut decoder = Decoder::new(block);
    let level = check_level(decoder.u32()?)?;
    let since = LogIndex(decoder.u64()?);
    let hash = decoder.u64()?;
    decoder.finish()?;
    Ok((level, RunningHash { since, hash }))
}

/// Reads the block with the accounts, the operator notes and the paused queues.
fn read_operator_block(block: &[u8]) -> Result<(Operations, BTreeSet<QueueId>), DecodeError> {
    let (tenants, notes, paused) = postcard(block)?;
    let operations = Operations {
        tenants: Arc::new(tenants),
        notes: Arc::new(notes),
        ..Operations::default()
    };
    Ok((operations, paused))
}

impl PartitionSnapshot {
    /// Replaces data keys in the snapshot with other forms of the same keys.
    pub fn replace_data_keys(&mut self, keys: Vec<crate::DataKey>) {
        let sealing = Arc::make_mut(&mut self.operations.sealing);
        sealing
            .data_keys
            .extend(keys.into_iter().map(|key| (key.id, key)));
    }

    /// Returns the hash of the whole state, as [`Partition::state_hash`] does.
    pub fn hash(&self) -> u64 {
        let mut hash = HashWriter(xxhash_rust::xxh3::Xxh3::new());
        self.write(&mut hash).expect("hashing cannot fail");
        hash.0.digest()
    }

    /// Returns the id and length of the content of a slot, or `None` if the slot is free.
    pub fn content(&self, slot: Slot) -> Option<(PayloadId, u32)> {
        let header = self.headers.get(slot.0 as usize)?;
        (!header.is_free()).then(|| (header.payload(), header.content_bytes))
    }

    /// Returns all schedules, in no particular order.
    pub fn schedules(&self) -> impl Iterator<Item = &Arc<Schedule>> {
        self.schedules.iter()
    }

    /// Returns the seal keys, as [`Partition::seal_keys`] does.
    pub fn seal_keys(&self) -> &[[u8; 32]] {
        &self.root.seal_keys
    }

    /// Returns the topics.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<crate::Topic>> {
        self.topics.iter()
    }

    /// Returns the state that operators manage, such as accounts and keys.
    pub const fn operations(&self) -> &Operations {
        &self.operations
    }

    /// Returns whether several slots may refer to the same content.
    pub const fn may_share_contents(&self) -> bool {
        self.topics.root.is_used() || self.hosting.is_some()
    }

    /// Writes the snapshot.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(MAGIC)?;
        write_block(out, &to_postcard(&self.root))?;

        let mut agreement = Vec::new();
        put_u32(&mut agreement, self.level);
        put_u64(&mut agreement, self.running_hash.since.0);
        put_u64(&mut agreement, self.running_hash.hash);
        write_block(out, &agreement)?;

        let Operations { tenants, notes, .. } = &self.operations;
        write_block(out, &to_postcard(&(&**tenants, &**notes, &self.paused)))?;

        write_vec(out, &self.headers, |out, header| {
            stored_header::put(out, header, history::read(&self.histories, header.history));
        })?;
        write_vec(out, &self.free, |out, slot| put_u32(out, *slot))?;
        write_vec(out, &self.groups, put_group)?;
        write_vec(out, &self.free_groups, |out, index| put_u32(out, *index))?;
        write_queues(out, self.queues.len(), self.queues.iter())?;

        sections::write(
            out,
            &self.jobs,
            &self.topics,
            (&self.operations, self.hosting.as_ref()),
            &self.selections(),
            (
                &self.limiters(),
                &job_holds::stored(self.queues.iter().map(|(record, ..)| record)),
                &worker_states::stored(self.queues.iter().map(|(record, ..)| record)),
            ),
            &self.schedules,
        )
    }

    /// Returns the number of slots, which bounds the number of contents that the owner must store with the snapshot.
    pub fn slots(&self) -> usize {
        self.headers.len()
    }
}

impl From<&Record> for StoredQueue {
    fn from(record: &Record) -> Self {
        let settings = Settings::clone(&record.settings);
        Self {
            id: record.id,
            key: settings.key,
            attributes: settings.attributes,
            tags: settings
                .tags
                .iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
            created: settings.created,
            modified: settings.modified,
            next_sequence: record.next_sequence,
            floor: record.floor,
            generation: record.generation,
            purged_at: record.purged_at,
            is_fair: record.is_fair,
            takes: record.takes,
            moving: record.moving,
        }
    }
}

impl From<StoredQueue> for Record {
    fn from(stored: StoredQueue) -> Self {
        let role = if stored.key.name.is_dropped() {
            Role::Dropped
        } else {
            Role::Ordinary
        };
        Self {
            id: stored.id,
            settings: Arc::new(Settings {
                key: stored.key,
                attributes: stored.attributes,
                tags: stored
                    .tags
                    .iter()
                    .map(|(key, value)| (&**key, &**value))
                    .collect(),
                created: stored.created,
                modified: stored.modified,
            }),
            next_sequence: stored.next_sequence,
            floor: stored.floor,
            generation: stored.generation,
            purged_at: stored.purged_at,
            is_fair: stored.is_fair,
            takes: stored.takes,
            moving: stored.moving,
            limiter: None,
            held_until: None,
            worker_state: None,
            role,
        }
    }
}

struct HashWriter(xxhash_rust::xxh3::Xxh3);

impl Write for HashWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) fn to_postcard<T: Serialize>(value: &T) -> Vec<u8> {
    ::postcard::to_vec(value).expect("plain values always encode")
}

fn postcard<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    ::postcard::from_bytes(bytes).map_err(|_| DecodeError::Invalid("section"))
}

pub(crate) fn put_group(out: &mut Vec<u8>, group: &Group) {
    put_u64(out, group.queue.0);
    put_u32(out, group.generation);
    put_u64(out, group.ticket.cast_unsigned());
    put_u32(out, group.messages);
    put_block(out, group.name.as_bytes());
}

pub(crate) fn group(decoder: &mut Decoder<'_>) -> Result<Group, DecodeError> {
    Ok(Group {
        queue: QueueId(decoder.u64()?),
        generation: decoder.u32()?,
        ticket: decoder.u64()?.cast_signed(),
        messages: decoder.u32()?,
        name: decoder.text()?.into(),
    })
}

fn put_attempt(out: &mut Vec<u8>, attempt: &Attempt) {
    out.extend_from_slice(&attempt.key);
    put_u64(out, attempt.at.as_millis());
    put_u64(out, attempt.visible_at.as_millis());
    put_length(out, attempt.handles.len());
    attempt.handles.iter().for_each(|handle| put_handle(out, handle));
}

fn attempt(decoder: &mut Decoder<'_>) -> Result<Attempt, DecodeError> {
    Ok(Attempt {
        key: decoder.array()?,
        at: Timestamp::from_millis(decoder.u64()?),
        visible_at: Timestamp::from_millis(decoder.u64()?),
        handles: repeat(decoder, handle)?,
    })
}
