//! `holdfast find`: finds queues, topics and schedules by name, and jobs and messages by id.

use std::process::ExitCode;

use admin_model::find::{self, FindQuery, SearchResult};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::{Value, json};

use crate::connection::operator::{Operator, OperatorOptions, with_schema};
use crate::connection::outage;
use crate::connection::request::Answer;
use crate::display::output::{complain, or_dash, print};
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};

const AFTER_HELP: &str = "\
Shows up to 20 results, exact matches first. A message is found by its whole id, or by the id that its publish returned. That reads the
beginning of every stored message, and receives none.

Examples:
  holdfast find orders
  holdfast find export-42 --tenant shop
  holdfast find 5fea7756-0ea4-451a-a703-a558b933e274 --json

Exit codes: 0 found, 2 invalid argument, 3 a partition was not searched, 4 nothing found, 6 token not accepted,
7 the server or a partition is unavailable.";
/// The server's maximum number of results per response.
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

/// Returns the definition of the `find` command.
pub fn command() -> Command {
    Find::augment_args(Command::new("find"))
        .about("Finds queues, topics and schedules by name, and jobs and messages by id")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Find::from_arg_matches(matches).expect("the matches are those of this command");
    find(&arguments).unwrap_or_else(|failure| failure.report(arguments.access.json))
}

fn find(arguments: &Find) -> Result<ExitCode, Failure> {
    let mut outages = json!({});
    let (mut results, mut has_more) = search(arguments, &mut outages)?;
    if results.is_empty() {
        let what = format!("cannot find {:?}", arguments.text);
        outage::require_whole(&outages, &what)?;
        return Err(Failure::new(
            Kind::NotFound,
            what,
            "no queue, topic, schedule, job or message matches",
            "try a shorter part of the name; a message needs its whole id, and is gone once it is deleted",
        ));
    }

    results.sort_by_key(|found| !found.name.eq_ignore_ascii_case(arguments.text.trim()));
    has_more |= results.len() > RESULTS_MAX;
    results.truncate(RESULTS_MAX);

    if arguments.access.json {
        let results: Vec<_> = results.into_iter().map(|found| found.document).collect();
        let mut document = json!({ "results": results, "has_more": has_more });
        outage::carry_over(&outages, &mut document);
        return Ok(print(with_schema("find", document)));
    }

    let header = ["TYPE", "NAME", "ACCOUNT", "QUEUE", "SEQUENCE", "STATE"];
    let row = |found: SearchResult| {
        [
            found.kind.to_string(),
            found.name,
            found.account,
            or_dash(found.queue),
            or_dash(found.sequence),
            or_dash(found.state),
        ]
    };
    let rows: Vec<_> = results.into_iter().map(|found| row(found.reply)).collect();
    let code = print(Table::new(header, &rows).optional(&["STATE", "SEQUENCE"]).text());

    if has_more {
        complain("More results exist. Use a longer search text.");
    }
    Ok(code)
}

/// Fetches pages until the server has searched everything. Returns the results, and whether the server omitted any.
/// Records partitions that could not be searched in `outages`.
fn search(arguments: &Find, outages: &mut Value) -> Result<(Vec<Answer<SearchResult>>, bool), Failure> {
    let operator = Operator::open(&arguments.access)?;
    let mut query = FindQuery {
        text: arguments.text.clone(),
        tenant: arguments.tenant.clone(),
        after: None,
        max_age: None,
    };

    let mut results = Vec::new();
    let mut has_more = false;
    loop {
        let Answer { reply, document } = operator.fetch::<find::Find>(&Nothing {}, &query)?;

        let documents = document["results"].as_array().into_iter().flatten().cloned();
        let rows = reply.results.into_iter().zip(documents);
        results.extend(rows.map(|(reply, document)| Answer { reply, document }));
        outage::carry_over(&document, outages);

        has_more |= reply.has_more;
        query.after = reply.next;
        if query.after.is_none() {
            return Ok((results, has_more));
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
