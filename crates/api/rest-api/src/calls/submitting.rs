//! Sends validated submissions to the owner of the partition, and finds the job that a submission with `replace` is for.

use broker::{BrokerError, SubmitOutcome};
use http::StatusCode;
use job_core::{Job, JobId, NewJob, Replacement, UniqueKey, Word};
use queue_core::{COMMAND_BYTES_MAX, EncryptedHead, EnqueueEntry, QueueError};
use types::QueueKey;

use super::{ApiError, Context, JobRefusal, refusal_of};

/// Maximum number of bytes that a job adds to a command, besides the content.
const JOB_EXTRA_BYTES_MAX: usize = 1_024;
/// Maximum number of commits for a submission with `replace`. It takes two, unless workers keep starting the holder in
/// between.
const ROUNDS_MAX: usize = 16;

/// The HTTP status and the job of a submission, or the reason for its rejection.
pub(super) type Submitted = Result<(StatusCode, Job), ApiError>;

/// The fields of a submission that explain its outcome.
struct Tried {
    id: JobId,
    kind: Option<Word>,
    replacement: Option<Replacement>,
}

impl From<&NewJob> for Tried {
    fn from(new: &NewJob) -> Self {
        Self {
            id: new.spec.id.clone(),
            kind: new.spec.kind.clone(),
            replacement: new.extras.replacement,
        }
    }
}

/// Submits jobs in order, and returns the result of each.
pub(super) async fn submit(
    context: &Context<'_>,
    key: &QueueKey,
    entries: Vec<EnqueueEntry>,
) -> Result<Vec<Submitted>, ApiError> {
    let replaces = |entry: &&EnqueueEntry| {
        entry
            .job
            .as_ref()
            .is_some_and(|job| job.extras.replacement.is_some())
    };
    let originals: Vec<_> = entries
        .iter()
        .map(|entry| Some(entry).filter(replaces).cloned())
        .collect();
    let mut results: Vec<Submitted> = entries
        .iter()
        .map(|_| Err(BrokerError::Overloaded.into()))
        .collect();
    let mut pending: Vec<_> = entries.into_iter().enumerate().collect();

    for _ in 0..ROUNDS_MAX {
        let (positions, entries): (Vec<_>, Vec<_>) = std::mem::take(&mut pending).into_iter().unzip();
        let jobs: Vec<_> = entries
            .iter()
            .map(|entry| entry.job.as_deref().map(Tried::from))
            .collect();
        let outcomes = send(context, key, entries).await?;

        for ((position, new), submitted) in positions.into_iter().zip(jobs).zip(outcomes) {
            let new = new.ok_or(ApiError::Internal)?;
            match originals[position]
                .as_ref()
                .and_then(|original| next_try(key, original, &new, &submitted))
            {
                Some(entry) => pending.push((position, entry)),
                None => results[position] = outcome(&new, submitted),
            }
        }

        // A submission that has to be repeated must not overwrite a later one that has already replaced the holder.
        pending.retain(|(position, entry)| {
            let mut later = originals.iter().zip(&results).skip(position + 1);
            let replaced = later.find_map(|(original, result)| {
                let (_, job) = result.as_ref().ok()?;
                (unique_key(original.as_ref()?) == unique_key(entry)).then(|| job.clone())
            });
            let Some(job) = replaced else { return true };
            results[*position] = Ok((StatusCode::OK, job));
            false
        });
        if pending.is_empty() {
            break;
        }
    }
    Ok(results)
}

fn unique_key(entry: &EnqueueEntry) -> Option<&UniqueKey> {
    entry.job.as_ref()?.extras.unique_key.as_ref()
}

async fn send(
    context: &Context<'_>,
    key: &QueueKey,
    mut entries: Vec<EnqueueEntry>,
) -> Result<Vec<SubmitOutcome>, ApiError> {
    let mut submitted = Vec::new();
    while !entries.is_empty() {
        let command = entries.drain(..fitting(&entries)).collect();
        submitted.extend(context.broker.submit_jobs(key.clone(), command).await?);
    }
    Ok(submitted)
}

/// Returns the entry with which a submission with `replace` goes on, if `tried` did not have the id that it needs. See
/// [`Replacement`].
fn next_try(
    key: &QueueKey,
    original: &EnqueueEntry,
    tried: &Tried,
    submitted: &SubmitOutcome,
) -> Option<EnqueueEntry> {
    if submitted.result != Err(QueueError::JobConflict) {
        return None;
    }

    match &submitted.job {
        _ if tried.replacement == Some(Replacement::HolderId) => Some(original.clone()),
        Some(holder) if holder.is_replaceable_by(original.job.as_ref()?) => {
            original.for_holder(key, &holder.spec.id)
        }
        Some(_) | None => None,
    }
}

/// Converts the outcome of a submission into the HTTP status and the job, or into an error.
fn outcome(new: &Tried, SubmitOutcome { result, job }: SubmitOutcome) -> Submitted {
    let refusal = match result {
        Ok(enqueued) => {
            let job = job.ok_or(ApiError::Internal)?;
            let is_new = enqueued.slot.is_some() && !job.was_just_replaced();
            return Ok((
                if is_new {
                    StatusCode::CREATED
                } else {
                    StatusCode::OK
                },
                job,
            ));
        }
        Err(QueueError::JobConflict) => match &job {
            Some(holder) if holder.spec.id != new.id => return Err(held_by(holder, new)),
            Some(_) | None => JobRefusal::Conflict,
        },
        Err(QueueError::NotReplayed(refused)) => refusal_of(refused),
        Err(QueueError::NoSuchJob) => JobRefusal::Missing,
        Err(QueueError::MessageTooLong { .. }) => return Err(ApiError::RequestTooLarge),
        Err(other) => return Err(other.into()),
    };
    Err(ApiError::Job(refusal, job.map(|job| job.state)))
}

/// Returns the error for a submission whose unique key belongs to a job that cannot stand in for it.
fn held_by(holder: &Job, new: &Tried) -> ApiError {
    let id = &holder.spec.id;
    let reason = if holder.spec.kind == new.kind {
        let until = holder.extras().unique_until.name();
        format!("The job {id} holds the unique key until it has {until}, so it cannot be replaced.")
    } else {
        let [theirs, ours] = [&holder.spec.kind, &new.kind].map(|kind| kind.as_deref().unwrap_or("(none)"));
        format!(
            "The job {id} of the kind {theirs} holds the unique key of this job, which has the kind {ours}."
        )
    };

    let error = ApiError::Job(JobRefusal::OtherHolder, Some(holder.state));
    ApiError::Explained(reason.into(), Box::new(error))
}

/// Returns how many of the leading entries fit into one command, at least 1. All entries fit unless the call is near
/// the size limit.
fn fitting(entries: &[EnqueueEntry]) -> usize {
    let mut bytes = 0;
    let fits = |entry: &&EnqueueEntry| {
        bytes += entry.content.len() + EncryptedHead::OVERHEAD_BYTES + JOB_EXTRA_BYTES_MAX;
        bytes <= COMMAND_BYTES_MAX
    };
    entries.iter().take_while(fits).count().max(1)
}
