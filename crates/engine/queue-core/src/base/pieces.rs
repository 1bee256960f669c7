//! A reader over several byte slices that does not join them in memory.

use std::collections::VecDeque;
use std::io::{self, Read};

use xxhash_rust::xxh3::Xxh3;

/// A reader over a sequence of byte slices. Holds the slices that have not been read yet.
#[derive(Debug)]
pub(crate) struct PieceReader<'a>(VecDeque<&'a [u8]>);

impl<'a> PieceReader<'a> {
    /// Verifies the checksum in the last eight bytes, and returns a reader over the preceding bytes. Returns `None` if
    /// the checksum does not match.
    pub(crate) fn checked(pieces: Vec<&'a [u8]>) -> Option<Self> {
        let mut pieces = VecDeque::from(pieces);
        let mut checksum = [0; 8];
        let mut missing = 8_usize;
        while missing > 0 {
            let last = pieces.pop_back()?;
            let (rest, end) = last.split_at(last.len().saturating_sub(missing));
            checksum[missing - end.len()..missing].copy_from_slice(end);
            missing -= end.len();
            if !rest.is_empty() {
                pieces.push_back(rest);
            }
        }

        let mut hash = Xxh3::new();
        pieces.iter().for_each(|piece| hash.update(piece));
        (hash.digest() == u64::from_le_bytes(checksum)).then_some(Self(pieces))
    }
}

impl Read for PieceReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.0.pop_front_if(|piece| piece.is_empty()).is_some() {}
        self.0.front_mut().map_or(Ok(0), |piece| piece.read(buffer))
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn pieces_of_any_length_are_joined_and_a_changed_byte_is_rejected() {
        let text = b"the state of an account";
        let mut stored = [&text[..], &xxh3_64(text).to_le_bytes()].concat();
        for length in 1..=stored.len() {
            let mut reader = PieceReader::checked(stored.chunks(length).collect()).unwrap();
            let mut read = Vec::new();
            reader.read_to_end(&mut read).unwrap();
            assert_eq!(read, text);
            stored[length - 1] ^= 1;
            assert!(PieceReader::checked(stored.chunks(length).collect()).is_none());
            stored[length - 1] ^= 1;
        }
        assert!(PieceReader::checked(vec![&stored[..7]]).is_none());
    }
}
