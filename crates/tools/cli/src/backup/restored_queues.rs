//! Formats the server's response for `holdfast restore --queue`.

use admin_model::backups::QueueRestoreResult;
use types::TenantId;

use super::resume::resume_command;
use crate::display::output::counted;
use crate::queues::subscribers::WEBHOOK_QUEUE_PREFIX;

/// Describes a restore of some queues.
pub(super) fn restored_queues_text(
    account: TenantId,
    backup: &str,
    queues: &[&str],
    result: &QueueRestoreResult,
) -> String {
    let mut lines = format!(
        "restored {} of account {account} from backup {backup}: {} and {}\n",
        queues.join(", "),
        counted(result.messages, "message"),
        counted(result.jobs, "job"),
    );

    for queue in queues {
        lines += &if result.created.iter().any(|created| created == queue) {
            format!("  {queue} was missing, and has the settings of the backup\n")
        } else {
            format!("  {queue} keeps its present settings\n")
        };
    }

    let counts = [
        (
            result.other_messages,
            "children and quarantined jobs that came back to other queues",
        ),
        (
            result.forgotten_children,
            "children that were added after the backup, and run again when their parents add them",
        ),
        (
            result.skipped_jobs,
            "jobs that keep their present state, because their queue has their id or unique key (to go back to the backup, purge that queue first)",
        ),
    ];
    for (count, what) in counts.into_iter().filter(|(count, _)| *count > 0) {
        lines += &format!("  {what}: {count}\n");
    }

    for schedule in &result.schedules {
        lines += &format!("  schedule {schedule} is back, paused\n");
    }

    let webhooks: Vec<_> = queues
        .iter()
        .filter(|queue| queue.starts_with(WEBHOOK_QUEUE_PREFIX))
        .collect();
    for queue in &webhooks {
        lines += &format!("  the webhook of {queue} is paused\n");
    }

    if !result.schedules.is_empty() || !webhooks.is_empty() {
        lines += &format!(
            "  unless this is a trial, resume what was running: {}\n",
            resume_command(Some(account))
        );
    }
    lines
}
