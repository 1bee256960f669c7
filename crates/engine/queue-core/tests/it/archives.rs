//! The archives of topics, and their replays.

pub(crate) mod any_command;
mod clocks;
mod endings;
mod examples;
mod live_messages;
mod model;
pub(crate) mod stored;

use queue_core::{
    ArchiveStep, ArchiveView, Audience, Command, Delivery, DeniedQueues, HostChange, Outcome, Publish,
    PublishEntry, QueueError, Quotas, ReplayRequest, ReplayView, SAFE_DEFAULTS_LEVEL, SharedContent,
    Subscription, Texts, TopicChange, TopicStep, legacy,
};
use types::{MessageId, QueueId, TopicKey, WallTime};

use crate::host::{Host, WALL_MILLIS, account};
use crate::recovery::begin_restore;

/// Seconds for which the archive keeps a message, without the grace period.
const RETENTION_SECONDS: u32 = 30;
/// Size of each published content.
const CONTENT_BYTES: usize = 2_000;
/// Number of message groups, to which the messages are assigned in turn.
const GROUPS: u64 = 3;

/// A topic with an archive. Messages are numbered from 1, like the archive's sequence numbers.
struct ArchivedTopic {
    host: Host,
    key: TopicKey,
    quotas: Quotas,
    /// Number of accepted publishes.
    published: u64,
    /// The id space of the current partition, which grows with each move or restore.
    id_space: u32,
}

/// A message that was received and deleted.
#[derive(Debug)]
struct Consumed {
    number: u64,
    delivery: Delivery,
}

fn new_host(id_space: u32, now: u64, quotas: Quotas) -> Host {
    let mut host = Host::new(id_space, 1_000_000);
    host.now = now;
    host.ask(&Command::RaiseLevel {
        level: legacy::LEVEL_26,
    })
    .unwrap();

    let account = account(1);
    host.change(HostChange::Quotas { account, quotas }).unwrap();
    host
}

fn creation() -> TopicStep {
    TopicStep::Create {
        seed: [7; 16],
        attributes: Texts::new(),
        tags: Texts::new(),
    }
}

fn configure(retention_seconds: Option<u32>) -> TopicStep {
    TopicStep::Archive(ArchiveStep::Configure {
        retention_seconds,
        policy: None,
        revision: None,
    })
}

fn subscription(queue: &str) -> Subscription {
    Subscription {
        protocol: "sqs".into(),
        endpoint: queue.into(),
        queue: Some(queue.parse().unwrap()),
        ..Subscription::default()
    }
}

/// Returns a request to replay the whole archive.
fn request(id: u8) -> ReplayRequest {
    ReplayRequest {
        id: MessageId::from_random([id; 16]),
        ..ReplayRequest::default()
    }
}

fn content(number: u64, subscriptions: Vec<u32>) -> SharedContent {
    let mut bytes = number.to_string().into_bytes();
    bytes.resize(CONTENT_BYTES, b' ');

    SharedContent {
        bytes: bytes.into(),
        size_bytes: CONTENT_BYTES.try_into().unwrap(),
        subscriptions,
    }
}

fn change_of(key: &TopicKey, step: TopicStep) -> Command {
    let key = key.clone();
    Command::Topic(Box::new(TopicChange { key, step }))
}

fn publish_of(key: &TopicKey, message: PublishEntry) -> Command {
    Command::Publish(Box::new(Publish {
        key: key.clone(),
        revision: None,
        messages: vec![message],
        denied: DeniedQueues::default(),
    }))
}

impl ArchivedTopic {
    fn new(name: &str, quotas: Quotas) -> Self {
        let mut topic = Self {
            host: new_host(1, 0, quotas),
            key: TopicKey {
                tenant: account(1),
                name: name.parse().unwrap(),
            },
            quotas,
            published: 0,
            id_space: 1,
        };

        topic.change(creation()).unwrap();
        topic.change(configure(Some(RETENTION_SECONDS))).unwrap();
        topic
    }

    fn with_safe_defaults(mut self) -> Self {
        let level = SAFE_DEFAULTS_LEVEL;
        self.host.ask(&Command::RaiseLevel { level }).unwrap();
        self
    }

    fn wall(&self) -> WallTime {
        WallTime::from_millis(WALL_MILLIS + self.host.now)
    }

    fn pass_seconds(&mut self, seconds: u64) {
        self.host.now += seconds * 1_000;
        self.host.ask(&Command::Tick).unwrap();
    }

    fn change(&mut self, step: TopicStep) -> Result<(), QueueError> {
        self.host.ask(&change_of(&self.key, step)).map(drop)
    }

