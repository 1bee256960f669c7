//! `holdfast ops`: lists, watches and cancels long-running operations.

use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Method;
use serde_json::{Value, json};

use crate::accounts::activity;
use crate::connection::operator::{EXIT_CODES, Operator, OperatorOptions, items, part, text, with_schema};
use crate::display::output::complain;
use crate::display::progress::Progress;
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};

/// How often an operation that is watched is looked at.
const WATCH: Duration = Duration::from_millis(500);

/// The kind of operation that moves an account to another partition. It counts bytes, where the others count messages or jobs.
const ACCOUNT_MOVE: &str = "account_move";

#[derive(Debug, Subcommand)]
enum OpsVerb {
    /// Lists up to 1,000 operations, newest first. Running operations take priority.
    List {
        /// Only operations of this account.
        #[arg(long, value_name = "ACCOUNT")]
        tenant: Option<String>,
    },
    /// Shows an operation.
    Show {
        /// Operation ID.
        id: String,
    },
    /// Shows progress until an operation ends; fails if it did not complete.
    Watch {
        /// Operation ID.
        id: String,
    },
    /// Cancels an operation. Finished work is not undone; a moving account stays in its old partition.
    Cancel {
        /// Operation ID.
        id: String,
    },
}

#[derive(Debug, Parser)]
struct Ops {
    #[command(subcommand)]
    verb: OpsVerb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Describes the command.
pub fn command() -> Command {
    Ops::augment_args(Command::new("ops"))
        .about("Manages long-running operations")
        .long_about(None)
        .after_help(EXIT_CODES)
}

/// Runs the command, and returns its exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Ops { verb, access } = Ops::from_arg_matches(matches).expect("the matches are those of this command");
    access.run(|operator| ops(operator, verb, access.json))
}

pub(crate) fn watch(operator: &Operator, id: &str, is_silent: bool) -> Result<Value, Failure> {
    let look = || operator.get(&format!("/operations/{}", part(id)));
    let mut operation = look()?;
    let total = operation["total"].as_u64().unwrap_or_default();
    let done = |operation: &Value| {
        ["done", "skipped"]
            .iter()
            .filter_map(|name| operation[name].as_u64())
            .sum::<u64>()
    };
    let doing = match operation["kind"].as_str() {
        Some("delete") => "deleting",
        Some("run_jobs") => "starting",
        Some("replay_jobs") => "replaying",
        Some("cancel_jobs") => "cancelling",
        Some("discard_jobs") => "discarding",
        _ => "moving",
    };
    let is_move = operation["kind"] == ACCOUNT_MOVE;
    let progress = match is_move {
        true => Progress::bytes("copying", total, is_silent),
        false => Progress::resumed(doing, done(&operation), total, is_silent),
    };
    while operation["state"] == "running" {
        // A move learns its size on the way.
        if let Some(total @ 1..) = operation["total"].as_u64() {
            progress.of(total);
        }
        progress.at(done(&operation));
        thread::sleep(WATCH);
        operation = look()?;
    }
    if operation["state"] == "completed" {
        return Ok(operation);
    }
    let cause = match operation["error"].as_str() {
        Some(error) => error.to_owned(),
        None => format!(
            "{} of {} done",
            amount(&operation, "done"),
            amount(&operation, "total")
        ),
    };
    let what = format!("operation {id} did not complete: {}", text(&operation, "state"));
    let hint = match is_move {
        true => {
            "the account stays where it was, with all its messages; once the cause is gone, start the move again"
        }
        false => "finished work is kept; run the command again for the rest",
    };
    Err(Failure::new(Kind::Failed, what, cause, hint))
}

fn progress(operation: &Value) -> String {
    let done = format!("{}/{}", amount(operation, "done"), amount(operation, "total"));
    match operation["skipped"].as_u64() {
        Some(skipped @ 1..) => format!("{done} ({skipped} skipped)"),
        Some(0) | None => done,
    }
}

fn amount(operation: &Value, name: &str) -> String {
    match operation["kind"] == ACCOUNT_MOVE {
        true => activity::bytes(text(operation, name)),
        false => text(operation, name),
    }
}

fn source(operation: &Value) -> String {
    match operation["kind"] == ACCOUNT_MOVE {
        true => format!(
            "{} in partition {}",
            text(operation, "account"),
            operation["from_partition"]
        ),
        false => text(operation, "source"),
    }
}

/// Returns the destination that was named, or else the queues that messages return to.
fn destinations(operation: &Value) -> String {
    if operation["kind"] == ACCOUNT_MOVE {
        return format!("partition {}", operation["to_partition"]);
    }
    let names = Vec::from_iter(items(operation, "destinations").filter_map(Value::as_str));
    match operation["destination"].is_null() && !names.is_empty() {
        true => names.join(","),
        false => text(operation, "destination"),
    }
}

fn ops(operator: &Operator, verb: OpsVerb, as_json: bool) -> Result<String, Failure> {
    let document = match verb {
        OpsVerb::List { tenant: None } => operator.get("/operations")?,
        OpsVerb::List { tenant: Some(tenant) } => {
            operator.get(&format!("/operations?tenant={}", part(&tenant)))?
        }
        OpsVerb::Show { id } => {
            json!({ "operations": [operator.get(&format!("/operations/{}", part(&id)))?] })
        }
        OpsVerb::Watch { id } => json!({ "operations": [watch(operator, &id, as_json)?] }),
        OpsVerb::Cancel { id } => {
            let path = format!("/operations/{}/cancel", part(&id));
            json!({ "operations": [operator.call(Method::Post(Value::Null), &path)?] })
        }
    };
    if as_json {
        return Ok(with_schema("ops", document));
    }
    let row = |operation: &Value| {
        [
            text(operation, "id"),
            text(operation, "kind"),
            text(operation, "state"),
            progress(operation),
            text(operation, "rate"),
            source(operation),
            destinations(operation),
            text(operation, "error"),
        ]
    };
    let rows: Vec<_> = items(&document, "operations").map(row).collect();
    if let Some(total) = document["total"]
        .as_u64()
        .filter(|total| *total > rows.len() as u64)
    {
        complain(format_args!(
            "{} of {total} operations are shown; --tenant shows those of one account",
            rows.len()
        ));
    }
    let header = [
        "ID",
        "KIND",
        "STATE",
        "DONE",
        "RATE/s",
        "SOURCE",
        "DESTINATION",
        "ERROR",
    ];
    let optional = ["SOURCE", "KIND", "DESTINATION", "RATE/s"];
    Ok(Table::new(header, &rows).optional(&optional).text())
}
