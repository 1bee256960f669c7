//! Nodes compare state hashes, and a node that disagrees with the majority halts.

use std::io::Read;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::{Checkpoint, OsClock, Peers, SeededRandom};
use cluster::{Cluster, ClusterJournal, ElectionSilence, Settings, World};
use journal::{Disk, LocalOptions, RaftSnapshot, ReplayError, RestoreSnapshot};
use link::Security;
use simulator::SimDisk;
use tokio::runtime::{Handle, Runtime};
use types::LogIndex;

use crate::memory::{self, Memory};

struct NoRestore;

impl RestoreSnapshot for NoRestore {
    fn snapshot(&mut self, _: &RaftSnapshot, _: &mut dyn Read) -> Result<(), ReplayError> {
        Err("there is no snapshot".into())
    }
}

pub(crate) fn address(number: u64) -> String {
    format!("node-{number}:7901")
}

/// Creates node `number` (1 to 3) of a three-node cluster.
pub(crate) fn one_of_three(
    number: u64,
    network: &Arc<Memory>,
    runtime: &Handle,
    election_silence: ElectionSilence,
) -> Cluster {
    let settings = Settings {
        listen: address(number),
        advertise: address(number),
        seeds: (1..=3).map(address).collect(),
        security: Security::Insecure,
        election_silence,
        replicate_timeout: Duration::from_secs(5),
        entries_kept: cluster::ENTRIES_KEPT,
        name: String::new(),
        is_dev: false,
        prefers_to_lead: false,
        may_form: true,
    };
    let world = World {
        network: network.clone(),
        random: Arc::new(SeededRandom::new(number)),
        clock: Arc::new(OsClock),
        process: Arc::new(broker::OsProcess),
        runtime: runtime.clone(),
    };

    Cluster::new(settings, world)
}

/// Three nodes that have formed a cluster. No broker applies the committed entries.
struct ThreeNodes {
    runtime: Runtime,
    nodes: Vec<(Cluster, ClusterJournal)>,
}

impl ThreeNodes {
    fn form() -> Self {
        let runtime = memory::runtime();
        let network = Memory::new();
        let open = |number| {
            let cluster = one_of_three(number, &network, runtime.handle(), ElectionSilence::default());
            let disk = Arc::new(SimDisk::new(number));
            let lock = disk.lock().unwrap();
            let (journal, _) = cluster
                .open(disk, lock, LocalOptions::default(), &mut NoRestore)
                .unwrap();
            (cluster, journal)
        };

        let nodes = (1..=3).map(open).collect();
        let three = Self { runtime, nodes };

        three.wait("all hear a leader, and of each other", |three| {
            let has_leader = |(cluster, _): &(Cluster, _)| {
                let view = cluster.started().unwrap().view();
                view.has_quorum && view.members.len() == 3
            };
            three.nodes.iter().all(has_leader) && three.nodes.iter().all(|(cluster, _)| cluster.level(0) > 0)
        });
        three
    }

    fn wait(&self, what: &str, until: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !until(self) {
            assert!(
                began.elapsed() < Duration::from_secs(60),
                "waited in vain: {what}"
            );
            std::thread::park_timeout(Duration::from_millis(5));
        }
    }

    fn compare(&self, node: usize, index: u64, hash: u64) {
        self.nodes[node].0.compare(Checkpoint {
            index: LogIndex(index),
            since: Some(LogIndex(1)),
            hash,
        });
    }

    fn halted(&self) -> Vec<bool> {
        let halted = |(cluster, _): &(Cluster, _)| cluster.halted().is_some();
        self.nodes.iter().map(halted).collect()
    }

    fn has_quorum(&self, node: usize) -> bool {
        self.nodes[node].0.started().unwrap().view().has_quorum
    }

    fn end(self) {
        for (cluster, _) in &self.nodes {
            self.runtime.block_on(cluster.shutdown(Duration::from_secs(1)));
        }
    }
}

#[test]
fn a_node_whose_state_differs_halts_and_the_others_continue() {
    let three = ThreeNodes::form();
    for node in 0..3 {
        three.compare(node, 1_000, 7);
    }

    // The leader is the node that diverges, so the other two must elect a new leader.
    let leads = |node: &usize| {
        let view = three.nodes[*node].0.started().unwrap().view();
        view.leader == Some(view.id)
    };
    let differing = (0..3).find(leads).unwrap();

    for node in 0..3 {
        three.compare(node, 2_000, if node == differing { 9 } else { 8 });
    }

    three.wait("one halts", |three| three.halted().contains(&true));
    assert!(three.halted()[differing]);
    three.wait("the others have a leader", |three| {
        (0..3).all(|node| three.has_quorum(node) == (node != differing))
    });

    assert_eq!(three.halted().iter().filter(|halted| **halted).count(), 1);
    let reason = three.nodes[differing].0.halted().unwrap();
    assert!(reason.contains("2000") && reason.contains("majority"), "{reason}");

    three.end();
}

#[test]
fn all_nodes_halt_if_no_majority_agrees() {
    let three = ThreeNodes::form();
    for node in 0..3 {
        three.compare(node, 1_000, node as u64);
    }

    three.wait("all halt", |three| three.halted().iter().all(|halted| *halted));
    three.wait("nobody serves", |three| {
        (0..3).all(|node| !three.has_quorum(node))
    });

    three.end();
}
