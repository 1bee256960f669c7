//! The deduplication ids that a FIFO queue or a topic has accepted in the last five minutes.

use cow::CowDeque;
use hashbrown::HashTable;
use sha2::{Digest, Sha256};
use types::{MessageId, Sequence, Timestamp, limits};

use super::attributes::DeduplicationScope;
use crate::base::codec::{DecodeError, Decoder, put_u64};
use crate::base::hash_table::is_sparse;
use crate::messages::enqueue_entry::Deduplication;

/// The first 16 bytes of the SHA-256 of the scope and the deduplication id.
///
/// If two ids collided, the later message would be acknowledged as a duplicate and not be added. With a billion ids in
/// five minutes, the probability is below 1 in 10^20. A deliberate collision takes about 2^64 hashes, and only loses
/// one of the attacker's own messages.
pub(crate) type Key = [u8; 16];

/// The deduplication record of an accepted send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AcceptedSend {
    pub(crate) key: Key,
    pub(crate) at: Timestamp,
    pub(crate) message_id: MessageId,
    pub(crate) sequence: Sequence,
}

impl AcceptedSend {
    fn is_over(&self, now: Timestamp) -> bool {
        self.over_at() <= now
    }

    fn over_at(&self) -> Timestamp {
        self.at.plus_seconds(limits::DEDUPLICATION_SECONDS)
    }
}

/// The deduplication records of accepted sends in order of time, with an index that is rebuilt on load.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    pub(crate) ring: CowDeque<AcceptedSend>,
    /// Hash index into `ring`. Stores only the low 32 bits of each position, which suffice because the ring never holds
    /// 2^32 elements.
    index: HashTable<u32>,
}

impl Memory {
    pub(crate) fn restore(entries: impl IntoIterator<Item = AcceptedSend>) -> Self {
        let mut memory = Self::default();
        entries.into_iter().for_each(|entry| memory.remember(entry));
        memory
    }

    /// Removes up to `most` sends that were accepted at least five minutes ago. Returns the number removed.
    pub(crate) fn forget(&mut self, now: Timestamp, most: u32) -> u32 {
        for forgotten in 0..most {
            let Some(first) = self.ring.front().copied().filter(|first| first.is_over(now)) else {
                return forgotten;
            };

            let position = low_bits(self.ring.first_position());
            if let Ok(entry) = self
                .index
                .find_entry(hash(&first.key), |other| *other == position)
            {
                entry.remove();
            }

            self.ring.pop_front();
            if is_sparse::<u32>(self.index.len(), self.index.allocation_size()) {
                self.index
                    .shrink_to_fit(|position| hash_at(&self.ring, *position));
            }
        }
        most
    }

    /// Returns the time at which the oldest deduplication id expires; `NEVER` if there are no ids.
    pub(crate) fn over_at(&self) -> Timestamp {
        self.ring.front().map_or(Timestamp::NEVER, AcceptedSend::over_at)
    }

    pub(crate) fn len(&self) -> usize {
        self.ring.len()
    }

    /// Returns the send with this key from the last five minutes.
    pub(crate) fn find(&self, key: &Key, now: Timestamp) -> Option<&AcceptedSend> {
        let ring = &self.ring;
        // An expired send that has not been removed yet may have the same key as a current send.
        let position = self.index.find(hash(key), |position| {
            at(ring, *position).is_some_and(|accepted| accepted.key == *key && !accepted.is_over(now))
        });
        at(ring, *position?)
    }

    /// Records an accepted send. The key must not match any unexpired send.
    pub(crate) fn remember(&mut self, accepted: AcceptedSend) {
        let position = low_bits(self.ring.push_back(accepted));
        self.index
            .insert_unique(hash(&accepted.key), position, |position| {
                hash_at(&self.ring, *position)
            });
    }

    /// Returns the bytes that are allocated.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.ring.memory_bytes() + self.index.allocation_size()
    }
}

pub(crate) fn put_accepted(out: &mut Vec<u8>, accepted: &AcceptedSend) {
    out.extend_from_slice(&accepted.key);
    put_u64(out, accepted.at.as_millis());
    out.extend_from_slice(accepted.message_id.as_bytes());
    put_u64(out, accepted.sequence.0);
}

pub(crate) fn accepted(decoder: &mut Decoder<'_>) -> Result<AcceptedSend, DecodeError> {
    Ok(AcceptedSend {
        key: decoder.array()?,
        at: Timestamp::from_millis(decoder.u64()?),
        message_id: MessageId::from_bytes(decoder.array()?),
        sequence: Sequence(decoder.u64()?),
    })
}

/// Returns the element whose ring position has `position` as its low 32 bits.
fn at(ring: &CowDeque<AcceptedSend>, position: u32) -> Option<&AcceptedSend> {
    let first = ring.first_position();
    ring.get(first + u64::from(position.wrapping_sub(low_bits(first))))
}

fn hash_at(ring: &CowDeque<AcceptedSend>, position: u32) -> u64 {
    at(ring, position).map_or(0, |accepted| hash(&accepted.key))
}

