//! One node's Raft instance, and the operations that the rest of the crate calls on it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use broker::Process;
use bytes::Bytes;
use journal::{ReplicatedLog, StoredCopies};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{ChangeMembers, Config, ServerState, SnapshotPolicy};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout};
use types::LogIndex;

use super::deliveries::Deliveries;
use super::driver::{ClusterJournal, DriverState};
use super::incoming::IncomingState;
use super::leadership::Leadership;
use super::log::store::LogStore;
use super::log::timings::{DiskHealth, SyncObserver};
use super::machine::{Machine, Raft};
use super::network::Network;
use super::peer::Peers;
use super::requests::Requests;
use super::watcher::Watcher;
use crate::protocol::codec::Mark;
use crate::protocol::messages::{BytesAt, Kind};
use crate::protocol::types::{Member, from_journal};

/// Number of entries retained in the log behind a snapshot, for followers that lag slightly.
pub const ENTRIES_KEPT: u64 = 1_024;
/// Maximum number of entries in one append request, whose size in bytes is limited too. A follower syncs once per
/// request, so with a slow disk it catches up only if a request holds more entries than the leader writes during that
/// sync.
const APPEND_ENTRIES_MAX: u64 = 8_192;
/// Maximum lag, in entries, at which a learner is considered caught up. The lag may never reach zero while entries keep
/// arriving.
const NEAR_ENTRIES: u64 = 256;

/// Maximum time that a leader waits for its successor to catch up. Also the base time that the successor then gets to
/// win the election.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
const TRANSFER_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Maximum time that a shutdown waits for queued writes of the log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Range of the randomized election timeout: the time without contact from a leader after which a node stands for
/// election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ElectionSilence {
    /// The shortest election timeout.
    pub low: Duration,
    /// The longest election timeout.
    pub high: Duration,
}

impl Default for ElectionSilence {
    fn default() -> Self {
        Self {
            low: Duration::from_millis(900),
            high: Duration::from_millis(1_200),
        }
    }
}

impl ElectionSilence {
    /// Returns openraft's minimum and maximum election timeouts. openraft starts an election after the maximum timeout
    /// plus a random time between the minimum and the maximum.
    fn timeouts(self) -> (Duration, Duration) {
        let max = self.high / 2;
        (self.low.saturating_sub(max), max)
    }
}

/// Options for starting a [`Node`].
#[derive(Debug, Clone)]
pub struct NodeOptions {
    /// The random id that the node takes if its directory was never used.
    pub fresh_id: u64,
    /// Time without a leader after which the node stands for election.
    pub election_silence: ElectionSilence,
    /// Time for a batch to reach a quorum, after which its outcome is reported as unknown.
    pub replicate_timeout: Duration,
    /// Number of entries retained in the log behind a snapshot, usually [`ENTRIES_KEPT`].
    pub entries_kept: u64,
}

/// Error from an operation on a [`Node`].
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The settings are inconsistent.
    #[error("the settings of the cluster do not fit together: {0}")]
    Settings(String),
    /// The log cannot be used.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Raft rejected the operation, or has stopped.
    #[error("{0}")]
    Raft(String),
}

fn raft_error(error: impl std::fmt::Display) -> NodeError {
    NodeError::Raft(error.to_string())
}

/// A node's Raft role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The node proposes entries.
    Leader,
    /// The node follows a leader, or waits for a leader.
    Follower,
    /// The node is standing for election.
    Candidate,
    /// The node follows a leader, and has no vote.
    Learner,
}

/// A node's own view of its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// This node's id.
    pub id: u64,
    /// This node's role.
    pub role: Role,
    /// This node's current term.
    pub term: u64,
    /// The known leader. A leader names itself only while it has a quorum.
    pub leader: Option<u64>,
    /// Time at which this node learned of the leader, in milliseconds of Unix time. 0 without a leader.
    pub leader_since_millis: u64,
    /// Whether this node is the leader with a quorum, or knows of another leader, which may be unreachable.
    pub has_quorum: bool,
    /// Index of the last entry that this node has applied.
    pub applied: u64,
    /// Index of the last entry purged from this node's log, or 0 if none was purged.
    pub purged: u64,
    /// All nodes with their addresses, and whether each has a vote.
    pub members: BTreeMap<u64, (String, bool)>,
}

/// Handle to one node's Raft instance. Clones share the same node.
#[derive(Clone)]
pub struct Node {
    pub(super) raft: Raft,
    pub(super) store: LogStore,
    leadership: Arc<Leadership>,
    requests: Arc<Requests>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("id", self.raft.node_id())
            .finish_non_exhaustive()
    }
}

