//! Account images: the whole state of some accounts in a partition, except for contents.
//!
//! An image is extracted from a snapshot, and read by the partition that adopts the accounts. The format is described
//! in `docs/internals/formats/state.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use job_core::{Home, JobCounters, Row, RowId};
use serde::{Deserialize, Serialize};
use types::{LeaseToken, LogIndex, QueueId, QueueKey, Slot, TenantId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use super::snapshot::to_postcard;
use super::snapshot::{group, put_group, read_queues, write_queues};
use super::worker_states;
use super::{job_holds, stored_header};
use crate::base::codec::{
    DecodeError, Decoder, postcard, put_block, put_postcard, put_u32, put_u64, read_block, write_block,
};
use crate::base::pieces::PieceReader;
use crate::base::vectors::{RestoreError, read_vec, write_all};
use crate::jobs::schedule_table::ScheduleTable;
use crate::messages::group::Group;
use crate::messages::header::{Header, NO_GROUP};
use crate::messages::history::{self, Histories, NO_HISTORY};
use crate::queues::limiter::Limiters;
use crate::queues::queue::Record;
use crate::queues::retention_pause::EndedPauses;
use crate::topics::table::TopicTable;
use crate::{MoveTask, PartitionSnapshot, PayloadId, Queue, SelectiveTask};

const MAGIC: &[u8; 8] = b"HFACCNT\x01";

/// The decoded state of some accounts. Slots, group indexes and times still have their values from the source
/// partition.
#[derive(Debug)]
pub(crate) struct AccountImage {
    pub(crate) root: ImageRoot,
    pub(crate) queues: BTreeMap<QueueId, Queue>,
    /// Messages and outputs, in the order of their slots.
    pub(crate) headers: Vec<(Slot, Header)>,
    pub(crate) histories: Histories,
    pub(crate) groups: BTreeMap<u32, Group>,
    /// The job rows, each with its end time if the job has ended. Ended jobs are in the order in which they ended.
    pub(crate) jobs: Vec<(Timestamp, Row)>,
    pub(crate) topics: TopicTable,
    pub(crate) schedules: ScheduleTable,
    /// Retention pauses of the queues. A pause that was still running in the source partition is stored as ended.
    pub(crate) pauses: EndedPauses,
}

/// The counters and small tables of the source partition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ImageRoot {
    pub(crate) clock: Timestamp,
    /// Upper bound on every log index ever used in the accounts' content ids.
    pub(crate) last_index: LogIndex,
    pub(crate) last_token: LeaseToken,
    pub(crate) last_ticket: i64,
    pub(crate) first_ticket: i64,
    pub(crate) deleted_names: Vec<(Timestamp, QueueKey)>,
    pub(crate) origins: BTreeMap<QueueId, QueueKey>,
    /// The move tasks. Tasks of the same source queue are in start order.
    pub(crate) tasks: Vec<(MoveTask, Option<SelectiveTask>)>,
    pub(crate) limiters: Limiters,
    pub(crate) paused: BTreeSet<QueueId>,
    pub(crate) jobs: JobCounters,
}

/// The part of a snapshot that belongs to some accounts.
pub(crate) struct SnapshotSubset<'a> {
    state: &'a PartitionSnapshot,
    is_wanted: &'a dyn Fn(TenantId) -> bool,
    records: BTreeMap<QueueId, &'a Record>,
    /// The sorted slots of the subset's messages and outputs.
    slots: Vec<Slot>,
    /// The job rows to include, or `None` for all rows of the included queues.
    rows: Option<BTreeSet<RowId>>,
}

/// The queues, job rows and slots that a restore of selected queues needs.
pub(crate) struct Reach {
    /// The selected queues, and every other queue that one of the rows or slots belongs to.
    pub(crate) queues: BTreeSet<QueueId>,
    pub(crate) rows: BTreeSet<RowId>,
    /// The slots, sorted.
    pub(crate) slots: Vec<Slot>,
}

impl PartitionSnapshot {
    /// Returns the accounts that have a queue, a topic or dropped messages, whether they are served or not.
    pub fn accounts(&self) -> BTreeSet<TenantId> {
        let mut accounts: BTreeSet<TenantId> = self.topics.accounts().collect();
        let mut dropped = BTreeMap::new();
        for (record, ..) in &self.queues {
            let key = &record.settings.key;
            if key.name.is_dropped() {
                dropped.insert(record.id, key.tenant);
            } else {
                accounts.insert(key.tenant);
            }
        }

        // A queue of dropped messages stays when it is empty, and only the slots show whether it is.
        dropped.retain(|_, account| !accounts.contains(account));
        if !dropped.is_empty() {
            let headers = self.headers.iter();
            accounts.extend(headers.filter_map(|header| dropped.get(&header.queue).copied()));
        }
        accounts
    }

