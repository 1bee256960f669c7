//! The queue sampler and caches of each partition that this instance holds, except the first. Also tracks which
//! partitions are away (unavailable for longer than a change of leader takes).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use broker::Broker;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;
use types::PartitionId;

use crate::rhythms::RhythmMemory;
use crate::sampler::Sampler;
use crate::state::lookups::Lookups;
use crate::state::recent::RecentResults;

/// Time for which a partition must be unavailable before it counts as away, meaning left out of query results. A change
/// of leader takes less time.
const AWAY_AFTER: Duration = Duration::from_secs(2);

/// The sampler and caches of each partition that this instance holds, except the first partition.
#[derive(Debug, Default)]
pub(crate) struct Views {
    /// The runtime of the control port, on which samplers are spawned. Metrics are also requested on the data port,
    /// whose reactors must not take samples.
    pub(crate) runtime: OnceLock<Handle>,
    held: Mutex<BTreeMap<PartitionId, View>>,
    unavailable_since: Mutex<BTreeMap<PartitionId, Instant>>,
    away: watch::Sender<BTreeSet<PartitionId>>,
}

/// The sampler and the caches of one partition. Samples are timed by that partition's state clock.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) sampler: Arc<Sampler>,
    pub(crate) recent: Arc<RecentResults>,
    pub(crate) lookups: Arc<Lookups>,
}

impl View {
    pub(crate) fn new(broker: &Broker, history_bytes: u64, rhythms: &Arc<RhythmMemory>) -> Self {
        Self {
            sampler: Sampler::new(broker.clone(), history_bytes, Arc::clone(rhythms)),
            recent: Arc::default(),
            lookups: Arc::default(),
        }
    }
}

impl Views {
    /// Returns the view (sampler and caches) of the partition of `broker`. If there is none, or its sampler has ended,
    /// creates a view and starts its sampler.
    pub(crate) fn get_or_start(
        &self,
        broker: &Broker,
        history_bytes: u64,
        rhythms: &Arc<RhythmMemory>,
    ) -> View {
        let mut held = self.held.lock();
        let known = held.get(&broker.partition_id());
        if let Some(view) = known.filter(|view| !view.sampler.has_ended()) {
            return view.clone();
        }
        let view = View::new(broker, history_bytes, rhythms);
        let runtime = self.runtime.get().cloned().unwrap_or_else(Handle::current);
        runtime.spawn(Arc::clone(&view.sampler).run());
        held.insert(broker.partition_id(), view.clone());
        view
    }

    /// Drops the views of all partitions that are not in `partitions`.
    pub(crate) fn keep(&self, partitions: &[PartitionId]) {
        self.held
            .lock()
            .retain(|partition, _| partitions.contains(partition));
    }

    /// Records the currently unavailable partitions, and updates the set of partitions that are away.
    pub(crate) fn note_unavailable(&self, partitions: impl Iterator<Item = PartitionId>) {
        let mut since = self.unavailable_since.lock();
        let now = Instant::now();
        let before = std::mem::take(&mut *since);
        since.extend(partitions.map(|id| (id, before.get(&id).copied().unwrap_or(now))));
        let away = since.iter().filter(|(_, since)| now - **since >= AWAY_AFTER);
        self.away.send_replace(away.map(|(id, _)| *id).collect());
    }

    pub(crate) fn away(&self) -> BTreeSet<PartitionId> {
        self.away.borrow().clone()
    }

    /// Waits until `partition` has been unavailable for longer than a change of leader takes.
    pub(crate) async fn went_away(&self, partition: PartitionId) {
        // The sender lives as long as `self`.
        drop(
            self.away
                .subscribe()
                .wait_for(|away| away.contains(&partition))
                .await,
        );
    }
}
