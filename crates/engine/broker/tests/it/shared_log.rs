//! A fake cluster for brokers: a shared log in memory, and the transport between the nodes.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use broker::{
    Broker, BrokerOptions, BudgetLimits, Checkpoint, Clock, ForwardError, ForwardFuture, Forwarder,
    ForwardingNode, HeldLimits, InboxLimits, Leader, Limits, OsClock, Peers, RecoveredPartition, Reply,
    SeededRandom, decode_reply,
};
use bytes::Bytes;
use journal::{
    Counters, Event, Journal, JournalError, ProposeError, Replay, SnapshotReceipt, SnapshotSink, Source,
    Ticket, Waker,
};
use queue_core::{Command, Entry};
use tokio::runtime::Handle;
use types::{LogIndex, Term};

use crate::served::{Counts, until};

#[derive(Default)]
struct Seat {
    events: VecDeque<Event>,
    waker: Option<Waker>,
    broker: Option<Broker>,
    /// The snapshot that replaces the state.
    snapshot: Option<(LogIndex, Vec<u8>)>,
    snapshots_begun: usize,
    /// While set, the node receives no events.
    is_behind: bool,
    /// While locked, the node's commit thread blocks in the journal.
    disk: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    seats: Vec<Seat>,
    index: u64,
    entries: Vec<(LogIndex, Vec<u8>)>,
    leader: Option<usize>,
    term: u64,
    /// Whether the leader is unable to confirm its leadership.
    is_unsure: bool,
    last_ticket: u64,
    /// While set, no proposal commits.
    is_stuck: bool,
    waiting: VecDeque<(usize, Ticket, Vec<u8>)>,
    /// Errors for the next requests between nodes: the request is not sent, or the response is lost.
    losses: VecDeque<ForwardError>,
    forwarded: usize,
    told: usize,
    /// Encryption settings for the brokers that start from now on.
    encryption: broker::Encryption,
    /// Whether a member never reports its feature level.
    has_silent_member: bool,
    /// The checkpoints that the brokers have reported, by entry.
    compared: BTreeMap<LogIndex, Vec<Checkpoint>>,
}

/// The shared log and the current leader.
#[derive(Clone, Default)]
pub(crate) struct SharedLog(Arc<Mutex<State>>);

impl fmt::Debug for SharedLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedLog")
    }
}

impl SharedLog {
    pub(crate) fn new(nodes: usize) -> Self {
        let log = Self::default();
        log.state().seats.resize_with(nodes, Seat::default);
        log
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Changes the state, and then wakes every node.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let result = change(&mut state);
        let wakers: Vec<_> = state.seats.iter().filter_map(|seat| seat.waker.clone()).collect();
        drop(state);
        wakers.iter().for_each(|wake| wake());
        result
    }

    /// Adds a member that is down, or lets that member report the current feature level.
    pub(crate) fn set_silent_member(&self, is_silent: bool) {
        self.change(|state| state.has_silent_member = is_silent);
    }

    /// Commits an entry that none of the brokers has proposed.
    pub(crate) fn append(&self, entry: Vec<u8>) {
        self.change(|state| {
            state.waiting.push_back((usize::MAX, Ticket(0), entry));
            state.commit();
        });
    }

    /// Returns the commands of each committed entry.
    pub(crate) fn commands(&self) -> Vec<Vec<Command>> {
        let decode = |(_, bytes): &(LogIndex, Vec<u8>)| Entry::decode(bytes).unwrap().commands;
        self.state().entries.iter().map(decode).collect()
    }

    /// Returns the number of snapshots that a node has started. Every snapshot fails.
    pub(crate) fn snapshots_begun(&self, node: usize) -> usize {
        self.state().seats[node].snapshots_begun
    }

    /// Ends the current leader's term, and starts a term for `leader`, if any.
    pub(crate) fn elect(&self, leader: Option<usize>) {
        self.change(|state| {
            if let Some(old) = std::mem::replace(&mut state.leader, leader) {
                let ended = Event::TermChanged { term: None };
                state.seats[old].events.push_back(ended);
            }

            if let Some(new) = leader {
                // A new leader starts with an entry that does not come from its owner.
                state.index += 1;
                state.term += 1;
                let term = Some(Term(state.term));
                state.seats[new].events.push_back(Event::TermChanged { term });
            }
        });
    }

