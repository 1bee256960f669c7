//! The receiving side of a full state transfer.
//!
//! Message contents are written to this node's log as they arrive, unless already present, and the state is kept in
//! memory. Both are complete before any of this node's own state is discarded. If the connection breaks, the received
//! data is kept, so that a sender of the same state can resume.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use broker::{Import, Process};
use bytes::Bytes;
use journal::{JournalError, RaftSnapshot, SnapshotReceipt};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

use super::log::shared;
use super::machine::Raft;
use super::peer::Peers;
use super::transfer_space::{SpaceCheck, begin_import};
use crate::protocol::codec;
use crate::protocol::messages::BytesAt;
use crate::protocol::sync_codec::{SyncAnswer, SyncBegin, SyncKey, SyncPart};
use crate::protocol::types::{Snapshot, SnapshotData, Vote, journal_index, to_journal};

/// Number of received content bytes after which the log is synced to disk, so that little is left to sync at the end.
const SYNC_BYTES: u64 = 2 << 20;
/// Delay before a part that does not fit on the disk is rejected, because the leader retries at once.
const FULL_PAUSE: Duration = Duration::from_millis(500);

/// A state that is being received.
#[derive(Debug)]
struct PartialState {
    begin: SyncBegin,
    import: Import,
    /// Whether the state has been found to match its checksum.
    is_intact: bool,
    /// Bytes of contents since the last sync.
    unsynced: u64,
    /// The check that must pass before the first content is stored. `None` once it has passed.
    space_check: Option<SpaceCheck>,
}

/// The state transfer that this node is receiving. A new transfer replaces the previous transfer.
#[derive(Debug, Default)]
pub(crate) struct IncomingState {
    /// The transfer. The lock is held while a part is processed, so that parts are handled in order.
    receiving: Arc<Mutex<Option<PartialState>>>,
    /// The size of the contents that the leader announced last.
    announced: parking_lot::Mutex<Option<BytesAt>>,
    begun: AtomicU64,
}

impl IncomingState {
    /// Records the size of the contents of the transfer that begins next.
    pub(crate) fn announce(&self, size: BytesAt) {
        *self.announced.lock() = Some(size);
    }

    /// Returns how often a transfer has begun or resumed.
    pub(crate) fn begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    /// Handles the first message of a transfer, and returns the encoded response.
    pub(crate) async fn begin(&self, store: &Arc<shared::SharedLog>, begin: SyncBegin) -> io::Result<Bytes> {
        self.begun.fetch_add(1, Ordering::Relaxed);
        let announced = *self.announced.lock();

        let mut receiving = Arc::clone(&self.receiving).lock_owned().await;
        let log = Arc::clone(store);
        let take = move || Self::take_begin(&mut receiving, &log, begin, announced);
        Ok(blocking(&**store.process(), take).await?.encode())
    }

    fn take_begin(
        receiving: &mut Option<PartialState>,
        store: &shared::SharedLog,
        begin: SyncBegin,
        announced: Option<BytesAt>,
    ) -> io::Result<SyncAnswer> {
        let own = store.vote();
        if let Some(own) = own.filter(|own| *own > begin.vote) {
            return Ok(SyncAnswer::Vote(own));
        }

        let last = begin
            .meta
            .last_log_id
            .ok_or_else(|| io::Error::other("the state has no log position"))?;
        if journal_index(last.index) <= store.applied() {
            *receiving = None;
            // This node has already caught up by other means, which is as good as installing the state.
            let heard = own.filter(|own| *own == begin.vote);
            let unheard = || io::Error::other("the leader that sends this state is not known here yet");
            return heard.map(SyncAnswer::Vote).ok_or_else(unheard);
        }

        let is_same = |known: &SyncBegin| {
            (&known.meta, known.state_bytes, known.state_crc)
                == (&begin.meta, begin.state_bytes, begin.state_crc)
        };
        match receiving.as_mut().filter(|known| is_same(&known.begin)) {
            Some(known) => {
                known.begin = begin;
                if !store.timings().disk().is_waiting_for_space {
                    info!(
                        index = last.index,
                        slot = known.import.next(),
                        "resuming the transfer of the leader's state"
                    );
                }
            }
            None => {
                info!(
                    index = last.index,
                    bytes = begin.state_bytes,
                    "receiving the state of the leader"
                );
                // Free the memory of an earlier transfer first.
                *receiving = None;
                let mut import = begin_import(store, journal_index(last.index));
                import.expect_state(begin.state_bytes)?;
                *receiving = Some(PartialState {
                    begin,
                    import,
                    space_check: announced
                        .filter(|size| size.index == last.index)
                        .map(SpaceCheck::new),
                    is_intact: false,
                    unsynced: 0,
                });
            }
        }

        let import = receiving.as_ref().map(|known| &known.import);
        Ok(SyncAnswer::From {
            state_bytes: import.map_or(0, |import| import.received_state().len() as u64),
            next: import.map_or(0, Import::next),
        })
    }

