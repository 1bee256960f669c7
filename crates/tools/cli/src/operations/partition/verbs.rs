//! The arguments of `holdfast partition`, and the request that each subcommand sends.

use std::process::ExitCode;

use admin_model::deployment::partitions::{
    AddPartitions, ListPartitions, ListPlacements, NewPartitions, PartitionsQuery,
};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use serde_json::json;

use super::{copies, lists, moves};
use crate::connection::operator::{Operator, OperatorOptions, with_schema};
use crate::invocation::failure::{Failure, finish};

const AFTER_HELP: &str = "\
An account lives in one partition, with all its queues, topics and jobs. Only instances over Redis can have more than one partition.
The server carries out a move, so it continues if this command is interrupted. `holdfast ops cancel` stops it.

Examples:
  holdfast partition add --count 3
  holdfast partition list --accounts
  holdfast partition move shop --to 2
  holdfast partition rebalance --dry-run

Exit codes: 0 done, 1 the move was cancelled, 2 invalid argument, 3 only some moves were done or a list is incomplete,
4 no such partition or account name, 5 not possible in the current state or not confirmed, 6 token not accepted,
7 the server or a partition is unavailable.";

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    access: OperatorOptions,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Shows each partition with its owner, its shard of Redis, and what it holds.
    List {
        /// Shows the partition of each account instead.
        #[arg(long)]
        accounts: bool,
    },
    /// Adds empty partitions, which new accounts go to. A partition cannot be removed.
    Add {
        /// Number of partitions to add.
        #[arg(long, default_value_t = 1, value_name = "N", value_parser = at_least_one)]
        count: u32,
    },
    /// Moves an account to another partition while it is in use.
    Move {
        /// The account, by number or name. An unused number is placed in advance.
        account: String,
        /// Number of the partition to move it to.
        #[arg(long, value_name = "N")]
        to: u32,
        /// Only starts the move.
        #[arg(long)]
        no_wait: bool,
    },
    /// Keeps one of the copies that an account has after a loss in Redis, and deletes the others.
    KeepCopy {
        /// The account, by number or name.
        account: String,
        /// Number of the partition whose copy is served from now on.
        #[arg(long = "in", value_name = "N")]
        partition: u32,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Balances the partitions by moving accounts, one at a time.
    Rebalance {
        /// Only shows the moves.
        #[arg(long)]
        dry_run: bool,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// Returns the definition of the `partition` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("partition"))
        .about("Adds partitions over Redis, and moves accounts between them")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    finish(perform(&arguments), arguments.access.json)
}

fn perform(Arguments { verb, access }: &Arguments) -> Result<String, Failure> {
    let operator = Operator::open(access)?;
    let (schema, text, document) = match verb {
        Verb::List { accounts: false } => {
            let list = operator.fetch::<ListPartitions>(&Nothing {}, &PartitionsQuery::default())?;
            ("partition.list", lists::partitions(&list), list.document)
        }
        Verb::List { accounts: true } => {
            let list = operator.fetch::<ListPlacements>(&Nothing {}, &PartitionsQuery::default())?;
            ("partition.accounts", lists::accounts(&list), list.document)
        }
        Verb::Add { count } => {
            let body = NewPartitions {
                count: *count as usize,
            };
            let list = operator.send::<AddPartitions>(&Nothing {}, &Nothing {}, &body)?;
            ("partition.add", lists::partitions(&list), list.document)
        }
        Verb::Move { account, to, no_wait } => {
            let mut moved = moves::start(&operator, account, *to)?;
            if !no_wait {
                moved = moves::watch(&operator, moved, access.json)?;
            }
            ("partition.move", moves::line(&moved), moved.document)
        }
        Verb::KeepCopy {
            account,
            partition,
            yes,
        } => {
            let kept = copies::keep(&operator, account, *partition, *yes)?;
            ("partition.keep_copy", copies::line(&kept), kept.document)
        }
        Verb::Rebalance { dry_run: true, .. } => {
            let plan = moves::propose(&operator)?;
            ("partition.plan", moves::proposed(&plan), plan.document)
        }
        Verb::Rebalance { dry_run: false, yes } => {
            let done = moves::rebalance(&operator, *yes, access.json)?;
            let text = moves::rebalanced(done.len());
            ("partition.rebalance", text, json!({ "moves": done }))
        }
    };

    Ok(if access.json {
        with_schema(schema, document)
    } else {
        text
    })
}

/// Parses a positive count. The server checks the upper limit, because only the server knows the current number of
/// partitions.
fn at_least_one(text: &str) -> Result<u32, &'static str> {
    let count = text.parse::<u32>().ok().filter(|count| *count > 0);
    count.ok_or("expected a number of partitions, at least 1")
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&super::command());
    }
}
