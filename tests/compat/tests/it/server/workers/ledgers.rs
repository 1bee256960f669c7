//! Ledgers in PostgreSQL and SQLite. The guide to workers quotes this file.

use std::future::pending;

use anyhow::{Result, ensure};
use harness::{Postgres, Scratch};
use holdfast_worker::rusqlite::{Connection, OpenFlags};
use holdfast_worker::testing::{
    Completion, Run, State, kill_at_every_step_with, kill_at_every_step_with_completions,
};
use holdfast_worker::tokio_postgres::NoTls;
use holdfast_worker::{Job, JobError, NewJob, PgLedger, SqliteLedger, Steps, Worker};

use super::harness::{client, server, show};

const CREATE: &str = "create table credits (cents bigint)";

async fn credit(job: Job<i64>, cx: Steps<PgLedger>) -> Result<(), JobError> {
    cx.transaction(async |tx| {
        tx.execute("insert into credits values ($1)", &[&job.payload])
            .await?;
        Ok(())
    })
    .await
}

/// Returns what an attempt writes that commits first.
fn rival(job: &Job<i64>) -> String {
    format!(
        "insert into holdfast_jobs (queue, job_id) values ('test', '{}')",
        job.id()
    )
}

#[tokio::test]
async fn a_postgres_transaction_commits_once() -> Result<()> {
    let server = server()?;
    let mut postgres = Postgres::start()?;
    let client = client(&server)?;
    let url = postgres.url();
    postgres.sql(CREATE)?;

    let job = NewJob::new("credit", &1200)?.id("refund-7");
    client.submit_job("exports", &job).await?;

    let ledger = PgLedger::connect(&url, NoTls).await?;
    let worker = Worker::with_ledger(client, "exports", ledger).on("credit", 1..=1, credit);

    // The ledger has to reconnect.
    postgres.restart(&[])?;
    worker.until_empty().run_until(pending::<()>()).await?;
    ensure!(show(&server, "exports", "refund-7")?["state"] == "succeeded");

    let mut runs = kill_at_every_step_with(PgLedger::connect(&url, NoTls).await?, 1, credit).await;
    postgres.sql("delete from holdfast_jobs")?;
    let overtaken = async |job, cx| {
        postgres.sql(&rival(&job))?;
        credit(job, cx).await
    };
    runs.extend(kill_at_every_step_with(PgLedger::connect(&url, NoTls).await?, 10, overtaken).await);
    ensure!(runs.iter().all(|run| run.state == State::Succeeded), "{runs:?}");
    ensure!(postgres.sql("select sum(cents) from credits")? == "1209");

    postgres.sql("delete from holdfast_jobs; delete from credits")?;
    let chained = async |job: Job<i64>, cx: Steps<PgLedger>| {
        cx.transaction(async |tx| {
            tx.execute("insert into credits values (1)", &[]).await?;
            complete(&job)
        })
        .await
    };
    let ledger = PgLedger::connect(&url, NoTls).await?;
    check_completions(kill_at_every_step_with_completions(ledger, 7, chained).await)?;
    ensure!(postgres.sql("select count(*) from credits")? == "9");
    Ok(())
}

fn complete(job: &Job<i64>) -> Result<(), JobError> {
    job.set_output(&job.payload)?;
    job.follow_up("mail", NewJob::new("receipt", &job.id())?)
}

fn check_completions(runs: Vec<(Run, Completion)>) -> Result<()> {
    for (run, completion) in runs {
        ensure!(run.state == State::Succeeded && completion.output == 7, "{run:?}");
        ensure!(
            completion.jobs.len() == 1 && completion.jobs[0]["queue"] == "mail",
            "{run:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn output_and_follow_ups_commit_with_a_sqlite_transaction_or_are_refused() -> Result<()> {
    let ledger = || SqliteLedger::new(Connection::open_in_memory()?);
    let inside = async |job: Job<i64>, cx: Steps<SqliteLedger>| cx.transaction(|_| complete(&job)).await;
    check_completions(kill_at_every_step_with_completions(ledger()?, 7, inside).await)?;
    let without = async |job: Job<i64>, _: Steps<SqliteLedger>| complete(&job);
    check_completions(kill_at_every_step_with_completions(ledger()?, 7, without).await)?;

    let after = async |job: Job<i64>, cx: Steps<SqliteLedger>| {
        cx.transaction(|_| Ok(())).await?;
        complete(&job)
    };
    let runs = kill_at_every_step_with(ledger()?, 7, after).await;
    ensure!(runs[0].code.as_deref() == Some("invalid_output"), "{runs:?}");
    Ok(())
}

#[tokio::test]
async fn a_ledger_that_cannot_record_jobs_is_refused_at_the_start() -> Result<()> {
    let postgres = Postgres::start()?;
    PgLedger::connect(&postgres.url(), NoTls).await?;
    let url = postgres.url().replace("user=postgres", "user=app");
    for (change, expected) in [
        (
            "create user app; grant select on holdfast_jobs to app",
            "permission denied",
        ),
        ("grant insert on holdfast_jobs to app", "PgLedger"),
        (
            "alter table holdfast_jobs enable row level security",
            "row security",
        ),
        (
            "create policy adding on holdfast_jobs for insert with check (true)",
            "row security",
        ),
        (
            "create policy reading on holdfast_jobs for select to app using (true)",
            "PgLedger",
        ),
        (
            "alter user app set default_transaction_read_only = on",
            "read-only",
        ),
    ] {
        postgres.sql(change)?;
        let found = format!("{:?}", PgLedger::connect(&url, NoTls).await);
        ensure!(found.contains(expected), "{change}: {found}");
    }

    let scratch = Scratch::new("ledger")?;
    let path = scratch.path().join("app.db");
    SqliteLedger::new(Connection::open(&path)?)?;
    let read_only = SqliteLedger::new(Connection::open_with_flags(
        &path,
        OpenFlags::SQLITE_OPEN_READ_ONLY,
    )?);
    ensure!(read_only.is_err_and(|error| error.to_string().contains("readonly")));
    Ok(())
}

#[tokio::test]
async fn a_sqlite_transaction_commits_once() -> Result<()> {
    let scratch = Scratch::new("ledger")?;
    for (is_overtaken, expected) in [(false, 9), (true, 0)] {
        let open = || Connection::open(scratch.path().join(format!("{is_overtaken}.db")));
        let other = open()?;
        other.execute_batch(CREATE)?;
        let handler = async |job: Job<i64>, cx: Steps<SqliteLedger>| {
            if is_overtaken {
                other.execute_batch(&rival(&job))?;
            }
            cx.transaction(|tx| Ok(tx.execute_batch("insert into credits values (1)")?))
                .await
        };
        let runs = kill_at_every_step_with(SqliteLedger::new(open()?)?, 1, handler).await;
        ensure!(runs.iter().all(|run| run.state == State::Succeeded), "{runs:?}");
        let rows: i64 = other.query_row("select count(*) from credits", [], |row| row.get(0))?;
        ensure!(rows == expected);
    }
    Ok(())
}
