//! Contents on the disk: contents are read back unchanged, a long-lived message pins no segment, damage is detected,
//! and a full disk recovers.

use std::collections::BTreeMap;
use std::time::Duration;

use admission::Resource;
use broker::{BrokerError, ReceiveOptions, ReceivedBatch};
use job_core::{NewJob, Spec};
use journal::{Journal, LocalJournal, LocalOptions, Replay, ReplayError};
use queue_core::{Content, EnqueueEntry};
use simulator::{Random, SimDisk};
use types::{LogIndex, MessageId, QueueKey};

use crate::golden::{replayed, written};
use crate::node::{raised, text_of};
use crate::requests::{entry, fifo_entry, key};
use crate::served::{Driver, Settings, TestBroker, until};

by_both_drivers!(
    contents_come_back_from_the_disk_as_they_were,
    a_long_lived_message_pins_no_segment,
    a_damaged_content_is_left_out_and_not_counted,
    a_damaged_content_blocks_the_rest_of_its_group,
    below_the_reserve_only_sends_are_refused,
    queues_with_tags_leave_room_for_the_neighbours,
    an_account_at_its_disk_share_cannot_add_queues_or_attempt_ids,
    contents_that_a_snapshot_embeds_are_moved_to_the_disk,
    contents_in_flight_are_bounded_and_a_refused_receive_takes_nothing,
    a_receive_gets_fewer_messages_if_not_all_fit,
    the_first_response_of_an_account_takes_at_most_half_of_the_budget,
    deduplication_ids_are_bounded_and_none_is_forgotten_early,
    no_account_takes_all_the_memory,
    jobs_that_ended_are_forgotten_when_memory_is_short,
);

const SEGMENT_BYTES: u64 = 32 << 10;
const SNAPSHOT_LOG_BYTES: u64 = 64 << 10;

/// Returns settings with small files and no cache, so that contents are read from the disk.
pub(crate) fn small(driver: Driver) -> Settings {
    Settings {
        segment_bytes: SEGMENT_BYTES,
        snapshot_log_bytes: SNAPSHOT_LOG_BYTES,
        cache_bytes: 0,
        ..Settings::of(driver)
    }
}

pub(crate) async fn take(served: &TestBroker, queue: &str, max: u32) -> ReceivedBatch {
    let options = ReceiveOptions {
        max,
        visibility_timeout_seconds: None,
        wait_seconds: Some(0),
        attempt: None,
        worker: None,
    };
    served.broker.receive(key(queue), options).await.unwrap()
}

/// Receives messages, confirms the delivery, and returns the texts with their receive counts.
async fn taken(served: &TestBroker, queue: &str, max: u32) -> Vec<(String, u32)> {
    let ReceivedBatch { messages, take } = take(served, queue, max).await;
    take.into_iter().for_each(broker::Take::delivered);
    let shown =
        |message: &broker::ReceivedMessage| (text_of(&message.content), message.delivery.receive_count);
    messages.iter().map(shown).collect()
}

/// Receives and deletes messages, and returns the texts.
pub(crate) async fn consume(served: &TestBroker, queue: &str, max: u32) -> Vec<String> {
    let ReceivedBatch { messages, take } = take(served, queue, max).await;
    take.into_iter().for_each(broker::Take::delivered);
    let handles: Vec<_> = messages.iter().map(|message| message.delivery.handle).collect();
    if !handles.is_empty() {
        let results = served.broker.delete(key(queue), handles).await.unwrap();
        assert!(results.iter().all(Result::is_ok));
    }
    messages.iter().map(|message| text_of(&message.content)).collect()
}

async fn enqueue(served: &TestBroker, queue: &str, entry: EnqueueEntry) -> Result<(), BrokerError> {
    let results = served.broker.enqueue(key(queue), vec![entry]).await?;
    assert!(results.iter().all(Result::is_ok));
    Ok(())
}

pub(crate) async fn create(served: &TestBroker, queue: &str) {
    served
        .broker
        .create_queue(key(queue), Vec::new(), Vec::new())
        .await
        .unwrap();
}

