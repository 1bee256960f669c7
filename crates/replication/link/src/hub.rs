//! The state shared by all links of a node.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use admission::RateLimit;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::condition::Condition;
use crate::dialling::DialState;
use crate::handler::AnyHandler;
use crate::handshake::{EstablishedLink, HandshakeError, LocalNode};
use crate::last_contact::LastContact;
use crate::limits::CLOCK_DIFFERENCE_MAX;
use crate::lobby::Lobby;
use crate::names::Names;
use crate::options::{Environment, Options};
use crate::outbox::Outbox;
use crate::round_trip::RoundTrip;
use crate::served_link::ServedLink;
use crate::wire::Wire;
use crate::{ClusterId, Identity, LossReason, NodeId, Peer, Reason, Side, Target};

/// Minimum interval between log lines about failed connections. Any client can connect, so the log is rate-limited.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Hub {
    pub(crate) options: Options,
    pub(crate) outside: Environment,
    pub(crate) handler: Arc<dyn AnyHandler>,
    pub(crate) names: Names,
    state: Mutex<State>,
    /// The runtime on which the links were started, which runs all link tasks. If a link ran on its first caller's
    /// runtime instead, the link and that runtime's clients would delay each other.
    runtime: Handle,
    tasks: Mutex<JoinSet<()>>,
    accepting: Mutex<Option<AbortHandle>>,
    /// Number of open connections, both dialled and accepted.
    connections: Condition<usize>,
    started: Instant,
    failure_log: RateLimit,
}

pub(crate) struct State {
    pub(crate) identity: Identity,
    pub(crate) level_min: u32,
    pub(crate) is_shutting_down: bool,
    pub(crate) dialled: BTreeMap<Target, Arc<DialState>>,
    /// The connections that other nodes dialled, keyed by a local sequence number.
    pub(crate) accepted: BTreeMap<u64, AcceptedLink>,
    pub(crate) next_accepted: u64,
    pub(crate) lobby: Lobby,
    /// The host of the last caller that named another cluster, and the time of its call.
    foreign_caller: Option<(String, Instant)>,
    /// The time at which a caller last had another secret.
    wrong_secret_at: Option<Instant>,
    heard: BTreeMap<NodeId, Arc<LastContact>>,
}

/// A connection that another node dialled.
pub(crate) struct AcceptedLink {
    pub(crate) node: NodeId,
    pub(crate) process: u64,
    /// `None` until the handshake is done.
    pub(crate) served: Option<Arc<ServedLink>>,
}

impl Hub {
    pub(crate) fn new(
        identity: Identity,
        options: Options,
        outside: Environment,
        handler: Arc<dyn AnyHandler>,
    ) -> Self {
        let state = State {
            identity,
            level_min: options.level_min,
            is_shutting_down: false,
            dialled: BTreeMap::new(),
            accepted: BTreeMap::new(),
            next_accepted: 0,
            lobby: Lobby::default(),
            foreign_caller: None,
            wrong_secret_at: None,
            heard: BTreeMap::new(),
        };

        Self {
            options,
            outside,
            handler,
            names: Names::default(),
            state: Mutex::new(state),
            runtime: Handle::current(),
            tasks: Mutex::default(),
            accepting: Mutex::default(),
            connections: Condition::new(0),
            started: Instant::now(),
            failure_log: RateLimit::per(LOG_INTERVAL),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Spawns a task that is aborted when the links end.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        let mut tasks = self.tasks.lock();
        while let Some(ended) = tasks.try_join_next() {
            if let Err(error) = ended
                && error.is_panic()
            {
                tracing::error!(%error, "a task of the links panicked");
            }
        }
        tasks.spawn_on(task, &self.runtime)
    }

    /// Spawns the task that accepts connections.
    pub(crate) fn spawn_accepting(&self, task: impl Future<Output = ()> + Send + 'static) {
        *self.accepting.lock() = Some(self.spawn(task));
    }

    pub(crate) fn stop_accepting(&self) {
        if let Some(task) = self.accepting.lock().take() {
            task.abort();
        }
    }

    pub(crate) fn abort_tasks(&self) {
        self.tasks.lock().abort_all();
    }

    /// Returns this node's current state, for use in a handshake.
    pub(crate) fn local_node(&self) -> LocalNode {
        let state = self.state();
        LocalNode {
            identity: state.identity.clone(),
            process: self.options.process,
            step_max: self.options.timing.handshake_max,
            level_min: state.level_min,
            is_shutting_down: state.is_shutting_down,
            random: self.outside.random.clone(),
            clock: self.outside.clock.clone(),
        }
    }

    /// Returns the shared record of the last contact with a node, creating the record if needed.
    pub(crate) fn last_contact(&self, node: NodeId) -> Arc<LastContact> {
        let mut state = self.state();
        state
            .heard
            .entry(node)
            .or_insert_with(|| Arc::new(LastContact::never()))
            .clone()
    }

    /// Returns the time of the last contact with a node, if there was any.
    pub(crate) fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.state().heard.get(&node)?.last()
    }

