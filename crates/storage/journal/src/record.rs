//! The encoding of one record in the segment log: a 64-byte header, the payload, and zero padding to a multiple of 8.
//!
//! See `docs/internals/formats/segment.md`. This module only encodes and decodes. `scan` and `recovery` decide which
//! records belong to the log.

use types::{LogIndex, NodeId, Term};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use crate::layout::Layout;
use crate::log_id::LogId;
use crate::number::{number32, number64};

/// Maximum length of a proposed entry. Such an entry fits into one request between nodes, even to a node of an earlier
/// version.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;
/// Maximum length of a record's payload. Larger than [`ENTRY_BYTES_MAX`], because earlier versions wrote longer
/// entries.
pub const RECORD_BYTES_MAX: usize = 16 << 20;

/// Length of a record's header.
pub(crate) const HEADER_BYTES: usize = 64;
/// Length of the start record of a segment of a single node.
pub(crate) const START_RECORD_BYTES: u64 = record_bytes(START_PAYLOAD_BYTES);
/// Length of the last-applied entry index, which precedes the contents in a [`Kind::AppliedCopies`] record.
pub(crate) const APPLIED_BYTES: usize = 8;
/// Offset of the generation (the segment's random id for this use of the file) in a header. Scans also search for the
/// generation to find records.
pub(crate) const GENERATION_AT: u64 = 24;

const START_PAYLOAD_BYTES: usize = 24;
const MAGIC: u32 = u32::from_le_bytes(*b"HFrc");
const VERSION: u8 = 1;

/// The type of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An entry with the partition owner's commands.
    Entry,
    /// A marker that all earlier records are durable.
    Seal,
    /// The first record of a segment, which gives the segment's position in the log.
    Start,
    /// Message contents that were copied from an older segment, so that the older segment can be deleted.
    Copies,
    /// A Raft-internal entry of a replicated log: a blank entry or a membership change.
    Raft,
    /// A marker that all entries after the record's index are discarded.
    Truncation,
    /// The node's persistent metadata, such as its vote. The newest mark replaces earlier marks.
    Mark,
    /// The first record of a cluster node's segment: like [`Kind::Start`], plus the node's current mark (persistent
    /// metadata).
    ReplicatedStart,
    /// Message contents that a cluster node copied from an older segment, plus the index of the last entry that the
    /// owner had applied at that time.
    AppliedCopies,
}

impl Kind {
    fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            1 => Some(Self::Entry),
            2 => Some(Self::Seal),
            3 => Some(Self::Start),
            4 => Some(Self::Copies),
            5 => Some(Self::Raft),
            6 => Some(Self::Truncation),
            7 => Some(Self::Mark),
            8 => Some(Self::ReplicatedStart),
            9 => Some(Self::AppliedCopies),
            _ => None,
        }
    }

    fn to_byte(self) -> u8 {
        match self {
            Self::Entry => 1,
            Self::Seal => 2,
            Self::Start => 3,
            Self::Copies => 4,
            Self::Raft => 5,
            Self::Truncation => 6,
            Self::Mark => 7,
            Self::ReplicatedStart => 8,
            Self::AppliedCopies => 9,
        }
    }
}

/// The fields of a header that the writer chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fields {
    pub(crate) kind: Kind,
    pub(crate) generation: u64,
    /// The id of the entry in this record. A record that is not an entry carries the id of the log's last entry.
    pub(crate) id: LogId,
    /// Durability claim: the log was durable up to this position when the record was written.
    pub(crate) synced_to: u64,
}

/// The payload of a segment's start record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Start {
    /// The layout of the log.
    pub(crate) layout: Layout,
    /// The log position of the start record itself.
    pub(crate) base: u64,
    /// The chain hash (a running hash over the log's records) of the last record in the previous segment, or 0 at the
    /// beginning of a log.
    pub(crate) chain_before: u64,
    /// The last entry before the segment.
    pub(crate) before: LogId,
    /// The id of the segment that holds this record.
    pub(crate) segment_id: u64,
}

