//! Takes the partitions that the plan assigns to this instance, and releases other partitions once that is safe.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use broker::{Broker, BrokerOptions, JournalOpener, RecoveredPartition};
use journal::{Disk, JournalError};
use journal_redis::{Marker, Options};
use partitions::{Assignment, Plan};
use queue_core::PartitionEntry;
use tokio::task::block_in_place;
use tokio::time::Instant;
use tracing::{error, info, warn};
use types::{LogIndex, PartitionId};

use crate::instance::{Instance, PartitionThreads};
use crate::local_partition::LocalPartition;
use crate::others::OtherInstance;
use crate::partition_disk::PartitionDisk;
use crate::serving::LogPeers;

/// Time for which [`Instance::visit`] keeps a partition loaded.
const VISIT: Duration = Duration::from_secs(10);
/// Delay before a partition that failed to open is tried again.
const OPEN_AGAIN_AFTER: Duration = Duration::from_secs(10);

impl Instance {
    /// Starts loading a partition, and keeps it loaded for ten seconds even if it is not assigned to this instance.
    /// Intended for rare work that cannot be relayed to another instance.
    pub fn visit(&self, partition: PartitionId) {
        let Some(broker) = self.0.broker.get() else { return };
        if let Some(entry) = broker.placement().partitions.get(&partition) {
            let mut partition_threads = self.0.partition_threads.lock();
            partition_threads.visits.insert(partition, Instant::now() + VISIT);
            self.take(&mut partition_threads, broker, partition, entry);
        }
    }

    /// Takes and releases partitions, to move towards the assignment in `plan`.
    pub(crate) fn follow_plan(&self, broker: &Broker, plan: &Plan) {
        let placement = broker.placement();
        let others = self.0.others.all();
        let now = Instant::now();
        let mut partition_threads = self.0.partition_threads.lock();
        let mut released = Vec::new();

        if partition_threads.is_closed {
            return;
        }

        partition_threads.visits.retain(|_, until| now < *until);
        for local in self.local_partitions().into_iter().skip(1) {
            let is_visited = partition_threads.visits.contains_key(&local.partition);
            let is_spare =
                |assignment: &Assignment| !is_visited && self.is_spare(&local, assignment, &others);
            if is_unusable(&local, placement.partitions.get(&local.partition))
                || plan.assignments.get(&local.partition).is_some_and(is_spare)
            {
                self.release(broker, &local);
                released.push(local);
            }
        }

        for (partition, entry) in &placement.partitions {
            let is_planned = plan
                .assignments
                .get(partition)
                .is_some_and(|assignment| assignment.has(self.id()));
            if is_planned || partition_threads.visits.contains_key(partition) {
                self.take(&mut partition_threads, broker, *partition, entry);
            }
        }
        drop(partition_threads);

        for local in self.local_partitions() {
            let owner = plan
                .assignments
                .get(&local.partition)
                .map(|assignment| assignment.owner);
            local
                .log
                .set_defers(owner.is_some_and(|owner| owner != self.id()));
        }

        if !released.is_empty() {
            block_in_place(|| released.iter().for_each(|local| local.note()));
        }
    }

    /// Returns whether a partition can be released: the plan assigns the partition to other instances, and this
    /// instance has no entries to rewrite to Redis and is not needed for a takeover.
    fn is_spare(&self, local: &LocalPartition, assignment: &Assignment, others: &[OtherInstance]) -> bool {
        if assignment.has(self.id()) {
            return false;
        }
        let holding = |id: &u64| {
            let other = others.iter().find(|other| other.registration.instance == *id);
            other?.fresh()?.held.get(&local.partition)
        };
        let planned = || assignment.standbys.iter().chain([&assignment.owner]).map(holding);

        let own = self.holding(local, 0);
        let is_replaced = own.is_caught_up
            && planned().all(|holding| holding.is_some_and(|holding| holding.is_caught_up))
            && planned().flatten().any(|holding| holding.term.is_some());
        own.term.is_none() && (is_replaced || local.opened.get().is_none())
    }

