//! Full disks, failed syncs, and a panic of the commit thread.

use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::Duration;

use broker::{BrokerError, ReceiveOptions, Status};
use simulator::Fault;

use crate::requests::key;
use crate::served::{Driver, PATIENCE, Settings, TestBroker, until};

by_both_drivers!(
    a_full_disk_refuses_and_serving_goes_on_when_there_is_room,
    on_a_full_disk_segments_and_snapshots_are_not_tried_again_and_again,
    a_backlog_leaves_room_for_all_receives_that_follow,
    a_commit_thread_that_breaks_down_leaves_nobody_waiting,
);

const SEGMENT: u64 = 64 << 10;

/// Sends until the disk is full, and returns the number of accepted messages.
async fn fill(served: &TestBroker) -> u64 {
    // A running segment preparation would free its space on failure.
    until("a segment is prepared", || served.gate.prepared() > 0).await;
    served.disk.set_capacity(Some(served.disk.bytes_used()));

    let body = "x".repeat(8 << 10);
    let mut accepted = 0;

    loop {
        match served.send(&body).await {
            Ok(()) => accepted += 1,
            Err(refusal) => {
                assert_eq!(refusal, BrokerError::Overloaded);
                return accepted;
            }
        }
        assert!(accepted < 100, "the disk is never full");
    }
}

async fn a_full_disk_refuses_and_serving_goes_on_when_there_is_room(driver: Driver) {
    let served = TestBroker::with_queue(&Settings {
        segment_bytes: SEGMENT,
        reserve_bytes: Some(0),
        ..Settings::of(driver)
    })
    .await;

    let accepted = fill(&served).await;
    assert_eq!(
        served.send(&"x".repeat(8 << 10)).await,
        Err(BrokerError::Overloaded)
    );

    let counted = served.broker.describe_queue(key("q")).await.unwrap().counters;
    assert_eq!(
        counted.visible, accepted,
        "reads go on, and nothing refused was stored"
    );
    assert_eq!(served.broker.status(), Status::Serving);

    served.disk.set_capacity(None);
    served.send("room again").await.unwrap();
    assert_eq!(served.take().await.map(|(_, count)| count), Some(1));

    let cut = served.disk.fork().crash(3);
    served.stop();
    let served = TestBroker::start(
        &cut,
        &Settings {
            segment_bytes: SEGMENT,
            reserve_bytes: Some(0),
            ..Settings::of(driver)
        },
    );
    let counted = served.broker.describe_queue(key("q")).await.unwrap().counters;
    assert_eq!((counted.visible, counted.in_flight), (accepted, 1));

    served.stop();
}

