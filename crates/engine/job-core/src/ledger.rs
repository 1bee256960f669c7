//! The ledger of all jobs in a partition. Each job has a row, which is found by queue and id or by the slot of the
//! job's message.
//!
//! A row is kept as the encoded bytes of a [`Row`], because there may be millions of rows and few are read. Ended jobs
//! stay until they are forgotten (evicted), in the order in which they ended. As long as the ledger knows a job, a
//! duplicate submission does not run the job again.
//!
//! A job belongs to one generation of its queue, the period between two purges ([`Home`]). The jobs of a purged or
//! deleted queue become invisible immediately, and their rows are swept out incrementally.

mod account_capacity;
mod adoption;
mod cancels;
mod causes;
mod continuation;
mod inbox;
mod lifetimes;
mod merging;
mod parts;
mod purged;
mod schedule_jobs;
mod select;
mod setbacks;
mod wait_list;
mod wanted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cow::{CowDeque, CowVec, Index};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::{Slot, Timestamp, WallTime};

use crate::families::Families;
use crate::limits::OUTPUT_SLOT_BYTES;
use crate::places::SlotIndex;
use crate::repack::Repacker;
use crate::row::{Head, Mark};
use crate::{
    Counts, Home, Job, JobsSnapshot, Moment, Replay, ReplayPlan, ReplayStatus, Row, RowId, State, UniqueKey,
};
pub use account_capacity::{Leaders, Precedence};
pub use adoption::{FamilyRenumbering, JobCounters};
pub use cancels::OldestCancel;
pub use causes::{AttemptEnd, Causes, ErrorCode, FailingKind, UnsupportedKind};
pub use parts::FamilyWork;
pub use purged::PurgedQueue;
use schedule_jobs::ScheduleJobs;
pub use select::NextEvent;
use setbacks::Setbacks;
pub use setbacks::WaitCounts;
use wait_list::WaitList;

/// An entry in the list of ended jobs. The entry is stale if the row's `Mark::Ended` no longer points to it, for
/// example after a replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedJob {
    /// Time at which the job ended, in whole seconds on the state clock.
    pub second: u32,
    /// The number of the job's row.
    pub row: u32,
}

/// The part of a ledger that a snapshot stores. A clone shares its copy-on-write chunks with the original.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// The encoded rows, with `None` for each free row.
    pub rows: CowVec<Option<Arc<[u8]>>>,
    /// The numbers of the free rows, as a stack: the last entry is reused first.
    pub free: CowVec<u32>,
    /// The ended jobs, in the order in which they ended.
    pub ended: CowDeque<EndedJob>,
    /// Number of ended jobs that had already been forgotten (evicted) when the ledger was restored.
    pub ended_before: u64,
    /// The row at which the sweep for rows of purged or deleted queues resumes.
    pub swept: u32,
    /// End time of the most recently forgotten (evicted) job, in whole seconds on the state clock.
    pub forgotten_second: Option<u32>,
    /// Last value of the counter that numbers quarantined jobs, bulk replays, workflow families and wait list
    /// positions.
    pub last_number: u64,
    /// The latest bulk replay of each queue.
    pub replays: BTreeMap<Home, Replay>,
    /// Purged or deleted queues that may contain child jobs whose outcomes a parent still needs. An entry stays until
    /// the queue's rows are swept out.
    pub purged: BTreeMap<Home, PurgedQueue>,
}

impl Tables {
    /// Returns the total number of ended jobs that have been forgotten (evicted).
    pub fn forgotten(&self) -> u64 {
        self.ended_before + self.ended.first_position()
    }
}

/// The error for stored tables that contradict each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the tables of jobs contradict each other")]
pub struct DamagedLedger;

/// Counters for the jobs of one queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Tally {
    counts: Counts,
    waits: WaitCounts,
    /// Number of workflow records (steps, signals and other parts that are not jobs).
    records: u64,
    /// Total length of the queue's encoded rows, plus the memory that those rows take in the workflow index.
    bytes: u64,
    /// Number of rows that have an output. `output_bytes` is the total length of these outputs.
    outputs: u64,
    output_bytes: u64,
    blocked_submissions: u64,
}

