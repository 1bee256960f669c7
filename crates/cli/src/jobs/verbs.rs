//! The verbs of `holdfast jobs` that make a call or two and print the answer.

use std::str::FromStr;

use clap::{Args, Subcommand};
use client::{Action, Method};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::fields::{Content, JobFields, given, random_id};
use super::limits::{self, Limits};
use super::printed::{self, STATES};
use super::wait::until_succeeded;
use crate::connection::operator::{items, part, text, with_schema};
use crate::connection::session::{Session, account_of, confirm, name_of};
use crate::display::output::{complain, counted};
use crate::display::time::{moment, seconds};
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::split_job;
use crate::transfer::rate;

/// Most jobs that the server lists in one answer.
const PAGE: usize = 100;

#[derive(Debug, Subcommand)]
pub(super) enum Verb {
    /// Submits a job. Submitting it again changes nothing.
    Submit(Box<Submit>),
    /// Lists the jobs of a queue, sorted by id.
    List(List),
    /// Shows a job.
    Show {
        #[command(flatten)]
        job: OneJob,
        /// Also shows the payload, and the type and stack trace of the last error. They are kept until the job ends.
        #[arg(long)]
        payload: bool,
        /// Also shows the output of a job that has succeeded.
        #[arg(long)]
        output: bool,
    },
    /// Waits until a job ends or is quarantined, and prints its output. Exits with 1 unless it has succeeded.
    Wait {
        #[command(flatten)]
        job: OneJob,
        /// Gives up after this time, with exit code 5 [default: never].
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        timeout: Option<u64>,
    },
    /// Makes a delayed job, or one that waits for a retry, due now.
    Run(OneJob),
    /// Shows what happened to a job, event by event.
    Timeline(OneJob),
    /// Cancels a job. The worker of a running job is asked to stop.
    Cancel {
        #[command(flatten)]
        job: OneJob,
        /// Cancels a running job at once, and revokes its lease.
        #[arg(long)]
        force: bool,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Discards a job, and deletes its payload.
    Discard {
        #[command(flatten)]
        job: OneJob,
        /// Reason, for the timeline [default: discarded].
        #[arg(long)]
        code: Option<String>,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Groups the quarantined jobs of a queue by error code, and shows the latest replay.
    Quarantine {
        /// The queue that the jobs were submitted to.
        queue: String,
    },
    /// Runs quarantined jobs again: one job, or all matching jobs of a queue.
    Replay(Replay),
    /// Shows or changes how many jobs of a queue may run at once, and how fast.
    Limits(Limits),
}

#[derive(Debug, Args)]
pub(super) struct OneJob {
    /// Queue and job id, such as exports/export-42.
    #[arg(value_name = "QUEUE/ID")]
    name: JobName,
}

#[derive(Debug, Clone)]
struct JobName {
    queue: String,
    id: String,
}

#[derive(Debug, Args)]
pub(super) struct Submit {
    /// Queue and job id, such as exports/export-42. Without an id, the job gets a random one.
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
    /// Waits for the job as `jobs wait` does, optionally for at most this time.
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    wait: Option<Option<u64>>,
}

#[derive(Debug, Args)]
pub(super) struct List {
    /// The queue.
    queue: String,
    /// Only jobs in this state.
    #[arg(long, value_parser = STATES)]
    state: Option<String>,
    /// Only jobs of this kind.
    #[arg(long)]
    kind: Option<String>,
    /// Only jobs whose last error has this code.
    #[arg(long)]
    code: Option<String>,
    /// Only jobs with this payload version.
    #[arg(long, value_name = "N")]
    payload_version: Option<u32>,
    /// Only jobs whose id starts with this text.
    #[arg(long)]
    prefix: Option<String>,
    /// Starts after this job id.
    #[arg(long, value_name = "ID")]
    after: Option<String>,
    /// Maximum number of jobs.
    #[arg(long, value_name = "N", default_value = "100")]
    limit: std::num::NonZeroUsize,
}

#[derive(Debug, Args)]
pub(super) struct Replay {
    /// One job, or a queue for all of its quarantined jobs.
    #[arg(value_name = "QUEUE[/ID]")]
    name: String,
    /// For one job, the version of its new payload; for a queue, only jobs with this version.
    #[arg(long, value_name = "N")]
    payload_version: Option<u32>,
    /// Only jobs with this error code.
    #[arg(long)]
    code: Option<String>,
    /// Only jobs of this kind.
    #[arg(long)]
    kind: Option<String>,
    /// Replays N jobs first and waits until they end; stops if one is quarantined again.
    #[arg(long, value_name = "N")]
    canary: Option<u64>,
    /// Maximum rate [default: as fast as the server can].
    #[arg(long, value_name = "N/s", value_parser = rate)]
    rate: Option<u64>,
    /// Maximum number of jobs.
    #[arg(long, value_name = "N")]
    max: Option<u64>,
    /// Cancels the replay that is running.
    #[arg(long, conflicts_with_all = ["code", "kind", "canary", "rate", "max", "payload_version"])]
    stop: bool,
    #[command(flatten)]
    content: Content,
    /// Skips the confirmation.
    #[arg(long)]
    yes: bool,
}

/// The name of a document's schema, the document, and how to print it for people.
type Output = (&'static str, Value, fn(&Value) -> String);

impl Verb {
    /// Runs the verb, and returns what it prints.
    pub(super) fn perform(&self, session: &mut Session, as_json: bool) -> Result<String, Failure> {
        let (schema, mut document, print) = self.call(session, as_json)?;
        if let Some(tenant) = session.tenant() {
            document["tenant"] = tenant.into();
        }
        Ok(if as_json {
            with_schema(schema, document)
        } else {
            print(&document)
        })
    }

    fn call(&self, session: &mut Session, as_json: bool) -> Result<Output, Failure> {
        let output: Output = match self {
            Self::Submit(submit) => submit.perform(session, as_json)?,
            Self::Limits(arguments) => ("jobs.limits", arguments.call(session)?, limits::printed),
            Self::List(list) => ("jobs.list", list.call(session)?, printed::list),
            Self::Show { job, payload, output } => (
                "jobs.show",
                job.name.show(session, *payload, *output)?,
                printed::job,
            ),
            Self::Wait { job, timeout } => (
                "jobs.wait",
                job.name.wait(session, *timeout, as_json)?,
                printed::ended,
            ),
            Self::Run(job) => ("jobs.run", job.name.run(session)?, printed::state),
            Self::Timeline(job) => (
                "jobs.timeline",
                job.name.call(session, Method::Get, "")?,
                printed::timeline,
            ),
            Self::Cancel { job, force, yes } => (
                "jobs.cancel",
                job.name.end(session, "cancel", json!({ "force": force }), *yes)?,
                printed::cancelled,
            ),
            Self::Discard { job, code, yes } => (
                "jobs.discard",
                job.name.end(session, "discard", json!({ "code": code }), *yes)?,
                printed::state,
            ),
            Self::Quarantine { queue } => (
                "jobs.quarantine",
                quarantine(session, queue)?,
                printed::quarantine,
            ),
            Self::Replay(replay) => match replay.name.parse() {
                Ok(job) => ("jobs.replay", replay.one(session, &job)?, printed::state),
                Err(_) => ("jobs.bulk_replay", replay.all(session)?, printed::replay),
            },
        };
        Ok(output)
    }
}

impl FromStr for JobName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (queue, id) = split_job(text).ok_or("must be a queue and a job id, such as exports/export-42")?;
        Ok(Self {
            queue: queue.to_owned(),
            id: id.to_owned(),
        })
    }
}

impl JobName {
    fn call(&self, session: &mut Session, method: Method, rest: &str) -> Result<Value, Failure> {
        let queue = session.own_queue(&self.queue)?;
        session.rest(
            method,
            &format!("/jobs/{}/{}{rest}", part(&queue), part(&self.id)),
        )
    }

