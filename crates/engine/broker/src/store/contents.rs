//! The table that maps each slot to the location of its message content on this node.
//!
//! The table is not part of the replicated state: it is neither hashed nor sent to other nodes. The format is specified
//! in `docs/internals/formats/state.md`.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Read, Write};
use std::sync::Arc;

use cow::CowVec;
use journal::{File, LogLocation};
use types::Slot;

use crate::store::cache::Cache;

/// The position and checksum of a content on disk. The length is stored in the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Location {
    place: LogLocation,
    crc: u32,
}

impl Location {
    /// The location of a free slot, or of a content that is only in memory. No segment has the number 0.
    const NONE: Self = Self {
        place: LogLocation {
            segment: 0,
            offset: 0,
        },
        crc: 0,
    };

    fn stored(self, bytes: u32) -> Option<StoredContent> {
        let Self { place, crc } = self;
        (place.segment != 0).then_some(StoredContent { place, bytes, crc })
    }
}

/// Maximum distance in bytes between the starts of two contents that are fetched with a single read.
const NEIGHBOUR_BYTES_MAX: u32 = 8 << 10;

/// A content in memory, or its location on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeldContent {
    /// In memory.
    Memory(Arc<[u8]>),
    /// On the disk.
    Disk(StoredContent),
    /// The slot has no content.
    Nowhere,
}

/// A content on the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredContent {
    /// The position of the first byte.
    pub place: LogLocation,
    /// The content's length.
    pub bytes: u32,
    /// The content's CRC-32C.
    pub crc: u32,
}

impl StoredContent {
    /// Returns whether `bytes` match the stored length and checksum.
    pub fn fits(&self, bytes: &[u8]) -> bool {
        bytes.len() == self.bytes as usize && crc32c::crc32c(bytes) == self.crc
    }

    /// Returns whether one read should fetch both this content and `next`. Messages that are received together were
    /// mostly sent together, and a system call costs more than copying the bytes in between.
    pub(crate) fn is_shortly_before(&self, next: &Self) -> bool {
        let distance = next.place.offset.checked_sub(self.place.offset);
        self.place.segment == next.place.segment
            && distance.is_some_and(|distance| (self.bytes..=NEIGHBOUR_BYTES_MAX).contains(&distance))
    }

    /// Reads contents of one segment together.
    pub(crate) fn read_all(file: &dyn File, contents: &[Self]) -> Vec<Result<Vec<u8>, ReadFailure>> {
        let part = |stored: &Self| (u64::from(stored.place.offset), stored.bytes as usize);
        let read = file.read_many_at(&contents.iter().map(part).collect::<Vec<_>>());
        let check = |(read, stored): (io::Result<Vec<u8>>, &Self)| match read {
            Ok(bytes) if stored.fits(&bytes) => Ok(bytes),
            Ok(_) => Err(ReadFailure::Damaged(
                "the bytes there are not those that were stored".to_owned(),
            )),
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Err(ReadFailure::Away),
            Err(error) => Err(ReadFailure::Damaged(error.to_string())),
        };
        read.into_iter().zip(contents).map(check).collect()
    }
}

/// The reason that a content could not be read.
#[derive(Debug)]
pub(crate) enum ReadFailure {
    /// The storage is temporarily unreachable.
    Away,
    Damaged(String),
}

/// Totals of the contents in a segment that are still needed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LiveContents {
    pub(crate) contents: u64,
    pub(crate) bytes: u64,
    /// Number of slots that share one of these contents, not counting each content's first slot.
    pub(crate) sharers: u64,
}

/// The locations of all contents by slot, with a cache and usage totals per segment.
#[derive(Debug, Default)]
pub struct Contents {
    column: CowVec<Location>,
    cache: Cache,
    live: BTreeMap<u32, LiveContents>,
    /// Total length of the live contents in all segments.
    live_bytes: u64,
    /// For each shared content, the number of slots besides the first. The content's bytes are counted once.
    shared: BTreeMap<LogLocation, u32>,
}

impl Contents {
    /// Sets the memory budget for caching contents that are also on disk.
    pub(crate) fn set_cache_bytes(&mut self, bytes_max: usize) {
        self.cache.set_budget(bytes_max);
    }

    /// Sets the content of a slot. If `place` is `None`, the content is not on disk and is pinned in memory.
    pub(crate) fn set(&mut self, slot: Slot, content: Arc<[u8]>, place: Option<LogLocation>) {
        let location = place.map_or(Location::NONE, |place| Location {
            place,
            crc: crc32c::crc32c(&content),
        });

        self.put(slot, location);
        self.count(location, content.len(), true);
        match place {
            Some(_) => self.cache.add(slot, content),
            None => self.cache.pin(slot, content),
        }
    }

