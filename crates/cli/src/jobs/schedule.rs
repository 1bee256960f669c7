//! `holdfast schedule`: manages the schedules that submit jobs at set times.

use std::process::ExitCode;

use clap::{ArgGroup, ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Method;
use serde_json::{Value, json};

use crate::connection::operator::{Operator, OperatorOptions, items, part, with_schema};
use crate::connection::session::{Common, Session, confirm};
use crate::display::output::complain;
use crate::display::table::Table;
use crate::display::time::{exact, seconds};
use crate::invocation::failure::{Failure, Kind, finish};
use crate::invocation::queue_arg::{QueueArg, split_job};
use crate::jobs::all_schedules;
use crate::jobs::fields::{JobFields, given, random_id};
use crate::jobs::printed::{backoff, labelled, state, text};

const AFTER_HELP: &str = "\
Each run of a schedule submits one job, even across a failover. The job's ID is NAME-TIME, in UTC.

Examples:
  holdfast schedule set exports/nightly --cron '30 2 * * *' --timezone Europe/Berlin --kind export
  holdfast schedule set exports/sync --every 5m --overlap skip --kind sync
  holdfast schedule list
  holdfast schedule edit exports/nightly --cron '0 4 * * *'
  holdfast schedule show exports/nightly
  holdfast schedule run exports/nightly

Exit codes: 0 done, 1 failed, 2 invalid argument, 4 no such queue or schedule, 5 not confirmed, 6 key not accepted, 7 the
server is unavailable or throttling.";

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Creates or replaces a schedule. Setting the same one again changes nothing.
    #[command(visible_alias = "create")]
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
    /// Whether to run while the previous job is unfinished [default: allow].
    #[arg(long, value_parser = ["allow", "skip"])]
    overlap: Option<String>,
    #[command(flatten)]
    job: JobFields,
}

/// The name of a document's schema, the document, and how to print it for people.
type Output = (&'static str, Value, fn(&Value) -> String);

/// Returns the command with its verbs.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("schedule"))
        .about("Manages schedules for recurring jobs")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Arguments { verb, common } =
        Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let printed = Session::open(&common).and_then(|mut session| {
        let (schema, mut document, print) = verb.perform(&mut session, &common)?;
        if let Some(tenant) = session.tenant() {
            document["tenant"] = tenant.into();
        }
        Ok(match common.json {
            true => with_schema(schema, document),
            false => {
                items(&document, "schedules").chain([&document]).for_each(warn);
                print(&document)
            }
        })
    });
    finish(printed, common.json)
}

impl Verb {
    fn perform(&self, session: &mut Session, common: &Common) -> Result<Output, Failure> {
        let options = OperatorOptions {
            target: common.target.clone(),
            token: None,
            json: common.json,
        };
        let post = || Method::Post(json!({}));
        let output: Output = match self {
            Self::Set(set) => ("schedule.set", set.call(session)?, details),
            Self::Edit(edit) => ("schedule.edit", edit.call(common, &options)?, |edited| {
                format!("updated {}; next: {}\n", name(edited), next(edited)[0])
            }),
            Self::List { queue: Some(queue) } => ("schedule.list", all(session, queue)?, list),
            Self::List { queue: None } => (
                "schedule.list",
                all_schedules::fetch(session, &options)?,
                all_schedules::table,
            ),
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
            Self::Run { schedule, id } => {
                let random = || random_id().map(|id| format!("{}-{id}", schedule.name.1));
                let input = json!({ "id": id.clone().map_or_else(random, Ok)? });
                (
                    "schedule.run",
                    schedule.call(session, Method::Post(input), "/run")?,
                    state,
                )
            }
            Self::Delete { schedule, yes } => {
                let found = schedule.call(session, Method::Get, "")?;
                confirm(&format!("This will delete the schedule {}", name(&found)), *yes)?;
                schedule.call(session, Method::Delete, "")?;
                let document = json!({ "queue": found["queue"], "name": found["name"] });
                ("schedule.delete", document, |deleted| {
                    format!("deleted {}\n", name(deleted))
                })
            }
        };
        Ok(output)
    }
}

impl OneSchedule {
    /// Returns the schedule, with the state of its last job unless that is forgotten.
    fn show(&self, session: &mut Session, with_payload: bool) -> Result<Value, Failure> {
        let query = if with_payload { "?payload=true" } else { "" };
        let mut schedule = self.call(session, Method::Get, query)?;
        if let Some(id) = schedule["last"]["job_id"].as_str() {
            let path = format!("/jobs/{}/{}", part(&text(&schedule, "queue")), part(id));
            schedule["last"]["state"] = match session.rest(Method::Get, &path) {
                Err(failure) if failure.kind == Kind::NotFound => Value::Null,
                job => job?["state"].take(),
            };
        }
        Ok(schedule)
    }

