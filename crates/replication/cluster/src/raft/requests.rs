//! Handling of Raft requests from other nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::guard::{self, Comparison};
use super::incoming::IncomingState;
use super::leadership::Leadership;
use super::log::store::LogStore;
use super::log::writer::stored_bytes;
use super::machine::Raft;
use super::peer::{FOLLOWS_WITHIN, Peers};
use crate::protocol::codec::{self, AppendAnswer};
use crate::protocol::messages::{BytesAt, Kind};
use crate::protocol::sync_codec::SyncBegin;
use crate::protocol::types::{LogId, Types, from_journal, journal_index};

/// Maximum time that entries from the leader wait for disk space. The leader then sends them again.
const SPACE_TIMEOUT: Duration = Duration::from_secs(60);
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Requests {
    pub(super) raft: Raft,
    pub(super) store: LogStore,
    pub(super) peers: Arc<dyn Peers>,
    pub(super) incoming: IncomingState,
    pub(super) leadership: Arc<Leadership>,
    /// Time at which this node last accepted an append.
    pub(super) followed_at: Mutex<Option<Instant>>,
}

impl Requests {
    pub(super) async fn answer(&self, kind: Kind, body: Bytes) -> io::Result<Bytes> {
        let raft = &self.raft;
        let shared = self.store.shared();
        Ok(match kind {
            Kind::Append => codec::encode_append_answer(&self.append(codec::decode_append(body)?).await?),
            Kind::Vote | Kind::PreVote => {
                let request = codec::decode_vote(body, shared.vote())?;
                codec::encode_vote_answer(&self.vote(kind, request).await?)
            }
            Kind::TransferLeader => {
                let answer = raft.handle_transfer_leader(codec::decode_transfer(body)?).await;
                codec::encode_transfer_answer(&answer.map_err(io::Error::other)?)
            }
            Kind::SyncBegin => {
                let begin = SyncBegin::decode(body)?;
                if let Some(index) = guard::compare_state(&self.store, &begin) {
                    return Err(self.contradicted(index));
                }
                self.incoming.begin(shared, begin).await?
            }
            Kind::SyncPart => self.incoming.part(raft, shared, &self.peers, body).await?,
            Kind::SyncSize => {
                self.incoming.announce(BytesAt::decode(body)?);
                Bytes::new()
            }
        })
    }

    async fn vote(&self, kind: Kind, request: VoteRequest<Types>) -> io::Result<VoteResponse<Types>> {
        let shared = self.store.shared();
        if let Some(own) = shared.vote()
            && guard::is_unfit(&self.store, &request)
        {
            return Ok(VoteResponse::new(
                own,
                from_journal(shared.reader().last_id()),
                false,
            ));
        }

        let answer = if kind == Kind::Vote {
            self.raft.vote(request).await
        } else {
            self.raft.pre_vote(request).await
        };
        answer.map_err(io::Error::other)
    }

    /// Returns whether this node is the leader, or has recently followed a leader. Without a leader, this node halts on
    /// any append that contradicts its committed entries, instead of deposing the sender by responding with a later
    /// term.
    pub(super) fn has_leader(&self) -> bool {
        let followed_at = *self.followed_at.lock();
        followed_at.is_some_and(|at| at.elapsed() < FOLLOWS_WITHIN)
            || self.leadership.term(Instant::now()).is_some()
    }

    async fn append(&self, mut request: AppendEntriesRequest<Types>) -> io::Result<AppendAnswer> {
        self.wait_for_space(&request).await?;

        if let Some(index) = guard::compare_commit(&self.store, request.leader_commit)
            && !self.has_leader()
        {
            return Err(self.contradicted(index));
        }

        let if_accepted = match guard::compare_append(&self.store, &request).await? {
            Comparison::Agrees => AppendAnswer::Success,
            Comparison::Differs => {
                // Reduce the request to a heartbeat. The leader counts the conflict response towards its lease, so Raft
                // must still see contact from that leader.
                request.prev_log_id = None;
                request.leader_commit = None;
                request.entries.clear();
                AppendAnswer::Conflict
            }
            Comparison::Contradicts(index) => return Err(self.contradicted(index)),
        };

        Ok(
            match self
                .raft
                .append_entries(request)
                .await
                .map_err(io::Error::other)?
            {
                Ok(_) => {
                    *self.followed_at.lock() = Some(Instant::now());
                    if_accepted
                }
                Err(AppendError::Conflict { .. }) => AppendAnswer::Conflict,
                Err(AppendError::HigherVote(vote)) => AppendAnswer::HigherVote(vote),
            },
        )
    }

    /// Waits until the log has space for the request's entries.
    ///
    /// Raft must not get entries that cannot be written. They would block the writer, and with it every vote and the
    /// state transfer that frees the disk.
    async fn wait_for_space(&self, request: &AppendEntriesRequest<Types>) -> io::Result<()> {
        let shared = self.store.shared();
        let until = Instant::now() + SPACE_TIMEOUT;
        let transfers = self.incoming.begun();

        while let bytes @ 1.. = self.new_bytes(request) {
            let has_space = shared.make_space_for(bytes).await;
            match (has_space, shared.timings().record_space(has_space)) {
                (true, true) => info!("there is disk space again"),
                (false, false) => warn!("the disk is full: this node's log waits for space"),
                (true, false) | (false, true) => {}
            }
            if has_space {
                break;
            }

            sleep_until(Instant::now() + SPACE_POLL_INTERVAL).await;
            if Instant::now() >= until || self.incoming.begun() != transfers {
                return Err(io::ErrorKind::StorageFull.into());
            }
        }
        Ok(())
    }

    /// Returns the number of bytes that the request would add to the log.
    fn new_bytes(&self, request: &AppendEntriesRequest<Types>) -> u64 {
        let is_stored = |id: LogId| self.store.shared().id(id.index) == Some(id);
        // Raft rejects entries that do not follow an entry of this log.
        if request.entries.is_empty() || request.prev_log_id.is_some_and(|before| !is_stored(before)) {
            return 0;
        }

        let new = request.entries.iter().skip_while(|entry| is_stored(entry.log_id));
        new.map(stored_bytes).sum()
    }

    fn contradicted(&self, index: u64) -> io::Error {
        self.peers.contradicted(journal_index(index));
        io::Error::other("the leader lacks entries that this node knows to be committed")
    }
}