    /// Records that a slot's content has moved to a new position on disk.
    pub(crate) fn relocate(&mut self, slot: Slot, content: &[u8], place: LogLocation) {
        let old = self.location(slot);
        if old.place == place {
            return;
        }

        self.count(old, content.len(), false);
        let location = Location {
            place,
            crc: crc32c::crc32c(content),
        };
        self.put(slot, location);
        self.count(location, content.len(), true);

        if old == Location::NONE {
            self.cache.remove(slot);
        }
    }

    /// Makes `slot` share the content of the slot `from`. Only the first slot of a content has a cache entry.
    pub(crate) fn share(&mut self, slot: Slot, from: Slot, content_bytes: usize) {
        let old = self.location(slot);
        let location = self.location(from);

        if let Some(content) = self.cache.pinned().get(&from).cloned() {
            self.cache.pin(slot, content);
        } else if old == Location::NONE {
            self.cache.remove(slot);
        }

        if location != Location::NONE {
            self.count_sharer(location.place);
        }

        self.count(old, content_bytes, false);
        self.put(slot, location);
    }

    /// Records that the content shared by all these slots has moved to `place`.
    pub(crate) fn relocate_all(
        &mut self,
        slots: impl IntoIterator<Item = Slot>,
        content: &[u8],
        place: LogLocation,
    ) {
        let mut slots = slots.into_iter();
        if let Some(first) = slots.next() {
            self.relocate(first, content, place);
            slots.for_each(|slot| self.share(slot, first, content.len()));
        }
    }

    /// Returns the number and total length of the live (still needed) contents in all segments.
    pub fn stored_in_all(&self) -> (u64, u64) {
        self.live.values().fold((0, 0), |(contents, bytes), live| {
            (contents + live.contents, bytes + live.bytes)
        })
    }

    pub(crate) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// Returns whether any content is shared by several slots.
    pub(crate) fn has_shared(&self) -> bool {
        !self.shared.is_empty()
    }

    /// Returns the number of other slots that share this slot's content.
    pub(crate) fn other_sharers(&self, slot: Slot) -> u32 {
        self.shared.get(&self.location(slot).place).copied().unwrap_or(0)
    }

    /// Drops the content of a slot.
    pub(crate) fn clear(&mut self, slot: Slot, content_bytes: u32) {
        let old = self.location(slot);
        self.count(old, content_bytes as usize, false);
        self.put(slot, Location::NONE);
        self.cache.remove(slot);
    }

    /// Returns the content of a slot. `content_bytes` is the content's length from the state.
    pub fn get(&self, slot: Slot, content_bytes: u32) -> HeldContent {
        if let Some(bytes) = self.cache.get(slot) {
            return HeldContent::Memory(bytes.clone());
        }
        self.stored(slot, content_bytes)
            .map_or(HeldContent::Nowhere, HeldContent::Disk)
    }

    /// Returns the disk location of a slot's content.
    pub(crate) fn stored(&self, slot: Slot, content_bytes: u32) -> Option<StoredContent> {
        self.location(slot).stored(content_bytes)
    }

    /// Returns the segments that have live contents, in order.
    pub(crate) fn segments(&self) -> Vec<u32> {
        self.live.keys().copied().collect()
    }

    /// Returns the totals of a segment's live contents.
    pub(crate) fn live(&self, segment: u32) -> LiveContents {
        self.live.get(&segment).copied().unwrap_or_default()
    }

    /// Returns the contents that are in memory only, in the order of their slots.
    pub(crate) fn pinned(&self) -> &BTreeMap<Slot, Arc<[u8]>> {
        self.cache.pinned()
    }

    /// Returns the memory used by cached contents that are also on disk.
    pub(crate) fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Takes a copy-on-write snapshot of the table.
    pub fn snapshot(&self) -> ContentsSnapshot {
        ContentsSnapshot {
            column: self.column.clone(),
            pinned: self.cache.pinned().clone(),
        }
    }

    fn location(&self, slot: Slot) -> Location {
        let found = self.column.get(slot.0 as usize);
        found.copied().unwrap_or(Location::NONE)
    }

    fn put(&mut self, slot: Slot, location: Location) {
        let at = slot.0 as usize;
        while self.column.len() <= at {
            self.column.push(Location::NONE);
        }
        if let Some(found) = self.column.get_mut(at) {
            *found = location;
        }
    }

    fn count_sharer(&mut self, place: LogLocation) {
        *self.shared.entry(place).or_default() += 1;
        self.live.entry(place.segment).or_default().sharers += 1;
    }

