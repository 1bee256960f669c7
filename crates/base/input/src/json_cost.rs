//! An estimate of the memory that JSON takes once it is parsed into untyped values.

use crate::memory::{TooCostly, check_memory};

/// Memory of an object: the first node of its B-tree.
const OBJECT_BYTES: u64 = 640;
/// Memory of an empty list that has grown for its first item.
const LIST_BYTES: u64 = 128;
/// Memory of a further item or member, with the spare capacity of its list or object.
const ITEM_BYTES: u64 = 96;
/// Number of copies of a value that a command holds: the parsed one, and the one in a request.
const COPIES: u64 = 2;

/// A running estimate for JSON that arrives byte by byte. The JSON need not be valid.
#[derive(Debug, Clone, Copy, Default)]
pub struct JsonCost {
    bytes: u64,
    is_in_string: bool,
    is_escaped: bool,
}

impl JsonCost {
    /// Adds the next byte of the text.
    pub fn push(&mut self, byte: u8) {
        self.bytes += 1;
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'"' => self.is_in_string = !self.is_in_string,
            _ if self.is_in_string => self.is_escaped = byte == b'\\',
            b'{' => self.bytes += OBJECT_BYTES,
            b'[' => self.bytes += LIST_BYTES,
            b',' => self.bytes += ITEM_BYTES,
            _ => {}
        }
    }

    /// Checks that the process has the memory to parse the text so far.
    pub fn check(&self) -> Result<(), TooCostly> {
        check_memory(COPIES * self.bytes)
    }
}

/// Checks that the process has the memory to parse a whole JSON text.
pub fn check_json(text: &[u8]) -> Result<(), TooCostly> {
    let mut cost = JsonCost::default();
    for chunk in text.chunks(4_096) {
        for &byte in chunk {
            cost.push(byte);
        }
        cost.check()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn structure_bytes(text: &str) -> u64 {
        let mut cost = JsonCost::default();
        text.bytes().for_each(|byte| cost.push(byte));
        cost.bytes - text.len() as u64
    }

    #[test]
    fn only_punctuation_outside_strings_counts_as_structure() {
        assert_eq!(structure_bytes(r#""{[,\"{[,""#), 0);
        assert_eq!(
            structure_bytes(r#"["\\",{}]"#),
            LIST_BYTES + ITEM_BYTES + OBJECT_BYTES
        );
    }
}
