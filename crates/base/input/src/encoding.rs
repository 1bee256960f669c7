//! Conversion of a stream to UTF-8 according to its byte order mark, which Windows programs write.

use std::io::{self, BufReader, Read};
use std::sync::{Arc, OnceLock};

use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

/// The character that the decoder writes in place of invalid UTF-16. The decoder has no option to fail instead.
const REPLACEMENT: &[u8] = "\u{fffd}".as_bytes();
/// A byte that is invalid in UTF-8, so that the caller reports an error with its line number.
const INVALID: u8 = 0xff;

/// Returns a reader of the source as UTF-8 without a byte order mark. Invalid input yields invalid UTF-8, which the
/// caller must reject.
pub fn transcode<R: Read>(source: R) -> BufReader<Transcoder<R>> {
    let first_byte = Arc::new(OnceLock::new());
    let source = Source {
        reader: source,
        first_byte: Arc::clone(&first_byte),
    };
    let decoder = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(source);

    // The decoder splits a character between two reads only if the buffer is shorter than four bytes.
    BufReader::new(Transcoder { decoder, first_byte })
}

/// The reader behind [`transcode`].
#[derive(Debug)]
pub struct Transcoder<R> {
    decoder: DecodeReaderBytes<Source<R>, Vec<u8>>,
    first_byte: Arc<OnceLock<u8>>,
}

impl<R: Read> Read for Transcoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.decoder.read(buffer)?;

        // UTF-8 passes through unchanged, so U+FFFD in UTF-8 is data: an exported message may contain it.
        let is_converted = matches!(self.first_byte.get(), Some(0xfe | 0xff));
        if is_converted {
            for at in 0..count {
                if buffer[at..count].starts_with(REPLACEMENT) {
                    buffer[at] = INVALID;
                }
            }
        }
        Ok(count)
    }
}

/// A reader that records its first byte, because the decoder does not report whether it converts.
#[derive(Debug)]
struct Source<R> {
    reader: R,
    first_byte: Arc<OnceLock<u8>>,
}

impl<R: Read> Read for Source<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        if count > 0 {
            self.first_byte.get_or_init(|| buffer[0]);
        }
        Ok(count)
    }
}
