//! The running broker: threads, the inbox, and futures that are dropped.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::{Duration, Instant};

use admission::Resource;
use broker::{BrokerError, InboxLimits, ReceiveOptions, ReceivedBatch, Status};
use job_core::{MissedTicks, Rule, Word};
use queue_core::{AttributeChange, Counters, QueueError, RedrivePolicy, ScheduleStep};
use simulator::{Random, SimDisk};
use tokio::time::timeout;
use types::{QueueKey, TenantId};

use crate::node::text_of;
use crate::requests::{entry, key};
use crate::schedules::definition;
use crate::served::{Driver, Settings, TestBroker, poll_once, receive, send, until};

by_both_drivers!(
    waits_and_leases_end_in_real_time_also_right_after_a_restart,
    a_message_is_sent_received_and_deleted + redis,
    senders_that_come_while_a_sync_runs_share_the_next_one + redis,
    a_full_inbox_rejects_new_requests_and_keeps_accepted_requests + redis,
    waiting_requests_are_bounded_even_if_batches_are_small + redis,
    a_dropped_receive_is_cancelled_and_nothing_is_taken_for_it + redis,
    a_receive_dropped_after_its_answer_was_sent_is_undone + redis,
    a_take_is_given_back_unless_it_was_delivered + redis,
    a_zero_visibility_receive_counts_only_after_its_response_is_delivered + redis,
    a_lease_that_ends_before_its_answer_arrives_does_not_count + redis,
    a_receive_in_flight_at_a_crash_does_not_count,
    a_zero_visibility_receive_in_flight_at_a_crash_does_not_count,
    polls_end_with_nothing_when_they_are_ended_and_when_the_broker_stops + redis,
    a_stop_answers_what_was_accepted_and_refuses_the_rest + redis,
    concurrent_clients_that_disconnect_lose_no_message_and_share_no_lease + redis,
);

async fn a_message_is_sent_received_and_deleted(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let broker = &served.broker;
    assert_eq!(broker.status(), Status::Serving);

    served.send("hello").await.unwrap();
    let received = served.receive(0).await.unwrap();
    let [message] = &*received.messages else {
        panic!("one message, not {received:?}");
    };
    assert_eq!(
        (text_of(&message.content).as_str(), message.delivery.receive_count),
        ("hello", 1)
    );

    received.take.unwrap().delivered();
    let handle = message.delivery.handle;
    let sealed = broker.seal(TenantId::DEV, &handle);
    assert_eq!(broker.open(TenantId::DEV, &sealed), Some(handle));
    assert_eq!(
        broker.change_visibility(key("q"), vec![(handle, 60)]).await,
        Ok(vec![Ok(())])
    );
    assert_eq!(broker.delete(key("q"), vec![handle]).await, Ok(vec![Ok(())]));

    let description = broker.describe_queue(key("q")).await.unwrap();
    assert_eq!(description.counters, Counters::default());

    let missing: QueueKey = key("no-such");
    let refused = broker.delete(missing, vec![handle]).await;
    assert_eq!(refused, Err(BrokerError::Queue(QueueError::NoSuchQueue)));

    let page = broker
        .list_queues(TenantId::DEV, String::new(), None, 10)
        .await
        .unwrap();
    assert_eq!((page.names, page.has_more), (vec![key("q").name], false));

    served.stop();
}

async fn senders_that_come_while_a_sync_runs_share_the_next_one(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let before = served.counts.now();

    let came = served.gate.came();
    served.gate.shut();
    let mut senders = vec![tokio::spawn(send(served.broker.clone(), "first".to_owned()))];
    until("the first commit stands before its sync", || {
        served.gate.came() > came
    })
    .await;

    for n in 0..64 {
        senders.push(tokio::spawn(send(served.broker.clone(), n.to_string())));
    }
    until("all others wait", || served.broker.waiting() == 64).await;

    served.gate.open();
    for sender in senders {
        sender.await.unwrap().unwrap();
    }

    let after = served.counts.now();
    assert_eq!(
        (after.sent - before.sent, after.commits - before.commits),
        (65, 2)
    );

    // Sealing an idle log also counts as a sync.
    assert!(
        after.syncs - before.syncs <= 4,
        "{} syncs",
        after.syncs - before.syncs
    );

    served.stop();
}

