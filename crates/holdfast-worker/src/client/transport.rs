//! Signed calls over a pool of connections, with retries.

use std::convert::Infallible;
use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use ::client::jobs::Refusal;
use ::client::{
    Action, CallError, Credentials, Endpoint, TokenSource, UNUSABLE_TOKEN_FILE, role_code, role_hint,
};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::{self, Handle};
use tokio::time::Instant;
use types::QueueName;

use crate::values::backoff::Backoff;
use crate::values::error::Error;

/// Time for which an application's call is retried. Long enough for a leader election or a restart.
pub(crate) const RETRY_LIMIT: Duration = Duration::from_secs(30);
const IDLE_CONNECTIONS_MAX: usize = 64;

/// A pool of connections to the server, with the credentials that sign calls. Clones share the pool.
#[derive(Debug, Clone)]
pub(crate) struct Transport {
    pub(crate) endpoint: Arc<Endpoint>,
    credentials: Credentials,
    token_source: Option<TokenSource>,
    /// Idle connections, each with the id of the runtime that opened it. A connection works only on that runtime.
    idle: Arc<Mutex<Vec<(runtime::Id, ::client::Client)>>>,
    /// Whether Holdfast has responded at this endpoint before. If so, a response from anything else means an outage and
    /// not a wrong URL.
    was_served: bool,
    /// Whether a working server responded to the latest call.
    reaches_server: Arc<AtomicBool>,
}

impl Transport {
    pub(crate) fn new(endpoint: Endpoint, credentials: Credentials) -> Self {
        Self {
            endpoint: Arc::new(endpoint),
            credentials,
            token_source: None,
            idle: Arc::default(),
            was_served: false,
            reaches_server: Arc::default(),
        }
    }

    /// Returns a transport that signs with tokens from `source`. It gets a new connection pool, because connections
    /// hold their credentials.
    pub(crate) fn with_token_source(self, source: TokenSource) -> Self {
        Self {
            token_source: Some(source),
            idle: Arc::default(),
            ..self
        }
    }

    /// Returns a transport with its own `reaches_server` flag, so that a worker's health is not affected by calls from
    /// the application or other workers.
    pub(crate) fn for_worker(self) -> Self {
        Self {
            reaches_server: Arc::default(),
            ..self
        }
    }

    /// Calls `report` with the cause of each failed renewal of a role session. Never returns.
    pub(crate) async fn report_failed_renewals(&self, report: impl Fn(&str)) -> Infallible {
        match &self.token_source {
            Some(TokenSource::Role(role)) => role.report_failed_renewals(report).await,
            Some(TokenSource::Fixed(_)) | None => pending().await,
        }
    }

    pub(crate) fn reaches_server(&self) -> bool {
        self.reaches_server.load(Ordering::Relaxed)
    }

    pub(crate) fn set_reaches_server(&self, reaches_server: bool) {
        self.reaches_server.store(reaches_server, Ordering::Relaxed);
    }

    /// Returns a clone with `was_served` set, for a worker that knows whether Holdfast has responded before.
    pub(crate) fn served(&self, was_served: bool) -> Self {
        Self {
            was_served,
            ..self.clone()
        }
    }

