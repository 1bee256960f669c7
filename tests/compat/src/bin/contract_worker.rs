//! The Rust worker that the scenarios in `tests/contract` run against. The README there says what it must do.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::time::Duration;
use std::{env, fmt, future, thread};

use holdfast_worker::{Client, Handler, Job, JobError, NewJob, Steps, Worker, stop_signal};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::interval;

#[derive(Deserialize)]
struct Settings {
    name: String,
    queues: Vec<String>,
    concurrency: usize,
    lease_seconds: u64,
    stop_seconds: u64,
    health: Option<String>,
    #[serde(default)]
    create_queues: bool,
    timeout_seconds: Option<u64>,
    max_attempts: Option<u16>,
    release: u32,
    #[serde(default)]
    duplicate: bool,
}

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
enum Action {
    Return,
    Wait,
    Block {
        seconds: f64,
    },
    /// Only this worker has it. `job_workers/blocked_runtime.rs` uses it.
    BlockRuntime,
    Fail,
    Reject,
    Snooze,
    Save,
    Follow,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OldMail {
    #[serde(rename = "to")]
    _to: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewMail {
    #[serde(rename = "to")]
    _to: String,
    locale: Option<String>,
}

#[derive(Debug)]
struct Broken;

impl std::error::Error for Broken {}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("secret-text")
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        .with_writer(io::stderr)
        .with_ansi(false)
        .init();
    let settings: Settings = serde_json::from_str(&env::var("CONTRACT_SETTINGS")?)?;
    let mut worker = Worker::new(Client::from_env()?, &settings.queues[0])
        .name(&settings.name)
        .concurrency(settings.concurrency)
        .lease(Duration::from_secs(settings.lease_seconds))
        .grace(Duration::from_secs(settings.stop_seconds))
        .handle("work", 1..=settings.release, handler(&settings))
        .handle("other", 1..=1, handler(&settings));
    if settings.release == 1 {
        worker = worker.on("mail", 1..=1, async |_: Job<OldMail>, _| Ok(()));
    } else {
        let mail = Handler::with_output(async |job: Job<NewMail>, _| Ok(job.payload.locale));
        worker = worker
            .handle("mail", 1..=1, mail)
            .handle("added", 1..=1, handler(&settings));
    }
    for queue in &settings.queues {
        worker = worker.add_queue(queue);
    }
    if let Some(address) = &settings.health {
        worker = worker.health(address);
    }
    if settings.create_queues {
        worker = worker.create_queues();
    }
    if settings.duplicate {
        worker = worker.handle("work", 1..=1, handler(&settings));
    }
    Ok(worker.run_until(stop_signal()?).await?)
}

fn handler(settings: &Settings) -> Handler {
    let name = settings.name.clone();
    let mut handler = Handler::with_output(async move |job, steps| work(&name, &job, &steps).await);
    if let Some(seconds) = settings.timeout_seconds {
        handler = handler.timeout(Duration::from_secs(seconds));
    }
    if let Some(attempts) = settings.max_attempts {
        handler = handler.max_attempts(attempts);
    }
    handler
}

async fn work(name: &str, job: &Job<Action>, steps: &Steps) -> Result<Value, JobError> {
    let mut runs = OpenOptions::new().create(true).append(true).open("runs")?;
    runs.write_all(format!("{name} {}\n", job.id()).as_bytes())?;
    if job.kind() == Some("work") && fs::exists(format!("{name}.sick"))? {
        wait_for_file(&format!("{name}.slow"), false).await?;
        return Err(Broken.into());
    }
    match job.payload {
        Action::Wait => wait_for_file("open", true).await?,
        Action::Block { seconds } => thread::sleep(Duration::from_secs_f64(seconds)),
        Action::BlockRuntime => {
            tokio::spawn(async { thread::sleep(Duration::from_secs(600)) });
            future::pending().await
        }
        Action::Fail => Err(Broken)?,
        Action::Reject => return Err(JobError::permanent("rejected", "secret-text")),
        Action::Snooze if !fs::exists("open")? => return Err(JobError::snooze(Duration::ZERO)),
        Action::Save if job.checkpoint().is_none() => {
            job.until_stopping().await;
            assert!(job.stopping());
            steps.checkpoint("place").await?;
            return Err(JobError::snooze(Duration::ZERO));
        }
        Action::Follow => {
            let child = NewJob::new("work", &json!({ "action": "return" }))?;
            job.follow_up("elsewhere", child.id("child"))?;
        }
        Action::Return | Action::Snooze | Action::Save => {}
    }
    Ok(json!({
        "max_attempts": job.max_attempts(),
        "stopping": job.stopping(),
        "checkpoint": job.checkpoint(),
        "scheduled_at": job.scheduled_at(),
    }))
}

async fn wait_for_file(path: &str, exists: bool) -> io::Result<()> {
    let mut ticks = interval(Duration::from_millis(20));
    while fs::exists(path)? != exists {
        ticks.tick().await;
    }
    Ok(())
}