/// Returns the length of a record with `payload` bytes of payload.
pub(crate) const fn record_bytes(payload: usize) -> u64 {
    (HEADER_BYTES + payload.next_multiple_of(8)) as u64
}

/// Returns the length of a start record that carries `mark` bytes of node metadata.
pub(crate) const fn start_bytes(mark: usize) -> u64 {
    record_bytes(START_PAYLOAD_BYTES + mark)
}

/// Appends a record to `buffer`, and returns the record's chain hash, which is seeded with the previous record's hash,
/// `chain_before`. The payload is the concatenation of two slices.
pub(crate) fn encode(buffer: &mut Vec<u8>, fields: &Fields, payload: [&[u8]; 2], chain_before: u64) -> u64 {
    let at = buffer.len();
    let length = payload[0].len() + payload[1].len();
    buffer.reserve(HEADER_BYTES + length + 8);

    push_header(buffer, fields, length);
    buffer.extend_from_slice(payload[0]);
    buffer.extend_from_slice(payload[1]);
    buffer.resize(buffer.len().next_multiple_of(8), 0);

    let record = &mut buffer[at..];
    let chain = xxh3_64_with_seed(&record[16..], chain_before);
    record[8..16].copy_from_slice(&chain.to_le_bytes());
    let crc = crc32c::crc32c(&record[8..]);
    record[4..8].copy_from_slice(&crc.to_le_bytes());
    chain
}

/// Appends only the header of a record to `buffer`, and returns the chain hash like [`encode`]. The caller writes
/// `payload` and its [`padding`] after the header, which saves a copy of the payload.
pub(crate) fn encode_header(buffer: &mut Vec<u8>, fields: &Fields, payload: &[u8], chain_before: u64) -> u64 {
    let at = buffer.len();
    push_header(buffer, fields, payload.len());
    let header = &mut buffer[at..];

    let mut hash = Xxh3::with_seed(chain_before);
    hash.update(&header[16..]);
    hash.update(payload);
    hash.update(padding(payload));
    let chain = hash.digest();
    header[8..16].copy_from_slice(&chain.to_le_bytes());

    let crc = [&header[8..], payload, padding(payload)]
        .into_iter()
        .fold(0, crc32c::crc32c_append);
    header[4..8].copy_from_slice(&crc.to_le_bytes());
    chain
}

/// Returns the zeros that follow `payload` in its record.
pub(crate) fn padding(payload: &[u8]) -> &'static [u8] {
    const ZEROS: &[u8] = &[0; 8];
    &ZEROS[..payload.len().next_multiple_of(8) - payload.len()]
}

/// Appends a header for a payload of `length` bytes, with zeros in place of the checksum and the chain hash.
fn push_header(buffer: &mut Vec<u8>, fields: &Fields, length: usize) {
    let length = u32::try_from(length).expect("a payload is at most RECORD_BYTES_MAX long");

    buffer.extend_from_slice(&MAGIC.to_le_bytes());
    buffer.extend_from_slice(&[0; 12]);
    buffer.extend_from_slice(&[VERSION, fields.kind.to_byte(), 0, 0]);
    buffer.extend_from_slice(&length.to_le_bytes());
    for number in [
        fields.generation,
        fields.id.index.0,
        fields.id.term.0,
        fields.id.node.0,
        fields.synced_to,
    ] {
        buffer.extend_from_slice(&number.to_le_bytes());
    }
}

/// Appends the start record of a segment, and returns its chain hash. `mark` is the node's persistent metadata, and is
/// empty on a single node.
pub(crate) fn encode_start(
    buffer: &mut Vec<u8>,
    start: &Start,
    mark: &[u8],
    generation: u64,
    synced_to: u64,
) -> u64 {
    let mut payload = [0; START_PAYLOAD_BYTES];
    payload[0..8].copy_from_slice(&start.base.to_le_bytes());
    payload[8..16].copy_from_slice(&start.chain_before.to_le_bytes());
    payload[16..24].copy_from_slice(&start.segment_id.to_le_bytes());
    let fields = Fields {
        kind: match start.layout {
            Layout::Local => Kind::Start,
            Layout::Replicated => Kind::ReplicatedStart,
        },
        generation,
        id: start.before,
        synced_to,
    };
    encode(buffer, &fields, [&payload, mark], start.chain_before)
}

