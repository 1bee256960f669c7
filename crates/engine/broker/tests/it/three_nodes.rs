//! Three owners that share a log, with batches in flight, changes of leader, and snapshots from other nodes.
//!
//! Events happen in a seeded random order. The test checks that every owner has the state of the log applied in order,
//! whichever owner proposed each entry; that every reply matches the outcome; that no client waits forever; and that no
//! two clients hold a message during one lease.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use broker::{
    ClockSample, Input, Limits, Owner, ReadRequest, RecoveredPartition, Reply, Request, Turn, WaiterId,
};
use journal::{Replay, Ticket};
use queue_core::{Command, Context, Entry, Handle, Outcome, Partition, entry_hash};
use simulator::Random;
use types::{LogIndex, MessageId, QueueId, Sequence, Timestamp};

use crate::node::now_at;
use crate::node::raised;
use crate::requests::{create, delete, entry, key, receive};

const NODES: usize = 3;
const IN_FLIGHT_MAX: usize = 3;
const STEPS: usize = 3_000;
const VISIBILITY_SECONDS: u32 = 30;

/// An entry of the log. An entry without bytes starts a term, and does not come from an owner.
struct LogEntry {
    bytes: Option<Vec<u8>>,
    from: Option<(usize, Ticket)>,
    term: u64,
}

/// An event that a node receives in addition to entries.
enum NodeNotice {
    Rejected(Ticket),
    Unknown(Ticket),
    TermEnded,
}

struct Member {
    owner: Owner<u64>,
    /// Number of log entries delivered to this node.
    given: usize,
    /// This node's proposals whose outcome will be reported by ticket.
    own: BTreeSet<Ticket>,
    told: VecDeque<NodeNotice>,
    inputs: Vec<Input<u64>>,
    /// The term in which this node is the leader. Set once the node has applied all earlier entries.
    leads_in: Option<u64>,
}

/// The kind of a client's request.
enum ClientRequest {
    Send(MessageId),
    Poll { waiter: WaiterId, node: usize },
    Other,
}

struct World {
    random: Random,
    now: Duration,
    members: Vec<Member>,
    log: Vec<LogEntry>,
    committed: usize,
    leader: usize,
    term: u64,
    last_ticket: u64,
    /// The reference state: the log applied in order. `hashes` holds the state's hash after each entry.
    reference: RecoveredPartition,
    hashes: BTreeMap<u64, u64>,
    /// A second copy of the reference state, which yields the outcome of each command.
    shadow: Partition,
    leases: BTreeMap<(QueueId, Sequence), (Handle, Timestamp)>,
    committed_handles: BTreeSet<Handle>,
    asked: BTreeMap<u64, ClientRequest>,
    answered: BTreeMap<u64, Reply>,
    gone: BTreeSet<u64>,
    held: Vec<Handle>,
    handed_out: BTreeSet<Handle>,
    last_request: u64,
    seen: Coverage,
}

/// Counts of the events that occurred, to detect a run that exercises nothing.
#[derive(Debug, Default)]
struct Coverage {
    own: u64,
    foreign: u64,
    rejected: u64,
    unknown: u64,
    late: u64,
    replaced: u64,
    in_flight_most: usize,
    moved_polls: u64,
    delivered: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let member = |_| {
            let mut owner = Owner::new(raised(), Limits::RELAXED, now_at(Duration::ZERO));
            owner.suspend();
            owner.allow_batches(IN_FLIGHT_MAX);
            Member {
                owner,
                given: 0,
                own: BTreeSet::new(),
                told: VecDeque::new(),
                inputs: Vec::new(),
                leads_in: None,
            }
        };

