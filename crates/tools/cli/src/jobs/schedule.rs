//! `holdfast schedule`: manages the schedules that submit jobs at set times.

use std::process::ExitCode;

use admin_model::route::Nothing;
use admin_model::schedules::{EditSchedule, OverdueRun, ScheduleEdit, SchedulePath};
use clap::{ArgGroup, ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use rest_model::routes::{
    self, DeleteSchedule, PauseSchedule, PutSchedule, ResumeSchedule, RunSchedule, Schedule, ShowJob,
    ShowSchedule,
};
use rest_model::schedule::{RunInput, ScheduleQuery};
use rest_model::submission::ScheduleInput;
use rest_model::timeline::JobQuery;
use serde_json::json;
use serde_json::value::RawValue;

use super::all_schedules::{self, next_cell, next_runs, overdue_note, overdue_reason};
use super::fields::{JobFields, merge, random_id};
use super::filter::operator_options;
use super::name::JobName;
use super::printed::{Output, backoff, cell, labelled, labelled_once, submitted, user_json};
use crate::connection::operator::Operator;
use crate::connection::request::{Answer, JobsRoute, documents, read_rows, without_nulls};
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
const RESETS: [(&str, &[&str]); 9] = [
    ("kind", &["kind"]),
    ("payload", &["body"]),
    ("group", &["group"]),
    ("max-attempts", &["max_attempts"]),
    ("timeout", &["timeout_seconds"]),
    ("backoff", &["backoff"]),
    ("expires", &["expires_seconds"]),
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
        let (schema, schedule, print): (_, _, fn(&Answer<Schedule>) -> String) = match self {
            Self::Set(set) => ("schedule.set", set.call(session)?, details),
            Self::Show { schedule, payload } => ("schedule.show", schedule.show(session, *payload)?, details),
            Self::Pause(schedule) => (
                "schedule.pause",
                schedule.call::<PauseSchedule>(session, &Nothing {}, &Nothing {})?,
                status,
            ),
            Self::Resume(schedule) => (
                "schedule.resume",
                schedule.call::<ResumeSchedule>(session, &Nothing {}, &Nothing {})?,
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
        let query = ScheduleQuery {
            payload: with_payload,
        };
        let mut schedule = self.call::<ShowSchedule>(session, &query, &Nothing {})?;
        if let Some(last) = &schedule.reply.last {
            let path = JobName::new(&schedule.reply.queue, &last.job_id).path();
            let state = match session.rest_fetch::<ShowJob>(&path, &JobQuery::default()) {
                Err(failure) if failure.kind == Kind::NotFound => None,
                job => Some(job?.reply.job.state),
            };
            merge(&mut schedule.document, json!({ "last": { "state": state } }));
        }

        Ok(schedule)
    }

    fn run(&self, session: &mut Session, id: Option<String>) -> Result<Output, Failure> {
        let random = || random_id().map(|id| format!("{}-{id}", self.name.1));
        let input = RunInput {
            id: Some(id.map_or_else(random, Ok)?),
        };
        let job = self.call::<RunSchedule>(session, &Nothing {}, &input)?;
        Ok(Output::from_response("schedule.run", job, submitted))
    }

    fn delete(&self, session: &mut Session, yes: bool) -> Result<Output, Failure> {
        let found = self.call::<ShowSchedule>(session, &ScheduleQuery::default(), &Nothing {})?;
        let name = full_name(&found.queue, &found.name);
        confirm(&format!("This will delete the schedule {name}"), yes)?;

        self.call::<DeleteSchedule>(session, &Nothing {}, &Nothing {})?;
        let document = json!({ "queue": found.queue, "name": found.name });
        Ok(Output::new(
            "schedule.delete",
            format!("deleted {name}\n"),
            document,
        ))
    }

    fn call<R: JobsRoute<Path = routes::SchedulePath>>(
        &self,
        session: &mut Session,
        query: &R::Query,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        let path = routes::SchedulePath {
            queue: session.own_queue(&self.name.0)?,
            name: self.name.1.clone(),
        };
        let answer = session.rest_send::<R>(&path, query, body);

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
        input.paused = self.paused.then_some(true);
        self.schedule.call::<PutSchedule>(session, &Nothing {}, &input)
    }
}

impl Edit {
    fn call(&self, common: &SessionOptions) -> Result<Output, Failure> {
        let refuse = |cause: String, hint: &str| {
            Failure::new(Kind::Usage, "the schedule was not changed", cause, hint)
        };

        let input = self.settings.input()?;
        let mut changes: ScheduleEdit =
            serde_json::from_value(without_nulls(json!(input))).expect("the settings are an object");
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
    /// Returns the schedule that the options describe.
    fn input(&self) -> Result<ScheduleInput<'static, u64>, Failure> {
        Ok(ScheduleInput {
            cron: self.cron.as_deref().map(Into::into),
            every_seconds: self.every,
            timezone: self.timezone.as_deref().map(Into::into),
            missed: self.missed.as_deref().map(Into::into),
            overlap: self.overlap.as_deref().map(Into::into),
            ..ScheduleInput::from_job(self.job.submission()?)
        })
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
            cell(schedule.settings.kind.as_ref()),
            next_cell(
                &ticks(schedule),
                schedule.settings.paused,
                overdue(schedule).as_ref(),
            ),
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
        .filter_map(|schedule| Some(overdue_note(queue, &schedule.name, &overdue(schedule)?)))
        .collect();

    let header = ["NAME", "TIMES", "KIND", "NEXT", "LAST", "SKIPPED"];
    let table = Table::new(header, &rows)
        .optional(&["KIND", "LAST", "SKIPPED"])
        .text();
    format!("{table}{notes}")
}

fn details(schedule: &Answer<Schedule>) -> String {
    let last = schedule.last.as_ref();
    let settings = &schedule.settings;
    let options = &settings.options;
    let metadata = (!settings.metadata.is_empty()).then(|| json!(settings.metadata));

    let mut lines = vec![
        ("name", schedule.name.to_string()),
        ("queue", schedule.queue.to_string()),
        ("times", times(schedule)),
        ("missed", settings.missed.to_string()),
        ("overlap", settings.overlap.to_string()),
        ("kind", or_dash(settings.kind.as_ref())),
        ("max attempts", or_dash(settings.max_attempts)),
        ("group", or_dash(settings.group.as_ref())),
        ("timeout seconds", or_dash(options.timeout_seconds)),
        ("backoff", or_dash(options.backoff.as_ref().map(backoff))),
        ("expires seconds", or_dash(options.expires_seconds)),
        ("unique key", or_dash(options.unique_key.as_ref())),
        ("unique until", or_dash(options.unique_until.as_ref())),
        ("metadata", or_dash(metadata)),
        ("payload", user_json(&schedule.document, "payload")),
        ("body", user_json(&schedule.document, "body")),
        ("skipped", schedule.skipped.to_string()),
        ("last job", or_dash(last.map(|last| &last.job_id))),
        (
            "last result",
            or_dash(schedule.document["last"]["state"].as_str()),
        ),
        ("overdue", or_dash(overdue(schedule).as_ref().map(overdue_reason))),
    ];

    lines.extend(labelled_once(
        "next",
        next_runs(&ticks(schedule), settings.paused),
    ));
    labelled(&lines)
}

fn status(schedule: &Answer<Schedule>) -> String {
    let name = full_name(&schedule.queue, &schedule.name);
    if schedule.settings.paused {
        return format!("{name} is paused\n");
    }
    format!(
        "{name} is resumed; next: {}\n",
        next_runs(&ticks(schedule), false)[0]
    )
}

fn ticks(schedule: &Schedule) -> Vec<String> {
    schedule.next.iter().map(ToString::to_string).collect()
}

/// Returns the overdue tick in the form of the admin API, whose lists are printed by the same functions.
fn overdue(schedule: &Schedule) -> Option<OverdueRun> {
    schedule.overdue.as_ref().map(|tick| OverdueRun {
        at: tick.at.map(|at| at.to_string()),
        cause: tick.cause.clone(),
    })
}

fn full_name(queue: &str, name: &str) -> String {
    blank(&format!("{queue}/{name}"))
}

fn times(schedule: &Schedule) -> String {
    blank(&all_schedules::times(
        schedule.settings.cron.as_deref(),
        schedule.settings.every_seconds,
        &schedule.settings.timezone,
    ))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
