//! The end of the log in memory: what an instance can write again when Redis forgets it.

use std::collections::VecDeque;

use bytes::Bytes;
use journal::Place;
use types::LogIndex;

use crate::record::{Cursor, End, Kind, Record};

/// The last committed records.
#[derive(Debug)]
pub(crate) struct Tail {
    start: Cursor,
    records: VecDeque<Record>,
    bytes_max: u64,
}

/// How the log in Redis compares with a tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stored {
    Same,
    /// It goes further. Reading it shows whether it is the same history.
    Longer,
    /// It lacks records, all of which the tail has.
    Shorter,
    /// It ends before the tail begins.
    BeyondRepair,
    /// Another owner went on from an earlier point.
    Diverged,
}

impl Tail {
    pub(crate) fn new(start: Cursor, bytes_max: u64) -> Self {
        Self {
            start,
            records: VecDeque::new(),
            bytes_max,
        }
    }

    /// Returns the position after the last record.
    pub(crate) fn cursor(&self) -> Cursor {
        self.records.back().map_or(self.start, |record| record.after)
    }

    pub(crate) fn push(&mut self, record: Record) {
        let end = record.after.bytes;
        self.records.push_back(record);
        while let Some(oldest) = self
            .records
            .pop_front_if(|oldest| end - oldest.after.bytes >= self.bytes_max)
        {
            self.start = oldest.after;
        }
    }

    pub(crate) fn compare(&self, stored: End) -> Stored {
        let own = self.cursor().end;
        let before = self.count_until(stored.place).checked_sub(1);
        if stored == own {
            Stored::Same
        } else if stored.place > own.place {
            Stored::Longer
        } else if stored.place < self.start.end.place {
            Stored::BeyondRepair
        } else if stored == before.map_or(self.start, |at| self.records[at].after).end {
            Stored::Shorter
        } else {
            Stored::Diverged
        }
    }

    /// Returns the records that end after a place.
    pub(crate) fn after(&self, place: Place) -> impl Iterator<Item = &Record> {
        self.records.range(self.count_until(place)..)
    }

    fn count_until(&self, place: Place) -> usize {
        self.records
            .partition_point(|record| record.after.end.place <= place)
    }

    pub(crate) fn slice(&self, place: Place, bytes: usize) -> Option<Bytes> {
        self.after(place).next()?.slice(place, bytes)
    }

    /// Returns a segment, if the tail has it from its beginning.
    pub(crate) fn segment(&self, segment: u32) -> Option<Vec<u8>> {
        let start = Place { segment, offset: 0 };
        self.after(start).next().filter(|first| first.place() == start)?;
        let records = self
            .after(start)
            .take_while(|record| record.place().segment == segment);
        Some(Vec::from_iter(records.map(|record| &*record.bytes)).concat())
    }

    /// Returns the position after an entry.
    pub(crate) fn after_entry(&self, index: LogIndex) -> Option<Cursor> {
        let at = self
            .records
            .partition_point(|record| record.after.end.index < index);
        let record = self.records.get(at)?;
        (record.kind == Kind::Entry && record.after.end.index == index).then_some(record.after)
    }
}
