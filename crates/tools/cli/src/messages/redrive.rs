//! `holdfast redrive`: moves the messages of a dead-letter queue to their source queues or to another queue.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Action;
use serde::Serialize;
use serde_json::json;

use crate::connection::member::{Member, read_object};
use crate::connection::operator::OperatorOptions;
use crate::connection::session::{Session, SessionOptions, confirm};
use crate::connection::sqs::QueueAttributes;
use crate::display::output::text_or_json;
use crate::display::output::{counted, or_dash, print, print_part};
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::hints::with_account;
use crate::invocation::queue_arg::queue_name;
use crate::messages::chosen::{self, Choice, Disposal};
use crate::transfer::dead_letters::leftovers::of_other_subscribers;
use crate::transfer::dead_letters::move_task::{
    StartInput, Task, completed, explain, has_failed, tasks_of, watch,
};
use crate::transfer::dead_letters::sharing::{Sharing, misrouted};
use crate::transfer::rate;

const AFTER_HELP: &str = "\
The server moves the messages, so a redrive continues after this command has ended, even if it is interrupted during --wait.
Each message returns to its source queue or its subscriber. A message that cannot return stays, and the redrive fails after it has moved
all others. If --to names one of the subscribers that share the dead-letter queue, the messages of the others stay. If it names one
of the queues that share it, --from is required.

Examples:
  holdfast redrive start orders-dlq
  holdfast redrive start orders-dlq --to orders-new --rate 50/s --yes --wait
  holdfast redrive start orders-dlq --from returns
  holdfast redrive list orders-dlq

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 some messages stayed, 4 no such queue or redrive, 5 not possible in the current
state or not confirmed, 6 key not accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Starts moving all messages, or those of one source, out of a dead-letter queue.
    #[command(after_help = "\
Examples:
  holdfast redrive start orders-dlq
  holdfast redrive start orders-dlq --to orders-new --rate 50/s --yes --wait")]
    Start {
        /// The dead-letter queue.
        queue: String,
        /// Only messages that were dead-lettered from this queue; needs the operator token.
        #[arg(long, value_name = "QUEUE")]
        from: Option<String>,
        /// Destination queue [default: each message's source queue].
        #[arg(long, value_name = "QUEUE")]
        to: Option<String>,
        /// Rate limit, 1/s to 500/s [default: unlimited].
        #[arg(long, value_name = "N/s", value_parser = rate)]
        rate: Option<u64>,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
        /// Shows progress until the redrive ends; fails if it did not complete.
        #[arg(long)]
        wait: bool,
    },
    /// Lists recent redrives of a dead-letter queue.
    List {
        /// The dead-letter queue.
        queue: String,
    },
    /// Stops a running redrive. Messages already moved stay moved.
    Cancel {
        /// The dead-letter queue.
        queue: String,
    },
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    common: SessionOptions,
}

/// JSON output of `redrive start`.
#[derive(Serialize)]
struct StartReport<'a> {
    schema: &'static str,
    queue: &'a str,
    task: &'a Member,
    #[serde(skip_serializing_if = "Option::is_none")]
    moved: Option<u64>,
}

/// Returns the definition of the `redrive` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("redrive"))
        .about("Moves messages out of a dead-letter queue")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.common.json;
    let by_sqs = || perform(Session::open(&arguments.common)?, &arguments.verb, as_json);
    match start_from_source(&arguments).unwrap_or_else(by_sqs) {
        Ok(text) => print(text),
        Err(failure) => failure.report(as_json),
    }
}

/// Runs `redrive start --from` through the admin API, because an SQS redrive cannot filter by source queue. Returns
/// `None` for any other arguments.
fn start_from_source(Arguments { verb, common }: &Arguments) -> Option<Result<String, Failure>> {
    let Verb::Start {
        queue,
        from: from @ Some(_),
        to,
        rate,
        yes,
        wait,
    } = verb
    else {
        return None;
    };

    let choice = Choice {
        queue: queue.clone(),
        from: from.clone(),
        rate: *rate,
        wait: *wait,
        yes: *yes,
        ..Choice::default()
    };
    let access = OperatorOptions {
        target: common.target.clone(),
        token: None,
        json: common.json,
    };

    let disposal = Disposal::Move(to.as_deref());
    Some(chosen::dispose_and_report(
        &choice,
        disposal,
        &common.account,
        &access,
    ))
}

