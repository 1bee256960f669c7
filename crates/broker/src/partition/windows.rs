//! How much each account has on a link: requests that the leader has not answered yet, and answers that it has not sent yet.
//!
//! All accounts share one link, which serves in order and on the threads of Raft. What exceeds an account's window waits here, so neither
//! the others nor a heartbeat wait behind it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use queue_core::Command;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use types::{NodeId, TenantId};

use crate::protocol::request::{Request, Taken};

const WINDOW_BYTES: usize = 8 << 20;
/// What a request counts as beside its bytes, and each further message in it: the answer about a job can be this long.
const ITEM_BYTES: usize = 4 << 10;

/// An account, and the node that its answers go to. A slow node must not hold up the answers for another.
type Key = (TenantId, Option<NodeId>);

#[derive(Debug, Default)]
pub(crate) struct Windows(Mutex<HashMap<Key, Weak<Semaphore>>>);

impl Windows {
    /// Waits until a request fits into its account's window, which it takes up until the result is dropped.
    pub(crate) async fn enter(&self, request: &Request) -> Option<OwnedSemaphorePermit> {
        let mut items = 1;
        if let Request::Write(write) = request
            && let Command::Enqueue { entries, .. } = &write.command
        {
            items = entries.len();
        }
        self.take((request.tenant()?, None), request.weight() + items * ITEM_BYTES)
            .await
    }

    /// Does the same for the answer that carries these messages to a node.
    pub(crate) async fn enter_answer(
        &self,
        tenant: TenantId,
        node: Option<NodeId>,
        taken: &[Taken],
    ) -> Option<OwnedSemaphorePermit> {
        let bytes = taken
            .iter()
            .map(|taken| taken.delivery.content_bytes as usize + ITEM_BYTES);
        self.take((tenant, node), bytes.sum()).await
    }

    /// Waits until the account's whole window is free, and takes it.
    pub(crate) async fn enter_alone(&self, tenant: TenantId) -> Option<OwnedSemaphorePermit> {
        self.take((tenant, None), WINDOW_BYTES).await
    }

    async fn take(&self, key: Key, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.of(key)
            .acquire_many_owned(bytes.min(WINDOW_BYTES) as u32)
            .await
            .ok()
    }

    fn of(&self, key: Key) -> Arc<Semaphore> {
        let mut windows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        windows.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let window = Arc::new(Semaphore::new(WINDOW_BYTES));
            windows.retain(|_, window| window.strong_count() > 0);
            windows.insert(key, Arc::downgrade(&window));
            window
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;
    use crate::protocol::request::Read;

    #[test]
    fn operators_read_how_large_a_window_is() {
        let row = format!("| {} MiB each way for one account |", WINDOW_BYTES >> 20);
        assert!(include_str!("../../../../docs/operations/tenants.md").contains(&row));
    }

    #[test]
    fn a_full_window_holds_up_only_its_account() {
        let windows = Windows::default();
        let enter = |tenant: &str| {
            let (tenant, prefix) = (tenant.parse().unwrap(), String::new());
            let request = Request::Read(Read::ListQueues {
                tenant,
                prefix,
                after: None,
                max: 0,
            });
            pin!(windows.enter(&request)).poll(&mut Context::from_waker(Waker::noop()))
        };
        let mut held = Vec::from_iter((0..WINDOW_BYTES / ITEM_BYTES).map(|_| enter("000000000001")));
        assert!(enter("000000000001").is_pending() && enter("000000000002").is_ready());
        held.pop();
        assert!(enter("000000000001").is_ready());
    }
}
