//! Receives that wait for a job limit, and claims from several queues: which waiter wakes, when, and which entries are
//! written.

use std::time::Duration;

use broker::{
    ReadRequest, Receive, Reply, Request, TakenMessage, WaiterId, decode_reply, decode_request, encode_reply,
    encode_request,
};
use job_core::Word;
use queue_core::{Command, Entry, JobLimits, LimitsStatus, QueueError, Rate};
use types::LogIndex;

use crate::forwarded::fixture;
use crate::node::{Node, received, text};
use crate::requests::{create, delete, key, receive, send, send_delayed};

const LONG: u32 = 20;

fn node() -> Node {
    Node::with(&[create("high", &[]), create("low", &[])])
}

fn limit(name: &str, concurrency: Option<u32>, rate: Option<(u32, u32)>) -> Request {
    let limits = JobLimits {
        concurrency,
        rate: rate.map(|(jobs, per_seconds)| Rate { jobs, per_seconds }),
        ..JobLimits::default()
    };
    Request::write(key(name), |queue| Command::LimitJobs { queue, limits })
}

/// Turns a receive from `high` into a claim from both `high` and `low`.
fn of_both(receive: Receive) -> Request {
    Request::Receive(Receive {
        others: [key("low").name].into(),
        worker: Some(Word::known("worker").into()),
        ..receive
    })
}

fn claim(node: &mut Node, wait_seconds: u32) -> u64 {
    let request = of_both(node.receive("high", wait_seconds));
    node.submit(request)
}

/// Returns the text of the single job that a claim received, and the rank of the job's queue.
fn claimed(node: &mut Node, reply: u64) -> (String, u8) {
    let taken = received(node.take_reply(reply).expect("it is answered"));
    (text(&taken[0]), taken[0].delivery.claim.as_ref().unwrap().rank)
}

fn receives_written(node: &Node) -> usize {
    let commands = node
        .log()
        .iter()
        .flat_map(|entry| Entry::decode(entry).unwrap().commands);
    commands
        .filter(|command| matches!(command, Command::Receive { .. }))
        .count()
}

#[test]
fn a_free_slot_wakes_one_poll_and_nothing_else_is_written() {
    let mut node = node();
    node.ask(limit("low", Some(1), None));
    let polls = [(); 4].map(|()| node.poll("low", LONG));

    node.ask(send("low", &["1", "2", "3", "4", "5"]));
    let first = received(node.take_reply(polls[0]).unwrap());
    node.ask(send("low", &["6"]));
    assert!(node.take("low").is_none());
    assert_eq!((node.owner.parked(), receives_written(&node)), (3, 1));

    node.ask(delete("low", &[first[0].delivery.handle]));
    assert_eq!(node.text(polls[1]).as_deref(), Some("2"));
    assert_eq!((node.owner.parked(), receives_written(&node)), (2, 2));

    node.ask(limit("low", None, None));
    assert_eq!((node.owner.parked(), receives_written(&node)), (0, 4));
}

#[test]
fn a_rate_wakes_polls_when_it_allows_more_also_after_a_restart() {
    let mut node = node();
    node.ask(limit("low", None, Some((2, 5))));
    node.ask(send("low", &["1", "2", "3", "4", "5", "6"]));
    assert!(node.take("low").is_some() && node.take("low").is_some());

    node.restart();
    node.ask(limit("low", None, Some((2, 5))));
    let entries = node.entries();
    assert!(node.take("low").is_none());

    let polls = [(); 3].map(|()| node.poll("low", LONG));
    assert!(node.pass_seconds(5).is_empty(), "no turn is needed");
    assert_eq!((node.owner.parked(), node.entries()), (3, entries));

    node.pass(Duration::from_millis(1));
    assert_eq!(polls.map(|poll| node.text(poll).is_some()), [true, true, false]);

    node.pass(Duration::from_millis(5_001));
    assert_eq!(node.text(polls[2]).as_deref(), Some("5"));
    assert_eq!(receives_written(&node), 5);
}

#[test]
fn a_poll_that_times_out_passes_its_rate_limited_turn_to_the_next_poll() {
    let mut node = node();
    node.ask(limit("low", None, Some((1, 5))));
    node.ask(send("low", &["1", "2"]));
    node.take("low").unwrap();

    let short = node.poll("low", 2);
    let long = node.poll("low", LONG);
    node.pass_seconds(6);
    assert!(node.is_empty_answer(short));
    assert_eq!(node.text(long).as_deref(), Some("2"));
}

