//! The lease on one job: calls that carry it, its renewal, and the signal that stops the handler.

use std::convert::Infallible;
use std::future::pending;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::backoff::Backoff;
use crate::call::Call;
use crate::error::Error;
use crate::memory::Memory;
use crate::transport::Transport;

/// Heartbeats also bring cancel requests, so a long lease must not make them rare.
const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// How often progress is sent at most, and how long the last value may hold up the report.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// A call is retried at least this long: the server accepts a late one if no other worker has taken the job.
const RETRY_LIMIT_MIN: Duration = Duration::from_secs(60);

/// Why a handler must stop. A later variant overrides an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Halt {
    Stopping,
    Cancelled,
    TimedOut,
    Lost,
}

/// Who granted the lease.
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
    /// The progress that the server does not have yet.
    progress: watch::Sender<Option<Value>>,
    timeout_seconds: OnceLock<u32>,
    /// The handler's limit, if it holds for this job.
    pub(crate) max_attempts: Option<u16>,
    has_warned: AtomicBool,
}

/// An answer that describes a job. The field tells it from a proxy's page with the status 200.
#[derive(Deserialize)]
struct JobAnswer {
    #[serde(rename = "state")]
    _state: String,
}

#[derive(Deserialize)]
struct Renewal {
    cancel: bool,
}

impl Lease {
    pub(crate) fn new(grantor: Grantor, seconds: u32, max_attempts: Option<u16>) -> Self {
        Self {
            grantor,
            seconds,
            halt: watch::Sender::new(None),
            progress: watch::Sender::new(None),
            timeout_seconds: OnceLock::new(),
            max_attempts,
            has_warned: AtomicBool::new(false),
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

    /// Waits until the job belongs to this worker no longer.
    pub(crate) async fn lost(&self) {
        let mut halt = self.halt.subscribe();
        drop(halt.wait_for(|halt| *halt == Some(Halt::Lost)).await);
    }

    /// Has the server enforce the handler's timeout, counted from the delivery.
    pub(crate) fn set_timeout(&self, seconds: u32) {
        self.timeout_seconds.get_or_init(|| seconds);
    }

    pub(crate) fn set_progress(&self, progress: Value) {
        self.progress.send_replace(Some(progress));
    }

    /// Tries once to send progress that is still waiting.
    pub(crate) async fn flush_progress(&self) {
        if self.progress.borrow().is_some() {
            drop(
                timeout(
                    PROGRESS_INTERVAL,
                    self.send(&self.heartbeat(None), Duration::ZERO),
                )
                .await,
            );
        }
    }

    pub(crate) fn heartbeat<'a>(&self, checkpoint: Option<&'a str>) -> Call<'a> {
        Call::Heartbeat {
            seconds: self.seconds,
            checkpoint,
            progress: self.progress.borrow().clone(),
            timeout_seconds: self.timeout_seconds.get().copied(),
            max_attempts: self.max_attempts,
        }
    }

    /// Renews the lease until the future is dropped, and halts the handler if that fails.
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

    /// Returns when the accepted heartbeat was sent: the server started the new lease no earlier.
    async fn renew(&self, interval: Duration) -> Option<Instant> {
        let mut backoff = Backoff::default();
        loop {
            let sent = Instant::now();
            // The timeout leaves room for another try if the connection hangs.
            match timeout(interval, self.send(&self.heartbeat(None), Duration::ZERO)).await {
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
        let limit = self.duration().max(RETRY_LIMIT_MIN);
        let mut result = self.send(call, limit).await;
        // A server that restarts may requeue a job that it had just delivered. A heartbeat takes it back.
        if matches!(&result, Err(Error::Refused(refusal)) if refusal.state.as_deref() == Some("queued"))
            && self.send(&self.heartbeat(None), limit).await.is_ok()
        {
            result = self.send(call, limit).await;
        }
        // What a success does not find may be the queue of a follow-up. The lease has to last while that is created.
        if result.as_ref().is_err_and(is_loss) && !matches!(call, Call::Succeed(..)) {
            self.halt(Halt::Lost);
        }
        result
    }

    async fn send(&self, call: &Call<'_>, retry_limit: Duration) -> Result<(), Error> {
        let mut result = self.deliver(call, retry_limit).await;
        if let Err(error) = &result
            && (error.code() == "invalid" || error.awaits_upgrade())
            && let Some(older) = call.for_older_server()
        {
            if !self.has_warned.swap(true, Ordering::Relaxed) {
                let text = "going on without progress, the handler's backoff, the server's timeout and delays beyond 12 hours";
                tracing::warn!(%error, "the server refused a newer field; {text}");
            }
            result = self.deliver(&older, retry_limit).await;
        }
        if let (Ok(()), Call::Heartbeat { progress: sent, .. }) = (&result, call) {
            self.progress.send_if_modified(|waiting| {
                waiting
                    .take_if(|waiting| Some(&*waiting) == sent.as_ref())
                    .is_some()
            });
        }
        result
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
                    let JobAnswer { .. } = transport.post(&path, &body, retry_limit).await?;
                    return Ok(());
                }
                let Renewal { cancel } = transport.post(&path, &body, retry_limit).await?;
                if cancel {
                    self.halt(Halt::Cancelled);
                }
                Ok(())
            }
            Grantor::Memory(memory) => memory
                .apply(call)
                .map_err(|refused| Error::Setup(refused.to_string())),
        }
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

pub(crate) fn is_loss(error: &Error) -> bool {
    matches!(error, Error::Refused(refusal) if ["lease_lost", "job_ended", "not_found"].contains(&refusal.code.as_str()))
}
