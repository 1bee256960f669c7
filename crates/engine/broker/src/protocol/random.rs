//! Sources of random bytes: the operating system, and a seeded generator for tests.

use std::cell::RefCell;

use parking_lot::Mutex;

pub use types::Random;

/// The operating system's random source, buffered in one block per thread.
#[derive(Debug, Clone, Copy, Default)]
pub struct OsRandom;

const BLOCK_BYTES: usize = 4_096;

struct Block {
    bytes: [u8; BLOCK_BYTES],
    used: usize,
}

thread_local! {
    static BLOCK: RefCell<Block> = const { RefCell::new(Block { bytes: [0; BLOCK_BYTES], used: BLOCK_BYTES }) };
}

impl Random for OsRandom {
    fn fill(&self, buffer: &mut [u8]) {
        BLOCK.with_borrow_mut(|block| {
            if buffer.len() > block.bytes.len() - block.used {
                getrandom::fill(&mut block.bytes).expect("the operating system has random bytes");
                block.used = 0;
            }

            let bytes = &mut block.bytes;
            let used = block.used;
            let taken = &mut bytes[used..used + buffer.len()];
            buffer.copy_from_slice(taken);
            taken.fill(0);
            block.used += buffer.len();
        });
    }
}

/// A deterministic source that returns the same bytes for the same seed. The bytes are predictable, so use this only in
/// tests.
#[derive(Debug)]
pub struct SeededRandom(Mutex<u64>);

impl SeededRandom {
    /// Creates a source from a seed.
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(seed))
    }
}

impl Random for SeededRandom {
    fn fill(&self, buffer: &mut [u8]) {
        let mut state = self.0.lock();
        for chunk in buffer.chunks_mut(8) {
            // SplitMix64.
            *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mut z = *state;
            z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            chunk.copy_from_slice(&(z ^ (z >> 31)).to_le_bytes()[..chunk.len()]);
        }
    }
}
