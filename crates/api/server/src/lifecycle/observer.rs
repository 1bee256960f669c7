//! Turns the events of the commit threads into metrics, and passes operator changes on to the [`Directory`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use admin_api::{Directory, SecretBox};
use broker::{Commit, JobCount, Observer, RefusedSenders};
use cluster::{Cluster, SyncObserver};
use config::Options;
use journal::Space;
use parking_lot::Mutex;
use queue_core::Operations;
use telemetry::Metrics;

/// The observer of one partition. Gauges aggregate all partitions of the process, and dropping an observer removes its
/// partition from the gauges.
#[derive(Debug)]
pub(crate) struct MetricsObserver {
    metrics: Arc<Metrics>,
    directory: Arc<Directory>,
    is_redis: bool,
    /// Whether this server is a cluster node. A node's journal reports its syncs directly, even on a follower, so
    /// `committed` must not count the same syncs again.
    is_cluster: bool,
    reserve_bytes: Option<u64>,
    /// Number of parked long polls last reported. The number changes with each long poll, so it is kept outside the
    /// `shares` lock.
    parked: AtomicI64,
    /// This partition's key in `shares`.
    number: u64,
    shares: Arc<Mutex<BTreeMap<u64, Share>>>,
}

/// The latest values that one partition has reported.
#[derive(Debug, Default)]
struct Share {
    ledger: Option<(usize, Duration)>,
    cached_bytes: usize,
    room: Option<(Space, bool, RefusedSenders)>,
}

impl MetricsObserver {
    /// Creates the observer of the first partition. In a cluster, this observer also receives the node's sync
    /// durations.
    pub(crate) fn start(
        options: &Options,
        metrics: &Arc<Metrics>,
        directory: &Arc<Directory>,
        node: Option<&Cluster>,
    ) -> Arc<Self> {
        let observer = Arc::new(Self {
            metrics: metrics.clone(),
            directory: directory.clone(),
            is_redis: options.redis.is_some(),
            is_cluster: node.is_some(),
            reserve_bytes: options.store.reserve_bytes,
            parked: AtomicI64::new(0),
            number: 0,
            shares: Arc::new(Mutex::new(BTreeMap::from([(0, Share::default())]))),
        });

        if let Some(node) = node {
            node.observe_syncs(observer.clone());
        }
        observer
    }

    /// Creates the observer of an additional partition.
    pub(crate) fn further(&self) -> Self {
        let mut shares = self.shares.lock();
        let number = shares.last_key_value().map_or(0, |(last, _)| last + 1);
        shares.insert(number, Share::default());
        Self {
            metrics: self.metrics.clone(),
            directory: self.directory.clone(),
            is_redis: self.is_redis,
            is_cluster: self.is_cluster,
            reserve_bytes: self.reserve_bytes,
            parked: AtomicI64::new(0),
            number,
            shares: self.shares.clone(),
        }
    }

    fn report(&self, change: impl FnOnce(&mut Share)) {
        let mut shares = self.shares.lock();
        change(shares.entry(self.number).or_default());
        self.show(&shares);
    }

    fn show(&self, shares: &BTreeMap<u64, Share>) {
        let metrics = &self.metrics;
        let cached_bytes: usize = shares.values().map(|share| share.cached_bytes).sum();
        metrics
            .payload_cache
            .set(i64::try_from(cached_bytes).unwrap_or(i64::MAX));

        let ledgers = || shares.values().filter_map(|share| share.ledger);
        if let Some(remembered) = ledgers().map(|(_, remembered)| remembered).min() {
            metrics
                .jobs_memory
                .set(ledgers().map(|(bytes, _)| bytes as u64).sum());
            metrics.jobs_remembered.set(remembered.as_secs());
        }

        // Partitions on one Redis shard report the same memory, so take the minimum instead of the sum.
        let rooms = || shares.values().filter_map(|share| share.room);
        let Some((space, _, _)) = rooms().min_by_key(|(space, _, _)| space.available) else {
            return;
        };

        metrics.disk_available.set(space.available);
        metrics.disk_size.set(space.total);
        metrics
            .disk_reserve
            .set(broker::reserve_bytes(self.reserve_bytes, space.total));
        metrics
            .disk_short
            .set(rooms().any(|(_, is_short, _)| is_short).into());
        let refuses = |whom: RefusedSenders| i64::from(rooms().any(|(_, _, refused)| refused == whom));
        metrics.disk_refuses_sends.set(refuses(RefusedSenders::All));
        metrics.disk_refuses_account.set(refuses(RefusedSenders::Account));
    }
}

