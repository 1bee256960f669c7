//! An in-memory Redis for tests, which can become unreachable, lose replies, and lose its most recent writes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use journal::{LogLocation, Space};
use parking_lot::{Mutex, MutexGuard};
use types::LogIndex;

use crate::contract::options::Machine;
use crate::contract::store::{
    Append, Connect, Fence, Group, Head, Identity, LeaseOwner, Links, LogName, REPLICA_WAIT, Store,
    StoreError,
};
use crate::format::key::Key;
use crate::format::marks::Marks;
use crate::format::record::{End, TRAILER_BYTES};
use crate::format::term_starts::TermStarts;
use crate::server::redis_server::Server;

/// Everything that a server stores. A clone is a replica or a backup.
#[derive(Debug, Clone, Default)]
pub struct Data {
    /// The log's metadata. In `end`, only the segment number is meaningful.
    pub head: Option<Head>,
    /// Expiry time of the lease.
    pub lease_until: Duration,
    /// The Redis strings that hold log segments and snapshot pieces.
    pub strings: BTreeMap<Key, Arc<Vec<u8>>>,
    instances: BTreeMap<u64, String>,
}

/// The simulated network outcome of one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// The call is executed and the reply arrives.
    Answered,
    /// The connection breaks before the request arrives.
    RequestLost,
    /// The connection breaks after the call was executed.
    ReplyLost,
}

/// A planted bug that a simulation must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// Writes do not check the fencing token.
    NoFence,
    /// Appends do not check where the log ends.
    NoLengthCheck,
    /// The fencing check compares only the term number, and ignores the nonce.
    FenceWithoutNonce,
    /// An append is reported as successful although its connection broke.
    CountedWhenSent,
    /// Old segments are removed before the snapshot is published.
    RemovedEarly,
}

/// A primary and its replica.
#[derive(Debug, Default)]
pub struct Servers {
    /// The primary's data.
    pub primary: Data,
    /// The replica's data, if there is a replica. The replica catches up whenever a client waits for it.
    pub replica: Option<Data>,
    /// Whether the replica has stopped catching up.
    pub is_replica_stalled: bool,
    /// The replica's reported lag. A lagging replica does not catch up during a wait shorter than the full replica
    /// timeout.
    pub replica_lag_bytes: u64,
    /// The reported output buffer size for an additional replica that is doing a full synchronization.
    pub copy_buffer_bytes: Option<u64>,
    /// The primary's `maxmemory`, which it reports and does not enforce.
    pub memory_bytes: Option<u64>,
    /// Number of restarts. Incrementing this number breaks all connections.
    pub restarts: u64,
    /// The planted bug, if any.
    pub bug: Option<Bug>,
}

/// A hook that decides the [`Fate`] of a call from the call's name. The hook may also block, or change the servers.
pub type Network = Arc<dyn Fn(&'static str) -> Fate + Send + Sync>;

/// The replicas and witnesses of a primary in a simulation with several servers. Used instead of [`Servers::replica`].
pub trait Surroundings: Send + Sync {
    /// Returns the connection counts of the replicas that the primary lists as responsive.
    fn links(&self) -> Links;
    /// Implements [`Store::wait`].
    fn wait(&self, replicas: u32, within: Duration) -> u32;
    /// Implements [`Store::group`].
    fn group(&self) -> Group;
    /// Implements [`Store::is_confirmed`].
    fn is_confirmed(&self) -> bool;
}

/// A handle to an in-memory Redis, which serves as both the connector and the connection.
#[derive(Clone)]
pub struct FakeRedis {
    servers: Arc<Mutex<Servers>>,
    machine: Arc<dyn Machine>,
    network: Network,
    surroundings: Option<Arc<dyn Surroundings>>,
    restarts: u64,
}

impl fmt::Debug for FakeRedis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeRedis").finish_non_exhaustive()
    }
}

impl FakeRedis {
    /// Creates an empty Redis whose lease expires by the clock of `machine`.
    pub fn new(machine: Arc<dyn Machine>) -> Self {
        Self {
            servers: Arc::default(),
            machine,
            network: Arc::new(|_| Fate::Answered),
            surroundings: None,
            restarts: 0,
        }
    }

