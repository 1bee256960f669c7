//! `holdfast status`: the state of a server, its findings, its busiest accounts and its queues.

use std::process::ExitCode;
use std::time::Duration;

use admin_model::deployment::server::{ServerInfo, ServerQuery, ShowServer, Writes, WritesCause};
use admin_model::queues::{ListQueues, Queue, QueueList, QueuesQuery, Sort};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};
use serde_json::json;

use crate::accounts::activity;
use crate::connection::operator::{EXIT_CODES, Operator, OperatorOptions, with_schema};
use crate::connection::outage;
use crate::connection::probe::Readiness;
use crate::connection::queue_page::QueuePage;
use crate::connection::request::Answer;
use crate::diagnosis::findings::Diagnosis;
use crate::display::output::{or_dash, print_part};
use crate::display::table::Table;
use crate::invocation::failure::Failure;
use crate::operations::partition;
use crate::queues::outlook::{oldest_due, outlook};

/// Timeout for listing the queues if the server is not ready and reports that it cannot read its queues. The disk may
/// be hung in that case.
const DEGRADED_LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum age of the survey of the nodes from which the accepted writes are reported.
const SURVEY_AGE_SECONDS: u32 = 5;

#[derive(Debug, Parser)]
struct Status {
    /// Number of queues to show, oldest due messages first.
    #[arg(long, default_value_t = 20, value_name = "N")]
    queues: u32,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the definition of the `status` command.
pub fn command() -> Command {
    Status::augment_args(Command::new("status"))
        .about("Shows server status, what needs attention, and the busiest accounts and queues")
        .long_about(None)
        .after_help(format!(
            "Examples:\n  holdfast status\n  holdfast status --queues 50 --json\n\n{EXIT_CODES}"
        ))
}

/// Runs the command, and returns its exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Status::from_arg_matches(matches).expect("the matches are those of this command");
    arguments.access.run(|operator| status(operator, &arguments))
}

fn status(operator: &Operator, arguments: &Status) -> Result<String, Failure> {
    let ready = operator.ready().or_else(|failure| {
        // A server that is not ready still reports its status, and showing that status is the purpose of this command.
        let ready = failure.document.clone().map(Answer::<Readiness>::or_default);
        ready.filter(|ready| ready.status.is_some()).ok_or(failure)
    })?;

    let found = Diagnosis::fetch(operator, None);
    if let Err(failure) = &found.list {
        return Err(failure.clone());
    }

    found.mark_gap();

    let server = server_info(operator);
    let headline = server_lines(&ready) + &server.as_deref().map_or_else(String::new, writes_line);

    let may_hang = !ready.has_status("ready") && found.list.as_ref().is_ok_and(|list| !list.knows_queues);
    let page = sorted_queues(Sort::OldestDue, arguments.queues.max(1), |query| {
        if may_hang {
            operator.fetch_within::<ListQueues>(DEGRADED_LIST_TIMEOUT, &Nothing {}, query)
        } else {
            operator.fetch::<ListQueues>(&Nothing {}, query)
        }
    });

    let page = page.map_err(|mut failure| {
        // Print the status and the findings anyway, because they may explain why the queues cannot be listed.
        if !arguments.access.json {
            print_part(format!("{headline}\n{}", found.lines(usize::MAX)));
        }
        if let Some(reason) = &ready.reason {
            failure.cause = format!(
                "{}; the server says: {reason}",
                failure.cause.trim_end_matches('.')
            );
        }
        failure
    })?;

    let accounts = activity::busiest(operator, activity::ACCOUNTS)?;
    let partitions = ready
        .is_over_redis()
        .then(|| partition::fetch_if_multiple(operator))
        .flatten();

    if arguments.access.json {
        let mut document = json!({
            "server": ready.document, "accounts": accounts.document["accounts"], "queues": page.document["queues"],
        });
        if let Some(list) = &partitions {
            document["partitions"] = list.document["partitions"].clone();
        }
        if let Some(server) = &server {
            document["writes"] = server.document["writes"].clone();
        }
        found.add_to(&mut document);
        outage::carry_over(&page.document, &mut document);
        return Ok(with_schema("status", document));
    }

    let redundant = activity::redundant_column(&accounts.accounts, page.accounts());
    Ok(format!(
        "{headline}{}\n{}{}{}",
        partitions.as_deref().map_or_else(String::new, partition::summary),
        found.lines(usize::MAX),
        activity::lines(&accounts.accounts, redundant),
        queue_lines(&page, redundant)
    ))
}