    /// Lists the distinct contents of an account's messages and job outputs, as `(a slot that refers to the content,
    /// content id, length)`.
    pub fn account_contents(&self, account: TenantId) -> Vec<(Slot, PayloadId, u32)> {
        SnapshotSubset::new(self, &|owner| owner == account).contents()
    }

    /// Encodes an account without its contents, for [`TransferStep::State`](crate::TransferStep::State).
    pub fn write_account(&self, account: TenantId) -> Vec<u8> {
        SnapshotSubset::new(self, &|owner| owner == account).to_bytes()
    }
}

impl<'a> SnapshotSubset<'a> {
    /// Selects the accounts for which `is_wanted` returns true. Scans all slots of the snapshot.
    pub(crate) fn new(state: &'a PartitionSnapshot, is_wanted: &'a dyn Fn(TenantId) -> bool) -> Self {
        let records = state.queues.iter().map(|(record, ..)| record);
        let records = records.filter(|record| is_wanted(record.settings.key.tenant));
        let mut cut = Self {
            state,
            is_wanted,
            records: records.map(|record| (record.id, record)).collect(),
            slots: Vec::new(),
            rows: None,
        };

        let headers = (0..).map(Slot).zip(state.headers.iter());
        let kept = state.jobs.kept_outputs(|row, home| cut.has_row(row, home));
        cut.slots = headers
            .filter(|(slot, header)| cut.has(header) || kept.contains(slot))
            .map(|(slot, _)| slot)
            .collect();
        cut
    }

    /// Selects only the queues, messages and jobs in `reach`, and no topics.
    pub(crate) fn from_reach(state: &'a PartitionSnapshot, reach: Reach) -> Self {
        let records = state.queues.iter().map(|(record, ..)| (record.id, record));
        Self {
            state,
            is_wanted: &|_| false,
            records: records.filter(|(id, _)| reach.queues.contains(id)).collect(),
            slots: reach.slots,
            rows: Some(reach.rows),
        }
    }

