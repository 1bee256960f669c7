//! An instance's view of its Sentinels or its Redis Cluster, refreshed by a background thread and shared by all logs of
//! the instance.
//!
//! Each query runs on its own thread, so an unresponsive server does not delay the other responses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tracing::info;

use crate::contract::options::{Machine, OsMachine};
use crate::contract::store::{StoreError, Witnesses};
use crate::protocol::dialer::{CONNECT_TIMEOUT, Dialer, Endpoint, ServerConnection};
use crate::topology::map::Map;
use crate::topology::view::{Site, View, foreign};
use crate::topology::{cluster, sentinel};

/// Interval at which Sentinels or Cluster nodes are polled. After a planned failover, the old primary keeps accepting
/// writes for several seconds.
const REFRESH_EVERY: Duration = Duration::from_millis(500);
/// Number of Cluster nodes polled at each refresh, and the minimum interval between polls of one node.
const ROTATION: (usize, Duration) = (2, Duration::from_secs(2));
/// Maximum age of the responses used to route a new connection. Reusing responses limits the queries when many logs
/// reconnect.
const FRESH_FOR: Duration = Duration::from_millis(200);
/// Timeout for the first responses, including connecting, TLS and the login.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a rejected request for the group's member list is retried. Each rejection appears in the ACL log.
const LIST_AGAIN_AFTER: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Topology {
    pub(crate) dialer: Dialer,
    state: Mutex<State>,
    answered: Condvar,
}

#[derive(Debug)]
struct State {
    view: View,
    /// The addresses with a query in flight.
    asking: BTreeSet<String>,
    idle: BTreeMap<String, ServerConnection>,
    /// The addresses that did not list their members, each with the time of the next attempt.
    unlisted: BTreeMap<String, Duration>,
    /// The hash tags of the logs that this instance has opened.
    tags: BTreeSet<u32>,
    /// The log connections to close if their primary is replaced, each with its hash slot and server address.
    watched: Vec<(u16, String, Weak<TcpStream>)>,
    /// The primary that Sentinel named last.
    named: String,
}

impl Topology {
    /// Creates the topology and starts its refresh thread, which ends when the topology is dropped.
    pub(crate) fn start(endpoint: Endpoint) -> io::Result<Arc<Self>> {
        let state = State {
            view: View::new(endpoint.hosts.clone(), endpoint.sentinel.is_some()),
            asking: BTreeSet::new(),
            idle: BTreeMap::new(),
            unlisted: BTreeMap::new(),
            tags: BTreeSet::new(),
            watched: Vec::new(),
            named: String::new(),
        };
        let topology = Arc::new(Self {
            dialer: Dialer::new(endpoint),
            state: Mutex::new(state),
            answered: Condvar::new(),
        });

        let weak = Arc::downgrade(&topology);
        thread::Builder::new()
            .name("topology".to_owned())
            .spawn(move || {
                while weak.upgrade().inspect(Self::refresh).is_some() {
                    thread::sleep(REFRESH_EVERY);
                }
            })?;
        Ok(topology)
    }

    pub(crate) fn is_sentinel(&self) -> bool {
        self.dialer.endpoint.sentinel.is_some()
    }

    pub(crate) fn is_cluster(&self) -> bool {
        !self.is_sentinel() && self.state.lock().view.has_group()
    }

    /// Returns the address to connect to for a log, or `None` if the URL names standalone servers.
    pub(crate) fn entrance(self: &Arc<Self>, tag: u32, slot: u16) -> Result<Option<String>, StoreError> {
        self.state.lock().tags.insert(tag);
        let state = self.consult(FRESH_FOR, |view, since| {
            view.is_plain() || view.is_informed(slot, since)
        });
        let entrance = (!state.view.is_plain()).then(|| state.view.entrance(slot));
        entrance.transpose().map_err(StoreError::Unavailable)
    }

    /// Queries the group for a slot's primary now. Connections to a replaced primary are closed.
    pub(crate) fn update(self: &Arc<Self>, slot: u16) {
        drop(self.consult(Duration::ZERO, |view, since| view.is_informed(slot, since)));
    }

    /// Connects to a server, and returns the connection and the server's identity. A Cluster node must show on this
    /// same connection that it belongs to the known Cluster.
    pub(crate) fn dial(&self, address: &str) -> Result<(ServerConnection, String), StoreError> {
        let mut remote = self.dialer.server(address)?;
        if !self.is_cluster() {
            return Ok((remote, address.to_owned()));
        }

        let asked = OsMachine.now();
        let map = self.ask(&mut remote)?;
        let mut state = self.state.lock();
        state.view.record(address, asked, Ok(map.clone()));

        let map = map.filter(|map| state.view.admits(map));
        map.map(|map| (remote, map.server))
            .ok_or_else(|| StoreError::Unavailable(foreign(address)))
    }

    /// Registers a connection to be closed when its server is replaced. Closing also interrupts a call that is blocked
    /// on the connection.
    pub(crate) fn watch(&self, slot: u16, remote: &ServerConnection) {
        let mut state = self.state.lock();
        let socket = Arc::downgrade(&remote.connection.socket());
        if state.view.has_group() {
            state.watched.push((slot, remote.address.clone(), socket));
        }
    }

