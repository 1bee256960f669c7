//! `holdfast jobs work`: runs a command for each job, so that any program can be a worker.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::process::ExitCode;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, value_parser};
use client::TokenSource;
use holdfast_worker::{Client, Error, Event, Handler, Worker, stop_signal};
use rest_model::job::JobsQuery;
use rest_model::routes::{ListJobs, QueuePath};
use serde_json::json;
use tokio::runtime::Builder;
use tokio::sync::watch;
use types::QueueName;
use types::limits::VISIBILITY_SECONDS_MAX;

use super::fields::{Attempts, entry};
use super::program::{ExitCodes, Program};
use super::stopping_file::StoppingFile;
use crate::connection::session::{Session, SessionOptions};
use crate::display::output::complain;
use crate::display::time::seconds;
use crate::invocation::failure::{Failure, Kind, advised};
use crate::invocation::queue_arg::queue_name;

const AFTER_HELP: &str = "\
The command gets the payload on standard input, and HOLDFAST_JOB_ID, HOLDFAST_JOB_KEY (queue/id), HOLDFAST_JOB_ATTEMPT,
HOLDFAST_JOB_MAX_ATTEMPTS, HOLDFAST_JOB_KIND, HOLDFAST_JOB_PAYLOAD_VERSION, HOLDFAST_JOB_QUEUE, HOLDFAST_JOB_GROUP,
HOLDFAST_JOB_METADATA (JSON), and the times HOLDFAST_JOB_CREATED, HOLDFAST_JOB_RUN_AT, HOLDFAST_JOB_EXPIRES_AT and
HOLDFAST_JOB_SCHEDULED_AT (RFC 3339) in its environment. A variable is empty if the job lacks that value.
The file that HOLDFAST_JOB_STOPPING_FILE names exists once the worker is stopping.
Exit code 0 means success, 65 quarantines the job, and any other code retries it. The last line of standard error is stored as
the error message, and its last 4 KiB as the stack. A job's own timeout, backoff and limit of attempts override those given here.

Examples:
  holdfast jobs work exports -- ./export.sh
  holdfast jobs work exports --concurrency 8 --until-empty -- python3 export.py
  holdfast jobs work urgent bulk --timeout 10m --output -- ./run.sh";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Arguments {
    /// Queues to process, highest priority first.
    #[arg(required_unless_present = "queue_list", value_name = "QUEUE")]
    queues: Vec<String>,
    /// Queues as a comma-separated list.
    #[arg(
        long = "queues",
        value_name = "A,B",
        value_delimiter = ',',
        conflicts_with = "queues"
    )]
    queue_list: Vec<String>,
    /// Creates missing queues with default settings, if they are given by name.
    #[arg(long)]
    create_queues: bool,
    /// Runs only jobs of these kinds; others wait a day for another worker [default: all].
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    kind: Vec<String>,
    /// Uses weighted instead of strict priority; the default weight is 1.
    #[arg(long, value_name = "QUEUE=N", value_parser = weight)]
    weight: Vec<(String, u32)>,
    /// Number of jobs to run at once.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=1_000))]
    concurrency: u16,
    /// Time until a job runs again if this worker dies, 1s to 12h [default: the queue's visibility timeout].
    #[arg(long, value_name = "TIME", value_parser = lease)]
    lease: Option<Duration>,
    /// Grace period for running jobs after Ctrl-C or SIGTERM.
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = seconds)]
    grace: u64,
    /// Name of this worker in timelines [default: HOSTNAME and the process id].
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    attempts: Attempts,
    /// Failed attempts before a job is quarantined [default: the queue's max receives, or 10].
    #[arg(long, value_name = "N")]
    max_attempts: Option<u16>,
    #[command(flatten)]
    exit_codes: ExitCodes,
    /// Serves GET /live and GET /ready at this address.
    #[arg(long, value_name = "HOST:PORT")]
    health: Option<String>,
    /// Stores the command's standard output, JSON or else text, as the job's output; up to 1 MiB. A workflow's child always does.
    #[arg(long)]
    output: bool,
    /// Exits when no job is ready to run.
    #[arg(long)]
    until_empty: bool,
    /// The command and its arguments.
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

