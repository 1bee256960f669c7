//! A disk that runs short rejects accounts by their actual disk usage instead of their quota usage.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use broker::{BrokerError, ReceiveOptions, ReceivedBatch, Take, WriteScope};
use job_core::{Failure, FailureClass};
use queue_core::{
    JobCall, JobChange, OperatorChange, Publish, PublishEntry, SharedContent, Subscription, Texts, TopicStep,
    WorkerReport,
};
use types::{QueueKey, TenantId, TopicKey};

use crate::requests::{entry, key};
use crate::served::{Driver, Settings, TestBroker};
use crate::store::{consume, job_entry, small};

by_both_drivers!(
    room_is_kept_for_an_account_without_queues,
    a_refill_during_a_backup_is_refused_and_a_neighbour_with_a_backlog_is_not,
    a_purge_does_not_make_the_neighbour_the_largest_before_its_space_is_free,
    a_few_deleted_messages_stop_counting_before_their_space_is_free,
    garbage_does_not_get_the_second_largest_account_refused,
    a_published_message_counts_once,
    publishes_to_many_queues_leave_room_in_a_burst_and_after_restarts,
    space_reserved_for_jobs_does_not_limit_other_accounts,
    a_small_account_with_jobs_is_not_refused_before_a_large_one,
    workers_finish_the_jobs_of_an_account_at_its_disk_share,
    jobs_that_outgrow_the_disk_are_not_handed_out,
    a_purge_gives_the_room_of_many_small_messages_back,
    state_counts_for_the_account_that_has_it,
    an_account_that_deletes_what_it_sends_is_refused_before_the_others,
);

const PATIENCE: Duration = Duration::from_secs(20);

/// Returns a broker on a disk of 16 MiB, and the queue of a second account.
async fn with_neighbour(driver: Driver) -> (TestBroker, QueueKey) {
    with_neighbour_and(&Settings {
        has_real_time: true,
        ..with_reserve(driver)
    })
    .await
}

fn with_reserve(driver: Driver) -> Settings {
    Settings {
        reserve_bytes: Some(2 << 20),
        ..small(driver)
    }
}

