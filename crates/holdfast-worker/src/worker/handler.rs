//! A handler with its settings, and the middleware around it.

use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use ::client::FiniteValue;
use job_core::limits::MAX_ATTEMPTS;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::client::own_calls::OwnCalls;
use crate::replay::engine::drive;
use crate::replay::job::{Claimed, Job};
use crate::values::error::{JobError, TIMEOUT_SECONDS_MAX, whole_seconds};
use crate::values::payload::decode;
use crate::values::retry::Backoff;
use crate::worker::attempt::invoke;
use crate::worker::ledger::{HttpLedger, Ledger};
use crate::worker::steps::Steps;

pub(crate) type HandlerFuture = Pin<Box<dyn Future<Output = Result<(), JobError>>>>;
pub(crate) type Middleware = Arc<dyn Fn(Arc<Claimed>, Next) -> HandlerFuture + Send + Sync>;

/// A handler with a timeout, a backoff, a limit of attempts, an output or a failure hook, for
/// [`Worker::handle`](crate::Worker::handle).
#[must_use = "a handler does nothing until a worker has it"]
pub struct Handler<L = HttpLedger> {
    call: Box<dyn Fn(Steps<L>) -> HandlerFuture + Send + Sync>,
    pub(crate) timeout_seconds: Option<u32>,
    pub(crate) backoff: Option<Backoff>,
    pub(crate) max_attempts: Option<u16>,
    pub(crate) is_workflow: bool,
    /// The handler of this handler's failure deliveries.
    pub(crate) hook: Option<Arc<Self>>,
}

/// The rest of an attempt, as passed to middleware: the inner middleware and the handler.
#[must_use = "the job succeeds without its handler unless `run` is awaited"]
pub struct Next(pub(crate) HandlerFuture);

impl<L: Ledger> Handler<L> {
    /// Wraps a handler whose payload is decoded from JSON.
    pub fn new<T, H>(handler: H) -> Self
    where
        T: DeserializeOwned + 'static,
        H: AsyncFn(Job<T>, Steps<L>) -> Result<(), JobError> + Send + Sync + 'static,
    {
        Self::erased(handler, decode)
    }

    /// Wraps a handler that gets the payload as text.
    pub fn of_text<H>(handler: H) -> Self
    where
        H: AsyncFn(Job<String>, Steps<L>) -> Result<(), JobError> + Send + Sync + 'static,
    {
        Self::erased(handler, |text| Ok(text.to_owned()))
    }

    /// Wraps a handler whose return value becomes the job's output. With a `transaction`, use [`Claimed::set_output`]
    /// instead.
    pub fn with_output<T, O, H>(handler: H) -> Self
    where
        T: DeserializeOwned + 'static,
        O: Serialize + 'static,
        H: AsyncFn(Job<T>, Steps<L>) -> Result<O, JobError> + Send + Sync + 'static,
    {
        Self::new(async move |job: Job<T>, steps: Steps<L>| {
            let claimed = Arc::clone(&job.claimed);
            claimed.set_output(&handler(job, steps).await?)
        })
    }

    /// Wraps the handler of a [workflow](crate::Worker::workflow). The return value becomes the job's output, unless
    /// the value is `()` or null.
    pub fn workflow<T, O, H>(handler: H) -> Self
    where
        T: DeserializeOwned + 'static,
        O: Serialize + 'static,
        H: AsyncFn(Job<T>, Steps<L>) -> Result<O, JobError> + Send + Sync + 'static,
    {
        Self {
            is_workflow: true,
            ..Self::returning(handler)
        }
    }