/// Returns the record length that a header declares. Returns `None` if the header is implausible, or lacks `generation`
/// (the random id for the current use of the segment file).
pub(crate) fn announced_bytes(header: &[u8], generation: u64) -> Option<u64> {
    let length = number32(header, 20) as usize;
    let fits = number32(header, 0) == MAGIC
        && number64(header, GENERATION_AT as usize) == generation
        && length <= RECORD_BYTES_MAX;
    fits.then(|| record_bytes(length))
}

/// A record with a valid checksum.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Record<'a> {
    bytes: &'a [u8],
}

impl<'a> Record<'a> {
    /// Wraps the bytes of a whole record. Returns `None` if the checksum is invalid.
    pub(crate) fn check(bytes: &'a [u8]) -> Option<Self> {
        (crc32c::crc32c(&bytes[8..]) == number32(bytes, 4)).then_some(Self { bytes })
    }

    /// Returns the kind of the record, or a description of the unknown version, flags or kind.
    pub(crate) fn kind(&self) -> Result<Kind, String> {
        let version = self.bytes[16];
        let kind = self.bytes[17];
        let flags = &self.bytes[18..20];

        if version != VERSION {
            return Err(format!("a record of format {version}"));
        }
        if flags != [0, 0] {
            return Err(format!("a record with flags {flags:?}"));
        }
        Kind::from_byte(kind).ok_or_else(|| format!("a record of kind {kind}"))
    }

    /// Returns the kind of the record. Panics on an unknown kind, which the scanner never returns.
    pub(crate) fn known_kind(&self) -> Kind {
        self.kind().expect("the scanner returns known kinds only")
    }

    /// Returns whether this record continues a log whose last entry is `index` and whose chain hash is `chain`.
    pub(crate) fn continues(&self, index: u64, chain: u64, is_first: bool) -> bool {
        let index_fits = match self.known_kind() {
            Kind::Entry | Kind::Raft => self.index() == index + 1,
            Kind::Seal | Kind::Copies | Kind::Mark | Kind::AppliedCopies => self.index() == index,
            Kind::Truncation => self.index() <= index,
            Kind::Start | Kind::ReplicatedStart => is_first,
        };
        index_fits && self.follows(chain)
    }

    pub(crate) fn bytes_len(&self) -> u64 {
        self.bytes.len() as u64
    }

    pub(crate) fn index(&self) -> u64 {
        number64(self.bytes, 32)
    }

    /// Returns the id of the entry in this record. For a record that is not an entry, returns the id of the log's last
    /// entry.
    pub(crate) fn id(&self) -> LogId {
        LogId {
            term: Term(number64(self.bytes, 40)),
            node: NodeId(number64(self.bytes, 48)),
            index: LogIndex(self.index()),
        }
    }

    pub(crate) fn synced_to(&self) -> u64 {
        number64(self.bytes, 56)
    }

    pub(crate) fn chain(&self) -> u64 {
        number64(self.bytes, 8)
    }

    /// Returns whether this record directly follows the record whose chain hash is `chain_before`.
    pub(crate) fn follows(&self, chain_before: u64) -> bool {
        xxh3_64_with_seed(&self.bytes[16..], chain_before) == self.chain()
    }

