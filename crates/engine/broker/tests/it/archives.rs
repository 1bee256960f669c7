//! Topic archives on a running broker: old messages are evicted to free capacity for publishes, and contents can be
//! read.

use std::time::{Duration, Instant};

use broker::{Broker, BrokerError, Reply, decode_reply, encode_reply};
use queue_core::{
    ArchiveStep, ArchiveView, Audience, DeniedQueues, Publish, PublishEntry, SharedContent, TopicError,
    TopicStep,
};
use types::{Sequence, WallTime};

use crate::encryption::pair;
use crate::forwarded::fixture;
use crate::node::text_of;
use crate::requests::key;
use crate::served::{Driver, PATIENCE, Settings, TestBroker};
use crate::topics::{creation, topic};

const DAY_SECONDS: u32 = 86_400;

/// Creates the topic `t` with an archive.
pub(crate) async fn create_archive(broker: &Broker, retention_seconds: u32) {
    let step = TopicStep::Archive(ArchiveStep::Configure {
        retention_seconds: Some(retention_seconds),
        policy: None,
        revision: None,
    });

    broker.change_topic(&topic("t"), creation()).await.unwrap();
    broker.change_topic(&topic("t"), step).await.unwrap();
}

/// Publishes `count` messages with the same text to the archive alone.
pub(crate) async fn publish(broker: &Broker, text: &str, count: usize) -> Result<(), BrokerError> {
    let message = PublishEntry {
        contents: vec![SharedContent {
            bytes: text.as_bytes().into(),
            size_bytes: text.len().try_into().unwrap(),
            subscriptions: vec![Audience::default().as_number()],
        }],
        ..PublishEntry::default()
    };

    let publish = Publish {
        key: topic("t"),
        revision: None,
        messages: vec![message; count],
        denied: DeniedQueues::default(),
    };

    broker.publish(publish).await.map(drop)
}

pub(crate) async fn view(broker: &Broker) -> ArchiveView {
    broker.archive(&topic("t")).await.unwrap().unwrap()
}

/// Advances the clock until the broker's background work makes the condition true.
pub(crate) async fn work_until(served: &TestBroker, what: &str, is_so: impl AsyncFn() -> bool) {
    let began = Instant::now();
    while !is_so().await {
        assert!(began.elapsed() < PATIENCE, "waited in vain: {what}");
        served.clock.advance(Duration::from_millis(10));
        std::thread::sleep(Duration::from_millis(1));

        // The commit thread sleeps in real time, and a request wakes it.
        served.broker.describe_queue(key("q")).await.unwrap();
    }
}

async fn newest_text(broker: &Broker) -> String {
    let key = topic("t");
    let end = broker.archived_range(&key, None, None).await.unwrap().end;
    let messages = broker
        .archived_messages(&key, Sequence(end.0 - 1)..end)
        .await
        .unwrap();

    text_of(messages[0].content.as_ref().unwrap())
}

#[tokio::test]
async fn an_archive_makes_way_before_the_disk_rejects_a_publish() {
    const MESSAGES: u64 = 2_500;

    let settings = Settings {
        segment_bytes: 128 << 10,
        snapshot_log_bytes: 256 << 10,
        reserve_bytes: Some(2 << 20),
        ..Settings::of(Driver::CommitThread)
    };
    let served = TestBroker::with_queue(&settings).await;
    served.disk.set_capacity(Some(16 << 20));
    create_archive(&served.broker, DAY_SECONDS).await;
    let text = |number: u64| format!("{number} {}", "x".repeat(9_000));

    // Trimming begins at about 10 MiB, and publishes are rejected from about 14 MiB. Waiting in between keeps the speed
    // of the background work from deciding the test.
    for number in 1..=MESSAGES {
        let has_space = async || served.disk.bytes_used() < 12 << 20;
        work_until(&served, "trimmed messages leave the disk", has_space).await;
        publish(&served.broker, &text(number), 1).await.unwrap();
        served.clock.advance(Duration::from_millis(20));
    }

    let archive = view(&served.broker).await;
    assert_eq!(archive.messages + archive.evicted, MESSAGES);
    assert!(archive.bytes > 2 << 20, "only {} bytes are kept", archive.bytes);
    assert_eq!(newest_text(&served.broker).await, text(MESSAGES));

    served.stop();
}

#[tokio::test]
async fn an_archive_makes_way_before_the_memory_limit_rejects_a_publish() {
    const BATCHES: usize = 400;
    const BATCH: usize = 50;

    // The headers of 16,384 messages fill this memory.
    let settings = Settings {
        memory_max: 4 << 20,
        ..Settings::of(Driver::CommitThread)
    };
    let served = TestBroker::with_queue(&settings).await;
    create_archive(&served.broker, DAY_SECONDS).await;

    for number in 1..=BATCHES {
        publish(&served.broker, &number.to_string(), BATCH).await.unwrap();
    }

    let archive = view(&served.broker).await;
    assert_eq!(archive.messages + archive.evicted, (BATCHES * BATCH) as u64);
    assert!((4_000..=16_384).contains(&archive.messages), "{archive:?}");
    assert_eq!(newest_text(&served.broker).await, BATCHES.to_string());

    served.stop();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_is_stored_encrypted_and_read_as_plain_text() {
    let secret = "an archived secret";
    let (log, front, leader) = pair([1, 1]).await;
    create_archive(&leader.broker, DAY_SECONDS).await;

    publish(&leader.broker, secret, 1).await.unwrap();

    assert!(!log.contains(secret));
    assert_eq!(newest_text(&leader.broker).await, secret);

    front.stop();
    leader.stop();
}

#[test]
fn the_errors_of_archives_keep_their_bytes_between_nodes() {
    let errors = [
        TopicError::NoArchive,
        TopicError::BeforeArchive(WallTime::from_millis(1_700_000_000_000)),
        TopicError::StartsInFuture,
        TopicError::EndsBeforeStart,
        TopicError::NotReceiving,
        TopicError::ReplayEnding,
        TopicError::Paused(types::WallTime::from_millis(7)),
        TopicError::ReplayRunning,
    ];

    let mut written = String::new();
    for error in errors {
        let reply = Reply::Refused(error.into());
        let bytes = encode_reply(&reply);
        assert_eq!(decode_reply(&bytes), Ok(reply));

        written.extend(bytes.iter().map(|byte| format!("{byte:02x}")));
        written.push('\n');
    }
    assert_eq!(fixture("forward-archives.txt", &written), written);
}
