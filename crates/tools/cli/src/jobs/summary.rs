//! Short descriptions of why a job is waiting or has failed, worded the same in every list and page.

use jiff::Timestamp;
use rest_model::routes::Job;
use rest_model::time::Time;

use super::waits;
use crate::display::output::or_dash;
use crate::display::time::age;

/// The values of `--waiting-for`.
pub(super) const WAIT_REASONS: [&str; 14] = [
    "retry",
    "unsupported",
    "on_failure",
    "snoozed",
    "scheduled",
    "suspended",
    "sleep",
    "signal",
    "message",
    "children",
    "room",
    "limit",
    "group_held",
    "paused",
];

/// Returns whether a listed or shown job waits for `wanted`, which is one of [`WAIT_REASONS`].
pub(super) fn waits_for(job: &Job, wanted: &str) -> bool {
    job.summary().wait.as_ref().is_some_and(|wait| match wanted {
        "suspended" => matches!(
            &*wait.reason,
            "sleep" | "signal" | "message" | "children" | "room"
        ),
        _ => wait.reason == wanted,
    })
}

/// Returns the job's state, with a note while a cancel waits for a worker.
pub(super) fn state(job: &Job) -> String {
    if job.workflow().cancelling == Some(true) {
        format!("{} (cancelling)", job.state)
    } else if job.summary().cancel_requested == Some(true) {
        format!("{} (cancellation requested)", job.state)
    } else {
        job.state.to_string()
    }
}

/// Describes why the job is waiting. Falls back to the job's list of workflow waits if the job has several waits,
/// or a select.
pub(super) fn wait(job: &Job, now: Timestamp) -> Option<String> {
    let is_select = job
        .workflow()
        .waiting_for
        .as_ref()
        .is_some_and(|wait| wait.target == "select");
    let Some(wait) = job
        .summary()
        .wait
        .as_ref()
        .filter(|wait| wait.others.is_none() && !is_select)
    else {
        return waits::cell(job.workflow());
    };

    let reason = &*wait.reason;
    let name = or_dash(wait.name.as_ref());
    let until = wait.until.map(Time::timestamp);
    let left = until.and_then(|until| u64::try_from(until.as_second() - now.as_second()).ok());
    let timed = |subject: &str, preposition: &str| match left {
        Some(seconds @ 1..) => format!("{subject} {preposition} {}", age(seconds)),
        Some(0) | None => format!("{subject} due"),
    };

    Some(match (reason, wait.children) {
        ("retry", _) if wait.name.is_some() => timed(&format!("retry of {name}"), "in"),
        ("retry" | "scheduled", _) => timed(reason, "in"),
        ("snoozed", _) if wait.held_back == Some(true) => {
            format!(
                "held back: {} keeps failing",
                job.kind.as_deref().unwrap_or("its kind")
            )
        }
        ("snoozed", _) => timed("snooze", "ends in"),
        ("sleep", _) => timed(&format!("sleep {name}"), "ends in"),
        ("signal", _) => format!("signal {name}"),
        ("message", _) => format!("message {name}"),
        ("children", Some(1)) => format!("1 child of {name}"),
        ("children", Some(count)) => format!("{count} children of {name}"),
        ("children", None) => format!("children of {name}"),
        ("room", _) => format!("room for {name}"),
        ("unsupported", _) => format!("a worker for {}", job.kind.as_deref().unwrap_or("it")),
        ("on_failure", _) => "its failure hook".to_owned(),
        ("limit", _) => "a limit of the queue".to_owned(),
        ("group_held", _) => "the end of its group's hold".to_owned(),
        ("paused", _) => "the paused queue".to_owned(),
        _ => reason.to_owned(),
    })
}

/// Returns the code of a job's last error, or `-` if there is none.
pub(super) fn error_code(job: &Job) -> &str {
    job.error_code.as_deref().unwrap_or("-")
}

/// Formats the job's last error code, with the step in which the error occurred.
pub(super) fn failure(job: &Job) -> String {
    in_step(error_code(job), job.summary().failed_step.as_deref())
}

/// Formats an error code with the step in which the error occurred.
pub(super) fn in_step(code: &str, step: Option<&str>) -> String {
    match step {
        Some(step) => format!("{code} in {step}"),
        None => code.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(job: Value) -> Job {
        serde_json::from_value(job).unwrap()
    }

    #[test]
    fn each_wait_is_named_with_what_ends_it() {
        let now = "2030-01-01T00:00:00Z".parse().unwrap();
        let later = "2030-01-01T02:00:00Z";
        let earlier = "2029-12-31T00:00:00Z";
        for (given, expected) in [
            (json!({ "reason": "retry", "until": later }), "retry in 2h"),
            (json!({ "reason": "retry", "until": earlier }), "retry due"),
            (
                json!({ "reason": "scheduled", "until": later }),
                "scheduled in 2h",
            ),
            (
                json!({ "reason": "sleep", "name": "trial", "until": later }),
                "sleep trial ends in 2h",
            ),
            (
                json!({ "reason": "signal", "name": "approved" }),
                "signal approved",
            ),
            (
                json!({ "reason": "children", "name": "resize", "children": 12 }),
                "12 children of resize",
            ),
            (
                json!({ "reason": "unsupported", "until": later }),
                "a worker for export",
            ),
            (
                json!({ "reason": "snoozed", "until": later }),
                "snooze ends in 2h",
            ),
            (
                json!({ "reason": "snoozed", "until": later, "held_back": true }),
                "held back: export keeps failing",
            ),
            (json!({ "reason": "on_failure" }), "its failure hook"),
            (json!({ "reason": "of_a_later_version" }), "of_a_later_version"),
        ] {
            let job = read(json!({ "kind": "export", "wait": given }));
            assert_eq!(wait(&job, now).as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_job_without_a_wait_has_no_description() {
        assert_eq!(
            wait(&read(json!({ "state": "waiting" })), Timestamp::UNIX_EPOCH),
            None
        );
    }
}
