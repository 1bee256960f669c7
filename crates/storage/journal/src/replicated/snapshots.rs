//! Snapshots of a replicated log: taking this node's snapshots, installing snapshots from other nodes, and converting
//! the log for another cluster.

use std::io::Read;
use std::sync::Arc;

use types::LogIndex;

use crate::contract::{Replay, ReplayError, SnapshotReceipt, SnapshotSink};
use crate::disk::Disk;
use crate::error::JournalError;
use crate::layout::Layout;
use crate::log_id::RaftSnapshot;
use crate::replicated::index::Index;
use crate::replicated::{ReplicatedLog, check_mark};
use crate::snapshot::{self, Header};

/// A handle to the last complete snapshot, which can be read while the log stays in use.
#[derive(Debug, Clone)]
pub struct StoredSnapshot {
    disk: Arc<dyn Disk>,
    index: LogIndex,
}

impl StoredSnapshot {
    /// Returns the last entry that the snapshot contains.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Calls `read` with the owner's state. Fails if a later snapshot has already replaced this snapshot.
    pub fn read<T>(
        &self,
        read: impl FnOnce(&mut dyn Read) -> Result<T, ReplayError>,
    ) -> Result<T, JournalError> {
        let index = self.index;
        let name = snapshot::name(index.0);
        let mut content = snapshot::Reader::open(self.disk.as_ref(), &name, index.0)?;
        read(&mut content).map_err(|source| JournalError::Replay { index, source })
    }
}

impl ReplicatedLog {
    /// Returns the Raft metadata of the last complete snapshot.
    pub fn snapshot(&self) -> Option<&RaftSnapshot> {
        self.snapshot.as_ref()
    }

    /// Returns a handle that reads the partition state in the last complete snapshot, on any thread.
    pub fn stored_snapshot(&self) -> Option<StoredSnapshot> {
        let index = self.snapshot.as_ref()?.id.index;
        Some(StoredSnapshot {
            disk: self.log.shared_disk(),
            index,
        })
    }

    /// Replays the last complete snapshot, if any, into `replay`.
    pub fn replay_snapshot(&self, replay: &mut dyn Replay) -> Result<(), JournalError> {
        match self.stored_snapshot() {
            Some(stored) => stored.read(|content| replay.snapshot(stored.index, content)),
            None => Ok(()),
        }
    }

    /// Begins a snapshot of the state after `index`, which must be committed, not purged, and not older than the last
    /// snapshot. `membership` is the cluster's membership at that entry. Otherwise works like
    /// [`Journal::begin_snapshot`](crate::Journal::begin_snapshot).
    pub fn begin_snapshot(
        &mut self,
        index: LogIndex,
        membership: &[u8],
        segments: &[u32],
    ) -> Result<Box<dyn SnapshotSink>, JournalError> {
        self.log.check_usable()?;
        snapshot::check_membership(membership)?;

        let is_behind = index.0 < self.log.snapshot_index().max(1);
        let id = if is_behind { None } else { self.id(index) };
        let Some(id) = id else {
            return Err(self.invalid_snapshot_index(index));
        };

        let position = self.position_of(index);
        self.log.begin_snapshot(
            Header::replicated(id.into_snapshot(membership), segments),
            position,
        )
    }

    /// Returns the log position after an entry.
    fn position_of(&self, index: LogIndex) -> u64 {
        match self.reader.stored(index) {
            Some(stored) => self.log.position_after(stored.place, stored.bytes),
            None => self.log.position_lower_bound(index.0),
        }
    }

    fn invalid_snapshot_index(&self, index: LogIndex) -> JournalError {
        JournalError::SnapshotIndex {
            index,
            previous: LogIndex(self.log.snapshot_index()),
            committed: self.log.last().index,
        }
    }

    /// Registers a finished snapshot of this node, so that older snapshots and purged entries may be deleted.
    pub fn complete_snapshot(&mut self, receipt: SnapshotReceipt) -> Result<(), JournalError> {
        self.complete(&receipt)
    }

    fn complete(&mut self, receipt: &SnapshotReceipt) -> Result<(), JournalError> {
        let is_newer = receipt.index().0 >= self.log.snapshot_index();
        self.log.complete_snapshot(receipt, self.purged_id().index.0)?;
        if is_newer {
            self.snapshot = receipt.raft().cloned();
        }
        self.take_segments();
        Ok(())
    }

    /// Begins writing a snapshot from another node, which must be newer than the last snapshot. The snapshot has no
    /// effect until [`ReplicatedLog::install_snapshot`] is called.
    ///
    /// `segments` lists this node's segments that hold the snapshot's contents, so those contents must be written
    /// before this call. No local snapshot of the same entry may be in progress.
    pub fn begin_install(
        &mut self,
        snapshot: &RaftSnapshot,
        segments: &[u32],
    ) -> Result<Box<dyn SnapshotSink>, JournalError> {
        snapshot::check_membership(&snapshot.membership)?;
        if snapshot.id.index.0 <= self.log.snapshot_index() {
            return Err(self.invalid_snapshot_index(snapshot.id.index));
        }
        self.log
            .begin_restart(Header::replicated(snapshot.clone(), segments))
    }

    /// Converts the log for another cluster, starting from `mark` (the node's metadata) and a snapshot from
    /// [`ReplicatedLog::begin_install`]. A crash leaves either the old log or the new log. The snapshot must be beyond
    /// the last entry, so that recovery cannot combine an older snapshot with the new log.
    pub fn convert(mut self, receipt: &SnapshotReceipt, mark: &[u8]) -> Result<(), JournalError> {
        check_mark(mark)?;
        let is_new = !receipt.is_named() && receipt.index() > self.last_id().index;
        let snapshot = if is_new { receipt.raft() } else { None };
        let Some(snapshot) = snapshot else {
            return Err(self.invalid_snapshot_index(receipt.index()));
        };
        self.log.restart(Layout::Replicated, snapshot.id, mark, receipt)
    }

    /// Durably installs a snapshot from another node. If the log contains the snapshot's last entry with the same id,
    /// the log is kept. Otherwise all entries are dropped, and the log begins after the snapshot. The mark (the node's
    /// identity and vote) is unchanged.
    pub fn install_snapshot(&mut self, receipt: &SnapshotReceipt) -> Result<(), JournalError> {
        let snapshot = if receipt.is_named() { None } else { receipt.raft() };
        let Some(snapshot) = snapshot else {
            return Err(self.invalid_snapshot_index(receipt.index()));
        };
        if snapshot.id.index.0 <= self.log.snapshot_index() {
            return Err(self.invalid_snapshot_index(snapshot.id.index));
        }

        if self.id(snapshot.id.index) == Some(snapshot.id) {
            self.log.name_snapshot(snapshot.id.index)?;
            let position = self.position_of(snapshot.id.index);
            return self.complete(&receipt.named(position));
        }

        let mark = self.log.mark().to_vec();
        self.log
            .restart(Layout::Replicated, snapshot.id, &mark, receipt)?;

        self.snapshot = Some(snapshot.clone());
        *self.index.write() = Index::after(snapshot.id);
        self.take_segments();
        Ok(())
    }
}
