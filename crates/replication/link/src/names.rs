//! A cache of resolved host names, so that links survive a DNS outage.
//!
//! Each dial resolves its name again in the background. The dial uses the result if it arrives promptly, and the cached
//! endpoints otherwise. A stale endpoint is safe, because the handshake checks the peer's identity.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use crate::condition::Condition;
use crate::network::Network;

/// Time that a dial waits for a lookup before it uses the cached endpoints.
const LOOKUP_WAIT: Duration = Duration::from_millis(200);
/// Time after which a lookup is treated as failed and another may start. A late result is still used.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);
/// Time after which a lookup is abandoned. Each lookup holds a thread of the system's resolver.
const LOOKUP_MAX: Duration = Duration::from_secs(40);
/// Maximum number of cached names.
const NAMES_MAX: usize = 1_024;
/// Maximum number of endpoints that are tried for one name.
const ENDPOINTS_MAX: usize = 8;

/// The DNS cache for host names that this node dialled or that peers announced, keyed by `host:port`.
#[derive(Debug, Default)]
pub(crate) struct Names(Mutex<BTreeMap<String, Arc<Name>>>);

#[derive(Debug, Default)]
pub(crate) struct Name(Condition<State>);

#[derive(Debug, Default)]
struct State {
    /// The most recently resolved endpoints. The endpoint that last worked comes first.
    endpoints: Vec<String>,
    /// Start time of the lookup that found `endpoints`, or `None` if they are only a guess.
    found_by: Option<Instant>,
    /// Start time of the latest lookup, while that lookup is in progress.
    looking_since: Option<Instant>,
    /// The error of the most recently finished lookup, if it failed.
    failure: Option<String>,
}

impl Names {
    /// Returns the cache entry for an address, or `None` for an IP address, which needs no lookup.
    pub(crate) fn entry(&self, address: &str) -> Option<Arc<Name>> {
        if address.parse::<SocketAddr>().is_ok() {
            return None;
        }
        let mut names = self.0.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(address) {
            names.pop_first();
        }
        Some(names.entry(address.to_owned()).or_default().clone())
    }

    /// Uses `from`, the IP address from which a member dialled, as the endpoint of the member's advertised `address`
    /// until a lookup succeeds. A process that started during a DNS outage has no other route to the member.
    pub(crate) fn guess(&self, address: &str, from: IpAddr) {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let (Some(port), Some(name)) = (port, self.entry(address)) else {
            return;
        };
        name.0.change(|state| {
            if state.found_by.is_none() {
                state.endpoints = vec![SocketAddr::new(from.to_canonical(), port).to_string()];
            }
        });
    }
}

impl Name {
    /// Returns a lookup to run in the background, or `None` if a lookup is in progress and not yet overdue.
    pub(crate) fn look_up(
        self: &Arc<Self>,
        network: &Arc<dyn Network>,
        address: &str,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let began = Instant::now();
        let is_due = self.0.change(|state| {
            let is_due = state
                .looking_since
                .is_none_or(|since| began >= since + OVERDUE_AFTER);
            if is_due {
                state.looking_since = Some(began);
            }
            is_due
        });

        let name = self.clone();
        let network = network.clone();
        let address = address.to_owned();
        is_due.then_some(async move {
            let found = timeout(LOOKUP_MAX, network.resolve(&address)).await;
            let found = found.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            name.0.change(|state| state.looked_up(began, found));
        })
    }

    /// Waits for the current lookup (only briefly if endpoints are cached), and returns the endpoints in the order to
    /// try them.
    pub(crate) async fn endpoints(&self) -> Vec<String> {
        if let Some(since) = self.0.inspect(|state| state.looking_since) {
            let has_ended = |state: &State| state.looking_since.is_none();
            let prompt = self.0.wait(|state| has_ended(state).then_some(()));
            if timeout_at(since + LOOKUP_WAIT, prompt).await.is_err() {
                let any = |state: &State| (has_ended(state) || !state.endpoints.is_empty()).then_some(());
                // A timeout needs no handling, because the empty list of endpoints signals the failure.
                let _answered = timeout_at(since + OVERDUE_AFTER, self.0.wait(any)).await;
            }
        }
        self.0.inspect(|state| state.endpoints.clone())
    }

    /// Returns the reason that the name currently fails to resolve, if any.
    pub(crate) fn failure(&self) -> Option<String> {
        self.0.inspect(|state| match state.looking_since {
            Some(since) if state.failure.is_none() && since.elapsed() >= LOOKUP_WAIT => {
                Some("the name service has not answered".to_owned())
            }
            Some(_) | None => state.failure.clone(),
        })
    }

    /// Records that a dial to this endpoint succeeded, so that the endpoint is tried first.
    pub(crate) fn worked(&self, endpoint: &str) {
        self.0
            .change(|state| state.endpoints.sort_by_key(|other| other != endpoint));
    }
}

impl State {
    fn looked_up(&mut self, began: Instant, found: io::Result<Vec<String>>) {
        if self.looking_since == Some(began) {
            self.looking_since = None;
        }

        if self.found_by.is_some_and(|later| later > began) {
            return;
        }

        match found {
            Ok(found) if found.is_empty() => self.failure = Some("the name has no address".to_owned()),
            Ok(mut found) => {
                found.sort_by_key(|endpoint| Some(endpoint) != self.endpoints.first());
                found.truncate(ENDPOINTS_MAX);
                self.endpoints = found;
                self.found_by = Some(began);
                self.failure = None;
            }
            Err(error) => self.failure = Some(error.to_string()),
        }
    }
}
