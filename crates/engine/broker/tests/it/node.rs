//! A test harness that drives a single [`Owner`]. The test supplies requests and the time, and the log is a list in
//! memory.
//!
//! The harness does the work of the commit thread, turn by turn, without threads, files or a real clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker::{
    ClockSample, HeldContent, Input, Limits, Owner, Receive, RecoveredPartition, Reply, Request,
    TakenMessage, Turn, recover,
};
use journal::{ClockReading, Replay};
use queue_core::{Command, Entry, EntryEncoder, Handle, LEVEL};
use types::{LogIndex, Timestamp, WallTime};

const STARTED_AT: u64 = 1_700_000_000_000;
/// Number of turns at a single instant above which the owner is assumed to be in a busy loop.
const TURNS_MAX: usize = 20_000;

/// Encodes an entry at time 0.
pub(crate) fn entry_of(commands: &[Command]) -> Vec<u8> {
    let mut entry = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut entry, Timestamp::ZERO, WallTime::default());
    commands.iter().for_each(|command| encoder.push(command));
    encoder.finish();
    entry
}

/// Returns an empty partition at the current feature level, before its first entry.
pub(crate) fn raised() -> RecoveredPartition {
    let mut recovered = recover();
    let raise = entry_of(&[Command::RaiseLevel { level: LEVEL }]);
    recovered.apply(LogIndex(0), &raise, None).unwrap();
    recovered
}

/// The outcome of a single turn.
#[derive(Debug, Default)]
pub(crate) struct PlayedTurn {
    /// The journaled commands. Empty if the turn made no batch.
    pub(crate) commands: Vec<Command>,
    pub(crate) entry_bytes: usize,
    /// The replies, in the order in which the owner produced them.
    pub(crate) replies: Vec<(u64, Reply)>,
}

pub(crate) struct Node {
    pub(crate) owner: Owner<u64>,
    /// The clock reading of the last turn, which a restart recovers.
    kept: Option<ClockReading>,
    pub(crate) now: Duration,
    /// While set, the journal rejects every batch with this reply.
    pub(crate) refusal: Option<Reply>,
    limits: Limits,
    log: Vec<Vec<u8>>,
    inputs: Vec<Input<u64>>,
    replies: BTreeMap<u64, Reply>,
    gone: BTreeSet<u64>,
    last_reply: u64,
    last_waiter: u64,
}