impl Tally {
    /// Returns the counter in which `job` is counted.
    fn count_of(&mut self, job: &Job) -> &mut u64 {
        if job.is_record() {
            &mut self.records
        } else {
            &mut self.counts[job.state as usize]
        }
    }
}

/// All jobs of a partition. Only the [`Tables`] are stored, and every other field is rebuilt from the tables.
#[derive(Debug, Default)]
pub struct Ledger {
    tables: Tables,
    index: Index,
    slot_index: SlotIndex,
    /// Counters for each queue. A queue without an entry was purged or deleted, or has no jobs.
    tallies: BTreeMap<Home, Tally>,
    /// Number of rows that belong to purged or deleted queues.
    stale: u64,
    bytes: usize,
    scheduled: BTreeSet<(WallTime, RowId)>,
    quarantined: BTreeMap<(Home, u64), RowId>,
    /// The holders of unique keys, by the hash of queue and key.
    keys: BTreeMap<[u8; 16], RowId>,
    /// Bulk replays by the time of their next step.
    due: BTreeSet<(Timestamp, Home)>,
    repacker: Repacker,
    /// Number of rows that have an output, including the rows of purged or deleted queues.
    outputs: u64,
    /// Output slots of the rows that were freed since the last call of `take_freed_outputs`.
    freed_outputs: Vec<Slot>,
    families: Families,
    wait_list: WaitList,
    cancels: cancels::Cancels,
    lifetimes: lifetimes::Lifetimes,
    setbacks: Setbacks,
    schedule_jobs: ScheduleJobs,
    /// Queues whose rows changed as a side effect of workflow operations, since the last call of `take_changed_queues`.
    changed_queues: Vec<Home>,
}

/// Memory that a row takes in addition to its bytes: the reference counts of the [`Arc`], and the allocator's maximum
/// padding.
const ROW_EXTRA_BYTES: usize = 2 * size_of::<usize>() + 8;
/// Bytes that a row takes in one secondary index: the jobs with a `run_at`, the quarantine list, a lifetime, or the map of
/// unique keys.
const LISTED_BYTES: usize = 48;

impl Ledger {
    /// Returns the row of a job.
    pub fn find(&self, home: Home, id: &str) -> Option<RowId> {
        let id = id.as_bytes();
        let is_it = |row: u32| {
            self.head(row)
                .is_some_and(|head| (head.home, head.id) == (home, id))
        };
        self.index.find(hash(home, id), is_it).map(RowId)
    }

    /// Returns the job of a queue that holds this unique key.
    pub fn key_holder(&self, home: Home, key: &UniqueKey) -> Option<RowId> {
        self.keys.get(&key_hash(home, key)).copied()
    }

    /// Returns the row and the queue of the job that the message in `slot` carries, or `None` if there is no such job
    /// or the job is forgotten.
    pub fn at(&self, slot: Slot) -> Option<(RowId, Home)> {
        let row = self.slot_index.get(slot.0)?;
        let home = self.head(row)?.home;
        self.tallies.contains_key(&home).then_some((RowId(row), home))
    }

    /// Decodes a row. Panics if the row is free.
    pub fn read(&self, row: RowId) -> Row {
        self.try_read(row).expect("rows come from this ledger")
    }

    /// Decodes a row, or returns `None` if the row is free.
    pub fn try_read(&self, row: RowId) -> Option<Row> {
        self.bytes_of(row.0).map(Row::read)
    }

    /// Returns the state of a job.
    pub fn state(&self, row: RowId) -> State {
        self.head(row.0).expect("rows come from this ledger").state
    }

    /// Returns the queue of a job.
    pub fn home(&self, row: RowId) -> Home {
        self.head(row.0).expect("rows come from this ledger").home
    }

    /// Returns a point-in-time view of all jobs.
    pub fn snapshot(&self) -> JobsSnapshot {
        let replays = self.tables.replays.iter();
        let running = replays.filter(|(_, replay)| replay.status == ReplayStatus::Running);

        JobsSnapshot {
            rows: self.tables.rows.clone(),
            counts: self
                .tallies
                .iter()
                .map(|(home, tally)| (*home, tally.counts))
                .collect(),
            replays: running.map(|(home, replay)| (*home, replay.clone())).collect(),
            remembers_since: self.remembers_since(),
            failing_kinds: self.setbacks.failing_kinds(),
        }
    }

