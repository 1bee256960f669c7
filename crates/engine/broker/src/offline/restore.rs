//! Builds a data directory from the state and contents in a backup. `docs/internals/formats/backup.md` describes the
//! procedure.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use journal::{
    Corruption, Disk, Journal, JournalError, LocalJournal, LocalOptions, Lock, LogLocation, Replay,
};
use queue_core::{Partition, PayloadId, QueueError, RegroupError, Sites, regroup};
use types::{LogIndex, PartitionId, QueueKey, Slot};

use crate::offline::discard::{QueueLoss, discard_slots};
use crate::offline::inspect::{StateInspection, contradiction, dropped, messages, slots};
use crate::offline::rewrite::{COPIES_BYTES, store_whole, write_copies, write_whole};
use crate::store::{RecoveredPartition, copies, recover};

/// Bytes written between two syncs. Without a limit, a single sync at the end would stall the machine for a while.
const SYNC_BYTES: u64 = 32 << 20;
/// Bounds of the segment size. Within these bounds, the segment size equals the total size of the contents.
const SEGMENT_BYTES: std::ops::RangeInclusive<u64> = 1 << 20..=32 << 20;
/// The trailer of a snapshot that refers to no stored contents: empty lists of positions and contents.
const NO_CONTENTS: [u8; 8] = [0; 8];

/// A state from a backup, whose contents are supplied one by one.
#[derive(Debug)]
pub struct IncompleteState {
    recovered: RecoveredPartition,
    /// The messages, sorted by content id.
    messages: Vec<Message>,
    content_bytes: u64,
    found: u64,
}

#[derive(Debug)]
struct Message {
    id: PayloadId,
    slot: Slot,
    bytes: u32,
    is_found: bool,
}

impl IncompleteState {
    /// Reads a state that [`FrozenState::write_state`](crate::FrozenState::write_state) wrote.
    pub fn read(index: LogIndex, state: impl Read) -> Result<Self, JournalError> {
        let mut recovered = recover();
        recovered
            .snapshot(index, &mut state.chain(&NO_CONTENTS[..]))
            .map_err(|source| JournalError::Replay { index, source })?;
        Ok(Self::new(recovered))
    }

    /// Redistributes the accounts from a backup's partition states into new states: the first partition, plus one for
    /// each item of `layout`. Each item is a partition's Redis key tag and log id.
    pub fn regroup(
        parts: BTreeMap<PartitionId, Self>,
        layout: &[(u32, u128)],
        sites: Option<Sites>,
    ) -> Result<Vec<Self>, RegroupError> {
        let walls = parts.values().map(|part| part.recovered.last_wall);
        let last_wall = walls.max().unwrap_or_default();

        let states = parts
            .into_iter()
            .map(|(id, part)| (id, (part.recovered.index, part.recovered.partition)));
        let (index, partitions) = regroup(states.collect(), layout, sites, last_wall)?;

        let without_contents = |partition| {
            Self::new(RecoveredPartition {
                partition,
                index,
                last_wall,
                ..recover()
            })
        };
        Ok(partitions.into_iter().map(without_contents).collect())
    }

    /// Returns a state without accounts, which stands in for a partition that a backup has left out.
    pub fn empty() -> Self {
        Self::new(recover())
    }

    /// Returns the state, without contents.
    pub fn into_partition(self) -> Partition {
        self.recovered.partition
    }

    /// Returns the state for changing its settings. The caller must not change the messages.
    pub fn partition_mut(&mut self) -> &mut Partition {
        &mut self.recovered.partition
    }

    fn new(recovered: RecoveredPartition) -> Self {
        let message = |slot| {
            let payload = recovered.partition.payload(slot)?;
            Some(Message {
                id: payload.id,
                slot,
                bytes: payload.content_bytes,
                is_found: false,
            })
        };
        let mut messages: Vec<_> = slots(&recovered).filter_map(message).collect();
        messages.sort_unstable_by_key(|message| (message.id.index, message.id.ordinal));

        Self {
            recovered,
            messages,
            content_bytes: 0,
            found: 0,
        }
    }

    /// Returns the index of the entry after which the log continues.
    pub fn index(&self) -> LogIndex {
        self.recovered.index
    }

    /// Returns the id and length of each content that the state needs, in order and without duplicates.
    pub fn needed(&self) -> impl Iterator<Item = (PayloadId, u32)> {
        let sharers = self.messages.chunk_by(|one, next| one.id == next.id);
        sharers.map(|sharers| (sharers[0].id, sharers[0].bytes))
    }

    /// Marks a content of this length as found, and returns the slots of the messages that use the content.
    pub fn content(&mut self, id: PayloadId, bytes: u32) -> Vec<Slot> {
        let first = self.messages.partition_point(|message| message.id < id);
        let mut slots = Vec::new();
        for message in self.messages[first..]
            .iter_mut()
            .take_while(|message| message.id == id)
        {
            if !message.is_found && message.bytes == bytes {
                message.is_found = true;
                slots.push(message.slot);
            }
        }

        if !slots.is_empty() {
            self.found += 1;
            self.content_bytes += u64::from(bytes);
        }
        slots
    }

