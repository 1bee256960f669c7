//! The Rust worker that the scenarios in `tests/contract` run against. The README there says what it must do.

mod files;
mod hooks;
mod operations;
mod steps;

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{env, fs, future, io, thread};

use holdfast_worker::{Client, Delay, Handler, Job, JobError, NewJob, Steps, Worker, stop_signal};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::files::{Broken, append, wait_for_file};
use crate::hooks::hook;
use crate::operations::perform_all;
use crate::steps::Process;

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
    #[serde(default)]
    workflows: Vec<String>,
    on_failure: Option<String>,
}

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
enum Action {
    Return,
    Wait,
    Block {
        seconds: f64,
    },
    /// Only this worker has it. `server/workers/blocked_runtime.rs` uses it.
    BlockRuntime,
    Fail,
    Reject,
    Snooze,
    Save,
    Follow,
    SnoozeGroup {
        seconds: u64,
    },
    RetryAfter {
        delay: Option<String>,
    },
    Postpone {
        delay: Option<String>,
    },
    Times,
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

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt()
        .with_writer(io::stderr)
        .with_ansi(false)
        .init();
    let settings: Settings = serde_json::from_str(&env::var("CONTRACT_SETTINGS")?)?;
    let client = Client::from_env()?;
    let process = Arc::new(Process {
        name: settings.name.clone(),
        release: settings.release,
        client: client.clone(),
        limiter: Semaphore::new(1),
    });

    let mut worker = Worker::new(client, &settings.queues[0])
        .name(&settings.name)
        .concurrency(settings.concurrency)
        .lease(Duration::from_secs(settings.lease_seconds))
        .grace(Duration::from_secs(settings.stop_seconds))
        .handle(
            "work",
            1..=settings.release,
            with_hook(handler(&settings), &settings),
        )
        .handle("other", 1..=1, handler(&settings));
    let listed = settings.workflows.iter().map(String::as_str);
    for kind in listed.chain(["flow", "quiet"]).collect::<BTreeSet<_>>() {
        let mut handler = workflow(&process, &settings);
        if kind != "quiet" {
            handler = with_hook(handler, &settings);
        }
        worker = worker.handle(kind, 1..=1, handler);
    }
    let task = Handler::with_output(async move |job, cx| perform_all(job, cx, &process).await);
    worker = worker.handle("plain", 1..=1, with_options(task, &settings));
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
    if settings.on_failure.as_deref() == Some("default") {
        let name = settings.name.clone();
        worker = worker.on_failure(async move |job, error| hook("default", &name, job, error).await);
    }
    if settings.duplicate {
        worker = worker.handle("work", 1..=1, handler(&settings));
    }
    Ok(worker.run_until(stop_signal()?).await?)
}

fn handler(settings: &Settings) -> Handler {
    let name = settings.name.clone();
    let handler = Handler::with_output(async move |job, steps| work(&name, &job, &steps).await);
    with_options(handler, settings)
}

fn workflow(process: &Arc<Process>, settings: &Settings) -> Handler {
    let process = Arc::clone(process);
    let handler = Handler::workflow(async move |job, cx| perform_all(job, cx, &process).await);
    with_options(handler, settings)
}

fn with_options(mut handler: Handler, settings: &Settings) -> Handler {
    if let Some(seconds) = settings.timeout_seconds {
        handler = handler.timeout(Duration::from_secs(seconds));
    }
    if let Some(attempts) = settings.max_attempts {
        handler = handler.max_attempts(attempts);
    }
    handler
}

fn with_hook(handler: Handler, settings: &Settings) -> Handler {
    if settings.on_failure.is_none() {
        return handler;
    }
    let name = settings.name.clone();
    handler.on_failure(async move |job, error| hook("own", &name, job, error).await)
}

fn unix_millis(time: Option<SystemTime>) -> Option<u128> {
    Some(time?.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis())
}

async fn work(name: &str, job: &Job<Action>, steps: &Steps) -> Result<Value, JobError> {
    append("runs", &format!("{name} {}", job.id()))?;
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
        Action::SnoozeGroup { seconds } if File::create_new(format!("{}.snoozed", job.id())).is_ok() => {
            return Err(JobError::snooze_group(Duration::from_secs(seconds)));
        }
        Action::RetryAfter { ref delay } => {
            return Err(JobError::retry_after(
                Delay::from_header(delay.as_ref()),
                "busy",
                "",
            ));
        }
        Action::Postpone { ref delay } => return Err(JobError::snooze(Delay::from_header(delay.as_ref()))),
        Action::Times => {
            return Ok(json!({
                "group": job.group(),
                "created": unix_millis(job.created()),
                "run_at": unix_millis(job.run_at()),
                "expires_at": unix_millis(job.expires_at()),
            }));
        }
        Action::Return | Action::Snooze | Action::Save | Action::SnoozeGroup { .. } => {}
    }
    Ok(json!({
        "max_attempts": job.max_attempts(),
        "stopping": job.stopping(),
        "checkpoint": job.checkpoint(),
        "scheduled_at": job.scheduled_at(),
    }))
}
