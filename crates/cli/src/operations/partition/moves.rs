//! Moving accounts: starting a move, watching it, and the moves of a rebalancing one after the other.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::accounts::activity::bytes;
use crate::connection::operator::{Operator, items, text};
use crate::connection::outage;
use crate::connection::session::confirm;
use crate::display::output::{complain, counted};
use crate::display::progress::Progress;
use crate::display::quantity::size;
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};

/// Pauses between two looks at a move. The first are short, because a small account moves at once.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// How long it bears with a server that does not answer: a move continues after a restart or a failover.
const PATIENCE: Duration = Duration::from_secs(60);
const BALANCED: &str = "no move would make the partitions more even\n";

/// Starts a move, and returns it.
pub(super) fn start(operator: &Operator, account: &str, to: u64) -> Result<Value, Failure> {
    operator.post("/partitions/moves", json!({ "tenant": account, "to": to }))
}

/// Shows the progress of a move, and returns it when it is done. Fails if it was cancelled.
pub(super) fn watch(operator: &Operator, mut moved: Value, is_silent: bool) -> Result<Value, Failure> {
    let path = format!("/partitions/moves/{}", text(&moved, "id"));
    let progress = Progress::bytes("copying", 0, is_silent);
    let (mut pause, mut answered) = (PAUSE_MIN, Instant::now());
    while moved["state"] != "done" {
        if moved["state"] == "cancelled" {
            return Err(cancelled(&moved));
        }
        if let Some(total @ 1..) = moved["total_bytes"].as_u64() {
            progress.of(total);
            progress.at(moved["copied_bytes"].as_u64().unwrap_or_default());
        }
        thread::sleep(pause);
        pause = (pause * 2).min(PAUSE_MAX);
        match operator.get(&path) {
            Ok(now) => (moved, answered) = (now, Instant::now()),
            Err(failure) if failure.kind == Kind::Unavailable && answered.elapsed() < PATIENCE => {}
            Err(failure) => {
                let operation = text(&moved, "operation");
                let hint = format!("the move was started; see: holdfast ops watch {operation}");
                return Err(Failure { hint, ..failure });
            }
        }
    }
    Ok(moved)
}

fn cancelled(moved: &Value) -> Failure {
    Failure::new(
        Kind::Failed,
        format!("the move of account {} was cancelled", text(moved, "account")),
        moved["reason"].as_str().unwrap_or("an operator cancelled it"),
        format!(
            "the account is still in partition {}, with all its messages; once the cause is gone, start the move again",
            moved["from"]
        ),
    )
}

/// Says what a move has done, or how to follow it.
pub(super) fn line(moved: &Value) -> String {
    let account = text(moved, "account");
    let way = format!(
        "account {account} from partition {} to {}",
        moved["from"], moved["to"]
    );
    if moved["state"] != "done" {
        let operation = text(moved, "operation");
        return format!("moving {way}; see `holdfast ops watch {operation}`\n");
    }
    let pause = moved["pause_millis"].as_u64();
    let pause = pause.map_or_else(String::new, |millis| format!("; it was paused for {millis} ms"));
    format!("moved {way}{pause}\n")
}

/// Returns the moves that would even out the partitions.
pub(super) fn propose(operator: &Operator) -> Result<Value, Failure> {
    operator.get("/partitions/rebalance")
}

/// Returns a table of proposed moves.
pub(super) fn proposed(plan: &Value) -> String {
    let row = |planned: &Value| {
        [
            text(planned, "account"),
            text(planned, "name"),
            text(planned, "from"),
            text(planned, "to"),
            bytes(text(planned, "bytes")),
        ]
    };
    let rows = Vec::from_iter(items(plan, "moves").map(row));
    match rows.is_empty() {
        true => BALANCED.to_owned(),
        false => table(["ACCOUNT", "NAME", "FROM", "TO", "BYTES"], &rows),
    }
}

/// Asks, carries out the proposed moves, and returns them. It stops at the first that fails, because the later ones count on it.
pub(super) fn rebalance(operator: &Operator, yes: bool, is_silent: bool) -> Result<Value, Failure> {
    let plan = propose(operator)?;
    outage::require_whole(&plan, "cannot rebalance")?;
    let planned = Vec::from_iter(items(&plan, "moves"));
    if !planned.is_empty() {
        if !is_silent {
            complain(proposed(&plan).trim_end());
        }
        let total = size(planned.iter().filter_map(|one| one["bytes"].as_u64()).sum());
        let accounts = counted(planned.len(), "account");
        confirm(&format!("This will move {accounts} with {total}"), yes)?;
    }
    let mut done = Vec::new();
    for one in &planned {
        let to = one["to"].as_u64().unwrap_or_default();
        let started = start(operator, &text(one, "account"), to);
        let moved = started.and_then(|moved| watch(operator, moved, is_silent));
        let moved = moved.map_err(|failure| stopped(failure, done.len(), planned.len()))?;
        if !is_silent {
            complain(line(&moved).trim_end());
        }
        done.push(moved);
    }
    Ok(json!({ "moves": done }))
}

fn stopped(failure: Failure, done: usize, planned: usize) -> Failure {
    if done == 0 {
        return failure;
    }
    Failure::new(
        Kind::Partial,
        format!("moved only {done} of {planned} accounts"),
        format!("{}: {}", failure.what, failure.cause),
        "completed moves are kept; check `holdfast ops list`, and rebalance again for the rest",
    )
}

/// Says what a rebalancing has done.
pub(super) fn rebalanced(document: &Value) -> String {
    match items(document, "moves").count() {
        0 => BALANCED.to_owned(),
        count => format!("moved {}\n", counted(count, "account")),
    }
}