async fn a_full_inbox_rejects_new_requests_and_keeps_accepted_requests(driver: Driver) {
    let inbox = InboxLimits {
        requests_max: 8,
        ..InboxLimits::default()
    };
    let served = TestBroker::with_queue(&Settings {
        inbox,
        ..Settings::of(driver)
    })
    .await;

    let came = served.gate.came();
    served.gate.shut();
    let mut accepted = vec![tokio::spawn(send(served.broker.clone(), "0".to_owned()))];
    until("the first commit stands before its sync", || {
        served.gate.came() > came
    })
    .await;

    for n in 1..=4 {
        accepted.push(tokio::spawn(send(served.broker.clone(), n.to_string())));
        until("it waits", || served.broker.waiting() == n).await;
    }

    let throttled = BrokerError::Throttled(Resource::InboxRequests);
    assert_eq!(served.send("too many").await, Err(throttled.clone()));
    assert_eq!(served.receive(20).await.unwrap_err(), throttled);

    // Another account's request is still accepted, because the first account has used up only its own share.
    let neighbour = QueueKey {
        tenant: "000000000001".parse().unwrap(),
        name: "q".parse().unwrap(),
    };
    let neighbour = tokio::spawn({
        let broker = served.broker.clone();
        async move { broker.find_queue(neighbour).await }
    });
    until("its request waits too", || served.broker.waiting() == 5).await;

    let ends = tokio::spawn({
        let broker = served.broker.clone();
        async move { broker.end_polls().await }
    });
    until("the end of polls is never refused", || {
        served.broker.waiting() == 6
    })
    .await;

    served.gate.open();
    assert_eq!(neighbour.await.unwrap(), Err(QueueError::NoSuchQueue.into()));
    for sender in accepted {
        sender.await.unwrap().unwrap();
    }
    ends.await.unwrap().unwrap();
    assert_eq!(served.counts.now().sent, 5);

    served.stop();
}

async fn waiting_requests_are_bounded_even_if_batches_are_small(driver: Driver) {
    const MOST: usize = 8;

    let inbox = InboxLimits {
        requests_max: MOST,
        ..InboxLimits::default()
    };
    let served = TestBroker::with_queue(&Settings {
        inbox,
        ..Settings::of(driver)
    })
    .await;

    // Two of these bodies fill a batch.
    let body = "x".repeat(200 * 1024);
    served.gate.shut();
    let mut accepted = Vec::new();

    for round in 0..20 {
        let came = served.gate.came();
        loop {
            let mut sender = Box::pin(send(served.broker.clone(), body.clone()));
            match poll_once(&mut sender) {
                Poll::Pending => accepted.push(sender),
                Poll::Ready(result) => {
                    assert_eq!(result, Err(BrokerError::Throttled(Resource::InboxRequests)));
                    break;
                }
            }
        }

        if round > 0 {
            served.gate.let_one_pass();
        }
        until("the next commit stands before its sync", || {
            served.gate.came() > came
        })
        .await;
    }

    let unanswered = accepted.len() as u64 - served.counts.now().sent;
    assert!(unanswered <= 3 * MOST as u64, "{unanswered} requests wait");

    served.gate.open();
    for sender in accepted {
        sender.await.unwrap();
    }
    served.stop();
}

async fn a_dropped_receive_is_cancelled_and_nothing_is_taken_for_it(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let mut parked = Box::pin(served.receive(20));
    assert!(poll_once(&mut parked).is_pending());
    until("it is parked", || served.counts.now().parked == 1).await;

    drop(parked);
    until("it is out", || served.counts.now().parked == 0).await;

    served.send("m").await.unwrap();
    assert_eq!(served.take().await, Some(("m".to_owned(), 1)));
    assert_eq!(
        (served.counts.now().received, served.counts.now().given_back),
        (1, 0)
    );
    served.stop();
}

