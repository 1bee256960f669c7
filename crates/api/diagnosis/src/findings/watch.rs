//! The state that a node keeps between health checks of itself and the other nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use types::TenantId;

use super::finding::{Finding, OnsetTimes};
use super::meters::Meters;
use super::nodes::Node;
use super::of_redis::ReplicaHistory;
use super::vitals::{Host, LockedTopic, NodeStatus};

/// Time after which a metrics scrape is ignored, on the assumption that the metrics are no longer in use.
const SCRAPE_AGE_MAX: Duration = Duration::from_secs(300);

/// The state that a node keeps to produce findings.
#[derive(Debug)]
pub struct Watch {
    pub host: Box<dyn Host>,
    /// The setting `backup.expect_every`.
    pub backup_interval: Option<Duration>,
    started: Instant,
    meters: Mutex<Meters>,
    last_backup: Mutex<Option<Instant>>,
    second_copies: Mutex<Vec<(u32, TenantId)>>,
    locked_topics: Mutex<Vec<LockedTopic>>,
    /// The recent scrape that requested the most queues: its time, the number of queues requested, and the number
    /// omitted.
    widest_scrape: Mutex<Option<(Instant, usize, u64)>>,
    pub survey: tokio::sync::Mutex<(Option<Arc<Survey>>, OnsetTimes, ReplicaHistory)>,
}

/// A snapshot of the health of all nodes, with the findings about those nodes.
#[derive(Debug)]
pub struct Survey {
    pub began: Instant,
    pub nodes: Vec<Node>,
    pub findings: Vec<Finding>,
}

impl Watch {
    /// Creates the state and starts counting the uptime. The background checks in `admin-api` keep the state current.
    pub fn new(host: impl Host + 'static) -> Self {
        Self {
            host: Box::new(host),
            backup_interval: None,
            started: Instant::now(),
            meters: Mutex::default(),
            last_backup: Mutex::default(),
            second_copies: Mutex::default(),
            locked_topics: Mutex::default(),
            widest_scrape: Mutex::default(),
            survey: tokio::sync::Mutex::default(),
        }
    }

    /// Sets the backup age above which the backup is reported as overdue.
    #[must_use]
    pub fn expecting_backups(self, backup_interval: Option<Duration>) -> Self {
        Self {
            backup_interval,
            ..self
        }
    }

    /// Records a metrics scrape that allowed at most `wanted` queues while `queues` queues existed. Only the recent
    /// scrape with the highest `wanted` is kept, and a scrape that requests no queues is ignored.
    pub fn note_scrape(&self, queues: usize, wanted: usize) {
        let mut widest = self.widest_scrape.lock();
        let recent = widest.filter(|(at, ..)| at.elapsed() < SCRAPE_AGE_MAX);
        if wanted >= recent.map_or(1, |(_, most, _)| most) {
            *widest = Some((Instant::now(), wanted, queues.saturating_sub(wanted) as u64));
        }
    }

    pub fn locked_topics(&self) -> MutexGuard<'_, Vec<LockedTopic>> {
        self.locked_topics.lock()
    }

    pub fn unwatched_queues(&self) -> u64 {
        let widest = *self.widest_scrape.lock();
        let recent = widest.filter(|(at, ..)| at.elapsed() < SCRAPE_AGE_MAX);
        recent.map_or(0, |(.., left_out)| left_out)
    }

    pub fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    pub fn meters(&self) -> MutexGuard<'_, Meters> {
        self.meters.lock()
    }

    /// Locks the list of unserved duplicates (second copies) of accounts, as pairs of an owned partition and an
    /// account.
    pub fn second_copies(&self) -> MutexGuard<'_, Vec<(u32, TenantId)>> {
        self.second_copies.lock()
    }

    /// Records that a backup has been sent completely.
    pub fn backup_sent(&self) {
        *self.last_backup.lock() = Some(Instant::now());
    }

    pub fn backup_age(&self) -> Option<Duration> {
        let last = self.last_backup.lock();
        last.map(|sent| sent.elapsed())
    }
}

impl Survey {
    /// Returns whether every node has sent its vitals.
    pub fn is_complete(&self) -> bool {
        self.nodes.iter().all(|node| !node.vitals.is_unreported)
    }

    pub fn serving(&self) -> usize {
        let nodes = self.nodes.iter();
        nodes
            .filter(|node| node.vitals.status == NodeStatus::Serving)
            .count()
    }
}
