//! A running broker on a simulated disk, with a gate that blocks syncs and an observer that counts events.

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, mpsc};
use std::task::{Context, Poll, Waker};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker::{
    Broker, BrokerError, BrokerOptions, BudgetLimits, Commit, ConfiguredAccounts, HeldLimits, InboxLimits,
    Limits, ManualClock, Observer, OsClock, ReceiveOptions, ReceivedBatch, RecoveredPartition, SeededRandom,
};
use journal::{
    ClockFile, Counters, Disk, Event, File, Fsync, Journal, JournalError, KeptSegment, Lag, LocalJournal,
    LocalOptions, LogLocation, Preparation, PreparedSegment, ProposeError, RecoveryReport, SnapshotReceipt,
    SnapshotSink, Space, Ticket,
};
use journal_redis::fake::{FakeRedis, Fate};
use journal_redis::{OsMachine, RedisLog};
use simulator::SimDisk;
use types::{LogIndex, PartitionId, Term, WallTime};

use crate::node::text_of;
use crate::requests::{entry, key};

/// Maximum time that a test waits for a condition.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);

/// The thread that runs the commit turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Driver {
    CommitThread,
    Reactor,
    /// The commit thread, with a new in-memory Redis instead of the disk.
    Redis,
}

/// The broker options that tests vary.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) driver: Driver,
    /// Whether the broker uses the real clock. Otherwise the test advances the clock.
    pub(crate) has_real_time: bool,
    pub(crate) segment_bytes: u64,
    pub(crate) snapshot_log_bytes: u64,
    pub(crate) erase_after: Option<Duration>,
    pub(crate) cache_bytes: usize,
    pub(crate) reserve_bytes: Option<u64>,
    pub(crate) inbox: InboxLimits,
    pub(crate) budget: BudgetLimits,
    pub(crate) deduplication_ids_max: u64,
    pub(crate) memory_max: u64,
    pub(crate) jobs_memory_max: u64,
    pub(crate) configured: ConfiguredAccounts,
    /// Whether the clock is stored on the disk, which adds syncs at unpredictable times.
    pub(crate) keeps_clock: bool,
}

impl Settings {
    pub(crate) fn of(driver: Driver) -> Self {
        Self {
            driver,
            has_real_time: false,
            segment_bytes: 1 << 20,
            snapshot_log_bytes: u64::MAX,
            erase_after: None,
            cache_bytes: 1 << 20,
            reserve_bytes: None,
            inbox: InboxLimits::default(),
            budget: BudgetLimits::default(),
            deduplication_ids_max: 1_000_000,
            memory_max: u64::MAX,
            jobs_memory_max: u64::MAX,
            configured: ConfiguredAccounts::None,
            keeps_clock: true,
        }
    }

    pub(crate) fn options(
        &self,
        disk: &SimDisk,
        clock: &Arc<ManualClock>,
        counts: &Arc<Counts>,
    ) -> BrokerOptions {
        BrokerOptions {
            in_flight_max: types::limits::IN_FLIGHT_MAX,
            dropped_seconds: types::limits::DROPPED_RETENTION_SECONDS,
            limits: Limits::RELAXED,
            inbox: self.inbox,
            budget: self.budget,
            held: HeldLimits {
                ids_max: self.deduplication_ids_max,
                memory_max: self.memory_max,
                jobs_memory_max: self.jobs_memory_max,
                configured: self.configured,
                ..HeldLimits::NONE
            },
            kick_on_push: self.driver != Driver::Reactor,
            inline: self.driver == Driver::Reactor,
            snapshot_log_bytes: self.snapshot_log_bytes,
            erase_after: self.erase_after,
            cache_bytes: self.cache_bytes,
            reserve_bytes: self.reserve_bytes,
            clock: if self.has_real_time {
                Arc::new(OsClock)
            } else {
                clock.clone()
            },
            // A restarted process must not generate the same keys again.
            random: Arc::new(SeededRandom::new(disk.nonce().unwrap())),
            process: Arc::new(broker::OsProcess),
            observer: counts.clone(),
            meters: Default::default(),
            forwarder: None,
            peers: None,
            encryption: broker::Encryption::default(),
        }
    }
}

pub(crate) struct TestBroker {
    pub(crate) broker: Broker,
    pub(crate) thread: JoinHandle<()>,
    pub(crate) counts: Arc<Counts>,
    pub(crate) gate: Arc<Gate>,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) disk: SimDisk,
    /// The recovery report, or `None` over Redis.
    pub(crate) report: Option<RecoveryReport>,
}

impl TestBroker {
    pub(crate) fn start(disk: &SimDisk, settings: &Settings) -> Self {
        Self::start_beside(None, disk, settings)
    }

