//! Test harness for Raft nodes that are connected by function calls. Each journal's owner only records events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use types::{LogIndex, Term};

use broker::OsProcess;
use bytes::Bytes;
use cluster::{CallError, CallFuture, ClusterJournal, ElectionSilence, Kind, Node, NodeOptions, Peers, Role};
use journal::{Event, Journal, LocalOptions, ReplayError, ReplicatedLog, RestoreSnapshot, Source, Ticket};
use simulator::SimDisk;
use tokio::runtime::Runtime;

/// The simulated network: the running nodes, and the pairs of nodes that are partitioned.
#[derive(Debug, Default)]
pub(crate) struct Switch {
    pub(crate) nodes: Mutex<BTreeMap<u64, Node>>,
    cut: Mutex<BTreeSet<(u64, u64)>>,
    /// Length of the longest request that each node has received.
    pub(crate) longest_request: Mutex<BTreeMap<u64, usize>>,
    /// Nodes that a leader reported for losing acknowledged entries.
    pub(crate) reverted: Mutex<BTreeSet<u64>>,
    /// Nodes that hold committed entries which the leader lacks.
    pub(crate) contradicted: Mutex<BTreeSet<u64>>,
}

#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) from: u64,
    pub(crate) switch: Arc<Switch>,
}

impl Peers for Port {
    fn reverted(&self, node: u64, _: &str) {
        self.switch.reverted.lock().unwrap().insert(node);
    }

    fn contradicted(&self, _: LogIndex) {
        self.switch.contradicted.lock().unwrap().insert(self.from);
    }

    fn call<'a>(
        &'a self,
        node: u64,
        _: &'a str,
        kind: Kind,
        body: Bytes,
        within: Duration,
    ) -> CallFuture<'a> {
        Box::pin(async move {
            let away = || CallError::NotSent {
                node,
                reason: "cut".to_owned(),
            };
            if self.switch.cut.lock().unwrap().contains(&(self.from, node)) {
                return Err(away());
            }

            let target = self
                .switch
                .nodes
                .lock()
                .unwrap()
                .get(&node)
                .cloned()
                .ok_or_else(away)?;
            {
                let mut lengths = self.switch.longest_request.lock().unwrap();
                let longest = lengths.entry(node).or_default();
                *longest = body.len().max(*longest);
            }

            let lost = |reason: String| CallError::Unknown { node, reason };
            match tokio::time::timeout(within, target.answer(kind, body)).await {
                Ok(answer) => answer.map_err(|error| lost(error.to_string())),
                Err(_) => Err(lost("no answer in time".to_owned())),
            }
        })
    }
}

/// Restore target that always fails, because these tests take no snapshots.
struct NoRestore;

impl RestoreSnapshot for NoRestore {
    fn snapshot(&mut self, _: &journal::RaftSnapshot, _: &mut dyn std::io::Read) -> Result<(), ReplayError> {
        Err("there is no snapshot".into())
    }
}

/// The events that a journal's owner has received.
#[derive(Debug, Default)]
pub(crate) struct OwnerRecord {
    pub(crate) entries: Vec<(u64, Vec<u8>)>,
    pub(crate) outcomes: BTreeMap<u64, &'static str>,
    pub(crate) term: Option<Term>,
}

/// A node, with the journal and the events recorded so far.
pub(crate) struct Member {
    pub(crate) node: Node,
    pub(crate) journal: ClusterJournal,
    pub(crate) seen: OwnerRecord,
    own: BTreeMap<u64, Vec<u8>>,
    woken: Arc<(Mutex<bool>, Condvar)>,
}

impl Member {
    /// Records the journal's pending events.
    pub(crate) fn poll(&mut self) {
        let mut events = Vec::new();
        self.journal.poll(&mut events).unwrap();

        for event in events {
            match event {
                Event::Committed { index, source, .. } => {
                    let bytes = match source {
                        Source::Own(Ticket(ticket)) => {
                            self.seen.outcomes.insert(ticket, "committed");
                            self.own.remove(&ticket).unwrap()
                        }
                        Source::Foreign(bytes) => bytes,
                    };
                    assert!(self.seen.entries.last().is_none_or(|(last, _)| *last < index.0));
                    self.seen.entries.push((index.0, bytes));
                }
                Event::Rejected { ticket } => drop(self.seen.outcomes.insert(ticket.0, "rejected")),
                Event::Unknown { ticket } => drop(self.seen.outcomes.insert(ticket.0, "unknown")),
                Event::TermChanged { term } => self.seen.term = term,
                Event::Copied { .. } => panic!("nothing is copied here"),
                Event::Replaced => panic!("no state is sent here"),
            }
        }
    }

    pub(crate) fn propose(&mut self, bytes: &[u8]) -> Option<u64> {
        let term = self.seen.term?;
        let ticket = self.journal.propose(bytes, term).ok()?;
        self.own.insert(ticket.0, bytes.to_vec());
        Some(ticket.0)
    }

