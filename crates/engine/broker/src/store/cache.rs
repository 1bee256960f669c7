//! The in-memory contents: a bounded cache of small, recent contents, and pinned contents that are not on disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use types::Slot;

/// Maximum length of a cached content. For a longer content, sending it to the client takes more time than reading it
/// from disk.
const CACHED_BYTES_MAX: usize = 16 * 1024;
/// Measured memory cost of a cached content beyond its bytes: the `Arc` counters, allocator rounding, and an entry in
/// `order` including spare capacity.
const OVERHEAD_BYTES: usize = 168;
/// Number of adjacent slots that share one `Block` allocation in the cache.
const BLOCK: usize = 64;
const BLOCK_BYTES: usize = size_of::<Block>();
/// Compaction slack for the eviction queue: `order` is compacted once it is longer than twice the number of cached
/// contents plus this number.
const CLEAN_FLOOR: usize = 1_024;

#[derive(Debug)]
struct CacheEntry {
    bytes: Arc<[u8]>,
    /// The value of `Cache::added` when the content was cached. This also distinguishes the content from an earlier
    /// content in the same slot.
    stamp: u64,
}

/// The cached contents of [`BLOCK`] adjacent slots. Slots that are filled consecutively share a block.
#[derive(Debug)]
struct Block {
    contents: [Option<CacheEntry>; BLOCK],
    filled: usize,
}

/// Cached contents by slot.
///
/// A content is evicted once `bytes_max` bytes of newer contents have been added, even if the newer contents were
/// removed again. Scattered old contents would otherwise keep their memory pages in use.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    /// The blocks by index. Empty blocks are freed.
    blocks: Vec<Option<Box<Block>>>,
    count: usize,
    order: VecDeque<(Slot, u64)>,
    /// Total cost in bytes of all contents that were ever added.
    added: u64,
    /// Memory used by the cached contents, the blocks and `order`.
    bytes: usize,
    bytes_max: usize,
    /// Contents that are not on disk, and so cannot be evicted. Usually empty.
    pinned: BTreeMap<Slot, Arc<[u8]>>,
}

impl Cache {
    /// Sets the memory budget for contents that are also on disk.
    pub(crate) fn set_budget(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
        self.evict();
    }

    /// Returns the memory used by contents that are also on disk.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Caches a content that is also on disk, if the content is small.
    pub(crate) fn add(&mut self, slot: Slot, bytes: Arc<[u8]>) {
        self.remove(slot);
        if bytes.len() > CACHED_BYTES_MAX || self.bytes_max == 0 {
            return;
        }

        let stamp = self.added;
        let cost = bytes.len() + OVERHEAD_BYTES;
        self.added += cost as u64;
        self.bytes += cost;
        self.fill(slot, CacheEntry { bytes, stamp });
        self.order.push_back((slot, stamp));
        self.evict();

        if self.order.len() > 2 * self.count + CLEAN_FLOOR {
            let mut order = std::mem::take(&mut self.order);
            order.retain(|(slot, stamp)| self.is_at(*slot, *stamp));
            self.order = order;
        }
    }

