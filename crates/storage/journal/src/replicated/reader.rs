//! Reads entries of a replicated log, on any thread.

use std::sync::Arc;

use parking_lot::RwLock;
use types::LogIndex;

use crate::disk::{Disk, File};
use crate::error::{Corruption, JournalError};
use crate::log_id::LogId;
use crate::place::LogLocation;
use crate::record::{self, APPLIED_BYTES, HEADER_BYTES, Kind, Record, record_bytes};
use crate::replicated::index::{Index, PayloadLocation};
use crate::replicated::{EntryKind, StoredCopies};
use crate::segment::{Segment, number};

/// An entry as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEntry {
    /// The entry's id.
    pub id: LogId,
    /// The kind of the entry.
    pub kind: EntryKind,
    /// The payload.
    pub bytes: Vec<u8>,
    /// The location of the payload on this node.
    pub place: LogLocation,
}

/// A handle that reads the entries of a [`ReplicatedLog`](super::ReplicatedLog) on any thread. Each result reflects the
/// log at some moment during the call.
#[derive(Debug, Clone)]
pub struct LogReader {
    disk: Arc<dyn Disk>,
    index: Arc<RwLock<Index>>,
}

impl LogReader {
    pub(super) fn new(disk: Arc<dyn Disk>, index: Arc<RwLock<Index>>) -> Self {
        Self { disk, index }
    }

    pub(super) fn stored(&self, index: LogIndex) -> Option<PayloadLocation> {
        self.index.read().stored(index)
    }

    pub(super) fn has_segment(&self, id: u64) -> bool {
        self.index.read().has_segment(number(id))
    }

    /// Returns the id of the last entry, even if that entry was purged.
    pub fn last_id(&self) -> LogId {
        self.index.read().last()
    }

    /// Returns the id of the last purged entry. The index is 0 if no entry was ever purged.
    pub fn purged_id(&self) -> LogId {
        self.index.read().purged()
    }

    /// Returns the id of an entry in the log, or of the last purged entry. Does not read from the disk.
    pub fn id(&self, index: LogIndex) -> Option<LogId> {
        self.index.read().id(index)
    }

    /// Returns the length of an entry. Does not read from the disk.
    pub fn entry_bytes(&self, index: LogIndex) -> Option<u32> {
        self.index.read().stored(index).map(|stored| stored.bytes)
    }

    /// Returns the location of an entry's payload. Does not read from the disk.
    pub fn place(&self, index: LogIndex) -> Option<LogLocation> {
        self.index.read().stored(index).map(|stored| stored.place)
    }

    /// Returns the file of a segment, for reading contents. The file is not reused while a caller holds it.
    pub fn file(&self, segment: u32) -> Option<Arc<dyn File>> {
        self.index.read().segment(segment).map(|segment| segment.file)
    }

    /// Reads and verifies an entry. Returns `None` if the entry was purged or truncated, or is not written yet.
    pub fn entry(&self, index: LogIndex) -> Result<Option<StoredEntry>, JournalError> {
        let Some((id, stored, segment)) = self.index.read().find(index) else {
            return Ok(None);
        };

        let record = self.read(&segment, stored, HEADER_BYTES)?;
        let record = self.check(&segment, stored, HEADER_BYTES, &record)?;
        let kind = match record.known_kind() {
            Kind::Entry if record.id() == id => EntryKind::Commands,
            Kind::Raft if record.id() == id => EntryKind::Raft,
            Kind::Entry
            | Kind::Raft
            | Kind::Seal
            | Kind::Start
            | Kind::Copies
            | Kind::Truncation
            | Kind::Mark
            | Kind::ReplicatedStart
            | Kind::AppliedCopies => {
                let reason = format!("a different record is stored at the location of entry {index}");
                return Err(self.damaged(&segment, stored, reason));
            }
        };

        Ok(Some(StoredEntry {
            id,
            kind,
            bytes: record.payload().to_vec(),
            place: stored.place,
        }))
    }

    /// Reads and verifies a record of copied-forward contents that recovery found. Returns `None` if a later snapshot
    /// has released the record's segment.
    pub fn copies(&self, copies: &StoredCopies) -> Result<Option<Vec<u8>>, JournalError> {
        let stored = PayloadLocation {
            place: copies.place,
            bytes: copies.bytes,
        };
        let Some(segment) = self.index.read().segment(copies.place.segment) else {
            return Ok(None);
        };

        let before = HEADER_BYTES + APPLIED_BYTES;
        let record = self.read(&segment, stored, before)?;
        let record = self.check(&segment, stored, before, &record)?;
        match record.known_kind() {
            Kind::AppliedCopies => Ok(Some(record.payload()[APPLIED_BYTES..].to_vec())),
            Kind::Entry
            | Kind::Seal
            | Kind::Start
            | Kind::Copies
            | Kind::Raft
            | Kind::Truncation
            | Kind::Mark
            | Kind::ReplicatedStart => Err(self.damaged(
                &segment,
                stored,
                "a different record is stored at the location of copied contents".to_owned(),
            )),
        }
    }

    /// Reads the whole record around a payload. The record starts `before` bytes before the payload.
    fn read(
        &self,
        segment: &Segment,
        stored: PayloadLocation,
        before: usize,
    ) -> Result<Vec<u8>, JournalError> {
        let payload = before - HEADER_BYTES + stored.bytes as usize;
        let mut bytes = vec![0; record_bytes(payload) as usize];
        let offset = u64::from(stored.place.offset) - before as u64;
        let read = segment
            .file
            .read_at(&mut bytes, offset)
            .map_err(|source| JournalError::failed("read", self.disk.describe(&segment.name), source))?;
        bytes.truncate(read);
        Ok(bytes)
    }

    fn check<'a>(
        &self,
        segment: &Segment,
        stored: PayloadLocation,
        before: usize,
        bytes: &'a [u8],
    ) -> Result<Record<'a>, JournalError> {
        let payload = before - HEADER_BYTES + stored.bytes as usize;
        let is_whole = bytes.len() as u64 == record_bytes(payload)
            && record::announced_bytes(bytes, segment.generation) == Some(bytes.len() as u64);
        let record = is_whole.then(|| Record::check(bytes)).flatten();
        let record = record.filter(|record| record.kind().is_ok() && record.payload().len() == payload);
        record.ok_or_else(|| {
            let reason = "a record that was valid before now fails its checksum".to_owned();
            self.damaged(segment, stored, reason)
        })
    }

    fn damaged(&self, segment: &Segment, stored: PayloadLocation, reason: String) -> JournalError {
        JournalError::Corruption(Corruption {
            file: self.disk.describe(&segment.name),
            offset: u64::from(stored.place.offset),
            reason,
        })
    }
}
