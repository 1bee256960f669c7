//! The audit notes about clients' calls that this process has not written yet.

use parking_lot::Mutex;
use queue_core::{ClientNotes, NOTES_MAX, Note, excess_notes};
use tokio::sync::{Notify, watch};

/// Number of pending notes at which the notes are reduced to [`NOTES_MAX`], which is all that the state would keep.
const PENDING_MAX: usize = 2 * NOTES_MAX;

/// A bounded buffer between clients' calls and the task that writes their notes.
#[derive(Debug, Default)]
pub(in crate::handle) struct PendingNotes {
    buffer: Mutex<Buffer>,
    /// Signal that the buffer has notes.
    pub(in crate::handle) arrived: Notify,
    /// Signal that a caller waits for the notes to be written.
    pub(in crate::handle) awaited: Notify,
    /// Number of added notes that the writer has written, or tried to write.
    pub(in crate::handle) attempted: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Buffer {
    pending: ClientNotes,
    /// Number of notes that were ever added.
    added: u64,
}

impl PendingNotes {
    pub(in crate::handle) fn add(&self, note: Note) {
        let mut buffer = self.buffer.lock();
        buffer.added += 1;
        buffer.pending.notes.push(note);
        if buffer.pending.notes.len() >= PENDING_MAX {
            drop_excess(&mut buffer.pending);
        }

        drop(buffer);
        self.arrived.notify_one();
    }

    /// Returns the number of notes that were ever added.
    pub(in crate::handle) fn added(&self) -> u64 {
        self.buffer.lock().added
    }

    /// Empties the buffer. Returns at most [`NOTES_MAX`] notes, and the number of notes that were ever added.
    pub(in crate::handle) fn take(&self) -> (ClientNotes, u64) {
        let mut buffer = self.buffer.lock();
        let mut taken = std::mem::take(&mut buffer.pending);
        let added = buffer.added;
        drop(buffer);

        drop_excess(&mut taken);
        (taken, added)
    }

    /// Puts the unwritten rest of a batch at the front of the buffer.
    pub(in crate::handle) fn put_back(&self, mut unwritten: ClientNotes) {
        let mut buffer = self.buffer.lock();
        unwritten.notes.append(&mut buffer.pending.notes);
        unwritten.incomplete.append(&mut buffer.pending.incomplete);
        drop_excess(&mut unwritten);
        buffer.pending = unwritten;
    }
}

fn drop_excess(pending: &mut ClientNotes) {
    let excess = excess_notes(pending.notes.iter());

    for (position, note) in std::mem::take(&mut pending.notes).into_iter().enumerate() {
        if !excess.contains(&position) {
            pending.notes.push(note);
        } else if pending.incomplete.len() < PENDING_MAX {
            pending.incomplete.extend(note.account());
        }
    }
}

#[cfg(test)]
mod tests {
    use types::WallTime;

    use super::*;

    #[test]
    fn a_flood_displaces_only_its_own_pending_notes() {
        let note = |target: &str| Note::new(WallTime::default(), "key", "queue.purge", target, "");
        let pending = PendingNotes::default();

        pending.add(note("000000000001/quiet"));
        for _ in 0..2 * PENDING_MAX {
            pending.add(note("000000000002/busy"));
        }

        let (taken, _) = pending.take();
        assert_eq!(taken.notes.len(), NOTES_MAX);
        assert_eq!(&*taken.notes[0].target, "000000000001/quiet");
        assert_eq!(
            Vec::from_iter(taken.incomplete.iter().map(ToString::to_string)),
            ["000000000002"]
        );
    }
}
