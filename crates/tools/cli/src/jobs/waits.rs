//! Formats the conditions that a workflow is waiting for.

use holdfast_worker::WaitingFor;

use super::answers::JobStatus;
use crate::display::output::or_dash;
use crate::display::terminal::blank;

/// Maximum number of wait conditions shown for one job in a list.
const LISTED_MAX: usize = 3;

/// Returns a line for each condition that the job is waiting for, such as a signal or a timer.
pub(super) fn lines(status: &JobStatus) -> impl Iterator<Item = String> {
    status.waits.iter().map(|wait| {
        let until = until(wait).map_or_else(String::new, |until| format!(", until {until}"));
        blank(&format!(
            "{}, since {}{until}",
            subject(wait),
            or_dash(wait.since.as_ref())
        ))
    })
}

/// Formats the conditions that a job is waiting for as one table cell, or returns `None` if there are none.
pub(super) fn cell(status: &JobStatus) -> Option<String> {
    let waits = &status.waits;
    let named = waits.iter().take(LISTED_MAX).map(|wait| match until(wait) {
        // Truncate the timestamp to whole seconds.
        Some(until) => format!("{} until {until:.19}Z", subject(wait)),
        None => subject(wait),
    });
    let named = named.collect::<Vec<_>>().join(", ");
    match status.waits_total.unwrap_or(waits.len()) {
        0 => None,
        1..=LISTED_MAX => Some(named),
        count => Some(format!("{named} and {} more", count - LISTED_MAX)),
    }
}

fn subject(wait: &WaitingFor) -> String {
    let name = &wait.name;
    match (wait.what.as_str(), &wait.of) {
        ("time", _) => format!("timer {name}"),
        ("room", _) => format!("room for {name}"),
        ("retry", _) => format!("retry of {name}"),
        (what, Some(source)) => format!("{what} {source} ({name})"),
        (what, None) => format!("{what} {name}"),
    }
}

/// Returns the deadline of a wait. A wait for capacity (`room`) never times out.
fn until(wait: &WaitingFor) -> Option<&str> {
    if wait.what == "room" {
        None
    } else {
        wait.until.as_deref()
    }
}
