//! Formats the state in which a command has left one job.

use std::collections::BTreeMap;

use rest_model::routes::{Job, JobWithTimeline};
use serde_json::Value;

use crate::connection::request::Answer;
use crate::display::output::counted;
use crate::display::shell::quote;
use crate::display::terminal::blank;
use crate::display::verbatim;
use crate::invocation::hints::with_account;
use crate::jobs::name::HasName;

/// Maximum number of steps that a line about undos names.
const NAMED_STEPS_MAX: usize = 5;

pub(in crate::jobs) fn state(job: &Job) -> String {
    format!("{} is {}\n", job.name(), blank(&job.state))
}

pub(in crate::jobs) fn submitted(job: &Job) -> String {
    if job.repetitions == 0 {
        return state(job);
    }
    format!("{} already exists ({})\n", job.name(), blank(&job.state))
}

pub(in crate::jobs) fn holds_key(job: &Job) -> String {
    format!(
        "{} already has this unique key ({})\n",
        job.name(),
        blank(&job.state)
    )
}

pub(in crate::jobs) fn replaced(job: &Job) -> String {
    format!(
        "{} has the new payload and start time ({})\n",
        job.name(),
        blank(&job.state)
    )
}

pub(in crate::jobs) fn ended(job: &Answer<JobWithTimeline>) -> String {
    let document = &job.document;
    match verbatim::field(document, "output").or_else(|| document.get("output").map(Value::to_string)) {
        Some(output) => format!("{}{output}\n", state(job)),
        None => state(job),
    }
}

/// Describes what a cancel of the job has to run, as in `the undos of charge, reserve`, if there is anything.
pub(in crate::jobs) fn due_undos(job: &Job) -> Option<String> {
    let workflow = job.workflow();
    match workflow.undos.as_deref() {
        Some(steps @ [_, ..]) => Some(undos_of(steps)),
        Some([]) | None => (workflow.cleanup == Some(true)).then(|| "its cleanup".to_owned()),
    }
}

fn undos_of(steps: &[String]) -> String {
    let noun = if steps.len() == 1 { "undo" } else { "undos" };
    format!("the {noun} of {}", step_list(steps))
}

/// Joins the names of the first [`NAMED_STEPS_MAX`] steps, and counts the others.
pub(super) fn step_list(steps: &[String]) -> String {
    let (named, others) = steps.split_at(steps.len().min(NAMED_STEPS_MAX));
    let named = blank(&named.join(", "));
    if others.is_empty() {
        named
    } else {
        format!("{named} and {}", counted(others.len(), "more step"))
    }
}

/// Formats the state of a job that was ended by force or discarded, with the undos that it has skipped.
pub(in crate::jobs) fn with_skipped_undos(job: &Job) -> String {
    let skipped = job.workflow().skipped_undos.as_deref();
    state(job)
        + &skipped
            .map(|steps| format!("skipped {}\n", undos_of(steps)))
            .unwrap_or_default()
}

pub(in crate::jobs) fn cancelled(job: &Job, tenant: &str) -> String {
    let has_no_undos = job.workflow().undos.as_ref().is_some_and(Vec::is_empty);
    let nothing = if has_no_undos {
        "it has nothing to undo\n"
    } else {
        ""
    };

    if job.workflow().cancelling == Some(true) {
        let name = job.name().to_string();
        let force = format!("holdfast jobs cancel {}{tenant} --force", quote(&name));
        let replay = format!("holdfast jobs replay {}{tenant}", quote(&name));
        let quarantine = if job.state == "quarantined" {
            format!("it is quarantined; to continue: {}\n", with_account(&replay))
        } else {
            String::new()
        };
        let undos = due_undos(job).unwrap_or_else(|| "its undos".to_owned());
        format!(
            "{name} is cancelling: it ends when a worker has run {undos}\n{quarantine}to end it now: {}\n",
            with_account(&force)
        )
    } else if job.state == "running" {
        state(job) + "its worker will be asked to stop at its next heartbeat\n" + nothing
    } else {
        with_skipped_undos(job) + nothing
    }
}

/// Returns a line about the `count` child jobs that a replay skipped because their parent no longer needs them, or an
/// empty string if `count` is zero.
pub(in crate::jobs) fn unwanted(count: u64) -> String {
    if count == 0 {
        return String::new();
    }
    let count = counted(count, "child job");
    format!("skipped {count} whose parent has ended or gone on; discard them, or replay them by ID\n")
}

/// Describes the jobs that an action has skipped, as in `2 that had ended, 1 whose lifetime is over`.
pub(in crate::jobs) fn skip_reasons(by_reason: &BTreeMap<String, u64>) -> String {
    let describe = |(reason, count): (&String, &u64)| {
        let words = match reason.as_str() {
            "gone" => "not found",
            "changed" => "that had changed",
            "ended" => "that had ended",
            "wrong_state" => "whose state does not allow the action",
            "workflow_waits" => "whose workflow's wait would time out",
            "not_wanted" => "whose parent no longer wants them",
            "expired" => "whose lifetime is over",
            "key_taken" => "whose unique key another job holds",
            other => other,
        };
        format!("{count} {}", blank(words))
    };

    if by_reason.is_empty() {
        return "the server has not recorded why".to_owned();
    }
    by_reason.iter().map(describe).collect::<Vec<_>>().join(", ")
}
