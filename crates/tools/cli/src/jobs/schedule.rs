//! `holdfast schedule`: manages the schedules that submit jobs at set times.

use std::process::ExitCode;

use admin_model::route::Nothing;
use admin_model::schedules::{EditSchedule, ScheduleEdit, SchedulePath};
use clap::{ArgGroup, ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::all_schedules::{self, next_cell, next_runs, overdue_note, overdue_reason};
use super::answers::{Job, JobName, Schedule, documents, read_rows};
use super::fields::{JobFields, given, merge, random_id};
use super::filter::operator_options;
use super::printed::{Output, backoff, cell, labelled, labelled_once, state, user_json};
use crate::connection::operator::{Operator, part};
use crate::connection::request::Answer;
use crate::connection::session::{Session, SessionOptions, confirm};
use crate::display::output::{complain, or_dash};
use crate::display::table::Table;
use crate::display::terminal::blank;
use crate::display::time::seconds;
use crate::invocation::failure::{Failure, Kind, finish};
use crate::invocation::queue_arg::{QueueArg, split_job};

const AFTER_HELP: &str = "\
Each run of a schedule submits one job, even across a failover. The job's ID is NAME-TIME, in UTC.

Examples:
  holdfast schedule set exports/nightly --cron '30 2 * * *' --timezone Europe/Berlin --kind export
  holdfast schedule set exports/sync --every 5m --overlap skip --kind sync
  holdfast schedule list
  holdfast schedule edit exports/nightly --cron '0 4 * * *'
  holdfast schedule show exports/nightly
  holdfast schedule run exports/nightly

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 a partition is left out, 4 no such queue or schedule, 5 not confirmed,
6 key not accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    common: SessionOptions,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Creates or replaces a schedule. Setting the same one again changes nothing.
    #[command(visible_alias = "create")]
    #[command(after_help = "\
Examples:
  holdfast schedule set exports/nightly --cron '30 2 * * *' --timezone Europe/Berlin --kind export
  holdfast schedule set exports/sync --every 5m --overlap skip --kind sync")]
    Set(Box<Set>),
    /// Changes the given settings of a schedule and keeps the others. Needs the operator token.
    ///
    /// The defaults below apply only after --unset. Metadata and backoff are each replaced as a whole.
    Edit(Box<Edit>),
    /// Lists schedules.
    List {
        /// Only this queue [default: all queues that the operator token or the access key can see].
        queue: Option<String>,
    },
    /// Shows a schedule with its last result and its next five runs.
    Show {
        #[command(flatten)]
        schedule: OneSchedule,
        /// Also shows the payload.
        #[arg(long)]
        payload: bool,
    },
    /// Stops a schedule from submitting jobs.
    Pause(OneSchedule),
    /// Resumes a paused schedule, starting with its next run.
    Resume(OneSchedule),
    /// Submits the schedule's job now, as an extra run.
    Run {
        #[command(flatten)]
        schedule: OneSchedule,
        /// Job ID, which makes the command safe to retry [default: random].
        #[arg(long)]
        id: Option<String>,
    },
    /// Deletes a schedule. Jobs that it already submitted are kept.
    Delete {
        #[command(flatten)]
        schedule: OneSchedule,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
struct OneSchedule {
    /// Queue and name, such as exports/nightly.
    #[arg(value_name = "QUEUE/NAME", value_parser = queue_and_name)]
    name: (String, String),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("times").required(true))]
struct Set {
    #[command(flatten)]
    schedule: OneSchedule,
    #[command(flatten)]
    settings: Settings,
    /// Creates the schedule paused.
    #[arg(long)]
    paused: bool,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("times"))]
struct Edit {
    #[command(flatten)]
    schedule: OneSchedule,
    #[command(flatten)]
    settings: Settings,
    /// Resets a setting to its default; can be repeated.
    #[arg(long, value_name = "SETTING", value_parser = RESETS.map(|(setting, _)| setting))]
    unset: Vec<String>,
}

