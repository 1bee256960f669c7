//! Formats the groups of quarantined jobs, and the progress of their replay.

use rest_model::replay::{BulkReplay, Group, Groups};
use rest_model::time::Time;

use super::outcomes::skip_reasons;
use super::values::{ago, cell};
use crate::display::output::counted;
use crate::display::shell::option;
use crate::display::table::Table;
use crate::display::terminal::blank;
use crate::invocation::hints::with_account;

/// A row in the list of quarantine groups across all queues.
pub(in crate::jobs) struct GroupRow {
    pub(in crate::jobs) account: String,
    pub(in crate::jobs) queue: String,
    pub(in crate::jobs) error_code: Option<String>,
    pub(in crate::jobs) kind: Option<String>,
    pub(in crate::jobs) payload_version: u32,
    pub(in crate::jobs) count: u64,
    pub(in crate::jobs) since: Option<Time>,
}

/// Returns a hint with a rate-limited command that replays the quarantined jobs with the error `code`, starting with a
/// canary (a small trial batch).
fn replay_hint(queue: &str, tenant: &str, code: &str) -> String {
    let code = option("code", code);
    with_account(&format!(
        "try: holdfast jobs replay {queue}{tenant} {code} --canary 10 --rate 50/s\n"
    ))
}

/// Formats the quarantine groups of all queues. If `uses_key` is set, the suggested command omits `--tenant`, which an
/// access key cannot use.
pub(in crate::jobs) fn quarantine_all(groups: &[GroupRow], count: u64, uses_key: bool) -> String {
    let row = |group: &GroupRow| {
        [
            blank(&group.queue),
            cell(group.error_code.as_ref()),
            cell(group.kind.as_ref()),
            group.payload_version.to_string(),
            group.count.to_string(),
            ago(group.since),
            blank(&group.account),
        ]
    };
    let rows: Vec<_> = groups.iter().map(row).collect();
    let Some([queue, code, .., account]) = rows.first() else {
        return "no quarantined jobs\n".to_owned();
    };

    let header = ["QUEUE", "CODE", "KIND", "VERSION", "JOBS", "FIRST", "ACCOUNT"];
    let table = Table::new(header, &rows)
        .optional(&["ACCOUNT", "KIND", "VERSION", "FIRST"])
        .text();

    let tenant = if uses_key {
        String::new()
    } else {
        format!(" --tenant {account}")
    };
    let total = counted(count, "job");
    let unlisted = unlisted(count, groups.iter().map(|group| group.count).sum());
    format!(
        "{table}{unlisted}total: {total}\n{}",
        replay_hint(queue, &tenant, code)
    )
}

/// Formats the quarantine groups of one queue, and the progress of its latest bulk replay. `source` is a queue that
/// uses `queue` as its dead-letter queue.
pub(in crate::jobs) fn quarantine(
    queue: &str,
    tenant: &str,
    Groups { groups, count }: &Groups<'_>,
    source: Option<&str>,
    latest: Option<&BulkReplay<'_>>,
) -> String {
    let row = |group: &Group<'_>| {
        [
            cell(group.error_code.as_ref()),
            cell(group.kind.as_ref()),
            group.payload_version.to_string(),
            group.count.to_string(),
            ago(Some(group.first)),
            ago(Some(group.last)),
            blank(&group.id),
        ]
    };
    let rows: Vec<_> = groups.iter().map(row).collect();

    let mut printed = if rows.is_empty() {
        format!("{queue} has no quarantined jobs\n")
    } else {
        let header = ["CODE", "KIND", "VERSION", "JOBS", "FIRST", "LAST", "EXAMPLE"];
        let optional = ["KIND", "VERSION", "LAST", "FIRST"];
        Table::new(header, &rows).optional(&optional).text()
    };

    printed += &unlisted(*count, groups.iter().map(|group| group.count).sum());
    if let Some(source) = source {
        printed += &with_account(&format!(
            "it is a dead-letter queue; try: holdfast jobs quarantine {source}{tenant}\n"
        ));
    }
    if let Some(latest) = latest {
        printed += &progress(latest);
    }

    let is_replaying = latest.is_some_and(|latest| latest.status == "running");
    if !is_replaying && let Some([code, ..]) = rows.first() {
        printed += &replay_hint(queue, tenant, code);
    }

    printed
}

pub(in crate::jobs) fn replay(queue: &str, tenant: &str, replay: &BulkReplay<'_>) -> String {
    if replay.status == "cancelled" {
        return progress(replay);
    }
    progress(replay)
        + &with_account(&format!(
            "to follow it: holdfast jobs quarantine {queue}{tenant}\n"
        ))
}

/// Returns a line about the jobs in the groups that the server does not list, or an empty string if all of the `count`
/// jobs are `listed`.
fn unlisted(count: u64, listed: u64) -> String {
    match count.saturating_sub(listed) {
        0 => String::new(),
        more => with_account(&format!(
            "not shown: {} in further groups; to list all: holdfast jobs list --state quarantined\n",
            counted(more, "job")
        )),
    }
}

fn progress(replay: &BulkReplay<'_>) -> String {
    let why = if replay.status == "stopped" {
        " by a failed canary"
    } else {
        ""
    };
    format!(
        "replay {}{why}: {} of {} replayed, {} succeeded, {} quarantined again\n{}",
        blank(&replay.status),
        replay.replayed,
        replay.to_replay,
        replay.succeeded,
        replay.quarantined,
        match replay.skipped {
            0 => String::new(),
            count if replay.status == "running" => format!("skipped {} so far\n", counted(count, "job")),
            count => format!(
                "skipped {} ({}); they stay in quarantine\n",
                counted(count, "job"),
                skip_reasons(&replay.skipped_by_reason)
            ),
        }
    )
}
