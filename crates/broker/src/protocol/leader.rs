//! The way to the node that leads, when this one does not. Implemented by whoever keeps the links between nodes.

use std::fmt::Debug;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use journal::Space;
use tokio::sync::Notify;

use crate::capacity::room::{Fullness, Margin};
use crate::owner::agreement::Checkpoint;
use crate::protocol::error::BrokerError;

/// An answer that is on its way from another node.
pub type Forwarding = Pin<Box<dyn Future<Output = Result<Bytes, ForwardError>> + Send>>;

/// Is called with an answer as soon as it has arrived, and returns what the caller gets.
pub type Arrival = Arc<dyn Fn(Bytes) -> Bytes + Send + Sync>;

/// The way to the node that leads.
pub trait Leader: Debug + Send + Sync {
    /// Sends a request to the node that leads, to be given to [`Broker::serve_forwarded`] there, and returns what that
    /// answers. If the future is dropped, so is the one there. An answer that does not come `within` this time is unknown.
    /// It passes through `arrival` at once, even if the future is not polled.
    fn forward(&self, request: Bytes, within: Duration, arrival: Option<Arrival>) -> Forwarding;

    /// Sends a request whose answer nobody needs. It is worth trying again for a moment; if it is lost, leases of
    /// messages run their time. Called on any thread, and must not block.
    fn tell(&self, request: Bytes);

    /// Sends every other node a request whose answer nobody needs, for a minute until it has heard it. Called on any thread, and
    /// must not block.
    fn tell_all(&self, request: Bytes);

    /// Compares what this node came to with what the others did, and halts whoever differs from a majority. Must not block.
    fn compare(&self, checkpoint: Checkpoint);

    /// Returns the highest feature level that every node of the cluster understands. One that this node has not heard counts
    /// as of the level `unheard`. Must not block.
    fn level(&self, unheard: u32) -> u32;

    /// Hears how much room this node's disk has. Returns whether a quorum of the nodes has room. Must not block.
    fn room(&self, space: Space, fullness: Fullness) -> bool;

    /// Returns what the fullest node that a quorum needs has left, if its disk is tight. Must not block.
    fn quorum_margin(&self) -> Option<Margin> {
        None
    }

    /// Whether this node leads, and yet nothing can be committed. Must not block.
    fn is_stalled(&self) -> bool {
        false
    }

    /// Hears that a message could not be shown, because its content is damaged on this node's disk. Another node should lead, as
    /// those of the others are good. Must not block.
    fn damaged(&self);

    /// Hears that the cluster is of this feature level: nodes that do not understand it have no place in it. Must not block.
    fn raised(&self, level: u32);

    /// Hears that somebody waits for entries that this node has not applied yet. For nodes that fetch the log at intervals. Must not block.
    fn hurry(&self) {}

    /// Waits a moment for the other nodes to apply what is committed by now, if they fetch the log only at intervals.
    fn spread(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async {})
    }
}

/// Why there is no answer of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ForwardError {
    /// The request has surely not reached the other node.
    #[error("the request was not sent")]
    NotSent,
    /// It may have been carried out.
    #[error("the answer was lost")]
    Unknown,
    /// No other node is known to lead.
    #[error("no other node leads")]
    NoLeader,
}

/// How far a shutdown has come: first long polls end, and later all requests.
#[derive(Debug, Default)]
pub(crate) struct Drain {
    is_begun: AtomicBool,
    begun: Notify,
    is_closed: AtomicBool,
    /// How many requests wait for their outcome.
    asked: AtomicUsize,
    answered: Notify,
}

/// A request that waits for its outcome.
pub(crate) struct Asked<'a>(&'a Drain);

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        if self.0.asked.fetch_sub(1, Ordering::SeqCst) == 1 && self.0.is_closed.load(Ordering::SeqCst) {
            self.0.answered.notify_one();
        }
    }
}

impl Drain {
    /// Counts a request, unless requests are refused.
    pub(crate) fn ask(&self) -> Result<Asked<'_>, BrokerError> {
        self.asked.fetch_add(1, Ordering::SeqCst);
        let asked = Asked(self);
        self.require_open().map(|()| asked)
    }

    pub(crate) fn require_open(&self) -> Result<(), BrokerError> {
        match self.is_closed.load(Ordering::SeqCst) {
            true => Err(BrokerError::Stopping),
            false => Ok(()),
        }
    }

    /// Refuses further requests, and waits until none is counted.
    pub(crate) async fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        while self.asked.load(Ordering::SeqCst) > 0 {
            self.answered.notified().await;
        }
    }

    pub(crate) fn begin(&self) {
        self.is_begun.store(true, Ordering::Release);
        self.begun.notify_waiters();
    }

    pub(crate) fn is_begun(&self) -> bool {
        self.is_begun.load(Ordering::Acquire)
    }

    pub(crate) async fn begun(&self) {
        let mut begun = pin!(self.begun.notified());
        // Listens before it looks, so that nothing is missed in between.
        begun.as_mut().enable();
        if !self.is_begun() {
            begun.await;
        }
    }
}
