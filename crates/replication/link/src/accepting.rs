//! Accepts the connections that other nodes dial.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};

use crate::handshake::{self, EstablishedLink, HandshakeError};
use crate::hub::{AcceptedLink, Hub};
use crate::limits::HANDSHAKE_STEPS_MAX;
use crate::lobby::EvictionKey;
use crate::network::{BoxStream, Listener};
use crate::outbox::Outbox;
use crate::served_link::ServedLink;
use crate::{Peer, Reason, Side};

/// Delay before retrying after `accept` fails, for example because no file descriptors are left.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// Accepts connections until the task is aborted.
pub(crate) async fn run(hub: Arc<Hub>, mut listener: Box<dyn Listener>) {
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep_until(Instant::now() + PAUSE_AFTER_FAILURE).await;
                continue;
            }
        };

        let (counted, ends, is_crowded) = HandshakeGuard::new(&hub, &from);
        if is_crowded && hub.may_log() {
            tracing::warn!(from, "too many connections that have not proved themselves");
        }

        hub.spawn(serve(hub.clone(), stream, from, counted, ends));
    }
}

async fn serve(
    hub: Arc<Hub>,
    stream: BoxStream,
    from: String,
    counted: HandshakeGuard,
    ends: oneshot::Receiver<()>,
) {
    let limit = hub.options.timing.handshake_max * HANDSHAKE_STEPS_MAX;
    let met = tokio::select! {
        biased;
        met = timeout(limit, meet(&hub, &from, stream)) => met,
        // This connection was evicted to make space for a newer one, because too many handshakes are unfinished.
        _ = ends => return,
    };
    drop(counted);

    let (established, slot) = match met.unwrap_or(Err(HandshakeError::Here(Reason::TimedOut))) {
        Ok(met) => met,
        Err(error) => {
            hub.record_rejection(&from, error.reason());

            // A peer that rejects the handshake logs the reason itself.
            let is_news = !matches!(error, HandshakeError::ByPeer(_)) && hub.may_log();
            return hub.report_refused(Side::Accepted, &from, &error, is_news);
        }
    };

    if let Some(address) = ip_of(&from) {
        hub.state().lobby.add_node_address(address);
        if established.peer.is_member {
            hub.names.guess(&established.peer.address, address);
        }
    }

    for dialling in hub.state().dialled.values() {
        if dialling.target().node == Some(established.peer.node) {
            dialling.notice_alive();
        }
    }

    let outbox = Arc::new(Outbox::default());
    let connection = hub.connect(established, outbox.clone(), Side::Accepted);
    let peer = connection.peer().clone();
    let limits = hub.options.limits.clone();
    let served = Arc::new(ServedLink::new(peer, outbox, limits, hub.handler.clone()));
    let served = EndOnDrop(served);

    slot.fill(&served.0);
    connection.run(|frame| served.0.receive(frame)).await;
}

async fn meet(
    hub: &Arc<Hub>,
    from: &str,
    stream: BoxStream,
) -> Result<(EstablishedLink, ConnectionSlot), HandshakeError> {
    let own = hub.local_node();
    let greeted = handshake::greet(&own, &hub.options.security, from, stream).await?;
    match ConnectionSlot::new(hub, &greeted.peer(&own)) {
        Ok(slot) => Ok((greeted.accept(&own).await?, slot)),
        Err(reason) => Err(greeted.refuse(reason).await),
    }
}

/// A guard that ends a connection's requests even if the connection's task is aborted.
struct EndOnDrop(Arc<ServedLink>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// A guard that keeps a connection registered in the lobby (the set of unfinished handshakes) until the handshake ends.
struct HandshakeGuard {
    hub: Arc<Hub>,
    key: EvictionKey,
}

impl HandshakeGuard {
    /// Registers a connection among the unfinished handshakes; see [`Lobby::enter`](crate::lobby::Lobby::enter).
    fn new(hub: &Arc<Hub>, from: &str) -> (Self, oneshot::Receiver<()>, bool) {
        let max = hub.options.limits.unauthenticated_max;
        let (key, ends, is_crowded) = hub.state().lobby.enter(ip_of(from), max);
        let hub = hub.clone();
        (Self { hub, key }, ends, is_crowded)
    }
}

fn ip_of(from: &str) -> Option<IpAddr> {
    from.parse::<SocketAddr>().ok().map(|address| address.ip())
}

impl Drop for HandshakeGuard {
    fn drop(&mut self) {
        self.hub.state().lobby.leave(self.key);
    }
}

/// One slot in a peer process's quota of accepted connections. The quota is per process, so a clone (another process
/// with the same node id) does not use up the original's quota.
struct ConnectionSlot {
    hub: Arc<Hub>,
    number: u64,
}

impl ConnectionSlot {
    fn new(hub: &Arc<Hub>, peer: &Peer) -> Result<Self, Reason> {
        let node = peer.node;
        let process = peer.process;

        let mut state = hub.state();
        if state.is_shutting_down {
            return Err(Reason::ShuttingDown);
        }

        let of_node = state
            .accepted
            .values()
            .filter(|accepted| (accepted.node, accepted.process) == (node, process))
            .count();
        if of_node >= hub.options.limits.connections_per_peer_max {
            return Err(Reason::TooManyConnections);
        }

        let number = state.next_accepted;
        state.next_accepted += 1;
        state.accepted.insert(
            number,
            AcceptedLink {
                node,
                process,
                served: None,
            },
        );

        Ok(Self {
            hub: hub.clone(),
            number,
        })
    }

    /// Stores the established link in the slot. If this node began to shut down during the handshake, drains the link.
    /// If this node joined the peer's cluster during the handshake, tells the peer to reconnect.
    fn fill(&self, served: &Arc<ServedLink>) {
        let mut state = self.hub.state();
        if let Some(accepted) = state.accepted.get_mut(&self.number) {
            accepted.served = Some(served.clone());
        }

        if state.is_shutting_down {
            served.drain();
        } else if state.has_joined(served.peer()) {
            served.say_goodbye(super::frame::Goodbye::Renew);
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.hub.state().accepted.remove(&self.number);
    }
}
