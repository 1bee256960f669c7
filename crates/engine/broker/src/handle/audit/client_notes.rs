//! Writes the audit notes about clients' calls. The notes are written in batches after the responses, so that no call
//! waits for its note or fails because of it.

use std::time::Duration;

use queue_core::{ClientNotes, Note, OperatorChange, SAFE_DEFAULTS_LEVEL};
use tokio::time::timeout;

use crate::capacity::WriteScope;
use crate::handle::broker::Broker;
use crate::protocol::BrokerError;

/// Time for which notes are collected before they are written. It limits the writes that a flood of calls can cause.
const WRITE_DELAY: Duration = Duration::from_millis(250);
/// Delay after a write that failed, unless a caller waits for the notes.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum time that a caller waits for the pending notes to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of notes in one command, which keeps the command below `COMMAND_BYTES_MAX`.
const BATCH_NOTES_MAX: usize = 250;

impl Broker {
    /// Writes the notes about clients' calls for as long as the server runs.
    pub async fn keep_writing_client_notes(&self) {
        let broker = self.for_operators();
        let pending = &self.table().notes;

        loop {
            pending.arrived.notified().await;
            drop(timeout(WRITE_DELAY, pending.awaited.notified()).await);

            let (mut batch, added) = pending.take();
            let written = broker.write_client_notes(&mut batch).await;
            pending.attempted.send_replace(added);
            pending.put_back(batch);

            if let Err(error) = written {
                tracing::debug!(%error, "audit notes about clients' calls are not written yet");
                drop(timeout(RETRY_DELAY, pending.awaited.notified()).await);
                pending.arrived.notify_one();
            }
        }
    }

    /// Waits briefly until the notes about the calls that this process has completed are in the audit log.
    pub async fn flush_client_notes(&self) {
        let pending = &self.table().notes;
        let added = pending.added();
        let mut attempted = pending.attempted.subscribe();
        if *attempted.borrow() >= added {
            return;
        }

        pending.awaited.notify_one();
        drop(timeout(FLUSH_TIMEOUT, attempted.wait_for(|attempted| *attempted >= added)).await);
    }

    /// Adds a note to the next batch. Below feature level 27, the state has no place for notes about clients.
    pub(super) fn add_client_note(&self, note: Note) {
        if self.require_level(SAFE_DEFAULTS_LEVEL).is_ok() {
            self.table().notes.add(note);
        }
    }

    /// Writes notes, and removes them from `batch`. After an error, `batch` holds the notes that were not written.
    async fn write_client_notes(&self, batch: &mut ClientNotes) -> Result<(), BrokerError> {
        while !batch.notes.is_empty() {
            // The disk's reserve is for the deletes that free space.
            if matches!(self.writable(), WriteScope::NoSends | WriteScope::Nothing) {
                return Err(BrokerError::NoRoom);
            }

            let count = batch.notes.len().min(BATCH_NOTES_MAX);
            let change = OperatorChange::ClientNotes(ClientNotes {
                notes: batch.notes[..count].to_vec(),
                incomplete: batch.incomplete.clone(),
            });

            match Box::pin(self.operate(change)).await {
                Ok(()) => batch.incomplete.clear(),
                // A second attempt could show each change twice, so report a possible gap instead.
                Err(BrokerError::Unknown) => {
                    let accounts = batch.notes[..count].iter().filter_map(Note::account);
                    batch.incomplete.extend(accounts);
                }
                Err(error) => return Err(error),
            }
            batch.notes.drain(..count);
        }

        Ok(())
    }
}