async fn contents_come_back_from_the_disk_as_they_were(driver: Driver) {
    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;
    let mut random = Random::new(3);
    let texts: Vec<_> = (0..200)
        .map(|n| format!("{n} {}", "x".repeat(random.below(3_000) as usize)))
        .collect();

    for text in &texts {
        served.send(text).await.unwrap();
    }
    until("a snapshot", || served.counts.now().snapshots > 0).await;

    let cut = served.disk.fork().crash(5);
    let stopped = served.stop().kill();
    for disk in [cut, stopped] {
        let served = TestBroker::start(&disk, &settings);
        assert!(served.report.as_ref().unwrap().snapshot.is_some());

        let mut found = Vec::new();
        while found.len() < texts.len() {
            let more = taken(&served, "q", 10).await;
            assert!(!more.is_empty(), "only {} are there", found.len());
            found.extend(more.into_iter().map(|(text, _)| text));
        }
        assert!(found == texts, "the contents are not what was sent");
        assert_eq!(served.counts.now().damaged, 0);
        served.stop();
    }
}

async fn a_long_lived_message_pins_no_segment(driver: Driver) {
    const BODY_BYTES: usize = 2_000;
    const STAY: usize = 20;

    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;
    create(&served, "stay").await;
    let stays: Vec<_> = (0..STAY)
        .map(|n| format!("{n} {}", "s".repeat(BODY_BYTES)))
        .collect();

    // The bound allows for twice the live data, the log since the last snapshot, two snapshots, and the segments that
    // are open, prepared, spare or being emptied.
    let bound = 2 * (STAY * BODY_BYTES) as u64 + 2 * SNAPSHOT_LOG_BYTES + 10 * SEGMENT_BYTES;

    for round in 0..3_000 {
        // The long-lived messages are spread over many segments, each full of short-lived messages.
        if let Some(text) = stays.get(round / 20).filter(|_| round % 20 == 0) {
            enqueue(&served, "stay", entry(text)).await.unwrap();
        }
        let text = format!("{round} {}", "p".repeat(BODY_BYTES));
        served.send(&text).await.unwrap();
        assert_eq!(consume(&served, "q", 1).await, [text]);

        if round % 100 == 0 {
            until("what passed is gone", || {
                // Maintenance runs only when time passes.
                served.clock.advance(Duration::from_millis(10));
                served.disk.bytes_used() <= bound
            })
            .await;
        }
    }

    assert!(served.counts.now().copied_bytes > 0);

    let cut = served.disk.fork().crash(5);
    let stopped = served.stop().kill();
    for disk in [cut, stopped] {
        let served = TestBroker::start(&disk, &settings);

        let mut found = Vec::new();
        while found.len() < STAY {
            let more = consume(&served, "stay", 10).await;
            assert!(!more.is_empty(), "only {} are there", found.len());
            found.extend(more);
        }
        assert_eq!(found, stays);
        served.stop();
    }
}

/// Flips a bit of the stored content `text`. The disk must be idle.
fn damage(disk: &SimDisk, text: &str) {
    let mut places = 0;
    for name in disk.names().iter().filter(|name| name.ends_with(".seg")) {
        let content = disk.content(name);
        let found = content
            .windows(text.len())
            .rposition(|window| window == text.as_bytes());
        if let Some(at) = found {
            disk.flip(name, at as u64, 1);
            places += 1;
        }
    }
    assert_eq!(places, 1, "where {text:?} lies");
}

async fn a_damaged_content_is_left_out_and_not_counted(driver: Driver) {
    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;

    for text in ["one", "the damaged one", "three"] {
        served.send(text).await.unwrap();
    }
    damage(&served.disk, "the damaged one");

    let good = [("one".to_owned(), 1), ("three".to_owned(), 1)];
    assert_eq!(taken(&served, "q", 10).await, good);
    assert_eq!(served.counts.now().damaged, 1);

    let counters = served.broker.describe_queue(key("q")).await.unwrap().counters;
    assert_eq!(
        (counters.visible, counters.in_flight),
        (0, 3),
        "it stays hidden for its lease"
    );

    // The damage may be fixed by the time that the lease ends.
    damage_mended(&served.disk);
    served
        .broker
        .advance_clock(std::time::Duration::from_secs(31))
        .await
        .unwrap();

    let again =
        [("one", 2), ("the damaged one", 1), ("three", 2)].map(|(text, count)| (text.to_owned(), count));
    assert_eq!(taken(&served, "q", 10).await, again);

    served.stop();
}

