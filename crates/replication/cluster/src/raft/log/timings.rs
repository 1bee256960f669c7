//! Recent durations of this node's syncs, and of the responses of other nodes.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Number of samples whose median is the typical duration. With five samples, two outliers have no effect.
const SAMPLES: usize = 5;
/// Time for which the log counts as full after it rejected the leader's data. The leader retries much sooner.
const FULL_FOR: Duration = Duration::from_secs(5);

/// Disk timings as measured by a node's log writer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskHealth {
    /// Duration of the last sync. Zero before the first sync.
    pub last_sync: Duration,
    /// Median duration of the last five syncs. Zero before the first sync.
    pub typical_sync: Duration,
    /// Time since the last sync ended. An idle node does not sync, so the other figures can be old.
    pub since_last_sync: Option<Duration>,
    /// Elapsed time of the write in progress, including its sync.
    pub write_under_way: Option<Duration>,
    /// Whether the write in progress, or data from the leader, is waiting for disk space.
    pub is_waiting_for_space: bool,
}

/// Observer that is called after each sync of the log, on the writer's thread.
pub trait SyncObserver: Debug + Send + Sync {
    /// Reports the duration of a completed sync.
    fn synced(&self, took: Duration);
}

/// The most recent durations of one kind of operation.
#[derive(Debug, Default)]
struct Series {
    recent: VecDeque<Duration>,
    ended: Option<Instant>,
    began: Option<Instant>,
}

impl Series {
    fn record(&mut self, took: Duration) {
        if self.recent.len() == SAMPLES {
            self.recent.pop_front();
        }
        self.recent.push_back(took);
        self.ended = Some(Instant::now());
    }

    fn typical(&self) -> Duration {
        let mut sorted: Vec<_> = self.recent.iter().copied().collect();
        sorted.sort_unstable();
        sorted.get(sorted.len() / 2).copied().unwrap_or_default()
    }

    fn under_way(&self) -> Option<Duration> {
        self.began.map(|began| began.elapsed())
    }
}

#[derive(Debug, Default)]
struct State {
    own: Series,
    is_waiting_for_space: bool,
    /// Time at which data from the leader last did not fit, unless data has fitted since.
    full_at: Option<Instant>,
    /// Durations of the requests that require a sync on the other node, by node id.
    peers: BTreeMap<u64, Series>,
}

/// Timings of this node's disk and of the other nodes. Reading the timings never waits for a disk.
#[derive(Default)]
pub(crate) struct Timings {
    state: Mutex<State>,
    observer: OnceLock<Arc<dyn SyncObserver>>,
}

impl Timings {
    pub(crate) fn observe_syncs(&self, observer: Arc<dyn SyncObserver>) {
        self.observer.get_or_init(|| observer);
    }

    pub(crate) fn set_writing(&self, is_writing: bool) {
        self.state.lock().own.began = is_writing.then(Instant::now);
    }

    pub(crate) fn set_waiting_for_space(&self, is_waiting: bool) {
        self.state.lock().is_waiting_for_space = is_waiting;
    }

    /// Records whether the log had space for data from the leader. Returns whether the previous data did not fit.
    pub(crate) fn record_space(&self, has_space: bool) -> bool {
        std::mem::replace(&mut self.state.lock().full_at, (!has_space).then(Instant::now)).is_some()
    }

    pub(crate) fn record_sync(&self, took: Duration) {
        self.state.lock().own.record(took);
        if let Some(observer) = self.observer.get() {
            observer.synced(took);
        }
    }

    pub(crate) fn disk(&self) -> DiskHealth {
        let state = self.state.lock();
        DiskHealth {
            last_sync: state.own.recent.back().copied().unwrap_or_default(),
            typical_sync: state.own.typical(),
            since_last_sync: state.own.ended.map(|ended| ended.elapsed()),
            write_under_way: state.own.under_way(),
            is_waiting_for_space: state.is_waiting_for_space
                || state.full_at.is_some_and(|at| at.elapsed() < FULL_FOR),
        }
    }

    /// Starts timing a request that requires a sync on the other node.
    pub(crate) fn begin_request(&self, node: u64) -> TimedRequest<'_> {
        let began = Instant::now();
        self.state.lock().peers.entry(node).or_default().began = Some(began);
        TimedRequest {
            timings: self,
            node,
            began,
        }
    }

    /// Returns the time that a node takes to store data, including the round trip. This is the longest of the typical,
    /// last and in-progress durations, so that a node that has just slowed down does not appear fast.
    pub(crate) fn latency_of(&self, node: u64) -> Duration {
        let latency = |series: &Series| {
            let latest = series.recent.back().copied().max(series.under_way());
            series.typical().max(latest.unwrap_or_default())
        };
        self.state
            .lock()
            .peers
            .get(&node)
            .map(latency)
            .unwrap_or_default()
    }

    /// Returns the longest typical duration among this node and `nodes`.
    pub(crate) fn slowest(&self, nodes: impl Iterator<Item = u64>) -> Duration {
        let state = self.state.lock();
        let others = nodes.filter_map(|node| state.peers.get(&node));
        others
            .map(Series::typical)
            .fold(state.own.typical(), Duration::max)
    }
}

/// Timer for a request in progress. Dropping the timer without a response records no sample.
pub(crate) struct TimedRequest<'a> {
    timings: &'a Timings,
    node: u64,
    began: Instant,
}

impl TimedRequest<'_> {
    pub(crate) fn answered(self) {
        let mut state = self.timings.state.lock();
        state
            .peers
            .entry(self.node)
            .or_default()
            .record(self.began.elapsed());
    }
}

impl Drop for TimedRequest<'_> {
    fn drop(&mut self) {
        if let Some(series) = self.timings.state.lock().peers.get_mut(&self.node) {
            series.began.take_if(|began| *began == self.began);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[test]
    fn two_slow_syncs_are_not_typical_and_three_are() {
        let timings = Timings::default();
        let typical = [1, 1, 1, 900, 900, 900].map(|millis| {
            timings.record_sync(Duration::from_millis(millis));
            timings.disk().typical_sync.as_millis()
        });
        assert_eq!(typical, [1, 1, 1, 1, 1, 900]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_counts_while_it_waits_and_afterwards_only_if_it_was_answered() {
        let timings = Timings::default();
        let second = Duration::from_secs(1);
        let request = timings.begin_request(7);
        advance(second).await;
        assert_eq!(timings.latency_of(7), second);
        drop(request);
        assert_eq!(timings.latency_of(7), Duration::ZERO);
        let request = timings.begin_request(7);
        advance(second).await;
        request.answered();
        assert_eq!(timings.slowest([7, 8].into_iter()), second);
    }
}
