//! The handle of a node: its settings, its Raft and its links, and the tables that its tasks share.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use broker::{Broker, Clock, Process, Random};
use bytes::Bytes;
use link::{Links, Network, NodeId, Request, Security, Target};
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tracing::{debug, warn};

use super::agreement::StateComparer;
use super::conflicts::{Conflict, Conflicts};
use super::counts::{Counts, LinkCounts};
use super::free_space::FreeSpace;
use super::halt::HaltCause;
use super::handovers::Handovers;
use super::levels::Levels;
use super::processes::Processes;
use super::refresh::Refresh;
use super::removals::Removals;
use crate::protocol::messages::NodeAddress;
use crate::raft::log::timings::SyncObserver;
use crate::raft::node::{ElectionSilence, Node};

/// Timeout for a notification to another node. A lost notification is repeated later anyway.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(1);
/// Time without contact after which a node is considered unreachable.
const SILENT_AFTER: Duration = Duration::from_secs(2);

/// The operator's settings for a cluster node.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Address on which to listen for other nodes, as `host:port`.
    pub listen: String,
    /// Address at which other nodes reach this node.
    pub advertise: String,
    /// Addresses of all nodes that first form the cluster, including this node.
    pub seeds: Vec<String>,
    /// The cluster's name, or empty if the cluster has no name.
    pub name: String,
    /// The authentication method between nodes.
    pub security: Security,
    /// Time without a leader after which a node stands for election.
    pub election_silence: ElectionSilence,
    /// Time for a batch to reach a quorum, after which its outcome is reported as unknown.
    pub replicate_timeout: Duration,
    /// Number of entries retained in the log behind a snapshot, for followers that lag slightly.
    pub entries_kept: u64,
    /// Whether the node runs with `--dev`. Such a node joins only a cluster of development nodes, and lets forwarded
    /// requests change the clock.
    pub is_dev: bool,
    /// Whether this node requests leadership while it is healthy and another node is the leader.
    pub prefers_to_lead: bool,
    /// Whether this node may form a new cluster with its seeds. Otherwise it only joins an existing cluster.
    pub may_form: bool,
}

/// A node's external dependencies, other than its disk.
#[derive(Debug, Clone)]
pub struct World {
    /// The network.
    pub network: Arc<dyn Network>,
    /// Random bytes.
    pub random: Arc<dyn Random>,
    /// The clocks.
    pub clock: Arc<dyn Clock>,
    /// The process, which provides the log writer's thread.
    pub process: Arc<dyn Process>,
    /// The runtime for all tasks other than the owner's.
    pub runtime: Handle,
}

/// Handle to a cluster node. Clones share the same node.
#[derive(Debug, Clone)]
pub struct Cluster(pub(crate) Arc<ClusterInner>);

#[derive(Debug)]
pub(crate) struct ClusterInner {
    settings: Settings,
    world: World,
    pub(crate) links: OnceLock<Links>,
    pub(crate) node: OnceLock<Node>,
    pub(crate) broker: OnceLock<Broker>,
    /// Lock that serialises membership changes.
    changes: tokio::sync::Mutex<()>,
    pub(crate) levels: Arc<Levels>,
    pub(crate) counts: Arc<Counts>,
    processes: Mutex<Processes>,
    conflicts: Mutex<Conflicts>,
    /// Member addresses at which an empty node (one that belongs to no cluster) responds.
    empty_nodes: Mutex<BTreeSet<String>>,
    comparing: StateComparer,
    free_space: Mutex<FreeSpace>,
    refresh: Mutex<Refresh>,
    removals: Mutex<Removals>,
    handovers: Mutex<Handovers>,
    /// Cause and description of this node's halt, once halted.
    halted: OnceLock<(HaltCause, String)>,
    pub(crate) sync_observer: OnceLock<Arc<dyn SyncObserver>>,
    /// Whether this node should lead only if no other node can.
    pub(crate) avoids_leading: AtomicBool,
    /// Number of drains that have announced that this node is about to stop.
    pub(crate) announced_stops: AtomicU32,
    pub(crate) vitals: watch::Sender<Bytes>,
    /// Signal that all seeds are new, although this node may not form a cluster.
    pub(crate) declined_forming: Notify,
}

