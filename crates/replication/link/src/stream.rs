//! Streams, which respond to one request with many pieces, under credit-based flow control.
//!
//! A piece costs its length plus a fixed overhead. The receiver first grants a window of credit, and returns credit for
//! each piece that it consumes. So at most one window of data is ever in flight or buffered.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use thiserror::Error;
use tokio::sync::{Semaphore, mpsc};

use crate::LinkError;
use crate::frame::{Frame, Head, Kind, STREAM};
use crate::outbox::{Body, Outbox};
use crate::requester::RequestHandle;

/// Credit that a piece costs in addition to its length, so that empty pieces are not free.
pub(crate) const PIECE_COST_BYTES: usize = 64;

/// The error for a piece that exceeds the stream's maximum piece size.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("a piece must have at most {bytes_max} bytes, got {bytes}")]
pub struct PieceTooLarge {
    /// The length of the piece.
    pub bytes: usize,
    /// The maximum length of a piece.
    pub bytes_max: usize,
}

/// The sending half of a stream.
#[derive(Debug)]
pub struct PieceSender {
    pub(crate) call: u64,
    pub(crate) flags: u8,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) credit: Arc<Credit>,
    pub(crate) piece_bytes_max: usize,
}

impl PieceSender {
    /// Returns the maximum size of a piece.
    pub fn piece_bytes_max(&self) -> usize {
        self.piece_bytes_max
    }

    /// Sends a piece, waiting until the receiver has granted enough credit.
    ///
    /// # Errors
    ///
    /// If the piece is larger than [`piece_bytes_max`](Self::piece_bytes_max).
    pub async fn send(&mut self, piece: Bytes) -> Result<(), PieceTooLarge> {
        let bytes = piece.len();
        let bytes_max = self.piece_bytes_max;
        let length = match u32::try_from(bytes) {
            Ok(length) if bytes <= bytes_max => length,
            Ok(_) | Err(_) => return Err(PieceTooLarge { bytes, bytes_max }),
        };

        self.credit.spend(bytes + PIECE_COST_BYTES).await;
        let body = Body {
            kind: Kind::Piece,
            flags: self.flags | STREAM,
            head: Head::default().put(&length.to_le_bytes()),
            bytes: piece,
            sent: None,
        };
        self.outbox.push(self.call, body);
        Ok(())
    }
}

/// The number of bytes that may still be sent on a stream.
#[derive(Debug)]
pub(crate) struct Credit {
    bytes: Semaphore,
    window_bytes: usize,
}

impl Credit {
    pub(crate) fn new(window_bytes: usize) -> Self {
        let window_bytes = window_bytes.min(Semaphore::MAX_PERMITS);
        Self {
            bytes: Semaphore::new(window_bytes),
            window_bytes,
        }
    }

    pub(crate) fn window_bytes(&self) -> usize {
        self.window_bytes
    }

    /// Adds credit that the receiver returned. Returns `false` if the total would exceed the window.
    pub(crate) fn grant(&self, bytes: usize) -> bool {
        let is_within = self.bytes.available_permits().saturating_add(bytes) <= self.window_bytes;
        if is_within {
            self.bytes.add_permits(bytes);
        }
        is_within
    }

    async fn spend(&self, bytes: usize) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        match self.bytes.acquire_many(bytes).await {
            Ok(permit) => permit.forget(),
            Err(_) => unreachable!("nobody closes the semaphore"),
        }
    }
}

/// The receiving half of a stream. Dropping it cancels the stream.
#[derive(Debug)]
pub struct Pieces {
    pub(crate) ask: RequestHandle,
    pub(crate) pieces: mpsc::UnboundedReceiver<Result<Bytes, LinkError>>,
    pub(crate) granted: Arc<AtomicU64>,
    pub(crate) owed_bytes: usize,
    pub(crate) window_bytes: usize,
}

impl Pieces {
    /// Returns the next piece, or `None` once the stream has ended.
    pub async fn next(&mut self) -> Option<Result<Bytes, LinkError>> {
        let piece = self.pieces.recv().await;
        if let Some(Ok(piece)) = &piece {
            self.owed_bytes += piece.len() + PIECE_COST_BYTES;
            // Return credit in batches: after a quarter of the window, or when the sender may be waiting for credit.
            if self.owed_bytes >= self.window_bytes / 4 || self.pieces.is_empty() {
                self.return_credit();
            }
        }
        piece
    }

    fn return_credit(&mut self) {
        let owed = std::mem::take(&mut self.owed_bytes);
        self.granted.fetch_add(owed as u64, Ordering::AcqRel);
        let owed = u32::try_from(owed).expect("a window fits 32 bits");
        self.ask
            .send(Frame::control(Kind::Credit, self.ask.call(), &owed.to_le_bytes()));
    }
}