    fn show(&self, session: &mut Session, payload: bool, output: bool) -> Result<Value, Failure> {
        let wanted = json!({ "output": output.then_some(true), "payload": payload.then_some(true) });
        self.call(session, Method::Get, &query(&wanted))
    }

    fn wait(&self, session: &mut Session, limit: Option<u64>, as_json: bool) -> Result<Value, Failure> {
        let queue = session.own_queue(&self.queue)?;
        until_succeeded(session, (&queue, &self.id), limit, as_json)
    }

    fn run(&self, session: &mut Session) -> Result<Value, Failure> {
        if dry_run::is_dry_run() {
            // The server would look for the job only in the write.
            self.call(session, Method::Get, "")?;
        }
        self.call(session, Method::Post(json!({})), "/run")
    }

    /// Cancels or discards the job, after asking.
    fn end(&self, session: &mut Session, verb: &str, input: Value, yes: bool) -> Result<Value, Failure> {
        let state = text(&self.call(session, Method::Get, "")?, "state");
        confirm(
            &format!(
                "This will {verb} the {state} job {} and delete its payload",
                self.id
            ),
            yes,
        )?;
        self.call(session, Method::Post(given(input)), &format!("/{verb}"))
    }
}

impl Submit {
    fn perform(&self, session: &mut Session, as_json: bool) -> Result<Output, Failure> {
        let mut input = self.fields.input()?;
        input["run_at"] = self.run_at.map(|time| time.to_string()).into();
        input["delay_seconds"] = self.delay.into();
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
        let job = name.call(session, Method::Put(given(input)), "");
        let job = job.map_err(|mut failure| {
            if is_random && failure.kind == Kind::Unavailable {
                let JobName { queue, id } = &name;
                failure.hint += &format!("; then submit it as {queue}/{id}, so that it is not added twice");
            }
            failure
        })?;
        let id = text(&job, "id");
        if id != name.id && job["state"] == "quarantined" && !as_json {
            complain(format!(
                "warning: nothing will run until {id} is replayed or discarded; with --unique-until failed, a quarantined job frees its key"
            ));
        }
        let output: Output = match self.wait {
            Some(limit) => {
                let job = until_succeeded(session, (&text(&job, "queue"), &id), limit, as_json)?;
                ("jobs.submit", job, printed::ended)
            }
            None if id == name.id => ("jobs.submit", job, printed::submitted),
            None => ("jobs.submit", job, printed::holds_key),
        };
        Ok(output)
    }
}

impl List {
    fn call(&self, session: &mut Session) -> Result<Value, Failure> {
        let queue = session.own_queue(&self.queue)?;
        let mut search = json!({
            "state": self.state,
            "kind": self.kind,
            "code": self.code,
            "payload_version": self.payload_version,
            "prefix": self.prefix,
            "after": self.after,
        });
        let mut jobs = Vec::new();
        loop {
            search["max"] = PAGE.min(self.limit.get() - jobs.len()).into();
            let mut page = session.rest(Method::Get, &format!("/jobs/{}{}", part(&queue), query(&search)))?;
            jobs.extend(items(&page, "jobs").cloned());
            if page["next"].is_null() || jobs.len() >= self.limit.get() {
                page["jobs"] = jobs.into();
                return Ok(page);
            }
            search["after"] = page["next"].take();
        }
    }
}

impl Replay {
    fn one(&self, session: &mut Session, job: &JobName) -> Result<Value, Failure> {
        if self.stop
            || self.code.is_some()
            || self.kind.is_some()
            || self.canary.or(self.rate).or(self.max).is_some()
        {
            let cause = "--code, --kind, --canary, --rate, --max and --stop apply to a whole queue";
            return Err(Failure::new(
                Kind::Usage,
                "cannot replay the job",
                cause,
                "leave them out, or name only the queue",
            ));
        }
        let input = json!({
            "body": self.content.read()?,
            "group": self.content.group,
            "payload_version": self.payload_version,
        });
        if dry_run::is_dry_run() {
            // The server would look for the job only in the write.
            job.call(session, Method::Get, "")?;
        }
        job.call(session, Method::Post(given(input)), "/replay")
    }

