//! The broker's route to the other instances, for one partition.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use broker::{Arrival, Checkpoint, ForwardError, ForwardFuture, Forwarder, Leader, Partitions, Peers, Retry};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::time::timeout;
use types::{NodeId, PartitionId, Term};

use crate::instance::Instance;
use crate::messages::{CATCH_UP, FORWARD, request};
use crate::others::ASK_TIMEOUT;

/// Interval between attempts to notify the owner. Also the time for which the owner's term must stay unchanged after a
/// notification, before the notification counts as delivered.
const NOTIFY_INTERVAL: Duration = Duration::from_millis(500);
const NOTIFY_RETRY: Retry = Retry {
    within: Duration::from_secs(30),
    pauses: (NOTIFY_INTERVAL, NOTIFY_INTERVAL),
};

/// The [`Forwarder`] and [`Peers`] of one partition. A route stores none of the partition's state, so it stays valid
/// when this instance takes or releases the partition.
#[derive(Debug, Clone)]
pub(crate) struct Route {
    pub(crate) instance: Instance,
    pub(crate) partition: PartitionId,
}

impl Route {
    /// Returns the owner's id and address, if the owner is another instance.
    fn owner(&self) -> Option<(u64, String)> {
        if self.instance.halted().is_some() {
            return None;
        }
        if self.partition == PartitionId::FIRST {
            return self.instance.log().other_owner();
        }
        match self
            .instance
            .local_partition(self.partition)
            .filter(|local| local.log.has_recent_contact())
        {
            Some(local) => local.log.other_owner(),
            None => self
                .instance
                .0
                .others
                .owner(self.partition)
                .map(|owner| (owner.instance, owner.address)),
        }
    }

    /// Returns the current term, as far as this instance knows.
    fn term(&self) -> Option<Term> {
        if let Some(local) = self.instance.local_partition(self.partition) {
            return Some(local.log.status().term);
        }
        let others = self.instance.0.others.all();
        others
            .iter()
            .filter_map(|other| other.holding(self.partition)?.term)
            .max()
    }
}

impl Forwarder for Route {
    fn leader(&self) -> Option<Leader> {
        if let Some((owner, _)) = self.owner() {
            return Some(Leader::Other(NodeId(owner)));
        }
        let local = self.instance.local_partition(self.partition)?;
        local.log.status().is_owner.then_some(Leader::Own)
    }

    fn forward(&self, body: Bytes, within: Duration, arrival: Option<Arrival>) -> ForwardFuture {
        let route = self.clone();
        Box::pin(async move {
            let owner = route.owner().ok_or(ForwardError::NoLeader)?;
            let request = link::Request {
                arrival,
                ..request(route.partition, FORWARD, &body)
            };
            route.instance.0.others.call(owner, request, within).await
        })
    }

    fn notify_leader(&self, body: Bytes) {
        let route = self.clone();
        self.instance.0.settings.runtime.spawn(async move {
            let broker = route
                .instance
                .broker_of(route.partition)
                .map_or_else(OnceLock::new, OnceLock::from);
            let term = || route.term();
            let send = || route.forward(body.clone(), ASK_TIMEOUT, None);
            NOTIFY_RETRY
                .notify_leader((&broker, &body), (term, NOTIFY_INTERVAL), send)
                .await;
        });
    }

    fn notify_all(&self, body: Bytes) {
        let mut others = self.instance.0.others.all();
        // Keep silent instances too, because they may still hold the partition.
        others.retain(|other| {
            other
                .recent()
                .is_none_or(|summary| summary.held.contains_key(&self.partition))
        });

        for other in others {
            let instance = self.instance.clone();
            let request = request(self.partition, FORWARD, &body);
            self.instance.0.settings.runtime.spawn(async move {
                let ask = || instance.0.others.ask(&other.registration, request.clone());
                Retry::NOTIFY_ALL.run(|| async { ask().await.is_some() }).await
            });
        }
    }

    fn hurry(&self) {
        if let Some(local) = self.instance.local_partition(self.partition) {
            local.log.poll_now();
        }
    }

    fn spread(&self) -> BoxFuture<'_, ()> {
        let own = async {
            let broker = self.instance.broker_of(self.partition)?.for_operators();
            timeout(ASK_TIMEOUT, broker.has_caught_up()).await.ok()
        };
        // An instance that misses this request gets the change with its next poll of Redis.
        Box::pin(async {
            drop(tokio::join!(
                own,
                self.instance.0.others.ask_live(self.partition, CATCH_UP)
            ))
        })
    }
}

impl Peers for Route {
    fn compare(&self, checkpoint: Checkpoint) {
        if let Some(local) = self.instance.local_partition(self.partition)
            && self.instance.halted().is_none()
        {
            local.keep_hash(checkpoint);
        }
    }

    fn level(&self, _unheard: u32) -> u32 {
        let inner = &self.instance.0;
        let lowest = inner.others.lowest_level().unwrap_or(u32::MAX);
        // For partitions other than the first, never go below the first partition's feature level. An instance with a
        // lower level may be registered, but holds no partition.
        let floor = if self.partition == PartitionId::FIRST {
            0
        } else {
            inner.level.load(Ordering::Relaxed)
        };
        lowest.max(floor)
    }

    fn raised(&self, level: u32) {
        if self.partition == PartitionId::FIRST {
            self.instance.0.level.store(level, Ordering::Relaxed);
            self.instance
                .0
                .others
                .links()
                .inspect(|links| links.set_level_min(level));
        }
    }
}

impl Instance {
    /// Returns the forwarder to the owner of the first partition.
    pub fn first_forwarder(&self) -> Arc<dyn Forwarder> {
        self.route(PartitionId::FIRST)
    }

    /// Returns the interface to the other instances that hold the first partition.
    pub fn first_peers(&self) -> Arc<dyn Peers> {
        self.route(PartitionId::FIRST)
    }

    pub(crate) fn route(&self, partition: PartitionId) -> Arc<Route> {
        Arc::new(Route {
            instance: self.clone(),
            partition,
        })
    }
}

impl Partitions for Instance {
    fn forwarder(&self, partition: PartitionId) -> Arc<dyn Forwarder> {
        self.route(partition)
    }

    fn avoided(&self) -> Vec<PartitionId> {
        self.unsuitable()
    }

    fn outage(&self, partition: PartitionId) -> Option<String> {
        Some(self.cause_of_outage(partition))
    }
}
