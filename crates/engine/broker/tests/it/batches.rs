//! Batches: when a batch closes, and how requests are handled if their batch is not committed.

use std::sync::Arc;
use std::time::Duration;

use admission::Resource;
use broker::{LocalRead, QueueRef, ReadRequest, Receive, Reply, Request, Write};
use queue_core::{
    Command, LEVEL, OperatorChange, PeekOptions, Publish, PublishEntry, QueueError, SharedContent,
};
use types::{QueueKey, Sequence, TenantId, TopicKey};

use crate::node::{Node, lasting};
use crate::requests::{create, describe, entry, key, send, send_delayed};

const BATCH_BYTES: usize = 1024 * 1024;

#[test]
fn a_batch_closes_at_its_size_and_the_rest_follows_in_order() {
    let mut node = Node::with(&[create("q", &[])]);
    let body = "x".repeat(400 * 1024);
    let sends: Vec<u64> = (0..8).map(|_| node.submit(send("q", &[&body]))).collect();

    let played = node.settle();
    let sizes: Vec<usize> = played.iter().map(|turn| turn.commands.len()).collect();
    assert_eq!(
        sizes,
        [3, 3, 2],
        "it closes with the command that reaches the limit"
    );
    assert!(
        played
            .iter()
            .all(|turn| turn.entry_bytes < BATCH_BYTES + 401 * 1024)
    );

    let answered = played.iter().flat_map(|turn| &turn.replies).map(|(to, _)| *to);
    assert_eq!(answered.collect::<Vec<_>>(), sends);
}

#[test]
fn a_batch_always_accepts_one_command_however_large() {
    let mut node = Node::with(&[create("q", &[])]);
    let body = "x".repeat(1024 * 1024);
    let first = node.submit(send("q", &[&body]));
    let second = node.submit(send("q", &["small"]));
    let played = node.settle();
    assert_eq!(played.len(), 2);
    assert_eq!((played[0].replies[0].0, played[1].replies[0].0), (first, second));
}

#[test]
fn every_request_of_a_batch_with_an_unknown_outcome_gets_that_error() {
    let mut node = Node::with(&[create("q", &[]), create("r", &[])]);
    node.ask(send("q", &["m"]));
    node.ask(send_delayed("r", "due", 1));
    node.now = lasting(1);

    let receive = Request::Receive(node.receive("q", 20));
    let requests = [send("q", &["n"]), receive, create("s", &[]), describe("r")];
    let replies = requests.map(|request| node.submit(request));

    node.refusal = Some(Reply::Unknown);
    let played = node.turn();
    assert!(
        matches!(played.commands.last(), Some(Command::Tick)),
        "the read waits for a tick"
    );
    for reply in replies {
        assert_eq!(node.take_reply(reply), Some(Reply::Unknown));
    }

    node.refusal = None;
    assert_eq!(
        node.ask(Request::Read(ReadRequest::FindQueue { key: key("s") })),
        missing()
    );
    assert_eq!(node.take("q").map(|m| m.delivery.receive_count), Some(1));
    node.restart();
}

#[test]
fn a_refused_take_leaves_its_message_to_the_next_waiter() {
    let mut node = Node::with(&[create("q", &[])]);
    node.ask(send_delayed("q", "m", 1));
    let polls = [node.poll("q", 20), node.poll("q", 20)];

    node.now = lasting(1);
    node.turn();
    node.refusal = Some(Reply::NotTaken);
    node.turn();
    assert_eq!(node.take_reply(polls[0]), Some(Reply::NotTaken));

    node.refusal = None;
    node.pass_seconds(1);
    assert_eq!(
        node.text(polls[1]).as_deref(),
        Some("m"),
        "it does not wait for its deadline"
    );
}

#[test]
fn a_journal_that_rejects_every_entry_is_not_retried_in_a_busy_loop() {
    let mut node = Node::with(&[create("q", &[])]);
    for _ in 0..100 {
        node.submit(send("q", &["m"]));
    }
    node.settle();

    node.ask(send_delayed("q", "later", 1));
    node.ask(Request::purge_queue(key("q")));
    node.ask(send_delayed("q", "due", 1));
    let poll = node.poll("q", 20);

    node.now = Duration::from_secs(1);
    node.refusal = Some(Reply::NotTaken);
    let turns = node.pass_seconds(10).len();
    assert!((2..=200).contains(&turns), "{turns} turns in ten seconds");
    assert_eq!(node.take_reply(poll), None, "its wait is not over");

    node.refusal = None;
    node.pass_seconds(1);
    assert_eq!(node.text(poll).as_deref(), Some("due"));
}

