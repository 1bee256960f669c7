//! [`Links`], the public handle to all links of a node.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use crate::accepting;
use crate::dialling::DialState;
use crate::hub::Hub;
use crate::requester::{BeginError, Requester};
use crate::{
    Cause, ClusterId, Environment, Handler, Identity, LinkError, NodeId, Options, Peer, Pieces, Request,
    Security, Target,
};

/// Maximum length of an advertised address.
const ADDRESS_BYTES_MAX: usize = 255;

/// Maximum size of a body or window, because lengths have 32 bits on the wire.
const LENGTH_MAX: usize = u32::MAX as usize;

/// The status of the link to one target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerStatus {
    /// The target.
    pub target: Target,
    /// The id of the connected node, or `None` while disconnected.
    pub node: Option<NodeId>,
    /// The time of the last contact with the connected (or else the expected) node, on any connection.
    pub last_heard: Option<Instant>,
    /// The round-trip time of a ping, or `None` while disconnected.
    pub round_trip: Option<Duration>,
    /// The reason that the last dial failed or the connection was lost. `None` while connected.
    pub last_error: Option<Cause>,
}

impl PeerStatus {
    /// Returns whether the target is connected.
    pub fn is_connected(&self) -> bool {
        self.node.is_some()
    }
}

/// A handle to all links of a node. Clones share the links, which end when the last clone is dropped.
#[derive(Clone)]
pub struct Links {
    hub: Arc<Hub>,
    listen_address: String,
    _ends: Arc<AbortOnDrop>,
}

struct AbortOnDrop(Arc<Hub>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort_tasks();
    }
}

impl fmt::Debug for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Links")
            .field("listen_address", &self.listen_address)
            .finish_non_exhaustive()
    }
}

impl Links {
    /// Starts listening and serving requests. All connections run on the current runtime, even if callers use other
    /// runtimes.
    ///
    /// # Errors
    ///
    /// Fails if the address cannot be bound, the advertised address is too long, or the limits or timings are
    /// inconsistent.
    pub async fn start(
        identity: Identity,
        options: Options,
        outside: Environment,
        handler: impl Handler,
    ) -> io::Result<Self> {
        check(&identity, &options).map_err(|text| io::Error::new(io::ErrorKind::InvalidInput, text))?;

        match &options.security {
            Security::Secret { current, .. } if current.is_short() => {
                tracing::warn!(
                    "the shared secret of the cluster is shorter than 32 bytes: it can be guessed"
                );
            }
            Security::Insecure => {
                tracing::warn!(
                    "links are not protected: whoever reaches the port can read and change everything"
                );
            }
            Security::Secret { .. } | Security::Tls(_) => {}
        }

        let listener = outside.network.listen(&options.listen).await?;
        let listen_address = listener.local_address();
        let hub = Arc::new(Hub::new(identity, options, outside, Arc::new(handler)));
        hub.spawn_accepting(accepting::run(hub.clone(), listener));
        let _ends = Arc::new(AbortOnDrop(hub.clone()));
        Ok(Self {
            hub,
            listen_address,
            _ends,
        })
    }

    /// Returns the listen address, with the assigned port if port 0 was requested.
    pub fn listen_address(&self) -> &str {
        &self.listen_address
    }

