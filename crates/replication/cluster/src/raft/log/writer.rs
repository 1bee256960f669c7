//! The single log writer, which runs on its own thread.
//!
//! The writer applies appends, votes, truncations and purges in the order in which they were queued. All waiting
//! operations share one sync, and their completions are reported in the same order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use journal::{EntryKind, JournalError, LogLocation, NewEntry, ReplicatedLog, SnapshotReceipt};
use openraft::storage::IOFlushed;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tracing::{error, info, warn};
use types::LogIndex;

use super::shared::SharedLog;
use crate::protocol::codec::{Mark, StoredPayload, stored_payload};
use crate::protocol::types::{Entry, Types, to_journal};

/// Maximum number of operations that share one sync.
const BATCH_MAX: usize = 256;
/// Delay before the writer retries a write on a full disk.
const FULL_PAUSE: Duration = Duration::from_millis(200);

/// An operation for the log writer.
pub(crate) enum Write {
    Append(Vec<Entry>, IOFlushed<Types>),
    Mark(Mark, oneshot::Sender<()>),
    Truncate(LogIndex, oneshot::Sender<()>),
    Purge(LogIndex),
    /// Writes Raft metadata in which only the committed prefix has changed. The write becomes durable with the next
    /// sync, and is skipped on a full disk and after Raft has shut down.
    Committed(Mark),
    /// Seals the log (records that all earlier writes are durable) as soon as no other operation is waiting.
    Seal,
    /// Signals when all earlier operations are complete.
    Barrier(oneshot::Sender<()>),
    /// Tests the disk with a write and a sync. The sender is dropped if the disk is full.
    Probe(oneshot::Sender<()>),
    /// Replaces this node's state with a received snapshot.
    Install(SnapshotReceipt, oneshot::Sender<()>),
}

/// The worker that writes the log.
pub(crate) struct Writer {
    pub(crate) shared: Arc<SharedLog>,
    /// The runtime that provides the writer's timers.
    pub(crate) runtime: Handle,
    /// Whether Raft has shut down.
    pub(crate) is_closed: Arc<AtomicBool>,
}

impl Writer {
    pub(crate) async fn run(self, mut asked: UnboundedReceiver<Write>) {
        let mut wants_seal = false;
        while let Some(first) = asked.recv().await {
            let rest = std::iter::from_fn(|| asked.try_recv().ok()).take(BATCH_MAX - 1);
            let mut batch: Vec<Write> = std::iter::once(first).chain(rest).collect();
            wants_seal |= batch.iter().any(|write| matches!(write, Write::Seal));

            self.checked(async {
                self.write_probes(&mut batch)?;
                self.write(&batch).await
            })
            .await;
            batch.into_iter().for_each(report);

            // Sealing takes two syncs. Check the queue before each, so that a new entry waits for at most one of those
            // syncs.
            if wants_seal && asked.is_empty() {
                self.checked(self.sync()).await;
            }
            if wants_seal && asked.is_empty() {
                self.checked(self.seal()).await;
                wants_seal = false;
            }
        }
    }

    /// Runs one step, timed as a write in progress. Aborts the process if the step fails.
    async fn checked(&self, step: impl Future<Output = Result<(), JournalError>>) {
        self.shared.timings().set_writing(true);
        if let Err(failure) = step.await {
            error!(error = %failure, "the log has failed: aborting, so that nothing counts that may not be stored");
            self.shared.process().abort();
        }
        self.shared.timings().set_writing(false);
    }

    async fn seal(&self) -> Result<(), JournalError> {
        let written = self.shared.log().write_seal();
        match written {
            // The written entries are durable even without the seal.
            Err(JournalError::Full { .. }) => Ok(()),
            Err(failure) => Err(failure),
            Ok(()) => self.sync().await,
        }
    }

    /// Sleeps for [`FULL_PAUSE`]. The writer's thread belongs to no runtime, so the timer is created in `self.runtime`.
    async fn pause(&self) {
        let pause = {
            let _in_time = self.runtime.enter();
            sleep_until(Instant::now() + FULL_PAUSE)
        };
        pause.await;
    }

    /// Makes one test write for all probes in the batch, and removes those probes if the disk is full.
    fn write_probes(&self, batch: &mut Vec<Write>) -> Result<(), JournalError> {
        let is_probe = |write: &Write| matches!(write, Write::Probe(_));
        if !batch.iter().any(is_probe) {
            return Ok(());
        }

        match self.shared.log().repeat_mark() {
            Err(JournalError::Full { .. }) => batch.retain(|write| !is_probe(write)),
            written => written?,
        }
        Ok(())
    }

