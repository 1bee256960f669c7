//! What a caller gets from the Rust library: handles, output, progress, follow-ups and middleware. The guide quotes this file.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use holdfast_worker::{
    Backoff, Claimed, Handler, Job, JobError, NewJob, Next, ResultError, Steps, Submitting, Worker,
};
use serde_json::json;
use tokio::sync::Notify;
use tracing::Instrument;

use super::harness::{LIMIT, api, client, drain, server, show, until};

async fn add(job: Job<(i64, i64)>, _: Steps) -> Result<i64, JobError> {
    let (a, b) = job.payload;
    job.follow_up("exports", NewJob::new("audit", &job.id())?)?;
    Ok(a + b)
}

#[tokio::test]
async fn a_caller_waits_for_the_return_value_of_a_handler() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;

    let handler = Handler::with_output(add)
        .timeout(Duration::from_secs(60))
        .backoff(Backoff::default().first(Duration::from_secs(10)));
    let worker = Worker::new(client.clone(), "exports").handle("add", 1..=1, handler);

    let worker = tokio::spawn(worker.run_until(pending::<()>()));

    let job = NewJob::new("add", &(2, 3))?.metadata("user", "ada");
    let handle = client.submit_job("exports", &job).await?;
    let sum: i64 = handle.result(Duration::from_secs(30)).await?;

    ensure!(sum == 5 && handle.is_new() && handle.id() == job.id);
    ensure!(!client.submit_job("exports", &job).await?.is_new());
    ensure!(matches!(
        handle.result::<String>(LIMIT).await,
        Err(ResultError::Output(_))
    ));
    let audits = api(&server).get("/jobs/exports?kind=audit")?;
    ensure!(audits["jobs"].as_array().map(Vec::len) == Some(1), "{audits}");

    let garbled = client.submit_job("exports", &NewJob::new("add", &"two")?).await?;
    let error = garbled.result::<i64>(LIMIT).await.err().context("it succeeded")?;
    ensure!(
        error.to_string().ends_with("is quarantined (invalid_payload)"),
        "{error}"
    );
    worker.abort();
    Ok(())
}

#[tokio::test]
async fn a_handle_follows_a_unique_key_and_steers_its_job() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let job = || {
        NewJob::new("sync", &()).map(|job| job.unique_key("user-7").delay(Duration::from_secs(7 * 86_400)))
    };
    let first = client.submit_job("exports", &job()?).await?;
    let second = client.submit_job("exports", &job()?).await?;
    ensure!(second.id() == first.id() && !second.is_new());
    let waited = second.result::<()>(Duration::from_millis(1_200)).await;
    ensure!(matches!(waited, Err(ResultError::TimedOut(_))), "{waited:?}");

    second.run().await?;
    let refuse = async |_, _| Err(JobError::permanent("no", "not today"));
    drain(Worker::new(client.clone(), "exports").on_any(refuse)).await?;
    let error = first.wait(LIMIT).await?.error.context("no error")?;
    ensure!((&*error.code, &*error.message) == ("no", "not today"));
    ensure!(client.job("exports", first.id()).replay().await?.state == "queued");
    ensure!(first.cancel(false).await?.state == "cancelled");
    ensure!(matches!(
        first.result::<()>(LIMIT).await,
        Err(ResultError::Failed(_))
    ));
    ensure!(client.submit_job("exports", &job()?).await?.is_new());
    Ok(())
}

#[tokio::test]
async fn many_jobs_are_split_into_calls_and_judged_one_by_one() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let jobs: Result<Vec<_>, _> = (0..150).map(|number| NewJob::new("count", &number)).collect();
    let mut jobs = jobs?;
    jobs[7].id = "not an id".to_owned();
    jobs[20].body = "x".repeat(700_000);
    jobs[21].body = "x".repeat(700_000);
    for is_new in [true, false] {
        let results = client.submit_many("exports", &jobs).await?;
        ensure!(results.len() == jobs.len());
        for (number, (job, result)) in jobs.iter().zip(results).enumerate() {
            match result {
                Ok(handle) => ensure!(number != 7 && handle.id() == job.id && handle.is_new() == is_new),
                Err(error) => ensure!(number == 7 && error.code() == "invalid", "{number}: {error}"),
            }
        }
    }
    ensure!(
        client
            .submit_many("missing", &jobs)
            .await
            .is_err_and(|error| error.code() == "not_found")
    );

    // The same value in another spelling is the same job.
    for (body, is_new) in [(r#"{"a":1,"b":2}"#, true), (r#"{ "b": 2, "a": 1 }"#, false)] {
        let mut job = NewJob::new("export", &())?.id("spelled");
        job.body = body.to_owned();
        ensure!(client.submit_job("exports", &job).await?.is_new() == is_new);
    }
    Ok(())
}

