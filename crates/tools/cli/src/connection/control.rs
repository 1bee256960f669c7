//! Makes single requests to the control port, and converts error responses to failures.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use admin_model::error::AdminError;
use bytes::Bytes;
use client::jobs::encode;
use client::{CallError, Endpoint, Method, reason_of};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use types::Reason;

use crate::connection::probe::NO_ANSWER;
use crate::display::verbatim;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind, advised};

/// Timeout of a request. It is long because a request that makes a Raft node a voter may wait for that node to catch
/// up.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

/// The hint for a server that does not recognize the path of a request.
pub(super) const UNKNOWN_PATH_HINT: &str =
    "upgrade the server to the version of this command; behind a proxy, check that all paths reach it";

/// Whether the user has confirmed an action that is not sent yet.
static IS_ACTION_CONFIRMED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The condition of the next write, as the value of the header `Holdfast-Expect`.
    static CONDITION: Cell<Option<HeaderValue>> = const { Cell::new(None) };
}

/// The body of an error response.
#[derive(Deserialize)]
struct ErrorDocument<E> {
    error: E,
}

/// Sends a request, and returns the JSON response.
pub(crate) fn call(
    url: &Endpoint,
    method: Method,
    path: &str,
    token: Option<&str>,
) -> Result<Value, Failure> {
    call_within(REQUEST_TIMEOUT, url, method, path, token)
}

/// Works like [`call`], with a custom timeout.
pub(crate) fn call_within(
    timeout: Duration,
    url: &Endpoint,
    method: Method,
    path: &str,
    token: Option<&str>,
) -> Result<Value, Failure> {
    stop_dry_run(url, &method, path)?;
    exchange(timeout, url, method, path, token, None)
}

/// Works like [`call`], and also sends the client's region, because a server that replaces an SQS emulator can have a
/// queue of the same name in each region.
pub(crate) fn call_in(
    region: &str,
    url: &Endpoint,
    method: Method,
    path: &str,
    token: Option<&str>,
) -> Result<Value, Failure> {
    stop_dry_run(url, &method, path)?;
    exchange(REQUEST_TIMEOUT, url, method, path, token, region.parse().ok())
}

/// Stops a dry run before any request other than `GET`, by returning a `Failure` that describes the request.
pub(crate) fn stop_dry_run(url: &Endpoint, method: &Method, path: &str) -> Result<(), Failure> {
    let (name, input) = method.parts();
    if name != "GET" {
        dry_run::stop_before(|| {
            let change = json!({ "method": name, "path": path, "server": url.to_string(), "input": input });
            (format!("send: {name} {path} to {url}"), change)
        })?;
    }
    Ok(())
}

/// Sends a request even in a dry run. The caller must know that the request changes nothing.
pub(crate) fn read(
    url: &Endpoint,
    method: Method,
    path: &str,
    token: Option<&str>,
) -> Result<Value, Failure> {
    exchange(REQUEST_TIMEOUT, url, method, path, token, None)
}

/// Makes the next write carry an id, so that the server performs a confirmed action once even if a proxy repeats it.
pub(crate) fn expect_confirmed_action() {
    IS_ACTION_CONFIRMED.store(true, Ordering::Relaxed);
}

/// Runs `write`, whose first write to the admin API is rejected unless its subject still has these fields.
pub(crate) fn if_unchanged<T>(fields: &Value, write: impl FnOnce() -> T) -> T {
    CONDITION.set(encode(&fields.to_string()).parse().ok());
    let written = write();
    CONDITION.set(None);
    written
}

/// Returns a new id if the request is the action that the user has confirmed.
fn action_id(method: &Method) -> Option<HeaderValue> {
    if matches!(method, Method::Get) || !IS_ACTION_CONFIRMED.swap(false, Ordering::Relaxed) {
        return None;
    }
    getrandom::u64().ok().map(HeaderValue::from)
}

