//! The background task that writes the outcome of each operation to the audit log.
//!
//! The leader of the partition that stores an operation records its outcome, under the name of the operator who started
//! the operation.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use admin_model::operations::{OperationKind, OperationState, Progress};
use queue_core::{Note, Operations};
use types::TenantId;

use crate::access::directory::Directory;
use crate::operations::operation::{find_bulk, from_bulk, work_with_id};
use crate::protocol::caller::{Accounts, Caller, Role};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::operation_notes::{self, END};
use crate::state::server_state::ServerState;

/// Delay before a new operation is checked again. The delay doubles up to [`POLL_DELAY_MAX`].
const POLL_DELAY_MIN: Duration = Duration::from_millis(20);
const POLL_DELAY_MAX: Duration = Duration::from_secs(1);
/// Maximum time between two checks while no operation runs. A new audit note ends the wait.
const IDLE_WAIT: Duration = Duration::from_secs(3_600);
/// Time to wait for the note that names the operator who cancelled an operation. An SQS client leaves no such note.
const CANCEL_NOTE_WAIT: Duration = Duration::from_secs(1);
/// The outcome of an operation whose record no longer exists.
const UNKNOWN_OUTCOME: &str = "ended with an unknown result, because its queue or its record is gone";

/// Records the outcomes of operations until the runtime shuts down.
pub(crate) async fn record_outcomes(state: ServerState) {
    let (audit, directory): (AuditLog, Arc<Directory>) = state.service();
    // This node's copy of the audit log can lag behind the notes that this task has written.
    let mut recorded = BTreeSet::<String>::new();
    let mut known = BTreeSet::<String>::new();
    let mut delay = POLL_DELAY_MIN;

    loop {
        let seen = directory.records();
        let unfinished = operation_notes::unfinished(&seen);
        recorded.retain(|id| unfinished.contains_key(id));

        for (id, start) in &unfinished {
            if recorded.contains(id) {
                continue;
            }
            let Some(outcome) = Box::pin(find_outcome(&state, &directory, id, start)).await else {
                continue;
            };

            let detail = operation_notes::end_detail(&outcome, id);
            let note = AuditNote {
                action: END,
                target: &start.target,
                detail: &detail,
            };
            if audit.note_for(&start.actor, note).await.is_ok() {
                recorded.insert(id.clone());
            }
        }

        let has_new = unfinished.keys().any(|id| !known.contains(id));
        delay = if has_new {
            POLL_DELAY_MIN
        } else {
            (delay * 2).min(POLL_DELAY_MAX)
        };
        known = unfinished.into_keys().collect();

        let has_changed = |records: &Operations| {
            !Arc::ptr_eq(&records.notes, &seen.notes) || !Arc::ptr_eq(&records.bulks, &seen.bulks)
        };
        let wait = if known.is_empty() { IDLE_WAIT } else { delay };
        directory.wait_until(wait, has_changed).await;
    }
}

/// Describes the outcome of an operation. Returns `None` if the operation still runs, cannot be read now, or is another
/// node's to record.
async fn find_outcome(state: &ServerState, directory: &Directory, id: &str, start: &Note) -> Option<String> {
    let reader = Caller {
        role: Role::Viewer,
        accounts: Accounts::All,
        ..Caller::default()
    };

    let mut progress = if let Some(bulk) = find_bulk(directory, &reader, id) {
        if !state.broker().leads() {
            return None;
        }
        from_bulk(state.broker(), &reader, &bulk).progress
    } else {
        let account = TenantId::from_digits(start.target.split('/').next()?)?;
        let home = state.within_if_complete(state.broker().home(account))?;
        let broker = home.broker();
        if !broker.leads() {
            return None;
        }

        match work_with_id(broker, &reader, id).await.ok()? {
            Some(work) => work.document(broker, &reader).progress,
            // The account may have moved to another partition during the search.
            None if broker.home(account) != broker.partition_id() => return None,
            None => return Some(UNKNOWN_OUTCOME.to_owned()),
        }
    };

    if progress.state == OperationState::Running {
        return None;
    }
    if progress.state == OperationState::Cancelled {
        let is_noted = |records: &Operations| operation_notes::find_cancel(records, id).is_some();
        directory.wait_until(CANCEL_NOTE_WAIT, is_noted).await;
        operation_notes::add_stopper(&directory.records(), &mut progress);
    }
    Some(describe(&progress))
}

/// Describes an operation that has ended, such as `move cancelled: 31 of 220 done, stopped by ann`.
fn describe(progress: &Progress) -> String {
    let work = match progress.kind.known() {
        Some(OperationKind::Redrive | OperationKind::AccountMove) => "move",
        Some(OperationKind::Delete) => "delete",
        Some(OperationKind::RunJobs) => "run of jobs",
        Some(OperationKind::ReplayJobs) => "replay of jobs",
        Some(OperationKind::CancelJobs) => "cancellation of jobs",
        Some(OperationKind::DiscardJobs) => "discard of jobs",
        Some(OperationKind::ReplayTopic) => "replay of the topic",
        None => "operation",
    };

    let outcome = format!("{work} {}: {}", progress.state, progress.outcome());
    match &progress.error {
        Some(error) => format!("{outcome} ({error})"),
        None => outcome,
    }
}
