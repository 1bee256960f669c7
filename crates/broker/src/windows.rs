//! How much each account has forwarded to the leader without an answer yet.
//!
//! All accounts share one link, which serves in order. What exceeds an account's window waits here, so the others do not wait behind it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use queue_core::Command;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use types::TenantId;

use crate::request::Request;

const WINDOW_BYTES: usize = 8 << 20;
/// What a request counts as beside its bytes, and each further message in it: the answer about a job can be this long.
const ITEM_BYTES: usize = 4 << 10;

#[derive(Debug, Default)]
pub(crate) struct Windows(Mutex<HashMap<TenantId, Weak<Semaphore>>>);

impl Windows {
    /// Waits until a request fits into its account's window, which it takes up until the result is dropped.
    pub(crate) async fn enter(&self, request: &Request) -> Option<OwnedSemaphorePermit> {
        let mut items = 1;
        if let Request::Write(write) = request
            && let Command::Enqueue { entries, .. } = &write.command
        {
            items = entries.len();
        }
        let bytes = (request.weight() + items * ITEM_BYTES).min(WINDOW_BYTES);
        self.of(request.tenant()?)
            .acquire_many_owned(bytes as u32)
            .await
            .ok()
    }

    /// Waits until the account's whole window is free, and takes it.
    pub(crate) async fn enter_alone(&self, tenant: TenantId) -> Option<OwnedSemaphorePermit> {
        self.of(tenant).acquire_many_owned(WINDOW_BYTES as u32).await.ok()
    }

    fn of(&self, tenant: TenantId) -> Arc<Semaphore> {
        let mut windows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        windows.get(&tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            let window = Arc::new(Semaphore::new(WINDOW_BYTES));
            windows.retain(|_, window| window.strong_count() > 0);
            windows.insert(tenant, Arc::downgrade(&window));
            window
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;
    use crate::request::Read;

    #[test]
    fn a_full_window_holds_up_only_its_account() {
        let windows = Windows::default();
        let enter = |tenant: &str| {
            let (tenant, prefix) = (tenant.parse().unwrap(), String::new());
            let request = Request::Read(Read::ListQueues {
                tenant,
                prefix,
                after: None,
                max: 1,
            });
            pin!(windows.enter(&request)).poll(&mut Context::from_waker(Waker::noop()))
        };
        let mut held = Vec::from_iter((0..WINDOW_BYTES / ITEM_BYTES).map(|_| enter("000000000001")));
        assert!(enter("000000000001").is_pending() && enter("000000000002").is_ready());
        held.pop();
        assert!(enter("000000000001").is_ready());
    }
}
