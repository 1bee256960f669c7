//! The words and the output with which a bulk action ends.

use admin_model::jobs::BulkJobAction;
use admin_model::operations::Operation;
use serde_json::json;

use crate::connection::request::{Answer, documents};
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};
use crate::jobs::printed::Output;

/// Fails if some of the `total` jobs that were named by id were skipped.
pub(super) fn require_all_done(skipped: u64, total: u64) -> Result<(), Failure> {
    if skipped == 0 {
        return Ok(());
    }

    Err(Failure::new(
        Kind::Partial,
        format!("{skipped} of {total} jobs were skipped"),
        "they do not exist, or their state does not allow the action",
        "check their states: holdfast jobs list",
    ))
}

pub(super) fn nothing_matches(action: BulkJobAction) -> Failure {
    let (verb, states) = words(action);
    Failure::new(
        Kind::NotFound,
        format!("there is nothing to {verb}"),
        format!("no {states} job matches"),
        "list the jobs: holdfast jobs list",
    )
}

/// Returns the output of an action. An action with an access key has no `operations`.
pub(super) fn output(
    action: BulkJobAction,
    text: String,
    (done, skipped): (u64, u64),
    operations: &[Answer<Operation>],
) -> Output {
    let document =
        json!({ "action": action, "done": done, "skipped": skipped, "operations": documents(operations) });
    Output::new("jobs.bulk", text, document)
}

/// Formats the result of an action on the jobs of `source`, which is an account or a queue.
pub(super) fn summary_line(action: BulkJobAction, source: &str, done: u64, skipped: u64) -> String {
    let or_other = match action {
        BulkJobAction::Replay => {
            ", or whose unique key is taken, or whose parent no longer wants them, or that have expired"
        }
        BulkJobAction::Run => ", or that are suspended workflows",
        BulkJobAction::Cancel | BulkJobAction::Discard => "",
    };
    let skipped = match skipped {
        0 => String::new(),
        count => format!("; skipped {count} that had changed{or_other}"),
    };

    format!(
        "{source}: {} completed for {}{skipped}\n",
        words(action).0,
        counted(done, "job")
    )
}

/// Returns the verb for an action, and the job states in which the action is allowed.
pub(super) const fn words(action: BulkJobAction) -> (&'static str, &'static str) {
    match action {
        BulkJobAction::Run => ("run", "queued or waiting"),
        BulkJobAction::Replay => ("replay", "quarantined"),
        BulkJobAction::Cancel => ("cancel", "queued, waiting or running"),
        BulkJobAction::Discard => ("discard", "quarantined"),
    }
}
