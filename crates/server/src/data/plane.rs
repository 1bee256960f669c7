//! The data plane: accepts connections, watches them, and bounds what all of them hold. `exchange.rs` serves one.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_core::{Answer, Request};
use api_router::Api;
use linger::Lingering;
use telemetry::{ActionLabel, LastAccount, Metrics, OK, RefusalReason, RequestKind, TracedRequest, Traces};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{self, MissedTickBehavior, interval, sleep_until};
use tracing::debug;
use types::QueueName;

use super::body_room::BodyRoom;
use super::extra_pages::ExtraPages;
use crate::net::{
    Addresses, Admission, Admitted, Connection, Connections, CpuShares, Listener, Order, Refused, Tls, Tries,
    WATCHDOG, wait_for_idle,
};
use crate::node::Health;

/// How long the accept loop rests when the process has no file handle left.
const ACCEPT_REST: Duration = Duration::from_millis(50);
/// Connections that may be accepted and not begun. The others wait in the system, and not before those that are served.
const ACCEPTED_MAX: usize = 64;
/// After so many connections, the accept loop waits until a reactor is idle, but no longer than [`ROUND_REST`]. Without the pause,
/// a flood delays open connections by seconds (decision 0015).
const ACCEPTS_PER_ROUND: u64 = 128;
const ROUND_REST: Duration = Duration::from_millis(5);

/// How long a server that stops waits for requests that have not come whole.
const UNFINISHED_FOR: Duration = Duration::from_secs(2);
/// How often it looks then for clients that do not read their answers.
const LAST_LOOKS: Duration = Duration::from_secs(1);

/// What all connections share.
#[derive(Debug)]
pub(crate) struct DataPlane {
    pub(crate) api: Api,
    pub(crate) health: Health,
    pub(crate) extra_pages: ExtraPages,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) labels: Labels,
    pub(crate) admission: Arc<Admission>,
    /// The certificates; none if the port speaks plain HTTP.
    pub(crate) tls: Option<Tls>,
    /// None if nobody wants to know.
    pub(crate) traces: Option<Arc<Traces>>,
    pub(crate) bodies: BodyRoom,
    /// Apart from the bodies, so that a flood of uploads cuts off no answer that its client is reading.
    pub(crate) answers: BodyRoom,
    pub(crate) addresses: Addresses,
    pub(crate) tries: Tries,
    pub(crate) refused: Refused,
    pub(crate) cpu: CpuShares,
    pub(crate) idle_timeout: Duration,
}

