//! What accounts ask of a server: who floods it comes first.

use serde_json::{Value, json};

use crate::connection::operator::{Operator, items, text};
use crate::display::quantity::size;
use crate::display::screen;
use crate::display::table::Table;
use crate::invocation::failure::{Failure, Kind};

/// Accounts that are shown beside queues.
pub(crate) const ACCOUNTS: u32 = 5;

/// Returns the accounts with most requests. An older server does not count them, and has none to show.
pub(crate) fn busiest(operator: &Operator, accounts: u32) -> Result<Value, Failure> {
    match operator.get(&format!("/activity?max={accounts}")) {
        Err(failure) if failure.kind == Kind::NotFound => Ok(json!({ "accounts": [] })),
        answered => answered,
    }
}

/// Returns what an account asks a second, as text.
pub(crate) fn rate(account: &Value, name: &str) -> String {
    match account["per_second"][name].as_f64() {
        None => "-".to_owned(),
        // A few slow requests can keep a processor busy.
        Some(rate) if rate > 0.0 && rate < 1.0 => "<1".to_owned(),
        Some(rate) => format!("{rate:.0}"),
    }
}

/// Returns a cell of whole bytes: with a unit on a terminal, and as it is for programs.
pub(crate) fn bytes(cell: String) -> String {
    match (screen::size(), cell.parse()) {
        (Some(_), Ok(bytes)) => size(bytes),
        (None, _) | (_, Err(_)) => cell,
    }
}

/// Returns the column of accounts if all these accounts and queues would have the same number in it.
pub(crate) fn redundant_column(accounts: &Value, queues: &Value) -> Option<&'static str> {
    let all = items(accounts, "accounts").chain(items(queues, "queues"));
    let mut numbers = all.map(|item| &item["account"]);
    let first = numbers.next();
    numbers.all(|number| Some(number) == first).then_some("ACCOUNT")
}

/// Returns a table of the accounts in a document, with an empty line behind it; nothing if there are none.
pub(crate) fn lines(document: &Value, redundant: Option<&str>) -> String {
    let row = |account: &Value| {
        [
            text(account, "account"),
            text(account, "name"),
            rate(account, "requests"),
            rate(account, "sends"),
            rate(account, "receives"),
            rate(account, "empty_receives"),
            rate(account, "refused"),
            bytes(rate(account, "bytes_in")),
            bytes(rate(account, "bytes_out")),
        ]
    };
    let rows: Vec<_> = items(document, "accounts").map(row).collect();
    if rows.is_empty() {
        return String::new();
    }
    let header = [
        "ACCOUNT",
        "NAME",
        "REQUESTS/s",
        "SENDS/s",
        "RECEIVES/s",
        "EMPTY/s",
        "REFUSED/s",
        "BYTES-IN/s",
        "BYTES-OUT/s",
    ];
    let optional = [
        "REFUSED/s",
        "SENDS/s",
        "RECEIVES/s",
        "BYTES-IN/s",
        "BYTES-OUT/s",
        "EMPTY/s",
    ];
    let table = Table::new(header, &rows).optional(&optional).redundant(redundant);
    table.text() + "\n"
}