fn lease(text: &str) -> Result<Duration, String> {
    match u32::try_from(seconds(text)?) {
        Ok(seconds @ 1..=VISIBILITY_SECONDS_MAX) => Ok(Duration::from_secs(seconds.into())),
        Ok(_) | Err(_) => Err("must be from 1s to 12h".to_owned()),
    }
}

fn weight(text: &str) -> Result<(String, u32), &'static str> {
    let read = entry(text)
        .ok()
        .and_then(|(queue, weight)| Some((queue, weight.parse().ok()?)));
    read.ok_or("must be a queue and its weight, such as urgent=3")
}

pub(super) fn run(arguments: &Arguments, common: &SessionOptions) -> ExitCode {
    let worked = connect(arguments, common).and_then(|(client, queues)| {
        let runtime = Builder::new_current_thread().enable_all().build();
        runtime
            .map_err(cannot_start)?
            .block_on(work(client, &queues, arguments, common.json))
    });
    worked.map_or_else(|failure| failure.report(common.json), |()| ExitCode::SUCCESS)
}

/// Creates the worker's client and resolves the queue names. Uses a `Session` for the checks, so that errors read the
/// same as in other commands.
fn connect(arguments: &Arguments, common: &SessionOptions) -> Result<(Client, Vec<String>), Failure> {
    arguments.exit_codes.check().map_err(wrong_options)?;
    let mut session = Session::open(common)?;

    let queues = arguments.queues.iter().chain(&arguments.queue_list);
    let queues = queues.map(|queue| look_up(&mut session, queue, arguments.create_queues));
    let queues = queues.collect::<Result<Vec<_>, _>>()?;

    if session.tenant().is_some() {
        return Err(Failure::new(
            Kind::Usage,
            "a worker needs an access key",
            "the operator token cannot claim jobs",
            "create a key with `holdfast key create --tenant ACCOUNT`, set HOLDFAST_ACCESS_KEY_ID and HOLDFAST_SECRET_ACCESS_KEY, and run this without --tenant",
        ));
    }

    // Fail now if the server has no jobs API, because the worker would retry forever. Other errors are ignored, because
    // the key may only be allowed to claim jobs.
    let query = JobsQuery {
        max: Some(1),
        ..JobsQuery::default()
    };
    if let Err(failure) = session.rest_fetch::<ListJobs>(&QueuePath::new(&queues[0]), &query)
        && failure.is_unknown_path()
    {
        return Err(failure);
    }

    let access = session.sqs_access()?;
    let client = Client::new(access.endpoint.as_ref().clone(), access.credentials);
    let client = client.and_then(|client| match access.token_source {
        Some(TokenSource::Fixed(token)) => client.with_session_token(token.as_str()),
        Some(TokenSource::Role(role)) => Ok(client.with_web_identity(role.identity().clone())),
        None => Ok(client),
    });
    Ok((client.map_err(cannot_work)?, queues))
}

/// Resolves a queue argument to a queue name. Retries on `IDPCommunicationError`, because a server that has just
/// started may not have fetched the token issuer's keys yet.
fn look_up(session: &mut Session, queue: &str, may_create: bool) -> Result<String, Failure> {
    let is_name = queue.parse::<QueueName>().is_ok();
    if is_name && may_create {
        return Ok(queue.to_owned());
    }

    loop {
        match session.own_queue(queue) {
            Err(failure) if failure.code() == "IDPCommunicationError" => {
                // For a plain name, leave the retry to the worker: its first claim also checks the name, and it serves
                // health probes while it waits.
                if is_name {
                    return Ok(queue.to_owned());
                }
                // No sleep is needed, because the client requests a role's credentials at most once a second.
                complain(format!("warning: {} (retrying)", failure.cause));
            }
            found => return found,
        }
    }
}