async fn on_a_full_disk_segments_and_snapshots_are_not_tried_again_and_again(driver: Driver) {
    let settings = Settings {
        segment_bytes: SEGMENT,
        snapshot_log_bytes: 16 << 10,
        reserve_bytes: Some(0),
        ..Settings::of(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    fill(&served).await;

    let preparations = served.gate.preparations();
    let changes = served.disk.counters().changes;
    for _ in 0..200 {
        served.broker.find_queue(key("q")).await.unwrap();
    }
    assert!(
        served.gate.preparations() <= preparations + 1,
        "the clock has not moved"
    );

    let changes = served.disk.counters().changes - changes;
    assert!(
        changes < 40,
        "{changes} changes on the disk for requests that need none"
    );

    let prepared = served.gate.prepared();
    served.disk.set_capacity(None);
    served.send("room again").await.unwrap();
    until("a segment is prepared after a while", || {
        served.clock.advance(Duration::from_secs(1));
        served.gate.prepared() > prepared
    })
    .await;
    served.stop();
}

/// Receives are also written to the log, and only the next snapshot frees that space.
async fn a_backlog_leaves_room_for_all_receives_that_follow(driver: Driver) {
    let settings = Settings {
        has_real_time: true,
        segment_bytes: 16 << 10,
        reserve_bytes: Some(256 << 10),
        ..Settings::of(driver)
    };
    let served = TestBroker::with_queue(&settings).await;
    served.disk.set_capacity(Some(2 << 20));

    let mut accepted = 0;
    let mut last_accepted = std::time::Instant::now();
    let refusal = loop {
        match served.send("m").await {
            Ok(()) => (accepted, last_accepted) = (accepted + 1, std::time::Instant::now()),
            // Sends can outrun the thread of snapshots too. Only the lasting rejection counts.
            Err(BrokerError::Overloaded) if last_accepted.elapsed() < PATIENCE => {
                tokio::task::yield_now().await
            }
            Err(refusal) => break refusal,
        }
    };
    assert_eq!(refusal, BrokerError::NoRoom, "after {accepted} messages");

    for number in 0..20_000 {
        let options = ReceiveOptions {
            max: 1,
            visibility_timeout_seconds: Some(0),
            wait_seconds: Some(0),
            attempt: None,
            worker: None,
        };

        // The snapshot that frees space runs on a separate thread, which receives can outrun.
        let began = std::time::Instant::now();
        let received = loop {
            match served.broker.receive(key("q"), options.clone()).await {
                Err(BrokerError::Overloaded) if began.elapsed() < PATIENCE => tokio::task::yield_now().await,
                received => break received,
            }
        };
        let received = received.unwrap_or_else(|refusal| panic!("receive {number}: {refusal}"));
        received.take.expect("a message is there").delivered();
    }
    served.stop();
}

async fn a_commit_thread_that_breaks_down_leaves_nobody_waiting(driver: Driver) {
    let served = TestBroker::with_queue(&Settings::of(driver)).await;
    let parked = tokio::spawn(served.receive(20));
    until("it is parked", || served.counts.now().parked == 1).await;

    // From here on, the end of that wait is the commit thread's only wake-up.
    served.clock.advance(Duration::from_secs(1));
    until("the log is sealed", || served.gate.sealed() > 0).await;

    served.gate.break_down();
    let answer = tokio::time::timeout(Duration::from_secs(10), served.send("m")).await;
    assert_eq!(answer.expect("nobody waits for it"), Err(BrokerError::Unknown));
    assert_eq!(parked.await.unwrap().unwrap_err(), BrokerError::Unknown);

    let broker = served.broker.clone();
    assert!(served.thread.join().is_err());
    assert_eq!(broker.status(), Status::Stopped);
    assert_eq!(broker.find_queue(key("q")).await, Err(BrokerError::Stopping));
}

/// The child process of the next test. A sync fails, and the process must abort before responding.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "aborts; the next test starts it in a process of its own"]
async fn served_on_a_disk_whose_sync_fails() {
    let fault = std::env::var("BROKER_TEST_FAULT").unwrap();
    let in_preparation = fault.starts_with("preparation");
    let driver = if fault.ends_with("reactor") {
        Driver::Reactor
    } else {
        Driver::CommitThread
    };

    let served = TestBroker::with_queue(&Settings {
        segment_bytes: SEGMENT,
        reserve_bytes: Some(0),
        // The failing sync must be a sync of the journal.
        keeps_clock: false,
        ..Settings::of(driver)
    })
    .await;

    // The fault that is armed below must not hit a sync of the first preparation.
    until("a segment is prepared", || served.gate.prepared() > 0).await;
    if in_preparation {
        let preparations = served.gate.preparations();
        let body = "x".repeat(8 << 10);
        // Only preparations sync the directory.
        served.disk.arm(Fault::DirSyncFails { at: 1 });
        while served.gate.preparations() == preparations {
            served.send(&body).await.unwrap();
        }
        // A rejection by a poisoned journal is also a response, and must not be sent.
        while served.send("m").await.is_ok() {}
        println!("answered with a refusal");
        std::process::exit(0);
    }

    served.disk.arm(Fault::SyncFails { at: 1 });
    let answer = served.send("m").await;
    println!("answered {answer:?}");
    std::process::exit(0);
}

#[test]
fn a_failed_sync_ends_the_process_and_nothing_is_answered() {
    for fault in [
        "commit",
        "preparation",
        "commit by the reactor",
        "preparation by the reactor",
    ] {
        let child = Command::new(std::env::current_exe().unwrap())
            .args([
                "failing::served_on_a_disk_whose_sync_fails",
                "--exact",
                "--ignored",
                "--nocapture",
            ])
            .env("BROKER_TEST_FAULT", fault)
            .output()
            .unwrap();

        let said = String::from_utf8_lossy(&child.stdout);
        assert_eq!(
            child.status.signal(),
            Some(6),
            "{fault}: {:?} {said}",
            child.status
        );
        assert!(!said.contains("answered"), "{fault}: {said}");
    }
}