async fn a_receive_dropped_after_its_answer_was_sent_is_undone(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let mut parked = Box::pin(served.receive(20));
    assert!(poll_once(&mut parked).is_pending());

    served.send("m").await.unwrap();
    until("the take is committed", || served.counts.now().received == 1).await;

    // Replies are sent in order, so this reply proves that the receive's reply was sent.
    served.broker.find_queue(key("q")).await.unwrap();
    drop(parked);
    let again = served.receive(20).await.unwrap();
    assert_eq!(again.messages[0].delivery.receive_count, 1);
    assert_eq!(served.counts.now().given_back, 1);

    again.take.unwrap().delivered();
    served.stop();
}

async fn a_take_is_given_back_unless_it_was_delivered(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    served.send("m").await.unwrap();
    let received = served.receive(0).await.unwrap();

    drop(received);
    let again = served.receive(20).await.unwrap();
    assert_eq!(again.messages[0].delivery.receive_count, 1);

    again.take.unwrap().delivered();
    assert_eq!(served.take().await, None, "the lease runs");
    served.stop();
}

async fn polls_end_with_nothing_when_they_are_ended_and_when_the_broker_stops(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let parked = tokio::spawn(served.receive(20));
    until("it is parked", || served.counts.now().parked == 1).await;

    served.broker.end_polls().await.unwrap();
    assert!(parked.await.unwrap().unwrap().messages.is_empty());
    assert!(served.receive(20).await.unwrap().messages.is_empty());

    served.send("accepted while it drains").await.unwrap();
    served.broker.refuse_clients().await;
    assert_eq!(served.send("late").await.err(), Some(BrokerError::Stopping));
    assert_eq!(served.receive(0).await.err(), Some(BrokerError::Stopping));
    served.stop();

    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let parked = tokio::spawn(served.receive(20));
    until("it is parked", || served.counts.now().parked == 1).await;

    served.stop();
    let answer = parked.await.unwrap().map(|received| received.messages.len());
    assert_eq!(answer, Ok(0), "what was accepted is answered");
}

async fn a_stop_answers_what_was_accepted_and_refuses_the_rest(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;

    let came = served.gate.came();
    served.gate.shut();
    let first = tokio::spawn(send(served.broker.clone(), "1".to_owned()));
    until("the first commit stands before its sync", || {
        served.gate.came() > came
    })
    .await;

    let second = tokio::spawn(send(served.broker.clone(), "2".to_owned()));
    until("the second waits", || served.broker.waiting() == 1).await;

    served.broker.stop();
    assert_eq!(served.send("3").await, Err(BrokerError::Stopping));
    assert_eq!(served.broker.status(), Status::Stopping);

    served.gate.open();
    let broker = served.broker.clone();
    served.thread.join().unwrap();
    assert_eq!(broker.status(), Status::Stopped);
    assert_eq!((first.await.unwrap(), second.await.unwrap()), (Ok(()), Ok(())));
    assert_eq!(broker.find_queue(key("q")).await, Err(BrokerError::Stopping));
}

