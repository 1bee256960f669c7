//! Request rates of accounts, busiest first, to show which account is flooding a server.

use admin_model::accounts::activity::{ActiveAccount, ActivityList, ActivityQuery, ListActivity};
use admin_model::route::Nothing;

use crate::connection::operator::Operator;
use crate::connection::request::Answer;
use crate::display::output::or_dash;
use crate::display::quantity::size;
use crate::display::screen;
use crate::display::table::Table;
use crate::invocation::failure::Failure;

/// Number of busiest accounts that are shown together with a list of queues.
pub(crate) const ACCOUNTS: u32 = 5;

/// Returns the accounts with the most requests.
pub(crate) fn busiest(operator: &Operator, accounts: u32) -> Result<Answer<ActivityList>, Failure> {
    let max = Some(accounts as usize);
    operator.fetch::<ListActivity>(&Nothing {}, &ActivityQuery { max })
}

/// Formats a rate per second.
pub(super) fn rate(per_second: f64) -> String {
    // Small rates are not rounded to 0, because a few slow requests can keep a processor busy.
    if per_second > 0.0 && per_second < 1.0 {
        "<1".to_owned()
    } else {
        format!("{per_second:.0}")
    }
}

/// Formats a cell that holds a byte count. Adds a unit on a terminal, and leaves the number unchanged otherwise.
pub(crate) fn bytes(cell: String) -> String {
    match (screen::size(), cell.parse()) {
        (Some(_), Ok(bytes)) => size(bytes),
        (None, _) | (_, Err(_)) => cell,
    }
}

/// Returns the header of the account column if all `accounts` and queues have the same account number. The table can
/// then hide that column.
pub(crate) fn redundant_column<'a>(
    accounts: &'a [ActiveAccount],
    accounts_of_queues: impl Iterator<Item = &'a str>,
) -> Option<&'static str> {
    let numbers = accounts.iter().map(|active| active.account.as_str());
    let mut numbers = numbers.chain(accounts_of_queues);
    let first = numbers.next();
    numbers.all(|number| Some(number) == first).then_some("ACCOUNT")
}

/// Returns a table of accounts followed by an empty line, or an empty string if there are no accounts.
pub(crate) fn lines(accounts: &[ActiveAccount], redundant: Option<&str>) -> String {
    let row = |active: &ActiveAccount| {
        let rates = active.per_second;
        [
            active.account.clone(),
            or_dash(active.name.as_ref()),
            rate(rates.requests),
            rate(rates.sends),
            rate(rates.receives),
            rate(rates.empty_receives),
            rate(rates.refused),
            bytes(rate(rates.bytes_in)),
            bytes(rate(rates.bytes_out)),
        ]
    };
    let rows: Vec<_> = accounts.iter().map(row).collect();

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
