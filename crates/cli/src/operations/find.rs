//! `holdfast find`: queues, topics and schedules by name, jobs and messages by id.

use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::{Value, json};

use crate::connection::operator::{Operator, OperatorOptions, items, part, text, with_schema};
use crate::connection::outage;
use crate::display::output::{complain, print};
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};

const AFTER_HELP: &str = "\
Shows up to 20 results, exact matches first. A message is found by its whole id, or by the id that its publish returned. That reads the
beginning of every stored message, and receives none.

Examples:
  holdfast find orders
  holdfast find export-42 --tenant shop
  holdfast find 5fea7756-0ea4-451a-a703-a558b933e274 --json

Exit codes: 0 found, 2 invalid argument, 4 nothing found, 6 token not accepted, 7 the server or a partition is unavailable.";
/// The server's limit for one answer.
const RESULTS_MAX: usize = 20;

#[derive(Debug, Parser)]
struct Find {
    /// Part of a name or job id, in any case; or a message id.
    text: String,
    /// Only in this account, by number or name [default: all that the token may see].
    #[arg(long, value_name = "ACCOUNT")]
    tenant: Option<String>,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the command.
pub fn command() -> Command {
    Find::augment_args(Command::new("find"))
        .about("Finds queues, topics and schedules by name, and jobs and messages by id")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Find::from_arg_matches(matches).expect("the matches are those of this command");
    find(&arguments).unwrap_or_else(|failure| failure.report(arguments.access.json))
}

fn find(arguments: &Find) -> Result<ExitCode, Failure> {
    let mut document = json!({});
    let (mut results, mut has_more) = search(arguments, &mut document)?;
    if results.is_empty() {
        let what = format!("cannot find {:?}", arguments.text);
        outage::require_whole(&document, &what)?;
        return Err(Failure::new(
            Kind::NotFound,
            what,
            "no queue, topic, schedule, job or message matches",
            "try a shorter part of the name; a message needs its whole id, and is gone once it is deleted",
        ));
    }
    results.sort_by_key(|found| !text(found, "name").eq_ignore_ascii_case(arguments.text.trim()));
    has_more |= results.len() > RESULTS_MAX;
    results.truncate(RESULTS_MAX);
    if arguments.access.json {
        document["results"] = results.into();
        document["has_more"] = has_more.into();
        return Ok(print(with_schema("find", document)));
    }
    let header = ["TYPE", "NAME", "ACCOUNT", "QUEUE", "SEQUENCE", "STATE"];
    let row = |found| header.map(|column| text(found, &column.to_lowercase()));
    let rows = Vec::from_iter(results.iter().map(row));
    let code = print(Table::new(header, &rows).optional(&["STATE", "SEQUENCE"]).text());
    if has_more {
        complain("More results exist. Use a longer search text.");
    }
    Ok(code)
}

/// Asks until the server has searched everything. Returns the results, and whether it has left some out. Partitions that it could
/// not search are noted in `document`.
fn search(arguments: &Find, document: &mut Value) -> Result<(Vec<Value>, bool), Failure> {
    let operator = Operator::open(&arguments.access)?;
    let tenant = part(arguments.tenant.as_deref().unwrap_or_default());
    let path = format!("/find?text={}&tenant={tenant}", part(&arguments.text));
    let (mut results, mut has_more, mut after) = (Vec::new(), false, String::new());
    loop {
        let answer = match operator.get(&format!("{path}&after={after}")) {
            Err(failure) if failure.is_unknown_path() => {
                let (cause, hint) = ("the server is too old for it", "upgrade the server");
                return Err(Failure::new(Kind::Usage, "cannot search", cause, hint));
            }
            answer => answer?,
        };
        results.extend(items(&answer, "results").cloned());
        outage::carry_over(&answer, document);
        has_more |= answer["has_more"] == true;
        match answer["next"].as_str() {
            Some(next) => after = part(next),
            None => return Ok((results, has_more)),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_has_its_help() {
        crate::invocation::help::check(&super::command());
    }
}