    /// Wraps a handler whose return value becomes the job's output, unless the value is `()` or null.
    pub(crate) fn returning<T, O, H>(handler: H) -> Self
    where
        T: DeserializeOwned + 'static,
        O: Serialize + 'static,
        H: AsyncFn(Job<T>, Steps<L>) -> Result<O, JobError> + Send + Sync + 'static,
    {
        Self::new(async move |job: Job<T>, steps: Steps<L>| {
            let claimed = Arc::clone(&job.claimed);
            let output = handler(job, steps).await?;
            match serde_json::to_value(FiniteValue(&output)) {
                Ok(Value::Null) => Ok(()),
                Ok(output) => claimed.set_output(&output),
                Err(error) => Err(JobError::permanent("invalid_output", error)),
            }
        })
    }

    pub(crate) fn unsupported() -> Self {
        const MESSAGE: &str = "this worker has no handler for the kind and payload version";
        Self::from_call(|_| Box::pin(async { Err(JobError::unsupported(MESSAGE)) }))
    }

    fn erased<T: 'static, H>(handler: H, decode: fn(&str) -> Result<T, JobError>) -> Self
    where
        H: AsyncFn(Job<T>, Steps<L>) -> Result<(), JobError> + Send + Sync + 'static,
    {
        let handler = Arc::new(handler);
        Self::from_call(move |steps| {
            let handler = Arc::clone(&handler);
            Box::pin(async move { invoke(&*handler, decode(steps.job.text())?, steps).await })
        })
    }

    pub(crate) fn from_call(call: impl Fn(Steps<L>) -> HandlerFuture + Send + Sync + 'static) -> Self {
        Self {
            call: Box::new(call),
            timeout_seconds: None,
            backoff: None,
            max_attempts: None,
            is_workflow: false,
            hook: None,
        }
    }

    /// Sets the timeout of each attempt, from 1 second to 30 days, for jobs without their own timeout. By default there
    /// is no limit.
    ///
    /// In a workflow, the timeout restarts with each recorded step.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout_seconds = Some(whole_seconds(timeout));
        self
    }

    /// Sets the delays between attempts, for jobs without their own backoff.
    pub const fn backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = Some(backoff);
        self
    }

    /// Sets the number of failed attempts after which a job is quarantined, from 1 to 1,000, for jobs without their own
    /// limit.
    pub const fn max_attempts(mut self, attempts: u16) -> Self {
        self.max_attempts = Some(attempts);
        self
    }

    pub(crate) fn check(&self) -> Result<(), &'static str> {
        if self
            .max_attempts
            .is_some_and(|attempts| !MAX_ATTEMPTS.contains(&attempts))
        {
            return Err("a handler's max_attempts must be from 1 to 1,000");
        }

        match self.timeout_seconds {
            Some(1..=TIMEOUT_SECONDS_MAX) | None => self.backoff.as_ref().map_or(Ok(()), Backoff::check),
            Some(_) => Err("a handler's timeout must be from 1 second to 30 days"),
        }
    }

    /// Returns the handler's future wrapped in `middleware`, whose first element is outermost. A failure hook runs
    /// without middleware and without the engine.
    pub(crate) fn start(&self, steps: Steps<L>, middleware: &[Middleware]) -> HandlerFuture {
        if steps.job.is_failure_delivery() {
            return (self.call)(steps);
        }

        let job = Arc::clone(&steps.job);
        let wrap = |inner, outer: &Middleware| outer(Arc::clone(&job), Next(inner));
        let handling = OwnCalls::scope(Arc::<Claimed>::clone(&job), (self.call)(steps));
        let claimed = Arc::clone(&job);
        let handling: HandlerFuture = Box::pin(async move { drive(&claimed, handling).await });
        middleware.iter().rfold(handling, wrap)
    }
}

impl Next {
    /// Runs the inner middleware and the handler. A panic is returned as an error, so that middleware can report it.
    pub async fn run(mut self) -> Result<(), JobError> {
        poll_fn(|context| {
            let polled = catch_unwind(AssertUnwindSafe(|| self.0.as_mut().poll(context)));
            polled.unwrap_or_else(|panic| Poll::Ready(Err(JobError::panicked(&*panic))))
        })
        .await
    }
}

impl<L> fmt::Debug for Handler<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}

impl fmt::Debug for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Next")
    }
}
