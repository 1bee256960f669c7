//! Serves the requests that other instances relay (`relay.rs`), each in a task on the reactors.
//!
//! The task keeps a response's received messages until the relaying instance reports whether the client got the
//! response. The rest of a large body and the events of a stream are sent on demand, so a slow client never blocks the
//! link between the instances.

use std::collections::HashMap;
use std::future::ready;
use std::pin::pin;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use admission::{Client, Permit, Proof, Resource};
use api_core::{
    Answer, AnswerHold, LongPoll, Refusal, RelayReply, RelaySignal, RelayVerb, RelayedCall, Request,
};
use api_router::refusal;
use axum::body::Bytes;
use broker::{Broker, Status};
use futures_util::future::BoxFuture;
use instances::{HandlerError, PieceSender, RelayHandler, Service};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep_until, timeout};
use tracing::error;
use types::TenantId;

use super::departure::may_wait_by_default;
use super::event_stream::next_events;
use super::exchange::DataPlane;
use super::relay::{SHORT_BYTES, Windows, windows};
use crate::net::Meter;
use crate::node::drain::InFlight;

/// Maximum number of response body bytes in one reply to the relaying instance. Bodies are split because an escaped
/// response can exceed the maximum message size of the link between instances.
const PART_BYTES: usize = 4 << 20;
/// Size at which a reply stops collecting further events.
const EVENTS_BYTES: usize = 64 * 1024;
/// Time for which a call's state is kept without a follow-up request from the relaying instance. Even an idle stream
/// produces an event, and thus a new request, within this time.
const KEPT_FOR: Duration = Duration::from_secs(30);
/// Capacity of a call's channel for follow-up requests. An instance sends one request at a time, but retries requests
/// that got no reply.
const ORDERS_MAX: usize = 8;

/// The handler for requests that are relayed to this instance.
#[derive(Debug)]
struct Handler {
    /// The data plane. Weak to avoid a cycle, because the plane references the instance that owns this handler.
    plane: Weak<DataPlane>,
    broker: Broker,
    reactors: Handle,
    /// Shutdown guard. Each call holds a sender, as a connection does, so that a stopping server waits for the call.
    open: mpsc::WeakSender<()>,
    calls: Calls,
    windows: Windows,
}

/// The calls in progress, keyed by the relaying instance's id and the ticket number that this relaying instance
/// assigned to the call.
type Calls = Arc<Mutex<HashMap<(u64, u64), ListedPoll>>>;

#[derive(Debug, Clone)]
struct ListedPoll {
    poll: Arc<OnceLock<LongPoll>>,
    orders: mpsc::Sender<Order>,
}

/// A follow-up request from the relaying instance, and the channel for the reply. If the channel is dropped, the
/// relaying instance gets `Done`.
type Order = (RelayVerb, oneshot::Sender<Bytes>);

/// State of one relayed call. The state is kept while the response has unsent body bytes, messages that await a
/// delivery report, or an open event stream.
struct Call {
    plane: Arc<DataPlane>,
    calls: Calls,
    name: (u64, u64),
    orders: mpsc::Receiver<Order>,
    windows: Windows,
    open: Option<mpsc::Sender<()>>,
    _in_flight: InFlight,
}

/// A reply that counts against its account's limit on bytes in flight until the link has sent the reply.
struct CountedReply {
    bytes: Bytes,
    _permit: Permit<Option<TenantId>>,
}

/// Registers the handler for relayed requests, if this server is an instance over Redis. Must be called within the
/// reactors' runtime.
pub(super) fn install(plane: &Arc<DataPlane>, open: mpsc::WeakSender<()>) {
    let Some(instance) = plane.pages.health.deployment.instance() else {
        return;
    };
    let handler = Handler {
        plane: Arc::downgrade(plane),
        broker: plane.api.core.broker().for_operators(),
        reactors: Handle::current(),
        open,
        calls: Calls::default(),
        windows: windows(),
    };
    instance.serve_relayed(Service::Data, Arc::new(handler));
}

impl RelayHandler for Handler {
    fn call(&self, from: u64, body: Bytes) -> BoxFuture<'static, Bytes> {
        let Some((verb, ticket)) = RelayVerb::decode(&body) else {
            error!("a relayed request cannot be read");
            return Box::pin(ready(RelaySignal::NotTaken.encode()));
        };

