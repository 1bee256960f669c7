//! Shows a job with its timeline, optionally after waiting for the job to end.

use std::time::Duration;

use broker::JobContent;
use job_core::{Job, JobId, State};
use queue_core::Content;
use rest_model::routes;
use rest_model::summary::SummaryJson;
use rest_model::timeline::{JobQuery, TimelineView};
use serde_json::value::RawValue;
use types::{QueueKey, limits};

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, JobRefusal, READER, Reply, Shape, holds_of,
    invalid, parse_field, queue, refused, with_access,
};
use crate::hold_reasons::HoldReasons;
use crate::plain;
use crate::view::{reveal_error, timeline_view};

pub(crate) struct ShowJob;

impl Call for ShowJob {
    const METHOD: &'static str = routes::ShowJob::METHOD_NAME;
    const PATH: &'static str = routes::ShowJob::TEMPLATE;
    const SUMMARY: &'static str = "Shows the job with its `timeline`: the first 8 and the last 56 events. With `wait` it answers when the \
         job has ended or is quarantined, or when the time is over. `payload=true` adds the payload, `metadata`, `earlier_errors`, and `error_type` and `stack` in \
         `error`; they are kept until the job ends. `plain=true` unwraps an output that a library has wrapped with its types.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<JobQuery, TimelineView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let id: JobId = parse_field("id", path.id)?;
        let query: JobQuery = path.query()?;
        if !limits::WAIT_SECONDS.contains(&query.wait) {
            return Err(invalid("wait must be from 0 to 20 seconds. Example: ?wait=20"));
        }

        // Reading a payload or an output requires the permission to receive messages.
        let receiver = with_access(context, Access::Policy("ReceiveMessage"));
        let reveals = query.payload || query.output;
        if reveals {
            queue(&receiver, path)?;
        }

        let mut waited = None;
        if let seconds @ 1.. = context.wait_left(query.wait) {
            context.begin_wait();
            let wait = Duration::from_secs(seconds.into());
            let waiting = context.broker.await_job(key.clone(), id.clone(), wait);
            waited = Some(waiting.await.map_err(refused)?);
        }

        let (job, content) = match waited {
            _ if query.payload => find_with_payload(context, &key, &id).await?,
            Some(job) => (job, None),
            None => (find(context, &key, &id).await?, None),
        };
        let mut output = None;
        if query.output && job.extras().output.is_some() {
            output = Some(read_output(context, &key, &id).await?);
        }

        // Authorize again: reading a payload or an output makes this node catch up with the leader, so this check sees
        // every access key revoked before that read.
        context.authorise_again(&key)?;
        if reveals {
            receiver.authorise_again(&key)?;
        }

        let hold = if job.state == State::Queued {
            HoldReasons::new(holds_of(context, &key).await?).reason_for(&job)
        } else {
            None
        };
        let summary = SummaryJson::new(&job, hold, context.broker.wall_now());

        let show = || {
            show(
                context,
                path,
                &query,
                (&job, summary),
                content.as_ref(),
                output.as_ref(),
            )
        };
        let bytes = content.iter().chain(&output).map(|content| content.bytes.len());
        context
            .long_work
            .run(|| Some(key.tenant), bytes.sum(), show)
            .await
    }
}

async fn find(context: &Context<'_>, key: &QueueKey, id: &JobId) -> Result<Box<Job>, ApiError> {
    let answer = context.broker.job(key.clone(), id.clone()).await;
    answer
        .map_err(refused)?
        .job
        .ok_or(ApiError::Job(JobRefusal::Missing, None))
}

/// Reads the payload first and the job second. Because of this order, a missing payload means that the job has ended or
/// that the payload is damaged.
async fn find_with_payload(
    context: &Context<'_>,
    key: &QueueKey,
    id: &JobId,
) -> Result<(Box<Job>, Option<JobContent>), ApiError> {
    let read = || async {
        let content = context.broker.job_content(key.clone(), id.clone()).await?;
        find(context, key, id).await.map(|job| (job, content))
    };
    match read().await? {
        // The job may have been submitted between the two reads.
        (job, None) if !job.has_ended() => read().await,
        found => Ok(found),
    }
}

/// Reads a job's output. The caller must already have checked that the job has an output.
async fn read_output(context: &Context<'_>, key: &QueueKey, id: &JobId) -> Result<JobContent, ApiError> {
    match context.broker.job_output(key.clone(), id.clone()).await? {
        Some(output) => Ok(output),
        // Either the job has been removed since, or the output is damaged. The log records the location of any damage.
        None => find(context, key, id).await.and(Err(ApiError::Internal)),
    }
}

fn show(
    context: &Context<'_>,
    path: CallParams<'_>,
    query: &JobQuery,
    (job, summary): (&Job, SummaryJson),
    content: Option<&JobContent>,
    output: Option<&JobContent>,
) -> Result<Reply, ApiError> {
    let content = content.map(|content| Content::decode(&content.bytes)).transpose();
    let content = content.map_err(|_| ApiError::Internal)?;
    let output = output.map(|output| serde_json::from_slice::<&RawValue>(&output.bytes));
    let output = output.transpose().map_err(|_| ApiError::Internal)?;
    let unwrapped = if query.plain {
        output.and_then(plain::unwrap)
    } else {
        None
    };

    let mut view = timeline_view(path.queue, job, content.as_ref(), summary);
    if query.payload {
        reveal_error(&mut view, job);
    }
    view.output = unwrapped.as_deref().or(output);
    Ok(context.reply(&view))
}