/// The values of `--unset`, each with the fields that it resets.
const RESETS: [(&str, &[&str]); 8] = [
    ("kind", &["kind"]),
    ("payload", &["body"]),
    ("group", &["group"]),
    ("max-attempts", &["max_attempts"]),
    ("timeout", &["timeout_seconds"]),
    ("backoff", &["backoff"]),
    ("unique-key", &["unique_key", "unique_until"]),
    ("metadata", &["metadata"]),
];

#[derive(Debug, Args)]
struct Settings {
    /// Cron expression: five fields, or a name such as @daily.
    #[arg(long, value_name = "EXPRESSION", group = "times")]
    cron: Option<String>,
    /// Fixed interval, such as 30s or 2h.
    #[arg(long, value_name = "DURATION", value_parser = seconds, group = "times")]
    every: Option<u64>,
    /// Time zone of the cron expression, such as Europe/Berlin [default: UTC].
    #[arg(long, value_name = "ZONE")]
    timezone: Option<String>,
    /// Which runs to make up after downtime [default: latest].
    #[arg(long, value_parser = ["latest", "all", "none"])]
    missed: Option<String>,
    /// Whether to run while any job of the schedule is unfinished [default: allow].
    #[arg(long, value_parser = ["allow", "skip"])]
    overlap: Option<String>,
    #[command(flatten)]
    job: JobFields,
}

/// Returns the definition of the `schedule` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("schedule"))
        .about("Manages schedules for recurring jobs")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Arguments { verb, common } =
        Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let printed = Session::open(&common).and_then(|mut session| {
        let output = verb.perform(&mut session, &common)?;
        Ok(output.render(&session, common.json))
    });
    finish(printed, common.json)
}

impl Verb {
    fn perform(&self, session: &mut Session, common: &SessionOptions) -> Result<Output, Failure> {
        let post = || Method::Post(json!({}));
        let (schema, schedule, print): (_, _, fn(&Answer<Schedule>) -> String) = match self {
            Self::Set(set) => ("schedule.set", set.call(session)?, details),
            Self::Show { schedule, payload } => ("schedule.show", schedule.show(session, *payload)?, details),
            Self::Pause(schedule) => (
                "schedule.pause",
                schedule.call(session, post(), "/pause")?,
                status,
            ),
            Self::Resume(schedule) => (
                "schedule.resume",
                schedule.call(session, post(), "/resume")?,
                status,
            ),
            Self::Edit(edit) => return edit.call(common),
            Self::List { queue: Some(queue) } => return list(session, queue, common.json),
            Self::List { queue: None } => return list_all(session, common),
            Self::Run { schedule, id } => return schedule.run(session, id.clone()),
            Self::Delete { schedule, yes } => return schedule.delete(session, *yes),
        };

        if let Some(warning) = &schedule.warning {
            warn(&schedule.queue, &schedule.name, &warning.message, common.json);
        }
        Ok(Output::new(schema, print(&schedule), schedule.document))
    }
}

impl OneSchedule {
    /// Fetches the schedule and adds the state of its last job, if the server still has a record of that job.
    fn show(&self, session: &mut Session, with_payload: bool) -> Result<Answer<Schedule>, Failure> {
        let query = if with_payload { "?payload=true" } else { "" };
        let mut schedule = self.call::<Schedule>(session, Method::Get, query)?;
        if let Some(last) = &mut schedule.reply.last {
            let path = JobName::new(&schedule.reply.queue, &last.job_id).path();
            last.state = match session.rest_as::<Job>(Method::Get, &path) {
                Err(failure) if failure.kind == Kind::NotFound => None,
                job => Some(job?.reply.state),
            };
            merge(&mut schedule.document, json!({ "last": { "state": last.state } }));
        }

        Ok(schedule)
    }

    fn run(&self, session: &mut Session, id: Option<String>) -> Result<Output, Failure> {
        let random = || random_id().map(|id| format!("{}-{id}", self.name.1));
        let input = json!({ "id": id.map_or_else(random, Ok)? });
        let job = self.call(session, Method::Post(input), "/run")?;
        Ok(Output::from_response("schedule.run", job, state))
    }

