//! Little-endian numbers and length-prefixed blocks: the encoding of log entries, snapshots, and messages between
//! nodes.

use std::io::{self, Read, Write};

/// An error from decoding bytes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end before the value does.
    #[error("the bytes are cut short")]
    Short,
    /// Extra bytes follow the value.
    #[error("{0} unexpected bytes after the end")]
    Trailing(usize),
    /// An unknown kind or version, written by a newer version of Holdfast. Such data is never skipped.
    #[error("unknown kind {kind} version {version}: written by a newer version")]
    UnknownKind {
        /// The kind of command or section.
        kind: u8,
        /// The version of the command or section.
        version: u8,
    },
    /// An unsupported feature level: the cluster was upgraded beyond this version of Holdfast.
    #[error("feature level {level}: this version understands {max} at most")]
    Level {
        /// The level of the cluster.
        level: u32,
        /// The highest level that this version supports.
        max: u32,
    },
    /// A value outside its range.
    #[error("not a valid {0}")]
    Invalid(&'static str),
}

/// Reads values off the front of a byte slice.
#[derive(Debug, Clone, Copy)]
pub struct Decoder<'a> {
    rest: &'a [u8],
}

impl<'a> Decoder<'a> {
    /// Creates a decoder over `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Reads `length` bytes.
    pub fn bytes(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (head, rest) = self.rest.split_at_checked(length).ok_or(DecodeError::Short)?;
        self.rest = rest;
        Ok(head)
    }

    /// Reads a fixed number of bytes.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (head, rest) = self.rest.split_first_chunk().ok_or(DecodeError::Short)?;
        self.rest = rest;
        Ok(*head)
    }

    /// Reads a byte.
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// Reads a little-endian `u32`.
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        self.array().map(u32::from_le_bytes)
    }

    /// Reads a little-endian `u64`.
    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads a byte that is 0 or 1.
    pub fn bool(&mut self) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::Invalid("boolean")),
        }
    }

    /// Reads a presence flag, followed by a `u32` if the flag is set.
    pub fn optional_u32(&mut self) -> Result<Option<u32>, DecodeError> {
        if self.bool()? {
            self.u32().map(Some)
        } else {
            Ok(None)
        }
    }

    /// Reads an element count. Each element takes at least one byte, so a count above the remaining length is rejected
    /// and cannot cause a huge allocation.
    pub fn count(&mut self) -> Result<usize, DecodeError> {
        let count = self.u32()? as usize;
        if count > self.rest.len() {
            Err(DecodeError::Short)
        } else {
            Ok(count)
        }
    }

    /// Reads a length-prefixed block.
    pub fn block(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.u32()? as usize;
        self.bytes(length)
    }

    /// Reads a block that is UTF-8.
    pub fn text(&mut self) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.block()?).map_err(|_| DecodeError::Invalid("text"))
    }

    /// Returns the unread bytes.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Returns an error if unread bytes remain.
    pub fn finish(self) -> Result<(), DecodeError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(DecodeError::Trailing(self.rest.len()))
        }
    }
}

/// Writes a little-endian `u32`.
pub fn put_u32(out: &mut Vec<u8>, value: u32) {
    out.extend_from_slice(&value.to_le_bytes());
}

/// Writes a little-endian `u64`.
pub fn put_u64(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(&value.to_le_bytes());
}

/// Writes a presence flag, followed by the `u32` if there is one.
pub fn put_optional_u32(out: &mut Vec<u8>, value: Option<u32>) {
    out.push(u8::from(value.is_some()));
    value.into_iter().for_each(|value| put_u32(out, value));
}

/// Writes a length or count.
pub fn put_length(out: &mut Vec<u8>, length: usize) {
    put_u32(
        out,
        u32::try_from(length).expect("entries and snapshot sections are bounded below 4 GiB"),
    );
}

/// Writes a length-prefixed block.
pub fn put_block(out: &mut Vec<u8>, block: &[u8]) {
    put_length(out, block.len());
    out.extend_from_slice(block);
}

/// Writes a value as a block in the postcard format. Use this only for rare values, because fields cannot be added to
/// such a value later.
pub fn put_postcard<T: serde::Serialize>(out: &mut Vec<u8>, value: &T) {
    let bytes = ::postcard::to_vec(value).expect("plain values always encode");
    put_block(out, &bytes);
}

/// Reads a value that [`put_postcard`] wrote.
pub fn postcard<T: serde::de::DeserializeOwned>(decoder: &mut Decoder<'_>) -> Result<T, DecodeError> {
    ::postcard::from_bytes(decoder.block()?).map_err(|_| DecodeError::Invalid("command"))
}

/// Reads a count, followed by that many values.
pub fn repeat<T>(
    decoder: &mut Decoder<'_>,
    mut one: impl FnMut(&mut Decoder<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = decoder.count()?;
    (0..count).map(|_| one(decoder)).collect()
}

/// Writes a length-prefixed block to a stream.
pub(crate) fn write_block(out: &mut dyn Write, block: &[u8]) -> io::Result<()> {
    let length = u32::try_from(block.len()).map_err(io::Error::other)?;
    out.write_all(&length.to_le_bytes())?;
    out.write_all(block)
}

/// Reads a length-prefixed block from a stream, without trusting the length for an allocation.
pub(crate) fn read_block(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);

    let mut block = Vec::new();
    let read = input.take(u64::from(length)).read_to_end(&mut block)?;
    if read == length as usize {
        Ok(block)
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}
