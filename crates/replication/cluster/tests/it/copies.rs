//! Clusters that encounter copies of a member's disk, former members and other clusters. No broker applies
//! the committed entries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use broker::{OsClock, OsProcess, SeededRandom, Survivor};
use bytes::Bytes;
use cluster::{
    Cluster, ClusterJournal, Conflict, ElectionSilence, FormerCluster, HaltCause, Kind, LinkFailure, Peers,
    Settings, View, World, recovered_node,
};
use journal::{DiscardingSink, Disk, LocalOptions};
use link::Security;
use simulator::SimDisk;
use tokio::runtime::Runtime;

use crate::memory::{self, Memory};
use crate::route::{Dns, Route};

const PRODUCTION: [&str; 3] = ["a:7901", "b:7901", "c:7901"];

struct Site {
    runtime: Runtime,
    memory: Arc<Memory>,
    starts: AtomicU64,
}

/// The disk and network configuration with which a node starts.
struct Boot {
    disk: SimDisk,
    advertise: &'static str,
    listen: &'static str,
    seeds: &'static [&'static str],
    route: Arc<Route>,
}

struct RunningNode {
    cluster: Cluster,
    boot: Boot,
    _journal: ClusterJournal,
}

impl Site {
    fn new() -> Self {
        Self {
            runtime: memory::runtime(),
            memory: Memory::new(),
            starts: AtomicU64::new(1),
        }
    }

    fn empty(&self, address: &'static str) -> Boot {
        Boot {
            disk: SimDisk::new(1),
            advertise: address,
            listen: address,
            seeds: &PRODUCTION,
            route: Route::new(&self.memory, None),
        }
    }

    /// Returns the configuration of another machine that boots from a copy of a node's disk.
    fn copy(&self, of: &RunningNode, address: &'static str) -> Boot {
        Boot {
            disk: of.boot.disk.fork().kill(),
            ..self.empty(address)
        }
    }

    fn start(&self, boot: Boot) -> RunningNode {
        let settings = Settings {
            listen: boot.listen.to_owned(),
            advertise: boot.advertise.to_owned(),
            seeds: boot.seeds.iter().map(|seed| (*seed).to_owned()).collect(),
            security: Security::Insecure,
            election_silence: ElectionSilence::default(),
            replicate_timeout: Duration::from_secs(5),
            entries_kept: cluster::ENTRIES_KEPT,
            name: String::new(),
            is_dev: false,
            prefers_to_lead: false,
            may_form: true,
        };
        let world = World {
            network: boot.route.clone(),
            random: Arc::new(SeededRandom::new(self.starts.fetch_add(1, Ordering::Relaxed))),
            clock: Arc::new(OsClock),
            process: Arc::new(OsProcess),
            runtime: self.runtime.handle().clone(),
        };
        let cluster = Cluster::new(settings, world);

        let disk = Arc::new(boot.disk.clone());
        let lock = disk.lock().unwrap();
        let opened = cluster.open(disk, lock, LocalOptions::default(), &mut DiscardingSink);

        RunningNode {
            cluster,
            boot,
            _journal: opened.unwrap().0,
        }
    }

    /// Forms a cluster and returns the nodes, with the leader last.
    fn form(&self, seeds: &'static [&'static str]) -> Vec<RunningNode> {
        let start = |address: &&'static str| {
            self.start(Boot {
                seeds,
                ..self.empty(address)
            })
        };
        let mut nodes: Vec<_> = seeds.iter().map(start).collect();
        wait_for_leader(&nodes);
        nodes.sort_by_key(RunningNode::leads);
        nodes
    }

    fn stop(&self, node: RunningNode) -> Boot {
        self.runtime.block_on(node.cluster.shutdown(Duration::ZERO));
        Boot {
            disk: node.boot.disk.kill(),
            ..node.boot
        }
    }

    /// Returns whether a request of `from` reaches the Raft handler of `to`. The request is empty, so a
    /// handler error proves that the request was admitted.
    fn is_let_in(&self, from: &RunningNode, to: &RunningNode) -> bool {
        let id = to.view().id;
        let within = Duration::from_secs(10);
        let address = to.view().members[&id].0.clone();
        let call = Peers::call(&from.cluster, id, &address, Kind::PreVote, Bytes::new(), within);
        let error = self.runtime.block_on(call).unwrap_err();
        error.to_string().contains("the peer failed")
    }
}

impl RunningNode {
    fn view(&self) -> View {
        self.cluster.started().unwrap().view()
    }

