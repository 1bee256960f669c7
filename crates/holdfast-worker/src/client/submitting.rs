//! The path of a submission: through the client's middleware, and then to the server in as many calls as needed.

use std::pin::Pin;
use std::sync::Arc;
use std::{fmt, mem, slice};

use ::client::jobs::{AcceptedJob, BATCH_JOBS_MAX, Refusal, encode};
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::client::job_handle::JobHandle;
use crate::client::own_calls::OwnCalls;
use crate::client::trace::Span;
use crate::client::transport::{RETRY_LIMIT, Transport};
use crate::values::error::Error;
use crate::values::new_job::{CALL_BYTES_MAX, NewJob};

/// Upper bound on the size of the attributes that the server adds to a job.
const ADDED_BYTES_MAX: usize = 128;

/// The result of a submission: a handle or an error for each job in order, or the error of a whole call.
pub type Submitted = Result<Vec<Result<JobHandle, Error>>, Error>;

pub(crate) type Middleware =
    Arc<dyn Fn(Submitting) -> Pin<Box<dyn Future<Output = Submitted> + Send>> + Send + Sync>;

/// A submission in progress. Middleware may change the queue and the jobs.
pub struct Submitting {
    pub queue: String,
    pub jobs: Vec<NewJob>,
    pub(crate) transport: Transport,
    /// The middleware that has not run yet. The last element runs next.
    pub(crate) middleware: Vec<Middleware>,
    /// Whether a workflow records the submission, and so repeats it after a crash.
    pub(crate) is_recorded: bool,
}

/// The HTTP status and the job that the server has returned for one submitted job, or the reason for its rejection.
type Response = Result<(u16, AcceptedJob), Error>;

#[derive(Deserialize)]
struct Results {
    results: Vec<OneResult>,
}

#[derive(Deserialize)]
struct OneResult {
    status: u16,
    job: Option<AcceptedJob>,
    error: Option<Refusal>,
}

impl Submitting {
    /// Runs the remaining middleware, and submits the jobs.
    pub async fn proceed(mut self) -> Submitted {
        if let Some(middleware) = self.middleware.pop() {
            return middleware(self).await;
        }

        let span = Span::for_submission(&self.queue, &mut self.jobs);
        let submitted = Box::pin(self.send()).await;

        let first_error = match &submitted {
            Ok(results) => results.iter().find_map(|result| result.as_ref().err()),
            Err(error) => Some(error),
        };
        span.end(first_error.map(Error::code));
        submitted
    }

    /// Submits the jobs as one step of the running workflow. Each random id is replaced by an id that derives from the
    /// step's key, so that a repeat after a crash adds no job.
    pub(crate) async fn record(mut self, calls: &OwnCalls) -> Submitted {
        let name = match self.jobs.as_slice() {
            [] => return self.proceed().await,
            [job] if !job.has_random_id() => calls.name_of_chosen_id(&self.queue, &job.id),
            [first, ..] => calls.name("submit", first.kind.as_deref().unwrap_or_default()),
        };

        let key = calls.recorder.key_of(&name);
        for (index, job) in self.jobs.iter_mut().enumerate() {
            if job.has_random_id() {
                let candidate = if index == 0 {
                    key.clone()
                } else {
                    format!("{key}-{index}")
                };
                job.id = calls.stable_id(&job.id, candidate);
            }
        }

        self.is_recorded = true;
        let transport = self.transport.clone();
        let is_single = self.jobs.len() == 1;
        let call = async move {
            let mut results = self.proceed().await?;
            if is_single && results.len() == 1 {
                // The rejection of a single job is the failure of the step, which a replay of the workflow clears.
                return results.remove(0).map(|handle| result_to_json(Ok(handle)));
            }
            Ok(results.into_iter().map(result_to_json).collect())
        };

        let recorded = calls.recorder.record(&name, Box::pin(call)).await?;
        let results = recorded
            .as_array()
            .map_or(slice::from_ref(&recorded), Vec::as_slice);
        Ok(results
            .iter()
            .map(|result| result_from_json(result, &transport))
            .collect())
    }

    async fn send(&self) -> Submitted {
        let jobs: Result<Vec<_>, _> = self.jobs.iter().map(NewJob::encode_submission).collect();
        let mut responses = Vec::new();
        for batch in batches(jobs?) {
            match batch.as_slice() {
                [job] => responses.push(self.send_one(job).await?),
                _ => responses.extend(self.send_batch(&batch).await?),
            }
        }

        let pairs = self.jobs.iter().zip(responses);
        Ok(pairs
            .map(|(sent, response)| self.handle(sent, response))
            .collect())
    }

    async fn send_one(&self, job: &Value) -> Result<Response, Error> {
        let id = job["id"].as_str().unwrap_or_default();
        let path = format!("/jobs/{}/{}", encode(&self.queue), encode(id));
        match self.transport.call(Method::PUT, &path, job, RETRY_LIMIT).await {
            Ok((status, job)) => Ok(Ok((status.as_u16(), job))),
            Err(error) if ["invalid", "job_conflict", "too_large"].contains(&error.code()) => Ok(Err(error)),
            Err(error) => Err(error),
        }
    }

