//! The worker library in this process, against a real server.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::{ACCESS_KEY_ID, Launch, SECRET_ACCESS_KEY, Server, Signer, wait_for};
use holdfast_worker::{Client, Credentials, Error, Job, JobError, NewJob, Saved, Steps, Worker};
use serde_json::json;
use tokio::sync::{Barrier, Notify, Semaphore};
use tokio::time::timeout;

use super::harness::{LIMIT, api, client, drain, events, server, show, submit, wait_for_state};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn calls_are_signed_and_refusals_end_the_worker() -> Result<()> {
    let server = Server::start(Launch::with_keys())?;
    let signer = Signer::configured();
    signer.call(
        server.sqs_address(),
        "CreateQueue",
        &json!({ "QueueName": "exports" }),
    )?;
    let with_secret = |secret: &str| {
        let key = (ACCESS_KEY_ID.to_owned(), secret.to_owned());
        Client::new(
            server.sqs_url().parse().unwrap(),
            Credentials::new(Some(key), None),
        )
    };
    let client = with_secret(SECRET_ACCESS_KEY)?;
    let submit = async |id: &str, payload: u8| {
        let job = NewJob::new("export", &payload).unwrap().id(id);
        let handle = client.submit_job("exports", &job).await;
        handle.map(|handle| handle.is_new())
    };
    ensure!(submit("a", 1).await? && !submit("a", 1).await?);
    drain(Worker::new(client.clone(), "exports").on_any(async |_, _| Ok(()))).await?;
    let work = |client, queue| Worker::new(client, queue).run_until(pending::<()>());
    for (error, code, state) in [
        (submit("a", 2).await.err(), "job_conflict", Some("succeeded")),
        (submit("a b", 1).await.err(), "invalid", None),
        (work(client.clone(), "missing").await.err(), "not_found", None),
        (
            work(with_secret("wrong")?, "exports").await.err(),
            "access_denied",
            None,
        ),
    ] {
        ensure!(
            matches!(&error, Some(Error::Refused(refusal)) if refusal.code == code && refusal.state.as_deref() == state),
            "{code}: {error:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn each_kind_of_error_reaches_the_server() -> Result<()> {
    let server = server()?;
    for id in ["io", "later", "snooze", "panic"] {
        submit(&server, id, json!(null))?;
    }
    submit(&server, "garbled", json!([1]))?;
    api(&server).put(
        "/jobs/exports/newer",
        json!({ "kind": "export", "payload_version": 2 }),
    )?;
    api(&server).put("/jobs/exports/other", json!({ "kind": "import" }))?;
    let handler = async |job: Job<()>, _: Steps| match job.id() {
        "io" => Err(std::io::Error::other("disk full").into()),
        "later" => Err(JobError::retry_after(HOUR, "rate limited", "")),
        "snooze" => Err(JobError::snooze(HOUR)),
        _ => panic!("as the test asks"),
    };
    drain(Worker::new(client(&server)?, "exports").on("export", 1..=1, handler)).await?;
    for (id, class, code) in [
        ("io", "transient", "error"),
        ("later", "transient", "rate_limited"),
        ("panic", "transient", "panic"),
        ("garbled", "permanent", "invalid_payload"),
        ("newer", "unsupported", "unsupported"),
        ("other", "unsupported", "unsupported"),
    ] {
        let job = show(&server, "exports", id)?;
        ensure!(
            job["error"]["class"] == class && job["error"]["code"] == code,
            "{job}"
        );
    }
    for (id, attempt) in [("later", 1), ("snooze", 0)] {
        let job = show(&server, "exports", id)?;
        ensure!(
            job["attempt"] == attempt && job.to_string().contains("\"seconds\":3600"),
            "{job}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn heartbeats_continue_while_the_handler_and_the_runtime_are_blocked() -> Result<()> {
    let server = server()?;
    let attributes = json!({ "QueueUrl": "exports", "Attributes": { "VisibilityTimeout": "4" } });
    server.sqs().call("SetQueueAttributes", attributes)?;
    submit(&server, "a", json!(null))?;
    let started = Arc::new(Notify::new());
    let start = Arc::clone(&started);
    let worker = Worker::new(client(&server)?, "exports").on_any(async move |_, cx| {
        start.notify_one();
        wait_for("the cancel", LIMIT, || Ok(cx.is_cancelled().then_some(())))?;
        Err("interrupted".into())
    });
    let worker = tokio::spawn(drain(worker));
    timeout(LIMIT, started.notified()).await?;
    // From here on, this thread blocks the runtime. A later lease without heartbeats shows when the first one would have ended.
    submit(&server, "clock", json!(null))?;
    api(&server).post("/claims/exports", json!({}))?;
    wait_for_state(&server, "exports", "clock", "queued")?;
    api(&server).post("/jobs/exports/a/cancel", json!({}))?;
    let job = wait_for_state(&server, "exports", "a", "cancelled")?;
    ensure!(
        events(&job).ends_with(&["delivered", "cancel_requested", "cancelled"]),
        "{job}"
    );
    worker.abort();
    Ok(())
}

#[tokio::test]
async fn a_worker_that_was_overtaken_does_not_publish() -> Result<()> {
    static IS_PUBLISHED: AtomicBool = AtomicBool::new(false);
    let server = Arc::new(server()?);
    submit(&server, "a", json!(null))?;
    let shared = Arc::clone(&server);
    let worker = Worker::new(client(&server)?, "exports").on_any(async move |_, cx| {
        cx.checkpoint("page 7").await?;
        cx.effect("a.csv")
            .probe(async |_| Ok(None))
            .run(async |_| {
                shared.advance(HOUR)?;
                let claimed = api(&shared).post("/claims/exports", json!({}))?;
                Ok(Saved::of(claimed.to_string()))
            })
            .publish(async |_, _| {
                IS_PUBLISHED.store(true, SeqCst);
                Ok(())
            })
            .await
    });
    drain(worker).await?;
    let job = show(&server, "exports", "a")?;
    ensure!(
        job["attempt"] == 2 && job["late_calls"] == 1 && !IS_PUBLISHED.load(SeqCst),
        "{job}"
    );

    server.advance(HOUR)?;
    drain(Worker::new(client(&server)?, "exports").on_any(async |job, _| {
        assert_eq!(
            (job.checkpoint(), job.reserved()),
            (Some("page 7"), Some("a.csv"))
        );
        Ok(())
    }))
    .await?;
    ensure!(show(&server, "exports", "a")?["state"] == "succeeded");
    Ok(())
}

/// Makes some round trips, which gives other jobs time to start.
async fn linger(cx: &Steps) -> Result<(), JobError> {
    for _ in 0..10 {
        cx.checkpoint("working").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_job_that_crashed_twice_runs_alone() -> Result<()> {
    static RUNNING: AtomicUsize = AtomicUsize::new(0);
    let server = Arc::new(server()?);
    submit(&server, "before", json!(null))?;
    api(&server).post("/claims/exports", json!({ "lease_seconds": 5_000 }))?;
    submit(&server, "suspect", json!(null))?;
    for _ in 0..2 {
        api(&server).post("/claims/exports", json!({ "lease_seconds": 3_000 }))?;
        server.advance(HOUR)?;
    }
    submit(&server, "after", json!(null))?;
    let shared = Arc::clone(&server);
    let worker = Worker::new(client(&server)?, "exports").on_any(async move |job, cx| {
        assert_eq!(RUNNING.fetch_add(1, SeqCst), 0);
        if job.id() == "before" {
            wait_for_state(&shared, "exports", "suspect", "running")?;
        }
        linger(&cx).await?;
        RUNNING.fetch_sub(1, SeqCst);
        Ok(())
    });
    drain(worker.concurrency(8)).await?;
    for id in ["before", "suspect", "after"] {
        ensure!(show(&server, "exports", id)?["state"] == "succeeded", "{id}");
    }
    Ok(())
}

#[tokio::test]
async fn a_failing_kind_runs_one_job_at_a_time_until_one_succeeds() -> Result<()> {
    static STARTED: AtomicUsize = AtomicUsize::new(0);
    static RUNNING: AtomicUsize = AtomicUsize::new(0);
    static OPENED: Semaphore = Semaphore::const_new(0);
    let server = server()?;
    for number in 0..25 {
        submit(&server, &number.to_string(), json!(null))?;
    }
    let together = Barrier::new(4);
    let worker = Worker::new(client(&server)?, "exports").on_any(async move |_, cx| {
        match STARTED.fetch_add(1, SeqCst) {
            // They keep three of the four places, so that no job is admitted while the eleventh failure opens the breaker.
            ..3 => OPENED.acquire().await.unwrap().forget(),
            3..14 => {}
            14..20 => {
                assert_eq!(RUNNING.fetch_add(1, SeqCst), 0);
                OPENED.add_permits(3);
                linger(&cx).await?;
                RUNNING.fetch_sub(1, SeqCst);
            }
            20 => return Ok(()),
            _ => {
                together.wait().await;
                return Ok(());
            }
        }
        Err(JobError::retry_after(HOUR, "down", ""))
    });
    drain(worker.concurrency(4)).await?;
    ensure!((STARTED.load(SeqCst), RUNNING.load(SeqCst)) == (25, 0));
    Ok(())
}

#[tokio::test]
async fn a_stack_has_the_place_and_the_causes_of_an_error_or_a_panic() -> Result<()> {
    let server = server()?;
    let worker = || {
        let handler = async |job: Job<String>, _| match job.id() {
            "chain" => Err(anyhow::anyhow!("disk full").context("ä".repeat(5_000)))?,
            id => panic!("asked by {id}"),
        };
        anyhow::Ok(Worker::new(client(&server)?, "exports").on_any(handler))
    };
    let wrapped = worker()?.middleware(async |_, next| next.run().await);
    for (id, worker, error_type, says) in [
        ("chain", worker()?, "anyhow::Error", "caused by: disk full"),
        ("panic", worker()?, "panic", "asked by panic"),
        ("wrapped", wrapped, "panic", "asked by wrapped"),
    ] {
        submit(&server, id, json!(null))?;
        drain(worker).await?;
        let error = &show(&server, "exports", &format!("{id}?payload=true"))?["error"];
        let stack = error["stack"].as_str().unwrap_or_default();
        ensure!(
            error["error_type"] == error_type && stack.contains(says) && stack.contains(file!()),
            "{error}"
        );
    }
    Ok(())
}

#[test]
fn only_a_catch_all_may_overlap_another_handlers_versions() -> Result<()> {
    let client = client(&server()?)?;
    let handler = async |_: Job<()>, _: Steps| Ok(());
    for (kind, versions, is_valid) in [
        ("a", 4..=5, true),
        ("b", 2..=3, true),
        ("a", 1..=3, true),
        ("a", 2..=9, true),
        ("a", 2..=3, false),
        ("a", 2..=2, false),
        ("a", 1..=2, false),
        ("a", 3..=9, false),
    ] {
        let worker = Worker::new(client.clone(), "exports").on("a", 2..=3, handler);
        assert_eq!(worker.on(kind, versions, handler).check().is_ok(), is_valid);
    }
    Ok(())
}
