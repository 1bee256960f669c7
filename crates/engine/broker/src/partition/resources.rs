//! The process-wide resources that all partitions share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use admission::{Meters, Permit, Pool, Resource};
use tokio::sync::Notify;
use turns::Turns;
use types::{NodeId, TenantId};

use crate::capacity::Totals;
use crate::encryption::{Encryption, Keyring};
use crate::partition::contents_pool::{BudgetLimits, ContentsPool};
use crate::partition::directory::Directory;
use crate::partition::drain::Drain;
use crate::partition::rights::{RightChanges, Rounds};
use crate::partition::taps::Taps;
use crate::protocol::BrokerError;

/// Maximum number of bytes that one account may have on the link to another node, in each direction.
const WINDOW_BYTES: usize = 8 << 20;
/// Fixed cost, in bytes, charged to a flow-control window for each request or message, in addition to its length. The
/// cost covers a response about a job, which can be this long.
const ITEM_BYTES: usize = 4 << 10;

/// The key of a flow-control window, which limits an account's bytes in transit between nodes. The key is an account,
/// plus the destination node for responses or `None` for requests. Each node has its own window, so that a slow node
/// does not delay responses to other nodes.
pub(crate) type Window = (TenantId, Option<NodeId>);

/// The resources that the accounts of all partitions share. Each field does its own locking.
#[derive(Debug)]
pub(crate) struct Resources {
    pub(crate) contents: Arc<ContentsPool>,
    windows: Pool<Window>,
    /// Permits for calls that describe many queues. Each account has one permit.
    pub(crate) listings: Pool,
    pub(crate) keyring: Arc<Keyring>,
    pub(crate) taps: Taps,
    /// Fair queue that lets one full scan of a partition's messages run at a time.
    pub(crate) scans: Turns,
    pub(crate) directory: Arc<Directory>,
    /// Totals of the data that the accounts of all partitions store.
    pub(crate) totals: Arc<Totals>,
    pub(crate) right_changes: Arc<RightChanges>,
    /// Coalesces the requests to catch up with the first partition, which are made before a caller is denied access.
    pub(crate) catch_ups: Rounds<Result<(), BrokerError>>,
    pub(crate) drain: Drain,
    /// Signal that a partition has stopped, cleanly or not, without having been released.
    pub(crate) ended: Notify,
    /// Total time by which tests have advanced the clock through this node.
    pub(crate) advanced_millis: AtomicU64,
}

impl Resources {
    pub(crate) fn new(budget: BudgetLimits, meters: &Meters, encryption: Encryption) -> Arc<Self> {
        let windows = Resource::LinkWindows;
        Arc::new(Self {
            contents: Arc::new(ContentsPool::new(budget, meters)),
            windows: Pool::new(windows, windows.rule(WINDOW_BYTES as u64), meters),
            // Use throwaway meters, because this pool borrows the `LinkWindows` resource kind and must not affect that
            // resource's metrics.
            listings: Pool::new(windows, windows.rule(1), &Meters::default()),
            keyring: Arc::new(Keyring::new(encryption)),
            taps: Taps::new(budget.bytes_max),
            scans: Turns::new(1),
            directory: Arc::default(),
            totals: Arc::default(),
            right_changes: Arc::default(),
            catch_ups: Rounds::default(),
            drain: Drain::default(),
            ended: Notify::new(),
            advanced_millis: AtomicU64::new(0),
        })
    }

    /// Waits until `items` items and `bytes` bytes fit into a window.
    ///
    /// All accounts share one link, which sends in order and on Raft's threads. The window bounds how long another
    /// account or a heartbeat has to wait.
    pub(crate) async fn enter_window(&self, window: Window, items: usize, bytes: usize) -> Permit<Window> {
        let bytes = WINDOW_BYTES.min(bytes + items * ITEM_BYTES);
        self.windows.acquire(window, bytes as u64).await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn the_manual_states_the_size_of_a_window() {
        let limit = format!("{} MiB each way", WINDOW_BYTES >> 20);
        assert!(include_str!("../../../../../docs/reference/resources.md").contains(&limit));
    }

    #[test]
    fn a_full_window_holds_up_only_its_account() {
        let resources = Resources::new(BudgetLimits::default(), &Meters::default(), Encryption::default());
        let enter = |tenant: &str| {
            resources
                .enter_window((tenant.parse().unwrap(), None), 1, 0)
                .now_or_never()
        };
        let mut held: Vec<_> = std::iter::from_fn(|| enter("000000000001")).collect();
        assert_eq!(held.len(), WINDOW_BYTES / ITEM_BYTES);
        assert!(enter("000000000002").is_some());
        held.pop();
        assert!(enter("000000000001").is_some());
    }
}