    fn delete(&self, session: &mut Session, yes: bool) -> Result<Output, Failure> {
        let found = self.call::<Schedule>(session, Method::Get, "")?;
        let name = full_name(&found.queue, &found.name);
        confirm(&format!("This will delete the schedule {name}"), yes)?;

        self.call::<IgnoredAny>(session, Method::Delete, "")?;
        let document = json!({ "queue": found.queue, "name": found.name });
        Ok(Output::new(
            "schedule.delete",
            format!("deleted {name}\n"),
            document,
        ))
    }

    fn call<T: DeserializeOwned>(
        &self,
        session: &mut Session,
        method: Method,
        rest: &str,
    ) -> Result<Answer<T>, Failure> {
        let queue = session.own_queue(&self.name.0)?;
        let name = &self.name.1;
        let answer = session.rest_as(
            method,
            &format!("/schedules/{}/{}{rest}", part(&queue), part(name)),
        );

        answer.map_err(|failure| Failure {
            hint: failure.hint.replace(
                "the jobs: holdfast jobs list",
                "the schedules: holdfast schedule list",
            ),
            ..failure
        })
    }
}

impl Set {
    fn call(&self, session: &mut Session) -> Result<Answer<Schedule>, Failure> {
        let mut input = self.settings.input()?;
        merge(&mut input, json!({ "paused": self.paused.then_some(true) }));
        self.schedule.call(session, Method::Put(given(input)), "")
    }
}

impl Edit {
    fn call(&self, common: &SessionOptions) -> Result<Output, Failure> {
        let refuse = |cause: String, hint: &str| {
            Failure::new(Kind::Usage, "the schedule was not changed", cause, hint)
        };

        let mut changes: ScheduleEdit =
            serde_json::from_value(given(self.settings.input()?)).expect("the settings are an object");
        for (setting, fields) in RESETS {
            if !self.unset.iter().any(|unset| unset == setting) {
                continue;
            }
            for &field in fields {
                if changes
                    .0
                    .insert(field.to_owned(), RawValue::NULL.to_owned())
                    .is_some()
                {
                    return Err(refuse(
                        format!("{setting} is both set and unset"),
                        "remove one of the two options",
                    ));
                }
            }
        }

        if changes.0.is_empty() {
            return Err(refuse(
                "there is nothing to change".to_owned(),
                "pass a setting, such as --cron or --payload",
            ));
        }

        let (queue, name) = &self.schedule.name;
        let options = operator_options(common);
        let path = SchedulePath {
            tenant: common.account.owner(queue, &options)?,
            queue: QueueArg::parse(queue)?.name.to_owned(),
            name: name.clone(),
        };
        let edited = Operator::open(&options)?.send::<EditSchedule>(&path, &Nothing {}, &changes)?;

        let row = &edited.row;
        if let Some(warning) = &row.warning {
            warn(&row.queue, &row.name, &warning.message, common.json);
        }

        let next = next_runs(&row.next, row.paused);
        let text = format!(
            "updated {}; next: {}\n",
            full_name(&row.queue, &row.name),
            next[0]
        );
        Ok(Output::new("schedule.edit", text, edited.document))
    }
}

impl Settings {
    /// Returns the schedule's fields for a request body. Options that were not set are null.
    fn input(&self) -> Result<Value, Failure> {
        let mut input = self.job.input()?;
        let timing = json!({
            "cron": self.cron,
            "every_seconds": self.every,
            "timezone": self.timezone,
            "missed": self.missed,
            "overlap": self.overlap,
        });
        merge(&mut input, timing);
        Ok(input)
    }
}

fn queue_and_name(text: &str) -> Result<(String, String), &'static str> {
    let named = split_job(text).filter(|(_, name)| !name.is_empty());
    let (queue, name) = named.ok_or("must be a queue and a name, such as exports/nightly")?;
    Ok((queue.to_owned(), name.to_owned()))
}

fn list_all(session: &mut Session, common: &SessionOptions) -> Result<Output, Failure> {
    let Answer {
        reply: rows,
        document,
    } = all_schedules::fetch(session, &operator_options(common))?;

    for row in &rows {
        if let Some(warning) = &row.warning {
            warn(&row.queue, &row.name, &warning.message, common.json);
        }
    }
    Ok(Output::new("schedule.list", all_schedules::table(rows), document))
}

