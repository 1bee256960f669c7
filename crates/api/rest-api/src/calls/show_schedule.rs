//! Shows a schedule with its next run times.

use rest_model::routes;
use rest_model::schedule::{ScheduleQuery, ScheduleView};

use super::schedule_fields::{named, schedule_view, with_overdue};
use super::{Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, queue_for};

pub(crate) struct ShowSchedule;

impl Call for ShowSchedule {
    const METHOD: &'static str = routes::ShowSchedule::METHOD_NAME;
    const PATH: &'static str = routes::ShowSchedule::TEMPLATE;
    const SUMMARY: &'static str = "Shows the schedule with its `next` five ticks, its `last` job, how many ticks it has `skipped`, and \
         any tick that is `overdue`.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<ScheduleQuery, ScheduleView<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let (key, name) = named(context, path)?;
        let ScheduleQuery { payload } = path.query()?;
        if payload {
            queue_for(context, path.queue, Access::Policy("ReceiveMessage"))?;
        }

        let schedule = context.broker.schedule(key.clone(), name.clone()).await?;
        let overdue = context.broker.overdue_tick(key, name).await?;

        let mut view = with_overdue(schedule_view(path.queue, &schedule, context), overdue.as_ref());
        view.payload = payload.then(|| (&*schedule.definition.job.body).into());
        Ok(context.reply(&view))
    }
}
