//! A point-in-time view of all jobs, for listings and summaries.
//!
//! The view shares its rows with the ledger. Each query reads every row, so queries must not run on the thread of the
//! partition's owner.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Range;
use std::sync::Arc;

use cow::CowVec;
use serde::Deserialize;
use types::{Timestamp, WallTime};

use crate::error_history::error_code;
use crate::limits::GROUPS_MAX;
use crate::row::Head;
use crate::{Event, FailureClass, Filter, Home, Job, Replay, Row, State, Timeline, Word};

/// The number of a queue's jobs in each state, in the order of [`State`].
pub type Counts = [u64; 7];

/// A point-in-time view of all jobs in a partition.
pub struct JobsSnapshot {
    pub(crate) rows: CowVec<Option<Arc<[u8]>>>,
    /// The number of jobs in each state, for each queue that has had jobs since its last purge.
    pub counts: Vec<(Home, Counts)>,
    /// The bulk replays that are running.
    pub replays: Vec<(Home, Replay)>,
    /// The time since which every ended job is still known, or `None` if no job has been forgotten yet.
    pub remembers_since: Option<Timestamp>,
    /// The kinds of each queue that fail often enough to open a worker's circuit breaker.
    pub(crate) failing_kinds: BTreeSet<(Home, Option<Word>)>,
}

/// Criteria for listing the jobs of one queue.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// Only jobs in this state.
    pub state: Option<State>,
    /// Only jobs that match this filter.
    pub filter: Filter,
    /// Only jobs whose id starts with this prefix.
    pub prefix: String,
    /// Only jobs whose id sorts after this id.
    pub after: String,
}

/// The quarantined jobs of a queue.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Quarantine<'a> {
    /// Up to [`GROUPS_MAX`] groups, the largest first.
    pub groups: Vec<Group<'a>>,
    /// Total number of quarantined jobs, including the jobs of groups beyond the limit.
    pub count: u64,
}

/// Quarantined jobs with the same error code, kind and payload version.
#[derive(Debug, PartialEq, Eq)]
pub struct Group<'a> {
    /// The code of the jobs' last error.
    pub error_code: Option<&'a str>,
    /// The quarantine reason, or the error code if the jobs have different reasons.
    pub code: Option<&'a str>,
    /// The kind of the jobs.
    pub kind: Option<&'a str>,
    /// The payload version of the jobs.
    pub payload_version: u32,
    /// Number of jobs in the group.
    pub count: u64,
    /// Time at which the group's first job was quarantined.
    pub first: WallTime,
    /// Time at which the group's last job was quarantined.
    pub last: WallTime,
    /// The id of one job in the group, as an example.
    pub id: &'a str,
}

impl Replay {
    /// Returns whether the replay's filter matches a quarantine group that had jobs when the replay started.
    pub fn takes_jobs_of(&self, group: &Group<'_>) -> bool {
        let matches = |code| self.plan.filter.matches(code, group.kind, group.payload_version);
        group.first <= self.started && (matches(group.code) || matches(group.error_code))
    }
}

/// The fields of a row that follow its [`Head`], in their stored order.
#[derive(Deserialize)]
pub(crate) struct Detail<'a> {
    kind: Option<&'a str>,
    payload_version: u32,
    _digest: [u8; 8],
    _run_at: Option<WallTime>,
    #[serde(borrow)]
    error: Option<(FailureClass, &'a str, &'a [u8])>,
    events: &'a [u8],
}

impl<'a> Detail<'a> {
    pub(crate) fn read(bytes: &'a [u8]) -> Self {
        postcard::from_bytes(bytes).expect("a ledger reads what it wrote")
    }

    fn code(&self) -> Option<&'a str> {
        self.error.map(|(_, code, _)| code)
    }

    fn error_code(&self) -> Option<&'a str> {
        Some(error_code(self.code()?, Timeline::read(self.events)))
    }

    pub(crate) fn matches(&self, filter: &Filter) -> bool {
        filter.matches(self.code(), self.kind, self.payload_version)
            || filter.matches(self.error_code(), self.kind, self.payload_version)
    }

    pub(crate) fn created(&self) -> WallTime {
        let first = Timeline::read(self.events).next();
        first.map(|event| event.at).unwrap_or_default()
    }

    pub(crate) fn last_delivery(&self) -> Option<Event<'a>> {
        Timeline::last_delivery_in(self.events)
    }

    fn changed(&self) -> WallTime {
        let last = Timeline::read(self.events).last();
        last.map(|event| event.at).unwrap_or_default()
    }
}

/// An accumulator that sorts the quarantined jobs of one queue into groups.
#[derive(Default)]
pub(crate) struct Groups<'a> {
    groups: BTreeMap<(Option<&'a str>, Option<&'a str>, u32), Group<'a>>,
    count: u64,
}

