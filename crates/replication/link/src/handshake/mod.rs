//! The handshake, in which two nodes exchange identities, authenticate each other and derive session keys.
//!
//! ```text
//! dialler                               acceptor
//!    | hello: versions, who, nonce          |
//!    |------------------------------------->|
//!    |       challenge: version, who, nonce |
//!    |<-------------------------------------|
//!    | proof                                |
//!    |------------------------------------->|
//!    |                        accept, proof |
//!    |<-------------------------------------|
//! ```
//!
//! Either end may send a rejection instead. The dialler authenticates first, so that an attacker who connects gets no
//! data to test guessed secrets against. A rejection is not authenticated, so it never has a permanent effect: the dial
//! fails and is retried.

mod accept;
mod dial;
mod message;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ring::digest::{SHA256, digest};
use thiserror::Error;
use tokio::time::timeout;
use types::{Clock, Random, WallTime};

pub(super) use self::accept::greet;
pub(super) use self::dial::dial;
use self::message::Introduction;
use super::network::BoxStream;
use super::seal::{Protection, Seal, seals};
use super::{Identity, Peer, Reason, Side};

/// Prefix that marks a nonce whose next eight bytes are the sender's process number, which distinguishes processes with
/// the same node id.
const PROCESS_FOLLOWS: [u8; 8] = *b"process:";

/// A connection whose handshake is complete.
pub(super) struct EstablishedLink {
    pub(super) stream: BoxStream,
    pub(super) sealing: Seal,
    pub(super) opening: Seal,
    pub(super) peer: Peer,
    /// Milliseconds by which the peer's wall clock is ahead of the local clock.
    pub(super) clock_ahead_millis: i64,
    /// Time between the dialler's proof and the response to it. Zero on the accepting side.
    pub(super) round_trip: Duration,
}

/// The state of this node that a handshake needs.
#[derive(Debug, Clone)]
pub(super) struct LocalNode {
    pub(super) identity: Identity,
    pub(super) process: Option<u64>,
    pub(super) step_max: Duration,
    pub(super) level_min: u32,
    pub(super) is_shutting_down: bool,
    pub(super) random: Arc<dyn Random>,
    pub(super) clock: Arc<dyn Clock>,
}

/// A handshake that failed.
#[derive(Debug, Error)]
pub(super) enum HandshakeError {
    #[error("the peer refused: {0}")]
    ByPeer(Reason),
    #[error("{0}")]
    Here(Reason),
    #[error("{0}: {1}")]
    Tls(Reason, io::Error),
    #[error("the name does not resolve: {0}")]
    Unresolved(String),
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl HandshakeError {
    pub(super) fn reason(&self) -> Option<Reason> {
        match self {
            Self::ByPeer(reason) | Self::Here(reason) | Self::Tls(reason, _) => Some(*reason),
            Self::Unresolved(_) | Self::Io(_) => None,
        }
    }
}

impl LocalNode {
    /// Runs one step of the handshake with a timeout. A timeout per step lets a distant node complete all steps, while
    /// a dead node is still detected quickly.
    pub(super) async fn step<T, E: Into<HandshakeError>>(
        &self,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, HandshakeError> {
        let done = timeout(self.step_max, step).await;
        done.map_err(|_| HandshakeError::Here(Reason::TimedOut))?
            .map_err(Into::into)
    }

    fn introduce(&self) -> Introduction {
        let mut nonce = [0; 32];
        self.random.fill(&mut nonce);
        if let Some(process) = self.process {
            nonce[..8].copy_from_slice(&PROCESS_FOLLOWS);
            nonce[8..16].copy_from_slice(&process.to_le_bytes());
        }

        Introduction {
            level: self.identity.level,
            cluster: self.identity.cluster,
            node: self.identity.node,
            wall: self.clock.wall(),
            nonce,
            address: self.identity.advertise.clone(),
        }
    }

    /// Returns the reason to reject the other node, if there is any.
    fn rejection_reason(&self, other: &Introduction) -> Option<Reason> {
        let own = &self.identity;
        if other.node == own.node {
            let is_self = other.address == own.advertise;
            return Some(if is_self {
                Reason::Myself
            } else {
                Reason::DuplicateNode
            });
        }

        if let (Some(theirs), Some(ours)) = (other.cluster, own.cluster)
            && theirs != ours
        {
            return Some(Reason::OtherCluster);
        }

        if other.level < self.level_min {
            return Some(Reason::TooOld);
        }
        self.is_shutting_down.then_some(Reason::ShuttingDown)
    }

    fn peer(&self, other: Introduction) -> Peer {
        let number = other.nonce.strip_prefix(&PROCESS_FOLLOWS);
        let number = number.and_then(<[u8]>::first_chunk).copied().unwrap_or_default();
        Peer {
            node: other.node,
            process: u64::from_le_bytes(number) ^ u64::from(crc32c::crc32c(other.address.as_bytes())),
            is_member: other.cluster.is_some() && other.cluster == self.identity.cluster,
            cluster: other.cluster,
            address: other.address,
            level: other.level,
        }
    }

    fn establish(
        &self,
        stream: BoxStream,
        other: Introduction,
        protection: &Protection,
        transcript: &[u8; 32],
        side: Side,
    ) -> EstablishedLink {
        let (sealing, opening) = seals(protection, transcript, side);
        EstablishedLink {
            stream,
            sealing,
            opening,
            clock_ahead_millis: ahead(other.wall, self.clock.wall()),
            round_trip: Duration::ZERO,
            peer: self.peer(other),
        }
    }
}

fn ahead(theirs: WallTime, ours: WallTime) -> i64 {
    let millis = |time: WallTime| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
    millis(theirs).saturating_sub(millis(ours))
}

/// Hashes the two messages that precede the proofs.
fn transcript(hello: &[u8], challenge: &[u8]) -> [u8; 32] {
    let hash = digest(&SHA256, &[hello, challenge].concat());
    hash.as_ref().try_into().expect("SHA-256 has 32 bytes")
}
