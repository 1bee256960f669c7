//! The connection to a server, shared by producers and workers.

use std::sync::Arc;
use std::{env, fmt};

use ::client::jobs::Submission;
use ::client::{Credentials, Endpoint};

use crate::error::Error;
use crate::job_handle::JobHandle;
use crate::new_job::NewJob;
use crate::submitting::{Middleware, Submitted, Submitting};
use crate::transport::{RETRY_LIMIT, Transport};

/// A client of the job API. Clones share their connections. Calls are retried for 30 seconds while the server is unavailable.
#[derive(Clone)]
pub struct Client {
    pub(crate) transport: Transport,
    /// The outermost last.
    middleware: Vec<Middleware>,
}

impl Client {
    /// Creates a client for the SQS port of a server. It connects on first use.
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

    /// Reads `HOLDFAST_ENDPOINT`, `HOLDFAST_ACCESS_KEY_ID`, `HOLDFAST_SECRET_ACCESS_KEY` and `HOLDFAST_REGION`, or else the `AWS_*`
    /// variables that `holdfast env` prints. The defaults suit `holdfast serve --dev`.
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
        let key = match ["HOLDFAST_ACCESS_KEY_ID", "HOLDFAST_SECRET_ACCESS_KEY"].map(variable) {
            [Some(id), Some(secret)] => Some((id, secret)),
            [None, None] => variable("AWS_ACCESS_KEY_ID").zip(variable("AWS_SECRET_ACCESS_KEY")),
            _ => {
                let text =
                    "only one of HOLDFAST_ACCESS_KEY_ID and HOLDFAST_SECRET_ACCESS_KEY is set; set both";
                return Err(Error::Setup(text.to_owned()));
            }
        };
        let region = first(["HOLDFAST_REGION", "AWS_REGION", "AWS_DEFAULT_REGION"]);
        Self::new(endpoint, Credentials::new(key, region.map(|(_, region)| region)))
    }

    /// Creates a queue with default settings, unless it exists. A name that ends in `.fifo` makes a FIFO queue.
    pub async fn create_queue(&self, queue: &str) -> Result<(), Error> {
        self.transport.create_queue(queue, RETRY_LIMIT).await
    }

    /// Submits a job, retrying for 30 seconds while the server is unavailable.
    ///
    /// Returns false if the server already knew the job, possibly from an earlier try of this call.
    pub async fn submit(&self, queue: &str, job: &Submission) -> Result<bool, Error> {
        Ok(self.submit_job(queue, &job.clone().into()).await?.is_new())
    }

    /// Submits a job, and returns a handle to wait for its result.
    pub async fn submit_job(&self, queue: &str, job: &NewJob) -> Result<JobHandle, Error> {
        let mut results = self.submit_many(queue, std::slice::from_ref(job)).await?;
        let dropped = || Err(Error::Setup("middleware dropped the job".to_owned()));
        results.pop().unwrap_or_else(dropped)
    }

    /// Submits any number of jobs in as few calls as possible. The server accepts or refuses each by itself.
    ///
    /// If a whole call fails, earlier ones may have succeeded. Submit the same jobs again: that adds none twice.
    pub async fn submit_many(&self, queue: &str, jobs: &[NewJob]) -> Submitted {
        let submitting = Submitting {
            queue: queue.to_owned(),
            jobs: jobs.to_vec(),
            transport: self.transport.clone(),
            middleware: self.middleware.clone(),
        };
        submitting.proceed().await
    }

    /// Returns a handle for a job that was submitted earlier. It makes no call.
    pub fn job(&self, queue: &str, id: &str) -> JobHandle {
        JobHandle {
            transport: self.transport.clone(),
            queue: queue.to_owned(),
            id: id.to_owned(),
            is_new: false,
        }
    }

    /// Adds a function around every submission, which goes on with [`Submitting::proceed`]. The first one added is outermost.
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
    fn a_wrong_variable_is_named() {
        for name in ["AWS_ENDPOINT_URL", "HOLDFAST_ACCESS_KEY_ID"] {
            assert!(from(&[(name, "x")]).unwrap_err().to_string().contains(name));
        }
    }
}
