//! One instance: the partitions that it holds, the other instances, and its status reports.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;

use broker::{Broker, BrokerOptions, Clock};
use bytes::Bytes;
use journal_redis::{
    AcceptError, Connector, Mode, Options, Problem, RedisLog, Registration, SalvagedState, Status,
};
use link::Security;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tracing::warn;
use types::{LogIndex, PartitionId, QueueKey};

use crate::local_partition::LocalPartition;
use crate::log_search::LogSearch;
use crate::messages::{VITALS, request};
use crate::observation::Observations;
use crate::others::{OtherInstance, OtherInstances};
use crate::relay_handler::RelayHandler;
use crate::report::{HeldPartition, Report, Summary};

/// Maximum number of state hashes per held partition in a summary (an instance's status report). Small, because a
/// summary is sent several times a second.
const HASHES_IN_SUMMARY: usize = 8;

/// An instance's settings, in addition to the options of its first log.
#[derive(Debug)]
pub struct Settings {
    /// Connector for the first log's Redis, from which the connectors for the other logs are derived.
    pub connector: Arc<Connector>,
    /// Number of standby instances that follow each partition other than the first, in addition to the owner.
    pub standbys: usize,
    /// Redis memory to keep free. `None` reserves a fraction of the total.
    pub reserve_bytes: Option<u64>,
    /// Address on which to listen for other instances. `None` picks a free port on the address from which this instance
    /// reaches Redis.
    pub listen: Option<String>,
    /// Address at which other instances reach this instance. `None` uses the listen address.
    pub advertise: Option<String>,
    /// The authentication method between instances. `None` uses the secret stored in Redis.
    pub security: Option<Security>,
    /// Whether the secret stored in Redis is accepted as the previous secret of `security`.
    pub accepts_stored_secret: bool,
    /// Whether this is a development instance, which accepts data loss automatically and lets its clock be moved.
    pub is_dev: bool,
    /// The clocks.
    pub clock: Arc<dyn Clock>,
    /// The runtime for the links and background tasks.
    pub runtime: Handle,
}

/// Handle to an instance. Clones share the same instance.
#[derive(Clone)]
pub struct Instance(pub(crate) Arc<InstanceInner>);

/// Factory for the broker options of a partition other than the first. The forwarder and the peers are set afterwards.
pub(crate) type PartitionOptions = Box<dyn Fn() -> BrokerOptions + Send + Sync>;

pub(crate) struct InstanceInner {
    pub(crate) settings: Settings,
    /// The options of the first log.
    pub(crate) options: Options,
    pub(crate) first: Arc<LocalPartition>,
    /// The held partitions other than the first. No other code is called while this lock is held.
    pub(crate) further: Mutex<BTreeMap<PartitionId, Arc<LocalPartition>>>,
    /// Lock that is held while this instance takes or releases a partition. Always acquired before `further`.
    pub(crate) partition_threads: Mutex<PartitionThreads>,
    pub(crate) released: Mutex<Totals>,
    pub(crate) own: Mutex<Registration>,
    pub(crate) broker: OnceLock<Broker>,
    pub(crate) partition_options: OnceLock<PartitionOptions>,
    pub(crate) others: OtherInstances,
    pub(crate) orphans: Mutex<LogSearch>,
    pub(crate) observations: Observations,
    /// The plan (assignment of partitions to instances) that this instance follows, encoded for other instances.
    pub(crate) plan: Mutex<Bytes>,
    /// The feature level of the first partition.
    pub(crate) level: AtomicU32,
    pub(crate) halted: OnceLock<String>,
    pub(crate) is_leaving: AtomicBool,
    pub(crate) vitals: Mutex<Bytes>,
    /// Handlers for relayed calls, by request kind.
    pub(crate) relay_handlers: Mutex<BTreeMap<u16, Arc<dyn RelayHandler>>>,
}

#[derive(Debug, Default)]
pub(crate) struct PartitionThreads {
    /// The commit threads of the partitions other than the first, including released partitions whose threads have not
    /// ended yet.
    pub(crate) threads: BTreeMap<PartitionId, JoinHandle<()>>,
    /// Partitions that are loaded temporarily, even if not assigned to this instance, each with the time at which it
    /// may be released.
    pub(crate) visits: BTreeMap<PartitionId, Instant>,
    pub(crate) is_closed: bool,
}

