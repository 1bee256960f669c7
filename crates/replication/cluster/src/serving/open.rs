//! Starts a node: its log, its Raft, its links, and the tasks that run beside them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use journal::{Disk, JournalError, LocalOptions, Lock, ReplicatedLog, RestoreSnapshot};
use link::{ClusterId, Environment, Identity, Links, NodeId, Options};

use super::handler::ClusterHandler;
use crate::health::{clocks, full_follower, handover, reachability};
use crate::membership::{changes, copies, forming, promotion, removal, unexpected_nodes};
use crate::raft::driver::ClusterJournal;
use crate::raft::node::{Node, NodeError, NodeOptions};
use crate::state::cluster::Cluster;
use crate::state::counts::LinkObserver;

/// Maximum delay before an unreachable node is dialled again.
const RECONNECT_MAX: Duration = Duration::from_millis(250);

/// Error from starting a cluster node.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The node's log cannot be read.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// Raft did not start.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The node cannot listen for connections from other nodes.
    #[error("cannot listen for other nodes on {address}: {source}")]
    Listen {
        /// The listen address.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
}

impl Cluster {
    /// Reads the log, starts Raft and the links, and begins to search for the cluster. Blocks until the log is read, so
    /// it must not be called on a runtime thread.
    pub fn open(
        &self,
        disk: Arc<dyn Disk>,
        lock: Box<dyn Lock>,
        options: LocalOptions,
        restore: &mut dyn RestoreSnapshot,
    ) -> Result<(ClusterJournal, journal::RecoveryReport), OpenError> {
        let (log, recovery) = ReplicatedLog::open_locked(disk, lock, options, restore)?;

        let mut fresh_id = [0; 8];
        self.world().random.fill(&mut fresh_id);
        let node_options = NodeOptions {
            fresh_id: u64::from_le_bytes(fresh_id),
            election_silence: self.settings().election_silence,
            replicate_timeout: self.settings().replicate_timeout,
            entries_kept: self.settings().entries_kept,
        };

        let runtime = &self.world().runtime;
        let (node, journal) = Node::start(
            &node_options,
            log,
            recovery.copies,
            Arc::new(self.clone()),
            Arc::clone(&self.world().process),
            runtime,
        )?;

        let identity = Identity {
            node: NodeId::new(node.id()).unwrap_or(NodeId::MIN),
            cluster: node.cluster().and_then(ClusterId::new),
            advertise: self.settings().advertise.clone(),
            level: broker::level_max(),
        };

        if let Some(observer) = self.0.sync_observer.get() {
            node.observe_syncs(Arc::clone(observer));
        }
        self.0.node.get_or_init(|| node);

        let outside = Environment {
            network: Arc::clone(&self.world().network),
            random: Arc::clone(&self.world().random),
            clock: Arc::clone(&self.world().clock),
            observer: Arc::new(LinkObserver {
                levels: Arc::clone(&self.0.levels),
                counts: Arc::clone(&self.0.counts),
            }),
        };

        let mut link_options = Options::new(&self.settings().listen, self.settings().security.clone());
        // Redial quickly: a restarted node may be needed for a quorum.
        link_options.timing.backoff_max = RECONNECT_MAX;
        let mut process = [0; 8];
        self.world().random.fill(&mut process);
        link_options.process = Some(u64::from_le_bytes(process));

        let links = runtime
            .block_on(Links::start(
                identity,
                link_options,
                outside,
                ClusterHandler(self.clone()),
            ))
            .map_err(|source| OpenError::Listen {
                address: self.settings().listen.clone(),
                source,
            })?;
        self.0.links.get_or_init(|| links);

        self.spawn_tasks();
        Ok((journal, recovery.report))
    }

    fn spawn_tasks(&self) {
        let runtime = self.runtime();
        runtime.spawn(forming::run(self.clone()));
        runtime.spawn(clocks::run(self.clone()));
        runtime.spawn(handover::run(self.clone()));
        runtime.spawn(reachability::run(self.node().clone(), self.links().clone()));
        runtime.spawn(copies::admit_answering(self.clone()));
        runtime.spawn(copies::check_own(self.clone()));
        runtime.spawn(unexpected_nodes::run(self.clone()));
        runtime.spawn(promotion::run(self.clone()));
        runtime.spawn(removal::run(self.clone()));
        runtime.spawn(full_follower::run(self.clone()));
        if self.settings().prefers_to_lead {
            runtime.spawn(changes::seek_leadership(self.clone()));
        }
    }
}
