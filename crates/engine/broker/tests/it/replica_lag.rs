//! Throttling while a replica lags: which accounts and which background work must wait.

use std::time::Duration;

use journal::Lag;
use types::QueueKey;

use crate::requests::{entry, key};
use crate::served::{Driver, PATIENCE, Settings, TestBroker, until};
use crate::store::{consume, create, small};

by_both_drivers!(
    cleaning_and_snapshots_wait_while_a_replica_copies,
    cleaning_of_full_storage_is_throttled_while_a_replica_copies,
);

#[tokio::test]
async fn only_the_account_that_caused_a_replicas_lag_waits() {
    let served = TestBroker::with_queue(&Settings::of(Driver::CommitThread)).await;
    let broker = &served.broker;
    let tenant = "000000000001".parse().unwrap();
    let light = QueueKey { tenant, ..key("q") };
    broker
        .create_queue(light.clone(), Vec::new(), Vec::new())
        .await
        .unwrap();

    let send_light = async || drop(broker.enqueue(light.clone(), vec![entry("light")]).await.unwrap());
    let report = async |exceeds| {
        *served.gate.lag.lock().unwrap() = Some(Lag {
            bytes: 1 << 30,
            exceeds,
            is_copying: false,
        });
        served.clock.advance(Duration::from_millis(200));
        // The commit thread checks the lag between these two sends.
        send_light().await;
        send_light().await;
    };

    report(Some(10_000)).await;
    broker
        .enqueue(key("q"), vec![entry(&"x".repeat(200_000))])
        .await
        .unwrap();

    let mut heavy = std::pin::pin!(broker.enqueue(key("q"), vec![entry("next")]));
    tokio::select! {
        biased;
        _ = &mut heavy => panic!("it has not waited"),
        () = async { send_light().await; send_light().await } => {}
    }

    report(None).await;
    tokio::time::timeout(PATIENCE, heavy).await.unwrap().unwrap();
}

async fn cleaning_and_snapshots_wait_while_a_replica_copies(driver: Driver) {
    let ends: [fn(&TestBroker); 3] = [
        |served| *served.gate.lag.lock().unwrap() = None,
        |served| served.clock.advance(Duration::from_secs(600)),
        // Simulates an account that has filled the storage.
        |served| {
            served
                .disk
                .set_capacity(Some(served.disk.bytes_used() + (7 << 19)))
        },
    ];

    for end_the_wait in ends {
        let served = TestBroker::with_queue(&Settings {
            reserve_bytes: Some(2 << 20),
            ..small(driver)
        })
        .await;
        create(&served, "stay").await;
        *served.gate.lag.lock().unwrap() = Some(Lag {
            bytes: 0,
            exceeds: None,
            is_copying: true,
        });

        for _ in 0..100 {
            served.clock.advance(Duration::from_millis(200));
            served
                .broker
                .enqueue(key("stay"), vec![entry("stays")])
                .await
                .unwrap();
            served.send(&"x".repeat(10_000)).await.unwrap();
            consume(&served, "q", 1).await;
        }

        let counted = served.counts.now();
        assert_eq!((counted.snapshots, counted.copied_bytes), (0, 0));

        end_the_wait(&served);
        let mut rounds = 0..;
        while served.counts.now().copied_bytes == 0 {
            assert!(rounds.next() < Some(50_000), "it waits for as long as it may");
            served.clock.advance(Duration::from_millis(10));
            served.send("wakes the commit thread").await.unwrap();
            consume(&served, "q", 1).await;
        }

        served.stop();
    }
}

async fn cleaning_of_full_storage_is_throttled_while_a_replica_copies(driver: Driver) {
    let served = TestBroker::with_queue(&Settings {
        reserve_bytes: Some(64 << 20),
        ..small(driver)
    })
    .await;

    create(&served, "stay").await;
    served.disk.set_capacity(Some(120 << 20));
    *served.gate.lag.lock().unwrap() = Some(Lag {
        bytes: 0,
        exceeds: None,
        is_copying: true,
    });

    let write_sparse_segments = async || {
        for _ in 0..100 {
            let stays = vec![entry(&"x".repeat(3_000))];
            served.broker.enqueue(key("stay"), stays).await.unwrap();
            served.send(&"x".repeat(10_000)).await.unwrap();
            consume(&served, "q", 1).await;
        }
    };

    // Cleaning starts only when free space is sampled. The clock stands still, so only a write causes a sample, and a slow
    // background thread can finish after the last write. The pace keeps these further writes far from the reserve.
    let write_until_copied = async |bytes: u64| {
        let mut pace = tokio::time::interval(Duration::from_millis(20));
        let writing = async {
            while served.counts.now().copied_bytes <= bytes {
                pace.tick().await;
                served.send(&"x".repeat(10_000)).await.unwrap();
                consume(&served, "q", 1).await;
            }
        };
        let waited = tokio::time::timeout(PATIENCE, writing).await;
        assert!(waited.is_ok(), "cleaning has not copied more than {bytes} bytes");
    };

    write_sparse_segments().await;
    until("a snapshot", || served.counts.now().snapshots > 0).await;
    assert_eq!(served.counts.now().copied_bytes, 0, "no time has passed");

    served.clock.advance(Duration::from_millis(250));
    write_sparse_segments().await;
    write_until_copied(0).await;
    assert!(served.counts.now().copied_bytes <= 65 << 10);

    // The reserve is near, so cleaning goes at full speed.
    served.disk.set_capacity(Some(90 << 20));
    write_sparse_segments().await;
    write_until_copied(65 << 10).await;
    served.stop();
}
