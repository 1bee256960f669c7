//! Topics on a running broker: a content shared by many queues survives crashes, cleaning, repair and backup.

use std::sync::Arc;
use std::time::Duration;

use broker::{BrokerError, IncompleteState, Restoration, inspect, repair};
use journal::LocalJournal;
use queue_core::{Publish, PublishEntry, SharedContent, Subscription, Texts, TopicError, TopicStep};
use simulator::SimDisk;
use types::{TenantId, TopicKey, limits};

use crate::requests::key;
use crate::served::{Driver, Settings, TestBroker, until};
use crate::store::{consume, create, small};

by_both_drivers! {
    a_publish_serves_a_waiting_receive_in_its_own_entry + redis,
    a_publish_that_reaches_nobody_has_no_entry,
    a_publish_is_in_all_queues_or_in_none_after_a_power_cut,
    shared_contents_are_copied_forward_once_and_pin_nothing,
    a_backup_has_a_shared_content_once_and_restores_it_to_all,
    a_repair_drops_a_damaged_content_from_all_its_queues_and_rescues_the_others_once,
    a_backfill_of_several_commands_brings_everything + redis,
}

const QUEUES: u32 = 20;

pub(crate) fn topic(name: &str) -> TopicKey {
    TopicKey {
        tenant: TenantId::DEV,
        name: name.parse().unwrap(),
    }
}

pub(crate) fn creation() -> TopicStep {
    TopicStep::Create {
        seed: [1; 16],
        attributes: Texts::new(),
        tags: Texts::new(),
    }
}

pub(crate) fn subscription(queue: &str) -> Subscription {
    Subscription {
        protocol: "sqs".into(),
        endpoint: queue.into(),
        queue: Some(key(queue).name),
        is_raw: true,
        ..Subscription::default()
    }
}

/// Returns a message addressed to the subscriptions numbered 1 to `subscriptions`.
pub(crate) fn message(text: &str, subscriptions: u32) -> PublishEntry {
    let content = SharedContent {
        bytes: text.as_bytes().into(),
        size_bytes: text.len() as u32,
        subscriptions: (1..=subscriptions).collect(),
    };
    PublishEntry {
        contents: vec![content],
        ..PublishEntry::default()
    }
}

/// Starts a broker with the topic `t` and its subscribed queues `q1`, `q2` and so on.
async fn with_topic(settings: &Settings) -> TestBroker {
    let served = TestBroker::with_queue(settings).await;
    served.broker.change_topic(&topic("t"), creation()).await.unwrap();
    for number in 1..=QUEUES {
        create(&served, &format!("q{number}")).await;
        subscribe(&served, &format!("q{number}"), None).await.unwrap();
    }
    served
}

async fn subscribe(served: &TestBroker, queue: &str, from: Option<&str>) -> Result<(), BrokerError> {
    let step = TopicStep::Subscribe {
        subscription: subscription(queue),
        backfill_from: from.map(|from| key(from).name),
    };
    served.broker.change_topic(&topic("t"), step).await
}

fn publish(served: &TestBroker, messages: Vec<PublishEntry>) -> impl Future<Output = ()> + use<> {
    let broker = served.broker.clone();
    let key = topic("t");
    let revision = Some(broker.topics().get(&key).unwrap().revision);
    async move {
        broker
            .publish(Publish {
                key,
                revision,
                messages,
                denied: queue_core::DeniedQueues::default(),
            })
            .await
            .unwrap();
    }
}

fn long(number: usize) -> String {
    format!("<{number}>{}", "s".repeat(2_000))
}

/// Starts a broker on `disk`, checks that all queues numbered `from` or higher hold the same texts, and returns the
/// texts.
async fn in_all_queues(disk: &SimDisk, settings: &Settings, from: u32) -> Vec<String> {
    let served = TestBroker::start(disk, settings);
    let first = consume(&served, &format!("q{from}"), 1_000).await;
    for number in from + 1..=QUEUES {
        assert!(
            consume(&served, &format!("q{number}"), 1_000).await == first,
            "q{number} differs"
        );
    }
    served.stop();
    first
}

async fn a_publish_serves_a_waiting_receive_in_its_own_entry(driver: Driver) {
    let served = with_topic(&Settings::of(driver)).await;
    subscribe(&served, "q", None).await.unwrap();
    let waiting = tokio::spawn(served.receive(20));
    until("it waits", || served.counts.now().parked == 1).await;

    let commits = served.counts.now().commits;
    publish(&served, vec![message("news", QUEUES + 1)]).await;
    let received = waiting.await.unwrap().unwrap();
    assert_eq!(
        (&*received.messages[0].content, served.counts.now().commits),
        (&b"news"[..], commits + 1)
    );
}

async fn a_publish_that_reaches_nobody_has_no_entry(driver: Driver) {
    let served = with_topic(&Settings::of(driver)).await;

    let commits = served.counts.now().commits;
    publish(&served, vec![message("", 0)]).await;
    assert_eq!(served.counts.now().commits, commits);

    let stale = Publish {
        key: topic("t"),
        revision: Some(1),
        messages: vec![message("", 0)],
        denied: queue_core::DeniedQueues::default(),
    };
    assert_eq!(
        served.broker.publish(stale).await,
        Err(TopicError::Changed.into())
    );
}

