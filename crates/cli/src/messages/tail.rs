//! `holdfast tail`: the messages of a queue as they come.

use std::ops::ControlFlow;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::Value;

use crate::connection::operator::{Operator, OperatorOptions, items, part, unless_away, with_schema};
use crate::connection::session::Account;
use crate::display::output::print_on;
use crate::invocation::failure::Failure;
use crate::invocation::queue_arg::queue_name;
use crate::messages::peek::message_cells;

const AFTER_HELP: &str = "\
The columns are the same as in `holdfast peek`. A message that is received and deleted within a second may not be seen.

Examples:
  holdfast tail orders --reveal
  holdfast tail orders-dlq --lines 0 --count 1 --json

Exit codes: 0 done, 2 invalid argument, 4 no such queue, 6 token not accepted, 7 the server is unavailable or throttling at the start
(later, it keeps trying).";
/// How often it is asked for new messages.
const EVERY: Duration = Duration::from_secs(1);
/// Most messages of one answer.
const PAGE: usize = 100;

#[derive(Debug, Parser)]
struct Tail {
    /// The queue.
    queue: String,
    #[command(flatten)]
    account: Account,
    /// Existing messages to show first, up to 100.
    #[arg(long, short = 'n', default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100))]
    lines: u32,
    /// Shows bodies and attributes; recorded in the audit log.
    #[arg(long)]
    reveal: bool,
    /// Number of new messages before it exits [default: until Ctrl-C].
    #[arg(long, value_name = "N")]
    count: Option<usize>,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the command.
pub fn command() -> Command {
    Tail::augment_args(Command::new("tail"))
        .about("Shows new messages of a queue as they arrive, without receiving them")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Does what the arguments say, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Tail::from_arg_matches(matches).expect("the matches are those of this command");
    follow(&arguments).unwrap_or_else(|failure| failure.report(arguments.access.json))
}

fn follow(arguments: &Tail) -> Result<ExitCode, Failure> {
    let as_json = arguments.access.json;
    let operator = Operator::open(&arguments.access)?;
    let tenant = arguments.account.of(&arguments.queue, &arguments.access)?;
    let queue = part(queue_name(&arguments.queue));
    let path = |query: &str| {
        let reveal = arguments.reveal;
        format!("/queues/{tenant}/{queue}/messages?reveal={reveal}&{query}")
    };
    // One at least: it says where the new ones begin.
    let there = operator.get(&path(&format!("newest=true&max={}", arguments.lines.max(1))))?;
    let mut last = last_sequence(&there).unwrap_or_default();
    if arguments.lines > 0
        && let ControlFlow::Break(code) = print_on(lines(&there, usize::MAX, as_json))
    {
        return Ok(code);
    }
    let mut left = arguments.count.unwrap_or(usize::MAX);
    while left > 0 {
        let query = format!("after={last}&max={PAGE}");
        let come = unless_away(operator.get(&path(&query)), as_json)?.unwrap_or_default();
        if let ControlFlow::Break(code) = print_on(lines(&come, left, as_json)) {
            return Ok(code);
        }
        last = last_sequence(&come).unwrap_or(last);
        left = left.saturating_sub(items(&come, "messages").count());
        if come["next"].is_null() && left > 0 {
            thread::sleep(EVERY);
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn last_sequence(document: &Value) -> Option<u64> {
    items(document, "messages").last()?["sequence"].as_u64()
}

fn lines(document: &Value, max: usize, as_json: bool) -> String {
    let line = |message: &Value| {
        if as_json {
            with_schema("tail", message.clone())
        } else {
            format!("{}\n", message_cells(message).join("  "))
        }
    };
    items(document, "messages").take(max).map(line).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn it_has_its_help() {
        crate::invocation::help::check(&super::command());
    }
}