async fn work(
    client: Client,
    queues: &[String],
    arguments: &Arguments,
    as_json: bool,
) -> Result<(), Failure> {
    let (unusable, mut failure) = watch::channel(None);
    let stopping_file = StoppingFile::new()?;
    let program = Program {
        words: arguments.command.clone(),
        keeps_output: arguments.output,
        exit_codes: arguments.exit_codes,
        stopping_file: stopping_file.path().to_owned(),
        unusable,
    };

    let mut worker = worker(client, queues, arguments).observe(move |event| show(event, as_json));

    for kind in arguments.kind.iter().collect::<BTreeSet<_>>() {
        worker = worker.handle(kind, 0..=u32::MAX, handler(program.clone(), arguments));
    }
    if arguments.kind.is_empty() {
        worker = worker.handle_any(handler(program, arguments));
    }
    worker.check().map_err(wrong_options)?;

    let signal = stop_signal().map_err(cannot_start)?;
    let stop = async {
        tokio::select! {
            () = signal => if !as_json {
                complain(format!("stopping; running jobs have {} s to finish", arguments.grace));
            },
            _ = failure.changed() => {}
        }
        stopping_file.create();
    };

    worker.run_until(stop).await.map_err(cannot_work)?;
    failure.borrow().clone().map_or(Ok(()), Err)
}

fn worker(client: Client, queues: &[String], arguments: &Arguments) -> Worker {
    let mut worker = Worker::new(client, &queues[0])
        .concurrency(arguments.concurrency.into())
        .grace(Duration::from_secs(arguments.grace));

    for queue in &queues[1..] {
        worker = worker.add_queue(queue);
    }
    for (queue, weight) in &arguments.weight {
        worker = worker.weight(queue_name(queue), *weight);
    }
    if let Some(lease) = arguments.lease {
        worker = worker.lease(lease);
    }
    if let Some(name) = &arguments.name {
        worker = worker.name(name);
    }
    if arguments.until_empty {
        worker = worker.until_empty();
    }
    if arguments.create_queues {
        worker = worker.create_queues();
    }
    if let Some(address) = &arguments.health {
        worker = worker.health(address);
    }
    worker
}

fn handler(program: Program, arguments: &Arguments) -> Handler {
    let mut handler = Handler::of_text(async move |job, steps| program.run(&job, &steps).await);
    if let Some(seconds) = arguments.attempts.timeout {
        handler = handler.timeout(Duration::from_secs(seconds));
    }
    if let Some(backoff) = arguments.attempts.backoff() {
        handler = handler.backoff(backoff);
    }
    if let Some(attempts) = arguments.max_attempts {
        handler = handler.max_attempts(attempts);
    }
    handler
}

/// Prints a worker event to standard error, because standard output belongs to the command.
fn show(event: Event<'_>, as_json: bool) {
    match event {
        Event::Reached(..) => {}
        Event::Finished(job, outcome) if as_json => complain(json!({
            "schema": "holdfast.jobs.work/v1",
            "queue": job.queue(),
            "id": job.id(),
            "attempt": job.attempt(),
            "outcome": outcome.name(),
            "code": outcome.code(),
        })),
        Event::Finished(job, outcome) => {
            let code = outcome
                .code()
                .map(|code| format!(" ({code})"))
                .unwrap_or_default();
            complain(format!(
                "{} attempt {}: {}{code}",
                job.id(),
                job.attempt(),
                outcome.name()
            ));
        }
        Event::Unavailable(error) => complain(format!("warning: {error} (retrying)")),
        Event::Notice(notice) if as_json => {
            complain(json!({ "schema": "holdfast.jobs.work_notice/v1", "notice": notice.to_string() }))
        }
        Event::Notice(notice) => complain(notice),
        _ => {}
    }
}

fn wrong_options(error: impl ToString) -> Failure {
    let hint = "see `holdfast jobs work --help`";
    Failure::new(Kind::Usage, "cannot use these options", error.to_string(), hint)
}

fn cannot_start(error: io::Error) -> Failure {
    let hint = "check the limits of this shell: ulimit -a";
    Failure::new(Kind::Failed, "cannot start", error.to_string(), hint)
}

fn cannot_work(error: Error) -> Failure {
    let what = "cannot claim jobs";
    let Error::Refused(refusal) = error else {
        let text = error.to_string();
        let (cause, hint) = advised(&text, "try again");
        return Failure::new(Kind::Failed, what, cause, hint);
    };

    let kind = match refusal.code.as_str() {
        "not_found" => Kind::NotFound,
        "access_denied" => Kind::Auth,
        // An error code that begins with a capital letter can only come from STS, so authentication failed.
        code if code.starts_with(char::is_uppercase) => Kind::Auth,
        _ => Kind::Failed,
    };
    Failure::new(kind, what, refusal.to_string(), refusal.hint)
}