    /// Returns a handle to the same Redis whose calls go through the given network hook.
    #[must_use]
    pub fn over(&self, network: Network) -> Self {
        Self {
            network,
            ..self.clone()
        }
    }

    /// Returns a handle to the same primary with the given replicas and witnesses.
    #[must_use]
    pub fn among(&self, surroundings: Arc<dyn Surroundings>) -> Self {
        Self {
            surroundings: Some(surroundings),
            ..self.clone()
        }
    }

    /// Returns the number of replicas that acknowledged a write: the count from [`Surroundings`] if they are set, and
    /// otherwise `own`, the count from [`Servers`].
    fn acknowledged(&self, own: u32, wanted: u32, within: Duration) -> u32 {
        self.surroundings
            .as_ref()
            .map_or(own, |others| others.wait(wanted, within))
    }

    /// Locks the servers, so that a test can inspect them or inject faults.
    pub fn servers(&self) -> MutexGuard<'_, Servers> {
        self.servers.lock()
    }

    fn call<T>(
        &self,
        name: &'static str,
        run: impl FnOnce(&mut Servers) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let broken = || Err(StoreError::Unavailable("the connection broke".to_owned()));
        let fate = (self.network)(name);
        let mut servers = self.servers();
        if fate == Fate::RequestLost || servers.restarts != self.restarts {
            return broken();
        }

        if self.machine.now() >= servers.primary.lease_until
            && let Some(head) = &mut servers.primary.head
        {
            head.lease = None;
        }

        let result = run(&mut servers);
        if fate == Fate::ReplyLost { broken() } else { result }
    }
}

impl Data {
    fn string(&self, key: Key) -> &[u8] {
        self.strings.get(&key).map_or(&[], |bytes| bytes)
    }

    /// Returns the head as [`Store::look`] would.
    pub fn look(&self) -> Option<Head> {
        let head = self.head.clone()?;
        let bytes = self.string(Key::Segment(head.end.place.segment));
        let place = LogLocation {
            offset: bytes.len() as u32,
            ..head.end.place
        };
        Some(Head {
            end: End::from_trailer(place, &bytes[bytes.len().saturating_sub(TRAILER_BYTES)..]),
            ..head
        })
    }
}

impl Servers {
    fn fenced(&mut self, fence: Fence) -> Result<&mut Head, StoreError> {
        let fits = |head: &&mut Head| {
            head.fence == fence
                || self.bug == Some(Bug::NoFence)
                || (self.bug == Some(Bug::FenceWithoutNonce) && head.fence.term == fence.term)
        };
        self.primary.head.as_mut().filter(fits).ok_or(StoreError::Fenced)
    }

    fn ending_at(&mut self, fence: Fence, end: LogLocation) -> Result<&mut Head, StoreError> {
        let fits = self.primary.look().is_some_and(|head| head.end.place == end)
            || self.bug == Some(Bug::NoLengthCheck);
        let head = self.fenced(fence)?;
        if fits { Ok(head) } else { Err(StoreError::Length) }
    }

    fn wait(&mut self, replicas: u32) -> u32 {
        let answers = replicas > 0 && self.replica.is_some() && !self.is_replica_stalled;
        if answers {
            self.replica = Some(self.primary.clone());
            self.replica_lag_bytes = 0;
        }
        answers.into()
    }
}

impl Connect for FakeRedis {
    fn connect(&self) -> Result<Box<dyn Store>, StoreError> {
        let restarts = self.servers().restarts;
        Ok(Box::new(Self {
            restarts,
            ..self.clone()
        }))
    }
}

impl Store for FakeRedis {
    fn server(&mut self) -> Result<Server, StoreError> {
        let others = self.surroundings.as_ref().map(|others| others.links().connected);
        self.call("server", |servers| {
            let used = servers.primary.strings.values().map(|bytes| bytes.len() as u64);
            Ok(Server {
                replicas: others.unwrap_or(servers.replica.is_some().into()),
                promotable: servers.replica.is_some().into(),
                replica_lag_bytes: servers.replica_lag_bytes,
                copy_buffer_bytes: servers.copy_buffer_bytes,
                space: servers.memory_bytes.map(|total| Space {
                    total,
                    available: total.saturating_sub(used.sum()),
                }),
                ..Server::plain("7.0.0", [127, 0, 0, 1].into())
            })
        })
    }

