//! Submits the job of a schedule now.

use job_core::SubmissionSource;
use rest_model::routes;
use rest_model::schedule::RunInput;

use super::schedule_fields::named;
use super::submitting::submit;
use super::{Access, ApiError, Call, CallParams, Context, JobView, Reply, Shape, parse_field};
use crate::view::job_view;

pub(crate) struct RunSchedule;

impl Call for RunSchedule {
    const METHOD: &'static str = routes::RunSchedule::METHOD_NAME;
    const PATH: &'static str = routes::RunSchedule::TEMPLATE;
    const SUMMARY: &'static str = "Submits the schedule's job now, even while the schedule is paused or its last job runs: 201 with the job, \
         or 200 as for a repeated submission. The next tick stays as it is.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<RunInput, JobView<'_>>(&[201, 200]);
    type Body<'a> = RunInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: RunInput,
    ) -> Result<Reply, ApiError> {
        let (key, name) = named(context, path)?;
        let id = body
            .id
            .unwrap_or_else(|| format!("{name}-{}", context.broker.new_message_id()));
        let id = parse_field("id", &id)?;

        let schedule = context.broker.schedule(key.clone(), name).await?;
        let entry = schedule.submission(&key, id, SubmissionSource::Call);
        let mut submitted = submit(context, &key, vec![entry]).await?;

        let (status, job) = submitted.pop().ok_or(ApiError::Internal)??;
        Ok(Reply {
            status,
            ..context.reply(&job_view(path.queue, &job))
        })
    }
}
