//! One simulated machine: its disk and clocks, and the node that runs on it, in a runtime of its own that goes with it.

use std::io::Read;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use broker::{
    Broker, BrokerOptions, BudgetLimits, HeldLimits, InboxLimits, Limits, NoObserver, RecoveredPartition,
    SeededRandom,
};
use cluster::{Cluster, ElectionSilence, Settings, View, World};
use journal::{
    Disk, Fsync, Journal, JournalError, LocalOptions, LockError, RaftSnapshot, Replay, ReplayError,
    RestoreSnapshot,
};
use link::{Secret, Security};
use simulator::{Random, SimDisk};
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::time::{Instant, sleep_until};

use crate::bug::Bug;
use crate::clock::SimClock;
use crate::disk::CarelessDisk;
use crate::journal::{Memory, WatchedJournal};
use crate::ledger::Ledger;
use crate::network::{Port, SimNetwork, address};
use crate::plan::{FIRST_WITH_WORKFLOWS, Plan};
use crate::process::{SimProcess, SyncTime};
use crate::slowness::Slowness;
use crate::trace::Trace;

/// How far a time of day may be off, in milliseconds: messages are kept for a shorter time.
const WALL_OFFSET_MILLIS: u64 = 20 * 24 * 3_600 * 1_000;
/// The longest time for which a machine has run when a run of it begins, in microseconds.
const UPTIME_MICROS: u64 = 100 * 24 * 3_600 * 1_000_000;
/// Most messages in flight: no run comes near.
const IN_FLIGHT_MAX: u64 = 10_000;
const BYTES_MAX: u64 = 64 << 20;

/// What all machines of a run share.
#[derive(Debug, Clone)]
pub(crate) struct Site {
    pub(crate) seed: u64,
    pub(crate) plan: Plan,
    pub(crate) bug: Option<Bug>,
    pub(crate) network: Arc<SimNetwork>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) trace: Arc<Trace>,
    /// The machines whose addresses the nodes are configured with, and what they call their cluster.
    pub(crate) seeds: Range<usize>,
    pub(crate) name: &'static str,
}

impl Site {
    pub(crate) fn new(seed: u64, plan: Plan, bug: Option<Bug>, network_seed: u64, prints: bool) -> Self {
        let trace = Arc::new(Trace::default());
        if prints {
            trace.print();
        }
        trace.note(format_args!("seed {seed} {plan:?}"));
        Self {
            seed,
            network: SimNetwork::new(network_seed, plan.weather, Arc::clone(&trace)),
            ledger: Ledger::new(Arc::clone(&trace), seed >= FIRST_WITH_WORKFLOWS),
            trace,
            bug,
            seeds: 0..plan.nodes,
            name: "production",
            plan,
        }
    }

    /// Returns the site for nodes that have a history of their own, which nobody compares with that of the others.
    pub(crate) fn apart(&self) -> Self {
        Self {
            ledger: Ledger::new(Arc::default(), false),
            ..self.clone()
        }
    }
}

/// A machine.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) number: usize,
    pub(crate) disk: SimDisk,
    pub(crate) clock: Arc<SimClock>,
    pub(crate) sync_time: SyncTime,
    pub(crate) running: Option<RunningNode>,
    /// What the disk had some time ago, for the bug that forgets.
    pub(crate) old_image: Option<SimDisk>,
    /// In microseconds; it stands still until then.
    pub(crate) paused_until: u64,
    paused_micros: u64,
    /// What is left of a millisecond. Timers round up, so a step of 1,001 microseconds would take the runtime 2,000.
    unstepped_micros: u64,
    starts: u64,
    /// How much time passes here in a thousand seconds, and what is left of a microsecond.
    rate: u64,
    owed: u64,
}

/// A node that runs.
#[derive(Debug)]
pub(crate) struct RunningNode {
    pub(crate) runtime: Runtime,
    pub(crate) broker: Broker,
    pub(crate) cluster: Cluster,
    pub(crate) process: Arc<SimProcess>,
    /// Whether it has reached all other nodes since it started, so that it needs no name resolved.
    pub(crate) has_met_all: bool,
}

/// Gives the owner its snapshot.
struct Restore<'a>(&'a mut RecoveredPartition);

