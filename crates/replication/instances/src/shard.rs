//! The status of one Redis shard. Instances exchange this status as JSON: fields may be added, and a missing field
//! means unknown.

use std::collections::BTreeSet;

use broker::WriteScope;
use journal_redis::{Caveat, Persistence, Server};
use queue_core::ShardSpace;
use serde::{Deserialize, Serialize};

const UNKNOWN_GRADES: [u8; 4] = [u8::MAX; 4];

/// A Redis primary that stores partitions, as last inspected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Shard {
    /// The shard's address, as `host:port`. Empty if no instance has reached the shard.
    pub address: String,
    pub(crate) run_id: Option<String>,
    /// The numbers of the shard's partitions.
    pub partitions: BTreeSet<u32>,
    /// Whether the shard responds.
    pub is_up: bool,
    /// The version of Redis or Valkey.
    pub version: String,
    /// The `appendfsync` setting: `always`, `everysec`, `no`, `off` or `unknown`.
    pub appendfsync: String,
    /// Durability of a write at the time that Redis acknowledges it.
    pub storage: Storage,
    /// Number of responding replicas, if the shard lists its replicas.
    pub replicas: Option<u32>,
    /// Number of replicas that a write waits for.
    pub waits_for: u32,
    /// A sentence that describes which data the shard can lose.
    pub promise: String,
    /// Data loss risk grades for eviction, restart, network split and failover, as returned by [`Server::grades`].
    pub(crate) grades: [u8; 4],
    /// Problems that need attention and checks that could not be made, each with its remedy.
    pub warnings: Vec<String>,
    /// Recommended settings that the shard lacks, each with its remedy.
    pub advice: Vec<String>,
    /// Whether writes are acknowledged by fewer than a majority of the shard's copies.
    pub lacks_majority: bool,
    /// Whether no other server could confirm that this server is still the primary.
    pub lacks_witnesses: bool,
    /// Whether the `redis.replicas` setting makes writes wait for too few replicas to form a majority.
    pub waits_for_too_few: bool,
    /// The shard's free memory, if the shard has a memory limit.
    pub available_bytes: Option<u64>,
    /// The part of `available_bytes` that is kept free.
    pub reserve_bytes: u64,
    /// Whether a partition rejects all sends for lack of memory.
    pub refuses_sends: bool,
    /// Whether a partition rejects the sends of its largest account.
    pub refuses_account: bool,
    /// Amount by which the shard's clock is ahead of the deployment's date. Negative if the clock is behind.
    pub clock_ahead_millis: i64,
}

