//! Bulk replay, which returns the quarantined jobs that match a filter to their queue. Jobs are replayed oldest first,
//! at a limited rate, and optionally after some canary jobs.
//!
//! A replay is part of the stored state, so the replay continues after a restart. Jobs that are quarantined after the
//! replay has started are not replayed.

use serde::{Deserialize, Serialize};
use types::{Timestamp, WallTime};

use crate::{Job, Moment, Row, State, Word, legacy};

/// Burst allowance of the rate limit: a replay that has fallen behind may make up at most this much lost time.
const CATCH_UP_MICROS: u64 = 100_000;

/// A filter on jobs. A field that is not set matches every job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// The code of the last error, or the reason for the quarantine.
    pub code: Option<Word>,
    /// The kind.
    pub kind: Option<Word>,
    /// The payload version.
    pub payload_version: Option<u32>,
    /// The group. Stored in a variant of the enclosing value, from feature level 27 on.
    #[serde(skip)]
    pub group: Option<Box<str>>,
}

impl Filter {
    /// Returns whether a job is in the filter's group.
    pub(crate) fn matches_group(&self, job: &Job) -> bool {
        self.group.is_none() || self.group == job.extras().group
    }

    /// Returns whether an encoded row is in the filter's group. The group is at the end of a row, so check this last.
    pub(crate) fn matches_group_of(&self, row: &[u8]) -> bool {
        self.group.is_none() || self.matches_group(&Row::read(row).job)
    }

    pub(crate) fn matches(&self, code: Option<&str>, kind: Option<&str>, payload_version: u32) -> bool {
        let is = |wanted: &Option<Word>, found: Option<&str>| wanted.is_none() || wanted.as_deref() == found;
        is(&self.code, code)
            && is(&self.kind, kind)
            && self
                .payload_version
                .is_none_or(|wanted| wanted == payload_version)
    }
}

/// The parameters of a bulk replay.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayPlan {
    /// The filter that selects the jobs to replay.
    pub filter: Filter,
    /// Maximum number of jobs per second.
    pub rate: Option<u32>,
    /// Number of canary jobs: jobs that are replayed first as a trial, and must end before the remaining jobs are
    /// replayed.
    pub canary: u64,
    /// Maximum number of jobs to replay in total.
    pub max: Option<u64>,
    /// Number of jobs that matched when the replay was requested, used to show progress. If `max` is set and jobs were
    /// skipped, the replay also ends once replayed plus skipped jobs reach this number.
    pub expected: u64,
    /// Whether the replayed workflows may depart from their recorded paths. Stored in a variant of the enclosing value,
    /// from feature level 27 on.
    #[serde(skip)]
    pub accepts_path: bool,
}

/// The status of a bulk replay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplayStatus {
    /// The replay is requeuing jobs, or waiting for its canaries.
    Running,
    /// The replay has processed all matching jobs, or has reached its maximum number of jobs.
    Completed,
    /// A client cancelled the replay.
    Cancelled,
    /// The replay stopped because a canary (trial job) was quarantined again.
    Stopped,
}

impl ReplayStatus {
    /// Returns the name that clients see.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Cancelled => "cancelled",
            Self::Stopped => "stopped",
        }
    }
}

/// The latest bulk replay of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredReplay", into = "StoredReplay")]
pub struct Replay {
    /// The replay's parameters.
    pub plan: ReplayPlan,
    /// Time at which the replay started.
    pub started: WallTime,
    /// The replay's status.
    pub status: ReplayStatus,
    /// Number of jobs that were returned to their queue.
    pub replayed: u64,
    /// Number of replayed jobs that have succeeded.
    pub succeeded: u64,
    /// Number of replayed jobs that were quarantined again.
    pub quarantined: u64,
    /// Number of replayed jobs that have neither ended nor been quarantined again.
    pending: u64,
    /// Number of jobs that were left in quarantine: children that their parents no longer need, and jobs whose lifetime
    /// is over. From feature level 23 on.
    pub skipped: u64,
    /// The replay's id, drawn from the same counter that numbers quarantined jobs. So a job with a lower number was
    /// quarantined before the replay started.
    pub(crate) number: u64,
    /// Position in quarantine order at which the replay resumes: the lowest quarantine number not inspected yet.
    pub(crate) cursor: u64,
    /// Time at which the rate limit allows the next job, in microseconds of the state clock.
    next_micros: u64,
}

impl Replay {
    pub(crate) const fn new(plan: ReplayPlan, number: u64, now: Moment) -> Self {
        Self {
            plan,
            started: now.wall,
            status: ReplayStatus::Running,
            replayed: 0,
            succeeded: 0,
            quarantined: 0,
            pending: 0,
            skipped: 0,
            number,
            cursor: 0,
            next_micros: micros(now.at),
        }
    }

    /// Returns the best current estimate of the total number of jobs to replay.
    pub fn to_replay(&self) -> u64 {
        if self.status == ReplayStatus::Completed {
            return self.replayed;
        }
        let left = self.plan.expected.saturating_sub(self.skipped);
        self.replayed.max(left.min(self.plan.max.unwrap_or(u64::MAX)))
    }

