//! Groups, times, delays and failure hooks in the test kit.

use std::sync::Mutex;
use std::time::Duration;

use holdfast_worker::testing::{State, WorkflowTest};
use holdfast_worker::{Delay, Handler, Job, JobError, LastFailure, NewJob, Steps};
use http::{Response, StatusCode};
use serde_json::{Value, json};
use tokio::sync::mpsc;

#[tokio::test]
async fn children_know_their_parent_and_inherit_its_group() {
    let parent = Handler::workflow(async |job: Job<()>, _: Steps| {
        let child = || NewJob::new("child", &());
        let children = vec![child()?, child()?.group("globex"), child()?.without_group()];
        let outputs: Vec<String> = job.steps().gather("all", children, None).await?;
        Ok(outputs)
    });
    let child = Handler::with_output(async |job: Job<()>, _: Steps| {
        Ok(format!(
            "{} {}",
            job.parent().unwrap().id,
            job.group().unwrap_or("-")
        ))
    });

    let test = WorkflowTest::new()
        .handle("parent", parent)
        .handle("child", child);
    let run = test
        .run_job_twice(&NewJob::new("parent", &()).unwrap().id("p").group("acme"))
        .await;
    assert_eq!(run.completion.output, json!(["p acme", "p globex", "p -"]));
}

#[tokio::test]
async fn a_job_expires_one_lifetime_after_it_is_due() {
    let handler = Handler::with_output(async |job: Job<()>, _: Steps| {
        Ok(job
            .expires_at()
            .unwrap()
            .duration_since(job.created().unwrap())?
            .as_secs())
    });
    let job = NewJob::new("code", &()).unwrap();
    let job = job.delay(Duration::from_secs(5)).expires(Duration::from_secs(60));

    let run = WorkflowTest::new()
        .handle("code", handler)
        .run_job_twice(&job)
        .await;
    assert_eq!(run.completion.output, 65);
}

#[tokio::test]
async fn the_hook_of_a_quarantined_workflow_gets_the_failed_step() {
    let (sender, mut failures) = mpsc::unbounded_channel();
    let order = Handler::workflow(async |job: Job<u32>, _: Steps| {
        let charge = async |_: &str| Err::<(), _>(JobError::permanent("declined", "no funds"));
        job.steps().run("charge", charge).await
    });
    let order = order.on_failure(async move |job: Job<Result<u32, String>>, error: LastFailure| {
        Ok(sender.send((job.payload, error))?)
    });

    let run = WorkflowTest::new()
        .handle("order", order)
        .run_twice("order", 7)
        .await;
    assert_eq!(run.state, State::Quarantined);

    let (payload, error) = failures.try_recv().unwrap();
    assert_eq!(payload, Ok(7));
    assert_eq!(error.code, "declined");
    assert_eq!(error.step.as_deref(), Some("charge"));
    assert!(failures.is_empty());
}

type Export = Value;

static FAILED_EXPORTS: Mutex<Vec<String>> = Mutex::new(Vec::new());

async fn mark_as_failed(id: &str, code: &str) -> Result<(), JobError> {
    FAILED_EXPORTS
        .lock()
        .expect("no test panics under this lock")
        .push(format!("{id} {code}"));
    Ok(())
}

async fn give_up(job: Job<Result<Export, String>>, error: LastFailure) -> Result<(), JobError> {
    mark_as_failed(job.id(), &error.code).await
}

#[tokio::test]
async fn the_hook_gets_the_code_of_the_last_attempt() {
    let export = Handler::new(async |_: Job<Export>, _: Steps| Err(JobError::transient("down", "")));
    let test = WorkflowTest::new().handle("export", export.max_attempts(2).on_failure(give_up));

    test.run_twice("export", 1).await;
    assert_eq!(*FAILED_EXPORTS.lock().unwrap(), ["workflow down"]);
}

fn check(response: &Response<()>) -> Result<(), JobError> {
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        let delay = Delay::from_header(response.headers().get("retry-after"));
        return Err(JobError::snooze_group(delay));
    }
    Ok(())
}

#[tokio::test]
async fn a_step_that_meets_a_rate_limit_uses_no_attempt() {
    let statuses = Mutex::new(vec![StatusCode::TOO_MANY_REQUESTS; 3]);
    let sync = Handler::workflow(async move |job: Job<()>, _: Steps| {
        let status = statuses.lock().unwrap().pop().unwrap_or(StatusCode::OK);
        let response = Response::builder().status(status).body(())?;
        job.steps().run("call", async |_| check(&response)).await
    });

    let run = WorkflowTest::new()
        .handle("sync", sync.max_attempts(2))
        .run_twice("sync", ())
        .await;
    assert_eq!(run.state, State::Succeeded);
}