    fn take(
        &self,
        partition_threads: &mut PartitionThreads,
        broker: &Broker,
        partition: PartitionId,
        entry: &PartitionEntry,
    ) {
        let is_running = partition_threads
            .threads
            .get(&partition)
            .is_some_and(|thread| !thread.is_finished());
        if is_running
            || partition_threads.is_closed
            || self.is_leaving()
            || self.local_partition(partition).is_some()
        {
            return;
        }

        let Some(options) = self.0.partition_options.get() else {
            return;
        };

        let options = BrokerOptions {
            forwarder: Some(self.route(partition)),
            peers: Some(self.route(partition)),
            ..options()
        };
        let local = LocalPartition::new(entry.tag, self.log_options(partition, entry));
        local.log.set_defers(true);
        let log = local.log.clone();
        let opening = local.clone();

        let opener: JournalOpener =
            Box::new(move |recovered: &mut RecoveredPartition| Ok(Box::new(log.open(recovered)?)));
        let opened = move |result: Result<(), JournalError>| end_opening(&opening, result);

        self.0.further.lock().insert(partition, local);
        match broker.hold(partition, options, opener, opened) {
            Ok(thread) => {
                partition_threads.threads.insert(partition, thread);
            }
            Err(error) => {
                self.0.further.lock().remove(&partition);
                warn!(%partition, %error, "cannot start a thread for a partition: trying again");
            }
        }
    }

    fn log_options(&self, partition: PartitionId, entry: &PartitionEntry) -> Options {
        let own = |disk| -> Arc<dyn Disk> { Arc::new(PartitionDisk::new(disk, partition)) };
        let disk = self.0.options.disk.clone().map(own);
        let noted = disk.as_deref().map(Marker::read).transpose().unwrap_or_else(|error| {
            warn!(%partition, %error, "cannot read how far the log of a partition had come: a loss of its end may go unnoticed");
            None
        });

        // Expect at least one entry. A log that the placement table lists has been written to, so finding it empty
        // means data loss.
        let marker = entry.log.map(|log| {
            let noted = noted.flatten().filter(|noted| noted.log == log);
            Marker {
                log,
                index: LogIndex(noted.map_or(0, |noted| noted.index.0).max(1)),
            }
        });

        Options {
            connect: self.0.settings.connector.for_tag(entry.tag),
            peers: Arc::new(LogPeers {
                inner: Arc::downgrade(&self.0),
                partition,
            }),
            partition,
            deployment: self.log().status().marker.map(|first| first.log),
            instance: Some(self.id()),
            disk,
            marker,
            ..self.0.options.clone()
        }
    }

    fn release(&self, broker: &Broker, local: &LocalPartition) {
        broker.release(local.partition);
        if local.opened.get().is_none() {
            local.log.close();
        }

        let mut totals = self.0.released.lock();
        totals.count(&local.log.status());
        self.0.further.lock().remove(&local.partition);
        info!(partition = %local.partition, "this instance no longer holds the partition");
    }
}

fn end_opening(local: &LocalPartition, result: Result<(), JournalError>) {
    let partition = local.partition;
    match &result {
        Ok(()) => info!(%partition, "this instance holds the partition"),
        Err(JournalError::Io { source, .. }) if source.kind() == io::ErrorKind::Interrupted => {}
        Err(error) => error!(%partition, %error, "cannot load a partition: trying again in a while"),
    }
    local
        .opened
        .get_or_init(|| (Instant::now(), result.err().map(|error| error.to_string())));
}

/// Returns whether a partition must be released, and perhaps taken again: the partition failed to open, or the
/// placement table lists a different log.
fn is_unusable(local: &LocalPartition, entry: Option<&PartitionEntry>) -> bool {
    let Some(entry) = entry.filter(|entry| entry.tag == local.tag) else {
        return true;
    };

    if let Some((at, Some(_))) = local.opened.get() {
        return at.elapsed() >= OPEN_AGAIN_AFTER;
    }

    match (local.expected_log, entry.log) {
        (_, None) => false,
        (Some(expected), Some(log)) => expected != log,
        // The partition was taken before its log was created. Reopen the partition unless that log has been read,
        // because this instance would otherwise start a new log if it found none.
        (None, Some(log)) => local.log.status().marker.is_none_or(|marker| marker.log != log),
    }
}