impl SyncObserver for MetricsObserver {
    fn synced(&self, took: Duration) {
        self.metrics
            .fsync
            .observe(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX));
    }
}

impl Drop for MetricsObserver {
    fn drop(&mut self) {
        self.parked(0);
        let mut shares = self.shares.lock();
        shares.remove(&self.number);
        self.show(&shares);
    }
}

impl Observer for MetricsObserver {
    fn committed(&self, commit: &Commit) {
        let metrics = &self.metrics;
        metrics.commit_batch_commands.observe(commit.commands);
        metrics.written_bytes.add(commit.journal_bytes);
        metrics.messages_sent.add(commit.sent);
        metrics.messages_received.add(commit.received);
        metrics.messages_deleted.add(commit.deleted);
        metrics.messages_dead_lettered.add(commit.dead_lettered);
        metrics.takes_given_back.add(commit.given_back);
        metrics.segment_waits.add(commit.segments_waited_for);

        if commit.syncs > 0 && !self.is_cluster {
            let durations = if self.is_redis {
                &metrics.redis_append
            } else {
                &metrics.fsync
            };
            durations.observe(commit.sync_nanos);
        }
    }

    fn job(&self, count: JobCount) {
        match count {
            JobCount::Ended(state) => self.metrics.jobs_ended.increment(state),
            JobCount::Quarantined(reason) => self.metrics.jobs_quarantined.increment(reason),
            JobCount::Dropped(reason) => self.metrics.jobs_dropped.increment(reason),
            JobCount::TimedOut => self.metrics.jobs_timed_out.increment(),
            JobCount::Part(kind) => self.metrics.job_parts.increment(kind),
            JobCount::Wait(target) => self.metrics.job_waits.increment(target),
            JobCount::PathChanged => self.metrics.job_path_changes.increment(),
            JobCount::Repeated => self.metrics.jobs_repeated.increment(),
            JobCount::LateCall => self.metrics.jobs_late_calls.increment(),
            JobCount::Ran(millis) => self.metrics.job_run.observe(millis),
            JobCount::Ticks(outcome, ticks) => self.metrics.schedule_ticks.add(outcome, ticks),
        }
    }

    fn ledger(&self, bytes: usize, remembered: Duration) {
        self.report(|share| share.ledger = Some((bytes, remembered)));
    }

    fn operated(&self, operations: &Operations) {
        let keys = operations
            .tenants
            .values()
            .flat_map(|managed| managed.keys.values());
        let unsealed = keys.filter(|key| SecretBox::is_plain(&key.secret)).count();
        self.metrics
            .access_keys_unsealed
            .set(i64::try_from(unsealed).unwrap_or(i64::MAX));

        if let Some(rejected) = self.directory.update(operations) {
            self.metrics
                .access_keys_rejected
                .set(i64::try_from(rejected).unwrap_or(i64::MAX));
        }
    }

    fn delivered(&self, waited_millis: u64) {
        self.metrics.send_to_receive.observe(waited_millis);
    }

    fn parked(&self, polls: usize) {
        let polls = i64::try_from(polls).unwrap_or(i64::MAX);
        self.metrics
            .long_polls_parked
            .add(polls - self.parked.swap(polls, Ordering::Relaxed));
    }

    fn snapshot_begun(&self, pause: Duration) {
        self.metrics.snapshot_pause.observe_duration(pause);
    }

    fn snapshot(&self, _bytes: u64, seconds: f64) {
        self.metrics
            .snapshot
            .observe_duration(Duration::from_secs_f64(seconds));
    }

    fn copied(&self, bytes: u64) {
        self.metrics.copied_bytes.add(bytes);
    }

    fn damaged(&self, contents: u64) {
        self.metrics.damaged_contents.add(contents);
    }

    fn cached(&self, bytes: usize) {
        self.report(|share| share.cached_bytes = bytes);
    }

    fn disk_space(&self, space: Space, is_short: bool, refused: RefusedSenders) {
        self.report(|share| share.room = Some((space, is_short, refused)));
    }
}