fn exchange(
    timeout: Duration,
    url: &Endpoint,
    method: Method,
    path: &str,
    token: Option<&str>,
    region: Option<HeaderValue>,
) -> Result<Value, Failure> {
    let mut request = client::request(url, &method, path, token);
    if let (Ok(request), Some(region)) = (&mut request, region) {
        request.headers_mut().insert("x-holdfast-region", region);
    }
    if let (Ok(request), Some(id)) = (&mut request, action_id(&method)) {
        request.headers_mut().insert("idempotency-key", id);
    }
    if !matches!(method, Method::Get)
        && !dry_run::is_dry_run()
        && let (Ok(request), Some(condition)) = (&mut request, CONDITION.take())
    {
        request.headers_mut().insert("holdfast-expect", condition);
    }

    let answer = request.map_err(|error| error.to_string());
    let answer = answer.and_then(|request| client::ask(url, request, timeout));
    read_response(url, &answer.map_err(|cause| unavailable(url, cause))?)
}

/// Works like [`document`], and also takes an error's `Reason` from the response headers.
pub(crate) fn read_response(url: &Endpoint, response: &Response<Bytes>) -> Result<Value, Failure> {
    document(url, response.status(), response.body()).map_err(|failure| {
        let code = failure.code().to_owned();
        let failure = identified(failure, &code, Some(response.headers()));
        if failure.is_unknown_path() {
            unsupported(url, failure)
        } else {
            failure
        }
    })
}

/// Rewrites the failure of a request whose path the server lacks. The kind is not `NotFound`, which commands take for a
/// missing queue, job or account.
fn unsupported(url: &Endpoint, failure: Failure) -> Failure {
    Failure {
        kind: Kind::Precondition,
        what: "the server does not support this command".to_owned(),
        cause: format!("{url} does not serve a path that the command needs"),
        hint: UNKNOWN_PATH_HINT.to_owned(),
        ..failure
    }
}

fn identified(failure: Failure, code: &str, headers: Option<&HeaderMap>) -> Failure {
    // The admin API passes on the error message of SQS or SNS as the cause.
    let sentence = if is_aws_code(code) {
        &failure.cause
    } else {
        &failure.what
    };
    let reason = reason_of(headers, code, sentence);
    failure.with_code(code, reason)
}

fn is_aws_code(code: &str) -> bool {
    code.starts_with(char::is_uppercase)
}

/// Returns the JSON body of a successful response, or the failure for an error response.
pub(crate) fn document(url: &Endpoint, status: StatusCode, body: &[u8]) -> Result<Value, Failure> {
    let document = verbatim::read(body);
    if status.is_success() {
        return Ok(document);
    }
    Err(Failure {
        document: Some(document.clone()),
        ..refusal(url, status, &document)
    })
}

/// Returns the failure for a server that does not respond.
pub(crate) fn unavailable(url: &Endpoint, cause: String) -> Failure {
    let (cause, hint) = advised(&cause, NO_ANSWER);
    Failure::new(Kind::Unavailable, format!("{url} does not answer"), cause, hint)
}

/// Converts an error response to a failure, with the server's message and an exit code that matches the HTTP status.
pub(crate) fn refusal(url: &Endpoint, status: StatusCode, document: &Value) -> Failure {
    let error = admin_error(
        document,
        AdminError {
            code: String::new(),
            message: "the server refused the request".to_owned(),
            cause: format!("{url} answered {status}"),
            hint: "use the control port of a server of this version".to_owned(),
            retryable: false,
        },
    );

    let kind = match status {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Kind::Auth,
        StatusCode::NOT_FOUND => Kind::NotFound,
        StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED => Kind::Precondition,
        StatusCode::BAD_REQUEST => Kind::Usage,
        StatusCode::SERVICE_UNAVAILABLE => Kind::Unavailable,
        _ => Kind::Failed,
    };

    let failure = Failure::new(kind, error.message, error.cause, with_verbs(error.hint));
    identified(failure, &error.code, None)
}

/// Parses an error document. Responses from other ports or from proxies have only some of the fields, or none, so
/// `fallback` supplies the missing fields.
fn admin_error(document: &Value, fallback: AdminError) -> AdminError {
    let mut error = json!(fallback);
    let sent = ErrorDocument::<Map<String, Value>>::deserialize(document);
    let sent = sent.into_iter().flat_map(|sent| sent.error);
    for (name, value) in sent.filter(|(_, value)| !value.is_null()) {
        error[name] = value;
    }
    serde_json::from_value(error).unwrap_or(fallback)
}

