//! The driver's settings, and its interfaces to the machine and to the other instances.

use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use journal::Disk;
use rustix::time::{ClockId, clock_gettime};
use types::{LogIndex, PartitionId};

use crate::contract::registry::Registration;
use crate::contract::store::{Connect, Identity};
use crate::format::marker::Marker;
use crate::format::marks::Purpose;
use crate::format::voucher::Vouchers;

/// The settings of one instance.
#[derive(Debug, Clone)]
pub struct Options {
    /// The factory for connections to Redis.
    pub connect: Arc<dyn Connect>,
    /// Clocks and random numbers.
    pub machine: Arc<dyn Machine>,
    /// The other instances.
    pub peers: Arc<dyn Peers>,
    /// The partition that the log belongs to. Instances register only in the first partition's log.
    pub partition: PartitionId,
    /// The id of the first partition's log, if this log belongs to another partition.
    pub deployment: Option<u128>,
    /// The newest known voucher of each log, which records how far that log has been acknowledged.
    pub vouchers: Vouchers,
    /// The instance's id, if one was already generated for another partition's log.
    pub instance: Option<u64>,
    /// The instance's name, without spaces. The lease key has this value while the instance holds the lease.
    pub name: String,
    /// The highest feature level that the instance supports.
    pub level: u32,
    /// Lifetime of the lease.
    pub ttl: Duration,
    /// Interval at which the owner renews the lease.
    pub interval: Duration,
    /// Time after which the outcome of an uncommitted proposal is reported as unknown.
    pub timeout: Duration,
    /// Policy for the number of replicas that must acknowledge an entry.
    pub replicas: Replicas,
    /// The instance's conditions for joining a log.
    pub mode: Mode,
    /// The reason that this instance only joins an existing log, or `None` if the instance may create a new log.
    pub creation_ban: Option<String>,
    /// Target size of a segment. Segments are smaller if Redis has little memory.
    pub segment_bytes: u32,
    /// Number of bytes at the end of the log that are kept in memory.
    pub tail_bytes: u64,
    /// Maximum number of log bytes spilled to the local disk, beyond `tail_bytes`, while Redis has no replica.
    pub spill_bytes_max: u64,
    /// The data directory, if there is one.
    pub disk: Option<Arc<dyn Disk>>,
    /// The log id and last known entry that the instance saved in its data directory before it last stopped.
    pub marker: Option<Marker>,
}

impl Options {
    /// Returns the default settings for an instance without peers.
    pub fn new(connect: Arc<dyn Connect>, name: &str) -> Self {
        Self {
            connect,
            machine: Arc::new(OsMachine),
            peers: Arc::new(NoPeers),
            partition: PartitionId::FIRST,
            deployment: None,
            vouchers: Vouchers::default(),
            instance: None,
            name: name.to_owned(),
            level: 0,
            ttl: Duration::from_millis(2_500),
            interval: Duration::from_millis(800),
            timeout: Duration::from_secs(5),
            replicas: Replicas::Auto,
            mode: Mode::Production,
            creation_ban: None,
            segment_bytes: 4 << 20,
            tail_bytes: 64 << 20,
            spill_bytes_max: 1 << 30,
            disk: None,
            marker: None,
        }
    }
}

/// An instance's conditions for joining a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// `--dev`: any Redis will do, but no log that may be production's.
    Development,
    /// Production with `store.fsync = off`: any Redis will do, but no log that development instances are using.
    Production,
    /// Like [`Mode::Production`], and Redis must sync each write or have a replica that confirms writes.
    Durable,
}

impl Mode {
    /// Returns the purpose with which an instance in this mode marks a log.
    pub const fn purpose(self) -> Purpose {
        match self {
            Self::Development => Purpose::Development,
            Self::Production | Self::Durable => Purpose::Production,
        }
    }
}

/// Number of replicas that must acknowledge an entry before the entry is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replicas {
    /// All replicas that respond. If some replicas do not respond, the [`Witnesses`](crate::Witnesses) must confirm
    /// that the primary has not been replaced.
    Auto,
    /// Like [`Replicas::Auto`], but at least enough replicas to form a majority with the primary.
    Majority,
    /// A fixed number. Nothing is committed while fewer replicas respond.
    Exactly(u32),
}

/// The driver's source of time and random numbers.
pub trait Machine: Debug + Send + Sync {
    /// Returns the time on a monotonic clock that keeps running while the machine is suspended.
    fn now(&self) -> Duration;
    /// Returns the wall-clock time in milliseconds since the Unix epoch. Leases and timeouts do not use this clock.
    fn wall_millis(&self) -> u64;
    /// Returns an unpredictable random number.
    fn random(&self) -> u64;
}

/// Generates the identity of a new log. The id is never 0.
pub(crate) fn fresh_identity(machine: &dyn Machine) -> Identity {
    Identity {
        log: u128::from(machine.random()) << 64 | u128::from(machine.random() | 1),
        link_secret: (0..4)
            .flat_map(|_| machine.random().to_le_bytes())
            .collect::<Vec<_>>()
            .into(),
    }
}

/// The machine that the process runs on.
#[derive(Debug)]
pub struct OsMachine;

impl Machine for OsMachine {
    fn now(&self) -> Duration {
        #[cfg(target_os = "linux")]
        let now = clock_gettime(ClockId::Boottime);
        #[cfg(not(target_os = "linux"))]
        let now = clock_gettime(ClockId::Monotonic);
        now.try_into().expect("the time since the boot is not negative")
    }

    fn wall_millis(&self) -> u64 {
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis() as u64
    }

    fn random(&self) -> u64 {
        getrandom::u64().expect("the operating system has random bytes")
    }
}

/// The interface to the other instances. Methods are called on the driver's thread, and may block briefly.
pub trait Peers: Debug + Send + Sync {
    /// Starts listening for connections from the log's other instances, and returns the listening address. `local` is
    /// this instance's IP address on its connection to Redis.
    fn listen(&self, _identity: &Identity, _local: IpAddr) -> Result<String, String> {
        Ok(String::new())
    }

    /// Called with the current list of the other registered instances.
    fn registered(&self, _others: Vec<Registration>) {}

    /// Returns the reason, if any, for which this instance must not take the lease because of another instance.
    fn objection(&self) -> Option<String> {
        None
    }

    /// Queries the other instances for their last entries. Returns the highest index, its chain hash, and the name of
    /// the instance that has that entry.
    fn furthest(&self) -> Option<(LogIndex, u64, String)> {
        None
    }

    /// Exchanges [`Options::vouchers`] (each log's acknowledged position) with the other instances, and waits for their
    /// responses.
    fn exchange_vouchers(&self) {}

    /// Notifies the other instances that this instance has taken or released the lease.
    fn announce(&self) {}
}

/// A [`Peers`] implementation that contacts no other instances.
#[derive(Debug)]
pub struct NoPeers;

impl Peers for NoPeers {}
