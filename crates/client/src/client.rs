//! Calls, one after the other, over a connection that is opened when it is needed.

use std::fmt;
use std::io::ErrorKind;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, HOST, HeaderName};
use http::request::Builder;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use tokio::time::{Instant, Sleep, sleep_until, timeout};
use types::Reason;

use crate::action::Action;
use crate::connection::Connection;
use crate::credentials::{Credentials, SessionToken};
use crate::endpoint::Endpoint;
use crate::refusal;
use crate::sentence::reason_of;
use crate::signer::Signer;

const JSON: &str = "application/x-amz-json-1.0";
const QUERY_ERROR: HeaderName = HeaderName::from_static("x-amzn-query-error");
const AMZ_TARGET: HeaderName = HeaderName::from_static("x-amz-target");

/// Longer than the longest wait of a receive.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

type Exchange<'a> = Pin<Box<dyn Future<Output = Result<Response<Bytes>, CallError>> + Send + 'a>>;

/// Why a call gave no output.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The server refused it.
    #[error("{code}: {message} (HTTP {status})")]
    Refused {
        status: u16,
        code: String,
        message: String,
        /// The cause, if the code has several.
        reason: Option<Reason>,
    },
    /// There was no answer, so that the call may have happened or not.
    #[error("{reason}")]
    NoAnswer {
        code: &'static str,
        reason: String,
        /// Whether the host refused the connection because nothing listens on the port.
        is_port_closed: bool,
    },
    /// The answer is none of the API.
    #[error("the answer cannot be read: {0}")]
    Unreadable(String),
}

impl CallError {
    /// A short word to count it by.
    pub fn code(&self) -> &str {
        match self {
            Self::Refused { code, .. } => code,
            Self::NoAnswer { code, .. } => code,
            Self::Unreadable(_) => "unreadable",
        }
    }

    fn no_answer(code: &'static str, reason: impl ToString) -> Self {
        Self::NoAnswer {
            code,
            reason: reason.to_string(),
            is_port_closed: false,
        }
    }
}

/// A client with one connection.
pub struct Client {
    endpoint: Arc<Endpoint>,
    signer: Signer,
    connection: Option<Connection>,
    limit: AnswerLimit,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.endpoint)
    }
}

impl Client {
    /// Makes a client that connects when it calls.
    #[must_use]
    pub fn new(endpoint: Arc<Endpoint>, credentials: Credentials) -> Self {
        Self {
            signer: Signer::new(credentials, &endpoint, JSON),
            endpoint,
            connection: None,
            limit: AnswerLimit::new(),
        }
    }

    /// Sends the session token of a temporary key with every signed call.
    #[must_use]
    pub fn with_session_token(mut self, token: Option<SessionToken>) -> Self {
        self.signer.set_session_token(token);
        self
    }

    /// Calls an action with its JSON input and returns its JSON output.
    pub async fn call(&mut self, action: Action, input: Bytes) -> Result<Bytes, CallError> {
        let signature = self.signer.sign(unix_seconds(), action, &input);
        let request = Request::post(self.endpoint.path.as_str())
            .header(HOST, &self.endpoint.host)
            .header(CONTENT_TYPE, HeaderValue::from_static(JSON))
            .header(AMZ_TARGET, action.header());
        let request = signature.add_to(request).body(Full::new(input));
        output(self.exchange(request.expect("all parts were checked")).await?)
    }

    /// Posts a form of the Query protocol to `sns` or `sts`. Returns the result as JSON, which a Holdfast server sends on request.
    pub async fn query(&mut self, service: &'static str, form: Bytes) -> Result<Bytes, CallError> {
        let request = self.post(service, None, &form).header(ACCEPT, "application/json");
        let request = request.body(Full::new(form));
        output(self.exchange(request.expect("all parts were checked")).await?)
    }

    /// Calls any action as the SDKs of AWS do: in JSON if it has a `target`, and else with a form, which is answered in XML.
    ///
    /// As in those SDKs, a refusal has its code of the Query protocol if the server names one.
    pub async fn call_as_sdk(
        &mut self,
        service: &'static str,
        target: Option<&str>,
        body: Bytes,
    ) -> Result<Bytes, CallError> {
        let request = self.post(service, target, &body).body(Full::new(body));
        let answer = self.exchange(request.map_err(unsendable)?).await?;
        let header = answer.headers().get(QUERY_ERROR);
        let named = header.and_then(|value| Some(value.to_str().ok()?.split_once(';')?.0.to_owned()));
        output(answer).map_err(|mut error| {
            if let (CallError::Refused { code, .. }, Some(named)) = (&mut error, named) {
                *code = named;
            }
            error
        })
    }

    fn post(&self, service: &'static str, target: Option<&str>, body: &[u8]) -> Builder {
        let path = self.endpoint.path.as_str();
        let mut signer = self.signer.for_service(service, &self.endpoint);
        let signature = signer.sign_rest(unix_seconds(), &Method::POST, path, target, body);
        let request = signature.add_to(Request::post(path).header(HOST, &self.endpoint.host));
        match target {
            Some(target) => request.header(CONTENT_TYPE, JSON).header(AMZ_TARGET, target),
            None => request.header(CONTENT_TYPE, "application/x-www-form-urlencoded"),
        }
    }

    /// Makes a signed plain HTTP call below the endpoint, and returns the answer whatever its status.
    ///
    /// Names and values in `path_and_query` must be percent-encoded, as [`crate::jobs::encode`] does it.
    pub async fn rest(
        &mut self,
        method: Method,
        path_and_query: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), CallError> {
        self.rest_response(method, path_and_query, body).await.map(parts)
    }

