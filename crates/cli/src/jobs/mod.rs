//! `holdfast jobs`: submits, inspects, replays and runs background jobs.

pub(crate) mod fields;
mod limits;
pub(crate) mod printed;
mod process_group;
mod program;
pub mod schedule;
mod stopping_file;
mod verbs;
mod wait;
mod work;

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::connection::session::{Common, Session};
use crate::display::output::print;

const AFTER_HELP: &str = "\
A job is a message with an id. However often it is submitted, it succeeds once.

Examples:
  holdfast jobs submit exports/export-42 --kind export --payload '{\"report\":\"sales\"}'
  holdfast jobs submit exports --kind export --timeout 10m --unique-key sales --wait
  holdfast jobs work exports -- ./export.sh
  holdfast jobs timeline exports/export-42
  holdfast jobs quarantine exports
  holdfast jobs replay exports --code unknown_report_kind --canary 10 --rate 50/s

Exit codes: 0 done, 1 failed, 2 invalid argument, 4 no such queue or job, 5 not possible in the current state, not
confirmed or not ended in time, 6 key not accepted, 7 the server is unavailable or throttling.";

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
    common: Common,
}

/// Returns the command with its verbs.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("jobs"))
        .about("Submits, inspects, replays and runs background jobs")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Arguments { verb, common } =
        Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    match verb {
        Verb::Work(arguments) => work::run(&arguments, &common),
        Verb::Call(verb) => {
            let printed =
                Session::open(&common).and_then(|mut session| verb.perform(&mut session, common.json));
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
