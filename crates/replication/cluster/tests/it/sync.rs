//! State transfer to a node that is far behind, over an unreliable connection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use broker::{
    Fullness, HeldContent, OsProcess, RecoveredPartition, SnapshotRestorer, StoredContent, recover,
    write_snapshot,
};
use bytes::Bytes;
use cluster::{CallError, CallFuture, ClusterJournal, ElectionSilence, Kind, Node, NodeOptions, Peers};
use journal::{Event, Journal, LocalOptions, ReplicatedLog, Source};
use queue_core::{Command, EnqueueEntry, EntryEncoder};
use simulator::SimDisk;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{Notify, Semaphore};
use types::{LogIndex, MessageId, QueueKey, Slot, TenantId, Term, Timestamp, WallTime};

/// The message of a state transfer call that is lost, if any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Request,
    Answer,
    None,
}

/// The connection from one node to the other, with injected faults and counters.
#[derive(Default)]
struct Way {
    other: Mutex<Option<Node>>,
    /// Losses for the next state transfer requests, in reverse order. Nothing is lost once the list is empty.
    losses: Mutex<Vec<Loss>>,
    /// Number of state transfer requests, including `SyncBegin`.
    parts: AtomicUsize,
    /// Number of `SyncBegin` requests.
    begins: AtomicUsize,
    /// Number of the state transfer request that blocks until `may_go` is notified.
    held: Mutex<Option<usize>>,
    may_go: Notify,
    /// Whether the peer is reported as silent.
    is_silent: AtomicBool,
    /// Number of calls to `is_heard`.
    looks: AtomicUsize,
    /// Whether the local node holds a committed entry that the leader lacks.
    contradicted: AtomicBool,
    /// If set, each append of more than 1 KiB consumes one permit.
    slow: Mutex<Option<Arc<Semaphore>>>,
}

impl std::fmt::Debug for Way {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Way")
    }
}

#[derive(Debug, Clone)]
struct Port(Arc<Way>);

impl Peers for Port {
    fn contradicted(&self, _: types::LogIndex) {
        self.0.contradicted.store(true, Ordering::Relaxed);
    }

    fn is_heard(&self, _: u64) -> bool {
        self.0.looks.fetch_add(1, Ordering::Relaxed);
        !self.0.is_silent.load(Ordering::Relaxed)
    }

    fn reverted(&self, node: u64, _: &str) {
        panic!("node {node} has lost nothing");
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
            let lost = |reason: &str| CallError::Unknown {
                node,
                reason: reason.to_owned(),
            };
            let other = self.0.other.lock().unwrap().clone();
            let other = other.ok_or_else(|| lost("nobody is there"))?;

            let slow = self.0.slow.lock().unwrap().clone();
            if let Some(slow) = slow.filter(|_| kind == Kind::Append && body.len() > 1_024) {
                slow.acquire().await.unwrap().forget();
            }

            let mut loss = Loss::None;
            if matches!(kind, Kind::SyncBegin | Kind::SyncPart) {
                let begins = usize::from(kind == Kind::SyncBegin);
                self.0.begins.fetch_add(begins, Ordering::Relaxed);
                let number = self.0.parts.fetch_add(1, Ordering::Relaxed);
                loss = self.0.losses.lock().unwrap().pop().unwrap_or(Loss::None);
                let is_held = *self.0.held.lock().unwrap() == Some(number);
                if is_held {
                    self.0.may_go.notified().await;
                }
            }

            if loss == Loss::Request {
                return Err(lost("the request was lost"));
            }

            let answer = tokio::time::timeout(within, other.answer(kind, body)).await;
            match answer {
                _ if loss == Loss::Answer => Err(lost("the answer was lost")),
                Ok(answer) => answer.map_err(|error| lost(&error.to_string())),
                Err(_) => Err(lost("no answer in time")),
            }
        })
    }
}

