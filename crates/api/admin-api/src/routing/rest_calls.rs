//! Serves the jobs API, `/api/groups`, and the archives and replays of topics under `/api/v1/tenants/{tenant}`, so that
//! operators can call them on behalf of an account.

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use axum::routing::any;
use futures_util::future::BoxFuture;
use rest_api::RestApi;

use crate::fanout::{Runs, carry_out};
use crate::protocol::answer::answer;
use crate::protocol::caller::Role;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::admit;
use crate::routing::rest_call::{TOPICS, call};
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;
use crate::state::server_state::ServerState;

/// Path prefix under which operators make these calls for an account.
pub(crate) const PREFIX: &str = "/api/v1/tenants/{tenant}";

/// Returns the routes for the jobs API, `/api/groups` and `/api/topics`.
pub(crate) fn routes() -> Router<ServerState> {
    let groups =
        |state, Path(tenant), request| serve("api", state, Path((tenant, "groups".to_owned())), request);
    let topics = |state, path, request| serve(TOPICS, state, path, request);
    let claims =
        |state, Path(tenant), request| serve("claims", state, Path((tenant, String::new())), request);

    let routes = Router::new()
        .route(&format!("{PREFIX}/api/groups"), any(groups))
        .route(&format!("{PREFIX}/{TOPICS}/{{*rest}}"), any(topics))
        .route(&format!("{PREFIX}/claims"), any(claims));
    ["jobs", "claims", "reports", "quarantine", "schedules", "limits"]
        .into_iter()
        .fold(routes, |routes, root| {
            let serve = move |state, path, request| serve(root, state, path, request);
            routes.route(&format!("{PREFIX}/{root}/{{*rest}}"), any(serve))
        })
}

/// Returns the minimum role for calls with this HTTP method.
pub(crate) fn least_role(method: &str) -> Role {
    if method == "GET" {
        Role::Viewer
    } else {
        Role::Operator
    }
}

async fn serve(
    root: &'static str,
    State(state): State<ServerState>,
    Path((tenant, rest)): Path<(String, String)>,
    request: Request,
) -> Response {
    let (mut head, body) = request.into_parts();
    let role = least_role(head.method.as_str());

    let mut context = state.anonymous_context();
    let fence = match admit(&state, &mut context, &mut head, role).await {
        Ok(fence) => fence,
        Err(refused) => return answer(refused),
    };

    let here = move |state: ServerState, context: RequestContext, request| -> BoxFuture<'static, Response> {
        let tenant = tenant.clone();
        let rest = rest.clone();
        Box::pin(async move {
            let (resolver, audit, rest_api): (Resolver, AuditLog, RestApi) = state.service();
            let called = call(
                &resolver,
                &audit,
                &rest_api,
                &context.caller,
                &tenant,
                [root, &rest],
                request,
            )
            .await;
            answer(called.unwrap_or_else(|refused| refused))
        })
    };

    let request = Request::from_parts(head, body);
    let replied = Box::pin(carry_out(state, context, Runs::AtAccount, request, &here));
    broker::track_call(fence, replied).await.unwrap_or_else(answer)
}
