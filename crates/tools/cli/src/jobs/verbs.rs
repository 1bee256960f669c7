//! The subcommands of `holdfast jobs` that make a few requests and print the response.

use std::str::FromStr;

use admin_model::jobs::BulkJobAction;
use clap::{Args, Subcommand};
use client::Action;
use jiff::Timestamp;
use rest_model::job::{CancelInput, DiscardInput};
use rest_model::replay::{BulkReplayInput, Groups, QuarantineQuery, ReplayInput, ReplayedJob};
use rest_model::route::Nothing;
use rest_model::routes::{
    CancelJob, DiscardJob, Job, JobPath, JobWithTimeline, QueuePath, ReplayJob, RunJob, ShowJob,
    ShowQuarantine, ShowReplay, StartReplay, StopReplay, SubmitJob,
};
use rest_model::submission::Submission;
use rest_model::time::Time;
use rest_model::timeline::JobQuery;
use serde::Deserialize;
use serde_json::{Value, json};

use super::bulk::{Targets, usage};
use super::fields::{Content, JobFields, merge, random_id, saturated};
use super::limits::Limits;
use super::list::{self, List};
use super::name::{HasName, JobName};
use super::parts;
use super::printed::{self, Output, tenant_option};
use super::sending::{NewMessage, NewSignal};
use super::wait::until_succeeded;
use crate::connection::request::{Answer, JobsRoute, Request, without_nulls};
use crate::connection::session::{Session, SessionOptions, account_of, confirm, name_of};
use crate::display::output::{complain, counted};
use crate::display::shell::quote;
use crate::display::time::{moment, seconds};
use crate::invocation::dry_run;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::split_job;

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Submits a job. Submitting the same ID again has no effect, and fails if that job is cancelled, discarded or quarantined.
    #[command(after_help = "\
Examples:
  holdfast jobs submit exports/export-42 --kind export --payload '{\"report\":\"sales\"}'
  holdfast jobs submit exports --kind export --timeout 10m --wait
  holdfast jobs submit search --unique-key doc-7 --unique-until started --replace --delay 30s")]
    Submit(Box<Submit>),
    /// Lists or searches the jobs of one queue or of all.
    #[command(after_help = "\
Examples:
  holdfast jobs list exports
  holdfast jobs list --state quarantined --code ConnectionError")]
    List(List),
    /// Shows a job, its last error, and the steps and children of a workflow.
    #[command(after_help = "Examples:\n  holdfast jobs show exports/export-42 --payload")]
    Show {
        #[command(flatten)]
        job: OneJob,
        /// Also shows the payload, the metadata, the stack trace and the errors of earlier attempts. They are kept until the job ends. Also shows the unread messages of a workflow, which stay after its end.
        #[arg(long)]
        payload: bool,
        /// Also shows the output of a job that has succeeded.
        #[arg(long)]
        output: bool,
        /// Lists all steps, children, signals and timers, not only the first 20.
        #[arg(long)]
        parts: bool,
    },
    /// Waits until a job ends or is quarantined, and prints its output as plain JSON. Exits with 1 unless it has succeeded.
    Wait {
        #[command(flatten)]
        job: OneJob,
        /// Gives up after this time, with exit code 5 [default: never].
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        timeout: Option<u64>,
    },
    /// Sends a signal to a workflow. It is kept until the job waits for it.
    ///
    /// Sending the same value again has no effect. Another value, a signal after the wait has timed out, and a signal for a job that
    /// has ended are refused with exit code 5.
    Signal {
        #[command(flatten)]
        job: OneJob,
        #[command(flatten)]
        signal: NewSignal,
    },
    /// Sends a message to the inbox of a workflow, which receives each message once and in order.
    ///
    /// A message for a full inbox or for a job that has ended, and another value under a known ID, are rejected with exit code 5.
    #[command(
        after_help = "Examples:\n  holdfast jobs send orders/order-7 top-up --output 10 --id payment-81"
    )]
    Send {
        #[command(flatten)]
        job: OneJob,
        #[command(flatten)]
        message: NewMessage,
    },
    /// Runs delayed jobs and pending retries now. The wait of a workflow ends as timed out.
    #[command(after_help = "Examples:\n  holdfast jobs run exports --state waiting --code ConnectionError")]
    Run(Targets),
    /// Shows the events of a job.
    #[command(after_help = "Examples:\n  holdfast jobs timeline exports/export-42")]
    Timeline(OneJob),
    /// Cancels jobs. The worker of a running job is asked to stop, and a workflow runs its undos first.
    Cancel {
        #[command(flatten)]
        targets: Targets,
        /// Cancels one job immediately: revokes its lease, and skips its undos.
        #[arg(long)]
        force: bool,
    },
    /// Discards one job, or many quarantined jobs, and deletes their payloads. Their undos do not run.
    ///
    /// With one job, --code sets the reason in its timeline [default: discarded].
    Discard(Targets),
    /// Groups quarantined jobs by error code. For one queue, also shows the latest replay.
    #[command(after_help = "Examples:\n  holdfast jobs quarantine\n  holdfast jobs quarantine exports")]
    Quarantine {
        /// The queue that the jobs were submitted to [default: all queues].
        queue: Option<String>,
    },
    /// Retries quarantined jobs: by ID, by filter, or all of a queue.
    ///
    /// With one job, --payload or --body replaces its input, and --payload-version and --group set the version and the group of the new
    /// input instead of filtering. Another input drops a workflow's steps, signals and children, so its steps run again under new idempotency keys, unless you pass --keep-steps.
    ///
    /// A replay by filter, of a whole queue or with --children skips children whose parent no longer wants them.
    #[command(after_help = "\
