//! The operations that the driver needs from Redis. `client/redis.rs` implements them for a real server, and `fake.rs`
//! in memory.

use std::fmt::{self, Debug};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use journal::LogLocation;
use types::{LogIndex, PartitionId, Term};
use zeroize::Zeroizing;

use crate::format::excerpt::Excerpt;
use crate::format::key::Key;
use crate::format::marks::Marks;
use crate::format::record::End;
use crate::format::term_starts::TermStarts;
use crate::format::voucher::Vouchers;
use crate::server::redis_server::Server;

/// Timeout for replicas to acknowledge a write.
pub(crate) const REPLICA_WAIT: Duration = Duration::from_secs(1);
/// Placeholder instance id that a backup restore uses while it holds the lease.
pub(crate) const NO_INSTANCE: u64 = 0;

/// The log of another partition, with the factory for connections to that log.
pub(crate) type SiblingConnector = (Sibling, Arc<dyn Connect>);

/// A factory for connections to a log's primary, which also reads data about the log from other shards.
pub trait Connect: Debug + Send + Sync {
    /// Opens a connection to the log's primary.
    fn connect(&self) -> Result<Box<dyn Store>, StoreError>;

    /// Returns the log with the highest hash tag among the partitions other than the first. Returns `None` only if
    /// every shard responded and no shard has such a log.
    fn newest_sibling(&self) -> Result<Option<Sibling>, StoreError> {
        Ok(None)
    }

    /// Returns the logs of the partitions other than the first, in all reachable shards.
    fn sibling_connectors(&self) -> Result<Vec<SiblingConnector>, StoreError> {
        Ok(Vec::new())
    }

    /// Returns the arguments of `redis-cli` with which an operator marks the log for development.
    fn development_mark_command(&self) -> String {
        String::new()
    }

    /// Reads the vouchers (each log's acknowledged position) that reachable shards have archived, and merges them into
    /// the given set.
    fn recall(&self, _vouchers: &Vouchers) -> Result<(), StoreError> {
        Ok(())
    }

    /// Returns the records of a log that stopping instances have saved in the reachable archives of other shards.
    fn deposits(&self, _log: u128) -> Result<Vec<Excerpt>, StoreError> {
        Ok(Vec::new())
    }
}