    fn all(&self, session: &mut Session) -> Result<Value, Failure> {
        if self.content.read()?.is_some() || self.content.group.is_some() {
            let cause = "--payload, --body and --group apply to one job";
            return Err(Failure::new(
                Kind::Usage,
                "cannot replay the queue",
                cause,
                "name the job as QUEUE/ID",
            ));
        }
        let queue = &session.own_queue(&self.name)?;
        let method = if self.stop {
            Method::Delete
        } else {
            Method::Post(self.plan(session, queue)?)
        };
        let mut replay = session.rest(method, &format!("/quarantine/{}/replay", part(queue)))?;
        replay["queue"] = queue.as_str().into();
        Ok(replay)
    }

    /// Counts the jobs that match, asks, and returns the request.
    fn plan(&self, session: &mut Session, queue: &str) -> Result<Value, Failure> {
        let mut plan =
            json!({ "code": self.code, "kind": self.kind, "payload_version": self.payload_version });
        let found = session.rest(
            Method::Get,
            &format!("/quarantine/{}{}", part(queue), query(&plan)),
        )?;
        let count = found["count"]
            .as_u64()
            .unwrap_or(0)
            .min(self.max.unwrap_or(u64::MAX));
        (plan["canary"], plan["rate"], plan["max"]) = (self.canary.into(), self.rate.into(), self.max.into());
        let (plan, what) = (
            given(plan),
            format!("replay {} of {queue}", counted(count, "quarantined job")),
        );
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
            session.rehearse_rest(
                &Method::Post(plan.clone()),
                &format!("/quarantine/{}/replay", part(queue)),
            )?;
        }
        dry_run::stop_before(|| {
            (
                what.clone(),
                json!({ "queue": queue, "jobs": count, "input": plan }),
            )
        })?;
        let url = session.queue_url(queue)?;
        confirm(
            &format!("This will {what} in account {}", account_of(&url)),
            self.yes,
        )?;
        Ok(plan)
    }
}

fn quarantine(session: &mut Session, given: &str) -> Result<Value, Failure> {
    let queue = &*session.own_queue(given)?;
    let url = session.queue_url(queue)?;
    let path = format!("/quarantine/{}", part(queue));
    let mut quarantine = session.rest(Method::Get, &path)?;
    quarantine["queue"] = queue.into();
    if quarantine["count"] == 0 {
        // Only for a hint, so a key that may not ask is no failure.
        let sources = session.call(
            "",
            Action::ListDeadLetterSourceQueues,
            &json!({ "QueueUrl": url }),
        );
        quarantine["dead_letter_queue_of"] = sources.unwrap_or_default()["queueUrls"][0]
            .as_str()
            .map(name_of)
            .into();
    }
    quarantine["replay"] = match session.rest(Method::Get, &format!("{path}/replay")) {
        Err(failure) if failure.kind == Kind::NotFound => Value::Null,
        replay => replay?,
    };
    Ok(quarantine)
}

/// Returns the fields that are not null as a query string.
fn query(fields: &Value) -> String {
    let given = fields
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(_, value)| !value.is_null());
    let separators = std::iter::once('?').chain(std::iter::repeat('&'));
    given
        .zip(separators)
        .map(|((name, _), separator)| format!("{separator}{name}={}", part(&text(fields, name))))
        .collect()
}