    /// Sends a request to a node, and waits for the response. Dropping the future cancels the request on both ends.
    /// Concurrent requests may be served in any order.
    ///
    /// # Errors
    ///
    /// Fails if no response arrives by the deadline, or earlier if the dial that the request waits for fails. The error
    /// shows whether the request may have been executed.
    pub async fn call(
        &self,
        target: &Target,
        request: Request,
        deadline: Instant,
    ) -> Result<Bytes, LinkError> {
        let begin = |requester: &Arc<Requester>| requester.call(&request);
        let (ask, answer) = self.begin(target, deadline, begin).await?;
        match timeout_at(deadline, answer).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(ask.give_up(Cause::Lost(super::LossReason::ClosedHere))),
            Err(_) => Err(ask.give_up(Cause::Deadline)),
        }
    }

    /// Requests a stream of pieces from a node. The deadline applies only to establishing the link. The stream has no
    /// deadline, and ends with an error if the link is lost.
    ///
    /// # Errors
    ///
    /// If the request could not be sent.
    pub async fn stream(
        &self,
        target: &Target,
        request: Request,
        deadline: Instant,
    ) -> Result<Pieces, LinkError> {
        self.begin(target, deadline, |requester| requester.stream(&request))
            .await
    }

    /// Starts a request, waiting for a new connection if the current connection no longer accepts requests.
    async fn begin<T>(
        &self,
        target: &Target,
        deadline: Instant,
        begin: impl Fn(&Arc<Requester>) -> Result<T, BeginError>,
    ) -> Result<T, LinkError> {
        loop {
            let dialling = self
                .dialling(target)
                .ok_or(LinkError::NotSent(Cause::ShuttingDown))?;
            let requester = dialling.connection(deadline).await.map_err(LinkError::NotSent)?;
            match begin(&requester) {
                Ok(begun) => return Ok(begun),
                Err(BeginError::Refused(cause)) => return Err(LinkError::NotSent(cause)),
                // The next iteration waits for another connection.
                Err(BeginError::Retired) => {}
            }
        }
    }

    /// Returns the peer at a target. If the target is not connected, waits for the current or next dial.
    ///
    /// # Errors
    ///
    /// If that dial fails, or the deadline passes.
    pub async fn meet(&self, target: &Target, deadline: Instant) -> Result<Peer, Cause> {
        let dialling = self.dialling(target).ok_or(Cause::ShuttingDown)?;
        Ok(dialling.connection(deadline).await?.peer().clone())
    }

    /// Returns the peer at a target, or `None` if the target is not connected.
    pub fn answering(&self, target: &Target) -> Option<Peer> {
        let dialling = self.hub.state().dialled.get(target).cloned()?;
        Some(dialling.requester()?.peer().clone())
    }

    /// Marks `peer` as the only genuine process with its node id. If process numbers are in use, only that process's
    /// incoming connections update the node's time of last contact.
    pub fn vouch(&self, peer: &Peer) {
        self.hub.last_contact(peer.node).vouch(peer.process);
    }

    /// Returns the link to a target, creating the link if needed. Returns `None` during shutdown.
    fn dialling(&self, target: &Target) -> Option<Arc<DialState>> {
        let mut state = self.hub.state();
        if state.is_shutting_down {
            return None;
        }

        if let Some(dialling) = state.dialled.get(target) {
            return Some(dialling.clone());
        }

        let dialling = Arc::new(DialState::new(target.clone()));
        state.dialled.insert(target.clone(), dialling.clone());
        drop(state);
        self.hub.spawn(dialling.clone().run(self.hub.clone()));
        Some(dialling)
    }

    /// Records that this node has joined a cluster. Existing connections are re-established.
    pub fn set_cluster(&self, cluster: ClusterId) {
        self.hub.set_cluster(Some(cluster));
    }

    /// Records that this node has no cluster, so that nodes of any cluster answer its discovery requests.
    pub fn clear_cluster(&self) {
        self.hub.set_cluster(None);
    }

    /// Sets the feature level below which nodes are rejected in future handshakes. The level never falls below the baseline.
    pub fn set_level_min(&self, level_min: u32) {
        self.hub.state().level_min = level_min.max(types::BASELINE);
    }

    /// Returns the host of the last caller that named another cluster, if both such a call and a call with another
    /// secret were rejected `within` this time. The caller has not proven anything.
    pub fn foreign_caller(&self, within: std::time::Duration) -> Option<String> {
        self.hub.foreign_caller(within)
    }

    /// Returns the status of each link, ordered by target.
    pub fn peers(&self) -> Vec<PeerStatus> {
        let dialled: Vec<_> = self.hub.state().dialled.values().cloned().collect();

        let status = |dialling: Arc<DialState>| {
            let target = dialling.target().clone();
            let requester = dialling.requester();
            let node = requester.as_ref().map(|requester| requester.peer().node);
            let last_heard = node.or(target.node).and_then(|node| self.last_heard(node));
            PeerStatus {
                target,
                node,
                last_heard,
                round_trip: requester.map(|requester| requester.round_trip()),
                last_error: dialling.last_error(),
            }
        };
        dialled.into_iter().map(status).collect()
    }

    /// Returns the time of the last contact with a node, on any dialled or accepted connection.
    pub fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.hub.last_heard(node)
    }

    /// Marks the link to a target as used, so that it stays connected without a request.
    pub fn keep_alive(&self, target: &Target) {
        if let Some(dialling) = self.dialling(target) {
            dialling.want();
        }
    }

    /// Closes the link to a target after its in-flight requests are answered.
    pub fn forget(&self, target: &Target) {
        let forgotten = self.hub.state().dialled.remove(target);
        if let Some(dialling) = forgotten {
            dialling.forget();
        }
    }

    /// Shuts down all links. New requests are rejected in both directions, and in-flight requests have until the
    /// deadline to finish.
    pub async fn shutdown(&self, deadline: Instant) {
        self.hub.stop_accepting();

        let dialled = {
            let mut state = self.hub.state();
            state.is_shutting_down = true;
            for served in state
                .accepted
                .values()
                .filter_map(|accepted| accepted.served.as_ref())
            {
                served.drain();
            }
            std::mem::take(&mut state.dialled)
        };

        for dialling in dialled.into_values() {
            dialling.forget();
        }

        if timeout_at(deadline, self.hub.all_disconnected()).await.is_err() {
            tracing::warn!("links are closed with requests under way");
        }
        self.hub.abort_tasks();
    }
}

fn check(identity: &Identity, options: &Options) -> Result<(), &'static str> {
    let limits = &options.limits;
    let timing = &options.timing;
    let checks = [
        (
            identity.advertise.len() <= ADDRESS_BYTES_MAX,
            "the advertised address is too long",
        ),
        (limits.body_bytes_max <= LENGTH_MAX, "body_bytes_max is too large"),
        (
            limits.stream_window_bytes <= LENGTH_MAX,
            "stream_window_bytes is too large",
        ),
        (
            limits.queued_bytes_max >= limits.body_bytes_max,
            "queued_bytes_max has no room for one body",
        ),
        (
            limits.queued_bytes_max > limits.stream_window_bytes,
            "queued_bytes_max has no room for one stream",
        ),
        (
            timing.dead_after >= 3 * timing.ping_after,
            "dead_after leaves no time for a ping and its answer",
        ),
        (
            timing.backoff_max >= timing.backoff_min,
            "backoff_max is below backoff_min",
        ),
    ];

    match checks.into_iter().find(|(is_met, _)| !is_met) {
        Some((_, text)) => Err(text),
        None => Ok(()),
    }
}
