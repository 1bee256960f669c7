//! The words and the output with which a bulk action ends.

use admin_model::jobs::BulkJobAction;
use admin_model::operations::{Operation, Progress};
use rest_model::queue_control::JobsActionOutcome;
use serde_json::json;

use crate::connection::request::{Answer, documents};
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};
use crate::jobs::printed::{Output, skip_reasons};

/// Returns the counts of an operation in the form of the jobs API, in which `done` includes `requested`.
pub(super) fn outcome_of(operation: &Progress) -> JobsActionOutcome {
    JobsActionOutcome {
        done: operation.done + operation.requested,
        requested: operation.requested,
        skipped: operation.skipped,
        skipped_by_reason: operation.skipped_by_reason.clone(),
        next: None,
    }
}

/// Adds the counts of one page or one account to `sum`.
pub(super) fn add(sum: &mut JobsActionOutcome, part: &JobsActionOutcome) {
    sum.done += part.done;
    sum.requested += part.requested;
    sum.skipped += part.skipped;
    for (reason, count) in &part.skipped_by_reason {
        *sum.skipped_by_reason.entry(reason.clone()).or_default() += count;
    }
}

/// Fails if some of the jobs that were named by id were skipped.
pub(super) fn require_all_done(outcome: &JobsActionOutcome) -> Result<(), Failure> {
    let skipped = outcome.skipped;
    if skipped == 0 {
        return Ok(());
    }

    Err(Failure::new(
        Kind::Partial,
        format!(
            "{skipped} of {} jobs were skipped{}",
            outcome.done + skipped,
            requested_clause(outcome)
        ),
        skip_reasons(&outcome.skipped_by_reason),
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
    outcome: &JobsActionOutcome,
    operations: &[Answer<Operation>],
) -> Output {
    let document = json!({
        "action": action,
        "done": outcome.done,
        "requested": outcome.requested,
        "skipped": outcome.skipped,
        "skipped_by_reason": outcome.skipped_by_reason,
        "operations": documents(operations),
    });
    Output::new("jobs.bulk", text, document)
}

/// Formats the result of an action on the jobs of `source`, which is an account or a queue.
pub(super) fn summary_line(action: BulkJobAction, source: &str, outcome: &JobsActionOutcome) -> String {
    let skipped = match outcome.skipped {
        0 => String::new(),
        count => format!("; skipped {count} ({})", skip_reasons(&outcome.skipped_by_reason)),
    };

    format!(
        "{source}: {} completed for {}{}{skipped}\n",
        words(action).0,
        counted(outcome.done.saturating_sub(outcome.requested), "job"),
        requested_clause(outcome)
    )
}

/// Returns a clause about the cancelled jobs that have not ended yet, or an empty string if there are none.
fn requested_clause(outcome: &JobsActionOutcome) -> String {
    match outcome.requested {
        0 => String::new(),
        count => format!(
            "; cancellation requested for {} that a worker has yet to stop or undo",
            counted(count, "job")
        ),
    }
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