    /// Handles one part of a transfer. The response to the last part is this node's vote, sent after the state is
    /// installed.
    pub(crate) async fn part(
        &self,
        raft: &Raft,
        store: &Arc<shared::SharedLog>,
        peers: &Arc<dyn Peers>,
        body: Bytes,
    ) -> io::Result<Bytes> {
        let (key, part) = SyncPart::decode(body)?;
        let mut receiving = Arc::clone(&self.receiving).lock_owned().await;
        let known = receiving.as_ref().filter(|known| known.begin.key() == Some(key));
        let Some(vote) = known.map(|known| known.begin.vote) else {
            return Err(io::Error::other("no such state is being received here"));
        };

        let log = Arc::clone(store);
        if let SyncPart::End { contents } = part {
            let Some(whole) = receiving.take() else {
                return Err(io::Error::other("no state is being received here"));
            };

            // The transfer has been removed from `receiving`, so further parts are rejected. A new transfer waits for
            // the lock until the install ends.
            let meta = whole.begin.meta.clone();
            let receipt = blocking(&**store.process(), move || whole.finish(&log, contents)).await;
            if receipt.as_ref().is_err_and(is_full) {
                store.timings().record_space(false);
                sleep_until(Instant::now() + FULL_PAUSE).await;
            }

            let installed = install(
                raft,
                vote,
                Snapshot {
                    meta,
                    snapshot: SnapshotData::Received(receipt?),
                },
            )
            .await?;
            store.timings().record_space(true);
            return Ok(SyncAnswer::Vote(installed).encode());
        }

        let peers = Arc::clone(peers);
        let take = move || match receiving.as_mut() {
            Some(known) => known.take(&log, &*peers, key, part),
            None => Err(io::Error::other("no state is being received here")),
        };
        let taken = blocking(&**store.process(), take).await;

        if taken.as_ref().is_err_and(is_full) {
            if !store.timings().record_space(false) {
                warn!(
                    "the leader's state does not fit on this node's disk yet: the node frees deleted messages, and catches up \
                     once the waiting messages fit; if they do not, add disk space or replace the node"
                );
            }
            apply_committed(raft, store, vote).await;
            sleep_until(Instant::now() + FULL_PAUSE).await;
        }

        taken?;
        Ok(SyncAnswer::Taken.encode())
    }
}

impl PartialState {
    /// Stores the next part. A part that is out of order is rejected, and changes nothing.
    fn take(
        &mut self,
        store: &shared::SharedLog,
        peers: &dyn Peers,
        key: SyncKey,
        part: SyncPart,
    ) -> io::Result<()> {
        match part {
            SyncPart::State { offset, bytes } => {
                let received = self.import.received_state().len() as u64;
                if offset != received || received + bytes.len() as u64 > self.begin.state_bytes {
                    return Err(out_of_order());
                }
                self.import.state(&bytes);
                Ok(())
            }
            SyncPart::Contents { next, copies } => {
                self.check_state()?;
                if let Some(check) = &mut self.space_check {
                    check.run(&mut self.import, store, peers)?;
                    self.space_check = None;
                }

                let index = journal_index(key.index);
                let reader = store.reader();
                let write = |lacking: &[u8]| store.copy(index, lacking);
                self.import
                    .contents(&copies, next, &|id| reader.file(id), write)?;
                store.timings().record_space(true);

                self.unsynced += copies.len() as u64;
                if self.unsynced >= SYNC_BYTES {
                    store.sync()?;
                    self.unsynced = 0;
                }
                Ok(())
            }
            SyncPart::End { .. } => Err(out_of_order()),
        }
    }

    /// Checks that the state has arrived completely and intact.
    fn check_state(&mut self) -> io::Result<()> {
        let state = self.import.received_state();
        if state.len() as u64 != self.begin.state_bytes {
            return Err(out_of_order());
        }

        self.is_intact = self.is_intact || crc32c::crc32c(state) == self.begin.state_crc;
        if !self.is_intact {
            return Err(io::Error::other("the received state does not match its checksum"));
        }
        Ok(())
    }

    /// Verifies the received state, and stores it as a snapshot that is ready to be installed.
    fn finish(mut self, store: &shared::SharedLog, contents: u64) -> io::Result<SnapshotReceipt> {
        self.check_state()?;
        if self.import.count() != contents {
            let came = self.import.count();
            return Err(io::Error::other(format!(
                "received {came} of {contents} message contents"
            )));
        }

        let last = self.begin.meta.last_log_id.ok_or_else(out_of_order)?;
        let snapshot = RaftSnapshot {
            id: to_journal(last),
            membership: codec::encode_stored_membership(&self.begin.meta.last_membership),
        };

        store.sync()?;
        let begun = store.log().begin_install(&snapshot, &self.import.segments());
        let sink = begun.map_err(io::Error::other)?;
        self.import.store(sink).map_err(io::Error::other)
    }
}

fn is_full(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    error.kind() == io::ErrorKind::StorageFull || matches!(cause, Some(JournalError::Full { .. }))
}

/// Applies the entries of this node's log that it knew to be committed before its last restart.
///
/// A leader whose log begins later cannot confirm these entries, and their disk space is freed only after they are
/// applied. So Raft is given the heartbeat that the leader with this `vote` would have sent.
async fn apply_committed(raft: &Raft, store: &shared::SharedLog, vote: Vote) {
    let committed = store.mark().committed.last;
    if committed <= store.last_committed() {
        return;
    }

    let heartbeat = AppendEntriesRequest {
        vote,
        prev_log_id: committed,
        entries: Vec::new(),
        leader_commit: committed,
    };
    if let Err(error) = raft.append_entries(heartbeat).await {
        debug!(%error, "cannot apply the committed entries");
    }
}

fn out_of_order() -> io::Error {
    io::Error::other("a part of the state arrived out of order")
}

async fn install(raft: &Raft, vote: Vote, snapshot: Snapshot) -> io::Result<Vote> {
    let installed = raft.install_full_snapshot(vote, snapshot).await;
    Ok(installed.map_err(io::Error::other)?.vote)
}

/// Runs `work` on a thread that may block.
pub(super) async fn blocking<T: Send + 'static>(
    process: &dyn Process,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (done, heard) = oneshot::channel();
    // The result is dropped if the caller has stopped waiting.
    let work = async move { drop(done.send(work())) };
    process.spawn("raft-state", Box::pin(work))?;
    heard.await.map_err(io::Error::other)?
}
