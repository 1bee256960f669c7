//! The partitions that this instance holds, each as an API of its own.

use std::time::Duration;

use broker::{BrokerError, Status, Writable};
use queue_core::MovePhase;
use tokio::time::{MissedTickBehavior, interval};
use types::{PartitionId, TenantId};

use crate::state::api::AdminApi;

/// How often an instance looks at which partitions it holds, and which are available.
const EVERY: Duration = Duration::from_millis(500);

impl AdminApi {
    /// Returns the API of one held partition: its broker, samples and shared results are about that one alone.
    pub(crate) fn within(&self, partition: PartitionId) -> Result<Self, BrokerError> {
        debug_assert_eq!(
            self.broker.partition_id(),
            PartitionId::FIRST,
            "a part has no parts"
        );
        let mut api = self.clone();
        if partition != PartitionId::FIRST {
            api.broker = self.broker.in_partition(partition)?;
            let view = self.views.of(&api.broker, self.sampler.history_bytes);
            (api.sampler, api.recent, api.lookups) = (view.sampler, view.recent, view.lookups);
        }
        // What was found before a move would show its account twice, or not at all.
        if api.sampler.enter_epoch(self.broker.placement().epoch) {
            api.recent.forget();
            api.lookups.forget();
        }
        Ok(api)
    }

    /// Returns the same if this instance surely has all accounts of the partition.
    pub(crate) fn following_part(&self, partition: PartitionId) -> Option<Self> {
        if !self.broker.is_partitioned() {
            return self.within(partition).ok();
        }
        let api = self.within(partition).ok().filter(|api| api.broker.is_usable())?;
        // The switch and the arrival of an account are in different logs, which a follower reads in either order.
        let placement = self.broker.placement();
        let has_arrival = placement
            .moves
            .values()
            .any(|one| one.to == partition && one.phase == MovePhase::Switched);
        (!has_arrival || api.broker.leads()).then_some(api)
    }

    /// Whether an account lives in the partition of this API. During a move, the state of another has a copy of it.
    pub(crate) fn is_home_of(&self, account: TenantId) -> bool {
        self.broker.home(account) == self.broker.partition_id()
    }

    /// Returns the APIs of the partitions that are held and loaded.
    pub(crate) fn held(&self) -> Vec<Self> {
        let held = self
            .broker
            .held()
            .into_iter()
            .filter_map(|id| self.within(id).ok());
        held.filter(|api| api.broker.status() != Status::Recovering)
            .collect()
    }

    /// Returns what the fullest of the held partitions has room for.
    pub(crate) fn least_writable(&self) -> Writable {
        let held = self
            .broker
            .held()
            .into_iter()
            .filter_map(|id| self.broker.in_partition(id).ok());
        let fullest = held
            .map(|broker| broker.writable())
            .max_by_key(|writable| *writable as u8);
        fullest.unwrap_or(Writable::All)
    }

    /// Brings up to date which partitions are away. One that is still being founded has no accounts to miss.
    pub(crate) fn note_availability(&self) {
        let Some(instance) = self.instance.as_ref().filter(|_| self.broker.is_partitioned()) else {
            return;
        };
        let (placement, all) = (self.broker.placement(), instance.partitions());
        let unavailable = all
            .iter()
            .filter(|one| !one.is_available && placement.is_ready(one.id));
        self.views.note_unavailable(unavailable.map(|one| one.id));
    }

    /// Has each held partition sampled while nobody asks, so that it has a history, and shares the memory for that among them.
    pub(crate) async fn follow_partitions(&self) {
        let mut ticks = interval(EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.instance.is_some() {
            ticks.tick().await;
            if self.broker.is_partitioned() {
                self.note_availability();
                self.views.keep(&self.broker.held());
                let held = self.held();
                held.iter().for_each(|api| api.sampler.share_history(held.len()));
            }
        }
    }
}
