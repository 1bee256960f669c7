//! Bulk actions on jobs, and the [`Pick`] that identifies each selected job when the action runs later.

use serde::{Deserialize, Serialize};
use types::WallTime;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::jobs_snapshot::{Detail, contains};
use crate::row::{Head, Mark};
use crate::{EventRefusal, Home, Job, JobsSnapshot, Row, Search, Selection, State};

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

    /// Returns the reason for which a bulk action skips a job whatever happens to the job in the meantime, if any.
    pub fn skip_reason(self, job: &Job) -> Option<SkipReason> {
        let would_time_out = self == Self::Run && job.awaited().is_some() && !job.awaits_retry();
        would_time_out.then_some(SkipReason::WorkflowWaits)
    }

    /// Returns whether `job`, to which the action was just applied, still needs a worker to carry the action out.
    pub fn is_only_requested(self, job: &Job) -> bool {
        self == Self::Cancel && !job.has_ended()
    }
}

/// The reason for which an action on many jobs leaves one job as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SkipReason {
    /// The job or its queue does not exist.
    Gone,
    /// The job has changed since it was selected.
    Changed,
    /// The job has ended.
    Ended,
    /// The job's state does not allow the action.
    WrongState,
    /// The job is a suspended workflow, and running the job would time its wait out.
    WorkflowWaits,
    /// The job is a child that its parent no longer wants.
    NotWanted,
    /// The job's lifetime is over.
    Expired,
    /// Another job holds the job's unique key.
    KeyTaken,
}

impl SkipReason {
    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gone => "gone",
            Self::Changed => "changed",
            Self::Ended => "ended",
            Self::WrongState => "wrong_state",
            Self::WorkflowWaits => "workflow_waits",
            Self::NotWanted => "not_wanted",
            Self::Expired => "expired",
            Self::KeyTaken => "key_taken",
        }
    }
}

impl From<EventRefusal> for SkipReason {
    fn from(refusal: EventRefusal) -> Self {
        match refusal {
            EventRefusal::Ended => Self::Ended,
            EventRefusal::NotWanted => Self::NotWanted,
            EventRefusal::Expired => Self::Expired,
            EventRefusal::NotRunning
            | EventRefusal::NotQueued
            | EventRefusal::NotQuarantined
            | EventRefusal::LeaseLost
            | EventRefusal::StepsFull
            | EventRefusal::UndosDue
            | EventRefusal::Undone
            | EventRefusal::InHook => Self::WrongState,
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

impl Pick {
    /// Returns whether `job` is the selected job, and has not changed since.
    pub fn is_of(self, job: &Job) -> bool {
        job.stamp() == self.stamp
    }
}

impl Job {
    /// Returns a hash of the job's id and timeline, which changes with every event.
    pub fn stamp(&self) -> u64 {
        xxh3_64_with_seed(self.events.bytes(), xxh3_64(self.spec.id.as_bytes()))
    }

    /// Returns a text that identifies the job's current wait, or `None` unless the job is waiting. No two waits of a
    /// job have the same text.
    pub fn wait_id(&self) -> Option<String> {
        (self.state == State::Waiting).then(|| format!("{:016x}", self.stamp()))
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
            if !selection.filter.matches_group(&found.job) || !selection.matches_extras(&found.job) {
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
        pick.is_of(&found.job).then_some(found)
    }
}
