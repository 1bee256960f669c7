//! The extent of a bulk action, and the prompt that confirms the action.

use admin_model::jobs::{BulkJobAction, QueueMatches};
use serde_json::{Value, json};

use super::outcome::words;
use crate::connection::session::confirm;
use crate::display::output::counted;
use crate::invocation::dry_run;
use crate::invocation::failure::Failure;

/// The jobs of one account that an action affects.
pub(super) struct Extent {
    pub(super) account: String,
    pub(super) count: u64,
    /// Number of matches in each queue.
    pub(super) queues: Vec<QueueMatches>,
    /// Queues of the child jobs that are cancelled too, or `None` if the queues are unknown.
    pub(super) child_queues: Option<Vec<String>>,
}

impl Extent {
    /// Creates the extent of an action on one queue, whose children may be in any queue.
    pub(super) fn from_queue(account: &str, queue: &str, count: u64) -> Self {
        Self {
            account: account.to_owned(),
            count,
            queues: vec![QueueMatches {
                queue: queue.to_owned(),
                count,
            }],
            child_queues: None,
        }
    }
}

/// Prompts for confirmation, with `caveat` at the end of the question. A dry run ends here.
pub(super) fn confirm_action(
    action: BulkJobAction,
    extents: &[&Extent],
    caveat: &str,
    yes: bool,
) -> Result<(), Failure> {
    let count: u64 = extents.iter().map(|extent| extent.count).sum();
    let loss = match action {
        BulkJobAction::Cancel => format!(", and delete each payload{}", children(extents)),
        BulkJobAction::Discard => format!(", skip any undos, and delete each payload{}", children(extents)),
        BulkJobAction::Run | BulkJobAction::Replay => String::new(),
    };
    let what = format!("{} {}{loss}", words(action).0, described(extents));

    dry_run::stop_before(|| {
        (
            what.clone(),
            json!({ "action": action, "jobs": count, "queues": by_queue(extents) }),
        )
    })?;
    confirm(&format!("This will {what}{caveat}"), yes)
}

/// Returns the clause of the prompt that lists the queues whose child jobs are cancelled too.
fn children(extents: &[&Extent]) -> String {
    let of_account = |extent: &&Extent| {
        let queues = match extent.child_queues.as_deref() {
            Some([]) => return None,
            Some(queues) => queues.join(", "),
            None => "any queue".to_owned(),
        };
        Some(format!("in {queues} of account {}", extent.account))
    };

    let places: Vec<_> = extents.iter().filter_map(of_account).collect();
    if places.is_empty() {
        return String::new();
    }
    format!("; unfinished children {} are cancelled too", places.join(" and "))
}

/// Describes how many jobs the action affects, and in which queues.
fn described(extents: &[&Extent]) -> String {
    let of_account = |extent: &&Extent| {
        let queues = match extent.queues.as_slice() {
            [only] => only.queue.clone(),
            queues => {
                let each: Vec<_> = queues
                    .iter()
                    .map(|each| format!("{} ({})", each.queue, each.count))
                    .collect();
                each.join(", ")
            }
        };
        format!(
            "{} of {queues} in account {}",
            counted(extent.count, "job"),
            extent.account
        )
    };

    extents.iter().map(of_account).collect::<Vec<_>>().join(" and ")
}

/// Returns the number of affected jobs per queue as JSON rows.
fn by_queue(extents: &[&Extent]) -> Vec<Value> {
    let mut rows = Vec::new();
    for extent in extents {
        let row = |each: &QueueMatches| json!({ "account": extent.account, "queue": each.queue, "jobs": each.count });
        rows.extend(extent.queues.iter().map(row));
    }
    rows
}
