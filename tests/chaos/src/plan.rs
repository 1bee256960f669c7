//! What a run tests, for how long, and under which load.

use std::path::PathBuf;
use std::time::Duration;

use harness::Flavor;

/// Where the three processes keep their log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// On their own disks, replicated by Raft.
    Cluster,
    /// In a Redis, which gets faults too.
    Redis,
    /// In several partitions, between which their accounts move, on a Redis Cluster with replicas in three zones.
    Partitions,
    /// In such partitions on a primary with two replicas and three Sentinels, in three zones.
    Sentinel,
}

impl Mode {
    /// Whether there are several partitions, and an account in each.
    pub fn has_partitions(self) -> bool {
        matches!(self, Self::Partitions | Self::Sentinel)
    }
}

/// How a run goes.
#[derive(Debug, Clone)]
pub struct Plan {
    /// What is tested.
    pub mode: Mode,
    /// What is drawn by chance is drawn from this.
    pub seed: u64,
    /// Phases are gone through until so much time has passed, each at least once. Zero is the short form of the test suite.
    pub time: Duration,
    /// Clients that send; as many receive, and as many work on jobs.
    pub clients: u32,
    /// The most messages that one of them sends in a second.
    pub rate: u32,
    /// The Redis server program.
    pub flavor: Flavor,
    /// The `holdfast` to test, if not that of this build. Its version must be 0.4.0 or later.
    pub binary: Option<PathBuf>,
    /// In a cluster or with partitions, only the phases whose names contain this are played.
    pub only: String,
    /// Whether a cluster encrypts its messages, and its links use TLS.
    pub is_secure: bool,
}

impl Plan {
    /// Returns the short form of a run.
    pub fn short(mode: Mode, seed: u64) -> Self {
        Self {
            mode,
            seed,
            time: Duration::ZERO,
            clients: 4,
            rate: 100,
            flavor: Flavor::Redis,
            binary: None,
            only: String::new(),
            is_secure: false,
        }
    }
}
