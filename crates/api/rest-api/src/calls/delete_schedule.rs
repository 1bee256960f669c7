//! Deletes a schedule.

use queue_core::ScheduleStep;
use rest_model::routes;
use rest_model::schedule::ScheduleView;

use super::schedule_fields::change;
use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, Reply, Shape};

pub(crate) struct DeleteSchedule;

impl Call for DeleteSchedule {
    const METHOD: &'static str = routes::DeleteSchedule::METHOD_NAME;
    const PATH: &'static str = routes::DeleteSchedule::TEMPLATE;
    const SUMMARY: &'static str =
        "Deletes the schedule, and shows it as it was. Its jobs stay. A repeated call gets 404.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, ScheduleView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        change(context, path, ScheduleStep::Delete).await
    }
}
