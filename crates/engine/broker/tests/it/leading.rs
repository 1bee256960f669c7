//! An owner that gains and loses leadership, or has several batches in flight. The tests drive the owner turn by turn.

use std::time::Duration;

use broker::{Input, Limits, Owner, ReadRequest, Reply, Request, TakenMessage, Turn, WaiterId};
use journal::Ticket;
use queue_core::{Command, Entry};
use types::{LogIndex, Term, Timestamp};

use crate::node::{lasting, now_at, raised, received};
use crate::requests::{create, describe, key, receive, send, send_delayed, send_fifo};

struct Hand {
    owner: Owner<u64>,
    now: Duration,
    index: u64,
    replies: Vec<(u64, Reply)>,
    entry: Vec<u8>,
}

impl Hand {
    /// Creates an owner with the queue `q` that allows two batches in flight.
    fn new() -> Self {
        let mut hand = Self {
            owner: Owner::new(raised(), Limits::RELAXED, now_at(Duration::ZERO)),
            now: Duration::ZERO,
            index: 0,
            replies: Vec::new(),
            entry: Vec::new(),
        };
        hand.owner.allow_batches(2);
        hand.propose(1, &[(0, create("q", &[]))]);
        hand.commit(1);
        hand.replies.clear();
        hand
    }

    /// Runs a turn with the requests, and returns the commands of the resulting batch, if any.
    fn step(&mut self, requests: &[(u64, Request)]) -> Option<Vec<Command>> {
        let inputs = requests.iter().map(|(reply, request)| Input {
            request: request.clone(),
            reply: Some(*reply),
        });
        let mut inputs = inputs.collect();
        let mut turn = Turn::default();
        let now = now_at(self.now);
        let has_batch = self.owner.step(now, &mut inputs, &mut self.entry, &mut turn);
        self.replies.append(&mut turn.replies);
        has_batch.then(|| Entry::decode(&self.entry).unwrap().commands)
    }

    fn propose(&mut self, ticket: u64, requests: &[(u64, Request)]) -> Vec<Command> {
        let commands = self.step(requests).expect("there is a batch");
        self.owner.proposed(Ticket(ticket));
        commands
    }

    fn commit(&mut self, ticket: u64) {
        let mut turn = Turn::default();
        self.index += 1;
        let entry = (LogIndex(self.index), None);
        let now = now_at(self.now);
        assert!(self.owner.commit_proposal(Ticket(ticket), entry, now, &mut turn));
        self.replies.append(&mut turn.replies);
    }

    fn abandon(&mut self, ticket: u64, reply: &Reply) {
        let mut turn = Turn::default();
        assert!(self.owner.abandon_proposal(Ticket(ticket), reply, &mut turn));
        self.replies.append(&mut turn.replies);
    }

    fn end_term(&mut self) {
        let mut turn = Turn::default();
        self.owner.end_term(now_at(self.now), &mut turn);
        self.replies.append(&mut turn.replies);
    }

    fn poll(&self, reply: u64, wait_seconds: u32) -> (u64, Request) {
        (reply, Request::Receive(receive(reply, "q", wait_seconds)))
    }

    fn taken(&mut self, reply: u64) -> Vec<TakenMessage> {
        let at = self.replies.iter().position(|(to, _)| *to == reply);
        received(self.replies.remove(at.expect("it was answered")).1)
    }
}

#[test]
fn a_receive_cancelled_while_its_batch_is_on_its_way_does_not_wait_again() {
    let mut hand = Hand::new();
    hand.propose(2, &[(1, send("q", &["m"]))]);
    hand.commit(2);

    let receives = [hand.poll(2, 0), hand.poll(3, 20)];
    hand.propose(3, &receives);
    let cancel = Request::Cancel { waiter: WaiterId(3) };
    assert_eq!(hand.step(&[(4, cancel)]), None);

    hand.commit(3);
    assert_eq!(hand.taken(2).len(), 1);
    assert!(hand.taken(3).is_empty(), "whoever is told nothing has gone");
    assert_eq!(hand.owner.parked(), 0);
}