    /// Polls until the condition holds.
    pub(crate) fn wait(&mut self, what: &str, mut until: impl FnMut(&Self) -> bool) {
        let began = std::time::Instant::now();
        loop {
            self.poll();
            if until(self) {
                return;
            }

            assert!(
                began.elapsed() < Duration::from_secs(60),
                "waited in vain: {what}"
            );

            let (woken, called) = &*self.woken;
            let guard = woken.lock().unwrap();
            let limit = Duration::from_millis(100);
            *called
                .wait_timeout_while(guard, limit, |woken| !*woken)
                .unwrap()
                .0 = false;
        }
    }
}

/// A cluster of nodes in one process.
pub(crate) struct Group {
    pub(crate) runtime: Runtime,
    pub(crate) switch: Arc<Switch>,
    pub(crate) members: BTreeMap<u64, Member>,
    disks: BTreeMap<u64, SimDisk>,
}

impl Group {
    /// Forms a cluster of nodes with these ids.
    pub(crate) fn form(ids: &[u64]) -> Self {
        let mut group = Self {
            runtime: crate::memory::runtime(),
            switch: Arc::default(),
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
        };

        for id in ids {
            group.disks.insert(*id, SimDisk::new(*id));
            group.start(*id);
        }

        let members = ids.iter().map(|id| (*id, format!("node-{id}"))).collect();
        let first = group.members[&ids[0]].node.clone();
        group.runtime.block_on(first.form(members)).unwrap();
        group
    }

    /// Starts a node from the node's stored data.
    pub(crate) fn start(&mut self, id: u64) {
        // Simulate a process kill: the written data survives, and the lock is released.
        let disk = self.disks[&id].kill();
        self.disks.insert(id, disk.clone());
        let disk = Arc::new(disk);
        let (log, recovery) = ReplicatedLog::open(disk, LocalOptions::default(), &mut NoRestore).unwrap();

        let options = NodeOptions {
            fresh_id: id,
            election_silence: ElectionSilence::default(),
            replicate_timeout: Duration::from_secs(5),
            entries_kept: cluster::ENTRIES_KEPT,
        };
        let port = Arc::new(Port {
            from: id,
            switch: Arc::clone(&self.switch),
        });
        let (node, mut journal) = Node::start(
            &options,
            log,
            recovery.copies,
            port,
            Arc::new(OsProcess),
            self.runtime.handle(),
        )
        .unwrap();

        let woken: Arc<(Mutex<bool>, Condvar)> = Arc::default();
        let waker = Arc::clone(&woken);
        journal.set_waker(Arc::new(move || {
            *waker.0.lock().unwrap() = true;
            waker.1.notify_one();
        }));

        self.switch.nodes.lock().unwrap().insert(id, node.clone());
        let member = Member {
            node,
            journal,
            seen: OwnerRecord::default(),
            own: BTreeMap::new(),
            woken,
        };
        self.members.insert(id, member);
    }

    /// Returns a copy of a node's disk.
    pub(crate) fn image(&self, id: u64) -> SimDisk {
        self.disks[&id].fork()
    }

    /// Returns the commands in the log of a stopped node.
    pub(crate) fn stored_commands(&self, id: u64) -> Vec<Vec<u8>> {
        let disk = Arc::new(self.disks[&id].kill());
        let (log, _) = ReplicatedLog::open(disk, LocalOptions::default(), &mut NoRestore).unwrap();
        let entries = (1..=log.last_id().index.0).map(|index| log.entry(LogIndex(index)).unwrap().unwrap());
        let commands = entries.filter(|entry| entry.kind == journal::EntryKind::Commands);
        commands.map(|entry| entry.bytes).collect()
    }

    /// Replaces the disk of a stopped node.
    pub(crate) fn set_disk(&mut self, id: u64, disk: SimDisk) {
        self.disks.insert(id, disk);
    }

    /// Stops a node immediately.
    pub(crate) fn stop(&mut self, id: u64) -> OwnerRecord {
        self.switch.nodes.lock().unwrap().remove(&id);
        let member = self.members.remove(&id).unwrap();
        self.runtime.block_on(member.node.shutdown()).unwrap();
        member.seen
    }

    /// Partitions a node from all other nodes, or heals the partition.
    pub(crate) fn isolate(&self, id: u64, is_cut: bool) {
        let mut cut = self.switch.cut.lock().unwrap();
        for other in self.members.keys().filter(|other| **other != id) {
            for pair in [(id, *other), (*other, id)] {
                if is_cut {
                    cut.insert(pair);
                } else {
                    cut.remove(&pair);
                }
            }
        }
    }

    /// Waits for a leader that is not in `but`, and returns the leader's id.
    pub(crate) fn leader(&mut self, but: &[u64]) -> u64 {
        let began = std::time::Instant::now();
        loop {
            for (id, member) in &mut self.members {
                member.poll();
                if !but.contains(id) && member.seen.term.is_some() {
                    assert_eq!(member.node.view().role, Role::Leader);
                    return *id;
                }
            }

            assert!(began.elapsed() < Duration::from_secs(60), "nobody leads");
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }

    pub(crate) fn member(&mut self, id: u64) -> &mut Member {
        self.members.get_mut(&id).unwrap()
    }
}
