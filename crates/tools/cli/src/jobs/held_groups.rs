//! The groups of a queue that are held back or at their rate, for `jobs limits`.

use rest_model::held_groups::{HeldGroupPage, HeldGroupView, HeldGroupsQuery};
use rest_model::routes::{ListHeldGroups, QueuePath};

use super::printed::cell;
use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::display::output::{counted, or_dash};
use crate::display::shell::option;
use crate::display::table::table;
use crate::invocation::failure::Failure;

/// Fetches one page of a queue's held groups. Returns `None` if no group is held.
pub(super) fn fetch(
    session: &mut Session,
    path: &QueuePath,
    after: Option<String>,
) -> Result<Option<Answer<HeldGroupPage>>, Failure> {
    match session.rest_fetch::<ListHeldGroups>(path, &HeldGroupsQuery { after, max: None }) {
        Ok(page) if page.total == 0 => Ok(None),
        // During a rolling upgrade, a node may lack the route.
        Err(failure) if failure.is_unknown_path() => Ok(None),
        answer => answer.map(Some),
    }
}

/// Formats a page of held groups as a table, with their total and the option for the next page.
pub(super) fn printed(page: &HeldGroupPage) -> String {
    let row = |group: &HeldGroupView| {
        let reason = if group.reason == "rate" {
            "its rate"
        } else {
            "a worker"
        };
        [
            cell(group.group.as_ref()),
            reason.to_owned(),
            group.until.to_string(),
            or_dash(group.waiting),
        ]
    };
    let rows: Vec<_> = page.groups.iter().map(row).collect();

    let mut text = format!("\n{}", table(["GROUP", "HELD-BY", "UNTIL", "WAITING"], &rows));
    text += &format!("total: {}\n", counted(page.total, "held group"));
    if let Some(next) = page.next.as_deref() {
        text += &format!("more: {}\n", option("after", next));
    }
    text
}