    fn header(&self, slot: Slot) -> &'a Header {
        let header = self.state.headers.get(slot.0 as usize);
        header.expect("the slots of a cut are those of its state")
    }

    fn has_row(&self, row: RowId, home: Home) -> bool {
        self.is_current(home.queue, home.generation)
            && self.rows.as_ref().is_none_or(|rows| rows.contains(&row))
    }

    fn has(&self, header: &Header) -> bool {
        if let Some(row) = header.output_row() {
            let home = self.state.jobs.home(row);
            return home.is_some_and(|home| self.is_current(home.queue, home.generation));
        }
        let record = self.records.get(&header.queue);
        record.is_some_and(|record| header.sequence >= record.floor)
    }

    /// Returns whether the queue is in the subset and still has this generation, so that it has not been purged since.
    fn is_current(&self, queue: QueueId, generation: u32) -> bool {
        let record = self.records.get(&queue);
        record.is_some_and(|record| record.generation == generation)
    }

    pub(crate) fn contents(&self) -> Vec<(Slot, PayloadId, u32)> {
        let content = |slot: &Slot| {
            (
                *slot,
                self.header(*slot).payload(),
                self.header(*slot).content_bytes,
            )
        };
        let mut contents: Vec<_> = self.slots.iter().map(content).collect();
        contents.sort_unstable_by_key(|(slot, id, _)| (*id, *slot));
        contents.dedup_by_key(|(_, id, _)| *id);
        contents
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        self.write(&mut out).expect("a vector takes every write");
        let checksum = xxh3_64(&out);
        put_u64(&mut out, checksum);
        out
    }

    fn write(&self, out: &mut Vec<u8>) -> io::Result<()> {
        let state = self.state;
        let is_listed = |id: QueueId| self.records.contains_key(&id);

        let mut root = Vec::new();
        put_postcard(&mut root, &self.root());
        write_block(out, &root)?;

        let queues = state.queues.iter().filter(|(record, ..)| is_listed(record.id));
        write_queues(out, self.records.len(), queues)?;
        write_all(out, self.slots.len(), self.slots.iter(), |out, slot| {
            let header = self.header(*slot);
            put_u32(out, slot.0);
            out.push(u8::from(header.is_job));
            stored_header::put(out, header, history::read(&state.histories, header.history));
        })?;

        let groups = (0_u32..).zip(state.groups.iter());
        let groups: Vec<_> = groups
            .filter(|(_, group)| self.is_current(group.queue, group.generation))
            .collect();
        write_all(out, groups.len(), groups.iter(), |out, (index, group)| {
            put_u32(out, *index);
            put_group(out, group);
        })?;

        let jobs = state.jobs.rows_of(|row, home| self.has_row(row, home));
        write_all(out, jobs.len(), jobs.iter(), |out, (ended, row)| {
            put_u64(out, ended.as_millis());
            put_block(out, row);
        })?;

        let topics = state.topics.of_accounts(self.is_wanted);
        topics.write(out)?;
        state.schedules.of_queues(is_listed).write(out)?;

        let holds = job_holds::stored(self.records.values().copied());
        let pauses = self.pauses();
        let archives = topics.archives();
        let worker_states = worker_states::stored(self.records.values().copied());

        // The format omits empty trailing blocks. `holds` are the times at which jobs were last blocked.
        let blocks = [
            (holds.is_empty(), to_postcard(&holds)),
            (pauses.is_empty(), to_postcard(&pauses)),
            (archives.is_empty(), to_postcard(&archives)),
            (worker_states.is_empty(), to_postcard(&worker_states)),
        ];
        let count = blocks
            .iter()
            .rposition(|(is_empty, _)| !is_empty)
            .map_or(0, |last| last + 1);
        for (_, bytes) in &blocks[..count] {
            put_block(out, bytes);
        }
        Ok(())
    }

    fn pauses(&self) -> EndedPauses {
        let pauses = &self.state.operations.retention_pauses;
        let now = self.state.root.clock;
        self.records
            .iter()
            .filter_map(|(id, record)| Some((*id, pauses.ended_at(*id, &record.settings.key, now)?)))
            .collect()
    }

    fn root(&self) -> ImageRoot {
        let state = self.state;
        let root = &self.state.root;
        let is_listed = |id: &QueueId| self.records.contains_key(id);
        let headers = || self.slots.iter().map(|slot| self.header(*slot));
        let origins = headers().map(|header| history::read(&state.histories, header.history).origin);
        let origins = origins
            .filter(|id| *id != QueueId(0))
            .collect::<BTreeSet<_>>()
            .into_iter();

        let frozen_at = state.hosting.as_ref().map(|hosting| hosting.root.last_index);
        let indexes = headers().map(|header| header.index).chain(frozen_at);
        let names = root
            .deleted_names
            .iter()
            .filter(|(_, key)| (self.is_wanted)(key.tenant));
        let tasks = root.tasks.iter().filter(|(_, task)| is_listed(&task.source));
        let tasks = tasks.map(|(_, task)| (task.clone(), task.selective.as_deref().cloned()));
        let limited = self.records.values();
        let limiters = limited.filter_map(|record| Some((record.id, record.limiter.as_deref()?.clone())));

        ImageRoot {
            clock: root.clock,
            last_index: indexes.max().unwrap_or_default(),
            last_token: root.last_token,
            last_ticket: root.last_ticket,
            first_ticket: root.first_ticket,
            deleted_names: names.cloned().collect(),
            origins: origins
                .filter_map(|id| Some((id, state.origin(id)?.clone())))
                .collect(),
            tasks: tasks.collect(),
            limiters: limiters.collect(),
            paused: state.paused.iter().copied().filter(is_listed).collect(),
            jobs: state
                .jobs
                .counters_of(|home| self.is_current(home.queue, home.generation)),
        }
    }
}

