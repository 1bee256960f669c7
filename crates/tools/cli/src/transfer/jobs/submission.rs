//! Submits the jobs of an import or a move, and explains why one has not arrived.

use std::slice;

use client::Method;
use client::jobs::{Refusal, encode};
use rest_model::routes::Job;
use rest_model::time::Time;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use types::WallTime;

use super::JOB_ID;
use super::record::show_job;
use crate::connection::request::without_nulls;
use crate::connection::session::name_of;
use crate::invocation::failure::{Failure, Kind};
use crate::transfer::exported_job::{ExportedJob, USE_A_BACKUP, now};
use crate::transfer::outgoing::OutgoingMessage;
use crate::transfer::sender::{Queue, Sender};

const JOB_KIND: &str = "Holdfast.JobKind";
const PAYLOAD_VERSION: &str = "Holdfast.PayloadVersion";
/// Maximum number of metadata entries in a submission.
const METADATA_ENTRIES_MAX: usize = 7;

/// The reason that a message or a job has not arrived, or `None` if it has.
type Verdict = Option<String>;

#[derive(Deserialize)]
struct Results {
    results: Vec<SubmitResult>,
}

#[derive(Deserialize)]
struct SubmitResult {
    status: u16,
    job: Option<Job>,
    error: Option<Refusal>,
}

/// Sends one batch of messages and jobs, in order.
pub(in crate::transfer) fn deliver(
    sender: &mut Sender,
    queue: &Queue,
    batch: &[OutgoingMessage],
) -> Result<Vec<Verdict>, Failure> {
    let mut verdicts = Vec::new();
    for run in batch.chunk_by(|one, next| one.job.is_some() == next.job.is_some()) {
        if run[0].job.is_some() {
            verdicts.extend(submit_run(sender, queue, run)?);
        } else {
            verdicts.extend(sender.send(queue, run)?);
        }
    }
    Ok(verdicts)
}

/// Returns the verdict that [`deliver`] would reach, as far as it can be known without a submission.
pub(in crate::transfer) fn rehearse(
    sender: &mut Sender,
    queue: &Queue,
    outgoing: &OutgoingMessage,
) -> Result<Verdict, Failure> {
    if outgoing.job.is_some() {
        let reason = match hindrance(outgoing) {
            Some(reason) => Some(reason),
            None => show_job(sender, name_of(&queue.url), id_of(outgoing))?
                .filter(|job| !can_return(job))
                .and_then(|job| idle_reason(queue, &job)),
        };
        if let Some(reason) = reason {
            return Ok(Some(named(outgoing, &reason)));
        }
    }
    sender.rehearse(queue, outgoing)
}

fn submit_run(sender: &mut Sender, queue: &Queue, run: &[OutgoingMessage]) -> Result<Vec<Verdict>, Failure> {
    let mut verdicts = Vec::new();
    for part in run.chunk_by(|one, next| is_ordinary(one) && is_ordinary(next)) {
        let first = &part[0];
        if let Some(reason) = hindrance(first) {
            verdicts.push(Some(reason));
        } else if metadata(first).is_none() && show_job(sender, name_of(&queue.url), id_of(first))?.is_none()
        {
            // Only SQS can create such a job. A send does not tell a repeat from a new job, so it is used only for a new id.
            verdicts.extend(sender.send(queue, part)?);
        } else {
            for (outgoing, result) in part.iter().zip(submit(sender, queue, part)?) {
                verdicts.push(settle(sender, queue, outgoing, result)?);
            }
        }
    }

    let verdicts = verdicts.into_iter().zip(run);
    Ok(verdicts
        .map(|(verdict, outgoing)| Some(named(outgoing, &verdict?)))
        .collect())
}

/// Returns whether a job can share a call with others.
fn is_ordinary(outgoing: &OutgoingMessage) -> bool {
    hindrance(outgoing).is_none() && metadata(outgoing).is_some()
}

fn hindrance(outgoing: &OutgoingMessage) -> Option<String> {
    let job = outgoing.job.as_ref()?;
    job.obstacle().or_else(|| job.expiry())
}

fn submit(
    sender: &mut Sender,
    queue: &Queue,
    jobs: &[OutgoingMessage],
) -> Result<Vec<SubmitResult>, Failure> {
    let path = format!("/jobs/{}", encode(name_of(&queue.url)));
    let body = json!({ "jobs": jobs.iter().map(submission).collect::<Vec<_>>() });
    let answer =
        sender.with_session(|session| session.rest_as::<Results>(Method::Post(body.clone()), &path))?;

    let results = answer.reply.results;
    if results.len() == jobs.len() {
        return Ok(results);
    }
    let what = format!("cannot submit jobs to queue {}", queue.name);
    let hint = "check that the endpoint is a Holdfast server";
    Err(Failure::new(
        Kind::Failed,
        what,
        "the server did not return a result for each job",
        hint,
    ))
}

