//! Errors of requests, handshakes and connections.

use thiserror::Error;

/// The error of a request that got no response. The variant shows whether the request may have been executed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LinkError {
    /// The request was definitely not executed, so it is safe to retry on any node.
    #[error("not sent: {0}")]
    NotSent(Cause),
    /// The request may have been executed, or may still be executed.
    #[error("outcome unknown: {0}")]
    Unknown(Cause),
}

impl LinkError {
    /// Returns the cause.
    pub fn cause(&self) -> &Cause {
        match self {
            Self::NotSent(cause) | Self::Unknown(cause) => cause,
        }
    }
}

/// The reason that a request got no response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Cause {
    /// The target's address is unreachable.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The host name does not resolve, and any cached addresses are unreachable.
    #[error("the name does not resolve: {0}")]
    Unresolved(String),
    /// One end rejected the other in the handshake.
    #[error("refused: {0}")]
    Refused(Reason),
    /// The link broke.
    #[error("link lost: {0}")]
    Lost(LossReason),
    /// The deadline passed.
    #[error("deadline passed")]
    Deadline,
    /// The limit on in-flight requests or bytes is reached, on this node or on the peer.
    #[error("too many requests under way")]
    Busy,
    /// The body is larger than the limits allow.
    #[error("body too large")]
    TooLarge,
    /// A non-discovery request was not executed because the two ends are not members of the same cluster.
    #[error("not a member of the same cluster")]
    NotMember,
    /// The peer does not know this kind of request.
    #[error("unknown kind of request")]
    UnknownKind,
    /// The links of this node or of the peer are shutting down.
    #[error("shutting down")]
    ShuttingDown,
    /// The peer's handler failed.
    #[error("the peer failed: {0}")]
    Failed(String),
}

/// The reason that one end rejected the other in the handshake. Each reason has a numeric code on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Error)]
pub enum Reason {
    /// The two nodes belong to different clusters.
    #[error("other cluster")]
    OtherCluster,
    /// The two nodes have no protocol version in common.
    #[error("no common protocol version")]
    OtherVersion,
    /// The authentication proof does not match any shared secret that the other end knows.
    #[error("wrong secret")]
    WrongSecret,
    /// The other end has the same node id, but a different address.
    #[error("duplicate node id")]
    DuplicateNode,
    /// The feature level is below what the cluster needs.
    #[error("feature level too old: stop all old nodes, and start them with the new version")]
    TooOld,
    /// The node is about to stop.
    #[error("shutting down")]
    ShuttingDown,
    /// The two ends use different security modes (TLS, shared secret or none). There is no fallback.
    #[error("other security mode")]
    OtherSecurity,
    /// The node at this address is not the expected node.
    #[error("another node answers there")]
    OtherNode,
    /// The node dialled itself.
    #[error("this node itself")]
    Myself,
    /// The peer already has the maximum number of connections.
    #[error("too many connections")]
    TooManyConnections,
    /// The received bytes are not a valid handshake.
    #[error("malformed handshake")]
    Malformed,
    /// The TLS handshake failed, for example because of the certificate's issuer, name or validity period.
    #[error("TLS handshake failed")]
    Tls,
    /// The handshake took too long.
    #[error("handshake took too long")]
    TimedOut,
}

impl Reason {
    const ALL: [Self; 13] = [
        Self::OtherCluster,
        Self::OtherVersion,
        Self::WrongSecret,
        Self::DuplicateNode,
        Self::TooOld,
        Self::ShuttingDown,
        Self::OtherSecurity,
        Self::OtherNode,
        Self::Myself,
        Self::TooManyConnections,
        Self::Malformed,
        Self::Tls,
        Self::TimedOut,
    ];

    pub(crate) fn code(self) -> u8 {
        match self {
            Self::OtherCluster => 1,
            Self::OtherVersion => 2,
            Self::WrongSecret => 3,
            Self::DuplicateNode => 4,
            Self::TooOld => 5,
            Self::ShuttingDown => 6,
            Self::OtherSecurity => 7,
            Self::OtherNode => 8,
            Self::Myself => 9,
            Self::TooManyConnections => 10,
            Self::Malformed => 11,
            Self::Tls => 12,
            Self::TimedOut => 13,
        }
    }

    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.code() == code)
    }
}

/// The reason that a connection ended.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LossReason {
    /// Nothing was received for [`Timing::dead_after`](crate::Timing::dead_after).
    #[error("silent for too long")]
    Silent,
    /// The peer closed the connection.
    #[error("closed by the peer")]
    Closed,
    /// The peer closed the connection in the middle of a frame.
    #[error("closed within a frame")]
    Truncated,
    /// This end closed the connection.
    #[error("closed here")]
    ClosedHere,
    /// The network failed.
    #[error("{0}")]
    Io(String),
    /// A frame is longer than the limit.
    #[error("frame of {0} bytes is over the limit")]
    Oversized(u32),
    /// A frame has an unexpected sequence number: frames were replayed, reordered or dropped.
    #[error("frame {got} where {expected} was due")]
    OutOfSequence {
        /// The low 32 bits of the expected sequence number.
        expected: u32,
        /// The received sequence number.
        got: u32,
    },
    /// A frame was modified, or belongs to another session or direction.
    #[error("frame {0} does not authenticate")]
    Forged(u32),
    /// A frame violates the protocol.
    #[error("malformed frame: {0}")]
    Malformed(&'static str),
}

/// The error that a [`Handler`](super::Handler) returns instead of a response.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum HandlerError {
    /// The handler does not know this kind of request. The request was not executed.
    #[error("unknown kind of request")]
    UnknownKind,
    /// The handler is overloaded. The request was not executed.
    #[error("too many requests under way")]
    Busy,
    /// The handler does not consider the calling process a member. The request was not executed.
    #[error("not a member of the same cluster")]
    NotMember,
    /// The handler failed, and the request's effects are unknown. At most 1 KiB of the message is sent to the caller.
    #[error("{0}")]
    Failed(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_have_codes_of_their_own() {
        for (index, reason) in Reason::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(reason.code()), index + 1);
            assert_eq!(Reason::from_code(reason.code()), Some(reason));
        }
        assert_eq!(Reason::from_code(0), None);
    }
}