fn perform(mut session: Session, verb: &Verb, as_json: bool) -> Result<String, Failure> {
    match verb {
        Verb::Start {
            queue,
            to,
            rate,
            yes,
            wait,
            ..
        } => {
            let source = attributes(&mut session, queue)?;
            let arn = source.queue_arn.as_deref();
            let destination = to.as_deref().map(|to| attributes(&mut session, to)).transpose()?;
            let input = StartInput {
                source_arn: arn,
                destination_arn: destination.map(|destination| destination.queue_arn),
                max_number_of_messages_per_second: *rate,
            };

            let others = other_subscribers(&mut session, queue, to.as_deref())?;
            let given = queue;
            let queue = queue_name(queue);
            let messages = counted(or_dash(source.visible), "message");
            let to = to.as_deref().map_or("their original queues", queue_name);
            let question = format!("This will move about {messages} from {queue} to {to}");
            confirm(&question, *yes)?;

            let what = format!("cannot move the messages of {queue}");
            let started: Task =
                read_object(session.call(&what, Action::StartMessageMoveTask, &json!(input))?);

            let mut report = StartReport {
                schema: "holdfast.redrive.start/v1",
                queue,
                task: &started.task_handle,
                moved: None,
            };
            let mut text = with_account(&format!(
                "moving messages out of {queue}; see `holdfast redrive list {queue}`\n"
            ));

            if *wait {
                let task = watch(&mut session, queue, arn, &started.task_handle, as_json, None)?;
                let moved = completed(&mut session, given, &task)?;
                report.moved = Some(moved);
                text = format!("moved {} out of {queue}\n", counted(moved, "message"));

                let left = task.to_move.as_u64().unwrap_or_default().saturating_sub(moved);
                if let (Some(others), 1..) = (others, left) {
                    print_part(text_or_json(as_json, &json!(report), text));
                    return Err(of_other_subscribers(queue, Some(left), &others));
                }
            }

            Ok(text_or_json(as_json, &json!(report), text))
        }
        Verb::List { queue } => list(&mut session, queue, as_json),
        Verb::Cancel { queue } => cancel(&mut session, queue, as_json),
    }
}

/// Returns the other subscribers whose messages a redrive to `to` passes over. Fails if `to` would get the dead letters
/// of others instead.
fn other_subscribers(
    session: &mut Session,
    queue: &str,
    to: Option<&str>,
) -> Result<Option<String>, Failure> {
    let Some(to) = to.map(queue_name) else {
        return Ok(None);
    };

    let url = session.queue_url(queue)?;
    match Sharing::find(session, &url, to)? {
        Sharing::Subscribers(others) => Ok(Some(others)),
        Sharing::Queues(others) | Sharing::FormerQueues(others) => {
            Err(misrouted(queue_name(queue), to, &others))
        }
        Sharing::Unshared | Sharing::Unlisted | Sharing::Unknown { .. } => Ok(None),
    }
}

fn cancel(session: &mut Session, queue: &str, as_json: bool) -> Result<String, Failure> {
    let tasks: Vec<Task> = tasks(session, queue)?.into_objects();
    let queue = queue_name(queue);
    let Some(running) = tasks.iter().find(|task| task.task_handle.is_string()) else {
        return Err(Failure::new(
            Kind::NotFound,
            format!("no redrive of {queue} is running"),
            "there is nothing to cancel",
            format!("list recent redrives: holdfast redrive list {queue}"),
        ));
    };

    let input = json!({ "TaskHandle": running.task_handle });
    let what = format!("cannot cancel the redrive of {queue}");
    let cancelled: Task = read_object(session.call(&what, Action::CancelMessageMoveTask, &input)?);

    let moved = &*cancelled.moved;
    let document = json!({ "schema": "holdfast.redrive.cancel/v1", "queue": queue, "moved": moved });
    Ok(text_or_json(
        as_json,
        &document,
        format!("cancelled; {} already moved\n", counted(moved, "message")),
    ))
}

fn list(session: &mut Session, queue: &str, as_json: bool) -> Result<String, Failure> {
    let tasks = tasks(session, queue)?.into_items();
    let given = queue;
    let queue = queue_name(queue);
    let row = |task: Task| {
        let to = task
            .destination_arn
            .as_str()
            .and_then(|arn| arn.rsplit(':').next());
        [
            task.status.to_string(),
            task.moved.to_string(),
            task.to_move.to_string(),
            to.unwrap_or("original queues").to_owned(),
            task.failure_reason.to_string(),
        ]
    };

    let rows: Vec<_> = tasks.iter().cloned().map(read_object).map(row).collect();
    let mut text = table(["STATUS", "MOVED", "OF", "TO", "FAILURE"], &rows);

    let newest: Option<Task> = tasks.first().cloned().map(read_object);
    if let Some(task) = newest.filter(has_failed)
        && !as_json
        && let (Some(left), remedy) = explain(session, given, &task)
    {
        text += &with_account(&format!("{left}\n{remedy}\n"));
    }

    let document = json!({ "schema": "holdfast.redrive.list/v1", "queue": queue, "tasks": tasks });
    Ok(text_or_json(as_json, &document, text))
}

/// Fetches the ARN of a queue and its number of visible messages.
fn attributes(session: &mut Session, queue: &str) -> Result<QueueAttributes, Failure> {
    let url = session.queue_url(queue)?;
    let what = format!("cannot read the attributes of queue {queue}");
    session.queue_attributes(&what, &url, &["QueueArn", "ApproximateNumberOfMessages"])
}

fn tasks(session: &mut Session, queue: &str) -> Result<Member, Failure> {
    let arn = attributes(session, queue)?.queue_arn;
    tasks_of(session, queue, arn.as_deref())
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
