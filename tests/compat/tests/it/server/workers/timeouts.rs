//! Handlers that do not return: timeouts, lost leases and forced cancels free their slots.

use std::future::pending;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use harness::wait_for;
use holdfast_worker::{Backoff, Event, Handler, Job, NewJob, Steps, Worker};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::harness::{LIMIT, client, drain, server, show, until};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn a_timeout_drops_the_handler_and_fails_the_attempt() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let backoff = Backoff::default().first(HOUR).jitter(0.0);
    let jobs = [
        NewJob::new("short", &())?.id("handlers"),
        NewJob::new("long", &())?
            .id("own")
            .timeout(2 * SECOND)
            .backoff(backoff),
    ];
    client.submit_many("exports", &jobs).await?;
    let hang = || Handler::new(async |_: Job<()>, _: Steps| pending().await);
    let (sender, mut outcomes) = mpsc::unbounded_channel();
    let worker = Worker::new(client, "exports")
        .concurrency(2)
        .handle("short", 1..=1, hang().timeout(SECOND).backoff(backoff))
        .handle("long", 1..=1, hang().timeout(HOUR))
        .observe(move |event| {
            if let Event::Finished(_, outcome) = event {
                sender.send(outcome.code().map(str::to_owned)).unwrap();
            }
        });
    drain(worker).await?;
    for id in ["handlers", "own"] {
        assert_eq!(outcomes.recv().await.flatten().as_deref(), Some("timeout"));
        let job = show(&server, "exports", id)?;
        ensure!(job["error"]["code"] == "timeout" && job["crashes"] == 0, "{job}");
        ensure!(job.to_string().contains("\"seconds\":3600"), "{job}");
    }
    Ok(())
}

#[tokio::test]
async fn blocked_handlers_give_up_their_slots_and_are_counted() -> Result<()> {
    static IS_RELEASED: AtomicBool = AtomicBool::new(false);
    let server = server()?;
    let client = client(&server)?;
    let submit = async |job: NewJob| client.submit_job("exports", &job.max_attempts(1)).await;
    let timed = submit(NewJob::new("block", &())?.timeout(2 * SECOND)).await?;
    let forced = submit(NewJob::new("block", &())?).await?;
    let (sender, mut notices) = mpsc::unbounded_channel();
    let worker = Worker::new(client.clone(), "exports")
        .concurrency(2)
        .lease(3 * SECOND)
        .on("block", 1..=1, async |job: Job<()>, _: Steps| {
            job.progress(0, None, "blocked");
            Ok(wait_for("the release", LIMIT, || {
                Ok(IS_RELEASED.load(SeqCst).then_some(()))
            })?)
        })
        .on_any(async |_, _| Ok(()))
        .observe(move |event| {
            if let Event::Notice(notice) = event {
                drop(sender.send(notice.to_string()));
            }
        });
    let worker = tokio::spawn(worker.run_until(pending::<()>()));
    until("the handler", async || Ok(forced.get().await?.progress)).await?;
    forced.cancel(true).await?;
    let mut expect_two = async |says: &str| {
        for _ in 0..2 {
            let notice = timeout(LIMIT, notices.recv()).await?.context("no notice")?;
            ensure!(notice.contains(says), "{notice}");
        }
        Ok(())
    };
    expect_two("abandoning its thread").await?;
    submit(NewJob::new("next", &())?)
        .await?
        .result::<()>(LIMIT)
        .await?;
    timed.wait(LIMIT).await?;
    let job = show(&server, "exports", timed.id())?;
    ensure!(
        job["timeline"].to_string().contains("\"code\":\"timeout\""),
        "{job}"
    );
    IS_RELEASED.store(true, SeqCst);
    expect_two("has returned").await?;
    ensure!(forced.get().await?.state == "cancelled" && timed.get().await?.state == "quarantined");
    worker.abort();
    Ok(())
}

#[tokio::test]
async fn a_worker_ends_when_too_many_threads_are_abandoned_or_a_setting_is_wrong() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    client.submit_job("exports", &NewJob::new("block", &())?).await?;
    let block = || {
        Handler::of_text(async |_, _: Steps| {
            loop {
                std::thread::park();
            }
        })
    };
    let worker = || Worker::new(client.clone(), "exports");
    for (worker, says) in [
        (worker().handle_any(block().timeout(1_000 * HOUR)), "30 days"),
        (
            worker().handle_any(block().backoff(Backoff::default().factor(0.5))),
            "factor",
        ),
        (worker().weight("other", 2), "weight of other"),
        (
            worker().handle_any(block().timeout(SECOND)).max_abandoned(0),
            "restart the worker",
        ),
    ] {
        let ended = timeout(LIMIT, worker.run_until(pending::<()>())).await?;
        ensure!(
            ended
                .as_ref()
                .is_err_and(|error| error.to_string().contains(says)),
            "{ended:?}"
        );
    }
    Ok(())
}