    /// Writes a batch of operations in order, then syncs if any operation needs it.
    async fn write(&self, batch: &[Write]) -> Result<(), JournalError> {
        let mut needs_sync = false;
        for write in batch {
            needs_sync |= !matches!(
                write,
                Write::Purge(_) | Write::Committed(_) | Write::Seal | Write::Barrier(_)
            );

            self.retry_while_full(|log| match write {
                Write::Append(entries, _) => append(log, entries),
                Write::Mark(mark, _) => log.set_mark(&mark.encode()),
                Write::Truncate(index, _) => log.truncate_after(log.last_id().index.min(*index)),
                Write::Purge(index) => log.purge(*index),
                Write::Committed(_) if self.is_closed.load(Ordering::Acquire) => Ok(()),
                Write::Committed(mark) => match log.set_mark(&mark.encode()) {
                    Err(JournalError::Full { .. }) => Ok(()),
                    result => result,
                },
                Write::Seal | Write::Barrier(_) | Write::Probe(_) => Ok(()),
                Write::Install(receipt, _) => self.shared.install(log, receipt),
            })
            .await?;

            if let Write::Append(entries, _) = write
                && let Some(last) = entries.last()
            {
                self.shared.set_written(last.log_id.index);
            }
        }

        if needs_sync { self.sync().await } else { Ok(()) }
    }

    async fn sync(&self) -> Result<(), JournalError> {
        let Some(pending) = self.shared.log().begin_sync()? else {
            return Ok(());
        };

        let began = Instant::now();
        if let Some(delay) = self.shared.process().sync_delay() {
            delay.await;
        }

        self.shared.run_sync(pending)?;
        self.shared.timings().record_sync(began.elapsed());
        Ok(())
    }

    /// Retries `step` until the disk has free space. Meanwhile a follower falls behind and later catches up, and a
    /// leader loses its leadership.
    async fn retry_while_full(
        &self,
        mut step: impl FnMut(&mut ReplicatedLog) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let mut is_waiting = false;
        loop {
            match step(&mut self.shared.log()) {
                Err(JournalError::Full { file }) => {
                    if !std::mem::replace(&mut is_waiting, true) {
                        self.shared.timings().set_waiting_for_space(true);
                        warn!(file, "the disk is full: this node's log waits for space");
                    }
                }
                result => {
                    if is_waiting {
                        self.shared.timings().set_waiting_for_space(false);
                        info!("there is disk space again");
                    }
                    return result;
                }
            }
            self.pause().await;
        }
    }
}

fn append(log: &mut ReplicatedLog, entries: &[Entry]) -> Result<(), JournalError> {
    let payloads: Vec<_> = entries
        .iter()
        .map(|entry| stored_payload(&entry.payload))
        .collect();
    let new: Vec<_> = entries.iter().zip(&payloads).map(new_entry).collect();
    log.append(&new).map(|_: Vec<LogLocation>| ())
}

/// Returns the stored length of an entry.
pub(crate) fn stored_bytes(entry: &Entry) -> u64 {
    let payload = stored_payload(&entry.payload);
    ReplicatedLog::entry_bytes(new_entry((entry, &payload)).bytes.len())
}

fn new_entry<'a>((entry, payload): (&Entry, &'a StoredPayload<'a>)) -> NewEntry<'a> {
    let (kind, bytes) = match payload {
        StoredPayload::Commands(bytes) => (EntryKind::Commands, &bytes[..]),
        StoredPayload::Raft(bytes) => (EntryKind::Raft, &bytes[..]),
    };
    NewEntry {
        id: to_journal(entry.log_id),
        kind,
        bytes,
    }
}

fn report(write: Write) {
    match write {
        Write::Append(_, callback) => callback.io_completed(Ok(())),
        Write::Purge(_) | Write::Committed(_) | Write::Seal => {}
        // Ignore a send error: a caller stops waiting only when it shuts down.
        Write::Mark(_, done)
        | Write::Truncate(_, done)
        | Write::Barrier(done)
        | Write::Probe(done)
        | Write::Install(_, done) => done.send(()).unwrap_or_default(),
    }
}