#[test]
fn an_answer_that_is_lost_while_its_attempt_is_repeated_takes_nothing_back() {
    let mut hand = Hand::new();
    hand.propose(2, &[(1, create("q.fifo", &[]))]);
    hand.commit(2);
    hand.propose(3, &[(3, send_fifo("q.fifo", "g", &["m"]))]);
    hand.commit(3);

    let attempt = |reply| {
        let mut receive = receive(reply, "q.fifo", 0);
        receive.attempt = Some([7; 16]);
        (reply, Request::Receive(receive))
    };

    hand.propose(4, &[attempt(4)]);
    hand.commit(4);
    let lost = hand.taken(4)[0].delivery.handle;

    hand.propose(5, &[attempt(5)]);
    let give_back = Request::Release(Command::GiveBack {
        queue: lost.queue,
        handles: vec![lost],
    });
    hand.propose(6, &[(6, give_back)]);
    hand.commit(5);
    hand.commit(6);
    assert_eq!(hand.taken(5)[0].delivery.handle, lost);

    let now = Request::Receive(receive(7, "q.fifo", 0));
    assert_eq!(hand.step(&[(7, now)]), None);
    assert!(hand.taken(7).is_empty(), "two clients have it");
}

#[test]
fn a_receive_parks_again_if_an_earlier_batch_took_its_message() {
    let mut hand = Hand::new();
    hand.propose(2, &[(1, send("q", &["m"]))]);
    hand.commit(2);

    let first = hand.poll(2, 0);
    let second = hand.poll(3, 20);
    hand.propose(3, &[first]);
    hand.propose(4, &[second]);
    assert!(!hand.owner.may_step(), "two are on their way");
    assert_eq!(
        hand.owner.next_wake(),
        None,
        "nothing can be done before one has arrived"
    );

    hand.commit(3);
    hand.commit(4);
    assert_eq!(hand.taken(2).len(), 1);
    assert_eq!(hand.owner.parked(), 1);

    hand.propose(5, &[(4, send("q", &["n"]))]);
    hand.commit(5);
    assert_eq!(hand.taken(3).len(), 1);
}

#[test]
fn a_give_back_is_proposed_until_it_is_committed() {
    let mut hand = Hand::new();
    hand.propose(2, &[(1, send("q", &["m"]))]);
    hand.commit(2);

    let poll = hand.poll(2, 0);
    hand.propose(3, &[poll]);
    hand.commit(3);
    let taken = hand.taken(2);

    hand.owner.give_back(&taken);
    let is_give_back = |commands: &[Command]| matches!(commands, [Command::GiveBack { .. }]);
    assert!(is_give_back(&hand.propose(4, &[])));

    hand.abandon(4, &Reply::Unknown);
    hand.end_term();
    assert_eq!(hand.step(&[]), None, "it may not");

    hand.owner.lead();
    assert!(is_give_back(&hand.propose(5, &[])));

    hand.commit(5);
    let poll = hand.poll(6, 0);
    hand.propose(6, &[poll]);
    hand.commit(6);
    assert_eq!(hand.taken(6)[0].delivery.receive_count, 1);
    assert_eq!(hand.step(&[]), None, "once is enough");
}

#[test]
fn an_uncommitted_tick_is_not_proposed_again_and_wakes_no_waiter() {
    let mut hand = Hand::new();
    hand.propose(2, &[(1, send_delayed("q", "m", 5))]);
    hand.commit(2);

    hand.now = lasting(5);
    assert_eq!(hand.propose(3, &[(2, describe("q"))]), [Command::Tick]);
    assert_eq!(hand.owner.next_wake(), None);
    assert_eq!(hand.step(&[(3, describe("q"))]), None, "it is on its way");

    hand.commit(3);
    let visible = |reply: &Reply| {
        if let Reply::Description(description) = reply {
            Some(description.counters.visible)
        } else {
            None
        }
    };

    let told: Vec<_> = hand
        .replies
        .iter()
        .map(|(to, reply)| (*to, visible(reply)))
        .collect();
    assert_eq!(told[1..], [(2, Some(1)), (3, Some(1))]);
}

#[test]
fn a_read_waits_for_a_tick_of_its_own_time() {
    let mut hand = Hand::new();
    hand.propose(
        2,
        &[(1, send_delayed("q", "m", 5)), (1, send_delayed("q", "n", 6))],
    );
    hand.commit(2);
    hand.replies.clear();

    hand.now = lasting(5);
    hand.propose(3, &[(2, describe("q"))]);
    hand.now = lasting(6);
    assert_eq!(hand.step(&[(3, describe("q"))]), None);

    hand.commit(3);
    let told: Vec<_> = hand.replies.iter().map(|(to, _)| *to).collect();
    assert_eq!(told, [2], "the second was due later");
    assert_eq!(hand.propose(4, &[]), [Command::Tick]);

    hand.commit(4);
    assert!(matches!(
        &hand.replies[1],
        (3, Reply::Description(description)) if description.counters.visible == 2
    ));
}

