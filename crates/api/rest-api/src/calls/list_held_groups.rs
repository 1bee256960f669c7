//! Lists the groups of a queue that a hold or a rate keeps from starting jobs.

use queue_core::HeldGroup;
use rest_model::held_groups::{HeldGroupPage, HeldGroupView, HeldGroupsQuery};
use rest_model::routes;
use turns::aside;
use types::WallTime;

use super::{
    Access, ApiError, Call, CallParams, Context, EmptyBody, READER, Reply, Shape, Time, holds_of, queue,
};
use crate::field::bad_field;

pub(crate) struct ListHeldGroups;

/// Maximum number of groups on one page.
const PAGE_MAX: usize = 100;
/// The start of a cursor. A group's name can be empty, and an empty parameter counts as absent.
const CURSOR_PREFIX: &str = "group.";

impl Call for ListHeldGroups {
    const METHOD: &'static str = routes::ListHeldGroups::METHOD_NAME;
    const PATH: &'static str = routes::ListHeldGroups::TEMPLATE;
    const SUMMARY: &'static str = "Lists the `groups` that may start no job now, because a worker has held them back or they are at their \
         rate. Pass `next` as `after` for the next page.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = READER;
    const SHAPE: Option<Shape> = Shape::new::<HeldGroupsQuery, HeldGroupPage>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let key = queue(context, path)?;
        let query: HeldGroupsQuery = path.options()?;
        let max = query.max.unwrap_or(PAGE_MAX);
        if !(1..=PAGE_MAX).contains(&max) {
            return Err(bad_field("max", "from 1 to 100", "10"));
        }
        let after = query.after.as_deref().map(group_in).transpose()?;

        // The summary makes this node catch up with the leader, and rejects a missing queue.
        context.broker.job_summary(key.clone()).await?;
        context.authorise_again(&key)?;

        let holds = holds_of(context, &key).await?;
        let now = context.broker.wall_now();
        let page = aside(|| holds.held_groups(after, max));

        let names: Vec<_> = page.groups.iter().map(|group| group.name.to_string()).collect();
        let last = if page.has_more { names.last() } else { None };
        let next = last.map(|name| format!("{CURSOR_PREFIX}{name}"));

        let home = context.broker.for_account(key.tenant)?;
        let backlogs = home.group_backlogs(key, names).await?;

        let groups = page.groups.iter().zip(backlogs);
        Ok(context.reply(&HeldGroupPage {
            groups: groups.map(|(group, waiting)| view(group, waiting, now)).collect(),
            total: page.total,
            next,
        }))
    }
}

/// Returns the name of the group in a cursor.
fn group_in(cursor: &str) -> Result<&str, ApiError> {
    let name = cursor.strip_prefix(CURSOR_PREFIX);
    name.ok_or_else(|| ApiError::invalid_value(cursor, "after", "it must be the next of the page before"))
}

fn view(group: &HeldGroup, waiting: Option<u64>, now: WallTime) -> HeldGroupView {
    let remaining = u64::try_from(group.remaining.as_millis()).unwrap_or(u64::MAX);
    let reason = if group.is_held_by_worker { "hold" } else { "rate" };

    HeldGroupView {
        group: (!group.name.is_empty()).then(|| group.name.to_string()),
        reason: reason.into(),
        until: Time(WallTime::from_millis(now.as_millis().saturating_add(remaining))),
        waiting,
    }
}
