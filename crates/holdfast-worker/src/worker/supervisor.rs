//! Runs each attempt on its own thread, and renews all leases on a separate heartbeat thread. A handler that blocks
//! therefore delays neither heartbeats nor other jobs, and the handler's future need not be `Send`.

use std::io;
use std::net::{self, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::client::transport::Transport;
use crate::replay::phase::{CurrentPhase, Phase};
use crate::worker::attempt::Attempt;
use crate::worker::breaker::{Breakers, Circuit};
use crate::worker::cancel_checks::CancelChecks;
use crate::worker::event::Observer;
use crate::worker::handler::{Handler, Middleware};
use crate::worker::health::Health;
use crate::worker::ledger::Ledger;
use crate::worker::running::{Admission, RETURN_LIMIT, RunningAttempt, WorkerState};
use crate::worker::watchdog::Watchdog;

/// The running attempts of a worker. Dropping the supervisor halts the attempts and ends the heartbeat thread.
pub(crate) struct Supervisor {
    attempts: JoinSet<()>,
    /// The watchdog, the health probe and the checks for cancels.
    services: JoinSet<()>,
    heartbeats: Handle,
    _keeps_thread: oneshot::Sender<()>,
    pub(crate) shared: Arc<WorkerState>,
}

impl Supervisor {
    pub(crate) fn new(
        middleware: Vec<Middleware>,
        observer: Observer,
        transport: Transport,
    ) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let heartbeats = runtime.handle().clone();
        let (_keeps_thread, dropped) = oneshot::channel();
        let thread = thread::Builder::new().name("job-heartbeats".to_owned());
        thread.spawn(move || runtime.block_on(dropped))?;

        let (cancel_checks, rounds) = CancelChecks::new(transport);
        let mut services = JoinSet::new();
        services.spawn_on(rounds, &heartbeats);

        let shared = WorkerState {
            application: Handle::current(),
            middleware,
            observer,
            phase: CurrentPhase::default(),
            breakers: Breakers::default(),
            cancel_checks,
            timeouts: watch::Sender::new(()),
            is_stuck: AtomicBool::new(false),
            abandoned: watch::Sender::new(0),
        };

        Ok(Self {
            attempts: JoinSet::new(),
            services,
            heartbeats,
            _keeps_thread,
            shared: Arc::new(shared),
        })
    }

    /// Starts the health probe, and returns the address that it has bound.
    pub(crate) fn serve_health(&mut self, address: &str, transport: Transport) -> io::Result<SocketAddr> {
        let listener = net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let bound = listener.local_addr()?;

        // A socket is driven by the runtime in which it is registered.
        let _entered = self.heartbeats.enter();
        let shared = Arc::clone(&self.shared);
        self.services
            .spawn(Health { shared, transport }.serve(TcpListener::from_std(listener)?));
        Ok(bound)
    }

    pub(crate) fn start_watchdog(&mut self, lease: Duration, grace: Duration) {
        let shared = Arc::clone(&self.shared);
        self.services
            .spawn_on(Watchdog { shared, lease, grace }.watch(), &self.heartbeats);
    }

    /// Starts the job's heartbeats now, and starts the handler once the job is admitted.
    pub(crate) fn start<L: Ledger>(
        &mut self,
        attempt: Attempt<L>,
        handler: Arc<Handler<L>>,
        circuit: Option<Circuit>,
        admitted: impl Future<Output = Admission> + Send + 'static,
    ) {
        let running = RunningAttempt {
            circuit,
            attempt: Arc::new(attempt),
            handler,
            shared: Arc::clone(&self.shared),
            claimed_at: Instant::now(),
        };

        let task = async move {
            tokio::select! {
                () = Box::pin(running.work(admitted)) => {}
                never = running.attempt.job.lease.keep() => match never {},
            }
        };
        self.attempts.spawn_on(task, &self.heartbeats);
    }

    /// Waits until at most `count` attempts are running, and returns the number still running.
    pub(crate) async fn at_most(&mut self, count: usize) -> usize {
        loop {
            let ended = if self.attempts.len() > count {
                self.attempts.join_next().await
            } else {
                self.attempts.try_join_next()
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
        self.shared.phase.advance(Phase::Stopping);
        let _grace_is_over = timeout(grace, self.at_most(0)).await;

        self.shared.phase.advance(Phase::Returning);
        if timeout(RETURN_LIMIT, self.at_most(0)).await.is_err() {
            let jobs = self.attempts.len();
            tracing::warn!(jobs, "cannot return jobs; they run again when their leases end");
        }

        // Wait for the health probe to close its port, which the next worker in this process may need.
        let _is_closed = timeout(RETURN_LIMIT, self.services.shutdown()).await;
    }
}
