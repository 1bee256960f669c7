//! `holdfast top`: a continuously updated view of the busiest accounts and queues.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use admin_model::accounts::activity::ActiveAccount;
use admin_model::queues::{ListQueues, Queue, Sort};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser};

use crate::accounts::activity;
use crate::connection::operator::{Operator, OperatorOptions, tolerate_unavailable, with_schema};
use crate::connection::outage;
use crate::connection::queue_page::QueuePage;
use crate::diagnosis::findings::Diagnosis;
use crate::diagnosis::status::{sorted_queues, unused_column, unused_quarantine};
use crate::display::output::{or_dash, print_on, print_screen};
use crate::display::quit_key::QuitKey;
use crate::display::screen;
use crate::display::table::Table;
use crate::invocation::failure::Failure;
use crate::queues::outlook::{oldest_due, outlook};

const AFTER_HELP: &str = "\
Press q to quit. A terminal shows the findings, columns and queues that fit; a pipe gets all of them.

Examples:
  holdfast top --sort visible
  holdfast top --json --count 2 | tail -1 | jq '.queues[0]'

Exit codes: 0 done, 2 invalid argument, 3 with --count: a node or partition is left out, 6 token not accepted, 7 the server is
unavailable or throttling at the start (later failures are retried).";

#[derive(Debug, Parser)]
struct Top {
    /// Number of queues to show.
    #[arg(long, default_value_t = 20, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    queues: u32,
    /// Number of accounts to show, busiest first.
    #[arg(long, default_value_t = activity::ACCOUNTS, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=10_000))]
    accounts: u32,
    /// Sort order; `oldest-due` is the column OLDEST, and `oldest` also counts messages that are not due.
    #[arg(long, default_value = "oldest-due", value_parser = ["oldest-due", "oldest", "visible", "in-flight", "bytes"])]
    sort: String,
    /// Time between updates, 1s to 1h.
    #[arg(long, default_value_t = 2, value_name = "TIME", value_parser = interval)]
    every: u64,
    /// Number of updates before it exits [default: until q or Ctrl-C].
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Cumulative numbers of sent, received and deleted messages of one queue.
type Totals = [u64; 3];
/// Names of the JSON fields for the rates of the [`Totals`], in the same order.
const RATES: [&str; 3] = ["sent_per_second", "received_per_second", "deleted_per_second"];

/// Delay between the first two samples if `--count` is set and the server does not report message rates itself.
const FIRST_SAMPLE_PERIOD: Duration = Duration::from_secs(1);

/// Maximum age of the findings that `top` accepts. This lets the server reuse the sample that it has just taken for the
/// queue list.
const FINDINGS_AGE_SECONDS: u32 = 1;
/// Number of terminal lines required for each finding shown. Limiting the findings leaves most of the screen for the
/// queues.
const LINES_PER_FINDING: usize = 12;

fn interval(text: &str) -> Result<u64, String> {
    match crate::display::time::seconds(text)? {
        seconds @ 1..=3_600 => Ok(seconds),
        _ => Err("must be from 1s to 1h".to_owned()),
    }
}

/// Returns the definition of the `top` command.
pub fn command() -> Command {
    Top::augment_args(Command::new("top"))
        .about("Shows findings and the busiest accounts and queues, updated continuously")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Top::from_arg_matches(matches).expect("the matches are those of this command");
    watch(&arguments).unwrap_or_else(|failure| failure.report(arguments.access.json))
}

fn watch(arguments: &Top) -> Result<ExitCode, Failure> {
    // Use `Operator::find`, because `Operator::open` would also warn about unavailable partitions, and each refresh
    // already shows that warning.
    let operator = Operator::find(&arguments.access.target, arguments.access.token.clone())?;
    let sort = serde_json::from_value::<Sort>(arguments.sort.replace('-', "_").into());
    let sort = sort.expect("clap accepts only orders of the list");

    let list = || {
        sorted_queues(sort, arguments.queues, |query| {
            operator.fetch::<ListQueues>(&Nothing {}, query)
        })
    };
    let look = || Ok((list()?, activity::busiest(&operator, arguments.accounts)?));

    let is_once = arguments.count.is_some_and(|count| count <= 1);
    let _quit_key = (!is_once).then(QuitKey::listen);
    let mut before: Option<(Instant, HashMap<String, Totals>)> = None;

    // If the server reports no rates, they are computed from two samples. With `--count`, take an extra sample now so
    // that the first update already has rates.
    let first = arguments.count.map(|_| list()).transpose()?;
    let lacks_rates = |first: &QueuePage| first.queues.iter().any(|queue| queue.sent_per_second.is_none());
    if let Some(mut first) = first.filter(lacks_rates) {
        before = Some((
            Instant::now(),
            add_rates(&mut first, &HashMap::new(), Duration::ZERO),
        ));
        thread::sleep(FIRST_SAMPLE_PERIOD);
    }

    let mut looks = 0;
    loop {
        let seen = match before {
            None => Some(look()?),
            Some(_) => tolerate_unavailable(look(), arguments.access.json)?,
        };
        if let Some((mut page, busiest)) = seen {
            let now = Instant::now();
            let (then, known) = before.take().unwrap_or_else(|| (now, HashMap::new()));
            before = Some((now, add_rates(&mut page, &known, now - then)));

            let found = Diagnosis::fetch(&operator, Some(FINDINGS_AGE_SECONDS));
            if arguments.count.is_some() {
                found.mark_gap();
            }

            let printed = if arguments.access.json {
                let mut document = page.document;
                document["accounts"] = busiest.document["accounts"].clone();
                found.add_to(&mut document);
                print_on(with_schema("top", document))
            } else if is_once {
                print_on(found.lines(usize::MAX) + &lines(&page, &busiest.accounts, &arguments.sort))
            } else {
                let fitting = screen::size().map_or(usize::MAX, |size| size.lines / LINES_PER_FINDING);
                print_screen(one_screen(
                    found.lines(fitting) + &lines(&page, &busiest.accounts, &arguments.sort),
                ))
            };

            if let ControlFlow::Break(code) = printed {
                return Ok(code);
            }
        }

        looks += 1;
        if arguments.count.is_some_and(|count| looks >= count) {
            return Ok(ExitCode::SUCCESS);
        }
        thread::sleep(Duration::from_secs(arguments.every));
    }
}

/// Computes per-second rates for every queue that has earlier totals in `known`, sampled `time` ago. Returns the
/// current totals of all queues.
fn add_rates(
    page: &mut QueuePage,
    known: &HashMap<String, Totals>,
    time: Duration,
) -> HashMap<String, Totals> {
    let mut seen = HashMap::new();
    for (queue, row) in page.rows() {
        let stats = &queue.stats;
        let name = format!("{}/{}", stats.account, stats.name);
        let totals = [stats.sent_total, stats.received_total, stats.deleted_total];
        if let Some(then) = known.get(&name) {
            // The totals of a recreated queue restart at zero.
            let rates = [0, 1, 2].map(|at| totals[at].saturating_sub(then[at]) as f64 / time.as_secs_f64());
            [
                queue.sent_per_second,
                queue.received_per_second,
                queue.deleted_per_second,
            ] = rates.map(Some);
            for (field, rate) in RATES.into_iter().zip(rates) {
                row[field] = rate.into();
            }
        }
        seen.insert(name, totals);
    }

    seen
}

/// Truncates `text` to the terminal height, so that the headers do not scroll out of view. The last line is left for
/// the cursor.
fn one_screen(text: String) -> String {
    match screen::size() {
        Some(size) => text.split_inclusive('\n').take(size.lines.max(2) - 1).collect(),
        None => text,
    }
}

fn row(queue: &Queue) -> [String; 14] {
    let rate = |rate: Option<f64>| or_dash(rate.map(|rate| format!("{rate:.0}")));
    let stats = &queue.stats;
    [
        stats.account.clone(),
        stats.name.clone(),
        or_dash(queue.partition),
        stats.visible.to_string(),
        stats.in_flight.to_string(),
        stats.delayed_without_quarantined().to_string(),
        stats.quarantined().to_string(),
        oldest_due(queue),
        activity::bytes(stats.bytes.to_string()),
        rate(queue.sent_per_second),
        rate(queue.received_per_second),
        rate(queue.deleted_per_second),
        stats.state.to_string(),
        outlook(queue),
    ]
}

fn lines(page: &QueuePage, accounts: &[ActiveAccount], sort: &str) -> String {
    let rows: Vec<_> = page.queues.iter().map(row).collect();
    let header = [
        "ACCOUNT",
        "NAME",
        "PARTITION",
        "VISIBLE",
        "IN-FLIGHT",
        "DELAYED",
        "QUARANTINED",
        "OLDEST",
        "BYTES",
        "SENT/s",
        "RECEIVED/s",
        "DELETED/s",
        "STATE",
        "OUTLOOK",
    ];

    let mut optional = vec![
        "OLDEST",
        "IN-FLIGHT",
        "SENT/s",
        "BYTES",
        "DELETED/s",
        "RECEIVED/s",
        "QUARANTINED",
        "DELAYED",
        "STATE",
        "PARTITION",
    ];
    optional.retain(|column| !column.eq_ignore_ascii_case(sort.trim_end_matches("-due")));

    let redundant = activity::redundant_column(accounts, page.accounts());
    let table = Table::new(header, &rows).optional(&optional).redundant(redundant);
    let table = table
        .unused(unused_column(&page.queues))
        .unused(unused_quarantine(&page.queues));
    let warning = outage::warning(&page.document).map_or_else(String::new, |warning| warning + "\n\n");
    warning + &activity::lines(accounts, redundant) + &table.text()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::connection::request::Answer;

    #[test]
    fn rates_are_known_from_the_second_look_on() {
        let look = |sent| {
            let list = json!({ "queues": [{ "account": "1", "name": "a", "sent_total": sent }] });
            QueuePage::new(Answer::read(list).unwrap()).unwrap()
        };
        let mut first = look(10);
        let known = add_rates(&mut first, &HashMap::new(), Duration::ZERO);
        assert_eq!(first.document, look(10).document);
        let mut second = look(30);
        add_rates(&mut second, &known, Duration::from_secs(2));
        assert_eq!(second.document["queues"][0]["sent_per_second"], 10.0);
        assert_eq!(second.queues[0].sent_per_second, Some(10.0));
        // Made anew in between.
        let mut third = look(3);
        add_rates(&mut third, &known, Duration::from_secs(2));
        assert_eq!(third.document["queues"][0]["sent_per_second"], 0.0);
    }

    #[test]
    fn it_has_its_help() {
        crate::invocation::help::check(&command());
    }
}
