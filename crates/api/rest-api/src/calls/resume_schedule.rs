//! Resumes a schedule.

use queue_core::ScheduleStep;
use rest_model::routes;
use rest_model::schedule::ScheduleView;

use super::schedule_fields::change;
use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, Reply, Shape};

pub(crate) struct ResumeSchedule;

impl Call for ResumeSchedule {
    const METHOD: &'static str = routes::ResumeSchedule::METHOD_NAME;
    const PATH: &'static str = routes::ResumeSchedule::TEMPLATE;
    const SUMMARY: &'static str =
        "Resumes the schedule from now on. Ticks that fell into the pause do not run.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, ScheduleView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        change(context, path, ScheduleStep::Resume).await
    }
}
