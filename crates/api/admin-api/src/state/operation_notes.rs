//! The audit notes about background operations: one at the start, one for a cancellation, and one with the outcome.
//!
//! Each note's detail ends with the operation's id. A start without an outcome marks an operation that
//! `operations/outcomes.rs` has yet to record, so the outcome is recorded even after a restart or a change of leader.

use std::collections::BTreeMap;

use admin_model::operations::{OperationState, Progress};
pub(crate) use broker::start_detail;
use broker::{BEFORE_OPERATION_ID, OPERATION_STARTED};
use queue_core::{Note, Operations};

/// The action of the note about a cancellation.
pub(crate) const CANCEL: &str = "operation.cancel";
/// The action of the note with an operation's outcome.
pub(crate) const END: &str = "operation.end";
/// The actions of the notes about a cancellation through any API.
const CANCELS: [&str; 3] = [CANCEL, "move.cancel", "replay.cancel"];

/// Returns the detail of the note with an outcome.
pub(crate) fn end_detail(outcome: &str, id: &str) -> String {
    format!("{outcome}{BEFORE_OPERATION_ID}{id}")
}

/// Returns the start notes of the operations whose outcome is not recorded yet, by the id of the operation.
pub(crate) fn unfinished(records: &Operations) -> BTreeMap<String, Note> {
    let mut starts = BTreeMap::<&str, &Note>::new();
    for note in records.notes.iter() {
        let Some((_, id)) = note.detail.rsplit_once(BEFORE_OPERATION_ID) else {
            continue;
        };

        if &*note.action == END {
            starts.remove(id);
        } else if note.detail.starts_with(OPERATION_STARTED) {
            starts.insert(id, note);
        }
    }

    let owned = starts.into_iter().map(|(id, note)| (id.to_owned(), note.clone()));
    owned.collect()
}

/// Returns the newest note with this action about the operation `id`.
pub(crate) fn find<'a>(records: &'a Operations, action: &str, id: &str) -> Option<&'a Note> {
    let mut notes = records.notes.iter();
    notes.rfind(|note| &*note.action == action && note.detail.ends_with(id))
}

/// Returns a note about a cancellation of the operation `id`.
pub(crate) fn find_cancel<'a>(records: &'a Operations, id: &str) -> Option<&'a Note> {
    CANCELS.iter().find_map(|action| find(records, action, id))
}

/// Adds the operator who cancelled an operation to the operation's document.
pub(crate) fn add_stopper(records: &Operations, progress: &mut Progress) {
    if progress.state == OperationState::Cancelled {
        progress.stopped_by = find_cancel(records, &progress.id).map(|note| note.actor.to_string());
    }
}
