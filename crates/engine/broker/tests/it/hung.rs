//! Calls move away from a node whose commit thread hangs, and a lagging node's rejections are never final.

use std::sync::Arc;

use broker::{BrokerError, ManualClock, must_repeat, track_call};
use queue_core::AttributeChange;
use tokio::spawn;

use crate::node::text_of;
use crate::requests::key;
use crate::served::{receive, send, until};
use crate::shared_log::{RunningBroker, SharedLog};

/// Starts three brokers with the queue `q`. The first broker is the leader.
async fn trio() -> (SharedLog, [RunningBroker; 3]) {
    let log = SharedLog::new(3);
    let nodes = [0, 1, 2].map(|node| log.start(node));
    log.elect(Some(0));
    nodes[0].leads().await;
    let created = nodes[0].broker.create_queue(key("q"), Vec::new(), Vec::new());
    created.await.unwrap();
    for node in &nodes {
        node.broker.has_caught_up().await.unwrap();
        spawn(node.broker.clone().watch_leaders());
    }
    (log, nodes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polls_move_and_sends_end_when_a_hung_leader_is_replaced() {
    let (log, [hung, next, follower]) = trio().await;
    let polls = [&hung, &follower].map(|node| spawn(receive(node.broker.clone(), 20)));
    until("both polls wait", || hung.counts.now().parked == 2).await;

    log.stick();
    let mut sends = Vec::new();
    for node in [&hung, &follower] {
        sends.push(spawn(send(node.broker.clone(), "unanswered".to_owned())));
        until("it is proposed", || log.waiting() == sends.len()).await;
    }

    let disk = log.hang(0).await;
    log.lose_track(false);
    log.elect(Some(1));
    for sent in sends {
        assert_eq!(sent.await.unwrap(), Err(BrokerError::Unknown));
    }
    until("both polls have moved", || next.counts.now().parked == 2).await;

    // Even the hung node forwards calls.
    for node in [&hung, &follower] {
        send(node.broker.clone(), "after".to_owned()).await.unwrap();
    }
    for poll in polls {
        let received = poll.await.unwrap().unwrap();
        assert_eq!(text_of(&received.messages[0].content), "after");
        received.take.unwrap().delivered();
    }

    drop(disk);
    [hung, next, follower].into_iter().for_each(RunningBroker::stop);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_node_without_a_leader_fails_its_polls_and_local_reads() {
    let log = SharedLog::new(1);
    let clock = Arc::new(ManualClock::new(types::WallTime::from_millis(1)));
    let node = log.start_with(0, clock.clone());
    log.elect(Some(0));
    node.leads().await;
    let created = node.broker.create_queue(key("q"), Vec::new(), Vec::new());
    created.await.unwrap();

    spawn(node.broker.clone().watch_leaders());
    let poll = spawn(receive(node.broker.clone(), 20));
    until("the poll waits", || node.counts.now().parked == 1).await;

    let disk = log.hang(0).await;
    log.elect(None);
    assert_eq!(poll.await.unwrap().err(), Some(BrokerError::NoLeader));

    clock.advance(std::time::Duration::from_secs(5));
    let look = node.broker.queues_in_pages(false).await;
    assert_eq!(look.err(), Some(BrokerError::NoLeader));

    drop(disk);
    log.elect(Some(0));
    node.leads().await;
    until("the turn that hung has ended", || !node.broker.is_stalled()).await;
    send(node.broker.clone(), "again".to_owned()).await.unwrap();
    node.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_is_final_only_at_a_node_that_is_current() {
    let (log, [leader, follower, third]) = trio().await;

    let refuse = |node: &RunningBroker| {
        let broker = node.broker.clone();
        track_call(broker.fence(), async move {
            broker.confirm_refusal().await.map(|()| must_repeat())
        })
    };

    let before = log.forwarded();
    assert_eq!(refuse(&leader).await, Ok(false));

    let all = futures_util::future::join_all((0..50).map(|_| refuse(&follower))).await;
    assert_eq!(all, vec![Ok(false); 50]);
    assert!(log.forwarded() - before < 25, "the callers share their questions");

    log.hold_up(1, true);
    let policy = vec![AttributeChange::Policy(Some("{}".into()))];
    leader
        .broker
        .set_queue_attributes(key("q"), policy)
        .await
        .unwrap();
    assert_eq!(refuse(&follower).await, Err(BrokerError::NoLeader));

    let refused = refuse(&follower);
    log.hold_up(1, false);
    assert_eq!(refused.await, Ok(true), "it is verified again");

    [leader, follower, third]
        .into_iter()
        .for_each(RunningBroker::stop);
}