Examples:
  holdfast jobs replay exports/export-42
  holdfast jobs replay exports --code max_attempts --canary 10 --rate 50/s")]
    Replay(Box<Replay>),
    /// Shows or changes the concurrency and rate limits of a queue, and how long it keeps quarantined jobs. Also lists the groups that are held back or at their rate.
    Limits(Limits),
}

#[derive(Debug, Args)]
pub(super) struct OneJob {
    /// Queue and job ID, such as exports/export-42.
    #[arg(value_name = "QUEUE/ID")]
    name: JobName,
}

#[derive(Debug, Args)]
pub(super) struct Submit {
    /// Queue and job ID, such as exports/export-42. Without an ID, the job gets a random one.
    #[arg(value_name = "QUEUE[/ID]")]
    name: String,
    #[command(flatten)]
    fields: JobFields,
    /// Start time, such as 2030-01-02T08:00:00Z.
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "delay")]
    run_at: Option<Timestamp>,
    /// Time to wait before the start, such as 30s or 2h.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    delay: Option<u64>,
    /// Gives the queued holder of --unique-key this payload, start time and options; needs --unique-until started.
    #[arg(long, requires = "unique_until")]
    replace: bool,
    /// Waits for the job as `jobs wait` does, optionally for at most this time.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    wait: Option<Option<u64>>,
}

#[derive(Debug, Args)]
pub(super) struct Replay {
    #[command(flatten)]
    targets: Targets,
    /// Replays N jobs first and waits until they end; stops if one is quarantined again.
    #[arg(long, value_name = "N")]
    canary: Option<u64>,
    /// Maximum number of jobs.
    #[arg(long, value_name = "N")]
    max: Option<u64>,
    /// Stops the running replay of the queue.
    #[arg(long, conflicts_with_all = ["code", "kind", "group", "canary", "rate", "max", "payload_version"])]
    stop: bool,
    /// Drops the recorded steps and signals of one workflow and cancels its open children, so that it starts over.
    #[arg(long)]
    fresh: bool,
    /// Keeps the steps, signals, children and idempotency keys of one workflow, which a new input would drop.
    #[arg(long, conflicts_with_all = ["fresh", "children"])]
    keep_steps: bool,
    /// Runs one workflow again from a step whose failure is recorded, and repeats the steps and sleeps after it. With a new input, it needs --keep-steps.
    #[arg(long, value_name = "STEP", conflicts_with_all = ["fresh", "children", "accept_path", "stop"])]
    from_step: Option<String>,
    /// Replays the quarantined children of one workflow, then the job itself if it is quarantined.
    #[arg(long, conflicts_with_all = ["fresh", "payload", "body", "group", "payload_version"])]
    children: bool,
    /// Lets the next run of each workflow depart from its recorded path. A step that a deploy has renamed runs again.
    #[arg(long, conflicts_with_all = ["fresh", "payload", "body", "stop"])]
    accept_path: bool,
    #[command(flatten)]
    content: Content,
}