/// Durability of a write at the time that Redis acknowledges it, ordered from safest to least safe.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Storage {
    /// Synced to disk.
    Synced,
    /// In a file that a power cut can truncate.
    Unsynced,
    /// Only in memory.
    Memory,
    /// Redis does not report its persistence settings.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Shard {
    /// Describes a server, with no partitions yet. `reserve_bytes` is the configured reserve, if any.
    pub(crate) fn from_server(
        server: &Server,
        waits_for: u32,
        writable: WriteScope,
        reserve_bytes: Option<u64>,
    ) -> Self {
        let reserve_bytes = server
            .space
            .map_or(0, |space| broker::reserve_bytes(reserve_bytes, space.total));
        Self {
            address: server.address.clone(),
            run_id: server.run_id.clone(),
            partitions: BTreeSet::new(),
            is_up: true,
            version: server.version.clone(),
            appendfsync: server.persistence.name().to_owned(),
            storage: storage(server),
            replicas: (!server.has(Caveat::ReplicasUnknown)).then_some(server.replicas),
            waits_for,
            promise: server.promise(waits_for),
            grades: server.grades(waits_for),
            warnings: server.warnings().iter().map(ToString::to_string).collect(),
            advice: server.advice.iter().map(ToString::to_string).collect(),
            lacks_majority: server.has(Caveat::NoMajority),
            lacks_witnesses: server.has(Caveat::NoWitnesses),
            waits_for_too_few: server.has(Caveat::ReplicasBelowMajority),
            available_bytes: server.space.map(|space| space.available),
            reserve_bytes,
            refuses_sends: matches!(writable, WriteScope::NoSends | WriteScope::Nothing),
            refuses_account: writable == WriteScope::NotByLargest,
            clock_ahead_millis: 0,
        }
    }

    /// Describes a server that no instance has reported on, assuming the weakest durability.
    pub(crate) fn unknown(address: String) -> Self {
        Self {
            address,
            version: "unknown".to_owned(),
            appendfsync: Persistence::Unknown.name().to_owned(),
            promise: "the settings of Redis are not known yet, so it may lose everything".to_owned(),
            grades: UNKNOWN_GRADES,
            ..Self::default()
        }
    }

    /// Returns whether an instance has reported on the shard.
    pub fn is_described(&self) -> bool {
        self.grades != UNKNOWN_GRADES
    }

    /// Returns whether the shard's settings allow the loss of all its data, by eviction or in a restart.
    pub fn may_lose_everything(&self) -> bool {
        let [by_eviction, ..] = self.grades;
        by_eviction > 0 || self.storage >= Storage::Memory
    }

    /// Returns the shard's name for use in messages.
    pub fn name(&self) -> String {
        match self.partitions.first() {
            Some(partition) if self.address.is_empty() => format!("the shard of partition {partition}"),
            Some(_) | None => format!("shard {}", self.address),
        }
    }

    /// Returns the bytes that the shard can still store before all sends are rejected.
    pub fn free_bytes(&self) -> Option<u64> {
        Some(self.available_bytes?.saturating_sub(self.reserve_bytes))
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.address == other.address || (self.run_id.is_some() && self.run_id == other.run_id)
    }

    /// Merges in another view of the same shard, reported for other partitions. The owners may differ in settings and
    /// observations, so the worse values win.
    pub(crate) fn merge(&mut self, mut other: Self) {
        if other.grades > self.grades {
            std::mem::swap(self, &mut other);
        }

        self.partitions.append(&mut other.partitions);
        other.warnings.retain(|warning| !self.warnings.contains(warning));
        self.warnings.append(&mut other.warnings);
        self.waits_for = self.waits_for.min(other.waits_for);
        self.available_bytes = self
            .available_bytes
            .into_iter()
            .chain(other.available_bytes)
            .min();

        self.is_up |= other.is_up;
        self.lacks_majority |= other.lacks_majority;
        self.lacks_witnesses |= other.lacks_witnesses;
        self.waits_for_too_few |= other.waits_for_too_few;
        self.refuses_sends |= other.refuses_sends;
        self.refuses_account |= other.refuses_account;
    }

    /// Returns the shard's free memory as used for placing accounts. The value is capped if the shard already rejects
    /// sends, which can happen before `free_bytes` is 0 because owners also reserve space for snapshots.
    pub(crate) fn space(&self) -> Option<ShardSpace> {
        let most = match (self.refuses_sends, self.refuses_account) {
            (true, _) => 0,
            (false, true) => self.reserve_bytes.saturating_sub(1),
            (false, false) => u64::MAX,
        };
        Some(ShardSpace {
            free_bytes: self.free_bytes()?.min(most),
            reserve_bytes: self.reserve_bytes,
        })
    }
}

fn storage(server: &Server) -> Storage {
    let has = |caveats: [Caveat; 2]| caveats.into_iter().any(|caveat| server.has(caveat));
    match server.persistence {
        Persistence::Unknown => Storage::Unknown,
        Persistence::Off => Storage::Memory,
        _ if has([Caveat::AofIncomplete, Caveat::AofFailing]) => Storage::Memory,
        Persistence::Always if !has([Caveat::NoSyncOnRewrite, Caveat::SyncOnRewriteUnknown]) => {
            Storage::Synced
        }
        Persistence::Always | Persistence::EverySecond | Persistence::Unsynced => Storage::Unsynced,
    }
}
