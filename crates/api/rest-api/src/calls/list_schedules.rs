//! Lists the schedules of a queue.

use rest_model::routes;
use rest_model::schedule::{SchedulePage, SchedulesQuery};

use super::schedule_fields::{schedule_view, with_overdue};
use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, parse_field, queue,
};
use crate::field::bad_field;

pub(crate) struct ListSchedules;

/// Maximum number of schedules on one page.
const PAGE_MAX: usize = 100;

impl Call for ListSchedules {
    const METHOD: &'static str = routes::ListSchedules::METHOD_NAME;
    const PATH: &'static str = routes::ListSchedules::TEMPLATE;
    const SUMMARY: &'static str = "Lists `schedules` by name. Pass `next` as `after` for the next page.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<SchedulesQuery, SchedulePage<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: SchedulesQuery = path.options()?;
        let max = query.max.unwrap_or(PAGE_MAX);
        if !(1..=PAGE_MAX).contains(&max) {
            return Err(bad_field("max", "from 1 to 100", "10"));
        }
        let after = query.after.map(|name| parse_field("after", &name)).transpose()?;

        let page = context.broker.schedules(key.clone(), after, max).await?;
        let names = page
            .schedules
            .iter()
            .map(|schedule| schedule.name.clone())
            .collect();
        let overdue = context.broker.overdue_ticks(key, names).await?;

        let views = page.schedules.iter().map(|schedule| {
            let tick = overdue.iter().find(|tick| tick.name == schedule.name);
            with_overdue(schedule_view(path.queue, schedule, context), tick)
        });
        let last = if page.has_more {
            page.schedules.last()
        } else {
            None
        };
        Ok(context.reply(&SchedulePage {
            schedules: views.collect(),
            next: last.map(|last| (&*last.name).into()),
        }))
    }
}