    pub(crate) fn payload(&self) -> &'a [u8] {
        let length = number32(self.bytes, 20) as usize;
        &self.bytes[HEADER_BYTES..HEADER_BYTES + length]
    }

    /// Decodes a start record. Returns `None` for another kind, or if the record is inconsistent.
    pub(crate) fn start(&self) -> Option<Start> {
        let payload = self.payload();
        let (layout, is_whole) = match self.kind() {
            Ok(Kind::Start) => (Layout::Local, payload.len() == START_PAYLOAD_BYTES),
            Ok(Kind::ReplicatedStart) => (Layout::Replicated, payload.len() >= START_PAYLOAD_BYTES),
            Ok(
                Kind::Entry
                | Kind::Seal
                | Kind::Copies
                | Kind::Raft
                | Kind::Truncation
                | Kind::Mark
                | Kind::AppliedCopies,
            )
            | Err(_) => return None,
        };

        if !is_whole {
            return None;
        }

        let start = Start {
            layout,
            base: number64(payload, 0),
            chain_before: number64(payload, 8),
            before: self.id(),
            segment_id: number64(payload, 16),
        };
        self.follows(start.chain_before).then_some(start)
    }

    /// Returns the mark (the node's persistent metadata, such as its vote), if this record carries one.
    pub(crate) fn mark(&self) -> Option<&'a [u8]> {
        match self.known_kind() {
            Kind::Mark => Some(self.payload()),
            Kind::ReplicatedStart => self.payload().get(START_PAYLOAD_BYTES..),
            Kind::Entry
            | Kind::Seal
            | Kind::Start
            | Kind::Copies
            | Kind::Raft
            | Kind::Truncation
            | Kind::AppliedCopies => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(kind: Kind) -> Fields {
        Fields {
            kind,
            generation: 0x1122_3344_5566_7788,
            id: LogId {
                term: Term(3),
                node: NodeId(2),
                index: LogIndex(7),
            },
            synced_to: 4096,
        }
    }

    #[test]
    fn every_length_round_trips_and_is_a_multiple_of_eight() {
        for length in [0, 1, 7, 8, 9, 4095, 70_000] {
            let payload: Vec<u8> = (0..length).map(|i| i as u8).collect();
            let mut buffer = Vec::new();
            let chain = encode(
                &mut buffer,
                &fields(Kind::Entry),
                [&payload[..payload.len() / 3], &payload[payload.len() / 3..]],
                99,
            );
            assert_eq!(buffer.len() as u64, record_bytes(length));
            assert_eq!(
                announced_bytes(&buffer, 0x1122_3344_5566_7788),
                Some(record_bytes(length))
            );
            let record = Record::check(&buffer).unwrap();
            assert_eq!(record.kind(), Ok(Kind::Entry));
            assert_eq!(record.payload(), payload);
            assert_eq!(
                (record.index(), record.synced_to(), record.chain()),
                (7, 4096, chain)
            );
            assert!(record.follows(99) && !record.follows(98));
        }
    }

    #[test]
    fn a_separate_header_makes_the_same_record() {
        for length in [0, 1, 8, 191, 193, 977, 65_536, 70_001] {
            for chain_before in [0, 99] {
                let payload: Vec<u8> = (0..length).map(|i| (i % 251) as u8).collect();
                let mut whole = Vec::new();
                let chain = encode(&mut whole, &fields(Kind::Entry), [&payload, &[]], chain_before);

                let mut header = Vec::new();
                let separate = encode_header(&mut header, &fields(Kind::Entry), &payload, chain_before);
                assert_eq!(separate, chain);
                assert_eq!([&header[..], &payload[..], padding(&payload)].concat(), whole);
            }
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let mut buffer = Vec::new();
        encode(&mut buffer, &fields(Kind::Entry), [b"thirteen", b" byte"], 0);
        for bit in 0..buffer.len() * 8 {
            buffer[bit / 8] ^= 1 << (bit % 8);
            let announced = announced_bytes(&buffer, 0x1122_3344_5566_7788);
            let counts = announced == Some(buffer.len() as u64) && Record::check(&buffer).is_some();
            assert!(!counts, "bit {bit}");
            buffer[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn errors_name_unknown_versions_kinds_and_flags() {
        for (at, value, expected) in [
            (16, 2, "a record of format 2"),
            (17, 10, "a record of kind 10"),
            (18, 1, "a record with flags [1, 0]"),
        ] {
            let mut buffer = Vec::new();
            encode(&mut buffer, &fields(Kind::Seal), [b"", b""], 0);
            buffer[at] = value;
            let crc = crc32c::crc32c(&buffer[8..]);
            buffer[4..8].copy_from_slice(&crc.to_le_bytes());
            assert_eq!(Record::check(&buffer).unwrap().kind(), Err(expected.to_owned()));
        }
    }
}
