//! When failed jobs run again: long delays, and the circuit breaker.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_worker::{Event, Job, JobError, NewJob, Steps, Worker};
use tokio::sync::{Barrier, Semaphore, mpsc};

use super::harness::{LIMIT, client, drain, events, server, show, until};

const DAY: Duration = Duration::from_secs(86_400);

#[tokio::test]
async fn a_delay_is_kept_up_to_seven_days() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    for (kind, days) in [("retry", 1), ("retry", 8), ("snooze", 7), ("snooze", 8)] {
        let job = NewJob::new(kind, &days)?.id(format!("{kind}-{days}"));
        client.submit_job("exports", &job).await?;
    }
    let worker = Worker::new(client.clone(), "exports")
        .on("retry", 1..=1, async |job: Job<u32>, _: Steps| {
            Err(JobError::retry_after(DAY * job.payload, "busy", ""))
        })
        .on("snooze", 1..=1, async |job: Job<u32>, _: Steps| {
            Err(JobError::snooze(DAY * job.payload))
        });
    drain(worker).await?;
    for (id, says) in [
        ("retry-1", "\"seconds\":86400"),
        ("snooze-7", "\"seconds\":604800"),
        ("retry-8", "\"seconds\":604800"),
        ("snooze-8", "\"seconds\":604800"),
    ] {
        let job = show(&server, "exports", id)?;
        ensure!(job.to_string().contains(says), "{job}");
    }

    // A waiting job does not expire with the queue's retention of four days.
    server.advance(8 * DAY)?;
    drain(Worker::new(client, "exports").on_any(async |_, _| Ok(()))).await?;
    ensure!(show(&server, "exports", "snooze-7")?["state"] == "succeeded");
    ensure!(show(&server, "exports", "retry-8")?["state"] == "succeeded");
    Ok(())
}

#[tokio::test]
async fn the_breaker_slows_only_the_failing_kind_and_says_so() -> Result<()> {
    static FAILURES: AtomicUsize = AtomicUsize::new(0);
    static RECOVERED: Semaphore = Semaphore::const_new(0);
    let server = server()?;
    let client = client(&server)?;
    let submit = async |kind, count| -> Result<_> {
        let jobs: Result<Vec<_>, _> = (0..count).map(|_| NewJob::new(kind, &())).collect();
        let handles = client.submit_many("exports", &jobs?).await?;
        Ok(handles.into_iter().collect::<Result<Vec<_>, _>>()?)
    };
    let (sender, mut notices) = mpsc::unbounded_channel();
    let together = Barrier::new(3);
    let worker = Worker::new(client.clone(), "exports")
        .concurrency(4)
        .observe(move |event| {
            if let Event::Notice(notice) = event {
                drop(sender.send(notice.to_string()));
            }
        })
        .on_any(async move |job, _| {
            match job.kind() {
                Some("mail") => _ = together.wait().await,
                _ if FAILURES.fetch_add(1, SeqCst) < 11 => {
                    return Err(JobError::retry_after(DAY, "down", ""));
                }
                _ => drop(RECOVERED.acquire().await),
            }
            Ok(())
        });
    let worker = tokio::spawn(worker.run_until(std::future::pending::<()>()));
    let mut says = async |text: &str| {
        let notice = tokio::time::timeout(LIMIT, notices.recv()).await?;
        ensure!(
            notice.as_ref().is_some_and(|notice| notice.starts_with(text)),
            "{notice:?}"
        );
        Ok(())
    };
    submit("crm", 11).await?;
    says("circuit breaker opened for kind \"crm\"").await?;

    // One of these hangs in its slot. The others are given back, and must leave the other three slots to the mail.
    let waiting = submit("crm", 6).await?;
    for mail in submit("mail", 3).await? {
        mail.result::<()>(LIMIT).await?;
    }
    ensure!(FAILURES.load(SeqCst) <= 12);

    // A job whose own timeout is running is handed back, and loses no attempt.
    let timed = NewJob::new("crm", &())?
        .id("timed")
        .timeout(Duration::from_secs(10));
    client.submit_job("exports", &timed).await?;
    let is_snoozed = |job: &_| events(job).ends_with(&["snoozed"]);
    let job = until("the snooze", async || {
        Ok(Some(show(&server, "exports", "timed")?).filter(is_snoozed))
    })
    .await?;
    ensure!(job["attempt"] == 0, "{job}");

    RECOVERED.add_permits(6);
    says("circuit breaker closed for kind \"crm\"").await?;
    for job in waiting {
        job.result::<()>(LIMIT).await?;
    }
    worker.abort();
    Ok(())
}
