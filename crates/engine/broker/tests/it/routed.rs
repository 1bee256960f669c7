//! Two brokers that share a log: the current leader handles each request, across any change of leader.

use std::sync::Arc;
use std::time::Duration;

use broker::{
    Broker, BrokerError, Clock, ForwardError, ForwardingNode, ManualClock, OsClock, ReadRequest, Receive,
    ReceiveOptions, ReceivedBatch, Reply, Request, Right,
};
use queue_core::{AttributeChange, QueueError, RedrivePolicy};
use types::{TenantId, WallTime};

use crate::node::text_of;
use crate::requests::{self, entry, fifo_entry, key};
use crate::served::{poll_once, receive, send, until};
use crate::shared_log::{ASKER, RunningBroker, SharedLog};

/// Starts two brokers with the queue `q`. The second broker is the leader.
async fn pair() -> (SharedLog, RunningBroker, RunningBroker) {
    pair_with(Arc::new(OsClock)).await
}

async fn pair_with(leaders_clock: Arc<dyn Clock>) -> (SharedLog, RunningBroker, RunningBroker) {
    let log = SharedLog::new(2);
    let front = log.start(0);
    let leader = log.start_with(1, leaders_clock);
    log.elect(Some(1));
    leader.leads().await;
    let created = leader.broker.create_queue(key("q"), Vec::new(), Vec::new());
    created.await.unwrap();
    // A follower cannot serve receives until the log has delivered the key for receipt handles.
    assert_eq!(texts(&receive(front.broker.clone(), 0).await.unwrap()), [""; 0]);
    (log, front, leader)
}