    /// Makes a call for the application, retrying while the server is unavailable. A null body is left out.
    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Result<T, Error> {
        let (_, answer) = self.call(method, path, body, RETRY_LIMIT).await?;
        Ok(answer)
    }

    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
        retry_limit: Duration,
    ) -> Result<T, Error> {
        let (_, answer) = self.call(Method::POST, path, body, retry_limit).await?;
        Ok(answer)
    }

    /// Tries once to store something on the server. Returns `None` if the server has no free space.
    pub(crate) async fn offer<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Option<T>, Error> {
        let body = serde_json::to_vec(body).expect("a request is JSON");
        let (status, body) = Box::pin(self.call_once(Method::POST, path, body.into())).await?;

        let lacks_room =
            || serde_json::from_slice::<Value>(&body).is_ok_and(|body| body["error"]["no_room"] == true);
        match self.read(status, &body) {
            Err(_) if lacks_room() => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Returns the visibility timeout of a queue, if this key can read it.
    pub(crate) async fn visibility_seconds(&self, queue: &str) -> Result<Option<u32>, Error> {
        let input = json!({ "QueueUrl": queue, "AttributeNames": ["VisibilityTimeout"] }).to_string();
        match self
            .connect()
            .call(Action::GetQueueAttributes, input.into())
            .await
        {
            Ok(output) => {
                let output: Value = serde_json::from_slice(&output).unwrap_or_default();
                let seconds = output["Attributes"]["VisibilityTimeout"].as_str();
                Ok(seconds.and_then(|text| text.parse().ok()))
            }
            Err(error) if is_about_role(&error) => Err(self.failed(&error)),
            // Ignore the rejection: if the queue is missing or the key is wrong, the worker's first claim reports that.
            Err(CallError::Refused { status: ..500, .. }) => Ok(None),
            Err(error) => Err(self.unavailable(&error)),
        }
    }

    /// Creates a queue with default settings, unless it exists.
    pub(crate) async fn create_queue(&self, queue: &str, retry_limit: Duration) -> Result<(), Error> {
        let mut input = json!({ "QueueName": queue });
        if queue.ends_with(QueueName::FIFO_SUFFIX) {
            input["Attributes"] = json!({ "FifoQueue": "true" });
        }

        let began = Instant::now();
        let mut backoff = Backoff::default();
        loop {
            let created = Box::pin(self.connect().call(Action::CreateQueue, input.to_string().into())).await;
            match created {
                Ok(_) => return Ok(()),
                Err(error) if role_code(error.code()).is_some() => return Err(self.failed(&error)),
                Err(error) if is_final(&error) => {
                    return Err(Error::Setup(format!(
                        "cannot create the queue {queue}: {error}; check its name, and that the key may create queues"
                    )));
                }
                Err(error) if began.elapsed() >= retry_limit => return Err(self.unavailable(&error)),
                Err(_) => backoff.wait().await,
            }
        }
    }

    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
        retry_limit: Duration,
    ) -> Result<(StatusCode, T), Error> {
        let body = serde_json::to_vec(body).expect("a request is JSON");
        let body = if body == b"null" {
            Bytes::new()
        } else {
            Bytes::from(body)
        };

        let began = Instant::now();
        let mut backoff = Backoff::default();
        loop {
            let answer = Box::pin(self.call_once(method.clone(), path, body.clone())).await;
            match answer.and_then(|(status, body)| Ok((status, self.read(status, &body)?))) {
                Err(error) if error.is_retryable() && began.elapsed() < retry_limit => {}
                answer => return answer,
            }
            backoff.wait().await;
        }
    }

    fn read<T: DeserializeOwned>(&self, status: StatusCode, body: &[u8]) -> Result<T, Error> {
        let body = if status == StatusCode::NO_CONTENT {
            b"null"
        } else {
            body
        };

        // The parser's message is left out because it may quote a payload.
        if status.is_success()
            && let Ok(answer) = serde_json::from_slice(body)
        {
            self.set_reaches_server(true);
            return Ok(answer);
        }

        let mut refusal = Refusal::of(status, body);
        let is_foreign = Refusal::parse(body).is_none();
        self.set_reaches_server(!is_foreign && !status.is_server_error());
        if self.was_served && is_foreign {
            refusal.retryable = true;
            refusal.hint = "check the proxy in front of the server".to_owned();
        }

        Err(Error::Refused(refusal.into()))
    }

    async fn call_once(&self, method: Method, path: &str, body: Bytes) -> Result<(StatusCode, Bytes), Error> {
        let runtime = Handle::current().id();
        let mut connection = {
            let mut idle = self.idle();
            let found = idle.iter().rposition(|(owner, _)| *owner == runtime);
            found.map_or_else(|| self.connect(), |at| idle.remove(at).1)
        };

        let answer = connection.rest(method, path, body).await;
        let (status, body) = answer.map_err(|error| self.failed(&error))?;

        let mut idle = self.idle();
        if idle.len() == IDLE_CONNECTIONS_MAX {
            idle.remove(0);
        }
        idle.push((runtime, connection));
        Ok((status, body))
    }

    /// Locks the idle connections. An async lock could be granted to a handler that then blocks its thread, which would
    /// stall the calls of all other jobs.
    fn idle(&self) -> MutexGuard<'_, Vec<(runtime::Id, ::client::Client)>> {
        self.idle.lock().expect("no call runs under this lock")
    }

    fn connect(&self) -> ::client::Client {
        ::client::Client::new(Arc::clone(&self.endpoint), self.credentials.clone())
            .with_token_source(self.token_source.clone())
    }

    /// Converts the error of a call that got no response from the job API. Either the role was rejected, or the server
    /// is unavailable.
    fn failed(&self, error: &CallError) -> Error {
        let (CallError::Refused { message, .. }, Some(code)) = (error, role_code(error.code())) else {
            return self.unavailable(error);
        };

        let hint = role_hint(code);
        match code {
            UNUSABLE_TOKEN_FILE => Error::Setup(format!("{message}; {hint}")),
            _ if self.was_served && code.starts_with("HTTP ") => self.unavailable(error),
            _ => Error::Refused(Box::new(Refusal {
                code: code.to_owned(),
                message: message.clone(),
                cause: "the server gives no session for this role and token".to_owned(),
                hint: hint.to_owned(),
                ..Refusal::default()
            })),
        }
    }

    fn unavailable(&self, error: &CallError) -> Error {
        self.set_reaches_server(false);
        Error::Unavailable(format!("{} is unavailable: {error}", self.endpoint))
    }
}

/// Returns whether a call failed because no session could be obtained for the role. This includes an unreachable token
/// issuer, which STS reports with status 400.
fn is_about_role(error: &CallError) -> bool {
    role_code(error.code()).is_some() || error.code() == "IDPCommunicationError"
}

/// Returns whether an SQS action failed permanently, so that a retry cannot help.
fn is_final(error: &CallError) -> bool {
    let passes = |code: &str| code.contains("Throttl") || code.ends_with("QueueDeletedRecently");
    matches!(error, CallError::Refused { status: ..500, code, .. } if !passes(code)) && !is_about_role(error)
}
