//! `/api/v1/dry-run/...`: runs an endpoint up to its first write, for the command line's `--dry-run`.
//!
//! Dry runs have separate paths, so that a request for a dry run can never make the change.

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use http::StatusCode;

use crate::protocol::answer::json;
use crate::routing::endpoint::Entry;
use crate::state::server_state::ServerState;

/// The endpoints that support dry runs. All their effects are journal writes, and a dry run stops at the first write.
const SUPPORTED: &[&str] = &[
    "ActOnJobs",
    "AddPartitions",
    "BeginRestore",
    "CancelMove",
    "CancelOperation",
    "ChangeKey",
    "ChangeTenant",
    "CreateKey",
    "CreateOperator",
    "CreateRole",
    "CreateTenant",
    "DeleteMessages",
    "DeleteRole",
    "DeleteTenant",
    "EditSchedule",
    "KeepCopy",
    "MoveMessages",
    "PauseQueue",
    "ReleaseMessage",
    "RemoveOperator",
    "ResendMessage",
    "RestoreRecord",
    "ResumeQueue",
    "RevokeKey",
    "RotateKey",
    "RotateSeal",
    "StartMove",
];

pub(crate) fn routes(table: &'static [Entry]) -> Router<ServerState> {
    let supported = table.iter().filter(|entry| SUPPORTED.contains(&entry.name));
    supported.fold(Router::new(), |routes, entry| {
        let path = entry.path.replacen("/api/v1/", "/api/v1/dry-run/", 1);
        routes.route(&path, entry.route().route_layer(from_fn(up_to_first_write)))
    })
}

async fn up_to_first_write(request: Request, next: Next) -> Response {
    let ended_before = broker::dry_run(next.run(request)).await;
    ended_before.unwrap_or_else(|| json((StatusCode::OK, "{}".to_owned())))
}
