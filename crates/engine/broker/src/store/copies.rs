//! The stored form of contents that are copied to the end of the log so that their old segment can be freed, as
//! specified in `docs/internals/formats/copies.md`.
//!
//! A copy is valid only while its slot still holds the same content. Replaying a copy at startup therefore cannot undo
//! later changes.

use journal::{LogLocation, ReplayError};
use queue_core::{Partition, PayloadId};
use types::{LogIndex, Slot};

use crate::store::contents::Contents;

const VERSION: u8 = 1;
/// Format version for records that contain references: slots that share an earlier slot's content.
const VERSION_SHARED: u8 = 2;
/// The length value that marks a reference to another slot's content. That slot's number follows instead of a content.
const REFERENCE: u32 = u32::MAX;
/// Maximum number of slots that share one copy, so that a record stays short.
pub(crate) const SHARERS_MAX: usize = 4_096;
const HEADER_BYTES: usize = 4 + 8 + 4 + 4;
/// Maximum number of bytes that a record needs for one slot, without the content.
pub(crate) const SLOT_BYTES: usize = HEADER_BYTES + 4;

/// A decoded record of copied contents, each with its slot.
#[derive(Debug, Default)]
pub(crate) struct Copies<'a> {
    copies: Vec<Copy<'a>>,
}

#[derive(Debug)]
struct Copy<'a> {
    slot: Slot,
    id: PayloadId,
    /// Offset of the content within the encoded record.
    offset: u32,
    content: &'a [u8],
    /// The slot whose content is shared, if this copy is a reference without a content of its own.
    first: Option<Slot>,
}

/// A content that this node already stores, with its slot and position.
type ExistingContent<'a> = (Slot, &'a [u8], LogLocation);

/// Clears `out`, and starts a new record of copies in it.
pub(crate) fn begin(out: &mut Vec<u8>) {
    out.clear();
    out.push(VERSION);
}

/// Returns whether an encoded record has no copies.
pub(crate) fn is_empty(copies: &[u8]) -> bool {
    copies.len() <= 1
}

/// Appends a copy of a slot's content to an encoded record.
pub(crate) fn push(out: &mut Vec<u8>, slot: Slot, id: PayloadId, content: &[u8]) {
    let length = u32::try_from(content.len()).expect("a content is far shorter than 4 GiB");
    push_record(out, slot, id, length, content);
}

/// Adds a reference: a slot that shares the content of the earlier slot `first`.
pub(crate) fn push_reference(out: &mut Vec<u8>, slot: Slot, id: PayloadId, first: Slot) {
    out[0] = VERSION_SHARED;
    push_record(out, slot, id, REFERENCE, &first.0.to_le_bytes());
}

/// Adds one copy that all `slots` share. Returns whether `slots` was non-empty.
pub(crate) fn push_shared(
    out: &mut Vec<u8>,
    slots: impl IntoIterator<Item = Slot>,
    id: PayloadId,
    content: &[u8],
) -> bool {
    let mut slots = slots.into_iter();
    let Some(first) = slots.next() else { return false };
    push(out, first, id, content);
    slots.for_each(|slot| push_reference(out, slot, id, first));
    true
}

/// The slots that share one copy, and the source from which the content is read.
#[derive(Debug)]
pub(crate) struct Sharers<T> {
    pub(crate) id: PayloadId,
    pub(crate) slots: Vec<Slot>,
    pub(crate) source: T,
}

/// Groups slots by their content.
pub(crate) fn group<T: PartialEq + Clone>(
    slots: impl Iterator<Item = (Slot, PayloadId, T)>,
) -> Vec<Sharers<T>> {
    let mut slots: Vec<_> = slots.into_iter().collect();
    slots.sort_by_key(|(_, id, _)| *id);

    let runs = slots
        .chunk_by(|one, next| one.1 == next.1 && one.2 == next.2)
        .flat_map(|run| run.chunks(SHARERS_MAX));
    runs.map(|run| Sharers {
        id: run[0].1,
        slots: run.iter().map(|(slot, ..)| *slot).collect(),
        source: run[0].2.clone(),
    })
    .collect()
}

fn push_record(out: &mut Vec<u8>, slot: Slot, id: PayloadId, length: u32, content: &[u8]) {
    out.extend_from_slice(&slot.0.to_le_bytes());
    out.extend_from_slice(&id.index.0.to_le_bytes());
    out.extend_from_slice(&id.ordinal.to_le_bytes());
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(content);
}