    /// Does what [`Client::rest`] does, and also returns the headers.
    pub async fn rest_response(
        &mut self,
        method: Method,
        path_and_query: &str,
        body: Bytes,
    ) -> Result<Response<Bytes>, CallError> {
        let request = self.rest_request(method, path_and_query, body)?;
        self.exchange(request).await
    }

    /// Returns the signed request of such a call, for a caller that sends it itself.
    pub fn rest_request(
        &mut self,
        method: Method,
        path_and_query: &str,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, CallError> {
        let target = self.endpoint.below(path_and_query.trim_start_matches('/'));
        let signature = self
            .signer
            .sign_rest(unix_seconds(), &method, &target, None, &body);
        let request = Request::builder()
            .method(method)
            .uri(target)
            .header(HOST, &self.endpoint.host)
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        signature
            .add_to(request)
            .body(Full::new(body))
            .map_err(unsendable)
    }

    /// Asks for a page below the endpoint, unsigned.
    pub async fn get(&mut self, name: &str) -> Result<(StatusCode, Bytes), CallError> {
        let request = Request::get(self.endpoint.below(name))
            .header(HOST, &self.endpoint.host)
            .body(Full::default());
        self.exchange(request.expect("all parts were checked"))
            .await
            .map(parts)
    }

    /// Boxed, so that the HTTP client is compiled and optimized once, here, and not in each crate that awaits a call.
    fn exchange(&mut self, request: Request<Full<Bytes>>) -> Exchange<'_> {
        Box::pin(self.send(request))
    }

    /// Whatever ends early, by an error or by being dropped, takes the connection with it.
    async fn send(&mut self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, CallError> {
        let kept = match self.connection.take() {
            Some(connection) => connection.if_open().await,
            None => None,
        };
        let mut connection = match kept {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let until = Instant::now() + ANSWER_LIMIT;
        let answer = tokio::select! {
            biased;
            answer = connection.exchange_whole(request) => answer,
            () = self.limit.wait(until) => {
                let reason = format!("no answer within {} s", ANSWER_LIMIT.as_secs());
                return Err(CallError::no_answer("timeout", reason));
            }
        };
        let answer = answer.map_err(|error| CallError::no_answer("connection", full_text(&error)))?;
        self.connection = Some(connection);
        Ok(answer)
    }

    async fn connect(&self) -> Result<Connection, CallError> {
        let unreachable = |reason: &dyn fmt::Display, is_port_closed| CallError::NoAnswer {
            code: "connect",
            reason: format!("cannot connect: {reason}"),
            is_port_closed,
        };
        match timeout(CONNECT_LIMIT, Connection::open(&self.endpoint)).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(error)) => Err(unreachable(&error, error.kind() == ErrorKind::ConnectionRefused)),
            Err(elapsed) => Err(unreachable(&elapsed, false)),
        }
    }
}

/// A deadline for answers that costs nothing while they come: its timer is set once in [`ANSWER_LIMIT`], not once a
/// request.
struct AnswerLimit(Pin<Box<Sleep>>);

impl AnswerLimit {
    fn new() -> Self {
        Self(Box::pin(sleep_until(Instant::now())))
    }

    async fn wait(&mut self, until: Instant) {
        loop {
            self.0.as_mut().await;
            if Instant::now() >= until {
                return;
            }
            self.0.as_mut().reset(until);
        }
    }
}

fn unix_seconds() -> u64 {
    SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

fn output(answer: Response<Bytes>) -> Result<Bytes, CallError> {
    let status = answer.status();
    if status == StatusCode::OK {
        return Ok(answer.into_body());
    }
    let (code, message) = refusal::read(status, answer.body());
    Err(CallError::Refused {
        status: status.as_u16(),
        reason: reason_of(Some(answer.headers()), &code, &message),
        code,
        message,
    })
}

fn parts(answer: Response<Bytes>) -> (StatusCode, Bytes) {
    (answer.status(), answer.into_body())
}

fn unsendable(error: http::Error) -> CallError {
    CallError::no_answer("path", format!("cannot send the request: {error}"))
}

/// Returns an error with its causes: the top one of hyper says little.
pub fn full_text(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::thread;

    use tokio::sync::oneshot;

    use super::*;

    /// What a server did with an idle connection is no failure of the next request.
    #[tokio::test]
    async fn a_connection_that_was_closed_while_idle_is_replaced() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (close, may_close) = std::sync::mpsc::channel();
        let (closed, has_closed) = oneshot::channel();
        let server = thread::spawn(move || {
            let answer = || {
                let (mut stream, _) = listener.accept().unwrap();
                let count = stream.read(&mut [0; 4_096]).unwrap();
                assert!(count > 0);
                let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";
                stream.write_all(answer).unwrap();
                may_close.recv().unwrap();
            };
            answer();
            closed.send(()).unwrap();
            answer();
        });
        let credentials = Credentials::new(None, None);
        let mut client = Client::new(Arc::new(url.parse().unwrap()), credentials);
        let mut call = async || client.call(Action::GetQueueUrl, Bytes::from("{}")).await;
        assert_eq!(call().await, Ok(Bytes::from("{}")));
        close.send(()).unwrap();
        has_closed.await.unwrap();
        // Lets the runtime look at its sockets.
        tokio::task::yield_now().await;
        assert_eq!(call().await, Ok(Bytes::from("{}")));
        close.send(()).unwrap();
        server.join().unwrap();
    }
}
