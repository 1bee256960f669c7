//! A released binary's recorded responses about a store, and the comparison with another binary's responses.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::call::{Call, Step};
use super::dates::forget_ended_waits;
use super::site::{LIMIT, Site};
use crate::wait_for;

/// The name of the transcript in each archive.
pub(super) const FILE: &str = "transcript.json";
/// Fields that are not stored data, and that change with each version, process, receive or day.
const TRANSIENT: [&str; 33] = [
    "ApproximateFirstReceiveTimestamp",
    "ReceiptHandle",
    "age_seconds",
    "begins",
    "deleted_per_second",
    "deleted_total",
    "dropped_total",
    "expired",
    "expired_leases_total",
    "expires_in_seconds",
    "failed_attempts_total",
    "feature_level",
    "last_received",
    "last_received_seconds",
    "last_seen",
    "last_used_seconds",
    "lease",
    "lease_until",
    "listeners",
    "longest_seconds",
    "outlook",
    "per_second",
    "published_per_second",
    "published_total",
    "received_per_second",
    "received_total",
    "remembers_since",
    "sample_age_seconds",
    "sampled",
    "seconds_left",
    "sent_per_second",
    "sent_total",
    "totals",
];
/// Fields that depend on the state clock, which advances while a server runs.
const TIMERS: [&str; 4] = [
    "first_expires_in_seconds",
    "oldest_age_seconds",
    "oldest_due_age_seconds",
    "visible_in_seconds",
];
/// Allowed difference for [`TIMERS`]: longer than a test may run, and shorter than the delays and leases in a fixture.
const TIMER_TOLERANCE_SECONDS: f64 = 280.0;

/// Recorded calls with their expected responses.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Transcript {
    /// Verbs that run before a server is started.
    pub(super) before_start: Vec<Step>,
    pub(super) after_start: Vec<Step>,
}

impl Transcript {
    /// Reads the transcript of an unpacked archive, without the expectations that no longer hold at today's date.
    pub(super) fn read(folder: &Path) -> Result<Self> {
        let bytes = fs::read(folder.join(FILE))?;
        let mut transcript: Self = serde_json::from_slice(&bytes).context("cannot read the transcript")?;
        forget_ended_waits(&mut transcript.after_start);
        name_the_holders_kind(&mut transcript.after_start);
        for step in &mut transcript.after_start {
            remove_fifo_replay_marks(&mut step.answer);
        }
        Ok(transcript)
    }

    /// Removes fields from all responses that a running server has to repeat.
    pub(super) fn forget(&mut self, fields: &[&str]) {
        for step in &mut self.after_start {
            remove(&mut step.answer, fields);
        }
    }

    /// Writes the transcript into a folder that will be archived.
    pub(super) fn write(&self, folder: &Path) -> Result<()> {
        Ok(fs::write(folder.join(FILE), serde_json::to_vec_pretty(self)?)?)
    }
}

/// Accounts for a known difference. Up to 0.4.0, a submission of any kind returned the holder of its unique key, and the
/// recorded probe has no kind. It is now a conflict unless it has the holder's kind. The expected answer stays as it is.
fn name_the_holders_kind(steps: &mut [Step]) {
    for step in steps {
        if let Call::Rest { body, .. } = &mut step.call
            && body.get("unique_key").is_some()
            && body.get("kind").is_none()
            && let Some(kind) = step.answer.get("kind").filter(|kind| kind.is_string())
        {
            body["kind"] = kind.clone();
        }
    }
}

/// Accounts for a known difference. Up to 0.4.0, a FIFO topic's raw replays were shown with the attribute `Replayed`, which
/// was never stored. AWS adds none. The admin API's field `replayed` must stay.
fn remove_fifo_replay_marks(answer: &mut Value) {
    for list in ["messages", "Messages"] {
        for message in answer
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            let is_fifo = message["message_deduplication_id"].is_string()
                || message["Attributes"]["MessageDeduplicationId"].is_string();
            let has_only_mark = |field: &str| {
                let attributes = message[field].as_object();
                attributes.is_some_and(|all| all.keys().eq(["Replayed"]))
            };
            if is_fifo && (has_only_mark("attributes") || has_only_mark("MessageAttributes")) {
                remove(
                    message,
                    &["Replayed", "MessageAttributes", "MD5OfMessageAttributes"],
                );
            }
        }
    }
}

/// Takes a site's recorded calls, with transient fields removed.
pub(super) fn take_steps(site: &mut Site) -> Vec<Step> {
    let mut steps = std::mem::take(&mut site.steps);
    for step in &mut steps {
        remove(&mut step.answer, &TRANSIENT);
        remove_restore_notes(&mut step.answer);
    }
    steps
}

