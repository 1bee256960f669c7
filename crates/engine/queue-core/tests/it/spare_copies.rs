//! Copies in an unread default queue are evicted to free space for other data. No other message is ever
//! evicted.

use std::sync::Arc;

use queue_core::{
    Command, LossCause, OperatorChange, Publish, PublishEntry, QueueError, Quota, Quotas, SharedContent,
    Subscription, Texts, TopicChange, TopicStep, UNREAD_TAG, legacy,
};
use queue_model::steps::key;
use types::{QueueId, TopicKey};

use crate::node::Node;
use crate::runner::restored;

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;
/// The numbers of the subscriptions of the default queue and of the group.
const DEFAULT: u32 = 1;
const GROUP: u32 = 2;

/// A topic with an unread default queue and a group.
struct Topic {
    node: Node,
    default: QueueId,
    group: QueueId,
}

fn topic_key() -> TopicKey {
    TopicKey {
        tenant: key(0).tenant,
        name: key(0).name.as_str().parse().unwrap(),
    }
}

fn messages_quota(max: u64) -> Quotas {
    Quotas {
        messages_max: Some(max),
        ..Quotas::default()
    }
}

impl Topic {
    fn new(level: u32, quotas: Quotas) -> Self {
        let mut node = Node::new();
        node.apply(&Command::RaiseLevel { level });
        let default = node.create(0, Vec::new());
        let group = node.create(1, Vec::new());
        let mut topic = Self { node, default, group };

        topic.apply(Command::TagQueue {
            queue: default,
            tags: vec![(UNREAD_TAG.into(), "true".into())],
        });
        topic.change(TopicStep::Create {
            seed: [7; 16],
            attributes: Texts::new(),
            tags: Texts::new(),
        });
        for name in [key(0).name, key(1).name] {
            let subscription = Subscription {
                protocol: "sqs".into(),
                endpoint: name.as_str().into(),
                queue: Some(name),
                ..Subscription::default()
            };
            topic.change(TopicStep::Subscribe {
                subscription,
                backfill_from: None,
            });
        }

        let tenant = key(0).tenant;
        let name = "shop".into();
        topic.apply(Command::Operate(
            OperatorChange::CreateTenant { tenant, name }.into(),
        ));
        topic.apply(Command::Operate(
            OperatorChange::SetQuotas { tenant, quotas }.into(),
        ));
        topic
    }

    fn apply(&mut self, command: Command) {
        self.node.apply(&command).outcome.unwrap();
    }

    fn change(&mut self, step: TopicStep) {
        let key = topic_key();
        self.apply(Command::Topic(TopicChange { key, step }.into()));
    }

    /// Publishes a message, after the check of the byte quota that the owner makes.
    fn publish(&mut self) -> Result<(), QueueError> {
        let content = SharedContent {
            bytes: Arc::from([0; 1_000]),
            size_bytes: 1_000,
            subscriptions: vec![DEFAULT, GROUP],
        };
        let publish = Publish {
            key: topic_key(),
            revision: None,
            messages: vec![PublishEntry {
                contents: vec![content],
                ..PublishEntry::default()
            }],
            denied: Default::default(),
        };
        let command = Command::Publish(publish.into());

        let (tenant, added) = self.node.partition.addition(&command).unwrap();
        self.node.partition.check_bytes(tenant, added.bytes)?;
        self.node.apply(&command).outcome.map(drop)
    }

    /// Publishes messages that the group consumes at once.
    fn publish_and_consume(&mut self, messages: u32) -> Result<(), QueueError> {
        for _ in 0..messages {
            self.publish()?;
            for delivery in self.node.take(self.group, 10, 30) {
                self.node.delete(delivery.handle);
            }
        }
        self.node.partition.check_invariants();
        Ok(())
    }

    fn copies(&self) -> u64 {
        self.node.counters(self.default).total()
    }

    fn lost(&self, cause: LossCause) -> u64 {
        self.node.partition.losses().total(cause)
    }
}

#[test]
fn publishing_goes_on_at_the_message_quota_and_evicts_the_oldest_copies() {
    let mut topic = Topic::new(legacy::LEVEL_26, messages_quota(50));

    topic.publish_and_consume(100).unwrap();
    topic.node.partition = restored(&topic.node.partition);
    topic.publish_and_consume(100).unwrap();

    assert_eq!(topic.copies(), 49);
    assert_eq!(topic.lost(LossCause::Evicted), 151);
    assert_eq!(topic.node.take(topic.default, 1, 30)[0].handle.sequence.0, 152);
}

#[test]
fn publishing_goes_on_at_the_byte_quota() {
    let bytes_max = 100_000;
    let quotas = Quotas {
        bytes_max: Some(bytes_max),
        ..Quotas::default()
    };
    let mut topic = Topic::new(legacy::LEVEL_26, quotas);

    topic.publish_and_consume(200).unwrap();

    assert!(topic.node.partition.held(key(0).tenant).bytes <= bytes_max);
    assert_eq!(topic.copies() + topic.lost(LossCause::Evicted), 200);
}

#[test]
fn other_messages_can_use_the_whole_quota_and_no_more() {
    let mut topic = Topic::new(legacy::LEVEL_26, messages_quota(50));
    topic.publish_and_consume(60).unwrap();

    topic.node.send(topic.group, 49, 0, None);
    topic.publish().unwrap();

    assert_eq!(topic.copies(), 0);
    assert_eq!(topic.publish(), Err(QueueError::QuotaExceeded(Quota::Messages)));
}

#[test]
fn nothing_is_evicted_from_a_queue_that_is_used_or_has_the_only_copies() {
    let changes: [fn(&mut Topic); 4] = [
        |topic| drop(topic.node.take(topic.default, 1, 0)),
        |topic| topic.node.send(topic.default, 1, 0, None),
        |topic| topic.change(TopicStep::Unsubscribe { number: GROUP }),
        |topic| topic.apply(Command::DeleteQueue { queue: topic.group }),
    ];

    for (number, change) in changes.into_iter().enumerate() {
        let mut topic = Topic::new(legacy::LEVEL_26, messages_quota(50));
        topic.publish_and_consume(10).unwrap();
        change(&mut topic);

        assert!((0..50).any(|_| topic.publish().is_err()), "change {number}");
        topic.change(TopicStep::Evict);
        assert_eq!(topic.lost(LossCause::Evicted), 0, "change {number}");
    }
}

#[test]
fn nothing_is_evicted_at_an_earlier_level() {
    let mut topic = Topic::new(legacy::LEVEL_23, messages_quota(50));

    assert_eq!(
        topic.publish_and_consume(50),
        Err(QueueError::QuotaExceeded(Quota::Messages))
    );
}

#[test]
fn spare_copies_at_the_end_of_their_retention_count_as_evicted() {
    let mut topic = Topic::new(legacy::LEVEL_26, Quotas::default());
    topic.publish_and_consume(3).unwrap();

    topic.node.tick(5 * DAY_MILLIS);

    assert_eq!(topic.lost(LossCause::Evicted), 3);
    assert_eq!(topic.lost(LossCause::Expired), 0);
}

#[test]
fn the_owner_can_evict_a_batch_without_changing_the_topic() {
    let mut topic = Topic::new(legacy::LEVEL_26, Quotas::default());
    topic.publish_and_consume(1_200).unwrap();
    let revision = |topic: &Topic| topic.node.partition.topic(&topic_key()).unwrap().revision;
    let before = revision(&topic);

    topic.change(TopicStep::Evict);

    assert_eq!(topic.copies(), 200);
    assert_eq!(revision(&topic), before);
}
