//! Tasks that are declared without a worker, and the failure hooks of the Rust library.

use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_worker::{
    Client, Event, Handler, Job, JobError, LastFailure, NewJob, Outcome, Schedule, Steps, Task, Worker,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::mpsc;

use super::harness::{LIMIT, client, drain, server, show, until};

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Serialize, Deserialize)]
struct Export {
    tenant: String,
    rows: u32,
}

fn export(tenant: &str, rows: u32) -> Export {
    let tenant = tenant.to_owned();
    Export { tenant, rows }
}

fn export_task(client: &Client) -> Task<Export, u32> {
    let task = client
        .task("exports", "export")
        .options(|job| job.max_attempts(3));
    task.group(|export: &Export| export.tenant.clone())
}

async fn run_export(job: Job<Export>, _: Steps) -> Result<u32, JobError> {
    Ok(job.payload.rows)
}

#[tokio::test]
async fn a_worker_implements_a_declared_task() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let export = export("acme", 7);

    let task = export_task(&client);
    let handle = task.submit(&export).await?;
    let worker = Worker::new(client, "exports").handle_task(task.handler(run_export));
    drain(worker).await?;

    assert_eq!(handle.result(LIMIT).await?, 7);
    Ok(())
}

#[tokio::test]
async fn a_task_gives_its_options_to_every_job() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let task = export_task(&client).options(|job| job.payload_version(2));
    let task = task.unique_key(|export| export.rows.to_string());

    let first = task.submit(&export("acme", 7)).await?;
    let job = show(&server, "exports", first.id())?;
    assert_eq!((&job["group"], &job["max_attempts"]), (&json!("acme"), &json!(3)));

    let many = task
        .submit_many(&[export("acme", 7), export("globex", 8)])
        .await?;
    let many = many.into_iter().collect::<Result<Vec<_>, _>>()?;
    assert_eq!(many[0].id(), first.id());
    assert_eq!(many[1].get().await?.group.as_deref(), Some("globex"));

    let moved = task
        .submit_with(&export("acme", 9), |job| job.group("bulk"))
        .await?;
    assert_eq!(moved.get().await?.group.as_deref(), Some("bulk"));

    task.set_schedule("nightly", &export("initech", 10), |job| {
        Schedule::cron("@daily", job)
    })
    .await?;
    let scheduled = client.run_schedule("exports", "nightly").await?;
    assert_eq!(scheduled.get().await?.group.as_deref(), Some("initech"));

    drain(Worker::new(client, "exports").handle_task(task.handler(run_export))).await?;
    assert_eq!(first.result(LIMIT).await?, 7);
    Ok(())
}

#[tokio::test]
async fn a_task_that_cannot_work_as_declared_is_rejected() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let acme = export("acme", 1);

    let shared_id = export_task(&client).options(|job| job.id("one"));
    let replacing = export_task(&client).options(NewJob::replace);
    let elsewhere = Worker::new(client.clone(), "mail").handle_task(export_task(&client).handler(run_export));
    for (error, text) in [
        (
            export_task(&client).submit(&export("", 1)).await.err(),
            "group of the task export",
        ),
        (shared_id.submit(&acme).await.err(), "have an id"),
        (
            replacing
                .set_schedule("a", &acme, |job| Schedule::every(HOUR, job))
                .await
                .err(),
            "cannot replace",
        ),
        (elsewhere.check().err(), "does not serve"),
    ] {
        ensure!(
            error
                .as_ref()
                .is_some_and(|error| error.to_string().contains(text)),
            "{error:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_hook_of_a_task_runs_for_a_job_that_expired_before_any_claim() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let task = export_task(&client).options(|job| job.expires(HOUR));

    let (sender, mut failures) = mpsc::unbounded_channel();
    let hook = async move |job: Job<Result<Export, String>>, error: LastFailure| {
        Ok(sender.send((job.payload?.rows, error.code))?)
    };
    let worker = Worker::new(client, "exports")
        .handle_task(task.handler(run_export))
        .on_failure(hook);

    let job = task.submit(&export("acme", 7)).await?;
    server.advance(2 * HOUR)?;
    let expired = async || Ok((job.get().await?.state != "queued").then_some(()));
    until("the end of the lifetime", expired).await?;
    drain(worker).await?;

    assert_eq!(failures.try_recv()?, (7, "expired".to_owned()));
    assert_eq!(job.get().await?.state, "discarded");
    Ok(())
}

#[tokio::test]
async fn a_hook_has_no_middleware_steps_follow_ups_or_output() -> Result<()> {
    let server = server()?;
    let client = client(&server)?;
    let actions = ["step", "follow", "output", "continue"];
    for action in actions {
        client
            .submit_job("exports", &NewJob::new("order", &action)?.id(action))
            .await?;
    }

    let hook = async |job: Job<Result<String, String>>, _: LastFailure| match job.payload.as_deref() {
        Ok("step") => job.steps().run("late", async |_| Ok(())).await,
        Ok("follow") => job.follow_up("exports", NewJob::new("mail", &())?),
        Ok("output") => job.set_output(&1),
        _ => job.continue_with(&()).await,
    };
    let order = async |_: Job<String>, _: Steps| Err::<(), _>(JobError::permanent("declined", ""));

    let (sender, mut codes) = mpsc::unbounded_channel();
    let worker = Worker::new(client, "exports")
        .handle("order", 1..=1, Handler::workflow(order).on_failure(hook))
        .middleware(async |job, next| {
            assert!(!job.is_failure_delivery());
            next.run().await
        })
        .observe(move |event| {
            if let Event::Finished(_, Outcome::HookFailed(code)) = event {
                drop(sender.send(code.to_owned()));
            }
        });
    drain(worker).await?;

    for action in actions {
        assert_eq!(codes.try_recv()?, "invalid");
        assert_eq!(show(&server, "exports", action)?["error"]["code"], "declined");
    }
    Ok(())
}
