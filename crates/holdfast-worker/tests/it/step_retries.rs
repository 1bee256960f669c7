//! The attempts, backoff and timeout of a single step, checked with the test kit.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_worker::testing::{WorkflowRun, WorkflowTest};
use holdfast_worker::{Backoff, Handler, Job, JobError};
use serde_json::json;
use tokio::sync::Notify;
use tokio::{select, try_join};

const MINUTE: Duration = Duration::from_secs(60);

async fn run(handler: Handler) -> WorkflowRun {
    WorkflowTest::new()
        .handle("flow", handler)
        .run_twice("flow", ())
        .await
}

#[tokio::test(start_paused = true)]
async fn a_step_sees_its_own_attempts_until_a_sleep_beats_it() {
    let attempts = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&attempts);
    let run = run(Handler::workflow(async move |job: Job<()>, _| {
        let book = async |_: &str| {
            seen.lock().unwrap().push((job.attempt(), job.max_attempts()));
            Err::<(), _>(JobError::transient("busy", ""))
        };
        let step = job
            .steps()
            .step("book")
            .max_attempts(7)
            .backoff(Backoff::default().first(2 * MINUTE));
        select! {
            booked = step.run(book) => booked.map(|()| "booked"),
            rested = job.steps().sleep("deadline", 7 * MINUTE) => rested.map(|()| "gave up"),
        }
    }))
    .await;

    assert_eq!(run.completion.output, "gave up");
    assert_eq!(
        *attempts.lock().unwrap(),
        [1, 2, 3].map(|attempt| (attempt, Some(7)))
    );
}

#[tokio::test(start_paused = true)]
async fn a_step_from_the_builder_is_retried_while_its_neighbour_runs() {
    let retried = Notify::new();
    let run = run(Handler::workflow(async move |job: Job<()>, _| {
        let flaky = async |_: &str| {
            if job.attempt() == 1 {
                return Err(JobError::retry_after(MINUTE, "busy", ""));
            }
            retried.notify_one();
            Ok(job.attempt())
        };
        let slow = async |_: &str| {
            retried.notified().await;
            retried.notify_one();
            Ok(())
        };
        try_join!(
            job.steps().step("flaky").run(flaky),
            job.steps().run("slow", slow)
        )
    }))
    .await;

    assert_eq!(run.completion.output, json!([2, null]));
}

#[tokio::test(start_paused = true)]
async fn the_last_timeout_of_a_step_is_its_error() {
    let flow = async |job: Job<()>, _| {
        let step = job.steps().step("ship").max_attempts(2).timeout(MINUTE);
        step.run::<()>(async |_| pending().await).await
    };

    assert_eq!(
        run(Handler::workflow(flow)).await.code.as_deref(),
        Some("timeout")
    );
}
