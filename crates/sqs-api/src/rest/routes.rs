//! The table of calls, and the way from a path to its call.

use std::fmt::Write;
use std::pin::Pin;

use auth::Headers;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wire::{Family, rest_path};

use super::shape::Shape;
use super::{calls, openapi, topics};
use crate::{Access, ApiError, Context, Reply};

/// One thing that can be asked about jobs or topics.
pub(crate) trait Call {
    const METHOD: &'static str;
    /// Its path, with `{queue}` or `{topic}`, and `{id}` where they stand.
    const PATH: &'static str;
    /// What it does, subject and verb first.
    const SUMMARY: &'static str;
    /// The fields of its body or, after a leading `?`, of its query. OpenAPI gets the names in backticks outside parentheses.
    const TAKES: &'static str;
    const ACCESS: Access;
    /// Longest body. It is held while the call waits, and thousands of calls may wait.
    const BODY_BYTES_MAX: usize = 16 * 1024;
    /// Whether its body is any bytes, and not JSON.
    const TAKES_BYTES: bool = false;
    const ANSWER_TYPE: &'static str = "application/json";
    /// The types of its input and answer, for OpenAPI.
    const SHAPE: Option<Shape> = None;
    type Body<'a>: Deserialize<'a> + Send;

    fn read(body: &[u8]) -> Result<Self::Body<'_>, ApiError> {
        read(body)
    }

    fn run<'a>(
        context: &'a Context<'a>,
        path: Place<'a>,
        body: Self::Body<'a>,
    ) -> impl Future<Output = Result<Reply, ApiError>> + Send + 'a;
}

/// What a path names.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place<'a> {
    /// The queue or topic.
    pub(crate) queue: &'a str,
    /// Empty if the path names no job or message.
    pub(crate) id: &'a str,
    /// The headers of the request; none if an operator asks.
    pub(crate) headers: Headers<'a>,
    query: &'a str,
}

impl Place<'_> {
    /// Reads the query string, in which a parameter without a value counts as not given.
    pub(super) fn options<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let given = self
            .query
            .split('&')
            .filter(|pair| !matches!(pair.split_once('='), Some((_, ""))));
        Place {
            query: &Vec::from_iter(given).join("&"),
            ..*self
        }
        .query()
    }

    /// Reads the query string, without the parameters of a presigned URL.
    pub(super) fn query<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let own: Vec<_> = self
            .query
            .split('&')
            .filter(|pair| !pair.starts_with("X-Amz-"))
            .collect();
        serde_urlencoded::from_str(&own.join("&")).map_err(|error| unreadable("query", &error))
    }
}

/// A line of the table.
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) name: &'static str,
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    pub(super) takes: &'static str,
    pub(super) answer_type: &'static str,
    pub(super) takes_bytes: bool,
    pub(super) shape: Option<Shape>,
    pub(crate) access: Access,
    pub(crate) body_bytes_max: usize,
    pub(crate) run: for<'a> fn(&'a Context<'a>, Place<'a>, &'a [u8]) -> Running<'a>,
}

type Running<'a> = Pin<Box<dyn Future<Output = Result<Reply, ApiError>> + Send + 'a>>;

impl Route {
    const fn of<C: Call>(name: &'static str) -> Self {
        Self {
            name,
            method: C::METHOD,
            path: C::PATH,
            summary: C::SUMMARY,
            takes: C::TAKES,
            answer_type: C::ANSWER_TYPE,
            takes_bytes: C::TAKES_BYTES,
            shape: C::SHAPE,
            access: C::ACCESS,
            body_bytes_max: C::BODY_BYTES_MAX,
            run: |context, path, body| Box::pin(async move { C::run(context, path, C::read(body)?).await }),
        }
    }

    /// Returns what a path names, if it is one of this call.
    fn place<'a>(&self, path: &'a str, query: &'a str) -> Option<Place<'a>> {
        let mut place = Place {
            queue: "",
            id: "",
            headers: Headers::default(),
            query,
        };
        // The name of a topic can have slashes.
        if let Some((before, after)) = self.path.split_once("{topic}") {
            let rest = path.strip_prefix(before)?;
            (place.queue, place.id) = if after.is_empty() {
                (rest, "")
            } else {
                rest.rsplit_once('/')?
            };
            return Some(place);
        }
        let (mut own, mut given) = (self.path.split('/'), path.split('/'));
        loop {
            match (own.next(), given.next()) {
                (None, None) => return Some(place),
                (Some("{queue}"), Some(queue)) => place.queue = queue,
                (Some("{id}"), Some(id)) => place.id = id,
                (Some(own), Some(given)) if own == given => {}
                _ => return None,
            }
        }
    }
}

