//! The snapshot state that this node sends to lagging nodes. The state is retained for a while, so that a transfer can
//! resume after a link failure.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use broker::{Export, ExportIndex};
use journal::{LogReader, StoredSnapshot};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::protocol::types::{SnapshotMeta, journal_index};

/// Time for which a state is retained after its last use.
const HELD_FOR: Duration = Duration::from_secs(30);

/// A state that is being sent, or was sent recently.
#[derive(Debug)]
pub(crate) struct OutgoingState {
    pub(crate) meta: SnapshotMeta,
    pub(crate) export: Export,
    pub(crate) state_crc: u32,
    /// The segments that this state keeps on disk.
    segments: Vec<u32>,
}

#[derive(Debug)]
struct HeldState {
    state: Arc<OutgoingState>,
    used_at: Instant,
    is_given_up: bool,
}

/// Holder of the retained [`OutgoingState`]. While a state is retained, Raft sees it as the latest snapshot, so that
/// the entries after the state stay in the log for the receiver.
#[derive(Debug, Default)]
pub(crate) struct Outgoings {
    held: Mutex<Option<HeldState>>,
    /// Whether a message's content on this node's disk was unreadable, when read for a client or for another node.
    is_damaged: AtomicBool,
    /// Index of the last entry that Raft was told to purge.
    purging: AtomicU64,
    /// Limit, while disk space is low, on the bytes of segments kept only for a state transfer.
    pinned_bytes_max: Mutex<Option<u64>>,
}

impl Outgoings {
    /// Returns the metadata of the retained state.
    pub(crate) fn meta(&self) -> Option<SnapshotMeta> {
        self.held.lock().as_ref().map(|held| held.state.meta.clone())
    }

    /// Returns the state that matches `meta`: the retained state, or else the latest snapshot, which is read from disk
    /// and retained.
    ///
    /// Fails if the latest snapshot is newer than `meta`, because the receiver would apply the entries between the two
    /// snapshots twice.
    pub(crate) fn open(
        &self,
        stored: impl FnOnce() -> Option<StoredSnapshot>,
        reader: &LogReader,
        meta: &SnapshotMeta,
    ) -> io::Result<Arc<OutgoingState>> {
        if let Some(held) = self.held.lock().as_ref().filter(|held| held.state.meta == *meta) {
            return Ok(Arc::clone(&held.state));
        }

        let stored = stored().ok_or(io::ErrorKind::NotFound)?;
        if meta.last_log_id.map(|last| journal_index(last.index)) != Some(stored.index()) {
            return Err(io::Error::other(
                "a later snapshot has taken the place of this one",
            ));
        }

        let segments = RefCell::new(Vec::new());
        let file = |segment| {
            segments.borrow_mut().push(segment);
            reader.file(segment)
        };
        let export = stored
            .read(|content| ExportIndex::read(content, &file))
            .and_then(|index| stored.read(|content| index.with_state(content)))
            .map_err(io::Error::other)?;

        let state = Arc::new(OutgoingState {
            meta: meta.clone(),
            state_crc: crc32c::crc32c(export.state()),
            export,
            segments: segments.take(),
        });
        *self.held.lock() = Some(HeldState {
            state: Arc::clone(&state),
            used_at: Instant::now(),
            is_given_up: false,
        });
        Ok(state)
    }

    /// Releases the state if it has been unused for [`HELD_FOR`], or was marked for release. Returns whether the state
    /// was released, so that Raft can see later snapshots.
    pub(crate) fn settle(&self, now: Instant) -> bool {
        let mut held = self.held.lock();
        if let Some(held) = held.as_mut().filter(|held| Arc::strong_count(&held.state) > 1) {
            held.used_at = now;
        }
        let is_over = |held: &mut HeldState| held.is_given_up || now - held.used_at >= HELD_FOR;
        held.take_if(is_over).is_some()
    }

    /// Marks the state for release, because the log after the state uses disk space that is needed.
    pub(crate) fn give_up(&self) {
        if let Some(held) = self.held.lock().as_mut().filter(|held| !held.is_given_up) {
            held.is_given_up = true;
            if Arc::strong_count(&held.state) > 1 {
                warn!(
                    "the disk is too full to keep the log for a node that is receiving the state, so that node may have to start \
                     over; if this repeats, add disk space, or limit or suspend the account that writes most"
                );
            }
        }
    }

    /// Marks the state for release unless it is being sent, so that its segments can be erased.
    pub(crate) fn give_up_unused(&self) {
        if let Some(held) = self.held.lock().as_mut() {
            held.is_given_up |= Arc::strong_count(&held.state) == 1;
        }
    }

    /// Sets or removes the limit on segments kept only for a state transfer.
    pub(crate) fn limit_pinned(&self, bytes_max: Option<u64>) {
        *self.pinned_bytes_max.lock() = bytes_max;
    }

    /// Returns whether the segments that are kept only for sending `state` exceed the byte limit set by
    /// [`Self::limit_pinned`]. The transfer must then restart from a later snapshot.
    pub(crate) fn pins_too_much(
        &self,
        reader: &LogReader,
        segment_bytes: u64,
        state: &OutgoingState,
    ) -> bool {
        let bytes_max = *self.pinned_bytes_max.lock();
        bytes_max.is_some_and(|bytes_max| {
            let pinned = state.segments.iter().filter(|id| reader.file(**id).is_none());
            pinned.count() as u64 * segment_bytes > bytes_max
        })
    }

    /// Records that Raft was told to purge the entries up to `last`.
    pub(crate) fn purge(&self, last: u64) {
        self.purging.fetch_max(last, Ordering::Relaxed);
    }

    /// Returns whether an entry is due to be purged. A follower that lacks such an entry gets a state transfer instead.
    pub(crate) fn is_purging(&self, index: u64) -> bool {
        (1..=self.purging.load(Ordering::Relaxed)).contains(&index)
    }

    /// Releases the state at once, because a state from another node has replaced this node's log.
    pub(crate) fn forget(&self) {
        *self.held.lock() = None;
    }

    /// Records that a message content could not be read intact.
    pub(crate) fn damaged(&self) {
        self.is_damaged.store(true, Ordering::Relaxed);
    }

    /// Returns whether damage was recorded since the last call.
    pub(crate) fn take_damaged(&self) -> bool {
        self.is_damaged.swap(false, Ordering::Relaxed)
    }
}