/// The output of ListDeadLetterSourceQueues.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SourceQueues {
    queue_urls: Vec<String>,
}

impl Verb {
    /// Runs the command and returns its output.
    pub(super) fn perform(&self, session: &mut Session, common: &SessionOptions) -> Result<String, Failure> {
        Ok(self.call(session, common)?.render(session, common.json))
    }

    fn call(&self, session: &mut Session, common: &SessionOptions) -> Result<Output, Failure> {
        match self {
            Self::Submit(submit) => submit.perform(session, common.json),
            Self::Limits(limits) => limits.call(session),
            Self::List(list) => list.call(session, common),
            Self::Show {
                job,
                payload,
                output,
                parts,
            } => {
                let query = JobQuery {
                    payload: *payload,
                    output: *output,
                    ..JobQuery::default()
                };
                let job = job.name.show(session, &query)?;
                parts::show(session, job, *parts, *payload)
            }
            Self::Signal { job, signal } => signal.send(session, &job.name),
            Self::Send { job, message } => message.send(session, &job.name),
            Self::Wait { job, timeout } => {
                let job = job.name.wait(session, *timeout, common.json)?;
                Ok(Output::new("jobs.wait", printed::ended(&job), job.document))
            }
            Self::Run(targets) => match JobName::only(targets, &[])? {
                Some(job) => Ok(Output::from_response(
                    "jobs.run",
                    job.run(session)?,
                    printed::state,
                )),
                None => targets.perform(BulkJobAction::Run, session, common),
            },
            Self::Timeline(job) => {
                let job = job.name.show(session, &JobQuery::default())?;
                Ok(Output::from_response("jobs.timeline", job, printed::timeline))
            }
            Self::Cancel { targets, force } => match JobName::only(targets, &[])? {
                Some(job) => {
                    job.confirm_end(session, "cancel", !*force, targets.yes)?;
                    let job = job.send::<CancelJob>(session, &CancelInput { force: *force })?;
                    let text = if *force {
                        printed::with_skipped_undos(&job)
                    } else {
                        printed::cancelled(&job, &tenant_option(session))
                    };
                    Ok(Output::new("jobs.cancel", text, job.document))
                }
                None if *force => Err(usage("--force applies to one job", "name it as QUEUE/ID")),
                None => targets.perform(BulkJobAction::Cancel, session, common),
            },
            Self::Discard(targets) => match JobName::only(targets, &["--code"])? {
                Some(job) => {
                    job.confirm_end(session, "discard", false, targets.yes)?;
                    let code = targets.filter.code.clone().map(Into::into);
                    let job = job.send::<DiscardJob>(session, &DiscardInput { code })?;
                    Ok(Output::from_response(
                        "jobs.discard",
                        job,
                        printed::with_skipped_undos,
                    ))
                }
                None => targets.perform(BulkJobAction::Discard, session, common),
            },
            Self::Quarantine { queue: Some(queue) } => quarantine(session, queue),
            Self::Quarantine { queue: None } => list::quarantine(session, common),
            Self::Replay(replay) => replay.call(session, common),
        }
    }
}

impl FromStr for JobName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (queue, id) = split_job(text).ok_or("must be a queue and a job id, such as exports/export-42")?;
        Ok(Self::new(queue, id))
    }
}