async fn with_neighbour_and(settings: &Settings) -> (TestBroker, QueueKey) {
    let served = TestBroker::with_queue(settings).await;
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

/// Creates a topic in the account that owns `queue`.
async fn create_topic(served: &TestBroker, queue: &QueueKey) -> TopicKey {
    let tenant = queue.tenant;
    let name = "t".parse().unwrap();

    let seed = [0; 16];
    let attributes = Texts::default();
    let tags = Texts::default();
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

async fn store(served: &TestBroker, bytes: usize) {
    let body = "x".repeat(20_000);
    for _ in 0..bytes / body.len() {
        served.send(&body).await.unwrap();
    }
}

/// Waits until the first account can send. Free space is sampled only periodically.
async fn is_served(served: TestBroker) {
    let began = Instant::now();
    while served.send("small").await.is_err() {
        assert!(began.elapsed() < PATIENCE, "it is refused");
    }
    served.stop();
}

/// Subscribes new queues to a new topic of the first account, and returns a publish that reaches every queue.
async fn fan_out(served: &TestBroker, queues: usize, body: &str) -> Publish {
    let broker = &served.broker;

    let topic = create_topic(served, &key("q")).await;
    for name in (0..queues).map(|number| format!("group{number}")) {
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
    let contents = vec![SharedContent {
        bytes: entry(body).content,
        size_bytes: body.len().try_into().unwrap(),
        subscriptions: known.subscriptions.keys().copied().collect(),
    }];
    let messages = vec![PublishEntry {
        contents,
        ..PublishEntry::default()
    }];
    Publish {
        key: topic,
        revision: None,
        messages,
        denied: queue_core::DeniedQueues::default(),
    }
}

async fn room_is_kept_for_an_account_without_queues(driver: Driver) {
    let first = TenantId::DEV;
    let later = "000000000001".parse().unwrap();
    for (configured, managed, is_kept) in [
        (&[first, first][..], first, false),
        (&[later, first], first, true),
        (&[later], first, true),
        (&[], later, true),
    ] {
        let settings = Settings {
            configured: configured.iter().copied().collect(),
            ..with_reserve(driver)
        };
        let served = TestBroker::with_queue(&settings).await;
        served.disk.set_capacity(Some(16 << 20));

        let broker = &served.broker;
        let tenant = managed;
        let name = "team".into();
        broker
            .operate(OperatorChange::CreateTenant { tenant, name })
            .await
            .unwrap();

        let body = "x".repeat(20_000);
        let began = Instant::now();
        while served.send(&body).await.is_ok() || (!is_kept && broker.writable() == WriteScope::All) {
            assert!(
                began.elapsed() < PATIENCE,
                "an account that is alone does not reach the reserve"
            );
        }

        if is_kept {
            let queue = QueueKey {
                tenant: later,
                ..key("q")
            };
            broker
                .create_queue(queue.clone(), Vec::new(), Vec::new())
                .await
                .unwrap();
            broker.enqueue(queue, vec![entry(&body)]).await.unwrap();
        }

        served.stop();
    }
}

async fn a_refill_during_a_backup_is_refused_and_a_neighbour_with_a_backlog_is_not(driver: Driver) {
    let settings = Settings {
        has_real_time: true,
        segment_bytes: 128 << 10,
        ..with_reserve(driver)
    };
    let (served, theirs) = with_neighbour_and(&settings).await;
    let broker = &served.broker;
    let body = "x".repeat(10_000);
    let send_theirs = || broker.enqueue(theirs.clone(), vec![entry(&body)]);

    // Interleaved, so that the purge leaves every segment sparse.
    for _ in 0..150 {
        store(&served, 20_000).await;
        for _ in 0..4 {
            send_theirs().await.unwrap();
        }
    }

    let frozen = broker.freeze().await.unwrap();
    broker.purge_queue(theirs.clone()).await.unwrap();
    let began = Instant::now();
    while send_theirs().await.is_ok() || broker.writable() != WriteScope::NotByLargest {
        assert!(began.elapsed() < PATIENCE, "no refusal is reported");
    }

    store(&served, 100_000).await;
    drop(frozen);
    while broker.writable() != WriteScope::All {
        assert!(began.elapsed() < PATIENCE, "the space does not come back");
        tokio::task::yield_now().await;
    }
    served.send("after the backup").await.unwrap();
    served.stop();
}

async fn a_purge_does_not_make_the_neighbour_the_largest_before_its_space_is_free(driver: Driver) {
    let settings = Settings {
        segment_bytes: 128 << 10,
        ..with_reserve(driver)
    };
    let (served, theirs) = with_neighbour_and(&settings).await;
    let broker = &served.broker;
    let body = "x".repeat(10_000);

    served.gate.bars_snapshots.store(true, Ordering::Relaxed);
    store(&served, 2 << 20).await;
    while broker.enqueue(theirs.clone(), vec![entry(&body)]).await.is_ok() {}
    store(&served, 500_000).await;

    broker.purge_queue(theirs.clone()).await.unwrap();
    for _ in 0..20 {
        served.clock.advance(Duration::from_millis(200));
        while broker.enqueue(theirs.clone(), vec![entry(&body)]).await.is_ok() {}
        served.send("small").await.unwrap();
    }
    served.stop();
}

async fn garbage_does_not_get_the_second_largest_account_refused(driver: Driver) {
    let (served, theirs) = with_neighbour_and(&Settings {
        segment_bytes: 128 << 10,
        ..with_reserve(driver)
    })
    .await;
    let broker = &served.broker;
    let body = "x".repeat(10_000);

    served.gate.bars_snapshots.store(true, Ordering::Relaxed);
    store(&served, 5_000_000).await;

    for _ in 0..25 {
        served.clock.advance(Duration::from_millis(200));
        while broker.enqueue(theirs.clone(), vec![entry(&body)]).await.is_ok() {}
        store(&served, 20_000).await;
        consume(&served, "q", 1).await;
    }
    served.stop();
}

async fn a_few_deleted_messages_stop_counting_before_their_space_is_free(driver: Driver) {
    let settings = Settings {
        segment_bytes: 128 << 10,
        reserve_bytes: Some(16 << 20),
        ..small(driver)
    };
    let (served, _) = with_neighbour_and(&settings).await;
    served.disk.set_capacity(Some(23 << 20));

    served.gate.bars_snapshots.store(true, Ordering::Relaxed);
    for _ in 0..3 {
        served.clock.advance(Duration::from_millis(200));
        while served.send(&"x".repeat(10_000)).await.is_ok() {}
    }

    served.broker.purge_queue(key("q")).await.unwrap();
    served.send("small").await.unwrap();
    served.stop();
}

async fn a_published_message_counts_once(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let broker = &served.broker;
    let body = "x".repeat(20_000);
    let publish = fan_out(&served, 20, &body).await;

    for _ in 0..30 {
        assert_eq!(broker.publish(publish.clone()).await.unwrap()[0].delivered, 20);
    }

    while broker.enqueue(theirs.clone(), vec![entry(&body)]).await.is_ok() {}
    is_served(served).await;
}

async fn publishes_to_many_queues_leave_room_in_a_burst_and_after_restarts(driver: Driver) {
    // The clock is stopped, which simulates a burst.
    let settings = Settings {
        segment_bytes: 128 << 10,
        ..with_reserve(driver)
    };
    let (mut served, theirs) = with_neighbour_and(&settings).await;
    let mut publish = fan_out(&served, 200, "x").await;
    publish.messages = vec![publish.messages[0].clone(); 10];

    let mut accepted = Vec::new();
    for _ in 0..3 {
        served.gate.bars_snapshots.store(true, Ordering::Relaxed);
        let mut count = 0;
        while served.broker.publish(publish.clone()).await.is_ok() {
            count += 1;
        }
        accepted.push(count);
        served
            .broker
            .enqueue(theirs.clone(), vec![entry("small")])
            .await
            .unwrap();
        served = TestBroker::start(&served.stop(), &settings);
    }

    assert!(accepted[0] > 10 && accepted[1] + accepted[2] <= 2, "{accepted:?}");

    served.stop();
}

/// Submits jobs until the account has filled its share of the disk, and returns the number of jobs.
async fn fill_with_jobs(served: &TestBroker, queue: &QueueKey) -> usize {
    for jobs in (0..10_000).step_by(10) {
        let entries = (jobs..jobs + 10).map(job_entry).collect();
        if let Err(refusal) = served.broker.enqueue(queue.clone(), entries).await {
            assert_eq!(refusal, BrokerError::NoRoom);
            return jobs;
        }
    }
    panic!("these jobs have no room to run");
}

/// Claims up to ten jobs, sends the same report for each, and returns the number of jobs.
async fn work(served: &TestBroker, queue: &QueueKey, step: &WorkerReport) -> Result<usize, BrokerError> {
    let options = ReceiveOptions {
        max: 10,
        visibility_timeout_seconds: Some(600),
        wait_seconds: Some(0),
        attempt: None,
        worker: Some("w".repeat(64).parse::<job_core::Word>().unwrap().into()),
    };
    let ReceivedBatch { messages, take } = served.broker.receive(queue.clone(), options).await?;
    take.into_iter().for_each(Take::delivered);

    for delivery in messages.iter().map(|message| &message.delivery) {
        let job = delivery.claim.as_ref().unwrap().job.as_ref().unwrap();
        let call = JobCall {
            id: job.spec.id.clone(),
            step: JobChange::Work(delivery.handle, step.clone()),
        };
        assert_eq!(served.broker.update_job(queue.clone(), call).await?.refused, None);
    }
    Ok(messages.len())
}

async fn space_reserved_for_jobs_does_not_limit_other_accounts(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let jobs = fill_with_jobs(&served, &theirs).await;
    assert!(jobs > 2_000, "refused after {jobs}");
    store(&served, 3 << 20).await;
    served.stop();
}

async fn a_small_account_with_jobs_is_not_refused_before_a_large_one(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let submit = |numbers: Range<usize>| {
        served
            .broker
            .enqueue(theirs.clone(), numbers.map(job_entry).collect())
    };

    for from in (0..1_500).step_by(10) {
        submit(from..from + 10).await.unwrap();
    }

    while served.send(&"x".repeat(10_000)).await.is_ok() {}
    submit(1_500..1_510).await.unwrap();
    served.stop();
}

async fn workers_finish_the_jobs_of_an_account_at_its_disk_share(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let mut jobs = fill_with_jobs(&served, &theirs).await;

    // The neighbour uses up the space that was left for the jobs.
    while served.send(&"x".repeat(20_000)).await.is_ok() {}
    while jobs > 0 {
        jobs -= work(&served, &theirs, &WorkerReport::Succeed(None))
            .await
            .unwrap();
    }
    served.stop();
}

async fn jobs_that_outgrow_the_disk_are_not_handed_out(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    let jobs = fill_with_jobs(&served, &theirs).await;

    // Other files use up the space that was left for the jobs.
    served.disk.set_capacity(Some((16 << 20) - jobs as u64 * 2_048));
    let code = "c".repeat(64).parse().unwrap();
    let step = WorkerReport::Fail {
        failure: Failure::new(FailureClass::Transient, code, &"m".repeat(256)),
        retry_after_seconds: Some(600),
        backoff: None,
        detail: None,
        max_attempts: None,
    };

    let refused = loop {
        match work(&served, &theirs, &step).await {
            Ok(claimed) => assert!(claimed > 0, "all {jobs} have grown"),
            Err(refusal) => break refusal,
        }
    };
    assert_eq!(refused, BrokerError::NoRoom);
    is_served(served).await;
}

async fn a_purge_gives_the_room_of_many_small_messages_back(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    while served
        .broker
        .enqueue(theirs.clone(), vec![entry("x"); 100])
        .await
        .is_ok()
    {}
    served.broker.purge_queue(theirs).await.unwrap();

    // Three of these fill a segment. With a size that leaves a third of each segment empty, 6 MiB is all that the disk
    // holds, and the order of the background work decides whether the last message fits.
    let body = "x".repeat(9_000);
    let began = Instant::now();
    let mut bytes = 0;
    while bytes < 6 << 20 {
        bytes += served.send(&body).await.map_or(0, |()| body.len());
        assert!(began.elapsed() < PATIENCE, "only {bytes} bytes fit");
    }

    served.stop();
}

async fn state_counts_for_the_account_that_has_it(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;
    store(&served, 4 << 20).await;
    let topic = create_topic(&served, &theirs).await;

    // Each subscription counts as 160 KB of memory.
    for name in (0..20).map(|number| format!("filtered{number}")) {
        let filter = Texts::from_iter([("FilterPolicy".into(), "x".repeat(10_000).into())]);
        if let Err(refusal) = served.broker.change_topic(&topic, subscribe(&name, filter)).await {
            assert_eq!(refusal, BrokerError::NoRoom);
            break;
        }
    }
    is_served(served).await;
}

async fn an_account_that_deletes_what_it_sends_is_refused_before_the_others(driver: Driver) {
    let (served, theirs) = with_neighbour(driver).await;

    served.gate.bars_snapshots.store(true, Ordering::Relaxed);
    while served.send(&"x".repeat(20_000)).await.is_ok() {
        assert_eq!(consume(&served, "q", 1).await.len(), 1);
    }

    served.broker.enqueue(theirs, vec![entry("small")]).await.unwrap();
    served.gate.bars_snapshots.store(false, Ordering::Relaxed);
    is_served(served).await;
}
