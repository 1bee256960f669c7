//! Cancels a job that has not yet succeeded.

use job_core::{Action, JobId, State};
use queue_core::JobChange;
use rest_model::job::CancelInput;
use rest_model::routes;

use super::{
    Access, ApiError, Call, CallParams, Context, JobRefusal, JobView, Reply, Shape, parse_field, queue_for,
    refused, send_job_change, show,
};

/// Number of times that a sender's cancel is tried while the job keeps changing, for example by replacements.
const SENDER_TRIES: usize = 8;

/// The call that cancels a job.
pub(crate) struct CancelJob;

impl Call for CancelJob {
    const METHOD: &'static str = routes::CancelJob::METHOD_NAME;
    const PATH: &'static str = routes::CancelJob::TEMPLATE;
    const SUMMARY: &'static str = "Cancels the job. A running job ends when its worker stops or its lease expires. A workflow with \
         `undos` becomes `cancelling`, also in quarantine, and ends when a worker has run them. With `force`, any job ends at once, \
         and shows its `skipped_undos`. A key that may only send can cancel a job that has not started.";
    // The least right that a caller needs. Only the owner may cancel a job that has started.
    const ACCESS: Access = Access::Policy("SendMessage");
    const SHAPE: Option<Shape> = Shape::new::<CancelInput, JobView<'_>>(&[200]);
    type Body<'a> = CancelInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: CancelInput,
    ) -> Result<Reply, ApiError> {
        let key = match queue_for(context, path.queue, Access::Owner) {
            Ok(key) => key,
            Err(denied) => return Box::pin(cancel_as_sender(context, path, denied)).await,
        };

        let change = JobChange::Cancel {
            is_forced: body.force,
        };
        let (answer, key) = send_job_change(context, key, path.id, change).await?;
        show(context, &key, path.id, &answer)
    }
}

/// Cancels a job for a caller who may only send to its queue, provided that no worker has received the job. Otherwise
/// returns `denied`.
async fn cancel_as_sender(
    context: &Context<'_>,
    path: CallParams<'_>,
    denied: ApiError,
) -> Result<Reply, ApiError> {
    let Ok(key) = queue_for(context, path.queue, Access::Policy("SendMessage")) else {
        return Err(denied);
    };
    let id: JobId = parse_field("id", path.id)?;

    for _ in 0..SENDER_TRIES {
        let found = context
            .broker
            .job(key.clone(), id.clone())
            .await
            .map_err(refused)?;
        let job = found.job.as_ref().ok_or(ApiError::Internal)?;
        if job.has_started() {
            break;
        }
        if job.state == State::Cancelled {
            return show(context, &key, path.id, &found);
        }

        let step = JobChange::IfUnchanged {
            stamp: job.stamp(),
            action: Action::Cancel,
        };
        match send_job_change(context, key.clone(), path.id, step).await {
            Err(ApiError::Job(JobRefusal::KeyTaken, _)) => {}
            cancelled => return show(context, &key, path.id, &cancelled?.0),
        }
    }

    let reason = "A key that may only send can cancel a job only before it has started.";
    Err(ApiError::Explained(reason.into(), Box::new(denied)))
}
