//! Repeated ids and unique keys, when the Rust library submits a job directly or through the outbox.

use std::fs::{self, File};
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::{Scratch, holdfast, run_to_end, wait_for};
use holdfast_worker::outbox::enqueue_sqlite;
use holdfast_worker::{Handler, Job, JobError, NewJob, Steps, UniqueUntil, Worker};
use serde_json::json;

use super::harness::{LIMIT, api, client, drain, server, show, start};

fn job(id: &str, until: UniqueUntil) -> Result<NewJob> {
    Ok(NewJob::new("reindex", &())?
        .id(id)
        .unique_key(format!("{until:?}"))
        .unique_until(until))
}

#[tokio::test]
async fn a_job_frees_its_key_when_it_starts() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let submit = async |id| {
        anyhow::Ok(
            client
                .submit_job("exports", &job(id, UniqueUntil::Started)?)
                .await?,
        )
    };
    ensure!(submit("first").await?.is_new() && submit("early").await?.id() == "first");
    api(&server).post("/claims/exports", json!({}))?;
    ensure!(submit("change").await?.is_new());
    Ok(())
}

#[tokio::test]
async fn a_quarantined_job_frees_its_key_or_causes_a_warning() -> Result<()> {
    let server = server()?;
    let home = Scratch::new("unique")?;
    let client = client(&server)?;
    let log = home.path().join("log");
    let logger = tracing_subscriber::fmt()
        .with_writer(File::create(&log)?)
        .finish();
    let _logging = tracing::subscriber::set_default(logger);
    let holders = [
        job("keeps", UniqueUntil::Ended)?,
        job("frees", UniqueUntil::Failed)?,
    ];
    client.submit_many("exports", &holders).await?;
    drain(Worker::new(client.clone(), "exports").on_any(async |_, _| Err(JobError::permanent("no", ""))))
        .await?;

    let blocked = job("blocked", UniqueUntil::Ended)?;
    ensure!(client.submit_job("exports", &blocked).await?.id() == "keeps");
    // A repetition of the holder itself drops no work.
    client
        .submit_many("exports", &[holders[0].clone(), blocked.clone()])
        .await?;
    assert_eq!(
        fs::read_to_string(&log)?.matches("holds its unique key").count(),
        2
    );

    let path = home.path().join("app.db");
    let outbox = |verb| {
        let mut command = holdfast()?;
        command
            .args(["outbox", verb])
            .env("HOLDFAST_OUTBOX_DATABASE", format!("sqlite:{}", path.display()));
        anyhow::Ok(command)
    };
    ensure!(run_to_end(&mut outbox("init")?, LIMIT)?.status.success());
    for job in [job("added", UniqueUntil::Failed)?, blocked] {
        enqueue_sqlite(&rusqlite::Connection::open(&path)?, "exports", &job)?;
    }
    let _dispatcher = start(outbox("run")?.stderr(File::create(&log)?), &server)?;
    let warning = "exports/blocked was not added, because the quarantined job keeps holds";
    wait_for(warning, LIMIT, || Ok(fs::read_to_string(&log)?.find(warning)))?;
    assert_eq!(show(&server, "exports", "added")?["unique_until"], "failed");
    Ok(())
}

#[tokio::test]
async fn the_id_of_a_job_that_will_not_run_is_rejected() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let named = |id: &str| anyhow::Ok(NewJob::new(id, &())?.id(id));
    let jobs = [
        named("cancelled")?,
        named("broken")?,
        named("done")?,
        NewJob::new("broken", &())?,
    ];
    client.submit_many("exports", &jobs).await?;
    client.job("exports", "cancelled").cancel(false).await?;

    let worker = Worker::new(client.clone(), "exports").on_any(async |job, _| match job.kind() {
        Some("broken") => Err(JobError::permanent("no", "")),
        Some(_) | None => Ok(()),
    });
    drain(worker).await?;

    let results = client.submit_many("exports", &jobs).await?;
    let codes: Vec<_> = results
        .iter()
        .map(|result| result.as_ref().err().map(|error| error.code()))
        .collect();
    assert_eq!(codes, [Some("job_ended"), Some("job_quarantined"), None, None]);

    let error = client.submit_job("exports", &jobs[0]).await.unwrap_err();
    ensure!(error.to_string().contains("unique_key with replace"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_workflow_takes_the_id_of_a_cancelled_job_as_a_repeat() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let mail = NewJob::new("mail", &())?.id("mail");
    client.submit_job("exports", &mail).await?.cancel(false).await?;
    let order = client.submit_job("exports", &NewJob::new("order", &())?).await?;

    let worker = Worker::new(client.clone(), "exports");
    let submit = async move |_: Job<()>, _: Steps| Ok(client.submit_job("exports", &mail).await?.is_new());
    drain(worker.workflow("order", 1..=1, submit)).await?;

    ensure!(!order.result::<bool>(LIMIT).await?);
    Ok(())
}

#[tokio::test]
async fn a_replacement_gives_the_holder_its_payload_and_start_time() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let edit = |number: u32| {
        let job = NewJob::new("reindex", &number)?.unique_key("album-7");
        anyhow::Ok(job.unique_until(UniqueUntil::Started).replace())
    };

    let holder = client
        .submit_job("exports", &edit(1)?.delay(Duration::from_secs(3_600)))
        .await?;
    assert_eq!(client.submit_job("exports", &edit(2)?).await?.id(), holder.id());

    let handler = Handler::with_output(async |job: Job<u32>, _: Steps| Ok(job.payload));
    drain(Worker::new(client, "exports").handle("reindex", 1..=1, handler)).await?;
    assert_eq!(holder.result::<u32>(LIMIT).await?, 2);
    Ok(())
}
