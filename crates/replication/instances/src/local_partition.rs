//! The state that an instance keeps for one partition that it holds.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use broker::Checkpoint;
use journal::Disk;
use journal_redis::{Marker, Options, RedisLog};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;
use types::PartitionId;

use crate::agreement::{Hashes, Point};

/// Number of state hashes kept for comparison with other instances.
const HASHES_MAX: usize = 32;
/// Interval at which the log's position is saved in the data directory.
const NOTE_EVERY: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct LocalPartition {
    pub(crate) partition: PartitionId,
    /// The number in the hash tag of the partition's keys.
    pub(crate) tag: u32,
    /// The id that the log was expected to have when this instance took the partition.
    pub(crate) expected_log: Option<u128>,
    pub(crate) log: RedisLog,
    /// Time at which the partition finished opening, with the error if opening failed. Not used for the first
    /// partition.
    pub(crate) opened: OnceLock<(Instant, Option<String>)>,
    pub(crate) hashes: Mutex<Hashes>,
    has_differed: AtomicBool,
    disk: Option<Arc<dyn Disk>>,
    /// The marker (log id and last seen index) last saved in the data directory, with the time of saving.
    noted: Mutex<Option<(Marker, Instant)>>,
    /// Time at which this instance last requested a snapshot for an instance that could not read the log.
    pub(crate) helped: Mutex<Option<Instant>>,
    /// Time at which this instance last tried to hand the log over.
    pub(crate) offered: Mutex<Option<Instant>>,
}

impl LocalPartition {
    pub(crate) fn new(tag: u32, options: Options) -> Arc<Self> {
        Arc::new(Self {
            partition: options.partition,
            tag,
            expected_log: options.marker.map(|marker| marker.log),
            disk: options.disk.clone(),
            log: RedisLog::new(options),
            opened: OnceLock::new(),
            hashes: Mutex::default(),
            has_differed: AtomicBool::new(false),
            noted: Mutex::default(),
            helped: Mutex::default(),
            offered: Mutex::default(),
        })
    }

    /// Stores a state hash for comparison with other instances.
    pub(crate) fn keep_hash(&self, Checkpoint { index, since, hash }: Checkpoint) {
        let mut hashes = self.hashes.lock();
        let Some(chain) = self.log.chain_at(index) else {
            return;
        };

        let since = since.map_or(u64::MAX, |since| since.0);
        hashes.insert(
            Point {
                index: index.0,
                chain,
                since,
            },
            hash,
        );

        if hashes.len() > HASHES_MAX {
            hashes.pop_first();
        }
    }

    /// Records that the state differs from the other instances' state. Returns whether that has happened before.
    pub(crate) fn differs_again(&self) -> bool {
        self.has_differed.swap(true, Ordering::Relaxed)
    }

    pub(crate) fn is_note_due(&self, now: Marker) -> bool {
        self.noted.lock().is_none_or(|(noted, at)| {
            let is_misleading = noted.log != now.log || noted.index > now.index || noted.index.0 == 0;
            noted != now && (is_misleading || at.elapsed() >= NOTE_EVERY)
        })
    }

    /// Saves the log's position in the data directory. Blocks.
    pub(crate) fn note(&self) {
        let mut noted = self.noted.lock();
        let Some(marker) = self.log.status().marker else {
            return;
        };
        *noted = Some((marker, Instant::now()));
        if let Some(Err(error)) = self.disk.as_deref().map(|disk| marker.write(disk)) {
            warn!(%error, "cannot write to the data directory: if this instance starts alone, it may not notice an emptied Redis");
        }
    }
}