fn texts(received: &ReceivedBatch) -> Vec<String> {
    let messages = received.messages.iter();
    messages.map(|message| text_of(&message.content)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_forwards_sends_receives_and_deletes_to_the_leader() {
    let (log, front, leader) = pair().await;
    let broker = &front.broker;
    assert!(!broker.leads() && leader.broker.leads());

    send(broker.clone(), "hello".to_owned()).await.unwrap();
    let received = receive(broker.clone(), 20).await.unwrap();
    assert_eq!(texts(&received), ["hello"]);

    received.take.unwrap().delivered();
    let handle = received.messages[0].delivery.handle;
    let sealed = broker.seal(TenantId::DEV, &handle);
    for node in [&front, &leader] {
        assert_eq!(node.broker.open(TenantId::DEV, &sealed), Some(handle));
    }
    assert_eq!(broker.delete(key("q"), vec![handle]).await, Ok(vec![Ok(())]));

    let description = broker.describe_queue(key("q")).await.unwrap();
    assert_eq!(description.counters.total(), 0);

    let page = broker.list_queues(TenantId::DEV, String::new(), None, 10).await;
    assert_eq!(page.unwrap().names, [key("q").name]);

    let missing = broker.find_queue(key("no-such")).await;
    assert_eq!(missing, Err(BrokerError::Queue(QueueError::NoSuchQueue)));

    let moved = broker.advance_clock(Duration::from_secs(1)).await;
    assert_eq!(moved, Err(BrokerError::Overloaded), "nobody allowed it");
    assert!(log.forwarded() >= 7);
    assert_eq!(front.counts.now().sent, 0, "the leader counts it");

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_has_passed_the_readiness_probe_knows_the_keys() {
    let log = SharedLog::new(2);
    let front = log.start(0);
    let leader = log.start(1);
    assert!(front.broker.knows_keys().is_err());

    log.elect(Some(1));
    leader.leads().await;
    front.broker.has_caught_up().await.unwrap();
    assert_eq!(front.broker.knows_keys(), Ok(()));

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_poll_survives_changes_of_leader() {
    let (log, front, leader) = pair().await;
    let poll = tokio::spawn(receive(front.broker.clone(), 20));
    until("it waits at the leader", || leader.counts.now().parked == 1).await;

    log.elect(Some(0));
    until("it waits here", || front.counts.now().parked == 1).await;
    log.elect(None);
    until("it waits nowhere", || front.counts.now().parked == 0).await;
    log.elect(Some(1));
    until("it waits at the leader again", || leader.counts.now().parked == 1).await;

    send(front.broker.clone(), "late".to_owned()).await.unwrap();
    let received = poll.await.unwrap().unwrap();
    assert_eq!(texts(&received), ["late"]);
    assert_eq!(received.messages[0].delivery.receive_count, 1);

    received.take.unwrap().delivered();
    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unconfirmed_leader_delays_requests_and_keeps_its_polls() {
    let (log, front, leader) = pair().await;
    let poll = tokio::spawn(receive(leader.broker.clone(), 20));
    until("it waits", || leader.counts.now().parked == 1).await;

    log.set_unsure(true);
    until("it knows", || !leader.broker.leads()).await;
    let mut finding = Box::pin(leader.broker.find_queue(key("q")));
    assert!(poll_once(&mut finding).is_pending());
    assert_eq!(leader.counts.now().parked, 1);

    log.set_unsure(false);
    assert_eq!(finding.await, Ok(()));

    send(front.broker.clone(), "m".to_owned()).await.unwrap();
    assert_eq!(texts(&poll.await.unwrap().unwrap()), ["m"]);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receive_is_cancelled_where_it_is_parked_when_its_client_disconnects() {
    let (_log, front, leader) = pair().await;
    let mut poll = Box::pin(receive(front.broker.clone(), 20));
    assert!(poll_once(&mut poll).is_pending());
    until("it waits at the leader", || leader.counts.now().parked == 1).await;

    drop(poll);
    until("it is out", || leader.counts.now().parked == 0).await;

    front.stop();
    leader.stop();
}

/// Waits for messages for as long as this node knows no policy of the queue.
async fn receive_while_open(broker: Broker) -> Result<Result<ReceivedBatch, BrokerError>, &'static str> {
    let options = ReceiveOptions {
        max: 1,
        visibility_timeout_seconds: None,
        wait_seconds: Some(20),
        attempt: None,
        worker: None,
    };
    let right = Right {
        account: TenantId::DEV,
        seen: broker.rights_seen(),
        ends: None,
        check: || match broker.policy(&key("q")) {
            Some(_) => Err("closed"),
            None => Ok(None),
        },
    };
    broker
        .receive_while(key("q"), Box::default(), options, right)
        .await
}

async fn close(leader: &RunningBroker) {
    let policy = vec![AttributeChange::Policy(Some("{}".into()))];
    leader
        .broker
        .set_queue_attributes(key("q"), policy)
        .await
        .unwrap();
}

async fn assert_untouched(leader: &RunningBroker) {
    let received = receive(leader.broker.clone(), 20).await.unwrap();
    assert_eq!(texts(&received), ["m"]);
    assert_eq!(received.messages[0].delivery.receive_count, 1);
    received.take.unwrap().delivered();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receive_parked_at_the_leader_ends_when_its_permission_is_revoked() {
    let (_log, front, leader) = pair().await;
    let poll = tokio::spawn(receive_while_open(front.broker.clone()));
    until("it waits at the leader", || leader.counts.now().parked == 1).await;

    close(&leader).await;
    assert_eq!(poll.await.unwrap().unwrap_err(), "closed");

    until("it is out", || leader.counts.now().parked == 0).await;
    send(leader.broker.clone(), "m".to_owned()).await.unwrap();
    assert_untouched(&leader).await;

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_change_of_rights_only_a_follower_that_asks_again_gets_messages() {
    let clock = Arc::new(ManualClock::new(WallTime::from_millis(1_700_000_000_000)));
    let (_log, front, leader) = pair_with(clock.clone()).await;
    let broker = leader.broker.clone();
    let request = broker::encode_request(&Request::Receive(requests::receive(0, "q", 20)));
    let hung = tokio::spawn(async move { broker.serve_forwarded(&request, ASKER).await });
    until("the first waits", || leader.counts.now().parked == 1).await;

    let alive = tokio::spawn(receive(front.broker.clone(), 20));
    until("both wait", || leader.counts.now().parked == 2).await;

    clock.advance(Duration::from_secs(1));
    close(&leader).await;
    send(leader.broker.clone(), "m".to_owned()).await.unwrap();

    let wait_left = Some(Duration::from_secs(19));
    assert_eq!(
        broker::decode_reply(&hung.await.unwrap()),
        Ok(Reply::NotLeader { wait_left })
    );

    let received = alive.await.unwrap().unwrap();
    assert_eq!(texts(&received), ["m"]);
    assert_eq!(received.messages[0].delivery.receive_count, 1);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_follower_gives_back_messages_whose_permission_was_revoked() {
    let (log, front, leader) = pair().await;
    let poll = tokio::spawn(receive_while_open(front.broker.clone()));
    until("it waits at the leader", || leader.counts.now().parked == 1).await;

    log.hold_up(0, true);
    close(&leader).await;
    send(leader.broker.clone(), "m".to_owned()).await.unwrap();
    until("it is taken", || leader.counts.now().parked == 0).await;

    log.hold_up(0, false);
    assert_eq!(poll.await.unwrap().unwrap_err(), "closed");
    assert_untouched(&leader).await;

    front.stop();
    leader.stop();
}

/// Sends a message as a server does, unless this node knows a policy of the queue. Returns the last outcome, and the
/// number of authorization checks.
async fn send_while_open(broker: Broker) -> (Option<Result<(), BrokerError>>, usize) {
    let call = async {
        let mut checks = 0;
        loop {
            checks += 1;
            let sent = match broker.policy(&key("q")) {
                Some(_) => None,
                None => Some(send(broker.clone(), "m".to_owned()).await.map(drop)),
            };
            if !broker::must_repeat() {
                return (sent, checks);
            }
        }
    };
    broker::track_call(broker.fence(), call).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_follower_cannot_send_with_a_revoked_permission() {
    for reopens in [false, true] {
        let (log, front, leader) = pair().await;
        front.broker.has_caught_up().await.unwrap();

        log.hold_up(0, true);
        assert_eq!(send_while_open(front.broker.clone()).await, (Some(Ok(())), 1));

        close(&leader).await;
        if reopens {
            let open = vec![AttributeChange::Policy(None)];
            leader.broker.set_queue_attributes(key("q"), open).await.unwrap();
        } else {
            let refused = (Some(Err(BrokerError::NoLeader)), 1);
            assert_eq!(send_while_open(front.broker.clone()).await, refused);
        }

        let mut sending = Box::pin(send_while_open(front.broker.clone()));
        assert!(poll_once(&mut sending).is_pending());
        log.hold_up(0, false);
        assert_eq!(sending.await, (reopens.then_some(Ok(())), 2));

        let description = leader.broker.describe_queue(key("q")).await.unwrap();
        assert_eq!(description.counters.total(), if reopens { 2 } else { 1 });

        front.stop();
        leader.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_take_that_was_not_delivered_is_given_back_at_the_leader() {
    let (log, front, leader) = pair().await;
    send(front.broker.clone(), "m".to_owned()).await.unwrap();
    drop(receive(front.broker.clone(), 0).await.unwrap());
    assert_eq!(log.told(), 1);

    let again = receive(front.broker.clone(), 20).await.unwrap();
    assert_eq!(again.messages[0].delivery.receive_count, 1);

    // The leader changes before this take is given back.
    log.elect(Some(0));
    front.leads().await;
    drop(again);
    let again = receive(leader.broker.clone(), 20).await.unwrap();
    assert_eq!(again.messages[0].delivery.receive_count, 1);

    again.take.unwrap().delivered();
    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_answer_whose_attempt_is_repeated_takes_nothing_from_the_client_that_repeats_it() {
    let (log, front, leader) = pair().await;
    let fifo = || key("q.fifo");
    let created = front.broker.create_queue(fifo(), Vec::new(), Vec::new());
    created.await.unwrap();
    let sent = front.broker.enqueue(fifo(), vec![fifo_entry("g", "m")]);
    assert!(sent.await.unwrap()[0].is_ok());

    let options = |attempt| ReceiveOptions {
        max: 1,
        visibility_timeout_seconds: None,
        wait_seconds: Some(0),
        attempt,
        worker: None,
    };

    log.lose(&[ForwardError::Unknown]);
    let attempt = Some([7; 16]);
    let lost = front.broker.receive(fifo(), options(attempt)).await;
    assert_eq!(lost.unwrap_err(), BrokerError::Unknown);

    let repeated = leader.broker.receive(fifo(), options(attempt)).await.unwrap();
    let handle = repeated.messages[0].delivery.handle;
    repeated.take.unwrap().delivered();

    let others = leader.broker.receive(fifo(), options(None)).await.unwrap();
    assert_eq!(texts(&others), [""; 0], "two clients have it");
    assert_eq!(front.broker.delete(fifo(), vec![handle]).await, Ok(vec![Ok(())]));

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_answer_that_is_lost_after_its_attempt_was_repeated_takes_nothing_back() {
    let (_log, front, leader) = pair().await;
    let fifo = || key("q.fifo");
    let created = front.broker.create_queue(fifo(), Vec::new(), Vec::new());
    created.await.unwrap();
    let sent = front.broker.enqueue(fifo(), vec![fifo_entry("g", "m")]);
    assert!(sent.await.unwrap()[0].is_ok());

    for loser in [&leader, &front] {
        let receive = async |from: &RunningBroker, attempt| {
            let options = ReceiveOptions {
                max: 1,
                visibility_timeout_seconds: None,
                wait_seconds: Some(0),
                attempt,
                worker: None,
            };
            from.broker.receive(fifo(), options).await.unwrap()
        };

        let lost = receive(loser, Some([7; 16])).await;
        let repeated = receive(&leader, Some([7; 16])).await;
        assert_eq!(texts(&repeated), ["m"]);
        repeated.take.unwrap().delivered();

        drop(lost);
        let others = receive(loser, None).await;
        assert_eq!(texts(&others), [""; 0], "two clients have it");
    }

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receive_with_an_attempt_id_counts_only_when_its_answer_has_arrived() {
    let (_log, front, leader) = pair().await;
    let source = || key("source.fifo");
    let policy = RedrivePolicy {
        dead_letter_queue: key("dead.fifo"),
        max_receive_count: 1,
    };
    let policy = vec![AttributeChange::RedrivePolicy(Some(policy))];
    for (queue, attributes) in [(key("dead.fifo"), Vec::new()), (source(), policy)] {
        let created = front.broker.create_queue(queue, attributes, Vec::new());
        created.await.unwrap();
    }

    let sent = front.broker.enqueue(source(), vec![fifo_entry("g", "m")]);
    assert!(sent.await.unwrap()[0].is_ok());

    let receive = async |from: &RunningBroker| {
        let options = ReceiveOptions {
            max: 1,
            visibility_timeout_seconds: None,
            wait_seconds: Some(0),
            attempt: Some([7; 16]),
            worker: None,
        };
        from.broker.receive(source(), options).await.unwrap()
    };

    let leases_end = || leader.broker.advance_clock(Duration::from_secs(60));
    // This delivery is never confirmed or given back.
    let on_its_way = receive(&front).await;
    assert_eq!(texts(&on_its_way), ["m"]);

    leases_end().await.unwrap();
    let first = receive(&leader).await;
    assert_eq!(first.messages[0].delivery.receive_count, 1);
    first.take.unwrap().delivered();

    // Repeating a confirmed attempt returns the same message, and does not count as another receive.
    let repeated = receive(&front).await;
    assert_eq!(texts(&repeated), ["m"]);

    leases_end().await.unwrap();
    assert_eq!(texts(&receive(&leader).await), [""; 0], "it was received once");

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receive_counts_if_its_client_advances_the_clock_before_the_answer_is_confirmed() {
    let (_log, front, leader) = pair().await;
    let broker = &leader.broker;
    let created = broker.create_queue(key("dead"), Vec::new(), Vec::new());
    created.await.unwrap();

    let policy = RedrivePolicy {
        dead_letter_queue: key("dead"),
        max_receive_count: 5,
    };
    let policy = vec![AttributeChange::RedrivePolicy(Some(policy))];
    broker.set_queue_attributes(key("q"), policy).await.unwrap();
    send(broker.clone(), "m".to_owned()).await.unwrap();

    let first = receive(broker.clone(), 0).await.unwrap();
    let mut advance = Box::pin(broker.advance_clock(Duration::from_secs(60)));
    assert!(poll_once(&mut advance).is_pending());
    assert_eq!(texts(&receive(broker.clone(), 0).await.unwrap()), [""; 0]);

    first.take.unwrap().delivered();
    advance.await.unwrap();
    let second = receive(broker.clone(), 0).await.unwrap();
    assert_eq!(second.messages[0].delivery.receive_count, 2);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_receive_takes_no_more_than_the_link_can_carry() {
    let (_log, front, leader) = pair().await;
    let text = |letter: char| String::from(letter).repeat(1_000);
    for letter in ['a', 'b', 'c'] {
        send(front.broker.clone(), text(letter)).await.unwrap();
    }

    let request = broker::encode_request(&Request::Receive(Receive {
        max: 10,
        ..requests::receive(0, "q", 20)
    }));

    let ask = async |answer_bytes_max| {
        let asker = ForwardingNode {
            answer_bytes_max,
            ..ASKER
        };
        let answer = leader.broker.serve_forwarded(&request, asker).await;
        assert!(answer.len() <= answer_bytes_max);
        broker::decode_reply(&answer).unwrap()
    };
    assert_eq!(ask(1_000).await, Reply::NotTaken, "not one fits");

    let Reply::ReceivedAfter { taken, .. } = ask(4_000).await else {
        panic!("two fit");
    };
    assert_eq!(taken.len(), 2);

    let rest = receive(leader.broker.clone(), 20).await.unwrap();
    assert_eq!(texts(&rest), [text('c')]);
    assert_eq!(rest.messages[0].delivery.receive_count, 1);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_that_wait_for_a_link_hold_up_only_their_account_on_that_link() {
    let (_log, front, leader) = pair().await;
    for _ in 0..10 {
        send(front.broker.clone(), "x".repeat(1_000_000)).await.unwrap();
    }

    let request = broker::encode_request(&Request::Receive(Receive {
        max: 1,
        ..requests::receive(0, "q", 20)
    }));

    let ask = |node| {
        let broker = leader.broker.clone();
        let request = request.clone();
        let node = Some(types::NodeId(node));
        tokio::spawn(async move {
            broker
                .serve_forwarded(&request, ForwardingNode { node, ..ASKER })
                .await
        })
    };

    let mut unsent = Vec::new();
    for _ in 0..8 {
        unsent.push(ask(2).await.unwrap());
    }
    let ninth = ask(2);

    while leader
        .broker
        .describe_queue(key("q"))
        .await
        .unwrap()
        .counters
        .in_flight
        < 9
    {
        tokio::task::yield_now().await;
    }

    assert!(ask(3).await.unwrap().len() > 1_000_000);
    assert!(!ninth.is_finished());

    unsent.pop();
    assert!(ninth.await.unwrap().len() > 1_000_000);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_requests_are_rejected_by_a_follower_or_if_damaged_or_not_allowed() {
    let (_log, front, leader) = pair().await;
    let serve = async |node: &RunningBroker, request: &[u8]| {
        let answer = node.broker.serve_forwarded(request, ASKER).await;
        broker::decode_reply(&answer).unwrap()
    };

    let find = broker::encode_request(&Request::Read(ReadRequest::FindQueue { key: key("q") }));
    assert_eq!(serve(&leader, &find).await, Reply::Done);

    let not_leader = Reply::NotLeader { wait_left: None };
    assert_eq!(serve(&front, &find).await, not_leader, "it does not send it on");
    assert_eq!(serve(&leader, &find[1..]).await, Reply::NotTaken);

    let by = std::time::Duration::from_secs(1);
    let advance = broker::encode_request(&Request::AdvanceClock { by });
    assert_eq!(serve(&leader, &advance).await, Reply::NotTaken);

    let may_move_clock = ForwardingNode {
        may_move_clock: true,
        ..ASKER
    };
    let allowed = leader.broker.serve_forwarded(&advance, may_move_clock).await;
    assert_eq!(broker::decode_reply(&allowed), Ok(Reply::Done));

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unaccepted_request_is_retried_and_fails_if_there_is_no_leader() {
    let (log, front, leader) = pair().await;
    log.lose(&[ForwardError::NotSent, ForwardError::NoLeader]);
    send(front.broker.clone(), "third try".to_owned()).await.unwrap();

    log.elect(None);
    until("nobody leads", || !leader.broker.leads()).await;
    let outcomes = tokio::join!(
        send(front.broker.clone(), "never".to_owned()),
        send(leader.broker.clone(), "never".to_owned()),
        receive(front.broker.clone(), 0),
        front.broker.find_queue(key("q")),
    );
    assert_eq!(outcomes.0, Err(BrokerError::NoLeader));
    assert_eq!(outcomes.1, Err(BrokerError::NoLeader));
    assert_eq!(outcomes.2.unwrap_err(), BrokerError::NoLeader);
    assert_eq!(outcomes.3, Err(BrokerError::NoLeader));

    let sending = tokio::spawn(send(front.broker.clone(), "soon".to_owned()));
    log.elect(Some(0));
    sending.await.unwrap().unwrap();

    let options = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: None,
        wait_seconds: Some(0),
        attempt: None,
        worker: None,
    };
    let received = leader.broker.receive(key("q"), options).await.unwrap();
    assert_eq!(texts(&received), ["third try", "soon"]);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_response_is_an_unknown_outcome_and_only_a_long_poll_is_retried() {
    let (log, front, leader) = pair().await;

    log.lose(&[
        ForwardError::Unknown,
        ForwardError::Unknown,
        ForwardError::Unknown,
    ]);
    let sent = front.broker.enqueue(key("q"), vec![entry("may be there")]).await;
    assert_eq!(sent, Err(BrokerError::Unknown));

    let taken = receive(front.broker.clone(), 0).await;
    assert_eq!(taken.unwrap_err(), BrokerError::Unknown);

    let received = receive(front.broker.clone(), 20).await.unwrap();
    assert_eq!(texts(&received), ["may be there"]);
    let count = received.messages[0].delivery.receive_count;
    assert_eq!(count, 1, "what nobody received does not count");

    received.take.unwrap().delivered();
    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_in_flight_at_the_end_of_a_term_get_responses_once_their_outcome_is_known() {
    for commits in [true, false] {
        let (log, front, leader) = pair().await;

        log.stick();
        let sends = ["a", "b", "c", "d"].map(|text| {
            let broker = leader.broker.clone();
            tokio::spawn(send(broker, text.to_owned()))
        });
        until("they are proposed", || log.waiting() > 0).await;

        log.elect(Some(0));
        until("the term is over", || !leader.broker.leads()).await;

        let proposed = log.waiting();
        log.lose_track(commits);
        let mut unknown = 0;

        for sending in sends {
            match sending.await.unwrap() {
                // This send was not proposed yet, and was forwarded to the new leader.
                Ok(()) => {}
                Err(error) => {
                    assert_eq!(error, BrokerError::Unknown);
                    unknown += 1;
                }
            }
        }

        assert!(unknown >= proposed.min(1), "{unknown} of {proposed}");

        // Once the new leader has acknowledged a write, all late commits have been applied.
        send(front.broker.clone(), "e".to_owned()).await.unwrap();
        let counters = front.broker.describe_queue(key("q")).await.unwrap().counters;
        let lost = if commits { 0 } else { unknown };
        assert_eq!(counters.visible, 5 - lost as u64, "commits: {commits}");

        front.stop();
        leader.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_taken_with_an_unknown_outcome_are_given_back_if_the_take_commits() {
    let (log, front, leader) = pair().await;
    send(leader.broker.clone(), "m".to_owned()).await.unwrap();

    log.stick();
    let taking = tokio::spawn(receive(leader.broker.clone(), 0));
    until("it is proposed", || log.waiting() > 0).await;

    log.elect(Some(0));
    until("the term is over", || !leader.broker.leads()).await;
    log.lose_track(true);
    assert_eq!(taking.await.unwrap().unwrap_err(), BrokerError::Unknown);

    let received = receive(front.broker.clone(), 20).await.unwrap();
    assert_eq!(texts(&received), ["m"]);
    assert_eq!(received.messages[0].delivery.receive_count, 1);

    received.take.unwrap().delivered();
    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_waits_for_proposed_entries_to_commit() {
    let (log, front, leader) = pair().await;
    log.stick();
    let sending = tokio::spawn(send(leader.broker.clone(), "m".to_owned()));
    until("it is proposed", || log.waiting() == 1).await;

    leader.broker.stop();
    log.unstick();
    leader.thread.join().unwrap();
    sending.await.unwrap().unwrap();
    front.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polls_that_wait_elsewhere_end_when_this_node_drains() {
    let (_log, front, leader) = pair().await;
    let poll = tokio::spawn(receive(front.broker.clone(), 20));
    until("it waits at the leader", || leader.counts.now().parked == 1).await;

    front.broker.end_polls().await.unwrap();
    assert!(poll.await.unwrap().unwrap().messages.is_empty());
    assert!(
        receive(front.broker.clone(), 20)
            .await
            .unwrap()
            .messages
            .is_empty()
    );

    send(front.broker.clone(), "accepted while it drains".to_owned())
        .await
        .unwrap();

    front.broker.stop();
    let refused = send(front.broker.clone(), "too late".to_owned()).await;
    assert_eq!(refused, Err(BrokerError::Stopping));

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_state_was_replaced_goes_on_from_there() {
    let (log, front, leader) = pair().await;

    // A new node replaces the first node, and receives a snapshot instead of the entries.
    front.stop();
    for text in ["one", "two"] {
        send(leader.broker.clone(), text.to_owned()).await.unwrap();
    }
    log.forget_events(0);

    let front = log.start(0);
    log.replace(0);
    send(leader.broker.clone(), "three".to_owned()).await.unwrap();
    log.elect(Some(0));
    front.leads().await;

    for expected in ["one", "two", "three"] {
        let received = receive(front.broker.clone(), 0).await.unwrap();
        assert_eq!(texts(&received), [expected]);
        let handle = received.messages[0].delivery.handle;
        let sealed = front.broker.seal(TenantId::DEV, &handle);
        assert_eq!(leader.broker.open(TenantId::DEV, &sealed), Some(handle));
        received.take.unwrap().delivered();
    }

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_compare_checkpoints_every_thousand_entries() {
    let (log, front, leader) = pair().await;
    for _ in 0..1_100 {
        send(leader.broker.clone(), "message".to_owned()).await.unwrap();
    }

    // Both nodes eventually apply every entry.
    until("two checkpoints", || {
        log.compared().values().any(|checkpoints| checkpoints.len() == 2)
    })
    .await;

    let compared = log.compared();
    assert_eq!(compared.len(), 1, "{compared:?}");

    let (index, checkpoints) = compared.first_key_value().unwrap();
    assert_eq!(index.0, 1_000);
    assert_eq!(checkpoints[0], checkpoints[1]);
    assert!(
        checkpoints[0].since.is_some_and(|since| since.0 > 0),
        "since the level was raised"
    );

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_the_seal_key_reports_no_leader_instead_of_forged_handles() {
    let log = SharedLog::new(2);
    let front = log.start(0);
    assert_eq!(front.broker.knows_handles(), Err(BrokerError::NoLeader));

    let leader = log.start(1);
    log.elect(Some(1));
    leader.leads().await;
    until("the key to be there", || front.broker.knows_handles().is_ok()).await;

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_cannot_commit_fails_the_probe_and_still_allows_a_backup() {
    let (log, front, leader) = pair().await;
    log.stick();
    let answers = tokio::join!(front.broker.is_answered(), leader.broker.is_answered());
    assert_eq!(answers, (false, false));

    front.broker.freeze().await.unwrap();
    log.unstick();
    assert!(front.broker.is_answered().await);

    front.stop();
    leader.stop();
}
