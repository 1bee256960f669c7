//! Opens connections to the primary of a log: directly, through Sentinel, or in a Redis Cluster.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Once};

use parking_lot::Mutex;
use tracing::info;

use crate::client::redis::Redis;
use crate::client::safeguard::DurabilityCheck;
use crate::contract::options::Replicas;
use crate::contract::store::{Connect, Sibling, SiblingConnector, Store, StoreError};
use crate::format::excerpt::Excerpt;
use crate::format::key::Names;
use crate::format::voucher::Vouchers;
use crate::protocol::address::{redirect, slot_of};
use crate::protocol::commands;
use crate::protocol::dialer::Endpoint;
use crate::protocol::resp::{Command, Reply};
use crate::protocol::survey::Survey;
use crate::topology::route::Route;
use crate::topology::tags::Shards;
use crate::topology::watcher::Topology;

/// Number of hash tags to consider for new partitions, as `(base, extra per partition)`. The base is large enough to
/// reach every shard that has at least 1% of the slots.
pub(crate) const CANDIDATES: (usize, usize) = (1_024, 4);

/// Opens connections to the primary of an [`Endpoint`].
#[derive(Debug)]
pub struct Connector {
    pub(crate) topology: Arc<Topology>,
    tag: u32,
    /// The standalone servers to try, most recently used first.
    hosts: Arc<Mutex<Vec<String>>>,
    old_keys: Once,
}