/// Returns whether the body of an error response lacks the `error` field.
pub(super) fn lacks_error(document: &Value) -> bool {
    !ErrorDocument::<Value>::deserialize(document).is_ok_and(|sent| !sent.error.is_null())
}

/// Returns the SQS or SNS error that the admin API passed on, if any. Such error codes begin with a capital letter.
pub(crate) fn refused_action(failure: &Failure) -> Option<CallError> {
    let ErrorDocument { error } =
        ErrorDocument::<AdminError>::deserialize(failure.document.as_ref()?).ok()?;
    let AdminError { mut code, cause, .. } = error;
    if failure.reason() == Some(Reason::Protected) {
        "AccessDenied".clone_into(&mut code);
    }

    is_aws_code(&code).then(|| CallError::Refused {
        status: StatusCode::BAD_REQUEST.as_u16(),
        code,
        message: cause,
        reason: failure.reason(),
    })
}

/// Replaces the API paths and fields in a server's hint with the equivalent commands and options.
fn with_verbs(hint: String) -> String {
    let verbs = [
        (
            "GET /api/v1/tenants/ACCOUNT/keys",
            "holdfast key list --tenant ACCOUNT",
        ),
        ("GET /api/v1/tenants", "holdfast tenant list"),
        ("GET /api/v1/partitions/moves", "holdfast ops list"),
        ("GET /api/v1/partitions", "holdfast partition list"),
        (r#"send {"count": 1}"#, "choose a smaller --count"),
        ("GET /api/v1/schedules", "holdfast schedule list"),
        ("GET /api/v1/topics", "holdfast topic list"),
        ("GET /api/v1/queues", "holdfast status"),
        ("GET /api/v1/operations", "holdfast ops list"),
        (
            "check the names in the path",
            "list the jobs: holdfast jobs list QUEUE",
        ),
        (
            "check the state of the job",
            "check its state: holdfast jobs show QUEUE/ID",
        ),
        ("GET /ready", "holdfast health --ready"),
        (
            "list what exists",
            "list what exists: holdfast status, holdfast tenant list",
        ),
        (
            "send the server's admin.token as `Authorization: Bearer TOKEN`",
            "set HOLDFAST_ADMIN_TOKEN to the server's admin.token",
        ),
        (r#""account": "200000000001""#, "--account 200000000001"),
        (r#""name": "acme""#, "choose another name, such as acme"),
        (r#""tenants": ["acme"]"#, "--tenant acme"),
        ("GET /api/v1/operators", "holdfast operator list"),
        (r#""scopes": ["send:orders"]"#, "--scope send:orders"),
    ];
    let replace = |hint: String, (path, verb): (&str, &str)| hint.replace(path, verb);
    verbs.into_iter().fold(hint, replace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_document_may_lack_fields_or_have_more() {
        let fallback =
            json!({ "code": "", "message": "refused", "cause": "", "hint": "", "retryable": false });
        let fallback: AdminError = serde_json::from_value(fallback).unwrap();
        let read = |error| admin_error(&json!({ "error": error }), fallback.clone());
        let partial = read(json!({ "code": "gone", "hint": null, "later": 1 }));
        assert_eq!([partial.code, partial.message], ["gone", "refused"]);
        assert_eq!(read(json!("bad gateway")), fallback);
    }

    #[test]
    fn a_hint_names_a_verb_and_no_path() {
        for (hint, expected) in [
            (
                "list them: GET /api/v1/tenants",
                "list them: holdfast tenant list",
            ),
            (
                "list them: GET /api/v1/tenants/ACCOUNT/keys",
                "list them: holdfast key list --tenant ACCOUNT",
            ),
            ("GET /api/v1/partitions", "holdfast partition list"),
            ("GET /api/v1/partitions/moves", "holdfast ops list"),
            ("did you mean acme?", "did you mean acme?"),
        ] {
            assert_eq!(with_verbs(hint.to_owned()), expected);
        }
    }
}