    /// Returns whether the ledger has no rows.
    pub const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the slots of all messages that carry jobs.
    pub fn slots(&self) -> impl Iterator<Item = Slot> {
        self.slot_index.slots().map(Slot)
    }

    /// Returns all queues whose jobs are known.
    pub fn queues(&self) -> impl Iterator<Item = Home> {
        self.tallies.keys().chain(self.tables.replays.keys()).copied()
    }

    /// Returns how many jobs of a queue are in each state.
    pub fn counts(&self, home: Home) -> Counts {
        self.tallies.get(&home).copied().unwrap_or_default().counts
    }

    /// Returns the total size of a queue's rows in bytes, including their memory in the workflow index.
    pub fn row_bytes(&self, home: Home) -> u64 {
        self.tallies.get(&home).map_or(0, |tally| tally.bytes)
    }

    /// Returns the number of a queue's rows, including records (parts that are not jobs).
    pub fn row_count(&self, home: Home) -> u64 {
        let tally = self.tallies.get(&home);
        tally.map_or(0, |tally| tally.counts.iter().sum::<u64>() + tally.records)
    }

    /// Returns the number of a queue's rows that have an output, and the total length of these outputs.
    pub fn outputs_of(&self, home: Home) -> (u64, u64) {
        let tally = self.tallies.get(&home);
        tally.map_or((0, 0), |tally| (tally.outputs, tally.output_bytes))
    }

    /// Returns the number of submissions that were blocked by the unique keys of a queue's quarantined jobs.
    pub fn blocked_submissions(&self, home: Home) -> u64 {
        self.tallies
            .get(&home)
            .map_or(0, |tally| tally.blocked_submissions)
    }

    /// Returns how many rows have an output.
    pub const fn outputs(&self) -> u64 {
        self.outputs
    }

    /// Returns the queue of a row, unless the row is free or the queue was purged or deleted.
    pub fn live_home(&self, row: RowId) -> Option<Home> {
        let home = self.head(row.0)?.home;
        self.tallies.contains_key(&home).then_some(home)
    }

    /// Returns and clears the output slots of the rows that were freed since the last call.
    pub fn take_freed_outputs(&mut self) -> Vec<Slot> {
        std::mem::take(&mut self.freed_outputs)
    }

    /// Adds a job that is carried by the message in `slot`.
    pub fn add(&mut self, home: Home, job: Job, slot: Slot) -> RowId {
        let hash = hash(home, job.spec.id.as_bytes());
        let row = self.take_free_row();
        self.tallies.entry(home).or_default();
        self.slot_index.set(slot.0, row);

        let mark = job.spec.run_at.map_or(Mark::None, |_| Mark::Scheduled);
        let slot = Some(slot);
        self.put(
            RowId(row),
            &Row {
                home,
                job,
                slot,
                mark,
            },
        );

        let rows = &self.tables.rows;
        self.index.insert(hash, row, |row| hash_of(rows, row));
        RowId(row)
    }

    fn take_free_row(&mut self) -> u32 {
        self.tables.free.pop().unwrap_or_else(|| {
            self.tables.rows.push(None);
            u32::try_from(self.tables.rows.len() - 1).expect("memory ends before rows do")
        })
    }

    /// Applies `change` to a job, and updates the indexes. A job that ends is detached from its message. `at` is the
    /// time on the state clock.
    pub fn change<T>(&mut self, id: RowId, at: Timestamp, change: impl FnOnce(&mut Job) -> T) -> T {
        let mut row = self.take(id);
        let before = row.job.state;
        let family = row.job.family();
        let dropped_messages = row.job.dropped_messages();
        let result = change(&mut row.job);

        let is_replayed = !before.is_open() && row.job.state.is_open();
        if row.job.state != before {
            row.job.follow_state();
            if is_replayed {
                self.release_replayed(&mut row.job);
            }
            row.mark = self.next_mark(id, &row, at);
        }

        if let Some(slot) = row.slot.take_if(|_| row.job.has_ended()) {
            self.slot_index.clear(slot.0);
        }

        self.put(id, &row);
        if is_replayed {
            self.clear_failed_steps(&row);
        }
        if let Some(family) = family
            && row.job.family().is_none()
        {
            if row.job.dropped_messages() > dropped_messages {
                self.forget_read_messages(id, family);
            }
            self.carry_messages(id, family);
        }

        result
    }