async fn a_publish_is_in_all_queues_or_in_none_after_a_power_cut(driver: Driver) {
    let settings = small(driver);
    let served = with_topic(&settings).await;
    for number in 0..40 {
        let came = served.gate.came();
        served.gate.shut();
        let publishing = tokio::spawn(publish(&served, vec![message(&long(number), QUEUES)]));
        until("it is written and not synced", || served.gate.came() > came).await;
        let cut = served.disk.fork().crash(number as u64);
        served.gate.open();
        publishing.await.unwrap();

        let found = in_all_queues(&cut, &settings, 1).await;
        assert!(found.len() >= number && found == (0..found.len()).map(long).collect::<Vec<_>>());
    }
}

async fn shared_contents_are_copied_forward_once_and_pin_nothing(driver: Driver) {
    const STAY: usize = 40;

    let settings = small(driver);
    let served = with_topic(&settings).await;

    // Each segment gets one shared content. Counted once for each queue, that content would exceed the segment's size.
    for round in 0..STAY * 15 + 200 {
        if round % 15 == 0 && round / 15 < STAY {
            publish(&served, vec![message(&long(round / 15), QUEUES)]).await;
        }
        if round == 300 {
            served.broker.purge_queue(key("q1")).await.unwrap();
        }
        served.send(&long(round)).await.unwrap();
        consume(&served, "q", 1).await;
        served.clock.advance(Duration::from_millis(10));
    }

    until(
        "the disk has neither 40 old segments nor 20 copies of each message",
        || {
            served.clock.advance(Duration::from_millis(10));
            served.disk.bytes_used() < 900_000
        },
    )
    .await;

    assert!(served.counts.now().copied_bytes > 0);
    for disk in [served.disk.fork().crash(5), served.stop().kill()] {
        assert!(in_all_queues(&disk, &settings, 2).await == (0..STAY).map(long).collect::<Vec<_>>());
    }
}

async fn a_backup_has_a_shared_content_once_and_restores_it_to_all(driver: Driver) {
    let settings = small(driver);
    let served = with_topic(&settings).await;
    publish(&served, vec![message("one", QUEUES), message("two", QUEUES)]).await;

    let frozen = served.broker.freeze().await.unwrap();
    let mut state = Vec::new();
    let disk = SimDisk::new(2);
    frozen.write_state(&mut state).unwrap();
    assert_eq!(frozen.contents().count(), 2);

    let state = IncompleteState::read(frozen.index(), &state[..]).unwrap();
    let lock = LocalJournal::lock_to_restore(&disk).unwrap();
    let mut restoration = Restoration::begin(Arc::new(disk.clone()), lock, state, 0).unwrap();

    for content in frozen.contents().map(Result::unwrap) {
        restoration
            .content(content.id, &frozen.read(&content).unwrap())
            .unwrap();
    }

    assert!(restoration.finish("the backup").unwrap().is_whole());
    assert_eq!(in_all_queues(&disk.kill(), &settings, 1).await, ["one", "two"]);
}

async fn a_repair_drops_a_damaged_content_from_all_its_queues_and_rescues_the_others_once(driver: Driver) {
    let settings = small(driver);
    let served = with_topic(&settings).await;
    for number in 0..100 {
        publish(&served, vec![message(&long(number), QUEUES)]).await;
    }
    until("a snapshot", || served.counts.now().snapshots > 0).await;

    let disk = served.stop().kill();
    for name in disk.names() {
        let mut bytes = disk.content(&name);
        if let Some(at) = bytes.windows(8).position(|bytes| bytes == b"<0>sssss") {
            bytes[at] ^= 1;
            disk.put(&name, &bytes);
        }
    }

    let repaired = repair(
        Arc::new(disk.clone()),
        LocalJournal::lock(&disk).unwrap(),
        "aside",
    )
    .unwrap();
    assert_eq!(repaired.lost.len(), QUEUES as usize);
    assert!((1..QUEUES.into()).contains(&repaired.rescued), "{repaired:?}");
    assert!(inspect(Arc::new(disk.clone()), true).unwrap().is_whole());
    assert!(in_all_queues(&disk.kill(), &settings, 1).await == (1..100).map(long).collect::<Vec<_>>());
}

async fn a_backfill_of_several_commands_brings_everything(driver: Driver) {
    let served = with_topic(&Settings::of(driver)).await;
    let texts: Vec<_> = (0..2_100).map(|number| number.to_string()).collect();

    publish(&served, texts.iter().map(|text| message(text, 1)).collect()).await;
    subscribe(&served, "q", Some("q1")).await.unwrap();

    let name = topic("t");
    let backfill = || served.broker.backfill(&name, QUEUES + 1);
    assert_eq!(tokio::join!(backfill(), backfill()), (Ok(()), Ok(())));

    served.broker.delete_queue(key("q1")).await.unwrap();
    assert!(consume(&served, "q", 5_000).await == texts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_has_at_most_1000_subscriptions() {
    let served = with_topic(&Settings::of(Driver::CommitThread)).await;
    for number in 1..=limits::SUBSCRIPTIONS_MAX {
        subscribe(&served, &format!("q{number}"), None).await.unwrap();
    }
    assert_eq!(
        subscribe(&served, "q", None).await,
        Err(TopicError::TooManySubscriptions.into())
    );
}
