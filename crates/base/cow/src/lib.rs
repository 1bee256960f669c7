//! Copy-on-write collections, [`CowVec`] and [`CowDeque`], and a hash [`Index`] over their rows. The collections store
//! their elements in chunks. A clone shares every chunk, so a snapshot costs only a table of pointers.
//!
//! A write after a clone copies the one chunk that it touches. Chunks are small, so that copy stays cheap.

#![forbid(unsafe_code)]

mod index;

use std::collections::VecDeque;
use std::sync::Arc;

pub use index::Index;

/// Number of elements in a chunk.
pub const CHUNK: usize = 64;

/// A growing vector in shared chunks.
#[derive(Debug, Clone)]
pub struct CowVec<T> {
    chunks: Vec<Arc<Vec<T>>>,
    len: usize,
}

impl<T> Default for CowVec<T> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }
}

impl<T: Clone> CowVec<T> {
    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the vector is empty.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the element at `index`.
    pub fn get(&self, index: usize) -> Option<&T> {
        self.chunks.get(index / CHUNK)?.get(index % CHUNK)
    }

    /// Returns a mutable reference to the element at `index`. The element's chunk is copied if a clone shares the
    /// chunk.
    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        Arc::make_mut(self.chunks.get_mut(index / CHUNK)?).get_mut(index % CHUNK)
    }

    /// Returns a mutable reference to the element at `index`, or `None` if a clone shares the element's chunk.
    pub fn get_unshared(&mut self, index: usize) -> Option<&mut T> {
        Arc::get_mut(self.chunks.get_mut(index / CHUNK)?)?.get_mut(index % CHUNK)
    }

    /// Adds an element at the end.
    pub fn push(&mut self, value: T) {
        if self.len.is_multiple_of(CHUNK) {
            self.chunks.push(Arc::new(Vec::with_capacity(CHUNK)));
        }
        let chunk = self
            .chunks
            .last_mut()
            .expect("a chunk was pushed when the last one was full");
        Arc::make_mut(chunk).push(value);
        self.len += 1;
    }

    /// Removes and returns the last element.
    pub fn pop(&mut self) -> Option<T> {
        let value = Arc::make_mut(self.chunks.last_mut()?).pop();
        self.len -= 1;
        if self.len.is_multiple_of(CHUNK) {
            self.chunks.pop();
        }
        value
    }

    /// Returns the elements in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// Returns the chunks. A write moves a chunk that has weak pointers to a new address, so a `Weak` can detect
    /// changes.
    pub fn chunks(&self) -> &[Arc<Vec<T>>] {
        &self.chunks
    }

    /// Returns the allocated bytes, including chunks that are shared with a clone.
    pub fn memory_bytes(&self) -> usize {
        self.chunks.capacity() * size_of::<Arc<Vec<T>>>() + self.chunks.len() * chunk_bytes::<T>()
    }
}

/// A queue in shared chunks whose elements keep their position: the first ever pushed has position 0.
#[derive(Debug, Clone)]
pub struct CowDeque<T> {
    chunks: VecDeque<Arc<Vec<T>>>,
    /// Position of the first element of the first chunk.
    base: u64,
    /// Number of elements already popped from the first chunk.
    popped: usize,
}

impl<T> Default for CowDeque<T> {
    fn default() -> Self {
        Self {
            chunks: VecDeque::new(),
            base: 0,
            popped: 0,
        }
    }
}

