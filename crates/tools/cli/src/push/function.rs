//! The HTTP endpoint that receives the events.
//!
//! Each request uses a new connection. An idle connection could be closed just as a batch is sent, which would waste
//! one delivery attempt of each message. An idle connection would also block a handler that serves one connection at a
//! time.

use std::fmt;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use client::{Connection, Endpoint, describe_status, full_text, request_target, retry_after};
use http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HOST, TRANSFER_ENCODING, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::Full;
use tokio::time::{Instant, sleep_until, timeout};

use super::event::quoted;
use crate::invocation::failure::{Failure, Kind};

const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Time for which a probe's connection must stay open. A port forwarder, such as Docker's, accepts connections for a
/// handler that is down, and then closes them.
const PROBE_DURATION: Duration = Duration::from_millis(100);
/// Maximum delay that a `Retry-After` header can request, so that a wrong value cannot stall a batch for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(15 * 60);
/// Lambda's size limit for a function's response.
const ANSWER_BYTES_MAX: usize = 6 << 20;
/// Header with which Lambda and `sam local start-lambda` mark a function error. Such a response has status 200.
const FUNCTION_ERROR: &str = "x-amz-function-error";

/// The cause of a whole batch's failure.
#[derive(Debug)]
pub(super) enum Fault {
    /// The function ran, and failed or timed out.
    Function(String),
    /// The connection broke, a proxy timed out or the URL is wrong, so the next batch would probably fail too.
    Endpoint(String),
}

/// The reason why the handler could not take a batch. The batch can be posted again without a new receive.
#[derive(Debug)]
pub(super) struct Outage {
    pub(super) reason: String,
    /// Delay that the endpoint requested with `Retry-After`, or zero.
    pub(super) retry_after: Duration,
}

/// The result of one attempt to post an event.
#[derive(Debug)]
pub(super) enum Invocation {
    /// The body of a 2xx response.
    Answered(Bytes),
    Failed(Fault),
    Unavailable(Outage),
}

#[derive(Debug)]
pub(super) struct Function {
    origin: Endpoint,
    path_and_query: Uri,
    headers: HeaderMap,
    timeout: Duration,
}

impl Function {
    pub(super) fn new(url: &str, headers: &[String], timeout: Duration) -> Result<Self, Failure> {
        let (origin, path_and_query) = split(url.trim()).map_err(|cause| {
            let hint = "give a URL such as http://127.0.0.1:8080/events, and credentials with --header";
            Failure::new(Kind::Usage, "this is not a URL to post to", cause, hint)
        })?;

        let mut given = HeaderMap::new();
        for text in headers {
            let (name, value) = header(text).map_err(|cause| {
                let hint = "write --header 'Name: value'";
                Failure::new(Kind::Usage, "a --header cannot be sent", cause, hint)
            })?;
            given.append(name, value);
        }

        let mut headers = HeaderMap::from_iter([
            (HOST, origin.host.clone()),
            (CONTENT_TYPE, HeaderValue::from_static("application/json")),
            (USER_AGENT, HeaderValue::from_static("holdfast-push")),
            (CONNECTION, HeaderValue::from_static("close")),
        ]);
        headers.extend(given);

        Ok(Self {
            origin,
            path_and_query,
            headers,
            timeout,
        })
    }

    /// Returns whether the URL has the path of Lambda's Invoke action, which Lambda emulators serve.
    pub(super) fn is_lambda(&self) -> bool {
        self.path_and_query
            .path()
            .trim_end_matches('/')
            .ends_with("/invocations")
    }

    /// Checks that the endpoint accepts a connection and keeps the connection open.
    pub(super) async fn probe(&self) -> Result<(), String> {
        let connection = self.connect().await?;
        sleep_until(Instant::now() + PROBE_DURATION).await;

        match connection.if_open().await {
            Some(_) => Ok(()),
            None => Err(format!("cannot connect to {self}: the connection was closed")),
        }
    }

    async fn connect(&self) -> Result<Connection, String> {
        match timeout(CONNECT_LIMIT, Connection::open(&self.origin)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(format!("cannot connect to {self}: {error}")),
            Err(_) => Err(format!(
                "cannot connect to {self} within {} s",
                CONNECT_LIMIT.as_secs()
            )),
        }
    }

    /// Posts an event on a new connection.
    pub(super) async fn invoke(&self, event: Bytes) -> Invocation {
        let connection = match self.connect().await {
            Ok(connection) => connection,
            Err(reason) => {
                let retry_after = Duration::ZERO;
                return Invocation::Unavailable(Outage { reason, retry_after });
            }
        };

        match timeout(self.timeout, self.exchange(connection, event)).await {
            Ok(Ok(answer)) => self.classify(answer),
            Ok(Err(error)) => Invocation::Failed(Fault::Endpoint(format!("no answer from {self}: {error}"))),
            Err(_) => {
                let reason = format!("no answer within {} s", self.timeout.as_secs());
                Invocation::Failed(Fault::Function(reason))
            }
        }
    }