fn damage_mended(disk: &SimDisk) {
    let mut flipped = b"the damaged one".to_vec();
    flipped[0] ^= 1;
    for name in disk.names().iter().filter(|name| name.ends_with(".seg")) {
        let content = disk.content(name);
        if let Some(at) = content
            .windows(flipped.len())
            .position(|window| window == flipped)
        {
            disk.flip(name, at as u64, 1);
        }
    }
}

/// Returns a message of a group, encoded as the API encodes messages.
fn grouped(group: &str, body: &str) -> EnqueueEntry {
    let content = Content {
        message_id: MessageId::from_random([1; 16]),
        body_md5: [0; 16],
        sender: "000000000000",
        group: Some(group),
        deduplication_id: None,
        trace_header: None,
        attributes: Vec::new(),
        body,
    };
    EnqueueEntry {
        content: content.encode().into(),
        ..fifo_entry(group, body)
    }
}

async fn a_damaged_content_blocks_the_rest_of_its_group(driver: Driver) {
    let settings = small(driver);
    let served = TestBroker::with_queue(&settings).await;
    create(&served, "q.fifo").await;

    for (group, body) in [("a", "a1"), ("a", "the damaged one"), ("a", "a3"), ("b", "b1")] {
        enqueue(&served, "q.fifo", grouped(group, body)).await.unwrap();
    }
    damage(&served.disk, "the damaged one");

    let bodies = |received: ReceivedBatch| {
        received.take.into_iter().for_each(broker::Take::delivered);
        let bodies = received.messages.iter().map(|message| {
            let content = Content::decode(&message.content).unwrap();
            content.body.to_owned()
        });
        bodies.collect::<Vec<_>>()
    };

    let mut seen = Vec::new();
    for _ in 0..4 {
        seen.extend(bodies(take(&served, "q.fifo", 10).await));
    }
    assert_eq!(seen, ["a1", "b1"], "what stands behind the damaged one waits");

    let counters = served
        .broker
        .describe_queue(key("q.fifo"))
        .await
        .unwrap()
        .counters;
    assert_eq!((counters.visible, counters.in_flight), (1, 3));

    served.stop();
}