    /// Starts another partition in the same broker. The returned handle addresses the new partition.
    pub(crate) fn hold(&self, id: PartitionId, disk: &SimDisk, settings: &Settings) -> Self {
        Self::start_beside(Some((&self.broker, id)), disk, settings)
    }

    fn start_beside(first: Option<(&Broker, PartitionId)>, disk: &SimDisk, settings: &Settings) -> Self {
        let counts = Arc::new(Counts::default());
        let gate = Arc::new(Gate::default());
        let clock = Arc::new(ManualClock::new(WallTime::from_millis(1_700_000_000_000)));
        let options = settings.options(disk, &clock, &counts);

        let log = LocalOptions {
            first_segment_bytes: settings.segment_bytes,
            segment_bytes: settings.segment_bytes,
            fsync: Fsync::Always,
        };

        let on = Arc::new(disk.clone());
        let held = gate.clone();
        let (reported, report) = mpsc::channel();
        let Settings {
            keeps_clock, driver, ..
        } = *settings;

        let opener = move |recovered: &mut RecoveredPartition| {
            if driver == Driver::Redis {
                return over_redis(held, recovered);
            }
            let (inner, report) = LocalJournal::open(on, log, recovered)?;
            reported.send(report).unwrap();
            Ok(Box::new(GatedJournal {
                inner,
                gate: held,
                keeps_clock,
            }) as Box<dyn Journal>)
        };

        let (opened, is_open) = mpsc::channel();
        let opened = move |result| opened.send(result).unwrap();
        let (broker, thread) = match first {
            None => Broker::start(options, Box::new(opener), opened).unwrap(),
            Some((broker, id)) => {
                let thread = broker.hold(id, options, Box::new(opener), opened).unwrap();
                (broker.in_partition(id).unwrap(), thread)
            }
        };

        is_open.recv_timeout(PATIENCE).unwrap().unwrap();
        if settings.driver == Driver::Reactor && first.is_none() {
            tokio::spawn(broker.clone().drive());
        }

        // Over Redis, the broker becomes the leader only after acquiring the lease.
        let began = Instant::now();
        while driver == Driver::Redis && !broker.leads() {
            assert!(began.elapsed() < PATIENCE, "it does not lead");
            std::thread::yield_now();
        }
        let report = report.recv().ok();

        Self {
            broker,
            thread,
            counts,
            gate,
            clock,
            disk: disk.clone(),
            report,
        }
    }

    /// Starts a broker on an empty disk, and creates the queue `q`.
    pub(crate) async fn with_queue(settings: &Settings) -> Self {
        let served = Self::start(&SimDisk::new(1), settings);
        served
            .broker
            .create_queue(key("q"), Vec::new(), Vec::new())
            .await
            .unwrap();
        served
    }

    pub(crate) async fn send(&self, text: &str) -> Result<(), BrokerError> {
        send(self.broker.clone(), text.to_owned()).await
    }

    pub(crate) fn receive(
        &self,
        wait_seconds: u32,
    ) -> impl Future<Output = Result<ReceivedBatch, BrokerError>> + use<> {
        receive(self.broker.clone(), wait_seconds)
    }

    /// Receives one message without waiting, confirms the delivery, and returns the text and the receive count.
    pub(crate) async fn take(&self) -> Option<(String, u32)> {
        let received = self.receive(0).await.unwrap();
        let message = received.messages.first()?;
        received.take?.delivered();
        Some((text_of(&message.content), message.delivery.receive_count))
    }

    /// Stops the broker gracefully, and returns the disk.
    pub(crate) fn stop(self) -> SimDisk {
        self.broker.stop();
        self.thread.join().unwrap();
        self.disk
    }
}

/// Opens a Redis log whose appends and reads pass through the gate. The log keeps only the last record in memory.
fn over_redis(gate: Arc<Gate>, recovered: &mut RecoveredPartition) -> Result<Box<dyn Journal>, JournalError> {
    let network = move |call| {
        if call == "append" || call == "read" {
            gate.pass();
        }
        if call == "read" && gate.state().fails_reads {
            Fate::RequestLost
        } else {
            Fate::Answered
        }
    };

    let redis = FakeRedis::new(Arc::new(OsMachine)).over(Arc::new(network));
    let usual = journal_redis::Options::new(Arc::new(redis), "test");
    let log = RedisLog::new(journal_redis::Options {
        ttl: PATIENCE,
        timeout: PATIENCE,
        tail_bytes: 1,
        ..usual
    });
    Ok(Box::new(log.open(recovered)?))
}

