//! The engine's reads and writes of a job's history: loading the steps, signals and timers of earlier runs, recording
//! step results and failed attempts, and reading signals and timers that arrive during a run.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use job_core::limits::PARTS_PER_CALL_MAX;
use tokio::time::{Instant, sleep_until};

use crate::client::part::{Additions, NewPart, NewRetry, NewStep, Part, Selection, Wait};
use crate::client::submitting::batches;
use crate::replay::history::ORDERED_TYPES;
use crate::replay::job::Claimed;
use crate::replay::path::Path;
use crate::replay::run::{CallId, FailedAttempt, Stop};
use crate::replay::slot::Stage;
use crate::values::error::JobError;

/// Time for which storing a result is retried, every [`NO_SPACE_RETRY_INTERVAL`], before the job is suspended to
/// wait for free space.
const NO_SPACE_TIMEOUT: Duration = Duration::from_secs(2);
const NO_SPACE_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Number of parts from which a suspended job's history is kept for its next delivery. A shorter one is as quick to read.
const KEPT_PARTS_MIN: usize = 16;

/// Reads the steps, signals, messages and timers of earlier deliveries. A `gather` reads its own children.
pub(crate) async fn load(job: &Claimed) -> Result<(), JobError> {
    if !job.lease.is_workflow {
        // Only a workflow has undos, so a job that awaits them needs another worker.
        return if job.lease.is_cancelling() {
            job.check_steps()
        } else {
            Ok(())
        };
    }

    let children = job.claim.children.map_or(0, |children| children.total());
    if job.claim.parts > children {
        let parts = match extend_kept_history(job).await? {
            Some(parts) => parts,
            None => read_history(job, children > 0).await?,
        };
        job.run().history.load(parts);
        close_gaps(job).await?;
    }

    let mut run = job.run();
    if job.claim.cleanup && job.claim.cancelling && run.history.parts().any(Part::is_cancellation) {
        let message = "the library of 0.4.0 has begun this job's cleanup; finish the job on that library";
        return Err(JobError::permanent("diverged", message));
    }
    run.path = Path::new(&run.history, &job.claim.wait_names);
    Ok(())
}

async fn read_history(job: &Claimed, has_children: bool) -> Result<Vec<Part>, JobError> {
    if !has_children {
        return job.read_parts(Selection::default()).await;
    }

    let mut parts = Vec::new();
    for part_type in ORDERED_TYPES {
        parts.extend(job.read_parts(Selection::new(part_type, "")).await?);
    }
    Ok(parts)
}

/// Keeps the history of a job that is about to be suspended, up to the sequence number `seen`. The handler has acted on
/// those parts, so only a replay that drops all parts can remove one.
pub(crate) fn keep_history(job: &Claimed, seen: u32) {
    if job.lease.is_in_memory() || job.run().history.counted < KEPT_PARTS_MIN {
        return;
    }
    let history = mem::take(&mut job.run().history);
    job.carryover
        .keep_history(history_key(job), history.into_parts(seen));
}

/// Returns the parts that this worker has kept, followed by the newer ones. Returns `None` if none were kept, or if the
/// server no longer has the last of them because the job has started over.
async fn extend_kept_history(job: &Claimed) -> Result<Option<Vec<Part>>, JobError> {
    let mut parts = job.carryover.take_history(&history_key(job)).unwrap_or_default();
    let Some(last) = parts.pop() else {
        return Ok(None);
    };
    let Some(since) = last.sequence.and_then(|sequence| sequence.checked_sub(1)) else {
        return Ok(None);
    };

    let newer = job.read_parts(Selection::since(since)).await?;
    let is_last = |part: &Part| {
        (part.sequence, &part.name, &part.started, &part.ended)
            == (last.sequence, &last.name, &last.started, &last.ended)
    };
    if !newer.iter().any(is_last) {
        return Ok(None);
    }

    parts.extend(newer);
    Ok(Some(parts))
}

fn history_key(job: &Claimed) -> String {
    [job.queue(), job.id(), &job.derive_key("")].join("\n")
}

/// Sends the queued step results, failed attempts and cancels of children to the server.
pub(crate) async fn record(job: &Claimed) {
    record_results(job).await;
    report_failed_attempts(job).await;
    cancel_unwanted_children(job).await;
}