        let mut world = Self {
            random: Random::new(seed),
            now: Duration::ZERO,
            members: (0..NODES).map(member).collect(),
            log: Vec::new(),
            committed: 0,
            leader: 0,
            term: 0,
            last_ticket: 0,
            reference: raised(),
            hashes: BTreeMap::new(),
            shadow: raised().partition,
            leases: BTreeMap::new(),
            committed_handles: BTreeSet::new(),
            asked: BTreeMap::new(),
            answered: BTreeMap::new(),
            gone: BTreeSet::new(),
            held: Vec::new(),
            handed_out: BTreeSet::new(),
            last_request: 0,
            seen: Coverage::default(),
        };

        world.elect(0);
        world
    }

    fn now(&self) -> ClockSample {
        now_at(self.now)
    }

    /// Makes a node the leader. An uncommitted entry is either lost or committed later, and its proposer may not learn
    /// the outcome.
    fn elect(&mut self, leader: usize) {
        let kept = self.committed + self.below(self.log.len() - self.committed + 1);

        for position in self.committed..self.log.len() {
            let Some((node, ticket)) = self.log[position].from else {
                continue;
            };
            let is_lost = position >= kept;
            if !self.members[node].own.contains(&ticket) || !(is_lost || self.random.percent(30)) {
                continue;
            }
            self.members[node].own.remove(&ticket);

            let is_known = is_lost && self.random.percent(50);
            self.members[node].told.push_back(if is_known {
                NodeNotice::Rejected(ticket)
            } else {
                NodeNotice::Unknown(ticket)
            });
        }

        self.log.truncate(kept);
        for member in &mut self.members {
            // Another node may be the leader from here on, even before this node is notified.
            member.owner.suspend();
            if member.leads_in.take().is_some() {
                member.told.push_back(NodeNotice::TermEnded);
            }
        }

        self.term += 1;
        self.leader = leader;
        self.log.push(LogEntry {
            bytes: None,
            from: None,
            term: self.term,
        });
    }

    fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.random.below(limit as u64)).unwrap()
    }

    /// Commits up to `most` entries, and applies the entries to the reference state.
    fn commit(&mut self, most: usize) {
        let until = self.committed.saturating_add(most).min(self.log.len());
        for position in self.committed..until {
            let index = position as u64 + 1;
            if let Some(bytes) = &self.log[position].bytes {
                let bytes = bytes.clone();
                self.reference.apply(LogIndex(index), &bytes, None).unwrap();
                self.reference.partition.check_invariants();
                self.follow_leases(LogIndex(index), &bytes);
            }
            self.hashes.insert(index, self.reference.partition.state_hash());
        }
        self.committed = until;
    }

    /// Applies an entry to the shadow partition, and checks that no message is leased twice.
    fn follow_leases(&mut self, index: LogIndex, bytes: &[u8]) {
        let entry = Entry::decode(bytes).unwrap();
        self.shadow.begin_entry(entry_hash(bytes));
        let mut ordinal = 0;

        for command in &entry.commands {
            let context = Context {
                at: entry.at,
                wall: entry.wall,
                index,
                ordinal,
            };
            let applied = self.shadow.apply(context, command);
            let clock = self.shadow.clock();

            if let Ok(Outcome::Received(deliveries)) = applied.outcome {
                for handle in deliveries.into_iter().map(|delivery| delivery.handle) {
                    let until = clock.plus_seconds(VISIBILITY_SECONDS);
                    let message = (handle.queue, handle.sequence);
                    let earlier = self.leases.insert(message, (handle, until));
                    assert!(earlier.is_none_or(|(_, until)| until <= clock), "{handle:?}");
                    self.committed_handles.insert(handle);
                }
            }

            if let Command::GiveBack { handles, .. } | Command::Delete { handles, .. } = command {
                let ended: BTreeSet<&Handle> = handles.iter().collect();
                self.leases.retain(|_, (handle, _)| !ended.contains(handle));
            }
            if let Command::Enqueue { entries, .. } = command {
                ordinal += u32::try_from(entries.len()).unwrap();
            }
        }
    }

    /// Delivers the next notice or entry to a node. Returns whether anything was pending.
    fn give(&mut self, node: usize) -> bool {
        let now = self.now();
        let mut turn = Turn::default();
        let member = &mut self.members[node];

        if let Some(told) = member.told.pop_front() {
            match told {
                NodeNotice::Rejected(ticket) => {
                    self.seen.rejected += 1;
                    assert!(member.owner.abandon_proposal(ticket, &Reply::NotTaken, &mut turn));
                }
                NodeNotice::Unknown(ticket) => {
                    self.seen.unknown += 1;
                    assert!(member.owner.abandon_proposal(ticket, &Reply::Unknown, &mut turn));
                }
                NodeNotice::TermEnded => member.owner.end_term(now, &mut turn),
            }
        } else if member.given < self.committed {
            let logged = &self.log[member.given];
            member.given += 1;
            let index = LogIndex(member.given as u64);
            match (&logged.bytes, logged.from) {
                (None, _) if logged.term == self.term && self.leader == node => {
                    member.leads_in = Some(self.term);
                    member.owner.end_term(now, &mut turn);
                }
                (None, _) => {}
                (Some(_), Some((from, ticket))) if from == node && member.own.remove(&ticket) => {
                    self.seen.own += 1;
                    let entry = (index, None);
                    assert!(member.owner.commit_proposal(ticket, entry, now, &mut turn));
                }
                (Some(bytes), from) => {
                    self.seen.foreign += 1;
                    self.seen.late += u64::from(from.is_some_and(|(from, _)| from == node));
                    let applied = member.owner.commit_foreign(index, bytes, None, now, &mut turn);
                    applied.unwrap();
                }
            }

            assert_eq!(
                member.owner.partition().state_hash(),
                self.hashes[&index.0],
                "node {node} at {index}"
            );
        } else {
            return false;
        }

        self.answer(node, turn);
        true
    }

    /// Runs a turn on a node. Returns whether the turn made a batch.
    fn turn(&mut self, node: usize) -> bool {
        let now = self.now();
        let mut turn = Turn::default();
        let mut entry = Vec::new();
        let is_refused = self.random.percent(5);
        let member = &mut self.members[node];

        match member.leads_in {
            Some(_) => member.owner.lead(),
            None => member.owner.suspend(),
        }

        let mut has_batch = false;
        if member.owner.may_step() {
            has_batch = member.owner.step(now, &mut member.inputs, &mut entry, &mut turn);
        }

        if has_batch && is_refused {
            member.owner.abandon(&Reply::NotTaken, &mut turn);
        } else if has_batch {
            assert_eq!((member.leads_in, node), (Some(self.term), self.leader));
            self.last_ticket += 1;
            let ticket = Ticket(self.last_ticket);
            member.owner.proposed(ticket);
            member.own.insert(ticket);
            self.seen.in_flight_most = self.seen.in_flight_most.max(member.owner.batches());
            self.log.push(LogEntry {
                bytes: Some(entry),
                from: Some((node, ticket)),
                term: self.term,
            });
            self.check_ticks(node);
        }

        self.answer(node, turn);
        has_batch
    }

    /// Checks that a node has at most one tick in flight.
    fn check_ticks(&self, node: usize) {
        let own = self.log.iter().filter(|logged| {
            logged
                .from
                .is_some_and(|(from, ticket)| from == node && self.members[node].own.contains(&ticket))
        });
        let commands = own.flat_map(|logged| Entry::decode(logged.bytes.as_ref().unwrap()).unwrap().commands);
        let ticks = commands.filter(|command| matches!(command, Command::Tick));
        assert!(ticks.count() <= 1, "a tick is on its way already");
    }

    fn answer(&mut self, node: usize, turn: Turn<u64>) {
        for (to, reply) in turn.replies {
            if let Reply::Received(taken) = &reply {
                if self.gone.contains(&to) {
                    self.members[node].owner.give_back(taken);
                } else {
                    for taken in taken {
                        let handle = taken.delivery.handle;
                        assert!(
                            self.committed_handles.contains(&handle),
                            "{handle:?} is not committed"
                        );
                        assert!(self.handed_out.insert(handle), "{handle:?} is with two clients");
                        self.held.push(handle);
                        self.seen.delivered += 1;
                    }
                }
            }

            if let Reply::NotLeader {
                wait_left: Some(left),
            } = &reply
            {
                assert!(*left <= Duration::from_secs(20));
                self.seen.moved_polls += 1;
            }

            let earlier = self.answered.insert(to, reply);
            assert_eq!(earlier, None, "{to} was answered twice");
        }
    }

    fn submit(&mut self, node: usize, request: Request, asked: ClientRequest) {
        self.last_request += 1;
        self.asked.insert(self.last_request, asked);
        self.members[node].inputs.push(Input {
            request,
            reply: Some(self.last_request),
        });
    }

    fn ask_something(&mut self) {
        // Most requests go to the leader.
        let node = if self.random.percent(70) {
            self.leader
        } else {
            self.below(NODES)
        };

        match self.random.below(100) {
            0..40 => {
                let entry = entry(&format!("m{}", self.last_request));
                let asked = ClientRequest::Send(entry.message_id);
                let key = key("q");
                let entries = vec![entry];
                self.submit(
                    node,
                    Request::write(key, |queue| Command::Enqueue { queue, entries }),
                    asked,
                );
            }
            40..80 => {
                let wait_seconds = if self.random.percent(70) { 20 } else { 0 };
                let waiter = self.last_request + 1;
                let request = Request::Receive(receive(waiter, "q", wait_seconds));
                let waiter = WaiterId(waiter);
                self.submit(node, request, ClientRequest::Poll { waiter, node });
            }
            80..90 => {
                if let Some(handle) = self.held.pop() {
                    self.submit(node, delete("q", &[handle]), ClientRequest::Other);
                }
            }
            90..95 => self.leave(),
            _ => {
                let key = key("q");
                self.submit(
                    node,
                    Request::Read(ReadRequest::DescribeQueue { key }),
                    ClientRequest::Other,
                );
            }
        }
    }

    /// Disconnects the client of a pending receive.
    fn leave(&mut self) {
        let waits = |(to, asked): (&u64, &ClientRequest)| match asked {
            ClientRequest::Poll { waiter, node } if !self.answered.contains_key(to) => {
                Some((*to, *waiter, *node))
            }
            ClientRequest::Poll { .. } | ClientRequest::Send(_) | ClientRequest::Other => None,
        };
        let waiting: Vec<_> = self.asked.iter().filter_map(waits).collect();
        if waiting.is_empty() {
            return;
        }

        let (to, waiter, node) = waiting[self.below(waiting.len())];
        self.gone.insert(to);
        let request = Request::Cancel { waiter };
        self.members[node].inputs.push(Input { request, reply: None });
    }

    /// Replaces the state of a lagging node with a snapshot of the reference state.
    fn replace(&mut self, node: usize) {
        let is_leading = self.leader == node;
        if is_leading || self.members[node].given + 5 > self.committed {
            return;
        }

        let mut bytes = Vec::new();
        let state = self.reference.partition.snapshot();
        let contents = self.reference.contents.snapshot();
        broker::write_snapshot(self.reference.last_wall, &state, &contents, &mut bytes).unwrap();

        let mut recovered = raised();
        recovered
            .snapshot(LogIndex(self.committed as u64), &mut &bytes[..])
            .unwrap();

        let now = self.now();
        let mut turn = Turn::default();
        let member = &mut self.members[node];
        member.owner.replace(recovered, now, &mut turn);
        member.given = self.committed;
        member.own.clear();

        // The node's proposals now have unknown outcomes, so notices about their tickets are dropped.
        member.told.retain(|told| matches!(told, NodeNotice::TermEnded));
        self.seen.replaced += 1;
        self.answer(node, turn);
    }

    fn play(&mut self) {
        while self.members[0].leads_in.is_none() {
            self.commit(1);
            self.give(0);
        }
        self.submit(0, create("q", &[]), ClientRequest::Other);

        for _ in 0..STEPS {
            match self.random.below(100) {
                0..30 => self.ask_something(),
                30..60 => {
                    let node = self.below(NODES);
                    self.turn(node);
                }
                60..75 => {
                    let most = self.below(3);
                    self.commit(most);
                }
                75..94 => {
                    let node = self.below(NODES);
                    for _ in 0..=self.below(3) {
                        self.give(node);
                    }
                }
                94..97 => self.now += Duration::from_millis(self.random.below(4_000)),
                97..99 => {
                    let node = self.below(NODES);
                    self.replace(node);
                }
                _ => {
                    let leader = self.below(NODES);
                    self.elect(leader);
                }
            }
        }

        self.come_to_rest();
    }

    /// Delivers all events, and advances the time until every wait has ended.
    fn come_to_rest(&mut self) {
        let end = self.now + Duration::from_secs(60);
        while self.now < end {
            let mut rounds = 0;
            loop {
                let mut has_changed = false;
                for node in 0..NODES {
                    has_changed |= self.turn(node);
                    self.commit(usize::MAX);
                    while self.give(node) {
                        has_changed = true;
                    }
                }
                if !has_changed {
                    break;
                }
                rounds += 1;
                assert!(rounds < 1_000, "the owners never come to rest");
            }
            self.now += Duration::from_millis(200);
        }
    }

    fn check(&self, seed: u64) {
        let hash = self.reference.partition.state_hash();
        assert_eq!(self.shadow.state_hash(), hash);

        for member in &self.members {
            assert_eq!(member.given, self.log.len(), "seed {seed}");
            assert_eq!(member.owner.partition().state_hash(), hash, "seed {seed}");
            assert_eq!(member.owner.parked(), 0, "seed {seed}: somebody waits for ever");
        }

        let commands = self
            .log
            .iter()
            .filter_map(|logged| logged.bytes.as_ref())
            .flat_map(|bytes| Entry::decode(bytes).unwrap().commands);
        let sent: BTreeSet<MessageId> = commands
            .filter_map(|command| {
                if let Command::Enqueue { entries, .. } = command {
                    Some(entries[0].message_id)
                } else {
                    None
                }
            })
            .collect();

        for (to, asked) in &self.asked {
            let reply = self.answered.get(to);
            if self.gone.contains(to) {
                continue;
            }
            let reply = reply.unwrap_or_else(|| panic!("seed {seed}: {to} was never answered"));

            if let ClientRequest::Send(id) = asked {
                let is_there = sent.contains(id);
                if matches!(reply, Reply::Enqueued(_)) {
                    assert!(is_there, "seed {seed}: {to} is lost");
                } else if *reply != Reply::Unknown {
                    assert!(
                        !is_there,
                        "seed {seed}: {to} happened, and was answered {reply:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn three_owners_agree_and_keep_acknowledged_writes_in_any_order_of_events() {
    let mut all = Coverage::default();
    for seed in 0..100 {
        let mut world = World::new(seed);
        world.play();
        world.check(seed);

        let seen = &world.seen;
        all.own += seen.own;
        all.foreign += seen.foreign;
        all.rejected += seen.rejected;
        all.unknown += seen.unknown;
        all.late += seen.late;
        all.replaced += seen.replaced;
        all.moved_polls += seen.moved_polls;
        all.delivered += seen.delivered;
        all.in_flight_most = all.in_flight_most.max(seen.in_flight_most);
    }

    assert_eq!(all.in_flight_most, IN_FLIGHT_MAX);
    let least = [
        all.own,
        all.foreign,
        all.rejected,
        all.unknown,
        all.late,
        all.replaced,
        all.moved_polls,
        all.delivered,
    ];
    assert!(least.iter().all(|seen| *seen > 20), "{all:?}");
}