/// A node with a minimal owner that only applies the journal's events.
struct Owner {
    node: Node,
    journal: ClusterJournal,
    disk: SimDisk,
    state: RecoveredPartition,
    term: Option<Term>,
    own: BTreeMap<u64, Vec<u8>>,
    replaced: usize,
}

fn local() -> LocalOptions {
    LocalOptions {
        segment_bytes: 256 << 10,
        first_segment_bytes: 64 << 10,
        ..LocalOptions::default()
    }
}

impl Owner {
    fn start(id: u64, disk: SimDisk, way: &Arc<Way>, runtime: &Handle) -> Self {
        let mut state = recover();
        let (log, recovery) =
            ReplicatedLog::open(Arc::new(disk.clone()), local(), &mut SnapshotRestorer(&mut state)).unwrap();

        let options = NodeOptions {
            fresh_id: id,
            election_silence: ElectionSilence::default(),
            replicate_timeout: Duration::from_secs(60),
            entries_kept: 0,
        };
        let port = Arc::new(Port(Arc::clone(way)));
        let process = Arc::new(OsProcess);
        let (node, journal) = Node::start(&options, log, recovery.copies, port, process, runtime).unwrap();

        Self {
            node,
            journal,
            disk,
            state,
            term: None,
            own: BTreeMap::new(),
            replaced: 0,
        }
    }

    fn poll(&mut self) {
        let mut events = Vec::new();
        self.journal.poll(&mut events).unwrap();

        for event in events {
            match event {
                Event::Committed {
                    index, source, place, ..
                } => {
                    let bytes = match source {
                        Source::Own(ticket) => self.own.remove(&ticket.0).unwrap(),
                        Source::Foreign(bytes) => bytes,
                    };
                    self.state.apply(index, &bytes, place).unwrap();
                }
                Event::Rejected { .. } | Event::Unknown { .. } => panic!("nothing fails"),
                Event::TermChanged { term } => self.term = term,
                Event::Copied { copies, place } => {
                    journal::Replay::copies(&mut self.state, &copies, place).unwrap();
                }
                Event::Replaced => {
                    self.state = recover();
                    self.journal.replay(&mut self.state).unwrap();
                    self.replaced += 1;
                }
            }
        }
    }

    fn wait(&mut self, what: &str, mut until: impl FnMut(&Self) -> bool) {
        let began = Instant::now();
        loop {
            self.poll();
            if until(self) {
                return;
            }

            assert!(
                began.elapsed() < Duration::from_secs(60),
                "waited in vain: {what}"
            );
            std::thread::park_timeout(Duration::from_millis(2));
        }
    }

    fn propose(&mut self, commands: &[Command]) {
        let mut entry = Vec::new();
        let mut encoder =
            EntryEncoder::begin(&mut entry, Timestamp::from_millis(1), WallTime::from_millis(1));
        commands.iter().for_each(|command| encoder.push(command));
        encoder.finish();

        self.wait("this node leads", |owner| owner.term.is_some());
        let ticket = self.journal.propose(&entry, self.term.unwrap()).unwrap();
        self.own.insert(ticket.0, entry);
        self.wait("it is committed", |owner| owner.own.is_empty());
    }

    fn send(&mut self, contents: impl Iterator<Item = Vec<u8>>) {
        let queue = self.state.partition.queue_id(&key()).unwrap();
        let entries = contents.map(|content| EnqueueEntry {
            message_id: MessageId::from_random([7; 16]),
            size_bytes: 1,
            content: content.into(),
            delay_seconds: None,
            group: None,
            deduplication: None,
            job: None,
        });
        let entries = entries.collect();
        self.propose(&[Command::Enqueue { queue, entries }]);
    }

    /// Takes a snapshot of the applied state, which allows Raft to purge the earlier log.
    fn snapshot(&mut self) {
        let state = self.state.partition.snapshot();
        let contents = self.state.contents.snapshot();
        let segments: BTreeSet<u32> = self.stored().map(|(_, stored)| stored.place.segment).collect();
        let segments: Vec<u32> = segments.into_iter().collect();

        let mut bytes = Vec::new();
        write_snapshot(self.state.last_wall, &state, &contents, &mut bytes).unwrap();

        let mut sink = self.journal.begin_snapshot(self.state.index, &segments).unwrap();
        sink.write(&bytes).unwrap();
        let receipt = sink.finish().unwrap();
        self.journal.complete_snapshot(receipt).unwrap();
    }

