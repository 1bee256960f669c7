//! Memory use follows a queue's current messages, because quotas count only current messages.

use queue_core::{Command, LEVEL, Outcome};
use types::{QueueId, QueueKey, TenantId};

use crate::node::Node;

const BACKLOG: u32 = 5_000;

fn create(node: &mut Node, name: &str) -> QueueId {
    let command = Command::CreateQueue {
        key: QueueKey {
            tenant: TenantId::DEV,
            name: name.parse().unwrap(),
        },
        attributes: Vec::new(),
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    };

    let Ok(Outcome::Queue(queue)) = node.apply(&command).outcome else {
        panic!("{name} was not created")
    };
    queue
}

/// Passes a backlog through a series of new queues, each of which keeps its first message, and checks that
/// memory barely grows.
#[track_caller]
fn leaves_little_behind(suffix: &str, pass: impl Fn(&mut Node, QueueId)) {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level: LEVEL });

    let bytes = [0, 1, 2, 3, 4].map(|round| {
        let queue = create(&mut node, &format!("q{round}{suffix}"));
        node.send_to(queue, Some("stays"));
        assert_eq!(node.receive(queue, 43_200).len(), 1);

        pass(&mut node, queue);
        while let Some(taken) = node.take(queue, 1, 30).first() {
            node.delete(taken.handle);
        }
        (0..3).for_each(|_| drop(node.tick(300_000)));

        assert_eq!(node.counters(queue).total(), 1);
        node.partition.check_invariants();
        node.partition.memory_bytes()
    });

    assert!(bytes[4] < bytes[2] + 2 * 10_000, "{bytes:?}");
}

#[test]
fn a_queue_frees_the_memory_of_a_backlog() {
    for delay_seconds in [0, 10] {
        leaves_little_behind("", |node, queue| {
            node.send(queue, BACKLOG, delay_seconds, None);
            node.tick(11_000);
        });
    }
}

#[test]
fn a_message_group_frees_the_memory_of_a_backlog() {
    leaves_little_behind("", |node, queue| {
        for _ in 0..BACKLOG {
            node.send_to(queue, Some("stays"));
        }
        node.drain(queue, 10);
        node.tick(11_000);
    });
}

#[test]
fn a_fifo_queue_frees_the_memory_of_ids_and_attempts() {
    leaves_little_behind(".fifo", |node, queue| {
        node.send(queue, BACKLOG, 0, None);

        for attempt in 0..u128::from(BACKLOG) {
            node.apply(&Command::Receive {
                queue,
                max: 1,
                visibility_timeout_seconds: Some(10),
                is_long_poll: false,
                attempt: Some(attempt.to_le_bytes()),
                name: 0,
                worker: None,
            });
        }

        node.tick(11_000);
    });
}

#[test]
fn the_timers_of_deleted_queues_do_not_pile_up() {
    leaves_little_behind("", |node, _| {
        for _ in 0..BACKLOG {
            let queue = create(node, "gone");
            node.send(queue, 1, 0, None);
            node.apply(&Command::DeleteQueue { queue });
        }
    });
}
