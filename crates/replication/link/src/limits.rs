//! Limits and timeouts of links.

use std::time::Duration;

/// The protocol versions that this binary speaks, lowest and highest.
pub(crate) const VERSIONS: (u8, u8) = (1, 1);

/// Request kinds below this value are discovery requests, which nodes may exchange without being in the same cluster.
/// All other kinds are served only between members of the same cluster.
pub const DISCOVERY_KINDS_END: u16 = 256;

/// Maximum size of a handshake message.
pub(crate) const HANDSHAKE_BYTES_MAX: usize = 4096;

/// Timeout of a whole handshake, as a multiple of the timeout of one step.
pub(crate) const HANDSHAKE_STEPS_MAX: u32 = 4;

/// Maximum number of body bytes in one frame. Longer bodies are split into pieces, so that other bodies can be
/// interleaved.
pub(crate) const PIECE_BYTES_MAX: usize = 64 << 10;

/// Maximum number of bodies of one priority whose pieces are interleaved. Further bodies wait, which limits the number
/// of unfinished bodies that the peer must buffer.
pub(crate) const BODIES_AT_ONCE: usize = 8;

/// Number of bytes that each priority class may add to one write. Further data waits for the next write.
pub(crate) const BATCH_BYTES: usize = 64 << 10;

/// Maximum size of a failure message.
pub(crate) const FAILURE_BYTES_MAX: usize = 1024;

/// Difference between two nodes' wall clocks above which a warning is reported.
pub(crate) const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_secs(5);

/// Maximum size of a body in the link format, and the default of [`Limits::body_bytes_max`].
pub const BODY_BYTES_MAX: usize = 17 << 20;

/// Limits of links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of a request body, a response body or a stream piece.
    pub body_bytes_max: usize,
    /// Maximum number of in-flight requests per connection.
    pub calls_max: usize,
    /// Per-connection limit on the bytes of bodies waiting to be sent, and separately on the bytes of requests being
    /// served, including stream windows. Must be at least `body_bytes_max`, and more than `stream_window_bytes`.
    pub queued_bytes_max: usize,
    /// The flow-control window of a stream: the maximum number of bytes that are sent but not yet consumed. A piece
    /// must be at least 64 bytes smaller than the window.
    pub stream_window_bytes: usize,
    /// Maximum number of connections accepted from one peer.
    pub connections_per_peer_max: usize,
    /// Maximum number of connections with an unfinished handshake. Beyond this limit, the oldest connection is closed,
    /// but connections from known node addresses are closed last.
    pub unauthenticated_max: usize,
}

impl Limits {
    /// Returns the limit on queued bytes that applies to a request of `bytes` bytes. Short requests get twice the
    /// limit, so that long requests cannot crowd them out.
    pub(crate) const fn queued_bytes_max_for(&self, bytes: usize) -> usize {
        if bytes <= PIECE_BYTES_MAX {
            2 * self.queued_bytes_max
        } else {
            self.queued_bytes_max
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            body_bytes_max: BODY_BYTES_MAX,
            // More than a node's default limit on client connections, each of which may have a long poll waiting.
            calls_max: 65_536,
            queued_bytes_max: 64 << 20,
            stream_window_bytes: (4 << 20) + (64 << 10),
            connections_per_peer_max: 8,
            unauthenticated_max: 64,
        }
    }
}

/// Timeouts and intervals of links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    /// Timeout for each step of a handshake: connecting, TLS and each message.
    pub handshake_max: Duration,
    /// Idle time in either direction after which the dialling end sends a ping. On a busy connection, the ping interval
    /// is twice this time.
    pub ping_after: Duration,
    /// Time without received data after which a link is considered lost. Must be at least three times `ping_after`.
    pub dead_after: Duration,
    /// The initial backoff after a failed dial.
    pub backoff_min: Duration,
    /// The maximum backoff after a failed dial.
    pub backoff_max: Duration,
    /// Time without requests after which a link is closed.
    pub idle_after: Duration,
    /// Whether the writer yields to other ready tasks before writing, so that their frames are batched. This saves CPU,
    /// but delays a heartbeat while those tasks run.
    pub gathers_frames: bool,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            handshake_max: Duration::from_secs(2),
            ping_after: Duration::from_millis(500),
            dead_after: Duration::from_secs(2),
            backoff_min: Duration::from_millis(50),
            backoff_max: Duration::from_secs(2),
            idle_after: Duration::from_secs(60),
            gathers_frames: false,
        }
    }
}