#[test]
fn a_follower_rejects_every_request_and_returns_the_remaining_wait_of_a_poll() {
    let mut hand = Hand::new();
    let poll = hand.poll(1, 20);
    assert_eq!(hand.step(&[poll]), None);

    hand.propose(2, &[(2, send_delayed("q", "m", 9))]);
    hand.now = Duration::from_secs(5);
    hand.end_term();

    let left = |seconds: u64| Reply::NotLeader {
        wait_left: Some(Duration::from_secs(seconds)),
    };
    assert_eq!(std::mem::take(&mut hand.replies), [(1, left(15))]);

    let refused = [
        (3, send("q", &["n"])),
        (4, describe("q")),
        (5, Request::Read(ReadRequest::FindQueue { key: key("q") })),
        hand.poll(6, 20),
    ];
    assert_eq!(hand.step(&refused), None);

    let answers = std::mem::take(&mut hand.replies);
    assert_eq!(answers.len(), 4);
    let not_leader = Reply::NotLeader { wait_left: None };
    assert!(
        answers.iter().all(|(_, reply)| *reply == not_leader),
        "{answers:?}"
    );
    assert_eq!(hand.owner.next_wake(), None);

    // The batch that was in flight still commits.
    hand.commit(2);
    assert!(matches!(&*hand.replies, [(2, Reply::Enqueued(_))]));
}

#[test]
fn a_take_rejected_after_the_term_leaves_its_receive_the_rest_of_its_wait() {
    let mut hand = Hand::new();
    hand.propose(2, &[(1, send("q", &["m"]))]);
    hand.commit(2);

    let poll = hand.poll(2, 20);
    hand.propose(3, &[poll]);

    hand.now = Duration::from_secs(2);
    hand.end_term();
    hand.replies.clear();
    hand.abandon(3, &Reply::NotTaken);
    let wait_left = Some(Duration::from_secs(18));
    assert_eq!(hand.replies, [(2, Reply::NotLeader { wait_left })]);
}

#[test]
fn a_new_leader_continues_the_clock_of_the_previous_leaders_entries() {
    let mut leader = Hand::new();
    let mut follower = Owner::<u64>::new(raised(), Limits::RELAXED, now_at(Duration::ZERO));
    follower.suspend();

    // The follower's monotonic clock has a different origin.
    let ahead = Duration::from_secs(1_000);
    let mut turn = Turn::default();
    let mut entries = vec![leader.entry.clone()];

    leader.now = Duration::from_secs(50);
    leader.propose(2, &[(1, send_delayed("q", "m", 10))]);
    entries.push(leader.entry.clone());
    leader.commit(2);

    for (index, entry) in (1..).zip(&entries) {
        let mut now = now_at(leader.now);
        now.monotonic += ahead;
        follower
            .commit_foreign(LogIndex(index), entry, None, now, &mut turn)
            .unwrap();
        follower.follow_clock(Term(1), follower.partition().clock());
    }
    assert!(turn.replies.is_empty() && turn.commit == broker::Commit::default());

    follower.lead();
    let mut take = |seconds: u64| {
        let mut now = now_at(lasting(seconds));
        now.monotonic += ahead;
        let mut turn = Turn::default();
        let mut entry = Vec::new();
        let request = Request::Receive(receive(1, "q", 0));
        let mut inputs = vec![Input {
            request,
            reply: Some(1),
        }];
        if follower.step(now, &mut inputs, &mut entry, &mut turn) {
            follower.commit(follower.index().next(), None, now, &mut turn);
        }
        received(turn.replies.remove(0).1).len()
    };

    assert_eq!((take(59), take(60)), (0, 1));
}

#[test]
fn the_stored_clock_reading_is_the_one_that_the_owner_would_use_as_leader() {
    let leader = Hand::new();
    let mut follower = Owner::<u64>::new(raised(), Limits::RELAXED, now_at(Duration::ZERO));
    follower.suspend();
    let mut turn = Turn::default();

    // The leader restarts after a power cut, so its clock is a minute behind.
    let now = now_at(Duration::from_secs(60));
    let entry = leader.entry.clone();
    follower
        .commit_foreign(LogIndex(1), &entry, None, now, &mut turn)
        .unwrap();
    assert!(
        follower.clock_reading(now).at >= Timestamp::ZERO.plus_seconds(60),
        "by its own clock"
    );

    follower.record_leader_entry(Term(2));
    let kept = follower.clock_reading(now);
    assert_eq!(kept.at, follower.partition().clock());

    // The follower's own clock would end that leader's leases early.
    follower.lead();
    follower.step(now, &mut Vec::new(), &mut Vec::new(), &mut turn);
    assert_eq!(follower.clock_reading(now), kept);
}