impl JobName {
    fn only(targets: &Targets, own_options: &[&str]) -> Result<Option<Self>, Failure> {
        Ok(targets.one(own_options)?.and_then(|name| name.parse().ok()))
    }

    fn send<R>(&self, session: &mut Session, body: &R::Body) -> Result<Answer<R::Reply>, Failure>
    where
        R: JobsRoute<Path = JobPath, Query = Nothing>,
    {
        let path = Self::new(&session.own_queue(&self.queue)?, &self.id).path();
        session.rest_send::<R>(&path, &Nothing {}, body)
    }

    fn show(&self, session: &mut Session, query: &JobQuery) -> Result<Answer<JobWithTimeline>, Failure> {
        let path = Self::new(&session.own_queue(&self.queue)?, &self.id).path();
        session.rest_fetch::<ShowJob>(&path, query)
    }

    fn wait(
        &self,
        session: &mut Session,
        limit: Option<u64>,
        as_json: bool,
    ) -> Result<Answer<JobWithTimeline>, Failure> {
        let name = Self::new(&session.own_queue(&self.queue)?, &self.id);
        until_succeeded(session, &name, limit, as_json)
    }

    fn run(&self, session: &mut Session) -> Result<Answer<Job>, Failure> {
        if dry_run::is_dry_run() {
            // The server's dry run stops before the write that would detect a missing job, so fetch the job here.
            self.show(session, &JobQuery::default())?;
        }
        self.send::<RunJob>(session, &Nothing {})
    }

    /// Prompts for confirmation before the job is cancelled or discarded.
    fn confirm_end(
        &self,
        session: &mut Session,
        verb: &str,
        runs_undos: bool,
        yes: bool,
    ) -> Result<(), Failure> {
        let job = self.show(session, &JobQuery::default())?;
        let undos = match (printed::due_undos(&job), runs_undos) {
            (None, _) => String::new(),
            (Some(undos), true) => format!(" after {undos},"),
            (Some(undos), false) => format!(" without {undos},"),
        };
        confirm(
            &format!(
                "This will {verb} the {} job {}{undos} and delete its payload",
                job.state, self.id
            ),
            yes,
        )
    }
}

impl Submit {
    fn perform(&self, session: &mut Session, as_json: bool) -> Result<Output, Failure> {
        let input = Submission {
            run_at: self.run_at.map(|time| time.to_string().into()),
            delay_seconds: self.delay,
            replace: self.replace.then_some(true),
            ..self.fields.submission()?
        };

        let (name, is_random) = match self.name.parse::<JobName>() {
            Ok(name) => (name, false),
            Err(_) => (
                JobName {
                    queue: self.name.clone(),
                    id: random_id()?,
                },
                true,
            ),
        };

        let job = name.send::<SubmitJob>(session, &input);
        let job = job.map_err(|mut failure| {
            if is_random && failure.kind == Kind::Unavailable {
                let JobName { queue, id } = &name;
                failure.hint += &format!("; then submit it as {queue}/{id}, so that it is not added twice");
            }
            failure
        })?;

        let id = &job.id;
        if *id == name.id && job.repetitions > 0 {
            require_effective(&job, &tenant_option(session))?;
        }
        if *id != name.id && job.state == "quarantined" {
            mark_incomplete();
            if !as_json {
                complain(format!(
                    "warning: nothing will run until {id} is replayed or discarded; it keeps its key in quarantine because of --unique-until ended"
                ));
            }
        }

        Ok(match self.wait {
            Some(limit) => {
                let job = until_succeeded(session, &job.name(), limit, as_json)?;
                Output::new("jobs.submit", printed::ended(&job), job.document)
            }
            None if *id == name.id => Output::from_response("jobs.submit", job, printed::submitted),
            None if self.replace => Output::from_response("jobs.submit", job, printed::replaced),
            None => Output::from_response("jobs.submit", job, printed::holds_key),
        })
    }
}

