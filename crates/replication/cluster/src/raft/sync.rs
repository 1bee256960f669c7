//! The sending side of a full state transfer, for a node whose missing entries are no longer in the log.
//!
//! The state of the latest snapshot is sent first, then the message contents. Each part is sent after the previous part
//! is stored. A node that already has some of the same state reports its progress at the start, and gets only the rest.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use broker::{DamagedContent, ExportedContents};
use bytes::Bytes;
use link::NodeNumber;
use openraft::errors::{NetworkError, ReplicationClosed, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use tokio::time::{Instant, sleep_until};
use tracing::{error, info};

use super::incoming::blocking;
use super::log::outgoing::OutgoingState;
use super::log::shared;
use super::peer::Peer;
use crate::protocol::messages::{BytesAt, Kind};
use crate::protocol::sync_codec::{SyncAnswer, SyncBegin, SyncKey, SyncPart};
use crate::protocol::types::{Snapshot, SnapshotMeta, Types, Vote};

/// Target size of one part. The last content in a part may exceed this size.
const PART_BYTES: usize = 256 << 10;
/// Maximum pause between two parts of message contents. The pause leaves disk and link time for clients.
const PAUSE_MAX: Duration = Duration::from_millis(50);

type Outcome = Result<SnapshotResponse<Types>, StreamingError<Types>>;

/// Sends the last snapshot to a node.
pub(crate) async fn send(
    peer: &Peer,
    store: &Arc<shared::SharedLog>,
    vote: Vote,
    snapshot: Snapshot,
    cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
) -> Outcome {
    let sending = send_all(peer, store, vote, snapshot.meta);
    tokio::select! {
        sent = sending => sent,
        closed = cancel => Err(StreamingError::Closed(closed)),
    }
}

fn failed(error: &io::Error) -> StreamingError<Types> {
    StreamingError::Unreachable(Unreachable::new(error))
}

async fn send_all(peer: &Peer, store: &Arc<shared::SharedLog>, vote: Vote, meta: SnapshotMeta) -> Outcome {
    // Do not start a transfer to an unreachable node. A transfer retains the log after the snapshot, which would fill
    // the disk while the receiver is down.
    if !peer.is_heard() {
        return Err(failed(&io::Error::other("the node does not answer")));
    }

    let shared = Arc::clone(store);
    let state = blocking(&**store.process(), move || {
        let stored = || shared.log().stored_snapshot();
        shared.outgoings().open(stored, shared.reader(), &meta)
    });
    let state = state.await.map_err(|error| failed(&error))?;

    let begin = SyncBegin {
        vote,
        meta: state.meta.clone(),
        state_bytes: state.export.state().len() as u64,
        state_crc: state.state_crc,
        term_starts: store.mark().committed.term_starts,
    };
    let Some(key) = begin.key() else {
        return Err(failed(&io::Error::other("the state has no log position")));
    };

    let node = peer.node();
    let bytes = begin.state_bytes;
    let contents = state.export.count();
    info!(
        node = %NodeNumber(node),
        bytes, contents, "sending the state to a node that is far behind"
    );

    let size = BytesAt {
        index: key.index,
        bytes: state.export.content_bytes(),
    };
    peer.ask_sync(Kind::SyncSize, size.encode()).await?;

    let (sent, next) = match ask(peer, Kind::SyncBegin, begin.encode()).await? {
        SyncAnswer::From { state_bytes, next } => (state_bytes, next),
        SyncAnswer::Vote(answered) => return Ok(SnapshotResponse::new(answered)),
        SyncAnswer::Taken => return Err(unexpected()),
    };

    let to = Receiver { peer, key };
    let sent = usize::try_from(sent).unwrap_or(usize::MAX);
    if let Some(answered) = to.send_state(state.export.state(), sent).await? {
        return Ok(answered);
    }
    if let Some(answered) = to.send_contents(store, &state, next).await? {
        return Ok(answered);
    }

    let end = SyncPart::End { contents };
    to.send(end).await?.ok_or_else(unexpected)
}

fn unexpected() -> StreamingError<Types> {
    failed(&io::Error::other("unexpected response during a state transfer"))
}

async fn ask(peer: &Peer, kind: Kind, body: Bytes) -> Result<SyncAnswer, StreamingError<Types>> {
    let answer = peer.ask_sync(kind, body).await?;
    SyncAnswer::decode(answer).map_err(|error| StreamingError::Network(NetworkError::new(&error)))
}

/// The node that receives the state. Each method returns `Some` response once the node needs no more parts.
struct Receiver<'a> {
    peer: &'a Peer,
    key: SyncKey,
}

impl Receiver<'_> {
    async fn send(&self, part: SyncPart) -> Result<Option<SnapshotResponse<Types>>, StreamingError<Types>> {
        match ask(self.peer, Kind::SyncPart, part.encode(self.key)).await? {
            SyncAnswer::Taken => Ok(None),
            SyncAnswer::Vote(answered) => Ok(Some(SnapshotResponse::new(answered))),
            SyncAnswer::From { .. } => Err(unexpected()),
        }
    }

    async fn send_state(
        &self,
        state: &Bytes,
        sent: usize,
    ) -> Result<Option<SnapshotResponse<Types>>, StreamingError<Types>> {
        for offset in (sent..state.len()).step_by(PART_BYTES) {
            let part = SyncPart::State {
                offset: offset as u64,
                bytes: state.slice(offset..state.len().min(offset + PART_BYTES)),
            };
            if let Some(answered) = self.send(part).await? {
                return Ok(Some(answered));
            }
        }
        Ok(None)
    }

    /// Sends message contents, starting at slot `from`. Reads the next part while the current part is in flight.
    async fn send_contents(
        &self,
        store: &Arc<shared::SharedLog>,
        state: &Arc<OutgoingState>,
        from: u64,
    ) -> Result<Option<SnapshotResponse<Types>>, StreamingError<Types>> {
        let mut read = read(store, state, from).await?;
        while let Some(ExportedContents { copies, next }) = read {
            let part = SyncPart::Contents {
                next,
                copies: copies.into(),
            };

            let began = Instant::now();
            let applied = store.applied();
            let (answered, following) = tokio::join!(self.send(part), self::read(store, state, next));
            let rest = began.elapsed().min(PAUSE_MAX);

            if let Some(answered) = answered? {
                return Ok(Some(answered));
            }
            read = following?;
            if store.applied() != applied {
                // Clients are active and take priority, so limit the transfer to about half of the disk and link time.
                sleep_until(Instant::now() + rest).await;
            }
        }
        Ok(None)
    }
}

async fn read(
    store: &Arc<shared::SharedLog>,
    state: &Arc<OutgoingState>,
    from: u64,
) -> Result<Option<ExportedContents>, StreamingError<Types>> {
    if store
        .outgoings()
        .pins_too_much(store.reader(), store.usual_segment_bytes(), state)
    {
        return Err(failed(&io::Error::other(
            "the disk has no room to keep this state",
        )));
    }

    let exported = Arc::clone(state);
    let read = move || Ok(exported.export.contents(from, PART_BYTES));
    let read = blocking(&**store.process(), read).await;
    read.map_err(|error| failed(&error))?.map_err(|damaged: DamagedContent| {
        error!(
            error = %damaged,
            "the state cannot be sent: another node with undamaged contents has to lead; without one, stop this node and \
             run `holdfast repair DIR`"
        );
        store.outgoings().damaged();
        failed(&io::Error::other(damaged))
    })
}