    fn step(&mut self, step: ArchiveStep) -> Result<(), QueueError> {
        self.change(TopicStep::Archive(step))
    }

    fn start(&mut self, number: u32, request: ReplayRequest) -> Result<(), QueueError> {
        self.step(ArchiveStep::Replay { number, request })
    }

    fn view(&self) -> ArchiveView {
        self.host.partition.archive_view(&self.key, self.wall()).unwrap()
    }

    fn replay(&self, number: u32) -> ReplayView {
        self.view().replays.remove(&number).unwrap()
    }

    fn advance(&mut self, number: u32) {
        let batch = self.replay(number).next_batch();
        self.step(ArchiveStep::Advance(batch)).unwrap();
    }

    fn queue_id(&self, name: &str) -> QueueId {
        let key = self.key.queue(&name.parse().unwrap());
        self.host.partition.queue_id(&key).unwrap()
    }

    fn create_queue(&mut self, name: &str) {
        let command = Command::CreateQueue {
            key: self.key.queue(&name.parse().unwrap()),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        };
        self.host.ask(&command).unwrap();
    }

    /// Creates a queue, and subscribes the queue to the topic.
    fn subscribe(&mut self, queue: &str) {
        self.create_queue(queue);

        let step = TopicStep::Subscribe {
            subscription: subscription(queue),
            backfill_from: None,
        };
        self.change(step).unwrap();
    }

    /// Returns the next message, addressed to the archive and to these subscriptions.
    fn next_message(&self, subscriptions: &[u32]) -> PublishEntry {
        let number = self.published + 1;
        let numbers = [subscriptions, &[Audience::default().as_number()]].concat();

        PublishEntry {
            group: Some(format!("group-{}", number % GROUPS).into()),
            contents: vec![content(number, numbers)],
            ..PublishEntry::default()
        }
    }

    /// Publishes a message, after the check of the byte quota that the owner makes.
    fn publish_entry(&mut self, message: PublishEntry) -> Result<(), QueueError> {
        let command = publish_of(&self.key, message);
        let (tenant, added) = self.host.partition.addition(&command).unwrap();
        self.host.partition.check_bytes(tenant, added.bytes)?;

        self.host.ask(&command)?;
        self.published += 1;
        Ok(())
    }

    fn publish(&mut self, count: u32, subscriptions: &[u32]) {
        for _ in 0..count {
            self.publish_entry(self.next_message(subscriptions)).unwrap();
        }
    }

    /// Receives and deletes all messages of a queue, and returns the messages in delivery order.
    fn consume(&mut self, name: &str) -> Vec<Consumed> {
        let queue = self.queue_id(name);
        let receive = Command::Receive {
            queue,
            max: 10,
            visibility_timeout_seconds: Some(30),
            is_long_poll: true,
            attempt: None,
            name: 0,
            worker: None,
        };

        let mut consumed = Vec::new();
        loop {
            let Ok(Outcome::Received(deliveries)) = self.host.ask(&receive) else {
                panic!("the receive from {name} was rejected");
            };
            if deliveries.is_empty() {
                return consumed;
            }

            let handles = deliveries.iter().map(|delivery| delivery.handle).collect();
            for delivery in deliveries {
                let text = std::str::from_utf8(&self.host.contents[&delivery.handle.slot]).unwrap();
                let number = text.trim_end().parse().unwrap();
                consumed.push(Consumed { number, delivery });
            }
            self.host.ask(&Command::Delete { queue, handles }).unwrap();
        }
    }

    /// Consumes a queue, and returns the message numbers in the order of arrival in the queue.
    fn consume_numbers(&mut self, name: &str) -> Vec<u64> {
        let mut consumed = self.consume(name);
        consumed.sort_by_key(|one| one.delivery.handle.sequence);
        consumed.iter().map(|one| one.number).collect()
    }

    fn next_host(&mut self) -> Host {
        self.id_space += 1;
        new_host(self.id_space, self.host.now, self.quotas)
    }

    /// Moves the account to a new partition.
    fn move_account(&mut self) {
        let mut target = self.next_host();
        let epoch = 2 * u64::from(self.id_space);
        self.host.move_to(&mut target, self.key.tenant, epoch);

        self.host.check();
        assert!(!self.host.partition.has_archives());
        self.host = target;
    }

    /// Restores the account into a new partition, which assigns new ids to the queues and contents.
    fn restore_account(&mut self) {
        let mut target = self.next_host();
        let account = self.key.tenant;

        let (id, steps) = begin_restore(&self.host, &mut target, account);
        for step in steps {
            target.change(HostChange::Restore { account, id, step }).unwrap();
        }
        self.host = target;
    }
}
