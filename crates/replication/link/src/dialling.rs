//! Maintains the link to one target: dials on demand, closes an idle connection, and redials a lost connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use types::Random;

use crate::condition::Condition;
use crate::frame::Goodbye;
use crate::handshake::{self, EstablishedLink, HandshakeError};
use crate::hub::Hub;
use crate::limits::HANDSHAKE_STEPS_MAX;
use crate::outbox::Outbox;
use crate::requester::{Phase, Requester};
use crate::{Cause, Reason, Security, Side, Target, Timing};

pub(crate) struct DialState {
    target: Target,
    used_at: Mutex<Instant>,
    state: Condition<State>,
    /// Notified when a caller needs the link.
    wanted: Notify,
    /// Notified when the target node dials this node, which suggests that a dial would now succeed.
    alive: Notify,
}

#[derive(Debug, Default, Clone)]
struct State {
    requester: Option<Arc<Requester>>,
    /// Number of dials started, which is also the latest dial's sequence number. `failed` holds the sequence number of
    /// the latest dial that failed or whose connection ended.
    begun: u64,
    failed: u64,
    cause: Option<Cause>,
    /// The reason that the last dial failed or the last connection was lost. `None` while connected.
    last_error: Option<Cause>,
    is_forgotten: bool,
}

/// The reason that [`DialState::keep_connected`] stopped using a connection.
enum EndReason {
    Unused,
    Forgotten,
    DialAgain,
    Pause,
}

impl DialState {
    pub(crate) fn new(target: Target) -> Self {
        Self {
            target,
            used_at: Mutex::new(Instant::now()),
            state: Condition::default(),
            wanted: Notify::new(),
            alive: Notify::new(),
        }
    }

    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    /// Returns the connection, if there is one.
    pub(crate) fn requester(&self) -> Option<Arc<Requester>> {
        self.state
            .inspect(|state| state.requester.clone())
            .filter(|requester| requester.is_open())
    }

    pub(crate) fn last_error(&self) -> Option<Cause> {
        self.state.inspect(|state| state.last_error.clone())
    }

    /// Marks the link as used, and triggers a dial if the link is not connected.
    pub(crate) fn want(&self) {
        *self.used_at.lock() = Instant::now();
        self.wanted.notify_one();
    }

    /// Waits for a connection. Fails if the current dial (or else the next dial) fails, or if the deadline passes.
    pub(crate) async fn connection(&self, deadline: Instant) -> Result<Arc<Requester>, Cause> {
        // A dial in progress may still succeed, but an earlier failure must not fail this call.
        let awaited = self.state.inspect(|state| {
            if state.begun > state.failed && state.requester.is_none() {
                state.begun
            } else {
                state.begun + 1
            }
        });

        self.want();
        let settled = self.state.wait(|state| {
            let open = state.requester.clone().filter(|requester| requester.is_open());
            match (open, &state.cause) {
                _ if state.is_forgotten => Some(Err(Cause::ShuttingDown)),
                (Some(requester), _) => Some(Ok(requester)),
                (None, Some(cause)) if state.failed >= awaited => Some(Err(cause.clone())),
                (None, _) => None,
            }
        });

        timeout_at(deadline, settled)
            .await
            .unwrap_or(Err(Cause::Deadline))
    }

    /// Ends the link. In-flight requests still get their responses, and no new requests are sent.
    pub(crate) fn forget(&self) {
        self.retire(Goodbye::Done);
        self.state.change(|state| state.is_forgotten = true);
    }

    /// Makes the current connection, if any, reject new requests and close after its in-flight requests. The link
    /// remains and can be redialled.
    pub(crate) fn retire(&self, goodbye: Goodbye) {
        if let Some(requester) = self.requester() {
            requester.retire(goodbye);
        }
    }

    /// Reports that the target node is alive, which ends the backoff before the next dial.
    pub(crate) fn notice_alive(&self) {
        if self.state.inspect(|state| state.requester.is_none()) {
            self.alive.notify_one();
        }
    }

    /// Maintains the link until `forget` is called.
    pub(crate) async fn run(self: Arc<Self>, hub: Arc<Hub>) {
        loop {
            tokio::select! {
                biased;
                () = self.forgotten() => return,
                () = self.wanted.notified() => {}
            }

            // Do not dial for a stale wake-up, left over from a request that was served long ago.
            if self.used_at.lock().elapsed() >= hub.options.timing.idle_after {
                continue;
            }

            self.keep(&hub).await;
            if self.state.inspect(|state| state.is_forgotten) {
                return;
            }
        }
    }