    fn call(&self, session: &mut Session, method: Method, rest: &str) -> Result<Value, Failure> {
        let (queue, name) = (session.own_queue(&self.name.0)?, &self.name.1);
        let answer = session.rest(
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
    fn call(&self, session: &mut Session) -> Result<Value, Failure> {
        let mut input = self.settings.input()?;
        input["paused"] = self.paused.then_some(true).into();
        self.schedule.call(session, Method::Put(given(input)), "")
    }
}

impl Edit {
    fn call(&self, common: &Common, options: &OperatorOptions) -> Result<Value, Failure> {
        let refuse = |cause: String, hint: &str| {
            Failure::new(Kind::Usage, "the schedule was not changed", cause, hint)
        };
        let mut changes = given(self.settings.input()?);
        for (setting, fields) in RESETS {
            if !self.unset.iter().any(|unset| unset == setting) {
                continue;
            }
            for &field in fields {
                if !changes[field].is_null() {
                    return Err(refuse(
                        format!("{setting} is both set and unset"),
                        "remove one of the two options",
                    ));
                }
                changes[field] = Value::Null;
            }
        }
        if changes.as_object().is_some_and(serde_json::Map::is_empty) {
            return Err(refuse(
                "there is nothing to change".to_owned(),
                "pass a setting, such as --cron or --payload",
            ));
        }
        let (queue, name) = &self.schedule.name;
        let account = common.account.of(queue, options)?;
        let path = format!(
            "/schedules/{account}/{}/{}",
            part(QueueArg::parse(queue)?.name),
            part(name)
        );
        Operator::open(options)?.call(Method::Patch(changes), &path)
    }
}

impl Settings {
    /// Returns the fields of a request. Those that were not given are null.
    fn input(&self) -> Result<Value, Failure> {
        let mut input = self.job.input()?;
        input["cron"] = self.cron.as_deref().into();
        input["every_seconds"] = self.every.into();
        input["timezone"] = self.timezone.as_deref().into();
        input["missed"] = self.missed.as_deref().into();
        input["overlap"] = self.overlap.as_deref().into();
        Ok(input)
    }
}

fn queue_and_name(text: &str) -> Result<(String, String), &'static str> {
    let named = split_job(text).filter(|(_, name)| !name.is_empty());
    let (queue, name) = named.ok_or("must be a queue and a name, such as exports/nightly")?;
    Ok((queue.to_owned(), name.to_owned()))
}

fn all(session: &mut Session, given: &str) -> Result<Value, Failure> {
    let queue = session.own_queue(given)?;
    Ok(json!({ "queue": queue, "schedules": all_schedules::of_queue(session, &queue)? }))
}

fn warn(schedule: &Value) {
    if let Some(warning) = schedule.get("warning") {
        complain(format!(
            "warning: {}: {}",
            name(schedule),
            text(warning, "message")
        ));
    }
}

fn list(page: &Value) -> String {
    let row = |schedule: &Value| {
        [
            text(schedule, "name"),
            times(schedule),
            text(schedule, "kind"),
            next(schedule).swap_remove(0),
            text(&schedule["last"], "at"),
            text(schedule, "skipped"),
        ]
    };
    let rows: Vec<_> = items(page, "schedules").map(row).collect();
    if rows.is_empty() {
        return format!("{} has no schedules\n", text(page, "queue"));
    }
    let header = ["NAME", "TIMES", "KIND", "NEXT", "LAST", "SKIPPED"];
    Table::new(header, &rows)
        .optional(&["KIND", "LAST", "SKIPPED"])
        .text()
}

fn details(schedule: &Value) -> String {
    let field = |name| (name, text(schedule, name));
    let mut lines = vec![field("name"), field("queue"), ("times", times(schedule))];
    lines.extend(
        [
            "missed",
            "overlap",
            "kind",
            "max_attempts",
            "group",
            "timeout_seconds",
        ]
        .map(field),
    );
    lines.push(("backoff", backoff(schedule)));
    lines.extend(
        [
            "unique_key",
            "unique_until",
            "metadata",
            "payload",
            "body",
            "skipped",
        ]
        .map(field),
    );
    lines.push(("last_job", text(&schedule["last"], "job_id")));
    lines.push(("last_result", text(&schedule["last"], "state")));
    lines.retain(|(name, value)| *name != "metadata" || value != "{}");
    let labels = std::iter::once("next").chain(std::iter::repeat(""));
    lines.extend(labels.zip(next(schedule)));
    labelled(&lines)
}

fn status(schedule: &Value) -> String {
    match schedule["paused"] == true {
        true => format!("{} is paused\n", name(schedule)),
        false => format!("{} is resumed; next: {}\n", name(schedule), next(schedule)[0]),
    }
}

fn name(schedule: &Value) -> String {
    format!("{}/{}", text(schedule, "queue"), text(schedule, "name"))
}

fn times(schedule: &Value) -> String {
    match schedule["cron"].is_null() {
        true => format!("every {}", exact(schedule["every_seconds"].as_u64().unwrap_or(0))),
        false => format!("{} ({})", text(schedule, "cron"), text(schedule, "timezone")),
    }
}

/// Returns the next times, or one word that says why there are none.
fn next(schedule: &Value) -> Vec<String> {
    let times = items(schedule, "next").filter_map(Value::as_str);
    let times: Vec<_> = times.map(str::to_owned).collect();
    match times.is_empty() {
        true if schedule["paused"] == true => vec!["paused".to_owned()],
        true => vec!["never".to_owned()],
        false => times,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
