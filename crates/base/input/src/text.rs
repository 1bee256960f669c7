//! Reading of text, whole or by lines, in UTF-8 or in UTF-16 with a byte order mark. Reading stops at a size limit,
//! however long the input is.

use std::fs::File;
use std::io::{self, BufRead, Read};
use std::path::Path;

use thiserror::Error;

use crate::encoding::Transcoder;

/// Reason why text cannot be read. The message does not name the file; callers prepend the name.
#[derive(Debug, Error)]
pub enum TextError {
    /// The file cannot be opened or read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The bytes are not text in a supported encoding, or contain NUL.
    #[error("line {line} is not UTF-8; save it as UTF-8")]
    Encoding {
        /// Number of the first invalid line, counted from 1.
        line: u64,
    },
    /// The whole text exceeds the size limit.
    #[error("it is longer than the limit of {bytes_max} bytes")]
    TooLong {
        /// The limit, in bytes of UTF-8.
        bytes_max: u64,
    },
    /// One line exceeds the size limit.
    #[error("line {line} is longer than the limit of {bytes_max} bytes")]
    LineTooLong {
        /// Number of the line, counted from 1.
        line: u64,
        /// The limit, in bytes of UTF-8.
        bytes_max: u64,
    },
}

/// Reads a whole text of at most `bytes_max` bytes of UTF-8. Only the byte order mark is removed; line endings are
/// kept.
pub fn read(source: impl Read, bytes_max: u64) -> Result<String, TextError> {
    let mut bytes = Vec::new();
    let mut limited = Transcoder::new(source).take(bytes_max.saturating_add(1));
    if limited.read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(TextError::TooLong { bytes_max });
    }
    validate(bytes, 1)
}

/// Reads a file as [`read`] does.
pub fn read_file(path: impl AsRef<Path>, bytes_max: u64) -> Result<String, TextError> {
    read(File::open(path)?, bytes_max)
}

/// Decodes bytes that are already in memory, as [`read`] does.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    read(bytes, u64::MAX)
}

/// Rejects invalid UTF-8 and NUL. No text contains NUL, but other encodings can be valid UTF-8 that is full of it.
fn validate(bytes: Vec<u8>, first_line: u64) -> Result<String, TextError> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => return Ok(text),
        Ok(text) => text.into_bytes(),
        Err(error) => error.into_bytes(),
    };

    let valid_lines = bytes
        .split(|byte| *byte == b'\n')
        .take_while(|line| str::from_utf8(line).is_ok_and(|line| !line.contains('\0')));
    Err(TextError::Encoding {
        line: first_line + valid_lines.count() as u64,
    })
}

/// An iterator over the lines of a text, without their LF or CRLF. Iteration ends after any error other than
/// [`TextError::Encoding`].
#[derive(Debug)]
pub struct Lines<R> {
    source: Transcoder<R>,
    bytes_max: u64,
    number: u64,
    has_failed: bool,
}

impl<R: Read> Lines<R> {
    /// Reads lines of at most `bytes_max` bytes each.
    pub fn new(source: R, bytes_max: u64) -> Self {
        Self {
            source: Transcoder::new(source),
            bytes_max,
            number: 0,
            has_failed: false,
        }
    }

    /// Returns the number of the line that was read last, counted from 1.
    pub fn number(&self) -> u64 {
        self.number
    }

    fn read_line(&mut self) -> Result<Option<Vec<u8>>, TextError> {
        let mut bytes = Vec::new();
        let with_line_end = self.bytes_max.saturating_add(2);
        if (&mut self.source)
            .take(with_line_end)
            .read_until(b'\n', &mut bytes)?
            == 0
        {
            return Ok(None);
        }

        self.number += 1;
        if bytes.pop_if(|last| *last == b'\n').is_some() {
            bytes.pop_if(|last| *last == b'\r');
        }

        if bytes.len() as u64 > self.bytes_max {
            let line = self.number;
            let bytes_max = self.bytes_max;
            return Err(TextError::LineTooLong { line, bytes_max });
        }
        Ok(Some(bytes))
    }
}

