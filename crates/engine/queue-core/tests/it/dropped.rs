//! Messages that the server gives up on are kept, return to their own source, and make way for all others.

use std::sync::Arc;

use queue_core::{
    AttributeChange, ChosenMessages, Command, DeniedQueues, Disposal, DisposalAction, LEVEL, LossCause,
    MessageView, OperatorChange, Origins, Partition, PeekOptions, Publish, PublishEntry, QueueError, Quotas,
    Selection, SharedContent, Subscription, Texts, TopicChange, TopicStep, legacy,
};
use queue_model::steps::key;
use types::{MessageId, QueueId, QueueKey, QueueName, Sequence, TenantId, TopicKey};

use crate::node::{Node, redrive};
use crate::runner::restored;

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 3] {
    let keep = OperatorChange::KeepDropped { seconds: 3_600 };
    let trim = Command::TrimDropped {
        tenant: tenant(),
        messages: 500,
    };
    [
        ("operate-keep-dropped", Command::Operate(keep.into())),
        ("trim-dropped", trim),
        ("publish-needing-queue", publish_needing_queue(&[1])),
    ]
}

/// Returns a state with a setting, an expired message and a copy for a missing queue.
pub(crate) fn partition() -> Partition {
    let mut account = Account::with_expired(1);
    account.operate(OperatorChange::KeepDropped { seconds: 3_600 });
    account.subscribe(to_queue("missing"));
    account.publish(&[1], DeniedQueues::default());
    account.node.partition
}

fn tenant() -> TenantId {
    key(0).tenant
}

fn named(name: QueueName) -> QueueKey {
    QueueKey {
        tenant: tenant(),
        name,
    }
}

fn topic() -> TopicKey {
    TopicKey {
        tenant: tenant(),
        name: "orders".parse().unwrap(),
    }
}

fn to_queue(name: &str) -> Subscription {
    Subscription {
        protocol: "sqs".into(),
        endpoint: name.into(),
        queue: Some(name.parse().unwrap()),
        ..Subscription::default()
    }
}

fn retention(seconds: u32) -> AttributeChange {
    AttributeChange::MessageRetentionPeriod(seconds)
}

fn publish(subscriptions: &[u32], denied: DeniedQueues) -> Publish {
    let content = SharedContent {
        bytes: Arc::from(*b"content"),
        size_bytes: 7,
        subscriptions: subscriptions.to_vec(),
    };
    Publish {
        key: topic(),
        revision: None,
        messages: vec![PublishEntry {
            contents: vec![content],
            ..PublishEntry::default()
        }],
        denied,
    }
}

/// Returns a publish whose publisher gets an error if no queue takes the message.
fn publish_needing_queue(subscriptions: &[u32]) -> Command {
    let mut publish = publish(subscriptions, DeniedQueues::default());
    publish.messages[0].needs_queue = true;
    Command::Publish(publish.into())
}

/// An account with a topic.
struct Account {
    node: Node,
}

impl Account {
    fn new(level: u32) -> Self {
        let mut account = Self { node: Node::new() };
        account.apply(Command::RaiseLevel { level });
        account.change_topic(TopicStep::Create {
            seed: [7; 16],
            attributes: Texts::new(),
            tags: Texts::new(),
        });
        account
    }

    /// Returns an account whose queue 0 has had `messages` expire.
    fn with_expired(messages: u32) -> Self {
        let mut account = Self::new(LEVEL);
        let queue = account.node.create(0, Vec::new());
        account.node.send(queue, messages, 0, None);
        account.pass(4 * DAY_MILLIS);
        account
    }

    fn apply(&mut self, command: Command) {
        self.node.apply(&command).outcome.unwrap();
        self.node.partition.check_invariants();
    }

    fn operate(&mut self, change: OperatorChange) {
        self.apply(Command::Operate(change.into()));
    }

    fn change_topic(&mut self, step: TopicStep) {
        self.apply(Command::Topic(TopicChange { key: topic(), step }.into()));
    }

    fn subscribe(&mut self, subscription: Subscription) {
        self.change_topic(TopicStep::Subscribe {
            subscription,
            backfill_from: None,
        });
    }

    fn create(&mut self, name: &str) -> QueueId {
        let key = named(name.parse().unwrap());
        self.apply(Command::CreateQueue {
            key: key.clone(),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        });
        self.node.partition.queue_id(&key).unwrap()
    }

    fn publish(&mut self, subscriptions: &[u32], denied: DeniedQueues) {
        self.apply(Command::Publish(publish(subscriptions, denied).into()));
    }

    /// Lets time pass and the background work finish, and restarts.
    fn pass(&mut self, millis: u64) {
        self.node.tick(millis);
        (0..10).for_each(|_| drop(self.node.tick(0)));
        self.node.partition.check_invariants();

        let copy = restored(&self.node.partition);
        assert_eq!(copy.losses(), self.node.partition.losses());
        self.node.partition = copy;
    }

