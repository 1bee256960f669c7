//! Tracks whether a leader responds to this node, and whether this node keeps up with the leader, for `/ready` and the
//! cluster status.
//!
//! A partitioned node keeps believing in its last known leader. So the leader is polled, over the same path that client
//! requests take.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use broker::Broker;
use cluster::Cluster;
use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Interval at which the leader is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time without a response after which the leader counts as gone. A normal election finishes sooner, so load balancers
/// do not notice elections.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// Maximum time for this node to catch up with the leader after one poll. Requests that read jobs wait the same time
/// before they are rejected.
const BEHIND_MAX: Duration = Duration::from_secs(2);
/// Interval at which a node without a leader checks whether the other nodes have a leader.
const SURVEY_EVERY: Duration = Duration::from_secs(1);

/// The latest results of polling the leader. Clones share the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Leadership {
    answered: LastTime,
    /// The last time at which this node had caught up with the leader.
    caught_up: LastTime,
    /// Whether the last check of the other nodes found a majority unreachable, and no node that has a leader.
    is_majority_lost: Arc<AtomicBool>,
}

/// The time of an event's latest occurrence. Clones share the value.
#[derive(Debug, Clone, Default)]
struct LastTime(Arc<Mutex<Option<Instant>>>);

impl Leadership {
    /// Starts polling the leader on `runtime`. A single server has no such runtime, and polls nothing.
    pub(crate) fn start(runtime: Option<&Runtime>, broker: &Broker, cluster: Option<&Cluster>) -> Self {
        let leadership = Self::default();
        if let Some(runtime) = runtime {
            runtime.spawn(leadership.clone().follow(broker.for_operators()));
            if let Some(cluster) = cluster {
                runtime.spawn(leadership.clone().survey(cluster.clone()));
            }
        }
        leadership
    }

    /// Returns whether a leader has responded recently.
    pub(crate) fn has_leader(&self) -> bool {
        self.answered.is_recent(Instant::now())
    }

    /// Returns whether this node has recently caught up with the leader. A lagging node cannot serve peeks, jobs and
    /// new topics.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.caught_up.is_recent(Instant::now())
    }

    /// Returns whether a majority of the nodes is lost. A leader can then be elected only after nodes return or the
    /// cluster is recovered.
    pub(crate) fn has_lost_majority(&self) -> bool {
        !self.has_leader() && self.is_majority_lost.load(Ordering::Relaxed)
    }

    async fn survey(self, cluster: Cluster) {
        let mut surveys = interval(SURVEY_EVERY);
        surveys.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            surveys.tick().await;
            let is_lost = !self.has_leader() && cluster.has_lost_majority().await;
            self.is_majority_lost.store(is_lost, Ordering::Relaxed);
        }
    }

    /// Polls the leader forever.
    async fn follow(self, broker: Broker) {
        let mut asks = interval(POLL_INTERVAL);
        loop {
            asks.tick().await;
            let leadership = self.clone();
            let broker = broker.clone();
            // Polls run concurrently, so that a lost poll does not hold up the next one.
            tokio::spawn(async move {
                if timeout(SILENCE_MAX, broker.is_answered()).await == Ok(true) {
                    *leadership.answered.0.lock() = Some(Instant::now());
                    if timeout(BEHIND_MAX, broker.has_caught_up()).await == Ok(Ok(())) {
                        *leadership.caught_up.0.lock() = Some(Instant::now());
                    }
                }
            });
        }
    }
}

impl LastTime {
    fn is_recent(&self, now: Instant) -> bool {
        self.0
            .lock()
            .is_some_and(|last| now.saturating_duration_since(last) < SILENCE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_is_no_silence() {
        let last = LastTime::default();
        let answered = Instant::now();
        assert!(!last.is_recent(answered));
        *last.0.lock() = Some(answered);
        for (millis, has_leader) in [(0, true), (2_900, true), (3_000, false), (60_000, false)] {
            let now = answered + Duration::from_millis(millis);
            assert_eq!(last.is_recent(now), has_leader, "{millis} ms");
        }
    }
}
