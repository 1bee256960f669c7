//! A client that publishes numbered messages to a FIFO topic with an archive, and replays all of them to one new queue
//! after another while it goes on publishing.
//!
//! Each queue must get every message once and in order, so a message's number must equal its sequence number there. Any
//! call may have an unknown outcome, so each is safe to repeat, and is repeated until it is acknowledged.

use std::future::Future;
use std::time::Duration;

use broker::{Broker, BrokerError, ReceiveOptions, ReceivedBatch};
use queue_core::{
    ArchiveStep, Audience, Content, DeniedQueues, Publish, PublishEntry, ReplayRequest, ReplayView,
    SharedContent, Subscription, Texts, TopicError, TopicReplayStatus, TopicStep,
};
use tokio::time::{Instant, sleep_until};
use types::{MessageId, QueueKey, Sequence, TenantId, TopicKey};

use super::client::{Client, entry, key};
use super::jobs::answer;

/// Pause before each call.
const PAUSE: Duration = Duration::from_millis(30);
/// The retention of the archive, which is longer than any run.
const RETENTION_SECONDS: u32 = 86_400;

impl Client {
    /// Runs one replay after another until the time is over.
    pub(crate) async fn run_replays(mut self, until: u64) {
        if self.repeat(until, create_topic).await.is_none() {
            return;
        }

        let mut published = 0;
        let mut round = 0;
        while self.replay_once(until, round, &mut published).await.is_some() {
            self.trace.count("finished replays");
            round += 1;
        }
    }

    /// Replays the archive to a new queue, and checks that queue. Returns `None` once the time is over.
    async fn replay_once(&mut self, until: u64, round: u32, published: &mut u64) -> Option<()> {
        let number = self.repeat(until, move |broker| subscribe(broker, round)).await?;

        loop {
            // Short batches give the faults several chances within one replay.
            let messages = 1 + self.random.below(2 + *published / 2);
            let step = move |broker| advance(broker, number, messages);
            let view = self.repeat(until, step).await?;
            self.trace.note(format_args!("replay {round}: {view:?}"));

            // After the end of the replay, this message marks the end of the queue.
            *published += 1;
            let message = *published;
            self.repeat(until, move |broker| publish(broker, number, message))
                .await?;

            if view.withheld > 0 {
                self.trace.count("replays with withheld messages");
            }
            if view.replay.status == TopicReplayStatus::Completed {
                break;
            }
            if view.replay.status != TopicReplayStatus::Running {
                self.trace.find(format!("replay: {view:?} has not completed"));
                return None;
            }
        }

        self.check_queue(until, round, *published).await
    }

    /// Consumes a queue up to the message `last`, and checks the position of each message.
    async fn check_queue(&mut self, until: u64, round: u32, last: u64) -> Option<()> {
        // A consume with an unknown outcome may have deleted the last message, so the queue's count ends the loop.
        loop {
            let (messages, left) = self.repeat(until, move |broker| consume(broker, round)).await?;

            for (sequence, message) in messages {
                if sequence.0 != message || message > last {
                    self.trace.find(format!(
                        "replay: queue {round} has message {message} of {last} at position {sequence}"
                    ));
                }
            }
            if left == 0 {
                return Some(());
            }
        }
    }

    /// Calls random nodes until a call succeeds. Returns `None` once the time is over.
    async fn repeat<T, F>(&mut self, until: u64, call: impl Fn(Broker) -> F + Copy) -> Option<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, BrokerError>> + Send + 'static,
    {
        while self.trace.now() < until {
            sleep_until(Instant::now() + PAUSE).await;

            let node = self.draw_node();
            if let Ok(result) = answer(self.ask(node, call).await) {
                return Some(result);
            }
        }
        None
    }
}

fn topic() -> TopicKey {
    TopicKey {
        tenant: TenantId::DEV,
        name: "archived.fifo".parse().expect("the name of a topic"),
    }
}

fn queue(round: u32) -> QueueKey {
    key(&format!("replayed-{round}.fifo"))
}