    /// Takes a snapshot, and waits until the earlier log is purged.
    fn purge(&mut self) {
        self.snapshot();
        // Raft indexes start at 0.
        let last = self.state.index.0 - 1;
        self.wait("the log is purged", |owner| owner.node.view().purged >= last);
    }

    /// Returns the disk location of every message's content.
    fn stored(&self) -> impl Iterator<Item = (Slot, StoredContent)> {
        let slots = (0..self.state.partition.slots()).map(|slot| Slot(slot as u32));
        slots.filter_map(|slot| {
            let bytes = self.state.partition.content_bytes(slot)?;
            match self.state.contents.get(slot, bytes) {
                HeldContent::Disk(stored) => Some((slot, stored)),
                HeldContent::Memory(_) | HeldContent::Nowhere => panic!("{slot:?} does not lie on the disk"),
            }
        })
    }

    /// Returns the contents of all messages.
    fn contents(&self) -> Vec<Vec<u8>> {
        let read = |(slot, stored): (Slot, StoredContent)| {
            let file = self.journal.segment(stored.place.segment);
            let file = file.unwrap_or_else(|| panic!("the segment of {slot:?} has gone"));
            let mut content = vec![0; stored.bytes as usize];
            let read = file
                .read_at(&mut content, u64::from(stored.place.offset))
                .unwrap();

            assert!(
                read == content.len() && stored.fits(&content),
                "{slot:?} is damaged"
            );
            content
        };
        self.stored().map(read).collect()
    }

    fn end(self, runtime: &Runtime) -> SimDisk {
        runtime.block_on(self.node.shutdown()).unwrap();
        drop(self.journal);
        self.disk
    }
}

fn key() -> QueueKey {
    QueueKey {
        tenant: TenantId::DEV,
        name: "q".parse().unwrap(),
    }
}

/// Returns a content that is unique to message `number`.
fn content(number: u32, bytes: usize) -> Vec<u8> {
    let seed = number.to_le_bytes();
    (0..bytes).map(|at| seed[at % 4] ^ (at as u8)).collect()
}

struct Pair {
    runtime: Runtime,
    /// The connection from `first` to `second`, and the reverse connection.
    ways: [Arc<Way>; 2],
    first: Owner,
    second: Owner,
}

impl Pair {
    /// Creates a one-node cluster that holds `messages` messages, and an empty second node.
    fn new(messages: u32, bytes: usize) -> Self {
        let runtime = crate::memory::runtime();
        let ways = [Arc::<Way>::default(), Arc::default()];
        let mut first = Owner::start(1, SimDisk::new(1), &ways[0], runtime.handle());
        let second = Owner::start(2, SimDisk::new(2), &ways[1], runtime.handle());

        let members = BTreeMap::from([(1, "first".to_owned())]);
        runtime.block_on(first.node.form(members)).unwrap();

        first.propose(&[Command::CreateQueue {
            key: key(),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        }]);
        for from in (0..messages).step_by(10) {
            first.send((from..messages.min(from + 10)).map(|number| content(number, bytes)));
        }

        *ways[0].other.lock().unwrap() = Some(second.node.clone());
        *ways[1].other.lock().unwrap() = Some(first.node.clone());
        Self {
            runtime,
            ways,
            first,
            second,
        }
    }

    /// Creates a pair like [`Self::new`] and purges the log, so that the second node needs a state transfer.
    fn purged(messages: u32, bytes: usize) -> Self {
        let mut pair = Self::new(messages, bytes);
        pair.first.purge();
        pair
    }