    fn group(&self) -> Group {
        self.surroundings
            .as_ref()
            .map(|others| others.group())
            .unwrap_or_default()
    }

    fn is_confirmed(&mut self, _: Duration) -> bool {
        self.surroundings
            .as_ref()
            .is_some_and(|others| others.is_confirmed())
    }

    fn links(&mut self) -> Result<Option<Links>, StoreError> {
        Ok(self.surroundings.as_ref().map(|others| others.links()))
    }

    fn look(&mut self) -> Result<Option<Head>, StoreError> {
        self.call("look", |servers| Ok(servers.primary.look()))
    }

    fn demand(&mut self, identity: &Identity, segment: u32, floor: LogIndex) -> Result<(), StoreError> {
        self.call("demand", |Servers { primary, .. }| {
            let segment = if primary.strings.contains_key(&Key::Segment(segment)) {
                segment
            } else {
                1
            };
            let head = primary.head.get_or_insert_with(|| Head {
                identity: identity.clone(),
                fence: Fence::default(),
                holder: None,
                lease: None,
                beat: 0,
                floor,
                end: End::from_trailer(LogLocation { segment, offset: 0 }, &[]),
                manifest: Vec::new(),
                replicas: 0,
                starts: TermStarts::default(),
                marks: Marks::default(),
            });
            if head.identity.log == identity.log {
                head.floor = head.floor.max(floor);
            }
            Ok(())
        })
    }

    /// Raises the marks without consulting the network hook, because no write of the log depends on the outcome.
    fn mark(&mut self, log: u128, marks: Marks) -> Result<(), StoreError> {
        let mut servers = self.servers();
        if let Some(head) = &mut servers.primary.head
            && head.identity.log == log
        {
            head.marks = head.marks.merged(marks);
        }
        Ok(())
    }

    fn take(
        &mut self,
        seen: &Head,
        fence: Fence,
        holder: &LeaseOwner,
        ttl: Duration,
    ) -> Result<(), StoreError> {
        self.call("take", |servers| {
            let head = servers.fenced(seen.fence)?;
            if (head.identity.log, head.beat, head.floor) != (seen.identity.log, seen.beat, seen.floor) {
                return Err(StoreError::Fenced);
            }

            head.fence = fence;
            head.holder = Some(holder.clone());
            head.lease = Some(holder.name.clone());
            servers.primary.lease_until = self.machine.now() + ttl;
            Ok(())
        })
    }

    fn label(
        &mut self,
        fence: Fence,
        _: LogName,
        replicas: u32,
        starts: &TermStarts,
    ) -> Result<(), StoreError> {
        self.call("label", |servers| {
            servers
                .fenced(fence)
                .map(|head| (head.replicas, head.starts) = (replicas, starts.clone()))
        })
    }

    fn renew(&mut self, fence: Fence, end: LogLocation, ttl: Duration) -> Result<(), StoreError> {
        self.call("renew", |servers| {
            let head = servers.ending_at(fence, end)?;
            head.lease = Some(head.holder.clone().ok_or(StoreError::Fenced)?.name);
            head.beat += 1;
            head.floor = LogIndex(0);
            servers.primary.lease_until = self.machine.now() + ttl;
            Ok(())
        })
    }

    fn truncate(&mut self, fence: Fence, end: LogLocation) -> Result<(), StoreError> {
        self.call("truncate", |servers| {
            servers.fenced(fence)?;

            let key = Key::Segment(end.segment);
            let kept = servers
                .primary
                .string(key)
                .get(..end.offset as usize)
                .ok_or(StoreError::Length)?;

            servers.primary.strings.insert(key, Arc::new(kept.to_vec()));
            servers.fenced(fence).map(|head| head.end.place = end)
        })
    }

    fn release(&mut self, fence: Fence) -> Result<(), StoreError> {
        self.call("release", |servers| {
            servers
                .fenced(fence)
                .map(|head| (head.holder, head.lease) = (None, None))
        })
    }