    /// Returns the new `Mark` (list membership) for a row whose state has just changed, and reports the outcome to the
    /// bulk replay that tracks the job.
    fn next_mark(&mut self, id: RowId, row: &Row, at: Timestamp) -> Mark {
        let state = row.job.state;
        if let Mark::Replayed(number) = row.mark {
            if !row.job.has_ended() && state != State::Quarantined {
                return row.mark;
            }
            if self
                .replay(row.home)
                .is_some_and(|replay| replay.number == number)
            {
                self.change_replay(row.home, |replay| replay.settle(state));
            }
        }

        match state {
            State::Queued | State::Running | State::Waiting => Mark::None,
            State::Quarantined => Mark::Quarantined(self.next_number()),
            State::Succeeded | State::Cancelled | State::Discarded => {
                let second = u32::try_from(at.as_millis() / 1_000).unwrap_or(u32::MAX);
                let position = self.tables.ended.push_back(EndedJob { second, row: id.0 });
                Mark::Ended(self.tables.ended_before + position + 1)
            }
        }
    }

    const fn next_number(&mut self) -> u64 {
        self.tables.last_number += 1;
        self.tables.last_number
    }

    /// Attaches a job to the message in `slot`, replacing the job's previous message.
    pub fn carry(&mut self, id: RowId, slot: Slot) {
        let mut row = self.take(id);
        if let Some(before) = row.slot.replace(slot) {
            self.slot_index.clear(before.0);
        }
        self.slot_index.set(slot.0, id.0);
        self.put(id, &row);
    }

    /// Returns the earliest wall clock time that any job waits for: a `run_at`, the end of a lifetime, or a deadline in
    /// a suspended workflow's set of waits.
    pub fn next_start(&self) -> Option<WallTime> {
        let dates = self.scheduled.first().copied().into_iter();
        dates
            .chain(self.families.first_alarm())
            .chain(self.next_expiry_date())
            .map(|(date, _)| date)
            .min()
    }

    /// Lists a job whose payload was replaced under its new `run_at`, if it has one.
    pub fn reschedule(&mut self, id: RowId) {
        let run_at = self.read(id).job.spec.run_at;
        self.set_mark(id, run_at.map_or(Mark::None, |_| Mark::Scheduled));
    }

    /// Removes and returns the next scheduled job whose `run_at` has passed.
    pub fn pop_start(&mut self, now: WallTime) -> Option<Row> {
        let (_, id) = *self.scheduled.first().filter(|(run_at, _)| *run_at <= now)?;
        Some(self.set_mark(id, Mark::None))
    }

    /// Returns the latest bulk replay of a queue.
    pub fn replay(&self, home: Home) -> Option<&Replay> {
        self.tables.replays.get(&home)
    }

    /// Starts a bulk replay, unless the queue already has a running replay. Returns whether the replay started.
    pub fn start_replay(&mut self, home: Home, plan: ReplayPlan, now: Moment) -> bool {
        if self
            .replay(home)
            .is_some_and(|replay| replay.status == ReplayStatus::Running)
        {
            return false;
        }

        let replay = Replay::new(plan, self.next_number(), now);
        self.tables.replays.insert(home, replay);
        self.change_replay(home, |_| {});
        true
    }

    /// Cancels the bulk replay of a queue if it is running.
    pub fn cancel_replay(&mut self, home: Home) {
        self.change_replay(home, |replay| {
            if replay.status == ReplayStatus::Running {
                replay.status = ReplayStatus::Cancelled;
            }
        });
    }

    /// Returns the time and the queue of the next step of any bulk replay.
    pub fn next_replay(&self) -> Option<(Timestamp, Home)> {
        self.due.first().copied()
    }

    /// Returns the quarantined job at a bulk replay's cursor, if the job matches the replay's filter.
    /// [`Ledger::advance_replay`] moves the cursor.
    pub fn replay_candidate(&self, home: Home, level: u32) -> Option<RowId> {
        let replay = self.replay(home)?;
        let row = *self.quarantined.get(&(home, replay.cursor))?;
        replay.selects(&self.read(row).job, level).then_some(row)
    }

