//! The lifecycle of a committer, which runs a partition's commit turns: opening the partition, replacing its state with
//! a snapshot, and shutting down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use journal::JournalError;
use tracing::{error, info, warn};

use crate::capacity::Capacity;
use crate::deliveries::Deliveries;
use crate::maintenance::{Maintenance, Threads, save_clock_reading};
use crate::owner::{ClockSample, Owner, Turn};
use crate::partition::commit::Committer;
use crate::partition::handle::PartitionHandle;
use crate::partition::options::JournalOpener;
use crate::protocol::{Input, Reply, Request};
use crate::store::recover;

/// Maximum amount by which a follower's state clock may be ahead of the leader's. With a replicated journal, this
/// amount is subtracted from the saved clock reading at startup, because leases are based on the leader's clock.
const CLOCK_AHEAD_MAX: Duration = Duration::from_millis(500);
/// Timeout for outstanding proposals at shutdown. A journal that commits in the background may never finish them,
/// because the other nodes may be gone.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the journal is polled during shutdown, in case no wake-up arrives.
const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Committer {
    /// Recovers the state from the journal. A single node also writes the entry that sets up a new partition, or
    /// that raises the feature level of an old one.
    pub(super) fn open(handle: Arc<PartitionHandle>, opener: JournalOpener) -> Result<Self, JournalError> {
        let mut recovered = recover();
        recovered.progress = handle.progress.clone();
        let began = handle.now().monotonic;
        let mut journal = opener(&mut recovered)?;
        let now = handle.now();

        let options = &handle.options;
        let capacity = Capacity::new(
            options.held,
            handle.resources.totals.clone(),
            options.meters.clone(),
        );
        let deliveries = Deliveries::new(Some(handle.unconfirmed.clone()), Some(handle.forwarded.clone()));

        let mut owner = Owner::with(recovered, options.limits, now, capacity, deliveries);
        owner.set_cache_bytes(options.cache_bytes);
        owner.keyring = handle.resources.keyring.clone();
        // Load the data keys now, because the first turn can run a schedule or pause retention.
        handle.learn_keys(owner.partition());
        // Publish this partition's usage before serving, so that other partitions do not allocate the same capacity.
        owner.publish_totals();

        if let Some(mut kept) = journal.clock_file().and_then(|file| file.read()) {
            if journal.commits_by_itself() {
                kept.at = kept.at.minus(CLOCK_AHEAD_MAX);
            }
            owner.recall_clock(&kept, now);
        }

        owner.allow_batches(journal.batches_in_flight_max());
        let term = if journal.commits_by_itself() {
            owner.suspend();
            let is_for_reactor = options.inline && !journal.commits_inline();
            journal.set_waker(waker(&handle, is_for_reactor));
            None
        } else {
            journal.term()
        };

        let maintenance = Self::new_maintenance(&handle);
        let mut committer = Self {
            handle,
            reported_counters: journal.counters(),
            journal,
            owner,
            term,
            is_initialised: false,
            next_history: None,
            inputs: Vec::new(),
            entry: Vec::new(),
            events: Vec::new(),
            output: Turn::default(),
            maintenance,
            parked: 0,
            reported_level: 0,
            last_sync_nanos: None,
        };

        // Count the replay time towards the next snapshot, because the next start would take as long again.
        let replayed = now.monotonic.saturating_sub(began);
        committer.maintenance.applied(now.monotonic, replayed);
        let (maintenance, mut site) = committer.maintenance_and_site();
        maintenance.store_pinned(&mut site)?;

        if committer.term.is_some() {
            committer.turn()?;
            if !committer.owner.has_baseline() || committer.owner.partition().seal_keys().is_empty() {
                // Fail to start: forged receipt handles could not be detected without a seal key, and no request is
                // served below the baseline.
                let file = "the key of receipt handles and the feature level".to_owned();
                return Err(JournalError::Full { file });
            }
        }

        committer.fill_tables();
        committer.maintenance.prepare(&mut *committer.journal);
        Ok(committer)
    }

    fn new_maintenance(handle: &Arc<PartitionHandle>) -> Maintenance {
        let options = &handle.options;
        let woken = handle.clone();
        let threads = Threads::new(options.process.clone(), Arc::new(move || woken.inbox.nudge()));
        Maintenance::new(
            threads,
            options.reserve_bytes,
            options.snapshot_log_bytes,
            options.erase_after,
        )
    }

    /// Publishes the recovered state to the tables that the reactors read.
    fn fill_tables(&self) {
        let handle = &self.handle;
        let partition = self.owner.partition();
        handle.publish_level(partition);
        handle.seals.set(partition);
        for (key, policy) in self.owner.policies() {
            handle.policies.set(key.clone(), Some(policy.into()));
        }
        for topic in partition.topics() {
            handle.topics.follow(partition, &topic.key);
        }
        handle.publish_operations(partition, self.owner.index());
        handle.rights.apply(self.owner.index());
    }

    /// Shuts down: ends all long polls, responds to the accepted requests, and seals the log.
    pub(super) fn end(&mut self) {
        let mut last = Vec::new();
        self.handle.inbox.take(&mut last, BTreeMap::new());
        self.inputs.append(&mut last);
        self.inputs.push(Input {
            request: Request::EndPolls,
            reply: None,
        });

        self.finish();
        if let Err(failure) = self.journal.seal() {
            error!(error = %failure, "cannot close the log");
        }

        if let Some(file) = self.journal.clock_file() {
            save_clock_reading(&file, &self.owner.clock_reading(self.handle.now()));
        }
        self.maintenance.wait();
    }

    /// Runs turns until every accepted request has a reply.
    fn finish(&mut self) {
        let until = self.handle.monotonic() + SHUTDOWN_TIMEOUT;
        self.take_turn();

        loop {
            // The owner's own work ends at the timeout, because on a slow disk a schedule can be due after every turn.
            while self.has_ready_requests() || (self.is_due() && self.handle.monotonic() < until) {
                self.take_turn();
                self.maintain();
            }

            if self.owner.batches() == 0 {
                return;
            }

            if self.handle.monotonic() >= until {
                error!(
                    batches = self.owner.batches(),
                    "it is unknown whether the last batches were committed"
                );
                self.owner.abandon_all(&Reply::Unknown, &mut self.output);
                self.take_turn();
                return;
            }

            std::thread::park_timeout(SHUTDOWN_POLL_INTERVAL);
            self.take_turn();
            self.maintain();
        }
    }

    /// Replaces the state with a snapshot from another node, in the same way as at startup.
    pub(super) fn replace(&mut self, now: ClockSample) -> Result<(), JournalError> {
        let mut recovered = recover();
        recovered.progress = self.handle.progress.clone();
        self.journal.replay(&mut recovered)?;
        info!(index = %recovered.index, "the state was replaced by a snapshot of another node");

        self.handle.rights.rewind(recovered.index);
        self.owner.replace(recovered, now, &mut self.output);
        self.owner.set_cache_bytes(self.handle.options.cache_bytes);

        let (maintenance, mut site) = self.maintenance_and_site();
        maintenance.reset(&mut site);
        match maintenance.store_pinned(&mut site) {
            Err(JournalError::Full { file }) => {
                warn!(
                    file,
                    "no disk space for message bodies that came with a snapshot; they stay in memory"
                );
                Ok(())
            }
            stored => stored,
        }
    }
}

/// Returns the journal's waker. It wakes the reactor on a leader that commits inline, and the commit thread otherwise.
///
/// This must be called on the commit thread. The waker also unparks that thread, which does not listen to the inbox
/// during shutdown.
fn waker(handle: &Arc<PartitionHandle>, is_for_reactor: bool) -> journal::Waker {
    let handle = Arc::downgrade(handle);
    let thread = std::thread::current();
    Arc::new(move || {
        match handle.upgrade() {
            Some(handle) if is_for_reactor && handle.leads() => handle.inbox.announce_journal_events(),
            Some(handle) => handle.inbox.nudge(),
            None => {}
        }
        thread.unpark();
    })
}