async fn queues_with_tags_leave_room_for_the_neighbours(driver: Driver) {
    let settings = Settings {
        reserve_bytes: Some(2 << 20),
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    served.disk.set_capacity(Some(16 << 20));

    let tags: Vec<_> = (0..50)
        .map(|tag| (tag.to_string().into(), "x".repeat(256).into()))
        .collect();

    for number in 0.. {
        let mut queue = key(&format!("q{number}"));
        queue.tenant = "000000000001".parse().unwrap();
        if let Err(refusal) = served.broker.create_queue(queue, Vec::new(), tags.clone()).await {
            assert_eq!(refusal, BrokerError::NoRoom);
            break;
        }
    }

    until("sends are accepted", || {
        served.broker.writable() == broker::WriteScope::All
    })
    .await;
    served.send("of the neighbour").await.unwrap();
    served.stop();
}

pub(crate) fn job_entry(number: usize) -> queue_core::EnqueueEntry {
    let mut entry = entry("work");

    let spec = Spec {
        id: format!("job-{number}").parse().unwrap(),
        kind: None,
        payload_version: 1,
        digest: [0; 8],
        run_at: None,
    };

    entry.job = Some(Box::new(NewJob {
        spec,
        source: None,
        created: None,
        max_attempts: None,
        via: job_core::SubmissionSource::Message,
        extras: job_core::Extras::default(),
    }));
    entry
}

async fn an_account_at_its_disk_share_cannot_add_queues_or_attempt_ids(driver: Driver) {
    let settings = Settings {
        reserve_bytes: Some(8 << 20),
        has_real_time: true,
        ..Settings::of(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    let neighbour = QueueKey {
        tenant: "000000000001".parse().unwrap(),
        ..key("q")
    };
    served
        .broker
        .create_queue(neighbour.clone(), Vec::new(), Vec::new())
        .await
        .unwrap();
    create(&served, "q.fifo").await;

    let messages = (0..3_000).map(|number| fifo_entry(&number.to_string(), &number.to_string()));
    served
        .broker
        .enqueue(key("q.fifo"), messages.collect())
        .await
        .unwrap();

    let body = "x".repeat(100_000);
    for _ in 0..100 {
        served.send(&body).await.unwrap();
    }

    served
        .disk
        .set_capacity(Some(served.disk.bytes_used() + (15 << 20)));
    while served.send("more").await.is_ok() {}
    assert_eq!(
        served
            .broker
            .create_queue(key("new"), Vec::new(), Vec::new())
            .await,
        Err(BrokerError::NoRoom)
    );

    let receive = async |attempt: u128| {
        let options = ReceiveOptions {
            max: 1,
            visibility_timeout_seconds: Some(600),
            wait_seconds: Some(0),
            attempt: Some(attempt.to_le_bytes()),
            worker: None,
        };
        let received = served.broker.receive(key("q.fifo"), options).await.unwrap();
        received.take.unwrap().delivered();
        received.messages[0].delivery.handle
    };

    let first = receive(0).await;
    for attempt in 1..2_100 {
        receive(attempt).await;
    }
    assert_eq!(receive(0).await, first);
    assert_ne!(receive(9_000).await, receive(9_000).await, "it is remembered");

    served
        .broker
        .enqueue(neighbour, vec![entry("of the neighbour")])
        .await
        .unwrap();
    served.stop();
}

async fn below_the_reserve_only_sends_are_refused(driver: Driver) {
    let settings = Settings {
        reserve_bytes: Some(16 * SEGMENT_BYTES),
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    served.disk.set_capacity(Some(64 * SEGMENT_BYTES));

    let body = "x".repeat(2_000);
    let mut sent = 0;
    let refused = loop {
        match served.send(&format!("{sent} {body}")).await {
            Ok(()) => sent += 1,
            Err(refusal) => break refusal,
        }
        assert!(sent < 100_000, "never refused");
    };
    assert_eq!(refused, BrokerError::NoRoom);
    assert!(sent > 100, "refused after {sent}");

    let visible = served
        .broker
        .describe_queue(key("q"))
        .await
        .unwrap()
        .counters
        .visible;
    assert_eq!(visible, sent);

    // All other operations still work, and free the space.
    let mut consumed = 0;
    while consumed < sent {
        let texts = consume(&served, "q", 10).await;
        assert!(!texts.is_empty(), "{consumed} of {sent}");
        for text in texts {
            assert_eq!(text, format!("{consumed} {body}"));
            consumed += 1;
        }
    }

    until("there is room again", || !served.counts.now().is_short).await;
    served.send("again").await.unwrap();
    assert_eq!(consume(&served, "q", 10).await, ["again"]);

    served.stop();
}

/// A [`Replay`] for an empty journal, which rejects any snapshot or entry.
struct NoReplay;

impl Replay for NoReplay {
    fn snapshot(&mut self, _: LogIndex, _: &mut dyn std::io::Read) -> Result<(), ReplayError> {
        Err("there is none".into())
    }

    fn entry(&mut self, _: LogIndex, _: &[u8], _: Option<journal::LogLocation>) -> Result<(), ReplayError> {
        Err("there is none".into())
    }
}

async fn contents_that_a_snapshot_embeds_are_moved_to_the_disk(driver: Driver) {
    let stored = written(&replayed(raised(), |_| false));
    let disk = SimDisk::new(1);
    let (mut journal, _) = LocalJournal::open(
        std::sync::Arc::new(disk.clone()),
        LocalOptions::default(),
        &mut NoReplay,
    )
    .unwrap();

    for _ in 0..9 {
        journal
            .propose(b"in the snapshot", journal.term().unwrap())
            .unwrap();
    }

    journal.wait(&mut Vec::new()).unwrap();
    journal::conformance::snapshot(&mut journal, LogIndex(9), &stored);
    drop(journal);

    let mut disk = disk.kill();
    for _ in 0..3 {
        let served = TestBroker::start(&disk, &small(driver));
        assert_eq!(served.report.as_ref().unwrap().snapshot, Some(LogIndex(9)));

        let ReceivedBatch { messages, take } = take(&served, "q", 10).await;
        let texts: Vec<_> = messages.iter().map(|message| text_of(&message.content)).collect();
        assert_eq!(texts, ["waiting"]);

        drop(take);
        let segments = served
            .disk
            .names()
            .into_iter()
            .filter(|name| name.ends_with(".seg"));
        let bytes: Vec<u8> = segments.flat_map(|name| served.disk.content(&name)).collect();
        assert!(
            bytes.windows(9).any(|window| window == b"in flight"),
            "it lies in the log now"
        );
        disk = served.stop().kill();
    }
}

async fn contents_in_flight_are_bounded_and_a_refused_receive_takes_nothing(driver: Driver) {
    let settings = Settings {
        budget: broker::BudgetLimits {
            bytes_max: 1 << 20,
            tenant_bytes_max: 10_000,
        },
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;

    for number in 0..4 {
        served
            .send(&format!("{number} {}", "x".repeat(4_000)))
            .await
            .unwrap();
    }

    // Two responses of 4,000 bytes are in flight, and a third would exceed the budget.
    let held = [take(&served, "q", 1).await, take(&served, "q", 1).await];
    assert!(held.iter().all(|received| received.messages.len() == 1));
    let throttled = BrokerError::Throttled(Resource::Contents);
    assert_eq!(served.receive(0).await.err(), Some(throttled.clone()));

    let first = queue_core::PeekOptions {
        state: None,
        page: queue_core::Page::Newest,
        max: 1,
    };
    assert_eq!(
        served.broker.peek_within(key("q"), first, 1).await.err(),
        Some(throttled.clone())
    );
    assert_eq!(served.send(&"x".repeat(4_000)).await, Err(throttled));

    until("what was refused is back", || served.counts.now().given_back == 1).await;
    for ReceivedBatch { take, .. } in held {
        take.unwrap().delivered();
    }
    let (text, count) = served.take().await.unwrap();
    assert_eq!(
        (&text[..2], count),
        ("2 ", 1),
        "the refused receive is not counted"
    );

    served.send(&"x".repeat(4_000)).await.unwrap();
    served.stop();
}

async fn a_receive_gets_fewer_messages_if_not_all_fit(driver: Driver) {
    let budget = broker::BudgetLimits {
        bytes_max: 1 << 20,
        tenant_bytes_max: 15_000,
    };
    let served = TestBroker::with_queue(&Settings {
        budget,
        ..small(driver)
    })
    .await;

    for _ in 0..6 {
        served.send(&"x".repeat(4_000)).await.unwrap();
    }

    let first = take(&served, "q", 1).await;
    let next = take(&served, "q", 10).await;
    assert_eq!((first.messages.len(), next.messages.len()), (1, 2));

    until("the rest is back", || served.counts.now().given_back == 3).await;
    let mut messages = next.messages;
    let mut next = next.take.unwrap();
    let escaped = |content: &[u8]| 15 * content.len() as u64;
    assert!(next.fit(&mut messages, true, escaped).is_err());
    assert_eq!(
        (next.fit(&mut messages, false, escaped).map(drop), messages.len()),
        (Ok(()), 1)
    );

    until("one more is back", || served.counts.now().given_back == 4).await;
    drop(next);
    until("all are back", || served.counts.now().given_back == 5).await;

    let repeatable = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: None,
        wait_seconds: Some(0),
        attempt: Some([1; 16]),
        worker: None,
    };
    let refused = served.broker.receive(key("q"), repeatable).await.err();
    assert_eq!(refused, Some(BrokerError::Throttled(Resource::Contents)));

    until("the refused ones are back", || {
        served.counts.now().given_back == 10
    })
    .await;
    first.take.unwrap().delivered();
    let mut alone = take(&served, "q", 3).await;
    let fitted = alone.take.unwrap().fit(&mut alone.messages, false, |_| 200_000);
    assert_eq!(fitted, Ok(400_000), "no more than half of all");

    served.stop();
}

async fn the_first_response_of_an_account_takes_at_most_half_of_the_budget(driver: Driver) {
    let budget = broker::BudgetLimits {
        bytes_max: 30_000,
        tenant_bytes_max: 30_000,
    };
    let served = TestBroker::with_queue(&Settings {
        budget,
        ..small(driver)
    })
    .await;

    for _ in 0..7 {
        served.send(&"x".repeat(4_000)).await.unwrap();
    }
    assert_eq!(take(&served, "q", 10).await.messages.len(), 3);

    served.stop();
}

async fn deduplication_ids_are_bounded_and_none_is_forgotten_early(driver: Driver) {
    let settings = Settings {
        deduplication_ids_max: 100,
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    create(&served, "q.fifo").await;

    let began = std::time::Instant::now();
    let throttled = Err(BrokerError::Throttled(Resource::DeduplicationIds));
    let send = |number: u32| enqueue(&served, "q.fifo", fifo_entry("g", &number.to_string()));
    for number in 0..50 {
        send(number).await.unwrap();
    }
    assert_eq!(send(50).await, throttled, "half of them are for others");

    send(7).await.unwrap();
    served.send("without an id").await.unwrap();

    let neighbour = QueueKey {
        tenant: "000000000001".parse().unwrap(),
        ..key("q.fifo")
    };
    let created = served
        .broker
        .create_queue(neighbour.clone(), Vec::new(), Vec::new());
    created.await.unwrap();
    for number in 0..25 {
        let entries = vec![fifo_entry("g", &number.to_string())];
        let sent = served.broker.enqueue(neighbour.clone(), entries).await.unwrap();
        assert!(sent[0].is_ok(), "{sent:?}");
    }

    served
        .broker
        .advance_clock(std::time::Duration::from_secs(301))
        .await
        .unwrap();

    // The id has expired, and its capacity is available again without a restart.
    while send(0).await == throttled {
        assert!(
            began.elapsed() < std::time::Duration::from_secs(60),
            "the ids stay"
        );
    }

    let counters = served
        .broker
        .describe_queue(key("q.fifo"))
        .await
        .unwrap()
        .counters;
    assert_eq!(counters.total(), 51);

    served.stop();
}

async fn no_account_takes_all_the_memory(driver: Driver) {
    let settings = Settings {
        memory_max: 100_000,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;

    let throttled = Err(BrokerError::Throttled(Resource::StateMemory));
    let tag = |number: usize| vec![(format!("tag-{number}").into(), "x".repeat(1_000).into())];
    let create = async |account: &str, number: usize| {
        let key = QueueKey {
            tenant: account.parse().unwrap(),
            ..key(&format!("q-{number}"))
        };
        served.broker.create_queue(key, Vec::new(), tag(0)).await
    };

    let mut queues = 0;
    while create("000000000001", queues).await == Ok(()) {
        queues += 1;
    }
    assert_eq!(create("000000000001", queues).await, throttled);
    assert!(
        (7..10).contains(&queues),
        "{queues} queues of 5 KB in half of 100 KB"
    );

    create("000000000002", 0).await.unwrap();
    // Messages count against the memory limit too.
    let mut messages = 0;
    while served.send("1").await.is_ok() {
        messages += 1;
    }
    assert!((50..100).contains(&messages), "{messages} messages");
    assert_eq!(
        served.send("1").await.unwrap_err(),
        BrokerError::Throttled(Resource::StateMemory)
    );
    assert_eq!(served.broker.tag_queue(key("q"), tag(1)).await, throttled);

    served.take().await.unwrap();
    served.stop();
}

async fn jobs_that_ended_are_forgotten_when_memory_is_short(driver: Driver) {
    let settings = Settings {
        jobs_memory_max: 256 << 10,
        has_real_time: true,
        ..small(driver)
    };
    let served = TestBroker::with_queue(&settings).await;

    // Returns whether the job is new.
    let submit = async |number: usize| {
        let entry = job_entry(number);
        let sent = served.broker.enqueue(key("q"), vec![entry]).await?;
        Ok(sent[0].as_ref().unwrap().slot.is_some())
    };

    let mut jobs = 0;
    while submit(jobs).await == Ok(true) {
        assert_eq!(consume(&served, "q", 1).await, ["work"]);
        jobs += 1;
    }

    assert!((1_000..5_000).contains(&jobs), "{jobs} jobs in 512 KiB");
    assert_eq!(submit(jobs).await, Err(BrokerError::NoRoom));
    assert_eq!(submit(0).await, Ok(false), "none is forgotten within an hour");

    let hours = std::time::Duration::from_secs(2 * 3_600);
    served.broker.advance_clock(hours).await.unwrap();
    let began = std::time::Instant::now();
    while submit(jobs).await != Ok(true) {
        assert!(
            began.elapsed() < std::time::Duration::from_secs(60),
            "there is no room"
        );
    }

    while submit(0).await != Ok(true) {
        assert!(
            began.elapsed() < std::time::Duration::from_secs(60),
            "it stays known"
        );
    }

    assert_eq!(submit(jobs - 1).await, Ok(false), "the first to end go first");

    served.stop();
}

/// Sends, receives and deletes at random while segments are emptied, and cuts the power at random moments.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_cut_while_contents_are_copied_loses_and_confuses_nothing() {
    let mut copied = 0;
    let mut restarts = 0;
    for seed in 0..12 {
        let settings = small(if seed % 2 == 0 {
            Driver::CommitThread
        } else {
            Driver::Reactor
        });
        let mut random = Random::new(seed);
        let mut served = TestBroker::with_queue(&settings).await;
        let mut there: BTreeMap<u64, String> = BTreeMap::new();
        let mut next = 0;

        for _ in 0..1_500 {
            match random.below(100) {
                0..52 => {
                    let text = format!("{next} {}", "x".repeat(random.below(1_500) as usize));
                    served.send(&text).await.unwrap();
                    there.insert(next, text);
                    next += 1;
                }
                52..99 => {
                    // Most received messages are deleted. The rest stay invisible until the end of the test.
                    let keeps = random.below(8) == 0;
                    let ReceivedBatch { messages, take } = take(&served, "q", 3).await;
                    take.into_iter().for_each(broker::Take::delivered);
                    for message in &messages {
                        let text = text_of(&message.content);
                        let number: u64 = text.split(' ').next().unwrap().parse().unwrap();
                        assert_eq!(there.get(&number), Some(&text), "seed {seed}");
                        if !keeps {
                            let handles = vec![message.delivery.handle];
                            served.broker.delete(key("q"), handles).await.unwrap();
                            there.remove(&number);
                        }
                    }
                }
                _ => {
                    let disk = match random.below(2) {
                        0 => served.disk.fork().crash(random.below(1 << 40)),
                        _ => served.disk.fork(),
                    };
                    copied += served.counts.now().copied_bytes;
                    served.stop();
                    served = TestBroker::start(&disk, &settings);
                    restarts += 1;
                }
            }
        }

        let counters = served.broker.describe_queue(key("q")).await.unwrap().counters;
        assert_eq!(counters.total(), there.len() as u64, "seed {seed}");

        served
            .broker
            .advance_clock(std::time::Duration::from_secs(31))
            .await
            .unwrap();

        while !there.is_empty() {
            let texts = consume(&served, "q", 10).await;
            assert!(!texts.is_empty(), "seed {seed}: {} are missing", there.len());
            for text in texts {
                let number: u64 = text.split(' ').next().unwrap().parse().unwrap();
                assert_eq!(there.remove(&number).as_ref(), Some(&text), "seed {seed}");
            }
        }

        assert_eq!(served.counts.now().damaged, 0, "seed {seed}");
        copied += served.counts.now().copied_bytes;
        served.stop();
    }

    assert!(
        copied > 0 && restarts > 20,
        "{copied} bytes copied, {restarts} restarts"
    );
}
