//! Restoration of a log in Redis from a backup, as segments of raw message contents and a snapshot that refers to those
//! segments.
//!
//! With several partitions, the first partition is begun first and finished last. Instances find the other partitions
//! only through the first partition's table, so no partition is served until the restore is complete.

use std::collections::BTreeMap;
use std::time::Duration;

use journal::LogLocation;
use types::{LogIndex, Term};

use crate::client::connector::Connector;
use crate::contract::options::{Machine, OsMachine, fresh_identity};
use crate::contract::store::{Connect, Fence, Head, Identity, LeaseOwner, NO_INSTANCE, Store, StoreError};
use crate::format::key::Key;
use crate::format::marks::{Marks, Purpose};
use crate::format::record::Cursor;
use crate::log::snapshot::{Upload, read_whole};

const SEGMENT_BYTES: usize = 4 << 20;
/// Lifetime of a restore's lease. The lease can be short, because no instance takes over until the log has reached the
/// restored entry (`Head::floor`).
const TTL: Duration = Duration::from_secs(1);
/// Key that lists the other partitions while the first partition's restore is unfinished. No snapshot needs this key,
/// so the first owner removes it as garbage.
const PARTITIONS: Key = Key::Piece(0, 0);
/// Maximum number of keys that one script call removes.
const REMOVED_MAX: usize = 256;

/// The restore target of a partition other than the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoredPartition {
    /// The number in the hash tag of the partition's keys.
    pub tag: u32,
    /// The id of the partition's log.
    pub log: u128,
}

impl RestoredPartition {
    const BYTES: usize = 20;

    /// Chooses tags and log ids for `count` additional partitions, without writing anything.
    pub fn choose(first: &Connector, count: usize) -> Result<Vec<Self>, StoreError> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let tags = first.new_tags(&[], count).map_err(StoreError::Unavailable)?;
        let with_log = |tag| Self {
            tag,
            log: fresh_identity(&OsMachine).log,
        };
        Ok(tags.into_iter().map(with_log).collect())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (tag, log) = bytes.split_first_chunk()?;
        Some(Self {
            tag: u32::from_le_bytes(*tag),
            log: u128::from_le_bytes(log.try_into().ok()?),
        })
    }
}

/// A log that is being restored. No instance serves it before [`Restore::finish`].
#[derive(Debug)]
pub struct Restore {
    store: Box<dyn Store>,
    log: u128,
    fence: Fence,
    index: LogIndex,
    /// The segment that is being filled.
    number: u32,
    segment: Vec<u8>,
}