impl Node {
    /// Starts a node on an opened log. `copies` are the records of copied-forward message contents that were found when
    /// the log was opened.
    ///
    /// The returned journal is for the owner, which must have loaded the log's snapshot. Blocks until Raft has read the
    /// log, so it must not be called on a runtime thread.
    pub fn start(
        options: &NodeOptions,
        mut log: ReplicatedLog,
        copies: Vec<StoredCopies>,
        peers: Arc<dyn Peers>,
        process: Arc<dyn Process>,
        runtime: &Handle,
    ) -> Result<(Self, ClusterJournal), NodeError> {
        let (min, max) = options.election_silence.timeouts();
        let config = Arc::new(config(min, max, options.entries_kept)?);

        let deliveries = Arc::new(Deliveries::default());
        let leadership = Arc::new(Leadership::default());
        let mark = stored_mark(&mut log, options.fresh_id)?;
        let snapshot = log.snapshot().cloned();
        let snapshot = snapshot.as_ref();
        let id = mark.node;

        let store = LogStore::start(log, mark, process, runtime.clone())?;
        let machine = Machine::new(store.clone(), Arc::clone(&deliveries), id, snapshot)?;
        let network = Network {
            peers: Arc::clone(&peers),
            store: Arc::clone(store.shared()),
        };

        let raft = runtime
            .block_on(Raft::new(id, config, network, store.clone(), machine))
            .map_err(raft_error)?;

        let watcher = Watcher {
            raft: raft.clone(),
            store: store.clone(),
            leadership: Arc::clone(&leadership),
            deliveries: Arc::clone(&deliveries),
            // Followers elect no other leader for the maximum election timeout. The lease is 10% shorter, to allow for
            // clock drift.
            lease: max * 9 / 10,
        };
        runtime.spawn(watcher.run());

        let applied = snapshot.map_or(LogIndex(0), |snapshot| snapshot.id.index);
        let journal = ClusterJournal::new(
            raft.clone(),
            runtime.clone(),
            DriverState {
                log: store.clone(),
                deliveries,
                leadership: Arc::clone(&leadership),
            },
            options.replicate_timeout,
            applied,
            copies,
        );

        let requests = Arc::new(Requests {
            raft: raft.clone(),
            store: store.clone(),
            peers,
            incoming: IncomingState::default(),
            leadership: Arc::clone(&leadership),
            followed_at: Mutex::default(),
        });

        let node = Self {
            raft,
            store,
            leadership,
            requests,
        };
        Ok((node, journal))
    }

    /// Returns the node's id.
    pub fn id(&self) -> u64 {
        *self.raft.node_id()
    }

    /// Returns the id of the node's cluster, or `None` if the node never had a cluster.
    pub fn cluster(&self) -> Option<[u8; 16]> {
        self.store.mark().cluster
    }

    /// Returns the id of the cluster that the node was recovered from.
    pub(crate) fn former(&self) -> Option<[u8; 16]> {
        self.store.mark().former
    }

    /// Stores the node's cluster id durably. Must not be called once the node is a member of another cluster.
    pub async fn adopt(&self, cluster: [u8; 16]) -> Result<(), NodeError> {
        Ok(self.store.set_cluster(cluster).await?)
    }

    /// Handles a Raft request from another node.
    pub async fn answer(&self, kind: Kind, body: Bytes) -> io::Result<Bytes> {
        self.requests.answer(kind, body).await
    }

    /// Forms a new cluster from node ids and their addresses. Must be called once, on one fresh node.
    pub async fn form(&self, members: BTreeMap<u64, String>) -> Result<(), NodeError> {
        let members: BTreeMap<_, _> = members
            .into_iter()
            .map(|(id, address)| (id, Member { address }))
            .collect();
        self.raft.initialize(members).await.map_err(raft_error)
    }

    /// Returns whether this node belongs to a cluster.
    pub async fn is_member(&self) -> Result<bool, NodeError> {
        self.raft.is_initialized().await.map_err(raft_error)
    }