async fn report_failed_attempts(job: &Claimed) {
    let failed = mem::take(&mut job.run().failed_attempts);
    for batch in failed.chunks(PARTS_PER_CALL_MAX) {
        let retries: Vec<_> = batch.iter().map(to_retry).collect();
        let additions = Additions {
            retries: &retries,
            ..Additions::default()
        };
        let is_stored = !job.lease.has_ended() && matches!(job.add_parts(additions).await, Ok(Some(_)));

        for failed in batch {
            let FailedAttempt {
                call, name, error, ..
            } = failed;
            if !is_stored {
                // The server cannot count the step's attempt, so the job's attempt fails instead.
                job.run().fail(*call, name, error.duplicate());
                continue;
            }

            tracing::info!(
                queue = job.queue(),
                job_id = job.id(),
                step = name,
                attempt = failed.number,
                code = error.code(),
                "step failed; it will be retried"
            );

            let mut run = job.run();
            run.retried = Some((*call, error.duplicate().in_step(name)));
            run.set_stage(*call, Stage::Waiting);
        }
    }
}

fn to_retry(failed: &FailedAttempt) -> NewRetry<'_> {
    let message = failed.error.message().unwrap_or_default();
    NewRetry {
        name: &failed.name,
        attempt: failed.number,
        seconds: failed.seconds,
        code: failed.error.code().unwrap_or_default(),
        message: format!("step {}: {message}", failed.name),
        error_type: failed.error.error_type(),
        stack: failed.error.stack(),
    }
}

async fn cancel_unwanted_children(job: &Claimed) {
    let gathers = mem::take(&mut job.run().unwanted_gathers);
    for cancel_children in gathers.chunks(PARTS_PER_CALL_MAX) {
        let additions = Additions {
            cancel_children,
            ..Additions::default()
        };
        match job.add_parts(additions).await {
            Ok(Some(_)) => {}
            Ok(None) => job.run().stop(Stop::Error(JobError::snooze(NO_SPACE_TIMEOUT))),
            Err(error) => job.run().stop(Stop::Error(error)),
        }
    }
}

/// Records the queued step results, in as few calls as possible.
async fn record_results(job: &Claimed) {
    let results = mem::take(&mut job.run().results);
    let deadline = Instant::now() + NO_SPACE_TIMEOUT;
    let mut batches = VecDeque::from(batches(results));
    while let Some(mut batch) = batches.pop_front()
        && !job.lease.has_ended()
    {
        let parts: Vec<_> = batch.iter().map(|(_, step)| NewPart::Step(step)).collect();
        let dropped_gathers = batch
            .iter()
            .filter(|(_, step)| step.gather && step.is_abandoned());
        let cancel_children: Vec<_> = dropped_gathers.map(|(_, step)| step.name.clone()).collect();
        let additions = Additions {
            parts: &parts,
            cancel_children: &cancel_children,
            ..Additions::default()
        };

        match job.add_parts(additions).await {
            Ok(Some(response)) => {
                job.run().has_advanced = true;
                job.run().learn(response.parts);
            }
            // Retry the results one by one, so that one rejected result does not fail the others.
            Ok(None) | Err(_) if batch.len() > 1 => {
                batch
                    .into_iter()
                    .rev()
                    .for_each(|result| batches.push_front(vec![result]));
            }
            Ok(None) if Instant::now() < deadline => {
                sleep_until(Instant::now() + NO_SPACE_RETRY_INTERVAL).await;
                batches.push_front(batch);
            }
            Ok(None) => wait_for_room(job, batch.remove(0)),
            Err(error) => job.run().fail(batch[0].0, &batch[0].1.name, error),
        }
    }

    if let Err(error) = close_gaps(job).await {
        job.run().stop(Stop::Error(error));
    }
}

/// Reads the signals and timers that are new.
pub(crate) async fn refresh(job: &Claimed) -> Result<(), JobError> {
    read_new_parts(job).await?;
    close_gaps(job).await
}

/// Reads new parts until the sequence numbers have no gap. A gap is a signal or timer that arrived between two known
/// parts, or a failed step that a replay removed.
async fn close_gaps(job: &Claimed) -> Result<(), JobError> {
    let has_gap = || {
        let history = &job.run().history;
        history.complete_until < history.latest()
    };
    while has_gap() {
        read_new_parts(job).await?;
    }
    Ok(())
}

async fn read_new_parts(job: &Claimed) -> Result<(), JobError> {
    let (since, latest) = {
        let history = &job.run().history;
        (history.complete_until, history.latest())
    };
    let parts = job.read_parts(Selection::since(since)).await?;

    let mut run = job.run();
    run.learn(parts);
    // Mark the history complete only up to the part that was latest before this read. The read is paginated, and may
    // have missed a part that arrived between two pages.
    run.history.complete(latest);
    Ok(())
}

fn wait_for_room(job: &Claimed, (_, step): (CallId, NewStep)) {
    let bytes = u32::try_from(step.output.get().len()).ok();
    job.run().suspend(Some(Wait::for_room(&step.name, bytes)));
    if !step.gather && !step.is_abandoned() {
        job.carryover.keep_result(job.derive_key(&step.name), step);
    }
}