    /// Sets whether the leader is unable to confirm its leadership. No event is sent.
    pub(crate) fn set_unsure(&self, is_unsure: bool) {
        self.change(|state| state.is_unsure = is_unsure);
    }

    /// Blocks all commits.
    pub(crate) fn stick(&self) {
        self.state().is_stuck = true;
    }

    /// Commits the pending proposals, and unblocks later commits.
    pub(crate) fn unstick(&self) {
        self.change(|state| {
            state.is_stuck = false;
            state.commit();
        });
    }

    /// Reports an unknown outcome for every pending proposal. With `commits`, the proposals then commit as foreign
    /// entries.
    pub(crate) fn lose_track(&self, commits: bool) {
        self.change(|state| {
            for (node, ticket, bytes) in std::mem::take(&mut state.waiting) {
                state.seats[node].events.push_back(Event::Unknown { ticket });
                if commits {
                    state.waiting.push_back((usize::MAX, ticket, bytes));
                }
            }
            state.is_stuck = false;
            state.commit();
        });
    }

    /// Returns the number of pending proposals.
    pub(crate) fn waiting(&self) -> usize {
        self.state().waiting.len()
    }

    /// Fails the next requests between nodes with the given errors.
    pub(crate) fn lose(&self, losses: &[ForwardError]) {
        self.state().losses.extend(losses);
    }

    /// Returns the number of requests that the nodes have forwarded.
    pub(crate) fn forwarded(&self) -> usize {
        self.state().forwarded
    }

    /// Returns the checkpoints that the brokers have reported, by entry.
    pub(crate) fn compared(&self) -> BTreeMap<LogIndex, Vec<Checkpoint>> {
        self.state().compared.clone()
    }

    /// Returns the number of notifications that were sent to the leader.
    pub(crate) fn told(&self) -> usize {
        self.state().told
    }

    /// Replaces the state of a node with a snapshot of all committed entries.
    pub(crate) fn replace(&self, node: usize) {
        self.change(|state| {
            let mut recovered = broker::recover();
            for (index, bytes) in &state.entries {
                recovered.apply(*index, bytes, None).unwrap();
            }

            let partition = recovered.partition.snapshot();
            let contents = recovered.contents.snapshot();
            let mut bytes = Vec::new();
            broker::write_snapshot(recovered.last_wall, &partition, &contents, &mut bytes).unwrap();

            let seat = &mut state.seats[node];
            seat.snapshot = Some((recovered.index, bytes));
            seat.events.clear();
            seat.events.push_back(Event::Replaced);
        });
    }

    /// Discards the events that are queued for a node.
    pub(crate) fn forget_events(&self, node: usize) {
        self.state().seats[node].events.clear();
    }

    /// Pauses or resumes the delivery of events to a node.
    pub(crate) fn hold_up(&self, node: usize, is_behind: bool) {
        self.change(|state| state.seats[node].is_behind = is_behind);
    }

    /// Blocks the commit thread of a node in its next turn, until the result is dropped.
    pub(crate) async fn hang(&self, node: usize) -> impl Drop + use<> {
        let disk = self.state().seats[node].disk.clone();
        disk.lock_owned().await
    }

    pub(crate) fn set_encryption(&self, encryption: broker::Encryption) {
        self.state().encryption = encryption;
    }

    /// Returns whether a committed entry contains `text`.
    pub(crate) fn contains(&self, text: &str) -> bool {
        self.state()
            .entries
            .iter()
            .any(|(_, bytes)| String::from_utf8_lossy(bytes).contains(text))
    }

    /// Starts the broker of a node.
    pub(crate) fn start(&self, node: usize) -> RunningBroker {
        self.start_with(node, Arc::new(OsClock))
    }

