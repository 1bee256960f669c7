//! An account fills its share of memory with tiny jobs, receives every job, and then grows the jobs in every possible
//! way.

use admission::Resource;
use broker::{BrokerError, ReceivedBatch};
use job_core::{Checkpoint, Failure, FailureClass, ResultRef};
use queue_core::{Handle, JobCall, JobChange, WorkerReport};
use types::QueueKey;

use crate::requests::key;
use crate::served::{Driver, Settings, TestBroker};
use crate::store::{job_entry, small, take};

by_both_drivers!(
    jobs_that_grow_leave_memory_for_other_accounts,
    jobs_that_may_not_grow_can_still_run_and_end,
    jobs_that_end_leave_room_for_the_jobs_of_other_accounts,
);

const THROTTLED: Result<(), BrokerError> = Err(BrokerError::Throttled(Resource::StateMemory));

struct FullBroker {
    served: TestBroker,
    handles: Vec<Handle>,
}

impl FullBroker {
    async fn new(driver: Driver) -> Self {
        let settings = Settings {
            memory_max: 100_000,
            ..small(driver)
        };
        Self::with(&settings).await
    }

    async fn with(settings: &Settings) -> Self {
        let served = TestBroker::with_queue(settings).await;
        let mut jobs = 0;
        while served
            .broker
            .enqueue(key("q"), vec![job_entry(jobs)])
            .await
            .is_ok()
        {
            jobs += 1;
        }

        let ReceivedBatch { messages, take } = take(&served, "q", 100_000).await;
        take.into_iter().for_each(broker::Take::delivered);
        assert_eq!(messages.len(), jobs);

        let handles: Vec<_> = messages.iter().map(|message| message.delivery.handle).collect();
        Self { served, handles }
    }

    async fn tell(&self, number: usize, step: JobChange) -> Result<(), BrokerError> {
        let id = format!("job-{number}").parse().unwrap();
        let answer = self
            .served
            .broker
            .update_job(key("q"), JobCall { id, step })
            .await?;
        assert_eq!(answer.refused, None);
        Ok(())
    }

    async fn work(&self, number: usize, step: WorkerReport) -> Result<(), BrokerError> {
        self.tell(number, JobChange::Work(self.handles[number], step))
            .await
    }

    /// Sends the same report for every job, and returns the last result.
    async fn work_on_all(&self, step: &WorkerReport) -> Result<(), BrokerError> {
        let mut last = Ok(());
        for number in 0..self.handles.len() {
            last = self.work(number, step.clone()).await;
        }
        last
    }

    async fn change_visibility(&self, number: usize, seconds: u32) -> Result<(), BrokerError> {
        let entries = vec![(self.handles[number], seconds)];
        self.served
            .broker
            .change_visibility(key("q"), entries)
            .await
            .map(drop)
    }
}

fn neighbour() -> QueueKey {
    QueueKey {
        tenant: "000000000001".parse().unwrap(),
        ..key("q")
    }
}

fn heartbeat(checkpoint_bytes: Option<usize>) -> WorkerReport {
    WorkerReport::Heartbeat {
        seconds: None,
        checkpoint: checkpoint_bytes.map(|bytes| Checkpoint("c".repeat(bytes).into())),
        progress: None,
        timeout_seconds: None,
        max_attempts: None,
        steps: None,
    }
}

fn result(key_bytes: usize) -> ResultRef {
    ResultRef {
        key: "k".repeat(key_bytes).into(),
        saved: Some(([7; 32], u64::MAX)),
    }
}

fn fail(class: FailureClass) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(class, "c".repeat(64).parse().unwrap(), &"m".repeat(256)),
        retry_after_seconds: None,
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}

async fn jobs_that_grow_leave_memory_for_other_accounts(driver: Driver) {
    for step in [
        heartbeat(Some(1_024)),
        WorkerReport::SetResult(result(512)),
        fail(FailureClass::Transient),
        fail(FailureClass::Permanent),
        WorkerReport::Succeed(Some(result(512))),
    ] {
        let full = FullBroker::new(driver).await;

        // The checkpoints use up the memory that the jobs have reserved for quarantine.
        if matches!(step, WorkerReport::Fail { .. }) {
            assert_eq!(full.work_on_all(&heartbeat(Some(200))).await, Ok(()));
        }

        // A success frees its message, so the results of all jobs fit.
        let is_success = matches!(step, WorkerReport::Succeed(_));
        let expected = if is_success { Ok(()) } else { THROTTLED };
        assert_eq!(full.work_on_all(&step).await, expected, "{step:?}");

        let created = full
            .served
            .broker
            .create_queue(neighbour(), Vec::new(), Vec::new());
        assert!(created.await.is_ok(), "{step:?}");
        full.served.stop();
    }
}

async fn jobs_that_may_not_grow_can_still_run_and_end(driver: Driver) {
    let full = FullBroker::new(driver).await;
    assert_eq!(full.work_on_all(&heartbeat(Some(1_024))).await, THROTTLED);
    assert_eq!(full.work(0, heartbeat(None)).await, Ok(()));
    assert_eq!(full.change_visibility(0, 60).await, Ok(()));
    assert_eq!(full.work(1, WorkerReport::snooze(60)).await, Ok(()));

    // Releasing a job and extending its lease again adds events to the job's timeline.
    assert_eq!(full.change_visibility(0, 0).await, Ok(()));
    assert_eq!(full.change_visibility(0, 60).await, THROTTLED);
    assert_eq!(full.work(0, heartbeat(None)).await, THROTTLED);
    assert_eq!(full.tell(0, JobChange::Replay).await, THROTTLED);

    let broker = &full.served.broker;
    assert_eq!(
        broker.enqueue(key("q"), vec![job_entry(0)]).await.map(drop),
        THROTTLED
    );
    assert_eq!(
        broker
            .start_move_task(key("q"), broker.new_message_id(), None, None)
            .await
            .map(drop),
        THROTTLED
    );

    assert_eq!(full.tell(1, JobChange::Cancel { is_forced: true }).await, Ok(()));
    for number in 2..full.handles.len() {
        assert_eq!(
            full.work(number, WorkerReport::Succeed(Some(result(40)))).await,
            Ok(())
        );
    }

    assert_eq!(full.work(0, heartbeat(None)).await, Ok(()));
    full.served.stop();
}

async fn jobs_that_end_leave_room_for_the_jobs_of_other_accounts(driver: Driver) {
    let settings = Settings {
        jobs_memory_max: 256 << 10,
        ..Settings::of(driver)
    };
    let full = FullBroker::with(&settings).await;
    let broker = &full.served.broker;
    let theirs = neighbour();
    broker
        .create_queue(theirs.clone(), Vec::new(), Vec::new())
        .await
        .unwrap();

    assert_eq!(
        full.work_on_all(&WorkerReport::Succeed(Some(result(200)))).await,
        THROTTLED
    );

    let last = full.handles.len() - 1;
    let code = "c".repeat(64).parse().unwrap();
    assert_eq!(full.tell(last, JobChange::Discard { code }).await, THROTTLED);
    assert_eq!(full.work(last, WorkerReport::Succeed(None)).await, Ok(()));

    for number in 0..500 {
        broker
            .enqueue(theirs.clone(), vec![job_entry(number)])
            .await
            .unwrap();
    }
    full.served.stop();
}
