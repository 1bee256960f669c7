//! The blocked groups of a FIFO queue in `queue show`.

use admin_model::paths::QueuePath;
use admin_model::queues::{BlockedGroup, QueueDetails, QueueQuery, ShowQueue};
use serde_json::json;

use crate::connection::operator::Operator;
use crate::connection::request::Answer;
use crate::display::quantity::grouped;
use crate::display::table::table;
use crate::display::time;
use crate::invocation::failure::Failure;

/// Fetches the details of a queue, with the blocked groups of all pages.
pub(super) fn fetch_details(operator: &Operator, path: &QueuePath) -> Result<Answer<QueueDetails>, Failure> {
    let mut query = QueueQuery::default();
    let mut details = operator.fetch::<ShowQueue>(path, &query)?;

    query.groups_after = details.reply.blocked_groups_next.take();
    while query.groups_after.is_some() {
        let page = operator.fetch::<ShowQueue>(path, &query)?.reply;
        details.reply.blocked_groups.extend(page.blocked_groups);
        query.groups_after = page.blocked_groups_next;
    }

    details.document["blocked_groups"] = json!(details.reply.blocked_groups);
    Ok(details)
}

/// Formats the table of the blocked groups, or returns an empty string if there are none.
pub(super) fn describe(details: &QueueDetails) -> String {
    if details.blocked_groups.is_empty() {
        return String::new();
    }

    let row = |blocked: &BlockedGroup| {
        [
            blocked.group.clone(),
            blocked.sequence.to_string(),
            blocked.state.clone(),
            blocked.failures.to_string(),
            grouped(blocked.waiting),
            time::exact(blocked.blocked_seconds),
        ]
    };
    let rows: Vec<_> = details.blocked_groups.iter().map(row).collect();

    let header = [
        "BLOCKED-GROUP",
        "MESSAGE",
        "STATE",
        "FAILURES",
        "WAITING",
        "BLOCKED-FOR",
    ];
    format!("\n{}", table(header, &rows))
}