#[test]
fn a_request_gets_a_response_while_the_journal_rejects_every_entry() {
    let mut node = Node::with(&[create("q", &[])]);
    node.refusal = Some(Reply::NotTaken);
    for _ in 0..3 {
        assert_eq!(node.ask(send("q", &["m"])), Reply::NotTaken);
        assert_eq!(
            node.ask(Request::Read(ReadRequest::FindQueue { key: key("q") })),
            Reply::Done
        );
    }

    node.refusal = None;
    assert!(
        matches!(node.ask(send("q", &["m"])), Reply::Enqueued(_)),
        "at once when it takes again"
    );
}

#[test]
fn a_command_is_accepted_once_its_feature_level_is_raised() {
    let mut node = Node::with(&[]);
    node.owner = broker::Owner::new(
        broker::recover(),
        broker::Limits::RELAXED,
        crate::node::now_at(node.now),
    );

    let account = |name: &str| {
        Request::operate(OperatorChange::CreateTenant {
            tenant: TenantId::DEV,
            name: name.into(),
        })
    };

    assert_eq!(
        node.ask(account("early")),
        Reply::Refused(QueueError::LevelTooLow)
    );

    node.tell(Request::Internal(Command::RaiseLevel { level: LEVEL }));
    assert_eq!(node.ask(account("first")), Reply::Done);
}

fn missing() -> Reply {
    Reply::Refused(QueueError::NoSuchQueue)
}

#[test]
fn a_neighbour_does_not_wait_for_thousands_of_lists_or_refused_publishes() {
    let tenant = "000000000001".parse().unwrap();
    let topic = TopicKey {
        tenant,
        name: "t".parse().unwrap(),
    };

    let change = |step| {
        let key = topic.clone();
        let command = Command::Topic(Box::new(queue_core::TopicChange { key, step }));
        Request::Write(Write { key: None, command })
    };

    let list = Request::Read(ReadRequest::ListQueues {
        tenant,
        prefix: String::new(),
        after: None,
        max: 1_000,
    });

    let contents = vec![SharedContent {
        bytes: entry("m").content,
        size_bytes: 1,
        subscriptions: std::iter::repeat_n(1, 1_000).collect(),
    }];
    let messages = vec![PublishEntry {
        contents,
        ..PublishEntry::default()
    }];
    let publish = Publish {
        key: topic.clone(),
        revision: None,
        messages,
        denied: queue_core::DeniedQueues::default(),
    };

    let command = Command::Publish(publish.into());
    for request in [list, Request::Write(Write { key: None, command })] {
        let mut node = Node::with(&[
            create("q", &[]),
            Request::create_queue(QueueKey { tenant, ..key("a") }, Vec::new(), Vec::new()),
            change(crate::topics::creation()),
        ]);
        node.ask(change(queue_core::TopicStep::Subscribe {
            subscription: crate::topics::subscription("a"),
            backfill_from: None,
        }));

        // The copies of one publish do not fit in memory.
        node.owner.set_held_limits(broker::HeldLimits {
            memory_max: 16 << 10,
            ..broker::HeldLimits::NONE
        });

        for _ in 0..2_000 {
            node.submit(request.clone());
        }
        let neighbour = node.submit(send("q", &["m"]));
        let first = node.turn();
        assert_eq!(first.commands, [], "nothing is written for them");

        let answered = first.replies.len() + node.turn().replies.len();
        assert!(
            answered < 20 && node.take_reply(neighbour).is_some(),
            "{answered}"
        );
    }
}

#[test]
fn concurrent_local_reads_share_one_copy_of_the_state() {
    let mut node = Node::with(&[create("q", &[])]);

    let look = |node: &mut Node| {
        let asked = [(); 2].map(|()| node.submit(Request::LocalRead(LocalRead::State)));
        node.turn();
        asked.map(|asked| match node.take_reply(asked) {
            Some(Reply::State(shown)) => shown.0,
            other => panic!("a state, not {other:?}"),
        })
    };

    let [first, second] = look(&mut node);
    assert!(Arc::ptr_eq(&first, &second));

    node.ask(create("new", &[]));
    assert!(look(&mut node)[0].queue_id(&key("new")).is_some());
}

#[test]
fn a_neighbours_page_needs_no_scan_however_many_another_account_asks_for() {
    let theirs = QueueKey {
        tenant: "000000000001".parse().unwrap(),
        ..key("q")
    };
    let create_theirs = Request::create_queue(theirs.clone(), Vec::new(), Vec::new());
    let mut node = Node::with(&[create("q", &[]), create_theirs]);

    let page = |key| {
        Request::LocalRead(LocalRead::Messages(
            QueueRef::Key(key),
            PeekOptions::after(Sequence(0), 10),
        ))
    };

    let flood: Vec<_> = (0..100).map(|_| node.submit(page(key("q")))).collect();
    let neighbour = node.submit(page(theirs));
    node.turn();
    let mut is_found = |asked| matches!(node.take_reply(asked), Some(Reply::Messages(Some(_))));
    assert!(is_found(neighbour));
    assert_eq!(flood.into_iter().filter(|asked| is_found(*asked)).count(), 4);
}

