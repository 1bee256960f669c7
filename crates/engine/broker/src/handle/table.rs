//! The table of a process's partitions, which all clones of a broker handle share.

mod pending_notes;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use types::PartitionId;

use self::pending_notes::PendingNotes;
use crate::partition::{BrokerOptions, Driver, Resources};
use crate::protocol::Partitions;

pub(super) type Drivers = BTreeMap<PartitionId, Arc<Driver>>;

/// The partitions of a process.
pub(super) struct Table {
    pub(super) resources: Arc<Resources>,
    /// The first partition, which is always held and needs no lock.
    pub(super) first: Arc<Driver>,
    /// The other partitions. A partition that failed to open stays here, marked as released, until it is held again.
    others: watch::Sender<Drivers>,
    /// The connection to the owners of all partitions.
    pub(super) connected: OnceLock<Arc<dyn Partitions>>,
    are_keys_stale: AtomicBool,
    /// The audit notes about clients' calls that are not written yet.
    pub(super) notes: PendingNotes,
}

impl Table {
    pub(super) fn new(options: BrokerOptions) -> Self {
        let resources = Resources::new(options.budget, &options.meters, options.encryption.clone());
        Self {
            first: Driver::new(PartitionId::FIRST, resources.clone(), options),
            resources,
            others: watch::Sender::default(),
            connected: OnceLock::new(),
            are_keys_stale: AtomicBool::new(false),
            notes: PendingNotes::default(),
        }
    }

    /// Returns the driver of partition `id`, or `None` if that partition does not run in this process.
    pub(super) fn driver(&self, id: PartitionId) -> Option<Arc<Driver>> {
        if id == PartitionId::FIRST {
            return Some(self.first.clone());
        }
        self.others.borrow().get(&id).filter(is_held).cloned()
    }

    /// Returns the drivers of all partitions that run in this process, ordered by id.
    pub(super) fn drivers(&self) -> Vec<Arc<Driver>> {
        let others = self.others.borrow();
        let held = others.values().filter(is_held);
        std::iter::once(&self.first).chain(held).cloned().collect()
    }

    pub(super) fn add(&self, driver: &Arc<Driver>) -> io::Result<()> {
        let id = driver.handle().id();
        let mut refusal = None;
        self.others.send_if_modified(|others| {
            if id == PartitionId::FIRST || others.get(&id).filter(is_held).is_some() {
                refusal = Some("is held already");
            } else if self.first.handle().inbox().is_closed() {
                // Checked under the lock: `Broker::stop` closes the first partition before listing the others, so no
                // partition is missed.
                refusal = Some("cannot be held, as the server is stopping");
            } else {
                others.insert(id, driver.clone());
            }
            refusal.is_none()
        });

        refusal.map_or(Ok(()), |why| {
            Err(io::Error::other(format!("partition {id} {why}")))
        })
    }

    pub(super) fn remove(&self, id: PartitionId) -> Option<Arc<Driver>> {
        let mut removed = None;
        self.others.send_modify(|others| removed = others.remove(&id));
        removed
    }

    pub(super) fn watch_others(&self) -> watch::Receiver<Drivers> {
        self.others.subscribe()
    }

    pub(super) fn set_keys_stale(&self, is_stale: bool) {
        self.are_keys_stale.store(is_stale, Ordering::Relaxed);
    }

    pub(super) fn are_keys_stale(&self) -> bool {
        self.are_keys_stale.load(Ordering::Relaxed)
    }
}

fn is_held(driver: &&Arc<Driver>) -> bool {
    !driver.handle().is_released()
}