/// Reads a JSON object.
pub(super) fn read<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, ApiError> {
    let body = if body.is_empty() { b"{}" } else { body };
    let text = std::str::from_utf8(body).map_err(|error| unreadable("body", &error))?;
    // serde would take an array for the fields in their order.
    if !text.trim_start().starts_with('{') {
        return Err(unreadable("body", &"expected a JSON object"));
    }
    serde_json::from_str(text).map_err(|error| unreadable("body", &error))
}

fn unreadable(part: &str, reason: &impl ToString) -> ApiError {
    // The reason may quote a value of any length.
    ApiError::Serialization(format!("The {part} is not valid: {:.400}.", reason.to_string()))
}

/// Makes the table, and the list of names that metrics show.
macro_rules! routes {
    ($($($module:ident)::+ => $call:ident,)+) => {
        pub(super) static TABLE: &[Route] = &[$(Route::of::<$($module::)+$call>(stringify!($call)),)+];

        /// The names of the calls, as metrics and other lists label them.
        pub static CALLS: &[&str] = &[$(stringify!($call),)+];
    };
}

routes! {
    calls::submit_job => SubmitJob,
    calls::submit_jobs => SubmitJobs,
    calls::claim_jobs => ClaimJobs,
    calls::heartbeat_job => HeartbeatJob,
    calls::set_job_result => SetJobResult,
    calls::succeed_job => SucceedJob,
    calls::fail_job => FailJob,
    calls::snooze_job => SnoozeJob,
    calls::cancel_job => CancelJob,
    calls::replay_job => ReplayJob,
    calls::discard_job => DiscardJob,
    calls::show_job => ShowJob,
    calls::list_jobs => ListJobs,
    calls::show_quarantine => ShowQuarantine,
    calls::start_replay => StartReplay,
    calls::show_replay => ShowReplay,
    calls::stop_replay => StopReplay,
    topics::publish => PublishMessage,
    topics::consume => ConsumeMessages,
    topics::lease => AckMessage,
    topics::lease => NackMessage,
    topics::lease => ExtendLease,
    topics::requeue => RequeueMessage,
    topics::stream => StreamTopic,
    topics::topic => AddTopic,
    topics::topic => ShowTopics,
    topics::group => AddGroup,
    topics::group => ShowGroups,
    topics::group => RemoveGroup,
    topics::webhook => AddWebhook,
    topics::webhook => RemoveWebhook,
    topics::webhook => ShowWebhooks,
    topics::queue => AddQueue,
    topics::queue => ShowQueues,
    topics::publish => PublishText,
    topics::consume => ConsumeOne,
    topics::consume => PeekQueue,
    topics::queue => EmptyQueue,
    topics::queue => RemoveQueue,
    topics::queue => RedriveQueue,
    openapi => ShowOpenApi,
}

/// Returns what a path is about.
pub(crate) fn family_of(path: &str) -> Family {
    rest_path(path).map_or(Family::Jobs, |(family, _)| family)
}

fn routes_of(family: Family) -> impl Iterator<Item = &'static Route> {
    TABLE.iter().filter(move |route| family_of(route.path) == family)
}

/// Returns the name, method, path and summary of each call about jobs.
pub fn job_calls() -> impl Iterator<Item = [&'static str; 4]> {
    routes_of(Family::Jobs).map(|route| [route.name, route.method, route.path, route.summary])
}

/// Finds the call of a method and path.
pub(crate) fn find<'a>(
    method: &str,
    path: &'a str,
    query: Option<&'a str>,
) -> Result<(&'static Route, Place<'a>), ApiError> {
    let own = rest_path(path).map_or("", |(_, own)| own);
    let at = |route: &'static Route| Some((route, route.place(own, query.unwrap_or_default())?));
    let found = TABLE.iter().filter(|route| route.method == method).find_map(at);
    found.ok_or_else(|| {
        let methods: Vec<_> = TABLE
            .iter()
            .filter_map(at)
            .map(|(route, _)| route.method)
            .collect();
        match methods.is_empty() {
            true => ApiError::NoSuchPath,
            false => ApiError::OtherMethod(methods.join(", ")),
        }
    })
}