/// Counters of an instance's activity in its logs since startup.
#[derive(Debug, Clone, Default)]
pub struct Totals {
    /// Number of terms that the instance has begun.
    pub terms: u64,
    /// Number of entries that the instance has rewritten to Redis because Redis lacked them.
    pub entries_written_again: u64,
    /// Number of dropped log entries, keyed by the file in which each log last saved its dropped entries (`None` if
    /// there is no file).
    pub entries_dropped: BTreeMap<Option<String>, u64>,
}

impl Totals {
    pub(crate) fn count(&mut self, status: &Status) {
        self.terms += status.terms;
        self.entries_written_again += status.entries_written_again;
        if status.entries_dropped > 0 {
            *self
                .entries_dropped
                .entry(status.dropped_file.clone())
                .or_default() += status.entries_dropped;
        }
    }
}

/// An instance as operators see it.
#[derive(Debug)]
pub struct Member {
    /// The instance's registration in Redis.
    pub registration: Registration,
    /// Whether the instance owns the first log.
    pub is_owner: bool,
    /// Whether the instance could take over the first log: it is serving, reaches Redis, and is not drained.
    pub is_candidate: bool,
    /// The instance's last entry in the first log. `None` if the instance does not respond.
    pub index: Option<LogIndex>,
}

/// The numbers of messages kept and dropped when the loss of a log in Redis was accepted.
#[derive(Debug)]
pub struct AcceptedLoss {
    /// Number of messages kept.
    pub kept: u64,
    /// Number of messages dropped, by queue.
    pub dropped: BTreeMap<QueueKey, u64>,
}

impl fmt::Debug for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Instance")
            .field("id", &self.id())
            .finish_non_exhaustive()
    }
}

impl Instance {
    /// Returns the log of the first partition.
    pub fn log(&self) -> &RedisLog {
        &self.0.first.log
    }

    /// Returns the log of a partition that this instance holds or is loading.
    pub fn log_of(&self, partition: PartitionId) -> Option<RedisLog> {
        self.local_partition(partition).map(|local| local.log.clone())
    }

    /// Returns the status of each log that this instance holds or is loading.
    pub fn logs(&self) -> Vec<(PartitionId, Status)> {
        self.local_partitions()
            .iter()
            .map(|local| (local.partition, local.log.status()))
            .collect()
    }

    /// Returns the counters summed over all logs, including logs that this instance no longer holds.
    pub fn totals(&self) -> Totals {
        // Hold the lock throughout, or a log that is released meanwhile would be counted twice or not at all.
        let released = self.0.released.lock();
        let mut totals = released.clone();
        self.logs().iter().for_each(|(_, status)| totals.count(status));
        totals
    }

    /// Returns the files of dropped entries that an operator has not removed yet, and how many entries were dropped.
    pub fn dropped(&self) -> Vec<(Option<String>, u64)> {
        let is_there = |file: &String| {
            let disk = self.0.options.disk.as_ref()?;
            Some(disk.list().ok()?.iter().any(|name| disk.describe(name) == *file))
        };

        let dropped = self.totals().entries_dropped.into_iter();
        dropped
            .filter(|(file, _)| file.as_ref().and_then(is_there) != Some(false))
            .collect()
    }

    /// Returns the reason for the halt, if this instance has halted because its state differs from the other instances'
    /// state.
    pub fn halted(&self) -> Option<&str> {
        self.0.halted.get().map(String::as_str)
    }

    pub(crate) fn id(&self) -> u64 {
        self.log().instance()
    }

    /// Returns whether this instance should take no partition: the instance is stopping, drained or halted, or lacks
    /// the data keys while another instance can take over. Without such an instance, this instance stays, because a
    /// partition needs an owner to pause its retention.
    pub(crate) fn is_leaving(&self) -> bool {
        let is_candidate =
            |other: &OtherInstance| other.recent().is_some_and(|summary| summary.first.is_candidate);
        let gives_way = self.is_locked() && self.0.others.all().iter().any(is_candidate);
        self.0.is_leaving.load(Ordering::Relaxed) || self.halted().is_some() || gives_way
    }

    fn is_locked(&self) -> bool {
        self.0.broker.get().is_some_and(Broker::lacks_data_keys)
    }

    pub(crate) fn is_partitioned(&self) -> bool {
        self.0.broker.get().is_some_and(Broker::is_partitioned)
    }

