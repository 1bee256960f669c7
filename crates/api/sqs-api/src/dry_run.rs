//! DryRun: runs another action or a REST call up to its first write, for the command line's `--dry-run`.
//!
//! DryRun is a separate action rather than a header or parameter, so that any other SQS server rejects the request
//! instead of running the real call. DryRun is not in the table of actions: policies and scopes apply to the inner call.

use api_core::{Access, ApiError, Context, Reply, RestDryRun, no_dry_run};
use serde::{Deserialize, Serialize};
use wire::{Input, Protocol};

use crate::action::{Doc, Entry};
use crate::actions;

/// The actions that support a dry run. These actions have no side effects other than writes, and a dry run stops at the
/// first write.
const SUPPORTED: [&str; 11] = [
    "CancelMessageMoveTask",
    "ChangeMessageVisibility",
    "CreateQueue",
    "DeleteMessage",
    "DeleteQueue",
    "PurgeQueue",
    "RemovePermission",
    "SendMessage",
    "SetQueueAttributes",
    "StartMessageMoveTask",
    "TagQueue",
];

/// Returns the action with this name, from the table of actions or DryRun itself.
pub(crate) fn find_action(name: &str) -> Option<&'static Entry> {
    actions::find(name).or_else(|| (name == ENTRY.name).then_some(&ENTRY))
}

static ENTRY: Entry = Entry {
    name: "DryRun",
    is_for_queue: false,
    body_bytes_max: usize::MAX,
    // Admits every key. `Context::for_dry_run` then applies the access rule of the inner call.
    access: Access::OwnerOrAllowed("DryRun"),
    doc: Doc {
        summary: "Runs the checks of another call, and changes nothing.",
        parameters: &[],
        errors: &[],
        notes: &[],
    },
    call: |context, input, rest| Box::pin(async move { run(context, input.decode()?, rest).await }),
};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    /// The name of an action, or the method of a REST call.
    call: String,
    /// The path and query of a REST call.
    path: Option<String>,
    /// The JSON body.
    input: String,
}

/// The error response that a REST call would get, if any. An action's error is returned as the error of DryRun itself.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    status: Option<u16>,
    body: Option<String>,
}

async fn run(context: &Context<'_>, request: Request, rest: &dyn RestDryRun) -> Result<Reply, ApiError> {
    let Request { call, path, input } = request;
    let Some(target) = path else {
        let action = actions::find(&call).filter(|action| SUPPORTED.contains(&action.name));
        let action = action.ok_or_else(|| no_dry_run(&call))?;
        let inner = context.for_dry_run(action.name, action.access, Protocol::Json, "/")?;
        let input = Input::Json(input.as_bytes());
        broker::dry_run((action.call)(&inner, &input, rest))
            .await
            .transpose()?;
        return Ok(context.reply(&Response::default()));
    };

    // Fail now if this instance does not hold the partition. The inner call's error would be wrapped in a successful
    // response, so the request would not be relayed to the right instance.
    context.broker.require_held(context.principal.tenant)?;
    let refusal = rest.dry_run(context, &call, &target, input.as_bytes()).await;
    let refusal = refusal.map(|(status, body)| Response {
        status: Some(status.as_u16()),
        body: Some(String::from_utf8_lossy(&body).into_owned()),
    });
    Ok(context.reply(&refusal.unwrap_or_default()))
}