#[tokio::test]
async fn progress_arrives_while_the_job_runs_and_before_it_ends() -> Result<()> {
    static SEEN: Notify = Notify::const_new();
    let server = server()?;
    let client = client(&server)?;
    let handle = client.submit_job("exports", &NewJob::new("export", &())?).await?;
    let worker = Worker::new(client, "exports").on_any(async |job, _| {
        job.progress(3, 10, "rows");
        SEEN.notified().await;
        job.progress(10, None, &"ä".repeat(200));
        Ok(())
    });
    let worker = tokio::spawn(drain(worker));
    let progress = until("progress", async || Ok(handle.get().await?.progress)).await?;
    ensure!((progress.done, progress.total, progress.text.as_deref()) == (Some(3), Some(10), Some("rows")));
    SEEN.notify_one();
    worker.await??;
    let progress = handle.get().await?.progress.context("no progress")?;
    ensure!(progress.done == Some(10) && progress.text == Some("ä".repeat(128)));
    Ok(())
}

#[tokio::test]
async fn a_success_that_cannot_be_stored_whole_quarantines_the_job_and_submits_nothing() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    for id in ["missing", "large", "failed"] {
        client
            .submit_job("exports", &NewJob::new("parent", &())?.id(id))
            .await?;
    }
    let parent = async |job: Job<()>, _: Steps| {
        job.follow_up("exports", NewJob::new("child", &())?)?;
        match job.id() {
            "missing" => job.follow_up("nowhere", NewJob::new("child", &())?),
            "large" => job.set_output(&"x".repeat(1 << 20)),
            _ => Err(JobError::permanent("broken", "as asked")),
        }
    };
    drain(Worker::new(client, "exports").on("parent", 1..=1, parent)).await?;
    for (id, code, says) in [
        ("missing", "invalid_follow_up", "jobs[1]"),
        ("large", "invalid_output", "1 MiB"),
        ("failed", "broken", "as asked"),
    ] {
        let job = show(&server, "exports", id)?;
        ensure!(
            job["state"] == "quarantined" && job["error"]["code"] == code,
            "{job}"
        );
        ensure!(job["error"]["message"].to_string().contains(says), "{job}");
    }
    ensure!(api(&server).get("/jobs/exports?kind=child")?["jobs"] == json!([]));
    Ok(())
}

static REPORTS: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn send_to_error_tracker(job: &Claimed, code: &str, _message: &str) {
    let report = format!("{} {code} {}", job.id(), job.metadata()["release"]);
    REPORTS.lock().expect("no test panics under it").push(report);
}

async fn log_and_report(job: &Claimed, next: Next) -> Result<(), JobError> {
    let span = tracing::info_span!("job", id = job.id(), kind = job.kind(), attempt = job.attempt());
    let result = next.run().instrument(span).await;
    if let Err(error) = &result
        && let (Some(code), Some(message)) = (error.code(), error.message())
    {
        send_to_error_tracker(job, code, message);
    }
    result
}

#[tokio::test]
async fn middleware_wraps_submissions_and_attempts_in_order() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;

    let client = client.middleware(async |mut call: Submitting| {
        for job in &mut call.jobs {
            job.metadata.insert("release".into(), "1.4".into());
        }
        call.proceed().await
    });
    let worker = Worker::new(client.clone(), "exports").middleware(log_and_report);

    let seen = Arc::new(Mutex::new(Vec::new()));
    let inner = Arc::clone(&seen);
    let client = client.middleware(move |call| {
        inner.lock().unwrap().push(call.jobs[0].metadata.len());
        call.proceed()
    });
    for id in ["fine", "panics", "renamed"] {
        client
            .submit_job("exports", &NewJob::new("export", &())?.id(id))
            .await?;
    }
    let worker = worker
        .middleware(async |job: &Claimed, next: Next| match job.id() {
            "renamed" => next.run().await.or(Err(JobError::permanent("inner", ""))),
            _ => next.run().await,
        })
        .on_any(async |job, _| {
            assert_eq!(job.id(), "fine", "as the test asks");
            Ok(())
        });
    drain(worker).await?;
    ensure!(*seen.lock().unwrap() == [1, 1, 1]);
    assert_eq!(
        REPORTS.lock().unwrap()[..2],
        ["panics panic 1.4", "renamed inner 1.4"]
    );
    ensure!(show(&server, "exports", "fine")?["state"] == "succeeded");
    Ok(())
}
