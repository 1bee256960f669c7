//! Formats the conditions that a workflow is waiting for.

use rest_model::workflow::{WaitView, WorkflowJson};

use crate::display::terminal::blank;

/// Maximum number of wait conditions shown for one job in a list.
const LISTED_MAX: usize = 3;

/// Returns a line for each condition that the job is waiting for, such as a signal or a timer.
pub(super) fn lines(workflow: &WorkflowJson) -> impl Iterator<Item = String> {
    workflow.waits.iter().flatten().map(|wait| {
        let until = until(wait).map_or_else(String::new, |until| format!(", until {until}"));
        blank(&format!("{}, since {}{until}", subject(wait), wait.since))
    })
}

/// Formats the conditions that a job is waiting for as one table cell, or returns `None` if there are none.
pub(super) fn cell(workflow: &WorkflowJson) -> Option<String> {
    let waits = workflow.waits.as_deref().unwrap_or_default();
    let named = waits.iter().take(LISTED_MAX).map(|wait| match until(wait) {
        // Truncate the timestamp to whole seconds.
        Some(until) => format!("{} until {until:.19}Z", subject(wait)),
        None => subject(wait),
    });
    let named = named.collect::<Vec<_>>().join(", ");
    match workflow.waits_total.unwrap_or(waits.len()) {
        0 => None,
        1..=LISTED_MAX => Some(named),
        count => Some(format!("{named} and {} more", count - LISTED_MAX)),
    }
}

fn subject(wait: &WaitView) -> String {
    let name = &wait.name;
    match (&*wait.target, &wait.of) {
        ("time", _) => format!("timer {name}"),
        ("room", _) => format!("room for {name}"),
        ("retry", _) => format!("retry of {name}"),
        ("select", _) => {
            let sources = wait.channels.iter().chain(&wait.signals).flatten();
            format!(
                "select {} ({name})",
                sources.map(String::as_str).collect::<Vec<_>>().join(" or ")
            )
        }
        (what, Some(source)) => format!("{what} {source} ({name})"),
        (what, None) => format!("{what} {name}"),
    }
}

/// Returns the deadline of a wait. A wait for capacity (`room`) never times out.
fn until(wait: &WaitView) -> Option<String> {
    if wait.target == "room" {
        None
    } else {
        Some(wait.until.to_string())
    }
}