impl RestoreSnapshot for Restore<'_> {
    fn snapshot(&mut self, snapshot: &RaftSnapshot, content: &mut dyn Read) -> Result<(), ReplayError> {
        self.0.snapshot(snapshot.id.index, content)
    }

    fn progress(&mut self, bytes_done: u64, bytes_total: u64) {
        self.0.progress(bytes_done, bytes_total);
    }
}

/// Makes a runtime whose time stands still but for what is asked of it.
pub(crate) fn runtime(seed: u64) -> Runtime {
    Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .build()
        .expect("a runtime without sockets has nothing to fail with")
}

/// Lets everything in a runtime go on for so long.
pub(crate) fn step(runtime: &Runtime, time: Duration) {
    runtime.block_on(async move {
        let end = Instant::now() + time;
        sleep_until(end).await;
        assert_eq!(
            Instant::now(),
            end,
            "a runtime's clock runs ahead of its machine's"
        );
    });
}

impl Machine {
    pub(crate) fn new(number: usize, site: &Site) -> Self {
        Self {
            number,
            disk: SimDisk::new(site.seed.wrapping_add(number as u64)),
            clock: Arc::new(SimClock::new(site.bug == Some(Bug::LeasesByWallClock))),
            sync_time: SyncTime::default(),
            running: None,
            old_image: None,
            paused_until: 0,
            paused_micros: 0,
            unstepped_micros: 0,
            starts: 0,
            rate: 1_000,
            owed: 0,
        }
    }

    /// Starts a node on what the disk has.
    pub(crate) fn start(&mut self, site: &Site) -> Result<(), JournalError> {
        self.starts += 1;
        site.ledger.restarts(self.number);
        let mut random = Random::new(site.seed ^ (self.number as u64 + 1) << 32 ^ self.starts << 48);
        let runtime = runtime(random.next_u64());
        let speed = site.plan.speed;
        let sync_time = self.sync_time.clone();
        let process = SimProcess::new(random.next_u64(), speed, sync_time, runtime.handle().clone());
        let world = World {
            network: Arc::new(Port::new(self.number, &site.network)),
            random: Arc::new(SeededRandom::new(random.next_u64())),
            clock: self.clock.clone(),
            process: process.clone(),
            runtime: runtime.handle().clone(),
        };
        if random.percent(50) {
            self.set_any_time(random.next_u64());
        }
        let drift = site.plan.drift_permille;
        if drift > 0 {
            self.rate = 1_000 - drift / 2 + random.below(drift + 1);
        }
        let cluster = Cluster::new(self.settings(site), world);
        let options = self.broker_options(site, &cluster, &process, random.next_u64());
        let disk = self.disk.clone();
        let log = log_options(site);
        let opening = cluster.clone();
        let site = site.clone();
        let number = self.number;
        let seed = random.next_u64();
        let opener = move |recovered: &mut RecoveredPartition| {
            let lock = disk.lock().map_err(|error| locked(&error))?;
            let disk: Arc<dyn Disk> = match site.bug {
                Some(Bug::SkipsSync) => Arc::new(CarelessDisk(disk)),
                Some(_) | None => Arc::new(disk),
            };
            let opened = opening.open(disk, lock, log, &mut Restore(recovered));
            let (inner, _) = opened.map_err(|error| match error {
                cluster::OpenError::Journal(error) => error,
                other @ (cluster::OpenError::Node(_) | cluster::OpenError::Listen { .. }) => {
                    panic!("node {number} does not start: {other}")
                }
            })?;
            Ok(Box::new(WatchedJournal {
                inner,
                cluster: opening,
                node: number,
                ledger: site.ledger,
                trace: site.trace,
                bug: site.bug,
                random: Random::new(seed),
                memory: Memory::default(),
            }) as Box<dyn Journal>)
        };
        let (broker, work) = Broker::open_as_task(options, Box::new(opener))?;
        cluster.serve(broker.clone());
        runtime.spawn(work);
        runtime.spawn(broker.clone().watch_leaders());
        self.running = Some(RunningNode {
            runtime,
            broker,
            cluster,
            process,
            has_met_all: false,
        });
        Ok(())
    }

    /// Returns what its node knows of the cluster; none while it is down.
    pub(crate) fn view(&self) -> Option<View> {
        let running = self.running.as_ref()?;
        let _in_time = running.runtime.enter();
        Some(running.cluster.started()?.view())
    }

    /// Sets the time of day to any.
    pub(crate) fn set_any_time(&self, drawn: u64) {
        let millis = i64::try_from(drawn % (2 * WALL_OFFSET_MILLIS)).unwrap_or(0);
        self.clock.set_offset(millis - WALL_OFFSET_MILLIS.cast_signed());
    }

