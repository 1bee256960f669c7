//! Formats jobs, timelines and quarantine groups as human-readable text.

use std::fmt::Display;

use admin_model::jobs::JobExcerpt;
use jiff::Timestamp;
use rest_model::backoff::BackoffJson;
use rest_model::job::{JobPage, ProgressJson};
use rest_model::replay::{BulkReplay, Group};
use rest_model::routes::{Job, JobWithTimeline};
use rest_model::time::Time;
use rest_model::timeline::EventView;
use rest_model::workflow::ChildCounts;
use serde_json::{Value, json};

use super::fields::merge;
use super::name::HasName;
use super::summary::{self, error_code};
use super::waits;
use crate::connection::operator::with_schema;
use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::display::output::{counted, or_dash};
use crate::display::shell::{option, quote};
use crate::display::table::Table;
use crate::display::terminal::{blank, escape};
use crate::display::time::exact;
use crate::display::verbatim;
use crate::invocation::hints::with_account;

/// Name of the table column that shows why a job is waiting.
const WAIT_COLUMN: &str = "WAITING-FOR";
/// Name of the table column that shows a job's group.
const GROUP_COLUMN: &str = "GROUP";
/// Maximum number of steps that a line about undos names.
const NAMED_STEPS_MAX: usize = 5;
/// Names of the table columns that show which worker is running a job, and for how long.
const WORKER_COLUMN: &str = "WORKER";
const RUNNING_COLUMN: &str = "RUNNING-FOR";

/// The states of a job, in lifecycle order.
pub(super) const STATES: [&str; 7] = [
    "queued",
    "running",
    "waiting",
    "quarantined",
    "succeeded",
    "cancelled",
    "discarded",
];

/// The output of a command, both as a JSON document and as human-readable text.
pub(super) struct Output {
    schema: &'static str,
    document: Value,
    text: String,
}

/// A row in the list of jobs across all queues.
pub(super) struct JobRow {
    pub(super) account: String,
    pub(super) job: Job,
    pub(super) revealed: Option<JobExcerpt>,
}

/// A row in the list of quarantine groups across all queues.
pub(super) struct GroupRow {
    pub(super) account: String,
    pub(super) queue: String,
    pub(super) error_code: Option<String>,
    pub(super) kind: Option<String>,
    pub(super) payload_version: u32,
    pub(super) count: u64,
    pub(super) since: Option<Time>,
}

impl Output {
    pub(super) const fn new(schema: &'static str, text: String, document: Value) -> Self {
        Self {
            schema,
            document,
            text,
        }
    }

    /// Creates the output from a server response, whose JSON is passed through unchanged.
    pub(super) fn from_response<T>(schema: &'static str, answer: Answer<T>, print: fn(&T) -> String) -> Self {
        Self::new(schema, print(&answer.reply), answer.document)
    }

    /// Returns whether the output is a list with at least one job.
    pub(super) fn has_jobs(&self) -> bool {
        self.document["jobs"].get(0).is_some()
    }

    pub(super) fn render(mut self, session: &Session, as_json: bool) -> String {
        if !as_json {
            return self.text;
        }
        if let Some(tenant) = session.tenant() {
            merge(&mut self.document, json!({ "tenant": tenant }));
        }
        with_schema(self.schema, self.document)
    }
}

pub(super) fn state(job: &Job) -> String {
    format!("{} is {}\n", job.name(), blank(&job.state))
}

pub(super) fn submitted(job: &Job) -> String {
    if job.repetitions == 0 {
        return state(job);
    }
    format!("{} already exists ({})\n", job.name(), blank(&job.state))
}

pub(super) fn holds_key(job: &Job) -> String {
    format!(
        "{} already has this unique key ({})\n",
        job.name(),
        blank(&job.state)
    )
}

pub(super) fn replaced(job: &Job) -> String {
    format!(
        "{} has the new payload and start time ({})\n",
        job.name(),
        blank(&job.state)
    )
}

pub(super) fn ended(job: &Answer<JobWithTimeline>) -> String {
    let document = &job.document;
    match verbatim::field(document, "output").or_else(|| document.get("output").map(Value::to_string)) {
        Some(output) => format!("{}{output}\n", state(job)),
        None => state(job),
    }
}