const HEAD: &str = "\
# Jobs over HTTP

<!-- Made from the table of calls; a test compares the two. UPDATE_REFERENCE=1 writes it anew. -->

The SQS port serves these calls with the same access keys. Sign them with SigV4 for the service `sqs` (`curl --aws-sigv4`; curl 7 needs
the query parameters sorted), or send the key as user name and password over TLS or from the same machine. With `--dev`, no credentials
are needed. The [guide](../guides/jobs.md) explains how jobs work.

Bodies and answers are JSON, and unknown fields are refused. Times are RFC 3339, durations whole seconds. If an answer is lost, repeat the
call: nothing happens twice. A repeated replay gets 409.

- An id has 1 to 128 letters, digits, `.`, `_` and `-`. A kind, code, worker name or source has up to 64.
- Payloads are compared as text: `{\"a\":1}` and `{\"a\": 1}` differ. Send the same bytes again.
- A claim shows JSON as `payload` and any other text as `body`, however it was sent. JSON that is nested 128 levels deep, or has a
  number beyond 1e308, counts as text.
- Jobs of a FIFO queue need a `group`, and run in order: a claim holds at most one job of each group.
- A `send:` key submits jobs. A `recv:` key claims jobs, makes the calls that take a `lease`, and reads payloads. Both can show and list
  jobs. Cancel, replay and discard need a key without scopes.
- Operators can make every call on the control port, below `/api/v1/tenants/{tenant}`. Their changes go into the audit log.
- On a server with 10,000 jobs or more, lists and groups can be up to a second old.

| call | takes | what it does |
|---|---|---|
";

const TAIL: &str = "
An error response has an `error` with `code`, `message`, `cause`, `hint` and `retryable`, and the `state` of the job if there is one.

| status | code | |
|---|---|---|
| 400 | `invalid` | the request is not valid |
| 403 | `access_denied` | the key or the queue's policy does not allow it |
| 404 | `not_found` | there is no such queue or job, or it belongs to another account |
| 409 | `job_conflict` | the id belongs to a job with another kind, payload or version |
| 409 | `lease_lost` | the lease has expired, or the job has ended or gone to another worker |
| 409 | `job_ended` | the job has succeeded, or was cancelled or discarded |
| 409 | `not_quarantined` | only a quarantined job can be replayed as it is |
| 409 | `replay_running` | a replay of the quarantine is already running |
| 413 | `too_large` | the jobs of one call have more than 1 MiB |
| 429 | `quota_exceeded` | the account is at one of its limits |
| 503 | `unavailable` | try again after the seconds in `Retry-After` |
";

/// Returns the reference page about jobs as Markdown.
#[must_use]
pub fn reference() -> String {
    [HEAD, &rows(Family::Jobs), TAIL].concat()
}

/// Returns the reference page about topics as Markdown.
#[must_use]
pub fn topics_reference() -> String {
    include_str!("topics/page.md").replace("{calls}", &rows(Family::Topics))
}

fn rows(family: Family) -> String {
    let mut page = String::new();
    for route in routes_of(family) {
        let Route {
            method,
            path,
            summary,
            takes,
            ..
        } = route;
        writeln!(page, "| `{method} {path}` | {takes} | {summary} |").expect("a String takes everything");
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_leads_to_its_call() {
        let found = |method: &str, path: &'static str| {
            let (route, place) = find(method, path, None)?;
            Ok((route.name, place.queue, place.id))
        };
        assert_eq!(found("PUT", "/jobs/q/a-1"), Ok(("SubmitJob", "q", "a-1")));
        assert_eq!(
            found("GET", "/behind/a/proxy/jobs/q/a-1"),
            Ok(("ShowJob", "q", "a-1"))
        );
        assert_eq!(rest_path("/000000000000/jobs"), None);
        assert_eq!(found("POST", "/jobs/q/a-1/fail"), Ok(("FailJob", "q", "a-1")));
        assert_eq!(found("POST", "/jobs/q/a-1/fall"), Err(ApiError::NoSuchPath));
        assert_eq!(
            found("PUT", "/claims/q"),
            Err(ApiError::OtherMethod("POST".to_owned()))
        );
    }
}