    /// Adds the second node as a learner, runs `meanwhile` on the first node, and waits until the learner has
    /// caught up.
    fn join(&mut self, meanwhile: impl FnOnce(&mut Owner)) {
        let node = self.first.node.clone();
        let adding = self
            .runtime
            .spawn(async move { node.add_learner(2, "second".to_owned()).await });

        meanwhile(&mut self.first);
        let began = Instant::now();
        while !adding.is_finished() {
            self.first.poll();
            self.second.poll();
            assert!(began.elapsed() < Duration::from_secs(60), "it never caught up");
            std::thread::park_timeout(Duration::from_millis(2));
        }

        self.runtime.block_on(adding).unwrap().unwrap();
        let last = self.first.state.index;
        self.second
            .wait("it has everything", |owner| owner.state.index >= last);
    }

    fn check(&mut self) {
        assert_eq!(self.second.replaced, 1);
        assert_eq!(
            self.second.state.partition.state_hash(),
            self.first.state.partition.state_hash()
        );
        assert!(self.second.contents() == self.first.contents());
    }

    fn parts(&self) -> usize {
        self.ways[0].parts.load(Ordering::Relaxed)
    }
}

#[test]
fn the_whole_state_is_transferred_and_survives_a_restart() {
    let mut pair = Pair::purged(300, 20_000);

    pair.join(|_| ());
    pair.check();

    let contents = pair.first.contents();
    pair.second.state = recover();
    let Pair {
        runtime,
        ways,
        second,
        first,
    } = pair;

    let disk = second.end(&runtime);
    // Cut the power too: the transferred state must have been synced before the state was installed.
    let second = Owner::start(2, disk.crash(5), &ways[1], runtime.handle());
    assert!(second.contents() == contents);
    second.end(&runtime);
    first.end(&runtime);
}

#[test]
fn a_broken_transfer_resumes_at_the_lost_part() {
    let mut pair = Pair::purged(300, 20_000);
    pair.join(|_| ());
    let whole = pair.parts();
    assert!(whole >= 8, "the state has {whole} parts");

    for loss in [Loss::Request, Loss::Answer] {
        for lost in 1..whole {
            let mut pair = Pair::purged(300, 20_000);
            let mut losses = vec![Loss::None; lost];
            losses.insert(0, loss);
            *pair.ways[0].losses.lock().unwrap() = losses;

            pair.join(|_| ());
            pair.check();

            // The retry repeats `SyncBegin`, and also the part if the request was lost.
            let again = if loss == Loss::Request { 2 } else { 1 };
            assert_eq!(pair.parts(), whole + again, "{loss:?} of part {lost}");
        }
    }
}

#[test]
fn entries_after_a_state_are_kept_during_its_transfer_if_the_disk_has_space() {
    let margin = broker::Margin { left: 0, reserve: 0 };
    let tight = |spare_bytes| Fullness::Tight { spare_bytes, margin };

    for (fullness, stay) in [
        (Fullness::Roomy, true),
        (tight(1 << 20), true),
        (tight(1_000), false),
    ] {
        let mut pair = Pair::purged(100, 20_000);
        let way = Arc::clone(&pair.ways[0]);
        let runtime = pair.runtime.handle().clone();
        *way.held.lock().unwrap() = Some(2);

        pair.join(|first| {
            first.wait("contents are on their way", |_| {
                way.parts.load(Ordering::Relaxed) > 2
            });

            let purged = first.node.view().purged;
            // If every snapshot purged the log, the learner would never catch up.
            for number in 1_000..1_010 {
                first.send([content(number, 100)].into_iter());
                first.snapshot();
                first.node.trim(0, fullness, &runtime);
            }

            // Commit more entries, to be sure that Raft has processed the last snapshot.
            for number in 2_000..2_010 {
                first.send([content(number, 100)].into_iter());
            }
            first.wait("the log is purged", |owner| {
                stay || owner.node.view().purged > purged
            });

            way.may_go.notify_one();
        });

        assert!(pair.second.contents() == pair.first.contents());
        assert_eq!(way.begins.load(Ordering::Relaxed) == 1, stay, "{fullness:?}");
    }
}

