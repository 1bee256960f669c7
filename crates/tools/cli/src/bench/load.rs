//! The state that all connections of a benchmark run share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use client::CallError;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, watch};

use super::cpu::Cpu;
use super::ledger::Ledger;
use super::pace::Pace;
use super::queue::Queue;
use super::scenario::Scenario;
use super::schedule::Schedule;
use super::stamp::Bodies;
use super::tally::{Operation, Tally};
use super::target::Target;

/// Maximum number of connections for the untimed parts of a run: sending the backlog and draining the queue.
const UNTIMED_CONNECTIONS_MAX: u16 = 8;

/// The phase of the measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Running,
    /// No new sends start. In a `receive` benchmark, no new receives start.
    Stopping,
    /// All sends have finished, but their messages may still arrive.
    AllSent,
    /// No more messages are expected.
    Over,
}

/// The time window that is measured.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Window {
    opened: Instant,
    /// CPU time that the client and the server had used when the window opened.
    cpu_opened: Cpu,
    pub(crate) closed: Option<Cost>,
}

/// The wall-clock and CPU time of a closed [`Window`].
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) elapsed: Duration,
    pub(crate) cpu: Cpu,
}

impl Window {
    pub(crate) fn opened(&self) -> Instant {
        self.opened
    }
}

/// The shared state of one run.
#[derive(Debug)]
pub(crate) struct Load {
    pub(crate) scenario: Scenario,
    pub(crate) target: Target,
    pub(crate) queue: Queue,
    pub(crate) run: u32,
    pub(crate) bodies: Bodies,
    pub(crate) pace: Option<Pace>,
    /// Permits that limit how many messages may be sent but not yet received. Used in a closed-loop `roundtrip` (one
    /// without a fixed rate).
    pub(crate) send_permits: Option<Semaphore>,
    /// Permits for receiving, one per message sent, so that the backlog does not shrink. Used in a `roundtrip` with a
    /// backlog.
    pub(crate) surplus: Option<Semaphore>,
    pub(crate) health: Health,
    phase: watch::Sender<Phase>,
    origin: Instant,
    window: Mutex<Option<Window>>,
    is_measuring: AtomicBool,
    /// Number of messages that may still be sent.
    budget: AtomicU64,
    ledger: Mutex<Ledger>,
    tally: Mutex<Tally>,
}

/// Recent failures and responses, from which a run decides whether the server is still working.
#[derive(Debug)]
pub(crate) struct Health {
    failures_in_a_row: AtomicU64,
    answered_micros: AtomicU64,
    latest: Mutex<String>,
}

impl Load {
    pub(crate) fn new(scenario: Scenario, target: Target, queue: Queue, run: u32) -> Self {
        let is_roundtrip = scenario.senders() > 0 && scenario.receivers() > 0;
        let is_closed_loop = is_roundtrip && scenario.rate.is_none();
        let send_permits = usize::from(scenario.senders()) * usize::from(scenario.batch);
        let size = usize::try_from(scenario.size_bytes).expect("a body of at most 1 MiB");
        let untimed = scenario.connections.min(UNTIMED_CONNECTIONS_MAX);
        let producers = usize::from(scenario.senders() + untimed);

        Self {
            run,
            bodies: Bodies::new(run, size),
            pace: scenario
                .rate
                .map(|rate| Pace::new(Schedule::new(rate, scenario.batch))),
            send_permits: is_closed_loop.then(|| Semaphore::new(send_permits)),
            surplus: (is_roundtrip && scenario.depth > 0).then(|| Semaphore::new(0)),
            health: Health::new(),
            phase: watch::Sender::new(Phase::Running),
            origin: Instant::now(),
            window: Mutex::new(None),
            is_measuring: AtomicBool::new(false),
            budget: AtomicU64::new(scenario.messages.unwrap_or(u64::MAX)),
            ledger: Mutex::new(Ledger::new(producers, scenario.fifo)),
            tally: Mutex::new(Tally::default()),
            scenario,
            target,
            queue,
        }
    }

    /// Returns the number of connections for sending the backlog and draining the queue.
    pub(crate) fn untimed_connections(&self) -> u16 {
        self.scenario.connections.min(UNTIMED_CONNECTIONS_MAX)
    }

    /// Takes up to `count` messages from the send budget, and returns the number taken. Taking the last message stops
    /// the run.
    pub(crate) fn take(&self, count: u64) -> u64 {
        let take = |budget: u64| Some(budget - budget.min(count));
        let before = self.budget.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
        let before = before.unwrap_or_default();
        if before <= count {
            self.stop();
        }
        before.min(count)
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    pub(crate) fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock()
    }

    /// Returns the time since the beginning of the run.
    pub(crate) fn since_origin(&self, at: Instant) -> Duration {
        at.saturating_duration_since(self.origin)
    }