/// The metric label of each action, found once.
#[derive(Debug)]
pub(crate) struct Labels(Vec<(&'static str, ActionLabel)>);

impl Labels {
    pub(crate) fn new(metrics: &Metrics, actions: &[&'static str]) -> Self {
        Self(
            actions
                .iter()
                .map(|action| (*action, metrics.requests.action(action)))
                .collect(),
        )
    }

    fn of(&self, metrics: &Metrics, action: &'static str) -> ActionLabel {
        // The names that answers carry are those of the list itself.
        let known = self.0.iter().find(|(name, _)| std::ptr::eq(*name, action));
        known.map_or_else(|| metrics.requests.action(action), |(_, label)| *label)
    }
}

impl DataPlane {
    /// Accepts connections until `stop` changes, and watches them until they are closed. Every connection holds a clone
    /// of `open` until then.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut listener: Listener,
        mut stop: watch::Receiver<bool>,
        open: mpsc::Sender<()>,
    ) {
        let mut connections = Connections::new(self.idle_timeout);
        let accepted = Arc::new(Semaphore::new(ACCEPTED_MAX));
        let mut accepts = 0_u64;
        let mut accept = async || {
            accepts += 1;
            if accepts.is_multiple_of(ACCEPTS_PER_ROUND) {
                wait_for_idle(ROUND_REST).await;
            }
            let place = accepted
                .clone()
                .acquire_owned()
                .await
                .expect("it is never closed");
            let accepted = listener.accept(&self.addresses).await;
            accepted.map(|accepted| (accepted, place))
        };
        let [mut looks, mut watchdog] = [connections.look_interval(), WATCHDOG].map(|period| {
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        });
        loop {
            tokio::select! {
                accepted = accept() => match accepted {
                    Ok(((tcp, client), place)) => {
                        self.open(tcp, client.ip(), &mut connections, (open.clone(), place));
                    }
                    Err(error) => self.rest_after(&error).await,
                },
                _ = looks.tick() => connections.look(),
                _ = watchdog.tick() => {
                    self.admission.report();
                    self.cpu.prune();
                    self.metrics.accounts.mark(Instant::now());
                }
                _ = stop.changed() => break,
            }
        }
        drop((listener, open));
        connections.finish();
        sleep_until(time::Instant::now() + UNFINISHED_FOR).await;
        connections.end_unfinished();
        let mut last_looks = interval(LAST_LOOKS);
        loop {
            last_looks.tick().await;
            connections.look();
            connections.end_unread();
        }
    }

    fn open(
        self: &Arc<Self>,
        tcp: TcpStream,
        address: IpAddr,
        connections: &mut Connections,
        (held, accepted): (mpsc::Sender<()>, OwnedSemaphorePermit),
    ) {
        self.addresses.connected(address, Instant::now());
        let Some(place) = self.place(&tcp, address, connections) else {
            return;
        };
        // A socket that is gone already fails again at the first read.
        let _ = tcp.set_nodelay(true);
        let (plane, connection) = (self.clone(), connections.open(Some(place)));
        let mut socket = Lingering::new(tcp);
        // Two kinds of tasks, so that one without TLS takes no memory for it.
        match self.tls.clone() {
            None => tokio::spawn(async move {
                drop(accepted);
                plane.serve(&mut socket.tcp, &connection).await;
                close(socket, &connection).await;
                drop(held);
            }),
            Some(tls) => tokio::spawn(async move {
                drop(accepted);
                plane.serve_tls(&tls, &mut socket.tcp, &connection).await;
                close(socket, &connection).await;
                drop(held);
            }),
        };
    }

    /// Finds a place for a new connection, for which others may end.
    fn place(&self, tcp: &TcpStream, address: IpAddr, connections: &mut Connections) -> Option<Admitted> {
        let admit = || match self.addresses.proxies.trusts(address) {
            true => self.admission.admit_proxy(address, tcp),
            false => self.admission.admit(address, tcp),
        };
        let admitted = admit().or_else(|reason| {
            let ended = match reason {
                RefusalReason::AddressConnections => connections.make_room(Some(address), &self.addresses),
                // Files are free when those that were told to end have done so.
                RefusalReason::OpenFiles if connections.are_ending() => 0,
                RefusalReason::OpenFiles | RefusalReason::Connections => {
                    connections.make_room(None, &self.addresses)
                }
                RefusalReason::InboxFull | RefusalReason::RequestBytes => 0,
            };
            (0..ended).for_each(|_| self.admission.count_refusal(reason));
            admit()
        });
        admitted
            .inspect_err(|reason| self.admission.count_refusal(*reason))
            .ok()
    }

    async fn rest_after(&self, error: &io::Error) {
        // A client that went away before it was accepted is its own affair.
        if matches!(
            error.kind(),
            io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
        ) {
            return;
        }
        debug!(%error, "cannot accept connections");
        self.admission.count_refusal(RefusalReason::OpenFiles);
        let mut rest = interval(ACCEPT_REST);
        rest.tick().await;
        rest.tick().await;
    }

    /// Counts a request that was answered. Its connection keeps the account that it served last.
    pub(crate) fn observe(&self, answer: &Answer, started: Instant, last: &mut LastAccount) {
        let nanos = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let label = self.labels.of(&self.metrics, answer.action);
        self.metrics.requests.observe(label, answer.code, nanos);
        let kind = kind(answer);
        if kind == RequestKind::EmptyReceive {
            self.metrics.empty_receives.increment();
        }
        if let Some(tenant) = answer.tenant {
            let bytes = [answer.request_bytes, answer.body.len()];
            self.metrics.accounts.count(last, tenant.as_u64(), kind, bytes);
        }
    }

    /// Counts a request whose client has gone before the answer, or a flood of them would show nowhere.
    pub(crate) fn observe_abandoned(&self, request: &Request<'_>, body: &[u8]) {
        if let Some(tenant) = request.sender.and_then(|sender| sender.get()) {
            let (accounts, last) = (&self.metrics.accounts, &mut LastAccount::default());
            accounts.count(last, tenant.as_u64(), RequestKind::Other, [body.len(), 0]);
        }
    }

    /// Tells the collector of traces about a request that was answered.
    pub(crate) fn trace(&self, request: &Request<'_>, body: &[u8], answer: &Answer, started: Instant) {
        let Some(traces) = &self.traces else { return };
        let queue = api_core::queue_named(request, body);
        traces.request(&TracedRequest {
            action: answer.action,
            code: answer.code,
            status: answer.status.as_u16(),
            request_id: answer.request_id(),
            queue: queue.as_ref().map(QueueName::as_str),
            parent: request.headers.text("traceparent"),
            texts: [body, &answer.body],
            took: started.elapsed(),
        });
    }
}

/// Closes a connection once its client has the last answer. Until then it keeps its place, as one that does not read.
async fn close(socket: Lingering, connection: &Connection) {
    connection.waits_for_client();
    connection.unless(Order::Finish, pin!(socket.delivered())).await;
    if connection.order() == Order::Finish {
        socket.leave_to_kernel();
    }
}

fn kind(answer: &Answer) -> RequestKind {
    match (answer.code, answer.action) {
        (OK, "SendMessage" | "SendMessageBatch" | "SubmitJob" | "SubmitJobs") => RequestKind::Send,
        (OK, "sns:Publish" | "sns:PublishBatch" | "PublishMessage" | "PublishText") => RequestKind::Send,
        (OK, "ReceiveMessage" | "ClaimJobs" | "ConsumeMessages" | "ConsumeOne") if answer.take.is_none() => {
            RequestKind::EmptyReceive
        }
        (OK, "ReceiveMessage" | "ClaimJobs" | "ConsumeMessages" | "ConsumeOne") => RequestKind::Receive,
        (OK, _) => RequestKind::Other,
        (api_core::THROTTLED, _) => RequestKind::Throttled,
        // A tool that looks which port this is.
        (_, api_core::UNKNOWN_ACTION) => RequestKind::Other,
        (_, _) => RequestKind::Refused,
    }
}