#[test]
fn no_entries_are_kept_for_a_silent_node() {
    let mut pair = Pair::purged(10, 20_000);
    let way = Arc::clone(&pair.ways[0]);
    way.is_silent.store(true, Ordering::Relaxed);

    pair.join(|first| {
        first.wait("it tried to send the state", |_| {
            way.looks.load(Ordering::Relaxed) > 0
        });

        first.send([content(1_000, 100)].into_iter());
        first.purge();
        assert_eq!(way.begins.load(Ordering::Relaxed), 0);

        way.is_silent.store(false, Ordering::Relaxed);
    });

    pair.check();
}

#[test]
fn a_tight_disk_keeps_no_entries_for_a_slow_node() {
    let mut pair = Pair::new(1, 100);
    pair.join(|_| ());

    let slow = Arc::new(Semaphore::new(0));
    *pair.ways[0].slow.lock().unwrap() = Some(Arc::clone(&slow));
    for number in 1_000..1_040 {
        pair.first.send([content(number, 500_000)].into_iter());
    }

    pair.first.snapshot();
    let last = pair.first.state.index.0 - 1;
    // The backlog needs at least five appends, and only three are permitted.
    for number in 2_000..2_030 {
        pair.first.node.trim(0, Fullness::Short, pair.runtime.handle());
        pair.first.send([content(number, 100)].into_iter());
        slow.add_permits(usize::from(number % 10 == 9));
    }

    pair.first
        .wait("the log is purged", |owner| owner.node.view().purged >= last);

    slow.add_permits(100);
    pair.join(|_| ());
    pair.check();
}

#[test]
fn a_tight_disk_ends_a_transfer_that_keeps_segments_of_deleted_messages() {
    let mut pair = Pair::purged(300, 20_000);
    let way = Arc::clone(&pair.ways[0]);
    *way.held.lock().unwrap() = Some(2);
    let runtime = pair.runtime.handle().clone();

    pair.join(|first| {
        first.wait("contents are on their way", |_| {
            way.parts.load(Ordering::Relaxed) > 2
        });

        let queue = first.state.partition.queue_id(&key()).unwrap();
        first.propose(&[Command::PurgeQueue {
            queue,
            purge_wait_seconds: 0,
        }]);
        while first.state.partition.has_garbage() {
            first.propose(&[Command::Tick]);
        }

        first.snapshot();
        first.node.trim(0, Fullness::Short, &runtime);
        let last = first.state.index.0 - 1;
        first.wait("the log is purged", |owner| owner.node.view().purged >= last);

        way.may_go.notify_one();
    });

    pair.check();
    assert!(pair.parts() < 10, "{} parts", pair.parts());
}

#[test]
fn a_local_snapshot_does_not_discard_a_partly_received_state() {
    let mut pair = Pair::new(300, 20_000);

    // The second node catches up from the log. The last entry is a message, not an internal Raft entry.
    pair.join(|_| ());
    pair.first.send([content(999, 20_000)].into_iter());
    let last = pair.first.state.index;
    pair.second
        .wait("it has everything", |owner| owner.state.index >= last);
    assert_eq!(pair.second.replaced, 0);

    // Disconnect the second node until the entries that the node needs are purged.
    *pair.ways[0].other.lock().unwrap() = None;
    for number in 1_000..1_100 {
        pair.first.send([content(number, 20_000)].into_iter());
    }
    pair.first.purge();

    let way = Arc::clone(&pair.ways[0]);
    let near_the_end = way.parts.load(Ordering::Relaxed) + 8;
    *way.held.lock().unwrap() = Some(near_the_end);
    *way.other.lock().unwrap() = Some(pair.second.node.clone());
    pair.first.wait("most of it has come", |_| {
        way.parts.load(Ordering::Relaxed) > near_the_end
    });

    // The second node takes a local snapshot while the transfer is paused.
    pair.second.purge();
    way.may_go.notify_one();

    let last = pair.first.state.index;
    pair.second
        .wait("it has everything", |owner| owner.state.index >= last);
    pair.check();
    assert_eq!(way.begins.load(Ordering::Relaxed), 1);
}

