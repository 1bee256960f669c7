//! The arguments of `holdfast outbox`, and the `init` subcommand.

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use outbox::{Change, Database, Dialect, Outbox};
use serde_json::json;
use tokio::runtime::Builder;

use super::dispatch::Dispatch;
use super::failure::{cannot_start, unusable};
use super::rows;
use crate::display::output::text_or_json;
use crate::display::time;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind, finish};

const AFTER_HELP: &str = "\
Your application inserts jobs into the table holdfast_outbox in its own transactions, and `run` publishes them.
--database takes the connection strings of psql, with its PG* variables and ~/.pgpass, and the file: URIs of sqlite3.
To verify PostgreSQL's certificate, add ?sslmode=verify-full to the URL, and &sslrootcert=FILE for a private authority.

Examples:
  export HOLDFAST_OUTBOX_DATABASE=postgres://app@localhost/shop
  holdfast outbox init
  holdfast outbox run --listen 127.0.0.1:4109
  holdfast outbox retry exports/export-42

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 row security may hide rows, 4 no such table or row, 5 not confirmed,
6 the database denies access, 7 the database does not answer.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Creates the outbox table unless it exists.
    Init {
        /// Prints the SQL for your own migrations instead; without --database, for PostgreSQL.
        #[arg(long)]
        print: bool,
        /// Adds the trigger that `run --notify` needs (PostgreSQL only).
        #[arg(long)]
        notify: bool,
    },
    /// Publishes rows as jobs until it is stopped.
    Run(Box<Dispatch>),
    /// Shows the backlog, its oldest row, and every refused row with the reason.
    Status,
    /// Makes refused rows pending again.
    Retry {
        /// A queue or one job [default: all refused rows].
        #[arg(value_name = "QUEUE[/ID]")]
        rows: Option<String>,
    },
    /// Deletes refused rows, which releases the later rows of their order keys.
    Drop {
        /// A queue or one job.
        #[arg(value_name = "QUEUE[/ID]")]
        rows: String,
        /// Deletes pending rows too, such as those for a queue that will never exist.
        #[arg(long)]
        pending: bool,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Publishes rows again, after the server was restored from a backup.
    Replay {
        /// A queue or one job [default: all queues].
        #[arg(value_name = "QUEUE[/ID]")]
        rows: Option<String>,
        /// How far back to go, such as 2h.
        #[arg(long, value_name = "TIME", value_parser = time::seconds)]
        since: u64,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

// `Arguments` does not derive `Debug`, and clap does not parse the database URL, because either could print the
// password.
#[derive(Args)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    /// The database: postgres://USER:PASSWORD@HOST/NAME or sqlite:PATH.
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = "HOLDFAST_OUTBOX_DATABASE",
        hide_env_values = true
    )]
    database: Option<String>,
    /// Prints JSON.
    #[arg(long, global = true)]
    json: bool,
}

/// Returns the definition of the `outbox` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("outbox"))
        .about("Publishes jobs from a table in PostgreSQL or SQLite")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    finish(perform(&arguments), arguments.json)
}

fn perform(arguments: &Arguments) -> Result<String, Failure> {
    let as_json = arguments.json;
    let named: Option<Database> = arguments
        .database
        .as_deref()
        .map(str::parse)
        .transpose()
        .map_err(unusable)?;
    let database = || {
        let hint = "pass --database URL, or set HOLDFAST_OUTBOX_DATABASE";
        named.as_ref().ok_or_else(|| {
            Failure::new(
                Kind::Usage,
                "cannot use the outbox",
                "no database was given",
                hint,
            )
        })
    };

    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(cannot_start)?;
    let change =
        |change, named, yes| runtime.block_on(rows::change(database()?, change, named, yes, as_json));

    match &arguments.verb {
        Verb::Init { print, notify } => {
            let sql = named
                .as_ref()
                .map_or(Dialect::Postgres, Database::dialect)
                .schema(*notify)
                .map_err(unusable)?;
            let document = json!({ "schema": "holdfast.outbox.init/v1", "sql": sql, "applied": !print });
            if *print {
                return Ok(text_or_json(as_json, &document, sql.to_owned()));
            }

            let database = database()?;
            if dry_run::is_dry_run() {
                let rehearsal = Outbox::rehearse_init(database, *notify);
                runtime.block_on(rehearsal).map_err(unusable)?;
            }
            dry_run::stop_before(|| (format!("run:\n{}", sql.trim_end()), json!({ "sql": sql })))?;

            runtime
                .block_on(Outbox::init(database, *notify))
                .map_err(unusable)?;
            Ok(text_or_json(
                as_json,
                &document,
                "the table holdfast_outbox is ready\n".to_owned(),
            ))
        }
        Verb::Run(dispatch) => dispatch
            .run(&runtime, database()?, as_json)
            .map(|()| String::new()),
        Verb::Status => runtime.block_on(rows::status(database()?, as_json)),
        Verb::Retry { rows } => change(Change::Retry, rows.as_deref(), true),
        Verb::Drop { rows, pending, yes } => change(Change::Drop { pending: *pending }, Some(rows), *yes),
        Verb::Replay { rows, since, yes } => {
            let since = Duration::from_secs(*since);
            change(Change::Replay { since }, rows.as_deref(), *yes)
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