    /// Keeps a content that is not on disk, until its slot is overwritten or cleared.
    pub(crate) fn pin(&mut self, slot: Slot, bytes: Arc<[u8]>) {
        self.remove(slot);
        self.pinned.insert(slot, bytes);
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Arc<[u8]>> {
        match self.cached(slot) {
            Some(cached) => Some(&cached.bytes),
            None => self.pinned.get(&slot),
        }
    }

    pub(crate) fn remove(&mut self, slot: Slot) {
        if let Some(removed) = self.empty(slot) {
            self.bytes -= removed.bytes.len() + OVERHEAD_BYTES;
        } else if !self.pinned.is_empty() {
            self.pinned.remove(&slot);
        }
    }

    /// Returns the contents that are not on disk.
    pub(crate) fn pinned(&self) -> &BTreeMap<Slot, Arc<[u8]>> {
        &self.pinned
    }

    fn evict(&mut self) {
        while let Some(&(slot, stamp)) = self.order.front()
            && (self.bytes > self.bytes_max || self.added - stamp > self.bytes_max as u64)
        {
            self.order.pop_front();
            if self.is_at(slot, stamp) {
                self.remove(slot);
            }
        }
    }

    fn is_at(&self, slot: Slot, stamp: u64) -> bool {
        self.cached(slot).is_some_and(|cached| cached.stamp == stamp)
    }

    fn cached(&self, slot: Slot) -> Option<&CacheEntry> {
        let (block, place) = place_of(slot);
        self.blocks.get(block)?.as_ref()?.contents[place].as_ref()
    }

    fn fill(&mut self, slot: Slot, cached: CacheEntry) {
        let (block, place) = place_of(slot);
        if self.blocks.len() <= block {
            self.blocks.resize_with(block + 1, || None);
        }

        let block = self.blocks[block].get_or_insert_with(|| {
            self.bytes += BLOCK_BYTES;
            Box::new(Block {
                contents: [const { None }; BLOCK],
                filled: 0,
            })
        });

        block.contents[place] = Some(cached);
        block.filled += 1;
        self.count += 1;
    }

    fn empty(&mut self, slot: Slot) -> Option<CacheEntry> {
        let (at, place) = place_of(slot);
        let block = self.blocks.get_mut(at)?.as_mut()?;
        let cached = block.contents[place].take()?;

        block.filled -= 1;
        self.count -= 1;
        if block.filled == 0 {
            self.blocks[at] = None;
            self.bytes -= BLOCK_BYTES;
        }
        Some(cached)
    }
}

fn place_of(slot: Slot) -> (usize, usize) {
    (slot.0 as usize / BLOCK, slot.0 as usize % BLOCK)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(bytes: usize) -> Arc<[u8]> {
        vec![7; bytes].into()
    }

    #[test]
    fn the_oldest_content_is_evicted_when_the_budget_is_used_up() {
        let mut cache = Cache::default();
        cache.set_budget(BLOCK_BYTES + 3 * (100 + OVERHEAD_BYTES));
        (0..4).for_each(|slot| cache.add(Slot(slot), content(100)));
        let kept: Vec<_> = (0..4).filter(|slot| cache.get(Slot(*slot)).is_some()).collect();
        assert_eq!(kept, [1, 2, 3]);
        // A slot that is used again is a new content: its old place in the order means nothing.
        cache.remove(Slot(1));
        cache.add(Slot(1), content(100));
        cache.add(Slot(5), content(100));
        let kept: Vec<_> = (0..6).filter(|slot| cache.get(Slot(*slot)).is_some()).collect();
        assert_eq!(kept, [1, 3, 5]);
        cache.set_budget(0);
        assert_eq!((cache.count, cache.bytes), (0, 0));
    }

    #[test]
    fn a_content_is_evicted_after_a_budget_of_newer_ones_even_if_they_were_replaced() {
        let mut cache = Cache::default();
        cache.set_budget(100 * (100 + OVERHEAD_BYTES));
        cache.add(Slot(0), content(100));
        (1..100).for_each(|_| cache.add(Slot(1), content(100)));
        assert!(cache.get(Slot(0)).is_some());
        cache.add(Slot(1), content(100));
        assert!(cache.get(Slot(0)).is_none());
    }

    #[test]
    fn large_contents_are_cached_only_if_they_are_stored_nowhere_else() {
        let mut cache = Cache::default();
        cache.set_budget(1 << 20);
        cache.add(Slot(1), content(CACHED_BYTES_MAX + 1));
        cache.pin(Slot(2), content(CACHED_BYTES_MAX + 1));
        cache.set_budget(0);
        cache.pin(Slot(0), content(1));
        cache.add(Slot(0), content(1));
        assert!(cache.get(Slot(1)).is_none() && cache.get(Slot(0)).is_none());
        let pinned: Vec<_> = cache.pinned().keys().copied().collect();
        assert_eq!(pinned, [Slot(2)]);
    }

    #[test]
    fn the_eviction_order_does_not_grow_with_removed_contents() {
        let mut cache = Cache::default();
        cache.set_budget(1 << 20);
        for round in 0..100_000 {
            cache.add(Slot(round % 3), content(10));
            cache.remove(Slot(round % 3));
        }
        assert!(cache.order.len() <= CLEAN_FLOOR + 8, "{}", cache.order.len());
        assert_eq!(cache.bytes, 0);
    }
}