impl<'a> Copies<'a> {
    /// Decodes a record of copies.
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, ReplayError> {
        let Some((&(VERSION | VERSION_SHARED), mut rest)) = bytes.split_first() else {
            return Err("copies of a version that is not known".into());
        };

        let mut copies = Vec::new();
        while let Some((header, behind)) = rest.split_at_checked(HEADER_BYTES) {
            let number =
                |at: usize| u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]]);
            let index = u64::from(number(8)) << 32 | u64::from(number(4));
            let is_reference = number(16) == REFERENCE;
            let content = behind.split_at_checked(if is_reference { 4 } else { number(16) as usize });
            let (content, behind) = content.ok_or("a copy is cut short")?;

            copies.push(Copy {
                slot: Slot(number(0)),
                id: PayloadId {
                    index: LogIndex(index),
                    ordinal: number(12),
                },
                offset: u32::try_from(bytes.len() - behind.len() - content.len())?,
                content,
                first: content
                    .first_chunk()
                    .filter(|_| is_reference)
                    .map(|slot| Slot(u32::from_le_bytes(*slot))),
            });
            rest = behind;
        }

        match rest {
            [] => Ok(Self { copies }),
            [..] => Err("a copy is cut short".into()),
        }
    }

    /// Returns the number of contents. A shared content counts once.
    pub(crate) fn contents(&self) -> usize {
        self.copies.iter().filter(|copy| copy.first.is_none()).count()
    }

    /// Returns the slot of every copy in record order, including the slots that share an earlier content.
    pub(crate) fn slots(&self) -> impl Iterator<Item = Slot> + Clone {
        self.copies.iter().map(|copy| copy.slot)
    }

    /// Splits the copies by whether `find` locates them on this node. Returns the missing copies as an encoded record,
    /// and the found contents with their positions.
    ///
    /// The lacking contents are divided into records of at most `record_bytes_max`, or of one content.
    pub(crate) fn split(
        &self,
        find: impl Fn(PayloadId, &[u8]) -> Option<LogLocation>,
        record_bytes_max: usize,
    ) -> (Vec<Vec<u8>>, Vec<ExistingContent<'a>>) {
        let mut records = Vec::new();
        let mut lacking = Vec::new();
        let mut found = Vec::new();
        begin(&mut lacking);

        for &Copy {
            slot,
            id,
            content,
            first,
            ..
        } in &self.copies
        {
            if let Some(first) = first {
                push_reference(&mut lacking, slot, id, first);
            } else if let Some(place) = find(id, content) {
                found.push((slot, content, place));
            } else {
                if !is_empty(&lacking) && lacking.len() + content.len() > record_bytes_max {
                    records.push(std::mem::take(&mut lacking));
                    begin(&mut lacking);
                }
                push(&mut lacking, slot, id, content);
            }
        }

        if !is_empty(&lacking) {
            records.push(lacking);
        }
        (records, found)
    }

    /// Updates every slot's content location to its copy, without checking that the slot still holds the message.
    /// `place` is the record's position in the log.
    pub(crate) fn put(&self, contents: &mut Contents, place: LogLocation) {
        for copy in &self.copies {
            match copy.first {
                Some(first) => contents.share(copy.slot, first, 0),
                None => contents.relocate(copy.slot, copy.content, place.plus(copy.offset)),
            }
        }
    }

    /// Updates each slot's content location to its copy, if the slot still holds the copied content. `place` is the
    /// record's position in the log.
    pub(crate) fn take(&self, partition: &Partition, contents: &mut Contents, place: LogLocation) {
        for run in self
            .copies
            .chunk_by(|one, next| one.id == next.id && next.first.is_some())
        {
            // Skip a run that starts with a reference to another slot's content. Such runs occur only in a snapshot
            // from another node, which `put` handles.
            let copy @ Copy { first: None, .. } = &run[0] else {
                continue;
            };

            let is_needed = |slot: &Slot| {
                partition.payload(*slot).is_some_and(|payload| {
                    payload.id == copy.id && payload.content_bytes as usize == copy.content.len()
                })
            };

            contents.relocate_all(
                run.iter().map(|copy| copy.slot).filter(is_needed),
                copy.content,
                place.plus(copy.offset),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_copy_keeps_its_bytes() {
        let mut bytes = Vec::new();
        let mut contents = Contents::default();
        begin(&mut bytes);
        push_shared(
            &mut bytes,
            [Slot(3), Slot(4)],
            PayloadId {
                index: LogIndex(5),
                ordinal: 6,
            },
            b"c",
        );
        let golden = "02 03000000 0500000000000000 06000000 01000000 63 04000000 0500000000000000 06000000 ffffffff 03000000";
        assert_eq!(
            bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
            golden.replace(' ', "")
        );
        Copies::decode(&bytes).unwrap().put(
            &mut contents,
            LogLocation {
                segment: 1,
                offset: 0,
            },
        );
        assert_eq!(
            (contents.get(Slot(4), 1), contents.stored_in_all()),
            (contents.get(Slot(3), 1), (1, 1))
        );
    }

    #[test]
    fn copies_round_trip_and_truncation_is_an_error() {
        let mut bytes = Vec::new();
        begin(&mut bytes);
        let id = |index, ordinal| PayloadId {
            index: LogIndex(index),
            ordinal,
        };
        push(&mut bytes, Slot(7), id(1 << 40, 3), b"content");
        push(&mut bytes, Slot(u32::MAX), id(2, 0), b"");
        let copies = Copies::decode(&bytes).unwrap().copies;
        let read: Vec<_> = copies
            .iter()
            .map(|copy| (copy.slot, copy.id, copy.content))
            .collect();
        assert_eq!(
            read,
            [
                (Slot(7), id(1 << 40, 3), &b"content"[..]),
                (Slot(u32::MAX), id(2, 0), b"")
            ]
        );
        assert_eq!(&bytes[copies[0].offset as usize..][..7], b"content");
        let whole = [1, bytes.len() - HEADER_BYTES, bytes.len()];
        for length in (0..bytes.len()).filter(|length| !whole.contains(length)) {
            assert!(Copies::decode(&bytes[..length]).is_err(), "cut at {length}");
        }
        bytes[0] = 3;
        assert!(Copies::decode(&bytes).is_err());
    }
}