#[test]
fn contents_that_a_node_has_already_are_not_stored_again() {
    let mut pair = Pair::new(300, 20_000);

    pair.join(|_| ());
    pair.first.send([content(999, 20_000)].into_iter());
    let last = pair.first.state.index;
    pair.second
        .wait("it has everything", |owner| owner.state.index >= last);

    pair.second.purge();
    let before: Vec<_> = pair.second.stored().collect();

    // Disconnect the second node until the entries that the node needs are purged.
    *pair.ways[0].other.lock().unwrap() = None;
    for number in 1_000..1_020 {
        pair.first.send([content(number, 20_000)].into_iter());
    }
    pair.first.purge();

    let way = Arc::clone(&pair.ways[0]);
    let midway = way.parts.load(Ordering::Relaxed) + 12;
    *way.held.lock().unwrap() = Some(midway);
    *way.other.lock().unwrap() = Some(pair.second.node.clone());
    pair.first.wait("half of it has come", |_| {
        way.parts.load(Ordering::Relaxed) > midway
    });

    // Take a local snapshot that references no old segments, as if all contents had been copied forward.
    let sink = pair.second.journal.begin_snapshot(last, &[]).unwrap();
    let receipt = sink.finish().unwrap();
    pair.second.journal.complete_snapshot(receipt).unwrap();

    way.may_go.notify_one();
    let last = pair.first.state.index;
    pair.second
        .wait("it has everything", |owner| owner.state.index >= last);
    pair.check();
    assert!(pair.second.stored().take(before.len()).eq(before));

    let contents = pair.first.contents();
    let way = Arc::clone(&pair.ways[1]);
    let disk = pair.second.end(&pair.runtime);
    let second = Owner::start(2, disk.crash(5), &way, pair.runtime.handle());
    assert!(second.contents() == contents);
}

#[test]
fn a_leader_reports_a_stall_when_its_quorum_responds_but_appends_nothing() {
    let mut pair = Pair::new(1, 100);
    pair.join(|_| ());

    let node = pair.first.node.clone();
    pair.runtime.block_on(node.set_voters([1, 2].into())).unwrap();

    let slow = Arc::new(Semaphore::new(0));
    *pair.ways[0].slow.lock().unwrap() = Some(Arc::clone(&slow));
    pair.runtime.spawn(async move {
        let mut looks = tokio::time::interval(Duration::from_millis(10));
        while !node.is_stalled() {
            looks.tick().await;
        }
        slow.add_permits(100);
    });

    pair.first.send([content(1_000, 20_000)].into_iter());
    pair.first.wait("it goes on", |owner| !owner.node.is_stalled());
}

#[test]
fn a_damaged_content_is_not_sent() {
    let mut pair = Pair::purged(20, 20_000);

    let stored = pair.first.state.contents.get(Slot(7), 20_000);
    let HeldContent::Disk(stored) = stored else {
        panic!("it lies on the disk")
    };
    let file = pair.first.journal.segment(stored.place.segment).unwrap();
    file.write_at(b"?", u64::from(stored.place.offset) + 100).unwrap();

    let node = pair.first.node.clone();
    let adding = pair
        .runtime
        .spawn(async move { node.add_learner(2, "second".to_owned()).await });
    let way = Arc::clone(&pair.ways[0]);
    pair.first
        .wait("it is tried again", |_| way.parts.load(Ordering::Relaxed) > 3);
    adding.abort();

    assert_eq!(pair.second.replaced, 0);
    assert_eq!(pair.second.state.index, LogIndex(0));
}

