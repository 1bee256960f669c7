//! Makes one call of the jobs API, `/api/groups` or `/api/topics` on behalf of an account.

use axum::body::Bytes;
use axum::extract::{FromRequest, Request};
use rest_api::RestApi;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::call_rules::with_broken_rule;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{not_found, too_large};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

/// The root of the calls about a topic's archive and replays.
pub(super) const TOPICS: &str = "api/topics";

/// The calls about jobs that are recorded in the audit log. Each row is: method, first path segment, path suffix, audit
/// action. Calls by senders and workers are omitted, because they would push all other notes out. The broker describes
/// the changes of queues, schedules, limits and topics.
const NOTED: [[&str; 4]; 7] = [
    ["POST", "jobs", "/run", "job.run"],
    ["POST", "jobs", "/cancel", "job.cancel"],
    ["POST", "jobs", "/discard", "job.discard"],
    ["POST", "jobs", "/replay", "job.replay"],
    ["POST", "quarantine", "/replay", "quarantine.replay"],
    ["DELETE", "quarantine", "/replay", "quarantine.stop_replay"],
    ["POST", "schedules", "/run", "schedule.run"],
];

/// Makes a call for an account, and returns its response without the fields that the caller may not read.
pub(super) async fn call(
    resolver: &Resolver,
    audit: &AuditLog,
    rest_api: &RestApi,
    caller: &Caller,
    tenant: &str,
    [root, rest]: [&str; 2],
    request: Request,
) -> Result<AdminAnswer, AdminAnswer> {
    check_path(root, rest)?;

    let (head, body) = request.into_parts();
    let method = head.method.as_str();
    let query = head.uri.query();

    let mut parameters = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    let reveals = parameters.any(|(name, value)| matches!(&*name, "payload" | "output") && value != "false");
    // Recording a workflow step that already exists returns the step's original result, so this call can reveal bodies.
    let adds_parts = (method, root) == ("POST", "jobs") && rest.split('/').nth(2) == Some("parts");
    if root == "claims" || reveals || adds_parts {
        caller.require_bodies()?;
    }

    let tenant = resolver.own_account(caller, tenant)?;
    let body = Bytes::from_request(Request::from_parts(head.clone(), body), &()).await;
    let body = body.map_err(|refused| too_large(refused.status(), refused.body_text()))?;
    let has_claim = root == "reports" && has_claim(&body);
    if has_claim {
        caller.require_bodies()?;
    }

    let path = if rest.is_empty() {
        format!("/{root}")
    } else {
        format!("/{root}/{rest}")
    };
    let noted = match (root, rest) {
        _ if has_claim => Some(("job.claim", rest.to_owned())),
        ("claims", "") => noted_claim(&body),
        ("jobs" | "quarantine", _) if method == "POST" && is_dry_run(&body) => None,
        _ => noted(method, [root, rest], reveals).map(|(action, target)| (action, target.to_owned())),
    };

    let called = rest_api.call_jobs_for(tenant, (method, &path, query), &body);
    let (status, body) = audit.record(caller, called).await?;
    if let Some((action, target)) = noted
        && status.is_success()
    {
        note_call(audit, caller, action, &format!("{tenant}/{target}"), &body).await?;
    }

    let body = if caller.reads_bodies || body.is_empty() || root == TOPICS {
        String::from_utf8_lossy(&body).into_owned()
    } else {
        without_results(&body)
    };

    Ok(AdminAnswer {
        status,
        body: if status.is_client_error() {
            with_broken_rule(body)
        } else {
            body
        },
        header: matches!(status.as_u16(), 429 | 503).then_some(("retry-after", "1")),
    })
}

/// Writes the audit note of a successful call about jobs.
async fn note_call(
    audit: &AuditLog,
    caller: &Caller,
    action: &'static str,
    target: &str,
    response: &[u8],
) -> Result<(), AdminAnswer> {
    let note = AuditNote {
        action,
        target,
        detail: "",
    };
    if matches!(action, "job.claim" | "job.reveal" | "schedule.reveal") {
        return audit.note_once_a_minute(caller, note).await;
    }

    let detail = &outcome(action, &serde_json::from_slice(response).unwrap_or_default());
    audit.note(caller, AuditNote { detail, ..note }).await
}

