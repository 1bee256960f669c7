//! The middleware around all routes, through which every action passes once.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use broker::Broker;
use http::request::Parts;
use http::{Method, StatusCode};
use queue_core::{ActionRepeat, ActionStep};
use serde_json::Value;
use tokio::sync::watch;
use types::{PartitionId, TenantId};

use super::attempts::{Attempts, Turn};
use super::errors::{no_subject, no_such_field, repeated};
use super::fields::unknown_field;
use super::locks::SubjectLocks;
use super::recorder::Recorder;
use super::reply::Reply;
use super::request::ActionRequest;
use super::route::ActionRoute;
use super::subject::Subject;
use super::terms::{CONDITION_HEADER, Terms};
use crate::accounts::keys::AccessKeys;
use crate::protocol::answer::{AdminAnswer, answer};
use crate::protocol::caller::{Caller, Role};
use crate::protocol::refusals::too_large;
use crate::routing::endpoint::{Entry, Identified, admit};
use crate::state::audit_log::AuditLog;
use crate::state::deployment::Deployment;
use crate::state::resolver::Resolver;
use crate::state::server_state::ServerState;

/// The state of the middleware.
pub(crate) struct ActionGuard {
    state: ServerState,
    table: &'static [Entry],
    /// The routes without this middleware.
    routes: Router,
    description: fn() -> &'static Value,
    attempts: Attempts,
    locks: Arc<SubjectLocks>,
}

/// The audit note to write if a destroying action is rejected.
struct RejectionNote {
    audit: AuditLog,
    caller: Caller,
    action: &'static str,
    target: String,
}

/// Handles a request for an action, and passes any other request on.
pub(crate) async fn guard_action(
    State(guard): State<Arc<ActionGuard>>,
    request: Request,
    next: Next,
) -> Response {
    if request.method() == Method::GET {
        return next.run(request).await;
    }

    let Some(route) = ActionRoute::find(guard.table, request.method(), request.uri()) else {
        if request.headers().contains_key(CONDITION_HEADER) {
            return answer(no_subject("it is not an action"));
        }
        return next.run(request).await;
    };

    let terms = match Terms::from_headers(request.headers()) {
        Ok(terms) => terms,
        Err(error) => return answer(error),
    };
    if terms.is_empty() && !route.action.destroys && request.method() != Method::PATCH {
        return next.run(request).await;
    }

    let replied = Box::pin(guard.serve(route, terms, request, next)).await;
    replied.map_or_else(answer, Reply::into_response)
}

impl ActionGuard {
    /// Creates the guard of `routes`, which serve `table` and have the OpenAPI `description`.
    pub(crate) fn new(
        state: ServerState,
        table: &'static [Entry],
        routes: Router,
        description: fn() -> &'static Value,
    ) -> Arc<Self> {
        Arc::new(Self {
            state,
            table,
            routes,
            description,
            attempts: Attempts::default(),
            locks: Arc::default(),
        })
    }

    async fn serve(
        self: Arc<Self>,
        mut route: ActionRoute,
        terms: Terms,
        request: Request,
        next: Next,
    ) -> Result<Reply, AdminAnswer> {
        let (mut head, body) = request.into_parts();
        let mut context = self.state.anonymous_context();
        let admitted = Box::pin(admit(&self.state, &mut context, &mut head, route.role)).await;
        let caller = context.caller;

        // No memory is spent on the body of an unknown caller.
        let body = match admitted {
            Err(error) if caller.name.is_empty() || error.status == StatusCode::UNAUTHORIZED => {
                return Err(error);
            }
            Ok(_) | Err(_) => read_body(head.clone(), body).await?,
        };
        let note = self.identify_subject(&mut route, &caller, &body);

        let fence = match admitted.and_then(|fence| self.check_terms(&route, &terms, &caller).map(|()| fence))
        {
            Ok(fence) => fence,
            Err(error) => return report(note.as_ref(), Err(error)).await,
        };

        let identified = Identified { caller, fence };
        let id = if route.is_dry_run { None } else { terms.id };
        let mut request = ActionRequest {
            route,
            condition: terms.condition,
            identified,
            head,
            body,
            next,
            routes: self.routes.clone(),
            broker: self.state.service(),
            locks: Arc::clone(&self.locks),
            lease_recorder: None,
        };
        request.lease_recorder = self.lease_recorder_of(&request);

        // After a record of an id or a lease, the route authenticates the caller again, because the fence is outdated.
        if id.is_none() && request.lease_recorder.is_none() {
            request.head.extensions.insert(request.identified.clone());
        }

        match id {
            Some(id) => Box::pin(self.perform_once(&id, request, note)).await,
            None => report(note.as_ref(), Box::pin(request.perform()).await).await,
        }
    }

    /// Completes the route's names, with the account as a number. Returns the note for a rejection, if the request
    /// destroys something.
    fn identify_subject(
        &self,
        route: &mut ActionRoute,
        caller: &Caller,
        body: &[u8],
    ) -> Option<RejectionNote> {
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        route.add_names_from(&body);

        if let Some(account) = self.account_of(route, caller) {
            route.names.insert("tenant", account.to_string());
        }

        if route.is_dry_run {
            return None;
        }
        Some(RejectionNote {
            action: route.action.rejection_name(&body)?,
            audit: self.state.service(),
            caller: caller.clone(),
            target: route.target(),
        })
    }