    async fn forgotten(&self) {
        self.state.wait(|state| state.is_forgotten.then_some(())).await;
    }

    /// Keeps the link connected while it is used.
    async fn keep(&self, hub: &Arc<Hub>) {
        let timing = &hub.options.timing;
        let mut backoff = Backoff::new(timing, &*hub.outside.random);
        loop {
            self.state.change(|state| state.begun += 1);
            let dialled = tokio::select! {
                biased;
                () = self.forgotten() => return,
                dialled = self.dial(hub) => dialled,
            };

            match dialled {
                Ok(established) => {
                    backoff.reset();
                    match self.keep_connected(hub, established).await {
                        EndReason::Unused | EndReason::Forgotten => return,
                        EndReason::DialAgain => continue,
                        EndReason::Pause => {}
                    }
                }
                Err(cause) => {
                    // A rejection usually means a misconfiguration, which will not be fixed in milliseconds.
                    let is_lasting =
                        matches!(cause, Cause::Refused(reason) if reason != Reason::ShuttingDown);
                    if is_lasting {
                        backoff.lengthen();
                    }
                    self.state.change(|state| {
                        state.failed = state.begun;
                        state.last_error = Some(cause.clone());
                        state.cause = Some(cause);
                    });
                }
            }

            if self.used_at.lock().elapsed() >= timing.idle_after {
                return;
            }
            tokio::select! {
                biased;
                () = self.forgotten() => return,
                () = self.alive.notified() => {}
                () = sleep_until(Instant::now() + backoff.next()) => {}
            }
        }
    }

    /// Runs a connection until it stops accepting requests, is lost or becomes idle, or until `forget` is called.
    async fn keep_connected(&self, hub: &Arc<Hub>, established: EstablishedLink) -> EndReason {
        let outbox = Arc::new(Outbox::default());
        let connection = hub.connect(established, outbox.clone(), Side::Dialled);
        let requester = Arc::new(Requester::new(
            connection.peer().clone(),
            outbox,
            hub.options.limits.clone(),
            connection.round_trip(),
        ));

        let running = EndOnDrop(requester.clone());
        hub.spawn(async move {
            let lost = connection.run(|frame| running.0.receive(frame)).await;
            running.0.end(&lost);
        });

        self.state
            .change(|state| (state.requester, state.last_error) = (Some(requester.clone()), None));
        if !self.target.is_guest && hub.has_joined(requester.peer()) {
            requester.retire(Goodbye::Renew);
        }

        let over = loop {
            let idle_at = self.idle_at(&requester, hub.options.timing.idle_after);
            tokio::select! {
                biased;
                phase = requester.wait_until_not_open() => {
                    break match phase {
                        Phase::Retired(Goodbye::Renew) => EndReason::DialAgain,
                        Phase::Open | Phase::Retired(_) => EndReason::Pause,
                        Phase::Ended(lost) => {
                            self.state.change(|state| state.last_error = Some(Cause::Lost(lost)));
                            EndReason::Pause
                        }
                    };
                }
                () = self.forgotten() => break EndReason::Forgotten,
                () = sleep_until(idle_at) => {
                    if self.idle_at(&requester, hub.options.timing.idle_after) <= Instant::now() {
                        requester.retire(Goodbye::Done);
                        break EndReason::Unused;
                    }
                }
            }
        };

        self.state.change(|state| {
            state.requester = None;
            // Mark this dial as finished. Clearing the cause keeps waiters from treating the dial as a failure.
            state.failed = state.begun;
            state.cause = None;
        });
        over
    }

    async fn dial(&self, hub: &Arc<Hub>) -> Result<EstablishedLink, Cause> {
        dial(hub, &self.target).await.map_err(|error| {
            let cause = match (&error, error.reason()) {
                (HandshakeError::Unresolved(why), _) => Cause::Unresolved(why.clone()),
                // A timeout means that the peer is slow or distant, which is not a rejection.
                (_, None | Some(Reason::TimedOut)) => Cause::Unreachable(error.to_string()),
                (_, Some(reason)) => Cause::Refused(reason),
            };
            let is_news = self.state.inspect(|state| state.cause.as_ref() != Some(&cause));
            hub.report_refused(Side::Dialled, &self.target.address, &error, is_news);
            cause
        })
    }

    fn idle_at(&self, requester: &Requester, idle_after: Duration) -> Instant {
        match requester.unused_since() {
            Some(unused) => unused.max(*self.used_at.lock()) + idle_after,
            None => Instant::now() + idle_after,
        }
    }
}

/// A guard that ends a connection's requests even if the connection's task is aborted.
struct EndOnDrop(Arc<Requester>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.end(&super::LossReason::ClosedHere);
    }
}