impl AccountImage {
    /// Decodes the output of [`SnapshotSubset::to_bytes`], split into `pieces`. `contents` is a lower bound on the
    /// number of contents, used to preallocate. `in_flight_max` is the adopting partition's in-flight limit.
    pub(crate) fn read(
        pieces: Vec<&[u8]>,
        contents: usize,
        in_flight_max: u64,
    ) -> Result<Self, RestoreError> {
        let invalid = || DecodeError::Invalid("state of an account");
        let mut input = PieceReader::checked(pieces).ok_or_else(invalid)?;
        let mut magic = [0; 8];
        input.read_exact(&mut magic)?;
        if magic != *MAGIC {
            return Err(invalid().into());
        }

        let mut root: ImageRoot = postcard(&mut Decoder::new(&read_block(&mut input)?))?;
        let mut queues = read_queues(&mut input, in_flight_max, &root.paused)?;
        for (id, queue) in &mut queues {
            queue.record.limiter = root.limiters.remove(id).map(Arc::new);
        }

        let mut histories = Histories::default();
        let mut headers = Vec::with_capacity(contents);
        read_vec(&mut input, |decoder| {
            let slot = Slot(decoder.u32()?);
            let is_job = decoder.bool()?;
            let header = stored_header::read(decoder, &mut histories)?;
            headers.push((slot, Header { is_job, ..header }));
            Ok(())
        })?;

        let groups = read_vec(&mut input, |decoder| Ok((decoder.u32()?, group(decoder)?)))?;
        let mut jobs = Vec::new();
        read_vec(&mut input, |decoder| {
            let ended = Timestamp::from_millis(decoder.u64()?);
            let row = Row::decode(decoder.block()?).ok_or(DecodeError::Invalid("job"))?;
            jobs.push((ended, row));
            Ok(())
        })?;

        let mut image = Self {
            root,
            queues,
            headers,
            histories,
            groups: groups.iter().cloned().collect(),
            jobs,
            topics: TopicTable::read(&mut input)?,
            schedules: ScheduleTable::read(&mut input)?,
            pauses: EndedPauses::new(),
        };

        let mut rest = Vec::new();
        if input.read_to_end(&mut rest)? > 0 {
            let mut decoder = Decoder::new(&rest);
            job_holds::restore(&mut image.queues, postcard(&mut decoder)?)?;
            if !decoder.rest().is_empty() {
                image.pauses = postcard(&mut decoder)?;
            }
            if !decoder.rest().is_empty() {
                image
                    .topics
                    .restore_archives(postcard(&mut decoder)?, &mut image.queues)?;
            }
            if !decoder.rest().is_empty() {
                worker_states::restore(&mut image.queues, postcard(&mut decoder)?)?;
            }
            decoder.finish()?;
        }

        if image.is_consistent() {
            Ok(image)
        } else {
            Err(invalid().into())
        }
    }

    /// Returns the account of each queue, topic and deleted name.
    pub(crate) fn accounts(&self) -> impl Iterator<Item = TenantId> {
        let queues = self.queues.values().map(|queue| queue.key().tenant);
        let names = self.root.deleted_names.iter().map(|(_, key)| key.tenant);
        queues
            .chain(names)
            .chain(self.topics.by_key.keys().map(|key| key.tenant))
    }

    /// Returns whether a queue or a message of the image has fields that exist only from feature level 27 on.
    pub(crate) fn needs_safe_defaults(&self) -> bool {
        let is_new = |queue: &Queue| queue.is_dropped() || queue.record.worker_state.is_some();
        let has_cause = |(_, header): &(Slot, Header)| {
            header.history != NO_HISTORY && self.histories.get(header.history).drop_cause.is_some()
        };
        self.queues.values().any(is_new) || self.headers.iter().any(has_cause)
    }

    /// Returns the index in `headers` of the message or output that had this slot in the source.
    pub(crate) fn position(&self, slot: Slot) -> Option<usize> {
        self.headers.binary_search_by_key(&slot, |(slot, _)| *slot).ok()
    }

    /// Returns the index in `headers` of a job's message.
    pub(crate) fn message_of(&self, row: &Row) -> Option<usize> {
        self.position(row.slot?)
    }

    /// Returns whether all references within the image resolve, so that an adoption cannot fail halfway.
    fn is_consistent(&self) -> bool {
        let has_place = |header: &Header| match (self.queues.get(&header.queue), header.group) {
            (None, group) => header.is_output() && group == NO_GROUP,
            (Some(queue), NO_GROUP) => !queue.is_fifo(),
            (Some(_), group) => self
                .groups
                .get(&group)
                .is_some_and(|group| group.queue == header.queue),
        };
        let is_output = |slot: Slot| {
            self.position(slot)
                .is_some_and(|at| self.headers[at].1.is_output())
        };
        let outputs: Vec<_> = self
            .jobs
            .iter()
            .filter_map(|(_, row)| row.job.extras().output)
            .collect();
        let has_queue = |id: QueueId| self.queues.contains_key(&id);

        self.headers.iter().all(|(_, header)| has_place(header))
            && self.jobs.iter().all(|(_, row)| has_queue(row.home.queue))
            && outputs.iter().all(|output| is_output(output.slot))
            && outputs.len()
                == self
                    .headers
                    .iter()
                    .filter(|(_, header)| header.is_output())
                    .count()
            && self.root.tasks.iter().all(|(task, _)| has_queue(task.source))
            && self
                .schedules
                .stored()
                .iter()
                .all(|schedule| has_queue(schedule.queue))
    }
}