    /// Opens the window that is measured, and returns its start.
    pub(crate) fn open_window(&self) -> Instant {
        let opened = Instant::now();
        *self.window.lock() = Some(Window {
            opened,
            cpu_opened: Cpu::now(self.target.pid),
            closed: None,
        });
        self.is_measuring.store(true, Ordering::Relaxed);
        opened
    }

    /// Closes the window if it is open.
    pub(crate) fn close_window(&self) {
        self.is_measuring.store(false, Ordering::Relaxed);
        if let Some(window) = self.window.lock().as_mut() {
            window.closed.get_or_insert_with(|| Cost {
                elapsed: window.opened.elapsed(),
                cpu: Cpu::now(self.target.pid).since(window.cpu_opened),
            });
        }
    }

    /// Returns the window, if it was opened.
    pub(crate) fn window(&self) -> Option<Window> {
        *self.window.lock()
    }

    /// Records a successful request and the number of messages that it sent or received. Requests outside the measured
    /// window only update [`Health`].
    pub(crate) fn note_request(&self, operation: Operation, intended: Instant, messages: u64) {
        self.health.succeeded(self.since_origin(Instant::now()));
        if !self.is_measuring.load(Ordering::Relaxed) {
            return;
        }

        let mut tally = self.tally();
        tally.requests += 1;
        match operation {
            Operation::Receive if messages == 0 => tally.empty_receives += 1,
            Operation::Send | Operation::Receive | Operation::Delete | Operation::EndToEnd => {
                tally.note_latency(operation, intended.elapsed());
            }
        }

        match operation {
            Operation::Send => tally.sent += messages,
            Operation::Receive => tally.received += messages,
            Operation::Delete | Operation::EndToEnd => return,
        }

        if (operation == Operation::Send) == (self.scenario.receivers() == 0) {
            let elapsed = self
                .window
                .lock()
                .map_or(Duration::ZERO, |window| window.opened.elapsed());
            tally.note_second(elapsed, messages);
        }
    }

    pub(crate) fn note_error(&self, error: &CallError) {
        self.health.failed(error, self.since_origin(Instant::now()));
        self.tally().note_error(error);
    }

    /// Stops new sends.
    pub(crate) fn stop(&self) {
        self.advance(Phase::Stopping);
        self.pace.iter().for_each(Pace::end);
        self.send_permits.iter().for_each(Semaphore::close);
    }

    /// Records that all sends have finished.
    pub(crate) fn all_sent(&self) {
        self.stop();
        self.surplus.iter().for_each(Semaphore::close);
        self.advance(Phase::AllSent);
    }

    /// Records that no more messages are expected.
    pub(crate) fn end(&self) {
        self.all_sent();
        self.advance(Phase::Over);
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.phase() == Phase::Running
    }

    /// Waits until the phase is [`Phase::Over`].
    pub(crate) async fn over(&self) {
        let mut phase = self.phase.subscribe();
        // The wait cannot fail, because `self` owns the channel's sender.
        let _ = phase.wait_for(|phase| *phase == Phase::Over).await;
    }

    fn advance(&self, to: Phase) {
        self.phase.send_if_modified(|phase| {
            let is_later = *phase < to;
            *phase = to.max(*phase);
            is_later
        });
    }
}

impl Health {
    fn new() -> Self {
        Self {
            failures_in_a_row: AtomicU64::new(0),
            answered_micros: AtomicU64::new(0),
            latest: Mutex::new(String::new()),
        }
    }

    fn succeeded(&self, at: Duration) {
        self.failures_in_a_row.store(0, Ordering::Relaxed);
        self.answered(at);
    }

    fn failed(&self, error: &CallError, at: Duration) {
        match error {
            CallError::Refused { .. } | CallError::Unreadable(_) => self.answered(at),
            CallError::NoAnswer { .. } => {}
        }
        *self.latest.lock() = error.to_string();
        self.failures_in_a_row.fetch_add(1, Ordering::Relaxed);
    }

    fn answered(&self, at: Duration) {
        let micros = u64::try_from(at.as_micros()).unwrap_or(u64::MAX);
        self.answered_micros.store(micros, Ordering::Relaxed);
    }

    pub(crate) fn failures_in_a_row(&self) -> u64 {
        self.failures_in_a_row.load(Ordering::Relaxed)
    }

    /// Returns the time of the last response, relative to the start of the run.
    pub(crate) fn answered_at(&self) -> Duration {
        Duration::from_micros(self.answered_micros.load(Ordering::Relaxed))
    }

    /// Returns the text of the latest failure.
    pub(crate) fn latest(&self) -> String {
        self.latest.lock().clone()
    }
}

/// The handle to the [`Load`] that each task holds.
pub(crate) type SharedLoad = Arc<Load>;
