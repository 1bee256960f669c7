//! The log of a cluster node: Raft's persistent state, stored in the segments of [`crate::segment_log`].
//!
//! Entries, truncations, the mark (node id, cluster id and vote) and copied message contents are all records in one
//! sequence, written by one thread. This module does not interpret votes, quorums or leaders: the layer above decides
//! which entries are committed and when they are applied. [`LogReader`] reads entries on other threads. For the byte
//! layout, see `docs/internals/formats/segment.md`.

mod housekeeping;
mod index;
mod reader;
mod restore;
mod snapshots;

use std::sync::Arc;

use parking_lot::RwLock;
use types::LogIndex;

pub use self::reader::{LogReader, StoredEntry};
pub use self::restore::{ReplicatedRecovery, RestoreSnapshot, StoredCopies};
pub use self::snapshots::StoredSnapshot;
use crate::ballast::Purpose;
use crate::disk::{Disk, Lock};
use crate::error::{Corruption, JournalError};
use crate::layout::Layout;
use crate::log_id::LogId;
use crate::log_id::RaftSnapshot;
use crate::options::LocalOptions;
use crate::place::LogLocation;
use crate::record::{Kind, RECORD_BYTES_MAX};
use crate::replicated::index::{Index, PayloadLocation};
use crate::replicated::restore::Collector;
pub use crate::segment_log::LogSpace;
use crate::segment_log::{self, FinishedSync, NewRecord, PendingSync, SegmentLog};
use crate::snapshot::{self};

/// Maximum length of a mark, the node's persistent metadata.
pub const MARK_BYTES_MAX: usize = 4096;
/// Maximum total size of one append, so that the append fits into a single segment.
const APPEND_BYTES_MAX: u64 = 256 << 20;

/// The intended consumer of an entry: the partition owner, or Raft itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// A batch of commands, for the owner.
    Commands,
    /// An entry that the owner ignores: a blank entry or a membership change.
    Raft,
}

/// An entry to be appended.
#[derive(Debug, Clone, Copy)]
pub struct NewEntry<'a> {
    /// The entry's id. The index must directly follow the last index of the log.
    pub id: LogId,
    /// The kind of the entry.
    pub kind: EntryKind,
    /// The payload, at most [`RECORD_BYTES_MAX`] bytes.
    pub bytes: &'a [u8],
}

/// The Raft log of a cluster node. After a failed call, [`ReplicatedLog::is_usable`] reports whether the log can still
/// be used. If so, a failed write has left nothing in the log.
#[derive(Debug)]
pub struct ReplicatedLog {
    log: SegmentLog,
    index: Arc<RwLock<Index>>,
    reader: LogReader,
    snapshot: Option<RaftSnapshot>,
}