    /// Moves a bulk replay's cursor to the next quarantined job. `replayed` is the job at the old cursor, if that job
    /// was replayed.
    pub fn advance_replay(&mut self, home: Home, replayed: Option<RowId>, at: Timestamp) {
        let Some(&Replay { cursor, number, .. }) = self.replay(home) else {
            return;
        };

        if let Some(row) = replayed {
            self.set_mark(row, Mark::Replayed(number));
        }

        let next = self
            .quarantined
            .range((home, cursor + 1)..=(home, u64::MAX))
            .next();
        let cursor = next.map_or(number, |((_, next), _)| *next);
        self.change_replay(home, |replay| {
            replay.cursor = cursor;
            replayed.into_iter().for_each(|_| replay.count(at));
        });
    }

    /// Counts a child that a bulk replay skips because the parent no longer needs the child.
    pub fn count_unwanted(&mut self, home: Home) {
        self.change_replay(home, |replay| replay.skipped += 1);
    }

    fn change_replay(&mut self, home: Home, change: impl FnOnce(&mut Replay)) {
        let Some(replay) = self.tables.replays.get_mut(&home) else {
            return;
        };

        if let Some(due) = replay.due() {
            self.due.remove(&(due, home));
        }
        change(replay);
        replay.complete_if_done();
        self.due.extend(replay.due().map(|due| (due, home)));
    }

    /// Frees the row, if any, of the job that the message in `slot` carried. The job's queue must have been purged or
    /// deleted.
    pub fn free_forgotten(&mut self, slot: Slot) {
        if let Some(row) = self.slot_index.get(slot.0) {
            self.free_stale(RowId(row));
        }
    }

    /// Forgets all jobs of a queue that was purged or deleted. The rows are swept out later.
    pub fn forget_queue(&mut self, home: Home) {
        self.cancel_replay(home);
        self.tables.replays.remove(&home);
        self.setbacks.forget(home);
        self.schedule_jobs.forget(home);
        let tally = self.tallies.remove(&home).unwrap_or_default();
        self.stale += tally.counts.iter().sum::<u64>() + tally.records;
    }

    /// Returns the number of rows of purged or deleted queues that have not been swept out yet.
    pub const fn stale(&self) -> u64 {
        self.stale
    }

    /// Inspects up to `most` rows, and frees the rows of purged or deleted queues. Returns the number of rows
    /// inspected.
    ///
    /// The slots of the messages that carried the freed jobs are appended to `parted`. These messages are plain
    /// messages from now on.
    pub fn sweep(&mut self, most: u32, parted: &mut Vec<Slot>) -> u32 {
        for looked in 0..most {
            if self.stale == 0 {
                return looked;
            }

            let row = self.tables.swept;
            let is_last = row as usize + 1 >= self.tables.rows.len();
            self.tables.swept = if is_last { 0 } else { row + 1 };

            if self
                .head(row)
                .is_some_and(|head| !self.tallies.contains_key(&head.home))
            {
                parted.extend(self.free_stale(RowId(row)));
            }
        }

        most
    }

    /// Processes up to `most` entries of jobs that ended before the state clock time `before`, oldest first. Each job
    /// is forgotten (evicted), unless its parent or its open children still need the job. Returns the affected queues.
    pub fn forget_ended(&mut self, before: Timestamp, most: u32) -> BTreeSet<Home> {
        let mut homes = BTreeSet::new();
        for _ in 0..most {
            let first = self.tables.ended.front().copied();
            let Some(ended) = first.filter(|ended| end_of(ended.second) <= before) else {
                break;
            };

            let mark = Mark::Ended(self.tables.forgotten() + 1);
            self.tables.ended.pop_front();
            let id = RowId(ended.row);

            if let Some(row) = self.try_read(id).filter(|row| row.mark == mark) {
                // Keep the maximum, because jobs moved in from another partition may have ended earlier than the jobs
                // before them in the list.
                self.tables.forgotten_second = self.tables.forgotten_second.max(Some(ended.second));
                if self.families.needs(&row) {
                    self.set_mark(id, Mark::Held);
                } else {
                    self.free(id);
                };
                homes.insert(row.home);
            }
        }

        homes
    }

