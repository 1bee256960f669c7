//! Submits many jobs at once.

use http::StatusCode;
use job_core::{Job, SubmissionSource};
use queue_core::EnqueueEntry;
use rest_model::submission::Submission;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use types::{QueueKey, limits};

use super::submit_job::{check_queue, job_entry};
use super::submitting;
use super::{Access, ApiError, Call, CallParams, Context, JobView, Reply, Shape, bad_field, invalid, queue};
use crate::call::read;
use crate::refusal::{ErrorView, status_of};
use crate::view::job_view;

pub(crate) struct SubmitJobs;

/// Maximum number of jobs in one call.
const JOBS_MAX: usize = 100;
/// Estimated fixed cost of validating one job and serialising the result, as an equivalent number of body bytes for the
/// `LongWork` scheduler.
pub(super) const JOB_WORK_BYTES: usize = 2_048;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    /// 1 to 100 jobs, each with its `id`. They are read one by one, so that a bad job does not fail the others.
    #[serde(borrow)]
    #[schemars(with = "Vec<Submission<'a>>")]
    jobs: Vec<&'a RawValue>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "SubmitResults")]
struct Results<'a> {
    results: Vec<OneResult<'a>>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "SubmitResult")]
struct OneResult<'a> {
    status: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "JobView<'a>")]
    job: Option<JobView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ErrorView")]
    error: Option<ErrorView>,
}

impl<'a> OneResult<'a> {
    fn new(queue: &'a str, outcome: &'a Result<(StatusCode, Job), ApiError>) -> Self {
        let (status, job, error) = match outcome {
            Ok((status, job)) => (*status, Some(job_view(queue, job)), None),
            Err(error) => (
                status_of(error.code()),
                None,
                Some(ErrorView::new(wire::Family::Jobs, error)),
            ),
        };
        Self {
            status: status.as_u16(),
            job,
            error,
        }
    }
}

impl Call for SubmitJobs {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}";
    const SUMMARY: &'static str = "Submits up to 100 jobs with 1 MiB in all. `results` has the `status` of each, with its `job` or `error`.";
    const ACCESS: Access = Access::Policy("SendMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::new::<Body<'_>, Results<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: Body<'a>,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        if !(1..=JOBS_MAX).contains(&body.jobs.len()) {
            return Err(bad_field(
                "jobs",
                "a list of 1 to 100 jobs",
                r#"[{"id": "export-42"}]"#,
            ));
        }

        let account = key.tenant;
        let work = body.jobs.len() * JOB_WORK_BYTES;
        context
            .long_work
            .begin(account, work, Box::pin(submit(context, key, body.jobs)))
            .await
    }
}

async fn submit(context: &Context<'_>, key: QueueKey, jobs: Vec<&RawValue>) -> Result<Reply, ApiError> {
    let mut entries = Vec::new();
    let mut checks = Vec::new();
    for job in jobs {
        checks.push(entry(context, &key, job).map(|entry| entries.push(entry)));
    }

    if entries
        .iter()
        .map(|entry| u64::from(entry.size_bytes))
        .sum::<u64>()
        > limits::BATCH_BYTES_MAX
    {
        return Err(ApiError::RequestTooLarge);
    }

    let mut submitted = submitting::submit(context, &key, entries).await?.into_iter();
    let mut next = || submitted.next().ok_or(ApiError::Internal)?;
    let outcomes: Vec<_> = checks
        .into_iter()
        .map(|check| check.and_then(|()| next()))
        .collect();
    let results = outcomes
        .iter()
        .map(|outcome| OneResult::new(key.name.as_str(), outcome))
        .collect();

    let write = || context.reply(&Results { results });
    Ok(context
        .long_work
        .run(|| Some(key.tenant), outcomes.len() * JOB_WORK_BYTES, write)
        .await)
}

fn entry(context: &Context<'_>, key: &QueueKey, job: &RawValue) -> Result<EnqueueEntry, ApiError> {
    let mut job: Submission<'_> = read(job.get().as_bytes())?;
    let id = job.id.take().ok_or_else(|| invalid("Each job needs an id."))?;
    check_queue(&job, key)?;
    job_entry(job, context, key, &id, SubmissionSource::Call)
}
