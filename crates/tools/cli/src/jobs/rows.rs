//! The table of a workflow's steps, waits and children for `jobs show`.

use jiff::Timestamp;
use rest_model::routes::{Job, ListRows};
use rest_model::rows::{RowsQuery, WorkflowRow};
use serde_json::{Value, json};

use super::fields::merge;
use super::name::{HasName, JobName};
use super::printed::{ago, tenant_option, time};
use super::summary::in_step;
use crate::connection::request::{Answer, documents, read_rows};
use crate::connection::session::Session;
use crate::display::output::{counted, or_dash};
use crate::display::shell::{option, quote};
use crate::display::table::Table;
use crate::display::terminal::blank;
use crate::display::time::age;
use crate::invocation::failure::Failure;
use crate::invocation::hints::with_account;

/// Number of rows that `jobs show` lists without `--parts`. Later rows that [need attention](needs_attention) are
/// listed too.
pub(super) const SHOWN_MAX: usize = 20;

/// Returns the table of a job's rows, which is empty if the job has none, and adds the rows to the job's `document`.
pub(super) fn table(
    session: &mut Session,
    job: &Job,
    document: &mut Value,
    wants_all: bool,
) -> Result<String, Failure> {
    let all = fetch(session, job)?;
    let total = all.len();
    if total == 0 {
        return Ok(String::new());
    }

    let shown: Vec<_> = all
        .into_iter()
        .enumerate()
        .filter(|(position, row)| wants_all || *position < SHOWN_MAX || needs_attention(row))
        .map(|(_, row)| row)
        .collect();
    merge(
        document,
        json!({ "rows": documents(&shown), "rows_total": total }),
    );

    let lines: Vec<_> = shown.iter().map(|row| cells(row)).collect();
    let header = ["PART", "TYPE", "STATE", "STARTED", "TOOK", "JOB", "ERROR"];
    let mut text = format!(
        "\n{}",
        Table::new(header, &lines).optional(&["TOOK", "STARTED"]).text()
    );

    let name = job.name().to_string();
    let target = format!("{}{}", quote(&name), tenant_option(session));
    if total > shown.len() {
        let more = counted(total - shown.len(), "more part");
        text += &with_account(&format!("{more}: holdfast jobs show {target} --parts\n"));
    }
    if let Some(hint) = rerun_hint(&shown, &target) {
        text += &with_account(&hint);
    }
    Ok(text)
}

fn fetch(session: &mut Session, job: &Job) -> Result<Vec<Answer<WorkflowRow>>, Failure> {
    if job.workflow.is_none() && job.summary().failed_step.is_none() {
        return Ok(Vec::new());
    }

    match session.rest_fetch::<ListRows>(&job.name().path(), &RowsQuery::default()) {
        // During a rolling upgrade, a node may lack the route.
        Err(failure) if failure.is_unknown_path() => Ok(Vec::new()),
        answer => read_rows(answer?.raw_rows("rows")),
    }
}

/// Returns whether a row is a step, a wait or a gather that has failed or has not ended.
fn needs_attention(row: &WorkflowRow) -> bool {
    row.kind != "child" && (row.ended.is_none() || row.state == "failed")
}

/// Returns a line about the last recorded failure that a replay would keep. `target` names the job in a command.
fn rerun_hint(rows: &[Answer<WorkflowRow>], target: &str) -> Option<String> {
    let row = rows.iter().rfind(|row| row.kept_by_replay == Some(true))?;
    let step = blank(row.name.as_deref()?);

    let remedy = if row.can_rerun == Some(true) {
        format!(
            "to run that step again: holdfast jobs replay {target} {}",
            option("from-step", &step)
        )
    } else {
        format!("to start over: holdfast jobs replay {target} --fresh")
    };
    Some(format!(
        "a replay keeps the recorded failure of {step}; {remedy}\n"
    ))
}

fn cells(row: &WorkflowRow) -> [String; 7] {
    let about = if row.estimated { "~" } else { "" };
    let took = row.millis.map(|millis| match millis {
        ..1_000 => format!("{about}{millis}ms"),
        _ => format!("{about}{}", age(millis / 1_000)),
    });
    let child = row.queue.as_deref().zip(row.id.as_deref());

    [
        blank(&or_dash(row.name.as_ref())),
        blank(&row.kind),
        blank(&state(row)),
        format!("{about}{}", ago(Some(row.at))),
        or_dash(took),
        or_dash(child.map(|(queue, id)| JobName::new(queue, id))),
        blank(&error(row)),
    ]
}

fn state(row: &WorkflowRow) -> String {
    let seconds_left = time(row.until).as_second() - Timestamp::now().as_second();
    match (&*row.state, &row.source) {
        ("retrying", _) if seconds_left > 0 => format!("retry in {}", age(seconds_left.unsigned_abs())),
        ("retrying", _) => "retry due".to_owned(),
        (state, Some(source)) => format!("{state} {source}"),
        (state, None) => state.to_owned(),
    }
}

fn error(row: &WorkflowRow) -> String {
    let code = row
        .error_code
        .as_deref()
        .map(|code| in_step(code, row.failed_step.as_deref()));
    let attempts = row.attempts.map(|count| counted(count, "failed attempt"));

    let parts: Vec<_> = code.into_iter().chain(attempts).collect();
    if parts.is_empty() {
        "-".to_owned()
    } else {
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_duration_is_a_dash_and_an_inferred_one_is_marked() {
        let took = |row: Value| cells(&serde_json::from_value(row).unwrap())[4].clone();
        assert_eq!(took(json!({ "millis": null })), "-");
        assert_eq!(took(json!({ "millis": 250 })), "250ms");
        assert_eq!(took(json!({ "millis": 250, "estimated": true })), "~250ms");
    }
}