fn low_bits(position: u64) -> u32 {
    (position & u64::from(u32::MAX)) as u32
}

/// Returns the first 8 bytes of the key, which is already a hash.
fn hash(key: &Key) -> u64 {
    key.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

/// Returns the key of a deduplication id in its scope. Returns `None` if the message has no id and the queue does not
/// deduplicate by content.
pub(crate) fn key(
    scope: DeduplicationScope,
    is_content_based: bool,
    group: &str,
    deduplication: &Deduplication,
) -> Option<Key> {
    let mut hash = Sha256::new();
    match scope {
        DeduplicationScope::Queue => hash.update([0]),
        DeduplicationScope::MessageGroup => {
            hash.update([1]);
            hash.update((group.len() as u64).to_le_bytes());
            hash.update(group.as_bytes());
        }
    }

    match deduplication {
        Deduplication::Id(id) => hash.update(id.as_bytes()),
        // The content-based id is the body's hash in hexadecimal, so an explicit id with the same text must give the
        // same key.
        Deduplication::BodyHash(body) if is_content_based => {
            body.iter()
                .for_each(|byte| hash.update([hex(byte >> 4), hex(byte & 15)]));
        }
        Deduplication::BodyHash(_) => return None,
    }

    hash.finalize().first_chunk().copied()
}

const fn hex(nibble: u8) -> u8 {
    if nibble < 10 {
        b'0' + nibble
    } else {
        b'a' + nibble - 10
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(text: &str) -> Deduplication {
        Deduplication::Id(text.into())
    }

    fn accepted(n: u64, seconds: u64) -> AcceptedSend {
        AcceptedSend {
            key: key(DeduplicationScope::Queue, false, "", &id(&n.to_string())).unwrap(),
            at: Timestamp::from_millis(seconds * 1_000),
            message_id: MessageId::default(),
            sequence: Sequence(n),
        }
    }

    #[test]
    fn an_id_takes_at_most_64_bytes_however_many_there_are() {
        let mut memory = Memory::default();
        for n in 1..=300_000 {
            memory.remember(accepted(n, 0));
            let each = memory.memory_bytes() as u64 / n;
            assert!(n < 1_000 || each <= 64, "{n} ids take {each} bytes each");
        }
    }

    #[test]
    fn only_forgotten_ids_are_no_longer_found() {
        let mut memory = Memory::default();
        // Seven ids a second, of which those of five minutes are known.
        for n in 0..20_000 {
            let now = Timestamp::from_millis(n / 7 * 1_000);
            // Whether it was freed or not, what is over is not found.
            memory.forget(now, if n % 100 == 0 { u32::MAX } else { 1 });
            let new = accepted(n, n / 7);
            assert_eq!(memory.find(&new.key, now), None);
            memory.remember(new);
            let oldest = (n / 7).saturating_sub(299) * 7;
            for known in [n, oldest, n.midpoint(oldest)] {
                assert_eq!(
                    memory
                        .find(&accepted(known, known / 7).key, now)
                        .map(|found| found.sequence.0),
                    Some(known)
                );
            }
            let gone = oldest.checked_sub(1).map(|gone| accepted(gone, 0).key);
            assert_eq!(gone.and_then(|key| memory.find(&key, now)), None);
        }
        assert!(
            memory.index.len() <= 301 * 7,
            "{} in the index",
            memory.index.len()
        );
    }

    #[test]
    fn a_reused_id_expires_by_its_latest_use() {
        let mut memory = Memory::default();
        for round in 0..5 {
            let now = 300 * round;
            let new = accepted(7, 300 * round);
            let now = Timestamp::from_millis(now * 1_000);
            assert_eq!(
                memory.find(&new.key, now),
                None,
                "the one before is over and not freed"
            );
            memory.remember(new);
            assert_eq!(memory.find(&new.key, now), Some(&new));
        }
        let now = Timestamp::from_millis(1_499_999);
        assert_eq!((memory.forget(now, 2), memory.len()), (2, 3));
        assert_eq!((memory.forget(now, u32::MAX), memory.len()), (2, 1));
        assert!(memory.find(&accepted(7, 0).key, now).is_some());
    }

    #[test]
    fn the_scope_is_part_of_the_key() {
        let key_of = |scope, group: &str, text: &str| key(scope, false, group, &id(text)).unwrap();
        let queue = DeduplicationScope::Queue;
        let group = DeduplicationScope::MessageGroup;
        assert_eq!(key_of(queue, "a", "x"), key_of(queue, "b", "x"));
        assert_ne!(key_of(group, "a", "x"), key_of(group, "b", "x"));
        assert_ne!(key_of(group, "a", "bx"), key_of(group, "ab", "x"));
    }

    #[test]
    fn a_body_hash_counts_only_with_content_based_deduplication() {
        let body = Deduplication::BodyHash([0xab; 32]);
        assert_eq!(key(DeduplicationScope::Queue, false, "g", &body), None);
        let by_text = key(DeduplicationScope::Queue, false, "g", &id(&"ab".repeat(32)));
        assert_eq!(key(DeduplicationScope::Queue, true, "g", &body), by_text);
    }
}
