//! Erasure: deleted contents leave the disk in time, live contents survive a power cut at any step, and an untouched
//! backlog is not copied.

use std::time::Duration;

use simulator::SimDisk;

use crate::archives::{create_archive, publish, view, work_until};
use crate::requests::{entry, fifo_entry, key};
use crate::served::{Driver, Settings, TestBroker, until};
use crate::store::{consume, create, small};

const ERASE_AFTER: Duration = Duration::from_secs(3_600);
const SECRET: &str = "a deleted secret";

fn erasing() -> Settings {
    Settings {
        erase_after: Some(ERASE_AFTER),
        ..small(Driver::CommitThread)
    }
}

fn has_secret(disk: &SimDisk) -> bool {
    let disk = disk.fork();
    disk.names()
        .iter()
        .any(|name| String::from_utf8_lossy(&disk.content(name)).contains(SECRET))
}

/// Returns the state clock at the beginning of the last complete round.
fn erased_at(disk: &SimDisk) -> u64 {
    let file = journal::ClockFile::new(std::sync::Arc::new(disk.fork())).erasure_file();
    file.read().map_or(0, |(at, _)| at.as_millis())
}

/// Runs exactly one erasure round, and returns a copy of the disk from each step.
async fn run_round(served: &TestBroker) -> Vec<SimDisk> {
    let before = erased_at(&served.disk);
    let mut disks = Vec::<SimDisk>::new();

    // After a start, the erasure interval begins with the first maintenance run.
    for _ in 0..2 {
        served.clock.advance(Duration::from_secs(1));
        served.broker.find_queue(key("q")).await.unwrap();
    }

    // The test's clock starts from zero after a restart.
    served.clock.advance(ERASE_AFTER + Duration::from_millis(before));
    until("a complete round", || {
        served.clock.advance(Duration::from_millis(50));
        std::thread::sleep(Duration::from_millis(1));
        // Wakes the commit thread, which sleeps in real time.
        futures_util::FutureExt::now_or_never(served.broker.find_queue(key("q")));
        disks.extend((disks.len() < 200).then(|| served.disk.fork()));
        erased_at(&served.disk) > before
    })
    .await;
    disks
}

fn texts(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{n} {}", "x".repeat(2_000))).collect()
}

async fn assert_holds(served: &TestBroker, texts: &[String]) {
    for expected in texts.chunks(10) {
        assert!(
            consume(served, "q", 10).await == expected,
            "a live message is missing"
        );
    }
    assert_eq!(served.counts.now().damaged, 0);
}

#[tokio::test]
async fn a_power_cut_during_erasure_loses_no_live_message() {
    let served = TestBroker::with_queue(&erasing()).await;
    let texts = texts(60);
    create(&served, "secrets").await;

    for text in &texts {
        served.send(text).await.unwrap();
        served
            .broker
            .enqueue(key("secrets"), vec![entry(SECRET)])
            .await
            .unwrap();
    }

    while !consume(&served, "secrets", 10).await.is_empty() {}
    assert!(has_secret(&served.disk));

    let steps = run_round(&served).await;
    assert!(!has_secret(&served.disk.fork().crash(1)));
    assert_holds(&served, &texts).await;
    served.stop();

    for (seed, disk) in (0..).zip(&steps).step_by(steps.len().div_ceil(20)) {
        let served = TestBroker::start(&disk.crash(seed), &erasing());
        run_round(&served).await;
        assert!(!has_secret(&served.disk), "after step {seed}");
        assert_holds(&served, &texts).await;
        served.stop();
    }
}

#[tokio::test]
async fn a_backlog_is_copied_only_where_something_was_deleted() {
    let served = TestBroker::with_queue(&erasing()).await;
    let texts = texts(200);
    for text in &texts {
        served.send(text).await.unwrap();
    }

    let served = TestBroker::start(&served.stop().kill(), &erasing());
    run_round(&served).await;
    assert_eq!(served.counts.now().copied_bytes, 0);

    consume(&served, "q", 1).await;
    run_round(&served).await;

    // The copies may close the last segment while that segment is sparse. Ordinary cleaning then empties it.
    let copied = served.counts.now().copied_bytes;
    assert!(
        (1..=erasing().segment_bytes * 3 / 2).contains(&copied),
        "{copied}"
    );
    assert_holds(&served, &texts[1..]).await;

    served.stop();
}

#[tokio::test]
async fn a_duplicate_that_never_became_a_message_is_erased() {
    let served = TestBroker::with_queue(&erasing()).await;
    create(&served, "q.fifo").await;
    let first = fifo_entry("group", "first");
    let mut duplicate = first.clone();
    duplicate.content = entry(SECRET).content;

    served
        .broker
        .enqueue(key("q.fifo"), vec![first, duplicate])
        .await
        .unwrap();
    assert!(has_secret(&served.disk));

    run_round(&served).await;
    assert!(!has_secret(&served.disk));
    assert_eq!(consume(&served, "q.fifo", 10).await, ["first"]);

    served.stop();
}

#[tokio::test]
async fn an_archived_message_is_erased_only_after_it_has_expired() {
    let retention = 10 * ERASE_AFTER;
    let served = TestBroker::with_queue(&erasing()).await;
    create_archive(&served.broker, retention.as_secs().try_into().unwrap()).await;
    publish(&served.broker, SECRET, 1).await.unwrap();

    run_round(&served).await;
    assert!(has_secret(&served.disk));

    served.clock.advance(retention);
    let has_expired = async || view(&served.broker).await.messages == 0;
    work_until(&served, "the message expires", has_expired).await;

    // A round that began before the message expired may still be running.
    run_round(&served).await;
    run_round(&served).await;
    assert!(!has_secret(&served.disk));

    served.stop();
}

#[tokio::test]
async fn reused_files_keep_nothing_of_their_earlier_use() {
    let served = TestBroker::with_queue(&erasing()).await;
    let texts = texts(40);

    for _ in 0..300 {
        served.send(&SECRET.repeat(100)).await.unwrap();
        consume(&served, "q", 1).await;
    }

    for text in &texts {
        served.send(text).await.unwrap();
    }

    run_round(&served).await;
    assert!(!has_secret(&served.disk));
    assert_holds(&served, &texts).await;
    served.stop();
}

#[test]
fn the_time_of_erasure_keeps_its_bytes() {
    let disk = SimDisk::new(1);
    disk.put("erased", b"1 00000000000043200000 00000001700000000000\n");
    assert_eq!(erased_at(&disk), 43_200_000);
    disk.put("erased", b"1 00000000000043200000 0000000170");
    assert_eq!(erased_at(&disk), 0);
}
