//! Discards a job and deletes its message.

use queue_core::JobChange;
use rest_model::job::DiscardInput;
use rest_model::routes;

use super::{
    Access, ApiError, Call, CallParams, Context, JobView, Reply, Shape, parse_field, queue, send_job_change,
    show,
};

/// The call that discards a job.
pub(crate) struct DiscardJob;

impl Call for DiscardJob {
    const METHOD: &'static str = routes::DiscardJob::METHOD_NAME;
    const PATH: &'static str = routes::DiscardJob::TEMPLATE;
    const SUMMARY: &'static str = "Discards the job and deletes its message.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<DiscardInput<'_>, JobView<'_>>(&[200]);
    type Body<'a> = DiscardInput<'a>;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: DiscardInput<'a>,
    ) -> Result<Reply, ApiError> {
        let code = parse_field("code", body.code.as_deref().unwrap_or("discarded"))?;
        let change = JobChange::Discard { code };
        let (answer, key) = send_job_change(context, queue(context, path)?, path.id, change).await?;
        show(context, &key, path.id, &answer)
    }
}
