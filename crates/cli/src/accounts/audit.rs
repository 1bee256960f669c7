//! `holdfast audit`: prints the audit log.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::Value;

use crate::connection::operator::{EXIT_CODES, Operator, OperatorOptions, items, text, with_schema};
use crate::display::table::table;
use crate::invocation::failure::Failure;

#[derive(Debug, Parser)]
struct Audit {
    #[command(flatten)]
    access: OperatorOptions,
}

/// Describes the command.
pub fn command() -> Command {
    Audit::augment_args(Command::new("audit"))
        .about("Shows the audit log, newest first")
        .long_about(None)
        .after_help(EXIT_CODES)
}

/// Runs the command, and returns its exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Audit { access } = Audit::from_arg_matches(matches).expect("the matches are those of this command");
    access.run(|operator| audit(operator, access.json))
}

fn audit(operator: &Operator, as_json: bool) -> Result<String, Failure> {
    let document = operator.get("/audit")?;
    if as_json {
        return Ok(with_schema("audit", document));
    }
    let row = |note: &Value| ["at", "actor", "action", "target", "detail"].map(|name| text(note, name));
    let rows: Vec<_> = items(&document, "notes").map(row).collect();
    Ok(table(["TIME", "WHO", "ACTION", "TARGET", "DETAIL"], &rows))
}
