//! The arguments of `holdfast doctor`, the order of its checks, and its exit code.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};

use super::check::{Check, Level, written};
use super::{machine, probes, reported};
use crate::connection::access::Access;
use crate::connection::session::SessionOptions;
use crate::display::output::print;

const AFTER_HELP: &str = "\
Each line is one check, with a fix if it failed. With an operator token, the server's findings follow. Changes nothing.

Examples:
  holdfast doctor
  holdfast doctor --data-dir /var/lib/holdfast    # on the server's machine, as its user

Exit codes: 0 no check failed (there may be warnings), 1 a check failed or a finding is critical, 3 findings may be missing,
as without an operator token.";

#[derive(Debug, Parser)]
struct Arguments {
    /// Also checks a local server's data directory.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    common: SessionOptions,
}

/// Returns the definition of the `doctor` command.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("doctor"))
        .about("Diagnoses this shell, the connection and the server, and suggests fixes")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the checks and returns the exit code. `feature_level` is the highest feature level that this binary supports.
pub fn run(matches: &ArgMatches, feature_level: u32) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let mut checks = Vec::new();
    match Access::find(&arguments.common.target) {
        Ok(access) => match probes::server(&access, &arguments.common, feature_level, &mut checks) {
            Ok(reached) => reported::add(&access, &arguments.common, &reached, &mut checks),
            Err(failed) => checks.push(*failed),
        },
        Err(failure) => checks.push(Check::failure("settings", &failure)),
    }

    checks.extend(machine::checks(arguments.data_dir.as_deref()));

    let written = written(&checks, arguments.common.json);
    let is_broken = checks.iter().any(|check| check.level == Level::Failure);
    let printed = print(written);
    if is_broken { ExitCode::FAILURE } else { printed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_option_has_a_help_text() {
        crate::invocation::help::check(&command());
    }
}