/// Fails if a submission repeats the id of a job that will not run. `tenant` is the `--tenant` option for the hint.
fn require_effective(job: &Job, tenant: &str) -> Result<(), Failure> {
    let name = job.name().to_string();
    let state = job.next_state.as_ref().unwrap_or(&job.state);
    let (code, hint) = match &**state {
        "cancelled" | "discarded" => (
            "job_ended",
            "use another ID; to supersede a delayed job, submit with --unique-key KEY --unique-until started --replace"
                .to_owned(),
        ),
        "quarantined" => (
            "job_quarantined",
            format!("replay it: holdfast jobs replay {}{tenant}", quote(&name)),
        ),
        _ => return Ok(()),
    };

    let cause = format!("{name} is {state}, and its ID stays taken ({code})");
    Err(Failure::new(Kind::Precondition, "nothing was submitted", cause, hint).with_code(code, None))
}

impl Replay {
    fn call(&self, session: &mut Session, common: &SessionOptions) -> Result<Output, Failure> {
        let Targets {
            names, all, filter, ..
        } = &self.targets;
        let job = JobName::only(&self.targets, &["--payload-version", "--group"])?;

        if job.is_none() && self.content.is_given() {
            return Err(usage(
                "--payload and --body apply to one job",
                "name the job as QUEUE/ID",
            ));
        }
        if self.keep_steps && !self.content.is_given() {
            return Err(usage(
                "--keep-steps needs --payload or --body",
                "leave it out: a replay with the same input keeps the steps anyway",
            ));
        }
        if job.is_none() && (self.fresh || self.children || self.from_step.is_some()) {
            return Err(usage(
                "--from-step, --fresh and --children apply to one job",
                "name the job as QUEUE/ID",
            ));
        }

        match (job, &names[..]) {
            // Prefer the single-queue replay, which needs only an access key and continues after a server restart.
            (None, [queue]) if !all && filter.state.is_none() && !filter.needs_operator() => {
                self.all(session, queue)
            }
            _ if self.stop || self.canary.or(self.max).is_some() => Err(usage(
                "--canary, --max and --stop apply to a whole queue",
                "name only the queue, without --all, --state, --waiting-for or a text search",
            )),
            (Some(job), _) if self.children => {
                let job = job.show(session, &JobQuery::default())?;
                parts::replay_children(session, &job, self.accept_path, common.json)
            }
            (Some(job), _) => Ok(Output::from_response(
                "jobs.replay",
                self.one(session, &job)?,
                parts::with_dropped,
            )),
            (None, _) => {
                let mut request = self.targets.request(BulkJobAction::Replay);
                request.accept_path = self.accept_path.then_some(true);
                self.targets.perform_request(request, session, common)
            }
        }
    }

    fn one(&self, session: &mut Session, job: &JobName) -> Result<Answer<ReplayedJob<'static>>, Failure> {
        let input = ReplayInput {
            body: self.content.read()?.map(Into::into),
            group: self.targets.filter.group.clone().map(Into::into),
            payload_version: self.targets.filter.payload_version,
            fresh: self.fresh.then_some(true),
            keep_steps: self.keep_steps.then_some(true),
            from_step: self.from_step.clone(),
            accept_path: self.accept_path.then_some(true),
            ..ReplayInput::default()
        };

