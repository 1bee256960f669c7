//! Recovery: rebuilds a partition and its contents from the journal. The snapshot format is specified in
//! `docs/internals/formats/state.md`.

use std::io::{self, Read, Write};
use std::sync::Arc;

use journal::{LogLocation, RaftSnapshot, Replay, ReplayError, RestoreSnapshot};
use queue_core::{Entry, Partition, PartitionSnapshot, entry_hash};
use types::{BASELINE, LogIndex, WallTime};

use crate::store::contents::{Contents, ContentsSnapshot};
use crate::store::copies::Copies;
use crate::store::progress::Progress;
use crate::store::written_entry::WrittenEntry;

/// A partition as it was when the last durable entry was applied.
#[derive(Debug, Default)]
pub struct RecoveredPartition {
    /// The state.
    pub partition: Partition,
    /// The message contents, by slot.
    pub contents: Contents,
    /// The last entry applied.
    pub index: LogIndex,
    /// The wall time of the last entry, or 0 if there is none.
    pub last_wall: WallTime,
    /// Whether the snapshot or an entry after it is below the baseline, so that each start needs the old rules until a
    /// new snapshot is taken.
    pub(crate) replays_old_rules: bool,
    /// The tracker to which replay progress is reported.
    pub(crate) progress: Arc<Progress>,
}

pub(crate) const MAGIC: &[u8; 7] = b"HFOWNER";
const VERSION: u8 = 2;

/// Writes a snapshot: the wall time of the last entry, the state, and the locations of the contents.
pub fn write_snapshot(
    wall: WallTime,
    state: &PartitionSnapshot,
    contents: &ContentsSnapshot,
    out: &mut dyn Write,
) -> io::Result<()> {
    write_state(wall, state, out)?;
    contents.write(out)
}

/// Writes the part of a snapshot that precedes the contents.
pub(crate) fn write_state(wall: WallTime, state: &PartitionSnapshot, out: &mut dyn Write) -> io::Result<()> {
    out.write_all(MAGIC)?;
    out.write_all(&[VERSION])?;
    out.write_all(&wall.as_millis().to_le_bytes())?;
    state.write(out)
}

/// Reads the output of [`write_state`]. Returns the wall time and the state.
pub(crate) fn read_state(content: &mut dyn Read) -> Result<(WallTime, Partition), ReplayError> {
    let mut magic = [0; 7];
    let mut version = [0];
    let mut wall = [0; 8];
    content.read_exact(&mut magic)?;
    content.read_exact(&mut version)?;

    if &magic != MAGIC || version != [VERSION] {
        return Err("not the snapshot of an owner of a known version".into());
    }

    content.read_exact(&mut wall)?;
    let wall = WallTime::from_millis(u64::from_le_bytes(wall));
    Ok((wall, Partition::restore(content)?))
}

/// Returns an empty partition, into which a journal replays its snapshot and entries.
pub fn recover() -> RecoveredPartition {
    RecoveredPartition::default()
}

impl RecoveredPartition {
    /// Applies one stored entry. `place` is the entry's position on this node's disk.
    pub fn apply(
        &mut self,
        index: LogIndex,
        bytes: &[u8],
        place: Option<LogLocation>,
    ) -> Result<(), ReplayError> {
        let (entry, contents) = Entry::decode_with_places(bytes)?;
        let hash = entry_hash(bytes);
        let mut written = WrittenEntry::begin(&mut self.partition, hash, (index, place), contents);

        for command in &entry.commands {
            let times = (entry.at, entry.wall);
            written.apply(&mut self.partition, &mut self.contents, times, command);
        }

        self.index = index;
        self.last_wall = entry.wall;
        self.replays_old_rules |= self.partition.level() < BASELINE;
        Ok(())
    }
}

/// An adapter that restores a cluster node's Raft snapshot into a [`RecoveredPartition`].
#[derive(Debug)]
pub struct SnapshotRestorer<'a>(pub &'a mut RecoveredPartition);

impl RestoreSnapshot for SnapshotRestorer<'_> {
    fn snapshot(&mut self, snapshot: &RaftSnapshot, content: &mut dyn Read) -> Result<(), ReplayError> {
        self.0.snapshot(snapshot.id.index, content)
    }

    fn progress(&mut self, bytes_done: u64, bytes_total: u64) {
        self.0.progress(bytes_done, bytes_total);
    }
}

impl Replay for RecoveredPartition {
    fn snapshot(&mut self, index: LogIndex, content: &mut dyn Read) -> Result<(), ReplayError> {
        let (last_wall, partition) = read_state(content)?;
        let contents = Contents::read(content, partition.may_share_contents(), |slot| {
            partition.content_bytes(slot)
        })?;

        if content.read(&mut [0])? != 0 {
            return Err("bytes behind the end of the snapshot".into());
        }

        *self = Self {
            replays_old_rules: partition.level() < BASELINE,
            partition,
            contents,
            index,
            last_wall,
            progress: self.progress.clone(),
        };
        Ok(())
    }

    fn entry(
        &mut self,
        index: LogIndex,
        entry: &[u8],
        place: Option<LogLocation>,
    ) -> Result<(), ReplayError> {
        self.apply(index, entry, place)
    }

    fn copies(&mut self, copies: &[u8], place: LogLocation) -> Result<(), ReplayError> {
        let copies = Copies::decode(copies)?;
        copies.take(&self.partition, &mut self.contents, place);
        Ok(())
    }

    fn progress(&mut self, bytes_done: u64, bytes_total: u64) {
        self.progress.reached(bytes_done, bytes_total);
    }
}
