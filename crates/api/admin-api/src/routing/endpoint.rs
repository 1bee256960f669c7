//! The [`Endpoint`] trait, and the code that authorizes, parses and dispatches a request to an endpoint.

use std::any::TypeId;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use admin_model::route::{Nothing, Route};
use axum::body::{Body, Bytes};
use axum::extract::{
    DefaultBodyLimit, FromRequest, FromRequestParts, Path, Query, RawPathParams, Request, State,
};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::request::Parts;
pub(crate) use http::{Method, StatusCode};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use turns::aside;

use crate::access::directory::Directory;
use crate::access::gate::Gate;
use crate::access::session::Browser;
pub(crate) use crate::fanout::Runs;
use crate::fanout::{REGION, RelayedAdmission, carry_out};
pub(crate) use crate::protocol::answer::{AdminAnswer, AdminError};
use crate::protocol::answer::{JSON, answer, encode, json};
use crate::protocol::caller::{Caller, Role};
use crate::protocol::refusals::{read, refused, too_large, unreadable};
use crate::protocol::request_context::RequestContext;
use crate::routing::parameters::{check_no_members, check_query};
use crate::state::clock::seconds_until;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

/// The server's handler for one [`Route`].
pub(crate) trait Endpoint:
    Route<Path: Input, Query: Input, Body: Input, Reply: Reply> + Sized
{
    /// One-line summary for the OpenAPI description, starting with a verb.
    const SUMMARY: &'static str;
    /// The HTTP status of a successful response.
    const STATUS: StatusCode = StatusCode::OK;
    /// The minimum role that may call the endpoint.
    const ACCESS: Access = Access::Admin;
    /// Maximum body size for an endpoint that needs no authentication. The limit is small because such bodies count
    /// towards no memory limit, and are decoded on the thread that also serves `/health`.
    const ANONYMOUS_BODY_BYTES_MAX: usize = 512;
    /// Whether a `GET` returns queues, accounts or other stored state. If so, a node that has not loaded its state yet
    /// must not return an empty result.
    const SHOWS_STATE: bool = true;
    /// The instance on which the endpoint runs if there are several partitions.
    const RUNS: Runs = Runs::AtAccount;

    /// The services that the endpoint may use: a single service, or a tuple of services.
    type Services: FromState;

    fn run(
        services: &Self::Services,
        call: Call<Self>,
    ) -> impl Future<Output = Result<Self::Reply, AdminAnswer>> + Send;
}

/// The callers that may use an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Admins.
    Admin,
    /// Admins, and the role `backup`.
    Backup,
    /// Admins and operators. The endpoint must omit accounts for which [`Caller::sees`] is false. A `{tenant}` in the
    /// path is checked before the endpoint runs.
    Operator,
    /// Admins, operators and viewers, with the same account checks as for [`Access::Operator`].
    Viewer,
    /// Any caller, without authentication. The endpoint checks any credentials itself.
    Anyone,
}

impl Access {
    /// Returns the minimum role among viewer, operator and admin, or `None` if no credentials are needed.
    pub(crate) fn role(self) -> Option<Role> {
        match self {
            Self::Admin | Self::Backup => Some(Role::Admin),
            Self::Operator => Some(Role::Operator),
            Self::Viewer => Some(Role::Viewer),
            Self::Anyone => None,
        }
    }
}

/// A parsed request.
pub(crate) struct Call<E: Endpoint> {
    pub(crate) path: E::Path,
    pub(crate) query: E::Query,
    pub(crate) body: E::Body,
    pub(crate) context: RequestContext,
    /// The session-related headers and cookies of the request.
    pub(crate) browser: Browser,
    /// Whether the client is reconnecting to an event stream, as shown by the `Last-Event-ID` header.
    pub(crate) is_resumed: bool,
}

/// Request extension with a caller that this node has already authenticated. Clients cannot set extensions.
#[derive(Debug, Clone)]
pub(crate) struct Identified {
    pub(crate) caller: Caller,
    /// The fence that [`admit`] has returned.
    pub(crate) fence: Option<u64>,
}

/// The path, query or body of a request.
pub(crate) trait Input: DeserializeOwned + JsonSchema + Send {}

impl<T: DeserializeOwned + JsonSchema + Send> Input for T {}

