//! The `holdfast` binary, which is both the server and its command line.
//!
//! Start reading at `verbs`, which lists every command. `serve` starts the server. When invoked as `tmq`, `aws` or
//! `awslocal`, the binary emulates that tool.

mod about;
mod aliases;
mod allocator;
mod any_case;
mod container_command;
mod dry_run;
mod help;
mod leading_options;
mod manual;
mod pages;
#[cfg(test)]
mod printed_commands;
#[cfg(test)]
mod reference;
mod serve;
mod settings;
mod suggestions;
mod synonyms;
mod verbs;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::Command;

/// Returns the root command with all its subcommands.
fn command() -> Command {
    let command = Command::new("holdfast")
        .about("A durable message queue that speaks Amazon SQS and SNS")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(verbs::commands());
    help::declare(aliases::declare(any_case::declare(dry_run::declare(command))))
}

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    let code = match arguments
        .first()
        .and_then(|program| Path::new(program).file_stem())
    {
        Some(name) if name == "tmq" => cli::tmq::run(arguments, run),
        Some(name) if name == "aws" || name == "awslocal" => cli::aws::run(arguments),
        Some(_) | None => run(arguments),
    };
    cli::final_exit_code(code)
}

fn run(arguments: Vec<OsString>) -> ExitCode {
    let root = command();
    let arguments = leading_options::moved(&root, suggestions::with_verb(arguments));
    let matches = root
        .try_get_matches_from(&arguments)
        .unwrap_or_else(|error| suggestions::explain(error, &command(), &arguments).exit());

    cli::invocation::hints::remember_account(&matches, command);
    if dry_run::is_wanted(&matches) {
        cli::begin_dry_run();
    }

    let (name, arguments) = matches.subcommand().expect("clap requires a verb");
    verbs::run(name, arguments).expect("clap knows no other verbs")
}
