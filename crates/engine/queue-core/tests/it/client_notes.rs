//! The stored form of the audit notes of clients.

use queue_core::{ClientNotes, Command, Note, OperatorChange, Partition, SAFE_DEFAULTS_LEVEL};
use types::{TenantId, WallTime};

use crate::job_queue::JobQueue;

fn note(actor: &str) -> Note {
    let at = WallTime::from_millis(1_764_000_000_123);
    Note::new(
        at,
        actor,
        "queue.purge",
        "000000000000/orders",
        "2 messages deleted",
    )
}

fn client_notes() -> OperatorChange {
    OperatorChange::ClientNotes(ClientNotes {
        notes: vec![note("HFAK1"), note("HFAK2")],
        incomplete: [TenantId::DEV].into(),
    })
}

/// Returns the entries for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 1] {
    [("operate-client-notes", Command::Operate(Box::new(client_notes())))]
}

/// Returns a state with notes of clients between notes of operators, and a gap, for the golden snapshot.
pub(crate) fn partition() -> Partition {
    let mut queue = JobQueue::at_level(SAFE_DEFAULTS_LEVEL, false, false);
    queue.operate(OperatorChange::Note(note("ana")));
    queue.operate(client_notes());
    queue.operate(OperatorChange::Note(note("bob")));
    queue.node.partition
}
