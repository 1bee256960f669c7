//! A node's log and related state, shared by the log writer, the readers and the network layer.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use broker::Process;
use bytes::Bytes;
use journal::{
    EntryKind, JournalError, LogLocation, LogReader, PendingSync, ReplicatedLog, SnapshotReceipt, Ticket,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tracing::error;
use types::LogIndex;

use super::election::ElectionBackoff;
use super::outgoing::Outgoings;
use super::timings::Timings;
use crate::protocol::codec::{self, Mark, decode_raft_payload};
use crate::protocol::committed_prefix::CommittedPrefix;
use crate::protocol::types::{Batch, Entry, LogId, Payload, Vote, from_journal, journal_index};

/// Size limit of the cache of recent entries, which followers and the owner read next.
const RECENT_BYTES_MAX: usize = 32 << 20;
/// Minimum interval between writes of the commit position to disk. The first write after an idle period is immediate,
/// so even a single commit is recorded.
const NOTE_COMMITTED_EVERY: Duration = Duration::from_millis(50);

/// In-memory cache of the most recent entries, without gaps.
#[derive(Debug, Default)]
struct RecentEntries {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Raft index of the first entry that cannot be read from the segments yet.
    unwritten: u64,
}

impl RecentEntries {
    fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.log_id.index)
    }

    fn get(&self, index: u64) -> Option<&Entry> {
        let at = index.checked_sub(self.first_index()?)?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    fn push(&mut self, entry: Entry) {
        let last = self.entries.back().map(|last| last.log_id.index);
        debug_assert!(
            last.is_none_or(|last| last + 1 == entry.log_id.index),
            "entry {} after {last:?}",
            entry.log_id
        );
        self.bytes += bytes_of(&entry);
        self.entries.push_back(entry);
    }

    /// Removes the entries from index `next` onwards.
    fn truncate_from(&mut self, next: u64) {
        while self
            .entries
            .pop_back_if(|entry| entry.log_id.index >= next)
            .map(|entry| self.bytes -= bytes_of(&entry))
            .is_some()
        {}
        self.unwritten = self.unwritten.min(next);
    }

    /// Removes the entries before index `first`.
    fn forget_before(&mut self, first: u64) {
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.log_id.index < first) {
            self.bytes -= bytes_of(&entry);
        }
    }

    /// Evicts the oldest entries that can be read from the segments, until the cache is within its limit.
    fn trim(&mut self) {
        let unwritten = self.unwritten;
        let mut bytes = self.bytes;
        while bytes > RECENT_BYTES_MAX
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.log_id.index < unwritten)
        {
            bytes -= bytes_of(&entry);
        }
        self.bytes = bytes;
    }
}

fn bytes_of(entry: &Entry) -> usize {
    let content = match &entry.payload {
        Payload::Normal(batch) => batch.bytes.len(),
        Payload::Blank | Payload::Membership(_) => 64,
    };
    size_of::<Entry>() + content
}

/// Proposals of this node that are in its log and not yet known to be committed, by index.
#[derive(Debug, Default)]
struct OwnProposals(BTreeMap<u64, (LogId, Ticket)>);

/// The entries that a follower has acknowledged. The follower must keep these entries until another leader truncates
/// them, and must keep committed entries forever.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Acknowledgement {
    /// The vote under which `last` was acknowledged.
    vote: Option<Vote>,
    last: Option<u64>,
    committed: Option<u64>,
}

impl Acknowledgement {
    fn add(&mut self, vote: Vote, last: Option<u64>, committed: Option<u64>) {
        self.committed = self.committed.max(last.min(committed));
        if self.vote == Some(vote) {
            self.last = self.last.max(last);
        } else if self.vote < Some(vote) {
            self.vote = Some(vote);
            self.last = last;
        }
    }

    /// Returns whether a follower has lost acknowledged data, given that the follower reports the entry at `index` as
    /// missing. `vote` is the vote of the leader that receives the report.
    pub(crate) fn proves_loss(&self, vote: Vote, index: u64) -> bool {
        Some(index) <= self.committed || (self.vote == Some(vote) && Some(index) <= self.last)
    }
}

