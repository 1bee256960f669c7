//! Formats lists of jobs.

use admin_model::jobs::JobExcerpt;
use jiff::Timestamp;
use rest_model::job::JobPage;
use rest_model::routes::Job;

use super::values::{STATES, age, ago, attempt, by_state, cell, running_cell, time, worker_cell};
use crate::connection::request::Answer;
use crate::display::output::counted;
use crate::display::shell::option;
use crate::display::table::Table;
use crate::display::terminal::{blank, escape};
use crate::jobs::name::HasName;
use crate::jobs::summary;

/// Name of the table column that shows why a job is waiting.
const WAIT_COLUMN: &str = "WAITING-FOR";
/// Name of the table column that shows a job's group.
const GROUP_COLUMN: &str = "GROUP";
/// Names of the table columns that show which worker is running a job, and for how long.
const WORKER_COLUMN: &str = "WORKER";
const RUNNING_COLUMN: &str = "RUNNING-FOR";

/// A row in the list of jobs across all queues.
pub(in crate::jobs) struct JobRow {
    pub(in crate::jobs) account: String,
    pub(in crate::jobs) job: Job,
    pub(in crate::jobs) revealed: Option<JobExcerpt>,
}

/// Formats the jobs of one queue as a table, followed by the job counts of the whole queue.
pub(in crate::jobs) fn list(jobs: &[Answer<Job>], page: &JobPage<'_>) -> String {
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

pub(in crate::jobs) fn list_all(jobs: &[JobRow], next: Option<&str>, searched: Option<usize>) -> String {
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

fn wait_cell(job: &Job) -> String {
    summary::wait(job, Timestamp::now()).unwrap_or_else(|| "-".to_owned())
}

/// Returns the name of the wait column if none of `jobs` is waiting, so that the table can hide it.
fn unused_column<'a>(mut jobs: impl Iterator<Item = &'a Job>) -> Option<&'static str> {
    jobs.all(|job| wait_cell(job) == "-").then_some(WAIT_COLUMN)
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
}