    /// Returns the number of replicas listed for a primary, and the kind of witnesses (servers that can confirm the
    /// primary) available.
    pub(crate) fn describe(&self, site: &Site) -> (Option<u32>, Witnesses) {
        let state = self.state.lock();
        (state.view.replicas(site), state.view.quorum().1)
    }

    /// Returns whether enough witnesses (Sentinels or Cluster primaries) name a server as the primary, in responses no
    /// older than `age`.
    pub(crate) fn confirms(self: &Arc<Self>, site: &Site, age: Duration) -> bool {
        let mut is_confirmed = false;
        drop(self.consult(age, |view, since| {
            is_confirmed = view.confirms(site, since);
            is_confirmed
        }));
        is_confirmed
    }

    fn refresh(self: &Arc<Self>) {
        let (count, age) = if self.is_sentinel() {
            (usize::MAX, FRESH_FOR)
        } else {
            ROTATION
        };

        let mut state = self.state.lock();
        if state.view.has_group() {
            self.spawn_questions(&mut state, OsMachine.now().saturating_sub(age), count);
        }
    }

    /// Queries every server whose response is older than `age`. Waits until `is_enough` holds, all queries have
    /// finished, or the timeout expires.
    fn consult(
        self: &Arc<Self>,
        age: Duration,
        mut is_enough: impl FnMut(&View, Duration) -> bool,
    ) -> MutexGuard<'_, State> {
        let began = OsMachine.now();
        let mut state = self.state.lock();
        let timeout = if state.view.has_group() {
            CONNECT_TIMEOUT
        } else {
            DISCOVERY_TIMEOUT
        };
        let since = began.saturating_sub(age);

        while !is_enough(&state.view, since)
            && let Some(left) = (began + timeout).checked_sub(OsMachine.now())
            && !state.view.unasked(since).is_empty()
        {
            self.spawn_questions(&mut state, since, usize::MAX);
            self.answered.wait_for(&mut state, left);
        }
        state
    }

    fn spawn_questions(self: &Arc<Self>, state: &mut State, since: Duration, most: usize) {
        let mut due = state.view.unasked(since);
        due.retain(|address| !state.asking.contains(address));
        for address in due.into_iter().take(most) {
            let topology = self.clone();
            let idle = state.idle.remove(&address);
            let asked = address.clone();
            let thread = thread::Builder::new().name("topology".to_owned());
            // If the thread cannot be spawned, the address stays due for the next refresh.
            if thread.spawn(move || topology.question(&asked, idle)).is_ok() {
                state.asking.insert(address);
            }
        }
    }

    fn question(&self, address: &str, idle: Option<ServerConnection>) {
        let asked = OsMachine.now();
        let attempt = |mut remote: ServerConnection| self.ask(&mut remote).map(|map| (map, remote));
        // Retry a quick failure on a new connection, because the server may only have closed the idle connection.
        let is_final = |answer: &Result<_, _>| answer.is_ok() || OsMachine.now() >= asked + CONNECT_TIMEOUT;
        let answer = idle.map(attempt).filter(is_final).unwrap_or_else(|| {
            if self.is_sentinel() {
                attempt(self.dialer.sentinel(address)?)
            } else {
                attempt(self.dialer.server(address)?)
            }
        });

        let state = &mut *self.state.lock();
        let map = answer.map(|(map, remote)| {
            state.idle.insert(address.to_owned(), remote);
            map
        });
        state
            .view
            .record(address, asked, map.map_err(|error| error.to_string()));

        state.idle.retain(|address, _| state.view.is_member(address));
        state.asking.remove(address);
        self.close_replaced(state);
        self.answered.notify_all();
    }

    fn ask(&self, remote: &mut ServerConnection) -> Result<Option<Map>, StoreError> {
        let now = OsMachine.now();
        let endpoint = &self.dialer.endpoint;
        let mut state = self.state.lock();
        state.unlisted.retain(|_, until| now < *until);
        let may_list = !state.unlisted.contains_key(&remote.address);
        let tags = state.tags.clone();
        drop(state);

        let map = match &endpoint.sentinel {
            Some(name) => Some(sentinel::ask(remote, &self.dialer, name, may_list)?),
            None => cluster::ask(remote, endpoint, &tags, may_list)?,
        };

        if may_list && map.as_ref().is_some_and(|map| map.ids.is_empty()) {
            self.state
                .lock()
                .unlisted
                .insert(remote.address.clone(), now + LIST_AGAIN_AFTER);
        }
        Ok(map)
    }

    fn close_replaced(
        &self,
        State {
            view, watched, named, ..
        }: &mut State,
    ) {
        if self.is_sentinel()
            && let Some(address) = view.primary(0).filter(|address| **address != **named)
        {
            info!(address, "Sentinel names the primary");
            address.clone_into(named);
        }

        watched.retain(|(slot, address, socket)| {
            let Some(socket) = socket.upgrade() else {
                return false;
            };

            // A Cluster node that still responds sends redirects itself, so its connections stay open.
            let is_replaced =
                !view.is_member(address) && view.primary(*slot).is_some_and(|primary| primary != address);
            if is_replaced {
                // The socket may already be closed.
                socket.shutdown(Shutdown::Both).ok();
            }
            !is_replaced
        });
    }
}
