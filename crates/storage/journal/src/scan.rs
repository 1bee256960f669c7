//! Reads a segment: either the record at an offset, or all valid and partial records after an offset.
//!
//! A record returned here has a valid checksum and the segment's generation (the random id for the current use of the
//! file). `recovery` decides whether the record follows the previous record.

use crate::disk::Disk;
use crate::error::JournalError;
use crate::record::{self, GENERATION_AT, HEADER_BYTES, Record};
use crate::segment::Segment;

const WINDOW_BYTES: u64 = 1 << 20;

/// A reader that buffers one window of a segment at a time. The buffer holds at most 1 MiB, or one record if that is
/// larger.
#[derive(Debug)]
pub(crate) struct Scanner<'a> {
    disk: &'a dyn Disk,
    segment: &'a Segment,
    window: Vec<u8>,
    window_at: u64,
}

/// The result of scanning a segment from an offset to its end.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// The offset at which the last valid or partial record ends. Records from earlier uses of the file are ignored.
    pub(crate) traces_end: Option<u64>,
    /// The highest position that any valid record claims to be durable.
    pub(crate) claim: Option<Claim>,
}

/// A valid record's statement that the log was durable before the position `synced_to`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claim {
    pub(crate) synced_to: u64,
    pub(crate) offset: u64,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(disk: &'a dyn Disk, segment: &'a Segment) -> Self {
        Self {
            disk,
            segment,
            window: Vec::new(),
            window_at: 0,
        }
    }

    /// Returns the record at `offset`, if the record has a valid checksum and belongs to the current use of the file
    /// (has the segment's generation).
    pub(crate) fn record_at(&mut self, offset: u64) -> Result<Option<Record<'_>>, JournalError> {
        let generation = self.segment.generation;
        let disk = self.disk;
        let segment = self.segment;

        let Some(header) = self.bytes_at(offset, HEADER_BYTES as u64)? else {
            return Ok(None);
        };
        let Some(length) = record::announced_bytes(header, generation) else {
            return Ok(None);
        };
        let Some(record) = self.bytes_at(offset, length)?.and_then(Record::check) else {
            return Ok(None);
        };

        match record.kind() {
            Ok(_) => Ok(Some(record)),
            Err(what) => Err(JournalError::Unsupported {
                file: disk.describe(&segment.name),
                offset,
                what,
            }),
        }
    }

    /// Returns every offset from `from` on at which a record from the current use of the file may begin, even after
    /// damage.
    pub(crate) fn traces(&mut self, from: u64) -> Result<Vec<u64>, JournalError> {
        let word = self.segment.generation.to_le_bytes();
        let mut traces = Vec::new();
        let mut at = from + GENERATION_AT;

        while at < self.segment.bytes {
            let step = WINDOW_BYTES.min(self.segment.bytes - at);
            let Some(window) = self.bytes_at(at, step)? else {
                break;
            };
            let words = window.as_chunks::<8>().0.iter().enumerate();
            let here = words.filter(|(_, bytes)| **bytes == word);
            traces.extend(here.map(|(i, _)| at - GENERATION_AT + 8 * i as u64));
            at += step;
        }
        Ok(traces)
    }

    /// Scans for records at every offset from `from` on, even after damage.
    pub(crate) fn survey(&mut self, from: u64) -> Result<Survey, JournalError> {
        let word = self.segment.generation.to_le_bytes();
        let mut survey = Survey::default();
        let mut found = Vec::new();
        let mut at = from.next_multiple_of(8);

        while at < self.segment.bytes {
            let step = WINDOW_BYTES.min(self.segment.bytes - at);
            let Some(window) = self.bytes_at(at, step)? else {
                break;
            };
            let words = window.as_chunks::<8>().0.iter().enumerate();
            found.extend(
                words
                    .filter(|(_, bytes)| **bytes == word)
                    .map(|(i, _)| at + 8 * i as u64),
            );

            for trace in found.drain(..).filter(|trace| *trace >= from + GENERATION_AT) {
                survey.traces_end = Some(trace + 8);
                let offset = trace - GENERATION_AT;
                if let Some(record) = self.record_at(offset)? {
                    let synced_to = record.synced_to();
                    survey.traces_end = Some(offset + record.bytes_len());
                    if survey.claim.is_none_or(|claim| claim.synced_to < synced_to) {
                        survey.claim = Some(Claim { synced_to, offset });
                    }
                }
            }
            at += step;
        }
        Ok(survey)
    }

    /// Returns `length` bytes at `offset`, or `None` if the file is too short.
    fn bytes_at(&mut self, offset: u64, length: u64) -> Result<Option<&[u8]>, JournalError> {
        let end = offset + length;
        if end > self.segment.bytes {
            return Ok(None);
        }

        if offset < self.window_at || end > self.window_at + self.window.len() as u64 {
            let wanted = length.max(WINDOW_BYTES).min(self.segment.bytes - offset);
            self.window.resize(wanted as usize, 0);
            self.window_at = offset;
            let read = self.segment.file.read_at(&mut self.window, offset);
            let read = read.map_err(|source| {
                JournalError::failed("read", self.disk.describe(&self.segment.name), source)
            })?;
            self.window.truncate(read);
            if (read as u64) < length {
                return Ok(None);
            }
        }

        let at = (offset - self.window_at) as usize;
        Ok(Some(&self.window[at..at + length as usize]))
    }
}