    fn dropped_queue(&self) -> Option<QueueId> {
        self.node.partition.queue_id(&named(QueueName::dropped()))
    }

    fn messages(&self, queue: QueueId) -> Vec<MessageView> {
        let options = PeekOptions::after(Sequence(0), 10_000);
        self.node.partition.snapshot().messages(queue, options)
    }

    /// Returns the source, the cause and the number of the kept messages.
    fn kept(&self) -> Vec<(String, LossCause, u64)> {
        let losses = self.node.partition.losses();
        let kept = losses.kept();
        kept.map(|(site, cause, count)| (site.queue.as_ref().unwrap().to_string(), cause, count))
            .collect()
    }

    fn lost(&self) -> Vec<(LossCause, u64)> {
        let losses = self.node.partition.losses();
        let recent = losses.recent(self.node.partition.clock());
        recent.map(|loss| (loss.cause, loss.count)).collect()
    }

    fn dispose_all(&mut self, action: DisposalAction) {
        let queue = self.dropped_queue().unwrap();
        let selection = Selection {
            until: Sequence(u64::MAX),
            origins: Origins::Any,
        };
        let disposal = Box::new(Disposal {
            incarnation: queue,
            id: MessageId::from_random([9; 16]),
            action,
            chosen: ChosenMessages::Matching {
                selection,
                expected: 0,
                rate: None,
            },
        });
        self.apply(Command::Dispose { queue, disposal });
        self.pass(1_000);
    }
}

#[test]
fn expired_messages_are_kept_for_seven_days() {
    let mut account = Account::with_expired(3);
    assert_eq!(account.kept(), [(key(0).name.to_string(), LossCause::Expired, 3)]);
    assert_eq!(account.lost(), []);
    assert_eq!(account.node.partition.usage(tenant()).messages, 0);

    account.pass(7 * DAY_MILLIS - 1);
    assert_eq!(account.node.partition.dropped_messages(tenant()), 3);
    account.pass(1);
    assert_eq!(account.kept(), []);
    assert_eq!(account.lost(), [(LossCause::DroppedExpired, 3)]);
}

#[test]
fn a_short_retention_keeps_only_dead_letters_and_paused_messages() {
    let mut account = Account::new(LEVEL);
    let dead = account.node.create(0, vec![retention(60)]);
    let source = account.node.create(1, vec![redrive(0)]);
    account.node.send(source, 1, 0, None);
    while account.node.counters(dead).total() == 0 {
        account.node.take(source, 1, 0);
    }
    account.node.send(dead, 2, 0, None);
    account.subscribe(Subscription {
        dead_letter_queue: Some(key(0).name),
        ..to_queue("missing")
    });
    account.publish(&[1], DeniedQueues::default());

    let paused = account.node.create(5, vec![retention(60)]);
    account.node.send(paused, 4, 0, None);
    for is_paused in [true, false] {
        account.operate(OperatorChange::PauseQueue {
            key: key(5),
            is_paused,
        });
    }
    account.pass(60_000);

    let mut expected = [
        (key(1).name.to_string(), 1),
        (key(5).name.to_string(), 4),
        ("missing".to_owned(), 1),
    ]
    .map(|(source, count)| (source, LossCause::Expired, count));
    expected.sort();
    assert_eq!(account.kept(), expected);
    assert_eq!(account.lost(), [(LossCause::Expired, 2)]);
}

#[test]
fn fifo_messages_return_in_order_and_with_their_group() {
    let mut account = Account::new(LEVEL);
    let queue = account.node.create(5, Vec::new());
    account.node.send(queue, 5, 0, Some("customer"));
    account.node.take(queue, 2, 43_200);
    let contents = |messages: Vec<MessageView>| -> Vec<_> {
        messages
            .into_iter()
            .map(|message| (message.payload, message.group))
            .collect()
    };
    let sent = contents(account.messages(queue));

    account.pass(4 * DAY_MILLIS);
    account.dispose_all(DisposalAction::MoveBack);
    assert_eq!(contents(account.messages(queue)), sent);
    assert!(
        account
            .messages(queue)
            .iter()
            .all(|message| message.drop_cause.is_none())
    );
    assert_eq!(account.kept(), []);
}

#[test]
fn an_undelivered_copy_returns_to_its_own_subscriber_alone() {
    let mut account = Account::new(LEVEL);
    let served = account.create("served");
    let denying = account.create("denying");
    for name in ["served", "denying", "missing", "never"] {
        account.subscribe(to_queue(name));
    }
    for _ in 0..2 {
        let denied = DeniedQueues {
            queues: [2].into(),
            ..DeniedQueues::default()
        };
        account.publish(&[1, 2, 3, 4], denied);
    }
    let never = ("never".to_owned(), LossCause::DeliveryNoQueue, 2);
    assert_eq!(
        account.kept(),
        [
            ("denying".to_owned(), LossCause::DeliveryDenied, 2),
            ("missing".to_owned(), LossCause::DeliveryNoQueue, 2),
            never.clone()
        ]
    );

    let missing = account.create("missing");
    account.dispose_all(DisposalAction::MoveBack);
    for queue in [served, denying, missing] {
        assert_eq!(account.node.counters(queue).total(), 2);
    }
    assert_eq!(account.kept(), [never]);
}