    /// Returns whether a node is in this node's view of the membership.
    pub(crate) fn has_member(&self, id: u64) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).is_some()
    }

    /// Returns the leader's id and address, if the leader is another node. Called for each forwarded request, so it
    /// avoids building a [`View`].
    pub(crate) fn other_leader(&self) -> Option<(u64, String)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let has_ended = metrics.state == ServerState::Shutdown;
        let leader = metrics
            .current_leader
            .filter(|leader| !has_ended && *leader != metrics.id)?;
        let member = metrics.membership_config.membership().get_node(&leader)?;
        Some((leader, member.address.clone()))
    }

    /// Returns the Raft index of the last entry that a node is known to have. Returns 0 if no entry is known, or if
    /// this node is not the leader.
    pub fn replicated_to(&self, id: u64) -> u64 {
        let metrics = self.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let reports = metrics.replication.as_ref();
        let report = reports.and_then(|reports| reports.get(&id).copied().flatten());
        report.map_or(0, |last| last.index)
    }

    /// Adds a learner, and waits until the learner has caught up. Fails unless this node is the leader.
    pub async fn add_learner(&self, id: u64, address: String) -> Result<(), NodeError> {
        let added = self.begin_learner(id, address).await?;
        self.wait_for_learner(id, added).await
    }

    /// Adds a learner without waiting for it, and returns the Raft index of the change.
    pub(crate) async fn begin_learner(&self, id: u64, address: String) -> Result<u64, NodeError> {
        let added = self.raft.add_learner(id, Member { address }, false).await;
        Ok(added.map_err(raft_error)?.log_id.index)
    }

    /// Waits until a learner has the entry at Raft index `added`, and has nearly caught up.
    pub(crate) async fn wait_for_learner(&self, id: u64, added: u64) -> Result<(), NodeError> {
        // Wait here instead of in openraft, whose wait would end at any lag, because `replication_lag_threshold` is
        // unlimited.
        let mut metrics = self.raft.data_metrics();
        loop {
            let is_near = {
                let metrics = metrics.borrow_watched();
                let reports = metrics.replication.as_ref();
                let reports =
                    reports.ok_or_else(|| NodeError::Raft("this node does not lead any more".to_owned()))?;
                let has = reports.get(&id).copied().flatten().map_or(0, |last| last.index);
                let last = metrics.last_log.map_or(0, |last| last.index);
                has >= added.max(last.saturating_sub(NEAR_ENTRIES))
            };

            if is_near {
                return Ok(());
            }
            metrics.changed().await.map_err(raft_error)?;
        }
    }

    /// Makes exactly these nodes the voters. Former voters leave the cluster. Fails unless this node is the leader.
    pub async fn set_voters(&self, voters: BTreeSet<u64>) -> Result<(), NodeError> {
        let changed = self.raft.change_membership(voters, false).await;
        changed.map(|_| ()).map_err(raft_error)
    }

    /// Removes learners from the cluster. Fails unless this node is the leader.
    pub async fn remove_learners(&self, learners: BTreeSet<u64>) -> Result<(), NodeError> {
        let change = ChangeMembers::RemoveNodes(learners);
        let changed = self.raft.change_membership(change, false).await;
        changed.map(|_| ()).map_err(raft_error)
    }

    /// Hands leadership over. From here on this node proposes nothing more in this term.
    pub async fn transfer(&self, to: u64) -> Result<(), NodeError> {
        self.leadership.step_down();

        // Wait for the successor to catch up first. The successor rejects the transfer if it does not store all entries
        // promptly, which could happen on a slow disk.
        let last = self.raft.data_metrics().borrow_watched().last_log;
        let until = Instant::now() + TRANSFER_TIMEOUT;
        while self.replicated_to(to) < last.map_or(0, |last| last.index) && Instant::now() < until {
            sleep_until(Instant::now() + TRANSFER_POLL_INTERVAL).await;
        }

        // Back off, or this node would stand against its successor, which still has to store its vote.
        self.store
            .shared()
            .election()
            .begin(TRANSFER_TIMEOUT + 3 * self.latency_of(to));
        self.raft.trigger().transfer_leader(to).await.map_err(raft_error)
    }

    /// Gives up the current term, if this node is the leader.
    pub(crate) fn step_down(&self) {
        self.leadership.step_down();
    }

    /// Returns this node's view.
    pub fn view(&self) -> View {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();

        let role = match metrics.state {
            ServerState::Leader => Role::Leader,
            ServerState::Candidate => Role::Candidate,
            ServerState::Learner => Role::Learner,
            ServerState::Follower | ServerState::Shutdown => Role::Follower,
        };

        let leads = self.leadership.term(Instant::now()).is_some();
        let has_ended = metrics.state == ServerState::Shutdown;
        let leader = metrics
            .current_leader
            .filter(|leader| !has_ended && (*leader != metrics.id || leads));

        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        View {
            id: metrics.id,
            role,
            term: metrics.current_term,
            leader,
            leader_since_millis: self.leadership.leader_since_millis(),
            has_quorum: leader.is_some(),
            applied: metrics.last_applied.map_or(0, |id| id.index),
            purged: metrics.purged.map_or(0, |id| id.index),
            members: membership
                .nodes()
                .map(|(id, member)| (*id, (member.address.clone(), voters.contains(id))))
                .collect(),
        }
    }

    /// Returns whether replication is stalled: this node is the leader, and a quorum responds but stores no entries.
    pub fn is_stalled(&self) -> bool {
        self.leadership
            .is_stalled(Instant::now(), || self.slowest_voter())
    }

    /// Returns the disk timings from the log writer. Does not wait for the disk.
    pub fn disk(&self) -> DiskHealth {
        self.store.shared().timings().disk()
    }

    /// Writes to the log and syncs it. Returns false if the disk is full.
    pub(crate) async fn probe_disk(&self) -> bool {
        self.store.probe().await
    }

    /// Returns the Raft index of this node's last entry, and the disk space that the node would have without its data.
    pub(crate) async fn capacity(&self) -> Option<BytesAt> {
        let store = Arc::clone(self.store.shared());
        let measure = move || {
            let log = store.log();
            Some(BytesAt {
                index: from_journal(log.last_id()).map_or(0, |last| last.index),
                bytes: log.usable_space()?.when_empty,
            })
        };
        self.aside(measure).await
    }

    /// Runs `work` on a thread that may block.
    pub(crate) async fn aside<T: Send + 'static>(&self, work: impl Fn() -> T + Clone + Send + 'static) -> T {
        self.store.shared().aside(work).await
    }

    /// Returns whether this node is the leader, or has recently accepted a request from a leader.
    pub(crate) fn hears_leader(&self) -> bool {
        self.requests.has_leader()
    }

    pub(crate) fn observe_syncs(&self, observer: Arc<dyn SyncObserver>) {
        self.store.shared().timings().observe_syncs(observer);
    }

    /// Returns the time that another node takes to store data from this node, or zero if nothing was sent.
    pub(crate) fn latency_of(&self, id: u64) -> Duration {
        self.store.shared().timings().latency_of(id)
    }

    /// Returns the typical time that the slowest voter takes to store data.
    pub(crate) fn slowest_voter(&self) -> Duration {
        let membership = self
            .raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .clone();
        self.store.shared().timings().slowest(membership.voter_ids())
    }

    /// Returns the index of the last entry that this node has persisted as committed, or 0 if there is none.
    pub fn stored_as_committed(&self) -> u64 {
        self.store.mark().committed.last.map_or(0, |last| last.index)
    }

    /// Records that a message content on this node could not be read.
    pub(crate) fn damaged(&self) {
        self.store.shared().outgoings().damaged();
    }

    /// Returns whether a message content could not be read since the last call.
    pub(crate) fn take_damaged(&self) -> bool {
        self.store.shared().outgoings().take_damaged()
    }

    /// Shuts Raft down, and waits briefly until the log is no longer written. The log is kept.
    pub async fn shutdown(&self) -> Result<(), NodeError> {
        self.raft.shutdown().await.map_err(raft_error)?;

        // An unfinished write was never acknowledged, so a full or stalled disk need not delay the stop any longer.
        drop(timeout(CLOSE_TIMEOUT, self.store.close()).await);
        Ok(())
    }
}

