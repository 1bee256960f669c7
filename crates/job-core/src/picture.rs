//! All jobs at one instant, for lists and summaries.
//!
//! A picture shares its rows with the ledger. Each question reads every row, so it is not for the owner's thread.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use cow::CowVec;
use serde::Deserialize;
use types::WallTime;

use crate::limits::GROUPS_MAX;
use crate::row::Head;
use crate::{FailureClass, Filter, Home, Job, Row, State, Timeline};

/// All jobs at one instant.
pub struct Picture(pub(crate) CowVec<Option<Arc<[u8]>>>);

/// Which jobs of a queue to list.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// Only jobs in this state.
    pub state: Option<State>,
    /// Only jobs that match this.
    pub filter: Filter,
    /// Only ids that start with this.
    pub prefix: String,
    /// Only ids that sort after this.
    pub after: String,
}

/// The quarantined jobs of a queue.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Quarantine<'a> {
    /// Up to [`GROUPS_MAX`] groups, the largest first.
    pub groups: Vec<Group<'a>>,
    /// How many jobs there are, with those of further groups.
    pub count: u64,
}

/// Quarantined jobs with the same code, kind and payload version.
#[derive(Debug, PartialEq, Eq)]
pub struct Group<'a> {
    /// Why they were quarantined.
    pub code: Option<&'a str>,
    /// Their kind.
    pub kind: Option<&'a str>,
    /// Their payload version.
    pub payload_version: u32,
    /// How many they are.
    pub count: u64,
    /// When the first was quarantined.
    pub first: WallTime,
    /// When the last was quarantined.
    pub last: WallTime,
    /// The id of one of them.
    pub id: &'a str,
}

/// The fields of a row that follow its [`Head`], in their stored order.
#[derive(Deserialize)]
struct Detail<'a> {
    kind: Option<&'a str>,
    payload_version: u32,
    _digest: [u8; 8],
    _run_at: Option<WallTime>,
    #[serde(borrow)]
    error: Option<(FailureClass, &'a str, &'a [u8])>,
    events: &'a [u8],
}

impl<'a> Detail<'a> {
    fn read(bytes: &'a [u8]) -> Self {
        postcard::from_bytes(bytes).expect("a ledger reads what it wrote")
    }

    fn code(&self) -> Option<&'a str> {
        self.error.map(|(_, code, _)| code)
    }

    fn matches(&self, filter: &Filter) -> bool {
        filter.matches(self.code(), self.kind, self.payload_version)
    }
}

// Rows hold checkpoints and error texts.
impl std::fmt::Debug for Picture {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Picture({} rows)", self.rows())
    }
}

impl Picture {
    /// Returns how many rows a question reads.
    pub fn rows(&self) -> usize {
        self.0.len()
    }

    /// Returns the first `max` jobs of a queue that a search finds, in the order of their ids.
    pub fn list(&self, home: Home, search: &Search, max: usize) -> Vec<Job> {
        let has_filter = search.filter != Filter::default();
        let mut first: BinaryHeap<(&[u8], &[u8])> = BinaryHeap::with_capacity(max + 1);
        for bytes in self.0.iter().flatten() {
            let (head, rest) = Head::read(bytes);
            let is_wanted = head.home == home
                && search.state.is_none_or(|state| state == head.state)
                && (first.len() < max || first.peek().is_some_and(|(last, _)| head.id < *last))
                && (search.after.is_empty() || head.id > search.after.as_bytes())
                && (search.prefix.is_empty() || head.id.starts_with(search.prefix.as_bytes()))
                && (!has_filter || Detail::read(rest).matches(&search.filter));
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
        let (mut groups, mut count) = (BTreeMap::new(), 0);
        let heads = self.0.iter().flatten().map(|bytes| Head::read(bytes));
        let quarantined = heads.filter(|(head, _)| head.home == home && head.state == State::Quarantined);
        let details = quarantined.map(|(head, rest)| (head.id, Detail::read(rest)));
        for (id, detail) in details.filter(|(_, detail)| detail.matches(filter)) {
            count += 1;
            let key @ (code, kind, payload_version) = (detail.code(), detail.kind, detail.payload_version);
            if groups.len() == GROUPS_MAX && !groups.contains_key(&key) {
                continue;
            }
            let at = Timeline::read(detail.events)
                .last()
                .map(|event| event.at)
                .unwrap_or_default();
            let group = groups.entry(key).or_insert_with(|| Group {
                code,
                kind,
                payload_version,
                count: 0,
                first: at,
                last: at,
                id: std::str::from_utf8(id).expect("ids are ASCII"),
            });
            group.count += 1;
            (group.first, group.last) = (group.first.min(at), group.last.max(at));
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_key(|group| Reverse(group.count));
        Quarantine { groups, count }
    }
}
