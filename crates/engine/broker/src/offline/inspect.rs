//! Checks a state that was read from a stopped data directory, including all its contents.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use journal::{Corruption, Disk, File, JournalError, Verification};
use queue_core::{Handle, Operations, Queue, Topic};
use types::{LeaseToken, QueueKey, Slot};

use crate::offline::read_ahead::ReadAhead;
use crate::store::{HeldContent, RecoveredPartition, StoredContent};

/// The result of inspecting a data directory.
#[derive(Debug)]
pub struct Inspection {
    /// The result of verifying the log and the snapshots.
    pub log: Verification,
    /// The state. `None` if it was not requested, or if a server would fail to start from this directory.
    pub state: Option<StateInspection>,
    /// Whether the directory belongs to a cluster node, whose last entries may be uncommitted.
    pub is_node: bool,
}

/// The result of inspecting a state and its contents.
#[derive(Debug)]
pub struct StateInspection {
    /// Number of queues.
    pub queues: u64,
    /// Number of messages in all queues, including those that wait behind replays.
    pub messages: u64,
    /// Number of messages in the archives of all topics.
    pub archived: u64,
    /// Number of dropped messages of all accounts.
    pub dropped: u64,
    /// Number of contents with a valid checksum.
    pub contents: u64,
    /// Total size of the valid contents.
    pub content_bytes: u64,
    /// The messages whose content is lost, by queue.
    pub lost: BTreeMap<QueueKey, Vec<Corruption>>,
    /// A description of the invariant that the state violates, if any.
    pub contradiction: Option<String>,
    /// The operator settings, used to determine the seal keys needed to decrypt their secrets.
    pub operations: Operations,
    /// The topics, used to determine the seal keys needed to decrypt their secrets.
    pub topics: Vec<Arc<Topic>>,
}

impl Inspection {
    /// Returns whether the inspection found no damage.
    pub fn is_whole(&self) -> bool {
        self.log.damage.is_empty() && self.state.as_ref().is_none_or(StateInspection::is_whole)
    }
}

impl StateInspection {
    /// Returns whether every message has its content, and no invariant is violated.
    pub fn is_whole(&self) -> bool {
        self.lost.is_empty() && self.contradiction.is_none()
    }
}

/// A message whose content cannot be read.
#[derive(Debug)]
pub(crate) struct LostMessage {
    /// A handle that identifies the message, without a lease.
    pub(crate) handle: Handle,
    /// The segment that should hold the content.
    pub(crate) segment: Option<u32>,
    pub(crate) damage: Corruption,
}

/// The result of reading all contents.
#[derive(Debug, Default)]
pub(crate) struct ContentsReport {
    pub(crate) contents: u64,
    pub(crate) bytes: u64,
    pub(crate) lost: Vec<LostMessage>,
}

/// Finds a segment by its number.
pub(crate) type Segments<'a> = &'a dyn Fn(u32) -> Option<Arc<dyn File>>;

pub(super) fn inspect_state(
    disk: &dyn Disk,
    recovered: &RecoveredPartition,
    segments: Segments<'_>,
) -> Result<StateInspection, JournalError> {
    let read = read_contents(disk, recovered, segments)?;
    let mut lost: BTreeMap<QueueKey, Vec<Corruption>> = BTreeMap::new();
    for LostMessage { handle, damage, .. } in read.lost {
        if let Some(queue) = recovered.partition.owning_queue(handle.queue) {
            lost.entry(queue).or_default().push(damage);
        }
    }

    Ok(StateInspection {
        queues: recovered.partition.queue_count() as u64,
        messages: messages(recovered),
        archived: recovered.partition.archived_total(),
        dropped: dropped(recovered),
        contents: read.contents,
        content_bytes: read.bytes,
        lost,
        contradiction: contradiction(recovered),
        operations: recovered.partition.operations().clone(),
        topics: recovered.partition.topics().cloned().collect(),
    })
}