    pub(crate) fn start_with(&self, node: usize, clock: Arc<dyn Clock>) -> RunningBroker {
        let counts = Arc::new(Counts::default());
        let way = Arc::new(Way {
            node,
            log: self.clone(),
            runtime: Handle::current(),
        });

        let options = BrokerOptions {
            in_flight_max: types::limits::IN_FLIGHT_MAX,
            dropped_seconds: types::limits::DROPPED_RETENTION_SECONDS,
            limits: Limits::RELAXED,
            inbox: InboxLimits::default(),
            budget: BudgetLimits::default(),
            held: HeldLimits {
                ids_max: 1_000_000,
                memory_max: u64::MAX,
                ..HeldLimits::NONE
            },
            kick_on_push: true,
            // The broker must ignore this option, because the log commits by itself.
            inline: true,
            snapshot_log_bytes: u64::MAX,
            erase_after: None,
            cache_bytes: 1 << 20,
            reserve_bytes: None,
            clock,
            random: Arc::new(SeededRandom::new(node as u64)),
            process: Arc::new(broker::OsProcess),
            observer: counts.clone(),
            meters: Default::default(),
            forwarder: Some(way.clone()),
            peers: Some(way),
            encryption: self.state().encryption.clone(),
        };

        let log = self.clone();
        let opener =
            move |_: &mut RecoveredPartition| Ok(Box::new(SharedJournal { node, log }) as Box<dyn Journal>);
        let (opened, is_open) = mpsc::channel();
        let opened = move |result| opened.send(result).unwrap();
        let (broker, thread) = Broker::start(options, Box::new(opener), opened).unwrap();
        is_open.recv_timeout(Duration::from_secs(30)).unwrap().unwrap();

        self.state().seats[node].broker = Some(broker.clone());
        RunningBroker {
            broker,
            thread,
            counts,
        }
    }
}

impl State {
    fn commit(&mut self) {
        while !self.is_stuck
            && let Some((from, ticket, bytes)) = self.waiting.pop_front()
        {
            self.index += 1;
            let index = LogIndex(self.index);
            for (node, seat) in self.seats.iter_mut().enumerate() {
                let source = if node == from {
                    Source::Own(ticket)
                } else {
                    Source::Foreign(bytes.clone())
                };

                seat.events.push_back(Event::Committed {
                    index,
                    term: Term(self.term),
                    source,
                    place: None,
                });
            }
            self.entries.push((index, bytes));
        }
    }
}

/// The running broker of a node.
pub(crate) struct RunningBroker {
    pub(crate) broker: Broker,
    pub(crate) thread: JoinHandle<()>,
    pub(crate) counts: Arc<Counts>,
}

impl RunningBroker {
    pub(crate) async fn leads(&self) {
        until("it leads", || self.broker.leads()).await;
    }

    pub(crate) fn stop(self) {
        self.broker.stop();
        self.thread.join().unwrap();
    }
}

struct SharedJournal {
    node: usize,
    log: SharedLog,
}

impl fmt::Debug for SharedJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedJournal").field("node", &self.node).finish()
    }
}

impl Journal for SharedJournal {
    fn term(&self) -> Option<Term> {
        let state = self.log.state();
        let is_sure = state.leader == Some(self.node) && !state.is_unsure;
        is_sure.then_some(Term(state.term))
    }

    fn propose(&mut self, entry: &[u8], expected: Term) -> Result<Ticket, ProposeError> {
        let term = self.term();
        if term != Some(expected) {
            return Err(ProposeError::TermChanged { term });
        }
        Ok(self.log.change(|state| {
            state.last_ticket += 1;
            let ticket = Ticket(state.last_ticket);
            state.waiting.push_back((self.node, ticket, entry.to_vec()));
            state.commit();
            ticket
        }))
    }

    fn wait(&mut self, _events: &mut Vec<Event>) -> Result<(), JournalError> {
        panic!("nobody waits for a log that commits by itself")
    }

    fn poll(&mut self, events: &mut Vec<Event>) -> Result<(), JournalError> {
        let disk = self.log.state().seats[self.node].disk.clone();
        // Held while the events are taken, so that a hung node receives no later event.
        let _disk = disk.blocking_lock();
        let seat = &mut self.log.state().seats[self.node];
        if !seat.is_behind {
            events.extend(seat.events.drain(..));
        }
        Ok(())
    }

    fn commits_by_itself(&self) -> bool {
        true
    }