impl<R: Read> Iterator for Lines<R> {
    type Item = Result<String, TextError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        let line = self.read_line().transpose()?;
        self.has_failed = line.is_err();
        Some(line.and_then(|bytes| validate(bytes, self.number)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "café\r\n\u{1f4e6} two\n";

    /// Gives one byte a read, as a slow pipe may.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            (&mut self.0).take(1).read(buffer)
        }
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_marked_encoding_gives_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).unwrap(), TEXT);
            assert_eq!(read(Trickle(&bytes), 100).unwrap(), TEXT);
            let lines: Vec<_> = Lines::new(Trickle(&bytes), 8).map(Result::unwrap).collect();
            assert_eq!(lines, ["café", "\u{1f4e6} two"]);
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn other_encodings_are_refused_with_their_line() {
        let said = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(said(b"a\ncaf\xe9\n"), "line 2 is not UTF-8; save it as UTF-8");
        assert!(said(&utf16("a = 1", u16::to_le_bytes)).starts_with("line 1 "));
        assert!(said(b"\xff\xfea\0\n\0\0\xd8").starts_with("line 2 "));
        assert!(said(b"\xff\xfea\0b").starts_with("line 1 "));
        assert!(said(b"\xef\xbb").starts_with("line 1 "));
        let lines: Vec<_> = Lines::new(&b"a\n\xe9\nb"[..], 9).map(|line| line.ok()).collect();
        assert_eq!(lines, [Some("a".to_owned()), None, Some("b".to_owned())]);
    }

    #[test]
    fn utf16_without_a_mark_and_utf32_are_rejected() {
        let utf32 = "\u{feff}a = 1"
            .chars()
            .flat_map(|character| u32::from(character).to_le_bytes());
        for bytes in [
            utf16("a", u16::to_le_bytes),
            utf16("\u{4e2d} = 1", u16::to_le_bytes),
            utf16("a = 1\n", u16::to_be_bytes),
            utf32.collect(),
        ] {
            assert!(
                matches!(decode(&bytes), Err(TextError::Encoding { line: 1 })),
                "{bytes:?}"
            );
        }
    }

    #[test]
    fn utf16_that_is_appended_to_utf8_is_rejected_with_its_line() {
        let bytes = [b"a = 1\n".to_vec(), utf16("b = 2\n", u16::to_le_bytes)].concat();
        assert!(matches!(decode(&bytes), Err(TextError::Encoding { line: 2 })));
    }

    #[test]
    fn a_lone_surrogate_is_rejected_however_the_input_arrives() {
        let bytes = b"\xfe\xff\0a\0\n\xdc\0\0b";
        assert!(matches!(decode(bytes), Err(TextError::Encoding { line: 2 })));
        assert!(matches!(
            read(Trickle(bytes), 100),
            Err(TextError::Encoding { line: 2 })
        ));
    }

    #[test]
    fn a_replacement_character_is_kept() {
        let marked = "\u{feff}a\u{fffd}";
        assert_eq!(decode("a\u{fffd}".as_bytes()).unwrap(), "a\u{fffd}");
        assert_eq!(decode(marked.as_bytes()).unwrap(), "a\u{fffd}");
        assert_eq!(decode(&utf16(marked, u16::to_le_bytes)).unwrap(), "a\u{fffd}");
    }

    #[test]
    fn characters_that_span_two_chunks_are_kept() {
        let text = TEXT.repeat(10_000);
        let marked = format!("\u{feff}{text}");
        assert_eq!(decode(marked.as_bytes()).unwrap(), text);
        assert_eq!(decode(&utf16(&marked, u16::to_le_bytes)).unwrap(), text);
    }

    #[test]
    fn an_empty_first_line_is_returned_before_more_input_is_read() {
        let mut source = Trickle(b"\nlater");
        assert_eq!(Lines::new(&mut source, 9).next().unwrap().unwrap(), "");
        assert_eq!(source.0, b"later");
    }

    #[test]
    fn endless_input_ends_at_the_limit() {
        let error = read(io::repeat(b'x'), 1000).unwrap_err();
        assert_eq!(error.to_string(), "it is longer than the limit of 1000 bytes");
        assert_eq!(read(&b"abc"[..], 3).unwrap(), "abc");
        let mut lines = Lines::new(b"a\n".chain(io::repeat(b'x')), 1000);
        assert_eq!(lines.next().unwrap().unwrap(), "a");
        let error = lines.next().unwrap().unwrap_err();
        assert_eq!(error.to_string(), "line 2 is longer than the limit of 1000 bytes");
        assert!(lines.next().is_none());
    }
}
