//! Ends a job well, perhaps with an output and with jobs that follow it.

use std::sync::Arc;

use broker::BrokerError;
use job_core::Via;
use job_core::limits::{FOLLOW_UPS_MAX, OUTPUT_BYTES_MAX};
use queue_core::{FollowUp, FollowUpError, JobAnswer, QueueError, Success, WorkStep};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use types::{QueueKey, limits};
use wire::Text;

use super::submit_job::Submission;
use super::submit_jobs::JOB_WORK_BYTES;
use super::{
    Access, ApiError, Call, Context, JobRefusal, Place, Reply, ResultInput, Shape, WorkedView, bad_field,
    open_lease, queue, queue_for, refusal_of, refused, show, tell, word,
};
use crate::call::read;
use crate::portable::is_portable;

/// Ends a job well.
pub(crate) struct SucceedJob;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body<'a> {
    #[serde(borrow)]
    #[schemars(with = "String")]
    lease: Text<'a>,
    result: Option<ResultInput>,
    /// What the job returns: any JSON of up to 16 KiB
    #[serde(borrow, default, deserialize_with = "present")]
    #[schemars(with = "Option<serde_json::Value>")]
    output: Option<&'a RawValue>,
    /// Up to 100 jobs that are submitted in the same commit
    #[serde(borrow)]
    #[schemars(with = "Option<Vec<Submission<'a>>>")]
    jobs: Option<Vec<&'a RawValue>>,
}

/// Reads a field for which `null` is a value like any other.
pub(super) fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

impl Call for SucceedJob {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/jobs/{queue}/{id}/succeed";
    const SUMMARY: &'static str = "Ends the job, keeps its output and the name of its result, submits its follow-ups and deletes its \
         message: all in one step, or nothing.";
    const TAKES: &'static str = "`lease`, `result` (with `key`, `sha256` and `size`), `output` (any JSON, up to 16 KiB), `jobs` (up to \
         100, each with its `id`, the fields of a submission, and a `queue`)";
    const ACCESS: Access = Access::Policy("DeleteMessage");
    const BODY_BYTES_MAX: usize = usize::MAX;
    const SHAPE: Option<Shape> = Shape::of::<Body<'_>, WorkedView<'_>>(&[200]);
    type Body<'a> = Body<'a>;

    async fn run<'a>(context: &'a Context<'a>, path: Place<'a>, body: Body<'a>) -> Result<Reply, ApiError> {
        let (answer, key) = succeed(context, path, body).await?;
        show(context, &key, path.id, &answer)
    }
}

/// Tells the owner that a job has succeeded.
pub(super) async fn succeed(
    context: &Context<'_>,
    place: Place<'_>,
    body: Body<'_>,
) -> Result<(JobAnswer, QueueKey), ApiError> {
    let result = body.result.map(ResultInput::check).transpose()?;
    let jobs = body.jobs.unwrap_or_default();
    if body.output.is_none() && jobs.is_empty() {
        return tell(context, place, &body.lease, WorkStep::Succeed(result)).await;
    }
    let key = queue(context, place)?;
    let mut success = Success {
        id: word("id", place.id)?,
        handle: open_lease(context, &key, &body.lease)?,
        result,
        output: body.output.map(check_output).transpose()?,
        follow_ups: Vec::new(),
    };
    if jobs.len() > FOLLOW_UPS_MAX {
        return Err(bad_field(
            "jobs",
            "a list of up to 100 jobs",
            r#"[{"id": "mail-42"}]"#,
        ));
    }
    if !jobs.is_empty() {
        let (work, checking) = (
            jobs.len() * JOB_WORK_BYTES,
            Box::pin(follow_ups(context, place, jobs)),
        );
        success.follow_ups = context.long_work.begin(key.tenant, work, checking).await?;
    }
    let answer = context.broker.succeed_job(key.clone(), success).await;
    let answer = answer.map_err(refusal_of_success)?;
    match answer.refused {
        Some(why) => Err(ApiError::Job(refusal_of(why), answer.job.map(|job| job.state))),
        None => Ok((answer, key)),
    }
}

pub(super) fn check_output(output: &RawValue) -> Result<Arc<[u8]>, ApiError> {
    let text = output.get();
    if text.len() > OUTPUT_BYTES_MAX {
        return Err(ApiError::TooLarge(format!(
            "output has {} bytes, and can have {OUTPUT_BYTES_MAX}. Store it elsewhere and return its name. Example: \
             \"output\": {{\"file\": \"reports/42.csv\"}}",
            text.len()
        )));
    }
    // It becomes part of answers, which every client has to be able to read.
    match is_portable(output) {
        true => Ok(text.as_bytes().into()),
        false => Err(bad_field(
            "output",
            "JSON with fewer than 128 levels, and numbers that fit a double",
            r#"{"rows": 42}"#,
        )),
    }
}

async fn follow_ups(
    context: &Context<'_>,
    place: Place<'_>,
    jobs: Vec<&RawValue>,
) -> Result<Vec<FollowUp>, ApiError> {
    let (mut all, mut bytes) = (Vec::with_capacity(jobs.len()), 0);
    for (position, job) in jobs.into_iter().enumerate() {
        let checked = follow_up(context, place, job).await;
        let follow_up = checked.map_err(|error| error.within(&format!("jobs[{position}]")))?;
        bytes += u64::from(follow_up.entry.size_bytes);
        if bytes > limits::BATCH_BYTES_MAX {
            return Err(too_large("jobs"));
        }
        all.push(follow_up);
    }
    Ok(all)
}

pub(super) async fn follow_up(
    context: &Context<'_>,
    place: Place<'_>,
    job: &RawValue,
) -> Result<FollowUp, ApiError> {
    let mut job: Submission<'_> = read(job.get().as_bytes())?;
    let name = job.queue.take();
    let key = queue_for(
        context,
        name.as_deref().unwrap_or(place.queue),
        Access::Policy("SendMessage"),
    )?;
    let id = job
        .id
        .take()
        .ok_or_else(|| bad_field("id", "given", r#""mail-42""#))?;
    let entry = job.into_entry(context, &key, &id, Via::Call).await?;
    Ok(FollowUp {
        queue: key.name,
        entry,
    })
}

/// Refuses the list in this field.
pub(super) fn too_large(field: &str) -> ApiError {
    ApiError::TooLarge(format!(
        "{field} can have 1 MiB in all. Store payloads elsewhere and send their names. Example: \"payload\": {{\"file\": \"reports/42.csv\"}}"
    ))
}

fn refusal_of_success(error: BrokerError) -> ApiError {
    if let BrokerError::Queue(QueueError::FollowUp { position, reason }) = error {
        refusal_of_follow_up(reason).within(&format!("jobs[{position}]"))
    } else {
        refusal_of_length("jobs", error)
    }
}

pub(super) fn refusal_of_follow_up(reason: FollowUpError) -> ApiError {
    match reason {
        FollowUpError::NoSuchQueue => ApiError::QueueDoesNotExist,
        FollowUpError::Conflict => ApiError::Job(JobRefusal::Conflict, None),
        FollowUpError::TooLong => {
            ApiError::TooLarge("The job is longer than the MaximumMessageSize of its queue.".to_owned())
        }
        FollowUpError::Malformed => QueueError::WrongQueueType.into(),
    }
}

/// Returns the error for what the broker refuses. If the command is too long, that is for the list in this field.
pub(super) fn refusal_of_length(field: &str, error: BrokerError) -> ApiError {
    match matches!(error, BrokerError::Queue(QueueError::MessageTooLong { .. })) {
        true => too_large(field),
        false => refused(error),
    }
}