/// One connection to the primary. Each write script is atomic, but a call may consist of several commands. A store
/// never reconnects, so the caller drops it after [`StoreError::Unavailable`].
pub trait Store: Debug + Send {
    /// Queries the server's configuration and state.
    fn server(&mut self) -> Result<Server, StoreError>;
    /// Returns the latest information about the primary from Sentinel or the Redis Cluster.
    fn group(&self) -> Group;
    /// Returns whether the witnesses (Sentinels or Cluster primaries) name this server as the primary, in responses to
    /// requests sent at most `age` ago.
    fn is_confirmed(&mut self, age: Duration) -> bool;
    /// Returns the primary's current replication links, or `None` if the server does not report them.
    fn links(&mut self) -> Result<Option<Links>, StoreError>;
    /// Reads the head: the log's owner, end and other metadata. Returns `None` if there is no log.
    fn look(&mut self) -> Result<Option<Head>, StoreError>;
    /// Raises [`Head::floor`], the last entry that an instance must have in order to take over, to `floor`. Creates the
    /// head (the log's metadata) if it is missing. `segment` is the newest segment that the caller knows.
    fn demand(&mut self, identity: &Identity, segment: u32, floor: LogIndex) -> Result<(), StoreError>;
    /// Raises [`Head::marks`] to `marks`, without a fence. Does nothing unless the head belongs to `log`.
    fn mark(&mut self, log: u128, marks: Marks) -> Result<(), StoreError>;
    /// Takes the lease and begins a term. Fails if the head's `fence`, `beat` or `floor` has changed since `seen` was
    /// read, or if another program holds the lease.
    fn take(
        &mut self,
        seen: &Head,
        fence: Fence,
        holder: &LeaseOwner,
        ttl: Duration,
    ) -> Result<(), StoreError>;
    /// Writes metadata into the head: the log's deployment and partition, the shard's replica count, and the start
    /// position of each recent term.
    fn label(
        &mut self,
        fence: Fence,
        name: LogName,
        replicas: u32,
        starts: &TermStarts,
    ) -> Result<(), StoreError>;
    /// Renews the lease and clears the takeover requirement `Head::floor`. Fails unless the log ends at `end`.
    fn renew(&mut self, fence: Fence, end: LogLocation, ttl: Duration) -> Result<(), StoreError>;
    /// Truncates the log so that it ends at `end`.
    fn truncate(&mut self, fence: Fence, end: LogLocation) -> Result<(), StoreError>;
    /// Releases the lease.
    fn release(&mut self, fence: Fence) -> Result<(), StoreError>;
    /// Appends records, then does [`Store::wait`] in the same round trip.
    fn append(&mut self, fence: Fence, append: Append<'_>, replicas: u32) -> Result<u32, StoreError>;
    /// Sends an append early, and returns whether the reply arrived within `within`. The next call must be
    /// [`Store::append`] with the same arguments, which then only reads the reply.
    fn send_ahead(
        &mut self,
        fence: Fence,
        append: Append<'_>,
        replicas: u32,
        within: Duration,
    ) -> Result<bool, StoreError>;
    /// Waits until `replicas` replicas have acknowledged this connection's writes, or until the timeout. Returns the
    /// number that have acknowledged.
    fn wait(&mut self, replicas: u32, within: Duration) -> Result<u32, StoreError>;
    /// Reads byte ranges of a string. A range that extends past the end of the string returns fewer bytes.
    fn read(&mut self, key: Key, ranges: &[Range<u32>]) -> Result<Vec<Vec<u8>>, StoreError>;
    /// Returns the length of each string, or 0 for a missing string.
    fn lengths(&mut self, keys: &[Key]) -> Result<Vec<u32>, StoreError>;
    /// Stores `bytes` as the Redis string at `key`, and adds `key` to the log's key list.
    fn put(&mut self, fence: Fence, key: Key, bytes: &[u8]) -> Result<(), StoreError>;
    /// Makes an uploaded snapshot current, if all its pieces exist and the log extends at least to the position
    /// `needs`. If `needs` is beyond the last segment, the log continues in the segment of `needs`.
    fn publish(
        &mut self,
        fence: Fence,
        manifest: &[u8],
        pieces: &[Key],
        needs: LogLocation,
    ) -> Result<(), StoreError>;
    /// Returns the keys of all stored segments and snapshot pieces.
    fn keys(&mut self) -> Result<Vec<Key>, StoreError>;
    /// Deletes segments and snapshot pieces. Does nothing unless `manifest` is still the current manifest.
    fn remove(&mut self, fence: Fence, manifest: &[u8], keys: &[Key]) -> Result<(), StoreError>;
    /// Deletes a log's head, lease, manifest, key list, registry and vouchers. The caller removes the segments and
    /// pieces first.
    fn erase(&mut self, fence: Fence) -> Result<(), StoreError>;
    /// Sets lines in the registry of instances, and returns all lines. An empty line removes its instance.
    fn register(&mut self, lines: &[(u64, String)]) -> Result<Vec<(u64, String)>, StoreError>;
}

/// An error from a call to a [`Store`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The fencing token is stale, so nothing was written.
    #[error("another term has begun in Redis")]
    Fenced,
    /// The log or snapshot in Redis does not have the expected length, so nothing was written.
    #[error("Redis lacks data that it had acknowledged")]
    Length,
    /// The primary has the write, but an awaited replica may not. Continuing without that replica requires a new term.
    #[error("a replica of Redis has stopped answering")]
    Unreplicated,
    /// The call failed, but a write may still have been applied. The text describes the problem and a remedy.
    #[error("{0}")]
    Unavailable(String),
}