    /// Returns the earliest time for which [`Ledger::forget_ended`] has work.
    pub fn first_end(&self) -> Option<Timestamp> {
        self.tables.ended.front().map(|ended| end_of(ended.second))
    }

    /// Returns the start of the period for which no ended job has been forgotten (evicted), or `None` if no job was
    /// ever forgotten.
    pub fn remembers_since(&self) -> Option<Timestamp> {
        self.tables.forgotten_second.map(end_of)
    }

    /// Returns the memory used by all jobs and their indexes, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let Tables {
            rows, free, ended, ..
        } = &self.tables;
        let tables = rows.memory_bytes() + free.memory_bytes() + ended.memory_bytes();
        let listed = self.scheduled.len() + self.quarantined.len() + self.keys.len() + self.lifetimes.len();
        let lists = listed * LISTED_BYTES;
        let outputs = usize::try_from(self.outputs).unwrap_or_default() * OUTPUT_SLOT_BYTES;
        self.bytes + tables + lists + outputs + self.index.memory_bytes() + self.slot_index.memory_bytes()
    }

    /// Returns a copy-on-write clone of the tables, for a snapshot.
    pub fn tables(&self) -> Tables {
        self.tables.clone()
    }

    /// Rebuilds a ledger from the tables of a snapshot. `is_there` returns whether a queue still exists and has not
    /// been purged since.
    pub fn restore(tables: Tables, is_there: impl Fn(Home) -> bool) -> Result<Self, DamagedLedger> {
        let mut ledger = Self::default();
        let mut records = 0;
        let mut parents = 0;
        let mut parts = 0;

        for (at, bytes) in (0..).zip(tables.rows.iter()) {
            let Some(bytes) = bytes else { continue };
            let row = Row::decode(bytes).ok_or(DamagedLedger)?;

            if is_there(row.home) {
                ledger.tallies.entry(row.home).or_default();
            }
            if let Some(slot) = row.slot {
                if ledger.slot_index.get(slot.0).is_some() {
                    return Err(DamagedLedger);
                }
                ledger.slot_index.set(slot.0, at);
            }

            ledger.enter(RowId(at), &row, bytes.len());
            if let Some(workflow) = row.job.workflow() {
                parents += usize::from(workflow.family.is_some());
                parts += usize::from(workflow.part.is_some());
            }

            if row.job.is_record() {
                records += 1;
            } else {
                let hash = hash(row.home, row.job.spec.id.as_bytes());
                ledger.index.insert(hash, at, |row| hash_of(&tables.rows, row));
            }
        }

        ledger.families.settle();

        let is_free = |row: &u32| tables.rows.get(*row as usize).is_some_and(Option::is_none);
        if ledger.index.len() + records + tables.free.len() != tables.rows.len()
            || !tables.free.iter().all(is_free)
            || !ledger.families.has_each_once(parents, parts)
        {
            return Err(DamagedLedger);
        }

        let replays = tables.replays.iter();
        ledger.due = replays
            .filter_map(|(home, replay)| Some((replay.due()?, *home)))
            .collect();
        ledger.tables = tables;
        Ok(ledger)
    }

    fn bytes_of(&self, row: u32) -> Option<&[u8]> {
        self.tables.rows.get(row as usize)?.as_deref()
    }

    fn head(&self, row: u32) -> Option<Head<'_>> {
        self.bytes_of(row).map(|bytes| Head::read(bytes).0)
    }

    fn set_mark(&mut self, id: RowId, mark: Mark) -> Row {
        let row = Row {
            mark,
            ..self.take(id)
        };
        self.put(id, &row);
        row
    }

    /// Stores `row` in the empty position `id`, and adds the row to the counters and indexes.
    fn put(&mut self, id: RowId, row: &Row) {
        let bytes = row.to_bytes();
        self.enter(id, row, bytes.len());
        self.setbacks.prune();
        let place = self.tables.rows.get_mut(id.0 as usize);
        *place.expect("rows come from this ledger") = Some(bytes);
    }

    /// Adds a row, whose encoding has `length` bytes, to the counters and indexes.
    fn enter(&mut self, id: RowId, row: &Row, length: usize) {
        let length = length + Families::bytes_of(row);
        self.bytes += length + ROW_EXTRA_BYTES;
        let (outputs, output_bytes) = outputs_in(row);
        self.outputs += outputs;

        match self.tallies.get_mut(&row.home) {
            Some(tally) => {
                *tally.count_of(&row.job) += 1;
                self.setbacks.enter(row, &mut tally.waits);
                self.schedule_jobs.enter(row);
                tally.bytes += length as u64;
                tally.outputs += outputs;
                tally.output_bytes += output_bytes;
                tally.blocked_submissions += u64::from(row.job.extras().blocked_submissions);
            }
            None => self.stale += 1,
        }

        if let (Mark::Scheduled, Some(run_at)) = (row.mark, row.job.spec.run_at) {
            self.scheduled.insert((run_at, id));
        } else if let Mark::Quarantined(number) = row.mark {
            self.quarantined.insert((row.home, number), id);
        }

        self.keys.extend(held_key(row).map(|key| (key, id)));
        self.lifetimes.note(id, row, true);
        if row.job.workflow().is_some() {
            self.families.note(id, row, true);
            self.wait_list.note(id, row, true);
            self.cancels.note(id, row, true);
        }
    }

    /// Empties a row, removes the row from the counters and indexes, and returns the decoded row.
    fn take(&mut self, id: RowId) -> Row {
        let bytes = self.tables.rows.get_mut(id.0 as usize).and_then(Option::take);
        let bytes = bytes.expect("rows come from this ledger");
        let row = Row::read(&bytes);

        let length = bytes.len() + Families::bytes_of(&row);
        self.bytes -= length + ROW_EXTRA_BYTES;
        let (outputs, output_bytes) = outputs_in(&row);
        self.outputs -= outputs;

        match self.tallies.get_mut(&row.home) {
            Some(tally) => {
                *tally.count_of(&row.job) -= 1;
                self.setbacks.leave(&row, &mut tally.waits);
                self.schedule_jobs.leave(&row);
                tally.bytes -= length as u64;
                tally.outputs -= outputs;
                tally.output_bytes -= output_bytes;
                tally.blocked_submissions -= u64::from(row.job.extras().blocked_submissions);
            }
            None => self.stale -= 1,
        }

        if let (Mark::Scheduled, Some(run_at)) = (row.mark, row.job.spec.run_at) {
            self.scheduled.remove(&(run_at, id));
        } else if let Mark::Quarantined(number) = row.mark {
            self.quarantined.remove(&(row.home, number));
        }

        if let Some(key) = held_key(&row) {
            self.keys.remove(&key);
        }
        self.lifetimes.note(id, &row, false);
        if row.job.workflow().is_some() {
            self.families.note(id, &row, false);
            self.wait_list.note(id, &row, false);
            self.cancels.note(id, &row, false);
        }

        self.repacker.freed(bytes.len(), &mut self.tables.rows);
        row
    }

    /// Frees a row for reuse, and returns the decoded row.
    fn free(&mut self, id: RowId) -> Row {
        let row = self.take(id);
        self.setbacks.prune();

        if !row.job.is_record() {
            self.index
                .remove(hash(row.home, row.job.spec.id.as_bytes()), id.0);
        }
        if let Some(slot) = row.slot {
            self.slot_index.clear(slot.0);
        }

        self.freed_outputs
            .extend(row.job.extras().output.map(|output| output.slot));
        self.tables.free.push(id.0);
        self.tables.count_freed(row.home);
        row
    }

    /// Panics if the ledger is inconsistent. Intended for tests, because the check reads every row.
    pub fn check_invariants(&self) {
        let is_there = |home| self.tallies.contains_key(&home);
        let rebuilt = Self::restore(self.tables.clone(), is_there).expect("the tables fit together");
        let mut tallies = self.tallies.clone();
        tallies.retain(|_, tally| *tally != Tally::default());

        assert_eq!(tallies, rebuilt.tallies, "jobs by queue and state");
        assert_eq!(self.stale, rebuilt.stale, "rows of queues that are gone");
        assert_eq!(self.bytes, rebuilt.bytes, "bytes of rows");
        assert_eq!(self.outputs, rebuilt.outputs, "rows with an output");
        assert_eq!(
            self.slot_index.len(),
            rebuilt.slot_index.len(),
            "messages of jobs"
        );
        assert_eq!(self.scheduled, rebuilt.scheduled, "jobs that wait for run_at");
        assert_eq!(self.quarantined, rebuilt.quarantined, "jobs in quarantine");
        assert_eq!(self.keys, rebuilt.keys, "unique keys");
        assert_eq!(self.due, rebuilt.due, "bulk replays");
        assert_eq!(self.families, rebuilt.families, "families");
        assert_eq!(self.wait_list, rebuilt.wait_list, "the wait list");
        assert_eq!(self.cancels, rebuilt.cancels, "the cancelling jobs");
        assert_eq!(self.lifetimes, rebuilt.lifetimes, "the lifetimes");
        assert_eq!(self.schedule_jobs, rebuilt.schedule_jobs, "jobs of schedules");

        let mut uncounted = self.setbacks.clone();
        for (at, bytes) in (0..).zip(self.tables.rows.iter()) {
            let Some(bytes) = bytes else { continue };
            let row = Row::read(bytes);
            let home = row.home;
            let job = &row.job;
            let slot = row.slot;
            let mark = row.mark;

            assert!(!is_there(home) || uncounted.remove(&row), "the cause of {job:?}");
            let found = (!job.is_record()).then_some(RowId(at));
            assert_eq!(self.find(home, &job.spec.id), found, "the index");

            if job.awaited().is_some() && self.tallies.contains_key(&home) {
                assert_eq!(job.state, State::Waiting, "the wait of {job:?}");
                let is_over = |pending: &crate::PendingWait| self.is_wait_over(job, &pending.wait);
                assert!(
                    !job.waits().iter().any(is_over),
                    "{job:?} waits for what has happened"
                );
            }

            self.check_inbox(&row);
            if let Some(key) = job.held_key() {
                assert_eq!(self.key_holder(home, key), Some(RowId(at)), "the key of {job:?}");
            }

            let carried = slot.and_then(|slot| self.slot_index.get(slot.0));
            assert_eq!(carried, slot.map(|_| at), "the message of {job:?}");
            assert_eq!(slot.is_none(), job.has_ended(), "the end of {job:?}");
            assert_eq!(
                matches!(mark, Mark::Ended(_) | Mark::Held),
                job.has_ended(),
                "{job:?}"
            );
            let is_quarantined = job.state == State::Quarantined;
            assert_eq!(matches!(mark, Mark::Quarantined(_)), is_quarantined, "{job:?}");
        }

        uncounted.check_empty();
    }
}