impl<'a> Groups<'a> {
    pub(crate) fn add(&mut self, id: &'a [u8], detail: &Detail<'a>) {
        self.count += 1;
        let key @ (error_code, kind, payload_version) =
            (detail.error_code(), detail.kind, detail.payload_version);
        if self.groups.len() == GROUPS_MAX && !self.groups.contains_key(&key) {
            return;
        }

        let at = detail.changed();
        let group = self.groups.entry(key).or_insert_with(|| Group {
            error_code,
            code: detail.code(),
            kind,
            payload_version,
            count: 0,
            first: at,
            last: at,
            id: std::str::from_utf8(id).expect("ids are ASCII"),
        });

        if group.code != detail.code() {
            group.code = error_code;
        }
        group.count += 1;
        group.first = group.first.min(at);
        group.last = group.last.max(at);
    }

    pub(crate) fn finish(self) -> Quarantine<'a> {
        let mut groups: Vec<_> = self.groups.into_values().collect();
        groups.sort_by_key(|group| Reverse(group.count));
        let count = self.count;
        Quarantine { groups, count }
    }
}

/// Returns whether `name` contains `text`, ignoring ASCII case.
pub fn contains(name: &[u8], text: &[u8]) -> bool {
    text.is_empty()
        || name
            .windows(text.len())
            .any(|part| part.eq_ignore_ascii_case(text))
}

// Implemented by hand, because rows hold checkpoints and error messages that must not be printed.
impl std::fmt::Debug for JobsSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "JobsSnapshot({} rows)", self.rows())
    }
}

impl JobsSnapshot {
    /// Returns whether a worker's circuit breaker appears to hold back a job of the queue `home`.
    pub fn is_held_back(&self, home: Home, job: &Job) -> bool {
        job.has_short_snooze() && self.failing_kinds.contains(&(home, job.spec.kind.clone()))
    }

    /// Returns the number of rows that each query reads.
    pub fn rows(&self) -> usize {
        self.rows.len()
    }

    /// Returns the first `max` jobs of a queue that match `search`, ordered by id.
    pub fn list(&self, home: Home, search: &Search, max: usize) -> Vec<Job> {
        let has_filter = search.filter != Filter::default();
        let mut first: BinaryHeap<(&[u8], &[u8])> = BinaryHeap::with_capacity(max + 1);

        for bytes in self.rows.iter().flatten() {
            let (head, rest) = Head::read(bytes);
            let is_wanted = head.home == home
                && head.is_job()
                && search.state.is_none_or(|state| state == head.state)
                && (first.len() < max || first.peek().is_some_and(|(last, _)| head.id < *last))
                && (search.after.is_empty() || head.id > search.after.as_bytes())
                && (search.prefix.is_empty() || head.id.starts_with(search.prefix.as_bytes()))
                && (!has_filter || Detail::read(rest).matches(&search.filter))
                && search.filter.matches_group_of(bytes);

            if is_wanted {
                first.push((head.id, bytes));
                if first.len() > max {
                    first.pop();
                }
            }
        }

        let rows = first.into_sorted_vec().into_iter();
        rows.map(|(_, bytes)| Row::read(bytes).job).collect()
    }

    /// Groups the quarantined jobs of a queue that match a filter.
    pub fn quarantine(&self, home: Home, filter: &Filter) -> Quarantine<'_> {
        let mut groups = Groups::default();
        for (id, detail) in self.quarantined(home, filter) {
            groups.add(id, &detail);
        }
        groups.finish()
    }

    /// Counts the quarantined jobs of a queue that match `filter` and were quarantined at or before `until`.
    pub fn quarantined_until(&self, home: Home, filter: &Filter, until: WallTime) -> u64 {
        let all = self.quarantined(home, filter);
        all.filter(|(_, detail)| detail.changed() <= until).count() as u64
    }

    /// Calls `found` for each job in `rows` that belongs to one of `homes` and whose id contains `text`, ignoring case.
    pub fn find<'a>(
        &'a self,
        rows: Range<usize>,
        homes: &BTreeSet<Home>,
        text: &str,
        found: &mut dyn FnMut(Home, &'a str, State),
    ) {
        for bytes in rows.filter_map(|row| self.rows.get(row)?.as_ref()) {
            let (head @ Head { home, state, id }, _) = Head::read(bytes);
            if head.is_job() && contains(id, text.as_bytes()) && homes.contains(&home) {
                found(home, std::str::from_utf8(id).expect("ids are ASCII"), state);
            }
        }
    }

    fn quarantined<'a>(
        &'a self,
        home: Home,
        filter: &Filter,
    ) -> impl Iterator<Item = (&'a [u8], Detail<'a>)> {
        self.rows.iter().flatten().filter_map(move |bytes| {
            let (head, rest) = Head::read(bytes);
            let is_quarantined = head.home == home && head.state == State::Quarantined;
            let detail = is_quarantined.then(|| Detail::read(rest))?;
            (detail.matches(filter) && filter.matches_group_of(bytes)).then_some((head.id, detail))
        })
    }
}
