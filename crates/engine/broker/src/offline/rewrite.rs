//! Shared steps for changing and storing a state that no owner holds.

use std::io;

use journal::{Journal, JournalError, SnapshotReceipt, SnapshotSink};
use queue_core::{Command, EntryEncoder, LossCause, OperatorChange, legacy};

use crate::maintenance::store;
use crate::protocol::Random;
use crate::store::{Copies, RecoveredPartition, copies, write_snapshot};

/// Maximum number of messages that one command discards.
pub(super) const DISCARD_MAX: usize = 10_000;
/// Size in bytes at which buffered content copies are written to the log as one record.
pub(super) const COPIES_BYTES: usize = 256 << 10;

/// Returns an entry with a single command. The entry does not advance the clock, so no lease ends and no message
/// expires.
pub(super) fn entry_of(state: &RecoveredPartition, command: &Command) -> Vec<u8> {
    let mut entry = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut entry, state.partition.clock(), state.last_wall);
    encoder.push(command);
    encoder.finish();
    entry
}

/// Returns the command that records a loss of entries, if the state's feature level supports that command.
pub(super) fn loss_report(state: &RecoveredPartition, cause: LossCause) -> Option<Command> {
    let command = Command::Operate(Box::new(OperatorChange::RecordLoss(cause)));
    (state.partition.level() >= legacy::LEVEL_21).then_some(command)
}

/// Returns the command that begins a new history, by adding a random key for signing receipt handles. A new history
/// marks the data as no longer continuous with earlier backups. Every feature level supports this command.
///
/// Every operation that drops or rewinds data applies the command, so that later backups are not mistaken for
/// successors of earlier backups.
pub fn new_history(random: &dyn Random) -> Command {
    let mut key = [0; 32];
    random.fill(&mut key);
    Command::AddSealKey { key }
}

/// Writes the buffered content copies in `record` to the log, updates the positions of those contents in the state, and
/// resets `record` for more copies.
pub(super) fn write_copies(
    journal: &mut dyn Journal,
    state: &mut RecoveredPartition,
    record: &mut Vec<u8>,
) -> Result<(), JournalError> {
    if let Some(place) = journal.copy_forward(record)? {
        let index = state.index;
        let decoded = Copies::decode(record).map_err(|source| JournalError::Replay { index, source })?;
        decoded.take(&state.partition, &mut state.contents, place);
    }
    copies::begin(record);
    Ok(())
}

pub(super) fn write_whole(state: &RecoveredPartition, out: &mut dyn io::Write) -> io::Result<()> {
    write_snapshot(
        state.last_wall,
        &state.partition.snapshot(),
        &state.contents.snapshot(),
        out,
    )
}

pub(super) fn store_whole(
    state: &RecoveredPartition,
    mut sink: Box<dyn SnapshotSink>,
) -> Result<SnapshotReceipt, JournalError> {
    store(&mut *sink, |out| write_whole(state, out))?;
    sink.finish()
}