impl<T: Clone> CowDeque<T> {
    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        let full = self.chunks.len().saturating_sub(1) * CHUNK;
        self.chunks
            .back()
            .map_or(0, |last| full + last.len() - self.popped)
    }

    /// Returns whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds an element at the end, and returns its position.
    pub fn push_back(&mut self, value: T) -> u64 {
        if self.chunks.back().is_none_or(|chunk| chunk.len() == CHUNK) {
            self.chunks.push_back(Arc::new(Vec::with_capacity(CHUNK)));
        }

        let before = (self.chunks.len() - 1) * CHUNK;
        let chunk = self
            .chunks
            .back_mut()
            .expect("a chunk was pushed when the last one was full");
        let position = self.base + (before + chunk.len()) as u64;
        Arc::make_mut(chunk).push(value);
        position
    }

    /// Returns the first element.
    pub fn front(&self) -> Option<&T> {
        self.chunks.front()?.get(self.popped)
    }

    /// Drops the first element.
    pub fn pop_front(&mut self) {
        if self.front().is_none() {
            return;
        }

        self.popped += 1;
        if self.popped == CHUNK {
            self.chunks.pop_front();
            if self.chunks.capacity() > 4 * (self.chunks.len() + 1) {
                self.chunks.shrink_to_fit();
            }
            self.base += CHUNK as u64;
            self.popped = 0;
        }
    }

    /// Returns the position of the first element. If the queue is empty, returns the position of the next push.
    pub fn first_position(&self) -> u64 {
        self.base + self.popped as u64
    }

    /// Returns the element at `position`, unless the element has been popped.
    pub fn get(&self, position: u64) -> Option<&T> {
        let offset = usize::try_from(position.checked_sub(self.base)?).ok()?;
        if offset < self.popped {
            return None;
        }
        self.chunks.get(offset / CHUNK)?.get(offset % CHUNK)
    }

    /// Returns a mutable reference to the element at `position`. The element's chunk is copied if a clone shares the
    /// chunk.
    pub fn get_mut(&mut self, position: u64) -> Option<&mut T> {
        let offset = usize::try_from(position.checked_sub(self.base)?).ok()?;
        if offset < self.popped {
            return None;
        }
        Arc::make_mut(self.chunks.get_mut(offset / CHUNK)?).get_mut(offset % CHUNK)
    }

    /// Returns the allocated bytes, including chunks that are shared with a clone.
    pub fn memory_bytes(&self) -> usize {
        self.chunks.capacity() * size_of::<Arc<Vec<T>>>() + self.chunks.len() * chunk_bytes::<T>()
    }

    /// Returns the elements in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.chunks
            .iter()
            .flat_map(|chunk| chunk.iter())
            .skip(self.popped)
    }
}

/// Returns the size of a chunk: the two reference counts, the vector, and the elements.
const fn chunk_bytes<T>() -> usize {
    2 * size_of::<usize>() + size_of::<Vec<T>>() + CHUNK * size_of::<T>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_does_not_see_later_changes() {
        let mut numbers = CowVec::default();
        (0..200).for_each(|n| numbers.push(n));
        let before = numbers.clone();
        *numbers.get_mut(70).unwrap() = 7;
        numbers.push(200);
        assert_eq!((before.get(70), before.len()), (Some(&70), 200));
        assert_eq!((numbers.get(70), numbers.len()), (Some(&7), 201));
    }

    #[test]
    fn a_vector_grows_and_shrinks_over_chunk_borders() {
        let mut numbers = CowVec::default();
        for round in 0..3 {
            (0..130).for_each(|n| numbers.push(n));
            assert_eq!(
                numbers.iter().copied().collect::<Vec<_>>(),
                (0..130).collect::<Vec<_>>(),
                "{round}"
            );
            for n in (0..130).rev() {
                assert_eq!(numbers.pop(), Some(n));
            }
            assert_eq!((numbers.pop(), numbers.is_empty()), (None, true));
        }
    }

    #[test]
    fn a_deque_keeps_positions_while_its_front_goes() {
        let mut deque = CowDeque::default();
        let mut first = 0;
        for n in 0..1_000_u64 {
            assert_eq!(deque.push_back(n), n);
            if n % 3 != 0 {
                assert_eq!(deque.front(), Some(&first));
                deque.pop_front();
                first += 1;
                assert_eq!(deque.get(first - 1), None);
            }
            assert_eq!(deque.get(n), (n >= first).then_some(&n));
            assert_eq!(deque.len() as u64, n + 1 - first);
        }
        assert_eq!(
            deque.iter().copied().collect::<Vec<_>>(),
            (first..1_000).collect::<Vec<_>>()
        );
    }
}