    fn settings(&self, site: &Site) -> Settings {
        Settings {
            listen: address(self.number),
            advertise: address(self.number),
            seeds: site.seeds.clone().map(address).collect(),
            security: match Secret::new([7; 32]).filter(|_| site.plan.has_secret) {
                Some(current) => Security::Secret {
                    current,
                    previous: None,
                },
                None => Security::Insecure,
            },
            election_silence: ElectionSilence::default(),
            replicate_timeout: Duration::from_secs(5),
            entries_kept: site.plan.entries_kept,
            name: site.name.to_owned(),
            is_dev: false,
            prefers_to_lead: false,
            may_form: true,
        }
    }

    fn broker_options(
        &self,
        site: &Site,
        cluster: &Cluster,
        process: &Arc<SimProcess>,
        seed: u64,
    ) -> BrokerOptions {
        BrokerOptions {
            limits: Limits::RELAXED,
            inbox: InboxLimits::default(),
            budget: BudgetLimits {
                bytes_max: BYTES_MAX,
                tenant_bytes_max: BYTES_MAX,
            },
            in_flight_max: IN_FLIGHT_MAX,
            dropped_seconds: types::limits::DROPPED_RETENTION_SECONDS,
            held: HeldLimits {
                ids_max: IN_FLIGHT_MAX,
                memory_max: u64::MAX,
                ..HeldLimits::NONE
            },
            kick_on_push: true,
            inline: false,
            snapshot_log_bytes: site.plan.snapshot_log_bytes,
            erase_after: site.plan.erase_after,
            cache_bytes: site.plan.cache_bytes,
            reserve_bytes: Some(site.plan.reserve_bytes),
            clock: self.clock.clone(),
            random: Arc::new(SeededRandom::new(seed)),
            process: process.clone(),
            observer: Arc::new(NoObserver),
            meters: Default::default(),
            forwarder: Some(Arc::new(cluster.clone())),
            peers: Some(Arc::new(cluster.clone())),
            encryption: broker::Encryption::default(),
        }
    }

    /// Lets a moment pass here. A node that stood still finds that all its timers are over.
    pub(crate) fn step(&mut self, now: u64, micros: u64) {
        self.owed += micros * self.rate;
        let micros = self.owed / 1_000;
        self.owed %= 1_000;
        self.clock.pass(micros);
        self.unstepped_micros += micros;
        let micros = self.unstepped_micros / 1_000 * 1_000;
        self.unstepped_micros -= micros;
        let Some(running) = &self.running else { return };
        if now < self.paused_until {
            self.paused_micros += micros;
            return;
        }
        let paused = std::mem::take(&mut self.paused_micros);
        if paused > 0 {
            let paused = Duration::from_micros(paused);
            running.runtime.block_on(tokio::time::advance(paused));
        }
        step(&running.runtime, Duration::from_micros(micros));
    }

    /// Ends the process at once.
    pub(crate) fn kill(&mut self) {
        self.running = None;
        self.paused_micros = 0;
        self.paused_until = 0;
        self.disk = self.disk.kill();
    }

    /// Ends the machine at once: of what was not synced the seed says what is left.
    pub(crate) fn lose_power(&mut self, site: &Site, seed: u64) {
        site.network.silence(self.number);
        self.kill();
        self.clock.reboot(seed % UPTIME_MICROS);
        self.disk = self.disk.crash(seed);
    }
}

pub(crate) fn log_options(site: &Site) -> LocalOptions {
    LocalOptions {
        first_segment_bytes: site.plan.segment_bytes,
        segment_bytes: site.plan.segment_bytes,
        fsync: Fsync::Always,
    }
}

fn locked(error: &LockError) -> JournalError {
    JournalError::Io {
        operation: "lock",
        file: "the directory".to_owned(),
        source: std::io::Error::other(error.to_string()),
    }
}

impl Site {
    /// Makes the machines as slow as `slowness` says, and the others fast.
    pub(crate) fn slow_down(&self, slowness: Slowness, machines: &[Machine]) {
        self.trace.note(format_args!("{slowness:?}"));
        for machine in machines {
            let own = slowness.of_machine(machine.number);
            machine.sync_time.set_micros(own.sync);
            self.network.set_line(machine.number, own.line);
        }
    }
}