#[test]
fn a_node_counts_as_added_only_when_it_has_everything() {
    let mut pair = Pair::purged(100, 20_000);
    let way = Arc::clone(&pair.ways[0]);
    *way.held.lock().unwrap() = Some(1);

    let node = pair.first.node.clone();
    let adding = pair
        .runtime
        .spawn(async move { node.add_learner(2, "second".to_owned()).await });
    pair.first.wait("the state is on its way", |_| {
        way.parts.load(Ordering::Relaxed) > 1
    });

    for number in 1_000..1_010 {
        pair.first.send([content(number, 100)].into_iter());
    }
    assert!(!adding.is_finished());

    way.may_go.notify_one();
    pair.first.wait("it is added", |_| adding.is_finished());
    pair.runtime.block_on(adding).unwrap().unwrap();
    pair.second.poll();
    assert_eq!(pair.second.replaced, 1);
}

#[test]
fn a_node_is_added_while_entries_go_on_coming() {
    let mut pair = Pair::purged(100, 20_000);

    let node = pair.first.node.clone();
    let adding = pair
        .runtime
        .spawn(async move { node.add_learner(2, "second".to_owned()).await });

    let began = Instant::now();
    let mut number = 1_000;
    while !adding.is_finished() {
        pair.first.send([content(number, 100)].into_iter());
        pair.second.poll();
        number += 1;
        assert!(began.elapsed() < Duration::from_secs(60), "it is never added");
    }

    pair.runtime.block_on(adding).unwrap().unwrap();
    let last = pair.first.state.index;
    pair.second
        .wait("it has everything", |owner| owner.state.index >= last);
    pair.check();
}

impl Pair {
    /// Restarts the first node on `disk`, disconnected from the second node.
    fn restart_first(&mut self, disk: SimDisk) {
        self.ways.iter().for_each(|way| *way.other.lock().unwrap() = None);
        self.runtime.block_on(self.first.node.shutdown()).unwrap();
        self.first = Owner::start(1, disk, &self.ways[0], self.runtime.handle());
        self.first.wait("it leads again", |owner| owner.term.is_some());
    }

    fn connect(&self) {
        *self.ways[0].other.lock().unwrap() = Some(self.second.node.clone());
        *self.ways[1].other.lock().unwrap() = Some(self.first.node.clone());
    }

    fn send_to_both(&mut self, number: u32) {
        self.first.send([content(number, 100)].into_iter());
        let last = self.first.state.index;
        self.second
            .wait("it has the entry", |owner| owner.state.index == last);
    }

    /// Waits until the second node rejects the leader, and checks that the node's messages are unchanged.
    fn expect_refusal(&mut self) {
        let before = self.second.contents();
        let way = Arc::clone(&self.ways[1]);
        self.second
            .wait("it refuses", |_| way.contradicted.load(Ordering::Relaxed));
        assert_eq!((self.second.contents(), self.second.replaced), (before, 0));
    }
}

#[test]
fn the_state_of_a_leader_that_forgot_entries_does_not_replace_them() {
    let mut pair = Pair::new(10, 100);
    pair.join(|_| ());

    let older = pair.first.disk.fork();
    pair.send_to_both(100);

    pair.restart_first(older);
    (200..220).for_each(|number| pair.first.send([content(number, 100)].into_iter()));
    pair.first.purge();

    pair.connect();
    pair.expect_refusal();
}

#[test]
fn a_leader_that_reuses_a_term_is_detected_by_comparing_entry_contents() {
    let mut pair = Pair::new(10, 100);
    pair.join(|_| ());

    let older = pair.first.disk.fork();
    pair.restart_first(older.fork());
    pair.connect();
    pair.send_to_both(100);
    pair.send_to_both(101);

    let term = pair.first.term;
    pair.restart_first(older);
    assert_eq!(pair.first.term, term);
    pair.connect();

    // Only entries that are sent can be compared, so the leader must first learn the follower's matching index.
    pair.first.wait("it has heard of the other log", |owner| {
        owner.node.replicated_to(2) > 0
    });
    pair.first.send([content(200, 100)].into_iter());
    pair.expect_refusal();
}