    fn append(&mut self, fence: Fence, append: Append<'_>, replicas: u32) -> Result<u32, StoreError> {
        let appended = self.call("append", |servers| {
            servers.ending_at(fence, append.end)?.end.place.segment = append.segment;

            let segment = Arc::make_mut(
                servers
                    .primary
                    .strings
                    .entry(Key::Segment(append.segment))
                    .or_default(),
            );
            if append.segment != append.end.segment {
                segment.clear();
            }
            segment.extend_from_slice(append.bytes);

            Ok(servers.wait(replicas))
        });

        let appended = appended.map(|own| self.acknowledged(own, replicas, REPLICA_WAIT));
        let counts = self.servers().bug == Some(Bug::CountedWhenSent);
        appended.or_else(|error| if counts { Ok(replicas) } else { Err(error) })
    }

    /// Sends nothing. The fake applies the records in the `append` call that follows.
    fn send_ahead(&mut self, _: Fence, _: Append<'_>, _: u32, _: Duration) -> Result<bool, StoreError> {
        Ok((self.network)("send_ahead") == Fate::Answered)
    }

    fn wait(&mut self, replicas: u32, within: Duration) -> Result<u32, StoreError> {
        self.call("wait", |servers| match servers.replica_lag_bytes {
            1.. if within < REPLICA_WAIT => Ok(0),
            _ => Ok(servers.wait(replicas)),
        })
        .map(|own| self.acknowledged(own, replicas, within))
    }

    fn read(&mut self, key: Key, ranges: &[Range<u32>]) -> Result<Vec<Vec<u8>>, StoreError> {
        self.call("read", |servers| {
            let bytes = servers.primary.string(key);
            let part =
                |range: &Range<u32>| bytes.get(range.start as usize..bytes.len().min(range.end as usize));
            Ok(ranges
                .iter()
                .map(|range| part(range).unwrap_or_default().to_vec())
                .collect())
        })
    }

    fn lengths(&mut self, keys: &[Key]) -> Result<Vec<u32>, StoreError> {
        self.call("lengths", |servers| {
            Ok(keys
                .iter()
                .map(|key| servers.primary.string(*key).len() as u32)
                .collect())
        })
    }

    fn put(&mut self, fence: Fence, key: Key, bytes: &[u8]) -> Result<(), StoreError> {
        self.call("put", |servers| {
            let last = servers.fenced(fence)?.end.place.segment;
            if servers.bug == Some(Bug::RemovedEarly) {
                servers.primary.strings.remove(&Key::Segment(last - 1));
            }
            servers.primary.strings.insert(key, Arc::new(bytes.to_vec()));
            Ok(())
        })
    }

    fn publish(
        &mut self,
        fence: Fence,
        manifest: &[u8],
        pieces: &[Key],
        needs: LogLocation,
    ) -> Result<(), StoreError> {
        self.call("publish", |servers| {
            let is_whole = servers.primary.string(Key::Segment(needs.segment)).len() >= needs.offset as usize
                && pieces
                    .iter()
                    .all(|piece| servers.primary.strings.contains_key(piece));

            let head = servers.fenced(fence)?;
            if !is_whole {
                return Err(StoreError::Length);
            }

            head.manifest = manifest.to_vec();
            head.end.place = head.end.place.max(needs);
            Ok(())
        })
    }

    fn keys(&mut self) -> Result<Vec<Key>, StoreError> {
        self.call("keys", |servers| {
            Ok(servers.primary.strings.keys().copied().collect())
        })
    }

    fn remove(&mut self, fence: Fence, manifest: &[u8], keys: &[Key]) -> Result<(), StoreError> {
        self.call("remove", |servers| {
            if servers.fenced(fence)?.manifest == manifest {
                servers.primary.strings.retain(|key, _| !keys.contains(key));
            }
            Ok(())
        })
    }

    fn erase(&mut self, fence: Fence) -> Result<(), StoreError> {
        self.call("erase", |servers| {
            servers.fenced(fence)?;
            servers.primary.head = None;
            servers.primary.instances.clear();
            Ok(())
        })
    }

    fn register(&mut self, lines: &[(u64, String)]) -> Result<Vec<(u64, String)>, StoreError> {
        self.call("register", |Servers { primary, .. }| {
            primary.instances.extend(lines.iter().cloned());
            primary.instances.retain(|_, line| !line.is_empty());
            Ok(primary.instances.clone().into_iter().collect())
        })
    }
}