    /// Returns the time of the replay's next step, or `None` if the replay has ended or is waiting for canaries.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        let waits = self.has_pending_canaries() && (self.replayed == self.plan.canary || self.is_exhausted());
        (self.status == ReplayStatus::Running && !waits)
            .then(|| Timestamp::from_millis(self.next_micros / 1_000))
    }

    /// Converts the time of the next step to another partition's state clock.
    pub(crate) fn shift(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        let shifted = shift(Timestamp::from_millis(self.next_micros / 1_000));
        self.next_micros = micros(shifted).saturating_add(self.next_micros % 1_000);
    }

    pub(crate) fn selects(&self, job: &Job, level: u32) -> bool {
        let code = job.error.as_ref().map(|error| &*error.code);
        let matches = |code| {
            self.plan
                .filter
                .matches(code, job.spec.kind.as_deref(), job.spec.payload_version)
        };
        // Below level 21, a filter selects only by the quarantine reason, and not by the last error code.
        let has_code = matches(code) || (level >= legacy::LEVEL_21 && matches(job.error_code()));
        has_code && self.plan.filter.matches_group(job)
    }

    /// Counts a job that was returned to its queue.
    pub(crate) fn count(&mut self, now: Timestamp) {
        self.replayed += 1;
        self.pending += 1;

        let each = self
            .plan
            .rate
            .map_or(0, |rate| 1_000_000_u64.div_ceil(rate.max(1).into()));
        let due = self.next_micros.max(micros(now).saturating_sub(CATCH_UP_MICROS));
        self.next_micros = due.saturating_add(each);
    }

    /// Counts a replayed job that has ended or was quarantined again. A quarantined canary stops the replay.
    pub(crate) fn settle(&mut self, state: State) {
        let has_failed = state == State::Quarantined;
        if has_failed && self.has_pending_canaries() && self.status == ReplayStatus::Running {
            self.status = ReplayStatus::Stopped;
        }

        self.pending -= 1;
        self.succeeded += u64::from(state == State::Succeeded);
        self.quarantined += u64::from(has_failed);
    }

    pub(crate) fn complete_if_done(&mut self) {
        if self.status == ReplayStatus::Running && self.is_exhausted() && !self.has_pending_canaries() {
            self.status = ReplayStatus::Completed;
        }
    }

    fn is_exhausted(&self) -> bool {
        let has_seen_all = self.skipped > 0 && self.replayed + self.skipped >= self.plan.expected;
        let is_at_max = |max| self.replayed >= max || has_seen_all;
        self.cursor >= self.number || self.plan.max.is_some_and(is_at_max)
    }

    const fn has_pending_canaries(&self) -> bool {
        self.pending > 0 && self.replayed <= self.plan.canary
    }
}

/// The stored form of a replay. The numbers are `replayed`, `succeeded`, `quarantined`, `pending`, `number`, `cursor` and `next_micros`.
#[derive(Serialize, Deserialize)]
struct StoredReplay(ReplayPlan, WallTime, StoredStatus, [u64; 7]);

/// The stored form of a status. A replay that has skipped no job keeps the encoding used before feature level 23.
#[derive(Serialize, Deserialize)]
enum StoredStatus {
    Running,
    Completed,
    Cancelled,
    Stopped,
    WithSkipped(ReplayStatus, u64),
    AcceptingPath(ReplayStatus, u64),
    InGroup(ReplayStatus, u64, bool, Box<str>),
}

impl From<Replay> for StoredReplay {
    fn from(replay: Replay) -> Self {
        let status = match (replay.status, replay.skipped) {
            (status, skipped) if let Some(group) = replay.plan.filter.group.clone() => {
                StoredStatus::InGroup(status, skipped, replay.plan.accepts_path, group)
            }
            (status, skipped) if replay.plan.accepts_path => StoredStatus::AcceptingPath(status, skipped),
            (ReplayStatus::Running, 0) => StoredStatus::Running,
            (ReplayStatus::Completed, 0) => StoredStatus::Completed,
            (ReplayStatus::Cancelled, 0) => StoredStatus::Cancelled,
            (ReplayStatus::Stopped, 0) => StoredStatus::Stopped,
            (status, skipped) => StoredStatus::WithSkipped(status, skipped),
        };

        let numbers = [
            replay.replayed,
            replay.succeeded,
            replay.quarantined,
            replay.pending,
            replay.number,
            replay.cursor,
            replay.next_micros,
        ];
        Self(replay.plan, replay.started, status, numbers)
    }
}

impl From<StoredReplay> for Replay {
    fn from(StoredReplay(mut plan, started, status, numbers): StoredReplay) -> Self {
        plan.accepts_path = matches!(status, StoredStatus::AcceptingPath(..));
        let (status, skipped) = match status {
            StoredStatus::Running => (ReplayStatus::Running, 0),
            StoredStatus::Completed => (ReplayStatus::Completed, 0),
            StoredStatus::Cancelled => (ReplayStatus::Cancelled, 0),
            StoredStatus::Stopped => (ReplayStatus::Stopped, 0),
            StoredStatus::WithSkipped(status, skipped) | StoredStatus::AcceptingPath(status, skipped) => {
                (status, skipped)
            }
            StoredStatus::InGroup(status, skipped, accepts_path, group) => {
                plan.accepts_path = accepts_path;
                plan.filter.group = Some(group);
                (status, skipped)
            }
        };

        let [
            replayed,
            succeeded,
            quarantined,
            pending,
            number,
            cursor,
            next_micros,
        ] = numbers;
        Self {
            plan,
            started,
            status,
            replayed,
            succeeded,
            quarantined,
            pending,
            skipped,
            number,
            cursor,
            next_micros,
        }
    }
}

const fn micros(at: Timestamp) -> u64 {
    at.as_millis().saturating_mul(1_000)
}