/// Returns the number of outputs in a row (0 or 1), and the output's length.
fn outputs_in(row: &Row) -> (u64, u64) {
    let output = row.job.extras().output;
    output.map_or((0, 0), |output| (1, output.bytes.into()))
}

/// Returns the timestamp at the end of `second` on the state clock.
fn end_of(second: u32) -> Timestamp {
    Timestamp::ZERO.plus_seconds(second).plus_seconds(1)
}

/// Returns the index hash of a job id. The hash is cryptographic, so a client cannot choose many ids that collide.
fn hash(home: Home, id: &[u8]) -> u64 {
    u64::from_le_bytes(long_hash(home, id))
}

/// Returns a hash of a unique key that is long enough to be used in place of the key.
fn key_hash(home: Home, key: &UniqueKey) -> [u8; 16] {
    long_hash(home, key.0.as_bytes())
}

/// Returns the hash of the unique key that a row holds.
fn held_key(row: &Row) -> Option<[u8; 16]> {
    row.job.held_key().map(|key| key_hash(row.home, key))
}

fn long_hash<const BYTES: usize>(home: Home, id: &[u8]) -> [u8; BYTES] {
    let hash = Sha256::new()
        .chain_update(home.queue.0.to_le_bytes())
        .chain_update(home.generation.to_le_bytes())
        .chain_update(id)
        .finalize();
    let (first, _) = hash.split_first_chunk().expect("a hash has 32 bytes");
    *first
}

fn hash_of(rows: &CowVec<Option<Arc<[u8]>>>, row: u32) -> u64 {
    let bytes = rows.get(row as usize).and_then(Option::as_deref);
    bytes
        .map(Head::read)
        .map_or(0, |(head, _)| hash(head.home, head.id))
}