/// Fetches the server's document, from the survey that the findings have just caused.
fn server_info(operator: &Operator) -> Option<Answer<ServerInfo>> {
    let query = ServerQuery {
        max_age: Some(SURVEY_AGE_SECONDS),
        ..ServerQuery::default()
    };
    operator.fetch::<ShowServer>(&Nothing {}, &query).ok()
}

/// Lists the first `max` queues in the order `sort`.
pub(super) fn sorted_queues(
    sort: Sort,
    max: u32,
    fetch: impl Fn(&QueuesQuery) -> Result<Answer<QueueList>, Failure>,
) -> Result<QueuePage, Failure> {
    let query = QueuesQuery {
        sort,
        max: Some(max as usize),
        ..QueuesQuery::default()
    };

    QueuePage::new(fetch(&query)?)
}

/// Returns the name of the partition column if no queue has a partition (as on a single-partition server), so that the
/// table can hide the column.
pub(super) fn unused_column(queues: &[Queue]) -> Option<&'static str> {
    queues
        .iter()
        .all(|queue| queue.partition.is_none())
        .then_some("PARTITION")
}

/// Returns the name of the column of quarantined jobs if no queue has any, so that the table can hide the column.
pub(super) fn unused_quarantine(queues: &[Queue]) -> Option<&'static str> {
    queues
        .iter()
        .all(|queue| queue.stats.quarantined() == 0)
        .then_some("QUARANTINED")
}

/// Returns the line that reports rejected writes, or an empty string if all writes are accepted.
fn writes_line(server: &ServerInfo) -> String {
    let effect = match server.writes.known() {
        Some(Writes::Nothing) => "nothing can be written",
        Some(Writes::NoSends) => "no messages can be sent",
        Some(Writes::SomeAccounts) => "some accounts cannot write",
        Some(Writes::All) | None => return String::new(),
    };

    let cause = match server.writes_cause.as_ref().and_then(|cause| cause.known()) {
        Some(WritesCause::NoLeader) => ": there is no leader",
        Some(WritesCause::NoRedis) => ": Redis cannot be used",
        Some(WritesCause::StorageFull) => ": storage is short",
        Some(WritesCause::Stalled) => ": the disk hangs",
        Some(WritesCause::Starting) => ": the server is starting",
        Some(WritesCause::Stopped) => ": the node is drained or has halted",
        Some(WritesCause::PartitionUnavailable) => ": a partition is unavailable",
        None => "",
    };
    format!("{effect}{cause}\n")
}

fn server_lines(ready: &Readiness) -> String {
    let reason = ready.reason.as_ref();
    let reason = reason.map_or_else(String::new, |reason| format!("\n{reason}"));
    let promise = ready.promise.as_ref();
    let promise = promise.map_or_else(String::new, |promise| format!("\npromise: {promise}"));
    let status = or_dash(ready.status.as_ref());
    let durability = or_dash(ready.durability.as_ref());
    format!("server: {status}, durability: {durability}{reason}{promise}\n")
}

fn queue_lines(page: &QueuePage, redundant: Option<&str>) -> String {
    let row = |queue: &Queue| {
        let stats = &queue.stats;
        [
            stats.account.clone(),
            stats.name.clone(),
            or_dash(queue.partition),
            stats.kind.to_string(),
            stats.visible.to_string(),
            stats.in_flight.to_string(),
            stats.delayed_without_quarantined().to_string(),
            stats.quarantined().to_string(),
            oldest_due(queue),
            or_dash(stats.dead_letter_queue.as_ref()),
            stats.state.to_string(),
            outlook(queue),
        ]
    };

    let rows: Vec<_> = page.queues.iter().map(row).collect();
    let header = [
        "ACCOUNT",
        "NAME",
        "PARTITION",
        "TYPE",
        "VISIBLE",
        "IN-FLIGHT",
        "DELAYED",
        "QUARANTINED",
        "OLDEST",
        "DLQ",
        "STATE",
        "OUTLOOK",
    ];

    let more = if page.next.is_none() {
        ""
    } else {
        "more queues: --queues N\n"
    };
    let optional = [
        "IN-FLIGHT",
        "OLDEST",
        "QUARANTINED",
        "DELAYED",
        "DLQ",
        "TYPE",
        "STATE",
        "PARTITION",
    ];
    let table = Table::new(header, &rows).optional(&optional).redundant(redundant);
    table
        .unused(unused_column(&page.queues))
        .unused(unused_quarantine(&page.queues))
        .text()
        + more
}