fn settle(
    sender: &mut Sender,
    queue: &Queue,
    outgoing: &OutgoingMessage,
    mut result: SubmitResult,
) -> Result<Verdict, Failure> {
    let is_own = |job: &Job| job.id == id_of(outgoing);
    let alone = slice::from_ref(outgoing);

    let mut has_returned = false;
    if result
        .job
        .as_ref()
        .is_some_and(|job| is_own(job) && can_return(job))
    {
        if let Some(reason) = sender.send(queue, alone)?.remove(0) {
            return Ok(Some(reason));
        }
        let epoch = |result: &SubmitResult| result.job.as_ref().map(|job| job.epoch);
        let again = submit(sender, queue, alone)?.remove(0);
        has_returned = epoch(&again) > epoch(&result);
        result = again;
    }

    Ok(match result.job {
        None => Some(result.error.unwrap_or_default().to_string()),
        Some(_) if result.status == 201 || has_returned => None,
        Some(job) if is_own(&job) => idle_reason(queue, &job),
        Some(holder) => Some(format!("the job {} holds its unique key", holder.id)),
    })
}

/// Returns whether sending the job's message replays the job, because the message was taken out of a dead-letter queue.
/// Such a replay would start a lifetime again.
fn can_return(job: &Job) -> bool {
    let code = job.error.as_ref().map(|error| &*error.code);
    job.state == "discarded" && matches!(code, Some("deleted" | "moved")) && job.expires_at.is_none()
}

/// Returns the reason that a job which the destination already has will not run.
fn idle_reason(queue: &Queue, job: &Job) -> Verdict {
    let Job { id, state, .. } = job;
    let name = name_of(&queue.url);
    match &**state {
        "quarantined" => Some(format!(
            "{name} has it in quarantine; run `holdfast jobs replay {name}/{id}`"
        )),
        "succeeded" | "cancelled" | "discarded" => Some(format!(
            "its id has ended in {name} as {state}; choose another queue, or {USE_A_BACKUP}"
        )),
        _ => None,
    }
}

fn named(outgoing: &OutgoingMessage, reason: &str) -> String {
    format!("job {}: {reason}", id_of(outgoing))
}

fn id_of(outgoing: &OutgoingMessage) -> &str {
    attribute(outgoing, JOB_ID).unwrap_or_default()
}

fn attribute<'a>(outgoing: &'a OutgoingMessage, name: &str) -> Option<&'a str> {
    outgoing.entry.message_attributes.as_ref()?.get(name)?["StringValue"].as_str()
}

/// Returns a job's metadata, or `None` if its message has attributes that a submission cannot have.
fn metadata(outgoing: &OutgoingMessage) -> Option<Map<String, Value>> {
    let mut metadata = Map::new();
    for (name, value) in outgoing.entry.message_attributes.iter().flatten() {
        if [JOB_ID, JOB_KIND, PAYLOAD_VERSION].contains(&&**name) {
            continue;
        }
        if value["DataType"] != "String" || name.starts_with("Holdfast.") {
            return None;
        }
        metadata.insert(name.clone(), value["StringValue"].clone());
    }

    let fits = metadata.len() <= METADATA_ENTRIES_MAX && outgoing.entry.message_system_attributes.is_none();
    fits.then_some(metadata)
}

fn submission(outgoing: &OutgoingMessage) -> Value {
    let job = outgoing.job.clone().unwrap_or_default();
    let entry = &outgoing.entry;
    let (created, expires_seconds) = lifetime(&job, now()).unzip();

    // A version that is no number is passed on for the server to reject.
    let version = attribute(outgoing, PAYLOAD_VERSION);
    let version = version.map(|text| text.parse::<u32>().map_or_else(|_| json!(text), Value::from));

    // The destination's own delay would postpone the expiry.
    let delay_seconds = match job.run_at {
        Some(_) => None,
        None if job.expires_at.is_some() => Some(0),
        None => entry.delay_seconds,
    };

    without_nulls(json!({
        "id": id_of(outgoing), "kind": attribute(outgoing, JOB_KIND), "payload_version": version, "body": entry.message_body,
        "group": entry.message_group_id, "metadata": metadata(outgoing), "source": "import", "created": created,
        "max_attempts": job.max_attempts, "timeout_seconds": job.timeout_seconds, "backoff": job.backoff,
        "unique_key": job.unique_key, "unique_until": job.unique_until, "run_at": job.run_at, "delay_seconds": delay_seconds,
        "expires_seconds": expires_seconds.or(job.expires_seconds),
    }))
}

/// Returns the fields `created` and `expires_seconds` with which a job expires no later than before. The server counts
/// from the later of `created` and `run_at`.
fn lifetime(job: &ExportedJob, now: WallTime) -> Option<(Time, u32)> {
    let end = job.expires_at?.0.as_millis();
    let start = match job.run_at {
        Some(run_at) => run_at.0.as_millis(),
        None => job.expires_seconds.map_or(now.as_millis(), |seconds| {
            end.saturating_sub(u64::from(seconds) * 1_000)
        }),
    };

    // The server rounds a delay up to whole seconds.
    let rounding = if start > now.as_millis() { 999 } else { 0 };
    let seconds = end.saturating_sub(start + rounding) / 1_000;
    let seconds = u32::try_from(seconds.max(1)).unwrap_or(u32::MAX);
    Some((Time(WallTime::from_millis(start)), seconds))
}