/// Returns a log's mark (persistent Raft metadata), first writing an initial mark if the log was never used.
fn stored_mark(log: &mut ReplicatedLog, fresh_id: u64) -> io::Result<Mark> {
    if let Some(mark) = Mark::decode(log.mark())? {
        return Ok(mark);
    }

    let mark = Mark {
        node: fresh_id.max(1),
        ..Mark::default()
    };

    log.set_mark(&mark.encode())
        .and_then(|()| log.sync())
        .map_err(io::Error::other)?;
    Ok(mark)
}

fn config(min: Duration, max: Duration, entries_kept: u64) -> Result<Config, NodeError> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: "holdfast".to_owned(),
        heartbeat_interval: millis(min / 3),
        election_timeout_min: millis(min),
        election_timeout_max: millis(max),
        enable_pre_vote: Some(true),
        // The owner makes snapshots, based on the size of the log.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: entries_kept,
        max_payload_entries: APPEND_ENTRIES_MAX,
        // Only a blocking `add_learner` uses this threshold, and Holdfast adds learners without blocking.
        replication_lag_threshold: u64::MAX,
        install_snapshot_timeout: 600_000,
        // Followers write in parallel with the leader. Each entry is already a batch.
        broadcast_submitted_on_append: Some(true),
        // After a restart, the commit position is unknown until a quorum confirms it, so a former leader must win a new
        // term.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    config
        .validate()
        .map_err(|error| NodeError::Settings(error.to_string()))
}