#[test]
fn a_removed_webhook_drops_a_backlog_of_any_size_and_its_queue_goes() {
    for messages in [3, 2_500] {
        let mut account = Account::new(LEVEL);
        account.subscribe(Subscription {
            protocol: "https".into(),
            endpoint: "https://example.com".into(),
            owns_queue: true,
            ..Subscription::default()
        });
        let queue = account.node.partition.queues().next().unwrap().id();
        account.node.send(queue, messages, 0, None);
        account.node.take(queue, 2, 30);

        account.change_topic(TopicStep::Unsubscribe { number: 1 });
        account.pass(1);
        assert_eq!(account.node.partition.queue_count(), 0);
        let [(_, cause, count)] = account.kept()[..] else {
            panic!("one source")
        };
        assert_eq!((cause, count), (LossCause::Unsubscribed, messages.into()));
    }
}

#[test]
fn only_an_operators_disposal_reaches_the_dropped_messages() {
    let mut account = Account::with_expired(2);
    let queue = account.dropped_queue().unwrap();
    assert!(account.node.partition.queues().all(|listed| listed.id() != queue));

    let receive = Command::Receive {
        queue,
        max: 1,
        visibility_timeout_seconds: None,
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: None,
    };
    for command in [receive, Command::DeleteQueue { queue }] {
        assert_eq!(account.node.apply(&command).outcome, Err(QueueError::NoSuchQueue));
    }

    account.dispose_all(DisposalAction::Delete);
    assert_eq!(account.lost(), [(LossCause::Deleted, 2)]);
}

#[test]
fn dropped_messages_make_way_for_a_quota_and_for_a_trim() {
    let mut account = Account::with_expired(10);
    let tenant = tenant();
    let name = "shop".into();
    account.operate(OperatorChange::CreateTenant { tenant, name });
    let quotas = Quotas {
        messages_max: Some(4),
        bytes_max: Some(account.node.partition.held(tenant).bytes),
        ..Quotas::default()
    };
    account.operate(OperatorChange::SetQuotas { tenant, quotas });

    let queue = account.node.partition.queue_id(&key(0)).unwrap();
    account.node.send(queue, 4, 0, None);
    assert_eq!(account.node.counters(queue).total(), 4);
    assert_eq!(account.lost(), [(LossCause::DroppedEvicted, 4)]);

    account.apply(Command::TrimDropped { tenant, messages: 5 });
    let left = account.messages(account.dropped_queue().unwrap());
    assert_eq!(
        left.iter().map(|message| message.sequence.0).collect::<Vec<_>>(),
        [10]
    );
}

#[test]
fn a_time_of_zero_keeps_nothing_and_ends_what_was_kept() {
    let mut account = Account::with_expired(2);
    account.operate(OperatorChange::KeepDropped { seconds: 0 });
    account.subscribe(to_queue("missing"));
    account.publish(&[1], DeniedQueues::default());
    account.pass(0);

    assert_eq!(account.kept(), []);
    assert_eq!(
        account.lost(),
        [(LossCause::DeliveryNoQueue, 1), (LossCause::DroppedExpired, 2)]
    );
}

#[test]
fn a_deleted_account_leaves_no_dropped_messages() {
    let mut account = Account::with_expired(2);
    let tenant = tenant();
    let name = "shop".into();
    account.operate(OperatorChange::CreateTenant { tenant, name });
    let queue = account.node.partition.queue_id(&key(0)).unwrap();
    account.apply(Command::DeleteQueue { queue });
    account.change_topic(TopicStep::Delete);

    account.operate(OperatorChange::DeleteTenant { tenant });
    account.pass(0);
    assert_eq!(account.dropped_queue(), None);
    assert_eq!(
        account.node.partition.free_slots(),
        account.node.partition.slots()
    );
}

#[test]
fn the_last_release_keeps_nothing() {
    let mut account = Account::new(legacy::LEVEL_26);
    account.subscribe(to_queue("missing"));
    account.publish(&[1], DeniedQueues::default());
    assert_eq!(account.dropped_queue(), None);
}

#[test]
fn a_publish_that_its_sender_must_repeat_is_not_kept() {
    let mut account = Account::new(LEVEL);
    account.create("served");
    for name in ["missing", "served"] {
        account.subscribe(to_queue(name));
    }

    account.apply(publish_needing_queue(&[1]));
    assert_eq!(account.kept(), []);
    account.apply(publish_needing_queue(&[1, 2]));
    assert_eq!(
        account.kept(),
        [("missing".to_owned(), LossCause::DeliveryNoQueue, 1)]
    );
}
