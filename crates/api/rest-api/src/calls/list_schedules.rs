//! Lists the schedules of a queue.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schedule_fields::ScheduleView;
use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, parse_field, queue,
};
use crate::field::bad_field;

pub(crate) struct ListSchedules;

/// Maximum number of schedules on one page.
const PAGE_MAX: usize = 100;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Query {
    /// The `next` of the page before
    after: Option<String>,
    /// From 1 to 100
    max: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "SchedulePage")]
struct Page<'a> {
    schedules: Vec<ScheduleView<'a>>,
    /// The `after` of the next page, if there is one
    next: Option<&'a str>,
}

impl Call for ListSchedules {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/schedules/{queue}";
    const SUMMARY: &'static str = "Lists `schedules` by name. Pass `next` as `after` for the next page.";
    const TAKES: &'static str = "`?after`, `max` (1 to 100)";
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<Query, Page<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: Query = path.options()?;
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
            ScheduleView::new(path.queue, schedule, context).with_overdue(tick)
        });
        let last = if page.has_more {
            page.schedules.last()
        } else {
            None
        };
        Ok(context.reply(&Page {
            schedules: views.collect(),
            next: last.map(|last| &*last.name),
        }))
    }
}