/// Removes the audit notes that the test's own restore and resume have added to the stored ones.
fn remove_restore_notes(answer: &mut Value) {
    if let Some(notes) = answer.get_mut("notes").and_then(Value::as_array_mut) {
        notes.retain(|note| note["action"] != "restore.pause" && note["action"] != "restore.resume");
        remove(answer, &["total"]);
    }
}

/// Removes nondeterministic fields from the last recorded response.
pub(super) fn forget(site: &mut Site, fields: &[&str]) {
    if let Some(step) = site.steps.last_mut() {
        remove(&mut step.answer, fields);
    }
}

/// Removes fields from a response, at any depth.
pub(super) fn remove(value: &mut Value, fields: &[&str]) {
    if let Some(elements) = value.as_array_mut() {
        elements.iter_mut().for_each(|element| remove(element, fields));
    }
    if let Some(object) = value.as_object_mut() {
        // An SNS envelope contains URLs with the server's port, so the digest and length vary between runs.
        let is_envelope = object
            .values()
            .filter_map(Value::as_str)
            .any(|text| text.contains("\"UnsubscribeURL\""));
        let follows_port = |name: &str| is_envelope && ["MD5OfBody", "body_bytes"].contains(&name);
        object.retain(|name, _| !fields.contains(&name.as_str()) && !follows_port(name));
        object.values_mut().for_each(|member| remove(member, fields));
    }
}

/// Replays the calls, and fails with a list of all differences. A response may have more fields than the recording.
pub(super) fn replay(site: &Site, steps: &[Step]) -> Result<()> {
    let mut differences = Vec::new();
    let mut was_read = false;
    for step in steps {
        // A node serves these reads from local state, so all nodes must have caught up first.
        let is_read = matches!(&step.call, Call::Control { method, .. } if method == "GET");
        if is_read && !was_read {
            site.wait_until_caught_up()?;
        }
        was_read = is_read;

        let mut found = wait_for(&format!("{} to be served", step.call), LIMIT, || {
            Ok(Some(site.ask(step.call.clone())?).filter(|found| found.status != 503))
        })?;
        remove_restore_notes(&mut found.answer);

        if found.status == step.status {
            compare(
                &format!("{}: ", step.call),
                &step.answer,
                &found.answer,
                &mut differences,
            );
        } else {
            differences.push(format!(
                "{}: status {} instead of {}: {}",
                step.call, found.status, step.status, found.answer
            ));
        }
    }

    ensure!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}

fn compare(path: &str, expected: &Value, found: &Value, differences: &mut Vec<String>) {
    match (expected, found) {
        (Value::Object(expected), Value::Object(found)) => {
            for (name, expected) in expected {
                let path = format!("{path}.{name}");
                match found.get(name) {
                    Some(found) => compare(&path, expected, found, differences),
                    None => differences.push(format!("{path} is missing")),
                }
            }
        }
        (Value::Array(expected), Value::Array(found)) if expected.len() == found.len() => {
            let pairs = in_order(path, expected).into_iter().zip(in_order(path, found));
            for (index, (expected, found)) in pairs.enumerate() {
                compare(&format!("{path}[{index}]"), expected, found, differences);
            }
        }
        // The wording of warnings may change between versions.
        (Value::String(_), Value::String(_)) if path.contains(".warnings[") => {}
        (Value::String(expected), Value::String(found)) if is_same_envelope(expected, found) => {}
        _ if expected == found || is_near_enough(path, expected, found) => {}
        _ => differences.push(format!("{path} is {found} instead of {expected}")),
    }
}

/// Compares two SNS envelopes as JSON. Envelopes are rendered on read, and earlier releases rendered them on one line.
fn is_same_envelope(expected: &str, found: &str) -> bool {
    let [expected, found] =
        [expected, found].map(|text| serde_json::from_str::<Value>(text).unwrap_or_default());
    expected["UnsubscribeURL"].is_string() && expected == found
}

/// Returns the elements, sorted if they are received messages, because order is guaranteed only within a message group.
fn in_order<'a>(path: &str, elements: &'a [Value]) -> Vec<&'a Value> {
    let mut elements: Vec<_> = elements.iter().collect();
    if path.ends_with(".Messages") {
        elements.sort_by_key(|&message| {
            message["Attributes"]["MessageGroupId"]
                .as_str()
                .or(message["Body"].as_str())
        });
    }
    elements
}

fn is_near_enough(path: &str, expected: &Value, found: &Value) -> bool {
    let (Some(expected), Some(found)) = (expected.as_f64(), found.as_f64()) else {
        return false;
    };
    // Quota usage is computed, not stored, and later versions count more bytes: see the upgrade guide.
    if path.ends_with(".usage.bytes") {
        return found >= expected;
    }
    TIMERS.iter().any(|timer| path.ends_with(timer)) && (expected - found).abs() <= TIMER_TOLERANCE_SECONDS
}
