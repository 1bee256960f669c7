//! Where jobs stand: by their queue and id, and by the place of their message. Rebuilt when a ledger is restored.

use hashbrown::HashTable;

/// Tables of the index. Each grows alone, so that no command waits for a million rows to find new places.
const SHARDS: usize = 256;
/// Slots in a chunk of [`Places`].
const CHUNK: usize = 256;

/// Row numbers by the hash of a key that the row knows.
#[derive(Debug)]
pub(crate) struct Index {
    shards: Vec<HashTable<u32>>,
    /// What the shards have allocated.
    bytes: usize,
}

impl Default for Index {
    fn default() -> Self {
        let shards = (0..SHARDS).map(|_| HashTable::new()).collect();
        Self { shards, bytes: 0 }
    }
}

/// The last shard gets twice as many rows as the first. Shards of one size would all double at the same moment.
fn shard_of(hash: u64) -> usize {
    // The table itself takes its places from the low bits, and tags from the highest.
    let area = SHARDS * SHARDS;
    (area + (hash >> 40) as usize % (3 * area)).isqrt() - SHARDS
}

impl Index {
    pub(crate) fn find(&self, hash: u64, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let shard = &self.shards[shard_of(hash)];
        shard.find(hash, |row| is_it(*row)).copied()
    }

    pub(crate) fn insert(&mut self, hash: u64, row: u32, hash_of: impl Fn(u32) -> u64) {
        let shard = &mut self.shards[shard_of(hash)];
        self.bytes -= shard.allocation_size();
        shard.insert_unique(hash, row, |row| hash_of(*row));
        self.bytes += shard.allocation_size();
    }

    pub(crate) fn remove(&mut self, hash: u64, row: u32) {
        let found = self.shards[shard_of(hash)].find_entry(hash, |other| *other == row);
        if let Ok(entry) = found {
            entry.remove();
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.shards.iter().map(HashTable::len).sum()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes
    }
}

/// The rows of messages by their slots, in chunks that are there only where there are jobs.
#[derive(Debug, Default)]
pub(crate) struct Places {
    chunks: Vec<Option<Box<Chunk>>>,
    /// How many of them are allocated.
    allocated: usize,
}

#[derive(Debug)]
struct Chunk {
    rows: [u32; CHUNK],
    taken: usize,
}

const NO_ROW: u32 = u32::MAX;

impl Places {
    pub(crate) fn get(&self, slot: u32) -> Option<u32> {
        let chunk = self.chunks.get(slot as usize / CHUNK)?.as_ref()?;
        Some(chunk.rows[slot as usize % CHUNK]).filter(|row| *row != NO_ROW)
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = u32> {
        let chunks = self.chunks.iter().enumerate();
        let chunks = chunks.filter_map(|(at, chunk)| Some((at * CHUNK, chunk.as_ref()?)));
        let slots = chunks.flat_map(|(first, chunk)| {
            let rows = chunk.rows.iter().enumerate();
            let taken = rows.filter(|(_, row)| **row != NO_ROW);
            taken.map(move |(at, _)| first + at)
        });
        // Slots are 32 bits wide.
        slots.map(|slot| slot as u32)
    }

    pub(crate) fn set(&mut self, slot: u32, row: u32) {
        let (at, place) = (slot as usize / CHUNK, slot as usize % CHUNK);
        if at >= self.chunks.len() {
            self.chunks.resize_with(at + 1, || None);
        }
        let chunk = self.chunks[at].get_or_insert_with(|| {
            self.allocated += 1;
            let rows = [NO_ROW; CHUNK];
            Box::new(Chunk { rows, taken: 0 })
        });
        let before = std::mem::replace(&mut chunk.rows[place], row);
        chunk.taken += usize::from(before == NO_ROW);
    }

    pub(crate) fn clear(&mut self, slot: u32) {
        let Some(place) = self.chunks.get_mut(slot as usize / CHUNK) else {
            return;
        };
        let Some(chunk) = place else { return };
        let before = std::mem::replace(&mut chunk.rows[slot as usize % CHUNK], NO_ROW);
        chunk.taken -= usize::from(before != NO_ROW);
        if chunk.taken == 0 {
            *place = None;
            self.allocated -= 1;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().flatten().map(|chunk| chunk.taken).sum()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let chunks = self.allocated * size_of::<Chunk>();
        chunks + self.chunks.capacity() * size_of::<Option<Box<Chunk>>>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_grow_at_different_times() {
        let hash_of = |row: u32| u64::from(row).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let (mut index, moved) = (Index::default(), std::cell::Cell::new(0));
        for row in 0..500_000 {
            index.insert(hash_of(row), row, |other| {
                moved.set(moved.get() + 1);
                hash_of(other)
            });
            if row % 5_000 == 0 {
                assert!(moved.replace(0) < 25_000, "at {row}");
            }
        }
    }
}
