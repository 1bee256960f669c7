//! Data keys between two brokers that share a log.

use std::sync::Arc;

use broker::{BrokerError, Encryption, KeyWrap, ReceivedBatch};
use futures_util::future::try_join_all;

use crate::node::text_of;
use crate::requests::key;
use crate::served::{receive, send, until};
use crate::shared_log::{RunningBroker, SharedLog};

const BODY: &str = "a secret body";

/// A fake seal key that unwraps only the data keys prefixed with its number.
#[derive(Debug)]
struct NumberedKey(u8);

impl KeyWrap for NumberedKey {
    fn wrap(&self, _: &str, key: &[u8]) -> Option<Box<[u8]>> {
        Some([&[self.0], key].concat().into())
    }

    fn unwrap(&self, _: &str, stored: &[u8]) -> Option<Vec<u8>> {
        stored.strip_prefix(&[self.0]).map(Vec::from)
    }
}

/// Returns a follower and its leader, with the given seal keys and the queue `q`.
pub(crate) async fn pair(seal_keys: [u8; 2]) -> (SharedLog, RunningBroker, RunningBroker) {
    let log = SharedLog::new(2);
    let [front, leader] = start_encrypting(&log, seal_keys);
    log.elect(Some(1));
    leader.leads().await;
    let created = leader.broker.create_queue(key("q"), Vec::new(), Vec::new());
    created.await.unwrap();
    front.broker.has_caught_up().await.unwrap();
    (log, front, leader)
}

/// Starts two brokers with encryption and the given seal keys. Neither is the leader yet.
pub(crate) fn start_encrypting(log: &SharedLog, seal_keys: [u8; 2]) -> [RunningBroker; 2] {
    [0, 1].map(|node| {
        log.set_encryption(Encryption {
            is_on: true,
            is_default: false,
            wrap: Some(Arc::new(NumberedKey(seal_keys[node]))),
        });
        log.start(node)
    })
}

fn assert_first_delivery(received: Result<ReceivedBatch, BrokerError>) {
    let message = &received.unwrap().messages[0];
    assert_eq!(
        (&*text_of(&message.content), message.delivery.receive_count),
        (BODY, 1)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_sends_of_all_nodes_wait_for_one_data_key() {
    let (log, front, leader) = pair([1, 1]).await;

    let nodes = [&front, &leader].repeat(10).into_iter();
    try_join_all(nodes.map(|node| send(node.broker.clone(), BODY.to_owned())))
        .await
        .unwrap();

    assert_eq!(leader.broker.operations().sealing.data_keys.len(), 1);
    assert!(!log.contains(BODY));
    assert_first_delivery(receive(front.broker.clone(), 20).await);

    front.stop();
    leader.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_overtakes_its_data_key_waits_for_it_and_goes_back_if_it_does_not_open() {
    for seal_key in [1, 2] {
        let (log, front, leader) = pair([seal_key, 1]).await;
        log.hold_up(0, true);
        send(leader.broker.clone(), BODY.to_owned()).await.unwrap();

        let asked = log.forwarded();
        let poll = tokio::spawn(receive(front.broker.clone(), 20));
        until("the follower asks for the last entry too", || {
            log.forwarded() >= asked + 2
        })
        .await;

        log.hold_up(0, false);
        let mut received = poll.await.unwrap();
        if seal_key == 2 {
            assert_eq!(received.unwrap_err(), BrokerError::Locked);
            received = receive(leader.broker.clone(), 20).await;
        }

        assert_first_delivery(received);
        front.stop();
        leader.stop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_the_data_key_serves_the_clients_of_other_nodes() {
    let (_log, front, leader) = pair([1, 2]).await;
    send(front.broker.clone(), BODY.to_owned()).await.unwrap();
    assert!(leader.broker.lacks_data_keys());
    assert_eq!(leader.broker.rotate_data_keys().await, Err(BrokerError::Locked));
    assert_first_delivery(receive(front.broker.clone(), 20).await);
    front.stop();
    leader.stop();
}
