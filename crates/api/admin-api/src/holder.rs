//! Serves the requests that other instances relay for the partitions that this instance holds. `fanout/relay.rs` is the
//! sending side.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodRouter, any_service};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use instances::{HandlerError, PieceSender, RelayHandler, Service};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::fanout::{Envelope, Head, REGION, RelayedAdmission, RelayedCall, misdirected, pack, unpack};
use crate::protocol::answer::answer;
use crate::protocol::request_context::RequestContext;
use crate::state::deployment::Deployment;
use crate::state::server_state::ServerState;
use crate::state::views::Views;
use crate::table::{answer_part, routes};

/// Maximum number of body bytes that are sent together with the response head.
const BEGINNING_BYTES_MAX: usize = 1 << 20;
/// Time for which the remainder of a body is kept for the requesting instance to fetch.
const REMAINDER_LIFETIME: Duration = Duration::from_secs(10);

type Remainder = BoxStream<'static, Result<Bytes, axum::Error>>;

/// The unsent remainders of long responses, keyed by the ticket number with which the requesting instance fetches them.
#[derive(Default)]
struct Remainders {
    last_ticket: AtomicU64,
    waiting: Mutex<BTreeMap<u64, Remainder>>,
}

/// The handler for relayed requests to the partitions that this instance holds.
#[derive(Debug, Clone)]
struct RelayServer {
    state: ServerState,
    router: Router,
    /// The runtime of the control port. Relayed requests run here, because the links between instances run on the
    /// reactors, which admin requests must not slow down.
    runtime: Handle,
    remainders: Arc<Remainders>,
}

/// Starts serving relayed requests from other instances on the current runtime.
pub(crate) fn serve_relayed(state: &ServerState) {
    let (deployment, views): (Deployment, Arc<Views>) = state.service();
    if let Some(instance) = deployment.instance() {
        let server = RelayServer {
            state: state.clone(),
            router: routes().with_state(state.clone()),
            runtime: views.runtime.get_or_init(Handle::current).clone(),
            remainders: Arc::default(),
        };
        instance.serve_relayed(Service::Control, Arc::new(server));
    }
}

impl RelayHandler for RelayServer {
    fn call(&self, _: u64, request: Bytes) -> BoxFuture<'static, Bytes> {
        let answered = self.spawn(Box::pin(self.clone().answer(request)));
        // An empty response tells the sender that the outcome is unknown.
        Box::pin(async move { answered.await.unwrap_or_default() })
    }

    fn stream(
        &self,
        _: u64,
        ticket: Bytes,
        pieces: PieceSender,
    ) -> BoxFuture<'static, Result<(), HandlerError>> {
        let ticket = <[u8; 8]>::try_from(&ticket[..]).ok().map(u64::from_le_bytes);
        let rest = ticket.and_then(|ticket| self.remainders.waiting.lock().remove(&ticket));
        let sent = self.spawn(Box::pin(async move { send(rest?, pieces).await }));
        Box::pin(async move {
            let broken = || HandlerError::Failed("the rest of the answer was not sent completely".to_owned());
            sent.await.ok_or_else(broken)
        })
    }
}

async fn send(mut rest: Remainder, mut pieces: PieceSender) -> Option<()> {
    while let Some(bytes) = rest.next().await {
        let mut bytes = bytes.ok()?;
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(pieces.piece_bytes_max()));
            pieces.send(piece).await.ok()?;
        }
    }
    Some(())
}

impl RelayServer {
    /// Runs `work` on the control port's runtime. Dropping the returned future cancels the work, so that a relayed
    /// receive does not lease messages for a client that has disconnected.
    fn spawn<T: Send + 'static>(&self, work: BoxFuture<'static, Option<T>>) -> BoxFuture<'static, Option<T>> {
        let mut task = JoinSet::new();
        task.spawn_on(work, &self.runtime);
        Box::pin(async move { task.join_next().await?.ok()? })
    }

    async fn answer(self, request: Bytes) -> Option<Bytes> {
        let remainders = Arc::clone(&self.remainders);
        let (head, body) = self.respond(request).await?.into_parts();

        let mut body = body.into_data_stream();
        let mut beginning = Vec::new();
        while let Some(bytes) = body.next().await {
            let bytes = bytes.ok()?;
            if beginning.len() + bytes.len() > BEGINNING_BYTES_MAX {
                let ticket = remainders.keep(stream::iter([Ok(bytes)]).chain(body).boxed());
                return Some(pack(&Head::new(&head, Some(ticket)), &beginning));
            }
            beginning.extend_from_slice(&bytes);
        }

        Some(pack(&Head::new(&head, None), &beginning))
    }

    /// Executes a relayed request. Returns `None` if the request cannot be understood, for example because it comes
    /// from a later version.
    async fn respond(self, request: Bytes) -> Option<Response> {
        let (envelope, body): (Envelope, Bytes) = unpack(&request)?;
        let caller = envelope.caller();
        let host = envelope.host;

        match envelope.asked {
            RelayedCall::Request {
                target,
                method,
                uri,
                region,
                job_position,
            } => {
                let mut request = http::Request::builder().method(method.as_str()).uri(uri);
                if let Some(region) = region {
                    request = request.header(REGION, region);
                }
                let request = request.extension(RelayedAdmission { caller, host, target });
                let request: Request = request.body(Body::from(body)).ok()?;
                let service: MethodRouter = any_service(self.router);
                let response = <MethodRouter as Handler<(), ()>>::call(service, request, ());
                Some(broker::with_job_position(job_position, response).await)
            }
            RelayedCall::Part { partition, question } => {
                let Some(state) = self.state.within_if_complete(partition) else {
                    return Some(misdirected());
                };
                let answered = answer_part(&question, state, RequestContext::new(caller, &host), body)?;
                Some(answered.await.unwrap_or_else(answer))
            }
        }
    }
}

impl Remainders {
    /// Stores the remainder of a body for a limited time, and returns the ticket for fetching it.
    fn keep(self: Arc<Self>, rest: Remainder) -> u64 {
        let ticket = self.last_ticket.fetch_add(1, Ordering::Relaxed);
        self.waiting.lock().insert(ticket, rest);
        tokio::spawn(async move {
            timeout(REMAINDER_LIFETIME, pending::<()>())
                .await
                .unwrap_or_default();
            drop(self.waiting.lock().remove(&ticket));
        });
        ticket
    }
}

impl std::fmt::Debug for Remainders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Remainders").finish_non_exhaustive()
    }
}