impl Cluster {
    /// Prepares a node, which starts with [`Cluster::open`].
    pub fn new(settings: Settings, world: World) -> Self {
        Self(Arc::new(ClusterInner {
            settings,
            world,
            links: OnceLock::new(),
            node: OnceLock::new(),
            broker: OnceLock::new(),
            changes: tokio::sync::Mutex::new(()),
            levels: Arc::default(),
            counts: Arc::default(),
            processes: Mutex::default(),
            conflicts: Mutex::default(),
            empty_nodes: Mutex::default(),
            comparing: StateComparer::default(),
            free_space: Mutex::default(),
            refresh: Mutex::default(),
            removals: Mutex::default(),
            handovers: Mutex::default(),
            halted: OnceLock::new(),
            sync_observer: OnceLock::new(),
            avoids_leading: AtomicBool::new(false),
            announced_stops: AtomicU32::new(0),
            vitals: watch::Sender::default(),
            declined_forming: Notify::new(),
        }))
    }

    /// Waits until this node finds that all seeds are new, if [`Settings::may_form`] is off.
    pub async fn declined_to_form(&self) {
        self.0.declined_forming.notified().await;
    }

    /// Sets the broker that serves requests forwarded by other nodes.
    pub fn serve(&self, broker: Broker) {
        self.0.broker.get_or_init(|| broker);
    }

    /// Sets the vitals (health data for operators) that this node returns to other nodes. The bytes are opaque to this
    /// crate.
    pub fn set_vitals(&self, vitals: Vec<u8>) {
        self.0.vitals.send_replace(vitals.into());
    }

    /// Returns the Raft node, or `None` before its log is read.
    pub fn started(&self) -> Option<&Node> {
        self.0.node.get()
    }

    /// Returns the address at which other nodes reach this node.
    pub fn address(&self) -> &str {
        &self.0.settings.advertise
    }

    /// Returns whether anything was received from a node within the last two seconds.
    pub fn reaches(&self, node: u64) -> bool {
        let links = self.0.links.get();
        links.is_some_and(|links| reaches(links, node))
    }

    /// Returns whether the operator has allowed unprotected links.
    pub fn is_insecure(&self) -> bool {
        matches!(self.0.settings.security, Security::Insecure)
    }

    /// Returns the cluster's feature level, or 0 before this node knows the level.
    pub fn feature_level(&self) -> u32 {
        self.0.levels.of_cluster()
    }

    /// Returns the highest feature level that a node supports, or `None` if it has not connected since this node started.
    pub fn level_of(&self, node: u64) -> Option<u32> {
        if self.started().is_some_and(|own| own.id() == node) {
            return Some(broker::level_max());
        }
        self.0.levels.of(node)
    }

    /// Returns whether the leader has recently confirmed that this node is no longer a member.
    pub fn is_removed(&self) -> bool {
        self.removals().is_own_confirmed()
    }

    pub(crate) fn last_heard(&self, node: u64) -> Option<Instant> {
        self.0.links.get()?.last_heard(NodeId::new(node)?)
    }

    /// Returns the reason for this node's halt, or `None` if the node has not halted.
    pub fn halted(&self) -> Option<&str> {
        self.0.halted.get().map(|(_, reason)| reason.as_str())
    }

    /// Returns the cause of this node's halt, or `None` if the node has not halted.
    pub fn halt_cause(&self) -> Option<HaltCause> {
        self.0.halted.get().map(|(cause, _)| *cause)
    }

    pub(crate) fn set_halted(&self, cause: HaltCause, reason: String) {
        self.0.halted.get_or_init(|| (cause, reason));
    }

    /// Sets the observer of log syncs. Must be called before [`Cluster::open`].
    pub fn observe_syncs(&self, observer: Arc<dyn SyncObserver>) {
        self.0.sync_observer.get_or_init(|| observer);
    }

