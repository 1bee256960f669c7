//! Raft's messages over the links between nodes.

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use link::Shown;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetworkFactory, RaftNetworkV2};

use super::codec::{self, CodecError};
use super::incoming::Incoming;
use super::log_store;
use super::machine::SnapshotData;
use super::notices;
use super::sync;
use super::types::{LogId, Member, Raft, Snapshot, Types, Vote};

/// What nodes of one cluster ask each other for Raft's sake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Entries, or the leader's sign of life.
    Append,
    /// A candidate asks for a vote.
    Vote,
    /// A node asks whether it would get one.
    PreVote,
    /// The leader asks its successor to stand.
    TransferLeader,
    /// A whole state begins.
    SyncBegin,
    /// A part of it.
    SyncPart,
}

/// Why a request to another node had no answer.
#[derive(Debug, Clone, thiserror::Error)]
pub enum CallError {
    /// It did not leave this node: the other one cannot be reached now.
    #[error("node {} cannot be reached: {reason}", Shown(*.node))]
    NotSent { node: u64, reason: String },
    /// It may have arrived or not.
    #[error("node {} did not answer: {reason}", Shown(*.node))]
    Unknown { node: u64, reason: String },
}

pub type Calling<'a> = Pin<Box<dyn Future<Output = Result<Bytes, CallError>> + Send + 'a>>;

/// The way to the other nodes.
pub trait Peers: Debug + Send + Sync {
    /// Asks a node, at the address that the membership has for it.
    fn call<'a>(
        &'a self,
        node: u64,
        address: &'a str,
        kind: Kind,
        body: Bytes,
        within: Duration,
    ) -> Calling<'a>;

    /// Whether anything has come from a node lately. Must not block.
    fn is_heard(&self, _node: u64) -> bool {
        true
    }

    /// Hears that a node does not have committed entries any more that it had acknowledged: it runs on an older copy of its
    /// data, and its votes cannot be trusted. Must not block.
    fn reverted(&self, node: u64, address: &str);
}

/// Makes the ways to single nodes.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) store: Arc<log_store::Shared>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &Member) -> Peer {
        Peer {
            peers: Arc::clone(&self.peers),
            store: Arc::clone(&self.store),
            node: target,
            address: node.address.clone(),
        }
    }
}

/// The way to one node.
#[derive(Debug)]
pub(crate) struct Peer {
    peers: Arc<dyn Peers>,
    store: Arc<log_store::Shared>,
    node: u64,
    address: String,
}

/// How long a part of a state may take, the last one with its install.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);
/// The slowest way between two nodes on which long entries still arrive. Raft gives each request the time of a heartbeat, and
/// sends everything again after that.
const BYTES_PER_MILLISECOND: usize = 1_000;

/// Returns how much longer than a heartbeat a request of so many bytes may take.
fn time_to_send(bytes: usize) -> Duration {
    Duration::from_millis(u64::try_from(bytes / BYTES_PER_MILLISECOND).unwrap_or(u64::MAX))
}

impl Peer {
    pub(crate) fn node(&self) -> u64 {
        self.node
    }

    pub(crate) fn is_heard(&self) -> bool {
        self.peers.is_heard(self.node)
    }

    /// Sends a part of a state.
    pub(crate) async fn ask_sync(&self, kind: Kind, body: Bytes) -> Result<Bytes, RPCError<Types>> {
        self.ask(kind, body, SYNC_TIMEOUT, Ok).await
    }

    async fn ask<T>(
        &self,
        kind: Kind,
        body: Bytes,
        within: Duration,
        decode: impl FnOnce(Bytes) -> Result<T, CodecError>,
    ) -> Result<T, RPCError<Types>> {
        let answer = self
            .peers
            .call(self.node, &self.address, kind, body, within)
            .await
            .map_err(|error| match error {
                CallError::NotSent { .. } => RPCError::Unreachable(Unreachable::new(&error)),
                CallError::Unknown { .. } => RPCError::Network(NetworkError::new(&error)),
            })?;
        decode(answer).map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }
}

type Answers<'a> = BoxStream<'a, Result<StreamAppendResult<Types>, RPCError<Types>>>;

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        // Raft purges nothing that it is streaming to a node, however slow that is, until the stream fails.
        if let Some(first) = request.entries.first()
            && self.store.outgoings().is_purging(first.log_id.index)
        {
            let purged = io::Error::other("the entries are being purged");
            return Err(RPCError::Network(NetworkError::new(&purged)));
        }
        let body = codec::encode_append(&request);
        // From before it was sent: what is said to a later request proves nothing about this one.
        let acknowledged = self.store.acknowledged(self.node);
        let within = option.hard_ttl() + time_to_send(body.len());
        let answer = self
            .ask(Kind::Append, body, within, codec::decode_append_answer)
            .await?;
        let index = |id: Option<LogId>| id.map(|id| id.index);
        let before = index(request.prev_log_id);
        let has = match &answer {
            AppendEntriesResponse::Success => {
                index(request.entries.last().map(|entry| entry.log_id)).or(before)
            }
            AppendEntriesResponse::PartialSuccess(last) => index(*last),
            AppendEntriesResponse::Conflict
                if before.is_some_and(|before| acknowledged.proves_loss(request.vote, before)) =>
            {
                self.peers.reverted(self.node, &self.address);
                let lost = io::Error::other("the node has lost what it had acknowledged");
                return Err(RPCError::Unreachable(Unreachable::new(&lost)));
            }
            AppendEntriesResponse::Conflict | AppendEntriesResponse::HigherVote(_) => None,
        };
        let committed = index(request.leader_commit);
        self.store.acknowledge(self.node, request.vote, has, committed);
        Ok(answer)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Answers<'s>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        stream_append_sequential(self, Box::pin(notices::coalesce(input)), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let body = codec::encode_vote(&request);
        self.ask(Kind::Vote, body, option.hard_ttl(), codec::decode_vote_answer)
            .await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let body = codec::encode_vote(&request);
        self.ask(Kind::PreVote, body, option.hard_ttl(), codec::decode_vote_answer)
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        sync::send(self, &self.store, vote, snapshot, cancel).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let body = codec::encode_transfer(&request);
        self.ask(
            Kind::TransferLeader,
            body,
            option.hard_ttl(),
            codec::decode_transfer_answer,
        )
        .await
    }
}

/// Answers what another node asks.
pub(crate) async fn answer(
    raft: &Raft,
    store: &Arc<log_store::Shared>,
    incoming: &Incoming,
    kind: Kind,
    body: Bytes,
) -> io::Result<Bytes> {
    Ok(match kind {
        Kind::Append => {
            let answer = raft.append_entries(codec::decode_append(body)?).await;
            codec::encode_append_answer(&answer.map_err(io::Error::other)?)
        }
        Kind::Vote => {
            let answer = raft.vote(codec::decode_vote(body)?).await;
            codec::encode_vote_answer(&answer.map_err(io::Error::other)?)
        }
        Kind::PreVote => {
            let answer = raft.pre_vote(codec::decode_vote(body)?).await;
            codec::encode_vote_answer(&answer.map_err(io::Error::other)?)
        }
        Kind::TransferLeader => {
            let answer = raft.handle_transfer_leader(codec::decode_transfer(body)?).await;
            codec::encode_transfer_answer(&answer.map_err(io::Error::other)?)
        }
        Kind::SyncBegin => incoming.begin(store, body).await?,
        Kind::SyncPart => incoming.part(raft, store, body).await?,
    })
}
