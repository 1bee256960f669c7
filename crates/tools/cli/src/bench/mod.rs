//! `holdfast bench`: generates load from one client, and verifies every message.
//!
//! The arguments are validated into a `Scenario`. `run.rs` creates the queue, sends the backlog, opens the measured
//! window, and starts senders and receivers that share one `Load`. Afterwards the queue is drained, and the `Ledger`
//! shows which messages are missing. The result is a `Report`, printed as text or JSON; `compare.rs` compares two
//! reports.
//!
//! Speed does not affect the exit code: a slow run succeeds, and a run that lost a message fails.

mod answer;
mod arguments;
mod compare;
mod cpu;
mod ledger;
mod load;
mod pace;
mod queue;
mod receiver;
mod report;
mod request;
mod run;
mod scenario;
mod schedule;
mod sender;
mod stamp;
mod tally;
mod target;
mod text;

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches};

use self::arguments::Arguments;
use self::report::Report;
use self::scenario::Scenario;
use self::target::Target;
use crate::display::output;
use crate::invocation::failure::Failure;

const AFTER_HELP: &str = "\
Exit codes: 0 success (a standard queue may deliver a message twice: that is reported, but is no failure), 1 errors,
2 invalid argument, 4 no such queue, 5 the queue is not empty, or the files to compare have different scenarios,
6 credentials not accepted, 7 the server is unavailable or throttling, 8 a message was lost, had a wrong body, or was delivered out of
order or (FIFO) twice, 130 stopped by Ctrl-C.

Examples:
  holdfast bench send --connections 64 --duration 30
  holdfast bench roundtrip --rate 5000 --duration 30 --size 1KiB --json > run.json
  holdfast bench receive --fifo --groups 100 --batch 10 --messages 100000
  holdfast bench --compare base.json run.json";

const NOT_OPTIMIZED: &str = "\
warning: this binary is not an optimized build, so its rates are too low; build it and the server with `cargo build --release`";

/// Returns the command with its arguments.
pub fn command() -> Command {
    // The description is set last, because `augment_args` would overwrite it.
    Arguments::augment_args(Command::new("bench"))
        .about("Measures a server and checks every message: none lost, changed, duplicated or out of order")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs a benchmark or compares two results, and returns the exit code.
pub fn run(matches: &ArgMatches, is_optimized: bool) -> ExitCode {
    let arguments = arguments(matches);
    match perform(&arguments, is_optimized) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(arguments.json),
    }
}

fn arguments(matches: &ArgMatches) -> Arguments {
    Arguments::from_arg_matches(matches).expect("the matches are those of this command")
}

fn perform(arguments: &Arguments, is_optimized: bool) -> Result<(), Failure> {
    let Some(verb) = arguments.verb else {
        let files = arguments.compare.as_deref().unwrap_or_default();
        return compare::print(files, arguments.json);
    };

    let scenario = Scenario::new(verb, arguments)?;
    let target = Target::new(arguments)?;
    if !is_optimized && !arguments.json {
        output::complain(NOT_OPTIMIZED);
    }

    let (report, ended) = run::run(scenario, &target, !arguments.json)?;
    print(&report, arguments.json);
    report.verdict(&ended)?;

    // With `--json` the warning is printed only after success, because programs parse the standard error of a failed
    // run as one document.
    if !is_optimized && arguments.json {
        output::complain(NOT_OPTIMIZED);
    }
    Ok(())
}

fn print(report: &Report, as_json: bool) {
    if as_json {
        crate::say!("{}", report.json());
    } else {
        output::print_part(text::report(report));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFERENCE: &str = include_str!("../../../../../docs/reference/bench.md");

    #[test]
    fn the_reference_names_every_option() {
        let command = command();
        for argument in command.get_arguments() {
            let name = match argument.get_long() {
                Some(long) => format!("`--{long}"),
                None => continue,
            };
            assert!(
                REFERENCE.contains(&name),
                "{name} is not in docs/reference/bench.md"
            );
        }
    }

    #[test]
    fn the_command_and_every_option_have_a_help_text() {
        let help = command().render_long_help().to_string();
        assert!(help.starts_with("Measures a server"), "{help}");
        for argument in command().get_arguments() {
            assert!(argument.get_help().is_some(), "{}", argument.get_id());
        }
    }
}