/// The response type of an endpoint.
pub(crate) trait Reply: Send {
    const CONTENT_TYPE: &'static str;

    fn schema(schemas: &mut SchemaGenerator) -> Schema;
    fn respond(self, status: StatusCode) -> Response;
}

impl<T: Serialize + JsonSchema + Send> Reply for T {
    const CONTENT_TYPE: &'static str = JSON;

    fn schema(schemas: &mut SchemaGenerator) -> Schema {
        schemas.subschema_for::<T>()
    }

    fn respond(self, status: StatusCode) -> Response {
        json((status, encode(&self)))
    }
}

/// One endpoint in the table of endpoints, with its types erased.
pub(crate) struct Entry {
    pub(crate) name: &'static str,
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) status: StatusCode,
    pub(crate) access: Access,
    pub(crate) schemas: fn(&mut SchemaGenerator) -> Schemas,
    shows_state: bool,
    runs: Runs,
    run: fn(&ServerState, RequestContext, Request) -> BoxFuture<'_, Result<Response, AdminAnswer>>,
}

/// The JSON schemas of an endpoint's request and response.
pub(crate) struct Schemas {
    pub(crate) path: Schema,
    pub(crate) query: Schema,
    pub(crate) body: Schema,
    pub(crate) reply: Schema,
    pub(crate) content_type: &'static str,
}

impl Entry {
    pub(crate) const fn new<E: Endpoint>(name: &'static str) -> Self {
        Self {
            name,
            method: E::METHOD,
            path: E::PATH,
            summary: E::SUMMARY,
            status: E::STATUS,
            access: E::ACCESS,
            schemas: |schemas| Schemas {
                path: schemas.subschema_for::<E::Path>(),
                query: schemas.subschema_for::<E::Query>(),
                body: schemas.subschema_for::<E::Body>(),
                reply: E::Reply::schema(schemas),
                content_type: E::Reply::CONTENT_TYPE,
            },
            shows_state: E::SHOWS_STATE,
            runs: E::RUNS,
            run: |state, context, request| Box::pin(run::<E>(state, context, request)),
        }
    }

    /// Returns the least role that may call the endpoint, or `None` if no credentials are needed.
    pub(crate) fn least_role(&self) -> Option<Role> {
        if self.access == Access::Backup {
            Some(Role::Backup)
        } else {
            self.access.role()
        }
    }

    /// Returns the axum handler for the endpoint's method.
    pub(crate) fn route(&'static self) -> MethodRouter<ServerState> {
        let method = MethodFilter::try_from(self.method.clone()).expect("axum knows the methods of REST");
        on(method, move |State(state), request| serve(self, state, request))
    }
}

/// Authorizes and handles a request to an endpoint. Only [`run`] is generic, so that the remaining code is not compiled
/// once per endpoint.
async fn serve(entry: &'static Entry, state: ServerState, request: Request) -> Response {
    let mut context = state.anonymous_context();
    let (mut head, body) = request.into_parts();
    let region = head.headers.get(REGION);
    context.region = region.and_then(|region| region.to_str().ok()?.parse().ok());

    let mut fence = None;
    if let Some(role) = entry.least_role() {
        match admit(&state, &mut context, &mut head, role).await {
            Ok(admitted) => fence = admitted,
            Err(refused) => return answer(refused),
        }
    }

    let here = move |state, context, request| -> BoxFuture<'static, Response> {
        Box::pin(serve_here(entry, state, context, request))
    };
    let request = Request::from_parts(head, body);
    let replied = Box::pin(carry_out(state, context, entry.runs, request, &here));
    broker::track_call(fence, replied).await.unwrap_or_else(answer)
}

async fn serve_here(
    entry: &'static Entry,
    state: ServerState,
    context: RequestContext,
    request: Request,
) -> Response {
    let caller = context.caller.clone();
    let mut replied = pin!(async {
        if entry.method == Method::GET && entry.shows_state {
            state
                .broker()
                .has_state()
                .await
                .map_err(|error| refused(&error))?;
        }
        (entry.run)(&state, context, request).await
    });

    let replied = if entry.access != Access::Anyone && entry.method == Method::GET {
        // Run as blocking work, because the cost depends on the accounts' data, and this thread also serves `/health`
        // and `/ready`.
        poll_fn(|task| aside(|| replied.as_mut().poll(task))).await
    } else {
        replied.await
    };
    replied.map_or_else(answer, |response| {
        end_stream_with_session(&state, caller, response)
    })
}