impl Node {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            owner: Owner::new(raised(), limits, now_at(Duration::ZERO)),
            kept: None,
            now: Duration::ZERO,
            refusal: None,
            limits,
            log: Vec::new(),
            inputs: Vec::new(),
            replies: BTreeMap::new(),
            gone: BTreeSet::new(),
            last_reply: 0,
            last_waiter: 0,
        }
    }

    /// Creates a node, and runs the requests that create its queues.
    pub(crate) fn with(queues: &[Request]) -> Self {
        let mut node = Self::new(Limits::RELAXED);
        for queue in queues {
            let created = node.ask(queue.clone());
            assert_eq!(created, Reply::Done);
        }
        node
    }

    /// Simulates a restart on the same log. Parked receives are lost.
    pub(crate) fn restart(&mut self) {
        let mut recovered = raised();
        for (index, entry) in (1..).zip(&self.log) {
            recovered.apply(LogIndex(index), entry, None).unwrap();
        }

        recovered.partition.check_invariants();
        assert_eq!(
            recovered.partition.state_hash(),
            self.owner.partition().state_hash(),
            "the log leads to the state that was served"
        );

        self.owner = Owner::new(recovered, self.limits, now_at(self.now));
        if let Some(kept) = &self.kept {
            self.owner.recall_clock(kept, now_at(self.now));
        }
    }

    /// Puts a request into the inbox, and returns the id of its reply.
    pub(crate) fn submit(&mut self, request: Request) -> u64 {
        self.last_reply += 1;
        self.inputs.push(Input {
            request,
            reply: Some(self.last_reply),
        });
        self.last_reply
    }

    /// Puts a request that expects no reply into the inbox.
    pub(crate) fn tell(&mut self, request: Request) {
        self.inputs.push(Input { request, reply: None });
    }

    /// Sends a request and returns its reply.
    pub(crate) fn ask(&mut self, request: Request) -> Reply {
        let reply = self.submit(request);
        self.settle();
        self.take_reply(reply).expect("it was answered at once")
    }

    /// Starts a receive of one message. On return, the receive is either complete or parked.
    pub(crate) fn poll(&mut self, name: &str, wait_seconds: u32) -> u64 {
        let receive = self.receive(name, wait_seconds);
        let reply = self.submit(Request::Receive(receive));
        self.settle();
        reply
    }

    /// Returns a receive of one message with a new waiter id.
    pub(crate) fn receive(&mut self, name: &str, wait_seconds: u32) -> Receive {
        self.last_waiter += 1;
        crate::requests::receive(self.last_waiter, name, wait_seconds)
    }

    /// Receives one message without waiting.
    pub(crate) fn take(&mut self, name: &str) -> Option<TakenMessage> {
        let reply = self.poll(name, 0);
        let mut messages = received(self.take_reply(reply).expect("a short poll is answered at once"));
        assert!(messages.len() <= 1);
        messages.pop()
    }

    /// Disconnects the client that waits for `reply`, so that the reply cannot be delivered.
    pub(crate) fn leave(&mut self, reply: u64) {
        self.gone.insert(reply);
    }

    /// Removes and returns a reply.
    pub(crate) fn take_reply(&mut self, reply: u64) -> Option<Reply> {
        self.replies.remove(&reply)
    }

    /// Returns the text of the single message in a receive's reply, or `None` if the receive is still parked.
    pub(crate) fn text(&mut self, reply: u64) -> Option<String> {
        let messages = received(self.take_reply(reply)?);
        let [message] = &*messages else {
            panic!("one message, not {messages:?}");
        };
        Some(text(message))
    }

    pub(crate) fn is_empty_answer(&mut self, reply: u64) -> bool {
        self.take_reply(reply) == Some(Reply::Received(Vec::new()))
    }

    /// Runs one turn: makes a batch from the inbox, commits the batch, and collects the replies.
    pub(crate) fn turn(&mut self) -> PlayedTurn {
        let mut played = PlayedTurn::default();
        let mut entry = Vec::new();
        let mut turn = Turn::default();
        let now = now_at(self.now);

        if self.owner.step(now, &mut self.inputs, &mut entry, &mut turn) {
            played.commands = Entry::decode(&entry).unwrap().commands;
            played.entry_bytes = entry.len();
            match &self.refusal {
                Some(refusal) => self.owner.abandon(refusal, &mut turn),
                None => {
                    self.log.push(entry);
                    let index = LogIndex(self.log.len() as u64);
                    self.owner.commit(index, None, now, &mut turn);
                }
            }
        }

        self.kept = Some(self.owner.clock_reading(now));
        played.replies.clone_from(&turn.replies);
        for (to, reply) in turn.replies {
            if let (Reply::Received(messages), true) = (&reply, self.gone.contains(&to)) {
                self.owner.give_back(messages);
            }
            let earlier = self.replies.insert(to, reply);
            assert_eq!(earlier, None, "answered twice: {to}");
        }

        played
    }

    /// Gives messages back, as a client's connection does after a failed delivery.
    pub(crate) fn give_back(&mut self, messages: &[TakenMessage]) {
        let handles: Vec<Handle> = messages.iter().map(|message| message.delivery.handle).collect();
        if let Some(first) = handles.first() {
            let queue = first.queue;
            self.tell(Request::Release(Command::GiveBack { queue, handles }));
        }
    }

    /// Runs turns until the owner has no more work at this instant.
    pub(crate) fn settle(&mut self) -> Vec<PlayedTurn> {
        let mut all = Vec::new();
        loop {
            all.push(self.turn());
            if self.inputs.is_empty() && self.owner.next_wake().is_none_or(|at| at > self.now) {
                return all;
            }
            assert!(all.len() < TURNS_MAX, "the owner never comes to rest");
        }
    }

    /// Advances the time, and runs a turn at each wake-up that the owner requests.
    pub(crate) fn pass(&mut self, by: Duration) -> Vec<PlayedTurn> {
        let until = self.now + by;
        let mut all = Vec::new();
        while let Some(at) = self.owner.next_wake().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            all.extend(self.settle());
        }
        self.now = until;
        all
    }

    pub(crate) fn pass_seconds(&mut self, seconds: u64) -> Vec<PlayedTurn> {
        self.pass(Duration::from_secs(seconds))
    }

    /// Returns the committed entries.
    pub(crate) fn log(&self) -> &[Vec<u8>] {
        &self.log
    }

    /// Returns the message contents by slot, after a round trip through a snapshot.
    pub(crate) fn contents(&self) -> BTreeMap<u32, Vec<u8>> {
        let (state, contents) = self.owner.snapshot();
        let mut bytes = Vec::new();
        broker::write_snapshot(WallTime::default(), &state, &contents, &mut bytes).unwrap();

        let mut recovered = raised();
        recovered.snapshot(LogIndex(1), &mut &bytes[..]).unwrap();
        contents_of(&recovered)
    }

    /// Returns the number of committed entries.
    pub(crate) fn entries(&self) -> usize {
        self.log.len()
    }
}