    pub(crate) fn local_partition(&self, partition: PartitionId) -> Option<Arc<LocalPartition>> {
        if partition == PartitionId::FIRST {
            Some(self.0.first.clone())
        } else {
            self.0.further.lock().get(&partition).cloned()
        }
    }

    /// Returns all held partitions, starting with the first partition.
    pub(crate) fn local_partitions(&self) -> Vec<Arc<LocalPartition>> {
        let mut locals = vec![self.0.first.clone()];
        locals.extend(self.0.further.lock().values().cloned());
        locals
    }

    /// Returns the broker's handle for a partition. Returns `None` if this instance has not loaded the partition yet.
    pub(crate) fn broker_of(&self, partition: PartitionId) -> Option<Broker> {
        let broker = self.0.broker.get()?;
        if partition == PartitionId::FIRST {
            Some(broker.clone())
        } else {
            broker
                .in_partition(partition)
                .ok()
                .filter(|held| held.status() != broker::Status::Recovering)
        }
    }

    /// Requests the status summary of one other instance, or of all, and synchronizes this instance's state clocks with
    /// the owners' clocks.
    pub(crate) async fn survey(&self, only: Option<u64>) {
        let follow_clocks = |summary: &Summary| {
            for local in self.local_partitions() {
                if let Some((term, at)) = summary.report(local.partition).and_then(|report| report.clock)
                    && term == local.log.status().term
                    && let Some(broker) = self.broker_of(local.partition)
                {
                    broker.follow_time(term, at);
                }
            }
        };

        self.0.others.survey(only, &follow_clocks).await;
    }

    /// Sets the vitals (health data for operators) that this instance returns to other instances. The bytes are opaque
    /// to this crate.
    pub fn set_vitals(&self, vitals: Vec<u8>) {
        *self.0.vitals.lock() = vitals.into();
    }

    /// Requests another instance's vitals (health data for operators). Returns `None` if the instance does not respond,
    /// or runs a version without vitals.
    pub async fn ask_vitals(&self, other: &Registration) -> Option<Bytes> {
        let instance = self.clone();
        let other = other.clone();
        let request = request(PartitionId::FIRST, VITALS, &[]);
        let asked = async move { instance.0.others.ask(&other, request).await };
        self.0.settings.runtime.spawn(asked).await.ok()?
    }

    /// Returns all instances, starting with this instance.
    pub async fn members(&self) -> Vec<Member> {
        self.survey(None).await;
        let member = |registration: Registration, report: Option<&Report>| Member {
            registration,
            is_owner: report.is_some_and(|report| report.clock.is_some()),
            is_candidate: report.is_some_and(|report| report.is_candidate),
            index: report.map(|report| report.index),
        };

        let own = self.0.own.lock().clone();
        let report = self.report(&self.0.first);
        let mut members = vec![member(own, Some(&report))];

        for other in self.0.others.all() {
            members.push(member(
                other.registration.clone(),
                other.fresh().map(|summary| &summary.first),
            ));
        }
        members
    }

    pub(crate) fn report(&self, local: &LocalPartition) -> Report {
        self.holding(local, usize::MAX).report
    }

    /// Returns this instance's status in a partition, including at most `hashes` of the newest state hashes.
    pub(crate) fn holding(&self, local: &LocalPartition, hashes: usize) -> HeldPartition {
        let status = local.log.status();
        let broker = self.broker_of(local.partition);
        let state = if self.halted().is_none() {
            broker.as_ref().map(Broker::status)
        } else {
            None
        };

        let has_lost = matches!(status.problem, Some(Problem::Lost(_)));
        let follows = matches!(state, Some(broker::Status::Serving | broker::Status::Stopping))
            && status.is_up
            && !has_lost;

        let hashes = local
            .hashes
            .lock()
            .iter()
            .rev()
            .take(hashes)
            .map(|(point, hash)| (*point, *hash))
            .collect();

        let report = Report {
            // A halted instance reports index 0, so that no other instance waits for it to rewrite its entries to
            // Redis.
            index: if self.halted().is_some() {
                LogIndex(0)
            } else {
                status.index
            },
            chain: status.chain,
            has_lost,
            is_candidate: state == Some(broker::Status::Serving)
                && status.is_up
                && !self.is_leaving()
                && !self.is_locked(),
            clock: broker
                .as_ref()
                .and_then(Broker::leading_time)
                .filter(|_| status.is_owner)
                .map(|at| (status.term, at)),
            hashes,
        };

        let space = status.server.as_ref().and_then(|server| server.space);
        let reserve = |total| broker::reserve_bytes(self.0.settings.reserve_bytes, total);
        let failure = local.opened.get().and_then(|(_, failure)| failure.clone());

        HeldPartition {
            report,
            term: status.is_owner.then_some(status.term),
            follows,
            is_caught_up: follows && status.problem.is_none() && (status.is_current || status.is_owner),
            redis_bytes: status.log_bytes + status.snapshot_bytes,
            free_bytes: space.map(|space| space.available.saturating_sub(reserve(space.total))),
            problem: failure.unwrap_or_else(|| match &status.problem {
                Some(Problem::Waiting(text) | Problem::Lost(text)) => text.clone(),
                None if !status.is_up && state.is_some() => {
                    "Redis does not answer: check it, and the network".to_owned()
                }
                None => String::new(),
            }),
            shard: status.server.map(|server| server.address).unwrap_or_default(),
        }
    }

