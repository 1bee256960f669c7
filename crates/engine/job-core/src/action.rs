//! Bulk actions on jobs, and the [`Pick`] that identifies each selected job when the action runs later.

use serde::{Deserialize, Serialize};
use types::WallTime;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::jobs_snapshot::{Detail, contains};
use crate::row::{Head, Mark};
use crate::{Home, Job, JobsSnapshot, Row, Search, Selection, State};

/// An operator's action on many jobs. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Ends a delay, or the wait for a retry.
    Run,
    /// Returns a quarantined job to its queue.
    Replay,
    /// Ends a job, or requests that its worker stop if the job is running.
    Cancel,
    /// Discards a quarantined job.
    Discard,
}

impl Action {
    /// Returns whether the action applies to jobs in `state`.
    pub const fn applies_to(self, state: State) -> bool {
        match self {
            Self::Run => matches!(state, State::Queued | State::Waiting),
            Self::Cancel => matches!(state, State::Queued | State::Waiting | State::Running),
            Self::Replay | Self::Discard => matches!(state, State::Quarantined),
        }
    }
}

/// A reference to a selected job, which takes 24 bytes regardless of the length of the job's id. The oldest job sorts
/// first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pick {
    /// Sort key: the job's position in quarantine order if the job is quarantined, and otherwise the time of its last
    /// event.
    order: u64,
    row: usize,
    stamp: u64,
}

impl Job {
    /// Returns a hash of the job's id and timeline, which changes with every event.
    pub fn stamp(&self) -> u64 {
        xxh3_64_with_seed(self.events.bytes(), xxh3_64(self.spec.id.as_bytes()))
    }

    /// Returns the time of the job's first event.
    pub fn created(&self) -> WallTime {
        let first = self.events.iter().next();
        first.map(|event| event.at).unwrap_or_default()
    }

    /// Returns the time of the job's last event.
    pub fn changed(&self) -> WallTime {
        self.events
            .iter()
            .last()
            .map(|event| event.at)
            .unwrap_or_default()
    }
}

impl JobsSnapshot {
    /// Returns the unfinished jobs that match `selection` in the queues that `is_wanted` accepts, in row order.
    pub fn picks(
        &self,
        selection: &Selection,
        is_wanted: impl Fn(Home) -> bool,
    ) -> impl Iterator<Item = (Pick, Row)> {
        self.rows.iter().enumerate().filter_map(move |(row, bytes)| {
            let bytes = bytes.as_ref()?;
            let (head, rest) = Head::read(bytes);
            let matches = !head.state.has_ended()
                && selection.state.is_none_or(|state| state == head.state)
                && is_wanted(head.home)
                && contains(head.id, selection.text.as_bytes())
                && Detail::read(rest).matches(&selection.filter);
            let found = matches.then(|| Row::read(bytes))?;
            if !selection.filter.matches_group(&found.job) {
                return None;
            }

            let order = if let Mark::Quarantined(number) = found.mark {
                number
            } else {
                found.job.changed().as_millis()
            };
            let stamp = found.job.stamp();
            Some((Pick { order, row, stamp }, found))
        })
    }

    /// Returns the unfinished jobs of one queue that match `search`, with their row numbers, from the row `from` on.
    pub fn unfinished(&self, home: Home, search: &Search, from: usize) -> impl Iterator<Item = (usize, Job)> {
        (from..self.rows.len()).filter_map(move |row| {
            let bytes = self.rows.get(row)?.as_ref()?;
            let (head, rest) = Head::read(bytes);
            let matches = head.home == home
                && !head.state.has_ended()
                && search.state.is_none_or(|state| state == head.state)
                && head.id.starts_with(search.prefix.as_bytes())
                && Detail::read(rest).matches(&search.filter);

            let job = matches.then(|| Row::read(bytes).job)?;
            search.filter.matches_group(&job).then_some((row, job))
        })
    }

    /// Returns the row of a job that was picked from an earlier snapshot, or `None` if the job has changed since.
    pub fn picked(&self, pick: Pick) -> Option<Row> {
        let found = Row::read(self.rows.get(pick.row)?.as_ref()?);
        (found.job.stamp() == pick.stamp).then_some(found)
    }
}
