//! Deployment-wide state from the first partition, published for the reactors and the other commit threads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use queue_core::{MovePhase, Partition, PartitionEntry, Placement, Tenants};
use tokio::sync::watch;
use types::{PartitionId, TenantId};

/// The placement table (the map from accounts to partitions), the accounts and the keys that sign topic messages, as
/// this node has applied them.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    is_partitioned: AtomicBool,
    /// Whether Redis has logs that are about to be added to the placement table.
    awaits_logs: AtomicBool,
    /// Whether the placement table has partitions whose accounts are not known yet.
    is_attaching: AtomicBool,
    placement: watch::Sender<Arc<Placement>>,
    /// Accounts in an unfinished move whose placement already points to the new partition.
    switched: RwLock<BTreeSet<TenantId>>,
    accounts: RwLock<Arc<Tenants>>,
    signing_keys: RwLock<Arc<[Box<[u8]>]>>,
    /// Signal for topic changes in any partition, and for account moves, which change the topics that a partition
    /// lists.
    topic_changes: watch::Sender<()>,
}

impl Directory {
    /// Updates the directory from the first partition's state.
    pub(super) fn follow(&self, first: &Partition) {
        let operations = first.operations();
        *self.accounts.write() = operations.tenants.clone();
        self.follow_signing_keys(first);

        let before = self.placement();
        let now = &operations.placement;
        if Arc::ptr_eq(&before, now) {
            return;
        }

        let switched = now.moves.values().filter(|one| one.phase == MovePhase::Switched);
        *self.switched.write() = switched.map(|one| one.account).collect();
        let is_attaching = now.partitions.values().any(PartitionEntry::is_attaching);
        self.is_attaching.store(is_attaching, Ordering::Release);

        // Set the flag first, so that a task woken by the new table sees the flag.
        self.is_partitioned.store(now.count() > 1, Ordering::Release);
        self.placement.send_replace(now.clone());
        if before.epoch != now.epoch {
            self.topic_changes.send_replace(());
        }
    }

    pub(super) fn follow_signing_keys(&self, first: &Partition) {
        if *self.signing_keys() != *first.signing_keys() {
            *self.signing_keys.write() = first.signing_keys().into();
        }
    }

    pub(crate) fn is_partitioned(&self) -> bool {
        self.is_partitioned.load(Ordering::Acquire)
    }

    pub(crate) fn set_awaits_logs(&self, awaits_logs: bool) {
        self.awaits_logs.store(awaits_logs, Ordering::Release);
    }

    pub(crate) fn lacks_partitions(&self) -> bool {
        self.awaits_logs.load(Ordering::Acquire) || self.is_attaching.load(Ordering::Acquire)
    }

    pub(crate) fn placement(&self) -> Arc<Placement> {
        self.placement.borrow().clone()
    }

    /// Waits until the placement table differs from `seen`.
    pub(crate) async fn placement_changed(&self, seen: &Arc<Placement>) {
        // Subscribe before checking, so that no change is missed in between.
        let mut changes = self.placement.subscribe();
        while Arc::ptr_eq(&self.placement(), seen) && changes.changed().await.is_ok() {}
    }

    pub(crate) fn home(&self, account: TenantId) -> PartitionId {
        if self.is_partitioned() {
            self.placement.borrow().home(account)
        } else {
            PartitionId::FIRST
        }
    }

    /// Returns whether an account is in an unfinished move whose placement already points to the new partition.
    pub(crate) fn has_switched(&self, account: TenantId) -> bool {
        let switched = self.switched.read();
        switched.contains(&account)
    }

    pub(super) fn accounts(&self) -> Arc<Tenants> {
        self.accounts.read().clone()
    }

    pub(super) fn signing_keys(&self) -> Arc<[Box<[u8]>]> {
        self.signing_keys.read().clone()
    }

    pub(super) const fn topic_changes(&self) -> &watch::Sender<()> {
        &self.topic_changes
    }
}
