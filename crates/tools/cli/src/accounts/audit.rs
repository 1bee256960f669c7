//! `holdfast audit`: prints the audit log.

use std::process::ExitCode;

use admin_model::accounts::audit::{AuditNote, ListNotes, NotesQuery};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};

use crate::connection::operator::{EXIT_CODES, Operator, OperatorOptions, with_schema};
use crate::display::table::table;
use crate::invocation::failure::Failure;

#[derive(Debug, Parser)]
struct Audit {
    /// Only the entries about this account, by number or name.
    #[arg(long, value_name = "ACCOUNT")]
    tenant: Option<String>,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the definition of the `audit` command.
pub fn command() -> Command {
    Audit::augment_args(Command::new("audit"))
        .about("Shows the audit log, newest first")
        .long_about(None)
        .after_help(format!(
            "Examples:\n  holdfast audit\n  holdfast audit --tenant shop --json\n\n{EXIT_CODES}"
        ))
}

/// Runs the command, and returns its exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Audit { tenant, access } =
        Audit::from_arg_matches(matches).expect("the matches are those of this command");
    access.run(|operator| audit(operator, tenant, access.json))
}

fn audit(operator: &Operator, tenant: Option<String>, as_json: bool) -> Result<String, Failure> {
    let query = NotesQuery {
        tenant,
        ..NotesQuery::default()
    };
    let log = operator.fetch::<ListNotes>(&Nothing {}, &query)?;
    if as_json {
        return Ok(with_schema("audit", log.document));
    }

    let row = |note: &AuditNote| {
        [
            note.at.as_str(),
            &note.actor,
            &note.action,
            &note.target,
            &note.detail,
        ]
        .map(str::to_owned)
    };

    let rows: Vec<_> = log.notes.iter().map(row).collect();
    let mut text = table(["TIME", "WHO", "ACTION", "TARGET", "DETAIL"], &rows);

    if let Some(until) = &log.dropped_until {
        text += &format!("Some entries up to {until} were dropped, because the audit log was full.\n");
    }
    Ok(text)
}