impl Restore {
    /// Runs the checks of [`Restore::begin`] for logs with these tags and sizes, without writing anything. The first
    /// partition has tag 0 and comes first in `logs`. Returns `false` if Redis already has a log with entries for that
    /// partition.
    pub fn check(first: &Connector, logs: &[(u32, u64)]) -> Result<bool, StoreError> {
        let mut shards: BTreeMap<String, (Box<dyn Store>, u64)> = BTreeMap::new();
        for (tag, bytes) in logs {
            let mut store = first.for_tag(*tag).connect()?;
            let address = store.server()?.address;
            shards.entry(address).or_insert((store, 0)).1 += bytes;
        }

        for (mut store, bytes) in shards.into_values() {
            let found = store.look()?;
            if !is_vacant(&mut *store, found.as_ref(), bytes)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes the partitions of a restore that was interrupted, if there are any.
    pub fn undo_interrupted(first: &Connector) -> Result<(), StoreError> {
        let mut store = first.connect()?;
        let Some(head) = store.look()?.filter(|head| head.end == Cursor::START.end) else {
            return Ok(());
        };

        let listed = read_whole(&mut *store, PARTITIONS)?;
        if listed.is_empty() {
            return Ok(());
        }

        // Taking the lease fences off the interrupted restore, in case that restore is still running.
        let fence = take(&mut *store, &head)?;
        let partitions = listed.chunks(RestoredPartition::BYTES);
        for RestoredPartition { tag, log } in partitions.filter_map(RestoredPartition::decode) {
            let mut other = first.for_tag(tag).connect()?;
            if let Some(head) = other.look()?.filter(|head| head.identity.log == log) {
                let fence = take(&mut *other, &head)?;
                remove_strings(&mut *other, fence, &head)?;
                other.erase(fence)?;
            }
        }

        remove_strings(&mut *store, fence, &head)
    }

    /// Begins restoring the first partition to its state after entry `index`. `bytes` is the memory that the restore
    /// needs in Redis. `others` are the partitions that will be finished before the first. Returns `None` if Redis
    /// already has a log with entries.
    pub fn begin(
        first: &Connector,
        others: &[RestoredPartition],
        index: LogIndex,
        bytes: u64,
    ) -> Result<Option<Self>, StoreError> {
        // An instance may have recreated an empty head for an old deployment whose other logs still exist. Erase that
        // head, because a restore starts a new deployment.
        let mut store = first.connect()?;
        if let Some(head) = store.look()?.filter(|head| head.end == Cursor::START.end)
            && !first.scan()?.found.is_empty()
        {
            let fence = take(&mut *store, &head)?;
            remove_strings(&mut *store, fence, &head)?;
            store.erase(fence)?;
        }

        let Some(mut restore) = Self::begin_log(first, fresh_identity(&OsMachine), index, bytes)? else {
            return Ok(None);
        };

        if !others.is_empty() {
            let mut listed = Vec::new();
            for other in others {
                listed.extend_from_slice(&other.tag.to_le_bytes());
                listed.extend_from_slice(&other.log.to_le_bytes());
            }
            restore.store.put(restore.fence, PARTITIONS, &listed)?;
        }
        Ok(Some(restore))
    }

    /// Begins restoring a partition other than the first. Returns `None` if another log has taken the partition's hash
    /// tag in the meantime.
    pub fn begin_other(
        first: &Connector,
        RestoredPartition { tag, log }: RestoredPartition,
        index: LogIndex,
        bytes: u64,
    ) -> Result<Option<Self>, StoreError> {
        let identity = Identity {
            log,
            ..fresh_identity(&OsMachine)
        };

        let connector = first.for_tag(tag);
        if connector.connect()?.look()?.is_some() {
            return Ok(None);
        }
        Self::begin_log(&connector, identity, index, bytes)
    }

    fn begin_log(
        connector: &Connector,
        identity: Identity,
        index: LogIndex,
        bytes: u64,
    ) -> Result<Option<Self>, StoreError> {
        let mut store = connector.connect()?;
        let found = store.look()?;
        if !is_vacant(&mut *store, found.as_ref(), bytes)? {
            return Ok(None);
        }

        store.demand(&found.map_or(identity, |head| head.identity), 1, index)?;
        let head = store
            .look()?
            .filter(|head| head.end == Cursor::START.end)
            .ok_or(StoreError::Fenced)?;
        let fence = take(&mut *store, &head)?;

        // Segment 1 stays empty, so the log appears empty until the restore finishes.
        Ok(Some(Self {
            store,
            log: head.identity.log,
            fence,
            index,
            number: 2,
            segment: Vec::new(),
        }))
    }

    /// Records the kind of instances that the log is restored for. Development instances join only a log that is marked
    /// for them.
    pub fn mark(&mut self, purpose: Purpose) -> Result<(), StoreError> {
        let marks = Marks {
            purpose: Some(purpose),
            safeguard: None,
        };
        self.store.mark(self.log, marks)
    }

    /// Stores one message's content, and returns its position in the log.
    pub fn content(&mut self, content: &[u8]) -> Result<LogLocation, StoreError> {
        if self.segment.len() + content.len() > SEGMENT_BYTES {
            self.put_segment()?;
        }
        let place = LogLocation {
            segment: self.number,
            offset: self.segment.len() as u32,
        };
        self.segment.extend_from_slice(content);
        Ok(place)
    }

    fn put_segment(&mut self) -> Result<(), StoreError> {
        self.store
            .put(self.fence, Key::Segment(self.number), &self.segment)?;
        self.segment.clear();
        self.number += 1;
        Ok(())
    }

    /// Stores the snapshot, whose message contents are in `segments`, and lets instances take over.
    pub fn finish(mut self, snapshot: &[u8], segments: &[u32]) -> Result<(), StoreError> {
        self.put_segment()?;
        let store = &mut *self.store;
        let start = (self.number, self.index);
        let end = Upload::begin_log(store, (self.fence, &OsMachine), start, snapshot, segments)?;
        store.renew(self.fence, end, TTL)?;
        store.release(self.fence)
    }
}

/// Takes the lease and begins a term on behalf of a restore.
fn take(store: &mut dyn Store, head: &Head) -> Result<Fence, StoreError> {
    let fence = Fence {
        term: Term(head.fence.term.0 + 1),
        nonce: OsMachine.random(),
    };

    let holder = LeaseOwner {
        instance: NO_INSTANCE,
        name: "restore".to_owned(),
        address: String::new(),
        since_millis: OsMachine.wall_millis(),
    };
    store.take(head, fence, &holder, TTL).map(|()| fence)
}

fn remove_strings(store: &mut dyn Store, fence: Fence, head: &Head) -> Result<(), StoreError> {
    let keys = store.keys()?;
    keys.chunks(REMOVED_MAX)
        .try_for_each(|keys| store.remove(fence, &head.manifest, keys))
}

/// Returns whether Redis has no log with entries. Fails if Redis may evict keys or has no capacity for `bytes` bytes.
fn is_vacant(store: &mut dyn Store, found: Option<&Head>, bytes: u64) -> Result<bool, StoreError> {
    let server = store.server()?;
    if let Some(refusal) = server.eviction_refusal() {
        return Err(StoreError::Unavailable(refusal));
    }

    let keys = store.keys()?;
    let is_used = match found {
        Some(head) => head.end != Cursor::START.end,
        None => !keys.is_empty(),
    };
    if is_used {
        return Ok(false);
    }

    // Keys left by an interrupted restore are overwritten, so their size counts as free.
    let left: u64 = store.lengths(&keys)?.into_iter().map(u64::from).sum();
    if let Some(space) = server.space.filter(|space| space.available + left < bytes) {
        let free = space.available;
        return Err(StoreError::Unavailable(format!(
            "the backup needs {bytes} bytes, and Redis at {} has {free} free: raise maxmemory",
            server.address
        )));
    }

    Ok(true)
}