/// Returns the outcome of a change, as the response reports it.
fn outcome(action: &str, response: &Value) -> String {
    let state = response["state"].as_str();

    match (action, state, response["id"].as_str()) {
        ("job.cancel", Some(state), _) if state != "cancelled" => {
            format!("cancellation requested; the job is {state}")
        }
        ("schedule.run", _, Some(id)) => format!("submitted the job {id}"),
        ("quarantine.replay" | "quarantine.stop_replay", ..) => {
            let fields = response.as_object().into_iter().flatten();
            let numbers = fields.filter(|(_, value)| value.is_number());
            let numbers: Vec<_> = numbers.map(|(name, value)| format!("{name} {value}")).collect();
            numbers.join(", ")
        }
        (_, Some(state), _) => format!("the job is {state}"),
        (_, None, _) => String::new(),
    }
}

/// Rejects a path below [`TOPICS`] that is not about an archive or a replay, because other calls could reveal bodies.
fn check_path(root: &str, rest: &str) -> Result<(), AdminAnswer> {
    let segments: Vec<_> = rest.split('/').collect();
    if root != TOPICS || matches!(segments[..], [_, "archive" | "replays"] | [_, "replays", _]) {
        return Ok(());
    }

    let hint = "only the archive and the replays of a topic are served here".to_owned();
    Err(not_found("path", &format!("/{root}/{rest}"), Some(hint)))
}

/// Returns a JSON response without the fields that [`hide_results`] removes.
fn without_results(body: &[u8]) -> String {
    let mut document: Value = serde_json::from_slice(body).unwrap_or_default();
    hide_results(&mut document);
    document.to_string()
}

/// Returns whether a worker's batch of job reports also claims new jobs, in which case the response contains payloads.
fn has_claim(reports: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Reports {
        claim: Option<IgnoredAny>,
    }
    serde_json::from_slice(reports).is_ok_and(|Reports { claim }| claim.is_some())
}

/// Returns whether a request only counts what it would change.
fn is_dry_run(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Body {
        dry_run: bool,
    }
    serde_json::from_slice(body).is_ok_and(|Body { dry_run }| dry_run)
}

/// Removes all fields from a response that could quote a job's input: job results, error and progress texts, unique
/// keys, and the metadata of schedules.
fn hide_results(document: &mut Value) {
    match document {
        Value::Object(job) if job.contains_key("result") => {
            job["result"] = Value::Null;
            if let Some(message) = job.get_mut("error").and_then(|error| error.get_mut("message")) {
                *message = Value::Null;
            }
            if let Some(Value::Object(progress)) = job.get_mut("progress") {
                progress.remove("text");
            }
            job.remove("unique_key");
        }
        Value::Object(fields) => {
            if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
                metadata.clear();
            }
            // Also hide a child job's error message in a list of workflow parts (steps, children, signals and timers).
            let is_part = fields.contains_key("started");
            if let Some(message) = fields.get_mut("error").and_then(|error| error.get_mut("message"))
                && is_part
            {
                *message = Value::Null;
            }
            fields.remove("unique_key");
            fields.values_mut().for_each(hide_results);
        }
        Value::Array(items) => items.iter_mut().for_each(hide_results),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Returns the audit action and target of a call, or `None` if the call is not recorded in the audit log.
fn noted<'a>(method: &str, [root, rest]: [&'a str; 2], reveals: bool) -> Option<(&'static str, &'a str)> {
    match (method, root) {
        ("POST", "claims") => Some(("job.claim", rest)),
        ("GET", "jobs") if reveals => Some(("job.reveal", rest)),
        ("PUT", "jobs") if rest.split('/').nth(2) == Some("signals") => Some(("job.signal", rest)),
        ("POST", "jobs") if rest.split('/').nth(2) == Some("inbox") => Some(("job.send", rest)),
        ("GET", "schedules") if reveals => Some(("schedule.reveal", rest)),
        _ => {
            let mut of_root = NOTED.iter().filter(|noted| noted[..2] == [method, root]);
            of_root.find_map(|[.., last, action]| Some((*action, rest.strip_suffix(last)?)))
        }
    }
}

/// Returns the audit action and target of a request that claims jobs from several queues.
fn noted_claim(body: &[u8]) -> Option<(&'static str, String)> {
    let claim: Value = serde_json::from_slice(body).ok()?;
    let queues = claim["queues"].as_array()?.iter().filter_map(Value::as_str);
    Some(("job.claim", queues.collect::<Vec<_>>().join(",")))
}