#[test]
fn a_neighbour_does_not_wait_for_thousands_of_receives() {
    let theirs = QueueKey {
        tenant: "000000000001".parse().unwrap(),
        ..key("q")
    };
    let mut node = Node::with(&[create("q", &[]), create("other", &[])]);
    node.ask(Request::create_queue(theirs.clone(), Vec::new(), Vec::new()));

    let poll = |node: &mut Node| {
        let receive = Receive {
            key: theirs.clone(),
            ..node.receive("q", 20)
        };
        node.submit(Request::Receive(receive))
    };

    let Request::Write(delayed) = send_delayed("q", "m", 1) else {
        panic!("a send is a change");
    };
    for _ in 0..4_000 {
        let key = Some(theirs.clone());
        let command = delayed.command.clone();
        node.submit(Request::Write(Write { key, command }));
    }

    node.settle();
    node.ask(send_delayed("q", "due", 1));
    for _ in 0..2_000 {
        poll(&mut node);
    }
    let waiting = node.poll("q", 20);
    node.settle();

    // A tick wakes all 2,000 waiters, and 2,000 more receives arrive.
    node.now += Duration::from_secs(2);
    node.turn();
    for _ in 0..2_000 {
        poll(&mut node);
    }

    let sending = node.submit(send("other", &["m"]));
    let commands = node.turn().commands.len() + node.turn().commands.len();
    assert!(commands < 1_100, "{commands}");
    assert_eq!(node.text(waiting).as_deref(), Some("due"));
    assert!(node.take_reply(sending).is_some());
}

#[test]
fn an_account_is_paused_after_expensive_work_and_other_accounts_continue() {
    let theirs = |name: &str| {
        let tenant = "000000000001".parse().unwrap();
        Request::create_queue(QueueKey { tenant, ..key(name) }, Vec::new(), Vec::new())
    };
    let mut node = Node::with(&[create("q", &[])]);

    node.owner.applying_took(node.now, node.now);
    node.ask(theirs("expensive"));

    let began = node.now;
    let took = Duration::from_millis(200);
    node.now += took;
    node.owner.applying_took(began, node.now);

    let resting = node.submit(theirs("next"));
    assert!(matches!(node.ask(send("q", &["m"])), Reply::Enqueued(_)));

    node.pass(took / 2);
    assert_eq!(node.take_reply(resting), None);

    node.pass(took / 2);
    assert_eq!(node.take_reply(resting), Some(Reply::Done));
}

#[test]
fn messages_that_an_account_gives_back_do_not_delay_a_readiness_check() {
    let mut node = Node::with(&[create("q", &[])]);
    node.ask(send("q", &["m"]));
    let taken = [node.take("q").unwrap()];

    (0..20_000).for_each(|_| node.give_back(&taken));
    node.turn();
    let check = node.submit(Request::Read(ReadRequest::LastEntry));
    node.turn();
    assert!(node.take_reply(check).is_some());
}

/// Submits ten sends for each of `accounts` accounts, and returns the replies. Each send fills a batch and takes 300 ms
/// to apply.
fn slow_sends(accounts: u64, is_stopping: bool) -> Vec<Reply> {
    let mut node = Node::with(&[]);
    let body = "x".repeat(BATCH_BYTES);
    let queues = (1..=accounts).map(|account| QueueKey {
        tenant: format!("{account:012}").parse().unwrap(),
        ..key("q")
    });
    let mut sends = Vec::new();

    for queue in queues {
        node.ask(Request::create_queue(queue.clone(), Vec::new(), Vec::new()));
        let send = |queue| Command::Enqueue {
            queue,
            entries: vec![entry(&body)],
        };
        sends.extend((0..10).map(|_| Request::write(queue.clone(), send)));
    }

    if is_stopping {
        node.ask(Request::EndPolls);
    }

    node.owner.applying_took(node.now, node.now);
    let sends: Vec<u64> = sends.into_iter().map(|send| node.submit(send)).collect();
    let read = node.submit(describe("none"));

    for _ in 0..40 {
        // Time spent waiting for the disk never causes throttling.
        node.now += Duration::from_secs(10);
        node.turn();
        let began = node.now;
        node.now += Duration::from_millis(300);
        node.owner.applying_took(began, node.now);
    }

    assert_eq!(node.take_reply(read), Some(missing()));
    let replies = sends.into_iter().map(|send| node.take_reply(send).unwrap());
    replies.collect()
}

#[test]
fn requests_are_refused_after_a_second_of_the_work_of_their_own_account() {
    let is_throttled = |reply: &Reply| *reply == Reply::Throttled(Resource::InboxRequests);
    for own in slow_sends(3, false).chunks(10) {
        assert!(own[..4].iter().all(|reply| matches!(reply, Reply::Enqueued(_))));
        assert!(own[4..].iter().all(is_throttled));
    }
    let stopping = slow_sends(3, true);
    assert_eq!(stopping.iter().filter(|reply| is_throttled(reply)).count(), 26);
}