/// Dials a target, trying each endpoint of its host name in turn.
async fn dial(hub: &Arc<Hub>, target: &Target) -> Result<EstablishedLink, HandshakeError> {
    let Some(name) = hub.names.entry(&target.address) else {
        return dial_endpoint(hub, target, &target.address).await;
    };

    if let Some(lookup) = name.look_up(&hub.outside.network, &target.address) {
        hub.spawn(lookup);
    }

    let mut refusal = None;
    let mut silence = None;
    for endpoint in name.endpoints().await {
        match dial_endpoint(hub, target, &endpoint).await {
            Ok(established) => {
                name.worked(&endpoint);
                return Ok(established);
            }
            Err(error) if matches!(error.reason(), None | Some(Reason::TimedOut)) => silence = Some(error),
            Err(error) => refusal = refusal.or(Some(error)),
        }
    }

    let unresolved = name.failure().map(HandshakeError::Unresolved);
    let error = refusal.or(unresolved).or(silence);
    Err(error.unwrap_or_else(|| HandshakeError::Unresolved("the name service has not answered".to_owned())))
}

/// Dials one endpoint. Retries with the previous secret if the peer rejects the current secret.
async fn dial_endpoint(
    hub: &Arc<Hub>,
    target: &Target,
    endpoint: &str,
) -> Result<EstablishedLink, HandshakeError> {
    let (secret, previous) = match &hub.options.security {
        Security::Secret { current, previous } => (Some(current), previous.as_ref()),
        Security::Tls(_) | Security::Insecure => (None, None),
    };

    if let Ok(endpoint) = endpoint.parse::<SocketAddr>() {
        // The peer will dial this node too, so protect handshakes from its address against eviction.
        hub.state().lobby.add_node_address(endpoint.ip());
    }

    let attempt = async |secret| {
        let dialled = timeout(hub.options.timing.handshake_max * HANDSHAKE_STEPS_MAX, async {
            let stream = hub.local_node().step(hub.outside.network.dial(endpoint)).await?;
            // Read the identity again, because this node may have joined a cluster while connecting.
            let mut own = hub.local_node();
            if target.is_guest {
                own.identity.cluster = None;
            }
            handshake::dial(&own, &hub.options.security, secret, target, stream).await
        });
        dialled
            .await
            .unwrap_or(Err(HandshakeError::Here(Reason::TimedOut)))
    };

    let mut dialled = attempt(secret).await;
    if let (Err(HandshakeError::ByPeer(Reason::WrongSecret)), Some(previous)) = (&dialled, previous) {
        tracing::info!(
            address = target.address,
            "the current secret is refused; trying the previous one"
        );
        dialled = attempt(Some(previous)).await;
    }
    dialled
}

/// Exponential backoff with jitter, so that nodes do not dial in lockstep.
struct Backoff<'a> {
    timing: &'a Timing,
    random: &'a dyn Random,
    pause: Duration,
}

impl<'a> Backoff<'a> {
    fn new(timing: &'a Timing, random: &'a dyn Random) -> Self {
        let pause = timing.backoff_min;
        Self {
            timing,
            random,
            pause,
        }
    }

    fn reset(&mut self) {
        self.pause = self.timing.backoff_min;
    }

    fn lengthen(&mut self) {
        self.pause = self.timing.backoff_max;
    }

    /// Returns a random pause between half and all of the current backoff, and doubles the backoff up to its maximum.
    fn next(&mut self) -> Duration {
        let mut bytes = [0; 4];
        self.random.fill(&mut bytes);
        let half = self.pause / 2;
        let pause = half + half.mul_f64(f64::from(u32::from_le_bytes(bytes)) / f64::from(u32::MAX));
        self.pause = (self.pause * 2).min(self.timing.backoff_max);
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct FixedRandom(u8);

    impl Random for FixedRandom {
        fn fill(&self, buffer: &mut [u8]) {
            buffer.fill(self.0);
        }
    }

    #[test]
    fn pauses_grow_to_a_limit() {
        let timing = Timing::default();
        for random in [0x00, 0x5a, 0xff].map(FixedRandom) {
            let mut backoff = Backoff::new(&timing, &random);
            let mut whole = timing.backoff_min;
            for _ in 0..10 {
                let pause = backoff.next();
                assert!(pause >= whole / 2 && pause <= whole, "{pause:?} of {whole:?}");
                whole = (whole * 2).min(timing.backoff_max);
            }
            backoff.reset();
            assert!(backoff.next() <= timing.backoff_min);
        }
    }
}