pub(crate) async fn send(broker: Broker, text: String) -> Result<(), BrokerError> {
    let results = broker.enqueue(key("q"), vec![entry(&text)]).await?;
    assert!(results.iter().all(Result::is_ok));
    Ok(())
}

pub(crate) async fn receive(broker: Broker, wait_seconds: u32) -> Result<ReceivedBatch, BrokerError> {
    let options = ReceiveOptions {
        max: 1,
        visibility_timeout_seconds: None,
        wait_seconds: Some(wait_seconds),
        attempt: None,
        worker: None,
    };
    broker.receive(key("q"), options).await
}

/// Polls the future once.
pub(crate) fn poll_once<F: Future + ?Sized>(future: &mut Pin<Box<F>>) -> Poll<F::Output> {
    future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
}

/// Waits until another thread makes the condition true.
pub(crate) async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < PATIENCE, "waited in vain: {what}");
        tokio::task::yield_now().await;
    }
}

/// An [`Observer`] that sums the reported events.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    state: Mutex<ObservedCounts>,
}

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct ObservedCounts {
    pub(crate) commits: u64,
    pub(crate) syncs: u64,
    pub(crate) sent: u64,
    pub(crate) received: u64,
    pub(crate) given_back: u64,
    pub(crate) parked: usize,
    pub(crate) snapshots: u64,
    pub(crate) copied_bytes: u64,
    pub(crate) damaged: u64,
    pub(crate) is_short: bool,
}

impl Counts {
    pub(crate) fn now(&self) -> ObservedCounts {
        *self.state.lock().unwrap()
    }
}

impl Observer for Counts {
    fn operated(&self, _operations: &queue_core::Operations) {}
    fn committed(&self, commit: &Commit) {
        let mut state = self.state.lock().unwrap();
        state.commits += 1;
        state.syncs += commit.syncs;
        state.sent += commit.sent;
        state.received += commit.received;
        state.given_back += commit.given_back;
    }

    fn delivered(&self, _waited_millis: u64) {}

    fn parked(&self, polls: usize) {
        self.state.lock().unwrap().parked = polls;
    }

    fn snapshot_begun(&self, _pause: Duration) {}

    fn snapshot(&self, bytes: u64, _seconds: f64) {
        assert!(bytes > 0);
        self.state.lock().unwrap().snapshots += 1;
    }

    fn copied(&self, bytes: u64) {
        self.state.lock().unwrap().copied_bytes += bytes;
    }

    fn damaged(&self, contents: u64) {
        self.state.lock().unwrap().damaged += contents;
    }

    fn cached(&self, _bytes: usize) {}

    fn disk_space(&self, _space: Space, is_short: bool, _refused: broker::RefusedSenders) {
        self.state.lock().unwrap().is_short = is_short;
    }
}

/// A gate that blocks commits before their sync.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    /// Whether starting a snapshot fails.
    pub(crate) bars_snapshots: AtomicBool,
    /// The replica lag that the journal reports.
    pub(crate) lag: Mutex<Option<Lag>>,
    state: Mutex<GateState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct GateState {
    is_shut: bool,
    may_pass: u64,
    /// Number of commits that have reached the gate.
    came: u64,
    /// Number of entries that were proposed as urgent instead of routine.
    urgent: u64,
    preparations: u64,
    prepared: u64,
    sealed: u64,
    /// Name of the thread that ran the last commit.
    committed_on: Option<String>,
    /// Time added to the reported duration of each sync.
    slower_by: Duration,
    panics: bool,
    fails_reads: bool,
}

impl Gate {
    pub(crate) fn shut(&self) {
        self.state().is_shut = true;
    }

    pub(crate) fn open(&self) {
        self.state().is_shut = false;
        self.changed.notify_all();
    }

    /// Lets one commit through.
    pub(crate) fn let_one_pass(&self) {
        self.state().may_pass += 1;
        self.changed.notify_all();
    }

    /// Returns the number of commits that have reached the gate.
    pub(crate) fn came(&self) -> u64 {
        self.state().came
    }

    /// Returns the number of urgent entries, which followers must apply without delay.
    pub(crate) fn urgent(&self) -> u64 {
        self.state().urgent
    }

    /// Returns the number of segment preparations that have started.
    pub(crate) fn preparations(&self) -> u64 {
        self.state().preparations
    }

    /// Returns the number of segment preparations that have finished.
    pub(crate) fn prepared(&self) -> u64 {
        self.state().prepared
    }

    /// Returns how often the log was sealed.
    pub(crate) fn sealed(&self) -> u64 {
        self.state().sealed
    }

    /// Returns whether the reactor ran the last commit.
    pub(crate) fn is_by_reactor(&self) -> bool {
        self.state().committed_on.as_deref() != Some("commit")
    }

