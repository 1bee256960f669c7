//! Watches the application's runtime from the heartbeat thread.
//!
//! A handler that blocks holds up only its own thread. But a task spawned by a handler can block the runtime, which
//! stalls claims, the stop signal, and every handler's sockets and timers. Heartbeats would then keep the worker's jobs
//! from other workers forever.

use std::io::{self, Write};
use std::process;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use crate::replay::phase::Phase;
use crate::worker::notice::Notice;
use crate::worker::running::{RETURN_LIMIT, WorkerState};
use crate::worker::signal::observe_stop_signal;

pub(crate) const GIVING_UP: &str = "the worker gave up its jobs because the Tokio runtime is blocked; \
     move blocking code out of spawned tasks, into the handler or `spawn_blocking`";
const PULSE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time that the runtime may be blocked before the worker counts as stuck. A shorter lease lowers this limit.
const STUCK_AFTER_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Watchdog {
    pub(crate) shared: Arc<WorkerState>,
    pub(crate) lease: Duration,
    pub(crate) grace: Duration,
}

impl Watchdog {
    /// Ends the process if the runtime stays blocked for one lease duration after a job times out or the grace period
    /// ends.
    pub(crate) async fn watch(self) {
        tokio::select! {
            () = self.blocked_beyond_a_timeout() => {}
            () = self.blocked_beyond_the_grace_period() => {}
        }

        tracing::error!("{GIVING_UP}");
        self.shared.phase.advance(Phase::GivingUp);

        // If the runtime recovers, `run_until` returns the error and drops this task. If not, nothing else can end the worker.
        self.blocked_for(RETURN_LIMIT).await;
        drop(writeln!(io::stderr(), "error: {GIVING_UP}"));
        process::exit(1);
    }

    async fn blocked_beyond_a_timeout(&self) {
        loop {
            let mut timeouts = self.shared.timeouts.subscribe();
            sleep_until(Instant::now() + PULSE_INTERVAL).await;
            let overdue = async {
                let _has_timed_out = timeouts.changed().await;
                sleep_until(Instant::now() + self.lease).await;
            };
            tokio::select! {
                biased;
                () = self.take_pulse() => {}
                () = overdue => return,
            }
        }
    }

    /// Waits until the runtime has run a task, and marks the worker as stuck while that takes too long.
    async fn take_pulse(&self) {
        if !self.responds_within(self.lease.min(STUCK_AFTER_MAX)).await {
            self.shared.is_stuck.store(true, Ordering::Relaxed);
            Notice::RuntimeBlocked.report(&self.shared.observer);
            drop(self.shared.application.spawn(async {}).await);
            self.shared.is_stuck.store(false, Ordering::Relaxed);
        }
    }

    /// Waits until the runtime has been blocked for one lease after the grace period. Also advances the shutdown
    /// phases, which a blocked runtime cannot do.
    async fn blocked_beyond_the_grace_period(&self) {
        let phase = &self.shared.phase;
        let unhandled_signal = async {
            observe_stop_signal().await;
            self.blocked_for(PULSE_INTERVAL).await;
        };

        tokio::select! {
            () = phase.reached(Phase::Stopping) => {}
            () = unhandled_signal => phase.advance(Phase::Stopping),
        }

        let _grace_is_over = timeout(self.grace, phase.reached(Phase::Returning)).await;
        phase.advance(Phase::Returning);
        self.blocked_for(self.lease).await;
    }

    async fn blocked_for(&self, time: Duration) {
        while self.responds_within(time).await {
            sleep_until(Instant::now() + PULSE_INTERVAL).await;
        }
    }

    async fn responds_within(&self, limit: Duration) -> bool {
        timeout(limit, self.shared.application.spawn(async {}))
            .await
            .is_ok()
    }
}
