//! Brokers raise the feature level of an old release's log before serving requests.

use broker::{BrokerError, Request};
use queue_core::{Command, LEVEL, legacy};
use types::BASELINE;

use crate::node::entry_of;
use crate::requests::create;
use crate::served::{poll_once, receive, send, until};
use crate::shared_log::{RunningBroker, SharedLog};

/// Returns two of three members, after both have replayed a log of the first release with the queue `q`. Neither is the
/// leader.
async fn majority_with_old_log() -> (SharedLog, [RunningBroker; 2]) {
    let Request::Write(create) = create("q", &[]) else {
        panic!("creating a queue is a write");
    };
    let level = legacy::LEVEL_2;

    let log = SharedLog::new(2);
    log.set_silent_member(true);
    log.append(entry_of(&[
        Command::AddSealKey { key: [1; 32] },
        Command::RaiseLevel { level },
        create.command,
    ]));

    let nodes = [log.start(0), log.start(1)];
    all_reach(&nodes, level).await;
    (log, nodes)
}

async fn all_reach(nodes: &[RunningBroker], level: u32) {
    let has_level = |node: &RunningBroker| node.broker.feature_level() == level;
    until("all nodes have the level", || nodes.iter().all(has_level)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_majority_serves_at_the_baseline_until_the_last_member_reports() {
    let (log, nodes) = majority_with_old_log().await;

    log.elect(Some(1));
    send(nodes[0].broker.clone(), "hello".to_owned()).await.unwrap();
    all_reach(&nodes, BASELINE).await;

    log.set_silent_member(false);
    all_reach(&nodes, LEVEL).await;
    nodes.into_iter().for_each(RunningBroker::stop);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_wait_until_the_raise_is_committed_in_an_entry_of_its_own() {
    let (log, nodes) = majority_with_old_log().await;
    log.stick();
    log.elect(Some(1));
    until("the raise is proposed", || log.waiting() == 1).await;

    let mut sends = [0, 1].map(|node| Box::pin(send(nodes[node].broker.clone(), "hello".to_owned())));
    let mut receiving = Box::pin(receive(nodes[0].broker.clone(), 20));
    assert!(sends.iter_mut().all(|sending| poll_once(sending).is_pending()));
    assert!(poll_once(&mut receiving).is_pending());
    assert!(!nodes[1].broker.leads());
    assert_eq!((log.waiting(), log.forwarded()), (1, 0));

    log.unstick();
    for sending in sends {
        sending.await.unwrap();
    }
    assert!(!receiving.await.unwrap().messages.is_empty());
    let raise = &log.commands()[1];
    assert_eq!(raise.last(), Some(&Command::RaiseLevel { level: BASELINE }));
    nodes.into_iter().for_each(RunningBroker::stop);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_has_not_applied_the_raise_forwards_nothing() {
    let (log, nodes) = majority_with_old_log().await;
    log.hold_up(0, true);
    log.elect(Some(1));
    nodes[1].leads().await;

    let sent = send(nodes[0].broker.clone(), "hello".to_owned()).await;

    assert_eq!(sent.err(), Some(BrokerError::NoLeader));
    assert_eq!(log.forwarded(), 0);
    nodes.into_iter().for_each(RunningBroker::stop);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_retries_a_snapshot_after_the_raise() {
    let (log, nodes) = majority_with_old_log().await;
    assert_eq!([0, 1].map(|node| log.snapshots_begun(node)), [0, 0]);

    log.elect(Some(1));

    until("each node tries again", || {
        (0..2).all(|node| log.snapshots_begun(node) >= 2)
    })
    .await;
    nodes.into_iter().for_each(RunningBroker::stop);
}