    fn account_of(&self, route: &ActionRoute, caller: &Caller) -> Option<TenantId> {
        if route.action.subject == Ok(Subject::Key) {
            let keys: AccessKeys = self.state.service();
            return keys
                .find_key(route.names.get("key")?)
                .ok()
                .map(|(account, _)| account);
        }

        let resolver: Resolver = self.state.service();
        resolver.own_account(caller, route.names.get("tenant")?).ok()
    }

    /// Rejects terms that the action or the caller cannot have.
    fn check_terms(&self, route: &ActionRoute, terms: &Terms, caller: &Caller) -> Result<(), AdminAnswer> {
        // The routes of SQS and SNS admit viewers, who must not cause an id to be written.
        if !terms.is_empty() && caller.role == Role::Viewer {
            caller.require(Role::Operator)?;
        }

        let Some(condition) = &terms.condition else {
            return Ok(());
        };
        let subject = route.action.subject.map_err(no_subject)?;
        match unknown_field((self.description)(), subject, &condition.0) {
            Some(field) => Err(no_such_field(subject, &field)),
            None => Ok(()),
        }
    }

    /// Performs an action unless its id is known, and returns the response of the first attempt.
    async fn perform_once(
        self: Arc<Self>,
        id: &str,
        request: ActionRequest,
        note: Option<RejectionNote>,
    ) -> Result<Reply, AdminAnswer> {
        let recorder = self.recorder_of(&request, id);
        let now = recorder.broker.wall_now();

        let turn = self.attempts.begin(&recorder.operator, recorder.attempt, now)?;
        let mut receiver = match turn {
            Turn::Repeat(reply) => return Ok(reply),
            Turn::Wait(receiver) => receiver,
            Turn::First(sender) => {
                let receiver = sender.subscribe();
                // The action has a task of its own, so that it goes on if the client disconnects.
                tokio::spawn(Box::pin(self.perform_first(request, recorder, note, sender)));
                receiver
            }
        };

        let reply = receiver
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|reply| (*reply).clone());
        reply.ok_or_else(|| repeated(ActionRepeat::Unfinished))
    }

    async fn perform_first(
        self: Arc<Self>,
        request: ActionRequest,
        recorder: Recorder,
        note: Option<RejectionNote>,
        sender: watch::Sender<Option<Reply>>,
    ) {
        let (result, step) = match Box::pin(recorder.begin()).await {
            Ok(was_recorded) => {
                let result = report(note.as_ref(), Box::pin(request.perform()).await).await;
                let step = last_step(&result);
                if let Some(step) = step {
                    recorder.end(step, was_recorded).await;
                }
                (result, step)
            }
            Err(error) => (Err(error), Some(ActionStep::Free)),
        };

        let reply = match result {
            Ok(reply) => reply,
            Err(error) => Reply::read(answer(error)).await,
        };
        let now = recorder.broker.wall_now();
        self.attempts
            .end(&recorder.operator, &recorder.attempt, step, &reply, now);
        sender.send_replace(Some(reply));
    }

    /// Returns the writer of a lease, if the action must hold its subject against other nodes.
    fn lease_recorder_of(&self, request: &ActionRequest) -> Option<Recorder> {
        let deployment: Deployment = self.state.service();
        let needs_lease = request.holds_subject() && !request.route.is_dry_run && deployment.has_peers();
        needs_lease.then(|| self.recorder_of(request, ""))
    }

    fn recorder_of(&self, request: &ActionRequest, id: &str) -> Recorder {
        let broker: Broker = self.state.service();
        let route = &request.route;
        let caller = &request.identified.caller;

        let is_elsewhere = broker.is_partitioned()
            && !route.action.subject.is_ok_and(Subject::is_in_first_partition)
            && match self.account_of(route, caller) {
                Some(account) => broker.home(account) != PartitionId::FIRST,
                None => route.action.subject == Ok(Subject::Operation),
            };

        Recorder {
            broker,
            directory: self.state.service(),
            operator: Arc::clone(&caller.name),
            attempt: request.attempt(id),
            is_independent: route.action.repairs || is_elsewhere,
        }
    }
}

/// Returns the step that ends an attempt, or `None` if the attempt may or may not have had an effect.
fn last_step(result: &Result<Reply, AdminAnswer>) -> Option<ActionStep> {
    match result {
        Ok(reply) if reply.status.is_success() => Some(ActionStep::Finish),
        Ok(reply) if reply.status.is_server_error() => None,
        Ok(_) | Err(_) => Some(ActionStep::Free),
    }
}

/// Writes the `note` if the result is a rejection, and returns the result.
async fn report(
    note: Option<&RejectionNote>,
    result: Result<Reply, AdminAnswer>,
) -> Result<Reply, AdminAnswer> {
    let status = result
        .as_ref()
        .map_or_else(|error| error.status, |reply| reply.status);
    let is_rejection = status.is_client_error() && status != StatusCode::UNAUTHORIZED;

    if let Some(note) = note
        && is_rejection
    {
        match &result {
            Ok(reply) => note.write(&reply.to_answer()).await,
            Err(error) => note.write(error).await,
        }
    }
    result
}

impl RejectionNote {
    async fn write(&self, rejection: &AdminAnswer) {
        Box::pin(
            self.audit
                .note_rejection(&self.caller, self.action, &self.target, rejection),
        )
        .await;
    }
}

async fn read_body(head: Parts, body: Body) -> Result<Bytes, AdminAnswer> {
    let body = Bytes::from_request(Request::from_parts(head, body), &()).await;
    body.map_err(|error| too_large(error.status(), error.body_text()))
}
