//! `holdfast ops`: lists, watches and cancels long-running operations.

use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use admin_model::operations::{
    CancelOperation, ListOperations, Operation, OperationKind, OperationPath, OperationState,
    OperationsQuery, Progress, ShowOperation, describe_skips,
};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use serde_json::json;

use crate::accounts::activity;
use crate::connection::operator::{EXIT_CODES, Operator, OperatorOptions, with_schema};
use crate::connection::request::Answer;
use crate::display::output::{complain, or_dash};
use crate::display::progress;
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};

/// Interval between polls of a watched operation.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Subcommand)]
enum OpsVerb {
    /// Lists up to 1,000 operations, newest first. Running operations take priority.
    List {
        /// Only operations of this account.
        #[arg(long, value_name = "ACCOUNT")]
        tenant: Option<String>,
        /// Leaves out the first N operations, to show the next page.
        #[arg(long, value_name = "N")]
        after: Option<usize>,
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
    ///
    /// Cancelling the replay of a topic also resumes a subscription that the replay has paused.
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

/// Returns the definition of the `ops` command and its subcommands.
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

/// Shows the progress of an operation, and returns the operation once it has completed. Fails if the operation ends in
/// any other state.
pub(crate) fn watch(operator: &Operator, id: &str, is_silent: bool) -> Result<Answer<Operation>, Failure> {
    let path = OperationPath { id: id.to_owned() };
    let look = || operator.fetch::<ShowOperation>(&path, &Nothing {});
    let mut operation = look()?;
    let bar = progress_bar(&operation.progress, is_silent);

    while operation.progress.state == OperationState::Running {
        let Progress {
            done,
            requested,
            skipped,
            total,
            ..
        } = operation.progress;

        // An account move reports a total of zero until its size is known.
        if total > 0 {
            bar.set_total(total);
        }
        bar.set_done(done + requested + skipped);

        thread::sleep(POLL_INTERVAL);
        operation = look()?;
    }

    if operation.progress.state == OperationState::Completed {
        Ok(operation)
    } else {
        Err(not_completed(id, &operation.progress))
    }
}

fn progress_bar(operation: &Progress, is_silent: bool) -> progress::Progress {
    let doing = match operation.kind.known() {
        Some(OperationKind::AccountMove) => {
            return progress::Progress::bytes("copying", operation.total, is_silent);
        }
        Some(OperationKind::Delete) => "deleting",
        Some(OperationKind::RunJobs) => "starting",
        Some(OperationKind::ReplayJobs | OperationKind::ReplayTopic) => "replaying",
        Some(OperationKind::CancelJobs) => "cancelling",
        Some(OperationKind::DiscardJobs) => "discarding",
        Some(OperationKind::Redrive) | None => "moving",
    };
    let handled = operation.done + operation.requested + operation.skipped;
    progress::Progress::resumed(doing, handled, operation.total, is_silent)
}

fn not_completed(id: &str, operation: &Progress) -> Failure {
    let cause = match (&operation.error, operation.kind == OperationKind::AccountMove) {
        (Some(error), true) => error.clone(),
        (Some(error), false) => format!("{error}; {}", operation.outcome()),
        (None, true) => format!("{} done", amounts(operation).join(" of ")),
        (None, false) => operation.outcome(),
    };
    let what = format!("operation {id} did not complete: {}", operation.state);
    let hint = if operation.kind == OperationKind::AccountMove {
        "the account stays where it was, with all its messages; once the cause is gone, start the move again"
    } else if operation.kind == OperationKind::ReplayTopic {
        "replayed messages stay in their queue; a new replay of the same times delivers them again"
    } else {
        "finished work is kept; run the command again for the rest"
    };
    Failure::new(Kind::Failed, what, cause, hint)
}

fn share_done(operation: &Progress) -> String {
    let mut parts = vec![amounts(operation).join("/")];
    if operation.requested > 0 {
        parts.push(format!("{} requested", operation.requested));
    }
    parts.extend(describe_skips(operation.skipped, &operation.skipped_by_reason));
    parts.join(", ")
}

/// Returns the amount done and the total. An account move is measured in bytes, and other operations in messages or
/// jobs.
fn amounts(operation: &Progress) -> [String; 2] {
    let amounts = [operation.done, operation.total].map(|amount| amount.to_string());
    if operation.kind == OperationKind::AccountMove {
        amounts.map(activity::bytes)
    } else {
        amounts
    }
}

fn source(operation: &Progress) -> String {
    if operation.kind == OperationKind::AccountMove {
        format!(
            "{} in partition {}",
            operation.account,
            or_dash(operation.from_partition)
        )
    } else {
        operation.source.clone()
    }
}

/// Returns the explicit destination of the operation, or else the source queues that the messages return to.
fn destinations(operation: &Progress) -> String {
    if operation.kind == OperationKind::AccountMove {
        format!("partition {}", or_dash(operation.to_partition))
    } else if operation.destination.is_none() && !operation.destinations.is_empty() {
        operation.destinations.join(",")
    } else {
        or_dash(operation.destination.as_ref())
    }
}

fn ops(operator: &Operator, verb: OpsVerb, as_json: bool) -> Result<String, Failure> {
    let operation = match verb {
        OpsVerb::List { tenant, after } => return list(operator, tenant, after, as_json),
        OpsVerb::Show { id } => operator.fetch::<ShowOperation>(&OperationPath { id }, &Nothing {})?,
        OpsVerb::Watch { id } => watch(operator, &id, as_json)?,
        OpsVerb::Cancel { id } => operator.trigger::<CancelOperation>(&OperationPath { id })?,
    };
    Ok(if as_json {
        with_schema("ops", json!({ "operations": [operation.document] }))
    } else {
        table(&[operation.reply])
    })
}

fn list(
    operator: &Operator,
    tenant: Option<String>,
    after: Option<usize>,
    as_json: bool,
) -> Result<String, Failure> {
    let query = OperationsQuery {
        tenant,
        after,
        ..OperationsQuery::default()
    };
    let list = operator.fetch::<ListOperations>(&Nothing {}, &query)?;
    if as_json {
        return Ok(with_schema("ops", list.document));
    }

    let shown = list.operations.len();
    let total = list.total;
    if let Some(next) = list.next {
        complain(format_args!(
            "{shown} of {total} operations are shown; the next page: --after {next}"
        ));
    }
    Ok(table(&list.operations))
}

/// Returns the state of an operation, with the operator who stopped it, or the reason that it makes no progress.
fn state(operation: &Progress) -> String {
    match (&operation.waiting_for, &operation.stopped_by) {
        (Some(wait), _) => format!("waiting for {wait}"),
        (None, Some(actor)) => format!("{} by {actor}", operation.state),
        (None, None) => operation.state.to_string(),
    }
}

fn table(operations: &[Operation]) -> String {
    let row = |Operation { progress, .. }: &Operation| {
        [
            progress.id.clone(),
            progress.kind.to_string(),
            state(progress),
            share_done(progress),
            or_dash(progress.rate),
            source(progress),
            destinations(progress),
            or_dash(progress.error.as_ref()),
        ]
    };
    let rows: Vec<_> = operations.iter().map(row).collect();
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
    Table::new(header, &rows).optional(&optional).text()
}