    pub(crate) fn summary(&self) -> Summary {
        let locals = self.local_partitions();
        let first = self.report(&self.0.first);
        let held: BTreeMap<_, _> = locals
            .iter()
            .map(|local| (local.partition, self.holding(local, HASHES_IN_SUMMARY)))
            .collect();
        let plan = self.0.plan.lock().clone();

        Summary {
            first,
            is_fit: !self.is_leaving() && held.values().any(|holding| holding.follows),
            is_leaving: self.is_leaving(),
            plan,
            held,
        }
    }

    /// Resumes service after Redis has lost the first log. Returns `None` if the log in Redis was accepted as it is.
    /// Blocks.
    pub fn accept_loss(&self) -> Result<Option<AcceptedLoss>, AcceptError> {
        self.accept_loss_of(PartitionId::FIRST)
    }

    /// Resumes service after Redis has lost the log of a partition that this instance holds, like
    /// [`Instance::accept_loss`].
    pub fn accept_loss_of(&self, partition: PartitionId) -> Result<Option<AcceptedLoss>, AcceptError> {
        let local = self.local_partition(partition).ok_or(AcceptError::NoState)?;
        let broker = self.broker_of(partition).ok_or(AcceptError::NoState)?;

        let mut accepted = None;
        let sources = self.move_sources(partition)?;
        local.log.accept_loss(|read| {
            let broker::Salvage {
                index,
                segments,
                snapshot,
                kept,
                dropped,
            } = broker.salvage(read, &|ids| sources.read(ids))?;
            accepted = Some(AcceptedLoss { kept, dropped });
            Ok(SalvagedState {
                index,
                segments,
                snapshot,
            })
        })?;

        // Begin a new history (so that later backups do not supersede earlier backups), unless salvaging the state has
        // already done so.
        if accepted.is_none() {
            broker.begin_history();
        }

        for (queue, dropped) in accepted.iter().flat_map(|accepted| &accepted.dropped) {
            warn!(%queue, dropped, "dropped messages whose bodies Redis had lost");
        }
        warn!(
            partition = self.is_partitioned().then_some(partition.0),
            kept = accepted.as_ref().map(|accepted| accepted.kept),
            "the loss was accepted"
        );

        local.note();
        // Publish the new voucher (the log's acknowledged position). A successor that found only the old voucher would
        // report the same loss again.
        self.0.settings.runtime.block_on(self.spread_vouchers());
        Ok(accepted)
    }

    /// Returns Redis hash tags for new partitions, chosen so that the shards get equal numbers of partitions. Blocks.
    pub fn new_tags(&self, count: usize) -> Result<Vec<u32>, String> {
        let placement = self.0.broker.get().map(Broker::placement).unwrap_or_default();
        let used: Vec<_> = placement.partitions.values().map(|entry| entry.tag).collect();
        self.0.settings.connector.new_tags(&used, count)
    }

    /// Returns the error message for the first shard of these tags on which a new log would not meet `store.fsync`.
    /// Blocks.
    pub fn find_weak_shard(&self, tags: &[u32]) -> Result<Option<String>, String> {
        if self.0.options.mode != Mode::Durable {
            return Ok(None);
        }

        let connector = &self.0.settings.connector;
        connector
            .find_weak_shard(tags, self.0.options.replicas)
            .map_err(|error| error.to_string())
    }
}
