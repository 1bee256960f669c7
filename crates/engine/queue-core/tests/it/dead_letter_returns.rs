//! Dead letters return to their own source queue or subscriber, and a message that cannot return blocks no other.

use std::sync::Arc;

use queue_core::{
    ChosenMessages, Command, Disposal, DisposalAction, MessageView, Origins, PeekOptions, Publish,
    PublishEntry, QueueError, Selection, SharedContent, SubscriberCount, Subscription, TaskFailure, TaskId,
    TaskStatus, Texts, TopicChange, TopicStep, legacy,
};
use queue_model::steps::key;
use types::{QueueId, QueueKey, Sequence, TopicKey};

use crate::node::{Node, redrive};
use crate::runner::restored;

/// The numbers of the two subscriptions.
const EU: u32 = 1;
const US: u32 = 2;

/// A topic whose subscriptions `eu` and `us` share a dead-letter queue. The subscribers' queues do not exist yet.
struct SharedQueue {
    node: Node,
    dead: QueueId,
}

fn named(name: &str) -> QueueKey {
    QueueKey {
        tenant: key(0).tenant,
        name: name.parse().unwrap(),
    }
}

fn topic() -> TopicKey {
    TopicKey {
        tenant: key(0).tenant,
        name: "orders".parse().unwrap(),
    }
}

fn messages(node: &Node, queue: QueueId) -> Vec<MessageView> {
    let options = PeekOptions::after(Sequence(0), 100);
    node.partition.snapshot().messages(queue, options)
}

impl SharedQueue {
    /// Publishes one message for each of `subscriptions`, all of which become dead letters.
    fn new(level: u32, subscriptions: &[u32]) -> Self {
        let mut node = Node::new();
        node.apply(&Command::RaiseLevel { level });
        let dead = node.create(0, Vec::new());
        let mut shared = Self { node, dead };

        shared.change_topic(TopicStep::Create {
            seed: [7; 16],
            attributes: Texts::new(),
            tags: Texts::new(),
        });
        for name in ["eu", "us"] {
            let subscription = Subscription {
                protocol: "sqs".into(),
                endpoint: name.into(),
                queue: Some(named(name).name),
                dead_letter_queue: Some(key(0).name),
                ..Subscription::default()
            };
            shared.change_topic(TopicStep::Subscribe {
                subscription,
                backfill_from: None,
            });
        }

        subscriptions.iter().for_each(|number| shared.publish(*number));
        shared
    }

    fn change_topic(&mut self, step: TopicStep) {
        let change = TopicChange { key: topic(), step };
        self.node.apply(&Command::Topic(change.into())).outcome.unwrap();
    }

    fn publish(&mut self, subscription: u32) {
        let content = SharedContent {
            bytes: Arc::from(*b"content"),
            size_bytes: 7,
            subscriptions: vec![subscription],
        };

        let publish = Publish {
            key: topic(),
            revision: None,
            messages: vec![PublishEntry {
                contents: vec![content],
                ..PublishEntry::default()
            }],
            denied: Default::default(),
        };
        self.node
            .apply(&Command::Publish(publish.into()))
            .outcome
            .unwrap();
    }

    fn create(&mut self, name: &str) -> QueueId {
        self.node.apply(&Command::CreateQueue {
            key: named(name),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        });
        self.node.partition.queue_id(&named(name)).unwrap()
    }

    /// Runs a move task, and returns its status and the number of moved messages.
    fn redrive(&mut self, destination: Option<&str>) -> Result<(TaskStatus, u64), QueueError> {
        let start = Command::StartMoveTask {
            source: self.dead,
            task: TaskId::from_random([9; 16]),
            destination: destination.map(named),
            rate: None,
        };
        self.node.apply(&start).outcome?;

        self.node.tick(0);
        self.node.partition.check_invariants();
        Ok(self.node.task(self.dead))
    }

    /// Returns the subscription number of each message in a queue.
    fn owners(&self, queue: QueueId) -> Vec<u32> {
        let messages = messages(&self.node, queue);
        messages.iter().map(|message| message.via.number()).collect()
    }
}

#[test]
fn each_dead_letter_of_a_subscription_returns_to_its_own_queue() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU, US]);
    let eu = shared.create("eu");
    let us = shared.create("us");

    assert_eq!(shared.redrive(None), Ok((TaskStatus::Completed, 3)));
    assert_eq!(shared.owners(eu), [EU]);
    assert_eq!(shared.owners(us), [US, US]);
}

#[test]
fn the_dead_letter_queue_of_a_subscription_is_rejected_at_an_earlier_level() {
    let mut shared = SharedQueue::new(legacy::LEVEL_23, &[EU]);
    shared.create("eu");

    assert_eq!(shared.redrive(None), Err(QueueError::NotADeadLetterQueue));
}

