//! `holdfast outbox status`, `retry`, `drop` and `replay`: the subcommands that only need the database.

use outbox::{Change, Database, Entry, Outbox, Selection, SequenceProblem};
use serde_json::json;

use super::failure::unusable;
use crate::connection::session::confirm;
use crate::display::output::{complain, counted, text_or_json};
use crate::display::table::table;
use crate::display::terminal::escape;
use crate::invocation::dry_run;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, Kind};

pub(super) async fn status(database: &Database, as_json: bool) -> Result<String, Failure> {
    let outbox = Outbox::open(database).await.map_err(unusable)?;
    let warning = hidden_rows(&outbox, None).await?;
    let sequence = outbox.check_sequence().await.map_err(unusable)?;
    let sequence_warning = sequence.as_ref().map(SequenceProblem::to_string);
    if !as_json {
        warn(warning.as_deref());
        warn(sequence_warning.as_deref());
    }

    let backlog = outbox.backlog().await.map_err(unusable)?;
    let refused = outbox.refused().await.map_err(unusable)?;

    let name = |row: &Entry| escape(&format!("{}/{}", row.queue, row.job_id)).into_owned();
    let mut text = format!("pending  {}", backlog.pending);
    if backlog.held_back > 0 {
        text += &format!(" ({} behind a refused row)", backlog.held_back);
    }
    if let Some(oldest) = &backlog.oldest {
        text += &format!("\noldest   {}, created {}s ago", name(oldest), oldest.age_seconds);
    }
    text += &format!("\nrefused  {}\n", refused.len());
    if !refused.is_empty() {
        let cell = |text: &Option<String>| escape(text.as_deref().unwrap_or("-")).into_owned();
        let rows: Vec<_> = refused
            .iter()
            .map(|row| [name(row), cell(&row.order_key), cell(&row.refusal)])
            .collect();
        text += &format!("\n{}", table(["JOB", "ORDER-KEY", "REASON"], &rows));
        text += "try: fix the row and run `holdfast outbox retry JOB`, or run `holdfast outbox drop JOB`\n";
    }

    let document = json!({
        "schema": "holdfast.outbox.status/v1", "pending": backlog.pending, "held_back": backlog.held_back,
        "oldest": backlog.oldest, "refused": refused, "warning": warning,
        "sequence_behind": sequence == Some(SequenceProblem::Behind), "sequence_warning": sequence_warning,
    });
    Ok(text_or_json(as_json, &document, text))
}

/// Applies `change` to the rows that `named` selects: a `QUEUE`, one `QUEUE/ID`, or all rows if `None`.
pub(super) async fn change(
    database: &Database,
    change: Change,
    named: Option<&str>,
    yes: bool,
    as_json: bool,
) -> Result<String, Failure> {
    let (queue, job_id) = named.and_then(|named| named.split_once('/')).unzip();
    let selection = Selection {
        queue: queue.or(named),
        job_id,
    };

    let (verb, noun, done) = match change {
        Change::Retry => ("retry", "refused row", "pending again"),
        Change::Drop { pending: false } => ("drop", "refused row", "dropped"),
        Change::Drop { pending: true } => ("drop", "unpublished row", "dropped"),
        Change::Replay { .. } => ("replay", "recently published row", "pending again"),
    };

    let outbox = Outbox::open(database).await.map_err(unusable)?;
    let warning = hidden_rows(&outbox, Some(change)).await?;
    warn(warning.as_deref());

    let mut rows = outbox.count(change, selection).await.map_err(unusable)?;
    if let (0, Some(named)) = (rows, named) {
        return Err(Failure::new(
            Kind::NotFound,
            format!("there is nothing to {verb}"),
            format!("no {noun} matches {named}"),
            "see `holdfast outbox status`; to drop rows that are still pending, pass --pending",
        ));
    }

    if rows > 0 && dry_run::is_dry_run() {
        outbox.rehearse(change).await.map_err(unusable)?;
    }
    let would = format!("{verb} {}", counted(rows, noun));
    dry_run::stop_before(|| {
        (
            would.clone(),
            json!({ "action": verb, "selection": selection, "rows": rows }),
        )
    })?;

    if rows > 0 {
        confirm(&format!("This will {would}"), yes)?;
        rows = outbox.apply(change, selection).await.map_err(unusable)?;
    }

    let document = json!({ "schema": format!("holdfast.outbox.{verb}/v1"), "rows": rows });
    Ok(text_or_json(
        as_json,
        &document,
        format!("{} {done}\n", counted(rows, "row")),
    ))
}

/// Returns a warning if row security may hide rows, which makes the result incomplete.
async fn hidden_rows(outbox: &Outbox, change: Option<Change>) -> Result<Option<String>, Failure> {
    let warning = outbox.hidden_rows(change).await.map_err(unusable)?;
    if warning.is_some() {
        mark_incomplete();
    }
    Ok(warning)
}

pub(super) fn warn(warning: Option<&str>) {
    if let Some(warning) = warning {
        complain(format_args!("warning: {warning}"));
    }
}
