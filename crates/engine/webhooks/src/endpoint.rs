//! The state that all webhooks of an account with the same URL share: the concurrency limit, and the pause that the
//! endpoint has requested with `Retry-After`.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use types::Timestamp;

use crate::account::{Account, Priority, Slot};
use crate::concurrency::{Concurrency, Response};

#[derive(Debug)]
pub(crate) struct Endpoint {
    account: Arc<Account>,
    state: Mutex<State>,
    /// The queue of the webhooks that wait for a permit, which makes them take turns.
    turn: tokio::sync::Mutex<()>,
    released: Notify,
}

#[derive(Debug, Default)]
struct State {
    concurrency: Concurrency,
    /// Number of permits that exist.
    permits: u32,
    /// Number of requests in flight.
    requests: u32,
    /// The end of the pause that the endpoint has requested, by the state clock.
    held_until: Timestamp,
}

/// The right to send one request to an endpoint.
#[derive(Debug)]
pub(crate) struct EndpointPermit {
    endpoint: Arc<Endpoint>,
    /// Number of requests in flight when this permit's request started, including itself; 0 before the start.
    position: u32,
}

impl Endpoint {
    pub(crate) fn new(account: Arc<Account>) -> Self {
        Self {
            account,
            state: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            released: Notify::new(),
        }
    }

    /// Waits until the endpoint and its account both have capacity for another request.
    pub(crate) async fn acquire(self: &Arc<Self>) -> (EndpointPermit, Slot) {
        let _turn = self.turn.lock().await;

        loop {
            // Create the future first, so that it sees a release that happens during the checks.
            let released = self.released.notified();

            match self.next_priority() {
                None => {}
                // Do not queue for an additional slot: once the other requests end, the next one has a higher priority.
                Some(Priority::Additional) => {
                    if let Some(slot) = self.account.try_slot(Priority::Additional) {
                        return (self.permit(), slot);
                    }
                }
                Some(priority) => {
                    let slot = self.account.slot(priority).await;
                    return (self.permit(), slot);
                }
            }

            released.await;
        }
    }

    /// Works like [`Self::acquire`], but returns `None` instead of waiting.
    pub(crate) fn try_acquire(self: &Arc<Self>) -> Option<(EndpointPermit, Slot)> {
        let _turn = self.turn.try_lock().ok()?;
        let slot = self.account.try_slot(self.next_priority()?)?;
        Some((self.permit(), slot))
    }

    /// Pauses all requests to the endpoint until `until`.
    pub(crate) fn hold(&self, until: Timestamp) {
        let mut state = self.state.lock();
        state.held_until = state.held_until.max(until);
    }

    /// Returns the remaining time of the pause that the endpoint has requested.
    pub(crate) fn wait(&self, now: Timestamp) -> Duration {
        self.state.lock().held_until.since(now)
    }

    /// Returns the priority of the next request, or `None` if the endpoint is at its limit.
    fn next_priority(&self) -> Option<Priority> {
        let state = self.state.lock();
        if state.permits >= state.concurrency.limit() {
            None
        } else if state.permits > 0 {
            Some(Priority::Additional)
        } else if state.concurrency.has_timed_out() {
            Some(Priority::AfterTimeout)
        } else {
            Some(Priority::First)
        }
    }

    fn permit(self: &Arc<Self>) -> EndpointPermit {
        self.state.lock().permits += 1;
        EndpointPermit {
            endpoint: self.clone(),
            position: 0,
        }
    }
}

impl EndpointPermit {
    /// Records that the request is being sent.
    pub(crate) fn start(&mut self) {
        let mut state = self.endpoint.state.lock();
        state.requests += 1;
        self.position = state.requests;
    }

    /// Reports the result of the request to the endpoint's controller, and releases the permit.
    pub(crate) fn finish(self, response: Response) {
        let mut state = self.endpoint.state.lock();
        let in_use = state.permits;
        state.concurrency.record(response, self.position, in_use);
    }
}

impl Drop for EndpointPermit {
    fn drop(&mut self) {
        let mut state = self.endpoint.state.lock();
        state.permits -= 1;
        state.requests -= u32::from(self.position > 0);
        drop(state);

        self.endpoint.released.notify_waiters();
    }
}