/// The description of a primary from Sentinel or its Redis Cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// The primary's IP address and port.
    pub primary: String,
    /// Number of replicas, including replicas that are down, or `None` if no Sentinel or node lists them.
    pub replicas: Option<u32>,
    /// The servers that can confirm that the primary has not been replaced.
    pub witnesses: Witnesses,
    /// The log's hash slot, if the slot is being migrated to another node. The primary cannot create keys in the slot
    /// during a migration.
    pub leaving_slot: Option<u16>,
}

/// Counts of the replica connections to a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Links {
    /// Number of open connections, including those of replicas that are silent or still synchronizing.
    pub connected: u32,
    /// Total number of connections that have ever been opened.
    pub opened: u64,
}

/// The servers that can confirm that a primary has not been replaced by a failover.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Witnesses {
    /// No witnesses, as with a standalone server, a proxy, or a Cluster with one shard.
    #[default]
    None,
    /// A single Sentinel whose ACL hides the other Sentinels. This witness may be cut off together with the primary.
    Some,
    /// A majority of the Sentinels or primaries that vote in a failover.
    Majority,
}

/// The deployment and partition that a log belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogName {
    /// The id of the first partition's log.
    pub deployment: u128,
    /// The partition that the log belongs to.
    pub partition: PartitionId,
}

/// The log of a partition other than the first. Its keys have the first partition's prefix, but another hash tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sibling {
    /// The number in the hash tag of the log's keys.
    pub tag: u32,
    /// The log's id.
    pub log: u128,
    /// The log's deployment and partition, or `None` if no owner has recorded them.
    pub name: Option<LogName>,
}

/// A request to append records to the log.
#[derive(Debug, Clone, Copy)]
pub struct Append<'a> {
    /// The position at which the log must end before the append.
    pub end: LogLocation,
    /// The target segment: either the segment of `end`, or the next segment.
    pub segment: u32,
    /// The records.
    pub bytes: &'a [u8],
}

/// The fencing token that every write of an owner must carry. The term alone is not enough, because Redis can lose a
/// term and the same number can then be issued again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Fence {
    /// The term.
    pub term: Term,
    /// A random value that distinguishes terms with the same number.
    pub nonce: u64,
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.term.0, self.nonce)
    }
}

/// The id and secret that are generated once, when a log is created.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// The log's random id.
    pub log: u128,
    /// The secret that authenticates links between the log's instances.
    pub link_secret: Zeroizing<Vec<u8>>,
}

impl Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({:032x})", self.log)
    }
}

/// The instance that owns the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseOwner {
    /// The instance's random id.
    pub instance: u64,
    /// The value of the lease: `<hostname>-<pid>`.
    pub name: String,
    /// The address at which the instance accepts links from other instances.
    pub address: String,
    /// Start of the term by the owner's wall clock, in milliseconds since the Unix epoch. Shown to operators, and used
    /// to recognize an outdated copy of the log.
    pub since_millis: u64,
}

/// The head of a log: its owner, end and other metadata, as read at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Head {
    /// The log's id and link secret.
    pub identity: Identity,
    /// The fencing token of the current term.
    pub fence: Fence,
    /// The instance that began the term, or `None` once that instance has released the lease.
    pub holder: Option<LeaseOwner>,
    /// The value of the lease key, or `None` if the key has expired.
    pub lease: Option<String>,
    /// A heartbeat counter, incremented by each lease renewal.
    pub beat: u64,
    /// Index of the entry that an instance must have reached to take over. An instance raises the floor when Redis
    /// lacks entries that the instance has seen.
    pub floor: LogIndex,
    /// The end of the log.
    pub end: End,
    /// The encoded manifest of the current snapshot. Empty if there is no snapshot.
    pub manifest: Vec<u8>,
    /// Number of replicas that the last owner knew of.
    pub replicas: u32,
    /// The start positions of the most recent terms.
    pub starts: TermStarts,
    /// The marks that decide which instances may join the log.
    pub marks: Marks,
}
