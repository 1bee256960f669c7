//! Conversion of a stream to UTF-8 according to its byte order mark, which Windows programs write.
//!
//! The reader of `encoding_rs_io` does not fit: it replaces invalid UTF-16 with U+FFFD, and waits for three bytes
//! before it returns a line that is typed at a terminal.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, UTF_8};

/// A byte that is invalid in UTF-8. It marks malformed input, so that the caller's error can name the line.
const INVALID: u8 = 0xff;
/// Maximum number of bytes that one call of the decoder produces.
const CHUNK_BYTES: usize = 8 << 10;

/// A reader that yields UTF-8 without a byte order mark. Invalid input yields invalid UTF-8, which the caller must
/// reject.
#[derive(Debug)]
pub struct Transcoder<R> {
    source: BufReader<R>,
    /// The decoder, or `None` after the end of the source.
    decoder: Option<Decoder>,
    decoded: Cursor<Vec<u8>>,
}

impl<R: Read> Transcoder<R> {
    /// Wraps a source without reading from it yet.
    pub fn new(source: R) -> Self {
        Self {
            source: BufReader::new(source),
            decoder: Some(UTF_8.new_decoder()),
            decoded: Cursor::default(),
        }
    }
}

impl<R: Read> BufRead for Transcoder<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.decoded.fill_buf()?.is_empty()
            && let Some(decoder) = &mut self.decoder
        {
            let raw = self.source.fill_buf()?;
            let is_last = raw.is_empty();
            let mut chunk = vec![0; CHUNK_BYTES];
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(raw, &mut chunk, is_last);
            self.source.consume(read);
            chunk.truncate(written);

            match result {
                DecoderResult::Malformed(..) => chunk.push(INVALID),
                DecoderResult::InputEmpty if is_last => self.decoder = None,
                DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
            }
            self.decoded = Cursor::new(chunk);
        }
        self.decoded.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.decoded.consume(count);
    }
}

impl<R: Read> Read for Transcoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}