#[test]
fn claims_of_one_batch_go_on_to_the_next_queue_without_an_empty_receive() {
    let mut node = node();
    node.ask(send("low", &["l"]));
    node.ask(send("high", &["h"]));

    let claims = [(); 3].map(|()| claim(&mut node, 0));
    node.settle();
    assert_eq!(claimed(&mut node, claims[0]), ("h".to_owned(), 0));
    assert_eq!(claimed(&mut node, claims[1]), ("l".to_owned(), 1));
    assert!(node.is_empty_answer(claims[2]));
    assert_eq!(receives_written(&node), 2);
}

#[test]
fn a_claim_waits_on_all_its_queues_and_leaves_them_all() {
    let mut node = node();
    let claims = [(); 3].map(|()| claim(&mut node, LONG));
    node.settle();

    let entries = node.entries();
    node.ask(send("low", &["l"]));
    node.ask(send("high", &["h"]));
    assert_eq!(
        node.entries(),
        entries + 2,
        "each job is taken in the entry that brings it"
    );
    assert_eq!(claimed(&mut node, claims[0]), ("l".to_owned(), 1));
    assert_eq!(claimed(&mut node, claims[1]), ("h".to_owned(), 0));

    node.ask(Request::write(key("low"), |queue| Command::DeleteQueue { queue }));
    assert_eq!(
        node.take_reply(claims[2]),
        Some(Reply::Refused(QueueError::NoSuchQueue))
    );

    node.ask(send("high", &["stays"]));
    assert_eq!((node.owner.parked(), receives_written(&node)), (0, 2));
}

#[test]
fn a_claim_that_prefers_another_queue_passes_its_wake_on() {
    let mut node = node();
    node.ask(send_delayed("low", "l", 1));
    node.ask(send_delayed("high", "h", 1));

    let both = claim(&mut node, LONG);
    let only_low = node.poll("low", LONG);
    node.pass_seconds(2);
    assert_eq!(claimed(&mut node, both), ("h".to_owned(), 0));
    assert_eq!(node.text(only_low).as_deref(), Some("l"));
}

#[test]
fn a_short_claim_sees_a_due_job_first_and_goes_on_if_the_timer_was_of_another_queue() {
    let mut node = node();
    node.ask(send("low", &["l"]));
    node.ask(send_delayed("high", "h", 1));
    node.ask(send_delayed("low", "later", 3));

    for expected in [("h", 0), ("l", 1)] {
        node.pass_seconds(2);
        let reply = claim(&mut node, 0);
        node.settle();
        assert_eq!(claimed(&mut node, reply), (expected.0.to_owned(), expected.1));
    }
}

#[test]
fn a_queue_at_its_limit_is_passed_over_until_it_allows_more() {
    let mut node = node();
    node.ask(limit("high", None, Some((1, 5))));
    node.ask(send("high", &["h1", "h2"]));
    node.ask(send("low", &["l"]));

    let claims = [(); 3].map(|()| claim(&mut node, LONG));
    node.settle();
    node.pass_seconds(6);
    assert_eq!(claims.map(|reply| claimed(&mut node, reply).0), ["h1", "l", "h2"]);
    assert_eq!(receives_written(&node), 3);
}

#[test]
fn requests_and_replies_about_limits_and_several_queues_keep_their_bytes() {
    let mut node = node();

    // The recorded reply names the fourth entry.
    node.ask(create("unused", &[]));
    node.ask(send("low", &["l"]));
    let taken: Vec<TakenMessage> = received(node.ask(of_both(receive(1, "high", 0))));
    let set = limit("low", Some(10), Some((300, 60)));
    node.ask(set.clone());

    let read = Request::Read(ReadRequest::Limits { key: key("low") });
    let status = node.ask(read.clone());
    assert!(matches!(status, Reply::Limits(LimitsStatus { running: 1, .. })));

    let mut written = Vec::new();
    for request in [set, read, of_both(receive(WaiterId::NONE.0, "high", LONG))] {
        let bytes = encode_request(&request);
        assert_eq!(decode_request(&bytes), Ok(request));
        written.push(bytes);
    }

    let entry = LogIndex(9);
    for reply in [status, Reply::ReceivedAfter { entry, taken }] {
        let bytes = encode_reply(&reply);
        assert_eq!(decode_reply(&bytes), Ok(reply));
        written.push(bytes);
    }

    let line = |bytes: &Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n";
    let written: String = written.iter().map(line).collect();
    assert_eq!(written, fixture("forward-1-limits.txt", &written));
}