/// Authenticates the caller, and rejects an insufficient role or a `{tenant}` in the path that the caller may not see.
///
/// Returns the fence for `broker::track_call`: a log position with which the leader detects that the caller's
/// permissions have changed since this check.
pub(crate) async fn admit(
    state: &ServerState,
    context: &mut RequestContext,
    head: &mut Parts,
    role: Role,
) -> Result<Option<u64>, AdminAnswer> {
    let mut fence = None;
    if let Some(relayed) = head.extensions.get::<RelayedAdmission>().cloned() {
        (context.caller, context.host) = (relayed.caller, relayed.host);
    } else if let Some(identified) = head.extensions.get::<Identified>().cloned() {
        (context.caller, fence) = (identified.caller, identified.fence);
    } else {
        let gate: Gate = state.service();
        context.caller = gate.identify_slowly(&head.headers, &head.extensions).await?;
        if context.caller.is_person {
            // Catch up and authenticate again, because the operator may have been removed by an entry that this node
            // has not applied.
            fence = state
                .broker()
                .refresh_rights()
                .await
                .map_err(|error| refused(&error))?;
            context.caller = gate.identify_slowly(&head.headers, &head.extensions).await?;
        }
    }

    context.caller.require(role)?;
    if context.caller.accounts().is_some() {
        let variables = RawPathParams::from_request_parts(head, &()).await;
        let variables = variables.map_err(|refused| unreadable(refused.body_text()))?;
        let resolver: Resolver = state.service();
        for (_, tenant) in variables.iter().filter(|(name, _)| *name == "tenant") {
            resolver.own_account(&context.caller, tenant)?;
        }
    }
    Ok(fence)
}

/// Makes an event stream end when the reader's token or session expires, or the reader's operator is removed.
fn end_stream_with_session(state: &ServerState, caller: Caller, response: Response) -> Response {
    let kind = response.headers().get(CONTENT_TYPE);
    if !caller.is_person || kind.is_none_or(|kind| kind != "text/event-stream") {
        return response;
    }

    let directory: Arc<Directory> = state.service();
    let left = caller
        .expires
        .map_or(u64::MAX, |expires| seconds_until(state.broker(), expires));
    let ended = async move { timeout(Duration::from_secs(left), directory.removed(&caller)).await };
    response.map(|body| Body::from_stream(body.into_data_stream().take_until(ended)))
}

async fn run<E: Endpoint>(
    state: &ServerState,
    context: RequestContext,
    request: Request,
) -> Result<Response, AdminAnswer> {
    let (mut parts, body) = request.into_parts();
    let path = Path::from_request_parts(&mut parts, &()).await;
    let Path(path) = path.map_err(|refused| unreadable(refused.body_text()))?;

    check_query::<E::Query>(&parts.uri)?;
    let query = Query::try_from_uri(&parts.uri);
    let Query(query) = query.map_err(|refused| unreadable(refused.body_text()))?;

    let browser = Browser::from_request(&parts.headers, &parts.extensions);
    let is_resumed = parts.headers.contains_key("last-event-id");
    let bytes_max = (E::ACCESS == Access::Anyone).then_some(E::ANONYMOUS_BODY_BYTES_MAX);
    let mut body = read_body(Request::from_parts(parts, body), bytes_max).await?;
    if TypeId::of::<E::Body>() == TypeId::of::<Nothing>() {
        check_no_members(&body)?;
        body.clear();
    }
    let body = read(&body)?;

    let call = Call {
        path,
        query,
        body,
        context,
        browser,
        is_resumed,
    };
    Ok(E::run(&state.service(), call).await?.respond(E::STATUS))
}

async fn read_body(mut request: Request, bytes_max: Option<usize>) -> Result<Bytes, AdminAnswer> {
    if let Some(bytes_max) = bytes_max {
        DefaultBodyLimit::max(bytes_max).apply(&mut request);
    }
    let body = Bytes::from_request(request, &()).await;
    body.map_err(|refused| too_large(refused.status(), refused.body_text()))
}
