//! Formats the single values and labelled lines that several outputs share.

use std::fmt::Display;

use jiff::Timestamp;
use rest_model::backoff::BackoffJson;
use rest_model::routes::Job;
use rest_model::time::Time;
use serde_json::Value;

use crate::display::output::or_dash;
use crate::display::terminal::blank;
use crate::display::verbatim;

/// The states of a job, in lifecycle order.
pub(in crate::jobs) const STATES: [&str; 7] = [
    "queued",
    "running",
    "waiting",
    "quarantined",
    "succeeded",
    "cancelled",
    "discarded",
];

/// Formats numbers of jobs, which are in the order of [`STATES`].
pub(super) fn by_state(counts: [u64; STATES.len()]) -> String {
    let states = counts.into_iter().zip(STATES).filter(|(count, _)| *count != 0);
    let states: Vec<_> = states.map(|(count, state)| format!("{count} {state}")).collect();
    states.join(", ")
}

/// Formats each label and value as a line, skipping empty or unknown values and removing control characters.
pub(in crate::jobs) fn labelled(lines: &[(&str, String)]) -> String {
    let known = lines
        .iter()
        .filter(|(_, value)| !["", "-"].contains(&value.as_str()));
    known
        .map(|(label, value)| format!("{label:<17}{}\n", blank(value)))
        .collect()
}

/// Pairs the first line with `label`, and the remaining lines with an empty label.
pub(in crate::jobs) fn labelled_once(
    label: &str,
    lines: impl IntoIterator<Item = String>,
) -> impl Iterator<Item = (&str, String)> {
    std::iter::once(label).chain(std::iter::repeat("")).zip(lines)
}

pub(in crate::jobs) fn backoff(backoff: &BackoffJson) -> String {
    let [first, max] = [backoff.first_seconds, backoff.max_seconds].map(or_dash);
    // Print fractions as the server writes them, such as `2.0`.
    let [factor, jitter] = [backoff.factor, backoff.jitter].map(|number| or_dash(number.map(Value::from)));
    format!("{first}s to {max}s, factor {factor}, jitter {jitter}")
}

pub(super) fn attempt(job: &Job) -> String {
    format!("{} of {}", job.attempt, job.max_attempts)
}

pub(super) fn worker_cell(job: &Job) -> String {
    let running = job.summary().running.as_ref();
    cell(running.and_then(|running| running.worker.as_ref()))
}

pub(super) fn running_cell(job: &Job) -> String {
    let running = job.summary().running.as_ref();
    or_dash(running.map(|running| age(Some(running.since))))
}

/// Formats a table cell without control characters. Some values come from workers, and must not be able to control the
/// terminal.
pub(in crate::jobs) fn cell(value: Option<impl Display>) -> String {
    blank(&or_dash(value))
}

/// Returns the user-defined JSON in the field `name` (a payload or an output), with its numbers exactly as they were
/// written.
pub(in crate::jobs) fn user_json(document: &Value, name: &str) -> String {
    let value = Some(&document[name]).filter(|value| !value.is_null());
    or_dash(verbatim::field(document, name).or_else(|| value.map(unquoted)))
}

/// Returns a string without quotes, and any other value as JSON.
fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

pub(in crate::jobs) fn time(value: Option<Time>) -> Timestamp {
    value.map(Time::timestamp).unwrap_or_default()
}

pub(in crate::jobs) fn ago(value: Option<Time>) -> String {
    age(value) + " ago"
}

pub(super) fn age(value: Option<Time>) -> String {
    let seconds = Timestamp::now().as_second() - time(value).as_second();
    crate::display::time::age(u64::try_from(seconds).unwrap_or(0))
}