impl Connector {
    /// Creates a connector, and starts a thread that tracks the topology until the connector is dropped.
    pub fn start(endpoint: Endpoint) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            tag: endpoint.tag,
            hosts: Arc::new(Mutex::new(endpoint.hosts.clone())),
            old_keys: Once::new(),
            topology: Topology::start(endpoint)?,
        }))
    }

    /// Returns a connector for another log in the same Redis, identified by its hash tag.
    pub fn for_tag(&self, tag: u32) -> Arc<Self> {
        Arc::new(Self {
            topology: self.topology.clone(),
            tag,
            hosts: self.hosts.clone(),
            old_keys: Once::new(),
        })
    }

    pub(crate) fn names(&self, tag: u32) -> Names {
        Names::new(&self.topology.dialer.endpoint.prefix, tag)
    }

    /// Returns hash tags for new partitions, spread evenly over the shards. Skips tag 0, the tags in `used`, and tags
    /// that already have a log. This call blocks.
    pub fn new_tags(&self, used: &[u32], count: usize) -> Result<Vec<u32>, String> {
        let used: BTreeSet<_> = used.iter().copied().chain([0]).collect();
        let unused = (1..=u32::MAX).filter(|tag| !used.contains(tag));
        let candidates = unused.take(CANDIDATES.0 + CANDIDATES.1 * count);
        let tags: Vec<_> = used.iter().copied().chain(candidates).collect();

        let addresses = self.shards_of(&tags).map_err(|error| error.to_string())?;
        let mut shards = Shards::default();
        for (tag, address) in tags.into_iter().zip(addresses) {
            if let Some(address) = address {
                shards.add(address, tag, used.contains(&tag));
            }
        }

        let is_vacant = |tag: u32| -> Result<bool, StoreError> {
            let mut redis = self.for_tag(tag).open_primary()?;
            Ok(redis.look()?.is_none() && redis.keys()?.is_empty())
        };
        let choose = |_| {
            let tag = shards.choose(is_vacant).map_err(|error| error.to_string())?;
            tag.ok_or_else(|| "Redis serves too few unused hash slots: check it with CLUSTER INFO".to_owned())
        };
        (0..count).map(choose).collect()
    }

    /// Checks that new logs with these tags would meet `store.fsync = always`. Returns the error message for the first
    /// shard that could lose acknowledged writes. This call blocks.
    pub fn find_weak_shard(&self, tags: &[u32], replicas: Replicas) -> Result<Option<String>, StoreError> {
        let mut checked = BTreeSet::new();
        for (tag, address) in tags.iter().zip(self.shards_of(tags)?) {
            if address.is_some_and(|address| !checked.insert(address)) {
                continue;
            }

            let mut redis = self.for_tag(*tag).open_primary()?;
            let server = redis.server()?;
            let check = DurabilityCheck {
                server: &server,
                replicas,
            };
            let found = check.probe(&mut redis)?;
            if let Some(message) = server.eviction_refusal().or_else(|| check.rejection(found, None)) {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Returns the address of each tag's primary, or `None` while the tag's slot is migrating or unassigned.
    ///
    /// The addresses come from one node's redirects, which needs no permission for `CLUSTER` and also works with a
    /// single server or a proxy.
    fn shards_of(&self, tags: &[u32]) -> Result<Vec<Option<String>>, StoreError> {
        let mut redis = self.open_primary()?;

        let remote = redis.route.at_head();
        let exists = |tag: &u32| Command::new("EXISTS").text(self.names(*tag).lease);
        let replies = remote.pipeline(&tags.iter().map(exists).collect::<Vec<_>>())?;

        let shard = |reply: &Reply| match reply.error() {
            Some(_) => redirect("MOVED", &remote.address, reply),
            None => Some(remote.address.clone()),
        };
        Ok(replies.iter().map(shard).collect())
    }

    pub(crate) fn open_primary(&self) -> Result<Redis, StoreError> {
        let entrance = self
            .topology
            .entrance(self.tag, slot_of(&self.names(self.tag).lease))?;
        match (&entrance, &*self.topology.dialer.endpoint.hosts) {
            (Some(address), _) | (None, [address]) => self.open(address),
            (None, _) => self.open_plain(),
        }
    }

    /// Connects to a standalone primary, preferring a primary that has the log. An empty primary is the last choice,
    /// because it may be a new server at an old address.
    fn open_plain(&self) -> Result<Redis, StoreError> {
        let hosts = self.hosts.lock().clone();
        let mut empty = None;
        let mut failures = Vec::new();
        let inspect = |mut redis: Redis| {
            redis.server()?;
            Ok((redis.look()?, redis))
        };

        for host in hosts {
            match self.open(&host).and_then(inspect) {
                Ok((Some(_), redis)) => {
                    self.hosts.lock().sort_by_key(|other| *other != host);
                    return Ok(redis);
                }
                Ok((None, redis)) => empty = empty.or(Some(redis)),
                Err(error) => failures.push(error.to_string()),
            }
        }

        empty.ok_or_else(|| StoreError::Unavailable(failures.join(". Also, ")))
    }

    fn open(&self, address: &str) -> Result<Redis, StoreError> {
        let names = self.names(self.tag);
        let mut route = Route::open(&self.topology, address, &names)?;

        let lacking = route.call(commands::probe(&names))?;
        let lacks_copy = commands::check(route.address(), lacking)?;

        let survey = Survey::new(self.topology.dialer.endpoint.maxmemory_bytes, lacks_copy);
        Ok(Redis::new(route, names, survey))
    }
}

impl Connect for Connector {
    fn connect(&self) -> Result<Box<dyn Store>, StoreError> {
        let mut redis = self.open_primary()?;
        if self.tag == 0 && !self.old_keys.is_completed() {
            let has_old_keys = redis.has_old_keys()?;
            self.old_keys.call_once(|| {
                if has_old_keys {
                    info!("Redis has keys of shared-sqs: they are neither read nor changed, see `holdfast docs shared-sqs`");
                }
            });
        }

        Ok(Box::new(redis))
    }

    fn newest_sibling(&self) -> Result<Option<Sibling>, StoreError> {
        let scan = self.scan()?;
        let newest = scan.found.last().copied();
        match scan.failure {
            Some(failure) if newest.is_none() => Err(failure),
            Some(_) | None => Ok(newest),
        }
    }

    fn sibling_connectors(&self) -> Result<Vec<SiblingConnector>, StoreError> {
        let with_connector = |sibling: Sibling| -> SiblingConnector {
            let connector: Arc<dyn Connect> = self.for_tag(sibling.tag);
            (sibling, connector)
        };
        Ok(self.scan()?.found.into_iter().map(with_connector).collect())
    }

    fn development_mark_command(&self) -> String {
        let database = self.topology.dialer.endpoint.database;
        let head = self.names(self.tag).key("head");
        format!("-n {database} HSET '{head}' purpose development")
    }

    fn recall(&self, vouchers: &Vouchers) -> Result<(), StoreError> {
        self.each_archive(|archive| archive.read_vouchers(vouchers).map(drop))
    }

    fn deposits(&self, log: u128) -> Result<Vec<Excerpt>, StoreError> {
        let mut found = Vec::new();
        self.each_archive(|archive| archive.read_deposit(log).map(|excerpts| found.extend(excerpts)))?;
        Ok(found)
    }
}
