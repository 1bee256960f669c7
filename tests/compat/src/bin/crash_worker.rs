//! The worker of the kill matrix: `crash-worker QUEUE LEDGER LEASE_SECONDS POINT`. It sends itself SIGKILL at that point.
//!
//! Its effects are deliberately not idempotent: every publication appends a line to `published`, the result key contains the
//! process id, and the table has no unique constraint.

use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;
use std::{env, process};

use anyhow::Result;
use holdfast_worker::rusqlite::Connection;
use holdfast_worker::tokio_postgres::NoTls;
use holdfast_worker::{
    Client, Event, Job, JobError, Ledger, PgLedger, Saved, SqliteLedger, Steps, Worker, stop_signal,
};
use rustix::process::{Signal, getpid, kill_process};

const INSERT: &str = "insert into exports (job) values ($1)";

fn argument(number: usize) -> String {
    env::args().nth(number).expect("four arguments")
}

fn reach(point: &str) {
    if point == argument(4) {
        kill_process(getpid(), Signal::KILL).expect("a process can kill itself");
    }
}

async fn export<L: Ledger>(job: &Job<String>, cx: &Steps<L>) -> Result<(), JobError> {
    cx.effect(format!("{}-{}.csv", job.id(), process::id()))
        .probe(async |key| Ok(fs::read(key).ok().map(Saved::of)))
        .run(async |place| {
            if job.payload != "sales" {
                reach("Failed");
                return Err(JobError::permanent("unknown_report_kind", &job.payload));
            }
            fs::write(place, &job.payload)?;
            Ok(Saved::of(&job.payload))
        })
        .publish(async |place, key| {
            writeln!(File::options().append(true).open("published")?, "{key}")?;
            Ok(fs::rename(place, key)?)
        })
        .await
}

async fn with_postgres(job: Job<String>, cx: Steps<PgLedger>) -> Result<(), JobError> {
    export(&job, &cx).await?;
    cx.transaction(async |tx| {
        tx.execute(INSERT, &[&job.id()]).await?;
        reach("InTransaction");
        Ok(())
    })
    .await
}

async fn with_sqlite(job: Job<String>, cx: Steps<SqliteLedger>) -> Result<(), JobError> {
    export(&job, &cx).await?;
    cx.transaction(|tx| {
        tx.execute(INSERT, [job.id()])?;
        reach("InTransaction");
        Ok(())
    })
    .await
}

async fn run<L: Ledger>(worker: Worker<L>) -> Result<()> {
    let worker = worker.observe(|event| match event {
        Event::Reached(_, boundary) => reach(&format!("{boundary:?}")),
        Event::Finished(..) => reach("Reported"),
        Event::Unavailable(_) | Event::Notice(_) => {}
        _ => {}
    });
    let lease = Duration::from_secs(argument(3).parse()?);
    Ok(worker.lease(lease).run_until(stop_signal()?).await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let client = Client::from_env()?;
    let queue = argument(1);
    match argument(2).as_str() {
        "http" => {
            run(Worker::new(client, &queue).on("export", 3..=3, async |job, cx| export(&job, &cx).await))
                .await
        }
        "sqlite" => {
            let ledger = SqliteLedger::new(Connection::open("app.db")?)?;
            run(Worker::with_ledger(client, &queue, ledger).on("export", 3..=3, with_sqlite)).await
        }
        _ => {
            let ledger = PgLedger::connect(&env::var("DATABASE_URL")?, NoTls).await?;
            run(Worker::with_ledger(client, &queue, ledger).on("export", 3..=3, with_postgres)).await
        }
    }
}
