//! A point-in-time view of a partition's state and message contents, for a backup or an account move. The view shares
//! memory with the owner, and pins the segments that it reads.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use journal::{File, LogLocation};
use queue_core::{Operations, PartitionSnapshot, PayloadId};
use tokio::time::Instant;
use types::{LogIndex, Slot, TenantId, WallTime};

use crate::capacity::Hold;
use crate::handle::broker::Broker;
use crate::partition::{Driver, Sealer, Status};
use crate::protocol::{BrokerError, ReadRequest, Request};
use crate::store::{ContentsSnapshot, HeldContent, StoredContent, write_state};

/// Timeout for this node to catch up with the leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which the catch-up is checked.
const CATCH_UP_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// A content that cannot be read as it was stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the content of slot {slot} is damaged or unreadable in segment {}, at offset {}", place.segment, place.offset)]
pub struct DamagedContent {
    /// The slot of the content's message.
    pub slot: u32,
    /// The content's position in the log.
    pub place: LogLocation,
}

impl DamagedContent {
    /// Returns the error for a message that has no stored content.
    pub(crate) fn nowhere(slot: Slot) -> Self {
        let segment = 0;
        let offset = 0;
        Self {
            slot: slot.0,
            place: LogLocation { segment, offset },
        }
    }
}

/// A partition's state at one point in time. The state's segments are not reused until this value is dropped.
#[derive(Debug)]
pub struct FrozenState {
    index: LogIndex,
    wall: WallTime,
    state: PartitionSnapshot,
    contents: ContentsSnapshot,
    segments: BTreeMap<u32, Arc<dyn File>>,
    _hold: Hold,
}

/// The metadata of one content in a `FrozenState`: slot, id, length and checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrozenContent {
    /// The slot of the content's message.
    pub slot: Slot,
    /// The content's id.
    pub id: PayloadId,
    /// The content's length.
    pub bytes: u32,
    /// The content's CRC-32C.
    pub crc: u32,
}

impl Broker {
    /// Captures the current state. The result includes every write that any node acknowledged before this call.
    pub async fn freeze(&self) -> Result<FrozenState, BrokerError> {
        let index = match self.own().forwarder() {
            None => LogIndex(0),
            Some(_) => self.send_request(Request::Read(ReadRequest::LastEntry)).await?,
        };

        let until = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            let driver = self.driver().clone();
            let frozen = tokio::task::spawn_blocking(move || driver.freeze(index)).await;
            if let Some(frozen) = frozen.map_err(|_| BrokerError::Unknown)? {
                return Ok(frozen);
            }

            if self.status() == Status::Recovering || self.own().is_released() || Instant::now() >= until {
                return Err(self.own().explain(BrokerError::Recovering));
            }
            self.own().pause(CATCH_UP_CHECK_INTERVAL).await;
        }
    }

    /// Decrypts the data keys in a captured state, so that the state's contents can be read without the seal key.
    pub fn unseal_data_keys(&self, frozen: &mut FrozenState) -> Result<(), BrokerError> {
        let stored = frozen.operations().sealing.data_keys.values();
        let unsealed: Option<Vec<_>> = stored.map(|key| self.unsealed(key)).collect();
        frozen
            .state
            .replace_data_keys(unsealed.ok_or(BrokerError::Locked)?);
        Ok(())
    }
}

impl Driver {
    /// Captures the state between two commit turns. Returns `None` if the entry `index` is not applied yet.
    fn freeze(&self, index: LogIndex) -> Option<FrozenState> {
        let mut guard = self.between_turns();
        let driven = guard
            .as_mut()
            .filter(|driven| driven.parts().0.index() >= index.max(LogIndex(1)));
        let frozen = driven.map(|driven| {
            let hold = driven.begin_backup();
            let (owner, journal) = driven.parts();
            let (state, contents) = owner.snapshot();
            let segments = owner.contents().segments().into_iter();
            FrozenState {
                index: owner.index(),
                wall: owner.last_wall(),
                state,
                contents,
                segments: segments
                    .filter_map(|id| Some((id, journal.segment(id)?)))
                    .collect(),
                _hold: hold,
            }
        });

        drop(guard);
        // Wake the commit thread, in case a reactor could not take a turn while the lock was held.
        self.handle().inbox().nudge();
        frozen
    }
}

impl FrozenState {
    /// Returns the index of the last entry that the state includes.
    pub fn index(&self) -> LogIndex {
        self.index
    }

    /// Returns the wall time of the last entry.
    pub fn wall(&self) -> WallTime {
        self.wall
    }

