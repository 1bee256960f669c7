//! The lease on one job: the calls made under the lease, its renewal, and the signal that stops the handler.

pub(crate) mod running_steps;

use std::convert::Infallible;
use std::future::pending;
use std::sync::OnceLock;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::client::part::{Additions, Page, Part, Selection, WaitResponse, Waits};
use crate::client::transport::Transport;
use crate::replay::call::Call;
use crate::replay::lease::running_steps::RunningSteps;
use crate::replay::memory::Memory;
use crate::values::backoff::Backoff;
use crate::values::error::{Error, JobError, TIMEOUT_SECONDS_MAX, whole_seconds};

/// Maximum interval between heartbeats. Heartbeat responses also carry cancel requests, which a long lease must not
/// delay.
const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// Minimum interval between progress updates. Also the maximum time spent sending the final update before the attempt's
/// outcome is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time for which a call is retried. The server accepts a late call if no other worker has taken the job.
const RETRY_LIMIT_MIN: Duration = Duration::from_secs(60);

/// The reason that a handler must stop. A later variant overrides an earlier variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Halt {
    Stopping,
    /// The job was cancelled, and is no workflow.
    Cancelled,
    TimedOut,
    Lost,
}

/// The source of the lease: the server, or the test kit's in-memory job.
pub(crate) enum Grantor {
    Server {
        transport: Transport,
        path: String,
        token: String,
    },
    Memory(Memory),
}

pub(crate) struct Lease {
    grantor: Grantor,
    seconds: u32,
    halt: watch::Sender<Option<Halt>>,
    /// The latest progress that has not been sent to the server yet.
    progress: watch::Sender<Option<Value>>,
    timeout_seconds: OnceLock<u32>,
    /// The time at which the attempt's timeout was last restarted.
    restarted_at: watch::Sender<Option<Instant>>,
    /// The handler's attempt limit, if it applies to this job.
    pub(crate) max_attempts: Option<u16>,
    pub(crate) steps: RunningSteps,
    /// Whether the handler is a workflow, which a cancel does not halt.
    pub(crate) is_workflow: bool,
    /// Whether the job was cancelled, and the engine is to end it.
    cancelling: watch::Sender<bool>,
}

/// A server response that describes a job. Requiring the `state` field rejects other responses with status 200, such as
/// a proxy's page.
#[derive(Deserialize)]
struct JobResponse {
    #[serde(rename = "state")]
    _state: String,
}

#[derive(Deserialize)]
struct Renewal {
    cancel: bool,
    #[serde(default)]
    cancelling: bool,
}

#[derive(Serialize)]
struct NewParts<'a> {
    lease: &'a str,
    #[serde(flatten)]
    additions: Additions<'a>,
    restart_timeout: bool,
}

impl Lease {
    pub(crate) fn new(grantor: Grantor, seconds: u32, max_attempts: Option<u16>, is_workflow: bool) -> Self {
        Self {
            grantor,
            seconds,
            halt: watch::Sender::new(None),
            progress: watch::Sender::new(None),
            timeout_seconds: OnceLock::new(),
            restarted_at: watch::Sender::new(None),
            max_attempts,
            steps: RunningSteps::default(),
            is_workflow,
            cancelling: watch::Sender::new(false),
        }
    }

    pub(crate) fn halt(&self, reason: Halt) {
        self.halt.send_modify(|halt| *halt = (*halt).max(Some(reason)));
    }

    pub(crate) fn halt_reason(&self) -> Option<Halt> {
        *self.halt.borrow()
    }

    /// Waits until the handler must stop.
    pub(crate) async fn halted(&self) -> Halt {
        let mut halt = self.halt.subscribe();
        let reason = halt.wait_for(Option::is_some).await.ok().and_then(|halt| *halt);
        reason.expect("the lease holds the sender")
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.halt_reason().is_some()
    }

    /// Waits until this worker has lost the lease.
    pub(crate) async fn lost(&self) {
        let mut halt = self.halt.subscribe();
        drop(halt.wait_for(|halt| *halt == Some(Halt::Lost)).await);
    }

    /// Applies the flags with which the server reports a cancel: `cancelling` if undos are due, and otherwise `cancel`.
    pub(crate) fn note_cancel(&self, cancel: bool, cancelling: bool) {
        if cancelling || cancel && self.is_workflow {
            self.cancelling.send_replace(true);
        } else if cancel {
            self.halt(Halt::Cancelled);
        }
    }

    pub(crate) fn is_cancelling(&self) -> bool {
        *self.cancelling.borrow()
    }

    pub(crate) async fn until_cancelling(&self) {
        drop(self.cancelling.subscribe().wait_for(|is_set| *is_set).await);
    }

    pub(crate) const fn is_in_memory(&self) -> bool {
        matches!(self.grantor, Grantor::Memory(_))
    }