/// The state shared by all readers and writers of the log.
pub(crate) struct SharedLog {
    log: Mutex<ReplicatedLog>,
    reader: LogReader,
    usual_segment_bytes: u64,
    recent: Mutex<RecentEntries>,
    /// Notification that more entries can be read from the segments.
    written: Notify,
    /// Journal index of the last entry that the owner has received, or is about to receive.
    applied: AtomicU64,
    /// Journal index of the last entry that this node received late, that is, in a later term than the entry's own.
    late: AtomicU64,
    /// The mark (persistent Raft metadata) that is stored, or about to be stored.
    mark: Mutex<Mark>,
    /// The committed prefix (a summary of the entries known to be committed), and the time at which the prefix was last
    /// copied into `mark`.
    committed: Mutex<(CommittedPrefix, Option<Instant>)>,
    timings: Timings,
    election: ElectionBackoff,
    own: Mutex<OwnProposals>,
    outgoings: Outgoings,
    /// Acknowledged entries, by follower id.
    acknowledged: Mutex<BTreeMap<u64, Acknowledgement>>,
    process: Arc<dyn Process>,
}

impl Debug for SharedLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedLog").finish_non_exhaustive()
    }
}

impl SharedLog {
    pub(crate) fn new(log: ReplicatedLog, mark: Mark, process: Arc<dyn Process>) -> Self {
        Self {
            usual_segment_bytes: log.usual_segment_bytes(),
            reader: log.reader(),
            recent: Mutex::new(RecentEntries {
                unwritten: log.last_id().index.0,
                ..RecentEntries::default()
            }),
            log: Mutex::new(log),
            written: Notify::new(),
            applied: AtomicU64::new(0),
            late: AtomicU64::new(0),
            committed: Mutex::new((mark.committed.clone(), None)),
            mark: Mutex::new(mark),
            timings: Timings::default(),
            election: ElectionBackoff::default(),
            own: Mutex::default(),
            outgoings: Outgoings::default(),
            acknowledged: Mutex::default(),
            process,
        }
    }

    pub(crate) fn timings(&self) -> &Timings {
        &self.timings
    }

    pub(crate) fn election(&self) -> &ElectionBackoff {
        &self.election
    }

