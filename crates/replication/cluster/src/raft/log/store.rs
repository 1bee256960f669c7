//! The Raft log store, backed by the journal's segments. An appended entry is readable at once from memory, and is
//! reported as stored after its sync.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use broker::Process;
use journal::{ReplicatedLog, SnapshotReceipt};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use tokio::runtime::Handle;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::debug;
use types::LogIndex;

use super::election;
use super::shared::SharedLog;
use super::writer::{Write, Writer};
use crate::protocol::codec::Mark;
use crate::protocol::types::{Entry, LogId, Types, Vote, from_journal, journal_index};

/// The log store that openraft uses. Clones share the same log.
#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    shared: Arc<SharedLog>,
    writes: UnboundedSender<Write>,
    has_asked: Arc<AtomicBool>,
    /// Whether Raft has shut down.
    is_closed: Arc<AtomicBool>,
}

impl LogStore {
    /// Starts the log writer, which stops when the last clone of the store is dropped.
    pub(crate) fn start(
        log: ReplicatedLog,
        mark: Mark,
        process: Arc<dyn Process>,
        runtime: Handle,
    ) -> io::Result<Self> {
        let shared = Arc::new(SharedLog::new(log, mark, process));
        let (writes, asked) = unbounded_channel();

        let is_closed = Arc::default();
        let writer = Writer {
            shared: Arc::clone(&shared),
            is_closed: Arc::clone(&is_closed),
            runtime,
        };
        shared.process().spawn("raft-log", Box::pin(writer.run(asked)))?;

        Ok(Self {
            shared,
            writes,
            has_asked: Arc::default(),
            is_closed,
        })
    }

    pub(crate) fn shared(&self) -> &Arc<SharedLog> {
        &self.shared
    }

    /// Returns a copy of the current [`Mark`].
    pub(crate) fn mark(&self) -> Mark {
        self.shared.mark()
    }

    /// Stores this node's cluster id durably.
    pub(crate) async fn set_cluster(&self, cluster: [u8; 16]) -> io::Result<()> {
        self.change_mark(|mark| mark.cluster = Some(cluster)).await
    }

    /// Changes the mark (persistent Raft metadata). The change is visible at once to the next change, and is durable
    /// when this function returns.
    async fn change_mark(&self, change: impl FnOnce(&mut Mark)) -> io::Result<()> {
        let (done, heard) = oneshot::channel();
        self.shared
            .change_mark(change, |mark| self.ask(Write::Mark(mark, done)))?;
        heard.await.map_err(|_| writer_gone())
    }

    /// Queues a write of the committed prefix to the Raft metadata if a write is due, so that the prefix survives a
    /// restart. Does not wait for the write.
    pub(crate) fn store_committed(&self) {
        let Some(committed) = self.shared.committed_to_store() else {
            return;
        };

        let change = |mark: &mut Mark| mark.committed = committed;
        if let Err(error) = self
            .shared
            .change_mark(change, |mark| self.ask(Write::Committed(mark)))
        {
            debug!(%error, "the committed position was not stored");
        }
    }

    /// Queues a request for the writer to seal the log (append a record that all earlier writes are durable). Sealing
    /// on the owner's thread would block all requests, and the writer too, during the syncs.
    pub(crate) fn seal(&self) -> io::Result<()> {
        self.ask(Write::Seal)
    }

    /// Waits until the writer has completed all queued operations.
    pub(crate) async fn settle(&self) -> io::Result<()> {
        // Skip the barrier if nothing was queued: while a simulated node starts, its writer cannot run.
        if !self.has_asked.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.ask_and_wait(Write::Barrier).await
    }

    /// Ends the writes of the committed prefix, for which nobody waits, and then waits for all queued operations.
    pub(crate) async fn close(&self) -> io::Result<()> {
        self.is_closed.store(true, Ordering::Release);
        self.settle().await
    }

    /// Writes to the disk and syncs. Returns false if the disk is full.
    pub(crate) async fn probe(&self) -> bool {
        self.ask_and_wait(Write::Probe).await.is_ok()
    }

    /// Installs a received snapshot, after all previously queued operations.
    pub(crate) async fn install(&self, receipt: SnapshotReceipt) -> io::Result<()> {
        self.ask_and_wait(|done| Write::Install(receipt, done)).await
    }

    fn ask(&self, write: Write) -> io::Result<()> {
        self.has_asked.store(true, Ordering::Relaxed);
        self.writes.send(write).map_err(|_| writer_gone())
    }

    async fn ask_and_wait(&self, write: impl FnOnce(oneshot::Sender<()>) -> Write) -> io::Result<()> {
        let (done, heard) = oneshot::channel();
        self.ask(write(done))?;
        heard.await.map_err(|_| writer_gone())
    }
}