async fn waits_and_leases_end_in_real_time_also_right_after_a_restart(driver: Driver) {
    let settings = Settings {
        has_real_time: true,
        ..Settings::of(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    until("the next segment is there", || served.gate.prepared() > 0).await;

    let disk = served.stop().kill();
    let served = TestBroker::start(&disk, &settings);

    let began = Instant::now();
    let patience = Duration::from_secs(10);
    let empty = timeout(patience, served.receive(1)).await.expect("its wait ends");
    assert!(empty.unwrap().messages.is_empty());
    assert!(
        began.elapsed() >= Duration::from_secs(1),
        "and not before its time"
    );

    served.send("m").await.unwrap();
    let options = ReceiveOptions {
        max: 1,
        visibility_timeout_seconds: Some(1),
        wait_seconds: Some(0),
        attempt: None,
        worker: None,
    };
    let first = served.broker.receive(key("q"), options).await.unwrap();
    first.take.unwrap().delivered();

    let again = timeout(patience, served.receive(20))
        .await
        .expect("the lease ends");
    assert_eq!(again.unwrap().messages[0].delivery.receive_count, 2);

    served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_reactor_commits_by_itself_only_while_the_disk_is_quick() {
    let served = TestBroker::with_queue(&Settings::of(Driver::Reactor)).await;

    // The commit thread also wakes for other work and may run any turn, so the reactor runs only some turns.
    commits_on_the_reactor(&served).await;

    served.gate.slow_down(Duration::from_millis(50));
    served.send("slow").await.unwrap();
    for _ in 0..20 {
        served.send("slow still").await.unwrap();
        assert!(!served.gate.is_by_reactor(), "the disk is slow");
    }

    served.gate.slow_down(Duration::ZERO);
    commits_on_the_reactor(&served).await;
    served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_ends_although_a_schedule_is_due_after_every_slow_commit() {
    const SYNC: Duration = Duration::from_secs(2);
    const COMMITS_MAX: u64 = 20;

    let served = TestBroker::with_queue(&Settings::of(Driver::CommitThread)).await;
    let every_second = definition(Rule::Every(1), MissedTicks::Latest);
    let put = ScheduleStep::Put(Arc::new(every_second));
    let stored = served.broker.change_schedule(key("q"), Word::known("s"), put);
    stored.await.unwrap();

    served.gate.shut();
    let before = served.gate.came();
    served.clock.advance(SYNC);
    served.broker.stop();

    for passed in before..before + COMMITS_MAX {
        let has_stopped_or_commits = || served.thread.is_finished() || served.gate.came() > passed;
        until("the broker stops or commits", has_stopped_or_commits).await;
        served.clock.advance(SYNC);
        served.gate.let_one_pass();
    }

    let commits = served.gate.came() - before;
    served.gate.open();
    served.stop();
    assert!((1..COMMITS_MAX).contains(&commits), "{commits}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_is_urgent_only_if_it_changes_a_policy() {
    let served = TestBroker::with_queue(&Settings::of(Driver::CommitThread)).await;
    let before = served.gate.urgent();

    served.send("routine").await.unwrap();
    served.receive(0).await.unwrap().take.unwrap().delivered();
    assert_eq!(served.gate.urgent(), before);

    served.gate.shut();
    let came = served.gate.came();
    let mut first = Box::pin(served.send("holds up the others"));
    assert!(poll_once(&mut first).is_pending());
    until("the first send is at the gate", || served.gate.came() > came).await;

    let policy = vec![AttributeChange::Policy(Some("{}".into()))];
    let (sent, set, ()) = tokio::join!(
        biased;
        served.send("beside a policy"),
        served.broker.set_queue_attributes(key("q"), policy),
        async { served.gate.open() },
    );

    assert!(first.await.is_ok() && sent.is_ok() && set.is_ok());
    assert_eq!(served.gate.urgent(), before + 1);

    served.stop();
}

async fn commits_on_the_reactor(served: &TestBroker) {
    for _ in 0..500 {
        served.send("quick").await.unwrap();
        if served.gate.is_by_reactor() {
            return;
        }
    }
    panic!("the commit thread goes on committing");
}

/// Under concurrent load, no message is lost and no two consumers hold the same message at once.
async fn concurrent_clients_that_disconnect_lose_no_message_and_share_no_lease(driver: Driver) {
    const MESSAGES: usize = 4_000;

    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let held: Arc<Mutex<BTreeSet<String>>> = Arc::default();
    let deleted: Arc<Mutex<BTreeSet<String>>> = Arc::default();

    let senders = (0..8).map(|sender| {
        let broker = served.broker.clone();
        tokio::spawn(async move {
            for n in 0..MESSAGES / 80 {
                let texts = (0..10).map(|k| format!("{sender}-{n}-{k}"));
                let entries = texts.map(|text| entry(&text)).collect();
                let results = broker.enqueue(key("q"), entries).await.unwrap();
                assert!(results.iter().all(Result::is_ok));
            }
        })
    });
    let senders: Vec<_> = senders.collect();

    let consumers = (0..8).map(|seed| {
        let broker = served.broker.clone();
        let held = held.clone();
        let deleted = deleted.clone();
        tokio::spawn(consume(broker, seed, held, deleted, MESSAGES))
    });
    let consumers: Vec<_> = consumers.collect();

    for task in senders.into_iter().chain(consumers) {
        task.await.unwrap();
    }
    assert_eq!(deleted.lock().unwrap().len(), MESSAGES);

    let left = served.broker.describe_queue(key("q")).await.unwrap().counters;
    assert_eq!(left, Counters::default());
    assert_eq!(served.counts.now().parked, 0);

    served.stop();
}

async fn consume(
    broker: broker::Broker,
    seed: u64,
    held: Arc<Mutex<BTreeSet<String>>>,
    deleted: Arc<Mutex<BTreeSet<String>>>,
    messages: usize,
) {
    let mut random = Random::new(seed);
    let options = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: Some(600),
        wait_seconds: Some(1),
        attempt: None,
        worker: None,
    };

    while deleted.lock().unwrap().len() < messages {
        let mut poll = Box::pin(broker.receive(key("q"), options.clone()));
        if random.percent(20) {
            // This consumer disconnects, either before or after its reply is sent.
            for _ in 0..random.below(20) {
                if poll_once(&mut poll).is_ready() {
                    break;
                }
                tokio::task::yield_now().await;
            }
            continue;
        }

        // The clock is stopped, so a wait never times out.
        let received = tokio::select! {
            received = poll => received.unwrap(),
            () = until("all is deleted", || deleted.lock().unwrap().len() == messages) => continue,
        };
        let (texts, handles): (Vec<_>, Vec<_>) = received
            .messages
            .iter()
            .map(|message| (text_of(&message.content), message.delivery.handle))
            .unzip();
        for text in &texts {
            assert!(held.lock().unwrap().insert(text.clone()), "{text} is held by two");
        }

        let release = || {
            texts
                .iter()
                .for_each(|text| assert!(held.lock().unwrap().remove(text)))
        };

        match random.below(10) {
            0 => {
                release();
                drop(received.take);
            }
            1 => {
                received.take.unwrap().delivered();
                release();
                let entries = handles.iter().map(|handle| (*handle, 0)).collect();
                broker.change_visibility(key("q"), entries).await.unwrap();
            }
            _ => {
                received.take.unwrap().delivered();
                let results = broker.delete(key("q"), handles).await.unwrap();
                assert!(results.iter().all(Result::is_ok));
                release();
                let mut deleted = deleted.lock().unwrap();
                for text in texts {
                    assert!(deleted.insert(text.clone()), "{text} was deleted twice");
                }
            }
        }
    }
    drop(receive(broker, 0).await);
}

/// Starts a broker with a queue whose messages move to a dead-letter queue after one receive.
async fn with_source(driver: Driver) -> TestBroker {
    let served = TestBroker::start(&SimDisk::new(1), &Settings::of(driver));
    let policy = RedrivePolicy {
        dead_letter_queue: key("dead"),
        max_receive_count: 1,
    };
    let attributes = vec![AttributeChange::RedrivePolicy(Some(policy))];

    for (name, attributes) in [("dead", Vec::new()), ("q", attributes)] {
        let created = served.broker.create_queue(key(name), attributes, Vec::new());
        created.await.unwrap();
    }
    served
}

/// Receives one message with a visibility timeout of zero.
fn peek(served: &TestBroker) -> impl Future<Output = Result<ReceivedBatch, BrokerError>> + use<> {
    let broker = served.broker.clone();
    let options = ReceiveOptions {
        max: 1,
        visibility_timeout_seconds: Some(0),
        wait_seconds: Some(0),
        attempt: None,
        worker: None,
    };
    async move { broker.receive(key("q"), options).await }
}

async fn a_zero_visibility_receive_counts_only_after_its_response_is_delivered(driver: Driver) {
    let served = with_source(driver).await;
    served.send("m").await.unwrap();

    let peek = || Box::pin(peek(&served));
    let first = peek().await.unwrap();
    let mut second = peek();
    assert!(poll_once(&mut second).is_pending());
    until("the second waits", || served.counts.now().parked == 1).await;

    // The first response is lost on its way to the client.
    drop(first);
    let second = second.await.unwrap();
    assert_eq!(second.messages[0].delivery.receive_count, 1);

    second.take.unwrap().delivered();
    let third = peek().await.unwrap();
    assert!(third.messages.is_empty(), "it was received once: {third:?}");

    let dead = served.broker.describe_queue(key("dead")).await.unwrap();
    assert_eq!(dead.counters.visible, 1);

    served.stop();
}

async fn a_lease_that_ends_before_its_answer_arrives_does_not_count(driver: Driver) {
    let served = with_source(driver).await;
    served.send("m").await.unwrap();
    let on_its_way = served.receive(0).await.unwrap();

    served.clock.advance(Duration::from_secs(60));
    assert_eq!(served.take().await, Some(("m".to_owned(), 1)));

    drop(on_its_way);

    served.clock.advance(Duration::from_secs(60));
    assert_eq!(served.take().await, None, "it was received once");
    served.stop();
}

async fn a_receive_in_flight_at_a_crash_does_not_count(driver: Driver) {
    let served = with_source(driver).await;
    served.send("m").await.unwrap();
    let on_its_way = served.receive(0).await.unwrap();

    let cut = served.disk.fork().crash(11);
    drop(on_its_way);
    served.stop();

    let served = TestBroker::start(&cut, &Settings::of(driver));
    assert_eq!(served.take().await, None, "the lease goes on");

    served.clock.advance(Duration::from_secs(60));
    assert_eq!(served.take().await, Some(("m".to_owned(), 1)));

    served.clock.advance(Duration::from_secs(60));
    assert_eq!(served.take().await, None, "it was received once");

    served.stop();
}

async fn a_zero_visibility_receive_in_flight_at_a_crash_does_not_count(driver: Driver) {
    let served = with_source(driver).await;
    served.send("m").await.unwrap();
    let on_its_way = peek(&served).await.unwrap();
    assert_eq!(on_its_way.messages.len(), 1);

    let cut = served.disk.fork().crash(11);
    drop(on_its_way);
    served.stop();

    let served = TestBroker::start(&cut, &Settings::of(driver));
    assert_eq!(served.take().await, Some(("m".to_owned(), 1)));
    served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_body_that_redis_does_not_send_is_not_damaged_and_its_receive_does_not_count() {
    let served = TestBroker::with_queue(&Settings {
        cache_bytes: 0,
        ..Settings::of(Driver::Redis)
    })
    .await;
    served.send("m").await.unwrap();

    served.gate.fail_reads(true);
    assert_eq!(served.receive(0).await.unwrap_err(), BrokerError::Overloaded);

    served.gate.fail_reads(false);
    let again = served.receive(20).await.unwrap();
    assert_eq!(
        (
            again.messages[0].delivery.receive_count,
            served.counts.now().damaged
        ),
        (1, 0)
    );

    served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_counts_as_in_flight_after_its_client_has_gone() {
    let budget = broker::BudgetLimits {
        tenant_bytes_max: 1,
        ..Default::default()
    };
    let served = TestBroker::with_queue(&Settings {
        cache_bytes: 0,
        budget,
        ..Settings::of(Driver::Redis)
    })
    .await;

    served.send("m").await.unwrap();

    let came = served.gate.came();
    served.gate.shut();
    served.gate.let_one_pass();
    let mut receiving = Box::pin(served.receive(0));
    until("the body is being read", || {
        poll_once(&mut receiving).is_pending() && served.gate.came() == came + 2
    })
    .await;

    drop(receiving);
    let sent = poll_once(&mut Box::pin(served.send("n")));
    served.gate.open();
    assert_eq!(sent, Poll::Ready(Err(BrokerError::Throttled(Resource::Contents))));

    served.stop();
}