        let name = (from, ticket);
        let (reply, replied) = oneshot::channel();
        let listed = || self.calls.lock().get(&name).cloned();

        match verb {
            RelayVerb::Call => {
                if self.begin(name, body, reply).is_none() {
                    return Box::pin(ready(RelaySignal::NotTaken.encode()));
                }
            }
            RelayVerb::IsWaiting => {
                let poll = listed().and_then(|call| call.poll.get().cloned());
                return Box::pin(is_waiting(self.broker.clone(), poll));
            }
            RelayVerb::More | RelayVerb::Delivered | RelayVerb::Undelivered => {
                // If the call has ended, `reply` is dropped and the relaying instance gets `Done`.
                drop(listed().map(|call| call.orders.try_send((verb, reply))));
            }
        }

        Box::pin(async move { replied.await.unwrap_or_else(|_| RelaySignal::Done.encode()) })
    }

    fn stream(&self, _: u64, _: Bytes, _: PieceSender) -> BoxFuture<'static, Result<(), HandlerError>> {
        Box::pin(ready(Err(HandlerError::UnknownKind)))
    }
}

impl Handler {
    /// Spawns the task of a call. Returns `None` if this server is not accepting calls.
    fn begin(&self, name: (u64, u64), bytes: Bytes, reply: oneshot::Sender<Bytes>) -> Option<()> {
        if self.broker.status() != Status::Serving {
            return None;
        }

        let plane = self.plane.upgrade()?;
        let in_flight = plane.pages.health.drain.accept()?;
        let open = self.open.upgrade()?;

        let poll = Arc::new(OnceLock::new());
        let (sender, orders) = mpsc::channel(ORDERS_MAX);
        let listed = ListedPoll {
            poll: Arc::clone(&poll),
            orders: sender,
        };
        self.calls.lock().insert(name, listed);

        let call = Call {
            plane,
            calls: self.calls.clone(),
            name,
            orders,
            windows: self.windows.clone(),
            open: Some(open),
            _in_flight: in_flight,
        };
        self.reactors.spawn(call.run(bytes, poll, reply));
        Some(())
    }
}

async fn is_waiting(broker: Broker, poll: Option<LongPoll>) -> Bytes {
    let is_waiting = match poll {
        Some(LongPoll::Requested) => true,
        Some(LongPoll::QueueDefault(key)) => may_wait_by_default(&broker, key).await,
        None => false,
    };
    if is_waiting {
        RelaySignal::Waiting.encode()
    } else {
        RelaySignal::Done.encode()
    }
}

impl Call {
    /// Runs the call and sends the reply. Any early return drops the response, which returns its messages to the queue.
    async fn run(mut self, bytes: Bytes, poll: Arc<OnceLock<LongPoll>>, mut reply: oneshot::Sender<Bytes>) {
        let answer = tokio::select! {
            biased;
            answer = Box::pin(run_relayed_call(&self.plane, bytes, &poll)) => answer,
            () = reply.closed() => return,
        };
        let Some(mut answer) = answer else {
            drop(reply.send(RelaySignal::NotTaken.encode()));
            return;
        };

        let first = RelayReply::encode_answer(&answer, PART_BYTES);
        drop(next_part(&mut answer));
        if !send(&self.windows, answer.tenant, first, reply).await {
            return;
        }

        answer.wait_for_client();
        match answer.kept() {
            AnswerHold::Events => Box::pin(self.pass_events(&answer)).await,
            AnswerHold::Nothing | AnswerHold::Messages | AnswerHold::MessagesToDelete => {
                Box::pin(self.keep(answer)).await
            }
        }
    }

    /// Keeps the rest of the body until it is fetched, and keeps the messages until the relaying instance reports their
    /// delivery.
    async fn keep(&mut self, mut answer: Answer) {
        while answer.has_messages() || !answer.body.is_empty() {
            let Ok(Some((verb, reply))) = timeout(KEPT_FOR, self.orders.recv()).await else {
                // The relaying instance may have died after delivering the messages. Returning the messages to the
                // queue could lease them twice.
                return answer.abandon();
            };
            match verb {
                RelayVerb::More => {
                    let part = RelayReply::encode_part(&next_part(&mut answer));
                    if !send(&self.windows, answer.tenant, part, reply).await {
                        return;
                    }
                }
                RelayVerb::Delivered => {
                    answer.delivered(self.plane.api.core.broker()).await;
                    drop(reply);
                    return;
                }
                RelayVerb::Undelivered | RelayVerb::Call | RelayVerb::IsWaiting => return,
            }
        }
    }

