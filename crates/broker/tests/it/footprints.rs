//! On a disk that runs short, accounts are refused by what they take of it, not by what a quota counts.

use std::time::{Duration, Instant};

use broker::BrokerError;
use queue_core::{
    OperatorChange, Publish, PublishEntry, Quotas, SharedContent, Subscription, Texts, TopicStep,
};
use types::{QueueKey, TopicKey};

use crate::requests::{entry, key};
use crate::served::{Driver, Served, Settings};
use crate::store::{job_entry, small};

by_both_drivers!(
    a_published_message_counts_once,
    jobs_count_no_more_than_their_quota_lets_them_grow,
    state_counts_for_the_account_that_has_it,
);

const PATIENCE: Duration = Duration::from_secs(20);

/// Returns a broker on a disk of 16 MiB, and the queue of a second account.
async fn with_neighbour(driver: Driver) -> (Served, QueueKey) {
    let settings = Settings {
        reserve_bytes: Some(2 << 20),
        has_real_time: true,
        ..small(driver)
    };
    let served = Served::with_queue(&settings).await;
    served.disk.set_capacity(Some(16 << 20));
    let tenant = "000000000001".parse().unwrap();
    let queue = QueueKey { tenant, ..key("q") };
    served
        .broker
        .create_queue(queue.clone(), Vec::new(), Vec::new())
        .await
        .unwrap();
    (served, queue)
}

/// Creates a topic of the account of a queue.
async fn create_topic(served: &Served, queue: &QueueKey) -> TopicKey {
    let (tenant, name) = (queue.tenant, "t".parse().unwrap());
    let (seed, attributes, tags) = ([0; 16], Texts::default(), Texts::default());
    let topic = TopicKey { tenant, name };
    served
        .broker
        .change_topic(
            &topic,
            TopicStep::Create {
                seed,
                attributes,
                tags,
            },
        )
        .await
        .unwrap();
    topic
}

fn subscribe(name: &str, attributes: Texts) -> TopicStep {
    let subscription = Subscription {
        protocol: "sqs".into(),
        endpoint: name.into(),
        queue: Some(key(name).name),
        is_raw: true,
        attributes,
        ..Subscription::default()
    };
    TopicStep::Subscribe {
        subscription,
        backfill_from: None,
    }
}

async fn store(served: &Served, bytes: usize) {
    let body = "x".repeat(20_000);
    for _ in 0..bytes / body.len() {
        served.send(&body).await.unwrap();
    }
}

/// Waits until the first account can send: the disk is measured only now and then.
async fn is_served(served: Served) {
    let began = Instant::now();
    while served.send("small").await.is_err() {
        assert!(began.elapsed() < PATIENCE, "it is refused");
    }
    served.stop();
}

async fn a_published_message_counts_once(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let (broker, topic) = (&served.broker, create_topic(&served, &key("q")).await);
    for name in (0..20).map(|number| format!("group{number}")) {
        broker
            .create_queue(key(&name), Vec::new(), Vec::new())
            .await
            .unwrap();
        broker
            .change_topic(&topic, subscribe(&name, Texts::default()))
            .await
            .unwrap();
    }
    let known = broker.current_topic(&topic).await.unwrap();
    let body = "x".repeat(20_000);
    for _ in 0..30 {
        let contents = vec![SharedContent {
            bytes: entry(&body).content,
            size_bytes: 20_000,
            subscriptions: known.subscriptions.keys().copied().collect(),
        }];
        let messages = vec![PublishEntry {
            contents,
            ..PublishEntry::default()
        }];
        let publish = Publish {
            key: topic.clone(),
            revision: None,
            messages,
        };
        assert_eq!(broker.publish(publish).await.unwrap()[0].delivered, 20);
    }
    while broker.enqueue(theirs.clone(), vec![entry(&body)]).await.is_ok() {}
    is_served(served).await;
}

async fn jobs_count_no_more_than_their_quota_lets_them_grow(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let (broker, tenant, name) = (&served.broker, theirs.tenant, "small".into());
    let quotas = Quotas {
        bytes_max: Some(300_000),
        ..Quotas::default()
    };
    broker
        .operate(OperatorChange::CreateTenant { tenant, name })
        .await
        .unwrap();
    broker
        .operate(OperatorChange::SetQuotas { tenant, quotas })
        .await
        .unwrap();
    store(&served, 6 << 20).await;
    let (began, mut jobs) = (Instant::now(), 0);
    loop {
        match broker.enqueue(theirs.clone(), vec![job_entry(jobs)]).await {
            Ok(_) => jobs += 1,
            Err(BrokerError::Queue(_)) => break,
            // Until the next measurement, its latest jobs count in full.
            Err(refusal) => assert!(began.elapsed() < PATIENCE, "{refusal} after {jobs}"),
        }
    }
    assert!(jobs > 500, "{jobs} jobs fill the quota");
    is_served(served).await;
}

async fn state_counts_for_the_account_that_has_it(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    store(&served, 4 << 20).await;
    let topic = create_topic(&served, &theirs).await;
    // Each counts as 160 KB of memory.
    for name in (0..20).map(|number| format!("filtered{number}")) {
        let filter = Texts::from_iter([("FilterPolicy".into(), "x".repeat(10_000).into())]);
        if let Err(refusal) = served.broker.change_topic(&topic, subscribe(&name, filter)).await {
            assert_eq!(refusal, BrokerError::NoRoom);
            break;
        }
    }
    is_served(served).await;
}
