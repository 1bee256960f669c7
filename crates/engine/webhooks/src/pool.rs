//! The idle connections that later requests can reuse.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use types::TenantId;

use crate::connection::Connection;

/// Time after which an idle connection is closed. It is below the keep-alive timeouts of common servers, so that few
/// requests meet a connection that the server is just closing.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Time for which a new connection may wait for its first response before other connections to its origin are closed.
/// Some servers serve one connection at a time, and would otherwise never get to the new one.
const STARVATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Time for which no connection to an origin is reused after one of them got out of step.
const DISTRUST: Duration = Duration::from_secs(600);

/// The destination of a connection. Accounts never share a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) account: TenantId,
    pub(crate) is_tls: bool,
    pub(crate) host: Box<str>,
    pub(crate) port: u16,
}

#[derive(Clone)]
pub(crate) struct Pool(Arc<Mutex<State>>);

struct State {
    /// Maximum number of connections, idle or in use, because each needs a file descriptor.
    connections_max: usize,
    /// The idle connections, each with the time of its last use, oldest first.
    idle: VecDeque<(Origin, Instant, Connection)>,
    /// Number of requests in flight.
    requests: usize,
    /// The requests in flight on new connections, each with its start time.
    on_new_connections: Vec<(Origin, Instant)>,
    /// The origins whose connections are not reused, each with the end of that time, oldest first.
    distrusted: VecDeque<(Origin, Instant)>,
    has_closing_task: bool,
}

/// The record of one request in flight, which counts as a connection until it is dropped.
pub(crate) struct Checkout<'a> {
    pool: &'a Pool,
    origin: Origin,
    /// The time at which the request began to open a new connection.
    connecting_since: Option<Instant>,
}

impl Pool {
    pub(crate) fn new(connections_max: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            connections_max,
            idle: VecDeque::new(),
            requests: 0,
            on_new_connections: Vec::new(),
            distrusted: VecDeque::new(),
            has_closing_task: false,
        })))
    }

    /// Registers a request, and returns the most recently used idle connection to its origin, if there is one.
    pub(crate) fn check_out(&self, origin: Origin) -> (Checkout<'_>, Option<Connection>) {
        let mut state = self.0.lock();
        let position = state.idle.iter().rposition(|(idle, ..)| *idle == origin);
        let idle = position.and_then(|position| state.idle.remove(position));

        state.requests += 1;
        if state.requests + state.idle.len() > state.connections_max {
            state.idle.pop_front();
        }

        let checkout = Checkout {
            pool: self,
            origin,
            connecting_since: None,
        };
        (checkout, idle.map(|(.., connection)| connection))
    }

    /// Closes connections as they reach [`IDLE_TIMEOUT`], until none is idle.
    async fn close_idle(self) {
        while let Some(next) = self.close_expired() {
            sleep_until(next).await;
        }
    }

    /// Closes the connections that have been idle for too long, and returns the time at which the next one will be.
    fn close_expired(&self) -> Option<Instant> {
        let mut state = self.0.lock();
        state.idle.retain(|(_, since, _)| since.elapsed() < IDLE_TIMEOUT);
        state.has_closing_task = !state.idle.is_empty();
        state.idle.front().map(|(_, since, _)| *since + IDLE_TIMEOUT)
    }
}

impl Checkout<'_> {
    /// Records that the request opens a new connection.
    pub(crate) fn record_connecting(&mut self) {
        let now = Instant::now();
        self.connecting_since = Some(now);
        self.pool
            .0
            .lock()
            .on_new_connections
            .push((self.origin.clone(), now));
    }

    /// Stops reusing the connections to the origin, because its server does not keep requests and responses apart.
    pub(crate) fn distrust(&self) {
        let mut state = self.pool.0.lock();
        state.idle.retain(|(origin, ..)| *origin != self.origin);

        state.distrusted.retain(|(origin, _)| *origin != self.origin);
        if state.distrusted.len() >= state.connections_max {
            state.distrusted.pop_front();
        }
        state
            .distrusted
            .push_back((self.origin.clone(), Instant::now() + DISTRUST));
    }

    /// Returns whether the connections to the origin may be reused.
    pub(crate) fn is_trusted(&self) -> bool {
        let state = self.pool.0.lock();
        let mut distrusted = state.distrusted.iter();
        !distrusted.any(|(origin, until)| *origin == self.origin && *until > Instant::now())
    }

    /// Ends the request, and keeps its connection for a later request if that is possible.
    pub(crate) fn check_in(self, mut connection: Connection) {
        let is_reusable = connection.is_reusable() && self.is_trusted();
        if connection.is_out_of_step() {
            self.distrust();
        }
        if !is_reusable {
            return;
        }

        let pool = self.pool;
        let origin = self.origin.clone();
        drop(self);

        let mut state = pool.0.lock();
        let mut waiting = state.on_new_connections.iter();
        if waiting.any(|(other, since)| *other == origin && since.elapsed() >= STARVATION_TIMEOUT) {
            return;
        }

        state.idle.push_back((origin, Instant::now(), connection));
        if !std::mem::replace(&mut state.has_closing_task, true) {
            tokio::spawn(pool.clone().close_idle());
        }
    }
}

impl Drop for Checkout<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.0.lock();
        state.requests -= 1;

        let is_own = |(origin, since): &(Origin, Instant)| {
            Some(*since) == self.connecting_since && *origin == self.origin
        };
        if let Some(position) = state.on_new_connections.iter().position(is_own) {
            state.on_new_connections.swap_remove(position);
        }
    }
}