/// Returns a description of the invariant that the state violates, if any.
pub(crate) fn contradiction(recovered: &RecoveredPartition) -> Option<String> {
    let checked = catch_unwind(AssertUnwindSafe(|| recovered.partition.check_invariants()));
    checked.err().map(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let literal = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        text.or(literal).unwrap_or_default()
    })
}

/// Returns the number of messages in all queues, including those that wait behind replays.
pub(crate) fn messages(recovered: &RecoveredPartition) -> u64 {
    let total = |queue: &Queue| queue.counters().total();
    let queued: u64 = recovered.partition.queues().map(total).sum();
    let withheld: u64 = recovered.partition.withheld_counts().into_values().sum();

    queued + withheld
}

/// Returns the number of dropped messages of all accounts.
pub(crate) fn dropped(recovered: &RecoveredPartition) -> u64 {
    let partition = &recovered.partition;
    partition
        .holders()
        .map(|account| partition.dropped_messages(account))
        .sum()
}

/// Reads the content of every message.
pub(crate) fn read_contents(
    disk: &dyn Disk,
    recovered: &RecoveredPartition,
    segments: Segments<'_>,
) -> Result<ContentsReport, JournalError> {
    let mut found = ContentsReport::default();
    let mut ahead = ReadAhead::default();
    let mut is_intact = |stored: StoredContent| {
        segments(stored.place.segment).is_some_and(|file| ahead.confirms(&*file, stored))
    };
    for slot in slots(recovered) {
        let Some(payload) = recovered.partition.payload(slot) else {
            continue;
        };

        let stored = recovered.contents.stored(slot, payload.content_bytes);
        let problem = match stored {
            Some(stored) if is_intact(stored) => None,
            Some(stored) => read_stored(disk, segments, stored)?.err(),
            None => match recovered.contents.get(slot, payload.content_bytes) {
                HeldContent::Memory(_) => None,
                HeldContent::Disk(_) | HeldContent::Nowhere => Some("it is nowhere"),
            },
        };

        let Some(reason) = problem else {
            found.contents += 1;
            found.bytes += u64::from(payload.content_bytes);
            continue;
        };

        let (file, offset) = stored.map_or_else(
            || (disk.describe(""), 0),
            |stored| {
                let name = journal::segment_name(stored.place.segment);
                (disk.describe(&name), u64::from(stored.place.offset))
            },
        );
        found.lost.push(LostMessage {
            handle: Handle {
                queue: payload.queue,
                slot,
                sequence: payload.sequence,
                token: LeaseToken(0),
            },
            segment: stored.map(|stored| stored.place.segment),
            damage: Corruption {
                file,
                offset,
                reason: format!("the content of a message: {reason}"),
            },
        });
    }

    Ok(found)
}

/// Returns all slots, free ones included.
pub(crate) fn slots(recovered: &RecoveredPartition) -> impl Iterator<Item = Slot> + use<> {
    let count = u32::try_from(recovered.partition.slots()).expect("slots are 32 bits");
    (0..count).map(Slot)
}

/// Reads one content. The inner error describes the problem if the content is missing or damaged.
pub(crate) fn read_stored(
    disk: &dyn Disk,
    segments: Segments<'_>,
    stored: StoredContent,
) -> Result<Result<Vec<u8>, &'static str>, JournalError> {
    let Some(file) = segments(stored.place.segment) else {
        return Ok(Err("its segment is not there"));
    };

    let mut bytes = vec![0; stored.bytes as usize];
    let read = file
        .read_at(&mut bytes, u64::from(stored.place.offset))
        .map_err(|source| JournalError::Io {
            operation: "read",
            file: disk.describe(&journal::segment_name(stored.place.segment)),
            source,
        })?;
    bytes.truncate(read);

    Ok(if stored.fits(&bytes) {
        Ok(bytes)
    } else {
        Err("the bytes there are not those that were stored")
    })
}
