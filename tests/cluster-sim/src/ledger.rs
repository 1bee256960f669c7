//! What must hold inside of a cluster at any time, whatever is broken: one leader after the other, one log, one state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::invariants;
use crate::trace::Trace;

/// Hears what all nodes do, and finds what contradicts.
#[derive(Debug)]
pub(crate) struct Ledger {
    trace: Arc<Trace>,
    /// Whether it keeps the committed entries, which [`Ledger::check_invariants`] needs.
    keeps_log: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By index: term and hash of what was committed there, and the node that was told first.
    entries: BTreeMap<u64, (u64, u64, usize)>,
    /// By index: what was committed there, if the ledger keeps it.
    log: BTreeMap<u64, Vec<u8>>,
    /// Who led in which term. Two may in one: the one with the higher id then takes the place of the other.
    leaders: BTreeSet<(u64, u64)>,
    /// The latest term in which somebody served: its term and the id of its node.
    leader: (u64, u64),
    /// By index: the hash of the state behind it.
    states: BTreeMap<u64, (u64, usize)>,
    /// How late the state clock was when it was seen last: it shows the time of the run less this. All in microseconds.
    late: u64,
    /// When it was seen last.
    clock_seen: u64,
    /// By node: since when it leads and does not serve.
    silent: BTreeMap<usize, u64>,
    /// By node: its term and what it has applied.
    seen: BTreeMap<usize, (u64, u64)>,
}

impl Ledger {
    pub(crate) fn new(trace: Arc<Trace>, keeps_log: bool) -> Arc<Self> {
        Arc::new(Self {
            trace,
            keeps_log,
            state: Mutex::default(),
        })
    }

    /// A node was told that an entry is committed.
    pub(crate) fn committed(&self, node: usize, index: u64, term: u64, bytes: &[u8]) {
        let mut state = self.state.lock();
        let hash = xxh3_64(bytes);
        if self.keeps_log {
            state.log.entry(index).or_insert_with(|| bytes.to_vec());
        }
        let (first_term, first_hash, first) = *state.entries.entry(index).or_insert((term, hash, node));
        if (first_term, first_hash) != (term, hash) {
            self.trace.find(format!(
                "log: entry {index} is {hash:016x} of term {term} on node {node}, and was {first_hash:016x} of term \
                 {first_term} on node {first}"
            ));
        }
    }

    /// Returns the last entry that anybody was told is committed: its index and term.
    pub(crate) fn last_committed(&self) -> Option<(u64, u64)> {
        let state = self.state.lock();
        let (index, (term, _, _)) = state.entries.last_key_value()?;
        Some((*index, *term))
    }

    /// A node says that it may propose in this term.
    pub(crate) fn leads(&self, node: usize, term: u64, id: u64) {
        let mut state = self.state.lock();
        state.leaders.insert((term, id));
        let leader = (term, id);
        let latest = state.leader;
        if leader < latest {
            // Once is enough.
            state.leader = leader;
            self.trace.find(format!(
                "lease: node {node} serves in term {leader:?} after term {latest:?} has begun"
            ));
        }
        state.leader = state.leader.max(leader);
    }

    /// A node has this state.
    pub(crate) fn state_is(&self, node: usize, index: u64, hash: u64) {
        let mut state = self.state.lock();
        let (first, other) = *state.states.entry(index).or_insert((hash, node));
        if first != hash {
            self.trace.find(format!(
                "state: behind entry {index} it is {hash:016x} on node {node}, and {first:016x} on node {other}"
            ));
        }
    }

    /// Checks the invariants of the states that the committed entries give, up to the last state that a node had.
    pub(crate) fn check_invariants(&self) {
        let state = self.state.lock();
        if let Some((index, (hash, _))) = state.states.last_key_value()
            && let Err(finding) = invariants::check(&state.log, (*index, *hash))
        {
            self.trace.find(format!("state: {finding}"));
        }
    }

    /// A node is in this term and has applied so much.
    pub(crate) fn sees(&self, node: usize, term: u64, applied: u64) {
        let mut state = self.state.lock();
        let (last_term, last_applied) = state.seen.insert(node, (term, applied)).unwrap_or_default();
        if term < last_term || applied < last_applied {
            self.trace.find(format!(
                "order: node {node} went back from term {last_term}, entry {last_applied} to term {term}, entry {applied}"
            ));
        }
    }

    /// A node that leads shows this on the state clock. It is never ahead of the time of the run, but for clocks that run
    /// fast, and no more than `late_max` later than when somebody led last, if there is such a limit. While nobody led it may have
    /// stood still.
    pub(crate) fn clock_shows(&self, node: usize, micros: u64, fast_max: u64, late_max: Option<u64>) {
        let now = self.trace.now();
        if micros > now + fast_max {
            self.trace.find(format!(
                "clock: node {node} shows {micros} us after {now} us of the run"
            ));
        }
        let mut state = self.state.lock();
        let late = now.saturating_sub(micros);
        let before = std::mem::replace(&mut state.late, late);
        let without_leader = now - std::mem::replace(&mut state.clock_seen, now);
        if late_max.is_some_and(|late_max| late > before + late_max + without_leader) {
            self.trace.find(format!(
                "clock: node {node} is {late} us late after {before} us before"
            ));
        }
    }

    /// Takes note of whether a node serves, or does not lead. Returns for how long that was not so.
    pub(crate) fn serves(&self, node: usize, is_so: bool) -> u64 {
        let now = self.trace.now();
        let mut state = self.state.lock();
        if is_so {
            state.silent.remove(&node);
            return 0;
        }
        now - *state.silent.entry(node).or_insert(now)
    }

    /// A node begins anew: what it has applied it applies again, and its term too if its disk is another.
    pub(crate) fn restarts(&self, node: usize) {
        self.state.lock().seen.remove(&node);
    }

    /// Returns how many terms there were.
    pub(crate) fn leaders(&self) -> usize {
        self.state.lock().leaders.len()
    }
}
