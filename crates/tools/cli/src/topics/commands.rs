//! Definitions and output handling of the `topic`, `sub` and `group` commands.

use std::process::ExitCode;

use admin_model::accounts::tenants::{ListTenants, TenantsQuery};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{group, subscription, topic};
use crate::connection::operator::{Operator, with_schema};
use crate::connection::outage;
use crate::connection::request::Answer;
use crate::connection::session::{NO_ACCOUNT_CHOSEN, Session, SessionOptions};
use crate::invocation::exit_code::report_incomplete;
use crate::invocation::failure::{Failure, finish};

const AFTER_HELP: &str = r#"Examples:
  holdfast topic create orders
  holdfast group create orders emails
  holdfast sub create orders billing --create --raw --filter '{"kind": ["paid"]}'
  holdfast sub test orders --attr kind=refund
  holdfast topic publish orders '{"id":42}' --attr kind=paid
  holdfast sub stats orders

Exit codes: 0 done, 1 failed, 2 invalid argument, 3 a message was not delivered or an account is left out, 4 not found,
5 not possible in the current state or not confirmed, 6 key not accepted, 7 the server is unavailable or throttling."#;

/// JSON output of the `list` subcommands.
#[derive(Deserialize)]
struct List {
    items: Vec<Map<String, Value>>,
}

/// Returns the definitions of the `topic`, `sub` and `group` commands.
pub fn commands() -> [Command; 3] {
    [
        command::<topic::Verb>("topic", "Manages topics and publishes messages"),
        command::<subscription::Verb>("sub", "Manages the subscriptions of a topic: queues and webhooks"),
        command::<group::Verb>("group", "Manages the consumer groups of a topic"),
    ]
}

fn command<V: Subcommand>(name: &'static str, about: &'static str) -> Command {
    SessionOptions::augment_args(V::augment_subcommands(Command::new(name)))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .about(about)
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command `name` and returns the exit code.
pub fn run(name: &str, matches: &ArgMatches) -> ExitCode {
    match name {
        "topic" => run_verb(name, matches, |session, verb: topic::Verb| {
            topic::perform(session, verb, matches.get_flag("json"))
        }),
        "sub" => run_verb(name, matches, |session, verb: subscription::Verb| {
            subscription::perform(session, verb, matches.get_flag("json"))
        }),
        _ => run_verb(name, matches, group::perform),
    }
}

/// Runs a subcommand with `perform`, which returns the output both as JSON and as text.
fn run_verb<V: Subcommand>(
    name: &str,
    matches: &ArgMatches,
    perform: impl Fn(&mut Session, V) -> Result<(Value, String), Failure>,
) -> ExitCode {
    const OWN: &str = "the matches are those of this command";
    let common = SessionOptions::from_arg_matches(matches).expect(OWN);
    let (verb, arguments) = matches.subcommand().expect(OWN);
    let lists_all = verb == "list" && !matches!(arguments.try_get_one::<String>("topic"), Ok(Some(_)));
    let run = |session: &mut Session| perform(session, V::from_arg_matches(matches).expect(OWN));

    let done = Session::open(&common).and_then(|mut session| {
        let (document, text) = match session.locate(&format!("cannot run {name} {verb}")) {
            Err(failure) if lists_all && failure.code() == NO_ACCOUNT_CHOSEN => {
                across_accounts(&common, run)?
            }
            located => located.and_then(|()| run(&mut session))?,
        };
        Ok(if common.json {
            with_schema(&format!("{name}.{verb}"), document)
        } else {
            text
        })
    });
    finish(done, common.json)
}

/// Runs `list` in every account that the operator token can see, and joins the results.
fn across_accounts(
    common: &SessionOptions,
    list: impl Fn(&mut Session) -> Result<(Value, String), Failure>,
) -> Result<(Value, String), Failure> {
    let accounts =
        Operator::find(&common.target, None)?.fetch::<ListTenants>(&Nothing {}, &TenantsQuery::default())?;
    outage::require_whole(&accounts.document, "cannot list the accounts")?;

    let mut all = Vec::new();
    let mut tables = Vec::new();
    let mut common = common.clone();
    let managed = accounts.tenants.iter().map(|one| (&one.account, &one.name));
    let unmanaged = accounts.unmanaged.iter().map(|one| (&one.account, &one.account));
    for (number, name) in managed.chain(unmanaged) {
        common.account.tenant = Some(number.clone());
        let (document, table) = match list(&mut Session::open(&common)?) {
            Err(failure) if failure.is_denied() => {
                report_incomplete(format_args!("account {name} is left out: {}", failure.cause));
                continue;
            }
            listed => listed?,
        };

        let List { items } = Answer::read(document)?.reply;
        if !items.is_empty() {
            tables.push(format!("account {name}\n{table}"));
        }
        for mut item in items {
            item.insert("account".to_owned(), number.as_str().into());
            all.push(item);
        }
    }

    if tables.is_empty() {
        tables.push("none in any account\n".to_owned());
    }
    Ok((json!({ "items": all }), tables.join("\n")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        super::commands().iter().for_each(crate::invocation::help::check);
    }
}
