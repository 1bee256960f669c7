//! Cache of snapshots of all jobs in a partition, used to list and count jobs. Callers share large snapshots. Only one
//! read runs at a time, and accounts take turns.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use broker::{Broker, BrokerError};
use job_core::JobsSnapshot;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use turns::{Turns, aside};
use types::{PartitionId, TenantId};

/// Time for which a snapshot is shared between callers.
const SHARE_DURATION: Duration = Duration::from_secs(1);
/// Minimum number of rows for a snapshot to be shared. A smaller snapshot costs the partition's owner almost nothing,
/// so each caller gets a fresh snapshot.
const SHARED_ROWS_MIN: usize = 10_000;

/// Cache that takes snapshots of jobs and shares them between callers.
#[derive(Debug)]
pub(crate) struct SnapshotCache {
    turns: Turns,
    /// The shared snapshots. The references are weak, because an old snapshot would keep alive every row that has
    /// changed since.
    shared: Mutex<BTreeMap<Source, Weak<JobsSnapshot>>>,
}

/// Cache key: a partition, and the epoch (version) of the table that assigns accounts to partitions. The epoch is
/// needed because a snapshot taken before an account moved into the partition lacks that account's jobs.
type Source = (PartitionId, u64);

fn source(home: &Broker) -> Source {
    (home.partition_id(), home.placement().epoch)
}

impl SnapshotCache {
    pub(crate) fn new() -> Self {
        Self {
            turns: Turns::new(1),
            shared: Mutex::default(),
        }
    }

    /// Calls `read` on a snapshot that is at most one second old.
    pub(crate) async fn read<T>(
        &self,
        broker: &Broker,
        account: TenantId,
        read: impl FnOnce(&JobsSnapshot) -> T,
    ) -> Result<T, BrokerError> {
        let _turn = self.turns.next(account.as_u64()).await;
        let home = broker.for_account(account)?;

        let shared = self.shared.lock().get(&source(&home)).and_then(Weak::upgrade);
        let snapshot = match shared {
            Some(snapshot) => snapshot,
            None => self.take(&home).await?,
        };

        Ok(aside(move || read(&snapshot)))
    }

    /// Takes a fresh snapshot, and calls `read` on that snapshot.
    pub(crate) async fn read_current<T>(
        &self,
        broker: &Broker,
        account: TenantId,
        read: impl FnOnce(&JobsSnapshot) -> T,
    ) -> Result<T, BrokerError> {
        let _turn = self.turns.next(account.as_u64()).await;
        let snapshot = self.take(&broker.for_account(account)?).await?;
        Ok(aside(move || read(&snapshot)))
    }

    async fn take(&self, home: &Broker) -> Result<Arc<JobsSnapshot>, BrokerError> {
        let until = Instant::now() + SHARE_DURATION;
        let source = source(home);
        let snapshot = home.jobs_snapshot().await?;

        if snapshot.rows() >= SHARED_ROWS_MIN {
            let mut shared = self.shared.lock();
            shared.retain(|_, snapshot| snapshot.strong_count() > 0);
            shared.insert(source, Arc::downgrade(&snapshot));

            let kept = Arc::clone(&snapshot);
            tokio::spawn(async move {
                sleep_until(until).await;
                drop(kept);
            });
        }

        Ok(snapshot)
    }
}