    /// Sets the handler's timeout, counted from the delivery. Heartbeats send the timeout to the server, which enforces
    /// it.
    pub(crate) fn set_timeout(&self, seconds: u32) {
        self.timeout_seconds.get_or_init(|| seconds);
    }

    pub(crate) fn timeout_seconds(&self) -> Option<u32> {
        self.timeout_seconds.get().copied()
    }

    pub(crate) fn restarted_at(&self) -> Option<Instant> {
        *self.restarted_at.borrow()
    }

    pub(crate) fn set_progress(&self, progress: Value) {
        self.progress.send_replace(Some(progress));
    }

    /// Makes one attempt to send the latest progress update, if that update is still unsent.
    pub(crate) async fn flush_progress(&self) {
        if self.progress.borrow().is_some() {
            let heartbeat = self.heartbeat(None, None);
            drop(timeout(PROGRESS_INTERVAL, self.send(&heartbeat, Duration::ZERO)).await);
        }
    }

    /// Returns a heartbeat whose checkpoint belongs to `checkpoint_step`, or to the job if that is `None`.
    pub(crate) fn heartbeat<'a>(
        &self,
        checkpoint: Option<&'a str>,
        checkpoint_step: Option<&'a str>,
    ) -> Call<'a> {
        let seconds_until = |deadline: Instant| {
            whole_seconds(deadline.saturating_duration_since(Instant::now())).clamp(1, TIMEOUT_SECONDS_MAX)
        };

        Call::Heartbeat {
            seconds: self.seconds,
            checkpoint,
            progress: self.progress.borrow().clone(),
            timeout_seconds: self.timeout_seconds(),
            max_attempts: self.max_attempts,
            steps: self.steps.names(),
            step_timeout_seconds: self.steps.last_deadline().map(seconds_until),
            checkpoint_step,
        }
    }

    /// Renews the lease until the future is dropped. Halts the handler if renewal fails.
    pub(crate) async fn keep(&self) -> Infallible {
        let interval = (self.duration() / 3).min(HEARTBEAT_INTERVAL_MAX);
        let mut renewed = Instant::now();

        while self.halt_reason() != Some(Halt::Lost) {
            let has_progress = async {
                sleep_until(renewed + PROGRESS_INTERVAL).await;
                drop(self.progress.subscribe().wait_for(Option::is_some).await);
            };
            let _is_due_anyway = timeout_at(renewed + interval, has_progress).await;

            match timeout_at(renewed + self.duration(), self.renew(interval)).await {
                Ok(Some(sent)) => renewed = sent,
                Ok(None) | Err(_) => self.halt(Halt::Lost),
            }
        }
        pending().await
    }

    /// Sends heartbeats until one is accepted, and returns the time at which that heartbeat was sent, since the new
    /// lease started no earlier. Returns `None` if the lease is lost.
    async fn renew(&self, interval: Duration) -> Option<Instant> {
        let mut backoff = Backoff::default();
        loop {
            let sent = Instant::now();
            // The timeout leaves time for another try if the connection hangs.
            match timeout(interval, self.send(&self.heartbeat(None, None), Duration::ZERO)).await {
                Ok(Ok(())) => return Some(sent),
                Ok(Err(error)) if is_loss(&error) => return None,
                Ok(Err(error)) => tracing::debug!(%error, "heartbeat failed"),
                Err(_) => {
                    tracing::debug!("heartbeat timed out");
                    if let Grantor::Server { transport, .. } = &self.grantor {
                        transport.set_reaches_server(false);
                    }
                }
            }
            sleep_until(sent + backoff.pause().min(interval / 2)).await;
        }
    }

    /// Makes a call, retrying while the server is unavailable.
    pub(crate) async fn call(&self, call: &Call<'_>) -> Result<(), Error> {
        let limit = self.retry_limit();
        let mut result = self.send(call, limit).await;

        if let Err(error) = &result
            && self.regain(error).await
        {
            result = self.send(call, limit).await;
        }

        // When reporting success, `not_found` may refer to a follow-up's queue rather than to this job. Keep the lease
        // while that queue is created.
        if result.as_ref().is_err_and(is_loss) && !matches!(call, Call::Succeed(..)) {
            self.halt(Halt::Lost);
        }
        result
    }

    /// Adds to a workflow's history, which restarts its timeout. Returns `None` if the server has no free space.
    pub(crate) async fn add_parts(&self, additions: Additions<'_>) -> Result<Option<Page>, Error> {
        let send = || async move {
            let sent = Instant::now();
            let stored: Option<Page> = match &self.grantor {
                Grantor::Server {
                    transport,
                    path,
                    token,
                } => {
                    let body = NewParts {
                        lease: token,
                        additions,
                        restart_timeout: true,
                    };
                    transport.offer(&format!("{path}/parts"), &body).await?
                }
                Grantor::Memory(memory) => Some(memory.add_parts(additions)?),
            };

            if let Some(stored) = &stored {
                if stored.parts.len() != additions.parts.len() {
                    let message = "the server's response is missing some parts";
                    return Err(Error::Unavailable(message.to_owned()));
                }
                self.note_cancel(stored.cancel, stored.cancelling);
                self.restarted_at.send_replace(Some(sent));
            }
            Ok(stored)
        };
        self.persist(send).await
    }

    /// Returns the selected parts with their outputs.
    pub(crate) async fn read_parts(&self, selection: Selection<'_>) -> Result<Vec<Part>, Error> {
        match &self.grantor {
            Grantor::Server { transport, path, .. } => {
                self.persist(|| selection.read(transport, path, true)).await
            }
            Grantor::Memory(memory) => Ok(memory.parts().read(selection)),
        }
    }

    /// Sends a workflow's waits. Without `stay`, that ends the lease unless a wait is over.
    pub(crate) async fn wait(&self, waits: &Waits) -> Result<WaitResponse, Error> {
        let response: WaitResponse = match &self.grantor {
            Grantor::Server {
                transport,
                path,
                token,
            } => {
                let path = format!("{path}/wait");
                let mut body = json!(waits);
                body["lease"] = token.as_str().into();
                self.persist(|| transport.post(&path, &body, self.retry_limit()))
                    .await?
            }
            Grantor::Memory(memory) => memory.wait(waits)?,
        };
        self.note_cancel(response.cancel, response.cancelling);
        Ok(response)
    }

    /// Retries a workflow's call for as long as the attempt lasts, so that an outage does not lose a step's result.
    async fn persist<T, F>(&self, send: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut backoff = Backoff::default();
        loop {
            let error = match Box::pin(send()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };

            let may_pass = error.is_retryable();
            if !self.has_ended() && (may_pass || is_loss(&error) && Box::pin(self.regain(&error)).await) {
                tracing::warn!(
                    code = error.code(),
                    "a call of a workflow was not accepted; retrying"
                );
                backoff.wait().await;
                continue;
            }

            // `not_found` may refer to the queue of a child, so it does not prove that the lease is lost.
            if is_loss(&error) && error.code() != "not_found" {
                self.halt(Halt::Lost);
            }
            return Err(error);
        }
    }

    /// Tries to reclaim the job with a heartbeat if `error` reports the job as queued. A restarting server may requeue
    /// a job that it has just delivered.
    async fn regain(&self, error: &Error) -> bool {
        matches!(error, Error::Refused(refusal) if refusal.state.as_deref() == Some("queued"))
            && self
                .send(&self.heartbeat(None, None), self.retry_limit())
                .await
                .is_ok()
    }

    async fn send(&self, call: &Call<'_>, retry_limit: Duration) -> Result<(), Error> {
        self.deliver(call, retry_limit).await?;

        if let Call::Heartbeat { progress: sent, .. } = call {
            let clear = |waiting: &mut Option<Value>| {
                waiting
                    .take_if(|waiting| Some(&*waiting) == sent.as_ref())
                    .is_some()
            };
            self.progress.send_if_modified(clear);
        }
        Ok(())
    }

    async fn deliver(&self, call: &Call<'_>, retry_limit: Duration) -> Result<(), Error> {
        match &self.grantor {
            Grantor::Server {
                transport,
                path,
                token,
            } => {
                let (name, body) = call.encode(token);
                let path = format!("{path}/{name}");

                if !matches!(call, Call::Heartbeat { .. }) {
                    let JobResponse { .. } = transport.post(&path, &body, retry_limit).await?;
                    return Ok(());
                }

                let Renewal { cancel, cancelling } = transport.post(&path, &body, retry_limit).await?;
                self.note_cancel(cancel, cancelling);
                Ok(())
            }
            Grantor::Memory(memory) => memory
                .apply(call)
                .map_err(|refused| Error::Setup(refused.to_string())),
        }
    }

    fn retry_limit(&self) -> Duration {
        self.duration().max(RETRY_LIMIT_MIN)
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

pub(crate) fn is_loss(error: &Error) -> bool {
    matches!(error, Error::Refused(refusal) if ["lease_lost", "job_ended", "not_found"].contains(&refusal.code.as_str()))
}

/// Converts the error of a workflow's call to the server into a [`JobError`].
pub(crate) fn refused(error: Error) -> JobError {
    match error {
        Error::Refused(refusal) if !refusal.retryable => JobError::permanent(&refusal.code, refusal.message),
        Error::Setup(text) => JobError::permanent("invalid", text),
        error @ (Error::Refused(_) | Error::Unavailable(_)) => JobError::transient(error.code(), &error),
    }
}
