//! Formats the details of one job for `jobs show`.

use jiff::Timestamp;
use rest_model::job::ProgressJson;
use rest_model::routes::{Job, JobWithTimeline};
use rest_model::workflow::ChildCounts;
use serde_json::json;

use super::outcomes::step_list;
use super::values::{
    attempt, backoff, by_state, labelled, labelled_once, running_cell, user_json, worker_cell,
};
use crate::connection::request::Answer;
use crate::display::output::or_dash;
use crate::display::shell::quote;
use crate::invocation::hints::with_account;
use crate::jobs::name::HasName;
use crate::jobs::summary::{self, error_code};
use crate::jobs::waits;

/// Formats the details of a job. `tenant` is the `--tenant` option for suggested commands, from `tenant_option`.
pub(in crate::jobs) fn job(job: &Answer<JobWithTimeline>, tenant: &str) -> String {
    let error = job.error.as_ref();
    let result = job.result.as_ref();
    let metadata = job.metadata.as_ref().filter(|metadata| !metadata.is_empty());
    let reason = error
        .map(|error| &error.code)
        .filter(|code| *code != error_code(job));

    let mut lines = vec![
        ("id", job.id.to_string()),
        ("queue", job.queue.to_string()),
        ("state", summary::state(job)),
        ("worker", worker_cell(job)),
        ("running for", running_cell(job)),
        ("kind", or_dash(job.kind.as_ref())),
        ("group", or_dash(job.group.as_ref())),
        ("payload version", job.payload_version.to_string()),
        ("created", or_dash(job.created.as_ref())),
        ("run at", or_dash(job.run_at.as_ref())),
        ("expires at", or_dash(job.expires_at.as_ref())),
        ("failure hook", or_dash(failure_hook(job))),
        ("schedule", or_dash(job.schedule.as_ref())),
        ("scheduled at", or_dash(job.scheduled_at.as_ref())),
        ("unique key", or_dash(job.options.unique_key.as_ref())),
        ("unique until", or_dash(job.options.unique_until.as_ref())),
        ("timeout seconds", or_dash(job.options.timeout_seconds)),
        ("backoff", or_dash(job.options.backoff.as_ref().map(backoff))),
        ("attempt", attempt(job)),
        ("progress", or_dash(job.progress.as_ref().map(job_progress))),
    ];

    lines.extend(workflow(job));
    lines.extend([
        ("replays", job.epoch.to_string()),
        ("blocked submits", or_dash(job.blocked_submissions)),
        ("result", or_dash(result.map(|result| &result.key))),
        ("result state", or_dash(result.map(|result| &result.state))),
        ("failed step", or_dash(job.summary().failed_step.as_ref())),
        ("error code", error_code(job).to_owned()),
        ("reason", or_dash(reason)),
        (
            "error type",
            or_dash(error.and_then(|error| error.error_type.as_ref())),
        ),
        ("error", or_dash(error.and_then(|error| error.message.as_ref()))),
        ("payload", user_json(&job.document, "payload")),
        ("body", user_json(&job.document, "body")),
        ("metadata", or_dash(metadata.map(|metadata| json!(metadata)))),
        ("output bytes", or_dash(job.output_bytes)),
        ("output", user_json(&job.document, "output")),
    ]);

    let stack = error.and_then(|error| error.stack.as_deref()).unwrap_or_default();
    lines.extend(labelled_once("stack", stack.trim().lines().map(str::to_owned)));

    let earlier = job.earlier_errors.iter().map(|error| {
        format!(
            "attempt {}  {}  {}: {}",
            error.attempt, error.at, error.code, error.message
        )
    });
    lines.extend(labelled_once("earlier errors", earlier));

    let is_revealed = job.document.get("payload").is_some() || job.document["body"].is_string();
    let has_ended = matches!(&*job.state, "succeeded" | "cancelled" | "discarded");
    if error.is_some() && !is_revealed && !has_ended {
        let name = job.name().to_string();
        let command = format!("holdfast jobs show {}{tenant} --payload", quote(&name));
        lines.push(("error details", with_account(&command)));
    }

    labelled(&lines)
}

fn workflow(job: &Job) -> Vec<(&'static str, String)> {
    let workflow = job.workflow();
    let parent = workflow
        .parent
        .as_ref()
        .map(|parent| format!("{}/{}", parent.queue, parent.id));

    let mut lines = vec![("parent", or_dash(parent))];
    let mut awaited: Vec<_> = waits::lines(workflow).collect();
    if awaited.is_empty() {
        awaited.extend(summary::wait(job, Timestamp::now()));
    }
    lines.extend(labelled_once("waiting for", awaited));

    lines.push(("if run now", or_dash(run_effect(job))));
    lines.push(("unread messages", or_dash(workflow.unread)));
    let due = workflow.undos.as_deref().filter(|steps| !steps.is_empty());
    lines.push(("undos due", or_dash(due.map(step_list))));
    lines.push((
        "undos skipped",
        or_dash(workflow.skipped_undos.as_deref().map(step_list)),
    ));
    lines.push((
        "cleanup",
        or_dash((workflow.cleanup == Some(true)).then_some("on cancel")),
    ));
    lines.push((
        "children",
        or_dash(workflow.children.as_ref().map(children_by_state)),
    ));
    lines.push(("parts forgotten", or_dash(workflow.parts_forgotten)));
    lines.push(("continuations", or_dash(job.continuations)));
    lines
}

fn failure_hook(job: &Job) -> Option<String> {
    match &job.next_state {
        Some(state) => Some(format!("due; then the job is {state}")),
        None => (job.summary().has_failure_hook == Some(true))
            .then(|| "runs if the job fails for good".to_owned()),
    }
}

/// Describes what `jobs run` would do to a suspended workflow.
fn run_effect(job: &Job) -> Option<&'static str> {
    match job.summary().run_effect.as_deref()? {
        "retries_step" => Some("its steps are retried"),
        "ends_sleep" => Some("its sleep ends"),
        "times_out_signal" => Some("its wait for a signal times out"),
        "times_out_message" => Some("its wait for a message times out"),
        "times_out_select" => Some("its select times out"),
        "times_out_children" => Some("its wait for children times out"),
        _ => None,
    }
}

fn children_by_state(children: &ChildCounts) -> String {
    let counts = [
        children.queued,
        children.running,
        children.waiting,
        children.quarantined,
        children.succeeded,
        children.cancelled,
        children.discarded,
    ];
    by_state(counts.map(u64::from))
}

fn job_progress(progress: &ProgressJson) -> String {
    let parts = [
        progress.done.map(|done| done.to_string()),
        progress.total.map(|total| format!("of {total}")),
        progress.text.as_deref().map(str::to_owned),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}
