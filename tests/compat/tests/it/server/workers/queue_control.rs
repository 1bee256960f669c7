//! An application that lists, counts, pauses and clears its queue with the Rust library.

use std::time::Duration;

use anyhow::Result;
use holdfast_worker::{Client, JobError, JobFilter, Limits, NewJob, ReplayOptions, Worker};

use super::harness::{client, drain, server, until};

const HOUR: Duration = Duration::from_secs(3_600);

async fn submit(client: &Client, count: usize, group: &str, delay: Duration) -> Result<()> {
    let job = |_| anyhow::Ok(NewJob::new("sync", &())?.group(group).delay(delay));
    let jobs = (0..count).map(job).collect::<Result<Vec<_>>>()?;
    for result in client.submit_many("exports", &jobs).await? {
        result?;
    }
    Ok(())
}

fn group(name: &str) -> JobFilter {
    JobFilter::default().group(name)
}

#[tokio::test]
async fn lists_and_actions_cover_every_page_of_one_group() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    submit(&client, 1_001, "acme&co", Duration::ZERO).await?;
    submit(&client, 2, "globex", HOUR).await?;

    let counts = client.counts("exports").await?;
    assert_eq!((counts.due, counts.scheduled), (1_001, 2));

    let mut list = client.jobs("exports", &group("acme&co").payload_version(1));
    assert_eq!(list.take(1).await?[0].group.as_deref(), Some("acme&co"));
    assert_eq!(list.take(usize::MAX).await?.len(), 1_000);

    assert_eq!(client.cancel_jobs("exports", &group("acme&co")).await?, 1_001);
    assert_eq!(client.run_jobs("exports", &JobFilter::all()).await?, 2);
    let counts = client.counts("exports").await?;
    assert_eq!((counts.due, counts.scheduled, counts.cancelled), (2, 0, 1_001));
    Ok(())
}

#[tokio::test]
async fn an_application_lists_and_cancels_the_jobs_of_one_customer() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    submit(&client, 2, "acme", HOUR).await?;
    submit(&client, 1, "globex", HOUR).await?;

    let acme = JobFilter::default().group("acme");
    let jobs = client.jobs("exports", &acme).take(50).await?;
    let cancelled = client.cancel_jobs("exports", &acme).await?;

    assert_eq!((jobs.len(), cancelled), (2, 2));
    Ok(())
}

#[tokio::test]
async fn a_missing_or_empty_filter_does_not_widen_an_action() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    submit(&client, 1, "acme", Duration::ZERO).await?;

    for filter in [JobFilter::default(), group(""), JobFilter::all().prefix("")] {
        let cancelled = client.cancel_jobs("exports", &filter).await;
        assert_eq!(cancelled.unwrap_err().code(), "setup", "{filter:?}");
        let replayed = client
            .replay_jobs("exports", &filter, &ReplayOptions::default())
            .await;
        assert_eq!(replayed.unwrap_err().code(), "setup", "{filter:?}");
    }
    assert!(client.jobs("exports", &group("")).next().await.is_err());
    assert_eq!(client.counts("exports").await?.due, 1);
    Ok(())
}

#[tokio::test]
async fn an_application_pauses_its_queue_and_clears_the_quarantine() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    submit(&client, 2, "acme", Duration::ZERO).await?;
    submit(&client, 1, "globex", Duration::ZERO).await?;
    let worker =
        || Worker::new(client.clone(), "exports").on_any(async |_, _| Err(JobError::permanent("gone", "")));

    assert!(client.pause("exports").await?.paused);
    drain(worker()).await?;
    assert_eq!(client.counts("exports").await?.due, 3);

    assert!(!client.resume("exports").await?.paused);
    drain(worker()).await?;
    assert_eq!(
        client
            .discard_jobs("exports", &group("globex").code("gone"))
            .await?,
        1
    );

    let replay = client
        .replay_jobs("exports", &group("acme"), &ReplayOptions::default().max(1))
        .await?;
    assert_eq!(replay.to_replay, 1);
    until("the replay", async || {
        Ok((client.replay_progress("exports").await?.replayed == 1).then_some(()))
    })
    .await?;
    assert_eq!(client.counts("exports").await?.quarantined, 1);
    Ok(())
}

#[tokio::test]
async fn a_group_has_a_rate_and_the_quarantine_a_lifetime() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let limits = Limits::default()
        .rate_per_group(5, Duration::from_secs(2))
        .quarantine(HOUR);

    client.set_limits("exports", limits).await?;
    assert_eq!(client.limits("exports").await?.limits, limits);
    Ok(())
}