/// Returns the duration of a lease or delay of `seconds`. The extra millisecond ensures that neither ends early.
pub(crate) fn lasting(seconds: u64) -> Duration {
    Duration::from_millis(seconds * 1_000 + 1)
}

pub(crate) fn now_at(monotonic: Duration) -> ClockSample {
    let millis = u64::try_from(monotonic.as_millis()).unwrap();
    ClockSample {
        monotonic,
        wall: WallTime::from_millis(STARTED_AT + millis),
    }
}

pub(crate) fn received(reply: Reply) -> Vec<TakenMessage> {
    match reply {
        Reply::Received(messages) => messages,
        Reply::Done
        | Reply::Enqueued(_)
        | Reply::Entries(_)
        | Reply::JobHolds(_)
        | Reply::GroupBacklogs(_)
        | Reply::Moved(_)
        | Reply::Published(_)
        | Reply::Job(_)
        | Reply::Workflow(_)
        | Reply::Parts(_)
        | Reply::Submitted(_)
        | Reply::Jobs(_)
        | Reply::Limits(_)
        | Reply::JobsSnapshot(_)
        | Reply::Restored(_)
        | Reply::Schedule(_)
        | Reply::Schedules(_)
        | Reply::OverdueTicks(_)
        | Reply::Messages(_)
        | Reply::Clock(_)
        | Reply::Archives(_)
        | Reply::Range(_)
        | Reply::Withheld(_)
        | Reply::BlockedGroups(_)
        | Reply::Tasks(_)
        | Reply::Page(_)
        | Reply::Description(_)
        | Reply::Queues(_)
        | Reply::Losses(_)
        | Reply::State(_)
        | Reply::LastEntry(_)
        | Reply::TopicTotals(_)
        | Reply::Mark(_)
        | Reply::ReceivedAfter { .. }
        | Reply::Refused(_)
        | Reply::Unknown
        | Reply::NoRoom
        | Reply::Throttled(_)
        | Reply::NotLeader { .. }
        | Reply::NotTaken => panic!("messages, not {reply:?}"),
    }
}

pub(crate) fn contents_of(recovered: &RecoveredPartition) -> BTreeMap<u32, Vec<u8>> {
    let slots = u32::try_from(recovered.partition.slots()).unwrap();
    let content = |slot: u32| match recovered.contents.get(types::Slot(slot), 0) {
        HeldContent::Memory(content) => Some((slot, content.to_vec())),
        HeldContent::Nowhere => None,
        HeldContent::Disk(stored) => panic!("{stored:?}, and there is no disk"),
    };
    (0..slots).filter_map(content).collect()
}

pub(crate) fn text(message: &TakenMessage) -> String {
    match &message.content {
        HeldContent::Memory(content) => text_of(content),
        HeldContent::Disk(_) | HeldContent::Nowhere => panic!("not in memory: {message:?}"),
    }
}

pub(crate) fn text_of(content: &[u8]) -> String {
    String::from_utf8(content.to_vec()).unwrap()
}
