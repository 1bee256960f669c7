//! `holdfast jobs`: submits, inspects, replays and runs background jobs.

pub(crate) mod all_schedules;
mod bulk;
mod fields;
mod filter;
mod held_groups;
mod limits;
mod list;
mod name;
mod parts;
mod printed;
mod process_group;
mod program;
mod rows;
pub mod schedule;
mod sending;
mod stopping_file;
mod summary;
mod verbs;
mod wait;
mod waits;
mod work;

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::connection::session::{Session, SessionOptions};
use crate::display::output::print;

const AFTER_HELP: &str = "\
A job is a message with an ID. It succeeds at most once, no matter how often it is submitted.

Examples:
  holdfast jobs submit exports/export-42 --kind export --payload '{\"report\":\"sales\"}'
  holdfast jobs submit exports --kind export --timeout 10m --unique-key sales --wait
  holdfast jobs work exports -- ./export.sh
  holdfast jobs timeline exports/export-42
  holdfast jobs signal orders/order-7 approved --output true
  holdfast jobs send orders/order-7 review --output '\"approve\"'
  holdfast jobs quarantine exports
  holdfast jobs replay exports --code unknown_report_kind --canary 10 --rate 50/s
  holdfast jobs replay albums/album-7 --children
  holdfast jobs list --input ana@example.com
  holdfast jobs run --state waiting --code ConnectionError
  holdfast jobs cancel exports/export-42 exports/export-43
  holdfast jobs cancel exports --group customer-7

An access key without scopes can run, cancel or discard many jobs of one queue, and replay a queue by code, kind, group or version.
Other actions on many jobs need the operator token.

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 some jobs were left out or will not run, 4 no such queue or job,
5 not allowed in the current state, not confirmed or timed out, 6 key or token not accepted, 7 server unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum Verb {
    #[command(flatten)]
    Call(Box<verbs::Verb>),
    /// Runs a command for each job of one or more queues.
    Work(Box<work::Arguments>),
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    common: SessionOptions,
}

/// Returns the definition of the `jobs` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("jobs"))
        .about("Submits, inspects, replays and runs background jobs and workflows")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Arguments { verb, common } =
        Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    match verb {
        Verb::Work(arguments) => work::run(&arguments, &common),
        Verb::Call(verb) => {
            let printed = Session::open(&common).and_then(|mut session| verb.perform(&mut session, &common));
            printed.map_or_else(|failure| failure.report(common.json), print)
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