    /// Interprets the status and the headers of a response.
    fn classify(&self, answer: Response<Bytes>) -> Invocation {
        let with_body = |what: &dyn fmt::Display| match &*quoted(answer.body()) {
            "" => what.to_string(),
            body => format!("{what}: {body}"),
        };

        let status = answer.status();
        if answer.headers().contains_key(FUNCTION_ERROR) {
            Invocation::Failed(Fault::Function(with_body(&"the function failed")))
        } else if status.is_success() {
            Invocation::Answered(answer.into_body())
        } else if is_unavailable(status) {
            let retry_after = retry_after(answer.headers(), SystemTime::now(), RETRY_AFTER_MAX);
            // The body is omitted because it may contain a request id, which would make every retry log a new line.
            Invocation::Unavailable(Outage {
                reason: format!("{self} is unavailable: {status}"),
                retry_after: retry_after.unwrap_or_default(),
            })
        } else if is_about_the_batch(status) {
            Invocation::Failed(Fault::Function(with_body(&status)))
        } else {
            Invocation::Failed(Fault::Endpoint(with_body(&describe_status(status))))
        }
    }

    async fn exchange(&self, connection: Connection, event: Bytes) -> Result<Response<Bytes>, String> {
        let mut request = Request::post(&self.path_and_query)
            .body(Full::new(event))
            .expect("the path was checked");
        *request.headers_mut() = self.headers.clone();

        let answer = connection.send(request).await;
        let (head, body) = answer.map_err(|error| full_text(&error))?.into_parts();
        let body = body.limited(ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| full_text(&error))?;
        Ok(Response::from_parts(head, body))
    }
}

/// Omits the path and the query, which may contain a secret.
impl fmt::Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.origin.fmt(f)
    }
}

/// Returns whether `status` typically means that the handler rejected this batch, and not that the endpoint itself has
/// a problem.
fn is_about_the_batch(status: StatusCode) -> bool {
    matches!(status.as_u16(), 400 | 409 | 413 | 422 | 500)
}

/// Returns whether `status` means that the handler is down or throttled. 504 is excluded, because the handler may have
/// run, and a batch that always times out must reach the dead-letter queue.
fn is_unavailable(status: StatusCode) -> bool {
    matches!(status.as_u16(), 429 | 502 | 503)
}

fn split(url: &str) -> Result<(Endpoint, Uri), String> {
    let uri = url.parse::<Uri>().map_err(|error| error.to_string())?;
    let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
        return Err("it must begin with http:// or https://".to_owned());
    };
    if authority.as_str().contains('@') {
        return Err("it has a user name".to_owned());
    }

    let target = request_target(&uri).parse::<Uri>();
    let target = target.map_err(|error| error.to_string())?;
    Ok((format!("{scheme}://{authority}").parse()?, target))
}

/// Parses a `Name: value` header. The error never quotes the value, which may be a secret.
fn header(text: &str) -> Result<(HeaderName, HeaderValue), String> {
    let (name, value) = text.split_once(':').ok_or("it has no colon")?;
    let name = HeaderName::try_from(name.trim()).map_err(|error| error.to_string())?;
    if [CONTENT_LENGTH, TRANSFER_ENCODING].contains(&name) {
        return Err(format!("{name} depends on the event"));
    }
    let value = HeaderValue::try_from(value.trim()).map_err(|_| format!("{name} has a control character"))?;
    Ok((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_outage(response: http::response::Builder) -> bool {
        let function = Function::new("http://127.0.0.1:9000/", &[], CONNECT_LIMIT).unwrap();
        let response = response.body(Bytes::new()).unwrap();
        matches!(function.classify(response), Invocation::Unavailable(_))
    }

    #[test]
    fn only_a_handler_that_is_down_or_throttled_is_unavailable() {
        for status in [429_u16, 502, 503] {
            assert!(is_outage(Response::builder().status(status)), "{status}");
        }
        for status in [200_u16, 302, 400, 404, 500, 504] {
            assert!(!is_outage(Response::builder().status(status)), "{status}");
        }

        let function_error = Response::builder().header(FUNCTION_ERROR, "Unhandled");
        assert!(!is_outage(function_error.status(StatusCode::BAD_GATEWAY)));
    }

    #[test]
    fn a_url_is_percent_encoded() {
        let (_, target) = split("http://127.0.0.1:9000/zamówienia?team=Z%C3%BCrich").unwrap();

        assert_eq!(target.to_string(), "/zam%C3%B3wienia?team=Z%C3%BCrich");
    }

    #[test]
    fn the_error_for_a_redirect_explains_that_it_is_not_followed() {
        let function = Function::new("http://127.0.0.1:9000/", &[], CONNECT_LIMIT).unwrap();
        let response = Response::builder().status(StatusCode::TEMPORARY_REDIRECT);

        let invocation = function.classify(response.body(Bytes::new()).unwrap());

        assert!(format!("{invocation:?}").contains("redirects are not followed"));
    }

    #[tokio::test]
    async fn a_probe_fails_if_a_forwarder_closes_the_connection() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let function = Function::new(&url, &[], CONNECT_LIMIT).unwrap();

        let close = async { drop(listener.accept().await.unwrap()) };
        let (probed, ()) = tokio::join!(function.probe(), close);

        assert!(probed.is_err());
    }
}