fn id_bytes(number: u64) -> [u8; 16] {
    u128::from(number).to_le_bytes()
}

async fn create_topic(broker: Broker) -> Result<(), BrokerError> {
    let create = TopicStep::Create {
        seed: [0; 16],
        attributes: Texts::new(),
        tags: Texts::new(),
    };
    broker.change_topic(&topic(), create).await?;

    let configure = ArchiveStep::Configure {
        retention_seconds: Some(RETENTION_SECONDS),
        policy: None,
        revision: None,
    };
    broker.change_topic(&topic(), TopicStep::Archive(configure)).await
}

/// Subscribes a new queue with a replay of the whole archive, and returns the number of the subscription.
async fn subscribe(broker: Broker, round: u32) -> Result<u32, BrokerError> {
    broker.create_queue(queue(round), Vec::new(), Vec::new()).await?;

    let name = queue(round).name;
    let subscription = Subscription {
        endpoint: name.as_str().into(),
        queue: Some(name),
        ..Subscription::default()
    };
    let step = TopicStep::SubscribeAndReplay {
        subscription: subscription.clone(),
        request: Box::new(ReplayRequest {
            id: MessageId::from_random(id_bytes(round.into())),
            ..ReplayRequest::default()
        }),
    };
    broker.change_topic(&topic(), step).await?;

    let number = broker.current_topic(&topic()).await?.find(&subscription);
    Ok(number.ok_or(TopicError::NoSuchSubscription)?)
}

/// Publishes a message to the archive and to one subscription. The topic drops a repeated publish as a duplicate.
async fn publish(broker: Broker, subscription: u32, message: u64) -> Result<(), BrokerError> {
    let message_id = MessageId::from_random(id_bytes(message));
    let entry = entry(message_id, &message.to_string(), Some("group"), None, 0);
    let content = SharedContent {
        bytes: entry.content,
        size_bytes: entry.size_bytes,
        subscriptions: vec![subscription, Audience::default().as_number()],
    };

    let publish = Publish {
        key: topic(),
        revision: None,
        messages: vec![PublishEntry {
            message_id,
            group: entry.group,
            deduplication: Some(id_bytes(message)),
            contents: vec![content],
            ..PublishEntry::default()
        }],
        denied: DeniedQueues::default(),
    };
    broker.publish(publish).await.map(drop)
}

/// Proposes at most `messages` of a replay's next batch, and returns the replay as it was before. The view is that of
/// the called node, so a node that is behind proposes a stale batch.
async fn advance(broker: Broker, number: u32, messages: u64) -> Result<ReplayView, BrokerError> {
    let archive = broker.archive(&topic()).await?;
    let view = archive.and_then(|mut archive| archive.replays.remove(&number));
    let view = view.ok_or(TopicError::NoSuchSubscription)?;

    let mut batch = view.next_batch();
    batch.until = batch.until.min(Sequence(batch.from.0 + messages));
    let step = TopicStep::Archive(ArchiveStep::Advance(batch));
    broker.change_topic(&topic(), step).await?;

    Ok(view)
}

/// Receives and deletes some messages. Returns the sequence number and the number of each, and how many messages the
/// queue had before.
async fn consume(broker: Broker, round: u32) -> Result<(Vec<(Sequence, u64)>, u64), BrokerError> {
    let left = broker.describe_queue(queue(round)).await?.counters.total();

    let options = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: Some(2),
        wait_seconds: Some(0),
        attempt: None,
        worker: None,
    };
    let ReceivedBatch { messages, take } = broker.receive(queue(round), options).await?;
    if let Some(take) = take {
        take.delivered();
    }

    let mut numbered = Vec::new();
    let mut handles = Vec::new();
    for message in messages {
        let content = Content::decode(&message.content).expect("a content that this client published");
        let number = content.body.parse().expect("the body is a number");
        numbered.push((message.delivery.handle.sequence, number));
        handles.push(message.delivery.handle);
    }

    // The messages are checked even if their deletion fails.
    if !handles.is_empty() {
        drop(broker.delete(queue(round), handles).await);
    }
    Ok((numbered, left))
}