fn writer_gone() -> io::Error {
    io::Error::other("the writer of the log has ended")
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        self.settle().await?;
        let reader = self.shared.reader();
        Ok(LogState {
            last_purged_log_id: from_journal(reader.purged_id()),
            last_log_id: from_journal(reader.last_id()),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let began = Instant::now();
        self.change_mark(|mark| mark.vote = Some(*vote)).await?;

        // Count the failed election rounds. Every leader starts its term with an entry, so the terms since the last
        // entry had no leader.
        let terms = vote
            .leader_id
            .term
            .saturating_sub(self.shared.reader().last_id().term.0);
        let failed_rounds = if vote.committed {
            0
        } else {
            terms.saturating_sub(1)
        };

        self.shared
            .election()
            .begin(election::backoff(began.elapsed(), failed_rounds));
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.shared.accept(&entries);
        self.ask(Write::Append(entries, callback))
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let next = last.map_or(0, |id| id.index + 1);
        self.shared.forget_from(next);
        // Journal indexes are one higher than Raft's, so as a journal index `next` is the last entry to keep.
        self.ask_and_wait(|done| Write::Truncate(LogIndex(next), done))
            .await
    }

    /// Queues the purge without waiting, because Raft would send no heartbeats until the writer finished its current
    /// sync.
    async fn purge(&mut self, id: LogId) -> Result<(), io::Error> {
        self.shared.forget_before(id.index + 1);
        self.ask(Write::Purge(journal_index(id.index)))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicU64, Ordering};

    use broker::{OsProcess, Work};
    use futures_util::StreamExt;
    use journal::{LocalOptions, RaftSnapshot, ReplayError, RestoreSnapshot};
    use openraft::RaftLogReader;
    use openraft::storage::RaftLogStorageExt;
    use simulator::SimDisk;

    use super::*;
    use crate::protocol::types::{Batch, LeaderId, Payload};

    struct NoSnapshot;

    impl RestoreSnapshot for NoSnapshot {
        fn snapshot(&mut self, _: &RaftSnapshot, _: &mut dyn io::Read) -> Result<(), ReplayError> {
            Err("a new log has no snapshot".into())
        }
    }

    /// A [`Process`] that counts the threads spawned for reads, and can fail to spawn them.
    #[derive(Debug, Default)]
    pub(in super::super) struct CountingThreads {
        reads: AtomicU64,
        is_exhausted: bool,
    }

    impl Process for CountingThreads {
        fn spawn(&self, name: &str, work: Work) -> io::Result<()> {
            if name == "raft-read" {
                self.reads.fetch_add(1, Ordering::Relaxed);
                if self.is_exhausted {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
            }
            OsProcess.spawn(name, work)
        }

        fn abort(&self) -> ! {
            panic!("the log has failed")
        }
    }

    pub(in super::super) fn store(process: Arc<dyn Process>) -> LogStore {
        let (log, _) = ReplicatedLog::open(
            Arc::new(SimDisk::new(1)),
            LocalOptions::default(),
            &mut NoSnapshot,
        )
        .unwrap();
        let mark = Mark {
            node: 1,
            ..Mark::default()
        };
        LogStore::start(log, mark, process, Handle::current()).unwrap()
    }

    fn entry(index: u64, payload: Payload) -> Entry {
        let leader_id = LeaderId { term: 1, node_id: 1 };
        let log_id = LogId { leader_id, index };
        Entry { log_id, payload }
    }

    #[tokio::test]
    async fn entries_to_apply_are_not_read_ahead() {
        let mut store = store(Arc::new(OsProcess));
        let entry = |index| entry(index, Payload::Blank);
        store.blocking_append([0, 1].map(entry)).await.unwrap();
        let mut reader = store.clone();
        let stream = reader.entries_stream(1..3).await;
        // A stream that had read its range already would miss entry 2.
        store.blocking_append([2, 3].map(entry)).await.unwrap();
        let read: Vec<_> = stream.map(|entry| entry.unwrap().log_id.index).collect().await;
        assert_eq!(read, [1, 2]);
    }

    #[tokio::test]
    async fn entries_on_the_disk_are_read_in_parts_beside_the_runtime() {
        for is_exhausted in [false, true] {
            let reads = AtomicU64::new(0);
            let process = Arc::new(CountingThreads { reads, is_exhausted });
            let mut store = store(process.clone());
            for index in 0..7 {
                let batch = Batch::stored(vec![0; 1 << 20].into());
                let entries = [entry(index, Payload::Normal(batch))];
                store.blocking_append(entries).await.unwrap();
            }
            store.shared.forget_before(6);
            let mut stream = pin!(store.entries_stream(0..7).await);
            // One disk read returns three of these entries, and the last entry is served from memory.
            for (index, reads) in (0..).zip([1, 1, 1, 2, 2, 2, 2]) {
                assert_eq!(stream.next().await.unwrap().unwrap().log_id.index, index);
                assert_eq!(process.reads.load(Ordering::Relaxed), reads);
            }
            assert!(stream.next().await.is_none());
        }
    }
}