#[test]
fn a_move_to_one_subscriber_leaves_the_messages_of_the_others() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU, US, EU]);
    let eu = shared.create("eu");

    assert_eq!(shared.redrive(Some("eu")), Ok((TaskStatus::Completed, 2)));
    assert_eq!(shared.owners(eu), [EU, EU]);
    assert_eq!(shared.owners(shared.dead), [US, US]);
}

#[test]
fn a_move_to_an_unrelated_queue_takes_all_messages() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU]);
    let parked = shared.create("parked");

    assert_eq!(shared.redrive(Some("parked")), Ok((TaskStatus::Completed, 2)));
    assert_eq!(shared.owners(parked), [US, EU]);
}

#[test]
fn a_missing_queue_blocks_no_other_subscriber() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU, US]);
    let eu = shared.create("eu");

    let failed = TaskStatus::Failed(TaskFailure::NoDestination);
    assert_eq!(shared.redrive(None), Ok((failed, 1)));
    assert_eq!(shared.owners(eu), [EU]);

    let us = shared.create("us");
    assert_eq!(shared.redrive(None), Ok((TaskStatus::Completed, 2)));
    assert_eq!(shared.owners(us), [US, US]);
}

#[test]
fn the_dead_letters_of_a_deleted_subscription_move_only_to_a_named_destination() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU]);
    let eu = shared.create("eu");
    shared.change_topic(TopicStep::Unsubscribe { number: US });

    let failed = TaskStatus::Failed(TaskFailure::NoOrigin);
    assert_eq!(shared.redrive(None), Ok((failed, 1)));
    assert_eq!(shared.redrive(Some("eu")), Ok((TaskStatus::Completed, 1)));
    assert_eq!(shared.owners(eu), [EU, US]);
}

#[test]
fn a_selection_is_moved_back_past_a_message_that_cannot_return() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU]);
    let eu = shared.create("eu");

    let selection = Selection {
        until: Sequence(u64::MAX),
        origins: Origins::Any,
    };
    let disposal = Box::new(Disposal {
        incarnation: shared.dead,
        id: TaskId::from_random([9; 16]),
        action: DisposalAction::MoveBack,
        chosen: ChosenMessages::Matching {
            selection,
            expected: 2,
            rate: None,
        },
    });
    let queue = shared.dead;
    shared.node.apply(&Command::Dispose { queue, disposal });
    shared.node.tick(0);

    let failed = TaskStatus::Failed(TaskFailure::NoDestination);
    assert_eq!(shared.node.task(queue), (failed, 1));
    assert_eq!(shared.owners(eu), [EU]);
}

#[test]
fn dead_letters_are_counted_by_subscriber() {
    let mut shared = SharedQueue::new(legacy::LEVEL_26, &[US, EU, US]);
    shared.create("eu");

    let snapshot = shared.node.partition.snapshot();
    let counts = snapshot.sources(shared.dead, Sequence(u64::MAX)).subscribers;

    let count = |messages, can_return| SubscriberCount { messages, can_return };
    assert_eq!(counts[&named("eu")], count(1, true));
    assert_eq!(counts[&named("us")], count(2, false));
}

/// Returns a dead-letter queue that holds a directly sent message, followed by two dead letters.
fn blocked_queue(level: u32, first_key: usize) -> (Node, QueueId) {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level });
    let dead = node.create(first_key, Vec::new());
    let home = node.create(first_key + 1, vec![redrive(first_key)]);

    node.send_as(dead, "0", "direct");
    node.send(home, 2, 0, None);
    while node.counters(home).total() > 0 {
        node.drain(home, 1);
        node.tick(2_000);
    }
    (node, dead)
}

#[test]
fn a_task_that_passed_over_a_message_fails_last_also_after_a_restart() {
    for first_key in [0, 2] {
        let (mut node, dead) = blocked_queue(legacy::LEVEL_26, first_key);
        let before = messages(&node, dead).remove(0);

        node.start(dead, None, Some(1));
        node.tick(0);
        assert_eq!(node.task(dead), (TaskStatus::Running, 1));

        node.partition = restored(&node.partition);
        node.tick(1_000);
        node.partition.check_invariants();
        assert_eq!(node.task(dead), (TaskStatus::Failed(TaskFailure::NoOrigin), 2));

        let after = messages(&node, dead).remove(0);
        assert_eq!(after.payload, before.payload);
        assert_eq!(after.message_id, before.message_id);
        assert_eq!(after.age_from, before.age_from);
    }
}

#[test]
fn a_task_stops_at_a_message_that_cannot_return_at_an_earlier_level() {
    let (mut node, dead) = blocked_queue(legacy::LEVEL_23, 0);

    node.start(dead, None, None);
    node.tick(0);

    assert_eq!(node.task(dead), (TaskStatus::Failed(TaskFailure::NoOrigin), 0));
}
