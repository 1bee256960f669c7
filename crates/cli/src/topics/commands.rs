//! The three commands, and how their results are printed.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use serde_json::Value;

use super::{group, subscription, topic};
use crate::connection::operator::with_schema;
use crate::connection::session::{Common, Session};
use crate::invocation::failure::{Failure, finish};

const AFTER_HELP: &str = r#"Examples:
  holdfast topic create orders
  holdfast group create orders emails
  holdfast sub create orders billing --create --raw --filter '{"kind": ["paid"]}'
  holdfast sub test orders --attr kind=refund
  holdfast topic publish orders '{"id":42}' --attr kind=paid
  holdfast sub stats orders

Exit codes: 0 done, 1 failed, 2 invalid argument, 4 not found, 5 not possible in the current state or not confirmed,
6 key not accepted, 7 the server is unavailable or throttling."#;

/// Runs a verb, and returns its document for programs and its text for people.
type Perform<V> = fn(&mut Session, V) -> Result<(Value, String), Failure>;

/// Returns the commands.
pub fn commands() -> [Command; 3] {
    [
        command::<topic::Verb>("topic", "Manages topics and publishes messages"),
        command::<subscription::Verb>("sub", "Manages the subscriptions of a topic"),
        command::<group::Verb>("group", "Manages the consumer groups of a topic"),
    ]
}

fn command<V: Subcommand>(name: &'static str, about: &'static str) -> Command {
    Common::augment_args(V::augment_subcommands(Command::new(name)))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .about(about)
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs one of them, and returns the exit code.
pub fn run(name: &str, matches: &ArgMatches) -> ExitCode {
    match name {
        "topic" => run_verb(name, matches, topic::perform),
        "sub" => run_verb(name, matches, subscription::perform),
        _ => run_verb(name, matches, group::perform),
    }
}

fn run_verb<V: Subcommand>(name: &str, matches: &ArgMatches, perform: Perform<V>) -> ExitCode {
    const OWN: &str = "the matches are those of this command";
    let common = Common::from_arg_matches(matches).expect(OWN);
    let verb = matches.subcommand_name().expect(OWN);
    let done = Session::open(&common).and_then(|mut session| {
        session.locate(&format!("cannot run {name} {verb}"))?;
        let (document, text) = perform(&mut session, V::from_arg_matches(matches).expect(OWN))?;
        Ok(if common.json {
            with_schema(&format!("{name}.{verb}"), document)
        } else {
            text
        })
    });
    finish(done, common.json)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        super::commands().iter().for_each(crate::invocation::help::check);
    }
}
