//! The queue that carries events from Raft to the partition's owner, in log order.

use std::collections::VecDeque;
use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use bytes::Bytes;
use journal::{LogLocation, Ticket, Waker};
use parking_lot::Mutex;
use tokio::sync::Notify;
use types::{LogIndex, Term};

/// Limit on the bytes of committed entries queued for the owner. At the limit, Raft waits for the owner.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// An event that the owner must receive, in log order.
#[derive(Debug)]
pub(crate) enum Delivery {
    /// An entry of commands is committed.
    Entry {
        index: LogIndex,
        term: Term,
        /// The proposal's ticket, if this node proposed the entry.
        own: Option<Ticket>,
        bytes: Bytes,
        place: Option<LogLocation>,
    },
    /// A snapshot from another node has replaced the state.
    Replaced { index: LogIndex },
    /// This node can now act as leader: an entry of its own term is committed, so all entries of earlier terms have
    /// been delivered.
    Leads { term: u64 },
    /// The proposal will never commit.
    Rejected { ticket: Ticket },
    /// The proposal may or may not commit.
    Unknown { ticket: Ticket },
}

#[derive(Debug, Default)]
struct DeliveryQueue {
    deliveries: VecDeque<Delivery>,
    bytes: usize,
    /// The last term for which `Delivery::Leads` was queued.
    led: u64,
    /// Encoded memberships, each with the index from which it applies.
    memberships: VecDeque<(LogIndex, Vec<u8>)>,
}

/// The queue from Raft to the owner, with the state that both sides share.
#[derive(Default)]
pub(crate) struct Deliveries {
    waiting: Mutex<DeliveryQueue>,
    pub(super) waker: OnceLock<Waker>,
    /// Notification that the owner has drained the queue.
    taken: Notify,
    /// Number of proposals that have no outcome yet.
    pub(super) proposals: AtomicUsize,
    /// The leadership term last reported to the owner, or 0 for none.
    pub(super) told: AtomicU64,
    /// Whether the owner is paused until this node's leader lease is renewed.
    pub(super) is_paused: AtomicBool,
}

impl fmt::Debug for Deliveries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Deliveries").finish_non_exhaustive()
    }
}

impl Deliveries {
    /// Queues a delivery. Waits while the owner is far behind.
    pub(crate) async fn push(&self, delivery: Delivery) {
        loop {
            let taken = self.taken.notified();
            if self.waiting.lock().bytes < WAITING_BYTES_MAX {
                break;
            }
            taken.await;
        }
        self.push_now(delivery);
    }

    /// Queues a delivery without checking the size limit.
    pub(super) fn push_now(&self, delivery: Delivery) {
        let bytes = match &delivery {
            Delivery::Entry { bytes, .. } => bytes.len(),
            Delivery::Replaced { .. }
            | Delivery::Leads { .. }
            | Delivery::Rejected { .. }
            | Delivery::Unknown { .. } => 0,
        };

        let was_empty = {
            let mut waiting = self.waiting.lock();
            waiting.bytes += bytes;
            waiting.deliveries.push_back(delivery);
            waiting.deliveries.len() == 1
        };

        if was_empty {
            self.wake();
        }
    }

    /// Records that an entry of this node's own term was committed. Queues [`Delivery::Leads`] once per term.
    pub(crate) fn leads(&self, term: u64) {
        let is_new = {
            let mut waiting = self.waiting.lock();
            let is_new = waiting.led < term;
            if is_new {
                waiting.led = term;
                waiting.deliveries.push_back(Delivery::Leads { term });
            }
            is_new
        };

        if is_new {
            self.wake();
        }
    }

    /// Records the encoded membership that applies from `index`.
    pub(crate) fn member(&self, index: LogIndex, stored: Vec<u8>) {
        self.waiting.lock().memberships.push_back((index, stored));
    }

    /// Returns the membership at a snapshot's index. Snapshots only move forward, so earlier memberships are discarded.
    pub(super) fn membership_at(&self, index: LogIndex) -> Vec<u8> {
        let mut waiting = self.waiting.lock();
        while waiting.memberships.get(1).is_some_and(|(from, _)| *from <= index) {
            waiting.memberships.pop_front();
        }

        // The first membership is recorded at startup, and covers all indexes before the first change.
        let first = waiting.memberships.front();
        first.map_or_else(Vec::new, |(_, stored)| stored.clone())
    }

    /// Returns whether any proposal of this node has no outcome yet.
    pub(crate) fn has_proposals(&self) -> bool {
        self.proposals.load(Ordering::Relaxed) > 0
    }

    /// Returns whether the owner needs no wake-up for a leadership change: `term` (`None` if not leading) is the term
    /// last reported to the owner, and the owner is not paused. A paused owner saw the leader lease briefly expired,
    /// and checks again only when woken.
    pub(crate) fn has_told(&self, term: Option<u64>) -> bool {
        self.told.load(Ordering::Acquire) == term.unwrap_or(0) && !self.is_paused.load(Ordering::Acquire)
    }

    /// Wakes the owner.
    pub(crate) fn wake(&self) {
        if let Some(waker) = self.waker.get() {
            waker();
        }
    }

    pub(super) fn take(&self) -> VecDeque<Delivery> {
        let mut waiting = self.waiting.lock();
        waiting.bytes = 0;
        let deliveries = std::mem::take(&mut waiting.deliveries);
        drop(waiting);
        self.taken.notify_waiters();
        deliveries
    }

    /// Puts deliveries back at the front of the queue.
    pub(super) fn put_back(&self, mut deliveries: VecDeque<Delivery>) {
        let mut waiting = self.waiting.lock();
        deliveries.append(&mut waiting.deliveries);
        waiting.deliveries = deliveries;
        drop(waiting);
        self.wake();
    }
}