    /// Returns the id of the partition's first history (a span of the log without data loss or restore), and the id of
    /// the current history if the two differ.
    pub fn histories(&self) -> Result<(u64, Option<u64>), BrokerError> {
        let sealer = Sealer::new(self.state.seal_keys());
        sealer.histories().ok_or(BrokerError::Recovering)
    }

    /// Writes the state without the contents. This is a snapshot without its table of content positions: see
    /// `docs/internals/formats/state.md`.
    pub fn write_state(&self, out: &mut dyn Write) -> io::Result<()> {
        write_state(self.wall, &self.state, out)
    }

    /// Returns each content once, in slot order. Contents of purged messages are included until they are reclaimed.
    pub fn contents(&self) -> impl Iterator<Item = Result<FrozenContent, DamagedContent>> {
        let slots = (0..u32::try_from(self.state.slots()).unwrap_or(u32::MAX)).map(Slot);
        let mut listed = HashSet::new();
        slots.filter_map(move |slot| {
            let (id, bytes) = self.state.content(slot)?;
            if self.state.may_share_contents() && !listed.insert(id) {
                return None;
            }
            Some(self.content(slot, id, bytes))
        })
    }

    /// Returns the contents of an account's messages and job outputs. A shared content is listed once.
    pub fn account_contents(&self, account: TenantId) -> Result<Vec<FrozenContent>, DamagedContent> {
        let contents = self.state.account_contents(account).into_iter();
        contents
            .map(|(slot, id, bytes)| self.content(slot, id, bytes))
            .collect()
    }

    /// Returns the state of an account without its contents, for another partition to adopt.
    pub fn write_account(&self, account: TenantId) -> Vec<u8> {
        self.state.write_account(account)
    }

    /// Returns the settings that operators have made, such as accounts, keys and placement.
    pub fn operations(&self) -> &Operations {
        self.state.operations()
    }

    /// Returns the state without its contents.
    pub fn state(&self) -> &PartitionSnapshot {
        &self.state
    }

    fn content(&self, slot: Slot, id: PayloadId, bytes: u32) -> Result<FrozenContent, DamagedContent> {
        let crc = match self.contents.get(slot, bytes) {
            HeldContent::Memory(content) => crc32c::crc32c(&content),
            HeldContent::Disk(stored) => stored.crc,
            HeldContent::Nowhere => return Err(DamagedContent::nowhere(slot)),
        };
        Ok(FrozenContent { slot, id, bytes, crc })
    }

    /// Reads contents in the given order. Consecutive contents in the same segment are read together.
    pub fn read_all(&self, contents: &[FrozenContent]) -> Result<Vec<Arc<[u8]>>, DamagedContent> {
        let stored = |content: &FrozenContent| match self.contents.get(content.slot, content.bytes) {
            HeldContent::Disk(stored) => Some(stored),
            HeldContent::Memory(_) | HeldContent::Nowhere => None,
        };
        let segment = |content: &FrozenContent| stored(content).map(|stored| stored.place.segment);

        let mut all = Vec::with_capacity(contents.len());
        for run in contents.chunk_by(|one, next| segment(one) == segment(next)) {
            let file = segment(&run[0]).and_then(|segment| self.segments.get(&segment));
            let read = file.map(|file| {
                StoredContent::read_all(&**file, &run.iter().filter_map(stored).collect::<Vec<_>>())
            });
            let mut read = read.into_iter().flatten();

            for content in run {
                all.push(match read.next() {
                    Some(Ok(bytes)) => bytes.into(),
                    Some(Err(_)) | None => self.read(content)?,
                });
            }
        }
        Ok(all)
    }

    /// Reads a content.
    pub fn read(&self, content: &FrozenContent) -> Result<Arc<[u8]>, DamagedContent> {
        match self.contents.get(content.slot, content.bytes) {
            HeldContent::Memory(content) => Ok(content),
            HeldContent::Disk(stored) => read_stored(&self.segments, stored).ok_or(DamagedContent {
                slot: content.slot.0,
                place: stored.place,
            }),
            HeldContent::Nowhere => Err(DamagedContent::nowhere(content.slot)),
        }
    }
}

/// Reads a content from `segments`. Returns `None` if the content is unreadable or corrupt.
pub(crate) fn read_stored(
    segments: &BTreeMap<u32, Arc<dyn File>>,
    stored: StoredContent,
) -> Option<Arc<[u8]>> {
    let file = segments.get(&stored.place.segment)?;
    let mut content = vec![0; stored.bytes as usize];
    let read = file.read_at(&mut content, u64::from(stored.place.offset)).ok()?;
    (read == content.len() && stored.fits(&content)).then(|| content.into())
}