    /// Turns a completed handshake into a [`Connection`], logs the connection, and notifies the observer.
    pub(crate) fn connect(
        self: &Arc<Self>,
        established: EstablishedLink,
        outbox: Arc<Outbox>,
        side: Side,
    ) -> Connection {
        let EstablishedLink {
            stream,
            sealing,
            opening,
            peer,
            clock_ahead_millis,
            round_trip,
        } = established;

        let heard = self.last_contact(peer.node);
        let claimant = (side == Side::Accepted && self.options.process.is_some()).then_some(peer.process);
        heard.now_from(claimant);

        let observer = self.outside.observer.clone();
        tracing::info!(node = %peer.node, address = peer.address, ?side, "connected");
        observer.connected(&peer, side);
        if u128::from(clock_ahead_millis.unsigned_abs()) > CLOCK_DIFFERENCE_MAX.as_millis() {
            tracing::warn!(node = %peer.node, clock_ahead_millis, "the clock of a node differs");
            observer.clock_differs(&peer, clock_ahead_millis);
        }

        let wire = Wire {
            stream,
            sealing,
            opening,
            outbox,
            timing: self.options.timing.clone(),
            observer,
            side,
            heard,
            claimant,
            round_trip: Arc::new(RoundTrip::new(round_trip)),
        };
        let counted = TaskGuard::new(self);
        Connection {
            counted,
            peer,
            side,
            wire,
        }
    }

    pub(crate) fn report_lost(&self, peer: &Peer, side: Side, lost: &LossReason) {
        match lost {
            LossReason::Closed | LossReason::ClosedHere => {
                tracing::info!(node = %peer.node, ?side, %lost, "disconnected")
            }
            LossReason::Silent
            | LossReason::Truncated
            | LossReason::Io(_)
            | LossReason::Oversized(_)
            | LossReason::OutOfSequence { .. }
            | LossReason::Forged(_)
            | LossReason::Malformed(_) => tracing::warn!(node = %peer.node, ?side, %lost, "link lost"),
        }
        self.outside.observer.lost(peer, side, lost);
    }

    /// Returns whether the rate limit allows logging a failed connection now.
    pub(crate) fn may_log(&self) -> bool {
        self.failure_log.is_due(self.started.elapsed())
    }

    /// Records why the handshake of a caller at the network address `from` has failed.
    pub(crate) fn record_rejection(&self, from: &str, reason: Option<Reason>) {
        if reason == Some(Reason::OtherCluster) {
            let host = from.rsplit_once(':').map_or(from, |(host, _)| host);
            self.state().foreign_caller = Some((host.to_owned(), Instant::now()));
        } else if reason == Some(Reason::WrongSecret) {
            self.state().wrong_secret_at = Some(Instant::now());
        }
    }

    /// Implements [`Links::foreign_caller`](crate::Links::foreign_caller).
    pub(crate) fn foreign_caller(&self, within: Duration) -> Option<String> {
        let state = self.state();
        let (host, at) = state.foreign_caller.as_ref()?;
        (at.elapsed() < within && state.wrong_secret_at?.elapsed() < within).then(|| host.clone())
    }

    /// Reports a failed handshake. Unless `is_news` is set, the failure is logged at debug level.
    pub(crate) fn report_refused(&self, side: Side, address: &str, error: &HandshakeError, is_news: bool) {
        match error.reason() {
            Some(reason) => {
                if is_news {
                    tracing::warn!(address, ?side, %error, "handshake refused");
                } else {
                    tracing::debug!(address, ?side, %error, "handshake refused again");
                }
                self.outside.observer.refused(side, reason);
            }
            None if is_news => tracing::info!(address, ?side, %error, "handshake failed"),
            None => tracing::debug!(address, ?side, %error, "handshake failed again"),
        }
    }

    pub(crate) fn has_joined(&self, peer: &Peer) -> bool {
        self.state().has_joined(peer)
    }

    /// Waits until no connection is left.
    pub(crate) async fn all_disconnected(&self) {
        self.connections
            .wait(|connections| (*connections == 0).then_some(()))
            .await;
    }

    /// Changes this node's cluster, and renews all connections so that their handshakes reflect the change.
    pub(crate) fn set_cluster(&self, cluster: Option<ClusterId>) {
        use crate::frame::Goodbye::Renew;
        let mut state = self.state();
        if state.identity.cluster == cluster {
            return;
        }
        state.identity.cluster = cluster;

        for served in state
            .accepted
            .values()
            .filter_map(|accepted| accepted.served.as_ref())
        {
            served.say_goodbye(Renew);
        }
        for dialling in state.dialled.values() {
            dialling.retire(Renew);
        }
    }
}

impl State {
    /// Returns whether this node has joined the peer's cluster since their handshake.
    pub(crate) fn has_joined(&self, peer: &Peer) -> bool {
        !peer.is_member && peer.cluster.is_some() && peer.cluster == self.identity.cluster
    }
}

/// An open connection, which is included in the hub's connection count.
pub(crate) struct Connection {
    counted: TaskGuard,
    peer: Peer,
    side: Side,
    wire: Wire,
}

impl Connection {
    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(crate) fn round_trip(&self) -> Arc<RoundTrip> {
        self.wire.round_trip.clone()
    }

    /// Runs the connection until it ends, and reports the reason.
    pub(crate) async fn run(
        self,
        receive: impl FnMut(super::frame::ReceivedFrame) -> Result<(), LossReason>,
    ) -> LossReason {
        let lost = self.wire.run(receive).await;
        self.counted.0.report_lost(&self.peer, self.side, &lost);
        lost
    }
}

struct TaskGuard(Arc<Hub>);

impl TaskGuard {
    fn new(hub: &Arc<Hub>) -> Self {
        hub.connections.change(|connections| *connections += 1);
        Self(hub.clone())
    }
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.0.connections.change(|connections| *connections -= 1);
    }
}