/// Describes what a cancel of the job has to run, as in `the undos of charge, reserve`, if there is anything.
pub(super) fn due_undos(job: &Job) -> Option<String> {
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
fn step_list(steps: &[String]) -> String {
    let (named, others) = steps.split_at(steps.len().min(NAMED_STEPS_MAX));
    let named = blank(&named.join(", "));
    if others.is_empty() {
        named
    } else {
        format!("{named} and {}", counted(others.len(), "more step"))
    }
}

/// Formats the state of a job that was ended by force or discarded, with the undos that it has skipped.
pub(super) fn with_skipped_undos(job: &Job) -> String {
    let skipped = job.workflow().skipped_undos.as_deref();
    state(job)
        + &skipped
            .map(|steps| format!("skipped {}\n", undos_of(steps)))
            .unwrap_or_default()
}

pub(super) fn cancelled(job: &Job, tenant: &str) -> String {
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

/// Formats the details of a job. `tenant` is the `--tenant` option for suggested commands, from [`tenant_option`].
pub(super) fn job(job: &Answer<JobWithTimeline>, tenant: &str) -> String {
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

/// Formats numbers of jobs, which are in the order of [`STATES`].
fn by_state(counts: [u64; STATES.len()]) -> String {
    let states = counts.into_iter().zip(STATES).filter(|(count, _)| *count != 0);
    let states: Vec<_> = states.map(|(count, state)| format!("{count} {state}")).collect();
    states.join(", ")
}

/// Formats each label and value as a line, skipping empty or unknown values and removing control characters.
pub(super) fn labelled(lines: &[(&str, String)]) -> String {
    let known = lines
        .iter()
        .filter(|(_, value)| !["", "-"].contains(&value.as_str()));
    known
        .map(|(label, value)| format!("{label:<17}{}\n", blank(value)))
        .collect()
}

/// Pairs the first line with `label`, and the remaining lines with an empty label.
pub(super) fn labelled_once(
    label: &str,
    lines: impl IntoIterator<Item = String>,
) -> impl Iterator<Item = (&str, String)> {
    std::iter::once(label).chain(std::iter::repeat("")).zip(lines)
}

pub(super) fn backoff(backoff: &BackoffJson) -> String {
    let [first, max] = [backoff.first_seconds, backoff.max_seconds].map(or_dash);
    // Print fractions as the server writes them, such as `2.0`.
    let [factor, jitter] = [backoff.factor, backoff.jitter].map(|number| or_dash(number.map(Value::from)));
    format!("{first}s to {max}s, factor {factor}, jitter {jitter}")
}

fn job_progress(progress: &ProgressJson) -> String {
    let parts = [
        progress.done.map(|done| done.to_string()),
        progress.total.map(|total| format!("of {total}")),
        progress.text.as_deref().map(str::to_owned),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Formats the jobs of one queue as a table, followed by the job counts of the whole queue.
pub(super) fn list(jobs: &[Answer<Job>], page: &JobPage<'_>) -> String {
    let row = |job: &Answer<Job>| {
        [
            blank(&job.id),
            blank(&summary::state(job)),
            cell(job.kind.as_ref()),
            cell(job.group.as_ref()),
            job.payload_version.to_string(),
            attempt(job),
            ago(job.created),
            summary::failure(job),
            worker_cell(job),
            running_cell(job),
            wait_cell(job),
        ]
    };
    let rows: Vec<_> = longest_running_first(jobs, |job| &job.reply)
        .into_iter()
        .map(row)
        .collect();
    let has_running = jobs.iter().any(|job| job.summary().running.is_some());

    let mut printed = if rows.is_empty() {
        "no jobs found\n".to_owned()
    } else {
        let header = [
            "ID",
            "STATE",
            "KIND",
            GROUP_COLUMN,
            "VERSION",
            "ATTEMPT",
            "CREATED",
            "ERROR",
            WORKER_COLUMN,
            RUNNING_COLUMN,
            WAIT_COLUMN,
        ];
        let optional = ["ATTEMPT", "KIND", GROUP_COLUMN, "CREATED", "VERSION"];
        Table::new(header, &rows)
            .optional(&optional)
            .unused(unused_column(jobs.iter().map(|job| &job.reply)))
            .unused(jobs.iter().all(|job| job.group.is_none()).then_some(GROUP_COLUMN))
            .unused((!has_running).then_some(WORKER_COLUMN))
            .unused((!has_running).then_some(RUNNING_COLUMN))
            .text()
    };

    if let Some(next) = page.next.as_deref() {
        printed += &format!("more: {}\n", option("after", next));
    }
    let counts = by_state(STATES.map(|state| page.counts.get(state).copied().unwrap_or(0)));
    if !counts.is_empty() {
        printed += &format!("total: {counts}\n");
    }

    printed
        + &format!(
            "ended jobs are remembered for {}\n",
            age(Some(page.remembers_since))
        )
}

pub(super) fn list_all(jobs: &[JobRow], next: Option<&str>, searched: Option<usize>) -> String {
    let row = |JobRow { account, job, .. }: &JobRow| {
        [
            job.name().to_string(),
            blank(&summary::state(job)),
            cell(job.kind.as_ref()),
            cell(job.group.as_ref()),
            attempt(job),
            ago(job.created),
            summary::failure(job),
            blank(account),
            worker_cell(job),
            running_cell(job),
            wait_cell(job),
        ]
    };
    let rows: Vec<_> = longest_running_first(jobs, |row| &row.job)
        .into_iter()
        .map(row)
        .collect();
    let has_running = jobs.iter().any(|row| row.job.summary().running.is_some());

    let header = [
        "JOB",
        "STATE",
        "KIND",
        GROUP_COLUMN,
        "ATTEMPT",
        "CREATED",
        "ERROR",
        "ACCOUNT",
        WORKER_COLUMN,
        RUNNING_COLUMN,
        WAIT_COLUMN,
    ];
    let mut printed = if rows.is_empty() {
        "no jobs found\n".to_owned()
    } else if jobs.iter().any(|row| row.revealed.is_some()) {
        with_inputs(jobs)
    } else {
        Table::new(header, &rows)
            .optional(&["ACCOUNT", "ATTEMPT", "KIND", GROUP_COLUMN, "CREATED"])
            .unused(
                jobs.iter()
                    .all(|row| row.job.group.is_none())
                    .then_some(GROUP_COLUMN),
            )
            .unused(unused_column(jobs.iter().map(|row| &row.job)))
            .unused((!has_running).then_some(WORKER_COLUMN))
            .unused((!has_running).then_some(RUNNING_COLUMN))
            .text()
    };

    if let Some(searched) = searched {
        printed += &format!("searched {}\n", counted(searched, "payload"));
    }
    if let Some(next) = next {
        printed += &format!("more: {}\n", option("after", next));
    }
    printed
}

/// Formats the table for `--show-inputs`, which omits some columns to leave space for error messages and inputs.
fn with_inputs(jobs: &[JobRow]) -> String {
    let row = |JobRow {
                   account,
                   job,
                   revealed,
               }: &JobRow| {
        let revealed = revealed.as_ref();
        let shown = |text: Option<&str>| escape(text.unwrap_or("-")).into_owned();
        let is_cut = revealed.is_some_and(|excerpt| excerpt.input_is_cut);
        [
            job.name().to_string(),
            blank(&summary::state(job)),
            blank(account),
            wait_cell(job),
            summary::failure(job),
            shown(revealed.and_then(|excerpt| excerpt.error_message.as_deref())),
            shown(revealed.and_then(|excerpt| excerpt.input.as_deref())) + if is_cut { "..." } else { "" },
        ]
    };
    let rows: Vec<_> = jobs.iter().map(row).collect();

    let header = [
        "JOB",
        "STATE",
        "ACCOUNT",
        WAIT_COLUMN,
        "ERROR",
        "MESSAGE",
        "INPUT",
    ];
    Table::new(header, &rows)
        .optional(&["STATE", WAIT_COLUMN, "ACCOUNT"])
        .unused(unused_column(jobs.iter().map(|row| &row.job)))
        .text()
}

/// Orders a page by running time if all its jobs are running, because the jobs API lists only by id. Any other page
/// keeps its order.
fn longest_running_first<T>(rows: &[T], job_of: fn(&T) -> &Job) -> Vec<&T> {
    let started = |row: &T| {
        let running = job_of(row).summary().running.as_ref()?;
        Some(time(Some(running.since)))
    };

    let mut sorted: Vec<_> = rows.iter().collect();
    if rows.iter().all(|row| started(row).is_some()) {
        sorted.sort_by_cached_key(|row| started(row));
    }
    sorted
}

fn worker_cell(job: &Job) -> String {
    let running = job.summary().running.as_ref();
    cell(running.and_then(|running| running.worker.as_ref()))
}

fn running_cell(job: &Job) -> String {
    let running = job.summary().running.as_ref();
    or_dash(running.map(|running| age(Some(running.since))))
}

fn wait_cell(job: &Job) -> String {
    summary::wait(job, Timestamp::now()).unwrap_or_else(|| "-".to_owned())
}

/// Returns the name of the wait column if none of `jobs` is waiting, so that the table can hide it.
fn unused_column<'a>(mut jobs: impl Iterator<Item = &'a Job>) -> Option<&'static str> {
    jobs.all(|job| wait_cell(job) == "-").then_some(WAIT_COLUMN)
}

/// Returns a hint with a rate-limited command that replays the quarantined jobs with the error `code`, starting with a
/// canary (a small trial batch).
fn replay_hint(queue: &str, tenant: &str, code: &str) -> String {
    let code = option("code", code);
    with_account(&format!(
        "try: holdfast jobs replay {queue}{tenant} {code} --canary 10 --rate 50/s\n"
    ))
}

/// Formats the quarantine groups of all queues. If `uses_key` is set, the suggested command omits `--tenant`, which an
/// access key cannot use.
pub(super) fn quarantine_all(groups: &[GroupRow], count: u64, uses_key: bool) -> String {
    let row = |group: &GroupRow| {
        [
            blank(&group.queue),
            cell(group.error_code.as_ref()),
            cell(group.kind.as_ref()),
            group.payload_version.to_string(),
            group.count.to_string(),
            ago(group.since),
            blank(&group.account),
        ]
    };
    let rows: Vec<_> = groups.iter().map(row).collect();
    let Some([queue, code, .., account]) = rows.first() else {
        return "no quarantined jobs\n".to_owned();
    };

    let header = ["QUEUE", "CODE", "KIND", "VERSION", "JOBS", "FIRST", "ACCOUNT"];
    let table = Table::new(header, &rows)
        .optional(&["ACCOUNT", "KIND", "VERSION", "FIRST"])
        .text();

    let tenant = if uses_key {
        String::new()
    } else {
        format!(" --tenant {account}")
    };
    let total = counted(count, "job");
    format!("{table}total: {total}\n{}", replay_hint(queue, &tenant, code))
}

pub(super) fn timeline(job: &JobWithTimeline) -> String {
    let mut head = format!(
        "{}  kind={} v{}  attempt {}",
        blank(&job.state),
        cell(job.kind.as_ref()),
        job.payload_version,
        attempt(job)
    );
    if let Some(result) = &job.result {
        head += &format!("  result={}", blank(&result.key));
    }

    let mut lines = vec![head];
    let mut before = None::<Timestamp>;
    let day = |time: Timestamp| time.strftime("%F").to_string();
    for event in job.timeline.iter().filter(|event| event.event != "ack_sent") {
        let at = time(Some(event.at));
        if before.map(day) != Some(day(at)) {
            lines.push(format!("{} UTC", day(at)));
        }

        let gap = before
            .replace(at)
            .map(|before| gap(at.as_millisecond() - before.as_millisecond()));
        let (name, details) = if event.event == "succeeded" {
            ("succeeded, ack_sent".to_owned(), "one commit".to_owned())
        } else {
            (blank(&event.event), details(event))
        };
        lines.push(format!(
            "{} {:>9}   {name:<21}{details}",
            at.strftime("%T%.3f"),
            gap.unwrap_or_default()
        ));
    }

    if job.events_left_out != 0 {
        lines.push(format!(
            "{} in the middle not kept",
            counted(job.events_left_out, "event")
        ));
    }
    if job.repetitions != 0 {
        let last = time(job.last_repetition).strftime("%F %T");
        lines.push(format!(
            "repeated {}, last {last}: duplicate_suppressed",
            counted(job.repetitions, "time")
        ));
    }
    if job.late_calls != 0 {
        lines.push(format!("late calls: {}", job.late_calls));
    }

    lines
        .iter()
        .map(|line| format!("{}\n", line.trim_end()))
        .collect()
}

fn details(event: &EventView<'_>) -> String {
    let seconds = || exact(event.seconds.unwrap_or(0));
    match (&*event.event, event.code.as_deref()) {
        ("retry_scheduled", Some("step")) => format!("of a step, in {}", seconds()),
        ("wait_started", Some("time")) => format!("sleeps for {}", seconds()),
        ("wait_started", Some("signal")) => format!("for a signal, at most {}", seconds()),
        ("wait_started", Some("children")) => format!("for its children, at most {}", seconds()),
        ("wait_started", Some("room")) => "for room in a quota, memory or the disk".to_owned(),
        ("wait_started", Some("message")) => format!("for a message, at most {}", seconds()),
        ("wait_started", Some("retry")) => format!("for the retry of a step, in {}", seconds()),
        ("wait_ended", Some("message")) => "a message arrived".to_owned(),
        ("wait_ended", Some("retry")) => "the retry of a step is due".to_owned(),
        ("wait_ended", Some("room")) => "there may be room".to_owned(),
        ("wait_ended", Some("signal")) => "the signal arrived".to_owned(),
        ("wait_ended", Some("children")) => "no child is open".to_owned(),
        ("wait_ended", Some("timed_out")) => "the time is over".to_owned(),
        ("replaced", _) => "a later submission set the payload and the start time".to_owned(),
        ("on_failure_due", Some(code)) => format!("waits for its failure hook: {}", blank(code)),
        ("on_failure_ran", _) => "the failure hook returned".to_owned(),
        ("on_failure_failed", Some(code)) => format!("the failure hook failed: {}", blank(code)),
        ("delivered", _) if event.attempt.is_none() => format!("for its failure hook  {}", fields_of(event)),
        _ => fields_of(event),
    }
}

fn fields_of(event: &EventView<'_>) -> String {
    let fields = [
        event.attempt.map(|attempt| format!("attempt {attempt}")),
        event.seconds.map(|seconds| format!("in {seconds} s")),
        event.epoch.map(|epoch| format!("replay {epoch}")),
        event.number.map(|number| format!("number {number}")),
        event.skipped.as_ref().map(|name| format!("skipped {name}")),
        event.added.as_ref().map(|name| format!("added {name}")),
        event.source.as_deref().map(str::to_owned),
        event.worker.as_deref().map(str::to_owned),
        event.code.as_deref().map(str::to_owned),
    ];
    blank(&fields.into_iter().flatten().collect::<Vec<_>>().join("  "))
}

/// Formats the quarantine groups of one queue, and the progress of its latest bulk replay. `source` is a queue that
/// uses `queue` as its dead-letter queue.
pub(super) fn quarantine(
    queue: &str,
    tenant: &str,
    groups: &[Group<'_>],
    source: Option<&str>,
    latest: Option<&BulkReplay<'_>>,
) -> String {
    let row = |group: &Group<'_>| {
        [
            cell(group.error_code.as_ref()),
            cell(group.kind.as_ref()),
            group.payload_version.to_string(),
            group.count.to_string(),
            ago(Some(group.first)),
            ago(Some(group.last)),
            blank(&group.id),
        ]
    };
    let rows: Vec<_> = groups.iter().map(row).collect();

    let mut printed = if rows.is_empty() {
        format!("{queue} has no quarantined jobs\n")
    } else {
        let header = ["CODE", "KIND", "VERSION", "JOBS", "FIRST", "LAST", "EXAMPLE"];
        let optional = ["KIND", "VERSION", "LAST", "FIRST"];
        Table::new(header, &rows).optional(&optional).text()
    };

    if let Some(source) = source {
        printed += &with_account(&format!(
            "it is a dead-letter queue; try: holdfast jobs quarantine {source}{tenant}\n"
        ));
    }
    if let Some(latest) = latest {
        printed += &progress(latest);
    }

    let is_replaying = latest.is_some_and(|latest| latest.status == "running");
    if !is_replaying && let Some([code, ..]) = rows.first() {
        printed += &replay_hint(queue, tenant, code);
    }

    printed
}

pub(super) fn replay(queue: &str, tenant: &str, replay: &BulkReplay<'_>) -> String {
    if replay.status == "cancelled" {
        return progress(replay);
    }
    progress(replay)
        + &with_account(&format!(
            "to follow it: holdfast jobs quarantine {queue}{tenant}\n"
        ))
}

/// Returns the `--tenant` option that makes a suggested command run in the current account, or an empty string if no
/// option is needed.
pub(super) fn tenant_option(session: &Session) -> String {
    session
        .tenant()
        .map_or_else(String::new, |tenant| format!(" {}", option("tenant", &tenant)))
}

fn progress(replay: &BulkReplay<'_>) -> String {
    let why = if replay.status == "stopped" {
        " by a failed canary"
    } else {
        ""
    };
    format!(
        "replay {}{why}: {} of {} replayed, {} succeeded, {} quarantined again\n{}",
        blank(&replay.status),
        replay.replayed,
        replay.to_replay,
        replay.succeeded,
        replay.quarantined,
        match replay.skipped {
            0 => String::new(),
            count => format!(
                "skipped {} whose lifetime is over, or whose parent has ended or gone on; discard them, or replay them by ID\n",
                counted(count, "job")
            ),
        }
    )
}

/// Returns a line about the `count` child jobs that a replay skipped because their parent no longer needs them, or an
/// empty string if `count` is zero.
pub(super) fn unwanted(count: u64) -> String {
    if count == 0 {
        return String::new();
    }
    let count = counted(count, "child job");
    format!("skipped {count} whose parent has ended or gone on; discard them, or replay them by ID\n")
}

fn attempt(job: &Job) -> String {
    format!("{} of {}", job.attempt, job.max_attempts)
}

/// Formats a table cell without control characters. Some values come from workers, and must not be able to control the
/// terminal.
pub(super) fn cell(value: Option<impl Display>) -> String {
    blank(&or_dash(value))
}

/// Returns the user-defined JSON in the field `name` (a payload or an output), with its numbers exactly as they were
/// written.
pub(super) fn user_json(document: &Value, name: &str) -> String {
    let value = Some(&document[name]).filter(|value| !value.is_null());
    or_dash(verbatim::field(document, name).or_else(|| value.map(unquoted)))
}

/// Returns a string without quotes, and any other value as JSON.
fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

pub(super) fn time(value: Option<Time>) -> Timestamp {
    value.map(Time::timestamp).unwrap_or_default()
}

pub(super) fn ago(value: Option<Time>) -> String {
    age(value) + " ago"
}

fn age(value: Option<Time>) -> String {
    let seconds = Timestamp::now().as_second() - time(value).as_second();
    crate::display::time::age(u64::try_from(seconds).unwrap_or(0))
}

fn gap(millis: i64) -> String {
    let (number, unit) = if millis < 10_000 {
        (millis, "ms")
    } else {
        coarse(millis / 1_000)
    };
    format!("+{number} {unit}")
}

/// Rounds a duration to the largest unit that fits into it at least twice.
fn coarse(seconds: i64) -> (i64, &'static str) {
    let mut units = [(86_400, "d"), (3_600, "h"), (60, "m")].into_iter();
    let (size, unit) = units.find(|(size, _)| seconds >= 2 * size).unwrap_or((1, "s"));
    ((seconds.max(0) + size / 2) / size, unit)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn running_jobs_are_listed_longest_first_and_a_worker_cannot_control_the_terminal() {
        let row = |(id, worker, since): (&str, &str, &str)| {
            let job = json!({ "id": id, "queue": "q", "running": { "worker": worker, "since": since } });
            super::JobRow {
                account: "1".to_owned(),
                job: serde_json::from_value(job).unwrap(),
                revealed: None,
            }
        };
        let jobs = [
            ("a", "new", "2020-01-02T00:00:00Z"),
            ("b", "old\u{1b}[2J", "2020-01-01T00:00:00Z"),
        ]
        .map(row);

        let printed = super::list_all(&jobs, None, None);
        assert!(
            printed.find("old").unwrap() < printed.find("new").unwrap(),
            "{printed}"
        );
        assert!(!printed.contains('\u{1b}'), "{printed}");
    }

    #[test]
    fn a_timeline_has_a_line_for_each_event_and_each_new_day() {
        let job = json!({
            "state": "succeeded", "kind": "export", "payload_version": 3, "attempt": 1, "max_attempts": 10,
            "result": { "key": "a\u{1b}b" }, "events_left_out": 0, "repetitions": 0, "late_calls": 1,
            "timeline": [
                { "event": "job_created", "at": "2026-01-02T23:59:45.012Z", "source": "orders-db" },
                { "event": "delivered", "at": "2026-01-02T23:59:45.310Z", "attempt": 1, "worker": "worker-7" },
                { "event": "succeeded", "at": "2026-01-03T00:00:15.310Z" },
                { "event": "ack_sent", "at": "2026-01-03T00:00:15.310Z" },
            ],
        });
        let expected = "\
succeeded  kind=export v3  attempt 1 of 10  result=a b
2026-01-02 UTC
23:59:45.012             job_created          orders-db
23:59:45.310   +298 ms   delivered            attempt 1  worker-7
2026-01-03 UTC
00:00:15.310     +30 s   succeeded, ack_sent  one commit
late calls: 1
";
        assert_eq!(super::timeline(&serde_json::from_value(job).unwrap()), expected);
    }
}