    fn leads(&self) -> bool {
        self.view().leader == Some(self.view().id)
    }

    fn cluster_id(&self) -> Option<[u8; 16]> {
        self.cluster.started().unwrap().cluster()
    }

    fn has(&self, is_it: impl Fn(&Conflict) -> bool) -> bool {
        self.cluster.conflicts().iter().any(is_it)
    }

    fn failures(&self) -> Vec<LinkFailure> {
        let links = self.cluster.peer_links().into_iter();
        links.filter_map(|link| link.failure).collect()
    }
}

fn wait(what: &str, until: impl Fn() -> bool) {
    let began = Instant::now();
    while !until() {
        assert!(
            began.elapsed() < Duration::from_secs(60),
            "waited in vain: {what}"
        );
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

fn wait_for_leader(nodes: &[RunningNode]) {
    wait("one of them leads all", || {
        let leader = nodes.iter().find(|node| node.leads()).map(|node| node.view().id);
        let follows = |node: &RunningNode| node.view().leader == leader && node.view().members.len() > 1;
        leader.is_some() && nodes.iter().all(follows)
    });
}

fn refuses_a_copy(conflict: &Conflict) -> bool {
    matches!(conflict, Conflict::CopyRefused { .. })
}

fn is_copy(conflict: &Conflict) -> bool {
    matches!(conflict, Conflict::RefusedAsCopy { .. })
}

fn has_former(conflict: &Conflict) -> bool {
    matches!(conflict, Conflict::TwoClusters { is_superseded, .. } if !is_superseded)
}

fn has_successor(conflict: &Conflict) -> bool {
    matches!(conflict, Conflict::TwoClusters { is_superseded, .. } if *is_superseded)
}

fn recover(boot: Boot) -> Boot {
    let disk: Arc<dyn Disk> = Arc::new(boot.disk.clone());
    let survivor = Survivor::inspect(&disk).unwrap().1.unwrap();
    let former = FormerCluster::from_survivor(&survivor).unwrap().unwrap().id;

    let first = recovered_node(
        survivor.next_index(),
        boot.advertise,
        former,
        &SeededRandom::new(99),
    )
    .unwrap();

    let lock = disk.lock().unwrap();
    survivor
        .convert(disk, lock, &first.snapshot, &first.mark)
        .unwrap();

    Boot {
        disk: boot.disk.kill(),
        ..boot
    }
}

#[test]
fn copies_are_refused_on_both_sides_and_take_no_part_in_a_failover() {
    let site = Site::new();
    let mut nodes = site.form(&PRODUCTION);

    let addresses = ["x:7901", "y:7901", "z:7901"];
    let copies = [0, 1, 2].map(|at| site.start(site.copy(&nodes[at], addresses[at])));

    wait("both sides know", || {
        nodes.iter().all(|node| node.has(refuses_a_copy)) && copies.iter().all(|copy| copy.has(is_copy))
    });
    assert!(!nodes.iter().any(|node| node.has(is_copy)));
    assert!(!site.is_let_in(&copies[0], &nodes[2]));

    let leader_id = nodes[2].view().id;
    let leader = site.stop(nodes.remove(2));
    wait_for_leader(&nodes);
    wait("its copy is not taken for it", || {
        !nodes.iter().any(|node| node.cluster.reaches(leader_id))
    });

    nodes.push(site.start(leader));
    wait_for_leader(&nodes);
    assert!(site.is_let_in(&nodes[2], &nodes[0]));
}

#[test]
fn a_copy_that_starts_while_the_member_is_down_is_refused() {
    let site = Site::new();
    let mut nodes = site.form(&PRODUCTION);
    let copy = site.copy(&nodes[0], "x:7901");
    site.stop(nodes.remove(0));

    let copy = site.start(copy);
    assert!(!site.is_let_in(&copy, &nodes[0]));
    wait("both sides know", || {
        nodes[0].has(refuses_a_copy) && copy.has(is_copy)
    });
}

#[test]
fn a_copy_that_announces_the_members_address_stays_refused_when_the_member_stops() {
    let site = Site::new();
    let mut nodes = site.form(&PRODUCTION);
    let copy = site.start(Boot {
        advertise: nodes[0].boot.advertise,
        ..site.copy(&nodes[0], "x:7901")
    });

    wait("it knows", || copy.has(is_copy) && nodes[1].has(refuses_a_copy));

    site.stop(nodes.remove(0));
    wait("the member is missed", || !nodes[0].failures().is_empty());
    assert!(!site.is_let_in(&copy, &nodes[0]));
}

#[test]
fn a_member_is_accepted_while_unreachable_at_a_new_address_and_under_a_new_name() {
    let site = Site::new();
    let mut nodes = site.form(&PRODUCTION);
    let boot = site.stop(nodes.remove(0));
    let name = boot.advertise;

    wait("it is missed", || {
        nodes.iter().all(|node| !node.failures().is_empty())
    });

    // The member moves to a new endpoint while DNS still points to the old one.
    let moved = site.start(Boot {
        listen: "pod-2:7901",
        ..boot
    });

    wait("it has its log", || moved.view().members.len() == 3);
    assert!(site.is_let_in(&moved, &nodes[0]));

    let boot = site.stop(moved);
    boot.route.set_record(name, &["pod-3:7901"]);
    for node in &nodes {
        node.boot.route.set_record(name, &["pod-3:7901"]);
    }
    nodes.push(site.start(Boot {
        advertise: "alias:7901",
        listen: "pod-3:7901",
        ..boot
    }));

    wait_for_leader(&nodes);
    wait("it is let in", || site.is_let_in(&nodes[2], &nodes[0]));
    assert!(nodes.iter().all(|node| node.cluster.conflicts().is_empty()));
}

#[test]
fn former_members_that_meet_the_recovered_node_halt_instead_of_electing() {
    let site = Site::new();
    let boots = site.form(&PRODUCTION).into_iter().map(|node| site.stop(node));
    let mut boots: Vec<_> = boots.collect();

    let recovered = site.start(recover(boots.remove(2)));
    wait("it leads", || recovered.leads());

    let former: Vec<_> = boots.into_iter().map(|boot| site.start(boot)).collect();
    wait("both halt", || {
        let has_halted = |node: &RunningNode| node.cluster.halt_cause() == Some(HaltCause::Superseded);
        former.iter().all(has_halted)
    });
    assert!(recovered.leads() && recovered.cluster.halted().is_none());
}

#[test]
fn the_former_and_the_recovered_cluster_both_report_the_conflict() {
    let site = Site::new();
    let mut nodes = site.form(&PRODUCTION);

    let recovered = site.start(recover(site.stop(nodes.remove(0))));
    wait("all know", || {
        recovered.has(has_former) && nodes.iter().all(|node| node.has(has_successor))
    });
    wait("its link says so", || {
        nodes[0].failures() == [LinkFailure::OtherCluster]
    });

    // A new node finds both clusters among the seeds, and must join the recovered cluster.
    let fresh = site.start(site.empty("d:7901"));
    wait("it has chosen", || fresh.cluster_id().is_some());
    assert_eq!(fresh.cluster_id(), recovered.cluster_id());
}

#[test]
fn a_stale_name_of_a_seed_leads_no_node_into_another_cluster() {
    let site = Site::new();
    let nodes = site.form(&PRODUCTION);
    let other = site.form(&["x:7901", "y:7901"]);

    // The first seed is a follower whose DNS record is stale and points into the other cluster.
    let seeds: Vec<_> = nodes.iter().map(|node| node.boot.advertise).collect();
    let boot = Boot {
        seeds: seeds.leak(),
        ..site.empty("d:7901")
    };
    boot.route.set_record(boot.seeds[0], &[other[1].boot.listen]);

    let fresh = site.start(boot);
    wait("it has joined", || !fresh.view().members.is_empty());
    assert_eq!(fresh.cluster_id(), nodes[0].cluster_id());
}

#[test]
fn each_link_reports_why_it_is_down() {
    let site = Site::new();
    let mut nodes = site.form(&PRODUCTION);

    let has_round_trips = || {
        nodes[2]
            .cluster
            .peer_links()
            .iter()
            .all(|link| link.round_trip.is_some())
    };
    wait("round trips", has_round_trips);

    let boots = [site.stop(nodes.remove(0)), site.stop(nodes.remove(0))];
    let last = &nodes[0];
    let says = |failure: LinkFailure| {
        wait(&failure.to_string(), || {
            last.failures() == [failure.clone(), failure.clone()]
        });
    };

    says(LinkFailure::NoAnswer);

    last.boot.route.set_dns(Dns::Fails);
    says(LinkFailure::Unresolved);

    wait("it lets nobody join", || !last.leads());
    let _empty = boots.map(|boot| site.start(site.empty(boot.advertise)));
    says(LinkFailure::EmptyNode);
}
