//! A FIFO queue of many small elements, stored in chunks. The queue grows without moving its elements and frees memory
//! as it empties, so a list of any length uses little more memory than its elements.

use std::collections::VecDeque;

/// Minimum capacity of every chunk after the first, in elements. The first chunk instead starts empty and grows as
/// needed, because there may be as many short lists as messages.
const CHUNK_MIN: usize = 1_024;
/// Growth divisor: a new chunk's capacity is the list's length divided by this value (at least `CHUNK_MIN`), so that a
/// long list has few chunks.
const CHUNK_SHARE: usize = 8;
/// Maximum size in bytes of a list that is reallocated to defragment the heap. A larger list already fills most of its
/// pages, and copying it would delay commits.
pub(crate) const RELOCATED_BYTES_MAX: usize = 256 << 10;

/// A first-in, first-out queue.
#[derive(Debug, Clone)]
pub(crate) struct ChunkedDeque<T> {
    /// The chunks. Only the last chunk may be empty.
    chunks: VecDeque<Vec<T>>,
    len: usize,
    /// Number of elements already popped from the first chunk.
    popped: usize,
}

impl<T> Default for ChunkedDeque<T> {
    fn default() -> Self {
        Self {
            chunks: VecDeque::new(),
            len: 0,
            popped: 0,
        }
    }
}

impl<T: Copy> ChunkedDeque<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn push_back(&mut self, value: T) {
        match self.chunks.back_mut() {
            Some(chunk) if chunk.len() < chunk.capacity() => chunk.push(value),
            Some(_) | None => self.push_growing(value),
        }
        self.len += 1;
    }

    /// Adds an element when the last chunk is full or there is no chunk.
    fn push_growing(&mut self, value: T) {
        self.reuse_popped_space();

        let may_grow = |chunk: &&mut Vec<T>| chunk.len() < chunk.capacity() || chunk.len() < CHUNK_MIN;
        match self.chunks.back_mut().filter(may_grow) {
            Some(chunk) => chunk.push(value),
            None => {
                let room = if self.chunks.is_empty() {
                    self.chunks.reserve_exact(1);
                    0
                } else {
                    (self.len / CHUNK_SHARE).max(CHUNK_MIN)
                };
                let mut chunk = Vec::with_capacity(room);
                chunk.push(value);
                self.chunks.push_back(chunk);
            }
        }
    }

    /// Reclaims the space of popped elements instead of growing, if the only chunk is full and at least half popped.
    fn reuse_popped_space(&mut self) {
        if self.popped == 0 || self.chunks.len() > 1 {
            return;
        }
        if let Some(chunk) = self.chunks.front_mut()
            && chunk.len() == chunk.capacity()
            && self.popped * 2 >= chunk.len()
        {
            chunk.drain(..self.popped);
            self.popped = 0;
        }
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.chunks.front()?.get(self.popped)
    }

    pub(crate) fn pop_front(&mut self) {
        let is_last = self.chunks.len() == 1;
        let Some(first) = self.chunks.front_mut().filter(|first| self.popped < first.len()) else {
            return;
        };

        self.len -= 1;
        self.popped += 1;
        if self.popped < first.len() {
            return;
        }

        self.popped = 0;
        if !is_last {
            self.chunks.pop_front();
        } else if first.capacity() > CHUNK_MIN {
            self.chunks.clear();
        } else {
            first.clear();
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.slices().flatten()
    }

    /// Iterates from the first element for which `is_before` is false. As with `partition_point`, all elements for
    /// which `is_before` is true must be at the front.
    pub(crate) fn iter_from(&self, is_before: impl Fn(&T) -> bool) -> impl Iterator<Item = &T> {
        self.slices().flat_map(move |slice| match slice.last() {
            Some(last) if is_before(last) => &[],
            Some(_) | None => &slice[slice.partition_point(&is_before)..],
        })
    }

    fn slices(&self) -> impl DoubleEndedIterator<Item = &[T]> {
        let chunks = self.chunks.iter().enumerate();
        chunks.map(|(at, chunk)| &chunk[if at == 0 { self.popped } else { 0 }..])
    }

    /// Keeps only the elements for which `keeps` returns true, in order.
    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&T) -> bool) {
        let mut kept = Self::default();
        for value in self.iter().filter(|value| keeps(value)) {
            kept.push_back(*value);
        }
        *self = kept;
    }

    /// Returns the bytes that are allocated.
    pub(crate) fn memory_bytes(&self) -> usize {
        let room: usize = self.chunks.iter().map(Vec::capacity).sum();
        self.chunks.capacity() * size_of::<Vec<T>>() + room * size_of::<T>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunked_deque_behaves_like_a_vec_deque() {
        let mut deque = ChunkedDeque::default();
        let mut plain = VecDeque::new();
        for n in 0..9_000_u32 {
            deque.push_back(n);
            plain.push_back(n);
            // Faster than it fills for a while, so that it runs empty in the middle of a chunk.
            for _ in 0..n / 3_000 {
                assert_eq!(deque.front(), plain.front());
                deque.pop_front();
                plain.pop_front();
            }
            if n % 2_701 == 0 {
                deque.retain(|value| value % 3 > 0);
                plain.retain(|value| value % 3 > 0);
                assert!(deque.iter().eq(plain.iter()));
            }
            if n % 97 == 0 {
                let rest = plain.iter().filter(|value| **value >= n / 2);
                assert!(deque.iter_from(|value| *value < n / 2).eq(rest));
                assert!(deque.iter().rev().eq(plain.iter().rev()));
            }
            assert_eq!(deque.len(), plain.len());
        }
        assert!(deque.iter().eq(plain.iter()));
        let bytes = deque.memory_bytes();
        assert!(bytes < 20_000, "{bytes} bytes for {} elements", deque.len());
    }

    #[test]
    fn a_short_deque_uses_little_memory() {
        let mut deque = ChunkedDeque::default();
        deque.push_back(0);
        for n in 1..10_000_u32 {
            deque.push_back(n);
            assert_eq!(deque.front(), Some(&(n - 1)));
            deque.pop_front();
        }
        let bytes = deque.memory_bytes();
        assert!(bytes < 200, "{bytes} bytes for one element");
    }
}