fn list(session: &mut Session, given: &str, as_json: bool) -> Result<Output, Failure> {
    let queue = session.own_queue(given)?;
    let schedules = read_rows::<Schedule>(crate::queues::schedules::fetch_for_queue(session, &queue)?)?;

    for schedule in &schedules {
        if let Some(warning) = &schedule.warning {
            warn(&schedule.queue, &schedule.name, &warning.message, as_json);
        }
    }

    let document = json!({ "queue": queue, "schedules": documents(&schedules) });
    Ok(Output::new("schedule.list", table(&queue, &schedules), document))
}

/// Prints a schedule's warning to standard error. With `--json`, the warning is in the document instead.
fn warn(queue: &str, name: &str, message: &str, as_json: bool) {
    if !as_json {
        complain(format!("warning: {}: {}", full_name(queue, name), blank(message)));
    }
}

fn table(queue: &str, schedules: &[Answer<Schedule>]) -> String {
    let row = |schedule: &Answer<Schedule>| {
        [
            blank(&schedule.name),
            times(schedule),
            cell(schedule.kind.as_ref()),
            next_cell(&schedule.next, schedule.paused, schedule.overdue.as_ref()),
            cell(schedule.last.as_ref().map(|last| &last.at)),
            schedule.skipped.to_string(),
        ]
    };
    let rows: Vec<_> = schedules.iter().map(row).collect();

    if rows.is_empty() {
        return format!("{queue} has no schedules\n");
    }

    let notes: String = schedules
        .iter()
        .filter_map(|schedule| Some(overdue_note(queue, &schedule.name, schedule.overdue.as_ref()?)))
        .collect();

    let header = ["NAME", "TIMES", "KIND", "NEXT", "LAST", "SKIPPED"];
    let table = Table::new(header, &rows)
        .optional(&["KIND", "LAST", "SKIPPED"])
        .text();
    format!("{table}{notes}")
}

fn details(schedule: &Answer<Schedule>) -> String {
    let last = schedule.last.as_ref();
    let metadata = schedule
        .metadata
        .as_ref()
        .filter(|metadata| **metadata != json!({}));

    let mut lines = vec![
        ("name", schedule.name.clone()),
        ("queue", schedule.queue.clone()),
        ("times", times(schedule)),
        ("missed", schedule.missed.clone()),
        ("overlap", schedule.overlap.clone()),
        ("kind", or_dash(schedule.kind.as_ref())),
        ("max attempts", or_dash(schedule.max_attempts)),
        ("group", or_dash(schedule.group.as_ref())),
        ("timeout seconds", or_dash(schedule.timeout_seconds)),
        ("backoff", or_dash(schedule.backoff.as_ref().map(backoff))),
        ("unique key", or_dash(schedule.unique_key.as_ref())),
        ("unique until", or_dash(schedule.unique_until.as_ref())),
        ("metadata", or_dash(metadata)),
        ("payload", user_json(&schedule.document, "payload")),
        ("body", or_dash(schedule.body.as_ref())),
        ("skipped", schedule.skipped.to_string()),
        ("last job", or_dash(last.map(|last| &last.job_id))),
        ("last result", or_dash(last.and_then(|last| last.state.as_ref()))),
        ("overdue", or_dash(schedule.overdue.as_ref().map(overdue_reason))),
    ];

    lines.extend(labelled_once("next", next_runs(&schedule.next, schedule.paused)));
    labelled(&lines)
}

fn status(schedule: &Answer<Schedule>) -> String {
    let name = full_name(&schedule.queue, &schedule.name);
    if schedule.paused {
        return format!("{name} is paused\n");
    }
    format!(
        "{name} is resumed; next: {}\n",
        next_runs(&schedule.next, false)[0]
    )
}

fn full_name(queue: &str, name: &str) -> String {
    blank(&format!("{queue}/{name}"))
}

fn times(schedule: &Schedule) -> String {
    blank(&all_schedules::times(
        schedule.cron.as_deref(),
        schedule.every_seconds,
        &schedule.timezone,
    ))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