    fn was_received_in_its_term(&self, _: LogIndex) -> bool {
        true
    }

    fn set_waker(&mut self, waker: Waker) {
        self.log.state().seats[self.node].waker = Some(waker);
    }

    fn batches_in_flight_max(&self) -> usize {
        3
    }

    fn replay(&mut self, replay: &mut dyn Replay) -> Result<(), JournalError> {
        let (index, bytes) = self.log.state().seats[self.node].snapshot.clone().unwrap();
        replay.snapshot(index, &mut &bytes[..]).unwrap();
        Ok(())
    }

    fn begin_snapshot(&mut self, _: LogIndex, _: &[u32]) -> Result<Box<dyn SnapshotSink>, JournalError> {
        self.log.state().seats[self.node].snapshots_begun += 1;
        let file = "snapshot".to_owned();
        Err(JournalError::Full { file })
    }

    fn complete_snapshot(&mut self, _: SnapshotReceipt) -> Result<(), JournalError> {
        panic!("no snapshot was begun")
    }

    fn log_bytes_since_snapshot(&self) -> u64 {
        0
    }

    fn snapshot_bytes(&self) -> u64 {
        0
    }

    fn seal(&mut self) -> Result<(), JournalError> {
        Ok(())
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }
}

/// A forwarding node of the current version.
pub(crate) const ASKER: ForwardingNode = ForwardingNode {
    node: Some(types::NodeId(2)),
    answer_bytes_max: broker::ANSWER_BYTES_MAX,
    may_move_clock: false,
};

/// The transport from a node to the leader.
struct Way {
    node: usize,
    log: SharedLog,
    runtime: Handle,
}

impl fmt::Debug for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Way").field("node", &self.node).finish()
    }
}

impl Way {
    fn target(&self) -> Option<Broker> {
        let state = self.log.state();
        let leader = state.leader.filter(|leader| *leader != self.node)?;
        state.seats[leader].broker.clone()
    }
}

impl Peers for Way {
    fn compare(&self, checkpoint: Checkpoint) {
        let index = checkpoint.index;
        self.log
            .state()
            .compared
            .entry(index)
            .or_default()
            .push(checkpoint);
    }

    fn level(&self, unheard: u32) -> u32 {
        if self.log.state().has_silent_member {
            unheard
        } else {
            broker::LEVEL
        }
    }

    fn raised(&self, _: u32) {}
}

impl Forwarder for Way {
    fn leader(&self) -> Option<Leader> {
        let leader = self.log.state().leader?;
        let other = Leader::Other(types::NodeId(leader as u64));
        Some(if leader == self.node { Leader::Own } else { other })
    }

    fn is_stalled(&self) -> bool {
        self.log.state().is_stuck
    }

    fn forward(&self, request: Bytes, _within: Duration, arrival: Option<broker::Arrival>) -> ForwardFuture {
        let target = self.target();
        let loss = {
            let mut state = self.log.state();
            state.forwarded += 1;
            state.losses.pop_front()
        };

        Box::pin(async move {
            if let Some(loss @ (ForwardError::NotSent | ForwardError::NoLeader)) = loss {
                return Err(loss);
            }
            let target = target.ok_or(ForwardError::NoLeader)?;
            let answer = target.serve_forwarded(&request, ASKER).await;
            let answer = arrival.iter().fold(answer, |answer, arrival| arrival(answer));
            loss.map_or(Ok(answer), Err)
        })
    }

    fn notify_all(&self, request: Bytes) {
        for seat in &self.log.state().seats {
            if let Some(target) = seat.broker.clone() {
                let request = request.clone();
                self.runtime
                    .spawn(async move { target.serve_forwarded(&request, ASKER).await });
            }
        }
    }

    fn notify_leader(&self, request: Bytes) {
        self.log.state().told += 1;
        if let Some(target) = self.target() {
            // Retries while the elected leader is not serving yet.
            self.runtime.spawn(async move {
                let is_early = |answer: &[u8]| matches!(decode_reply(answer), Ok(Reply::NotLeader { .. }));
                while is_early(&target.serve_forwarded(&request, ASKER).await) {
                    tokio::task::yield_now().await;
                }
            });
        }
    }
}
