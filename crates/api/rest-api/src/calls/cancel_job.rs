//! Cancels a job that has not yet succeeded.

use queue_core::JobChange;
use rest_model::job::CancelInput;
use rest_model::routes;

use super::{
    Access, ApiError, Call, CallParams, Context, JobView, Reply, Shape, queue, send_job_change, show,
};

/// The call that cancels a job.
pub(crate) struct CancelJob;

impl Call for CancelJob {
    const METHOD: &'static str = routes::CancelJob::METHOD_NAME;
    const PATH: &'static str = routes::CancelJob::TEMPLATE;
    const SUMMARY: &'static str = "Cancels the job. A running job ends when its worker stops or its lease expires. A workflow with \
         `undos` becomes `cancelling`, also in quarantine, and ends when a worker has run them. With `force`, any job ends at once, \
         and shows its `skipped_undos`.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<CancelInput, JobView<'_>>(&[200]);
    type Body<'a> = CancelInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: CancelInput,
    ) -> Result<Reply, ApiError> {
        let change = JobChange::Cancel {
            is_forced: body.force,
        };
        let (answer, key) = send_job_change(context, queue(context, path)?, path.id, change).await?;
        show(context, &key, path.id, &answer)
    }
}
