//! The indexes of the jobs that a lifetime can end: jobs with `expires_seconds`, and quarantined jobs.

use std::collections::BTreeSet;

use types::{Timestamp, WallTime};

use super::Ledger;
use crate::{Home, Moment, Row, RowId, State};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Lifetimes {
    /// The jobs that wait for a new attempt, by the end of their lifetime on each clock.
    by_wall: BTreeSet<(WallTime, RowId)>,
    by_clock: BTreeSet<(Timestamp, RowId)>,
    /// The quarantined jobs, by queue and by the time of their quarantine.
    quarantined: BTreeSet<(Home, Timestamp, RowId)>,
}

impl Lifetimes {
    /// Adds a row to the indexes if `is_there` is true, and removes the row otherwise.
    #[inline]
    pub(super) fn note(&mut self, id: RowId, row: &Row, is_there: bool) {
        if let Some(expiry) = row.job.pending_expiry() {
            set_member(&mut self.by_wall, (expiry.wall, id), is_there);
            set_member(&mut self.by_clock, (expiry.at, id), is_there);
        }
        if row.job.state == State::Quarantined
            && let Some(since) = row.job.extras().quarantined_at
        {
            set_member(&mut self.quarantined, (row.home, since, id), is_there);
        }
    }

    /// Returns the number of entries in all indexes.
    pub(super) fn len(&self) -> usize {
        self.by_wall.len() + self.by_clock.len() + self.quarantined.len()
    }
}

fn set_member<T: Ord>(set: &mut BTreeSet<T>, value: T, is_member: bool) {
    if is_member {
        set.insert(value);
    } else {
        set.remove(&value);
    }
}

impl Ledger {
    /// Returns the earliest end of a job's lifetime on the wall clock.
    pub(super) fn next_expiry_date(&self) -> Option<(WallTime, RowId)> {
        self.lifetimes.by_wall.first().copied()
    }

    /// Returns the earliest end of a job's lifetime on the state clock.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        self.lifetimes.by_clock.first().map(|(at, _)| *at)
    }

    /// Returns a [stale](crate::Job::is_stale) job. Its queue may have been purged or deleted.
    pub fn stale_job(&self, now: Moment) -> Option<RowId> {
        let by_wall = self.next_expiry_date().filter(|(date, _)| *date <= now.wall);
        let by_clock = self.lifetimes.by_clock.first().filter(|(at, _)| *at <= now.at);
        by_wall.map(|(_, row)| row).or(by_clock.map(|(_, row)| *row))
    }

    /// Removes the lifetime of a job whose queue was purged or deleted, and whose row has not been swept out yet.
    pub fn drop_expiry(&mut self, id: RowId) {
        let mut row = self.take(id);
        row.job.extras_mut().expiry = None;
        self.put(id, &row);
    }

    /// Returns the job of a queue that has been quarantined for the longest time, and the time of its quarantine.
    pub fn oldest_quarantined(&self, home: Home) -> Option<(Timestamp, RowId)> {
        let from = (home, Timestamp::ZERO, RowId(0));
        let &(found, since, row) = self.lifetimes.quarantined.range(from..).next()?;
        (found == home).then_some((since, row))
    }
}