impl ReplicatedLog {
    /// Locks the data directory, and recovers the log stored there.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: LocalOptions,
        restore: &mut dyn RestoreSnapshot,
    ) -> Result<(Self, ReplicatedRecovery), JournalError> {
        let lock = segment_log::lock(disk.as_ref())?;
        Self::open_locked(disk, lock, options, restore)
    }

    /// Recovers the log in a data directory that the caller has already locked. Damage is reported as
    /// [`JournalError::NodeCorruption`].
    pub fn open_locked(
        disk: Arc<dyn Disk>,
        lock: Box<dyn Lock>,
        options: LocalOptions,
        restore: &mut dyn RestoreSnapshot,
    ) -> Result<(Self, ReplicatedRecovery), JournalError> {
        match Self::restored(disk, lock, options, restore) {
            Err(JournalError::Corruption(damage)) => Err(JournalError::NodeCorruption(damage)),
            restored => restored,
        }
    }

    fn restored(
        disk: Arc<dyn Disk>,
        lock: Box<dyn Lock>,
        options: LocalOptions,
        restore: &mut dyn RestoreSnapshot,
    ) -> Result<(Self, ReplicatedRecovery), JournalError> {
        let mut gather = Collector::new(restore);
        let (mut log, report) =
            SegmentLog::open(Arc::clone(&disk), lock, options, Layout::Replicated, &mut gather)?;
        if log.is_bare() {
            // Write a seal (a marker that earlier records are durable), so that recovery treats any leftovers from
            // before a conversion or an installed snapshot as obsolete.
            log.seal()?;
        }

        let Collector {
            snapshot,
            index,
            copies,
            ..
        } = gather;
        let mut index = index.unwrap_or_default();
        check_agreement(disk.as_ref(), &index, snapshot.as_ref())?;
        index.set_segments(log.readable_segments());

        let index = Arc::new(RwLock::new(index));
        let log = Self {
            log,
            reader: LogReader::new(disk, Arc::clone(&index)),
            index,
            snapshot,
        };
        Ok((log, ReplicatedRecovery { report, copies }))
    }

    /// Returns whether the log can still be used. If not, the state of the disk is unknown, and the process must exit.
    pub fn is_usable(&self) -> bool {
        self.log.is_usable()
    }

    /// Returns a handle that reads entries on any thread.
    pub fn reader(&self) -> LogReader {
        self.reader.clone()
    }

    /// Reads and verifies an entry. Returns `None` if the entry is not in the log.
    pub fn entry(&self, index: LogIndex) -> Result<Option<StoredEntry>, JournalError> {
        self.reader.entry(index)
    }

    /// Returns the id of an entry in the log, or of the last purged entry. Does not read from the disk.
    pub fn id(&self, index: LogIndex) -> Option<LogId> {
        self.reader.id(index)
    }

    /// Returns the id of the last entry, even if that entry was purged. The index is 0 if nothing was ever written.
    pub fn last_id(&self) -> LogId {
        self.log.last()
    }

    /// Returns the id of the last purged entry. The index is 0 if no entry was ever purged.
    pub fn purged_id(&self) -> LogId {
        self.reader.purged_id()
    }

    /// Returns the newest mark (the node's persistent metadata, such as its vote). Empty if no mark was ever set.
    pub fn mark(&self) -> &[u8] {
        self.log.mark()
    }

    /// Appends either all of `entries` or none, and returns the locations of their payloads. The entries must follow
    /// the last entry, and are not durable until [`ReplicatedLog::sync`].
    pub fn append(&mut self, entries: &[NewEntry<'_>]) -> Result<Vec<LogLocation>, JournalError> {
        self.check_append(entries)?;
        if entries.is_empty() {
            return Ok(Vec::new());
        }

        let record = |entry: &NewEntry<'_>| match entry.kind {
            EntryKind::Commands => Kind::Entry,
            EntryKind::Raft => Kind::Raft,
        };
        let records: Vec<_> = entries
            .iter()
            .map(|entry| NewRecord {
                kind: record(entry),
                id: entry.id,
                payload: [entry.bytes, &[]],
            })
            .collect();

        let mut place = self.log.write(&records)?;
        self.log.count_entries(entries.len() as u64);

        let mut places = Vec::with_capacity(entries.len());
        let mut index = self.index.write();
        for (entry, record) in entries.iter().zip(&records) {
            let bytes = entry.bytes.len() as u32;
            index.push(entry.id, PayloadLocation { place, bytes });
            places.push(place);
            place = place.plus(record.bytes() as u32);
        }
        drop(index);

        self.take_new_segment();
        Ok(places)
    }

    fn check_append(&self, entries: &[NewEntry<'_>]) -> Result<(), JournalError> {
        let mut last = self.log.last().index;
        let mut sum = 0;
        for entry in entries {
            if entry.id.index != last.next() {
                return Err(self.out_of_order(entry.id.index));
            }
            check_size(entry.bytes.len() as u64, RECORD_BYTES_MAX as u64)?;
            sum += entry.bytes.len() as u64;
            last = entry.id.index;
        }
        check_size(sum, APPEND_BYTES_MAX)
    }

    fn out_of_order(&self, index: LogIndex) -> JournalError {
        JournalError::Order {
            index,
            first: self.purged_id().index.next(),
            last: self.log.last().index,
        }
    }

    /// Discards all entries after `index`, which must not precede the last snapshot or the last purged entry.
    pub fn truncate_after(&mut self, index: LogIndex) -> Result<(), JournalError> {
        if index == self.log.last().index {
            return self.log.check_usable();
        }

        let is_needed = index.0 < self.log.snapshot_index();
        let id = if is_needed { None } else { self.reader.id(index) };
        let Some(id) = id else {
            return Err(self.out_of_order(index));
        };

        self.log.write(&[NewRecord {
            kind: Kind::Truncation,
            id,
            payload: [&[], &[]],
        }])?;
        self.index.write().truncate(id);
        self.take_new_segment();
        Ok(())
    }

    /// Replaces the mark: the node's persistent metadata, in the caller's encoding, of at most [`MARK_BYTES_MAX`]
    /// bytes. The next sync makes the mark durable.
    pub fn set_mark(&mut self, mark: &[u8]) -> Result<(), JournalError> {
        check_mark(mark)?;
        if mark == self.log.mark() {
            return self.log.check_usable();
        }
        self.log.set_mark(mark)?;
        self.take_new_segment();
        Ok(())
    }

    /// Writes the mark again, to test the disk. The next sync then has work to do.
    pub fn repeat_mark(&mut self) -> Result<(), JournalError> {
        self.log.make_space_for(0, Purpose::Log)?;
        let mark = self.log.mark().to_vec();
        self.log.set_mark(&mark)?;
        self.take_new_segment();
        Ok(())
    }

    /// Makes everything written durable. After [`JournalError::SyncFailed`] the process must abort.
    pub fn sync(&mut self) -> Result<(), JournalError> {
        self.log.commit()
    }

    /// Prepares a sync of all writes so far, which the caller can run while other threads use the log. Returns `None`
    /// if there is nothing to sync, or if syncs are disabled.
    pub fn begin_sync(&mut self) -> Result<Option<PendingSync>, JournalError> {
        self.log.begin_sync()
    }

    /// Records the result of a [`PendingSync`]. A failed sync makes the log unusable.
    pub fn end_sync(&mut self, result: Result<FinishedSync, JournalError>) -> Result<(), JournalError> {
        self.log.end_sync(result)
    }

    /// Purges (drops from the start of the log) the entries up to and including `index`.
    ///
    /// A segment is released once all its entries are purged and covered by the last complete snapshot, unless the
    /// snapshot needs its contents. A purge is not itself stored: after a restart, the log holds exactly the entries in
    /// the segments needed for replay, which may include purged entries.
    pub fn purge(&mut self, index: LogIndex) -> Result<(), JournalError> {
        self.log.check_usable()?;
        if index > self.log.last().index {
            return Err(self.out_of_order(index));
        }

        if index > self.purged_id().index {
            self.index.write().purge(index);
            self.log.drop_obsolete(self.log.snapshot_index().min(index.0));
            self.take_segments();
        }
        Ok(())
    }

    /// Publishes the active segment to readers, if the last write started a new segment.
    fn take_new_segment(&self) {
        if !self.reader.has_segment(self.log.active_segment()) {
            self.take_segments();
        }
    }

    fn take_segments(&self) {
        self.index.write().set_segments(self.log.readable_segments());
    }
}

/// Rejects a mark that is longer than [`MARK_BYTES_MAX`].
pub(crate) fn check_mark(mark: &[u8]) -> Result<(), JournalError> {
    check_size(mark.len() as u64, MARK_BYTES_MAX as u64)
}

fn check_size(bytes: u64, bytes_max: u64) -> Result<(), JournalError> {
    if bytes > bytes_max {
        return Err(JournalError::TooLarge { bytes, bytes_max });
    }
    Ok(())
}

/// Rejects a snapshot unless the log has the same id (index, term and proposer) for the snapshot's last entry.
fn check_agreement(
    disk: &dyn Disk,
    index: &Index,
    snapshot: Option<&RaftSnapshot>,
) -> Result<(), JournalError> {
    let Some(snapshot) = snapshot else { return Ok(()) };
    let found = index.id(snapshot.id.index);
    if found == Some(snapshot.id) {
        return Ok(());
    }
    Err(JournalError::Corruption(Corruption {
        file: disk.describe(&snapshot::name(snapshot.id.index.0)),
        offset: 0,
        reason: format!(
            "it ends with entry {:?}, but the log has {found:?} at that index",
            snapshot.id
        ),
    }))
}