    /// Returns the cloned nodes and rival clusters that this node has detected in the last ten seconds. Does not block.
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.conflicts_met().current().cloned().collect()
    }

    pub(crate) fn conflicts_met(&self) -> MutexGuard<'_, Conflicts> {
        self.0.conflicts.lock()
    }

    pub(crate) fn processes(&self) -> MutexGuard<'_, Processes> {
        self.0.processes.lock()
    }

    pub(crate) fn empty_nodes(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.empty_nodes.lock()
    }

    pub(crate) fn comparing(&self) -> &StateComparer {
        &self.0.comparing
    }

    pub(crate) fn free_space(&self) -> MutexGuard<'_, FreeSpace> {
        self.0.free_space.lock()
    }

    pub(crate) fn refresh(&self) -> MutexGuard<'_, Refresh> {
        self.0.refresh.lock()
    }

    pub(crate) fn removals(&self) -> MutexGuard<'_, Removals> {
        self.0.removals.lock()
    }

    pub(crate) fn handovers(&self) -> MutexGuard<'_, Handovers> {
        self.0.handovers.lock()
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.0.world.runtime
    }

    /// Shuts down the links and Raft. Committed entries are kept.
    pub async fn shutdown(&self, within: Duration) {
        if let Some(links) = self.0.links.get() {
            links.shutdown(Instant::now() + within).await;
        }
        if let Some(node) = self.started()
            && let Err(error) = node.shutdown().await
        {
            warn!(%error, "Raft did not shut down cleanly");
        }
    }

    /// Returns the traffic and failure counters of the links.
    pub fn link_counts(&self) -> LinkCounts {
        self.0.counts.read()
    }

    /// Returns the cluster's name, which is empty if none is set.
    pub fn name(&self) -> &str {
        &self.0.settings.name
    }

    pub(crate) fn world(&self) -> &World {
        &self.0.world
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.0.settings
    }

    /// Returns the broker, or `None` before the broker has started.
    pub(crate) fn broker(&self) -> Option<&Broker> {
        self.0.broker.get()
    }

    /// Sends a request to another member in the background, once, and ignores the response.
    pub(crate) fn notify(&self, id: u64, address: String, request: Request) {
        let cluster = self.clone();
        self.runtime().spawn(async move {
            cluster.ask_once(id, &address, request).await;
        });
    }

    /// Sends a request to another member once. Returns whether a successful response arrived.
    pub(crate) async fn ask_once(&self, id: u64, address: &str, request: Request) -> bool {
        let Some(node) = NodeId::new(id) else {
            return false;
        };

        let target = Target::node(node, address.to_string());
        let deadline = Instant::now() + NOTIFY_TIMEOUT;
        let told = self.links().call(&target, request, deadline).await;
        if let Err(error) = &told {
            debug!(%error, node = %node, "a notification to a node failed, and will be repeated");
        }

        told.is_ok()
    }

    /// Returns the Raft node. Panics if the node has not started.
    pub(crate) fn node(&self) -> &Node {
        self.0.node.get().expect("the node is started before its links")
    }

    /// Returns the links. Panics if the links have not started.
    pub(crate) fn links(&self) -> &Links {
        self.0
            .links
            .get()
            .expect("links are started before the node looks for its cluster")
    }

    pub(crate) fn changes(&self) -> &tokio::sync::Mutex<()> {
        &self.0.changes
    }

    /// Returns this node's id and advertised address.
    pub(crate) fn node_address(&self) -> NodeAddress {
        NodeAddress {
            node: self.node().id(),
            address: self.0.settings.advertise.clone(),
        }
    }

    pub(crate) fn random_id(&self) -> [u8; 16] {
        let mut id = [0; 16];
        self.0.world.random.fill(&mut id);
        id
    }
}

/// Returns whether anything was received from a node within [`SILENT_AFTER`].
pub(crate) fn reaches(links: &Links, node: u64) -> bool {
    let heard = NodeId::new(node).and_then(|node| links.last_heard(node));
    heard.is_some_and(|heard| heard.elapsed() < SILENT_AFTER)
}
