//! Runs each attempt on its own thread, and keeps all leases from another one. So a handler that blocks holds up neither its
//! heartbeats nor other jobs, and its future need not be `Send`.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::attempt::{Attempt, Ending};
use crate::breaker::Breaker;
use crate::error::JobError;
use crate::lease::Halt;
use crate::ledger::Ledger;
use crate::steps::Steps;

/// After the grace period: how long a dropped handler may take to clean up.
const CLEANUP_LIMIT: Duration = Duration::from_secs(2);
/// After that: how long it may take to return the jobs to the server.
const RETURN_LIMIT: Duration = Duration::from_secs(2);

type Handling = Pin<Box<dyn Future<Output = Result<(), JobError>>>>;

/// A handler with its payload type erased.
pub(crate) struct Handler<L> {
    call: Box<dyn Fn(Steps<L>) -> Handling + Send + Sync>,
    breaker: Breaker,
}

impl<L> Handler<L> {
    pub(crate) fn new(call: impl Fn(Steps<L>) -> Handling + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self {
            call: Box::new(call),
            breaker: Breaker::default(),
        })
    }
}

/// The running attempts of a worker. Dropping it halts them and ends the heartbeat thread.
pub(crate) struct Supervisor {
    attempts: JoinSet<()>,
    heartbeats: Handle,
    /// Changes once, when the grace period is over.
    time_up: watch::Sender<()>,
}

impl Supervisor {
    pub(crate) fn new() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let heartbeats = runtime.handle().clone();
        let (time_up, mut alive) = watch::channel(());
        let until_dropped = async move { while alive.changed().await.is_ok() {} };
        let thread = thread::Builder::new().name("job-heartbeats".to_owned());
        thread.spawn(move || runtime.block_on(until_dropped))?;
        Ok(Self {
            attempts: JoinSet::new(),
            heartbeats,
            time_up,
        })
    }

    /// Starts the heartbeats of a job now, and its handler when `may_start` yields true. On false the job is returned.
    pub(crate) fn start<L: Ledger>(
        &mut self,
        attempt: Attempt<L>,
        handler: Arc<Handler<L>>,
        may_start: impl Future<Output = bool> + Send + 'static,
    ) {
        let running = Running {
            attempt: Arc::new(attempt),
            handler,
            application: Handle::current(),
        };
        let time_up = self.time_up.subscribe();
        let task = async move {
            let work = async {
                let ending = running.run(may_start, time_up).await;
                running.attempt.report(&ending).await;
            };
            tokio::select! {
                () = work => {}
                never = running.attempt.job.lease.keep() => match never {},
            }
        };
        self.attempts.spawn_on(task, &self.heartbeats);
    }

    /// Waits until at most `count` attempts are running, and returns how many are.
    pub(crate) async fn at_most(&mut self, count: usize) -> usize {
        loop {
            let ended = match self.attempts.len() > count {
                true => self.attempts.join_next().await,
                false => self.attempts.try_join_next(),
            };
            match ended {
                Some(Ok(())) => {}
                Some(Err(_)) => tracing::error!("the worker's observer panicked"),
                None => return self.attempts.len(),
            }
        }
    }

    /// Lets attempts finish within the grace period, and returns the other jobs to the queue.
    pub(crate) async fn stop(mut self, grace: Duration) {
        if timeout(grace, self.at_most(0)).await.is_ok() {
            return;
        }
        self.time_up.send_replace(());
        if timeout(CLEANUP_LIMIT + RETURN_LIMIT, self.at_most(0))
            .await
            .is_err()
        {
            let jobs = self.attempts.len();
            tracing::warn!(jobs, "cannot return jobs; they run again when their leases end");
        }
    }
}

struct Running<L> {
    attempt: Arc<Attempt<L>>,
    handler: Arc<Handler<L>>,
    /// The runtime that drives the handler's sockets and timers.
    application: Handle,
}

impl<L: Ledger> Running<L> {
    async fn run(&self, may_start: impl Future<Output = bool>, mut time_up: watch::Receiver<()>) -> Ending {
        let (lease, breaker) = (&self.attempt.job.lease, &self.handler.breaker);
        let admitted = async {
            may_start.await.then_some(())?;
            Some(breaker.admit().await)
        };
        let turn = tokio::select! {
            biased;
            halt = lease.halted() => return Ending::Halted(halt),
            _ = time_up.changed() => None,
            turn = admitted => turn,
        };
        let Some(_turn) = turn else {
            return Ending::Halted(Halt::Stopping);
        };
        let mut thread = std::pin::pin!(self.on_own_thread());
        let ending = tokio::select! {
            ending = &mut thread => ending,
            _ = time_up.changed() => {
                lease.halt(Halt::Stopping);
                timeout(CLEANUP_LIMIT, thread).await.unwrap_or(Ending::Halted(Halt::Stopping))
            }
        };
        match &ending {
            Ending::Done(_) => breaker.record(false),
            Ending::Failed(error) if error.is_transient() => breaker.record(true),
            Ending::Failed(_) | Ending::Halted(_) => {}
        }
        ending
    }

    // Not `spawn_blocking`: a handler that never returns would keep the application's runtime from shutting down.
    async fn on_own_thread(&self) -> Ending {
        let (attempt, handler) = (Arc::clone(&self.attempt), Arc::clone(&self.handler));
        let application = self.application.clone();
        let (sender, ending) = oneshot::channel();
        let run = move || sender.send(application.block_on(attempt.run(|steps| (handler.call)(steps))));
        let failed = |code, message: &str| Ending::Failed(JobError::transient(code, message));
        if let Err(error) = thread::Builder::new().name("job".to_owned()).spawn(run) {
            return failed("no_thread", &error.to_string());
        }
        ending
            .await
            .unwrap_or_else(|_| failed("panic", "the handler panicked; see the worker's error output"))
    }
}

impl<L> Drop for Running<L> {
    /// A handler must not outlive its heartbeats.
    fn drop(&mut self) {
        self.attempt.job.lease.halt(Halt::Lost);
    }
}