    async fn send_batch(&self, jobs: &[Value]) -> Result<Vec<Response>, Error> {
        let path = format!("/jobs/{}", encode(&self.queue));
        let body = json!({ "jobs": jobs });
        let Results { results } = self.transport.request(Method::POST, &path, &body).await?;

        if results.len() != jobs.len() {
            return Err(Error::Unavailable(
                "the server's response is missing some jobs".to_owned(),
            ));
        }

        let response = |OneResult { status, job, error }| match job {
            Some(job) => Ok((status, job)),
            None => Err(Error::Refused(Box::new(error.unwrap_or_default()))),
        };
        Ok(results.into_iter().map(response).collect())
    }

    fn handle(&self, sent: &NewJob, response: Response) -> Result<JobHandle, Error> {
        let (status, job) = response?;
        let is_new = status == StatusCode::CREATED.as_u16();

        // Only a repeat of the same submission meets a generated id, or the id of a recorded call.
        if !is_new && job.id == sent.id && !sent.has_random_id() && !self.is_recorded {
            reject_stopped(&self.queue, &job)?;
        }

        warn_if_blocked(&self.queue, &sent.id, &job);
        Ok(JobHandle {
            transport: self.transport.clone(),
            queue: self.queue.clone(),
            id: job.id,
            is_new,
        })
    }
}

impl fmt::Debug for Submitting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Submitting({}, {} jobs)", self.queue, self.jobs.len())
    }
}

/// Returns the record of one job's submission.
fn result_to_json(result: Result<JobHandle, Error>) -> Value {
    match result {
        Ok(handle) if handle.is_new => json!({ "queue": handle.queue, "id": handle.id }),
        Ok(handle) => json!({ "queue": handle.queue, "id": handle.id, "known": true }),
        Err(Error::Refused(refusal)) => {
            json!({ "code": refusal.code, "message": refusal.message, "hint": refusal.hint })
        }
        Err(error @ (Error::Setup(_) | Error::Unavailable(_))) => {
            json!({ "code": error.code(), "message": error.to_string() })
        }
    }
}

fn result_from_json(record: &Value, transport: &Transport) -> Result<JobHandle, Error> {
    let text = |field: &str| record[field].as_str().unwrap_or_default().to_owned();
    if !record["id"].is_string() {
        return Err(Error::Refused(Box::new(Refusal {
            code: text("code"),
            message: text("message"),
            hint: text("hint"),
            ..Refusal::default()
        })));
    }

    Ok(JobHandle {
        transport: transport.clone(),
        queue: text("queue"),
        id: text("id"),
        is_new: record["known"] != true,
    })
}

/// Fails if the job whose id was submitted again will not run.
fn reject_stopped(queue: &str, job: &AcceptedJob) -> Result<(), Error> {
    let id = &job.id;
    let state = job.next_state.as_ref().unwrap_or(&job.state);
    let (code, message, hint) = match state.as_str() {
        "cancelled" | "discarded" => (
            "job_ended",
            format!(
                "the job {queue}/{id} is {state}, and its id cannot be used again; to debounce, use unique_key with replace"
            ),
            "submit the job with a new id",
        ),
        "quarantined" => (
            "job_quarantined",
            format!("the job {queue}/{id} is quarantined, and runs again only after a replay"),
            "replay the job, or submit it with a new id",
        ),
        _ => return Ok(()),
    };

    Err(Error::Refused(Box::new(Refusal {
        code: code.to_owned(),
        message,
        cause: "the queue remembers the ids of its jobs".to_owned(),
        hint: hint.to_owned(),
        retryable: false,
        state: Some(state.clone()),
    })))
}

/// Logs a warning if a submission succeeded without adding the job, because a quarantined job holds the unique key.
pub(crate) fn warn_if_blocked(queue: &str, job_id: &str, answer: &AcceptedJob) {
    if answer.blocks(job_id) {
        let text = "the job was not added, because a quarantined job holds its unique key";
        tracing::warn!(
            queue,
            job_id,
            holder = answer.id,
            "{text}; replay or discard that job, or set unique_until"
        );
    }
}

const _: () = assert!(BATCH_JOBS_MAX <= job_core::limits::PARTS_PER_CALL_MAX);

/// Splits jobs or children into batches, one per call, keeping the order. An oversized job gets its own batch, so that
/// no other job is rejected with it.
pub(crate) fn batches<T: Serialize>(jobs: Vec<T>) -> Vec<Vec<T>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;

    for job in jobs {
        let size = serde_json::to_vec(&job).expect("a job is JSON").len() + ADDED_BYTES_MAX;
        if !batch.is_empty() && (batch.len() == BATCH_JOBS_MAX || bytes + size > CALL_BYTES_MAX) {
            batches.push(mem::take(&mut batch));
            bytes = 0;
        }

        batch.push(job);
        bytes += size;
    }

    batches.extend(Some(batch).filter(|batch| !batch.is_empty()));
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_has_at_most_100_jobs_and_one_mebibyte() {
        let lengths = |sizes: &[usize]| {
            let jobs = sizes.iter().map(|size| Value::from("x".repeat(*size)));
            batches::<Value>(jobs.collect())
                .iter()
                .map(Vec::len)
                .collect::<Vec<_>>()
        };
        assert_eq!(lengths(&[1; 201]), [100, 100, 1]);
        assert_eq!(lengths(&[1, 600_000, 600_000, 2_000_000, 1]), [2, 1, 1, 1]);
        assert!(lengths(&[]).is_empty());
    }
}