        if dry_run::is_dry_run() {
            // The server's dry run stops before the write that would detect a missing job, so fetch the job here.
            job.show(session, &JobQuery::default())?;
        }
        job.send::<ReplayJob>(session, &input)
    }

    fn all(&self, session: &mut Session, given: &str) -> Result<Output, Failure> {
        let queue = &session.own_queue(given)?;
        let path = QueuePath::new(queue);
        let mut replay = if self.stop {
            session.rest_fetch::<StopReplay>(&path, &Nothing {})?
        } else {
            let plan = self.plan(session, queue)?;
            session.rest_send::<StartReplay>(&path, &Nothing {}, &plan)?
        };

        merge(&mut replay.document, json!({ "queue": queue }));
        let text = printed::replay(queue, &tenant_option(session), &replay);
        Ok(Output::new("jobs.bulk_replay", text, replay.document))
    }

    /// Counts the matching jobs, prompts for confirmation, and returns the body of the replay request.
    fn plan(&self, session: &mut Session, queue: &str) -> Result<BulkReplayInput, Failure> {
        let filter = &self.targets.filter;
        let query = QuarantineQuery {
            code: filter.code.clone(),
            kind: filter.kind.clone(),
            group: filter.group.clone(),
            payload_version: filter.payload_version,
        };
        let path = QueuePath::new(queue);
        let found = session.rest_fetch::<ShowQuarantine>(&path, &query)?.reply;
        let count = found.count.min(self.max.unwrap_or(u64::MAX));

        // Jobs that are quarantined during the prompt are not replayed: the server replays the oldest jobs first, and
        // at most `count` of them.
        let plan = BulkReplayInput {
            code: query.code,
            kind: query.kind,
            group: query.group,
            payload_version: query.payload_version,
            rate: self.targets.rate.map(saturated),
            canary: self.canary,
            accept_path: self.accept_path.then_some(true),
            max: Some(count),
            until: last_quarantined(&found).map(|time| time.to_string()),
        };
        let what = format!("replay {} of {queue}", counted(count, "quarantined job"));

        if count == 0 {
            let cause = format!("no quarantined job of {queue} matches");
            return Err(Failure::new(
                Kind::NotFound,
                "there is nothing to replay",
                cause,
                "list the error codes with `holdfast jobs quarantine`",
            ));
        }

        if dry_run::is_dry_run() {
            let request = Request::for_jobs::<StartReplay>(&path, &Nothing {}, &plan);
            session.rehearse_rest(&request.method, &request.target)?;
        }
        dry_run::stop_before(|| {
            (
                what.clone(),
                json!({ "queue": queue, "jobs": count, "input": without_nulls(json!(plan)) }),
            )
        })?;

        let url = session.queue_url(queue)?;
        confirm(
            &format!("This will {what} in account {}", account_of(&url)),
            self.targets.yes,
        )?;
        Ok(plan)
    }
}

/// Returns the latest quarantine time in `found`, for use as the replay's `until` limit. Returns `None` if the listed
/// groups do not include all of the `found.count` jobs.
fn last_quarantined(found: &Groups<'_>) -> Option<Time> {
    let covered: u64 = found.groups.iter().map(|group| group.count).sum();
    let last = found.groups.iter().map(|group| group.last).max();
    if found.count == covered { last } else { None }
}

fn quarantine(session: &mut Session, given: &str) -> Result<Output, Failure> {
    let queue = &*session.own_queue(given)?;
    let url = session.queue_url(queue)?;
    let path = QueuePath::new(queue);
    let Answer { reply, mut document } =
        session.rest_fetch::<ShowQuarantine>(&path, &QuarantineQuery::default())?;

    let mut source = None;
    if reply.count == 0 {
        // The source queue is only needed for a hint, so errors such as a missing permission are ignored.
        let input = json!({ "QueueUrl": url });
        let sources = session.call_as::<SourceQueues>("", Action::ListDeadLetterSourceQueues, &input);
        source = sources
            .ok()
            .and_then(|sources| Some(name_of(sources.queue_urls.first()?).to_owned()));
        merge(&mut document, json!({ "dead_letter_queue_of": source }));
    }

    let (latest, replay) = match session.rest_fetch::<ShowReplay>(&path, &Nothing {}) {
        Ok(replay) => (Some(replay.reply), replay.document),
        Err(failure) if failure.kind == Kind::NotFound => (None, Value::Null),
        Err(failure) => return Err(failure),
    };
    merge(&mut document, json!({ "queue": queue, "replay": replay }));

    let tenant = tenant_option(session);
    let text = printed::quarantine(queue, &tenant, &reply, source.as_deref(), latest.as_ref());
    Ok(Output::new("jobs.quarantine", text, document))
}