    /// Buffers the events of a stream, and sends them when the relaying instance requests more.
    async fn pass_events(&mut self, answer: &Answer) {
        // A shutdown does not wait for event streams.
        drop(self.open.take());

        let api = &self.plane.api;
        let mut next = pin!(next_events(api, answer));
        let mut events = Vec::<u8>::new();
        let mut has_ended = false;
        let mut asked = None;
        let mut until = Instant::now() + KEPT_FOR;

        loop {
            tokio::select! {
                biased;
                event = &mut next, if !has_ended && events.len() < EVENTS_BYTES => {
                    has_ended = event.is_none();
                    events.extend_from_slice(&event.unwrap_or_default());
                    next.set(next_events(api, answer));
                }
                order = self.orders.recv() => {
                    let Some((RelayVerb::More, reply)) = order else { return };
                    asked = Some(reply);
                    until = Instant::now() + KEPT_FOR;
                }
                () = sleep_until(until.into()) => return,
            }

            if events.is_empty() && has_ended {
                return;
            }
            if let Some(reply) = asked.take_if(|_| !events.is_empty()) {
                drop(reply.send(RelayReply::encode_part(&std::mem::take(&mut events))));
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.calls.lock().remove(&self.name);
    }
}

impl AsRef<[u8]> for CountedReply {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Runs a relayed call within the sender's memory and CPU shares. Returns `None` if the call cannot be decoded, or if
/// another instance has to serve the call.
async fn run_relayed_call(plane: &DataPlane, bytes: Bytes, poll: &OnceLock<LongPoll>) -> Option<Answer> {
    let Some(call) = RelayedCall::decode(&bytes) else {
        error!("a relayed request cannot be read");
        return None;
    };

    let started = Instant::now();
    let mut request = call.request();
    let sender = relayed_sender(plane, &request);
    request.requester = sender;
    request.poll = Some(poll);

    let Some(_permit) = plane.bodies.permit().complete(bytes.len(), || sender) else {
        return Some(refusal(
            &request,
            call.body,
            Refusal::Overloaded(Resource::RequestBodies),
        ));
    };

    let meter = Meter::default();
    plane.clients.cpu.assign(&meter, sender);
    let work = pin!(async {
        let answer = plane.api.call(&request, call.body).await;
        match &plane.relay {
            Some(relay) if call.may_relay && answer.not_held().is_some() => {
                Box::pin(relay.call(&request, call.body, answer, started)).await
            }
            Some(_) | None => answer,
        }
    });

    let answer = meter.run(work).await;
    answer.not_held().is_none().then_some(answer)
}

fn relayed_sender(plane: &DataPlane, request: &Request<'_>) -> Client {
    let client = Client {
        address: request.address().unwrap_or(Client::ANONYMOUS.address),
        ..Client::ANONYMOUS
    };
    if let Some(caller) = request.relayed.and_then(|relayed| relayed.caller.as_ref()) {
        return client.with(Proof::Signed, Some(caller.tenant));
    }
    let account = plane.api.core.claimed_account(request);
    client.with(account.map_or(Proof::NoKey, |_| Proof::Claimed), account)
}

/// Removes and returns the first [`PART_BYTES`] of the response body.
fn next_part(answer: &mut Answer) -> Bytes {
    let rest = answer.body.slice(PART_BYTES.min(answer.body.len())..);
    let mut part = std::mem::replace(&mut answer.body, rest);
    part.truncate(PART_BYTES);
    part
}

/// Sends a reply. A large reply first waits for capacity under the account's limit on bytes in flight. Returns whether
/// the relaying instance was still waiting.
async fn send(
    windows: &Windows,
    account: Option<TenantId>,
    bytes: Bytes,
    mut reply: oneshot::Sender<Bytes>,
) -> bool {
    if bytes.len() <= SHORT_BYTES {
        return reply.send(bytes).is_ok();
    }

    let permit = tokio::select! {
        permit = windows.acquire(account, bytes.len() as u64) => permit,
        () = reply.closed() => return false,
    };

    reply
        .send(Bytes::from_owner(CountedReply {
            bytes,
            _permit: permit,
        }))
        .is_ok()
}