    /// Adds a content to its segment's live totals, or removes the content from those totals.
    fn count(&mut self, location: Location, bytes: usize, is_added: bool) {
        let segment = location.place.segment;
        if segment == 0 {
            return;
        }

        let live = self.live.entry(segment).or_default();
        if is_added {
            live.contents += 1;
            live.bytes += bytes as u64;
            self.live_bytes += bytes as u64;
            return;
        }

        if let Some(others) = self.shared.get_mut(&location.place) {
            *others -= 1;
            live.sharers -= 1;
            if *others == 0 {
                self.shared.remove(&location.place);
            }
            return;
        }

        live.contents -= 1;
        live.bytes -= bytes as u64;
        self.live_bytes -= bytes as u64;
        if live.contents == 0 {
            self.live.remove(&segment);
        }
    }
}

/// A point-in-time copy of [`Contents`].
#[derive(Debug, Clone)]
pub struct ContentsSnapshot {
    column: CowVec<Location>,
    pinned: BTreeMap<Slot, Arc<[u8]>>,
}

impl ContentsSnapshot {
    /// Returns the content of a slot, given the content's length. A snapshot has no cache, so only pinned contents are
    /// returned from memory.
    pub(crate) fn get(&self, slot: Slot, bytes: u32) -> HeldContent {
        if let Some(content) = self.pinned.get(&slot) {
            return HeldContent::Memory(content.clone());
        }
        let location = self.column.get(slot.0 as usize);
        location
            .and_then(|at| at.stored(bytes))
            .map_or(HeldContent::Nowhere, HeldContent::Disk)
    }

    /// Returns the slots whose content is in `segment`, each with the content's position and CRC.
    pub(crate) fn slots_in(&self, segment: u32) -> impl Iterator<Item = (Slot, LogLocation, u32)> {
        let slots = (0..).map(Slot).zip(self.column.iter());
        let here = slots.filter(move |(_, location)| location.place.segment == segment);
        here.map(|(slot, location)| (slot, location.place, location.crc))
    }

    /// Writes the table of locations, followed by the pinned contents, which exist only in memory.
    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&length(self.column.len())?)?;
        for Location { place, crc } in self.column.iter() {
            out.write_all(&place.segment.to_le_bytes())?;
            out.write_all(&place.offset.to_le_bytes())?;
            out.write_all(&crc.to_le_bytes())?;
        }

        out.write_all(&length(self.pinned.len())?)?;
        for (slot, content) in &self.pinned {
            out.write_all(&slot.0.to_le_bytes())?;
            out.write_all(&length(content.len())?)?;
            out.write_all(content)?;
        }
        Ok(())
    }
}

pub(crate) fn length(length: usize) -> io::Result<[u8; 4]> {
    let length = u32::try_from(length).map_err(io::Error::other)?;
    Ok(length.to_le_bytes())
}

impl Contents {
    /// Reads the output of [`ContentsSnapshot::write`]. `content_bytes` returns the length of a slot's content, or
    /// `None` if the slot has no message.
    pub(crate) fn read(
        input: &mut dyn Read,
        may_share: bool,
        content_bytes: impl Fn(Slot) -> Option<u32>,
    ) -> io::Result<Self> {
        let mut contents = Self::default();
        let mut seen = HashSet::new();

        for slot in 0..read_u32(input)? {
            let location = Location {
                place: LogLocation {
                    segment: read_u32(input)?,
                    offset: read_u32(input)?,
                },
                crc: read_u32(input)?,
            };
            contents.column.push(location);
            if location != Location::NONE {
                let bytes =
                    content_bytes(Slot(slot)).ok_or_else(|| invalid("a content without a message"))?;
                if may_share && !seen.insert((location.place.segment, location.place.offset)) {
                    contents.count_sharer(location.place);
                } else {
                    contents.count(location, bytes as usize, true);
                }
            }
        }

        for _ in 0..read_u32(input)? {
            let slot = Slot(read_u32(input)?);
            let bytes = read_u32(input)?;
            contents.read_pinned(input, slot, bytes)?;
        }
        Ok(contents)
    }

    fn read_pinned(&mut self, input: &mut dyn Read, slot: Slot, bytes: u32) -> io::Result<()> {
        let mut content = Vec::new();
        let read = input.take(u64::from(bytes)).read_to_end(&mut content)?;
        if read != bytes as usize {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        self.cache.pin(slot, content.into());
        Ok(())
    }
}

fn invalid(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn read_u32(input: &mut dyn Read) -> io::Result<u32> {
    let mut bytes = [0; 4];
    input.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}
