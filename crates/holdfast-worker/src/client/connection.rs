//! The connection to a server, shared by producers and workers.

use std::sync::Arc;
use std::{env, fmt};

use ::client::{Credentials, Endpoint, Role, SessionToken, TokenSource, WebIdentity};
use serde::Serialize;

use crate::client::job_handle::JobHandle;
use crate::client::own_calls::OwnCalls;
use crate::client::submitting::{Middleware, Submitted, Submitting};
use crate::client::transport::{RETRY_LIMIT, Transport};
use crate::values::error::Error;
use crate::values::new_job::NewJob;

/// A client of the job API. Clones share their connections. Calls are retried for 30 seconds while the server is unavailable.
///
/// In the handler of a [workflow](crate::Worker::workflow), outside its steps, a submission, message, signal or cancel
/// is recorded as a step, and so happens once. A job with a random id then gets an id that derives from that step's
/// key, which [`JobHandle::id`] returns. Calls in a spawned task are not recorded.
#[derive(Clone)]
pub struct Client {
    pub(crate) transport: Transport,
    /// Middleware around submissions, ordered from innermost to outermost.
    middleware: Vec<Middleware>,
}

impl Client {
    /// Creates a client for the SQS port of a server. The client connects on first use.
    pub fn new(endpoint: Endpoint, credentials: Credentials) -> Result<Self, Error> {
        if !credentials.is_usable() {
            let text = "the access key id or region is not printable ASCII; remove spaces and line breaks";
            return Err(Error::Setup(text.to_owned()));
        }

        Ok(Self {
            transport: Transport::new(endpoint, credentials),
            middleware: Vec::new(),
        })
    }

    /// Creates a client from `HOLDFAST_ENDPOINT`, `HOLDFAST_ACCESS_KEY_ID`, `HOLDFAST_SECRET_ACCESS_KEY` and
    /// `HOLDFAST_REGION`, or else from the `AWS_*` variables that `holdfast env` prints. The defaults suit `holdfast
    /// serve --dev`.
    ///
    /// Requests are signed with the first of these credentials that is set:
    ///
    /// 1. The key in `HOLDFAST_*`.
    /// 2. The [role](Self::with_web_identity) in `HOLDFAST_ROLE_ARN` and `HOLDFAST_WEB_IDENTITY_TOKEN_FILE`.
    /// 3. The key in `AWS_*`, with `AWS_SESSION_TOKEN`.
    /// 4. The role in `AWS_ROLE_ARN` and `AWS_WEB_IDENTITY_TOKEN_FILE`, but only if `AWS_ENDPOINT_URL_STS`, or else
    ///    `AWS_ENDPOINT_URL`, names this server.
    pub fn from_env() -> Result<Self, Error> {
        Self::from_variables(|name| env::var(name).ok())
    }

    fn from_variables(read: impl Fn(&str) -> Option<String>) -> Result<Self, Error> {
        let variable = |name: &str| Some(read(name)?.trim().to_owned()).filter(|text| !text.is_empty());
        let first =
            |names: [&'static str; 3]| names.into_iter().find_map(|name| Some((name, variable(name)?)));

        let (name, url) = first(["HOLDFAST_ENDPOINT", "AWS_ENDPOINT_URL_SQS", "AWS_ENDPOINT_URL"])
            .unwrap_or(("the default endpoint", Endpoint::DEFAULT.to_owned()));
        let endpoint =
            Endpoint::typed(&url).map_err(|error| Error::Setup(format!("cannot use {name}: {error}")))?;

        let region = first(["HOLDFAST_REGION", "AWS_REGION", "AWS_DEFAULT_REGION"]);
        let with_key = |key| {
            let region = region.clone().map(|(_, region)| region);
            Self::new(endpoint.clone(), Credentials::new(key, region))
        };

        match ["HOLDFAST_ACCESS_KEY_ID", "HOLDFAST_SECRET_ACCESS_KEY"].map(variable) {
            [Some(id), Some(secret)] => return with_key(Some((id, secret))),
            [None, None] => {}
            _ => {
                let text =
                    "only one of HOLDFAST_ACCESS_KEY_ID and HOLDFAST_SECRET_ACCESS_KEY is set; set both";
                return Err(Error::Setup(text.to_owned()));
            }
        }

        let own_role = WebIdentity::of_own_variables(&endpoint, &variable);
        let own_role = own_role.map_err(|cause| Error::Setup(format!("{cause}; set both")))?;
        let aws_key = variable("AWS_ACCESS_KEY_ID").zip(variable("AWS_SECRET_ACCESS_KEY"));
        let aws_role = || {
            if aws_key.is_none() {
                WebIdentity::of_aws_variables(&endpoint, &variable)
            } else {
                None
            }
        };
        if let Some(identity) = own_role.or_else(aws_role) {
            return Ok(with_key(None)?.with_web_identity(identity));
        }

        match variable("AWS_SESSION_TOKEN") {
            Some(token) if aws_key.is_some() => with_key(aws_key)?.with_session_token(&token),
            Some(_) | None => with_key(aws_key),
        }
    }

    /// Signs requests with sessions of a role instead of the key. The client gets the sessions from the server, and
    /// renews each session before it expires.
    ///
    /// ```
    /// # use holdfast_worker::{Client, Credentials, WebIdentity};
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let identity = WebIdentity::new("arn:aws:iam::123456789012:role/worker", "/var/run/secrets/holdfast/token");
    /// let client = Client::new("https://queues.example.com".parse()?, Credentials::new(None, None))?.with_web_identity(identity);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_web_identity(mut self, identity: WebIdentity) -> Self {
        self.transport = self
            .transport
            .with_token_source(TokenSource::Role(Role::new(identity)));
        self
    }