    /// Locks the log. Release the guard quickly, because the log writer needs the same lock.
    pub(crate) fn log(&self) -> MutexGuard<'_, ReplicatedLog> {
        self.log.lock()
    }

    /// Locks the log, or returns `None` if another thread holds the lock, possibly while waiting for the disk.
    pub(crate) fn try_log(&self) -> Option<MutexGuard<'_, ReplicatedLog>> {
        self.log.try_lock()
    }

    /// Runs `work` on a thread that may block. Falls back to the current thread if no thread can be spawned, because an
    /// error would stop Raft.
    pub(crate) async fn aside<T: Send + 'static>(&self, work: impl Fn() -> T + Clone + Send + 'static) -> T {
        let (done, heard) = oneshot::channel();
        let there = work.clone();
        let there = async move { drop(done.send(there())) };
        match self.process.spawn("raft-read", Box::pin(there)) {
            Ok(()) => heard.await.unwrap_or_else(|_| work()),
            Err(_) => work(),
        }
    }

    pub(crate) fn usual_segment_bytes(&self) -> u64 {
        self.usual_segment_bytes
    }

    pub(crate) fn reader(&self) -> &LogReader {
        &self.reader
    }

    /// Returns the handle for spawning threads and aborting the process.
    pub(crate) fn process(&self) -> &Arc<dyn Process> {
        &self.process
    }

    /// Returns the entries that a follower has acknowledged since this node started.
    pub(crate) fn acknowledged(&self, node: u64) -> Acknowledgement {
        self.acknowledged.lock().get(&node).copied().unwrap_or_default()
    }

    /// Records a follower's acknowledgement.
    pub(crate) fn acknowledge(&self, node: u64, vote: Vote, last: Option<u64>, committed: Option<u64>) {
        self.acknowledged
            .lock()
            .entry(node)
            .or_default()
            .add(vote, last, committed);
    }

    /// Returns the holder of the snapshot state that is being transferred to lagging nodes.
    pub(crate) fn outgoings(&self) -> &Outgoings {
        &self.outgoings
    }

    /// Writes message contents from a state transfer that ends at entry `index`, and returns their location. The
    /// contents become durable with the next sync.
    pub(crate) fn copy(&self, index: LogIndex, copies: &[u8]) -> io::Result<LogLocation> {
        let written = self.log().copy_forward(index, copies);
        self.checked(written)
    }

    /// Allocates space in the log for entries with a stored length of `bytes`. Returns false if the disk is full.
    pub(crate) async fn make_space_for(self: &Arc<Self>, bytes: u64) -> bool {
        if self.try_log().is_some_and(|log| log.has_space_for(bytes)) {
            return true;
        }

        let shared = Arc::clone(self);
        let make = move || {
            let made = shared.log().make_space_for(bytes);
            let is_full = matches!(made, Err(JournalError::Full { .. }));
            // Any other error is left to the write itself.
            drop(shared.checked(made));
            !is_full
        };
        self.aside(make).await
    }

    /// Makes all previous writes durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let pending = self.log().begin_sync();
        self.checked(pending.and_then(|pending| pending.map_or(Ok(()), |pending| self.run_sync(pending))))
    }

    pub(crate) fn run_sync(&self, pending: PendingSync) -> Result<(), JournalError> {
        let synced = pending.run();
        self.log().end_sync(synced)
    }

    /// Converts the error, or aborts the process if the log is unusable, because it is then unknown which writes are
    /// stored.
    fn checked<T>(&self, result: Result<T, JournalError>) -> io::Result<T> {
        if let Err(failure) = &result
            && !self.log().is_usable()
        {
            error!(error = %failure, "the log has failed: aborting, so that nothing counts that may not be stored");
            self.process.abort();
        }
        result.map_err(io::Error::other)
    }

    /// Returns a copy of the current [`Mark`].
    pub(crate) fn mark(&self) -> Mark {
        self.mark.lock().clone()
    }

    /// Changes the mark (persistent Raft metadata), and passes a copy to `store` under the same lock, so that marks are
    /// written in the order of their changes.
    pub(crate) fn change_mark<T>(&self, change: impl FnOnce(&mut Mark), store: impl FnOnce(Mark) -> T) -> T {
        let mut mark = self.mark.lock();
        change(&mut mark);
        store(mark.clone())
    }

    /// Returns the committed prefix if a write of the prefix to disk is due, and otherwise `None`.
    pub(crate) fn committed_to_store(&self) -> Option<CommittedPrefix> {
        let (committed, stored_at) = &mut *self.committed.lock();
        let is_due = stored_at.is_none_or(|at| at.elapsed() >= NOTE_COMMITTED_EVERY)
            && committed.last != self.mark.lock().committed.last;
        is_due.then(|| {
            *stored_at = Some(Instant::now());
            committed.clone()
        })
    }

    pub(crate) fn last_committed(&self) -> Option<LogId> {
        self.committed.lock().0.last
    }

    /// Returns the id of an entry, or of the last purged one, without reading the disk.
    pub(crate) fn id(&self, index: u64) -> Option<LogId> {
        let recent = self.recent.lock().get(index).map(|entry| entry.log_id);
        recent.or_else(|| from_journal(self.reader.id(journal_index(index))?))
    }

    /// Caches entries that are about to be written to disk, so that they can be read at once.
    pub(crate) fn accept(&self, entries: &[Entry]) {
        self.note_late(entries);

        let mut recent = self.recent.lock();
        let mut own = self.own.lock();
        for entry in entries {
            if let Payload::Normal(Batch {
                ticket: Some(ticket), ..
            }) = &entry.payload
            {
                own.0.insert(entry.log_id.index, (entry.log_id, *ticket));
            }
            recent.push(entry.clone());
        }
    }

    /// Records that the entries up to `index` can be read from the segments.
    pub(crate) fn set_written(&self, index: u64) {
        let mut recent = self.recent.lock();
        recent.unwritten = index + 1;
        recent.trim();
        drop(recent);
        self.written.notify_waiters();
    }

    /// Removes the entries from index `next` onwards from memory. openraft notifies the proposers of these entries.
    pub(crate) fn forget_from(&self, next: u64) {
        self.recent.lock().truncate_from(next);
        drop(self.own.lock().0.split_off(&next));
    }

    /// Removes the entries before index `first` from memory.
    pub(crate) fn forget_before(&self, first: u64) {
        self.recent.lock().forget_before(first);
    }

    /// Returns the vote of this node.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.mark.lock().vote
    }

    /// Installs a received snapshot. The log restarts after the snapshot, unless the log contains the snapshot's last
    /// entry.
    pub(crate) fn install(
        &self,
        log: &mut ReplicatedLog,
        receipt: &SnapshotReceipt,
    ) -> Result<(), JournalError> {
        log.install_snapshot(receipt)?;
        let last = log.last_id().index.0;

        let mut recent = self.recent.lock();
        // Cached entries after the end of the log were queued after the install, and must stay.
        if recent.first_index().is_some_and(|first| first < last) {
            recent.forget_before(last);
        }
        recent.unwritten = recent.unwritten.max(last);
        Ok(())
    }

    /// Records that the owner has received the entries up to `index`, or is about to.
    pub(crate) fn set_applied(&self, index: LogIndex) {
        self.applied.store(index.0, Ordering::Release);
    }

    /// Returns the last entry that the owner has received, or is about to receive.
    pub(crate) fn applied(&self) -> LogIndex {
        LogIndex(self.applied.load(Ordering::Acquire))
    }

    /// Returns whether an entry is known to have arrived during the term in which it was proposed.
    pub(crate) fn was_received_in_its_term(&self, index: LogIndex) -> bool {
        index.0 > self.late.load(Ordering::Acquire)
    }

    /// Records the last of these entries that arrived late, that is, whose term is earlier than this node's current
    /// term.
    fn note_late(&self, entries: &[Entry]) {
        let term = self.vote().map_or(0, |vote| vote.leader_id.term);
        let is_late = |entry: &&Entry| entry.log_id.leader_id.term < term;
        if let Some(late) = entries.iter().rfind(is_late) {
            let index = journal_index(late.log_id.index);
            self.late.store(index.0, Ordering::Release);
        }
    }

    /// Records that an entry is committed. Returns the proposal's ticket, if this node proposed the entry.
    pub(crate) fn committed(&self, id: LogId) -> Option<Ticket> {
        self.committed.lock().0.add(id);
        let (proposed, ticket) = self.own.lock().0.remove(&id.index)?;
        (proposed == id).then_some(ticket)
    }

    /// Waits until an entry can be read from the segments. An entry may be committed before this node has written it.
    /// Until the write, the entry's location is unknown, and no snapshot can include the entry.
    pub(crate) async fn written(&self, index: u64) {
        let mut written = pin!(self.written.notified());
        loop {
            // Register for the notification before checking, so that no wake-up is missed.
            written.as_mut().enable();
            if index < self.recent.lock().unwritten {
                return;
            }
            written.as_mut().await;
            written.set(self.written.notified());
        }
    }

    /// Returns whether an entry is cached in memory, which implies that all later entries are too.
    pub(crate) fn is_recent(&self, index: u64) -> bool {
        self.recent.lock().get(index).is_some()
    }

    fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        if let Some(entry) = self.recent.lock().get(index) {
            return Ok(Some(entry.clone()));
        }

        let stored = self
            .reader
            .entry(journal_index(index))
            .map_err(io::Error::other)?;
        stored.map(entry_of).transpose()
    }

    /// Returns the first entries of a range that fit in about `bytes_max`, and always at least one entry if any exists.
    pub(crate) fn entries(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in range {
            let Some(entry) = self.entry(index)? else { break };
            bytes += bytes_of(&entry) + codec::ENTRY_HEADER_BYTES;
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }
}

fn entry_of(stored: journal::StoredEntry) -> io::Result<Entry> {
    let payload = match stored.kind {
        EntryKind::Commands => Payload::Normal(Batch::stored(Bytes::from(stored.bytes))),
        EntryKind::Raft => decode_raft_payload(&stored.bytes)?,
    };
    let log_id = from_journal(stored.id).ok_or_else(|| io::Error::other("an entry has no log position"))?;
    Ok(Entry { log_id, payload })
}