    /// Discards the messages and outputs whose content has not been found, and returns the losses by queue. All other
    /// contents must then be supplied again.
    pub fn discard_missing(&mut self) -> Result<BTreeMap<QueueKey, QueueLoss>, QueueError> {
        let missing = self.messages.iter().filter(|message| !message.is_found);
        let discarded = discard_slots(&mut self.recovered.partition, missing.map(|message| message.slot))?;
        *self = Self::new(std::mem::replace(self, Self::empty()).recovered);
        Ok(discarded)
    }

    /// Records `place` as the position of the content that `slots` share. This is for storage other than a data
    /// directory.
    pub fn place(&mut self, slots: Vec<Slot>, content: &[u8], place: LogLocation) {
        self.recovered.contents.relocate_all(slots, content, place);
    }

    /// Returns the snapshot, with the positions recorded by [`Self::place`], and the segments that the snapshot needs.
    pub fn snapshot(&self) -> std::io::Result<(Vec<u8>, Vec<u32>)> {
        let mut bytes = Vec::new();
        write_whole(&self.recovered, &mut bytes)?;
        Ok((bytes, self.recovered.contents.segments()))
    }

    /// Reports the totals of the state, and the messages that have no content. `place` names the location where the
    /// contents should have been.
    pub fn inspect(&self, place: &str) -> StateInspection {
        let mut lost: BTreeMap<QueueKey, Vec<Corruption>> = BTreeMap::new();
        for message in self.messages.iter().filter(|message| !message.is_found) {
            let payload = self.recovered.partition.payload(message.slot);
            let queue = payload.and_then(|payload| self.recovered.partition.owning_queue(payload.queue));
            let reason = format!(
                "no pack has content {} of entry {}",
                message.id.ordinal, message.id.index
            );
            if let Some(queue) = queue {
                lost.entry(queue).or_default().push(Corruption {
                    file: place.to_owned(),
                    offset: 0,
                    reason,
                });
            }
        }

        StateInspection {
            queues: self.recovered.partition.queue_count() as u64,
            messages: messages(&self.recovered),
            archived: self.recovered.partition.archived_total(),
            dropped: dropped(&self.recovered),
            contents: self.found,
            content_bytes: self.content_bytes,
            lost,
            contradiction: contradiction(&self.recovered),
            operations: self.recovered.partition.operations().clone(),
            topics: self.recovered.partition.topics().cloned().collect(),
        }
    }
}

/// A data directory that is being built from a backup. No server can start in the directory until
/// [`Restoration::finish`].
#[derive(Debug)]
pub struct Restoration {
    state: IncompleteState,
    journal: LocalJournal,
    copies: Vec<u8>,
    unsynced: u64,
}

impl Restoration {
    /// Starts restoring a state into a directory that has never been written to, and whose lock the caller holds.
    pub fn begin(
        disk: Arc<dyn Disk>,
        lock: Box<dyn Lock>,
        state: IncompleteState,
        content_bytes: u64,
    ) -> Result<Self, JournalError> {
        let options = LocalOptions {
            segment_bytes: content_bytes.clamp(*SEGMENT_BYTES.start(), *SEGMENT_BYTES.end()),
            ..LocalOptions::default()
        };
        let (mut journal, _) = LocalJournal::open_locked(disk, lock, options, &mut recover())?;
        journal.begin_restoration(state.recovered.index)?;

        let mut copies = Vec::new();
        copies::begin(&mut copies);
        Ok(Self {
            state,
            journal,
            copies,
            unsynced: 0,
        })
    }

    /// Stores a content. A content that no message needs is skipped.
    pub fn content(&mut self, id: PayloadId, content: &[u8]) -> Result<(), JournalError> {
        let bytes = u32::try_from(content.len()).unwrap_or(u32::MAX);
        for slots in self.state.content(id, bytes).chunks(copies::SHARERS_MAX) {
            copies::push_shared(&mut self.copies, slots.iter().copied(), id, content);
            if self.copies.len() >= COPIES_BYTES {
                self.write()?;
            }
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), JournalError> {
        if copies::is_empty(&self.copies) {
            return Ok(());
        }
        self.unsynced += self.copies.len() as u64;
        write_copies(&mut self.journal, &mut self.state.recovered, &mut self.copies)?;
        if self.unsynced >= SYNC_BYTES {
            self.unsynced = 0;
            self.journal.wait(&mut Vec::new())?;
        }
        Ok(())
    }

    /// Makes the directory usable, if every message has its content. Returns a report of the restored state.
    pub fn finish(mut self, place: &str) -> Result<StateInspection, JournalError> {
        self.write()?;

        let inspection = self.state.inspect(place);
        let state = &self.state.recovered;
        let index = self.state.recovered.index;
        if !inspection.is_whole() {
            let source = "the state and its contents are inconsistent".into();
            return Err(JournalError::Replay { index, source });
        }

        let sink = self
            .journal
            .restoring_snapshot(index, &state.contents.segments())?;
        self.journal.restore(&store_whole(state, sink)?)?;
        Ok(inspection)
    }
}