    /// Sends the session token of a temporary key with every call. The token is never renewed, so calls are rejected
    /// after it expires.
    pub fn with_session_token(mut self, token: &str) -> Result<Self, Error> {
        let Some(token) = SessionToken::new(token.to_owned()) else {
            let text = "the session token is empty or not printable ASCII; remove spaces and line breaks";
            return Err(Error::Setup(text.to_owned()));
        };
        self.transport = self.transport.with_token_source(TokenSource::Fixed(token));
        Ok(self)
    }

    /// Creates a queue with default settings, unless it exists. A name that ends in `.fifo` makes a FIFO queue.
    pub async fn create_queue(&self, queue: &str) -> Result<(), Error> {
        self.transport.create_queue(queue, RETRY_LIMIT).await
    }

    /// Submits a job, and returns a handle to wait for its result. Retries for 30 seconds while the server is
    /// unavailable.
    ///
    /// Repeating the id of an open or succeeded job adds nothing. If the job with that id will not run, the error is
    /// `job_ended` or `job_quarantined`.
    pub async fn submit_job(&self, queue: &str, job: &NewJob) -> Result<JobHandle, Error> {
        let mut results = self.submit_many(queue, std::slice::from_ref(job)).await?;
        let dropped = || Err(Error::Setup("middleware dropped the job".to_owned()));
        results.pop().unwrap_or_else(dropped)
    }

    /// Submits any number of jobs in as few calls as possible. The server accepts or rejects each job separately.
    ///
    /// If a whole call fails, earlier calls may have succeeded. Submitting the same jobs again is safe and adds no
    /// duplicates.
    pub async fn submit_many(&self, queue: &str, jobs: &[NewJob]) -> Submitted {
        let submitting = Submitting {
            queue: queue.to_owned(),
            jobs: jobs.to_vec(),
            transport: self.transport.clone(),
            middleware: self.middleware.clone(),
            is_recorded: false,
        };

        match OwnCalls::current() {
            Some(calls) => Box::pin(submitting.record(&calls)).await,
            None => submitting.proceed().await,
        }
    }

    /// Adds a message to the inbox of a job. See [`JobHandle::send`].
    pub async fn send(
        &self,
        queue: &str,
        id: &str,
        channel: &str,
        value: &impl Serialize,
    ) -> Result<(), Error> {
        self.job(queue, id).send(channel, value).await
    }

    /// Returns a handle for a job that was submitted earlier, without calling the server.
    pub fn job(&self, queue: &str, id: &str) -> JobHandle {
        JobHandle {
            transport: self.transport.clone(),
            queue: queue.to_owned(),
            id: id.to_owned(),
            is_new: false,
        }
    }

    /// Adds middleware that wraps every submission and continues it with [`Submitting::proceed`]. The middleware added
    /// first is outermost.
    #[must_use]
    pub fn middleware<F>(mut self, middleware: impl Fn(Submitting) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Submitted> + Send + 'static,
    {
        let erased: Middleware = Arc::new(move |submitting| Box::pin(middleware(submitting)));
        self.middleware.insert(0, erased);
        self
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.transport.endpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(set: &[(&str, &str)]) -> Result<Client, Error> {
        Client::from_variables(|name| Some(set.iter().find(|pair| pair.0 == name)?.1.to_owned()))
    }

    #[test]
    fn holdfast_variables_take_precedence() {
        let set = [
            ("AWS_ENDPOINT_URL", "http://a:1"),
            ("HOLDFAST_ENDPOINT", "http://h:1"),
        ];
        for (count, expected) in [(0, Endpoint::DEFAULT), (1, "http://a:1"), (2, "http://h:1")] {
            assert_eq!(
                from(&set[..count]).unwrap().transport.endpoint.to_string(),
                expected
            );
        }
    }

    #[test]
    fn a_key_goes_before_a_role_and_holdfast_before_aws() {
        let places = [
            [
                ("HOLDFAST_ACCESS_KEY_ID", "own-key"),
                ("HOLDFAST_SECRET_ACCESS_KEY", "s"),
            ],
            [
                ("HOLDFAST_ROLE_ARN", "own-role"),
                ("HOLDFAST_WEB_IDENTITY_TOKEN_FILE", "f"),
            ],
            [("AWS_ACCESS_KEY_ID", "aws-key"), ("AWS_SECRET_ACCESS_KEY", "s")],
            [("AWS_ROLE_ARN", "aws-role"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "f")],
            [("AWS_ENDPOINT_URL", "http://h:1"), ("AWS_SESSION_TOKEN", "t")],
        ];
        for (at, expected) in ["own-key", "own-role", "aws-key", "aws-role"]
            .into_iter()
            .enumerate()
        {
            let shown = format!("{:?}", from(places[at..].as_flattened()).unwrap().transport);
            assert!(shown.contains(expected), "{shown}");
            assert_eq!(shown.contains("Role("), expected.ends_with("role"), "{shown}");
            assert_eq!(shown.contains("SessionToken"), expected == "aws-key", "{shown}");
        }
    }

    #[test]
    fn a_wrong_variable_is_named() {
        for name in ["AWS_ENDPOINT_URL", "HOLDFAST_ACCESS_KEY_ID", "HOLDFAST_ROLE_ARN"] {
            assert!(from(&[(name, "x")]).unwrap_err().to_string().contains(name));
        }
    }
}
