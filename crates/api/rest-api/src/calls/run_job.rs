//! Makes a delayed job due immediately.

use queue_core::JobChange;
use rest_model::routes;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, JobView, Reply, Shape, queue, send_job_change,
    show,
};

pub(crate) struct RunJob;

impl Call for RunJob {
    const METHOD: &'static str = routes::RunJob::METHOD_NAME;
    const PATH: &'static str = routes::RunJob::TEMPLATE;
    const SUMMARY: &'static str = "Makes a job due now that is delayed or waits for its next attempt, and ends the hold of its group. A running job stays as it is.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, JobView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let (answer, key) = send_job_change(context, queue(context, path)?, path.id, JobChange::Run).await?;
        show(context, &key, path.id, &answer)
    }
}
