//! Pauses a schedule.

use queue_core::ScheduleStep;
use rest_model::routes;
use rest_model::schedule::ScheduleView;

use super::schedule_fields::change;
use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, Reply, Shape};

pub(crate) struct PauseSchedule;

impl Call for PauseSchedule {
    const METHOD: &'static str = routes::PauseSchedule::METHOD_NAME;
    const PATH: &'static str = routes::PauseSchedule::TEMPLATE;
    const SUMMARY: &'static str = "Pauses the schedule. Jobs that it has submitted go on.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, ScheduleView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        change(context, path, ScheduleStep::Pause).await
    }
}
