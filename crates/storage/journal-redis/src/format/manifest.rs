//! The manifest that describes the current snapshot. The layout is in `docs/internals/formats/redis.md`.

use bytes::{Buf, BufMut, TryGetError};
use journal::{KeptSegment, LogLocation};
use types::{LogIndex, Term};
use xxhash_rust::xxh3::xxh3_64;

use crate::format::key::Key;
use crate::format::record::{Cursor, End};

const VERSION: u8 = 1;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// The snapshot's random name, which is part of the keys of its pieces.
    pub(crate) name: u64,
    /// The log position at which replay resumes after the snapshot.
    pub(crate) cursor: Cursor,
    pub(crate) pieces: u32,
    /// Total size of the compressed pieces.
    pub(crate) bytes: u64,
    /// Chained hash of the compressed pieces.
    pub(crate) checksum: u64,
    /// Segments before the snapshot that still hold message contents which the snapshot needs, in ascending order.
    pub(crate) kept: Vec<KeptSegment>,
}

impl Manifest {
    /// The manifest of a log without a snapshot.
    pub(crate) const NONE: Self = Self {
        name: 0,
        cursor: Cursor::START,
        pieces: 0,
        bytes: 0,
        checksum: 0,
        kept: Vec::new(),
    };

    pub(crate) fn piece_keys(&self) -> Vec<Key> {
        (0..self.pieces)
            .map(|number| Key::Piece(self.name, number))
            .collect()
    }

    /// Returns whether a starting instance needs the segment or snapshot piece at `key`.
    pub(crate) fn needs(&self, key: Key) -> bool {
        match key {
            Key::Piece(name, _) => name == self.name,
            Key::Segment(number) => {
                number >= self.cursor.end.place.segment
                    || self
                        .kept
                        .binary_search_by_key(&number, |kept| kept.segment)
                        .is_ok()
            }
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let Cursor { end, term, bytes } = self.cursor;

        let mut to = vec![VERSION];
        to.put_u64_le(self.name);
        to.put_u32_le(end.place.segment);
        to.put_u32_le(end.place.offset);
        for number in [end.index.0, end.chain, term.0, bytes, self.bytes, self.checksum] {
            to.put_u64_le(number);
        }

        to.put_u32_le(self.pieces);
        for kept in &self.kept {
            to.put_u32_le(kept.segment);
            to.put_u32_le(kept.bytes as u32);
        }

        to.put_u64_le(xxh3_64(&to));
        to
    }

    /// Decodes a manifest. Returns `None` if the bytes are damaged or have an unknown version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::NONE);
        }
        let (fields, hash) = bytes.split_last_chunk()?;
        let is_whole = xxh3_64(fields) == u64::from_le_bytes(*hash);
        if !is_whole {
            return None;
        }

        Self::read(fields.strip_prefix(&[VERSION])?).ok()
    }

    fn read(mut from: &[u8]) -> Result<Self, TryGetError> {
        let name = from.try_get_u64_le()?;
        let place = LogLocation {
            segment: from.try_get_u32_le()?,
            offset: from.try_get_u32_le()?,
        };

        let end = End {
            place,
            index: LogIndex(from.try_get_u64_le()?),
            chain: from.try_get_u64_le()?,
        };
        let kept = |entry: &[u8; 8]| {
            let mut from = entry.as_slice();
            KeptSegment {
                segment: from.get_u32_le(),
                bytes: from.get_u32_le().into(),
            }
        };
        Ok(Self {
            name,
            cursor: Cursor {
                end,
                term: Term(from.try_get_u64_le()?),
                bytes: from.try_get_u64_le()?,
            },
            bytes: from.try_get_u64_le()?,
            checksum: from.try_get_u64_le()?,
            pieces: from.try_get_u32_le()?,
            kept: from.as_chunks().0.iter().map(kept).collect(),
        })
    }
}