    /// Adds `by` to the reported duration of each sync.
    pub(crate) fn slow_down(&self, by: Duration) {
        self.state().slower_by = by;
    }

    /// Sets whether reads of the Redis log are lost.
    pub(crate) fn fail_reads(&self, fails: bool) {
        self.state().fails_reads = fails;
    }

    /// Makes the next commit panic.
    pub(crate) fn break_down(&self) {
        self.state().panics = true;
    }

    fn pass(&self) {
        let mut state = self.state();
        state.came += 1;
        state.committed_on = std::thread::current().name().map(str::to_owned);

        if state.panics {
            drop(state);
            // Unwinds like a panic, but without the message and the slow backtrace.
            std::panic::resume_unwind(Box::new("broken on purpose"));
        }

        while state.is_shut && state.may_pass == 0 {
            state = self.changed.wait(state).unwrap();
        }
        state.may_pass = state.may_pass.saturating_sub(1);
    }

    fn state(&self) -> MutexGuard<'_, GateState> {
        self.state
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

struct GatedJournal {
    inner: LocalJournal,
    gate: Arc<Gate>,
    keeps_clock: bool,
}

impl fmt::Debug for GatedJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Journal for GatedJournal {
    fn term(&self) -> Option<Term> {
        self.inner.term()
    }

    fn propose(&mut self, entry: &[u8], expected: Term) -> Result<Ticket, ProposeError> {
        self.gate.state().urgent += 1;
        self.inner.propose(entry, expected)
    }

    fn propose_routine(&mut self, entry: &[u8], expected: Term) -> Result<Ticket, ProposeError> {
        self.inner.propose(entry, expected)
    }

    fn wait(&mut self, events: &mut Vec<Event>) -> Result<(), JournalError> {
        self.gate.pass();
        self.inner.wait(events)
    }

    fn begin_snapshot(
        &mut self,
        index: LogIndex,
        segments: &[u32],
    ) -> Result<Box<dyn SnapshotSink>, JournalError> {
        if self.gate.bars_snapshots.load(Ordering::Relaxed) {
            let file = "snapshot".to_owned();
            return Err(JournalError::Full { file });
        }
        self.inner.begin_snapshot(index, segments)
    }

    fn copy_forward(&mut self, copies: &[u8]) -> Result<Option<LogLocation>, JournalError> {
        self.inner.copy_forward(copies)
    }

    fn segment(&self, segment: u32) -> Option<Arc<dyn File>> {
        self.inner.segment(segment)
    }

    fn eraser(&mut self) -> Option<&mut dyn journal::Eraser> {
        self.inner.eraser()
    }

    fn kept(&self) -> Vec<KeptSegment> {
        self.inner.kept()
    }

    fn segment_bytes(&self) -> u64 {
        self.inner.segment_bytes()
    }

    fn clock_file(&self) -> Option<ClockFile> {
        self.inner.clock_file().filter(|_| self.keeps_clock)
    }

    fn space(&self) -> io::Result<Option<Space>> {
        self.inner.space()
    }

    fn is_on_disk(&self) -> bool {
        self.inner.is_on_disk()
    }

    fn set_spare_bytes(&mut self, bytes: u64) {
        self.inner.set_spare_bytes(bytes);
    }

    fn set_reserve(&mut self, snapshot_bytes: u64, reserve_bytes: u64) {
        self.inner.set_reserve(snapshot_bytes, reserve_bytes);
    }

    fn lag(&self) -> Option<Lag> {
        *self.gate.lag.lock().unwrap()
    }

    fn complete_snapshot(&mut self, receipt: SnapshotReceipt) -> Result<(), JournalError> {
        self.inner.complete_snapshot(receipt)
    }

    fn log_bytes_since_snapshot(&self) -> u64 {
        self.inner.log_bytes_since_snapshot()
    }

    fn snapshot_bytes(&self) -> u64 {
        self.inner.snapshot_bytes()
    }

    fn take_preparation(&mut self) -> Option<Preparation> {
        let preparation = self.inner.take_preparation();
        self.gate.state().preparations += u64::from(preparation.is_some());
        preparation
    }

    fn install(&mut self, prepared: PreparedSegment) -> Result<(), JournalError> {
        self.inner.install(prepared)?;
        self.gate.state().prepared += 1;
        Ok(())
    }

    fn seal(&mut self) -> Result<(), JournalError> {
        self.inner.seal()?;
        self.gate.state().sealed += 1;
        Ok(())
    }

    fn counters(&self) -> Counters {
        let mut counters = self.inner.counters();
        counters.last_sync_nanos += u64::try_from(self.gate.state().slower_by.as_nanos()).unwrap();
        counters
    }
}
